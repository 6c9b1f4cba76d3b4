//! Edits a log as if a broken rule were allowed, so that the other rules report only what it does not explain.
//!
//! An offset is always removed from all sends and polls. That keeps a legal log legal, because offsets may have gaps.

use super::decode::{LogOperations, Placement, Poll};
use super::steps::is_transaction;
use crate::decode::answer;
use std::collections::{HashMap, HashSet};
use std::hash::Hash;

impl<'a> LogOperations<'a> {
    /// Allows polls to return the messages of transactions that may not have committed, or to leave them out.
    pub(super) fn allow_uncommitted(&mut self) {
        let uncommitted = self.polled().filter(|placement| {
            let send = self.sends.get(&placement.message);
            send.is_some_and(|send| is_transaction(send) && answer(send).is_none())
        });
        self.remove(&uncommitted.map(|placement| placement.offset).collect());
    }

    /// Allows a poll to go back. It may then be anywhere, so each of its messages counts as a poll of its own.
    pub(super) fn allow_disorder(&mut self) {
        let goes_back = |poll: &mut Poll<'_>| {
            poll.messages.iter().any(|placement| placement.offset < poll.from)
                || !poll.messages.is_sorted_by(|earlier, later| earlier.offset < later.offset)
        };
        let disordered = Vec::from_iter(self.polls.extract_if(.., goes_back));
        for placement in disordered.into_iter().flat_map(|poll| poll.messages) {
            self.polls.push(Poll {
                from: placement.offset,
                after: None,
                messages: vec![placement],
            });
        }
    }

    /// Allows the log to lose its end. The offsets are then given out again, and a message may never be polled.
    pub(super) fn allow_truncation(&mut self) {
        let mut lost =
            self.ambiguous(|placement| placement.offset, |placement| placement.message.clone());
        let polled = HashSet::<i64>::from_iter(self.polled().map(|placement| placement.offset));
        // Unless this log is seen to be truncated, only what follows its last polled message can be lost.
        let kept_until = polled.iter().copied().max().filter(|_| lost.is_empty());
        let acknowledged = self.acknowledged.iter().map(|placement| placement.offset);
        lost.extend(acknowledged.filter(|offset| {
            !polled.contains(offset) && kept_until.is_none_or(|last| *offset > last)
        }));
        self.remove(&lost);
    }

    /// Allows a message to have several offsets. If one poll shows it twice, it has not moved, and keeps the first.
    pub(super) fn allow_duplicates(&mut self) {
        let mut copies =
            self.ambiguous(|placement| placement.message.clone(), |placement| placement.offset);
        for poll in &self.polls {
            let mut offsets = HashMap::new();
            for Placement { message, offset, .. } in &poll.messages {
                let first = *offsets.entry(message).or_insert(*offset);
                if first != *offset {
                    copies.remove(&first);
                }
            }
        }
        self.remove(&copies);
    }

    pub(super) fn remove(&mut self, offsets: &HashSet<i64>) {
        let polled = self.polls.iter_mut().map(|poll| &mut poll.messages);
        for placements in polled.chain([&mut self.acknowledged]) {
            placements.retain(|placement| !offsets.contains(&placement.offset));
        }
    }

    pub(super) fn polled(&self) -> impl Iterator<Item = &Placement<'a>> {
        self.polls.iter().flat_map(|poll| &poll.messages)
    }

    /// Returns the offsets of the placements that have the same `key` as another, but not the same `value`.
    fn ambiguous<K: Eq + Hash, V: Eq + Hash>(
        &self,
        key: fn(&Placement<'_>) -> K,
        value: fn(&Placement<'_>) -> V,
    ) -> HashSet<i64> {
        let all = || self.acknowledged.iter().chain(self.polled());
        let mut values: HashMap<K, HashSet<V>> = HashMap::new();
        for placement in all() {
            values.entry(key(placement)).or_default().insert(value(placement));
        }
        let ambiguous = all().filter(|placement| values[&key(placement)].len() > 1);
        ambiguous.map(|placement| placement.offset).collect()
    }
}
