//! Searches a problem for a legal order of its calls that respects real time.
//!
//! The search is depth first with an explicit stack, after Wing and Gong, Lowe ("just-in-time
//! linearization") and Horn and Kroening. A *configuration* consists of a moment (a position in the
//! history), the set of open calls that are already linearized, and the state. The search advances
//! through the moments. When it reaches the return of a call that is not linearized yet, the call
//! is *blocked*. The search must then linearize some open calls and finally the blocked one, and
//! each way to do so is a branch. Linearizing this late loses no order: a call that comes after the
//! blocked one in a legal order can be linearized when a later return needs it.
//!
//! A *continuation* is a legal order of the remaining calls. Every rule below preserves this
//! invariant: if a configuration has a continuation, then one of the branches that are kept has a
//! continuation that is not longer.
//!
//! - **Settle.** An open *pure* call (one that never changes the state, like a read) is linearized
//!   as soon as it is possible. The call occurs somewhere in the continuation. It can be moved to
//!   the front, because it is possible there and affects no other call.
//! - **Unknown outcomes** are optional and are tried last. A call of unknown outcome that would not
//!   change the present state is left out (unless it can hide a blind call, see *absorb*).
//! - **Dominance.** A configuration is skipped if a better one was already explored, see `memo`.
//! - **Symmetry.** Calls with the same operation and the same answer are interchangeable in the
//!   continuation, so only the one that returns first is tried. Calls of unknown outcome never
//!   return, so the one that was invoked first is tried.
//!
//! The remaining rules apply only if every call has a known precondition and postcondition
//! ([`Problem::shaped`]). Other problems have the rule *satisfy* instead, see `unshaped`. A *blind*
//! call overwrites the state unconditionally, like a write.
//!
//! - **Absorb.** When a blind call is linearized, every other open blind call could have come right
//!   before it without being observed. Each of these calls gets a mark. If a marked call is still
//!   not linearized when it returns, the search may assume that it was *absorbed*: it came right
//!   before that blind call, so the state does not change. The search also tries to linearize the
//!   marked call at its return, where it changes the state, but only if this can matter: a later
//!   call needs the resulting state, a later call needs any state but the present one, or another
//!   open blind call has no mark yet.
//! - **Nobody looks.** An open blind call or call of unknown outcome, other than the blocked one,
//!   is linearized early only if some open call needs the resulting state, or needs any state but
//!   the present one. Otherwise no call observes the effect before the next blind call. An answered
//!   blind call can then be absorbed by that blind call, and a call of unknown outcome can be left
//!   out.
//! - **No way back.** If a later answered call needs the present state, and no remaining call could
//!   restore that state, the search does not leave it.
//!
//! A call can start at the same timestamp at which the previous call of its process ended. The
//! order of such a pair is fixed, so some of the rules do not apply to its two calls (see
//! `CallRow::previous` and `CallRow::followed`).
//!
//! This file sets the search up, and `depth_first` walks it.

mod buffers;
mod depth_first;
mod memo;
mod moves;
mod slots;
mod state_uses;
mod sweeps;
mod transitions;
mod unshaped;
mod vectors;

use crate::budget::{Budget, Halt};
use crate::key::{KeyHistory, StateId};
use crate::problem::{CallRow, Event, NONE, Problem};
pub(crate) use buffers::SearchBuffers;
use memo::Memo;
use slots::Slots;
use state_uses::StateUses;
use sweeps::{Origin, Sweeps};
use transitions::Transitions;
use vectors::{emptied, filled};

/// The maximum size of a counterexample for which the confirming search is expected to finish.
pub(crate) const MOST_CONFIRMED: usize = 60;

/// The result of a search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SearchOutcome {
    /// A legal order, as indexes into the key's calls. It contains a call of unknown outcome only
    /// if the call had to take effect.
    Legal(Vec<u32>),
    /// No order is legal.
    Illegal,
    /// The search ended before it had an answer.
    Halted(Halt),
}

/// How far a search got.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Progress {
    /// The number of configurations explored.
    pub(crate) explored: u64,
    /// The farthest moment reached, measured as the number of answered calls that return before it.
    pub(crate) returns: usize,
    /// The call whose return blocked the search at that moment, as an index into the key's calls.
    pub(crate) stuck: Option<u32>,
}

/// The pruning rules that a search uses. Only tests disable rules, to compare the results.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Rules {
    pub(crate) settle: bool,
    pub(crate) dominance: bool,
    pub(crate) symmetry: bool,
    /// Enables *absorb* and *nobody looks*, which depend on each other.
    pub(crate) absorb: bool,
    pub(crate) no_way_back: bool,
    pub(crate) satisfy: bool,
    /// How many configurations the depth-first search may explore without progress before it
    /// switches to sweeps (`sweeps`). This affects only the search order, not the pruning.
    pub(crate) patience: usize,
}

impl Rules {
    pub(crate) const ALL: Self = Self {
        settle: true,
        dominance: true,
        symmetry: true,
        absorb: true,
        no_way_back: true,
        satisfy: true,
        patience: 500,
    };
}

