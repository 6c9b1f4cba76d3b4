//! The environment that faults act on, made of a deployment's launcher and traffic.
//!
//! | module | holds |
//! |---|---|
//! | `actions` | what faults do to the process, the disk and the clock of a node |
//! | `administration` | changes of the members and of the leader |
//! | `commands` | a system's own faults |
//! | `backups`, `upgrades` | what the faults `restore` and `upgrade` need |
//! | `new_lines` | the lines of logs that a fault can wait for |
//!
//! Actions on processes block while they wait for the launcher. They therefore run on the
//! runtime's blocking threads and never delay the clients.

mod actions;
mod administration;
mod backups;
mod commands;
mod new_lines;
mod upgrades;

use super::stopping::SHUTDOWN_LIMIT;
use super::{DeployError, Deployment};
use backups::RestoreLog;
use faults::disk::{
    DiskCommand, DiskReply, Disks, FlippedBit, Sightings, TruncatedFile, WatchCommand,
};
use faults::{
    BoxFuture, CpuShare, Environment, EnvironmentError, Leaders, Members, NodeKind,
    ObservedProcess, ObservedShutdown, ProcessUsage, Processes, Processors, Run,
};
use history::NodeId;
use new_lines::NewLines;
use parking_lot::Mutex;
use recording::recorder::Journal;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;
use systems::Administrator;

/// Carries out what faults do to the nodes of a deployment. Its actions on processes need a Tokio runtime.
pub struct NodeControl {
    deployment: Deployment,
    leaders: Arc<dyn Leaders>,
    journal: Arc<Journal>,
    kinds: Vec<NodeKind>,
    administrator: Option<Arc<dyn Administrator>>,
    /// The latest observed membership. Holding the lock during a membership change serializes
    /// changes.
    latest_members: tokio::sync::Mutex<Members>,
    /// The nodes of each membership change that timed out.
    timed_out: Mutex<Vec<NodeId>>,
    restores: Mutex<RestoreLog>,
    new_lines: Mutex<NewLines>,
    /// How many more shutdowns were orderly than ended by SIGKILL.
    shutdown_balance: AtomicI64,
}

impl NodeControl {
    /// Takes control of a running deployment. The `journal` gets the errors of a system's own commands.
    #[must_use]
    pub fn new(deployment: Deployment, leaders: Arc<dyn Leaders>, journal: Arc<Journal>) -> Self {
        let administrator = (deployment.tested_system().profile().administrator)().map(Arc::from);
        let kinds = deployment.tested_system().profile().nodes.kinds.iter();
        let kinds = kinds.map(|profile| profile.kind.clone()).collect();
        Self {
            new_lines: NewLines::new(&deployment).into(),
            shutdown_balance: AtomicI64::new(0),
            deployment,
            leaders,
            journal,
            kinds,
            administrator,
            latest_members: tokio::sync::Mutex::default(),
            timed_out: Mutex::default(),
            restores: Mutex::default(),
        }
    }

    /// Returns the environment of the nodes in `run`, with every ability that the system and its launcher have.
    pub fn environment<'a>(&'a self, run: &'a dyn Run) -> Environment<'a> {
        let deployment = &self.deployment;
        let system = deployment.tested_system();
        let claims = &system.profile().faults;
        let abilities = deployment.launcher().abilities();
        let node_count = u16::try_from(deployment.nodes().len()).ok();
        let has_variant = deployment.inner.settings.node.variant.is_some();

        Environment {
            kinds: &self.kinds,
            budget: node_count.map(|count| system.fault_budget(count)),
            max_clock_skew: claims.max_clock_skew,
            administration: self.administrator.is_some().then_some(self),
            commands: Some(self),
            upgrades: has_variant.then_some(self),
            disks: abilities.disks.is_some().then_some(self),
            clocks: abilities.clocks,
            processors: Some(self),
            messages: deployment.traffic().messages(),
            backups: claims.try_backup.is_some().then_some(self),
            ..Environment::new(self, deployment.traffic().network(), &*self.leaders, run)
        }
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

impl Processes for NodeControl {
    fn nodes(&self) -> Vec<NodeId> {
        self.deployment.nodes()
    }

    fn dead_nodes(&self) -> Vec<NodeId> {
        self.deployment.dead_nodes()
    }

    fn damaged_nodes(&self) -> Vec<NodeId> {
        self.deployment.damaged_nodes()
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

    fn restart_limit(&self) -> Duration {
        self.deployment.restart_limit()
    }

    fn pause(&self, node: NodeId) -> BoxFuture<'_, Result<ObservedProcess, EnvironmentError>> {
        self.run_blocking(move |deployment| deployment.pause(node))
    }

    fn resume(&self, node: NodeId) -> BoxFuture<'_, Result<ObservedProcess, EnvironmentError>> {
        self.run_blocking(move |deployment| deployment.resume(node))
    }

    fn new_log_lines(&self, node: NodeId) -> Vec<String> {
        self.new_lines.lock().read(node).unwrap_or_default()
    }

    fn release(&self, paused: &[NodeId]) {
        self.deployment.release(paused);
    }
}

impl Disks for NodeControl {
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
        if !self.deployment.launcher().abilities().disks.is_some_and(|disks| disks.are_mounted()) {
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

impl Processors for NodeControl {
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
