//! Opens the proxy's ports. Records which callers may use each port, and how the proxy reaches the target of the port.
//!
//! - [`Ingress::loopback`]: one port for each pair of nodes, on loopback. Each node is given different addresses for
//!   its peers, so the port identifies the caller and the target. The proxy connects to the address that the target
//!   reported. [`Ingress::on_host`] does the same on a host of the packet network.
//! - [`Ingress::for_clients`]: only the ports for clients. The proxy connects from inside the target's namespace.
//! - [`Ingress::shared`]: one port for each node and port number, on the loopback address at which the other nodes call
//!   that node. The address identifies the target. The proxy connects to the same port on the target's own address. It
//!   connects from this process's network, with the caller's address as the source.
//!
//! With [`Ingress::shared`], the caller is identified by [`Callers`], and may be the target itself. Clients always run
//! in the network of this process, and have one loopback port for each node. A node with an address of its own sees
//! clients as `127.0.0.1`, which is never the address of a node.

use super::block::AddressBlock;
use super::callers::Callers;
use super::direction::Caller;
use super::port::{self, OpenPort, PortCallers, PortWithCallers};
use super::route::{Route, SocketNetwork, TargetAddress};
use crate::netns::{self, Namespaces};
use faults::Link;
use history::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::sync::Arc;

/// The address for ports in this process's network. The system chooses the port number.
const LOOPBACK: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::LOCALHOST, 0);

/// The open ports, and the addresses at which they can be reached.
#[derive(Default)]
pub(super) struct Ingress {
    pub(super) nodes: Vec<NodeId>,
    pub(super) ports: Vec<PortWithCallers>,
    pub(super) peers: BTreeMap<Link, SocketAddr>,
    pub(super) clients: BTreeMap<NodeId, SocketAddr>,
}

impl Ingress {
    /// Opens a port for each pair of nodes. The system chooses the port numbers.
    pub(super) fn loopback(nodes: &[NodeId]) -> io::Result<Self> {
        Self::for_pairs(nodes, &SocketNetwork::Here, LOOPBACK)
    }

    /// Like [`loopback`](Self::loopback), on the address of a `host` and in its namespace.
    pub(super) fn on_host(namespaces: &Namespaces, host: NodeId) -> io::Result<Self> {
        let namespace = namespaces.namespace(host).ok_or(io::ErrorKind::NotFound)?;
        let network = SocketNetwork::Namespace(Arc::clone(namespace));
        let nodes: Vec<NodeId> = namespaces.nodes().collect();
        Self::for_pairs(&nodes, &network, SocketAddrV4::new(netns::address(host), 0))
    }

    /// Opens a port for the clients of each node, and one at `at` in `network` for each ordered pair of nodes.
    fn for_pairs(nodes: &[NodeId], network: &SocketNetwork, at: SocketAddrV4) -> io::Result<Self> {
        let mut ingress = Self { nodes: nodes.to_vec(), ..Self::default() };
        for &target in nodes {
            let from_here =
                |address_kind| Route { address_kind, network: network.clone(), source: None };
            ingress.open_for_clients(target, from_here(TargetAddress::Clients))?;
            for &dialler in nodes.iter().filter(|&&dialler| dialler != target) {
                let open = port::open(network.clone(), at)?;
                ingress.peers.insert(Link::new(dialler, target), open.address.into());
                let caller = Caller { target, dialler: Some(dialler) };
                ingress.push(open, caller, from_here(TargetAddress::Peers));
            }
        }
        Ok(ingress)
    }

    /// Opens a port for the clients of each node in `namespaces`.
    pub(super) fn for_clients(namespaces: &Namespaces) -> io::Result<Self> {
        let mut ingress = Self { nodes: namespaces.nodes().collect(), ..Self::default() };
        // A loopback address cannot call a node outside the namespace.
        let source = if namespaces.is_shared() { None } else { Some(Ipv4Addr::LOCALHOST) };

        for target in namespaces.nodes() {
            let namespace = namespaces.namespace(target).ok_or(io::ErrorKind::NotFound)?;
            let network = SocketNetwork::Namespace(Arc::clone(namespace));
            let route = Route { address_kind: TargetAddress::Clients, network, source };
            ingress.open_for_clients(target, route)?;
        }
        Ok(ingress)
    }

    /// Opens these ports on the address that peers dial for each node.
    pub(super) fn shared(
        nodes: &[NodeId],
        block: &AddressBlock,
        port_numbers: &BTreeSet<u16>,
        callers: &Arc<dyn Callers>,
    ) -> io::Result<Self> {
        check_numbers(port_numbers)?;
        let mut ingress = Self { nodes: nodes.to_vec(), ..Self::default() };
        let required = |address: Option<Ipv4Addr>| {
            let why =
                "a node's number must be 1 to 254, because it is the last byte of its address";
            address.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidInput, why))
        };

        for &target in nodes {
            let route =
                |address_kind, source| Route { address_kind, network: SocketNetwork::Here, source };
            ingress.open_for_clients(target, route(TargetAddress::Clients, None))?;

            // The proxy listens on the address that peers know, and forwards to the one on which the node listens.
            let proxy_ip = required(block.known(target))?;
            let node_ip = required(block.own(target))?;
            for &number in port_numbers {
                let open = port::open(SocketNetwork::Here, SocketAddrV4::new(proxy_ip, number))?;
                let address_kind = TargetAddress::Fixed(SocketAddrV4::new(node_ip, number));
                let allowed_callers = nodes.iter().map(|&dialler| {
                    let caller = Caller { target, dialler: Some(dialler) };
                    Ok((caller, route(address_kind, Some(required(block.known(dialler))?))))
                });
                let allowed_callers = PortCallers::Many(
                    allowed_callers.collect::<io::Result<_>>()?,
                    Arc::clone(callers),
                );

                for &dialler in nodes.iter().filter(|&&dialler| dialler != target) {
                    let link = Link::new(dialler, target);
                    ingress.peers.entry(link).or_insert(open.address.into());
                }
                ingress.ports.push(PortWithCallers { open, allowed_callers });
            }
        }
        Ok(ingress)
    }

    fn push(&mut self, open: OpenPort, caller: Caller, route: Route) {
        self.ports.push(PortWithCallers { open, allowed_callers: PortCallers::One(caller, route) });
    }

    fn open_for_clients(&mut self, target: NodeId, route: Route) -> io::Result<()> {
        let open = port::open(SocketNetwork::Here, LOOPBACK)?;
        self.clients.insert(target, open.address.into());
        self.push(open, Caller { target, dialler: None }, route);
        Ok(())
    }
}

fn check_numbers(numbers: &BTreeSet<u16>) -> io::Result<()> {
    if numbers.is_empty() || numbers.contains(&0) {
        let why = "peers need a nonzero port to connect to each other";
        return Err(io::Error::new(io::ErrorKind::InvalidInput, why));
    }
    Ok(())
}
