//! Finds the records of a run folder that are not as the run wrote them.
//!
//! The inventory says how many entries each record had at the verdict. Without an inventory, as in the runs of earlier
//! releases, the stored verdict and the other records tell much the same.

use super::CheckInput;
use crate::evidence::damage::{Damage, Dependents};
use crate::{CheckName, Verdict, VerdictDocument};
use history::{History, Outcome};
use records::event::Phase;
use records::inventory::Inventory;
use records::{LineDamage, Record, RunFolder};
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

/// The least number of entries of a file that must exist, but may be empty.
const MAY_BE_EMPTY: u64 = 0;

/// The records that have been read.
#[derive(Default)]
pub(super) struct LoadedRecords(Vec<LoadedRecord>);

struct LoadedRecord {
    file: String,
    dependents: Dependents,
    entries: Record<u64>,
    skipped: LineDamage,
}

impl LoadedRecord {
    /// Says how the record differs from one that is whole, and has at least `expected` entries.
    fn problem(&self, expected: Option<u64>) -> Option<String> {
        match (&self.entries, expected) {
            (Record::Unreadable(why), _) => Some(format!("cannot be read: {why}")),
            (Record::Absent, Some(_)) => Some("is missing".to_owned()),
            _ if self.skipped.has_damaged_lines() => self.skipped.problem(),
            (Record::Present(found), Some(least)) if *found < least => {
                Some(self.skipped.problem().unwrap_or_else(|| "is cut short".to_owned()))
            }
            _ => None,
        }
    }
}

impl LoadedRecords {
    /// Notes the state of a record, and returns its content if it is present.
    /// `count` returns its number of entries, and `dependents` are the checks that rely on it.
    pub(super) fn take<T>(
        &mut self,
        path: PathBuf,
        dependents: Dependents,
        record: Record<T>,
        count: impl FnOnce(&T) -> usize,
    ) -> Option<T> {
        let record = record.map(|content| (content, LineDamage::default()));
        self.take_lines(path, dependents, record, count)
    }

    /// Like [`Self::take`], for a file of which lines may have been skipped.
    pub(super) fn take_lines<T>(
        &mut self,
        path: PathBuf,
        dependents: Dependents,
        record: Record<(T, LineDamage)>,
        count: impl FnOnce(&T) -> usize,
    ) -> Option<T> {
        let mut content = None;
        let mut skipped = LineDamage::default();
        let entries = record.map(|(present, damage)| {
            skipped = damage;
            count(content.insert(present)) as u64
        });
        self.0.push(LoadedRecord { file: name(&path), dependents, entries, skipped });
        content
    }

    /// Returns the number of entries of each record that is present.
    pub(super) fn inventory(&self) -> Inventory {
        let present = self.0.iter().filter_map(|record| match record.entries {
            Record::Present(count) => Some((record.file.clone(), count)),
            Record::Absent | Record::Unreadable(_) => None,
        });
        present.collect()
    }

    /// Returns the records that are unreadable, have damaged lines, or have fewer entries than `expected`.
    pub(super) fn damage(&self, expected: &Inventory) -> Vec<Damage> {
        let damaged = self.0.iter().filter_map(|record| {
            Some(Damage {
                problem: record.problem(expected.get(&record.file).copied())?,
                file: record.file.clone(),
                dependents: record.dependents,
                is_located: record.skipped.problem().is_some(),
            })
        });
        damaged.collect()
    }

    /// Returns a warning for each torn last line that has cost no known entry, so that `damage` does not name its file.
    pub(super) fn warnings(&self, damage: &[Damage]) -> Vec<String> {
        let others = self.0.iter().filter(|record| damage.iter().all(|it| it.file != record.file));
        others.filter_map(|record| record.skipped.warning(&record.file)).collect()
    }

