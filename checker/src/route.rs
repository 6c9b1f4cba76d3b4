//! Chooses the algorithm for each key: the fastest one that can decide its calls exactly.
//!
//! The specialised algorithm of the data type comes first, then the register algorithm
//! (`fast::blocks`), then the search, which supports every history. The first two decline what they
//! cannot decide exactly. After a short search and before the full one, the algorithm for registers
//! gets a second attempt, in which it also guesses which write a read saw.

use crate::budget::{Budget, Halt};
use crate::coarse::{CoarseTimes, lower_extreme_times, needs_no_adjustment};
use crate::fast::blocks::{self, AmbiguityPolicy};
use crate::key_history::KeyHistory;
use crate::problem::Problem;
use crate::proof::{self, Decision, SEARCH};
use crate::repair::repair;
use crate::search::{Progress, Rules, SearchOutcome, search};
use crate::shrink::{self, Counterexample};
use crate::spec::NO_ALGORITHM;
use crate::{Call, Finding, Options, Spec, UnknownKey};

/// The reason that is reported if the fast algorithms cannot decide a history with a coarse clock.
const NO_ORDER_BY_PROCESS: &str = "operations of one process have equal timestamps, and no order was found that respects process order";

/// Decides one key. The calls must be sorted. `earlier` is the number of calls that led to the
/// initial state. If the result is unknown, the calls are returned, so that the caller can try
/// again.
pub(crate) fn decide<S: Spec>(
    initial: &S,
    earlier: u64,
    key: Option<String>,
    mut calls: Vec<Call<S>>,
    options: &Options<'_>,
    budget: &mut Budget<'_>,
) -> (Decision, Vec<Call<S>>) {
    let decided = |decision| (decision, Vec::new());
    let nothing = Progress::default();
    let mut coarse = None;
    if !needs_no_adjustment(&calls) {
        if let Err(halt) = budget.reserve(calls.len() as u64 * CoarseTimes::BYTES_PER_CALL) {
            return halted(budget, key, calls, (halt, None, nothing));
        }
        lower_extreme_times(&mut calls);
        coarse = CoarseTimes::new(&calls);
    }
    let specialised = |calls: &Vec<Call<S>>, certify, budget: &mut Budget<'_>| {
        initial.specialised(calls, certify, budget)
    };
    let found = run_algorithm(
        initial,
        &mut calls,
        |calls| calls,
        coarse.as_mut(),
        specialised,
        options,
        budget,
    );
    let declined = match found {
        Err(halt) => return halted(budget, key, calls, (halt, None, nothing)),
        Ok(Finding::Declined(why)) => Some(why),
        Ok(Finding::Legal { by, order }) => return decided(legal(&calls, by, &order, options)),
        Ok(Finding::Illegal { by, calls: proof }) => {
            let conflict = (by, proof);
            return decided(proof::from_specialised(
                initial, earlier, key, calls, conflict, options, budget,
            ));
        }
    };
    match KeyHistory::new(initial, key.clone(), calls, budget) {
        Ok(mut history) => {
            history.earlier = earlier;
            if coarse.is_none() {
                history.mark_not_touching();
            }
            decide_generally(initial, history, coarse, declined, options, budget)
        }
        Err((halt, calls)) => halted(budget, key, calls, (halt, declined, nothing)),
    }
}

/// Decides a key that the specialised algorithm declined. Tries, in order: the register algorithm,
/// a short search, the register algorithm with guessing, and the full search.
fn decide_generally<S: Spec>(
    initial: &S,
    mut history: KeyHistory<S>,
    mut coarse: Option<CoarseTimes>,
    mut declined: Option<&'static str>,
    options: &Options<'_>,
    budget: &mut Budget<'_>,
) -> (Decision, Vec<Call<S>>) {
    let decided = |decision| (decision, Vec::new());
    let key = history.key.clone();
    let mut first_search = (SearchOutcome::Halted(Halt::Steps), Progress::default());
    for policy in [AmbiguityPolicy::Decline, AmbiguityPolicy::Guess] {
        let blocks = |history: &KeyHistory<S>, certify, budget: &mut Budget<'_>| {
            blocks::decide_with(policy, history, u64::MAX, certify, budget)
        };
        let calls_of = KeyHistory::calls_mut;
        match run_algorithm(
            initial,
            &mut history,
            calls_of,
            coarse.as_mut(),
            blocks,
            options,
            budget,
        ) {
            Err(halt) => {
                return halted(budget, key, history.calls, (halt, declined, first_search.1));
            }
            // If both algorithms declined, keep the specialised algorithm's reason, which is more
            // useful.
            Ok(Finding::Declined(why)) => {
                declined = declined.filter(|reason| *reason != NO_ALGORITHM).or(Some(why));
            }
            Ok(Finding::Legal { by, order }) => {
                return decided(legal(&history.calls, by, &order, options));
            }
            Ok(Finding::Illegal { by, calls }) => {
                let stuck = first_search.1.stuck;
                return decided(prove_conflict(
                    &mut history,
                    policy,
                    (by, calls),
                    stuck,
                    options,
                    budget,
                ));
            }
        }
        if policy == AmbiguityPolicy::Guess {
            break;
        }
        // A short search decides most histories.
        match search_briefly(&mut history, coarse.as_mut(), budget) {
            Ok((SearchOutcome::Legal(order), _)) => {
                return decided(legal(&history.calls, SEARCH, &order, options));
            }
            Ok((SearchOutcome::Illegal, progress)) if coarse.is_none() => {
                let stuck = progress.stuck;
                return decided(proof::from_search(&mut history, stuck, None, options, budget));
            }
            Ok((SearchOutcome::Halted(halt), progress)) if halt != Halt::Steps => {
                return halted(budget, key, history.calls, (halt, declined, progress));
            }
            Ok(undecided) => first_search = undecided,
            Err(halt) => {
                return halted(budget, key, history.calls, (halt, declined, first_search.1));
            }
        }
    }
    match search_fully(&mut history, coarse.as_mut(), first_search, options, budget) {
        (SearchOutcome::Legal(order), ..) => {
            decided(legal(&history.calls, SEARCH, &order, options))
        }
        (SearchOutcome::Illegal, progress, counterexample) => {
            let stuck = progress.stuck;
            decided(proof::from_search(&mut history, stuck, counterexample, options, budget))
        }
        (SearchOutcome::Halted(halt), progress, _) => {
            halted(budget, key, history.calls, (halt, declined, progress))
        }
    }
}

