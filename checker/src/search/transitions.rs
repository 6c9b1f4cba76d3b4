//! Computes the effect of a call on a state. If the spec does not state the effect, the operation
//! is run.

use crate::hash::{Table, table_bytes};
use crate::key_history::{Interner, KeyHistory, StateId};
use crate::problem::{CallRow, Problem};
use crate::{Leaves, Needs, Spec};

/// Computes successor states. The results of running an operation are cached, because the search
/// applies the same call to the same state many times.
pub(super) struct Transitions<'a, S: Spec> {
    history: &'a KeyHistory<S>,
    states: Interner<S>,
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

impl<'a, S: Spec> Transitions<'a, S> {
    pub(super) fn new(history: &'a KeyHistory<S>, problem: &Problem) -> Self {
        let mut states = Interner::default();
        if !problem.shaped {
            for state in &history.states {
                states.intern(state.clone());
            }
        }
        Self { history, states, cache: Table::default(), several: Vec::new(), uncharged: 0 }
    }

    /// Returns the approximate memory use in bytes.
    pub(super) fn bytes(&self) -> u64 {
        let entry = size_of::<((StateId, u32), NextStates)>();
        let several = self.several.capacity() * 2 * size_of::<Vec<StateId>>();
        self.states.bytes()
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
            Needs::Nothing => true,
            Needs::Exactly(needed) => needed == state,
            Needs::AnythingBut(avoided) => avoided != state,
            Needs::Unclear => return self.run_operation(place, row, state),
        };
        match row.leaves {
            _ if !possible => NextStates::Nothing,
            Leaves::Unchanged => NextStates::One(state),
            Leaves::Always(after) => NextStates::One(after),
            Leaves::Unclear => self.run_operation(place, row, state),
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

    fn run_operation(&mut self, place: u32, row: &CallRow, state: StateId) -> NextStates {
        if let Some(known) = self.cache.get(&(state, place)) {
            return *known;
        }
        let call = &self.history.calls[row.call as usize];
        let mut before = self.states.states[state as usize].clone();
        let copied = before.heap_bytes();
        let after = match call.answer.as_ref().filter(|_| row.answered) {
            None => before.successors(&call.op),
            Some(answer) if before.is_valid_step(&call.op, &answer.ret) => vec![before],
            Some(_) => Vec::new(),
        };
        let bytes = copied + after.iter().map(Spec::heap_bytes).sum::<u64>();
        self.uncharged += bytes / BYTES_A_STEP;
        let after: Vec<StateId> =
            after.into_iter().map(|state| self.states.intern(state)).collect();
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
