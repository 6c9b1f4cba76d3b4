//! Tests specs with missing preconditions and postconditions. One is a counter, where an answer may
//! depend on many calls of unknown outcome at once. The other is a register that gives shapes only
//! for writes and deletes.

use super::*;
use crate::tests::retype;
use crate::{Postcondition, Precondition, Shape};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Counter(u64);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Count {
    Add(u64),
    Read,
}

impl SequentialSpec for Counter {
    type Op = Count;
    type Ret = u64;
    fn invoke(&mut self, op: &Count) -> u64 {
        if let Count::Add(number) = op {
            self.0 += number;
            return 0;
        }
        self.0
    }
}

impl Spec for Counter {
    fn describe(op: &Count, _: Option<&u64>) -> String {
        format!("{op:?}")
    }
    fn describe_state(&self) -> String {
        self.0.to_string()
    }
}

/// Converts calls on a register to calls on a counter with the same times and processes. Each add
/// adds one or two, and each read returns about as much as was added.
fn counting(calls: &[Call<Plain>], draw: &mut Draw) -> Vec<Call<Counter>> {
    let mut added = 0;
    let mut counting = Vec::new();
    for Call { index, process, start, op, answer } in calls.iter().cloned() {
        let (op, ret) = match op {
            Op::Read => (Count::Read, draw.below(added + 2)),
            _ => (Count::Add(1 + draw.below(2)), 0),
        };
        if let Count::Add(number) = op {
            added += number;
        }
        let answer = answer.map(|Answer { end, .. }| Answer { end, ret });
        counting.push(Call { index, process, start, op, answer });
    }
    counting
}

#[test]
fn sums_of_unknown_calls_are_judged_as_every_order_judges_them() {
    let mut illegal = 0;
    for seed in 0..3_000 {
        let draw = &mut Draw::new(6_000_000 + seed);
        let family = Family {
            unknown_percent: 50,
            tie_percent: [0, 50][(seed % 2) as usize],
            ..Family::new(3, 6)
        };
        let calls = counting(&history(family, draw), draw);
        let order = event_order(&calls, draw);
        let legal = is_legal(&Counter(0), &calls);
        let said = run_checker(&Counter(0), &calls, &order).finish().ruling == Verdict::Valid;
        assert_eq!(said, legal, "seed {seed}: {calls:#?}");
        illegal += usize::from(!legal);
    }
    assert!(illegal > 300 && illegal < 2_700, "{illegal}");
}

/// A register that gives shapes only for writes and deletes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct OnlyWritesDescribed(Plain);

impl SequentialSpec for OnlyWritesDescribed {
    type Op = Op<u8>;
    type Ret = Ret<u8>;
    fn invoke(&mut self, op: &Op<u8>) -> Ret<u8> {
        self.0.invoke(op)
    }
}

impl Spec for OnlyWritesDescribed {
    fn describe(op: &Op<u8>, ret: Option<&Ret<u8>>) -> String {
        Plain::describe(op, ret)
    }
    fn describe_state(&self) -> String {
        self.0.describe_state()
    }
    fn shape(op: &Op<u8>, ret: Option<&Ret<u8>>) -> Shape<Self> {
        match Plain::shape(op, ret) {
            Shape { needs: Precondition::Nothing, leaves: Postcondition::Always(state) } => {
                Shape { needs: Precondition::Nothing, leaves: Postcondition::Always(Self(state)) }
            }
            _ => Shape { needs: Precondition::Unclear, leaves: Postcondition::Unclear },
        }
    }
}

#[test]
fn what_is_not_understood_may_look_at_anything() {
    for seed in 0..3_000 {
        let draw = &mut Draw::new(7_000_000 + seed);
        let calls = history(family(seed, draw, 8), draw);
        let order = event_order(&calls, draw);
        let legal = is_legal(&EMPTY, &calls);
        let half: Vec<Call<OnlyWritesDescribed>> = retype(&calls);
        let said = run_checker(&OnlyWritesDescribed(EMPTY), &half, &order).finish().ruling
            == Verdict::Valid;
        assert_eq!(said, legal, "seed {seed}: {calls:#?}");
    }
}
