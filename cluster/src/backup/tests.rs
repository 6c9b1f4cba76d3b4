//! Tests of backup files and restores, without a running cluster.

use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::sync::Arc;
use std::{assert_matches, fs};

use bytes::Bytes;
use tempfile::{TempDir, tempdir};

use super::file::Writer;
use super::*;
use crate::bug::Bugs;
use crate::kv::{Action, Answer, Command, KeyRange, Store};
use crate::node::{Remains, found};
use crate::proto::backup_response::Part;
use crate::proto::{self, BackupEntries, BackupHead};
use crate::raft::{Configuration, Position, Snapshot};
use crate::wal::{Directory, MemoryDisk};

/// The revision of the state in the test backups. Later commands are archived.
const FIRST: u64 = 4;
const LAST: u64 = 7;

fn command(session: u64, action: Action) -> Arc<[u8]> {
    Command { session, sequence: session, acknowledged: 0, action }.encode()
}

fn write(key: &'static str, value: &'static str) -> Action {
    Action::Write { key: Bytes::from(key), value: Bytes::from(value) }
}

/// Returns the commands of the entries 1 to [`LAST`].
fn log() -> Vec<Arc<[u8]>> {
    vec![
        command(0, Action::OpenSession),
        command(0, Action::GrantLease { ttl_ms: 1000 }),
        command(0, Action::AcquireLock { name: "lock".into(), value: "me".into(), lease: 2 }),
        command(1, write("a", "1")),
        command(0, write("b", "2")),
        command(0, write("a", "3")),
        command(0, Action::Delete { key: "b".into() }),
    ]
}

fn state_at(revision: u64) -> Store {
    let mut store = Store::new(Bugs::NONE);
    (1..=revision).zip(log()).for_each(|(index, command)| drop(store.apply(index, &command)));
    store
}

fn entry(index: u64) -> Part {
    let command = Some(Bytes::copy_from_slice(&log()[index as usize - 1]));
    let entries = vec![proto::Entry { term: 1, index, command, configuration: None }];
    Part::Entries(BackupEntries { entries })
}

/// Writes the state and all entries but the last one, and seals nothing.
fn begin(path: &Path) -> Writer {
    let last = Some(proto::Position { term: 1, index: FIRST });
    let head = BackupHead { cluster: 1, node: 2, last, keys: 2, ..BackupHead::default() };
    let block: Vec<u8> = state_at(FIRST).export().flatten().collect();
    let end = Part::End(crc32c::crc32c(&block));
    let mut writer = Writer::create(path).unwrap();
    for part in [Part::Head(head), entry(5), Part::Block(block.into()), end, entry(6)] {
        writer.append(part).unwrap().unwrap();
    }
    writer
}

fn backup(is_closed: bool) -> (TempDir, PathBuf) {
    let folder = tempdir().unwrap();
    let path = folder.path().join("backup");
    let mut writer = begin(&path);
    writer.append(entry(LAST)).unwrap().unwrap();
    writer.seal(is_closed).unwrap();
    (folder, path)
}

fn names(folder: &Path) -> Vec<String> {
    let names = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().file_name());
    let mut names: Vec<_> = names.map(|name| name.into_string().unwrap()).collect();
    names.sort();
    names
}

fn remains(data: &Path, id: u64) -> Remains {
    Remains::read(Arc::new(Directory::open(data).unwrap()), id).unwrap()
}

#[test]
fn every_archived_revision_is_the_state_that_the_cluster_had() {
    let (_folder, path) = backup(true);
    let summary = verify(&path, |_| {}).unwrap();
    // The two keys are those of the copied state: `lock` and `a`.
    assert_eq!((summary.first_revision, summary.last_revision, summary.keys), (FIRST, LAST, 2));
    assert_eq!(summary.bytes, fs::metadata(&path).unwrap().len());

    for revision in FIRST..=LAST {
        assert_eq!(load(&path, Some(revision)).unwrap().digests(), state_at(revision).digests());
    }

    for outside in [FIRST - 1, LAST + 1] {
        let error = load(&path, Some(outside)).unwrap_err().to_string();
        assert!(error.contains("holds revisions 4 to 7"), "{error}");
    }
}

#[test]
fn a_backup_that_is_cut_anywhere_or_has_any_byte_damaged_is_refused_and_changes_nothing() {
    for is_closed in [true, false] {
        let (folder, path) = backup(is_closed);
        let whole = fs::read(&path).unwrap();
        assert!(whole.len() > 400, "the backup is long enough to hold several records");
        // The revision comes before most of the damage.
        let target = Target { revision: Some(FIRST), ..Target::new(folder.path().join("data")) };
        let refusal = |bytes: &[u8]| {
            fs::remove_file(&path).unwrap();
            fs::write(&path, bytes).unwrap();
            match restore(&path, &target, |_| {}) {
                Err(BackupError::Damaged { message, .. }) => message,
                other => panic!("{other:?}"),
            }
        };

        for at in 0..whole.len() {
            assert!(refusal(&whole[..at]).contains("was cut"), "{at}");
            let mut flipped = whole.clone();
            flipped[at] ^= 1 << (at % 8);
            refusal(&flipped);
        }

        if is_closed {
            refusal(&[&whole[..], &[0]].concat());
        }
        assert_eq!(names(folder.path()), ["backup"]);
    }
}

