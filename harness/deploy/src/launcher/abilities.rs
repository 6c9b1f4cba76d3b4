//! What a [`Launcher`](super::Launcher) may offer beyond starting and signalling processes.

use super::{EntryPoint, FaultCommands, LaunchError, Location, ReadyCheck, write_private};
use crate::error::DeployError;
use crate::node_process::NodeProcess;
use faults::disk::{DiskCommand, DiskReply, FlippedBit, Sightings, TruncatedFile, WatchCommand};
use faults::{Clocks, CommandCall};
use history::NodeId;
use mechanisms::netns::Namespaces;
use recording::stall::Stalls;
use records::values::exit::Failure;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use systems::{Lifecycle, NodeFile, NodeSpec, Probe, System};
use tokio::sync::watch;

/// The optional parts of a launcher.
#[derive(Clone, Copy)]
pub struct Abilities<'a> {
    pub commands: &'a dyn NodeCommands,
    pub disks: Option<&'a dyn NodeDisks>,
    /// The nodes' own clocks.
    pub clocks: Option<&'a dyn Clocks>,
    pub variants: Option<&'a dyn Variants>,
    pub inspection: Option<&'a dyn Inspection>,
    pub hosts: Option<&'a dyn Hosts>,
    pub services: Option<&'a dyn Services>,
}

impl Abilities<'_> {
    /// No optional part. Commands run on this machine.
    pub const NONE: Self = Self {
        commands: &PlainCommands,
        disks: None,
        clocks: None,
        variants: None,
        inspection: None,
        hosts: None,
        services: None,
    };
}

/// Writes the files of a node, and runs the commands beside it. The defaults do so on this machine.
pub trait NodeCommands {
    /// Writes a node's files in its data folder, or else creates its own folder with the other files.
    fn write_files(&self, _: &Lifecycle, _spec: &NodeSpec, _in_data: bool) -> Result<(), String> {
        Ok(())
    }

    /// Writes certificates and keys into a node's own folder.
    fn write_certificates(
        &self,
        lifecycle: &Lifecycle,
        spec: &NodeSpec,
        files: Vec<NodeFile>,
    ) -> Result<(), String> {
        let Some(workplace) = lifecycle.workplace(spec.node, &spec.data) else { return Ok(()) };
        write_private(&workplace.folder, &files, workplace.account.as_ref())
    }

    /// Runs a node's `ready` command once, and ends it when `is_over` returns true.
    fn run_ready_command(
        &self,
        lifecycle: &Lifecycle,
        spec: &NodeSpec,
        is_over: &dyn Fn() -> bool,
    ) -> ReadyCheck {
        lifecycle
            .ready_command(spec)
            .map_or(ReadyCheck::Passed, |command| command.attempt(is_over).into())
    }

    /// Runs a command of a fault once, beside its node, and returns the last line that it printed. `None` if it was
    /// ended because `is_over` returned true. The error continues a sentence that starts with the command's name.
    fn run_fault_command(
        &self,
        lifecycle: &Lifecycle,
        spec: &NodeSpec,
        call: &CommandCall,
        peer: Option<IpAddr>,
        is_over: &dyn Fn() -> bool,
    ) -> Result<Option<String>, String> {
        let command = lifecycle.fault_command(spec, call, peer);
        self.fault_commands()
            .unwrap_or(&FaultCommands::default())
            .run(spec.node, call, command, is_over)
    }

    /// Returns what keeps the background processes of faults. Without it, they end with their command.
    fn fault_commands(&self) -> Option<&FaultCommands> {
        None
    }

    /// Creates the system's [probe](System::probe) for a node.
    fn probe(
        &self,
        system: &dyn System,
        spec: Option<&NodeSpec>,
        address: SocketAddr,
    ) -> Box<dyn Probe> {
        system.probe(spec, address)
    }

    /// Lets the system [prepare](System::stop) a node for its end.
    fn prepare_stop(
        &self,
        system: &dyn System,
        spec: &NodeSpec,
        address: SocketAddr,
        pid: i32,
        limit: Duration,
    ) {
        system.stop(spec, address, pid, limit);
    }

    /// Like [`prepare_stop`](Self::prepare_stop), while the run goes on.
    fn prepare_shutdown(
        &self,
        system: &dyn System,
        spec: &NodeSpec,
        address: SocketAddr,
        pid: i32,
        limit: Duration,
    ) {
        self.prepare_stop(system, spec, address, pid, limit);
    }
}

struct PlainCommands;

impl NodeCommands for PlainCommands {}

/// The data of the nodes: ordinary files, or files on simulated disks.
pub trait NodeDisks {
    /// Returns whether the nodes' data is on simulated disks.
    fn are_mounted(&self) -> bool;

