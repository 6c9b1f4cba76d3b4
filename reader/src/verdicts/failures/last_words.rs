//! Finds the last words of a process: the lines at the end of its output that are not shown to be its usual logging.
//!
//! Nothing here knows a language or a runtime. The search goes back from the end, past farewells such as "shutting
//! down", and stops at an *ordinary* line. A line is ordinary if it has a level below that of an error, or if the process
//! has also printed it at another time. In doubt, a line is taken: a line too many gives one crash a second id, while a
//! line too few gives two crashes one id.

use super::shape::{shape, source_lines};
use records::logs::crash::{is_error_record, is_fatal_record, is_general_word};
use regex::Regex;
use std::collections::BTreeSet;
use std::sync::LazyLock;

/// How many ordinary lines a process may print between its error and its end.
const SHUTDOWN_LINES: usize = 60;
/// How many ordinary lines other threads may print in a row, in the middle of a trace.
const INTERLEAVED_LINES: usize = 2;
/// How many records a process may log between the trace of a dead task and its own last words.
const RECORDS_AFTER_TRACE: usize = 5;

/// Parts of the words with which a line says that something is wrong, in lower case. A space is the edge of a word.
const ALARMS: &str = "error|exception|fail|fatal|panic|assert|abort|crash|cannot|can t |unable| not | no |n t |corrupt|\
    invalid|illegal|mismatch|missing|unexpected|unknown|uncaught|unhandled|violat|inconsisten|wrong| bad |broken| lost |\
    denied|refused|overflow|out of| too |twice|duplicate| back |backward| gap | torn |fault| died |sigsegv";
/// Parts of the errors of a server that cannot reach another one, in lower case.
const NETWORK_ERRORS: [&str; 7] =
    ["connect", "econn", "timeout", "timed out", "unreachable", "broken pipe", "brokenpipe"];
/// The operating system's own words for such errors. Unlike `timeout`, they are rarely a part of another message.
const SOCKET_ERRORS: &str = "broken pipe|connection refused|connection reset|connection timed out|econnrefused|\
    econnreset|i/o timeout|is unreachable|no route to host";
/// The words with which a process reports its progress, in lower case.
const PROGRESS_WORDS: &str = "accepted applied became committed compacted connected elected heartbeat listening loaded \
    opened ready received recovered replayed sent served serving started starting took wrote";
/// The words that turn a report of progress into a complaint, as in `committed entry 7 was overwritten`.
const COMPLAINT_WORDS: &str = "above after again ahead already although are before behind below beyond but differs \
    exceeds expected has instead is past than was were while without";
/// Parts of the words with which a process announces the steps of its shutdown, in lower case.
const SHUTDOWN_WORDS: [&str; 8] =
    ["bye", "clean", "clos", "exit", "flush", "shut", "stop", "terminat"];

/// The indexes of the lines that tell a crash from others.
#[derive(Debug, Default)]
pub(super) struct LastWords {
    /// The lines about the end, in their order, and each shape once.
    pub(super) lines: Vec<usize>,
    /// The ordinary lines that may explain the end, or may have come before it by chance.
    pub(super) context: Vec<usize>,
}

/// A line of the output, with what its form says about it.
#[derive(Debug)]
pub(super) struct OutputLine<'a> {
    pub(super) text: &'a str,
    pub(super) shape: String,
    /// Whether a logger has written it, with a level or a time.
    pub(super) is_record: bool,
    /// Whether it is a frame, or continues the line before it.
    pub(super) is_detail: bool,
    /// Whether its level is below that of an error.
    pub(super) is_notice: bool,
    /// Whether another line has the same shape.
    is_repeated: bool,
    pub(super) is_alarming: bool,
    /// Whether it says more than that the process ends.
    pub(super) is_specific: bool,
}

impl<'a> OutputLine<'a> {
    pub(super) fn read_all(log: &'a [String]) -> Vec<Self> {
        let mut lines = Vec::from_iter(log.iter().map(|text| Self::read(text)));
        let shapes = Vec::from_iter(lines.iter().map(|line| line.shape.clone()));
        let prefix = words_of_prefix(&lines);
        for line in &mut lines {
            line.is_repeated = shapes.iter().filter(|shape| **shape == line.shape).count() > 1;
            let is_specific = |word: &&str| {
                let is_of_logger = line.is_record && prefix.contains(*word);
                !is_of_logger && !is_general_word(word)
            };
            // One word may be only the name of the program, but beside an alarm it may name the error.
            let needed = if line.is_alarming { 1 } else { 2 };
            line.is_specific = line.shape.split_whitespace().filter(is_specific).count() >= needed;
        }
        lines
    }

