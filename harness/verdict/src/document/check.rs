//! The result of one check: what it found, and what it doubts. Its verdict follows from these.

use super::doubt::short_hash;
use super::publish::PublishedCheck;
use super::{CheckName, Details, Doubt, Reason, Subject, UnknownKey, Violation, named_nodes};
use crate::failures::Finding;
use history::{Nanos, NodeId};
use records::values::verdict::Verdict;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::collections::BTreeSet;

/// The result of one check.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(from = "PublishedCheck", into = "PublishedCheck")]
pub struct Check {
    /// The name: `linearizable`, `crashes`, `recovery`, `coverage`, `power`, …
    pub name: String,
    /// The result in one line.
    pub message: String,
    /// Each occurrence of a failure.
    pub findings: Vec<Finding>,
    pub doubts: Vec<Doubt>,
    /// The faults, claims and cases that the check has seen tested.
    pub tested: BTreeSet<Subject>,
    /// What a user may want to change, although it casts no doubt on a pass.
    pub warnings: Vec<String>,
    /// Suggestions beside the remedies of the doubts.
    pub hints: Vec<String>,
    /// Keys that the search could not decide.
    pub unknown: Vec<UnknownKey>,
    /// The proofs of the findings.
    pub violations: Vec<Violation>,
    pub details: Details,
    /// Further fields for `verdict.json`. No code decides by them.
    pub figures: Map<String, Value>,
}

impl Check {
    /// Returns a check without findings and doubts.
    pub fn passed(name: CheckName, message: impl Into<String>) -> Self {
        Self { name: name.code(), message: message.into(), ..Self::default() }
    }

    pub fn doubted(name: CheckName, doubt: Doubt) -> Self {
        let mut check = Self::passed(name, "");
        check.add_doubt(doubt);
        check
    }

    /// Returns a check of which only the verdict is known. It has one finding, one suspicious doubt, or neither.
    #[must_use]
    pub fn new(name: &str, verdict: Verdict, message: impl Into<String>) -> Self {
        let mut check = Self { name: name.to_owned(), message: message.into(), ..Self::default() };
        match verdict {
            Verdict::Valid => {}
            Verdict::Invalid => check.set_findings([Finding::of_whole_check(&check)]),
            Verdict::Unknown | Verdict::Error => {
                check.add_doubt(Doubt::suspicious(&check.message, ""));
            }
        }
        check
    }

    /// Like [`Self::new`], for a check that the harness knows.
    pub fn of(name: CheckName, verdict: Verdict, message: impl Into<String>) -> Self {
        Self::new(&name.code(), verdict, message)
    }

    pub fn verdict(&self) -> Verdict {
        let of_doubts = match self.doubts.is_empty() {
            true => Verdict::Valid,
            false if self.is(CheckName::Run) => Verdict::Error,
            false => Verdict::Unknown,
        };
        self.findings.iter().map(|finding| finding.verdict).fold(of_doubts, Ord::max)
    }

    /// Adds a doubt, unless the check has it. It becomes the message if the check had passed so far.
    pub fn add_doubt(&mut self, doubt: Doubt) {
        if self.verdict() == Verdict::Valid {
            self.message.clone_from(&doubt.text);
        }
        let is_same = |known: &Doubt| {
            known.id == doubt.id && (doubt.subject().is_none() || known.text == doubt.text)
        };
        if !self.doubts.iter().any(is_same) {
            self.doubts.push(doubt);
        }
    }

    pub(crate) fn add_doubts(&mut self, doubts: impl IntoIterator<Item = Doubt>) {
        doubts.into_iter().for_each(|doubt| self.add_doubt(doubt));
    }

    /// Returns the worse of two parts of a check, or else the first, with the findings and the doubts of both.
    pub(crate) fn join(self, other: Self) -> Self {
        let (mut worse, rest) =
            if other.verdict() > self.verdict() { (other, self) } else { (self, other) };
        // The proofs of the other part are dropped, so its findings must not point to them.
        let without_proof = |finding| Finding { violation: None, ..finding };
        worse.findings.extend(rest.findings.into_iter().map(without_proof));
        worse.add_doubts(rest.doubts);
        worse
    }

