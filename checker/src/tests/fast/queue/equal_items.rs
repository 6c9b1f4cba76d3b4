//! Tests queues with duplicate items. Covers large histories, and small ones that are decidable
//! even though dequeues cannot be matched to enqueues.

use super::{EMPTY, Plain, call, dequeue, enqueue, lost, proof};
use crate::specs::queue::{Op, Queue, Ret};
use crate::tests::draw::Draw;
use crate::tests::fast::find;
use crate::tests::options;
use crate::tests::replay::assert_order;
use crate::{Answer, Call, Finding, Limits, Options, SequentialSpec, linearizable};
use std::assert_matches;
use std::collections::VecDeque;

fn drain(start: u64, end: u64, items: &[u64]) -> Call<Plain> {
    call(start, start, end, Op::Drain, Some(Ret::Items(items.to_vec())))
}

/// Asserts that a history is legal if the queue initially contains these items. Also checks the
/// legal order.
fn assert_legal(initial: &[u64], calls: &[Call<Plain>]) {
    let initial = Queue(VecDeque::from(initial.to_vec()));
    match find(&initial, calls) {
        Finding::Legal { order, .. } => assert_order(&initial, calls, &order),
        found => panic!("{found:?}: {calls:#?}"),
    }
}

/// The items 1, 2 and 1 were enqueued in this order. Two dequeues of 1 are legal only if the item 2
/// was dequeued in between.
#[test]
fn an_item_between_two_equal_ones_is_not_overtaken() {
    let mut calls = vec![enqueue(0, 1, 1), enqueue(2, 3, 2), enqueue(4, 5, 1)];
    calls.extend([dequeue(6, 7, Some(1)), dequeue(8, 9, Some(1))]);
    assert_eq!(proof(&calls), [0, 1, 2, 3, 4]);
    // A dequeue of unknown outcome can have taken the item 2 if it started in time.
    assert_legal(&[], &[&calls[..], &[lost(9, Op::Dequeue)]].concat());
    assert_eq!(
        proof(&[&calls[..], &[lost(10, Op::Dequeue)]].concat()),
        [0, 1, 2, 3, 4],
        "this dequeue starts too late"
    );
}

#[test]
fn no_more_comes_out_than_was_put_in() {
    let mut calls = vec![enqueue(0, 1, 1), enqueue(2, 3, 1), enqueue(4, 5, 2)];
    calls.extend([6, 8, 10].map(|start| dequeue(start, start + 1, Some(1))));
    assert_eq!(proof(&calls), [0, 1, 3, 4, 5], "1 went in twice, and came out three times");
    assert_eq!(
        proof(&[enqueue(0, 1, 1), enqueue(2, 3, 1), dequeue(4, 5, Some(7))]),
        [2],
        "7 was never enqueued"
    );
}

#[test]
fn the_queue_is_not_empty_while_one_of_two_equal_items_is_in_it() {
    let calls = [enqueue(0, 1, 1), enqueue(2, 3, 1), dequeue(4, 9, Some(1)), dequeue(5, 6, None)];
    assert_eq!(proof(&calls), [0, 1, 2, 3], "one dequeue cannot have taken both items");
    assert_legal(&[], &[&calls[1..]].concat());
}

#[test]
fn a_queue_may_hold_items_at_first() {
    assert_legal(&[1, 2], &[dequeue(0, 1, Some(1)), enqueue(2, 3, 1), dequeue(4, 5, Some(2))]);
    let initial = Queue(VecDeque::from([1, 2]));
    let found = find(&initial, &[dequeue(0, 1, Some(2)), dequeue(2, 3, Some(1))]);
    assert_matches!(found, Finding::Illegal { ref calls, .. } if *calls == [0]);
}

#[test]
fn a_drain_answers_all_items_in_their_order() {
    let two = [enqueue(0, 1, 1), enqueue(2, 3, 2)];
    let with = |more: &[Call<Plain>]| [&two[..], more].concat();
    assert_legal(&[], &with(&[drain(4, 5, &[1, 2]), drain(6, 7, &[])]));
    assert_eq!(proof(&with(&[drain(4, 5, &[2, 1])])), [0, 1, 2], "the items are swapped");
    assert_eq!(proof(&with(&[drain(4, 5, &[1])])), [0, 1, 2], "2 was lost");
    assert_legal(&[], &with(&[lost(4, Op::Drain), drain(6, 7, &[])]));
    assert_legal(&[], &with(&[lost(4, Op::Dequeue), drain(6, 7, &[2])]));
    // The item 3 was enqueued while the drain was open, but after the drain took effect.
    assert_legal(&[], &with(&[drain(4, 9, &[1, 2]), enqueue(5, 6, 3), dequeue(10, 11, Some(3))]));
}

