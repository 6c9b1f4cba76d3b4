//! Writes records to segment files, and rolls over to a new segment when the current one is full.
//!
//! The next segment is prepared before the current one is full (`next_segment`). First the new
//! segment with its header becomes durable, then the seal in the old one. A crash between these
//! steps leaves an empty new segment, which recovery removes.
//!
//! If the disk is full, items that do not fit stay in the queue until there is space. Every segment
//! reserves space for one compaction record. This record may be written ahead of the queued items,
//! because it allows old segments to be deleted, which frees space.
//!
//! Old segments are deleted only after the compaction record that makes them obsolete is durable,
//! because recovery needs them until then. Their files are not reused, because leftover records
//! would be hard to tell from damage.

use std::collections::VecDeque;
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::sync::Arc;

use super::WalError;
use super::disk::{Disk, DiskFile};
use super::format::{
    self, COMPACTION_SIZE, Compaction, FORMAT, Header, RECORD_HEADER_SIZE, RecordItem, SEAL_SIZE,
    SEGMENT_HEADER_SIZE,
};
use super::next_segment::{NextSegment, SPARE_NAME, TakenSegment};
use super::policy::{self, DiskOperation, Reaction};
use super::recovery::{self, LastSegment, RecoveryReport, Scan, SealedSegment, segment_name};
use super::replay::RecoveredLog;
use crate::bug::{Bug, Bugs, Mark};
use crate::raft::{Batch, HardState};

/// The minimum size of a segment. Smaller ones would contain little more than their header.
pub(crate) const SEGMENT_MIN: u64 = 512;
/// The maximum payload of a record in bytes, and thus of a single sync.
const PAYLOAD_MAX: usize = 1 << 20;
/// How many bytes after the last record are zeroed again whenever the log is opened.
const ALWAYS_ZEROED: u64 = 3 * PAYLOAD_MAX as u64;

/// The open log of a node.
pub(super) struct Segments {
    disk: Arc<dyn Disk>,
    file: Box<dyn DiskFile>,
    header: Header,
    offset: u64,
    sequence: u64,
    next_segment: NextSegment,
    /// The items that are not written yet.
    queue: VecDeque<Queued>,
    /// The ticket of the newest durable batch.
    durable: u64,
    /// The segments to delete once the pending compaction record is durable.
    obsolete: Vec<u64>,
    /// The segments before the current one, oldest first.
    sealed: Vec<SealedSegment>,
    /// The highest index in the current segment.
    highest: u64,
    /// The last index in the log, as written so far.
    last: u64,
    /// The last hard state that was written.
    hard_state: HardState,
    bugs: Bugs,
    /// The deliberate bugs that were reached or triggered. The caller drains this list.
    pub(super) marks: Vec<(Bug, Mark)>,
    /// The number of records written since the log was opened. Each one needed a sync.
    pub(super) syncs: u64,
}

enum Queued {
    Item(RecordItem),
    /// Marks the end of the batch with this ticket.
    End(u64),
}

impl Segments {
    /// Reads the log from `disk`, removes a torn record at its end, and prepares for writing.
    pub(super) fn open(
        disk: Arc<dyn Disk>,
        node: u64,
        segment_size: u64,
        bugs: Bugs,
    ) -> Result<(Segments, RecoveredLog, RecoveryReport), WalError> {
        let (scan, contents, report) = recovery::scan(&*disk, node)?;
        Ok((Segments::resume(disk, scan, segment_size, bugs)?, contents, report))
    }

    /// Removes a torn record at the end of a log that was read, and prepares for writing.
    ///
    /// Creates the first segment if the log has none, and removes stale segments.
    pub(super) fn resume(
        disk: Arc<dyn Disk>,
        scan: Scan,
        segment_size: u64,
        bugs: Bugs,
    ) -> Result<Segments, WalError> {
        let segment_size = segment_size.max(SEGMENT_MIN);
        let Scan { node, last, hard_state, tail, sealed, highest, stale } = scan;
        let (file, header, offset, sequence) = match tail {
            Some(tail) => {
                let file = open_last_segment(&*disk, &tail)
                    .map_err(|e| WalError::io(&*disk, "repair the tail of", &tail.name, e))?;
                (file, tail.header, tail.offset, tail.next_sequence)
            }
            None => {
                let header = Header {
                    format: FORMAT,
                    node,
                    number: 1,
                    salt: new_salt(),
                    first: 1,
                    size: segment_size,
                };
                let file = disk
                    .create(SPARE_NAME, segment_size)
                    .and_then(|file| install(&*disk, file, &header))
                    .map_err(|e| WalError::io(&*disk, "create", &segment_name(1), e))?;
                (file, header, SEGMENT_HEADER_SIZE as u64, 1)
            }
        };

        let mut segments = Segments {
            next_segment: NextSegment::new(Arc::clone(&disk), segment_size, bugs),
            disk,
            file,
            header,
            offset,
            sequence,
            queue: VecDeque::new(),
            durable: 0,
            obsolete: Vec::new(),
            sealed,
            highest,
            last,
            hard_state,
            bugs,
            marks: Vec::new(),
            syncs: 0,
        };

        segments
            .remove(&stale)
            .map_err(|e| WalError::io(&*segments.disk, "remove", "an old segment", e))?;
        Ok(segments)
    }

