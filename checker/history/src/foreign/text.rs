//! Lines of a text, and places in it.
//!
//! The parsers work with byte offsets within a block of the input. A [`Place`] is counted from those offsets
//! afterwards, because a parser does not know how many lines precede its block.

use crate::HistoryError;

/// An error at a byte offset.
#[derive(Debug)]
pub(super) struct SyntaxError {
    pub(super) at: usize,
    pub(super) problem: String,
    /// Whether the text ended too early, so that more text may remove the error.
    pub(super) is_cut: bool,
}

impl SyntaxError {
    pub(super) fn new(at: usize, problem: impl Into<String>) -> Self {
        Self { at, problem: problem.into(), is_cut: false }
    }

    pub(super) fn cut(at: usize, problem: impl Into<String>) -> Self {
        Self { is_cut: true, ..Self::new(at, problem) }
    }
}

/// A line and a column. Both count from 1, and the column counts bytes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Place {
    pub(super) line: u64,
    pub(super) column: u64,
}

impl Place {
    pub(super) const START: Self = Self { line: 1, column: 1 };

    /// Returns the place after `bytes`, which begin at this place.
    pub(super) fn after(self, bytes: &[u8]) -> Self {
        let Some(last) = memchr::memrchr(b'\n', bytes) else {
            return Self { column: self.column + bytes.len() as u64, ..self };
        };
        let newlines = 1 + memchr::memchr_iter(b'\n', &bytes[..last]).count();
        Self { line: self.line + newlines as u64, column: (bytes.len() - last) as u64 }
    }

    pub(super) fn refuse(self, problem: impl Into<String>) -> HistoryError {
        HistoryError::Event { line: self.line, column: self.column, problem: problem.into() }
    }

    /// Converts an error in `text`, which begins at this place.
    pub(super) fn locate(self, text: &str, error: SyntaxError) -> HistoryError {
        self.after(&text.as_bytes()[..error.at.min(text.len())]).refuse(error.problem)
    }
}

/// One line without its line ending, which is `\n` or `\r\n`.
pub(super) struct Line<'a> {
    /// The offset of the first byte.
    pub(super) at: usize,
    pub(super) text: &'a str,
    /// Whether the line ends with a newline. This can only be false for the last line.
    pub(super) terminated: bool,
}

impl Line<'_> {
    /// Returns an error of this line. Without a newline, the line may only lack its end.
    pub(super) fn refuse(&self, problem: impl Into<String>) -> SyntaxError {
        SyntaxError { at: self.at, problem: problem.into(), is_cut: !self.terminated }
    }
}

/// Iterates over the lines that are not blank.
pub(super) fn lines(text: &str) -> impl Iterator<Item = Line<'_>> {
    let mut at = 0;
    let all = text.split_inclusive('\n').map(move |whole| {
        let line = whole.strip_suffix('\n');
        let bare = line.map_or(whole, |line| line.trim_suffix('\r'));
        at += whole.len();
        Line { at: at - whole.len(), text: bare, terminated: line.is_some() }
    });
    all.filter(|line| !line.text.trim_start().is_empty())
}

/// Returns the offset of `part`, which is a slice of `text`.
pub(super) fn offset_of(part: &str, text: &str) -> usize {
    part.as_ptr() as usize - text.as_ptr() as usize
}
