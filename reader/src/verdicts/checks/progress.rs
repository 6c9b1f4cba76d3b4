//! Finds what a run in progress has yet to test, by the rules of the checks that will judge it.

use super::coverage::{self, failover, moments, upgrades};
use super::crashes::crashes;
use super::shortfall::{Remedy, Shortfall};
use super::{power, promises, recovery};
use crate::verdicts::Verdict;
use crate::verdicts::evidence::Evidence;
use crate::verdicts::evidence::facts::Facts;
use faults::Receipt;
use faults::class_name;
use history::Nanos;
use records::event::Phase;
use records::plan::PlanRecord;
use records::recovery::time_between;

/// Returns what the run has yet to test. Its next round has been waiting for the cluster since `waiting_since`.
///
/// The result is empty once a promise is broken or a node has crashed, and while a fault is in effect.
pub(crate) fn shortfalls(evidence: &Evidence<'_>, waiting_since: Option<Nanos>) -> Vec<Shortfall> {
    let Some(plan) = evidence.plan else { return Vec::new() };
    let facts = &evidence.facts;
    let receipts = evidence.receipts;
    let promise_checks = promises::checks(evidence.statements, facts);
    let has_failed = promise_checks
        .iter()
        .chain([&crashes(facts)])
        .any(|check| check.verdict == Verdict::Invalid);
    if has_failed || facts.injections.iter().any(|fault| fault.end.is_none()) {
        return Vec::new();
    }

    let mut untested = Vec::new();
    let has_workload = !plan.has_only_programs();
    if has_workload {
        untested.extend(power::shortfall(facts));
    }

    // The workload's check has not run yet, so it has refuted nothing.
    let is_refuted = false;
    let conditions =
        coverage::Conditions::new(facts, receipts, Some(plan), evidence.properties(), is_refuted);
    untested.extend(coverage::shortfalls(facts, has_workload.then_some(&conditions)));
    untested.extend(unplayed(facts, plan, receipts));

    if let Some(check) = promise_checks.into_iter().find(promises::has_unseen_case) {
        let remedy = if plan.rounds.is_empty() { Remedy::Operations } else { Remedy::Round(None) };
        untested.push(Shortfall { remedy, text: check.message });
    }
    if waiting_since.is_some_and(|since| has_waited_too_long(facts, since)) {
        let text = "the cluster was not seen to recover".to_owned();
        untested.push(Shortfall { remedy: Remedy::Patience, text });
    }

    untested.extend(recovery::failover::shortfall(evidence, plan));
    untested.extend(coverage::classes::awaited(plan, &conditions));
    untested
}

/// Returns whether the wait for the cluster that began at `since` is on its way to make `coverage` unknown.
fn has_waited_too_long(facts: &Facts<'_>, since: Nanos) -> bool {
    let work_start = facts.phase(Phase::Work).unwrap_or_default();
    let allowed_wait = time_between(work_start, since).max(coverage::USUAL_WAIT);
    // Half of the time that `coverage` allows, because the wait goes on while the files are read.
    time_between(since, facts.end()) > allowed_wait / 2
}

/// Returns the failovers, upgrades and moments that the plan calls for, and that have not come.
fn unplayed(facts: &Facts<'_>, plan: &PlanRecord, receipts: &[Receipt]) -> Vec<Shortfall> {
    let mut parts = vec![
        (
            failover::part(facts, plan, receipts),
            Remedy::Round(Some(class_name::PARTITION.to_owned())),
        ),
        (upgrades::part(facts, plan, receipts), Remedy::Patience),
    ];
    parts.extend(moments::missed(plan, receipts).map(|part| (part, Remedy::Round(None))));
    let unknown = parts.into_iter().filter(|(part, _)| part.verdict != Verdict::Valid);
    unknown.map(|(check, remedy)| Shortfall { remedy, text: check.message }).collect()
}
