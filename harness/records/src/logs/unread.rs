//! Finds the lines around a report that its parser has not read. They may hold the real cause.

use super::fatal_error::{is_rust_panic, rust_function};
use super::frames::is_at_frame;
use super::logged_error::is_notice;
use super::report::{Report, TRACEBACK};
use std::ops::Range;

/// How many further lines a message may have.
const MESSAGE_LINES: usize = 40;
/// How Rust and Go go on after the message of a panic.
const AFTER_MESSAGE: [&str; 5] =
    ["stack backtrace:", "note: run with ", "goroutine ", "[signal ", "\tpanic: "];

/// Returns the indexes of the further lines of a message of Rust, Go, Java or JavaScript.
pub(super) fn rest_of_message(lines: &[&str], report: &Report<'_>) -> Range<usize> {
    let start = report.last + 1;
    let following = &lines[start..lines.len().min(start + MESSAGE_LINES)];
    let heading = lines[report.first];

    let length = if is_rust_panic(heading) || heading.starts_with("panic: ") {
        let mut own = following.iter().take_while(|line| !is_rust_panic(line));
        let end = own.position(|line| AFTER_MESSAGE.iter().any(|start| line.starts_with(start)));
        // A hook prints nothing after the message, so the next line may be any other.
        end.unwrap_or_else(|| following.iter().take_while(|line| continues_panic(line)).count())
    } else {
        let first_frame = report.frames.first().filter(|frame| is_at_frame(lines[frame.line]));
        first_frame.map_or(0, |frame| frame.line.saturating_sub(start))
    };
    start..start + length
}

/// Returns whether a line belongs to the message of a Rust panic before it.
pub fn continues_panic(line: &str) -> bool {
    let is_frame = rust_function(line).is_some_and(|name| name.contains("::"));
    line.is_empty()
        || line == "Caused by:"
        || (line.starts_with(' ') && !is_frame && !is_notice(line))
}

/// Returns the index of the line after a trace of Python, Java or JavaScript, with all its causes.
pub(super) fn after_trace(lines: &[&str], report: &Report<'_>) -> Option<usize> {
    if lines[report.first] == TRACEBACK {
        // The exceptions that wrap the cause come after it, and each message follows its frames.
        let last_frame = lines.iter().rposition(|line| line.starts_with("  "))?;
        return Some(last_frame + 2 + usize::from(report.continuation.is_some()));
    }

    let first_frame = report.frames.first().filter(|frame| is_at_frame(lines[frame.line]))?;
    let is_in_trace = |line: &str| line.starts_with([' ', '\t']) || line.starts_with("Caused by: ");
    (first_frame.line.max(report.last + 1)..lines.len()).find(|index| !is_in_trace(lines[*index]))
}
