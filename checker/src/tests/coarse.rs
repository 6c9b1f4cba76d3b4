//! Tests coarse clocks, where many calls *touch*: a process ends one call and starts the next at
//! the same timestamp.

use super::draw::{Draw, Family};
use super::generate::{Item, every};
use super::options;
use super::simulate::{Calls, simulate};
use crate::specs::counter::{self, Counter};
use crate::specs::queue::{self, Queue};
use crate::specs::register::{Op, Register, Ret};
use crate::tests::has_touching_calls;
use crate::tests::oracle::is_legal;
use crate::{Answer, Call, CheckResult, Limits, Options, Spec, Verdict, linearizable};
use std::collections::{HashMap, VecDeque};

/// Rounds all times down to a multiple of `tick`.
fn round<S: Spec>(calls: &mut [Call<S>], tick: u64) {
    for call in calls {
        call.start -= call.start % tick;
        if let Some(answer) = &mut call.answer {
            answer.end -= answer.end % tick;
        }
    }
}

/// Assigns the calls to as few processes as possible, so that many of them touch.
fn share_processes<S: Spec>(calls: &mut [Call<S>]) {
    let mut idle_since: Vec<u64> = Vec::new();
    for call in calls {
        let end = call.answer.as_ref().map_or(u64::MAX, |answer| answer.end);
        let idle = (0..idle_since.len()).filter(|process| idle_since[*process] <= call.start);
        let process = idle.max_by_key(|process| idle_since[*process]).unwrap_or_else(|| {
            idle_since.push(0);
            idle_since.len() - 1
        });
        idle_since[process] = end;
        call.process = process as u64;
    }
}

/// Compares the checker with brute-force search on every history of `size` operations that has
/// touching calls.
fn compare<S: Spec>(initial: &S, menu: &[Item<S>], size: usize) {
    let mut legal = 0;
    let mut illegal = 0;
    // Rounding makes many timings equal. For the same operations, each is checked only once.
    let mut items = Vec::new();
    let mut checked = HashMap::new();

    every::<S>(menu, size, |calls| {
        let item = |call: &Call<S>| (call.op.clone(), call.answer.clone().map(|answer| answer.ret));
        let present: Vec<Item<S>> = calls.iter().map(item).collect();
        if present != items {
            items = present;
            checked.clear();
        }

        for tick in [2, 3, 8] {
            let mut calls = calls.to_vec();
            round(&mut calls, tick);
            share_processes(&mut calls);
            if !has_touching_calls(&calls) {
                continue;
            }

            let times =
                |call: &Call<S>| (call.start, call.answer.as_ref().map(|answer| answer.end));
            let timing: Vec<(u64, Option<u64>)> = calls.iter().map(times).collect();
            let expected = *checked.entry(timing).or_insert_with(|| {
                let expected = is_legal(initial, &calls);
                let judgement = linearizable(initial, calls.clone(), &options());
                let verdict = if expected { Verdict::Valid } else { Verdict::Invalid };
                assert_eq!(judgement.ruling, verdict, "{calls:#?}");
                expected
            });
            *if expected { &mut legal } else { &mut illegal } += 1;
        }
    });

    println!("{size} operations with calls that touch: {legal} legal, {illegal} illegal");
    assert!(legal > 1_000 && illegal > 1_000, "both verdicts are common enough to be tested");
}

#[test]
fn all_small_histories_of_a_register() {
    let write = |value| (Op::Write(value), Some(Ret::Done));
    let read = |value| (Op::Read, Some(Ret::Value(value)));
    let cas = |ret| (Op::Cas(Some(1), 2), ret);
    let few = [write(1), write(2), read(Some(1)), read(Some(2)), cas(Some(Ret::Swapped))];
    compare(&Register(None::<u8>), &few, 4);
    let more = [read(None), cas(Some(Ret::Mismatch)), cas(None), (Op::Write(1), None)];
    compare(&Register(None::<u8>), &[&few[..], &more].concat(), 3);
}

#[test]
fn all_small_histories_of_a_queue() {
    let enqueue = |item| (queue::Op::Enqueue(item), Some(queue::Ret::Done));
    let dequeue = |item| (queue::Op::Dequeue, Some(queue::Ret::Item(item)));
    let menu = [enqueue(1), enqueue(2), dequeue(Some(1)), dequeue(Some(2)), dequeue(None)];
    compare(&Queue::<u8>(VecDeque::new()), &menu, 4);
}

#[test]
fn all_small_histories_of_a_counter() {
    let read = |value| (counter::Op::Read, Some(counter::Ret::Value(value)));
    let menu = [(counter::Op::Add(1), Some(counter::Ret::Done)), read(0), read(1), read(2)];
    compare(&Counter(0), &menu, 4);
}

const CLIENTS: u64 = 15;
const OPERATIONS: u64 = 4_000;
/// The approximate duration of a call.
const LENGTH: u64 = 3 * CLIENTS;

/// Generates a legal history of clients that are always busy.
fn busy<S: Spec>(initial: &S, operation: &dyn Fn(u64, &mut Draw) -> S::Op) -> Vec<Call<S>> {
    let family = Family::new(CLIENTS, OPERATIONS);
    let wrong = &|_: &S::Op, _: &mut Draw| unreachable!("no answer is wrong");
    simulate(initial, &Calls { operation, wrong }, family, &mut Draw::new(11))
}

