//! Records what happened to each process and why. Only [`ProcessLog`] knows which exits the harness
//! caused.
//!
//! `exits` finds the cause of each exit.

use super::Clock;
use super::launcher::{ExitStatus, ProcessExit};
use super::logs::{ProcessOutput, crash_lines, exit_lines, has_lasting_error, start_lines};
use super::node_process::NodeProcess;
use history::{Nanos, NodeId};
use records::logs::has_possible_error;
use records::{ExitCause, fatal_error};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;
use systems::NodeAddresses;

/// A process that was ready for so long has survived the errors of its start.
const SURVIVAL_NANOS: u64 = 500_000_000;

/// How often in a row a node is started again after a crash, in its first start, or on a crash state.
pub(super) const RESTART_LIMIT: usize = 5;

/// A change of a node's state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NodeEvent {
    /// The node became ready.
    Ready {
        /// The node.
        node: NodeId,
        /// The process ID of the node.
        pid: i32,
        /// When the harness received the node's ready line.
        at: Nanos,
    },
    /// The node's process ended.
    Exit(NodeExit),
}

/// The exit of a node's process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeExit {
    /// The node.
    pub node: NodeId,
    /// The ID of the process. It has been reaped, so another process may have this ID.
    pub pid: i32,
    /// When the harness learned of the exit.
    pub at: Nanos,
    /// How the process ended.
    pub status: ExitStatus,
    /// Why the process ended.
    pub cause: ExitCause,
    /// The lines of the node's log that best explain why it ended: its fatal error, or else the
    /// last lines. Empty if the cause is [`ExitCause::Fault`] or [`ExitCause::Stop`].
    pub log: Vec<String>,
}

/// An action of the harness that may end a process. It is recorded before the action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Intent {
    /// A fault kills the process.
    Kill,
    /// A fault tells the node to shut down, and kills it if it does not.
    Shutdown,
    /// The node is being removed from the cluster. It may learn of this and exit before it is
    /// killed.
    Remove,
    /// The run is over, and the node is told to stop.
    Stop,
    /// The run is over, and the node is killed, either right away or after it failed to stop in
    /// time.
    Force,
    /// The node did not become ready after a restart. It is killed so that the next restart really
    /// starts it.
    KillUnready,
    /// A fault gives the node a valid reason to exit, such as a failed sync or a damaged file.
    PermitExit,
    /// Like `PermitExit`, for a server that may refuse damaged files by `abort` or with any exit code.
    PermitAbort,
    /// A fault has told the node to leave or to stop. It may end with any code, or by a signal that asks for its
    /// end, but must not panic.
    Leave,
    /// The system's file says that a service manager starts the node again after this exit.
    Restart,
}

#[derive(Clone, Debug, Default)]
struct NodeState {
    /// The running process, if there is one.
    pid: Option<i32>,
    addresses: Option<NodeAddresses>,
    ready_at: Option<Nanos>,
    /// The harness's actions that may end this process, in order. A later action does not cancel an
    /// earlier one.
    intents: Vec<Intent>,
    paused: bool,
    /// The length of the log when the process became ready.
    ready_length: u64,
}

/// Called for each event when it happens, on the thread that learns of the event.
pub(crate) type EventListener = Box<dyn Fn(&NodeEvent) + Send>;

