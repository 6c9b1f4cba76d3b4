//! Asks the kernel which socket is at one end of a connection, over netlink (`sock_diag`,
//! linux/inet_diag.h).
//!
//! This takes one request of 72 bytes and one answer. The kernel uses its hash table, so the cost
//! does not grow with the number of sockets. The structs are encoded and decoded by hand. A request
//! with IPv4 addresses also finds an IPv6 socket that is connected over IPv4; the answer then has
//! IPv6 addresses.
//!
//! If there is no such connection, the kernel returns a socket that *listens* on the address. An
//! answer therefore counts only if both addresses match the request.

use nix::errno::Errno;
use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, recv, send, setsockopt, socket,
    sockopt,
};
use nix::sys::time::{TimeVal, TimeValLike};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4};
use std::os::fd::{AsRawFd, OwnedFd};

/// The timeout for an answer, in milliseconds. The kernel normally answers before `send` returns.
const LIMIT_MS: i64 = 1000;
/// The maximum number of messages to read per request. Late answers to earlier requests are
/// skipped.
const MAX_STALE: usize = 8;

const HEADER_BYTES: usize = 16;
/// The sizes of `struct inet_diag_req_v2` and `struct inet_diag_msg`.
const REQUEST_BYTES: usize = 56;
const ANSWER_BYTES: usize = 72;
/// The offset of the inode in `struct inet_diag_msg`.
const INODE_OFFSET: usize = 68;

/// The message type of a request for a socket, and of its answer.
const SOCK_DIAG_BY_FAMILY: u16 = 20;
/// The message type of an error.
const NLMSG_ERROR: u16 = 2;
/// The flag that marks a message as a request.
const NLM_F_REQUEST: u16 = 1;
/// The wildcard cookie, which matches any socket: `INET_DIAG_NOCOOKIE` in both words.
const NO_COOKIE: [u8; 8] = [0xff; 8];

/// A netlink socket for requests to the kernel.
#[derive(Debug)]
pub(super) struct SockDiag {
    socket: OwnedFd,
    sequence: u32,
}

impl SockDiag {
    /// Opens the netlink socket.
    ///
    /// # Errors
    /// The kernel does not support this protocol, or this process may not use it.
    pub(super) fn open() -> io::Result<Self> {
        let socket = socket(
            AddressFamily::Netlink,
            SockType::Datagram,
            SockFlag::SOCK_CLOEXEC,
            SockProtocol::NetlinkSockDiag,
        )?;
        setsockopt(&socket, sockopt::ReceiveTimeout, &TimeVal::milliseconds(LIMIT_MS))?;
        Ok(Self { socket, sequence: 0 })
    }

    /// Returns the inode of the socket that connects `local` to `remote`. Returns `None` if there
    /// is no such socket, or if no process holds it any more.
    ///
    /// # Errors
    /// The kernel refuses the request, or its answer is invalid.
    pub(super) fn inode(
        &mut self,
        local: SocketAddrV4,
        remote: SocketAddrV4,
    ) -> io::Result<Option<u64>> {
        self.sequence = self.sequence.wrapping_add(1);
        let request = request(self.sequence, local, remote);
        send(self.socket.as_raw_fd(), &request, MsgFlags::empty())?;
        let mut answer = [0; 4096];
        for _ in 0..MAX_STALE {
            let bytes = recv(self.socket.as_raw_fd(), &mut answer, MsgFlags::empty())?;
            let socket = match parse(&answer[..bytes], self.sequence)? {
                ParsedReply::Stale => continue,
                ParsedReply::NoSocket => return Ok(None),
                ParsedReply::Socket(socket) => socket,
            };
            // If the connection is gone, the kernel may answer with a socket that listens at `local`.
            let has_same_ends = socket.ends == [SocketAddr::from(local), SocketAddr::from(remote)];
            let is_held = socket.inode != 0;
            return Ok((has_same_ends && is_held).then_some(socket.inode));
        }
        Err(invalid("the reply does not match the request"))
    }
}

