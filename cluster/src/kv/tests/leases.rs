//! Leases, lease timers and locks.

use super::*;

const SECOND: u64 = 1_000_000;

fn acquire(lease: u64) -> Action {
    Action::AcquireLock { name: value("lock"), value: value("me"), lease }
}

fn release(token: u64) -> Action {
    Action::ReleaseLock { name: value("lock"), token }
}

/// Grants leases 1 and 2 for a second each.
fn with_leases(bugs: Bugs) -> Store {
    let mut store = Store::new(bugs);
    for lease in 1..=2 {
        let answer = execute(&mut store, Action::GrantLease { ttl_ms: 1000 });
        assert_eq!(answer, Answer::Leased { lease, ttl_ms: 1000 });
    }
    store
}

/// Ends the leases that have expired, as a leader does.
fn end_due(store: &mut Store, timers: &mut LeaseTimers, now: u64) -> usize {
    timers.update(store, now);
    let due = timers.take_due(now);
    let count = due.len();
    for (lease, renewed) in due {
        execute(store, Action::EndLease { lease, renewed });
    }
    count
}

#[test]
fn a_lease_takes_its_keys_with_it() {
    let mut store = with_leases(Bugs::NONE);
    for (key, lease) in [("a", 1), ("b", 1), ("c", 1), ("d", 2)] {
        execute(&mut store, Action::WriteWithLease { key: value(key), value: value("1"), lease });
    }
    execute(&mut store, Action::Write { key: value("b"), value: value("kept") });
    execute(&mut store, Action::WriteWithLease { key: value("c"), value: value("1"), lease: 2 });

    let from = store.applied() + 1;
    execute(&mut store, Action::RevokeLease { lease: 1 });
    let keys: Vec<&Bytes> = store.iter().map(|(key, _)| key).collect();
    assert_eq!(keys, ["b", "c", "d"], "later writes took `b` and `c` off lease 1");
    let deleted = Change { revision: from, key: value("a"), value: None };
    assert_eq!(watch(&mut store, from, &all_keys()), [deleted]);

    let late = Action::WriteWithLease { key: value("a"), value: value("1"), lease: 1 };
    assert_eq!(execute(&mut store, late), Answer::LeaseNotFound);
    assert_eq!(execute(&mut store, Action::RenewLease { lease: 1 }), Answer::LeaseNotFound);
}

/// A client counts the time to live from when it sent its retry, so the retry must renew the lease
/// again.
#[test]
fn a_retried_renewal_renews_the_lease_again() {
    let mut store = with_leases(Bugs::NONE);
    let mut timers = LeaseTimers::default();
    let session = match execute(&mut store, Action::OpenSession) {
        Answer::Opened(session) => session,
        other => panic!("{other:?}"),
    };
    let renew = |store: &mut Store| {
        let action = Action::RenewLease { lease: 1 };
        let command = Command { session, sequence: 1, acknowledged: 0, action };
        store.apply(store.applied() + 1, &command.encode())
    };
    timers.update(&mut store, 0);
    let leased = Answer::Leased { lease: 1, ttl_ms: 1000 };
    assert_eq!(renew(&mut store), Applied { answer: leased.clone(), replayed: false });
    timers.update(&mut store, SECOND * 9 / 10);
    assert_eq!(renew(&mut store), Applied { answer: leased, replayed: true });
    assert_eq!(end_due(&mut store, &mut timers, SECOND * 195 / 100), 1, "only the other lease");
    execute(&mut store, Action::RevokeLease { lease: 1 });
    assert_eq!(renew(&mut store).answer, Answer::LeaseNotFound);
}

