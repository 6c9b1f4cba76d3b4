//! Puts the check `coverage` together from its parts.

use super::parts::{combine, lack};
use super::{Conditions, coverage_of, failover, moments, outages, stalled_rounds, upgrades};
use crate::verdicts::checks::crash_states;
use crate::verdicts::checks::promises;
use crate::verdicts::evidence::Evidence;
use crate::verdicts::evidence::facts::Facts;
use crate::verdicts::{Check, Verdict};
use records::Observed;
use records::plan::PlanRecord;

pub(in crate::verdicts) fn check(evidence: &Evidence<'_>) -> Option<Check> {
    let plan = evidence.plan?;
    let Evidence { facts, watched, receipts, statements, .. } = evidence;
    let is_refuted = evidence.search.is_some_and(|search| search.verdict == Verdict::Invalid);
    let conditions =
        Conditions::new(watched, receipts, Some(plan), evidence.properties(), is_refuted);
    let (mut classes, _) = if plan.has_only_programs() {
        super::programs::coverage(statements, watched)
    } else {
        coverage_of(&conditions)
    };
    if classes.verdict == Verdict::Unknown && promises::quiet_until(statements).is_some() {
        classes.hints.insert(0, promises::QUIET_HINT.to_owned());
    }
    // A lack that explains others comes before them.
    let mut parts = Vec::from_iter(outsiders(facts));
    parts.extend(moments::missed(plan, receipts));
    parts.extend(stall(evidence, plan));
    parts.push(classes);
    parts.push(super::classes::part(plan, &conditions));
    parts.push(failover::part(watched, plan, receipts));
    parts.push(upgrades::part(facts, plan, receipts));
    if plan.pacing.strikes_moments {
        parts.extend(evidence.further.moments.as_ref().map(moments::struck));
    }
    let mut check = combine(parts);
    if !plan.has_only_programs() {
        outages::note_durability(&mut check, &conditions, &plan.fault_budget);
    }
    check.warnings.extend(crash_states::unjudged(evidence));
    Some(check)
}

/// Returns an unknown part if some nodes never followed.
fn outsiders(facts: &Facts<'_>) -> Option<Check> {
    let mut texts = Vec::new();
    for observation in facts.observations {
        if let Observed::NeverFollowed { node, absence } = observation.what {
            texts.push(absence.describe(node));
        }
    }
    let hint = "a node that never follows is not tested as a replica; its log may say why";
    (!texts.is_empty()).then(|| Check { hints: vec![hint.to_owned()], ..lack(texts.join("; ")) })
}

/// Returns an unknown part if the rounds waited for a recovery in vain. After a quiet period that a program has asked
/// for, the lack of further faults says nothing about the system.
pub(in crate::verdicts) fn stall(evidence: &Evidence<'_>, plan: &PlanRecord) -> Option<Check> {
    let follows_all_faults =
        |end| evidence.facts.injections.iter().all(|fault| fault.start.as_seconds() <= end);
    if promises::quiet_until(evidence.statements).is_some_and(follows_all_faults) {
        return None;
    }
    stalled_rounds(&evidence.facts, &plan.rounds, plan.time)
}
