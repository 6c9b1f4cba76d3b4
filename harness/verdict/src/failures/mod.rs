//! Findings, and the distinct failures that the terminal, the report, series, nights, `shrink` and `retest` show.
//!
//! A [`Finding`] is one occurrence. Findings with equal signatures are one failure, for which the first of them stands.
//! Nothing here says what caused a failure: only `shrink` measures that.
//!
//! `kind` lists the kinds, and `signature` gives ids. `crash` makes the finding of a crash, and `reasons` that of any
//! other kind or check. `reach` says whether another run has a failure too, and what a run has tested.
//! `crash_output` keeps what a crash printed, and `shape` removes the data from a line.

pub mod crash;
mod crash_output;
#[cfg(test)]
mod crash_tests;
mod kind;
mod reach;
mod reasons;
mod shape;
pub(crate) mod signature;
#[cfg(test)]
mod tests;

pub use crash::without_details;
pub(crate) use crash_output::CrashOutput;
pub use kind::FailureKind;
pub use reach::Reach;
pub(crate) use shape::shape;
pub use signature::Signature;

use super::{Check, Verdict, VerdictDocument, Violation};
use history::Nanos;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::BTreeSet;

/// How much harm a failure does. A greater value is graver.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Gravity {
    Stall,
    Crash,
    /// A wrong answer, a wrong state or a broken assertion that does not prove a loss.
    WrongAnswer,
    DataLoss,
}

/// One occurrence of a failure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Finding {
    /// What tells the failure from others. The id is computed from it.
    pub signature: Signature,
    /// The id with which the failure was loaded, if another run may get another id for it. No run can then show that
    /// the failure has stopped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stored_id: Option<String>,
    /// What went wrong, in words that fit every run with this signature.
    pub title: String,
    /// How much harm the failure does.
    pub gravity: Gravity,
    /// The name of the check that found the failure.
    pub check: String,
    /// Invalid, or unknown for a stall of a system that claims no limit.
    #[cfg_attr(test, schemars(with = "String"))]
    pub verdict: Verdict,
    /// What went wrong in this run, with its nodes, keys and values.
    pub headline: String,
    /// The time of the first sign. `None` if the failure has no time, as when a final check finds it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<u64>"))]
    pub time: Option<Nanos>,
    /// When the state that failed was last seen to be right. The failure's window runs from here to `time`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<u64>"))]
    pub seen_right: Option<Nanos>,
    /// The ids in `faults.jsonl` of the few faults that the failure most likely needs, the likeliest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub suspects: Vec<u64>,
    /// For a `missed-write`: whether the recovered cluster still had all keys that the run had stopped overwriting.
    /// That speaks against a loss.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_all_resting_keys: bool,
    /// The kinds of failure that would explain this one, had the run decided them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(test, schemars(with = "Vec<String>"))]
    pub may_belong_to: Vec<FailureKind>,
    /// The position of the proof among the violations of the check, from 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub violation: Option<usize>,
    /// The classes of the faults that began before the first sign, or of all faults if it has no time.
    #[serde(default)]
    pub faults_before: BTreeSet<String>,
    /// The classes of the faults that can be the cause. Without a window, these are `faults_before`. `None` if
    /// the run has not recorded them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub faults_in_window: Option<BTreeSet<String>>,
    /// For a crash, what the process printed. Only a stored failure has several entries.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub outputs: Vec<CrashOutput>,
    /// The line that the nodes kept logging during a stall, after its count and its node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repeated_line: Option<String>,
    /// For a stall, the first errors that the nodes logged and survived, each after its count and its nodes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub logged_errors: Vec<String>,
}

impl Finding {
    /// Creates a finding without a time or a proof. Its check fills in its own name, and an empty headline.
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
            outputs: Vec::new(),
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

