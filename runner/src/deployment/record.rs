//! Describes a running deployment for `deployment.json`.

use super::Inner;
use super::process_log::ProcessLog;
use history::NodeId;
pub use records::deployment::{DeploymentRecord, NodeRecord};
use serde::Serialize;

/// One host in `deployment.json`.
#[derive(Clone, Debug, Serialize)]
pub struct HostRecord {
    pub name: String,
    pub(super) nodes: Vec<NodeId>,
    pub(super) steady_clock_ahead_ns: i64,
    pub(super) wall_clock_ahead_ns: i64,
    /// The largest error of the two offsets, and of every time that was converted.
    pub(super) clock_error_ns: u64,
    pub dropped_datagrams: u64,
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
