//! Finds the dequeue that took each item.
//!
//! This also finds violations that concern one item alone: an answer of the wrong kind, a dequeue
//! of an item that no call enqueued, two dequeues of one item, or a dequeue that ended before the
//! enqueue of its item started. Only the violation that was evident first is kept. Reading
//! continues after a violation, because a violation of another pattern may have been evident
//! earlier.

use super::{Contradiction, ItemSpans, QueueHistory, Span, UNENDED};
use crate::fast::INVALID_SPAN;
use crate::hash::hash_of;
use crate::specs::queue::{Op, Queue, Ret};
use crate::specs::register::Value;
use crate::{Budget, Call, Halt};
use hashbrown::HashTable;

/// The calls grouped by item, with the first violation found, or the reason to decline.
type ReadResult = Result<(QueueHistory, Option<Contradiction>), &'static str>;

/// Groups the calls by item. Declines drains, invalid spans and items that are enqueued twice.
pub(super) fn read<T: Value>(
    calls: &[Call<Queue<T>>],
    budget: &mut Budget<'_>,
) -> Result<ReadResult, Halt> {
    let mut reader = Reader::new(calls);
    // Dequeues seen before the enqueue of their item. They are looked up at the end. There are few
    // of them, because most dequeues start after the enqueue of their item.
    let mut early = Vec::new();
    for (place, call) in calls.iter().enumerate() {
        budget.spend(1)?;
        let Some(span) = span(place as u32, call) else {
            return Ok(Err(INVALID_SPAN));
        };

        match (&call.op, call.answer.as_ref().map(|answer| &answer.ret)) {
            (Op::Enqueue(item), ret) => {
                if !reader.add_enqueue(item, span) {
                    return Ok(Err("an item is enqueued more than once"));
                }
                // An answer of the wrong kind is illegal on its own.
                if ret.is_some_and(|ret| *ret != Ret::Done) {
                    reader.add_contradiction(span.end, vec![span.place]);
                }
            }
            (Op::Dequeue, None) => reader.history.unknown.push(span),
            (Op::Dequeue, Some(Ret::Item(None))) => reader.history.empty.push(span),
            (Op::Dequeue, Some(Ret::Done | Ret::Items(_))) => {
                reader.add_contradiction(span.end, vec![span.place]);
            }
            (Op::Drain, _) => return Ok(Err("the history contains a drain")),
            (Op::Dequeue, Some(Ret::Item(Some(item)))) => match reader.find(item) {
                Some(number) => reader.add_dequeue(number, span),
                None => early.push((item, span)),
            },
        }
    }

    for (item, span) in early {
        budget.spend(1)?;
        match reader.find(item) {
            Some(number) => reader.add_dequeue(number, span),
            None => reader.add_contradiction(span.end, vec![span.place]),
        }
    }
    reader.finish(budget).map(Ok)
}

/// Returns the span of a call. `None` if the span is invalid or cannot be told apart from that of a
/// call that never ended.
pub(super) fn span<T: Value>(place: u32, call: &Call<Queue<T>>) -> Option<Span> {
    let end = call.answer.as_ref().map_or(UNENDED, |answer| answer.end);
    let known = call.start < UNENDED && (call.answer.is_none() || end < UNENDED);
    (known && call.start <= end).then_some(Span { place, start: call.start, end })
}

struct Reader<'a, T: Value> {
    calls: &'a [Call<Queue<T>>],
    history: QueueHistory,
    /// The indices into `items`, hashed by item. The table holds only numbers, so most of it stays
    /// in the processor's cache. The hash is not collision-resistant: crafted items can make the
    /// check slow (it can still be stopped), but never wrong.
    numbers: HashTable<u32>,
    first_contradiction: Option<Contradiction>,
}

/// Returns the item of an enqueue.
fn item<T: Value>(calls: &[Call<Queue<T>>], enqueue: Span) -> Option<&T> {
    match &calls[enqueue.place as usize].op {
        Op::Enqueue(item) => Some(item),
        Op::Dequeue | Op::Drain => None,
    }
}

impl<'a, T: Value> Reader<'a, T> {
    fn new(calls: &'a [Call<Queue<T>>]) -> Self {
        let numbers = HashTable::with_capacity(calls.len() / 2);
        Self { calls, history: QueueHistory::default(), numbers, first_contradiction: None }
    }

    fn find(&self, wanted: &T) -> Option<usize> {
        let is = |number: &u32| {
            item(self.calls, self.history.items[*number as usize].enqueue) == Some(wanted)
        };
        self.numbers.find(hash_of(wanted), is).map(|number| *number as usize)
    }

    /// Records an enqueue. Returns false if the item was enqueued before.
    fn add_enqueue(&mut self, new: &T, enqueue: Span) -> bool {
        if self.find(new).is_some() {
            return false;
        }
        let Self { calls, history: QueueHistory { items, .. }, numbers, .. } = self;
        let number = items.len() as u32;
        items.push(ItemSpans { enqueue, dequeue: None });
        // The table stores only numbers. When it grows, it calls this closure to hash their items
        // again.
        let hash = |number: &u32| item(calls, items[*number as usize].enqueue).map_or(0, hash_of);
        numbers.insert_unique(hash_of(new), number, hash);
        true
    }

    fn add_contradiction(&mut self, end: u64, calls: Vec<u32>) {
        if self.first_contradiction.as_ref().is_none_or(|first| end < first.end) {
            self.first_contradiction = Some(Contradiction { end, calls });
        }
    }

    /// Records the dequeue of an item, and a contradiction if the item was taken twice, or before
    /// its enqueue started.
    fn add_dequeue(&mut self, item: usize, dequeue: Span) {
        let ItemSpans { enqueue, dequeue: other } = self.history.items[item];
        if let Some(other) = other {
            let calls = vec![enqueue.place, other.place, dequeue.place];
            return self.add_contradiction(other.end.max(dequeue.end), calls);
        }
        self.history.items[item].dequeue = Some(dequeue);
        if dequeue.end < enqueue.start {
            self.add_contradiction(dequeue.end, vec![enqueue.place, dequeue.place]);
        }
    }

    /// Removes the enqueues that need not have happened, and sorts the rest.
    fn finish(
        mut self,
        budget: &mut Budget<'_>,
    ) -> Result<(QueueHistory, Option<Contradiction>), Halt> {
        // Free the table, which is no longer needed.
        self.numbers = HashTable::new();
        let items = &mut self.history.items;
        items.retain(|item| item.dequeue.is_some() || item.enqueue.end < UNENDED);
        let mut by_end: Vec<u32> = (0..items.len() as u32).collect();
        budget.spend(by_end.len() as u64)?;
        by_end.sort_by_key(|item| items[*item as usize].enqueue.end);
        self.history.by_end = by_end;
        Ok((self.history, self.first_contradiction))
    }
}
