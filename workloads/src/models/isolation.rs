//! Judges registers by an isolation level, with each operation as a transaction of its own.

use super::collect::{Collected, found, number, stored};
use crate::builtin::transactions::Transactions;
use crate::promise::{FINAL, select};
use crate::{DecodeError, JudgeOptions, TransactionVerdict, Workload};
use history::{Header, Outcome, Process};
use serde_json::{Value, json};
use std::collections::{HashMap, HashSet};

pub(super) fn judge(
    collected: &Collected<'_>,
    options: &JudgeOptions<'_>,
) -> Result<TransactionVerdict, DecodeError> {
    let (history, all) = (collected.history, collected.operations.iter().zip(&collected.recorded));
    let finals: HashSet<u64> = all.filter(|one| one.0.is_final).map(|one| one.1.index).collect();
    let is_answer = |value: &Value| !value.is_null() || !history.null_reads_are_unknown;
    let mut transactions =
        select(history, |one| one.f != "read" || found(one).is_some_and(is_answer));
    // A transaction cannot write null, so with deletes a missing key has a value of its own.
    let has_deletes = history.operations.iter().any(|one| stored(one).is_some_and(Value::is_null));
    let encoded = |value: &Value| {
        if has_deletes && value.is_null() { json!("(missing)") } else { value.clone() }
    };
    let Header { initial, initial_values, .. } = &mut transactions.header;
    initial_values.values_mut().chain([initial]).for_each(|value| *value = encoded(value));
    let mut sessions = HashMap::new();
    for one in &mut transactions.operations {
        one.process = Process::Client(number(&mut sessions, (one.process, one.node)).into());
        let key = one.key.as_deref().unwrap_or("x");
        let steps = |found: Option<&Value>| {
            let write = stored(one).map(|value| json!(["w", key, encoded(value)]));
            Value::from_iter(found.map(|value| json!(["r", key, value])).into_iter().chain(write))
        };
        let mark = json!(finals.contains(&one.index).then_some(FINAL));
        let (input, answer) =
            (steps(found(one).and(Some(&mark))), steps(found(one).map(encoded).as_ref()));
        (one.f, one.key, one.input, one.unusual) = ("txn".into(), None, input, None);
        if let Outcome::Ok { value, .. } = &mut one.outcome {
            *value = answer;
        }
    }
    Transactions::RwRegister
        .judge_transactions(&transactions, options)
        .expect("these are transactions")
}
