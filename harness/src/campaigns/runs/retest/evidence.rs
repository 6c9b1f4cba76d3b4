//! Collects what earlier runs say about one failure: which code had it, and how often.
//!
//! Every run of such code counts, even if it could not have shown the failure. That lowers the rate, and so errs
//! towards more passes.

use super::counts::RunCounts;
use super::original::Original;
use super::sample::{Member, Sample};
use super::scope::{FailedRun, Scope, copy_of};
use crate::campaigns::batch::{FailureRate, failed_code, suspect_classes, trials};
use records::{RunFolder, causes};
use std::collections::{BTreeMap, BTreeSet};
use verdict::failures::Finding;
use verdict::judging;
use verdict::trials::{RunRow, SoughtFailure};

/// The earlier runs of one system, as they bear on one failure.
pub(super) struct Evidence<'a> {
    scope: &'a Scope,
    /// The trials of each failed run of the scope.
    trials: &'a [Vec<RunRow>],
    system: &'a str,
    failure: &'a Finding,
    /// The versions that the failed runs have tested, and their copies.
    old_codes: BTreeSet<String>,
    /// The versions on which the failure has shown.
    pub(super) failing_codes: BTreeSet<String>,
}

impl<'a> Evidence<'a> {
    pub(super) fn new(
        scope: &'a Scope,
        trials: &'a [Vec<RunRow>],
        system: &'a str,
        failure: &'a Finding,
    ) -> Self {
        let (old_codes, failing_codes) = Default::default();
        let mut evidence = Self { scope, trials, system, failure, old_codes, failing_codes };
        for (_, run) in evidence.own_runs() {
            // A row without a code is of the failed run's own.
            let version = failed_code::version(&run.past.folder).unwrap_or_default();
            evidence.old_codes.extend([copy_of(&version), version.clone(), String::new()]);
            evidence.failing_codes.extend([version, String::new()]);
        }

        // A version that never showed the failure may have fixed it, so its runs do not count.
        let with_failure = evidence.all_trials().filter(|row| row.find(failure).is_some());
        evidence.failing_codes.extend(Vec::from_iter(with_failure.map(|row| row.code.clone())));
        evidence
    }

    /// Returns the failed runs that had the failure, each with its position in the scope.
    pub(super) fn own_runs(&self) -> Vec<(usize, &'a FailedRun)> {
        let id = self.failure.id();
        let runs = self.scope.failed.iter().enumerate();
        runs.filter(|(_, run)| run.past.system == self.system && run.finding(&id).is_some())
            .collect()
    }

