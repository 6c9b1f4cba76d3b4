//! The service for backups.
//!
//! A backup is a linearizable read of the whole state. The node makes an empty read through the
//! leader, waits until it has itself applied the revision of that read, and copies its own state.
//! A follower can therefore serve a backup, which spares the leader.
//!
//! The copy is encoded by a thread with a low priority, at a limited rate, and only as fast as the
//! client reads. A client that stops reading is dropped, because its copy keeps old values in memory.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::time::{Instant, interval, sleep, timeout, timeout_at};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request as Call, Response as Answer, Status};

use super::DriverHandle;
use super::forward::Forwarder;
use crate::bug::LayerBug;
use crate::kv::Store;
use crate::node::driver::backups::{BackupInput, CopyRequest, Feed, StateCopy, other_cluster};
use crate::node::reply::{STOPPING, not_applied};
use crate::node::shards::requests::unsupported;
use crate::node::wire;
use crate::proto::backup_response::Part;
use crate::proto::backup_server::Backup;
use crate::proto::{
    BackupEntries, BackupHead, BackupRequest, BackupResponse, BackupResume, Error, Reason, Request,
    Transaction, request, response,
};
use crate::raft::Index;
use crate::snapshot::RateLimiter;

/// The maximum number of streams on a node.
pub(super) const STREAMS_MAX: usize = 16;
/// The maximum number of streams that are copying the state.
const COPIES_MAX: usize = 2;
/// The maximum rate of a copy, in bytes per second.
const RATE: u64 = 64 << 20;
/// After this many bytes, the rate of a copy is measured afresh.
const BURST_BYTES: u64 = RATE / 64;
/// The nice value of the thread that encodes a copy.
const NICENESS: i32 = 10;
/// How long a client may read nothing.
const STALL_MAX: Duration = Duration::from_secs(30);
/// The interval at which new entries are sent.
const FEED_INTERVAL: Duration = Duration::from_millis(20);
/// How long a stream may be silent before the node checks that it can reach a leader.
const SILENCE_MAX: Duration = Duration::from_millis(250);

type Responses = mpsc::Sender<Result<BackupResponse, Status>>;

/// Serves backups.
#[derive(Clone)]
pub(super) struct BackupService {
    driver: DriverHandle,
    forwarder: Forwarder,
    streams: Arc<Semaphore>,
    copies: Arc<Semaphore>,
}

#[tonic::async_trait]
impl Backup for BackupService {
    type CopyStream = ReceiverStream<Result<BackupResponse, Status>>;

    async fn copy(&self, call: Call<BackupRequest>) -> Result<Answer<Self::CopyStream>, Status> {
        let full = |_| Status::resource_exhausted("too many backups are running");
        let permit = Arc::clone(&self.streams).try_acquire_owned().map_err(full)?;
        let (responses, stream) = mpsc::channel(1);
        let service = self.clone();
        tokio::spawn(async move {
            let _permit = permit;
            tokio::select! {
                () = responses.closed() => {}
                result = service.serve(call.into_inner(), &responses) => {
                    if let Err(error) = result {
                        drop(send(&responses, Part::Error(error)).await);
                    }
                }
            }
        });
        Ok(Answer::new(ReceiverStream::new(stream)))
    }
}

impl BackupService {
    pub(super) fn new(driver: DriverHandle, forwarder: Forwarder) -> BackupService {
        let [streams, copies] = [STREAMS_MAX, COPIES_MAX].map(Semaphore::new).map(Arc::new);
        BackupService { driver, forwarder, streams, copies }
    }

    /// Sends a copy of the state, unless the request resumes an archive. With `follow` or `resume`,
    /// then sends new entries until an error occurs. The caller sends that error.
    async fn serve(&self, request: BackupRequest, responses: &Responses) -> Result<(), Error> {
        if self.driver.shards.is_some() {
            return Err(unsupported("backups"));
        }
        let BackupRequest { deadline_ms, follow, resume } = request;
        let deadline = super::deadline(deadline_ms);
        let feed = Feed::default();
        if let Some(resume) = resume {
            self.resume(resume, &feed, deadline).await?;
        } else {
            let mut parts = self.start_copy(follow.then(|| feed.clone()), deadline).await?;
            while let Some(part) = parts.recv().await {
                send(responses, part).await?;
                // Entries are sent between the blocks, because a long copy would overflow the feed.
                send_entries(responses, &feed).await?;
            }
            if !follow {
                return Ok(());
            }
        }
        self.stream_entries(&feed, deadline_ms, responses).await
    }

