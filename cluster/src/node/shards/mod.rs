//! Runs the shards of a node: the event loop around [`Host`].
//!
//! This loop is a second task beside the node's own driver, which continues to run the ordinary Raft
//! group. That driver publishes the map as a [`MapView`], and takes new maps as compare-and-sets.
//!
//! `requests` converts the requests of clients, `storage` keeps the journal and the checkpoint, and
//! `view` is the map as the ordinary group stores it. `flag` decides whether a node may have shards.

pub(super) mod flag;
pub(super) mod requests;
pub(super) mod storage;
pub(super) mod view;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep_until};

use super::NodeError;
use super::config::{Config, FRAME_QUEUE, Options};
use super::reply::{PendingRequest, Reply, ReplyTo, RequestKind, not_applied};
use super::transport::Transport;
use crate::bug_counters::BugCounters;
use crate::log::{info, warning};
use crate::proto::frame::Content;
use crate::proto::{Frame, Reason, ReplicaStatus};
use crate::raft::{NodeId, Role};
use crate::shard::{Checkpoint, Host, Letter, Machine, Output, Settings, ShardMap, Time};
use requests::Shape;
use storage::Storage;
use view::{MapLink, MapView};

/// The capacity of the queue of requests, and how many of them are taken at once.
const REQUEST_QUEUE: usize = 1024;
/// The capacity of the queue of status requests.
const STATUS_QUEUE: usize = 16;
/// A frame gets no more letters once it has this size in bytes.
const FRAME_BYTES: usize = 1 << 20;

/// The map that a node uses, and its replicas. Each status still lacks what its machine says.
pub(super) type Listing = (Option<ShardMap>, Vec<(ReplicaStatus, Machine)>);

/// The handle through which the services reach the shards.
#[derive(Clone)]
pub(super) struct ShardsHandle {
    pub(super) requests: mpsc::Sender<PendingRequest>,
    pub(super) frames: mpsc::Sender<(NodeId, Bytes)>,
    pub(super) listings: mpsc::Sender<oneshot::Sender<Listing>>,
    pub(super) view: watch::Receiver<MapView>,
}

/// The shards of a node before they run.
pub(super) struct Shards {
    pub(super) handle: ShardsHandle,
    founding: u32,
    storage: Storage,
    recovered: Checkpoint,
    requests: mpsc::Receiver<PendingRequest>,
    frames: mpsc::Receiver<(NodeId, Bytes)>,
    listings: mpsc::Receiver<oneshot::Sender<Listing>>,
}

impl Shards {
    /// Prepares the shards. Returns also the end of the connection that the ordinary driver gets.
    pub(super) fn new(options: &Options, files: (Storage, Checkpoint)) -> (MapLink, Shards) {
        let founding = options.shards;
        let (storage, recovered) = files;
        let (link, view) = MapLink::new(storage.progress());
        let (request_sender, requests) = mpsc::channel(REQUEST_QUEUE);
        let (frame_sender, frames) = mpsc::channel(FRAME_QUEUE);
        let (listing_sender, listings) = mpsc::channel(STATUS_QUEUE);
        let handle = ShardsHandle {
            requests: request_sender,
            frames: frame_sender,
            listings: listing_sender,
            view,
        };
        (link, Shards { handle, founding, storage, recovered, requests, frames, listings })
    }

    /// Runs until the journal fails. `ordinary` takes the requests for the ordinary group.
    pub(super) async fn run(
        self,
        config: Config,
        transport: Transport<Frame>,
        ordinary: mpsc::Sender<PendingRequest>,
    ) -> NodeError {
        let Err(error) = self.drive(&config, transport, ordinary).await;
        error
    }

