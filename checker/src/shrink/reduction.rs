//! Removes calls from an illegal history, and adds them back, until no call can be spared.

use super::call_set::CallSet;
use super::{SINGLES_UP_TO_CALLS, Shrinker};
use crate::budget::Halt;
use crate::problem::Problem;
use crate::search::{Rules, SearchOutcome, search};

/// The maximum size of a set in which the shrinker tries pairs of calls.
const PAIRS_UP_TO_CALLS: usize = 60;
/// Sets up to this size are reduced call by call. Larger sets are first reduced in chunks.
const FEW_CALLS: usize = 16;
/// The size at which a counterexample is small enough to stop shrinking.
const SMALL_CALLS: usize = 3;
/// How many comparisons of bit set words count as one step of the budget.
const WORDS_A_STEP: u64 = 16;

impl<'a, 'b> Shrinker<'a, 'b> {
    /// Makes the best set smaller by leaving out calls. With `grow`, also builds new sets around
    /// the calls that return at the horizon.
    pub(super) fn run(&mut self, grow: bool) -> Result<(), Halt> {
        if grow {
            self.grow()?;
        }
        self.reduce_both_ways()?;
        let pairs_may_help =
            self.dependencies.uses_any_shields(&self.best) && self.best.len() > SMALL_CALLS + 1;
        if grow && pairs_may_help && self.best.len() <= PAIRS_UP_TO_CALLS {
            let before = self.best.len();
            self.grow_by_pairs()?;
            if self.best.len() < before {
                self.reduce_both_ways()?;
            }
        }
        Ok(())
    }

    /// Reduces the best set once from each end. The results can differ, and the smaller one is
    /// kept. If one direction cannot leave out any call, the other cannot either.
    fn reduce_both_ways(&mut self) -> Result<(), Halt> {
        let start = self.best.clone();
        self.reduce(false)?;
        if self.best.len() > SMALL_CALLS && self.best != start {
            let forward = std::mem::replace(&mut self.best, start);
            let backward = self.reduce(true);
            if backward.is_err() || forward.len() <= self.best.len() {
                self.best = forward;
            }
        }
        Ok(())
    }

    /// Returns whether a sound set is illegal. The set is searched only if it may contain the
    /// violation (see `last`) and the cache does not decide it.
    pub(super) fn is_illegal(&mut self, kept: &CallSet) -> Result<bool, Halt> {
        // `last` holds the calls that return at the horizon, if the history before it is known to
        // be legal.
        if !self.last.is_empty() && !self.last.iter().any(|call| kept.contains(*call)) {
            return Ok(false);
        }

        let (known, compared) = self.cache.is_illegal(kept);
        self.budget.spend(1 + compared / WORDS_A_STEP)?;
        if let Some(known) = known {
            return Ok(known);
        }

        self.places.clear();
        self.places.extend(self.dependencies.places(kept));
        let problem = Problem::new(self.history, &self.places, self.dependencies.horizon());
        self.budget.spend(self.places.len() as u64 + 8)?;
        let (found, _) = search(self.history, &problem, Rules::ALL, self.budget);
        problem.recycle(self.history);

        let illegal = match found {
            SearchOutcome::Halted(halt) => return Err(halt),
            SearchOutcome::Illegal => true,
            SearchOutcome::Legal(_) => false,
        };
        self.cache.record(kept, illegal);
        Ok(illegal)
    }

    /// Returns whether the best set without `dropped` is known to be legal. It is if the history
    /// before the horizon is legal and the set would keep no call that returns at the horizon.
    fn is_legal_without(&self, dropped: &[usize]) -> bool {
        let goes = |call: &usize| !self.best.contains(*call) || dropped.contains(call);
        !self.last.is_empty() && self.last.iter().all(goes)
    }

    /// Looks for a smaller illegal set. Tries each call that returns at the horizon, first alone
    /// and then paired with each other call of the best set. Each attempt includes the dependencies
    /// of its calls.
    fn grow(&mut self) -> Result<(), Halt> {
        let members = self.best.members();
        for stuck in self.dependencies.at_horizon() {
            if self.attempt(&[stuck])? {
                return Ok(());
            }
            if members.len() > SINGLES_UP_TO_CALLS {
                continue;
            }
            // The nearest calls are the most likely cause.
            for &other in members.iter().rev() {
                self.attempt(&[stuck, other])?;
                if self.best.len() <= SMALL_CALLS {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// Combines each call that returns at the horizon with each pair of calls from the best set.
    /// The best set must already be fully reduced.
    ///
    /// Every sound subset of the best set is known to be legal. So this helps only if the chosen
    /// calls depend on calls outside the best set. That can happen with shields, because a smaller
    /// set contains fewer shields.
    fn grow_by_pairs(&mut self) -> Result<(), Halt> {
        let members = self.best.members();
        for stuck in self.dependencies.at_horizon() {
            for (place, &later) in members.iter().enumerate().rev() {
                for &earlier in members[..place].iter().rev() {
                    self.attempt(&[stuck, later, earlier])?;
                }
                if self.best.len() <= SMALL_CALLS + 1 {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// Tries `calls` together with their transitive dependencies. The result becomes the best set
    /// if it is smaller and illegal.
    pub(super) fn attempt(&mut self, calls: &[usize]) -> Result<bool, Halt> {
        let most = self.best.len();
        Ok(self.dependencies.complete(calls, most, &mut self.draft, self.budget)?
            && self.is_better()?)
    }

    /// Removes `dropped` and their dependents from the best set. The result becomes the best set if
    /// it is illegal.
    pub(super) fn attempt_without(&mut self, dropped: &[usize]) -> Result<bool, Halt> {
        self.dependencies.without(&self.best, dropped, &mut self.draft, self.budget)?;
        Ok(!self.draft.kept.is_empty() && self.is_better()?)
    }

    /// Replaces the best set with the draft if the draft is illegal. Returns whether it did.
    pub(super) fn is_better(&mut self) -> Result<bool, Halt> {
        let mut kept = std::mem::take(&mut self.draft.kept);
        let illegal = self.is_illegal(&kept)?;
        if illegal {
            std::mem::swap(&mut self.best, &mut kept);
        }
        self.draft.kept = kept;
        Ok(illegal)
    }

    /// Leaves out as many calls as possible, first in chunks and then one by one.
    ///
    /// Each call needs to be tried alone only once. If the best set without the call is legal,
    /// later best sets without the call are sound subsets of it, so they are legal too.
    ///
    /// `backward` tries the latest calls first.
    fn reduce(&mut self, backward: bool) -> Result<(), Halt> {
        let count = self.best.len();
        let mut chunk_length = if count > FEW_CALLS { count.div_ceil(2) } else { 1 };
        loop {
            let mut order = self.best.members();
            if backward {
                order.reverse();
            }
            for calls in order.chunks(chunk_length) {
                let dropped: Vec<usize> =
                    calls.iter().copied().filter(|call| self.best.contains(*call)).collect();
                if dropped.is_empty() || self.is_legal_without(&dropped) {
                    continue;
                }
                self.attempt_without(&dropped)?;
            }
            if chunk_length == 1 {
                return Ok(());
            }
            chunk_length = chunk_length.div_ceil(4);
        }
    }
}
