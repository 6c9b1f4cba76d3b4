//! The environment that faults act on, made of a deployment's launcher and traffic.
//!
//! | module | holds |
//! |---|---|
//! | `actions` | what faults do to the process, the disk and the clock of a node |
//! | `administration` | changes of the members and of the leader |
//! | `commands` | a system's own faults |
//! | `restores`, `upgrades` | what the faults `restore` and `upgrade` need |
//! | `new_lines` | the lines of logs that a fault can wait for |
//!
//! Actions on processes block while they wait for the launcher. They therefore run on the
//! runtime's blocking threads and never delay the clients.

mod actions;
mod administration;
mod commands;
mod new_lines;
mod restores;
mod upgrades;

use super::stopping::SHUTDOWN_LIMIT;
use super::{DeployError, Deployment};
use faults::disk::{
    DiskCommand, DiskReply, Disks, FlippedBit, Sightings, TruncatedFile, WatchCommand,
};
use faults::{
    Administration, Backups, BoxFuture, Budget, Clocks, CpuShare, Environment, EnvironmentError,
    Members, Messages, Network, NodeKind, ObservedProcess, ProcessUsage, Processors, Receipt,
    Shards,
};
use faults::{Commands, LoadChange, MomentLog, ObservedShutdown};
use history::{Nanos, NodeId};
use new_lines::NewLines;
use records::Observed;
use restores::RestoreLog;
use serde_json::Value;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use systems::Administrator;
use tokio::sync::watch;

/// What the environment needs from outside the deployment: the recorder's clock and files, and the
/// observer's view of the leader.
pub trait RunObserver: Send + Sync {
    /// Returns the time since the start of the run, on the recorder's clock.
    fn now(&self) -> Nanos;

    /// Returns the last observed leader.
    fn leader(&self) -> Option<NodeId>;

    /// Returns all nodes that lead, in a system that has several leaders by design. Otherwise empty.
    fn leaders(&self) -> Vec<NodeId> {
        Vec::new()
    }

    /// Returns the number of observed leader changes. The count never decreases.
    fn leader_changes(&self) -> u64;

    /// Like [`leader`](Self::leader), among the nodes of one of several kinds.
    fn leader_of(&self, _kind: &NodeKind) -> Option<NodeId> {
        None
    }

    /// Like [`leader_changes`](Self::leader_changes), among the nodes of one of several kinds.
    fn leader_changes_of(&self, _kind: &NodeKind) -> u64 {
        0
    }

    /// Completes when the system has served clients since this call, and `nodes` have caught up.
    fn recovered(&self, _nodes: Vec<NodeId>) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }

    /// See [`Environment::further_round`].
    fn further_round(&self) -> BoxFuture<'_, Option<(String, Duration)>> {
        Box::pin(async { None })
    }

    /// See [`Environment::prolong`].
    fn prolong(&self, _is_undecided: bool) {}

    /// See [`Environment::has_waited`].
    fn has_waited(&self, waited: Duration, limit: Duration) -> bool {
        waited >= limit
    }

    /// See [`Environment::change_load`].
    fn change_load(&self, _load: LoadChange) {}

    /// See [`Environment::acknowledged_writes`].
    fn acknowledged_writes(&self) -> u64 {
        0
    }

    /// Returns the shards of the system, or `None` if it has none.
    fn shards(&self) -> Option<&dyn Shards> {
        None
    }

    /// Writes an event of the nemesis to the history.
    fn record(&self, fault: &str, value: Value);

    /// Writes a receipt to `faults.jsonl`.
    fn receipt(&self, receipt: &Receipt);

    /// Writes an observation to `cluster.jsonl`.
    fn observe(&self, _what: Observed) {}
}

/// The [`Environment`] of real processes. Its actions on processes need a Tokio runtime.
pub struct RealEnvironment<W> {
    deployment: Deployment,
    observer: W,
    kinds: Vec<NodeKind>,
    administrator: Option<Arc<dyn Administrator>>,
    /// The latest observed membership. Holding the lock during a membership change serializes
    /// changes.
    latest_members: tokio::sync::Mutex<Members>,
    /// The nodes of each membership change that timed out.
    timed_out: parking_lot::Mutex<Vec<NodeId>>,
    restores: parking_lot::Mutex<RestoreLog>,
    quiet: Option<watch::Receiver<bool>>,
    moments: Option<Arc<Mutex<MomentLog>>>,
    new_lines: parking_lot::Mutex<NewLines>,
    /// How many more shutdowns were orderly than ended by SIGKILL.
    shutdown_balance: AtomicI64,
}

