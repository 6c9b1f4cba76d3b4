//! Snapshots of the state machine.

use super::random::Generator;
use super::*;
use crate::kv::export::BLOCK;
use crate::kv::sessions::{ANSWERS_MAX, SESSION_BYTES_MAX};

fn run(seed: u64, commands: u64) -> Store {
    let mut generator = Generator::new(seed);
    let mut store = Store::new(Bugs::NONE);
    for index in 1..=commands {
        let command = generator.command(&store);
        store.apply(index, &command.encode());
    }
    store
}

fn copy(store: &Store) -> Store {
    Store::import(Bugs::NONE, store.export().map(Ok)).unwrap()
}

fn parts(store: &Store) -> (&Keys, &Sessions, u64) {
    (&store.keys, &store.sessions, store.applied)
}

#[test]
fn a_state_survives_and_goes_on_as_if_nothing_had_happened() {
    for seed in 0..40 {
        let mut store = run(seed, seed * 20);
        let mut copied = copy(&store);
        assert_eq!(parts(&copied), parts(&store), "seed {seed}");
        let mut generator = Generator::new(!seed);
        for index in store.applied + 1..store.applied + 200 {
            let command = generator.command(&store).encode();
            assert_eq!(copied.apply(index, &command), store.apply(index, &command));
        }
        assert_eq!(parts(&copied), parts(&store), "seed {seed}");
    }
}

#[test]
fn blocks_are_bounded_and_there_are_several() {
    let store = run(1, 900);
    let sizes: Vec<usize> = store.export().map(|block| block.len()).collect();
    assert!(sizes.len() > 1 && sizes.iter().all(|size| *size <= BLOCK_MAX), "{sizes:?}");
    let of_session = SESSION_BYTES_MAX + ANSWERS_MAX * 64;
    let most = of_session.max(KEY_MAX + VALUE_MAX);
    assert!(BLOCK + most + 64 <= BLOCK_MAX, "the largest record fits");
}

#[test]
fn what_no_export_writes_is_refused() {
    let import = |blocks: Vec<Vec<u8>>| Store::import(Bugs::NONE, blocks.into_iter().map(Ok));
    let whole: Vec<u8> = run(3, 100).export().flatten().collect();
    assert!(import(vec![whole.clone()]).is_ok());
    assert!(import(vec![]).is_err(), "no records");
    assert!(import(vec![whole.clone(), whole.clone()]).is_err(), "two first records");
    assert!(import(vec![whole[17..].to_vec()]).is_err(), "no first record");
    let ends = (1..400).filter(|end| import(vec![whole[..*end].to_vec()]).is_ok()).count();
    assert!(ends < 20, "only between records: {ends}");
    assert!(import(vec![whole[..17].to_vec(), vec![9]]).is_err(), "an unknown record");
}

/// Versions without revisions wrote only records of kinds 1 to 3.
#[test]
fn a_snapshot_of_an_earlier_version_is_read() {
    let number = |number: u64| number.to_le_bytes().to_vec();
    let field = |text: &str| [&(text.len() as u32).to_le_bytes(), text.as_bytes()].concat();
    let answer = |sequence, kind| [number(sequence), vec![kind]].concat();
    let session = [vec![3], number(4), number(8), number(1), vec![2, 0, 0, 0]];
    let state = [
        [vec![1], number(9), number(0)].concat(),
        [vec![2], field("a"), field("1")].concat(),
        [session.concat(), answer(2, 1), answer(3, 3)].concat(),
    ];

    let mut store = Store::import(Bugs::NONE, state.into_iter().map(Ok)).unwrap();
    let value = Bytes::from("1");
    assert_eq!(store.get(b"a"), Some(&StoredValue { value, ..StoredValue::default() }));
    assert_eq!(
        store.changes(9, &all_keys()),
        Err(TooOld { oldest: 10 }),
        "such a snapshot holds no changes"
    );

    let action = Action::Delete { key: Bytes::from("a") };
    let retried = Command { session: 4, sequence: 3, acknowledged: 0, action };
    assert_eq!(
        store.apply(10, &retried.encode()).answer,
        Answer::Mismatch,
        "the stored answer is replayed"
    );
    assert_eq!(parts(&copy(&store)), parts(&store));
}

#[test]
fn with_the_bug_snapshot_drops_sessions_the_session_of_a_retry_is_gone_after_a_restore() {
    let write = |text: &'static str, session| {
        let key = Bytes::from_static(b"k");
        let value = Bytes::from_static(text.as_bytes());
        let action = Action::Write { key, value };
        Command { session, sequence: 1, acknowledged: 0, action }.encode()
    };
    for (bug, answer) in
        [(Bugs::NONE, Answer::Done), (Bug::SnapshotDropsSessions.into(), Answer::SessionExpired)]
    {
        let mut store = Store::new(bug);
        store.sessions.open(1);
        store.apply(2, &write("first", 1));
        store.apply(3, &write("second", 0));
        let mut copied = Store::import(bug, store.export().map(Ok)).unwrap();
        let retried = copied.apply(4, &write("first", 1));
        assert_eq!(retried.answer, answer);
        assert_eq!(retried.replayed, bug.is_empty());
        store.apply(4, &write("first", 1));
        assert_eq!(parts(&copied) == parts(&store), bug.is_empty());
    }
}