/// The processes of one deployment.
pub(super) struct ProcessLog {
    nodes: BTreeMap<NodeId, NodeState>,
    /// Each node's log, and its length when the node's last process was started.
    outputs: BTreeMap<NodeId, (PathBuf, u64)>,
    /// The length of each node's log when the node was told to stop.
    stopped_at: BTreeMap<NodeId, u64>,
    /// The token of the run, which marks the harness's own lines in the logs.
    token: String,
    events: Vec<NodeEvent>,
    listener: Option<EventListener>,
    /// Exits of processes that are not registered yet. If a process ends at once,
    /// its exit is reported before the reply to the request that started it.
    early_exits: BTreeMap<(NodeId, i32), ProcessExit>,
    /// Nodes with damaged files. Their processes may refuse to start.
    damaged: BTreeSet<NodeId>,
    /// The nodes whose processes have [`Intent::Leave`] from their start.
    leaving: BTreeSet<NodeId>,
    /// The nodes whose syncs have ever failed, or whose files were ever damaged.
    bad_disks: BTreeSet<NodeId>,
    /// The ways in which a process on damaged files may end.
    refusals: &'static [Intent],
    /// The nodes whose commands succeeded and left processes behind.
    in_background: BTreeSet<NodeId>,
    /// The exit codes after which each node is started again.
    restart_codes: BTreeMap<NodeId, Vec<i32>>,
    /// Whether a node is started again after a crash.
    pub(super) restarts_crashes: bool,
    /// How often each node has crashed since it last stayed up, or since a fault gave it another chance.
    pub(super) crashes_in_a_row: BTreeMap<NodeId, usize>,
    /// The nodes in which LeakSanitizer could not work at an exit.
    pub(super) unchecked_for_leaks: BTreeSet<NodeId>,
    /// The first ready node that an orderly stop had to kill, with the time that it was given.
    pub(super) forced_shutdown: Option<(NodeId, Duration)>,
    clock: Clock,
}

impl ProcessLog {
    pub(super) fn new(token: String, clock: Clock) -> Self {
        Self {
            nodes: BTreeMap::new(),
            outputs: BTreeMap::new(),
            stopped_at: BTreeMap::new(),
            token,
            events: Vec::new(),
            listener: None,
            early_exits: BTreeMap::new(),
            damaged: BTreeSet::new(),
            leaving: BTreeSet::new(),
            bad_disks: BTreeSet::new(),
            refusals: &[Intent::PermitExit],
            in_background: BTreeSet::new(),
            restart_codes: BTreeMap::new(),
            restarts_crashes: false,
            crashes_in_a_row: BTreeMap::new(),
            unchecked_for_leaks: BTreeSet::new(),
            forced_shutdown: None,
            clock,
        }
    }

    /// Records that a process is about to be started. Its output will begin at the current end of
    /// the log.
    pub(super) fn starting(&mut self, node: NodeId, log: &Path) {
        self.outputs.insert(node, (log.to_owned(), length(log)));
    }

    /// Returns a node's log, and where the output of its last process begins.
    pub(super) fn output(&self, node: NodeId) -> Option<(PathBuf, u64)> {
        self.outputs.get(&node).cloned()
    }

    /// Forgets the exit of a process that ran in the place of a node, and was never registered.
    pub(super) fn forget_exit(&mut self, process: NodeProcess) {
        self.early_exits.remove(&(process.node, process.pid));
    }

    /// Returns the length of a node's log when the node was told to stop, if it was.
    pub(super) fn stopped_at(&self, node: NodeId) -> Option<u64> {
        self.stopped_at.get(&node).copied()
    }

    /// Returns up to `count` lines that best explain why the node's last process ended.
    pub(super) fn exit_lines(&self, node: NodeId, count: usize) -> Vec<String> {
        let Some((log, start)) = self.outputs.get(&node) else { return Vec::new() };
        exit_lines(ProcessOutput { log, start: *start, token: &self.token }, count)
    }

    /// Returns the lines to show if the node's last process has failed to start.
    pub(super) fn start_lines(&self, node: NodeId) -> Vec<String> {
        let Some((log, start)) = self.outputs.get(&node) else { return Vec::new() };
        start_lines(ProcessOutput { log, start: *start, token: &self.token })
    }

    /// Returns the lines that are recorded of an exit, without an error of the start that the process has survived.
    fn final_lines(&self, node: NodeId, state: &NodeState) -> Vec<String> {
        let Some((log, start)) = self.outputs.get(&node) else { return Vec::new() };
        let output = ProcessOutput { log, start: *start, token: &self.token };
        let lines = crash_lines(output);
        let has_error = fatal_error::find(&lines).is_some() || has_possible_error(&lines);
        let has_survived =
            state.ready_at.is_some_and(|ready| ready.0 + SURVIVAL_NANOS <= (self.clock)().0);
        if has_survived
            && has_error
            && !has_lasting_error(&lines)
            && length(log) >= state.ready_length
        {
            return crash_lines(ProcessOutput { start: state.ready_length, ..output });
        }
        lines
    }

