//! Lists the writes that each read may have returned.
//!
//! The candidates of a read are the writes of its value that began before the read ended. Later
//! writes count only if there are no others, because most models say nothing about real time. For
//! a refused compare-and-set, every value but the expected one fits.

use super::execution::{INITIAL, NONE, UNWRITTEN};
use super::operation::Operation;
use std::ops::Range;

/// The possible sources of each read.
pub(super) struct Candidates<'a> {
    pub(super) operations: &'a [Operation],
    /// The writes, sorted by key, value and start. For refusals, they follow again by key and start.
    writes: Vec<u32>,
    /// For each operation, its candidates in `writes`.
    ranges: Vec<Range<u32>>,
}

/// A value that an operation read or wrote.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ValueUse {
    key: u32,
    value: u32,
    operation: u32,
}

/// Lists the operations for which `value_of` returns a value, sorted by key, value and index.
fn sorted_uses(operations: &[Operation], value_of: fn(&Operation) -> Option<u32>) -> Vec<ValueUse> {
    let mut uses = Vec::new();
    for (index, operation) in (0..).zip(operations) {
        if let Some(value) = value_of(operation) {
            uses.push(ValueUse { key: operation.key, value, operation: index });
        }
    }
    uses.sort_unstable();
    uses
}

/// Returns how many of the first `writes` of a value are candidates for a read of that value: the
/// *timely* writes, which began by the end of the read, or all if the read has no timely source.
fn candidate_count(read: &ValueUse, writes: &[ValueUse], operations: &[Operation]) -> usize {
    let reader = &operations[read.operation as usize];
    let timely =
        writes.partition_point(|write| operations[write.operation as usize].start <= reader.end);
    // A compare-and-set that writes the value it read is not its own source.
    let own_writes = usize::from(reader.write == reader.read);
    let has_timely_source = timely > own_writes || read.value == Operation::INITIAL;
    if has_timely_source { timely } else { writes.len() }
}

/// The write that ended last among some writes.
#[derive(Clone, Copy)]
struct FreshestWrite {
    write: u32,
    /// The write that ended last among those with another value than `write`.
    with_other_value: Option<u32>,
}

impl<'a> Candidates<'a> {
    /// Sorts the writes by key and value, and gives each read the range of them that holds its
    /// candidates.
    pub(super) fn new(operations: &'a [Operation]) -> Self {
        let writes = sorted_uses(operations, |operation| operation.write);
        let reads = sorted_uses(operations, |operation| operation.read);
        let key_and_value = |used: &ValueUse| (used.key, used.value);

        let mut ranges = vec![0..0; operations.len()];
        let mut first = 0;
        for reads in reads.chunk_by(|a, b| key_and_value(a) == key_and_value(b)) {
            let wanted = key_and_value(&reads[0]);
            first +=
                writes[first..].iter().take_while(|write| key_and_value(write) < wanted).count();
            let count =
                writes[first..].iter().take_while(|write| key_and_value(write) == wanted).count();

            let writes_of_value = &writes[first..first + count];
            for read in reads {
                let end = first + candidate_count(read, writes_of_value, operations);
                ranges[read.operation as usize] = first as u32..end as u32;
            }
        }

        let writes = writes.into_iter().map(|write| write.operation).collect();
        let mut candidates = Self { operations, writes, ranges };
        if operations.iter().any(|operation| operation.refused.is_some()) {
            candidates.add_refusals();
        }
        candidates
    }

    /// Gives each refused compare-and-set its range of candidates: the writes to its key that began
    /// before it ended, or all writes to its key if that leaves no candidate.
    fn add_refusals(&mut self) {
        let operations = self.operations;
        let offset = self.writes.len();
        let key_and_start =
            |write: &u32| (operations[*write as usize].key, operations[*write as usize].start);

        // These ranges point into a second copy of the writes, sorted by key and start.
        self.writes.extend_from_within(..);
        self.writes[offset..].sort_unstable_by_key(|write| (key_and_start(write), *write));

        for (read, refusal) in
            operations.iter().enumerate().filter(|(_, operation)| operation.refused.is_some())
        {
            let writes = &self.writes[offset..];
            let first =
                writes.partition_point(|write| operations[*write as usize].key < refusal.key);
            let writes_begun_by = |time: u64| {
                let end =
                    writes.partition_point(|write| key_and_start(write) <= (refusal.key, time));
                (offset + first) as u32..(offset + end) as u32
            };

            self.ranges[read] = writes_begun_by(refusal.end);
            let has_candidate = self.of(read as u32).next().is_some();
            if !has_candidate {
                self.ranges[read] = writes_begun_by(u64::MAX);
            }
        }
    }

