//! Shows a long text in a pager, as git does.

use crate::terminal;
use records::values::exit::Failure;
use std::io::{IsTerminal, Write};
use std::process::{Command, Stdio};

/// The exit codes of a shell that could not start a program.
const NOT_STARTED: [i32; 2] = [126, 127];

/// Shows a text of the harness in `$PAGER` or `less` if stdout is a terminal, and prints it otherwise. The text must
/// have no colours, and must not quote a user or a server.
///
/// # Errors
/// When the text cannot be printed.
pub fn show(text: &str) -> Result<(), Failure> {
    let pager = std::env::var("PAGER").unwrap_or_else(|_| "less 2>/dev/null".to_owned());
    let is_dumb = std::env::var_os("TERM").is_none_or(|term| term == "dumb");
    let wants_pager = std::io::stdout().is_terminal() && !is_dumb && !pager.trim().is_empty();
    if wants_pager && page(&pager, text).is_ok_and(|has_started| has_started) {
        return Ok(());
    }
    terminal::to_stdout(text)
}

/// Runs the pager until the user ends it. Returns whether it has started.
fn page(pager: &str, text: &str) -> std::io::Result<bool> {
    let mut command = Command::new("sh");
    command.args(["-c", pager]).stdin(Stdio::piped());
    // With these options, `less` ends at once if the text fits the screen, and leaves the text there.
    for (variable, default) in [("LESS", "FRX"), ("LESSCHARSET", "utf-8")] {
        if std::env::var_os(variable).is_none() {
            command.env(variable, default);
        }
    }
    // Ctrl-C belongs to the pager. If it ended this process, the shell and the pager would both read the terminal.
    // SAFETY: ignoring a signal installs no handler.
    let before = unsafe { libc::signal(libc::SIGINT, libc::SIG_IGN) };
    let status = command.spawn().and_then(|mut child| {
        // The user may quit before the pager has read everything.
        let _ = child.stdin.take().map(|mut input| input.write_all(text.as_bytes()));
        child.wait()
    });
    // SAFETY: this restores what `signal` returned above.
    unsafe { libc::signal(libc::SIGINT, before) };
    Ok(!status?.code().is_some_and(|code| NOT_STARTED.contains(&code)))
}
