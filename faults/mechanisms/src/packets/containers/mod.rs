//! Connects containers to the switch.
//!
//! Each network of containers has an *uplink*: a veth pair from the machine's network namespace to the switch. The
//! container engine gives each container a macvlan device on the machine's end. In `vepa` mode, such a device sends
//! every frame out of its parent, even one for a sibling, so the switch sees all of them from a container's first
//! moment.
//!
//! ```text
//!  container ─┐ macvlan              machine │ switch
//!  container ─┴──────── parent device ───────┼── uplink ──┬── clients
//!                                            │            └── probes
//! ```
//!
//! The machine's end has no address and answers no ARP, and the switch addresses no IP packet to it. It vanishes with
//! the namespace of the switch. Its name begins with `hrn`.

#[cfg(test)]
pub(super) mod tests;

use super::devices::{self, MTU, SWITCH};
use super::ethernet::MACHINE;
use super::table::{Interface, Port, Subnet, Table};
use super::{CLIENTS, PROBES, PacketNetwork};
use crate::netns::{Device, NamespaceError, NamespaceHandle, Namespaces, Netlink};
use faults::NetworkPlan;
use history::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::net::Ipv4Addr;
use std::os::fd::{AsFd, BorrowedFd};

/// The name that links have for all containers that are neither nodes nor clients. No plan has it.
pub(super) const SERVICES: NodeId = NodeId(0xff04);
/// The hosts that have an address in every subnet, and their names.
const OWN_HOSTS: [(NodeId, &str); 2] = [(CLIENTS, "clients"), (PROBES, "probes")];

/// A container whose packets are carried.
#[derive(Clone, Debug)]
pub struct Container {
    host: NodeId,
    addresses: Vec<(Ipv4Addr, Vec<String>)>,
}

impl Container {
    /// Describes a container by its address and its names in each network that it has joined. `host` is its node, or
    /// [`CLIENTS`] if faults of clients act on it. No fault acts on a container without a host.
    #[must_use]
    pub fn new(host: Option<NodeId>, addresses: Vec<(Ipv4Addr, Vec<String>)>) -> Self {
        Self { host: host.unwrap_or(SERVICES), addresses }
    }
}

/// A network for containers that does not carry packets yet, because their addresses are not known.
#[derive(Debug)]
pub struct Uplinks {
    namespaces: Namespaces,
    switch: NamespaceHandle,
    devices: Vec<String>,
}

impl Uplinks {
    /// Creates the namespaces, and chooses names for the parent devices of this many networks. [`add_uplinks`] creates
    /// the devices.
    ///
    /// # Errors
    /// The kernel does not allow namespaces.
    pub fn new(networks: usize) -> Result<Self, NamespaceError> {
        Self::within(Namespaces::empty(&[], &[CLIENTS, PROBES, SWITCH])?, networks)
    }

    fn within(namespaces: Namespaces, networks: usize) -> Result<Self, NamespaceError> {
        let switch = devices::handle(&namespaces, SWITCH)?;
        // A name has at most 15 bytes.
        let run = RandomState::new().hash_one(()) as u32;
        let devices = (0..networks).map(|number| format!("hrn{run:08x}-{number}")).collect();
        Ok(Self { namespaces, switch, devices })
    }

    /// Returns the name of each network's parent device.
    #[must_use]
    pub fn devices(&self) -> &[String] {
        &self.devices
    }

    /// Returns the network namespace of the switch.
    #[must_use]
    pub fn switch(&self) -> BorrowedFd<'_> {
        self.switch.descriptors().1
    }

    /// Returns whether the kernel is known to have no macvlan devices.
    #[must_use]
    pub fn lacks_macvlan(&self) -> bool {
        self.namespaces.netlink(SWITCH).is_ok_and(|netlink| netlink.lacks("macvlan"))
    }

    /// Starts to carry the packets of containers. Each device has the subnet with the same index. The namespace of every
    /// node is that of [`PROBES`].
    ///
    /// # Errors
    /// The addresses do not fit the subnets, the devices were not created, or the kernel refuses a step.
    pub fn start(
        self,
        subnets: &[Subnet],
        containers: &[Container],
        base: NetworkPlan,
    ) -> io::Result<PacketNetwork> {
        let Self { mut namespaces, .. } = self;
        let table = address_table(subnets, containers).map_err(io::Error::other)?;
        let switch = namespaces.netlink(SWITCH)?;
        for number in 0..subnets.len() {
            switch.bring_up_silently(&devices::name(Port::Uplink(number)))?;
        }
        let names = OWN_HOSTS.map(|(host, name)| (host, name.to_owned()));
        let failed = |error: NamespaceError| io::Error::other(error.reason());
        devices::connect(&namespaces, &table).map_err(failed)?;
        namespaces.name_hosts(names.into(), &host_names(&table, containers));
        namespaces.share(PROBES, &table.nodes);
        PacketNetwork::run(namespaces, table, base, None).map_err(failed)
    }
}

