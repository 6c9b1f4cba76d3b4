//! How far a run had come when a failure showed. A replay that comes further has tested for that failure, even if another
//! bug then kills its cluster.

use crate::Check;
use crate::failures::{Finding, Gravity};
use crate::judging::{self, CheckInput};
use faults::{PowerLoss, Receipt};
use history::{Nanos, Outcome};
use records::crash_states::{StateRecord, TrialResult};
use records::event::Phase;
use records::{Observed, RunFolder};
use std::collections::{BTreeMap, BTreeSet};

pub(super) enum Onset {
    /// How many crash states had passed before the one that failed.
    CrashState(usize),
    Live(LiveOnset),
}

impl Onset {
    /// Returns `None` unless the failure showed during the work. Nothing stands in for the final reads.
    pub(super) fn read(run: &RunFolder, failure: &Finding) -> Option<Self> {
        // A stall shows only long after its first sign, and a crash may hide it.
        if failure.gravity == Gravity::Stall {
            return None;
        }
        let sign = failure.time?;
        let recorded = CheckInput::from_folder(run).ok()?;
        if failure.is_of_crash_state() {
            return Some(Self::CrashState(passed_states(&recorded, Some(sign))));
        }
        LiveOnset::read(run, recorded, failure, sign).map(Self::Live)
    }

    /// Returns whether the replay in `run` decided the check of `failure`, and came far enough before other failures.
    pub(super) fn is_outlasted(&self, run: &RunFolder, failure: &Finding) -> bool {
        let Some(replay) = judging::read_verdict(run) else { return false };
        let is_decided = failure.check_in(&replay).is_some_and(Check::is_decided);
        if !is_decided || !replay.is_final() {
            return false;
        }
        let Ok(recorded) = CheckInput::from_folder(run) else { return false };
        match self {
            // The states come in another order each time, so a replay must pass half as many again.
            Self::CrashState(states) => passed_states(&recorded, None) > states + states / 2,
            Self::Live(onset) => onset.is_outlasted(&recorded, &replay.failures),
        }
    }
}

/// Counts the crash states that passed, up to the failure on a state of the time `sign`.
fn passed_states(recorded: &CheckInput, sign: Option<Nanos>) -> usize {
    let mut passed = 0;
    for record in recorded.further.states.iter().flatten() {
        let StateRecord::Trial { state, result } = record else { continue };
        match result {
            TrialResult::Invalid(_) if Some(state.time) == sign => break,
            TrialResult::Started | TrialResult::Valid if !state.is_first_start => passed += 1,
            _ => {}
        }
    }
    passed
}

/// The place of a failure's first sign among the faults. Clock times would differ from run to run.
pub(super) struct LiveOnset {
    /// How many faults of each class had begun.
    faults: BTreeMap<String, usize>,
    /// The time since the last of them, or else since the start of the run.
    delay_ns: u64,
    /// The functions in the proof.
    functions: BTreeSet<String>,
}

impl LiveOnset {
    fn read(run: &RunFolder, recorded: CheckInput, failure: &Finding, sign: Nanos) -> Option<Self> {
        let CheckInput { mut receipts, observations, history, .. } = recorded;
        let heal = Observed::Phase { phase: Phase::Heal };
        // A failure has an onset only if it showed before the run began to heal.
        observations.iter().find(|seen| seen.what == heal && seen.time >= sign)?;
        receipts.retain(|receipt| receipt.injected <= sign && is_carried_out(receipt));
        let mut faults = BTreeMap::new();
        for class in &failure.faults_before {
            let count = receipts.iter().filter(|receipt| receipt.fault == *class).count();
            faults.insert(class.clone(), count.max(1));
        }
        let last_fault = receipts.iter().filter(|receipt| faults.contains_key(&receipt.fault));
        let last_fault = last_fault.map(|receipt| receipt.injected.0).max().unwrap_or_default();
        let document = judging::read_verdict(run)?;
        let proof = failure.violation_in(&document).into_iter().flat_map(|proof| &proof.operations);
        let proof = BTreeSet::from_iter(proof.map(|row| row.operation));
        let proof = history.operations.iter().filter(|operation| proof.contains(&operation.index));
        let functions = proof.map(|operation| operation.f.as_str().to_owned()).collect();
        Some(Self { faults, delay_ns: sign.0 - last_fault, functions })
    }

    /// Returns whether a replay came far enough before the `others` of its failures halted it.
    fn is_outlasted(&self, recorded: &CheckInput, others: &[Finding]) -> bool {
        let halts = others.iter().filter(|other| other.halts_faults());
        let halt = halts.map(|halt| halt.time.unwrap_or_default()).min();
        let last = recorded.history.operations.last().map(|operation| operation.invoked);
        let end = halt.or(last).unwrap_or_default();
        let faults = recorded.receipts.iter().filter(|receipt| {
            is_carried_out(receipt) && receipt.healed.is_some_and(|healed| healed < end)
        });
        let mut faults = Vec::from_iter(faults.map(|fault| (fault.injected, fault.fault.as_str())));
        faults.sort_unstable();
        let mut served = Vec::new();
        for operation in &recorded.history.operations {
            if matches!(operation.outcome, Outcome::Ok { .. }) {
                served.push((operation.invoked, operation.f.as_str()));
            }
        }
        self.is_passed(&faults, &served, end)
    }

    /// Returns whether as many `faults` were played, and the functions were `served` between the delay and the `end`.
    fn is_passed(&self, faults: &[(Nanos, &str)], served: &[(Nanos, &str)], end: Nanos) -> bool {
        let mut due = self.delay_ns;
        for (class, count) in &self.faults {
            let mut of_class = faults.iter().filter(|(_, name)| name == class);
            let Some((time, _)) = of_class.nth(count - 1) else { return false };
            due = due.max(time.0 + self.delay_ns);
        }
        let late = served.iter().filter(|(time, _)| (due..end.0).contains(&time.0));
        let late = BTreeSet::from_iter(late.map(|(_, function)| (*function).to_owned()));
        !late.is_empty() && self.functions.is_subset(&late)
    }
}

fn is_carried_out(receipt: &Receipt) -> bool {
    receipt.effective || PowerLoss::found_all_synced(receipt)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replay_must_serve_beyond_the_same_faults() {
        let faults = [("kill".to_owned(), 2)].into();
        let onset = LiveOnset { faults, delay_ns: 5, functions: ["read".to_owned()].into() };
        for (second_fault, read, end, expected) in [
            // The failure showed 5 ns after the second kill, so the replay must serve a read after 25 ns.
            ("kill", 26, 31, true),
            // There is no second kill.
            ("pause", 26, 31, false),
            // The read is too early, or comes after the end.
            ("kill", 24, 31, false),
            ("kill", 32, 31, false),
        ] {
            let faults = [(Nanos(10), "kill"), (Nanos(20), second_fault)];
            let served = [(Nanos(read), "read"), (Nanos(27), "write")];
            assert_eq!(onset.is_passed(&faults, &served, Nanos(end)), expected, "{read} {end}");
        }
    }
}
