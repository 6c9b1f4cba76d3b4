//! The finding of a crash. With a trace, its id stands for its innermost error and its place in the server's own code.
//!
//! Lines and folders are left out, so that a fix elsewhere and a build on another machine keep the id. Any other crash
//! gets only a label: its error if one was parsed, or else its signal and its last lines.

use super::crash_output::{CrashOutput, OutputLine};
use super::shape::{shape, source_lines, with_one_eof, without_keys};
use super::signature::{CrashParts, LastWordsDigest};
use super::{FailureKind, Finding, Gravity, Signature};
use records::fatal_error::FatalError;
use records::logs::crash::find_before;
use records::values::exit_status::ExitStatus;
use records::values::hash::fnv1a;
use records::values::text::label;
use regex::Regex;
use std::collections::BTreeSet;
use std::sync::LazyLock;

/// How many words of an error the title and the first part of the signature have.
const WORDS: usize = 24;
/// How many lines label a crash without a trace.
const LABEL_LINES: usize = 3;
/// How many characters of these lines a title quotes.
const TITLE_LIMIT: usize = 240;
/// How many characters of a line a headline quotes.
const HEADLINE_LIMIT: usize = 500;
/// How many usual lines in a row may lie between a trace and what led to it.
const INTERLEAVED_LINES: usize = 2;
/// How many usual lines in a row may lie between the last words. After more, the process has worked on.
const SHUTDOWN_LINES: usize = 20;

/// What names a crash, and which of its lines count.
struct Identity {
    parts: CrashParts,
    title: String,
    /// The indexes of the lines of the crash itself.
    own: Vec<usize>,
    /// The indexes of the lines that a pattern for the crash needs.
    telling: BTreeSet<usize>,
}

impl Finding {
    /// Returns the crash that the recorded lines of a log show. The process ended with this `signal` or exit `code`.
    pub(crate) fn of_crash(log: &[String], signal: Option<i32>, code: Option<i32>) -> Self {
        let lines = OutputLine::read_all(log);
        let status = signal.map(ExitStatus::Signal).or(code.map(ExitStatus::Code));
        let Identity { parts, title, own, telling } = match find_before(log, signal) {
            Some(error) if !error.cause.error.is_empty() && !error.cause.functions.is_empty() => {
                Identity::of_trace(&lines, &error)
            }
            error => Identity::without_trace(&lines, error.as_ref(), status),
        };

        let status = status.map(|status| status.to_string());
        let title = format!("a node crashed: {title}");
        Self {
            outputs: vec![CrashOutput::new(&lines, &own, &telling, status, signal)],
            ..Self::new(Signature::of_crash(parts), Gravity::Crash, title)
        }
    }

    /// Returns the crash of a process that has printed these lines and exited.
    pub fn of_output(log: &[String]) -> Self {
        Self::of_crash(log, None, None)
    }

    /// Returns the failure of a server that runs after a restart, but does not become ready.
    pub(crate) fn not_ready() -> Self {
        let title = "a node did not become ready after a restart";
        Self::new(Signature::new(FailureKind::NotReady, ""), Gravity::Crash, title)
    }
}

