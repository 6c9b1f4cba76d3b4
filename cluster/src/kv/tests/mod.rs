//! Tests of the state machine. This file contains the tests of single keys and sessions.

mod export;
mod leases;
mod random;
mod transactions;
mod watches;

use super::*;

fn key() -> Bytes {
    Bytes::from_static(b"k")
}

fn value(text: &'static str) -> Bytes {
    Bytes::from_static(text.as_bytes())
}

fn write(text: &'static str) -> Action {
    Action::Write { key: key(), value: value(text) }
}

fn cas(from: Option<&'static str>, to: &'static str) -> Action {
    Action::Cas { key: key(), from: from.map(value), to: value(to), decided: false }
}

/// Applies one command at the next index.
fn apply(store: &mut Store, session: u64, sequence: u64, action: Action) -> Applied {
    let command = Command { session, sequence, acknowledged: 0, action };
    store.apply(store.applied() + 1, &command.encode())
}

/// Applies one command without a session, and returns its answer.
fn execute(store: &mut Store, action: Action) -> Answer {
    apply(store, 0, 0, action).answer
}

fn transaction(
    conditions: Vec<Condition>,
    then: Vec<Operation>,
    otherwise: Vec<Operation>,
) -> Action {
    let transaction = Box::new(Transaction { conditions, then, otherwise });
    Action::Transaction { transaction, decided: None }
}

fn set(key: &'static str, text: &'static str) -> Operation {
    Operation::Write { key: value(key), value: value(text), lease: 0 }
}

/// Returns all changes to a range, starting at revision `from`.
fn watch(store: &mut Store, from: Index, range: &KeyRange) -> Vec<Change> {
    let mut next = from;
    let mut all = Vec::new();
    while next <= store.applied() {
        let batch = store.changes(next, range).unwrap();
        next = batch.revision + 1;
        all.extend(batch.changes);
    }
    all
}

fn all_keys() -> KeyRange {
    KeyRange { start: Bytes::new(), end: Bytes::new() }
}

/// Returns how often a bug was triggered since the last call.
fn triggered(store: &mut Store, bug: Bug) -> usize {
    store.take_marks().into_iter().filter(|mark| *mark == (bug, Mark::Triggered)).count()
}

#[test]
fn writes_deletes_and_compare_and_sets_do_as_they_say() {
    let mut store = Store::new(Bugs::NONE);
    let mut plain = |action| apply(&mut store, 0, 0, action).answer;
    assert_eq!(plain(cas(Some("1"), "2")), Answer::Mismatch);
    assert_eq!(plain(cas(None, "1")), Answer::Swapped);
    assert_eq!(plain(cas(None, "2")), Answer::Mismatch);
    assert_eq!(plain(cas(Some("1"), "2")), Answer::Swapped);
    assert_eq!(store.read(b"k"), Some(value("2")));
    assert_eq!(apply(&mut store, 0, 0, Action::Delete { key: key() }).answer, Answer::Done);
    assert_eq!(store.read(b"k"), None);
}

/// Applies one client's write, another client's write, and a delayed duplicate of the first write.
fn late_copy(bugs: Bugs) -> (Store, Applied) {
    let mut store = Store::new(bugs);
    assert_eq!(apply(&mut store, 0, 0, Action::OpenSession).answer, Answer::Opened(1));
    apply(&mut store, 1, 1, write("first"));
    apply(&mut store, 0, 0, write("second"));
    let copy = apply(&mut store, 1, 1, write("first"));
    (store, copy)
}

#[test]
fn a_copy_of_a_command_is_answered_and_not_executed() {
    let (mut store, copy) = late_copy(Bugs::NONE);
    assert_eq!(copy, Applied { answer: Answer::Done, replayed: true });
    assert_eq!(store.read(b"k"), Some(value("second")));
    assert_eq!(store.take_marks(), []);
}

#[test]
fn with_the_bug_retry_double_apply_a_copy_is_executed_and_marked() {
    let (mut store, _) = late_copy(Bug::RetryDoubleApply.into());
    assert_eq!(store.read(b"k"), Some(value("first")));
    let marks = [Mark::Reached, Mark::Triggered].map(|mark| (Bug::RetryDoubleApply, mark));
    assert_eq!(store.take_marks(), marks);
}

#[test]
fn with_the_bug_retry_forgets_answer_a_failed_compare_and_set_succeeds_when_retried() {
    for (bugs, retried) in
        [(Bugs::NONE, Answer::Mismatch), (Bug::RetryForgetsAnswer.into(), Answer::Swapped)]
    {
        let mut store = Store::new(bugs);
        apply(&mut store, 0, 0, Action::OpenSession);
        let mut send = || apply(&mut store, 1, 1, cas(Some("1"), "2")).answer;
        assert_eq!((send(), send()), (Answer::Mismatch, retried));
        assert_eq!(store.read(b"k"), None);
        let marks = [Mark::Reached, Mark::Triggered].map(|mark| (Bug::RetryForgetsAnswer, mark));
        assert_eq!(store.take_marks(), if bugs.is_empty() { &[][..] } else { &marks[..] });
    }
}

#[test]
fn a_command_of_an_unknown_session_is_never_executed() {
    let mut store = Store::new(Bugs::NONE);
    let answer = apply(&mut store, 77, 1, write("x")).answer;
    assert_eq!(answer, Answer::SessionExpired);
    assert_eq!(store.key_count(), 0);
}

#[test]
fn a_decided_compare_and_set_overwrites_and_is_marked_when_that_was_wrong() {
    let mut store = Store::new(Bug::CasAtLeader.into());
    apply(&mut store, 0, 0, write("1"));
    let decided = |from, to| Action::Cas {
        key: key(),
        from: Some(value(from)),
        to: value(to),
        decided: true,
    };
    assert_eq!(apply(&mut store, 0, 0, decided("1", "2")).answer, Answer::Swapped);
    assert_eq!(store.take_marks(), []);
    assert_eq!(apply(&mut store, 0, 0, decided("1", "3")).answer, Answer::Swapped);
    assert_eq!(store.take_marks(), [(Bug::CasAtLeader, Mark::Triggered)]);
}

#[test]
fn bytes_that_are_no_command_change_nothing() {
    let mut store = Store::new(Bugs::NONE);
    assert_eq!(store.apply(1, b"").answer, Answer::Malformed);
    assert_eq!(store.apply(2, &[1; 40]).answer, Answer::Malformed);
    assert_eq!(
        (store.applied(), store.key_count()),
        (2, 0),
        "the entries count as applied, and write no key"
    );
}
