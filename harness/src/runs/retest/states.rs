//! Starts the current code on the crash states on which a server has ended. That takes seconds, and no timing is involved.
//!
//! A server that starts on them has lost its bug. A server that still ends may have lost it too, because the fix may keep
//! such files from being written. So a state never makes the answer NOT FIXED: only a replay does.

use super::counts::{RunCounts, StateCounts};
use super::player::Player;
use crate::batch::{FailureRate, KeptTrials, Played, TrialLog};
use crate::engine::crash_states::{KeptState, KeptStateTrials};
use reader::output::terminal::{announce, status::count};
use reader::verdicts::failures::Finding;
use reader::verdicts::trials::TrialOutcome;
use reader::verdicts::{VerdictDocument, judging};
use records::RunFolder;
use records::crash_states::TrialResult;
use records::values::exit::Exit;
use std::sync::Arc;

/// The most states that are tried for one failure.
const MOST_STATES: usize = 4;

/// What the kept states say about a failure.
#[derive(Clone)]
pub(super) struct StateEvidence {
    pub(super) failure: Finding,
    pub(super) counts: StateCounts,
}

pub(super) fn counts_of(all: &[StateEvidence], failure: &Finding) -> Option<StateCounts> {
    let own = all.iter().find(|evidence| evidence.failure.signature == failure.signature);
    own.map(|evidence| evidence.counts)
}

/// Returns the states of a run on which the server has ended with `failure`.
fn states_with(run: &RunFolder, failure: &Finding) -> Vec<KeptState> {
    let mut states = KeptState::all_of(run);
    if states.is_empty() {
        return states;
    }

    // The failures of the whole run have the live crash in place of the same crash on a state.
    let checks = judging::read_verdict(run).into_iter().flat_map(|document| document.checks);
    let mut found =
        Vec::from_iter(checks.flat_map(|check| VerdictDocument::of("", vec![check]).failures));
    found.retain(|seen| seen.is_of_crash_state() && seen.signature == failure.signature);
    states.retain(|state| found.iter().any(|seen| seen.time == Some(state.restart.time)));
    states
}

/// Tries the states that `runs` have kept for `failure`, and says what the server did. `None` if there are none.
pub(super) fn try_states(
    player: &mut Player,
    runs: &[&RunFolder],
    failure: &Finding,
    log: &TrialLog,
) -> Option<StateEvidence> {
    let of_run = |run| states_with(run, failure).into_iter().map(move |state| (run, state));
    let states = Vec::from_iter(runs.iter().copied().flat_map(of_run).take(MOST_STATES));
    if states.is_empty() {
        return None;
    }

    let mut counts = counts_before(&states, runs, failure);
    let starts = counts.planned_passes().div_ceil(states.len());
    let amount = count(states.len() as u64, "crash state");
    announce(false, "Starting", &format!("the server on {amount} of {}", failure.id()));

    let mut has_passed_all = true;
    for (run, state) in states {
        let trials = Arc::new(KeptStateTrials::new(state, starts));
        let tried = player.try_state(run, Arc::clone(&trials));
        let results = trials.results();
        has_passed_all &= results.len() == starts && results.iter().all(is_pass);
        match (&tried, results.last()) {
            (_, Some(TrialResult::Invalid(failure))) => announce(false, "State", &failure.what),
            (_, Some(TrialResult::Unknown(why) | TrialResult::Unconfirmed(why))) => {
                announce(false, "State", &format!("undecided: {why}"));
            }
            (Err(error), _) => announce(false, "State", &format!("undecided: {}", error.message)),
            _ => announce(
                false,
                "State",
                &format!("started {}", count(results.len() as u64, "time")),
            ),
        }

        for result in &results {
            counts.add(outcome(result));
        }
        // If this version fails in a replay all the same, its passes show that the state does not stand for the failure.
        if let Ok(folder) = &tried {
            for _ in results.iter().filter(|result| is_pass(result)) {
                log.keep(run, failure, &Played::kept_state(), (folder, &[]), TrialOutcome::Passed);
            }
        }
        if !has_passed_all {
            break;
        }
    }

    let shows_fix = has_passed_all && counts.exit() == Exit::Valid;
    let counts = StateCounts { before: counts.before, now: counts.now(), shows_fix };
    Some(StateEvidence { failure: failure.clone(), counts })
}

/// Returns how often the versions with the failure have ended on the `states`.
fn counts_before(
    states: &[(&RunFolder, KeptState)],
    runs: &[&RunFolder],
    failure: &Finding,
) -> RunCounts {
    let trials = KeptTrials::read_all(runs, failure);
    let latest = trials.latest_rate(&Played::kept_state());
    let mut before = trials.rate(&Played::kept_state());
    for (_, KeptState { restart, .. }) in states {
        before = before
            + FailureRate { failures: restart.failures.min(restart.starts), runs: restart.starts };
    }
    RunCounts { before, latest, ..RunCounts::default() }
}

fn is_pass(result: &TrialResult) -> bool {
    outcome(result) == TrialOutcome::Passed
}

fn outcome(result: &TrialResult) -> TrialOutcome {
    match result {
        TrialResult::Started | TrialResult::Valid => TrialOutcome::Passed,
        TrialResult::Invalid(_) => TrialOutcome::Failed,
        TrialResult::Unknown(_) | TrialResult::Unconfirmed(_) => TrialOutcome::Untested,
    }
}
