//! Computes the effect of a call on a state. If the spec does not state the effect, the operation
//! is run.

use crate::Postcondition;
use crate::hash::{Table, table_bytes};
use crate::key::{KeyHistory, StateId, StateSpace};
use crate::problem::{CallRow, Problem};
use std::ops::Range;

/// Computes successor states.
pub(super) struct Transitions<'a> {
    /// `None` if the problem is [`shaped`](Problem::shaped), so that no operation has to be run.
    states: Option<Box<dyn StateSpace + 'a>>,
    /// For a state and a call of unknown outcome, the place of the next states in `outcomes`. Only
    /// these calls are cached: they stay open to the end, so they meet the same state many times.
    cache: Table<(StateId, u32), Range<u32>>,
    outcomes: Vec<StateId>,
    /// The steps spent on running operations that are not yet charged to the budget.
    uncharged: u64,
}

/// How many bytes of state can be copied and hashed in one step.
const BYTES_A_STEP: u64 = 16;

impl<'a> Transitions<'a> {
    pub(super) fn new(history: &'a KeyHistory<'a>, problem: &Problem) -> Self {
        let calls = &history.calls;
        let states = (!problem.shaped).then(|| calls.state_space(calls.state_count()));
        Self { states, cache: Table::default(), outcomes: Vec::new(), uncharged: 0 }
    }

    /// Returns the approximate memory use in bytes.
    pub(super) fn bytes(&self) -> u64 {
        let Some(states) = &self.states else { return 0 };
        let entry = size_of::<((StateId, u32), Range<u32>)>();
        let outcomes = self.outcomes.capacity() * size_of::<StateId>();
        states.bytes()
            + table_bytes(self.cache.len(), self.cache.capacity(), entry)
            + outcomes as u64
    }

    /// Returns and resets the steps spent on running operations.
    pub(super) fn take_uncharged_steps(&mut self) -> u64 {
        std::mem::take(&mut self.uncharged)
    }

    /// Returns the state after an answered call, or `None` if the call is not possible in `state`.
    pub(super) fn after_answered(&mut self, row: &CallRow, state: StateId) -> Option<StateId> {
        match (row.is_possible_in(state), row.leaves) {
            (Some(false), _) => None,
            (Some(true), Postcondition::Unchanged) => Some(state),
            (Some(true), Postcondition::Always(after)) => Some(after),
            (Some(true), Postcondition::Unclear) | (None, _) => {
                let (after, copied) = self.states().step(state, row.call);
                self.uncharged += 1 + copied / BYTES_A_STEP;
                after
            }
        }
    }

    /// Returns the states that a call of unknown outcome may lead to from `state`.
    pub(super) fn after_unknown(&mut self, row: &CallRow, state: StateId) -> &[StateId] {
        self.uncharged += 1;
        if row.is_possible_in(state) == Some(false) {
            return &[];
        }
        let range = match self.cache.get(&(state, row.call)) {
            Some(known) => known.clone(),
            None => self.run_unknown(row.call, state),
        };
        &self.outcomes[range.start as usize..range.end as usize]
    }

    /// Runs a call of unknown outcome, and caches the next states. Returns their place in
    /// `outcomes`.
    fn run_unknown(&mut self, call: u32, state: StateId) -> Range<u32> {
        let use_answer = false;
        let (after, copied) = self.states().successors(state, call, use_answer);
        self.uncharged += copied / BYTES_A_STEP;

        let start = self.outcomes.len() as u32;
        self.outcomes.extend(after);
        let range = start..self.outcomes.len() as u32;
        self.cache.insert((state, call), range.clone());
        range
    }

    fn states(&mut self) -> &mut dyn StateSpace {
        self.states.as_deref_mut().expect("only problems without shapes run operations")
    }
}
