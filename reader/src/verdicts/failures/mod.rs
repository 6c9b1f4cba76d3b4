//! The distinct failures of a run, which the terminal, the report, series, nights, `shrink` and `retest` all use.
//!
//! A check records its failures with [`Check::set_failures`], and [`VerdictDocument::failures`] lists those of all checks. Two failures
//! are the same if their signatures are equal. Nothing here says what caused a failure: only `shrink` measures that.
//!
//! `kind` lists the kinds, and `signature` gives ids. `crash` makes the failure of a crash, and `reasons` that of any
//! other kind or check. `reach` says whether another run has a failure too, and what a run has tested.
//! A crash that was not understood is known by the `shape` of its `last_words`, and `crash_output` keeps what it printed.

pub(crate) mod crash;
mod crash_output;
#[cfg(test)]
mod crash_tests;
mod kind;
mod last_words;
mod reach;
mod reasons;
mod shape;
pub(crate) mod signature;
#[cfg(test)]
mod tests;

pub(crate) use crash::without_details;
pub(crate) use crash_output::CrashOutput;
pub use kind::FailureKind;
pub(super) use last_words::is_of_network;
pub use reach::Reach;
pub use signature::Signature;

use super::fact::FactKey;
use super::{Check, CheckName, Verdict, VerdictDocument, Violation};
use history::Nanos;
use serde::{Deserialize, Serialize, Serializer};
use std::cmp::Reverse;
use std::collections::BTreeSet;

/// The failures that a check has recorded.
pub(super) const FAILURES: FactKey<Vec<DistinctFailure>> = FactKey::new("distinct_failures");
/// The kinds of failure that a check has not sought throughout the run.
pub(super) const UNTESTED_KINDS: FactKey<Vec<FailureKind>> = FactKey::new("untested_kinds");

/// Occurrences without a proof that are closer than this have the same faults, so only one of them is kept.
const RECURRENCE_GAP_NANOS: u64 = 1_000_000_000;

/// How much harm a failure does. A greater value is graver.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Gravity {
    Stall,
    Crash,
    /// A wrong answer, a wrong state or a broken assertion that does not prove a loss.
    WrongAnswer,
    DataLoss,
}

/// One distinct thing that went wrong in a run, however often it did.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DistinctFailure {
    pub signature: Signature,
    /// The id with which the failure was loaded, if another run may get another id for it. No run can then show that
    /// the failure has stopped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stored_id: Option<String>,
    /// What went wrong, in words that fit every run with this signature.
    pub title: String,
    pub gravity: Gravity,
    /// The name of the check that found the failure.
    pub check: String,
    /// Invalid, or unknown for a stall of a system that claims no limit.
    pub verdict: Verdict,
    /// What went wrong in this run, with its nodes, keys and values.
    pub headline: String,
    /// The time of the first sign. `None` if the failure has no time, as when a final check finds it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time: Option<Nanos>,
    /// When the state that failed was last seen to be right. The failure's window runs from here to `time`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seen_right: Option<Nanos>,
    /// The ids of the few faults that the failure most likely needs, the likeliest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub suspects: Vec<u64>,
    /// For a missed write, whether the healed cluster was asked for the resting keys, and had them all.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_all_resting_keys: bool,
    /// The kinds of failure that would explain this one, had the run decided them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub may_belong_to: Vec<FailureKind>,
    /// The position of the proof among the violations of the check.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub violation: Option<usize>,
    /// The classes of the faults that began before the first sign, or of all faults if it has no time.
    #[serde(default)]
    pub faults_before: BTreeSet<String>,
    /// The classes of the faults that can be the cause. Without a window, these are `faults_before`. `None` if
    /// the run has not recorded them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub faults_in_window: Option<BTreeSet<String>>,
    /// The later occurrences. A finished verdict keeps one for each other set of classes than `faults_in_window`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub recurrences: Vec<Recurrence>,
    /// For a crash, what the process printed. Each occurrence in the run that differs has an entry.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub outputs: Vec<CrashOutput>,
    /// For a loss in registers or sets, whether each write that seems lost was first missed after a later crash.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub follows_crash: Option<bool>,
    /// The line that the nodes kept logging during a stall, after its count and its node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repeated_line: Option<String>,
    /// For a stall, the first errors that the nodes logged and survived, each after its count and its nodes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub logged_errors: Vec<String>,
}

