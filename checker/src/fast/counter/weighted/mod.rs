//! Checks counters with adds of different amounts.
//!
//! Finding the adds that a read has counted is a subset-sum problem, so no fast algorithm decides
//! every such history. Incomplete algorithms decide most histories in practice:
//!
//! - `bounds` finds most illegal histories. It derives limits for the value of each read, and for
//!   the difference between any two reads, from the adds that must and may have been counted.
//!   `bounds` treats an add as if a fraction of it could be counted. That makes little difference
//!   if the amounts are small or many adds are open.
//! - `beam` searches for a legal order of a counter that only grows. It has two strategies. `order`
//!   is fast with few clients or small amounts. `guided` first estimates what later reads need,
//!   which saves time if there are many clients.
//! - `walk` searches for a legal order of other counters. Their values do not determine the order of
//!   the reads, so `beam` does not apply.
//!
//! An order is replayed before it is reported, so correctness does not depend on the heuristics.
//!
//! If none of these algorithms decides, the general search takes over.

mod beam;
mod beliefs;
mod bounds;
mod cheapest;
mod gaps;
mod guided;
mod history;
mod order;
mod subsets;
#[cfg(test)]
mod tests;
mod trail;
mod walk;

pub(super) use history::{Add, History, Read, UNENDED};

use super::NAME;
use crate::{Budget, Finding, Halt};

/// The step limit for the search for a legal order: a few seconds for thousands of calls. Searching
/// longer seldom helps, and the general search needs time too.
const STEPS: u64 = 100_000_000;
/// The step limit for the first attempt of `order`. That attempt usually needs less than half of
/// the limit.
const QUICK_STEPS: u64 = 20_000_000;
/// Extra steps per call, added to `STEPS` and `QUICK_STEPS`.
const STEPS_PER_CALL: u64 = 2_000;

/// Checks a history with adds of different amounts, or declines it.
pub(super) fn weighted(mut history: History, budget: &mut Budget<'_>) -> Result<Finding, Halt> {
    if let Some(calls) = bounds::conflict(&history, budget)? {
        return Ok(Finding::Illegal { by: NAME, calls });
    }

    // A counter that only shrinks is checked as one that only grows.
    if history.adds.iter().all(|add| add.amount <= 0) {
        history.negate();
    }
    let grows = history.adds.iter().all(|add| add.amount >= 0);
    let calls = (history.adds.len() + history.reads.len()) as u64;

    // The searches to try in turn, each with its allowance of steps.
    let attempts: &[(OrderSearchFn, u64)] = match grows {
        true => &[(order::find, QUICK_STEPS), (guided::find, STEPS), (order::find, STEPS)],
        false => &[(walk::find_due, STEPS / 2), (walk::find, STEPS)],
    };
    let mut found = None;
    for (find, steps) in attempts {
        found = attempt(*find, *steps, &history, budget)?;
        if found.is_some() {
            break;
        }
    }

    // Release the memory of the searches, and pay for checking the order.
    budget.hold(0)?;
    budget.spend(calls)?;
    Ok(match found {
        Some(order) if history.is_legal(&order) => Finding::Legal { by: NAME, order },
        _ => Finding::Declined(
            "the adds have different amounts, and no combination of them was found that explains all reads",
        ),
    })
}

/// An algorithm that looks for a legal order.
type OrderSearchFn = fn(&History, &mut Budget<'_>) -> Result<Option<Vec<u32>>, Halt>;

/// Runs `find` for at most `steps` steps, plus `STEPS_PER_CALL` per call.
fn attempt(
    find: OrderSearchFn,
    steps: u64,
    history: &History,
    budget: &mut Budget<'_>,
) -> Result<Option<Vec<u32>>, Halt> {
    let calls = (history.adds.len() + history.reads.len()) as u64;
    match budget.at_most(steps + STEPS_PER_CALL * calls, |budget| find(history, budget)) {
        // Either the limit for this search is reached, or the whole budget is spent. In the second
        // case the next `budget.spend` reports it.
        Err(Halt::Steps | Halt::Bytes) => Ok(None),
        found => found,
    }
}
