//! The file format of the log: segment headers, records, and the items in a record.
//!
//! ```text
//! segment  = header(64) record* zeros          file name wal-00000001, size in the header
//! header   = "RAFTWAL\0" format:u32 0:u32 node:u64 number:u64 salt:u64 first:u64 size:u64 crc:u32 0:u32
//! record   = length:u32 crc:u32 sequence:u64 payload(length)
//! payload  = item+
//! item     = 1 term:u64 vote:u64 | 2 index:u64  | 3 index:u64 term:u64 length:u32 command
//!            hard state            truncate from  entry with a command
//!          | 4 index:u64 term:u64 | 5     | 6 index:u64 term:u64
//!            entry of a no-op       seal    reset: nothing but a snapshot up to here
//!          | 7 index:u64 term:u64 segment:u64 term:u64 vote:u64
//!            compaction: entries up to here, and segments before this one, may be gone
//!          | 8 index:u64 term:u64 length:u32 configuration (see `members`)
//! ```
//!
//! All numbers are little-endian. The CRC32C of a record covers the salt of the segment, the
//! sequence number and the payload, so leftover bytes of another segment are never mistaken for a
//! record. Sequence numbers count all records from 1 without gaps, across segments. `first` is the
//! sequence number of the first record in the segment.
//!
//! **The next record is written only after the previous one was synced**, so a valid record proves
//! that all records before it were on stable storage.
//!
//! A seal is the last item in a segment that has a successor. A compaction repeats the hard state,
//! because the segments that contained it may be deleted.

use std::sync::Arc;

use crate::encoding::{
    put_field, put_length, put_number, put_numbers, take, take_number, take_slice, u32_at, u64_at,
};
use crate::members;
use crate::raft::{Batch, Entry, HardState, Payload, Position};

/// The version of this format. It has the same items as version 2, but entries may contain commands
/// that earlier versions of the node would skip.
pub const FORMAT: u32 = 3;
/// The oldest version that can still be read. It lacks item kinds 6 to 8.
const OLDEST_FORMAT: u32 = 1;
/// The size of a segment header in bytes.
pub(crate) const SEGMENT_HEADER_SIZE: usize = 64;
/// The size of a record's header in bytes.
pub(crate) const RECORD_HEADER_SIZE: usize = 16;
/// The size of a record that contains only a seal.
pub(super) const SEAL_SIZE: usize = RECORD_HEADER_SIZE + 1;
/// The size of a record that contains only a compaction.
pub(super) const COMPACTION_SIZE: usize = RECORD_HEADER_SIZE + 41;

const MAGIC: &[u8; 8] = b"RAFTWAL\0";

/// The header of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Header {
    /// The version of the format.
    pub(super) format: u32,
    pub(super) node: u64,
    pub(super) number: u64,
    pub(super) salt: u64,
    pub(super) first: u64,
    pub(super) size: u64,
}

impl Header {
    pub(super) fn encode(&self) -> [u8; SEGMENT_HEADER_SIZE] {
        let mut bytes = [0; SEGMENT_HEADER_SIZE];
        bytes[..8].copy_from_slice(MAGIC);
        bytes[8..12].copy_from_slice(&self.format.to_le_bytes());
        let fields = [self.node, self.number, self.salt, self.first, self.size];
        for (field, at) in fields.iter().zip((16..).step_by(8)) {
            bytes[at..at + 8].copy_from_slice(&field.to_le_bytes());
        }
        let crc = crc32c::crc32c(&bytes[..56]);
        bytes[56..60].copy_from_slice(&crc.to_le_bytes());
        bytes
    }

    /// Decodes a header, or returns a description of the problem.
    pub(super) fn decode(bytes: &[u8]) -> Result<Header, String> {
        let Some(bytes) = bytes.get(..SEGMENT_HEADER_SIZE) else {
            return Err(format!("{} bytes are too few for a segment header", bytes.len()));
        };
        if &bytes[..8] != MAGIC {
            return Err("the segment header does not start with RAFTWAL".to_owned());
        }
        // The checksum does not cover the padding after it, so the padding is compared with zeros.
        if crc32c::crc32c(&bytes[..56]) != u32_at(bytes, 56) || bytes[60..] != [0; 4] {
            return Err("the checksum of the segment header is wrong".to_owned());
        }
        let format = u32_at(bytes, 8);
        if !(OLDEST_FORMAT..=FORMAT).contains(&format) {
            return Err(format!("the log has format {format}; this program reads {FORMAT}"));
        }
        Ok(Header {
            format,
            node: u64_at(bytes, 16),
            number: u64_at(bytes, 24),
            salt: u64_at(bytes, 32),
            first: u64_at(bytes, 40),
            size: u64_at(bytes, 48),
        })
    }
}

