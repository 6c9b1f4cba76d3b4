//! Finds a legal order of a queue in which equal items are enqueued more than once.
//!
//! The search goes through the starts and ends in order, and takes items out as late as possible.
//! When the dequeue of an item ends and no enqueue has been chosen for it, one is chosen now. All
//! items that were certainly enqueued before the chosen one have to be dequeued first, by dequeues
//! that have started. Removing more items now would not help, because more dequeues are available
//! later.
//!
//! Two choices are made without loss of generality, because the calls can be exchanged in any legal
//! order. Among the started dequeues of an item, the search takes the one that ends first. Among
//! enqueues of an item that have the same predecessors, the search also takes the one that ends
//! first. The other choices are guesses:
//!
//! - Of two enqueues, one may end earlier while the other has fewer enqueues before it. The search
//!   then has to guess which to take. It prefers the one for which the fewest calls of unknown
//!   outcome must have happened, because later items may need those calls.
//! - For a dequeue that returned null, the search has to guess the moment at which the queue was
//!   empty.
//!
//! A guess may turn out to be wrong hundreds of calls later. The search then backtracks to a call
//! that involved the stuck items, and chooses again at random, with a fixed seed. It gives up after
//! many failures, and never reports that a history is illegal.
//!
//! This file chooses and undoes removals. `backtracking` drives the search, and `linearize` builds
//! the order.

mod backtracking;
mod linearize;

use super::timeline::{NO_END, Operations, QueueStep, StepKind, Timeline};
use crate::{Budget, Halt};

/// The backtracking limit per call of the history.
const FAILURES_PER_CALL: u64 = 4;
/// The total backtracking limit.
const MOST_FAILURES: u64 = 30_000;
/// How many times to backtrack before the first restart.
const FIRST_FAILURES: u64 = 500;
/// The maximum number of items to remove at once in order to reach a given item or empty the queue.
const MAX_ITEMS_REMOVED_AT_ONCE: usize = 1_000;

/// An item that left the queue, or a call that found the queue empty.
#[derive(Clone, Copy, Debug)]
enum Removal {
    Taken {
        put: u32,
        take: u32,
    },
    /// Taken by a dequeue of unknown outcome.
    TakenByUnknown {
        put: u32,
    },
    /// Taken by the next drain of unknown outcome.
    Drained {
        put: u32,
    },
    /// A drain of unknown outcome, after the items that it took.
    UnknownDrain {
        drain: u32,
    },
    FoundEmpty {
        empty: u32,
    },
}

/// Enqueues or dequeues, grouped by item. For each item, `used` is the length of the prefix of its
/// list that is known to be used.
struct ByItem {
    steps: Vec<Vec<u32>>,
    used: Vec<u32>,
}

impl ByItem {
    fn new(items: usize) -> Self {
        Self { steps: vec![Vec::new(); items], used: vec![0; items] }
    }

    fn push(&mut self, item: u32, step: u32) -> u32 {
        let steps = &mut self.steps[item as usize];
        steps.push(step);
        steps.len() as u32 - 1
    }

    /// Returns the steps of an item, skipping the used prefix.
    fn unused(&mut self, item: u32, is_used: &[bool]) -> &[u32] {
        let steps = &self.steps[item as usize];
        let used = &mut self.used[item as usize];
        while steps.get(*used as usize).is_some_and(|step| is_used[*step as usize]) {
            *used += 1;
        }
        &steps[*used as usize..]
    }

    fn mark_unused_from(&mut self, item: u32, rank: u32) {
        let used = &mut self.used[item as usize];
        *used = rank.min(*used);
    }
}

/// A pseudo-random generator with a fixed seed.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 =
            self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % bound.max(1)
    }

    fn percent(&mut self, percent: u64) -> bool {
        self.below(100) < percent
    }
}

