//! Compares the register algorithms (zones and blocks) with brute-force search and with the general
//! search. Reported orders are replayed, and reported conflicts must be illegal on their own.

use crate::budget::Budget;
use crate::fast::blocks::decide;
use crate::shrink::{CallDependencies, Draft};
use crate::specs::register::{Op, Ret};
use crate::tests::agree::{for_each_history_of_three, replay, search_says};
use crate::tests::draw::{Draw, Family, history};
use crate::tests::oracle::is_legal;
use crate::tests::{EMPTY, Plain, has_touching_calls};
use crate::{Call, Finding, Limits};
use std::assert_matches;

/// Checks a history with the register algorithm. Returns `None` if it declines.
fn blocks_say(calls: &[Call<Plain>]) -> Option<bool> {
    let key_history = crate::tests::key_history(&EMPTY, calls);
    if has_touching_calls(&key_history.calls) {
        return None;
    }

    let mut budget = Budget::new(Limits::default(), &|| false);
    match decide(&key_history, u64::MAX, true, &mut budget).expect("the budget is large") {
        Finding::Legal { order, .. } => {
            replay(&key_history.calls, &order);
            Some(true)
        }
        Finding::Illegal { calls: conflict, .. } => {
            let dependencies = CallDependencies::new(&key_history, u64::MAX);
            let conflicting = dependencies.indexes_of(&conflict);
            assert_eq!(conflicting.len(), conflict.len(), "{conflict:?}");

            let draft = &mut Draft::default();
            let whole = dependencies.complete(&conflicting, usize::MAX, draft, &mut budget);
            assert_eq!(whole, Ok(true), "the budget is large, and there is no most");

            let part: Vec<Call<Plain>> = dependencies
                .places(&draft.kept)
                .map(|place| key_history.calls[place as usize].clone())
                .collect();
            assert!(!search_says(&part), "{conflict:?} is legal alone: {calls:#?}");
            Some(false)
        }
        Finding::Declined(_) => None,
    }
}

/// Counts how many histories were legal, illegal or declined.
#[derive(Debug, Default)]
struct VerdictCounts {
    legal: u64,
    illegal: u64,
    declined: u64,
}

impl VerdictCounts {
    fn compare(&mut self, said: Option<bool>, legal: bool, calls: &[Call<Plain>]) {
        match said {
            None => self.declined += 1,
            Some(said) => {
                assert_eq!(said, legal, "{calls:#?}");
                self.legal += u64::from(legal);
                self.illegal += u64::from(!legal);
            }
        }
    }

    fn count(&self) -> u64 {
        self.legal + self.illegal + self.declined
    }
}

#[test]
fn all_histories_of_three_operations() {
    let mut tally = VerdictCounts::default();
    for_each_history_of_three(|calls| {
        tally.compare(blocks_say(calls), is_legal(&EMPTY, calls), calls);
    });

    println!("all histories of 3 operations: {tally:?}");
    assert!(
        tally.legal > 10_000 && tally.illegal > 10_000,
        "both verdicts are common enough to be tested"
    );
    assert!(tally.declined < tally.count() / 7, "{tally:?}");
}

#[test]
fn larger_histories_of_unique_values() {
    let mut tally = VerdictCounts::default();
    for seed in 0..4_000 {
        let draw = &mut Draw::new(5_000_000 + seed);
        let family = Family {
            clients: 2 + draw.below(6),
            operations: 20 + draw.below(30),
            values: 0,
            unknown_percent: [0, 5, 15][(seed % 3) as usize],
            wrong_percent: [0, 2][(seed / 3 % 2) as usize],
            tie_percent: [0, 30][(seed / 6 % 2) as usize],
        };
        let mut calls = history(family, draw);
        if seed % 4 > 0 {
            // Without deletes and failed comparisons, the algorithm must not decline.
            calls.retain(|call| {
                let ret = call.answer.as_ref().map(|answer| &answer.ret);
                call.op != Op::Delete && ret != Some(&Ret::Mismatch)
            });
        }

        let said = blocks_say(&calls);
        assert!(said.is_some() || seed % 4 == 0 || family.tie_percent > 0, "{calls:#?}");
        tally.compare(said, search_says(&calls), &calls);
    }

    println!("histories of up to 50 operations with unique values: {tally:?}");
    assert!(tally.legal > 300 && tally.illegal > 1_000, "{tally:?}");
}

/// The number of steps stays linear in the number of calls, even with repeated values.
#[test]
fn repeated_values_of_one_client_take_few_steps() {
    let count = 20_000;
    let mut calls = Vec::new();
    for place in 0..count {
        let value = (place / 2 % 2) as u8;
        let (op, ret) = match place % 2 {
            0 => (Op::Write(value), Ret::Done),
            _ => (Op::Read, Ret::Value(Some(value))),
        };
        calls.push(crate::tests::call(2 * place, 2 * place + 1, op, ret));
    }
    let key_history = crate::tests::key_history(&EMPTY, &calls);
    let limits = Limits { steps: 40 * count, ..Limits::default() };
    let mut budget = Budget::new(limits, &|| false);
    let found = decide(&key_history, u64::MAX, false, &mut budget);
    assert_matches!(found, Ok(Finding::Legal { .. }));
}
