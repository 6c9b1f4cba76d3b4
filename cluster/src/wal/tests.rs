//! Tests of the log's guarantees through its public interface, on the simulated disk.

use std::assert_matches;
use std::sync::Arc;
use std::time::Duration;

use super::format::{RECORD_HEADER_SIZE, SEGMENT_HEADER_SIZE};
use super::recovery::segment_name;
use super::*;
use crate::bug::Bugs;
use crate::raft::{Batch, Entry, HardState, Payload};

const NODE: u64 = 3;

pub(super) fn entry(index: u64, term: u64, text: &str) -> Entry {
    Entry { index, term, payload: Payload::Command(Arc::from(text.as_bytes())) }
}

pub(super) fn batch(ticket: u64, entries: Vec<Entry>) -> Batch {
    Batch { ticket, entries, ..Batch::default() }
}

pub(super) fn open(
    disk: &MemoryDisk,
    size: u64,
) -> Result<(Wal, RecoveredLog, RecoveryReport), WalError> {
    open_with(disk, size, Bugs::NONE)
}

pub(super) fn open_with(
    disk: &MemoryDisk,
    size: u64,
    bugs: Bugs,
) -> Result<(Wal, RecoveredLog, RecoveryReport), WalError> {
    Wal::open(Arc::new(disk.clone()), NODE, size, bugs)
}

/// Appends a batch and waits until it is durable, so that each batch gets its own record.
pub(super) fn append(wal: &Wal, batch: Batch) {
    let ticket = batch.ticket;
    wal.append(batch).unwrap();
    wait(wal, ticket);
}

fn wait(wal: &Wal, ticket: u64) {
    for _ in 0..120_000 {
        let progress = wal.progress().borrow().clone();
        assert_eq!(progress.failed, None);
        if progress.durable >= ticket {
            return;
        }
        std::thread::sleep(Duration::from_micros(500));
    }
    panic!("batch {ticket} was not durable within a minute");
}

/// Writes a log of six records with all kinds of items: votes, entries, a truncation and a no-op.
fn small_log(disk: &MemoryDisk, size: u64) -> Vec<RecoveredLog> {
    let (wal, mut contents, _) = open(disk, size).unwrap();
    let vote = |term, vote| Some(HardState { term, vote: Some(vote) });
    let noop = Entry { index: 3, term: 3, payload: Payload::Noop };
    let batches = [
        Batch { hard_state: vote(1, 3), entries: vec![entry(1, 1, "one")], ..Batch::default() },
        batch(0, vec![entry(2, 1, "two"), entry(3, 1, "three"), entry(4, 1, "four")]),
        Batch { hard_state: vote(2, 1), ..Batch::default() },
        Batch {
            hard_state: vote(3, 2),
            truncate_from: Some(3),
            entries: vec![noop],
            ..Batch::default()
        },
        batch(0, vec![entry(4, 3, "")]),
        batch(0, vec![entry(5, 3, "five and some more")]),
    ];

    let mut states = vec![contents.clone()];
    for (ticket, batch) in (1..).zip(batches) {
        if let Some(state) = batch.hard_state {
            contents.hard_state = state;
        }
        if let Some(index) = batch.truncate_from {
            contents.entries.truncate(index as usize - 1);
        }
        contents.entries.extend(batch.entries.clone());
        states.push(contents.clone());
        append(&wal, Batch { ticket, ..batch });
    }
    states
}

#[test]
fn what_a_killed_process_left_in_the_cache_is_durable_once_it_was_read_back() {
    for size in [4096, 64] {
        let disk = MemoryDisk::new();
        drop(open(&disk, size).unwrap());
        // The data is written but never synced, as if the process was killed while the machine kept
        // running.
        disk.ignore_syncs(true);
        let states = small_log(&disk, size);
        disk.ignore_syncs(false);

        let (wal, contents, _) = open(&disk, size).unwrap();
        assert_eq!(Some(&contents), states.last());
        drop(wal);

        disk.crash();
        let (_, contents, _) = open(&disk, size).unwrap();
        assert_eq!(Some(&contents), states.last(), "what Raft was told is gone");
    }
}

#[test]
fn what_was_durable_is_read_back() {
    let disk = MemoryDisk::new();
    let states = small_log(&disk, 4096);
    disk.crash();
    let (_, contents, report) = open(&disk, 4096).unwrap();
    assert_eq!(Some(&contents), states.last());
    assert_eq!(report, RecoveryReport { segments: 1, records: 6, torn: None });
}

