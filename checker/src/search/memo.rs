//! The configurations that a search has already explored.
//!
//! A configuration consists of the moment (the position in the history), the linearized open calls,
//! the state, the used calls of unknown outcome, and the absorbable blind calls (see `search`).
//!
//! Let configurations A and B have the same moment, linearized calls and state. A *dominates* B if
//! A used fewer calls of unknown outcome and may absorb more calls. Every legal continuation of B
//! is then also a continuation of A. So once A is explored, B can be skipped.
//!
//! Rows are stored in one flat array and chained by (moment, linearized calls, state), so the
//! memory use is known exactly.

use crate::hash::hash;
use crate::problem::{BitField, NONE};

/// The configurations of one search.
#[derive(Default)]
pub(crate) struct Memo<'a> {
    /// The number of words in a configuration: a bit mask of linearized calls, a bit mask of
    /// absorbable calls, and the counts of used calls of unknown outcome.
    width: usize,
    /// The number of words in a bit mask of open calls.
    slot_words: usize,
    /// The bit fields that count the used calls of unknown outcome. If `None`, dominance is off,
    /// and only equal configurations are skipped.
    fields: Option<&'a [BitField]>,
    /// The first row of each hash chain, or [`NONE`]. The length is a power of two.
    heads: Vec<u32>,
    chains: usize,
    /// Each row consists of one word with the moment and the state, and then the configuration.
    rows: Vec<u64>,
    next: Vec<u32>,
}

/// The initial number of heads and rows.
const INITIAL_HEADS: usize = 64;
const INITIAL_ROWS: usize = 16;

