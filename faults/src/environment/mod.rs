//! The interface between faults and the system under test.
//!
//! The harness implements [`Environment`] for real nodes. Tests implement it with a fake that records calls. Faults
//! have no other access to the outside, so the same schedule can be played against real nodes and in tests. A system
//! that does not support an operation returns an error.
//!
//! Every method that waits has its own time limit, and the nemesis adds a longer one.
//!
//! `process`, `administration`, `backups` and `shards` hold the optional interfaces for processes, cluster members,
//! backups and shards. `power` holds the steps of a power loss, and `receipt` the record that each fault leaves.

mod administration;
mod backups;
mod commands;
mod packets;
mod power;
mod process;
mod receipt;
mod shards;
mod upgrades;

pub use administration::{Administration, Handover, Member, Members, SnapshotTaken};
pub use backups::{BackupMode, Backups, RestoreOutcome};
pub use commands::{CommandCall, CommandStep, Commands};
pub use packets::{Disturbance, PacketCounts, Packets};
pub use power::{PowerEffect, PowerStep};
pub use process::{
    CpuShare, ObservedProcess, ObservedShutdown, ProcessState, ProcessUsage, Processors,
};
pub use receipt::{Cause, Receipt, Strike};
pub use shards::{Shard, ShardMap, Shards};
pub use upgrades::{ObservedVersion, Upgrades};

use crate::clock::Clocks;
use crate::disk::Disks;
use crate::entry::LoadChange;
use crate::error::{BoxFuture, EnvironmentError, TryFuture};
use crate::fault::{Budget, NodeKind};
use crate::message::Messages;
use crate::moments::MomentLog;
use crate::network::link::{ClientConnection, ClientCounters, Link, LinkCounters, NetworkPlan};
use history::{Nanos, NodeId};
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::Duration;

/// Controls the network between the nodes, and between clients and nodes.
pub trait Network: Send + Sync {
    /// Replaces the current plan by `plan`, on all links at once. After this returns, no byte passes a held link.
    fn apply(&self, plan: NetworkPlan) -> TryFuture<'_, AppliedPlan>;

    /// Restores normal delivery on all links without waiting for a reply, for use in `Drop`.
    fn release(&self);

    /// Returns the open client connections. Empty if the network does not track individual connections.
    fn client_connections(&self) -> Vec<ClientConnection> {
        Vec::new()
    }

    /// Returns how many connections have been opened over a link.
    fn opened_connections(&self, _link: Link) -> u64 {
        0
    }

    /// Returns the interface for faults of single packets, or `None` if the network carries only streams.
    fn packets(&self) -> Option<&dyn Packets> {
        None
    }

    /// Carries out a step in the power loss of a node's machine, and returns the effects that the step has here.
    /// [`release`](Self::release) switches every machine on.
    fn power(&self, _node: NodeId, _step: PowerStep) -> TryFuture<'_, Vec<PowerEffect>> {
        Box::pin(async { Ok(Vec::new()) })
    }
}

/// The state of the network at the moment when a plan took effect.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AppliedPlan {
    /// How many plans have taken effect, this one included.
    pub epoch: u64,
    /// The counters of each link at exactly the moment when the plan took effect.
    pub counters: BTreeMap<Link, LinkCounters>,
    /// The counters of the traffic between each node and its clients, at the moment when the plan took effect.
    pub clients: BTreeMap<NodeId, ClientCounters>,
}

/// The system under test, as seen by faults.
pub trait Environment: Send + Sync {
    /// Returns all nodes in ascending order, including dead ones.
    fn nodes(&self) -> Vec<NodeId>;

    /// Returns the leader as last observed, or `None` if there is no leader or it is unknown.
    fn leader(&self) -> Option<NodeId>;

    /// Returns all nodes that lead, in a system that has several leaders by design. Otherwise empty.
    fn leaders(&self) -> Vec<NodeId> {
        Vec::new()
    }

    /// Returns how many leader changes have been observed. The count never decreases. While a caller polls it, the
    /// harness queries the nodes more often, so it is at most a few milliseconds out of date.
    fn leader_changes(&self) -> u64;

    /// Returns the kinds of node, the main one first. Empty if all nodes are alike.
    fn kinds(&self) -> &[NodeKind] {
        &[]
    }

    /// Like [`leader`](Self::leader), among the nodes of a kind.
    fn leader_of(&self, kind: &NodeKind) -> Option<NodeId> {
        self.leader().filter(|leader| kind.nodes.contains(leader))
    }

    /// Like [`leader_changes`](Self::leader_changes), among the nodes of a kind.
    fn leader_changes_of(&self, _kind: &NodeKind) -> u64 {
        self.leader_changes()
    }

    /// Completes once all nodes have caught up and the system has served clients since this call. Unlike the other
    /// methods, this one may wait forever.
    fn recovered(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }

