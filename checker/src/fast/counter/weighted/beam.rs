//! The beam search for a legal order of a counter that only grows.
//!
//! The search fills the gaps between successive values (`gaps`) one after another. It tries several
//! sets of adds for each gap, and keeps the cheapest partial solutions. If a gap cannot be filled,
//! the search backtracks and retries with a wider beam. A [`Strategy`] says which sets are tried and
//! what they cost.

use super::gaps::Gaps;
use super::trail::{START, Trail};
use crate::{Budget, Halt};
use std::cmp::Ordering;
use std::collections::VecDeque;
use std::ops::{Add, Range, Sub};

/// How many gaps the search can backtrack over. More are seldom needed: adds that are open at the
/// same time are counted within fewer gaps, unless there are hundreds of clients.
pub(super) const KEPT: usize = 512;
/// How many gaps the first retry backtracks over.
const FIRST_BACKTRACK: usize = 16;
/// Approximate bytes held per step of the [`Trail`].
const BYTES_PER_STEP: usize = 64;

/// Sets of adds that fill a gap, each with its cost.
pub(super) type Choices<Cost> = Vec<(Cost, Vec<u32>)>;

/// Chooses and ranks the sets of adds that may fill a gap.
pub(super) trait Strategy {
    /// What a partial solution knows about the adds that it has not counted yet.
    type State: Clone + Default;
    /// The cost of a choice. Costs add up, and lower is better.
    type Cost: Copy + Default + PartialOrd + Add<Output = Self::Cost> + Sub<Output = Self::Cost>;

    /// The beam width of the first attempt.
    const WIDTH: usize;
    /// The beam width of each retry. Each retry also backtracks twice as far as the one before.
    const WIDER: &'static [usize];

    /// Returns whether two states have the same adds left, so that only the cheaper one is kept.
    fn is_like(a: &Self::State, b: &Self::State) -> bool;

    /// Adds the adds that have just started to each state.
    fn admit(
        &self,
        states: &mut [Self::State],
        started: Range<u32>,
        budget: &mut Budget<'_>,
    ) -> Result<(), Halt>;

    /// Returns sets of adds that fill a gap. Among sets of equal cost, the first is preferred.
    fn choices(
        &self,
        gap: usize,
        state: &Self::State,
        width: usize,
        budget: &mut Budget<'_>,
    ) -> Result<Choices<Self::Cost>, Halt>;

    /// Returns the state after the `chosen` adds are counted in a gap, or `None` if it cannot lead
    /// to a legal order. The result will be compared with `kept` other states.
    fn count(
        &self,
        gap: usize,
        state: &Self::State,
        chosen: &[u32],
        kept: usize,
        budget: &mut Budget<'_>,
    ) -> Result<Option<Self::State>, Halt>;

    /// Returns the approximate number of bytes held, if [`KEPT`] layers have states like these.
    fn bytes(&self, states: &[Self::State]) -> u64;
}

/// The partial solutions that explain all reads up to some value, the cheapest first.
struct Layer<S: Strategy> {
    states: Vec<S::State>,
    /// For each state, its cost above that of the first state, and its last step in the [`Trail`].
    paths: Vec<(S::Cost, u32)>,
    /// The number of adds that started early enough to be counted by these reads.
    started: usize,
}

/// Finds a legal order, as call indices. `None` means that no order was found, although there may
/// be one.
pub(super) fn search<S: Strategy>(
    gaps: &Gaps<'_>,
    strategy: &S,
    budget: &mut Budget<'_>,
) -> Result<Option<Vec<u32>>, Halt> {
    let states = vec![S::State::default()];
    let paths = vec![(S::Cost::default(), START)];
    let mut layers = VecDeque::from([Layer::<S> { states, paths, started: 0 }]);
    let mut trail = Trail::default();
    let mut gap = 0;
    let mut width = S::WIDTH;
    let mut farthest_gap = 0;
    let mut backtrack_distance = 0;
    let mut widenings = 0;

    loop {
        let layer = layers.back().expect("the last is never dropped");
        if gap == gaps.all.len() {
            let (_, cheapest_path) = layer.paths[0];
            return Ok(Some(gaps.order(trail.into_path(cheapest_path))));
        }

        // Once the search gets farther than ever before, it returns to the narrow beam.
        if gap > farthest_gap {
            width = S::WIDTH;
            backtrack_distance = 0;
            widenings = 0;
            farthest_gap = gap;
        }

        let next = layer.extend(gaps, gap, strategy, width, &mut trail, budget)?;
        budget.hold(strategy.bytes(&next.states) + (BYTES_PER_STEP * trail.len()) as u64)?;
        if !next.states.is_empty() {
            layers.push_back(next);
            if layers.len() > KEPT {
                layers.pop_front();
            }
            gap += 1;
            continue;
        }

        // No partial solution fills this gap. Widen the beam and go back twice as far as last time,
        // but not beyond the oldest layer that was kept.
        let Some(wider) = S::WIDER.get(widenings) else { return Ok(None) };
        width = *wider;
        widenings += 1;
        backtrack_distance = (2 * backtrack_distance).max(FIRST_BACKTRACK);
        let gaps_to_redo = backtrack_distance.min(layers.len() - 1);
        layers.truncate(layers.len() - gaps_to_redo);
        gap -= gaps_to_redo;
    }
}

impl<S: Strategy> Layer<S> {
    /// Extends each partial solution by one gap, in several ways. Returns the cheapest results.
    ///
    /// At most `width` results are kept, no two of them alike. `trail` records the adds that each
    /// has chosen.
    fn extend(
        &self,
        gaps: &Gaps<'_>,
        gap: usize,
        strategy: &S,
        width: usize,
        trail: &mut Trail,
        budget: &mut Budget<'_>,
    ) -> Result<Self, Halt> {
        let is_early_enough = |start: u32| start <= gaps.all[gap].until;
        let newly_started =
            gaps.adds[self.started..].iter().take_while(|add| is_early_enough(add.start));
        let started = self.started + newly_started.count();
        let mut states = self.states.clone();
        strategy.admit(&mut states, self.started as u32..started as u32, budget)?;

        // Each extension is its total cost, the index of the state that it extends, and its adds.
        let mut extensions = Vec::new();
        for (parent, state) in states.iter().enumerate() {
            let (cost_so_far, _) = self.paths[parent];
            for (cost, adds) in strategy.choices(gap, state, width, budget)? {
                extensions.push((cost_so_far + cost, parent, adds));
            }
        }
        extensions.sort_by(|(a, ..), (b, ..)| a.partial_cmp(b).unwrap_or(Ordering::Equal));

        let mut next = Self { states: Vec::new(), paths: Vec::new(), started };
        let mut cheapest_cost = None;
        for (cost, parent, adds) in extensions {
            let kept = next.states.len();
            if kept == width {
                break;
            }
            if let Some(state) = strategy.count(gap, &states[parent], &adds, kept, budget)?
                && !next.states.iter().any(|other| S::is_like(other, &state))
            {
                let (_, previous_step) = self.paths[parent];
                let step = trail.push(previous_step, adds);
                next.states.push(state);
                // Costs are stored relative to the first result, which is the cheapest.
                let baseline = *cheapest_cost.get_or_insert(cost);
                next.paths.push((cost - baseline, step));
            }
        }
        Ok(next)
    }
}