#[test]
fn a_log_goes_on_after_each_restart_and_through_many_segments() {
    let disk = MemoryDisk::new();
    let mut expected = Vec::new();
    for incarnation in 0..8 {
        let (wal, contents, report) = open(&disk, 600).unwrap();
        assert_eq!(contents.entries, expected);
        assert!(report.segments >= incarnation, "incarnation {incarnation}: {report:?}");
        for ticket in 1..=10 {
            let text = "x".repeat((incarnation * 40 + ticket) as usize);
            expected.push(entry(expected.len() as u64 + 1, incarnation + 1, &text));
            append(&wal, batch(ticket, expected.last().cloned().into_iter().collect()));
        }
        drop(wal);
        disk.crash();
    }
}

#[test]
fn an_entry_larger_than_a_segment_gets_a_segment_of_its_own() {
    let disk = MemoryDisk::new();
    let big = "y".repeat(5000);
    let (wal, ..) = open(&disk, 600).unwrap();
    append(&wal, batch(1, vec![entry(1, 1, "a"), entry(2, 1, &big), entry(3, 1, "b")]));
    drop(wal);
    let (_, contents, _) = open(&disk, 600).unwrap();
    assert_eq!(contents.entries, [entry(1, 1, "a"), entry(2, 1, &big), entry(3, 1, "b")]);
}

#[test]
fn batches_that_wait_share_a_sync() {
    let disk = MemoryDisk::new();
    let (wal, ..) = open(&disk, 1 << 20).unwrap();
    let before = disk.syncs();
    for ticket in 1..=1000 {
        wal.append(batch(ticket, vec![entry(ticket, 1, "z")])).unwrap();
    }
    wait(&wal, 1000);
    assert!(disk.syncs() - before < 1000, "{} syncs", disk.syncs() - before);

    drop(wal);
    assert_eq!(open(&disk, 1 << 20).unwrap().1.entries.len(), 1000);
}

/// Writes until some batches are durable, cuts the power, and returns how many durable entries were
/// lost. With `ignore_syncs`, the disk ignores all syncs after the log was created.
fn lost_at_power_cut(ignore_syncs: bool) -> usize {
    let disk = &MemoryDisk::new();
    drop(open(disk, 600).unwrap());
    if ignore_syncs {
        disk.ignore_syncs(true);
    }

    let mut lost = 0;
    let mut acknowledged = 0;
    for incarnation in 0..10 {
        let Ok((wal, contents, _)) = open(disk, 600) else { return lost + acknowledged };
        let found = contents.entries.len();
        lost += acknowledged.max(found) - found;

        let mut ticket = 0;
        for _ in 0..20 {
            ticket += 1;
            let index = found as u64 + ticket;
            wal.append(batch(ticket, vec![entry(index, 1, "payload")])).unwrap();
            if ticket % 3 == incarnation % 3 {
                wait(&wal, ticket);
            }
        }

        acknowledged = found + wal.progress().borrow().durable as usize;
        // The image is what a power failure would leave behind now. The log's thread may continue
        // to write to the disk, but not to the image.
        let image = disk.image();
        drop(wal);
        disk.restore(image);
    }
    lost
}

#[test]
fn no_durable_entry_is_lost_at_a_power_cut() {
    assert_eq!(lost_at_power_cut(false), 0);
}

#[test]
fn without_fdatasync_the_power_cut_test_fails() {
    assert!(lost_at_power_cut(true) > 0, "a disk that ignores sync went unnoticed");
}

/// Opens a log with `bytes` as its only segment. Returns which of `states` was recovered, or `None`
/// if the log was rejected.
fn reopen(bytes: Vec<u8>, states: &[RecoveredLog]) -> Option<usize> {
    let disk = MemoryDisk::new();
    disk.put(&segment_name(1), bytes);
    match open(&disk, 4096) {
        Ok((wal, contents, _)) => {
            drop(wal);
            let again = open(&disk, 4096).map(|(_, contents, report)| (contents, report.torn));
            assert_eq!(again.unwrap(), (contents.clone(), None), "recovery is not idempotent");
            Some(states.iter().position(|state| *state == contents).expect("a log with a hole"))
        }
        Err(WalError::Damaged { .. } | WalError::WrongNode { .. }) => None,
        Err(other) => panic!("{other}"),
    }
}

fn one_segment() -> (Vec<u8>, Vec<RecoveredLog>) {
    let disk = MemoryDisk::new();
    let states = small_log(&disk, 1024);
    (disk.read(&segment_name(1)).unwrap(), states)
}

#[test]
fn a_log_cut_at_every_byte_is_refused_as_no_crash_shortens_a_file() {
    let (bytes, states) = one_segment();
    for length in 0..bytes.len() {
        assert_eq!(reopen(bytes[..length].to_vec(), &states), None, "cut at {length}");
    }
    assert_eq!(
        reopen(bytes, &states),
        Some(states.len() - 1),
        "the whole file gives the last state"
    );
}