/// Item 2 could also have been first, but then item 1 would leave in the middle of the drain.
#[test]
fn an_item_that_a_drain_did_not_find_was_taken_before_the_drain() {
    let calls = [enqueue(0, 2, 1), enqueue(1, 3, 2), lost(4, Op::Dequeue), drain(6, 7, &[2])];
    assert_legal(&[], &calls);
}

#[test]
fn of_two_overlapping_drains_the_later_one_may_take_the_items() {
    assert_legal(&[], &[enqueue(0, 1, 1), drain(2, 9, &[]), drain(4, 5, &[1])]);
}

/// The parameters of a large history.
#[derive(Clone, Copy)]
struct Large {
    clients: usize,
    operations: u64,
    /// The number of different items.
    items: u64,
    unknown_percent: u64,
}

/// Generates a legal history of busy clients. Each call takes effect at some moment between its
/// start and its end. Half of the calls of unknown outcome never take effect.
fn large(of: Large, seed: u64) -> Vec<Call<Plain>> {
    let draw = &mut Draw::new(seed);
    let mut free: Vec<u64> = (0..of.clients as u64).collect();
    let mut moments = Vec::new();
    let mut calls = Vec::new();

    for index in 0..of.operations {
        let next = (0..of.clients).min_by_key(|client| free[*client]).expect("there are clients");
        let start = free[next] + 1;
        // Most calls are short, and some are long.
        let length = 1 + draw.below(60) + if draw.percent(10) { draw.below(300) } else { 0 };
        free[next] = start + length;
        let happens = !draw.percent(of.unknown_percent);
        if happens || draw.percent(50) {
            moments.push((start + draw.below(length + 1), index as usize));
        }

        let op = match draw.percent(51) {
            true => Op::Enqueue(draw.below(of.items)),
            false => Op::Dequeue,
        };
        let answer = happens.then_some(Answer { end: start + length, ret: Ret::Done });
        calls.push(Call { index, process: index, start, op, answer });
    }

    moments.sort_unstable();
    let mut queue = EMPTY;
    for (_, place) in moments {
        let ret = queue.invoke(&calls[place].op);
        calls[place].answer.iter_mut().for_each(|answer| answer.ret = ret.clone());
    }
    calls
}

#[test]
fn large_legal_histories_are_decided() {
    let clients = |clients, operations| [2, 10, 1_000].map(|items| (clients, operations, items));
    for (clients, operations, items) in [clients(100, 3_000), clients(10, 20_000)].concat() {
        for unknown_percent in [0, 5] {
            let calls = large(Large { clients, operations, items, unknown_percent }, 1);
            let found = find(&EMPTY, &calls);
            let Finding::Legal { order, .. } = found else {
                panic!("{clients} clients, {items} items, {unknown_percent} %: {found:?}")
            };
            if operations < 5_000 {
                assert_order(&EMPTY, &calls, &order);
            }
        }
    }
}

/// Swaps the answers of two dequeues that are several hundred dequeues apart.
#[test]
fn a_planted_wrong_answer_is_found() {
    for (seed, items) in [(1, 100), (2, 1_000)] {
        let of = Large { clients: 100, operations: 5_000, items, unknown_percent: 0 };
        let mut calls = large(of, seed);

        let is_taken = |place: &usize| {
            let answer = calls[*place].answer.as_ref();
            matches!(answer.map(|answer| &answer.ret), Some(Ret::Item(Some(_))))
        };
        let taken: Vec<usize> = (0..calls.len()).filter(is_taken).collect();
        let middle = taken[taken.len() / 2];
        let other = taken[taken.len() / 2 + 500];

        let ret = |place: usize| calls[place].answer.as_ref().map(|answer| answer.ret.clone());
        let (first, second) = (ret(middle), ret(other));
        assert_ne!(first, second, "nothing would be wrong");
        for (place, ret) in [(middle, second), (other, first)] {
            let answer = calls[place].answer.as_mut().expect("it was answered");
            answer.ret = ret.expect("it was answered");
        }

        assert!(proof(&calls).len() < 500, "the proof is a small part of the 5,000 calls");
    }
}

/// If a check ends early, it reports why the faster algorithm declined.
#[test]
fn an_undecided_queue_says_why_it_was_searched() {
    let of = Large { clients: 50, operations: 3_000, items: 5, unknown_percent: 0 };
    let limits = Limits { steps: 50_000, ..Limits::default() };
    let judgement = linearizable(&EMPTY, large(of, 1), &Options { limits, ..options() });
    let declined = judgement.unknown[0].declined.expect("there is a reason");
    assert!(declined.contains("equal items"), "{declined}");
}
