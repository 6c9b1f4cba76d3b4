//! Replays failed runs in the current checkout, until it can say whether their failures are fixed.
//!
//! A [`Retest`] decides what to play next, counts each finished replay, and gives the answers. It starts no process and
//! reads no clock. `run` retests one run, for which `baseline` chooses what to replay and `replays` counts. `series`
//! retests the runs of a series or a night, for which `followed` counts.
//! Both ask `original` whether a replay did what its original did, and `counts`
//! whether the passes suffice. `result` holds the answer for one failure.
//!
//! `execution` has the commands. `states` first tries the crash states that failed, and `old_code` measures how often the
//! code without the fix fails. `player` plays the replays in child processes, and `summary`
//! prints the answers. The new runs go into the folders of their originals, so `results/latest` stays put during a
//! bisection.
//!
//! A run counts once, however often it repeats its faults. The repetitions share a cluster, its data and the load of
//! the machine, so they are not independent.

mod baseline;
mod counts;
mod execution;
mod followed;
mod old_code;
mod original;
mod player;
mod replays;
mod result;
mod run;
mod series;
mod states;
mod summary;
#[cfg(test)]
mod tests;

pub(crate) use crate::nights::series::PastRun;
pub(crate) use execution::{measure_rate, retest_run, retest_series};
pub(crate) use player::PlaySettings;
pub(crate) use result::RetestResult;
#[cfg(test)]
pub(crate) use {result::Status, run::RunRetest, series::SeriesRetest};

use crate::batch::{CopyTrials, TrialLog};
use reader::verdicts::VerdictDocument;
use records::RunFolder;
use records::values::exit::Exit;
use states::StateEvidence;
use std::collections::BTreeMap;
use std::path::PathBuf;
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
#[derive(Clone)]
pub(crate) struct RetestSettings {
    /// Keeps the trials under the version of the files that are tested.
    log: TrialLog,
    /// The log for each failed run of a series or a night, whose runs may test different files.
    logs_of_runs: BTreeMap<PathBuf, TrialLog>,
    /// Whether the replays are of a copy of the old code, and only measure its rates.
    is_of_old_code: bool,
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
            logs_of_runs: BTreeMap::new(),
            is_of_old_code: false,
            count: None,
            states: Vec::new(),
            refused: Vec::new(),
        }
    }

    /// Returns the settings for a copy of the old code, which has this `version`. Its trials go into `pending`.
    pub(crate) fn for_old_code(&self, version: &str, pending: &CopyTrials) -> Self {
        let log = TrialLog::of_copy(version, pending);
        Self { log, logs_of_runs: BTreeMap::new(), is_of_old_code: true, ..self.clone() }
    }

    fn can_replay(&self, run: &PastRun) -> bool {
        let is_refused = self.refused.iter().any(|refused| refused.root() == run.folder.root());
        run.has_failed() && RunFolder::is_run(run.folder.root()) && !is_refused
    }

    fn log_of(&self, run: &RunFolder) -> &TrialLog {
        self.logs_of_runs.get(run.root()).unwrap_or(&self.log)
    }
}