/// Encodes a netlink header and a `struct inet_diag_req_v2` that asks for one TCP connection.
fn request(sequence: u32, local: SocketAddrV4, remote: SocketAddrV4) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(HEADER_BYTES + REQUEST_BYTES);
    let length = (HEADER_BYTES + REQUEST_BYTES) as u32;
    bytes.extend(length.to_ne_bytes());
    bytes.extend(SOCK_DIAG_BY_FAMILY.to_ne_bytes());
    bytes.extend(NLM_F_REQUEST.to_ne_bytes());
    bytes.extend(sequence.to_ne_bytes());
    let sender_port_id = 0_u32;
    bytes.extend(sender_port_id.to_ne_bytes());

    // Address family, protocol, extensions and padding, followed by a mask that selects every
    // state.
    let [family, protocol] = [libc::AF_INET, libc::IPPROTO_TCP].map(|n| n as u8);
    bytes.extend([family, protocol, 0, 0]);
    bytes.extend(u32::MAX.to_ne_bytes());

    bytes.extend(local.port().to_be_bytes());
    bytes.extend(remote.port().to_be_bytes());
    for address in [local.ip(), remote.ip()] {
        bytes.extend(address.octets());
        // The field has the size of an IPv6 address.
        bytes.extend([0; 12]);
    }
    // The value 0 stands for any network device.
    bytes.extend(0_u32.to_ne_bytes());
    bytes.extend(NO_COOKIE);
    bytes
}

/// The kernel's answer about one socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct SocketReply {
    ends: [SocketAddr; 2],
    inode: u64,
}

/// What a netlink message says about the requested socket.
#[derive(Debug, PartialEq, Eq)]
enum ParsedReply {
    /// The message answers another request.
    Stale,
    NoSocket,
    Socket(SocketReply),
}

/// Parses a netlink message that should answer the request with the number `sequence`.
fn parse(message: &[u8], sequence: u32) -> io::Result<ParsedReply> {
    let u32_at = |at: usize| Some(u32::from_ne_bytes(message.get(at..at + 4)?.try_into().ok()?));
    let u16_at = |at: usize| Some(u16::from_ne_bytes(message.get(at..at + 2)?.try_into().ok()?));
    let truncated = || invalid("truncated header");
    // The offsets are those of `struct nlmsghdr`.
    let length = u32_at(0).ok_or_else(truncated)? as usize;
    let kind = u16_at(4).ok_or_else(truncated)?;
    let answered_sequence = u32_at(8).ok_or_else(truncated)?;
    if answered_sequence != sequence {
        return Ok(ParsedReply::Stale);
    }
    if !(HEADER_BYTES..=message.len()).contains(&length) {
        return Err(invalid("wrong message length"));
    }
    let body = &message[HEADER_BYTES..length];
    match kind {
        NLMSG_ERROR => parse_error(body),
        SOCK_DIAG_BY_FAMILY => parse_socket(body)
            .map(ParsedReply::Socket)
            .ok_or_else(|| invalid("truncated socket record")),
        _ => Err(invalid("unexpected message type")),
    }
}

/// Parses the body of an error message, which begins with a negated errno. `ENOENT` is an answer: there is no socket.
fn parse_error(body: &[u8]) -> io::Result<ParsedReply> {
    let negated_errno = body.first_chunk::<4>().copied().map(i32::from_ne_bytes);
    match negated_errno {
        Some(code) if code == -(Errno::ENOENT as i32) => Ok(ParsedReply::NoSocket),
        Some(code) if code < 0 => Err(io::Error::from_raw_os_error(code.wrapping_neg())),
        _ => Err(invalid("invalid error code")),
    }
}

