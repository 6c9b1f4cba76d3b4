//! How nodes are launched: the [`Launcher`] trait, and its implementation for local processes.
//!
//! `abilities` has the optional parts of a launcher. Read `local` next. `steps` says what it runs, and `files` writes the
//! files of nodes. `clocks` and `disks` are two of its abilities, and [`disk_server`] is the process behind the disks.
//! `location` says where the user's programs run. `side_logs` completes the logs of nodes.
//!
//! A launcher only does what it is told. It never restarts a node, and does not decide whether an
//! exit was expected; the deployment does both.

mod abilities;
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
pub(crate) use abilities::Fetcher;
pub use abilities::{
    Abilities, FileKind, HostRecord, Hosts, Inspection, NodeCommands, NodeDisks, Services, Variants,
};
pub(super) use clocks::NodeClocks;
pub(super) use disks::DiskSet;
pub(crate) use fault_commands::FaultCommands;
pub(super) use files::write_private;
pub(super) use local::LocalLauncher;
pub use location::{ClientsHost, EntryPoint, Location};
pub(super) use machines::create_machines;
pub use steps::LaunchStep;
pub(crate) use steps::{ReadyCheck, assertion_file};

use super::error::DeployError;
use super::node_process::NodeProcess;
use faults::{CpuShare, ProcessState, ProcessUsage};
use history::NodeId;
use std::time::Duration;
use systems::{NodeSpec, System};

/// Is told again and again what the start is waiting for, as in `for n2: nothing is listening at …`.
pub type OnWait<'a> = &'a dyn Fn(String);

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

    /// Runs a command of a node. Returns its process ID.
    fn start(
        &self,
        system: &dyn System,
        spec: &NodeSpec,
        step: LaunchStep,
    ) -> Result<i32, LaunchError>;

    /// Waits for a process's ready line. If the process ends first, the error is
    /// [`LaunchError::Refused`] with a sentence fragment that says how.
    fn await_ready(&self, process: NodeProcess, limit: Duration) -> Result<String, LaunchError>;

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

    /// Removes what had to outlive [`close`](Self::close) until the files of the run were read.
    fn leave(&self) {}

    /// Returns what the launcher can do beyond this.
    fn abilities(&self) -> Abilities<'_> {
        Abilities::NONE
    }
}
