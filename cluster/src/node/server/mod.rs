//! The gRPC services for clients, other nodes and operators.
//!
//! The services only validate and convert requests; the driver makes all decisions. They reach the
//! driver through bounded channels. If the channel is full, a client request is answered with
//! "overloaded" at once. A Raft message waits instead, which applies backpressure to its sender.
//!
//! Read `client` and `peer` first. `validate` checks a client's request, and `forward` passes it to
//! the leader. `session`, `watch`, `backup` and `snapshot` serve the streams. `connections`,
//! `slots`, `buffered`, `routes` and `unary` bring a call to its service, and know nothing of Raft.
//! `monitoring` serves the metrics and `readiness` over HTTP.

mod backup;
mod buffered;
mod client;
mod connections;
pub(super) mod forward;
pub(super) mod layers;
mod members;
pub(super) mod monitoring;
mod peer;
mod readiness;
mod routes;
pub(super) mod session;
mod shards;
mod slots;
mod snapshot;
mod unary;
mod validate;
mod watch;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::sync::{Mutex, Semaphore, mpsc, oneshot};
use tokio::time::Instant;
use tonic::Status;
use tonic::metadata::MetadataMap;

use crate::bug::Bugs;
use crate::node::NodeError;
use crate::node::admission::Admission;
use crate::node::admission::greeting::Greeting;
use crate::node::config::{Config, DEADLINE_MAX, REQUEST_MAX};
use crate::node::descriptors::Shares;
use crate::node::driver::Inputs;
use crate::node::driver::backups::BackupInput;
use crate::node::driver::snapshots::{SnapshotEvent, SnapshotRequest};
use crate::node::driver::state::StateRequest;
use crate::node::driver::watches::NextChanges;
use crate::node::metrics::Sample;
use crate::node::metrics::requests::RequestMetrics;
use crate::node::notices::Notice;
use crate::node::reply::{
    PendingRequest, Reply, ReplyTo, RequestKind, STOPPING, not_applied, unknown_outcome,
};
use crate::node::shards::ShardsHandle;
use crate::node::shards::requests::is_for_shards;
use crate::node::transport::addresses::AddressBook;
use crate::proto::admin_server::AdminServer;
use crate::proto::backup_server::BackupServer;
use crate::proto::kv_server::KvServer;
use crate::proto::layers_server::LayersServer;
use crate::proto::members_server::MembersServer;
use crate::proto::peer_server::PeerServer;
use crate::proto::shards_server::ShardsServer;
use crate::proto::{Error, ListMembersResponse, Reason, Request, StatusResponse};
use crate::raft::{Message, NodeId};
use crate::snapshot::SnapshotFiles;
use connections::serve;
use forward::Forwarder;
use routes::Routes;
use validate::request_kind;

/// The capacity of the driver's request queue.
const REQUEST_QUEUE: usize = 1024;
/// The capacity of the driver's Raft message queue.
const MESSAGE_QUEUE: usize = 1024;
/// The capacity of the driver's status request queue.
const STATUS_QUEUE: usize = 16;
/// The maximum number of concurrent `ReadState` requests.
const STATE_READERS: usize = 4;
/// The capacity of the driver's notice queue.
const NOTICE_QUEUE: usize = 16;
/// The capacity of the driver's snapshot request queue.
const SNAPSHOT_REQUEST_QUEUE: usize = 16;
/// The capacity of the driver's snapshot event queue.
const SNAPSHOT_EVENT_QUEUE: usize = 16;
/// The capacity of the driver's watch request queue.
const WATCH_QUEUE: usize = 64;
/// The maximum size of a message between nodes. Large enough for an append with the largest
/// entries.
const PEER_MESSAGE_MAX: usize = 64 << 20;

