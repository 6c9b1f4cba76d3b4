//! Forwarded TCP ports, which lead from one network into another without passing any fault.
//!
//! The observer must see nodes that are partitioned away, and cannot connect into another network
//! namespace. Therefore each node has a loopback port whose connections are forwarded to the node.
//! Nodes that share the machine's network have such a port too, so that probes work in the same way
//! for all. Other ports lead out of the test's network, if the system asks for them.
//!
//! Invariants: one thread serves all ports. Each port carries at most [`MAX_CONNECTIONS`]
//! connections; further ones wait to be accepted. Connecting to a node times out after
//! [`CONNECT_LIMIT`]. Dropping [`Forwarders`] ends all connections.

use history::NodeId;
use mechanisms::netns::Namespaces;
use recording::OwnedThread;
use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::sync::Arc;
use std::time::Duration;
use systems::FixedAddresses;
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::{Semaphore, oneshot};
use tokio::task::JoinSet;
use tokio::time::timeout;

/// The maximum number of connections through one forwarded port.
const MAX_CONNECTIONS: usize = 64;
/// The timeout for connecting to a node, and for the node to close a connection after the caller
/// has closed it.
const CONNECT_LIMIT: Duration = Duration::from_secs(1);
/// The backoff after a transient `accept` error, such as running out of file descriptors.
const PAUSE: Duration = Duration::from_millis(20);

/// Creates a socket in the network of a target.
pub(super) type SocketFactory = Arc<dyn Fn() -> io::Result<TcpSocket> + Send + Sync>;

/// Returns the factory of sockets in a node's namespace.
pub(super) fn inside(namespaces: &Arc<Namespaces>, node: NodeId) -> SocketFactory {
    let namespaces = Arc::clone(namespaces);
    Arc::new(move || Ok(TcpSocket::from_std_stream(namespaces.stream_socket(node)?.into())))
}

/// An open port, and where its connections lead.
pub(super) struct ForwardTarget {
    /// The port, in non-blocking mode.
    pub(super) listener: std::net::TcpListener,
    pub(super) to: SocketAddr,
    pub(super) new_socket: SocketFactory,
    /// How long the target may keep a connection open after the caller has closed its side.
    pub(super) closing_limit: Duration,
    /// The host of the port, unless the port is in this machine's network.
    pub(super) host: Option<(Arc<Namespaces>, NodeId, SocketAddrV4)>,
}

impl ForwardTarget {
    fn new(listener: std::net::TcpListener, to: SocketAddr, new_socket: SocketFactory) -> Self {
        Self { listener, to, new_socket, closing_limit: CONNECT_LIMIT, host: None }
    }

    /// Opens the port `at` on a host of the test's network, to be forwarded to `to`.
    /// It is opened again after each power loss of that host.
    pub(super) fn on_host(
        namespaces: &Arc<Namespaces>,
        host: NodeId,
        at: SocketAddrV4,
        to: SocketAddr,
        new_socket: SocketFactory,
    ) -> io::Result<Self> {
        let target = Self::new(namespaces.listen(host, at)?, to, new_socket);
        Ok(Self { host: Some((Arc::clone(namespaces), host, at)), ..target })
    }

    /// Opens a free port on this machine's loopback.
    pub(super) fn on_loopback(to: SocketAddr, new_socket: SocketFactory) -> io::Result<Self> {
        let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        listener.set_nonblocking(true)?;
        Ok(Self::new(listener, to, new_socket))
    }
}

/// All forwarded ports of a deployment. See the [module](self).
#[derive(Debug)]
pub(crate) struct Forwarders {
    /// The port by which a probe reaches each node.
    pub(crate) probes: BTreeMap<NodeId, SocketAddr>,
    /// Dropping this sender ends the thread.
    _end: oneshot::Sender<()>,
    _thread: OwnedThread,
}

