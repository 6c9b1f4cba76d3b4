//! Matches register reads to writes, and finds the non-cycle anomalies.

use crate::hash::Table;
use crate::transactions::anomaly::{Anomaly, AnomalyKind, Proof};
use crate::transactions::history::{History, KeyId, NONE, Outcome, TxnId, ValueId};
use crate::transactions::level::Level;
use std::collections::hash_map::Entry;

/// The write of a value.
#[derive(Clone, Copy)]
struct ValueWrite {
    txn: TxnId,
    /// Whether this was the last write of the transaction to the key.
    is_final: bool,
    is_repeated: bool,
}

/// The reads of a history of registers, matched with the writes.
#[derive(Default)]
pub(crate) struct RegisterReads {
    written: Table<(KeyId, ValueId), ValueWrite>,
    /// Whether each transaction committed: its outcome is ok, or a read returned one of its writes.
    pub(crate) committed: Vec<bool>,
    /// For transactions of unknown outcome, a transaction that read from them.
    pub(crate) shown_by: Table<TxnId, TxnId>,
    /// Values that were written to a key more than once, and read.
    pub(crate) ambiguous: Vec<(KeyId, ValueId)>,
    /// The non-cycle anomalies, at most one of each kind.
    pub(crate) anomalies: Vec<Anomaly>,
}

impl RegisterReads {
    /// Matches the reads of a history.
    pub(crate) fn new(history: &History) -> Self {
        let mut new = Self {
            committed: history.outcome.iter().map(|outcome| *outcome == Outcome::Ok).collect(),
            ..Self::default()
        };
        let mut last_access_by_key: Vec<(TxnId, ValueId)> =
            vec![(NONE, NONE); history.longest.len()];
        for txn in 0..history.len() as TxnId {
            new.add_writes(history, txn, &mut last_access_by_key);
        }
        last_access_by_key.fill((NONE, NONE));
        for txn in 0..history.len() as TxnId {
            new.match_reads(history, txn, &mut last_access_by_key);
        }
        new
    }

    /// Returns the committed transaction that wrote a value.
    pub(crate) fn writer(&self, key: KeyId, value: ValueId) -> Option<TxnId> {
        let writer = self.written.get(&(key, value))?.txn;
        self.committed[writer as usize].then_some(writer)
    }

    /// Returns whether a value is the last that its transaction wrote to a key.
    pub(crate) fn is_final(&self, key: KeyId, value: ValueId) -> bool {
        self.written.get(&(key, value)).is_some_and(|written| written.is_final)
    }

    /// Records the writes of a transaction. `last` maps each key to its last writer and the value
    /// written.
    fn add_writes(&mut self, history: &History, txn: TxnId, last: &mut [(TxnId, ValueId)]) {
        let failed = |txn: TxnId| history.outcome[txn as usize] == Outcome::Fail;
        for (_, op) in history.ops_of(txn).filter(|(_, op)| op.is_write()) {
            let (last_txn, last_value) =
                std::mem::replace(&mut last[op.key() as usize], (txn, op.data));
            // The transaction overwrites its own value, which makes that value intermediate.
            if last_txn == txn
                && let Some(written) = self.written.get_mut(&(op.key(), last_value))
                && written.txn == txn
            {
                written.is_final = false;
            }

            let new = ValueWrite { txn, is_final: true, is_repeated: false };
            match self.written.entry((op.key(), op.data)) {
                Entry::Vacant(entry) => {
                    entry.insert(new);
                }
                // Clients often retry a failed transaction with the same values. In a correct
                // system, no read returns a value of the failed transaction.
                Entry::Occupied(mut entry) if failed(entry.get().txn) => {
                    entry.insert(new);
                }
                Entry::Occupied(mut entry) => entry.get_mut().is_repeated |= !failed(txn),
            }
        }
    }

    /// Matches the reads of a transaction with the writes. `last` maps each key to the last
    /// transaction that accessed it and the value after that access.
    fn match_reads(&mut self, history: &History, txn: TxnId, last: &mut [(TxnId, ValueId)]) {
        for (place, op) in history.ops_of(txn) {
            let key = op.key();
            let value = op.data;
            let (last_txn, last_value) = std::mem::replace(&mut last[key as usize], (txn, value));
            if op.is_write() {
                continue;
            }
            let is_inconsistent = last_txn == txn && last_value != value;
            if is_inconsistent {
                let writers = [last_value, value]
                    .map(|value| self.written.get(&(key, value)).map(|written| written.txn));
                let proof = history.own_conflict(txn, place);
                let transactions = writers.into_iter().flatten().chain([txn]).collect();
                self.add_proof(AnomalyKind::Internal, transactions, proof);
            }
            let is_initial = value == NONE;
            if !is_initial {
                self.match_writer(history, (txn, key, value), place);
            }
        }
    }

    /// Finds the writer of the value that `txn` read in the operation at `place`, and reports if that
    /// write should not be readable. The read shows that a writer of unknown outcome committed.
    fn match_writer(
        &mut self,
        history: &History,
        (txn, key, value): (TxnId, KeyId, ValueId),
        place: usize,
    ) {
        let Some(ValueWrite { txn: writer, is_final, is_repeated }) =
            self.written.get(&(key, value)).copied()
        else {
            self.add(AnomalyKind::UnwrittenValue, (txn, key, value), []);
            return;
        };
        if is_repeated {
            self.ambiguous.push((key, value));
        }

        match history.outcome[writer as usize] {
            Outcome::Fail => self.add(AnomalyKind::G1a, (txn, key, value), [writer]),
            Outcome::Info => {
                self.committed[writer as usize] = true;
                self.shown_by.insert(writer, txn);
            }
            Outcome::Ok => {}
        }

        // Only the writer itself may see a value that it overwrites later.
        if writer != txn && !is_final {
            self.add(AnomalyKind::G1b, (txn, key, value), [writer]);
        }
        let mut later = history.ops_of(txn).skip_while(|(other, _)| *other <= place);
        if writer == txn
            && later.any(|(_, op)| op.is_write() && (op.key(), op.data) == (key, value))
        {
            self.add(AnomalyKind::FutureRead, (txn, key, value), []);
        }
    }

    /// Records an anomaly of one read. `others` are the other transactions that it involves.
    fn add(
        &mut self,
        kind: AnomalyKind,
        (txn, key, value): (TxnId, KeyId, ValueId),
        others: impl IntoIterator<Item = TxnId>,
    ) {
        let mut transactions = Vec::from_iter(others);
        let other = transactions.last().copied().filter(|other| *other != txn);
        transactions.push(txn);
        self.add_proof(kind, transactions, Proof::Access { txn, key, value: Some(value), other });
    }

    /// Records an anomaly, unless one of its kind is already known.
    fn add_proof(&mut self, kind: AnomalyKind, mut transactions: Vec<TxnId>, proof: Proof) {
        if self.anomalies.iter().any(|anomaly| anomaly.kind == kind) {
            return;
        }
        let rules_out = match kind {
            AnomalyKind::UnwrittenValue => Level::ReadUncommitted,
            AnomalyKind::Internal => Level::ReadAtomic,
            _ => Level::ReadCommitted,
        };
        transactions.sort_unstable();
        transactions.dedup();
        self.anomalies.push(Anomaly { kind, rules_out, transactions, proof });
    }
}
