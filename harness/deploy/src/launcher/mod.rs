//! How nodes are launched: the [`Launcher`] trait, and its implementation for local processes.
//!
//! Read `local` next. `steps` says what it runs, and `files` writes the files of nodes. `clocks` and `disks` are two of its optional abilities, and [`disk_server`] is
//! the process behind the disks. `location` says where the user's programs run. `side_logs` completes the logs of nodes.
//!
//! A launcher only does what it is told. It never restarts a node, and does not decide whether an
//! exit was expected; the deployment does both.

mod clocks;
mod damage;
pub mod disk_server;
mod disks;
mod fault_commands;
mod files;
mod local;
mod location;
mod machines;
mod side_logs;
mod steps;

// All launchers share the supervisor's words for signals, exits and errors.
pub use super::supervisor::{
    ExitHook, ExitStatus, NodeSignal, ProcessExit, SupervisorError as LaunchError,
};
pub(super) use clocks::NodeClocks;
pub(super) use disks::DiskSet;
pub(crate) use fault_commands::FaultCommands;
pub(super) use files::write_private;
pub(super) use local::LocalLauncher;
pub use location::{ClientsHost, EntryPoint, Location};
pub(super) use machines::create_machines;
pub use steps::Step;
pub(crate) use steps::{ReadyCheck, assertion_file};

use super::error::DeployError;
use super::node_process::NodeProcess;
use faults::disk::{DiskCommand, DiskReply, FlippedBit, Sightings, TruncatedFile, WatchCommand};
use faults::{Clocks, CommandCall, CpuShare, ProcessState, ProcessUsage};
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

/// Is told again and again what the start is waiting for, as in `for n2: nothing is listening at …`.
pub type OnWait<'a> = &'a dyn Fn(String);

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

/// Runs the nodes of one deployment. Dropping a launcher ends every node.
///
/// A launcher appends a node's output to the node's log as it is written, and all of it before it reports an exit.
///
/// Every call blocks, for a limited time. A process ID must be positive, and has to be unique only
/// among the processes of one node. [`LaunchError::Refused`] means that a request had no effect.
/// After any other error, the request may still take effect.
pub trait Launcher: Send + Sync {
    /// Sets the callback for exits, before the first start. It is called once per exit, before
    /// [`await_exit`](Self::await_exit) returns, and possibly before [`start`](Self::start) does.
    fn on_exit(&self, hook: ExitHook);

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

    /// Runs a command of a node. Returns its process ID.
    fn start(&self, system: &dyn System, spec: &NodeSpec, step: Step) -> Result<i32, LaunchError>;

    /// Waits for a process's ready line. If the process ends first, the error is
    /// [`LaunchError::Refused`] with a sentence fragment that says how.
    fn await_ready(&self, process: NodeProcess, limit: Duration) -> Result<String, LaunchError>;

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

    /// Changes what a stopped node keeps between its starts from its `old` variant to the `new` one.
    fn change_variant(
        &self,
        _: &dyn System,
        _old: &NodeSpec,
        _new: &NodeSpec,
    ) -> Result<(), LaunchError> {
        Err(LaunchError::Refused("the launcher cannot upgrade nodes".to_owned()))
    }

    /// Returns the executable or the image that a process is seen to run.
    fn program(&self, _process: NodeProcess) -> Option<String> {
        None
    }

    /// Sends a signal to all processes of a node, and removes its CPU limit. Returns its process ID.
    fn signal(&self, node: NodeId, signal: NodeSignal) -> Result<i32, LaunchError>;

    /// Returns the state in which a process is seen now.
    fn state(&self, process: NodeProcess) -> ProcessState;

    /// Waits until a process is seen to be stopped, or to be running if not `is_paused`. The error
    /// says what was seen instead.
    fn await_paused(
        &self,
        process: NodeProcess,
        is_paused: bool,
        limit: Duration,
    ) -> Result<(), String>;

