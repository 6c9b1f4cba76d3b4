//! What a deployment is started from.

use history::{Nanos, NodeId};
use mechanisms::message::calls::CallWatch;
use recording::recorder::RunClock;
use records::RunFolder;
use records::values::secrets::Secret;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use systems::{Layers, NodeSettings, Selection, SharedSystem};

/// Returns the time since the start of the run, on the recorder's clock.
pub type Clock = Arc<dyn Fn() -> Nanos + Send + Sync>;

/// The settings of a deployment.
#[derive(Clone)]
pub struct DeploySettings {
    pub clock: RunClock,
    pub system: SharedSystem,
    /// The nodes and the paths of their files. The folders must exist.
    pub nodes: BTreeMap<NodeId, NodePaths>,
    pub node: NodeSettings,
    /// A node whose connections are slow for the whole run, without any fault.
    pub slow_node: Option<NodeId>,
    /// Whether messages between nodes pass through relays, which can act on individual messages.
    pub relays: bool,
    /// Sees the calls between the nodes. With it, the local packet network has relays in any case.
    pub calls: Option<Arc<CallWatch>>,
    /// Whether nodes with one address for all peers share this machine's network, because namespaces are unavailable.
    pub shared_network: bool,
    /// The folder of the run. Only containers, hosts and backups need it.
    pub folder: Option<RunFolder>,
    /// The secrets in the arguments of the nodes, which other hosts must mask too.
    pub typed_secrets: Vec<Secret>,
    /// The file to which the packet network writes its packets, if any.
    pub capture: Option<PathBuf>,
    /// The hosts of the nodes, unless they run on this machine.
    pub hosts: Option<HostSetup>,
    /// Whether hosts put the data of their nodes on simulated disks. On this machine, the supervisor decides that.
    pub has_disks: bool,
    /// The plan's time for a recovery. With distant hosts, it is longer than the one that a system file claims.
    pub recovery_limit: Duration,
    /// If set, this node's disk keeps snapshots during the first start, for crash states.
    pub first_start_node: Option<NodeId>,
}

impl DeploySettings {
    /// Returns the settings of plain nodes on this machine, outside of a run.
    pub fn new(system: SharedSystem, nodes: BTreeMap<NodeId, NodePaths>) -> Self {
        Self {
            clock: RunClock::start(),
            system,
            nodes,
            node: NodeSettings::default(),
            slow_node: None,
            relays: false,
            calls: None,
            shared_network: false,
            folder: None,
            typed_secrets: Vec::new(),
            capture: None,
            hosts: None,
            has_disks: false,
            recovery_limit: Duration::ZERO,
            first_start_node: None,
        }
    }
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
        })
    }
}

/// The hosts of a run, and the system that they are to run.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HostSetup {
    pub hosts: Vec<String>,
    pub selection: Selection,
    pub layers: Layers,
}
