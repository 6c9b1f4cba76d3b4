//! Proves an answer wrong from the last state that clients had confirmed, in the words of the data type.
//!
//! The checker's counterexample has every operation that led to the wrong answer. An [`Argument`] begins at an earlier
//! answer instead, and has only the changes [`Since`] then. The proof is sound because it treats a change as
//! optional if the change overlaps the earlier answer, or has an unknown outcome.
//!
//! `counter`, `set` and `text` say what each type can show on top of a confirmed state. A register needs no such sum,
//! because its last change decides; see `last_state`. The verdict is the checker's, and nothing here changes it.

mod counter;
mod set;
mod text;

use super::last_state::past_of;
use super::proof::{Diagnosis, Proof, answer, has_failed, only_reads, precedes};
use super::{Recording, WrongAnswer, other_key};
use crate::{Blocked, Earlier, OperationRow, Violation};
use history::{History, Operation, Outcome};
use records::values::text::label;
use serde_json::Value;
use workloads::{Object, Workload};

/// How many of the latest confirmations are tried.
const CANDIDATES: usize = 20;
/// The maximum number of operations that a sentence lists. Of more, it gives a summary.
const LISTED: usize = 8;

/// A counterexample with its diagnosis.
struct Argument<'a> {
    /// The state in which the counterexample starts. `None` if that is the initial state.
    start: Option<Value>,
    /// The operations, which are invalid on their own from that state.
    operations: Vec<&'a Operation>,
    culprit: &'a Operation,
    diagnosis: Diagnosis,
}

/// Replaces the counterexample of a violation by an argument, if its data type has one, and returns the diagnosis.
///
/// The first `advice` sentences of the violation are about a mistake in the recording, and stay. `row` describes an
/// operation. The caller must set the violation's faults anew.
pub fn restart_proof(
    violation: &mut Violation,
    advice: usize,
    history: &History,
    recording: &Recording<'_>,
    row: impl Fn(&Operation) -> OperationRow,
) -> Option<Diagnosis> {
    let Argument { start, operations, culprit, mut diagnosis } =
        argument(violation, advice > 0, history, recording)?;

    // The advice names operations that cannot have changed the key by then, so they leave the argument as it is.
    let past = past_of(culprit, &history.operations);
    let is_in_past = |index: u64| past.binary_search_by_key(&index, |past| past.index).is_ok();
    let mut rows = std::mem::take(&mut violation.operations);
    rows.retain(|row| advice > 0 && !is_in_past(row.operation));
    rows.extend(operations.iter().copied().map(&row));
    rows.sort_by_key(|row| row.operation);
    rows.dedup_by_key(|row| row.operation);

    let mut sentences = std::mem::take(&mut diagnosis.reasons);
    sentences.extend(violation.sentences.drain(..).take(advice));
    let left_out = past.len() - rows.iter().filter(|row| is_in_past(row.operation)).count();
    let header = &history.header;
    let start = start.filter(|start| {
        let has_moved = left_out > 0 && start != header.initial_of(culprit.key.as_deref());
        has_moved || header.earlier_operations > 0
    });
    let why = diagnosis.objection.clone().unwrap_or_default();
    *violation = Violation {
        key: violation.key.take(),
        exact: violation.exact || diagnosis.contradicted.is_some() || operations.len() <= 2,
        operations: rows,
        earlier: start.map(|state| Earlier {
            operations: header.earlier_operations + left_out as u64,
            state: history::value_text(&state),
        }),
        blocked: vec![Blocked { operation: culprit.index, text: row(culprit).text, why }],
        sentences,
        ..Violation::default()
    };
    Some(diagnosis)
}

