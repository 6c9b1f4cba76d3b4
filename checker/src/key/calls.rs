//! Hides the types of a spec behind a trait object.

use super::coarse::{Span, needs_no_adjustment};
use super::repair::repair;
use super::states::{Effect, Interner, StateId, StateSpace, TypedStates};
use crate::hash::hash_of;
use crate::{Budget, Call, Excerpt, Finding, Halt, Spec, sort};

/// The calls of one key and their initial state, for any spec. `place` is the index of a call.
///
/// Each method is compiled once for each spec. So a method should do only the part of a task that
/// needs the types of the spec, or that is too hot for a dynamic call.
pub(crate) trait DynCalls: Send {
    /// Returns the number of calls.
    fn len(&self) -> usize;

    /// Returns the memory use of the calls in bytes.
    fn bytes(&self) -> u64;

    /// Returns the number of omitted earlier calls that led to the initial state.
    fn earlier(&self) -> u64;

    /// Returns the process and the times of a call.
    fn span(&self, place: usize) -> Span;

    /// Returns [`Call::index`].
    fn index(&self, place: u32) -> u64;

    /// Describes an operation with its answer, if it has one.
    fn describe(&self, place: u32) -> String;

    /// Hashes the operation of a call.
    fn hash_operation(&self, place: u32) -> u64;

    /// Returns whether two calls invoked the same operation.
    fn have_equal_operations(&self, a: u32, b: u32) -> bool;

    /// Sorts the calls by start and index, as every algorithm requires.
    fn sort(&mut self);

    /// Returns how many calls started up to the time `horizon`.
    fn started_by(&self, horizon: u64) -> usize;

    /// Runs [`needs_no_adjustment`].
    fn needs_no_adjustment(&self) -> bool;

    /// Swaps the start and end of each call with those in `times`.
    fn swap_times(&mut self, times: &mut [(u64, u64)]);

    /// Runs [`repair`].
    fn repair(
        &self,
        successors: &[u32],
        order: Vec<u32>,
        budget: &mut Budget<'_>,
    ) -> Result<Option<Vec<u32>>, Halt>;

    /// Runs [`Spec::specialised`].
    fn specialised(&self, certify: bool, budget: &mut Budget<'_>) -> Result<Finding, Halt>;

    /// Runs [`Spec::excerpt`], and returns the calls of the excerpt.
    fn excerpt(&self, proof: &[u32]) -> Option<Box<dyn DynCalls + '_>>;

    /// Copies some of the calls. A call that ends after `horizon` gets an unknown outcome.
    fn subset(&self, places: &[u32], horizon: u64) -> Box<dyn DynCalls + '_>;

    /// Returns the effect of each call, and interns the states that the effects name. All outcomes
    /// count as unknown unless `use_answers` is true.
    ///
    /// A call's *shape* ([`Spec::shape`]) is its precondition and postcondition: a read of 3 needs
    /// the state 3 and leaves it unchanged. Its *effect* is the shape with each state *interned*,
    /// that is, replaced by a [`StateId`]. So an effect does not depend on the types of the spec.
    fn intern_effects(&mut self, use_answers: bool) -> Vec<Effect>;

    /// Returns the number of interned states.
    fn state_count(&self) -> usize;

    /// Returns the memory use of the interned states in bytes, without their heap memory.
    fn state_bytes(&self) -> u64;

    /// Describes an interned state.
    fn describe_state(&self, state: StateId) -> String;

    /// Frees the interned states.
    fn forget_states(&mut self);

    /// Returns a state space that begins with the first `states` interned states, under the same
    /// numbers.
    fn state_space(&self, states: usize) -> Box<dyn StateSpace + '_>;
}

/// Hides the type of some calls. `earlier` is the number of omitted calls that led to `initial`.
pub(crate) fn erase<'a, S: Spec + 'a>(
    initial: S,
    earlier: u64,
    calls: Vec<Call<S>>,
) -> Box<dyn DynCalls + 'a> {
    Box::new(TypedCalls { initial, earlier, calls, states: Vec::new() })
}

/// The [`DynCalls`] of the spec `S`.
struct TypedCalls<S: Spec> {
    initial: S,
    earlier: u64,
    calls: Vec<Call<S>>,
    /// Every state that some call needs or leads to. The initial state comes first.
    states: Vec<S>,
}

