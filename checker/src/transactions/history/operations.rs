//! Adds the operations of a transaction to a history.

use super::text::ListText;
use super::{History, KeyId, NONE, OddRead, Outcome, PackedOp, TxnId, ValueId};

/// The text of a list is freed once this many newer keys have appeared, because most tests retire
/// old keys. If the key is read again, its list is parsed once more.
const RECENT_KEYS: usize = 4_096;

/// Adds the operations of a transaction that has ended.
pub struct Operations<'a> {
    pub(super) history: &'a mut History,
    pub(super) txn: TxnId,
}

impl Operations<'_> {
    /// Adds an append to a list, or a write of a register.
    pub fn write(&mut self, key: KeyId, value: ValueId) -> &mut Self {
        self.push(PackedOp { key: key | PackedOp::WRITE, data: value });
        self
    }

    /// Adds a read of a register. `None` is the initial value.
    pub fn read_register(&mut self, key: KeyId, value: Option<ValueId>) -> &mut Self {
        if self.is_observation() {
            self.push(PackedOp { key, data: value.unwrap_or(NONE) });
        }
        self
    }

    /// Adds a read of a list.
    pub fn read_list(&mut self, key: KeyId, list: &[ValueId]) -> &mut Self {
        if self.is_observation() {
            self.add_key(key);
            self.read_after(key, 0, list);
        }
        self
    }

    /// Adds a read of a list from its text, without the brackets, such as `1, 2, 3`.
    ///
    /// Only the part of the text that no earlier read of the key showed is parsed. `parse_next` receives
    /// the remaining text. It returns the first value and the number of bytes consumed, or `None`
    /// if there is no further value.
    pub fn read_text(
        &mut self,
        key: KeyId,
        text: &[u8],
        mut parse_next: impl FnMut(&[u8]) -> Option<(ValueId, usize)>,
    ) -> &mut Self {
        if !self.is_observation() {
            return self;
        }

        self.add_key(key);
        let cached = self.cached_text(key);
        if let Some(length) = cached.find(text) {
            self.push(PackedOp { key, data: length });
            return self;
        }

        let (known_values, known_bytes) = cached.shared_with(text);
        let mut new_values = Vec::new();
        let mut ends = Vec::new();
        let mut end = known_bytes;
        while let Some((value, length)) = parse_next(&text[end..]) {
            end += length;
            new_values.push(value);
            ends.push(end as u32);
        }

        let agrees_with_longest = self.read_after(key, known_values, &new_values);
        if agrees_with_longest {
            self.history.texts[key as usize].extend(known_values, &text[..end], &ends);
        }
        self
    }

    /// Returns the text that earlier reads of a key showed. Each new key frees the text of an old key.
    #[inline]
    fn cached_text(&mut self, key: KeyId) -> &mut ListText {
        let texts = &mut self.history.texts;
        while texts.len() <= key as usize {
            if let Some(old) = texts.len().checked_sub(RECENT_KEYS) {
                texts[old] = ListText::default();
            }
            texts.push(ListText::default());
        }
        &mut texts[key as usize]
    }

    /// Adds a read of the first `known` elements of the key's longest list, followed by `rest`.
    /// Returns whether the read agrees with that list.
    fn read_after(&mut self, key: KeyId, known: usize, rest: &[ValueId]) -> bool {
        let longest = &mut self.history.longest[key as usize];
        let common = (longest.len() - known).min(rest.len());
        if longest[known..known + common] == rest[..common] {
            longest.extend_from_slice(&rest[common..]);
            self.push(PackedOp { key, data: (known + rest.len()) as u32 });
            return true;
        }
        let list = [&longest[..known], rest].concat();
        self.add_odd_read(key, list);
        false
    }

    /// Stores a read that disagrees with the longest list of its key.
    fn add_odd_read(&mut self, key: KeyId, list: Vec<ValueId>) {
        // Without an earlier operation, `first_op` is `NONE` and the difference saturates to 0.
        let first_op = self.history.first_op[self.txn as usize] as usize;
        let earlier_ops = self.history.ops.len().saturating_sub(first_op);
        self.history.odd_reads.push(OddRead { txn: self.txn, key, list, after: earlier_ops });
    }

    /// Returns whether to record the transaction's reads. Reads of a transaction that may not have
    /// committed prove nothing.
    fn is_observation(&self) -> bool {
        self.history.outcome[self.txn as usize] == Outcome::Ok
    }

    fn add_key(&mut self, key: KeyId) {
        if self.history.longest.len() <= key as usize {
            self.history.longest.resize_with(key as usize + 1, Vec::new);
        }
    }

    /// Appends an operation to the transaction, and moves the flag `LAST` to it.
    pub(super) fn push(&mut self, op: PackedOp) {
        self.add_key(op.key());
        let place = self.history.ops.len();
        let first = &mut self.history.first_op[self.txn as usize];
        if *first == NONE {
            *first = place as u32;
        } else if let Some(previous) = self.history.ops.last_mut() {
            previous.key &= !PackedOp::LAST;
        }
        self.history.ops.push(PackedOp { key: op.key | PackedOp::LAST, ..op });
    }
}
