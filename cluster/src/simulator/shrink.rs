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
///
/// Returns the smallest failing plan found in about `runs` simulations, with its outcome, or `None`
/// if `plan` itself does not fail.
pub fn shrink_with(
    plan: &Plan,
    layers: Layers,
    runs: usize,
    mut still_fails: impl FnMut(&Outcome) -> bool,
) -> Option<(Plan, Outcome)> {
    let simulate = |plan: &Plan| simulate_with(plan, layers);
    let original = simulate(plan);
    if !still_fails(&original) {
        return None;
    }
    // Try without the actions that follow the violation.
    let end = original.violation.as_ref().map_or(u64::MAX, |violation| violation.time);
    let precedes_violation = |(time, _): &&Timed| *time <= end;
    let mut kept: Vec<Timed> =
        original.actions.iter().filter(precedes_violation).copied().collect();
    let shortened = simulate(&Plan { actions: Some(kept.clone()), ..plan.clone() });
    // The original plan and the shortened one have taken a run each.
    let mut runs_left = runs.saturating_sub(2);
    let mut outcome = if still_fails(&shortened) {
        shortened
    } else {
        kept.clone_from(&original.actions);
        original
    };
    let mut groups = 1;
    // First remove all actions at once, then halves, quarters and so on.
    while !kept.is_empty() && runs_left > 0 {
        let group_size = kept.len().div_ceil(groups);
        let mut start = 0;
        let mut has_shrunk = false;
        while start < kept.len() && runs_left > 0 {
            let end = (start + group_size).min(kept.len());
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
        // Passes over single actions are repeated until one of them removes nothing.
        if group_size == 1 && !has_shrunk {
            break;
        }
        groups = if group_size == 1 { kept.len().max(1) } else { groups * 2 };
    }
    Some((Plan { actions: Some(kept), ..plan.clone() }, outcome))
}
