//! Tests of snapshot files on the simulated disk, and with damaged data.

use std::assert_matches;
use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::mpsc;

use super::*;
use crate::kv::{Action, Command};
use crate::raft::{Configuration, Term};
use crate::wal::MemoryDisk;

fn files(disk: &MemoryDisk, bugs: Bugs) -> SnapshotFiles {
    SnapshotFiles::new(Arc::new(disk.clone()), 7, bugs)
}

fn limiter() -> RateLimiter {
    RateLimiter { rate: u64::MAX, stop: Arc::default() }
}

/// Creates a state by applying this many entries. The first entry opens a session, and each
/// following entry sets a key.
fn state(entries: u64) -> Store {
    let mut store = Store::new(Bugs::NONE);
    for index in 1..=entries {
        let (session, action) = match index {
            1 => (0, Action::OpenSession),
            _ => {
                let key = Bytes::from(format!("key {index}"));
                (1, Action::Write { key, value: Bytes::from(vec![7; 20]) })
            }
        };
        let command = Command { session, sequence: index, acknowledged: 0, action };
        store.apply(index, &command.encode());
    }
    store
}

fn snapshot(index: u64, term: Term) -> Snapshot {
    let configuration = Arc::new(Configuration::of([1, 2, 3]));
    Snapshot { last: Position { term, index }, configuration }
}

fn write(files: &SnapshotFiles, index: u64) -> Result<u64, SnapshotError> {
    files.write(&snapshot(index, 2), &state(index), &limiter())
}

fn blocks(store: &Store) -> Vec<Vec<u8>> {
    store.export().collect()
}

fn loaded(files: &SnapshotFiles) -> Result<Option<u64>, SnapshotError> {
    let Some((found, store)) = files.load()? else { return Ok(None) };
    let index = found.last.index;
    assert_eq!(found, snapshot(index, 2), "the members are in it");
    assert_eq!(blocks(&store), blocks(&state(index)), "the state is whole");
    Ok(Some(index))
}

#[test]
fn what_was_written_is_read_back_and_older_ones_are_gone() {
    let disk = MemoryDisk::new();
    let files = files(&disk, Bugs::NONE);
    assert_eq!(loaded(&files).unwrap(), None);

    for index in [5, 9, 70] {
        write(&files, index).unwrap();
        disk.crash();
        assert_eq!(loaded(&files).unwrap(), Some(index));
        assert_eq!(disk.names().unwrap(), [file::name(snapshot(index, 2).last)]);
    }

    write(&files, 8).unwrap();
    assert_eq!(loaded(&files).unwrap(), Some(70), "a newer one is never replaced by an older");
}

/// Crashes the writer after 0, 1, 2, … disk operations, each time once by power failure and once by
/// killing the process.
fn crash_everywhere(bugs: Bugs) -> Result<u32, SnapshotError> {
    for (deaths, changes) in (0..).zip(0..) {
        for power_cut in [true, false] {
            let disk = MemoryDisk::new();
            let files = files(&disk, bugs);
            write(&files, 5)?;
            disk.fail_after(changes);
            let result = write(&files, 9);
            let died = disk.restart(power_cut);
            let expected: &[_] = if result.is_ok() { &[Some(9)] } else { &[Some(5), Some(9)] };
            let found = loaded(&files)?;
            assert!(expected.contains(&found), "after {changes} changes: {found:?}");
            disk.crash();
            assert_eq!(loaded(&files)?, found, "what was read once stays");
            if !died {
                return Ok(deaths);
            }
        }
    }
    Ok(0)
}

#[test]
fn a_crash_at_any_change_of_the_disk_leaves_the_old_snapshot_or_the_new_one() {
    let deaths = crash_everywhere(Bugs::NONE).unwrap();
    assert!(deaths >= 7, "{deaths} changes: create, header, blocks, trailer, sync, rename, sync");
}

