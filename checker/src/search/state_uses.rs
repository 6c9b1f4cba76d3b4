//! Counts, for each state, the remaining calls that need it and the remaining calls that can
//! restore it.

use super::vectors::filled;
use crate::key::StateId;
use crate::problem::{CallRow, Problem};
use crate::{Postcondition, Precondition};

/// For each state, the number of unlinearized calls that need it or lead to it.
#[derive(Default)]
pub(super) struct StateUses(Vec<UseCounts>);

/// The counts for one state. They include only calls that are not linearized yet.
#[derive(Clone, Copy, Default)]
pub(super) struct UseCounts {
    /// Answered calls that need exactly this state.
    pub(super) needed: u32,
    /// Calls of unknown outcome that need exactly this state.
    pub(super) needed_by_unknown: u32,
    /// Answered calls that need any state except this one.
    pub(super) avoided: u32,
    /// Calls that lead to this state.
    pub(super) produced: u32,
}

impl StateUses {
    /// Counts all calls of `problem`, reusing this allocation. Nothing is counted unless the effect
    /// of every call is known (`shaped`).
    pub(super) fn renew(self, problem: &Problem) -> Self {
        let states = if problem.shaped { problem.states } else { 0 };
        let mut uses = Self(filled(self.0, states, UseCounts::default()));
        if problem.shaped {
            for row in &problem.rows {
                uses.count(row, u32::wrapping_add, 1);
                if let (true, Precondition::Exactly(state)) = (row.optional, row.needs) {
                    uses.0[state as usize].needed_by_unknown += 1;
                }
            }
        }
        uses
    }

    /// Updates the counts for the precondition and postcondition of a call. `change` adds or
    /// subtracts `by`. Optional calls are skipped: they may return without being linearized, so
    /// `renew` counts them once for the whole search.
    pub(super) fn count(&mut self, row: &CallRow, change: fn(u32, u32) -> u32, by: u32) {
        if row.optional {
            return;
        }
        let apply = |count: &mut u32| *count = change(*count, by);
        match row.needs {
            Precondition::Exactly(state) if row.answered => {
                apply(&mut self.0[state as usize].needed)
            }
            Precondition::Exactly(state) => apply(&mut self.0[state as usize].needed_by_unknown),
            Precondition::AnythingBut(state) => apply(&mut self.0[state as usize].avoided),
            Precondition::Nothing | Precondition::Unclear => {}
        }
        if let Postcondition::Always(state) = row.leaves {
            apply(&mut self.0[state as usize].produced);
        }
    }

    /// Returns the counts for a state.
    pub(super) fn counts(&self, state: StateId) -> UseCounts {
        self.0[state as usize]
    }

    /// Returns whether an answered call still needs this state and no remaining call leads to it.
    pub(super) fn is_lost(&self, state: StateId) -> bool {
        let counts = self.counts(state);
        counts.needed > 0 && counts.produced == 0
    }
}
