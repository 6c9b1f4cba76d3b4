//! Tracks when each node last served clients. This shows a failover even if the system has no probe.

use history::{Kind, Nanos, NodeId};
use serde_json::Value;
use std::collections::BTreeMap;

/// How long a node must have been the only one to accept writes before it is taken for the leader, in nanoseconds.
const SOLE_WRITER_NANOS: u64 = 1_000_000_000;
/// The same if no other node has turned a write down. They may just not have been asked.
const UNCONTESTED_WRITER_NANOS: u64 = 5_000_000_000;

/// When the latest operations of each outcome were invoked, for each node that answered them.
#[derive(Clone, Debug, Default)]
pub struct Service {
    /// The functions that change nothing.
    reads: &'static [&'static str],
    /// The key `None` stands for clients that do not say which node answered.
    nodes: BTreeMap<Option<NodeId>, LatestOperations>,
    /// How many writes were acknowledged.
    pub ok_writes: u64,
}

#[derive(Clone, Copy, Debug, Default)]
struct LatestOperations {
    ok_read: Option<Nanos>,
    ok_write: Option<Nanos>,
    failed_write: Option<Nanos>,
}

impl Service {
    /// Returns an empty record for a workload whose functions `reads` change nothing.
    pub(crate) fn new(reads: &'static [&'static str]) -> Self {
        Self { reads, nodes: BTreeMap::new(), ok_writes: 0 }
    }

    /// Returns whether an operation may change the state. A transaction that only reads does not.
    pub(super) fn is_write(&self, f: &str, value: &Value) -> bool {
        if self.reads.contains(&f) {
            return false;
        }
        if f == "txn" {
            return value.as_array().is_some_and(|steps| steps.iter().any(|step| step[0] != "r"));
        }
        true
    }

    /// Records an operation that has ended.
    pub fn add(&mut self, node: Option<NodeId>, is_write: bool, kind: Kind, invoked: Nanos) {
        self.ok_writes += u64::from(is_write && kind == Kind::Ok);
        let latest = self.nodes.entry(node).or_default();
        let raise = |time: &mut Option<Nanos>| *time = (*time).max(Some(invoked));
        match (is_write, kind) {
            (true, Kind::Ok) => raise(&mut latest.ok_write),
            (true, _) => raise(&mut latest.failed_write),
            (false, Kind::Ok) => raise(&mut latest.ok_read),
            (false, _) => {}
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

    /// Returns the node that accepted the last write, unless another one accepted a write shortly before. A pause of
    /// the clients changes nothing.
    #[doc(hidden)]
    pub fn last_sole_writer(&self) -> Option<NodeId> {
        // Each node has the times of its latest operations. `None` stands for never, and is less than any time.
        let (writer, latest) = self.known_nodes().max_by_key(|(_, latest)| latest.ok_write)?;
        let others =
            || self.known_nodes().filter(|(node, _)| *node != writer).map(|(_, latest)| latest);
        // Nodes that have refused no write may just not have been asked, so they must have been silent for longer.
        let is_other_refusing = others().any(|other| other.failed_write > other.ok_write);
        let window_nanos =
            if is_other_refusing { SOLE_WRITER_NANOS } else { UNCONTESTED_WRITER_NANOS };
        let last_write = latest.ok_write?;
        let window_start = Nanos(last_write.0.saturating_sub(window_nanos));
        let has_other_writer = others().any(|other| other.ok_write > Some(window_start));
        if has_other_writer { None } else { Some(writer) }
    }

    /// Returns the node that has lately accepted writes while another turned them down, if there is one.
    #[deprecated(note = "finds no node while the clients pause")]
    pub fn sole_writer(&self, now: Nanos) -> Option<NodeId> {
        let since = Some(Nanos(now.0.saturating_sub(SOLE_WRITER_NANOS)));
        let writers = self.known_nodes().filter(|(_, latest)| latest.ok_write > since);
        let [(writer, _)] = Vec::from_iter(writers)[..] else { return None };
        let mut others = self.known_nodes().filter(|(node, _)| *node != writer);
        others.any(|(_, latest)| latest.failed_write > since).then_some(writer)
    }

    fn known_nodes(&self) -> impl Iterator<Item = (NodeId, &LatestOperations)> {
        self.nodes.iter().filter_map(|(node, latest)| Some(((*node)?, latest)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_node_leads_if_it_alone_accepts_writes_that_others_turn_down() {
        let mut service = Service::default();
        let second = |n: u64| Nanos(n * 1_000_000_000);
        service.add(Some(NodeId(1)), true, Kind::Ok, second(1));
        assert_eq!(service.last_sole_writer(), Some(NodeId(1)), "no other node ever wrote");
        service.add(Some(NodeId(2)), true, Kind::Ok, second(5));
        service.add(Some(NodeId(3)), false, Kind::Ok, second(5));
        assert_eq!(service.last_sole_writer(), None, "the others were not asked");
        service.add(Some(NodeId(1)), true, Kind::Fail, second(5));
        assert_eq!(service.last_sole_writer(), Some(NodeId(2)));
        service.add(Some(NodeId(3)), true, Kind::Ok, second(5));
        assert_eq!(service.last_sole_writer(), None, "two nodes accept writes");
    }

    #[test]
    fn a_transaction_that_only_reads_is_no_write() {
        let service = Service::new(&["poll"]);
        assert!(!service.is_write("poll", &Value::Null));
        assert!(!service.is_write("txn", &json!([["r", 1, null]])));
        assert!(service.is_write("txn", &json!([["r", 1, null], ["append", 1, 2]])));
        assert!(service.is_write("send", &Value::Null));
    }
}
