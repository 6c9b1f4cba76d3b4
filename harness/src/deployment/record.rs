//! The content of `deployment.json`: ports, process IDs and paths, which differ between deployments
//! of the same plan. They are not part of the plan, so that a seed always gives the same plan.

use super::Inner;
use super::process_log::ProcessLog;
use crate::systems::NodeAddresses;
use history::NodeId;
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

/// One host in `deployment.json`.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct HostRecord {
    pub(crate) name: String,
    pub(super) nodes: Vec<NodeId>,
    pub(super) steady_clock_ahead_ns: i64,
    pub(super) wall_clock_ahead_ns: i64,
    /// The largest error of the two offsets, and of every time that was converted.
    pub(super) clock_error_ns: u64,
    pub(crate) dropped_datagrams: u64,
}

pub(super) fn of(inner: &Inner, process_log: &ProcessLog) -> DeploymentRecord {
    let settings = &inner.settings;
    let peers = |node: NodeId| {
        inner.peers(node).into_iter().map(|(peer, at)| (peer.to_string(), at)).collect()
    };
    let nodes = settings.nodes.iter().map(|(node, paths)| {
        let record = NodeRecord {
            pid: process_log.pid(*node),
            addresses: process_log.addresses(*node),
            client_proxy: inner.traffic.client_address(*node),
            peer_proxies: peers(*node),
            log: paths.log.display().to_string(),
            data: paths.data.display().to_string(),
        };
        (node.to_string(), record)
    });
    DeploymentRecord {
        deployment: 1,
        system: settings.system.name().to_owned(),
        version: settings.system.version(),
        directory: None,
        harness_pid: std::process::id(),
        guardian_pid: inner.launcher.owner_pid(),
        nodes: nodes.collect(),
    }
}
