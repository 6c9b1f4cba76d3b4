//! One network namespace for each node, so that all nodes can use the same ports and cannot reach each other unseen.
//!
//! The [packet network](crate::packets) connects such namespaces with devices. [`Namespaces::start`] creates them
//! without a device: each loopback device then has the addresses of all nodes ([`address`]).
//!
//! **Implementation.** A socket belongs to the namespace in which it was created, whichever process owns it. A small
//! process, the *holder*, creates the namespaces. Later it creates each socket that the proxy needs in the right
//! namespace, and sends it to the proxy over a socket pair (`SCM_RIGHTS`). Root can create network namespaces directly.
//! For other users, the holder first enters a user namespace that keeps their user and group ids, if the kernel allows
//! it. Nodes enter their namespace through a [`NamespaceHandle`]. A node may also have a [`Machine`].
//!
//! Invariants:
//! - a socket always belongs to the requested namespace. If the holder does not reply in time, it gets no more
//!   requests, because a late reply could be mistaken for the next one;
//! - the holder exits when its socket pair is closed, which happens when this process ends for any reason. A
//!   parent-death signal would not work, because the kernel regards the *thread* that forked the holder as its parent;
//! - a namespace exists as long as a process or socket is in it, or a [`Namespaces`], a [`NamespaceHandle`] or a proxy
//!   refers to it. Nothing is left behind.

pub mod descriptors;
mod holder;
mod machine;
mod names;
mod netlink;
mod rights;