    /// Returns the ticket of the last durable batch. All earlier batches are durable too.
    pub(super) fn durable(&self) -> u64 {
        self.durable
    }

    /// Returns whether the last attempt to prepare a segment found the disk full.
    pub(super) fn is_full(&self) -> bool {
        self.next_segment.is_full()
    }

    /// Returns the number of batches that wait for space.
    pub(super) fn waiting_batches(&self) -> usize {
        self.queue.iter().filter(|queued| matches!(queued, Queued::End(_))).count()
    }

    /// Adds batches to the queue. [`Segments::flush`] writes them.
    pub(super) fn push(&mut self, batches: Vec<Batch>) {
        for batch in batches {
            let ticket = batch.ticket;
            self.queue.extend(format::items(batch).map(Queued::Item));
            self.queue.push_back(Queued::End(ticket));
        }
    }

    /// Writes the queue in order, until it is empty or the disk is full.
    /// Advances `durable` to the ticket of the last batch that was written completely.
    ///
    /// # Errors
    /// Returns an error if the disk is broken. The log must not be written again after that.
    pub(super) fn flush(&mut self) -> io::Result<()> {
        let is_half_full = self.offset > self.header.size / 2;
        self.next_segment.prepare(is_half_full)?;

        let mut payload = Vec::new();
        let mut last_ticket = self.durable;
        while let Some(queued) = self.queue.pop_front() {
            let mut item = match queued {
                Queued::Item(item) => item,
                Queued::End(ticket) => {
                    last_ticket = ticket;
                    continue;
                }
            };

            let size = item.size();
            let is_record_full = payload.len() + size > PAYLOAD_MAX;
            let needs_newer_format = self.refuses(&item);
            // Items share a record until the next one needs a new record or a new segment.
            let ends_record =
                is_record_full || needs_newer_format || !self.fits(payload.len() + size);
            if ends_record && !payload.is_empty() {
                self.write_payload(&payload)?;
                payload.clear();
            }

            let needs_new_segment = needs_newer_format || !self.fits(payload.len() + size);
            if needs_new_segment {
                self.queue.push_front(Queued::Item(item));
                self.durable = last_ticket;
                let reaction_to_full_disk = self.start_segment(size)?;
                match reaction_to_full_disk {
                    None => continue,
                    Some(Reaction::Pretend) => return self.pretend_written(),
                    Some(_) => return self.compact_ahead(),
                }
            }

            self.track(&mut item);
            item.encode(&mut payload);
        }

        if !payload.is_empty() {
            self.write_payload(&payload)?;
        }
        self.durable = last_ticket;
        self.remove_obsolete()
    }

    /// Implements the bug `enospc-ack`: reports batches as written although they do not fit on the
    /// disk.
    fn pretend_written(&mut self) -> io::Result<()> {
        let mut ends = self.queue.drain(..).filter_map(|queued| match queued {
            Queued::End(ticket) => Some(ticket),
            Queued::Item(_) => None,
        });
        self.durable = ends.next_back().unwrap_or(self.durable);
        self.marks.extend([Mark::Reached, Mark::Triggered].map(|mark| (Bug::EnospcAck, mark)));
        Ok(())
    }

    /// When the disk is full, writes a queued compaction out of order, provided that it frees at
    /// least one segment. That compaction and the earlier ones leave the queue.
    fn compact_ahead(&mut self) -> io::Result<()> {
        self.remove_obsolete()?;
        let Some((place, compact)) = self.last_writable_compaction() else { return Ok(()) };
        if self.covered_segments(&compact).is_empty()
            || self.free_bytes() < COMPACTION_SIZE + SEAL_SIZE
        {
            return Ok(());
        }
        let mut at = 0;
        self.queue.retain(|queued| {
            let is_later = at > place;
            at += 1;
            is_later || !matches!(queued, Queued::Item(RecordItem::Compaction(_)))
        });
        let mut item = RecordItem::Compaction(compact);
        let mut payload = Vec::new();
        self.track(&mut item);
        item.encode(&mut payload);
        self.write_payload(&payload)?;
        self.remove_obsolete()
    }

