//! Tests the algorithm for strings.

use super::{VerdictCounts, assert_heeds_budget, assert_proof, call, find};
use crate::fast::string::unexplained;
use crate::specs::string::{Op, Ret, Text};
use crate::tests::draw::{Draw, Family};
use crate::tests::generate::{Item, Source, every, history, small};
use crate::tests::oracle::is_legal;
use crate::{Budget, Call, Finding, Limits, Spec, Verdict};
use std::assert_matches;

fn append(start: u64, end: u64, text: &str) -> Call<Text> {
    call(start, end, Op::Append(text.to_owned()), Ret::Done)
}

fn write(start: u64, end: u64, text: &str) -> Call<Text> {
    call(start, end, Op::Write(text.to_owned()), Ret::Done)
}

fn read(start: u64, end: u64, string: &str) -> Call<Text> {
    call(start, end, Op::Read, Ret::Value(string.to_owned()))
}

fn empty() -> Text {
    Text::default()
}

#[test]
fn all_small_histories() {
    let mut menu: Vec<Item<Text>> = Vec::new();
    for (op, asked) in [("a", true), ("b", true), ("w", false), ("", false)] {
        let op = if asked { Op::Append(op.to_owned()) } else { Op::Write(op.to_owned()) };
        menu.extend([None, Some(Ret::Done)].map(|ret| (op.clone(), ret)));
    }
    let shown = ["", "a", "w", "ab", "ba", "wa", "aa", "aw", "x"];
    menu.extend(shown.map(|string| (Op::Read, Some(Ret::Value(string.to_owned())))));

    let mut tally = VerdictCounts::default();
    every(&menu, 3, |calls| tally.ask(&empty(), calls));
    // Also test histories of four operations, with fewer different operations.
    let few: Vec<Item<Text>> = [0, 1, 3, 5, 9, 10, 11, 13].map(|kind| menu[kind].clone()).into();
    every(&few, 4, |calls| tally.ask(&empty(), calls));

    println!("all histories of 3 and of 4 operations of a string: {tally:?}");
    assert!(tally.legal > 10_000 && tally.illegal > 100_000, "{tally:?}");
}

fn proof(calls: &[Call<Text>]) -> Vec<u32> {
    match find(&empty(), calls) {
        Finding::Illegal { calls, by: "string" } => calls,
        other => panic!("{other:?}"),
    }
}

#[test]
fn proofs_keep_what_their_reads_rely_on() {
    // The read shows a text that no call writes or appends.
    let unknown = [append(0, 1, "a"), append(2, 3, "b"), append(4, 5, "c"), read(6, 7, "a?b")];
    assert_eq!(proof(&unknown), [0, 3]);

    // Two cases: a read that shows a text twice, and a read that shows a written text in the middle
    // of the string.
    assert_eq!(proof(&[append(0, 1, "a"), append(2, 3, "b"), read(4, 5, "aa")]), [0, 2]);
    assert_eq!(proof(&[write(0, 1, "w"), append(2, 3, "a"), read(4, 5, "aw")]), [0, 1, 2]);

    // The read depends on the write that emptied the string.
    let emptied = [write(0, 1, "w"), write(2, 3, ""), append(4, 5, "a"), read(6, 7, "aa")];
    assert_eq!(proof(&emptied), [1, 2, 3]);

    // No string can satisfy both reads.
    let forked = [
        append(0, 9, "a"),
        append(1, 9, "b"),
        append(2, 9, "c"),
        read(3, 8, "ab"),
        read(4, 8, "ac"),
        append(5, 6, "d"),
    ];
    assert_eq!(proof(&forked), [0, 1, 2, 3, 4]);

    // The shortest read that shows the order of two appends is enough.
    let swapped = [
        append(0, 1, "a"),
        append(2, 3, "b"),
        append(4, 9, "c"),
        read(5, 9, "ba"),
        read(6, 9, "bac"),
    ];
    assert_eq!(proof(&swapped), [0, 1, 3]);

    // An unobserved append is ordered in real time between two observed appends.
    let between = [append(0, 1, "a"), append(2, 3, "b"), append(4, 5, "c"), read(6, 7, "ac")];
    assert_eq!(proof(&between), [0, 1, 2, 3]);
}

