//! Checks what clients are told against a single map of keys, which knows no shards and no locks.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::Promise;
use super::story::{self, Topic};
use super::world::World;
use crate::kv::values::{self, Values};
use crate::kv::{Operation, OperationResult, Transaction, TransactionResult};
use crate::raft::Index;
use crate::shard::GroupId;

/// A broken promise.
pub(super) struct Broken {
    pub(super) promise: Promise,
    /// What has happened.
    pub(super) text: String,
    /// The number of the transaction that has broken the promise, if one has.
    pub(super) transaction: Option<u64>,
    /// The keys for which its answer is wrong.
    pub(super) keys: BTreeSet<Bytes>,
}

impl Broken {
    /// Returns the violation of the transaction `number`. `deed` says what that transaction did.
    fn by(number: u64, promise: Promise, deed: &str) -> Broken {
        let text = format!("T{number} {deed}");
        Broken { promise, text, transaction: Some(number), keys: BTreeSet::new() }
    }
}

/// What a transaction has returned, without revisions, which differ between shards.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Returned {
    succeeded: bool,
    /// The values that were read, by the position of the operation and the key.
    values: BTreeMap<(usize, Bytes), Bytes>,
    /// The positions of the ranges that have more keys.
    cut_ranges: BTreeSet<usize>,
    /// Whether each range has its keys in order, and each key once.
    is_in_order: bool,
    operations: usize,
}

/// A part in which two results differ.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Difference {
    Conditions,
    Value(usize, Bytes),
    /// The order or the end of a range, or the number of results.
    Extent,
}

impl Returned {
    fn of(transaction: &Transaction, succeeded: bool, results: &[OperationResult]) -> Returned {
        let mut values = BTreeMap::new();
        let mut cut_ranges = BTreeSet::new();
        let mut is_in_order = true;
        for (position, result) in results.iter().enumerate() {
            match result {
                OperationResult::Value(Some(stored)) => {
                    let key = match branch(transaction, succeeded).get(position) {
                        Some(Operation::Read(key)) => key.clone(),
                        _ => Bytes::new(),
                    };
                    values.insert((position, key), stored.value.clone());
                }
                OperationResult::Range(range) => {
                    for (key, stored) in &range.entries {
                        values.insert((position, key.clone()), stored.value.clone());
                    }
                    is_in_order &= range.entries.is_sorted_by(|a, b| a.0 < b.0);
                    if range.more {
                        cut_ranges.insert(position);
                    }
                }
                OperationResult::Value(None) | OperationResult::Done => {}
            }
        }

        Returned { succeeded, values, cut_ranges, is_in_order, operations: results.len() }
    }

    fn by_executing(transaction: &Transaction, values: &mut Values) -> Returned {
        let holds = values::satisfies(values, &transaction.conditions);
        let results = values::execute(values, 1, branch(transaction, holds)).unwrap_or_default();
        Returned::of(transaction, holds, &results)
    }

    /// Returns the first part in which this result differs from another one.
    fn difference(&self, other: &Returned) -> Difference {
        if self.succeeded != other.succeeded {
            return Difference::Conditions;
        }
        let reads = self.values.keys().chain(other.values.keys());
        match reads.filter(|read| self.values.get(read) != other.values.get(read)).min() {
            Some((position, key)) => Difference::Value(*position, key.clone()),
            None => Difference::Extent,
        }
    }

    /// Describes only these parts of the result.
    fn describe(&self, parts: &BTreeSet<Difference>) -> String {
        let describe = |part: &Difference| match part {
            Difference::Conditions if self.succeeded => "that its conditions hold".to_owned(),
            Difference::Conditions => "that a condition fails".to_owned(),
            Difference::Value(position, key) => match self.values.get(&(*position, key.clone())) {
                Some(value) => format!("{} = {}", story::text(key), story::list(value)),
                None => format!("no value for {}", story::text(key)),
            },
            Difference::Extent if !self.is_in_order => "a range that is out of order".to_owned(),
            Difference::Extent => {
                format!(
                    "{} results, {} of them with more keys",
                    self.operations,
                    self.cut_ranges.len()
                )
            }
        };
        parts.iter().map(describe).collect::<Vec<_>>().join(" and ")
    }
}