    /// Turns the findings into one doubt, because something else than the system may have caused them.
    /// The doubt's id depends on theirs, so that an entry which lists it excuses no other failure.
    pub(crate) fn withdraw(&mut self, doubt: Doubt) {
        let ids = BTreeSet::from_iter(self.findings.iter().map(Finding::id));
        let id = format!("suspicious-{}", short_hash(&format!("{}{ids:?}", doubt.id)));
        let doubt = if doubt.subject().is_none() { Doubt { id, ..doubt } } else { doubt };

        self.findings.clear();
        self.violations.clear();
        self.hints.clear();
        self.message.clone_from(&doubt.text);
        self.doubts.insert(0, doubt);
    }

    /// Returns whether the check has looked for its failures throughout the run. It need not have seen a failover.
    pub(crate) fn is_decided(&self) -> bool {
        self.doubts.iter().all(|doubt| doubt.subject() == Some(&Subject::failover()))
    }

    /// Returns whether the check asks if enough has succeeded, which a busy machine can prevent.
    pub fn judges_liveness(&self) -> bool {
        use CheckName::{Coverage, Power, Recovery};
        matches!(self.known_name(), Some(Coverage | Power | Recovery))
    }

    /// Returns the remedies of the doubts and the hints, each once.
    pub fn remedies(&self) -> Vec<&str> {
        let all = self.doubts.iter().map(|doubt| &doubt.remedy).chain(&self.hints);
        let mut listed = BTreeSet::from([""]);
        all.map(String::as_str).filter(|text| listed.insert(text)).collect()
    }

    /// Returns the model that the check `linearizable` has judged in place of linearizability.
    pub fn weaker_promise(&self) -> Option<&str> {
        self.details.promise.as_deref().filter(|_| self.is(CheckName::Linearizable))
    }

    #[must_use]
    pub fn figure(mut self, name: &str, value: impl Into<Value>) -> Self {
        self.set_figure(name, value);
        self
    }

    pub(crate) fn set_figure(&mut self, name: &str, value: impl Into<Value>) {
        self.figures.insert(name.to_owned(), value.into());
    }

    /// Returns the name, if the harness knows it.
    pub fn known_name(&self) -> Option<CheckName> {
        CheckName::from_code(&self.name)
    }

    pub fn is(&self, name: CheckName) -> bool {
        self.known_name() == Some(name)
    }

    /// Replaces the reason.
    pub fn set_reason(&mut self, reason: Option<Reason>) {
        self.details.reason = reason.map(Reason::code);
    }

    /// Sets the reason, unless an earlier failure has.
    pub(crate) fn add_reason(&mut self, reason: Reason) {
        self.details.reason.get_or_insert_with(|| reason.code());
    }

    /// Returns the code of the reason, which a later version may have written.
    pub fn code(&self) -> Option<&str> {
        self.details.reason.as_deref()
    }

    pub fn reason(&self) -> Option<Reason> {
        Reason::from_code(self.code()?)
    }

    /// Records the nodes at which the first failure showed, if there is one.
    pub(crate) fn at_nodes(mut self, nodes: &[NodeId]) -> Self {
        self.details.nodes = (self.verdict() == Verdict::Invalid).then(|| nodes.to_vec());
        self
    }

    /// Returns the nodes of the first failure. If the check has recorded none, they are those that its message names.
    pub fn failed_nodes(&self) -> Vec<NodeId> {
        self.details.nodes.clone().unwrap_or_else(|| named_nodes(&self.message))
    }

    /// Adds a warning that may explain a failure, although the check judges only the test.
    pub fn warn_of_cause(&mut self, warning: String) {
        self.details.cause_warnings.push(warning.clone());
        self.warnings.push(warning);
    }

    /// Adds a violation that has no operations, but happened at `time`. A check has only such violations, or none.
    pub(crate) fn add_violation_at(&mut self, time: Nanos, violation: Violation) {
        self.violations.push(violation);
        self.set_moment(time);
    }

    /// Records the time of the next failure without operations.
    pub fn set_moment(&mut self, time: Nanos) {
        self.details.moments.push(time);
    }

    /// Returns when a violation without operations happened.
    pub fn moment(&self, violation: usize) -> Option<Nanos> {
        self.details.moments.get(violation).copied()
    }
}
