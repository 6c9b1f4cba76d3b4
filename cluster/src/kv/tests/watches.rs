//! The changes from which watches are served.

use super::*;

/// Writes `count` values to three keys, round-robin.
fn written(bugs: Bugs, count: u64) -> Store {
    let mut store = Store::new(bugs);
    for number in 0..count {
        let key = Bytes::from(format!("{}", number % 3));
        execute(&mut store, Action::Write { key, value: value("x") });
    }
    store
}

fn revisions(changes: &[Change]) -> Vec<Index> {
    changes.iter().map(|change| change.revision).collect()
}

#[test]
fn a_watch_resumes_wherever_it_stopped() {
    let mut store = written(Bugs::NONE, 9);
    // The revisions 1 to 9 write three keys in turn, so this key has every third, starting at 2.
    let one_key = KeyRange::of_key(&value("1"));
    assert_eq!(revisions(&watch(&mut store, 1, &one_key)), [2, 5, 8]);
    assert_eq!(revisions(&watch(&mut store, 3, &one_key)), [5, 8]);
    assert_eq!(revisions(&watch(&mut store, 8, &all_keys())), [8, 9]);
    // A watch from a future revision is no error.
    let nothing = ChangeBatch { revision: 9, changes: Vec::new() };
    assert_eq!(store.changes(10, &all_keys()), Ok(nothing.clone()));
    assert_eq!(store.changes(99, &all_keys()), Ok(nothing));
}

/// Returns the oldest revision whose changes are available. Fails if no changes are missing.
fn oldest(store: &mut Store) -> Index {
    match store.changes(1, &all_keys()) {
        Err(TooOld { oldest }) => oldest,
        Ok(_) => panic!("all changes are available"),
    }
}

#[test]
fn a_watch_that_starts_too_early_is_refused_with_the_oldest_revision() {
    let mut store = Store::new(Bugs::NONE);
    for _ in 0..20_000 {
        execute(&mut store, Action::Write { key: value("k"), value: vec![1; 1000].into() });
    }

    let oldest = oldest(&mut store);
    // The store keeps 4 MiB of changes, which is about 4,000 of these.
    assert!((15_500..16_500).contains(&oldest), "{oldest}");
    assert_eq!(revisions(&watch(&mut store, oldest, &all_keys())), Vec::from_iter(oldest..=20_000));
    assert_eq!(store.changes(oldest - 1, &all_keys()), Err(TooOld { oldest }));
    let first = store.changes(oldest, &all_keys()).unwrap();
    // A batch is full at 1,024 changes or 1 MiB.
    assert!(first.changes.len() < 1100, "one response would contain {}", first.changes.len());
}

#[test]
fn the_memory_for_large_values_is_bounded() {
    let mut store = Store::new(Bugs::NONE);
    for _ in 0..40 {
        execute(&mut store, Action::Write { key: value("k"), value: vec![1; VALUE_MAX].into() });
    }
    assert_eq!(oldest(&mut store), 38, "only the last three values are kept");
}

/// All changes of a transaction have the same revision, so they are never separated.
#[test]
fn a_transaction_is_reported_and_forgotten_as_a_whole() {
    let mut store = Store::new(Bugs::NONE);
    let size = 600;
    for _ in 0..100 {
        let write = |number| Operation::Write {
            key: Bytes::from(format!("{number:03}")),
            value: vec![1; 300].into(),
            lease: 0,
        };
        execute(&mut store, transaction(vec![], (0..size).map(write).collect(), vec![]));
    }
    let oldest = oldest(&mut store);
    let all = watch(&mut store, oldest, &all_keys());
    assert_eq!(all.len() as u64, (101 - oldest) * size);
    let ChangeBatch { revision, changes } = store.changes(oldest, &all_keys()).unwrap();
    assert_eq!((revision, changes.len() as u64), (oldest + 1, 2 * size));
}

#[test]
fn with_the_bug_watch_drops_change_only_the_newest_change_of_a_key_is_reported() {
    let mut store = written(Bug::WatchDropsChange.into(), 9);
    assert_eq!(
        revisions(&watch(&mut store, 1, &all_keys())),
        [7, 8, 9],
        "the last write of each of the three keys"
    );
    assert_eq!(triggered(&mut store, Bug::WatchDropsChange), 1);
    assert_eq!(revisions(&watch(&mut store, 9, &all_keys())), [9]);
    assert_eq!(
        triggered(&mut store, Bug::WatchDropsChange),
        0,
        "a single change leaves nothing to drop"
    );
}

#[test]
fn with_the_bug_watch_skips_gap_a_restored_node_does_not_miss_the_changes_that_it_lost() {
    for bugs in [Bugs::NONE, Bug::WatchSkipsGap.into()] {
        let store = written(bugs, 3);
        let mut restored = Store::import(bugs, store.export().map(Ok)).unwrap();
        execute(&mut restored, write("later"));
        let expected = if bugs.is_empty() { &[2, 3, 4][..] } else { &[4] };
        assert_eq!(revisions(&watch(&mut restored, 2, &all_keys())), expected);
        assert_eq!(triggered(&mut restored, Bug::WatchSkipsGap), usize::from(!bugs.is_empty()));
    }
}
