//! How often a failure occurs, and how many passing runs show that it has stopped.

use reader::verdicts::judging;
use records::record::read_json;
use records::{RunFolder, write_json};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// How many of the `runs` had one particular failure.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FailureRate {
    pub(crate) failures: usize,
    pub(crate) runs: usize,
}

/// The contents of `rate.json`.
#[derive(Default, Serialize, Deserialize)]
struct RateFile {
    /// The format.
    rate: u32,
    /// The rate of the failure that was seen most often. Earlier releases wrote no other.
    #[serde(flatten)]
    commonest: FailureRate,
    #[serde(default)]
    by_id: BTreeMap<String, FailureRate>,
}

impl RateFile {
    const FORMAT: u32 = 1;

    fn read(folder: &RunFolder) -> Self {
        let file = read_json::<Self>(&folder.rate_json(), "rate", Self::FORMAT).present();
        let Some(mut file) = file else { return Self { rate: Self::FORMAT, ..Self::default() } };
        // A rate without an id could belong to any of several failures.
        if file.by_id.is_empty()
            && let [only] = &judging::read_failures(folder)[..]
        {
            file.by_id.insert(only.id(), file.commonest);
        }
        file
    }
}

/// Says how many runs of a failure have only a missed write, which is counted under it. `None` if there is no such run.
pub(crate) fn undecided_note(runs: u64) -> Option<String> {
    let text = format!("{runs} of these runs only missed a write, which may be another failure");
    (runs > 0).then_some(text)
}

impl FailureRate {
    /// Returns the chance that all failures fall among these runs and none among `passes` more, although nothing has
    /// changed (Fisher's exact test). This allows for a rate that is known from only a few runs.
    pub(crate) fn chance_of_passes(self, passes: usize) -> f64 {
        let remaining = (1..=self.runs).rev().take(self.failures);
        remaining.map(|runs| runs as f64 / (runs as f64 + passes as f64)).product()
    }

    /// Reads the rate of the run's failure with this id. It has no failures if none was recorded.
    pub(crate) fn read(folder: &RunFolder, id: &str) -> Self {
        RateFile::read(folder).by_id.remove(id).unwrap_or_default()
    }

    /// Records the rate if it has more failures than the recorded one, so that runs of a fix never replace it.
    pub(crate) fn record(self, folder: &RunFolder, id: &str) {
        let mut file = RateFile::read(folder);
        let recorded = file.by_id.insert(id.to_owned(), self).unwrap_or_default();
        file.commonest = std::cmp::max_by_key(self, file.commonest, |rate| rate.failures);
        if self.failures > recorded.failures
            && let Err(error) = write_json(&folder.rate_json(), &file)
        {
            reader::output::terminal::announce(false, "Warning", &error.to_string());
        }
    }
}