#[test]
fn a_lease_ends_when_it_was_not_renewed_for_its_time() {
    let mut store = with_leases(Bugs::NONE);
    let mut timers = LeaseTimers::default();
    assert_eq!(timers.next(), None, "no timer runs before the first update");
    assert_eq!(end_due(&mut store, &mut timers, 0), 0);

    execute(&mut store, Action::RenewLease { lease: 1 });
    assert_eq!(end_due(&mut store, &mut timers, SECOND / 2), 0);
    assert_eq!(end_due(&mut store, &mut timers, SECOND - 1), 0, "lease 2 has one microsecond left");

    assert_eq!(
        (end_due(&mut store, &mut timers, SECOND), store.lease_count()),
        (1, 1),
        "lease 2 ends, and the renewed lease stays"
    );
    assert_eq!(timers.next(), Some(SECOND * 3 / 2), "the renewal was seen after half a second");
    assert_eq!(
        (end_due(&mut store, &mut timers, SECOND * 3 / 2), store.lease_count()),
        (1, 0),
        "lease 1 ends too"
    );
}

#[test]
fn a_renewal_that_the_leader_had_not_seen_saves_the_lease() {
    let mut store = with_leases(Bugs::NONE);
    let mut timers = LeaseTimers::default();
    timers.update(&mut store, 0);
    let due = timers.take_due(SECOND);
    // Each pair is a lease and the index of the entry that last granted or renewed it.
    assert_eq!(due, [(1, 1), (2, 2)]);

    execute(&mut store, Action::RenewLease { lease: 1 });
    for (lease, renewed) in due {
        execute(&mut store, Action::EndLease { lease, renewed });
    }

    // A token is the index of its entry: two grants, a renewal and two expiries come first.
    assert_eq!(
        execute(&mut store, acquire(1)),
        Answer::Acquired(6),
        "the renewed lease still exists"
    );
    assert_eq!(execute(&mut store, acquire(2)), Answer::LeaseNotFound);
}

#[test]
fn with_the_bug_expiry_ignores_renewal_a_renewed_lease_ends() {
    let mut store = with_leases(Bugs::NONE.with_layer(LayerBug::ExpiryIgnoresRenewal));
    let action = Action::EndLease { lease: 1, renewed: 1 };
    let command = Command { session: 0, sequence: 0, acknowledged: 0, action };
    let expiry = Entry { term: 1, index: 4, payload: Payload::Command(command.encode()) };

    assert_eq!(store.is_outdated_expiry(&expiry), Some(false), "the lease was not renewed yet");
    execute(&mut store, Action::RenewLease { lease: 1 });
    assert_eq!(store.is_outdated_expiry(&expiry), Some(true), "the expiry names an older renewal");
    store.apply_entry(&expiry);
    assert_eq!(execute(&mut store, acquire(1)), Answer::LeaseNotFound);
}

#[test]
fn a_new_leader_measures_the_whole_time_anew_unless_a_bug_ends_all_leases() {
    for bugs in [Bugs::NONE, Bug::LeaseEndsAtElection.into()] {
        let mut store = with_leases(bugs);
        let mut timers = LeaseTimers::default();
        let ended = end_due(&mut store, &mut timers, 5 * SECOND);
        assert_eq!(ended, if bugs.is_empty() { 0 } else { 2 }, "only the bug ends the two leases");
        let marks = triggered(&mut store, Bug::LeaseEndsAtElection);
        assert_eq!(marks, usize::from(!bugs.is_empty()));
        timers.stop();
        assert_eq!(timers.next(), None);
    }
}

#[test]
fn the_end_of_a_lease_is_proposed_again_if_nothing_came_of_it() {
    let mut store = with_leases(Bugs::NONE);
    let mut timers = LeaseTimers::default();
    timers.update(&mut store, 0);
    assert_eq!(timers.take_due(SECOND).len(), 2, "both leases have expired");
    assert_eq!(timers.take_due(SECOND + 1).len(), 0, "their ends were just proposed");
    assert_eq!(timers.take_due(2 * SECOND).len(), 2, "neither end was applied");
}

