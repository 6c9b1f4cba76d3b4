//! Turns a plan into running nodes, and into the environment that faults act on.
//!
//! A [`Deployment`] is one cluster. It decides when nodes start and stop, and records what happened
//! to each process and why. It knows the machine only through two traits: a `Launcher` runs the
//! nodes, and a `Traffic` carries what they send.
//!
//! | read | for |
//! |---|---|
//! | `launcher` | how nodes are launched; as local processes under the [`supervisor`] |
//! | `containers` | how the containers of a compose file are launched |
//! | `hosts` | how nodes are launched on other machines |
//! | `traffic` | how their traffic is carried; as packets, or through proxies |
//! | `starting`, `stopping` | the beginning and the end of a deployment |
//! | `environment` | what faults do to it |
//! | `process_log`, `logs` | what happened to each process, and why |
//! | `reports` | what it reports for the verdict |
//! | `assertions` | how the assertions of nodes and programs are read |
//! | `audit` | which processes of this machine hold which sockets |
//! | `settings`, `node_process`, `error`, `leak` | the values that these parts share |
//!
//! Any number of deployments can run on one machine, because they share neither ports nor folders.
//! [`Deployment::audit`] checks at any time whether nodes bypass the proxies.
//!
//! Invariants:
//!
//! - Every wait has a time limit.
//! - Only the launcher sends signals to nodes.
//! - Every exit is in [`Deployment::exits`] with its cause. An exit counts as the effect of a fault
//!   only if a fault requested it.
//! - After [`Deployment::stop`], nothing is left running, or the error says what is.
//!
//! The deployment writes no results to the run folder; it returns the data instead. It does not
//! decide whether an unexplained exit is a violation; the verdict does.

#![allow(missing_docs, reason = "much is public only for the other crates of the program")]
#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests own their folders"))]

pub mod assertions;
mod audit;
pub mod containers;
mod environment;
mod error;
pub mod hosts;
pub mod launcher;
mod leak;
mod logs;
mod node_process;
mod process_log;
mod reads;
mod reports;
mod settings;
mod starting;
mod stopping;
pub mod supervisor;
#[cfg(test)]
mod tests;
pub mod traffic;

pub use environment::NodeControl;
pub use error::DeployError;
pub use launcher::{HostRecord, disk_server};
pub use logs::{Panic, ProtocolReport};
pub use node_process::NodeProcess;
pub(crate) use process_log::EventListener;
pub use process_log::{NodeEvent, NodeExit};
pub use records::deployment::DeploymentRecord;
pub use reports::crashes::PanicSearch;
pub use reports::kills::KillWatch;
pub use settings::{Clock, DeploySettings, NodePaths};
pub use starting::sandbox::{Sandbox, SandboxServer};
pub use starting::{READY_LIMIT, mounts};
pub use stopping::Stopped;
pub use traffic::check_caller_search;

use history::NodeId;
use launcher::{Hosts, LaunchError, Launcher, NodeSignal, Services};
use mechanisms::netns::NamespaceHandle;
use parking_lot::Mutex;
use process_log::ProcessLog;
use recording::recorder::RunClock;
use records::CallerStats;
use records::values::exit::Failure;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use systems::{BugCount, KindProfile, NodeSpec, Probe, SharedSystem};
use tokio::sync::watch;
use traffic::Traffic;

/// How long to wait for a process to exit after SIGKILL.
const KILL_LIMIT: Duration = Duration::from_secs(5);
/// How many lines of a node's log an error shows.
const LOG_LINES: usize = 5;
/// A call opens a connection and greets the node, which may ask its peers.
const ROUND_TRIPS_PER_CALL: u32 = 5;

/// A running cluster. All clones refer to the same cluster, and dropping the last one kills all its
/// processes.
#[derive(Clone)]
pub struct Deployment {
    inner: Arc<Inner>,
}

