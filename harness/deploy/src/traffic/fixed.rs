//! Assigns fixed addresses to nodes that have one address for all peers, and lets the hub identify
//! the node that opened a connection.
//!
//! All nodes run in this machine's network, each on its own loopback address. Peers use another address, on which the
//! hub listens. The caller is found by searching processes ([`CallerFinder`]).
//!
//! Nothing is stored on disk. The addresses are free again when the [`FixedNetwork`] and the node's
//! processes have ended.

use super::Traffic;
use super::callers::{CallerFinder, Running};
use super::forwarders::{ForwardTarget, Forwarders};
use super::proxies::ProxyTraffic;
use crate::error::DeployError;
use crate::settings::DeploySettings;
use faults::{Messages, Network};
use history::NodeId;
use mechanisms::netns;
use mechanisms::proxy::{AddressBlock, Callers};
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
pub(crate) struct FixedNetwork {
    /// This field is declared first, so that the proxies end before their addresses are given up.
    pub proxies: ProxyTraffic,
    /// Reserves the addresses of the nodes until it is dropped.
    _block: AddressBlock,
    finder: Arc<CallerFinder>,
    forwarders: Forwarders,
    addresses: BTreeMap<NodeId, FixedAddresses>,
}

impl FixedNetwork {
    /// Gives each node loopback addresses in this machine's network, and starts the proxies and the ports for probes.
    /// `node_processes` lists the processes among which the caller of a connection is searched.
    pub(super) fn start(
        nodes: &[NodeId],
        peer_ports: &[u16],
        settings: &DeploySettings,
        node_processes: Running,
    ) -> Result<Self, DeployError> {
        let refused = |error: io::Error| DeployError::Shared(error.to_string());
        let finder = Arc::new(CallerFinder::start(node_processes).map_err(refused)?);
        let callers: Arc<dyn Callers> = finder.clone();

        let block = AddressBlock::reserve().map_err(refused)?;
        let hub = mechanisms::proxy::Proxies::start_shared(nodes, &block, peer_ports, &callers).map_err(|error| {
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
        let proxies = ProxyTraffic::new(hub, nodes, settings)?;
        Ok(Self { proxies, _block: block, finder, forwarders, addresses })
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

    fn is_listening(&self, _node: NodeId, at: SocketAddr) -> bool {
        TcpStream::connect_timeout(&at, CALL_LIMIT).is_ok()
    }

    /// A node that listens on all addresses conflicts with the proxies, which use the same ports.
    fn listen_advice(&self, node: NodeId, log_lines: &[String]) -> Option<String> {
        let own = self.fixed_addresses(node)?.own.peer.ip();
        log_lines.iter().any(|line| is_address_taken(line)).then(|| {
            format!(
                "{node} must listen on {own} only: on 0.0.0.0, the proxies have taken its ports; \
                 `harness help platforms` says how its start command gets this address"
            )
        })
    }

    fn callers(&self) -> Option<CallerStats> {
        Some(self.finder.found())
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
