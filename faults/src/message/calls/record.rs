//! The lines of `calls.jsonl`.
//!
//! **The order of the lines is causal.** A request is recorded before its receiver can read it, and an answer before its
//! caller can. A request may be recorded long after it was made, and arrive long after it was recorded, or twice.

use super::reading::RaftReading;
use history::{Nanos, NodeId};
use serde::{Deserialize, Serialize};

/// One line of the record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallRecord {
    /// When the relay saw the event.
    pub time: Nanos,
    /// What it saw.
    pub event: CallEvent,
}

/// Something that happened to the calls between nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CallEvent {
    /// How the messages of Raft are read. This is the first record; version 1 lacks it.
    Reading(RaftReading),
    /// A request for a vote, or an append.
    Request {
        /// The request.
        call: RaftCall,
        /// The first entries of an append.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        entries: Vec<SentEntry>,
        /// A hash of the leader that an append names, if appends have such a field. A follower may pass on the append of its
        /// leader.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        leader: Option<u32>,
    },
    /// The answer to such a request.
    Answer {
        /// The request.
        call: RaftCall,
        /// The answer.
        answer: RaftAnswer,
    },
    /// Any other call of a Raft, such as a pre-vote or a snapshot.
    Other {
        /// The caller.
        from: NodeId,
        /// The receiver.
        to: NodeId,
    },
    /// A call ended with an error status that its receiver chose.
    Failure {
        /// The receiver.
        node: NodeId,
        /// The path of the method.
        method: String,
        /// The gRPC status.
        status: u16,
        /// The start of the status message, as it was sent.
        text: String,
    },
    /// The process of a node has ended.
    Exit {
        /// The node.
        node: NodeId,
    },
    /// A message of Raft has passed unread: it was compressed, too long or malformed.
    Unread,
    /// A message suggests that the cluster changes its voters by itself.
    Reconfiguration {
        /// What was seen, such as "an entry had the type `CONFIGURATION`".
        sign: String,
    },
    /// A fault begins that may take stored data from nodes, or change the members.
    Forgetting {
        /// The class of the fault.
        fault: String,
        /// The nodes that may forget. Empty if any node may.
        nodes: Vec<NodeId>,
    },
    /// The record has reached its size limit, and ends here.
    Full,
}

/// The term and the index of an entry. Positions compare as Raft compares logs. A term that is not known is 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Position {
    /// The term.
    pub term: i64,
    /// The index, as the system counts it.
    pub index: i64,
}

/// A request of Raft, without its entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RaftCall {
    /// When the relay saw the request.
    pub sent: Nanos,
    /// The candidate or leader.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
    /// The term of the sender.
    pub term: i64,
    /// What is asked.
    pub request: RaftRequest,
}

/// The two requests of the paper's Figure 2.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RaftRequest {
    /// RequestVote.
    Vote {
        /// The last entry of the candidate.
        last: Position,
    },
    /// AppendEntries.
    Append {
        /// The entry before the new ones.
        previous: Position,
        /// The number of entries; 0 in a heartbeat.
        count: u32,
        /// The last entry, or `previous` in a heartbeat.
        last: Position,
        /// The commit index of the leader.
        commit: i64,
    },
}

/// An entry of an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SentEntry {
    /// The term, or 0 if the entry does not say.
    pub term: i64,
    /// The index, if the entry says.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub index: Option<i64>,
    /// A hash of the command, or 0 if the entry has none.
    pub command: u32,
}

/// The answer to a [`RaftCall`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RaftAnswer {
    /// The term of the receiver, or 0 if the answer does not say.
    pub term: i64,
    /// Whether the vote was granted, or the append succeeded.
    pub is_accepted: bool,
    /// How far the receiver says that its log matches, if it does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub matched: Option<i64>,
    /// Whether the relay has kept the answer from the caller.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_withheld: bool,
}