/// Returns the operations that a transaction executes if its conditions hold, or if they do not.
fn branch(transaction: &Transaction, holds: bool) -> &[Operation] {
    if holds { &transaction.then } else { &transaction.otherwise }
}

/// Describes a result that is not among the `right` ones, by the parts in which it differs.
fn wrong_result(
    number: u64,
    transaction: &Transaction,
    got: &Returned,
    right: &[Returned],
) -> Broken {
    let promise = Promise::StrictSerializability;
    if right.is_empty() {
        return Broken::by(number, promise, "is acknowledged, but no shard has committed it");
    }

    let parts: BTreeSet<Difference> = right.iter().map(|right| got.difference(right)).collect();
    let mut keys = BTreeSet::new();
    for part in &parts {
        match part {
            Difference::Conditions => {
                keys.extend(transaction.conditions.iter().map(|condition| condition.key.clone()));
            }
            Difference::Value(_, key) => keys.extend([key.clone()]),
            Difference::Extent => {}
        }
    }

    let mut allowed: Vec<String> = right.iter().map(|right| right.describe(&parts)).collect();
    allowed.dedup();
    let deed =
        format!("returns {}, but must return {}", got.describe(&parts), allowed.join(", or "));
    Broken { keys, ..Broken::by(number, promise, &deed) }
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
    pub(super) fn commit(
        &mut self,
        entry: (GroupId, Index),
        number: u64,
        world: &mut World,
    ) -> Result<(), Broken> {
        let Some((transaction, fate)) = self.operations.get_mut(&number) else { return Ok(()) };
        // Every replica reports the commit. Only the first report of an entry counts.
        if transaction.is_read() || !self.entries.insert(entry) {
            return Ok(());
        }

        let holds = values::satisfies(&self.values, &transaction.conditions);
        let operations = branch(transaction, holds);
        let written = operations.iter().filter_map(|operation| match operation {
            Operation::Write { key, .. }
            | Operation::Append { key, .. }
            | Operation::Delete(key) => Some(key.clone()),
            Operation::Read(_) | Operation::Range(_) => None,
        });
        let text =
            format!("group {} commits T{number}: {}", entry.0, story::operations(operations));
        world.note(Topic::Commit(number, written.collect()), text);

        match fate {
            Fate::Committed(_) => {
                return Err(Broken::by(number, Promise::ExactlyOnce, "commits twice"));
            }
            Fate::Refused => {
                return Err(Broken::by(
                    number,
                    Promise::DefiniteFailure,
                    "commits after it was refused",
                ));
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
        let Some((transaction, fate)) = self.operations.get(&number) else { return Ok(()) };
        let got = Returned::of(transaction, result.succeeded, &result.results);
        let read = |state: &Values| Returned::by_executing(transaction, &mut state.clone());
        // A read may have seen any state that existed while it was open.
        let right: Vec<Returned> = match fate {
            Fate::Reading(states) => states.iter().map(read).collect(),
            Fate::Committed(returned) => vec![returned.clone()],
            Fate::Undecided | Fate::Refused => Vec::new(),
        };
        if !right.contains(&got) {
            return Err(wrong_result(number, transaction, &got, &right));
        }
        self.abandon(number);
        Ok(())
    }

    /// Notes that every attempt at an operation has definitely failed.
    pub(super) fn fail(&mut self, number: u64) -> Result<(), Broken> {
        self.abandon(number);
        let Some((_, fate)) = self.operations.get_mut(&number) else { return Ok(()) };
        match std::mem::replace(fate, Fate::Refused) {
            Fate::Committed(_) => Err(Broken::by(
                number,
                Promise::DefiniteFailure,
                "is refused after it has committed",
            )),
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
