//! Single machines, for what the simulator's small clients never reach: limits and revisions.

use std::assert_matches;
use std::sync::Arc;

use super::{append, bytes, id, read, transaction};
use crate::kv::sessions::{ANSWERS_MAX, SESSIONS_MAX};
use crate::kv::{KeyRange, Operation, OperationResult, Transaction, TransactionResult, VALUE_MAX};
use crate::shard::coordinator::Coordinator;
use crate::shard::duties::follow_up;
use crate::shard::finished::{Finished, REMEMBERED_MAX};
use crate::shard::protocol::{Refusal, Request, Response};
use crate::shard::seeded_bugs::SeededBugs;
use crate::shard::{Machine, SessionTag, ShardMap};

/// The groups of a cluster, each as one machine. It begins with two shards, which meet at `na`.
struct Groups {
    map: ShardMap,
    machines: Vec<Machine>,
    attempts: u64,
}

impl Groups {
    fn new() -> Groups {
        let map = ShardMap::founding(2, &[1].into());
        let machines = (1..=3).map(|group| Machine::new(map.first_range(group))).collect();
        Groups { map, machines, attempts: 0 }
    }

    fn call(&mut self, request: &Request) -> Result<Response, Refusal> {
        let group = request.addressee(&self.map).unwrap().group;
        self.machines[group as usize - 1].execute(request, &mut SeededBugs::default())
    }

    /// Runs a chain of requests, and returns its length.
    fn chain(&mut self, first: Request) -> usize {
        let next = |request: &Request| follow_up(request, self.call(request).unwrap());
        std::iter::successors(Some(first), next).count()
    }

    fn run(&mut self, session: u64, sequence: u64, transaction: Transaction) -> Response {
        self.attempts += 1;
        let tag = SessionTag { session, sequence, acknowledged: 0 };
        let mut coordinator = Coordinator::new(id(self.attempts), tag, transaction);
        loop {
            let request = coordinator.request(&self.map).0.clone();
            if let Some((response, mut rest)) = coordinator.advance(self.call(&request).unwrap()) {
                rest.extend(self.machines.iter().flat_map(Machine::deliveries).map(|duty| duty.1));
                for request in rest {
                    self.chain(request);
                }
                return response;
            }
        }
    }

    fn result(&mut self, transaction: Transaction) -> Arc<TransactionResult> {
        let Response::Executed(Some(result)) = self.run(0, 0, transaction) else {
            panic!("it fails")
        };
        result
    }
}

#[test]
fn a_transaction_has_one_revision_above_those_of_all_its_shards() {
    let mut groups = Groups::new();
    (0..5).for_each(|_| drop(groups.result(transaction([append("a", "x")]))));
    let written = groups.result(transaction([append("a", "y"), append("z", "y"), read("a")]));
    assert_eq!(written.revision, 6, "the shard of `a` was at revision 5");

    let later = groups.result(transaction([read("a"), read("z")]));
    let revisions = written.results[2..].iter().chain(&later.results).map(|result| match result {
        OperationResult::Value(Some(stored)) => (stored.created, stored.revision),
        other => panic!("{other:?}"),
    });
    assert_eq!(
        revisions.collect::<Vec<_>>(),
        [(1, 6), (1, 6), (6, 6)],
        "`a` dates from revision 1, and `z` from revision 6"
    );
}

#[test]
fn a_value_or_a_result_that_is_too_large_aborts_in_all_shards() {
    let mut groups = Groups::new();
    for key in ["a", "z"] {
        groups.result(transaction([append(key, &"x".repeat(VALUE_MAX))]));
    }

    // The value of `a` would be too large, then that of `z`, and then the result of the reads.
    for operations in [
        vec![append("a", "x"), append("y", "x")],
        vec![append("b", "x"), append("z", "x")],
        vec![append("b", "x"), append("y", "x"), read("a"), read("a"), read("z"), read("z")],
    ] {
        assert_eq!(groups.run(0, 0, transaction(operations)), Response::Executed(None));
        assert_eq!(
            [0, 1].map(|place| groups.machines[place].counts()),
            [[1, 0, 0]; 2],
            "each shard has only its first key, no lock and no decision"
        );
    }
}

#[test]
fn the_answer_to_a_read_is_never_stored() {
    let mut groups = Groups::new();
    for _ in 0..2 {
        let response = groups.run(7, 1, transaction([read("a"), read("z")]));
        assert_matches!(response, Response::Executed(Some(_)));
    }
}

#[test]
fn a_session_that_was_evicted_is_not_mistaken_for_a_new_one() {
    let mut groups = Groups::new();
    let mut run = |session, sequence| {
        groups.run(session, sequence, transaction([Operation::Delete(bytes("a"))]))
    };

    (1..=SESSIONS_MAX as u64 + 1).for_each(|session| drop(run(session, 1)));
    assert_eq!(run(1, 1), Response::SessionExpired, "session 1 is the oldest, so it was evicted");
    assert_matches!(run(2, 1), Response::Replayed(Some(_)), "session 2 is still known");

    (2..=ANSWERS_MAX as u64 + 1).for_each(|sequence| drop(run(2, sequence)));
    assert_eq!(run(2, 1), Response::SessionStale, "the oldest answer was dropped");
    assert_matches!(run(2, 2), Response::Replayed(Some(_)));
}

#[test]
fn a_transaction_stays_finished_when_it_is_no_longer_remembered_singly() {
    let mut finished = Finished::default();
    let last = 2 * (REMEMBERED_MAX as u64 + 10);
    (2..=last).step_by(2).for_each(|number| finished.insert(id(number)));
    assert!((2..=last).step_by(2).all(|number| finished.contains(id(number))));
    assert!(
        finished.contains(id(1)) && !finished.contains(id(last - 1)),
        "an old ID counts as finished, but a recent one only if it was inserted"
    );
}

#[test]
fn a_large_range_is_handed_over_and_deleted_in_many_steps() {
    let mut groups = Groups::new();
    groups.result(transaction((0..3000).map(|n| append(&format!("c{n}"), "x"))));
    groups.run(7, 1, transaction([append("b", "x"), append("d", "x")]));
    groups.map = groups.map.split(bytes("c"), vec![], &[1].into()).unwrap();

    // The first chain of requests copies the range, and the second one deletes it from the source.
    for least in [100, 3] {
        let (_, first) = groups.map.handover.as_ref().unwrap().duty(4096);
        assert!(groups.chain(first) >= least);
        groups.map = groups.map.switched().unwrap_or_else(|| groups.map.cleared());
    }

    assert_eq!(
        [0, 2].map(|place| groups.machines[place].counts()[0]),
        [1, 3001],
        "only `b` stays, and `d` moves with the 3000 other keys"
    );
    assert_eq!(groups.machines[2].range, Some(KeyRange { start: bytes("c"), end: bytes("na") }));

    let retry = groups.run(7, 1, transaction([append("b", "x"), append("d", "x")]));
    assert_matches!(retry, Response::Replayed(Some(_)));
}