/// Searches a problem for a legal order. Also reports how far the search got, and at which
/// answered call it was stuck.
pub(crate) fn search(
    history: &KeyHistory<'_>,
    problem: &Problem,
    rules: Rules,
    budget: &mut Budget<'_>,
) -> (SearchOutcome, Progress) {
    let mut search = Search::new(history, problem, rules, history.search_buffers.take());
    let found = match search.run(budget) {
        Ok(true) => SearchOutcome::Legal(search.order()),
        Ok(false) => SearchOutcome::Illegal,
        Err(halt) => SearchOutcome::Halted(halt),
    };

    // Calls of unknown outcome do not count as answered, even if they have a return.
    let answered_call = |event: &Event| match *event {
        Event::Return(place) => {
            let row = &problem.rows[place as usize];
            (!row.inferred && !row.optional).then_some(row.call)
        }
        Event::Invoke(_) => None,
    };

    let (passed, remaining) = problem.events.split_at(search.farthest);
    let returns = passed.iter().filter_map(answered_call).count();
    let blocked = matches!(remaining.first(), Some(Event::Return(_)));
    let stuck = if blocked { remaining.iter().find_map(answered_call) } else { None };
    let progress = Progress { explored: search.memo.len() as u64, returns, stuck };

    history.search_buffers.set(search.into_buffers());
    (found, progress)
}

/// The initial capacity of the stacks. Most searches are not deeper.
const DEPTH: usize = 16;

/// One way to continue from a blocked configuration: the call `row` is linearized next.
#[derive(Clone, Copy)]
struct Move {
    row: u32,
    /// The state after the move, or [`NONE`] if the call has yet to be run.
    state: StateId,
    /// Whether the call is absorbed or dropped because of its mark. The state then stays the same.
    absorbed: bool,
}

/// A stack frame: a blocked configuration and its untried moves. Its bit masks are stored in
/// `Search::saved`.
struct Frame {
    /// The number of the configuration in the memo.
    node: u32,
    moment: usize,
    state: StateId,
    path: usize,
    next: usize,
    end: usize,
}

pub(crate) struct Search<'a> {
    problem: &'a Problem,
    rules: Rules,
    memo: Memo<'a>,
    /// The number of words in a bit mask of open calls.
    slot_words: usize,
    /// The number of words in a configuration: a bit mask of linearized calls, a bit mask of
    /// marked calls, and the counts of used calls of unknown outcome.
    width: usize,
    moment: usize,
    state: StateId,
    masks: Vec<u64>,
    slots: Slots,
    /// The rows that were linearized or satisfied, each with whether it was absorbed.
    path: Vec<(u32, bool)>,
    frames: Vec<Frame>,
    /// The move that led to each configuration in the memo.
    origins: Vec<Origin>,
    /// The move that led to the latest configuration.
    last: Origin,
    sweeps: Sweeps,
    saved: Vec<u64>,
    moves: Vec<Move>,
    state_uses: StateUses,
    /// A buffer: for each state, the `stamp` at which some open call last needed it.
    needed_states: Vec<u64>,
    /// A buffer: for each class of answered calls, the open call that returns first. An entry is
    /// valid only if its first number equals `stamp`.
    first_returning: Vec<(u64, u32)>,
    /// A buffer: the next unused call of each class of unknown outcome.
    unused: Vec<u32>,
    /// A generation counter, incremented each time moves are listed. It invalidates old entries in
    /// the buffers above.
    stamp: u64,
    /// A buffer for listing moves: the open calls that are not linearized yet.
    candidates: Vec<u32>,
    /// For each row, whether it was seen to change a state, so that it is not tested for a mark.
    changes_state: Vec<bool>,
    /// The memory that is charged to the budget, in bytes.
    held: u64,
    farthest: usize,
    transitions: Transitions<'a>,
}

impl<'a> Search<'a> {
    fn new(
        history: &'a KeyHistory<'a>,
        problem: &'a Problem,
        rules: Rules,
        buffers: SearchBuffers,
    ) -> Self {
        let slot_words = problem.slots.div_ceil(64);
        let width = 2 * slot_words + problem.unknown_words;
        let states = if problem.shaped { problem.states } else { 0 };
        let fields = rules.dominance.then_some(&problem.fields[..]);

        Self {
            problem,
            rules,
            memo: buffers.memo.renew(slot_words, width, fields),
            slot_words,
            width,
            moment: 0,
            state: problem.initial,
            masks: filled(buffers.masks, width, 0),
            slots: buffers.slots.renew(problem.slots),
            path: emptied(buffers.path, problem.rows.len()),
            frames: emptied(buffers.frames, DEPTH),
            origins: emptied(buffers.origins, DEPTH),
            last: Origin { parent: NONE, chosen: Move { row: NONE, state: 0, absorbed: false } },
            sweeps: Sweeps::new(),
            saved: emptied(buffers.saved, DEPTH),
            moves: emptied(buffers.moves, DEPTH),
            state_uses: buffers.state_uses.renew(problem),
            needed_states: filled(buffers.needed_states, states, 0),
            first_returning: filled(buffers.first_returning, problem.classes, (0, NONE)),
            unused: buffers.unused,
            stamp: 0,
            candidates: buffers.candidates,
            changes_state: filled(buffers.changes_state, problem.rows.len(), !rules.satisfy),
            held: 0,
            farthest: 0,
            transitions: Transitions::new(history, problem),
        }
    }

