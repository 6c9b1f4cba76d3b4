//! Tests counterexamples of counters that leave out earlier calls and start in a later state.

use crate::specs::counter::{Counter, Op, Ret};
use crate::tests::draw::{Draw, Family};
use crate::tests::fast::{call, find};
use crate::tests::oracle::is_legal;
use crate::tests::simulate::{Calls, simulate};
use crate::tests::{judge, options};
use crate::{Call, Earlier, Excerpt, Finding, KeyCalls, Part, Spec, Violation, linearizable_keys};

fn add(start: u64, end: u64, amount: i64) -> Call<Counter> {
    call(start, end, Op::Add(amount), Ret::Done)
}

fn read(start: u64, end: u64, value: i64) -> Call<Counter> {
    call(start, end, Op::Read, Ret::Value(value))
}

/// Generates a history with at least `least` operations. At most one in `wrong` answers is wrong.
fn draw_history(
    amounts: &[i64],
    (least, wrong): (u64, u64),
    draw: &mut Draw,
) -> Vec<Call<Counter>> {
    let family = Family {
        clients: 2 + draw.below(3),
        operations: least + draw.below(6),
        values: 0,
        unknown_percent: draw.below(2) * draw.below(40),
        wrong_percent: draw.below(100 / wrong),
        tie_percent: draw.below(50),
    };
    let operation = |_, draw: &mut Draw| match draw.percent(50) {
        true => Op::Add(amounts[draw.below(amounts.len() as u64) as usize]),
        false => Op::Read,
    };
    let wrong = |op: &Op, draw: &mut Draw| match op {
        Op::Add(_) => Ret::Done,
        Op::Read => Ret::Value(draw.below(12) as i64 - 4),
    };
    simulate(&Counter(0), &Calls { operation: &operation, wrong: &wrong }, family, draw)
}

fn places(calls: &[Call<Counter>]) -> impl Iterator<Item = u32> {
    0..calls.len() as u32
}

/// For a legal history there is no excerpt, whichever read is passed as the conflict. For an
/// illegal history, the excerpt is illegal in every order.
#[test]
fn excerpts_are_sound_and_illegal_alone() {
    let mut draw = Draw::new(21);
    for amounts in [&[1][..], &[-2], &[1, 2, 5], &[-1, -3], &[-2, 1, 3], &[2, 4]] {
        let mut legal = 0;
        let mut excerpts = 0;
        let mut none = 0;
        for _ in 0..10_000 {
            let calls = draw_history(amounts, (2, 4), &mut draw);
            if is_legal(&Counter(0), &calls) {
                legal += 1;
                for place in places(&calls) {
                    assert_eq!(Counter(0).excerpt(&calls, &[place]), None, "{place} of {calls:?}");
                }
                continue;
            }

            let Finding::Illegal { calls: proof, .. } = find(&Counter(0), &calls) else { continue };
            let Some(excerpt) = Counter(0).excerpt(&calls, &proof) else {
                none += 1;
                continue;
            };

            excerpts += 1;
            assert!(excerpt.calls.is_sorted_by(|a, b| a < b), "{excerpt:?}");
            let chosen: Vec<Call<Counter>> =
                excerpt.calls.iter().map(|place| calls[*place as usize].clone()).collect();
            assert!(!is_legal(&excerpt.start, &chosen), "{excerpt:?} of {calls:?}");
        }

        assert!(legal > 1_000 && excerpts > 1_000, "{amounts:?}: {legal}, {excerpts}");
        assert_eq!(none, 0, "{amounts:?}");
    }
}

/// Generates a history of a counter that grows by one and is read after each add.
fn growing(adds: u64) -> Vec<Call<Counter>> {
    let pair = |n: u64| [add(4 * n, 4 * n + 1, 1), read(4 * n + 2, 4 * n + 3, n as i64 + 1)];
    (0..adds).flat_map(pair).collect()
}

