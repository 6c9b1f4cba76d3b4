//! Cuts a transaction into a part for each shard, and joins what the parts return.
//!
//! An operation only sees the effects of earlier operations on the same keys, so each shard can
//! execute its operations alone. Only the choice of the branch depends on all shards. A shard
//! therefore tries both branches, and its [`Vote`] holds the results of both.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::map::{End, intersection};
use super::transaction::{BoundedResult, Committed};
use crate::kv::values::{self, Values};
use crate::kv::{
    Condition, KeyRange, Operation, OperationResult, RESULT_BYTES_MAX, RangeRead, StoredValue,
    Transaction, TransactionResult,
};

/// Stands for the revision of a transaction until it is decided.
const UNDECIDED: u64 = u64::MAX;

/// The conditions and operations of a transaction that concern some of the keys.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Part {
    conditions: Vec<Condition>,
    /// The operations if the conditions fail, and if they hold.
    branches: [Branch; 2],
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Branch {
    /// The position of each operation in the whole transaction.
    positions: Vec<usize>,
    operations: Vec<Operation>,
}

/// Returns the keys of an operation. An empty range counts as its first key, so that a shard answers it.
fn keys_of(operation: &Operation) -> KeyRange {
    match operation {
        Operation::Range(RangeRead { range, .. }) if End::of(range).is_after(&range.start) => {
            range.clone()
        }
        Operation::Range(RangeRead { range: KeyRange { start: key, .. }, .. })
        | Operation::Read(key)
        | Operation::Write { key, .. }
        | Operation::Append { key, .. }
        | Operation::Delete(key) => KeyRange::of_key(key),
    }
}

/// Returns the key that an operation changes.
fn written_key(operation: &Operation) -> Option<&Bytes> {
    match operation {
        Operation::Read(_) | Operation::Range(_) => None,
        Operation::Write { key, .. } | Operation::Append { key, .. } | Operation::Delete(key) => {
            Some(key)
        }
    }
}

impl Branch {
    /// Returns the operations on keys in `range`, with each range read clipped to it.
    fn within(&self, range: &KeyRange) -> Branch {
        let cut = |(position, operation): (&usize, &Operation)| {
            let common = intersection(&keys_of(operation), range)?;
            let mut operation = operation.clone();
            if let Operation::Range(read) = &mut operation
                && let Some(range) = intersection(&read.range, &common)
            {
                read.range = range;
            }
            Some((*position, operation))
        };
        let (positions, operations) =
            self.positions.iter().zip(&self.operations).filter_map(cut).unzip();
        Branch { positions, operations }
    }
}

impl Part {
    /// Returns a whole transaction as one part.
    pub(super) fn whole(Transaction { conditions, then, otherwise }: Transaction) -> Part {
        let branch = |operations: Vec<Operation>| Branch {
            positions: (0..operations.len()).collect(),
            operations,
        };
        Part { conditions, branches: [branch(otherwise), branch(then)] }
    }

    /// Returns what concerns the keys in `range`.
    pub(super) fn within(&self, range: &KeyRange) -> Part {
        let conditions = self.conditions.iter().filter(|condition| range.contains(&condition.key));
        let branches = self.branches.each_ref().map(|branch| branch.within(range));
        Part { conditions: conditions.cloned().collect(), branches }
    }

    fn operations(&self) -> impl Iterator<Item = &Operation> {
        self.branches.iter().flat_map(|branch| &branch.operations)
    }

    fn ranges(&self) -> impl Iterator<Item = KeyRange> {
        let tested = self.conditions.iter().map(|condition| KeyRange::of_key(&condition.key));
        tested.chain(self.operations().map(keys_of))
    }

    pub(super) fn is_read(&self) -> bool {
        self.operations().all(Operation::is_read)
    }

    /// Returns the first key of the part that is not below `from`.
    pub(super) fn first_key(&self, from: &Bytes) -> Bytes {
        let later = self.ranges().filter(|range| End::of(range).is_after(from));
        later.map(|range| range.start.max(from.clone())).min().unwrap_or_default()
    }

    /// Returns where the keys end. A part without keys counts as the empty key.
    pub(super) fn end(&self) -> End {
        let ends = self.ranges().map(|range| End(range.end));
        ends.max().unwrap_or(End(Bytes::from_static(&[0])))
    }

    /// Checks whether all keys are in `range`.
    pub(super) fn is_in(&self, range: &KeyRange) -> bool {
        self.first_key(&Bytes::new()) >= range.start && self.end() <= End::of(range)
    }

    /// Returns the locks that the part needs, whichever branch is taken.
    pub(super) fn locks(&self) -> Locks {
        let mut locks = Locks::default();
        locks.reads.extend(self.conditions.iter().map(|condition| condition.key.clone()));
        for operation in self.operations() {
            match operation {
                Operation::Read(key) => drop(locks.reads.insert(key.clone())),
                Operation::Range(read) => locks.ranges.push(read.range.clone()),
                _ => locks.writes.extend(written_key(operation).cloned()),
            }
        }
        locks
    }