    fn all_trials(&self) -> impl Iterator<Item = &'a RunRow> {
        let runs = self.scope.failed.iter().zip(self.trials);
        runs.filter(|(run, _)| run.past.system == self.system).flat_map(|(_, rows)| rows)
    }

    /// Returns all failures that were seen on the old code. An edit may have given this one a further form.
    pub(super) fn known_failures(&self) -> Vec<Finding> {
        let failed = self.scope.failed.iter().map(|run| &run.past);
        let runs = failed.chain(&self.scope.series).filter(|run| run.system == self.system);
        let codes = &self.old_codes & &self.failing_codes;
        let rows = self.all_trials().filter(|row| codes.contains(&row.code));
        let all = runs.flat_map(|run| &run.failures).chain(rows.flat_map(|row| &row.failures));
        let by_id = BTreeMap::from_iter(all.map(|failure| (failure.id(), failure)));
        by_id.into_values().cloned().collect()
    }

    /// Returns the sample of the runs that had the failure. Their positions among the originals are those in the scope.
    pub(super) fn own_sample(&self) -> Sample {
        let mut members = Vec::new();
        let mut replays = Vec::new();
        for (position, run) in self.own_runs() {
            let setup = run.setup();
            let rows = self.trials[position].iter().filter(|row| row.setup == setup);
            let rows = Vec::from_iter(rows.filter(|row| !row.is_of_series));
            members.push(self.own_member(position, run, &rows));
            replays.extend(rows);
        }
        self.sample(members, &replays, &self.alike_runs())
    }

    fn own_member(&self, position: usize, run: &FailedRun, replays: &[&RunRow]) -> Member {
        let folder = &run.past.folder;
        let finding = run.finding(&self.failure.id()).unwrap_or(self.failure);
        if run.excluded.is_empty() {
            return Member::new(position, finding.clone(), self.sought(run, folder, finding));
        }

        // Only a replay on the old code can show when the plan fails without its excluded classes.
        let old = replays.iter().filter(|row| self.is_of_old_code(row));
        let example = old.clone().find_map(|row| Some((row, row.find(self.failure)?)));
        let sought = match example {
            Some((row, seen)) => {
                self.sought(run, &RunFolder::at(&folder.root().join(&row.folder)), seen)
            }
            None => SoughtFailure { example: None, ..self.sought(run, folder, finding) },
        };
        let mut member = Member::new(position, finding.clone(), sought);
        member.reduced = Some(self.rate(old.copied()));
        member
    }

    /// Returns the sample of a shrunk schedule, if any run has one. The schedule is added to the `originals`.
    pub(super) fn shrunk_sample(&self, originals: &mut Vec<Original>) -> Option<Sample> {
        let mut runs = self.own_runs().into_iter().filter(|(_, run)| run.excluded.is_empty());
        let (position, run, example) = runs.find_map(|(position, run)| {
            let rows = &self.trials[position];
            Some((position, run, trials::shrunk_example(&run.past.folder, rows, self.failure)?))
        })?;

        // A run that was shrunk from elsewhere names the original files, which a replay would not move to this checkout.
        let original = Original::of_shrunk(run, example);
        if judging::original_directory(&original.played)
            != judging::original_directory(&original.failed)
        {
            return None;
        }

        let found = judging::read_failures(&original.played);
        let finding = self.failure.among(&found).unwrap_or(self.failure);
        let sought = self.sought(run, &original.played, finding);
        let mut member = Member::new(originals.len(), finding.clone(), sought);
        member.needs_whole_pass = false;
        originals.push(original);

        let rows = self.trials[position].iter().filter(|row| row.setup == example.setup);
        Some(self.sample(vec![member], &Vec::from_iter(rows), &[]))
    }

    /// Returns the failure as replays seek it, if the `example` had it as this `finding`.
    fn sought(&self, run: &FailedRun, example: &RunFolder, finding: &Finding) -> SoughtFailure {
        // Only the faults that the failure may need must have had an effect.
        let cause = causes::find(&run.past.folder, &self.failure.id());
        let mut needed = cause.map(|cause| cause.needs).unwrap_or_default();
        if needed.is_empty() {
            needed = suspect_classes(example, finding);
        }

        let mut failure = finding.clone();
        failure.faults_before.retain(|class| {
            (needed.is_empty() || needed.contains(class)) && !run.excluded.contains(class)
        });
        let mut sought = SoughtFailure::new(failure, run.past.failures.clone());
        sought.known_ids = self.known_failures().iter().map(Finding::id).collect();
        sought.example = Some(example.clone());
        sought
    }

    /// Returns the runs of the series that are like one with the failure. They include those with the failure, which
    /// were picked for failing, so the passes of the others must count too.
    fn alike_runs(&self) -> Vec<RunRow> {
        let mut own = self.own_runs();
        own.retain(|(_, run)| run.excluded.is_empty());

        let mut by_name = BTreeMap::new();
        for (position, run) in &own {
            let of_series = self.trials[*position].iter().filter(|row| row.is_of_series);
            for row in of_series.filter(|row| self.failing_codes.contains(&row.code)) {
                let name = RunFolder::at(&run.past.folder.root().join(&row.folder)).name();
                by_name.insert(name, row.clone());
            }
        }
        for other in self.scope.series.iter().filter(|other| other.system == self.system) {
            if own.iter().any(|(_, run)| run.past.setup == other.setup) {
                let failures = other.failures.clone();
                let row = RunRow { failures, is_of_series: true, ..RunRow::default() };
                by_name.insert(other.folder.name(), row);
            }
        }
        by_name.into_values().collect()
    }

    fn sample(&self, members: Vec<Member>, replays: &[&RunRow], alike: &[RunRow]) -> Sample {
        let mut counted = replays.to_vec();
        counted.retain(|row| self.failing_codes.contains(&row.code));
        if !self.rate(counted.iter().copied()).replaces(self.rate(alike)) {
            counted.extend(alike);
        }

        // The folders of retests sort by time.
        let edited = self.all_trials().filter(|row| !self.old_codes.contains(&row.code));
        let failed = edited.filter(|row| row.find(self.failure).is_some());
        let latest = failed.max_by_key(|row| row.folder.file_name()).map(|row| &row.code);
        let replays = || replays.iter().copied();
        let counts = RunCounts {
            before: self.rate(counted.iter().copied()),
            latest: self.rate(replays().filter(|row| Some(&row.code) == latest)),
            attempts: self.rate(replays().filter(|row| self.is_of_old_code(row))),
            is_of_old_code: self.scope.is_of_old_code,
            count: self.scope.count,
            ..RunCounts::default()
        };

        let seen = Vec::from_iter(counted.iter().filter_map(|row| row.find(self.failure)));
        Sample::new(members, counts, &seen)
    }

    fn is_of_old_code(&self, row: &RunRow) -> bool {
        self.old_codes.contains(&row.code) || self.failing_codes.contains(&row.code)
    }

    fn rate<'r>(&self, rows: impl IntoIterator<Item = &'r RunRow>) -> FailureRate {
        FailureRate::of(rows.into_iter().map(|row| row.find(self.failure).is_some()))
    }
}
