//! The calls of one key, with their preconditions and postconditions interned.
//!
//! The states that a call needs and leads to are computed and interned once. The search and the
//! shrinker examine many subsets of the same calls, and only have to compare integers. The calls
//! are sorted by start.

use crate::budget::{Budget, Halt};
use crate::coarse::{RefinedTimes, has_touching_calls};
use crate::hash::{Table, hash_of, table_bytes};
use crate::problem::Problem;
use crate::search::SearchBuffers;
use crate::{Call, Leaves, Needs, Spec};
use hashbrown::HashTable;
use std::cell::Cell;
use std::sync::OnceLock;

/// A state, as its index in [`KeyHistory::states`].
pub(crate) type StateId = u32;

/// The [`Needs`] and [`Leaves`] of one call, packed into eight bytes, because a loop over a million
/// calls is limited by memory bandwidth.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Effect {
    needs: u32,
    leaves: u32,
}

impl Effect {
    /// Encodes [`Needs::Nothing`] and [`Leaves::Unchanged`].
    const NOTHING: u32 = u32::MAX;
    const UNCLEAR: u32 = u32::MAX - 1;
    /// The flag for [`Needs::AnythingBut`]. The other bits hold the state.
    const ANYTHING_BUT: u32 = 1 << 31;
    /// The exclusive upper bound on state IDs.
    const MOST_STATES: u32 = Self::ANYTHING_BUT - 2;

    fn new(needs: Needs<StateId>, leaves: Leaves<StateId>) -> Self {
        let needs = match needs {
            Needs::Nothing => Self::NOTHING,
            Needs::Exactly(state) => state,
            Needs::AnythingBut(state) => state | Self::ANYTHING_BUT,
            Needs::Unclear => Self::UNCLEAR,
        };
        let leaves = match leaves {
            Leaves::Unchanged => Self::NOTHING,
            Leaves::Always(state) => state,
            Leaves::Unclear => Self::UNCLEAR,
        };
        Self { needs, leaves }
    }

    pub(crate) fn needs(self) -> Needs<StateId> {
        match self.needs {
            Self::NOTHING => Needs::Nothing,
            Self::UNCLEAR => Needs::Unclear,
            state if state & Self::ANYTHING_BUT == 0 => Needs::Exactly(state),
            state => Needs::AnythingBut(state & !Self::ANYTHING_BUT),
        }
    }

    pub(crate) fn leaves(self) -> Leaves<StateId> {
        match self.leaves {
            Self::NOTHING => Leaves::Unchanged,
            Self::UNCLEAR => Leaves::Unclear,
            state => Leaves::Always(state),
        }
    }
}

/// The calls of one key.
pub(crate) struct KeyHistory<S: Spec> {
    pub(crate) key: Option<String>,
    /// The number of omitted earlier calls that led to the initial state.
    pub(crate) earlier: u64,
    /// Sorted by start and index.
    pub(crate) calls: Vec<Call<S>>,
    /// Every state that some call needs or leads to. The initial state comes first.
    pub(crate) states: Vec<S>,
    /// The precondition and postcondition of each call, given its answer if it has one.
    pub(crate) effects: Vec<Effect>,
    /// The effect that each call would have if its outcome were unknown. Filled by
    /// [`Self::compute_open_effects`].
    open_effects: Vec<Effect>,
    operation_numbers: OnceLock<Vec<u32>>,
    has_touching_calls: OnceLock<bool>,
    /// The allocations of the last problem, for reuse.
    pub(crate) spare_problem: Cell<Problem>,
    /// The allocations of the last search, for reuse.
    pub(crate) search_buffers: Cell<SearchBuffers>,
}

impl<S: Spec> KeyHistory<S> {
    /// Computes the precondition and postcondition of each call, and interns their states. The
    /// calls must be sorted by [`sort_calls`].
    ///
    /// # Errors
    /// Fails when the budget is spent, and returns the calls.
    pub(crate) fn new(
        initial: &S,
        key: Option<String>,
        calls: Vec<Call<S>>,
        budget: &mut Budget<'_>,
    ) -> Result<Self, (Halt, Vec<Call<S>>)> {
        if let Err(halt) = budget.spend(calls.len() as u64) {
            return Err((halt, calls));
        }
        // In a busy register about half of the calls lead to a new state. Unused capacity costs
        // almost nothing.
        let mut states = Interner::with_capacity(calls.len() / 2);
        states.intern(initial.clone());
        let mut effects = Vec::with_capacity(calls.len());
        for call in &calls {
            let ret = call.answer.as_ref().map(|answer| &answer.ret);
            effects.push(states.effect(S::shape(&call.op, ret)));
        }
        Ok(Self {
            key,
            earlier: 0,
            calls,
            states: states.states,
            effects,
            open_effects: Vec::new(),
            operation_numbers: OnceLock::new(),
            has_touching_calls: OnceLock::new(),
            spare_problem: Cell::default(),
            search_buffers: Cell::default(),
        })
    }

    /// Computes the effect that each call would have if its outcome were unknown. Must run before
    /// the history is cut, because a call that is answered after the cut has an unknown outcome.
    /// Idempotent.
    ///
    /// # Errors
    /// Fails when the budget is spent.
    pub(crate) fn compute_open_effects(&mut self, budget: &mut Budget<'_>) -> Result<(), Halt> {
        if self.open_effects.len() == self.calls.len() {
            return Ok(());
        }
        let mut states = Interner::default();
        for state in std::mem::take(&mut self.states) {
            states.intern(state);
        }
        self.open_effects.clear();
        for (call, effect) in self.calls.iter().zip(&self.effects) {
            self.open_effects.push(match call.answer {
                Some(_) => states.effect(S::shape(&call.op, None)),
                None => *effect,
            });
        }
        self.states = states.states;
        budget.spend(self.calls.len() as u64)
    }

