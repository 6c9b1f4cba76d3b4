//! Turns a conflict that an algorithm found into a confirmed counterexample: a few operations that
//! are illegal on their own.
//!
//! An algorithm reports a few calls that are in conflict. First the history is cut to its shortest
//! illegal prefix. To find it, the prefix before the last answer of the conflict is checked again.
//! If that prefix is illegal too, its conflict replaces the later one, and so on. Then the calls
//! that the conflict depends on are added, and the set is shrunk (`shrink`). Finally a second
//! search confirms the counterexample, without the help of [`Spec::shape`](crate::Spec::shape).

use crate::budget::{Budget, Limits};
use crate::explain::explain;
use crate::fast::blocks::{self, AmbiguityPolicy};
use crate::key::{DynCalls, KeyHistory};
use crate::problem::Problem;
use crate::search::{MOST_CONFIRMED, Rules, SearchOutcome, search};
use crate::shrink::{Counterexample, Start, search_up_to, shrink};
use crate::{Finding, Options, UnknownKey, Violation};

/// The name of the search in reports.
pub(crate) const SEARCH: &str = "search";

/// The result for one key.
pub(crate) enum Decision {
    Valid {
        by: &'static str,
        /// The indexes of the invocations, if a certificate was requested.
        order: Option<Vec<u64>>,
    },
    Invalid {
        by: &'static str,
        violation: Box<Violation>,
    },
    /// The key is illegal, and [`KeyHistory::wants_proof`] is false.
    Unproven,
    Unknown(UnknownKey),
}

/// The maximum size of a counterexample for which the confirming search runs at all. On larger ones
/// it would make little progress.
const MOST_RECHECKED: usize = 20_000;
/// The step limit for the confirming search. It amounts to a fraction of a second.
const CONFIRMING_STEPS: u64 = 5_000_000;
/// The maximum number of calls in a history that is searched for an earlier conflict.
const SEARCH_UP_TO_CALLS: usize = 2_000;
/// The maximum number of searches for an earlier conflict.
const MOST_CUTS: usize = 24;

/// A counterexample with more calls than this is replaced by a shorter excerpt, if there is
/// one.
const MOST_READABLE: usize = 10;

/// The name of the algorithm that found a conflict, and the calls of the conflict.
pub(crate) type Conflict = (&'static str, Vec<u32>);

/// Replaces `conflict` with the earliest conflict, by repeatedly checking the prefix before its
/// last answer. `before` checks the history up to a timestamp. Returns whether the result is known
/// to be the earliest.
fn find_earliest_conflict(
    history: &KeyHistory<'_>,
    conflict: &mut Conflict,
    mut before: impl FnMut(u64) -> Option<Finding>,
) -> bool {
    for _ in 0..MOST_CUTS {
        let (_, calls) = &*conflict;
        let Some(horizon) = history.last_end(calls).checked_sub(1) else { return true };
        match before(horizon) {
            Some(Finding::Legal { .. }) => return true,
            Some(Finding::Illegal { by, calls: earlier })
                if history.last_end(&earlier) <= horizon =>
            {
                *conflict = (by, earlier);
            }
            Some(Finding::Illegal { .. } | Finding::Declined(_)) | None => return false,
        }
    }
    false
}

/// Searches the history before the timestamp `end` with a small step limit. This is needed for
/// histories with coarse clocks, because the fast algorithms cannot always prove them legal.
fn search_before(history: &mut KeyHistory<'_>, end: u64, budget: &mut Budget<'_>) -> SearchOutcome {
    let Some(horizon) = end.checked_sub(1) else { return SearchOutcome::Legal(Vec::new()) };
    budget.at_most(CONFIRMING_STEPS, |budget| match history.compute_open_effects(budget) {
        Ok(()) => search_up_to(history, horizon, budget),
        Err(halt) => SearchOutcome::Halted(halt),
    })
}

/// Builds a counterexample from a conflict that a specialised algorithm found. Such a conflict
/// already includes its dependencies.
pub(crate) fn from_specialised(
    history: &mut KeyHistory<'_>,
    mut conflict: Conflict,
    options: &Options<'_>,
    budget: &mut Budget<'_>,
) -> Decision {
    if !history.wants_proof {
        return Decision::Unproven;
    }

    let mut exact = find_earliest_conflict(history, &mut conflict, |horizon| {
        let started: Vec<u32> = (0..history.calls.started_by(horizon) as u32).collect();
        // Only the verdict on the prefix matters, not its legal order.
        let certify = false;
        history.calls.subset(&started, horizon).specialised(certify, budget).ok()
    });

    let (by, places) = conflict;
    let key = history.key.clone();
    if let Some(excerpt) = excerpt(&*history.calls, &places) {
        let exact = true;
        return confirm_all(KeyHistory::new(key, excerpt), by, exact, options);
    }

    // The algorithm treats touching calls as concurrent, so it may have missed an earlier conflict.
    if exact && history.has_touching_calls() && history.compute_effects(budget).is_ok() {
        let end = history.last_end(&places);
        match search_before(history, end, budget) {
            SearchOutcome::Legal(_) => {}
            SearchOutcome::Illegal => return from_search(history, None, None, options, budget),
            SearchOutcome::Halted(_) => exact = false,
        }
    }

    confirm_all(KeyHistory::new(key, history.calls.subset(&places, u64::MAX)), by, exact, options)
}

/// Confirms a counterexample that consists of all calls of `conflict`.
fn confirm_all(
    mut conflict: KeyHistory<'_>,
    by: &'static str,
    exact: bool,
    options: &Options<'_>,
) -> Decision {
    // The conflict is small. It gets a new budget, so that the violation is reported even if a
    // limit was reached.
    let budget = &mut Budget::new(Limits { steps: u64::MAX, ..options.limits }, &|| false);
    let counterexample = Counterexample { calls: conflict.places(), exact };
    let certify = false;
    // A conflict that is too large for a search is checked again by the algorithm that found it.
    if conflict.calls.len() > MOST_CONFIRMED
        && !matches!(conflict.calls.specialised(certify, budget), Ok(Finding::Illegal { .. }))
    {
        return disagreement(&conflict, by, &counterexample, "the same algorithm", 0);
    }
    conflict.compute_effects(budget).expect("the budget has no step limit");
    confirm(&mut conflict, by, &counterexample, options)
}

/// Returns a shorter counterexample that starts in a later state, if this one has too many calls to
/// read. If earlier calls were already left out of the history, the excerpt is used even if it is
/// not shorter.
fn excerpt<'a>(calls: &'a dyn DynCalls, proof: &[u32]) -> Option<Box<dyn DynCalls + 'a>> {
    if calls.earlier() == 0 && proof.len() <= MOST_READABLE {
        return None;
    }
    calls.excerpt(proof).filter(|excerpt| calls.earlier() > 0 || excerpt.len() < proof.len())
}

