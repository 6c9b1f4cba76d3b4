//! Records what happened to each process and why. Only [`ProcessLog`] knows which exits the harness
//! caused.

use super::Clock;
use super::launcher::{ExitStatus, ProcessExit};
use super::logs::{
    ProcessOutput, crash_lines, exit_lines, has_lasting_error, has_left_processes, start_lines,
};
use super::node_process::NodeProcess;
use history::{Nanos, NodeId};
use records::ExitCause;
use records::fatal_error;
use records::logs::exit_kind::{ExitKind, STEADY};
use records::logs::has_possible_error;
use records::logs::is_failed_leak_check;
use records::recovery::time_between;
use records::values::exit_status::RUST_PANIC;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;
use systems::NodeAddresses;

/// The exit codes with which a node may react to its removal from the cluster: EX_CONFIG, or this
/// program's own error code.
const REMOVED_EXIT_CODES: [i32; 2] = [78, 255];

/// A command that waits for its server in the background ends at most this long after the node is ready. A later end is
/// that of the server itself.
const BACKGROUND_NANOS: u64 = 5_000_000_000;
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

    /// Records an action that may end a node's running process. Must be called before the action.
    /// Returns the process ID.
    pub(super) fn record_intent(&mut self, node: NodeId, intent: Intent) -> Option<i32> {
        if let (Intent::Stop, Some((log, _))) = (intent, self.outputs.get(&node)) {
            self.stopped_at.entry(node).or_insert_with(|| length(log));
        }
        if intent == Intent::PermitExit {
            self.bad_disks.insert(node);
        }
        let state = self.nodes.get_mut(&node)?;
        // Once the run is over, the kill of an unready node is part of the stop, and accuses no node.
        let is_run_over =
            state.intents.iter().any(|intent| matches!(intent, Intent::Stop | Intent::Force));
        let intent =
            if is_run_over && intent == Intent::KillUnready { Intent::Force } else { intent };
        state.intents.push(intent);
        state.pid
    }

    /// Says whether a fault lets the node's current and later processes end by themselves.
    pub(super) fn permit_exit(&mut self, node: NodeId, is_permitted: bool) {
        if is_permitted && self.leaving.insert(node) {
            self.record_intent(node, Intent::Leave);
        } else if !is_permitted && self.leaving.remove(&node) {
            self.forget_intent(node, Intent::Leave);
        }
    }

    /// Returns whether a process runs, and the harness has done nothing to end it.
    pub(super) fn is_left_running(&self, process: NodeProcess) -> bool {
        let only_permits =
            |intent: &Intent| matches!(intent, Intent::PermitExit | Intent::PermitAbort);
        self.nodes.get(&process.node).is_some_and(|state| {
            state.pid == Some(process.pid) && state.intents.iter().all(only_permits)
        })
    }

    pub(super) fn may_exit(&self, node: NodeId) -> bool {
        self.leaving.contains(&node)
    }

    /// Lets processes on damaged files also abort, which is how many servers refuse them.
    pub(super) fn permit_aborts(&mut self) {
        self.refusals = &[Intent::PermitExit, Intent::PermitAbort];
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

    /// Removes one record of an intent that is known to have had no effect. Any duplicate record
    /// stays.
    pub(super) fn forget_intent(&mut self, node: NodeId, intent: Intent) {
        if let Some(state) = self.nodes.get_mut(&node)
            && let Some(place) = state.intents.iter().rposition(|pending| *pending == intent)
        {
            state.intents.remove(place);
        }
    }

    /// Returns the ID of the node's last process if it has ended and no other one is running.
    pub(super) fn ended_pid(&self, node: NodeId) -> Option<i32> {
        if self.pid(node).is_some() {
            return None;
        }
        self.last_exit(node).map(|exit| exit.pid)
    }

    /// Returns why the node's last ended process ended.
    pub(super) fn last_cause(&self, node: NodeId) -> Option<ExitCause> {
        self.last_exit(node).map(|exit| exit.cause.clone())
    }

    fn last_exit(&self, node: NodeId) -> Option<&NodeExit> {
        self.events.iter().rev().find_map(|event| match event {
            NodeEvent::Exit(exit) if exit.node == node => Some(exit),
            _ => None,
        })
    }

    pub(super) fn paused(&mut self, node: NodeId, paused: bool) {
        if let Some(state) = self.nodes.get_mut(&node) {
            state.paused = paused;
        }
    }

    /// Records an exit. Returns `false` if the process is not registered yet. The exit is then
    /// recorded when the process is registered.
    pub(super) fn exited(&mut self, exit: ProcessExit) -> bool {
        let at = (self.clock)();
        let ProcessExit { node, pid, status } = exit;
        let Some(state) = self.nodes.get_mut(&node).filter(|state| state.pid == Some(pid)) else {
            self.early_exits.insert((node, pid), exit);
            return false;
        };

        // Taking the state also resets it, so that no intent outlives its process.
        let mut state = std::mem::take(state);
        if status.is_among(self.restart_codes(node)) {
            state.intents.push(Intent::Restart);
        }

        let was_kill_intended =
            state.intents.iter().any(|intent| matches!(intent, Intent::Kill | Intent::Force));
        let is_killed_by_harness = was_kill_intended && status == ExitStatus::Signal(libc::SIGKILL);
        let log = if is_killed_by_harness { Vec::new() } else { self.final_lines(node, &state) };
        if log.iter().any(|line| is_failed_leak_check(line)) {
            self.unchecked_for_leaks.insert(node);
        }

        let kind = ExitKind::of(status, &log, self.restart_codes(node));
        let cause = cause(&state.intents, status, kind);
        tracing::debug!(%node, pid, %status, ?cause, intents = ?state.intents, "a node exited");

        // A command that succeeds during the start and leaves processes has put its server into the background.
        let is_starting =
            state.ready_at.is_none_or(|ready| at.0.saturating_sub(ready.0) < BACKGROUND_NANOS);
        if is_starting
            && cause == ExitCause::Unexplained
            && status == ExitStatus::Code(0)
            && self.outputs.get(&node).is_some_and(|(log, start)| has_left_processes(log, *start))
        {
            self.in_background.insert(node);
        }

        if state.ready_at.is_some_and(|ready| time_between(ready, at) >= STEADY) {
            self.crashes_in_a_row.remove(&node);
        }
        if cause == ExitCause::Unexplained {
            *self.crashes_in_a_row.entry(node).or_default() += 1;
        }

        let log = match cause {
            ExitCause::Unexplained | ExitCause::Permitted | ExitCause::NotReady => log,
            ExitCause::Fault | ExitCause::Stop => Vec::new(),
        };
        self.push(NodeEvent::Exit(NodeExit { node, pid, at, status, cause, log }));
        true
    }

    pub(super) fn restart_on(&mut self, node: NodeId, codes: &[i32]) {
        self.restart_codes.insert(node, codes.to_vec());
    }

    fn restart_codes(&self, node: NodeId) -> &[i32] {
        self.restart_codes.get(&node).map_or(&[], Vec::as_slice)
    }

    /// Returns whether a node has exited by itself and needs a restart. If a fault has removed the node or damaged its
    /// files, that fault restarts the node instead.
    pub(super) fn awaits_restart(&self, node: NodeId) -> bool {
        if self.pid(node).is_some() || self.may_exit(node) || self.damaged.contains(&node) {
            return false;
        }
        let Some(exit) = self.last_exit(node) else { return false };
        match exit.cause {
            ExitCause::Permitted => exit.status.is_among(self.restart_codes(node)),
            ExitCause::Unexplained => {
                let crashes = self.crashes_in_a_row.get(&node).copied().unwrap_or(0);
                self.restarts_crashes
                    && crashes <= RESTART_LIMIT
                    && !self.in_background.contains(&node)
            }
            ExitCause::Fault | ExitCause::Stop | ExitCause::NotReady => false,
        }
    }

    /// Returns for how long the running process of a node has been ready. `None` unless an earlier process was ready too.
    pub(super) fn uptime_after_restart(&self, wanted: NodeId) -> Option<Duration> {
        let ready_at = self.nodes.get(&wanted)?.ready_at?;
        let is_start =
            |event: &&NodeEvent| matches!(event, NodeEvent::Ready { node, .. } if *node == wanted);
        let is_restarted = self.events.iter().filter(is_start).count() > 1;
        is_restarted.then(|| time_between(ready_at, (self.clock)()))
    }

    /// Records that a node which keeps exiting on purpose has run out of time.
    pub(super) fn give_up(&mut self, node: NodeId) {
        if self.awaits_restart(node)
            && let Some(last) = self.last_exit(node).cloned()
            && last.cause == ExitCause::Permitted
        {
            let at = (self.clock)();
            self.push(NodeEvent::Exit(NodeExit { at, cause: ExitCause::NotReady, ..last }));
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

/// Returns the cause of an exit: the first intent that is consistent with its status and its `kind`.
///
/// Only a failing disk permits a panic. The check `crashes` decides whether the fault explains the error.
fn cause(intents: &[Intent], status: ExitStatus, kind: ExitKind) -> ExitCause {
    let killed = status == ExitStatus::Signal(libc::SIGKILL);
    let panicked = kind == ExitKind::Crash;
    let is_code = matches!(status, ExitStatus::Code(_)) && !status.is_crash_signal();
    let exited_with_error = is_code && !status.is_success() && status != RUST_PANIC;
    let aborted = is_code || status.is_signal(libc::SIGABRT);

    // With damaged files, a node may also hang during its start.
    let may_exit = intents.contains(&Intent::PermitExit) || intents.contains(&Intent::Leave);
    let is_run_stopping = intents.contains(&Intent::Stop);
    let permitted = if is_run_stopping { ExitCause::Stop } else { ExitCause::Permitted };

    let explained = intents.iter().find_map(|intent| match intent {
        Intent::Kill if killed => Some(ExitCause::Fault),
        // These intents do not explain a panic, but a later intent still may.
        Intent::Shutdown | Intent::Remove | Intent::Leave | Intent::Stop if panicked => None,
        Intent::Restart if !panicked => Some(ExitCause::Permitted),
        Intent::Shutdown => Some(ExitCause::Fault),
        Intent::Remove if REMOVED_EXIT_CODES.map(ExitStatus::Code).contains(&status) => {
            Some(ExitCause::Fault)
        }
        Intent::KillUnready if killed && may_exit => Some(ExitCause::Permitted),
        Intent::KillUnready if killed => Some(ExitCause::NotReady),
        Intent::Leave if status.is_obedient() && !is_run_stopping => Some(ExitCause::Fault),
        Intent::Stop => Some(ExitCause::Stop),
        Intent::Force if killed => Some(ExitCause::Stop),
        Intent::PermitExit | Intent::Leave if exited_with_error => Some(permitted.clone()),
        Intent::PermitAbort if aborted => Some(permitted.clone()),
        _ => None,
    });
    explained.unwrap_or(ExitCause::Unexplained)
}

#[cfg(test)]
mod tests;
