//! Edits a log as if a broken rule were allowed, so that the other rules report only what it does not explain.
//!
//! An offset is always removed from all sends and polls. That keeps a legal log legal, because offsets may have gaps.

use super::decode::{LogOperations, Placement};
use std::collections::{HashMap, HashSet};
use std::hash::Hash;

impl<'a> LogOperations<'a> {
    /// Allows polls to return messages in any order, and again.
    pub(super) fn allow_disorder(&mut self) {
        for poll in &mut self.polls {
            poll.messages.retain(|placement| placement.offset >= poll.from);
            poll.messages.sort_by_key(|placement| placement.offset);
            poll.messages.dedup_by_key(|placement| placement.offset);
        }
    }

    /// Allows the log to lose its end. The offsets are then given out again, and a message may never be polled.
    pub(super) fn allow_truncation(&mut self) {
        let mut lost =
            self.ambiguous(|placement| placement.offset, |placement| placement.message.clone());
        let polled = HashSet::<i64>::from_iter(self.polled().map(|placement| placement.offset));
        let acknowledged = self.acknowledged.iter().map(|placement| placement.offset);
        lost.extend(acknowledged.filter(|offset| !polled.contains(offset)));
        self.remove(&lost);
    }

    /// Allows a message to have several offsets. It keeps the first at which it was polled.
    pub(super) fn allow_duplicates(&mut self) {
        let mut copies =
            self.ambiguous(|placement| placement.message.clone(), |placement| placement.offset);
        let mut seen = HashSet::new();
        for first in self.polled().filter(|placement| seen.insert(&placement.message)) {
            copies.remove(&first.offset);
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
