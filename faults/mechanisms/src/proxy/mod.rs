//! The proxy for all connections between nodes, and from clients to nodes.
//!
//! The proxy listens on loopback. It has one port for each ordered pair of nodes (caller and target), and one port per
//! node for clients, so the port identifies the caller. The ports stay the same for the whole run. A node's upstream
//! address changes at each restart ([`Proxies::set_upstream`]).
//!
//! Some systems allow only one address per node, which all peers share. Their nodes run on the
//! [packet network](crate::packets). If namespaces are not available, they run on separate loopback addresses, and the
//! proxy asks [`Callers`] who opened each connection ([`Proxies::start_shared`]). Everything below applies to both cases.
//!
//! ```text
//!     n1 ──dials──▶ proxy port (n1, n2) ──▶ n2       bytes of link n1 → n2, answers of link n2 → n1
//!     n2 ──dials──▶ proxy port (n2, n1) ──▶ n1       bytes of link n2 → n1, answers of link n1 → n2
//! client ─dials──▶ proxy port of n2     ──▶ n2       identified by connection
//! ```
//!
//! **One thread.** The proxy runs on its own operating system thread, with a single-threaded runtime. A connection checks
//! the plan and writes in one step, without waiting in between. A change of plan is also a single step. When
//! [`Proxies::apply`] returns, every connection follows the new plan, and no more bytes are written over a held link. Bytes
//! that were written before are in the kernel and count as delivered.
//!
//! **Holding.** The proxy reads at most one more chunk (64 KiB) from each connection over a held link, which proves that
//! something tried to cross. Then it stops reading, and the sender's kernel buffers fill up, as they would if packets
//! were lost. The ends of streams (FIN and RST) are held together with the bytes. Nothing is dropped: when the hold
//! ends, everything is delivered in order or the connection is reset, as the plan says.
//!
//! A separate rule ([`faults::AcceptPolicy`]) decides how new connections over a held link are treated. Either the
//! connection attempt gets no answer, or the connection is accepted and hangs. In the second case, the proxy connects to
//! the target only after the heal. An accepted connection only hangs if the link from the caller to the target is held.
//! If only the opposite link is held, the target sees the connection and its bytes.
//!
//! **Slow links.** Bytes wait in a queue until they are due (see [`faults::Pace`]). When a link is no longer slow, all
//! queued bytes are due at once.
//!
//! **Limits.** The proxy carries at most [`MAX_CONNECTIONS`] connections, each with a bounded queue. Further connections
//! are reset and counted as refused. When the proxy is dropped, it resets all connections.
//!
//! **Reading order.** `thread` owns each `port`, which accepts a `connection`, which has a `flow` each way.
//! They all read the `active_plan`, which knows none of them.

mod active_plan;
mod block;
mod callers;
mod connection;
mod counters;
mod direction;
mod flow;
mod ingress;
mod pacer;
mod port;
mod proxy_socket;
mod route;
mod shared;
mod thread;

use crate::netns::Namespaces;
use crate::thread::join_thread;
pub use block::{AddressBlock, node_at};
pub use callers::{AcceptedConnection, Callers};
use faults::{
    AppliedPlan, ClientConnection, ClientCounters, EnvironmentError, Link, LinkCounters, Network,
    NetworkPlan, PowerEffect, PowerStep, TryFuture,
};
use history::NodeId;
use ingress::Ingress;
use shared::Shared;
pub use shared::{MAX_CONNECTIONS, Upstream};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use thread::{Command, Reply, serve};
use tokio::sync::{mpsc, oneshot};

/// How many commands may wait for the proxy's thread.
const QUEUED_COMMANDS: usize = 64;
/// How long a release waits for room among the queued commands.
const RELEASE_LIMIT: Duration = Duration::from_millis(500);
/// Time limit for applying a plan. It normally takes less than a millisecond.
const APPLY_LIMIT: Duration = Duration::from_secs(5);

