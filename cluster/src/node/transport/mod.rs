//! Connections to the other nodes, with one queue and one task each.
//!
//! The node connects to all members of the configuration, and disconnects from nodes that leave it.
//!
//! Raft tolerates lost messages, so sending never waits. Each queue is limited in messages and
//! bytes. When it is full, the oldest message is dropped, because newer messages are more useful. A
//! broken connection is re-established with exponential backoff. Keep-alive pings detect a peer
//! that no longer responds. Without them, messages could be delayed by many seconds after a long
//! partition, because TCP waits longer before each retransmission.
//!
//! `addresses` says where the other nodes are. `frames` carries the messages of relays and shards
//! in the same way.

pub(super) mod addresses;
mod frames;

use parking_lot::Mutex;
use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep, timeout};
use tokio_stream::Stream;
use tonic::metadata::MetadataMap;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request as Call, Status};

use crate::log::{info, warning};
use crate::node::admission::Admission;
use crate::node::config::Config;
use crate::node::notices::NoticeKind;
use crate::node::tap::{self, Step};
use crate::node::{Addresses, wire};
use crate::proto::Envelope;
use crate::proto::peer_client::PeerClient;
use crate::raft::{Body, Configuration, Message, NodeId};
use addresses::AddressBook;

/// The maximum number of messages queued for a peer.
const QUEUE_MESSAGES: usize = 1024;
/// The maximum size of the entries queued for a peer, in bytes.
const QUEUE_BYTES: usize = 32 << 20;
/// The connect timeout.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
const TOO_SLOW: &str = "the connection took too long";
/// The initial reconnect backoff.
const RECONNECT_PAUSE_MIN: Duration = Duration::from_millis(20);
/// The maximum reconnect backoff.
const RECONNECT_PAUSE_MAX: Duration = Duration::from_millis(500);
/// The keep-alive ping interval and timeout.
const KEEP_ALIVE: Duration = Duration::from_secs(3);
/// How long to stay connected to a non-member after the last message to it.
const LINGER: Duration = Duration::from_secs(5);
/// The gRPC metadata key for the sender's peer listen address.
pub(crate) const PEER_ADDRESS: &str = "peer-address";
/// The gRPC metadata key for the sender's client listen address.
pub(crate) const CLIENT_ADDRESS: &str = "client-address";
/// The HTTP/2 flow control window in bytes. Large enough that it never limits the appends in
/// flight.
const FLOW_CONTROL_WINDOW: u32 = 8 << 20;

/// Connects to a peer, with a timeout.
pub(crate) async fn connect(address: SocketAddr) -> Result<Channel, String> {
    let endpoint = Endpoint::from_shared(format!("http://{address}"))
        .map_err(|error| error.to_string())?
        .connect_timeout(CONNECT_TIMEOUT)
        .tcp_nodelay(true)
        .initial_stream_window_size(FLOW_CONTROL_WINDOW)
        .initial_connection_window_size(FLOW_CONTROL_WINDOW)
        .http2_keep_alive_interval(KEEP_ALIVE)
        .keep_alive_timeout(KEEP_ALIVE)
        .keep_alive_while_idle(true);
    match timeout(CONNECT_TIMEOUT * 2, endpoint.connect()).await {
        Ok(connected) => connected.map_err(|error| innermost(&error)),
        Err(_) => Err(TOO_SLOW.to_owned()),
    }
}

/// Returns the root cause of an error, usually from the operating system.
fn innermost(error: &dyn std::error::Error) -> String {
    let mut error = error;
    while let Some(source) = error.source() {
        error = source;
    }
    error.to_string()
}

/// The type of the messages on a stream between two nodes.
pub(crate) trait Streamed: Clone + Send + Unpin + 'static {
    /// Returns the first message of every stream.
    fn hello(cluster: u64, from: NodeId, to: NodeId, identity: u64) -> Self;

    /// Shows the message to the [`tap`].
    fn tap(&self, step: Step);

    /// Sends the messages until the stream ends.
    fn stream(
        channel: Channel,
        call: Call<QueueStream<Self>>,
    ) -> impl Future<Output = Result<(), Status>> + Send;
}

