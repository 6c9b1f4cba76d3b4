//! Which failures of two runs are the same, and what a run has tested. `trials` decides from both what a run says.

use super::{FailureKind, Finding, Gravity};
use crate::{Check, CheckName, Reason, Subject, VerdictDocument};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

impl Finding {
    /// Returns the kinds under which this failure counts if it has such a neighbour, the preferred one first. A missed
    /// write may be a loss. It passes for a stale read only if the cluster had all resting keys.
    pub fn neighbours(&self) -> &[FailureKind] {
        match self.signature.kind {
            FailureKind::MissedWrite if self.has_all_resting_keys => {
                &[FailureKind::LOST_WRITE, FailureKind::StaleRead]
            }
            FailureKind::MissedWrite => &[FailureKind::LOST_WRITE],
            _ => &self.may_belong_to,
        }
    }

    /// Returns the gravest kind of failure that this finding may be a symptom of.
    pub fn gravest_neighbour(&self) -> Option<&FailureKind> {
        let kinds = self.neighbours();
        kinds.iter().find(|kind| **kind == FailureKind::LOST_WRITE).or(kinds.first())
    }

    /// Returns whether this is a crash without a trace. Its id is only a label, which other crashes may share.
    pub fn is_untraced_crash(&self) -> bool {
        self.signature.crash().is_some_and(|parts| !parts.has_trace())
    }

    /// Returns this failure as another run has it, or else its neighbour in that run.
    pub fn among<'a>(&self, found: &'a [Self]) -> Option<&'a Self> {
        let is_same = |seen: &&Self| self.signature.may_equal(&seen.signature);
        let of_kind = |kind: &FailureKind| found.iter().find(|seen| seen.signature.kind == *kind);
        found.iter().find(is_same).or_else(|| self.neighbours().iter().find_map(of_kind))
    }

    /// Returns whether this failure may keep a run from injecting further faults. A crash state is tried beside the run.
    pub fn halts_faults(&self) -> bool {
        matches!(self.gravity, Gravity::Crash | Gravity::Stall) && !self.is_of_crash_state()
    }

    /// Returns whether the failure showed on a copy of a node's files, after a power loss that was only simulated.
    pub fn is_of_crash_state(&self) -> bool {
        CheckName::from_code(&self.check) == Some(CheckName::States)
    }

    /// Returns whether two crashes have the same error. A function in the backtrace may only have been renamed.
    pub(crate) fn has_error_of(&self, other: &Self) -> bool {
        let [error, other_error] =
            [self, other].map(|crash| crash.signature.crash().map(|parts| &parts.error));
        error == other_error
    }
}

/// What a run has tested. By default, that is nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Reach {
    /// The classes of the faults that had an effect, or that found all data synced.
    pub classes: BTreeSet<String>,
    /// Whether the run tested all that it was asked to.
    pub(crate) is_covered: bool,
    /// The checks that reached a verdict. Empty if the run was cut short, or its clients saw too little.
    pub(crate) checks: BTreeSet<String>,
    /// The kinds of failure that these checks have not sought throughout the run.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) untested_kinds: BTreeSet<FailureKind>,
    /// Whether the other nodes served without the leader.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_seen_failover: bool,
    pub(crate) failures: Vec<Finding>,
}

impl Reach {
    pub fn of(document: &VerdictDocument) -> Self {
        let named = |name| document.checks.iter().find(|check| check.is(name));
        let is_decided = |name| named(name).map(Check::is_decided);
        let is_covered = is_decided(CheckName::Coverage) == Some(true);
        let has_ended_early =
            document.checks.iter().any(|check| check.reason() == Some(Reason::EndedEarly));
        let has_recovered = named(CheckName::Recovery)
            .is_some_and(|check| check.is_decided() && check.findings.is_empty());
        let is_whole = !has_ended_early && (is_covered || has_recovered);
        // A run of the user's programs has no check `power`.
        let has_power = is_decided(CheckName::Power) != Some(false);

        let mut checks = BTreeSet::new();
        if is_whole && has_power && document.is_final() {
            let decided = document.checks.iter().filter(|check| check.is_decided());
            checks.extend(decided.map(|check| check.name.clone()));

            // This check is left out if no server reported anything. A damaged file may have lost a report.
            if named(CheckName::Corruption).or(named(CheckName::Records)).is_none() {
                checks.insert(CheckName::Corruption.code());
            }
        }

        let effective = document.coverage.faults.iter().filter(|(_, class)| class.effective > 0);
        let mut classes = BTreeSet::from_iter(effective.map(|(name, _)| name.clone()));
        if named(CheckName::Coverage).is_some_and(|check| check.details.all_synced) {
            classes.insert(faults::class_name::POWER_LOSS.to_owned());
        }

        let untested = document.checks.iter().flat_map(|check| &check.details.untested_kinds);
        let recovery = named(CheckName::Recovery);
        Self {
            classes,
            is_covered,
            checks,
            untested_kinds: untested.cloned().collect(),
            has_seen_failover: recovery
                .is_some_and(|check| check.tested.contains(&Subject::failover())),
            failures: document.failures.clone(),
        }
    }

    pub fn failures(&self) -> &[Finding] {
        &self.failures
    }

    /// Marks a replay that `--time` ended early. The verdict does not record that limit.
    #[must_use]
    pub fn cut_short(self) -> Self {
        Self { checks: BTreeSet::new(), ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::failures::Signature;

    fn failure(kind: &str) -> Finding {
        Finding::new(Signature::new(kind.to_owned().into(), ""), Gravity::WrongAnswer, kind)
    }

    #[test]
    fn a_stale_read_repeats_a_missed_write_only_if_the_resting_keys_were_there() {
        for (has_all_resting_keys, found, expected) in [
            // A stale read stands for the missed write only if the run showed that no resting key was lost.
            (false, "stale-read", None),
            (true, "stale-read", Some("stale-read")),
            // A lost or a missed write is always the better match.
            (false, "stale-read lost-write", Some("lost-write")),
            (true, "stale-read lost-write", Some("lost-write")),
            (true, "stale-read missed-write", Some("missed-write")),
        ] {
            let missed = Finding { has_all_resting_keys, ..failure("missed-write") };
            let found = Vec::from_iter(found.split(' ').map(failure));
            assert_eq!(missed.among(&found).map(|seen| &*seen.title), expected);
        }
    }
}