/// Finds the argument against the last answer of a violation.
fn argument<'a>(
    violation: &Violation,
    has_advice: bool,
    history: &'a History,
    recording: &Recording<'a>,
) -> Option<Argument<'a>> {
    let workload = recording.workload?;
    let properties = workload.properties();
    let argue = match properties.object {
        Object::Counter => counter::argue,
        Object::Set => set::argue,
        Object::Text => text::argue,
        _ => return None,
    };

    let all = &history.operations;
    let find =
        |index| Some(&all[all.binary_search_by_key(&index, |operation| operation.index).ok()?]);
    let shown = Vec::from_iter(violation.operations.iter().filter_map(|row| find(row.operation)));
    let is_read = |operation: &&Operation| only_reads(operation, properties.reads);
    let mut reads = Vec::from_iter(shown.iter().copied().filter(is_read));
    reads.retain(|read| answer(read).is_some());
    reads.sort_by_key(|read| read.end);
    let culprit = reads.pop()?;

    // A malformed answer, a value of another key and a conflict of several keys have explanations of their own.
    let is_malformed = violation.blocked.is_empty() && shown.len() == 1;
    let has_other_key = reads.iter().any(|read| read.key != culprit.key);
    let proof = Proof::new(violation, culprit.index, all);
    let is_of_other_key = properties.object == Object::Set
        && proof.is_some_and(|proof| other_key::diagnose(&proof, all).is_some());
    if is_malformed || has_other_key || is_of_other_key {
        return None;
    }

    let (mut earlier_reads, changes): (Vec<_>, Vec<_>) =
        past_of(culprit, all).into_iter().partition(is_read);
    // Only an earlier read that is not wrong itself can confirm a state. The latest comes first.
    earlier_reads.retain(|read| {
        let index_of = |answer: &WrongAnswer<'_>| answer.operation.index;
        let is_wrong = recording.answers.binary_search_by_key(&read.index, index_of).is_ok();
        let says_nothing =
            |value: &Value| value.is_null() && (history.null_reads_are_unknown || read.f != "read");
        precedes(read, culprit) && !is_wrong && !answer(read).is_none_or(says_nothing)
    });
    earlier_reads.sort_by_key(|read| std::cmp::Reverse(read.start));

    let failures = all.iter().filter(|change| {
        change.key == culprit.key
            && has_failed(change)
            && !is_read(change)
            && !precedes(culprit, change)
    });

    argue(&Case {
        workload,
        culprit,
        initial: history.header.initial_of(culprit.key.as_deref()),
        changes,
        failures: failures.collect(),
        earlier_reads,
        other_reads: reads,
        shown,
        has_advice,
    })
}

/// A wrong answer, and what its key had seen before it ended.
struct Case<'a> {
    workload: &'a dyn Workload,
    culprit: &'a Operation,
    initial: &'a Value,
    /// The changes that did not fail, in the order of their starts.
    changes: Vec<&'a Operation>,
    /// The changes that failed, in the same order.
    failures: Vec<&'a Operation>,
    /// The answers that had come before the culprit began and are not known to be wrong, the latest first.
    earlier_reads: Vec<&'a Operation>,
    /// The operations of the checker's counterexample.
    shown: Vec<&'a Operation>,
    /// The answered reads among `shown`, except the culprit.
    other_reads: Vec<&'a Operation>,
    has_advice: bool,
}

/// The changes that an answer can show on top of a confirmed state.
#[derive(Default)]
struct Since<'a> {
    /// The changes that began after the confirmation, and were acknowledged before the answer was asked for.
    certain: Vec<&'a Operation>,
    /// The others that had not ended when the confirmation began.
    possible: Vec<&'a Operation>,
}

