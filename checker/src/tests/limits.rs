//! Tests that limits are respected, and that undecided histories are reported as unknown and never
//! as valid.

use super::draw::{Draw, Family, history};
use super::{EMPTY, Plain, WithoutShapes, options, retype, without_shapes};
use crate::specs::keyed::Keyed;
use crate::specs::queue::{self, Queue};
use crate::specs::register::{Op, Register, Ret};
use crate::{
    Answer, Budget, Call, CheckResult, Finding, Halt, Limits, Options, Precondition, Shape, Spec,
    Verdict, linearizable,
};
use stateright::semantics::SequentialSpec;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};

/// Generates a history that is intractable for the search: many open writes, and a final read of a
/// value that was never written. The spec has no preconditions or postconditions.
fn endless() -> Vec<Call<WithoutShapes<Plain>>> {
    let mut calls: Vec<Call<Plain>> =
        (0..40).map(|n| super::call(n, 100 + n, Op::Write(n as u8), Ret::Done)).collect();
    calls.push(super::call(200, 201, Op::Read, Ret::Value(Some(99))));
    without_shapes(&calls)
}

fn with(limits: Limits, stop: &(dyn Fn() -> bool + Sync)) -> CheckResult {
    linearizable(&WithoutShapes(EMPTY), endless(), &Options { limits, stop, ..options() })
}

#[test]
fn steps_are_kept() {
    let judgement = with(Limits { steps: 100_000, ..Limits::default() }, &|| false);
    assert_eq!(judgement.ruling, Verdict::Unknown);
    assert_eq!((judgement.partitions, judgement.valid), (1, 0), "the only key is undecided");
    let unknown = &judgement.unknown[0];
    assert_eq!(unknown.reason, "the search budget of 100000 steps is spent");
    assert!(
        (1_000..=100_000).contains(&unknown.explored),
        "the search made progress, but each configuration costs a step"
    );
    assert!(unknown.reached.ends_with(" of 41 answered operations were put in order"));
}

#[test]
fn bytes_are_kept() {
    // The step limit is a safeguard: it ends the test if the checker ignores its memory limit.
    let judgement = with(Limits { bytes: 1 << 20, steps: 20_000_000 }, &|| false);
    assert_eq!(judgement.ruling, Verdict::Unknown);
    assert_eq!(judgement.unknown[0].reason, "the check needs more than its 1 MiB of memory");
}

#[test]
fn stop_is_obeyed_soon() {
    let asked = AtomicU64::new(0);
    let stop = || asked.fetch_add(1, Ordering::Relaxed) >= 10;
    let judgement = with(Limits::default(), &stop);
    assert_eq!(judgement.ruling, Verdict::Unknown);
    assert!(judgement.unknown[0].reason.contains("stopped"));
    assert!(asked.load(Ordering::Relaxed) <= 12, "it went on after it was told to stop");
}

/// The check consists of several searches with their own step limits. If the caller stops one of
/// them, the reported reason must be "stopped", and the progress must be reported.
#[test]
fn stopped_at_any_question_is_stopped_and_never_out_of_steps() {
    for most in 2..120 {
        let asked = AtomicU64::new(0);
        let stop = || asked.fetch_add(1, Ordering::Relaxed) + 1 >= most;
        let limits = Limits { steps: u64::MAX, ..Limits::default() };
        let judgement = with(limits, &stop);
        let unknown = &judgement.unknown[0];
        assert_eq!(unknown.halt, Some(Halt::Stopped), "question {most}: {unknown:?}");
        assert!(most < 5 || unknown.explored > 0, "question {most}: {unknown:?}");
    }
}

