//! Says in the check `coverage` whether the claims of the system's file were tested.
//!
//! A claim is tested when its classes are. Only `durable` needs more: a crash of all nodes that would have shown a loss.

use super::{Conditions, outages};
use crate::{Check, Doubt, Durability, Subject, Turn};
use faults::{PowerLoss, class_name};
use records::plan::{ClaimPlan, PlanRecord};

const NAME_CLASSES: &str = "to pass without testing this claim, name the classes in `--faults`";

/// Notes each claim as tested, or adds a doubt. The classes must have been judged before.
pub(super) fn judge(check: &mut Check, conditions: &Conditions<'_>, plan: &PlanRecord) {
    for claim in &plan.claims {
        let subject = Subject::claim(&claim.key);
        let text = |why: &str| format!("`{}` was not tested: {why}", claim.key);
        let has_tested = |class: &String| check.tested.contains(&Subject::Fault(class.clone()));
        let is_dropped = |class: &String| !conditions.facts.requested.contains(class);

        if let Some(why) = claim.why_untestable() {
            check.add_doubt(Doubt::untested(subject, why, NAME_CLASSES));
        } else if claim.key == ClaimPlan::DURABLE {
            let class = claim.classes.first().cloned();
            let why = text(outages::why_untested(conditions));
            if is_durable_tested(conditions, claim, plan) {
                check.tested.insert(subject);
            } else if conditions.properties.shows_lost_writes || plan.has_only_programs() {
                let doubt = Doubt::untested(subject, why, Doubt::MORE_TIME);
                check.add_doubt(doubt.with_turn(Turn::Round(class)));
            } else {
                check.add_doubt(Doubt::untested(subject, why, NAME_CLASSES));
            }
        } else if claim.classes.iter().any(is_dropped) {
            let why = text("the nodes sent each other nothing");
            check.add_doubt(Doubt::untested(subject, why, NAME_CLASSES));
        } else if claim.classes.iter().all(has_tested) {
            // Otherwise the untested class has a doubt of its own.
            check.tested.insert(subject);
        }
    }
}

/// Returns whether the run has `class` for the claim `durable`, and has tested that claim. A power loss need not have
/// dropped anything for that, because a correct server may have synced all its data.
pub(super) fn is_proven_by(conditions: &Conditions<'_>, class: &str) -> bool {
    let mut claims = conditions.plan.iter().flat_map(|plan| &plan.claims);
    class == class_name::POWER_LOSS
        && claims.any(|claim| claim.key == ClaimPlan::DURABLE)
        && conditions.receipts.iter().any(PowerLoss::found_all_synced)
        && outages::tested_durability(conditions) == Durability::PowerLoss
}

fn is_durable_tested(conditions: &Conditions<'_>, claim: &ClaimPlan, plan: &PlanRecord) -> bool {
    // Only the user's programs know what they have written and read.
    if plan.has_only_programs() {
        return conditions.outages().any(|outage| claim.classes.contains(&outage.fault));
    }
    match outages::tested_durability(conditions) {
        Durability::PowerLoss => true,
        Durability::Crash => claim.classes == [class_name::KILL],
        Durability::Untested => false,
    }
}
