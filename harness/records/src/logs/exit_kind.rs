//! The rule for how a server ended. It is the same in every phase of a run, and on a crash state.

use super::fatal_error::{Uncaught, uncaught};
use super::is_failed_leak_check;
use crate::values::exit_status::{ExitStatus, RUST_PANIC};
use std::time::Duration;

/// The exit codes of runtimes after an uncaught exception, and that of a wrapper which hides them. With any other code,
/// the program has handled the exception that it logged.
const EXCEPTION_CODES: [i32; 4] = [1, 2, 255, 0];

/// What the status and the log of a server say about its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExitKind {
    /// The server chose to exit, or a signal asked for its end.
    Plain,
    /// An uncaught exception. Programs also raise one to give up on purpose.
    Exception,
    /// A panic, an abort or a processor fault.
    Crash,
}

impl ExitKind {
    /// Judges an exit. If `restart_codes` has the code of a Rust panic, only the log can show such a panic.
    pub fn of(status: ExitStatus, log: &[String], restart_codes: &[i32]) -> Self {
        // LeakSanitizer runs when the server has already chosen to exit.
        let is_abort_of_leak_check = status.is_signal(nix::libc::SIGABRT)
            && log.iter().any(|line| is_failed_leak_check(line));
        let is_crash_signal = status.is_crash_signal() && !is_abort_of_leak_check;
        if is_crash_signal || (status == RUST_PANIC && !status.is_among(restart_codes)) {
            return Self::Crash;
        }
        match uncaught(log) {
            Some(Uncaught::Panic) if !status.is_obedient() => Self::Crash,
            Some(Uncaught::Exception) if status.is_among(&EXCEPTION_CODES) => Self::Exception,
            _ => Self::Plain,
        }
    }
}

/// The advice for a server that has exited in its start, while another kind of node was not ready.
pub const ORDER_ADVICE: &str =
    "if the server needs another kind of node in order to start, name that kind in `start_after`";

/// A node that `restart_on` may start again has stayed up if it was ready for so long.
pub const STEADY: Duration = Duration::from_secs(5);

/// Returns the advice for a plain exit.
pub fn restart_advice(code: i32) -> String {
    format!(
        "if the server exits on purpose, for a service manager to start it again, and if a further start can succeed, list the code in its system file, as in `restart_on = [{code}]`"
    )
}
