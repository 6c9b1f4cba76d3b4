//! A work queue: each enqueued item comes out at most once, in any order.
//!
//! This is all that message brokers such as RabbitMQ promise. A dequeue may answer null although
//! there are items: a replica may not have seen them yet, or another consumer may hold them for a
//! while. So null is always a legal answer and changes nothing.
//!
//! A drain may miss items that are temporarily invisible. Only a drain that is the last operation
//! of a history proves that an item was lost: see [`Op::LastDrain`].
//!
//! A dequeue of unknown outcome may have taken any one item, and a drain of unknown outcome any
//! number of items. The state records only that there were such calls, not which items they took,
//! because only a last drain depends on that.

use super::register::Value;
use super::text::listed;
use crate::fast::unordered_queue::unordered_queue;
use crate::{Budget, Call, Finding, Halt, Postcondition, Precondition, Shape, Spec};
use stateright::semantics::SequentialSpec;
use std::collections::BTreeMap;

/// The items in the queue, and the calls of unknown outcome that may have taken some of them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct UnorderedQueue<T: Ord> {
    /// The number of copies of each item in the queue. Never 0.
    items: BTreeMap<T, u32>,
    /// The number of dequeues of unknown outcome. Each may have taken one of the items.
    unknown_dequeues: u32,
    /// Whether a drain of unknown outcome may have taken any of the items.
    unknown_drain: bool,
}

/// An operation on a work queue.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Op<T> {
    /// Adds this item.
    Enqueue(T),
    /// Takes one item.
    Dequeue,
    /// Takes the items that are visible.
    Drain,
    /// Takes the remaining items after all other calls have ended. An item that this drain does not
    /// find is lost, unless a call of unknown outcome took it.
    LastDrain,
}

/// An answer of a work queue.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Ret<T> {
    /// The answer to an enqueue.
    Done,
    /// The answer to a dequeue: the item it took, or `None` if it found none.
    Item(Option<T>),
    /// The answer to a drain: the items it took.
    Items(Vec<T>),
}

impl<T: Value + Ord> UnorderedQueue<T> {
    /// Creates a queue with these items.
    pub fn new(items: impl IntoIterator<Item = T>) -> Self {
        let mut queue = Self { items: BTreeMap::new(), unknown_dequeues: 0, unknown_drain: false };
        for item in items {
            queue.put(item);
        }
        queue
    }

    /// Returns the items. An item that is in the queue twice is returned twice.
    pub(crate) fn items(&self) -> impl Iterator<Item = &T> {
        self.items.iter().flat_map(|(item, count)| (0..*count).map(move |_| item))
    }

    fn put(&mut self, item: T) {
        *self.items.entry(item).or_default() += 1;
    }

    /// Removes an item. Returns false if it is not in the queue.
    fn take(&mut self, item: &T) -> bool {
        match self.items.get_mut(item) {
            None => return false,
            Some(1) => drop(self.items.remove(item)),
            Some(count) => *count -= 1,
        }
        true
    }

    /// Returns whether calls of unknown outcome can have taken all remaining items. If so, removes
    /// these items.
    fn explain_rest(&mut self) -> bool {
        let rest: u32 = self.items.values().sum();
        if !self.unknown_drain {
            let Some(unused) = self.unknown_dequeues.checked_sub(rest) else { return false };
            self.unknown_dequeues = unused;
        }
        self.items.clear();
        true
    }
}

impl<T: Value + Ord> SequentialSpec for UnorderedQueue<T> {
    type Op = Op<T>;
    type Ret = Ret<T>;

    /// Applies a call of unknown outcome. The returned answer is one of several legal ones.
    fn invoke(&mut self, op: &Op<T>) -> Ret<T> {
        match op {
            Op::Enqueue(item) => {
                self.put(item.clone());
                Ret::Done
            }
            Op::Dequeue => {
                // Any item may have been taken, or none. So all stay, and a final drain may miss one more.
                self.unknown_dequeues += 1;
                Ret::Item(self.items.keys().next().cloned())
            }
            Op::Drain | Op::LastDrain => {
                self.unknown_drain = true;
                Ret::Items(self.items().cloned().collect())
            }
        }
    }

    fn is_valid_step(&mut self, op: &Op<T>, ret: &Ret<T>) -> bool {
        match (op, ret) {
            (Op::Enqueue(item), Ret::Done) => {
                self.put(item.clone());
                true
            }
            (Op::Dequeue, Ret::Item(item)) => item.as_ref().is_none_or(|item| self.take(item)),
            (Op::Drain, Ret::Items(items)) => items.iter().all(|item| self.take(item)),
            (Op::LastDrain, Ret::Items(items)) => {
                // Calls of unknown outcome must account for every item that is left.
                items.iter().all(|item| self.take(item)) && self.explain_rest()
            }
            _ => false,
        }
    }
}

impl<T: Value + Ord> Spec for UnorderedQueue<T> {
    fn heap_bytes(&self) -> u64 {
        // A B-tree node has room for eleven items and is about two thirds full.
        (3 * self.items.len() * size_of::<(T, u32)>() / 2) as u64
    }

    fn describe(op: &Op<T>, ret: Option<&Ret<T>>) -> String {
        let asked = match op {
            Op::Enqueue(item) => &format!("enqueue {item}"),
            Op::Dequeue => "dequeue",
            Op::Drain => "drain",
            Op::LastDrain => "last drain",
        };
        match ret {
            Some(Ret::Item(Some(item))) => format!("{asked} → {item}"),
            Some(Ret::Item(None)) => format!("{asked} → null"),
            Some(Ret::Items(items)) => format!("{asked} → [{}]", listed(items.iter())),
            Some(Ret::Done) | None => asked.to_owned(),
        }
    }

    fn describe_state(&self) -> String {
        let items: Vec<&T> = self.items().collect();
        let items = format!("{{{}}}", listed(items.iter()));
        match (self.unknown_drain, self.unknown_dequeues) {
            (false, 0) => items,
            (false, count) => format!("{items}, of which {count} may have been taken"),
            (true, _) => format!("{items}, of which any may have been taken"),
        }
    }

    fn shape(op: &Op<T>, ret: Option<&Ret<T>>) -> Shape<Self> {
        let (needs, leaves) = match (op, ret) {
            (Op::Enqueue(_), None | Some(Ret::Done)) => {
                (Precondition::Nothing, Postcondition::Unclear)
            }
            (Op::Dequeue, Some(Ret::Item(None))) => {
                (Precondition::Nothing, Postcondition::Unchanged)
            }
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
        // Calls of unknown outcome before the history could have taken some of the initial items.
        if self.unknown_drain || self.unknown_dequeues > 0 {
            return Ok(Finding::Declined(
                "a dequeue or drain of unknown outcome precedes this part of the history",
            ));
        }
        unordered_queue(self, calls, certify, budget)
    }
}
