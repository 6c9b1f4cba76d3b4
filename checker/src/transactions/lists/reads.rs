//! Finds the non-cycle anomalies in a history of lists. A few reads prove each of them.

use crate::transactions::anomaly::{Access, Anomaly, AnomalyKind, Proof};
use crate::transactions::history::{History, KeyId, NONE, OddRead, Outcome, TxnId, ValueId};
use crate::transactions::level::Level;
use crate::transactions::versions::Versions;

/// Collects the first anomaly of each kind.
pub(super) struct ListReads<'a> {
    history: &'a History,
    versions: &'a Versions,
    found: Vec<Anomaly>,
}

/// A summary of a transaction's operations on a key so far.
#[derive(Clone, Copy)]
struct KeyAccessSummary {
    txn: TxnId,
    /// The version after the transaction's last operation on the key.
    version: u32,
    /// The version after the transaction's last read of the key. Before any read, the version after
    /// its first operation on the key.
    base: u32,
    /// The last version that the transaction read, or `NONE`.
    read: u32,
    /// The last version that the transaction wrote, or `NONE`.
    written: u32,
    /// Whether another transaction's append lies between this transaction's operations.
    has_gap: bool,
}

impl KeyAccessSummary {
    /// Starts a summary at the `version` of the transaction's first operation on the key.
    fn new(txn: TxnId, version: u32) -> Self {
        Self { txn, version, base: version, read: NONE, written: NONE, has_gap: false }
    }

    /// Adds an operation that wrote or read `version`.
    fn record(&mut self, version: u32, is_write: bool) {
        if is_write {
            self.written = version;
        } else {
            self.read = version;
            self.base = version;
        }
        self.version = version;
    }
}

/// Returns the non-cycle anomalies, at most one of each kind.
pub(super) fn list_reads(history: &History, versions: &Versions) -> Vec<Anomaly> {
    let mut reads = ListReads { history, versions, found: Vec::new() };
    reads.check_values();
    reads.check_transactions();
    reads.check_odd_reads();
    reads.found
}