#[test]
fn an_append_that_nobody_sees_is_anywhere_else() {
    let legal = |calls: &[Call<Text>]| match find(&empty(), calls) {
        Finding::Legal { by: "string", .. } => true,
        Finding::Illegal { .. } => false,
        other => panic!("{other:?}"),
    };
    // The read shows only the write, so the append may come before the write, but not after it.
    assert!(legal(&[append(0, 9, "a"), write(1, 2, "w"), read(10, 11, "w")]));
    assert!(!legal(&[write(0, 1, "w"), append(2, 3, "a"), read(4, 5, "w")]));
    assert!(legal(&[append(0, 1, "a"), append(2, 5, "b"), read(3, 4, "a")]));
}

#[test]
fn texts_that_cannot_be_told_apart_are_declined() {
    let declined = |calls: &[Call<Text>]| matches!(find(&empty(), calls), Finding::Declined(_));
    // It is unclear which of the two calls the read shows.
    assert!(declined(&[append(0, 9, "a"), write(1, 9, "a"), read(2, 9, "a")]));
    assert!(declined(&[append(0, 1, "a"), write(2, 3, "ab"), append(4, 5, "b")]));
    assert!(declined(&[append(0, 1, "")]));
    // Equal texts do no harm if no read shows them.
    assert!(!declined(&[append(0, 9, "a"), append(1, 9, "a"), write(2, 9, "a")]));
    assert!(!declined(&[write(0, 1, "a"), write(2, 3, "a"), write(4, 5, ""), write(6, 7, "")]));
}

/// Two appends have the same text, but it is clear which one a read shows. An earlier read, the
/// call that wrote the preceding text, or the preceding string rules out the other append.
#[test]
fn repeated_texts_are_told_apart_by_time() {
    let early = [append(0, 1, "a"), read(2, 3, "a"), append(4, 5, "a"), append(6, 7, "b")];
    let late = [append(0, 1, "a"), write(2, 3, "w"), append(4, 5, "a"), append(6, 7, "b")];
    for (calls, right, wrong, why) in
        [(&early, "aab", "ab", [0, 2, 3, 4]), (&late, "wab", "wb", [1, 2, 3, 4])]
    {
        let with = |string| calls.iter().cloned().chain([read(8, 9, string)]).collect::<Vec<_>>();
        assert_matches!(find(&empty(), &with(right)), Finding::Legal { .. }, "{right}");
        assert_eq!(proof(&with(wrong)), why, "{wrong}");
    }

    // The read shows the write. If it showed the append of `a`, the string would also contain the
    // text before that append.
    let written = [append(0, 1, "b"), write(2, 9, "a"), append(3, 9, "a"), read(4, 9, "a")];
    assert_matches!(find(&empty(), &written), Finding::Legal { .. });
}

/// Without writes, the real-time order determines which of several equal appends is shown.
#[test]
fn strings_that_only_grow_are_decided() {
    let mut tally = VerdictCounts::default();
    for seed in 0..60_000 {
        let draw = &mut Draw::new(seed);
        let family = Family { operations: 3 + draw.below(6), ..small(seed, draw) };
        let calls = history(&empty(), family, &mut Few(3 + seed % 2), draw);
        tally.ask(&empty(), &calls);
        if let Finding::Legal { .. } = find(&empty(), &calls) {
            assert!(is_legal(&empty(), &calls), "seed {seed}: {calls:#?}");
        }
    }

    println!("60000 histories of appends of few texts: {tally:?}");
    assert!(tally.legal > 10_000 && tally.illegal > 3_000 && tally.declined == 0, "{tally:?}");

    // Two cases: a read that ends in the middle of a text, and two reads that no string can satisfy
    // together.
    let within = [append(0, 1, "ab"), append(2, 3, "ab"), read(4, 5, "aba")];
    assert_eq!(proof(&within), [2]);
    let forked = [
        append(0, 9, "a"),
        append(1, 9, "a"),
        append(2, 9, "b"),
        read(3, 8, "ab"),
        read(4, 8, "aa"),
        append(10, 11, "a"),
    ];
    assert_eq!(proof(&forked), [0, 1, 2, 3, 4]);
}

