//! Tests histories that show less than they seem to: timeouts, refusals and coarse clocks.

use checker::specs::keyed::Keyed;
use checker::specs::register::{Op, Register, Ret};
use checker::{Operation, Recorder, StateMachine, Verdict, check, check_within};
use std::time::Duration;

const EMPTY: Register<u8> = Register(None);

#[test]
fn a_history_without_an_answer_is_unknown() {
    let recorder = Recorder::new();
    assert_eq!(check(&EMPTY, recorder.history()).verdict(), Verdict::Unknown, "nothing was called");
    drop(recorder.invoke(Op::Write(1)));
    assert_eq!(check(&EMPTY, recorder.history()).verdict(), Verdict::Unknown, "the call timed out");
    recorder.invoke(Op::Read).complete(Ret::Value(None));
    assert_eq!(check(&EMPTY, recorder.history()).verdict(), Verdict::Valid);
}

#[test]
fn a_failed_call_has_no_effect() {
    for (read, expected) in [(None, Verdict::Valid), (Some(1), Verdict::Invalid)] {
        let recorder = Recorder::new();
        recorder.invoke(Op::Write(1)).fail();
        recorder.invoke(Op::Read).complete(Ret::Value(read));
        assert_eq!(check(&EMPTY, recorder.history()).verdict(), expected, "the read got {read:?}");
    }
}

#[test]
fn the_tasks_of_one_thread_are_different_clients() {
    let recorder = Recorder::new();
    let (first, second) = (recorder.invoke('a'), recorder.invoke('b'));
    second.complete(());
    recorder.invoke('c').complete(());
    first.complete(());
    let clients: Vec<u64> = recorder.history().iter().map(|operation| operation.client).collect();
    assert_eq!(clients, [0, 1, 1], "only the second client is free for the third call");
}

#[test]
fn a_client_keeps_its_order_on_a_clock_that_stands_still() {
    let write = || Operation::completed(0, 0, 0, Op::Write(1), Ret::Done);
    let miss = |client| Operation::completed(client, 0, 0, Op::Read, Ret::Value(None));
    let long_write = || Operation::completed(0, 0, 9, Op::Write(2), Ret::Done);
    for (history, expected, why) in [
        (vec![write(), miss(0)], Verdict::Invalid, "the client misses its own write"),
        (vec![miss(0), write()], Verdict::Valid, "the read came first"),
        (vec![write(), miss(1)], Verdict::Valid, "the reader is another client"),
        (vec![long_write(), write(), miss(0)], Verdict::Valid, "the client overlaps itself"),
        (vec![Operation::open(0, 0, Op::Write(1)), miss(0)], Verdict::Valid, "the write is open"),
        (
            vec![write(), Operation::open(0, 0, Op::Read), miss(0)],
            Verdict::Invalid,
            "a timeout does not end the order of the client",
        ),
    ] {
        assert_eq!(check(&EMPTY, history).verdict(), expected, "{why}");
    }
}

#[test]
fn a_client_keeps_its_order_across_keys() {
    let call =
        |client, key: &str, op, ret| Operation::completed(client, 0, 0, (key.into(), op), ret);
    for (last_read, expected, why) in [
        (None, Verdict::Invalid, "each client has missed the write of the other"),
        (Some(1), Verdict::Valid, "the second client ran first, against the order of the list"),
    ] {
        let history = [
            call(0, "x", Op::Write(1), Ret::Done),
            call(0, "y", Op::Read, Ret::Value(last_read)),
            call(1, "y", Op::Write(1), Ret::Done),
            call(1, "x", Op::Read, Ret::Value(None)),
        ];
        let report = check(&Keyed(EMPTY), history);
        assert_eq!(report.verdict(), expected, "{why}: {report}");
    }
}

#[test]
fn an_answer_of_the_wrong_kind_is_shown() {
    let report = check(&EMPTY, [Operation::completed(0, 0, 1, Op::Write(1), Ret::Value(Some(77)))]);
    assert!(report.to_string().contains("77"), "{report}");
}

/// Remembers the order of all numbers, so that no two orders lead to the same state. The number 0
/// has no key.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Log(Vec<u32>);

impl StateMachine for Log {
    type Op = u32;
    type Ret = bool;

    fn step(&mut self, number: &u32) -> bool {
        self.0.push(*number);
        true
    }

    fn key(number: &u32) -> Option<String> {
        (*number != 0).then(|| "log".to_owned())
    }
}

#[test]
fn a_time_limit_ends_the_search() {
    // The wrong answer at the end is certain only after all orders of 30 calls.
    let mut history: Vec<_> =
        (1..=30).map(|n| Operation::completed(n.into(), 0, 9, n, true)).collect();
    history.push(Operation::completed(0, 10, 11, 31, false));
    let report = check_within(&Log(Vec::new()), history, Duration::from_millis(10));
    assert_eq!(report.verdict(), Verdict::Unknown);
    assert!(report.to_string().contains("time limit"), "{report}");
}

#[test]
fn an_operation_without_a_key_is_named() {
    for (first, is_named) in [(1, true), (0, false)] {
        let history =
            [Operation::completed(0, 0, 1, first, true), Operation::completed(0, 2, 3, 0, false)];
        let report = check(&Log(Vec::new()), history).to_string();
        assert_eq!(report.contains("0 has no key"), is_named, "{report}");
    }
}
