//! The consensus groups of a cluster: one that holds all keys, or one for each shard.

use faults::{BoxFuture, Shards};
use history::NodeId;
use std::time::Duration;

/// What a run knows of the groups, beyond the leader of the whole cluster. The defaults know nothing more.
pub(crate) trait Groups: Send + Sync {
    /// Waits until every group has a leader that its replicas follow.
    fn await_leaders(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }

    /// Returns whether some group has had open transactions without a break for an unusually long time.
    fn has_lasting_transactions(&self) -> bool {
        false
    }

    /// Returns the leader of the group that faults aim at, or `None` if they aim at the leader of the cluster.
    fn focused_leader(&self) -> Option<NodeId> {
        None
    }

    /// Returns how often a group has changed its leader while faults aimed at it.
    fn leader_changes(&self) -> u64 {
        0
    }

    /// Chooses the group that the next faults aim at.
    fn refocus(&self) {}

    /// Records what the groups were doing when a fault began.
    fn note_fault(&self, _id: u64) {}

    /// Returns the groups as shards that faults can split and move.
    fn shards(&self) -> Option<&dyn Shards> {
        None
    }

    /// Waits for at most `limit` until the groups are at rest, and records their last digests.
    fn conclude(&self, _limit: Duration) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }

    /// Stops observing.
    fn stop(&self) {}

    /// Returns the first write error, if any.
    fn failure(&self) -> Option<String> {
        None
    }
}

/// A cluster without shards.
pub(crate) struct OneGroup;

impl Groups for OneGroup {}