/// Parses `struct inet_diag_msg`: four bytes, then the ports, two addresses of 16 bytes each, the
/// device, the cookie, four words and the inode.
fn parse_socket(body: &[u8]) -> Option<SocketReply> {
    if body.len() < ANSWER_BYTES {
        return None;
    }
    let port = |at: usize| Some(u16::from_be_bytes(body.get(at..at + 2)?.try_into().ok()?));
    let address = |at: usize| {
        let octets: [u8; 16] = body.get(at..at + 16)?.try_into().ok()?;
        let [a, b, c, d, ..] = octets;
        match i32::from(body[0]) {
            libc::AF_INET => Some(IpAddr::from(Ipv4Addr::new(a, b, c, d))),
            libc::AF_INET6 => Some(Ipv6Addr::from(octets).to_canonical()),
            _ => None,
        }
    };
    const LOCAL_PORT_OFFSET: usize = 4;
    const REMOTE_PORT_OFFSET: usize = 6;
    const LOCAL_ADDRESS_OFFSET: usize = 8;
    const REMOTE_ADDRESS_OFFSET: usize = 24;
    let local = SocketAddr::new(address(LOCAL_ADDRESS_OFFSET)?, port(LOCAL_PORT_OFFSET)?);
    let remote = SocketAddr::new(address(REMOTE_ADDRESS_OFFSET)?, port(REMOTE_PORT_OFFSET)?);
    let inode = body.get(INODE_OFFSET..INODE_OFFSET + 4)?.try_into().ok()?;
    Some(SocketReply { ends: [local, remote], inode: u32::from_ne_bytes(inode).into() })
}

