//! Assigns fixed addresses to nodes that have one address for all peers, and lets the hub identify
//! the node that opened a connection.
//!
//! - *Shared*: all nodes run in this machine's network, each on its own loopback address. Peers
//!   use another address, on which the hub listens. The caller is found by searching processes
//!   ([`CallerFinder`]).
//! - *Isolated*: each node runs in its own network namespace, in which the hub has sockets too.
//!   The namespace identifies the caller. Only the released interface of the library uses this mode.
//!
//! Nothing is stored on disk. The addresses are free again when the [`FixedNetwork`] and the node's
//! processes have ended.

use super::Traffic;
use super::callers::{CallerFinder, Running};
use super::forwarders::{ForwardTarget, Forwarders, inside};
use super::proxies::Proxies;
use crate::error::DeployError;
use crate::settings::StartSettings;
use faults::netns::{self, Namespaces};
use faults::proxy::{AddressBlock, Callers};
use faults::{Messages, Network};
use history::NodeId;
use records::CallerStats;
use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::Duration;
use systems::{FixedAddresses, NodeAddresses, NodeProfile, Ports};
use tokio::net::TcpSocket;

/// The connect timeout when checking whether a port is open.
const CALL_LIMIT: Duration = Duration::from_millis(50);

/// Proxies for nodes with fixed addresses, and the forwarded ports by which probes reach the nodes.
pub struct FixedNetwork {
    /// This field is declared first, so that the proxies end before their addresses are given up.
    pub proxies: Proxies,
    mode: NetworkMode,
    forwarders: Forwarders,
    addresses: BTreeMap<NodeId, FixedAddresses>,
}

/// The kind of network that the nodes run in.
enum NetworkMode {
    /// Each node has its own network namespace.
    Isolated(Arc<Namespaces>),
    /// All nodes share this machine's network. The block reserves their addresses until it is
    /// dropped.
    Shared { _block: AddressBlock, finder: Arc<CallerFinder> },
}

impl FixedNetwork {
    /// Gives each node fixed addresses in its own network namespace. `peers` are the ports for peers of
    /// all nodes.
    pub(super) fn isolated(
        nodes: &[NodeId],
        peers: &[u16],
        settings: &StartSettings,
    ) -> Result<Self, DeployError> {
        let namespaces =
            Namespaces::start(nodes).map_err(|e| DeployError::Namespaces(e.to_string()));
        let namespaces = Arc::new(namespaces?);
        let hub = faults::Proxies::start_within(&namespaces, peers)
            .map_err(|e| DeployError::Hub(e.to_string()))?;
        let addresses = numbered(nodes, &settings.system.profile().nodes);
        let probe = |node, to| ForwardTarget::on_loopback(to, inside(&namespaces, node));
        let forwarders = Forwarders::open(Vec::new(), &addresses, probe)
            .map_err(|error| DeployError::Namespaces(error.to_string()))?;
        let proxies = Proxies::new(hub, nodes, settings)?;
        Ok(Self { proxies, mode: NetworkMode::Isolated(namespaces), forwarders, addresses })
    }

    /// Gives each node loopback addresses in this machine's network, and starts the proxies and the ports for probes.
    /// `node_processes` lists the processes among which the caller of a connection is searched.
    pub(super) fn shared(
        nodes: &[NodeId],
        peer_ports: &[u16],
        settings: &StartSettings,
        node_processes: Running,
    ) -> Result<Self, DeployError> {
        let refused = |error: io::Error| DeployError::Shared(error.to_string());
        let finder = Arc::new(CallerFinder::start(node_processes).map_err(refused)?);
        let callers: Arc<dyn Callers> = finder.clone();

        let block = AddressBlock::reserve().map_err(refused)?;
        let hub = faults::Proxies::start_shared(nodes, &block, peer_ports, &callers).map_err(|error| {
            let why =
                "another program that listens at all addresses of this machine may be in the way";
            DeployError::Shared(format!("{error}; {why}"))
        })?;

        let mut addresses = BTreeMap::new();
        for &node in nodes {
            let ports = settings.system.profile().nodes.ports(node);
            let (Some(listening), Some(advertised)) = (block.own(node), block.known(node)) else {
                return Err(refused(io::ErrorKind::InvalidInput.into()));
            };
            addresses.insert(node, fixed_addresses([listening, advertised], &ports));
        }

        let probe = |_, to| ForwardTarget::on_loopback(to, Arc::new(TcpSocket::new_v4));
        let forwarders = Forwarders::open(Vec::new(), &addresses, probe).map_err(refused)?;
        let proxies = Proxies::new(hub, nodes, settings)?;
        let mode = NetworkMode::Shared { _block: block, finder };
        Ok(Self { proxies, mode, forwarders, addresses })
    }
}

