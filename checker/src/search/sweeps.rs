//! Changes the search order when the depth-first search stalls.
//!
//! A depth-first search is fast as long as a wrong choice fails soon. If a choice fails late,
//! everything in between is explored in vain. For example, a call may need the effect of a call of
//! unknown outcome that was left out a hundred moments earlier. So if the search has opened
//! `Rules::patience` configurations without getting farther, it defers all untried moves and
//! *sweeps*. A sweep starts some moments back and goes up to the farthest moment. At each moment it
//! takes a few of the best deferred configurations and tries all their moves.
//!
//! - The best configurations are those that used the fewest calls of unknown outcome, because later
//!   calls may need the unused ones. Ties go to the configuration found first, because it has
//!   linearized the fewest calls prematurely.
//! - Each state has its own quota, so that one state cannot crowd out the others. If the shape of
//!   some call is unclear, nearly every configuration may have a state of its own. Then all
//!   configurations share one quota, because otherwise a sweep would be a breadth-first search.
//!
//! If a sweep gets farther, the depth-first search continues from there. If not, the next sweep
//! starts earlier and takes more configurations, until one has started at the beginning. The
//! remaining configurations are then tried depth first, starting with the farthest. Ties go to the
//! configuration that used the fewest calls of unknown outcome, and then to the newest.
//!
//! A problem with neither shapes nor calls of unknown outcome is never swept. Its configurations
//! would all rank the same, and sweeps were measured to make its search several times slower.
//!
//! The deferred configurations are kept sorted, so a sweep visits only one configuration per state,
//! plus those that it takes.
//!
//! Sweeps need no proof of their own, because they only change the order in which configurations
//! are tried. A configuration stays deferred until it is tried, every configuration is opened once
//! (`memo`), and the search reports "illegal" only if no configuration remains.

use super::slots::slots_in;
use super::{Frame, Move, Search};
use crate::budget::{Budget, Halt, Limits};
use crate::hash::Table;
use crate::key::StateId;
use crate::problem::{Event, NONE};
use std::cmp::Reverse;
use std::collections::BTreeSet;

/// How many moments back the first sweep starts.
const FIRST_LENGTH: usize = 32;
/// How many configurations of each group the first sweep takes at each moment.
const FIRST_WIDTH: u32 = 2;
/// A sweep goes this many moments beyond the farthest moment so far.
const MOMENTS_BEYOND: usize = 8;

/// The parent of a configuration, and the move that led from the parent to it.
#[derive(Clone, Copy)]
pub(super) struct Origin {
    /// The configuration before the move, or [`NONE`] for the first one.
    pub(super) parent: u32,
    pub(super) chosen: Move,
}

/// A deferred configuration with untried moves. Within a moment and group, the best one sorts
/// first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Deferred {
    moment: u32,
    /// Configurations of one group share a quota in each sweep. The group is the state, or 0 if all
    /// configurations share one quota.
    group: StateId,
    /// How many calls of unknown outcome the configuration used.
    used: u64,
    node: u32,
}

impl Deferred {
    fn first_at(moment: usize, group: StateId) -> Self {
        Self { moment: moment as u32, group, used: 0, node: 0 }
    }
}

/// The deferred configurations, and the progress of the sweeps.
pub(super) struct Sweeps {
    deferred: BTreeSet<Deferred>,
    /// The same configurations, sorted so that the depth-first search continues with the last one.
    deepest: BTreeSet<(u32, Reverse<u64>, u32, StateId)>,
    /// The moment of the current sweep, or [`NONE`] if no sweep is running.
    at: u32,
    /// The candidates at this moment. Contains at least the best configuration of each group that
    /// has quota left.
    heads: BTreeSet<(u64, u32, StateId)>,
    /// How much of its quota each group has used at this moment.
    taken: Table<StateId, u32>,
    length: usize,
    width: u32,
    /// Whether even a sweep from the beginning made no progress. If so, the rest is searched depth
    /// first.
    is_exhausted: bool,
    /// The farthest moment that the search has reached.
    farthest: usize,
    /// The number of configurations when the farthest moment was reached.
    explored_at_farthest: usize,
    /// Whether the search ever switched from depth first to sweeps. Then `Search::path` is
    /// incomplete.
    pub(super) has_swept: bool,
}

