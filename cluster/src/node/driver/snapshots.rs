//! Taking snapshots, and sending them to other nodes.
//!
//! The driver's loop never waits for a snapshot. A new snapshot is written on a separate thread,
//! from a copy of the state machine, which is cheap to make. Sending happens in a task with its own
//! connection. A received snapshot is verified and decoded before the driver learns of it. The
//! driver gets each result as one [`SnapshotEvent`] message.

use std::io::Read;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{self, timeout};
use tokio_stream::wrappers::ReceiverStream;

use super::Driver;
use crate::bug::Bug;
use crate::kv::Store;
use crate::log::{info, warning};
use crate::node::admission::Admission;
use crate::node::admission::greeting::Greeting;
use crate::node::config::Config;
use crate::node::tap::{self, Step};
use crate::node::transport::addresses::AddressBook;
use crate::node::{NodeError, transport};
use crate::proto::peer_client::PeerClient;
use crate::proto::{self, SnapshotChunk, SnapshotOffer, SnapshotStatus, SnapshotWanted};
use crate::raft::{Configuration, Entry, Event, Index, NodeId, Position, Snapshot, Term};
use crate::snapshot::{Offer, RateLimiter, SnapshotError, SnapshotFiles};

/// The maximum size of a chunk in bytes.
const CHUNK_SIZE: usize = 256 << 10;
/// How many chunks to read ahead of the network.
const CHUNKS_AHEAD: usize = 4;
/// How many log entries to free at a time.
const ENTRIES_FREED_AT_ONCE: usize = 1024;
/// The minimum backoff after a failed snapshot write. If the attempt took longer, the backoff is as
/// long as the attempt.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// The base timeout of a transfer. Four times the expected duration at the configured rate is added
/// to it.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(30);

/// The result of writing, receiving or sending a snapshot.
pub(crate) enum SnapshotEvent {
    /// This node has written a snapshot, or failed to.
    Written { snapshot: Snapshot, result: Result<u64, SnapshotError>, took: Duration },
    /// A snapshot from another node has arrived. `processed` is notified once the core has
    /// processed it.
    Arrived {
        from: NodeId,
        term: Term,
        snapshot: Snapshot,
        store: Box<Store>,
        processed: oneshot::Sender<()>,
    },
    /// A snapshot was sent, successfully or not.
    Sent { to: NodeId, index: Index, arrived: bool },
}

/// A request for a snapshot. It is answered with the last index that the snapshot covers, or with
/// an error message.
pub(crate) type SnapshotRequest = oneshot::Sender<Result<Index, String>>;

/// An amount of log.
#[derive(Clone, Copy, Debug, Default)]
struct LogSize {
    entries: u64,
    bytes: u64,
}

/// The snapshots of a running node, and the tasks that write and send them.
pub(crate) struct Snapshots {
    files: SnapshotFiles,
    events: mpsc::Sender<SnapshotEvent>,
    id: NodeId,
    cluster: u64,
    addresses: AddressBook,
    admission: Admission,
    limiter: RateLimiter,
    chunk_size: usize,
    /// The snapshot thresholds, in entries and in bytes.
    every: LogSize,
    /// The entries and bytes applied since the last snapshot.
    since: LogSize,
    /// When to retry a failed snapshot write.
    retry: Option<time::Instant>,
    /// The decoded state of a received snapshot, while the core processes it.
    arrived: Option<Box<Store>>,
    /// Requests for a snapshot that has not been started yet.
    new_requests: Vec<SnapshotRequest>,
    /// Requests that are answered when the snapshot being written is complete.
    started_requests: Vec<SnapshotRequest>,
    status: SnapshotStatus,
    // Dropping the set aborts its tasks.
    tasks: JoinSet<()>,
}

impl Drop for Snapshots {
    fn drop(&mut self) {
        self.limiter.stop.store(true, Ordering::Relaxed);
    }
}