#[test]
fn a_log_that_ends_in_zeros_from_any_byte_is_a_prefix() {
    let (bytes, states) = one_segment();
    let mut previous = 0;
    for kept in SEGMENT_HEADER_SIZE..bytes.len() {
        let mut torn = bytes.clone();
        torn[kept..].fill(0);
        let prefix = reopen(torn, &states).expect("a torn tail was refused");
        assert!(prefix >= previous, "cut at {kept}");
        previous = prefix;
    }
    assert_eq!(previous, states.len() - 1);
}

#[test]
fn a_log_with_any_bit_flipped_is_a_prefix_or_refused() {
    let (bytes, states) = one_segment();
    let end = bytes.iter().rposition(|byte| *byte != 0).unwrap() + 1;
    let last = (SEGMENT_HEADER_SIZE..end)
        .rev()
        .find(|at| format::later_record(&bytes, *at, salt(&bytes), 1) == Some(*at))
        .unwrap();

    for at in 0..bytes.len() {
        for bit in [0, 7] {
            let mut damaged = bytes.clone();
            damaged[at] ^= 1 << bit;
            // Damage before the last record is refused. Damage in that record looks like a torn
            // write, and damage after it loses nothing.
            let expected = match at {
                _ if at < last => None,
                _ if at < end => Some(states.len() - 2),
                _ => Some(states.len() - 1),
            };
            assert_eq!(reopen(damaged, &states), expected, "flipped bit {bit} of {at}");
        }
    }
}

fn salt(segment: &[u8]) -> u64 {
    format::Header::decode(segment).unwrap().salt
}

#[test]
fn zeros_over_the_middle_are_refused_with_file_offset_and_remedy() {
    let (mut bytes, _) = one_segment();
    bytes[SEGMENT_HEADER_SIZE + 60..SEGMENT_HEADER_SIZE + 160].fill(0);
    let disk = MemoryDisk::new();
    disk.put(&segment_name(1), bytes);
    let message = open(&disk, 4096).err().unwrap().to_string();
    assert!(message.contains("memory/wal-00000001, offset"), "{message}");
    assert!(message.contains("`harness client members replace "), "{message}");
}

/// Creates a log with at least four segments and one entry in each record.
fn segmented() -> (MemoryDisk, u64) {
    let disk = MemoryDisk::new();
    let (wal, ..) = open(&disk, 512).unwrap();
    for ticket in 1..=40 {
        append(&wal, batch(ticket, vec![entry(ticket, 1, "0123456789")]));
    }
    drop(wal);
    let segments = disk.names().unwrap().iter().filter(|name| name.starts_with("wal-")).count();
    assert!(segments >= 4, "{segments}");
    (disk, segments as u64)
}

#[test]
fn a_missing_segment_is_refused_whichever_it_is() {
    let (_, segments) = segmented();
    for missing in 1..=segments {
        let (disk, _) = segmented();
        disk.remove(&segment_name(missing)).unwrap();
        let error = open(&disk, 512).err().expect("a hole").to_string();
        assert!(error.contains(&segment_name(missing)), "{error}");
    }
}

#[test]
fn damage_to_a_sealed_segment_is_refused_at_every_byte() {
    let (disk, _) = segmented();
    let name = segment_name(2);
    let bytes = disk.read(&name).unwrap();
    for at in 0..bytes.len() {
        let mut damaged = bytes.clone();
        damaged[at] ^= 0x10;
        disk.put(&name, damaged);
        assert!(matches!(open(&disk, 512), Err(WalError::Damaged { .. })), "flipped {at}");
    }
}

#[test]
fn a_crash_between_the_new_segment_and_the_end_mark_loses_nothing() {
    let disk = MemoryDisk::new();
    let (wal, ..) = open(&disk, 512).unwrap();
    let mut ticket = 0;
    while wal.metrics().segments.load(std::sync::atomic::Ordering::Relaxed) < 2 {
        ticket += 1;
        append(&wal, batch(ticket, vec![entry(ticket, 1, "0123456789")]));
    }
    drop(wal);

    // Undo the last two writes: the first record of the new segment, and the seal of the old one.
    let second = disk.read(&segment_name(2)).unwrap();
    let mut fresh = second.clone();
    fresh[SEGMENT_HEADER_SIZE..].fill(0);
    disk.put(&segment_name(2), fresh);
    let mut first = disk.read(&segment_name(1)).unwrap();
    let end = first.iter().rposition(|byte| *byte != 0).unwrap() + 1;

    for kept in 0..=RECORD_HEADER_SIZE {
        first[end - 1 - RECORD_HEADER_SIZE + kept..].fill(0);
        disk.put(&segment_name(1), first.clone());
        let (_, contents, _) = open(&disk, 512).unwrap();
        assert_eq!(
            contents.entries.len() as u64,
            ticket - 1,
            "only the entry of the new segment is missing"
        );
        assert!(!disk.names().unwrap().contains(&segment_name(2)), "the unused segment is removed");
        disk.put(&segment_name(2), {
            let mut fresh = second.clone();
            fresh[SEGMENT_HEADER_SIZE..].fill(0);
            fresh
        });
    }
}

