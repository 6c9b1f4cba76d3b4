//! Starts a dead node again, and decides how long that may take.
//!
//! A built-in system's node must be ready as quickly as at its first start. A node that a file describes may need its
//! peers, so its time runs only while no other fault is in effect. It has the `recovery_limit` of its file. If it
//! misses that limit, it is killed, which the verdict counts against the system. If the file claims no limit, the node
//! has `start_limit`, and is never killed or accused.

use crate::deployment::launcher::{NodeSignal, Step};
use crate::deployment::process_log::Intent;
use crate::deployment::{DeployError, Deployment, Inner, KILL_LIMIT, NodeProcess};
use crate::recording::recorder::Recorder;
use crate::systems::Lifecycle;
use history::NodeId;
use records::ExitCause;
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The faults that are in effect.
pub(in crate::deployment) struct ActiveFaults {
    /// By the ID of the fault: the nodes that it kills. Empty for a fault that kills none.
    killed: BTreeMap<u64, Vec<NodeId>>,
    /// When a fault was last seen in effect, or a node was last started.
    calm_since: Instant,
    /// The recorder of the run, which knows how much time the nodes have lost.
    recorder: Option<Arc<Recorder>>,
}

impl Default for ActiveFaults {
    fn default() -> Self {
        Self { killed: BTreeMap::new(), calm_since: Instant::now(), recorder: None }
    }
}

/// The value of an event of the nemesis.
#[derive(Deserialize)]
struct FaultEvent {
    id: u64,
    phase: String,
    nodes: Vec<NodeId>,
}

impl Deployment {
    /// Returns how long a restart and the commands of a fault may take, if that can be longer than the nemesis expects.
    #[doc(hidden)]
    pub fn restart_limit(&self) -> Duration {
        let lifecycle = self.tested_system().lifecycle();
        lifecycle.map_or(Duration::ZERO, |one| {
            self.inner.restart_limit(one) + one.longest_fault_commands()
        })
    }

    /// Lets the limit of a restart leave out lost time, as all limits on recovery do.
    #[doc(hidden)]
    pub fn time_restarts_by(&self, recorder: Arc<Recorder>) {
        self.inner.active_faults.lock().recorder = Some(recorder);
    }

    /// Notes that a fault of this class begins or ends.
    pub(in crate::deployment) fn note_fault(&self, class: &str, event: &Value) {
        let Ok(FaultEvent { id, phase, nodes }) = FaultEvent::deserialize(event) else { return };
        let class = faults::registry::by_name(class);
        let kills = class.is_some_and(|class| class.takes_down() && !class.only_stops());
        let mut faults = self.inner.active_faults.lock();
        faults.calm_since = Instant::now();
        if phase == "start" {
            faults.killed.insert(id, if kills { nodes } else { Vec::new() });
        } else {
            faults.killed.remove(&id);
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
    pub(in crate::deployment) fn restart(&self, node: NodeId) -> Result<NodeProcess, DeployError> {
        let system = &*self.settings.system;
        let running = self.process_log.lock().pid(node).map(|pid| NodeProcess { node, pid });
        match (system.lifecycle(), running) {
            (Some(lifecycle), _) => self.restart_slowly(node, running, lifecycle),
            (None, Some(process)) => Ok(process),
            (None, None) => {
                self.await_closed_ports(node)?;
                let process = self.spawn(node, Step::Restart)?;
                let connected = self.connect(process, Instant::now() + self.ready_limit());
                connected.map(|()| process).inspect_err(|_| self.kill_unready(process))
            }
        }
    }

    fn restart_slowly(
        &self,
        node: NodeId,
        running: Option<NodeProcess>,
        lifecycle: &Lifecycle,
    ) -> Result<NodeProcess, DeployError> {
        let limit = self.restart_limit(lifecycle);
        let last_exit = self.process_log.lock().last_cause(node);
        let process = match running {
            Some(process) if self.process_log.lock().addresses(node).is_some() => {
                return Ok(process);
            }
            Some(process) => process,
            // The verdict is settled, and each further attempt would take as long.
            None if last_exit == Some(ExitCause::NotReady) => {
                return Err(self.not_ready(node, super::not_ready_in(limit)));
            }
            None => {
                self.await_closed_ports(node)?;
                self.active_faults.lock().calm_since = Instant::now();
                self.spawn(node, Step::Restart)?
            }
        };
        let recorder = self.active_faults.lock().recorder.clone();
        let is_over = || match &recorder {
            Some(recorder) => recorder.has_expired(self.calm_time(), limit),
            None => self.calm_time() >= limit,
        };
        let connected = self.connect_fixed(process, limit, &is_over, &drop);
        if connected.is_err() && lifecycle.claimed_restart_limit().is_some() && is_over() {
            self.kill_unready(process);
        }
        connected.map(|()| process)
    }

    /// Returns for how long all active faults have only been waiting for their nodes to become ready.
    fn calm_time(&self) -> Duration {
        let mut faults = self.active_faults.lock();
        let log = self.process_log.lock();
        let is_starting =
            |node: &NodeId| log.pid(*node).is_some() && log.addresses(*node).is_none();
        let is_killed = |node: &NodeId| {
            log.pid(*node).is_none() && log.last_cause(*node) == Some(ExitCause::Fault)
        };
        let only_waits =
            |nodes: &Vec<NodeId>| nodes.iter().any(is_starting) && !nodes.iter().any(is_killed);
        if !faults.killed.values().all(only_waits) {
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
