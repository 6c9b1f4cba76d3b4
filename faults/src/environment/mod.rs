//! The interface between faults and the system under test.
//!
//! Faults reach the outside only through an [`Environment`], so the same schedule can be played against real nodes and
//! in tests. Every environment has `process`, `network`, `leaders` and `run`. The other modules hold optional abilities,
//! except `power` with the steps of a power loss, and `receipt` with the record that each fault leaves.
//!
//! Every method that waits has its own time limit, and the nemesis adds a longer one.

mod administration;
mod backups;
mod commands;
mod leaders;
mod network;
mod packets;
mod power;
mod process;
mod receipt;
mod run;
mod shards;
mod upgrades;

pub use administration::{Administration, Handover, Member, Members, SnapshotTaken};
pub use backups::{BackupMode, Backups, RestoreOutcome};
pub use commands::{CommandCall, CommandStep, Commands};
pub use leaders::Leaders;
pub use network::{AppliedPlan, Network};
pub use packets::{Disturbance, PacketCounts, Packets};
pub use power::{PowerEffect, PowerStep};
pub use process::{
    CpuShare, ObservedProcess, ObservedShutdown, ProcessState, ProcessUsage, Processes, Processors,
};
pub use receipt::{Cause, Receipt, Strike};
pub use run::Run;
pub use shards::{Shard, ShardMap, Shards};
pub use upgrades::{ObservedVersion, Upgrades};

use crate::clock::Clocks;
use crate::disk::Disks;
use crate::fault::{Budget, NodeKind};
use crate::message::Messages;
use crate::moments::MomentLog;
use history::NodeId;
use parking_lot::Mutex;
use std::time::Duration;
use tokio::sync::watch;

/// The system under test and its run, as seen by faults. An ability is `None` if the system or the run lacks it.
#[derive(Clone, Copy)]
pub struct Environment<'a> {
    /// The processes of the nodes.
    pub processes: &'a dyn Processes,
    /// The network between the nodes and their clients.
    pub network: &'a dyn Network,
    /// Which nodes lead.
    pub leaders: &'a dyn Leaders,
    /// The clock, the records and the clients of the run.
    pub run: &'a dyn Run,

    /// The kinds of node, the main one first. Empty if all nodes are alike.
    pub kinds: &'a [NodeKind],
    /// What the system claims to survive. With a budget, the nemesis shrinks or skips faults while nodes are down that
    /// the schedule expects to run.
    pub budget: Option<Budget>,
    /// How far the wall clock of a node may be from the true time, if the system claims a bound.
    pub max_clock_skew: Option<Duration>,
    /// A flag that is set while the workload wants no faults. The nemesis then heals all faults at once, leaves out those
    /// that become due, and begins no round.
    pub quiet: Option<&'a watch::Receiver<bool>>,
    /// Where the moments and the rounds of the run are recorded, if they are watched.
    pub moments: Option<&'a Mutex<MomentLog>>,

    /// Changes the members and the leader, and takes snapshots.
    pub administration: Option<&'a dyn Administration>,
    /// Runs the commands of the system's own classes.
    pub commands: Option<&'a dyn Commands>,
    /// Switches nodes between two variants.
    pub upgrades: Option<&'a dyn Upgrades>,
    /// Controls the disks under the nodes.
    pub disks: Option<&'a dyn Disks>,
    /// Controls the clocks of the nodes.
    pub clocks: Option<&'a dyn Clocks>,
    /// Limits the processor time of the nodes.
    pub processors: Option<&'a dyn Processors>,
    /// Controls single messages between the nodes.
    pub messages: Option<&'a dyn Messages>,
    /// Takes backups and restores them.
    pub backups: Option<&'a dyn Backups>,
    /// Splits and moves shards.
    pub shards: Option<&'a dyn Shards>,
}

impl<'a> Environment<'a> {
    /// Returns an environment without claims and optional abilities.
    pub fn new(
        processes: &'a dyn Processes,
        network: &'a dyn Network,
        leaders: &'a dyn Leaders,
        run: &'a dyn Run,
    ) -> Self {
        Self {
            processes,
            network,
            leaders,
            run,
            kinds: &[],
            budget: None,
            max_clock_skew: None,
            quiet: None,
            moments: None,
            administration: None,
            commands: None,
            upgrades: None,
            disks: None,
            clocks: None,
            processors: None,
            messages: None,
            backups: None,
            shards: None,
        }
    }

    /// Undoes everything that can be undone without waiting. The nemesis calls this if it is dropped during a fault.
    pub(crate) fn release(&self, paused: &[NodeId]) {
        self.processes.release(paused);
        self.network.release();
        if let Some(disks) = self.disks {
            disks.release();
        }
        if let Some(messages) = self.messages {
            messages.release();
        }
    }
}
