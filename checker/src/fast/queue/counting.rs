//! Finds violations in queues with duplicate items, without matching dequeues to enqueues.
//!
//! Call an enqueue a *put*, and a dequeue that returned an item a *take*. Three things can be
//! counted without knowing which put belongs to which take:
//!
//! 1. **More came out than went in.** When the n-th take of an item ended, fewer than n puts of it
//!    had started.
//! 2. **Something was overtaken.** Let n takes of an item have ended by some time, and let s be the
//!    start of its n-th put, in the order of starts. Then one of the taken items was put in at s or
//!    later. So every item whose put ended before s has also left the queue by that time: a take of
//!    the same item or a dequeue of unknown outcome must have taken it.
//! 3. **The queue was never empty.** A dequeue returned null. An item's surplus is the number of
//!    its ended puts minus the number of its started takes, if that is positive. At each moment of
//!    the dequeue, the sum of all surpluses exceeded the number of dequeues of unknown outcome.
//!
//! If all items are different, these are the patterns of the parent module. With equal items, the
//! counts miss some illegal histories, but never reject a legal one. The proof contains all calls
//! that are counted, and no other call can undo the violation.

use super::Contradiction;
use super::timeline::{DrainTiming, NO_CALL, Operations, QueueStep, StepKind, Timeline};
use crate::{Budget, Halt};
use std::collections::BTreeSet;

/// Returns the earliest violation, if any.
pub(super) fn find(
    operations: &Operations,
    budget: &mut Budget<'_>,
) -> Result<Option<Contradiction>, Halt> {
    // The takes of a drain may happen at any time within it. If no other take overlaps a drain,
    // they can be placed in turn at its end, which also checks their order.
    let within = Timeline::new(operations, &DrainTiming::Within);
    let in_turn = match operations.has_drains() && !operations.drains_overlap(budget)? {
        true => Some(Timeline::new(operations, &DrainTiming::AtEnd)),
        false => None,
    };
    let found = [
        find_too_many_out(operations, in_turn.as_ref().unwrap_or(&within), budget)?,
        find_never_empty(operations, &within, budget)?,
    ];
    Ok(found.into_iter().flatten().min_by_key(|found| found.end))
}

/// Larger than any number of items.
const ANY_NUMBER: i64 = i64::MAX / 2;

/// Counts the items that must have left the queue although no known dequeue took them.
struct MissingItems {
    /// For each item, the number of copies that must have left the queue, minus the number of its
    /// dequeues that have started.
    by_item: Vec<i64>,
    /// The sum of the positive entries of `by_item`: how many items calls of unknown outcome must
    /// have taken.
    total: i64,
    /// The maximum number of items that calls of unknown outcome can have taken.
    explained: i64,
}

impl MissingItems {
    fn new(operations: &Operations) -> Self {
        Self { by_item: vec![0; operations.items], total: 0, explained: 0 }
    }

    fn count_removed(&mut self, item: u32) {
        let balance = &mut self.by_item[item as usize];
        *balance += 1;
        self.total += i64::from(*balance > 0);
    }

    /// Updates the counts when a call starts.
    fn call_started(&mut self, kind: StepKind) {
        match kind {
            StepKind::Take(item) => {
                let balance = &mut self.by_item[item as usize];
                self.total -= i64::from(*balance > 0);
                *balance -= 1;
            }
            StepKind::UnknownTake => self.explained += 1,
            StepKind::UnknownDrain => self.explained = ANY_NUMBER,
            StepKind::Put(_) | StepKind::Empty => {}
        }
    }

    /// Returns how many of these items must have left the queue although no known dequeue took
    /// them.
    fn count_among(&self, items: &BTreeSet<u32>) -> i64 {
        items.iter().map(|item| self.by_item[*item as usize].max(0)).sum()
    }

    /// Adds missing items to `items` until calls of unknown outcome cannot account for all of them.
    fn add_until_unexplained(&self, items: &mut BTreeSet<u32>) {
        let mut among = self.count_among(items);
        let missing = (0..).zip(&self.by_item).filter(|(_, balance)| **balance > 0);
        for (item, balance) in missing {
            if among > self.explained {
                return;
            }
            if items.insert(item) {
                among += balance;
            }
        }
    }
}

/// The positions of the puts in a timeline, ascending.
struct PutTimes {
    starts_by_item: Vec<Vec<u32>>,
    /// The end and the item of each completed put.
    ends: Vec<(u32, u32)>,
}

