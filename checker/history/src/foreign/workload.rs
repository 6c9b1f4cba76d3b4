//! Infers the workload of a history from its functions, their arguments and their answers.
//!
//! With the wrong workload, the verdict would be meaningless. So supporting all invoked functions
//! is not enough for most workloads: `first_fitting` also requires evidence, such as a `transfer`
//! for `bank`. If several workloads fit, the first in `WORKLOADS` is chosen. If no workload fits,
//! the caller must name one.

use super::{ForeignOptions, raw, unsupported};
use crate::exact::is_exact_number;
use crate::{HistoryError, Name, Operation, value_text};
use serde_json::Value;
use std::collections::{BTreeSet, HashSet};

/// Eventually consistent workloads, in which only the final reads must be up to date.
pub(super) const EVENTUAL: [&str; 5] =
    ["broadcast", "ordered-broadcast", "g-set", "g-counter", "pn-counter"];

/// The positions in a step of a transaction, such as `["w", key, value]`.
const FUNCTION: usize = 0;
const KEY: usize = 1;

/// The workloads that can be deduced, with their functions.
const WORKLOADS: [(&str, &[&str]); 19] = [
    ("register", &["read", "write", "cas"]),
    ("kv", &["read", "write", "cas", "delete"]),
    ("set", &["add", "remove", "contains", "read"]),
    ("counter", &["add", "read"]),
    ("g-set", &["add", "read"]),
    ("pn-counter", &["add", "read"]),
    ("g-counter", &["add", "read"]),
    ("queue", &["enqueue", "dequeue", "drain", "abandon"]),
    ("lock", &["acquire", "release"]),
    ("append", &["txn"]),
    ("rw-register", &["txn"]),
    ("bank", &["transfer", "read"]),
    ("porcupine-kv", &["read", "write", "append"]),
    ("unique-ids", &["generate"]),
    ("broadcast", &["broadcast", "read"]),
    ("echo", &["echo"]),
    ("kafka", &["send", "poll", "commit_offsets", "list_committed_offsets"]),
    ("kafka", &["send", "poll", "txn", "assign", "subscribe", "crash", "debug-topic-partitions"]),
    ("watch", &["write", "watch"]),
];

/// The functions of workloads that must be named.
const OTHER_FUNCTIONS: [&str; 5] = ["grant", "renew", "revoke", "offer", "request"];

/// Returns the workload that the options name, or else infers it. Gives the functions the names of that workload.
///
/// `has_final_reads` says whether any reads are marked as final. If so, the workload allows the other reads to be stale.
pub(super) fn name(
    operations: &mut [Operation],
    lines: &[u64],
    has_final_reads: bool,
    options: &ForeignOptions,
) -> Result<String, HistoryError> {
    let line = lines.first().copied().unwrap_or(1);
    if let Some(problem) = options.workload.as_deref().and_then(unsupported::by_name) {
        return Err(HistoryError::Workload { line, problem });
    }

    spell_micro_operations(operations);
    let name = match &options.workload {
        Some(name) => name,
        None => deduce(operations, lines, has_final_reads)?,
    };
    adopt_functions(operations, name);
    Ok(name.to_owned())
}

/// Renames the micro-operations `read` and `write` to `r` and `w`, if the history begins with a transaction.
fn spell_micro_operations(operations: &mut [Operation]) {
    if !operations.first().is_some_and(|first| raw::is_transaction(&first.input)) {
        return;
    }
    let spell = |value: &mut Value| {
        if !raw::is_transaction(value) {
            return;
        }
        for step in value.as_array_mut().into_iter().flatten() {
            match step[FUNCTION].as_str() {
                Some("read") => step[FUNCTION] = "r".into(),
                Some("write") => step[FUNCTION] = "w".into(),
                _ => {}
            }
        }
    };
    for operation in operations {
        spell(&mut operation.input);
        operation.answer_mut().map(spell);
    }
}

/// Renames functions that the workload knows under another name.
fn adopt_functions(operations: &mut [Operation], workload: &str) {
    let (aliases, own_name): (&[&str], Name) = match workload {
        "append" => (&["read", "write", "append"], "txn".into()),
        "set" => (&["write"], "add".into()),
        _ => return,
    };
    let has_alias = |operation: &Operation| aliases.contains(&&*operation.f);
    // Without micro-operations, these are not transactions, and the workload must refuse them under their own names.
    let is_plain =
        |operation: &Operation| has_alias(operation) && !raw::is_transaction(&operation.input);
    if own_name == "txn" && operations.iter().any(is_plain) {
        return;
    }
    for operation in operations.iter_mut().filter(|operation| has_alias(operation)) {
        operation.f = own_name.clone();
    }
}

/// Infers the workload from the functions and the answers.
fn deduce(
    operations: &[Operation],
    lines: &[u64],
    has_final_reads: bool,
) -> Result<&'static str, HistoryError> {
    let unclear =
        |problem| HistoryError::Workload { line: lines.first().copied().unwrap_or(1), problem };
    let is_known = |f: &str| {
        OTHER_FUNCTIONS.contains(&f)
            || WORKLOADS.iter().any(|(_, functions)| functions.contains(&f))
    };
    let mut invoked = BTreeSet::new();
    invoked.extend(operations.iter().map(|operation| operation.f.as_str()));

    if invoked.is_empty() {
        return Err(unclear("no client invokes anything".to_owned()));
    }
    if let Some(workload) = of_named_transactions(operations, &invoked) {
        return Ok(workload);
    }
    if let Some(problem) = unsupported::by_operations(operations, |f| invoked.contains(f)) {
        return Err(unclear(problem));
    }
    if let Some(function) = invoked.iter().find(|f| !is_known(f)) {
        let position = operations.iter().position(|operation| operation.f == *function);
        let line = lines[position.unwrap_or_default()];
        return Err(HistoryError::Function { line, function: (*function).to_owned() });
    }

    let has_all = |functions: &[&str]| invoked.iter().all(|f| functions.contains(f));
    let possible = WORKLOADS.iter().filter(|(_, functions)| has_all(functions));
    let mut possible = Vec::from_iter(possible.map(|(workload, _)| *workload));
    // `WORKLOADS` lists kafka twice, with different functions.
    possible.dedup();
    first_fitting(&possible, operations, &invoked, has_final_reads).ok_or_else(|| {
        let names = Vec::from_iter(invoked.iter().map(|f| format!("`{f}`"))).join(", ");
        let candidates =
            if possible.is_empty() { String::new() } else { format!(" ({})", possible.join(", ")) };
        unclear(format!(
            "the functions are {names}, which fit several workloads or none{candidates}"
        ))
    })
}