impl Snapshots {
    pub(crate) fn new(
        config: &Config,
        addresses: AddressBook,
        admission: Admission,
        files: SnapshotFiles,
        events: mpsc::Sender<SnapshotEvent>,
    ) -> Snapshots {
        // 0 disables the limit.
        let entries = if config.snapshot_entries == 0 { u64::MAX } else { config.snapshot_entries };
        Snapshots {
            files,
            events,
            id: config.id,
            cluster: config.cluster,
            addresses,
            admission,
            limiter: RateLimiter {
                rate: config.snapshot_rate,
                stop: Arc::new(AtomicBool::new(false)),
            },
            chunk_size: (config.message_size * 16).min(CHUNK_SIZE),
            every: LogSize { entries, bytes: config.snapshot_bytes },
            since: LogSize::default(),
            retry: None,
            arrived: None,
            new_requests: Vec::new(),
            started_requests: Vec::new(),
            status: SnapshotStatus::default(),
            tasks: JoinSet::new(),
        }
    }

    /// Counts entries that are about to be applied.
    pub(crate) fn count(&mut self, entries: &[Entry]) {
        self.since.entries += entries.len() as u64;
        self.since.bytes += entries.iter().map(|entry| entry.payload.size() as u64).sum::<u64>();
    }

    fn is_due(&self) -> bool {
        let is_time = match self.retry {
            Some(retry) => time::Instant::now() >= retry,
            None => {
                self.since.entries >= self.every.entries || self.since.bytes >= self.every.bytes
            }
        };
        let is_requested = !self.new_requests.is_empty();
        (is_time || is_requested) && !self.status.writing
    }

    /// Returns when to retry a failed snapshot write.
    pub(crate) fn next_try(&self) -> Option<time::Instant> {
        self.retry
    }

    /// Starts to write a snapshot. The result arrives as [`SnapshotEvent::Written`].
    fn write(&mut self, snapshot: Snapshot, store: Store) {
        self.since = LogSize::default();
        self.retry = None;
        self.status.writing = true;
        self.started_requests.append(&mut self.new_requests);
        self.forget_ended();
        let files = self.files.clone();
        let limiter = self.limiter.clone();
        let events = self.events.clone();
        self.tasks.spawn_blocking(move || {
            let start = Instant::now();
            let result = files.write(&snapshot, &store, &limiter);
            let took = start.elapsed();
            drop(events.blocking_send(SnapshotEvent::Written { snapshot, result, took }));
        });
    }

    /// Starts to send the newest snapshot, which covers the log at least up to `least`. The result
    /// arrives as [`SnapshotEvent::Sent`].
    pub(crate) fn send(&mut self, to: NodeId, term: Term, least: &Snapshot) {
        self.forget_ended();
        let index = least.last.index;
        let events = self.events.clone();
        let address = self.addresses.get(to);

        // `transfer` fills in the fields that describe the file.
        let cluster = self.cluster;
        let from = self.id;
        let offer = SnapshotOffer { cluster, from, to, term, ..SnapshotOffer::default() };

        let files = self.files.clone();
        let limiter = self.limiter.clone();
        let chunk_size = self.chunk_size;
        let greeting = self.admission.greeting(to);
        self.tasks.spawn(async move {
            let sent = match address {
                Some(address) => {
                    transfer(address, &greeting, offer, files, limiter, chunk_size).await
                }
                None => Err("its address is not known".to_owned()),
            };

            let event = match sent {
                Ok(last) => {
                    info!("sent a snapshot up to {last} to node {to}");
                    SnapshotEvent::Sent { to, index: last.index, arrived: true }
                }
                Err(error) => {
                    warning!("cannot send a snapshot to node {to}: {error}");
                    SnapshotEvent::Sent { to, index, arrived: false }
                }
            };
            drop(events.send(event).await);
        });
    }

    /// Frees log entries on another thread. The thread frees a few at a time, because the driver's
    /// loop needs the allocator too.
    pub(crate) fn free(&mut self, mut entries: Vec<Entry>) {
        self.forget_ended();
        let stop = Arc::clone(&self.limiter.stop);
        self.tasks.spawn_blocking(move || {
            while !entries.is_empty() && !stop.load(Ordering::Relaxed) {
                entries.truncate(entries.len().saturating_sub(ENTRIES_FREED_AT_ONCE));
                std::thread::sleep(Duration::from_millis(1));
            }
        });
    }

