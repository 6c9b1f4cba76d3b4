//! Numbers the versions of all lists, and finds the writer and the readers of each version.
//!
//! Lists only grow, so all earlier versions of a key are prefixes of the longest list that was
//! read. A key whose longest list has `n` elements gets `n + 2` consecutive numbers: one for the
//! empty list, one for each element, and one for the *tail*. The tail stands for the appends that
//! no read shows. These appends come after all others, in an unknown order.

mod positions;

use super::history::{History, KeyId, NONE, Outcome, TxnId, ValueId};
use crate::hash::Table;
use positions::Positions;
use std::ops::Range;

/// The transactions whose appends to a key appear in no read.
#[derive(Default)]
pub(super) struct Tail {
    /// In ascending order.
    pub(super) txns: Vec<TxnId>,
    /// A transaction of the tail that also read the last known version, or `None`.
    pub(super) reader: Option<TxnId>,
}

/// The versions of all keys. The versions of a key have consecutive numbers.
pub(super) struct Versions {
    /// The first version of each key, followed by the total number of versions.
    pub(super) first: Vec<u32>,
    /// The transaction that installed each version. `NONE` for empty lists, for tails, and for
    /// versions without a committed writer.
    pub(super) writer: Vec<TxnId>,
    /// Where the readers of each version begin in `readers`.
    readers_from: Vec<u32>,
    readers: Vec<TxnId>,
    pub(super) tails: Table<KeyId, Tail>,
    /// For each operation of the history, its version.
    pub(super) of_op: Vec<u32>,
    /// Whether each transaction committed: its outcome is ok, or a read shows one of its appends.
    pub(super) committed: Vec<bool>,
    /// Values that a list shows twice.
    pub(super) duplicates: Vec<(KeyId, ValueId)>,
    /// Values that a list shows although no transaction appended them.
    pub(super) unwritten: Vec<(KeyId, ValueId)>,
    /// The ranges of versions without a committed writer.
    gaps: Vec<Range<u32>>,
    /// Versions written by failed transactions, each with its writer.
    pub(super) aborted: Vec<(u32, TxnId)>,
    /// The transaction that appended each value in an `OddRead`, or `NONE`.
    odd_writers: Table<(KeyId, ValueId), TxnId>,
    /// Values that were appended to a key more than once, and read.
    pub(super) ambiguous: Vec<(KeyId, ValueId)>,
}

impl Versions {
    /// Numbers the versions of a history of lists.
    pub(super) fn new(history: &History) -> Self {
        let mut duplicates = Vec::new();
        let positions =
            Positions::new(&history.longest, |key, value| duplicates.push((key, value)));

        let mut first = Vec::with_capacity(history.longest.len() + 1);
        let mut count = 0_u32;
        for list in &history.longest {
            first.push(count);
            // The empty list and the tail have a version each.
            count += list.len() as u32 + 2;
        }
        first.push(count);

        let mut new = Self {
            first,
            writer: vec![NONE; count as usize],
            readers_from: vec![0; count as usize + 1],
            readers: Vec::new(),
            tails: Table::default(),
            of_op: vec![0; history.ops.len()],
            committed: vec![false; history.len()],
            duplicates,
            unwritten: Vec::new(),
            gaps: Vec::new(),
            aborted: Vec::new(),
            odd_writers: Table::default(),
            ambiguous: Vec::new(),
        };

        new.match_writes(history, &positions);
        new.check_writers(history);
        if !history.odd_reads.is_empty() {
            new.match_odd_reads(history);
        }
        new.match_reads(history);
        new
    }

    /// Returns the number of a key's tail.
    #[inline]
    pub(super) fn tail_version(&self, key: KeyId) -> u32 {
        self.first[key as usize + 1] - 1
    }

    /// Returns the committed transactions that read a version, with one entry for each read.
    #[inline]
    pub(super) fn readers(&self, version: u32) -> &[TxnId] {
        let version = version as usize;
        &self.readers[self.readers_from[version] as usize..self.readers_from[version + 1] as usize]
    }

