//! The recorded operations of a violation, and the phrases that all diagnoses use for them.

use crate::document::Violation;
use history::{Operation, Outcome};
use records::values::text::{duration, label};
use serde_json::Value;

/// The maximum length of a key or value in a sentence, in characters.
const VALUE_LIMIT: usize = 36;
/// The maximum size of a counterexample to match against common violation patterns.
const OPERATIONS_LIMIT: usize = 200;

/// What is wrong in a counterexample.
#[derive(Clone, Default)]
pub struct Diagnosis {
    pub(super) headline: String,
    /// The earlier operation that the wrong answer contradicts.
    pub(super) contradicted: Option<u64>,
    /// What is wrong with the answer, in a few words.
    pub(super) objection: Option<String>,
    /// A complete proof. Empty if the checker's sentences are needed.
    pub(super) reasons: Vec<String>,
    /// The operations of the counterexample that `reasons` do without.
    pub(super) unneeded: Vec<u64>,
    /// The answers that may be wrong in place of the culprit's. The objection applies to them too.
    pub(super) rivals: Vec<u64>,
}

impl Diagnosis {
    pub(super) fn new(headline: String) -> Self {
        Self { headline, ..Self::default() }
    }
}

/// A counterexample, divided into the operation with the wrong answer and the others.
pub(super) struct Proof<'a> {
    pub(super) violation: &'a Violation,
    pub(super) culprit: &'a Operation,
    pub(super) others: Vec<&'a Operation>,
}

impl<'a> Proof<'a> {
    /// Returns `None` if the counterexample is large, or if `all` lacks one of its operations.
    pub(super) fn new(
        violation: &'a Violation,
        culprit: u64,
        all: &'a [Operation],
    ) -> Option<Self> {
        if violation.operations.len() > OPERATIONS_LIMIT {
            return None;
        }
        let find =
            |index| Some(&all[all.binary_search_by_key(&index, |operation| operation.index).ok()?]);
        let indexes = violation.operations.iter().map(|row| row.operation);
        let others = indexes.filter(|index| *index != culprit).map(find).collect::<Option<_>>()?;
        Some(Self { violation, culprit: find(culprit)?, others })
    }

    /// Returns the node that gave the wrong answer, as the subject of a sentence.
    pub(super) fn node(&self) -> String {
        node_of(self.culprit)
    }

    /// Returns the key after `prefix`, or nothing if the history has no keys.
    pub(super) fn key(&self, prefix: &str) -> String {
        key_of(self.culprit, prefix)
    }