impl Traffic for FixedNetwork {
    fn peer_address(&self, from: NodeId, to: NodeId) -> Option<SocketAddr> {
        self.proxies.peer_address(from, to)
    }

    fn joining_address(&self, from: NodeId, to: NodeId) -> Option<SocketAddr> {
        self.proxies.joining_address(from, to)
    }

    fn client_address(&self, node: NodeId) -> Option<SocketAddr> {
        self.proxies.client_address(node)
    }

    fn probe_address(&self, node: NodeId, _own: NodeAddresses) -> Option<SocketAddr> {
        self.forwarders.probes.get(&node).copied()
    }

    fn set_upstream(&self, node: NodeId, own: Option<NodeAddresses>) {
        self.proxies.set_upstream(node, own);
    }

    fn network(&self) -> &dyn Network {
        self.proxies.network()
    }

    fn messages(&self) -> Option<&dyn Messages> {
        self.proxies.messages()
    }

    fn fixed_addresses(&self, node: NodeId) -> Option<FixedAddresses> {
        self.addresses.get(&node).copied()
    }

    fn is_listening(&self, node: NodeId, at: SocketAddr) -> bool {
        match &self.mode {
            NetworkMode::Isolated(namespaces) => namespaces.is_listening(node, at.port()),
            NetworkMode::Shared { .. } => TcpStream::connect_timeout(&at, CALL_LIMIT).is_ok(),
        }
    }

    /// A node that listens on all addresses conflicts with the proxies, which use the same ports.
    fn listen_advice(&self, node: NodeId, log_lines: &[String]) -> Option<String> {
        let own = self.fixed_addresses(node)?.own.peer.ip();
        log_lines.iter().any(|line| is_address_taken(line)).then(|| {
            format!(
                "{node} must listen on {own} only: on 0.0.0.0, the proxies have taken its ports; \
                 `harness help networks` says how its start command gets this address"
            )
        })
    }

    fn namespaces(&self) -> Option<&Namespaces> {
        match &self.mode {
            NetworkMode::Isolated(namespaces) => Some(namespaces),
            NetworkMode::Shared { .. } => None,
        }
    }

    fn callers(&self) -> Option<CallerStats> {
        match &self.mode {
            NetworkMode::Isolated(_) => None,
            NetworkMode::Shared { finder, .. } => Some(finder.found()),
        }
    }
}

/// Returns whether a log line reports EADDRINUSE.
fn is_address_taken(line: &str) -> bool {
    let line = line.to_lowercase();
    ["address already in use", "address in use", "addrinuse"].iter().any(|word| line.contains(word))
}

/// Builds a [`FixedAddresses`] from a node's listen address, its advertised address and its ports. Without a port for
/// clients, probes reach the first port for peers.
pub(super) fn fixed_addresses([own, known]: [Ipv4Addr; 2], ports: &Ports) -> FixedAddresses {
    let peer = ports.peers.first().copied().or(ports.client).unwrap_or_default();
    let client = ports.client.unwrap_or(peer);
    let at = |address: Ipv4Addr, port| SocketAddr::from((address, port));
    let own = NodeAddresses { peer: at(own, peer), client: at(own, client) };
    FixedAddresses { own, known: at(known, peer) }
}

/// Returns the addresses of nodes that each have a namespace.
pub(super) fn numbered(
    nodes: &[NodeId],
    profile: &NodeProfile,
) -> BTreeMap<NodeId, FixedAddresses> {
    let fixed = |&node| (node, fixed_addresses([netns::address(node); 2], &profile.ports(node)));
    nodes.iter().map(fixed).collect()
}

#[cfg(test)]
mod tests {
    use super::is_address_taken;

    #[test]
    fn a_taken_address_is_recognised_in_any_language() {
        for line in [
            "Error: Os { code: 98, kind: AddrInUse, message: \"Address already in use\" }",
            "OSError: [Errno 98] Address already in use",
            "listen tcp 0.0.0.0:7000: bind: address already in use",
            "java.net.BindException: Address already in use (Bind failed)",
            "Error: listen EADDRINUSE: 0.0.0.0:7000",
        ] {
            assert!(is_address_taken(line), "{line}");
        }
        assert!(!is_address_taken("the address 10.77.0.1:7000 is used"));
    }
}
