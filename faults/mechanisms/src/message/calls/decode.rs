//! Reads the messages of Raft by a [`RaftLayout`].

use super::wire::{FieldValue, Fields};
use faults::message::calls::words::{suggests_membership, words};
use faults::message::calls::{
    AnswerFields, AppendFields, FieldPath, Position, RaftAnswer, RaftRequest, SentEntry, SignField,
    SignValues, VoteFields,
};

/// How many entries of one append are listed.
const LISTED_ENTRIES: usize = 32;
/// How much of a text is searched for its type. The rest is data of the command.
const TYPE_BYTES: usize = 64;
const TYPE_WORDS: usize = 4;

/// What the bytes of a request turned out to be.
#[derive(Debug)]
pub(super) enum Decoded {
    Raft(DecodedRequest),
    PreVote,
}

/// A request for a vote, or an append.
#[derive(Debug)]
pub(super) struct DecodedRequest {
    pub(super) term: i64,
    pub(super) request: RaftRequest,
    /// The first entries.
    pub(super) entries: Vec<SentEntry>,
    pub(super) leader: Option<u32>,
    /// What suggests that an entry changes the voters.
    pub(super) sign: Option<String>,
}

/// Returns `None` if the request is malformed.
pub(super) fn vote(layout: &VoteFields, payload: &[u8]) -> Option<Decoded> {
    let fields = Fields::parse(payload)?;
    if fields.flag(layout.pre_vote.as_ref())? {
        return Some(Decoded::PreVote);
    }

    let last = Position {
        term: fields.integer(layout.last_log_term.as_ref())?,
        index: fields.integer(layout.last_log_index.as_ref())?,
    };
    Some(Decoded::Raft(DecodedRequest {
        term: fields.integer(layout.term.as_ref())?,
        request: RaftRequest::Vote { last },
        entries: Vec::new(),
        leader: None,
        sign: None,
    }))
}

/// Returns `None` if the request is malformed.
pub(super) fn append(layout: &AppendFields, payload: &[u8], seeks_sign: bool) -> Option<Decoded> {
    let fields = Fields::parse(payload)?;
    let previous = Position {
        term: fields.integer(layout.prev_log_term.as_ref())?,
        index: fields.integer(layout.prev_log_index.as_ref())?,
    };
    let commit = fields.integer(layout.leader_commit.as_ref())?;
    let leader = match &layout.leader_id {
        Some(path) => Some(name_hash(fields.values(path)?.pop())),
        None => None,
    };

    let all = fields.values(layout.entries.as_deref().unwrap_or_default())?;
    let all = Vec::from_iter(all.into_iter().filter_map(FieldValue::bytes));
    let count = u32::try_from(all.len()).ok()?;
    let mut last = previous;
    if let Some(bytes) = all.last() {
        let entry = read_entry(layout, bytes)?;
        let implied_index = previous.index.saturating_add(count.into());
        last = Position { term: entry.term, index: entry.index.unwrap_or(implied_index) };
    }
    let listed = all.iter().take(LISTED_ENTRIES).map(|bytes| read_entry(layout, bytes));

    Some(Decoded::Raft(DecodedRequest {
        term: fields.integer(layout.term.as_ref())?,
        request: RaftRequest::Append { previous, count, last, commit },
        entries: listed.collect::<Option<_>>()?,
        leader,
        sign: if seeks_sign { find_sign(layout, previous, &all) } else { None },
    }))
}

fn read_entry(layout: &AppendFields, bytes: &[u8]) -> Option<SentEntry> {
    let Some(entry) = &layout.entry else {
        return Some(SentEntry { term: 0, index: None, command: 0 });
    };
    let fields = Fields::parse(bytes)?;
    Some(SentEntry {
        term: fields.integer(entry.term.as_ref())?,
        index: unless_zero(fields.integer(entry.index.as_ref())?),
        command: command_hash(&fields, &entry.command)?,
    })
}

/// Describes the first entry that may change the voters. The first entry of a log only names the founders.
fn find_sign(layout: &AppendFields, previous: Position, entries: &[&[u8]]) -> Option<String> {
    entries.iter().zip(1..).find_map(|(bytes, place)| {
        let sign = match &layout.entry {
            Some(entry) => {
                let fields = Fields::parse(bytes)?;
                entry.signs.iter().find_map(|sign| describe_sign(sign, &fields))?
            }
            None => format!("an entry began with `{}`", membership_words(bytes)?),
        };
        let implied_index =
            layout.prev_log_index.as_ref().map(|_| previous.index.saturating_add(place));
        let index = read_entry(layout, bytes)?.index.or(implied_index);
        index.is_none_or(|index| index > 1).then_some(sign)
    })
}

