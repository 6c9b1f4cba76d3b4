//! What a plan claims about the loss of a minority. The nemesis, the clients and the check `recovery` all ask here.

use crate::plan::PlanRecord;
use history::NodeId;
use std::time::Duration;

impl PlanRecord {
    /// Returns whether the system claims that the other nodes serve while `away` are lost.
    pub fn survives_without(&self, away: &[NodeId]) -> bool {
        let is_spared = |nodes: usize, lost: usize, down: usize| lost <= down && 2 * lost < nodes;
        if self.kinds.is_empty() {
            return is_spared(self.nodes.into(), away.len(), self.fault_budget.down);
        }
        self.kinds.iter().map(|profile| &profile.kind).all(|kind| {
            let lost = away.iter().filter(|node| kind.nodes.contains(node)).count();
            is_spared(kind.nodes.len(), lost, kind.budget.down)
        })
    }

    /// Returns whether clients work on a system that claims to serve without some node.
    pub fn survives_some_loss(&self) -> bool {
        !self.has_only_programs()
            && (1..=self.nodes).any(|node| self.survives_without(&[NodeId(node)]))
    }

    /// Returns whether the system claims to serve during a fault of these nodes. It need not if their kind can spare no
    /// node, as in a cluster of two.
    pub fn serves_during_fault_of(&self, hit: &[NodeId]) -> bool {
        if self.kinds.is_empty() {
            return self.fault_budget.down > 0;
        }
        let mut kinds = self.kinds.iter().map(|profile| &profile.kind);
        kinds.all(|kind| kind.budget.down > 0 || !hit.iter().any(|node| kind.nodes.contains(node)))
    }

    /// Returns how soon the other nodes must serve after the loss of a minority.
    ///
    /// Returns `None` if the system states no limit, or states that no node takes over from another. The lost node may
    /// then be the only one that takes writes, or the only one that has a key.
    pub fn failover_limit(&self) -> Option<Duration> {
        let is_claimed =
            !self.recovery_unclaimed && !self.pacing.is_leaderless && self.survives_some_loss();
        is_claimed.then(|| self.recovery_limit.max(self.pacing.failover.unwrap_or_default()))
    }

    /// Returns whether the cluster can lose a node as soon as the work begins. Nodes of several kinds may serve before
    /// they have found each other, as a Redis master does before its sentinels know the replicas.
    pub fn is_whole_at_start(&self) -> bool {
        self.kinds.is_empty()
    }
}
