//! Finds what a run in progress has yet to test, by the checks that will judge it.

use super::{coverage, power, promises, recovery};
use crate::evidence::RunEvidence;
use crate::evidence::facts::Facts;
use crate::{Check, CheckName, Doubt, Subject, Turn};
use history::Nanos;
use records::event::Phase;
use records::recovery::time_between;

/// Returns the doubts that have a turn. The next round has been waiting for the cluster since `waiting_since`.
///
/// The result is empty once a fault could not be healed.
pub(crate) fn shortfalls(evidence: &RunEvidence<'_>, waiting_since: Option<Nanos>) -> Vec<Doubt> {
    let Some(plan) = evidence.plan else { return Vec::new() };
    let facts = &evidence.facts;
    if facts.injections.iter().any(|fault| fault.end.is_none()) {
        return Vec::new();
    }

    let mut checks = promises::checks(evidence.statements, facts);
    checks.splice(..0, power(evidence).into_iter().chain(coverage::check(evidence)));
    checks.push(recovery::failover::add_to(Check::passed(CheckName::Recovery, ""), evidence, plan));
    let mut doubts = Vec::from_iter(checks.into_iter().flat_map(|check| check.doubts));
    if waiting_since.is_some_and(|since| has_waited_too_long(facts, since)) {
        let doubt = Doubt::untested(Subject::Work, "the cluster was not seen to recover", "");
        doubts.push(doubt.with_turn(Turn::Patience));
    }
    doubts.retain(|doubt| doubt.turn.is_some());
    doubts
}

/// Returns whether the wait for the cluster that began at `since` is on its way to make `coverage` unknown.
fn has_waited_too_long(facts: &Facts<'_>, since: Nanos) -> bool {
    let work_start = facts.phase(Phase::Work).unwrap_or_default();
    let allowed_wait = time_between(work_start, since).max(coverage::USUAL_WAIT);
    // Half of the time that `coverage` allows, because the wait goes on while the files are read.
    time_between(since, facts.end()) > allowed_wait / 2
}
