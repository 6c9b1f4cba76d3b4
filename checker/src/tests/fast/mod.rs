//! Tests the fast algorithms, one module for each. The helpers here replay legal orders, recheck
//! counterexamples, and compare verdicts with the reference checkers.

mod blocks;
mod counter;
mod list;
mod lock;
mod queue;
mod repeated;
pub(super) mod set;
mod stack;
mod string;

use super::replay::assert_order;
use super::{WithoutShapes, options};
use crate::tests::oracle::is_legal;
use crate::{Answer, Budget, Call, Finding, Halt, Limits, Spec, Verdict};
use std::collections::BTreeSet;

/// Counts how many histories an algorithm decided or declined.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct VerdictCounts {
    pub(crate) legal: u64,
    pub(crate) illegal: u64,
    pub(crate) declined: u64,
}

impl VerdictCounts {
    /// Runs the algorithm on a history. Asserts that its order or its counterexample is correct.
    pub(crate) fn ask<S: Spec>(&mut self, initial: &S, calls: &[Call<S>]) {
        match find(initial, calls) {
            Finding::Declined(_) => self.declined += 1,
            Finding::Legal { order, .. } => {
                assert_order(initial, calls, &order);
                self.legal += 1;
            }
            Finding::Illegal { calls: proof, by } => {
                assert!(proof.is_sorted_by(|a, b| a < b), "{by}: {proof:?}");
                assert_proof(initial, calls, &proof);
                self.illegal += 1;
            }
        }
    }

    /// Asserts that legal and illegal histories were both common, and that at most
    /// `declined_percent` of the histories were declined.
    pub(crate) fn assert_covers(self, what: &str, declined_percent: u64) {
        println!("{what}: {self:?}");
        let all = self.legal + self.illegal + self.declined;
        assert!(self.legal * 20 >= all && self.illegal * 20 >= all, "{what}: {self:?}");
        assert!(self.declined * 100 <= all * declined_percent, "{what}: {self:?}");
    }
}

/// Asserts that a counterexample is illegal on its own, and stays illegal when some or all of the
/// other calls are added.
pub(crate) fn assert_proof<S: Spec>(initial: &S, calls: &[Call<S>], proof: &[u32]) {
    for also in 0..4_u32 {
        let kept =
            |place: &u32| proof.contains(place) || also == 3 || also > 0 && place % 2 == also - 1;
        let places = (0..calls.len() as u32).filter(kept);
        let some: Vec<Call<S>> = places.map(|place| calls[place as usize].clone()).collect();
        assert!(!is_legal(initial, &some), "{proof:?} of {calls:#?}");
    }
}

/// Creates a call in a process of its own. The start is also the index of the call.
pub(crate) fn call<S: Spec>(start: u64, end: u64, op: S::Op, ret: S::Ret) -> Call<S> {
    Call { index: start, process: start, start, op, answer: Some(Answer { end, ret }) }
}

/// Runs the algorithm with a sufficient budget.
pub(crate) fn find<S: Spec>(initial: &S, calls: &[Call<S>]) -> Finding {
    let mut budget = Budget::new(Limits::default(), &|| false);
    initial.specialised(calls, true, &mut budget).expect("the budget is enough")
}

/// Asserts that the algorithm stops at a step limit, at a memory limit, and when `stop` returns
/// true.
pub(crate) fn assert_heeds_budget<S: Spec>(initial: &S, calls: &[Call<S>]) {
    let find = |limits, stop: &(dyn Fn() -> bool + Sync)| {
        initial.specialised(calls, true, &mut Budget::new(limits, stop))
    };
    let steps = calls.len() as u64;
    let bytes = calls.len() as u64;
    let few_steps = Limits { steps, ..Limits::default() };
    assert_eq!(find(few_steps, &|| false), Err(Halt::Steps));
    assert_eq!(find(Limits { bytes, ..Limits::default() }, &|| false), Err(Halt::Bytes));
    assert_eq!(find(Limits::default(), &|| true), Err(Halt::Stopped));
}

/// Asserts that the algorithm agrees with brute-force search.
pub(crate) fn agree_with_oracle<S: Spec>(
    initial: &S,
    calls: &[Call<S>],
    tally: &mut VerdictCounts,
) {
    agree(initial, calls, tally, &|calls| is_legal(initial, calls));
}

/// Asserts that the algorithm agrees with the general search, run without preconditions and
/// postconditions.
pub(crate) fn agree_with_search<S: Spec>(
    initial: &S,
    calls: &[Call<S>],
    tally: &mut VerdictCounts,
) {
    agree(initial, calls, tally, &|calls| search(initial, calls));
}

fn agree<S: Spec>(
    initial: &S,
    calls: &[Call<S>],
    tally: &mut VerdictCounts,
    judge: &dyn Fn(&[Call<S>]) -> bool,
) {
    match find(initial, calls) {
        Finding::Declined(_) => tally.declined += 1,
        Finding::Legal { order, .. } => {
            tally.legal += 1;
            assert_order(initial, calls, &order);
            assert!(judge(calls), "{order:?} of {calls:?}");
        }
        Finding::Illegal { calls: proof, .. } => {
            tally.illegal += 1;
            assert!(proof.is_sorted_by(|a, b| a < b), "{proof:?}");
            let proof: Vec<Call<S>> =
                proof.iter().map(|place| calls[*place as usize].clone()).collect();
            assert!(!judge(&proof), "{proof:?} of {calls:?}");
            assert!(!judge(calls), "{proof:?} of {calls:?}");
        }
    }
}

fn search<S: Spec>(initial: &S, calls: &[Call<S>]) -> bool {
    let mut without_shapes = Vec::new();
    for Call { index, process, start, op, answer } in calls.iter().cloned() {
        without_shapes.push(Call { index, process, start, op, answer });
    }
    let judgement =
        crate::linearizable(&WithoutShapes(initial.clone()), without_shapes, &options());
    assert_ne!(judgement.ruling, Verdict::Unknown, "{calls:?}");
    judgement.ruling == Verdict::Valid
}

/// Returns the starts and ends of `calls` calls, once for each possible real-time order.
pub(crate) fn spans(calls: usize) -> Vec<Vec<(u64, u64)>> {
    let times = calls as u64;
    let choices: Vec<(u64, u64)> =
        (0..times).flat_map(|start| (start..times).map(move |end| (start, end))).collect();
    let mut known = BTreeSet::new();
    let mut spans = Vec::new();
    for number in 0..choices.len().pow(calls as u32) {
        let digit = |place| number / choices.len().pow(place as u32) % choices.len();
        let chosen: Vec<(u64, u64)> = (0..calls).map(|place| choices[digit(place)]).collect();
        let before: Vec<bool> =
            chosen.iter().flat_map(|a| chosen.iter().map(|b| a.1 < b.0)).collect();
        if chosen.is_sorted_by_key(|span| span.0) && known.insert(before) {
            spans.push(chosen);
        }
    }
    spans
}
