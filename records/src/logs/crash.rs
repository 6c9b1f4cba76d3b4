//! What a run records of a crash, and what names it.

use super::fatal_error::{FatalError, Source, find, is_rust_panic};
use super::frames::{self, Origin};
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
/// How many lines a supervisor may log between the exception of its worker and its own.
const SUPERVISOR_LINES: usize = 4;

/// The words that fit every crash, in lower case.
const GENERAL_WORDS: &str = "a abort aborted aborting above all an and application at been bug bye call called can \
    cannot caught child cleaning closed closing code complete connections continue core crash crashed critical details died \
    done down due dump dumped dumping during end ended err error errors event exception exit exited exiting failed \
    failure fatal file finished for from giving go going goodbye goroutine halt halted halting has have in info \
    internal is it js last log logs loop main more most node not now occurred of on panic pid please process program \
    quit quitting recent report run running see server service severe shut shutdown shutting stack status stop stopped \
    stopping store task terminate terminated terminating the this thread to trace traceback uncaught unexpected unhandled \
    unrecoverable up warn warning was will with worker written wrong";

/// What tells a fatal error from those at other places in the code.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cause {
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

impl Cause {
    /// Returns whether the message only says that something has ended, as `worker exited with code 1` does. The reason
    /// then stands before the report.
    pub fn is_vague(&self) -> bool {
        // A lock of Rust is poisoned when the thread that held it has died.
        if self.message.contains("PoisonError") {
            return true;
        }

        let Some((_class, text)) = self.message.split_once(": ") else { return false };
        let words = text.split(|c: char| !c.is_alphanumeric());
        let words = Vec::from_iter(words.filter(|word| word.contains(char::is_alphabetic)));
        !words.is_empty() && words.into_iter().all(is_general_word)
    }
}

/// Returns an uncaught exception that was printed shortly before `error`.
///
/// For example, a worker dies of an exception, and its supervisor then raises `error`.
pub fn exception_before<T: AsRef<str>>(lines: &[T], error: &FatalError) -> Option<Cause> {
    let start = error.report.start;
    let FatalError { source, cause, .. } = find(&lines[..start])?;
    let between = &lines[cause.after_trace.unwrap_or(start).min(start)..start];

    // Python also prints the exception that a failed handler had caught.
    let was_caught = between.iter().any(|line| line.as_ref().starts_with("During handling of"));
    let is_uncaught = source == Source::Exception && !cause.functions.is_empty() && !was_caught;
    (is_uncaught && between.len() <= SUPERVISOR_LINES).then_some(cause)
}

/// Returns whether a word fits every crash.
pub fn is_general_word(word: &str) -> bool {
    GENERAL_WORDS.split_whitespace().any(|general| general.eq_ignore_ascii_case(word))
}

/// Returns whether a line is a record of an error, or `None` if it has no level.
pub fn is_error_record(line: &str) -> Option<bool> {
    if error_message(line).is_some() {
        Some(true)
    } else {
        logged_error::is_notice(line).then_some(false)
    }
}

/// Returns whether a line is a record whose level says that the program ends.
pub fn is_fatal_record(line: &str) -> bool {
    logged_error::is_fatal(line)
}

/// Returns whether these lines have a frame that names a function of the program's own code.
pub fn names_function(lines: &[&str]) -> bool {
    !frames::own(&frames::read(lines, 0)).is_empty()
}

/// Returns whether a line is a frame of a runtime or a dependency.
pub fn is_foreign_frame(line: &str) -> bool {
    line.starts_with([' ', '\t']) && frames::origin(line) != Origin::Own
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
        && (error.cause.is_vague() || exception_before(lines, error).is_some())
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