/// An error in starting the proxy, applying a plan, or reaching the proxy's thread.
#[derive(Debug, thiserror::Error)]
pub enum ProxyError {
    /// A port could not be opened, or the thread could not be started.
    #[error("the proxies could not start: {0}")]
    Start(#[from] std::io::Error),
    /// A port could not be configured to treat new connections as the plan says.
    #[error("a port of the proxies does not follow the plan: {0}")]
    Port(std::io::Error),
    /// The proxy's thread has ended or does not reply.
    #[error("the proxies do not answer")]
    Gone,
}

/// The proxies of one run. See the [module](self).
#[derive(Debug)]
pub struct Proxies {
    shared: Arc<Shared>,
    peers: BTreeMap<Link, SocketAddr>,
    clients: BTreeMap<NodeId, SocketAddr>,
    commands: Option<mpsc::Sender<Command>>,
    thread: Option<JoinHandle<()>>,
}

impl Proxies {
    /// Opens all ports and starts the thread. All nodes count as down, and connections to them are reset, until
    /// [`Proxies::set_upstream`] sets their addresses.
    ///
    /// # Errors
    /// If a port cannot be opened or the thread cannot be started.
    pub fn start(nodes: &[NodeId]) -> Result<Self, ProxyError> {
        Self::open(Ingress::loopback(nodes)?)
    }

    /// Like [`Proxies::start`], for nodes on a [packet network](crate::packets). The ports for peers are on its `host`,
    /// and the nodes are dialled from there. The ports for clients stay on the loopback of this process.
    ///
    /// # Errors
    /// As for [`Proxies::start`], or if the namespaces are gone.
    pub fn start_on(namespaces: &Namespaces, host: NodeId) -> Result<Self, ProxyError> {
        Self::open(Ingress::on_host(namespaces, host)?)
    }

    /// Starts only the ports for clients, for nodes on a [packet network](crate::packets). Through them, clients in
    /// this process reach the nodes' namespaces.
    ///
    /// # Errors
    /// As for [`Proxies::start`], or if the namespaces are gone.
    pub fn start_for_clients(namespaces: &Namespaces) -> Result<Self, ProxyError> {
        Self::open(Ingress::for_clients(namespaces)?)
    }

    /// Starts the proxy for nodes that share this process's network. Each node has two addresses in `block`: peers dial
    /// the first ([`AddressBlock::known`]) on these ports, and the node itself listens on the second
    /// ([`AddressBlock::own`]). `callers` identifies the caller of each connection.
    ///
    /// # Errors
    /// As for [`Proxies::start`], or if no port is given, a port is 0, or a node's number is not between 1 and 254.
    pub fn start_shared(
        nodes: &[NodeId],
        block: &AddressBlock,
        ports: &[u16],
        callers: &Arc<dyn Callers>,
    ) -> Result<Self, ProxyError> {
        let ports = ports.iter().copied().collect();
        Self::open(Ingress::shared(nodes, block, &ports, callers)?)
    }

    /// Starts the thread that serves the ports of `ingress`.
    fn open(ingress: Ingress) -> Result<Self, ProxyError> {
        let Ingress { nodes, ports, peers, clients } = ingress;
        let shared = Arc::new(Shared::new(&nodes));
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let (commands, inbox) = mpsc::channel(QUEUED_COMMANDS);
        let theirs = Arc::clone(&shared);
        let thread = std::thread::Builder::new().name("proxies".to_owned()).spawn(move || {
            let tasks = tokio::task::LocalSet::new();
            tasks.block_on(&runtime, serve(theirs, ports, inbox));
        })?;
        Ok(Self { shared, peers, clients, commands: Some(commands), thread: Some(thread) })
    }

    /// Returns the address at which `dialler` reaches `target`, or `None` for unknown nodes. If the target has several
    /// ports, returns the first.
    #[must_use]
    pub fn peer_address(&self, dialler: NodeId, target: NodeId) -> Option<SocketAddr> {
        self.peers.get(&Link::new(dialler, target)).copied()
    }

    /// Returns the address at which clients reach `node`, or `None` for an unknown node.
    #[must_use]
    pub fn client_address(&self, node: NodeId) -> Option<SocketAddr> {
        self.clients.get(&node).copied()
    }

    /// Sets the addresses on which `node` listens. `None` marks the node as down: new connections to it are reset, and
    /// existing ones end by themselves. With namespaces or shared ports, peers always reach the port that they dialled,
    /// so only the client address is used.
    pub fn set_upstream(&self, node: NodeId, upstream: Option<Upstream>) {
        self.shared.set_upstream(node, upstream);
    }

