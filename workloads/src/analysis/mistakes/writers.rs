//! Which values a violation needs, and which operations could have written them.

use super::values::micros;
use super::{BlockedOperation, Explainer, MAX_VALUES, WrittenValue};
use crate::Object;
use crate::promise::{answer_and_end, failed, precedes};
use history::Operation;
use serde_json::Value;
use std::collections::{BTreeSet, HashSet};

/// The maximum length of a compare-and-set chain to follow back to the write of a value.
const MAX_CHAIN: usize = 8;

impl Explainer<'_> {
    /// Returns the values that an operation requires but no operation wrote in time.
    pub(super) fn unwritten_values<'a>(
        &self,
        case: &BlockedOperation<'a>,
    ) -> Vec<WrittenValue<'a>> {
        let mut required_values = self.required_values(case.operation);
        let may_have_written =
            |peer: &&&Operation| !failed(peer) && !precedes(case.operation, peer);
        let written: HashSet<WrittenValue<'a>> = match required_values.is_empty() {
            true => HashSet::new(),
            false => case
                .peers
                .iter()
                .filter(may_have_written)
                .flat_map(|peer| self.written_values(peer))
                .collect(),
        };
        required_values.retain(|item| !case.held_at_first(item) && !written.contains(item));
        required_values
    }

    /// Returns the last operation that may have written a value before it was read.
    fn last_writer<'a>(
        &self,
        case: &BlockedOperation<'a>,
        item: &WrittenValue<'_>,
    ) -> Option<&'a Operation> {
        let may_have_written = |peer: &&&Operation| {
            !failed(peer)
                && !precedes(case.operation, peer)
                && self.written_values(peer).contains(item)
        };
        case.peers.iter().rev().find(may_have_written).copied()
    }

    /// Finds the writers of the required values that no `kept` operation wrote. If a writer is a
    /// compare-and-set, its dependencies are included.
    pub(super) fn missing_writers(
        &self,
        case: &BlockedOperation<'_>,
        kept: &BTreeSet<u64>,
    ) -> Vec<u64> {
        let mut missing_writers = Vec::new();
        for item in self.required_values(case.operation).into_iter().take(MAX_VALUES) {
            let is_kept = |peer: &&Operation| kept.contains(&peer.index) && !failed(peer);
            let mut kept_peers = case.peers.iter().copied().filter(is_kept);
            if case.held_at_first(&item)
                || kept_peers.any(|peer| self.written_values(peer).contains(&item))
            {
                continue;
            }
            if let Some(last_writer) = self.last_writer(case, &item) {
                missing_writers.push(last_writer.index);
                missing_writers.extend(self.cas_dependencies(case, last_writer));
            }
        }
        missing_writers
    }

    /// Follows a chain of compare-and-sets backwards, and returns the writer of each expected
    /// value.
    pub(super) fn cas_dependencies(
        &self,
        case: &BlockedOperation<'_>,
        operation: &Operation,
    ) -> Vec<u64> {
        let mut cas_dependencies = Vec::new();
        let mut next = operation;
        while next.f == "cas" && cas_dependencies.len() < MAX_CHAIN {
            let Some(from) = next.input.get(0).filter(|from| !from.is_null()) else { break };
            let peers = case.peers.iter().copied().filter(|peer| peer.index < next.index);
            let before =
                BlockedOperation { history: case.history, operation: next, peers: peers.collect() };
            let item = (None, from);
            // The initial value needs no writer, so the chain ends here.
            if before.held_at_first(&item) {
                break;
            }
            let Some(last_writer) = self.last_writer(&before, &item) else { break };
            cas_dependencies.push(last_writer.index);
            next = last_writer;
        }
        cas_dependencies
    }

    /// Returns the values that an operation writes.
    pub(super) fn written_values<'a>(&self, operation: &'a Operation) -> Vec<WrittenValue<'a>> {
        let input = &operation.input;
        match operation.f.as_str() {
            _ if !self.properties.shows_written_values => Vec::new(),
            "write" | "add" | "enqueue" => vec![(None, input)],
            "cas" => input.get(1).map(|to| (None, to)).into_iter().collect(),
            // An append is `["append", list, value]`.
            "txn" => micros(input, "append").map(|micro| (micro.get(1), &micro[2])).collect(),
            _ => Vec::new(),
        }
    }

    /// Returns the values that must have been written before an operation could get its answer.
    pub(super) fn required_values<'a>(&self, operation: &'a Operation) -> Vec<WrittenValue<'a>> {
        if !self.properties.shows_written_values {
            return Vec::new();
        }
        let Some((answer, _)) = answer_and_end(operation) else { return Vec::new() };

        let items = |list: &'a Value| list.as_array().into_iter().flatten();
        let without_list = |value: &'a Value| -> WrittenValue<'a> { (None, value) };
        let is_set = self.properties.object == Object::Set;
        let mut required_values: Vec<WrittenValue<'a>> = Vec::new();

        match operation.f.as_str() {
            "cas" => required_values.push(without_list(&operation.input[0])),
            "read" if is_set && answer.is_array() => {
                required_values.extend(items(answer).map(without_list))
            }
            "drain" => required_values.extend(items(answer).map(without_list)),
            "read" | "dequeue" => required_values.push(without_list(answer)),
            "contains" if answer.as_bool() == Some(true) => {
                required_values.push(without_list(&operation.input))
            }
            "txn" => {
                // A read is `["r", list, items]`.
                for read in micros(answer, "r") {
                    required_values.extend(items(&read[2]).map(|item| (read.get(1), item)));
                }
            }
            _ => {}
        }

        // Null means that there was no value, which needs no writer.
        required_values.retain(|(_, value)| !value.is_null());
        required_values
    }
}