#[test]
fn a_power_loss_in_the_start_after_a_kill_leaves_a_snapshot() {
    for changes_before_kill in 0..20 {
        for changes_in_start in 0..4 {
            let disk = MemoryDisk::new();
            let files = files(&disk, Bugs::NONE);
            write(&files, 5).unwrap();
            disk.fail_after(changes_before_kill);
            drop(write(&files, 9));
            disk.fail_after(changes_in_start);
            drop(files.load());
            disk.crash_after_removal(&file::name(snapshot(5, 2).last));
            let found = loaded(&files).unwrap();
            assert!(found.is_some(), "after {changes_before_kill} and {changes_in_start} changes");
        }
    }
}

#[test]
fn with_the_bug_snapshot_in_place_a_crash_leaves_half_a_file_and_the_start_is_refused() {
    let error = crash_everywhere(Bug::SnapshotInPlace.into()).unwrap_err();
    assert_matches!(error, SnapshotError::Damaged { .. }, "{error}");
    assert!(error.to_string().contains("snapshot-00000000000000000009"), "{error}");
}

#[test]
fn a_file_with_any_bit_flipped_or_cut_anywhere_is_refused() {
    let disk = MemoryDisk::new();
    let files = files(&disk, Bugs::NONE);
    write(&files, 5).unwrap();
    let name = file::name(snapshot(5, 2).last);
    let whole = disk.read(&name).unwrap();

    let refuse = |bytes: Vec<u8>, what: &str| {
        disk.put(&name, bytes);
        let error = files.load().expect_err(what);
        assert_matches!(error, SnapshotError::Damaged { .. }, "{what}: {error}");
    };

    for at in 0..whole.len() {
        for bit in [0, 7] {
            let mut damaged = whole.clone();
            damaged[at] ^= 1 << bit;
            refuse(damaged, &format!("bit {bit} of byte {at}"));
        }
        refuse(whole[..at].to_vec(), &format!("cut at {at}"));
    }
    refuse([&whole[..], &[0]].concat(), "a byte too many");

    disk.put(&name, whole);
    assert_eq!(loaded(&files).unwrap(), Some(5));
}

#[test]
fn a_file_of_another_cluster_or_under_another_name_is_refused() {
    let disk = MemoryDisk::new();
    write(&files(&disk, Bugs::NONE), 5).unwrap();
    let stranger = SnapshotFiles::new(Arc::new(disk.clone()), 8, Bugs::NONE);
    assert!(stranger.load().unwrap_err().to_string().contains("belongs to cluster 7"));
    disk.rename(&file::name(snapshot(5, 2).last), &file::name(snapshot(6, 2).last)).unwrap();
    let error = files(&disk, Bugs::NONE).load().unwrap_err();
    assert!(error.to_string().contains("it holds the state as of 5@2"), "{error}");
}

#[test]
fn a_failed_or_stopped_writer_leaves_nothing_and_the_next_one_succeeds() {
    let disk = MemoryDisk::new();
    let files = files(&disk, Bugs::NONE);
    let stopped = RateLimiter { rate: 1, stop: Arc::new(true.into()) };
    let error = files.write(&snapshot(9, 2), &state(9), &stopped).unwrap_err();
    assert!(error.to_string().contains("stopping"), "{error}");
    assert_eq!(disk.names().unwrap(), [""; 0]);

    write(&files, 9).unwrap();
    assert_eq!(loaded(&files).unwrap(), Some(9));
}

#[test]
fn a_writer_keeps_to_its_rate() {
    let files = files(&MemoryDisk::new(), Bugs::NONE);
    let start = std::time::Instant::now();
    let limiter = RateLimiter { rate: 10_000, stop: Arc::default() };
    let bytes = files.write(&snapshot(50, 2), &state(50), &limiter).unwrap();
    let least = bytes as f64 / 10_000.0 * 0.9;
    assert!(bytes > 1000 && start.elapsed().as_secs_f64() > least, "{bytes} bytes");
}

