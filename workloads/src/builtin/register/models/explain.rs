//! Tells an anomaly of registers in sentences about the user's own operations.

use super::collect::{Collected, found, stored};
use crate::promise::{
    direct_violation, explain_failure, failed, process_and_node, shortened, truncated,
};
use crate::{AnomalySummary, FailureEvidence, Rule, TransactionProof};
use checker::Violation;
use checker::registers::{Anomaly, AnomalyKind, Link, Step};
use history::Operation;
use serde_json::Value;
use std::collections::HashSet;

/// How many cases of a proof are told.
const MAX_CASES: usize = 6;

pub(super) fn rule(anomaly: &Anomaly) -> Rule {
    match anomaly.kind {
        AnomalyKind::Unwritten | AnomalyKind::Premature => Rule::UnwrittenValue,
        AnomalyKind::Stale => Rule::ReplacedValue,
        AnomalyKind::Lost => Rule::LostWrite,
        AnomalyKind::Diverged => Rule::Diverged,
        _ => Rule::NoCommonOrder,
    }
}

/// Converts an anomaly to a violation, with a description of each operation and a summary.
pub(super) fn violation(
    collected: &Collected<'_>,
    anomaly: &Anomaly,
) -> (Violation, TransactionProof, AnomalySummary) {
    let at = |place: u32| collected.recorded[place as usize];
    let mut operations = Vec::from_iter(anomaly.operations.iter().copied().map(at));
    let read = anomaly.read.map(at);
    let other = anomaly.other.map(at);
    let key = &operations[0].key;
    let words =
        Words { collected, names_keys: operations.iter().any(|operation| operation.key != *key) };

    let (headline, objection, mut sentences) = match (read, other) {
        (Some(read), Some(other)) => words.contradiction(anomaly, read, other),
        // A "read" that failed is a refused compare-and-set.
        (Some(read), None) if failed(read) => groundless_refusal(read),
        (Some(read), None) => {
            let is_source = |write: &&Operation| {
                failed(write) && write.key == read.key && stored(write) == found(read)
            };
            let failed_write = collected.history.operations.iter().find(is_source);
            operations.extend(failed_write);
            words.unwritten(read, failed_write)
        }
        (None, _) => words.cycles(anomaly),
    };
    if anomaly.has_other_sources {
        let has_refusal = anomaly.operations.iter().any(|place| failed(at(*place)));
        sentences.push(other_sources_remark(has_refusal).to_owned());
    }

    operations.sort_by_key(|operation| operation.index);
    let indexes = operations.iter().map(|operation| operation.index).collect();
    let violation = Violation {
        key: if words.names_keys { None } else { key.as_ref().map(ToString::to_string) },
        // `exact` claims that the counterexample is minimal.
        exact: operations.len() <= 3,
        ..direct_violation(rule(anomaly).code(), indexes, sentences.clone())
    };
    let rows = operations.iter().map(|operation| words.action(operation)).collect();

    let culprit = read.map(|read| read.index);
    let contradicted = match (read, other) {
        (Some(read), Some(other)) if other.end.is_some_and(|end| end < read.start) => {
            Some(other.index)
        }
        _ => None,
    };
    let objects = Vec::from_iter(violation.key.iter().map(|key| format!("key {key}")));
    let evidence = match read {
        Some(read) => {
            FailureEvidence::of_change(other.or(operations.first().copied()), None, read, objects)
        }
        None => FailureEvidence::of_conflict(operations[0], operations.iter().copied(), objects),
    };
    let summary = AnomalySummary {
        evidence,
        name: None,
        headline,
        culprit,
        contradicted,
        objection: objection.to_owned(),
        reasons: Vec::new(),
        keys: Vec::new(),
        sentences,
    };
    (violation, TransactionProof { operations: rows, cycle: Vec::new() }, summary)
}

/// Tells of a compare-and-set that was refused, although its key always held the expected value.
fn groundless_refusal(cas: &Operation) -> Story {
    let headline = format!("{}, although the key never had another value", reading(cas));
    let expected = text(found(cas));
    let sentence = format!("{expected} is the initial value, and no operation wrote another.");
    (headline, "the key had the expected value", vec![sentence])
}

