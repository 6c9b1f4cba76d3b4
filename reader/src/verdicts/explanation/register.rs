//! Recognises stale reads, lost writes and conflicting compare-and-sets.

use super::proof::{Diagnosis, Proof, answer, has_failed, observed, precedes, shown, written};
use super::{Recording, WrongAnswer};
use history::Operation;
use serde_json::Value;

/// How many earlier operations are searched for the latest value of a key.
const SEARCHED: usize = 50_000;

/// Recognises a wrongly refused compare-and-set, a value that no write explains, a conflict or a stale read.
pub(super) fn diagnose(proof: &Proof<'_>, recording: &Recording<'_>) -> Option<Diagnosis> {
    let Some(seen) = observed(proof.culprit) else { return refusal(proof, recording) };
    let wrong_answer = describe_answer(proof, seen);
    let on_key = proof.others.iter().copied().filter(|other| other.key == proof.culprit.key);
    let writers = on_key.filter(|other| written(other) == Some(seen));
    let (failed, sources): (Vec<_>, Vec<_>) = writers.partition(|writer| has_failed(writer));
    let initial = proof.violation.steps.first().map(|step| step.before.as_str());
    let is_initial = seen.is_null() || initial == Some(&history::value_text(seen));
    // How often the key may have got the value: by a write that did not fail, or as its initial value.
    let origins = sources.len() + usize::from(is_initial);
    if origins == 0 {
        let why = match failed.is_empty() {
            true => "which no write explains",
            false => "although the write of that value had failed",
        };
        return Some(Diagnosis::new(format!("{wrong_answer}, {why}")));
    }
    if origins == 1
        && let Some(diagnosis) = conflict(proof, seen)
    {
        return Some(diagnosis);
    }
    stale(proof, seen, &sources, &wrong_answer, recording)
}

/// Returns a clause that says how the culprit found the value `seen`, such as "n2 returned 3".
fn describe_answer(proof: &Proof<'_>, seen: &Value) -> String {
    let node = proof.node();
    let value = shown(seen);
    match proof.culprit.f.as_str() {
        "read" if seen.is_null() => format!("{node} returned no value{}", proof.key(" for ")),
        "read" => format!("{node} returned {value}{}", proof.key(" for ")),
        _ => format!("{node} accepted a compare-and-set{} from {value}", proof.key(" of ")),
    }
}

/// Recognises a stale read of `seen`, or a lost write. `sources` are the writes of that value.
///
/// `wrong_answer` is a clause such as "n2 returned 3". Returns `None` unless an operation before the read wrote or saw another
/// value.
fn stale(
    proof: &Proof<'_>,
    seen: &Value,
    sources: &[&Operation],
    wrong_answer: &str,
    recording: &Recording<'_>,
) -> Option<Diagnosis> {
    let (missed, new_value) = proof.before().find_map(|other| {
        let value = written(other).or_else(|| observed(other)).filter(|value| *value != seen)?;
        Some((other, value))
    })?;
    let value = if new_value.is_null() { "no value".to_owned() } else { shown(new_value) };
    let headline = match missed.f.as_str() {
        "read" => format!("{wrong_answer} after an earlier read had returned {value}"),
        _ if new_value.is_null() => {
            format!("{wrong_answer} after its deletion had been acknowledged")
        }
        _ => format!("{wrong_answer} after {value} had been acknowledged"),
    };
    let mut diagnosis = Diagnosis { contradicted: Some(missed.index), ..Diagnosis::new(headline) };
    // The short proof needs all writes of the old value to precede `missed`. Otherwise one of them could have
    // taken effect after `missed`.
    if sources.iter().all(|source| precedes(source, missed)) {
        add_short_proof(&mut diagnosis, proof, seen, sources, missed);
    }
    name_loss(&mut diagnosis, proof, missed, wrong_answer, recording);
    Some(diagnosis)
}

/// Says in the headline that the `change` is lost, if there is evidence of that.
fn name_loss(
    diagnosis: &mut Diagnosis,
    proof: &Proof<'_>,
    change: &Operation,
    wrong_answer: &str,
    recording: &Recording<'_>,
) {
    if !WrongAnswer::of(proof.violation, recording.answers).is_some_and(WrongAnswer::is_loss) {
        return;
    }
    let Some(value) = written(change).or_else(|| observed(change)) else { return };
    let subject = match (change.f.as_str(), value.is_null()) {
        ("read", true) => "A delete that a read had seen".to_owned(),
        ("read", false) => format!("The value {}, which a read had returned,", shown(value)),
        (_, true) => "An acknowledged delete".to_owned(),
        (_, false) => format!("The acknowledged write of {}", shown(value)),
    };
    diagnosis.headline = format!("{subject} is lost: {wrong_answer}");
}

