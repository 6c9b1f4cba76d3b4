//! Connects each of our own hosts to the switch by a veth pair.
//!
//! The host's end is called `eth0`. The other end lies in the namespace of the switch, which has no address and no
//! route, so only the switch's socket can pass a frame on. The hosts use no ARP: the switch goes by IP address and
//! fills in the receiver's hardware address.

use super::DEVICE_NAME;
use super::ethernet::{Devices, mac_of};
use super::frame::Mac;
use super::parts::trunk;
use super::socket::{PacketSocket, SLOT_BYTES};
use super::table::{Port, Table};
use crate::netns::{Device, LOOPBACK, NamespaceError, NamespaceHandle, Namespaces, address};
use history::NodeId;
use nix::libc::IFF_NOARP;
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

/// The namespace of the switch. No host has its address.
pub(super) const SWITCH: NodeId = NodeId(0xff02);
/// The largest packet. It fits into a slot of the ring, and is large enough for fast bulk transfers.
pub(super) const MTU: u32 = SLOT_BYTES as u32 - 192;
/// The index of a host's device. Some kernels put tunnel devices into every namespace, which take the lowest numbers.
const HOST_DEVICE: u32 = 100;
/// The index of the switch's device for host 0, and that of its first uplink.
const FIRST_HOST: u32 = 1000;
const FIRST_UPLINK: u32 = 100_000;

/// Connects every host that has a namespace, and gives it its addresses.
pub(super) fn connect(namespaces: &Namespaces, table: &Table) -> Result<(), NamespaceError> {
    let own = table.interfaces.values().filter(|interface| matches!(interface.port, Port::Host(_)));
    let hosts = BTreeSet::from_iter(own.map(|interface| interface.host));
    hosts.into_iter().try_for_each(|host| connect_host(namespaces, table, host))
}

/// Connects the new namespace of a host in place of its old one.
pub(super) fn reconnect(
    namespaces: &Namespaces,
    table: &Table,
    host: NodeId,
) -> Result<(), NamespaceError> {
    match namespaces.netlink(SWITCH)?.delete(index(Port::Host(host))) {
        // The device may have ended with the old namespace.
        Ok(()) | Err(nix::Error::ENODEV) => connect_host(namespaces, table, host),
        Err(why) => Err(NamespaceError::Forbidden { what: "deleting a veth device", why }),
    }
}

/// Creates the veth pair of a host, and gives the host its addresses and its default route.
fn connect_host(
    namespaces: &Namespaces,
    table: &Table,
    host: NodeId,
) -> Result<(), NamespaceError> {
    let switch_netlink = namespaces.netlink(SWITCH)?;
    let switch_handle = handle(namespaces, SWITCH)?;
    let mtu = if table.spread.is_some() { trunk::MTU } else { MTU };
    let host_netlink = namespaces.netlink(host)?;
    let host_handle = handle(namespaces, host)?;

    let port = Port::Host(host);
    let (_, switch_namespace) = switch_handle.descriptors();
    let (_, host_namespace) = host_handle.descriptors();
    let switch_end =
        Device { index: index(port), name: &name(port), mtu, namespace: switch_namespace };
    let host_end = Device { index: HOST_DEVICE, name: DEVICE_NAME, mtu, namespace: host_namespace };

    let set_up = || {
        switch_netlink.add_pair(&switch_end, &host_end, mac_of(address(host)))?;
        switch_netlink.bring_up(switch_end.index, IFF_NOARP)?;
        host_netlink.bring_up(LOOPBACK, 0)?;
        host_netlink.bring_up(HOST_DEVICE, IFF_NOARP)?;
        for (ip, subnet) in table.behind(port) {
            host_netlink.add_address(HOST_DEVICE, ip, subnet.prefix)?;
        }
        host_netlink.add_default_route(HOST_DEVICE)
    };
    set_up().map_err(|why| NamespaceError::Forbidden { what: "creating a veth device", why })
}

pub(super) fn handle(namespaces: &Namespaces, host: NodeId) -> io::Result<NamespaceHandle> {
    Ok(namespaces.handle(host).ok_or(io::ErrorKind::NotFound)?)
}

/// Returns the port that a device of the switch is.
pub(super) fn port(device: u32) -> Option<Port> {
    if let Some(number) = device.checked_sub(FIRST_UPLINK) {
        return Some(Port::Uplink(number as usize));
    }
    Some(Port::Host(NodeId(device.checked_sub(FIRST_HOST)?.try_into().ok()?)))
}

/// Returns the index of a port's device in the namespace of the switch. The trunk is no device, and gets an index that
/// none has.
pub(super) fn index(port: Port) -> u32 {
    match port {
        Port::Host(host) => FIRST_HOST + u32::from(host.0),
        Port::Uplink(number) => FIRST_UPLINK + number as u32,
        Port::Trunk(_) => 0,
    }
}

/// Returns the name of a port's device.
pub(super) fn name(port: Port) -> String {
    format!("port{}", index(port))
}

impl Devices for Arc<PacketSocket> {
    fn send(&mut self, port: Port, mac: Mac, frame: &[u8]) -> bool {
        PacketSocket::send(self, index(port), mac, frame).is_ok()
    }
}
