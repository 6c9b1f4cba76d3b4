//! Shrinks the illegal calls of one key to a few calls that are illegal for the same reason.
//!
//! Leaving out calls can make a legal history illegal: without the write, a read of the written
//! value is wrong. So a subset of the history counts as a counterexample only if it is *sound*: if
//! the whole history were legal, the subset would be legal too.
//!
//! # Why a subset is sound
//!
//! First the history is cut at the earliest *horizon* at which it is already illegal. This is
//! sound, because a history is legal only if all its prefixes are. Calls that are open at the
//! horizon have an unknown outcome.
//!
//! Suppose the remaining history has a legal order, and remove the calls that the subset leaves
//! out. Every kept call then follows the same last *mutator* (call that sets the state) as before,
//! unless that mutator was left out. So the shortened order is legal if no kept call *depends on* a
//! call that is left out. The dependencies are:
//!
//! - No call depends on a call that leaves the state unchanged, such as a read or a failed
//!   comparison.
//! - A call that needs nothing, such as a write, depends on no call.
//! - A call that needs exactly one state depends on every call that leads to that state. Examples
//!   are a read of 3 and a compare-and-set from 3. This includes a compare-and-set of unknown
//!   outcome, which can take effect only in that state.
//! - A call that needs any state except one, such as a failed comparison, depends on every call
//!   that leads to a different state.
//! - A call with an unclear precondition depends on every call that may change the state.
//! - A call `o` does not depend on a call `d` from which it is *shielded*: `d` ended before `m`
//!   started and `m` ended before `o` started, where `m` is kept and certainly set the state.
//!   Then `d` is not the last mutator before `o` in any order.
//!
//! Such a call `m` is a *shield*. For a call that needs exactly one state, shields are used only if
//! the counterexample would otherwise be long. The reason is that a stale read is easier to
//! understand together with the write that it observed.
//!
//! A kept call of unknown outcome that no longer takes effect is removed from the order as well,
//! because it is optional.
//!
//! Finally, the counterexample file restores the answers of the calls that are open at the horizon.
//! Adding answers cannot make an illegal set of calls legal.
//!
//! # How the shrinker works
//!
//! If an algorithm has reported calls in conflict, the shrinker starts with these calls and their
//! dependencies, which are sound and illegal. Otherwise the shrinker starts at the farthest point
//! at which the search was blocked. It tries the last few calls before that point, and then more. A
//! long search is interrupted to try this ([`guess_counterexample`]), which often makes the rest of
//! the search unnecessary.
//!
//! Every sound counterexample contains the call whose return is the horizon. So the shrinker
//! combines this call with each other call of the starting set, and adds to each pair the calls
//! that it depends on. If one of the resulting sets is illegal, it replaces the starting set. Then
//! calls are left out one by one, each together with the calls that depend on it, until no further
//! call can be left out. If shields are used, the call at the horizon is finally combined with each
//! pair of the remaining calls. Every set is searched again, unless earlier results decide it
//! (`result_cache`).
//!
//! Shrinking may take a few times as many steps as the check itself, so that the counterexample
//! follows soon after the verdict.
//!
//! This file finds a first illegal part, and `reduction` makes it small.

mod call_set;
mod call_summary;
mod dependencies;
mod earlier_calls;
mod left_out;
mod reduction;
mod result_cache;
#[cfg(test)]
mod tests;

use crate::Options;
use crate::budget::{Budget, Halt, Limits};
use crate::key::KeyHistory;
use crate::problem::Problem;
use crate::search::{Rules, SearchOutcome, search};
pub(crate) use call_set::CallSet;
pub(crate) use dependencies::{CallDependencies, Draft};
pub(crate) use earlier_calls::EarlierCalls;
use result_cache::ResultCache;

/// A counterexample that is sound, as the module documentation defines it.
pub(crate) struct Counterexample {
    /// The calls, as ascending indexes into [`KeyHistory::calls`].
    pub(crate) calls: Vec<u32>,
    /// Whether the counterexample is minimal: no single call can be removed while keeping it sound
    /// and illegal.
    pub(crate) exact: bool,
    /// The earliest time up to which the history is illegal, if that is known.
    pub(crate) horizon: Option<u64>,
}

