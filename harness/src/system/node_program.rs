//! How the nodes of a system are started, stopped and observed.

use super::Probe;
use crate::exit::Failure;
use history::NodeId;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

/// How many times a node can be replaced during a run. Its peers are given the address of every
/// possible replacement in advance.
pub const LIVES: u32 = 40;

/// The program that every node of a system runs.
pub trait NodeProgram {
    /// Checks that the system can run with this number of nodes.
    ///
    /// # Errors
    /// Says why the system cannot run with this number of nodes.
    fn check_nodes(&self, _nodes: u16) -> Result<(), Failure> {
        Ok(())
    }

    /// Returns the default of `--nodes`, if the system has its own.
    fn default_nodes(&self) -> Option<u16> {
        None
    }

    /// Returns how the system's nodes reach each other.
    fn wiring(&self) -> Addressing {
        Addressing::Pairs
    }

    /// Returns whether the nodes report a leader. If not, the harness does not wait for a leader,
    /// and faults that target the leader have no target.
    fn has_leaders(&self) -> bool {
        true
    }

    /// Returns a note on the node names in the program's messages and logs, if they differ from
    /// those in the report.
    fn node_names(&self) -> Option<&'static str> {
        None
    }

    /// Returns the default heartbeat interval and election timeout.
    fn timing(&self) -> Timing {
        Timing { heartbeat: Duration::from_millis(100), election: Duration::from_millis(300) }
    }

    /// Returns the fastest timing that works well on a single machine, for `--faults all`.
    fn fastest_timing(&self) -> Timing {
        self.timing()
    }

    /// Checks that the nodes can run with this timing.
    ///
    /// # Errors
    /// Says which timing the nodes accept.
    fn check_timing(&self, _timing: Timing) -> Result<(), Failure> {
        Ok(())
    }

    /// Returns whether the nodes support pre-vote: a node then campaigns only if it could win the
    /// election. Pre-vote is on unless the user turns it off.
    fn has_pre_vote(&self) -> bool {
        false
    }

    /// Returns whether the nodes honour `--heartbeat`, `--election` and `--snapshot-every`.
    fn takes_settings(&self) -> bool {
        true
    }

    /// Returns the default snapshot interval in log entries, for a load of `rate_per_second`
    /// operations per second. `None` leaves the interval to the system.
    fn snapshot_every(&self, _rate_per_second: u32) -> Option<u64> {
        None
    }

    /// Returns the program that every node runs, if it is the same for all. Clock faults use it to
    /// check whether the nodes can be given clocks of their own.
    fn program(&self) -> Option<PathBuf> {
        None
    }

    /// Returns how long a node may take to become ready, if it needs longer than most systems.
    fn ready_limit(&self) -> Option<Duration> {
        None
    }

    /// Returns how to start the node that `spec` describes.
    fn command(&self, spec: &NodeSpec) -> NodeCommand;

    /// Parses the addresses from the line that a node writes when it is ready. Only nodes with
    /// [`Addressing::Pairs`] write one.
    ///
    /// # Errors
    /// Says what is wrong with the line, as a sentence fragment.
    fn ready(&self, _line: &str) -> Result<NodeAddresses, String> {
        Err("wrote a line where nothing is expected".to_owned())
    }

    /// Prepares a node for the SIGTERM that follows, for at most `limit`. The node is the process
    /// `pid` and answers at `address`. This call blocks, and is made for all nodes in parallel.
    fn stop(&self, _spec: &NodeSpec, _address: SocketAddr, _pid: i32, _limit: Duration) {}

    /// Returns whether the nodes are killed at the end of a run instead of being told to stop. No
    /// operations are in progress then.
    fn is_killed_at_the_end(&self) -> bool {
        false
    }

    /// Creates a probe that reads the status of the node at `address`. `spec` describes the node,
    /// and is `None` if the node has just stopped.
    fn probe(&self, spec: Option<&NodeSpec>, address: SocketAddr) -> Box<dyn Probe>;

    /// Returns the crash markers. A log line that contains one means that the node, or a part of
    /// it, has crashed.
    fn crash_marks(&self) -> &[String] {
        &[]
    }

    /// Returns the log markers for protocol violations, or `None` if the nodes' messages are not
    /// checked.
    fn protocol_marks(&self, _settings: &NodeSettings) -> Option<ProtocolMarks> {
        None
    }
}

