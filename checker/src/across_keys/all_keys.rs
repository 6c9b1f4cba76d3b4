//! Combines all keys of a history into one object.
//!
//! The object is type-erased, so the checker is compiled for it once rather than once per spec.
//! The states of each key are numbered in the order in which the search finds them. The combined
//! state is one number per key.

use crate::{Answer, Call, Postcondition, Precondition, SequentialSpec, Shape, Spec};
use std::collections::HashMap;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The numbered states of one key.
pub(super) trait KeyStates: Send + Sync {
    /// Describes a state, with the name of the key.
    fn describe(&self, state: u32) -> String;
}

/// An operation on one key.
trait KeyOperation: Send + Sync {
    /// Returns the possible next states. The result is empty if the answer of the operation is impossible in this
    /// state.
    fn next(&self, state: u32) -> Vec<u32>;

    /// Describes the operation, with the name of its key.
    fn describe(&self, is_answered: bool) -> String;
}

/// A key and its numbered states.
pub(super) struct Key<S> {
    name: String,
    states: Mutex<NumberedStates<S>>,
}

struct NumberedStates<S> {
    all: Vec<S>,
    numbers: HashMap<S, u32>,
}

impl<S: Spec> NumberedStates<S> {
    fn number(&mut self, state: S) -> u32 {
        let Self { all, numbers } = self;
        *numbers.entry(state).or_insert_with_key(|state| {
            all.push(state.clone());
            all.len() as u32 - 1
        })
    }
}

impl<S: Spec + 'static> Key<S> {
    /// Creates a key whose initial state has the number 0.
    pub(super) fn new(name: String, initial: S) -> Self {
        let mut states = NumberedStates { all: Vec::new(), numbers: HashMap::new() };
        states.number(initial);
        Self { name, states: Mutex::new(states) }
    }

    /// Converts a call on this key to a call on the combined object. `place` is the index of this key among all keys.
    pub(super) fn call(self: &Arc<Self>, place: usize, call: Call<S>) -> Call<AllKeys> {
        let ret = call.answer.as_ref().map(|answer| answer.ret.clone());
        let Shape { needs, leaves } = S::shape(&call.op, ret.as_ref());
        let op = OnKey {
            index: call.index,
            place,
            is_always_possible: needs == Precondition::Nothing,
            changes_nothing: leaves == Postcondition::Unchanged,
            step: Arc::new(TypedOperation { key: self.clone(), op: call.op, ret }),
        };
        // The real answer is now part of `op`. The combined object returns only whether that answer
        // is possible.
        let answer = call.answer.map(|answer| Answer { end: answer.end, ret: true });
        Call { index: call.index, process: call.process, start: call.start, op, answer }
    }

    fn lock(&self) -> MutexGuard<'_, NumberedStates<S>> {
        self.states.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<S: Spec + 'static> KeyStates for Key<S> {
    fn describe(&self, state: u32) -> String {
        format!("{}: {}", self.name, self.lock().all[state as usize].describe_state())
    }
}

struct TypedOperation<S: SequentialSpec> {
    key: Arc<Key<S>>,
    op: S::Op,
    ret: Option<S::Ret>,
}

impl<S: Spec + 'static> KeyOperation for TypedOperation<S> {
    fn next(&self, state: u32) -> Vec<u32> {
        let mut states = self.key.lock();
        let mut next = states.all[state as usize].clone();
        match &self.ret {
            Some(ret) if next.is_valid_step(&self.op, ret) => vec![states.number(next)],
            Some(_) => Vec::new(),
            None => next.successors(&self.op).into_iter().map(|next| states.number(next)).collect(),
        }
    }

    fn describe(&self, is_answered: bool) -> String {
        let ret = if is_answered { self.ret.as_ref() } else { None };
        format!("{}: {}", self.key.name, S::describe(&self.op, ret))
    }
}

/// The combined state of all keys.
#[derive(Clone)]
pub(super) struct AllKeys {
    /// For each key, the number of its current state.
    pub(super) now: Vec<u32>,
    pub(super) keys: Arc<[Arc<dyn KeyStates>]>,
}

/// An operation on one of the keys, with its outcome.
#[derive(Clone)]
pub(super) struct OnKey {
    /// The index of the invocation, which is unique.
    index: u64,
    place: usize,
    is_always_possible: bool,
    changes_nothing: bool,
    step: Arc<dyn KeyOperation>,
}

impl SequentialSpec for AllKeys {
    type Op = OnKey;
    /// Whether the recorded answer is possible.
    type Ret = bool;

    fn invoke(&mut self, on: &OnKey) -> bool {
        let now = &mut self.now[on.place];
        let next = on.step.next(*now).first().copied();
        *now = next.unwrap_or(*now);
        next.is_some()
    }
}

impl Spec for AllKeys {
    fn describe(on: &OnKey, ret: Option<&bool>) -> String {
        on.step.describe(ret.is_some())
    }

    fn describe_state(&self) -> String {
        let states = self.keys.iter().zip(&self.now);
        states.map(|(key, state)| key.describe(*state)).collect::<Vec<_>>().join(", ")
    }

    fn heap_bytes(&self) -> u64 {
        size_of_val(self.now.as_slice()) as u64
    }

    fn successors(&self, on: &OnKey) -> Vec<Self> {
        let with = |state| {
            let mut next = self.clone();
            next.now[on.place] = state;
            next
        };
        on.step.next(self.now[on.place]).into_iter().map(with).collect()
    }

    fn shape(on: &OnKey, _ret: Option<&bool>) -> Shape<Self> {
        Shape {
            needs: if on.is_always_possible {
                Precondition::Nothing
            } else {
                Precondition::Unclear
            },
            leaves: if on.changes_nothing {
                Postcondition::Unchanged
            } else {
                Postcondition::Unclear
            },
        }
    }
}

impl PartialEq for AllKeys {
    fn eq(&self, other: &Self) -> bool {
        self.now == other.now
    }
}

impl Eq for AllKeys {}

impl Hash for AllKeys {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.now.hash(hasher);
    }
}

impl fmt::Debug for AllKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.describe_state())
    }
}

impl PartialEq for OnKey {
    fn eq(&self, other: &Self) -> bool {
        self.index == other.index
    }
}

impl Eq for OnKey {}

impl Hash for OnKey {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.index.hash(hasher);
    }
}

impl fmt::Debug for OnKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.step.describe(true))
    }
}
