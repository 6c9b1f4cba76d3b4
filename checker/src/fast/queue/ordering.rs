//! Finds a legal order of the calls of a queue, which proves that the history is linearizable.
//!
//! For each dequeue that returned null, `emptiness` has chosen an instant at which the queue can
//! have been empty. If the dequeue of an item can have started by then, the order puts the dequeue
//! before the instant. Otherwise it puts the enqueue after the instant. That is possible, because
//! the item would otherwise certainly be in the queue at the instant. So the instants divide the
//! items into epochs. The span of each dequeue is clipped: it starts no earlier than the enqueue,
//! and ends no later than the epoch. So the dequeues put the items of an epoch before those of the
//! next one.
//!
//! Clipping never creates a pair of items that must each go before the other, so an order exists if
//! one existed without the instants. Proof: say the enqueue of x ended before that of y started,
//! and the clipped dequeue of y ends before that of x starts. If clipping did not change that end,
//! this is pattern 2 of the parent module. Otherwise it is the end t of y's epoch, and y was
//! enqueued by t. So the enqueue of x had ended before t, and its dequeue starts after t: x was
//! certainly in the queue at t, which contradicts the choice of t.
//!
//! The items are then taken one by one. The next item is one that no other item must precede: its
//! enqueue starts before any enqueue of the others has ended, and its dequeue starts before any
//! dequeue of the others has ended. Cursors into sorted lists find these items in linear time,
//! because an item that may go next stays eligible. The moments follow greedily, and the lists of
//! enqueues, dequeues and empty answers are merged by epoch and moment.

use super::{ItemSpans, NEVER, QueueHistory, Span};
use crate::{Budget, Halt};

/// The interval in which the dequeue of an item can take effect. An epoch is the time between two
/// moments at which the queue was empty.
#[derive(Clone, Copy)]
struct ClippedDequeue {
    epoch: u32,
    start: u64,
    end: u64,
}

/// A call with the epoch and the moment at which it takes effect.
struct TimedCall {
    epoch: u32,
    moment: u64,
    place: u32,
}

/// Returns the indices of the calls in a legal order. `instants` contains, for each dequeue that
/// returned null, a time at which the queue can have been empty.
pub(super) fn order(
    history: &QueueHistory,
    instants: &[u64],
    budget: &mut Budget<'_>,
) -> Result<Option<Vec<u32>>, Halt> {
    let mut empty: Vec<(u64, u32)> =
        instants.iter().zip(&history.empty).map(|(instant, span)| (*instant, span.place)).collect();
    empty.sort_unstable();
    let mut epoch_ends: Vec<u64> = empty.iter().map(|(instant, _)| *instant).collect();
    epoch_ends.dedup();
    let clipped = clip(history, &epoch_ends, budget)?;
    let Some(sequence) = sequence(history, &clipped, budget)? else { return Ok(None) };

    let mut order: Vec<TimedCall> = Vec::with_capacity(2 * sequence.len() + empty.len());
    let mut dequeues = Vec::with_capacity(sequence.len());
    let mut enqueued_at = 0;
    let mut dequeued_at = 0;
    for item in sequence {
        budget.spend(1)?;
        let ClippedDequeue { epoch, start, .. } = clipped[item as usize];
        let item = &history.items[item as usize];
        enqueued_at = item.enqueue.start.max(enqueued_at);
        dequeued_at = start.max(dequeued_at);
        order.push(TimedCall { epoch, moment: enqueued_at, place: item.enqueue.place });
        if let Some(Span { place, .. }) = item.dequeue {
            dequeues.push(TimedCall { epoch, moment: dequeued_at, place });
        }
    }
    order.append(&mut dequeues);

    // A null answer comes last in its epoch.
    for (instant, place) in empty {
        let epoch = epoch_ends.partition_point(|end| *end < instant) as u32;
        order.push(TimedCall { epoch, moment: NEVER, place });
    }

    // The sort is stable, so at the same moment an item goes in before it comes out. It is fast,
    // because `order` consists of sorted runs.
    order.sort_by_key(|call| (call.epoch, call.moment));
    Ok(Some(order.into_iter().map(|call| call.place).collect()))
}

