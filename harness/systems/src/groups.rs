//! The consensus groups of a cluster: one that holds all keys, or one for each shard.

use faults::{BoxFuture, Member, Shards};
use history::NodeId;
use recording::recorder::Recorder;
use records::RunFolder;
use records::values::exit::Failure;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// Starts to watch the groups of a running cluster, and to record them in the folder. The number seeds the choice of the
/// group that faults aim at.
pub type WatchGroups = fn(
    Box<dyn RunningCluster>,
    &RunFolder,
    &Arc<Recorder>,
    u64,
) -> Result<Arc<dyn Groups>, Failure>;

/// What the watcher of the groups may ask of the run.
pub trait RunningCluster: Send + Sync {
    fn nodes(&self) -> Vec<NodeId>;

    /// Returns the nodes that are ready and not paused.
    fn live(&self) -> Vec<NodeId>;

    /// Returns the address at which a node is reached despite network faults. `None` while it is down.
    fn address(&self, node: NodeId) -> Option<SocketAddr>;

    /// Returns the member that a node is now.
    fn member(&self, node: NodeId) -> Member;

    /// Returns how much longer a call may take than on one machine.
    fn travel_time(&self) -> Duration;

    /// Returns the leader of the whole cluster, as last observed.
    fn leader(&self) -> Option<NodeId>;

    /// Says that the nodes have contradicted each other, which ends a run with `--fail-fast`.
    fn record_violation(&self);
}

/// What a run knows of the groups, beyond the leader of the whole cluster. The defaults know nothing more.
pub trait Groups: Send + Sync {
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
pub struct OneGroup;

impl Groups for OneGroup {}
