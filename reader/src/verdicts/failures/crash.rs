//! The signature of a crash: its innermost error without numbers, and its place in the server's own code.
//!
//! Lines and folders are left out, so that a fix elsewhere and a build on another machine keep the signature. If the
//! error or the place is unknown, the shapes of the process's last words take their place; see `last_words`.

use super::crash_output::CrashOutput;
use super::last_words::{LastWords, OutputLine, is_of_network};
use super::shape::{shape, source_lines, with_one_eof, without_keys};
use super::signature::{CrashParts, LastWordsDigest};
use super::{DistinctFailure, FailureKind, Gravity, Signature};
use records::fatal_error::{FatalError, is_rust_panic};
use records::logs::crash::{Cause, exception_before, find_before, names_function};
use records::values::exit_status::ExitStatus;
use records::values::hash::fnv1a;
use records::values::text::label;
use regex::Regex;
use std::collections::BTreeSet;
use std::sync::LazyLock;

/// How many words of an error the title and the first part of the signature have.
const WORDS: usize = 24;
/// How many of the last words a title quotes, in lines and in characters.
const TITLE_LINES: usize = 3;
const TITLE_LIMIT: usize = 240;
/// How many characters of a line a headline quotes.
const HEADLINE_LIMIT: usize = 500;

/// What tells a crash from others.
#[derive(Default)]
struct Identity {
    /// The error without details, or else the signal. Empty if neither is known.
    error: String,
    /// The shapes of the lines that `error` and the functions do not stand for.
    words: Vec<String>,
    /// The numbers of the source lines that stand for unknown functions.
    source_lines: Vec<String>,
    /// What may be a part of the crash, or may have come with it by chance.
    context: Vec<String>,
    /// The quoted reason before the report, if the context is such a reason.
    reason: Option<String>,
    /// What the title says in place of `error`.
    quotation: Option<String>,
    /// The indexes of the lines of the crash, and of those among them that a pattern for it needs.
    own: BTreeSet<usize>,
    telling: BTreeSet<usize>,
}

impl DistinctFailure {
    /// Returns the crash that the recorded lines of a log show. `signal` is the signal that ended the process.
    pub(in crate::verdicts) fn of_crash(log: &[String], signal: Option<i32>) -> Self {
        Self::of_exit(log, signal, None)
    }

    /// Like [`Self::of_crash`]. The exit `code` tells crashes apart that have printed no error.
    pub(in crate::verdicts) fn of_exit(
        log: &[String],
        signal: Option<i32>,
        code: Option<i32>,
    ) -> Self {
        let lines = OutputLine::read_all(log);
        let error = find_before(log, signal);
        let cause = error.as_ref().map(|error| error.cause.clone()).unwrap_or_default();
        let is_understood = !cause.error.is_empty() && !cause.functions.is_empty();
        let identity = match &error {
            Some(error) if is_understood => Identity::of_report(&lines, error),
            Some(error) if is_rust_panic(&log[error.report.start]) => {
                Identity::of_bare_panic(&lines, error)
            }
            _ => Identity::of_last_words(&lines, &cause, signal, code),
        };

        let shown = error.as_ref().map(|error| error.shown_cause.clone()).unwrap_or_default();

        // An error in the log that is not among the last words was survived.
        let is_survived = cause.is_only_logged
            && error.is_some_and(|error| !identity.own.contains(&error.report.start));
        let unknown = match (cause.error.is_empty() || is_survived, cause.functions.is_empty()) {
            (false, false) => None,
            (false, true) => Some("function"),
            (true, false) => Some("cause"),
            (true, true) => Some("cause and function"),
        };
        let words = if is_understood { error_words(&shown.error) } else { identity.error.clone() };
        let mut title =
            format!("a node crashed: {}", identity.quotation.as_ref().unwrap_or(&words));
        if !shown.functions.is_empty() {
            title += &format!(" · in {}", shown.functions.join(", called by "));
        }
        title.extend(shown.statement.iter().map(|source| format!(": `{source}`")));
        title.extend(identity.reason.iter().map(|reason| format!(" · after {reason}")));
        title.extend(
            unknown.map(|what| format!(" · {what} unknown, so its last lines identify it")),
        );

        let mut parts = parts(identity.error, &cause);
        if unknown.is_some() || !identity.words.is_empty() || !identity.context.is_empty() {
            parts.last_words = Some(LastWordsDigest {
                words: hash(&identity.words),
                source_lines: identity.source_lines,
                context: hash(&identity.context),
                has_reason: identity.reason.is_some(),
            });
        }

        let mut output = CrashOutput::new(&lines, &identity.own, &identity.telling, signal);
        if is_understood {
            // The message of a Rust panic has its place.
            let places = cause.places.iter().chain([&cause.message]);
            output
                .source_lines
                .extend(places.flat_map(|text| source_lines(text)).map(str::to_owned));
        }
        Self {
            outputs: vec![output],
            ..Self::new(Signature::of_crash(parts), Gravity::Crash, title)
        }
    }

