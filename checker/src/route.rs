//! Chooses the algorithm for each key: the fastest one that can decide its calls exactly.
//!
//! The specialised algorithm of the data type comes first, then the register algorithm
//! (`fast::blocks`), then the search, which supports every history. The first two decline what they
//! cannot decide exactly. After a short search and before the full one, the algorithm for registers
//! gets a second attempt, in which it also guesses which write a read saw.

use crate::budget::{Budget, Halt};
use crate::contract::NO_ALGORITHM;
use crate::fast::blocks::{self, AmbiguityPolicy};
use crate::key::KeyHistory;
use crate::key::coarse::{CoarseTimes, lower_extreme_times};
use crate::problem::Problem;
use crate::proof::{BlamedCalls, Conflict};
use crate::search::{MOST_CONFIRMED, Progress, Rules, SearchOutcome, search};
use crate::shrink::{self, Counterexample};
use crate::{Finding, Options, UnknownKey};

/// The reason that is reported if the fast algorithms cannot decide a history with a coarse clock.
const NO_ORDER_BY_PROCESS: &str = "operations of one process have equal timestamps, and no order was found that respects process order";

/// The name of the search in reports.
pub(crate) const SEARCH: &str = "search";

/// The verdict on one key.
pub(crate) enum Decision {
    Valid {
        by: &'static str,
        /// The indexes of the invocations, if a certificate was requested.
        order: Option<Vec<u64>>,
    },
    Illegal(Conflict),
    Unknown(UnknownKey),
}

/// Decides one key, and builds no proof. If a limit ends the attempt, the caller can try again with the same calls.
pub(crate) fn decide(
    history: &mut KeyHistory<'_>,
    options: &Options<'_>,
    budget: &mut Budget<'_>,
) -> Decision {
    let mut attempts = Attempts::default();
    let halt = match try_algorithms(history, &mut attempts, options, budget) {
        Ok(decision) => return decision,
        Err(halt) => halt,
    };
    let Attempts { declined, progress: Progress { explored, returns, .. } } = attempts;
    let answered = history.spans().filter(|call| call.end.is_some()).count();
    Decision::Unknown(UnknownKey {
        key: history.key.clone(),
        reason: budget.explain(halt),
        halt: Some(halt),
        declined,
        explored,
        reached: format!("{returns} of {answered} answered operations were put in order"),
    })
}

/// What the algorithms achieved so far. It is reported if the key stays undecided.
#[derive(Default)]
struct Attempts {
    /// Why no fast algorithm decided the key.
    declined: Option<&'static str>,
    /// How far the search got.
    progress: Progress,
}

/// Tries, in order: the specialised algorithm, the register algorithm, a short search, the register
/// algorithm with guessing, and the full search.
fn try_algorithms(
    history: &mut KeyHistory<'_>,
    attempts: &mut Attempts,
    options: &Options<'_>,
    budget: &mut Budget<'_>,
) -> Result<Decision, Halt> {
    let mut coarse = adjust_times(history, budget)?;
    let specialised: Algorithm<'_> =
        &|history, certify, budget| history.calls.specialised(certify, budget);
    match run_algorithm(history, coarse.as_mut(), specialised, options, budget)? {
        Finding::Declined(why) => attempts.declined = Some(why),
        Finding::Legal { by, order } => return Ok(legal(history, by, &order, options)),
        Finding::Illegal { by, calls } => {
            return Ok(illegal(by, BlamedCalls::Specialised(calls), budget));
        }
    }

    history.compute_effects(budget)?;
    if let Some(decision) = try_registers(
        history,
        coarse.as_mut(),
        AmbiguityPolicy::Decline,
        attempts,
        options,
        budget,
    )? {
        return Ok(decision);
    }

    // A short search decides most histories. With a coarse clock, it searches the refined calls. A
    // legal order of these is legal for the history. But if there is none, the history may still be
    // legal.
    let factor = if history.has_unclear_calls() { RUNNING_FACTOR } else { 1 };
    let short_limit = factor * short_search_steps(history);
    let (found, progress) = search_refined(history, coarse.as_mut(), short_limit, budget)?;
    attempts.progress = progress;
    match found {
        SearchOutcome::Legal(order) => return Ok(legal(history, SEARCH, &order, options)),
        SearchOutcome::Illegal if coarse.is_none() => {
            return Ok(illegal(SEARCH, BlamedCalls::Searched(progress.stuck), budget));
        }
        SearchOutcome::Halted(halt) if halt != Halt::Steps => return Err(halt),
        SearchOutcome::Illegal | SearchOutcome::Halted(_) => {}
    }

    if let Some(decision) =
        try_registers(history, coarse.as_mut(), AmbiguityPolicy::Guess, attempts, options, budget)?
    {
        return Ok(decision);
    }

    let (found, progress, counterexample) =
        search_fully(history, coarse.as_mut(), (found, progress), options, budget);
    attempts.progress = progress;
    match found {
        SearchOutcome::Legal(order) => Ok(legal(history, SEARCH, &order, options)),
        SearchOutcome::Illegal => {
            let evidence =
                counterexample.map_or(BlamedCalls::Searched(progress.stuck), BlamedCalls::Shrunk);
            Ok(illegal(SEARCH, evidence, budget))
        }
        SearchOutcome::Halted(halt) => Err(halt),
    }
}

