//! The depth-first walk of the search: moves forward, and back to the last open choice.

use super::slots::slots_in;
use super::vectors::bytes_with;
use super::{Frame, Move, Search};
use crate::Postcondition;
use crate::budget::{Budget, Halt};
use crate::problem::{Event, NONE};

/// How many classes of calls of unknown outcome can be scanned for free. Each further class costs a
/// step, because the data no longer fits in the CPU cache.
const CLASSES_A_STEP: usize = 64;
/// Memory is charged in multiples of this many bytes, because all threads share the counter.
const BYTES_A_CHARGE: u64 = 4_096;

impl<'a> Search<'a> {
    /// Searches depth first. Returns true if a legal order is found. Returns false if nothing is
    /// left to try, or if the search makes no progress.
    pub(super) fn search_depth_first(&mut self, budget: &mut Budget<'_>) -> Result<bool, Halt> {
        while let Some(frame) = self.frames.last_mut() {
            if frame.next == frame.end {
                self.close_configuration();
                continue;
            }
            let next = self.moves[frame.next];
            frame.next += 1;
            if self.make_move(next, budget)? {
                return Ok(true);
            }
            if self.makes_no_progress() {
                self.defer_all(budget)?;
            }
        }
        Ok(false)
    }

    /// Makes a move from the configuration on top of the stack. Returns true if it leads to the end
    /// of the history.
    pub(super) fn make_move(&mut self, next: Move, budget: &mut Budget<'_>) -> Result<bool, Halt> {
        budget.spend(1)?;
        self.rewind();
        let next = if next.state == NONE { self.run_move(next) } else { Some(next) };
        budget.spend(self.transitions.take_uncharged_steps())?;
        let Some(next) = next else {
            // Running calls of unknown outcome fills a cache, even if they lead nowhere.
            self.hold_memory(budget)?;
            return Ok(false);
        };

        self.last.chosen = next;
        if self.apply(next) {
            if self.advance(budget)? {
                return Ok(true);
            }
            self.open_configuration(budget)?;
        }
        Ok(false)
    }

    /// Advances to the next return of a call that is not linearized yet. Returns true if the end of
    /// the history is reached.
    pub(super) fn advance(&mut self, budget: &mut Budget<'_>) -> Result<bool, Halt> {
        self.settle();
        while let Some(event) = self.problem.events.get(self.moment) {
            match *event {
                Event::Invoke(place) => {
                    let row = self.row(place);
                    if row.answered {
                        self.slots.occupy(place, row);
                        let settle = row.is_pure() && self.rules.settle;
                        if settle && self.may_follow(place) && self.is_possible(place) {
                            self.linearize_pure(place);
                        }
                    }
                }
                Event::Return(place) => {
                    let bit = self.row(place).bit;
                    let optional = self.row(place).optional;
                    // An optional call has an unknown outcome, so it may be left out.
                    if !optional && !self.is_done(place) {
                        break;
                    }
                    self.clear(bit);
                    self.slots.free(bit);
                }
            }

            self.moment += 1;
            budget.spend(1)?;
        }

        self.farthest = self.farthest.max(self.moment);
        Ok(self.moment == self.problem.events.len())
    }

    /// Linearizes every enabled open pure call. Repeats if that unblocks a later call of the same
    /// process.
    fn settle(&mut self) {
        let mut again = self.rules.settle;
        while again {
            again = false;
            for word in 0..self.slot_words {
                for slot in slots_in(word, self.slots.masks[word].pure & !self.masks[word]) {
                    let place = self.slots.rows[slot];
                    if self.is_possible(place) && self.may_follow(place) {
                        again |= self.row(place).followed;
                        self.linearize_pure(place);
                    }
                }
            }
        }
    }

    /// Applies a move to the present configuration. Returns false if an answered call still needs
    /// the old state and no remaining call can restore it.
    pub(super) fn apply(&mut self, chosen: Move) -> bool {
        self.mark_done(chosen.row);
        if !self.problem.shaped {
            // A dropped call is in the path already, at the place of its mark.
            if !chosen.absorbed {
                self.path.push((chosen.row, false));
            }
            self.state = chosen.state;
            return true;
        }

        self.path.push((chosen.row, chosen.absorbed));
        let row = self.row(chosen.row);
        // The call is done, so it no longer counts as needing or leaving a state.
        self.state_uses.count(row, u32::wrapping_sub, 1);
        if chosen.absorbed {
            // No call sees the state of an absorbed call, so that state may now be lost.
            return match row.leaves {
                Postcondition::Always(unseen) => unseen == self.state || !self.is_lost(unseen),
                Postcondition::Unchanged | Postcondition::Unclear => true,
            };
        }
        if row.is_blind() && self.rules.absorb {
            self.mark_absorbable();
        }
        let old_state = std::mem::replace(&mut self.state, chosen.state);
        old_state == chosen.state || !self.is_lost(old_state)
    }

