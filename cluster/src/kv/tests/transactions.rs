//! Transactions and ranges.

use super::*;
use std::assert_matches;

fn read_both(store: &Store) -> (Option<Bytes>, Option<Bytes>) {
    (store.read(b"a"), store.read(b"b"))
}

#[test]
fn conditions_choose_the_operations_and_each_operation_sees_the_ones_before() {
    let mut store = Store::new(Bugs::NONE);
    let add = Operation::Append { key: value("a"), value: value("+") };
    let is = |text| vec![Condition { key: value("a"), test: Test::Value(value(text)) }];
    let read = || Operation::Read(value("a"));
    let operations =
        vec![read(), set("a", "1"), add.clone(), read(), Operation::Delete(value("b"))];

    let mut run = |conditions, index| {
        let answer = execute(&mut store, transaction(conditions, operations.clone(), vec![read()]));
        let Answer::Transaction(result) = answer else { panic!("{answer:?}") };
        assert_eq!(result.revision, index);
        result
    };
    let stored = |text, created, revision| {
        let value = value(text);
        OperationResult::Value(Some(StoredValue { value, created, revision, lease: 0 }))
    };
    let done = || OperationResult::Done;

    let first = run(Vec::new(), 1);
    let none = OperationResult::Value(None);
    assert!(first.succeeded, "there are no conditions");
    assert_eq!(first.results, [none, done(), done(), stored("1+", 1, 1), done()]);

    let second = run(is("1"), 2);
    assert!(!second.succeeded, "the value is `1+`, not `1`");
    assert_eq!(second.results, [stored("1+", 1, 1)]);

    let third = run(is("1+"), 3);
    assert!(third.succeeded);
    assert_eq!(third.results[3], stored("1+", 1, 3), "the key keeps the revision that created it");
}

#[test]
fn a_transaction_with_an_impossible_operation_changes_nothing() {
    let mut store = Store::new(Bugs::NONE);
    execute(&mut store, Action::GrantLease { ttl_ms: 100 });
    let key = value("a");
    let value = value("1");
    execute(&mut store, Action::WriteWithLease { key, value: value.clone(), lease: 1 });
    let before = store.keys.clone();

    let unknown_lease = Operation::Write { key: value.clone(), value, lease: 9 };
    let huge = Operation::Append { key: Bytes::from("b"), value: vec![0; VALUE_MAX].into() };
    for (operation, answer) in [(unknown_lease, Answer::LeaseNotFound), (huge, Answer::TooLarge)] {
        let operations =
            vec![set("b", "2"), set("a", "2"), Operation::Delete("a".into()), operation];
        assert_eq!(execute(&mut store, transaction(vec![], operations, vec![])), answer);
        assert_eq!(store.keys, before);
    }
}

#[test]
fn a_retried_transaction_gets_its_first_result() {
    let mut store = Store::new(Bugs::NONE);
    apply(&mut store, 0, 0, Action::OpenSession);
    let add = || {
        let append = Operation::Append { key: value("a"), value: value("+") };
        transaction(vec![], vec![append, Operation::Read(value("a"))], vec![])
    };

    let first = apply(&mut store, 1, 1, add());
    execute(&mut store, transaction(vec![], vec![set("a", "other")], vec![]));
    let retried = apply(&mut store, 1, 1, add());
    assert_eq!((retried.answer, retried.replayed), (first.answer, true));
    assert_eq!(store.read(b"a"), Some(value("other")));
}

#[test]
fn results_that_are_too_large_for_the_session_table_are_refused() {
    let mut store = Store::new(Bugs::NONE);
    execute(&mut store, Action::Write { key: value("a"), value: vec![0; VALUE_MAX].into() });
    let reads = |count| vec![Operation::Read(value("a")); count];
    let query = |count| Transaction { then: reads(count), ..Transaction::default() };
    assert!(
        store.query(&query(2)).is_some() && store.query(&query(3)).is_none(),
        "a result holds two of the largest values, but not three"
    );

    let mut write = |count| {
        let operations = [reads(count), vec![set("b", "1")]].concat();
        execute(&mut store, transaction(vec![], operations, vec![]))
    };
    assert_eq!(write(3), Answer::TooLarge);
    assert_matches!(write(2), Answer::Transaction(_));
}