    /// Returns whether every entry of a plan accepts both findings or neither.
    fn is_alike(&self, other: &Self) -> bool {
        self.signature == other.signature
            && self.verdict == other.verdict
            && self.faults_in_window == other.faults_in_window
            && self.outputs == other.outputs
            && self.neighbours() == other.neighbours()
    }
}

impl Check {
    /// Replaces the findings. Those with a proof come first, in the order of their proofs, and then the earliest.
    pub fn set_findings(&mut self, findings: impl IntoIterator<Item = Finding>) {
        let own = |finding| Finding { check: self.name.clone(), ..finding };
        self.findings = findings.into_iter().map(own).collect();
        self.findings.sort_by_key(|finding| {
            (finding.violation.unwrap_or(usize::MAX), finding.time.is_none(), finding.time)
        });
    }

    /// Takes the missing headlines and times from the proofs.
    pub(crate) fn complete_findings(&mut self) {
        for finding in &mut self.findings {
            let violation = finding.violation.and_then(|position| self.violations.get(position));
            if finding.headline.is_empty() {
                let explanation = violation.and_then(|violation| violation.explanation.as_ref());
                finding.headline =
                    explanation.map_or(&finding.title, |text| &text.headline).clone();
            }
            finding.time = finding.time.or_else(|| violation?.contradicting_row()?.completed);
        }
    }

    /// Keeps only the first of the findings that are alike.
    pub(super) fn drop_alike_findings(&mut self) {
        for finding in std::mem::take(&mut self.findings) {
            if !self.findings.iter().any(|kept| kept.is_alike(&finding)) {
                self.findings.push(finding);
            }
        }
    }

    /// Returns the first finding of each failure. The one that the first violation proves comes first, then the earliest.
    pub fn failures(&self) -> Vec<&Finding> {
        let mut failures = distinct(&self.findings);
        failures.sort_by_key(|failure| {
            (failure.violation != Some(0), failure.time.is_none(), failure.time)
        });
        failures
    }
}

impl VerdictDocument {
    /// Returns all findings: the first of each failure, the gravest first, and then the later ones.
    pub fn findings(&self) -> Vec<&Finding> {
        let mut findings = first_findings(&self.checks);
        let all = self.checks.iter().flat_map(|check| &check.findings);
        let is_later = |own: &&Finding| !findings.iter().any(|first| std::ptr::eq(*first, *own));
        let later = Vec::from_iter(all.filter(is_later));
        findings.extend(later);
        findings
    }

    /// Returns the check of the gravest failure, whose proof is shown.
    pub fn gravest_check(&self) -> Option<&Check> {
        Some(&self.checks[gravest_position(&self.checks)?])
    }

    /// Returns the check that best explains the verdict.
    pub fn deciding_check(&self) -> Option<&Check> {
        let mut checks = self.gravest_check().into_iter().chain(&self.checks);
        checks.find(|check| check.verdict() == self.verdict)
    }
}

/// Returns the first of the findings with each signature.
pub fn distinct<'a>(findings: impl IntoIterator<Item = &'a Finding>) -> Vec<&'a Finding> {
    let mut seen = BTreeSet::new();
    findings.into_iter().filter(|finding| seen.insert(&finding.signature)).collect()
}

/// Returns the position of the check that found the gravest failure.
pub fn gravest_position(checks: &[Check]) -> Option<usize> {
    let gravest = *first_findings(checks).first()?;
    checks.iter().position(|check| check.name == gravest.check)
}

/// Returns the distinct failures of these checks, the gravest first.
pub fn failures_of(checks: &[Check]) -> Vec<Finding> {
    first_findings(checks).into_iter().cloned().collect()
}

fn first_findings(checks: &[Check]) -> Vec<&Finding> {
    let mut failures = Vec::from_iter(checks.iter().flat_map(Check::failures));
    // The sort is stable, so a crash of the live run comes before the same crash on a crash state.
    failures.sort_by_key(|failure| Reverse(failure.gravity));
    distinct(failures)
}
