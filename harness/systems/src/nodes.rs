//! How the nodes of a system are started, stopped and observed.

use super::Lifecycle;
use super::compose::Project;
use history::NodeId;
use mechanisms::netns::NamespaceHandle;
pub use records::deployment::NodeAddresses;
use records::messages::MessageFormat;
use records::plan::Layers;
pub use records::plan::{KindProfile, NodeVariant, Ports};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// How many times a node can be replaced during a run. Its peers are given the address of every
/// possible replacement in advance.
pub const INCARNATIONS: u32 = 40;

/// The file descriptor of a node's ready pipe, open for writing.
///
/// The number is higher than any descriptor that the supervisor opens, including the pipe that the
/// standard library uses to report a failed exec.
pub const READY_FD: i32 = 200;

/// The program of a node or helper that is a hidden command of the harness itself.
pub const OWN_PROGRAM: &str = "/proc/self/exe";

/// Returns the markers of the protocol checker, for a run with the given token.
type MarksOfToken = Box<dyn Fn(&str) -> Option<ProtocolMarks> + Send + Sync>;

/// How the nodes of a system are started and observed.
pub struct NodeProfile {
    /// How the nodes reach each other.
    pub addressing: Addressing,
    /// Whether nodes with [`Addressing::Pairs`] listen on the address of their [host](NodeSpec::host) if they have one.
    pub can_run_on_hosts: bool,
    /// The kinds of node, the main one first. Empty if all nodes are alike.
    pub kinds: Vec<KindProfile>,
    /// The default of `--nodes`, if the system has its own.
    pub default_count: Option<u16>,
    /// The upper limit of `--nodes`.
    pub max_count: u16,
    /// Whether the nodes of the main kind report a leader through their probe. If not, the harness does not wait for a
    /// leader, and faults that target the leader have no target.
    pub has_leaders: bool,
    /// Whether the probe may show the replicas of a fixed primary. Its answers are then recorded even without `has_leaders`.
    pub may_have_replicas: bool,
    /// Whether the port for clients is unknown, and the one in `addressing` only stands in for it.
    pub is_port_unknown: bool,
    /// Whether the probe is a program of its own, which runs beside its node.
    pub is_probe_a_program: bool,
    /// Whether the nodes of the main kind have a built-in probe, even if those of other kinds have programs.
    pub is_main_probe_built_in: bool,
    /// A note on the node names in the program's messages and logs, if they differ from those in the report.
    pub names: Option<&'static str>,
    /// The program that every node runs, if it is the same for all.
    pub program: Option<PathBuf>,
    /// Whether the command of a built-in system follows the program of a [`NodeVariant`].
    pub has_variants: bool,
    /// How long a node may take to become ready, if it needs longer than most systems.
    pub ready_limit: Option<Duration>,
    /// The further steps in the life of nodes that a file describes.
    pub lifecycle: Option<Arc<Lifecycle>>,
    /// The project whose containers are the nodes, if a compose file starts them.
    pub containers: Option<Arc<Project>>,
    /// Whether the nodes are killed at the end of a run instead of being told to stop. No operations are in progress
    /// then.
    pub is_killed_at_the_end: bool,
    /// Whether a new member can start only once the cluster has added it, and must be told exactly the current members.
    pub is_added_before_start: bool,
    /// A log line that contains one of these texts means that the node, or a part of it, has crashed.
    pub crash_marks: Vec<String>,
    /// Whether the nodes honour `--heartbeat`, `--election` and `--snapshot-every`.
    pub takes_settings: bool,
    /// The default heartbeat interval and election timeout.
    pub timing: Timing,
    /// The fastest timing that works well on a single machine, for `--faults all`. `None` means `timing`.
    pub fastest_timing: Option<Timing>,
    /// Whether the nodes support pre-vote: a node then campaigns only if it could win the election. Pre-vote is on
    /// unless the user turns it off.
    pub has_pre_vote: bool,
    /// Returns the default snapshot interval in log entries, for a load of so many operations per second. `None`
    /// leaves the interval to the system.
    pub snapshot_every: fn(u32) -> Option<u64>,
    /// Returns the log markers for protocol violations, or `None` if the nodes' messages are not checked.
    pub protocol_marks: MarksOfToken,
    /// How to read the messages that the nodes record, if they do.
    pub messages: Option<MessageFormat>,
}