#[test]
fn an_archive_whose_writer_was_killed_is_usable_up_to_its_last_seal() {
    let folder = tempdir().unwrap();
    let path = folder.path().join("backup");
    let mut writer = begin(&path);
    assert_eq!(names(folder.path()), ["backup.partial"], "an unsealed backup has a temporary name");
    let sealed = writer.seal(false).unwrap();
    writer.append(entry(LAST)).unwrap().unwrap();
    drop(writer);

    let whole = fs::read(&path).unwrap();
    for end in sealed.bytes as usize..=whole.len() {
        fs::write(&path, &whole[..end]).unwrap();
        assert_eq!(verify(&path, |_| {}).unwrap(), sealed);
    }
    assert_eq!(
        (sealed.last_revision, sealed.is_closed),
        (6, false),
        "the entry after the seal does not count"
    );
}

#[test]
fn a_writer_refuses_gaps_existing_files_and_a_second_writer() {
    let (folder, path) = backup(true);
    assert!(matches!(Writer::create(&path), Err(BackupError::Refused(_))));

    let other = folder.path().join("other");
    let mut writer = begin(&other);
    assert!(matches!(Writer::create(&other), Err(BackupError::Refused(_))));
    assert_eq!(writer.append(entry(6)).unwrap(), Err("the entries have a gap"));

    drop(writer);
    assert_eq!(names(folder.path()), ["backup"], "an unfinished backup leaves no file");
}

#[test]
fn nothing_that_an_old_client_remembers_is_valid_after_a_restore() {
    let (folder, path) = backup(true);
    let restore_to = |name| {
        let target = Target { revision: Some(5), ..Target::new(folder.path().join(name)) };
        restore(&path, &target, |_| {}).unwrap()
    };

    let first = restore_to("first");
    let second = restore_to("second");
    assert!(first.revision > 1 << 50 && second.revision > first.revision);
    assert!(second.revision < 1 << 53 && second.cluster != first.cluster);
    assert_eq!((second.from_revision, second.keys, second.dropped_keys), (5, 2, 1));

    let mut store = remains(&second.directories[&1], 1).store;
    let revision = second.revision;
    let a = store.get(b"a").unwrap();
    assert_eq!((&a.value[..], a.created, a.revision), (&b"1"[..], revision, revision));
    assert_eq!(store.read(b"lock"), None, "a key with a lease is dropped");

    for watched in [FIRST, first.revision + 1, revision] {
        assert!(
            store.changes(watched, &KeyRange::of_key(&"a".into())).is_err(),
            "no watch continues across a restore"
        );
    }

    assert_eq!(store.apply(revision + 1, &log()[3]).answer, Answer::SessionExpired);
    let renewal = command(0, Action::RenewLease { lease: 2 });
    assert_eq!(store.apply(revision + 2, &renewal).answer, Answer::LeaseNotFound);
}

#[test]
fn a_clock_that_is_behind_the_backup_is_refused() {
    let (_folder, path) = backup(true);
    let summary = verify(&path, |_| {}).unwrap();
    let now = summary.ended_us;
    assert_eq!(
        restore::first_revision(&summary, now - 1000).unwrap(),
        now - 1000,
        "a millisecond behind is tolerated"
    );
    assert!(
        restore::first_revision(&summary, now - 3_600_000_000).is_err(),
        "the clock is an hour behind"
    );
    assert!(
        restore::first_revision(&Summary { last_revision: now, ..summary }, now).is_err(),
        "the new revision must be above all old ones"
    );
}

#[test]
fn a_restore_that_is_killed_midway_leaves_no_cluster_and_can_be_repeated() {
    let (folder, path) = backup(true);
    let founders = [(1, None), (2, None), (3, None)].into();
    let target = Target { founders, ..Target::new(folder.path().join("data")) };

    for victim in [3, 1, 2] {
        // Unwinding skips the cleanup after errors, as a kill does.
        let kill = |progress| {
            if progress == (Progress::Writing { node: victim }) {
                std::panic::resume_unwind(Box::new(()));
            }
        };
        assert!(catch_unwind(AssertUnwindSafe(|| restore(&path, &target, kill))).is_err());
        assert_eq!(names(folder.path()), ["backup", "data.restoring"]);
    }

    let restored = restore(&path, &target, |_| {}).unwrap();
    assert_eq!(names(folder.path()), ["backup", "data"]);
    for (id, data) in &restored.directories {
        let Remains { cluster, store, .. } = remains(data, *id);
        assert_eq!((cluster, store.applied()), (restored.cluster, restored.revision));
        assert_eq!(store.read(b"a"), Some("3".into()));
    }

    assert_matches!(
        restore(&path, &target, |_| {}),
        Err(BackupError::Refused(_)),
        "the target is in use now"
    );
}