impl<W: RunObserver> RealEnvironment<W> {
    /// Creates the environment of a running deployment.
    #[must_use]
    pub fn new(deployment: Deployment, observer: W) -> Self {
        let administrator = (deployment.tested_system().profile().administrator)().map(Arc::from);
        let kinds = deployment.tested_system().profile().nodes.kinds.iter();
        let kinds = kinds.map(|profile| profile.kind.clone()).collect();
        Self {
            new_lines: NewLines::new(&deployment).into(),
            moments: None,
            shutdown_balance: AtomicI64::new(0),
            deployment,
            observer,
            kinds,
            administrator,
            latest_members: tokio::sync::Mutex::default(),
            timed_out: parking_lot::Mutex::default(),
            restores: parking_lot::Mutex::default(),
            quiet: None,
        }
    }

    /// Allows no faults while `flag` is set.
    pub fn with_quiet(self, flag: watch::Receiver<bool>) -> Self {
        Self { quiet: Some(flag), ..self }
    }

    /// Lets the nemesis watch the moments of the nodes.
    pub fn with_moments(self, moments: Option<Arc<Mutex<MomentLog>>>) -> Self {
        Self { moments, ..self }
    }

    fn run_blocking<T: Send + 'static>(
        &self,
        action: impl FnOnce(&Deployment) -> Result<T, DeployError> + Send + 'static,
    ) -> BoxFuture<'_, Result<T, EnvironmentError>> {
        Box::pin(async move {
            match self.deployment.spawn_blocking(action).await {
                Ok(Ok(done)) => Ok(done),
                Ok(Err(error)) => Err(EnvironmentError(error.to_string())),
                Err(error) => Err(EnvironmentError(error.to_string())),
            }
        })
    }
}

impl<W: RunObserver> Environment for RealEnvironment<W> {
    fn nodes(&self) -> Vec<NodeId> {
        self.deployment.nodes()
    }

    fn leader(&self) -> Option<NodeId> {
        self.observer.leader()
    }

    fn leaders(&self) -> Vec<NodeId> {
        self.observer.leaders()
    }

    fn leader_changes(&self) -> u64 {
        self.observer.leader_changes()
    }

    fn kinds(&self) -> &[NodeKind] {
        &self.kinds
    }

    fn leader_of(&self, kind: &NodeKind) -> Option<NodeId> {
        self.observer.leader_of(kind)
    }

    fn leader_changes_of(&self, kind: &NodeKind) -> u64 {
        self.observer.leader_changes_of(kind)
    }

