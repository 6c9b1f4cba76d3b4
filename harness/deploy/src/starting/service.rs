//! Does what a service manager would: starts kinds in order, and starts a node again that has ended by itself.
//!
//! Each node has a task, which leaves the node alone while a fault has taken it down. A node that exits on purpose,
//! with a code in `restart_on`, must stay up within the limit of a restart. A node that crashes is a finding anyway,
//! and is given up after [`RESTART_LIMIT`] restarts in a row.

use super::restart::{RESTART_PAUSE, Requester};
use crate::launcher::{ExitStatus, LaunchStep, OnWait};
use crate::process_log::RESTART_LIMIT;
use crate::{DeployError, Deployment, Inner, NodeEvent, NodeProcess};
use faults::{Capability, class_name};
use history::NodeId;
use records::ExitCause;
use records::logs::exit_kind::{ExitKind, ORDER_ADVICE, STEADY, restart_advice};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::thread::sleep;
use std::time::Duration;
use tokio::time::Instant;

const POLL: Duration = Duration::from_millis(20);

/// The nodes that have exited on purpose, and have not stayed up since.
#[derive(Default)]
pub(crate) struct ExitedServices {
    restarted: BTreeMap<NodeId, Restarts>,
    given_up: BTreeSet<NodeId>,
}

/// Restarts of one node in a row.
#[derive(Clone, Copy)]
struct Restarts {
    began: Instant,
    last_down: Instant,
}

impl Deployment {
    /// Starts the task of each node. It needs a Tokio runtime, and ends when the deployment has been dropped.
    pub fn manage_services(&self) {
        for node in self.nodes() {
            let weak = Arc::downgrade(&self.inner);
            tokio::spawn(async move {
                loop {
                    tokio::time::sleep(RESTART_PAUSE).await;
                    let Some(inner) = weak.upgrade() else { return };
                    if inner.has_ended_lately(node) {
                        let deployment = Self { inner };
                        let _ = deployment.spawn_blocking(move |it| it.inner.tend(node)).await;
                    }
                }
            });
        }
    }

    /// Returns whether the system claims that a dead node can be started again.
    pub fn can_restart(&self) -> bool {
        let faults = &self.tested_system().profile().faults;
        faults.capabilities.contains(&Capability::Kill)
            && faults.why_not_survived(class_name::KILL).is_none()
    }

    /// From now on, starts a node again after a crash, if the system allows that.
    pub fn restart_after_crashes(&self) {
        self.inner.process_log.lock().restarts_crashes = self.can_restart();
    }

    /// Returns whether some node that has ended may yet return.
    pub fn has_unsteady_node(&self) -> bool {
        self.nodes().into_iter().any(|node| self.inner.is_unsteady(node))
    }

    /// Returns the nodes that have `restart_on`, with its exit codes.
    pub fn restart_codes(&self) -> BTreeMap<NodeId, Vec<i32>> {
        let all =
            self.nodes().into_iter().map(|node| (node, self.inner.restart_codes(node).to_vec()));
        all.filter(|(_, codes)| !codes.is_empty()).collect()
    }

    /// Returns the error of the run if a node has ended for good. This is for the time before the work.
    pub fn early_exit(&self) -> Option<DeployError> {
        let exit = self.exits().into_iter().rfind(|exit| {
            exit.cause != ExitCause::Permitted || self.inner.has_exited_too_often(exit.node)
        })?;
        let reason = format!("exited before the work began ({})", exit.status);
        let log_lines = self.inner.process_log.lock().start_lines(exit.node);
        let error = DeployError::NotReady {
            node: exit.node,
            reason,
            log_lines,
            log: self.inner.log(exit.node).ok()?.to_owned(),
            advice: self.inner.service_advice(exit.node),
        };
        Some(error)
    }

    /// Completes when every node that has ended by itself has returned or was given up.
    pub async fn await_services(&self) {
        self.await_each(|node| self.inner.is_unsteady(node)).await;
    }

    /// Like [`Self::await_services`], and also waits for the nodes with `restart_on` that a fault has just restarted.
    /// Their first exit may be yet to come.
    pub async fn await_restarted_services(&self) {
        let is_new = |node| {
            let uptime = self.inner.process_log.lock().uptime_after_restart(node);
            !self.inner.restart_codes(node).is_empty()
                && uptime.is_some_and(|uptime| uptime < STEADY)
        };
        // In this order, an exit between the two questions is not missed.
        self.await_each(|node| is_new(node) || self.inner.is_unsteady(node)).await;
    }

