//! Sets up the loopback device of a new network namespace with the addresses of the nodes.
//!
//! The setup takes two kinds of rtnetlink messages. They are encoded by hand, because the sending process must not
//! allocate. Nothing in this module allocates.

use nix::errno::Errno;
use nix::libc;
use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, recv, send, socket,
};
use std::net::Ipv4Addr;
use std::os::fd::{AsRawFd, OwnedFd};

/// The index of the loopback device, which is the only device in a new namespace.
const DEVICE: [u8; 4] = 1_u32.to_ne_bytes();
/// The size of a message header: length, kind, flags, sequence number and sender.
const HEADER_BYTES: usize = 16;

/// Brings up the loopback device of the current namespace and adds these addresses, each as a `/32`.
pub(super) fn prepare(addresses: &[Ipv4Addr]) -> nix::Result<()> {
    let flags = SockFlag::SOCK_CLOEXEC;
    let kernel = socket(AddressFamily::Netlink, SockType::Raw, flags, SockProtocol::NetlinkRoute)?;
    ask(&kernel, &activate_message())?;
    for &address in addresses {
        ask(&kernel, &add_address_message(address))?;
    }
    Ok(())
}

/// Sends a message and reads the reply, which is available as soon as `send` returns.
fn ask(kernel: &OwnedFd, message: &[u8]) -> nix::Result<()> {
    send(kernel.as_raw_fd(), message, MsgFlags::empty())?;
    let mut answer = [0_u8; 128];
    let bytes = recv(kernel.as_raw_fd(), &mut answer, MsgFlags::MSG_DONTWAIT)?;
    let error = answer[..bytes].get(HEADER_BYTES..HEADER_BYTES + 4);
    let error: [u8; 4] = error.and_then(|error| error.try_into().ok()).ok_or(Errno::EPROTO)?;
    match i32::from_ne_bytes(error) {
        0 => Ok(()),
        error => Err(Errno::from_raw(-error)),
    }
}

/// Returns an `RTM_NEWLINK` message that brings the device up (`IFF_UP`).
fn activate_message() -> [u8; HEADER_BYTES + 16] {
    let mut message = [0; HEADER_BYTES + 16];
    write_header(&mut message, libc::RTM_NEWLINK, 0);
    // The family and the device type stay 0. The next fields are the device, its flags, and the
    // mask of flags to change.
    let up = (libc::IFF_UP as u32).to_ne_bytes();
    message[20..24].copy_from_slice(&DEVICE);
    message[24..28].copy_from_slice(&up);
    message[28..32].copy_from_slice(&up);
    message
}

/// Returns an `RTM_NEWADDR` message for an address with host scope.
fn add_address_message(address: Ipv4Addr) -> [u8; HEADER_BYTES + 24] {
    let mut message = [0; HEADER_BYTES + 24];
    write_header(&mut message, libc::RTM_NEWADDR, libc::NLM_F_CREATE | libc::NLM_F_EXCL);
    message[16..20].copy_from_slice(&[libc::AF_INET as u8, 32, 0, libc::RT_SCOPE_HOST]);
    message[20..24].copy_from_slice(&DEVICE);
    for (at, kind) in [(24, libc::IFA_LOCAL), (32, libc::IFA_ADDRESS)] {
        message[at..at + 2].copy_from_slice(&8_u16.to_ne_bytes());
        message[at + 2..at + 4].copy_from_slice(&kind.to_ne_bytes());
        message[at + 4..at + 8].copy_from_slice(&address.octets());
    }
    message
}

fn write_header(message: &mut [u8], kind: u16, flags: libc::c_int) {
    let length = message.len() as u32;
    let flags = (flags | libc::NLM_F_REQUEST | libc::NLM_F_ACK) as u16;
    message[..4].copy_from_slice(&length.to_ne_bytes());
    message[4..6].copy_from_slice(&kind.to_ne_bytes());
    message[6..8].copy_from_slice(&flags.to_ne_bytes());
}
