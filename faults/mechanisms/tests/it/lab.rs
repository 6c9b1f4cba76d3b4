//! A test fixture: a proxy with a listener for each node, and helpers that put a timeout on every wait.

use faults::{AcceptPolicy, Link, LinkCounters, LinkRule, NetworkPlan};
use history::NodeId;
use mechanisms::proxy::{Proxies, Upstream};
use std::future::Future;
use std::io::ErrorKind;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

/// A time limit that is long enough for every step, even on a slow machine.
pub(crate) const LIMIT: Duration = Duration::from_secs(60);
/// How long a test waits to see that nothing arrives. In simulated time, it passes only when the proxy is idle.
pub(crate) const QUIET: Duration = Duration::from_millis(150);

/// Waits for at most [`LIMIT`] of real time, because the timers of the proxy and of the kernel are never simulated.
pub(crate) async fn soon<T>(what: &str, doing: impl Future<Output = T>) -> T {
    let start = Instant::now();
    let mut doing = std::pin::pin!(doing);
    loop {
        match tokio::time::timeout(LIMIT, &mut doing).await {
            Ok(done) => return done,
            Err(_) => assert!(start.elapsed() < LIMIT, "{what}: nothing came"),
        }
    }
}

/// Waits for something that another thread does.
pub(crate) async fn until(what: &str, mut is_done: impl FnMut() -> bool) {
    soon(what, async {
        while !is_done() {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    })
    .await;
}

/// Like [`until`], but blocks the thread.
#[track_caller]
pub(crate) fn eventually(mut holds: impl FnMut() -> bool) {
    let deadline = Instant::now() + LIMIT;
    while !holds() {
        assert!(Instant::now() < deadline);
        std::thread::sleep(Duration::from_millis(5));
    }
}

pub(crate) fn node(number: u16) -> NodeId {
    NodeId(number)
}

pub(crate) fn link(from: u16, to: u16) -> Link {
    Link::new(NodeId(from), NodeId(to))
}

/// Returns a plan that applies `accept` to new connections from n1 to n2.
pub(crate) fn calls_are(accept: AcceptPolicy) -> NetworkPlan {
    NetworkPlan {
        rules: [(link(1, 2), LinkRule::accepting(accept))].into(),
        ..NetworkPlan::default()
    }
}

/// Both ends of one connection through the proxy.
pub(crate) struct ConnectionEnds {
    pub(crate) dialler: TcpStream,
    pub(crate) target: TcpStream,
}

pub(crate) struct ProxyFixture {
    pub(crate) proxies: Proxies,
    pub(crate) nodes: Vec<NodeId>,
    listeners: Vec<TcpListener>,
}

impl ProxyFixture {
    pub(crate) async fn new(count: u16) -> Self {
        let nodes: Vec<NodeId> = (1..=count).map(NodeId).collect();
        let proxies = Proxies::start(&nodes).unwrap();
        let mut listeners = Vec::new();
        for &node in &nodes {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let at = listener.local_addr().unwrap();
            proxies.set_upstream(node, Some(Upstream { peer: at, client: at }));
            listeners.push(listener);
        }
        Self { proxies, nodes, listeners }
    }

    pub(crate) async fn dial(&self, dialler: u16, target: u16) -> TcpStream {
        let address = self.proxies.peer_address(node(dialler), node(target)).unwrap();
        soon("connect", TcpStream::connect(address)).await.unwrap()
    }

    pub(crate) async fn dial_as_client(&self, target: u16) -> TcpStream {
        let address = self.proxies.client_address(node(target)).unwrap();
        soon("connect", TcpStream::connect(address)).await.unwrap()
    }

    pub(crate) async fn accept(&self, target: u16) -> TcpStream {
        let listener = &self.listeners[usize::from(target) - 1];
        soon("accept", listener.accept()).await.unwrap().0
    }

    /// Returns whether a connection reaches the node within [`QUIET`].
    pub(crate) async fn is_reached(&self, target: u16) -> bool {
        let listener = &self.listeners[usize::from(target) - 1];
        tokio::time::timeout(QUIET, listener.accept()).await.is_ok()
    }

    pub(crate) async fn pair(&self, dialler: u16, target: u16) -> ConnectionEnds {
        let dialled = self.dial(dialler, target).await;
        ConnectionEnds { dialler: dialled, target: self.accept(target).await }
    }

    pub(crate) fn counters(&self, from: u16, to: u16) -> LinkCounters {
        self.proxies.counters(link(from, to)).unwrap()
    }

    /// Waits until the proxy has no connections left.
    pub(crate) async fn emptied(&self) {
        until("the proxies to let go of every connection", || self.proxies.connections() == 0)
            .await;
    }
}

/// Writes a few bytes and checks that they arrive at the other end.
pub(crate) async fn crosses(from: &mut TcpStream, to: &mut TcpStream, bytes: &[u8]) {
    from.write_all(bytes).await.unwrap();
    let mut got = vec![0; bytes.len()];
    soon("bytes", to.read_exact(&mut got)).await.unwrap();
    assert_eq!(got, bytes);
}

/// Asserts that nothing arrives for a while: no byte, no FIN, no RST.
pub(crate) async fn is_silent(stream: &mut TcpStream) {
    let mut byte = [0];
    let read = tokio::time::timeout(QUIET, stream.read(&mut byte)).await;
    assert!(read.is_err(), "something came: {read:?}");
}

/// Asserts that the stream ends with a reset, possibly after more data.
pub(crate) async fn is_reset(stream: &mut TcpStream) {
    let mut rest = Vec::new();
    let end = soon("a reset", stream.read_to_end(&mut rest)).await;
    assert_eq!(end.map_err(|error| error.kind()).unwrap_err(), ErrorKind::ConnectionReset);
}

/// Closes a connection with an RST.
pub(crate) fn reset(stream: TcpStream) {
    let linger = nix::libc::linger { l_onoff: 1, l_linger: 0 };
    nix::sys::socket::setsockopt(&stream, nix::sys::socket::sockopt::Linger, &linger).unwrap();
}
