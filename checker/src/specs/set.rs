//! A set with reads of the whole set.
//!
//! A read shows every element, so the history cannot be split by element and is checked as a whole.
//! A history without such reads is better checked element by element, as [`Member`](super::member).
//!
//! If each element is added at most once and none is removed, the history can be checked without a
//! search, however long it is. Histories with removes, repeated adds or `contains` calls are also
//! decided in most cases (`fast::set`). The rest are checked by the general search.

use super::register::Value;
use super::text::listed;
use crate::fast::MISMATCHED_RESULT;
use crate::fast::layers::Span;
use crate::fast::set::{self, set};
use crate::{Budget, Call, Finding, Halt, Spec};
use stateright::semantics::SequentialSpec;
use std::collections::BTreeSet;

/// The elements of the set.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Set<T>(pub BTreeSet<T>);

/// An operation on a set.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Op<T> {
    /// Adds this element.
    Add(T),
    /// Removes this element.
    Remove(T),
    /// Asks whether this element is in the set.
    Contains(T),
    /// Reads all elements.
    Read,
}

/// An answer of a set.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Ret<T> {
    /// The answer to an add or a remove, whether or not it changed anything.
    Done,
    /// The answer to `contains`.
    Bool(bool),
    /// The answer to a read: all elements.
    Items(BTreeSet<T>),
}

impl<T: Value + Ord> SequentialSpec for Set<T> {
    type Op = Op<T>;
    type Ret = Ret<T>;

    fn invoke(&mut self, op: &Op<T>) -> Ret<T> {
        match op {
            Op::Add(element) => {
                self.0.insert(element.clone());
                Ret::Done
            }
            Op::Remove(element) => {
                self.0.remove(element);
                Ret::Done
            }
            Op::Contains(element) => Ret::Bool(self.0.contains(element)),
            Op::Read => Ret::Items(self.0.clone()),
        }
    }

    fn is_valid_step(&mut self, op: &Op<T>, ret: &Ret<T>) -> bool {
        match (op, ret) {
            // Sets may be large, so they are compared without a copy.
            (Op::Read, Ret::Items(items)) => self.0 == *items,
            (Op::Read, _) => false,
            _ => self.invoke(op) == *ret,
        }
    }
}

impl<T: Value + Ord> Spec for Set<T> {
    fn describe(op: &Op<T>, ret: Option<&Ret<T>>) -> String {
        match (op, ret) {
            (Op::Add(element), None | Some(Ret::Done)) => format!("add {element}"),
            (Op::Remove(element), None | Some(Ret::Done)) => format!("remove {element}"),
            (Op::Contains(element), Some(Ret::Bool(found))) => {
                format!("contains {element} → {found}")
            }
            (Op::Contains(element), None) => format!("contains {element}"),
            (Op::Read, Some(Ret::Items(items))) => format!("read → {{{}}}", listed(items.iter())),
            (Op::Read, None) => "read".to_owned(),
            (_, Some(other)) => format!("{} → {other:?}", Self::describe(op, None)),
        }
    }

    fn describe_state(&self) -> String {
        format!("{{{}}}", listed(self.0.iter()))
    }

    fn heap_bytes(&self) -> u64 {
        // A B-tree node has room for eleven elements and is about two thirds full.
        (3 * self.0.len() * size_of::<T>() / 2) as u64
    }

    /// Tries the fast check for sets that only grow. `set::mixed` takes over if there are removes
    /// or answered `contains` calls, or if that check declines.
    fn specialised(
        &self,
        calls: &[Call<Self>],
        _certify: bool,
        budget: &mut Budget<'_>,
    ) -> Result<Finding, Halt> {
        budget.hold(set::BYTES_PER_CALL * calls.len() as u64)?;
        let mut adds = Vec::new();
        let mut reads = Vec::new();
        for (place, call) in calls.iter().enumerate() {
            budget.spend(1)?;
            let span = Span::new(place, call);
            match (&call.op, call.answer.as_ref().map(|answer| &answer.ret)) {
                (Op::Add(element), None | Some(Ret::Done)) => adds.push((span, element)),
                (Op::Read, Some(Ret::Items(items))) => reads.push((span, items)),
                // A read or `contains` of unknown outcome changes nothing.
                (Op::Read | Op::Contains(_), None) => {}
                (Op::Remove(_) | Op::Contains(_), _) => return set::mixed(self, calls, budget),
                _ => return Ok(Finding::Declined(MISMATCHED_RESULT)),
            }
        }

        match set(&self.0, adds, reads, budget)? {
            Finding::Declined(_) => set::mixed(self, calls, budget),
            found => Ok(found),
        }
    }
}