    fn read(text: &'a str) -> Self {
        // Matches a time near the start of a line: hours, minutes and seconds, or Unix seconds or milliseconds.
        static TIME: LazyLock<Regex> = LazyLock::new(|| {
            Regex::new(
                r"^.{0,40}?([0-9]:[0-9]{2}:[0-9]{2}|(?-u:\b)[12][0-9]{9}([0-9]{3})?(?-u:\b))",
            )
            .expect("the pattern is valid")
        });

        let shape = shape(text);
        let is_error = is_error_record(text);
        let has_time = TIME.is_match(text);
        let has_place = source_lines(text).next().is_some() || text.contains("[0x");
        let is_indented = text.starts_with([' ', '\t']);
        let is_record = has_time || is_error.is_some();
        let words = format!(" {} ", shape.to_lowercase());

        Self {
            text,
            shape,
            is_record,
            is_detail: is_indented && !has_time,
            is_notice: is_error == Some(false),
            is_repeated: false,
            is_alarming: is_error == Some(true)
                || (has_place && !is_record)
                || ALARMS.split('|').any(|alarm| words.contains(alarm)),
            is_specific: false,
        }
    }

    pub(super) fn is_ordinary(&self) -> bool {
        // Some runtimes do not indent their frames, and a recursion repeats them.
        let is_frame = !self.is_record
            && (source_lines(self.text).next().is_some() || self.text.contains("0x"));
        !self.is_detail && !is_frame && (self.is_notice || self.is_repeated)
    }

    pub(super) fn is_frame(&self) -> bool {
        let has_place = source_lines(self.text).next().is_some();
        self.is_detail && (has_place || self.text.trim_start().starts_with("at "))
    }

    /// Returns whether this is a record of a failed connection that the process survives. Under faults, it logs these at
    /// any time.
    pub(super) fn reports_lost_peer(&self) -> bool {
        let text = self.text.to_lowercase();
        let is_of_socket = SOCKET_ERRORS.split('|').any(|part| text.contains(part));
        self.is_record && is_of_socket && !is_fatal_record(self.text)
    }

    fn reports_progress(&self) -> bool {
        let has_any = |list| self.shape.split(' ').any(|word| is_among(word, list));
        let is_complaint = self.is_alarming || has_any(COMPLAINT_WORDS);
        // A process that tries again has not given up, whatever else the line says.
        has_any("retrying") || (has_any(PROGRESS_WORDS) && !is_complaint)
    }

    fn announces_shutdown(&self) -> bool {
        let shape = self.shape.to_lowercase();
        !self.is_repeated && SHUTDOWN_WORDS.iter().any(|part| shape.contains(part))
    }
}

/// Returns whether an error is that of a server which cannot reach another one.
pub(in crate::verdicts) fn is_of_network(error: &str) -> bool {
    let error = error.to_lowercase();
    NETWORK_ERRORS.iter().any(|part| error.contains(part))
}

/// Returns whether the harmless line at `index` follows an error, and nothing shows that the process went on with its
/// work in between. A wrapper prints its own words only after the whole shutdown of its server.
fn follows_error(lines: &[OutputLine<'_>], index: usize) -> bool {
    let is_error = |line: &OutputLine<'_>| {
        line.is_detail || (line.is_specific && line.is_alarming && !line.is_repeated)
    };
    let Some(error) = lines[..index].iter().rposition(is_error) else { return false };
    if is_of_network(lines[error].text) || lines[error].reports_progress() {
        return false;
    }

    let between = &lines[error + 1..=index];
    let has_bypassed_logger = !lines[error].is_record && between.iter().all(|line| line.is_record);
    if between.iter().any(OutputLine::announces_shutdown) {
        between.len() <= SHUTDOWN_LINES
    } else if has_bypassed_logger {
        between.len() <= RECORDS_AFTER_TRACE
    } else {
        between.len() <= INTERLEAVED_LINES && between.iter().all(|line| !line.is_repeated)
    }
}

fn is_among(word: &str, list: &str) -> bool {
    list.split_whitespace().any(|listed| listed.eq_ignore_ascii_case(word))
}

