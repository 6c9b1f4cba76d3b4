//! Turns a plan into running nodes: processes, proxies, and the environment that faults act on.
//!
//! A [`Deployment`] is one cluster. It consists of a [`Supervisor`] that owns the processes, a
//! [`Hub`] of proxies that carries every connection between nodes and from clients to nodes, and a
//! log that records what happened to each process.
//!
//! Nodes normally listen on port 0 and report their addresses. Peers and clients know only the
//! addresses of the proxies, so they are not affected when a node restarts on other ports. In some
//! systems, each node has a single address for all peers. Such nodes run in network namespaces,
//! where their ports are fixed. If the kernel does not allow namespaces, they run on loopback
//! addresses that no other run uses, and `callers` finds out for each connection which node opened
//! it. Probes reach such a node through a forwarded port (`forwarders`) instead of the proxies.
//!
//! Any number of deployments can run on one machine, because they share neither ports nor folders.
//! [`Deployment::audit`] checks at any time whether nodes reach each other without the proxies.
//!
//! Invariants:
//!
//! - Every wait has a time limit.
//! - Only the supervisor sends signals to nodes.
//! - Every exit is in [`Deployment::exits`] with its cause. An exit counts as the effect of a fault
//!   only if a fault requested it.
//! - After [`Deployment::stop`], nothing is left running, or the error says what is.
//!
//! The deployment writes no results to the run folder; it returns the data instead. It does not
//! decide whether an unexplained exit is a violation; the verdict does.

mod administration;
mod audit;
mod callers;
mod clocks;
pub mod disk_server;
mod disks;
mod environment;
mod evidence;
mod forwarders;
mod logs;
mod networks;
mod process_log;
mod proxies;
mod record;
mod snapshot_interval;
mod stopping;
pub mod supervisor;

pub use audit::{Leak, NodeProcess};
pub use callers::check_caller_search;
pub use environment::{RealEnvironment, RunObserver};
pub use logs::{Panic, PanicSearch, ProtocolReport};
pub use process_log::{EventListener, NodeEvent, NodeExit};
pub use record::{DeploymentRecord, NodeRecord};
pub use stopping::Stopped;

use crate::deployment::supervisor::{Spawn, Supervisor, SupervisorError};
use crate::records::{CallerStats, RunFolder};
use crate::systems::{BugCount, NodeAddresses, NodeSettings, NodeSpec, Probe, System};
use clocks::NodeClocks;
use disks::DiskSet;
use faults::message::Relays;
use faults::proxy::Upstream;
use faults::{Clocks, Hub, Link, NetworkPlan};
use history::{Nanos, NodeId};
use networks::NodeNetworks;
use process_log::ProcessLog;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The default timeout for a node to become ready after its start.
pub const READY_LIMIT: Duration = Duration::from_secs(10);
/// How often to check whether a node is listening.
const LISTENING_PAUSE: Duration = Duration::from_millis(10);
/// How long to wait for a process to exit after SIGKILL.
const KILL_LIMIT: Duration = Duration::from_secs(5);
/// How many lines of a node's log an error shows.
const LOG_LINES: usize = 5;
/// How many leaks (connections that bypass the proxies) an error lists, in addition to the first.
const LISTED_LEAKS: usize = 9;
/// The additional latency of a slow node's connections, in each direction.
const SLOW_NODE_LATENCY: Duration = Duration::from_millis(40);

/// Returns the time since the start of the run, on the recorder's clock.
pub type Clock = Arc<dyn Fn() -> Nanos + Send + Sync>;

/// The settings of a deployment.
#[derive(Clone)]
#[non_exhaustive]
pub struct Settings {
    /// The system under test.
    pub system: &'static dyn System,
    /// The nodes and the paths of their files. The folders must exist.
    pub nodes: BTreeMap<NodeId, NodePaths>,
    /// The settings that all nodes share.
    pub node: NodeSettings,
    /// A node whose connections are slow for the whole run, without any fault.
    pub slow_node: Option<NodeId>,
    /// Where to write the library that gives each node its own clocks. If `None`, the nodes use the
    /// machine's clocks.
    pub clock_shim: Option<PathBuf>,
    /// Whether messages between nodes pass through relays, which can act on individual messages.
    pub relays: bool,
    /// Whether the nodes share this machine's network because namespaces are unavailable. Applies
    /// only to nodes with one address for all peers.
    pub shared_network: bool,
}

/// The paths of a node's files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodePaths {
    /// The node's standard output and standard error, across restarts.
    pub log: PathBuf,
    /// The node's data directory.
    pub data: PathBuf,
    /// The file in which the node counts how often the code of a seeded bug ran.
    pub marks: PathBuf,
    /// The file with the settings of the node's clocks, if the node has clocks of its own.
    pub clock: PathBuf,
}

