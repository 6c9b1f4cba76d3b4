//! Converts version 1 of `trials.jsonl`, which releases up to 0.9.0 wrote, and `rate.json`, which came before it.
//!
//! Version 1 has a line for each run and each failure that was sought in it. Only the run's folder has the findings.

use records::record::read_json;
use records::{RunFolder, causes};
use serde::Deserialize;
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use verdict::failures::Finding;
use verdict::judging;
use verdict::trials::RunRow;

/// The oldest version that can be converted.
pub(crate) const OLDEST_FORMAT: u32 = 1;
/// The most runs that a `rate.json` may claim.
const MOST_RUNS: usize = 100_000;

#[derive(Deserialize)]
struct StoredTrial {
    failure: String,
    outcome: String,
    version: String,
    run: PathBuf,
    /// Whether the run was killed after a later one had failed. It has no folder, and counts as a pass.
    #[serde(default)]
    is_overtaken: bool,
    #[serde(default)]
    beside: Vec<String>,
    #[serde(flatten)]
    setup: Map<String, Value>,
}

#[derive(Deserialize)]
struct StoredRate {
    failures: usize,
    runs: usize,
}

#[derive(Deserialize)]
struct RateFile {
    /// The rate of the failure that was seen most often. The oldest files have no other.
    #[serde(flatten)]
    commonest: StoredRate,
    #[serde(default)]
    by_id: BTreeMap<String, StoredRate>,
}

/// Returns the rows for the rates of the `failed` run, and for those of its `lines` that have version 1.
pub(crate) fn rows(failed: &RunFolder, lines: &[Value]) -> Vec<RunRow> {
    let mut rows = rows_of_rate(failed, Path::new(""));
    for cause in causes::read(failed) {
        rows.extend(rows_of_rate(failed, &Path::new("shrink").join(cause.example)));
    }

    let trials = Vec::from_iter(lines.iter().flat_map(StoredTrial::deserialize));
    let known = if trials.is_empty() { Vec::new() } else { judging::read_failures(failed) };
    let mut positions = BTreeMap::new();
    for trial in trials {
        let is_of_state = trial.setup.get("command").is_some_and(|it| it == "crash state");
        if is_of_state || (trial.outcome == "untested" && !trial.is_overtaken) {
            continue;
        }

        let mut position = rows.len();
        if !trial.is_overtaken {
            position = *positions.entry(trial.run.clone()).or_insert(position);
        }
        if position == rows.len() {
            rows.push(trial.row());
        }
        trial.add_failures(&mut rows[position], failed, &known);
    }
    rows
}

impl StoredTrial {
    fn row(&self) -> RunRow {
        let is_own_plan = self.setup.is_empty();
        RunRow {
            folder: self.run.clone(),
            setup: if is_own_plan { String::new() } else { format!("{:?}", self.setup) },
            code: self.version.clone(),
            is_of_series: is_own_plan && !self.run.starts_with("retest"),
            failures: Vec::new(),
        }
    }

    /// Without the folder of the run, the `known` findings of the failed run stand in, and their times are unknown.
    fn add_failures(&self, row: &mut RunRow, failed: &RunFolder, known: &[Finding]) {
        let own = (self.outcome == "failed").then_some(&self.failure);
        let ids = Vec::from_iter(own.into_iter().chain(&self.beside));
        if ids.is_empty() {
            return;
        }

        let found = judging::read_failures(&RunFolder::at(&failed.root().join(&self.run)));
        let timeless = known.iter().map(|failure| Finding { time: None, ..failure.clone() });
        for failure in found.into_iter().chain(timeless) {
            let is_listed = row.failures.iter().any(|seen| seen.id() == failure.id());
            if ids.contains(&&failure.id()) && !is_listed {
                row.failures.push(failure);
            }
        }
    }
}

/// Returns rows with the rates in the `rate.json` of `folder`, which is relative to the `failed` run.
fn rows_of_rate(failed: &RunFolder, folder: &Path) -> Vec<RunRow> {
    let run = RunFolder::at(&failed.root().join(folder));
    let Some(file) = read_json::<RateFile>(&run.rate_json(), "rate", 1).present() else {
        return Vec::new();
    };

    let failures = judging::read_failures(&run);
    // A rate without an id could belong to any of several failures.
    let is_alone = file.by_id.is_empty() && failures.len() == 1;
    let setup = folder.to_string_lossy().into_owned();
    let pass = RunRow { folder: folder.to_owned(), setup, ..RunRow::default() };
    let mut rows = Vec::new();
    for failure in failures {
        let own = file.by_id.get(&failure.id()).or(is_alone.then_some(&file.commonest));
        let Some(rate) = own else { continue };
        rows.resize(rows.len().max(rate.runs.min(MOST_RUNS)), pass.clone());
        for row in rows.iter_mut().take(rate.failures) {
            row.failures.push(Finding { time: None, ..failure.clone() });
        }
    }
    rows
}