    fn recovered(&self) -> BoxFuture<'_, ()> {
        let recovered = self.observer.recovered(self.nodes());
        Box::pin(async move {
            recovered.await;
            // Also wait for the end of a quiet period, in which a new round would lose its faults.
            // An error means that the run has ended.
            if let Some(mut quiet) = self.quiet() {
                let _ = quiet.wait_for(|is_quiet| !is_quiet).await;
            }
        })
    }

    fn further_round(&self) -> BoxFuture<'_, Option<(String, Duration)>> {
        self.observer.further_round()
    }

    fn prolong(&self, is_undecided: bool) {
        self.observer.prolong(is_undecided);
    }

    fn has_waited(&self, waited: Duration, limit: Duration) -> bool {
        self.observer.has_waited(waited, limit)
    }

    fn change_load(&self, load: LoadChange) {
        self.observer.change_load(load);
    }

    fn acknowledged_writes(&self) -> u64 {
        self.observer.acknowledged_writes()
    }

    fn quiet(&self) -> Option<watch::Receiver<bool>> {
        self.quiet.clone()
    }

    fn budget(&self) -> Option<Budget> {
        let nodes = u16::try_from(self.nodes().len()).ok()?;
        Some(self.deployment.tested_system().fault_budget(nodes))
    }

    fn restart_limit(&self) -> Duration {
        self.deployment.restart_limit()
    }

    fn dead_nodes(&self) -> Vec<NodeId> {
        self.deployment.dead_nodes()
    }

    fn damaged_nodes(&self) -> Vec<NodeId> {
        self.deployment.damaged_nodes()
    }

    fn now(&self) -> Nanos {
        self.observer.now()
    }

    fn network(&self) -> &dyn Network {
        self.deployment.traffic().network()
    }

    fn administration(&self) -> Option<&dyn Administration> {
        self.administrator.is_some().then_some(self as &dyn Administration)
    }

    fn commands(&self) -> Option<&dyn Commands> {
        Some(self)
    }

    fn backups(&self) -> Option<&dyn Backups> {
        self.deployment.tested_system().profile().faults.try_backup.map(|_| self as &dyn Backups)
    }

    fn shards(&self) -> Option<&dyn Shards> {
        self.observer.shards()
    }

    fn upgrades(&self) -> Option<&dyn faults::Upgrades> {
        self.deployment.inner.settings.node.variant.as_ref().map(|_| self as &dyn faults::Upgrades)
    }

    fn disks(&self) -> Option<&dyn Disks> {
        self.deployment.launcher().disks().is_some().then_some(self as &dyn Disks)
    }

    fn moments(&self) -> Option<&Mutex<MomentLog>> {
        self.moments.as_deref()
    }

    fn new_log_lines(&self, node: NodeId) -> Vec<String> {
        self.new_lines.lock().read(node).unwrap_or_default()
    }

    fn messages(&self) -> Option<&dyn Messages> {
        self.deployment.traffic().messages()
    }

    fn kill(&self, node: NodeId) -> BoxFuture<'_, Result<ObservedProcess, EnvironmentError>> {
        self.run_blocking(move |deployment| deployment.kill(node))
    }

    /// A system that can be upgraded is meant to stop at SIGTERM. A container often does not pass the signal on.
    fn can_shut_down(&self) -> bool {
        let system = self.deployment.tested_system();
        let nodes = &system.profile().nodes;
        (system.lifecycle().is_some() || nodes.has_variants)
            && nodes.containers.is_none()
            && self.shutdown_balance.load(Ordering::Relaxed) >= 0
    }

    fn shut_down(&self, node: NodeId) -> BoxFuture<'_, Result<ObservedShutdown, EnvironmentError>> {
        Box::pin(async move {
            let stop = move |deployment: &Deployment| deployment.shut_down(node, SHUTDOWN_LIMIT);
            let stopped = self.run_blocking(stop).await?;
            let change = if stopped.was_killed { -1 } else { i64::from(stopped.was_ready) };
            self.shutdown_balance.fetch_add(change, Ordering::Relaxed);
            Ok(stopped)
        })
    }

    fn restart(&self, node: NodeId) -> BoxFuture<'_, Result<ObservedProcess, EnvironmentError>> {
        self.run_blocking(move |deployment| deployment.restart(node))
    }

    fn pause(&self, node: NodeId) -> BoxFuture<'_, Result<ObservedProcess, EnvironmentError>> {
        self.run_blocking(move |deployment| deployment.pause(node))
    }

    fn resume(&self, node: NodeId) -> BoxFuture<'_, Result<ObservedProcess, EnvironmentError>> {
        self.run_blocking(move |deployment| deployment.resume(node))
    }

    fn clocks(&self) -> Option<&dyn Clocks> {
        self.deployment.launcher().clocks()
    }

    fn max_clock_skew(&self) -> Option<Duration> {
        self.deployment.tested_system().profile().faults.max_clock_skew
    }

    fn processors(&self) -> Option<&dyn Processors> {
        Some(self)
    }

    fn record(&self, fault: &str, value: Value) {
        self.deployment.note_fault(fault, &value);
        self.observer.record(fault, value);
    }

    fn receipt(&self, receipt: &Receipt) {
        self.observer.receipt(receipt);
    }

    fn release(&self, paused: &[NodeId]) {
        self.deployment.release(paused);
        self.deployment.traffic().network().release();
        self.deployment.release_disks();
        if let Some(relays) = self.deployment.traffic().messages() {
            relays.release();
        }
    }
}

impl<W: RunObserver> Disks for RealEnvironment<W> {
    fn tell(
        &self,
        node: NodeId,
        order: DiskCommand,
    ) -> BoxFuture<'_, Result<DiskReply, EnvironmentError>> {
        self.run_blocking(move |deployment| deployment.request_disk(node, order))
    }

    fn watch(
        &self,
        node: NodeId,
        command: WatchCommand,
    ) -> BoxFuture<'_, Result<Sightings, EnvironmentError>> {
        if !self.deployment.launcher().disks().is_some_and(|disks| disks.are_mounted()) {
            return Box::pin(async { Ok(Sightings::default()) });
        }
        self.run_blocking(move |deployment| deployment.watch_disk(node, command))
    }

    fn flip(
        &self,
        node: NodeId,
        seed: u64,
    ) -> BoxFuture<'_, Result<Option<FlippedBit>, EnvironmentError>> {
        self.run_blocking(move |deployment| deployment.flip(node, seed))
    }

    fn truncate(
        &self,
        node: NodeId,
        seed: u64,
    ) -> BoxFuture<'_, Result<Option<TruncatedFile>, EnvironmentError>> {
        self.run_blocking(move |deployment| deployment.truncate(node, seed))
    }

    fn flip_back(&self, node: NodeId) -> BoxFuture<'_, Result<bool, EnvironmentError>> {
        self.run_blocking(move |deployment| deployment.flip_back(node))
    }

    fn release(&self) {
        self.deployment.release_disks();
    }
}

impl<W: RunObserver> Processors for RealEnvironment<W> {
    fn ration(
        &self,
        node: NodeId,
        share: Option<CpuShare>,
    ) -> BoxFuture<'_, Result<(), EnvironmentError>> {
        self.run_blocking(move |deployment| deployment.ration(node, share))
    }

    fn look(&self, node: NodeId) -> BoxFuture<'_, Result<ProcessUsage, EnvironmentError>> {
        self.run_blocking(move |deployment| deployment.processor_use(node))
    }
}