/// The state of the search for a legal order.
struct MatchSearch<'a> {
    steps: &'a [QueueStep],
    is_used: Vec<bool>,
    /// For each enqueue or dequeue, its index in the list of its item (see [`ByItem`]).
    rank: Vec<u32>,
    /// For each enqueue, its index in `by_end`.
    rank_by_end: Vec<u32>,
    /// The completed enqueues, sorted by start.
    puts: ByItem,
    /// The enqueues of unknown outcome, sorted by start.
    unknown_puts: ByItem,
    takes: ByItem,
    /// All completed enqueues sorted by end, stored as if they were all of the same item.
    by_end: ByItem,
    unknown_takes: Vec<u32>,
    unknown_drains: Vec<u32>,
    used_takes: usize,
    used_drains: usize,
    /// The removals so far, each with its position in the timeline.
    trail: Vec<(u32, Removal)>,
    /// For each item, the number of the last failure that involved it.
    last_failure: Vec<u64>,
    failures: u64,
    /// The number of restarts.
    attempt: u64,
}

/// Returns the indices of all calls that happened, in an order that the caller still has to check.
/// `None` if no order was found.
pub(super) fn order(
    operations: &Operations,
    timeline: &Timeline,
    budget: &mut Budget<'_>,
) -> Result<Option<Vec<u32>>, Halt> {
    let mut search = MatchSearch::new(operations.items, timeline, budget)?;
    let most_failures = MOST_FAILURES.min(FAILURES_PER_CALL * timeline.steps.len() as u64 + 16);
    for attempt in 0.. {
        search.attempt = attempt;
        let failures = search.failures;
        if failures >= most_failures {
            break;
        }
        // Restart after a number of failures, because some attempts get stuck.
        let before_restart = FIRST_FAILURES << (attempt / 2).min(8);
        if search.run(timeline, most_failures.min(failures + before_restart), budget)? {
            return Ok(Some(search.calls(operations)));
        }
        search.undo(0);
    }
    Ok(None)
}

impl<'a> MatchSearch<'a> {
    fn new(items: usize, timeline: &'a Timeline, budget: &mut Budget<'_>) -> Result<Self, Halt> {
        let steps = &timeline.steps;
        let mut search = Self {
            steps,
            is_used: vec![false; steps.len()],
            rank: vec![0; steps.len()],
            rank_by_end: vec![0; steps.len()],
            puts: ByItem::new(items),
            unknown_puts: ByItem::new(items),
            takes: ByItem::new(items),
            by_end: ByItem::new(1),
            unknown_takes: Vec::new(),
            unknown_drains: Vec::new(),
            used_takes: 0,
            used_drains: 0,
            trail: Vec::with_capacity(steps.len()),
            last_failure: vec![0; items],
            failures: 0,
            attempt: 0,
        };

        for &(step, is_end) in &timeline.events {
            budget.spend(1)?;
            let place = step as usize;
            match (steps[place].kind, is_end) {
                (StepKind::Put(_), true) => search.rank_by_end[place] = search.by_end.push(0, step),
                // Only enqueues are listed by their end, and an empty answer needs no list.
                (_, true) | (StepKind::Empty, _) => {}
                (StepKind::Put(item), false) => {
                    let puts = match steps[place].end {
                        NO_END => &mut search.unknown_puts,
                        _ => &mut search.puts,
                    };
                    search.rank[place] = puts.push(item, step);
                }
                (StepKind::Take(item), false) => search.rank[place] = search.takes.push(item, step),
                (StepKind::UnknownTake, false) => search.unknown_takes.push(step),
                (StepKind::UnknownDrain, false) => search.unknown_drains.push(step),
            }
        }
        Ok(search)
    }

    /// Returns the item of an enqueue or a dequeue.
    fn item(&self, step: u32) -> u32 {
        match self.steps[step as usize].kind {
            StepKind::Put(item) | StepKind::Take(item) => item,
            StepKind::Empty | StepKind::UnknownTake | StepKind::UnknownDrain => 0,
        }
    }

    /// Returns the enqueues that completed before a position, if their items are still in the
    /// queue. `None` if there are too many.
    fn enqueued_before(
        &mut self,
        position: u32,
        budget: &mut Budget<'_>,
    ) -> Result<Option<Vec<u32>>, Halt> {
        let mut before = Vec::new();
        for put in self.by_end.unused(0, &self.is_used) {
            budget.spend(1)?;
            if self.steps[*put as usize].end >= position {
                break;
            }
            if !self.is_used[*put as usize] {
                if before.len() == MAX_ITEMS_REMOVED_AT_ONCE {
                    return Ok(None);
                }
                before.push(*put);
            }
        }
        Ok(Some(before))
    }

