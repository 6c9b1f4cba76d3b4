//! Errors for malformed histories. Each error gives the location and what was expected there.

use std::io;

/// The reason why a history was refused.
///
/// Lines and columns count from 1, and the header is line 1. A history that did not come from a
/// file has no lines: its events count from 1 instead.
#[derive(Debug, thiserror::Error)]
pub enum HistoryError {
    /// The input could not be read.
    #[error("line {line}: cannot read the history: {source}")]
    Read {
        /// The line that could not be read.
        line: u64,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The input was empty.
    #[error("the history is empty: its first line must be a header such as {example}", example = crate::header::EXAMPLE)]
    Empty,
    /// The first line is not a header that this version understands.
    #[error("line 1, column {column}: {problem}; the first line must be a header such as {example}", example = crate::header::EXAMPLE)]
    Header {
        /// The column in the line.
        column: u64,
        /// What is wrong with the line.
        problem: String,
    },
    /// This reader does not know the version of the history.
    #[error("line 1: this history has format version {found}, and only versions 1 to {known} are known", known = crate::header::VERSION)]
    Version {
        /// The version found.
        found: u64,
    },
    /// A line is not an event.
    #[error("line {line}, column {column}: {problem}")]
    Event {
        /// The line.
        line: u64,
        /// The column in the line.
        column: u64,
        /// What was found, and what was expected.
        problem: String,
    },
    /// The history does not name its workload, and the workload cannot be inferred.
    #[error("line {line}: cannot determine the workload: {problem}; name it with --workload")]
    Workload {
        /// The line of the first client event.
        line: u64,
        /// Why the workload cannot be determined.
        problem: String,
    },
    /// A function without an argument is invoked with `[x nil]`, which only a pair of a key and a value can be.
    #[error(
        "line {line}: this {function} is invoked with a pair: if that is [key value], pass --independent"
    )]
    Pair {
        /// The line of the invocation.
        line: u64,
        /// The function.
        function: String,
    },
    /// No workload has a function that the history invokes.
    #[error(
        "line {line}: no workload has the function `{function}`; rename it, or check by your own model with --model"
    )]
    Function {
        /// The line of the first operation with this function.
        line: u64,
        /// The function.
        function: String,
    },
    /// Each event is valid, but this event cannot follow the events before it.
    #[error("{}{problem}", place(*line, *position))]
    Contradiction {
        /// The line of the event, if it came from a file.
        line: Option<u64>,
        /// The position of the event, counted from 1.
        position: u64,
        /// Why the event cannot follow the others.
        problem: String,
    },
}

impl HistoryError {
    /// Returns the line that the error names, so that the caller can count it from another start.
    pub fn line_mut(&mut self) -> Option<&mut u64> {
        match self {
            Self::Read { line, .. }
            | Self::Event { line, .. }
            | Self::Workload { line, .. }
            | Self::Pair { line, .. }
            | Self::Function { line, .. } => Some(line),
            Self::Contradiction { line, .. } => line.as_mut(),
            Self::Empty | Self::Header { .. } | Self::Version { .. } => None,
        }
    }
}

fn place(line: Option<u64>, position: u64) -> String {
    match line {
        Some(line) => format!("line {line}: "),
        None => format!("event {position}: "),
    }
}
