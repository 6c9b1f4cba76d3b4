//! Tests `check`, its recorder and its report, as a crate that depends on the checker sees them.

mod guide;
mod histories;

use checker::specs::keyed::Keyed;
use checker::specs::register::{Op, Register, Ret};
use checker::{Operation, Recorder, StateMachine, Verdict, check};
use std::sync::Barrier;
use std::sync::atomic::{AtomicU32, Ordering};

/// Hands out 1, 2, 3 and so on. It panics for the key 13.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Tickets(u32);

/// Draws a ticket from the machine with this key.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Draw(u32);

impl StateMachine for Tickets {
    type Op = Draw;
    type Ret = u32;

    fn step(&mut self, Draw(key): &Draw) -> u32 {
        assert!(*key != 13, "out of order");
        self.0 += 1;
        self.0
    }

    fn key(Draw(key): &Draw) -> Option<String> {
        Some(key.to_string())
    }
}

/// Returns a history in which one client draws these tickets from these keys, one after the other.
fn draws(tickets: impl IntoIterator<Item = (u32, u32)>) -> Vec<Operation<Draw, u32>> {
    let draw = |(at, (key, ticket))| Operation::completed(0, 2 * at, 2 * at + 1, Draw(key), ticket);
    (0_u64..).zip(tickets).map(draw).collect()
}

#[test]
#[should_panic(expected = "✗ finds Tickets(1), so the result would be Draw(0) → 2")]
fn a_race_of_threads_fails_the_assertion() {
    let (next, both_have_read, recorder) = (AtomicU32::new(1), Barrier::new(2), Recorder::new());
    let draw = || {
        let call = recorder.invoke(Draw(0));
        let ticket = next.load(Ordering::SeqCst);
        both_have_read.wait();
        next.store(ticket + 1, Ordering::SeqCst);
        call.complete(ticket);
    };
    std::thread::scope(|scope| {
        scope.spawn(draw);
        scope.spawn(draw);
    });
    check(&Tickets(0), recorder.history()).assert_valid();
}

#[test]
fn the_call_of_a_thread_that_panics_may_or_may_not_take_effect() {
    for (ticket, verdict, why) in [
        (1, Verdict::Valid, "the open call took no ticket"),
        (2, Verdict::Valid, "the open call took the first ticket"),
        (3, Verdict::Invalid, "the open call cannot take two tickets"),
    ] {
        let recorder = Recorder::new();
        let crash = || {
            let _call = recorder.invoke(Draw(0));
            panic!("the structure crashed");
        };
        std::thread::scope(|scope| assert!(scope.spawn(crash).join().is_err()));
        recorder.invoke(Draw(0)).complete(ticket);
        assert_eq!(check(&Tickets(0), recorder.history()).verdict(), verdict, "{why}");
    }
}

#[test]
fn the_recorder_orders_calls_that_do_not_overlap() {
    let recorder = Recorder::new();
    recorder.invoke(Draw(0)).complete(2);
    recorder.invoke(Draw(0)).complete(1);
    assert_eq!(check(&Tickets(0), recorder.history()).verdict(), Verdict::Invalid);
}

#[test]
fn only_calls_with_different_times_are_ordered() {
    // Calls that touch at 5 are concurrent. With a start at 6, the first call certainly comes first.
    for (second_start, verdict) in [(5, Verdict::Valid), (6, Verdict::Invalid)] {
        // The tickets are right only if the second call may come first.
        let history = [
            Operation::completed(0, 0, 5, Draw(0), 2),
            Operation::completed(1, second_start, 9, Draw(0), 1),
        ];
        assert_eq!(check(&Tickets(0), history).verdict(), verdict);
    }
}

#[test]
#[should_panic(expected = "ends at 4, before its start at 5")]
fn an_operation_cannot_end_before_it_starts() {
    Operation::completed(0, 5, 4, Draw(0), 1);
}

#[test]
fn each_key_starts_in_the_initial_state() {
    check(&Tickets(0), draws((0..10).map(|key| (key, 1)))).assert_valid();
}

#[test]
#[should_panic(
    expected = "UNKNOWN, on key 13: the spec panicked at Draw(13), with the state Tickets(0)"
)]
fn an_unknown_verdict_fails_the_assertion() {
    let report = check(&Tickets(0), draws([(0, 1), (13, 1)]));
    assert_eq!(report.verdict(), Verdict::Unknown);
    report.assert_valid();
}

#[test]
fn a_violation_outweighs_an_undecided_key() {
    assert_eq!(check(&Tickets(0), draws([(13, 1), (0, 7)])).verdict(), Verdict::Invalid);
}

#[test]
fn the_check_stops_at_the_first_key_that_fails() {
    static STEPS: AtomicU32 = AtomicU32::new(0);

    #[derive(Clone, Debug, PartialEq, Eq, Hash)]
    struct Counted;

    impl StateMachine for Counted {
        type Op = Draw;
        type Ret = u32;

        fn step(&mut self, _: &Draw) -> u32 {
            STEPS.fetch_add(1, Ordering::Relaxed);
            1
        }

        fn key(op: &Draw) -> Option<String> {
            Tickets::key(op)
        }
    }

    // Every key fails, so each thread tries only one. All keys would need 10,000 steps.
    let report = check(&Counted, draws((0..10_000).map(|key| (key, 0))));
    assert_eq!(report.verdict(), Verdict::Invalid);
    assert!(
        STEPS.load(Ordering::Relaxed) < 5_000,
        "the bound is loose, because the number of threads varies"
    );
}

#[test]
fn a_built_in_spec_gets_a_drawing_of_its_stale_read() {
    let history = [
        Operation::completed(0, 0, 9, ("k".into(), Op::Write(3)), Ret::Done),
        Operation::completed(1, 12, 20, ("k".into(), Op::Write(7)), Ret::Done),
        Operation::completed(2, 28, 33, ("k".into(), Op::Read), Ret::Value(Some(3))),
        Operation::open(3, 1, ("other".into(), Op::Write(3))),
    ];

    let text = check(&Keyed(Register(None)), history).to_string();
    // The axis has 33 columns for 33 ticks. Only a built-in spec knows what a read needs.
    let drawing = "INVALID: the history is not linearizable
  Counterexample: 3 of 4 operations, on key k
                                               tick 0                        +33
  c0  write 3                                  ├────────┤
  c1  write 7                                              ├──────┤
  c2  read → 3                                                            ├────┤
      ✗ needs 3, finds 7
";
    assert!(text.starts_with(drawing), "{text}");
}

#[test]
fn a_long_counterexample_is_drawn_around_its_first_wrong_answer() {
    // The 150th draw repeats the ticket 77, and all earlier draws are needed to show that.
    let tickets = (1..150).chain([77]).chain(150..300).map(|ticket| (0, ticket));
    let text = check(&Tickets(0), draws(tickets)).to_string();
    assert!(text.contains("150 of 300 operations, on key 0; 10 are drawn"), "{text}");
    assert!(text.contains("✗ in one legal order of the others, it finds Tickets(149)"), "{text}");
    assert_eq!(text.matches("→ 77").count(), 2, "both holders of the ticket are drawn: {text}");
    assert!(text.contains("→ 142") && !text.contains("→ 141"), "eight rows remain: {text}");
    assert!(text.lines().all(|line| line.chars().count() <= 80), "{text}");
}
