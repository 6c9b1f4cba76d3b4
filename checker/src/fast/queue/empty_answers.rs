//! Guesses when the queue was empty, for each dequeue that returned null.

use super::timeline::{Step, StepKind, Timeline};
use crate::{Budget, Halt};

/// A call that found the queue empty: a dequeue that returned null, or a drain after it took all
/// items.
pub(super) struct EmptyAnswer {
    pub(super) step: u32,
    /// The queue is assumed to be empty right after the event at this position.
    pub(super) at: u32,
}

/// Chooses a time within each dequeue that returned null. The choice minimizes the number of items
/// that calls of unknown outcome must have taken, and then the number of open dequeues that must
/// have taken effect.
pub(super) fn guess_empty_times(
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
        let Step { kind, start, .. } = timeline.steps[*step as usize];
        if kind != StepKind::Empty || !is_end {
            continue;
        }
        budget.spend(u64::from(now - start))?;
        let cost = |at: u32| costs[at as usize];
        let best = (start..now).min_by_key(|at| (cost(*at), std::cmp::Reverse(*at)));
        // Reuse the moment of the previous null answer if it lies within this dequeue and costs no
        // more.
        let missing_at = |at: u32| cost(at).0;
        let at = match (last, best) {
            (Some(last), Some(best)) if last >= start && missing_at(last) <= missing_at(best) => {
                last
            }
            _ => best.unwrap_or(start),
        };
        answers.push(EmptyAnswer { step: *step, at });
        last = Some(at);
    }
    Ok(answers)
}

/// Returns, for each event, the cost of assuming that the queue is empty after it: the number of
/// items that no known dequeue can have taken, and the number that no ended dequeue took.
fn costs_of_being_empty(
    timeline: &Timeline,
    items: usize,
    budget: &mut Budget<'_>,
) -> Result<Vec<(i64, i64)>, Halt> {
    // For each item, its ended puts minus its started takes. `missing` sums the positive balances,
    // and `inside` is the number of all ended puts minus all ended takes.
    let mut balance = vec![0_i64; items];
    let mut missing = 0;
    let mut inside = 0;
    let mut costs: Vec<(i64, i64)> = Vec::with_capacity(timeline.events.len());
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
        costs.push((missing, inside));
    }
    Ok(costs)
}
