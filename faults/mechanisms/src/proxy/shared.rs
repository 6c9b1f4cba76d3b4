//! The part of the proxy that any thread may read: the addresses of the nodes, the counters and the
//! open connections.

use super::counters::AtomicCounters;
use super::direction::Direction;
use faults::{ClientConnection, ClientCounters, Link, LinkCounters};
use history::NodeId;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};

/// The maximum number of connections that the proxy carries at the same time.
pub const MAX_CONNECTIONS: usize = 4096;

/// The addresses that a node itself listens on, behind the proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Upstream {
    /// The address for peers.
    pub peer: SocketAddr,
    /// The address for clients.
    pub client: SocketAddr,
}

/// The bytes forwarded over one client connection, to the node and to the client.
pub(super) type ForwardedBytes = Arc<[AtomicU64; 2]>;

/// State that the proxy's thread shares with other threads. See the [module](self).
#[derive(Debug)]
pub(super) struct Shared {
    upstreams: Mutex<BTreeMap<NodeId, Upstream>>,
    links: BTreeMap<Link, Arc<AtomicCounters>>,
    /// Counters for connections from a node to itself. No rule applies to them, and they are not
    /// reported.
    self_links: BTreeMap<NodeId, Arc<AtomicCounters>>,
    clients: BTreeMap<NodeId, [Arc<AtomicCounters>; 2]>,
    open: Mutex<BTreeMap<u64, (ClientConnection, ForwardedBytes)>>,
    count: AtomicUsize,
    unknown: AtomicU64,
}

impl Shared {
    pub(super) fn new(nodes: &[NodeId]) -> Self {
        let nodes: BTreeSet<NodeId> = nodes.iter().copied().collect();
        let pairs = nodes.iter().flat_map(|&a| nodes.iter().map(move |&b| Link::new(a, b)));
        Self {
            upstreams: Mutex::default(),
            links: pairs
                .filter(|link| link.from != link.to)
                .map(|link| (link, Arc::default()))
                .collect(),
            self_links: nodes.iter().map(|&node| (node, Arc::default())).collect(),
            clients: nodes
                .iter()
                .map(|&node| (node, <[Arc<AtomicCounters>; 2]>::default()))
                .collect(),
            open: Mutex::default(),
            count: AtomicUsize::new(0),
            unknown: AtomicU64::new(0),
        }
    }

    pub(super) fn links(&self) -> impl Iterator<Item = Link> {
        self.links.keys().copied()
    }

    pub(super) fn set_upstream(&self, node: NodeId, upstream: Option<Upstream>) {
        let mut upstreams = self.upstreams.lock();
        match upstream {
            Some(upstream) => upstreams.insert(node, upstream),
            None => upstreams.remove(&node),
        };
    }

    /// Returns the addresses on which a node listens, or `None` while the node is down.
    pub(super) fn upstream(&self, node: NodeId) -> Option<Upstream> {
        self.upstreams.lock().get(&node).copied()
    }

    pub(super) fn link_counters(&self, link: Link) -> Option<&Arc<AtomicCounters>> {
        self.links.get(&link)
    }

    /// Returns the counters of the traffic from the clients to the node, and in the opposite
    /// direction.
    pub(super) fn client_counters(&self, node: NodeId) -> Option<&[Arc<AtomicCounters>; 2]> {
        self.clients.get(&node)
    }

    pub(super) fn counters(&self, direction: Direction) -> &Arc<AtomicCounters> {
        let counters = match direction {
            Direction::Peer(link) if link.from == link.to => self.self_links.get(&link.from),
            Direction::Peer(link) => self.links.get(&link),
            Direction::Client { node, inward, .. } => {
                self.clients.get(&node).map(|[to_node, to_client]| match inward {
                    true => to_node,
                    false => to_client,
                })
            }
        };
        counters.expect("ways are only made for the ports of known nodes")
    }

    pub(super) fn read_link_counters(&self) -> BTreeMap<Link, LinkCounters> {
        self.links.iter().map(|(&link, counters)| (link, counters.read())).collect()
    }

    pub(super) fn read_client_counters(&self) -> BTreeMap<NodeId, ClientCounters> {
        let read = |[inward, outward]: &[Arc<AtomicCounters>; 2]| ClientCounters {
            inward: inward.read(),
            outward: outward.read(),
        };
        self.clients.iter().map(|(&node, counters)| (node, read(counters))).collect()
    }

    pub(super) fn client_connections(&self) -> Vec<ClientConnection> {
        let with_bytes =
            |(connection, forwarded_bytes): &(ClientConnection, ForwardedBytes)| ClientConnection {
                forwarded_bytes: [
                    forwarded_bytes[0].load(Relaxed),
                    forwarded_bytes[1].load(Relaxed),
                ],
                ..*connection
            };
        self.open.lock().values().map(with_bytes).collect()
    }

    pub(super) fn connections(&self) -> usize {
        self.count.load(Relaxed)
    }

    /// Returns how many connections were reset because their caller could not be identified.
    pub(super) fn unknown(&self) -> u64 {
        self.unknown.load(Relaxed)
    }

    pub(super) fn count_unknown(&self) {
        self.unknown.fetch_add(1, Relaxed);
    }

    /// Registers a connection until the returned value is dropped.
    pub(super) fn register(
        self: &Arc<Self>,
        id: u64,
        client: Option<ClientConnection>,
    ) -> Registration {
        self.count.fetch_add(1, Relaxed);
        let forwarded_bytes = client.map(|client| {
            let forwarded_bytes = ForwardedBytes::default();
            self.open.lock().insert(id, (client, Arc::clone(&forwarded_bytes)));
            forwarded_bytes
        });
        Registration { shared: Arc::clone(self), id, forwarded_bytes }
    }
}

/// A registered connection.
#[derive(Debug)]
pub(super) struct Registration {
    shared: Arc<Shared>,
    pub(super) id: u64,
    /// The byte counters of a client connection; `None` for connections between nodes.
    pub(super) forwarded_bytes: Option<ForwardedBytes>,
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.shared.count.fetch_sub(1, Relaxed);
        if self.forwarded_bytes.is_some() {
            self.shared.open.lock().remove(&self.id);
        }
    }
}
