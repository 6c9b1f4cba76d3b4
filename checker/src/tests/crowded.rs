//! Tests a hundred clients on one object. In such histories, the search makes wrong choices that
//! fail only much later, so the fast algorithms must decide them.

use super::draw::{Draw, Family};
use super::fast::set::busy::{Busy, busy};
use super::options;
use super::simulate::{Calls, simulate};
use crate::specs::register::{Op, Register, Ret};
use crate::specs::set;
use crate::{
    Answer, Budget, Call, CheckResult, Finding, Limits, Options, Spec, Verdict, linearizable,
};

type Wide = Register<u64>;

const CLIENTS: u64 = 100;
const OPERATIONS: u64 = 3_000;

/// Generates a history of busy clients, in which some calls never get an answer.
fn crowded(seed: u64, operation: &dyn Fn(u64, &mut Draw) -> Op<u64>) -> Vec<Call<Wide>> {
    let family = Family { unknown_percent: 5, ..Family::new(CLIENTS, OPERATIONS) };
    let wrong = &|_: &Op<u64>, _: &mut Draw| unreachable!("no answer is wrong");
    simulate(&Register(None), &Calls { operation, wrong }, family, &mut Draw::new(seed))
}

/// Checks a history with a step limit of about a second.
fn judge(calls: Vec<Call<Wide>>) -> CheckResult {
    let limits = Limits { steps: 20_000_000, ..Limits::default() };
    linearizable(&Register(None), calls, &Options { limits, ..options() })
}

#[test]
fn registers_with_values_that_repeat_are_decided() {
    for values in [5, 20, 100, 1_000] {
        for seed in 0..5 {
            let calls = crowded(seed, &|_, draw| match draw.percent(50) {
                true => Op::Read,
                false => Op::Write(draw.below(values)),
            });
            let judgement = judge(calls);
            assert_eq!(judgement.ruling, Verdict::Valid, "{values} values, {seed}: {judgement:?}");
        }
    }
}

/// All deletes are equal, so it is unclear which delete a read of null observed. A stale read of a
/// unique value must still be found.
#[test]
fn stale_reads_beside_deletes_are_proven() {
    for seed in 0..5 {
        let mut calls = crowded(seed, &|count, draw| match draw.below(10) {
            0..5 => Op::Read,
            5..9 => Op::Write(count),
            _ => Op::Delete,
        });
        let is_read = |call: &&mut Call<Wide>| {
            call.answer.as_ref().is_some_and(|answer| matches!(answer.ret, Ret::Value(Some(_))))
        };
        let mut reads: Vec<&mut Call<Wide>> = calls.iter_mut().filter(is_read).collect();
        let late = reads.len() / 2;
        let old = reads[late / 2].answer.clone().expect("reads are answered");
        if let Some(Answer { ret, .. }) = &mut reads[late].answer {
            *ret = old.ret;
        }
        let judgement = judge(calls);
        assert_eq!(judgement.ruling, Verdict::Invalid, "seed {seed}: {judgement:?}");
        let operations = judgement.violations[0].operations.len();
        assert!(operations <= 6, "seed {seed}: {operations} operations");
    }
}

const BUSY: Busy = Busy { clients: CLIENTS, operations: 2_000, unknown_percent: 5, seed: 1 };

/// Returns whether the specialised algorithm finds a legal order within this many steps.
fn finds_order<S: Spec>(initial: &S, steps: u64, operation: fn(u64, &mut Draw) -> S::Op) -> bool {
    let mut budget = Budget::new(Limits { steps, ..Limits::default() }, &|| false);
    let found = initial.specialised(&busy(initial, BUSY, operation), false, &mut budget);
    matches!(found, Ok(Finding::Legal { .. }))
}

#[test]
fn a_set_of_few_elements_that_come_and_go_is_decided() {
    assert!(finds_order(&set::Set([].into()), 100_000_000, |_, draw| match draw.below(3) {
        0 => set::Op::Read,
        1 => set::Op::Add(draw.below(20)),
        _ => set::Op::Remove(draw.below(20)),
    }));
}