impl NodePaths {
    /// Returns the paths of `node` in a run folder. They are absolute, because a node may run in
    /// another working directory.
    ///
    /// # Errors
    /// The working directory of this process cannot be read.
    pub fn of(folder: &RunFolder, node: NodeId) -> std::io::Result<Self> {
        Ok(Self {
            log: std::path::absolute(folder.node_log(node))?,
            data: std::path::absolute(folder.node_data(node))?,
            marks: std::path::absolute(folder.node_marks(node))?,
            clock: std::path::absolute(folder.node_clock(node))?,
        })
    }
}

/// An error while starting a cluster or acting on a node.
#[derive(Debug, thiserror::Error)]
pub enum DeployError {
    /// The proxies could not be started.
    #[error("the proxies could not be started: {0}")]
    Hub(String),
    /// The nodes cannot have network namespaces of their own.
    #[error("the nodes need network namespaces: {0}")]
    Namespaces(String),
    /// The nodes cannot share this machine's network.
    #[error("the nodes cannot share the network of this machine: {0}")]
    Shared(String),
    /// The nodes' disks could not be mounted, or were too small.
    #[error("{0}")]
    Disk(String),
    /// The nodes cannot have clocks of their own.
    #[error("the nodes cannot be given clocks of their own: {0}")]
    Clocks(String),
    /// A node did not become ready.
    #[error("{node} {reason}")]
    NotReady {
        /// The node.
        node: NodeId,
        /// Why the node counts as not ready, such as "did not become ready in 10 s".
        reason: String,
        /// The lines of the node's log that best explain why it did not become ready.
        log_lines: Vec<String>,
        /// The path of the node's whole log.
        log: PathBuf,
        /// What the user can do about the failure, if the log shows its cause.
        advice: Option<String>,
    },
    /// The supervisor failed.
    #[error(transparent)]
    Guardian(#[from] SupervisorError),
    /// The node is not running, but the action needs a running node.
    #[error("{0} is not running")]
    NotRunning(NodeId),
    /// A signal had no visible effect on a node.
    #[error("{node} was sent {signal} and is not {wanted}: {seen}")]
    NotSeen {
        /// The node.
        node: NodeId,
        /// The signal.
        signal: &'static str,
        /// The expected state.
        wanted: &'static str,
        /// The state that was seen.
        seen: String,
    },
    /// A node's data could not be wiped for its replacement.
    #[error("the data of {node} could not be removed: {reason}")]
    NotWiped {
        /// The node.
        node: NodeId,
        /// The reason.
        reason: String,
    },
    /// The node cannot be replaced again, because its peers have no address for another
    /// replacement.
    #[error("{node} was replaced {lives} times, and its peers know of no further life")]
    NoMoreLives {
        /// The node.
        node: NodeId,
        /// How many times the node has been replaced.
        lives: u32,
    },
    /// Some connections between nodes bypass the proxies. The list is never empty.
    #[error("nodes reach each other past the proxies, so no cut of this run holds: {}", first_leak(.0))]
    Bypassed(Vec<Leak>),
    /// The audit for connections that bypass the proxies could not run.
    #[error("whether nodes reach each other past the proxies cannot be seen: {0}")]
    Unaudited(String),
    /// The deployment has no such node.
    #[error("there is no {0}")]
    NoSuchNode(NodeId),
}

impl From<DeployError> for crate::values::exit::Failure {
    fn from(error: DeployError) -> Self {
        let failure = Self::environment(error.to_string());
        match error {
            DeployError::NotReady { log_lines, log, advice, .. } => {
                let failure = advice.into_iter().fold(failure, Self::hint);
                failure.details(log_lines).hint(format!("its whole log is {}", log.display()))
            }
            DeployError::Bypassed(leaks) => failure
                .details(leaks.iter().skip(1).take(LISTED_LEAKS).map(Leak::to_string))
                .hint(audit::BYPASS_HINT),
            DeployError::Unaudited(_) => failure
                .hint("run the nodes as the user that runs the harness, or the harness as root"),
            _ => failure,
        }
    }
}

/// A running cluster. All clones refer to the same cluster, and dropping the last one kills all its
/// processes.
#[derive(Clone)]
pub struct Deployment {
    inner: Arc<Inner>,
}

struct Inner {
    settings: Settings,
    /// How many times each node has been replaced. Nodes that were never replaced have no entry.
    lives: Mutex<BTreeMap<NodeId, u32>>,
    snapshot_intervals: Mutex<snapshot_interval::SnapshotIntervals>,
    /// Nodes that were removed from the cluster and have not been replaced yet.
    removed: Mutex<BTreeSet<NodeId>>,
    process_log: Arc<Mutex<ProcessLog>>,
    disks: DiskSet,
    /// This field is declared before the hub, so that the nodes are dropped before the proxies.
    supervisor: Supervisor,
    hub: Arc<Hub>,
    /// The fixed addresses of the nodes, if they have one address for all peers.
    networks: Option<NodeNetworks>,
    clocks: Option<NodeClocks>,
    /// Relays between the nodes and the proxies, if the plan has faults that act on individual
    /// messages.
    relays: Option<Relays>,
}

impl Deployment {
    /// Starts the proxies and nodes, and returns once every node is ready. Blocks for up to
    /// [`READY_LIMIT`], so it must not be called on an async runtime.
    ///
    /// # Errors
    /// Something cannot be started. Everything that had been started is killed.
    pub fn start(
        supervisor: Supervisor,
        settings: impl Into<Settings>,
        clock: Clock,
    ) -> Result<Self, DeployError> {
        let settings = settings.into();
        let ids: Vec<NodeId> = settings.nodes.keys().copied().collect();
        let logs = settings.nodes.iter().map(|(node, paths)| (*node, paths.log.clone()));
        let token = settings.node.token.clone();
        let process_log = Arc::new(Mutex::new(ProcessLog::new(logs.collect(), token, clock)));
        let known = Arc::clone(&process_log);
        let running = Box::new(move || lock(&known).running().into_iter().collect());
        let shared = settings.shared_network;
        let (hub, networks) =
            proxies::start(&settings.system.profile().nodes.addressing, &ids, shared, running)?;
        if let Some(node) = settings.slow_node {
            proxies::slow_down(&hub, NetworkPlan::slow_node(node, &ids, SLOW_NODE_LATENCY))?;
        }
        let relays = settings.relays.then(|| proxies::relays(&hub, &ids)).transpose()?;
        let hub = Arc::new(hub);
        let (heard, proxies) = (Arc::clone(&process_log), Arc::clone(&hub));
        supervisor.on_exit(Box::new(move |exit| {
            // Hold the lock until the proxies have forgotten the address. Otherwise `connect` could
            // register the address of a process that has already ended.
            let mut process_log = lock(&heard);
            if process_log.exited(exit) {
                proxies.set_upstream(exit.node, None);
            }
        }));
        let disks = match (supervisor.disks(), supervisor.pid()) {
            (Some(socket), Some(pid)) => {
                let promises = settings.system.profile().faults.disk_promises;
                DiskSet::with_mounts(&settings.nodes, promises, (socket, pid))
                    .map_err(DeployError::Disk)?
            }
            _ => DiskSet::without_mounts(&settings.nodes),
        };
        let clocks = settings.clock_shim.as_deref();
        let clocks = clocks.map(|shim| NodeClocks::create(shim, &settings.nodes, &supervisor));
        let inner = Inner {
            clocks: clocks.transpose()?,
            settings,
            lives: Mutex::default(),
            snapshot_intervals: Mutex::default(),
            removed: Mutex::default(),
            process_log,
            disks,
            supervisor,
            hub,
            networks,
            relays,
        };
        let deadline = Instant::now() + inner.ready_limit();
        let pids = ids
            .iter()
            .map(|node| Ok((*node, inner.spawn(*node)?)))
            .collect::<Result<Vec<_>, DeployError>>()?;
        for (node, pid) in pids {
            inner.connect(node, pid, deadline)?;
        }
        Ok(Self { inner: Arc::new(inner) })
    }

