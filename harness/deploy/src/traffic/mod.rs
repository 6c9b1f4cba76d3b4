//! How traffic is carried between nodes, and from clients and probes to nodes: the [`Traffic`] trait,
//! and its implementations.
//!
//! - `packets`: for systems in which each node has a single address for all peers. Each node is a host
//!   of a network whose packets the harness carries.
//! - `containers`: connects nodes that are containers to that network.
//! - `hosts`: lets that network span other machines.
//! - `fixed`: for the same systems, if the kernel does not allow that. They run behind proxies, on
//!   loopback addresses that no other run uses, and `callers` finds out which node opened each connection.
//! - `proxies`: nodes listen on port 0 and report their addresses. Each pair of nodes has a proxy.
//!   Peers and clients know only the proxies, so a node can restart on other ports.
//!
//! Probes reach nodes with fixed addresses through `forwarders`. The `faults` crate implements the
//! packet network, the proxies, and what faults do to them.

mod callers;
mod containers;
mod fixed;
mod forwarders;
pub(super) mod hosts;
mod packets;
mod proxies;

pub(super) use callers::Running;
pub use callers::check_caller_search;
pub(crate) use containers::{Container, Helper};
pub use containers::{Role, Uplinks, add_uplinks};
pub(crate) use fixed::FixedNetwork;
pub(super) use forwarders::Forwarders;
pub(super) use packets::is_listening_in;
pub use packets::outside_advice;
pub use proxies::ProxyTraffic;

use super::error::DeployError;
use super::settings::DeploySettings;
use faults::{Messages, Network};
use history::NodeId;
use mechanisms::netns::{NamespaceHandle, Namespaces};
use mechanisms::packets::PacketNetwork;
use records::CallerStats;
use std::any::Any;
use std::net::SocketAddr;
use std::sync::Arc;
use systems::{Addressing, FixedAddresses, NodeAddresses};

/// Carries the traffic of one deployment. The addresses for peers and clients stay the same for the
/// whole run, and are `None` for an unknown node.
pub trait Traffic: Any + Send + Sync {
    /// Returns the address at which `from` dials its peer `to`.
    fn peer_address(&self, from: NodeId, to: NodeId) -> Option<SocketAddr>;

    /// Returns the address at which `from` dials `to`, for a change of membership that adds `to`.
    fn joining_address(&self, from: NodeId, to: NodeId) -> Option<SocketAddr> {
        self.peer_address(from, to)
    }

    /// Returns the address at which clients dial a node.
    fn client_address(&self, node: NodeId) -> Option<SocketAddr>;

    /// Returns the address at which probes reach a node that listens on `own`. No fault acts on
    /// this path.
    fn probe_address(&self, node: NodeId, own: NodeAddresses) -> Option<SocketAddr>;

    /// Sets where a ready node listens, or `None` when its process has ended. Must not block.
    fn set_upstream(&self, node: NodeId, own: Option<NodeAddresses>);

    /// Returns the network that faults act on.
    fn network(&self) -> &dyn Network;

    /// Returns the relays, if faults can act on individual messages.
    fn messages(&self) -> Option<&dyn Messages> {
        None
    }

    /// Returns where a node must listen. `None` if it may listen anywhere, and reports where.
    fn fixed_addresses(&self, _node: NodeId) -> Option<FixedAddresses> {
        None
    }

    /// Returns whether a node accepts connections at one of its fixed addresses.
    fn is_listening(&self, _node: NodeId, _at: SocketAddr) -> bool {
        false
    }

    /// Returns a hint for the user, if the network may be why a node does not start.
    fn listen_advice(&self, _node: NodeId, _log_lines: &[String]) -> Option<String> {
        None
    }

    /// Returns the network namespaces in which the nodes must be started, if there are any.
    fn namespaces(&self) -> Option<&Namespaces> {
        None
    }

    /// Returns the host of client programs and set-up commands, if they run inside the test's network.
    fn clients_host(&self) -> Option<NamespaceHandle> {
        None
    }

    /// Returns the packet network, if it carries the traffic.
    fn packet_network(&self) -> Option<&PacketNetwork> {
        None
    }

    /// Returns the statistics on caller lookups, if callers have to be looked up.
    fn callers(&self) -> Option<CallerStats> {
        None
    }
}

/// Starts the kind of network that the system and the settings require.
pub(super) fn start(
    settings: &DeploySettings,
    running: Running,
) -> Result<Arc<dyn Traffic>, DeployError> {
    let nodes: Vec<NodeId> = settings.nodes.keys().copied().collect();
    let addressing = &settings.system.profile().nodes.addressing;
    let DeploySettings { shared_network, relays, slow_node, .. } = settings;
    tracing::debug!(?addressing, shared_network, relays, ?slow_node, "starting the network");
    let Addressing::OneAddress { peers, .. } = addressing else {
        return Ok(Arc::new(ProxyTraffic::for_pairs(&nodes, settings)?));
    };
    Ok(if *shared_network {
        Arc::new(FixedNetwork::start(&nodes, peers, settings, running)?)
    } else {
        Arc::new(packets::PacketTraffic::start(&nodes, settings)?)
    })
}