impl Sweeps {
    pub(super) fn new() -> Self {
        Self {
            deferred: BTreeSet::new(),
            deepest: BTreeSet::new(),
            at: NONE,
            heads: BTreeSet::new(),
            taken: Table::default(),
            length: FIRST_LENGTH,
            width: FIRST_WIDTH,
            is_exhausted: false,
            farthest: 0,
            explored_at_farthest: 0,
            has_swept: false,
        }
    }

    /// Returns the approximate memory use in bytes. There are two B-trees, and their nodes may be
    /// half empty, so the size of the entries is multiplied by 4.
    pub(super) fn bytes(&self) -> u64 {
        (4 * self.deferred.len() * size_of::<Deferred>()) as u64
    }

    fn reset_size(&mut self) {
        self.length = FIRST_LENGTH;
        self.width = FIRST_WIDTH;
        self.is_exhausted = false;
    }

    fn add(&mut self, deferred: Deferred) {
        let Deferred { moment, group, used, node } = deferred;
        self.deferred.insert(deferred);
        self.deepest.insert((moment, Reverse(used), node, group));
        if moment == self.at {
            self.heads.insert((used, node, group));
        }
    }

    fn remove(&mut self, deferred: Deferred) -> Option<Deferred> {
        let Deferred { moment, group, used, node } = deferred;
        self.deepest.remove(&(moment, Reverse(used), node, group));
        self.deferred.take(&deferred)
    }

    /// Returns the first moment in `from..=to` that has a deferred configuration.
    fn next_moment(&self, from: usize, to: usize) -> Option<usize> {
        let deferred = self.deferred.range(Deferred::first_at(from, 0)..).next()?;
        Some(deferred.moment as usize).filter(|moment| *moment <= to)
    }

    /// Starts to process the configurations at a moment of a sweep. Returns the number of groups.
    fn begin_moment(&mut self, moment: usize) -> u64 {
        self.at = moment as u32;
        self.heads.clear();
        self.taken.clear();
        // A group is the configurations that share a quota. Its best member sorts first, and
        // becomes its head.
        let mut from = Deferred::first_at(moment, 0);
        while let Some(&head) = self.deferred.range(from..).next()
            && head.moment == self.at
        {
            self.heads.insert((head.used, head.node, head.group));
            from = Deferred::first_at(moment, head.group + 1);
        }
        self.heads.len() as u64
    }

    /// Removes and returns the best configuration at this moment among the groups with quota left.
    fn take_best(&mut self) -> Option<Deferred> {
        while let Some((used, node, group)) = self.heads.pop_first() {
            let taken = self.taken.entry(group).or_default();
            if *taken == self.width {
                continue;
            }
            *taken += 1;
            let has_quota_left = *taken < self.width;
            let best = self.remove(Deferred { moment: self.at, group, used, node });
            // The next configuration of the same group becomes a candidate.
            if let Some(best) = best
                && let Some(next) = self.deferred.range(best..).next()
                && has_quota_left
                && (next.moment, next.group) == (self.at, group)
            {
                self.heads.insert((next.used, next.node, group));
            }
            return best;
        }
        None
    }

    /// Removes and returns the configuration with which the depth-first search continues.
    fn take_deepest(&mut self) -> Option<Deferred> {
        let &(moment, Reverse(used), node, group) = self.deepest.last()?;
        self.remove(Deferred { moment, group, used, node })
    }
}