    /// Returns all nodes, in order.
    #[must_use]
    pub fn nodes(&self) -> Vec<NodeId> {
        self.inner.settings.nodes.keys().copied().collect()
    }

    /// Returns the system under test.
    #[must_use]
    pub fn under_test(&self) -> &'static dyn System {
        self.inner.settings.system
    }

    /// Returns the proxies, which carry all connections between nodes and from clients to nodes.
    #[must_use]
    pub fn hub(&self) -> &Hub {
        &self.inner.hub
    }

    /// Returns the nodes' own clocks, if they have any.
    pub(super) fn clocks(&self) -> Option<&dyn Clocks> {
        self.inner.clocks.as_ref().map(|clocks| clocks as &dyn Clocks)
    }

    /// Returns the relays, if this deployment has any.
    #[must_use]
    pub fn relays(&self) -> Option<&Relays> {
        self.inner.relays.as_ref()
    }

    /// Returns each node's client address. This is the node's proxy, so it stays the same for the
    /// whole run.
    #[must_use]
    pub fn client_addresses(&self) -> BTreeMap<NodeId, SocketAddr> {
        let hub = &self.inner.hub;
        self.nodes()
            .into_iter()
            .filter_map(|node| Some((node, hub.client_address(node)?)))
            .collect()
    }