#[test]
fn a_range_is_read_in_order_up_to_its_limit() {
    let mut store = Store::new(Bugs::NONE);
    for key in ["c", "a", "d", "b"] {
        execute(&mut store, Action::Write { key: value(key), value: value("1") });
    }
    let read = |start, end, limit| {
        let range = KeyRange { start: value(start), end: value(end) };
        let RangeResult { entries, more } = store.range(&RangeRead { range, limit });
        (entries.into_iter().map(|(key, _)| key).collect::<Vec<_>>(), more)
    };

    assert_eq!(
        read("b", "d", 0),
        (vec![value("b"), value("c")], false),
        "the end is exclusive, and a limit of 0 is no limit"
    );
    assert_eq!(
        read("b", "", 2),
        (vec![value("b"), value("c")], true),
        "an empty end is open, and `d` is past the limit"
    );
    assert_eq!(
        read("b", "", 3),
        (vec![value("b"), value("c"), value("d")], false),
        "the limit is reached, but no key is left"
    );
    assert_eq!(read("c", "b", 0), (vec![], false), "a range that ends before its start is empty");
}

/// A snapshot written by an earlier version contains no revisions. A node that has applied the same
/// commands from its log must have the same state.
#[test]
fn commands_of_earlier_versions_leave_no_revisions() {
    let field = |text: &str| [&(text.len() as u32).to_le_bytes(), text.as_bytes()].concat();
    // The 24 zero bytes are the session, the sequence and the acknowledged sequence.
    let command = |kind, fields: &[&str]| {
        [vec![kind], vec![0; 24], fields.iter().flat_map(|text| field(text)).collect()].concat()
    };

    let mut store = Store::new(Bugs::NONE);
    execute(&mut store, Action::Write { key: value("new"), value: value("1") });
    let answers = [
        // Kind 1 writes, and 3 compares and sets. Kind 4 sets only an absent key, and 2 deletes.
        (command(1, &["a", "1"]), Answer::Done),
        (command(3, &["a", "1", "2"]), Answer::Swapped),
        (command(4, &["a", "3"]), Answer::Mismatch),
        (command(4, &["b", "3"]), Answer::Swapped),
        (command(2, &["b"]), Answer::Done),
    ];

    for (index, (command, answer)) in (2..).zip(answers) {
        assert_eq!(store.apply(index, &command).answer, answer);
    }
    assert_eq!(store.get(b"a"), Some(&StoredValue { value: value("2"), ..StoredValue::default() }));
    assert_eq!(store.get(b"b"), None);
    assert_eq!(
        store.changes(6, &all_keys()),
        Err(TooOld { oldest: 7 }),
        "a watch starts only after the last old command"
    );

    execute(&mut store, Action::Write { key: value("a"), value: value("4") });
    assert_eq!(
        store.get(b"a").map(|stored| (stored.created, stored.revision)),
        Some((0, 7)),
        "an old command created the key"
    );
    assert_eq!(watch(&mut store, 7, &all_keys()).len(), 1);
}

#[test]
fn with_the_bug_transaction_in_halves_a_reader_sees_half_of_it() {
    for bugs in [Bugs::NONE, Bug::TransactionInHalves.into()] {
        let mut store = Store::new(bugs);
        execute(&mut store, transaction(vec![], vec![set("a", "1"), set("b", "1")], vec![]));
        let second = bugs.is_empty().then(|| value("1"));
        assert_eq!(read_both(&store), (Some(value("1")), second));
        assert_eq!(triggered(&mut store, Bug::TransactionInHalves), usize::from(!bugs.is_empty()));

        execute(&mut store, write("later"));
        assert_eq!(read_both(&store), (Some(value("1")), Some(value("1"))));
    }
}

#[test]
fn with_the_bug_transaction_at_leader_a_condition_holds_that_no_longer_does() {
    for bugs in [Bugs::NONE, Bug::TransactionAtLeader.into()] {
        let mut store = Store::new(bugs);
        let is_new = Condition { key: value("a"), test: Test::Exists(false) };
        let decided = Some(store.satisfies(std::slice::from_ref(&is_new)));
        let both = ["1", "2"].map(|text| {
            let transaction = Transaction {
                conditions: vec![is_new.clone()],
                then: vec![set("a", text)],
                otherwise: Vec::new(),
            };
            execute(&mut store, Action::Transaction { transaction: Box::new(transaction), decided })
        });

        let succeeded = both.map(|answer| match answer {
            Answer::Transaction(result) => result.succeeded,
            other => panic!("{other:?}"),
        });
        assert_eq!(
            succeeded,
            [true, !bugs.is_empty()],
            "only with the bug does the second transaction succeed"
        );
        assert_eq!(triggered(&mut store, Bug::TransactionAtLeader), usize::from(!bugs.is_empty()));
    }
}
