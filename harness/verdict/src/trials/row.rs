//! A line of `trials.jsonl`.

use crate::VerdictDocument;
use crate::failures::Finding;
use records::RunFolder;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

/// What a run has played, and what it has found.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct RunRow {
    /// The folder, relative to that of the failed run. It may have been deleted.
    pub folder: PathBuf,
    /// Names the plan. Empty for the setup of the failed run.
    pub setup: String,
    /// A hash of the tested files.
    pub code: String,
    /// Whether the run is no repetition, but belongs to the series or the night of the failed run.
    #[serde(skip)]
    pub is_of_series: bool,
    pub failures: Vec<Finding>,
}

impl RunRow {
    /// Returns the row of the run in the folder `run`, which repeats the `failed` one.
    pub fn new(
        failed: &RunFolder,
        run: &RunFolder,
        document: &VerdictDocument,
        setup: &str,
        code: &str,
    ) -> Self {
        let folder = match run.root().strip_prefix(failed.root()) {
            Ok(inside) => inside.to_owned(),
            Err(_) => std::path::absolute(run.root()).unwrap_or_default(),
        };
        Self {
            folder,
            setup: setup.to_owned(),
            code: code.to_owned(),
            is_of_series: false,
            failures: document.failures.clone(),
        }
    }

    /// Returns `failure` as this run had it. The runs of one series have one build, so two of their ids are two failures.
    pub fn find(&self, failure: &Finding) -> Option<&Finding> {
        let seen = failure.among(&self.failures)?;
        let is_only_similar =
            seen.signature != failure.signature && seen.signature.kind == failure.signature.kind;
        if self.is_of_series && is_only_similar {
            return self.failures.iter().find(|seen| seen.signature == failure.signature);
        }
        Some(seen)
    }
}
