//! Tracks when each node last served clients. This shows a failover even if the system has no probe.

use history::{Kind, Nanos, NodeId};
use records::writers::{self, Writers};
use serde_json::Value;
use std::collections::BTreeMap;

/// When the latest successful operations were invoked, for each node that answered them.
#[derive(Clone, Debug, Default)]
pub struct ServiceLog {
    /// The functions that change nothing.
    reads: &'static [&'static str],
    /// The key `None` stands for clients that do not say which node answered.
    nodes: BTreeMap<Option<NodeId>, LatestOperations>,
    writers: Writers,
    /// How many writes were acknowledged.
    pub ok_writes: u64,
}

#[derive(Clone, Copy, Debug, Default)]
struct LatestOperations {
    ok_read: Option<Nanos>,
    ok_write: Option<Nanos>,
}

impl ServiceLog {
    /// Returns an empty record for a workload whose functions `reads` change nothing.
    pub(crate) fn new(reads: &'static [&'static str]) -> Self {
        Self { reads, ..Self::default() }
    }

    /// Returns whether an operation may change the state. A transaction that only reads does not.
    pub(super) fn is_write(&self, f: &str, value: &Value) -> bool {
        writers::is_write(self.reads, f, value)
    }

    /// Records an operation that has ended.
    pub fn add(&mut self, node: Option<NodeId>, is_write: bool, kind: Kind, invoked: Nanos) {
        if is_write && kind == Kind::Ok {
            self.ok_writes += 1;
            self.writers.add(node);
        }
        let latest = self.nodes.entry(node).or_default();
        let raise = |time: &mut Option<Nanos>| *time = (*time).max(Some(invoked));
        match (is_write, kind) {
            (true, Kind::Ok) => raise(&mut latest.ok_write),
            (false, Kind::Ok) => raise(&mut latest.ok_read),
            _ => {}
        }
    }

    /// Returns whether `node` has served an operation that was invoked after `since`.
    pub fn has_served(&self, node: NodeId, since: Nanos) -> bool {
        self.nodes
            .get(&Some(node))
            .is_some_and(|latest| latest.ok_read.max(latest.ok_write) > Some(since))
    }

    /// Returns whether `node` has served a read that was invoked after `since`.
    pub fn has_read(&self, node: NodeId, since: Nanos) -> bool {
        self.nodes.get(&Some(node)).is_some_and(|latest| latest.ok_read > Some(since))
    }

    /// Returns whether a write that was invoked after `since` has succeeded without being answered by `node`.
    pub fn has_written_without(&self, node: NodeId, since: Nanos) -> bool {
        let mut others = self.nodes.iter().filter(|(other, _)| **other != Some(node));
        others.any(|(_, latest)| latest.ok_write > Some(since))
    }

    /// Returns which nodes have acknowledged the writes.
    pub fn writers(&self) -> Writers {
        self.writers
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_transaction_that_only_reads_is_no_write() {
        let service = ServiceLog::new(&["poll"]);
        assert!(!service.is_write("poll", &Value::Null));
        assert!(!service.is_write("txn", &json!([["r", 1, null]])));
        assert!(service.is_write("txn", &json!([["r", 1, null], ["append", 1, 2]])));
        assert!(
            service.is_write("send", &Value::Null),
            "a function that is not listed as a read counts as a write"
        );
    }
}
