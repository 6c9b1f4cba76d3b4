//! The text of the longest list that a read of a key returned.
//!
//! Most bytes of a history are lists that earlier reads returned. Comparing the text of such a list
//! is many times faster than parsing it again.

/// The text of a list, without brackets, with the end offset of each element.
#[derive(Default)]
pub(super) struct ListText {
    text: Vec<u8>,
    ends: Vec<u32>,
}

impl ListText {
    /// Returns the number of elements in `text`, if this list begins with `text`.
    pub(super) fn find(&self, text: &[u8]) -> Option<u32> {
        if !self.text.starts_with(text) {
            return None;
        }
        if text.is_empty() {
            return Some(0);
        }
        let end = text.len() as u32;
        self.ends.binary_search(&end).ok().map(|place| place as u32 + 1)
    }

    /// Returns the length of this list in elements and bytes if `text` extends it, or `(0, 0)`
    /// otherwise. That prefix need not be parsed again.
    pub(super) fn shared_with(&self, text: &[u8]) -> (usize, usize) {
        let is_separator = |byte: &u8| *byte == b',' || byte.is_ascii_whitespace();
        // Without a separator, the last element differs: `1, 23` begins with the text `1, 2`, but
        // not with that list.
        match text.strip_prefix(&self.text[..]) {
            Some(rest) if rest.first().is_some_and(is_separator) => {
                (self.ends.len(), self.text.len())
            }
            _ => (0, 0),
        }
    }

    /// Replaces the list by a longer one with the text `text`. `ends` holds the end offsets of the
    /// elements after the first `known`. Does nothing unless this list has exactly that many.
    pub(super) fn extend(&mut self, known: usize, text: &[u8], ends: &[u32]) {
        if known == self.ends.len() {
            self.text.extend_from_slice(&text[self.text.len().min(text.len())..]);
            self.ends.extend_from_slice(ends);
        }
    }
}