/// If one text is a prefix of another, a string can be split in several ways.
#[test]
fn nested_texts_agree_with_all_orders() {
    let mut tally = VerdictCounts::default();
    for seed in 0..60_000 {
        let draw = &mut Draw::new(seed);
        let family = Family { operations: 3 + draw.below(6), ..small(seed, draw) };
        let calls = history(&empty(), family, &mut Few(5), draw);
        tally.ask(&empty(), &calls);
        let legal = is_legal(&empty(), &calls);
        match find(&empty(), &calls) {
            Finding::Legal { .. } => assert!(legal, "seed {seed}: {calls:#?}"),
            // With so few calls, the algorithm finds an order for every legal history.
            _ => assert!(!legal, "seed {seed}: {calls:#?}"),
        }
    }
    println!("60000 histories of appends of nested texts: {tally:?}");
    assert!(tally.legal > 10_000 && tally.illegal > 3_000, "{tally:?}");
}

#[test]
fn proofs_of_nested_texts_say_what_is_wrong() {
    // The last read shows less than an earlier read that had already ended.
    let stale = [append(0, 1, "a"), append(2, 9, "ab"), read(3, 4, "aab"), read(5, 6, "a")];
    assert_eq!(proof(&stale), [0, 1, 2, 3]);

    // Both appends had ended, but the string is too short to contain both.
    let short = [append(0, 1, "a"), append(2, 3, "ab"), append(4, 9, "b"), read(5, 6, "ab")];
    assert_eq!(proof(&short), [0, 1, 3]);

    // The read shows more text than was appended before it ended.
    let long = [append(0, 1, "a"), append(2, 9, "ab"), read(3, 4, "aaba"), append(5, 6, "a")];
    assert_eq!(proof(&long), [0, 1, 2]);
}

/// A string may occur a second time, because a later append produces it again. This must not be
/// reported as a violation.
#[test]
fn states_that_come_again_are_made_again() {
    let emptied =
        [append(0, 1, "a"), read(2, 3, "a"), write(4, 5, ""), append(6, 7, "a"), read(8, 9, "a")];
    let rewritten = [
        write(0, 1, "w"),
        append(2, 3, "a"),
        read(4, 5, "wa"),
        write(6, 7, "w"),
        append(8, 9, "a"),
        read(10, 11, "wa"),
    ];
    let written =
        [write(0, 1, "a"), read(2, 3, "a"), write(4, 5, ""), append(6, 7, "a"), read(8, 9, "a")];

    for calls in [&emptied[..], &rewritten, &written] {
        let found = find(&empty(), calls);
        assert!(!matches!(found, Finding::Illegal { .. }), "{found:?} of {calls:#?}");
        assert_eq!(crate::tests::judge(&empty(), calls).ruling, Verdict::Valid);
    }

    // The same holds for a history that is too long for the confirming search.
    let mut calls = rewritten.to_vec();
    let mut string = "wa".to_owned();
    for number in 0..70 {
        let text = format!("{number},");
        string.push_str(&text);
        calls.push(append(12 + 2 * number, 13 + 2 * number, &text));
    }
    calls.push(read(200, 201, &string));
    assert_eq!(crate::tests::judge(&empty(), &calls).ruling, Verdict::Valid);
}

/// A few texts are written and appended repeatedly. Every decision must be correct, and enough
/// histories must be decided.
#[test]
fn repeated_texts_agree_with_all_orders() {
    let mut tally = VerdictCounts::default();
    for seed in 0..60_000 {
        let draw = &mut Draw::new(seed);
        let family = Family { operations: 3 + draw.below(6), ..small(seed, draw) };
        let calls = history(&empty(), family, &mut Few(seed % 3), draw);
        tally.ask(&empty(), &calls);
        if let Finding::Legal { .. } = find(&empty(), &calls) {
            assert!(is_legal(&empty(), &calls), "seed {seed}: {calls:#?}");
        }
    }
    println!("60000 histories of a string of few texts: {tally:?}");
    assert!(tally.legal > 10_000 && tally.illegal > 3_000, "{tally:?}");
}

