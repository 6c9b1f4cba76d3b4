//! How 0.7.0 and 0.8.0 read a crash. Plans list the resulting ids, so the results of this module may not change.

use crate::logs::crash::{Cause, before_signal};
use crate::logs::fatal_error::{
    Found, LINES_AFTER_UNCAUGHT, cut, find_as_released, is_in_library, is_own_rust_function,
    is_panic_of_thread, limited, rust, rust_function,
};
use crate::logs::frames::without_hash;
use crate::logs::report::{LINES_AFTER_TRACE, TRACEBACK, is_caret, is_single_line_error};
use crate::logs::sanitizer::sanitizer_place;
use crate::logs::{is_sanitizer_report, logged_error};

const LINE_LIMIT: usize = 500;
const EXCERPT_LINES: usize = 20;
const DEPENDENCY_MARKS: [&str; 9] = [
    "/src/runtime/",
    "/pkg/mod/",
    "/registry/src/",
    ": tokio::",
    ": anyhow::",
    ": eyre::",
    "/node_modules/",
    "at jdk.",
    "\"<frozen ",
];

/// Cuts recorded lines to the length at which 0.7.0 and 0.8.0 recorded them.
pub fn shortened(lines: &[String]) -> Vec<&str> {
    let end = |line: &str| line.char_indices().nth(LINE_LIMIT).map_or(line.len(), |(at, _)| at);
    lines.iter().map(|line| &line[..end(line)]).collect()
}

/// Returns the cause that 0.8.0 found before this signal.
pub fn cause(lines: &[&str], signal: Option<i32>) -> Option<Cause> {
    let lines = Vec::from_iter(lines.iter().map(|line| line.trim_end()));
    Some(before_signal(find_as_released(&lines)?, signal)?.cause)
}

/// Returns the lines that 0.7.0 recorded of a crash.
pub fn excerpt<'a>(lines: &[&'a str]) -> Vec<&'a str> {
    cut(lines, find(lines).map(|(_, first, last)| (first, last)), EXCERPT_LINES)
}

/// Returns the message of the fatal error.
pub fn message<T: AsRef<str>>(lines: &[T]) -> Option<String> {
    find(lines).map(|(message, _, _)| limited(&message))
}

fn find<T: AsRef<str>>(lines: &[T]) -> Option<Found> {
    let lines = &Vec::from_iter(lines.iter().map(|line| line.as_ref().trim_end()));
    if let Some(first) = lines.iter().position(|line| is_panic_of_thread(line)) {
        return Some(rust(lines, first));
    }
    let uncaught = (0..lines.len()).rev().find_map(|first| other_language(lines, first));
    let logged = logged_error::find(lines);
    let Some((_, _, end)) = &uncaught else { return logged };
    logged.filter(|(_, start, _)| *start > end + LINES_AFTER_UNCAUGHT).or(uncaught)
}

fn other_language(lines: &[&str], first: usize) -> Option<Found> {
    let line = lines[first];
    if line == TRACEBACK {
        return python(lines, first).filter(|(_, _, last)| lines.len() - last <= LINES_AFTER_TRACE);
    }
    if is_sanitizer_report(line) {
        return Some(with_place(lines, first, line, sanitizer_place));
    }
    if line.starts_with("panic: ") || line.starts_with("fatal error: ") {
        return Some(with_place(lines, first, line, go_place));
    }

    // Java.
    if let Some((_, rest)) = line.split_once("Exception in thread \"") {
        let error = rest.split_once("\" ").map_or(rest, |(_thread, error)| error);
        let (message, first, last) = with_place(lines, first, error, java_place);
        return Some(match logged_error::root_cause(lines, first + 1) {
            Some((cause, last)) => (format!("{message}, caused by {cause}"), first, last),
            None => (message, first, last),
        });
    }

    // Node.js marks the place with a caret, above the error.
    if is_caret(line) && lines.get(first + 2).is_some_and(|next| next.starts_with("    at ")) {
        return Some(with_place(lines, first, lines[first + 1], java_place));
    }

    // An uncaught exception of C++.
    let next = lines.get(first + 1).map_or("", |next| next.trim());
    if line.starts_with("terminate called after throwing") && next.starts_with("what():") {
        return Some((format!("{line} {next}"), first, first + 1));
    }

    is_single_line_error(line).then(|| (line.to_owned(), first, first))
}