    /// Waits until `is_awaited` was false once for each node.
    async fn await_each(&self, is_awaited: impl Fn(NodeId) -> bool) {
        let began = Instant::now();
        // A node is given up later on a busy machine, so this limit must grow in the same way.
        let limit = (self.restart_limit() + STEADY) * 2;
        let mut nodes = self.nodes();
        loop {
            nodes.retain(|node| is_awaited(*node));
            if nodes.is_empty() || self.inner.has_expired(began.elapsed(), limit) {
                return;
            }
            tokio::time::sleep(POLL).await;
        }
    }
}

impl Inner {
    /// Returns whether a node awaits a restart, or has exited on purpose and not stayed up since.
    fn has_ended_lately(&self, node: NodeId) -> bool {
        let awaits_restart = self.process_log.lock().awaits_restart(node);
        awaits_restart || self.services.lock().restarted.contains_key(&node)
    }

    /// Returns whether a node has ended lately or is starting again, and has not been given up.
    fn is_unsteady(&self, node: NodeId) -> bool {
        let has_ended = self.has_ended_lately(node);
        let is_starting = self.active_faults.lock().restarting.contains(&node);
        (has_ended || is_starting) && !self.services.lock().given_up.contains(&node)
    }

    /// Starts every node for the first time, each when those that it starts after are ready.
    pub(super) fn spawn_in_order(
        &self,
        on_wait: OnWait<'_>,
    ) -> Result<Vec<NodeProcess>, DeployError> {
        let mut processes = Vec::new();
        let mut waiting = Vec::from_iter(self.settings.nodes.keys().copied());
        loop {
            let next: Vec<NodeId>;
            (next, waiting) =
                waiting.into_iter().partition(|node| self.awaited_by(*node).is_none());
            for node in next {
                processes.push(self.spawn_first(node)?);
            }
            if waiting.is_empty() {
                return Ok(processes);
            }
            // Wait until the started nodes are ready, which lets further nodes start.
            self.connect_services(&mut processes, Instant::now() + self.ready_limit(), on_wait)?;
        }
    }

    pub(super) fn restart_codes(&self, node: NodeId) -> &[i32] {
        self.settings.system.lifecycle().map_or(&[], |lifecycle| lifecycle.restart_codes(node))
    }

    /// Waits until the first `processes` are ready, and replaces those that exit in order to be started again.
    pub(super) fn connect_services(
        &self,
        processes: &mut [NodeProcess],
        deadline: Instant,
        on_wait: OnWait<'_>,
    ) -> Result<(), DeployError> {
        while let Err(mut error) = self.connect_all(processes, deadline, on_wait) {
            let DeployError::NotReady { node, ref mut advice, .. } = error else {
                return Err(error);
            };

            let awaits_restart = self.process_log.lock().awaits_restart(node);
            if !awaits_restart || self.has_exited_too_often(node) {
                *advice = advice.take().or_else(|| self.service_advice(node));
                return Err(error);
            }

            sleep(RESTART_PAUSE);
            self.await_closed_ports(node)?;
            let step =
                if self.was_ever_ready(node) { LaunchStep::Restart } else { LaunchStep::Start };
            if let Some(process) = processes.iter_mut().find(|process| process.node == node) {
                *process = self.spawn(node, step)?;
            }
        }
        Ok(())
    }

    fn was_ever_ready(&self, wanted: NodeId) -> bool {
        let events = self.process_log.lock().node_events(0);
        events.iter().any(|event| matches!(event, NodeEvent::Ready { node, .. } if *node == wanted))
    }

    fn has_exited_too_often(&self, node: NodeId) -> bool {
        let exits = self.process_log.lock().exits();
        exits.iter().filter(|exit| exit.node == node).count() > RESTART_LIMIT
    }

    /// Names the keys that may cure a node's exit before the work. `None` for a crash, and for nodes without such keys.
    fn service_advice(&self, node: NodeId) -> Option<String> {
        let lifecycle = self.settings.system.lifecycle()?;
        let exit = self.process_log.lock().exits().into_iter().rfind(|exit| exit.node == node)?;
        let ExitStatus::Code(code) = exit.status else { return None };
        let kind = ExitKind::of(exit.status, &exit.log, self.restart_codes(node));
        if kind == ExitKind::Crash || self.settings.system.profile().nodes.containers.is_some() {
            return None;
        }
        let mut advice = Vec::new();
        if self.has_exited_too_often(node) {
            advice.push(format!("`restart_on` has started it again {RESTART_LIMIT} times"));
        } else if kind == ExitKind::Plain && exit.cause == ExitCause::Unexplained {
            advice.push(restart_advice(code));
        }
        let is_unawaited = |other: &NodeId| {
            !lifecycle.is_same_kind(node, *other) && !lifecycle.starts_after(node, *other)
        };
        if !self.was_ever_ready(node) && self.settings.nodes.keys().any(is_unawaited) {
            advice.push(ORDER_ADVICE.to_owned());
        }
        (!advice.is_empty()).then(|| advice.join("; "))
    }

