//! Tests stacks whose answers are plausible one by one, so that the order of the items decides.

use super::{VerdictCounts, assert_heeds_budget, call, find};
use crate::specs::stack::{Op, Ret, Stack};
use crate::tests::draw::{Draw, Family};
use crate::tests::replay::assert_order;
use crate::tests::simulate::{Calls, simulate};
use crate::tests::sort_calls;
use crate::{Call, Finding};
use std::assert_matches;

const EMPTY: Stack<u64> = Stack(Vec::new());

#[test]
fn random_timings_of_four_items() {
    let mut tally = VerdictCounts::default();
    for seed in 0..20_000 {
        let draw = &mut Draw::new(seed);
        let mut calls: Vec<Call<Stack<u64>>> = Vec::new();
        for item in 0..4 {
            let pushed = draw.below(8);
            let popped = pushed + draw.below(10);
            calls.push(call(pushed, pushed + draw.below(4), Op::Push(item), Ret::Done));
            let ret = Ret::Item(draw.percent(90).then_some(item));
            calls.push(call(popped, popped + draw.below(4), Op::Pop, ret));
        }
        for (index, call) in (0..).zip(&mut calls) {
            call.process = index;
            call.answer.take_if(|_| draw.percent(seed % 3 * 15));
        }
        sort_calls(&mut calls);
        tally.ask(&EMPTY, &calls);
    }
    tally.assert_covers("four items of a stack", 1);
    assert!(tally.declined < 20, "deadlines decide nearly all pops of unknown outcome: {tally:?}");
}

#[test]
fn a_long_history_with_timeouts_is_decided() {
    let operation =
        &|item, draw: &mut Draw| if draw.percent(55) { Op::Push(item) } else { Op::Pop };
    let of = Calls { operation, wrong: &|_, _| Ret::Done };
    let family = Family { unknown_percent: 2, tie_percent: 20, ..Family::new(20, 10_000) };
    let mut calls = simulate(&EMPTY, &of, family, &mut Draw::new(1));
    let Finding::Legal { order, .. } = find(&EMPTY, &calls) else { panic!("the history is legal") };
    assert_order(&EMPTY, &calls, &order);
    assert_heeds_budget(&EMPTY, &calls);

    // Two more items leave in the order of a queue. No other call is needed to show that.
    let items = [20_000, 20_001];
    let pushes = items.map(|item| (Op::Push(item), Ret::Done));
    let pops = items.map(|item| (Op::Pop, Ret::Item(Some(item))));
    for (time, (op, ret)) in (1_000_000..).zip(pushes.into_iter().chain(pops)) {
        calls.push(call(time, time, op, ret));
    }
    let conflict = Finding::Illegal { by: "stack", calls: (10_000..10_004).collect() };
    assert_eq!(find(&EMPTY, &calls), conflict);
}

#[test]
fn pops_of_unknown_outcome_cause_no_false_alarm() {
    let push = |start, end| call(start, end, Op::Push(start), Ret::Done);
    let pop = |start, end, item| call(start, end, Op::Pop, Ret::Item(item));
    let unknown = |start| Call { answer: None, ..pop(start, start, None) };

    // One pop cannot take both items. Without it, one item and the null would seem a conflict.
    let calls = [push(0, 0), push(1, 1), unknown(2), pop(3, 3, None)];
    assert_eq!(find(&EMPTY, &calls), Finding::Illegal { by: "stack", calls: vec![0, 1, 2, 3] });

    // This is legal if the pops take 4 and 6. Neither 0 nor 6 has a deadline, and 0 gets the pop.
    let mut calls = vec![push(0, 1), push(2, 3), push(4, 5), push(6, 7)];
    calls.extend([pop(7, 9, Some(2)), unknown(8), unknown(9)]);
    assert_matches!(find(&EMPTY, &calls), Finding::Declined(_));
}
