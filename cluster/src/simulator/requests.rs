//! The requests of simulated clients, and the replies of the nodes.

use crate::raft::NodeId;

/// An operation. Keys are numbers, and each value is written only once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Call {
    /// Reads a key.
    Read {
        /// The key.
        key: u64,
    },
    /// Sets a key to a value.
    Write {
        /// The key.
        key: u64,
        /// The new value.
        value: i64,
    },
    /// Sets a key to a value if its current value is `from`.
    Cas {
        /// The key.
        key: u64,
        /// The expected value; `None` if the key must not exist.
        from: Option<i64>,
        /// The new value.
        to: i64,
    },
    /// Removes a key.
    Delete {
        /// The key.
        key: u64,
    },
}

impl Call {
    /// Returns the key of the operation.
    pub fn key(self) -> u64 {
        match self {
            Call::Read { key }
            | Call::Write { key, .. }
            | Call::Cas { key, .. }
            | Call::Delete { key } => key,
        }
    }
}

/// A client request.
#[derive(Clone, Copy, Debug)]
pub(super) struct Request {
    pub(super) client: usize,
    pub(super) attempt: u64,
    pub(super) session: u64,
    pub(super) sequence: u64,
    pub(super) kind: RequestKind,
    /// Whether a follower should forward the request to the leader.
    pub(super) forward: bool,
    /// Whether this read may be served from a lease.
    pub(super) by_lease: bool,
}

/// The content of a client request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RequestKind {
    OpenSession,
    Call(Call),
}

/// The answer to a client request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reply {
    Done,
    Mismatch,
    Value(Option<i64>),
    Opened(u64),
    NotLeader(Option<NodeId>),
    /// The request was rejected and not executed.
    Refused(&'static str),
    Unknown,
}