    /// The event loop: waits for any input, passes all inputs to the host, and carries out its output.
    ///
    /// `ordinary` takes requests for the ordinary group. The host's times are microseconds since
    /// the start.
    async fn drive(
        mut self,
        config: &Config,
        transport: Transport<Frame>,
        ordinary: mpsc::Sender<PendingRequest>,
    ) -> Result<Infallible, NodeError> {
        let settings = settings(config);
        let tick_us = settings.tick();
        let mut progress = self.storage.progress();
        let mut driver = ShardDriver {
            host: Host::new(settings, self.recovered, 0),
            started: Instant::now(),
            founding: self.founding,
            must_compare_count: !config.join,
            election: config.election,
            storage: self.storage,
            transport,
            ordinary,
            waiting: BTreeMap::new(),
            last_tag: 0,
            proposed: None,
            bug_counters: config.marks.as_deref().map(BugCounters::open).transpose()?,
        };

        let mut view = self.handle.view;
        let mut next_tick_us = 0;
        let mut requests = Vec::new();
        let mut frames = Vec::new();
        loop {
            let mut stored_checkpoint = None;
            let mut is_new_view = false;
            tokio::select! {
                () = sleep_until(driver.started + Duration::from_micros(next_tick_us)) => {}
                Ok(()) = view.changed() => is_new_view = true,
                Ok(()) = progress.changed() => {}
                // `recv_many` returns 0 for a closed channel, which must not wake the loop.
                1.. = self.requests.recv_many(&mut requests, REQUEST_QUEUE) => {}
                1.. = self.frames.recv_many(&mut frames, FRAME_QUEUE) => {}
                Some(reply) = self.listings.recv() => drop(reply.send(driver.listing())),
                checkpoint = driver.storage.stored() => stored_checkpoint = checkpoint,
                () = tokio::task::yield_now(), if driver.host.is_busy() => {}
            }

            let now_us = driver.time(Instant::now());
            driver.host.set_time(now_us, driver.storage.is_backlogged());
            if let Some(position) = driver.storage.newly_durable()? {
                driver.host.confirm(position);
            }
            if let Some(checkpoint) = stored_checkpoint {
                driver.host.checkpoint_stored(&checkpoint);
                // Freeing a large checkpoint would stall the loop.
                tokio::task::spawn_blocking(move || drop(checkpoint));
            }

            let queued_frames = std::iter::from_fn(|| self.frames.try_recv().ok());
            frames.extend(queued_frames.take(FRAME_QUEUE));
            for (from, frame) in frames.drain(..) {
                driver.receive(from, &frame);
            }

            let last_index = view.borrow().last_index;
            for request in requests.drain(..) {
                driver.submit(request, last_index);
            }

            let is_tick = now_us >= next_tick_us;
            if is_tick {
                // Missed ticks are skipped.
                next_tick_us = (now_us / tick_us + 1) * tick_us;
                driver.host.tick();
                driver.transport.disconnect_idle(Instant::now());
            }
            let has_handover = driver.host.map().is_some_and(|map| map.handover.is_some());
            if is_tick || is_new_view || has_handover {
                driver.follow(&view.borrow_and_update());
            }

            driver.flush()?;
        }
    }
}

fn settings(config: &Config) -> Settings {
    let microseconds = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX).max(1);
    Settings {
        id: config.id,
        heartbeat: microseconds(config.heartbeat),
        election: microseconds(config.election),
        limits: super::limits(config),
        bugs: config.bugs,
        seed: RandomState::new().hash_one(config.id),
        reports_commits: false,
    }
}

struct ShardDriver {
    host: Host,
    /// The time 0 of the host.
    started: Instant,
    founding: u32,
    /// Whether `founding` is still to be compared with the map.
    must_compare_count: bool,
    election: Duration,
    storage: Storage,
    transport: Transport<Frame>,
    ordinary: mpsc::Sender<PendingRequest>,
    /// The requests that the host has got, by tag.
    waiting: BTreeMap<u64, (Shape, ReplyTo)>,
    last_tag: u64,
    /// The version of the map that this node has last proposed, and when it may propose it again.
    proposed: Option<(u64, Instant)>,
    bug_counters: Option<BugCounters>,
}

impl ShardDriver {
    fn time(&self, instant: Instant) -> Time {
        u64::try_from(instant.duration_since(self.started).as_micros()).unwrap_or(u64::MAX)
    }

    fn receive(&mut self, from: NodeId, mut frame: &[u8]) {
        while !frame.is_empty() {
            let Ok((letter, rest)) = postcard::take_from_bytes::<Letter>(frame) else {
                return warning!("dropped: node {from} sends shard messages of another version");
            };
            self.host.receive(from, letter);
            frame = rest;
        }
    }

    /// Starts a request. A session number is an index in the ordinary log, which ends at `last_index`.
    fn submit(
        &mut self,
        PendingRequest { kind, deadline, reply }: PendingRequest,
        last_index: u64,
    ) {
        let is_write = matches!(kind, RequestKind::Command(_));
        match requests::transaction(kind) {
            // The space that is left keeps the groups of this node able to serve reads.
            Ok(_) if is_write && self.storage.is_full() => {
                let message = "the disk of this node is full";
                reply.send(Reply::error(0, not_applied(Reason::DiskFull, message)));
            }
            // A shard evicts the lowest session numbers first, so invented high numbers could
            // displace all real sessions.
            Ok((_, tag, _)) if tag.session > last_index => {
                let message = "the session was never opened, or this node has not heard of it yet";
                reply.send(Reply::error(0, not_applied(Reason::NotCaughtUp, message)));
            }
            Ok((shape, session, transaction)) => {
                self.last_tag += 1;
                self.waiting.insert(self.last_tag, (shape, reply));
                self.host.submit(self.last_tag, session, transaction, self.time(deadline));
            }
            Err(error) => reply.send(Reply::error(0, error)),
        }
    }

