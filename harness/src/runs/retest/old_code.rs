//! Measures how often the old code fails, by replays in the copy that its failed run has left.
//!
//! A failure that showed once or twice has no rate that a few passes could refute. Replays of its runs mostly fail again,
//! and they are as like the replays of the new code as runs can be. They are kept in `trials.jsonl`, so the old code is
//! measured only once. All of it is played before the new code, because both may build into the same absolute path.

use super::RetestSettings;
use super::player::{Player, plan_in};
use super::run::RunRetest;
use super::series::SeriesRetest;
use crate::batch::{TrialLog, failed_code};
use crate::nights::series::PastRun;
use reader::output::terminal::announce;
use reader::verdicts::failures::DistinctFailure;
use records::RunFolder;
use records::values::exit::Failure;
use std::collections::BTreeMap;
use std::path::PathBuf;

/// Measures the `wanted` one of `all` failures of the run in `folder`, unless a fix is already cheap to show.
pub(super) fn measure_run(
    player: &Player,
    folder: &RunFolder,
    all: &[DistinctFailure],
    wanted: &DistinctFailure,
    settings: &RetestSettings,
) -> Result<(), Failure> {
    if !RunRetest::new(folder, all, wanted, settings).counts().wants_measurement(0) {
        return Ok(());
    }
    let mut old_code = OldCode::new(player);
    let Some(version) = old_code.add(folder, settings) else { return Ok(()) };

    announce_measuring(&[wanted.id()]);
    let mut retest = RunRetest::of_own_plan(folder, all, wanted, &settings.for_old_code(&version));
    old_code.player.play(&mut retest, folder)
}

/// Measures the `wanted` failure of the `runs`, or else all their failures, unless a fix is already cheap to show.
pub(super) fn measure_series(
    player: &Player,
    runs: &[PastRun],
    wanted: Option<&DistinctFailure>,
    settings: &RetestSettings,
) -> Result<(), Failure> {
    let unmeasured = SeriesRetest::new(runs.to_vec(), wanted, settings).unmeasured();
    if unmeasured.is_empty() {
        return Ok(());
    }

    let mut old_code = OldCode::new(player);
    let mut old_settings = settings.for_old_code("");
    let mut first = None;
    for PastRun { folder, .. } in runs.iter().filter(|run| settings.can_replay(run)) {
        match old_code.add(folder, settings) {
            Some(version) => {
                let log = TrialLog::of_copy(&version);
                old_settings.logs_of_runs.insert(folder.root().to_owned(), log);
                first.get_or_insert(folder);
            }
            None => old_settings.refused.push(folder.clone()),
        }
    }
    let Some(first) = first else { return Ok(()) };

    announce_measuring(&unmeasured);
    old_code.player.play(&mut SeriesRetest::new(runs.to_vec(), wanted, &old_settings), first)
}

fn announce_measuring(ids: &[String]) {
    let text = format!("how often a copy of the old code has {}", ids.join(", "));
    announce(false, "Measuring", &text);
}

/// The copies of the old code that one retest uses.
struct OldCode {
    player: Player,
    /// The version that a replay in each directory would test.
    versions: BTreeMap<PathBuf, String>,
}

impl OldCode {
    fn new(current: &Player) -> Self {
        Self { player: current.for_old_code(), versions: BTreeMap::new() }
    }

    /// Finds the old code of `run`, and returns its version. `None` if it has no usable copy, or is the current code.
    fn add(&mut self, run: &RunFolder, current: &RetestSettings) -> Option<String> {
        let version = failed_code::version(run)?;
        if version == current.log_of(run).version() {
            return None;
        }
        let directory = failed_code::copied_directory(run)?;
        let is_quiet = true;
        let plan = plan_in(&directory, run, is_quiet).ok()?;

        // An absolute path or a program on the PATH leads out of the copy, and may lead to the new code.
        let found = self.versions.entry(directory.clone());
        let found = found.or_insert_with(|| TrialLog::new(&plan).version().to_owned());
        if *found != version {
            return None;
        }
        self.player.add_copy(run, directory, plan);
        Some(version)
    }
}
