//! The relays of one run: one port for each ordered pair of nodes, served by a single thread.

use super::active::ActiveRules;
use super::calls::CallWatch;
use super::connection;
use super::relay_link::RelayLink;
use crate::netns::{Namespaces, NodeNamespace, address};
use crate::packets::PacketNetwork;
use crate::thread::join_thread;
use faults::Link;
use faults::disk::{Sightings, WatchCommand};
use faults::message::{MessageCounts, MessageRule, Messages};
use history::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4, TcpListener};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::sync::{Semaphore, oneshot};
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, sleep};

/// The maximum number of concurrent connections.
const MAX_CONNECTIONS: usize = 1024;
/// How often the relays decide at random whether to replay an old message.
const REPLAY_INTERVAL: Duration = Duration::from_millis(10);
/// The probability that an old message is replayed on a link in each [`REPLAY_INTERVAL`], in percent.
const REPLAY_PERCENT: u64 = 25;
/// The backoff after a failed accept, for instance when out of file descriptors.
const ACCEPT_RETRY_PAUSE: Duration = Duration::from_millis(20);
/// The first port of the relays on a node's host. The kernel and the probes use only lower ones.
const FIRST_NODE_PORT: u16 = 65_100;

/// The relays of one run. See the [module](super).
#[derive(Debug)]
pub struct Relays {
    addresses: BTreeMap<Link, SocketAddr>,
    links: Vec<Arc<RelayLink>>,
    rules: Arc<ActiveRules>,
    stop: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Relays {
    /// Opens a port for each link and starts the thread. Connections to a port are relayed to its link's address in
    /// `upstreams`.
    ///
    /// # Errors
    /// If a port cannot be opened or the thread cannot be started.
    pub fn start(upstreams: &BTreeMap<Link, SocketAddr>) -> std::io::Result<Self> {
        Self::open(upstreams, None, || TcpListener::bind((Ipv4Addr::LOCALHOST, 0)))
    }

    /// Like [`start`](Self::start), with the ports and the upstreams on a `host` of a packet network.
    ///
    /// # Errors
    /// As for [`start`](Self::start), or if the namespaces are gone.
    pub fn start_on(
        upstreams: &BTreeMap<Link, SocketAddr>,
        namespaces: &Namespaces,
        host: NodeId,
    ) -> std::io::Result<Self> {
        let listen = || namespaces.listen(host, SocketAddrV4::new(address(host), 0));
        Self::open(upstreams, namespaces.namespace(host), listen)
    }

    /// Relays the connections between the nodes of a local packet network. `targets` are the nodes with their ports for
    /// peers. Unless the system `survives_replays`, rules do only what gRPC allows.
    ///
    /// # Errors
    /// As for [`start_on`](Self::start_on), or if there are too many targets.
    pub fn start_within(
        network: &PacketNetwork,
        targets: &BTreeSet<(NodeId, u16)>,
        survives_replays: bool,
    ) -> std::io::Result<Self> {
        let hosts = network.namespaces();
        let rules = Arc::new(ActiveRules::new(!survives_replays));
        let mut free_ports = FIRST_NODE_PORT..=u16::MAX;
        let too_many = || std::io::Error::other("there are too many ports for peers; list fewer");

        let mut ports = Vec::new();
        for &(to, port) in targets {
            let target = SocketAddrV4::new(address(to), port);
            let relay_port = free_ports.next().ok_or_else(too_many)?;
            network.add_detour(target, relay_port);
            for from in hosts.nodes().filter(|from| *from != to) {
                let mut relay =
                    RelayLink::new(Link::new(from, to), target.into(), Arc::clone(&rules));
                relay.namespace = hosts.namespace(from).cloned();
                relay.hosts = Some(Arc::clone(hosts));
                let port = hosts.listen(from, SocketAddrV4::new(address(from), relay_port))?;
                ports.push((Arc::new(relay), port));
            }
        }

        Self::run(ports, rules, BTreeMap::new())
    }

    /// Opens a port with `listen` for each link, and starts the thread that relays its connections
    /// to the address in `upstreams`.
    fn open(
        upstreams: &BTreeMap<Link, SocketAddr>,
        namespace: Option<&Arc<NodeNamespace>>,
        listen: impl Fn() -> std::io::Result<TcpListener>,
    ) -> std::io::Result<Self> {
        let rules = Arc::new(ActiveRules::default());
        let mut addresses = BTreeMap::new();
        let mut ports = Vec::new();
        for (&link, &upstream) in upstreams {
            let port = listen()?;
            port.set_nonblocking(true)?;
            addresses.insert(link, port.local_addr()?);
            let mut relay = RelayLink::new(link, upstream, Arc::clone(&rules));
            relay.namespace = namespace.cloned();
            ports.push((Arc::new(relay), port));
        }
        Self::run(ports, rules, addresses)
    }

    fn run(
        ports: Vec<(Arc<RelayLink>, TcpListener)>,
        rules: Arc<ActiveRules>,
        addresses: BTreeMap<Link, SocketAddr>,
    ) -> std::io::Result<Self> {
        let links = ports.iter().map(|(relay, _)| Arc::clone(relay)).collect();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let (stop, stopped) = oneshot::channel();
        let thread = std::thread::Builder::new().name("relays".to_owned()).spawn(move || {
            runtime.block_on(async {
                tokio::select! {
                    () = serve(ports) => {}
                    // Nothing is ever sent here. The wait ends when the sender is dropped.
                    _ = stopped => {}
                }
            });
        })?;
        Ok(Self { addresses, links, rules, stop: Some(stop), thread: Some(thread) })
    }

    /// Shows all calls to `watch`. The nodes must not have started yet.
    pub fn show_calls_to(&self, watch: Arc<CallWatch>) {
        self.rules.watch.get_or_init(|| watch);
    }

    /// Returns the address that the link's sender dials to reach the receiver, or `None` if the link has no relay.
    #[must_use]
    pub fn address(&self, link: Link) -> Option<SocketAddr> {
        self.addresses.get(&link).copied()
    }
}

impl Messages for Relays {
    fn begin(&self, id: u64, links: BTreeSet<Link>, rule: MessageRule, seed: u64) {
        self.rules.begin(id, links, rule, seed);
    }