    /// Passes a newer map to the host. On the leader of the ordinary group, also proposes the next
    /// map: the first one, or the next step of a handover.
    fn follow(&mut self, view: &MapView) {
        let host_version = self.host.map().map(|map| map.version);
        if let Some(map) = &view.map
            && host_version.is_none_or(|known| map.version > known)
        {
            info!("shards: {}", view::describe(map));
            self.host.learn(map);
        }

        if let Some(map) = &view.map
            && self.must_compare_count
        {
            self.must_compare_count = false;
            self.warn_if_count_differs(map);
        }

        let version = view.map.as_ref().map(|map| map.version);
        let is_behind_host = match (version, host_version) {
            (Some(version), Some(host_version)) => version < host_version,
            (None, Some(_)) => true,
            (_, None) => false,
        };
        // A node `directs` if it leads, is up to date, and is not changing the members.
        if !view.directs || is_behind_host {
            return;
        }

        let next = match version {
            None => Some(ShardMap::founding(self.founding, &view.voters)),
            Some(_) => self.host.direct(&view.voters, &view.silent),
        };
        if let Some(next) = next {
            self.propose_map(view, next);
        }
    }

    /// Warns if `--shards` (`founding`) is neither the first nor the current number of shards.
    fn warn_if_count_differs(&self, map: &ShardMap) {
        if self.founding != map.founded && self.founding as usize != map.shards.len() {
            warning!(
                "`--shards {}` has no effect: the cluster was founded with {} shards. \
                 `harness client shards split KEY` adds one",
                self.founding,
                map.founded
            );
        }
    }

    /// Proposes to replace the map of `view`, unless this version was proposed within the last
    /// election timeout.
    fn propose_map(&mut self, view: &MapView, next: ShardMap) {
        let now = Instant::now();
        let is_pending = self
            .proposed
            .is_some_and(|(version, deadline)| version == next.version && now < deadline);
        if !is_pending {
            // Nothing waits for the answer: the next view shows whether the map has changed.
            let deadline = now + self.election;
            let (sender, _) = oneshot::channel();
            let reply = ReplyTo::Call(sender);
            self.proposed = Some((next.version, deadline));
            self.ordinary
                .try_send(PendingRequest { kind: view.replace(&next), deadline, reply })
                .ok();
        }
    }

    /// Carries out what the host has accumulated: journal records, messages and answers.
    fn flush(&mut self) -> Result<(), NodeError> {
        let (Output { letters, records, outcomes, elected, marks, garbage, .. }, position) =
            self.host.flush();
        self.storage.append(position, &records)?;

        // Letters are the messages between hosts. Those for one node are packed into frames.
        for (to, letters) in letters {
            let mut frame = Vec::new();
            let count = letters.len();
            for (number, letter) in (1..).zip(letters) {
                if postcard::to_extend(&letter, &mut frame).is_err() {
                    frame.clear();
                }
                let is_last = number == count;
                if frame.len() >= FRAME_BYTES || is_last {
                    self.transport
                        .send_frame(to, Content::Shards(std::mem::take(&mut frame).into()));
                }
            }
        }

        for (tag, outcome) in outcomes {
            if let Some((shape, reply)) = self.waiting.remove(&tag) {
                reply.send(requests::reply(shape, outcome));
            }
        }
        for (group, term) in elected {
            info!("shards: leading group {group} in term {term}");
        }
        if let Some(counters) = &mut self.bug_counters {
            marks.into_iter().for_each(|(bug, mark)| counters.count_layer(bug, mark));
        }

        // Free the memory on another thread, so that the event loop does not wait for it.
        if !garbage.is_empty() {
            tokio::task::spawn_blocking(move || drop(garbage));
        }

        self.storage.checkpoint_if_due(&self.host);
        Ok(())
    }

    fn listing(&self) -> Listing {
        let replicas = self.host.replicas().iter().map(|(&group, replica)| {
            let raft = &replica.raft;
            let status = ReplicaStatus {
                group,
                leads: raft.role() == Role::Leader,
                term: raft.term(),
                leader: raft.leader().unwrap_or(0),
                commit: raft.commit(),
                applied: raft.applied(),
                ..ReplicaStatus::default()
            };
            (status, replica.machine.clone())
        });
        (self.host.map().cloned(), replicas.collect())
    }
}