/// A further occurrence of a failure in the same run, which may come from another bug. The fields are those of
/// [`DistinctFailure`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Recurrence {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<Nanos>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seen_right: Option<Nanos>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub violation: Option<usize>,
    /// Also has the classes of the faults that ended shortly before the window.
    pub faults_in_window: BTreeSet<String>,
}

impl Recurrence {
    fn of(failure: &DistinctFailure) -> Self {
        let DistinctFailure { time, seen_right, violation, .. } = *failure;
        let faults_in_window = failure.faults_in_window.clone().unwrap_or_default();
        Self { time, seen_right, violation, faults_in_window }
    }

    fn closely_follows(&self, earlier: &Self) -> bool {
        let gap = self.time.zip(earlier.time).map(|(own, other)| own.0.abs_diff(other.0));
        self.violation.is_none() && gap.is_none_or(|gap| gap < RECURRENCE_GAP_NANOS)
    }
}

impl DistinctFailure {
    /// Creates a failure without a time or a proof. The list of a verdict fills in the check and an empty headline.
    pub fn new(signature: Signature, gravity: Gravity, title: impl Into<String>) -> Self {
        Self {
            signature,
            stored_id: None,
            title: title.into(),
            gravity,
            check: String::new(),
            verdict: Verdict::Invalid,
            headline: String::new(),
            time: None,
            seen_right: None,
            suspects: Vec::new(),
            has_all_resting_keys: false,
            may_belong_to: Vec::new(),
            violation: None,
            faults_before: BTreeSet::new(),
            faults_in_window: None,
            recurrences: Vec::new(),
            outputs: Vec::new(),
            follows_crash: None,
            repeated_line: None,
            logged_errors: Vec::new(),
        }
    }

    pub fn id(&self) -> String {
        self.stored_id.clone().unwrap_or_else(|| self.signature.id())
    }

    /// Returns the check that found this failure.
    pub fn check_in<'a>(&self, document: &'a VerdictDocument) -> Option<&'a Check> {
        document.checks.iter().find(|check| check.name == self.check)
    }

    /// Returns the violation that proves this failure.
    pub fn violation_in<'a>(&self, document: &'a VerdictDocument) -> Option<&'a Violation> {
        self.check_in(document)?.violations.get(self.violation?)
    }

    /// Takes in a further occurrence of this failure. The earliest time and the first proof are kept.
    fn merge(&mut self, other: Self) {
        let is_earlier = other.time.zip(self.time).is_some_and(|(others, own)| others < own);
        let later = Recurrence::of(if is_earlier { self } else { &other });
        if !self.recurrences.last().is_some_and(|last| later.closely_follows(last)) {
            self.recurrences.push(later);
        }
        self.recurrences.extend(other.recurrences);

        self.time = self.time.into_iter().chain(other.time).min();
        for output in other.outputs {
            output.add_to(&mut self.outputs);
        }
        if self.violation.is_none() && other.violation.is_some() {
            self.violation = other.violation;
            self.headline = other.headline;
        }
    }

    /// Keeps only the recurrences whose windows have other classes than all earlier ones.
    pub(super) fn drop_alike_recurrences(&mut self) {
        let mut windows = BTreeSet::from([self.faults_in_window.clone().unwrap_or_default()]);
        self.recurrences.retain(|again| windows.insert(again.faults_in_window.clone()));
    }

    /// Takes a missing headline and time from the proof.
    fn complete(&mut self, check: &Check) {
        self.check.clone_from(&check.name);
        let violation = self.violation.and_then(|position| check.violations.get(position));
        if self.headline.is_empty() {
            let explanation = violation.and_then(|violation| violation.explanation.as_ref());
            self.headline = explanation.map_or(&self.title, |text| &text.headline).clone();
        }
        self.time = self.time.or_else(|| violation?.contradicting_row()?.completed);
    }
}