    fn end(&self, id: u64) -> BTreeMap<Link, MessageCounts> {
        self.rules.end(id)
    }

    fn release(&self) {
        self.rules.clear();
        if let Some(watch) = self.rules.watch.get() {
            watch.release();
        }
    }

    fn can_repeat(&self) -> bool {
        !self.rules.keeps_grpc_promises
    }

    fn untouched(&self) -> BTreeSet<(u16, &'static str)> {
        let mut untouched = BTreeSet::new();
        for relay in &self.links {
            let port = relay.upstream.port();
            untouched.extend(relay.untouched.lock().iter().map(|protocol| (port, *protocol)));
        }
        untouched
    }

    fn reads_raft(&self) -> bool {
        self.rules.watch.get().is_some_and(|watch| watch.reads_raft())
    }

    fn hold_votes(&self, id: u64, links: BTreeSet<Link>) {
        self.rules.hold_votes(id, links);
    }

    fn watch(&self, node: NodeId, command: &WatchCommand) -> Sightings {
        self.rules.watch.get().map(|watch| watch.command(node, command)).unwrap_or_default()
    }
}

impl Drop for Relays {
    fn drop(&mut self) {
        self.stop = None;
        self.thread.take().into_iter().for_each(join_thread);
    }
}

/// Serves all ports until the future is dropped.
async fn serve(ports: Vec<(Arc<RelayLink>, TcpListener)>) {
    let permits = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    let relays: Vec<Arc<RelayLink>> = ports.iter().map(|(relay, _)| Arc::clone(relay)).collect();
    let mut listeners = JoinSet::new();
    for (relay, port) in ports {
        listeners.spawn(keep_open(relay, port, Arc::clone(&permits)));
    }
    replay(&relays).await;
}

/// Serves a port. A power loss of its host ends all its connections, and the port is then opened again.
async fn keep_open(
    relay: Arc<RelayLink>,
    mut port: TcpListener,
    permits: Arc<Semaphore>,
) -> std::io::Result<()> {
    let Some(hosts) = &relay.hosts else { return listen(&relay, port, &permits).await };
    let host = relay.link.from;
    let at = SocketAddrV4::new(address(host), port.local_addr()?.port());
    let mut reboots = hosts.reboots(host).ok_or(std::io::ErrorKind::NotFound)?;
    loop {
        tokio::select! {
            failed = listen(&relay, port, &permits) => return failed,
            _ = reboots.changed() => {}
        }
        port = hosts.listen(host, at)?;
    }
}

/// Relays every connection to a port. Fails only when out of file descriptors.
async fn listen(
    relay: &Arc<RelayLink>,
    port: TcpListener,
    permits: &Arc<Semaphore>,
) -> std::io::Result<()> {
    let port = tokio::net::TcpListener::from_std(port)?;
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            Some(_) = connections.join_next(), if !connections.is_empty() => {}
            accepted = port.accept() => {
                let Ok((stream, _)) = accepted else {
                    sleep(ACCEPT_RETRY_PAUSE).await;
                    continue;
                };
                // Without a permit, the connection is closed at once.
                let Ok(permit) = Arc::clone(permits).try_acquire_owned() else { continue };
                let relay = Arc::clone(relay);
                connections.spawn(async move {
                    // After an error, both nodes see their connections close.
                    drop(connection::relay_connection(relay, stream).await);
                    drop(permit);
                });
            }
        }
    }
}

/// Replays old messages at random times, on each link whose rule asks for it.
async fn replay(relays: &[Arc<RelayLink>]) {
    let Some(rules) = relays.first().map(|relay| &relay.rules) else { return };
    let mut ticks = interval(REPLAY_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    for moment in 0..=u64::MAX {
        rules.await_replays().await;
        ticks.tick().await;
        for relay in relays {
            let Some(active) = relay.rules.of(relay.link).filter(|active| active.rule.replay)
            else {
                continue;
            };
            if active.draws(relay.link, moment).chance(REPLAY_PERCENT) {
                relay.replay(&active, moment);
            }
        }
    }
}
