//! Starts a dead node again, and decides how long that may take.
//!
//! A built-in system's node must be ready as quickly as at its first start. A node that a file describes may need its
//! peers, so its time runs only while no other fault is in effect. It has the `recovery_limit` of its file. If it
//! misses that limit, it is killed, which the verdict counts against the system. If the file claims no limit, the node
//! has `start_limit`, and is never killed or accused.

use crate::launcher::{LaunchStep, NodeSignal};
use crate::process_log::Intent;
use crate::{DeployError, Deployment, Inner, KILL_LIMIT, NodeProcess};
use faults::message::calls::forgetting_nodes;
use history::NodeId;
use parking_lot::Mutex;
use recording::FaultPhase;
use recording::recorder::Recorder;
use records::ExitCause;
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use systems::Lifecycle;
use tokio::time::Instant;

/// The pause between two starts of a node that ends by itself.
pub(super) const RESTART_PAUSE: Duration = Duration::from_millis(250);

/// What asks for a restart.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Requester {
    Fault,
    ServiceManager,
}

/// The faults that are in effect.
pub(crate) struct ActiveFaults {
    /// By the ID of the fault: the nodes that it kills. Empty for a fault that kills none.
    killed: BTreeMap<u64, Vec<NodeId>>,
    /// Likewise, the nodes that it kills or pauses.
    down: BTreeMap<u64, Vec<NodeId>>,
    /// The node of each restart that is under way. It may have no process yet.
    pub(super) restarting: Vec<NodeId>,
    /// Whether the run is over, so that no node may start.
    pub(crate) is_stopping: bool,
    /// When a fault was last seen in effect, or a node was last started.
    pub(super) calm_since: Instant,
    /// The recorder of the run, which knows how much time the nodes have lost.
    recorder: Option<Arc<Recorder>>,
}

impl Default for ActiveFaults {
    fn default() -> Self {
        Self {
            killed: BTreeMap::new(),
            down: BTreeMap::new(),
            restarting: Vec::new(),
            is_stopping: false,
            calm_since: Instant::now(),
            recorder: None,
        }
    }
}

impl ActiveFaults {
    /// Returns whether a fault has killed or paused this node.
    pub(super) fn holds(&self, node: NodeId) -> bool {
        self.down.values().any(|nodes| nodes.contains(&node))
    }
}

/// The value of an event of the nemesis.
#[derive(Deserialize)]
struct FaultEvent {
    id: u64,
    phase: FaultPhase,
    nodes: Vec<NodeId>,
}

impl Deployment {
    /// Returns how long a restart and the commands of a fault may take, if that can be longer than the nemesis expects.
    pub fn restart_limit(&self) -> Duration {
        let Some(lifecycle) = self.tested_system().lifecycle() else { return Duration::ZERO };
        longest_wait_for_turn(lifecycle, &self.nodes()) + self.own_restart_limit()
    }

    /// Like [`Self::restart_limit`], without the wait for the kinds that a node starts after.
    pub(crate) fn own_restart_limit(&self) -> Duration {
        let lifecycle = self.tested_system().lifecycle();
        lifecycle.map_or(Duration::ZERO, |lifecycle| {
            self.inner.restart_limit(lifecycle) + lifecycle.longest_fault_commands()
        })
    }

    /// Lets the limit of a restart leave out lost time, as all limits on recovery do.
    pub fn time_restarts_by(&self, recorder: Arc<Recorder>) {
        self.inner.active_faults.lock().recorder = Some(recorder);
    }

    /// Notes that a fault of this class begins or ends.
    pub fn note_fault(&self, class: &str, event: &Value) {
        let Ok(FaultEvent { id, phase, nodes }) = FaultEvent::deserialize(event) else { return };
        if let Some(calls) = &self.inner.settings.calls
            && phase == FaultPhase::Start
            && let Some(forgetting) = forgetting_nodes(class, &nodes)
        {
            calls.note_forgetting(class, forgetting);
        }
        let class = faults::registry::by_name(class);
        let kills =
            class.is_some_and(|class| class.class().takes_down && !class.class().only_stops);
        let mut faults = self.inner.active_faults.lock();
        faults.calm_since = Instant::now();
        let crashes = &mut self.inner.process_log.lock().crashes_in_a_row;
        if phase == FaultPhase::Start {
            crashes.retain(|node, _| !(kills && nodes.contains(node)));
            if class.is_some_and(|fault| fault.class().takes_down) {
                faults.down.insert(id, nodes.clone());
            }
            // Every active fault has an entry, even if it kills no node.
            faults.killed.insert(id, if kills { nodes } else { Vec::new() });
        } else {
            // The fault may have caused the crashes, so its heal gives the nodes another chance. Those that it has
            // killed have just had theirs.
            crashes.retain(|node, _| kills && nodes.contains(node));
            faults.killed.remove(&id);
            faults.down.remove(&id);
        }
    }
}