/// In CockroachDB (issue 37102), a node called sync again after a failed one, and trusted its success.
#[test]
fn an_error_of_sync_stays() {
    let disk = MemoryDisk::new();
    let (wal, ..) = open(&disk, 4096).unwrap();
    append(&wal, batch(1, vec![entry(1, 1, "a")]));

    disk.fail_syncs();
    wal.append(batch(2, vec![entry(2, 1, "b")])).unwrap();
    let failed = (0..120_000).any(|_| {
        std::thread::sleep(Duration::from_micros(500));
        wal.progress().borrow().failed.is_some()
    });

    assert!(failed);
    assert_eq!(wal.progress().borrow().durable, 1, "the second batch was never synced");
    assert_matches!(wal.append(batch(3, vec![])), Err(AppendError::Latched(_)));
}

#[test]
fn a_directory_is_for_one_node_at_a_time_and_one_node_only() {
    let place = tempfile::tempdir().unwrap();
    let path = place.path().join("deep").join("data");
    let first = Directory::open(&path).unwrap();
    let second = Directory::open(&path).unwrap_err();
    assert_eq!(second.kind(), io::ErrorKind::WouldBlock);
    assert!(second.to_string().contains("in use by another node"), "{second}");

    let disk: Arc<dyn Disk> = Arc::new(first);
    let (wal, ..) = Wal::open(Arc::clone(&disk), 1, 8192, Bugs::NONE).unwrap();
    append(&wal, batch(1, vec![entry(1, 1, "real")]));
    drop(wal);

    let (_, contents, _) = Wal::open(Arc::clone(&disk), 1, 8192, Bugs::NONE).unwrap();
    assert_eq!(contents.entries, [entry(1, 1, "real")]);
    assert!(matches!(
        Wal::open(disk, 2, 8192, Bugs::NONE),
        Err(WalError::WrongNode { owner: 1, .. })
    ));
}

/// Changes the format in the header of the first segment.
fn set_format(disk: &MemoryDisk, format: u32) {
    let mut bytes = disk.read(&segment_name(1)).unwrap();
    bytes[8..12].copy_from_slice(&format.to_le_bytes());
    let crc = crc32c::crc32c(&bytes[..56]);
    bytes[56..60].copy_from_slice(&crc.to_le_bytes());
    disk.put(&segment_name(1), bytes);
}

#[test]
fn a_log_in_an_earlier_format_goes_on_in_a_new_segment() {
    for format in 1..FORMAT {
        let disk = MemoryDisk::new();
        let states = small_log(&disk, 4096);
        set_format(&disk, format);
        let (wal, contents, _) = open(&disk, 4096).unwrap();
        assert_eq!(Some(&contents), states.last());
        append(&wal, batch(1, vec![entry(6, 3, "six")]));
        drop(wal);
        let formats = [1, 2].map(|number| disk.read(&segment_name(number)).unwrap()[8]);
        assert_eq!(formats.map(u32::from), [format, FORMAT]);
        let (_, contents, _) = open(&disk, 4096).unwrap();
        assert_eq!(
            (contents.entries.len(), contents.entries.last()),
            (6, Some(&entry(6, 3, "six")))
        );
    }
}

/// If votes could not be written, a node could not take part in elections until its disk has space.
#[test]
fn on_a_full_disk_a_vote_goes_into_a_segment_in_an_earlier_format() {
    let disk = MemoryDisk::new();
    small_log(&disk, 4096);
    set_format(&disk, FORMAT - 1);
    disk.fill();
    let (wal, ..) = open(&disk, 4096).unwrap();
    let vote = HardState { term: 9, vote: Some(1) };
    append(&wal, Batch { hard_state: Some(vote), ..batch(1, Vec::new()) });
    drop(wal);
    disk.crash();
    assert_eq!(open(&disk, 4096).unwrap().1.hard_state, vote);
}

#[test]
fn a_log_in_a_later_format_is_refused() {
    let disk = MemoryDisk::new();
    small_log(&disk, 4096);
    set_format(&disk, FORMAT + 1);
    let error = open(&disk, 4096).map(drop).unwrap_err();
    assert!(error.to_string().contains("the log has format 4; this program reads 3"), "{error}");
}
