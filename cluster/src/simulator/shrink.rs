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
    let mut outcome = simulate_with(plan, layers);
    if !still_fails(&outcome) {
        return None;
    }

    let all_actions = outcome.actions.clone();
    let end = outcome.violation.as_ref().map_or(u64::MAX, |violation| violation.time);
    let mut until_violation = all_actions.clone();
    until_violation.retain(|(time, _)| *time <= end);

    // `outcome` is always that of the last run that failed.
    let mut fails_with = |actions: &[Timed]| {
        let tried =
            simulate_with(&Plan { actions: Some(actions.to_vec()), ..plan.clone() }, layers);
        let fails = still_fails(&tried);
        if fails {
            outcome = tried;
        }
        fails
    };

    let failing = if fails_with(&until_violation) { until_violation } else { all_actions };
    // The original plan and the shortened plan have taken a run each.
    let kept = needed_actions(failing, runs.saturating_sub(2), &mut fails_with);
    Some((Plan { actions: Some(kept), ..plan.clone() }, outcome))
}

/// Removes groups of actions as long as the episode `fails_with` the rest, and returns that rest.
/// First tries to remove all actions at once, then halves, quarters and so on.
fn needed_actions(
    mut kept: Vec<Timed>,
    mut runs_left: usize,
    fails_with: &mut dyn FnMut(&[Timed]) -> bool,
) -> Vec<Timed> {
    let mut groups = 1;
    while !kept.is_empty() && runs_left > 0 {
        let group_size = kept.len().div_ceil(groups);
        let mut start = 0;
        let mut has_shrunk = false;
        while start < kept.len() && runs_left > 0 {
            let end = (start + group_size).min(kept.len());
            let rest: Vec<Timed> = [&kept[..start], &kept[end..]].concat();
            runs_left -= 1;
            if fails_with(&rest) {
                kept = rest;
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
    kept
}
