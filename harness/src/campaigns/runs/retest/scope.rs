//! What a retest is about: a list of failed runs, and the other runs of their series.

use super::counts::StateCounts;
use crate::campaigns::nights::past::{PastRun, PastRuns};
use records::RunFolder;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use verdict::failures::Finding;
use verdict::judging;

/// What a retest knows before its first replay.
#[derive(Clone, Default)]
pub(crate) struct Scope {
    pub(crate) failed: Vec<FailedRun>,
    /// All runs of the series or the night. Empty for a run that belongs to none.
    pub(super) series: Vec<PastRun>,
    /// Why runs of the series are missing. They may have had further failures, so the retest cannot pass.
    pub(super) gaps: Vec<String>,
    /// The id of the only failure to look for.
    pub(crate) wanted: Option<String>,
    /// The value of `--count`.
    pub(crate) count: Option<usize>,
    /// What the crash states say, by the system and the id of their failure.
    pub(super) states: BTreeMap<(String, String), StateCounts>,
    /// Whether the replays are of a copy of the old code, and only measure its rates.
    pub(super) is_of_old_code: bool,
}

/// A run to retest.
#[derive(Clone)]
pub(crate) struct FailedRun {
    pub(crate) past: PastRun,
    /// A hash of the files that its replays test. `None` if the run cannot be replayed.
    pub(crate) code: Option<String>,
    /// The classes of its plan that the system no longer claims to survive.
    pub(super) excluded: Vec<String>,
}

impl FailedRun {
    fn new(past: PastRun) -> Self {
        Self { past, code: None, excluded: Vec::new() }
    }

    /// Returns the name under which the trials have the plan that is replayed.
    pub(super) fn setup(&self) -> String {
        match self.excluded.is_empty() {
            true => String::new(),
            false => format!("without-{}", self.excluded.join("-")),
        }
    }

    /// Returns the folder with the plan that is replayed.
    pub(super) fn played(&self) -> RunFolder {
        match self.excluded.is_empty() {
            true => self.past.folder.clone(),
            false => RunFolder::at(&self.past.folder.retests().join(self.setup())),
        }
    }

    pub(super) fn finding(&self, id: &str) -> Option<&Finding> {
        self.past.failures.iter().find(|failure| failure.id() == id)
    }
}

impl Scope {
    pub(crate) fn of_series(PastRuns { runs, gaps }: PastRuns) -> Self {
        let failed = runs.iter().filter(|run| !run.failures.is_empty()).cloned();
        Self { failed: failed.map(FailedRun::new).collect(), series: runs, gaps, ..Self::default() }
    }

    pub(crate) fn of_run(folder: &RunFolder) -> Self {
        let series = PastRuns::around(folder).unwrap_or_default().runs;
        let mut run = PastRun::new(folder.clone(), &judging::read_failures(folder));
        if let Some(listed) = series.iter().find(|listed| listed.folder.name() == folder.name()) {
            run = PastRun { system: listed.system.clone(), setup: listed.setup.clone(), ..run };
        }
        Self { failed: vec![FailedRun::new(run)], series, ..Self::default() }
    }

    /// Returns the scope for copies of the old code. `version` gives the version of each run that has a copy.
    ///
    /// A copy may lead to the new code, through a path that no hash covers. So the copy gets a version of its own.
    /// Its runs count for a failure only once the copy has had that failure.
    pub(crate) fn of_old_code(
        &self,
        mut version: impl FnMut(&FailedRun) -> Option<String>,
    ) -> Self {
        let mut old = Self { is_of_old_code: true, ..self.clone() };
        for run in old.failed.iter_mut().filter(|run| run.code.is_some()) {
            run.code = version(run).map(|version| copy_of(&version));
        }
        old
    }

    /// Returns the failures to look for, each with its system. The gravest comes first.
    pub(super) fn sought(&self) -> Vec<(&str, &Finding)> {
        let mut sought: Vec<(&str, &Finding)> = Vec::new();
        for FailedRun { past, .. } in &self.failed {
            for failure in &past.failures {
                let id = failure.id();
                let is_listed = sought
                    .iter()
                    .any(|(system, listed)| *system == past.system && listed.id() == id);
                if !is_listed && self.wanted.as_ref().is_none_or(|wanted| *wanted == id) {
                    sought.push((&past.system, failure));
                }
            }
        }
        sought.sort_by_key(|(_, failure)| Reverse(failure.gravity));
        sought
    }
}

/// Returns the code under which the trials have the runs on a copy of this version.
pub(super) fn copy_of(version: &str) -> String {
    format!("copy of {version}")
}
