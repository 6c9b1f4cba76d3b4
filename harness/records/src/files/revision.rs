//! The lines of `revisions.jsonl`: the store-wide revisions that a system returns with its answers. A revision counts
//! the changes to the store, as in etcd.
//!
//! The first line is the header `{"revisions":1}`. Each further line is one answer, appended when a client has read it.
//! The timestamps are those of the attempt that was answered, so they lie within the operation's interval in the
//! history.

use history::{Nanos, NodeId};
use serde::{Deserialize, Serialize};

/// The first line of `revisions.jsonl`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RevisionHeader {
    /// The format version.
    pub revisions: u32,
}

impl RevisionHeader {
    /// The header that this version of the harness writes.
    pub const CURRENT: Self = Self { revisions: 1 };
}

/// One answer with its revision.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revision {
    /// The time before the attempt was sent, on the recorder's clock.
    pub begin: Nanos,
    /// The time after the answer was read.
    pub end: Nanos,
    /// The node that answered.
    pub node: NodeId,
    /// The function, as in the history.
    pub f: String,
    /// The key.
    pub key: String,
    /// The revision of the store.
    pub revision: u64,
    /// Whether this operation created the revision. If not, it observed the revision.
    pub wrote: bool,
}
