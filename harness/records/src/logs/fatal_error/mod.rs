//! Finds a program's fatal error message in its output.
//!
//! Most runtimes print the message before or after a stack trace that can be long, so the last line of a log seldom
//! says why a process ended. This module chooses among the reports of runtimes, which `report` parses, and the errors
//! that the program has logged, which `logged_error` finds.

use super::crash::LoggedCause;
use super::frames::{self, Frame, Origin};
use super::logged_error::{self, error_message, has_survived, is_notice};
use super::prefix::is_prefix;
use super::report::{self, Report};
use super::sanitizer::is_sanitizer_report;
use super::{raisers, unread};
use std::ops::Range;

/// A message is cut after this many characters, and `…` marks the cut.
const MESSAGE_LIMIT: usize = 300;
/// The maximum number of lines in a message. Rust's `assert_eq!` prints three.
const MESSAGE_LINES: usize = 3;

/// How many characters of a wrapping error are quoted before its cause.
const WRAPPER_LIMIT: usize = 100;

/// An uncaught error gives way to an error that was logged more than this many lines later, because the program has
/// survived it.
pub(crate) const LINES_AFTER_UNCAUGHT: usize = 20;

/// What marks a frame as that of a standard library. Ids depend on this list; `frames` has further marks.
const LIBRARY_MARKS: [&str; 9] = [
    "/rustc/",
    "/rustlib/",
    "at library/",
    "/usr/local/go/",
    "/usr/lib/go",
    "/include/c++/",
    "/lib/python3",
    "at java.",
    "(node:",
];
/// The crates of Rust's standard library, as they begin the names of functions.
const RUST_LIBRARY: [&str; 5] = ["std::", "core::", "alloc::", "hashbrown::", "__rustc::"];

/// An error that a program did not handle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Uncaught {
    /// A panic, a failed assertion or an abort.
    Panic,
    /// An exception. Programs also raise one to give up on purpose.
    Exception,
}

/// A fatal error in the output of a program.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FatalError {
    /// The message with the file and the line where the error occurred, if they were printed.
    pub message: String,
    pub cause: LoggedCause,
    /// Like `cause`, but without the functions that only raise the error. It is for readers, and no part of an id.
    pub shown_cause: LoggedCause,
    /// The indexes of the lines with the frames of those functions, if they follow the message.
    pub raiser_lines: Range<usize>,
    pub(super) source: Source,
    /// The indexes of the first and the last line that a quotation needs.
    first: usize,
    last: usize,
    /// The indexes of all lines from which the error can be read again.
    pub report: Range<usize>,
}

/// What has printed an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Source {
    /// A runtime, about a panic or an abort.
    Panic,
    /// A runtime, about an exception.
    Exception,
    Sanitizer,
    /// A handler of signals.
    Handler,
    /// The program, which says that it ends.
    FatalRecord,
    /// The program, which may have gone on.
    Record,
}

impl Source {
    /// Returns whether a program may go on after such an error as if nothing had happened.
    pub(super) fn is_survivable(self) -> bool {
        matches!(self, Self::Exception | Self::Record)
    }
}

/// Finds the fatal error in the output of one process. A program may print an error that looks fatal and continue, so
/// the last error counts. Rust is an exception: the first panic counts, because it often causes the others.
#[must_use]
pub fn find<T: AsRef<str>>(lines: &[T]) -> Option<FatalError> {
    let lines = &Vec::from_iter(lines.iter().map(|line| line.as_ref().trim_end()));
    let (source, mut report) = choose(lines)?;
    let all_frames = report.frames.clone();
    raisers::remove_logger(&mut report.frames);
    let error = FatalError::new(lines, source, &report, &raisers::place(&report.frames));

    // An error in the words of the runtime was not raised on purpose.
    let raisers = if report.class.is_some() { 0 } else { raisers::count(&report.frames) };
    if raisers > 0 {
        report.frames.drain(..raisers);
        report.statement = None;
    }

    let shown = FatalError::new(lines, source, &report, &raisers::place(&report.frames));
    let raiser_lines = lines_of(&all_frames[..all_frames.len() - report.frames.len()]);
    // A panic of Rust names its own file, and a logged record has no frames.
    let is_of_helper =
        is_rust_panic(lines[report.start]) && shown.cause.functions != error.cause.functions;
    let caller = match shown.cause.functions.first() {
        Some(function) if is_of_helper => Some(format!("called by {function}")),
        _ if all_frames.is_empty() => logged_caller(lines[report.first]),
        _ => None,
    };

    let message = shown.message + &caller.map_or(String::new(), |place| format!(" ({place})"));
    Some(FatalError { message, shown_cause: shown.cause, raiser_lines, ..error })
}

