//! What the relays see of the calls between nodes: calls that fail and, if the system claims to speak Raft, its messages.
//!
//! Read `record` first: it is what gets written down, with `reading`. `layout` finds Raft's fields in the bytes of a message. `watch` makes
//! the records while the relays forward calls, and `stops` holds a node's messages back at a moment. Nothing here judges.

mod layout;
mod reading;
mod record;
#[cfg(feature = "mechanisms")]
mod stops;
#[cfg(feature = "mechanisms")]
mod watch;

pub use layout::{
    AnswerFields, AppendFields, EntryFields, Integer, IntegerField, RaftLayout, VoteFields,
};
pub use reading::{FieldSource, RaftField, RaftReading, StatedVoters};
pub use record::{CallEvent, CallRecord, Position, RaftAnswer, RaftCall, RaftRequest, SentEntry};
#[cfg(feature = "mechanisms")]
pub use watch::CallWatch;