fn python(lines: &[&str], first: usize) -> Option<Found> {
    let last = (first + 1..lines.len()).find(|index| !lines[*index].starts_with(' '))?;
    let frames = lines[first..last].iter().rev().filter_map(|line| {
        let (file, rest) = line.trim_start().strip_prefix("File \"")?.split_once("\", line ")?;
        let number: String = rest.chars().take_while(char::is_ascii_digit).collect();
        Some((*line, format!("{file}:{number}")))
    });
    Some((format!("{}{}", lines[last], innermost(frames)), first, last))
}

fn with_place(
    lines: &[&str],
    first: usize,
    message: &str,
    place: fn(&str) -> Option<&str>,
) -> Found {
    let Some(last) = (first + 1..lines.len()).find(|index| place(lines[*index]).is_some()) else {
        return (message.to_owned(), first, first);
    };
    let trace = lines[last + 1..]
        .iter()
        .take_while(|line| line.starts_with([' ', '\t']) || line.ends_with(')'));
    let trace = std::iter::once(&lines[last]).chain(trace);
    let frames = trace.filter_map(|line| Some((*line, place(line)?.to_owned())));
    (format!("{message}{}", innermost(frames)), first, last)
}

fn innermost<'a>(mut frames: impl Iterator<Item = (&'a str, String)>) -> String {
    let Some((line, place)) = frames.next() else { return String::new() };
    match frames.find(|(line, _)| !is_in_library(line)) {
        Some((_, caller)) if is_in_library(line) => format!(" ({place}, called by {caller})"),
        _ => format!(" ({place})"),
    }
}

fn go_place(line: &str) -> Option<&str> {
    let place = line.strip_prefix('\t')?.split(' ').next()?;
    (place.contains(".go:") && !place.contains("/runtime/")).then_some(place)
}

fn java_place(line: &str) -> Option<&str> {
    let (_, place) = line.trim_start().strip_prefix("at ")?.split_once('(')?;
    place.strip_suffix(')')
}

/// Returns the program's own functions in the first stack trace of an excerpt, the innermost first.
pub fn own_functions<'a>(excerpt: &[&'a str]) -> Vec<&'a str> {
    let mut functions = Vec::new();
    let mut has_frames = false;
    for (index, line) in excerpt.iter().enumerate() {
        // The second stack trace begins here.
        if has_frames && (is_panic_of_thread(line) || line.starts_with("goroutine ")) {
            break;
        }
        let next = excerpt.get(index + 1).copied().unwrap_or_default();
        let Some((function, place)) = frame(line, next) else { continue };
        has_frames = true;
        if !is_in_library(place) && !DEPENDENCY_MARKS.iter().any(|mark| place.contains(mark)) {
            functions.push(function.trim_end_matches(|c: char| c.is_ascii_digit()));
        }
    }
    // Python prints the innermost frame last.
    if excerpt.iter().any(|line| line.starts_with("Traceback ")) {
        functions.reverse();
    }
    functions
}

/// Returns the function that `line` names, and the line that has its file.
fn frame<'a>(line: &'a str, next: &'a str) -> Option<(&'a str, &'a str)> {
    let text = line.trim();
    // Go prints the function on one line, and its file on the next.
    if next.contains(".go:") && next.starts_with([' ', '\t']) {
        let (path, _arguments) = text.strip_suffix(')')?.rsplit_once('(')?;
        return Some((path.rsplit('/').next()?, next));
    }
    if !line.starts_with([' ', '\t']) || next.contains(".go:") {
        return None;
    }
    if let Some(function) = rust_function(line) {
        let place = if next.trim_start().starts_with("at ") { next } else { line };
        return is_own_rust_function(function).then(|| (without_hash(function), place));
    }
    if let Some(python) = text.strip_prefix("File \"") {
        return Some((python.rsplit_once(", in ")?.1, line));
    }
    if let Some(java) = text.strip_prefix("at ") {
        return Some((java.split_once('(')?.0.trim_end(), line));
    }
    sanitizer_place(line)?;
    let (_number, frame) = text.strip_prefix('#')?.split_once(' ')?;
    let frame = frame.split_once(" in ").map_or(frame, |(_address, rest)| rest);
    Some((frame.split([' ', '(']).next()?, line))
}