    /// Registers a new process with the ways in which it may end, and records its exit if that has already come.
    pub(super) fn spawned(&mut self, node: NodeId, pid: i32) {
        let mut intents =
            if self.damaged.contains(&node) { self.refusals.to_vec() } else { Vec::new() };
        intents.extend(self.may_exit(node).then_some(Intent::Leave));
        self.nodes.insert(node, NodeState { pid: Some(pid), intents, ..NodeState::default() });
        if let Some(exit) = self.early_exits.remove(&(node, pid)) {
            self.exited(exit);
        }
    }

    /// Records that a process is ready. Returns `false` if it has already ended.
    pub(super) fn ready(&mut self, node: NodeId, pid: i32, addresses: NodeAddresses) -> bool {
        let at = (self.clock)();
        let Some(state) = self.nodes.get_mut(&node).filter(|state| state.pid == Some(pid)) else {
            return false;
        };
        state.addresses = Some(addresses);
        state.ready_at = Some(at);
        state.ready_length = self.outputs.get(&node).map_or(0, |(log, _)| length(log));
        self.push(NodeEvent::Ready { node, pid, at });
        true
    }

    /// Calls `listener` for every event so far, and for each further event when it happens.
    pub(super) fn set_listener(&mut self, listener: EventListener) {
        self.events.iter().for_each(&listener);
        self.listener = Some(listener);
    }

    fn push(&mut self, event: NodeEvent) {
        if let Some(listener) = &self.listener {
            listener(&event);
        }
        self.events.push(event);
    }

    pub(super) fn had_bad_disk(&self, node: NodeId) -> bool {
        self.bad_disks.contains(&node)
    }

    pub(super) fn damaged(&self) -> Vec<NodeId> {
        self.damaged.iter().copied().collect()
    }

    /// Records whether the files of a node are damaged.
    pub(super) fn set_damaged(&mut self, node: NodeId, damaged: bool) {
        if damaged {
            self.damaged.insert(node);
            self.bad_disks.insert(node);
        } else {
            self.damaged.remove(&node);
        }
    }

    pub(super) fn paused(&mut self, node: NodeId, paused: bool) {
        if let Some(state) = self.nodes.get_mut(&node) {
            state.paused = paused;
        }
    }

    pub(super) fn in_background(&self) -> &BTreeSet<NodeId> {
        &self.in_background
    }

    pub(super) fn pid(&self, node: NodeId) -> Option<i32> {
        self.nodes.get(&node)?.pid
    }

    pub(super) fn addresses(&self, node: NodeId) -> Option<NodeAddresses> {
        self.nodes.get(&node)?.addresses
    }

    pub(super) fn running(&self) -> Vec<(NodeId, i32)> {
        self.nodes.iter().filter_map(|(node, state)| Some((*node, state.pid?))).collect()
    }

    pub(super) fn live(&self) -> Vec<NodeId> {
        let serving = |state: &NodeState| state.addresses.is_some() && !state.paused;
        self.nodes.iter().filter(|(_, state)| serving(state)).map(|(node, _)| *node).collect()
    }

    pub(super) fn node_events(&self, from: usize) -> Vec<NodeEvent> {
        self.events.get(from..).unwrap_or_default().to_vec()
    }

    pub(super) fn exits(&self) -> Vec<NodeExit> {
        let exit = |event: &NodeEvent| match event {
            NodeEvent::Exit(exit) => Some(exit.clone()),
            NodeEvent::Ready { .. } => None,
        };
        self.events.iter().filter_map(exit).collect()
    }
}

fn length(log: &Path) -> u64 {
    std::fs::metadata(log).map_or(0, |log| log.len())
}

mod exits;
#[cfg(test)]
mod tests;