#[test]
fn one_client_holds_a_lock_and_the_next_one_gets_a_greater_token() {
    let mut store = with_leases(Bugs::NONE);
    assert_eq!(execute(&mut store, acquire(0)), Answer::LeaseNotFound, "0 is no lease");
    assert_eq!(
        execute(&mut store, acquire(2)),
        Answer::Acquired(4),
        "the token is the index of the entry"
    );
    assert_eq!(execute(&mut store, acquire(1)), Answer::Held(4));
    assert_eq!(execute(&mut store, release(3)), Answer::Held(4), "a wrong token releases nothing");
    assert_eq!(execute(&mut store, release(4)), Answer::Released);
    assert_eq!(execute(&mut store, release(4)), Answer::Held(0), "0 means that the lock is free");
    assert_eq!(execute(&mut store, acquire(1)), Answer::Acquired(9));
    execute(&mut store, Action::RevokeLease { lease: 1 });
    assert_eq!(
        execute(&mut store, acquire(2)),
        Answer::Acquired(11),
        "the lock ended with its lease"
    );
}

#[test]
fn a_write_guarded_by_an_old_token_does_nothing() {
    let mut store = with_leases(Bugs::NONE);
    let write = |store: &mut Store, token, text| {
        let is_held = Condition { key: value("lock"), test: Test::Created(token) };
        match execute(store, transaction(vec![is_held], vec![set("data", text)], vec![])) {
            Answer::Transaction(result) => result.succeeded,
            other => panic!("{other:?}"),
        }
    };

    // A token is the index of its entry. The grants are entries 1 and 2, so this token is 3.
    execute(&mut store, acquire(1));
    assert!(write(&mut store, 3, "first"));

    execute(&mut store, Action::RevokeLease { lease: 1 });
    assert!(!write(&mut store, 3, "late"), "the lock ended with its lease");

    assert_eq!(execute(&mut store, acquire(2)), Answer::Acquired(7));
    assert!(!write(&mut store, 3, "late") && write(&mut store, 7, "second"));
    assert_eq!(store.read(b"data"), Some(value("second")));
}

#[test]
fn with_the_bug_release_ignores_token_a_lock_is_granted_twice() {
    for bugs in [Bugs::NONE, Bug::ReleaseIgnoresToken.into()] {
        let mut store = with_leases(bugs);
        execute(&mut store, acquire(1));
        let released = execute(&mut store, release(1));
        let second = execute(&mut store, acquire(2));

        let expected = if bugs.is_empty() {
            (Answer::Held(3), Answer::Held(3))
        } else {
            (Answer::Released, Answer::Acquired(5))
        };
        assert_eq!((released, second), expected);
        assert_eq!(triggered(&mut store, Bug::ReleaseIgnoresToken), usize::from(!bugs.is_empty()));
    }
}

#[test]
fn with_the_bug_token_from_lease_the_next_holder_gets_a_smaller_token() {
    let mut store = with_leases(Bug::TokenFromLease.into());
    // With the bug, the token is the ID of the lease instead of the index of the entry.
    assert_eq!(execute(&mut store, acquire(2)), Answer::Acquired(2));
    assert_eq!(execute(&mut store, release(2)), Answer::Released);
    assert_eq!(execute(&mut store, acquire(1)), Answer::Acquired(1));
    assert_eq!(triggered(&mut store, Bug::TokenFromLease), 2, "both grants have triggered the bug");
}

#[test]
fn with_the_bug_snapshot_detaches_leases_a_restored_lock_outlives_its_lease() {
    for bugs in [Bugs::NONE, Bug::SnapshotDetachesLeases.into()] {
        let mut store = with_leases(bugs);
        execute(&mut store, acquire(1));
        let mut restored = Store::import(bugs, store.export().map(Ok)).unwrap();
        execute(&mut restored, Action::RevokeLease { lease: 1 });
        assert_eq!(
            restored.read(b"lock").is_none(),
            bugs.is_empty(),
            "only with the bug does the lock remain"
        );
    }
}