/// Checks a history with a step limit that allows only a few passes over the calls.
fn judge<S: Spec>(initial: &S, calls: &[Call<S>]) -> CheckResult {
    let limits = Limits { steps: 100 * OPERATIONS, ..Limits::default() };
    linearizable(initial, calls.to_vec(), &Options { limits, ..options() })
}

/// Checks a legal history with increasingly coarse clocks. For each clock, also checks an illegal
/// variant in which two distant answers are swapped.
fn legal_until_answers_are_exchanged<S: Spec>(
    initial: &S,
    calls: &[Call<S>],
    has_value: impl Fn(&S::Ret) -> bool,
    most_operations: usize,
) {
    let with_value: Vec<usize> = (0..calls.len())
        .filter(|place| calls[*place].answer.as_ref().is_some_and(|answer| has_value(&answer.ret)))
        .collect();
    let chosen = with_value[with_value.len() / 3];
    let other = with_value[2 * with_value.len() / 3];

    let mut wrong = calls.to_vec();
    let ret = |place: usize| calls[place].answer.as_ref().map(|answer| answer.ret.clone());
    for (place, from) in [(chosen, other), (other, chosen)] {
        if let (Some(answer), Some(ret)) = (&mut wrong[place].answer, ret(from)) {
            answer.ret = ret;
        }
    }

    for tick in [1, LENGTH / 10, LENGTH, 20 * LENGTH] {
        let mut calls = calls.to_vec();
        round(&mut calls, tick);
        assert_eq!(has_touching_calls(&calls), tick > 1, "only rounded times make calls touch");
        let judgement = judge(initial, &calls);
        assert_eq!(judgement.ruling, Verdict::Valid, "tick {tick}: {judgement:?}");

        let mut wrong = wrong.clone();
        round(&mut wrong, tick);
        let judgement = judge(initial, &wrong);
        assert_eq!(judgement.ruling, Verdict::Invalid, "tick {tick}: {judgement:?}");
        let operations = judgement.violations[0].operations.len();
        assert!(operations <= most_operations, "tick {tick}: {operations} operations");
    }
}

#[test]
fn a_register_is_judged_as_fast_as_with_a_fine_clock() {
    let operation = |count, draw: &mut Draw| match draw.percent(50) {
        true => Op::Read,
        false => Op::Write(count),
    };
    let calls = busy(&Register(None), &operation);
    let has_value = |ret: &Ret<u64>| matches!(ret, Ret::Value(Some(_)));
    legal_until_answers_are_exchanged(&Register(None), &calls, has_value, 4);
}

/// Tests failed comparisons with repeated values. Only the search can decide these.
#[test]
fn compare_and_sets_are_judged_as_fast_as_with_a_fine_clock() {
    let operation = |_, draw: &mut Draw| match draw.below(3) {
        0 => Op::Read,
        1 => Op::Write(draw.below(5)),
        _ => Op::Cas(Some(draw.below(5)), draw.below(5)),
    };
    let calls = busy(&Register(None), &operation);
    for tick in [1, LENGTH / 10, LENGTH, 20 * LENGTH] {
        let mut calls = calls.clone();
        round(&mut calls, tick);
        let judgement = judge(&Register(None), &calls);
        assert_eq!(judgement.ruling, Verdict::Valid, "tick {tick}: {judgement:?}");
    }
}

#[test]
fn a_queue_is_judged_as_fast_as_with_a_fine_clock() {
    let operation = |count, draw: &mut Draw| match draw.percent(50) {
        true => queue::Op::Dequeue,
        false => queue::Op::Enqueue(count),
    };
    let calls = busy(&Queue(VecDeque::new()), &operation);
    let has_value = |ret: &queue::Ret<u64>| matches!(ret, queue::Ret::Item(Some(_)));
    legal_until_answers_are_exchanged(&Queue(VecDeque::new()), &calls, has_value, 4);
}

#[test]
fn a_counter_is_judged_as_fast_as_with_a_fine_clock() {
    let operation = |_, draw: &mut Draw| match draw.percent(50) {
        true => counter::Op::Read,
        false => counter::Op::Add(1),
    };
    let calls = busy(&Counter(0), &operation);
    let has_value = |ret: &counter::Ret| matches!(ret, counter::Ret::Value(_));
    // The counterexample contains all adds that the first of the two reads may have counted.
    legal_until_answers_are_exchanged(&Counter(0), &calls, has_value, OPERATIONS as usize);
}

/// Timestamps up to `u64::MAX` are supported.
#[test]
fn coordinates_may_reach_the_end_of_all_numbers() {
    let operation = |count, draw: &mut Draw| match draw.percent(50) {
        true => queue::Op::Dequeue,
        false => queue::Op::Enqueue(count),
    };
    let mut calls = busy(&Queue(VecDeque::new()), &operation);
    let ends = calls.iter().filter_map(|call| call.answer.as_ref());
    let last = ends.map(|answer| answer.end).max().expect("all are answered");
    for Call { start, answer, .. } in &mut calls {
        *start += u64::MAX - last;
        answer.iter_mut().for_each(|Answer { end, .. }| *end += u64::MAX - last);
    }

    let judgement = judge(&Queue(VecDeque::new()), &calls);
    assert_eq!(
        (judgement.ruling, judgement.algorithms["queue"]),
        (Verdict::Valid, 1),
        "the algorithm for queues decides the one key"
    );
}
