//! Says why a process has ended, from what the harness intended, and whether it is started again.

use super::super::launcher::{ExitStatus, ProcessExit};
use super::super::logs::has_left_processes;
use super::super::node_process::NodeProcess;
use super::{Intent, NodeEvent, NodeExit, ProcessLog, RESTART_LIMIT, length};
use history::NodeId;
use records::ExitCause;
use records::logs::exit_kind::{ExitKind, STEADY};
use records::logs::is_failed_leak_check;
use records::recovery::time_between;
use records::values::exit_status::RUST_PANIC;
use std::time::Duration;

/// The exit codes with which a node may react to its removal from the cluster: EX_CONFIG, or this
/// program's own error code.
const REMOVED_EXIT_CODES: [i32; 2] = [78, 255];
/// A command that waits for its server in the background ends at most this long after the node is ready. A later end is
/// that of the server itself.
const BACKGROUND_NANOS: u64 = 5_000_000_000;

impl ProcessLog {
    /// Records an action that may end a node's running process. Must be called before the action.
    /// Returns the process ID.
    pub(crate) fn record_intent(&mut self, node: NodeId, intent: Intent) -> Option<i32> {
        if intent == Intent::Stop
            && let Some((log, _)) = self.outputs.get(&node)
        {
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
    pub(crate) fn permit_exit(&mut self, node: NodeId, is_permitted: bool) {
        if is_permitted && self.leaving.insert(node) {
            self.record_intent(node, Intent::Leave);
        } else if !is_permitted && self.leaving.remove(&node) {
            self.forget_intent(node, Intent::Leave);
        }
    }

    /// Returns whether a process runs, and the harness has done nothing to end it.
    pub(crate) fn is_left_running(&self, process: NodeProcess) -> bool {
        let only_permits =
            |intent: &Intent| matches!(intent, Intent::PermitExit | Intent::PermitAbort);
        self.nodes.get(&process.node).is_some_and(|state| {
            state.pid == Some(process.pid) && state.intents.iter().all(only_permits)
        })
    }

    pub(crate) fn may_exit(&self, node: NodeId) -> bool {
        self.leaving.contains(&node)
    }

    /// Lets processes on damaged files also abort, which is how many servers refuse them.
    pub(crate) fn permit_aborts(&mut self) {
        self.refusals = &[Intent::PermitExit, Intent::PermitAbort];
    }

    /// Removes one record of an intent that is known to have had no effect. Any duplicate record
    /// stays.
    pub(crate) fn forget_intent(&mut self, node: NodeId, intent: Intent) {
        if let Some(state) = self.nodes.get_mut(&node)
            && let Some(place) = state.intents.iter().rposition(|pending| *pending == intent)
        {
            state.intents.remove(place);
        }
    }

    /// Returns the ID of the node's last process if it has ended and no other one is running.
    pub(crate) fn ended_pid(&self, node: NodeId) -> Option<i32> {
        if self.pid(node).is_some() {
            return None;
        }
        self.last_exit(node).map(|exit| exit.pid)
    }

    /// Returns why the node's last ended process ended.
    pub(crate) fn last_cause(&self, node: NodeId) -> Option<ExitCause> {
        self.last_exit(node).map(|exit| exit.cause.clone())
    }

    fn last_exit(&self, node: NodeId) -> Option<&NodeExit> {
        self.events.iter().rev().find_map(|event| match event {
            NodeEvent::Exit(exit) if exit.node == node => Some(exit),
            _ => None,
        })
    }

    /// Records an exit. Returns `false` if the process is not registered yet. The exit is then
    /// recorded when the process is registered.
    pub(crate) fn exited(&mut self, exit: ProcessExit) -> bool {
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

    pub(crate) fn restart_on(&mut self, node: NodeId, codes: &[i32]) {
        self.restart_codes.insert(node, codes.to_vec());
    }

    fn restart_codes(&self, node: NodeId) -> &[i32] {
        self.restart_codes.get(&node).map_or(&[], Vec::as_slice)
    }

    /// Returns whether a node has exited by itself and needs a restart. If a fault has removed the node or damaged its
    /// files, that fault restarts the node instead.
    pub(crate) fn awaits_restart(&self, node: NodeId) -> bool {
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
    pub(crate) fn uptime_after_restart(&self, wanted: NodeId) -> Option<Duration> {
        let ready_at = self.nodes.get(&wanted)?.ready_at?;
        let is_start =
            |event: &&NodeEvent| matches!(event, NodeEvent::Ready { node, .. } if *node == wanted);
        let is_restarted = self.events.iter().filter(is_start).count() > 1;
        is_restarted.then(|| time_between(ready_at, (self.clock)()))
    }

    /// Records that a node which keeps exiting on purpose has run out of time.
    pub(crate) fn give_up(&mut self, node: NodeId) {
        if self.awaits_restart(node)
            && let Some(last) = self.last_exit(node).cloned()
            && last.cause == ExitCause::Permitted
        {
            let at = (self.clock)();
            self.push(NodeEvent::Exit(NodeExit { at, cause: ExitCause::NotReady, ..last }));
        }
    }
}

/// Returns the cause of an exit: the first intent that is consistent with its status and its `kind`.
///
/// Only a failing disk permits a panic. The check `crashes` decides whether the fault explains the error.
pub(super) fn cause(intents: &[Intent], status: ExitStatus, kind: ExitKind) -> ExitCause {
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
