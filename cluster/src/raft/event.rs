//! The input and output of the Raft core.
//!
//! The driver passes one [`Event`] at a time to [`Raft::step`](super::Raft::step) and carries out
//! the resulting [`Effect`]s in order. The order matters: for example, an [`Effect::Apply`]
//! precedes the [`Effect::ReadReady`] that depends on it.

use super::message::{Entry, Index, Message, NodeId, Position, Term};
use super::quorum::{Change, Configuration};
use crate::config::{Bug, Mark};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The three timers of a node. The driver runs them. A timer that is set again before it fires
/// starts over.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// The election timeout. A follower that hears from no leader for this long starts an election;
    /// a leader that hears from no quorum for this long steps down. The driver draws a new random
    /// length, between one and two minimum election timeouts, each time it sets the timer.
    Election,
    /// The interval between heartbeats. Runs only on a leader.
    Heartbeat,
    /// Fires one minimum election timeout after the last message from the leader. While this timer
    /// runs, the node votes for no candidate other than that leader, except in a leadership
    /// transfer.
    Contact,
}

/// The time on a node's two clocks, in microseconds from an arbitrary start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClockReading {
    /// A monotonic clock, which keeps running while the machine sleeps. Leases are measured with
    /// it.
    pub steady: u64,
    /// The wall clock. It can be set at any time, so no rule uses it.
    pub wall: u64,
}

/// One command to be replicated.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Proposal {
    /// An ID chosen by the driver. Effects for this proposal carry the same tag.
    pub tag: u64,
    /// A command for the state machine.
    pub command: Arc<[u8]>,
}

/// The metadata of a snapshot (§7). Its content stays with the driver.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Snapshot {
    /// The position of the last entry that the snapshot covers.
    pub last: Position,
    /// The cluster configuration as of that entry.
    pub configuration: Arc<Configuration>,
}

/// An input to a node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Event {
    /// A timer fired.
    Timeout(Timer),
    /// A message arrived.
    Receive(Message),
    /// Clients propose these commands.
    Propose(Vec<Proposal>),
    /// Clients request reads. Each read has a tag.
    Read(Vec<u64>),
    /// Clients request lease reads. Each read has a tag. Without a valid lease, they are handled
    /// like [`Event::Read`].
    ReadByLease(Vec<u64>),
    /// An operator requests a membership change.
    Change {
        /// A request ID chosen by the driver. [`Effect::ChangeDone`] or [`Effect::Rejected`]
        /// carries the same tag.
        tag: u64,
        /// The requested change.
        change: Change,
    },
    /// An operator requests a transfer of leadership.
    Transfer {
        /// A request ID chosen by the driver. The tag is returned in [`Effect::TransferEnded`], or
        /// in [`Effect::Rejected`] if no transfer was started.
        tag: u64,
        /// The transfer target; `None` for the most up-to-date follower.
        to: Option<NodeId>,
    },
    /// The batch with this ticket and all earlier ones are durable.
    Durable {
        /// The ticket of an [`Effect::Persist`].
        ticket: u64,
    },
    /// The driver has applied the entries that it received, and
    /// [`Raft::more_to_apply`](super::Raft::more_to_apply) reports that committed entries remain.
    ApplyMore,
    /// This node has written a snapshot of its own state machine, and the file is durable.
    SnapshotTaken(Snapshot),
    /// A snapshot from another node has arrived. It is complete, verified, durable and decoded; the
    /// state machine is not replaced yet.
    SnapshotArrived {
        /// The sender.
        from: NodeId,
        /// The sender's term.
        term: Term,
        /// The metadata of the snapshot.
        snapshot: Snapshot,
    },
    /// The transfer that [`Effect::SendSnapshot`] requested has ended.
    SnapshotSent {
        /// The receiver.
        to: NodeId,
        /// The last index that the snapshot covers.
        index: Index,
        /// Whether the receiver has processed the snapshot. The receiver also answers with an
        /// `AppendAccepted`.
        arrived: bool,
    },
}

/// The persistent state of a node apart from its log (§5, Figure 2: `currentTerm` and `votedFor`).
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct HardState {
    /// The latest term this node has seen.
    pub term: Term,
    /// The candidate that received this node's vote in that term.
    pub vote: Option<NodeId>,
}

/// A change to the write-ahead log.
///
/// Batches become durable in ticket order. Within a batch, the order is: hard state, reset,
/// truncation, entries, compaction. After a crash, a prefix of these changes is on the disk. The
/// prefix may end inside a batch whose ticket was not reported yet.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Batch {
    /// The sequence number of this batch: 1, 2, 3 … since the node started. The driver returns it
    /// in [`Event::Durable`]. The newest ticket covers all earlier ones.
    pub ticket: u64,
    /// The new hard state, if it changed.
    pub hard_state: Option<HardState>,
    /// Discards the whole log and replaces it with this snapshot. The next entry follows the
    /// snapshot's last entry.
    pub reset: Option<Snapshot>,
    /// Deletes every entry from this index on.
    pub truncate_from: Option<Index>,
    /// Entries to append to the log after the truncation.
    pub entries: Vec<Entry>,
    /// Entries up to this position may be discarded, because a durable snapshot covers them.
    pub compact: Option<Position>,
}

