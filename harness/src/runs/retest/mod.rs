//! Replays failed runs in the current checkout, until it can say whether their failures are fixed.
//!
//! A [`Retest`] decides what to play next, counts each finished replay, and gives the answers. It starts no process and
//! reads no clock. `run` retests one run, for which `baseline` chooses what to replay and `replays` counts. `series`
//! retests the runs of a series or a night, for which `followed` counts.
//! Both ask `original` whether a replay did what its original did, and `counts`
//! whether the passes suffice. `result` holds the answer for one failure.
//!
//! `execution` plays the replays in child processes, after `states` has tried the crash states that failed. `summary`
//! prints the answers. The new runs go into the folders of their originals, so `results/latest` stays put during a
//! bisection.
//!
//! A run counts once, however often it repeats its faults. The repetitions share a cluster, its data and the load of
//! the machine, so they are not independent.

mod baseline;
mod counts;
mod execution;
mod followed;
mod original;
mod replays;
mod result;
mod run;
mod series;
mod states;
mod summary;
#[cfg(test)]
mod tests;

pub(crate) use crate::nights::series::PastRun;
pub(crate) use execution::{PlaySettings, measure_rate, retest_run, retest_series};
pub(crate) use result::RetestResult;
#[cfg(test)]
pub(crate) use {result::Status, run::RunRetest, series::SeriesRetest};

use crate::batch::TrialLog;
use reader::verdicts::VerdictDocument;
use records::RunFolder;
use records::values::exit::Exit;
use states::StateEvidence;
use std::collections::BTreeMap;
use std::time::Duration;

/// A run to play.
#[derive(Clone, Debug)]
pub(crate) struct Replay {
    /// The run whose plan is played.
    pub(crate) original: RunFolder,
    /// How long clients work, if the replay need not play the whole plan.
    pub(crate) work_limit: Option<Duration>,
    pub(crate) fails_fast: bool,
    /// The run whose folder gets the replay.
    retested: RunFolder,
    /// Tells the retest which of its originals this is.
    position: usize,
}

/// The decisions of one retest.
pub(crate) trait Retest {
    /// Returns a further run to play beside those in progress. `elapsed` is the time since the retest began.
    fn next(&mut self, elapsed: Duration) -> Option<Replay>;

    /// Counts a `replay` that has ended in the folder `run`. Returns a few words on what it says.
    fn add(&mut self, replay: &Replay, run: &RunFolder, document: &VerdictDocument) -> String;

    /// Returns whether a run in progress may still change an answer.
    fn is_waiting(&self) -> bool;

    /// Returns the answer for each failure, and then the failures that only the replays had.
    fn results(&self) -> Vec<RetestResult>;

    fn exit(&self) -> Exit;
}

/// What a retest knows before its first replay.
pub(crate) struct RetestSettings {
    /// Keeps the trials under the version of the files that are tested.
    log: TrialLog,
    /// The logs of the further systems of a night, by the name of the system.
    logs_of_systems: BTreeMap<String, TrialLog>,
    /// The value of `--count`.
    count: Option<usize>,
    states: Vec<StateEvidence>,
    /// The failed runs that cannot be replayed here.
    refused: Vec<RunFolder>,
}

impl RetestSettings {
    /// `version` is a hash of the files that are tested.
    pub(crate) fn of_version(version: &str) -> Self {
        let log = TrialLog::of_version(version);
        Self {
            log,
            logs_of_systems: BTreeMap::new(),
            count: None,
            states: Vec::new(),
            refused: Vec::new(),
        }
    }

    fn can_replay(&self, run: &PastRun) -> bool {
        let is_refused = self.refused.iter().any(|refused| refused.root() == run.folder.root());
        run.has_failed() && RunFolder::is_run(run.folder.root()) && !is_refused
    }

    fn log_of(&self, system: &str) -> &TrialLog {
        self.logs_of_systems.get(system).unwrap_or(&self.log)
    }
}
