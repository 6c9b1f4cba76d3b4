//! The input text, shared by the readers of all foreign formats.
//!
//! The readers work with byte offsets. Lines are counted on demand, because an index of all lines
//! could be larger than the text. Lines end in `\n` or `\r\n`. The text also tells the readers
//! when the caller wants them to stop.

use crate::HistoryError;
use std::cell::Cell;

/// How many bytes are read before the caller is asked again whether to stop.
const STOP_INTERVAL_BYTES: usize = 1 << 20;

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
    /// See [`Text::marks_sets`].
    pub(super) marks_sets: bool,
}

/// The whole input.
pub(super) struct Text<'a> {
    text: &'a str,
    /// The offset that was last looked up, and the number of its line.
    cursor: Cell<(usize, u64)>,
    stop: &'a dyn Fn() -> bool,
    /// The offset at which to call `stop` next.
    next_stop: Cell<usize>,
    /// Whether the sets in this text must stay distinct from lists.
    pub(super) marks_sets: bool,
}

impl<'a> Text<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        Self::until(text, &|| false)
    }

    /// Like [`Self::new`], but reading ends early once `stop` returns true. The caller must then
    /// discard the result.
    pub(super) fn until(text: &'a str, stop: &'a dyn Fn() -> bool) -> Self {
        let next_stop = Cell::new(STOP_INTERVAL_BYTES);
        Self { text, cursor: Cell::new((0, 1)), stop, next_stop, marks_sets: false }
    }

    /// Fails if the caller wants reading to stop. `at` is the offset that the reader has reached.
    #[inline]
    pub(super) fn proceed(&self, at: usize) -> Result<(), HistoryError> {
        if at < self.next_stop.get() {
            return Ok(());
        }
        if (self.stop)() {
            return Err(HistoryError::Read { line: 1, source: std::io::Error::other("stopped") });
        }
        self.next_stop.set(at + STOP_INTERVAL_BYTES);
        Ok(())
    }

    pub(super) fn as_str(&self) -> &'a str {
        self.text
    }

    /// Returns the number of the line that contains this offset, counted from 1. It takes time in
    /// proportion to the distance from the previous offset.
    pub(super) fn line(&self, at: usize) -> u64 {
        let bytes = self.text.as_bytes();
        let at = at.min(self.text.len());
        // The cursor holds the previous offset and its line.
        let line = match self.cursor.get() {
            (from, line) if from <= at => line + newlines(&bytes[from..at]),
            (from, line) => line - newlines(&bytes[at..from]),
        };
        self.cursor.set((at, line));
        line
    }

    /// Converts an error with an offset into one with a line and a column. Both count from 1. The
    /// column counts bytes.
    pub(super) fn refuse(&self, syntax_error: SyntaxError) -> HistoryError {
        let line = self.line(syntax_error.at);
        let before = &self.text.as_bytes()[..syntax_error.at.min(self.text.len())];
        let start = before.iter().rposition(|byte| *byte == b'\n').map_or(0, |at| at + 1);
        let column = syntax_error.at - start + 1;
        HistoryError::Event { line, column: column as u64, problem: syntax_error.problem }
    }

    /// Iterates over all lines. Text after the last newline is a line only if it is not empty.
    /// Ends early if the caller wants reading to stop.
    pub(super) fn lines(&self) -> impl Iterator<Item = Line<'a>> {
        let text = self.text;
        let mut at = 0;
        text.split_inclusive('\n').zip(1..).map_while(move |(whole, number)| {
            let line = whole.strip_suffix('\n');
            let bare = line.map_or(whole, |line| line.strip_suffix('\r').unwrap_or(line));
            let found = Line {
                at,
                number,
                text: bare,
                terminated: line.is_some(),
                marks_sets: self.marks_sets,
            };
            at += whole.len();
            self.proceed(found.at).is_ok().then_some(found)
        })
    }
}

fn newlines(bytes: &[u8]) -> u64 {
    // A sum of bytes is vectorised much better than a sum of words, and cannot overflow in a chunk.
    let in_chunk = |chunk: &[u8]| chunk.iter().map(|byte| u8::from(*byte == b'\n')).sum::<u8>();
    bytes.chunks(128).map(|chunk| u64::from(in_chunk(chunk))).sum()
}

#[cfg(test)]
mod tests {
    use super::Text;

    #[test]
    fn lines_are_found_in_any_order() {
        let bytes = "ab\n".repeat(200);
        let text = Text::new(&bytes);
        for at in [0, 2, 3, 599, 600, 5, 6, 6, 450, 0] {
            // Each line has three bytes.
            assert_eq!(text.line(at), 1 + at as u64 / 3, "{at}");
        }
    }

    #[test]
    fn lines_end_when_the_caller_stops() {
        let bytes = format!("{}\n", "x".repeat(1023)).repeat(4096);
        let count = |stops| Text::until(&bytes, &move || stops).lines().count();
        // The reader asks whether to stop after 1 MiB, which is 1,024 of these lines.
        assert_eq!((count(false), count(true)), (4096, 1024));
    }
}