use crate::disk::namespace::{DiskAccess, IdMaps, forget_capabilities};
use faults::PowerEffect;
use history::NodeId;
use holder::{Holder, Resource};
pub use machine::{Machine, VOLATILE_FOLDERS};
pub use names::HostNames;
pub(crate) use netlink::{Device, LOOPBACK, Netlink};
use nix::errno::Errno;
use nix::libc;
use nix::poll::{PollFd, PollFlags, poll};
use nix::sched::{CloneFlags, setns};
use nix::sys::socket::{Backlog, SockaddrIn, bind, connect, getsockopt, listen, sockopt};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4, TcpListener};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use tokio::sync::watch;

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
    /// The namespaces of the nodes, and any further ones that a packet network needs.
    namespaces: BTreeMap<NodeId, Arc<NodeNamespace>>,
    nodes: BTreeSet<NodeId>,
    is_shared: bool,
    /// The names that each host sees. Empty if the hosts have no names.
    names: BTreeMap<NodeId, Arc<HostNames>>,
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
        let namespaces = Self::empty(nodes, &[])?;
        for node in namespaces.nodes() {
            let netlink = namespaces.netlink(node)?;
            let add = |other| netlink.add_address(LOOPBACK, address(other), 32);
            let done =
                netlink.bring_up(LOOPBACK, 0).and_then(|()| namespaces.nodes().try_for_each(add));
            done.map_err(|why| NamespaceError::Forbidden {
                what: "setting up its loopback device",
                why,
            })?;
        }
        Ok(namespaces)
    }

    /// Creates a namespace without any working device for each of `nodes`, and for each of `others`, which are no nodes.
    pub(crate) fn empty(nodes: &[NodeId], others: &[NodeId]) -> Result<Self, NamespaceError> {
        let nodes: BTreeSet<NodeId> = nodes.iter().copied().collect();
        let holder = Arc::new(Holder::start(&IdMaps::new(), nodes.len() + others.len())?);
        let mut namespaces = BTreeMap::new();
        let mut user = None;
        for (index, &node) in (0_u16..).zip(nodes.iter().chain(others)) {
            let mut descriptors = holder.receive_namespace()?.into_iter();
            let net =
                descriptors.next().ok_or_else(|| io::Error::from(io::ErrorKind::InvalidData))?;
            // A second descriptor is the user namespace, which all hosts share.
            user = user.or(descriptors.next().map(Arc::new));
            let namespace = NodeNamespace {
                index,
                net: Arc::new(net),
                holder: Arc::clone(&holder),
                spare_sockets: Mutex::default(),
                machine: OnceLock::new(),
                disk: OnceLock::new(),
                reboots: watch::Sender::new(()),
            };
            namespaces.insert(node, Arc::new(namespace));
        }
        Ok(Self { namespaces, nodes, is_shared: false, names: BTreeMap::new(), user, holder })
    }

    /// Gives these hosts their names. Processes that enter one of them can then resolve the names in `all`.
    pub(crate) fn name_hosts(&mut self, hosts: Vec<(NodeId, String)>, all: &[(Ipv4Addr, String)]) {
        let names = |(host, name)| (host, Arc::new(HostNames::new(name, all)));
        self.names = hosts.into_iter().map(names).collect();
    }

    /// Gives each node a boot id, and these `own` folders from [`VOLATILE_FOLDERS`]. The `needed` paths stay visible in
    /// them. Must be called at most once, before any handle of a node is taken.
    ///
    /// # Errors
    /// If the kernel does not allow mount namespaces, or is older than Linux 5.2.
    pub fn create_machines(&self, own: &[&str], needed: &[PathBuf]) -> io::Result<()> {
        self.holder.open(0, Resource::MachineStore, 1)?;
        for (node, namespace) in self.namespaces.iter().filter(|(id, _)| self.nodes.contains(id)) {
            let machine = Machine::new(self.holder(), &node.to_string(), own, needed);
            machine.boot()?;
            namespace.machine.get_or_init(|| Arc::new(machine));
        }
        Ok(())
    }

    /// Lets every process that enters the namespace of `node` by a later [`handle`](Self::handle) use this disk.
    pub fn attach_disk(&self, node: NodeId, disk: DiskAccess) {
        if let Some(namespace) = self.namespace(node) {
            namespace.disk.get_or_init(|| Arc::new(disk));
        }
    }

    /// Boots the machine of a dead node, and replaces its namespace by an empty one, which `connect` sets up. Existing
    /// handles lead to the new namespace. Returns the effects on the machine.
    pub(crate) fn reboot(
        &self,
        node: NodeId,
        connect: impl FnOnce() -> Result<(), NamespaceError>,
    ) -> Result<Vec<PowerEffect>, NamespaceError> {
        let namespace = self.namespace(node).ok_or(io::Error::from(io::ErrorKind::NotFound))?;
        let effects = namespace.machine.get().map(|machine| machine.boot()).transpose()?;
        let mut spare_sockets = namespace.spare_sockets.lock();
        let new = self.open(node, Resource::NewNamespace)?;
        // SAFETY: both descriptors are open. The second keeps its number and its owner.
        let done =
            unsafe { libc::dup3(new.as_raw_fd(), namespace.net.as_raw_fd(), libc::O_CLOEXEC) };
        Errno::result(done).map_err(io::Error::from)?;
        spare_sockets.clear();
        drop(spare_sockets);
        connect()?;
        namespace.reboots.send_replace(());
        Ok(effects.unwrap_or_default())
    }

    /// Returns a receiver that is told whenever `host` has a new namespace. Its ports must then be opened again.
    #[must_use]
    pub fn reboots(&self, host: NodeId) -> Option<watch::Receiver<()>> {
        Some(self.namespace(host)?.reboots.subscribe())
    }

    /// Lets the namespace of `host` stand in for those of nodes that run where this process cannot enter.
    pub(crate) fn share(&mut self, host: NodeId, nodes: &[NodeId]) {
        for &node in nodes {
            self.namespaces
                .extend(self.namespaces.get(&host).cloned().map(|namespace| (node, namespace)));
            self.names.extend(self.names.get(&host).cloned().map(|names| (node, names)));
        }
        self.nodes.extend(nodes);
        self.is_shared = true;
    }

    /// Returns whether the nodes run outside the namespace that stands for them.
    pub(crate) fn is_shared(&self) -> bool {
        self.is_shared
    }

    pub(crate) fn netlink(&self, host: NodeId) -> io::Result<Netlink> {
        self.open(host, Resource::Netlink).map(Netlink)
    }

    pub(crate) fn packet_socket(&self, host: NodeId) -> Result<OwnedFd, NamespaceError> {
        self.open(host, Resource::Packet).map_err(|error| match error.raw_os_error() {
            Some(code) => NamespaceError::Forbidden {
                what: "opening a packet socket",
                why: nix::Error::from_raw(code),
            },
            None => error.into(),
        })
    }

    #[cfg(test)]
    pub(crate) fn datagram_socket(&self, host: NodeId) -> io::Result<OwnedFd> {
        self.open(host, Resource::Datagram)
    }

    /// Asks the holder for one descriptor from the namespace of `host`.
    fn open(&self, host: NodeId, resource: Resource) -> io::Result<OwnedFd> {
        let index = self.namespace(host).ok_or(io::ErrorKind::NotFound)?.index;
        self.holder.open(index, resource, 1)?.pop().ok_or_else(|| io::ErrorKind::InvalidData.into())
    }

    /// Opens a non-blocking TCP port in the namespace of `host`. If the host does not have the address, it gets it.
    ///
    /// # Errors
    /// If the host has no namespace, the port is taken, or the holder is gone.
    pub fn listen(&self, host: NodeId, at: SocketAddrV4) -> io::Result<TcpListener> {
        let socket = self.stream_socket(host)?;
        let take = || bind(socket.as_raw_fd(), &SockaddrIn::from(at));
        match take() {
            Err(nix::Error::EADDRNOTAVAIL) => {
                self.netlink(host)?.add_address(LOOPBACK, *at.ip(), 32).and_then(|()| take())?;
            }
            taken => taken?,
        }
        listen(&socket, Backlog::MAXCONN)?;
        Ok(socket.into())
    }

    /// Returns whether a UDP socket in the namespace of `node` is bound to this port.
    #[must_use]
    pub fn has_udp_port(&self, node: NodeId, port: u16) -> bool {
        // The second column of a table is the local address, which ends with the port in hexadecimal.
        let suffix = format!(":{port:04X}");
        let is_bound =
            |line: &str| line.split_whitespace().nth(1).is_some_and(|at| at.ends_with(&suffix));
        let read = |table| io::read_to_string(std::fs::File::from(self.open(node, table)?));
        let mut tables = [Resource::UdpTable, Resource::Udp6Table].into_iter().flat_map(read);
        tables.any(|table| table.lines().any(is_bound))
    }

    /// Returns a handle that processes use to enter the namespace of `node`, or `None` if the node has no namespace.
    #[must_use]
    pub fn handle(&self, node: NodeId) -> Option<NamespaceHandle> {
        let namespace = self.namespace(node)?;
        Some(NamespaceHandle {
            user: self.user.clone(),
            net: Arc::clone(&namespace.net),
            names: self.names.get(&node).cloned(),
            machine: namespace.machine.get().cloned(),
            disk: namespace.disk.get().cloned(),
        })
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
        self.can_connect(node, SocketAddrV4::new(address(node), port))
    }

    /// Returns whether a call from the namespace of `host` to this address is accepted at once.
    #[must_use]
    pub fn can_connect(&self, host: NodeId, to: SocketAddrV4) -> bool {
        let call = || -> io::Result<bool> {
            let socket = self.stream_socket(host)?;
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
        self.nodes.iter().copied()
    }
}