#[test]
fn a_violation_found_in_time_is_not_lost_when_the_shrink_is_stopped() {
    let calls = [
        super::call(0, 1, Op::Write(1), Ret::Done),
        super::call(2, 3, Op::Read, Ret::Value(None)),
        super::call(4, 5, Op::Read, Ret::Value(Some(1))),
    ];

    // `stop` returns true from the second call on. The search calls it once, so shrinking is
    // stopped immediately.
    let asked = AtomicU64::new(0);
    let stop = || asked.fetch_add(1, Ordering::Relaxed) >= 1;
    let judgement = linearizable(&EMPTY, calls.to_vec(), &Options { stop: &stop, ..options() });

    assert_eq!(judgement.ruling, Verdict::Invalid);
    assert!(!judgement.violations[0].exact, "shrinking was stopped");
    assert_eq!(judgement.violations[0].operations, [0, 2, 4], "the last read is not left out");
}

/// A register that panics if the value 13 is written.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct PanicsOnThirteen(Plain);

impl SequentialSpec for PanicsOnThirteen {
    type Op = Op<u8>;
    type Ret = Ret<u8>;
    fn invoke(&mut self, op: &Op<u8>) -> Ret<u8> {
        assert!(*op != Op::Write(13), "thirteen");
        self.0.invoke(op)
    }
}

impl Spec for PanicsOnThirteen {
    fn describe(op: &Op<u8>, ret: Option<&Ret<u8>>) -> String {
        Plain::describe(op, ret)
    }
    fn describe_state(&self) -> String {
        self.0.describe_state()
    }
}

fn keyed<S: Spec<Op = Op<u8>, Ret = Ret<u8>>>(key: &str, call: Call<Plain>) -> Call<Keyed<S>> {
    let Call { index, process, start, op, answer } = call;
    Call { index, process, start, op: (key.into(), op), answer }
}

/// A register whose spec inverts the precondition of a read: it claims that the read is possible in
/// every state except the one returned.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct WrongShapes(Plain);

impl SequentialSpec for WrongShapes {
    type Op = Op<u8>;
    type Ret = Ret<u8>;
    fn invoke(&mut self, op: &Op<u8>) -> Ret<u8> {
        self.0.invoke(op)
    }
}

impl Spec for WrongShapes {
    fn describe(op: &Op<u8>, ret: Option<&Ret<u8>>) -> String {
        Plain::describe(op, ret)
    }
    fn describe_state(&self) -> String {
        self.0.describe_state()
    }
    fn shape(op: &Op<u8>, ret: Option<&Ret<u8>>) -> Shape<Self> {
        let Shape { needs, leaves } = Plain::shape(op, ret);
        let needs = match needs {
            Precondition::Exactly(state) => Precondition::AnythingBut(WrongShapes(state)),
            other => other.map(WrongShapes),
        };
        Shape { needs, leaves: leaves.map(WrongShapes) }
    }
}

#[test]
fn nobody_is_accused_by_the_rules_alone() {
    let calls = [
        super::call(0, 1, Op::Write(1), Ret::Done),
        super::call(2, 3, Op::Read, Ret::Value(Some(1))),
    ];
    let judgement = linearizable::<WrongShapes>(&WrongShapes(EMPTY), retype(&calls), &options());
    assert_eq!(judgement.ruling, Verdict::Unknown);
    assert!(judgement.unknown[0].reason.contains("this is a bug"), "{judgement:?}");
}

/// A register whose specialised algorithm reports every history as illegal.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct AlwaysIllegal(Plain);

impl SequentialSpec for AlwaysIllegal {
    type Op = Op<u8>;
    type Ret = Ret<u8>;
    fn invoke(&mut self, op: &Op<u8>) -> Ret<u8> {
        self.0.invoke(op)
    }
}

impl Spec for AlwaysIllegal {
    fn describe(op: &Op<u8>, ret: Option<&Ret<u8>>) -> String {
        Plain::describe(op, ret)
    }
    fn describe_state(&self) -> String {
        self.0.describe_state()
    }
    fn specialised(
        &self,
        calls: &[Call<Self>],
        _certify: bool,
        _budget: &mut Budget<'_>,
    ) -> Result<Finding, Halt> {
        Ok(Finding::Illegal { by: "accuser", calls: (0..calls.len() as u32).collect() })
    }
}