    /// Replaces the current plan on all links at once. After this returns, no byte passes a held link. The base plan
    /// stays in effect as well.
    ///
    /// # Errors
    /// [`ProxyError::Port`] if a port does not follow the plan, although the rest of the plan is in effect;
    /// [`ProxyError::Gone`] if the proxy's thread does not reply within 5 s.
    pub async fn apply(&self, plan: NetworkPlan) -> Result<AppliedPlan, ProxyError> {
        self.send_command(|reply| Command::Apply(plan, reply)).await
    }

    /// Sets the base plan, which is combined with every other plan. It can make the network slow for a whole run.
    ///
    /// # Errors
    /// As for [`Proxies::apply`].
    pub async fn set_base(&self, plan: NetworkPlan) -> Result<AppliedPlan, ProxyError> {
        self.send_command(|reply| Command::Base(plan, reply)).await
    }

    async fn send_command(
        &self,
        command: impl FnOnce(oneshot::Sender<Reply>) -> Command,
    ) -> Result<AppliedPlan, ProxyError> {
        let commands = self.commands.as_ref().ok_or(ProxyError::Gone)?;
        let (reply, answer) = oneshot::channel();
        let asked = async {
            commands.send(command(reply)).await.map_err(|_| ProxyError::Gone)?;
            answer.await.map_err(|_| ProxyError::Gone)?.map_err(ProxyError::Port)
        };
        tokio::time::timeout(APPLY_LIMIT, asked).await.unwrap_or(Err(ProxyError::Gone))
    }

    /// Removes all rules except the base plan, without waiting for the change to take effect. For use in `Drop`.
    pub fn release(&self) {
        let Some(commands) = &self.commands else { return };
        let deadline = Instant::now() + RELEASE_LIMIT;
        while let Err(mpsc::error::TrySendError::Full(_)) = commands.try_send(Command::Release) {
            if Instant::now() >= deadline {
                return;
            }
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    /// Returns the current counters of one link, or `None` for an unknown link.
    #[must_use]
    pub fn counters(&self, link: Link) -> Option<LinkCounters> {
        self.shared.link_counters(link).map(|counters| counters.read())
    }

    /// Returns the counters of the traffic between all clients and one node, or `None` for an unknown node.
    #[must_use]
    pub fn client_counters(&self, node: NodeId) -> Option<ClientCounters> {
        let [inward, outward] = self.shared.client_counters(node)?;
        Some(ClientCounters { inward: inward.read(), outward: outward.read() })
    }

    /// Returns the open client connections, ordered by id.
    #[must_use]
    pub fn client_connections(&self) -> Vec<ClientConnection> {
        self.shared.client_connections()
    }

    /// Returns how many connections were reset because their caller could not be identified.
    #[must_use]
    pub fn unknown_callers(&self) -> u64 {
        self.shared.unknown()
    }

    /// Returns how many connections the proxy carries at the moment.
    #[must_use]
    pub fn connections(&self) -> usize {
        self.shared.connections()
    }
}

impl Network for Proxies {
    fn apply(&self, plan: NetworkPlan) -> TryFuture<'_, AppliedPlan> {
        let applied = Self::apply(self, plan);
        Box::pin(async move { applied.await.map_err(|error| EnvironmentError(error.to_string())) })
    }

    fn release(&self) {
        Self::release(self);
    }

    fn client_connections(&self) -> Vec<ClientConnection> {
        Self::client_connections(self)
    }

    fn opened_connections(&self, link: Link) -> u64 {
        self.counters(link).map_or(0, |counters| counters.opened)
    }

    fn power(&self, node: NodeId, step: PowerStep) -> TryFuture<'_, Vec<PowerEffect>> {
        Box::pin(async move {
            let is_on = step == PowerStep::On;
            let done = self.send_command(|reply| Command::Power { node, is_on, reply }).await;
            done.map(|_| vec![PowerEffect::Silence])
                .map_err(|error| EnvironmentError(error.to_string()))
        })
    }
}

impl Drop for Proxies {
    fn drop(&mut self) {
        self.commands = None;
        self.thread.take().into_iter().for_each(join_thread);
    }
}
