//! How a transaction is identified, and how it can end.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::map::GroupId;
use crate::kv::TransactionResult;
use crate::raft::NodeId;

/// Identifies one attempt at a transaction across shards.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct TransactionId {
    /// The coordinator.
    pub(super) node: NodeId,
    /// How often the coordinator has started, and a number that grows while it runs.
    pub(super) serial: (u64, u64),
}

/// Says which of a client's operations a transaction is, so that retries take effect once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct SessionTag {
    /// 0 without a session.
    pub(crate) session: u64,
    pub(crate) sequence: u64,
    /// The client has the answers up to this sequence number.
    pub(crate) acknowledged: u64,
}

/// How a transaction has committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Committed {
    /// Whether the conditions held in all shards, which selects the branch.
    pub(super) holds: bool,
    /// The revision of the writes in all shards.
    pub(super) revision: u64,
}

/// What a transaction has returned; `None` if a value or the result was too large.
pub(super) type BoundedResult = Option<Arc<TransactionResult>>;

/// How a client's transaction has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum TransactionEnd {
    Executed {
        result: Arc<TransactionResult>,
        replayed: bool,
    },
    TooLarge,
    SessionExpired,
    SessionStale,
    /// The transaction has had no effect, and never will.
    NotApplied(Hindrance),
    /// The transaction may have committed, or may still commit.
    Unknown,
}

/// What kept a transaction from its goal at its last try.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Hindrance {
    NoMap,
    NoLeader(GroupId),
    Moved(GroupId),
    Blocked(GroupId),
    Overloaded,
}
