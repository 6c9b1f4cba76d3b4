//! Says which host has which address, and whom a packet can reach.

use super::{CLIENTS, MAIN_PART, PROBES};
use crate::netns::address;
use faults::Link;
use history::NodeId;
use std::collections::BTreeMap;
use std::fmt;
use std::net::Ipv4Addr;
use std::str::FromStr;

/// The subnet of nodes that are local processes.
pub(super) const NUMBERED: Subnet = Subnet { first: Ipv4Addr::new(10, 77, 0, 0), prefix: 16 };

/// A range of IPv4 addresses, such as `10.1.0.0/24`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Subnet {
    first: Ipv4Addr,
    pub(super) prefix: u8,
}

impl Subnet {
    /// Returns the subnet that contains `address`. `None` unless the prefix has 1 to 32 bits.
    #[must_use]
    pub fn new(address: Ipv4Addr, prefix: u8) -> Option<Self> {
        let mask = (1..=32).contains(&prefix).then(|| u32::MAX << (32 - prefix))?;
        Some(Self { first: (address.to_bits() & mask).into(), prefix })
    }

    /// Returns whether the address belongs to this subnet.
    #[must_use]
    pub fn contains(self, address: Ipv4Addr) -> bool {
        Self::new(address, self.prefix) == Some(self)
    }

    /// Returns whether the two subnets have an address in common.
    #[must_use]
    pub fn overlaps(self, other: Self) -> bool {
        self.contains(other.first) || other.contains(self.first)
    }

    /// Returns the addresses that a host may have, from the lowest to the highest.
    pub fn addresses(self) -> impl DoubleEndedIterator<Item = Ipv4Addr> {
        (self.first.to_bits().saturating_add(1)..self.broadcast().to_bits()).map(Ipv4Addr::from)
    }

    fn broadcast(self) -> Ipv4Addr {
        (self.first.to_bits() | !(u32::MAX << (32 - self.prefix))).into()
    }
}

impl fmt::Display for Subnet {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}/{}", self.first, self.prefix)
    }
}

impl FromStr for Subnet {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parse = |(address, prefix): (&str, &str)| {
            Self::new(address.parse().ok()?, prefix.parse().ok()?)
        };
        let subnet = text.split_once('/').and_then(parse);
        subnet.ok_or_else(|| format!("`{text}` is not an IPv4 subnet such as 10.1.0.0/24"))
    }
}

/// A device of the switch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Port {
    /// The device that leads to the namespace of this host.
    Host(NodeId),
    /// The uplink with this number, which leads to all containers of one subnet.
    Uplink(usize),
    /// The trunk, towards the part of the network with this number.
    Trunk(u16),
}

/// One address of a host or of a container.
#[derive(Clone, Copy, Debug)]
pub(super) struct Interface {
    /// The name under which links know the owner. Several containers that are no nodes may share one.
    pub(super) host: NodeId,
    pub(super) subnet: Subnet,
    pub(super) port: Port,
}

/// All addresses of a network. It does not change during a run.
#[derive(Debug)]
pub(super) struct Table {
    pub(super) nodes: Vec<NodeId>,
    pub(super) interfaces: BTreeMap<Ipv4Addr, Interface>,
    /// `None` if the whole network is on this machine.
    pub(super) spread: Option<Spread>,
}

/// How a network is divided into [parts](super::parts).
#[derive(Debug)]
pub(super) struct Spread {
    /// The part that this table belongs to.
    pub(super) own: u16,
    /// Whether the main part decides every link.
    pub(super) is_central: bool,
    /// The part of each host.
    pub(super) places: BTreeMap<NodeId, u16>,
}

impl Table {
    /// Returns the table in which each node and the clients have a namespace, and the [address] of their number.
    pub(super) fn numbered(nodes: &[NodeId]) -> Self {
        let interface =
            |host| (address(host), Interface { host, subnet: NUMBERED, port: Port::Host(host) });
        let interfaces = nodes.iter().copied().chain([CLIENTS]).map(interface).collect();
        Self { nodes: nodes.to_vec(), interfaces, spread: None }
    }

    /// Returns the part that applies the rules of a link, unless it is this one.
    pub(super) fn other_decider(&self, link: Link) -> Option<u16> {
        let Spread { own, is_central, places } = self.spread.as_ref()?;
        let lower = *places.get(&link.from)?.min(places.get(&link.to)?);
        Some(if *is_central { MAIN_PART } else { lower }).filter(|part| part != own)
    }

    /// Returns the host with the address `to`, if it is in this subnet.
    pub(super) fn host_at(&self, subnet: Subnet, to: Ipv4Addr) -> Option<NodeId> {
        self.interfaces
            .get(&to)
            .filter(|interface| interface.subnet == subnet)
            .map(|interface| interface.host)
    }

    /// Returns the receivers of a broadcast or multicast in a subnet. `None` if `to` is the address of a single host.
    pub(super) fn group(
        &self,
        subnet: Subnet,
        to: Ipv4Addr,
    ) -> Option<impl Iterator<Item = (Ipv4Addr, NodeId)>> {
        let is_member = move |interface: &Interface| {
            let is_container = matches!(interface.port, Port::Uplink(_));
            interface.subnet == subnet
                && (is_container || !matches!(interface.host, CLIENTS | PROBES))
        };
        let members = self.interfaces.iter().filter(move |(_, interface)| is_member(interface));
        let is_group = to.is_multicast() || to.is_broadcast() || to == subnet.broadcast();
        is_group.then(|| members.map(|(address, interface)| (*address, interface.host)))
    }

    /// Returns whether an address belongs to any subnet of the network.
    pub(super) fn is_inside(&self, address: Ipv4Addr) -> bool {
        self.interfaces.values().any(|interface| interface.subnet.contains(address))
    }

    /// Returns the addresses behind a port, with their subnets.
    pub(super) fn behind(&self, port: Port) -> impl Iterator<Item = (Ipv4Addr, Subnet)> {
        let behind = self.interfaces.iter().filter(move |(_, interface)| interface.port == port);
        behind.map(|(address, interface)| (*address, interface.subnet))
    }

    /// Returns the links on which faults can act: those between two nodes, or between a node and the clients.
    pub(super) fn links(&self) -> impl Iterator<Item = Link> {
        let hosts = || self.nodes.iter().copied().chain([CLIENTS]);
        let links = hosts().flat_map(move |from| hosts().map(move |to| Link::new(from, to)));
        links.filter(|link| link.from != link.to)
    }
}