#[test]
fn a_stale_read_is_proven_by_the_read_before_it() {
    let mut calls = growing(500);
    calls.extend([read(2_000, 2_001, 120), add(2_002, 2_003, 1)]);
    let judgement = judge(&Counter(0), &calls);

    let violation = &judgement.violations[0];
    assert_eq!(violation.operations, [1_998, 2_000], "the last correct read, and the stale one");
    assert_eq!(violation.earlier, Some(Earlier { operations: 500, state: "500".to_owned() }));
    assert!(violation.exact);

    assert_eq!(
        violation.sentences,
        [
            "500 operations that began earlier are left out; by then the value had reached 500.",
            "read → 500 had finished before read → 120 began.",
            "The longest legal order is read → 500; it leaves 500.",
            "read → 120 cannot follow: it needs 120, finds 500.",
            "So no order of these 2 operations is legal.",
        ]
    );
}

#[test]
fn only_what_the_late_read_must_or_may_count_is_kept() {
    let about = |more: &[Call<Counter>]| {
        let mut calls = growing(100);
        calls.extend_from_slice(more);
        let proof: Vec<u32> = places(&calls).collect();
        Counter(0).excerpt(&calls, &proof).expect("the last read is wrong")
    };
    let excerpt = |value, calls: &[u32], earlier| Excerpt {
        start: Counter(value),
        calls: calls.to_vec(),
        earlier,
    };

    // Two adds started and ended between the reads, but the second read is only one higher.
    let open = Call { answer: None, ..add(400, 400, 1) };
    let lost = [open, read(401, 401, 101), add(402, 403, 1), add(402, 403, 1), read(404, 405, 102)];
    assert_eq!(about(&lost), excerpt(101, &[201, 202, 203, 204], 101));

    let unread = [add(400, 401, 1), add(402, 403, 1), read(404, 405, 101)];
    assert_eq!(about(&unread), excerpt(100, &[199, 200, 201, 202], 100));

    // The read is too high, even if all open adds are counted.
    let surplus = [add(400, 409, 1), add(402, 403, 1), read(404, 405, 104), add(406, 407, 1)];
    assert_eq!(about(&surplus), excerpt(100, &[199, 200, 201, 202], 100));
}

#[test]
fn without_an_earlier_read_what_had_ended_is_summed_up() {
    let mut calls: Vec<Call<Counter>> = (0..20).map(|n| add(2 * n, 2 * n + 1, 3)).collect();
    calls.extend([add(40, 50, 3), read(41, 42, 57)]);
    let violation = &judge(&Counter(0), &calls).violations[0];
    assert_eq!(
        violation.operations,
        [41],
        "the read alone, since it shows less than the 20 ended adds"
    );
    assert_eq!(violation.earlier, Some(Earlier { operations: 20, state: "60".to_owned() }));
}

/// Checks a counterexample again from its own initial state, as if it were loaded from its file.
fn again(calls: &[Call<Counter>], violation: &Violation) -> Vec<Violation> {
    let Some(Earlier { operations, state }) = violation.earlier.clone() else {
        panic!("{violation:?}")
    };
    let is_chosen = |call: &&Call<Counter>| violation.operations.contains(&call.index);
    let load = |_: Option<&str>, calls| KeyCalls {
        initial: Counter(state.parse().expect("a number")),
        earlier: operations,
        calls,
    };
    let calls = calls.iter().filter(is_chosen).cloned().collect();
    linearizable_keys(vec![Part { key: None, size: 1, calls }], &load, &options()).violations
}

#[test]
fn an_excerpt_is_told_alike_when_it_is_judged_again() {
    let mut draw = Draw::new(22);
    for amount in [1, -1] {
        let mut compared = 0;
        for _ in 0..1_000 {
            let calls = draw_history(&[amount], (100, 50), &mut draw);
            let judgement = judge(&Counter(0), &calls);
            let is_short = |violation: &&Violation| {
                violation.earlier.is_some() && violation.operations.len() <= 8
            };
            for violation in judgement.violations.iter().filter(is_short) {
                compared += 1;
                assert_eq!(again(&calls, violation), std::slice::from_ref(violation), "{calls:?}");
            }
        }
        assert!(compared > 20, "{amount}: {compared}");
    }
}
