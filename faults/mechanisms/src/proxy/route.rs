//! The network in which the proxy creates a socket, and the route from a port to its target.

use super::proxy_socket::SEND_BUFFER_BYTES;
use crate::netns::NodeNamespace;
use history::NodeId;
use nix::sys::socket::{
    AddressFamily, SockFlag, SockType, SockaddrIn, bind, setsockopt, socket, sockopt,
};
use std::io;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::os::fd::{AsRawFd, OwnedFd};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::timeout;

use super::shared::Shared;

/// Time limit for connecting to a target. On loopback, the kernel accepts connections at once until
/// the accept queue is full, even if the process is stopped.
const DIAL_LIMIT: Duration = Duration::from_secs(5);

/// The network in which a socket is created. Afterwards, all sockets are used in the same way.
#[derive(Clone, Debug)]
pub(super) enum SocketNetwork {
    /// The network of this process.
    Here,
    /// The namespace of a node.
    Namespace(Arc<NodeNamespace>),
}

impl SocketNetwork {
    /// Creates an unbound, non-blocking TCP socket.
    pub(super) fn stream_socket(&self) -> io::Result<OwnedFd> {
        match self {
            Self::Here => {
                let flags = SockFlag::SOCK_NONBLOCK | SockFlag::SOCK_CLOEXEC;
                Ok(socket(AddressFamily::Inet, SockType::Stream, flags, None)?)
            }
            Self::Namespace(namespace) => namespace.stream_socket(),
        }
    }
}

/// Which address of a node the proxy connects to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TargetAddress {
    /// The address for peers, as set after the node's last start.
    Peers,
    /// The address for clients, as set after the node's last start.
    Clients,
    /// A fixed address, with the port that the caller dialled.
    Fixed(SocketAddrV4),
}

/// How the proxy reaches the target of a port.
#[derive(Clone, Debug)]
pub(super) struct Route {
    pub(super) address_kind: TargetAddress,
    /// The network from which the proxy connects.
    pub(super) network: SocketNetwork,
    /// The source address of the connection. If it is `None`, the kernel chooses one.
    pub(super) source: Option<Ipv4Addr>,
}

impl Route {
    /// Connects to `node`; `None` if the node is down or does not answer.
    pub(super) async fn dial(&self, node: NodeId, shared: &Shared) -> Option<TcpStream> {
        let upstream = shared.upstream(node)?;
        let address = match self.address_kind {
            TargetAddress::Peers => upstream.peer,
            TargetAddress::Clients => upstream.client,
            TargetAddress::Fixed(address) => address.into(),
        };
        let socket = self.socket(address).ok()?;
        // Set the size before connecting, so that the kernel never uses a larger buffer.
        let _ = socket.set_send_buffer_size(u32::try_from(SEND_BUFFER_BYTES).unwrap_or(u32::MAX));
        timeout(DIAL_LIMIT, socket.connect(address)).await.ok()?.ok()
    }

    fn socket(&self, to: SocketAddr) -> io::Result<TcpSocket> {
        if to.is_ipv6() {
            return TcpSocket::new_v6();
        }
        let socket = self.network.stream_socket()?;
        if let Some(source) = self.source {
            // Let `connect` choose the source port, so that connections to different nodes may
            // share a source port.
            setsockopt(&socket, sockopt::IpBindAddressNoPort, &true)?;
            bind(socket.as_raw_fd(), &SockaddrIn::from(SocketAddrV4::new(source, 0)))?;
        }
        Ok(TcpSocket::from_std_stream(socket.into()))
    }
}
