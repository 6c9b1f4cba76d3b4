//! Reduces a history to the transactions that prove a violation.
//!
//! The reads of these transactions may return values written by omitted transactions. Such values
//! would look unwritten, which is a different violation. So they are removed: a list read loses the
//! element, and a register read is dropped. Removing a transaction together with its values
//! preserves legality, so an illegal excerpt proves that the original history is illegal.

use super::decode::{self, Access, full_key};
use crate::Datum;
use crate::promise::select;
use checker::transactions::DataType;
use history::{History, Operation, Outcome, key_text};
use serde_json::Value;
use std::collections::{BTreeSet, HashSet};

/// Returns the operations with these indexes as a history of their own.
///
/// Their reads lose the values that only omitted operations wrote.
pub(super) fn excerpt(
    data_type: DataType,
    history: &History,
    operations: &BTreeSet<u64>,
) -> Option<History> {
    let mut part = select(history, |operation| operations.contains(&operation.index));
    let read_by =
        |operations: &[Operation]| values(data_type, operations, /* written */ false);
    let written_by =
        |operations: &[Operation]| values(data_type, operations, /* written */ true);
    let read_in_part = read_by(&part.operations);
    let written_in_part = written_by(&part.operations);
    let mut removed = HashSet::new();
    for operation in &history.operations {
        if !operations.contains(&operation.index) {
            let written = written_by(std::slice::from_ref(operation));
            removed.extend(written.into_iter().filter(|value| read_in_part.contains(value)));
        }
    }
    // A value stays if a kept operation wrote it too.
    removed.retain(|value| !written_in_part.contains(value));
    part.operations.retain_mut(|operation| strip(data_type, operation, &removed));
    Some(part)
}

/// A value with its key.
pub(super) type KeyValue = (String, Datum);

/// Returns the values that the operations wrote (if `written`) or read (otherwise).
fn values(data_type: DataType, operations: &[Operation], written: bool) -> HashSet<KeyValue> {
    let mut found = HashSet::new();
    for operation in operations {
        let Ok(transaction) = decode::transaction(data_type, operation) else { continue };
        for (key, access) in transaction.accesses {
            let values = match access {
                Access::Write(value) if written => vec![value],
                Access::Read(Some(values)) if !written => values,
                _ => continue,
            };
            let key = full_key(operation.key.as_deref(), &key);
            found.extend(values.into_iter().map(|value| (key.to_string(), value)));
        }
    }
    found
}

/// Strips the `removed` values from an operation's reads and writes. Returns false if the operation was a single
/// access and must be dropped.
pub(super) fn strip(
    data_type: DataType,
    operation: &mut Operation,
    removed: &HashSet<KeyValue>,
) -> bool {
    let is_removed = |key: &str, value: &Value| {
        let key = full_key(operation.key.as_deref(), key).into_owned();
        Datum::from_json(value).is_some_and(|value| removed.contains(&(key, value)))
    };
    let mut answer = match &mut operation.outcome {
        Outcome::Ok { value, .. } => Some(value),
        _ => None,
    };
    if operation.f != "txn" && !decode::is_list_of_micros(&operation.input) {
        let value = if operation.f == "read" { answer } else { Some(&mut operation.input) };
        let key = operation.key.as_deref().unwrap_or_default();
        return !value.is_some_and(|value| is_removed(key, value));
    }

    let Value::Array(asked) = &mut operation.input else { return true };
    let mut answered = answer.take().and_then(Value::as_array_mut);
    let mut kept = Vec::with_capacity(asked.len());
    for (place, micro) in asked.iter().enumerate() {
        kept.push(match answered.as_mut().and_then(|answered| answered.get_mut(place)) {
            _ if micro[0] != "r" => !is_removed(&key_text(&micro[1]), &micro[2]),
            Some(read) => strip_micro(data_type, read, &is_removed),
            None => true,
        });
    }

    // A dropped step leaves the request too, because the answer must repeat the request.
    for micros in answered.into_iter().chain([asked]) {
        let mut kept = kept.iter();
        micros.retain(|_| kept.next().copied().unwrap_or(true));
    }
    true
}

/// Strips the removed elements from a read of a list, `["r", key, elements]`. Returns false for a read of a register
/// that returned a removed value, and must be dropped.
fn strip_micro(
    data_type: DataType,
    micro: &mut Value,
    is_removed: &dyn Fn(&str, &Value) -> bool,
) -> bool {
    let is_read = micro.get(0).is_some_and(|f| f == "r");
    let key = micro.get(1).map(key_text).unwrap_or_default();
    match micro.get_mut(2) {
        Some(Value::Array(items)) if is_read && data_type == DataType::List => {
            items.retain(|item| !is_removed(&key, item));
            true
        }
        Some(value) if is_read => !is_removed(&key, value),
        _ => true,
    }
}
