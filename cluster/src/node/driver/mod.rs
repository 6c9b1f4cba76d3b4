//! The event loop around the Raft core.
//!
//! A single task owns the core, the state machine, the timers and the waiting requests, so no locks
//! are needed. The task waits for input, and passes all accumulated input to the core in as few
//! steps as possible. This is how batches form. The task then carries out the effects in order. The
//! task never yields between an event and its effects, because effects could then be reordered.
//!
//! Slow effects are queued: messages in `transport`, records in the log. If the log falls behind,
//! this loop rejects new requests (with an answer) and drops new entries (Raft sends them again),
//! but elections and heartbeats continue. If the disk is full, a leader only rejects requests that
//! have to be written.
//!
//! Read this file first, then `responder` (when a client gets which answer) and `pending` (the
//! requests that wait). The other files can be read in any order:
//!
//! | files | what they add to the loop |
//! |---|---|
//! | `requests`, `effects` | what goes into the core, and what comes out of it |
//! | `timers`, `clock` | the core's timers, and the clocks for its lease |
//! | `snapshots` | writing, sending and restoring snapshots |
//! | `leases`, `watches` | the expiry of clients' leases, and watches that wait for changes |
//! | `backups` | copies of the state, and the entries after them, for backups |
//! | `relays` | entries that go through other followers, and the reads of learners |
//! | `notices` | telling a node that it must stop |
//! | `steps` | the lines of the log about elections, truncations and members |
//! | `status`, `hard_states`, `state` | the answers to `Status` and `ReadState` |
//! | `members` | the answer to `Members.List` |
//! | `shards` | the map of the shards, on a node that has them |

pub(super) mod backups;
mod clock;
mod effects;
pub(super) mod hard_states;
pub(super) mod leases;
pub(super) mod members;
mod notices;
pub(super) mod pending;
pub(super) mod relays;
mod requests;
pub(super) mod responder;
pub(super) mod shards;
pub(super) mod snapshots;
pub(super) mod state;
mod status;
mod steps;
pub(super) mod timers;
pub(super) mod watches;

use std::future::Future;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep_until};

use crate::advice::MAKE_SPACE;
use crate::bug::{Bug, LayerBug, Mark};
use crate::bug_counters::BugCounters;
use crate::log::{info, warning};
use crate::node::NodeError;
use crate::node::admission::Admission;
use crate::node::metrics::{LeaderChanges, Sample};
use crate::node::notices::Notice;
use crate::node::reply::PendingRequest;
use crate::node::shards::view::MapLink;
use crate::node::transport::Transport;
use crate::proto::{ListMembersResponse, StatusResponse};
use crate::raft::{Body, Effect, Event, Message, Raft, Role};
use crate::wal::{Progress, Wal};
use backups::BackupInput;
use hard_states::HardStates;
use leases::LeaseClock;
use members::Roster;
use relays::RelayDriver;
use responder::Responder;
use snapshots::{SnapshotEvent, SnapshotRequest, Snapshots};
use state::StateRequest;
use timers::Timers;
use watches::{NextChanges, Watches};

/// The maximum number of messages or requests processed at once.
const INPUTS_AT_ONCE: usize = 1024;
/// New requests are rejected while more than this many batches are waiting for the disk.
const WAL_BACKLOG_MAX: usize = 256;
/// The maximum time between two iterations of the event loop. Correctness does not depend on it.
const SLEEP_MAX: Duration = Duration::from_secs(60);
/// The tag of the leadership transfer that a leader starts when it shuts down. The tags of client
/// requests start at 1.
const SHUTDOWN_TAG: u64 = 0;

/// The sources of the driver's events.
pub(crate) struct Inputs {
    pub(crate) messages: mpsc::Receiver<Message>,
    pub(crate) requests: mpsc::Receiver<PendingRequest>,
    pub(crate) status: mpsc::Receiver<oneshot::Sender<StatusResponse>>,
    pub(crate) members: mpsc::Receiver<oneshot::Sender<ListMembersResponse>>,
    pub(crate) samples: mpsc::Receiver<oneshot::Sender<Sample>>,
    pub(crate) state: mpsc::Receiver<StateRequest>,
    pub(crate) snapshot_events: mpsc::Receiver<SnapshotEvent>,
    pub(crate) notices: mpsc::Receiver<Notice>,
    pub(crate) snapshot_requests: mpsc::Receiver<SnapshotRequest>,
    pub(crate) watches: mpsc::Receiver<NextChanges>,
    pub(crate) backups: mpsc::Receiver<BackupInput>,
}

