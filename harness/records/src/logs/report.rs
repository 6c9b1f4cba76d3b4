//! Parses the report that a runtime prints about an error, down to its innermost cause. `fatal_error` has Rust's.

use super::fatal_error::is_abort;
use super::frames::{self, Frame, Origin, native_frame};
use super::sanitizer::is_sanitizer_report;

pub(crate) const TRACEBACK: &str = "Traceback (most recent call last):";
/// A Python traceback counts as fatal only if its message is within this many lines of the end of the output.
pub(crate) const LINES_AFTER_TRACE: usize = 5;
/// How Python announces the traceback of an exception that it has ignored, in a destructor or a task.
const IGNORED_STARTS: [&str; 2] = ["Exception ignored ", "future: <"];
/// How Python begins its other complaints while it shuts down.
const SHUTDOWN_NOTES: [&str; 3] = ["Task ", "task: <", "sys:1: "];
/// How many lines a message may have before its frames begin.
const MESSAGE_LINES: usize = 40;
/// How far a report of Node.js or Erlang is searched backwards for its error.
const REPORT_LINES: usize = 150;

/// How the runtimes of .NET, PHP, Erlang, Elixir, Deno and OCaml begin to report an uncaught exception.
const EXCEPTION_STARTS: [&str; 8] = [
    "Unhandled exception. ",
    "Unhandled Exception:",
    "PHP Fatal error: ",
    "Kernel pid terminated",
    "** (",
    "error: Uncaught ",
    "Fatal error: exception ",
    "Fatal error: Uncaught ",
];
/// How Erlang begins its last words.
const ERLANG_STARTS: [&str; 3] =
    ["Kernel pid terminated", "init terminating in do_boot", "Runtime terminating during boot"];

/// An error in a log. All numbers are indexes of lines.
#[derive(Clone, Debug, Default)]
pub(super) struct Report<'a> {
    /// Where the report begins, with the errors that wrap the cause.
    pub(super) start: usize,
    /// The first and the last line that a quotation needs.
    pub(super) first: usize,
    pub(super) last: usize,
    /// The message of the innermost cause.
    pub(super) message: String,
    /// The line that completes a message which ends with a colon.
    pub(super) continuation: Option<&'a str>,
    /// The message of the outermost error, if that is not the cause.
    pub(super) wrapper: Option<&'a str>,
    /// The type of an exception, if the rest of its message is not the program's own and so depends on the data.
    pub(super) class: Option<&'a str>,
    /// The source of the innermost own frame, which only Python prints.
    pub(super) statement: Option<&'a str>,
    /// The frames of the cause, the innermost first.
    pub(super) frames: Vec<Frame>,
}

impl<'a> Report<'a> {
    /// Creates the report of a message that ends in line `last`, and that its frames follow.
    pub(super) fn new(
        lines: &[&str],
        message: impl Into<String>,
        first: usize,
        last: usize,
    ) -> Self {
        let frames = frames::read(lines, last + 1);
        Self { start: first, first, last, message: message.into(), frames, ..Self::default() }
    }

    /// Like [`Self::new`], for a message such as `KeyError: 7`.
    fn of_exception(lines: &[&'a str], message: &'a str, first: usize, last: usize) -> Self {
        let mut report = Self::new(lines, message, first, last);
        if report.frames.first().is_some_and(|frame| frame.origin == Origin::Library) {
            report.class = message.split(": ").next();
        }
        Self { continuation: continuation(lines, last), ..report }
    }
}

fn continuation<'a>(lines: &[&'a str], index: usize) -> Option<&'a str> {
    let next = lines[index + 1..].iter().map(|line| line.trim()).find(|line| !line.is_empty())?;
    (lines[index].ends_with(':') && !next.starts_with("at ")).then_some(next)
}