/// Returns the lines of several frames of Go, each of which has two.
fn lines_of(frames: &[Frame]) -> Range<usize> {
    match frames {
        [first, .., last] if first.place.contains(".go:") => {
            first.line.saturating_sub(1)..last.line + 1
        }
        _ => 0..0,
    }
}

/// Returns the place that a record in JSON names, as zap and zerolog do.
fn logged_caller(line: &str) -> Option<String> {
    let record: serde_json::Value = serde_json::from_str(line).ok()?;
    Some(limited(record.get("caller")?.as_str()?))
}

fn choose<'a>(lines: &[&'a str]) -> Option<(Source, Report<'a>)> {
    let Some(first) = lines.iter().position(|line| is_rust_panic(line)) else {
        return last_error(lines);
    };
    let (message, first, last) = rust(lines, first);
    Some((Source::Panic, Report::new(lines, message, first, last)))
}

impl FatalError {
    /// `own` are the frames that tell the place of the error.
    fn new(lines: &[&str], source: Source, report: &Report<'_>, own: &[&Frame]) -> Self {
        let words = report.class.filter(|_| !own.is_empty()).unwrap_or(&report.message);
        // Compilers number the closures of a file or a function.
        let name = |frame: &&Frame| frame.function.trim_end_matches(char::is_numeric).to_owned();
        let rest = unread::rest_of_message(lines, report);
        // Other threads may log in the middle of a message.
        let further_lines = lines[rest.clone()].iter().filter(|line| !is_notice(line));
        let raising = raisers::up_to_caller(own);
        // The statement in a helper is the same for all its callers.
        let callers = raising.iter().skip(1).filter(|_| report.statement.is_some());
        let calls = callers.filter_map(|frame| lines.get(frame.line + 1));
        let calls = calls.filter(|line| line.starts_with("    "));

        let cause = LoggedCause {
            error: match own.first().filter(|frame| !frame.place.is_empty()) {
                Some(frame) => format!("{} ({})", limited(words), frame.place),
                None => limited(words),
            },
            functions: own.iter().map(name).collect(),
            statement: report.statement.map(limited),
            message: words.to_owned(),
            further_lines: further_lines.chain(calls).map(|line| (*line).to_owned()).collect(),
            places: raising.iter().map(|frame| frame.place.clone()).collect(),
            after_trace: unread::after_trace(lines, report).filter(|_| source.is_survivable()),
            is_only_logged: source == Source::Record,
        };

        // The file of a Rust frame follows its function. Only what follows a survivable error shows that it was fatal.
        let trace_end = own.last().map_or(0, |frame| frame.line + 2).max(rest.end);
        let end = if source.is_survivable() { lines.len() } else { trace_end.min(lines.len()) };
        let Report { start, first, last, .. } = *report;
        Self {
            message: describe(report),
            shown_cause: cause.clone(),
            cause,
            raiser_lines: 0..0,
            source,
            first,
            last,
            report: start..end,
        }
    }
}