impl Search<'_> {
    /// Returns whether the depth-first search has explored too many configurations without getting
    /// farther.
    pub(super) fn makes_no_progress(&mut self) -> bool {
        if !self.problem.shaped && self.problem.unknown.is_empty() {
            return false;
        }

        let sweeps = &mut self.sweeps;
        if self.farthest > sweeps.farthest {
            sweeps.farthest = self.farthest;
            sweeps.explored_at_farthest = self.memo.len();
            sweeps.reset_size();
            return false;
        }
        !sweeps.is_exhausted && self.memo.len() - sweeps.explored_at_farthest > self.rules.patience
    }

    /// Defers every configuration that has untried moves.
    pub(super) fn defer_all(&mut self, budget: &mut Budget<'_>) -> Result<(), Halt> {
        for place in 0..self.frames.len() {
            let Frame { node, next, end, .. } = self.frames[place];
            if next < end {
                budget.spend(self.copy_steps())?;
                self.sweeps.add(self.deferred(node));
            }
        }
        self.frames.clear();
        self.saved.clear();
        self.moves.clear();
        Ok(())
    }

    fn deferred(&self, node: u32) -> Deferred {
        let words = &self.memo.row(node)[2 * self.slot_words..];
        let used = self.problem.fields.iter().map(|field| field.get(words)).sum();
        let group = if self.problem.shaped { self.memo.state(node) } else { 0 };
        Deferred { moment: self.memo.moment(node), group, used, node }
    }

    /// Returns how many steps it takes to copy a configuration.
    fn copy_steps(&self) -> u64 {
        1 + (self.problem.slots + self.problem.fields.len()) as u64 / 8
    }

    /// Sweeps until the search makes progress or the sweeps are exhausted, then restarts the stack
    /// from the best of the farthest configurations. Returns true if a legal order was found. If no
    /// configuration remains, the stack stays empty, and no order is legal.
    pub(super) fn sweep(&mut self, budget: &mut Budget<'_>) -> Result<bool, Halt> {
        self.sweeps.has_swept = true;
        while !self.sweeps.is_exhausted && !self.sweeps.deferred.is_empty() {
            let farthest_before = self.farthest;
            let has_legal_order = self.sweep_once(budget)?;
            self.sweeps.at = NONE;
            if has_legal_order {
                return Ok(true);
            }
            if self.farthest > farthest_before {
                self.sweeps.reset_size();
                break;
            }

            // The sweep got no farther. If it began at the first moment, sweeping ends. Otherwise
            // the next sweep starts earlier (`length`) and takes more configurations (`width`).
            self.sweeps.is_exhausted = self.sweeps.length > self.farthest;
            self.sweeps.length *= 2;
            self.sweeps.width += self.sweeps.width / 2;
        }

        if let Some(deferred) = self.sweeps.take_deepest() {
            self.visit(deferred, budget)?;
        }
        self.sweeps.explored_at_farthest = self.memo.len();
        Ok(false)
    }

    /// Tries the best deferred configurations at each moment of one sweep. Returns true if a legal
    /// order was found.
    fn sweep_once(&mut self, budget: &mut Budget<'_>) -> Result<bool, Halt> {
        let mut from = self.farthest.saturating_sub(self.sweeps.length);
        let end = self.farthest + MOMENTS_BEYOND;
        while let Some(moment) = self.sweeps.next_moment(from, end) {
            budget.spend(self.sweeps.begin_moment(moment))?;
            while let Some(deferred) = self.sweeps.take_best() {
                self.visit(deferred, budget)?;
                if self.try_moves(budget)? {
                    return Ok(true);
                }
            }
            from = moment + 1;
        }
        Ok(false)
    }

    /// Tries all moves of the only configuration on the stack, and defers the resulting
    /// configurations.
    ///
    /// Returns true as soon as a move completes a legal order.
    fn try_moves(&mut self, budget: &mut Budget<'_>) -> Result<bool, Halt> {
        while let Some(frame) = self.frames.first_mut()
            && frame.next < frame.end
        {
            let next = self.moves[frame.next];
            frame.next += 1;
            let depth = self.frames.len();
            if self.make_move(next, budget)? {
                return Ok(true);
            }
            // A move that leads to a new configuration pushes a frame for it.
            if self.frames.len() > depth {
                budget.spend(self.copy_steps())?;
                self.sweeps.add(self.deferred(self.frames[depth].node));
                self.close_configuration();
            }
        }
        self.close_configuration();
        Ok(false)
    }

    /// Restores a deferred configuration as the only frame on the stack. A move that was tried
    /// before is tried again, and ends at once in the memo.
    fn visit(&mut self, deferred: Deferred, budget: &mut Budget<'_>) -> Result<(), Halt> {
        let node = deferred.node;
        let moment = deferred.moment as usize;
        budget.spend(self.moment.abs_diff(moment) as u64 + self.copy_steps())?;

        // `state_uses` counts only calls that are not linearized. Add back the linearized calls of
        // the old configuration, and subtract those of the restored one afterwards.
        self.count_done(u32::wrapping_add);
        self.go_to(moment);
        self.state = self.memo.state(node);
        self.masks.copy_from_slice(self.memo.row(node));
        self.count_done(u32::wrapping_sub);

        self.path.clear();
        self.frames.clear();
        self.saved.clear();
        self.moves.clear();

        self.list_moves();
        budget.spend(self.moves.len() as u64)?;
        self.push_frame(node, 0);
        Ok(())
    }

    /// Applies `change` to the `state_uses` counts of all linearized open calls and all used calls
    /// of unknown outcome. `change` adds or subtracts. Only a `shaped` problem has these counts.
    fn count_done(&mut self, change: fn(u32, u32) -> u32) {
        if !self.problem.shaped {
            return;
        }
        for word in 0..self.slot_words {
            let linearized = self.slots.masks[word].occupied & self.masks[word];
            for slot in slots_in(word, linearized) {
                self.state_uses.count(self.row(self.slots.rows[slot]), change, 1);
            }
        }
        // The counts follow the two bit masks of linearized and marked calls.
        let used_counts = &self.masks[2 * self.slot_words..];
        for (class, places) in self.problem.unknown.iter().enumerate() {
            let used = self.problem.fields[class].get(used_counts);
            if used > 0 {
                // The calls of a class are interchangeable, so the first stands for all.
                self.state_uses.count(self.row(places[0]), change, used as u32);
            }
        }
    }

    /// Seeks to `moment`. `state_uses` must count all open calls as not linearized, see
    /// [`Self::count_done`].
    fn go_to(&mut self, moment: usize) {
        while self.moment > moment {
            self.moment -= 1;
            self.undo_moment();
            if let Event::Return(place) = self.problem.events[self.moment]
                && self.problem.shaped
            {
                self.state_uses.count(self.row(place), u32::wrapping_add, 1);
            }
        }

        while self.moment < moment {
            match self.problem.events[self.moment] {
                Event::Invoke(place) => {
                    let row = self.row(place);
                    if row.answered {
                        self.slots.occupy(place, row);
                    }
                }
                Event::Return(place) => {
                    let row = self.row(place);
                    self.slots.free(row.bit);
                    if self.problem.shaped {
                        self.state_uses.count(row, u32::wrapping_sub, 1);
                    }
                }
            }
            self.moment += 1;
        }
    }

    /// Replays the moves of the legal order from the beginning to rebuild `path`. The steps do not
    /// count against the budget, so that reaching a limit cannot discard an order that was found.
    /// The number of steps is bounded by the number of moments.
    pub(super) fn retrace(&mut self) -> Result<(), Halt> {
        let limits = Limits { steps: u64::MAX, bytes: u64::MAX };
        let budget = &mut Budget::new(limits, &|| false);
        let moves = self.moves_from_last_to_first();
        // Rewind to the first moment, with no call linearized.
        self.count_done(u32::wrapping_add);
        self.masks.fill(0);
        self.go_to(0);
        self.state = self.problem.initial;
        self.path.clear();
        // The replay must set every mark that the search set on this path. A call may have changed
        // a state on another path since then, which would keep it from being tested.
        self.changes_state.fill(false);
        self.advance(budget)?;
        for next in moves.into_iter().rev() {
            if !self.problem.shaped {
                self.mark_satisfied(0);
            }
            self.apply(next);
            self.advance(budget)?;
        }
        Ok(())
    }

    /// Returns the moves that led to the last configuration, by following its ancestors.
    fn moves_from_last_to_first(&self) -> Vec<Move> {
        let mut chosen = vec![self.last.chosen];
        let mut node = self.last.parent;
        while node != NONE {
            let origin = self.origins[node as usize];
            // No move led to the first configuration.
            if origin.parent != NONE {
                chosen.push(origin.chosen);
            }
            node = origin.parent;
        }
        chosen
    }
}
