//! A counter with adds and reads.
//!
//! The value is a 64-bit integer. An add that would overflow changes nothing and returns
//! [`Ret::Overflow`], which no real system returns.

use crate::fast::counter::{counter, excerpt};
use crate::{Budget, Call, Excerpt, Finding, Halt, Postcondition, Precondition, Shape, Spec};
use stateright::semantics::SequentialSpec;

/// The value of the counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Counter(pub i64);

/// An operation on a counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Op {
    /// Adds this amount, which may be negative.
    Add(i64),
    /// Reads the value.
    Read,
}

/// An answer of a counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Ret {
    /// The answer to an add.
    Done,
    /// The answer to a read.
    Value(i64),
    /// The add would have overflowed and changed nothing.
    Overflow,
}

impl SequentialSpec for Counter {
    type Op = Op;
    type Ret = Ret;

    fn invoke(&mut self, op: &Op) -> Ret {
        match op {
            Op::Read => Ret::Value(self.0),
            Op::Add(amount) => match self.0.checked_add(*amount) {
                Some(sum) => {
                    self.0 = sum;
                    Ret::Done
                }
                None => Ret::Overflow,
            },
        }
    }
}

impl Spec for Counter {
    fn describe(op: &Op, ret: Option<&Ret>) -> String {
        match (op, ret) {
            (Op::Add(amount), Some(Ret::Overflow)) => format!("add {amount} → overflow"),
            (Op::Add(amount), None | Some(Ret::Done)) => format!("add {amount}"),
            (Op::Read, Some(Ret::Value(value))) => format!("read → {value}"),
            (Op::Read, None) => "read".to_owned(),
            (_, Some(other)) => format!("{} → {other:?}", Self::describe(op, None)),
        }
    }

    fn describe_state(&self) -> String {
        self.0.to_string()
    }

    fn shape(op: &Op, ret: Option<&Ret>) -> Shape<Self> {
        let (needs, leaves) = match (op, ret) {
            (Op::Read, Some(Ret::Value(value))) => {
                (Precondition::Exactly(Self(*value)), Postcondition::Unchanged)
            }
            (Op::Read, None) => (Precondition::Nothing, Postcondition::Unchanged),
            // Whether an add overflows, and the value after it, depend on the value before it.
            _ => (Precondition::Unclear, Postcondition::Unclear),
        };
        Shape { needs, leaves }
    }

    fn specialised(
        &self,
        calls: &[Call<Self>],
        _certify: bool,
        budget: &mut Budget<'_>,
    ) -> Result<Finding, Halt> {
        counter(self, calls, budget)
    }

    fn excerpt(&self, calls: &[Call<Self>], proof: &[u32]) -> Option<Excerpt<Self>> {
        excerpt(*self, calls, proof)
    }
}
