//! Measures how often the old code fails, by replays in the copy that its failed run has left.
//!
//! A failure that showed once or twice has no rate that a few passes could refute. Replays of its runs mostly fail again,
//! and they are as like the replays of the new code as runs can be. They are kept in `trials.jsonl`, so the old code is
//! measured only once. They never run beside replays of the new code, because both may write to the same absolute path.

use super::player::{Player, plan_in};
use super::run::RunRetest;
use super::series::SeriesRetest;
use super::{Retest, RetestSettings};
use crate::batch::{CopyTrials, TrialLog, failed_code};
use crate::exact::CodeCopy;
use crate::nights::series::PastRun;
use reader::output::terminal::announce;
use reader::verdicts::failures::Finding;
use records::RunFolder;
use records::values::exit::{Exit, Failure};
use runner::plans::Plan;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

/// Measures the `wanted` one of `all` failures of the run in `folder`, unless a fix is already cheap to show.
pub(super) fn measure_run(
    player: &Player,
    folder: &RunFolder,
    all: &[Finding],
    wanted: &Finding,
    settings: &RetestSettings,
) -> Result<(), Failure> {
    if !RunRetest::new(folder, all, wanted, settings).counts().wants_measurement(0) {
        return Ok(());
    }
    let mut old_code = OldCode::new(player);
    let Some(version) = old_code.add(folder, settings) else { return Ok(()) };

    announce_measuring(&[wanted.id()]);
    let old_settings = settings.for_old_code(&version, &old_code.trials);
    old_code.measure(&mut RunRetest::of_own_plan(folder, all, wanted, &old_settings), folder)
}

/// Measures the `wanted` failure of the `runs`, or else all their failures, unless a fix is already cheap to show.
///
/// Returns the [overtime](SeriesRetest::overtime) of the old code. The caller adds it to the budget of the new code,
/// because one clock times both.
pub(super) fn measure_series(
    player: &Player,
    runs: &[PastRun],
    wanted: Option<&Finding>,
    settings: &RetestSettings,
) -> Result<Duration, Failure> {
    let unmeasured = SeriesRetest::new(runs.to_vec(), wanted, settings).unmeasured();
    if unmeasured.is_empty() {
        return Ok(Duration::ZERO);
    }

    let mut old_code = OldCode::new(player);
    let mut old_settings = settings.for_old_code("", &old_code.trials);
    let mut first = None;
    for PastRun { folder, .. } in runs.iter().filter(|run| settings.can_replay(run)) {
        match old_code.add(folder, settings) {
            Some(version) => {
                let log = TrialLog::of_copy(&version, &old_code.trials);
                old_settings.logs_of_runs.insert(folder.root().to_owned(), log);
                first.get_or_insert(folder);
            }
            None => old_settings.refused.push(folder.clone()),
        }
    }
    let Some(first) = first else { return Ok(Duration::ZERO) };

    announce_measuring(&unmeasured);
    let mut measurement = SeriesRetest::new(runs.to_vec(), wanted, &old_settings);
    let overtime = measurement.overtime();
    old_code.measure(&mut measurement, first)?;
    Ok(overtime)
}

fn announce_measuring(ids: &[String]) {
    let text = format!("how often a copy of the old code has {}", ids.join(", "));
    announce(false, "Measuring", &text);
}

/// The copies of the old code that one retest uses.
struct OldCode {
    player: Player,
    trials: CopyTrials,
    /// The copies in use, each with its version.
    copies: BTreeMap<CodeCopy, String>,
    unusable: BTreeSet<CodeCopy>,
}

impl OldCode {
    fn new(current: &Player) -> Self {
        Self {
            player: current.for_old_code(),
            trials: CopyTrials::default(),
            copies: BTreeMap::new(),
            unusable: BTreeSet::new(),
        }
    }

    /// Finds the old code of `run`, and returns its version. `None` if it has no usable copy, or is the current code.
    fn add(&mut self, run: &RunFolder, current: &RetestSettings) -> Option<String> {
        let version = failed_code::version(run)?;
        if version == current.log_of(run).version() {
            return None;
        }
        let copy = failed_code::copy(run)?;
        if self.unusable.contains(&copy) {
            return None;
        }

        let unchecked_version = (!self.copies.contains_key(&copy)).then_some(&version);
        match checked_plan(run, &copy, unchecked_version) {
            Ok((directory, plan)) => {
                self.player.add_copy(run, directory, plan);
                self.copies.insert(copy, version.clone());
                Some(version)
            }
            Err(flaw) => {
                warn(&flaw);
                self.unusable.insert(copy);
                None
            }
        }
    }

    /// Plays the replays, and keeps those that count.
    fn measure(&mut self, retest: &mut dyn Retest, first: &RunFolder) -> Result<(), Failure> {
        self.player.play(retest, first)?;
        for (copy, version) in &self.copies {
            if let Some(flaw) = missed_file(copy) {
                warn(&flaw);
                self.trials.discard(version);
            }
        }

        if self.player.is_interrupted() {
            let failure = Failure::usage("interrupted before the old code was measured")
                .hint("the next `harness retest` measures it from the start");
            return Err(Failure { exit: Exit::Interrupted, ..failure });
        }
        self.trials.commit();
        Ok(())
    }
}

/// Returns the directory and the plan for a replay of `run` in a copy, or says why it would not test the old code. The
/// files must have the hash `version`, if one is given.
fn checked_plan(
    run: &RunFolder,
    copy: &CodeCopy,
    version: Option<&String>,
) -> Result<(PathBuf, Plan), String> {
    let directory = copy.directory().ok_or("the cache has no copy of it")?;
    if let Some(flaw) = missed_file(copy) {
        return Err(flaw);
    }
    let is_quiet = true;
    let plan = plan_in(&directory, run, is_quiet).map_err(|failure| failure.message)?;

    // An absolute path or a program on the PATH leads out of the copy, and may lead to the new code.
    let has_changed = version.is_some_and(|version| TrialLog::new(&plan).version() != version);
    copy.reset_placeholders();
    if has_changed {
        return Err("a changed variable, or a changed file that an absolute path or the PATH leads to, is not in the copy".to_owned());
    }
    Ok((directory, plan))
}

fn missed_file(copy: &CodeCopy) -> Option<String> {
    let path = copy.missed_path()?;
    Some(format!("the copy lacks {}, which the system file does not name", path.display()))
}

fn warn(flaw: &str) {
    announce(false, "Warning", &format!("the old code cannot be measured: {flaw}"));
}
