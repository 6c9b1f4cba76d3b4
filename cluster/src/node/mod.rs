//! Runs a Raft node: its log, state machine, network connections and services.
//!
//! `harness node` calls [`run_with`]. Tests call [`serve`], which runs a node in-process, with the
//! test's own disk, sockets and stop signal. A node has one thread with a tokio runtime (services,
//! driver, connections to other nodes) and one thread for its log.
//!
//! ```text
//! clients ─▶ server::client ─┐                     ┌─▶ wal (its thread) ─┐
//!                            ├─▶ driver ─ raft ────┤                     └─▶ durable ─▶ driver
//! peers ───▶ server::peer ───┘     │               └─▶ transport ─▶ peers
//!                                  └─ kv ─▶ answers ─▶ clients
//! ```
//!
//! Reading order:
//!
//! 1. `driver`: the loop around the Raft core, and when a client gets which answer.
//! 2. `reply` and `results`: the requests to the driver, and its answers as clients see them.
//! 3. `server`: the gRPC services, which receive all calls.
//! 4. `transport`: the connections on which this node calls the others. `wire` converts the
//!    messages, and [`tap`] lets a test watch them.
//! 5. `admission` and `notices`: how a node knows its cluster, and learns that it must stop.
//! 6. `config`, `process`, `descriptors`, `data_directory` and [`serve_with`]: how a node starts.
//! 7. `metrics`: what a node reports to Prometheus.
//! 8. `restored`: the data directories that a restore from a backup writes.
//! 9. `shards`: a second driver for the shards, on a node that has them.
//!
//! Invariants:
//!
//! * Every queue is bounded, and every wait has a time limit.
//! * Clients get typed answers. An answer is definite only if the node knows the outcome.
//! * The data directory decides who the members are, not the settings (`founders`). Only nodes of
//!   the same cluster reach the Raft core (`admission`).
//! * If writing to the log fails, the node acknowledges nothing more and stops.

mod admission;
mod config;
mod data_directory;
mod descriptors;
mod driver;
mod metrics;
mod notices;
mod process;
mod reply;
mod restored;
mod results;
mod server;
mod shards;
pub mod tap;
#[cfg(test)]
mod tests;
mod transport;
pub(crate) mod wire;

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio::time::Instant;

pub use config::{Config, Options};
pub use process::{Addresses, run, run_with};

use crate::advice::{self, REPLACE_THIS};
pub(crate) use admission::founders::RESTORED_CLUSTERS;
pub(crate) use restored::{Remains, found};
pub(crate) use transport::connect;

use crate::bug_counters::BugCounters;
use crate::kv::Store;
pub use crate::kv::VALUE_MAX;
use crate::raft::{self, Configuration, Index, Limits, NodeId, Raft};
use crate::snapshot::{SnapshotError, SnapshotFiles};
use crate::wal::{Disk, WalError};
use admission::Admission;
use admission::founders::Founders;
use data_directory::DataDirectory;
use driver::hard_states::HardStates;
use driver::leases::LeaseClock;
use driver::members::Roster;
use driver::relays::RelayDriver;
use driver::responder::Responder;
use driver::snapshots::Snapshots;
use driver::timers::Timers;
use driver::watches::Watches;
use driver::{Driver, Shutdown, StatusCounters};
use metrics::requests::RequestMetrics;
use server::DriverHandle;
use server::forward::Forwarder;
use server::layers::FrameQueues;
use shards::Shards;
use transport::Transport;
use transport::addresses::AddressBook;

/// How long the connections stay open after the driver has stopped, so that clients receive their
/// last answers.
const CLOSE_DELAY: Duration = Duration::from_millis(100);

/// Why a node stopped or could not start.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    /// The settings are invalid, or contradict the data directory.
    #[error("{0}")]
    Config(String),
    /// A required file, directory or socket is not available.
    #[error("{0}")]
    Start(#[from] io::Error),
    /// The log cannot be opened.
    #[error(transparent)]
    Wal(#[from] WalError),
    /// The snapshot cannot be read.
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    /// Writing to the log failed. The outcome of waiting requests is unknown, and the write is not
    /// retried.
    #[error(
        "the node stops because its log failed: {0}. Check the disk, and start the node again. If the disk is \
         broken, {REPLACE_THIS}"
    )]
    Storage(String),
    /// This node ID is registered with a different data directory.
    #[error(
        "node {leader}, which leads, knows node {id} with another data directory: check `--data`. If that directory \
         is lost, so are the node's votes: {}",
        advice::replace(*.id)
    )]
    Stranger {
        /// This node.
        id: NodeId,
        /// The leader that reported the mismatch.
        leader: NodeId,
    },
    /// This node was removed from the cluster while it was unreachable.
    #[error(
        "node {id} was removed from the cluster, as of entry {index} at the latest, says node {by}: it is not \
         needed any more. To join again, with a new id and an empty data directory, run \
         `harness client members add NEW_ID ADDRESS`"
    )]
    Removed {
        /// This node.
        id: NodeId,
        /// The node that reported the removal.
        by: NodeId,
        /// The index of a committed configuration that excludes this node.
        index: Index,
    },
    /// A gRPC server stopped unexpectedly.
    #[error("the node stops because a server ended: {0}")]
    Server(String),
}