pub(super) fn arguments<'a>(
    operations: &'a [Operation],
    f: &'a str,
) -> impl Iterator<Item = &'a Value> {
    operations.iter().filter(move |operation| operation.f == f).map(|operation| &operation.input)
}

pub(super) fn answers<'a>(
    operations: &'a [Operation],
    f: &'a str,
) -> impl Iterator<Item = &'a Value> {
    operations.iter().filter(move |operation| operation.f == f).filter_map(Operation::answer)
}

/// Returns the first of the `possible` workloads that fits the `invoked` functions, their arguments and their answers.
fn first_fitting(
    possible: &[&'static str],
    operations: &[Operation],
    invoked: &BTreeSet<&str>,
    has_final_reads: bool,
) -> Option<&'static str> {
    let has = |f| invoked.contains(f);
    // Go by the most common answer type. An answer of another type is a violation, and must reach
    // the checker.
    let reads = if has("add") || has("remove") || has("contains") { operations } else { &[] };
    let lists = answers(reads, "read").filter(|value| value.is_array()).count();
    let numbers = answers(reads, "read").filter(|value| is_number(value)).count();
    // A cell such as `1,2` may be a set, beside the set `1`.
    let is_listing = |value: &&Value| value.as_str().is_some_and(|text| text.contains([',', ';']));
    let is_counter = numbers > lists + answers(reads, "read").filter(is_listing).count();
    // If every read failed, the verdict is unknown for sets and counters alike.
    let every_read_failed = has("read") && answers(reads, "read").next().is_none();
    let is_set = lists > numbers || every_read_failed;

    let has_step = |f: &str| {
        let transactions = operations.iter().filter_map(|operation| operation.input.as_array());
        transactions.flatten().any(|step| step[FUNCTION] == f)
    };
    let all_arguments = |f: &str, fits: fn(&Value) -> bool| arguments(operations, f).all(fits);

    let fits = |workload: &str| match workload {
        "register" => has("write") || has("cas"),
        "kv" => has("delete"),
        "set" if has("remove") || has("contains") => numbers <= lists,
        "set" => has("add") && !has_final_reads && is_set,
        "counter" => has("add") && !has_final_reads && is_counter,
        "g-set" => has("add") && has_final_reads && is_set,
        "pn-counter" => has("add") && has_final_reads && is_counter,
        // Every history of a g-counter is also a history of a pn-counter.
        "g-counter" => false,
        "append" => (has_step("append") && !has_step("w")) || all_arguments("txn", has_only_reads),
        "rw-register" => has_step("w") && !has_step("append"),
        "bank" => has("transfer"),
        "porcupine-kv" => has("append") && all_arguments("append", Value::is_string),
        "broadcast" => has("broadcast"),
        "kafka" => (has("send") && has("poll")) || has_step("send") || has_step("poll"),
        "watch" => has("watch") && all_arguments("watch", |value| value["from"].is_u64()),
        _ => true,
    };
    possible.iter().copied().find(|workload| fits(workload))
}

/// Returns the workload of transactions that are named after what they do, as in Jepsen's long-fork test. Returns
/// `None` unless every argument is a list of micro-operations.
fn of_named_transactions(
    operations: &[Operation],
    invoked: &BTreeSet<&str>,
) -> Option<&'static str> {
    let arguments = || operations.iter().map(|operation| &operation.input);
    let is_named = invoked.iter().any(|f| *f != "txn")
        && invoked.iter().all(|f| matches!(*f, "txn" | "read" | "write" | "append"));
    if !is_named || !arguments().all(raw::is_transaction) {
        return None;
    }

    let steps = || arguments().filter_map(Value::as_array).flatten();
    let writes = || steps().filter(|step| step[FUNCTION] == "w");
    let has_writes = writes().next().is_some();
    if steps().any(|step| step[FUNCTION] == "append") {
        return if has_writes { None } else { Some("append") };
    }

    if !has_writes {
        let has_steps = steps().next().is_some();
        return has_steps.then_some("long-fork");
    }

    // The long-fork test writes each key once, in a transaction of one step, and does not promise
    // real-time order.
    let mut multi_step = arguments().filter_map(Value::as_array).filter(|steps| steps.len() > 1);
    let writes_alone = multi_step.all(|steps| steps.iter().all(|step| step[FUNCTION] != "w"));
    let mut written_keys = HashSet::new();
    let is_long_fork =
        writes_alone && writes().all(|write| written_keys.insert(value_text(&write[KEY])));
    Some(if is_long_fork { "long-fork" } else { "rw-register" })
}

fn has_only_reads(transaction: &Value) -> bool {
    transaction.as_array().is_some_and(|micros| micros.iter().all(|micro| micro[FUNCTION] == "r"))
}

fn is_number(value: &Value) -> bool {
    value.is_number() || value.as_object().is_some_and(is_exact_number)
}