    /// Returns the successful operations that had ended before the culprit began, the latest first.
    pub(super) fn before(&self) -> impl Iterator<Item = &'a Operation> {
        let others = self.others.iter().rev().copied();
        others.filter(|other| answer(other).is_some() && precedes(other, self.culprit))
    }

    /// Names an operation with its client: `c5's write 3`.
    pub(super) fn name(&self, operation: &Operation) -> String {
        format!("{}'s {}", operation.process, label(self.text(operation), 60))
    }

    /// Returns an operation with its answer: `read → 3`.
    pub(super) fn text(&self, operation: &Operation) -> &str {
        let row = self.violation.operations.iter().find(|row| row.operation == operation.index);
        row.map_or("", |row| &row.text)
    }

    pub(super) fn has(&self, operation: &Operation) -> bool {
        self.others.iter().any(|other| other.index == operation.index)
    }

    /// Returns the indexes of the other operations that are not needed.
    pub(super) fn all_except(&self, is_needed: impl Fn(&Operation) -> bool) -> Vec<u64> {
        self.others.iter().filter(|other| !is_needed(other)).map(|other| other.index).collect()
    }

    /// Says that `earlier` had ended before the culprit began.
    pub(super) fn precedence(&self, earlier: &Operation) -> String {
        // Rows have a `place` only if the history has an order of events but no times.
        let has_clock = self.violation.operations.iter().all(|row| row.place.is_none());
        let gap = match earlier.end {
            Some(end) if has_clock => {
                format!(" {}", duration(self.culprit.start.saturating_sub(end)))
            }
            _ => String::new(),
        };
        let Operation { process, f, .. } = self.culprit;
        format!("{} had finished{gap} before {process}'s {f} began.", self.name(earlier))
    }

    /// Tells a conflict of two answered operations without repeating their arguments, which the drawing shows.
    ///
    /// Replaces the objection and the reasons of the `general` diagnosis. Returns `None` for any other proof.
    pub(super) fn diagnose_pair(&self, general: Diagnosis) -> Option<Diagnosis> {
        let Violation { steps, blocked, .. } = self.violation;
        let ([other], [step], [blocked]) = (&self.others[..], &steps[..], &blocked[..]) else {
            return None;
        };
        answer(other)?;
        // The text has the form "call → answer". The call is removed wherever the reason quotes it.
        let call = &blocked.text[..blocked.text.rfind("→ ")?];
        let why = blocked.why.replace(&format!("{call}→ "), "");
        let [first, second] = [*other, self.culprit]
            .map(|operation| format!("{}'s {}", operation.process, operation.f));
        let order = match precedes(other, self.culprit) {
            true => format!("{first} had finished before {second} began."),
            false => {
                format!("{first} and {second} overlap, but neither order allows both answers.")
            }
        };
        let state =
            format!("{first} leaves {}, and then {second} cannot give its answer.", step.after);
        let objection = Some(format!("counting only these operations, it {why}"));
        Some(Diagnosis { objection, reasons: vec![order, state], ..general })
    }

    /// Tells how far the search got, without the times and outcomes, which the drawing shows.
    ///
    /// Replaces the reasons of the `general` diagnosis. Returns `None` unless the search found no order.
    pub(super) fn diagnose_order(&self, general: Diagnosis) -> Option<Diagnosis> {
        let Violation { steps, blocked, .. } = self.violation;
        let last = steps.last()?;
        let order = Vec::from_iter(steps.iter().map(|step| label(&step.text, 60))).join(", then ");
        let start = label(&steps[0].before, 100);
        let end = label(&last.after, 100);
        let mut reasons = vec![format!("From {start}, {order} leaves {end}.")];

        let answered = self.others.iter().filter(|other| other.end.is_some());
        reasons.extend(answered.filter_map(|other| {
            let blocked = blocked.iter().find(|blocked| blocked.operation == other.index)?;
            Some(format!("{} cannot follow either: it {}.", self.name(other), blocked.why))
        }));

        let has_unknown = self.others.iter().any(|other| other.end.is_none());
        let doubt = if has_unknown { ", with or without those of unknown outcome" } else { "" };
        reasons.push(format!("No order of these operations gives all their answers{doubt}."));
        Some(Diagnosis { reasons, ..general })
    }
}

pub(super) fn node_of(operation: &Operation) -> String {
    operation.node.map_or("The system".to_owned(), |node| node.to_string())
}

pub(super) fn key_of(operation: &Operation, prefix: &str) -> String {
    let key = operation.key.as_ref();
    key.map_or(String::new(), |key| format!("{prefix}{}", label(key, VALUE_LIMIT)))
}

pub(super) fn precedes(first: &Operation, second: &Operation) -> bool {
    first.end.is_some_and(|end| end < second.start)
}

pub(crate) fn answer(operation: &Operation) -> Option<&Value> {
    match &operation.outcome {
        Outcome::Ok { value, .. } => Some(value),
        _ => None,
    }
}

pub(crate) fn has_failed(operation: &Operation) -> bool {
    matches!(operation.outcome, Outcome::Fail { .. })
}

/// Returns whether an operation only observes the state. `reads` are the functions that change nothing.
pub(crate) fn only_reads(operation: &Operation, reads: &[&str]) -> bool {
    match &operation.outcome {
        Outcome::Fail { error, .. } => error.as_deref() == Some(workloads::MISMATCH),
        _ => reads.contains(&operation.f.as_str()),
    }
}

/// Formats a value for a sentence.
pub(super) fn shown(value: &Value) -> String {
    label(&history::value_text(value), VALUE_LIMIT)
}

/// Returns the value that a successful operation observed.
pub(super) fn observed(operation: &Operation) -> Option<&Value> {
    match operation.f.as_str() {
        "read" => answer(operation),
        "cas" => answer(operation).and(operation.input.get(0)),
        _ => None,
    }
}

/// Returns the value that an operation stores if it takes effect.
pub(super) fn written(operation: &Operation) -> Option<&Value> {
    match operation.f.as_str() {
        "write" => Some(&operation.input),
        "cas" => operation.input.get(1),
        "delete" => Some(&Value::Null),
        _ => None,
    }
}
