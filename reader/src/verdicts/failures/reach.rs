//! Decides what a run says about the failure of another run: whether it has that failure too, or could have shown it.

use super::crash::BEFORE_FUNCTIONS;
use super::{DistinctFailure, FailureKind, Gravity, failures};
use crate::verdicts::{CheckName, Reason, Verdict, VerdictDocument, fact};
use faults::{Fault, PowerLoss};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

impl DistinctFailure {
    /// Returns the kinds under which this failure counts if it has such a neighbour, the preferred one first. A missed
    /// write may be a loss. It passes for a stale read only if the cluster had all resting keys.
    pub fn neighbours(&self) -> &'static [FailureKind] {
        match self.signature.kind {
            FailureKind::MissedWrite if self.has_all_resting_keys => {
                &[FailureKind::LOST_WRITE, FailureKind::StaleRead]
            }
            FailureKind::MissedWrite => &[FailureKind::LOST_WRITE],
            _ => &[],
        }
    }

    /// Returns this failure as another run has it, or else its neighbour in that run.
    pub fn among<'a>(&self, found: &'a [Self]) -> Option<&'a Self> {
        let is_same =
            |seen: &&Self| self.signature.may_equal(&seen.signature) || self.shares_id(seen);
        let of_kind = |kind: &FailureKind| found.iter().find(|seen| seen.signature.kind == *kind);
        found.iter().find(is_same).or_else(|| self.neighbours().iter().find_map(of_kind))
    }

    /// Returns whether this failure may keep a run from injecting further faults. A crash state is tried beside the run.
    pub fn halts_faults(&self) -> bool {
        matches!(self.gravity, Gravity::Crash | Gravity::Stall) && !self.is_of_crash_state()
    }

    /// Returns whether the failure showed on a copy of a node's files, after a power loss that was only simulated.
    pub fn is_of_crash_state(&self) -> bool {
        self.check == "states"
    }

    /// Returns whether `wanted` may go unseen beside this failure, or may be this failure under another signature.
    fn may_hide(&self, wanted: &Self) -> bool {
        let is_untold = |failure: &Self| failure.signature.kind.is_untold();
        match (wanted.gravity, self.gravity) {
            (Gravity::Stall, Gravity::Stall | Gravity::Crash) => true,
            // A function in the backtrace may only have been renamed.
            (Gravity::Crash, Gravity::Crash) => {
                let [error, wanted_error] = [self, wanted]
                    .map(|crash| crash.signature.detail.split(BEFORE_FUNCTIONS).next());
                error == wanted_error
            }
            // Beside a loss, the answers that it may explain are not listed.
            (_, Gravity::DataLoss)
                if matches!(
                    wanted.signature.kind,
                    FailureKind::StaleRead | FailureKind::Anomaly
                ) =>
            {
                true
            }
            _ => self.check == wanted.check && (is_untold(self) || is_untold(wanted)),
        }
    }
}

/// What a run has tested. By default, that is nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Reach {
    /// The classes of the faults that had an effect, or that found all data synced.
    pub classes: BTreeSet<String>,
    /// Whether the run tested all that it was asked to.
    is_covered: bool,
    /// The checks that reached a verdict. Empty if the run was cut short, or its clients saw too little.
    checks: BTreeSet<String>,
    failures: Vec<DistinctFailure>,
}

impl Reach {
    pub fn of(document: &VerdictDocument) -> Self {
        let named = |name| document.checks.iter().find(|check| check.is(name));
        let has_passed = |name| named(name).is_some_and(|check| check.verdict == Verdict::Valid);
        let is_covered = has_passed(CheckName::Coverage);
        let has_ended_early =
            document.checks.iter().any(|check| check.reason() == Some(Reason::EndedEarly));
        let is_whole = !has_ended_early && (is_covered || has_passed(CheckName::Recovery));
        // A run of the user's programs has no check `power`.
        let has_power = named(CheckName::Power).is_none() || has_passed(CheckName::Power);
        let mut checks = BTreeSet::new();
        if is_whole && has_power && document.is_final() {
            let decided = document.checks.iter().filter(|check| {
                matches!(check.verdict, Verdict::Valid | Verdict::Invalid)
                    && check.unknown.is_empty()
            });
            checks.extend(decided.map(|check| check.name.clone()));
        }
        let effective = document.coverage.faults.iter().filter(|(_, class)| class.effective > 0);
        let mut classes = BTreeSet::from_iter(effective.map(|(name, _)| name.clone()));
        if named(CheckName::Coverage).is_some_and(|check| check.has(fact::ALL_SYNCED)) {
            classes.insert(PowerLoss.name().to_owned());
        }
        Self { classes, is_covered, checks, failures: failures(document) }
    }

