//! Finds the fields of Raft in the protocol buffers of a system.
//!
//! Only a few numbers of each message matter, and the relay's thread must not fall behind. So the wire format is read
//! directly, by the field numbers that the system's `.proto` file gives.

use super::record::{Position, RaftAnswer, RaftRequest, SentEntry};

/// How many entries of one append are listed.
const LISTED_ENTRIES: usize = 32;

/// Where a system's messages hold the fields of the paper's Figure 2.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RaftLayout {
    /// The fields of RequestVote.
    pub vote: VoteFields,
    /// The fields of AppendEntries.
    pub append: AppendFields,
}

/// The methods and the fields of RequestVote.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names are those of the paper")]
pub struct VoteFields {
    /// The paths of the methods, such as `/raft.Raft/RequestVote`.
    pub paths: Vec<String>,
    pub term: IntegerField,
    pub last_log_index: IntegerField,
    pub last_log_term: IntegerField,
    /// The number of the flag that marks a pre-vote.
    pub pre_vote: Option<u32>,
    pub answer: AnswerFields,
}

/// The methods and the fields of AppendEntries.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names are those of the paper")]
pub struct AppendFields {
    /// The paths of the methods.
    pub paths: Vec<String>,
    /// The paths of the methods that carry entries in another form.
    pub unreadable_paths: Vec<String>,
    pub term: IntegerField,
    pub prev_log_index: IntegerField,
    pub prev_log_term: IntegerField,
    pub entries: u32,
    pub leader_commit: IntegerField,
    pub entry: EntryFields,
    pub answer: AnswerFields,
}

/// The fields of an entry. An opaque entry has none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EntryFields {
    /// The term.
    pub term: Option<IntegerField>,
    /// The index.
    pub index: Option<IntegerField>,
    /// The numbers of the fields that hold the command.
    pub command: Vec<u32>,
}

/// The fields of an answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AnswerFields {
    /// The term of the receiver.
    pub term: Option<IntegerField>,
    /// The number of `voteGranted` or `success`.
    pub accepted: u32,
    /// How far the log of the receiver matches.
    pub match_index: Option<IntegerField>,
}

/// A field that holds a term or an index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IntegerField {
    /// The number of the field.
    pub number: u32,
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

/// What the bytes of a request turned out to be.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Decoded {
    /// A request with its term and its first entries.
    Raft(i64, RaftRequest, Vec<SentEntry>),
    /// A pre-vote, or a call of another method.
    Other,
    Unreadable,
}

#[cfg_attr(not(feature = "mechanisms"), allow(dead_code))]
impl RaftLayout {
    /// Reads a request to the method at `path`. `payload` is `None` if it is not available.
    pub(super) fn request(&self, path: &str, payload: Option<&[u8]>) -> Decoded {
        let has_path = |paths: &[String]| paths.iter().any(|known| known == path);
        if has_path(&self.append.unreadable_paths) {
            return Decoded::Unreadable;
        }
        let is_vote = has_path(&self.vote.paths);
        if !is_vote && !has_path(&self.append.paths) {
            return Decoded::Other;
        }
        let Some(fields) = payload.and_then(Fields::parse) else { return Decoded::Unreadable };
        if is_vote {
            return self.vote.read(&fields);
        }
        self.append.read(&fields).unwrap_or(Decoded::Unreadable)
    }

    /// Reads the answer to a request. Returns `None` if it is malformed.
    pub(super) fn answer(&self, request: RaftRequest, payload: &[u8]) -> Option<RaftAnswer> {
        let layout = match request {
            RaftRequest::Vote { .. } => &self.vote.answer,
            RaftRequest::Append { .. } => &self.append.answer,
        };
        let fields = Fields::parse(payload)?;
        Some(RaftAnswer {
            term: fields.unless_zero(layout.term).unwrap_or(0),
            is_accepted: fields.flag(layout.accepted),
            matched: fields.unless_zero(layout.match_index),
            is_withheld: false,
        })
    }
}

impl VoteFields {
    fn read(&self, fields: &Fields<'_>) -> Decoded {
        if self.pre_vote.is_some_and(|number| fields.flag(number)) {
            return Decoded::Other;
        }
        let last = fields.position(self.last_log_term, self.last_log_index);
        Decoded::Raft(fields.integer(self.term), RaftRequest::Vote { last }, Vec::new())
    }
}