    /// Sends the entries of `feed` as they arrive, and an empty batch as a keepalive when there are none.
    async fn stream_entries(
        &self,
        feed: &Feed,
        deadline_ms: u32,
        responses: &Responses,
    ) -> Result<(), Error> {
        let mut ticks = interval(FEED_INTERVAL);
        let mut last_sent_at = Instant::now();
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            while send_entries(responses, feed).await? {
                last_sent_at = Instant::now();
            }

            if last_sent_at.elapsed() >= SILENCE_MAX {
                // A node that is cut off, or cannot write, gets no entries either. So it first proves that
                // it has applied the current revision. If that fails, its client asks another node.
                let deadline = super::deadline(deadline_ms);
                let revision = self.current_revision(deadline).await?;
                self.state(revision, None, deadline).await?;
                send(responses, Part::Entries(BackupEntries::default())).await?;
                last_sent_at = Instant::now();
            }
        }
    }

    /// Copies the state, and returns the responses that carry it.
    async fn start_copy(
        &self,
        feed: Option<Feed>,
        deadline: Instant,
    ) -> Result<mpsc::Receiver<Part>, Error> {
        let busy = |_| not_applied(Reason::Overloaded, "too many backups are running");
        let permit = Arc::clone(&self.copies).try_acquire_owned().map_err(busy)?;

        let at_least = if self.driver.bugs.has_layer(LayerBug::BackupFromAnyNode) {
            // Implements the bug `backup-from-any-node`: the node copies what it has applied.
            self.tell(BackupInput::Mark(LayerBug::BackupFromAnyNode, true)).await?;
            0
        } else {
            self.current_revision(deadline).await?
        };
        let StateCopy { last, configuration, mut store } =
            self.state(at_least, feed, deadline).await?;
        if self.driver.bugs.has_layer(LayerBug::BackupTorn) {
            self.tear(&mut store).await?;
        }

        let DriverHandle { id, cluster, ref admission, .. } = self.driver;
        let head = BackupHead {
            cluster,
            node: id,
            identities: admission.greeting(id).identities.into_iter().collect(),
            last: wire::encode_position(last),
            configuration: Some(wire::encode_configuration(&configuration)),
            keys: store.key_count() as u64,
            // `encode` fills this in.
            size: 0,
        };

        let (sender, parts) = mpsc::channel(1);
        // The thread is not taken from the runtime's pool, because it cannot raise its priority again.
        let thread = std::thread::Builder::new().name("backup".to_owned());
        let started = thread.spawn(move || encode(head, &store, &sender, permit));
        started.map_err(|e| not_applied(Reason::Overloaded, format!("no thread starts: {e}")))?;
        Ok(parts)
    }

    /// Checks that a backup was begun on this cluster, and subscribes to the entries that it lacks.
    async fn resume(
        &self,
        resume: BackupResume,
        feed: &Feed,
        deadline: Instant,
    ) -> Result<(), Error> {
        let BackupResume { cluster, identities, after } = resume;
        let after = wire::decode_position(after).unwrap_or_default();
        let own = self.driver.admission.identities().own();
        // Another cluster may have the same ID. The backup then knows this node by another identity,
        // or is ahead of the log.
        if cluster != self.driver.cluster
            || identities.get(&self.driver.id).is_some_and(|known| *known != own)
            || after.index > self.current_revision(deadline).await?
        {
            return Err(other_cluster());
        }
        self.tell(BackupInput::Follow(after, feed.clone())).await
    }

    /// Returns a revision that includes everything that was acknowledged before this call.
    async fn current_revision(&self, deadline: Instant) -> Result<Index, Error> {
        // An empty transaction is a linearizable read that returns the revision.
        let operation = Some(request::Operation::Transaction(Transaction::default()));
        let read = Request { operation, ..Request::default() };
        let reply = self.driver.execute(read.clone(), deadline).await;
        let leader = reply.other_leader();
        let mut answer = reply.into_response(self.driver.id);
        if let Some(leader) = leader {
            answer = self.forwarder.execute(leader, read, deadline, answer).await;
        }
        match answer.outcome {
            Some(response::Outcome::Transaction(result)) => Ok(result.revision),
            Some(response::Outcome::Error(error)) => Err(error),
            _ => Err(not_applied(Reason::ForwardBroken, "the leader answered another question")),
        }
    }

    /// Returns a copy of the state, once the entry at index `at_least` is applied.
    async fn state(
        &self,
        at_least: Index,
        feed: Option<Feed>,
        deadline: Instant,
    ) -> Result<StateCopy, Error> {
        let (reply, copy) = oneshot::channel();
        self.tell(BackupInput::Copy(CopyRequest { at_least, feed, reply })).await?;
        let late = |_| not_applied(Reason::Deadline, "this node lags behind the leader");
        timeout_at(deadline, copy).await.map_err(late)?.map_err(|_| stopping())
    }

    /// Implements the bug `backup-torn`: the keys are read from the live state, piece by piece.
    async fn tear(&self, store: &mut Store) -> Result<(), Error> {
        const PIECES: u32 = 4;
        let mut is_torn = false;
        for piece in 1..PIECES {
            sleep(Duration::from_millis(50)).await;
            // Copy whatever is applied now, with the default deadline.
            let live = self.state(0, None, super::deadline(0)).await?;
            is_torn |= store.read_piece_from(&live.store, piece, PIECES);
        }
        self.tell(BackupInput::Mark(LayerBug::BackupTorn, is_torn)).await
    }

    async fn tell(&self, input: BackupInput) -> Result<(), Error> {
        self.driver.backups.send(input).await.map_err(|_| stopping())
    }
}