impl<'a> Case<'a> {
    /// Divides the changes by an earlier operation that confirms a state. `None` stands for the initial state.
    fn since(&self, confirmation: Option<&Operation>) -> Since<'a> {
        let mut since = Since::default();
        for &change in &self.changes {
            let is_older = confirmation.is_some_and(|confirmation| {
                change.index == confirmation.index || precedes(change, confirmation)
            });
            let is_newer = confirmation.is_none_or(|confirmation| precedes(confirmation, change));
            if is_newer && precedes(change, self.culprit) {
                since.certain.push(change);
            } else if !is_older {
                since.possible.push(change);
            }
        }
        since
    }

    /// Returns the argument with these operations and the culprit.
    fn argument(
        &self,
        start: Option<Value>,
        others: impl IntoIterator<Item = &'a Operation>,
        diagnosis: Diagnosis,
    ) -> Argument<'a> {
        let mut operations = Vec::from_iter(others.into_iter().chain([self.culprit]));
        operations.sort_by_key(|operation| operation.index);
        operations.dedup_by_key(|operation| operation.index);
        Argument { start, operations, culprit: self.culprit, diagnosis }
    }

    /// Names an operation with its client: `c5's add 3`.
    fn name(&self, operation: &Operation) -> String {
        format!("{}'s {}", operation.process, self.text(operation))
    }

    fn text(&self, operation: &Operation) -> String {
        label(&self.workload.describe(operation), 60)
    }

    /// Marks the `rivals` beside the culprit, because any of these answers may be the wrong one.
    fn with_rivals(&self, rivals: &[&Operation], diagnosis: Diagnosis) -> Diagnosis {
        match super::rivals::diagnosis(self.culprit, rivals, |answer| self.text(answer)) {
            Some(Diagnosis { headline, objection, rivals, .. }) => {
                Diagnosis { headline, objection, rivals, ..diagnosis }
            }
            None => diagnosis,
        }
    }

    /// Returns the diagnosis of the checker's answers if no single earlier state contradicts the last of them.
    fn without_order(&self) -> Diagnosis {
        let (node, key) = self.place(" for ");
        let headline = format!(
            "{node} answered {}{key}, which no order of the operations explains",
            self.text(self.culprit)
        );
        let answers =
            if self.other_reads.is_empty() { "this answer" } else { "all marked answers" };
        let diagnosis = Diagnosis {
            objection: Some("the changes cannot lead to this answer".to_owned()),
            reasons: vec![format!(
                "Each operation takes effect while it runs, and no such order gives {answers}."
            )],
            ..Diagnosis::new(headline)
        };
        self.with_rivals(&self.other_reads, diagnosis)
    }

    /// Returns the node of the culprit, and its key after `prefix`.
    fn place(&self, prefix: &str) -> (String, String) {
        (super::proof::node_of(self.culprit), super::proof::key_of(self.culprit, prefix))
    }

    /// Returns the latest failed change that `fits`. One that never had a connection counts only if there is no other.
    fn failure(&self, fits: impl Fn(&Operation) -> bool) -> Option<&'a Operation> {
        let fitting = self.failures.iter().copied().filter(|failure| fits(failure));
        fitting.max_by_key(|failure| (was_sent(failure), failure.index))
    }

    /// Names a failed change with its error: `c5's add 3, which failed with "busy"`.
    fn name_failure(&self, failure: &Operation) -> String {
        match error(failure) {
            Some(error) => {
                format!("{}, which failed with \"{}\"", self.name(failure), label(error, 36))
            }
            None => format!("{}, which failed", self.name(failure)),
        }
    }
}

fn error(operation: &Operation) -> Option<&str> {
    match &operation.outcome {
        Outcome::Fail { error, .. } => error.as_deref(),
        _ => None,
    }
}

fn was_sent(failure: &Operation) -> bool {
    error(failure) != Some("no-connection")
}

/// Joins words as in `4, 4 and 2`.
fn joined(words: impl IntoIterator<Item = impl ToString>, conjunction: &str) -> String {
    let mut words = Vec::from_iter(words.into_iter().map(|word| word.to_string()));
    match words.pop() {
        Some(last) if !words.is_empty() => format!("{} {conjunction} {last}", words.join(", ")),
        last => last.unwrap_or_default(),
    }
}

/// Returns the clause for changes that may have happened: `perhaps 4`, or `any of 4, 4 and 2`.
fn any_of(words: &[impl ToString]) -> String {
    let lead = if words.len() == 1 { "perhaps" } else { "any of" };
    format!("{lead} {}", joined(words.iter().map(ToString::to_string), "and"))
}
