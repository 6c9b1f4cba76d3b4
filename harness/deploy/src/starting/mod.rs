//! Starts nodes and waits until they are ready, with any launcher and any traffic. `choice` chooses
//! the two.
//!
//! | read | for |
//! |---|---|
//! | `preparation` | what happens before a node's first start: its folder, its files, a command |
//! | `readiness` | when a node with fixed addresses is ready; any other node reports its addresses in a ready line |
//! | `background` | a command that leaves its server behind and ends |
//! | `panics` | a node that crashes before any has served, even if it does not end |
//! | `restart` | later starts, and how long they may take |
//! | `service` | the order of kinds, and the restarts of nodes that end by themselves |
//! | `sandbox` | a second server for a node, on a crash state |

mod background;
mod choice;
mod panics;
mod preparation;
mod readiness;
mod restart;
pub(super) mod sandbox;
mod service;
mod snapshot_interval;

pub use choice::mounts;
pub(super) use restart::ActiveFaults;
pub(super) use service::ExitedServices;
pub(super) use snapshot_interval::SnapshotIntervals;

use super::launcher::{LaunchError, LaunchStep, Launcher, OnWait};
use super::process_log::ProcessLog;
use super::traffic::{Running, Traffic};
use super::{Clock, DeployError, DeploySettings, Deployment, Inner, NodeProcess};
use faults::disk::{StateCommand, WatchCommand};
use history::NodeId;
use parking_lot::Mutex;
use records::disks::CAPACITY_GIB;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use systems::{NodeAddresses, NodeSpec};
use tokio::time::Instant;

/// The default timeout for a node to become ready after its start.
pub const READY_LIMIT: Duration = Duration::from_secs(10);

/// What runs the nodes of a deployment, and what carries their traffic.
type Parts = (Box<dyn Launcher>, Arc<dyn Traffic>);

impl Deployment {
    /// Starts all nodes with the launcher and the traffic that `create` returns, and waits until
    /// every node is ready.
    pub fn launch(
        settings: DeploySettings,
        clock: Clock,
        on_wait: OnWait<'_>,
        create: impl FnOnce(&DeploySettings, Running) -> Result<Parts, DeployError>,
    ) -> Result<Self, DeployError> {
        let inner = Inner::new(settings, clock, create)?;
        inner.prepare(on_wait)?;
        let processes = inner.spawn_in_order(on_wait)?;
        inner.await_first(processes, on_wait)
    }
}

impl Inner {
    /// Joins the launcher and the traffic that `create` returns. No node runs yet.
    ///
    /// `create` receives a function that lists the running nodes. Each exit is recorded in the process log, and
    /// removes the node's address from the traffic.
    pub(super) fn new<E>(
        settings: DeploySettings,
        clock: Clock,
        create: impl FnOnce(&DeploySettings, Running) -> Result<Parts, E>,
    ) -> Result<Self, E> {
        let process_log = Arc::new(Mutex::new(ProcessLog::new(settings.node.token.clone(), clock)));
        let log_for_traffic = Arc::clone(&process_log);
        let running_nodes =
            Box::new(move || log_for_traffic.lock().running().into_iter().collect());
        let (launcher, traffic) = create(&settings, running_nodes)?;

        // The reference is weak, because a thread of the launcher may keep the hook for longer than
        // the network may exist.
        let log_for_hook = Arc::clone(&process_log);
        let weak_traffic = Arc::downgrade(&traffic);
        launcher.on_exit(Box::new(move |exit| {
            // Hold the lock until the traffic has forgotten the address. Otherwise `connect` could
            // register the address of a process that has already ended.
            let mut process_log = log_for_hook.lock();
            if process_log.exited(exit)
                && let Some(traffic) = weak_traffic.upgrade()
            {
                traffic.set_upstream(exit.node, None);
            }
        }));

        Ok(Self {
            starts: settings.nodes.keys().map(|node| (*node, Mutex::default())).collect(),
            settings,
            incarnations: Mutex::default(),
            is_upgraded: Mutex::default(),
            snapshot_intervals: Mutex::default(),
            removed: Mutex::default(),
            leaving: Mutex::default(),
            active_faults: Mutex::default(),
            services: Mutex::default(),
            outside: Mutex::default(),
            process_log,
            launcher,
            traffic,
        })
    }

    /// Starts a node for the first time.
    pub(super) fn spawn_first(&self, node: NodeId) -> Result<NodeProcess, DeployError> {
        if self.settings.first_start_node == Some(node)
            && self.settings.hosts.is_none()
            && let Some(disks) = self.launcher.abilities().disks
        {
            // If the disk does not answer, the search for crash states reports that later.
            let _ = disks.watch(node, WatchCommand::States(StateCommand::BeginFirstStart));
            // The work folder is new, and must not seem to have changed after the first states.
            std::thread::sleep(sandbox::FILE_TIME_ERROR * 2);
        }
        self.process_log.lock().restart_on(node, self.restart_codes(node));
        self.spawn(node, LaunchStep::Start)
    }

