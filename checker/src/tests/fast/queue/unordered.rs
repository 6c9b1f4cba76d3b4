//! Tests the algorithm for unordered queues on small examples and large histories.

use crate::specs::unordered_queue::{Op, Ret, UnorderedQueue};
use crate::tests::draw::Draw;
use crate::tests::fast::{assert_heeds_budget, call, find};
use crate::tests::options;
use crate::tests::replay::assert_order;
use crate::{Answer, Call, Finding, Spec, Verdict, linearizable};

type Plain = UnorderedQueue<u64>;

fn enqueue(start: u64, item: u64) -> Call<Plain> {
    call(start, start + 1, Op::Enqueue(item), Ret::Done)
}

fn dequeue(start: u64, item: impl Into<Option<u64>>) -> Call<Plain> {
    call(start, start + 1, Op::Dequeue, Ret::Item(item.into()))
}

fn drain(start: u64, items: &[u64]) -> Call<Plain> {
    call(start, start + 1, Op::Drain, Ret::Items(items.to_vec()))
}

fn last_drain(start: u64, items: &[u64]) -> Call<Plain> {
    call(start, start + 1, Op::LastDrain, Ret::Items(items.to_vec()))
}

fn unknown(start: u64, op: Op<u64>) -> Call<Plain> {
    Call { index: start, process: start, start, op, answer: None }
}

/// Asserts that a history is legal. Also checks the legal order.
fn assert_legal(calls: &[Call<Plain>]) {
    let initial = Plain::new([]);
    match find(&initial, calls) {
        Finding::Legal { order, .. } => assert_order(&initial, calls, &order),
        found => panic!("{found:?}: {calls:#?}"),
    }
}

/// Returns the counterexample that the algorithm reports.
fn proof(calls: &[Call<Plain>]) -> Vec<u32> {
    match find(&Plain::new([]), calls) {
        Finding::Illegal { calls, .. } => calls,
        found => panic!("{found:?}"),
    }
}

#[test]
fn items_come_out_in_any_order() {
    assert_legal(&[enqueue(0, 1), enqueue(2, 2), dequeue(4, 2), dequeue(6, 1)]);
}

#[test]
fn a_dequeue_may_find_nothing_while_an_item_is_hidden() {
    assert_legal(&[enqueue(0, 1), dequeue(2, None), dequeue(4, 1)]);
}

#[test]
fn an_item_comes_out_at_most_once() {
    // A proof lists the positions of its calls. The enqueue of item 2 is not needed.
    assert_eq!(proof(&[enqueue(0, 1), enqueue(2, 2), dequeue(4, 1), dequeue(6, 1)]), [0, 2, 3]);
    assert_eq!(proof(&[enqueue(0, 1), dequeue(2, 1), drain(4, &[1])]), [0, 1, 2]);
    // An item that was enqueued twice may come out twice.
    assert_legal(&[enqueue(0, 1), enqueue(2, 1), dequeue(4, 1), dequeue(6, 1)]);
}

#[test]
fn nothing_comes_out_that_was_not_put_in_by_then() {
    assert_eq!(proof(&[enqueue(0, 1), dequeue(2, 7)]), [1], "7 was never enqueued");
    assert_eq!(proof(&[dequeue(0, 1), enqueue(2, 1)]), [0], "enqueued too late");
    assert_legal(&[dequeue(0, 1), enqueue(1, 1)]);
}

#[test]
fn a_last_drain_shows_what_was_lost() {
    let calls = [enqueue(0, 1), enqueue(2, 2), enqueue(4, 3), dequeue(6, 1)];
    assert_legal(&calls);
    let with = |more: &[Call<Plain>]| [&calls[..], more].concat();
    assert_legal(&with(&[drain(8, &[2])]));
    assert_legal(&with(&[last_drain(8, &[2, 3])]));
    assert_eq!(proof(&with(&[last_drain(8, &[2])])), [1, 2, 4], "3 was lost");
    // An earlier drain took the item 3.
    assert_legal(&with(&[drain(8, &[3]), last_drain(9, &[2])]));
}

#[test]
fn calls_of_unknown_outcome_may_have_taken_items() {
    let calls = [enqueue(0, 1), enqueue(2, 2), unknown(4, Op::Dequeue)];
    let with = |more: &[Call<Plain>]| [&calls[..], more].concat();
    assert_legal(&with(&[last_drain(6, &[2])]));
    assert_eq!(
        proof(&with(&[last_drain(6, &[])])),
        [0, 1, 2, 3],
        "one unknown dequeue cannot have taken both items"
    );
    assert_legal(&with(&[unknown(5, Op::Drain), last_drain(6, &[])]));
}

