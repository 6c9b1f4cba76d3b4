//! Resolves calls of unknown outcome before the search, where the history proves what happened.
//!
//! A call of unknown outcome can be tried at any moment after it started, to the end of the
//! history, so many of them make a search slow. Most need not stay open that long. The following
//! rules apply if every call has a known precondition and postcondition. Below, U is a call of
//! unknown outcome, and `t` is the state that U leads to.
//!
//! - **U took effect** if an answered call needs `t`, `t` is not the initial state and no other
//!   call leads to `t`. U took effect before the answered call did, and so before that call ended.
//!   U is treated as a call that was answered at that time. If U itself needs a state, the same
//!   rule may now apply to the call that leads to that state.
//! - **U is left out** if it cannot *help*, that is, make another call legal. Take a legal order
//!   with as few calls of unknown outcome as possible. Removing one of them makes some later call
//!   illegal. Nothing in between changes the state, so that later call either needs `t`, or
//!   *avoids* the state before `t` (needs any other state). So U helps only in two cases. In the
//!   first, `t` is needed by an answered call, or by a call of unknown outcome that helps. In the
//!   second, U overwrites a state that an answered call avoids.
//! - **U has a deadline** if it helps only by overwriting a state, and needs exactly one state, as
//!   a compare-and-set does. After the last answered call that avoids this state, U no longer
//!   helps.

use super::{NONE, Problem};
use crate::key::{KeyHistory, StateId};
use crate::{Postcondition, Precondition};

/// How the calls of a problem use one state.
#[derive(Clone, Copy, Debug)]
pub(super) struct StateUse {
    /// The number of calls that lead to the state.
    writers: u32,
    /// The last of the calls that lead to the state.
    last_writer: u32,
    /// The earliest end of the answered calls that need the state, or [`NEVER`].
    needed: u64,
    /// The latest end of the answered calls that need any state except this one.
    avoided: Option<u64>,
    /// Whether a call of unknown outcome can help by leading to this state.
    helps: bool,
}

const NEVER: u64 = u64::MAX;

const UNUSED: StateUse =
    StateUse { writers: 0, last_writer: NONE, needed: NEVER, avoided: None, helps: false };

/// The maximum number of passes in [`Problem::find_helpful`]. If it reaches no fixed point, every
/// state that a call of unknown outcome needs counts as helpful (see [`StateUse::helps`]).
const MOST_PASSES: usize = 16;

impl Problem {
    /// Resolves each call of unknown outcome where possible: it took effect, can be left out, or
    /// has a deadline. [`Self::merge_states`] must run first.
    pub(super) fn decide_unknown(&mut self, history: &KeyHistory<'_>) {
        if self.rows.iter().all(|row| row.answered) {
            return;
        }
        let mut uses = std::mem::take(&mut self.scratch.uses);
        uses.clear();
        uses.resize(self.states, UNUSED);
        let avoided = self.record_uses(history, &mut uses);
        self.find_happened(history, &mut uses);
        self.find_helpful(&mut uses);
        self.drop_or_limit_unknown(history, &uses, avoided);
        self.scratch.uses = uses;
    }

    /// Records in `uses` which calls lead to each state, and when answered calls need or avoid it.
    /// Returns the latest end of the answered calls that avoid some state.
    fn record_uses(&self, history: &KeyHistory<'_>, uses: &mut [StateUse]) -> Option<u64> {
        let mut avoided = None;
        for (place, row) in (0_u32..).zip(&self.rows) {
            if let Postcondition::Always(state) = row.leaves {
                let state = &mut uses[state as usize];
                state.writers += 1;
                state.last_writer = place;
            }

            if !row.answered {
                continue;
            }
            let Some(end) = history.span(row.call).end else { continue };
            match row.needs {
                Precondition::Exactly(state) => {
                    let state = &mut uses[state as usize];
                    state.needed = state.needed.min(end);
                    state.helps = true;
                }
                Precondition::AnythingBut(state) => {
                    let state = &mut uses[state as usize];
                    state.avoided = state.avoided.max(Some(end));
                    avoided = avoided.max(Some(end));
                }
                Precondition::Nothing | Precondition::Unclear => {}
            }
        }
        avoided
    }