/// Encodes a record with this payload.
pub(super) fn encode_record(salt: u64, sequence: u64, payload: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(RECORD_HEADER_SIZE + payload.len());
    put_length(&mut bytes, payload.len());
    bytes.extend_from_slice(&checksum(salt, sequence, payload).to_le_bytes());
    put_number(&mut bytes, sequence);
    bytes.extend_from_slice(payload);
    bytes
}

/// Decodes the record at `at`, and returns its sequence number and payload. Returns `None` unless
/// the record is intact.
pub(super) fn decode_record(segment: &[u8], at: usize, salt: u64) -> Option<(u64, &[u8])> {
    let head = segment.get(at..at + RECORD_HEADER_SIZE)?;
    let length = u32_at(head, 0) as usize;
    let sequence = u64_at(head, 8);
    if length == 0 {
        return None;
    }
    let payload = segment.get(at + RECORD_HEADER_SIZE..at + RECORD_HEADER_SIZE + length)?;
    (checksum(salt, sequence, payload) == u32_at(head, 4)).then_some((sequence, payload))
}

/// Searches `segment`, starting at `from`, for a record numbered `sequence` or higher. Returns its
/// offset.
pub(super) fn later_record(segment: &[u8], from: usize, salt: u64, sequence: u64) -> Option<usize> {
    let end = segment.len().saturating_sub(RECORD_HEADER_SIZE);
    let plausible = sequence..sequence.saturating_add((segment.len() / RECORD_HEADER_SIZE) as u64);
    (from..end).find(|&at| {
        // Almost all positions are ruled out by the sequence number alone, so the checksum is
        // rarely computed.
        plausible.contains(&u64_at(segment, at + 8)) && decode_record(segment, at, salt).is_some()
    })
}

fn checksum(salt: u64, sequence: u64, payload: &[u8]) -> u32 {
    let crc = crc32c::crc32c(&salt.to_le_bytes());
    let crc = crc32c::crc32c_append(crc, &sequence.to_le_bytes());
    crc32c::crc32c_append(crc, payload)
}

/// The first byte of each kind of item.
mod tag {
    pub(super) const HARD_STATE: u8 = 1;
    pub(super) const TRUNCATE_FROM: u8 = 2;
    pub(super) const COMMAND: u8 = 3;
    pub(super) const NOOP: u8 = 4;
    pub(super) const SEAL: u8 = 5;
    pub(super) const RESET: u8 = 6;
    pub(super) const COMPACTION: u8 = 7;
    pub(super) const CONFIGURATION: u8 = 8;
}

/// An item of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum RecordItem {
    HardState(HardState),
    TruncateFrom(u64),
    Entry(Entry),
    Seal,
    Reset(Position),
    Compaction(Compaction),
}

/// A compaction: the log before this position may be deleted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Compaction {
    /// Entries up to this position may be missing.
    pub(super) base: Position,
    /// Segments before this one may be missing.
    pub(super) first_segment: u64,
    /// The hard state when this record was written.
    pub(super) hard_state: HardState,
}

impl RecordItem {
    /// Returns the number of bytes that [`RecordItem::encode`] adds.
    pub(super) fn size(&self) -> usize {
        const TAG: usize = 1;
        const NUMBER: usize = 8;
        const LENGTH: usize = 4;
        const POSITION: usize = 2 * NUMBER;
        const HARD_STATE: usize = 2 * NUMBER;
        match self {
            RecordItem::HardState(_) => TAG + HARD_STATE,
            RecordItem::TruncateFrom(_) => TAG + NUMBER,
            RecordItem::Entry(entry) => match &entry.payload {
                Payload::Command(command) => TAG + POSITION + LENGTH + command.len(),
                Payload::Noop => TAG + POSITION,
                Payload::Configuration(configuration) => {
                    TAG + POSITION + LENGTH + members::encode(configuration).len()
                }
            },
            RecordItem::Seal => TAG,
            RecordItem::Reset(_) => TAG + POSITION,
            RecordItem::Compaction(_) => TAG + POSITION + NUMBER + HARD_STATE,
        }
    }

