//! Finds a legal order of a history with drains, by turning it into one of plain dequeues.
//!
//! A drain becomes a dequeue of each of its items, and one that finds the queue empty. A drain is
//! atomic, so an item that no known call took must leave the queue before the next drain takes its
//! first item. Each such item is assigned to a dequeue of unknown outcome, and that dequeue ends just
//! before the drain. Items are assigned in the order in which their enqueues ended, and dequeues in
//! the order in which they started.
//!
//! The instant of each drain is a guess, so a failure proves nothing.

use super::different_items;
use super::timeline::{DrainTiming, NO_CALL, NO_END, Operations, QueueStep, StepKind, Timeline};
use crate::specs::queue::{Op, Queue, Ret};
use crate::{Answer, Budget, Call, Finding, Halt};

/// Returns the indices of the calls in an order that the caller must replay, or `None` if none was
/// found. That is always so if an item is enqueued twice.
pub(super) fn order(
    operations: &Operations,
    budget: &mut Budget<'_>,
) -> Result<Option<Vec<u32>>, Halt> {
    let mut moments = operations.drain_moments();
    // A drain without items is a dequeue that found the queue empty, at any time of its call.
    moments.retain(|place, _| !operations.drained_by(*place).is_empty());
    let mut steps = Timeline::new(operations, &DrainTiming::At(&moments)).steps;
    budget.spend(steps.len() as u64)?;
    steps.retain(|step| step.kind != StepKind::UnknownDrain);
    steps.sort_unstable_by_key(|step| step.start);
    let is_drain = |step: &&QueueStep| moments.contains_key(&step.place);
    let drain_starts = Vec::from_iter(steps.iter().filter(is_drain).map(|step| step.start));
    assign_lost_items(&mut steps, operations.items, &drain_starts);

    let calls = Vec::from_iter((0..).zip(&steps).map(|(index, step)| plain_call(index, step)));
    let certify = true;
    let Finding::Legal { order, .. } = different_items(&calls, certify, budget)? else {
        return Ok(None);
    };
    let ordered = order.iter().map(|index| &steps[*index as usize]);
    let call_steps = ordered.filter(|step| stands_for_call(operations, step));
    Ok(Some(call_steps.map(|step| step.place).collect()))
}

/// Returns whether a step determines where its call goes in the order. A drain goes where it takes
/// its last item, and an initial item has no call.
fn stands_for_call(operations: &Operations, step: &QueueStep) -> bool {
    if step.place == NO_CALL {
        return false;
    }
    match operations.drained_by(step.place).last() {
        Some(last_item) => step.kind == StepKind::Take(*last_item),
        None => true,
    }
}

/// Lets dequeues of unknown outcome take the items that a later drain did not find.
///
/// Each such dequeue ends just before the first drain that follows both its start and the enqueue.
fn assign_lost_items(steps: &mut [QueueStep], items: usize, drain_starts: &[u32]) {
    let lost = lost_items(steps, items);
    let unknown = steps.iter_mut().filter(|step| step.kind == StepKind::UnknownTake);
    for ((enqueued, item), step) in lost.into_iter().zip(unknown) {
        let next = drain_starts.partition_point(|start| *start < enqueued.max(step.start));
        let Some(drain_start) = drain_starts.get(next) else { return };
        step.kind = StepKind::Take(item);
        step.end = drain_start - 1;
    }
}

/// Returns the items that no step takes, as sorted pairs `(end of the enqueue, item)`.
fn lost_items(steps: &[QueueStep], items: usize) -> Vec<(u32, u32)> {
    let mut is_taken = vec![false; items];
    for step in steps {
        if let StepKind::Take(item) = step.kind {
            is_taken[item as usize] = true;
        }
    }
    let mut lost = Vec::from_iter(steps.iter().filter_map(|step| match step.kind {
        StepKind::Put(item) if !is_taken[item as usize] => Some((step.end, item)),
        _ => None,
    }));
    lost.sort_unstable();
    lost
}

fn plain_call(index: u64, step: &QueueStep) -> Call<Queue<u64>> {
    let (op, ret) = match step.kind {
        StepKind::Put(item) => (Op::Enqueue(item.into()), Ret::Done),
        StepKind::Take(item) => (Op::Dequeue, Ret::Item(Some(item.into()))),
        _ => (Op::Dequeue, Ret::Item(None)),
    };
    let answer = (step.end != NO_END).then_some(Answer { end: step.end.into(), ret });
    Call { index, process: index, start: step.start.into(), op, answer }
}