    /// Is called when no further round fits into the planned time. Completes with a class that should get one more
    /// round and the most time that it may take, or with `None` if the faults are over. It may wait forever.
    fn further_round(&self) -> BoxFuture<'_, Option<(String, Duration)>> {
        Box::pin(async { None })
    }

    /// Says whether the run must go on beyond its planned time, because a silence of the nodes may need to be decided.
    fn prolong(&self, _is_undecided: bool) {}

    /// Returns whether a wait that has lasted for `waited` has had its `limit`, not counting the time that the nodes
    /// lost to a busy machine. It is true after four times the limit at the latest.
    fn has_waited(&self, waited: Duration, limit: Duration) -> bool {
        waited >= limit
    }

    /// Returns a flag that is set while the workload wants no faults. The nemesis then heals all faults at once, and
    /// leaves out those that become due.
    fn quiet(&self) -> Option<tokio::sync::watch::Receiver<bool>> {
        None
    }

    /// Changes the work of the clients, until the next call.
    fn change_load(&self, _load: LoadChange) {}

    /// Returns how many writes the system has acknowledged to the clients.
    fn acknowledged_writes(&self) -> u64 {
        0
    }

    /// Returns what the system claims to survive. With a budget, the nemesis shrinks or skips faults while nodes are down
    /// that the schedule expects to run.
    fn budget(&self) -> Option<Budget> {
        None
    }

    /// Returns the nodes that have no process or are still starting, for whatever reason.
    fn dead_nodes(&self) -> Vec<NodeId> {
        Vec::new()
    }

    /// Returns the nodes whose files may still hold the damage of an earlier fault.
    fn damaged_nodes(&self) -> Vec<NodeId> {
        Vec::new()
    }

    /// Returns the time since the start of the run, on the clock that also timestamps the history.
    fn now(&self) -> Nanos;

    /// Returns the network between the nodes and their clients.
    fn network(&self) -> &dyn Network;

    /// Returns the administrative operations, or `None` if the system does not support them.
    fn administration(&self) -> Option<&dyn Administration> {
        None
    }

    /// Returns the commands of the system's own classes, or `None` if the environment cannot run any.
    fn commands(&self) -> Option<&dyn Commands> {
        None
    }

    /// Returns the interface for backups, or `None` if the system takes none.
    fn backups(&self) -> Option<&dyn Backups> {
        None
    }

    /// Returns the interface for shards, or `None` if the system has none.
    fn shards(&self) -> Option<&dyn Shards> {
        None
    }

    /// Returns the interface for upgrades, or `None` if the nodes have only one variant.
    fn upgrades(&self) -> Option<&dyn Upgrades> {
        None
    }

    /// Returns the disks under the nodes, or `None` if the harness does not control them.
    fn disks(&self) -> Option<&dyn Disks> {
        None
    }

    /// Returns where the moments and the rounds of the run are recorded, or `None` if they are not watched.
    fn moments(&self) -> Option<&std::sync::Mutex<MomentLog>> {
        None
    }

    /// Returns the lines that a node has logged since the last call.
    fn new_log_lines(&self, _node: NodeId) -> Vec<String> {
        Vec::new()
    }

    /// Returns the interface for message faults, or `None` if the environment does not support them.
    fn messages(&self) -> Option<&dyn Messages> {
        None
    }

    /// Kills the node's process with SIGKILL and returns once the process is gone.
    fn kill(&self, node: NodeId) -> TryFuture<'_, ObservedProcess>;

    /// Returns whether [`shut_down`](Self::shut_down) is likely to end a node in an orderly way.
    fn can_shut_down(&self) -> bool {
        false
    }

    /// Stops the node as an operator would, kills it if it is late, and returns once the process is gone.
    fn shut_down(&self, _node: NodeId) -> TryFuture<'_, ObservedShutdown> {
        Box::pin(async { Err(EnvironmentError("these nodes can only be killed".to_owned())) })
    }

    /// Starts a dead node with the data it left, and returns once the node serves requests. If the node already
    /// runs, this only reports its state.
    fn restart(&self, node: NodeId) -> TryFuture<'_, ObservedProcess>;

    /// Returns how long one [`restart`](Self::restart) may take, for nodes that need more than a few seconds. The
    /// nemesis extends its own time limits accordingly.
    fn restart_limit(&self) -> Duration {
        Duration::ZERO
    }

    /// Stops the node's process with SIGSTOP and returns once the process is seen to be stopped.
    fn pause(&self, node: NodeId) -> TryFuture<'_, ObservedProcess>;

    /// Resumes the node's process with SIGCONT and returns once the process is seen to run.
    fn resume(&self, node: NodeId) -> TryFuture<'_, ObservedProcess>;

    /// Returns the clocks of the nodes, or `None` if the nodes only have the machine's clocks.
    fn clocks(&self) -> Option<&dyn Clocks> {
        None
    }

    /// Returns how far the wall clock of a node may be from the true time, if the system claims a bound.
    fn max_clock_skew(&self) -> Option<Duration> {
        None
    }

    /// Returns the interface for limiting the nodes' CPU time, or `None` if the environment does not support it.
    fn processors(&self) -> Option<&dyn Processors> {
        None
    }

    /// Writes an event of the nemesis (type `info`) to the history. The recorder adds the index and the time.
    fn record(&self, fault: &str, value: Value);

    /// Writes a receipt to `faults.jsonl`.
    fn receipt(&self, receipt: &Receipt);

    /// Undoes everything that can be undone without waiting: resumes the processes in `paused`,
    /// restores the network, heals every disk, and resets all clocks and processor shares. The
    /// nemesis calls this if it is dropped during a fault. Dead nodes are not restarted.
    fn release(&self, paused: &[NodeId]);
}
