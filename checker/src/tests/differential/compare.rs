//! Checks one history with every checker that supports it:
//!
//! - brute-force search, if there are at most [`MOST_CALLS_FOR_ALL_ORDERS`] operations;
//! - stateright's tester, if there are at most [`MOST_CALLS_FOR_STATERIGHT`] operations; it treats
//!   calls with equal times as concurrent, even calls of one process;
//! - the search alone, with and without preconditions and postconditions;
//! - the specialised algorithm of the data type, and the register algorithm;
//! - the whole check, with certificates.
//!
//! Legal orders are replayed. Conflicts and counterexamples must be illegal on their own, and the
//! whole check must find each counterexample invalid when it is rechecked. The soundness of
//! conflicts is only tested indirectly: no legal history may be reported as illegal.
//!
//! If the search cannot decide a larger history in [`MOST_STEPS`], the other checkers decide it. If
//! that history is illegal, the whole check is skipped, because shrinking the counterexample would
//! take most of the time.

use super::tester::stateright_says;
use crate::fast::blocks::{self, AmbiguityPolicy};
use crate::problem::Problem;
use crate::search::{Rules, SearchOutcome, search};
use crate::shrink::{CallDependencies, Draft};
use crate::tests::oracle::is_legal;
use crate::tests::replay::assert_order;
use crate::tests::{has_touching_calls, key_history, options};
use crate::{Budget, Call, Finding, Limits, Options, Spec, Verdict, linearizable};
use std::collections::BTreeMap;

/// The maximum number of operations for brute-force search.
const MOST_CALLS_FOR_ALL_ORDERS: usize = 8;
/// The maximum number of operations for stateright's tester.
const MOST_CALLS_FOR_STATERIGHT: usize = 6;
/// The step limit of a search.
const MOST_STEPS: u64 = 100_000;

/// Counts the results of each checker.
#[derive(Debug, Default)]
pub(super) struct VerdictCounts {
    legal: u64,
    illegal: u64,
    /// The number of histories that brute-force search decided.
    by_orders: u64,
    /// The number of histories that stateright's tester decided.
    by_stateright: u64,
    /// For each algorithm, the number of legal and of illegal histories that it decided.
    decided: BTreeMap<&'static str, [u64; 2]>,
    declined: u64,
    /// The number of histories that no checker could decide.
    undecided: u64,
}

impl VerdictCounts {
    /// Checks a history with every checker. `which` describes the history.
    pub(super) fn compare<S: Spec>(
        &mut self,
        initial: &S,
        calls: &[Call<S>],
        which: &dyn Fn() -> String,
    ) {
        let mut first_verdict: Option<(&str, bool)> = None;
        let mut agree = |name: &'static str, legal: Option<bool>| {
            let Some(legal) = legal else { return first_verdict.map(|(_, verdict)| verdict) };
            let (first, verdict) = *first_verdict.get_or_insert((name, legal));
            assert_eq!(
                legal,
                verdict,
                "{name} (left) and {first} (right) disagree on whether it is legal: {}: {calls:#?}",
                which()
            );
            Some(verdict)
        };

        if calls.len() <= MOST_CALLS_FOR_ALL_ORDERS {
            agree("every order", Some(is_legal(initial, calls)));
            self.by_orders += 1;
        }
        if calls.len() <= MOST_CALLS_FOR_STATERIGHT && !has_touching_calls(calls) {
            agree("stateright", Some(stateright_says(initial, calls)));
            self.by_stateright += 1;
        }

        agree("the search", check_by_search(initial, calls, true));
        let mut verdict =
            agree("the search without shapes", check_by_search(initial, calls, false));

        let mut declined = true;
        for (by, legal) in [
            check_specialised(initial, calls),
            check_registers(initial, calls, AmbiguityPolicy::Decline),
        ]
        .into_iter()
        .flatten()
        {
            verdict = agree(by, Some(legal));
            self.decided.entry(by).or_default()[usize::from(!legal)] += 1;
            declined = false;
        }

        if let Some((by, legal)) = check_registers(initial, calls, AmbiguityPolicy::Guess) {
            verdict = agree(by, Some(legal));
        }
        self.declined += u64::from(declined);

        if calls.len() <= MOST_CALLS_FOR_ALL_ORDERS || verdict == Some(true) {
            verdict = agree("the whole check", check_whole(initial, calls));
        }