/// Says that a proof also holds if its operations saw other writes than it assumes.
fn other_sources_remark(has_refusal: bool) -> &'static str {
    if has_refusal {
        "A refused compare-and-set does not show which value it found. The promise is also broken with each other write that it may have seen."
    } else {
        "Some values were written more than once. The promise is also broken if the reads returned the other writes of their values."
    }
}

/// Says why `read` had to know of the operation `other`, as a clause that follows "after". `new` names the value
/// that `other` wrote or found, and `path` leads from `other` to `read`.
fn why_known(read: &Operation, other: &Operation, new: &str, path: &[Step]) -> String {
    let written = if failed(other) { None } else { stored(other) };
    let is_delete = written.is_some_and(Value::is_null);
    let is_own = other.process == read.process;
    let is_by_real_time = matches!(path.last(), Some(Step { link: Link::RealTime, .. }));
    match written {
        Some(_) if is_delete && is_own => "it had deleted the key itself".to_owned(),
        Some(_) if is_delete && is_by_real_time => "its deletion had been acknowledged".to_owned(),
        Some(_) if is_delete => "it had seen an effect of its deletion".to_owned(),
        Some(_) if is_own => format!("it had written {new} itself"),
        None if is_own && failed(other) => "a refusal had shown it a newer value".to_owned(),
        None if is_own => format!("it had read the newer {new}"),
        _ if is_by_real_time => format!("{new} had been acknowledged"),
        _ => format!("it had seen an effect of the newer {new}"),
    }
}

/// Returns the steps of all cases, each once. The paths from several final reads may share steps.
fn distinct_steps(anomaly: &Anomaly) -> Vec<Step> {
    let mut path = anomaly.cases.concat();
    let mut told = HashSet::new();
    path.retain(|step| told.insert((step.from, step.to)));
    path
}

/// A headline, what is wrong with the read in a few words, and the sentences of the proof.
type Story = (String, &'static str, Vec<String>);

struct Words<'a> {
    collected: &'a Collected<'a>,
    names_keys: bool,
}

fn text(value: Option<&Value>) -> String {
    shortened(value.unwrap_or(&Value::Null))
}

fn key(prefix: &str, operation: &Operation) -> String {
    operation
        .key
        .as_ref()
        .map_or(String::new(), |key| format!("{prefix}{}", truncated(key.to_string())))
}

/// Names the value that an operation found. In a proof, only a refused compare-and-set has failed.
fn found_text(read: &Operation) -> String {
    match failed(read) {
        true => format!("what {} found instead of {}", read.process, text(found(read))),
        false => text(found(read)),
    }
}

/// Returns the beginning of a headline: `c1 on n2 read 3 from key x`.
fn reading(read: &Operation) -> String {
    let reader = process_and_node(read);
    let value = text(found(read));
    match failed(read) {
        true => {
            format!("{reader} was refused a compare-and-set from {value}{}", key(" on key ", read))
        }
        false => format!("{reader} read {value}{}", key(" from key ", read)),
    }
}