    /// Returns the writer of the next committed version, or `None` if only the tail follows.
    #[inline]
    pub(super) fn next_writer(&self, version: u32, tail: u32) -> Option<TxnId> {
        let next = version + 1;
        match self.writer[next as usize] {
            _ if next >= tail => None,
            NONE => self.writer_after_gap(next, tail),
            writer => Some(writer),
        }
    }

    #[cold]
    fn writer_after_gap(&self, version: u32, tail: u32) -> Option<TxnId> {
        let gap = self.gaps.partition_point(|gap| gap.end <= version);
        let end = self.gaps.get(gap)?.end;
        (end < tail).then(|| self.writer[end as usize])
    }

    /// Returns the transaction that wrote a version, whether it committed or not.
    pub(super) fn any_writer(&self, version: u32) -> Option<TxnId> {
        let committed = Some(self.writer[version as usize]).filter(|writer| *writer != NONE);
        committed.or_else(|| {
            let index =
                self.aborted.binary_search_by_key(&version, |&(version, _)| version).ok()?;
            let (_, writer) = self.aborted[index];
            Some(writer)
        })
    }

    /// Returns a transaction whose read shows this version of a key, or a later one.
    pub(super) fn witness(&self, key: KeyId, version: u32) -> Option<TxnId> {
        (version..self.tail_version(key)).find_map(|later| self.readers(later).first().copied())
    }

    /// Finds the version of each operation, the writer of each version, and the tails.
    ///
    /// Also decides which transactions committed.
    fn match_writes(&mut self, history: &History, positions: &Positions) {
        for txn in 0..history.len() as TxnId {
            let outcome = history.outcome[txn as usize];
            let mut is_ok_or_read = outcome == Outcome::Ok;
            let mut has_unread_append = false;
            for (place, op) in history.ops_of(txn) {
                let key = op.key();
                if !op.is_write() {
                    // The `data` of a read is the length of its list, and that of an append its
                    // value.
                    self.of_op[place] = self.first[key as usize] + op.data;
                    continue;
                }

                let Some(position) = positions.of(key, op.data) else {
                    self.of_op[place] = self.tail_version(key);
                    has_unread_append = true;
                    continue;
                };
                let version = self.first[key as usize] + position;
                self.of_op[place] = version;
                is_ok_or_read = true;
                if !self.record_writer(history, version, txn) {
                    self.ambiguous.push((key, op.data));
                }
            }

            let is_committed = is_ok_or_read && outcome != Outcome::Fail;
            self.committed[txn as usize] = is_committed;
            if is_committed && has_unread_append {
                self.add_to_tails(history, txn);
            }
        }
    }

    /// Records that `txn` appended the last value of a version. Returns false if the value was
    /// appended twice, and neither append failed.
    #[inline]
    fn record_writer(&mut self, history: &History, version: u32, txn: TxnId) -> bool {
        let writer = &mut self.writer[version as usize];
        if *writer == NONE {
            *writer = txn;
            return true;
        }
        choose_writer(history, writer, txn)
    }

    /// Adds a transaction to the tail of each key for which no read shows its append.
    fn add_to_tails(&mut self, history: &History, txn: TxnId) {
        for (place, op) in history.ops_of(txn) {
            if op.is_write() && self.of_op[place] == self.tail_version(op.key()) {
                let tail = self.tails.entry(op.key()).or_default();
                if tail.txns.last() != Some(&txn) {
                    tail.txns.push(txn);
                }
            }
        }
    }

