//! What is known about the fields of a system's Raft, and what is only guessed.

use history::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// What the system file and the `.proto` file say about a Raft.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RaftReading {
    /// How each field was found. One that is not listed counts as recognized.
    pub fields: BTreeMap<RaftField, FieldSource>,
    /// The methods and the fields that the system file declares to be used exactly as in the paper.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub confirmed: Vec<RaftField>,
    /// The voters, if the system file names them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub voters: Option<StatedVoters>,
    /// The voters that do not keep a whole log.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub witnesses: Vec<NodeId>,
}

/// The voters that a system file names. The cluster does not change them by itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StatedVoters {
    /// Every node votes.
    All,
    /// These nodes vote, and the others are learners.
    Named(Vec<NodeId>),
}

/// A method or a field that a rule may need. A missing field is read as 0 or false.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[allow(missing_docs, reason = "the names are those of the paper")]
pub enum RaftField {
    /// The method, with the term of its request.
    RequestVote,
    /// The method, with the term of its request.
    AppendEntries,
    /// The term of requests and answers. It is never missing: a request without a term is a missing method.
    Term,
    LastLogIndex,
    LastLogTerm,
    /// The flag of a pre-vote. It is never missing, and is guessed if a field that is not understood may be one.
    PreVote,
    VoteGranted,
    PrevLogIndex,
    PrevLogTerm,
    Entries,
    LeaderCommit,
    Success,
    /// The term of an entry.
    EntryTerm,
    /// The index of an entry.
    Index,
    /// The command of an entry.
    Command,
}

impl RaftField {
    /// Returns the key under `raft` that names the field in a system file.
    pub fn key(self) -> &'static str {
        match self {
            Self::RequestVote => "RequestVote",
            Self::AppendEntries => "AppendEntries",
            Self::Term | Self::EntryTerm => "term",
            Self::LastLogIndex => "lastLogIndex",
            Self::LastLogTerm => "lastLogTerm",
            Self::PreVote => "preVote",
            Self::VoteGranted => "voteGranted",
            Self::PrevLogIndex => "prevLogIndex",
            Self::PrevLogTerm => "prevLogTerm",
            Self::Entries => "entries",
            Self::LeaderCommit => "leaderCommit",
            Self::Success => "success",
            Self::Index => "index",
            Self::Command => "command",
        }
    }
}

/// How a method or a field was found.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FieldSource {
    /// The system file names it.
    Stated,
    /// It has the name of the paper, or a spelling that can mean nothing else.
    Recognized {
        /// The name, as the key would give it.
        name: String,
    },
    /// It is read, but may mean something else.
    Guessed {
        /// The guess and the keys that settle it, such as "`ok` in `VoteReply` was taken for voteGranted; confirm that with
        /// `raft.voteGranted = "ok"`, or write `raft.voteGranted = false`".
        guess: String,
    },
    /// It is not read.
    Missing {
        /// Why not, and the key that would add it, such as "`Entry` has no field that is clearly term; name one of epoch, data as
        /// `raft.term`".
        why: String,
    },
}
