//! Recognises an answer with a value that was only ever stored in another key.

use super::proof::{Diagnosis, Proof, answer, shown};
use history::Operation;
use records::values::text::label;
use serde_json::Value;
use std::collections::HashMap;

/// Recognises a read or dequeue that returned a value that clients stored in exactly one key, but not in this one.
///
/// This applies only if the answer is wrong by itself, whatever the other operations on its key did.
pub(super) fn diagnose(proof: &Proof<'_>, history: &[Operation]) -> Option<Diagnosis> {
    let Proof { culprit, violation, others } = proof;
    // `earlier` is set if the proof also rests on operations that the counterexample leaves out.
    let is_wrong_by_itself =
        others.iter().all(|other| other.key != culprit.key) && violation.earlier.is_none();
    if !is_wrong_by_itself || !matches!(culprit.f.as_str(), "read" | "dequeue") {
        return None;
    }
    let seen = answer(culprit)?;
    let values = seen.as_array().map_or(std::slice::from_ref(seen), Vec::as_slice);
    let (value, home) = foreign_value(values, culprit.key.as_deref(), history)?;
    let value = shown(value);
    let home = label(home, 36);
    let node = proof.node();
    let key = proof.key("key ");
    Some(Diagnosis {
        objection: Some(format!("{value} belongs to key {home}")),
        reasons: vec![format!("Clients stored {value} only in key {home}, and never in {key}.")],
        ..Diagnosis::new(format!(
            "{node} returned {value} for {key}, a value that came from another key, {home}"
        ))
    })
}

/// Finds the first of `values` that clients stored in a single key other than `own_key`. Returns it with that key.
fn foreign_value<'a>(
    values: &'a [Value],
    own_key: Option<&str>,
    history: &'a [Operation],
) -> Option<(&'a Value, &'a str)> {
    // For each value that was seen, the keys in which clients stored it.
    let mut keys: HashMap<&Value, Vec<&str>> =
        values.iter().map(|value| (value, Vec::new())).collect();
    for operation in history {
        if let Some(keys) = stored(operation).and_then(|value| keys.get_mut(value)) {
            keys.extend(operation.key.as_deref());
        }
    }
    for value in values.iter().filter(|value| !value.is_null()) {
        let Some((home, rest)) = keys[value].split_first() else { continue };
        let has_single_key = rest.iter().all(|key| key == home);
        if has_single_key && Some(*home) != own_key {
            return Some((value, *home));
        }
    }
    None
}

/// Returns the value that an operation asks to store.
fn stored(operation: &Operation) -> Option<&Value> {
    match operation.f.as_str() {
        "write" | "add" | "enqueue" => Some(&operation.input),
        "cas" => operation.input.get(1),
        _ => None,
    }
}
