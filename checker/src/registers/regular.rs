//! Decides read-after-write consistency, and measures how stale reads were.
//!
//! A read is stale if some write began after the source of the read had ended, and ended before
//! the read began. A register without stale reads is *regular* (Lamport, 1986). For several
//! writers, this is the weakest of the definitions by Shao, Welch, Pierce and Lee (2011): reads
//! need not agree on the order of concurrent writes.

use super::anomaly::{Anomaly, AnomalyKind};
use super::execution::{Execution, INITIAL, NONE, UNWRITTEN};
use super::operation::Operation;
use crate::hash::Table;

/// A read whose value had been replaced before the read began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StaleRead {
    /// The position of the read in the history.
    pub read: u32,
    /// The first write that was acknowledged of those that the read missed.
    pub missed: u32,
    /// How many writes the read missed.
    pub versions: u32,
}

/// Returns the first read that is stale, or that ended before its source began.
pub(super) fn check(execution: &Execution<'_>) -> Option<Anomaly> {
    let index = WriteIndex::new(execution);
    for (read, access) in execution.places() {
        let source = match access.source {
            NONE => continue,
            INITIAL => None,
            write => Some(write),
        };

        if let Some(step) = source.and_then(|source| execution.precedence(read, source)) {
            return Some(Anomaly::of_read(AnomalyKind::Premature, read, source, vec![step]));
        }

        // The candidates: the latest write by real time, the reader's previous write, and the write that
        // follows the source in its session.
        let possible_overwrites = [
            index.latest_ended_before(access.key, access.start),
            index.own_write_before[read as usize],
            source.map_or(NONE, |source| index.own_write_after[source as usize]),
        ];
        for write in possible_overwrites.into_iter().filter(|write| *write != NONE) {
            // The read is stale if the write came after the source and before the read.
            let Some(to_read) = execution.precedence(write, read) else { continue };
            let path = match source {
                Some(source) => {
                    let Some(to_write) = execution.precedence(source, write) else { continue };
                    vec![to_write, to_read]
                }
                None => vec![to_read],
            };
            return Some(Anomaly::of_read(AnomalyKind::Stale, read, Some(write), path));
        }
    }
    None
}

/// Finds the writes that may lie between a read and its source. With equal times, only a write in
/// the session of the source or the read is known to be between them.
struct WriteIndex {
    /// For each key, the sorted ends of its writes, each with the write that began last so far.
    ended: Vec<Vec<(u64, u32)>>,
    /// For each access, the previous write of its session to its key, or `NONE`.
    own_write_before: Vec<u32>,
    /// For each write, the next write of its session to its key, or `NONE`.
    own_write_after: Vec<u32>,
}

impl WriteIndex {
    /// Indexes the writes of each key by end, and links each access to the neighbouring writes of
    /// its session on that key.
    fn new(execution: &Execution<'_>) -> Self {
        let mut ended: Vec<Vec<(u64, u32)>> = vec![Vec::new(); execution.keys];
        let mut own_write_before = vec![NONE; execution.accesses.len()];
        let mut own_write_after = own_write_before.clone();
        let mut last_writes = Table::<(u32, u32), u32>::default();
        for (place, access) in execution.places() {
            let previous_write = last_writes.get(&(access.session, access.key)).copied();
            own_write_before[place as usize] = previous_write.unwrap_or(NONE);
            if access.is_write {
                ended[access.key as usize].push((access.end, place));
                last_writes.insert((access.session, access.key), place);
                if let Some(previous_write) = previous_write {
                    own_write_after[previous_write as usize] = place;
                }
            }
        }
        for writes in &mut ended {
            keep_latest_started(execution, writes);
        }
        Self { ended, own_write_before, own_write_after }
    }

    /// Of the writes to `key` that ended before `time`, returns the last to begin, or `NONE`.
    fn latest_ended_before(&self, key: u32, time: u64) -> u32 {
        let writes = &self.ended[key as usize];
        let ended_count = writes.partition_point(|(end, _)| *end < time);
        writes[..ended_count].last().map_or(NONE, |(_, write)| *write)
    }
}

/// Sorts `(end, write)` pairs, and replaces each write by the one that began last up to that end.
fn keep_latest_started(execution: &Execution<'_>, writes: &mut [(u64, u32)]) {
    writes.sort_unstable();
    for at in 1..writes.len() {
        let start = |write: &u32| execution.at(*write).start;
        let (_, latest_so_far) = writes[at - 1];
        let (end, write) = writes[at];
        writes[at] = (end, std::cmp::max_by_key(latest_so_far, write, start));
    }
}

/// The acknowledged writes of a key that have begun.
#[derive(Default)]
struct Writes {
    /// In the order of their starts.
    all: Vec<u32>,
    /// The writes that have not ended.
    open: Vec<u32>,
    /// The writes that end before all writes that began later, in the order of their starts.
    earliest: Vec<u32>,
}

impl Writes {
    /// Adds a write that began no earlier than all writes so far.
    fn add(&mut self, write: u32, operations: &[Operation]) {
        let end_of = |write: u32| operations[write as usize].end;
        self.all.push(write);
        self.open.push(write);
        let ending_no_later =
            self.earliest.partition_point(|other| end_of(*other) <= end_of(write));
        self.earliest.truncate(ending_no_later);
        self.earliest.push(write);
    }

    /// Returns what a read of `source` missed, if any write began after `source` and has ended.
    fn missed_by(&self, read: u32, source: u32, operations: &[Operation]) -> Option<StaleRead> {
        let began_by_end_of_source = |write: &u32| {
            source != INITIAL
                && operations[*write as usize].start <= operations[source as usize].end
        };
        let first_newer = |writes: &[u32]| writes.partition_point(began_by_end_of_source);
        let newer = self.all.len() - first_newer(&self.all);
        let newer_but_open = self.open.len() - first_newer(&self.open);
        let versions = (newer - newer_but_open) as u32;
        if versions == 0 {
            return None;
        }
        // `missed` is the newer write that ended first, and `versions` counts all that have ended.
        Some(StaleRead { read, missed: self.earliest[first_newer(&self.earliest)], versions })
    }
}

/// Returns the reads that missed acknowledged writes: writes that began after the source had ended,
/// and ended before the read began.
pub(super) fn stale_reads(operations: &[Operation], sources: &[u32]) -> Vec<StaleRead> {
    let mut writes_by_key = Table::<u32, Writes>::default();
    let mut stale = Vec::new();
    for (place, operation) in (0..).zip(operations).filter(|(_, operation)| !operation.is_unknown) {
        let writes = writes_by_key.entry(operation.key).or_default();
        writes.open.retain(|write| operations[*write as usize].end >= operation.start);
        let source = sources[place as usize];
        let has_source = source != NONE && source != UNWRITTEN;
        if operation.write.is_some() {
            writes.add(place, operations);
        } else if operation.read.is_some() && has_source {
            stale.extend(writes.missed_by(place, source, operations));
        }
    }
    stale
}
