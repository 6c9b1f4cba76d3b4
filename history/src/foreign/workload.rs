//! Infers the workload of a history from its functions, their arguments and their answers.
//!
//! With the wrong workload, the verdict would be meaningless. So supporting all invoked functions
//! is not enough for most workloads: `first_fitting` also requires evidence, such as a `transfer`
//! for `bank`. If several workloads fit, the first in `WORKLOADS` is chosen. If no workload fits,
//! the caller must name one.

use super::{raw, unsupported};
use crate::exact::is_exact_number;
use crate::{Event, Kind, Process, value_text};
use serde_json::Value;
use std::collections::{BTreeSet, HashSet};

/// The reason why the workload cannot be determined.
pub(super) struct UnclearWorkload {
    /// The 0-based position of the event to blame. `None` if there are no client events.
    pub(super) position: Option<usize>,
    pub(super) problem: String,
}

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

/// Infers the workload from the functions and the answers. `has_final_reads` says whether any reads
/// are marked as final. If so, the workload allows the other reads to be stale.
pub(super) fn deduce(events: &[Event], has_final_reads: bool) -> Result<String, UnclearWorkload> {
    let invoked: BTreeSet<&str> = invocations(events).map(|event| &*event.f).collect();
    if let Some(workload) = of_named_transactions(events, &invoked) {
        return Ok(workload.to_owned());
    }
    if let Some(problem) = unsupported::by_operations(events, |f| invoked.contains(f)) {
        let position = events.iter().position(|event| event.process != Process::Nemesis);
        return Err(UnclearWorkload { position, problem });
    }
    let mut possible = Vec::new();
    for (workload, functions) in WORKLOADS {
        if invoked.iter().all(|f| functions.contains(f)) {
            possible.push(workload);
        }
    }
    if !invoked.is_empty()
        && let Some(workload) = first_fitting(&possible, events, &invoked, has_final_reads)
    {
        return Ok(workload.to_owned());
    }
    Err(unclear(events, &invoked, possible))
}

fn client_events(events: &[Event]) -> impl Iterator<Item = &Event> {
    events.iter().filter(|event| event.process != Process::Nemesis)
}

fn invocations(events: &[Event]) -> impl Iterator<Item = &Event> {
    client_events(events).filter(|event| event.kind == Kind::Invoke)
}

/// Returns the first of the `possible` workloads that fits the `invoked` functions, their arguments and their answers.
fn first_fitting(
    possible: &[&'static str],
    events: &[Event],
    invoked: &BTreeSet<&str>,
    has_final_reads: bool,
) -> Option<&'static str> {
    let reads = || client_events(events).filter(|event| event.f == "read");
    let answers = || reads().filter(|event| event.kind == Kind::Ok).map(|event| &event.value);
    // Go by the most common answer type. An answer of another type is a violation, and must reach
    // the checker.
    let lists = answers().filter(|value| value.is_array()).count();
    let numbers = answers().filter(|value| is_number(value)).count();
    // If every read failed, the verdict is unknown for sets and counters alike.
    let every_read_failed = reads().next().is_some() && answers().next().is_none();
    let is_set = lists > numbers || every_read_failed;

    let has_step = |f: &str| {
        let transactions = invocations(events).filter_map(|event| event.value.as_array());
        transactions.flatten().any(|step| step[FUNCTION] == f)
    };
    let all_arguments = |f: &str, fits: fn(&Value) -> bool| {
        invocations(events).filter(|event| event.f == f).all(|event| fits(&event.value))
    };
    let has = |f| invoked.contains(f);

    let fits = |workload: &str| match workload {
        "register" => has("write") || has("cas"),
        "kv" => has("delete"),
        "set" if has("remove") || has("contains") => numbers <= lists,
        "set" => has("add") && !has_final_reads && is_set,
        "counter" => has("add") && !has_final_reads && numbers > lists,
        "g-set" => has("add") && has_final_reads && is_set,
        "pn-counter" => has("add") && has_final_reads && numbers > lists,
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
fn of_named_transactions(events: &[Event], invoked: &BTreeSet<&str>) -> Option<&'static str> {
    let is_invocation = |event: &&Event| event.kind == Kind::Invoke;
    let arguments = || events.iter().filter(is_invocation).map(|event| &event.value);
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

/// Explains why the invoked functions do not determine the workload. `possible` are the
/// workloads that support all of them.
fn unclear(events: &[Event], invoked: &BTreeSet<&str>, mut possible: Vec<&str>) -> UnclearWorkload {
    let position = events.iter().position(|event| event.process != Process::Nemesis);
    if invoked.is_empty() {
        return UnclearWorkload { position, problem: "no client invokes anything".to_owned() };
    }
    let is_known = |f: &str| WORKLOADS.iter().any(|(_, functions)| functions.contains(&f));
    if let Some(strange) = invoked.iter().find(|f| !is_known(f)) {
        let problem = format!("no workload has the function `{strange}`");
        return UnclearWorkload { position, problem };
    }
    // `WORKLOADS` lists kafka twice, with different functions.
    possible.dedup();
    let candidates =
        if possible.is_empty() { String::new() } else { format!(" ({})", possible.join(", ")) };
    let names = listed(invoked);
    let problem =
        format!("the functions are {names}, which fit several workloads or none{candidates}");
    UnclearWorkload { position, problem }
}

/// Lists the first few functions, each in backticks.
fn listed(invoked: &BTreeSet<&str>) -> String {
    const SHOWN: usize = 8;
    let mut names: Vec<String> = invoked.iter().take(SHOWN).map(|f| format!("`{f}`")).collect();
    if invoked.len() > names.len() {
        names.push("…".to_owned());
    }
    names.join(", ")
}