/// A violation that an algorithm reports is confirmed by a second search, whether it has few calls
/// or many.
#[test]
fn nobody_is_accused_by_an_algorithm_alone() {
    for count in [2, 59, 60, 61, 200] {
        let write = |n: u64| super::call(2 * n, 2 * n + 1, Op::Write(n as u8), Ret::Done);
        let calls: Vec<Call<Plain>> = (0..count).map(write).collect();
        let judgement =
            linearizable::<AlwaysIllegal>(&AlwaysIllegal(EMPTY), retype(&calls), &options());
        assert_eq!(judgement.ruling, Verdict::Unknown, "{count} calls");
        assert!(judgement.unknown[0].reason.contains("this is a bug"), "{judgement:?}");
    }
}

#[test]
fn a_key_that_panics_is_unknown_and_named_and_the_others_are_decided() {
    let write = |n, value| super::call(n, n + 1, Op::Write(value), Ret::Done);
    let good = || vec![keyed("a", write(0, 1)), keyed("b", write(2, 13)), keyed("c", write(4, 2))];
    for threads in [0, 1, 2, 9] {
        let options = Options { threads, ..options() };
        let initial = Keyed(PanicsOnThirteen(EMPTY));
        let judgement = linearizable(&initial, good(), &options);
        assert_eq!(judgement.ruling, Verdict::Unknown);
        assert_eq!((judgement.partitions, judgement.valid), (3, 2), "only key b panics");
        assert_eq!(judgement.unknown[0].key.as_deref(), Some("b"));
        assert_eq!(judgement.unknown[0].reason, "the check panicked: thirteen");

        let mut bad = good();
        let read = super::call(6, 7, Op::Read, Ret::Value(Some(9)));
        bad.push(keyed("c", read));
        let judgement = linearizable(&initial, bad, &options);
        assert_eq!(
            judgement.ruling,
            Verdict::Invalid,
            "a violation is certain whatever else is not"
        );
        assert_eq!(judgement.violations[0].key.as_deref(), Some("c"));
        assert!(judgement.message.contains("undecided on key b"), "{}", judgement.message);
    }
}

/// Returns 40 concurrent writes to `key`, and then two reads that disagree. The register algorithm needs
/// only two of the writes for its proof.
fn stale_read_in_a_crowd(key: &str, first: u64) -> Vec<Call<Keyed<Plain>>> {
    let write = |n: u64| super::call(first + n, first + 100 + n, Op::Write(n as u8), Ret::Done);
    let read = |at, value| super::call(first + at, first + at + 1, Op::Read, Ret::Value(value));
    let calls = (0..40).map(write).chain([read(200, Some(1)), read(202, Some(2))]);
    calls.map(|call| keyed(key, call)).collect()
}

#[test]
fn every_illegal_key_gets_a_confirmed_counterexample() {
    let calls = [stale_read_in_a_crowd("a", 0), stale_read_in_a_crowd("b", 1_000)].concat();
    for threads in [1, 2] {
        let judgement =
            linearizable(&Keyed(EMPTY), calls.clone(), &Options { threads, ..options() });
        let found = judgement.violations.iter().map(|it| (it.key.as_deref(), it.is_unconfirmed));
        assert_eq!(Vec::from_iter(found), [(Some("a"), false), (Some("b"), false)]);
    }
}

/// The algorithm blames all calls. They are illegal, but a search must try every order of the
/// writes to see that.
#[test]
fn a_counterexample_says_if_it_is_too_hard_to_confirm() {
    let judgement = |writes: u64| {
        let write = |n: u64| super::call(n, 100 + n, Op::Write(n as u8), Ret::Done);
        let mut calls: Vec<Call<Plain>> = (0..writes).map(write).collect();
        calls.push(super::call(200, 201, Op::Read, Ret::Value(Some(99))));
        linearizable::<AlwaysIllegal>(&AlwaysIllegal(EMPTY), retype(&calls), &options())
    };
    assert!(!judgement(3).violations[0].is_unconfirmed, "three writes have few orders");
    assert!(judgement(60).violations[0].is_unconfirmed);
}