/// A handle that processes use to enter the namespace of a node.
#[derive(Clone, Debug)]
pub struct NamespaceHandle {
    user: Option<Arc<OwnedFd>>,
    net: Arc<OwnedFd>,
    names: Option<Arc<HostNames>>,
    machine: Option<Arc<Machine>>,
    disk: Option<Arc<DiskAccess>>,
}

/// Handles are equal if they share the descriptor of their namespace.
impl PartialEq for NamespaceHandle {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.net, &other.net)
    }
}

impl Eq for NamespaceHandle {}

impl NamespaceHandle {
    /// Creates a handle from the descriptors of another process's [`NamespaceHandle`].
    #[must_use]
    pub fn new(user: Option<OwnedFd>, net: OwnedFd) -> Self {
        Self {
            user: user.map(Arc::new),
            net: Arc::new(net),
            names: None,
            machine: None,
            disk: None,
        }
    }

    /// Returns the host names that a process gets when it enters, if there are any.
    #[must_use]
    pub fn names(&self) -> Option<&HostNames> {
        self.names.as_deref()
    }

    /// Returns the same handle with the [`names`](Self::names) of another process's handle.
    #[must_use]
    pub fn with_names(self, names: Option<HostNames>) -> Self {
        Self { names: names.map(Arc::new), ..self }
    }

    /// Returns the boot id and the folders that a process gets when it enters, if it gets any.
    #[must_use]
    pub fn machine(&self) -> Option<&Machine> {
        self.machine.as_deref()
    }

    /// Returns the same handle with the [`machine`](Self::machine) of another process's handle.
    #[must_use]
    pub fn with_machine(self, machine: Option<Machine>) -> Self {
        Self { machine: machine.map(Arc::new), ..self }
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
        setns(self.net.as_ref(), CloneFlags::CLONE_NEWNET)?;
        self.disk.iter().try_for_each(|disk| disk.enter())?;
        self.machine.iter().try_for_each(|machine| machine.enter())?;
        self.names.iter().for_each(|names| names.adopt());
        // The program must not be able to leave the namespace, or to change its devices.
        forget_capabilities()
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
    machine: OnceLock<Arc<Machine>>,
    disk: OnceLock<Arc<DiskAccess>>,
    reboots: watch::Sender<()>,
}

impl NodeNamespace {
    /// Returns an unbound TCP socket in this namespace. The socket is non-blocking and closed on exec. Every sixteenth
    /// call waits for the holder.
    ///
    /// # Errors
    /// If the holder is gone or does not reply, or no descriptors are left.
    pub(crate) fn stream_socket(&self) -> io::Result<OwnedFd> {
        let mut spare_sockets = self.spare_sockets.lock();
        if spare_sockets.is_empty() {
            *spare_sockets = self.holder.open(self.index, Resource::Stream, holder::BATCH)?;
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
        assert_eq!(address(NodeId(300)), Ipv4Addr::new(10, 77, 1, 44), "300 is 1 * 256 + 44");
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
        let waited = begin.elapsed();
        assert!(waited.as_secs() < holder::REPLY_LIMIT_SECONDS.cast_unsigned(), "{waited:?}");
        drop((first, spare_sockets));
    }

    /// Returns the number of open sockets of a process.
    fn sockets_of(process: i32) -> usize {
        let open = std::fs::read_dir(format!("/proc/{process}/fd")).unwrap().flatten();
        let open = open.filter_map(|entry| std::fs::read_link(entry.path()).ok());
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