    /// Returns the effect of a call in the history cut at `horizon`, and whether the call was
    /// answered by then.
    pub(crate) fn effect_at(&self, place: usize, horizon: u64) -> (Effect, bool) {
        match &self.calls[place].answer {
            Some(answer) if answer.end > horizon => (self.open_effects[place], false),
            answer => (self.effects[place], answer.is_some()),
        }
    }

    /// Returns an ID for each call's operation. Equal operations have equal IDs.
    pub(crate) fn operation_numbers(&self) -> &[u32] {
        self.operation_numbers.get_or_init(|| {
            let mut numbers: Table<&S::Op, u32> = Table::default();
            let mut operations = Vec::with_capacity(self.calls.len());
            for call in &self.calls {
                let next = numbers.len() as u32;
                operations.push(*numbers.entry(&call.op).or_insert(next));
            }
            operations
        })
    }

    /// Records that no calls touch, so that [`Self::has_touching_calls`] can skip its scan.
    pub(crate) fn mark_not_touching(&mut self) {
        self.has_touching_calls = OnceLock::from(false);
    }

    /// Returns the calls, so that their timestamps can be changed.
    pub(crate) fn calls_mut(&mut self) -> &mut Vec<Call<S>> {
        &mut self.calls
    }

    /// Swaps the timestamps of the calls with the refined ones (see [`crate::coarse`]). Running
    /// this function again swaps them back.
    pub(crate) fn swap_times(&mut self, refined: &mut RefinedTimes) {
        refined.swap_times(&mut self.calls);
        self.has_touching_calls = OnceLock::new();
    }

    /// Returns whether any calls touch (see [`crate::coarse`]). If not, no subset of the calls has
    /// touching calls either.
    pub(crate) fn has_touching_calls(&self) -> bool {
        *self.has_touching_calls.get_or_init(|| has_touching_calls(&self.calls))
    }

    /// Returns the approximate memory use in bytes, without the calls.
    pub(crate) fn bytes(&self) -> u64 {
        (size_of_val(&self.effects[..]) + size_of_val(&self.states[..])) as u64
    }

    /// Returns whether call `a` ended before call `b` started.
    pub(crate) fn precedes(&self, a: usize, b: usize) -> bool {
        let (before, after) = (&self.calls[a], &self.calls[b]);
        before.answer.as_ref().is_some_and(|answer| {
            answer.end < after.start
                || answer.end == after.start && before.process == after.process && a < b
        })
    }
}

/// Sorts calls by start and index, as every algorithm requires. Most histories are already sorted.
pub(crate) fn sort_calls<S: Spec>(calls: &mut [Call<S>]) {
    if !calls.is_sorted_by_key(|call| (call.start, call.index)) {
        calls.sort_by_key(|call| (call.start, call.index));
    }
}

/// The approximate allocator overhead per allocation.
const ALLOCATION_OVERHEAD: u64 = 24;

/// Assigns an ID to each distinct state. The hash table holds only the IDs, so that most of it
/// stays in the CPU cache even with a million states.
#[derive(Clone)]
pub(crate) struct Interner<S> {
    pub(crate) states: Vec<S>,
    numbers: HashTable<StateId>,
    /// The heap memory of the states, in bytes.
    heap: u64,
}

impl<S> Default for Interner<S> {
    fn default() -> Self {
        Self { states: Vec::new(), numbers: HashTable::new(), heap: 0 }
    }
}

impl<S: Spec> Interner<S> {
    fn with_capacity(states: usize) -> Self {
        Self { numbers: HashTable::with_capacity(states), ..Self::default() }
    }

    /// Returns the approximate memory use in bytes.
    pub(crate) fn bytes(&self) -> u64 {
        let numbers =
            table_bytes(self.numbers.len(), self.numbers.capacity(), size_of::<StateId>());
        self.heap + (self.states.capacity() * size_of::<S>()) as u64 + numbers
    }

    pub(crate) fn intern(&mut self, state: S) -> StateId {
        let Self { states, numbers, heap } = self;
        let hash = hash_of(&state);
        if let Some(number) = numbers.find(hash, |number| states[*number as usize] == state) {
            return *number;
        }
        assert!(states.len() < Effect::MOST_STATES as usize, "more states than there are numbers");
        let number = states.len() as StateId;
        let bytes = state.heap_bytes();
        if bytes == 0 {
            states.push(state);
        } else {
            *heap += bytes + ALLOCATION_OVERHEAD;
            // Store a clone: unlike a collection that has grown, it has no spare capacity.
            states.push(state.clone());
        }
        numbers.insert_unique(hash, number, |number| hash_of(&states[*number as usize]));
        number
    }

    fn effect(&mut self, shape: crate::Shape<S>) -> Effect {
        let needs = match shape.needs {
            Needs::Nothing => Needs::Nothing,
            Needs::Exactly(state) => Needs::Exactly(self.intern(state)),
            Needs::AnythingBut(state) => Needs::AnythingBut(self.intern(state)),
            Needs::Unclear => Needs::Unclear,
        };
        let leaves = match shape.leaves {
            Leaves::Unchanged => Leaves::Unchanged,
            Leaves::Always(state) => Leaves::Always(self.intern(state)),
            Leaves::Unclear => Leaves::Unclear,
        };
        Effect::new(needs, leaves)
    }
}
