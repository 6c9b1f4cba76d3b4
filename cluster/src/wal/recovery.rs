//! Reads the log back, and distinguishes a torn record from damage.
//!
//! A crash can leave an unfinished record at the end of the last segment. That record was never
//! acknowledged, so it is removed. Any other inconsistency is damage: a bad record before a valid
//! one, a file with the wrong size, a missing segment, or contradictory records. In that case,
//! records that were on stable storage are lost, and the node could break its promises if it
//! continued. [`scan`] therefore returns an error that says where the damage is and what to do.
//!
//! Leading segments may be missing if the last compaction covers them. A crash during their
//! deletion can leave any subset of them. Segments before a gap are no longer part of the log, so
//! recovery deletes them.
//!
//! Limitation: damage to the very last record cannot be distinguished from a torn record.

use super::WalError;
use super::disk::Disk;
use super::format::{self, Header, RECORD_HEADER_SIZE, RecordItem, SEGMENT_HEADER_SIZE};
use super::replay::{RecoveredLog, Replay};
use crate::raft::HardState;

/// Recovery statistics, for the node's log messages.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecoveryReport {
    /// The number of segment files.
    pub segments: u64,
    /// The number of valid records.
    pub records: u64,
    /// The torn record that was removed, if any: file name, offset of its first byte, and number of
    /// its nonzero bytes.
    pub torn: Option<(String, u64, u64)>,
}

/// The last segment, and the position for the next record.
pub(super) struct LastSegment {
    pub(super) name: String,
    pub(super) header: Header,
    pub(super) offset: u64,
    pub(super) next_sequence: u64,
    /// The last record of the log, which may be the seal of the previous segment.
    pub(super) last: Option<LastRecord>,
    /// Whether there are nonzero bytes after `offset`. They must be overwritten with zeros before
    /// the next record is written.
    pub(super) dirty: bool,
    /// An empty segment to remove, left by a crash before the previous segment was sealed.
    pub(super) leftover: Option<String>,
}

/// The last record of the log, as it was read.
#[derive(Clone, Debug)]
pub(super) struct LastRecord {
    pub(super) file: String,
    pub(super) offset: u64,
    pub(super) bytes: Vec<u8>,
}

/// What is needed to continue a log that was read.
#[derive(Default)]
pub(crate) struct Scan {
    pub(super) node: u64,
    /// The last index in the log.
    pub(super) last: u64,
    pub(super) hard_state: HardState,
    /// `None` for an empty directory.
    pub(super) tail: Option<LastSegment>,
    /// The earlier segments, oldest first.
    pub(super) sealed: Vec<SealedSegment>,
    /// The highest index in the last segment.
    pub(super) highest: u64,
    /// Segments that are no longer part of the log and must be removed.
    pub(super) stale: Vec<u64>,
}

/// A sealed segment, which is no longer written to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SealedSegment {
    pub(super) number: u64,
    /// The size of the segment up to its seal.
    pub(super) bytes: u64,
    /// The index up to which the log must be compacted before this segment can be deleted.
    pub(super) highest: u64,
}

/// Returns the file name of a segment.
pub(super) fn segment_name(number: u64) -> String {
    format!("wal-{number:08}")
}

/// Checks whether a file is a segment of the log.
pub(crate) fn is_segment(name: &str) -> bool {
    segment_number(name).is_some()
}

fn segment_number(name: &str) -> Option<u64> {
    name.strip_prefix("wal-")?.parse().ok()
}