    /// Returns the last queued compaction that may overtake the items before it, with its place in
    /// the queue. Its base entry must be written already, and none of those items may remove it.
    fn last_writable_compaction(&self) -> Option<(usize, Compaction)> {
        let mut highest_base = self.last;
        let mut found = None;
        for (place, queued) in self.queue.iter().enumerate() {
            match queued {
                Queued::Item(RecordItem::Reset(_)) => break,
                Queued::Item(RecordItem::TruncateFrom(index)) => {
                    highest_base = highest_base.min(index.saturating_sub(1));
                }
                Queued::Item(RecordItem::Compaction(compact))
                    if compact.base.index <= highest_base =>
                {
                    found = Some((place, compact.clone()));
                }
                Queued::Item(_) | Queued::End(_) => {}
            }
        }
        found
    }

    /// Records the effect of an item that is about to be written: the last index, the hard state,
    /// and which segments are still needed. Also fills in the missing fields of a compaction
    /// record.
    fn track(&mut self, item: &mut RecordItem) {
        match item {
            RecordItem::HardState(state) => self.hard_state = *state,
            RecordItem::Entry(entry) => {
                self.highest = self.highest.max(entry.index);
                self.last = entry.index;
            }
            RecordItem::TruncateFrom(index) => self.last = index.saturating_sub(1),
            RecordItem::Reset(position) => {
                // The reset makes everything written before it obsolete.
                self.highest = position.index;
                self.last = position.index;
                self.sealed.iter_mut().for_each(|segment| segment.highest = position.index);
            }
            RecordItem::Compaction(compact) => {
                let covered = self.covered_segments(compact);
                let first_needed = self.sealed.get(covered.len()).map(|segment| segment.number);
                compact.first_segment = first_needed.unwrap_or(self.header.number);
                compact.hard_state = self.hard_state;
                if covered.len() > self.obsolete.len() {
                    self.obsolete = covered;
                }
            }
            RecordItem::Seal => {}
        }
    }

    /// Returns the segments that are not needed after this compaction, oldest first.
    fn covered_segments(&self, compact: &Compaction) -> Vec<u64> {
        let covered = |segment: &&SealedSegment| segment.highest <= compact.base.index;
        self.sealed.iter().take_while(covered).map(|segment| segment.number).collect()
    }

    fn remove_obsolete(&mut self) -> io::Result<()> {
        let numbers = std::mem::take(&mut self.obsolete);
        self.remove(&numbers)
    }

    /// Deletes segments, oldest first.
    fn remove(&mut self, numbers: &[u64]) -> io::Result<()> {
        if numbers.is_empty() {
            return Ok(());
        }
        for number in numbers {
            self.disk.remove(&segment_name(*number))?;
        }
        self.sealed.retain(|segment| !numbers.contains(&segment.number));
        self.disk.sync()
    }

    /// Returns the number of segments and their total size, up to the last record.
    pub(super) fn extent(&self) -> (u64, u64) {
        let sealed: u64 = self.sealed.iter().map(|segment| segment.bytes).sum();
        (self.sealed.len() as u64 + 1, sealed + self.offset)
    }

    /// Returns the number of free bytes in the current segment.
    fn free_bytes(&self) -> usize {
        (self.header.size - self.offset) as usize
    }

    /// Checks whether a record with this payload leaves space for a compaction record and the seal.
    fn fits(&self, payload: usize) -> bool {
        RECORD_HEADER_SIZE + payload + COMPACTION_SIZE + SEAL_SIZE <= self.free_bytes()
    }

    /// Returns whether the item needs a segment in the current format. Node versions that expect an
    /// earlier format would skip unknown commands. Votes are the same in all formats, so a node
    /// whose disk is full can still take part in elections after an upgrade.
    fn refuses(&self, item: &RecordItem) -> bool {
        self.header.format != FORMAT && !matches!(item, RecordItem::HardState(_))
    }

    /// Writes a record and syncs it.
    fn write_record(&mut self, payload: &[u8]) -> io::Result<()> {
        let record = format::encode_record(self.header.salt, self.sequence, payload);
        self.file.write(self.offset, &record)?;
        if let Err(error) = self.file.sync() {
            if policy::react(DiskOperation::Sync, error.kind(), self.bugs) != Reaction::Again {
                return Err(error);
            }
            // Implements the bug `fsync-retry`: a failed sync is repeated, and then trusted.
            let marks = [Mark::Reached, Mark::Triggered].map(|mark| (Bug::FsyncRetry, mark));
            self.marks.extend(marks);
            self.file.sync()?;
        }
        self.offset += record.len() as u64;
        self.sequence += 1;
        Ok(())
    }