    /// Returns the address at which probes reach `node` without a proxy. `None` while the node is
    /// down.
    #[must_use]
    pub fn address(&self, node: NodeId) -> Option<SocketAddr> {
        let own = lock(&self.inner.process_log).addresses(node)?.client;
        match &self.inner.networks {
            Some(networks) => networks.probe_address(node),
            None => Some(own),
        }
    }

    /// Creates a probe for the node at `address`.
    #[must_use]
    pub fn probe(&self, address: SocketAddr) -> Box<dyn Probe> {
        let node = self.nodes().into_iter().find(|node| self.address(*node) == Some(address));
        let spec = node.and_then(|node| self.inner.spec(node).ok());
        self.under_test().probe(spec.as_ref(), address)
    }

    /// Returns the nodes that are ready and not paused.
    #[must_use]
    pub fn live(&self) -> Vec<NodeId> {
        lock(&self.inner.process_log).live()
    }

    /// Returns the events of all nodes, starting with event number `from`. The numbers are
    /// consecutive for the whole run, so a caller that polls misses nothing.
    #[must_use]
    pub fn node_events(&self, from: usize) -> Vec<NodeEvent> {
        lock(&self.inner.process_log).node_events(from)
    }

    /// Calls `listener` for every event so far, and for each further event when it happens. The
    /// listener must not call the deployment.
    pub fn set_listener(&self, listener: EventListener) {
        lock(&self.inner.process_log).set_listener(listener);
    }

    /// Returns all exits of node processes so far.
    #[must_use]
    pub fn exits(&self) -> Vec<NodeExit> {
        lock(&self.inner.process_log).exits()
    }

    /// Returns the panics in the nodes' logs. A task can panic without ending its process.
    #[must_use]
    pub fn panics(&self) -> Vec<Panic> {
        let logs = self.inner.settings.nodes.iter();
        let marks = &self.under_test().profile().nodes.crash_marks;
        logs.flat_map(|(node, paths)| logs::panics(*node, &paths.log, marks)).collect()
    }

    /// Returns the ports, process IDs and paths for `deployment.json`.
    #[must_use]
    pub fn record(&self) -> DeploymentRecord {
        let inner = &self.inner;
        record::of(inner, &lock(&inner.process_log))
    }

    /// Returns the statistics on caller lookups, if the nodes share a network.
    #[must_use]
    pub fn callers(&self) -> Option<CallerStats> {
        self.inner.networks.as_ref()?.callers()
    }

    /// Returns whether `node` is ready and not paused.
    #[must_use]
    pub fn is_running(&self, node: NodeId) -> bool {
        self.live().contains(&node)
    }

    /// Returns the fatal error in a node's log, or else the last lines, newest last.
    #[must_use]
    pub fn log_tail(&self, node: NodeId) -> Vec<String> {
        lock(&self.inner.process_log).exit_lines(node, LOG_LINES)
    }

    /// Returns for each node how often the code of each seeded bug has run, and how often it had an
    /// effect.
    #[must_use]
    pub fn marks(&self) -> Vec<(NodeId, BugCount)> {
        let nodes = &self.inner.settings.nodes;
        let files: Vec<PathBuf> = nodes.values().map(|paths| paths.marks.clone()).collect();
        let ids = self.nodes();
        let counts = (self.under_test().profile().read_bug_counters)(&files).into_iter();
        counts.filter_map(|count| Some((*ids.get(count.file)?, count))).collect()
    }
}

impl Inner {
    /// Returns how many times the node has been replaced.
    fn life(&self, node: NodeId) -> u32 {
        lock(&self.lives).get(&node).copied().unwrap_or(0)
    }

    /// Returns the specification from which the node is started.
    fn spec(&self, node: NodeId) -> Result<NodeSpec, DeployError> {
        let paths = self.paths(node)?;
        Ok(NodeSpec {
            node,
            incarnation: self.life(node),
            addresses: self.networks.as_ref().and_then(|networks| networks.home(node)),
            peers: self.peers(node),
            data: paths.data.clone(),
            bug_counters: paths.marks.clone(),
            settings: self.settings.node.clone(),
        })
    }