    /// Finds a dequeue for each of these enqueues. Also returns how many of the dequeues have an
    /// unknown outcome. `None` if too few dequeues have started.
    ///
    /// Each item gets its unused dequeue that ends first, other than `reserved_take`, or else a
    /// dequeue of unknown outcome.
    fn find_dequeues(
        &mut self,
        now: u32,
        puts: &[u32],
        reserved_take: u32,
        budget: &mut Budget<'_>,
    ) -> Result<Option<(usize, Vec<Removal>)>, Halt> {
        let started = |step: &u32| self.steps[*step as usize].start <= now;
        let unknown_available = self.unknown_takes.partition_point(started) - self.used_takes;
        let mut unknown_used = 0;
        let mut chosen = vec![reserved_take];
        let mut removals = Vec::with_capacity(puts.len());

        for put in puts {
            let mut first_to_end: Option<u32> = None;
            for take in self.takes.unused(self.item(*put), &self.is_used) {
                budget.spend(1)?;
                let step = &self.steps[*take as usize];
                if step.start > now {
                    break;
                }
                let sooner =
                    first_to_end.is_none_or(|first| step.end < self.steps[first as usize].end);
                if sooner && !self.is_used[*take as usize] && !chosen.contains(take) {
                    first_to_end = Some(*take);
                }
            }

            match first_to_end {
                Some(take) => {
                    chosen.push(take);
                    removals.push(Removal::Taken { put: *put, take });
                }
                None if unknown_used < unknown_available => {
                    unknown_used += 1;
                    removals.push(Removal::TakenByUnknown { put: *put });
                }
                None => return Ok(None),
            }
        }
        Ok(Some((unknown_used, removals)))
    }

    /// Matches a dequeue to an enqueue when the dequeue ends, unless it is already matched. Returns
    /// false if no enqueue is possible. Prefers the enqueue that uses the fewest calls of unknown
    /// outcome, then the first to end. With a chance of `random_percent`, its cost is random.
    fn match_dequeue(
        &mut self,
        now: u32,
        take: u32,
        random_percent: u64,
        random: &mut Random,
        budget: &mut Budget<'_>,
    ) -> Result<bool, Halt> {
        if self.is_used[take as usize] {
            return Ok(true);
        }

        let item = self.item(take);
        // The cheapest choice so far: its cost, its enqueue, and the removals of its *blockers*,
        // which are the items that were certainly enqueued earlier.
        let mut best: Option<((usize, u64), u32, Vec<Removal>)> = None;
        let mut fewest_blockers = Vec::new();
        for put in self.choices(now, item, budget)? {
            let Some(blockers) = self.enqueued_before(self.steps[put as usize].start, budget)?
            else {
                continue;
            };
            if let Some((unknown, removals)) = self.find_dequeues(now, &blockers, take, budget)? {
                let cost = match random.percent(random_percent) {
                    true => (0, random.below(u64::from(now))),
                    false => self.cost_of_match(put, unknown),
                };
                if best.as_ref().is_none_or(|(best_cost, ..)| cost < *best_cost) {
                    best = Some((cost, put, removals));
                }
            } else if fewest_blockers.is_empty() || blockers.len() < fewest_blockers.len() {
                fewest_blockers = blockers;
            }
        }

        let Some((_, put, removals)) = best else {
            if self.use_unknown_drain(now, budget)? {
                // The drain has changed the queue, so try again, this time without a random choice.
                return self.match_dequeue(now, take, 0, random, budget);
            }
            self.blame(&[take]);
            self.blame(&fewest_blockers);
            return Ok(false);
        };

        for removal in removals {
            self.remove(now, removal);
        }
        self.remove(now, Removal::Taken { put, take });
        Ok(true)
    }

    /// Returns the number of calls of unknown outcome that taking `put` uses, and the end of `put`
    /// to break ties. The enqueue itself counts only in every second attempt.
    fn cost_of_match(&self, put: u32, unknown_takes: usize) -> (usize, u64) {
        let end = self.steps[put as usize].end;
        let spares_enqueues = self.attempt.is_multiple_of(2);
        (unknown_takes + usize::from(end == NO_END && spares_enqueues), u64::from(end))
    }

