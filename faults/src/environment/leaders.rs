//! The interface that says which nodes lead.

use crate::fault::NodeKind;
use history::NodeId;

/// Says which nodes lead, as far as that can be observed.
pub trait Leaders: Send + Sync {
    /// Returns the leader as last observed, or `None` if there is no leader or it is unknown.
    fn leader(&self) -> Option<NodeId>;

    /// Returns all nodes that lead, in a system that has several leaders by design. Otherwise empty.
    fn leaders(&self) -> Vec<NodeId> {
        Vec::new()
    }

    /// Returns how many leader changes have been observed. The count never decreases. While a caller polls it, the
    /// harness queries the nodes more often, so it is at most a few milliseconds out of date.
    fn leader_changes(&self) -> u64;

    /// Like [`leader`](Self::leader), among the nodes of a kind.
    fn leader_of(&self, kind: &NodeKind) -> Option<NodeId> {
        self.leader().filter(|leader| kind.nodes.contains(leader))
    }

    /// Like [`leader_changes`](Self::leader_changes), among the nodes of a kind.
    fn leader_changes_of(&self, _kind: &NodeKind) -> u64 {
        self.leader_changes()
    }
}