/// Sends the snapshot of one node to another in chunks of `chunk` bytes. The last `withheld` chunks
/// are lost.
fn transfer(
    from: &MemoryDisk,
    to: &SnapshotFiles,
    chunk: usize,
    withheld: usize,
) -> Result<(Snapshot, Store), SnapshotError> {
    let sender = files(from, Bugs::NONE);
    let offer = sender.offer_newest()?;
    let arrived = to.received_bytes(&offer)?;
    let mut bytes = Vec::new();
    sender.open(&offer, arrived)?.read_to_end(&mut bytes).unwrap();
    assert_eq!(arrived + bytes.len() as u64, offer.size);
    let (sender, receiver) = mpsc::channel(1 << 16);
    let chunks: Vec<_> = bytes.chunks(chunk).collect();
    for chunk in &chunks[..chunks.len() - withheld.min(chunks.len())] {
        sender.try_send(Bytes::copy_from_slice(chunk)).unwrap();
    }
    drop(sender);
    to.receive(offer, receiver)
}

#[test]
fn a_snapshot_that_breaks_off_goes_on_after_a_restart_and_a_power_cut_and_is_durable_in_the_end() {
    let sender_disk = MemoryDisk::new();
    let receiver_disk = MemoryDisk::new();
    write(&files(&sender_disk, Bugs::NONE), 40).unwrap();
    let receiver = files(&receiver_disk, Bugs::NONE);
    let offer = files(&sender_disk, Bugs::NONE).offer_newest().unwrap();

    let mut before = 0;
    // Each attempt loses fewer of its last chunks, so it gets further. A chunk has 64 bytes.
    for withheld in [9, 3, 1] {
        let error = transfer(&sender_disk, &receiver, 64, withheld).unwrap_err();
        assert!(error.to_string().contains("broke off"), "{error}");
        receiver_disk.crash();
        assert_eq!(loaded(&receiver).unwrap(), None, "half of one is none");
        let arrived = receiver.received_bytes(&offer).unwrap();
        assert!(arrived > before && arrived + 64 * withheld as u64 >= offer.size, "{arrived}");
        before = arrived;
    }

    let (arrived, store) = transfer(&sender_disk, &receiver, 64, 0).unwrap();
    assert_eq!((arrived, blocks(&store)), (snapshot(40, 2), blocks(&state(40))));
    receiver_disk.crash();
    assert_eq!(loaded(&receiver).unwrap(), Some(40));
}

/// The process dies between a failed sync and the removal of the partial file. The file can still
/// be read, but it is not on the disk, and later syncs do not write it.
#[test]
fn a_part_that_was_never_written_is_written_before_the_snapshot_counts() {
    let sender_disk = MemoryDisk::new();
    write(&files(&sender_disk, Bugs::NONE), 40).unwrap();
    let mut resumed = 0;
    for changes in 0..60 {
        let receiver_disk = MemoryDisk::new();
        let receiver = files(&receiver_disk, Bugs::NONE);

        receiver_disk.fail_sync(0);
        receiver_disk.fail_after(changes);
        transfer(&sender_disk, &receiver, 64, 3).unwrap_err();
        receiver_disk.revive();
        // If the process died before its first sync, the sync failure has not occurred yet. Cancel
        // it.
        receiver_disk.fail_sync(u64::MAX);

        assert_eq!(loaded(&receiver).unwrap(), None);
        let offer = files(&sender_disk, Bugs::NONE).offer_newest().unwrap();
        resumed += u32::from(receiver.received_bytes(&offer).unwrap() > 64);

        transfer(&sender_disk, &receiver, 64, 0).unwrap();
        receiver_disk.crash();
        assert_eq!(loaded(&receiver).unwrap(), Some(40), "died after {changes} changes");
    }
    assert!(resumed > 10, "only {resumed} transfers were resumed");
}

#[test]
fn a_damaged_snapshot_that_arrives_is_not_taken() {
    let sender_disk = MemoryDisk::new();
    let receiver_disk = MemoryDisk::new();
    write(&files(&sender_disk, Bugs::NONE), 40).unwrap();
    write(&files(&receiver_disk, Bugs::NONE), 5).unwrap();

    let name = file::name(snapshot(40, 2).last);
    let mut bytes = sender_disk.read(&name).unwrap();
    bytes[300] ^= 1;
    sender_disk.put(&name, bytes);

    let error = transfer(&sender_disk, &files(&receiver_disk, Bugs::NONE), 64, 0).unwrap_err();
    assert!(error.to_string().contains("checksum"), "{error}");
    assert_eq!(
        loaded(&files(&receiver_disk, Bugs::NONE)).unwrap(),
        Some(5),
        "the receiver keeps its own snapshot"
    );
}

