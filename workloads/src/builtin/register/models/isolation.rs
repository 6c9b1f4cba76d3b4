//! Judges registers by an isolation level, with each operation as a transaction of its own.

use super::collect::{Collected, found, number, stored};
use crate::builtin::transactions::Transactions;
use crate::promise::{FINAL, select};
use crate::{DecodeError, JudgeOptions, TransactionVerdict, Workload};
use history::{Header, Operation, Outcome, Process};
use serde_json::{Value, json};
use std::collections::{HashMap, HashSet};

/// Rewrites each operation as a transaction, and judges these as `rw-register`. A process has one session per node.
pub(super) fn judge(
    collected: &Collected<'_>,
    options: &JudgeOptions<'_>,
) -> Result<TransactionVerdict, DecodeError> {
    let history = collected.history;
    let all = collected.operations.iter().zip(&collected.recorded);
    let finals: HashSet<u64> =
        all.filter(|(numbered, _)| numbered.is_final).map(|(_, recorded)| recorded.index).collect();
    let is_answer = |value: &Value| !value.is_null() || !history.null_reads_are_unknown;
    let mut transactions = select(history, |operation| {
        operation.f != "read" || found(operation).is_some_and(is_answer)
    });

    // A transaction cannot write null, so with deletes a missing key has a value of its own.
    let has_deletes =
        history.operations.iter().any(|operation| stored(operation).is_some_and(Value::is_null));
    let encoded = |value: &Value| {
        if has_deletes && value.is_null() { json!("(missing)") } else { value.clone() }
    };
    let Header { initial, initial_values, .. } = &mut transactions.header;
    for value in initial_values.values_mut().chain([initial]) {
        *value = encoded(value);
    }

    let mut sessions = HashMap::new();
    for operation in &mut transactions.operations {
        let session = number(&mut sessions, (operation.process, operation.node));
        operation.process = Process::Client(session.into());
        let is_final = finals.contains(&operation.index);
        rewrite_as_transaction(operation, is_final, &encoded);
    }

    Transactions::RwRegister
        .judge_transactions(&transactions, options)
        .expect("these are transactions")
}

/// Turns an operation into a transaction that reads what it found and writes what it stored. `encoded` converts
/// each value.
fn rewrite_as_transaction(
    operation: &mut Operation,
    is_final: bool,
    encoded: &dyn Fn(&Value) -> Value,
) {
    let key = operation.key.as_deref().unwrap_or("x");
    let steps = |found: Option<&Value>| {
        let read = found.map(|value| json!(["r", key, value]));
        let write = stored(operation).map(|value| json!(["w", key, encoded(value)]));
        Value::from_iter(read.into_iter().chain(write))
    };
    // In the invocation, a read has `FINAL` or null in place of its result.
    let mark = if is_final { json!(FINAL) } else { Value::Null };
    let has_read = found(operation).is_some();
    let input = steps(has_read.then_some(&mark));
    let answer = steps(found(operation).map(encoded).as_ref());
    operation.f = "txn".into();
    operation.key = None;
    operation.input = input;
    operation.unusual = None;
    if let Outcome::Ok { value, .. } = &mut operation.outcome {
        *value = answer;
    }
}