    /// After a blind call is linearized, marks every open blind call that could directly precede it
    /// as absorbable.
    ///
    /// Each open call has a *slot*, its bit in the masks. `masks` holds `slot_words` words for the
    /// linearized calls, and then as many for the marks. `path` ends with the blind call.
    fn mark_absorbable(&mut self) {
        for word in 0..self.slot_words {
            let already_marked = self.masks[self.slot_words + word];
            let skipped = self.slots.masks[word].pure | already_marked;
            for slot in slots_in(word, self.waiting(word) & !skipped) {
                let place = self.slots.rows[slot];
                // The previous call of the same process must be linearized before the blind call,
                // and must not be the blind call itself.
                if self.row(place).is_blind()
                    && self.may_follow(place)
                    && self.path.last().is_none_or(|(last, _)| self.row(place).previous != *last)
                {
                    self.masks[self.slot_words + word] |= 1 << (slot % 64);
                }
            }
        }
    }

    /// Adds the blocked configuration to the memo and lists its moves. Does nothing if a known
    /// configuration dominates it.
    pub(super) fn open_configuration(&mut self, budget: &mut Budget<'_>) -> Result<(), Halt> {
        let (is_new, compared) = self.memo.add(self.moment as u32, self.state, &self.masks);
        budget.spend(compared)?;
        if !is_new {
            return Ok(());
        }

        if !self.problem.shaped {
            let parent = self.frames.last().filter(|parent| parent.state == self.state);
            self.mark_satisfied(parent.map_or(0, |parent| parent.moment));
            self.memo.replace_last(&self.masks);
        }
        self.hold_memory(budget)?;

        let node = self.origins.len() as u32;
        self.origins.push(self.last);
        let first_move = self.moves.len();
        self.list_moves();
        // Charge for the classes of unknown outcome that `list_moves` scanned.
        let classes_scanned = self.problem.unknown.len().saturating_sub(CLASSES_A_STEP) as u64;
        budget.spend(
            (self.moves.len() - first_move) as u64
                + classes_scanned
                + self.transitions.take_uncharged_steps(),
        )?;
        self.push_frame(node, first_move);
        Ok(())
    }

    /// Charges the memory of the search to the budget.
    fn hold_memory(&mut self, budget: &mut Budget<'_>) -> Result<(), Halt> {
        let tables = self.memo.bytes() + self.transitions.bytes() + self.sweeps.bytes();
        let bytes = (tables + self.bytes()).next_multiple_of(BYTES_A_CHARGE);
        if bytes == self.held {
            return Ok(());
        }
        self.held = bytes;
        budget.hold(bytes)
    }

    /// Returns the approximate memory use of the stacks in bytes.
    pub(super) fn bytes(&self) -> u64 {
        let saved = 8 * (self.saved.capacity() + 3 * self.moves.capacity() + self.path.capacity());
        let frames = self.frames.capacity() * size_of::<Frame>();
        (saved + frames) as u64 + bytes_with(&self.origins, 1)
    }

    /// Pushes the present configuration onto the stack. Its moves start at `next`.
    pub(super) fn push_frame(&mut self, node: u32, next: usize) {
        self.frames.push(Frame {
            node,
            moment: self.moment,
            state: self.state,
            path: self.path.len(),
            next,
            end: self.moves.len(),
        });
        self.saved.extend_from_slice(&self.masks);
    }

    pub(super) fn close_configuration(&mut self) {
        self.frames.pop();
        self.saved.truncate(self.frames.len() * self.width);
        let end = self.frames.last().map_or(0, |frame| frame.end);
        self.moves.truncate(end);
    }

    /// Backtracks to the configuration on top of the stack.
    fn rewind(&mut self) {
        let Some(frame) = self.frames.last() else { return };
        self.last.parent = frame.node;
        let moment = frame.moment;
        let path = frame.path;
        let saved = (self.frames.len() - 1) * self.width;
        self.masks.copy_from_slice(&self.saved[saved..saved + self.width]);
        self.state = frame.state;
        while self.moment > moment {
            self.moment -= 1;
            self.undo_moment();
        }
        // The undone calls count again as needing and leaving their states.
        for (place, _) in self.path.drain(path..) {
            if self.problem.shaped {
                self.state_uses.count(&self.problem.rows[place as usize], u32::wrapping_add, 1);
            }
        }
    }

    /// Undoes the effect of the current moment's event on the slots.
    pub(super) fn undo_moment(&mut self) {
        match self.problem.events[self.moment] {
            Event::Invoke(place) => {
                let row = self.row(place);
                if row.answered {
                    self.slots.free(row.bit);
                }
            }
            Event::Return(place) => self.slots.occupy(place, self.row(place)),
        }
    }
}