/// Returns the words that all of several different records have, such as the name of the logger.
fn words_of_prefix(lines: &[OutputLine<'_>]) -> BTreeSet<String> {
    let records = lines.iter().filter(|line| line.is_record);
    let shapes = BTreeSet::from_iter(records.map(|line| line.shape.as_str()));
    let words = shapes.iter().map(|shape| BTreeSet::from_iter(shape.split(' ').map(str::to_owned)));
    words.reduce(|shared, own| &shared & &own).filter(|_| shapes.len() > 2).unwrap_or_default()
}

/// The search from the end of the output, with what it has found so far.
#[derive(Default)]
struct Search {
    found: LastWords,
    /// Whether a line that was taken says more than a farewell.
    has_specific: bool,
    /// Whether such a line also says that something is wrong.
    has_error: bool,
    /// Whether such an error has bypassed the logger.
    has_printed_error: bool,
    /// Whether the last line that was taken is a detail, so that its heading is still to come.
    needs_heading: bool,
    /// How many ordinary lines were passed since then.
    passed: usize,
}

impl LastWords {
    /// `is_sudden` says that a signal has ended the process, which so had no time to explain itself or to shut down.
    pub(super) fn of(lines: &[OutputLine<'_>], is_sudden: bool) -> Self {
        let mut search = Search::default();
        for index in (0..lines.len()).rev() {
            let line = &lines[index];
            // Before a sudden end, a line is only context, unless it is part of an error.
            let is_unrelated = is_sudden
                && !search.has_error
                && !line.is_detail
                && !search.needs_heading
                && (line.is_record || line.is_ordinary() || !line.is_alarming);
            if is_unrelated {
                search.found.context.push(index);
                if line.is_specific || line.is_ordinary() {
                    break;
                }
            } else if !search.visit(lines, index) {
                break;
            }
        }

        let Self { lines: mut taken, mut context } = search.found;
        if search.has_error {
            // Other threads go on with their usual lines while the process ends.
            context.retain(|index| lines[*index].is_alarming || !lines[*index].is_repeated);
        }

        // Restore the order of the log, and keep the first line of each shape. Empty shapes are dropped.
        taken.reverse();
        let mut shapes = BTreeSet::from([""]);
        taken.retain(|index| shapes.insert(&lines[*index].shape));
        context.retain(|index| shapes.insert(&lines[*index].shape));
        Self { lines: taken, context }
    }
}

impl Search {
    /// Takes the line at `index` or passes over it. Returns whether the search goes on.
    fn visit(&mut self, lines: &[OutputLine<'_>], index: usize) -> bool {
        let line = &lines[index];
        // Lines without words, such as `-----` and `}`, count as repeated but are no ordinary logging.
        if line.shape.is_empty() && line.is_repeated && !line.is_detail && !line.is_record {
            return true;
        }

        let is_heading = self.needs_heading && self.passed == 0 && !line.is_record;
        if line.is_detail || (is_heading && (line.is_alarming || !line.is_ordinary())) {
            self.take(line, index);
            return true;
        }
        if line.is_ordinary() {
            return self.visit_ordinary(lines, index);
        }

        // Under faults, a process logs errors of the network at any time.
        let is_harmless_record = self.has_printed_error
            && line.is_record
            && (!line.is_alarming || is_of_network(line.text));
        if !self.needs_heading
            && (is_harmless_record || (self.has_error && line.reports_progress()))
        {
            return follows_error(lines, index);
        }
        self.take(line, index);
        true
    }

    fn visit_ordinary(&mut self, lines: &[OutputLine<'_>], index: usize) -> bool {
        let line = &lines[index];
        if self.needs_heading && !line.is_alarming && self.passed < INTERLEAVED_LINES {
            self.passed += 1;
            return true;
        }

        if !self.has_specific || (self.needs_heading && self.passed == 0) {
            // Nothing explains the end yet, so this line may.
            let is_last = self.passed == 0 && self.found.context.is_empty();
            if line.is_specific && line.is_alarming && !line.is_repeated {
                self.take(line, index);
                return follows_error(lines, index);
            } else if line.is_specific && (line.is_alarming || is_last) {
                self.found.context.push(index);
            }
            self.passed += 1;

            // A shutdown has errors of its own, such as one for each request that it cancels.
            let may_be_cause = line.is_specific && line.is_alarming && !follows_error(lines, index);
            return !may_be_cause && self.passed <= SHUTDOWN_LINES;
        }

        if line.is_alarming && !line.is_repeated {
            self.found.context.push(index);
            return follows_error(lines, index);
        }
        // A supervisor that restarts its server repeats the cause of the crash.
        if line.is_alarming && !is_of_network(line.text) && !line.reports_progress() {
            self.found.context.push(index);
            return true;
        }
        if follows_error(lines, index) {
            return true;
        }

        // A process may dump its state after its error, in lines of one shape.
        let before_dump = lines[..index].iter().rfind(|earlier| earlier.shape != line.shape);
        !line.is_record
            && !line.is_alarming
            && before_dump.is_some_and(|earlier| earlier.is_alarming && !earlier.is_ordinary())
    }

    fn take(&mut self, line: &OutputLine<'_>, index: usize) {
        let is_error = line.is_specific && line.is_alarming;
        self.found.lines.push(index);
        self.has_specific |= line.is_specific;
        self.has_error |= is_error;
        self.has_printed_error |= is_error && !line.is_record;
        self.needs_heading = line.is_detail;
        self.passed = 0;
    }
}