/// Returns the last report of a runtime. A logged error takes its place if there is none, or if it comes well after it.
/// A later trace of a signal takes the place of any error that the program may have survived.
fn last_error<'a>(lines: &[&'a str]) -> Option<(Source, Report<'a>)> {
    let is_current = |(source, report): &(Source, Report<'_>)| {
        let may_be_old = source.is_survivable() || *source == Source::Handler;
        !may_be_old || !has_survived(&lines[report.last + 1..])
    };

    let reported = (0..lines.len()).rev().find_map(|index| report::parse(lines, index));
    let reported = reported.map(|report| (source(lines, &report), report)).filter(is_current);
    let logged = logged_error::find_fatal(lines).map(|(message, first, last)| {
        if logged_error::is_fatal(lines[first]) {
            return (Source::FatalRecord, Report::new(lines, message, first, last));
        }
        let trace = logged_error::until_next_record(lines, last);
        (Source::Record, Report::new(trace, message, first, last))
    });
    let is_later = |logged: &(Source, Report<'_>)| {
        reported
            .as_ref()
            .is_none_or(|(_, report)| logged.1.first > report.last + LINES_AFTER_UNCAUGHT)
    };
    let error = logged.filter(is_later).or(reported);

    // A trace from a signal handler may replace either.
    let trace = report::last_native_trace(lines).map(|report| (Source::Handler, report));
    let replaces_error = |trace: &(Source, Report<'_>)| {
        error
            .as_ref()
            .is_none_or(|(source, error)| source.is_survivable() && error.last <= trace.1.first)
    };
    trace.filter(is_current).filter(replaces_error).or(error)
}

fn source(lines: &[&str], report: &Report<'_>) -> Source {
    let lines = &lines[report.first..];
    let panic_if = |is_panic| if is_panic { Source::Panic } else { Source::Record };
    if lines[0].starts_with("panic: ") {
        let trace = lines.iter().take(LINES_AFTER_UNCAUGHT).map(|line| (*line).to_owned());
        panic_if(ends_go_program(&Vec::from_iter(trace)))
    } else if is_abort(lines[0]) {
        Source::Panic
    } else if lines[0].starts_with("fatal error: ") {
        // Without a trace of Go, these are the program's own words.
        panic_if(lines.iter().any(|line| line.contains(".go:")))
    } else if is_sanitizer_report(lines[0]) || lines[0].contains("Sanitizer: ") {
        Source::Sanitizer
    } else {
        Source::Exception
    }
}

/// Returns the message of a report with its wrapper and its place.
fn describe(report: &Report<'_>) -> String {
    let wrapper =
        report.wrapper.map(|wrapper| format!("{}, caused by ", shorten(wrapper, WRAPPER_LIMIT)));
    let mut text = wrapper.unwrap_or_default() + &report.message;
    text.extend(report.continuation.map(|line| format!(" {line}")));
    let mut placed = report.frames.iter().filter(|frame| {
        let is_of_runtime = frame.origin >= Origin::Library && frame.place.contains("runtime/");
        !frame.place.is_empty() && !is_of_runtime
    });
    if let Some(Frame { place, origin, .. }) = placed.next() {
        // Also name the first caller that is closer to the program's own code, unless it is a library too.
        text += &match placed.find(|frame| frame.origin < Origin::Library.min(*origin)) {
            Some(caller) => format!(" ({place}, called by {})", caller.place),
            None => format!(" ({place})"),
        };
    } else if text.is_empty() {
        text.extend(
            frames::own(&report.frames).first().map(|frame| format!("in {}", frame.function)),
        );
    }
    limited(&text)
}

pub(crate) fn limited(message: &str) -> String {
    shorten(message, MESSAGE_LIMIT)
}

fn shorten(text: &str, limit: usize) -> String {
    let mut characters = text.chars();
    let mut text = String::from_iter(characters.by_ref().take(limit));
    text.extend(characters.next().map(|_| '…'));
    text
}

/// Returns whether a line starts a Rust panic message, as the runtime prints it or as a hook logs it.
#[must_use]
pub fn is_rust_panic(line: &str) -> bool {
    is_panic_of_thread(line) || is_panic_of_hook(line)
}