/// Builds a counterexample from a conflict that the register algorithm found with the given `policy`.
pub(crate) fn from_register_algorithm(
    policy: AmbiguityPolicy,
    history: &mut KeyHistory<'_>,
    mut conflict: Conflict,
    options: &Options<'_>,
    budget: &mut Budget<'_>,
) -> Decision {
    // Cutting the history leaves calls unanswered, so their effects must be known.
    let can_cut = history.compute_open_effects(budget).is_ok();
    let earliest = can_cut
        && find_earliest_conflict(history, &mut conflict, |horizon| {
            let certify = false;
            blocks::decide_with(policy, history, horizon, certify, budget).ok()
        });

    let (by, conflicting) = conflict;
    let end = history.last_end(&conflicting);
    // The algorithm treats touching calls as concurrent, so it may have missed an earlier conflict.
    let earlier_search = if earliest && history.has_touching_calls() {
        Some(search_before(history, end, budget))
    } else {
        None
    };

    let start = match earlier_search {
        Some(SearchOutcome::Illegal) => Start::Searched(None),
        Some(SearchOutcome::Halted(_)) => {
            Start::Conflict { conflicting, horizon: end, earliest: false }
        }
        None if !can_cut => Start::Conflict { conflicting, horizon: u64::MAX, earliest: false },
        // If the algorithm declined, the search can still decide the history before the conflict.
        None if !earliest && history.calls.len() <= SEARCH_UP_TO_CALLS => Start::Searched(None),
        Some(SearchOutcome::Legal(_)) | None => {
            Start::Conflict { conflicting, horizon: end, earliest }
        }
    };

    let counterexample = shrink(history, start, budget.spent(), options);
    confirm(history, by, &counterexample, options)
}

/// Builds a counterexample for a key that the search proved illegal. `stuck` is the blocked call at
/// the farthest point of the search. `found` is a counterexample guessed during the search, if any.
pub(crate) fn from_search(
    history: &mut KeyHistory<'_>,
    stuck: Option<u32>,
    found: Option<Counterexample>,
    options: &Options<'_>,
    budget: &mut Budget<'_>,
) -> Decision {
    if !history.wants_proof {
        return Decision::Unproven;
    }
    let counterexample = found.unwrap_or_else(|| {
        let start = match history.compute_open_effects(budget) {
            Ok(()) => Start::Searched(stuck),
            Err(_) => Start::Whole,
        };
        shrink(history, start, budget.spent(), options)
    });
    confirm(history, SEARCH, &counterexample, options)
}

/// Confirms a counterexample with a second search before it is reported. This search ignores
/// `Spec::shape` and the rules that depend on it, so a bug there cannot cause a false alarm. The
/// search is short, so it ignores the caller's `stop`. If it runs out of steps, the counterexample
/// is reported unconfirmed.
pub(crate) fn confirm(
    history: &mut KeyHistory<'_>,
    by: &'static str,
    counterexample: &Counterexample,
    options: &Options<'_>,
) -> Decision {
    let limits = Limits { steps: CONFIRMING_STEPS, ..options.limits };
    let mut budget = Budget::new(limits, &|| false);
    if counterexample.calls.len() <= MOST_RECHECKED {
        let problem = Problem::without_shapes(history, &counterexample.calls);
        let (found, progress) = search(history, &problem, Rules::ALL, &mut budget);
        if let SearchOutcome::Legal(_) = found {
            return disagreement(
                history,
                by,
                counterexample,
                "a search without shapes",
                progress.explored,
            );
        }
    }

    // The explanation cuts the history, so the effects of unanswered calls are needed.
    let known = history
        .compute_open_effects(&mut Budget::new(Limits { steps: u64::MAX, ..limits }, &|| false));
    debug_assert!(known.is_ok(), "a budget without end has an end");
    Decision::Invalid { by, violation: Box::new(explain(history, by, counterexample, options)) }
}

/// Returns an unknown verdict for a key on which the algorithm and the confirming check disagree.
fn disagreement(
    history: &KeyHistory<'_>,
    by: &'static str,
    counterexample: &Counterexample,
    other: &str,
    explored: u64,
) -> Decision {
    Decision::Unknown(UnknownKey {
        key: history.key.clone(),
        reason: format!(
            "{by} found {} of its operations illegal, but {other} disagrees: this is a bug in the \
             checker or the spec",
            counterexample.calls.len()
        ),
        halt: None,
        declined: None,
        explored,
        reached: "all of it".to_owned(),
    })
}