/// One node to start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeSpec {
    /// The node's ID.
    pub node: NodeId,
    /// How many times the node has been replaced; 0 for the original node. Each replacement is a
    /// new member, which joins the running cluster.
    pub life: u32,
    /// The fixed addresses of the node. `None` if the node chooses its own and reports them.
    pub home: Option<Home>,
    /// Where to dial each peer: the address of a proxy, which stays the same for the whole run. If
    /// the system has several ports for peers ([`Addressing::OneAddress`]), the port is the first
    /// of them.
    pub peers: BTreeMap<NodeId, SocketAddr>,
    /// The node's data directory, which survives restarts.
    pub data: PathBuf,
    /// The file in which the node counts how often the code of a seeded bug ran.
    pub marks: PathBuf,
    /// The settings that all nodes of the run share.
    pub settings: NodeSettings,
}

/// The settings that all nodes of a run share, taken from the plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeSettings {
    /// Time between two heartbeats of a leader.
    pub heartbeat: Duration,
    /// The shortest election timeout; the longest is twice that.
    pub election: Duration,
    /// Size of a segment of the write-ahead log, in bytes.
    pub segment_bytes: u64,
    /// Number of log entries between snapshots. `None` leaves it to the system.
    pub snapshot_every: Option<u64>,
    /// If set, the seed of the random factors by which `snapshot_every` differs between starts of a node.
    pub snapshot_seed: Option<u64>,
    /// Whether nodes may be replaced during the run. If so, each node must know the addresses of
    /// its peers' replacements too.
    pub replaceable: bool,
    /// Maximum clock drift in parts per million, if nodes are to answer reads by lease.
    pub lease_drift_ppm: Option<u32>,
    /// Whether to use pre-vote. `None` if the system has no such option.
    pub pre_vote: Option<bool>,
    /// The name of the seeded bug that the nodes run with, if any.
    pub bug: Option<String>,
    /// The address of the system's companion service, if there is one.
    pub companion: Option<SocketAddr>,
    /// A secret that marks the harness's own lines in a node's log. The node cannot guess it, so it
    /// cannot forge such lines.
    pub token: String,
}

impl Default for NodeSettings {
    fn default() -> Self {
        Self {
            heartbeat: Duration::from_millis(100),
            election: Duration::from_millis(300),
            segment_bytes: 4 << 20,
            snapshot_every: None,
            snapshot_seed: None,
            replaceable: false,
            lease_drift_ppm: None,
            pre_vote: None,
            bug: None,
            companion: None,
            token: String::new(),
        }
    }
}

/// The interval between heartbeats, and the election timeout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    /// Time between two heartbeats.
    pub heartbeat: Duration,
    /// The shortest election timeout.
    pub election: Duration,
}

/// The markers that the protocol checker, such as the bridge of a Maelstrom node, writes to a
/// node's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProtocolMarks {
    /// Precedes the description of a protocol violation.
    pub broken: String,
    /// Marks the start of checking. Written once each time the node starts.
    pub begun: String,
    /// Marks the end of checking. If it is missing, some of the node's output was not checked.
    pub ended: String,
}

/// How nodes reach each other, and how a proxy learns which node opened a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Addressing {
    /// Every node is given a separate address for each peer, so the address that is dialled
    /// identifies the caller. The node may listen anywhere: it reports its addresses in a line on
    /// its ready pipe ([`NodeProgram::ready`]).
    Pairs,
    /// Each node has one address, which all other nodes use. The harness therefore gives it a
    /// [`Home`] with fixed addresses, and the node is ready once it listens there.
    OneAddress {
        /// The ports for connections from peers; at least one.
        peers: Vec<u16>,
        /// The port for clients.
        client: u16,
        /// Why the nodes cannot share a network, or `None` if they can. In a shared network, a node
        /// listens on one address and advertises another. Nodes that do not support this each need
        /// a network namespace.
        unshared: Option<String>,
    },
}

/// The fixed addresses of a node. `own.peer` and `known` differ only if the nodes share a network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Home {
    /// The addresses on which the node listens.
    pub own: NodeAddresses,
    /// The address at which peers connect, with the first of the peer ports. The node must
    /// advertise this address.
    pub known: SocketAddr,
}

/// A program and its arguments.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeCommand {
    /// The program; `/proc/self/exe` is the harness itself.
    pub program: PathBuf,
    /// The arguments, without the program's name.
    pub args: Vec<String>,
    /// Variables to add to the inherited environment.
    pub env: Vec<(String, String)>,
}

/// The addresses on which a node listens. The ports may change with each start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct NodeAddresses {
    /// The address for connections from peers.
    pub peer: SocketAddr,
    /// The address for connections from clients and probes.
    pub client: SocketAddr,
}