impl Forwarders {
    /// Begins to forward the connections of the `targets`, and of a `probe_port` to the client address of each node.
    pub(super) fn open(
        mut targets: Vec<ForwardTarget>,
        nodes: &BTreeMap<NodeId, FixedAddresses>,
        probe_port: impl Fn(NodeId, SocketAddr) -> io::Result<ForwardTarget>,
    ) -> io::Result<Self> {
        let mut probes = BTreeMap::new();
        for (&node, fixed) in nodes {
            let target = probe_port(node, fixed.own.client)?;
            probes.insert(node, target.listener.local_addr()?);
            targets.push(target);
        }
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let (_end, ended) = oneshot::channel::<()>();
        let forward = async move {
            let _served: JoinSet<()> = targets.into_iter().map(serve).collect();
            // An error means that the sender was dropped, which also ends the thread.
            let _ = ended.await;
        };
        let _thread = OwnedThread::spawn("forwarders", move || runtime.block_on(forward))?;
        Ok(Self { probes, _end, _thread })
    }
}

/// Serves a port. A power loss of its host ends all its connections.
async fn serve(mut target: ForwardTarget) {
    let Some((namespaces, host, at)) = target.host.take() else { return accept(&target).await };
    let Some(mut reboots) = namespaces.reboots(host) else { return };
    loop {
        tokio::select! {
            () = accept(&target) => return,
            _ = reboots.changed() => {}
        }
        match namespaces.listen(host, at) {
            Ok(listener) => target.listener = listener,
            Err(error) => tracing::warn!(%host, %at, %error, "a port was not opened again"),
        }
    }
}

/// Forwards every connection to the node.
async fn accept(target: &ForwardTarget) {
    let to = target.to;
    let closing_limit = target.closing_limit;
    // This fails only if the process has no file descriptors left. The port then accepts no
    // connections.
    let Ok(listener) = target.listener.try_clone().and_then(TcpListener::from_std) else { return };
    let permits = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    let mut connections = JoinSet::new();
    loop {
        // The semaphore is never closed, so the `else` branch is unreachable.
        let Ok(permit) = Arc::clone(&permits).acquire_owned().await else { return };
        match listener.accept().await {
            Ok((stream, _)) => {
                let new_socket = Arc::clone(&target.new_socket);
                connections.spawn(async move {
                    forward(stream, to, new_socket, closing_limit).await;
                    drop(permit);
                });
            }
            Err(_) => tokio::time::sleep(PAUSE).await,
        }
        while connections.try_join_next().is_some() {}
    }
}

/// Forwards one connection until the node closes it, or until `closing_limit` after the caller has closed its side. If
/// the node cannot be reached, the caller's connection is closed.
async fn forward(
    mut caller: TcpStream,
    to: SocketAddr,
    new_socket: SocketFactory,
    closing_limit: Duration,
) {
    let Ok(socket) = new_socket() else { return };
    let Ok(Ok(mut node)) = timeout(CONNECT_LIMIT, socket.connect(to)).await else { return };
    let (mut from_caller, mut to_caller) = caller.split();
    let (mut from_node, mut to_node) = node.split();
    // Errors are ignored, because either side may close the connection at any time.
    let replies = tokio::io::copy(&mut from_node, &mut to_caller);
    let requests = async {
        let _ = tokio::io::copy(&mut from_caller, &mut to_node).await;
        let _ = to_node.shutdown().await;
        // Do not wait longer, because a paused node never closes its side of the connection.
        tokio::time::sleep(closing_limit).await;
    };
    tokio::select! {
        _ = replies => {}
        () = requests => {}
    }
}

#[cfg(test)]
mod tests {
    use super::{CONNECT_LIMIT, ForwardTarget, Forwarders, MAX_CONNECTIONS};
    use history::NodeId;
    use mechanisms::netns::{self, Namespaces};
    use nix::poll::{PollFd, PollFlags, ppoll};
    use nix::sys::socket::{Backlog, SockaddrIn, bind, listen};
    use std::io::{ErrorKind, Read, Write};
    use std::net::{Shutdown, SocketAddr, SocketAddrV4, TcpListener, TcpStream};
    use std::os::fd::{AsFd, AsRawFd};
    use std::sync::Arc;
    use std::time::{Duration, Instant};

    const NODE: NodeId = NodeId(1);
    const PORT: u16 = 2379;
    const PATIENCE: Duration = Duration::from_secs(60);