struct Inner {
    settings: DeploySettings,
    /// How many times each node has been replaced. Nodes that were never replaced have no entry.
    incarnations: Mutex<BTreeMap<NodeId, u32>>,
    /// Whether a node runs the variant of `--upgrade-to`. Nodes that never did have no entry.
    is_upgraded: Mutex<BTreeMap<NodeId, bool>>,
    snapshot_intervals: Mutex<starting::SnapshotIntervals>,
    /// Nodes that were removed from the cluster and have not been replaced yet.
    removed: Mutex<BTreeSet<NodeId>>,
    /// Nodes that are not asked for their status, because their removal was requested.
    leaving: Mutex<BTreeSet<NodeId>>,
    active_faults: Mutex<starting::ActiveFaults>,
    /// A lock for each node, so that a fault and the service manager do not both start it.
    starts: BTreeMap<NodeId, Mutex<()>>,
    services: Mutex<starting::ExitedServices>,
    outside: Mutex<reports::limits::OutsideFiles>,
    process_log: Arc<Mutex<ProcessLog>>,
    /// This field is declared before the traffic, so that the nodes end before their network does.
    launcher: Box<dyn Launcher>,
    traffic: Arc<dyn Traffic>,
}

impl Deployment {
    /// Returns all nodes, in order.
    #[must_use]
    pub fn nodes(&self) -> Vec<NodeId> {
        self.inner.settings.nodes.keys().copied().collect()
    }

    pub fn tested_system(&self) -> &SharedSystem {
        &self.inner.settings.system
    }

    pub fn launcher(&self) -> &dyn Launcher {
        &*self.inner.launcher
    }

    pub fn traffic(&self) -> &dyn Traffic {
        &*self.inner.traffic
    }

    /// Returns the clock of the run, which dates the exits.
    pub fn clock(&self) -> &RunClock {
        &self.inner.settings.clock
    }

    /// Runs an action that blocks, without delaying the clients.
    pub fn spawn_blocking<T: Send + 'static>(
        &self,
        action: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> tokio::task::JoinHandle<T> {
        let deployment = self.clone();
        self.inner.settings.clock.spawn_blocking(move || action(&deployment))
    }

    /// Returns how much longer a call to a node may take than on one machine, including a new connection.
    pub fn travel_time(&self) -> Duration {
        let hosts = self.launcher().abilities().hosts;
        hosts.map_or(Duration::ZERO, Hosts::round_trip) * ROUND_TRIPS_PER_CALL
    }

    /// Returns the failure of the run, if a host has been lost.
    pub fn host_loss(&self) -> Option<Failure> {
        self.host_losses().borrow().clone()
    }

    /// Returns a receiver of the failure that ends the run when a host is lost.
    pub fn host_losses(&self) -> watch::Receiver<Option<Failure>> {
        self.launcher().abilities().hosts.map_or_else(|| watch::channel(None).1, Hosts::loss)
    }

    /// Describes the machines of the nodes, other than this one.
    pub fn hosts(&self) -> Vec<HostRecord> {
        self.launcher().abilities().hosts.map(Hosts::records).unwrap_or_default()
    }

    /// Returns the services of a compose file, if the nodes are its containers.
    pub fn services(&self) -> Option<&dyn Services> {
        self.launcher().abilities().services
    }

    /// Returns the processes of a node, if they see the files of this machine.
    fn processes(&self, node: NodeId) -> Vec<i32> {
        let inspection = self.launcher().abilities().inspection;
        inspection.map(|inspection| inspection.processes(node)).unwrap_or_default()
    }

    /// Returns the addresses at which the user's programs reach the nodes, from the clients' host if there is one.
    pub fn program_addresses(&self) -> BTreeMap<NodeId, SocketAddr> {
        if self.clients_host().is_none() {
            return self.client_addresses();
        }
        let address = |node| Some((node, self.traffic().fixed_addresses(node)?.own.client));
        self.serving(self.nodes()).into_iter().filter_map(address).collect()
    }

