//! Decides what one run says about the failure of another. Nights, series, `shrink` and `retest` all ask
//! [`SoughtFailure::outcome`].
//!
//! A run without the failure has passed if it was complete, or if it came further than a run with the failure had come.
//! `onset` says how far that is.

mod onset;
mod row;
#[cfg(test)]
mod tests;

use super::Reason;
use super::failures::{FailureKind, Finding, Gravity, Reach};
use onset::Onset;
use records::RunFolder;
pub use row::RunRow;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::slice;
use std::time::Duration;

/// What one run says about one failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TrialOutcome {
    Failed,
    /// The run could have shown the failure, and did not. It may have other failures.
    Passed,
    Untested,
}

/// A failure that further runs look for.
#[derive(Clone, Debug)]
pub struct SoughtFailure {
    pub failure: Finding,
    /// The failures of the run that had it.
    pub beside: Vec<Finding>,
    /// The ids of further failures that other runs had on code with `failure`.
    pub known_ids: BTreeSet<String>,
    /// The classes of faults that must have had an effect.
    pub needs: BTreeSet<String>,
    /// A run of the same schedule that has `failure`. Without it, only complete runs pass.
    pub example: Option<RunFolder>,
}

impl SoughtFailure {
    pub fn new(failure: Finding, beside: Vec<Finding>) -> Self {
        Self { failure, beside, known_ids: BTreeSet::new(), needs: BTreeSet::new(), example: None }
    }

    /// Returns what a run says about the failure. The caller must know that the run was asked to play the faults with
    /// which the failure was found. Its `folder` is needed only to compare it with the example.
    pub fn outcome(&self, run: &Reach, folder: Option<&RunFolder>) -> TrialOutcome {
        if self.is_among(&run.failures) {
            return TrialOutcome::Failed;
        }
        // The run may have this failure under another id.
        if self.failure.stored_id.is_some() {
            return TrialOutcome::Untested;
        }

        let is_hidden = run.failures.iter().any(|other| self.may_be_hidden_by(other));
        let kind = &self.failure.signature.kind;
        let lacks_failover =
            *kind == FailureKind::Reason(Reason::NoFailover) && !run.has_seen_failover;
        let is_left_out = lacks_failover || run.untested_kinds.contains(kind);
        if is_hidden || is_left_out || !self.needs.is_subset(&run.classes) {
            return TrialOutcome::Untested;
        }
        let is_outlasted =
            |folder| self.onset().is_some_and(|onset| onset.is_outlasted(folder, &self.failure));
        if self.is_tested_throughout(run) || folder.is_some_and(is_outlasted) {
            TrialOutcome::Passed
        } else {
            TrialOutcome::Untested
        }
    }

    /// Returns whether `other`, which a later run has, may be this failure in another form. An edit can give a crash
    /// another message, or turn it into a stall or a wrong answer. So only a failure that was seen on code with this
    /// one is known to be a different one.
    pub fn may_have_become(&self, other: &Finding) -> bool {
        let is_beside = self.beside.iter().any(|seen| seen.signature == other.signature);
        let is_untold = other.signature.kind.is_untold() || !other.may_belong_to.is_empty();
        let is_ambiguous = is_untold && self.may_be_hidden_by(other);
        self.is_new(other) || (is_ambiguous && !is_beside)
    }

    fn is_new(&self, other: &Finding) -> bool {
        let is_beside = |seen: &Finding| {
            seen.among(slice::from_ref(other)).or(other.among(slice::from_ref(seen))).is_some()
        };
        !self.beside.iter().any(is_beside) && !self.known_ids.contains(&other.id())
    }

    /// Returns when the example had the failure, if a run that ends some time afterwards can pass.
    pub fn due(&self) -> Option<Duration> {
        self.onset().and(self.failure.time).map(|time| Duration::from_nanos(time.0))
    }

    fn onset(&self) -> Option<Onset> {
        Onset::read(self.example.as_ref()?, &self.failure)
    }

    /// Returns whether a run has the failure. A neighbour that was listed beside the failure does not stand for it.
    pub fn is_among(&self, found: &[Finding]) -> bool {
        let mut found = found.to_vec();
        found.retain(|seen| {
            seen.signature == self.failure.signature
                || self.beside.iter().all(|other| other.signature != seen.signature)
        });
        self.failure.among(&found).is_some()
    }

    /// Returns whether the failure may go unseen beside `other`, or may be `other` under another signature.
    fn may_be_hidden_by(&self, other: &Finding) -> bool {
        let sought = &self.failure;
        match (sought.gravity, other.gravity) {
            _ if other.may_belong_to.contains(&sought.signature.kind) => true,
            (Gravity::Stall, Gravity::Stall | Gravity::Crash) => true,
            (Gravity::Crash, Gravity::Crash) => sought.has_error_of(other) || self.is_new(other),
            (Gravity::Crash, Gravity::Stall) => self.is_new(other),
            // Beside a loss, the cycles that it explains are not listed.
            (_, Gravity::DataLoss) if sought.signature.kind == FailureKind::Anomaly => true,
            // The cluster was asked, and had lost nothing.
            (Gravity::DataLoss, _) if other.has_all_resting_keys => false,
            _ => {
                let is_untold =
                    sought.signature.kind.is_untold() || other.signature.kind.is_untold();
                sought.check == other.check && is_untold
            }
        }
    }

    /// Returns whether the run reached its end with a verdict, and played its faults until the failure was due.
    fn is_tested_throughout(&self, run: &Reach) -> bool {
        let sought = &self.failure;
        // The failure has shown beside the crashes of its own run, so only new ones count.
        let halts_before = |other: &Finding| {
            let is_earlier = match (other.time, sought.time) {
                (Some(other), Some(sought)) => other < sought,
                // Without a time, assume the worst.
                _ => true,
            };
            other.halts_faults() && is_earlier && other.among(&self.beside).is_none()
        };
        let has_faults =
            sought.faults_before.is_subset(&run.classes) && !run.failures.iter().any(halts_before);
        run.checks.contains(&sought.check) && (run.is_covered || has_faults)
    }
}
