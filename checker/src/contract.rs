//! Sequential specifications that a history can be checked against, and the operations of a
//! history.

use crate::budget::{Budget, Halt};
use stateright::semantics::SequentialSpec;
use std::fmt::Debug;
use std::hash::Hash;

/// The reason that the default [`Spec::specialised`] gives for declining.
pub(crate) const NO_ALGORITHM: &str = "this data type has no specialised algorithm";

/// A sequential specification that histories can be checked against.
///
/// Only the two `describe` methods are required. The defaults of the other methods are correct for
/// every specification, but slower. A history is split by key before it is checked. So if a spec
/// has keys, its state is the state of a single key.
///
/// If an operation may have several right answers, implement two more methods.
/// [`SequentialSpec::is_valid_step`] must accept each right answer. [`Spec::successors`] must list
/// every state that a call without an answer may leave. `tests/library/guide/bag.rs` has an example.
pub trait Spec:
    SequentialSpec<
        Op: Clone + Eq + Hash + Debug + Send + Sync,
        Ret: Clone + PartialEq + Debug + Send + Sync,
    > + Clone
    + Eq
    + Hash
    + Debug
    + Send
    + Sync
{
    /// Returns the key of an operation. If any operation returns `None`, the history is not split
    /// by key.
    fn key(op: &Self::Op) -> Option<String> {
        let _ = op;
        None
    }

    /// Describes an operation for the report: `write 3`, `read → 7`. `ret` is `None` if the outcome
    /// is unknown.
    fn describe(op: &Self::Op, ret: Option<&Self::Ret>) -> String;

    /// Describes a state for the report.
    fn describe_state(&self) -> String;

    /// Returns the heap memory of the state in bytes, for the memory limit. The default is 0.
    fn heap_bytes(&self) -> u64 {
        0
    }

    /// Returns every state that an operation of unknown outcome may lead to if it takes effect. The
    /// default is the state after `invoke`.
    fn successors(&self, op: &Self::Op) -> Vec<Self> {
        let mut next = self.clone();
        next.invoke(op);
        vec![next]
    }

    /// Returns the precondition and postcondition of an operation, if they are known without
    /// running it.
    ///
    /// The default is [`Precondition::Unclear`] and [`Postcondition::Unclear`], which is always correct.
    /// [`Shape`] defines the other values.
    fn shape(op: &Self::Op, ret: Option<&Self::Ret>) -> Shape<Self> {
        let _ = (op, ret);
        Shape { needs: Precondition::Unclear, leaves: Postcondition::Unclear }
    }

    /// Decides the calls with an algorithm made for this data type. The history starts in the state
    /// `self`. The algorithm declines calls that it cannot decide exactly, and the search decides
    /// them instead.
    ///
    /// The calls are sorted by start and index. A call precedes another if it ended *before* the
    /// other started; calls with equal times are concurrent. The caller guarantees that no call
    /// starts at the same time at which the previous call of its process ended.
    ///
    /// If finding a legal order takes extra work, the algorithm does so only if `certify` is true.
    ///
    /// # Errors
    /// Fails when the budget is spent. Every loop over the calls charges steps to the budget.
    fn specialised(
        &self,
        calls: &[Call<Self>],
        certify: bool,
        budget: &mut Budget<'_>,
    ) -> Result<Finding, Halt> {
        let _ = (calls, certify, budget);
        Ok(Finding::Declined(NO_ALGORITHM))
    }

    /// Shortens the counterexample of [`Self::specialised`] by starting in a later state.
    ///
    /// Called when `proof`, the calls of [`Finding::Illegal`], is too long to read. The default
    /// returns `None`, which means that there is no shorter counterexample.
    fn excerpt(&self, calls: &[Call<Self>], proof: &[u32]) -> Option<Excerpt<Self>> {
        let _ = (calls, proof);
        None
    }
}