    /// Removes finished tasks.
    fn forget_ended(&mut self) {
        while self.tasks.try_join_next().is_some() {}
    }

    /// Returns the snapshot statistics for `Status`. The caller adds the last index, which only the
    /// core knows.
    pub(crate) fn status(&self) -> SnapshotStatus {
        self.status
    }
}

impl Driver {
    /// Handles a request for a snapshot of everything applied so far. The services limit how many
    /// requests wait at once.
    pub(super) fn handle_snapshot_request(&mut self, request: SnapshotRequest) {
        let newest = self.raft.snapshot().map_or(0, |snapshot| snapshot.last.index);
        if newest == self.raft.applied() {
            // The newest snapshot already covers everything. If the caller is gone, the answer is
            // dropped.
            drop(request.send(Ok(newest)));
        } else {
            self.snapshots.new_requests.push(request);
        }
    }

    /// Takes a snapshot if enough entries were applied since the last one, or if one was requested.
    pub(super) fn take_snapshot_if_due(&mut self) {
        if !self.snapshots.is_due() {
            return;
        }

        // Count the deliberate bugs that affect this snapshot.
        let bugs = self.responder.bugs;
        let has_sessions = self.responder.store.sessions().open_count() > 0;
        let has_leases = self.responder.store.lease_count() > 0;
        for (bug, triggered) in [
            (Bug::SnapshotDropsSessions, has_sessions),
            (Bug::SnapshotDetachesLeases, has_leases),
            (Bug::SnapshotOffByOne, true),
            (Bug::SnapshotInPlace, true),
        ] {
            if bugs.has(bug) {
                self.reach(bug, triggered);
            }
        }

        let mut snapshot = self.raft.snapshot_at_applied();
        // A node that joins has no configuration before the first change. The founders were the
        // members then.
        if snapshot.configuration.voters.is_empty()
            && let Some(founders) = self.admission.founders()
        {
            snapshot.configuration = Arc::new(Configuration::of(founders.iter().copied()));
        }
        self.snapshots.write(snapshot, self.responder.store.clone());
    }

    /// Passes the result of a snapshot operation to the core.
    pub(super) fn handle_snapshot_event(&mut self, event: SnapshotEvent) -> Result<(), NodeError> {
        match event {
            SnapshotEvent::Written { snapshot, result, took } => {
                let status = &mut self.snapshots.status;
                status.writing = false;
                let answer = result.as_ref().map(|_| snapshot.last.index);
                let answer = answer.map_err(ToString::to_string);
                for request in self.snapshots.started_requests.drain(..) {
                    drop(request.send(answer.clone()));
                }

                match result {
                    Ok(bytes) => {
                        status.taken += 1;
                        status.bytes = bytes;
                        status.slowest_ms = status.slowest_ms.max(took.as_millis() as u64);
                        let last = snapshot.last;
                        let ms = took.as_millis();
                        info!("took a snapshot of {bytes} bytes up to {last} in {ms} ms");
                        self.step(Event::SnapshotTaken(snapshot))
                    }
                    Err(error) => {
                        warning!("cannot take a snapshot, so the log keeps growing: {error}");
                        self.snapshots.retry = Some(time::Instant::now() + took.max(RETRY_PAUSE));
                        Ok(())
                    }
                }
            }
            SnapshotEvent::Arrived { from, term, snapshot, store, processed } => {
                tap::snapshot(Step::Delivered, from, self.snapshots.id, term, snapshot.last);
                // If the core accepts the snapshot, its `Restore` effect takes the state from
                // here.
                self.snapshots.arrived = Some(store);
                let result = self.step(Event::SnapshotArrived { from, term, snapshot });
                discard(self.snapshots.arrived.take());
                processed.send(()).ok();
                result
            }
            SnapshotEvent::Sent { to, index, arrived } => {
                self.step(Event::SnapshotSent { to, index, arrived })
            }
        }
    }