/// Event counters since the node started, for `Status` and the metrics.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct StatusCounters {
    pub(crate) truncations: u64,
    pub(crate) leader_changes: LeaderChanges,
    pub(crate) leaderless_elections: u64,
}

/// The progress of a shutdown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shutdown {
    /// The node is not shutting down.
    NotRequested,
    /// The node is transferring its leadership, and stops at this time at the latest.
    Until(Instant),
    /// The node no longer leads, or no other node can take over.
    Done,
}

/// The state of a running node.
pub(crate) struct Driver {
    pub(crate) raft: Raft,
    pub(crate) responder: Responder,
    pub(crate) wal: Wal,
    pub(crate) timers: Timers,
    pub(crate) transport: Transport,
    pub(crate) admission: Admission,
    pub(crate) roster: Roster,
    pub(crate) started: Instant,
    pub(crate) snapshots: Snapshots,
    pub(crate) bug_counters: Option<BugCounters>,
    /// The current term. The services read it when they answer a request without the driver.
    pub(crate) term: Arc<AtomicU64>,
    pub(crate) role: Role,
    /// The ticket of the newest batch reported to the Raft core as durable.
    pub(crate) durable: u64,
    pub(crate) hard_states: HardStates,
    /// Whether the log has run out of disk space.
    pub(crate) disk_full: bool,
    pub(crate) effects: Vec<Effect>,
    /// The shortest election timeout. A leader that shuts down waits this long for its successor.
    pub(crate) election: Duration,
    pub(crate) shutdown: Shutdown,
    pub(crate) counters: StatusCounters,
    pub(crate) watches: Watches,
    pub(crate) leases: LeaseClock,
    pub(crate) shards: Option<MapLink>,
    pub(crate) relays: RelayDriver,
}

impl Driver {
    /// Runs until `stop` completes or the log fails. Before a leader stops, it transfers its
    /// leadership. Every accepted request gets an answer.
    pub(crate) async fn run(
        mut self,
        mut inputs: Inputs,
        stop: impl Future<Output = ()>,
    ) -> Result<(), NodeError> {
        let mut stop = pin!(stop);
        let mut progress = self.wal.progress();
        let mut messages = Vec::new();
        let mut requests = Vec::new();

        self.raft.start(&mut self.effects);
        let mut result = self.carry_out();
        let mut timer = pin!(sleep_until(self.next_wake()));

        while result.is_ok() && !self.is_shut_down() {
            // Moving the timer can cost a system call, and waking too early does no harm.
            let wake = self.next_wake();
            if timer.is_elapsed() || wake < timer.deadline() {
                timer.as_mut().reset(wake);
            }

            tokio::select! {
                () = &mut stop, if self.shutdown == Shutdown::NotRequested => {
                    result = self.start_shutdown();
                }
                () = &mut timer => {}
                changed = progress.changed() => result = changed.map_err(|_| wal_thread_ended()),
                _ = inputs.messages.recv_many(&mut messages, INPUTS_AT_ONCE) => {}
                _ = inputs.requests.recv_many(&mut requests, INPUTS_AT_ONCE) => {}
                () = self.relays.wait() => {}
                Some(reply) = inputs.status.recv() => drop(reply.send(self.status())),
                Some(reply) = inputs.members.recv() => drop(reply.send(self.list_members())),
                Some(reply) = inputs.samples.recv() => drop(reply.send(self.sample())),
                Some(request) = inputs.state.recv() => self.read_state(request),
                Some(event) = inputs.snapshot_events.recv() => {
                    result = self.handle_snapshot_event(event);
                }
                Some(request) = inputs.snapshot_requests.recv() => {
                    self.handle_snapshot_request(request);
                }
                Some(notice) = inputs.notices.recv() => result = self.handle_notice(notice),
                Some(request) = inputs.watches.recv() => self.handle_watch(request),
                Some(input) = inputs.backups.recv() => self.handle_backup(input),
                // Apply the next slice of committed entries. The next iteration polls the other
                // inputs again.
                () = std::future::ready(()), if self.raft.more_to_apply() => {
                    result = self.step(Event::ApplyMore);
                }
            }

            take_ready(&mut inputs.messages, &mut messages);
            take_ready(&mut inputs.requests, &mut requests);
            result =
                result.and_then(|()| self.run_once(&mut progress, &mut messages, &mut requests));
        }

        let storage_failed = matches!(result, Err(NodeError::Storage(_)));
        self.responder.stop(self.raft.term(), storage_failed);
        result
    }

    /// Starts the shutdown. A leader keeps running until it has transferred leadership or the
    /// transfer times out.
    fn start_shutdown(&mut self) -> Result<(), NodeError> {
        self.shutdown = Shutdown::Until(Instant::now() + self.election);
        self.step(Event::Transfer { tag: SHUTDOWN_TAG, to: None })
    }

