//! What a run records of a crash, and what names it. These items are apart from `fatal_error`, which is released.

use super::fatal_error::{FatalError, Source, find, is_rust_panic};
use super::logged_error::{has_survived, until_next_record};
use crate::released;
use crate::values::exit_status::ExitStatus;

/// How many lines show a crash.
pub const CRASH_LINES: usize = 20;
/// How many lines are recorded at each end of a long report.
const REPORT_END_LINES: usize = 150;

/// What tells a fatal error from those at other places in the code.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cause {
    /// The innermost error, with the file of the first of the `functions`.
    pub error: String,
    /// The first functions of the program's own code, the innermost first.
    pub functions: Vec<String>,
    /// The source text that has failed, if the runtime prints it.
    pub statement: Option<String>,
}

/// Like [`find`], for a process of which the `signal` is known. Only an exit and an abort are the program's own decision,
/// so no other signal follows from an error that it may have survived.
pub fn find_before(lines: &[String], signal: Option<i32>) -> Option<FatalError> {
    let mut error = find(lines)?;
    let Some(signal) = signal else { return Some(error) };
    if error.source == Source::Handler {
        error.cause.error = ExitStatus::Signal(signal).to_string();
    }
    (signal == nix::libc::SIGABRT || !error.source.is_survivable()).then_some(error)
}

/// Returns the lines that a run records of a crash. They give the same error as all `lines`, also by the released rule.
pub fn record<'a>(lines: &[&'a str]) -> Vec<&'a str> {
    let lines = after_survived_panics(lines);
    let last_lines = lines.len().saturating_sub(CRASH_LINES)..lines.len();
    let report = find(lines).map_or(last_lines, |error| error.report);
    let released = released::crash::excerpt(lines);
    let is_kept = |(index, line): &(usize, &&str)| {
        let is_at_an_end =
            index.abs_diff(report.start).min(index.abs_diff(report.end)) <= REPORT_END_LINES;
        // Equal lines at other positions are not meant.
        (report.contains(index) && is_at_an_end)
            || released.iter().any(|kept| std::ptr::eq(*kept, **line))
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
        for (records, expected) in [(2, "early"), (12, "fatal")] {
            let mut lines = vec!["thread 'worker' panicked at src/a.rs:1:1:", "early"];
            lines.extend(vec!["2026-01-01T10:00:00Z INFO served a request"; records]);
            lines.extend(["thread 'main' panicked at src/b.rs:2:2:", "fatal"]);
            let message = find(&record(&lines)).unwrap().message;
            assert!(message.contains(expected), "{records}: {message}");
        }
    }
}
