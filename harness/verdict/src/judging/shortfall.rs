//! Loads a run in progress, and asks the checks what it has yet to test.

use super::{CheckInput, CheckOptions, find_workload, judge_folder_of, model};
use crate::checks::coverage::requested_classes;
use crate::checks::progress;
use crate::evidence::RunEvidence;
use crate::evidence::facts::Facts;
use crate::evidence::injection::injections;
use crate::{CheckName, Doubt, Verdict};
use history::Nanos;
use records::plan::OwnWorkload;
use records::{Observation, Observed, RunFolder};
use std::time::Duration;

/// The time limit of the search in a run that has not ended. The check at its end decides the harder keys.
const SEARCH_LIMIT: Duration = Duration::from_secs(2);

/// Returns whether the records so far prove a failure.
pub fn has_failed(folder: &RunFolder, own_workload: OwnWorkload) -> bool {
    let options = CheckOptions { budget: SEARCH_LIMIT, ..CheckOptions::default() };
    let Ok(output) = judge_folder_of(folder, own_workload, &options) else { return false };
    // A key that is stuck now may free itself. The run itself watches for a missed limit of recovery.
    let mut checks = output.document.checks.iter().filter(|check| !check.is(CheckName::Recovery));
    checks.any(|check| check.verdict() == Verdict::Invalid)
}

/// Returns the doubts that a further turn of the run may clear. Empty if it has tested enough.
///
/// The caller adds two facts that are not in the files yet: `waiting_since` is when the next round began to wait for a
/// recovery, and `are_links_unused` says that the nodes never talk to each other.
pub fn find(
    folder: &RunFolder,
    own_workload: OwnWorkload,
    waiting_since: Option<Nanos>,
    are_links_unused: bool,
) -> Vec<Doubt> {
    let Ok(mut recorded) = CheckInput::from_folder(folder) else { return Vec::new() };
    if let Some(plan) = &mut recorded.plan {
        plan.own_workload = own_workload;
    }
    if are_links_unused {
        let what = Observed::NoPeerTraffic;
        recorded.observations.insert(0, Observation { time: Nanos(0), what });
    }

    let Ok(workload) = find_workload(&recorded, &CheckOptions::default()) else {
        return Vec::new();
    };
    let Some(plan) = &recorded.plan else { return Vec::new() };
    let ended_faults = injections(&recorded.receipts, &[]);
    let requested = requested_classes(Some(plan), &ended_faults, &recorded.observations);
    let functions = plan.functions(workload);
    let observations = &Observation::of_kind(&recorded.observations, plan.watched_kind());

    let options = CheckOptions::default();
    let effects =
        own_workload.model.map(|model| model::brief_effects(model, &recorded.history, &options));
    let effects = effects.as_ref();

    let facts =
        Facts { observations, effects, ..recorded.facts(&requested, &functions, &ended_faults) };
    let evidence = RunEvidence { workload: Some(workload), ..recorded.evidence(facts) };
    progress::shortfalls(&evidence, waiting_since)
}
