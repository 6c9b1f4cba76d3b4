//! Checks whether the history of a work queue is linearizable, by counting each item.
//!
//! A work queue keeps no order, so different items do not affect each other, except in a *last
//! drain*. That is a drain after all other calls, which must find every item that is left. For one
//! item, call its enqueues *puts* and the answers that show it *takes*. A drain may take the item
//! more than once.
//!
//! **Takes.** Each take needs a put of its own that started before the take ended. Sort the takes
//! by end: a put that is early enough for one take is early enough for all later ones. So each take
//! has a put if and only if, for every n, at least n puts had started by the end of the n-th take.
//! Each call can then take effect at its start, except that a take waits for the start of its put.
//!
//! **Losses.** If there is a last drain, every completed put needs a take, or a dequeue or drain of
//! unknown outcome. The takes choose their puts in the order of their ends, and prefer completed
//! puts. No other choice explains more completed puts, because a put that is early enough for one
//! take is early enough for the next. Puts of unknown outcome that no take needs are left out: they
//! need not have happened.
//!
//! **Proof.** For a take without a put, the proof is all puts and takes of the item up to that
//! take. For losses, it is all puts and takes of enough lost items, with every call that may have
//! taken them. A drain also shows other items and relies on their puts, so these are in the proof
//! as well.
//!
//! The algorithm declines a last drain that was not the last call, because the answer of the drain
//! then depends on the order of the other calls.
//!
//! The algorithm takes two sorts and a few passes over the calls: O(n log n) time and linear
//! memory.

use crate::fast::MISMATCHED_RESULT;
use crate::specs::register::Value;
use crate::specs::unordered_queue::{Op, Ret, UnorderedQueue};
use crate::{Budget, Call, Finding, Halt, sort};
use std::collections::BTreeSet;

const NAME: &str = "unordered queue";

/// Approximate bytes held per call.
const BYTES_PER_CALL: u64 = 100;

/// An enqueue, or an item that was in the queue initially.
struct Put<'a, T> {
    item: &'a T,
    start: u64,
    /// The index of the call. `None` for an item that was in the queue initially.
    place: Option<u32>,
    /// Whether the enqueue certainly happened.
    answered: bool,
}

/// An item that a dequeue or a drain returned.
struct Take<'a, T> {
    item: &'a T,
    end: u64,
    place: u32,
}

/// The drain after all other calls.
#[derive(Clone, Copy)]
struct LastDrain {
    start: u64,
    end: u64,
    place: u32,
}

/// The calls of a history, grouped by item.
struct CallsByItem<'a, T: Value + Ord> {
    calls: &'a [Call<UnorderedQueue<T>>],
    /// Sorted by item, then by start.
    puts: Vec<Put<'a, T>>,
    /// Sorted by item, then by end.
    takes: Vec<Take<'a, T>>,
    unknown_dequeues: Vec<u32>,
    unknown_drains: Vec<u32>,
    last: Option<LastDrain>,
}

/// An item that was taken more often than it had been enqueued.
struct Excess {
    /// The index of the take in `takes`.
    take: usize,
    end: u64,
}

/// A matching of takes to enqueues.
struct Matching {
    /// For each entry of `takes`, the index of its enqueue in `puts`.
    of_take: Vec<u32>,
    /// The completed enqueues whose items were not taken, as indices in `puts`.
    unused: Vec<u32>,
}