#[test]
fn an_enqueue_of_unknown_outcome_need_not_have_happened() {
    assert_legal(&[unknown(0, Op::Enqueue(1)), last_drain(2, &[])]);
    assert_legal(&[unknown(0, Op::Enqueue(1)), last_drain(2, &[1])]);
    // The dequeue ended before the second enqueue started, so it took the first item.
    let calls = [unknown(0, Op::Enqueue(1)), dequeue(2, 1), enqueue(4, 1), last_drain(6, &[])];
    assert_eq!(proof(&calls), [0, 1, 2, 3]);
}

/// Generates a history of a queue with many clients. Dequeues take random items. Each call takes
/// effect between its start and its end, and some outcomes are unknown. A last drain takes the
/// remaining items.
fn history(seed: u64, clients: u64, operations: usize, items: Option<u64>) -> Vec<Call<Plain>> {
    let draw = &mut Draw::new(seed);
    let mut calls: Vec<Call<Plain>> = Vec::with_capacity(operations + 1);
    let mut free: Vec<u64> = vec![0; clients as usize];
    let mut moments = Vec::with_capacity(operations);

    for place in 0..operations {
        let client = draw.below(clients) as usize;
        let start = free[client] + 1;
        let moment = start + draw.below(50);
        let end = start + 50 + draw.below(50);
        free[client] = end;
        let op = match draw.percent(50) {
            true => Op::Enqueue(items.map_or(place as u64, |items| draw.below(items))),
            false => Op::Dequeue,
        };
        moments.push((moment, place));
        let answer = (!draw.percent(5)).then_some(Answer { end, ret: Ret::Done });
        calls.push(Call { index: place as u64, process: place as u64, start, op, answer });
    }

    moments.sort_unstable();
    let mut queue: Vec<u64> = Vec::new();
    for (_, place) in moments {
        let call = &mut calls[place];
        if call.answer.is_none() && draw.percent(50) {
            continue;
        }
        match &call.op {
            Op::Enqueue(item) => queue.push(*item),
            _ => {
                let at = draw.below(queue.len().max(1) as u64) as usize;
                let item = (!queue.is_empty()).then(|| queue.swap_remove(at));
                call.answer.iter_mut().for_each(|answer| answer.ret = Ret::Item(item));
            }
        }
    }

    let end = free.into_iter().max().unwrap_or(0);
    let mut last = last_drain(end + 1, &queue);
    last.index = operations as u64;
    calls.push(last);
    crate::tests::sort_calls(&mut calls);
    calls
}

#[test]
fn large_histories_are_decided() {
    for (seed, items) in [(1, None), (2, Some(5)), (3, Some(1_000))] {
        let calls = history(seed, 100, 20_000, items);
        let initial = Plain::new([]);
        let Finding::Legal { order, .. } = find(&initial, &calls) else { panic!("seed {seed}") };
        assert!(order.len() > 19_000, "only calls of unknown outcome, about 5 %, may be left out");
        assert_heeds_budget(&initial, &calls);
    }
}

/// Corrupts the last non-empty dequeue to return an item that was never enqueued.
#[test]
fn a_planted_wrong_answer_is_found() {
    for seed in 0..10 {
        let mut calls = history(seed, 100, 5_000, (seed % 2 == 0).then_some(20));
        let mut known = calls.clone();
        known.retain(|call| call.answer.is_some());
        let answered = |call: &Call<Plain>| match &call.answer.as_ref().map(|is| &is.ret) {
            Some(Ret::Item(item)) => *item,
            _ => None,
        };
        let place = calls.iter().rposition(|call| answered(call).is_some()).expect("one was taken");
        calls[place].answer.as_mut().expect("it has one").ret = Ret::Item(Some(999_999));
        let judgement = linearizable(&Plain::new([]), calls, &options());
        assert_eq!(judgement.ruling, Verdict::Invalid, "seed {seed}");
        assert!(judgement.violations[0].operations.len() < 3, "{judgement:?}");
    }
}

#[test]
fn calls_and_states_have_words() {
    assert_eq!(Plain::describe(&Op::Dequeue, Some(&Ret::Item(None))), "dequeue → null");
    assert_eq!(
        Plain::describe(&Op::LastDrain, Some(&Ret::Items(vec![1, 2]))),
        "last drain → [1, 2]"
    );
    assert_eq!(Plain::new([2, 1, 1]).describe_state(), "{1, 1, 2}");
}
