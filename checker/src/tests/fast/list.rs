//! Tests lists, and transactions on several lists.

use super::{VerdictCounts, assert_heeds_budget, call, find};
use crate::specs::list::{List, Micro, Op, Ret, Transactions};
use crate::tests::differential::subjects::transactions::{RandomTransactions, key};
use crate::tests::draw::{Draw, Family};
use crate::tests::generate::{Item, Source, every, history, small};
use crate::tests::oracle::is_legal;
use crate::{Answer, Budget, Call, Finding, Limits, Spec, Verdict};
use std::assert_matches;
use std::collections::BTreeMap;

type Small = List<u8>;
type Lists = Transactions<u8>;

fn append(start: u64, end: u64, element: u8) -> Call<Small> {
    call(start, end, Op::Append(element), Ret::Done)
}

fn read(start: u64, end: u64, elements: &[u8]) -> Call<Small> {
    call(start, end, Op::Read, Ret::Items(elements.to_vec()))
}

fn reads() -> Vec<Vec<u8>> {
    vec![vec![], vec![1], vec![2], vec![1, 2], vec![2, 1], vec![1, 1], vec![3, 1]]
}

#[test]
fn all_small_histories() {
    let mut menu: Vec<Item<Small>> = Vec::new();
    for element in [1, 2] {
        menu.push((Op::Append(element), Some(Ret::Done)));
        menu.push((Op::Append(element), None));
    }
    menu.extend(reads().into_iter().map(|items| (Op::Read, Some(Ret::Items(items)))));

    let mut tally = VerdictCounts::default();
    every(&menu, 3, |calls| tally.ask(&List(vec![]), calls));
    every(&menu, 3, |calls| tally.ask(&List(vec![3]), calls));
    menu.truncate(9);
    every(&menu, 4, |calls| tally.ask(&List(vec![]), calls));

    println!("all histories of 3 and of 4 operations of a list: {tally:?}");
    assert!(
        tally.legal > 10_000 && tally.illegal > 100_000,
        "both verdicts are common enough to be tested"
    );
}

fn proof(calls: &[Call<Small>]) -> Vec<u32> {
    match find(&List(vec![]), calls) {
        Finding::Illegal { calls, by: "list" } => calls,
        other => panic!("{other:?}"),
    }
}

#[test]
fn proofs_keep_what_their_reads_rely_on() {
    // A read of an element that was never appended is illegal on its own. A read that shows an
    // element twice is illegal together with the element's only append.
    assert_eq!(proof(&[append(0, 1, 1), read(2, 3, &[1, 9])]), [1]);
    assert_eq!(proof(&[append(0, 1, 1), append(2, 3, 2), read(4, 5, &[1, 2, 1])]), [0, 2]);

    // No list can satisfy both reads. Neither of them shows the fourth element.
    let forked = [
        append(0, 9, 1),
        append(1, 9, 2),
        append(2, 9, 3),
        read(3, 8, &[1, 2]),
        read(4, 8, &[1, 3]),
        append(5, 6, 4),
    ];
    assert_eq!(proof(&forked), [0, 1, 2, 3, 4]);

    // The shortest read that shows the order of two appends is enough.
    let swapped = [
        append(0, 1, 1),
        append(2, 3, 2),
        append(4, 9, 3),
        read(5, 9, &[2, 1]),
        read(6, 9, &[2, 1, 3]),
    ];
    assert_eq!(proof(&swapped), [0, 1, 3]);

    // A stale read.
    let stale = [append(0, 1, 1), append(2, 3, 2), read(4, 5, &[1]), read(6, 7, &[1, 2])];
    assert_eq!(proof(&stale), [0, 1, 2]);
}

/// Chooses random operations with only a few different elements.
struct FewElements(u64);

impl Source<Small> for FewElements {
    fn operation(&mut self, _: u64, _: u64, _: u64, draw: &mut Draw) -> Op<u8> {
        match draw.percent(60) {
            true => Op::Append(draw.below(self.0) as u8),
            false => Op::Read,
        }
    }

    fn wrong(&mut self, _: &Op<u8>, ret: Ret<u8>, draw: &mut Draw) -> Ret<u8> {
        let Ret::Items(mut items) = ret else { return ret };
        let place = draw.below(1 + items.len() as u64) as usize;
        match draw.below(4) {
            0 => drop(items.pop()),
            1 => items.push(draw.below(self.0) as u8),
            2 if place + 1 < items.len() => items.swap(place, place + 1),
            _ => items.insert(place, draw.below(self.0) as u8),
        }
        Ret::Items(items)
    }
}

#[test]
fn repeated_elements_agree_with_all_orders() {
    let mut tally = VerdictCounts::default();
    for seed in 0..60_000 {
        let draw = &mut Draw::new(seed);
        let family = Family { operations: 3 + draw.below(6), ..small(seed, draw) };
        let initial = List(if seed % 5 == 0 { vec![0] } else { vec![] });
        let calls = history(&initial, family, &mut FewElements(1 + seed % 3), draw);
        tally.ask(&initial, &calls);
        if let Finding::Legal { .. } = find(&initial, &calls) {
            assert!(is_legal(&initial, &calls), "seed {seed}: {calls:#?}");
        }
    }
    println!("60000 histories of a list of few elements: {tally:?}");
    assert!(tally.legal > 20_000 && tally.illegal > 5_000 && tally.declined == 0, "{tally:?}");
}

