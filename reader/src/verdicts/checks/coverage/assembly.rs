//! Puts the check `coverage` together from its parts.

use super::classes::{CLASS_TESTS, ClassTests};
use super::parts::{combine, lack};
use super::{Conditions, coverage_of, failover, moments, outages, stalled_rounds, upgrades};
use crate::verdicts::checks::crash_states;
use crate::verdicts::checks::promises;
use crate::verdicts::evidence::Evidence;
use crate::verdicts::evidence::facts::Facts;
use crate::verdicts::{Check, Verdict, fact};
use records::Observed;
use records::plan::PlanRecord;

pub(in crate::verdicts) fn check(evidence: &Evidence<'_>) -> Option<Check> {
    let Some(plan) = evidence.plan else {
        return super::files::check_history(evidence.search?, evidence.facts.history);
    };
    let Evidence { facts, watched, receipts, statements, .. } = evidence;
    let conditions = conditions(evidence, watched);
    let mut classes = of_requested(evidence, plan, &conditions);
    if classes.verdict == Verdict::Unknown && promises::quiet_until(statements).is_some() {
        classes.hints.insert(0, promises::QUIET_HINT.to_owned());
    }

    // A lack that explains others comes before them.
    let mut parts = Vec::from_iter(outsiders(facts));
    parts.extend(moments::missed(plan, receipts));
    parts.extend(stall(evidence, plan));
    let failover = failover::part(watched, plan, receipts);
    let upgrades = upgrades::part(facts, plan, receipts);
    let repeats = super::repeats::part(facts.observations);

    // If the run lacks nothing but some classes, record which it tested, so that a series can add them up.
    let tests = ClassTests::new(plan, &conditions, is_valid(&failover));
    let lacks_at_most_classes = parts.iter().chain([&upgrades]).chain(&repeats).all(is_valid)
        && (is_valid(&classes) || passes_with(&tests.tested, evidence, plan));

    parts.push(classes);
    parts.push(super::classes::part(plan, &conditions));
    parts.extend(failover::unprobed_leaders(watched, plan));
    parts.extend([failover, upgrades]);
    parts.extend(repeats);
    if plan.pacing.strikes_moments {
        parts.extend(evidence.further.moments.as_ref().map(moments::struck));
    }

    let mut check = combine(parts);
    if lacks_at_most_classes && (is_valid(&check) || !tests.missing.is_empty()) {
        check.set(CLASS_TESTS, tests);
    }

    if receipts.iter().any(faults::PowerLoss::found_all_synced) {
        check.set(fact::ALL_SYNCED, true);
    }
    if !plan.has_only_programs() {
        outages::note_durability(&mut check, &conditions, &plan.fault_budget);
    }
    check.warnings.extend(crash_states::unjudged(evidence));
    Some(check)
}

fn is_valid(part: &Check) -> bool {
    part.verdict == Verdict::Valid
}

fn conditions<'a>(evidence: &'a Evidence<'a>, facts: &'a Facts<'a>) -> Conditions<'a> {
    let is_refuted = evidence.search.is_some_and(|search| search.verdict == Verdict::Invalid);
    Conditions::new(facts, evidence.receipts, evidence.plan, evidence.properties(), is_refuted)
}

/// Returns the part about the requested classes and the work around them.
fn of_requested(evidence: &Evidence<'_>, plan: &PlanRecord, conditions: &Conditions<'_>) -> Check {
    if plan.has_only_programs() {
        return super::programs::coverage(evidence.statements, conditions.facts).0;
    }
    coverage_of(conditions).0
}

/// Returns whether that part would be valid if only these classes were requested.
fn passes_with(requested: &[String], evidence: &Evidence<'_>, plan: &PlanRecord) -> bool {
    let facts = Facts { requested, ..evidence.watched };
    is_valid(&of_requested(evidence, plan, &conditions(evidence, &facts)))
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
    stalled_rounds(&evidence.facts, &plan.rounds, plan.time, plan.recovery_limit)
}
