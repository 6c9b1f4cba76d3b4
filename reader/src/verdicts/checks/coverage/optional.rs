//! Says whether a pass needs every class of a plan.

use faults::Round;
use records::plan::{Pacing, PlanRecord};

/// Returns whether the plan was drawn for `--faults all`. Only these rounds can be fast, and then have no pacing.
pub(super) fn is_of_all(plan: &PlanRecord) -> bool {
    let Pacing { may_omit, fits_classes, scales_rounds, .. } = plan.pacing;
    let is_drawn = plan.rounds.iter().any(|round| round.name != Round::WRITTEN);
    is_drawn && plan.swarm.is_empty() && (may_omit || !fits_classes && !scales_rounds)
}

/// Returns whether the user has named no class, so that one tested class suffices.
pub(super) fn are_optional(plan: &PlanRecord) -> bool {
    plan.pacing.may_omit || is_of_all(plan)
}

/// Returns whether the run goes on for classes that a pass does not need.
pub(super) fn are_awaited(plan: &PlanRecord) -> bool {
    is_of_all(plan) && plan.pacing.min_time.is_some()
}
