//! The input text with a line index, shared by the readers of all foreign formats.
//!
//! The readers work with byte offsets. Only errors need a line and a column, so these are computed
//! when an error occurs. Lines end in `\n` or `\r\n`. A byte order mark at the start is skipped.

use crate::HistoryError;
use crate::encoding::without_mark;

/// An error at a byte offset.
#[derive(Debug)]
pub(super) struct SyntaxError {
    pub(super) at: usize,
    pub(super) problem: String,
}

impl SyntaxError {
    pub(super) fn new(at: usize, problem: impl Into<String>) -> Self {
        Self { at, problem: problem.into() }
    }
}

/// One line without its line ending.
pub(super) struct Line<'a> {
    /// The offset of the first byte.
    pub(super) at: usize,
    /// The line number, counted from 1.
    pub(super) number: u64,
    pub(super) text: &'a str,
    /// Whether the line ends with a newline. This can only be false for the last line.
    pub(super) terminated: bool,
}

/// The whole input.
pub(super) struct Text<'a> {
    text: &'a str,
    /// The offset of the first byte of each line.
    starts: Vec<usize>,
}

impl<'a> Text<'a> {
    /// Decodes the bytes as UTF-8.
    pub(super) fn new(bytes: &'a [u8]) -> Result<Self, HistoryError> {
        let bytes = without_mark(bytes);
        let text = std::str::from_utf8(bytes).map_err(|error| {
            let good = &bytes[..error.valid_up_to()];
            let line_start = good.iter().rposition(|b| *b == b'\n').map_or(0, |at| at + 1);
            HistoryError::Event {
                line: 1 + good.iter().filter(|b| **b == b'\n').count() as u64,
                column: (good.len() - line_start) as u64 + 1,
                problem: "this is not UTF-8 text".to_owned(),
            }
        })?;
        let ends = text.bytes().enumerate().filter(|(_, byte)| *byte == b'\n');
        let starts = std::iter::once(0).chain(ends.map(|(at, _)| at + 1)).collect();
        Ok(Self { text, starts })
    }

    pub(super) fn as_str(&self) -> &'a str {
        self.text
    }

    /// Returns the number of the line that contains this offset, counted from 1.
    pub(super) fn line(&self, at: usize) -> u64 {
        self.starts.partition_point(|start| *start <= at) as u64
    }

    /// Converts an error with an offset into one with a line and a column. Both count from 1. The
    /// column counts bytes.
    pub(super) fn refuse(&self, syntax_error: SyntaxError) -> HistoryError {
        let line = self.line(syntax_error.at);
        let column = syntax_error.at - self.starts[line as usize - 1] + 1;
        HistoryError::Event { line, column: column as u64, problem: syntax_error.problem }
    }

    /// Iterates over all lines. Text after the last newline is a line only if it is not empty.
    pub(super) fn lines(&self) -> impl Iterator<Item = Line<'a>> {
        let (text, mut at) = (self.text, 0);
        text.split_inclusive('\n').zip(1..).map(move |(whole, number)| {
            let line = whole.strip_suffix('\n');
            let bare = line.map_or(whole, |line| line.strip_suffix('\r').unwrap_or(line));
            let found = Line { at, number, text: bare, terminated: line.is_some() };
            at += whole.len();
            found
        })
    }
}
