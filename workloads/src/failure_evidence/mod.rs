//! The evidence of a failure, which has one shape in every workload.
//!
//! It gives the failure its window, and so decides which faults can be its cause. A built-in workload cannot create a
//! violation of a rule without it: see `PromiseViolation::new` and [`AnomalySummary`]. For a violation that a search
//! found, and for a workload of another crate, the caller takes it from the operations of the counterexample.

#[cfg(test)]
mod tests;

use crate::AnomalySummary;
use checker::CheckResult;
use history::{Nanos, NodeId, Operation, Outcome};
use serde::{Deserialize, Serialize};

/// When an operation ran, and on which node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimedOperation {
    /// The index of the invocation.
    pub operation: u64,
    /// The node that answered, or that was asked last.
    pub node: Option<NodeId>,
    /// When the client invoked the operation.
    pub invoked: Nanos,
    /// When the client got the answer or gave up. The time of the invocation, if the history ends before that.
    pub completed: Nanos,
}

impl From<&Operation> for TimedOperation {
    fn from(operation: &Operation) -> Self {
        let Operation { index, node, invoked, .. } = *operation;
        let completed = match operation.outcome {
            Outcome::Ok { time, .. } | Outcome::Fail { time, .. } => time,
            Outcome::Info { time, .. } => time.unwrap_or(invoked),
        };
        Self { operation: index, node, invoked, completed }
    }
}

/// The last answer that was right, the first that was wrong, and the objects concerned.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailureEvidence {
    /// The operation whose change was lost or contradicted, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub change: Option<TimedOperation>,
    /// The last answer that showed the right state, or else the change. `None` if the wrong answer needs no other.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_right: Option<TimedOperation>,
    /// The first answer that contradicts the change.
    ///
    /// If only final reads can prove a loss, this is the answer from which on the change was missing. The promise may
    /// allow that answer by itself.
    pub first_wrong: TimedOperation,
    /// What the failure concerns, in the workload's words, such as `key k1` and `message 7`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub objects: Vec<String>,
}

impl FailureEvidence {
    /// Returns the evidence for a wrong answer that concerns no single change.
    #[must_use]
    pub fn new(
        last_right: Option<&Operation>,
        first_wrong: &Operation,
        objects: Vec<String>,
    ) -> Self {
        Self {
            change: None,
            last_right: last_right.map(Into::into),
            first_wrong: first_wrong.into(),
            objects,
        }
    }

    /// Returns the evidence for a `change` that an answer contradicts. `shown_by` is the last answer that still had it.
    #[must_use]
    pub fn of_change(
        change: Option<&Operation>,
        shown_by: Option<&Operation>,
        first_wrong: &Operation,
        objects: Vec<String>,
    ) -> Self {
        let last_right = change.into_iter().chain(shown_by).max_by_key(|right| right.invoked);
        Self { change: change.map(Into::into), ..Self::new(last_right, first_wrong, objects) }
    }

    /// Returns the evidence for answers that cannot all be right. The contradiction is complete with the last of them.
    pub(crate) fn of_conflict<'a>(
        one: &'a Operation,
        others: impl IntoIterator<Item = &'a Operation>,
        objects: Vec<String>,
    ) -> Self {
        // An operation of unknown outcome has no end, and so is not taken for the wrong answer.
        let (mut first, mut last) = (one, one);
        for other in others {
            first = std::cmp::min_by_key(first, other, |operation| operation.index);
            last = std::cmp::max_by_key(last, other, |operation| operation.end);
        }
        Self::new(Some(first), last, objects)
    }

    /// Returns the start of the window. An answer may tell of any moment since its invocation.
    #[must_use]
    pub fn seen_right(&self) -> Nanos {
        let right = self.last_right.unwrap_or(self.first_wrong);
        right.invoked.min(self.first_wrong.invoked)
    }

    /// Returns the end of the window.
    #[must_use]
    pub fn seen_wrong(&self) -> Nanos {
        self.first_wrong.completed
    }
}

/// The result of judging a history, with a summary of each violation of a rule.
#[derive(Clone, Debug, Default)]
pub struct Examination {
    /// The verdict and its violations.
    pub result: CheckResult,
    /// Whether the verdict is unknown only because the history shows too little.
    pub lacks_evidence: bool,
    /// Each summary follows the operations of its violation, so that callers may reorder or drop violations.
    pub(crate) summaries: Vec<(Vec<u64>, AnomalySummary)>,
}

impl Examination {
    /// Makes a pass unknown, because the history lacks what `message` says.
    pub(crate) fn set_untested(&mut self, message: &str) {
        self.result.ruling = checker::Verdict::Unknown;
        message.clone_into(&mut self.result.message);
        self.lacks_evidence = true;
    }

    /// Returns the summary of the violation that has these operations and sentences. `None` if a search found it.
    #[must_use]
    pub fn summary(&self, operations: &[u64], sentences: &[String]) -> Option<&AnomalySummary> {
        let mut summaries = self.summaries.iter();
        let (_, summary) = summaries
            .find(|(proof, summary)| proof == operations && summary.sentences == sentences)?;
        Some(summary)
    }
}

impl From<CheckResult> for Examination {
    fn from(result: CheckResult) -> Self {
        Self { result, lacks_evidence: false, summaries: Vec::new() }
    }
}