    /// Replaces the state machine with the received snapshot that the core has just accepted.
    pub(super) fn restore(&mut self, snapshot: &Snapshot) {
        let Some(store) = self.snapshots.arrived.take() else { return };
        info!("restored a snapshot up to {}", snapshot.last);
        self.snapshots.since = LogSize::default();
        self.snapshots.status.installed += 1;
        discard(Some(self.responder.restore(*store, self.raft.term())));
    }
}

/// Drops a state machine on another thread, because freeing a large one is slow.
fn discard(store: Option<impl Send + 'static>) {
    if let Some(store) = store {
        drop(tokio::task::spawn_blocking(move || drop(store)));
    }
}

/// Sends the newest snapshot to the node at `address`, skipping the bytes that the receiver already
/// has. Waits until the receiver has installed the snapshot, and returns the last log position that
/// it covers.
pub(crate) async fn transfer(
    address: SocketAddr,
    greeting: &Greeting,
    offer: SnapshotOffer,
    files: SnapshotFiles,
    limiter: RateLimiter,
    chunk_size: usize,
) -> Result<Position, String> {
    let channel = transport::connect(address).await?;
    let file = files.offer_newest().map_err(|error| error.to_string())?;
    let Offer { last, size, crc } = file;
    let place = proto::Position { term: last.term, index: last.index };
    let offer = SnapshotOffer { last: Some(place), size, crc, ..offer };

    let mut client = PeerClient::new(channel);
    let offering = client.offer_snapshot(greeting.call(offer));
    let in_time = timeout(TRANSFER_TIMEOUT, offering).await.map_err(|_| "it took too long")?;
    let answer = in_time.map_err(|status| status.message().to_owned())?;
    let SnapshotWanted { wanted, offset } = answer.into_inner();
    if !wanted {
        return Err("it is receiving another one".to_owned());
    }

    tap::snapshot(Step::Sent, offer.from, offer.to, offer.term, last);
    let reader = files.open(&file, offset).map_err(|error| error.to_string())?;
    // Allow four times as long as the file takes at the rate limit.
    let time_limit = TRANSFER_TIMEOUT + Duration::from_secs(4 * size / limiter.rate.max(1));

    let (chunks, stream) = mpsc::channel(CHUNKS_AHEAD);
    // The thread stops at the latest when the stream that receives its chunks is dropped.
    let reading = tokio::task::spawn_blocking(move || {
        read(reader, offer, offset, chunk_size, &limiter, &chunks)
    });

    let call = async { client.install_snapshot(greeting.call(ReceiverStream::new(stream))).await };
    let installed = timeout(time_limit, call).await.map_err(|_| "it took too long")?;
    let Err(status) = installed else { return Ok(last) };
    // If the file could not be read, that is why the call failed.
    match reading.await {
        Ok(Err(read_error)) => Err(read_error.to_string()),
        _ => Err(status.message().to_owned()),
    }
}

/// Reads a file from `offset` on, in chunks. The first chunk contains the offer, even if there is
/// nothing left to send.
///
/// The chunks go to `chunks` at the rate of `limiter`. Stops without an error if the receiver is
/// gone.
fn read(
    mut reader: Box<dyn Read + Send>,
    offer: SnapshotOffer,
    mut offset: u64,
    chunk_size: usize,
    limiter: &RateLimiter,
    chunks: &mpsc::Sender<SnapshotChunk>,
) -> std::io::Result<()> {
    let started_at = Instant::now();
    let first_offset = offset;
    let mut offer = Some(offer);

    loop {
        let mut bytes = Vec::with_capacity(chunk_size);
        (&mut reader).take(chunk_size as u64).read_to_end(&mut bytes)?;
        if bytes.is_empty() && offer.is_none() {
            return Ok(());
        }

        let length = bytes.len() as u64;
        let chunk = SnapshotChunk { offer: offer.take(), offset, bytes: Bytes::from(bytes) };
        if chunks.blocking_send(chunk).is_err() {
            return Ok(());
        }

        offset += length;
        limiter.wait(started_at, offset - first_offset)?;
    }
}