    /// Finds versions without a writer, and removes writers that failed.
    fn check_writers(&mut self, history: &History) {
        for (key, list) in (0..).zip(&history.longest) {
            let empty_version = self.first[key as usize];
            for (version, value) in (empty_version + 1..).zip(list) {
                let writer = self.writer[version as usize];
                if writer == NONE {
                    self.unwritten.push((key, *value));
                    self.add_to_gaps(version);
                } else if !self.committed[writer as usize] {
                    self.aborted.push((version, writer));
                    self.writer[version as usize] = NONE;
                    self.add_to_gaps(version);
                }
            }
        }
        // Only the first occurrence of a repeated value has a writer.
        self.duplicates.sort_unstable();
        let duplicates = &self.duplicates;
        self.unwritten.retain(|value| duplicates.binary_search(value).is_err());
    }

    /// Records that a version has no committed writer. Versions must be added in ascending order.
    fn add_to_gaps(&mut self, version: u32) {
        match self.gaps.last_mut() {
            Some(gap) if gap.end == version => gap.end += 1,
            _ => self.gaps.push(version..version + 1),
        }
    }

    /// Returns the transaction that appended a value in an `OddRead`.
    pub(super) fn odd_writer(&self, key: KeyId, value: ValueId) -> Option<TxnId> {
        self.odd_writers.get(&(key, value)).copied().filter(|writer| *writer != NONE)
    }

    /// Finds the writers of the values in *odd* reads, which disagree with the longest list.
    fn match_odd_reads(&mut self, history: &History) {
        let mut has_odd_read = vec![false; history.longest.len()];
        for read in &history.odd_reads {
            has_odd_read[read.key as usize] = true;
            self.odd_writers.extend(read.list.iter().map(|value| ((read.key, *value), NONE)));
        }
        for txn in 0..history.len() as TxnId {
            for (_, op) in history.ops_of(txn) {
                if !op.is_write() || !has_odd_read[op.key() as usize] {
                    continue;
                }
                let Some(writer) = self.odd_writers.get_mut(&(op.key(), op.data)) else { continue };
                let is_unambiguous = choose_writer(history, writer, txn);
                if !is_unambiguous {
                    self.ambiguous.push((op.key(), op.data));
                }
            }
        }
    }

    /// Builds `readers` with a counting sort by version, and finds the reader of each tail.
    ///
    /// The reader of a tail is a transaction of the tail that also read the last known version.
    fn match_reads(&mut self, history: &History) {
        self.allocate_readers(history);
        // Each range is filled from its end, so `readers_from` is left at its start.
        for txn in (0..history.len() as TxnId).rev() {
            for (place, op) in history.ops_of(txn) {
                if op.is_write() {
                    continue;
                }
                let version = self.of_op[place];
                let offset = &mut self.readers_from[version as usize];
                *offset -= 1;
                self.readers[*offset as usize] = txn;
                let is_last_known =
                    self.next_writer(version, self.tail_version(op.key())).is_none();
                if is_last_known
                    && let Some(tail) = self.tails.get_mut(&op.key())
                    && tail.txns.binary_search(&txn).is_ok()
                {
                    tail.reader = Some(txn);
                }
            }
        }
    }

    /// Gives each version a range of `readers` for its reads, and sets `readers_from` to its end.
    fn allocate_readers(&mut self, history: &History) {
        for (op, version) in history.ops.iter().zip(&self.of_op) {
            if !op.is_write() {
                self.readers_from[*version as usize] += 1;
            }
        }
        let mut sum = 0;
        for offset in &mut self.readers_from {
            sum += *offset;
            *offset = sum;
        }
        self.readers = vec![NONE; sum as usize];
    }
}

/// Records the writer of a value that was read. Returns false if another transaction may have
/// written the value, too.
///
/// Clients often retry a failed transaction with the same values. In a correct system, a read never
/// returns the write of the failed attempt.
#[cold]
fn choose_writer(history: &History, writer: &mut TxnId, txn: TxnId) -> bool {
    let failed = |txn: TxnId| history.outcome[txn as usize] == Outcome::Fail;
    if *writer == NONE || failed(*writer) {
        *writer = txn;
        return true;
    }
    failed(txn)
}