        match verdict {
            Some(true) => self.legal += 1,
            Some(false) => self.illegal += 1,
            None => self.undecided += 1,
        }
    }

    /// Prints the counts, and asserts that the run had enough coverage.
    pub(super) fn conclude(&self, what: &str, algorithms: &[&str], declined_percent: u64) {
        let histories = self.legal + self.illegal + self.undecided;
        let mut decided: Vec<String> = Vec::new();
        for (by, [legal, illegal]) in &self.decided {
            decided.push(format!("{by} {} ({illegal} illegal)", legal + illegal));
        }
        println!(
            "{what}: {histories}, {} illegal; by every order {}, stateright {}, {}; \
             declined {}; too hard {}; disagreements 0",
            self.illegal,
            self.by_orders,
            self.by_stateright,
            decided.join(", "),
            self.declined,
            self.undecided
        );

        assert!(self.legal > 0 && self.illegal > 0, "{what}: nothing was legal, or illegal");
        assert!(!self.decided.is_empty(), "{what}: no algorithm decided anything");
        for by in algorithms {
            let [legal, illegal] = self.decided.get(by).copied().unwrap_or_default();
            assert!(legal > 0 && illegal > 0, "{what}: {by}: {legal} legal, {illegal} illegal");
        }
        let most = histories * declined_percent;
        assert!(self.declined * 100 <= most, "{what}: what should be decided is declined");
        assert!(self.undecided * 100 < histories, "{what}: too many were too hard");
    }
}

/// Checks a history with the search alone. Returns `None` if it reaches its step limit.
fn check_by_search<S: Spec>(initial: &S, calls: &[Call<S>], shapes: bool) -> Option<bool> {
    let key_history = key_history(initial, calls);
    let all: Vec<u32> = (0..calls.len() as u32).collect();
    let problem = match shapes {
        true => Problem::new(&key_history, &all, u64::MAX),
        false => Problem::without_shapes(&key_history, &all),
    };
    // A small history must be decided, and eight open calls alone have over 100,000 partial orders.
    let steps = if calls.len() > MOST_CALLS_FOR_ALL_ORDERS { MOST_STEPS } else { 100 * MOST_STEPS };
    let mut budget = Budget::new(Limits { steps, ..Limits::default() }, &|| false);
    match search(&key_history, &problem, Rules::ALL, &mut budget).0 {
        SearchOutcome::Legal(order) => {
            assert_order(initial, &key_history.calls, &order);
            Some(true)
        }
        SearchOutcome::Illegal => Some(false),
        SearchOutcome::Halted(halt) => {
            assert!(calls.len() > MOST_CALLS_FOR_ALL_ORDERS, "{halt:?}: {calls:#?}");
            None
        }
    }
}

/// Checks a history with the specialised algorithm. Returns `None` if it declines.
fn check_specialised<S: Spec>(initial: &S, calls: &[Call<S>]) -> Option<(&'static str, bool)> {
    if has_touching_calls(calls) {
        return None;
    }

    let mut budget = Budget::new(Limits::default(), &|| false);
    let mut find =
        |certify| initial.specialised(calls, certify, &mut budget).expect("the budget is large");
    // Most checks do not request a legal order. The result must not depend on that.
    let bare = find(false);
    let found = find(true);
    assert_same_kind(&bare, &found, calls);

    match found {
        Finding::Declined(_) => None,
        Finding::Legal { by, order } => {
            assert_order(initial, calls, &order);
            Some((by, true))
        }
        Finding::Illegal { by, calls: proof } => {
            assert!(proof.is_sorted_by(|a, b| a < b), "{by}: {proof:?}");
            let part: Vec<Call<S>> =
                proof.iter().map(|place| calls[*place as usize].clone()).collect();
            assert_illegal(initial, &part, calls);

            // The counterexample includes its dependencies, so it stays illegal when other calls
            // are added.
            for beside in 0..2 {
                let kept = |place: &u32| proof.contains(place) || place % 2 == beside;
                let places = (0..calls.len() as u32).filter(kept);
                let more: Vec<Call<S>> =
                    places.map(|place| calls[place as usize].clone()).collect();
                assert_illegal(initial, &more, calls);
            }
            Some((by, false))
        }
    }
}