    /// Returns whether a legal order exists. If so, [`Self::order`] returns it.
    fn run(&mut self, budget: &mut Budget<'_>) -> Result<bool, Halt> {
        budget.spend(self.problem.rows.len() as u64 + 1)?;
        // No order exists if an answered call needs a state that can never occur.
        let lost = |state: &StateId| *state != self.state && self.is_lost(*state);
        if self.problem.shaped && (0..self.problem.states as StateId).any(|state| lost(&state)) {
            return Ok(false);
        }
        if self.advance(budget)? {
            return Ok(true);
        }
        self.open_configuration(budget)?;
        while !self.frames.is_empty() {
            let found = self.search_depth_first(budget)? || self.sweep(budget)?;
            if found {
                // After a sweep, the path to this configuration has to be rebuilt.
                if self.sweeps.has_swept {
                    self.retrace()?;
                }
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns whether an answered call still needs this state and no remaining call can restore
    /// it.
    fn is_lost(&self, state: StateId) -> bool {
        self.rules.no_way_back && self.state_uses.is_lost(state)
    }

    fn row(&self, place: u32) -> &'a CallRow {
        &self.problem.rows[place as usize]
    }

    /// Returns whether an answered row is linearized.
    fn is_done(&self, place: u32) -> bool {
        let row = self.row(place);
        (row.returned as usize) < self.moment
            || self.masks[row.bit as usize / 64] >> (row.bit % 64) & 1 == 1
    }

    /// Returns whether an open row has a mark: it is absorbable, or satisfied.
    fn is_marked(&self, row: &CallRow) -> bool {
        self.masks[self.slot_words + row.bit as usize / 64] >> (row.bit % 64) & 1 == 1
    }

    /// Returns one word of the bit mask of the open calls that are not linearized yet.
    fn waiting(&self, word: usize) -> u64 {
        self.slots.masks[word].occupied & !self.masks[word]
    }

    /// Returns whether process order allows the call now: it has no touching predecessor, or that
    /// predecessor is linearized.
    fn may_follow(&self, place: u32) -> bool {
        let previous = self.row(place).previous;
        previous == NONE || self.is_done(previous)
    }

    /// Sets an answered call's linearized bit and clears its mark, or counts a call of
    /// unknown outcome as used. `masks` holds these three parts in this order.
    fn mark_done(&mut self, place: u32) {
        let row = self.row(place);
        if row.answered {
            let word = row.bit as usize / 64;
            let mask = 1 << (row.bit % 64);
            self.masks[word] |= mask;
            self.masks[self.slot_words + word] &= !mask;
        } else {
            let field = self.problem.fields[row.class as usize];
            field.increment(&mut self.masks[2 * self.slot_words..]);
        }
    }

    fn clear(&mut self, bit: u32) {
        let word = bit as usize / 64;
        let mask = !(1_u64 << (bit % 64));
        self.masks[word] &= mask;
        self.masks[self.slot_words + word] &= mask;
    }

    /// Linearizes a pure call.
    fn linearize_pure(&mut self, place: u32) {
        self.path.push((place, false));
        self.mark_done(place);
        if self.problem.shaped {
            self.state_uses.count(self.row(place), u32::wrapping_sub, 1);
        }
    }

    /// Returns whether a call is possible in the present state. Returns false if this is unclear.
    fn is_possible(&self, place: u32) -> bool {
        self.row(place).is_possible_in(self.state) == Some(true)
    }

    /// Returns the order that was found.
    ///
    /// `path` records an absorbed call, such as a write that no read saw, when the call returns. In
    /// the order, that call must come earlier: right before the write that overwrote its value.
    ///
    /// A satisfied call is in `path` twice if it was not dropped. Then the second place counts.
    fn order(&self) -> Vec<u32> {
        let mut last_entries = vec![0; self.problem.rows.len()];
        for (entry, &(place, _)) in self.path.iter().enumerate() {
            last_entries[place as usize] = entry;
        }

        let mut order: Vec<u32> = Vec::with_capacity(self.path.len());
        // The position in `order` of the last blind write, which is one that ignores the previous state.
        let mut last_blind = 0;
        for (entry, &(place, absorbed)) in self.path.iter().enumerate() {
            if entry != last_entries[place as usize] {
                continue;
            }
            let row = self.row(place);
            if absorbed {
                order.insert(last_blind, row.call);
                last_blind += 1;
            } else {
                if row.is_blind() {
                    last_blind = order.len();
                }
                order.push(row.call);
            }
        }
        order
    }
}