/// Describes the value of this field in an entry, if it suggests a change of the voters.
fn describe_sign(sign: &SignField, entry: &Fields<'_>) -> Option<String> {
    let name = &sign.name;
    match &sign.values {
        SignValues::Any => entry.is_set(&sign.path)?.then(|| format!("an entry had `{name}`")),
        SignValues::Named(names) => {
            // An absent enum has the value 0, but only in a message that is there.
            let (_, around) = sign.path.split_last()?;
            if !around.is_empty() && !entry.is_set(around)? {
                return None;
            }
            let value = names.get(&(entry.number(&sign.path)? as i32))?;
            Some(format!("an entry had the {name} `{value}`"))
        }
        SignValues::Text => {
            let text = entry.values(&sign.path)?.pop()?.bytes()?;
            Some(format!("the {name} of an entry began with `{}`", membership_words(text)?))
        }
    }
}

/// Returns `None` if the answer is malformed.
pub(super) fn answer(layout: &AnswerFields, payload: &[u8]) -> Option<RaftAnswer> {
    let fields = Fields::parse(payload)?;
    Some(RaftAnswer {
        term: fields.integer(layout.term.as_ref())?,
        is_accepted: fields.flag(layout.accepted.as_ref())?,
        matched: unless_zero(fields.integer(layout.match_index.as_ref())?),
        is_withheld: false,
    })
}

/// Returns whether an answer may name its request in a way that is not understood.
pub(super) fn has_reference(layout: &AnswerFields, payload: &[u8]) -> bool {
    let fields = Fields::parse(payload).unwrap_or_default();
    layout.references.iter().any(|path| fields.is_set(path) != Some(false))
}

/// On the wire, 0 looks like a field that the system never fills.
fn unless_zero(value: i64) -> Option<i64> {
    (value != 0).then_some(value)
}

/// Returns the shortest run of a text's first words that suggests a change of the voters. What follows may be a secret.
fn membership_words(text: &[u8]) -> Option<String> {
    let words = words(&String::from_utf8_lossy(&text[..text.len().min(TYPE_BYTES)]));
    let first = &words[..words.len().min(TYPE_WORDS)];
    if !suggests_membership(first) {
        return None;
    }
    let length = (1..=first.len()).find(|length| suggests_membership(&first[..*length]))?;
    Some(first[..length].join(" "))
}

/// Hashes the bytes of a command regardless of their order, because a map may be encoded in another order each time. The
/// hash is 0 exactly if there are no bytes.
fn command_hash(entry: &Fields<'_>, paths: &[FieldPath]) -> Option<u32> {
    let mut hash = None;
    let mut add = |bytes: &[u8]| {
        for byte in bytes {
            let spread = (u32::from(*byte) + 1).wrapping_mul(0x9e37_79b1);
            let mixed = (spread ^ (spread >> 15)).wrapping_mul(0x85eb_ca6b);
            hash = Some(mixed.wrapping_add(hash.unwrap_or(0)));
        }
    };
    for path in paths {
        for value in entry.values(path)? {
            match value {
                FieldValue::Bytes(bytes) => add(bytes),
                FieldValue::Number(0) => {}
                FieldValue::Number(number) => add(&number.to_le_bytes()),
            }
        }
    }
    Some(hash.map_or(0, |hash| hash.max(1)))
}

/// Hashes the name or number of a node with FNV-1a. The hash is never 0, even for an absent field: that may be node 0.
fn name_hash(name: Option<FieldValue<'_>>) -> u32 {
    let hash = |bytes: &[u8]| {
        let step = |hash: u32, byte: &u8| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193);
        bytes.iter().fold(0x811c_9dc5, step).max(1)
    };
    match name {
        None | Some(FieldValue::Number(0)) => hash(&[]),
        Some(FieldValue::Number(number)) => hash(&number.to_le_bytes()),
        Some(FieldValue::Bytes(bytes)) => hash(bytes),
    }
}