/// Lowers timestamps that could overflow. Returns refined timestamps if the clock was coarse.
fn adjust_times(
    history: &mut KeyHistory<'_>,
    budget: &mut Budget<'_>,
) -> Result<Option<CoarseTimes>, Halt> {
    let mut coarse = None;
    if !history.calls.needs_no_adjustment() {
        budget.reserve(history.calls.len() as u64 * CoarseTimes::BYTES_PER_CALL)?;
        let lowered = lower_extreme_times(history.spans());
        if let Some(mut lowered) = lowered {
            history.swap_times(&mut lowered);
        }
        coarse = CoarseTimes::new(history.spans());
    }
    if coarse.is_none() {
        history.mark_not_touching();
    }
    Ok(coarse)
}

/// Runs the register algorithm. Returns `None` if it declines.
fn try_registers(
    history: &mut KeyHistory<'_>,
    coarse: Option<&mut CoarseTimes>,
    policy: AmbiguityPolicy,
    attempts: &mut Attempts,
    options: &Options<'_>,
    budget: &mut Budget<'_>,
) -> Result<Option<Decision>, Halt> {
    let blocks: Algorithm<'_> =
        &|history, certify, budget| blocks::decide_with(policy, history, u64::MAX, certify, budget);
    Ok(match run_algorithm(history, coarse, blocks, options, budget)? {
        Finding::Declined(why) => {
            // If both algorithms declined, keep the specialised algorithm's reason, which is more
            // useful.
            if attempts.declined.is_none_or(|reason| reason == NO_ALGORITHM) {
                attempts.declined = Some(why);
            }
            None
        }
        Finding::Legal { by, order } => Some(legal(history, by, &order, options)),
        Finding::Illegal { by, calls } => {
            let stuck = attempts.progress.stuck;
            Some(illegal(by, BlamedCalls::Register { policy, calls, stuck }, budget))
        }
    })
}

/// A fast algorithm. Its second argument says whether a legal order is required.
type Algorithm<'a> = &'a dyn Fn(&KeyHistory<'_>, bool, &mut Budget<'_>) -> Result<Finding, Halt>;

/// Runs a fast algorithm. With a coarse clock, it runs with refined timestamps first, and then with
/// the recorded ones if that gave no legal order. See [`crate::key::coarse`].
fn run_algorithm(
    history: &mut KeyHistory<'_>,
    coarse: Option<&mut CoarseTimes>,
    algorithm: Algorithm<'_>,
    options: &Options<'_>,
    budget: &mut Budget<'_>,
) -> Result<Finding, Halt> {
    let Some(CoarseTimes { successors, refined }) = coarse else {
        return algorithm(history, options.certify, budget);
    };

    history.swap_times(refined);
    let found = algorithm(history, options.certify, budget);
    // Restore the recorded times before an error can return.
    history.swap_times(refined);
    if let legal @ Finding::Legal { .. } = found? {
        return Ok(legal);
    }

    // The order is required even without a certificate, because it may violate process order.
    let certify = true;
    Ok(match algorithm(history, certify, budget)? {
        Finding::Legal { by, order } => match history.calls.repair(successors, order, budget)? {
            Some(order) => Finding::Legal { by, order },
            None => Finding::Declined(NO_ORDER_BY_PROCESS),
        },
        other => other,
    })
}

