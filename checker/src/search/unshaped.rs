//! The moves of a problem without shapes, in which only running a call shows what it does.
//!
//! A read is then an operation like any other. A search that branched on each read would try every
//! subset of the open reads. The rule *satisfy* avoids this without knowing which calls are reads.
//!
//! **Satisfy.** If an open answered call gets its recorded answer in the present state and leaves
//! that state equal, the call is marked as *satisfied*. When a marked call returns, the search may
//! *drop* it: the call counts as linearized at the place where it was marked. The same call may
//! change another state, as a write of the present value does. So a marked call remains a move
//! wherever it changes the state.
//!
//! *Every order that is found is legal.* A dropped call was open at the place of its mark, and its
//! touching predecessor was linearized by then. The call gets its answer there. It changes nothing,
//! so every other call sees the same state with it and without it.
//!
//! *No order is lost.* Let a continuation leave out any of the marked calls. Marking a call then
//! keeps every continuation, and a configuration with more marks dominates one with fewer (`memo`).
//! Take a shortest continuation of a blocked configuration.
//!
//! - If it leaves out the blocked call, then dropping that call is a move.
//! - Otherwise its first call is open. If the touching predecessor of that call is left out, then
//!   dropping the predecessor is a move.
//! - Otherwise the first call can be linearized now. The search skips this move only if the state
//!   stays equal and the call is marked or has an unknown outcome. But then the continuation would
//!   be shorter without the call.
//!
//! The proof does not need every possible mark. So once a call has changed some state, it is no
//! longer tested for a mark, and runs only when the search tries it as a move. Most configurations
//! need only their first move, so most of these calls never run.

use super::slots::slots_in;
use super::{Move, Search};
use crate::problem::NONE;

/// Stands for the moves of all calls of unknown outcome, until the other moves have failed.
const UNKNOWN_CALLS: Move = Move { row: NONE, state: NONE, absorbed: false };

/// A call returns late if it stays open for more than this many further moments.
const NEAR_MOMENTS: usize = 64;

impl Search<'_> {
    /// Marks the open calls that the present state satisfies. The calls that were invoked before
    /// the moment `tested_until` are known to have been tested in this state.
    pub(super) fn mark_satisfied(&mut self, tested_until: usize) {
        for word in 0..self.slot_words {
            let marks = self.slot_words + word;
            for slot in slots_in(word, self.waiting(word) & !self.masks[marks]) {
                let place = self.slots.rows[slot];
                let row = self.row(place);
                // A call with a touching predecessor may have had to wait for it.
                let is_tested = (row.invoked as usize) < tested_until && row.previous == NONE;
                if self.changes_state[place as usize] || is_tested || !self.may_follow(place) {
                    continue;
                }

                match self.transitions.after_answered(row, self.state) {
                    Some(after) if after == self.state => {
                        self.masks[marks] |= 1 << (slot % 64);
                        self.path.push((place, false));
                    }
                    Some(_) => self.changes_state[place as usize] = true,
                    None => {}
                }
            }
        }
    }

    /// Lists the moves without running a call: the drops, the open calls, and finally the calls of
    /// unknown outcome.
    ///
    /// A server usually performs calls in the order in which they were invoked, so the open calls
    /// are tried in that order. But a call that returns much later has probably stalled. If it were
    /// linearized too early, the search might notice only at its return. So such calls come last.
    pub(super) fn list_unshaped(&mut self, blocked: u32) {
        let rows = &self.problem.rows;
        let near_end = self.moment + NEAR_MOMENTS;
        let returns_late = |place: u32| rows[place as usize].returned as usize > near_end;
        // Rows are numbered in the order of their invocations.
        self.candidates.sort_unstable_by_key(|&place| (returns_late(place), place));

        for &place in &self.candidates {
            let row = self.row(place);
            if (place == blocked || row.followed) && self.is_marked(row) {
                self.moves.push(Move { row: place, state: self.state, absorbed: true });
            }
        }
        for &place in &self.candidates {
            // Every other call was tested in this state, and is not possible.
            let may_be_possible =
                self.changes_state[place as usize] || self.is_marked(self.row(place));
            if may_be_possible && self.may_follow(place) {
                self.moves.push(Move { row: place, state: NONE, absorbed: false });
            }
        }
        if !self.problem.unknown.is_empty() {
            self.moves.push(UNKNOWN_CALLS);
        }
    }

    /// Runs the call of a move that was listed without its state. Returns the complete move, or
    /// `None` if there is nothing to try.
    pub(super) fn run_move(&mut self, listed: Move) -> Option<Move> {
        if listed.row == UNKNOWN_CALLS.row {
            self.list_unknown_outcomes();
            return None;
        }

        let row = self.row(listed.row);
        let after = self.transitions.after_answered(row, self.state)?;
        if after == self.state && self.is_marked(row) {
            return None;
        }
        Some(Move { state: after, ..listed })
    }

    /// Gives the configuration on top of the stack a move for each other state that a call of
    /// unknown outcome may lead to.
    fn list_unknown_outcomes(&mut self) {
        for class in 0..self.problem.unknown.len() {
            let Some(place) = self.first_unused(class) else { continue };
            let row = self.row(place);
            for &after in self.transitions.after_unknown(row, self.state) {
                if after != self.state {
                    self.moves.push(Move { row: place, state: after, absorbed: false });
                }
            }
        }
        if let Some(frame) = self.frames.last_mut() {
            frame.end = self.moves.len();
        }
    }
}
