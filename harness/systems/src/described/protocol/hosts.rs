//! Finds the node behind a host that a server names, as in a redirect.
//!
//! Built-in clients reach the nodes through proxies. They never dial an address that they have learned.

use crate::compose::Project;
use history::NodeId;
use mechanisms::{netns, proxy};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

/// The host names and addresses of the nodes.
#[derive(Debug, Default)]
pub struct HostNames {
    /// The names and addresses that are known before the run.
    pub fixed: Arc<BTreeMap<String, NodeId>>,
    /// The addresses in the current run. Those of containers differ between runs.
    current: Mutex<BTreeMap<NodeId, IpAddr>>,
}

impl HostNames {
    /// Returns the names of the containers of a project, or else those of nodes that the harness starts itself.
    pub(in super::super) fn new(project: Option<&Project>) -> Self {
        let own = |node: NodeId| [node.to_string(), netns::address(node).to_string()];
        let own = (1..=9).map(NodeId).flat_map(|node| own(node).map(|host| (host, node)));
        let fixed = project.map_or_else(|| own.collect(), Project::node_hosts);
        Self { fixed: Arc::new(fixed), current: Mutex::default() }
    }

    /// Records the addresses of the run that begins.
    pub fn set_addresses(&self, addresses: BTreeMap<NodeId, IpAddr>) {
        *self.current.lock() = addresses;
    }

    /// Returns the names and addresses of all nodes, and those by which a node reaches itself.
    pub(super) fn all(&self) -> Vec<String> {
        let mut all = vec!["localhost".to_owned(), "127.0.0.1".to_owned()];
        all.extend(self.fixed.keys().cloned());
        all.extend(self.current.lock().values().map(IpAddr::to_string));
        all
    }

    /// Returns the node at `host`, at `host:port` or at a URL.
    pub fn node(&self, place: &str) -> Option<NodeId> {
        let authority = place.split_once("://").map_or(place, |(_, rest)| rest);
        let host = authority.split([':', '/']).next()?;
        self.fixed.get(host).copied().or_else(|| {
            let address = host.parse().ok()?;
            let current = self.current.lock();
            let found = current.iter().find(|(_, own)| **own == IpAddr::V4(address));
            found.map(|(node, _)| *node).or_else(|| proxy::node_at(address))
        })
    }
}
