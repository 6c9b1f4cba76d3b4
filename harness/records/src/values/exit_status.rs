//! How a process ended, as reports and errors say it.

use nix::libc::{SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGINT, SIGKILL, SIGSEGV, SIGTERM, SIGTRAP};
use serde::{Deserialize, Serialize};
use std::fmt;

/// How a process ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ExitStatus {
    /// The process exited with this code.
    Code(i32),
    /// The process was killed by this signal.
    Signal(i32),
}

/// The status of a Rust program that has panicked.
pub const RUST_PANIC: ExitStatus = ExitStatus::Code(101);

impl ExitStatus {
    /// Returns whether the process exited with code 0.
    #[must_use]
    pub fn is_success(self) -> bool {
        self == Self::Code(0)
    }

    /// Returns whether this signal ended the process. A shell reports the signal that ended its command by a code.
    pub fn is_signal(self, signal: i32) -> bool {
        self == Self::Signal(signal) || self == Self::Code(128 + signal)
    }

    pub fn is_processor_fault(self) -> bool {
        [SIGSEGV, SIGBUS, SIGILL, SIGFPE, SIGTRAP].into_iter().any(|signal| self.is_signal(signal))
    }

    pub fn is_crash_signal(self) -> bool {
        self.is_processor_fault() || self.is_signal(SIGABRT)
    }

    /// Returns whether the process ended with code 0, or by a signal that asks for its end.
    pub fn is_obedient(self) -> bool {
        self.is_success()
            || [SIGTERM, SIGINT, SIGKILL].into_iter().any(|signal| self.is_signal(signal))
    }

    /// Returns whether the status is one of these exit codes. A signal that asks for the end counts as its code in a shell.
    pub fn is_among(self, codes: &[i32]) -> bool {
        match self {
            Self::Code(code) => codes.contains(&code),
            Self::Signal(signal) => self.is_obedient() && codes.contains(&(128 + signal)),
        }
    }
}

impl fmt::Display for ExitStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Code(code) => write!(f, "exit code {code}"),
            Self::Signal(signal) => match nix::sys::signal::Signal::try_from(*signal) {
                Ok(known) => write!(f, "{known}"),
                Err(_) => write!(f, "signal {signal}"),
            },
        }
    }
}