/// Parses the report that line `index` belongs to, if that line marks one.
pub(super) fn parse<'a>(lines: &[&'a str], index: usize) -> Option<Report<'a>> {
    let line = lines[index];
    if line == TRACEBACK {
        return python(lines, index);
    }

    // Java.
    if let Some((_, rest)) = line.split_once("Exception in thread \"") {
        let error = rest.split_once("\" ").map_or(rest, |(_thread, error)| error);
        return Some(with_causes(lines, error, index, index));
    }

    if line.starts_with("Node.js v") {
        let mut earlier = (1..index).rev().take(REPORT_LINES);
        let heading = earlier.find(|at| is_caret(lines[at - 1]) || is_js_error(lines[*at]))?;
        return Some(node(lines, heading));
    }
    // Before version 17, Node.js does not name itself.
    if is_caret(line) && frames_start(lines, index + 2).is_some() {
        return Some(node(lines, index + 1));
    }

    if ERLANG_STARTS.iter().any(|start| line.starts_with(start)) {
        return Some(erlang(lines, index));
    }

    if line.starts_with("Fatal Python error: ")
        && let Some(thread) =
            (index..lines.len()).find(|at| lines[*at].starts_with("Current thread "))
    {
        return Some(Report {
            frames: frames::read(lines, thread),
            ..Report::new(&[], line, index, index)
        });
    }

    // C++.
    if line.starts_with("terminate called after throwing")
        && let Some(what) = lines.get(index + 1).filter(|next| next.contains("what():"))
    {
        return Some(Report::new(lines, format!("{line} {}", what.trim()), index, index + 1));
    }

    let is_heading = is_sanitizer_report(line) || line.starts_with("fatal error: ");
    (is_heading || is_single_line_error(line)).then(|| Report::new(lines, line, index, index))
}

pub(crate) fn is_single_line_error(line: &str) -> bool {
    is_abort(line)
        || EXCEPTION_STARTS.iter().any(|start| line.starts_with(start))
        || (line.contains("Sanitizer: ") && line.contains("ERROR"))
        || is_ruby_error(line)
}

/// Returns whether a line is like `main.rb:3:in 'run': no log (RuntimeError)`.
fn is_ruby_error(line: &str) -> bool {
    let Some((place, error)) = line.split_once(":in ") else { return false };
    place.contains(".rb:") && !place.contains(' ') && error.ends_with(')')
}

/// Returns whether a line only points at the source above it.
pub(crate) fn is_caret(line: &str) -> bool {
    !line.is_empty() && line.chars().all(|c| matches!(c, ' ' | '^'))
}

fn is_js_error(line: &str) -> bool {
    line.split([':', ' ']).next().is_some_and(|class| class.ends_with("Error"))
}

/// Returns the first frame of Java or JavaScript after a message that goes on in line `from`.
fn frames_start(lines: &[&str], from: usize) -> Option<usize> {
    (from..lines.len()).take(MESSAGE_LINES).find(|index| frames::is_at_frame(lines[*index]))
}

fn node<'a>(lines: &[&'a str], heading: usize) -> Report<'a> {
    let heading = (heading..lines.len()).find(|at| !lines[*at].is_empty()).unwrap_or(heading);
    with_causes(lines, lines[heading], heading - 1, heading)
}

/// Parses an exception of Java or JavaScript. These runtimes print the causes after the stack frames.
fn with_causes<'a>(lines: &[&'a str], error: &'a str, first: usize, heading: usize) -> Report<'a> {
    let mut cause = None;
    let mut next = frames_start(lines, heading + 1);
    while let Some(index) = next.filter(|index| *index < lines.len()) {
        let line = lines[index];
        let message = line.strip_prefix("Caused by: ");
        if let Some(message) = message.or(line.trim_start().strip_prefix("[cause]: ")) {
            cause = Some((message, index));
            let is_bare = lines.get(index + 1).is_none_or(|next| next.starts_with([' ', '\t']));
            next = if is_bare { Some(index + 1) } else { frames_start(lines, index + 1) };
        } else {
            next = line.starts_with([' ', '\t']).then_some(index + 1);
        }
    }
    let Some((message, last)) = cause else {
        return Report::of_exception(lines, error, first, heading);
    };
    let mut report = Report::of_exception(lines, message, first, last);
    // A cause from another thread may have only the frames of libraries.
    if frames::own(&report.frames).is_empty() {
        report.frames.extend(frames::read(&lines[..last], heading + 1));
    }
    Report { wrapper: Some(error), ..report }
}

