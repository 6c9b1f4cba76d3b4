//! Marks that say what a read is entitled to see.
//!
//! The invocation of a read has no value, so a mark takes its place: `["r", key, "final"]`. A transaction is marked
//! if its first read is. A counterexample keeps the marks, so it needs nothing else from its run.
//!
//! | mark | meaning |
//! |---|---|
//! | `final` | the system has settled: at least one final read of each key must show every acknowledged write |
//! | `replica` | a read-only transaction on an asynchronous replica, which need only be read atomic |
//! | `final replica` | both |

use super::generate::is_recovery_key;
use crate::decode::answer;
use crate::promise::FINAL;
use history::{History, Nanos, NodeId, Operation};
use serde_json::Value;
use std::collections::{BTreeSet, HashMap};

const REPLICA: &str = "replica";

/// The marks of a transaction.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Marks {
    pub(crate) is_final: bool,
    pub(crate) is_on_replica: bool,
}

impl Marks {
    pub(crate) fn of(operation: &Operation) -> Self {
        let first = micros(&operation.input).iter().find(|micro| is_read(micro));
        let Some(mark) = first.and_then(|read| read[2].as_str()) else { return Self::default() };
        let has = |word| answer(operation).is_some() && mark.split(' ').any(|part| part == word);
        Self { is_final: has(FINAL), is_on_replica: has(REPLICA) && only_reads(operation) }
    }

    /// Returns whether the text of a read's argument may contain a mark.
    #[inline]
    pub(super) fn may_be_in(text: &str) -> bool {
        text.len() >= FINAL.len() && (text.contains(FINAL) || text.contains(REPLICA))
    }
}

/// Marks the read-only transactions that began at or after `from` as final, if they are entitled to see everything.
///
/// All `nodes` nodes must have answered a read, because a write may survive on any one of them. Some node must also
/// have shown a write of the recovery phase at once, because otherwise the system may show all writes late.
pub(super) fn mark_final_reads(history: &mut History, from: Nanos, nodes: u16) {
    if history.operations.iter().any(shows_recovery) {
        mark_reads_of_all_nodes(history, from, nodes);
    }
}

/// Marks the read-only transactions from `from` on as final, if all `nodes` nodes answered them.
pub(crate) fn mark_reads_of_all_nodes(history: &mut History, from: Nanos, nodes: u16) {
    let start = history.operations.partition_point(|operation| operation.invoked < from);
    let mut reads_by_request: HashMap<String, Vec<&mut Operation>> = HashMap::new();
    for operation in &mut history.operations[start..] {
        if is_answered_read(operation) {
            reads_by_request.entry(operation.input.to_string()).or_default().push(operation);
        }
    }
    for reads in reads_by_request.into_values() {
        // `unusual.asked` is the node that the invocation named.
        let asked_node = |read: &&mut Operation| {
            read.unusual.as_ref().map_or(read.node, |unusual| unusual.asked)
        };
        let answering_nodes: BTreeSet<NodeId> = reads.iter().filter_map(asked_node).collect();
        if answering_nodes.len() >= usize::from(nodes) {
            for read in reads {
                add(read, FINAL);
            }
        }
    }
}

/// Marks the read-only transactions that did not run on `primary` as reads on replicas.
pub(super) fn mark_replica_reads(history: &mut History, primary: Option<NodeId>) {
    for read in history.operations.iter_mut().filter(|operation| is_answered_read(operation)) {
        if primary.is_none() || read.node != primary {
            add(read, REPLICA);
        }
    }
}

fn add(operation: &mut Operation, mark: &str) {
    let micros = operation.input.as_array_mut().into_iter().flatten();
    for value in micros.filter_map(|read| read.get_mut(2)) {
        *value = value.as_str().map_or(mark.to_owned(), |old| format!("{old} {mark}")).into();
    }
}

/// Returns whether a transaction read a value that the recovery phase wrote.
fn shows_recovery(operation: &Operation) -> bool {
    let shows = |read: &Value| {
        let is_empty = read[2].is_null() || read[2].as_array().is_some_and(Vec::is_empty);
        read[1].as_u64().is_some_and(is_recovery_key) && !is_empty
    };
    only_reads(operation)
        && answer(operation).is_some_and(|answer| micros(answer).iter().any(shows))
}

pub(crate) fn is_answered_read(operation: &Operation) -> bool {
    operation.f == "txn" && answer(operation).is_some() && only_reads(operation)
}

fn only_reads(operation: &Operation) -> bool {
    micros(&operation.input).iter().all(is_read)
}

/// Returns the micro-operations of a request or an answer.
pub(super) fn micros(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

pub(super) fn is_read(micro: &Value) -> bool {
    micro[0] == "r"
}
