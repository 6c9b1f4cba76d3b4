//! Measures how often the old code fails, by replays in the copy that its failed run has left.
//!
//! A failure that showed once or twice has no rate that a few passes could refute. Replays of its runs mostly fail again,
//! and they are as like the replays of the new code as runs can be. They are kept in `trials.jsonl`, so the old code is
//! measured only once. They never run beside replays of the new code, because both may write to the same absolute path.

use super::campaign::Retest;
use super::player::{Player, plan_in};
use super::scope::{FailedRun, Scope, copy_of};
use crate::campaigns::batch::failed_code;
use crate::exact::CodeCopy;
use records::values::exit::{Exit, Failure};
use report::terminal::announce;
use std::collections::BTreeMap;
use std::path::PathBuf;

/// Measures the failures of the `scope`, unless a fix of each is already cheap to show.
pub(super) fn measure(player: &mut Player, scope: &Scope) -> Result<(), Failure> {
    // Finding the copies takes a moment, and may print warnings.
    if Retest::new(&scope.of_old_code(|_| Some(String::new()))).next().is_none() {
        return Ok(());
    }
    let mut copies = Copies::default();
    let old_scope = scope.of_old_code(|run| copies.add(run));
    if copies.directories.is_empty() {
        return Ok(());
    }

    announce(false, "Measuring", "how often a copy of the old code fails");
    let mut measurement = Retest::new(&old_scope);
    player.play(&mut measurement, &copies.directories)?;
    // Failing runs end sooner, so an interrupted measurement would give too high a rate.
    if player.signals.any() {
        let failure = Failure::usage("interrupted before the old code was measured")
            .hint("the next `harness retest` measures it from the start");
        return Err(Failure { exit: Exit::Interrupted, ..failure });
    }

    for (copy, version) in &copies.versions {
        if let Some(version) = version
            && let Some(flaw) = missed_file(copy)
        {
            warn(&flaw);
            measurement.discard(&copy_of(version));
        }
    }
    measurement.save();
    Ok(())
}

/// The copies of the old code that one retest uses.
#[derive(Default)]
struct Copies {
    /// The version of each copy, or `None` if it is unusable.
    versions: BTreeMap<CodeCopy, Option<String>>,
    /// The directory in which the replays of each failed run start.
    directories: BTreeMap<PathBuf, PathBuf>,
}

impl Copies {
    /// Finds the old code of `run`, and returns its version. `None` if it has no usable copy, or is the current code.
    fn add(&mut self, run: &FailedRun) -> Option<String> {
        let folder = &run.past.folder;
        let version = failed_code::version(folder).filter(|it| Some(it) != run.code.as_ref())?;
        let copy = failed_code::copy(folder)?;
        let directory = copy.directory();

        let check = |copy: &CodeCopy| match check_copy(run, copy, &version) {
            Ok(()) => Some(version.clone()),
            Err(flaw) => {
                warn(&flaw);
                None
            }
        };
        let version = self.versions.entry(copy).or_insert_with_key(check).clone()?;
        self.directories.insert(folder.root().to_owned(), directory?);
        Some(version)
    }
}

/// Says why a replay of `run` in a copy would not test the old code, which has this `version`.
fn check_copy(run: &FailedRun, copy: &CodeCopy, version: &str) -> Result<(), String> {
    let directory = copy.directory().ok_or("the cache has no copy of it")?;
    if let Some(flaw) = missed_file(copy) {
        return Err(flaw);
    }
    if !copy.notices_missed_paths() {
        return Err("the cache's volume records no times of access, so a file that the copy lacks would go unnoticed; set `XDG_CACHE_HOME` to a folder on another volume".to_owned());
    }
    let is_quiet = true;
    let plan = plan_in(&directory, &run.played(), is_quiet).map_err(|failure| failure.message)?;

    // An absolute path or a program on the PATH leads out of the copy, and may lead to the new code.
    let has_changed = failed_code::current_version(&plan) != version;
    copy.reset_placeholders();
    if has_changed {
        return Err("a changed variable, or a changed file that an absolute path or the PATH leads to, is not in the copy".to_owned());
    }
    Ok(())
}

fn missed_file(copy: &CodeCopy) -> Option<String> {
    let path = copy.missed_path()?;
    Some(format!("the copy lacks {}, which the system file does not name", path.display()))
}

fn warn(flaw: &str) {
    announce(false, "Warning", &format!("the old code cannot be measured: {flaw}"));
}