    /// Waits until a process has ended.
    fn await_exit(&self, process: NodeProcess, limit: Duration) -> Result<ExitStatus, LaunchError>;

    /// Limits the CPU time of a node, until the next signal.
    fn throttle(&self, node: NodeId, share: CpuShare) -> Result<(), LaunchError>;

    /// Returns the CPU time that a process has used. `None` if it has ended.
    fn usage(&self, process: NodeProcess) -> Option<ProcessUsage>;

    /// Leaves the nodes' data in their data folders, ends everything that still runs, and removes
    /// what the launcher has created. The error says what is left.
    fn close(&self) -> Result<(), DeployError>;

    /// Returns the work that copies these files of the nodes to the run folder. `None` if the nodes write them there.
    fn fetcher(&self, _kind: FileKind) -> Option<Fetcher> {
        None
    }

    /// Removes what had to outlive [`close`](Self::close) until the files of the run were read.
    fn leave(&self) {}

    /// Describes the machines of the nodes, other than this one.
    fn hosts(&self) -> Vec<HostRecord> {
        Vec::new()
    }

    /// Returns the round trip to the farthest node.
    fn round_trip(&self) -> Duration {
        Duration::ZERO
    }

    /// Returns the worst delays of other machines and of the ways to them, and the time lost there, since the last call.
    fn take_stalls(&self) -> (Stalls, Duration) {
        Default::default()
    }

    /// Returns the processes of a node, if they see the files of this machine.
    fn processes(&self, _node: NodeId) -> Vec<i32> {
        Vec::new()
    }

    /// Returns the processes of nodes that run on this machine, but do not descend from the harness.
    fn foreign_processes(&self) -> Vec<i32> {
        Vec::new()
    }

    /// Returns a receiver of the failure that ends the run when a machine is lost.
    fn loss(&self) -> watch::Receiver<Option<Failure>> {
        watch::channel(None).1
    }

    /// Returns the place in which programs of a service run, if there is such a service.
    fn service(&self, _name: &str) -> Option<Arc<dyn Location>> {
        None
    }

    /// Runs a shell line in every replica of every service. Returns its output from those in which it succeeds.
    fn run_in_services(&self, _line: &str) -> Vec<(Arc<dyn Location>, String)> {
        Vec::new()
    }

    /// Returns the main processes of the services that are no nodes.
    fn entry_points(&self) -> Vec<EntryPoint> {
        Vec::new()
    }

    /// Returns what has gone wrong so far with processes that are no nodes.
    fn warnings(&self) -> Vec<String> {
        Vec::new()
    }

    /// Returns the ID of the process on this machine that owns the nodes, while there is one.
    fn owner_pid(&self) -> Option<u32> {
        None
    }

    /// Returns the nodes' disks, if the launcher can reach their data.
    fn disks(&self) -> Option<&dyn NodeDisks> {
        None
    }

    /// Returns the nodes' own clocks, if they have any.
    fn clocks(&self) -> Option<&dyn Clocks> {
        None
    }

    /// Checks that the `running` nodes have no connections that faults cannot reach, if the
    /// launcher can see their sockets. Returns how many sockets they hold.
    fn audit(
        &self,
        _running: &dyn Fn() -> BTreeMap<NodeId, i32>,
        _namespaces: Option<&Namespaces>,
    ) -> Result<usize, DeployError> {
        Err(DeployError::Unaudited("the launcher cannot see their sockets".to_owned()))
    }
}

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

/// One host in `deployment.json`.
#[derive(Clone, Debug, serde::Serialize)]
pub struct HostRecord {
    pub name: String,
    pub(super) nodes: Vec<NodeId>,
    pub(super) steady_clock_ahead_ns: i64,
    pub(super) wall_clock_ahead_ns: i64,
    /// The largest error of the two offsets, and of every time that was converted.
    pub(super) clock_error_ns: u64,
    pub dropped_datagrams: u64,
}
