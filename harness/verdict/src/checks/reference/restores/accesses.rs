//! Reduces the operations of a history to what each did to each key, in the terms of the store.
//!
//! Registers and transactions then look alike. Operations that certainly failed are left out. An operation with an
//! unknown outcome keeps its writes, which may take effect at any later time, but shows nothing.

use super::seconds;
use history::{History, Nanos, Operation, Outcome};
use records::values::text::label;
use serde_json::Value;
use std::collections::BTreeMap;

/// What one operation did to one key. A missing register is `null`.
#[derive(Debug)]
pub(super) struct Access<'a> {
    pub(super) operation: &'a Operation,
    /// The value that the operation found, before it changed the key. A list may end with its own elements.
    pub(super) found: Option<&'a Value>,
    /// The value that the operation left in a register.
    pub(super) written: Option<&'a Value>,
    /// The elements that the operation appended to a list.
    pub(super) appended: Vec<&'a Value>,
}

impl Access<'_> {
    /// Returns when the operation was acknowledged. `None` if its outcome is unknown.
    pub(super) fn acknowledged(&self) -> Option<Nanos> {
        match self.operation.outcome {
            Outcome::Ok { time, .. } => Some(time),
            _ => None,
        }
    }

    /// Returns what the operation did, such as `write of 7 by c2`.
    pub(super) fn name(&self) -> String {
        let process = self.operation.process;
        match (self.written, self.appended.first(), self.found) {
            (Some(Value::Null), ..) => format!("delete by {process}"),
            (Some(value), ..) => format!("write of {} by {process}", shown(value)),
            (_, Some(element), _) => format!("append of {} by {process}", shown(element)),
            (.., None | Some(Value::Null)) => format!("read by {process} that found no value"),
            (.., Some(found)) => format!("read of {} by {process}", shown(found)),
        }
    }

    /// Returns the name with the operation's place in the history.
    pub(super) fn describe(&self) -> String {
        let Operation { index, invoked, .. } = *self.operation;
        let end = self.acknowledged().map_or("outcome unknown".to_owned(), |time| {
            format!("acknowledged at {}", seconds(time))
        });
        format!("{} (operation {index}, invoked at {}, {end})", self.name(), seconds(invoked))
    }
}

/// Returns a value as users see it. Only the end of a long list is shown.
pub(super) fn shown(value: &Value) -> String {
    const MAX_ELEMENTS: usize = 3;
    const MAX_CHARACTERS: usize = 60;
    match value {
        Value::Null => "nothing".to_owned(),
        Value::Array(list) if list.len() > MAX_ELEMENTS => label(
            &format!("[…, {}, {}]", list[list.len() - 2], list[list.len() - 1]),
            MAX_CHARACTERS,
        ),
        _ => label(&value.to_string(), MAX_CHARACTERS),
    }
}

/// The accesses of a history.
#[derive(Debug)]
pub(super) struct Accesses<'a> {
    /// Whether the keys hold lists.
    pub(super) has_lists: bool,
    /// The accesses of each key of the store, in the order of their invocations.
    pub(super) by_key: BTreeMap<String, Vec<Access<'a>>>,
    /// The keys of each operation that has several keys or appends, by its index.
    pub(super) transactions: BTreeMap<u64, Vec<String>>,
}

impl<'a> Accesses<'a> {
    /// Groups the accesses by key, and notes the keys of each transaction that a backup could hold in part.
    pub(super) fn new(history: &'a History) -> Self {
        let has_lists = history.header.workload == "append";
        let mut all = Self { has_lists, by_key: BTreeMap::new(), transactions: BTreeMap::new() };
        for operation in &history.operations {
            let accesses = of_operation(operation);
            let has_failed = matches!(operation.outcome, Outcome::Fail { .. });
            let has_parts =
                accesses.len() > 1 || accesses.values().any(|access| access.appended.len() > 1);
            if has_parts && !has_failed {
                all.transactions.insert(operation.index, accesses.keys().cloned().collect());
            }
            for (key, access) in accesses {
                // A failed operation adds no access, but its key is still listed, so that the key's restored value is checked.
                all.by_key.entry(key).or_default().extend((!has_failed).then_some(access));
            }
        }
        all
    }

    /// Returns what the operation with this index did to a key.
    pub(super) fn find(&self, key: &str, index: u64) -> Option<&Access<'a>> {
        let accesses = self.by_key.get(key)?;
        let place = accesses.binary_search_by_key(&index, |access| access.operation.index).ok()?;
        Some(&accesses[place])
    }
}

/// Returns what an operation did to each of its keys. An operation that is no access to a register is a transaction.
fn of_operation(operation: &Operation) -> BTreeMap<String, Access<'_>> {
    let answer = match &operation.outcome {
        Outcome::Ok { value, .. } => Some(value),
        _ => None,
    };
    let input = &operation.input;

    let (found, written) = match &*operation.f {
        "read" => (answer, None),
        "write" => (None, Some(input)),
        "delete" => (None, Some(&Value::Null)),
        // The input is the expected value and the new one.
        "cas" => (answer.and(input.get(0)), input.get(1)),
        _ => return of_transaction(operation, answer),
    };
    let key = operation.key.as_deref().unwrap_or_default().to_owned();
    BTreeMap::from([(key, Access { operation, found, written, appended: Vec::new() })])
}

/// Returns what a transaction did to each key. `answer` is `None` unless the transaction succeeded.
///
/// Only the first read of a key counts, and only if the transaction had not overwritten the key before.
fn of_transaction<'a>(
    operation: &'a Operation,
    answer: Option<&'a Value>,
) -> BTreeMap<String, Access<'a>> {
    let empty = || Access { operation, found: None, written: None, appended: Vec::new() };
    let mut accesses = BTreeMap::new();
    for step in answer.unwrap_or(&operation.input).as_array().into_iter().flatten() {
        let [function, key, value] = [&step[0], &step[1], &step[2]];
        let access = accesses.entry(key.to_string()).or_insert_with(empty);
        match function.as_str() {
            Some("w") => access.written = Some(value),
            Some("append") => access.appended.push(value),
            _ if answer.is_some() && access.written.is_none() => {
                access.found = access.found.or(Some(value));
            }
            _ => {}
        }
    }
    accesses
}
