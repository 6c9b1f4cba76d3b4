//! A list with appends, and transactions on many such lists.
//!
//! A read shows the whole list, and therefore the order of the appends. That is enough to check the
//! history of a list without a search, however long it is (`fast/list.rs`).
//!
//! A [`List`] is one list. For one list per key, use [`Keyed`](super::keyed::Keyed).
//! [`Transactions`] read and append to several lists at once, and are checked for strict
//! serializability: each transaction takes effect as a whole, at one moment between its start and
//! its end. If every transaction names only one key, the history is split by key. If every
//! transaction then has a single operation, it is checked like the history of a [`List`]. All other
//! histories are checked by the general search.

use super::register::Value;
use super::text::listed;
use crate::fast::MISMATCHED_RESULT;
use crate::fast::layers::Span;
use crate::fast::list::{self, list};
use crate::{Budget, Call, Finding, Halt, Spec};
use stateright::semantics::SequentialSpec;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The elements of the list.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct List<T>(pub Vec<T>);

/// An operation on a list.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Op<T> {
    /// Appends this element.
    Append(T),
    /// Reads all elements.
    Read,
}

/// An answer of a list.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Ret<T> {
    /// The answer to an append.
    Done,
    /// The answer to a read: all elements, oldest first.
    Items(Vec<T>),
}

impl<T: Value> SequentialSpec for List<T> {
    type Op = Op<T>;
    type Ret = Ret<T>;

    fn invoke(&mut self, op: &Op<T>) -> Ret<T> {
        match op {
            Op::Append(element) => {
                self.0.push(element.clone());
                Ret::Done
            }
            Op::Read => Ret::Items(self.0.clone()),
        }
    }

    fn is_valid_step(&mut self, op: &Op<T>, ret: &Ret<T>) -> bool {
        match (op, ret) {
            // Lists may be long, so they are compared without a copy.
            (Op::Read, Ret::Items(items)) => self.0 == *items,
            (Op::Read, _) => false,
            (Op::Append(_), _) => self.invoke(op) == *ret,
        }
    }
}

impl<T: Value + Ord> Spec for List<T> {
    fn describe(op: &Op<T>, ret: Option<&Ret<T>>) -> String {
        match (op, ret) {
            (Op::Append(element), None | Some(Ret::Done)) => format!("append {element}"),
            (Op::Read, Some(Ret::Items(items))) => format!("read → [{}]", listed(items.iter())),
            (Op::Read, None) => "read".to_owned(),
            (_, Some(other)) => format!("{} → {other:?}", Self::describe(op, None)),
        }
    }

    fn describe_state(&self) -> String {
        format!("[{}]", listed(self.0.iter()))
    }

    fn heap_bytes(&self) -> u64 {
        size_of_val(self.0.as_slice()) as u64
    }

    fn specialised(
        &self,
        calls: &[Call<Self>],
        _certify: bool,
        budget: &mut Budget<'_>,
    ) -> Result<Finding, Halt> {
        budget.hold(list::BYTES_PER_CALL * calls.len() as u64)?;
        let mut appends = Vec::new();
        let mut reads = Vec::new();
        for (place, call) in calls.iter().enumerate() {
            budget.spend(1)?;
            let span = Span::new(place, call);
            match (&call.op, call.answer.as_ref().map(|answer| &answer.ret)) {
                (Op::Append(element), None | Some(Ret::Done)) => appends.push((span, element)),
                (Op::Read, Some(Ret::Items(items))) => reads.push((span, items.as_slice())),
                // A read of unknown outcome changes nothing.
                (Op::Read, None) => {}
                _ => return Ok(Finding::Declined(MISMATCHED_RESULT)),
            }
        }
        list(&self.0, appends, reads, budget)
    }
}

/// The elements of each list, by key. Empty lists have no entry.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Transactions<T>(pub BTreeMap<Arc<str>, Vec<T>>);