/// Calls [`serve_with`] with the default [`Options`].
///
/// # Errors
/// Returns the errors of [`serve_with`].
pub async fn serve(
    config: Config,
    disk: Arc<dyn Disk>,
    listeners: Listeners,
    ready: impl FnOnce() -> io::Result<()>,
    stop: impl Future<Output = ()>,
) -> Result<(), NodeError> {
    serve_with(config, Options::default(), disk, listeners, |_| ready(), stop).await
}

/// Runs a node on `disk` with open listeners until `stop` completes. Needs a tokio runtime. Calls
/// `ready` once the log has been read and connections are accepted.
///
/// # Errors
/// Returns an error if the settings contradict the data on `disk`, the log cannot be opened or
/// written, a server stopped, or `ready` failed.
pub async fn serve_with(
    config: Config,
    options: Options,
    disk: Arc<dyn Disk>,
    listeners: Listeners,
    ready: impl FnOnce(&Listening) -> io::Result<()>,
    stop: impl Future<Output = ()>,
) -> Result<(), NodeError> {
    options.validate()?;
    let config = data_directory::settle_settings(config, &*disk)?;
    let (listening, monitoring, metrics) = listeners.complete(&options).await?;

    let files = SnapshotFiles::new(Arc::clone(&disk), config.cluster, config.bugs);
    let bug_counters = config.marks.as_deref().map(BugCounters::open).transpose()?;
    let DataDirectory { identities, founders, wal, recovered, store, shards } =
        DataDirectory::open(&config, &options, &disk, &files)?;
    let (map_link, shards) = shards.map(|files| Shards::new(&options, files)).unzip();

    let admission = Admission::new(&config, &options, disk, identities, &founders);
    let own = Addresses { peer: listening.peer, client: listening.client };
    let given = config.peers.iter().chain(&config.dial).map(|(id, address)| (*id, *address));
    let addresses = AddressBook::new(given.collect());
    let (mut driver_handle, inputs, term) =
        DriverHandle::new(&config, addresses.clone(), files.clone(), admission.clone(), metrics);

    let first = first_configuration(&config, &founders, own.peer);
    let raft = Raft::new(raft_settings(&config, first), recovered);
    let frames = Transport::new(&config, admission.clone(), own, addresses.clone());
    let (relays, relay_queue) = RelayDriver::new(&config, &options, frames);

    let driver = Driver {
        role: raft.role(),
        durable: 0,
        hard_states: HardStates::new(raft.hard_state()),
        disk_full: false,
        raft,
        responder: Responder::new(store.unwrap_or_else(|| Store::new(config.bugs)), config.bugs),
        snapshots: Snapshots::new(
            &config,
            addresses.clone(),
            admission.clone(),
            files,
            driver_handle.snapshot_events.clone(),
        ),
        wal,
        timers: Timers::new(config.heartbeat, config.election),
        transport: Transport::new(&config, admission.clone(), own, addresses.clone()),
        admission: admission.clone(),
        roster: Roster::new(&config, own, addresses.clone()),
        started: Instant::now(),
        bug_counters,
        term,
        effects: Vec::new(),
        election: config.election,
        shutdown: Shutdown::NotRequested,
        counters: StatusCounters::default(),
        watches: Watches::default(),
        leases: LeaseClock::new(),
        shards: map_link,
        relays,
    };

    let mut queues = FrameQueues { relay: Some(relay_queue), shards: None };
    let mut tasks = JoinSet::new();
    if let Some(shards) = shards {
        queues.shards = Some(shards.handle.frames.clone());
        driver_handle.shards = Some(shards.handle.clone());
        let transport = Transport::new(&config, admission.clone(), own, addresses.clone());
        tasks.spawn(shards.run(config.clone(), transport, driver_handle.requests.clone()));
    }

    let forwarder = Forwarder::new(&config, addresses, admission);
    let _monitoring = server::monitoring::serve(&config, &driver_handle, &forwarder, monitoring);
    tasks.spawn(server::serve_peers(driver_handle.clone(), queues, listeners.peer));
    tasks.spawn(server::serve_clients(driver_handle, forwarder, listeners.client));

    ready(&listening)?;
    run_beside(driver.run(inputs, stop), tasks).await
}