/// Parses the last words of Erlang. If a supervisor has given up, they lack the reason of the process that failed.
fn erlang<'a>(lines: &[&'a str], index: usize) -> Report<'a> {
    let read = |first: usize| {
        let line = lines[first];
        let reason = line.split_once(",[{").map_or(line, |(reason, _frames)| reason);
        let frames = frames::read(lines, first);
        Report { frames, class: reason.split(',').next(), ..Report::new(&[], reason, first, first) }
    };
    let report = read(index);
    let mut earlier = (0..index).rev().take(REPORT_LINES);
    match earlier.find(|at| lines[*at].contains("** Reason for termination ==")) {
        Some(title) if report.frames.is_empty() => {
            Report { start: title, wrapper: Some(lines[index]), ..read(title + 1) }
        }
        _ => report,
    }
}

/// Parses a Python traceback, unless the program has gone on after it.
fn python<'a>(lines: &[&'a str], first: usize) -> Option<Report<'a>> {
    let starts = |line: &str, starts: &[&str]| starts.iter().any(|start| line.starts_with(start));
    let mut report = traceback(lines, first)?;
    let after = lines[report.last..].iter().filter(|line| {
        !line.is_empty() && !line.starts_with([' ', '\t']) && !starts(line, &SHUTDOWN_NOTES)
    });
    // An ignored exception has three such lines: the announcement, the heading and the message.
    let ignored_lines = 3 * after.clone().filter(|line| starts(line, &IGNORED_STARTS)).count();
    let is_ignored = lines[..first].last().is_some_and(|line| starts(line, &IGNORED_STARTS));
    if is_ignored || after.count() > LINES_AFTER_TRACE + ignored_lines {
        return None;
    }
    let wrapper = Some(lines[report.last]);
    while let Some(cause) = python_cause(lines, &report) {
        report = Report { wrapper, ..cause };
    }
    Some(report)
}

/// Returns the exception that `outer` wraps. A handler that fails by itself wraps nothing.
fn python_cause<'a>(lines: &[&'a str], outer: &Report<'_>) -> Option<Report<'a>> {
    let link = lines[..outer.first].iter().rposition(|line| !line.is_empty())?;
    let is_direct = lines[link].starts_with("The above exception was the direct cause");
    if !is_direct && !lines[link].starts_with("During handling of the above exception") {
        return None;
    }
    let cause = traceback(lines, lines[..link].iter().rposition(|line| *line == TRACEBACK)?)?;
    let is_raised_by_handler = outer.class.is_none()
        && outer.frames.first().map(|frame| &frame.function)
            == cause.frames.last().map(|frame| &frame.function);
    (is_direct || is_raised_by_handler).then_some(cause)
}

/// Parses one traceback: the indented frames, followed by the message on an unindented line.
fn traceback<'a>(lines: &[&'a str], first: usize) -> Option<Report<'a>> {
    let last = (first + 1..lines.len()).find(|index| !lines[*index].starts_with(' '))?;
    let mut frames = frames::read(&lines[..last], first + 1);
    // The source lines between the frames may look like anything.
    frames.retain(|frame| lines[frame.line].starts_with("  File "));
    frames.reverse();
    let statement = frames::own(&frames).first().map(|frame| lines[frame.line + 1]);
    let statement = statement.and_then(|line| line.strip_prefix("    ")).map(str::trim);
    let has_own_words =
        |statement: &str| statement.contains("raise ") || statement.starts_with("assert ");
    let is_foreign = frames.first().is_some_and(|frame| frame.origin == Origin::Library)
        || statement.is_some_and(|statement| !has_own_words(statement));
    Some(Report {
        class: lines[last].split(": ").next().filter(|_| is_foreign),
        continuation: continuation(lines, last),
        statement,
        frames,
        ..Report::new(&[], lines[last], first, last)
    })
}

/// Parses the last trace that a handler of signals has printed. Its message is the heading, if it has one.
pub(super) fn last_native_trace<'a>(lines: &[&str]) -> Option<Report<'a>> {
    let end = lines.iter().rposition(|line| native_frame(line).is_some())?;
    let top = (0..=end).rev().take_while(|index| native_frame(lines[*index]).is_some()).last()?;
    let is_heading = |index: &usize| {
        let line = lines[*index].to_lowercase();
        ["sig", "trace", "fault"].iter().any(|word| line.contains(word))
    };
    let heading = top.checked_sub(1).filter(is_heading);
    let first = heading.unwrap_or(top);
    let message = heading.map_or("", |index| lines[index]);
    Some(Report { frames: frames::read(lines, top), ..Report::new(&[], message, first, first) })
}
