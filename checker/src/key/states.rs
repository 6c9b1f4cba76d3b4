//! Gives numbers to the states of a spec, so that other modules need not know their type.

use crate::hash::{hash_of, table_bytes};
use crate::{Call, Postcondition, Precondition, Shape, Spec};
use hashbrown::HashTable;
use std::borrow::Cow;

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
    /// The hash of each state, so that the table can grow without reading the states.
    hashes: Vec<u64>,
    numbers: HashTable<StateId>,
    /// The heap memory of the states, in bytes.
    heap: u64,
}

impl<S: Spec> Interner<S> {
    pub(super) fn with_capacity(states: usize) -> Self {
        let numbers = HashTable::with_capacity(states);
        Self { states: Vec::new(), hashes: Vec::new(), numbers, heap: 0 }
    }

    /// Returns the approximate memory use in bytes.
    fn bytes(&self) -> u64 {
        let numbers =
            table_bytes(self.numbers.len(), self.numbers.capacity(), size_of::<StateId>());
        let states = self.states.capacity() * size_of::<S>();
        let hashes = self.hashes.capacity() * size_of::<u64>();
        self.heap + (states + hashes) as u64 + numbers
    }

    pub(super) fn intern(&mut self, state: S) -> StateId {
        self.number(Cow::Owned(state))
    }

    /// Returns the ID of a state. A borrowed state is copied only if it is new.
    fn number(&mut self, state: Cow<'_, S>) -> StateId {
        let Self { states, hashes, numbers, heap } = self;
        let hash = hash_of(&*state);
        if let Some(number) = numbers.find(hash, |number| states[*number as usize] == *state) {
            return *number;
        }
        assert!(states.len() < Effect::MOST_STATES as usize, "more states than there are numbers");
        let number = states.len() as StateId;
        let bytes = state.heap_bytes();
        if bytes == 0 {
            states.push(state.into_owned());
        } else {
            *heap += bytes + ALLOCATION_OVERHEAD;
            // Store a clone: unlike a collection that has grown, it has no spare capacity.
            states.push(S::clone(&state));
        }
        hashes.push(hash);
        // With a trait object, the code that grows the table is the same for all specs.
        let rehash: &dyn Fn(&StateId) -> u64 = &|number| hashes[*number as usize];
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
    /// Returns the state after an answered call, or `None` if `state` does not allow the answer.
    /// Also returns the work, as a number of copied bytes.
    fn step(&mut self, state: StateId, place: u32) -> (Option<StateId>, u64);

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
    calls: &'a [Call<S>],
    known: Interner<S>,
    /// The copy that the last step ran on, if it equals a known state. The next step usually starts
    /// in that state, and needs no new copy.
    spare: Option<StateCopy<S>>,
}

/// A copy of a known state, which an operation may change.
struct StateCopy<S> {
    number: StateId,
    state: S,
    heap_bytes: u64,
}

/// How many bytes can be compared in the time that it takes to copy and hash one.
const COMPARED_PER_COPIED: u64 = 8;

impl<'a, S: Spec> TypedStates<'a, S> {
    /// Creates a state space in which the states of `first` are numbered by their positions.
    pub(super) fn new(calls: &'a [Call<S>], first: &[S]) -> Self {
        let mut known = Interner::with_capacity(first.len());
        for state in first {
            known.number(Cow::Borrowed(state));
        }
        Self { calls, known, spare: None }
    }
}

impl<S: Spec> StateSpace for TypedStates<'_, S> {
    fn step(&mut self, state: StateId, place: u32) -> (Option<StateId>, u64) {
        let call = &self.calls[place as usize];
        let answer = call.answer.as_ref().expect("only answered calls take a step");
        let before = &self.known.states[state as usize];
        let mut copied_bytes = 0;
        let copy = match &mut self.spare {
            Some(copy) if copy.number == state => copy,
            spare => {
                copied_bytes = before.heap_bytes();
                spare.insert(StateCopy {
                    number: state,
                    state: before.clone(),
                    heap_bytes: copied_bytes,
                })
            }
        };

        let is_valid = copy.state.is_valid_step(&call.op, &answer.ret);
        if copy.state == *before {
            copied_bytes += copy.heap_bytes / COMPARED_PER_COPIED;
            return (is_valid.then_some(state), copied_bytes);
        }
        if !is_valid {
            self.spare = None;
            return (None, copied_bytes);
        }

        copy.number = self.known.number(Cow::Borrowed(&copy.state));
        copy.heap_bytes = copy.state.heap_bytes();
        (Some(copy.number), copied_bytes + copy.heap_bytes)
    }

    fn successors(&mut self, state: StateId, place: u32, use_answer: bool) -> (Vec<StateId>, u64) {
        let call = &self.calls[place as usize];
        if use_answer && call.answer.is_some() {
            let (after, copied_bytes) = self.step(state, place);
            return (Vec::from_iter(after), copied_bytes);
        }

        let mut copied_bytes = 0;
        let mut numbers = Vec::new();
        for after in self.known.states[state as usize].successors(&call.op) {
            // The state is copied once for the operation, and once to be stored.
            copied_bytes += 2 * after.heap_bytes();
            numbers.push(self.known.intern(after));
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