    /// Tries the branches that may be taken, without changing anything.
    pub(super) fn vote(&self, values: &Values, revision: u64) -> Vote {
        let holds = values::satisfies(values, &self.conditions);
        let attempt = |branch: &Branch| {
            let results = match branch.operations.is_empty() {
                true => Vec::new(),
                false => values::execute(&mut values.clone(), UNDECIDED, &branch.operations)?,
            };
            Some(branch.positions.iter().copied().zip(results).collect())
        };
        let [otherwise, then] = &self.branches;
        // Another part's conditions may fail, so `otherwise` is always attempted.
        let otherwise_results = attempt(otherwise);
        let then_results = if holds { attempt(then) } else { None };
        Vote { holds, revision, results: [otherwise_results, then_results] }
    }

    /// Executes the chosen branch, and returns the keys that it has changed. The part has voted and
    /// has held its locks since, so the branch cannot fail.
    pub(super) fn execute(
        &self,
        values: &mut Values,
        Committed { holds, revision }: Committed,
    ) -> impl Iterator<Item = &Bytes> + use<'_> {
        let operations = &self.branches[usize::from(holds)].operations;
        values::execute(values, revision, operations);
        operations.iter().filter_map(written_key)
    }
}

/// The keys that a part reads and writes. Readers share a key, and a writer has it alone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Locks {
    writes: BTreeSet<Bytes>,
    reads: BTreeSet<Bytes>,
    /// A range is locked as a whole, so that no key can appear in it.
    ranges: Vec<KeyRange>,
}

impl Locks {
    /// Checks whether these locks and one of `others` cover a key that at least one of them writes.
    pub(super) fn conflict_with_any<'a>(
        &self,
        others: impl IntoIterator<Item = &'a Locks>,
    ) -> bool {
        let blocks = |writer: &Locks, other: &Locks| {
            // If any written key is in the range, then the first one from its start on is.
            let has_written_key = |range: &KeyRange| {
                writer
                    .writes
                    .range(range.start.clone()..)
                    .next()
                    .is_some_and(|key| range.contains(key))
            };
            !writer.writes.is_disjoint(&other.writes)
                || !writer.writes.is_disjoint(&other.reads)
                || other.ranges.iter().any(has_written_key)
        };
        others.into_iter().any(|other| blocks(self, other) || blocks(other, self))
    }

    pub(super) fn only_writes(&self) -> Locks {
        Locks { writes: self.writes.clone(), ..Locks::default() }
    }
}

/// What some parts of a transaction would do.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Vote {
    holds: bool,
    /// The highest revision in the shards of these parts.
    revision: u64,
    /// The results of each branch, by position. `None` if the branch is too large or cannot be taken.
    results: [Option<BTreeMap<usize, OperationResult>>; 2],
}

impl Vote {
    /// Returns the vote of no parts.
    pub(super) fn new() -> Vote {
        Vote { holds: true, revision: 0, results: [Some(BTreeMap::new()), Some(BTreeMap::new())] }
    }

    /// Adds the vote of `part`. Parts must be added in the order of their keys.
    ///
    /// The results of a branch are keyed by the position of their operation in the transaction. The
    /// results of a range read that spans shards are concatenated. A branch loses its results if
    /// they exceed [`RESULT_BYTES_MAX`].
    pub(super) fn join(&mut self, vote: Vote, part: &Part) {
        self.holds &= vote.holds;
        self.revision = self.revision.max(vote.revision);

        for ((results, part_results), branch) in
            self.results.iter_mut().zip(vote.results).zip(&part.branches)
        {
            // A branch has results only if it has them in every part.
            let (Some(mut joined), Some(part_results)) = (results.take(), part_results) else {
                continue;
            };

            for ((position, result), operation) in part_results.into_iter().zip(&branch.operations)
            {
                match (joined.get_mut(&position), result, operation) {
                    (
                        Some(OperationResult::Range(earlier)),
                        OperationResult::Range(later),
                        Operation::Range(read),
                    ) => values::extend_range(earlier, later, read),
                    (_, result, _) => drop(joined.insert(position, result)),
                }
            }

            let size: usize = joined.values().map(OperationResult::size).sum();
            if size <= RESULT_BYTES_MAX {
                *results = Some(joined);
            }
        }
    }

    /// Returns how the transaction commits, once all parts have voted. Its revision is above that of
    /// every key that it writes, in whichever shard.
    pub(super) fn decision(&self) -> Committed {
        Committed { holds: self.holds, revision: self.revision + 1 }
    }

    /// Returns the answer for the client, once all parts have voted.
    pub(super) fn into_answer(mut self, revision: u64) -> BoundedResult {
        // The results of `otherwise` are at index 0, and those of `then` at index 1.
        let results = self.results[usize::from(self.holds)].take()?;
        let mut results: Vec<OperationResult> = results.into_values().collect();
        // Values that this transaction wrote have a placeholder for its revision.
        let decide = |stored: &mut StoredValue| {
            for field in [&mut stored.created, &mut stored.revision] {
                *field = if *field == UNDECIDED { revision } else { *field };
            }
        };
        for result in &mut results {
            match result {
                OperationResult::Value(stored) => stored.iter_mut().for_each(decide),
                OperationResult::Range(range) => {
                    range.entries.iter_mut().for_each(|(_, stored)| decide(stored));
                }
                OperationResult::Done => {}
            }
        }
        Some(Arc::new(TransactionResult { revision, succeeded: self.holds, results }))
    }
}
