//! Configures the devices, addresses and routes of one network namespace, by rtnetlink messages.

use nix::errno::Errno;
use nix::libc;
use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, recv, send, socket,
};
use std::net::Ipv4Addr;
use std::os::fd::{AsRawFd, BorrowedFd, OwnedFd};

/// The index of the loopback device, in every namespace.
pub(crate) const LOOPBACK: u32 = 1;
/// The size of a message header: length, kind, flags, sequence number and sender.
const HEADER_BYTES: usize = 16;
/// The attribute that describes the second end of a veth pair.
const VETH_INFO_PEER: u16 = 1;
/// The attribute that says how a device gets its IPv6 link-local address, and the value for not at all.
const IFLA_INET6_ADDR_GEN_MODE: u16 = 8;
const IN6_ADDR_GEN_MODE_NONE: u8 = 1;
const CREATE: libc::c_int = libc::NLM_F_CREATE | libc::NLM_F_EXCL;

/// One end of a veth pair.
pub(crate) struct Device<'a> {
    /// If 0, the kernel chooses one.
    pub(crate) index: u32,
    pub(crate) name: &'a str,
    pub(crate) mtu: u32,
    pub(crate) namespace: BorrowedFd<'a>,
}

/// An rtnetlink socket. Its requests act on the namespace in which it was created.
pub(crate) struct Netlink(pub(super) OwnedFd);

impl Netlink {
    /// Opens a socket for the namespace of this thread.
    pub(crate) fn here() -> nix::Result<Self> {
        let flags = SockFlag::SOCK_CLOEXEC;
        socket(AddressFamily::Netlink, SockType::Raw, flags, SockProtocol::NetlinkRoute).map(Self)
    }

    /// Returns whether the kernel has no devices of this kind. Nothing is created, because the request is incomplete.
    pub(crate) fn lacks(&self, kind: &str) -> bool {
        let kind = attribute(libc::IFLA_INFO_KIND, kind.as_bytes());
        let body = [link_header(0, 0), attribute(libc::IFLA_LINKINFO, &kind)];
        self.request(libc::RTM_NEWLINK, CREATE, &body.concat()) == Err(Errno::EOPNOTSUPP)
    }

    /// Brings up a device that gets no IPv6 address and takes no part in ARP.
    pub(crate) fn bring_up_silently(&self, device: &str) -> nix::Result<()> {
        let mode = attribute(IFLA_INET6_ADDR_GEN_MODE, &[IN6_ADDR_GEN_MODE_NONE]);
        let ipv6 = attribute(libc::IFLA_AF_SPEC, &attribute(libc::AF_INET6 as u16, &mode));
        let body = [link_header(0, 0), name(device), ipv6];
        match self.request(libc::RTM_NEWLINK, 0, &body.concat()) {
            // The kernel has no IPv6.
            Ok(()) | Err(Errno::EAFNOSUPPORT) => {}
            failed => return failed,
        }
        let body = [link_header(0, libc::IFF_UP | libc::IFF_NOARP), name(device)];
        self.request(libc::RTM_NEWLINK, 0, &body.concat())
    }

    /// Brings a device up, and sets further `flags` of it.
    pub(crate) fn bring_up(&self, device: u32, flags: libc::c_int) -> nix::Result<()> {
        self.request(libc::RTM_NEWLINK, 0, &link_header(device, libc::IFF_UP | flags))
    }

    /// Adds an address to a device. A single address is local to the host; a longer network gets a broadcast address.
    pub(crate) fn add_address(
        &self,
        device: u32,
        address: Ipv4Addr,
        prefix: u8,
    ) -> nix::Result<()> {
        let scope = if prefix == 32 { libc::RT_SCOPE_HOST } else { libc::RT_SCOPE_UNIVERSE };
        // An `ifaddrmsg`: family, prefix length, flags, scope and device.
        let mut body = vec![libc::AF_INET as u8, prefix, 0, scope];
        body.extend(device.to_ne_bytes());
        body.extend(attribute(libc::IFA_LOCAL, &address.octets()));
        body.extend(attribute(libc::IFA_ADDRESS, &address.octets()));
        if prefix < 32 {
            let broadcast = address.to_bits() | u32::MAX >> prefix;
            body.extend(attribute(libc::IFA_BROADCAST, &broadcast.to_be_bytes()));
        }
        self.request(libc::RTM_NEWADDR, CREATE, &body)
    }

    /// Sends all packets without another route through this device.
    pub(crate) fn add_default_route(&self, device: u32) -> nix::Result<()> {
        // An `rtmsg`: family, two prefix lengths and type of service; table, origin, scope and type; flags.
        let mut body = vec![libc::AF_INET as u8, 0, 0, 0];
        body.extend([
            libc::RT_TABLE_MAIN,
            libc::RTPROT_BOOT,
            libc::RT_SCOPE_LINK,
            libc::RTN_UNICAST,
        ]);
        body.extend([0; 4]);
        body.extend(attribute(libc::RTA_OIF, &device.to_ne_bytes()));
        self.request(libc::RTM_NEWROUTE, CREATE, &body)
    }