impl<S: Spec> TypedCalls<S> {
    /// Copies the calls at `places`, without the answers that came after `horizon`.
    fn copy(&self, places: &[u32], horizon: u64) -> Vec<Call<S>> {
        let mut calls = Vec::with_capacity(places.len());
        for &place in places {
            let mut call = self.calls[place as usize].clone();
            if call.answer.as_ref().is_some_and(|answer| answer.end > horizon) {
                call.answer = None;
            }
            calls.push(call);
        }
        calls
    }
}

impl<S: Spec> DynCalls for TypedCalls<S> {
    fn len(&self) -> usize {
        self.calls.len()
    }

    fn bytes(&self) -> u64 {
        (self.calls.capacity() * size_of::<Call<S>>()) as u64
    }

    fn earlier(&self) -> u64 {
        self.earlier
    }

    fn span(&self, place: usize) -> Span {
        Span::of(&self.calls[place])
    }

    fn index(&self, place: u32) -> u64 {
        self.calls[place as usize].index
    }

    fn describe(&self, place: u32) -> String {
        let call = &self.calls[place as usize];
        S::describe(&call.op, call.answer.as_ref().map(|answer| &answer.ret))
    }

    fn hash_operation(&self, place: u32) -> u64 {
        hash_of(&self.calls[place as usize].op)
    }

    fn have_equal_operations(&self, a: u32, b: u32) -> bool {
        self.calls[a as usize].op == self.calls[b as usize].op
    }

    fn sort(&mut self) {
        sort::by_keys(&mut self.calls, |call| (call.start, call.index));
    }

    fn started_by(&self, horizon: u64) -> usize {
        self.calls.partition_point(|call| call.start <= horizon)
    }

    fn needs_no_adjustment(&self) -> bool {
        needs_no_adjustment(&self.calls)
    }

    fn swap_times(&mut self, times: &mut [(u64, u64)]) {
        for (call, (start, end)) in self.calls.iter_mut().zip(times) {
            std::mem::swap(&mut call.start, start);
            if let Some(answer) = &mut call.answer {
                std::mem::swap(&mut answer.end, end);
            }
        }
    }

    fn repair(
        &self,
        successors: &[u32],
        order: Vec<u32>,
        budget: &mut Budget<'_>,
    ) -> Result<Option<Vec<u32>>, Halt> {
        repair(&self.initial, &self.calls, successors, order, budget)
    }

    fn specialised(&self, certify: bool, budget: &mut Budget<'_>) -> Result<Finding, Halt> {
        self.initial.specialised(&self.calls, certify, budget)
    }

    fn excerpt(&self, proof: &[u32]) -> Option<Box<dyn DynCalls + '_>> {
        let Excerpt { start, calls, earlier } = self.initial.excerpt(&self.calls, proof)?;
        Some(erase(start, self.earlier + earlier, self.copy(&calls, u64::MAX)))
    }

    fn subset(&self, places: &[u32], horizon: u64) -> Box<dyn DynCalls + '_> {
        erase(self.initial.clone(), self.earlier, self.copy(places, horizon))
    }

    fn intern_effects(&mut self, use_answers: bool) -> Vec<Effect> {
        // In a busy register about half of the calls lead to a new state. Unused capacity costs
        // almost nothing.
        let mut known = Interner::with_capacity(self.calls.len() / 2);
        // The initial state is number 0, and states that were interned before keep their numbers.
        known.intern(self.initial.clone());
        for state in std::mem::take(&mut self.states) {
            known.intern(state);
        }
        let mut effects = Vec::with_capacity(self.calls.len());
        for call in &self.calls {
            let ret = match &call.answer {
                Some(answer) if use_answers => Some(&answer.ret),
                _ => None,
            };
            effects.push(known.effect(S::shape(&call.op, ret)));
        }
        self.states = known.states;
        effects
    }

    fn state_count(&self) -> usize {
        self.states.len()
    }

    fn state_bytes(&self) -> u64 {
        size_of_val(&self.states[..]) as u64
    }

    fn describe_state(&self, state: StateId) -> String {
        self.states[state as usize].describe_state()
    }

    fn forget_states(&mut self) {
        self.states = Vec::new();
    }

    fn state_space(&self, states: usize) -> Box<dyn StateSpace + '_> {
        Box::new(TypedStates::new(&self.calls, &self.states[..states]))
    }
}
