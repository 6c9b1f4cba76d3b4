//! The content of `deployment.json`: ports, process IDs and paths, which differ between deployments
//! of the same plan. They are not part of the plan, so that a seed always gives the same plan.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;

/// The state of a deployment when it was recorded. A node that restarts later has other ports.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeploymentRecord {
    /// The format version, 1.
    pub deployment: u32,
    /// The system under test.
    pub system: String,
    /// The version of the system.
    pub version: String,
    /// The base folder for relative paths in the plan.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub directory: Option<PathBuf>,
    /// The process ID of the harness.
    pub harness_pid: u32,
    /// The process ID of the supervisor.
    pub guardian_pid: Option<u32>,
    /// The nodes, by name.
    pub nodes: BTreeMap<String, NodeRecord>,
}

/// One node in a [`DeploymentRecord`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeRecord {
    /// The process ID. `None` if the node was down.
    pub pid: Option<i32>,
    /// The addresses on which the node listened. `None` if it was down.
    pub addresses: Option<NodeAddresses>,
    /// The proxy for the node's clients, which stays the same for the whole run.
    pub client_proxy: Option<SocketAddr>,
    /// The proxies at which the node dials its peers, which stay the same for the whole run.
    pub peer_proxies: BTreeMap<String, SocketAddr>,
    /// The path of the node's log.
    pub log: String,
    /// The path of the node's data directory.
    pub data: String,
}

/// The addresses on which a node listens. The ports may change with each start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeAddresses {
    /// The address for connections from peers.
    pub peer: SocketAddr,
    /// The address for connections from clients and probes.
    pub client: SocketAddr,
}