/// The handle through which the services reach the driver.
#[derive(Clone)]
pub(super) struct DriverHandle {
    id: NodeId,
    cluster: u64,
    addresses: AddressBook,
    term: Arc<AtomicU64>,
    messages: mpsc::Sender<Message>,
    pub(super) requests: mpsc::Sender<PendingRequest>,
    status: mpsc::Sender<oneshot::Sender<StatusResponse>>,
    members: mpsc::Sender<oneshot::Sender<ListMembersResponse>>,
    samples: mpsc::Sender<oneshot::Sender<Sample>>,
    metrics: RequestMetrics,
    state: mpsc::Sender<StateRequest>,
    /// Limits the number of threads that compute digests of the state.
    state_readers: Arc<Semaphore>,
    notices: mpsc::Sender<Notice>,
    admission: Admission,
    pub(super) snapshot_events: mpsc::Sender<SnapshotEvent>,
    snapshot_requests: mpsc::Sender<SnapshotRequest>,
    /// Limits the number of calls that wait for a snapshot.
    snapshot_permits: Arc<Semaphore>,
    files: SnapshotFiles,
    /// Locked while a snapshot is received, so that only one is received at a time.
    receiving: Arc<Mutex<()>>,
    /// Limits the number of session streams.
    streams: Arc<Semaphore>,
    watches: mpsc::Sender<NextChanges>,
    /// Limits the number of watches.
    watch_permits: Arc<Semaphore>,
    backups: mpsc::Sender<BackupInput>,
    bugs: Bugs,
    pub(super) shards: Option<ShardsHandle>,
}

impl DriverHandle {
    /// Creates both ends of the channels between the services and the driver.
    ///
    /// Returns the services' end, the driver's end, and the shared term.
    pub(super) fn new(
        config: &Config,
        addresses: AddressBook,
        files: SnapshotFiles,
        admission: Admission,
        metrics: RequestMetrics,
    ) -> (DriverHandle, Inputs, Arc<AtomicU64>) {
        let (message_sender, messages) = mpsc::channel(MESSAGE_QUEUE);
        let (request_sender, requests) = mpsc::channel(REQUEST_QUEUE);
        let (status_sender, status) = mpsc::channel(STATUS_QUEUE);
        let (members_sender, members) = mpsc::channel(STATUS_QUEUE);
        let (sample_sender, samples) = mpsc::channel(STATUS_QUEUE);
        let (state_sender, state) = mpsc::channel(STATE_READERS);
        let (notice_sender, notices) = mpsc::channel(NOTICE_QUEUE);
        let (snapshot_event_sender, snapshot_events) = mpsc::channel(SNAPSHOT_EVENT_QUEUE);
        let (snapshot_request_sender, snapshot_requests) = mpsc::channel(SNAPSHOT_REQUEST_QUEUE);
        let (watch_sender, watches) = mpsc::channel(WATCH_QUEUE);
        let (backup_sender, backups) = mpsc::channel(backup::STREAMS_MAX);

        // The driver publishes its current term here, for the services to read.
        let term = Arc::new(AtomicU64::new(0));
        let driver = DriverHandle {
            id: config.id,
            cluster: config.cluster,
            addresses,
            term: Arc::clone(&term),
            messages: message_sender,
            requests: request_sender,
            status: status_sender,
            members: members_sender,
            samples: sample_sender,
            metrics,
            state: state_sender,
            state_readers: Arc::new(Semaphore::new(STATE_READERS)),
            notices: notice_sender,
            admission,
            snapshot_events: snapshot_event_sender,
            snapshot_requests: snapshot_request_sender,
            snapshot_permits: Arc::new(Semaphore::new(SNAPSHOT_REQUEST_QUEUE)),
            files,
            receiving: Arc::default(),
            streams: Arc::new(Semaphore::new(session::STREAMS_MAX)),
            watches: watch_sender,
            watch_permits: Arc::new(Semaphore::new(watch::WATCHES_MAX)),
            backups: backup_sender,
            bugs: config.bugs,
            shards: None,
        };

        (
            driver,
            Inputs {
                messages,
                requests,
                status,
                members,
                samples,
                state,
                snapshot_events,
                notices,
                snapshot_requests,
                watches,
                backups,
            },
            term,
        )
    }

    /// Checks that a call comes from this node's cluster, and returns its greeting if it has one.
    async fn admit(&self, metadata: &MetadataMap) -> Result<Option<Greeting>, Status> {
        self.admission.admit(metadata, &self.notices).await
    }

    /// Executes a client's request on this node.
    async fn execute(&self, request: Request, deadline: Instant) -> Reply {
        match request_kind(request) {
            Ok(kind) => self.submit(kind, deadline).await,
            Err(error) => self.refuse(error),
        }
    }

    /// Opens a session on this node.
    async fn open_session(&self, deadline: Instant) -> Reply {
        self.submit(RequestKind::open_session(), deadline).await
    }