    /// Waits until the first process of every node is ready.
    pub(super) fn await_first(
        self,
        mut processes: Vec<NodeProcess>,
        on_wait: OnWait<'_>,
    ) -> Result<Deployment, DeployError> {
        let deadline = Instant::now() + self.ready_limit();
        if processes.iter().all(|process| self.traffic.fixed_addresses(process.node).is_some()) {
            self.connect_services(&mut processes, deadline, on_wait)?;
        } else {
            processes.into_iter().try_for_each(|process| self.connect(process, deadline))?;
        }
        Ok(Deployment { inner: Arc::new(self) })
    }

    pub(super) fn ready_limit(&self) -> Duration {
        self.settings.system.profile().nodes.ready_limit.unwrap_or(READY_LIMIT)
    }

    /// Starts a node.
    fn spawn(&self, node: NodeId, step: LaunchStep) -> Result<NodeProcess, DeployError> {
        let mut spec = self.spec(node)?;
        spec.settings.snapshot_every = self.snapshot_intervals.lock().next(node, &spec.settings);
        let process = self.launch_process(&spec, step)?;
        let mut process_log = self.process_log.lock();
        process_log.spawned(node, process.pid);
        // The nodes of a system file, which has a lifecycle, get traffic at once. They may have to
        // hear from their peers before they become ready.
        if self.settings.system.lifecycle().is_some() && process_log.pid(node).is_some() {
            self.traffic.set_upstream(node, spec.addresses.map(|fixed| fixed.own));
        }
        Ok(process)
    }

    /// Runs a command in the place of a node.
    fn launch_process(
        &self,
        spec: &NodeSpec,
        step: LaunchStep,
    ) -> Result<NodeProcess, DeployError> {
        let node = spec.node;
        self.process_log.lock().starting(node, self.log(node)?);
        let pid = self.launcher.start(&*self.settings.system, spec, step)?;
        Ok(NodeProcess { node, pid })
    }

    /// Waits until a started node is ready, and then lets traffic reach it.
    fn connect(&self, process: NodeProcess, deadline: Instant) -> Result<(), DeployError> {
        if self.traffic.fixed_addresses(process.node).is_some() {
            let is_over = || Instant::now() >= deadline;
            return self.connect_fixed(process, self.ready_limit(), &is_over, &drop);
        }
        self.admit(process, self.await_line(process, deadline)?)
    }

    /// Records that a node is ready at these addresses.
    fn admit(&self, process: NodeProcess, addresses: NodeAddresses) -> Result<(), DeployError> {
        let NodeProcess { node, pid } = process;
        tracing::debug!(%node, pid, ?addresses, "a node is ready");
        let mut process_log = self.process_log.lock();
        if process_log.addresses(node).is_none() && process_log.ready(node, pid, addresses) {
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
        tracing::debug!(node = %process.node, pid = process.pid, "waiting until a node is ready");
        let left = deadline.saturating_duration_since(Instant::now());
        let addresses = match self.launcher.await_ready(process, left) {
            Ok(line) => self.settings.system.ready(&line),
            Err(LaunchError::Timeout { .. }) => Err(not_ready_in(self.ready_limit())),
            Err(LaunchError::Refused(reason)) => Err(reason),
            Err(error) => return Err(error.into()),
        };
        addresses.map_err(|reason| self.not_ready(process.node, reason))
    }

    /// Creates the error for a node that is not ready, with the end of its log and the first advice that applies.
    fn not_ready(&self, node: NodeId, reason: String) -> DeployError {
        tracing::debug!(%node, %reason, "a node is not ready");
        let log = self.log(node).map(Path::to_owned).unwrap_or_default();
        let log_lines = self.process_log.lock().start_lines(node);
        let is_in_background = self.process_log.lock().in_background().contains(&node);
        let (reason, advice) = if is_in_background && self.settings.system.lifecycle().is_some() {
            (background::REASON.to_owned(), Some(background::ADVICE.to_owned()))
        } else {
            let advice = self.traffic.listen_advice(node, &log_lines);
            let advice = advice.or_else(|| records::logs::cross_device::advice(&log_lines));
            (reason, advice.or_else(|| self.disk_advice(node)))
        };
        DeployError::NotReady { node, reason, log_lines, log, advice }
    }

    /// Names the simulated disk of a node that did not start, because the node itself cannot know of it.
    fn disk_advice(&self, node: NodeId) -> Option<String> {
        let disks = self.launcher.abilities().disks.filter(|disks| disks.are_mounted())?;
        let mut seen = disks.watch(node, WatchCommand::Limitations).ok()?.limitations.into_keys();
        let which = seen.find(|what| what.is_refusal()).map(|what| format!(", which {what}"));
        Some(format!(
            "under disk faults, its data is on a simulated disk of {CAPACITY_GIB} GiB{}; compare with `--faults none`",
            which.unwrap_or_default()
        ))
    }

    fn log(&self, node: NodeId) -> Result<&Path, DeployError> {
        Ok(&self.settings.nodes.get(&node).ok_or(DeployError::NoSuchNode(node))?.log)
    }
}

fn not_ready_in(limit: Duration) -> String {
    format!("did not become ready in {} s", limit.as_secs())
}
