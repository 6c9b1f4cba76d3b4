//! Guesses when the queue was empty, for each dequeue that returned null.

use super::timeline::{QueueStep, StepKind, Timeline};
use crate::{Budget, Halt};
use std::ops::Range;

/// A call that found the queue empty: a dequeue that returned null, or a drain after it took all
/// items.
struct EmptyAnswer {
    step: u32,
    /// The queue is assumed to be empty right after the event at this position.
    at: u32,
}

/// The guesses of when the queue was empty, indexed by position in the timeline.
pub(super) struct EmptyTimes {
    answers: Vec<EmptyAnswer>,
    /// For each position, the indices of the answers that are assumed to take effect there.
    by_position: Vec<Vec<u32>>,
}

impl EmptyTimes {
    /// Makes the first guesses.
    pub(super) fn new(
        timeline: &Timeline,
        items: usize,
        budget: &mut Budget<'_>,
    ) -> Result<Self, Halt> {
        let answers = guess_empty_times(timeline, items, budget)?;
        let mut by_position: Vec<Vec<u32>> = vec![Vec::new(); timeline.events.len()];
        for (number, answer) in (0..).zip(&answers) {
            by_position[answer.at as usize].push(number);
        }
        Ok(Self { answers, by_position })
    }

    /// Returns the steps that are assumed to find the queue empty at a position.
    pub(super) fn steps_at(&self, position: u32) -> impl Iterator<Item = u32> {
        let numbers = self.by_position[position as usize].iter();
        numbers.map(|number| self.answers[*number as usize].step)
    }

    /// Moves some of the guesses in or shortly after the positions that the search has to redo.
    /// Each goes to a random position within its call, but not before the `redone` positions.
    pub(super) fn guess_again(
        &mut self,
        redone: Range<u32>,
        steps: &[QueueStep],
        random_below: &mut dyn FnMut(u64) -> u64,
    ) {
        const MARGIN: u32 = 100;
        const MOVED_PERCENT: u64 = 30;
        let nearby = redone.start..redone.end + MARGIN;
        for (number, answer) in (0..).zip(&mut self.answers) {
            if nearby.contains(&answer.at) && random_below(100) < MOVED_PERCENT {
                let QueueStep { start, end, .. } = steps[answer.step as usize];
                let from = start.max(redone.start);
                self.by_position[answer.at as usize].retain(|other| *other != number);
                answer.at = from + random_below(u64::from(end - from)) as u32;
                self.by_position[answer.at as usize].push(number);
            }
        }
    }
}

/// Chooses a time within each dequeue that returned null. The choice minimizes the number of items
/// that calls of unknown outcome must have taken, and then the number of open dequeues that must
/// have taken effect.
fn guess_empty_times(
    timeline: &Timeline,
    items: usize,
    budget: &mut Budget<'_>,
) -> Result<Vec<EmptyAnswer>, Halt> {
    if !timeline.steps.iter().any(|step| step.kind == StepKind::Empty) {
        return Ok(Vec::new());
    }

    let costs = costs_of_being_empty(timeline, items, budget)?;
    let mut answers = Vec::new();
    let mut last: Option<u32> = None;
    for (now, (step, is_end)) in (0_u32..).zip(&timeline.events) {
        let QueueStep { kind, start, .. } = timeline.steps[*step as usize];
        if kind != StepKind::Empty || !is_end {
            continue;
        }

        budget.spend(u64::from(now - start))?;
        let cost = |at: u32| costs[at as usize];
        let latest_cheapest = (start..now).min_by_key(|at| (cost(*at), std::cmp::Reverse(*at)));

        // Reuse the moment of the previous null answer if it lies within this dequeue and costs no
        // more.
        let mut at = latest_cheapest.unwrap_or(start);
        if let Some(last) = last
            && last >= start
            && cost(last).missing <= cost(at).missing
        {
            at = last;
        }

        answers.push(EmptyAnswer { step: *step, at });
        last = Some(at);
    }
    Ok(answers)
}

/// The cost of assuming that the queue is empty at some moment. The fields compare in order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct EmptinessCost {
    /// The number of items that no known dequeue can have taken.
    missing: i64,
    /// The number of items that no ended dequeue took.
    inside: i64,
}

/// Returns, for each event, the cost of assuming that the queue is empty after it.
fn costs_of_being_empty(
    timeline: &Timeline,
    items: usize,
    budget: &mut Budget<'_>,
) -> Result<Vec<EmptinessCost>, Halt> {
    // For each item, its ended puts minus its started takes. `missing` sums the positive balances,
    // and `inside` is the number of all ended puts minus all ended takes.
    let mut balance = vec![0_i64; items];
    let mut missing = 0;
    let mut inside = 0;
    let mut costs = Vec::with_capacity(timeline.events.len());

    for (step, is_end) in &timeline.events {
        budget.spend(1)?;
        match (timeline.steps[*step as usize].kind, is_end) {
            (StepKind::Put(item), true) => {
                balance[item as usize] += 1;
                missing += i64::from(balance[item as usize] > 0);
                inside += 1;
            }
            (StepKind::Take(item), false) => {
                missing -= i64::from(balance[item as usize] > 0);
                balance[item as usize] -= 1;
            }
            (StepKind::Take(_), true) => inside -= 1,
            _ => {}
        }
        costs.push(EmptinessCost { missing, inside });
    }
    Ok(costs)
}