/// One operation of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Micro<T> {
    /// Reads the list of this key.
    Read(Arc<str>),
    /// Appends this element to the list of this key.
    Append(Arc<str>, T),
}

impl<T> Micro<T> {
    fn key(&self) -> &Arc<str> {
        match self {
            Self::Read(key) | Self::Append(key, _) => key,
        }
    }
}

/// The answers to the reads of a transaction, in order.
pub type Reads<T> = Vec<Vec<T>>;

impl<T> Transactions<T> {
    fn list(&self, key: &str) -> &[T] {
        self.0.get(key).map_or(&[], Vec::as_slice)
    }
}

impl<T: Value> SequentialSpec for Transactions<T> {
    type Op = Vec<Micro<T>>;
    type Ret = Reads<T>;

    fn invoke(&mut self, op: &Vec<Micro<T>>) -> Reads<T> {
        let mut reads = Vec::new();
        for micro in op {
            match micro {
                Micro::Read(key) => reads.push(self.list(key).to_vec()),
                Micro::Append(key, element) => {
                    self.0.entry(key.clone()).or_default().push(element.clone());
                }
            }
        }
        reads
    }
}

impl<T: Value + Ord> Spec for Transactions<T> {
    /// Returns the key of a transaction that uses only one. If any transaction uses several keys,
    /// or none, the history is not split and is checked as a whole.
    fn key(op: &Vec<Micro<T>>) -> Option<String> {
        let key = op.first()?.key();
        op.iter().all(|micro| micro.key() == key).then(|| key.to_string())
    }

    fn describe(op: &Vec<Micro<T>>, ret: Option<&Reads<T>>) -> String {
        let mut reads = ret.into_iter().flatten();
        let words = op.iter().map(|micro| match micro {
            Micro::Append(key, element) => format!("append {element} to {key}"),
            Micro::Read(key) => match reads.next() {
                Some(items) => format!("read {key} → [{}]", listed(items.iter())),
                None => format!("read {key}"),
            },
        });
        words.collect::<Vec<String>>().join(", ")
    }

    fn describe_state(&self) -> String {
        let list = |(key, items): (&Arc<str>, &Vec<T>)| format!("{key} [{}]", listed(items.iter()));
        match self.0.is_empty() {
            true => "all empty".to_owned(),
            false => self.0.iter().map(list).collect::<Vec<String>>().join(", "),
        }
    }

    fn heap_bytes(&self) -> u64 {
        let list = |items: &Vec<T>| size_of_val(items.as_slice()) + 2 * size_of_val(items);
        self.0.values().map(list).sum::<usize>() as u64
    }

    fn specialised(
        &self,
        calls: &[Call<Self>],
        _certify: bool,
        budget: &mut Budget<'_>,
    ) -> Result<Finding, Halt> {
        let Some(key) = calls.first().and_then(|call| call.op.first()).map(Micro::key) else {
            return Ok(Finding::Declined("a transaction is empty"));
        };

        budget.hold(list::BYTES_PER_CALL * calls.len() as u64)?;
        let mut appends = Vec::new();
        let mut reads = Vec::new();
        for (place, call) in calls.iter().enumerate() {
            budget.spend(1)?;
            let [micro] = call.op.as_slice() else {
                return Ok(Finding::Declined(
                    "a transaction does not have exactly one read or append",
                ));
            };
            if micro.key() != key {
                return Ok(Finding::Declined("the transactions access more than one key"));
            }

            let span = Span::new(place, call);
            let ret = call.answer.as_ref().map(|answer| answer.ret.as_slice());
            match (micro, ret) {
                (Micro::Append(_, element), None | Some([])) => appends.push((span, element)),
                (Micro::Read(_), Some([items])) => reads.push((span, items.as_slice())),
                // A read of unknown outcome changes nothing.
                (Micro::Read(_), None) => {}
                _ => return Ok(Finding::Declined(MISMATCHED_RESULT)),
            }
        }

        list(self.list(key), appends, reads, budget)
    }
}
