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
    // For each key, its writes by their ends, each with the one that began last so far.
    let mut ended: Vec<Vec<(u64, u32)>> = vec![Vec::new(); execution.keys];
    // With equal times, only a write in the session of the source or the read is known to be between.
    let mut own_write_before = vec![NONE; execution.accesses.len()];
    let mut own_write_after = own_write_before.clone();
    let mut last = Table::<(u32, u32), u32>::default();
    for (place, access) in execution.places() {
        let own = last.get(&(access.session, access.key)).copied();
        own_write_before[place as usize] = own.unwrap_or(NONE);
        if access.is_write {
            ended[access.key as usize].push((access.end, place));
            last.insert((access.session, access.key), place);
            if let Some(own) = own {
                own_write_after[own as usize] = place;
            }
        }
    }
    for writes in &mut ended {
        keep_latest_started(execution, writes);
    }
    for (read, access) in execution.places() {
        let source = match access.source {
            NONE => continue,
            INITIAL => None,
            write => Some(write),
        };
        if let Some(step) = source.and_then(|source| execution.precedence(read, source)) {
            return Some(Anomaly::of_read(AnomalyKind::Premature, read, source, vec![step]));
        }
        let writes = &ended[access.key as usize];
        let latest = writes[..writes.partition_point(|(end, _)| *end < access.start)].last();
        let write_after_source = source.map_or(NONE, |source| own_write_after[source as usize]);
        let possible_overwrites = [
            latest.map_or(NONE, |(_, write)| *write),
            own_write_before[read as usize],
            write_after_source,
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

/// Returns the reads that missed acknowledged writes: writes that began after the source had ended,
/// and ended before the read began.
pub(super) fn stale_reads(operations: &[Operation], sources: &[u32]) -> Vec<StaleRead> {
    let at = |index: &u32| &operations[*index as usize];
    let mut keys = Table::<u32, Writes>::default();
    let mut stale = Vec::new();
    for (place, operation) in (0..).zip(operations).filter(|(_, operation)| !operation.is_unknown) {
        let Writes { all, open, earliest } = keys.entry(operation.key).or_default();
        open.retain(|write| at(write).end >= operation.start);
        let source = sources[place as usize];
        if operation.write.is_some() {
            all.push(place);
            open.push(place);
            // `earliest` keeps only the writes that no later write ended before.
            earliest.truncate(earliest.partition_point(|write| at(write).end <= operation.end));
            earliest.push(place);
        } else if operation.read.is_some() && (source == INITIAL || source < UNWRITTEN) {
            let is_old = |write: &u32| source != INITIAL && at(write).start <= at(&source).end;
            let count_newer = |writes: &[u32]| writes.len() - writes.partition_point(is_old);
            // Writes that were still open when the read began do not count as missed.
            let versions = (count_newer(all) - count_newer(open)) as u32;
            if versions > 0 {
                let missed = earliest[earliest.partition_point(is_old)];
                stale.push(StaleRead { read: place, missed, versions });
            }
        }
    }
    stale
}