/// The result of a specialised algorithm. Calls are identified by their positions in the slice that
/// the algorithm was given.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Finding {
    /// Some order of the calls is legal.
    Legal {
        /// The name of the algorithm, such as `queue`.
        by: &'static str,
        /// The legal order: every answered call, and the calls of unknown outcome that took effect.
        /// It may be empty if no certificate was requested.
        order: Vec<u32>,
    },
    /// No order of the calls is legal.
    Illegal {
        /// The name of the algorithm.
        by: &'static str,
        /// A few calls that are illegal on their own, in ascending order. The choice must be
        /// *sound*: if the whole history were legal, these calls would be legal too. So the set
        /// must include the dependencies of each of its calls.
        calls: Vec<u32>,
    },
    /// The algorithm cannot decide these calls, for this reason.
    Declined(&'static str),
}

/// A counterexample that starts in a later state, so that the calls before it can be left out.
///
/// An excerpt must be *sound*: it may exist only if no order of all calls is legal from the initial
/// state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Excerpt<S> {
    /// The state before the first of the calls.
    pub start: S,
    /// The positions of the calls, ascending.
    pub calls: Vec<u32>,
    /// The number of omitted earlier calls that led to `start`.
    pub earlier: u64,
}

/// The precondition and postcondition of an operation. Both depend on its answer, and on whether
/// its outcome is known.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shape<S> {
    /// The precondition: the states in which the operation is possible. For an unknown outcome, the
    /// states in which the operation would have an effect.
    pub needs: Precondition<S>,
    /// The postcondition: the state after the operation, provided that the precondition holds.
    pub leaves: Postcondition<S>,
}

/// A precondition: the states in which an operation can return its answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Precondition<S> {
    /// In every state.
    Nothing,
    /// In this state only.
    Exactly(S),
    /// In every state except this one.
    AnythingBut(S),
    /// Not known without running the operation.
    Unclear,
}

impl<S> Precondition<S> {
    /// Converts the state to another type.
    pub fn map<T>(self, f: impl FnOnce(S) -> T) -> Precondition<T> {
        match self {
            Self::Nothing => Precondition::Nothing,
            Self::Exactly(state) => Precondition::Exactly(f(state)),
            Self::AnythingBut(state) => Precondition::AnythingBut(f(state)),
            Self::Unclear => Precondition::Unclear,
        }
    }
}

/// A postcondition: the state after an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Postcondition<S> {
    /// The same state as before.
    Unchanged,
    /// Always this state.
    Always(S),
    /// Not known without running the operation.
    Unclear,
}

impl<S> Postcondition<S> {
    /// Converts the state to another type.
    pub fn map<T>(self, f: impl FnOnce(S) -> T) -> Postcondition<T> {
        match self {
            Self::Unchanged => Postcondition::Unchanged,
            Self::Always(state) => Postcondition::Always(f(state)),
            Self::Unclear => Postcondition::Unclear,
        }
    }
}

/// One operation of a history, with the types of the spec.
pub struct Call<S: SequentialSpec> {
    /// The index of the invocation in the history, which identifies the operation.
    pub index: u64,
    /// The calling process. Each call of a process starts after its previous call ended, even if
    /// the two events have the same timestamp.
    pub process: u64,
    /// When the call started. The times of one history come from one clock, or are positions in a
    /// sequence.
    pub start: u64,
    /// The operation that was invoked.
    pub op: S::Op,
    /// The return value and its time. `None` if the outcome is unknown: the operation may have
    /// taken effect at any time after `start`, or never.
    pub answer: Option<Answer<S::Ret>>,
}

/// The end of a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer<R> {
    /// When the call ended, on the same clock as [`Call::start`].
    pub end: u64,
    /// The return value.
    pub ret: R,
}

impl<S: SequentialSpec<Op: Clone, Ret: Clone>> Clone for Call<S> {
    fn clone(&self) -> Self {
        Self {
            index: self.index,
            process: self.process,
            start: self.start,
            op: self.op.clone(),
            answer: self.answer.clone(),
        }
    }
}

impl<S: SequentialSpec<Op: Debug, Ret: Debug>> Debug for Call<S> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Call")
            .field("index", &self.index)
            .field("process", &self.process)
            .field("start", &self.start)
            .field("op", &self.op)
            .field("answer", &self.answer)
            .finish()
    }
}