    /// Returns how many entries the records of a run without an inventory must have at least.
    pub(super) fn implied(
        &self,
        folder: &RunFolder,
        recorded: &CheckInput,
        verdict: Option<&VerdictDocument>,
    ) -> Inventory {
        /// Stands for a file that had more entries than it has, however many.
        const MORE: u64 = u64::MAX;

        let facts = recorded.facts(&[], &[], &[]);
        let mut lower_bounds = Vec::new();
        if !recorded.history.operations.is_empty() {
            lower_bounds.push((folder.cluster(), 1));
        }
        if !recorded.history.nemesis.is_empty() {
            lower_bounds.push((folder.faults(), MAY_BE_EMPTY));
        }
        if facts.phase(Phase::Work).is_some() {
            lower_bounds.push((folder.history(), MAY_BE_EMPTY));
        }

        if let Some(verdict) = verdict.filter(|verdict| verdict.is_final()) {
            lower_bounds.extend(counted_by(verdict, folder));
            if lacks_observations(recorded, verdict) {
                lower_bounds.push((folder.cluster(), MORE));
            }
            if lacks_statements(recorded, verdict) {
                lower_bounds.push((folder.assertions(), MORE));
            }
            // Only a harness that is killed leaves a torn line, or a healed fault without a receipt.
            if facts.phase(Phase::Stop).is_some() {
                let healed = verdict.coverage.faults.values().map(|class| class.healed).sum();
                lower_bounds.push((folder.faults(), healed));
                for record in &self.0 {
                    let path = folder.root().join(&record.file);
                    if has_torn_line(&path) {
                        lower_bounds.push((path, MORE));
                    }
                }
            }
        }

        // Of several bounds for one file, the last and highest counts.
        lower_bounds.sort();
        lower_bounds.into_iter().map(|(path, entries)| (name(&path), entries)).collect()
    }
}

/// Counts the invocations and the definite answers of a history.
pub(super) fn history_entries(history: &History) -> usize {
    let open = history
        .operations
        .iter()
        .filter(|operation| matches!(operation.outcome, Outcome::Info { .. }));
    2 * history.operations.len() - open.count()
}

/// Returns, for each file that a verdict has used, how many entries the file must have had at least.
fn counted_by(verdict: &VerdictDocument, folder: &RunFolder) -> Vec<(PathBuf, u64)> {
    let totals = verdict.totals();
    let mut counted = Vec::new();
    if totals.total() > 0 {
        let invocations = totals.total();
        let definite_answers = invocations - totals.info;
        counted.push((folder.history(), invocations + definite_answers));
    }
    for check in &verdict.checks {
        let details = &check.details;
        // An invalid check `states` has had at least one trial that failed.
        let failed = u64::from(check.verdict() == Verdict::Invalid);
        counted.push(match check.known_name() {
            Some(CheckName::States) => (
                folder.states(),
                details.started.unwrap_or(0) + details.undecided.unwrap_or(0) + failed,
            ),
            Some(CheckName::Revisions) => (folder.revisions(), details.answers.unwrap_or(0)),
            Some(CheckName::Shards) => (folder.shards(), MAY_BE_EMPTY),
            Some(CheckName::Assertions | CheckName::Programs) => (folder.assertions(), 1),
            _ => continue,
        });
    }
    counted
}

/// Returns whether the observations end before those that the verdict rests on.
fn lacks_observations(recorded: &CheckInput, verdict: &VerdictDocument) -> bool {
    /// Allows for the rounding of the stored time.
    const TOLERANCE_SECONDS: f64 = 1e-6;
    let facts = recorded.facts(&[], &[], &[]);
    // Only these checks read what is observed during the stop.
    let needs_stop = verdict.checks.iter().any(|check| {
        check.verdict() != Verdict::Valid
            && (check.is(CheckName::Crashes) || check.is(CheckName::Protocol))
    });
    let last_phase = if needs_stop { Phase::Check } else { Phase::Stop };
    // A valid `coverage` is taken as the sign that the run reached its end.
    let was_complete = verdict
        .checks
        .iter()
        .any(|check| check.is(CheckName::Coverage) && check.verdict() == Verdict::Valid);
    let ends_sooner = facts.end().as_seconds() + TOLERANCE_SECONDS < verdict.seconds.run;
    facts.phase(last_phase).is_none() && (was_complete || ends_sooner)
}

/// Returns whether the statements end before the one that has failed.
fn lacks_statements(recorded: &CheckInput, verdict: &VerdictDocument) -> bool {
    let last = recorded.statements.iter().map(|statement| statement.time).max();
    let mut stated = verdict
        .checks
        .iter()
        .filter(|check| check.is(CheckName::Assertions) || check.is(CheckName::Programs));
    stated.any(|check| check.moment(0) > last)
}

/// Returns whether the path is a JSON Lines file that does not end with a newline.
fn has_torn_line(path: &Path) -> bool {
    let last_byte = || {
        let file = File::open(path).ok()?;
        let mut byte = [0];
        file.read_at(&mut byte, file.metadata().ok()?.len().saturating_sub(1)).ok()?;
        Some(byte[0])
    };
    path.extension().is_some_and(|extension| extension == "jsonl")
        && last_byte().is_some_and(|byte| byte != b'\n')
}

fn name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}
