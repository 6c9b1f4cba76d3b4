//! Counts the distinct errors that the nodes logged and survived. An exception often names the bug behind a stall.

use crate::log_text::{BINARY, shape, shown, without_timestamp};
use records::logs::crash::find_before;
use records::logs::{LogFile, LogReader, error_message};
use records::values::text::label;
use records::{ExitCause, Observation, Observed, RunFolder};
use regex::Regex;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::LazyLock;

const LINE_BYTES: usize = 2_048;
/// How many shapes of lines are told apart in each log. Beyond that, only exceptions are added, up to twice as many.
const SHAPE_LIMIT: usize = 10_000;
const QUOTED_CHARACTERS: usize = 200;

/// The errors that differ only in their numbers.
#[derive(Debug, Default)]
pub(crate) struct LoggedError {
    /// The first of them.
    pub(crate) text: String,
    pub(crate) count: usize,
    pub(crate) nodes: BTreeSet<String>,
    is_exception: bool,
}

impl LoggedError {
    pub(crate) fn node_list(&self) -> String {
        Vec::from_iter(self.nodes.iter().map(String::as_str)).join(", ")
    }
}

impl fmt::Display for LoggedError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let times =
            if self.count == 1 { "once".to_owned() } else { format!("{} times", self.count) };
        write!(f, "{times} {}: {}", self.node_list(), self.text)
    }
}

/// Returns the errors of all nodes: first the exceptions, and among equals the most frequent.
pub(crate) fn read(folder: &RunFolder, observations: &[Observation]) -> Vec<LoggedError> {
    let mut errors: BTreeMap<u64, LoggedError> = BTreeMap::new();
    for log in folder.logs().iter().filter(|log| log.name != "clients" && log.name != "setup") {
        let mut own = errors_in(log);
        // The errors that ended a process were not survived, so they are taken off the counts.
        for line in fatal_lines(&log.name, observations) {
            if let Some(Some(error)) = own.get_mut(&shape(line.as_bytes())) {
                error.count = error.count.saturating_sub(1);
            }
        }
        for error in own.into_values().flatten().filter(|error| error.count > 0) {
            let count = error.count;
            let key = shape(error.text.as_bytes());
            let total = errors.entry(key).or_insert(LoggedError { count: 0, ..error });
            total.count += count;
            total.nodes.insert(log.name.clone());
        }
    }
    let mut errors = Vec::from_iter(errors.into_values());
    errors.sort_by_key(|error| Reverse((error.is_exception, error.count)));
    errors
}

/// Returns each shape of line in a log, with its error if it is one. A line is parsed only if its shape is new.
fn errors_in(log: &LogFile) -> BTreeMap<u64, Option<LoggedError>> {
    let mut shapes = BTreeMap::new();
    if !log.path.is_file() {
        return shapes;
    }
    let Ok(mut reader) = LogReader::open(log, LINE_BYTES as u64) else { return shapes };
    let mut is_in_traceback = false;
    while let Ok(Some(line)) = reader.next_line() {
        // An indented line continues an earlier one. A Python traceback names its exception after such lines.
        if line.bytes.starts_with(b"  ") || line.bytes.starts_with(b"\t") {
            is_in_traceback |= line.bytes.starts_with(b"  File \"");
            continue;
        }
        let ends_traceback = std::mem::take(&mut is_in_traceback);
        let shape = shape(&line.bytes);
        let limit = if ends_traceback { 2 * SHAPE_LIMIT } else { SHAPE_LIMIT };
        if shape != BINARY && shapes.len() < limit {
            shapes.entry(shape).or_insert_with(|| parse(&shown(line, LINE_BYTES), ends_traceback));
        }
        if let Some(Some(error)) = shapes.get_mut(&shape) {
            error.count += 1;
        }
    }
    shapes
}

/// Reads an exception, or a record with the level of an error.
fn parse(line: &str, ends_traceback: bool) -> Option<LoggedError> {
    static EXCEPTION: LazyLock<Regex> = LazyLock::new(|| {
        let class = r"^(Caused by: )?[\w.$]*(Error|Exception)(:| \[|$)";
        Regex::new(&format!("(?-u){class}|^panic: |http: panic serving"))
            .expect("the pattern is valid")
    });
    let is_exception = (ends_traceback && !line.is_empty()) || EXCEPTION.is_match(line);
    let text = if is_exception { line.to_owned() } else { error_message(line)? };
    let text = label(&without_timestamp(&text), QUOTED_CHARACTERS);
    Some(LoggedError { text, is_exception, ..LoggedError::default() })
}

/// Returns the recorded lines of the errors with which the processes of a node have ended by themselves.
fn fatal_lines<'a>(name: &str, observations: &'a [Observation]) -> Vec<&'a String> {
    let mut lines = Vec::new();
    for observation in observations {
        if let Observed::Exit { node, status, cause, log, .. } = &observation.what
            && node.to_string() == name
            && !matches!(cause, ExitCause::Fault | ExitCause::Stop)
            && let Some(error) = find_before(log, status.signal())
        {
            lines.extend(&log[error.report]);
        }
    }
    lines
}