    /// Returns whether this run, which lacks `wanted`, has tested for it. The caller must know that the run was asked
    /// to play the faults with which `wanted` was found.
    pub fn could_show(&self, wanted: &DistinctFailure) -> bool {
        let has_faults = wanted.faults_before.is_subset(&self.classes);
        self.checks.contains(&wanted.check)
            && (self.is_covered || has_faults)
            && !self.failures.iter().any(|other| other.may_hide(wanted))
    }

    /// Returns whether a new crash or stall may have ended the test before `wanted` was due. The failures of the
    /// `original` run are not new: `wanted` has shown beside them.
    pub fn halts_before(&self, wanted: &DistinctFailure, original: &[DistinctFailure]) -> bool {
        let mut halts = self.failures.iter().filter(|other| other.halts_faults());
        let is_earlier = |halt: &DistinctFailure| wanted.time.is_none() || halt.time < wanted.time;
        !self.is_covered && halts.any(|halt| is_earlier(halt) && halt.among(original).is_none())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::verdicts::Check;
    use crate::verdicts::failures::Signature;

    fn failure(kind: &str) -> DistinctFailure {
        let (check, gravity) = match kind {
            "crash" => ("crashes", Gravity::Crash),
            "not-served" => ("recovery", Gravity::Stall),
            "lost-write" => ("linearizable", Gravity::DataLoss),
            _ => ("linearizable", Gravity::WrongAnswer),
        };
        let failure =
            DistinctFailure::new(Signature::new(kind.to_owned().into(), ""), gravity, kind);
        DistinctFailure { check: check.into(), faults_before: ["kill".into()].into(), ..failure }
    }

    #[test]
    fn a_run_could_show_a_failure_if_it_tested_for_it_and_no_other_hides_it() {
        for (wanted, other, unknown_checks, kills, expected) in [
            ("stale-read", "crash", "", 1, true),
            ("stale-read", "crash", "coverage", 1, true),
            ("stale-read", "crash", "coverage", 0, false),
            ("stale-read", "crash", "coverage recovery", 1, false),
            ("stale-read", "crash", "power", 1, false),
            ("stale-read", "crash", "linearizable", 1, false),
            ("lost-write", "stale-read", "", 1, true),
            ("lost-write", "missed-write", "", 1, false),
            ("stale-read", "lost-write", "", 1, false),
            ("anomaly", "lost-write", "", 1, false),
            ("applied-twice", "lost-write", "", 1, true),
            ("illegal-order", "stale-read", "", 1, false),
            ("not-served", "crash", "", 1, false),
        ] {
            let checks = ["linearizable", "crashes", "recovery", "coverage", "power"].map(|name| {
                let is_unknown = unknown_checks.contains(name);
                Check::new(name, if is_unknown { Verdict::Unknown } else { Verdict::Valid }, "")
            });
            let mut document = VerdictDocument::of("run", checks.to_vec());
            document.coverage.faults.entry("kill".into()).or_default().effective = kills;
            let reach = Reach { failures: vec![failure(other)], ..Reach::of(&document) };
            let could_show = reach.could_show(&failure(wanted));
            assert_eq!(could_show, expected, "{wanted} beside {other}; {unknown_checks}");
        }
    }

    #[test]
    fn a_stale_read_repeats_a_missed_write_only_if_the_resting_keys_were_there() {
        for (has_all_resting_keys, found, expected) in [
            (false, "stale-read", None),
            (true, "stale-read", Some("stale-read")),
            (false, "stale-read lost-write", Some("lost-write")),
            (true, "stale-read lost-write", Some("lost-write")),
            (true, "stale-read missed-write", Some("missed-write")),
        ] {
            let missed = DistinctFailure { has_all_resting_keys, ..failure("missed-write") };
            let found = Vec::from_iter(found.split(' ').map(failure));
            assert_eq!(missed.among(&found).map(|seen| &*seen.title), expected);
        }
    }

    #[test]
    fn only_a_new_and_earlier_crash_halts_the_test_for_a_failure() {
        let at = |kind, time| DistinctFailure { time: Some(history::Nanos(time)), ..failure(kind) };
        let reach = Reach { failures: vec![at("crash", 5)], ..Reach::default() };
        let late = at("stale-read", 90);
        assert!(reach.halts_before(&late, &[]));
        assert!(!reach.halts_before(&at("stale-read", 3), &[]));
        assert!(!reach.halts_before(&late, &[at("crash", 7)]));
        assert!(!Reach { is_covered: true, ..reach }.halts_before(&late, &[]));
    }
}
