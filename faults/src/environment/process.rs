//! What faults can observe about processes, and the interface that limits their processor time.

use crate::error::{EnvironmentError, TryFuture};
use history::NodeId;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Ends, starts, pauses and resumes the processes of the nodes.
pub trait Processes: Send + Sync {
    /// Returns all nodes in ascending order, including dead ones.
    fn nodes(&self) -> Vec<NodeId>;

    /// Returns the nodes that have no process or are still starting, for whatever reason.
    fn dead_nodes(&self) -> Vec<NodeId> {
        Vec::new()
    }

    /// Returns the nodes whose files may still hold the damage of an earlier fault.
    fn damaged_nodes(&self) -> Vec<NodeId> {
        Vec::new()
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

    /// Returns the lines that a node has logged since the last call.
    fn new_log_lines(&self, _node: NodeId) -> Vec<String> {
        Vec::new()
    }

    /// Resumes the processes in `paused`, and resets all clocks and processor shares, without waiting. Dead nodes are not
    /// restarted.
    fn release(&self, paused: &[NodeId]);
}

/// The state of a process, as observed after an action on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ProcessState {
    /// The process no longer exists and has been reaped.
    Gone,
    /// Stopped: state `T` in `/proc/PID/stat`.
    Stopped,
    /// Alive and not stopped. After a restart, the process is also ready to serve requests.
    Running,
}

/// An observation of a node's process after an action on it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObservedProcess {
    /// The node.
    pub node: NodeId,
    /// The process id at the time of the observation.
    pub pid: u32,
    /// The state of the process.
    pub state: ProcessState,
}

/// What became of a process that was told to stop.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObservedShutdown {
    /// The process after the request.
    pub process: ObservedProcess,
    /// Whether the node had completed its start.
    pub was_ready: bool,
    /// Whether SIGKILL ended the process, because it was late or its `stop` command sends that signal.
    pub was_killed: bool,
}

/// A duty cycle: how long a process runs, and how long it is stopped, in each period.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CpuShare {
    /// How long the process runs in each period, in milliseconds; at least 1.
    pub run_ms: u64,
    /// How long the process is stopped in each period, in milliseconds; at least 1.
    pub stop_ms: u64,
}

/// An observation of a process and its processor time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessUsage {
    /// The process id.
    pub pid: u32,
    /// The processor time that the process has used so far, in milliseconds.
    pub cpu_ms: u64,
    /// Whether the process is stopped.
    pub stopped: bool,
}

/// Limits the CPU time of the nodes' processes.
pub trait Processors: Send + Sync {
    /// Limits the node's process to its share of each period. `None` lifts the limit; the call then returns once the
    /// process is observed running.
    fn ration(&self, node: NodeId, share: Option<CpuShare>) -> TryFuture<'_, ()>;

    /// Observes the node's process.
    fn look(&self, node: NodeId) -> TryFuture<'_, ProcessUsage>;
}
