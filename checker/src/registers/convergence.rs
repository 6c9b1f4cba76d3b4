//! Judges final reads, which see every write that was acknowledged before they began.
//!
//! Eventual consistency lets any write win, as long as all nodes choose the same one (Burckhardt,
//! 2014). A write that is still open may arrive between two final reads, so its value never counts
//! as a disagreement.

use super::anomaly::{Anomaly, AnomalyKind, Link, Step, shortened};
use super::execution::{Execution, INITIAL, NONE};
use crate::{Budget, Halt, sort};
use std::collections::BTreeMap;

/// Returns the final reads of each key.
fn final_reads(execution: &Execution<'_>) -> Vec<Vec<u32>> {
    let mut reads = vec![Vec::new(); execution.keys];
    for (place, access) in
        execution.places().filter(|(_, access)| execution.operation(access).is_final)
    {
        reads[access.key as usize].push(place);
    }
    reads
}

/// Returns two final reads that disagree, or one that misses all writes.
pub(super) fn check(execution: &Execution<'_>) -> Option<Anomaly> {
    let mut reads = final_reads(execution);
    if let Some(anomaly) = reads.iter().find_map(|reads| disagreement(execution, reads)) {
        return Some(anomaly);
    }
    // A final read of the initial value has lost every write that ended before it began.
    for reads in &mut reads {
        reads.retain(|read| execution.at(*read).source == INITIAL);
        sort::by_key(reads, |read| execution.at(*read).start);
    }
    execution.places().filter(|(_, access)| access.is_write).find_map(|(write, access)| {
        let read = *reads[access.key as usize].last()?;
        let lost = || Anomaly::of_read(AnomalyKind::Lost, read, Some(write), Vec::new());
        (access.end < execution.at(read).start).then(lost)
    })
}

/// Returns two reads with different values whose sources had both ended before either read began.
fn disagreement(execution: &Execution<'_>, reads: &[u32]) -> Option<Anomaly> {
    // The period of a read lasts from the end of its source (`None` for the initial value) to its
    // own start. Two reads must agree if their periods overlap.
    let period = |read: &u32| {
        let access = execution.at(*read);
        let written = execution.accesses.get(access.source as usize).map(|source| source.end);
        let is_settled = access.source != NONE && written < Some(access.start);
        is_settled.then_some((written, access.start, *read))
    };
    let mut periods: Vec<_> = reads.iter().filter_map(period).collect();
    periods.sort_unstable();
    let value = |read| execution.operation(execution.at(read)).read;
    // `other` is the read whose period ends last so far, at `until`.
    let (_, mut until, mut other) = *periods.first()?;
    for (written, start, read) in periods {
        if written < Some(until) && value(read) != value(other) {
            return Some(Anomaly::of_read(AnomalyKind::Diverged, other, Some(read), Vec::new()));
        }
        (until, other) = (until, other).max((start, read));
    }
    None
}

/// What makes a write newer than another, besides causality.
#[derive(Clone, Copy)]
pub(super) struct WriteOrder {
    /// All sessions share one order, so a value that is read after another is newer.
    pub(super) is_shared: bool,
    pub(super) has_real_time: bool,
}

/// Returns an acknowledged write if each final read of its key shows a value that is certainly
/// older. The models without real time would allow that: they can order all reads first.
pub(super) fn lost_write(
    execution: &Execution<'_>,
    order: WriteOrder,
    budget: &mut Budget<'_>,
) -> Result<Option<Anomaly>, Halt> {
    let finals = final_reads(execution);
    let mut accesses = vec![Vec::new(); execution.keys];
    for (place, access) in execution.places() {
        if !finals[access.key as usize].is_empty() {
            accesses[access.key as usize].push(place);
        }
    }
    for (reads, accesses) in finals.into_iter().zip(accesses) {
        let reads = first_read_of_each_value(execution, reads);
        if let Some(anomaly) = lost_write_of_key(execution, reads, &accesses, order, budget)? {
            return Ok(Some(anomaly));
        }
    }
    Ok(None)
}

