//! Tests sets that are read as a whole, and sets in which each operation uses one element.

pub(crate) mod busy;

use super::{VerdictCounts, assert_heeds_budget, call, find};
use crate::specs::keyed::Keyed;
use crate::specs::member::{self, Member};
use crate::specs::set::{Op, Ret, Set};
use crate::tests::draw::{Draw, Family};
use crate::tests::generate::{Item, Source, every, history, small};
use crate::tests::oracle::is_legal;
use crate::{Answer, Budget, Call, Finding, Limits, Spec, Verdict};
use busy::{Busy, busy};
use std::assert_matches;
use std::collections::BTreeSet;
use std::sync::Arc;

type Small = Set<u8>;

fn of(elements: &[u8]) -> BTreeSet<u8> {
    elements.iter().copied().collect()
}

fn empty() -> Small {
    Set(BTreeSet::new())
}

fn items(elements: &[u8]) -> Ret<u8> {
    Ret::Items(of(elements))
}

fn add(start: u64, end: u64, element: u8) -> Call<Small> {
    call(start, end, Op::Add(element), Ret::Done)
}

fn read(start: u64, end: u64, elements: &[u8]) -> Call<Small> {
    call(start, end, Op::Read, items(elements))
}

#[test]
fn all_small_histories() {
    let mut menu: Vec<Item<Small>> = Vec::new();
    for element in [1, 2] {
        menu.push((Op::Add(element), Some(Ret::Done)));
        menu.push((Op::Add(element), None));
    }
    for shown in [&[] as &[u8], &[1], &[2], &[1, 2]] {
        menu.push((Op::Read, Some(items(shown))));
    }

    let mut tally = VerdictCounts::default();
    every(&menu, 3, |calls| tally.ask(&empty(), calls));
    every(&menu, 3, |calls| tally.ask(&Set(of(&[1])), calls));
    every(&menu, 4, |calls| tally.ask(&empty(), calls));

    println!("all histories of 3 and of 4 operations of a set: {tally:?}");
    assert!(
        tally.legal > 10_000 && tally.illegal > 100_000,
        "both verdicts are common enough to be tested"
    );
}

fn proof(calls: &[Call<Small>]) -> Vec<u32> {
    match find(&empty(), calls) {
        Finding::Illegal { calls, by: "set" } => calls,
        other => panic!("{other:?}"),
    }
}

#[test]
fn proofs_keep_what_their_reads_rely_on() {
    // A read of an element that was never added is illegal on its own.
    assert_eq!(proof(&[add(0, 1, 1), read(2, 3, &[1, 9]), add(4, 5, 2)]), [1]);

    // The two reads show different elements. The fourth add is in neither read.
    let halves = [
        add(0, 9, 1),
        add(1, 9, 2),
        add(2, 9, 3),
        read(3, 8, &[1, 2]),
        read(4, 8, &[1, 3]),
        add(5, 6, 4),
    ];
    assert_eq!(proof(&halves), [0, 1, 2, 3, 4]);

    // This is the same history, but the larger read ends first.
    let sizes = [add(0, 9, 1), add(1, 9, 2), add(2, 9, 3), read(3, 7, &[2, 3]), read(4, 8, &[1])];
    assert_eq!(proof(&sizes), [0, 1, 2, 3, 4]);

    // The read misses the element of a completed add. It shows another element, so the add of that
    // element is in the counterexample too.
    let lost = [add(0, 1, 1), add(2, 3, 2), read(4, 5, &[2]), add(6, 7, 3)];
    assert_eq!(proof(&lost), [0, 1, 2]);

    // A read shows the later of two adds but not the earlier one. The read is open during both.
    let swapped = [read(0, 9, &[2]), add(1, 2, 1), add(3, 4, 2), add(5, 6, 3)];
    assert_eq!(proof(&swapped), [0, 1, 2]);

    // Of two conflicts, the earlier one is reported.
    let two = [add(0, 1, 1), read(2, 3, &[]), add(4, 5, 2), read(6, 7, &[1])];
    assert_eq!(proof(&two), [0, 1]);
}

