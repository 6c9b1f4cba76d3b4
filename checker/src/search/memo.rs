//! The configurations that a search has already explored.
//!
//! A configuration consists of the moment (the position in the history), the linearized open calls,
//! the state, the used calls of unknown outcome, and the marked calls. A mark says that a call is
//! absorbable (see `search`) or satisfied (see `unshaped`), so that it need not be linearized.
//!
//! Let configurations A and B have the same moment, linearized calls and state. A *dominates* B if
//! A used fewer calls of unknown outcome and has more marks. Every legal continuation of B is then
//! also a continuation of A. So once A is explored, B can be skipped.
//!
//! Rows are stored in one flat array and chained by (moment, linearized calls, state).

use super::vectors::bytes_with;
use crate::hash::{hash, table_bytes};
use crate::problem::{BitField, NONE};
use hashbrown::HashTable;

/// The configurations of one search.
#[derive(Default)]
pub(crate) struct Memo<'a> {
    /// The number of words in a configuration: a bit mask of linearized calls, a bit mask of
    /// marked calls, and the counts of used calls of unknown outcome.
    width: usize,
    /// The number of words in a bit mask of open calls.
    slot_words: usize,
    /// The bit fields that count the used calls of unknown outcome. If `None`, dominance is off,
    /// and only equal configurations are skipped.
    fields: Option<&'a [BitField]>,
    /// The latest row of each chain.
    heads: HashTable<u32>,
    /// Each row consists of one word with the moment and the state, and then the configuration.
    rows: Vec<u64>,
    next: Vec<u32>,
}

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
        rows.clear();
        next.clear();
        Memo { width, slot_words, fields, heads, rows, next }
    }

    /// Returns the number of configurations.
    pub(crate) fn len(&self) -> usize {
        self.next.len()
    }

    /// Returns the memory use in bytes, with room for another configuration.
    pub(crate) fn bytes(&self) -> u64 {
        let heads = table_bytes(self.heads.len(), self.heads.capacity(), size_of::<u32>());
        heads + bytes_with(&self.rows, self.width + 1) + bytes_with(&self.next, 1)
    }

    /// Adds a configuration unless a known one dominates it. Returns whether it was added, and how
    /// many configurations were compared.
    pub(crate) fn add(&mut self, moment: u32, state: u32, configuration: &[u64]) -> (bool, u64) {
        let place = u64::from(moment) << 32 | u64::from(state);
        let linearized = &configuration[..self.slot_words];
        let key = |row: &u32| {
            let words = &self.rows[*row as usize * (self.width + 1)..];
            (words[0], &words[1..=self.slot_words])
        };
        let rehash = |row: &u32| {
            let (place, linearized) = key(row);
            hash(place, linearized)
        };
        let is_chain = |row: &u32| key(row) == (place, linearized);
        let entry = self.heads.entry(hash(place, linearized), is_chain, rehash);
        let head = entry.or_insert(NONE).into_mut();

        let mut row = *head;
        let mut compared = 1;
        while row != NONE {
            compared += 1;
            let earlier = &self.rows[row as usize * (self.width + 1) + 1..][..self.width];
            if dominates(earlier, configuration, self.slot_words, self.fields) {
                return (false, compared);
            }
            row = self.next[row as usize];
        }

        let added = self.next.len() as u32;
        self.rows.push(place);
        self.rows.extend_from_slice(configuration);
        self.next.push(std::mem::replace(head, added));
        (true, compared)
    }

    /// Replaces the configuration that was added last by one that differs only in having more marks.
    pub(crate) fn replace_last(&mut self, configuration: &[u64]) {
        let start = self.rows.len() - self.width;
        self.rows[start..].copy_from_slice(configuration);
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
}

/// Returns whether `earlier` has every mark that `later` has, and used no more calls of unknown
/// outcome in any class. Without `fields`, the two must be equal.
fn dominates(
    earlier: &[u64],
    later: &[u64],
    slot_words: usize,
    fields: Option<&[BitField]>,
) -> bool {
    let Some(fields) = fields else { return earlier == later };
    let marks = slot_words..2 * slot_words;
    let fewer = &earlier[marks.end..];
    let more = &later[marks.end..];
    earlier[marks.clone()].iter().zip(&later[marks]).all(|(a, b)| b & !a == 0)
        && (fewer == more || fields.iter().all(|field| field.get(fewer) <= field.get(more)))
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
