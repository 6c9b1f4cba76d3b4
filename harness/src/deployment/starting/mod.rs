//! Starts nodes and waits until they are ready, with any launcher and any traffic. `local` chooses
//! the two for this machine.
//!
//! A node with fixed addresses is ready once it listens there. Any other node reports its addresses
//! in a ready line. Traffic reaches a node only after it is ready.

mod local;
mod snapshot_interval;

pub(super) use snapshot_interval::SnapshotIntervals;

use super::launcher::{LaunchError, Launcher};
use super::process_log::ProcessLog;
use super::traffic::{Running, Traffic};
use super::{Clock, DeployError, Deployment, Inner, LOG_LINES, NodeProcess, Settings, lock};
use crate::systems::NodeAddresses;
use history::NodeId;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// The default timeout for a node to become ready after its start.
pub const READY_LIMIT: Duration = Duration::from_secs(10);
/// How often to check whether a node is listening.
const LISTENING_PAUSE: Duration = Duration::from_millis(10);

/// What runs the nodes of a deployment, and what carries their traffic.
type Parts = (Box<dyn Launcher>, Arc<dyn Traffic>);

impl Deployment {
    /// Starts all nodes with the launcher and the traffic that `create` returns, and waits until
    /// every node is ready.
    pub(super) fn launch(
        settings: Settings,
        clock: Clock,
        create: impl FnOnce(&Settings, Running) -> Result<Parts, DeployError>,
    ) -> Result<Self, DeployError> {
        let process_log = Arc::new(Mutex::new(ProcessLog::new(settings.node.token.clone(), clock)));
        let known = Arc::clone(&process_log);
        let running = Box::new(move || lock(&known).running().into_iter().collect());
        let (launcher, traffic) = create(&settings, running)?;
        // The reference is weak, because a thread of the launcher may keep the hook for longer than
        // the network may exist.
        let (heard, carrier) = (Arc::clone(&process_log), Arc::downgrade(&traffic));
        launcher.on_exit(Box::new(move |exit| {
            // Hold the lock until the traffic has forgotten the address. Otherwise `connect` could
            // register the address of a process that has already ended.
            let mut process_log = lock(&heard);
            if process_log.exited(exit)
                && let Some(traffic) = carrier.upgrade()
            {
                traffic.set_upstream(exit.node, None);
            }
        }));
        let inner = Inner {
            settings,
            incarnations: Mutex::default(),
            snapshot_intervals: Mutex::default(),
            removed: Mutex::default(),
            process_log,
            launcher,
            traffic,
        };
        let deadline = Instant::now() + inner.ready_limit();
        let processes = inner.settings.nodes.keys().map(|node| inner.spawn(*node));
        for process in processes.collect::<Result<Vec<_>, _>>()? {
            inner.connect(process, deadline)?;
        }
        Ok(Self { inner: Arc::new(inner) })
    }
}

impl Inner {
    pub(super) fn ready_limit(&self) -> Duration {
        self.settings.system.profile().nodes.ready_limit.unwrap_or(READY_LIMIT)
    }

    pub(super) fn spawn(&self, node: NodeId) -> Result<NodeProcess, DeployError> {
        let mut spec = self.spec(node)?;
        spec.settings.snapshot_every = lock(&self.snapshot_intervals).next(node, &spec.settings);
        let (command, log) = (self.settings.system.command(&spec), self.log(node)?);
        // The values of the variables are left out, because they may be passwords.
        let variables: Vec<&String> = command.env.iter().map(|(name, _)| name).collect();
        let (program, args) = (&command.program, &command.args);
        tracing::debug!(%node, ?program, ?args, ?variables, ?log, "starting a node");
        lock(&self.process_log).starting(node, log);
        let pid = self.launcher.start(node, command, self.traffic.namespaces())?;
        lock(&self.process_log).spawned(node, pid);
        Ok(NodeProcess { node, pid })
    }

    /// Waits until a started node is ready, and then lets traffic reach it.
    pub(super) fn connect(
        &self,
        process: NodeProcess,
        deadline: Instant,
    ) -> Result<(), DeployError> {
        let NodeProcess { node, pid } = process;
        let fixed = self.traffic.fixed_addresses(node).map(|fixed| fixed.own);
        tracing::debug!(%node, pid, ?fixed, "waiting until a node is ready");
        let addresses = match fixed {
            Some(own) => self.await_listening(process, own, deadline)?,
            None => self.await_line(process, deadline)?,
        };
        self.launcher.check_ready(process).map_err(|reason| self.not_ready(node, reason))?;
        tracing::debug!(%node, pid, ?addresses, "a node is ready");
        let mut process_log = lock(&self.process_log);
        if process_log.ready(node, pid, addresses) {
            self.traffic.set_upstream(node, Some(addresses));
        }
        Ok(())
    }

    /// Waits for a node's ready line.
    fn await_line(
        &self,
        process: NodeProcess,
        deadline: Instant,
    ) -> Result<NodeAddresses, DeployError> {
        let left = deadline.saturating_duration_since(Instant::now());
        let addresses = match self.launcher.await_ready(process, left) {
            Ok(line) => self.settings.system.ready(&line),
            Err(LaunchError::Timeout { .. }) => Err(self.not_ready_in_time()),
            Err(LaunchError::Refused(reason)) => Err(reason),
            Err(error) => return Err(error.into()),
        };
        addresses.map_err(|reason| self.not_ready(process.node, reason))
    }

    /// Waits until a node that writes no ready line listens on its `own` addresses.
    fn await_listening(
        &self,
        process: NodeProcess,
        own: NodeAddresses,
        deadline: Instant,
    ) -> Result<NodeAddresses, DeployError> {
        let node = process.node;
        let ports = [(own.peer, "peers"), (own.client, "clients")];
        let closed = || ports.iter().filter(|(at, _)| !self.traffic.is_listening(node, *at));
        while closed().next().is_some() {
            let reason = match self.launcher.await_exit(process, LISTENING_PAUSE) {
                Ok(status) => format!("exited before it listened ({status})"),
                Err(LaunchError::Timeout { .. }) if Instant::now() < deadline => continue,
                Err(LaunchError::Timeout { .. }) => {
                    let closed = closed().map(|(at, whose)| format!("{at} (for {whose})"));
                    let closed = closed.collect::<Vec<_>>().join(" and ");
                    format!("{}: nothing is listening at {closed}", self.not_ready_in_time())
                }
                Err(error) => return Err(error.into()),
            };
            return Err(self.not_ready(node, reason));
        }
        Ok(own)
    }

    fn not_ready_in_time(&self) -> String {
        format!("did not become ready in {} s", self.ready_limit().as_secs())
    }

    fn not_ready(&self, node: NodeId, reason: String) -> DeployError {
        tracing::debug!(%node, %reason, "a node is not ready");
        let log = self.log(node).map(Path::to_owned).unwrap_or_default();
        let log_lines = lock(&self.process_log).exit_lines(node, LOG_LINES);
        let advice = self.traffic.listen_advice(node, &log_lines);
        DeployError::NotReady { node, reason, log_lines, log, advice }
    }

    fn log(&self, node: NodeId) -> Result<&Path, DeployError> {
        Ok(self.launcher.logs().get(&node).ok_or(DeployError::NoSuchNode(node))?.as_path())
    }
}
