//! How often a failure occurs, and how many passing runs show that it has stopped.

use serde::{Deserialize, Serialize};

/// How many of the `runs` had one particular failure.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FailureRate {
    pub(crate) failures: usize,
    pub(crate) runs: usize,
}

/// Says how many runs of a failure have only a symptom that is counted under it. `None` if there is no such run.
pub(crate) fn undecided_note(runs: u64) -> Option<String> {
    let text = format!("{runs} of these runs only showed a symptom, which may be another failure");
    (runs > 0).then_some(text)
}

impl FailureRate {
    /// How many failures give a rate that is worth having.
    pub(crate) const ENOUGH_FAILURES: usize = 4;

    /// Counts runs, each by whether it had the failure.
    pub(crate) fn of(runs: impl Iterator<Item = bool>) -> Self {
        let rates = runs.map(|has_failed| Self { failures: has_failed.into(), runs: 1 });
        rates.fold(Self::default(), std::ops::Add::add)
    }

    /// A single failure gives no rate, because its run was picked for failing.
    pub(crate) fn is_known(self) -> bool {
        self.failures >= 2
    }

    /// Returns whether replays with this rate count in place of runs with `other_seeds`. The passes of those say little
    /// about further replays, because their seeds may be unable to fail.
    pub(crate) fn replaces(self, other_seeds: Self) -> bool {
        self.failures >= Self::ENOUGH_FAILURES && other_seeds.failures < other_seeds.runs
    }

    /// Returns the chance that all failures fall among these runs and none among `passes` more, although nothing has
    /// changed (Fisher's exact test). This allows for a rate that is known from only a few runs.
    pub(crate) fn chance_of_passes(self, passes: usize) -> f64 {
        let remaining = (1..=self.runs).rev().take(self.failures);
        remaining.map(|runs| runs as f64 / (runs as f64 + passes as f64)).product()
    }
}

impl std::ops::Add for FailureRate {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self { failures: self.failures + other.failures, runs: self.runs + other.runs }
    }
}
