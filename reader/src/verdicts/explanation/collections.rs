//! Recognises lost, repeated and reordered items of queues, sets and broadcasts.

use super::proof::{Diagnosis, Proof, answer, has_failed, precedes, shown};
use history::Operation;
use serde_json::Value;
use workloads::Object;

pub(super) fn diagnose(proof: &Proof<'_>, object: Object) -> Option<Diagnosis> {
    let seen = answer(proof.culprit)?;
    match (object, proof.culprit.f.as_str()) {
        (Object::Queue | Object::UnorderedQueue, "dequeue") => {
            refused(proof, seen).or_else(|| repeated(proof, seen)).or_else(|| skipped(proof, seen))
        }
        (Object::Set | Object::GrowingSet, "read") | (_, "drain") => {
            let items = seen.as_array()?;
            missing(proof, items).or_else(|| returned(proof, items))
        }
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
        ..Diagnosis::new(format!("{did}, although its enqueue had failed"))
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
    let objection = Some(format!("{item} had to come out first"));
    Some(Diagnosis { objection, ..Diagnosis::new(format!("{did} before the older item {item}")) })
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
            "{node} returned the set{key} without {item} after adding it had been acknowledged"
        ),
    };
    Some(absence(proof, lost, headline))
}

/// Recognises a read of a set that has an element although all its adds preceded an acknowledged remove.
fn returned(proof: &Proof<'_>, items: &[Value]) -> Option<Diagnosis> {
    let is_final = |remove: &&Operation| {
        let mut adds =
            proof.others.iter().filter(|add| add.f == "add" && add.input == remove.input);
        adds.all(|add| precedes(add, remove))
    };
    let removes = proof.before().filter(|other| other.f == "remove");
    let remove = removes.filter(is_final).find(|remove| items.contains(&remove.input))?;
    let item = shown(&remove.input);
    let did = format!("{} returned the set{} with {item}", proof.node(), proof.key(" "));
    let stays_away = format!("Nothing added {item} again in between, so it must not be there.");
    Some(Diagnosis {
        contradicted: Some(remove.index),
        objection: Some(format!("{item} had been removed")),
        reasons: vec![proof.precedence(remove), stays_away],
        ..Diagnosis::new(format!("{did} after removing it had been acknowledged"))
    })
}

/// Returns whether `item` must still be present: no operation of the counterexample can have removed it before the
/// culprit ended.
fn stays(proof: &Proof<'_>, item: &Value) -> bool {
    let mut in_time = proof.others.iter().filter(|other| !precedes(proof.culprit, other));
    !in_time.any(|other| match other.f.as_str() {
        "remove" => other.input == *item,
        "dequeue" => answer(other).is_none_or(|taken| taken == item),
        f => f == "drain",
    })
}

/// Returns the diagnosis of an answer that lacks the item of `added`.
fn absence(proof: &Proof<'_>, added: &Operation, headline: String) -> Diagnosis {
    let item = shown(&added.input);
    let still = format!("Nothing removed {item} in between, so it must still be there.");
    // Workloads that do not promise a legal order already explain the loss in one sentence.
    let has_order = !proof.violation.steps.is_empty();
    Diagnosis {
        contradicted: Some(added.index),
        objection: Some(format!("{item} is missing")),
        reasons: if has_order { vec![proof.precedence(added), still] } else { Vec::new() },
        ..Diagnosis::new(headline)
    }
}
