//! Assigns fixed addresses to nodes that have one address for all peers, and lets the hub identify
//! the node that opened a connection.
//!
//! - *Isolated*: each node runs in its own network namespace, in which the hub has sockets too.
//!   Peers use the node's address in the namespace. The namespace identifies the caller.
//! - *Shared*: all nodes run in this machine's network, each on its own loopback address. Peers
//!   use another address, on which the hub listens. The caller is found by searching processes
//!   ([`CallerFinder`]).
//!
//! The fixed addresses of a node are its home. A home is ready once something listens on the ports
//! for peers and clients. This module decides everything about a home: its addresses, how a node
//! enters its network, and how probes reach it without the proxies. Nothing is stored on disk. The
//! addresses are free again when [`NodeNetworks`], the hub and the node's processes have ended.

use super::callers::CallerFinder;
use super::forwarders::{ForwardTarget, ProbeForwarders, SocketFactory};
use crate::deployment::supervisor::NamespacePaths;
use crate::records::CallerStats;
use crate::systems::{FixedAddresses, NodeAddresses};
use faults::netns::{self, Namespaces};
use faults::proxy::AddressBlock;
use history::NodeId;
use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::os::fd::{AsRawFd, BorrowedFd};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpSocket;

/// The connect timeout when checking whether a port is open.
const CALL_LIMIT: Duration = Duration::from_millis(50);

/// The fixed addresses of all nodes, and the forwarded ports by which probes reach the nodes.
pub(super) struct NodeNetworks {
    mode: NetworkMode,
    forwarders: ProbeForwarders,
    homes: BTreeMap<NodeId, FixedAddresses>,
}

/// The kind of network that the nodes run in.
enum NetworkMode {
    /// Each node has its own network namespace.
    Isolated(Arc<Namespaces>),
    /// All nodes share this machine's network. The block reserves their addresses until it is
    /// dropped.
    Shared { _block: AddressBlock, finder: Arc<CallerFinder> },
}

impl NodeNetworks {
    /// Gives each node fixed addresses in its own network namespace, and a forwarded port for
    /// probes. `ports` are the ports on which a node must listen for peers and for clients.
    pub(super) fn isolated(namespaces: Arc<Namespaces>, ports: [u16; 2]) -> io::Result<Self> {
        let home = |node| (node, home([netns::address(node); 2], ports));
        let homes: BTreeMap<NodeId, FixedAddresses> = namespaces.nodes().map(home).collect();
        let new_socket = |node: NodeId| -> SocketFactory {
            let inside = Arc::clone(&namespaces);
            Arc::new(move || Ok(TcpSocket::from_std_stream(inside.stream_socket(node)?.into())))
        };
        let forwarders = open_forwarders(&homes, new_socket)?;
        Ok(Self { mode: NetworkMode::Isolated(namespaces), forwarders, homes })
    }

    /// Like [`isolated`](Self::isolated), but with loopback addresses from `block`.
    pub(super) fn shared(
        block: AddressBlock,
        nodes: &[NodeId],
        ports: [u16; 2],
        finder: Arc<CallerFinder>,
    ) -> io::Result<Self> {
        let address = |address: Option<Ipv4Addr>| address.ok_or(io::ErrorKind::InvalidInput);
        let mut homes = BTreeMap::new();
        for &node in nodes {
            let addresses = [address(block.own(node))?, address(block.known(node))?];
            homes.insert(node, home(addresses, ports));
        }
        let forwarders = open_forwarders(&homes, |_| Arc::new(TcpSocket::new_v4))?;
        Ok(Self { mode: NetworkMode::Shared { _block: block, finder }, forwarders, homes })
    }

    pub(super) fn home(&self, node: NodeId) -> Option<FixedAddresses> {
        self.homes.get(&node).copied()
    }

    /// Returns whether a node accepts connections on both of its ports, for peers and for clients.
    pub(super) fn is_ready(&self, node: NodeId) -> bool {
        self.addresses(node)
            .is_some_and(|addresses| addresses.iter().all(|at| self.is_open(node, *at)))
    }