impl PutTimes {
    fn new(timeline: &Timeline, items: usize, budget: &mut Budget<'_>) -> Result<Self, Halt> {
        let mut starts_by_item = vec![Vec::new(); items];
        let mut ends = Vec::new();
        for &(step, is_end) in &timeline.events {
            budget.spend(1)?;
            let step = timeline.steps[step as usize];
            let StepKind::Put(item) = step.kind else { continue };
            if is_end {
                ends.push((step.end, item));
            } else {
                starts_by_item[item as usize].push(step.start);
            }
        }
        Ok(Self { starts_by_item, ends })
    }
}

/// Finds an item that was dequeued more often than it was enqueued, or that overtook an earlier
/// item.
fn find_too_many_out(
    operations: &Operations,
    timeline: &Timeline,
    budget: &mut Budget<'_>,
) -> Result<Option<Contradiction>, Halt> {
    let puts = PutTimes::new(timeline, operations.items, budget)?;
    let mut put_ends = puts.ends.into_iter().peekable();
    let mut taken = vec![0_usize; operations.items];
    let mut missing = MissingItems::new(operations);
    // `(position, item)`: the item was enqueued at this position or later, and has been dequeued.
    // So all items enqueued before this position must have left the queue.
    let mut latest_removed = (0, 0);

    for (now, (step, is_end)) in (0_u32..).zip(&timeline.events) {
        budget.spend(1)?;
        let QueueStep { kind, place, .. } = timeline.steps[*step as usize];
        if !is_end {
            missing.call_started(kind);
            continue;
        }

        let StepKind::Take(item) = kind else { continue };
        // The n-th take of an item needs the n-th put to have started.
        let put_start = puts.starts_by_item[item as usize].get(taken[item as usize]);
        taken[item as usize] += 1;
        let Some(&put_start) = put_start.filter(|start| **start < now) else {
            let calls = excess_proof(operations, timeline, item, now, budget)?;
            return Ok(Some(Contradiction { end: operations.end_of(place), calls }));
        };

        latest_removed = latest_removed.max((put_start, item));
        let (overtaker_start, overtaker) = latest_removed;
        while let Some((_, gone)) = put_ends.next_if(|(end, _)| *end < overtaker_start) {
            budget.spend(1)?;
            missing.count_removed(gone);
        }

        if missing.total > missing.explained {
            let calls = overtaking_proof(
                operations,
                timeline,
                &missing,
                overtaker,
                overtaker_start,
                now,
                budget,
            )?;
            return Ok(Some(Contradiction { end: operations.end_of(place), calls }));
        }
    }
    Ok(None)
}

/// Returns the calls that prove that `item` was taken more often than put by the position `now`.
fn excess_proof(
    operations: &Operations,
    timeline: &Timeline,
    item: u32,
    now: u32,
    budget: &mut Budget<'_>,
) -> Result<Vec<u32>, Halt> {
    proof(operations, timeline, &BTreeSet::new(), budget, &|step| match step.kind {
        StepKind::Put(other) => other == item && step.start < now,
        StepKind::Take(other) => other == item && step.end <= now,
        StepKind::Empty | StepKind::UnknownTake | StepKind::UnknownDrain => false,
    })
}

/// Returns the calls that prove that the item `overtaker` passed some of the `missing` items. It
/// was put at the position `overtaker_start` or later, and taken by the position `now`.
fn overtaking_proof(
    operations: &Operations,
    timeline: &Timeline,
    missing: &MissingItems,
    overtaker: u32,
    overtaker_start: u32,
    now: u32,
    budget: &mut Budget<'_>,
) -> Result<Vec<u32>, Halt> {
    let mut lost = BTreeSet::new();
    missing.add_until_unexplained(&mut lost);
    proof(operations, timeline, &lost, budget, &|step| match step.kind {
        StepKind::Put(item) if item == overtaker => step.start < now,
        StepKind::Take(item) if item == overtaker => step.end <= now,
        StepKind::Put(item) => lost.contains(&item) && step.end < overtaker_start,
        StepKind::Take(item) => lost.contains(&item) && step.start < now,
        StepKind::Empty => false,
        StepKind::UnknownTake | StepKind::UnknownDrain => !lost.is_empty() && step.start < now,
    })
}