impl Inner {
    /// The verdict judges a late restart by the plan's limit, so a node must get at least that time.
    fn restart_limit(&self, lifecycle: &Lifecycle) -> Duration {
        let claimed = lifecycle.claimed_restart_limit();
        claimed.map_or(lifecycle.start_limit(), |limit| limit.max(self.settings.recovery_limit))
    }

    /// Starts a node unless it is running, and waits until it is ready.
    pub(crate) fn restart(&self, node: NodeId) -> Result<NodeProcess, DeployError> {
        self.restart_for(node, Requester::Fault)
    }

    /// Like [`Self::restart`], for any requester. A node may need several starts.
    ///
    /// Meanwhile the node is listed in `restarting`, so that [`Self::calm_time`] counts it as
    /// starting, and not as killed, even while it has no process.
    pub(super) fn restart_for(
        &self,
        node: NodeId,
        requester: Requester,
    ) -> Result<NodeProcess, DeployError> {
        self.active_faults.lock().restarting.push(node);
        let started = match self.settings.system.lifecycle() {
            Some(lifecycle) => self.start_until_ready(node, lifecycle, requester),
            None => self.start_built_in(node, requester),
        };
        let restarting = &mut self.active_faults.lock().restarting;
        // Only one entry is removed: a fault and the service manager may both be restarting the node.
        if let Some(place) = restarting.iter().position(|other| *other == node) {
            restarting.remove(place);
        }
        started
    }

    /// Starts a node of a built-in system unless it runs, and again if it crashes before it is ready.
    fn start_built_in(
        &self,
        node: NodeId,
        requester: Requester,
    ) -> Result<NodeProcess, DeployError> {
        if let Some(pid) = self.process_log.lock().pid(node) {
            return Ok(NodeProcess { node, pid });
        }
        loop {
            let process = self.spawn_if_dead(node, requester)?;
            let Err(error) = self.connect(process, Instant::now() + self.ready_limit()) else {
                return Ok(process);
            };
            self.kill_unready(process);
            if !self.process_log.lock().awaits_restart(node) {
                return Err(error);
            }

            std::thread::sleep(RESTART_PAUSE);
        }
    }

    /// Starts a node of a file unless it runs, and again whenever it awaits that, until it is ready or overdue.
    fn start_until_ready(
        &self,
        node: NodeId,
        lifecycle: &Lifecycle,
        requester: Requester,
    ) -> Result<NodeProcess, DeployError> {
        let limit = self.restart_limit(lifecycle);
        let is_dead = self.process_log.lock().pid(node).is_none();
        // A node that was killed for not becoming ready is not started again: the verdict is settled, and each further
        // attempt would take as long.
        if is_dead && self.process_log.lock().last_cause(node) == Some(ExitCause::NotReady) {
            return Err(self.not_ready(node, super::not_ready_in(limit)));
        }

        if is_dead {
            self.await_turn(node)?;
            if requester == Requester::Fault {
                self.active_faults.lock().calm_since = Instant::now();
            }
        }

        // For a running node, the limit counts from the last fault or the last start of a node.
        let began = if is_dead { Instant::now() } else { self.active_faults.lock().calm_since };
        let is_overdue = || self.is_overdue(lifecycle, began);
        loop {
            let process = self.spawn_if_dead(node, requester)?;
            let is_ready = self.process_log.lock().addresses(node).is_some();
            if is_ready {
                return Ok(process);
            }

            let Err(error) = self.connect_fixed(process, limit, &is_overdue, &drop) else {
                return Ok(process);
            };
            if is_overdue() {
                self.give_up(node, lifecycle);
                return Err(error);
            }
            if !self.process_log.lock().awaits_restart(node) {
                return Err(error);
            }

            std::thread::sleep(RESTART_PAUSE);
        }
    }

    /// Returns the node's process, which is started if there is none. No node starts once the run is stopping.
    fn spawn_if_dead(
        &self,
        node: NodeId,
        requester: Requester,
    ) -> Result<NodeProcess, DeployError> {
        let _only_starter = self.starts.get(&node).map(Mutex::lock);
        if let Some(pid) = self.process_log.lock().pid(node) {
            return Ok(NodeProcess { node, pid });
        }
        self.await_closed_ports(node)?;
        let faults = self.active_faults.lock();
        if faults.is_stopping {
            return Err(DeployError::NotRunning(node));
        }
        match requester {
            Requester::ServiceManager if faults.holds(node) => {
                return Err(DeployError::NotRunning(node));
            }
            // The lock stays, so that no fault begins on the node in the middle of its start.
            Requester::ServiceManager => {}
            Requester::Fault => drop(faults),
        }
        self.spawn(node, LaunchStep::Restart)
    }