    fn write_payload(&mut self, payload: &[u8]) -> io::Result<()> {
        self.write_record(payload)?;
        self.syncs += 1;
        self.next_segment.prepare(self.offset > self.header.size / 2)
    }

    /// Starts a new segment with space for an item of `size` bytes. If the disk is full, returns
    /// the policy's reaction.
    fn start_segment(&mut self, size: usize) -> io::Result<Option<Reaction>> {
        // The segment also needs room for its seal, and for a compaction in case the disk fills up.
        let needed =
            (SEGMENT_HEADER_SIZE + RECORD_HEADER_SIZE + size + COMPACTION_SIZE + SEAL_SIZE) as u64;
        let (spare, length) = match self.next_segment.take(needed)? {
            TakenSegment::Segment(file, length) => (file, length),
            TakenSegment::DiskFull(reaction) => return Ok(Some(reaction)),
        };

        let header = Header {
            format: FORMAT,
            number: self.header.number + 1,
            salt: new_salt(),
            // The seal of the current segment takes one sequence number.
            first: self.sequence + 1,
            size: length,
            ..self.header
        };
        // A seal says that a successor exists, so the successor is installed first.
        let file = install(&*self.disk, spare, &header)?;

        let mut seal = Vec::new();
        RecordItem::Seal.encode(&mut seal);
        self.write_record(&seal)?;
        self.sealed.push(SealedSegment {
            number: self.header.number,
            bytes: self.offset,
            highest: self.highest,
        });

        self.highest = 0;
        self.header = header;
        self.file = file;
        self.offset = SEGMENT_HEADER_SIZE as u64;
        Ok(None)
    }
}

/// Opens the last segment for writing. Also makes the recovered data durable, because Raft relies
/// on that data from now on.
///
/// If the process was killed, records and seals may be only in the page cache. A sync writes them.
/// After a failed sync, that is not enough: the kernel counts the pages as clean although the disk
/// does not have them, and the sync succeeds without writing anything. Writing the same bytes again
/// marks the pages dirty. This is needed in two places:
///
/// * The last record of the log. All earlier records were synced before the next one was written.
/// * The zeros after that record. An earlier recovery may have failed to write zeros over a torn
///   record. The torn record is then still on the disk, although reads return zeros.
///
/// Records have no size limit, and zeroing the whole segment would slow every start. So the zeros
/// beyond [`ALWAYS_ZEROED`] are synced first, while one byte keeps the tail recognizably torn.
fn open_last_segment(disk: &dyn Disk, tail: &LastSegment) -> io::Result<Box<dyn DiskFile>> {
    if let Some(leftover) = &tail.leftover {
        disk.remove(leftover)?;
    }

    let open_and_rewrite_last_record = |name: &str| {
        let mut file = disk.open(name)?;
        if let Some(last) = tail.last.as_ref().filter(|last| last.file == name) {
            file.write(last.offset, &last.bytes)?;
        }
        io::Result::Ok(file)
    };

    let previous_segment = segment_name(tail.header.number.saturating_sub(1));
    if disk.names()?.contains(&previous_segment) {
        open_and_rewrite_last_record(&previous_segment)?.sync()?;
    }

    let mut file = open_and_rewrite_last_record(&tail.name)?;
    let bytes_after_end = tail.header.size - tail.offset;
    if tail.dirty && bytes_after_end > ALWAYS_ZEROED {
        let mut zeros_with_torn_mark = vec![0; bytes_after_end as usize];
        zeros_with_torn_mark[0] = u8::MAX;
        file.write(tail.offset, &zeros_with_torn_mark)?;
        file.sync()?;
    }
    file.write(tail.offset, &vec![0; bytes_after_end.min(ALWAYS_ZEROED) as usize])?;
    file.sync()?;
    disk.sync()?;
    Ok(file)
}

/// Durably installs the prepared file as the segment that `header` describes.
fn install(
    disk: &dyn Disk,
    mut file: Box<dyn DiskFile>,
    header: &Header,
) -> io::Result<Box<dyn DiskFile>> {
    file.write(0, &header.encode())?;
    file.sync()?;
    disk.rename(SPARE_NAME, &segment_name(header.number))?;
    disk.sync()?;
    Ok(file)
}

/// Returns a random salt, seeded by the operating system. It almost certainly differs from the
/// salts of earlier segments.
fn new_salt() -> u64 {
    RandomState::new().hash_one("salt")
}
