//! The settings of a node process.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::RawFd;
use std::path::PathBuf;
use std::time::Duration;

use super::NodeError;
use crate::bug::Bugs;
use crate::raft::{Lease, NodeId};
use crate::shard::SHARDS_MAX;
use crate::wal::SEGMENT_MIN;

/// The maximum size of a request in bytes. Larger requests are rejected by the transport, without a
/// typed error.
pub(crate) const REQUEST_MAX: usize = 16 << 20;

/// How many received frames may wait for the relays, and for the shards.
pub(crate) const FRAME_QUEUE: usize = 256;
/// The maximum time that a request may wait in a node. Also the default for requests without a
/// timeout.
pub(crate) const DEADLINE_MAX: Duration = Duration::from_secs(10);

/// The default and maximum value of [`Config::message_size`].
const MESSAGE_MAX: usize = 1 << 20;
/// The default clock drift, in parts per million. Used if an enabled bug needs leases and the
/// settings specify no drift.
const DRIFT_OF_BUGS: u32 = 50_000;

/// The settings of a node. All fields are plain values, so that a command line or a test can set
/// them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// This node's ID; never 0.
    pub id: NodeId,
    /// The cluster ID, shared by all nodes. Messages from other clusters are rejected.
    pub cluster: u64,
    /// The data directory. It is created if it does not exist, and locked while the node runs.
    pub data: PathBuf,
    /// The address of each peer. This may be a proxy for the link from this node to that peer.
    pub peers: BTreeMap<NodeId, SocketAddr>,
    /// Addresses for nodes that may be added later. An address does not make a node a member, but
    /// it overrides the address in the configuration.
    pub dial: BTreeMap<NodeId, SocketAddr>,
    /// Whether to join an existing cluster. If true, the node starts without a configuration and
    /// waits until a leader contacts it. If false, this node and its peers are the voters of a new
    /// cluster, its founders. The first start stores them in the data directory, and a start with
    /// other peers is refused until the members have changed.
    pub join: bool,
    /// The address to listen on for other nodes. Port 0 chooses a free port.
    pub listen_peer: SocketAddr,
    /// The address to listen on for clients. Port 0 chooses a free port.
    pub listen_client: SocketAddr,
    /// A file descriptor for signalling readiness. The node writes the line
    /// `{"peer":"address","client":"address"}` to it once both listeners are ready, and closes it.
    pub ready_fd: Option<RawFd>,
    /// The interval between heartbeats.
    pub heartbeat: Duration,
    /// The shortest election timeout. The longest is twice as long.
    pub election: Duration,
    /// Enables lease reads, with this maximum clock drift in parts per million. All nodes need the
    /// same value and the same election timeout.
    pub lease_drift_ppm: Option<u32>,
    /// The size of a log segment in bytes.
    pub segment_size: u64,
    /// The maximum total size of the entries in one append, in bytes. A larger entry is sent alone.
    /// A snapshot chunk is at most 16 times as large.
    pub message_size: usize,
    /// Take a snapshot after this many entries. 0 disables this limit.
    pub snapshot_entries: u64,
    /// How many entries before a snapshot stay in the log, for followers that are slightly behind.
    /// The default is half of `snapshot_entries`, if that is set.
    pub snapshot_tail: Option<u64>,
    /// Take a snapshot after this many bytes of commands.
    pub snapshot_bytes: u64,
    /// The maximum rate at which a snapshot is written or sent, in bytes per second.
    pub snapshot_rate: u64,
    /// The enabled bugs.
    pub bugs: Bugs,
    /// The file in which the node counts how often its bugs took effect.
    pub marks: Option<PathBuf>,
    /// Whether to kill this process when its parent thread exits (`PR_SET_PDEATHSIG`).
    pub parent_death_signal: bool,
}

