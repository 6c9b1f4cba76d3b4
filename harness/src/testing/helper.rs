//! Lets the executable of a test serve as the helper processes of a run.
//!
//! The supervisor, the disk server and the nodes of some systems are started as `/proc/self/exe COMMAND`. In a test,
//! `main` belongs to the test harness of Rust, which knows no such commands. The function here therefore runs before
//! `main` in every program that links this crate. It returns at once unless `argv[0]` marks a helper.

use deploy::supervisor::EMBEDDED_NAME;
use nix::sys::signal::{SigHandler, Signal, signal};
use report::commands::help::Manual;

// SAFETY: the C runtime calls each entry of this section as a C function before `main`, and a C function may ignore its
// arguments. The entry of the standard library that saves `argv` has a higher priority, so it runs earlier.
#[used]
#[unsafe(link_section = ".init_array")]
static BEFORE_MAIN: extern "C" fn() = execute_if_helper;

extern "C" fn execute_if_helper() {
    if std::env::args_os().next().is_none_or(|name| name != EMBEDDED_NAME) {
        return;
    }
    // The Rust runtime does this on the way to `main`, and the commands rely on it.
    // SAFETY: ignoring a signal installs no handler.
    let _ = unsafe { signal(Signal::SIGPIPE, SigHandler::SigIgn) };
    let code = crate::commands::main(Manual(&[]));
    #[expect(clippy::exit, reason = "the `main` of the test must not run")]
    std::process::exit(code.into());
}