/// Adds the proof that `seen` was stale: its writes (`sources`) preceded `missed`, which preceded the culprit. Marks all
/// other operations as unneeded.
fn add_short_proof(
    diagnosis: &mut Diagnosis,
    proof: &Proof<'_>,
    seen: &Value,
    sources: &[&Operation],
    missed: &Operation,
) {
    let old = shown(seen);
    let (objection, restored) = match seen {
        Value::Null => ("the key had a value by then".to_owned(), "deleted the key".to_owned()),
        _ => (format!("{old} was no longer the value"), format!("wrote {old} again")),
    };
    let source_order = sources.last().map(|source| {
        format!("{} had finished before {} began.", proof.name(source), proof.name(missed))
    });
    let f = &proof.culprit.f;
    let last = format!("Nothing {restored} in between, so the {f} must not find {old}.");
    diagnosis.objection = Some(objection);
    diagnosis.reasons = source_order.into_iter().chain([proof.precedence(missed), last]).collect();
    for other in &proof.others {
        let is_needed =
            other.index == missed.index || sources.iter().any(|source| source.index == other.index);
        if !is_needed {
            diagnosis.unneeded.push(other.index);
        }
    }
}

/// Recognises a compare-and-set that was refused, although it expected the value of the only other operation.
fn refusal(proof: &Proof<'_>, recording: &Recording<'_>) -> Option<Diagnosis> {
    let culprit = proof.culprit;
    let [write] = &proof.others[..] else { return None };
    if culprit.f != "cas" || !has_failed(culprit) {
        return None;
    }
    let expected = culprit.input.get(0)?;
    // `write` is the only other operation, so `before` yields it if it succeeded before the cas began.
    let had_to_match =
        written(write) == Some(expected) && !expected.is_null() && proof.before().next().is_some();
    if !had_to_match {
        return None;
    }
    let value = shown(expected);
    let wrong_answer =
        format!("{} refused a compare-and-set{} from {value}", proof.node(), proof.key(" of "));
    let unchanged = format!("Nothing changed the key in between, so the cas must find {value}.");
    let mut diagnosis = Diagnosis {
        contradicted: Some(write.index),
        objection: Some(format!("the value had to be {value}")),
        reasons: vec![proof.precedence(write), unchanged],
        ..Diagnosis::new(format!("{wrong_answer} after {value} had been acknowledged"))
    };
    name_loss(&mut diagnosis, proof, write, &wrong_answer, recording);
    Some(diagnosis)
}

/// Recognises two successful compare-and-sets that both expected a value that the key held only once.
fn conflict(proof: &Proof<'_>, seen: &Value) -> Option<Diagnosis> {
    let replaces = |operation: &Operation| {
        observed(operation) == Some(seen) && written(operation).is_some_and(|new| new != seen)
    };
    let rival = proof.others.iter().find(|other| replaces(other) && replaces(proof.culprit))?;
    let old = shown(seen);
    let key = proof.key(" of ");
    Some(Diagnosis {
        objection: Some(format!("only one of the two can have found {old}")),
        reasons: vec![
            format!("A compare-and-set (cas) from {old} succeeds only while the value is {old}."),
            format!("{} and {} both succeeded.", proof.name(rival), proof.name(proof.culprit)),
            format!("Whichever came first replaced {old}, so the other had to fail."),
        ],
        ..Diagnosis::new(format!("Two compare-and-sets{key} both succeeded in replacing {old}"))
    })
}

/// Names the last change acknowledged before the culprit began, if the counterexample omits that change.
pub(super) fn latest_value(proof: &Proof<'_>, all: &[Operation]) -> Option<String> {
    let culprit = proof.culprit;
    let earlier = &all[..all.partition_point(|operation| operation.index < culprit.index)];
    let on_key =
        earlier.iter().rev().take(SEARCHED).filter(|operation| operation.key == culprit.key);
    let acknowledged =
        on_key.filter(|operation| answer(operation).is_some() && precedes(operation, culprit));
    let changes = acknowledged.filter_map(|operation| Some((operation, written(operation)?)));
    let (latest, value) = changes.max_by_key(|(change, _)| change.end)?;
    let is_in_proof = proof.others.iter().any(|other| other.index == latest.index);
    if is_in_proof {
        return None;
    }
    let change = if value.is_null() {
        "a delete".to_owned()
    } else {
        format!("the write of {}", shown(value))
    };
    Some(format!("The proof does not need the last acknowledged change, {change}."))
}