    /// Returns the candidates of a read before `position` and from there on, the nearest first.
    pub(super) fn around(
        &self,
        read: u32,
        position: u32,
    ) -> (impl Iterator<Item = u32>, impl Iterator<Item = u32>) {
        let reader = &self.operations[read as usize];
        let range = &self.ranges[read as usize];
        let writes = &self.writes[range.start as usize..range.end as usize];
        let (early, late) = writes.split_at(writes.partition_point(|write| *write < position));
        let fits = move |source: &u32| {
            let write = self.operations.get(*source as usize);
            let value = write.map_or(Some(Operation::INITIAL), |operation| operation.write);
            // A refused compare-and-set saw any value but the value that it expected.
            *source != read
                && reader.refused.map_or(value == reader.read, |expected| value != Some(expected))
        };
        (
            early.iter().rev().copied().chain([INITIAL]).filter(fits),
            late.iter().copied().filter(fits),
        )
    }

    /// Returns the candidates of a read, the likeliest first.
    pub(super) fn of(&self, read: u32) -> impl Iterator<Item = u32> {
        let position = if self.operations[read as usize].is_unknown { read } else { NONE };
        let (early, late) = self.around(read, position);
        early.chain(late)
    }

    pub(super) fn is_ambiguous(&self, read: u32) -> bool {
        self.of(read).nth(1).is_some()
    }

    /// Guesses for each read the candidate that began last.
    pub(super) fn latest(&self) -> Vec<u32> {
        let guess = |(index, operation): (u32, &Operation)| {
            let needs_source = operation.read.is_some() || operation.refused.is_some();
            if needs_source { self.of(index).next().unwrap_or(UNWRITTEN) } else { NONE }
        };
        (0..).zip(self.operations).map(guess).collect()
    }

    /// Guesses for each read the candidate that ended last. No other candidate is replaced later.
    pub(super) fn freshest(&self) -> Vec<u32> {
        let freshest_up_to = self.running_freshest();
        let mut sources = self.latest();
        for ((source, range), reader) in sources.iter_mut().zip(&self.ranges).zip(self.operations) {
            // A compare-and-set that writes the value it read could be chosen as its own source.
            let is_in_own_range = reader.write.is_some() && reader.write == reader.read;
            if !range.is_empty() && !is_in_own_range {
                let freshest = freshest_up_to[range.end as usize - 1];
                // A refused compare-and-set cannot have seen the value that it expected.
                if self.operations[freshest.write as usize].write != reader.refused {
                    *source = freshest.write;
                } else if let Some(other) = freshest.with_other_value {
                    *source = other;
                }
            }
        }
        sources
    }

    /// Returns for each index in `writes` the write that ended last, from the start of its range of
    /// candidates up to that index.
    fn running_freshest(&self) -> Vec<FreshestWrite> {
        let at = |write: u32| &self.operations[write as usize];
        // A compare-and-set of unknown outcome would need a source itself.
        let end = |write: &u32| match at(*write) {
            writer if writer.is_unknown && writer.read.is_some() => writer.start,
            writer => writer.end,
        };

        let mut starts_range = vec![false; self.writes.len() + 1];
        for range in &self.ranges {
            starts_range[range.start as usize] = true;
        }

        let mut running: Vec<FreshestWrite> = Vec::with_capacity(self.writes.len());
        for (&write, starts_range) in self.writes.iter().zip(starts_range) {
            let so_far = match running.last() {
                Some(&previous) if !starts_range => previous,
                _ => FreshestWrite { write, with_other_value: None },
            };

            let freshest = std::cmp::max_by_key(so_far.write, write, end);
            let has_other_value = |other: &u32| at(*other).write != at(freshest).write;
            let contenders = so_far.with_other_value.into_iter().chain([so_far.write, write]);
            let with_other_value = contenders.filter(has_other_value).max_by_key(end);
            running.push(FreshestWrite { write: freshest, with_other_value });
        }
        running
    }
}
