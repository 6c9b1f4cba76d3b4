//! Shrinks a failing episode to the actions needed to reproduce the failure.
//!
//! Actions are removed in smaller and smaller groups (delta debugging, Zeller 1999). Each attempt
//! simulates the whole episode, and the caller decides whether it still fails. Because every link
//! and purpose has its own random stream, most of the episode stays the same.

use super::{Layers, Outcome, Plan, Timed, simulate_with};

/// Searches for the plan with the fewest actions for which `still_fails` returns true. Returns the
/// best plan found within `runs` runs, and its outcome. Returns `None` if `still_fails` is false
/// for the original plan.
pub fn shrink(
    plan: &Plan,
    runs: usize,
    still_fails: impl FnMut(&Outcome) -> bool,
) -> Option<(Plan, Outcome)> {
    shrink_with(plan, Layers::default(), runs, still_fails)
}

/// Like [`shrink()`], for an episode of [`simulate_with`].
pub fn shrink_with(
    plan: &Plan,
    layers: Layers,
    runs: usize,
    mut still_fails: impl FnMut(&Outcome) -> bool,
) -> Option<(Plan, Outcome)> {
    let simulate = |plan: &Plan| simulate_with(plan, layers);
    let first = simulate(plan);
    if !still_fails(&first) {
        return None;
    }
    // Try without the actions that follow the violation.
    let end = first.violation.as_ref().map_or(u64::MAX, |violation| violation.time);
    let before = |(time, _): &&Timed| *time <= end;
    let mut kept: Vec<Timed> = first.actions.iter().filter(before).copied().collect();
    let cut = simulate(&Plan { actions: Some(kept.clone()), ..plan.clone() });
    // The original plan and the shortened one have taken a run each.
    let mut runs_left = runs.saturating_sub(2);
    let mut outcome = if still_fails(&cut) {
        cut
    } else {
        kept.clone_from(&first.actions);
        first
    };
    let mut pieces = 1;
    // First remove all actions at once, then halves, quarters and so on.
    while !kept.is_empty() && runs_left > 0 {
        let size = kept.len().div_ceil(pieces);
        let mut start = 0;
        let mut has_shrunk = false;
        while start < kept.len() && runs_left > 0 {
            let end = (start + size).min(kept.len());
            let rest: Vec<Timed> = [&kept[..start], &kept[end..]].concat();
            let tried = simulate(&Plan { actions: Some(rest.clone()), ..plan.clone() });
            runs_left -= 1;
            if still_fails(&tried) {
                kept = rest;
                outcome = tried;
                has_shrunk = true;
            } else {
                start = end;
            }
        }
        if size == 1 && !has_shrunk {
            break;
        }
        pieces = if size == 1 { kept.len().max(1) } else { pieces * 2 };
    }
    Some((Plan { actions: Some(kept), ..plan.clone() }, outcome))
}