    /// Describes the ports on which a node should listen but does not. Empty if both are open.
    pub(super) fn closed_ports(&self, node: NodeId) -> String {
        let addresses = self.addresses(node).into_iter().flatten().zip(["peers", "clients"]);
        let closed = addresses.filter(|(at, _)| !self.is_open(node, *at));
        let closed: Vec<String> = closed.map(|(at, whose)| format!("{at} (for {whose})")).collect();
        closed.join(" and ")
    }

    /// Returns a hint with the correct listen address, if the node's log reports "address in use".
    /// A node that listens on all addresses conflicts with the proxies, which use the same ports.
    pub(super) fn listen_advice(&self, node: NodeId, log_lines: &[String]) -> Option<String> {
        let own = self.home(node)?.own.peer.ip();
        log_lines.iter().any(|line| is_address_taken(line)).then(|| {
            format!(
                "{node} must listen on {own} only: on 0.0.0.0, the proxies have taken its ports; \
                 `harness help systems` says how its start command gets this address"
            )
        })
    }

    /// Returns whether a node accepts connections on at least one of its ports.
    pub(super) fn has_open_port(&self, node: NodeId) -> bool {
        self.addresses(node)
            .is_some_and(|addresses| addresses.iter().any(|at| self.is_open(node, *at)))
    }

    fn addresses(&self, node: NodeId) -> Option<[SocketAddr; 2]> {
        self.home(node).map(|home| [home.own.peer, home.own.client])
    }

    fn is_open(&self, node: NodeId, at: SocketAddr) -> bool {
        match &self.mode {
            NetworkMode::Isolated(namespaces) => namespaces.is_listening(node, at.port()),
            NetworkMode::Shared { .. } => TcpStream::connect_timeout(&at, CALL_LIMIT).is_ok(),
        }
    }

    /// Returns the paths by which the supervisor opens the node's namespaces, or `None` if the node
    /// has no namespaces of its own. The paths are links below `/proc` to descriptors that this
    /// process holds open.
    pub(super) fn namespace_paths(&self, node: NodeId) -> Option<NamespacePaths> {
        let door = self.namespaces()?.handle(node)?;
        let (user, net) = door.descriptors();
        let link = |fd: BorrowedFd<'_>| {
            PathBuf::from(format!("/proc/{}/fd/{}", std::process::id(), fd.as_raw_fd()))
        };
        Some(NamespacePaths { user: user.map(link), net: link(net) })
    }

    /// Returns the address at which probes reach the node without a proxy.
    pub(super) fn probe_address(&self, node: NodeId) -> Option<SocketAddr> {
        self.forwarders.address(node)
    }

    /// Returns the nodes' network namespaces, if they have their own.
    pub(super) fn namespaces(&self) -> Option<&Namespaces> {
        match &self.mode {
            NetworkMode::Isolated(namespaces) => Some(namespaces),
            NetworkMode::Shared { .. } => None,
        }
    }

    /// Returns the statistics on caller lookups, if the nodes share a network.
    pub(super) fn callers(&self) -> Option<CallerStats> {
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

/// Builds a [`FixedAddresses`] from a node's listen address, its advertised address and its ports.
fn home([own, known]: [Ipv4Addr; 2], [peer, client]: [u16; 2]) -> FixedAddresses {
    let at = |address: Ipv4Addr, port| SocketAddr::from((address, port));
    let own = NodeAddresses { peer: at(own, peer), client: at(own, client) };
    FixedAddresses { own, known: at(known, peer) }
}

fn open_forwarders(
    homes: &BTreeMap<NodeId, FixedAddresses>,
    new_socket: impl Fn(NodeId) -> SocketFactory,
) -> io::Result<ProbeForwarders> {
    let target = |(&node, home): (&NodeId, &FixedAddresses)| ForwardTarget {
        node,
        to: home.own.client,
        new_socket: new_socket(node),
    };
    ProbeForwarders::open(homes.iter().map(target).collect())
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
