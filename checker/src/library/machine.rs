//! A spec with one step function, and how it becomes a [`Spec`].

use super::verdict::{SpecKind, judge};
use super::{Operation, Report};
use crate::decisions::{ExplainedPanic, panic_message};
use crate::{SequentialSpec, Spec};
use std::fmt::Debug;
use std::hash::Hash;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::time::Duration;

/// A spec: what an object does if it gets one operation at a time.
///
/// The value is the state of the object. Reports describe states, operations and answers with
/// `Debug`. Every [`Spec`] is a state machine too, and keeps its faster algorithms.
/// The state needs `Hash`, so use a `BTreeMap` in place of a `HashMap`.
/// `tests/library/guide/semaphore.rs` has an example.
///
/// A step function is decided by a search, which is exponential in the number of calls that
/// overlap. The search is fast if answers soon show the order of earlier calls. In a stack or a
/// queue they do not, and a few hundred operations can be too many. Use the built-in
/// [`specs`](crate::specs) for these types.
pub trait StateMachine: Clone + Eq + Hash + Debug + Send + Sync + 'static {
    /// An operation with its arguments.
    type Op: Clone + Eq + Hash + Debug + Send + Sync;

    /// The answer to an operation.
    type Ret: Clone + PartialEq + Debug + Send + Sync;

    /// Performs an operation, and returns the right answer. Must be deterministic.
    ///
    /// The check also tries orders that did not happen, so every operation may meet every state.
    /// This method must not panic in any of them. If a call would wait, return an answer that no
    /// real call gives.
    fn step(&mut self, op: &Self::Op) -> Self::Ret;

    /// Returns the key of an operation, if operations on different keys are independent.
    ///
    /// The state is then that of one key. The keys are checked in parallel, each from the initial
    /// state, which is much faster. If any operation has no key, such as one that counts the keys,
    /// the history is not split, and the state must hold all keys.
    fn key(op: &Self::Op) -> Option<String> {
        let _ = op;
        None
    }

    /// Implements [`check`](crate::check). It is a method so that a [`Spec`] can replace it.
    fn check_operations(
        &self,
        history: Vec<Operation<Self::Op, Self::Ret>>,
        time_limit: Duration,
    ) -> Report {
        judge(&Stepped(self.clone()), SpecKind::StepFunction, history, time_limit)
    }
}

impl<S: Spec + 'static> StateMachine for S {
    type Op = <S as SequentialSpec>::Op;
    type Ret = <S as SequentialSpec>::Ret;

    fn step(&mut self, op: &<S as SequentialSpec>::Op) -> <S as SequentialSpec>::Ret {
        self.invoke(op)
    }

    fn key(op: &<S as SequentialSpec>::Op) -> Option<String> {
        <S as Spec>::key(op)
    }

    fn check_operations(
        &self,
        history: Vec<Operation<<S as SequentialSpec>::Op, <S as SequentialSpec>::Ret>>,
        time_limit: Duration,
    ) -> Report {
        judge(self, SpecKind::Spec, history, time_limit)
    }
}

/// A state machine as a [`Spec`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Stepped<M>(M);

impl<M: StateMachine> SequentialSpec for Stepped<M> {
    type Op = M::Op;
    type Ret = M::Ret;

    fn invoke(&mut self, op: &M::Op) -> M::Ret {
        catch_unwind(AssertUnwindSafe(|| self.0.step(op))).unwrap_or_else(|panic| {
            let reason = format!(
                "the spec panicked at {op:?}, with the state {:?}: {}. The check also tries orders \
                 that did not happen, so `step` must return an answer in every state",
                self.0,
                panic_message(&*panic)
            );
            resume_unwind(Box::new(ExplainedPanic(reason)))
        })
    }
}

impl<M: StateMachine> Spec for Stepped<M> {
    fn key(op: &M::Op) -> Option<String> {
        M::key(op)
    }

    fn describe(op: &M::Op, ret: Option<&M::Ret>) -> String {
        ret.map_or_else(|| format!("{op:?}"), |ret| format!("{op:?} → {ret:?}"))
    }

    fn describe_state(&self) -> String {
        format!("{:?}", self.0)
    }

    /// Estimates the heap memory by the bytes that the state hashes. Without an estimate, large
    /// states would escape both the memory limit and the step limit.
    fn heap_bytes(&self) -> u64 {
        let mut counter = ByteCounter(0);
        self.0.hash(&mut counter);
        counter.0.saturating_sub(size_of::<M>() as u64)
    }
}

/// A hasher that only counts its input.
struct ByteCounter(u64);

impl std::hash::Hasher for ByteCounter {
    fn write(&mut self, bytes: &[u8]) {
        self.0 += bytes.len() as u64;
    }

    fn finish(&self) -> u64 {
        self.0
    }
}
