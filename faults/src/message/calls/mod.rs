//! What is recorded about the calls between nodes: calls that fail and, if the system claims to speak Raft, its messages.
//!
//! Read `record` first: it is what gets written down, with `reading`. `layout` says where a system's messages hold Raft's
//! fields, and `words` what their names suggest. Nothing here judges.

mod layout;
mod reading;
mod record;
pub mod words;

pub use layout::{
    AnswerFields, AppendFields, EntryFields, Exchange, FieldPath, Integer, IntegerField,
    MethodRole, RaftLayout, SignField, SignValues, VoteFields,
};
pub use reading::{FieldSource, RaftField, RaftReading, StatedVoters};
pub use record::{CallEvent, CallRecord, Position, RaftAnswer, RaftCall, RaftRequest, SentEntry};
