//! Tests the checker end to end against three references: brute-force search, stateright's tester,
//! and the checker without preconditions and postconditions.
//!
//! The files in `tests/` support these claims:
//!
//! - `differential`, `agree`: all algorithms, the search with and without its rules, stateright's
//!   tester and the oracle agree, for every data type.
//! - `fast`: each fast algorithm agrees with the search on longer histories. Its orders replay, and
//!   its counterexamples are illegal.
//! - `rules`, `laws`: no rule of the search changes a verdict, and what a specification says about
//!   its operations is true.
//! - `unshaped`: the search without shapes agrees with the oracle on random automata, and does not
//!   branch on reads.
//! - `counterexamples`: sound parts of legal histories are legal. Counterexamples are illegal by
//!   every order, also those that start later.
//! - `registers`: each weaker model agrees with an oracle, and simulated stores get their model.
//! - `limits`, `hard`: limits are kept, and hard histories are decided.
//!
//! Other claims are tested outside this module:
//!
//! - `checker/tests/memory.rs`: the memory limit is kept, measured where memory is allocated.
//! - `checker/tests/transactions`: isolation levels agree with a search that executes every order,
//!   and the proofs stand alone. Published histories get their stated verdicts.
//! - `workloads/tests/it/oracle`: whole workloads agree with a brute-force judge that shares no code.

mod agree;
mod coarse;
mod counterexamples;
mod crowded;
mod differential;
mod draw;
mod fast;
mod generate;
mod hard;
mod keys;
mod laws;
mod limits;
mod oracle;
mod registers;
mod replay;
mod rules;
mod simulate;
mod unshaped;

use crate::budget::Budget;
use crate::key::coarse::Span;
use crate::key::{KeyHistory, erase};
use crate::specs::register::{Op, Register, Ret};
use crate::{
    Answer, Call, CheckResult, Coordinates, Limits, Options, Precondition, Shape, Spec, Verdict,
};
use stateright::semantics::SequentialSpec;
use std::ops::Deref;

pub(crate) type Plain = Register<u8>;
pub(crate) const EMPTY: Plain = Register(None);

/// Wraps a spec and hides its preconditions and postconditions, so that the search treats it like
/// any other stateright spec.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct WithoutShapes<S>(pub(crate) S);

impl<S: SequentialSpec> SequentialSpec for WithoutShapes<S> {
    type Op = S::Op;
    type Ret = S::Ret;
    fn invoke(&mut self, op: &S::Op) -> S::Ret {
        self.0.invoke(op)
    }
}

impl<S: Spec> Spec for WithoutShapes<S> {
    fn describe(op: &S::Op, ret: Option<&S::Ret>) -> String {
        S::describe(op, ret)
    }
    fn describe_state(&self) -> String {
        self.0.describe_state()
    }
}

/// By default, a spec declares no preconditions or postconditions.
#[test]
fn mute_specs_promise_nothing() {
    let shape: Shape<WithoutShapes<Plain>> = WithoutShapes::shape(&Op::Read, None);
    assert_eq!(shape.needs, Precondition::Unclear);
}

/// Converts calls to another spec with the same operations.
pub(crate) fn retype<S>(calls: &[Call<Plain>]) -> Vec<Call<S>>
where
    S: SequentialSpec<Op = Op<u8>, Ret = Ret<u8>>,
{
    let mut typed = Vec::new();
    for call in calls.iter().cloned() {
        let Call { index, process, start, op, answer } = call;
        typed.push(Call { index, process, start, op, answer });
    }
    typed
}

pub(crate) fn without_shapes(calls: &[Call<Plain>]) -> Vec<Call<WithoutShapes<Plain>>> {
    retype(calls)
}

pub(crate) fn options() -> Options<'static> {
    Options {
        limits: Limits::default(),
        threads: 1,
        coordinates: Coordinates::Positions,
        stop: &|| false,
        label: &|_| None,
        certify: false,
    }
}

pub(crate) fn judge<S: Spec>(initial: &S, calls: &[Call<S>]) -> CheckResult {
    crate::linearizable(initial, calls.to_vec(), &options())
}

/// A key history, with a copy of its sorted calls that still has the types of the spec.
pub(crate) struct TypedHistory<'a, S: Spec> {
    pub(crate) calls: Vec<Call<S>>,
    history: KeyHistory<'a>,
}

impl<'a, S: Spec> Deref for TypedHistory<'a, S> {
    type Target = KeyHistory<'a>;

    fn deref(&self) -> &KeyHistory<'a> {
        &self.history
    }
}

/// Creates a key history with its open effects computed, so that it can be cut at a horizon.
pub(crate) fn key_history<'a, S: Spec + 'a>(initial: &S, calls: &[Call<S>]) -> TypedHistory<'a, S> {
    let mut budget = Budget::new(Limits::default(), &|| false);
    let mut calls = calls.to_vec();
    sort_calls(&mut calls);
    let mut history = KeyHistory::new(None, erase(initial.clone(), 0, calls.clone()));
    history.compute_effects(&mut budget).expect("the budget is large");
    history.compute_open_effects(&mut budget).expect("the budget is large");
    TypedHistory { calls, history }
}

/// Returns whether a process ends one call and starts its next call at the same timestamp.
pub(crate) fn has_touching_calls<S: Spec>(calls: &[Call<S>]) -> bool {
    crate::key::coarse::has_touching_calls(calls.iter().map(Span::of))
}

/// Sorts calls by start and index, as every algorithm requires.
pub(crate) fn sort_calls<S: Spec>(calls: &mut [Call<S>]) {
    crate::sort::by_keys(calls, |call| (call.start, call.index));
}

/// Returns whether the check finds the history valid. Panics if the verdict is unknown.
pub(crate) fn is_valid<S: Spec>(initial: &S, calls: &[Call<S>]) -> bool {
    let judgement = judge(initial, calls);
    assert_ne!(judgement.ruling, Verdict::Unknown, "{calls:?}");
    judgement.ruling == Verdict::Valid
}

/// Creates a call in a process of its own. The start is also the index of the call.
pub(crate) fn call<V>(start: u64, end: u64, op: Op<V>, ret: Ret<V>) -> Call<Register<V>>
where
    Register<V>: SequentialSpec<Op = Op<V>, Ret = Ret<V>>,
{
    let answer = Some(Answer { end, ret });
    Call { index: start, process: start, start, op, answer }
}

/// Creates a call of unknown outcome in a process of its own. The start is also the index of the
/// call.
pub(crate) fn unknown<V>(start: u64, op: Op<V>) -> Call<Register<V>>
where
    Register<V>: SequentialSpec<Op = Op<V>, Ret = Ret<V>>,
{
    Call { index: start, process: start, start, op, answer: None }
}
