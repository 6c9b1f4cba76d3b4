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
use crate::route::{SEARCH, short_search_steps};
use crate::search::{MOST_CONFIRMED, Rules, SearchOutcome, search};
use crate::shrink::{Counterexample, Start, guess_counterexample, search_up_to, shrink};
use crate::{Finding, Options, UnknownKey, Violation};

/// The maximum size of a counterexample for which the confirming search runs at all. On larger ones
/// it would make little progress.
const MOST_RECHECKED: usize = 20_000;
/// The step limit for the confirming search. It amounts to a fraction of a second.
pub(crate) const CONFIRMING_STEPS: u64 = 5_000_000;
/// The maximum number of calls in a history that is searched for an earlier conflict.
const SEARCH_UP_TO_CALLS: usize = 2_000;
/// The maximum number of searches for an earlier conflict.
const MOST_CUTS: usize = 24;

/// A counterexample with more calls than this is replaced by a shorter excerpt, if there is
/// one.
const MOST_READABLE: usize = 10;

/// What an algorithm knows about a key that it has found illegal.
pub(crate) struct Conflict {
    /// The name of the algorithm.
    pub(crate) by: &'static str,
    pub(crate) evidence: BlamedCalls,
    /// The steps that the decision took.
    pub(crate) spent: u64,
}

/// The calls that an algorithm blames, by their places.
pub(crate) enum BlamedCalls {
    /// The calls in conflict, with their dependencies.
    Specialised(Vec<u32>),
    /// Like `Specialised`, after the search for an earlier conflict. Holds the time of the last
    /// answer, if the history before it is known to be legal.
    Cut(Vec<u32>, Option<u64>),
    /// The calls in conflict, and the call at which a short search was blocked before.
    Register { policy: AmbiguityPolicy, calls: Vec<u32>, stuck: Option<u32> },
    /// The blocked call at the farthest point of the search.
    Searched(Option<u32>),
    /// A finished counterexample.
    Shrunk(Counterexample),
}

impl Conflict {
    /// Estimates the number of calls in the counterexample.
    pub(crate) fn size(&self) -> usize {
        match &self.evidence {
            BlamedCalls::Specialised(calls)
            | BlamedCalls::Cut(calls, _)
            | BlamedCalls::Register { calls, .. }
            | BlamedCalls::Shrunk(Counterexample { calls, .. }) => calls.len(),
            // The counterexample may need every call before the blocked one.
            BlamedCalls::Searched(stuck) => stuck.map_or(usize::MAX, |place| place as usize + 1),
        }
    }
}

/// A counterexample with its explanation.
pub(crate) struct Proof {
    pub(crate) violation: Violation,
    /// The earliest time up to which the history is illegal, if that is known.
    pub(crate) horizon: Option<u64>,
}

impl Proof {
    /// Returns whether it is not worth looking for a better counterexample on another key. That of
    /// the search is seldom short, and takes long to build.
    pub(crate) fn is_final(&self) -> bool {
        let Violation { is_unconfirmed, operations, by, .. } = &self.violation;
        !is_unconfirmed && (operations.len() <= MOST_READABLE || *by == SEARCH)
    }
}

/// Builds, confirms and explains the counterexample of a conflict. `confirming_steps` limits the
/// second search of a counterexample that is too long to read. The conflict keeps its
/// counterexample, so another proof only repeats that search.
///
/// # Errors
/// The key is unknown if the second search finds the counterexample legal.
pub(crate) fn prove(
    history: &mut KeyHistory<'_>,
    conflict: &mut Conflict,
    confirming_steps: u64,
    options: &Options<'_>,
) -> Result<Proof, UnknownKey> {
    // Each cut costs about as much as the decision.
    let steps = conflict.spent.saturating_mul(2 * MOST_CUTS as u64).max(2 * CONFIRMING_STEPS);
    let limits = Limits { steps: steps.min(options.limits.steps), ..options.limits };
    let budget = Budget::new(limits, options.stop);
    let mut prover =
        Prover { by: conflict.by, spent: conflict.spent, confirming_steps, options, budget };

    // A specialised algorithm needs the effects only of the calls in conflict.
    if !matches!(conflict.evidence, BlamedCalls::Specialised(_) | BlamedCalls::Cut(..)) {
        compute_all_effects(history);
    }
    loop {
        conflict.evidence = match &conflict.evidence {
            BlamedCalls::Specialised(calls) => prover.cut_specialised(history, calls.clone()),
            BlamedCalls::Register { policy, calls, stuck } => {
                let near = stuck.and_then(|stuck| prover.guess(history, stuck));
                let shrink = || prover.shrink_register(history, *policy, calls.clone());
                BlamedCalls::Shrunk(near.unwrap_or_else(shrink))
            }
            BlamedCalls::Searched(stuck) => {
                BlamedCalls::Shrunk(prover.shrink(history, Start::Searched(*stuck)))
            }
            BlamedCalls::Cut(calls, horizon) => {
                return prover.confirm_cut(history, calls, *horizon);
            }
            BlamedCalls::Shrunk(counterexample) => return prover.confirm(history, counterexample),
        };
        conflict.by = prover.by;
    }
}

