//! Many objects of one kind, each with its own key.
//!
//! An operation names its key, and the history is split by key before it is checked. So the state
//! is the object of *one* key, and the key of an operation is ignored. Stateright's testers do not
//! split by key, so they check the operations of all keys as if on one object.

use crate::{Budget, Call, Finding, Halt, Shape, Spec};
use stateright::semantics::SequentialSpec;
use std::sync::Arc;

/// The object of a single key. It does not store which key that is.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Keyed<S>(pub S);

impl<S: SequentialSpec> SequentialSpec for Keyed<S> {
    type Op = (Arc<str>, S::Op);
    type Ret = S::Ret;

    fn invoke(&mut self, (_, op): &Self::Op) -> S::Ret {
        self.0.invoke(op)
    }

    fn is_valid_step(&mut self, (_, op): &Self::Op, ret: &S::Ret) -> bool {
        self.0.is_valid_step(op, ret)
    }
}

impl<S: Spec> Spec for Keyed<S> {
    fn key((key, _): &Self::Op) -> Option<String> {
        Some(key.to_string())
    }

    fn describe((_, op): &Self::Op, ret: Option<&S::Ret>) -> String {
        S::describe(op, ret)
    }

    fn describe_state(&self) -> String {
        self.0.describe_state()
    }

    fn successors(&self, (_, op): &Self::Op) -> Vec<Self> {
        self.0.successors(op).into_iter().map(Keyed).collect()
    }

    fn heap_bytes(&self) -> u64 {
        self.0.heap_bytes()
    }

    fn specialised(
        &self,
        calls: &[Call<Self>],
        certify: bool,
        budget: &mut Budget<'_>,
    ) -> Result<Finding, Halt> {
        let without_key = |call: &Call<Self>| Call {
            index: call.index,
            process: call.process,
            start: call.start,
            op: call.op.1.clone(),
            answer: call.answer.clone(),
        };
        budget.with_reserved(size_of::<Call<S>>() as u64 * calls.len() as u64, |budget| {
            let calls: Vec<Call<S>> = calls.iter().map(without_key).collect();
            self.0.specialised(&calls, certify, budget)
        })
    }

    fn shape((_, op): &Self::Op, ret: Option<&S::Ret>) -> Shape<Self> {
        let Shape { needs, leaves } = S::shape(op, ret);
        Shape { needs: needs.map(Keyed), leaves: leaves.map(Keyed) }
    }
}
