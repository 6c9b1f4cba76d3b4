//! A register with compare-and-set and delete.
//!
//! The state is the value, or `None` if there is no value. This is the specification of one key of
//! a key-value store.

use crate::{Postcondition, Precondition, Shape, Spec};
use stateright::semantics::SequentialSpec;
use std::fmt::{Debug, Display};
use std::hash::Hash;

/// The value of the register. `None` if it was deleted or never written.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Register<V>(pub Option<V>);

/// An operation on a register.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Op<V> {
    /// Reads the value.
    Read,
    /// Sets the value.
    Write(V),
    /// Sets the register to the second value if it holds the first.
    Cas(Option<V>, V),
    /// Deletes the value.
    Delete,
}

/// An answer of a register.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Ret<V> {
    /// The answer to a read.
    Value(Option<V>),
    /// The answer to a write or a delete.
    Done,
    /// The compare-and-set found the expected value and replaced it.
    Swapped,
    /// The compare-and-set found another value and changed nothing. This proves that the value was
    /// not the expected one.
    Mismatch,
}

/// The trait bounds for register values.
pub trait Value: Clone + Eq + Hash + Debug + Display + Send + Sync {}

impl<V: Clone + Eq + Hash + Debug + Display + Send + Sync> Value for V {}

impl<V: Value> SequentialSpec for Register<V> {
    type Op = Op<V>;
    type Ret = Ret<V>;

    fn invoke(&mut self, op: &Op<V>) -> Ret<V> {
        match op {
            Op::Read => Ret::Value(self.0.clone()),
            Op::Write(value) => {
                self.0 = Some(value.clone());
                Ret::Done
            }
            Op::Cas(from, to) if self.0 == *from => {
                self.0 = Some(to.clone());
                Ret::Swapped
            }
            Op::Cas(..) => Ret::Mismatch,
            Op::Delete => {
                self.0 = None;
                Ret::Done
            }
        }
    }
}

impl<V: Value> Spec for Register<V> {
    fn describe(op: &Op<V>, ret: Option<&Ret<V>>) -> String {
        match (op, ret) {
            (Op::Read, Some(Ret::Value(value))) => format!("read → {}", text(value.as_ref())),
            (Op::Read, None) => "read".to_owned(),
            (Op::Write(value), None | Some(Ret::Done)) => format!("write {value}"),
            (Op::Cas(from, to), Some(Ret::Mismatch)) => {
                format!("cas {} → {to} mismatch", text(from.as_ref()))
            }
            (Op::Cas(from, to), None | Some(Ret::Swapped)) => {
                format!("cas {} → {to}", text(from.as_ref()))
            }
            (Op::Delete, None | Some(Ret::Done)) => "delete".to_owned(),
            (_, Some(other)) => format!("{} → {other:?}", Self::describe(op, None)),
        }
    }

    fn describe_state(&self) -> String {
        text(self.0.as_ref())
    }

    fn shape(op: &Op<V>, ret: Option<&Ret<V>>) -> Shape<Self> {
        let (needs, leaves) = match (op, ret) {
            (Op::Read, Some(Ret::Value(value))) => {
                (Precondition::Exactly(Self(value.clone())), Postcondition::Unchanged)
            }
            (Op::Read, None) => (Precondition::Nothing, Postcondition::Unchanged),
            (Op::Write(value), None | Some(Ret::Done)) => {
                (Precondition::Nothing, Postcondition::Always(Self(Some(value.clone()))))
            }
            (Op::Delete, None | Some(Ret::Done)) => {
                (Precondition::Nothing, Postcondition::Always(Self(None)))
            }
            // With an unknown outcome, the precondition says where the call would have an effect.
            (Op::Cas(from, to), None | Some(Ret::Swapped)) => {
                let needs = Precondition::Exactly(Self(from.clone()));
                match from.as_ref() == Some(to) {
                    true => (needs, Postcondition::Unchanged),
                    false => (needs, Postcondition::Always(Self(Some(to.clone())))),
                }
            }
            (Op::Cas(from, _), Some(Ret::Mismatch)) => {
                (Precondition::AnythingBut(Self(from.clone())), Postcondition::Unchanged)
            }
            // The answer is of the wrong kind for this operation, which is never legal. The general
            // search finds that when it tries the call.
            _ => (Precondition::Unclear, Postcondition::Unclear),
        };
        Shape { needs, leaves }
    }
}

fn text<V: Display>(value: Option<&V>) -> String {
    value.map_or_else(|| "null".to_owned(), ToString::to_string)
}