    /// Sends a command to a simulated disk, and waits for its answer.
    fn request(&self, node: NodeId, order: DiskCommand) -> Result<DiskReply, String>;

    /// Like [`request`](Self::request), for a command about moments.
    fn watch(&self, node: NodeId, command: WatchCommand) -> Result<Sightings, String>;

    /// Tells every disk to heal, without waiting for the answers.
    fn release(&self);

    /// Makes everything on the simulated disks durable. Their counters of syncs start again at 0.
    fn write_back(&self) -> Result<(), String>;

    /// Flips one bit in a file of a dead node. Returns `None` if no file may be damaged.
    fn flip(&self, node: NodeId, seed: u64) -> io::Result<Option<FlippedBit>>;

    /// Cuts the end off a file of a dead node. Returns `None` if no file may be damaged.
    fn truncate(&self, node: NodeId, seed: u64) -> io::Result<Option<TruncatedFile>>;

    /// Undoes the last damage to a node's files. Returns `false` if nothing had to be restored.
    fn flip_back(&self, node: NodeId) -> io::Result<bool>;

    /// Deletes the data of a dead node durably, and forgets its damage. Returns whether there was a file.
    fn wipe(&self, node: NodeId) -> io::Result<bool>;
}

/// Switches nodes between the two variants of an upgrade.
pub trait Variants {
    /// Changes what a stopped node keeps between its starts from its `old` variant to the `new` one.
    fn change_variant(
        &self,
        system: &dyn System,
        old: &NodeSpec,
        new: &NodeSpec,
    ) -> Result<(), LaunchError>;

    /// Returns the executable or the image that a process is seen to run.
    fn program(&self, process: NodeProcess) -> Option<String>;
}

/// Looks at the processes and sockets of the nodes.
pub trait Inspection {
    /// Returns the processes of a node, if they see the files of this machine.
    fn processes(&self, _node: NodeId) -> Vec<i32> {
        Vec::new()
    }

    /// Returns the ID of the process on this machine that owns the nodes, while there is one.
    fn owner_pid(&self) -> Option<u32> {
        None
    }

    /// Checks that the `running` nodes have no connections that faults cannot reach. Returns how many sockets they hold.
    fn audit(
        &self,
        running: &dyn Fn() -> BTreeMap<NodeId, i32>,
        namespaces: Option<&Namespaces>,
    ) -> Result<usize, DeployError>;
}

/// The other machines on which the nodes run.
pub trait Hosts {
    /// Returns the work that copies these files of the nodes to the run folder.
    fn fetcher(&self, kind: FileKind) -> Option<Fetcher>;

    /// Describes the machines of the nodes, other than this one.
    fn records(&self) -> Vec<HostRecord>;

    /// Returns the round trip to the farthest node.
    fn round_trip(&self) -> Duration;

    /// Returns the worst delays of other machines and of the ways to them, and the time lost there, since the last call.
    fn take_stalls(&self) -> (Stalls, Duration);

    /// Returns a receiver of the failure that ends the run when a machine is lost.
    fn loss(&self) -> watch::Receiver<Option<Failure>>;
}

/// The services of a compose file.
pub trait Services {
    /// Returns the place in which programs of a service run, if there is such a service.
    fn service(&self, name: &str) -> Option<Arc<dyn Location>>;

    /// Runs a shell line in every replica of every service. Returns its output from those in which it succeeds.
    fn run_in_services(&self, line: &str) -> Vec<(Arc<dyn Location>, String)>;

    /// Returns the main processes of the services that are no nodes.
    fn entry_points(&self) -> Vec<EntryPoint>;

    /// Returns what has gone wrong so far with processes that are no nodes.
    fn warnings(&self) -> Vec<String>;

    /// Returns the processes of nodes that run on this machine, but do not descend from the harness.
    fn foreign_processes(&self) -> Vec<i32>;
}

/// Copies files to the run folder. It blocks.
pub(crate) type Fetcher = Box<dyn FnOnce() -> Result<(), String> + Send>;

/// The files of a node that come back after its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FileKind {
    /// The data folder and the record of messages, which a valid run does not keep.
    Data,
    /// Everything else, such as configuration files.
    Other,
}

/// One host in `deployment.json`.
#[derive(Clone, Debug, serde::Serialize)]
pub struct HostRecord {
    pub name: String,
    pub(crate) nodes: Vec<NodeId>,
    pub(crate) steady_clock_ahead_ns: i64,
    pub(crate) wall_clock_ahead_ns: i64,
    /// The largest error of the two offsets, and of every time that was converted.
    pub(crate) clock_error_ns: u64,
    pub dropped_datagrams: u64,
}