/// The settings of a node that [`Config`] lacks. Start from the default, and set fields.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Options {
    /// The address on which to serve `/metrics` and `/ready` over HTTP. Port 0 chooses a free port.
    pub listen_metrics: Option<SocketAddr>,
    /// The number of shards with which a new cluster starts, or 0 for a single group. All nodes of
    /// a cluster with shards need a number here, but only the first leader's counts.
    pub shards: u32,
    /// The number of relays through which this node sends its entries while it leads, or 0 to send
    /// them directly. Any node can serve as a relay, whatever its own number.
    pub relays: u32,
}

impl Options {
    /// Rejects invalid settings.
    pub(super) fn validate(&self) -> Result<(), NodeError> {
        if self.shards > SHARDS_MAX {
            return Err(NodeError::Config(format!("a cluster has at most {SHARDS_MAX} shards")));
        }
        Ok(())
    }
}

impl Config {
    /// Returns the settings for a single-node cluster with default timing and free ports on the
    /// loopback interface.
    pub fn new(id: NodeId, data: impl Into<PathBuf>) -> Config {
        let anywhere = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        Config {
            id,
            cluster: 1,
            data: data.into(),
            peers: BTreeMap::new(),
            dial: BTreeMap::new(),
            join: false,
            listen_peer: anywhere,
            listen_client: anywhere,
            ready_fd: None,
            heartbeat: Duration::from_millis(100),
            election: Duration::from_millis(300),
            lease_drift_ppm: None,
            segment_size: 64 << 20,
            message_size: MESSAGE_MAX,
            snapshot_entries: 0,
            snapshot_tail: None,
            snapshot_bytes: 32 << 20,
            snapshot_rate: 32 << 20,
            bugs: Bugs::NONE,
            marks: None,
            parent_death_signal: false,
        }
    }

    /// Returns the number of heartbeats in the shortest election timeout.
    pub(super) fn election_beats(&self) -> u8 {
        let beats = self.election.as_nanos() / self.heartbeat.as_nanos().max(1);
        u8::try_from(beats).unwrap_or(u8::MAX)
    }

    /// Returns the lease settings, or `None` if leases are disabled. Some bugs enable leases.
    pub(super) fn lease(&self) -> Option<Lease> {
        let needed = self.bugs.needs().lease.then_some(DRIFT_OF_BUGS);
        let drift_ppm = self.lease_drift_ppm.or(needed)?.into();
        let election_us = u64::try_from(self.election.as_micros()).unwrap_or(u64::MAX);
        Some(Lease { election_us, drift_ppm })
    }

    /// Rejects invalid settings.
    pub(super) fn validate(&self) -> Result<(), NodeError> {
        let heartbeat_us = self.heartbeat.as_micros();
        let other_ids = || self.peers.keys().chain(self.dial.keys());
        let problem = if self.id == 0 || other_ids().any(|id| *id == 0) {
            "a node's id must not be 0".to_owned()
        } else if other_ids().any(|id| *id == self.id) {
            format!("node {} cannot be its own peer", self.id)
        } else if let Some(twice) = self.dial.keys().find(|id| self.peers.contains_key(id)) {
            format!("node {twice} has two addresses")
        } else if self.heartbeat.is_zero() || self.election < self.heartbeat * 2 {
            format!(
                "the election timeout ({} ms) must be at least twice the heartbeat ({} ms)",
                self.election.as_millis(),
                self.heartbeat.as_millis()
            )
        } else if self.segment_size < SEGMENT_MIN {
            format!("a segment needs at least {SEGMENT_MIN} bytes")
        } else if !(1..=MESSAGE_MAX).contains(&self.message_size) {
            format!("the size of a message must be 1 to {MESSAGE_MAX} bytes")
        } else if self.snapshot_bytes == 0 || self.snapshot_rate == 0 {
            "a snapshot needs a size of log to be taken after, and a rate".to_owned()
        } else if self.lease().is_some_and(|lease| u128::from(lease.length()) <= heartbeat_us) {
            "with so much drift a lease would be over before the next heartbeat".to_owned()
        } else {
            return Ok(());
        };

        Err(NodeError::Config(problem))
    }
}