/// Returns whether a line is like `ERROR db: panicked at src/log.rs:3:5:`. A sentence that only mentions a panic is not.
fn is_panic_of_hook(line: &str) -> bool {
    let Some((start, rest)) =
        line.split_once("panicked at ").or(line.split_once("panic.location="))
    else {
        return false;
    };
    let has_place =
        rest.split(".rs:").skip(1).any(|after| after.starts_with(|c: char| c.is_ascii_digit()));
    // A level and a target, as in `WARN db: `, are the words of the logger.
    let plain_words = start.split_whitespace().filter(|word| !word.contains(char::is_numeric));
    let follows_target = start.ends_with(": ") && plain_words.count() <= 2 && rest.ends_with(':');
    has_place && (is_prefix(start) || follows_target || error_message(line).is_some())
}

/// Returns whether a line starts a panic message of Rust's default hook. Ids depend on this rule.
pub(crate) fn is_panic_of_thread(line: &str) -> bool {
    line.split_once("thread '")
        .is_some_and(|(start, rest)| is_prefix(start) && rest.contains("panicked at"))
}

/// Returns whether a runtime prints this line only when it ends the process.
pub fn is_abort(line: &str) -> bool {
    let starts = [
        "panic: ",
        "SIGSEGV: segmentation violation",
        "SIGABRT: abort",
        "terminate called ",
        "Fatal Python error: ",
        "# A fatal error has been detected by the Java",
    ];
    starts.iter().any(|start| line.starts_with(start))
        || line.contains(": Assertion `") && line.ends_with("failed.")
}

/// Returns whether these lines, from `panic: ` on, are those of Go's runtime. A program that recovers often prints the
/// same words, but no trace, or one that has its handler above the panic.
pub fn ends_go_program(lines: &[String]) -> bool {
    let Some(heading) = lines.iter().position(|line| line.starts_with("goroutine ")) else {
        return false;
    };
    let is_handler = |(depth, frame): (usize, &String)| {
        frame.starts_with("runtime/debug.") || depth > 0 && frame.starts_with("panic(")
    };
    lines[0].contains("[recovered") || !lines[heading + 1..].iter().enumerate().any(is_handler)
}

/// Returns the uncaught error with which a process ended, given its output or an [`excerpt`].
pub fn uncaught<T: AsRef<str>>(lines: &[T]) -> Option<Uncaught> {
    let FatalError { source, message, .. } = find(lines)?;
    match source {
        Source::Panic => Some(Uncaught::Panic),
        // This is how Python obeys SIGINT.
        _ if message.starts_with("KeyboardInterrupt") => None,
        Source::Exception | Source::Sanitizer => Some(Uncaught::Exception),
        Source::Handler | Source::FatalRecord | Source::Record => None,
    }
}

/// Returns up to `count` of the `lines` that best explain why a program ended: its fatal error, or else the last lines.
#[must_use]
pub fn excerpt<'a>(lines: &[&'a str], count: usize) -> Vec<&'a str> {
    let error = find(lines);
    // Python prints the errors that wrap the cause, and those that it ignores, after the cause.
    let python = error.as_ref().filter(|error| lines[error.first] == report::TRACEBACK);
    let next_traceback = python.and_then(|error| {
        lines[error.last..].contains(&report::TRACEBACK).then_some(error.last + 1)
    });
    let lines = &lines[..next_traceback.unwrap_or(lines.len())];
    cut(lines, error.map(|error| (error.first, error.last)), count)
}

