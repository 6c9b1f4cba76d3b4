//! The ring of files in which a node's process records its messages while the run lasts.
//!
//! The ring keeps its first and its newest segments: a system with a bug tends to show it early, and a run that stops at
//! a violation shows it last.
//!
//! ```text
//! segment = sent:u64 is_broken:u8 record* 0:u32      `sent` counts all messages up to this segment's end
//! record  = length:u32 step:u8 from:u16 to:u16 time:u64 fingerprint:u64 content
//! ```
//!
//! Numbers are little-endian. Only a sent message has content. Times are on the machine's steady clock.

use faults::disk::Confined;
use std::fs;
use std::io::{self, Write};
use std::path::Path;

pub const SEGMENT_HEADER: usize = 9;
pub const RECORD_HEADER: usize = 25;
/// Where a record's header has its time.
const TIME_BYTES: std::ops::Range<usize> = 9..17;

/// What has happened to a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RingStep {
    Sent,
    Delivered,
    /// A full queue has dropped the message.
    Dropped,
}

/// What sender and receiver both know of a message. Equal messages to one receiver have the same id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MessageId {
    pub to: u16,
    pub fingerprint: u64,
}

impl MessageId {
    pub fn new(to: u16, content: &[u8]) -> Self {
        let mut crc = flate2::Crc::new();
        crc.update(content);
        Self { to, fingerprint: (content.len() as u64) << 32 | u64::from(crc.sum()) }
    }
}

/// A step of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RingRecord<'a> {
    pub step: RingStep,
    /// The sender, if the step is [`RingStep::Sent`].
    pub from: u16,
    pub id: MessageId,
    pub time: u64,
    pub content: &'a [u8],
}

/// Returns the numbers of the segments in a ring, the oldest first.
pub fn numbers(folder: &Path) -> Vec<u64> {
    let names = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut numbers: Vec<u64> =
        names.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect();
    numbers.sort_unstable();
    numbers
}

/// Returns how many messages were sent up to the end of this segment.
pub fn sent_count(segment: &[u8]) -> u64 {
    segment.first_chunk().copied().map_or(0, u64::from_le_bytes)
}

/// Returns whether the recording ended in this segment, because the next one could not be made.
pub fn is_broken(segment: &[u8]) -> bool {
    segment.get(8) != Some(&0)
}

/// Returns the records of a segment, up to the first that is incomplete or malformed.
pub fn records(segment: &[u8]) -> impl Iterator<Item = RingRecord<'_>> {
    let mut rest = segment.get(SEGMENT_HEADER..).unwrap_or_default();
    std::iter::from_fn(move || {
        let length = u32::from_le_bytes(*rest.first_chunk()?) as usize;
        let (record, next) = rest.split_at_checked(length)?;
        let (header, content) = record.split_first_chunk::<RECORD_HEADER>()?;
        rest = next;
        // The offsets follow from the layout at the top of this module.
        let u16_at = |at: usize| u16::from_le_bytes([header[at], header[at + 1]]);
        let u64_at = |at: usize| header[at..].first_chunk().copied().map(u64::from_le_bytes);
        let step = match header[4] {
            0 => RingStep::Sent,
            1 => RingStep::Delivered,
            2 => RingStep::Dropped,
            _ => return None,
        };
        let from = u16_at(5);
        let to = u16_at(7);
        let time = u64_at(TIME_BYTES.start)?;
        let fingerprint = u64_at(17)?;
        Some(RingRecord { step, from, id: MessageId { to, fingerprint }, time, content })
    })
}

/// Returns how many messages the ring in `folder` has counted, including those that it no longer has.
pub fn count(folder: &Path) -> Option<u64> {
    let segment = fs::read(folder.join(numbers(folder).last()?.to_string())).ok()?;
    Some(sent_count(&segment))
}

/// Replaces the time of every record in a ring that has come from another machine.
pub fn convert_times(folder: &Path, mut convert: impl FnMut(u64) -> u64) -> io::Result<()> {
    for path in numbers(folder).into_iter().map(|number| folder.join(number.to_string())) {
        let mut segment = fs::read(&path)?;
        let times_and_lengths = Vec::from_iter(
            records(&segment).map(|record| (record.time, RECORD_HEADER + record.content.len())),
        );
        let mut start = SEGMENT_HEADER;
        for (time, length) in times_and_lengths {
            segment[start..][TIME_BYTES].copy_from_slice(&convert(time).to_le_bytes());
            start += length;
        }
        Confined::new(&path, /* names */ 2).create()?.write_all(&segment)?;
    }
    Ok(())
}

/// Reads a ring from its oldest record to its newest, and returns the periods for which it lacks records.
///
/// Each period is a pair of times. The last one ends at `u64::MAX` if the newest records are missing.
pub fn read(folder: &Path, mut on_record: impl FnMut(RingRecord<'_>)) -> Vec<(u64, u64)> {
    let mut gaps = Vec::new();
    let mut last_time = 0;
    let mut is_after_gap = false;
    // A ring without a readable segment counts as failed.
    let mut has_recording_failed = true;
    let mut next_number = 0;

    for number in numbers(folder) {
        let Ok(segment) = fs::read(folder.join(number.to_string())) else { continue };
        // A missing or unreadable segment leaves a gap, which ends with the next record.
        is_after_gap |= number != next_number;
        for record in records(&segment) {
            if is_after_gap {
                is_after_gap = false;
                gaps.push((last_time, record.time));
            }
            last_time = record.time;
            on_record(record);
        }
        next_number = number + 1;
        has_recording_failed = is_broken(&segment);
    }

    if has_recording_failed || is_after_gap {
        gaps.push((last_time, u64::MAX));
    }
    gaps
}
