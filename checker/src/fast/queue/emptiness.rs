//! Finds when the queue can have been empty.
//!
//! An item was certainly in the queue between the end of its enqueue and the start of its dequeue.
//! This open interval is the item's *presence interval*. A dequeue that returned null needs an
//! instant that lies in no presence interval. If there is one, then the start of the dequeue or the
//! end of some presence interval is also such an instant, so only these have to be tried.
//!
//! Any such instant can be chosen: if a legal order exists, one exists for that choice. The proof
//! is in `ordering`.

use super::{Contradiction, NEVER, QueueHistory, Span};
use crate::{Budget, Halt};

/// The times at which the queue was certainly not empty.
pub(super) struct OccupiedTimes {
    /// Items that no known dequeue took count as present until this time.
    certain: u64,
    /// The union of all presence intervals, as sorted, disjoint open intervals.
    union: Vec<(u64, u64)>,
}

impl OccupiedTimes {
    /// Merges the presence intervals of all items, unless no dequeue returned null. An item that no
    /// known dequeue took counts as present until the time `certain`.
    pub(super) fn new(
        history: &QueueHistory,
        certain: u64,
        budget: &mut Budget<'_>,
    ) -> Result<Self, Halt> {
        let mut occupied = Self { certain, union: Vec::new() };
        if history.empty.is_empty() {
            return Ok(occupied);
        }
        for item in &history.by_end {
            budget.spend(1)?;
            let (from, until) = occupied.presence_interval(history, *item);
            match occupied.union.last_mut() {
                // There is no moment at which this item was certainly in the queue.
                _ if until <= from => {}
                Some((_, last)) if from < *last => *last = until.max(*last),
                _ => occupied.union.push((from, until)),
            }
        }
        Ok(occupied)
    }

    /// Returns the open interval in which an item was certainly in the queue.
    fn presence_interval(&self, history: &QueueHistory, item: u32) -> (u64, u64) {
        let item = &history.items[item as usize];
        let until = item.dequeue_start();
        (item.enqueue.end, if until == NEVER { self.certain } else { until })
    }

    /// For a dequeue that returned null, returns an instant within it at which the queue may have
    /// been empty.
    fn empty_instant(&self, empty: &Span) -> Option<u64> {
        let before = self.union.partition_point(|(from, _)| *from < empty.start);
        match before.checked_sub(1).map(|last| self.union[last].1) {
            Some(until) if until > empty.start => (until <= empty.end).then_some(until),
            _ => Some(empty.start),
        }
    }

    /// Returns, for each dequeue that returned null, a time at which the queue can have been empty.
    /// `None` if some dequeue has no such time.
    pub(super) fn empty_instants(
        &self,
        history: &QueueHistory,
        budget: &mut Budget<'_>,
    ) -> Result<Option<Vec<u64>>, Halt> {
        let mut instants = Vec::with_capacity(history.empty.len());
        for empty in &history.empty {
            budget.spend(1)?;
            let Some(instant) = self.empty_instant(empty) else { return Ok(None) };
            instants.push(instant);
        }
        Ok(Some(instants))
    }

    /// Finds the first dequeue, by end, that returned null although the queue was never empty.
    /// Returns it with a chain of items that proves this: at each moment, one of them was in the
    /// queue.
    pub(super) fn find_never_empty(
        &self,
        history: &QueueHistory,
        budget: &mut Budget<'_>,
    ) -> Result<Option<Contradiction>, Halt> {
        let mut first: Option<&Span> = None;
        for empty in &history.empty {
            budget.spend(1)?;
            let earlier = first.is_none_or(|first| empty.end < first.end);
            if earlier && self.empty_instant(empty).is_none() {
                first = Some(empty);
            }
        }
        let Some(empty) = first else { return Ok(None) };
        let calls = self.covering_chain(history, empty, budget)?;
        Ok(Some(Contradiction { end: empty.end, calls }))
    }

    /// Returns the dequeue `empty`, and the calls of items that occupied the queue throughout
    /// that dequeue. Each next item is chosen greedily, to extend the chain as far as possible.
    fn covering_chain(
        &self,
        history: &QueueHistory,
        empty: &Span,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<u32>, Halt> {
        let enqueue_end = |item: u32| history.items[item as usize].enqueue.end;
        let mut calls = vec![empty.place];

        // The intervals in the chain cover the dequeue up to `covered`. Of the items enqueued
        // before `covered`, `longest` left the queue last.
        let mut covered = empty.start;
        let mut longest = None;
        let mut items = history.by_end.iter().peekable();
        while covered <= empty.end {
            while let Some(&item) = items.next_if(|item| enqueue_end(**item) < covered) {
                budget.spend(1)?;
                let (_, until) = self.presence_interval(history, item);
                longest = longest.max(Some((until, item)));
            }

            let Some((until, item)) = longest.filter(|(until, _)| *until > covered) else { break };
            let item = &history.items[item as usize];
            calls.push(item.enqueue.place);
            calls.extend(item.dequeue.map(|dequeue| dequeue.place));
            covered = until;
        }
        Ok(calls)
    }
}
