//! Whether one element is in a set.
//!
//! An operation that names its element does not affect other elements. So a set that is never read
//! as a whole is checked element by element, with [`Keyed`](super::keyed::Keyed). Each element is
//! as easy to check as a register with two values. A read of the whole set involves all elements at
//! once and requires [`Set`](super::set::Set).

use crate::{Postcondition, Precondition, Shape, Spec};
use stateright::semantics::SequentialSpec;

/// Whether the element is in the set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Member(pub bool);

/// An operation on the element.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Op {
    /// Adds the element to the set.
    Add,
    /// Removes the element from the set.
    Remove,
    /// Asks whether the element is in the set.
    Contains,
}

/// An answer about the element.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Ret {
    /// The answer to an add or a remove, whether or not it changed anything.
    Done,
    /// The answer to `contains`.
    Bool(bool),
}

impl SequentialSpec for Member {
    type Op = Op;
    type Ret = Ret;

    fn invoke(&mut self, op: &Op) -> Ret {
        match op {
            Op::Add => self.0 = true,
            Op::Remove => self.0 = false,
            Op::Contains => return Ret::Bool(self.0),
        }
        Ret::Done
    }
}

impl Spec for Member {
    fn describe(op: &Op, ret: Option<&Ret>) -> String {
        match (op, ret) {
            (Op::Add, None | Some(Ret::Done)) => "add".to_owned(),
            (Op::Remove, None | Some(Ret::Done)) => "remove".to_owned(),
            (Op::Contains, Some(Ret::Bool(found))) => format!("contains → {found}"),
            (Op::Contains, None) => "contains".to_owned(),
            (_, Some(other)) => format!("{} → {other:?}", Self::describe(op, None)),
        }
    }

    fn describe_state(&self) -> String {
        if self.0 { "in the set" } else { "not in the set" }.to_owned()
    }

    fn shape(op: &Op, ret: Option<&Ret>) -> Shape<Self> {
        let (needs, leaves) = match (op, ret) {
            (Op::Add, None | Some(Ret::Done)) => {
                (Precondition::Nothing, Postcondition::Always(Self(true)))
            }
            (Op::Remove, None | Some(Ret::Done)) => {
                (Precondition::Nothing, Postcondition::Always(Self(false)))
            }
            (Op::Contains, Some(Ret::Bool(found))) => {
                (Precondition::Exactly(Self(*found)), Postcondition::Unchanged)
            }
            (Op::Contains, None) => (Precondition::Nothing, Postcondition::Unchanged),
            // The answer is of the wrong kind for this operation, which is never legal. The general
            // search finds that when it tries the call.
            _ => (Precondition::Unclear, Postcondition::Unclear),
        };
        Shape { needs, leaves }
    }
}