    fn spawn(&self, node: NodeId) -> Result<i32, DeployError> {
        let mut spec = self.spec(node)?;
        spec.settings.snapshot_every = lock(&self.snapshot_intervals).next(node, &spec.settings);
        let command = self.settings.system.command(&spec);
        let log = self.paths(node)?.log.clone();
        let mut env = command.env;
        env.extend(self.clocks.iter().flat_map(|clocks| clocks.variables(node)));
        let (program, args) = (command.program, command.args);
        let network = self.networks.as_ref().and_then(|networks| networks.namespace_paths(node));
        lock(&self.process_log).starting(node);
        let pid = self.supervisor.spawn(Spawn { node, program, args, env, log, network })?;
        lock(&self.process_log).spawned(node, pid);
        Ok(pid)
    }

    /// Returns the address at which `node` dials each peer: a relay if there are relays, and
    /// otherwise a proxy.
    fn peers(&self, node: NodeId) -> BTreeMap<NodeId, SocketAddr> {
        let others = self.settings.nodes.keys().filter(|other| **other != node);
        let address = |peer: NodeId| match &self.relays {
            Some(relays) => relays.address(Link::new(node, peer)),
            None => self.hub.peer_address(node, peer),
        };
        others.filter_map(|peer| Some((*peer, address(*peer)?))).collect()
    }

    /// Waits until a started node is ready, and then lets the proxies connect to it.
    fn connect(&self, node: NodeId, pid: i32, deadline: Instant) -> Result<(), DeployError> {
        let addresses = match &self.networks {
            Some(networks) => self.await_listening(networks, node, pid, deadline)?,
            None => self.await_line(node, pid, deadline)?,
        };
        if let Some(Err(reason)) = self.clocks.as_ref().map(|clocks| clocks.check_loaded(node, pid))
        {
            return Err(self.not_ready(node, reason)?);
        }
        let NodeAddresses { peer, client } = addresses;
        let mut process_log = lock(&self.process_log);
        if process_log.ready(node, pid, addresses) {
            self.hub.set_upstream(node, Some(Upstream { peer, client }));
        }
        Ok(())
    }

    /// Waits for a node's ready line.
    fn await_line(
        &self,
        node: NodeId,
        pid: i32,
        deadline: Instant,
    ) -> Result<NodeAddresses, DeployError> {
        let left = deadline.saturating_duration_since(Instant::now());
        let line = match self.supervisor.await_ready(pid, left) {
            Ok(line) => line,
            Err(SupervisorError::Timeout { .. }) => {
                return Err(self.not_ready(node, self.not_ready_in_time())?);
            }
            Err(SupervisorError::Refused(reason)) => return Err(self.not_ready(node, reason)?),
            Err(error) => return Err(error.into()),
        };
        match self.settings.system.ready(&line) {
            Ok(addresses) => Ok(addresses),
            Err(reason) => Err(self.not_ready(node, reason)?),
        }
    }

    /// Waits until a node that writes no ready line listens on its fixed addresses.
    fn await_listening(
        &self,
        networks: &NodeNetworks,
        node: NodeId,
        pid: i32,
        deadline: Instant,
    ) -> Result<NodeAddresses, DeployError> {
        while !networks.is_ready(node) {
            match self.supervisor.await_exit(pid, LISTENING_PAUSE) {
                Ok(exit) => {
                    let reason = format!("exited before it listened ({})", exit.status);
                    return Err(self.not_ready(node, reason)?);
                }
                Err(SupervisorError::Timeout { .. }) if Instant::now() < deadline => {}
                Err(SupervisorError::Timeout { .. }) => {
                    let reason = format!(
                        "{}: nothing is listening at {}",
                        self.not_ready_in_time(),
                        networks.closed_ports(node)
                    );
                    return Err(self.not_ready(node, reason)?);
                }
                Err(error) => return Err(error.into()),
            }
        }
        networks.home(node).map(|home| home.own).ok_or(DeployError::NoSuchNode(node))
    }

    fn not_ready(&self, node: NodeId, reason: String) -> Result<DeployError, DeployError> {
        let log = self.paths(node)?.log.clone();
        let log_lines = lock(&self.process_log).exit_lines(node, LOG_LINES);
        let networks = self.networks.as_ref();
        let advice = networks.and_then(|networks| networks.listen_advice(node, &log_lines));
        Ok(DeployError::NotReady { node, reason, log_lines, log, advice })
    }

    fn paths(&self, node: NodeId) -> Result<&NodePaths, DeployError> {
        self.settings.nodes.get(&node).ok_or(DeployError::NoSuchNode(node))
    }
}

/// Describes the first leak.
fn first_leak(leaks: &[Leak]) -> String {
    leaks.first().map(Leak::to_string).unwrap_or_default()
}

fn text(path: &Path) -> String {
    path.display().to_string()
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
