//! Tests which counterexamples are accepted before the search has ended. Small ones are accepted,
//! and large ones need the full search.

use crate::specs::register::{Op, Ret};
use crate::tests::{EMPTY, Plain, call, options, retype};
use crate::{
    Call, CheckResult, Limits, Options, Postcondition, Precondition, Shape, Spec, Verdict,
    linearizable,
};
use stateright::semantics::SequentialSpec;

/// A register that declares no shape for writes of [`FIRST_UNCLEAR`] or more. The search cannot
/// prune the orders of these writes, so a few dozen concurrent ones keep it from finishing.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct UnclearLargeWrites(Plain);

const FIRST_UNCLEAR: u8 = 200;

impl SequentialSpec for UnclearLargeWrites {
    type Op = Op<u8>;
    type Ret = Ret<u8>;
    fn invoke(&mut self, op: &Op<u8>) -> Ret<u8> {
        self.0.invoke(op)
    }
}

impl Spec for UnclearLargeWrites {
    fn describe(op: &Op<u8>, ret: Option<&Ret<u8>>) -> String {
        Plain::describe(op, ret)
    }
    fn describe_state(&self) -> String {
        self.0.describe_state()
    }
    fn shape(op: &Op<u8>, ret: Option<&Ret<u8>>) -> Shape<Self> {
        if matches!(op, Op::Write(FIRST_UNCLEAR..)) {
            return Shape { needs: Precondition::Unclear, leaves: Postcondition::Unclear };
        }
        let Shape { needs, leaves } = Plain::shape(op, ret);
        Shape { needs: needs.map(Self), leaves: leaves.map(Self) }
    }
}

/// Checks a history with forty concurrent unclear writes, followed by 128 calls: a write of 0, a
/// compare-and-set from each value to the next, and a read of the old value `stale`. The
/// counterexample contains every compare-and-set up to that value, so `stale` determines its size.
fn chained(stale: u8) -> CheckResult {
    let unclear_write =
        |n: u8| call(u64::from(n), 100 + u64::from(n), Op::Write(FIRST_UNCLEAR + n), Ret::Done);
    let mut calls: Vec<Call<Plain>> = (0..40).map(unclear_write).collect();
    calls.push(call(1_000, 1_001, Op::Write(0), Ret::Done));
    for value in 0..126 {
        let start = 2_000 + 10 * u64::from(value);
        calls.push(call(start, start + 5, Op::Cas(Some(value), value + 1), Ret::Swapped));
    }
    calls.push(call(9_000, 9_001, Op::Read, Ret::Value(Some(stale))));
    let limits = Limits { steps: 600_000, ..Limits::default() };
    linearizable(&UnclearLargeWrites(EMPTY), retype(&calls), &Options { limits, ..options() })
}

/// A small counterexample is confirmed on its own, without finishing the search. A large one needs
/// the full search.
#[test]
fn a_guess_too_large_to_confirm_is_no_verdict() {
    let small = chained(5);
    assert_eq!(small.ruling, Verdict::Invalid, "{small:?}");
    let operations = &small.violations[0].operations;
    assert_eq!(operations.len(), 8, "the write, six cas and the read: {operations:?}");
    let large = chained(70);
    assert_eq!(large.ruling, Verdict::Unknown, "{large:?}");
    assert_eq!(large.unknown[0].reason, "the search budget of 600000 steps is spent");
}

/// The largest counterexample that is confirmed has sixty calls: the write, 58 compare-and-sets and
/// the read.
#[test]
fn sixty_calls_are_confirmed_and_one_more_is_not() {
    // The compare-and-set from 57 is the 58th. It is the one that makes the read stale.
    let most = chained(57);
    assert_eq!(most.ruling, Verdict::Invalid, "{most:?}");
    assert_eq!(most.violations[0].operations.len(), 60);
    assert_eq!(chained(58).ruling, Verdict::Unknown, "61 calls are too many to confirm");
}
