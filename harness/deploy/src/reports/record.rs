//! Describes a running deployment for `deployment.json`.

use crate::Inner;
use crate::launcher::Inspection;
use crate::process_log::ProcessLog;
use history::NodeId;
use records::deployment::{DeploymentRecord, NodeRecord};

pub(crate) fn of(inner: &Inner, process_log: &ProcessLog) -> DeploymentRecord {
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
        // The version of the format.
        deployment: 1,
        system: settings.system.name().to_owned(),
        version: settings.system.version(),
        directory: None,
        harness_pid: std::process::id(),
        guardian_pid: inner.launcher.abilities().inspection.and_then(Inspection::owner_pid),
        nodes: nodes.collect(),
    }
}