    /// Returns those of `nodes` that serve clients.
    pub fn serving(&self, mut nodes: Vec<NodeId>) -> Vec<NodeId> {
        let others = KindProfile::without_clients(&self.tested_system().profile().nodes.kinds);
        nodes.retain(|node| !others.contains(node));
        nodes
    }

    /// Returns the client address of each node that serves clients. It stays the same for the whole run.
    #[must_use]
    pub fn client_addresses(&self) -> BTreeMap<NodeId, SocketAddr> {
        let address = |node| Some((node, self.traffic().client_address(node)?));
        self.serving(self.nodes()).into_iter().filter_map(address).collect()
    }

    /// Returns the host on which client programs and set-up commands run. `None` if they run in this machine's
    /// network.
    pub fn clients_host(&self) -> Option<NamespaceHandle> {
        self.traffic().clients_host()
    }

    /// Returns the IP address on which each node listens, if the nodes have fixed addresses.
    pub fn own_addresses(&self) -> BTreeMap<NodeId, IpAddr> {
        let address = |node| Some((node, self.traffic().fixed_addresses(node)?.own.peer.ip()));
        self.nodes().into_iter().filter_map(address).collect()
    }

    /// Returns the address at which probes reach `node` despite network faults. `None` while the
    /// node is down.
    #[must_use]
    pub fn address(&self, node: NodeId) -> Option<SocketAddr> {
        let own = self.inner.process_log.lock().addresses(node)?;
        self.traffic().probe_address(node, own)
    }

    /// Creates a probe for the node at `address`.
    #[must_use]
    pub fn probe(&self, address: SocketAddr) -> Box<dyn Probe> {
        let node = self.nodes().into_iter().find(|node| self.address(*node) == Some(address));
        let spec = node.and_then(|node| self.inner.spec(node).ok());
        self.launcher().abilities().commands.probe(&**self.tested_system(), spec.as_ref(), address)
    }

    /// Returns the nodes that are ready and not paused.
    #[must_use]
    pub fn live(&self) -> Vec<NodeId> {
        self.inner.process_log.lock().live()
    }

    /// Returns whether the node has a process that has become ready. It may be paused.
    pub fn is_ready(&self, node: NodeId) -> bool {
        self.inner.process_log.lock().addresses(node).is_some()
    }

    /// Returns the events of all nodes, starting with event number `from`. The numbers are
    /// consecutive for the whole run, so a caller that polls misses nothing.
    #[must_use]
    pub fn node_events(&self, from: usize) -> Vec<NodeEvent> {
        self.inner.process_log.lock().node_events(from)
    }

    /// Calls `listener` for every event so far, and for each further event when it happens. The
    /// listener must not call the deployment.
    pub fn set_listener(&self, listener: EventListener) {
        self.inner.process_log.lock().set_listener(listener);
    }

    /// Returns the [live](Self::live) nodes with their process IDs. Empty if the nodes run on other hosts.
    pub fn local_processes(&self) -> Vec<(NodeId, i32)> {
        if !self.hosts().is_empty() {
            return Vec::new();
        }
        let mut running = self.inner.process_log.lock().running();
        let live = self.live();
        running.retain(|(node, _)| live.contains(node));
        running
    }

    /// Returns all exits of node processes so far.
    #[must_use]
    pub fn exits(&self) -> Vec<NodeExit> {
        self.inner.process_log.lock().exits()
    }

    /// Returns the ports, process IDs and paths for `deployment.json`.
    #[must_use]
    pub fn record(&self) -> DeploymentRecord {
        let inner = &self.inner;
        reports::record::of(inner, &inner.process_log.lock())
    }

    /// Returns the statistics on caller lookups, if the nodes share a network.
    #[must_use]
    pub fn callers(&self) -> Option<CallerStats> {
        self.traffic().callers()
    }

