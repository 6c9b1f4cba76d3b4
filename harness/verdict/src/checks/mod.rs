//! The list of checks. A check reads the evidence and returns its result, or `None` if it does not apply to the run.
//!
//! No check edits the result of another. Only three rules may turn findings into doubts afterwards: the limits of the
//! harness in `limits`, crashes beyond the claims in `lost_memory`, and the damaged records in `damage`.
//!
//! `progress` asks the checks for the doubts of a run that has not ended. Every other module holds a check.

pub(crate) mod clients;
mod corruption;
pub mod coverage;
pub mod crash_states;
pub mod crashes;
mod damage;
pub(super) mod limits;
mod lost_memory;
mod panics;
pub(super) mod planted;
pub(crate) mod power;
pub(super) mod progress;
mod promises;
pub(crate) mod protocol;
pub mod raft;
pub(crate) mod recovery;
pub(crate) mod reference;
pub mod replicas;
pub(crate) mod revisions;
mod spread;
pub(crate) mod workload;

#[cfg(test)]
mod tests;

use super::Check;
use super::evidence::RunEvidence;
use super::evidence::facts::Facts;
use super::failures::{Finding, Gravity};
use records::plan::built_in;
use records::{CrashKind, Observation};
use reference::restores;
use reference::shards::{self, map_only_warning};

/// All checks, in the order in which they are shown.
const CHECKS: &[fn(&RunEvidence<'_>) -> Option<Check>] = &[
    |evidence| evidence.search.cloned(),
    |evidence| promises::assertions::check(evidence.statements, &evidence.facts),
    |evidence| promises::programs::check(evidence.statements, &evidence.facts),
    raft,
    crashes,
    corruption::check,
    recovery,
    coverage::check,
    power,
    replicas,
    restores,
    clients,
    protocol,
    revisions,
    |evidence| evidence.planted.cloned(),
    spread::check,
    shards,
    crash_states::check,
    damage::check,
    |evidence| evidence.further.run_errors.first().cloned(),
];

/// Returns the results of all checks that apply.
pub(super) fn judge(evidence: &RunEvidence<'_>) -> Vec<Check> {
    let mut results: Vec<Check> = Vec::new();
    for check in CHECKS {
        let mut findings = results.iter().flat_map(|it| &it.findings);
        let is_halted = findings.any(|finding| explains_outage(finding, &evidence.facts));
        let result = check(&RunEvidence { is_halted, ..*evidence });
        let result = result.map(|result| limits::qualify(result, evidence));
        let result = result.map(|result| lost_memory::qualify(result, evidence));
        results.extend(result.map(|result| damage::qualify(result, evidence)));
    }
    results
}

/// Returns whether a finding can explain an outage. A stall can. A crash can if a crashed node stayed down.
fn explains_outage(finding: &Finding, facts: &Facts<'_>) -> bool {
    let is_node_gone = || {
        let down = facts.crashed_nodes();
        let mut crashes = facts.observations.iter().filter_map(Observation::crash);
        crashes.any(|crash| {
            down.contains(&crash.node) && !matches!(crash.kind, CrashKind::SurvivedPanic)
        })
    };
    finding.halts_faults() && (finding.gravity == Gravity::Stall || is_node_gone())
}

/// A single node sends no messages.
fn raft(evidence: &RunEvidence<'_>) -> Option<Check> {
    if evidence.plan?.nodes > 1 { evidence.further.raft.clone() } else { None }
}

fn crashes(evidence: &RunEvidence<'_>) -> Option<Check> {
    let plan = evidence.plan?;
    let mut check = evidence.further.failed_calls.add_to(crashes::crashes(&evidence.facts));
    limits::doubt_kills(&mut check, evidence);
    check.hints.extend(crashes::order_hint(&evidence.facts, &plan.kinds));
    check.add_doubts(panics::doubts(evidence));
    Some(coverage::upgrades::name_in_crashes(check, &evidence.facts, plan, evidence.receipts))
}

fn recovery(evidence: &RunEvidence<'_>) -> Option<Check> {
    let plan = evidence.plan_with_clients()?;
    let shards = evidence.further.shards.as_deref().unwrap_or_default();
    let calm = recovery::recovery_of(&evidence.facts, &evidence.properties(), shards, &plan.kinds);
    Some(recovery::failover::add_to(calm, evidence, plan))
}

fn power(evidence: &RunEvidence<'_>) -> Option<Check> {
    evidence.plan_with_clients()?;
    let reads = evidence.properties().reads;
    let across_leader_change = coverage::reads_across_leader_change(&evidence.watched, reads);
    let mut check =
        power::power(&evidence.watched, reads, across_leader_change, evidence.is_halted);
    power::expect_answers(&mut check, evidence.properties().needed_answers, &evidence.facts);
    Some(check)
}

/// Compares the replicas kind by kind, because indexes and digests mean nothing between kinds.
fn replicas(evidence: &RunEvidence<'_>) -> Option<Check> {
    let kinds = &evidence.plan?.kinds;
    if kinds.is_empty() {
        return replicas::replicas(&evidence.facts);
    }
    let results = kinds.iter().filter_map(|profile| {
        let observations = &Observation::of_kind(evidence.facts.observations, Some(&profile.kind));
        replicas::replicas(&Facts { observations, ..evidence.facts })
    });
    results.reduce(Check::join)
}

fn restores(evidence: &RunEvidence<'_>) -> Option<Check> {
    evidence.plan_with_clients()?;
    restores::restores(&evidence.facts, evidence.receipts)
}

fn clients(evidence: &RunEvidence<'_>) -> Option<Check> {
    let plan = evidence.plan_with_clients()?;
    plan.has_client_program().then(|| clients::clients(&evidence.facts))
}

fn protocol(evidence: &RunEvidence<'_>) -> Option<Check> {
    let system = built_in::find(&evidence.plan?.system)?;
    system.has_protocol_check.then(|| protocol::protocol(&evidence.facts))
}

fn revisions(evidence: &RunEvidence<'_>) -> Option<Check> {
    evidence.search?;
    evidence.revisions.map(revisions::revisions)
}

fn shards(evidence: &RunEvidence<'_>) -> Option<Check> {
    let plan = evidence.plan?;
    let mut check =
        shards::shards(evidence.further.shards.as_deref()?, plan.nodes, evidence.is_halted);
    check.warnings.extend(map_only_warning(plan));
    Some(check)
}