/// The base step limit of a short search.
const SHORT_SEARCH_STEPS: u64 = 50_000;
/// The extra steps per call in a short search.
const SHORT_SEARCH_STEPS_PER_CALL: u64 = 20;
/// How many times longer the first search may be if it has to run operations, which costs steps.
const RUNNING_FACTOR: u64 = 4;

/// Returns the step limit of a short search.
pub(crate) fn short_search_steps(history: &KeyHistory<'_>) -> u64 {
    SHORT_SEARCH_STEPS + SHORT_SEARCH_STEPS_PER_CALL * history.calls.len() as u64
}

/// Searches all calls with a limit of `most` steps.
fn search_all(
    history: &KeyHistory<'_>,
    most: u64,
    budget: &mut Budget<'_>,
) -> Result<(SearchOutcome, Progress), Halt> {
    let all = history.places();
    let problem = Problem::new(history, &all, u64::MAX);
    budget.with_reserved(history.bytes() + problem.bytes(), |budget| {
        let found = budget.at_most(most, |budget| search(history, &problem, Rules::ALL, budget));
        problem.recycle(history);
        Ok(found)
    })
}

/// Searches the refined calls if the clock was coarse, and otherwise the unchanged calls.
fn search_refined(
    history: &mut KeyHistory<'_>,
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
///
/// Returns the last outcome, the farthest progress, and the counterexample that such a check found.
fn search_fully(
    history: &mut KeyHistory<'_>,
    mut coarse: Option<&mut CoarseTimes>,
    first_search: (SearchOutcome, Progress),
    options: &Options<'_>,
    budget: &mut Budget<'_>,
) -> (SearchOutcome, Progress, Option<Counterexample>) {
    let short_limit = short_search_steps(history);
    // For each search: whether it uses the refined timestamps, and its step limit.
    let searches = match coarse {
        Some(_) => vec![(true, options.limits.steps / 4), (false, short_limit), (false, u64::MAX)],
        None => vec![(false, u64::MAX)],
    };

    let (mut found, mut last_progress) = first_search;
    let mut farthest = last_progress;
    let mut counterexample = None;
    for (is_refined, step_limit) in searches {
        if let Some(stuck) = last_progress.stuck.take() {
            counterexample =
                match guess_counterexample(history, stuck, short_limit, options, budget) {
                    Ok(counterexample) => counterexample,
                    Err(halt) => return (SearchOutcome::Halted(halt), farthest, None),
                };
            // A larger counterexample cannot be confirmed by a second search, so the full search
            // has to prove the history illegal.
            if counterexample.as_ref().is_some_and(|found| found.calls.len() <= MOST_CONFIRMED) {
                return (SearchOutcome::Illegal, farthest, counterexample);
            }
        }

        if is_refined && found == SearchOutcome::Illegal {
            // The refined calls are known to have no legal order, so a longer search would not
            // help.
            continue;
        }

        let refined = if is_refined { coarse.as_deref_mut() } else { None };
        (found, last_progress) = match search_refined(history, refined, step_limit, budget) {
            Ok(searched) => searched,
            Err(halt) => return (SearchOutcome::Halted(halt), farthest, None),
        };

        let explored = farthest.explored + last_progress.explored;
        let farther =
            if last_progress.returns < farthest.returns { farthest } else { last_progress };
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
fn guess_counterexample(
    history: &mut KeyHistory<'_>,
    stuck: u32,
    short_limit: u64,
    options: &Options<'_>,
    budget: &mut Budget<'_>,
) -> Result<Option<Counterexample>, Halt> {
    // The caller may have stopped the check in the meantime.
    budget.spend(0)?;
    history.compute_open_effects(budget)?;
    Ok(budget.at_most(short_limit, |budget| {
        shrink::guess_counterexample(history, stuck, budget, options)
    }))
}

fn illegal(by: &'static str, evidence: BlamedCalls, budget: &Budget<'_>) -> Decision {
    Decision::Illegal(Conflict { by, evidence, spent: budget.spent() })
}

fn legal(
    history: &KeyHistory<'_>,
    by: &'static str,
    order: &[u32],
    options: &Options<'_>,
) -> Decision {
    let name = |place: &u32| history.calls.index(*place);
    Decision::Valid { by, order: options.certify.then(|| order.iter().map(name).collect()) }
}