#[test]
fn proofs_of_repeated_elements_are_short() {
    // The read shows more elements than were appended before it ended.
    let early = [append(0, 1, 1), append(2, 3, 2), read(4, 5, &[1, 2, 1]), append(6, 7, 1)];
    assert_eq!(proof(&early), [0, 2]);

    // An append that ended before the last read is missing from it. The first read and the append
    // of 3 are not needed.
    let missing = [
        read(0, 1, &[]),
        append(2, 3, 1),
        append(4, 5, 1),
        append(6, 20, 3),
        read(8, 9, &[1]),
        read(10, 11, &[1, 1]),
        append(12, 13, 1),
    ];
    assert_eq!(proof(&missing), [1, 2, 4]);

    // An append of another element had ended, but the read does not show it.
    let other = [append(0, 1, 1), append(2, 3, 1), append(4, 5, 2), read(6, 7, &[1, 1])];
    assert_eq!(proof(&other), [0, 1, 2, 3]);
}

#[test]
fn a_long_list_takes_steps_in_proportion() {
    let count: u64 = 20_000;
    let mut calls: Vec<Call<List<u64>>> = Vec::new();
    let mut time = 0;
    for element in 0..count {
        time += 2;
        calls.push(Call {
            index: time,
            process: element % 7,
            start: time,
            op: Op::Append(element),
            answer: Some(Answer { end: time + 1, ret: Ret::Done }),
        });
        if element % 1_000 == 999 {
            time += 2;
            let answer = Some(Answer { end: time + 1, ret: Ret::Items((0..=element).collect()) });
            calls.push(Call { index: time, process: 8, start: time, op: Op::Read, answer });
        }
    }

    let initial = List(vec![]);
    let mut budget = Budget::new(Limits { steps: 20 * count, ..Limits::default() }, &|| false);
    let found = initial.specialised(&calls, true, &mut budget);
    assert_matches!(found, Ok(Finding::Legal { order, .. }) if order.len() == calls.len());
    assert_heeds_budget(&initial, &calls);
}

/// Lists are large, so they dominate the memory use of a search.
#[test]
fn lists_say_how_large_they_are() {
    assert_eq!(List::<u64>(vec![]).heap_bytes(), 0, "an empty list allocates nothing");
    assert_eq!(List(vec![0_u64; 100]).heap_bytes(), 800, "100 elements of 8 bytes");
    let two = Transactions([(key(0), vec![0_u64; 100]), (key(1), vec![0; 100])].into());
    assert!(two.heap_bytes() >= 1_600, "200 elements of 8 bytes");
}

#[test]
fn a_violation_is_told() {
    let calls = [append(0, 1, 1), append(2, 3, 2), read(4, 5, &[1]), read(6, 7, &[1, 2])];
    let judgement = crate::tests::judge(&List(vec![]), &calls);
    assert_eq!(judgement.ruling, Verdict::Invalid);
    assert_eq!(
        judgement.violations[0].operations,
        [0, 2, 4],
        "both appends, and the read that misses the second"
    );
    let why = &judgement.violations[0].blocked[0].why;
    assert_eq!(why, "finds [1, 2], so the result would be read → [1, 2]");
}

fn nothing() -> Lists {
    Transactions(BTreeMap::new())
}

/// If the algorithm declines a history, the search decides it. If every transaction uses only one
/// key, the history is split by key.
#[test]
fn transactions_are_checked_whole_unless_each_has_one_key() {
    let mut illegal = 0;
    let mut split = 0;
    let mut declined = 0;
    let rounds = 10_000;
    for seed in 0..rounds {
        let draw = &mut Draw::new(seed);
        let family = Family { operations: 2 + draw.below(4), ..small(seed, draw) };
        let operations = 1 + seed % 3;
        let calls = history(
            &nothing(),
            family,
            &mut RandomTransactions { operations, keys: 2, filled: false },
            draw,
        );

        let judgement = crate::tests::judge(&nothing(), &calls);
        let legal = is_legal(&nothing(), &calls);
        assert_eq!(judgement.ruling == Verdict::Valid, legal, "seed {seed}: {calls:#?}");
        assert_ne!(judgement.ruling, Verdict::Unknown);
        illegal += u64::from(!legal);
        split += u64::from(judgement.partitions > 1);
        declined += u64::from(matches!(find(&nothing(), &calls), Finding::Declined(_)));
    }

    println!(
        "{rounds} histories of transactions, {illegal} illegal, {split} split, {declined} not lists"
    );
    assert!(
        illegal > 1_000 && split > 1_000 && declined > 1_000,
        "each kind of history is common enough to be tested"
    );
}

#[test]
fn a_transaction_reads_what_it_appended() {
    let op = vec![
        Micro::Append(key(0), 1),
        Micro::Read(key(0)),
        Micro::Read(key(1)),
        Micro::Append(key(0), 2),
    ];
    let mut state = nothing();
    let ret = crate::SequentialSpec::invoke(&mut state, &op);

    assert_eq!(ret, [vec![1], vec![]]);
    assert_eq!(state.describe_state(), "x [1, 2]");
    assert_eq!(nothing().describe_state(), "all empty");
    let text = Lists::describe(&op, Some(&ret));
    assert_eq!(text, "append 1 to x, read x → [1], read y → [], append 2 to x");

    assert_eq!(Lists::key(&op), None, "the transaction uses two keys");
    assert_eq!(
        Lists::key(&op[..2].to_vec()),
        Some("x".to_owned()),
        "its first two steps use only x"
    );
    assert_eq!(Lists::key(&vec![]), None, "an empty transaction uses no key");
}