/// The maximum size of a set in which the shrinker tries calls one by one.
const SINGLES_UP_TO_CALLS: usize = 500;
/// The length of the first suffix that the shrinker tries.
const SHORTEST_END: usize = 32;
/// The maximum length of a suffix that the shrinker tries.
const LONGEST_END: usize = 512;
/// How many horizons [`guess_counterexample`] tries before it gives up and the full search
/// continues.
const MOST_ENDS: usize = 64;
/// The size above which a counterexample may omit the writes that its reads observed, where that is
/// sound.
const READABLE_CALLS: usize = 8;
/// The shrinking budget per step of the check.
const SHRINK_STEPS_PER_CHECK_STEP: u64 = 3;
/// The minimum shrinking budget. It amounts to less than 100 ms.
const LEAST_STEPS: u64 = 1_500_000;
/// The maximum shrinking budget. It amounts to a few seconds.
const MOST_STEPS: u64 = 100_000_000;

/// If the calls in conflict depend on more calls than this, *shields* (see the module
/// documentation) are used from the start.
const MANY_CALLS: usize = 64;

/// What is known about the violation when shrinking starts.
pub(crate) enum Start {
    /// The search proved the key illegal. Holds the blocked call at the farthest point of the
    /// search.
    Searched(Option<u32>),
    /// These calls are in conflict. `horizon` is the latest time that the conflict depends on.
    Conflict {
        conflicting: Vec<u32>,
        horizon: u64,
        /// Whether the history before the horizon is known to be legal.
        earliest: bool,
    },
}

/// Shrinks the calls of an illegal key. `spent` is the number of steps that the check took.
///
/// `start` says what the check knows about the violation. The history is first cut at a *horizon*,
/// a timestamp up to which it is already illegal.
pub(crate) fn shrink(
    history: &KeyHistory<'_>,
    start: Start,
    spent: u64,
    options: &Options<'_>,
) -> Counterexample {
    let mut budget = Budget::new(limits(spent, options), options.stop);
    if let Start::Searched(Some(stuck)) = start
        && let Some(counterexample) = shrink_end(history, stuck, &mut budget)
    {
        return counterexample;
    }

    // `earliest` says whether the history before the horizon is known to be legal.
    let (conflicting, (horizon, earliest)) = match start {
        Start::Searched(stuck) => (Vec::new(), earliest_horizon(history, stuck, &mut budget)),
        Start::Conflict { conflicting, horizon, earliest } => (conflicting, (horizon, earliest)),
    };

    let mut shrinker = Shrinker::new(history, CallDependencies::new(history, horizon), &mut budget);
    let begun = if conflicting.is_empty() {
        shrinker.begin_at_end().map(|_| ())
    } else {
        shrinker.begin_with(&conflicting)
    };
    shrinker.finish(begun, earliest)
}

/// Returns the limits for shrinking after a check that took `spent` steps.
fn limits(spent: u64, options: &Options<'_>) -> Limits {
    let steps = spent.saturating_mul(SHRINK_STEPS_PER_CHECK_STEP).clamp(LEAST_STEPS, MOST_STEPS);
    Limits { steps: steps.min(options.limits.steps), ..options.limits }
}

