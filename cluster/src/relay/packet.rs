//! The messages of the relay layer. Like Raft's messages, they may be lost, duplicated and
//! reordered.

use serde::{Deserialize, Serialize};

use crate::raft::{Entry, Index, Message, NodeId, Position, Term};

/// A message between the relay layers of two nodes. The encoding numbers the variants, so new ones
/// go at the end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Packet {
    /// From the leader to a relay: appends for the members of its group.
    Bundle(Bundle),
    /// From a relay to a member of its group: the leader's append.
    Append(Message),
    /// From a member to its relay, and from there to the leader: answers to appends.
    Answers(Vec<Message>),
    /// From a learner to the leader: asks for the read index.
    ReadIndexRequest { request: u64 },
    /// From the leader to a learner: the read index, or `None` if the leader cannot confirm one.
    ReadIndexAnswer { request: u64, index: Option<Index> },
}

/// Appends to several followers, which share their entries.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Bundle {
    /// The leader's term.
    pub(super) term: Term,
    /// The entries of the appends, except those that an earlier bundle has brought to this relay.
    pub(super) entries: Vec<Entry>,
    pub(super) appends: Vec<AppendHeader>,
}

/// An append without its entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct AppendHeader {
    pub(super) to: NodeId,
    pub(super) base: Position,
    /// The number of entries that follow `base`.
    pub(super) count: u64,
    pub(super) commit: Index,
}
