//! Finds the lines that look like an error, without asking whether the process has survived it.
//!
//! A run records these lines beside those that `fatal_error` chooses. The id of a crash is made of the recorded lines,
//! so a change here can move ids.

use super::crash::CRASH_LINES;
use super::fatal_error::{LINES_AFTER_UNCAUGHT, cut, is_panic_of_thread, rust};
use super::logged_error;
use super::report::{LINES_AFTER_TRACE, TRACEBACK, is_caret, is_single_line_error};
use super::sanitizer::{is_sanitizer_report, sanitizer_place};

/// Returns whether some of the lines look like an error.
pub fn has_possible_error<T: AsRef<str>>(lines: &[T]) -> bool {
    find(lines).is_some()
}

/// Returns the lines around the possible error, or else the last lines.
pub(super) fn excerpt<'a>(lines: &[&'a str]) -> Vec<&'a str> {
    cut(lines, find(lines), CRASH_LINES)
}

/// Returns the indexes of the first and the last line of the error.
fn find<T: AsRef<str>>(lines: &[T]) -> Option<(usize, usize)> {
    let lines = &Vec::from_iter(lines.iter().map(|line| line.as_ref().trim_end()));
    if let Some(panic) = lines.iter().position(|line| is_panic_of_thread(line)) {
        let (_message, first, last) = rust(lines, panic);
        return Some((first, last));
    }

    let uncaught =
        (0..lines.len()).rev().find_map(|first| Some((first, report_end(lines, first)?)));
    let logged = logged_error::find(lines).map(|(_message, first, last)| (first, last));
    let Some((_, end)) = uncaught else { return logged };
    logged.filter(|(start, _)| *start > end + LINES_AFTER_UNCAUGHT).or(uncaught)
}

/// If a runtime's report begins at `first`, returns the index of the line that completes its message and its place.
fn report_end(lines: &[&str], first: usize) -> Option<usize> {
    let line = lines[first];
    let mut later = first + 1..lines.len();
    let first_frame = |is_frame: fn(&str) -> bool| {
        later.clone().find(|index| is_frame(lines[*index])).unwrap_or(first)
    };

    if is_sanitizer_report(line) {
        return Some(first_frame(|line| sanitizer_place(line).is_some()));
    }
    if line.starts_with("panic: ") || line.starts_with("fatal error: ") {
        return Some(first_frame(is_go_frame));
    }
    if line.contains("Exception in thread \"") {
        let cause = logged_error::root_cause(lines, first + 1);
        return Some(cause.map_or_else(|| first_frame(is_java_frame), |(_cause, last)| last));
    }

    // Node.js marks the place with a caret, above the error. Its frames look like those of Java.
    if is_caret(line) && lines.get(first + 2).is_some_and(|next| next.starts_with("    at ")) {
        return Some(first_frame(is_java_frame));
    }

    // Python prints the message after the trace.
    if line == TRACEBACK {
        let last = later.find(|index| !lines[*index].starts_with(' '))?;
        return (lines.len() - last <= LINES_AFTER_TRACE).then_some(last);
    }

    // An uncaught exception of C++.
    let next = lines.get(first + 1).map_or("", |next| next.trim());
    if line.starts_with("terminate called after throwing") && next.starts_with("what():") {
        return Some(first + 1);
    }

    is_single_line_error(line).then_some(first)
}

/// Returns whether a line has a place in Go code outside the runtime.
fn is_go_frame(line: &str) -> bool {
    let place = line.strip_prefix('\t').and_then(|rest| rest.split(' ').next());
    place.is_some_and(|place| place.contains(".go:") && !place.contains("/runtime/"))
}

fn is_java_frame(line: &str) -> bool {
    line.trim_start().starts_with("at ") && line.contains('(') && line.ends_with(')')
}