    /// Checks whether nodes bypass the proxies. Returns the number of sockets that nodes hold.
    /// Blocks for some milliseconds.
    ///
    /// # Errors
    /// [`DeployError::Bypassed`] with every leak, or [`DeployError::Unaudited`] if the check is not
    /// possible.
    pub fn audit(&self) -> Result<usize, DeployError> {
        let running = || self.inner.process_log.lock().running().into_iter().collect();
        let Some(inspection) = self.launcher().abilities().inspection else {
            return Err(DeployError::Unaudited("the launcher cannot see their sockets".to_owned()));
        };
        let sockets = inspection.audit(&running, self.traffic().namespaces());
        tracing::debug!(?sockets, "audited the sockets of the nodes");
        sockets
    }

    /// Returns the fatal error in a node's log, or else the last lines, newest last.
    #[must_use]
    pub fn log_tail(&self, node: NodeId) -> Vec<String> {
        self.inner.process_log.lock().exit_lines(node, LOG_LINES)
    }

    /// Returns for each node how often the code of each seeded bug has run, and how often it had an
    /// effect.
    #[must_use]
    pub fn marks(&self) -> Vec<(NodeId, BugCount)> {
        let nodes = &self.inner.settings.nodes;
        let files: Vec<PathBuf> = nodes.values().map(|paths| paths.marks.clone()).collect();
        let ids = self.nodes();
        let counts = (self.tested_system().profile().read_bug_counters)(&files).into_iter();
        counts.filter_map(|count| Some((*ids.get(count.file)?, count))).collect()
    }
}

impl Inner {
    /// Returns how many times the node has been replaced.
    fn incarnation(&self, node: NodeId) -> u32 {
        self.incarnations.lock().get(&node).copied().unwrap_or(0)
    }

    fn is_upgraded(&self, node: NodeId) -> bool {
        self.is_upgraded.lock().get(&node) == Some(&true)
    }

    /// Returns the specification from which the node is started.
    fn spec(&self, node: NodeId) -> Result<NodeSpec, DeployError> {
        let paths = self.settings.nodes.get(&node).ok_or(DeployError::NoSuchNode(node))?;
        let mut settings = self.settings.node.clone();
        settings.variant.take_if(|_| !self.is_upgraded(node));
        Ok(NodeSpec {
            node,
            incarnation: self.incarnation(node),
            addresses: self.traffic.fixed_addresses(node),
            peers: self.peers(node),
            data: paths.data.clone(),
            bug_counters: paths.marks.clone(),
            settings,
            host: self.traffic.namespaces().and_then(|namespaces| namespaces.handle(node)),
        })
    }

    /// Returns the address at which `node` dials each peer.
    fn peers(&self, node: NodeId) -> BTreeMap<NodeId, SocketAddr> {
        let lists_members = self.settings.system.profile().nodes.is_added_before_start;
        let is_listed = |other: &NodeId| !(lists_members && self.removed.lock().contains(other));
        let others = self.settings.nodes.keys().filter(|other| **other != node && is_listed(other));
        others.filter_map(|peer| Some((*peer, self.traffic.peer_address(node, *peer)?))).collect()
    }

    /// Sends a signal to a node, and returns its process ID.
    fn signal(&self, node: NodeId, signal: NodeSignal) -> Result<i32, LaunchError> {
        let pid = self.launcher.signal(node, signal);
        tracing::debug!(%node, ?signal, ?pid, "signalled a node");
        pid
    }
}

/// Calls `work` for all items at the same time, and returns the results in order.
fn side_by_side<T: Send, R: Send>(
    items: impl Iterator<Item = T>,
    work: impl Fn(T) -> R + Sync,
) -> Vec<R> {
    std::thread::scope(|scope| {
        let threads: Vec<_> = items.map(|item| scope.spawn(|| work(item))).collect();
        let results = threads.into_iter().map(|thread| thread.join());
        results
            .map(|result| result.unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
            .collect()
    })
}
