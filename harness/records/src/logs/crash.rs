//! What a run records of a crash, and what names it.

use super::fatal_error::{FatalError, Source, find, is_rust_panic};
use super::logged_error::{self, error_message, has_survived, until_next_record};
use super::possible_error;
use crate::values::exit_status::ExitStatus;
use std::ops::Range;

pub use super::unread::continues_panic;

/// How many lines show a crash.
pub const CRASH_LINES: usize = 20;
/// How many lines are recorded at each end of a long report.
const REPORT_END_LINES: usize = 150;
/// How many unindented lines are recorded of a crash that was not understood. They show what the process usually logs.
const LAST_LINES: usize = 100;

/// What tells a fatal error from those at other places in the code.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LoggedCause {
    /// The innermost error, with the file of the first of the `functions`.
    pub error: String,
    /// The first functions of the program's own code, the innermost first.
    pub functions: Vec<String>,
    /// The source text that has failed, if the runtime prints it.
    pub statement: Option<String>,
    /// The innermost error at its full length, without the file.
    pub message: String,
    /// The lines of the message that the parser has not read, and the statements that have called a helper.
    pub further_lines: Vec<String>,
    /// The files and lines of the `functions`, up to the first one that is no helper.
    pub places: Vec<String>,
    /// The index of the line after the trace, if the program may have survived this error and ended for a later one.
    pub after_trace: Option<usize>,
    /// Whether the error is only a record in the log, which does not say that the program ends.
    pub is_only_logged: bool,
}

/// Returns whether a line is a record of an error, or `None` if it has no level.
pub fn is_error_record(line: &str) -> Option<bool> {
    if error_message(line).is_some() {
        Some(true)
    } else {
        logged_error::is_notice(line).then_some(false)
    }
}

/// Like [`find`], for a process of which the `signal` is known. Only an exit and an abort are the program's own decision,
/// so no other signal follows from an error that it may have survived.
pub fn find_before(lines: &[String], signal: Option<i32>) -> Option<FatalError> {
    let mut error = find(lines)?;
    let Some(signal) = signal else { return Some(error) };
    if error.source == Source::Handler {
        error.cause.error = ExitStatus::Signal(signal).to_string();
        error.shown_cause.error.clone_from(&error.cause.error);
    }
    (signal == nix::libc::SIGABRT || !error.source.is_survivable()).then_some(error)
}

/// Returns the lines that a run records of a crash. They give the same error as all `lines`.
pub fn record<'a>(lines: &[&'a str]) -> Vec<&'a str> {
    let lines = after_survived_panics(lines);
    let error = find(lines);
    let mut parts = Vec::from_iter(error.iter().map(|error| error.report.clone()));
    // The reason may stand before the report.
    if let Some(error) = &error
        && error.source != Source::Sanitizer
    {
        parts.push(error.report.start.saturating_sub(LAST_LINES)..error.report.start);
    }

    // If the error lacks its place or its message, the last lines must help to identify the crash.
    let needs_last_lines = error.is_none_or(|error| {
        let is_complete =
            error.source == Source::Sanitizer || is_rust_panic(lines[error.report.start]);
        (error.cause.functions.is_empty() || error.cause.message.is_empty()) && !is_complete
    });

    if needs_last_lines {
        let unindented = (0..lines.len()).filter(|index| !lines[*index].starts_with([' ', '\t']));
        parts.push(unindented.rev().nth(LAST_LINES - 1).unwrap_or(0)..lines.len());
    }

    let possible_error = possible_error::excerpt(lines);
    let is_kept = |(index, line): &(usize, &&str)| {
        let is_at_an_end = |part: &Range<usize>| {
            let distance = index.abs_diff(part.start).min(index.abs_diff(part.end));
            part.contains(index) && distance <= REPORT_END_LINES
        };
        // Equal lines at other positions are not meant.
        parts.iter().any(is_at_an_end)
            || possible_error.iter().any(|kept| std::ptr::eq(*kept, **line))
    };
    lines.iter().enumerate().filter(is_kept).map(|(_, line)| *line).collect()
}

/// Leaves out the panics of Rust after which the process went on with its work. Each of them is a failure of its own.
fn after_survived_panics<'a, 'b>(mut lines: &'a [&'b str]) -> &'a [&'b str] {
    while let Some(panic) = lines.iter().position(|line| is_rust_panic(line)) {
        let following = &lines[panic + 1..];
        let next = following.iter().position(|line| is_rust_panic(line));
        if !has_survived(&following[..next.unwrap_or(following.len())]) {
            break;
        }
        lines = &lines[until_next_record(lines, panic).len()..];
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_survived_panic_does_not_name_a_later_one() {
        // After many ordinary records, the first panic counts as survived.
        for (records, expected) in [(2, "early"), (12, "fatal")] {
            let mut lines = vec!["thread 'worker' panicked at src/a.rs:1:1:", "early"];
            lines.extend(vec!["2026-01-01T10:00:00Z INFO served a request"; records]);
            lines.extend(["thread 'main' panicked at src/b.rs:2:2:", "fatal"]);
            let message = find(&record(&lines)).unwrap().message;
            assert!(message.contains(expected), "{records}: {message}");
        }
    }
}
