//! One network namespace for each node, so that the proxy knows both ends of every connection.
//!
//! If each node advertises *one* address to all its peers, the proxy cannot tell which peer connects to that address.
//! This module therefore gives every node its own network. That network consists only of a loopback device with the
//! addresses of all nodes ([`address`]). Inside a node's namespace, the proxy listens on the addresses of the other
//! nodes. The proxy also connects to a node from inside that node's namespace:
//!
//! ```text
//!  namespace of n1            proxy (one thread,          namespace of n2
//!  n1 ─▶ 10.77.0.2:2380 ─────▶ outside of both) ────────▶ 10.77.0.2:2380, n2 itself
//!        a port of the proxy                  called from 10.77.0.1, as if by n1
//! ```
//!
//! There is no other path between two nodes, because no device connects the namespaces with each other or with the
//! outside. All nodes may have the same configuration.
//!
//! **Implementation.** A socket belongs to the namespace in which it was created, whichever process owns it. A small
//! process, the *holder*, creates the namespaces. Later it creates each socket that the proxy needs in the right
//! namespace, and sends it to the proxy over a socket pair (`SCM_RIGHTS`). Root can create network namespaces directly.
//! For other users, the holder first enters a user namespace that keeps their user and group ids, if the kernel allows
//! it. Nodes enter their namespace through a [`NamespaceHandle`].
//!
//! Invariants:
//! - a socket always belongs to the requested namespace. If the holder does not reply in time, it gets no more
//!   requests, because a late reply could be mistaken for the next one;
//! - the holder exits when its socket pair is closed, which happens when this process ends for any reason. A
//!   parent-death signal would not work, because the kernel regards the *thread* that forked the holder as its parent;
//! - a namespace exists as long as a process or socket is in it, or a [`Namespaces`], a [`NamespaceHandle`] or a proxy
//!   refers to it. Nothing is left behind.
//!
//! Limits: a node cannot listen on `0.0.0.0` at a port that the proxy uses in the node's namespace, because the port is
//! already taken. (A veth pair would solve this.) Only TCP over IPv4 is carried; all other traffic between nodes is
//! lost.

mod holder;
mod loopback;
mod rights;

use crate::disk::namespace::IdMaps;
pub use crate::released::netns::*;
use history::NodeId;
use holder::Holder;
use nix::poll::{PollFd, PollFlags, poll};
use nix::sched::{CloneFlags, setns};
use nix::sys::socket::{SockaddrIn, connect, getsockopt, sockopt};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::sync::{Arc, Mutex};

/// The connect timeout when probing whether a port is open, in milliseconds.
const CONNECT_LIMIT_MS: u8 = 50;

/// What [`probe`] checks for, in a few words.
pub const NEEDS: &str = "network namespaces";
/// What to do if network namespaces are not available.
const HINT: &str = "run as root, or allow user namespaces (user.max_user_namespaces, \
    kernel.apparmor_restrict_unprivileged_userns, the container's seccomp profile), or give each node addresses of its own for its peers";