#[test]
fn a_restore_keeps_an_existing_directory_and_refuses_what_cannot_work() {
    let (folder, path) = backup(true);
    let data = folder.path().join("data");
    fs::DirBuilder::new().mode(0o710).create(&data).unwrap();
    fs::create_dir_all(data.join(".restoring/node-7")).unwrap();

    let address = Some(([127, 0, 0, 1], 7101).into());
    let twice = Target { founders: [(1, address), (2, address)].into(), ..Target::new(&data) };
    for target in [twice, Target::new(&path)] {
        assert_matches!(restore(&path, &target, |_| {}), Err(BackupError::Refused(_)));
    }

    let before = data.metadata().unwrap();
    restore(&path, &Target::new(data.join(".")), |_| {}).unwrap();
    let after = data.metadata().unwrap();
    assert_eq!((after.ino(), after.mode()), (before.ino(), before.mode()));
    assert_eq!(names(&data), ["node-1"]);
    assert_eq!(
        data.join("node-1").metadata().unwrap().mode() & 0o77,
        0,
        "only the owner has access"
    );
}

#[test]
fn a_salvage_changes_nothing_in_the_directory() {
    let (folder, path) = backup(true);
    let restored = restore(&path, &Target::new(folder.path().join("data")), |_| {}).unwrap();
    let data = &restored.directories[&1];

    let log = restored.directories[&1].join("wal-00000001");
    let mut torn = fs::read(&log).unwrap();
    torn[1000] = 1;
    fs::write(&log, &torn).unwrap();
    fs::rename(data.join("lock"), data.join("snapshot.tmp")).unwrap();

    let before = names(data);
    assert_eq!(salvage(data, 1, &folder.path().join("salvaged")).unwrap().keys, restored.keys);
    assert!(names(data) == before && fs::read(&log).unwrap() == torn);
}

#[test]
fn a_salvage_takes_the_cluster_id_from_the_directory() {
    let folder = tempdir().unwrap();
    let data = folder.path().join("data");
    let configuration = Arc::new(Configuration::of([1]));
    let snapshot = Snapshot { last: Position { term: 1, index: LAST }, configuration };
    found(Arc::new(Directory::open(&data).unwrap()), 1, 7, &snapshot, &state_at(LAST)).unwrap();
    assert_eq!(
        salvage(&data, 1, &folder.path().join("salvaged")).unwrap().cluster,
        7,
        "the directory was founded for cluster 7"
    );
}

#[test]
fn only_a_member_with_its_known_directory_can_confirm_the_end_of_an_archive() {
    let configuration = Some(proto::Configuration { voters: vec![1, 2], ..Default::default() });
    let identities = [(1, 10)].into_iter().collect();
    let head = BackupHead { cluster: 1, identities, configuration, ..BackupHead::default() };
    let mut contents = contents::Contents::default();
    contents.add(&Part::Head(head)).unwrap();
    for (cluster, node, identity, is_member, why) in [
        (1, 1, 10, true, "a voter with its known directory"),
        (1, 2, 20, true, "a voter for which no directory is known"),
        (1, 1, 11, false, "a voter with another directory"),
        (2, 1, 10, false, "a node of another cluster"),
        (1, 3, 30, false, "a node outside the configuration"),
    ] {
        assert_eq!(contents.is_member(cluster, node, identity), is_member, "{why}");
    }
}

/// The rename that completes a restore must not become durable before the directories.
#[test]
fn a_directory_is_reported_only_if_it_survives_a_power_failure() {
    let cluster = 1 << 40;
    let store = state_at(LAST).restored_at(99);
    let configuration = Arc::new(Configuration::of([1, 2]));
    let snapshot = Snapshot { last: Position { term: 2, index: 99 }, configuration };
    let survivor = (0..100).find_map(|changes| {
        let disk = MemoryDisk::new();
        disk.fail_after(changes);
        found(Arc::new(disk.clone()), 1, cluster, &snapshot, &store).ok().map(|()| disk)
    });
    let disk = survivor.unwrap();
    disk.crash();
    let remains = Remains::read(Arc::new(disk), 1).unwrap();
    assert_eq!((remains.cluster, remains.snapshot), (cluster, snapshot));
    assert_eq!(remains.store.digests(), store.digests());
}

#[test]
fn a_torn_copy_mixes_two_states() {
    let mut torn = state_at(FIRST);
    // Revisions 5 and 6 have written both `b` and `a`.
    let later = state_at(6);
    let piece = crc32c::crc32c(b"b") % 64;
    assert!(
        torn.read_piece_from(&later, piece, 64) && !torn.read_piece_from(&later, piece, 64),
        "reading the same piece again changes nothing"
    );
    assert_eq!(
        (torn.read(b"a"), torn.read(b"b")),
        (Some("1".into()), Some("2".into())),
        "only the piece with `b` is from the later state"
    );
}
