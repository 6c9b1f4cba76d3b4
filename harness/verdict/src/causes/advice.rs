//! Advice for a run whose faults tested too little.

use crate::evidence::facts::{Facts, Injection};
use crate::{Check, Doubt};
use faults::Cause;
use records::{Observation, Observed};

/// After this many faults of a class without a result, more of them are unlikely to give one.
const ENOUGH_FAULTS: usize = 4;

const NO_PEERS: &str = "the nodes sent each other nothing during these faults; if they never talk to each other, as \
    when they only use a shared service, choose faults that hit a node, such as `--faults pause`";
const COMMAND: &str =
    "correct the command or raise its `limit`; faults.jsonl in the run's folder has every attempt";
pub(crate) const MORE_WORK: &str =
    "later or longer faults, a higher `--rate` or more `--keys` put more writes at risk";
pub(crate) const READ_LOGS: &str = "the nodes' logs may say why: `harness logs`";

/// Returns the remedy for a class of which no fault had an effect.
pub(crate) fn for_class(facts: &Facts<'_>, class: &str) -> String {
    let faults = Vec::from_iter(facts.injections.iter().filter(|fault| fault.fault == class));
    if !faults.is_empty() && faults.iter().copied().all(had_no_traffic) {
        NO_PEERS.to_owned()
    } else if faults.iter().any(|fault| fault.command_failure.is_some()) {
        COMMAND.to_owned()
    } else if faults.len() < ENOUGH_FAULTS {
        Doubt::MORE_TIME.to_owned()
    } else {
        format!("if {class} cannot affect this system, leave it out of `--faults`")
    }
}

/// Replaces the advice to run for longer if the system did not start or recover, because no further fault would come.
pub(crate) fn drop_useless_time(checks: &mut [Check], facts: &Facts<'_>) {
    let doubts = || checks.iter().flat_map(|check| &check.doubts);
    let is_stuck = doubts().any(|doubt| doubt.remedy == READ_LOGS)
        || checks.iter().flat_map(|check| &check.findings).any(|finding| finding.halts_faults());
    if is_stuck || facts.has_no_work() {
        let doubts = checks.iter_mut().flat_map(|check| &mut check.doubts);
        for doubt in doubts.filter(|doubt| doubt.remedy == Doubt::MORE_TIME) {
            READ_LOGS.clone_into(&mut doubt.remedy);
        }
    }
}

fn had_no_traffic(fault: &Injection) -> bool {
    fault.cause == Some(Cause::NoTraffic)
}

/// Returns whether faults of `class` were in place, and found no traffic because the nodes never talk to each other. No
/// run could test such a class any further, so it does not have to show an effect.
pub(crate) fn cannot_matter(
    class: &str,
    injections: &[Injection],
    observations: &[Observation],
) -> bool {
    let found_no_traffic = |fault: &Injection| fault.fault == class && had_no_traffic(fault);
    let is_proof = |observation: &Observation| observation.what == Observed::NoPeerTraffic;
    injections.iter().any(found_no_traffic) && observations.iter().any(is_proof)
}