/// Keeps only the first read of each value. The result is in the order of the history.
fn first_read_of_each_value(execution: &Execution<'_>, mut reads: Vec<u32>) -> Vec<u32> {
    let value = |read: u32| execution.operation(execution.at(read)).read;
    reads.sort_by_key(|read| (value(*read), execution.at(*read).operation));
    reads.dedup_by_key(|read| value(*read));
    sort::by_key(&mut reads, |read| execution.at(*read).operation.into());
    reads
}

/// Finds a write that ended before the first of the final `reads` of a key, and that is newer than
/// the value of each of them. `accesses` are all accesses of that key.
fn lost_write_of_key(
    execution: &Execution<'_>,
    reads: Vec<u32>,
    accesses: &[u32],
    order: WriteOrder,
    budget: &mut Budget<'_>,
) -> Result<Option<Anomaly>, Halt> {
    let Some(&first_read) = reads.first() else { return Ok(None) };
    let mut newer_by_read: Vec<Successors> = Vec::new();
    for &read in &reads {
        newer_by_read.push(Successors::new(execution, read, accesses, order, budget)?);
    }
    let is_lost = |write: &&u32| {
        execution.at(**write).end < execution.at(first_read).start
            && newer_by_read.iter().all(|successors| successors.writes.contains_key(write))
    };
    let Some(&write) = newer_by_read[0].writes.keys().find(is_lost) else { return Ok(None) };
    let mut paths =
        Anomaly::of_cycles(newer_by_read.iter().map(|successors| successors.path(write)).collect());
    paths.operations.extend(reads.into_iter().chain([write]));
    let read = Some(first_read);
    let other = Some(write);
    Ok(Some(Anomaly { kind: AnomalyKind::Lost, read, other, ..paths }))
}

/// What certainly came after the source of a read.
#[derive(Default)]
struct Successors {
    /// The step by which each access follows the source, or another of these accesses.
    steps: BTreeMap<u32, Step>,
    /// The newer writes to the key, each with an access in `steps` that stored or found its value.
    writes: BTreeMap<u32, u32>,
}

impl Successors {
    /// Finds what follows the source of `read`. `accesses` are those of the read's key.
    fn new(
        execution: &Execution<'_>,
        read: u32,
        accesses: &[u32],
        order: WriteOrder,
        budget: &mut Budget<'_>,
    ) -> Result<Self, Halt> {
        let source = execution.at(read).source;
        let mut found = Self::default();

        // The other writes to the key, each with an access that stored or found its value.
        let mut versions: Vec<(u32, u32)> = Vec::new();
        for &place in accesses {
            let access = execution.at(place);
            if access.is_write && place != source {
                versions.push((place, place));
            }
            let reads_other_write = access.source < INITIAL && access.source != source;
            if order.is_shared && reads_other_write {
                versions.push((access.source, place));
            }
        }

        let end = versions.last().map_or(0, |(_, place)| place + 1);
        let later = source.saturating_add(1)..end;
        budget.spend((accesses.len() + later.len()) as u64)?;
        // Each access comes after its causes, so one pass finds all that depend on the source.
        for place in later {
            found.add_if_dependent(execution, source, place);
        }

        // A write is newer if an access to its value follows the source. Every write is newer than
        // the initial value.
        for (write, place) in versions {
            let are_both_writes = write == place && source < INITIAL;
            if order.has_real_time && are_both_writes {
                found.steps.extend(execution.precedence(source, write).map(|step| (write, step)));
            }
            if source == INITIAL || found.steps.contains_key(&place) {
                found.writes.entry(write).or_insert(place);
            }
        }
        Ok(found)
    }

    /// Records the step to the access `to`, if `source` or an access in `steps` directly causes it.
    fn add_if_dependent(&mut self, execution: &Execution<'_>, source: u32, to: u32) {
        let access = execution.at(to);
        let causes = [(access.previous, Link::Session), (access.source, Link::ReadFrom)];
        let cause =
            causes.into_iter().find(|(from, _)| *from == source || self.steps.contains_key(from));
        if let Some((from, link)) = cause {
            self.steps.insert(to, Step { from, to, link });
        }
    }

    fn path(&self, write: u32) -> Vec<Step> {
        let last = self.steps.get(&self.writes[&write]);
        let steps = Vec::from_iter(std::iter::successors(last, |step| self.steps.get(&step.from)));
        shortened(steps.into_iter().rev().copied())
    }
}