fn invalid(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("sock_diag: {what}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use nix::sys::socket::{Backlog, SockaddrIn6, bind, connect, getsockname, listen};
    use nix::sys::stat::fstat;
    use std::net::{SocketAddrV6, TcpListener, TcpStream};

    fn v4(address: io::Result<SocketAddr>) -> SocketAddrV4 {
        match address.unwrap() {
            SocketAddr::V4(address) => address,
            SocketAddr::V6(address) => panic!("{address}"),
        }
    }

    fn inode(socket: &impl std::os::fd::AsFd) -> u64 {
        fstat(socket).unwrap().st_ino
    }

    /// Returns a message as the kernel would write it.
    fn message(kind: u16, sequence: u32, body: &[u8]) -> Vec<u8> {
        let mut bytes = ((HEADER_BYTES + body.len()) as u32).to_ne_bytes().to_vec();
        bytes.extend(kind.to_ne_bytes());
        bytes.extend([0; 2]);
        bytes.extend(sequence.to_ne_bytes());
        bytes.extend([0; 4]);
        bytes.extend(body);
        bytes
    }

    fn body() -> Vec<u8> {
        let mut body = vec![2, 1, 0, 0, 0x9c, 0x40, 0x09, 0x4c];
        body.extend([127, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0]);
        body.extend([127, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0]);
        body.resize(INODE_OFFSET, 0);
        body.extend(77_u32.to_ne_bytes());
        body
    }

    #[test]
    fn an_answer_is_read_whole_or_not_at_all() {
        let whole = message(SOCK_DIAG_BY_FAMILY, 5, &body());
        let ends = ["127.0.0.2:40000", "127.0.0.1:2380"].map(|end| end.parse().unwrap());
        assert_eq!(parse(&whole, 5).unwrap(), ParsedReply::Socket(SocketReply { ends, inode: 77 }));
        assert_eq!(parse(&whole, 6).unwrap(), ParsedReply::Stale, "of another question");
        for length in 0..whole.len() {
            assert!(parse(&whole[..length], 5).is_err(), "{length} bytes");
        }

        // The length in the header is wrong.
        for length in [0, 15, 16, 87, 89] {
            let mut other = whole.clone();
            other[..4].copy_from_slice(&u32::to_ne_bytes(length));
            assert!(parse(&other, 5).is_err(), "it says {length}");
        }

        let mut other = whole.clone();
        other[HEADER_BYTES] = 1;
        assert!(parse(&other, 5).is_err(), "of another family");
        assert!(parse(&message(3, 5, &body()), 5).is_err(), "the end of a list");
    }

    #[test]
    fn an_error_is_an_error_but_for_one() {
        let refused = |code: i32| parse(&message(NLMSG_ERROR, 1, &code.to_ne_bytes()), 1);
        assert_eq!(refused(-(Errno::ENOENT as i32)).unwrap(), ParsedReply::NoSocket);
        let error = refused(-(Errno::EPERM as i32)).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::PermissionDenied);
        assert!(
            refused(0).is_err() && refused(1).is_err() && refused(i32::MIN).is_err(),
            "only ENOENT means that there is no socket"
        );
        assert!(parse(&message(NLMSG_ERROR, 1, &[0, 0]), 1).is_err(), "the error code is cut off");
    }

    #[test]
    fn each_end_of_a_connection_is_its_own_socket() {
        let listener = TcpListener::bind("127.0.0.3:0").unwrap();
        let at = v4(listener.local_addr());
        let caller = TcpStream::connect(at).unwrap();
        let from = v4(caller.local_addr());
        let mut kernel = SockDiag::open().unwrap();

        assert_eq!(kernel.inode(from, at).unwrap(), Some(inode(&caller)));
        assert_eq!(kernel.inode(at, from).unwrap(), None, "nobody has accepted it");

        let (accepted, _) = listener.accept().unwrap();
        assert_eq!(kernel.inode(at, from).unwrap(), Some(inode(&accepted)));

        // The listening socket is not mistaken for a connected one.
        let stranger = SocketAddrV4::new(*from.ip(), from.port() ^ 1);
        assert_eq!(kernel.inode(at, stranger).unwrap(), None);

        drop(caller);
        // A child that another test has just forked may hold a copy of the socket for a moment.
        let is_gone = (0..1_000).any(|_| {
            std::thread::sleep(std::time::Duration::from_millis(10));
            kernel.inode(from, at).unwrap().is_none()
        });
        assert!(is_gone);
    }

    #[test]
    fn a_caller_that_speaks_ipv6_is_found_too() {
        let listener = TcpListener::bind("127.0.0.3:0").unwrap();
        let at = v4(listener.local_addr());
        // Skip the test on machines without IPv6.
        let Ok(caller) =
            socket(AddressFamily::Inet6, SockType::Stream, SockFlag::SOCK_CLOEXEC, None)
        else {
            return;
        };
        let mapped = SocketAddrV6::new(at.ip().to_ipv6_mapped(), at.port(), 0, 0);
        connect(caller.as_raw_fd(), &SockaddrIn6::from(mapped)).unwrap();
        let from: SockaddrIn6 = getsockname(caller.as_raw_fd()).unwrap();
        let from = SocketAddrV4::new(from.ip().to_ipv4_mapped().unwrap(), from.port());
        assert_eq!(SockDiag::open().unwrap().inode(from, at).unwrap(), Some(inode(&caller)));
    }

    #[test]
    fn an_unaccepted_call_has_a_caller() {
        let listener =
            socket(AddressFamily::Inet, SockType::Stream, SockFlag::SOCK_CLOEXEC, None).unwrap();
        let any = SocketAddrV4::new(Ipv4Addr::LOCALHOST, 0);
        bind(listener.as_raw_fd(), &nix::sys::socket::SockaddrIn::from(any)).unwrap();
        listen(&listener, Backlog::MAXCONN).unwrap();
        let at = v4(TcpListener::from(listener.try_clone().unwrap()).local_addr());
        let caller = TcpStream::connect(at).unwrap();
        let from = v4(caller.local_addr());
        assert_eq!(SockDiag::open().unwrap().inode(from, at).unwrap(), Some(inode(&caller)));
    }
}
