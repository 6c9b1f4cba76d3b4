//! Advice for a run whose faults tested too little.

use crate::verdicts::evidence::facts::{Facts, Injection};
use crate::verdicts::{Check, CheckName, Coverage, fact};
use faults::Cause;
use records::event::Phase;
use records::{Observation, Observed};

/// After this many faults of a class without a result, more of them are unlikely to give one.
const ENOUGH_FAULTS: u64 = 4;

const LONGER: &str = "a longer `--time` gives every class of fault more chances";
const NO_PEERS: &str = "the nodes sent each other nothing during these faults; if they never talk to each other, as \
    when they only use a shared service, choose faults that hit a node, such as `--faults pause`";
const COMMAND: &str =
    "correct the command or raise its `limit`; faults.jsonl in the run's folder has every attempt";
pub(in crate::verdicts) const MORE_WORK: &str =
    "later or longer faults, a higher `--rate` or more `--keys` put more writes at risk";

/// Returns the hints of the check `coverage`.
pub(in crate::verdicts) fn for_coverage(facts: &Facts<'_>, coverage: &Coverage) -> Vec<String> {
    // A run that ended early did not use the time that it had.
    if !facts.observations.is_empty() && facts.phase(Phase::Settle).is_none() {
        return Vec::new();
    }

    // Find out why each requested class without an effect had none.
    let mut has_idle_class = false;
    let mut has_failed_command = false;
    let mut has_rare_class = false;
    for class in facts.requested {
        let faults = Vec::from_iter(facts.injections.iter().filter(|fault| fault.fault == *class));
        let had_effect = faults.iter().any(|fault| fault.ineffective.is_none());
        if had_effect {
            continue;
        }
        if !faults.is_empty() && faults.iter().copied().all(had_no_traffic) {
            has_idle_class = true;
        } else if faults.iter().any(|fault| fault.command_failure.is_some()) {
            has_failed_command = true;
        } else if (faults.len() as u64) < ENOUGH_FAULTS {
            has_rare_class = true;
        }
    }

    let effective: u64 = coverage.faults.values().map(|class| class.effective).sum();
    let has_few_faults = (1..ENOUGH_FAULTS).contains(&effective);
    let served_only_after_heal = coverage.ok_during_faults == 0 && coverage.ok_after_heal > 0;
    let is_short = has_rare_class || (served_only_after_heal && has_few_faults);

    let hints = [
        has_failed_command.then_some(COMMAND),
        has_idle_class.then_some(NO_PEERS),
        is_short.then_some(LONGER),
    ];
    hints.into_iter().flatten().map(str::to_owned).collect()
}

/// Removes the advice to run for longer if the system did not start or recover, because no further fault would be injected.
/// `is_stalled` says whether the rounds waited for a recovery in vain.
pub(in crate::verdicts) fn drop_useless_time(
    checks: &mut [Check],
    facts: &Facts<'_>,
    is_stalled: bool,
) {
    // The check `recovery` has a reason only if it found a delay.
    let is_late =
        checks.iter().any(|check| check.is(CheckName::Recovery) && check.reason().is_some());
    let is_healed = facts.injections.iter().all(|fault| fault.end.is_some());
    let is_more_time_useless = is_stalled || is_late || !is_healed || facts.has_no_work();
    if !is_more_time_useless {
        return;
    }
    for check in checks {
        check.drop_time_warnings();
        if check.is(CheckName::Coverage) || check.remove(fact::TOO_SHORT) {
            check.hints.clear();
        }
    }
}

fn had_no_traffic(fault: &Injection) -> bool {
    fault.cause == Some(Cause::NoTraffic)
}

/// Returns whether faults of `class` were in place, and found no traffic because the nodes never talk to each other. No
/// run could test such a class any further, so it does not have to show an effect.
pub(in crate::verdicts) fn cannot_matter(
    class: &str,
    injections: &[Injection],
    observations: &[Observation],
) -> bool {
    let found_no_traffic = |fault: &Injection| fault.fault == class && had_no_traffic(fault);
    let is_proof = |observation: &Observation| observation.what == Observed::NoPeerTraffic;
    injections.iter().any(found_no_traffic) && observations.iter().any(is_proof)
}
