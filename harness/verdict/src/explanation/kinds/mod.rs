//! Tells the kind of each wrong answer of registers, sets and counters.
//!
//! The checker proves only the first wrong answer of a key, and a stale read may come before a loss. So `scan` looks
//! at all answers of the keys that have failed, and `loss` tells which of the missed changes are lost.

mod loss;
mod repeats;
mod scan;
#[cfg(test)]
mod tests;

use super::Recording;
use crate::{Reason, Violation};
use history::{History, Operation};
use repeats::Repeat;
use scan::Scan;
use std::collections::BTreeMap;
use workloads::{Culprit, Object};

/// What is wrong with an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AnswerKind {
    /// The answer lacks a change that stayed away when the healed cluster was asked, at least on one node.
    LostWrite,
    /// The answer lacks a change that the cluster could not be asked for.
    MissedWrite,
    /// The answer lacks a change that its node showed again.
    StaleRead,
    AppliedTwice,
    RefusedChange,
    NeverWritten,
}

/// An answer that no linearizable system gives.
pub struct WrongAnswer<'a> {
    pub(crate) operation: &'a Operation,
    pub(crate) kind: AnswerKind,
    /// The operation that had made or shown the change which the answer lacks.
    pub(crate) missed: Option<&'a Operation>,
    /// Whether the healed cluster gave this answer when it was asked, and so showed that the change is lost.
    pub(crate) shows_loss: bool,
    /// Whether a system that loses changes, and has no other bug, can give this answer.
    pub(crate) may_be_lost: bool,
    /// Whether another failure of the check explains this answer. The check decides that.
    pub(crate) is_explained: bool,
    /// For a missed write, whether the healed cluster had all resting keys at the end.
    pub(crate) has_all_resting_keys: bool,
    /// The repeat of an older write that has undone the change.
    pub(crate) repeat: Option<Repeat<'a>>,
}

/// Returns the wrong answers on the keys of `violations`, in the order of the history. The system must promise
/// linearizability. Answers that only a search shows to be wrong may be missing.
pub(crate) fn wrong_answers<'a>(
    violations: &[Violation],
    object: Object,
    history: &'a History,
    recording: &Recording<'a>,
) -> Vec<WrongAnswer<'a>> {
    if violations.is_empty() {
        return Vec::new();
    }

    // Collect the operations of each key that has a violation.
    let mut keys = BTreeMap::new();
    for violation in violations {
        keys.entry(violation.key.as_deref()).or_insert((violation, Vec::new()));
    }
    for operation in &history.operations {
        let says_nothing = history.null_reads_are_unknown
            && super::proof::observed(operation).is_some_and(serde_json::Value::is_null);
        if !says_nothing && let Some((_, operations)) = keys.get_mut(&operation.key.as_deref()) {
            operations.push(operation);
        }
    }

    let mut scan = Scan::default();
    for (key, (violation, operations)) in keys {
        let initial = history.header.initial_of(key);
        let is_miss = violation.order_reason() == Some(Reason::ContradictedChange);
        let culprit =
            if is_miss { super::culprit(violation, Culprit::Last, recording) } else { None };
        match object {
            Object::Register => scan.register(&operations, initial, culprit),
            Object::Set => scan.set(&operations, initial),
            Object::Counter => scan.counter(&operations, initial),
            _ => return Vec::new(),
        }
    }

    scan.attribute_to_refusals();
    let mut answers = loss::classify(&scan, history, recording);
    answers.append(&mut scan.classified);
    // A read of a set may be wrong in several ways. Its loss comes first.
    answers.sort_by_key(|answer| (answer.operation.index, !answer.is_loss()));
    answers
}

impl<'h> WrongAnswer<'h> {
    fn new(operation: &'h Operation, kind: AnswerKind) -> Self {
        Self {
            operation,
            kind,
            missed: None,
            shows_loss: false,
            may_be_lost: false,
            is_explained: false,
            has_all_resting_keys: false,
            repeat: None,
        }
    }

    pub(crate) fn is_loss(&self) -> bool {
        self.kind == AnswerKind::LostWrite
    }

    /// Finds the first wrong answer of a counterexample in the result of [`wrong_answers`].
    pub(crate) fn of<'a>(violation: &Violation, answers: &'a [Self]) -> Option<&'a Self> {
        let wrong = violation.operations.iter().flat_map(|row| {
            let place = answers.partition_point(|answer| answer.operation.index < row.operation);
            answers[place..].iter().take_while(|answer| answer.operation.index == row.operation)
        });
        // A read of a set may also lack an element, but that takes a second operation to prove.
        let is_alone = violation.order_reason() == Some(Reason::UnwrittenState);
        let is_unproven = |answer: &Self| is_alone && answer.kind != AnswerKind::NeverWritten;
        wrong.min_by_key(|answer| (answer.operation.end, is_unproven(answer)))
    }

    /// Says what is known about a loss, or about a repeat.
    pub(super) fn remark(&self) -> Option<String> {
        match self.kind {
            AnswerKind::LostWrite => Some(
                "The change was still missing after the faults had healed, so it is lost."
                    .to_owned(),
            ),
            AnswerKind::MissedWrite => {
                Some("No later answer tells whether the change is lost.".to_owned())
            }
            _ => self.repeat.map(|repeat| repeat.sentence()),
        }
    }
}