impl Memo<'_> {
    /// Returns an empty memo that reuses the allocations of this one.
    pub(crate) fn renew(
        self,
        slot_words: usize,
        width: usize,
        fields: Option<&[BitField]>,
    ) -> Memo<'_> {
        let Memo { mut heads, mut rows, mut next, .. } = self;
        heads.clear();
        heads.resize(INITIAL_HEADS, NONE);
        rows.clear();
        rows.reserve(INITIAL_ROWS * (width + 1));
        next.clear();
        next.reserve(INITIAL_ROWS);
        Memo { width, slot_words, fields, heads, chains: 0, rows, next }
    }

    /// Returns the number of configurations.
    pub(crate) fn len(&self) -> usize {
        self.next.len()
    }

    /// Returns the memory use in bytes.
    pub(crate) fn bytes(&self) -> u64 {
        (8 * self.rows.capacity() + 4 * (self.next.capacity() + self.heads.capacity())) as u64
    }

    /// Adds a configuration unless a known one dominates it. Returns whether it was added, and how
    /// many configurations were compared.
    pub(crate) fn add(&mut self, moment: u32, state: u32, configuration: &[u64]) -> (bool, u64) {
        let place = u64::from(moment) << 32 | u64::from(state);
        // Keep the table at most half full, because `find` probes linearly.
        if 2 * self.chains >= self.heads.len() {
            self.grow();
        }
        let slot = self.find(place, &configuration[..self.slot_words]);
        let mut row = self.heads[slot];
        let mut compared = 1;
        self.chains += usize::from(row == NONE);
        while row != NONE {
            compared += 1;
            if self.dominates(self.row(row), configuration) {
                return (false, compared);
            }
            row = self.next[row as usize];
        }
        let added = self.next.len() as u32;
        self.rows.push(place);
        self.rows.extend_from_slice(configuration);
        self.next.push(self.heads[slot]);
        self.heads[slot] = added;
        (true, compared)
    }

    /// Returns whether `earlier` may absorb every call that `later` may, and used no more calls of
    /// unknown outcome in any class. Without dominance, the two must be equal.
    fn dominates(&self, earlier: &[u64], later: &[u64]) -> bool {
        let Some(fields) = self.fields else { return earlier == later };
        let absorbable = self.slot_words..2 * self.slot_words;
        let used = 2 * self.slot_words..self.width;
        let fewer = &earlier[used.clone()];
        let more = &later[used];
        earlier[absorbable.clone()].iter().zip(&later[absorbable]).all(|(a, b)| b & !a == 0)
            && (fewer == more || fields.iter().all(|field| field.get(fewer) <= field.get(more)))
    }

    /// Returns the position of a configuration in the history.
    pub(crate) fn moment(&self, row: u32) -> u32 {
        (self.rows[row as usize * (self.width + 1)] >> 32) as u32
    }

    /// Returns the state of a configuration.
    pub(crate) fn state(&self, row: u32) -> u32 {
        self.rows[row as usize * (self.width + 1)] as u32
    }

    /// Returns the bit masks and the counts of a configuration, as described at [`Self::width`].
    pub(crate) fn row(&self, row: u32) -> &[u64] {
        let start = row as usize * (self.width + 1) + 1;
        &self.rows[start..start + self.width]
    }

    /// Returns the position in `heads` of the chain for this moment, state and set of linearized
    /// calls. If there is no such chain, returns the vacant position for it.
    fn find(&self, moment_and_state: u64, linearized: &[u64]) -> usize {
        let matches = |row: u32| {
            let first_word = self.rows[row as usize * (self.width + 1)];
            first_word == moment_and_state && self.row(row)[..self.slot_words] == *linearized
        };
        let mask = self.heads.len() - 1;
        let mut slot = hash(moment_and_state, linearized) as usize & mask;
        loop {
            let row = self.heads[slot];
            if row == NONE || matches(row) {
                return slot;
            }
            slot = (slot + 1) & mask;
        }
    }

    fn grow(&mut self) {
        let doubled = vec![NONE; 2 * self.heads.len()];
        let heads = std::mem::replace(&mut self.heads, doubled);
        for row in heads.into_iter().filter(|row| *row != NONE) {
            let place = self.rows[row as usize * (self.width + 1)];
            let slot = self.find(place, &self.row(row)[..self.slot_words]);
            self.heads[slot] = row;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Memo;
    use crate::problem::BitField;

    #[test]
    fn fewer_unknown_and_more_absorbable_dominate() {
        // Two counts of one bit each.
        let fields = [0, 1].map(|shift| BitField { word: 0, shift, mask: 1 });
        let mut memo = Memo::default().renew(1, 3, Some(&fields));

        assert!(memo.add(5, 1, &[0b1, 0b10, 0b01]).0, "the first");
        assert!(!memo.add(5, 1, &[0b1, 0b10, 0b01]).0, "the same");
        assert!(!memo.add(5, 1, &[0b1, 0b00, 0b11]).0, "absorbs less, used more");
        assert!(memo.add(5, 1, &[0b1, 0b10, 0b10]).0, "used another");
        assert!(memo.add(5, 1, &[0b1, 0b11, 0b01]).0, "absorbs more");
        assert!(memo.add(5, 2, &[0b1, 0b10, 0b01]).0, "another state");
        assert!(memo.add(6, 1, &[0b1, 0b10, 0b01]).0, "another moment");
        assert!(memo.add(5, 1, &[0b0, 0b10, 0b01]).0, "another set");

        assert_eq!(memo.len(), 6, "only the configurations that were new are kept");
    }

    #[test]
    fn it_grows_and_forgets_nothing() {
        let mut memo = Memo::default().renew(2, 4, Some(&[]));
        for round in [true, false] {
            for word in 0..5_000 {
                // Each configuration is new in the first round, and known in the second.
                assert_eq!(memo.add(1, 1, &[word, word / 7, 0, 0]).0, round);
            }
        }

        assert!(memo.bytes() >= 5_000 * 40, "each configuration takes at least 40 bytes");

        let mut memo = memo.renew(1, 2, Some(&[]));
        assert_eq!(memo.len(), 0);
        assert!(memo.add(1, 1, &[1, 0]).0, "a renewed one knows nothing");
    }
}