    /// Creates a namespace, and a port that forwards connections into it. Returns `None` if
    /// namespaces are not available, after printing why.
    fn lab() -> Option<(Arc<Namespaces>, Forwarders, SocketAddr)> {
        if let Err(why) = netns::probe() {
            writeln!(std::io::stderr().lock(), "skipped: {why}").unwrap();
            return None;
        }
        let namespaces = Arc::new(Namespaces::start(&[NODE]).unwrap());
        let to = (netns::address(NODE), PORT).into();
        let target = ForwardTarget::on_loopback(to, super::inside(&namespaces, NODE)).unwrap();
        let at = target.listener.local_addr().unwrap();
        let forwarders =
            Forwarders::open(vec![target], &Default::default(), |_, _| unreachable!()).unwrap();
        Some((namespaces, forwarders, at))
    }

    /// Listens on a node's address in the node's namespace, as the node would.
    fn node(namespaces: &Namespaces) -> TcpListener {
        let socket = namespaces.stream_socket(NODE).unwrap();
        let at = SocketAddrV4::new(netns::address(NODE), PORT);
        bind(socket.as_raw_fd(), &SockaddrIn::from(at)).unwrap();
        listen(&socket, Backlog::MAXCONN).unwrap();
        socket.into()
    }

    fn call(at: SocketAddr) -> TcpStream {
        let stream = TcpStream::connect(at).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        stream
    }

    /// Accepts connections until the node has not been called for longer than any timeout of the port.
    async fn arrivals(node: &tokio::net::TcpListener) -> Vec<TcpStream> {
        let mut streams = Vec::new();
        while let Ok(accepted) = tokio::time::timeout(2 * CONNECT_LIMIT, node.accept()).await {
            streams.push(accepted.unwrap().0.into_std().unwrap());
        }
        streams
    }

    #[test]
    fn bytes_pass_both_ways_until_one_side_ends() {
        let Some((namespaces, forwarders, at)) = lab() else { return };
        let node = node(&namespaces);
        let mut caller = call(at);
        let called = PollFd::new(node.as_fd(), PollFlags::POLLIN);
        assert_eq!(ppoll(&mut [called], Some(PATIENCE.into()), None), Ok(1), "no call came");
        let mut inside = node.accept().unwrap().0;
        inside.set_nonblocking(false).unwrap();
        inside.set_read_timeout(Some(PATIENCE)).unwrap();

        let mut heard = [0; 5];
        caller.write_all(b"there").unwrap();
        inside.read_exact(&mut heard).unwrap();
        assert_eq!(&heard, b"there");
        inside.write_all(b"again").unwrap();
        caller.read_exact(&mut heard).unwrap();
        assert_eq!(&heard, b"again");

        drop(inside);
        assert_eq!(caller.read(&mut heard).unwrap(), 0, "the node ended it");

        // The node no longer listens.
        drop(node);
        let mut caller = call(at);
        let end = caller.read(&mut heard);
        assert!(matches!(end, Ok(0)) || end.is_err_and(|e| e.kind() == ErrorKind::ConnectionReset));

        drop(forwarders);
        // A child that another test has just forked may hold a copy of the listener for a moment.
        let deadline = Instant::now() + PATIENCE;
        while !TcpStream::connect(at).is_err_and(|e| e.kind() == ErrorKind::ConnectionRefused) {
            assert!(Instant::now() < deadline, "the port is still open");
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn so_many_at_a_time_and_not_one_more() {
        // Without small steps, time jumps to the next timeout whenever the kernel delivers a packet late.
        tokio::spawn(async {
            loop {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        });

        let node = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let new_socket = Arc::new(tokio::net::TcpSocket::new_v4);
        let target = ForwardTarget::on_loopback(node.local_addr().unwrap(), new_socket).unwrap();
        let at = target.listener.local_addr().unwrap();
        tokio::spawn(super::serve(target));

        // Dropping is not enough while a child that another test has just forked holds copies.
        let close = |stream: &TcpStream| stream.shutdown(Shutdown::Write).unwrap();
        let callers: Vec<TcpStream> = (0..MAX_CONNECTIONS + 6).map(|_| call(at)).collect();
        let mut inside = arrivals(&node).await;
        assert_eq!(inside.len(), MAX_CONNECTIONS);

        // Four callers close their connections, but the node never does, as if it were paused.
        callers[..4].iter().for_each(close);
        inside.extend(arrivals(&node).await);
        assert_eq!(inside.len(), MAX_CONNECTIONS + 4, "two of the six keep waiting");

        inside.iter().for_each(close);
        assert_eq!(arrivals(&node).await.len(), 2, "the two that waited are served now");
    }
}
