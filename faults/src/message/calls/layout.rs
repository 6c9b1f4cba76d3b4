//! Where the protocol buffers of a system hold the fields of Raft. A field that is `None` is read as 0 or false.

use super::reading::RaftReading;
use std::collections::BTreeMap;

/// The numbers of the nested messages around a field, and then that of the field.
pub type FieldPath = Vec<u32>;

/// Where a system's messages hold the fields of the paper's Figure 2.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RaftLayout {
    /// How the fields were found.
    pub reading: RaftReading,
    /// The methods that matter to the rules, by paths such as `/raft.Raft/RequestVote`.
    pub methods: BTreeMap<String, MethodRole>,
    /// The fields of RequestVote.
    pub vote: VoteFields,
    /// The fields of AppendEntries.
    pub append: AppendFields,
}

/// What the calls of a method mean.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MethodRole {
    /// Its requests are those of RequestVote.
    Vote(AnswerPairing),
    /// Its requests are those of AppendEntries.
    Append(AnswerPairing),
    /// It may carry votes or entries, in a form that is not understood.
    Unreadable,
    /// Its name suggests that it changes the voters.
    Reconfiguration,
}

/// How the answers of a method belong to its requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AnswerPairing {
    /// A call has one request and one answer.
    Unary,
    /// Both are streams, and answers are expected in the order of the requests.
    Stream,
    /// Only the requests can be read: one side alone is a stream, or the answer has another type.
    RequestsOnly,
}

/// The fields of RequestVote.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names are those of the paper")]
pub struct VoteFields {
    pub term: Option<IntegerField>,
    pub last_log_index: Option<IntegerField>,
    pub last_log_term: Option<IntegerField>,
    /// The flag that marks a pre-vote.
    pub pre_vote: Option<FieldPath>,
    pub answer: AnswerFields,
}

/// The fields of AppendEntries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names are those of the paper")]
pub struct AppendFields {
    pub term: Option<IntegerField>,
    pub leader_id: Option<FieldPath>,
    pub prev_log_index: Option<IntegerField>,
    pub prev_log_term: Option<IntegerField>,
    pub entries: Option<FieldPath>,
    pub leader_commit: Option<IntegerField>,
    /// `None` if an entry is a text or bytes.
    pub entry: Option<EntryFields>,
    pub answer: AnswerFields,
}

/// The fields of an entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EntryFields {
    /// The term.
    pub term: Option<IntegerField>,
    /// The index.
    pub index: Option<IntegerField>,
    /// The fields that hold the command.
    pub command: Vec<FieldPath>,
    /// The fields that may show a change of the voters.
    pub signs: Vec<SignField>,
}

/// A field of an entry that may show a change of the voters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignField {
    /// The field.
    pub path: FieldPath,
    /// Its name, for the user.
    pub name: String,
    /// Which of its values show a change.
    pub values: SignValues,
}

/// The values of a [`SignField`] that show a change of the voters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SignValues {
    /// Any value, because the name of the field suggests a change.
    Any,
    /// These values of an enum, each with its name.
    Named(BTreeMap<i32, String>),
    /// A text whose first words suggest a change.
    Text,
}

/// The fields of an answer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AnswerFields {
    /// The term of the receiver.
    pub term: Option<IntegerField>,
    /// `voteGranted` or `success`.
    pub accepted: Option<FieldPath>,
    /// How far the log of the receiver matches.
    pub match_index: Option<IntegerField>,
    /// The fields that are not understood, and may tell the caller which request of a stream is answered.
    pub references: Vec<FieldPath>,
}

/// A field that holds a term or an index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IntegerField {
    /// The field.
    pub path: FieldPath,
    /// Its type.
    pub integer: Integer,
}

/// How an integer is encoded. Unsigned ones are read as signed, because some systems write -1 as the highest value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Integer {
    /// `int32`, `uint32`, `fixed32` or `sfixed32`.
    Bits32,
    /// `int64`, `uint64`, `fixed64` or `sfixed64`.
    Bits64,
    /// `sint32` or `sint64`.
    Zigzag,
}
