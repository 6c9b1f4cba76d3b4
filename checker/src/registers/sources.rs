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

impl<'a> Candidates<'a> {
    /// Sorts the writes by key and value, and gives each read the range of them that holds its
    /// candidates. A write is *timely* if it began by the end of the read.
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
            for &ValueUse { value, operation: read, .. } in reads {
                let reader = &operations[read as usize];
                let timely = writes[first..first + count].partition_point(|write| {
                    operations[write.operation as usize].start <= reader.end
                });
                // A compare-and-set that writes the value it read is not its own source.
                let own = usize::from(reader.write == reader.read);
                let has_timely_source = timely > own || value == Operation::INITIAL;
                let count = if has_timely_source { timely } else { count };
                ranges[read as usize] = first as u32..(first + count) as u32;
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
            let first = offset
                + writes.partition_point(|write| operations[*write as usize].key < refusal.key);
            for until in [refusal.end, u64::MAX] {
                let end = offset
                    + writes.partition_point(|write| key_and_start(write) <= (refusal.key, until));
                self.ranges[read] = first as u32..end as u32;
                if self.of(read as u32).next().is_some() {
                    break;
                }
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
            *source != read && reader.refused.map_or(value == reader.read, |not| value != Some(not))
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
        // For each end of a range: its freshest write, and the freshest one with another value.
        let mut best: Vec<(u32, Option<u32>)> = Vec::with_capacity(self.writes.len());
        for (&write, starts_range) in self.writes.iter().zip(starts_range) {
            let (newest_before, newest_other) = match best.last() {
                Some(&previous) if !starts_range => previous,
                _ => (write, None),
            };
            let newest = std::cmp::max_by_key(newest_before, write, end);
            let all = newest_other.into_iter().chain([newest_before, write]);
            best.push((
                newest,
                all.filter(|candidate| at(*candidate).write != at(newest).write).max_by_key(end),
            ));
        }
        let mut sources = self.latest();
        for ((source, range), reader) in sources.iter_mut().zip(&self.ranges).zip(self.operations) {
            // A compare-and-set that writes the value it read could be chosen as its own source.
            let is_in_own_range = reader.write.is_some() && reader.write == reader.read;
            if !range.is_empty() && !is_in_own_range {
                let (newest, newest_other) = best[range.end as usize - 1];
                // A refused compare-and-set cannot have seen the value that it expected.
                *source = if at(newest).write == reader.refused {
                    newest_other.unwrap_or(*source)
                } else {
                    newest
                };
            }
        }
        sources
    }
}