    /// Returns whether a node has had the whole limit of a restart since `began`, without a fault.
    pub(super) fn is_overdue(&self, lifecycle: &Lifecycle, began: Instant) -> bool {
        let limit = self.restart_limit(lifecycle);
        self.has_expired(self.calm_time().min(began.elapsed()), limit)
    }

    /// Returns whether a wait has had its limit, without the time that the nodes lost to a busy machine.
    pub(super) fn has_expired(&self, waited: Duration, limit: Duration) -> bool {
        let recorder = self.active_faults.lock().recorder.clone();
        recorder.map_or(waited >= limit, |recorder| recorder.has_expired(waited, limit))
    }

    /// Counts an overdue start against the system, if its file claims a limit.
    pub(super) fn give_up(&self, node: NodeId, lifecycle: &Lifecycle) {
        if lifecycle.claimed_restart_limit().is_none() {
            return;
        }
        let running = self.process_log.lock().pid(node);
        if let Some(pid) = running {
            self.kill_unready(NodeProcess { node, pid });
        }
        self.process_log.lock().give_up(node);
    }

    /// Returns for how long all active faults have only been waiting for their nodes to become ready.
    fn calm_time(&self) -> Duration {
        let mut faults = self.active_faults.lock();
        let log = self.process_log.lock();
        let is_starting = |node: &NodeId| {
            let has_begun = log.pid(*node).is_some() || faults.restarting.contains(node);
            let is_ready = log.addresses(*node).is_some();
            has_begun && !is_ready
        };
        let is_killed = |node: &NodeId| {
            let is_dead = log.pid(*node).is_none() && !is_starting(node);
            is_dead && log.last_cause(*node) == Some(ExitCause::Fault)
        };
        // A fault only waits once it has restarted all the nodes that it killed, and some are not ready yet.
        let only_waits =
            |nodes: &Vec<NodeId>| nodes.iter().any(is_starting) && !nodes.iter().any(is_killed);
        let is_calm = faults.killed.values().all(only_waits);
        if !is_calm {
            faults.calm_since = Instant::now();
        }
        faults.calm_since.elapsed()
    }

    /// Kills a node that hangs during its start. Errors are ignored, because the caller already reports that the node
    /// is not ready.
    fn kill_unready(&self, process: NodeProcess) {
        let NodeProcess { node, pid } = process;
        let mut process_log = self.process_log.lock();
        if process_log.pid(node) == Some(pid) {
            process_log.record_intent(node, Intent::KillUnready);
            drop(process_log);
            let _ = self.signal(node, NodeSignal::Kill);
            let _ = self.launcher.await_exit(process, KILL_LIMIT);
        }
    }
}

/// Returns how long one of `nodes` may wait for the kinds that it starts after.
fn longest_wait_for_turn(lifecycle: &Lifecycle, nodes: &[NodeId]) -> Duration {
    let waits = |node: &NodeId| nodes.iter().any(|other| lifecycle.starts_after(*node, *other));
    if nodes.iter().any(waits) { lifecycle.start_limit() } else { Duration::ZERO }
}

#[cfg(test)]
mod tests {
    use super::*;
    use systems::Selection;
    use systems::described::{ClientKind, create_for};
    use systems::samples::NO_DRIVERS;

    const FILE: &str = "name = 'db'\nabout = 'b'\nnodes = 3\nstart = ['sh']\nclient = ['sh']\nports.client = 1\n\
        start_limit = '70s'\n[kind.store]\nnodes = 1\nstart = ['sh']\n";

    #[test]
    fn only_an_order_of_starts_adds_to_the_limit_of_a_restart() {
        for (order, seconds) in [("", 0), ("start_after = ['store']", 70)] {
            let folder = tempfile::tempdir().unwrap();
            let path = folder.path().join("db.toml");
            std::fs::write(&path, format!("{order}\n{FILE}")).unwrap();
            let selection = Selection { name: path.display().to_string(), ..Selection::default() };
            let system = create_for(&selection, ClientKind::Program, NO_DRIVERS).unwrap();

            let nodes = [1, 2, 3, 4].map(NodeId);
            let wait =
                longest_wait_for_turn(system.profile().nodes.lifecycle.as_ref().unwrap(), &nodes);
            assert_eq!(wait, Duration::from_secs(seconds), "{order}");
        }
    }
}