#[test]
fn a_large_set_takes_steps_in_proportion() {
    let count: u64 = 20_000;
    let mut calls: Vec<Call<Set<u64>>> = Vec::new();
    let mut push = |op, ret| {
        let start = 2 * calls.len() as u64;
        let answer = Some(Answer { end: start + 1, ret });
        calls.push(Call { index: start, process: start % 7, start, op, answer });
    };

    for element in 0..count {
        push(Op::Add(element), Ret::Done);
        if (element + 1) % (count / 20) == 0 {
            push(Op::Read, Ret::Items((0..=element).collect()));
        }
    }

    let initial = Set(BTreeSet::new());
    let work = count + 20 * count;
    let mut budget = Budget::new(Limits { steps: 3 * work, ..Limits::default() }, &|| false);
    let found = initial.specialised(&calls, true, &mut budget);
    assert_matches!(found, Ok(Finding::Legal { order, .. }) if order.len() == calls.len());
    assert_heeds_budget(&initial, &calls);
}

/// Sets are large, so they dominate the memory use of a search.
#[test]
fn a_set_says_how_large_it_is() {
    assert_eq!(empty().heap_bytes(), 0, "an empty set allocates nothing");
    assert!(Set((0..1_000_u64).collect()).heap_bytes() >= 8_000, "1,000 elements of 8 bytes");
}

#[test]
fn a_violation_is_told() {
    let judgement = crate::tests::judge(&empty(), &[add(0, 1, 1), add(2, 3, 2), read(4, 5, &[2])]);
    assert_eq!(judgement.ruling, Verdict::Invalid);
    assert_eq!(
        judgement.violations[0].operations,
        [0, 2, 4],
        "both adds, and the read that misses the first"
    );
    let why = &judgement.violations[0].blocked[0].why;
    assert_eq!(why, "finds {1, 2}, so the result would be read → {1, 2}");
}

/// If no operation reads the whole set, checking each element separately gives the same verdict as
/// checking the whole set.
#[test]
fn element_by_element_is_the_same() {
    let mut illegal = 0;
    for seed in 0..10_000 {
        let draw = &mut Draw::new(seed);
        let family = Family { values: 2, ..small(seed, draw) };
        let mut members = Members;
        let initial = Set(if seed % 2 == 0 { of(&[1]) } else { of(&[]) });
        let whole = history(&initial, family, &mut members, draw);

        let legal = is_legal(&initial, &whole);
        let split = [1, 2].map(|element| {
            let calls: Vec<_> = whole.iter().filter_map(|call| on_element(call, element)).collect();
            crate::tests::is_valid(&Keyed(Member(initial.0.contains(&element))), &calls)
        });
        assert_eq!(split == [true, true], legal, "seed {seed}: {whole:#?}");
        illegal += u64::from(!legal);
    }

    println!("10000 histories of a set element by element, {illegal} illegal");
    assert!(illegal > 1_000 && illegal < 9_000, "both verdicts are common enough to be tested");
}

/// Chooses random operations on single elements, and none on the whole set.
struct Members;

impl Source<Small> for Members {
    fn operation(&mut self, _: u64, _: u64, _: u64, draw: &mut Draw) -> Op<u8> {
        let element = 1 + draw.below(2) as u8;
        match draw.below(5) {
            0 | 1 => Op::Add(element),
            2 => Op::Remove(element),
            _ => Op::Contains(element),
        }
    }

    fn wrong(&mut self, _: &Op<u8>, ret: Ret<u8>, _: &mut Draw) -> Ret<u8> {
        if let Ret::Bool(found) = ret { Ret::Bool(!found) } else { ret }
    }
}

/// Converts a call to a call on the element `wanted`. Returns `None` if it uses another element.
fn on_element(call: &Call<Small>, wanted: u8) -> Option<Call<Keyed<Member>>> {
    let (op, element) = match call.op {
        Op::Add(element) => (member::Op::Add, element),
        Op::Remove(element) => (member::Op::Remove, element),
        Op::Contains(element) => (member::Op::Contains, element),
        Op::Read => panic!("not element by element"),
    };
    let answer = call.answer.as_ref().map(|answer| {
        let ret = match answer.ret {
            Ret::Bool(found) => member::Ret::Bool(found),
            _ => member::Ret::Done,
        };
        Answer { end: answer.end, ret }
    });
    let op = (Arc::from(element.to_string()), op);
    (element == wanted).then_some(Call {
        index: call.index,
        process: call.process,
        start: call.start,
        op,
        answer,
    })
}

fn remove(start: u64, end: u64, element: u8) -> Call<Small> {
    call(start, end, Op::Remove(element), Ret::Done)
}

fn contains(start: u64, end: u64, element: u8, found: bool) -> Call<Small> {
    call(start, end, Op::Contains(element), Ret::Bool(found))
}

