//! Puts the check `coverage` together from its parts.

use super::{
    Conditions, claims, classes, coverage_of, failover, moments, outages, programs, repeats,
    stalled_rounds, upgrades,
};
use crate::causes::advice::READ_LOGS;
use crate::checks::{crash_states, promises};
use crate::evidence::RunEvidence;
use crate::evidence::facts::Facts;
use crate::{Check, Doubt, Verdict};
use records::Observed;
use records::plan::PlanRecord;

pub(crate) fn check(evidence: &RunEvidence<'_>) -> Option<Check> {
    let Some(plan) = evidence.plan else {
        return super::files::check_history(evidence.search?, evidence.facts.history);
    };
    let RunEvidence { facts, watched, receipts, statements, is_halted, .. } = evidence;
    let is_refuted = evidence.search.is_some_and(|search| search.verdict() == Verdict::Invalid);
    let conditions =
        Conditions::new(watched, receipts, Some(plan), evidence.properties(), is_refuted);

    // A doubt that explains others comes before them.
    let mut causes = outsiders(facts);
    causes.extend(moments::missed(plan, receipts));
    causes.extend(stall(evidence, plan).map(|text| Doubt::of_outage(*is_halted, text, READ_LOGS)));
    let mut check = match plan.has_only_programs() {
        true => programs::coverage(statements, watched, causes, *is_halted),
        false => coverage_of(&conditions, causes, *is_halted),
    };
    if !check.doubts.is_empty() && promises::quiet_until(statements).is_some() {
        check.hints.push(promises::QUIET_HINT.to_owned());
    }

    check.tested.extend(moments::named(plan));
    failover::judge(&mut check, watched, plan, receipts);
    upgrades::judge(&mut check, facts, plan, receipts);
    repeats::judge(&mut check, facts.observations);
    classes::count(&mut check, plan);
    let struck = if plan.strikes_moments() { evidence.further.moments.as_ref() } else { None };
    check.details.crash_points = struck.map(moments::struck);
    check.details.all_synced = receipts.iter().any(faults::PowerLoss::found_all_synced);
    claims::judge(&mut check, &conditions, plan);
    if !plan.has_only_programs() {
        outages::note_durability(&mut check, &conditions, &plan.fault_budget);
    }
    check.warnings.extend(crash_states::unjudged(evidence));
    Some(check)
}

/// Returns a doubt for each node that never followed.
fn outsiders(facts: &Facts<'_>) -> Vec<Doubt> {
    let remedy = "a node that never follows is not tested as a replica; its log may say why";
    let doubts = facts.observations.iter().filter_map(|seen| match seen.what {
        Observed::NeverFollowed { node, absence } => {
            Some(Doubt::suspicious(absence.describe(node), remedy))
        }
        _ => None,
    });
    doubts.collect()
}

/// Says so if the rounds waited for a recovery in vain. After a quiet period that a program has asked for, the lack of
/// further faults says nothing about the system.
fn stall(evidence: &RunEvidence<'_>, plan: &PlanRecord) -> Option<String> {
    let follows_all_faults =
        |end| evidence.facts.injections.iter().all(|fault| fault.start.as_seconds() <= end);
    if promises::quiet_until(evidence.statements).is_some_and(follows_all_faults) {
        return None;
    }
    stalled_rounds(&evidence.facts, &plan.rounds, plan.time, plan.recovery_limit)
}