/// Network namespaces are not available, or no longer available.
#[derive(Debug, thiserror::Error)]
pub enum NamespaceError {
    /// The kernel does not allow network namespaces. The message says what failed, why, and what to do.
    #[error("{what} is not possible here ({why}); {HINT}")]
    Forbidden {
        /// The step that failed.
        what: &'static str,
        /// The error from the kernel.
        why: nix::Error,
    },
    /// The holder process could not be started, or is gone.
    #[error("the process that keeps the network namespaces: {0}")]
    Holder(#[from] io::Error),
}

impl NamespaceError {
    /// Returns the error message without advice.
    #[must_use]
    pub fn reason(&self) -> String {
        match self {
            Self::Forbidden { what, why } => format!("{what} is not possible here ({why})"),
            Self::Holder(_) => self.to_string(),
        }
    }
}

/// Returns the address of a node in every namespace: `10.77.0.7` for node 7.
#[must_use]
pub fn address(node: NodeId) -> Ipv4Addr {
    let [high, low] = node.0.to_be_bytes();
    Ipv4Addr::new(10, 77, high, low)
}

/// Checks whether this machine supports network namespaces, by creating one.
///
/// # Errors
/// Says what is not allowed and what to do about it, as a sentence fragment.
pub fn probe() -> Result<(), String> {
    Namespaces::start(&[NodeId(1)]).map(drop).map_err(|error| error.to_string())
}

/// The network namespaces of a run, one for each node. See the [module](self).
#[derive(Debug)]
pub struct Namespaces {
    namespaces: BTreeMap<NodeId, Arc<NodeNamespace>>,
    user: Option<Arc<OwnedFd>>,
    holder: Arc<Holder>,
}

impl Namespaces {
    /// Creates a namespace with a working loopback device for each of these nodes.
    ///
    /// # Errors
    /// [`NamespaceError::Forbidden`] if the kernel does not allow it; [`NamespaceError::Holder`] if the holder cannot
    /// be started.
    pub fn start(nodes: &[NodeId]) -> Result<Self, NamespaceError> {
        let nodes: BTreeSet<NodeId> = nodes.iter().copied().collect();
        let addresses: Vec<Ipv4Addr> = nodes.iter().map(|&node| address(node)).collect();
        let holder = Arc::new(Holder::start(&IdMaps::new(), &addresses)?);
        let (mut namespaces, mut user) = (BTreeMap::new(), None);
        for (index, &node) in (0_u16..).zip(&nodes) {
            let mut descriptors = holder.receive_namespace()?.into_iter();
            let net =
                descriptors.next().ok_or_else(|| io::Error::from(io::ErrorKind::InvalidData))?;
            user = user.or(descriptors.next().map(Arc::new));
            let namespace = NodeNamespace {
                index,
                net: Arc::new(net),
                holder: Arc::clone(&holder),
                spare_sockets: Mutex::default(),
            };
            namespaces.insert(node, Arc::new(namespace));
        }
        Ok(Self { namespaces, user, holder })
    }

    /// Returns a handle that processes use to enter the namespace of `node`, or `None` if the node has no namespace.
    #[must_use]
    pub fn handle(&self, node: NodeId) -> Option<NamespaceHandle> {
        let net = Arc::clone(&self.namespaces.get(&node)?.net);
        Some(NamespaceHandle { user: self.user.clone(), net })
    }

    /// Returns the id of the process that keeps the namespaces alive.
    #[must_use]
    pub fn holder(&self) -> i32 {
        self.holder.pid()
    }

    /// Creates an unbound TCP socket in the namespace of `node`. The socket is non-blocking and closed on exec.
    ///
    /// # Errors
    /// If the node has no namespace, or the holder is gone or does not reply.
    pub fn stream_socket(&self, node: NodeId) -> io::Result<OwnedFd> {
        self.namespace(node).ok_or(io::ErrorKind::NotFound)?.stream_socket()
    }

    /// Returns whether `node` is listening on this port of its address, inside its namespace.
    #[must_use]
    pub fn is_listening(&self, node: NodeId, port: u16) -> bool {
        let call = || -> io::Result<bool> {
            let socket = self.stream_socket(node)?;
            let to = SocketAddrV4::new(address(node), port);
            match connect(socket.as_raw_fd(), &SockaddrIn::from(to)) {
                Err(nix::Error::EINPROGRESS) => {}
                called => return Ok(called.is_ok()),
            }
            let mut wanted = [PollFd::new(socket.as_fd(), PollFlags::POLLOUT)];
            Ok(poll(&mut wanted, CONNECT_LIMIT_MS)? > 0
                && getsockopt(&socket, sockopt::SocketError)? == 0)
        };
        call().unwrap_or(false)
    }

    pub(crate) fn namespace(&self, node: NodeId) -> Option<&Arc<NodeNamespace>> {
        self.namespaces.get(&node)
    }

    /// Returns the nodes that have a namespace.
    pub fn nodes(&self) -> impl Iterator<Item = NodeId> {
        self.namespaces.keys().copied()
    }
}

/// A handle that processes use to enter the namespace of a node.
#[derive(Clone, Debug)]
pub struct NamespaceHandle {
    user: Option<Arc<OwnedFd>>,
    net: Arc<OwnedFd>,
}

impl NamespaceHandle {
    /// Creates a handle from the descriptors of another process's [`NamespaceHandle`].
    #[must_use]
    pub fn new(user: Option<OwnedFd>, net: OwnedFd) -> Self {
        Self { user: user.map(Arc::new), net: Arc::new(net) }
    }