impl Words<'_> {
    fn action(&self, operation: &Operation) -> String {
        let found = text(found(operation));
        let stored = text(stored(operation));
        let key = if self.names_keys { key(" ", operation) } else { String::new() };
        match operation.f.as_str() {
            "read" => format!("read{key} → {found}"),
            "write" if self.names_keys => format!("write{key} = {stored}"),
            "write" => format!("write {stored}"),
            "cas" if failed(operation) => format!("refused cas{key} {found} → {stored}"),
            "cas" => format!("cas{key} {found} → {stored}"),
            f => format!("{f}{key}"),
        }
    }

    fn name(&self, operation: &Operation) -> String {
        format!("{}'s {}", operation.process, self.action(operation))
    }

    fn ends(&self, step: &Step) -> [&Operation; 2] {
        [step.from, step.to].map(|place| self.collected.recorded[place as usize])
    }

    fn step(&self, step: &Step) -> String {
        let [from, to] = self.ends(step);
        let (first, second) = (self.name(from), self.name(to));
        match step.link {
            Link::Session => format!("{first} came before its {}.", self.action(to)),
            Link::ReadFrom => format!("{first} was seen by {second}."),
            Link::RealTime => format!("{first} had ended before {second} began."),
            Link::Assumed => format!("{first} comes before {second} in this case."),
            _ => format!(
                "{first} must come before {second}, which is newer than {}.",
                found_text(from)
            ),
        }
    }

    /// Tells how `read` contradicts the operation `other`, by the steps that order the two.
    ///
    /// Returns the headline, the short objection to the read, and the sentences of the proof.
    fn contradiction(&self, anomaly: &Anomaly, read: &Operation, other: &Operation) -> Story {
        let what_was_read = reading(read);
        let old = found_text(read);
        let name = self.name(other);
        let path = distinct_steps(anomaly);
        let written = if failed(other) { None } else { stored(other) };
        let new = written.map_or_else(|| found_text(other), shortened);
        let is_delete = written.is_some_and(Value::is_null);

        let (headline, objection, conclusion) = match anomaly.kind {
            AnomalyKind::Premature => (
                format!("{what_was_read} before that value was written"),
                "the write had not begun",
                "Check that all times come from one clock.".to_owned(),
            ),
            AnomalyKind::Diverged => (
                format!("The final reads disagree: {what_was_read}, and {} read {new}", process_and_node(other)),
                "another final read differs",
                "Both values had been written before either read began, and nodes must agree in the end.".to_owned(),
            ),
            AnomalyKind::Lost => (
                match is_delete {
                    true => format!("The acknowledged delete is missing at the end: {what_was_read}"),
                    false => format!("The acknowledged write of {new} is missing at the end: {what_was_read}"),
                },
                "an acknowledged write is missing",
                match anomaly.cases.len() {
                    1 => format!("{name} was acknowledged and is newer than {old}, so the final reads must not return {old}."),
                    _ => format!("{name} was acknowledged and is newer than what each final read returned, so no node has it."),
                },
            ),
            _ => {
                let after = why_known(read, other, &new, &path);
                let change = if is_delete { "the delete" } else { new.as_str() };
                let state = if is_delete { "no value" } else { new.as_str() };
                let conclusion = format!("So {old} is older than {change}, and {} had to find {state} or a newer value.", read.process);
                (format!("{what_was_read} after {after}"), "this value had been replaced", conclusion)
            }
        };

        (headline, objection, path.iter().map(|step| self.step(step)).chain([conclusion]).collect())
    }

    /// Tells of a read whose value nothing stored. `refused` is a failed write of that value.
    fn unwritten(&self, read: &Operation, refused: Option<&Operation>) -> Story {
        let value = text(found(read));
        let first = match refused {
            Some(write) => format!("Only {} has the value {value}.", self.name(write)),
            None => format!(
                "No operation wrote {value}{}, and it is not the initial value.",
                key(" to key ", read)
            ),
        };
        let sentences = [first].into_iter().chain(refused.and_then(explain_failure)).collect();
        (
            format!("{}, which no write explains", reading(read)),
            "no write stored this value",
            sentences,
        )
    }

    /// Tells the cycle of each case, with the order of writes that the case assumes.
    fn cycles(&self, anomaly: &Anomaly) -> Story {
        let assumption = |step: &Step| {
            let [from, to] = self.ends(step);
            let older = match step.link {
                Link::Assumed => text(stored(from)),
                Link::AssumedOverwrite => found_text(from),
                _ => return None,
            };
            Some(format!("{older} took effect{} before {}", key(" on key ", to), text(stored(to))))
        };

        let mut sentences = Vec::new();
        for case in anomaly.cases.iter().take(MAX_CASES) {
            let steps = case.iter().map(|step| self.step(step));
            match &Vec::from_iter(case.iter().filter_map(assumption))[..] {
                [] => sentences.extend(steps),
                assumed => sentences.push(format!(
                    "If {}: {} That is a cycle.",
                    assumed.join(", and "),
                    Vec::from_iter(steps).join(" ")
                )),
            }
        }
        sentences.push(match anomaly.cases.len() {
            1 => "That is a cycle, so no order fits all of this.".to_owned(),
            ..=MAX_CASES => "There is no other case.".to_owned(),
            _ => "The remaining cases have cycles too.".to_owned(),
        });

        let count = anomaly.operations.len();
        let headline =
            format!("No single order of these {count} operations explains what the clients read");
        let no_objection = "";
        (headline, no_objection, sentences)
    }
}