/// Builds a counterexample from a conflict that the register algorithm found. If a short search was
/// blocked at the call `stuck`, the calls around it are tried first: with repeated values, finding
/// the earliest conflict would need several full searches.
fn prove_conflict<S: Spec>(
    history: &mut KeyHistory<S>,
    policy: AmbiguityPolicy,
    conflict: proof::Conflict,
    stuck: Option<u32>,
    options: &Options<'_>,
    budget: &mut Budget<'_>,
) -> Decision {
    let few = short_search_steps(history);
    let near =
        stuck.and_then(|stuck| guess_counterexample(history, stuck, few, options, budget).ok()?);
    match near.filter(|found| found.calls.len() <= proof::MOST_CONFIRMED) {
        Some(found) => proof::confirm(history, conflict.0, &found, options),
        None => proof::from_register_algorithm(policy, history, conflict, options, budget),
    }
}

/// Runs a fast algorithm on the calls that `calls_of` returns. With a coarse clock, it runs with
/// refined timestamps first, and then with the recorded ones if that gave no legal order. See
/// [`crate::coarse`].
fn run_algorithm<S: Spec, T>(
    initial: &S,
    subject: &mut T,
    calls_of: fn(&mut T) -> &mut Vec<Call<S>>,
    coarse: Option<&mut CoarseTimes>,
    algorithm: impl Fn(&T, bool, &mut Budget<'_>) -> Result<Finding, Halt>,
    options: &Options<'_>,
    budget: &mut Budget<'_>,
) -> Result<Finding, Halt> {
    let Some(CoarseTimes { successors, refined }) = coarse else {
        return algorithm(subject, options.certify, budget);
    };
    refined.swap_times(calls_of(subject));
    let found = algorithm(subject, options.certify, budget);
    refined.swap_times(calls_of(subject));
    if let Finding::Legal { .. } = found.as_ref().map_err(|halt| *halt)? {
        return found;
    }
    match algorithm(subject, true, budget)? {
        Finding::Legal { by, order } => {
            let order = repair(initial, calls_of(subject), successors, order, budget)?;
            Ok(order.map_or(Finding::Declined(NO_ORDER_BY_PROCESS), |order| Finding::Legal {
                by,
                order,
            }))
        }
        other => Ok(other),
    }
}

/// Returns the result for a key that was not decided within the budget. It says why the check
/// ended, why no fast algorithm decided, and how far the search got.
fn halted<S: Spec>(
    budget: &Budget<'_>,
    key: Option<String>,
    calls: Vec<Call<S>>,
    (halt, declined, progress): (Halt, Option<&'static str>, Progress),
) -> (Decision, Vec<Call<S>>) {
    let answered = calls.iter().filter(|call| call.answer.is_some()).count();
    let unknown = Decision::Unknown(UnknownKey {
        key,
        reason: budget.explain(halt),
        halt: Some(halt),
        declined,
        explored: progress.explored,
        reached: format!(
            "{} of {answered} answered operations were put in order",
            progress.returns
        ),
    });
    (unknown, calls)
}

/// The base step limit of a short search.
const SHORT_SEARCH_STEPS: u64 = 50_000;
/// The extra steps per call in a short search.
const SHORT_SEARCH_STEPS_PER_CALL: u64 = 20;

/// Returns the step limit of a short search.
fn short_search_steps<S: Spec>(history: &KeyHistory<S>) -> u64 {
    SHORT_SEARCH_STEPS + SHORT_SEARCH_STEPS_PER_CALL * history.calls.len() as u64
}

/// Searches all calls with a limit of `most` steps.
fn search_all<S: Spec>(
    history: &KeyHistory<S>,
    most: u64,
    budget: &mut Budget<'_>,
) -> Result<(SearchOutcome, Progress), Halt> {
    let all: Vec<u32> = (0..history.calls.len() as u32).collect();
    let problem = Problem::new(history, &all, u64::MAX);
    budget.with_reserved(history.bytes() + problem.bytes(), |budget| {
        let found = budget.at_most(most, |budget| search(history, &problem, Rules::ALL, budget));
        problem.recycle(history);
        Ok(found)
    })
}

/// Runs a short search. With a coarse clock, it searches the refined calls (see [`crate::coarse`]).
/// A legal order of the refined calls is legal for the history. But if there is none, the history
/// may still be legal.
fn search_briefly<S: Spec>(
    history: &mut KeyHistory<S>,
    coarse: Option<&mut CoarseTimes>,
    budget: &mut Budget<'_>,
) -> Result<(SearchOutcome, Progress), Halt> {
    let few = short_search_steps(history);
    search_refined(history, coarse, few, budget)
}

/// Searches the refined calls if the clock was coarse, and otherwise the unchanged calls.
fn search_refined<S: Spec>(
    history: &mut KeyHistory<S>,
    coarse: Option<&mut CoarseTimes>,
    most: u64,
    budget: &mut Budget<'_>,
) -> Result<(SearchOutcome, Progress), Halt> {
    let Some(CoarseTimes { refined, .. }) = coarse else {
        return search_all(history, most, budget);
    };
    history.swap_times(refined);
    let searched = search_all(history, most, budget);
    history.swap_times(refined);
    searched
}

/// Runs searches with increasing step limits. `first_search` is the result of the short search.
///
/// Before each search, this function checks only the calls around the point where the previous
/// search was blocked. This is enough for most illegal histories. For example, the last few calls
/// prove that a read is stale, but the full search would first have to exhaust every order before
/// the read.
fn search_fully<S: Spec>(
    history: &mut KeyHistory<S>,
    mut coarse: Option<&mut CoarseTimes>,
    first_search: (SearchOutcome, Progress),
    options: &Options<'_>,
    budget: &mut Budget<'_>,
) -> (SearchOutcome, Progress, Option<Counterexample>) {
    let few = short_search_steps(history);
    let searches = match coarse {
        Some(_) => vec![(true, options.limits.steps / 4), (false, few), (false, u64::MAX)],
        None => vec![(false, u64::MAX)],
    };
    let (mut found, mut last) = first_search;
    let mut farthest = last;
    let mut counterexample = None;
    for (is_refined, most) in searches {
        if let Some(stuck) = last.stuck.take() {
            counterexample = match guess_counterexample(history, stuck, few, options, budget) {
                Ok(counterexample) => counterexample,
                Err(halt) => return (SearchOutcome::Halted(halt), farthest, None),
            };
            // A larger counterexample cannot be confirmed by a second search, so the full search
            // has to prove the history illegal.
            if counterexample
                .as_ref()
                .is_some_and(|found| found.calls.len() <= proof::MOST_CONFIRMED)
            {
                return (SearchOutcome::Illegal, farthest, counterexample);
            }
        }
        if is_refined && found == SearchOutcome::Illegal {
            // The refined calls are known to have no legal order, so a longer search would not
            // help.
            continue;
        }
        let refined = if is_refined { coarse.as_deref_mut() } else { None };
        (found, last) = match search_refined(history, refined, most, budget) {
            Ok(searched) => searched,
            Err(halt) => return (SearchOutcome::Halted(halt), farthest, None),
        };
        let explored = farthest.explored + last.explored;
        let farther = if last.returns < farthest.returns { farthest } else { last };
        farthest = Progress { explored, ..farther };
        let is_decided = match found {
            SearchOutcome::Legal(_) => true,
            SearchOutcome::Illegal => !is_refined,
            SearchOutcome::Halted(halt) => halt != Halt::Steps,
        };
        if is_decided {
            break;
        }
    }
    (found, farthest, counterexample)
}

/// Looks for a counterexample near the call at which a search was blocked.
fn guess_counterexample<S: Spec>(
    history: &mut KeyHistory<S>,
    stuck: u32,
    few: u64,
    options: &Options<'_>,
    budget: &mut Budget<'_>,
) -> Result<Option<Counterexample>, Halt> {
    // The caller may have stopped the check in the meantime.
    budget.spend(0)?;
    history.compute_open_effects(budget)?;
    Ok(budget.at_most(few, |budget| shrink::guess_counterexample(history, stuck, budget, options)))
}

fn legal<S: Spec>(
    calls: &[Call<S>],
    by: &'static str,
    order: &[u32],
    options: &Options<'_>,
) -> Decision {
    let name = |place: &u32| calls[*place as usize].index;
    Decision::Valid { by, order: options.certify.then(|| order.iter().map(name).collect()) }
}