/// Clips the dequeue of each item to its epoch.
fn clip(
    history: &QueueHistory,
    epoch_ends: &[u64],
    budget: &mut Budget<'_>,
) -> Result<Vec<ClippedDequeue>, Halt> {
    let mut clipped = Vec::with_capacity(history.items.len());
    for ItemSpans { enqueue, dequeue } in &history.items {
        budget.spend(1)?;
        let (start, end) = dequeue.map_or((NEVER, NEVER), |dequeue| (dequeue.start, dequeue.end));
        // An item cannot leave the queue before its enqueue has started.
        let start = start.max(enqueue.start);
        let epoch = epoch_ends.partition_point(|epoch_end| *epoch_end < start);
        let end = epoch_ends.get(epoch).copied().unwrap_or(NEVER).min(end);
        clipped.push(ClippedDequeue { epoch: epoch as u32, start, end });
    }
    Ok(clipped)
}

/// Returns the items in an order that respects real time. `None` if there is no such order.
///
/// This is a topological sort: an item is ready once no unplaced item was certainly enqueued or
/// dequeued before it.
fn sequence(
    history: &QueueHistory,
    clipped: &[ClippedDequeue],
    budget: &mut Budget<'_>,
) -> Result<Option<Vec<u32>>, Halt> {
    let mut is_placed = vec![false; clipped.len()];
    // Each item waits to be released twice: for its enqueue and for its dequeue.
    let mut waits = vec![2_u8; clipped.len()];
    let mut sides =
        [StartsAndEnds::enqueues(history, budget)?, StartsAndEnds::dequeues(clipped, budget)?];

    let mut sequence = Vec::with_capacity(clipped.len());
    let mut ready = Vec::new();
    while sequence.len() < clipped.len() {
        budget.spend(1)?;
        if let Some(item) = ready.pop() {
            is_placed[item as usize] = true;
            sequence.push(item);
            continue;
        }

        for side in &mut sides {
            side.release(&is_placed, &mut waits, &mut ready);
        }
        if ready.is_empty() {
            return Ok(None);
        }
    }
    Ok(Some(sequence))
}

/// The starts and ends of all enqueues, or of all dequeues.
struct StartsAndEnds {
    starts: Vec<(u64, u32)>,
    ends: Vec<(u64, u32)>,
    /// The number of leading entries of `starts` whose items can come next in the order.
    released: usize,
    /// The number of leading entries of `ends` that belong to items already taken.
    passed: usize,
}

impl StartsAndEnds {
    /// Collects the enqueues. The history already has them sorted by start and by end.
    fn enqueues(history: &QueueHistory, budget: &mut Budget<'_>) -> Result<Self, Halt> {
        let items = &history.items;
        budget.spend(items.len() as u64)?;
        let start = |(place, item): (usize, &ItemSpans)| (item.enqueue.start, place as u32);
        let end = |place: &u32| (items[*place as usize].enqueue.end, *place);
        let starts = items.iter().enumerate().map(start).collect();
        let ends = history.by_end.iter().map(end).collect();
        Ok(Self { starts, ends, released: 0, passed: 0 })
    }

    fn dequeues(clipped: &[ClippedDequeue], budget: &mut Budget<'_>) -> Result<Self, Halt> {
        budget.spend(clipped.len() as u64)?;
        let places = || clipped.iter().zip(0..);
        let mut starts: Vec<(u64, u32)> =
            places().map(|(item, place)| (item.start, place)).collect();
        let mut ends: Vec<(u64, u32)> = places().map(|(item, place)| (item.end, place)).collect();
        starts.sort_by_key(|(time, _)| *time);
        ends.sort_by_key(|(time, _)| *time);
        Ok(Self { starts, ends, released: 0, passed: 0 })
    }

    /// Finds the items whose call in this list (enqueue or dequeue) can come next. Adds an item to
    /// `free` once both its enqueue and its dequeue can come next.
    fn release(&mut self, is_placed: &[bool], waits: &mut [u8], free: &mut Vec<u32>) {
        while self.ends.get(self.passed).is_some_and(|(_, item)| is_placed[*item as usize]) {
            self.passed += 1;
        }
        // A call can come next if it started by the earliest end among the unplaced items.
        let Some((end, _)) = self.ends.get(self.passed) else { return };
        while let Some((_, item)) = self.starts.get(self.released).filter(|(start, _)| start <= end)
        {
            self.released += 1;
            waits[*item as usize] -= 1;
            if waits[*item as usize] == 0 {
                free.push(*item);
            }
        }
    }
}