    /// Returns the crash of a process that has printed these lines and exited.
    pub fn of_output(log: &[String]) -> Self {
        Self::of_crash(log, None)
    }

    /// Returns the failure of a server that runs after a restart, but does not become ready.
    pub(in crate::verdicts) fn not_ready() -> Self {
        let title = "a node did not become ready after a restart";
        Self::new(Signature::new(FailureKind::NotReady, ""), Gravity::Crash, title)
    }
}

impl Identity {
    /// Identifies a crash by its error, and by what the parser of its report has left over.
    fn of_report(lines: &[OutputLine<'_>], error: &FatalError) -> Self {
        let cause = &error.cause;
        let mut words = Vec::from_iter(cause.further_lines.iter().map(|line| shape(line)));
        // The signature keeps only a part of a long message. The shape of the whole message tells
        // apart crashes that differ in the rest.
        let is_cut = !cause.error.starts_with(&cause.message) && cause.error.contains('…');
        if is_cut || with_placeholders(&cause.message).split_whitespace().count() > WORDS {
            words.push(shape(&cause.message));
        }

        // The process may have survived this error, and then ended for another.
        let later = cause.after_trace.unwrap_or(lines.len())..lines.len();
        let is_error = |line: &OutputLine<'_>| line.is_alarming && line.is_specific;
        let later = Vec::from_iter(later.filter(|at| {
            is_error(&lines[*at]) && !lines[*at].is_ordinary() && !lines[*at].is_detail
        }));
        words.extend(later.iter().map(|index| lines[*index].shape.clone()));
        words.retain(|shape| !shape.is_empty());

        // The crash's own lines are the first of its report, and all later ones except notices.
        let start = error.report.start;
        let mut own = BTreeSet::from_iter(
            (start..lines.len()).filter(|at| *at == start || !lines[*at].is_notice),
        );
        // A pattern for this crash is built from the `telling` lines: those that hold the message,
        // the first one that names each function, and the later errors.
        let of_message = own.iter().copied().filter(|index| {
            let OutputLine { text, is_specific, .. } = lines[*index];
            let is_quoted = cause.message.contains(text.trim().trim_start_matches("Caused by: "));
            is_specific
                && (is_quoted
                    || text.contains(&cause.message)
                    || cause.further_lines.iter().any(|line| line == text))
        });
        let of_functions = cause.functions.iter().filter_map(|function| {
            own.iter()
                .copied()
                .find(|index| *index != start && lines[*index].text.contains(function))
        });
        let mut telling = BTreeSet::from_iter(of_message.chain(of_functions).chain(later));

        let before = BTreeSet::from_iter(reason_before(lines, error));
        let context = before.iter().map(|index| lines[*index].shape.clone()).collect();
        let reason = (!before.is_empty()).then(|| quote(lines, &before));
        own.extend(&before);
        telling.extend(before);
        let error = error_words(&cause.error);
        Self { error, words, context, reason, own, telling, ..Self::default() }
    }

    /// Identifies a panic of Rust without a backtrace. Other panics often follow it, so the last lines would vary.
    fn of_bare_panic(lines: &[OutputLine<'_>], error: &FatalError) -> Self {
        let own = BTreeSet::from_iter(error.report.clone().chain(reason_before(lines, error)));
        let heading = lines[error.report.start].text;
        let mut identity = Self::of_report(lines, error);
        identity.error = error_words(&without_keys(&error.cause.error));
        identity.source_lines.extend(source_lines(heading).map(str::to_owned));
        Self { telling: own.clone(), own, ..identity }
    }

    fn of_last_words(
        lines: &[OutputLine<'_>],
        cause: &Cause,
        signal: Option<i32>,
        code: Option<i32>,
    ) -> Self {
        let found = LastWords::of(lines, is_sudden(signal));
        let shapes =
            |indexes: &[usize]| Vec::from_iter(indexes.iter().map(|at| lines[*at].shape.clone()));
        let mut words = shapes(&found.lines);
        let mut context = shapes(&found.context);
        let is_reported = !cause.error.is_empty() && !cause.is_only_logged;
        if is_reported {
            words.push(shape(&cause.message));
        }

        let specific =
            Vec::from_iter(found.lines.iter().copied().filter(|at| lines[*at].is_specific));
        if !specific.last().is_some_and(|index| lines[*index].is_alarming) {
            context.extend(code.map(|code| code.to_string()));
        }

        // A failed assertion of C quotes its function and its condition.
        let texts = Vec::from_iter(found.lines.iter().map(|index| lines[*index].text));
        let has_place = names_function(&texts) || cause.message.contains("Assertion `");
        // A trace does not say where a log record was written, so the source line of a record always counts.
        let taken = found.lines.iter().map(|index| &lines[*index]);
        let placed = taken.filter(|line| !has_place || line.is_record);
        let numbers = placed.flat_map(|line| source_lines(line.text));

        let own = BTreeSet::from_iter(found.lines.iter().chain(&found.context).copied());
        let telling =
            if specific.is_empty() { own.clone() } else { specific.into_iter().collect() };
        let error = signal.map(signal_name).unwrap_or_default();
        let quotation = match quote(lines, &telling) {
            _ if is_reported && found.lines.len() <= 1 => error_words(&cause.error),
            text if is_sudden(signal) && !text.is_empty() => format!("{error} after {text}"),
            text if !text.is_empty() => text,
            _ if error.is_empty() => "no output".to_owned(),
            _ => error.clone(),
        };
        let source_lines = numbers.map(str::to_owned).collect();
        let quotation = Some(quotation);
        Self { error, words, source_lines, context, reason: None, quotation, own, telling }
    }
}

/// Returns the indexes of the last words before a report, if its message gives no reason or it follows another exception.
fn reason_before(lines: &[OutputLine<'_>], error: &FatalError) -> Vec<usize> {
    let earlier = &lines[..error.report.start];
    let earlier = Vec::from_iter(earlier.iter().map(|line| line.text.to_owned()));
    // Under faults, threads die of errors of the network at any time.
    let follows_exception =
        exception_before(&earlier, error).is_some_and(|cause| !is_of_network(&cause.message));
    if !follows_exception && !error.cause.is_vague() {
        return Vec::new();
    }

    let kept = Vec::from_iter((0..earlier.len()).filter(|at| !lines[*at].reports_lost_peer()));
    let texts = Vec::from_iter(kept.iter().map(|index| earlier[*index].clone()));
    // The lines are read again, because a line that the report repeats is no ordinary one.
    let words = LastWords::of(&OutputLine::read_all(&texts), false);
    words.lines.iter().map(|index| kept[*index]).collect()
}

/// Returns the line that best says why a process has exited, if no parser has found its error.
pub(in crate::verdicts) fn last_error(log: &[String]) -> Option<String> {
    let lines = OutputLine::read_all(log);
    let words = LastWords::of(&lines, false).lines;
    let mut errors = words.iter().map(|index| &lines[*index]);
    let error = errors.rfind(|line| line.is_specific && line.is_alarming && !line.is_detail);
    error.or(lines.last()).map(|line| line.text.chars().take(HEADLINE_LIMIT).collect())
}

/// Returns the index of the line with which a process begins to say why it exits.
pub(crate) fn first_of_last_words(log: &[String]) -> Option<usize> {
    LastWords::of(&OutputLine::read_all(log), false).lines.first().copied()
}

/// Returns the start of the lines at `indexes`, for a title. Stack frames are left out unless all lines are frames.
fn quote(lines: &[OutputLine<'_>], indexes: &BTreeSet<usize>) -> String {
    let mut quoted = Vec::from_iter(indexes.iter().map(|index| &lines[*index]));
    if !quoted.iter().all(|line| line.is_frame()) {
        quoted.retain(|line| !line.is_frame());
    }
    let texts = quoted
        .iter()
        .take(TITLE_LINES)
        .map(|line| with_placeholders(&without_keys(line.text.trim())).trim().to_owned());
    label(&Vec::from_iter(texts).join(" / "), TITLE_LIMIT)
}

fn parts(error: String, cause: &Cause) -> CrashParts {
    let place = Vec::from_iter(cause.functions.iter().chain(&cause.statement).map(String::as_str));
    CrashParts { error, place: place.join(" "), last_words: None }
}

fn error_words(error: &str) -> String {
    with_one_eof(&without_details(error))
}

pub(super) fn hash(shapes: &[String]) -> String {
    format!("{:016x}", fnv1a(shapes.join("\n").as_bytes()))
}

pub(super) fn signal_name(signal: i32) -> String {
    ExitStatus::Signal(signal).to_string()
}

/// Only an exit and an abort are the program's own decision, which its last lines may explain.
fn is_sudden(signal: Option<i32>) -> bool {
    signal.is_some_and(|signal| signal != libc::SIGABRT)
}

/// Removes from a message what differs between two occurrences of one failure, and keeps its first words.
pub(crate) fn without_details(message: &str) -> String {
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
