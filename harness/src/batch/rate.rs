//! How often a failure occurs, and how many passing runs show that it has stopped.

use records::record::read_json;
use records::{RunFolder, write_json};
use serde::{Deserialize, Serialize};

/// How many of the `runs` had one particular failure.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FailureRate {
    pub(crate) failures: usize,
    pub(crate) runs: usize,
}

impl FailureRate {
    /// Returns the chance that all failures fall among these runs and none among `passes` more, although nothing has
    /// changed (Fisher's exact test). This allows for a rate that is known from only a few runs.
    pub(crate) fn chance_of_passes(self, passes: usize) -> f64 {
        let remaining = (1..=self.runs).rev().take(self.failures);
        remaining.map(|runs| runs as f64 / (runs as f64 + passes as f64)).product()
    }

    /// Reads the rate of a run's failure. It has no failures if none was recorded.
    pub(crate) fn read(folder: &RunFolder) -> Self {
        read_json(&folder.rate_json(), "rate", 1).present().unwrap_or_default()
    }

    /// Records the rate if it has more failures than the recorded one, so that runs of a fix never replace it.
    pub(crate) fn record(self, folder: &RunFolder) {
        let document = serde_json::json!({"rate": 1, "failures": self.failures, "runs": self.runs});
        if self.failures > Self::read(folder).failures
            && let Err(error) = write_json(&folder.rate_json(), &document)
        {
            reader::output::terminal::announce(false, "Warning", &error.to_string());
        }
    }
}
