//! Explains an anomaly in terms of the user's own operations.
//!
//! This file assembles the proof. `summary` writes its headline, `meaning` its conclusion, and `focus` its transactions.
//! `missed` looks for a simpler story than a cycle.

mod focus;
mod meaning;
mod missed;
mod summary;

pub(super) use focus::{Focus, Which, WrongRead};
pub use meaning::anomaly_in_words;

use super::decode::{self, key_words};
use super::names::Names;
use super::promise::{Criterion, Promise};
use crate::promise::{answer_and_end, direct_violation, failed};
use crate::{AnomalySummary, Dependency, FailureEvidence, Rule, TransactionProof};
use checker::Violation;
use checker::transactions::{
    self, Anomaly, AnomalyKind, Cases, DataType, Level, Proof, Reason, Step, TxnId,
};
use history::{Operation, key_text, value_text};
use serde_json::Value;
use std::collections::BTreeSet;
use summary::{Summarizer, Summary};

const FAILED: &str = "The test's client reported that the writer certainly failed. If it only timed out, the client \
    must report `info` (outcome unknown).";

/// Explains the anomalies of a history.
pub(super) struct Explainer<'a> {
    pub(super) data_type: DataType,
    pub(super) names: &'a Names,
    pub(super) cases: &'a Cases,
    pub(super) transactions: &'a transactions::History,
    /// Whether the initial value of some key was also written, so that reads of it are ambiguous.
    pub(super) rewrites_initial: bool,
    /// Returns the operation of a transaction.
    pub(super) operation: &'a dyn Fn(TxnId) -> Option<&'a Operation>,
}