    /// Returns a node that must become ready before `node` starts. A node that has failed is not awaited.
    fn awaited_by(&self, node: NodeId) -> Option<NodeId> {
        let lifecycle = self.settings.system.lifecycle()?;
        let log = self.process_log.lock();
        let has_failed = |other| {
            matches!(log.last_cause(other), Some(ExitCause::Unexplained | ExitCause::NotReady))
                && !log.awaits_restart(other)
        };
        let live = log.live();
        self.settings.nodes.keys().copied().find(|other| {
            lifecycle.starts_after(node, *other) && !live.contains(other) && !has_failed(*other)
        })
    }

    /// Waits until the kinds that `node` starts after are ready. After a wait, the limit of a restart begins anew.
    pub(super) fn await_turn(&self, node: NodeId) -> Result<(), DeployError> {
        let deadline = Instant::now() + self.ready_limit();
        let mut has_waited = false;
        while let Some(other) = self.awaited_by(node) {
            if Instant::now() >= deadline || self.active_faults.lock().is_stopping {
                return Err(
                    self.not_ready(node, format!("was not started, because {other} is not ready"))
                );
            }
            has_waited = true;
            sleep(POLL);
        }
        if has_waited {
            self.active_faults.lock().calm_since = Instant::now();
        }
        Ok(())
    }

    /// Starts a node if it has ended by itself, and notes whether it stays up.
    ///
    /// A series of exits on purpose shares one time limit, which counts from `began`. The series ends once the node has
    /// stayed up for `STEADY`. If the limit passes first, the node is given up.
    fn tend(&self, node: NodeId) {
        if self.active_faults.lock().holds(node) {
            return;
        }

        let awaits_restart = self.process_log.lock().awaits_restart(node);
        let mut services = self.services.lock();
        if !awaits_restart {
            let restarts = services.restarted.get(&node);
            let has_stayed_up =
                restarts.is_some_and(|restarts| restarts.last_down.elapsed() >= STEADY);
            if has_stayed_up {
                services.restarted.remove(&node);
            }
            services.given_up.remove(&node);
            return;
        }
        drop(services);

        let has_crashed = self.process_log.lock().last_cause(node) == Some(ExitCause::Unexplained);
        if has_crashed {
            // A start that fails is in the process log, by which the run is judged.
            let _ = self.restart_for(node, Requester::ServiceManager);
            return;
        }

        let Some(lifecycle) = self.settings.system.lifecycle() else { return };
        let now = Instant::now();
        let first = Restarts { began: now, last_down: now };
        let mut began = self.services.lock().restarted.entry(node).or_insert(first).began;
        if self.is_overdue(lifecycle, began) {
            self.give_up(node, lifecycle);
            self.services.lock().given_up.insert(node);
            return;
        }

        if self.await_turn(node).is_ok() {
            let _ = self.restart_for(node, Requester::ServiceManager);
        } else if lifecycle.claimed_restart_limit().is_some() {
            // The node was not started, so the wait must not count against it. The limit of the awaited node keeps
            // running, and a node that has missed its limit is not awaited.
            began = Instant::now();
        }

        self.services.lock().restarted.insert(node, Restarts { began, last_down: Instant::now() });
    }

    /// Returns the ID of the node's last process, if it has ended by itself and is to be started again.
    /// This explains why a signal has missed the node. An exit that is not yet recorded is awaited.
    pub(crate) fn pid_before_restart(&self, node: NodeId) -> Option<i32> {
        if self.restart_codes(node).is_empty() && !self.process_log.lock().restarts_crashes {
            return None;
        }
        let running = self.process_log.lock().pid(node);
        if let Some(pid) = running {
            self.launcher.await_exit(NodeProcess { node, pid }, RESTART_PAUSE).ok()?;
        }
        let log = self.process_log.lock();
        if log.awaits_restart(node) { log.ended_pid(node) } else { None }
    }
}
