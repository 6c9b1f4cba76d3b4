//! Gives numbers to the states of a spec, so that other modules need not know their type.

use crate::hash::{hash_of, table_bytes};
use crate::{Call, Postcondition, Precondition, Shape, Spec};
use hashbrown::HashTable;

/// A state, as its index in the table of an [`Interner`]. The initial state is 0.
pub(crate) type StateId = u32;

/// The [`Precondition`] and [`Postcondition`] of one call, packed into eight bytes, because a loop over a million
/// calls is limited by memory bandwidth.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Effect {
    needs: u32,
    leaves: u32,
}

impl Effect {
    /// Encodes [`Precondition::Nothing`] and [`Postcondition::Unchanged`].
    const NOTHING: u32 = u32::MAX;
    const UNCLEAR: u32 = u32::MAX - 1;
    /// The flag for [`Precondition::AnythingBut`]. The other bits hold the state.
    const ANYTHING_BUT: u32 = 1 << 31;
    /// The exclusive upper bound on state IDs.
    const MOST_STATES: u32 = Self::ANYTHING_BUT - 2;

    /// Packs each condition into a `u32`: a state's number, that number with the flag
    /// `ANYTHING_BUT`, or a marker.
    fn new(needs: Precondition<StateId>, leaves: Postcondition<StateId>) -> Self {
        let needs = match needs {
            Precondition::Nothing => Self::NOTHING,
            Precondition::Exactly(state) => state,
            Precondition::AnythingBut(state) => state | Self::ANYTHING_BUT,
            Precondition::Unclear => Self::UNCLEAR,
        };
        let leaves = match leaves {
            Postcondition::Unchanged => Self::NOTHING,
            Postcondition::Always(state) => state,
            Postcondition::Unclear => Self::UNCLEAR,
        };
        Self { needs, leaves }
    }

    pub(crate) fn needs(self) -> Precondition<StateId> {
        match self.needs {
            Self::NOTHING => Precondition::Nothing,
            Self::UNCLEAR => Precondition::Unclear,
            state if state & Self::ANYTHING_BUT == 0 => Precondition::Exactly(state),
            state => Precondition::AnythingBut(state & !Self::ANYTHING_BUT),
        }
    }

    pub(crate) fn leaves(self) -> Postcondition<StateId> {
        match self.leaves {
            Self::NOTHING => Postcondition::Unchanged,
            Self::UNCLEAR => Postcondition::Unclear,
            state => Postcondition::Always(state),
        }
    }
}

/// The approximate allocator overhead per allocation.
const ALLOCATION_OVERHEAD: u64 = 24;

/// Assigns an ID to each distinct state. The hash table holds only the IDs, so that most of it
/// stays in the CPU cache even with a million states.
pub(super) struct Interner<S> {
    pub(super) states: Vec<S>,
    numbers: HashTable<StateId>,
    /// The heap memory of the states, in bytes.
    heap: u64,
}

impl<S: Spec> Interner<S> {
    pub(super) fn with_capacity(states: usize) -> Self {
        Self { states: Vec::new(), numbers: HashTable::with_capacity(states), heap: 0 }
    }

    /// Returns the approximate memory use in bytes.
    fn bytes(&self) -> u64 {
        let numbers =
            table_bytes(self.numbers.len(), self.numbers.capacity(), size_of::<StateId>());
        self.heap + (self.states.capacity() * size_of::<S>()) as u64 + numbers
    }

    pub(super) fn intern(&mut self, state: S) -> StateId {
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
        // With a trait object, the code that grows the table is the same for all specs.
        let rehash: &dyn Fn(&StateId) -> u64 = &|number| hash_of(&states[*number as usize]);
        numbers.insert_unique(hash, number, rehash);
        number
    }

    pub(super) fn effect(&mut self, shape: Shape<S>) -> Effect {
        let needs = match shape.needs {
            Precondition::Nothing => Precondition::Nothing,
            Precondition::Exactly(state) => Precondition::Exactly(self.intern(state)),
            Precondition::AnythingBut(state) => Precondition::AnythingBut(self.intern(state)),
            Precondition::Unclear => Precondition::Unclear,
        };
        let leaves = match shape.leaves {
            Postcondition::Unchanged => Postcondition::Unchanged,
            Postcondition::Always(state) => Postcondition::Always(self.intern(state)),
            Postcondition::Unclear => Postcondition::Unclear,
        };
        Effect::new(needs, leaves)
    }
}

/// Runs the operations of one key, and numbers the states that they lead to. `place` is the index
/// of a call.
pub(crate) trait StateSpace {
    /// Returns every state that a call may lead to from `state`, and how many bytes of state were
    /// copied. The outcome of the call counts as unknown unless `use_answer` is true.
    fn successors(&mut self, state: StateId, place: u32, use_answer: bool) -> (Vec<StateId>, u64);

    /// Returns the state after a call, even if `state` does not allow the recorded answer.
    fn apply(&mut self, state: StateId, place: u32) -> StateId;

    /// Describes a state for the report.
    fn describe(&self, state: StateId) -> String;

    /// Describes a call with the answer that it would get in `state`.
    fn describe_result(&self, state: StateId, place: u32) -> String;

    /// Returns the approximate memory use in bytes.
    fn bytes(&self) -> u64;
}

/// The [`StateSpace`] of the spec `S`.
pub(super) struct TypedStates<'a, S: Spec> {
    pub(super) calls: &'a [Call<S>],
    pub(super) known: Interner<S>,
}

impl<S: Spec> StateSpace for TypedStates<'_, S> {
    fn successors(&mut self, state: StateId, place: u32, use_answer: bool) -> (Vec<StateId>, u64) {
        let call = &self.calls[place as usize];
        let mut state = self.known.states[state as usize].clone();
        // Returned with the states, so that the caller can charge its budget for the copying.
        let mut copied_bytes = state.heap_bytes();
        let mut numbers = Vec::new();
        let mut record = |after: S| {
            copied_bytes += after.heap_bytes();
            numbers.push(self.known.intern(after));
        };
        match &call.answer {
            Some(answer) if use_answer => {
                if state.is_valid_step(&call.op, &answer.ret) {
                    record(state);
                }
            }
            _ => {
                for after in state.successors(&call.op) {
                    record(after);
                }
            }
        }
        (numbers, copied_bytes)
    }

    fn apply(&mut self, state: StateId, place: u32) -> StateId {
        let call = &self.calls[place as usize];
        let mut state = self.known.states[state as usize].clone();
        match &call.answer {
            // `is_valid_step` uses the recorded answer, which may contain more than `invoke` would
            // return, such as a token.
            Some(answer) => {
                state.is_valid_step(&call.op, &answer.ret);
            }
            None => drop(state.invoke(&call.op)),
        }
        self.known.intern(state)
    }

    fn describe(&self, state: StateId) -> String {
        self.known.states[state as usize].describe_state()
    }

    fn describe_result(&self, state: StateId, place: u32) -> String {
        let op = &self.calls[place as usize].op;
        S::describe(op, Some(&self.known.states[state as usize].clone().invoke(op)))
    }

    fn bytes(&self) -> u64 {
        self.known.bytes()
    }
}