#[test]
fn keys_do_not_see_each_other() {
    let calls: Vec<Call<Keyed<Register<u8>>>> = vec![
        keyed("a", super::call(0, 1, Op::Write(1), Ret::Done)),
        keyed("b", super::call(2, 3, Op::Read, Ret::Value(None))),
    ];
    let judgement = linearizable(&Keyed(EMPTY), calls, &options());
    assert_eq!(
        (judgement.ruling, judgement.valid),
        (Verdict::Valid, 2),
        "the write to a does not show on b"
    );
    assert_eq!(judgement.message, "2 of 2 keys are legal");
}

/// [`Keyed`] copies the calls for the algorithm of the inner spec. These copies count against the
/// memory limit.
#[test]
fn copies_of_calls_are_counted() {
    let enqueue = |n: u64| {
        let answer = Some(Answer { end: 2 * n + 1, ret: queue::Ret::Done });
        let op = queue::Op::Enqueue(n);
        Call { index: n, process: 0, start: 2 * n, op, answer }
    };

    let calls: Vec<Call<Queue<u64>>> = (0..1_000).map(enqueue).collect();
    let keyed = |call: &Call<Queue<u64>>| Call {
        index: call.index,
        process: call.process,
        start: call.start,
        op: ("k".into(), call.op.clone()),
        answer: call.answer.clone(),
    };
    let under_key: Vec<Call<Keyed<Queue<u64>>>> = calls.iter().map(keyed).collect();
    let empty = Queue(VecDeque::new());
    let copies = size_of_val(&calls[..]) as u64;

    // The smallest sufficient limit without keys. With keys, the copies need additional memory.
    let enough = (0..500_000).step_by(1_000).find(|bytes| {
        let limits = Limits { bytes: *bytes, ..Limits::default() };
        empty.specialised(&calls, false, &mut Budget::new(limits, &|| false)).is_ok()
    });
    let enough = enough.expect("500 bytes a call are enough");

    for (bytes, found) in
        [(enough, false), (enough + copies - 2_000, false), (enough + copies, true)]
    {
        let limits = Limits { bytes, ..Limits::default() };
        let mut budget = Budget::new(limits, &|| false);
        let said = Keyed(empty.clone()).specialised(&under_key, false, &mut budget);
        assert_eq!(said.is_ok(), found, "{bytes} bytes: {said:?}");
        // The memory of the copies is no longer counted.
        assert!(budget.hold(enough).is_ok());
    }
}

#[test]
fn nothing_to_check_is_no_violation() {
    let judgement = linearizable::<Plain>(&EMPTY, Vec::new(), &options());
    assert_eq!((judgement.ruling, judgement.partitions), (Verdict::Valid, 0));
    assert_eq!(judgement.message, "there was nothing to check");
}

#[test]
fn a_check_takes_the_same_steps_every_time() {
    let family = Family {
        clients: 8,
        operations: 120,
        values: 4,
        unknown_percent: 5,
        wrong_percent: 1,
        tie_percent: 0,
    };

    let calls = history(family, &mut Draw::new(3));
    let once = super::judge(&EMPTY, &calls);
    assert_eq!(once, super::judge(&EMPTY, &calls));
    let answer: Option<&Answer<Ret<u8>>> = calls[0].answer.as_ref();
    assert!(answer.is_some());
}

#[test]
fn the_largest_coordinates_are_coordinates() {
    let last = |ret| super::call(2, u64::MAX, Op::Read, ret);
    let write = super::call(0, 1, Op::Write(1), Ret::Done);
    for (value, verdict) in [(Some(1), Verdict::Valid), (None, Verdict::Invalid)] {
        let calls = [write.clone(), last(Ret::Value(value))];
        assert_eq!(super::judge(&EMPTY, &calls).ruling, verdict, "{value:?}");
    }

    let write = super::call(0, u64::MAX - 1, Op::Write(1), Ret::Done);
    let read = super::call(u64::MAX, u64::MAX, Op::Read, Ret::Value(None));
    assert!(!super::is_valid(&EMPTY, &[write, read]), "the write ended before the read began");
}