    fn is_shut_down(&self) -> bool {
        match self.shutdown {
            Shutdown::NotRequested => false,
            Shutdown::Until(end) => Instant::now() >= end,
            Shutdown::Done => true,
        }
    }

    fn next_wake(&self) -> Instant {
        let shutdown = match self.shutdown {
            Shutdown::Until(end) => Some(end),
            Shutdown::NotRequested | Shutdown::Done => None,
        };
        let deadlines = [
            self.timers.next(),
            self.responder.next_deadline(),
            self.watches.next_due(),
            self.leases.next_deadline(),
            self.relays.next_deadline(),
            shutdown,
            self.snapshots.next_try(),
        ];
        let next = deadlines.into_iter().flatten().min();
        next.unwrap_or_else(|| Instant::now() + SLEEP_MAX)
    }

    /// Runs one iteration of the event loop: processes everything that has accumulated.
    fn run_once(
        &mut self,
        progress: &mut watch::Receiver<Progress>,
        messages: &mut Vec<Message>,
        requests: &mut Vec<PendingRequest>,
    ) -> Result<(), NodeError> {
        let Progress { durable, failed, full } = progress.borrow_and_update().clone();
        if !self.responder.bugs.is_empty() {
            self.wal.take_marks().into_iter().for_each(|(bug, mark)| self.mark(bug, mark));
        }
        if let Some(message) = failed {
            return Err(NodeError::Storage(message));
        }

        self.update_disk_full(full);
        if durable > self.durable {
            self.durable = durable;
            self.hard_states.confirm(durable);
            self.step(Event::Durable { ticket: durable })?;
        }

        let now = Instant::now();
        self.transport.disconnect_idle(now);
        self.relays.set_clock(now);
        while let Some(timer) = self.timers.take_due(now) {
            self.step(Event::Timeout(timer))?;
        }

        self.receive_relayed(now)?;
        for message in messages.drain(..) {
            self.relays.layer.observe(&message);
            self.receive(message, now)?;
        }
        self.submit_requests(requests)?;
        self.end_leases()?;

        let now = Instant::now();
        self.responder.expire(now, self.raft.term());
        self.update_watches(now);
        self.update_backups();
        self.take_snapshot_if_due();
        self.flush_relays();
        self.publish_map()
    }

    /// Passes a message of another node to the Raft core.
    fn receive(&mut self, message: Message, now: Instant) -> Result<(), NodeError> {
        let is_append = matches!(message.body, Body::Append { .. });
        let is_vote_request = matches!(message.body, Body::PreVote { .. } | Body::Vote { .. });
        let from = message.from;
        self.log_arrival(&message);
        // The leader sends dropped entries again.
        let is_dropped = is_append && self.wal.waiting() > WAL_BACKLOG_MAX;
        if !is_dropped {
            self.step(Event::Receive(message))?;
        }
        if is_vote_request {
            self.notify_if_removed(from);
        } else {
            self.roster.hear(from, now, self.raft.configuration());
        }
        Ok(())
    }

    /// Logs when the disk becomes full, and when space is available again.
    fn update_disk_full(&mut self, full: bool) {
        if full && !self.disk_full {
            warning!(
                "the disk is full: no new writes are accepted until there is space. {MAKE_SPACE}"
            );
        } else if self.disk_full && !full {
            info!("there is space on the disk again: writes are accepted");
        }
        self.disk_full = full;
    }

    /// Counts that the code of a bug ran, and whether a correct node would have decided otherwise.
    fn reach(&mut self, bug: Bug, is_triggered: bool) {
        self.mark(bug, Mark::Reached);
        if is_triggered {
            self.mark(bug, Mark::Triggered);
        }
    }

    fn reach_layer(&mut self, bug: LayerBug, is_triggered: bool) {
        if let Some(counters) = &mut self.bug_counters {
            counters.reach_layer(bug, is_triggered);
        }
    }

    fn mark(&mut self, bug: Bug, mark: Mark) {
        if let Some(counters) = &mut self.bug_counters {
            counters.count(bug, mark);
        }
    }
}

/// Drains the inputs that are ready into `into`, up to [`INPUTS_AT_ONCE`], so that the event loop
/// processes them as one batch.
fn take_ready<T>(from: &mut mpsc::Receiver<T>, into: &mut Vec<T>) {
    while into.len() < INPUTS_AT_ONCE
        && let Ok(next) = from.try_recv()
    {
        into.push(next);
    }
}

fn wal_thread_ended() -> NodeError {
    NodeError::Storage("the thread of the log ended".to_owned())
}