/// Returns up to `count` lines around a message, given the indexes of its first and last line.
pub(crate) fn cut<'a>(
    lines: &[&'a str],
    message: Option<(usize, usize)>,
    count: usize,
) -> Vec<&'a str> {
    let Some((first, last)) = message else {
        return lines[lines.len().saturating_sub(count)..].to_vec();
    };

    if last - first < count {
        let mut excerpt = without_interleaved(&lines[first..]);
        excerpt.truncate(count);
        // The caller of the library takes the place of the last line, unless that belongs to the message.
        if let Some(caller) = rust_caller(&lines[first..])
            && !excerpt.contains(&caller)
            && last - first + 1 < count
        {
            excerpt.pop();
            excerpt.push(caller);
        }
        return excerpt;
    }

    // The trace is longer than the excerpt. Keep its first line and its end, which says where the
    // error occurred.
    let end_length = count.saturating_sub(1);
    let end = &lines[last + 1 - end_length..=last];
    std::iter::once(lines[first]).chain(end.iter().copied()).take(count).collect()
}

/// Leaves out what other threads have logged between the frames of the first Rust backtrace.
fn without_interleaved<'a>(lines: &[&'a str]) -> Vec<&'a str> {
    let Some(title) = lines.iter().position(|line| *line == "stack backtrace:") else {
        return lines.to_vec();
    };
    let (start, rest) = lines.split_at(title + 1);
    let end = rest.iter().position(|line| line.starts_with("note: ") || is_rust_panic(line));
    let last_frame =
        rest[..end.unwrap_or(rest.len())].iter().rposition(|line| rust_function(line).is_some());
    let (trace, after) = rest.split_at(last_frame.unwrap_or(0));
    let frames = trace.iter().filter(|line| line.starts_with(' '));
    start.iter().chain(frames).chain(after).copied().collect()
}

/// A message, with the indexes of its first and last line.
pub(crate) type Found = (String, usize, usize);

/// Parses a Rust panic: `thread 'main' panicked at src/main.rs:3:5:`, and the message in the next lines. Before Rust
/// 1.73, the message was in the first line.
pub(crate) fn rust(lines: &[&str], first: usize) -> Found {
    let begin = lines[first].find("panicked at").unwrap_or_default();
    let place = &lines[first][begin..];
    // The ids of known failures ignore what is in parentheses.
    let caller = rust_caller(&lines[first..]).and_then(rust_function);
    let caller = caller.map_or(String::new(), |function| format!(" (called by {function})"));
    let Some(place) = place.strip_suffix(':') else {
        return (format!("{place}{caller}"), first, first);
    };
    // Continuation lines of the message are indented. The note or backtrace heading that follows is not.
    let message: Vec<&str> = lines[first + 1..]
        .iter()
        .enumerate()
        .take_while(|(number, line)| {
            *number == 0 || (line.starts_with(' ') && rust_function(line).is_none())
        })
        .take(MESSAGE_LINES)
        .map(|(_, line)| line.trim())
        .collect();
    (format!("{place}{caller}: {}", message.join(", ")), first, first + message.len())
}

/// If the lines begin with a panic in Rust's library, returns the first frame of its backtrace that is outside the library.
fn rust_caller<'a>(lines: &[&'a str]) -> Option<&'a str> {
    let (heading, rest) = lines.split_first()?;
    if !is_panic_of_thread(heading) || !is_in_library(heading) {
        return None;
    }
    let mut trace = rest.iter().copied().take_while(|line| !is_rust_panic(line));
    trace.find(|line| rust_function(line).is_some_and(is_own_rust_function))
}

pub(crate) fn is_own_rust_function(function: &str) -> bool {
    let path = function.split(['<', ' ', '&']).find(|part| part.contains("::"));
    path.is_some_and(|path| !RUST_LIBRARY.iter().any(|name| path.starts_with(name)))
}

/// Returns the function in a frame like `  5: db::Log::cut`. A full backtrace has an address before it.
pub(crate) fn rust_function(line: &str) -> Option<&str> {
    let (number, frame) = line.trim().split_once(": ")?;
    number.parse::<u16>().ok()?;
    frame.rsplit(" - ").next()
}

pub(crate) fn is_in_library(frame: &str) -> bool {
    LIBRARY_MARKS.iter().any(|mark| frame.contains(mark))
}

#[cfg(test)]
mod tests;
