//! What is recorded about the calls between nodes: calls that fail and, if the system claims to speak Raft, its messages.
//!
//! Read `record` first: it is what gets written down, with `reading`. `layout` says where a system's messages hold Raft's
//! fields, and `words` what their names suggest. Nothing here judges.

mod layout;
mod reading;
mod record;
pub mod words;

pub use layout::{
    AnswerFields, AnswerPairing, AppendFields, EntryFields, FieldPath, Integer, IntegerField,
    MethodRole, RaftLayout, SignField, SignValues, VoteFields,
};
pub use reading::{FieldSource, RaftField, RaftReading, StatedVoters};
pub use record::{CallEvent, CallRecord, Position, RaftAnswer, RaftCall, RaftRequest, SentEntry};

use crate::{Capability, OwnClass, class_name, registry};
use history::NodeId;

/// Returns the nodes that a fault may make forget their promises, or `None` if Raft's rules hold under it. Empty means all
/// nodes: the commands of a system's own class could do anything, unless they only take a snapshot or transfer the leadership.
pub fn forgetting_nodes(fault: &str, targets: &[NodeId]) -> Option<Vec<NodeId>> {
    let class = registry::by_name(fault)?.class();
    if targets.is_empty() {
        return None;
    }

    let is_harmless = [class_name::SNAPSHOT, class_name::TRANSFER].contains(&fault);
    if class.damages_files || fault == OwnClass::WIPE {
        Some(targets.to_vec())
    } else if class.power == Capability::Membership || (class.is_own && !is_harmless) {
        Some(Vec::new())
    } else {
        None
    }
}
