//! Edits the operations of a key as if some failures were allowed.
//!
//! A failure is allowed by taking away the answers that it can cause. Giving each change an optional undoing instead
//! would make the search too large.

use super::failures::Occurrence;
use super::sums;
use crate::Reason;
use crate::explanation::{AnswerKind, WrongAnswer, answer, has_failed, only_reads};
use crate::failures::{FailureKind, Gravity};
use history::{History, Operation, Outcome};
use std::collections::HashSet;
use workloads::{Object, Workload};

const REFUSED_CHANGE: FailureKind = FailureKind::Reason(Reason::RefusedChange);

/// What a system may do in the second judgement.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Allowed {
    pub(super) losses: bool,
    pub(super) stale_reads: bool,
    pub(super) repeats: bool,
    pub(super) refused_changes: bool,
}

impl Allowed {
    /// Allows what the check has decided that the system does.
    pub(super) fn by_failures(
        listed: &[&Occurrence],
        answers: &[WrongAnswer<'_>],
        object: Object,
    ) -> Self {
        let has = |kind| listed.iter().any(|found| found.is_listed_as(&kind));
        // A stale read looks like a loss, and must hide none.
        let has_all_resting_keys = answers.iter().any(|answer| answer.has_all_resting_keys);
        let mut allowed = Self {
            losses: listed.iter().any(|found| found.failure.gravity == Gravity::DataLoss),
            stale_reads: has(FailureKind::StaleRead) && has_all_resting_keys,
            repeats: object == Object::Counter && has(FailureKind::AppliedTwice),
            refused_changes: false,
        };
        allowed.refused_changes = has(REFUSED_CHANGE) && !allowed.doubts_refusals(object);
        allowed
    }

    /// Returns whether the kind of an occurrence is so uncertain that an allowed failure may explain it.
    pub(super) fn may_explain(self, found: &Occurrence, object: Object) -> bool {
        found.is_listed_as(&FailureKind::ILLEGAL_ORDER)
            || (found.is_listed_as(&REFUSED_CHANGE) && self.doubts_refusals(object))
    }

    /// A sum does not show which add it holds. So a refused add is to blame only if no other failure is.
    fn doubts_refusals(self, object: Object) -> bool {
        object == Object::Counter && (self.losses || self.repeats)
    }

    /// Also allows whatever can have caused a wrong answer, so that its aftermath on the same key is no further failure.
    fn add_causes(&mut self, kind: AnswerKind, object: Object) {
        match kind {
            // The counter has more than it accepted, either way.
            AnswerKind::AppliedTwice if object == Object::Counter => {
                self.repeats = true;
                self.refused_changes = true;
            }
            // Elsewhere a repeated change undoes another.
            AnswerKind::AppliedTwice | AnswerKind::LostWrite | AnswerKind::MissedWrite => {
                self.losses = true;
            }
            AnswerKind::StaleRead => self.stale_reads = true,
            AnswerKind::RefusedChange => self.refused_changes = true,
            AnswerKind::NeverWritten => {}
        }
    }
}

/// A key that has a violation.
#[derive(Default)]
pub(super) struct FailedKey<'a> {
    pub(super) operations: Vec<&'a Operation>,
    pub(super) wrong_answers: Vec<&'a WrongAnswer<'a>>,
    /// The positions of its violations whose kind cannot be told.
    pub(super) untold: Vec<usize>,
}

impl FailedKey<'_> {
    /// Returns the operations without the answers that are known to be wrong, and without those that an `allowed` failure
    /// can cause.
    pub(super) fn without_symptoms(
        &self,
        mut allowed: Allowed,
        workload: &dyn Workload,
        history: &History,
    ) -> Vec<Operation> {
        let properties = workload.properties();
        let (object, reads) = (properties.object, properties.reads);
        if matches!(object, Object::Queue | Object::UnorderedQueue) {
            return self.without_lost_items();
        }
        if self.untold.is_empty() {
            self.wrong_answers.iter().for_each(|wrong| allowed.add_causes(wrong.kind, object));
        }

        let mut edited = Vec::from_iter(self.operations.iter().copied().cloned());
        for operation in &mut edited {
            // A refused change that may have taken effect is like one of unknown outcome.
            if allowed.refused_changes && has_failed(operation) && !only_reads(operation, reads) {
                operation.outcome = Outcome::Info { index: None, time: None, error: None };
                operation.end = None;
            }
        }

        let may_omit = allowed.losses || allowed.stale_reads;
        let mut excused = HashSet::new();
        if object == Object::Counter && (may_omit || allowed.repeats) {
            let key = self.operations.first().and_then(|first| first.key.as_deref());
            let initial = history.header.initial_of(key);
            let operations = Vec::from_iter(&edited);
            excused = sums::possible_reads(&operations, initial, may_omit, allowed.repeats);
        } else if may_omit {
            // An answer that shows what was never written is among the wrong answers, and has its own failure.
            let can_miss = |operation: &&Operation| allowed.losses || only_reads(operation, reads);
            excused.extend(edited.iter().filter(can_miss).map(|operation| operation.index));
        }
        excused.extend(self.wrong_answers.iter().map(|wrong| wrong.operation.index));

        // An excused read is dropped. Any other excused operation keeps its change, and loses what it observed.
        edited.retain_mut(|operation| {
            !excused.contains(&operation.index) || keep_only_change(operation, reads)
        });
        edited
    }

    /// Returns the operations of a queue without the enqueues of the items that never came out.
    fn without_lost_items(&self) -> Vec<Operation> {
        let mut delivered = HashSet::new();
        for operation in self.operations.iter().filter(|operation| operation.f != "enqueue") {
            match answer(operation) {
                Some(serde_json::Value::Array(items)) if operation.f == "drain" => {
                    delivered.extend(items);
                }
                item => delivered.extend(item),
            }
        }
        let is_kept = |operation: &&Operation| {
            operation.f != "enqueue" || delivered.contains(&operation.input)
        };
        self.operations.iter().copied().filter(is_kept).cloned().collect()
    }
}

/// Takes away what an operation has observed. Returns whether a change is left.
fn keep_only_change(operation: &mut Operation, reads: &[&str]) -> bool {
    if only_reads(operation, reads) {
        return false;
    }
    if operation.f == "cas" {
        operation.f = "write".into();
        operation.input = operation.input[1].clone();
        if let Outcome::Ok { value, .. } = &mut operation.outcome {
            value.clone_from(&operation.input);
        }
    }
    true
}
