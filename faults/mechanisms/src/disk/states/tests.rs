//! Tests of the choice of snapshots, their states and their folders.

use super::*;
use crate::disk::Image;
use crate::disk::model::ROOT;
use faults::disk::Promises;
use std::assert_matches;
use std::os::unix::fs::MetadataExt;

/// Returns a file that has grown and got a new first page since its last sync.
fn grown_file() -> (Tree, u64) {
    let mut tree = Tree::new(Promises::Ext4, 1 << 20);
    let file = tree.create(ROOT, "db", 0o600).unwrap();
    tree.write(file, 0, &[1; PAGE]).unwrap();
    tree.sync_all();
    tree.resize(file, 4 * PAGE as u64).unwrap();
    tree.write(file, 0, &[2; PAGE]).unwrap();
    (tree, file)
}

#[test]
fn the_states_are_both_extremes_and_data_without_its_length() {
    let (mut tree, file) = grown_file();
    // Returns the length of a state's file in pages, and whether it holds unsynced data.
    let look = |seed, number| {
        let (state, _) = Snapshot::new(tree.clone(), seed).state(number)?;
        let bytes = state.read(file, 0, 9 * PAGE).unwrap();
        Some((bytes.len() / PAGE, bytes.contains(&2)))
    };

    // State 0 has only what was synced, and state 1 has everything. There is no state 5.
    assert_eq!([0, 1, 5].map(|number| look(1, number)), [Some((1, false)), Some((4, true)), None]);
    assert!(
        (0..100).filter(|seed| look(*seed, 2) == Some((1, true))).count() > 60,
        "state 2 mostly has the new data with the old length"
    );

    tree.sync_all();
    assert!(Snapshot::new(tree, 1).state(1).is_none(), "a synced tree has only one state");
}

#[test]
fn a_length_without_its_data_is_described_as_zeros() {
    let (mut tree, file) = grown_file();
    tree.sync_all();
    tree.write(file, 4 * PAGE as u64, &[3; 26]).unwrap();

    let snapshots = (0..20).map(|seed| Snapshot::new(tree.clone(), seed));
    let states =
        snapshots.flat_map(|snapshot| (0..5).filter_map(move |number| snapshot.state(number)));

    let mut described = 0;
    for (state, text) in states {
        let has_zeros = state.read(file, 4 * PAGE as u64, PAGE).unwrap() == [0; 26];
        assert_eq!(text.contains("`db` ends with zeros"), has_zeros, "{text}");
        described += usize::from(has_zeros);
    }

    assert!(described > 0, "some state must have the new length without the new data");
}

#[test]
fn a_rare_moment_comes_first_and_few_snapshots_wait() {
    let mut snapshots = Snapshots::default();
    let (tree, _) = grown_file();
    let moment = |number: u64| Moment::Between(None, format!("write {number}"));
    snapshots.execute(StateCommand::Start(1));
    for number in (0..600).map(|step| step % 200).chain([777]) {
        if number != 777 {
            snapshots.execute(StateCommand::Tried(moment(number)));
        }
        snapshots.rested = None;
        snapshots.observe(&tree, &moment(number), None);
    }
    assert_eq!(snapshots.waiting.len() as u64, SNAPSHOT_LIMIT);
    let next = snapshots.execute(StateCommand::Next);
    assert_matches!(&next, StateReply::Current(first, _) if *first == moment(777));
    assert_eq!(snapshots.execute(StateCommand::NextNew), StateReply::Nothing);
    assert_ne!(snapshots.execute(StateCommand::Next), StateReply::Nothing);
}

#[test]
fn a_tried_moment_after_a_rare_change_comes_before_a_new_pair_of_common_operations() {
    let mut snapshots = Snapshots::default();
    let (tree, _) = grown_file();
    let moment = |after: &str, before: &str| Moment::Between(Some(after.into()), before.into());
    let usual = [moment("sync log", "write log"), moment("write log", "sync log")];

    snapshots.execute(StateCommand::Start(1));
    let rename = [moment("sync log", "rename copy"), moment("rename copy", "write log")];
    for tried in usual.iter().chain(&rename) {
        snapshots.execute(StateCommand::Tried(tried.clone()));
    }
    let pair = moment("sync log", "sync log");
    let rare = [&pair, &rename[0], &rename[1], &usual[1], &usual[0]];

    for moment in usual.iter().cycle().take(20).chain(rare) {
        snapshots.rested = None;
        snapshots.observe(&tree, moment, None);
    }

    // The usual moments come first, because they have now followed the rare rename.
    for expected in [&usual[1], &usual[0], &pair, &rename[1], &rename[0]] {
        let next = snapshots.execute(StateCommand::Next);
        assert_matches!(&next, StateReply::Current(current, _) if current == expected);
    }
}

#[test]
fn a_first_start_keeps_its_first_changes_in_order_and_loses_nothing() {
    let mut snapshots = Snapshots::default();
    let (tree, file) = grown_file();
    let moment = |verb: &str, number: usize| Moment::Between(None, format!("{verb} {number}"));

    // This change comes before the first start, and is not kept.
    snapshots.observe(&tree, &moment("create", 0), None);
    snapshots.execute(StateCommand::BeginFirstStart);

    for number in 0..100 {
        for verb in ["write", "write", "sync"] {
            snapshots.observe(&tree, &moment(verb, number), None);
        }
    }

    assert!(snapshots.end_first_start());
    snapshots.execute(StateCommand::Start(1));
    assert_eq!(
        snapshots.execute(StateCommand::Next),
        StateReply::Nothing,
        "the snapshots of a first start are kept apart from the others"
    );

    for number in 0..first_start::SNAPSHOT_LIMIT {
        let next = snapshots.execute(StateCommand::NextOfFirstStart);
        assert_matches!(next, StateReply::Current(at, _) if at == moment("write", number));
    }

    let (state, _) = snapshots.current.as_ref().unwrap().state(1).unwrap();
    assert_eq!(state.read(file, 0, 1).unwrap(), [2], "the unsynced data has survived");

    snapshots.observe(&tree, &moment("remove", 0), None);
    assert_eq!(
        snapshots.execute(StateCommand::NextOfFirstStart),
        StateReply::Nothing,
        "the first start is over, so no further change is kept"
    );
}

#[test]
fn a_folder_gets_the_bytes_modes_and_links_of_its_state() {
    let (mut tree, file) = grown_file();
    let folder = tempfile::tempdir().unwrap();
    let inner = tree.make_directory(ROOT, "old", 0o700).unwrap();
    tree.link(file, (inner, "db")).unwrap();
    let about = |path: &str| folder.path().join(path).metadata().unwrap();
    for inode in tree.inodes.values_mut() {
        inode.metadata.user = about("").uid();
        inode.metadata.group = about("").gid();
    }
    export::write(&tree, folder.path()).unwrap();
    assert_eq!(Image::of(folder.path()).unwrap(), tree.live());
    assert_eq!(["db", "old"].map(|path| about(path).mode() & 0o777), [0o600, 0o700]);
    assert_eq!(about("db").ino(), about("old/db").ino());
}