impl Explainer<'_> {
    /// Converts an anomaly to a violation. The transactions are numbered from T1, in the order in which they began.
    pub(super) fn explain(
        &self,
        anomaly: &Anomaly,
        promise: &Promise,
    ) -> (Violation, TransactionProof, Option<AnomalySummary>) {
        let mut anomaly = anomaly.clone();
        // Start a cycle at its earliest transaction.
        if let Proof::Cycle(steps) = &mut anomaly.proof
            && let Some(first) = (0..steps.len()).min_by_key(|place| steps[*place].from)
        {
            steps.rotate_left(first);
        }

        let sentences = self.sentences(&anomaly, promise);
        let is_one_of_cases = self.cases.supposes(&anomaly, self.data_type);
        let mut summary = Summarizer::run(self, &anomaly, is_one_of_cases);
        let promises_fresh_reads = promise.criterion == Criterion::Level
            && promise.level.implies(Level::StrongSnapshotIsolation);
        if let Some(mut simpler) = self.missed_write(&anomaly, promises_fresh_reads) {
            // The sentences of the violation still refer to the steps of the anomaly.
            simpler.focus.keys.extend(summary.focus.keys);
            simpler.focus.values.extend(summary.focus.values);
            summary = simpler;
        }

        // The steps of a cycle say all, so its explanation does without the meaning and the name of the anomaly.
        let is_plain_cycle =
            matches!(anomaly.proof, Proof::Cycle(_)) && promise.criterion == Criterion::Level;
        if is_plain_cycle && summary.reasons.is_empty() {
            summary.reasons = self.proof_steps(&anomaly);
            summary.reasons.extend(meaning::blame(anomaly.kind).map(str::to_owned));
        }

        let Summary { headline, objection, contradicted, focus, reasons } = summary;
        let keys: BTreeSet<String> = focus.wrong.iter().map(|read| read.key.clone()).collect();
        let (operations, marked_reader) = self.descriptions(&anomaly.transactions, &focus);
        let culprit = if objection.is_empty() { None } else { marked_reader };
        let evidence = self.evidence(&anomaly.transactions, culprit, contradicted, &focus);
        let summary = evidence.map(|evidence| AnomalySummary {
            evidence,
            name: Some(anomaly.name()),
            headline,
            culprit,
            contradicted: contradicted.and_then(self.operation).map(|operation| operation.index),
            objection,
            reasons,
            keys: Vec::from_iter(keys),
            sentences: sentences.clone(),
        });

        let proof = TransactionProof { operations, cycle: self.cycle(&anomaly.proof) };
        let operations = anomaly.transactions.iter().filter_map(|txn| (self.operation)(*txn));
        let rule = match (&anomaly.proof, anomaly.kind) {
            // Reads that disagree on the order of two appends show a cycle of these appends.
            (Proof::Cycle(_), _) | (_, AnomalyKind::IncompatibleOrder) => Rule::DependencyCycle,
            _ => Rule::ForbiddenRead,
        };
        let operations = operations.map(|operation| operation.index).collect();
        (direct_violation(rule.code(), operations, sentences), proof, summary)
    }

    /// Returns the evidence of a proof. Without a `culprit`, the contradiction is complete with the last transaction.
    ///
    /// The window starts with the transaction that is `contradicted`, or else with the first of the proof.
    pub(super) fn evidence(
        &self,
        transactions: &[TxnId],
        culprit: Option<u64>,
        contradicted: Option<TxnId>,
        focus: &Focus,
    ) -> Option<FailureEvidence> {
        let operations =
            Vec::from_iter(transactions.iter().filter_map(|txn| (self.operation)(*txn)));
        let first = *operations.first()?;
        let keys = BTreeSet::from_iter(focus.keys.iter().map(|key| key_words(key)));
        let objects = Vec::from_iter(keys);

        let Some(wrong) = operations.iter().find(|operation| Some(operation.index) == culprit)
        else {
            return Some(FailureEvidence::of_conflict(first, operations, objects));
        };
        Some(match contradicted.and_then(self.operation) {
            Some(change) => FailureEvidence::of_change(Some(change), None, wrong, objects),
            None => FailureEvidence::new(Some(first), wrong, objects),
        })
    }

    /// Returns the steps of the proof, followed by their meaning, hints at recording mistakes and the name of the
    /// anomaly.
    fn sentences(&self, anomaly: &Anomaly, promise: &Promise) -> Vec<String> {
        let mut sentences = self.proof_steps(anomaly);
        // Most models also forbid what a weaker level does. Only their own anomalies are explained by their rule.
        if let Criterion::Model(model) = promise.criterion
            && !anomaly.kind.is_impossible_read()
            && !model.weaker_level().is_some_and(|level| level.implies(anomaly.rules_out))
        {
            sentences.push(format!(
                "In short: {} promises that {}.",
                promise.name,
                model.promise()
            ));
            sentences.push(format!("For reference: this anomaly is known as {}.", anomaly.name()));
            return sentences;
        }

        sentences.push(meaning::conclusion(anomaly));
        // If a value of a failed transaction was read, the transaction may have committed after all.
        if let Proof::Access { other: Some(writer), .. } = anomaly.proof
            && (self.operation)(writer).is_some_and(failed)
        {
            sentences.push(FAILED.to_owned());
        }
        sentences.extend(self.spelling(anomaly));

        let name = anomaly.name();
        let level = anomaly.rules_out;
        sentences.push(format!(
            "For reference: this anomaly is known as {name}, and the weakest isolation level that forbids it is {level}."
        ));
        sentences
    }

    /// Returns the checker's sentences on an anomaly, made more precise where the operations allow it.
    fn proof_steps(&self, anomaly: &Anomaly) -> Vec<String> {
        let number = |txn| number(anomaly, txn);
        let mut sentences = self.cases.explain(
            anomaly,
            &transactions::Names {
                data_type: self.data_type,
                transaction: &number,
                key: &|key| key_words(self.names.key_text(key)),
                value: &|_, value| self.names.value_text(value),
            },
        );

        if let (DataType::List, Proof::Cycle(steps)) = (self.data_type, &anomaly.proof) {
            for (sentence, step) in sentences.iter_mut().zip(steps) {
                if let Some(evidence) = self.unseen_append(anomaly, step, &number) {
                    *sentence = evidence;
                }
            }
        }

        // The value may have been written to another key.
        if anomaly.kind == AnomalyKind::UnwrittenValue
            && let Some(sentence) = sentences.first_mut()
        {
            *sentence = format!("{} to that key.", sentence.trim_end_matches('.'));
        }
        sentences
    }

    /// Explains a write-write dependency by a read that saw the first append but not the second. If
    /// the second append was lost, this order contradicts real time, so the explanation must name
    /// the read.
    fn unseen_append(
        &self,
        anomaly: &Anomaly,
        step: &Step,
        number: &dyn Fn(TxnId) -> String,
    ) -> Option<String> {
        let Reason::Write { key, earlier, later } = step.reason else { return None };
        let key = self.names.key_text(key);
        let [earlier, later] = [earlier, later].map(|value| self.names.value_text(value));

        // A read is `["r", key, list]`.
        let is_evidence = |read: &Value| {
            let Some(list) = read[2].as_array() else { return false };
            let shows = |text: &str| list.iter().any(|element| value_text(element) == text);
            read[0] == "r" && key_text(&read[1]) == key && shows(&earlier) && !shows(&later)
        };
        let steps_of = |txn| {
            let operation = (self.operation)(txn)?;
            let (answer, _) = answer_and_end(operation)?;
            answer.as_array()
        };
        let has_evidence =
            |txn: &TxnId| steps_of(*txn).is_some_and(|steps| steps.iter().any(is_evidence));
        let reader = anomaly.transactions.iter().copied().find(has_evidence)?;

        let [reader, from, to] = [reader, step.from, step.to].map(number);
        let key = key_words(key);
        Some(format!(
            "{reader} read {key} with {from}'s {earlier} but without {to}'s {later}, so {from} must be ordered before {to}."
        ))
    }

    /// Returns a hint if a value may look unwritten only because the recorder spells the value or
    /// its key in two ways.
    fn spelling(&self, anomaly: &Anomaly) -> Option<String> {
        let (AnomalyKind::UnwrittenValue, Proof::Access { key, value, .. }) =
            (anomaly.kind, &anomaly.proof)
        else {
            return None;
        };
        let key = self.names.key_text(*key);
        let value = self.names.value_text((*value)?);
        let other_key = decode::other_spelling(key);
        let other_value = decode::other_spelling(&value);
        let difference = if self.names.has_key(&other_key) {
            format!("{key} and {other_key} are different keys")
        } else if other_value.parse::<i64>().is_ok() {
            format!("{value} and {other_value} are different values")
        } else {
            return None;
        };
        Some(format!("{difference}. Does the client record reads and writes in the same way?"))
    }

    /// Describes the transactions of a proof. Also returns the operation of the last one that has a marked read.
    pub(super) fn descriptions(
        &self,
        transactions: &[TxnId],
        focus: &Focus,
    ) -> (Vec<String>, Option<u64>) {
        let mut texts = Vec::new();
        let mut marked = None;
        for txn in transactions {
            let Some(operation) = (self.operation)(*txn) else { continue };
            let (text, is_marked) = focus.describe(self.data_type, *txn, operation);
            texts.push(format!("T{}  {text}", texts.len() + 1));
            marked = is_marked.then_some(operation.index).or(marked);
        }
        (texts, marked)
    }

    fn cycle(&self, proof: &Proof) -> Vec<Dependency> {
        let Proof::Cycle(steps) = proof else { return Vec::new() };
        let index = |txn| (self.operation)(txn).map(|operation| operation.index);
        let dependency = |step: &Step| {
            let name = |kind, key| format!("{kind} {}", self.names.key_text(key));
            let why = match &step.reason {
                Reason::Write { key, .. } => name("ww", *key),
                Reason::Read { key, .. } => name("wr", *key),
                Reason::Overwrite { key, .. } => name("rw", *key),
                Reason::Process => "process".to_owned(),
                Reason::RealTime => "real time".to_owned(),
            };
            Some(Dependency { from: index(step.from)?, to: index(step.to)?, why })
        };
        steps.iter().filter_map(dependency).collect()
    }
}

/// Returns the name of a transaction in the proof of an anomaly, such as `T2`.
fn number(anomaly: &Anomaly, txn: TxnId) -> String {
    let place = anomaly.transactions.binary_search(&txn);
    place.map_or("another transaction".to_owned(), |place| format!("T{}", place + 1))
}

#[cfg(test)]
mod tests {
    use crate::promise::tests::{Line, judge};

    #[test]
    fn the_read_that_lacks_an_append_is_named() {
        let first = r#"[["append","x",1],["append","y",2]]"#;
        let second = r#"[["append","x",3],["append","y",4]]"#;
        let read = Line::Ok(
            "txn",
            r#"[["r","x",null],["r","y",null]]"#,
            r#"[["r","x",[1,3]],["r","y",[4]]]"#,
        );
        let verdict = judge(
            "append",
            &[Line::Ok("txn", first, first), Line::Ok("txn", second, second), read],
        );
        assert!(
            verdict.contains(
                "T3 read key y with T2's 4 but without T1's 2, so T2 must be ordered before T1."
            ),
            "{verdict}"
        );
    }
}