/// The state that the driver reads from disk when the node starts.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Recovered {
    /// The last durable hard state; the default for a new node.
    pub hard_state: HardState,
    /// The newest complete snapshot. The state machine starts from it.
    pub snapshot: Option<Snapshot>,
    /// The position that precedes the first entry of `log`: 0@0 for a complete log, otherwise a
    /// position that the snapshot covers.
    pub base: Position,
    /// All durable entries after `base`, without gaps.
    pub log: Vec<Entry>,
}

/// The role of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Role {
    /// Follows a leader, or waits to hear from one.
    Follower,
    /// Asks the other nodes whether it could win an election, without starting one (pre-vote).
    PreCandidate,
    /// Requests votes.
    Candidate,
    /// Leads the current term.
    Leader,
}

/// Why a request was rejected. A rejected request has had no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Rejection {
    /// This node is not the leader.
    NotLeader {
        /// The current leader, if this node knows it.
        leader: Option<NodeId>,
    },
    /// There are too many uncommitted bytes, or too many reads are waiting for confirmation.
    Overloaded,
    /// This leader is transferring its leadership.
    Transferring,
    /// An earlier membership change is not complete, or this leader has not committed an entry of
    /// its term yet.
    ChangePending,
    /// The node to be promoted lags too far behind.
    NotCaughtUp,
    /// The request is invalid, for the given reason.
    Invalid(&'static str),
}

/// An output of a node: what the driver must do.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Effect {
    /// Starts a timer, or restarts it if it is running.
    SetTimer(Timer),
    /// Stops a timer.
    StopTimer(Timer),
    /// Writes to the write-ahead log. The driver reports [`Event::Durable`] when it is done.
    Persist(Batch),
    /// Sends a message immediately. Everything that the message depends on is already durable.
    Send(Message),
    /// The proposal was appended to this leader's log. If the entry later applied at `index` has
    /// this `term`, the proposal is committed. Otherwise it never will be.
    Appended {
        /// The tag of the proposal.
        tag: u64,
        /// The term of the entry.
        term: Term,
        /// The index of the entry.
        index: Index,
    },
    /// Acknowledges a proposal before it is committed. The rules of the paper never produce this
    /// effect.
    AckEarly {
        /// The tag of the proposal.
        tag: u64,
    },
    /// A proposal or an operator's request was rejected. Nothing was appended.
    Rejected {
        /// The tag of the request.
        tag: u64,
        /// The reason.
        reason: Rejection,
    },
    /// Applies these committed entries in this order. Each index appears at most once while the
    /// node runs, and one effect contains at most
    /// [`Limits::apply_entries`](super::Limits::apply_entries) entries.
    Apply(Vec<Entry>),
    /// Sends the newest snapshot file to a follower. The driver reports [`Event::SnapshotSent`]
    /// whether or not the file arrived.
    SendSnapshot {
        /// The receiver.
        to: NodeId,
        /// The snapshot to send. The driver may send a newer one instead.
        snapshot: Snapshot,
    },
    /// Entries that were discarded from the log because a snapshot covers them. The driver frees
    /// their memory, because that can be slow and must not delay a step.
    Forgotten(Vec<Entry>),
    /// Replaces the state machine with the received snapshot, before any later [`Effect::Apply`].
    Restore(Snapshot),
    /// The read may be answered from the state at `index` or later. [`Effect::Apply`] has already
    /// delivered all entries up to `index`.
    ReadReady {
        /// The tag of the read.
        tag: u64,
        /// The read must see all entries up to this index.
        index: Index,
    },
    /// The read may be answered immediately from the applied state, because this leader holds a
    /// lease.
    LeaseReady {
        /// The tag of the read.
        tag: u64,
        /// The leader's commit index. All entries up to it were applied.
        index: Index,
    },
    /// The read cannot be answered by this node. The client can safely retry on another node.
    ReadFailed {
        /// The tag of the read.
        tag: u64,
        /// The reason.
        reason: Rejection,
    },
    /// This configuration is now in effect, because its entry was appended, a later configuration
    /// was truncated, or a snapshot was restored. Also sent when the node starts.
    Membership(Arc<Configuration>),
    /// The membership change is complete: the final (not joint) configuration is committed.
    ChangeDone {
        /// The tag of the request.
        tag: u64,
    },
    /// A leadership transfer has ended.
    TransferEnded {
        /// The tag of the request.
        tag: u64,
        /// Whether another node leads now. If false, the transfer has failed.
        moved: bool,
    },
    /// The role, the term or the known leader has changed.
    Role {
        /// The role of this node.
        role: Role,
        /// The current term.
        term: Term,
        /// The leader of that term, if known.
        leader: Option<NodeId>,
    },
    /// Reports that a replaced rule ran, or that its decision differed from the paper's rule.
    Mark(Bug, Mark),
}