/// Creates the uplinks between this thread's network namespace and that of a switch. That needs the capability
/// `NET_ADMIN`, so it may have to happen in another process.
///
/// # Errors
/// The kernel refuses it. The kind is [`io::ErrorKind::PermissionDenied`] if the capability is missing.
pub fn add_uplinks(switch: BorrowedFd<'_>, devices: &[String]) -> io::Result<()> {
    let machine = std::fs::File::open("/proc/thread-self/ns/net")?;
    Ok(add_pairs(&Netlink::here()?, machine.as_fd(), switch, devices)?)
}

/// Creates a veth pair for each of `devices`, and brings up its end in the namespace of the machine.
fn add_pairs(
    netlink: &Netlink,
    machine: BorrowedFd<'_>,
    switch: BorrowedFd<'_>,
    devices: &[String],
) -> nix::Result<()> {
    for (number, name) in devices.iter().enumerate() {
        let port = Port::Uplink(number);
        let index = devices::index(port);
        let near = devices::name(port);
        let near = Device { index, name: &near, mtu: MTU, namespace: switch };
        // With the index 0, the kernel chooses a free index.
        let parent = Device { index: 0, name, mtu: MTU, namespace: machine };
        netlink.add_pair(&near, &parent, MACHINE)?;
        netlink.bring_up_silently(name)?;
    }
    Ok(())
}

/// Lists the containers, and gives our own hosts the highest free addresses of each subnet. Engines begin with the
/// lowest.
fn address_table(subnets: &[Subnet], containers: &[Container]) -> Result<Table, String> {
    let mut interfaces = BTreeMap::new();
    for Container { host, addresses } in containers {
        for (address, _) in addresses {
            let number = subnets.iter().position(|subnet| subnet.contains(*address));
            let number = number.ok_or_else(|| format!("no network has the address {address}"))?;
            let interface =
                Interface { host: *host, subnet: subnets[number], port: Port::Uplink(number) };
            if interfaces.insert(*address, interface).is_some() {
                return Err(format!("two containers have the address {address}"));
            }
        }
    }

    for &subnet in subnets {
        for (host, _) in OWN_HOSTS {
            let free = subnet.addresses().rfind(|address| !interfaces.contains_key(address));
            let free = free.ok_or_else(|| {
                format!("the subnet {subnet} must have two free addresses for clients and probes; make it larger")
            })?;
            interfaces.insert(free, Interface { host, subnet, port: Port::Host(host) });
        }
    }

    let hosts: BTreeSet<NodeId> = containers.iter().map(|container| container.host).collect();
    let nodes = hosts.into_iter().filter(|host| ![CLIENTS, SERVICES].contains(host)).collect();
    Ok(Table { nodes, interfaces, spread: None })
}

/// Returns the names that our own hosts resolve, with their addresses. The names of the containers come first. Each
/// node and each of our hosts then adds its usual name, unless that is taken.
fn host_names(table: &Table, containers: &[Container]) -> Vec<(Ipv4Addr, String)> {
    let fits_hosts_file = |name: &&String| !name.contains(|c: char| c.is_whitespace() || c == '#');
    let mut all: Vec<(Ipv4Addr, String)> = Vec::new();
    for (address, names) in containers.iter().flat_map(|container| &container.addresses) {
        all.extend(names.iter().filter(fits_hosts_file).map(|name| (*address, name.clone())));
    }

    let mut add_unless_taken = |address: Ipv4Addr, name: String| {
        if all.iter().all(|(_, taken)| *taken != name) {
            all.push((address, name));
        }
    };
    for Container { host, addresses } in containers {
        if table.nodes.contains(host)
            && let Some((address, _)) = addresses.first()
        {
            add_unless_taken(*address, host.to_string());
        }
    }

    for (host, name) in OWN_HOSTS {
        if let Some((address, _)) = table.behind(Port::Host(host)).next() {
            add_unless_taken(address, name.to_owned());
        }
    }
    all
}