impl ListReads<'_> {
    /// Records an impossible access of `txn`. `also` lists further transactions that the proof
    /// needs.
    fn add(
        &mut self,
        kind: AnomalyKind,
        (txn, key, value): (TxnId, KeyId, Option<ValueId>),
        other: Option<TxnId>,
        also: impl IntoIterator<Item = TxnId>,
    ) {
        let transactions = [txn].into_iter().chain(other).chain(also).collect();
        self.add_proof(kind, transactions, Proof::Access { txn, key, value, other });
    }

    fn add_proof(&mut self, kind: AnomalyKind, mut transactions: Vec<TxnId>, proof: Proof) {
        if self.found.iter().any(|anomaly| anomaly.kind == kind) {
            return;
        }
        let rules_out = match kind {
            AnomalyKind::DuplicateElements | AnomalyKind::UnwrittenValue => Level::ReadUncommitted,
            AnomalyKind::Internal => Level::ReadAtomic,
            _ => Level::ReadCommitted,
        };
        transactions.retain(|txn| *txn != NONE);
        self.found.push(Anomaly { kind, rules_out, transactions, proof });
    }

    /// Returns the versions at which a value occurs first and last in the longest list of a key.
    fn versions_of(&self, key: KeyId, value: ValueId) -> Option<(u32, u32)> {
        let mut longest = self.history.longest[key as usize].iter();
        let first = longest.clone().position(|other| *other == value)?;
        let last = longest.rposition(|other| *other == value)?;
        let version = |place| self.versions.first[key as usize] + place as u32 + 1;
        Some((version(first), version(last)))
    }

    fn value_of(&self, key: KeyId, version: u32) -> Option<ValueId> {
        let place = version.checked_sub(self.versions.first[key as usize] + 1)?;
        self.history.longest[key as usize].get(place as usize).copied()
    }

    /// Finds values in lists that occur twice, or that no committed transaction appended.
    fn check_values(&mut self) {
        let versions = self.versions;
        // One example of each kind is enough.
        let examples = versions.duplicates.first().into_iter().chain(versions.unwritten.first());
        for &(key, value) in examples {
            let Some((first, last)) = self.versions_of(key, value) else { continue };
            let Some(reader) = versions.witness(key, last) else { continue };
            let access = (reader, key, Some(value));
            let occurs_once = first == last;
            if occurs_once {
                self.add(AnomalyKind::UnwrittenValue, access, None, []);
            } else {
                self.add(AnomalyKind::DuplicateElements, access, None, versions.any_writer(first));
            }
        }
        self.check_aborted_appends();
    }

    /// Finds appends of failed transactions that were read (G1a), or that a committed transaction
    /// appended to (dirty update). Stops at the first dirty update.
    fn check_aborted_appends(&mut self) {
        let versions = self.versions;
        for &(version, failed) in &versions.aborted {
            // Versions are numbered key by key, and `first` holds the first number of each key.
            let key = versions.first.partition_point(|first| *first <= version) as KeyId - 1;
            let value = self.value_of(key, version);
            if let Some(reader) = versions.witness(key, version) {
                self.add(AnomalyKind::G1a, (reader, key, value), Some(failed), []);
            }
            let tail = versions.tail_version(key);
            let later = (version + 1..tail).find(|later| versions.writer[*later as usize] != NONE);
            if let Some(later) = later {
                let writer = versions.writer[later as usize];
                let reader = versions.witness(key, later);
                self.add(AnomalyKind::DirtyUpdate, (writer, key, value), Some(failed), reader);
                break;
            }
        }
    }

    /// Checks each transaction's operations on a key for internal consistency.
    fn check_transactions(&mut self) {
        let mut keys = vec![KeyAccessSummary::new(NONE, 0); self.history.longest.len()];
        for txn in 0..self.history.len() as TxnId {
            if !self.versions.committed[txn as usize] {
                continue;
            }
            for (place, op) in self.history.ops_of(txn) {
                let version = self.versions.of_op[place];
                let seen = &mut keys[op.key() as usize];
                let is_first_access_to_key = seen.txn != txn;
                if is_first_access_to_key {
                    *seen = KeyAccessSummary::new(txn, version);
                } else if op.is_write() {
                    self.check_write(op.key(), version, seen);
                } else {
                    self.check_read(place, version, seen);
                }
                seen.record(version, op.is_write());
            }
        }
    }

    /// Checks that a read shows the version after the previous operation of its transaction on the
    /// key, and that no other append came between those operations.
    fn check_read(&mut self, place: usize, version: u32, seen: &mut KeyAccessSummary) {
        if version != seen.version || seen.has_gap {
            // The proof needs another transaction that wrote between the two versions. Without that
            // write, the versions may be equal.
            let low = seen.base.min(seen.version);
            let high = seen.base.max(seen.version);
            let between = version.min(low)..=version.max(high);
            let mut writers = between.filter_map(|version| self.versions.any_writer(version));
            let foreign = writers.rfind(|writer| *writer != seen.txn);
            let transactions = [seen.txn].into_iter().chain(foreign).collect();
            let proof = self.history.own_conflict(seen.txn, place);
            self.add_proof(AnomalyKind::Internal, transactions, proof);
        }
        seen.has_gap = false;
    }

    /// Checks the append that made `version` against `seen`, the earlier operations of its
    /// transaction on the key. Reports if they already read the append, if they come after it in
    /// the list, or if another transaction read the intermediate version of the previous append.
    fn check_write(&mut self, key: KeyId, version: u32, seen: &mut KeyAccessSummary) {
        let tail = self.versions.tail_version(key);
        // All appends that no read shows share the version `tail`.
        let was_read_before_written = version != tail && seen.read != NONE && version <= seen.read;
        if was_read_before_written {
            let value = self.value_of(key, version);
            self.add(AnomalyKind::FutureRead, (seen.txn, key, value), None, []);
        } else if version < seen.version {
            let reader = self.versions.witness(key, seen.version);
            let value = self.value_of(key, version);
            self.add(AnomalyKind::IncompatibleOrder, (seen.txn, key, value), reader, []);
        }
        seen.has_gap |= version != seen.version + 1;
        let is_previous_append_shown = seen.written != NONE && seen.written != tail;
        if is_previous_append_shown {
            let readers = self.versions.readers(seen.written);
            if let Some(reader) = readers.iter().find(|reader| **reader != seen.txn) {
                let value = self.value_of(key, seen.written);
                self.add(AnomalyKind::G1b, (*reader, key, value), Some(seen.txn), []);
            }
        }
    }

    /// Returns the length of the first read of `key` by `txn` that has more than `place` elements.
    fn length_shown(&self, txn: TxnId, key: KeyId, place: usize) -> usize {
        let ops = self.history.ops_of(txn).map(|(_, op)| op);
        let mut reads = ops.filter(|op| !op.is_write() && op.key() == key);
        reads.find(|op| op.data as usize > place).map_or(0, |op| op.data as usize)
    }

    /// Checks the reads that disagree with the longest list of their key.
    fn check_odd_reads(&mut self) {
        for OddRead { txn, key, list, .. } in &self.history.odd_reads {
            let longest = &self.history.longest[*key as usize];
            let Some(first_difference) = list.iter().zip(longest).position(|(a, b)| a != b) else {
                continue;
            };

            let writer = |value| self.versions.odd_writer(*key, value);
            // The first version of the longest list that this read disagrees with.
            // The 1 skips the first version of the key, which is the empty list.
            let disputed = self.versions.first[*key as usize] + first_difference as u32 + 1;
            let other_reader = self.versions.witness(*key, disputed);
            let rival_writers =
                [writer(list[first_difference]), self.versions.any_writer(disputed)];

            if let Some(other_reader) = other_reader {
                let transactions =
                    [*txn, other_reader].into_iter().chain(rival_writers.into_iter().flatten());
                let shown = &longest[..self.length_shown(other_reader, *key, first_difference)];
                let proof = Proof::Conflict {
                    key: *key,
                    first: (*txn, Access::Read(list.clone())),
                    second: (other_reader, Access::Read(shown.to_vec())),
                };
                self.add_proof(AnomalyKind::IncompatibleOrder, transactions.collect(), proof);
            }

            self.check_odd_values(*txn, *key, list);
        }
    }

    /// Checks the `list` that `txn` read for values that are repeated, unwritten or aborted.
    fn check_odd_values(&mut self, txn: TxnId, key: KeyId, list: &[ValueId]) {
        let versions = self.versions;
        let writer = |value| versions.odd_writer(key, value);
        let mut sorted = list.to_vec();
        sorted.sort_unstable();
        if let Some(pair) = sorted.windows(2).find(|pair| pair[0] == pair[1]) {
            let access = (txn, key, Some(pair[0]));
            self.add(AnomalyKind::DuplicateElements, access, None, writer(pair[0]));
        }
        for value in list {
            let access = (txn, key, Some(*value));
            match writer(*value) {
                None => self.add(AnomalyKind::UnwrittenValue, access, None, []),
                Some(failed) if self.history.outcome[failed as usize] == Outcome::Fail => {
                    self.add(AnomalyKind::G1a, access, Some(failed), []);
                }
                Some(_) => {}
            }
        }
    }
}
