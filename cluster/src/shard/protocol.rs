//! What a group can be asked, what it answers, and the letters between nodes.
//!
//! A request that changes a shard is also its log entry. Entries are stored, so the order of the
//! variants and fields in this file is part of the format of the journal.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::handover::Cursor;
use super::map::{End, GroupId, Shard, ShardMap};
use super::part::{Part, Vote};
use super::pieces::{Fragment, Piece};
use super::transaction::{BoundedResult, Committed, SessionTag, TransactionId};
use crate::raft::{Index, Message, NodeId};

/// The last part of a transaction, or its only one.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Commit {
    /// `None` if there are no participants.
    pub(super) id: Option<TransactionId>,
    pub(super) session: SessionTag,
    pub(super) part: Part,
    /// The joined votes of the participants.
    pub(super) votes: Vote,
    /// Where the prepared parts end.
    pub(super) participants: Vec<End>,
}

/// A request to the leader of a group.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum Request {
    /// Executes a read-only transaction whose keys are all in this shard.
    Read(Part),
    /// Executes the last part of a transaction, and thereby decides it.
    Commit(Box<Commit>),
    /// Locks the keys of a part, and asks what the part would do.
    Prepare { id: TransactionId, part: Part, decider: End },
    /// Ends a prepared part: it is executed if the transaction has committed, and else dropped. The
    /// sender reports to `decider` afterwards, if that is given.
    Resolve { id: TransactionId, at: End, committed: Option<Committed>, decider: Option<End> },
    /// Tells the deciding shard that a participant has executed its part.
    Delivered { id: TransactionId, at: End, participant: End },
    /// Asks the deciding shard for its decision. An undecided transaction is aborted.
    Settle { id: TransactionId, at: End, participant: End },
    /// A step of the handover from one group to another.
    Handover { source: GroupId, target: GroupId, step: HandoverStep },
}

/// A step of a handover. `Progress` and `Load` go to the target, and the others to the source.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum HandoverStep {
    /// Starts to note the changes of the keys from `start` on, and sets the size of the pieces.
    Begin { start: Bytes, piece_bytes: usize },
    /// Asks what the target needs next.
    Progress,
    /// Reads the next piece.
    Fetch(Cursor),
    /// Stores a piece, if the target needs exactly this one.
    Load { from: Cursor, to: Cursor, items: Vec<Fragment> },
    /// Stops serving the keys as soon as no transaction across shards needs them.
    Drain,
    /// Deletes some of the keys that were handed over.
    Clear,
}

impl Request {
    /// Checks whether the request is answered without a log entry.
    pub(super) fn is_read(&self) -> bool {
        matches!(
            self,
            Request::Read(_)
                | Request::Handover { step: HandoverStep::Progress | HandoverStep::Fetch(_), .. }
        )
    }

    /// Returns the part that the request would prepare or execute.
    pub(super) fn part(&self) -> Option<&Part> {
        match self {
            Request::Read(part) | Request::Prepare { part, .. } => Some(part),
            Request::Commit(commit) => Some(&commit.part),
            _ => None,
        }
    }

    /// Returns the group that is responsible according to `map`.
    pub(super) fn addressee<'a>(&self, map: &'a ShardMap) -> Option<&'a Shard> {
        // An `End` is an exclusive upper bound, so its shard holds the keys right before it.
        let before = |end: &End| Some(map.shard_before(end));
        let numbered = |group: &GroupId| map.groups().find(|shard| shard.group == *group);
        match self {
            Request::Read(part) | Request::Prepare { part, .. } => before(&part.end()),
            Request::Commit(commit) => before(&commit.part.end()),
            Request::Resolve { at, .. }
            | Request::Delivered { at, .. }
            | Request::Settle { at, .. } => before(at),
            Request::Handover {
                target,
                step: HandoverStep::Progress | HandoverStep::Load { .. },
                ..
            } => numbered(target),
            Request::Handover { source, .. } => numbered(source),
        }
    }
}

/// The answer of a group.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum Response {
    /// The transaction was executed now.
    Executed(BoundedResult),
    /// An earlier attempt of the client's operation was executed. This one is aborted.
    Replayed(BoundedResult),
    /// The session was evicted. This attempt is aborted.
    SessionExpired,
    /// The session no longer has the answer. This attempt is aborted.
    SessionStale,
    /// The part is prepared.
    Voted(Vote),
    /// The transaction has committed earlier.
    Committed(Committed),
    /// The transaction is aborted, or has committed and reached all participants. Either way, a part
    /// that is still prepared may be dropped.
    Finished,
    /// The target of a handover needs this next.
    Needs(Cursor),
    /// A piece of a handover, and what follows it.
    Fetched(Vec<Fragment>, Cursor),
    /// The source has more to do: it must be drained first, or cleared again.
    NotYet,
    Done,
}

/// Why a group has not executed a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum Refusal {
    /// The receiver does not lead the group. It may know the leader.
    NotLeader(Option<NodeId>),
    /// The group does not serve these keys.
    Moved,
    /// Another transaction or a handover holds the keys.
    Blocked,
    Overloaded,
    /// The leader was deposed. Unlike the other refusals, this one does not rule out an effect.
    Deposed,
}

/// Identifies one sending of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CallId {
    /// How often the caller has started.
    pub(super) boot: u64,
    pub(super) task: u64,
    pub(super) number: u32,
}

/// A message of this layer. All letters for the same node travel together.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Letter {
    Raft(GroupId, Message),
    Call(GroupId, CallId, Request),
    Reply(CallId, Result<Response, Refusal>),
    /// A piece of a snapshot.
    Piece(GroupId, Box<Piece>),
    /// Acknowledges a piece, by the last index of its snapshot and by its number.
    PieceTaken(GroupId, Index, u64),
    /// Tells a participant that a transaction waits for a lock, and that its coordinator is alive.
    /// Otherwise a long queue would abort the transactions in it, and grow with their retries.
    Queueing(GroupId, TransactionId),
}