impl Identity {
    fn of_trace(lines: &[OutputLine<'_>], error: &FatalError) -> Self {
        let FatalError { cause, shown_cause: shown, report, .. } = error;
        let mut words = Vec::from_iter(cause.further_lines.iter().map(|line| shape(line)));
        // The signature keeps only a part of a long message. The shape of the whole message tells
        // apart crashes that differ in the rest.
        let is_cut = !cause.error.starts_with(&cause.message) && cause.error.contains('…');
        if is_cut || with_placeholders(&cause.message).split_whitespace().count() > WORDS {
            words.push(shape(&cause.message));
        }

        // The process may have survived this error, and then ended for another.
        let later = cause.after_trace.unwrap_or(lines.len())..lines.len();
        let later = Vec::from_iter(later.filter(|at| !lines[*at].is_usual()));
        let later_errors = later.iter().map(|at| &lines[*at]).filter(|it| it.is_error.is_some());
        words.extend(later_errors.map(|line| line.shape.clone()));
        words.retain(|shape| !shape.is_empty());

        let is_own = |at: &usize| *at == report.start || !lines[*at].is_notice();
        let own = Vec::from_iter((report.start..lines.len()).filter(is_own));

        // The id leaves out the source lines, and what was printed around the trace. A pattern has them.
        let has_place = |at: &usize| source_lines(lines[*at].text).next().is_some();
        let mut telling = BTreeSet::from_iter(later);
        telling.extend(lines_before(lines, report.start));
        telling.extend(Some(report.start).filter(has_place));
        for function in &cause.functions {
            // Python prints the innermost frame last. Go and Rust print a place below its function.
            let mut frames = own.iter().copied().filter(|at| lines[*at].text.contains(function));
            let is_placed = |at: &usize| cause.places.iter().any(|it| lines[*at].text.contains(it));
            let frame = frames.clone().find(is_placed).or_else(|| frames.next());
            telling.extend(frame.and_then(|at| (at..lines.len()).take(2).find(has_place)));
        }

        let mut title = error_words(&shown.error);
        title += &format!(" · in {}", shown.functions.join(", called by "));
        title.extend(shown.statement.iter().map(|source| format!(": `{source}`")));

        let place = cause.functions.iter().chain(&cause.statement).map(String::as_str);
        let parts = CrashParts {
            error: error_words(&cause.error),
            place: Vec::from_iter(place).join(" "),
            last_words: (!words.is_empty()).then(|| LastWordsDigest { words: hash(&words) }),
        };
        Self { parts, title, own, telling }
    }

    fn without_trace(
        lines: &[OutputLine<'_>],
        error: Option<&FatalError>,
        status: Option<ExitStatus>,
    ) -> Self {
        let own = last_words(lines);
        let telling = (0..lines.len()).filter(|at| own.contains(at) || !lines[*at].is_notice());
        let telling = telling.collect();

        let reported = error.filter(|it| !it.cause.error.is_empty() && !it.cause.is_only_logged);
        if let Some(FatalError { cause, .. }) = reported {
            let error = error_words(&without_keys(&cause.error));
            let title = format!("{error} · no trace");
            return Self {
                parts: CrashParts { error, ..CrashParts::default() },
                title,
                own,
                telling,
            };
        }

        let quote = |at: &usize| with_placeholders(&without_keys(lines[*at].text.trim()));
        let quoted = Vec::from_iter(own.iter().map(|at| quote(at).trim().to_owned())).join(" / ");
        let quoted = label(&quoted, TITLE_LIMIT);
        let signal = status.filter(|status| matches!(status, ExitStatus::Signal(_)));
        let title = match (signal, status) {
            (_, Some(status)) if own.is_empty() => status.to_string(),
            (Some(signal), _) => format!("{signal} after {quoted}"),
            _ if own.is_empty() => "no output".to_owned(),
            _ => quoted,
        };

        let parts = CrashParts {
            error: signal.map(|signal| signal.to_string()).unwrap_or_default(),
            place: String::new(),
            last_words: Some(LastWordsDigest {
                words: match &own[..] {
                    [] => hash(std::slice::from_ref(&title)),
                    own => hash(&Vec::from_iter(own.iter().map(|at| lines[*at].shape.clone()))),
                },
            }),
        };
        Self { parts, title: format!("{title} · no trace"), own, telling }
    }
}

/// Returns the indexes of the last lines that are not usual. If all are, those that are not repeated take their place.
fn last_words(lines: &[OutputLine<'_>]) -> Vec<usize> {
    let last = |is_wanted: fn(&OutputLine<'_>) -> bool| {
        let all = Vec::from_iter((0..lines.len()).filter(|at| is_wanted(&lines[*at])));
        let mut groups = all.chunk_by(|earlier, later| later - earlier <= SHUTDOWN_LINES + 1);
        let last = groups.next_back().unwrap_or_default();
        last[last.len().saturating_sub(LABEL_LINES)..].to_vec()
    };
    match last(|line| !line.is_usual()) {
        none if none.is_empty() => last(|line| !line.is_repeated && !line.shape.is_empty()),
        unusual => unusual,
    }
}

/// Returns the indexes of the unusual lines that come directly before the line at `start`.
fn lines_before(lines: &[OutputLine<'_>], start: usize) -> Vec<usize> {
    let mut found = vec![start];
    for at in (0..start).rev().filter(|at| !lines[*at].is_usual()) {
        if found[found.len() - 1] - at > INTERLEAVED_LINES + 1 {
            break;
        }
        found.push(at);
    }
    found.split_off(1)
}

/// Returns the line that best says why a process has exited, if no parser has found its error.
pub(crate) fn last_error(log: &[String]) -> Option<String> {
    let lines = OutputLine::read_all(log);
    let words = Vec::from_iter(last_words(&lines).into_iter().map(|at| &lines[at]));
    let error = words.iter().rfind(|line| line.is_error == Some(true));
    let unindented =
        words.iter().rfind(|line| !line.is_usual() && !line.text.starts_with([' ', '\t']));
    let line = error.or(unindented).copied().or(lines.last())?;
    Some(line.text.chars().take(HEADLINE_LIMIT).collect())
}

/// Returns the index of the line with which a process begins to say why it exits.
pub fn first_of_last_words(log: &[String]) -> Option<usize> {
    let lines = OutputLine::read_all(log);
    let last = *last_words(&lines).last().filter(|at| !lines[**at].is_usual())?;
    lines_before(&lines, last).last().copied().or(Some(last))
}

fn error_words(error: &str) -> String {
    with_one_eof(&without_details(error))
}

pub(super) fn hash(shapes: &[String]) -> String {
    format!("{:016x}", fnv1a(shapes.join("\n").as_bytes()))
}

/// Removes from a message what differs between two occurrences of one failure, and keeps its first words.
pub fn without_details(message: &str) -> String {
    Vec::from_iter(with_placeholders(message).split_whitespace().take(WORDS)).join(" ")
}

fn with_placeholders(message: &str) -> String {
    static REPLACEMENTS: LazyLock<Vec<(Regex, &str)>> = LazyLock::new(|| {
        let months = "Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec";
        let dates = format!(r"(?-u:\b({months}|Mon|Tue|Wed|Thu|Fri|Sat|Sun)\b)");
        let replacements = [
            // Only a Rust panic with a backtrace names its caller.
            (r" \(called by .*?\):", ":"),
            // Redis begins each line with its process and its role.
            ("^[0-9]+:[A-Z] ", ""),
            // These are folders, and the line and the column after a file.
            (r#"(^|[ ("'`=\[])(\.{0,2}/[^ "'`]*/)"#, "$1"),
            (r#"(?:[^ ("'`=\[]*/)?([^ /]+\.[a-z]+)(:[0-9]+)+"#, "$1"),
            // These are bytes of damaged data.
            (r"(?-u:\b)b'[^']*'|'(\\x..|\\?.)'", "…"),
            (&dates, "…"),
            // These are words with a digit, UUIDs, and lists of all of the above.
            (r"(?-u:-?\w*\d\w*(-[0-9a-f]+\b)*)", "…"),
            ("…(([-+.,:/ ]|and)*…)+", "…"),
        ];
        let compile = |(pattern, text)| (Regex::new(pattern).expect("the pattern is valid"), text);
        replacements.map(compile).into()
    });

    let mut text = message.to_owned();
    for (pattern, replacement) in &*REPLACEMENTS {
        text = pattern.replace_all(&text, *replacement).into_owned();
    }
    text.trim_start_matches('…').to_owned()
}
