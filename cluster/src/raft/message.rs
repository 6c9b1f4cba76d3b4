//! Log entries, and the messages between nodes.
//!
//! Every message carries its sender's term. Messages may be lost, duplicated and reordered. An
//! answer names the position or round that it responds to, so a delayed answer cannot be mistaken
//! for a current one.

use super::quorum::Configuration;
pub use super::quorum::NodeId;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::sync::Arc;

/// A term: a period of time with at most one leader. Terms start at 1; a new node is in term 0.
pub type Term = u64;
/// The index of a log entry. The first entry has index 1.
pub type Index = u64;

/// The index and term of a log entry. By the Log Matching property (§5.3), a position identifies
/// the whole log up to that entry.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Position {
    /// The term of the entry at `index`. It is the first field, so that positions are ordered by
    /// the up-to-date rule of §5.4.1.
    pub term: Term,
    /// The index.
    pub index: Index,
}

impl fmt::Display for Position {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}@{}", self.index, self.term)
    }
}

/// The content of a log entry.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Payload {
    /// A no-op. A new leader appends one, because it can commit entries of earlier terms only
    /// together with an entry of its own term (§5.4.2, §8).
    Noop,
    /// A command for the state machine, as opaque bytes.
    Command(Arc<[u8]>),
    /// A new cluster configuration (§6). It takes effect when it is appended, not when it is
    /// committed.
    Configuration(Arc<Configuration>),
}

impl Payload {
    /// Returns the size of the command in bytes, or an estimate for a configuration; 0 for a no-op.
    pub fn size(&self) -> usize {
        match self {
            Payload::Noop => 0,
            Payload::Command(command) => command.len(),
            Payload::Configuration(configuration) => 64 + 32 * configuration.members().len(),
        }
    }
}

/// One entry of the log.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Entry {
    /// The term of the leader that appended this entry.
    pub term: Term,
    /// The index of this entry in the log.
    pub index: Index,
    /// The content of this entry.
    pub payload: Payload,
}

impl Entry {
    /// Returns the index and term of this entry.
    pub fn position(&self) -> Position {
        Position { term: self.term, index: self.index }
    }
}

/// A message from one node to another.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Message {
    /// The sender.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
    /// The sender's term.
    pub term: Term,
    /// The content, which depends on the kind of message.
    pub body: Body,
}

/// The kinds of message.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Body {
    /// Asks whether the receiver would vote for the sender in `term`. The receiver's state does not
    /// change (thesis §9.6).
    PreVote {
        /// The term in which the sender would campaign: its current term plus one.
        term: Term,
        /// The last position in the sender's log.
        last: Position,
    },
    /// The answer to [`Body::PreVote`].
    PreVoteAnswer {
        /// The `term` of the request.
        term: Term,
        /// Whether the vote would be granted.
        granted: bool,
    },
    /// Requests a vote in the sender's term (the RequestVote RPC, §5.2).
    Vote {
        /// The last position in the candidate's log.
        last: Position,
        /// Set if the leader asked for this election (leadership transfer). The receiver then
        /// considers the request even though it hears from that leader.
        forced: bool,
    },
    /// The answer to [`Body::Vote`]. A granted vote is sent only once it is durable.
    VoteAnswer {
        /// Whether the vote was granted.
        granted: bool,
    },
    /// Replicates entries that follow `base` (the AppendEntries RPC, §5.3).
    Append {
        /// The position that immediately precedes `entries`.
        base: Position,
        /// Consecutive entries; may be empty.
        entries: Vec<Entry>,
        /// The leader's commit index.
        commit: Index,
    },
    /// Accepts an append: the follower's durable log matches the leader's up to `matched`.
    AppendAccepted {
        /// The index of the last entry in the accepted append.
        matched: Index,
    },
    /// Rejects an append, because the follower's log does not contain `base`.
    AppendRejected {
        /// The index of the rejected `base`.
        base: Index,
        /// Where the leader should retry.
        hint: Hint,
    },
    /// Tells a follower that the sender still leads. Heartbeats carry no entries, so their cost
    /// does not depend on the load.
    Heartbeat {
        /// The leader's commit index, capped at the receiver's match index.
        commit: Index,
        /// The newest heartbeat round that was started to confirm reads (see `reads`).
        round: u64,
    },
    /// The answer to [`Body::Heartbeat`].
    HeartbeatAnswer {
        /// The `round` of the heartbeat.
        round: u64,
    },
    /// Tells the receiver to start an election immediately, to take over leadership (thesis §3.10).
    TimeoutNow,
}

/// Tells the leader where a follower's log conflicts, so that the leader can skip a whole term at
/// once instead of one index at a time (§5.3, last paragraphs).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Hint {
    /// The term of the follower's entry at the rejected index; `None` if its log is too short.
    pub term: Option<Term>,
    /// The first index of the conflicting term in the follower's log. If `term` is `None`, the
    /// index after the follower's last entry.
    pub first: Index,
}