/// Finds a dequeue that returned null although the queue was never empty during it.
fn find_never_empty(
    operations: &Operations,
    timeline: &Timeline,
    budget: &mut Budget<'_>,
) -> Result<Option<Contradiction>, Halt> {
    let steps = &timeline.steps;
    if !steps.iter().any(|step| step.kind == StepKind::Empty) {
        return Ok(None);
    }

    // For the queue to be empty, the item of every ended put must have been removed.
    let mut missing = MissingItems::new(operations);
    // The last position so far at which the queue can have been empty.
    let mut last_empty = 0;
    for (now, (step, is_end)) in (0_u32..).zip(&timeline.events) {
        budget.spend(1)?;
        let step = steps[*step as usize];
        match (step.kind, is_end) {
            (StepKind::Put(item), true) => missing.count_removed(item),
            // A null answer ends, and the queue cannot have been empty since it started.
            (StepKind::Empty, true) if last_empty < step.start => {
                let calls = never_empty_proof(operations, timeline, step, budget)?;
                return Ok(Some(Contradiction { end: operations.end_of(step.place), calls }));
            }
            (_, true) => {}
            (kind, false) => missing.call_started(kind),
        }

        if missing.total <= missing.explained {
            last_empty = now;
        }
    }
    Ok(None)
}

/// Returns the calls that prove that the queue was never empty during a dequeue that returned null.
fn never_empty_proof(
    operations: &Operations,
    timeline: &Timeline,
    empty: QueueStep,
    budget: &mut Budget<'_>,
) -> Result<Vec<u32>, Halt> {
    let mut missing = MissingItems::new(operations);
    // Items of which one was in the queue at each moment of the dequeue. More are added whenever
    // calls of unknown outcome could have taken all those chosen so far.
    let mut witnesses = BTreeSet::new();
    for (now, (step, is_end)) in (0..empty.end).zip(&timeline.events) {
        budget.spend(1 + witnesses.len() as u64)?;
        match (timeline.steps[*step as usize].kind, is_end) {
            (StepKind::Put(item), true) => missing.count_removed(item),
            (_, true) => {}
            (kind, false) => missing.call_started(kind),
        }

        if now >= empty.start && missing.count_among(&witnesses) <= missing.explained {
            budget.spend(operations.items as u64)?;
            missing.add_until_unexplained(&mut witnesses);
        }
    }

    proof(operations, timeline, &witnesses, budget, &|step| match step.kind {
        StepKind::Put(item) => witnesses.contains(&item) && step.end < empty.end,
        StepKind::Take(item) => witnesses.contains(&item) && step.start < empty.end,
        StepKind::Empty => step.place == empty.place,
        StepKind::UnknownTake | StepKind::UnknownDrain => step.start < empty.end,
    })
}

/// Returns the calls of the chosen steps and all calls on which they depend. If one of these calls
/// is a drain, this includes all calls on the other items that the drain returned.
///
/// `items` are the items that the violation is about. Once a drain brings in any item, all calls on
/// `items` are included too, as are all dequeues and drains of unknown outcome.
fn proof(
    operations: &Operations,
    timeline: &Timeline,
    items: &BTreeSet<u32>,
    budget: &mut Budget<'_>,
    is_chosen: &dyn Fn(&QueueStep) -> bool,
) -> Result<Vec<u32>, Halt> {
    budget.spend(timeline.steps.len() as u64)?;
    let calls_where = |chosen: &dyn Fn(&QueueStep) -> bool| -> BTreeSet<u32> {
        let steps = timeline.steps.iter().filter(|step| step.place != NO_CALL && chosen(step));
        steps.map(|step| step.place).collect()
    };

    let mut calls = calls_where(is_chosen);
    if !operations.has_drains() {
        return Ok(calls.into_iter().collect());
    }

    let mut covered_items: BTreeSet<u32> = BTreeSet::new();
    loop {
        let drained = calls.iter().flat_map(|place| operations.drained_by(*place));
        let new_items: BTreeSet<u32> =
            drained.copied().filter(|item| !covered_items.contains(item)).collect();
        if new_items.is_empty() {
            return Ok(calls.into_iter().collect());
        }

        if covered_items.is_empty() {
            covered_items.extend(items);
        }
        covered_items.extend(new_items);
        budget.spend(timeline.steps.len() as u64)?;
        calls.extend(calls_where(&|step| match step.kind {
            StepKind::Put(item) | StepKind::Take(item) => covered_items.contains(&item),
            StepKind::UnknownTake | StepKind::UnknownDrain => true,
            StepKind::Empty => false,
        }));
    }
}