/// Checks a history with the register algorithm. Returns `None` if it declines. If it reports a
/// conflict, the conflict must be illegal together with its dependencies.
fn check_registers<S: Spec>(
    initial: &S,
    calls: &[Call<S>],
    policy: AmbiguityPolicy,
) -> Option<(&'static str, bool)> {
    if has_touching_calls(calls) {
        return None;
    }

    let key_history = key_history(initial, calls);
    let mut budget = Budget::new(Limits::default(), &|| false);
    let mut decide = |certify| {
        let found = blocks::decide_with(policy, &key_history, u64::MAX, certify, &mut budget);
        found.expect("the budget is large")
    };

    // Most checks do not request a legal order. The result must not depend on that.
    let bare = decide(false);
    let found = decide(true);
    assert_same_kind(&bare, &found, calls);

    match found {
        Finding::Declined(_) => None,
        Finding::Legal { by, order } => {
            assert_order(initial, &key_history.calls, &order);
            Some((by, true))
        }
        Finding::Illegal { by, calls: conflict } => {
            let dependencies = CallDependencies::new(&key_history, u64::MAX);
            let conflicting = dependencies.indexes_of(&conflict);
            assert_eq!(conflicting.len(), conflict.len(), "{conflict:?}");

            let draft = &mut Draft::default();
            let whole = dependencies.complete(&conflicting, usize::MAX, draft, &mut budget);
            assert_eq!(whole, Ok(true), "the budget is large, and there is no most");
            let places = dependencies.places(&draft.kept);
            let part: Vec<Call<S>> =
                places.map(|place| key_history.calls[place as usize].clone()).collect();
            assert_illegal(initial, &part, calls);
            Some((by, false))
        }
    }
}

/// Asserts that the algorithm gives the same result whether or not a legal order is requested.
fn assert_same_kind<S: Spec>(bare: &Finding, found: &Finding, calls: &[Call<S>]) {
    assert_eq!(
        std::mem::discriminant(bare),
        std::mem::discriminant(found),
        "without an order {bare:?}, with one {found:?}: {calls:#?}"
    );
}

/// Asserts that a counterexample is illegal on its own.
fn assert_illegal<S: Spec>(initial: &S, part: &[Call<S>], of: &[Call<S>]) {
    let legal = match part.len() {
        0..=MOST_CALLS_FOR_ALL_ORDERS => is_legal(initial, part),
        _ => check_by_search(initial, part, false) == Some(true),
    };
    assert!(!legal, "{part:#?} is legal alone, and called a proof: {of:#?}");
}

/// Runs the whole check. Returns `None` if the verdict is unknown.
fn check_whole<S: Spec>(initial: &S, calls: &[Call<S>]) -> Option<bool> {
    let limits = Limits { steps: 10 * MOST_STEPS, ..Limits::default() };
    let options = Options { limits, certify: true, ..options() };
    let judgement = linearizable(initial, calls.to_vec(), &options);

    for order in &judgement.orders {
        let of_key = |call: &&Call<S>| order.key.is_none() || S::key(&call.op) == order.key;
        let calls: Vec<Call<S>> = calls.iter().filter(of_key).cloned().collect();
        let place = |index: &u64| calls.iter().position(|call| call.index == *index);
        let places = order.operations.iter().map(|index| place(index).expect("it is its own"));
        let places: Vec<u32> = places.map(|place| place as u32).collect();
        assert_order(initial, &calls, &places);
    }

    for violation in &judgement.violations {
        let chosen = |call: &&Call<S>| violation.operations.contains(&call.index);
        let part: Vec<Call<S>> = calls.iter().filter(chosen).cloned().collect();
        assert_eq!(
            part.len(),
            violation.operations.len(),
            "every operation of the counterexample is in the history"
        );
        assert_illegal(initial, &part, calls);
        let again = linearizable(initial, part, &options);
        assert_eq!(again.ruling, Verdict::Invalid, "judged again: {again:?} of {calls:#?}");
    }

    match judgement.ruling {
        Verdict::Valid => {
            assert_eq!(judgement.orders.len(), judgement.partitions, "each key has an order");
            Some(true)
        }
        Verdict::Invalid => Some(false),
        Verdict::Unknown => {
            assert!(calls.len() > MOST_CALLS_FOR_ALL_ORDERS, "{judgement:?}: {calls:#?}");
            None
        }
    }
}
