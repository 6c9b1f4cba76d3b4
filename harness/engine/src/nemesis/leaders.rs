//! Tells the nemesis which node leads, from the probes, the groups and the writes of the clients.

use super::NemesisHooks;
use faults::{Leaders, NodeKind};
use history::NodeId;

impl Leaders for NemesisHooks {
    /// Returns the node that a fault aimed at the leader hits. With shards, that is the leader of the group in focus.
    /// If the probes name no leader, it is the node that alone accepts writes.
    fn leader(&self) -> Option<NodeId> {
        if let Some(leader) = self.groups.focused_leader().or_else(|| self.unprobed_leader()) {
            return Some(leader);
        }
        let state = self.state.lock();
        if state.has_several_leaders {
            // The leaders of a sharded system take turns, round by round.
            let leaders = self.view.leaders();
            return leaders.get(state.rounds.checked_rem(leaders.len())?).copied();
        }
        drop(state);
        let reported = self.view.leader().map(|leader| leader.node);
        reported.or_else(|| self.recorder.service().writers().leader())
    }

    fn leaders(&self) -> Vec<NodeId> {
        let has_several = self.state.lock().has_several_leaders;
        if has_several && self.unprobed_leader().is_none() {
            self.view.leaders()
        } else {
            Vec::new()
        }
    }

    fn leader_changes(&self) -> u64 {
        self.groups.leader_changes() + self.view.watch_leader_changes() + self.unprobed_changes()
    }

    fn leader_of(&self, kind: &NodeKind) -> Option<NodeId> {
        let of_main = self.leader().filter(|leader| kind.nodes.contains(leader));
        of_main.or_else(|| Some(self.view_of(*kind.nodes.first()?).leader()?.node))
    }

    fn leader_changes_of(&self, kind: &NodeKind) -> u64 {
        let Some(node) = kind.nodes.first() else { return 0 };
        let unprobed = if self.kinds[0].nodes.contains(node) { self.unprobed_changes() } else { 0 };
        self.view_of(*node).watch_leader_changes() + unprobed
    }
}

impl NemesisHooks {
    /// Returns the node that alone accepts writes, unless the probes of the main kind tell the leader.
    pub(super) fn unprobed_leader(&self) -> Option<NodeId> {
        let writers = self.recorder.service().writers();
        // With several true leaders, a busy key may bring all writes to one node for a while.
        if writers.is_conclusive() && !self.view.tells_leaders() { writers.leader() } else { None }
    }

    /// Returns how often the writes have moved to another node, unless the probes of the main kind tell the leader.
    fn unprobed_changes(&self) -> u64 {
        if self.view.tells_leaders() { 0 } else { self.recorder.service().writers().changes() }
    }
}