    /// Removes the rows of unknown outcome that cannot help. Records a deadline for each row that
    /// is inferred or that helps only for a while. `avoided` is the latest end of the answered
    /// calls that avoid some state.
    fn drop_or_limit_unknown(
        &mut self,
        history: &KeyHistory<'_>,
        uses: &[StateUse],
        avoided: Option<u64>,
    ) {
        let deadlines = &mut self.scratch.deadlines;
        self.rows.retain_mut(|row| {
            let Postcondition::Always(after) = row.leaves else { return true };
            let start = history.span(row.call).start;
            if row.inferred {
                deadlines.push(uses[after as usize].needed.max(start));
            }
            if row.answered || uses[after as usize].helps {
                return true;
            }

            // The call can now help only by overwriting a state that another call avoids.
            let Precondition::Exactly(before) = row.needs else {
                return avoided.is_some_and(|last| start <= last);
            };
            let Some(last) = uses[before as usize].avoided.filter(|last| start <= *last) else {
                return false;
            };

            // The deadline is after the return of the last call that this call may help.
            deadlines.push(last.saturating_add(1));
            row.answered = true;
            row.optional = true;
            true
        });
    }

    /// Marks the calls of unknown outcome that must have taken effect as answered and inferred.
    /// Such a call is the only writer of a state that must have occurred by the time `needed`.
    fn find_happened(&mut self, history: &KeyHistory<'_>, uses: &mut [StateUse]) {
        let mut states_to_check: Vec<StateId> = Vec::new();
        for row in self.rows.iter().filter(|row| !row.answered) {
            if let Postcondition::Always(state) = row.leaves {
                states_to_check.push(state);
            }
        }

        while let Some(state) = states_to_check.pop() {
            let StateUse { writers, last_writer, needed, .. } = uses[state as usize];
            // The initial state needs no writer.
            let needs_its_only_writer = writers == 1 && needed != NEVER && state != self.initial;
            if !needs_its_only_writer {
                continue;
            }

            let row = &mut self.rows[last_writer as usize];
            let is_known = row.answered && !row.inferred;
            let started = history.span(row.call).start <= needed;
            // A call cannot be the origin of the state if it started too late, or needs that state itself.
            if is_known || !started || row.needs == Precondition::Exactly(state) {
                continue;
            }

            row.answered = true;
            row.inferred = true;
            if let Precondition::Exactly(before) = row.needs {
                // The state that the inferred call needs must have occurred by the same time.
                let before_it = &mut uses[before as usize];
                before_it.helps = true;
                if needed < before_it.needed {
                    before_it.needed = needed;
                    states_to_check.push(before);
                }
            }
        }
    }

    /// Marks the states that are needed by a helpful call of unknown outcome.
    ///
    /// A call is helpful if it leads to a marked state, or replaces a state that some call avoids.
    fn find_helpful(&self, uses: &mut [StateUse]) {
        let unknown_rows = || self.rows.iter().filter(|row| !row.answered);
        for _ in 0..MOST_PASSES {
            let mut changed = false;
            // Iterate backwards, because the state that a call needs usually comes from an earlier
            // call.
            for row in unknown_rows().rev() {
                let Precondition::Exactly(before) = row.needs else { continue };
                let Postcondition::Always(after) = row.leaves else { continue };
                let helps = uses[after as usize].helps || uses[before as usize].avoided.is_some();
                if helps && !uses[before as usize].helps {
                    uses[before as usize].helps = true;
                    changed = true;
                }
            }
            if !changed {
                return;
            }
        }

        // The marks have not settled, so assume that every such call helps.
        for row in unknown_rows() {
            if let Precondition::Exactly(before) = row.needs {
                uses[before as usize].helps = true;
            }
        }
    }
}