impl Default for NodeProfile {
    fn default() -> Self {
        let NodeSettings { heartbeat, election, .. } = NodeSettings::default();
        Self {
            addressing: Addressing::Pairs,
            can_run_on_hosts: false,
            kinds: Vec::new(),
            default_count: None,
            max_count: 9,
            has_leaders: false,
            may_have_replicas: false,
            is_port_unknown: false,
            is_probe_a_program: false,
            is_main_probe_built_in: false,
            names: None,
            program: None,
            has_variants: false,
            ready_limit: None,
            lifecycle: None,
            containers: None,
            is_killed_at_the_end: false,
            is_added_before_start: false,
            crash_marks: Vec::new(),
            takes_settings: false,
            timing: Timing { heartbeat, election },
            fastest_timing: None,
            has_pre_vote: false,
            snapshot_every: |_| None,
            protocol_marks: Box::new(|_| None),
            messages: None,
        }
    }
}

impl NodeProfile {
    /// Returns whether the probe of a node is a program that runs beside it.
    pub fn is_probed_by_program(&self, node: NodeId) -> bool {
        let is_main = self.kinds.first().is_none_or(|main| main.kind.nodes.contains(&node));
        self.is_probe_a_program && !(is_main && self.is_main_probe_built_in)
    }

    /// Returns the ports of a node that has one address for all peers.
    pub fn ports(&self, node: NodeId) -> Ports {
        match (
            self.kinds.iter().find(|profile| profile.kind.nodes.contains(&node)),
            &self.addressing,
        ) {
            (Some(kind), _) => kind.ports.clone(),
            (None, Addressing::OneAddress { peers, client, .. }) => {
                Ports { peers: peers.clone(), client: Some(*client) }
            }
            (None, Addressing::Pairs) => Ports::default(),
        }
    }
}

/// One node to start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeSpec {
    /// The node's ID.
    pub node: NodeId,
    /// How many times the node has been replaced; 0 for the original node. Each replacement is a
    /// new member, which joins the running cluster.
    pub incarnation: u32,
    /// The fixed addresses of the node. `None` if the node chooses its own and reports them.
    pub addresses: Option<FixedAddresses>,
    /// Where to dial each peer. The address stays the same for the whole run. If
    /// the system has several ports for peers ([`Addressing::OneAddress`]), the port is the first
    /// of them.
    pub peers: BTreeMap<NodeId, SocketAddr>,
    /// The node's data directory, which survives restarts.
    pub data: PathBuf,
    /// The file in which the node counts how often the code of a seeded bug ran.
    pub bug_counters: PathBuf,
    /// The settings that all nodes of the run share.
    pub settings: NodeSettings,
    /// The node's host in the test's network. `None` if the node uses this machine's network.
    pub host: Option<NamespaceHandle>,
}

/// The settings that all nodes of a run share, taken from the plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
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
    /// The shards and relays of the cluster.
    pub layers: Layers,
    /// In the settings of a run, the variant of `--upgrade-to`. A node's own settings have it only while the node is
    /// upgraded.
    #[serde(skip)]
    pub variant: Option<NodeVariant>,
}

impl NodeSpec {
    /// Returns the program of the node's variant, if it has one.
    pub fn upgraded_program(&self) -> Option<&Path> {
        self.settings.variant.as_ref()?.program.as_deref()
    }

    /// Returns the program that the node runs: that of its variant, or else the `usual` one.
    pub fn program_or(&self, usual: &Path) -> PathBuf {
        self.upgraded_program().unwrap_or(usual).to_owned()
    }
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
            layers: Layers::default(),
            variant: None,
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

/// The markers that the protocol checker writes to a node's log.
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
    /// its ready pipe ([`System::ready`](super::System::ready)).
    Pairs,
    /// Each node has one address, which all other nodes use. The harness therefore gives it
    /// [`FixedAddresses`], and the node is ready once it listens there.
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
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FixedAddresses {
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