/// Checks whether the history of a work queue is linearizable; see [`crate::Spec::specialised`].
pub(crate) fn unordered_queue<T: Value + Ord>(
    initial: &UnorderedQueue<T>,
    calls: &[Call<UnorderedQueue<T>>],
    certify: bool,
    budget: &mut Budget<'_>,
) -> Result<Finding, Halt> {
    budget.hold(calls.len() as u64 * BYTES_PER_CALL)?;
    let items = match CallsByItem::read(initial, calls, budget)? {
        Ok(items) => items,
        Err(reason) => return Ok(Finding::Declined(reason)),
    };
    let (matching, excess) = items.match_takes(budget)?;
    // Report an excess take in preference to a lost item, because the excess was evident earlier.
    let proof = match (excess, items.last) {
        (Some(excess), _) => Some(items.excess_proof(&excess, budget)?),
        (None, Some(last)) => items.loss_proof(&matching, last, budget)?,
        (None, None) => None,
    };
    if let Some(proof) = proof {
        return Ok(Finding::Illegal { by: NAME, calls: proof.into_iter().collect() });
    }
    let order = if certify { items.order(&matching, budget)? } else { Vec::new() };
    Ok(Finding::Legal { by: NAME, order })
}

impl<'a, T: Value + Ord> CallsByItem<'a, T> {
    /// Groups the calls by item. The error is the reason to decline.
    fn read(
        initial: &'a UnorderedQueue<T>,
        calls: &'a [Call<UnorderedQueue<T>>],
        budget: &mut Budget<'_>,
    ) -> Result<Result<Self, &'static str>, Halt> {
        let initial_put = |item| Put { item, start: 0, place: None, answered: true };
        let mut items = Self {
            calls,
            puts: initial.items().map(initial_put).collect(),
            takes: Vec::new(),
            unknown_dequeues: Vec::new(),
            unknown_drains: Vec::new(),
            last: None,
        };

        for (place, call) in (0_u32..).zip(calls) {
            budget.spend(1)?;
            let answer = call.answer.as_ref();
            if answer.is_some_and(|answer| answer.end < call.start) {
                return Ok(Err("an operation ends before it starts"));
            }

            let end = answer.map_or(u64::MAX, |answer| answer.end);
            match (&call.op, answer.map(|answer| &answer.ret)) {
                (Op::Enqueue(item), None | Some(Ret::Done)) => items.puts.push(Put {
                    item,
                    start: call.start,
                    place: Some(place),
                    answered: answer.is_some(),
                }),
                (Op::Dequeue, None) => items.unknown_dequeues.push(place),
                (Op::Drain | Op::LastDrain, None) => items.unknown_drains.push(place),
                (Op::Dequeue, Some(Ret::Item(item))) => {
                    // A null answer takes no item and is not recorded.
                    items.takes.extend(item.iter().map(|item| Take { item, end, place }));
                }
                (Op::Drain | Op::LastDrain, Some(Ret::Items(shown))) => {
                    budget.spend(shown.len() as u64)?;
                    items.takes.extend(shown.iter().map(|item| Take { item, end, place }));
                    if call.op == Op::LastDrain {
                        if items.last.is_some() {
                            return Ok(Err("there is more than one final drain"));
                        }
                        items.last = Some(LastDrain { start: call.start, end, place });
                    }
                }
                _ => return Ok(Err(MISMATCHED_RESULT)),
            }
        }

        if items.last.is_some_and(|last| !items.is_last(last)) {
            return Ok(Err("the final drain was not the last operation"));
        }