impl AppendFields {
    fn read(&self, fields: &Fields<'_>) -> Option<Decoded> {
        let previous = fields.position(self.prev_log_term, self.prev_log_index);
        let all = Vec::from_iter(fields.bytes(self.entries));
        let count = u32::try_from(all.len()).ok()?;
        let mut last = previous;
        if let Some(bytes) = all.last() {
            let entry = self.entry.read(bytes)?;
            let implied_index = previous.index.saturating_add(count.into());
            last = Position { term: entry.term, index: entry.index.unwrap_or(implied_index) };
        }
        let listed = all.iter().take(LISTED_ENTRIES).map(|bytes| self.entry.read(bytes));
        let commit = fields.integer(self.leader_commit);
        let request = RaftRequest::Append { previous, count, last, commit };
        Some(Decoded::Raft(fields.integer(self.term), request, listed.collect::<Option<_>>()?))
    }
}

impl EntryFields {
    fn read(&self, bytes: &[u8]) -> Option<SentEntry> {
        let is_opaque = *self == Self::default();
        let fields = if is_opaque { Fields(Vec::new()) } else { Fields::parse(bytes)? };
        let command = self.command.iter().flat_map(|number| fields.bytes(*number)).flatten();
        Some(SentEntry {
            term: fields.unless_zero(self.term).unwrap_or(0),
            index: fields.unless_zero(self.index),
            command: unordered_hash(command),
        })
    }
}

/// Hashes bytes regardless of their order, because a map may be encoded in another order each time.
fn unordered_hash<'a>(bytes: impl Iterator<Item = &'a u8>) -> u32 {
    let mix = |byte: &u8| {
        let spread = (u32::from(*byte) + 1).wrapping_mul(0x9e37_79b1);
        (spread ^ (spread >> 15)).wrapping_mul(0x85eb_ca6b)
    };
    bytes.map(mix).fold(0, u32::wrapping_add)
}

enum FieldValue<'a> {
    Number(u64),
    Bytes(&'a [u8]),
}

/// The top-level fields of a message, each with its number.
struct Fields<'a>(Vec<(u64, FieldValue<'a>)>);

impl<'a> Fields<'a> {
    /// Returns `None` if the message is malformed, or has the groups of proto2.
    fn parse(mut rest: &'a [u8]) -> Option<Self> {
        let mut fields = Vec::new();
        while !rest.is_empty() {
            let key = take_varint(&mut rest)?;
            let value = match key & 7 {
                0 => FieldValue::Number(take_varint(&mut rest)?),
                1 => FieldValue::Number(take_fixed(&mut rest, 8)?),
                2 => {
                    let length = usize::try_from(take_varint(&mut rest)?).ok()?;
                    FieldValue::Bytes(rest.split_off(..length)?)
                }
                5 => FieldValue::Number(take_fixed(&mut rest, 4)?),
                _ => return None,
            };
            fields.push((key >> 3, value));
        }
        Some(Self(fields))
    }

    /// Returns the last value of a field, or 0 if it is absent.
    fn number(&self, wanted: u32) -> u64 {
        let found = self.0.iter().rev().find_map(|(number, value)| match value {
            FieldValue::Number(value) if *number == u64::from(wanted) => Some(*value),
            _ => None,
        });
        found.unwrap_or(0)
    }

    fn flag(&self, number: u32) -> bool {
        self.number(number) != 0
    }

    fn integer(&self, field: IntegerField) -> i64 {
        let bits = self.number(field.number);
        match field.integer {
            Integer::Bits32 => (bits as i32).into(),
            Integer::Bits64 => bits as i64,
            Integer::Zigzag => (bits >> 1) as i64 ^ -((bits & 1) as i64),
        }
    }

    /// Returns the value of an optional field. On the wire, 0 looks like a field that the system never fills.
    fn unless_zero(&self, field: Option<IntegerField>) -> Option<i64> {
        Some(self.integer(field?)).filter(|value| *value != 0)
    }

    fn position(&self, term: IntegerField, index: IntegerField) -> Position {
        Position { term: self.integer(term), index: self.integer(index) }
    }

    fn bytes(&self, wanted: u32) -> impl Iterator<Item = &'a [u8]> {
        self.0.iter().filter_map(move |(number, value)| match value {
            FieldValue::Bytes(bytes) if *number == u64::from(wanted) => Some(*bytes),
            _ => None,
        })
    }
}

fn take_varint(rest: &mut &[u8]) -> Option<u64> {
    let mut value = 0;
    for shift in (0..64).step_by(7) {
        let byte = rest.split_off_first()?;
        value |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Some(value);
        }
    }
    None
}

fn take_fixed(rest: &mut &[u8], length: usize) -> Option<u64> {
    let little_endian = rest.split_off(..length)?;
    Some(little_endian.iter().rev().fold(0, |value, byte| value << 8 | u64::from(*byte)))
}
