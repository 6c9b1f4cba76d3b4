//! A last-in, first-out stack.
//!
//! The state is the items on the stack, oldest first. A pop from an empty stack answers null and
//! changes nothing.

use super::register::Value;
use super::text::listed;
use crate::fast::stack::stack;
use crate::{Budget, Call, Finding, Halt, Postcondition, Precondition, Shape, Spec};
use stateright::semantics::SequentialSpec;

/// The items on the stack, oldest first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Stack<T>(pub Vec<T>);

/// An operation on a stack.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Op<T> {
    /// Adds this item at the top.
    Push(T),
    /// Removes the item at the top.
    Pop,
}

/// An answer of a stack.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Ret<T> {
    /// The answer to a push.
    Done,
    /// The answer to a pop: the removed item, or `None` if the stack was empty.
    Item(Option<T>),
}

impl<T: Value> SequentialSpec for Stack<T> {
    type Op = Op<T>;
    type Ret = Ret<T>;

    fn invoke(&mut self, op: &Op<T>) -> Ret<T> {
        match op {
            Op::Push(item) => {
                self.0.push(item.clone());
                Ret::Done
            }
            Op::Pop => Ret::Item(self.0.pop()),
        }
    }
}

impl<T: Value> Spec for Stack<T> {
    fn heap_bytes(&self) -> u64 {
        (size_of::<T>() * self.0.len()) as u64
    }

    fn describe(op: &Op<T>, ret: Option<&Ret<T>>) -> String {
        match (op, ret) {
            (Op::Push(item), None | Some(Ret::Done)) => format!("push {item}"),
            (Op::Pop, Some(Ret::Item(Some(item)))) => format!("pop → {item}"),
            (Op::Pop, Some(Ret::Item(None))) => "pop → null".to_owned(),
            (Op::Pop, None) => "pop".to_owned(),
            (_, Some(other)) => format!("{} → {other:?}", Self::describe(op, None)),
        }
    }

    fn describe_state(&self) -> String {
        format!("[{}]", listed(self.0.iter()))
    }

    fn shape(op: &Op<T>, ret: Option<&Ret<T>>) -> Shape<Self> {
        let empty = Self(Vec::new());
        let (needs, leaves) = match (op, ret) {
            (Op::Push(_), None | Some(Ret::Done)) => {
                (Precondition::Nothing, Postcondition::Unclear)
            }
            (Op::Pop, Some(Ret::Item(None))) => {
                (Precondition::Exactly(empty), Postcondition::Unchanged)
            }
            // With an unknown outcome, the precondition says where the call would have an effect.
            (Op::Pop, None) => (Precondition::AnythingBut(empty), Postcondition::Unclear),
            _ => (Precondition::Unclear, Postcondition::Unclear),
        };
        Shape { needs, leaves }
    }

    fn specialised(
        &self,
        calls: &[Call<Self>],
        certify: bool,
        budget: &mut Budget<'_>,
    ) -> Result<Finding, Halt> {
        stack(self, calls, certify, budget)
    }
}