#[test]
fn a_power_cut_at_any_change_while_receiving_leaves_the_old_snapshot_or_the_new_one() {
    let sender_disk = MemoryDisk::new();
    write(&files(&sender_disk, Bugs::NONE), 9).unwrap();
    for changes in 0..40 {
        let receiver_disk = MemoryDisk::new();
        let receiver = files(&receiver_disk, Bugs::NONE);
        write(&receiver, 5).unwrap();
        receiver_disk.fail_after(changes);
        let arrived = transfer(&sender_disk, &receiver, 100, 0).is_ok();
        receiver_disk.crash();
        let found = loaded(&receiver).unwrap();
        assert!(found == Some(9) || !arrived && found == Some(5), "{changes}: {found:?}");
    }
}

/// A partial file is removed when another snapshot is offered, or when this node takes a newer one
/// itself.
#[test]
fn what_has_arrived_of_another_snapshot_is_removed() {
    let sender_disk = MemoryDisk::new();
    let receiver_disk = MemoryDisk::new();
    let receiver = files(&receiver_disk, Bugs::NONE);

    for (index, left) in [(40, 1), (50, 1), (45, 1)] {
        sender_disk.restore(Vec::new());
        write(&files(&sender_disk, Bugs::NONE), index).unwrap();
        transfer(&sender_disk, &receiver, 64, 5).unwrap_err();
        let names = receiver_disk.names().unwrap();
        assert_eq!(names.len(), left, "{names:?}");
        assert!(names[0].contains(&format!("{index:020}")), "{names:?}");
    }

    write(&receiver, 44).unwrap();
    assert_eq!(receiver_disk.names().unwrap().len(), 2, "what is newer stays");
    write(&receiver, 46).unwrap();
    assert_eq!(receiver_disk.names().unwrap(), [file::name(snapshot(46, 2).last)]);
}

/// A power failure can corrupt the middle of a partial file. The final verification detects this,
/// and the transfer starts over.
#[test]
fn a_part_that_is_damaged_is_found_at_the_end_and_sent_again() {
    let sender_disk = MemoryDisk::new();
    let receiver_disk = MemoryDisk::new();
    write(&files(&sender_disk, Bugs::NONE), 40).unwrap();
    let receiver = files(&receiver_disk, Bugs::NONE);
    transfer(&sender_disk, &receiver, 64, 9).unwrap_err();

    let part = receiver_disk.names().unwrap().remove(0);
    let mut bytes = receiver_disk.read(&part).unwrap();
    bytes[200..260].fill(0);
    receiver_disk.put_growing(&part, bytes);

    let error = transfer(&sender_disk, &receiver, 64, 0).unwrap_err();
    assert!(error.to_string().contains("checksum"), "{error}");
    assert_eq!(receiver_disk.names().unwrap(), [""; 0]);

    transfer(&sender_disk, &receiver, 64, 0).unwrap();
    assert_eq!(loaded(&receiver).unwrap(), Some(40));
}

#[test]
fn a_disk_that_is_full_keeps_nothing_of_what_arrives() {
    let sender_disk = MemoryDisk::new();
    let receiver_disk = MemoryDisk::new();
    write(&files(&sender_disk, Bugs::NONE), 40).unwrap();
    receiver_disk.limit(Some(300));
    let receiver = files(&receiver_disk, Bugs::NONE);
    let error = transfer(&sender_disk, &receiver, 64, 0).unwrap_err();
    assert_matches!(error, SnapshotError::Io { .. }, "{error}");
    assert_eq!(receiver_disk.names().unwrap(), [""; 0]);
    receiver_disk.limit(None);
    transfer(&sender_disk, &receiver, 64, 0).unwrap();
}