    /// Moves the current process into the namespace. It can be called between fork and exec, because it makes only
    /// system calls. In a process with several threads, it works only for root.
    ///
    /// # Errors
    /// If this process is in an unrelated user namespace, or its user does not own the namespace.
    pub fn enter(&self) -> nix::Result<()> {
        if let Some(user) = &self.user {
            setns(user.as_ref(), CloneFlags::CLONE_NEWUSER)?;
        }
        setns(self.net.as_ref(), CloneFlags::CLONE_NEWNET)
    }

    /// Returns the descriptors of the user namespace (if there is one) and of the network namespace, in the order in
    /// which they must be entered. They can be passed to the process that starts the nodes.
    #[must_use]
    pub fn descriptors(&self) -> (Option<BorrowedFd<'_>>, BorrowedFd<'_>) {
        (self.user.as_ref().map(|user| user.as_fd()), self.net.as_fd())
    }
}

/// The proxy's side of one namespace, which provides sockets in it.
#[derive(Debug)]
pub(crate) struct NodeNamespace {
    index: u16,
    net: Arc<OwnedFd>,
    holder: Arc<Holder>,
    /// A pool of unused sockets. The holder creates them in batches, which saves most round trips.
    spare_sockets: Mutex<Vec<OwnedFd>>,
}

impl NodeNamespace {
    /// Returns an unbound TCP socket in this namespace. The socket is non-blocking and closed on exec. Every sixteenth
    /// call waits for the holder.
    ///
    /// # Errors
    /// If the holder is gone or does not reply, or no descriptors are left.
    pub(crate) fn stream_socket(&self) -> io::Result<OwnedFd> {
        let mut spare_sockets = self.spare_sockets.lock().expect("no holder of this lock panics");
        if spare_sockets.is_empty() {
            *spare_sockets = self.holder.request_sockets(self.index, holder::BATCH)?;
        }
        spare_sockets.pop().ok_or_else(|| io::ErrorKind::InvalidData.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use nix::sys::signal::{Signal, kill};
    use nix::unistd::Pid;
    use std::io::Write;

    fn made() -> Option<Namespaces> {
        if let Err(why) = probe() {
            writeln!(io::stderr().lock(), "skipped: {why}").unwrap();
            return None;
        }
        Some(Namespaces::start(&[NodeId(1), NodeId(300)]).unwrap())
    }

    #[test]
    fn addresses_follow_the_numbers() {
        assert_eq!(address(NodeId(7)), Ipv4Addr::new(10, 77, 0, 7));
        assert_eq!(address(NodeId(300)), Ipv4Addr::new(10, 77, 1, 44));
    }

    #[test]
    fn a_dead_holder_is_an_error_and_no_wait() {
        let Some(namespaces) = made() else { return };
        let namespace = namespaces.namespace(NodeId(300)).unwrap();
        let first = namespace.stream_socket().unwrap();
        kill(Pid::from_raw(namespaces.holder()), Signal::SIGKILL).unwrap();
        let spare_sockets: Vec<_> =
            (1..holder::BATCH).map(|_| namespace.stream_socket().unwrap()).collect();
        let begin = std::time::Instant::now();
        let error = namespace.stream_socket().unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::BrokenPipe, "{error}");
        assert!(begin.elapsed() < std::time::Duration::from_secs(1), "{:?}", begin.elapsed());
        drop((first, spare_sockets));
    }

    /// Returns the number of open sockets of a process.
    fn sockets_of(process: i32) -> usize {
        let open = std::fs::read_dir(format!("/proc/{process}/fd")).unwrap().flatten();
        let open = open.filter_map(|one| std::fs::read_link(one.path()).ok());
        open.filter(|to| to.to_string_lossy().starts_with("socket:")).count()
    }

    #[test]
    fn what_is_passed_out_is_open_nowhere_else() {
        let Some(namespaces) = made() else { return };
        let pair = sockets_of(namespaces.holder());
        for round in 0..100 {
            let batch: Vec<_> =
                (0..holder::BATCH).map(|_| namespaces.stream_socket(NodeId(1)).unwrap()).collect();
            assert_eq!(sockets_of(namespaces.holder()), pair, "in round {round}");
            drop(batch);
        }
    }

    #[test]
    fn the_holder_ends_with_the_namespaces() {
        let Some(namespaces) = made() else { return };
        let holder = Pid::from_raw(namespaces.holder());
        assert_eq!(kill(holder, None), Ok(()));
        drop(namespaces);
        assert_eq!(kill(holder, None), Err(nix::Error::ESRCH), "it is reaped");
    }
}
