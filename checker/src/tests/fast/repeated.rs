//! Tests long histories of lists and strings. A hundred clients append only a few different
//! elements.

use crate::specs::list::{List, Op, Ret};
use crate::specs::string::{self, Text};
use crate::tests::draw::{Draw, Family};
use crate::tests::options;
use crate::tests::simulate::{Calls, simulate};
use crate::{Answer, Call, CheckResult, Limits, Options, Spec, Verdict, linearizable};

const FAMILY: Family = Family { unknown_percent: 5, ..Family::new(100, 5_000) };

/// Checks a history with a step limit of about a second.
fn judge<S: Spec>(initial: &S, calls: Vec<Call<S>>) -> CheckResult {
    let limits = Limits { steps: 50_000_000, ..Limits::default() };
    linearizable(initial, calls, &Options { limits, ..options() })
}

/// Returns the indexes of the calls whose answer satisfies `shown`.
fn answers<S: Spec>(calls: &[Call<S>], shown: impl Fn(&S::Ret) -> bool) -> Vec<usize> {
    let is_shown = |call: &Call<S>| call.answer.as_ref().is_some_and(|answer| shown(&answer.ret));
    (0..calls.len()).filter(|place| is_shown(&calls[*place])).collect()
}

fn list(seed: u64, elements: u64) -> Vec<Call<List<u64>>> {
    let operation: &dyn Fn(u64, &mut Draw) -> Op<u64> = &|_, draw| match draw.percent(50) {
        true => Op::Read,
        false => Op::Append(draw.below(elements)),
    };
    let wrong = &|_: &Op<u64>, _: &mut Draw| unreachable!("no answer is wrong");
    simulate(&List(vec![]), &Calls { operation, wrong }, FAMILY, &mut Draw::new(seed))
}

#[test]
fn lists_of_few_elements_are_decided() {
    for elements in [1, 5, 50] {
        let calls = list(elements, elements);
        let reads = answers(&calls, |ret| matches!(ret, Ret::Items(items) if items.len() > 100));
        let old = reads[reads.len() / 2 - 200];
        let late = reads[reads.len() / 2];
        assert_eq!(judge(&List(vec![]), calls.clone()).ruling, Verdict::Valid, "{elements}");

        // Test a stale read, and a read that has lost its last 101 elements.
        for loses in [false, true] {
            let mut calls = calls.clone();
            let mut shown = calls[if loses { late } else { old }].answer.clone();
            if let (true, Some(Ret::Items(items))) =
                (loses, shown.as_mut().map(|answer| &mut answer.ret))
            {
                items.truncate(items.len() - 101);
            }
            if let (Some(answer), Some(shown)) = (&mut calls[late].answer, shown) {
                answer.ret = shown.ret;
            }

            let judgement = judge(&List(vec![]), calls);
            assert_eq!(judgement.ruling, Verdict::Invalid, "{elements}: {judgement:?}");
            println!("{elements}: {} operations", judgement.violations[0].operations.len());
        }
    }
}

fn string(seed: u64, texts: &[&str]) -> Vec<Call<Text>> {
    let operation: &dyn Fn(u64, &mut Draw) -> string::Op = &|_, draw| match draw.percent(50) {
        true => string::Op::Read,
        false => string::Op::Append(texts[draw.below(texts.len() as u64) as usize].to_owned()),
    };
    let wrong = &|_: &string::Op, _: &mut Draw| unreachable!("no answer is wrong");
    simulate(&Text::default(), &Calls { operation, wrong }, FAMILY, &mut Draw::new(seed))
}

#[test]
fn strings_of_few_texts_are_decided() {
    assert_decided(&["a", "ba", "bb", "bca", "c"]);
}

#[test]
fn strings_of_nested_texts_are_decided() {
    // Some texts consist of others, so a read can be split into appends in many ways.
    assert_decided(&["a", "ab", "b", "ba", "bba", "aab", "c", "ca", "cab"]);
}

/// Checks a legal history with these texts. Then checks it again with a wrong read.
fn assert_decided(texts: &[&str]) {
    let calls = string(1, texts);
    assert_eq!(judge(&Text::default(), calls.clone()).ruling, Verdict::Valid);
    let is_long = |ret: &string::Ret| matches!(ret, string::Ret::Value(text) if text.len() > 100);
    let reads = answers(&calls, is_long);
    // Test a stale read, and a read in which a letter is missing.
    let old = reads[reads.len() / 2 - 200];
    let late = reads[reads.len() / 2];
    for is_stale in [true, false] {
        let mut calls = calls.clone();
        let old = calls[old].answer.clone();
        match (&mut calls[late].answer, old) {
            (Some(answer), Some(old)) if is_stale => answer.ret = old.ret,
            (Some(Answer { ret: string::Ret::Value(text), .. }), _) => drop(text.remove(50)),
            other => panic!("{other:?}"),
        }
        let judgement = judge(&Text::default(), calls);
        assert_eq!(judgement.ruling, Verdict::Invalid, "stale {is_stale}: {judgement:?}");
    }
}

/// The writes and appends around a stale read prove that it is stale, even if it is unclear which
/// call the read observed.
#[test]
fn stale_reads_beside_writes_are_proven() {
    let texts = ["a", "ab", "b", "ba", "bba", "aab", "c", "ca", "cab"];
    let operation: &dyn Fn(u64, &mut Draw) -> string::Op = &|_, draw| {
        let text = texts[draw.below(texts.len() as u64) as usize].to_owned();
        match draw.below(100) {
            0..50 => string::Op::Read,
            50..52 => string::Op::Write(text),
            _ => string::Op::Append(text),
        }
    };
    let wrong = &|_: &string::Op, _: &mut Draw| unreachable!("no answer is wrong");

    for seed in [0, 2, 5] {
        let of = Calls { operation, wrong };
        let mut calls = simulate(&Text::default(), &of, FAMILY, &mut Draw::new(seed));

        let is_long =
            |ret: &string::Ret| matches!(ret, string::Ret::Value(text) if text.len() > 50);
        let reads = answers(&calls, is_long);
        let old = reads[reads.len() / 2 - 400];
        let late = reads[reads.len() / 2];
        let old = calls[old].answer.clone();
        if let (Some(answer), Some(old)) = (&mut calls[late].answer, old) {
            answer.ret = old.ret;
        }

        let judgement = judge(&Text::default(), calls);
        assert_eq!(judgement.ruling, Verdict::Invalid, "seed {seed}: {judgement:?}");
        println!("{} operations", judgement.violations[0].operations.len());
    }
}
