//! Checks what clients are told against a single map of keys, which knows no shards and no locks.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::kv::values::{self, Values};
use crate::kv::{OperationResult, StoredValue, Transaction, TransactionResult};
use crate::raft::Index;
use crate::shard::GroupId;

/// The name of a broken promise, and what has happened.
pub(super) type Broken = (&'static str, String);

/// What a transaction has returned, without revisions, which differ between shards.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Returned {
    succeeded: bool,
    /// For each operation: its keys and values, and whether a range has more.
    results: Vec<(Vec<(Bytes, Bytes)>, bool)>,
}

impl Returned {
    /// Reduces each result to its keys and values, and whether a range has more. Revisions are
    /// dropped, and the value of a single read gets an empty key.
    fn of(succeeded: bool, results: &[OperationResult]) -> Returned {
        let pair = |(key, stored): &(Bytes, StoredValue)| (key.clone(), stored.value.clone());
        let plain = |result: &OperationResult| match result {
            OperationResult::Value(Some(stored)) => {
                (vec![(Bytes::new(), stored.value.clone())], false)
            }
            OperationResult::Range(range) => (range.entries.iter().map(pair).collect(), range.more),
            OperationResult::Value(None) | OperationResult::Done => (Vec::new(), false),
        };
        Returned { succeeded, results: results.iter().map(plain).collect() }
    }

    fn by_executing(transaction: &Transaction, values: &mut Values) -> Returned {
        let holds = values::satisfies(values, &transaction.conditions);
        let operations = if holds { &transaction.then } else { &transaction.otherwise };
        Returned::of(holds, &values::execute(values, 1, operations).unwrap_or_default())
    }
}

enum Fate {
    /// A read that has not ended, with every state since it began.
    Reading(Vec<Values>),
    Undecided,
    Committed(Returned),
    /// The client was told that the write has had no effect.
    Refused,
}

/// The operations of all clients, by their sequence numbers, which are unique among all sessions.
#[derive(Default)]
pub(super) struct Oracle {
    values: Values,
    operations: BTreeMap<u64, (Transaction, Fate)>,
    reading: BTreeSet<u64>,
    /// The log entries that were seen to commit. Every replica reports them, and again after a restart.
    entries: BTreeSet<(GroupId, Index)>,
}

impl Oracle {
    pub(super) fn invoke(&mut self, number: u64, transaction: Transaction) {
        let mut fate = Fate::Undecided;
        if transaction.is_read() {
            self.reading.insert(number);
            fate = Fate::Reading(vec![self.values.clone()]);
        }
        self.operations.insert(number, (transaction, fate));
    }

    /// Executes a write when its entry is first seen to commit. Open reads may see the new state.
    pub(super) fn commit(&mut self, entry: (GroupId, Index), number: u64) -> Result<(), Broken> {
        let Some((transaction, fate)) = self.operations.get_mut(&number) else { return Ok(()) };
        if transaction.is_read() || !self.entries.insert(entry) {
            return Ok(());
        }
        let (group, index) = entry;
        let what = || format!("entry {index} of group {group} commits {transaction:?}");
        match fate {
            Fate::Committed(_) => return Err(("exactly once", format!("{} again", what()))),
            Fate::Refused => {
                return Err(("definite failure", format!("{}, which was refused", what())));
            }
            Fate::Undecided | Fate::Reading(_) => {}
        }
        *fate = Fate::Committed(Returned::by_executing(transaction, &mut self.values));
        for number in &self.reading {
            if let Some((_, Fate::Reading(states))) = self.operations.get_mut(number) {
                states.push(self.values.clone());
            }
        }
        Ok(())
    }

    /// Checks the result that a client has got.
    pub(super) fn succeed(
        &mut self,
        number: u64,
        result: &TransactionResult,
    ) -> Result<(), Broken> {
        let got = Returned::of(result.succeeded, &result.results);
        let Some((transaction, fate)) = self.operations.get(&number) else { return Ok(()) };
        let read = |state: &Values| Returned::by_executing(transaction, &mut state.clone());
        // A read may have seen any state that existed while it was open.
        let right: Vec<Returned> = match fate {
            Fate::Reading(states) => states.iter().map(read).collect(),
            Fate::Committed(returned) => vec![returned.clone()],
            Fate::Undecided | Fate::Refused => Vec::new(),
        };
        if !right.contains(&got) {
            let text =
                format!("{transaction:?} returned {got:?}, but must return one of {right:?}");
            return Err(("strict serializability", text));
        }
        self.abandon(number);
        Ok(())
    }

    /// Notes that every attempt at an operation has definitely failed.
    pub(super) fn fail(&mut self, number: u64) -> Result<(), Broken> {
        self.abandon(number);
        let Some((transaction, fate)) = self.operations.get_mut(&number) else { return Ok(()) };
        match std::mem::replace(fate, Fate::Refused) {
            Fate::Committed(_) => {
                Err(("definite failure", format!("{transaction:?} has committed, and was refused")))
            }
            _ => Ok(()),
        }
    }

    /// Notes that a client no longer waits for an operation. A write may still commit.
    pub(super) fn abandon(&mut self, number: u64) {
        if self.reading.remove(&number) {
            self.operations.remove(&number);
        }
    }
}