impl Streamed for Envelope {
    fn hello(cluster: u64, from: NodeId, to: NodeId, identity: u64) -> Envelope {
        Envelope { identity, ..wire::encode_notice(cluster, from, to, NoticeKind::Hello) }
    }

    fn tap(&self, step: Step) {
        tap::envelope(step, self);
    }

    async fn stream(channel: Channel, call: Call<QueueStream<Envelope>>) -> Result<(), Status> {
        PeerClient::new(channel).raft(call).await.map(drop)
    }
}

/// The queues and connections to the other nodes.
pub(crate) struct Transport<M = Envelope> {
    id: NodeId,
    cluster: u64,
    admission: Admission,
    /// The addresses on which this node listens, for peers that do not know them.
    own: Addresses,
    addresses: AddressBook,
    /// The shortest election timeout.
    election: Duration,
    links: BTreeMap<NodeId, Link<M>>,
    // Dropping the set aborts its tasks.
    tasks: JoinSet<()>,
}

struct Link<M> {
    address: SocketAddr,
    queue: Queue<M>,
    task: AbortHandle,
    /// When to disconnect if no further message is sent. `None` for members.
    until: Option<Instant>,
}

impl<M: Streamed> Transport<M> {
    /// Creates the transport without connections.
    pub(crate) fn new(
        config: &Config,
        admission: Admission,
        own: Addresses,
        addresses: AddressBook,
    ) -> Transport<M> {
        let Config { id, cluster, election, .. } = *config;
        let links = BTreeMap::new();
        let tasks = JoinSet::new();
        Transport { id, cluster, admission, own, addresses, election, links, tasks }
    }

    /// Disconnects from non-members after [`LINGER`] without a message to them.
    pub(crate) fn disconnect_idle(&mut self, now: Instant) {
        self.links.retain(|_, link| {
            let keep = link.until.is_none_or(|until| now < until);
            if !keep {
                link.task.abort();
            }
            keep
        });
        // Discard the results of the tasks that have ended.
        while self.tasks.try_join_next().is_some() {}
    }

    /// Returns the link to `to` at this address. Connects if necessary.
    fn link(&mut self, to: NodeId, address: SocketAddr) -> &mut Link<M> {
        if let Some(old) = self.links.get(&to)
            && old.address != address
        {
            old.task.abort();
            self.links.remove(&to);
        }
        self.links.entry(to).or_insert_with(|| {
            let queue = Queue::new();
            let hello =
                (to, M::hello(self.cluster, self.id, to, self.admission.identities().own()));
            let own = self.own;
            let admission = self.admission.clone();
            let work = keep_connected(address, own, admission, hello, queue.clone(), self.election);
            let task = self.tasks.spawn(work);
            Link { address, queue, task, until: None }
        })
    }
}

impl Transport {
    /// Connects to the members of a new configuration. Connections to non-members are closed after
    /// [`LINGER`].
    pub(crate) fn set_configuration(&mut self, configuration: &Configuration) {
        self.addresses.set_configuration(configuration);
        let members = configuration.members();
        for link in self.links.values_mut() {
            link.until.get_or_insert(Instant::now() + LINGER);
        }
        for member in members {
            if let Some(address) = self.addresses.get(member)
                && member != self.id
            {
                self.link(member, address).until = None;
                // A node stores only the identities of members, and it may not have counted this
                // node as one when the stream began.
                self.send_notice(member, NoticeKind::Hello);
            }
        }
    }