/// Tests reads that are illegal on their own.
#[test]
fn unexplained_reads_are_wrong_in_every_order() {
    let mut illegal = 0;
    let mut found = 0;
    for seed in 0..60_000 {
        let draw = &mut Draw::new(seed);
        let family = Family { operations: 3 + draw.below(6), ..small(seed, draw) };
        let calls = history(&empty(), family, &mut Few([0, 1, 5, 6][(seed % 4) as usize]), draw);
        let mut budget = Budget::new(Limits::default(), &|| false);
        let proof = unexplained::find(&calls, &mut budget).expect("the budget is enough");
        illegal += u64::from(!is_legal(&empty(), &calls));
        if let Some(proof) = proof {
            found += 1;
            assert_proof(
                &empty(),
                &calls,
                &proof.iter().map(|span| span.call).collect::<Vec<u32>>(),
            );
        }
    }

    println!("{illegal} illegal histories of few texts, {found} with an unexplained read");
    assert!(found * 2 > illegal, "most illegal histories have a read that is wrong on its own");
}

/// Chooses random operations. The number selects the kind: two texts and a few writes, texts that
/// are prefixes of each other, or no writes.
struct Few(u64);

impl Source<Text> for Few {
    fn operation(&mut self, _: u64, _: u64, _: u64, draw: &mut Draw) -> Op {
        match (draw.below(8), self.0) {
            (0..=3, 3) => Op::Append(["a", "ba", "bb"][draw.below(3) as usize].to_owned()),
            (0 | 1, 6) => Op::Write(["a", "ab", "b"][draw.below(3) as usize].to_owned()),
            (0..=4, 5 | 6) => Op::Append(["a", "ab", "b", "ba"][draw.below(4) as usize].to_owned()),
            (0..=2, _) => Op::Append(["a", "b"][draw.below(2) as usize].to_owned()),
            (3, 0) => Op::Write("w".to_owned()),
            (3, 1) => Op::Write(["a", "w", ""][draw.below(3) as usize].to_owned()),
            _ => Op::Read,
        }
    }

    fn wrong(&mut self, _: &Op, ret: Ret, draw: &mut Draw) -> Ret {
        let Ret::Value(mut string) = ret else { return ret };
        match draw.below(3) {
            0 => drop(string.pop()),
            1 => string.push('a'),
            _ => string.insert(0, 'b'),
        }
        Ret::Value(string)
    }
}

/// Many calls have the same text, and one read is stale. Every step must count against the budget.
#[test]
fn repeated_texts_take_steps_in_proportion() {
    let count: u64 = 3_000;
    let mut calls = Vec::new();
    for nth in 0..count {
        calls.push(write(4 * nth, 4 * nth + 1, "w"));
        calls.push(read(4 * nth + 2, 4 * nth + 3, "w"));
    }
    calls.push(read(4 * count, 4 * count + 1, ""));
    let mut budget = Budget::new(Limits { steps: 40 * count, ..Limits::default() }, &|| false);
    let found = empty().specialised(&calls, true, &mut budget);
    assert_matches!(found, Ok(Finding::Illegal { .. }));
}

#[test]
fn a_long_string_takes_steps_in_proportion() {
    let count: u64 = 5_000;
    let mut calls = Vec::new();
    let mut string = String::new();
    for number in 0..count {
        let text = format!("{number},");
        let start = 4 * number;
        string.push_str(&text);
        calls.push(append(start, start + 1, &text));
        if number % 250 == 249 {
            calls.push(read(start + 2, start + 3, &string));
        }
    }

    let mut budget = Budget::new(Limits { steps: 40 * count, ..Limits::default() }, &|| false);
    let found = empty().specialised(&calls, true, &mut budget);
    assert_matches!(found, Ok(Finding::Legal { order, .. }) if order.len() == calls.len());
    assert_heeds_budget(&empty(), &calls);
}

#[test]
fn a_violation_is_told() {
    let judgement =
        crate::tests::judge(&empty(), &[append(0, 1, "a,"), append(2, 3, "b,"), read(4, 5, "b,")]);
    assert_eq!(judgement.ruling, Verdict::Invalid);
    assert_eq!(
        judgement.violations[0].operations,
        [0, 2, 4],
        "both appends, and the read that misses the first"
    );
    assert!(judgement.algorithms.contains_key("string"), "{judgement:?}");
}
