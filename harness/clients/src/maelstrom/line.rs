//! Splits an arbitrary byte stream into lines.
//!
//! A writer may omit newlines, write a gigabyte without one, or stop in the middle of a line. The
//! lines that follow are still read, and at most [`LIMIT_BYTES`] are buffered.

/// The maximum length of a line, in bytes; a set of a million numbers fits. This limit protects
/// memory and is not part of the protocol, so longer lines are not a violation.
pub(super) const LIMIT_BYTES: usize = 16 << 20;

/// A line that was read from the stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Line {
    /// A complete line, without its newline.
    Complete(Vec<u8>),
    /// The beginning of a line that is too long. The rest of the line is skipped.
    TooLong(Vec<u8>),
}

/// Splits a stream into lines.
#[derive(Debug, Default)]
pub(super) struct LineSplitter {
    pending: Vec<u8>,
    /// Whether the splitter is skipping the rest of an overlong line.
    skipping: bool,
}

impl LineSplitter {
    /// Adds bytes, and returns the lines that they complete. A line is returned as too long as soon as it exceeds the
    /// limit, and its rest is skipped.
    pub(super) fn push(&mut self, bytes: &[u8]) -> Vec<Line> {
        let mut complete = Vec::new();
        for part in bytes.split_inclusive(|byte| *byte == b'\n') {
            let (text, ends_line) = match part.strip_suffix(b"\n") {
                Some(text) => (text, true),
                None => (part, false),
            };
            if !self.skipping {
                let room = LIMIT_BYTES - self.pending.len();
                self.pending.extend_from_slice(&text[..text.len().min(room)]);
                if text.len() > room {
                    complete.push(Line::TooLong(std::mem::take(&mut self.pending)));
                    self.skipping = true;
                } else if ends_line {
                    complete.push(Line::Complete(std::mem::take(&mut self.pending)));
                }
            }
            if ends_line {
                self.skipping = false;
            }
        }
        complete
    }

    /// Returns the text after the last newline, if there is any. Called at the end of the stream.
    pub(super) fn rest(self) -> Option<Vec<u8>> {
        (!self.pending.is_empty()).then_some(self.pending)
    }
}

#[cfg(test)]
mod tests {
    use super::{LIMIT_BYTES, Line, LineSplitter};

    fn whole(text: &str) -> Line {
        Line::Complete(text.into())
    }

    #[test]
    fn lines_are_cut_wherever_the_reads_fall() {
        let mut splitter = LineSplitter::default();
        assert_eq!(splitter.push(b"ab"), [], "the line has no end yet");
        assert_eq!(splitter.push(b"c\n\nde\nf"), [whole("abc"), whole(""), whole("de")]);
        assert_eq!(splitter.push(b"\n"), [whole("f")]);
        assert_eq!(splitter.rest(), None);
    }

    #[test]
    fn a_line_that_is_too_long_is_told_once_and_reading_goes_on() {
        let mut splitter = LineSplitter::default();
        assert_eq!(splitter.push(&vec![b'x'; LIMIT_BYTES]), [], "it may still end");
        let beginning = vec![b'x'; LIMIT_BYTES];
        assert_eq!(splitter.push(b"x"), [Line::TooLong(beginning.clone())]);
        assert_eq!(splitter.push(&beginning), []);
        assert_eq!(splitter.push(b"xx\nnext\n"), [whole("next")]);
        let mut exact = beginning.clone();
        exact.push(b'\n');
        assert_eq!(splitter.push(&exact), [Line::Complete(beginning)]);
    }

    #[test]
    fn what_stands_at_the_end_without_a_newline_is_not_lost() {
        let mut splitter = LineSplitter::default();
        assert_eq!(splitter.push(b"one\ntwo"), [whole("one")]);
        assert_eq!(splitter.rest(), Some(b"two".to_vec()));
        assert_eq!(LineSplitter::default().rest(), None);
    }
}