    pub(super) fn encode(&self, bytes: &mut Vec<u8>) {
        let mut put = |kind: u8, numbers: &[u64]| {
            bytes.push(kind);
            put_numbers(bytes, numbers);
        };
        match self {
            RecordItem::HardState(state) => {
                put(tag::HARD_STATE, &[state.term, state.vote.unwrap_or(0)])
            }
            RecordItem::TruncateFrom(index) => put(tag::TRUNCATE_FROM, &[*index]),
            RecordItem::Entry(Entry { index, term, payload }) => match payload {
                Payload::Command(command) => {
                    put(tag::COMMAND, &[*index, *term]);
                    put_field(bytes, command);
                }
                Payload::Noop => put(tag::NOOP, &[*index, *term]),
                Payload::Configuration(configuration) => {
                    put(tag::CONFIGURATION, &[*index, *term]);
                    put_field(bytes, &members::encode(configuration));
                }
            },
            RecordItem::Seal => put(tag::SEAL, &[]),
            RecordItem::Reset(position) => put(tag::RESET, &[position.index, position.term]),
            RecordItem::Compaction(Compaction { base, first_segment, hard_state }) => {
                let vote = hard_state.vote.unwrap_or(0);
                put(
                    tag::COMPACTION,
                    &[base.index, base.term, *first_segment, hard_state.term, vote],
                );
            }
        }
    }

    /// Decodes one item from the front of `input`.
    fn decode(input: &mut &[u8]) -> Option<RecordItem> {
        Some(match take(input)? {
            [tag::HARD_STATE] => RecordItem::HardState(take_hard_state(input)?),
            [tag::TRUNCATE_FROM] => RecordItem::TruncateFrom(take_number(input)?),
            [kind @ (tag::COMMAND | tag::NOOP | tag::CONFIGURATION)] => {
                let Position { index, term } = take_position(input)?;
                let payload = match kind {
                    tag::COMMAND => Payload::Command(Arc::from(take_slice(input)?)),
                    tag::NOOP => Payload::Noop,
                    _ => Payload::Configuration(Arc::new(members::decode(take_slice(input)?)?)),
                };
                RecordItem::Entry(Entry { index, term, payload })
            }
            [tag::SEAL] => RecordItem::Seal,
            [tag::RESET] => RecordItem::Reset(take_position(input)?),
            [tag::COMPACTION] => RecordItem::Compaction(Compaction {
                base: take_position(input)?,
                first_segment: take_number(input)?,
                hard_state: take_hard_state(input)?,
            }),
            _ => return None,
        })
    }

    /// Decodes all items of a payload. Returns `None` if the payload is invalid.
    pub(super) fn decode_all(mut payload: &[u8]) -> Option<Vec<RecordItem>> {
        let mut items = Vec::new();
        while !payload.is_empty() {
            items.push(RecordItem::decode(&mut payload)?);
        }
        Some(items)
    }
}

/// Splits a batch into log items, in the order in which they take effect. Only the base of a
/// compaction is set here. Its other fields are filled in when it is written.
pub(super) fn items(batch: Batch) -> impl Iterator<Item = RecordItem> {
    let state = batch.hard_state.map(RecordItem::HardState);
    let truncate = batch.truncate_from.map(RecordItem::TruncateFrom);
    let reset = batch.reset.map(|snapshot| RecordItem::Reset(snapshot.last));
    let compact = batch
        .compact
        .map(|base| RecordItem::Compaction(Compaction { base, ..Compaction::default() }));
    let entries = batch.entries.into_iter().map(RecordItem::Entry);
    state.into_iter().chain(reset).chain(truncate).chain(entries).chain(compact)
}

fn take_position(bytes: &mut &[u8]) -> Option<Position> {
    let index = take_number(bytes)?;
    Some(Position { index, term: take_number(bytes)? })
}

fn take_hard_state(bytes: &mut &[u8]) -> Option<HardState> {
    let term = take_number(bytes)?;
    let vote = take_number(bytes)?;
    Some(HardState { term, vote: (vote != 0).then_some(vote) })
}
