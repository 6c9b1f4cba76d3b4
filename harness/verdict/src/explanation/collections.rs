//! Recognises lost, repeated and reordered items of queues, growing sets and broadcasts.

use super::proof::{Diagnosis, Proof, answer, has_failed, precedes, shown};
use history::Operation;
use serde_json::Value;
use workloads::Object;

pub(super) fn diagnose(proof: &Proof<'_>, object: Object) -> Option<Diagnosis> {
    let seen = answer(proof.culprit)?;
    match (object, proof.culprit.f.as_str()) {
        (Object::Queue | Object::UnorderedQueue, "dequeue") => refused(proof, seen)
            .or_else(|| invented(proof, seen))
            .or_else(|| repeated(proof, seen))
            .or_else(|| skipped(proof, seen)),
        (Object::GrowingSet, "read") | (_, "drain") => missing(proof, seen.as_array()?),
        _ => None,
    }
}

fn dequeues(operation: &Operation, item: &Value) -> bool {
    operation.f == "dequeue" && answer(operation) == Some(item)
}

fn enqueues(operation: &Operation, item: &Value) -> bool {
    operation.f == "enqueue" && operation.input == *item
}

/// Recognises an item whose enqueue had failed.
fn refused(proof: &Proof<'_>, item: &Value) -> Option<Diagnosis> {
    let [enqueue] = proof.others[..] else { return None };
    if !enqueues(enqueue, item) || !has_failed(enqueue) {
        return None;
    }
    let did =
        format!("{} handed out item {} of the queue{}", proof.node(), shown(item), proof.key(" "));
    Some(Diagnosis {
        contradicted: precedes(enqueue, proof.culprit).then_some(enqueue.index),
        objection: Some("a failed enqueue must have no effect".to_owned()),
        reasons: own_words(proof, [format!("No other operation enqueued {}.", shown(item))]),
        ..Diagnosis::new(format!("{did}, although its enqueue had failed"))
    })
}

/// Recognises an item that no operation had enqueued.
fn invented(proof: &Proof<'_>, item: &Value) -> Option<Diagnosis> {
    let is_alone = proof.others.is_empty() && proof.violation.earlier.is_none();
    if !is_alone || item.is_null() || proof.violation.blocked.is_empty() {
        return None;
    }
    let item = shown(item);
    let did = format!("{} handed out item {item} of the queue{}", proof.node(), proof.key(" "));
    Some(Diagnosis {
        objection: Some(format!("{item} was never enqueued")),
        reasons: vec![format!("No enqueue of {item} can have happened before this answer.")],
        ..Diagnosis::new(format!("{did}, which nobody had enqueued"))
    })
}

/// Recognises an item that was enqueued once and dequeued twice.
fn repeated(proof: &Proof<'_>, item: &Value) -> Option<Diagnosis> {
    let first = proof.others.iter().find(|other| dequeues(other, item))?;
    let is_unique = proof.others.iter().filter(|other| enqueues(other, item)).count() == 1;
    let item = shown(item);
    let receiver = first.process;
    let other = proof.culprit.process;
    is_unique.then(|| Diagnosis {
        objection: Some(format!("{receiver} received {item} too")),
        reasons: vec![format!(
            "Item {item} was enqueued once, but {receiver} and {other} dequeued it."
        )],
        ..Diagnosis::new(format!("The queue{} handed out item {item} twice", proof.key(" ")))
    })
}

/// Recognises a dequeue that skipped a waiting item, returning either nothing or a later item.
fn skipped(proof: &Proof<'_>, seen: &Value) -> Option<Diagnosis> {
    let enqueue_of_seen = proof.others.iter().find(|other| enqueues(other, seen));
    let is_earlier =
        |other| seen.is_null() || enqueue_of_seen.is_some_and(|enqueue| precedes(other, enqueue));
    let waiting = proof
        .before()
        .find(|other| other.f == "enqueue" && is_earlier(other) && stays(proof, &other.input))?;
    let node = proof.node();
    let key = proof.key(" ");
    let item = shown(&waiting.input);
    if seen.is_null() {
        let did = format!("{node} said that the queue{key} was empty");
        return Some(absence(proof, waiting, format!("{did} after item {item} had been enqueued")));
    }
    let did = format!("{node} handed out item {} of the queue{key}", shown(seen));
    let later = proof.name(enqueue_of_seen?);
    let order = format!("{} had finished before {later} began.", proof.name(waiting));
    let stays = format!("No dequeue had taken {item} when this answer came.");
    Some(Diagnosis {
        objection: Some(format!("{item} had to come out first")),
        reasons: own_words(proof, [order, stays]),
        ..Diagnosis::new(format!("{did} before the older item {item}"))
    })
}

/// Recognises a read of the whole collection that lacks an acknowledged item.
fn missing(proof: &Proof<'_>, items: &[Value]) -> Option<Diagnosis> {
    let mut adds =
        proof.before().filter(|other| matches!(other.f.as_str(), "add" | "broadcast" | "enqueue"));
    let lost = adds.find(|add| !items.contains(&add.input) && stays(proof, &add.input))?;
    let node = proof.node();
    let key = proof.key(" ");
    let item = shown(&lost.input);
    let headline = match lost.f.as_str() {
        "broadcast" => format!(
            "{node} lacked message {item} at the end, although its broadcast had been acknowledged"
        ),
        "enqueue" => {
            format!("{node} drained the queue{key} without item {item}, which had been enqueued")
        }
        _ => format!(
            "{node} returned the set{key} without {item}, although its add was acknowledged"
        ),
    };
    Some(absence(proof, lost, headline))
}

/// Returns whether `item` must still be present: no operation of the counterexample can have removed it before the
/// culprit ended.
fn stays(proof: &Proof<'_>, item: &Value) -> bool {
    let mut in_time = proof.others.iter().filter(|other| !precedes(proof.culprit, other));
    !in_time.any(|other| match other.f.as_str() {
        "dequeue" => answer(other).is_none_or(|taken| taken == item),
        f => f == "drain",
    })
}

/// Returns the diagnosis of an answer that lacks the item of `added`.
fn absence(proof: &Proof<'_>, added: &Operation, headline: String) -> Diagnosis {
    let item = shown(&added.input);
    let still = format!("Nothing removed {item} in between, so it must still be there.");
    Diagnosis {
        contradicted: Some(added.index),
        objection: Some(format!("{item} is missing")),
        reasons: own_words(proof, [proof.precedence(added), still]),
        ..Diagnosis::new(headline)
    }
}

/// Returns the `reasons` that replace those of the search. Workloads that promise no legal order have their own.
fn own_words(proof: &Proof<'_>, reasons: impl Into<Vec<String>>) -> Vec<String> {
    if proof.violation.blocked.is_empty() { Vec::new() } else { reasons.into() }
}