#[test]
fn proofs_of_sets_that_shrink_keep_what_they_rely_on() {
    // The element was removed before the `contains`. Because of the remove, the add is not needed
    // for the counterexample.
    let removed = [add(0, 1, 1), remove(2, 3, 1), add(4, 5, 2), contains(6, 7, 1, true)];
    assert_eq!(proof(&removed), [1, 3]);

    // The counterexample contains all calls on the removed element that the reads could have
    // observed, and one add of the other element.
    let stale = [
        add(0, 1, 1),
        add(2, 3, 2),
        add(4, 5, 2),
        remove(6, 7, 1),
        read(8, 9, &[1, 2]),
        remove(10, 11, 2),
    ];
    assert_eq!(proof(&stale), [1, 3, 4]);

    // No call can have removed the element, so its add and the last read are enough.
    let vanished = [add(0, 1, 1), remove(2, 3, 2), read(4, 5, &[1]), read(6, 7, &[])];
    assert_eq!(proof(&vanished), [0, 3]);
}

#[test]
fn a_call_of_unknown_outcome_changes_an_element_once() {
    let lost = |start, op| Call { answer: None, ..call(start, start, op, Ret::Done) };
    let once = [lost(0, Op::Add(1)), read(2, 3, &[1]), remove(4, 5, 1), read(6, 7, &[])];
    assert_matches!(find(&empty(), &once), Finding::Legal { order, .. } if order == [0, 1, 2, 3]);

    let twice = [&once[..], &[read(8, 9, &[1])]].concat();
    assert!(
        !matches!(find(&empty(), &twice), Finding::Legal { .. }),
        "one add cannot have happened twice"
    );
    assert_eq!(crate::tests::judge(&empty(), &twice).ruling, Verdict::Invalid);
}

/// Chooses random operations on `elements` elements. `shares` contains the percentages of adds,
/// removes and `contains`. The other operations are reads of the whole set.
fn mixed(elements: u64, shares: [u64; 3]) -> impl FnMut(u64, &mut Draw) -> Op<u64> {
    move |_, draw| {
        let element = draw.below(elements);
        let [adds, removes, questions] = shares;
        match draw.below(100) {
            kind if kind < adds => Op::Add(element),
            kind if kind < adds + removes => Op::Remove(element),
            kind if kind < adds + removes + questions => Op::Contains(element),
            _ => Op::Read,
        }
    }
}

/// Tests sets with few and with many elements. 10 or 100 busy clients use each set, and 5 % of the
/// outcomes are unknown. Each history is checked unchanged, and then with one very stale read.
#[test]
fn busy_sets_are_decided() {
    let initial = Set(BTreeSet::new());
    let mut legal = 0;
    let mut illegal = 0;
    let mut declined = 0;

    for elements in [4, 50, 150, 1_000] {
        for (seed, shares) in (0..).zip([[40, 20, 20], [30, 30, 0], [45, 5, 45]]) {
            let clients = if seed == 1 { 10 } else { 100 };
            let family = Busy { clients, operations: 5_000, unknown_percent: 5, seed };
            let mut calls = busy(&initial, family, mixed(elements, shares));
            match find(&initial, &calls) {
                Finding::Legal { .. } => {
                    // `ask` replays the order.
                    VerdictCounts::default().ask(&initial, &calls);
                    legal += 1;
                }
                Finding::Declined(_) => declined += 1,
                Finding::Illegal { .. } => panic!("{elements} elements, seed {seed}"),
            }

            let read = |call: &Call<Set<u64>>| match call.answer.as_ref().map(|answer| &answer.ret)
            {
                Some(ret @ Ret::Items(_)) => Some(ret.clone()),
                _ => None,
            };
            let old = calls[2_000..].iter().find_map(read).expect("there are reads");
            let late = calls[4_000..].iter_mut().find(|call| read(call).is_some());
            let answer = late.and_then(|call| call.answer.as_mut()).expect("there are reads");
            if elements < 50 || answer.ret == old {
                continue;
            }

            answer.ret = old;
            match find(&initial, &calls) {
                Finding::Legal { .. } => panic!("{elements} elements, seed {seed}"),
                Finding::Declined(_) => declined += 1,
                Finding::Illegal { calls: proof, .. } => {
                    let part: Vec<_> =
                        proof.iter().map(|place| calls[*place as usize].clone()).collect();
                    assert!(part.len() < 1_500, "{}", part.len());
                    assert_matches!(
                        find(&initial, &part),
                        Finding::Illegal { .. },
                        "the proof is illegal on its own"
                    );
                    illegal += 1;
                }
            }
        }
    }

    println!("busy sets: {legal} legal, {illegal} illegal, {declined} declined");
    assert!(legal >= 11 && illegal >= 8, "{legal} legal, {illegal} illegal, {declined} declined");
}
