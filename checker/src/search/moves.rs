//! Lists the moves from a blocked configuration, the most promising first.
//!
//! The order is: the blocked call itself, open calls that lead to the state that the blocked call
//! needs, the other open calls, and finally calls of unknown outcome. `unshaped` lists the moves of
//! a problem without shapes.

use super::slots::slots_in;
use super::{Move, Search};
use crate::key::StateId;
use crate::problem::Event;
use crate::{Postcondition, Precondition};

/// What the open calls need in the present configuration.
#[derive(Clone, Copy)]
struct OpenNeeds {
    /// Whether some open call needs any state except the present one.
    needs_other_state: bool,
    /// The entries of `needed_states` and `first_returning` with this stamp belong to the present
    /// configuration.
    stamp: u64,
}

impl Search<'_> {
    /// Appends the moves from the present configuration to `moves`.
    ///
    /// The *blocked* call returns at this moment, but is not linearized yet. A problem is *shaped*
    /// if the precondition and postcondition of every call are known.
    pub(super) fn list_moves(&mut self) {
        let Some(Event::Return(blocked)) = self.problem.events.get(self.moment).copied() else {
            return;
        };
        self.collect_candidates();
        if !self.problem.shaped {
            return self.list_unshaped(blocked);
        }

        let open_needs = self.collect_needs();
        self.list_blocked(blocked);
        let first_other_move = self.moves.len();
        for number in 0..self.candidates.len() {
            let place = self.candidates[number];
            if place != blocked && !self.row(place).optional && self.may_follow(place) {
                self.list_answered(place, open_needs);
                self.list_unsettled(place);
            }
        }

        // Calls that lead to the state that the blocked call needs come first.
        if let Precondition::Exactly(needed) = self.row(blocked).needs {
            self.moves[first_other_move..].sort_by_key(|chosen| chosen.state != needed);
        }

        for number in 0..self.unused.len() {
            self.list_unknown(self.unused[number], open_needs);
        }
    }

    /// Sets `candidates` to the open calls that are not linearized yet.
    #[inline]
    fn collect_candidates(&mut self) {
        self.candidates.clear();
        for word in 0..self.slot_words {
            let slots = slots_in(word, self.waiting(word));
            self.candidates.extend(slots.map(|slot| self.slots.rows[slot]));
        }
    }

    /// Records the states that the open calls need, the first call to return in each answered
    /// class, and the next unused call in each class of unknown outcome.
    ///
    /// A *class* is a set of interchangeable calls. An `optional` call has an unknown outcome but a
    /// deadline. A `followed` call must precede the next call of its process despite equal times,
    /// so no other call can take its place.
    fn collect_needs(&mut self) -> OpenNeeds {
        // Only entries with the new stamp are valid, so the tables need no clearing.
        self.stamp += 1;
        let stamp = self.stamp;
        let mut needs_other_state = false;
        self.unused.clear();

        for number in 0..self.candidates.len() {
            let place = self.candidates[number];
            let row = self.row(place);
            match row.needs {
                Precondition::Exactly(state) => self.needed_states[state as usize] = stamp,
                Precondition::AnythingBut(state) => needs_other_state |= state == self.state,
                Precondition::Nothing | Precondition::Unclear => {}
            }

            if row.optional {
                if self.may_follow(place) {
                    self.unused.push(place);
                }
            } else if !row.followed && self.may_follow(place) {
                // Of interchangeable calls, only the one that returns first needs to be tried.
                let first = &mut self.first_returning[row.class as usize];
                let returned = |place: u32| self.problem.rows[place as usize].returned;
                let (first_stamp, first_place) = *first;
                if first_stamp != stamp || returned(first_place) > row.returned {
                    *first = (stamp, place);
                }
            }
        }

        for class in 0..self.problem.unknown.len() {
            if let Some(place) = self.first_unused(class) {
                self.unused.push(place);
                if let Precondition::Exactly(state) = self.row(place).needs {
                    self.needed_states[state as usize] = stamp;
                }
            }
        }
        OpenNeeds { needs_other_state, stamp }
    }

    /// Returns the next unused call of a class of unknown outcome, if it is already invoked.
    pub(super) fn first_unused(&self, class: usize) -> Option<u32> {
        let used = self.problem.fields[class].get(&self.masks[2 * self.slot_words..]);
        let place = *self.problem.unknown[class].get(used as usize)?;
        let invoked = (self.row(place).invoked as usize) < self.moment;
        (invoked && self.may_follow(place)).then_some(place)
    }

    /// Lists the moves of the blocked call itself: it is absorbed, or it takes effect now.
    fn list_blocked(&mut self, blocked: u32) {
        let row = self.row(blocked);
        let absorbable = self.is_marked(row);
        if absorbable {
            self.moves.push(Move { row: blocked, state: self.state, absorbed: true });
        }
        self.list_unsettled(blocked);
        let Postcondition::Always(after) = row.leaves else { return };
        // The move above assumes that this write was overwritten unseen (the rule *absorb*). The
        // write could instead take effect now. That is worth trying only if a later call can see
        // the difference, or if this write could in turn overwrite another open write unseen.
        let after_uses = self.state_uses.counts(after);
        let matters = after_uses.needed > 0
            || after_uses.needed_by_unknown > 0
            || self.state_uses.counts(self.state).avoided > 0
            || row.followed
            || !self.rules.absorb
            || self.hides_another(blocked);
        if self.is_possible(blocked) && (!absorbable || matters) {
            self.moves.push(Move { row: blocked, state: after, absorbed: false });
        }
    }

    /// Returns whether linearizing the blind call `hider` would allow another open blind call to be
    /// absorbed (see the rule *absorb*).
    fn hides_another(&self, hider: u32) -> bool {
        self.candidates.iter().any(|&place| {
            let row = self.row(place);
            place != hider && self.may_follow(place) && row.is_blind() && !self.is_marked(row)
        })
    }

    /// Lists a pure call as a move. This is needed only if the rule *settle* is off.
    fn list_unsettled(&mut self, place: u32) {
        if !self.rules.settle && self.row(place).is_pure() && self.is_possible(place) {
            self.moves.push(Move { row: place, state: self.state, absorbed: false });
        }
    }

    /// Lists the moves of an open answered call that changes the state and is not the blocked one.
    fn list_answered(&mut self, place: u32, open_needs: OpenNeeds) {
        let row = self.row(place);
        let Postcondition::Always(after) = row.leaves else { return };
        // Absorbing the call before its return frees its touching successor.
        if row.followed && self.is_marked(row) {
            self.moves.push(Move { row: place, state: self.state, absorbed: true });
        }
        // The rule *symmetry*: of interchangeable calls, only the first to return is tried.
        let first = self.first_returning[row.class as usize] == (open_needs.stamp, place);
        if !row.followed && !first && self.rules.symmetry {
            return;
        }
        let seen = !row.is_blind() || row.followed || self.is_observed(after, open_needs);
        if seen && self.is_possible(place) {
            self.moves.push(Move { row: place, state: after, absorbed: false });
        }
    }

    fn list_unknown(&mut self, place: u32, open_needs: OpenNeeds) {
        let row = self.row(place);
        let Postcondition::Always(after) = row.leaves else { return };
        // A blind call that does not change the state can still absorb another open blind call.
        let changes = after != self.state || row.is_blind() && self.hides_another(place);
        if changes && self.is_observed(after, open_needs) && self.is_possible(place) {
            self.moves.push(Move { row: place, state: after, absorbed: false });
        }
    }

    /// Returns whether an open call would notice a change to `after` (the rule *nobody looks*).
    fn is_observed(&self, after: StateId, open_needs: OpenNeeds) -> bool {
        open_needs.needs_other_state
            || !self.rules.absorb
            || self.needed_states[after as usize] == open_needs.stamp
    }
}
