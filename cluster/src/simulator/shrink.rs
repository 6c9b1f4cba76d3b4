//! Shrinks a failing episode to the actions needed to reproduce the failure.
//!
//! Actions are removed in smaller and smaller groups (delta debugging, Zeller 1999). Each attempt
//! simulates the whole episode, and the caller decides whether it still fails. Because every link
//! and purpose has its own random stream, most of the episode stays the same.

use super::{Layers, Outcome, Plan, Timed, simulate_with};

/// Searches for the plan with the fewest actions for which `still` returns true. Returns the best
/// plan found within `runs` runs, and its outcome. Returns `None` if `still` is false for the
/// original plan.
pub fn shrink(
    plan: &Plan,
    runs: usize,
    still: impl FnMut(&Outcome) -> bool,
) -> Option<(Plan, Outcome)> {
    shrink_with(plan, Layers::default(), runs, still)
}

/// Like [`shrink()`], for an episode of [`simulate_with`].
pub fn shrink_with(
    plan: &Plan,
    layers: Layers,
    runs: usize,
    mut still: impl FnMut(&Outcome) -> bool,
) -> Option<(Plan, Outcome)> {
    let simulate = |plan: &Plan| simulate_with(plan, layers);
    let first = simulate(plan);
    if !still(&first) {
        return None;
    }
    let end = first.violation.as_ref().map_or(u64::MAX, |violation| violation.time);
    let before = |(time, _): &&Timed| *time <= end;
    let mut least: Vec<Timed> = first.actions.iter().filter(before).copied().collect();
    let cut = simulate(&Plan { actions: Some(least.clone()), ..plan.clone() });
    let mut left = runs.saturating_sub(2);
    let mut outcome = if still(&cut) {
        cut
    } else {
        least.clone_from(&first.actions);
        first
    };
    let mut pieces = 1;
    // First remove all actions at once, then halves, quarters and so on.
    while !least.is_empty() && left > 0 {
        let size = least.len().div_ceil(pieces);
        let mut start = 0;
        let mut smaller = false;
        while start < least.len() && left > 0 {
            let end = (start + size).min(least.len());
            let rest: Vec<Timed> = [&least[..start], &least[end..]].concat();
            let tried = simulate(&Plan { actions: Some(rest.clone()), ..plan.clone() });
            left -= 1;
            if still(&tried) {
                (least, outcome, smaller) = (rest, tried, true);
            } else {
                start = end;
            }
        }
        if size == 1 && !smaller {
            break;
        }
        pieces = if size == 1 { least.len().max(1) } else { pieces * 2 };
    }
    Some((Plan { actions: Some(least), ..plan.clone() }, outcome))
}