/// Looks for a counterexample among a few calls around the point where an unfinished search was
/// blocked. Returns `None` if it finds none within `budget`.
///
/// The history before that point is legal, because the search got past it. Some rules of the search
/// look ahead, so the search may be blocked somewhat before the calls that cause the violation. So
/// the next few returns are tried as horizons too.
pub(crate) fn guess_counterexample(
    history: &KeyHistory<'_>,
    stuck: u32,
    budget: &mut Budget<'_>,
    options: &Options<'_>,
) -> Option<Counterexample> {
    let blocked_at = history.span(stuck).end?;
    budget.spend(2 * history.calls.len() as u64).ok()?;
    let mut horizons = distinct_ends(history, blocked_at);
    horizons.truncate(MOST_ENDS);

    // All windows leave out mostly the same earlier calls, so these are summarised once.
    let earlier_calls = EarlierCalls::before(history, blocked_at, LONGEST_END);
    let mut window_length = SHORTEST_END;
    loop {
        for (place, &horizon) in horizons.iter().enumerate() {
            budget.spend(earlier_calls.steps(history, horizon)).ok()?;
            let dependencies = earlier_calls.window(history, horizon, window_length);
            let mut shrinker = Shrinker::new(history, dependencies, budget);
            let is_window_illegal = shrinker.begin_with_all().ok()?;
            if is_window_illegal {
                let is_legal = |found| matches!(found, SearchOutcome::Legal(_));
                let is_earliest = place == 0
                    || is_legal(search_up_to(history, horizons[place - 1], shrinker.budget));

                // The violation is certain, so shrinking gets a budget of its own.
                let limits = limits(shrinker.budget.spent(), options);
                let budget = &mut Budget::new(limits, options.stop);
                let shrinker = Shrinker { budget, ..shrinker };
                return Some(shrinker.finish(Ok(()), is_earliest));
            }
        }

        if window_length >= LONGEST_END.min(history.calls.len()) {
            return None;
        }
        window_length *= 2;
    }
}

/// Returns the timestamps from `first` on at which calls end, ascending.
fn distinct_ends(history: &KeyHistory<'_>, first: u64) -> Vec<u64> {
    let mut ends: Vec<u64> =
        history.spans().filter_map(|call| call.end).filter(|end| *end >= first).collect();
    ends.sort_unstable();
    ends.dedup();
    ends
}

/// Searches the history up to and including the timestamp `end`.
pub(crate) fn search_up_to(
    history: &KeyHistory<'_>,
    end: u64,
    budget: &mut Budget<'_>,
) -> SearchOutcome {
    let problem = Problem::new(history, &history.places(), end);
    search(history, &problem, Rules::ALL, budget).0
}

/// Looks for a counterexample that ends where a finished search was blocked. The history before
/// that point is known to be legal. Tries short suffixes first, and then all calls if the history
/// is short.
fn shrink_end(
    history: &KeyHistory<'_>,
    stuck: u32,
    budget: &mut Budget<'_>,
) -> Option<Counterexample> {
    let horizon = history.span(stuck).end?;
    let dependencies = CallDependencies::ending(history, horizon, LONGEST_END);
    let mut shrinker = Shrinker::new(history, dependencies, budget);
    let found = shrinker.begin_at_end().ok()? || shrinker.is_illegal_whole().ok()?;
    let is_earliest = true;
    found.then(|| shrinker.finish(Ok(()), is_earliest))
}

/// Finds the earliest timestamp up to which the history is illegal. Returns it, and whether it is
/// certainly the earliest.
pub(crate) fn earliest_horizon(
    history: &KeyHistory<'_>,
    stuck: Option<u32>,
    budget: &mut Budget<'_>,
) -> (u64, bool) {
    let ends = distinct_ends(history, 0);
    // Binary search. Invariant: the history is legal when cut at any of `ends[..low]`, and illegal
    // when cut at `ends[high]`. The search passed every return before the one that blocked it.
    // Probe that return first, because the history is usually already illegal there.
    let stuck = stuck.and_then(|place| history.span(place).end);
    let mut low = stuck.map_or(0, |end| ends.partition_point(|other| *other < end));
    let mut high = ends.len().saturating_sub(1);
    let mut next = low;
    while low < high {
        match search_up_to(history, ends[next], budget) {
            SearchOutcome::Legal(_) => low = next + 1,
            SearchOutcome::Illegal => high = next,
            SearchOutcome::Halted(_) => return (ends[high], false),
        }
        next = low.midpoint(high);
    }
    (ends.get(high).copied().unwrap_or(u64::MAX), true)
}