/// Reads all segments of the log of `node`. Changes nothing on the disk.
///
/// Returns what the writer needs to resume, the recovered entries and hard state, and a report. The
/// segment without a seal is the tail, where writing continues. Only an unused segment may follow
/// it.
pub(crate) fn scan(
    disk: &dyn Disk,
    node: u64,
) -> Result<(Scan, RecoveredLog, RecoveryReport), WalError> {
    let (stale, numbers) = segment_numbers(disk)?;
    let mut scan = Scan { node, stale, ..Scan::default() };
    let mut report = RecoveryReport { segments: numbers.len() as u64, ..RecoveryReport::default() };
    let oldest = numbers.first().copied().unwrap_or(1);
    let has_first_segment = oldest == 1;
    let mut replay = Replay::new(has_first_segment);
    let mut last_record = None;
    let mut next_sequence = 1;

    for number in numbers.iter().copied() {
        let name = segment_name(number);
        let bytes = disk.read(&name).map_err(|e| WalError::io(disk, "read", &name, e))?;

        // The previous segment may lack its seal, because the new segment is created first. The
        // seal takes one sequence number, so the new segment starts after that number.
        let after_seal = next_sequence + u64::from(scan.tail.is_some());
        // If earlier segments were deleted, the oldest one may start at any sequence number.
        let follows_deleted_segment = number != 1 && number <= oldest;
        let expected_first = if follows_deleted_segment { None } else { Some(after_seal) };
        let header = check_header(disk, &name, &bytes, node, number, expected_first)?;
        let first_sequence = header.first;
        let is_last = numbers.last() == Some(&number);
        let segment = Segment { disk, name: &name, bytes: &bytes, header };

        // The highest log index is tracked for each segment, to know when it can be deleted.
        replay.highest = 0;
        let (end, records) = segment.replay(first_sequence, &mut replay)?;
        report.records += records;
        last_record = segment.last_record(&end).or(last_record);
        if let Some(index) = replay.reset.take() {
            scan.sealed.iter_mut().for_each(|segment| segment.highest = index);
        }

        let is_unused = is_last && end.sequence == first_sequence;
        if is_unused && let Some(tail) = &mut scan.tail {
            // The segment was created but never used, because of a crash before the previous one
            // was sealed.
            tail.leftover = Some(name);
            break;
        }
        if let Some(tail) = &scan.tail {
            let message = format!("the segment has no end mark, but {name} follows it");
            return Err(damage(disk, &tail.name, tail.offset, message));
        }

        next_sequence = end.sequence;
        if end.sealed && is_last {
            let message = "this segment is missing: the one before it says that it exists";
            return Err(damage(disk, &segment_name(number + 1), 0, message.to_owned()));
        }

        scan.highest = replay.highest;
        if end.sealed {
            let bytes = end.offset as u64;
            let highest = replay.highest;
            scan.sealed.push(SealedSegment { number, bytes, highest });
        } else {
            scan.tail = Some(segment.tail(&end));
            if end.dirty > 0 {
                report.torn = Some((name, end.offset as u64, end.dirty));
            }
        }
    }

    if let Some(tail) = &mut scan.tail {
        tail.last = last_record;
    }
    let log = finish_scan(disk, &mut scan, replay, oldest)?;
    Ok((scan, log, report))
}

/// Returns the log after all segments were replayed, and completes `scan` from it. Fails if the
/// log needs a segment before number `oldest`, the first that was read.
fn finish_scan(
    disk: &dyn Disk,
    scan: &mut Scan,
    replay: Replay,
    oldest: u64,
) -> Result<RecoveredLog, WalError> {
    if oldest > replay.first_segment() {
        let message = format!("this segment is missing, but segment {oldest} exists");
        return Err(damage(disk, &segment_name(oldest - 1), 0, message));
    }
    // The segments that the last compaction covers are left to be deleted.
    scan.stale.extend(oldest..replay.first_segment());
    let oldest = segment_name(oldest);
    let log = replay.finish().map_err(|message| damage(disk, &oldest, 0, message))?;
    scan.last = log.base.index + log.entries.len() as u64;
    scan.hard_state = log.hard_state;
    Ok(log)
}

/// Returns the segment numbers in the directory in ascending order, split at the last gap.
fn segment_numbers(disk: &dyn Disk) -> Result<(Vec<u64>, Vec<u64>), WalError> {
    let names = disk.names().map_err(|e| WalError::io(disk, "list", "the data directory", e))?;
    let mut numbers: Vec<u64> = names.iter().filter_map(|name| segment_number(name)).collect();
    numbers.sort_unstable();
    let gap = numbers.windows(2).rposition(|pair| pair[0] + 1 != pair[1]);
    let after = numbers.split_off(gap.map_or(0, |place| place + 1));
    Ok((numbers, after))
}