impl Check {
    /// Records all occurrences of failures, and joins those with one signature. An empty list
    /// says that the check failed only as a consequence of another.
    pub fn set_failures(&mut self, occurrences: impl IntoIterator<Item = DistinctFailure>) {
        let mut recorded: Vec<DistinctFailure> = Vec::new();
        for failure in occurrences {
            match recorded.iter_mut().find(|known| known.signature == failure.signature) {
                Some(known) => known.merge(failure),
                None => recorded.push(failure),
            }
        }
        self.set(FAILURES, recorded);
    }

    /// Returns the failures of this check. The one that its first violation proves comes first, then the earliest.
    pub(crate) fn failures(&self) -> Vec<DistinctFailure> {
        let mut failures = match self.get(FAILURES) {
            Some(recorded) => recorded,
            None if self.verdict == Verdict::Invalid => reasons::implied_failures(self),
            None => return Vec::new(),
        };
        // A check whose verdict was withdrawn accuses nobody.
        failures.retain(|failure| failure.verdict == self.verdict);
        failures.iter_mut().for_each(|failure| failure.complete(self));
        failures.sort_by_key(|failure| {
            (failure.violation != Some(0), failure.time.is_none(), failure.time)
        });
        failures
    }

    /// Adds to each failure what the check itself did not know.
    pub(crate) fn annotate_failures(&mut self, annotate: impl FnMut(&mut DistinctFailure)) {
        let mut failures = self.failures();
        if !failures.is_empty() {
            failures.iter_mut().for_each(annotate);
            self.set(FAILURES, failures);
        }
    }
}

impl VerdictDocument {
    /// Lists the failures of the checks again. Call this after changing a check.
    pub fn list_failures(&mut self) {
        self.failures = failures_of(&self.checks);
    }

    /// Returns the check of the gravest failure, whose proof is shown.
    pub(crate) fn gravest_check(&self) -> Option<&Check> {
        Some(&self.checks[gravest_position(&self.checks)?])
    }

    /// Returns the check that best explains the verdict.
    pub(crate) fn deciding_check(&self) -> Option<&Check> {
        let mut checks = self.gravest_check().into_iter().chain(&self.checks);
        checks.find(|check| check.verdict == self.verdict)
    }
}

/// Writes each failure with its id, which is not read back.
pub(super) fn with_ids<S: Serializer>(
    failures: &[DistinctFailure],
    to: S,
) -> Result<S::Ok, S::Error> {
    #[derive(Serialize)]
    struct WithId<'a> {
        id: String,
        #[serde(flatten)]
        failure: &'a DistinctFailure,
    }
    to.collect_seq(failures.iter().map(|failure| WithId { id: failure.id(), failure }))
}

/// Returns the position of the check that found the gravest failure.
pub(crate) fn gravest_position(checks: &[Check]) -> Option<usize> {
    let gravest = failures_of(checks).into_iter().next()?;
    checks.iter().position(|check| check.name == gravest.check)
}

/// Returns the distinct failures of these checks, the gravest first.
pub(crate) fn failures_of(checks: &[Check]) -> Vec<DistinctFailure> {
    let is_invalid = |check: &Check| check.verdict == Verdict::Invalid;
    let has_crash = checks.iter().any(|check| check.is(CheckName::Crashes) && is_invalid(check));

    let mut failures = Vec::new();
    for check in checks {
        let mut own = check.failures();
        // A stall after a crash stands for itself if the crash was excused.
        if own.is_empty() && is_invalid(check) && !(has_crash && check.is(CheckName::Recovery)) {
            own = reasons::implied_failures(check);
            own.iter_mut().for_each(|failure| failure.complete(check));
        }
        failures.append(&mut own);
    }

    // The sort is stable, so a crash of the live run is kept rather than the same crash on a crash state.
    failures.sort_by_key(|failure| Reverse(failure.gravity));
    let mut distinct: Vec<DistinctFailure> = Vec::new();
    for failure in failures {
        match distinct.iter_mut().find(|kept| kept.signature == failure.signature) {
            Some(kept) => {
                // The faults of the run do not explain a crash state, whose power loss is only simulated.
                if !failure.is_of_crash_state() {
                    kept.recurrences.push(Recurrence::of(&failure));
                    kept.recurrences.extend(failure.recurrences);
                    kept.drop_alike_recurrences();
                }
                failure.outputs.into_iter().for_each(|output| output.add_to(&mut kept.outputs));
            }
            None => distinct.push(failure),
        }
    }
    distinct
}
