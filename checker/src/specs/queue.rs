//! A first-in, first-out queue.
//!
//! The state is the items in the queue, oldest first. A dequeue from an empty queue answers null
//! and changes nothing.

use super::register::Value;
use super::text::listed;
use crate::fast::queue::queue;
use crate::{Budget, Call, Finding, Halt, Postcondition, Precondition, Shape, Spec};
use stateright::semantics::SequentialSpec;
use std::collections::VecDeque;

/// The items in the queue, oldest first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Queue<T>(pub VecDeque<T>);

/// An operation on a queue.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Op<T> {
    /// Adds this item at the back.
    Enqueue(T),
    /// Removes the item at the front.
    Dequeue,
    /// Removes all items.
    Drain,
}

/// An answer of a queue.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Ret<T> {
    /// The answer to an enqueue.
    Done,
    /// The answer to a dequeue: the removed item, or `None` if the queue was empty.
    Item(Option<T>),
    /// The answer to a drain: all items that were in the queue, oldest first.
    Items(Vec<T>),
}

impl<T: Value> SequentialSpec for Queue<T> {
    type Op = Op<T>;
    type Ret = Ret<T>;

    fn invoke(&mut self, op: &Op<T>) -> Ret<T> {
        match op {
            Op::Enqueue(item) => {
                self.0.push_back(item.clone());
                Ret::Done
            }
            Op::Dequeue => Ret::Item(self.0.pop_front()),
            Op::Drain => Ret::Items(self.0.drain(..).collect()),
        }
    }
}

impl<T: Value> Spec for Queue<T> {
    fn heap_bytes(&self) -> u64 {
        (size_of::<T>() * self.0.len()) as u64
    }

    fn describe(op: &Op<T>, ret: Option<&Ret<T>>) -> String {
        match (op, ret) {
            (Op::Enqueue(item), None | Some(Ret::Done)) => format!("enqueue {item}"),
            (Op::Dequeue, Some(Ret::Item(Some(item)))) => format!("dequeue → {item}"),
            (Op::Dequeue, Some(Ret::Item(None))) => "dequeue → null".to_owned(),
            (Op::Dequeue, None) => "dequeue".to_owned(),
            (Op::Drain, Some(Ret::Items(items))) => format!("drain → [{}]", listed(items.iter())),
            (Op::Drain, None) => "drain".to_owned(),
            (_, Some(other)) => format!("{} → {other:?}", Self::describe(op, None)),
        }
    }

    fn describe_state(&self) -> String {
        format!("[{}]", listed(self.0.iter()))
    }

    fn shape(op: &Op<T>, ret: Option<&Ret<T>>) -> Shape<Self> {
        let empty = || Self(VecDeque::new());
        let (needs, leaves) = match (op, ret) {
            (Op::Enqueue(_), None | Some(Ret::Done)) => {
                (Precondition::Nothing, Postcondition::Unclear)
            }
            (Op::Dequeue, Some(Ret::Item(None))) => {
                (Precondition::Exactly(empty()), Postcondition::Unchanged)
            }
            // With an unknown outcome, the precondition says where the call would have an effect.
            (Op::Dequeue, None) => (Precondition::AnythingBut(empty()), Postcondition::Unclear),
            (Op::Drain, None) => {
                (Precondition::AnythingBut(empty()), Postcondition::Always(empty()))
            }
            (Op::Drain, Some(Ret::Items(items))) => (
                Precondition::Exactly(Self(items.iter().cloned().collect())),
                Postcondition::Always(empty()),
            ),
            // A dequeue that returned an item only shows what was at the front of the queue.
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
        queue(self, calls, certify, budget)
    }
}
