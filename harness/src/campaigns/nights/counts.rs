//! Counts the runs of each night that had a failure, and those that could have had it and did not.

use super::commit;
use super::groups::{FailureGroup, Occurrence, one_per_run};
use super::journal::NightJournal;
use super::record::RunRecord;
use serde::Serialize;
use std::collections::BTreeSet;
use verdict::trials::{SoughtFailure, TrialOutcome};

/// The runs of one night that are like a run with the failure.
#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct NightCounts<'a> {
    pub(super) started: &'a str,
    commit: Option<&'a str>,
    pub(super) failed: usize,
    /// The runs that tested for the failure, and did not have it.
    pub(super) passed: usize,
    pub(super) runs: usize,
}

impl NightCounts<'_> {
    pub(super) fn day(&self) -> &str {
        self.started.split('T').next().unwrap_or_default()
    }

    /// Returns `4a75608c (2026-01-31)`, or only the day.
    pub(super) fn label(&self) -> String {
        match self.commit {
            Some(commit) => format!("{} ({})", commit::short(commit), self.day()),
            None => self.day().to_owned(),
        }
    }
}

/// Returns the counts for each of the `journals`, which are those of the group.
pub(super) fn count_runs<'a>(
    group: &FailureGroup<'_>,
    journals: &[&'a NightJournal],
) -> Vec<NightCounts<'a>> {
    // Only a run that is like one that failed could have had the failure. Steering ends with the failures, so the
    // unsteered form of that run counts too.
    let mut failed_with = BTreeSet::new();
    for Occurrence { night, run, .. } in group.nights.iter().flatten() {
        failed_with.extend([night.setup(run), night.setup_with(run, None)]);
    }

    let system = &group.example().run.system;
    let sought = sought(group);
    let mut counts = Vec::new();
    for (&night, occurrences) in journals.iter().zip(&group.nights) {
        let runs = night.runs.iter().filter(|run| run.system == *system);
        let alike = Vec::from_iter(runs.filter(|run| failed_with.contains(&night.setup(run))));
        counts.push(NightCounts {
            started: &night.header.started,
            commit: night.header.commit.as_deref(),
            failed: one_per_run(occurrences).len(),
            passed: alike.iter().filter(|run| has_passed(run, &sought)).count(),
            runs: alike.len(),
        });
    }
    counts
}

/// Returns the failure of a group, as other runs are judged by it.
pub(super) fn sought(group: &FailureGroup<'_>) -> SoughtFailure {
    let mut sought =
        SoughtFailure::new(group.failure.clone(), group.example().run.distinct_failures());
    sought.needs.extend(group.cause.iter().flat_map(|measured| measured.cause.needs.clone()));
    sought
}

/// Returns whether a run tested for the failure, and did not have it.
pub(super) fn has_passed(run: &RunRecord, sought: &SoughtFailure) -> bool {
    sought.outcome(&run.reach, None) == TrialOutcome::Passed
}
