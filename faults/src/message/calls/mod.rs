//! What the relays see of the calls between nodes: calls that fail and, if the system claims to speak Raft, its messages.
//!
//! Read `record` first: it is what gets written down, with `reading`. `layout` says where a system's messages hold Raft's
//! fields, and `decode` reads them with `wire` and `words`. `watch` makes the records while the relays forward calls.
//! `watched_call` follows one call, and `pairing` matches its answers to its requests. `stops` holds a node's messages back
//! at a moment. Nothing here judges.

#[cfg(feature = "mechanisms")]
mod decode;
mod layout;
#[cfg(feature = "mechanisms")]
mod pairing;
mod reading;
mod record;
#[cfg(feature = "mechanisms")]
mod stops;
#[cfg(feature = "mechanisms")]
mod watch;
#[cfg(feature = "mechanisms")]
mod watched_call;
#[cfg(feature = "mechanisms")]
mod wire;
pub mod words;

pub use layout::{
    AnswerFields, AppendFields, EntryFields, Exchange, FieldPath, Integer, IntegerField,
    MethodRole, RaftLayout, SignField, SignValues, VoteFields,
};
pub use reading::{FieldSource, RaftField, RaftReading, StatedVoters};
pub use record::{CallEvent, CallRecord, Position, RaftAnswer, RaftCall, RaftRequest, SentEntry};
#[cfg(feature = "mechanisms")]
pub use watch::CallWatch;
#[cfg(feature = "mechanisms")]
pub(super) use watched_call::WatchedCall;