    /// Marks the items of these steps with the number that `run` is about to give this failure.
    fn blame(&mut self, steps: &[u32]) {
        for &step in steps {
            let item = self.item(step);
            self.last_failure[item as usize] = self.failures + 1;
        }
    }

    /// Returns the enqueues of an item that its next dequeue could have taken.
    fn choices(&mut self, now: u32, item: u32, budget: &mut Budget<'_>) -> Result<Vec<u32>, Halt> {
        let mut choices = Vec::new();
        // An enqueue that started after another unused one had ended is behind that one in the queue.
        let mut first_end = now;
        for put in self.puts.unused(item, &self.is_used) {
            budget.spend(1)?;
            let step = &self.steps[*put as usize];
            if step.start > first_end {
                break;
            }
            if !self.is_used[*put as usize] {
                first_end = first_end.min(step.end);
                choices.push(*put);
            }
        }
        // Enqueues of unknown outcome never end, so the first to start is as good as any later one.
        let unknown = self.unknown_puts.unused(item, &self.is_used).first();
        choices.extend(unknown.filter(|put| self.steps[**put as usize].start < now));
        Ok(choices)
    }

    /// Removes all items that are certainly in the queue, because a dequeue returned null. Returns
    /// false if too few dequeues have started to take them.
    fn remove_all(&mut self, now: u32, budget: &mut Budget<'_>) -> Result<bool, Halt> {
        let Some(before) = self.enqueued_before(now + 1, budget)? else { return Ok(false) };
        if let Some((_, removals)) = self.find_dequeues(now, &before, u32::MAX, budget)? {
            removals.into_iter().for_each(|removal| self.remove(now, removal));
            return Ok(true);
        }
        if self.use_unknown_drain(now, budget)? {
            return Ok(true);
        }
        self.blame(&before);
        Ok(false)
    }

    /// Lets a drain of unknown outcome take all items that are certainly in the queue. Returns
    /// false if no unused drain has started.
    fn use_unknown_drain(&mut self, now: u32, budget: &mut Budget<'_>) -> Result<bool, Halt> {
        let next = self.unknown_drains.get(self.used_drains).copied();
        let Some(drain) = next.filter(|drain| self.steps[*drain as usize].start <= now) else {
            return Ok(false);
        };
        let Some(before) = self.enqueued_before(now + 1, budget)? else { return Ok(false) };
        before.into_iter().for_each(|put| self.remove(now, Removal::Drained { put }));
        self.remove(now, Removal::UnknownDrain { drain });
        Ok(true)
    }

    fn remove(&mut self, now: u32, removal: Removal) {
        match removal {
            Removal::Taken { put, take } => {
                self.is_used[put as usize] = true;
                self.is_used[take as usize] = true;
            }
            Removal::TakenByUnknown { put } => {
                self.is_used[put as usize] = true;
                self.used_takes += 1;
            }
            Removal::Drained { put } => self.is_used[put as usize] = true,
            Removal::UnknownDrain { .. } => self.used_drains += 1,
            Removal::FoundEmpty { .. } => {}
        }
        self.trail.push((now, removal));
    }

    /// Reverts all removals at this position or later.
    fn undo(&mut self, position: u32) {
        while let Some((_, removal)) = self.trail.pop_if(|(at, _)| *at >= position) {
            match removal {
                Removal::Taken { put, take } => {
                    self.put_back(put);
                    self.is_used[take as usize] = false;
                    self.takes.mark_unused_from(self.item(take), self.rank[take as usize]);
                }
                Removal::TakenByUnknown { put } => {
                    self.put_back(put);
                    self.used_takes -= 1;
                }
                Removal::Drained { put } => self.put_back(put),
                Removal::UnknownDrain { .. } => self.used_drains -= 1,
                Removal::FoundEmpty { .. } => {}
            }
        }
    }

    fn put_back(&mut self, put: u32) {
        self.is_used[put as usize] = false;
        let item = self.item(put);
        let rank = self.rank[put as usize];
        if self.steps[put as usize].end == NO_END {
            return self.unknown_puts.mark_unused_from(item, rank);
        }
        self.puts.mark_unused_from(item, rank);
        self.by_end.mark_unused_from(0, self.rank_by_end[put as usize]);
    }
}