        budget.spend((items.puts.len() + items.takes.len()) as u64)?;
        items.puts.sort_by(|a, b| a.item.cmp(b.item).then(a.start.cmp(&b.start)));
        items.takes.sort_by(|a, b| a.item.cmp(b.item).then(a.end.cmp(&b.end)));
        Ok(Ok(items))
    }

    /// Returns whether this drain can take effect after all other calls, apart from dequeues that
    /// found nothing. Every completed enqueue must also have ended before the drain started.
    fn is_last(&self, last: LastDrain) -> bool {
        self.calls.iter().all(|call| match (&call.op, &call.answer) {
            (Op::Enqueue(_), Some(answer)) => answer.end < last.start,
            (_, Some(answer)) if answer.ret == Ret::Item(None) => true,
            _ => call.start <= last.end,
        })
    }

    /// Finds the enqueue of each taken item. Also returns the first item that has no enqueue left,
    /// if there is one.
    ///
    /// Puts and takes are sorted by item and then by time, so one pass merges them. Answered puts
    /// are used first, and those left over go to `unused`. A take without a put gets `u32::MAX`.
    fn match_takes(&self, budget: &mut Budget<'_>) -> Result<(Matching, Option<Excess>), Halt> {
        let mut matching =
            Matching { of_take: Vec::with_capacity(self.takes.len()), unused: Vec::new() };
        let mut excess: Option<Excess> = None;
        let mut puts = self.puts.iter().enumerate().peekable();
        // The puts of the current item that have started and have no take yet, by outcome.
        let mut answered: Vec<u32> = Vec::new();
        let mut unknown: Vec<u32> = Vec::new();

        for (number, take) in self.takes.iter().enumerate() {
            budget.spend(1)?;
            let is_new_item = number == 0 || self.takes[number - 1].item != take.item;
            if is_new_item {
                matching.unused.append(&mut answered);
                unknown.clear();
            }

            // Pass the puts of earlier items, and those of this item that started by the end of the take.
            while let Some((place, put)) =
                puts.next_if(|(_, put)| (put.item, put.start) <= (take.item, take.end))
            {
                budget.spend(1)?;
                if put.item == take.item {
                    let available = if put.answered { &mut answered } else { &mut unknown };
                    available.push(place as u32);
                } else if put.answered {
                    matching.unused.push(place as u32);
                }
            }

            let put = answered.pop().or_else(|| unknown.pop());
            matching.of_take.push(put.unwrap_or(u32::MAX));
            if put.is_none() && excess.as_ref().is_none_or(|excess| take.end < excess.end) {
                excess = Some(Excess { take: number, end: take.end });
            }
        }

        matching.unused.append(&mut answered);
        let rest = puts.filter(|(_, put)| put.answered).map(|(place, _)| place as u32);
        matching.unused.extend(rest);
        Ok((matching, excess))
    }

    fn puts_of(&self, item: &T) -> &[Put<'a, T>] {
        let from = self.puts.partition_point(|put| put.item < item);
        let count = self.puts[from..].partition_point(|put| put.item == item);
        &self.puts[from..from + count]
    }

    fn takes_of(&self, item: &T) -> &[Take<'a, T>] {
        let from = self.takes.partition_point(|take| take.item < item);
        let count = self.takes[from..].partition_point(|take| take.item == item);
        &self.takes[from..from + count]
    }

    /// Returns all items that the answer of a drain shows.
    fn shown(&self, place: u32) -> &'a [T] {
        match self.calls[place as usize].answer.as_ref().map(|answer| &answer.ret) {
            Some(Ret::Items(items)) => items,
            _ => &[],
        }
    }

    /// Returns the calls that prove that an item was taken more often than it had been enqueued by
    /// then.
    fn excess_proof(
        &self,
        excess: &Excess,
        budget: &mut Budget<'_>,
    ) -> Result<BTreeSet<u32>, Halt> {
        let item = self.takes[excess.take].item;
        let started = |put: &&Put<'_, T>| put.start <= excess.end;
        let ended = |take: &&Take<'_, T>| take.end <= excess.end;
        let mut proof: BTreeSet<u32> =
            self.puts_of(item).iter().filter(started).filter_map(|put| put.place).collect();
        budget.spend(proof.len() as u64)?;
        let takes = self.takes_of(item).iter().filter(ended);
        let takes: BTreeSet<u32> = takes.map(|take| take.place).collect();

        // A last drain must find every item that is left, so it depends on more calls.
        if self.last.is_some_and(|last| takes.contains(&last.place)) {
            return self.calls_about(vec![item], budget);
        }

        for place in takes {
            proof.insert(place);
            // A drain also relies on the puts of the other items that it shows.
            for other in self.shown(place).iter().filter(|other| *other != item) {
                let puts = self.puts_of(other);
                budget.spend(1 + puts.len() as u64)?;
                proof.extend(puts.iter().filter_map(|put| put.place));
            }
        }
        Ok(proof)
    }

    /// Returns the proof of a lost item, or `None` if no item was lost.
    fn loss_proof(
        &self,
        matching: &Matching,
        last: LastDrain,
        budget: &mut Budget<'_>,
    ) -> Result<Option<BTreeSet<u32>>, Halt> {
        // An unknown drain may have taken any number of items, and an unknown dequeue one. So a
        // proof needs one more lost item than there are unknown dequeues.
        if !self.unknown_drains.is_empty() || matching.unused.len() <= self.unknown_dequeues.len() {
            return Ok(None);
        }
        let lost = matching.unused[..=self.unknown_dequeues.len()].iter();
        let mut items: Vec<&T> = lost.map(|put| self.puts[*put as usize].item).collect();
        items.dedup();
        items.extend(self.shown(last.place));
        let mut proof = self.calls_about(items, budget)?;
        proof.insert(last.place);
        Ok(Some(proof))
    }

    /// Returns all calls that may have enqueued or taken these items, or items that a drain
    /// returned together with them.
    fn calls_about(
        &self,
        mut items: Vec<&'a T>,
        budget: &mut Budget<'_>,
    ) -> Result<BTreeSet<u32>, Halt> {
        // A dequeue or drain of unknown outcome may have taken any item.
        let mut proof: BTreeSet<u32> =
            self.unknown_dequeues.iter().chain(&self.unknown_drains).copied().collect();
        let mut known: BTreeSet<&T> = items.iter().copied().collect();
        while let Some(item) = items.pop() {
            let puts = self.puts_of(item);
            let takes = self.takes_of(item);
            budget.spend(1 + (puts.len() + takes.len()) as u64)?;
            proof.extend(puts.iter().filter_map(|put| put.place));
            for take in takes {
                if !proof.insert(take.place) {
                    continue;
                }
                let shown = self.shown(take.place);
                budget.spend(shown.len() as u64)?;
                items.extend(shown.iter().filter(|other| known.insert(other)));
            }
        }
        Ok(proof)
    }

    /// Returns a legal order. Each call takes effect at its start, except that an item is taken no
    /// earlier than it is enqueued.
    fn order(&self, matching: &Matching, budget: &mut Budget<'_>) -> Result<Vec<u32>, Halt> {
        budget.spend(self.calls.len() as u64)?;
        let mut moments: Vec<u64> = self.calls.iter().map(|call| call.start).collect();
        let mut happened: Vec<bool> = self.calls.iter().map(|call| call.answer.is_some()).collect();
        for (take, put) in self.takes.iter().zip(&matching.of_take) {
            let put = &self.puts[*put as usize];
            let moment = &mut moments[take.place as usize];
            *moment = put.start.max(*moment);
            // Initial items have no call.
            if let Some(place) = put.place {
                happened[place as usize] = true;
            }
        }

        // At the same moment, enqueues come before dequeues.
        let rank = |place: u32| match self.calls[place as usize].op {
            Op::Enqueue(_) => 0,
            Op::Dequeue | Op::Drain => 1,
            Op::LastDrain => 2,
        };

        if let Some(last) = self.last {
            // Calls of unknown outcome took the lost items. They are placed right before the last
            // drain.
            let found_nothing = |call: &Call<UnorderedQueue<T>>| {
                call.answer.as_ref().is_some_and(|answer| answer.ret == Ret::Item(None))
            };
            let others = self.calls.iter().zip(&moments).filter(|(call, _)| !found_nothing(call));
            let latest = others.map(|(_, moment)| *moment).max().unwrap_or(last.start);
            moments[last.place as usize] = latest;
            for place in self.unknown_dequeues.iter().chain(&self.unknown_drains) {
                happened[*place as usize] = true;
                moments[*place as usize] = latest;
            }
        }

        let mut order: Vec<u32> =
            (0..self.calls.len() as u32).filter(|place| happened[*place as usize]).collect();
        sort::by_keys(&mut order, |place| (moments[*place as usize], rank(*place)));
        Ok(order)
    }
}