/// Prepares a history for searches of its prefixes, in which some calls lack their answers.
pub(crate) fn compute_all_effects(history: &mut KeyHistory<'_>) {
    let budget = &mut Budget::unlimited();
    history.compute_effects(budget).expect("the budget has no limit");
    history.compute_open_effects(budget).expect("the budget has no limit");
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

/// The state of one proof.
struct Prover<'a> {
    /// The algorithm that found the earliest conflict so far.
    by: &'static str,
    /// The steps that the decision took.
    spent: u64,
    confirming_steps: u64,
    options: &'a Options<'a>,
    /// The budget for finding an earlier conflict. Shrinking and confirming have their own.
    budget: Budget<'a>,
}

impl Prover<'_> {
    /// Replaces `calls` with the earliest conflict, by repeatedly checking the prefix before its
    /// last answer. `before` checks the history up to a timestamp. Returns whether the result is
    /// known to be the earliest.
    fn find_earliest_conflict(
        &mut self,
        history: &KeyHistory<'_>,
        calls: &mut Vec<u32>,
        before: &dyn Fn(u64, &mut Budget<'_>) -> Option<Finding>,
    ) -> bool {
        for _ in 0..MOST_CUTS {
            let Some(horizon) = history.last_end(calls).checked_sub(1) else { return true };
            match before(horizon, &mut self.budget) {
                Some(Finding::Legal { .. }) => return true,
                Some(Finding::Illegal { by, calls: earlier })
                    if history.last_end(&earlier) <= horizon =>
                {
                    self.by = by;
                    *calls = earlier;
                }
                Some(Finding::Illegal { .. } | Finding::Declined(_)) | None => return false,
            }
        }
        false
    }

    /// Searches the history before the timestamp `end` with a small step limit. The fast algorithms
    /// treat touching calls as concurrent, so they may have missed a conflict there.
    fn search_before(&mut self, history: &KeyHistory<'_>, end: u64) -> SearchOutcome {
        let Some(horizon) = end.checked_sub(1) else { return SearchOutcome::Legal(Vec::new()) };
        self.budget.at_most(CONFIRMING_STEPS, |budget| search_up_to(history, horizon, budget))
    }

    fn shrink(&self, history: &KeyHistory<'_>, start: Start) -> Counterexample {
        shrink(history, start, self.spent + self.budget.spent(), self.options)
    }

    /// Looks for the earliest conflict of a specialised algorithm, which needs no shrinking.
    fn cut_specialised(
        &mut self,
        history: &mut KeyHistory<'_>,
        mut calls: Vec<u32>,
    ) -> BlamedCalls {
        let is_earliest = self.find_earliest_conflict(history, &mut calls, &|horizon, budget| {
            let started: Vec<u32> = (0..history.calls.started_by(horizon) as u32).collect();
            // Only the verdict on the prefix matters, not its legal order.
            let certify = false;
            history.calls.subset(&started, horizon).specialised(certify, budget).ok()
        });
        let end = history.last_end(&calls);
        if !is_earliest || !history.has_touching_calls() {
            return BlamedCalls::Cut(calls, is_earliest.then_some(end));
        }
        // An excerpt is shorter than what the search would find.
        if excerpt(&*history.calls, &calls).is_some() {
            return BlamedCalls::Cut(calls, None);
        }

        compute_all_effects(history);
        match self.search_before(history, end) {
            SearchOutcome::Legal(_) => BlamedCalls::Cut(calls, Some(end)),
            SearchOutcome::Halted(_) => BlamedCalls::Cut(calls, None),
            SearchOutcome::Illegal => {
                self.by = SEARCH;
                BlamedCalls::Searched(None)
            }
        }
    }

    /// Confirms the conflict of a specialised algorithm, or an excerpt of it.
    fn confirm_cut(
        &self,
        history: &KeyHistory<'_>,
        calls: &[u32],
        horizon: Option<u64>,
    ) -> Result<Proof, UnknownKey> {
        let excerpt = excerpt(&*history.calls, calls);
        let exact = excerpt.is_some() || horizon.is_some();
        let calls = excerpt.unwrap_or_else(|| history.calls.subset(calls, u64::MAX));
        let mut conflict = KeyHistory::new(history.key.clone(), calls);
        let counterexample = Counterexample { calls: conflict.places(), exact, horizon };

        // A conflict that is too large for a search is checked again by the algorithm that found it.
        if conflict.calls.len() > MOST_CONFIRMED {
            let certify = false;
            let found = conflict.calls.specialised(certify, &mut Budget::unlimited());
            if !matches!(found, Ok(Finding::Illegal { .. })) {
                return Err(self.disagreement(&conflict, &counterexample, "the same algorithm"));
            }
        }
        compute_all_effects(&mut conflict);
        self.confirm(&conflict, &counterexample)
    }

    /// Looks for a short counterexample near the call at which a search was blocked. With repeated
    /// values, finding the earliest conflict would need several full searches.
    fn guess(&mut self, history: &KeyHistory<'_>, stuck: u32) -> Option<Counterexample> {
        let options = self.options;
        let found = self.budget.at_most(short_search_steps(history), |budget| {
            guess_counterexample(history, stuck, budget, options)
        });
        found.filter(|found| found.calls.len() <= MOST_CONFIRMED)
    }

    /// Builds a counterexample from a conflict that the register algorithm found with `policy`.
    fn shrink_register(
        &mut self,
        history: &KeyHistory<'_>,
        policy: AmbiguityPolicy,
        mut calls: Vec<u32>,
    ) -> Counterexample {
        let mut earliest = self.find_earliest_conflict(history, &mut calls, &|horizon, budget| {
            let certify = false;
            blocks::decide_with(policy, history, horizon, certify, budget).ok()
        });
        let horizon = history.last_end(&calls);

        // If the algorithm declined, the search can still decide the history before the conflict.
        let has_declined = !earliest && self.budget.spend(0).is_ok();
        if has_declined && history.calls.len() <= SEARCH_UP_TO_CALLS {
            return self.shrink(history, Start::Searched(None));
        }

        if earliest && history.has_touching_calls() {
            match self.search_before(history, horizon) {
                SearchOutcome::Legal(_) => {}
                SearchOutcome::Illegal => return self.shrink(history, Start::Searched(None)),
                SearchOutcome::Halted(_) => earliest = false,
            }
        }
        self.shrink(history, Start::Conflict { conflicting: calls, horizon, earliest })
    }

    /// Confirms a counterexample with a second search, and explains it. This search ignores
    /// `Spec::shape` and the rules that depend on it, so a bug there cannot cause a false alarm. The
    /// search is short, so it ignores the caller's `stop`.
    fn confirm(
        &self,
        history: &KeyHistory<'_>,
        counterexample: &Counterexample,
    ) -> Result<Proof, UnknownKey> {
        let is_readable = counterexample.calls.len() <= MOST_READABLE;
        let steps = if is_readable { CONFIRMING_STEPS } else { self.confirming_steps };
        let limits = Limits { steps, ..self.options.limits };
        let mut is_confirmed = false;
        if counterexample.calls.len() <= MOST_RECHECKED {
            let problem = Problem::without_shapes(history, &counterexample.calls);
            let budget = &mut Budget::new(limits, &|| false);
            let (found, _) = search(history, &problem, Rules::ALL, budget);
            if let SearchOutcome::Legal(_) = found {
                return Err(self.disagreement(history, counterexample, "a search without shapes"));
            }
            is_confirmed = found == SearchOutcome::Illegal;
        }

        // What is too hard to confirm is too hard to explain in full.
        let limits = if is_confirmed { self.options.limits } else { limits };
        let explained =
            explain(history, self.by, counterexample, &Options { limits, ..*self.options });
        let violation = Violation { is_unconfirmed: !is_confirmed, ..explained };
        Ok(Proof { violation, horizon: counterexample.horizon })
    }

    /// Describes a key on which the algorithm and the confirming check disagree.
    fn disagreement(
        &self,
        history: &KeyHistory<'_>,
        counterexample: &Counterexample,
        other: &str,
    ) -> UnknownKey {
        let reason = format!(
            "{} found {} of its operations illegal, but {other} disagrees: this is a bug in the \
             checker or the spec",
            self.by,
            counterexample.calls.len()
        );
        UnknownKey::after_bug(history.key.clone(), reason)
    }
}
