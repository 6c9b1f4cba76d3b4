//! The links between the nodes of a cluster: proxies in this process that count bytes, limit the
//! rate at which a node sends, and cut nodes off. Clients connect to the nodes directly.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use crate::Result;

/// The connections of a node take turns on its link, with at most this many bytes each.
const CHUNK_BYTES: usize = 4096;
/// How far a node may run ahead of its rate. A timer cannot wait for less than a millisecond.
const BURST: Duration = Duration::from_millis(2);
/// How often a cut link checks whether it was healed.
const HEAL_INTERVAL: Duration = Duration::from_millis(20);

/// A proxy for each ordered pair of nodes. Nodes are named by their index in the cluster.
pub(crate) struct Links {
    addresses: BTreeMap<(usize, usize), SocketAddr>,
    network: SharedNetwork,
    // Dropping the set ends the proxies.
    _proxies: JoinSet<io::Result<()>>,
}

#[derive(Clone)]
struct SharedNetwork(Arc<Mutex<Network>>);

struct Network {
    uplinks: Vec<Uplink>,
    cut: BTreeSet<(usize, usize)>,
}

/// What one node sends to all others.
#[derive(Clone)]
struct Uplink {
    bytes: u64,
    /// In bytes per second; `None` if unlimited.
    rate: Option<u64>,
    /// When the bytes so far have left at that rate.
    busy_until: Instant,
}

impl SharedNetwork {
    fn lock(&self) -> MutexGuard<'_, Network> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts bytes that a node sends. Returns the time until which they must wait, if they must.
    fn send(&self, from: usize, bytes: usize) -> Option<Instant> {
        let uplink = &mut self.lock().uplinks[from];
        uplink.bytes += bytes as u64;
        let takes = bytes as f64 / uplink.rate? as f64;
        let now = Instant::now();
        uplink.busy_until = uplink.busy_until.max(now) + Duration::from_secs_f64(takes);
        (uplink.busy_until > now + BURST).then(|| uplink.busy_until - BURST)
    }
}

impl Links {
    /// Starts unlimited links between the nodes with these addresses.
    pub(crate) async fn start(peers: &[SocketAddr]) -> Result<Links> {
        // 25 nodes need more than the usual 1,024 descriptors.
        let (_, most) = getrlimit(Resource::RLIMIT_NOFILE)?;
        setrlimit(Resource::RLIMIT_NOFILE, most, most)?;
        let uplink = Uplink { bytes: 0, rate: None, busy_until: Instant::now() };
        let network = Network { uplinks: vec![uplink; peers.len()], cut: BTreeSet::new() };
        let network = SharedNetwork(Arc::new(Mutex::new(network)));
        let mut addresses = BTreeMap::new();
        let mut proxies = JoinSet::new();
        for from in 0..peers.len() {
            for (to, peer) in peers.iter().enumerate().filter(|(to, _)| *to != from) {
                let listener = TcpListener::bind("127.0.0.1:0").await?;
                addresses.insert((from, to), listener.local_addr()?);
                proxies.spawn(proxy(listener, *peer, (from, to), network.clone()));
            }
        }
        Ok(Links { addresses, network, _proxies: proxies })
    }

    /// Returns the address at which one node reaches another.
    pub(crate) fn address(&self, from: usize, to: usize) -> SocketAddr {
        self.addresses[&(from, to)]
    }

    /// Returns how many bytes each node has sent so far.
    pub(crate) fn sent(&self) -> Vec<u64> {
        self.network.lock().uplinks.iter().map(|uplink| uplink.bytes).collect()
    }

    /// Sets the rate at which a node may send, in bytes per second.
    pub(crate) fn limit(&self, node: usize, rate: Option<u64>) {
        self.network.lock().uplinks[node].rate = rate;
    }

    /// Holds back all bytes between two nodes. The connections stay open, as in a real partition.
    pub(crate) fn cut(&self, a: usize, b: usize) {
        self.network.lock().cut.extend([(a, b), (b, a)]);
    }

    pub(crate) fn heal(&self) {
        self.network.lock().cut.clear();
    }
}

async fn proxy(
    listener: TcpListener,
    peer: SocketAddr,
    (from, to): (usize, usize),
    network: SharedNetwork,
) -> io::Result<()> {
    let mut connections = JoinSet::new();
    loop {
        let (mut caller, _) = listener.accept().await?;
        let network = network.clone();
        while connections.try_join_next().is_some() {}
        connections.spawn(async move {
            let mut called = TcpStream::connect(peer).await?;
            caller.set_nodelay(true)?;
            called.set_nodelay(true)?;
            let caller = caller.split();
            let called = called.split();
            tokio::select! {
                ended = copy(caller.0, called.1, (from, to), &network) => ended,
                ended = copy(called.0, caller.1, (to, from), &network) => ended,
            }
        });
    }
}

async fn copy(
    mut reader: ReadHalf<'_>,
    mut writer: WriteHalf<'_>,
    link: (usize, usize),
    network: &SharedNetwork,
) -> io::Result<()> {
    let mut chunk = vec![0; CHUNK_BYTES];
    while let bytes @ 1.. = reader.read(&mut chunk).await? {
        if let Some(until) = network.send(link.0, bytes) {
            sleep_until(until).await;
        }
        while network.lock().cut.contains(&link) {
            sleep(HEAL_INTERVAL).await;
        }
        writer.write_all(&chunk[..bytes]).await?;
    }
    Ok(())
}