    /// Sends a message, or drops it if the queue is full. A non-member gets messages too if its
    /// address is known: it may have a newer configuration than this node, or it may have to learn
    /// of its removal.
    pub(crate) fn send(&mut self, message: Message) {
        let to = message.to;
        let weight = weight(&message);
        self.enqueue(to, weight, wire::encode(self.cluster, message));
    }

    /// Sends a notice, or drops it if the queue is full.
    pub(crate) fn send_notice(&mut self, to: NodeId, kind: NoticeKind) {
        self.enqueue(to, 0, wire::encode_notice(self.cluster, self.id, to, kind));
    }

    /// Queues an envelope, unless the address is unknown. Extends the life of a non-member's link.
    fn enqueue(&mut self, to: NodeId, weight: usize, envelope: Envelope) {
        if !self.links.contains_key(&to) {
            let Some(address) = self.addresses.get(to) else { return };
            // Only a non-member's link has an expiry time. It is extended below.
            self.link(to, address).until = Some(Instant::now());
        }
        let Some(link) = self.links.get_mut(&to) else { return };
        if link.until.is_some() {
            link.until = Some(Instant::now() + LINGER);
        }
        let identity = self.admission.identities().own();
        link.queue.push(weight, Envelope { identity, ..envelope });
    }
}

/// Returns the size of a message, which counts towards the byte limit of its queue.
fn weight(message: &Message) -> usize {
    match &message.body {
        Body::Append { entries, .. } => {
            entries.iter().map(|entry| 32 + entry.payload.size()).sum::<usize>()
        }
        _ => 0,
    }
}

/// Streams the queue to a peer, and reconnects with backoff until the task is aborted.
///
/// Each stream begins with `hello`, and its metadata tells the peer this node's `own` addresses.
async fn keep_connected<M: Streamed>(
    address: SocketAddr,
    own: Addresses,
    admission: Admission,
    (peer, hello): (NodeId, M),
    queue: Queue<M>,
    election_timeout: Duration,
) {
    let mut pause = RECONNECT_PAUSE_MIN;
    // A restarted node should hear from the leader before its election timeout ends.
    let longest_pause = (election_timeout / 2).clamp(RECONNECT_PAUSE_MIN, RECONNECT_PAUSE_MAX);
    let mut last_error = String::new();
    let mut was_refused = false;

    loop {
        let start = Instant::now();
        let connected = timeout(election_timeout * 2, connect(address)).await;
        let end_reason = match connected.unwrap_or_else(|_| Err(TOO_SLOW.to_owned())) {
            Ok(channel) => {
                // A peer that keeps refusing this node would otherwise fill the log.
                if !was_refused {
                    info!("connected to node {peer}");
                }
                let mut call = admission.greeting(peer).call(queue.stream(hello.clone()));
                announce_addresses(&own, call.metadata_mut());
                let answer = M::stream(channel, call).await;
                was_refused = answer.as_ref().is_err_and(|s| s.code() == Code::FailedPrecondition);
                match answer {
                    Ok(()) => "it ended the stream".to_owned(),
                    Err(status) if was_refused => status.message().to_owned(),
                    Err(status) => innermost(&status),
                }
            }
            Err(error) => error,
        };

        // An attempt that lasted long resets the backoff. Quick failures are logged only if the
        // reason changes.
        let was_stable = start.elapsed() > RECONNECT_PAUSE_MAX * 2;
        if was_stable || last_error != end_reason {
            warning!("no connection to node {peer} ({address}): {end_reason}");
        }

        last_error = end_reason;
        pause = if was_stable { RECONNECT_PAUSE_MIN } else { (pause * 2).min(longest_pause) };
        sleep(pause).await;
    }
}

/// Adds this node's addresses to the metadata of a stream.
fn announce_addresses(own: &Addresses, metadata: &mut MetadataMap) {
    let mut announce = |key: &'static str, address: SocketAddr| {
        if let Ok(value) = address.to_string().parse() {
            metadata.insert(key, value);
        }
    };
    // An address such as 0.0.0.0 cannot be dialled.
    if !own.peer.ip().is_unspecified() {
        announce(PEER_ADDRESS, own.peer);
    }
    announce(CLIENT_ADDRESS, own.client);
}