/// Implements the bug `archive-stops-early`. An archive that is stopped makes an empty read, and
/// waits for the revision of that read. This function lowers the revision to the last entry that
/// the archive was sent.
pub(super) async fn stop_archive_early(driver: &DriverHandle, revision: &mut Index) {
    let (reply, last_sent) = oneshot::channel();
    drop(driver.backups.send(BackupInput::LastSent(reply)).await);
    let Ok(Some(last_sent)) = last_sent.await else { return };
    let mark = BackupInput::Mark(LayerBug::ArchiveStopsEarly, last_sent < *revision);
    drop(driver.backups.send(mark).await);
    *revision = last_sent.min(*revision);
}

fn stopping() -> Error {
    not_applied(Reason::Stopping, STOPPING)
}

async fn send(responses: &Responses, part: Part) -> Result<(), Error> {
    match timeout(STALL_MAX, responses.send(Ok(BackupResponse { part: Some(part) }))).await {
        Ok(Ok(())) => Ok(()),
        _ => Err(not_applied(Reason::Deadline, "the client does not read the backup")),
    }
}

/// Sends the next entries of a feed. Returns whether there were any.
async fn send_entries(responses: &Responses, feed: &Feed) -> Result<bool, Error> {
    let entries: Vec<_> = feed.take()?.into_iter().map(wire::encode_entry).collect();
    if entries.is_empty() {
        return Ok(false);
    }
    send(responses, Part::Entries(BackupEntries { entries })).await.map(|()| true)
}

/// Sends the head, the blocks and the checksum of a state to `parts`, at a low priority and a
/// limited rate. Holds `_permit` until then. Returns `None` if the receiver is dropped early.
fn encode(
    head: BackupHead,
    store: &Store,
    parts: &mpsc::Sender<Part>,
    _permit: OwnedSemaphorePermit,
) -> Option<()> {
    // SAFETY: the call takes no pointers. On Linux it affects only the calling thread. If it fails,
    // the thread keeps its priority.
    unsafe { nix::libc::nice(NICENESS) };
    parts.blocking_send(Part::Head(BackupHead { size: store.export_size(), ..head })).ok()?;

    let limiter = RateLimiter { rate: RATE, stop: Arc::default() };
    let mut crc = 0;
    let mut window_start = std::time::Instant::now();
    let mut window_bytes = 0;
    for block in store.export() {
        crc = crc32c::crc32c_append(crc, &block);
        window_bytes += block.len() as u64;
        parts.blocking_send(Part::Block(block.into())).ok()?;
        limiter.wait(window_start, window_bytes).ok()?;
        // Time that a slow client has lost is not made up for in a burst.
        if window_bytes >= BURST_BYTES {
            window_start = std::time::Instant::now();
            window_bytes = 0;
        }
    }

    parts.blocking_send(Part::End(crc)).ok()
}