/// Decodes a segment's header, and checks its owner, number, first sequence number and size.
fn check_header(
    disk: &dyn Disk,
    name: &str,
    bytes: &[u8],
    node: u64,
    number: u64,
    expected_first: Option<u64>,
) -> Result<Header, WalError> {
    let header = Header::decode(bytes).map_err(|message| damage(disk, name, 0, message))?;
    if header.node != node {
        let owner = header.node;
        return Err(WalError::WrongNode { place: disk.place(), owner, node });
    }
    let message = if header.number != number {
        format!("the file holds segment {}", header.number)
    } else if let Some(first) = expected_first.filter(|first| header.first != *first) {
        format!("records {first} to {} are missing before this segment", header.first - 1)
    } else if header.size != bytes.len() as u64 {
        format!("the file has {} bytes where it was made with {}", bytes.len(), header.size)
    } else {
        return Ok(header);
    };
    Err(damage(disk, name, 0, message))
}

struct Segment<'a> {
    disk: &'a dyn Disk,
    name: &'a str,
    bytes: &'a [u8],
    header: Header,
}

/// Where the records of a segment end.
struct SegmentEnd {
    offset: usize,
    /// Where the last record begins, if there is one.
    last: Option<usize>,
    /// The sequence number of the next record.
    sequence: u64,
    sealed: bool,
    /// The number of nonzero bytes after `offset`.
    dirty: u64,
}

impl Segment<'_> {
    /// Passes the records of the segment to `replay`, from sequence number `first` up to the seal
    /// or the first invalid record. Returns where they end and how many there are.
    fn replay(&self, first: u64, replay: &mut Replay) -> Result<(SegmentEnd, u64), WalError> {
        let mut end = SegmentEnd {
            offset: SEGMENT_HEADER_SIZE,
            last: None,
            sequence: first,
            sealed: false,
            dirty: 0,
        };
        while !end.sealed
            && let Some((sequence, payload)) =
                format::decode_record(self.bytes, end.offset, self.header.salt)
            && sequence == end.sequence
        {
            let damage = |message| damage(self.disk, self.name, end.offset as u64, message);
            let items = RecordItem::decode_all(payload)
                .ok_or_else(|| damage("the record has a valid checksum but no meaning".into()))?;
            for item in items {
                if item == RecordItem::Seal {
                    end.sealed = true;
                } else {
                    replay.apply(item).map_err(damage)?;
                }
            }

            end.last = Some(end.offset);
            end.offset += RECORD_HEADER_SIZE + payload.len();
            end.sequence += 1;
        }

        end.dirty = self.count_torn_bytes(&end)?;
        let records = end.sequence - first;
        Ok((end, records))
    }

    /// Counts the nonzero bytes after the last valid record. They are a torn record, unless they
    /// follow the seal or include an intact record, which is damage.
    fn count_torn_bytes(&self, end: &SegmentEnd) -> Result<u64, WalError> {
        let at = end.offset;
        let salt = self.header.salt;
        if let Some(later) = format::later_record(self.bytes, at, salt, end.sequence) {
            let message = format!("this record is damaged, but the record at {later} is intact");
            return Err(damage(self.disk, self.name, at as u64, message));
        }
        let nonzero_bytes = self.bytes[at..].iter().filter(|byte| **byte != 0).count() as u64;
        if end.sealed && nonzero_bytes > 0 {
            let message = "there are bytes after the end mark of this segment".to_owned();
            return Err(damage(self.disk, self.name, at as u64, message));
        }
        Ok(nonzero_bytes)
    }

    fn last_record(&self, end: &SegmentEnd) -> Option<LastRecord> {
        let begin = end.last?;
        let bytes = self.bytes[begin..end.offset].to_vec();
        Some(LastRecord { file: self.name.to_owned(), offset: begin as u64, bytes })
    }

    fn tail(&self, end: &SegmentEnd) -> LastSegment {
        LastSegment {
            name: self.name.to_owned(),
            header: self.header,
            offset: end.offset as u64,
            next_sequence: end.sequence,
            last: None,
            dirty: end.dirty > 0,
            leftover: None,
        }
    }
}

fn damage(disk: &dyn Disk, file: &str, offset: u64, message: String) -> WalError {
    WalError::Damaged { file: format!("{}/{file}", disk.place()), offset, message }
}
