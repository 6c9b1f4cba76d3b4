//! Says in the check `coverage` whether the claims of the system's file were tested.
//!
//! A claim is tested when its classes are. Only `durable` needs more: a crash of all nodes that would have shown a loss.

use super::{Conditions, outages};
use crate::verdicts::{Check, Doubt, Durability, Subject, Turn};
use faults::class_name;
use records::plan::{ClaimPlan, PlanRecord};

const NAME_CLASSES: &str = "to pass without testing this claim, name the classes in `--faults`";

/// Notes each claim as tested, or adds a doubt. The classes must have been judged before.
pub(super) fn judge(check: &mut Check, conditions: &Conditions<'_>, plan: &PlanRecord) {
    for claim in &plan.claims {
        let subject = Subject::claim(&claim.key);
        let has_tested = |class: &String| check.tested.contains(&Subject::Fault(class.clone()));

        if let Some(why) = claim.why_untestable() {
            check.add_doubt(Doubt::untested(subject, why, NAME_CLASSES));
        } else if claim.key == ClaimPlan::DURABLE && !plan.has_only_programs() {
            judge_durable(check, conditions, claim);
        } else if claim.classes.iter().all(has_tested) {
            // Otherwise the untested class has a doubt of its own.
            check.tested.insert(subject);
        }
    }
}

fn judge_durable(check: &mut Check, conditions: &Conditions<'_>, claim: &ClaimPlan) {
    let subject = Subject::claim(&claim.key);
    let class = claim.classes.first().cloned();
    let needs_power_loss = class.as_deref() == Some(class_name::POWER_LOSS);
    let is_tested = match outages::tested_durability(conditions) {
        Durability::PowerLoss => true,
        Durability::Crash => !needs_power_loss,
        Durability::Untested => false,
    };
    if is_tested {
        check.tested.insert(subject);
        return;
    }

    let text = format!("`{}` was not tested: {}", claim.key, outages::why_untested(conditions));
    check.add_doubt(if conditions.properties.shows_lost_writes {
        Doubt::untested(subject, text, Doubt::MORE_TIME).with_turn(Turn::Round(class))
    } else {
        Doubt::untested(subject, text, NAME_CLASSES)
    });
}