/// A peer's send queue.
#[derive(Clone)]
struct Queue<M> {
    inner: Arc<Mutex<QueueState<M>>>,
}

struct QueueState<M> {
    messages: VecDeque<(usize, M)>,
    bytes: usize,
    /// The ID of the newest stream. Only this stream takes messages from the queue.
    stream: u64,
    waker: Option<Waker>,
}

impl<M: Streamed> Queue<M> {
    fn new() -> Queue<M> {
        let state = QueueState { messages: VecDeque::new(), bytes: 0, stream: 0, waker: None };
        Queue { inner: Arc::new(Mutex::new(state)) }
    }

    /// Adds a message, and drops the oldest ones while the queue exceeds its limits.
    fn push(&self, weight: usize, message: M) {
        message.tap(Step::Sent);
        let mut waiting = self.inner.lock();
        waiting.messages.push_back((weight, message));
        waiting.bytes += weight;
        while waiting.messages.len() > QUEUE_MESSAGES || waiting.bytes > QUEUE_BYTES {
            let Some((weight, oldest)) = waiting.messages.pop_front() else { break };
            oldest.tap(Step::Dropped);
            waiting.bytes -= weight;
        }
        if let Some(waker) = waiting.waker.take() {
            waker.wake();
        }
    }

    /// Starts a new stream that sends `hello` first, and ends the previous one.
    fn stream(&self, hello: M) -> QueueStream<M> {
        let mut waiting = self.inner.lock();
        waiting.stream += 1;
        if let Some(waker) = waiting.waker.take() {
            waker.wake();
        }
        QueueStream { queue: self.clone(), hello: Some(hello), number: waiting.stream }
    }
}

/// The messages of one connection.
pub(crate) struct QueueStream<M> {
    queue: Queue<M>,
    hello: Option<M>,
    number: u64,
}

impl<M: Streamed> Stream for QueueStream<M> {
    type Item = M;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<M>> {
        if let Some(hello) = self.hello.take() {
            return Poll::Ready(Some(hello));
        }
        let mut waiting = self.queue.inner.lock();
        // This stream ends if a newer stream has taken over the queue.
        if waiting.stream != self.number {
            return Poll::Ready(None);
        }
        if let Some((weight, message)) = waiting.messages.pop_front() {
            waiting.bytes -= weight;
            return Poll::Ready(Some(message));
        }
        waiting.waker = Some(context.waker().clone());
        Poll::Pending
    }
}

#[cfg(test)]
mod tests {
    use tokio_stream::StreamExt;

    use super::*;

    fn envelope(term: u64) -> Envelope {
        Envelope { term, ..Envelope::default() }
    }

    #[tokio::test]
    async fn a_full_queue_drops_the_oldest_and_a_new_stream_ends_the_old_one() {
        let queue = Queue::new();
        let mut old = queue.stream(envelope(1111));
        for term in 0..QUEUE_MESSAGES as u64 + 5 {
            queue.push(1, envelope(term));
        }

        assert_eq!(old.next().await.map(|e| e.term), Some(1111), "a stream begins with its hello");
        assert_eq!(old.next().await.map(|e| e.term), Some(5), "messages 0 to 4 were dropped");

        let mut new = queue.stream(envelope(2222));
        assert_eq!(old.next().await, None, "the new stream has ended the old one");
        assert_eq!(new.next().await.map(|e| e.term), Some(2222));
        assert_eq!(new.next().await.map(|e| e.term), Some(6), "the new stream continues the queue");

        queue.push(QUEUE_BYTES, envelope(7777));
        assert_eq!(
            new.next().await.map(|e| e.term),
            Some(7777),
            "a message of the full size displaces all others"
        );
    }
}
