//! All output to the terminal. No other module prints.
//!
//! Progress and errors go to stderr. The summary, or the verdict document with `--json`, goes to stdout. On a terminal,
//! the live line is redrawn in place at most ten times a second. Elsewhere, each phase and fault gets one line, and
//! there is a progress line every ten seconds. The output can be understood without colour. Pure functions ([`status`],
//! [`summary`]) create the text, so tests can check it as a value. A closed pipe is not an error, but any other failure
//! to write the result is.

mod counterexample;
pub mod files;
mod levels;
pub mod listing;
pub mod progress;
pub mod simulated;
pub mod status;
pub mod style;
pub mod summary;
pub(crate) mod timeline;
mod wrap;

#[cfg(test)]
mod tests;

use crate::event::{Event, Sink};
use crate::exit::{Exit, Failure};
use std::io::{ErrorKind, IsTerminal, Write};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use style::Style;

/// The minimum interval between redraws of the live line.
const REDRAW: Duration = Duration::from_millis(100);
/// How often to print a progress line when the terminal cannot redraw.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// Shows progress on stderr.
#[derive(Debug)]
pub struct Terminal {
    style: Style,
    live: bool,
    quiet: bool,
    state: Mutex<ScreenState>,
}

#[derive(Debug, Default)]
struct ScreenState {
    /// Whether the live line is on the screen.
    drawn: bool,
    /// When progress was last shown, as a time since the start of the run.
    last_progress: Option<Duration>,
}

impl Terminal {
    /// Creates a terminal, detecting its capabilities from stderr and the environment.
    #[must_use]
    pub fn new(quiet: bool) -> Self {
        let style = Style::stderr();
        let live = std::io::stderr().is_terminal() && !style.dumb;
        Self { style, live, quiet, state: Mutex::default() }
    }

    fn show(&self, state: &mut ScreenState, at: Duration, event: &Event) -> Option<String> {
        let elapsed = match event {
            Event::Progress(progress) => Some(progress.elapsed),
            Event::Busy { elapsed, .. } => Some(*elapsed),
            Event::Simulated { .. } => Some(at),
            _ => None,
        };
        if let Some(elapsed) = elapsed {
            let every = if self.live { REDRAW } else { PROGRESS_INTERVAL };
            let due = state.last_progress.is_none_or(|last| at >= last + every);
            if !due || (!self.live && elapsed < PROGRESS_INTERVAL) {
                return None;
            }
            state.last_progress = Some(at);
        }
        if self.live { status::live(event, at) } else { None }
            .map(|text| {
                // The window may have been resized.
                let style = Style { columns: style::columns(&std::io::stderr()), ..self.style };
                state.drawn = true;
                format!("\r\x1b[2K{}", style.live(&text))
            })
            .or_else(|| {
                let line = status::line(event, at)?;
                let clear = if std::mem::take(&mut state.drawn) { "\r\x1b[2K" } else { "" };
                Some(format!("{clear}{}\n", self.style.status(&line)))
            })
    }

    /// Removes the live line, so that further output starts on an empty line.
    pub fn finish(&self) {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        if std::mem::take(&mut state.drawn) {
            to_stderr("\r\x1b[2K");
        }
    }
}

impl Sink for Terminal {
    fn emit(&self, at: Duration, event: Event) {
        if self.quiet {
            return;
        }
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(text) = self.show(&mut state, at, &event) {
            to_stderr(&text);
        }
    }
}

/// Prints to stdout. A closed pipe is not an error.
///
/// # Errors
/// When the text cannot be written, for example because the disk is full.
pub fn to_stdout(text: &str) -> Result<(), Failure> {
    let mut out = std::io::stdout().lock();
    match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        Err(e) if e.kind() != ErrorKind::BrokenPipe => {
            Err(Failure::environment(format!("cannot write to standard output: {e}")))
        }
        _ => Ok(()),
    }
}

/// Prints to stdout and returns the exit code. If printing fails, reports the error and returns the worse of the two
/// exit codes.
pub fn print(text: &str, exit: Exit) -> Exit {
    match to_stdout(text) {
        Ok(()) => exit,
        Err(failure) => {
            self::failure(&failure);
            exit.worse(failure.exit)
        }
    }
}

/// Prints to stderr and ignores errors.
pub fn to_stderr(text: &str) {
    let _ = std::io::stderr().lock().write_all(text.as_bytes());
}

/// Prints a status line on stderr, unless `quiet` is set.
pub(crate) fn announce(quiet: bool, word: &str, text: &str) {
    if !quiet {
        let line = format!("{word:>12} {}", crate::text::printable(text));
        to_stderr(&(Style::stderr().unbroken_in_pipes().status(&line) + "\n"));
    }
}

/// Prints an expected error: one sentence, its details and its hints.
pub fn failure(failure: &Failure) {
    to_stderr(&render_failure(failure, &Style::stderr()));
}

fn render_failure(failure: &Failure, style: &Style) -> String {
    let style = style.unbroken_in_pipes();
    let paragraph = |prefix: &str, text: &str| {
        let lines = text.split('\n').enumerate();
        let lines = lines.map(|(at, line)| style.hanging(if at == 0 { prefix } else { "" }, line));
        lines.collect::<Vec<_>>().join("\n") + "\n"
    };
    let mut text = paragraph(&format!("{} ", style.bad("error:")), &failure.message);
    for line in &failure.details {
        text.push_str(&paragraph("  ", &style.dim(line)));
    }
    if !failure.hints.is_empty() {
        text.push('\n');
    }
    for hint in &failure.hints {
        text.push_str(&paragraph(&format!("  {} ", style.path("hint:")), hint));
    }
    text
}

/// Makes panics print one sentence. With `RUST_BACKTRACE` set, the standard report is printed too.
pub fn install_panic_hook() {
    let usual = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        let payload = panic.payload();
        let said = payload
            .downcast_ref::<&str>()
            .copied()
            .or_else(|| payload.downcast_ref::<String>().map(String::as_str))
            .unwrap_or("no message");
        let place = panic.location().map_or(String::new(), |at| format!(" at {at}"));
        to_stderr(&format!("error: internal error{place}: {said}; please report it\n"));
        if std::env::var_os("RUST_BACKTRACE").is_some_and(|value| value != "0") {
            usual(panic);
        }
    }));
}