    /// Returns the queue that takes a client's request: the driver's, or that of the shards.
    fn queue_for(&self, kind: &RequestKind) -> &mpsc::Sender<PendingRequest> {
        match &self.shards {
            Some(shards) if is_for_shards(kind) => &shards.requests,
            _ => &self.requests,
        }
    }

    fn submit(&self, kind: RequestKind, deadline: Instant) -> impl Future<Output = Reply> {
        self.submit_to(self.queue_for(&kind), kind, deadline)
    }

    /// Queues a request and waits for its reply. A full queue refuses the request at once.
    async fn submit_to(
        &self,
        queue: &mpsc::Sender<PendingRequest>,
        kind: RequestKind,
        deadline: Instant,
    ) -> Reply {
        let (reply, answer) = oneshot::channel();
        let request = PendingRequest { kind, deadline, reply: ReplyTo::Call(reply) };
        match queue.try_send(request) {
            Ok(()) => {}
            Err(mpsc::error::TrySendError::Full(_)) => {
                let message = "too many requests are waiting";
                return self.refuse(not_applied(Reason::Overloaded, message));
            }
            Err(mpsc::error::TrySendError::Closed(_)) => {
                return self.refuse(not_applied(Reason::Stopping, STOPPING));
            }
        }
        // The driver answers by the deadline. If it has stopped instead, the outcome is unknown,
        // because it may already have proposed the request.
        let gone = || self.refuse(unknown_outcome(Reason::Stopping, STOPPING));
        answer.await.unwrap_or_else(|_| gone())
    }

    /// Takes a snapshot now, and returns the last index that it covers.
    async fn take_snapshot(&self) -> Result<u64, Error> {
        let busy = |_| not_applied(Reason::Overloaded, "too many snapshot requests are waiting");
        let _permit = self.snapshot_permits.try_acquire().map_err(busy)?;
        let (request, answer) = oneshot::channel();
        let stopping = || not_applied(Reason::Stopping, STOPPING);
        self.snapshot_requests.send(request).await.map_err(|_| stopping())?;
        match tokio::time::timeout(DEADLINE_MAX, answer).await {
            Ok(Ok(Ok(index))) => Ok(index),
            Ok(Ok(Err(message))) => Err(not_applied(Reason::StorageFailed, message)),
            Ok(Err(_)) => Err(stopping()),
            Err(_) => Err(unknown_outcome(Reason::Deadline, "the snapshot is still being written")),
        }
    }

    fn refuse(&self, error: Error) -> Reply {
        Reply::error(self.term(), error)
    }

    /// Returns the current term, as last reported by the driver.
    fn term(&self) -> u64 {
        self.term.load(Ordering::Relaxed)
    }
}

/// Converts a request's timeout into a deadline.
fn deadline(milliseconds: u32) -> Instant {
    let asked = match milliseconds {
        0 => DEADLINE_MAX,
        some => Duration::from_millis(some.into()).min(DEADLINE_MAX),
    };
    Instant::now() + asked
}

/// Runs the services for clients and operators.
pub(super) fn serve_clients(
    driver: DriverHandle,
    forwarder: Forwarder,
    listener: TcpListener,
) -> impl Future<Output = NodeError> {
    let members = MembersServer::new(members::MembersService { driver: driver.clone() });
    let backup = BackupServer::new(backup::BackupService::new(driver.clone(), forwarder.clone()));
    let shards = ShardsServer::new(shards::ShardsService { driver: driver.clone() });
    let service = Arc::new(client::ClientService::new(driver, forwarder));
    let kv = KvServer::from_arc(Arc::clone(&service)).max_decoding_message_size(REQUEST_MAX);
    let admin = AdminServer::from_arc(Arc::clone(&service));
    let routes = Routes::Clients { service, kv, admin, members, backup, shards };
    serve(routes, listener, Shares::of_process().clients)
}

/// Runs the service for the other nodes.
pub(super) fn serve_peers(
    driver: DriverHandle,
    queues: layers::FrameQueues,
    listener: TcpListener,
) -> impl Future<Output = NodeError> {
    let layers = LayersServer::new(layers::LayersService { driver: driver.clone(), queues })
        .max_decoding_message_size(PEER_MESSAGE_MAX);
    let peer = PeerServer::new(peer::PeerService::new(driver))
        .max_decoding_message_size(PEER_MESSAGE_MAX)
        .max_encoding_message_size(PEER_MESSAGE_MAX);
    serve(Routes::Peers { peer, layers }, listener, Shares::of_process().peers)
}
