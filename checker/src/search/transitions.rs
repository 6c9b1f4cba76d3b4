//! Computes the effect of a call on a state. If the spec does not state the effect, the operation
//! is run.

use crate::hash::{Table, table_bytes};
use crate::key::{KeyHistory, StateId, StateSpace};
use crate::problem::{CallRow, Problem};
use crate::{Postcondition, Precondition};

/// Computes successor states. The results of running an operation are cached, because the search
/// applies the same call to the same state many times.
pub(super) struct Transitions<'a> {
    /// `None` if the problem is [`shaped`](Problem::shaped), so that no operation has to be run.
    states: Option<Box<dyn StateSpace + 'a>>,
    cache: Table<(StateId, u32), NextStates>,
    /// The results of operations that lead to more than one state.
    several: Vec<Vec<StateId>>,
    /// The steps spent on copying and comparing large states that are not yet charged to the
    /// budget.
    uncharged: u64,
}

/// The states that a call leads to.
#[derive(Clone, Copy)]
pub(super) enum NextStates {
    /// The call is not possible.
    Nothing,
    One(StateId),
    /// The call leads to several states. They are stored at this index of `Transitions::several`.
    Several(u32),
}

/// How many bytes of state can be copied, compared and hashed in one step.
const BYTES_A_STEP: u64 = 16;

impl<'a> Transitions<'a> {
    pub(super) fn new(history: &'a KeyHistory<'a>, problem: &Problem) -> Self {
        let calls = &history.calls;
        let states = (!problem.shaped).then(|| calls.state_space(calls.state_count()));
        Self { states, cache: Table::default(), several: Vec::new(), uncharged: 0 }
    }

    /// Returns the approximate memory use in bytes.
    pub(super) fn bytes(&self) -> u64 {
        let entry = size_of::<((StateId, u32), NextStates)>();
        let several = self.several.capacity() * 2 * size_of::<Vec<StateId>>();
        self.states.as_ref().map_or(0, |states| states.bytes())
            + table_bytes(self.cache.len(), self.cache.capacity(), entry)
            + several as u64
    }

    /// Returns and resets the steps spent on copying and comparing large states.
    pub(super) fn take_uncharged_steps(&mut self) -> u64 {
        std::mem::take(&mut self.uncharged)
    }

    /// Returns the states that a call may lead to from `state`.
    pub(super) fn next_states(&mut self, place: u32, row: &CallRow, state: StateId) -> NextStates {
        let possible = match row.needs {
            Precondition::Nothing => true,
            Precondition::Exactly(needed) => needed == state,
            Precondition::AnythingBut(avoided) => avoided != state,
            Precondition::Unclear => return self.run_operation(place, row, state),
        };
        match row.leaves {
            _ if !possible => NextStates::Nothing,
            Postcondition::Unchanged => NextStates::One(state),
            Postcondition::Always(after) => NextStates::One(after),
            Postcondition::Unclear => self.run_operation(place, row, state),
        }
    }

    /// Returns the state at the index `number` in `after`.
    pub(super) fn state(&self, after: NextStates, number: usize) -> Option<StateId> {
        match after {
            NextStates::One(state) if number == 0 => Some(state),
            NextStates::Nothing | NextStates::One(_) => None,
            NextStates::Several(place) => self.several[place as usize].get(number).copied(),
        }
    }

    /// Asks the spec for the next states, and caches them. The cost of copying states accumulates
    /// in `uncharged` until the search charges it to the budget.
    fn run_operation(&mut self, place: u32, row: &CallRow, state: StateId) -> NextStates {
        if let Some(known) = self.cache.get(&(state, place)) {
            return *known;
        }
        let states = self.states.as_mut().expect("only problems without shapes run operations");
        let (after, copied) = states.successors(state, row.call, row.answered);
        self.uncharged += copied / BYTES_A_STEP;
        let after = match after[..] {
            [] => NextStates::Nothing,
            [state] => NextStates::One(state),
            _ => {
                self.several.push(after);
                NextStates::Several(self.several.len() as u32 - 1)
            }
        };
        self.cache.insert((state, place), after);
        after
    }
}