/// Runs the driver until it stops, or until one of the other tasks of the node fails.
async fn run_beside(
    driver: impl Future<Output = Result<(), NodeError>>,
    mut tasks: JoinSet<NodeError>,
) -> Result<(), NodeError> {
    let result = tokio::select! {
        result = driver => result,
        Some(ended) = tasks.join_next() => {
            Err(ended.unwrap_or_else(|panic| NodeError::Server(panic.to_string())))
        }
    };
    // The driver has answered its requests and closed the log. Leave time to send the answers.
    // Requests that still wait for the shards then get an unknown outcome.
    tokio::time::sleep(CLOSE_DELAY).await;
    tasks.shutdown().await;
    result
}

/// Returns the settings of the Raft core, which starts with the configuration `first`.
fn raft_settings(config: &Config, first: Configuration) -> raft::Config {
    let mut settings = raft::Config {
        bugs: config.bugs,
        limits: limits(config),
        election_beats: config.election_beats(),
        lease: config.lease(),
        ..raft::Config::new(config.id, first)
    };
    if let Some(most) = config.bugs.needs().append_entries {
        settings.limits.append_entries = most;
    }
    settings
}

/// Returns the cluster configuration to use until the log contains one: the founders, with the
/// addresses from the settings. It is empty if the node does not know the founders.
fn first_configuration(config: &Config, founders: &Founders, own: SocketAddr) -> Configuration {
    let voters = founders.voters();
    let own = (!own.ip().is_unspecified()).then_some((config.id, own));
    let given = config.peers.iter().chain(&config.dial).map(|(id, address)| (*id, *address));
    let addresses = given.chain(own).filter(|(id, _)| voters.contains(id));
    let addresses = addresses.map(|(id, address)| (id, address.to_string().into())).collect();
    Configuration { addresses, ..Configuration::of(voters) }
}

/// The sockets of a node.
#[derive(Debug)]
pub struct Listeners {
    /// Accepts connections from other nodes.
    pub peer: TcpListener,
    /// Accepts connections from clients and operators.
    pub client: TcpListener,
}

impl Listeners {
    /// Binds both addresses.
    ///
    /// # Errors
    /// Returns an error that names the address if it cannot be bound.
    pub async fn bind(peer: SocketAddr, client: SocketAddr) -> io::Result<Listeners> {
        Ok(Listeners { peer: bind(peer).await?, client: bind(client).await? })
    }

    /// Binds the listener for metrics if `options` ask for one. Requests are measured only then.
    async fn complete(
        &self,
        options: &Options,
    ) -> io::Result<(Listening, Option<TcpListener>, RequestMetrics)> {
        let (monitoring, requests) = match options.listen_metrics {
            Some(address) => (Some(bind(address).await?), RequestMetrics::enabled()),
            None => (None, RequestMetrics::default()),
        };
        let peer = self.peer.local_addr()?;
        let client = self.client.local_addr()?;
        let metrics = monitoring.as_ref().map(TcpListener::local_addr).transpose()?;
        Ok((Listening { peer, client, metrics }, monitoring, requests))
    }
}

/// The addresses on which a node listens, as written in the ready line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Listening {
    /// The address for other nodes.
    pub peer: SocketAddr,
    /// The address for clients and operators.
    pub client: SocketAddr,
    /// The address of `/metrics` and `/ready`, if the node serves them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metrics: Option<SocketAddr>,
}

async fn bind(address: SocketAddr) -> io::Result<TcpListener> {
    let named = |e: io::Error| io::Error::new(e.kind(), format!("cannot listen on {address}: {e}"));
    TcpListener::bind(address).await.map_err(named)
}

/// Returns the limits of the Raft core. With a snapshot every N entries, N/2 entries stay in the
/// log by default. With a short tail, even a slightly lagging follower needs a snapshot, so short
/// tests cover snapshots too.
fn limits(config: &Config) -> Limits {
    const SMALL_ENTRY_BYTES: usize = 64;
    let append_bytes = config.message_size;
    // One step applies about as many small entries as one append holds.
    let apply_entries =
        (append_bytes / SMALL_ENTRY_BYTES).clamp(1, Limits::default().apply_entries);
    let limits = Limits { append_bytes, apply_entries, ..Limits::default() };
    match (config.snapshot_tail, config.snapshot_entries) {
        (Some(tail_entries), _) => Limits { tail_entries, ..limits },
        (None, 0) => limits,
        (None, entries) => Limits { tail_entries: entries / 2, ..limits },
    }
}