    /// Creates a veth pair. The `far` end has the hardware address `mac`, and never sends more than its MTU in one
    /// frame.
    pub(crate) fn add_pair(
        &self,
        near: &Device<'_>,
        far: &Device<'_>,
        mac: [u8; 6],
    ) -> nix::Result<()> {
        let peer = [
            far.describe(),
            attribute(libc::IFLA_ADDRESS, &mac),
            attribute(libc::IFLA_GSO_MAX_SEGS, &1_u32.to_ne_bytes()),
        ];
        let kind = [
            attribute(libc::IFLA_INFO_KIND, b"veth"),
            attribute(libc::IFLA_INFO_DATA, &attribute(VETH_INFO_PEER, &peer.concat())),
        ];
        let body = [near.describe(), attribute(libc::IFLA_LINKINFO, &kind.concat())];
        self.request(libc::RTM_NEWLINK, CREATE, &body.concat())
    }

    /// Creates `device` as a macvlan device in `vepa` mode, as a container engine does.
    #[cfg(test)]
    pub(crate) fn add_macvlan(&self, device: &Device<'_>, parent: u32) -> nix::Result<()> {
        const IFLA_MACVLAN_MODE: u16 = 1;
        const VEPA: u32 = 2;
        let kind = [
            attribute(libc::IFLA_INFO_KIND, b"macvlan"),
            attribute(libc::IFLA_INFO_DATA, &attribute(IFLA_MACVLAN_MODE, &VEPA.to_ne_bytes())),
        ];
        let parent = attribute(libc::IFLA_LINK, &parent.to_ne_bytes());
        let body = [device.describe(), parent, attribute(libc::IFLA_LINKINFO, &kind.concat())];
        self.request(libc::RTM_NEWLINK, CREATE, &body.concat())
    }

    /// Deletes a device, and the other end of a veth pair with it.
    pub(crate) fn delete(&self, device: u32) -> nix::Result<()> {
        self.request(libc::RTM_DELLINK, 0, &link_header(device, 0))
    }

    /// Sends a message and reads the reply, which is available as soon as `send` returns.
    fn request(&self, kind: u16, flags: libc::c_int, body: &[u8]) -> nix::Result<()> {
        let flags = (flags | libc::NLM_F_REQUEST | libc::NLM_F_ACK) as u16;
        let length = (HEADER_BYTES + body.len()) as u32;
        // An `nlmsghdr`: length, type and flags, then zeros for the sequence number and the port.
        let header =
            [&length.to_ne_bytes()[..], &kind.to_ne_bytes(), &flags.to_ne_bytes(), &[0; 8]];
        send(self.0.as_raw_fd(), &[&header.concat(), body].concat(), MsgFlags::empty())?;
        let mut answer = [0_u8; 128];
        let bytes = recv(self.0.as_raw_fd(), &mut answer, MsgFlags::MSG_DONTWAIT)?;
        // The header of the reply is followed by 0, or by a negated error number.
        let error = answer[..bytes].get(HEADER_BYTES..HEADER_BYTES + 4);
        let error: [u8; 4] = error.and_then(|error| error.try_into().ok()).ok_or(Errno::EPROTO)?;
        match i32::from_ne_bytes(error) {
            0 => Ok(()),
            error => Err(Errno::from_raw(-error)),
        }
    }
}

impl Device<'_> {
    fn describe(&self) -> Vec<u8> {
        let mtu = attribute(libc::IFLA_MTU, &self.mtu.to_ne_bytes());
        let namespace = attribute(libc::IFLA_NET_NS_FD, &self.namespace.as_raw_fd().to_ne_bytes());
        [link_header(self.index, 0), name(self.name), mtu, namespace].concat()
    }
}

fn name(device: &str) -> Vec<u8> {
    attribute(libc::IFLA_IFNAME, format!("{device}\0").as_bytes())
}

/// Returns an `ifinfomsg` that sets these flags of a device: family and type, index, flags, and the mask of flags.
fn link_header(device: u32, flags: libc::c_int) -> Vec<u8> {
    [[0; 4], device.to_ne_bytes(), flags.to_ne_bytes(), flags.to_ne_bytes()].concat()
}

/// Returns an `rtattr`: two bytes each of length and kind, then the value, padded to four bytes.
fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let length = (4 + value.len()) as u16;
    let mut bytes = [&length.to_ne_bytes()[..], &kind.to_ne_bytes(), value].concat();
    bytes.resize(bytes.len().next_multiple_of(4), 0);
    bytes
}
