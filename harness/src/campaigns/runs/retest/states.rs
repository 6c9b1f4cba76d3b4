//! Starts the current code on the crash states on which a server has ended. That takes seconds, and no timing is involved.
//!
//! A server that starts on them has lost its bug. A server that still ends may have lost it too, because the fix may keep
//! such files from being written. So a state never makes the answer NOT FIXED: only a replay does.

use super::counts::{RunCounts, StateCounts};
use super::player::Player;
use super::scope::Scope;
use crate::campaigns::batch::FailureRate;
use engine::crash_states::{KeptState, KeptStateTrials};
use records::RunFolder;
use records::crash_states::TrialResult;
use records::values::exit::Exit;
use records::values::text::counted;
use report::terminal::announce;
use std::collections::BTreeMap;
use std::sync::Arc;
use verdict::failures::Finding;
use verdict::trials::TrialOutcome;
use verdict::{VerdictDocument, judging};

/// The most states that are tried for one failure.
const MOST_STATES: usize = 4;

/// Tries the states of each failure of the `scope`, and notes what they say.
pub(super) fn try_all(player: &Player, scope: &mut Scope) {
    let mut all = BTreeMap::new();
    for (system, failure) in scope.sought() {
        let runs =
            scope.failed.iter().filter(|run| run.past.system == system && run.code.is_some());
        let folders = Vec::from_iter(runs.map(|run| &run.past.folder));
        let counts = try_states(player, &folders, failure);
        all.extend(counts.map(|counts| ((system.to_owned(), failure.id()), counts)));
    }
    scope.states = all;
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
fn try_states(player: &Player, runs: &[&RunFolder], failure: &Finding) -> Option<StateCounts> {
    let of_run = |run| states_with(run, failure).into_iter().map(move |state| (run, state));
    let states = Vec::from_iter(runs.iter().copied().flat_map(of_run).take(MOST_STATES));
    if states.is_empty() {
        return None;
    }

    let mut counts = RunCounts::default();
    for (_, KeptState { restart, .. }) in &states {
        let failures = restart.failures.min(restart.starts);
        counts.before = counts.before + FailureRate { failures, runs: restart.starts };
    }
    let starts = counts.planned_passes().div_ceil(states.len());
    let amount = counted(states.len() as u64, "crash state");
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
                &format!("started {}", counted(results.len() as u64, "time")),
            ),
        }

        for result in &results {
            counts.add(outcome(result));
        }
        if !has_passed_all {
            break;
        }
    }

    let shows_fix = has_passed_all && counts.exit() == Exit::Valid;
    Some(StateCounts { before: counts.before, now: counts.now(), shows_fix })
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