struct Shrinker<'a, 'b> {
    history: &'a KeyHistory<'a>,
    dependencies: CallDependencies,
    budget: &'a mut Budget<'b>,
    /// The smallest sound and illegal set so far.
    best: CallSet,
    cache: ResultCache,
    /// The calls that return at the horizon. Every illegal set contains at least one of these
    /// calls. Empty unless the history before the horizon is known to be legal.
    last: Vec<usize>,
    /// The set that is being tried.
    draft: Draft,
    places: Vec<u32>,
}

impl<'a, 'b> Shrinker<'a, 'b> {
    /// Creates a shrinker that starts with all calls.
    fn new(
        history: &'a KeyHistory<'a>,
        dependencies: CallDependencies,
        budget: &'a mut Budget<'b>,
    ) -> Self {
        let best = dependencies.all();
        let cache = ResultCache::default();
        let last = Vec::new();
        let draft = Draft::default();
        let places = Vec::new();
        Self { history, dependencies, budget, best, cache, last, draft, places }
    }

    /// Shrinks the starting set, unless choosing it (`begun`) was halted. A result that is too long
    /// to read is shrunk again with shields for reads. `earliest` says whether the history before
    /// the horizon is known to be legal.
    fn finish(mut self, begun: Result<(), Halt>, earliest: bool) -> Counterexample {
        if earliest {
            self.last = self.dependencies.at_horizon();
        }
        let mut finished = begun.and_then(|()| self.run(earliest));
        if self.best.len() > READABLE_CALLS && finished.is_ok() && !self.dependencies.shields_reads
        {
            self.dependencies.shields_reads = true;
            finished = self.run(earliest);
        }
        let calls = self.dependencies.places(&self.best).collect();
        let horizon = earliest.then(|| self.dependencies.horizon());
        Counterexample { calls, exact: earliest && finished.is_ok(), horizon }
    }

    /// Starts shrinking with the calls in conflict and the calls that they depend on. If this set
    /// is too large or legal, a smaller set that uses shields is tried. If that is legal too,
    /// shrinking starts with all calls.
    fn begin_with(&mut self, conflicting: &[u32]) -> Result<(), Halt> {
        let conflicting = self.dependencies.indexes_of(conflicting);
        let most = conflicting.len() + MANY_CALLS;
        if self.dependencies.complete(&conflicting, most, &mut self.draft, self.budget)?
            && self.is_better()?
        {
            return Ok(());
        }
        self.dependencies.shields_reads = true;
        self.attempt(&conflicting)?;
        self.dependencies.shields_reads = self.best.len() > SINGLES_UP_TO_CALLS;
        Ok(())
    }

    /// Starts shrinking with all calls of the window that do not depend on calls before it. Returns
    /// false if these calls are legal together.
    fn begin_with_all(&mut self) -> Result<bool, Halt> {
        self.dependencies.shields_reads = true;
        self.attempt_without(&[])
    }

    /// Tries suffixes of increasing length, and starts shrinking with the first one that contains a
    /// sound, illegal set. Returns whether it found one.
    fn begin_at_end(&mut self) -> Result<bool, Halt> {
        let count = self.dependencies.len();
        let mut suffix_length = SHORTEST_END;
        self.dependencies.shields_reads = true;
        while suffix_length < count {
            let dropped: Vec<usize> = (0..count - suffix_length).collect();
            if self.attempt_without(&dropped)? {
                return Ok(true);
            }
            suffix_length *= 2;
        }
        if self.dependencies.is_window && self.begin_with_all()? {
            return Ok(true);
        }
        self.dependencies.shields_reads = false;
        Ok(false)
    }

    /// Returns whether the calls are a whole prefix of the history, not a window, and are illegal.
    /// If so, shrinking can start with all calls.
    fn is_illegal_whole(&mut self) -> Result<bool, Halt> {
        let all = self.dependencies.all();
        Ok(!self.dependencies.is_window && self.is_illegal(&all)?)
    }
}
