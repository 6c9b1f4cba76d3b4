//! Counts the runs of each night that had a failure, and those that could have had it and did not.

use super::commit;
use super::groups::{FailureGroup, one_per_run};
use super::journal::NightJournal;
use super::record::RunRecord;
use crate::batch::{KeptTrial, Likeness, Played};
use reader::verdicts::trials::{SoughtFailure, TrialOutcome};
use records::RunFolder;
use serde::Serialize;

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

fn played(night: &NightJournal, run: &RunRecord) -> Played {
    let combination = &night.header.plan.combinations[run.id.combination];
    let mut played = Played::of_command(&combination.command, combination.time);
    played.steering.extend(run.faults.clone());
    played.lowered_rates.clone_from(&run.lowered_rates);
    played.has_slower_timers = run.has_slower_timers;
    played.unavailable.clone_from(&run.unavailable);
    played
}

/// Returns the counts for each of the `journals`, which are those of the group.
pub(super) fn count_runs<'a>(
    group: &FailureGroup<'_>,
    journals: &[&'a NightJournal],
) -> Vec<NightCounts<'a>> {
    // Only a run that is like one that failed could have had the failure.
    let mut failed_with = Vec::new();
    for occurrence in group.nights.iter().flatten() {
        let settings = played(occurrence.night, occurrence.run);
        if !failed_with.contains(&settings) {
            failed_with.push(settings);
        }
    }

    let system = &group.example().run.system;
    let sought = sought(group);
    let mut counts = Vec::new();
    for (&night, occurrences) in journals.iter().zip(&group.nights) {
        let runs = night.runs.iter().filter(|run| run.system == *system);
        let alike = Vec::from_iter(runs.filter(|run| {
            // The settings that this run has played.
            let own = played(night, run);
            failed_with.iter().any(|failed| own.likeness(failed) != Likeness::Different)
        }));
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

/// Returns the runs that are like the one in `folder`, of its night and of earlier nights with the same files. Returns
/// `None` unless the run belongs to a night.
pub(crate) fn trials(folder: &RunFolder, sought: &SoughtFailure) -> Option<Vec<KeptTrial>> {
    let night_folder = folder.root().parent()?.parent()?;
    let own_night = NightJournal::read(night_folder).ok()?;
    let own = own_night.runs.iter().find(|run| run.folder == folder.name())?;
    let header = &own_night.header;

    // Without a hash of the files, no earlier night is known to have tested the same code.
    let earlier =
        Vec::from_iter(own_night.earlier_nights(night_folder.parent()?).filter(|night| {
            !header.files.is_empty()
                && night.header.files == header.files
                && night.header.commit == header.commit
        }));

    let mut trials = Vec::new();
    for night in earlier.iter().chain([&own_night]) {
        let is_alike = |run: &&RunRecord| played(night, run).is_like(&played(&own_night, own));
        for run in night.runs.iter().filter(is_alike) {
            trials.push(KeptTrial {
                failure: sought.failure.id(),
                outcome: sought.outcome(&run.reach, None),
                version: header.files.clone(),
                run: night.run_folder(run).root().to_owned(),
                is_overtaken: false,
                beside: run.distinct_failures().iter().map(|failure| failure.id()).collect(),
                setup: Played::default(),
            });
        }
    }
    Some(trials)
}
