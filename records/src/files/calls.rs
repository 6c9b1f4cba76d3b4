//! The header of `calls.jsonl`. Its lines are [`CallRecord`]s.

pub use faults::message::calls::CallRecord;
use serde::{Deserialize, Serialize};

/// The first line of `calls.jsonl`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallsHeader {
    /// The format version.
    pub calls: u32,
    /// Whether the system claims that its nodes speak Raft.
    pub raft: bool,
}

impl CallsHeader {
    pub const FORMAT: u32 = 1;
}
