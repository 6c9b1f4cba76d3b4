//! `seq-kv`: all requests have a total order that respects the order of each node's own requests.
//! Nothing more is guaranteed.
//!
//! For each request, the store first picks a random state among the last [`READABLE_STATES`] ones,
//! but none older than the last state that the node has used. If the request changes nothing in the
//! picked state (a read, a failed compare-and-set, or a write of the current value), it is answered
//! from that state. Otherwise it is executed on the newest state. A node is therefore sure to see
//! the newest state only after it has changed a value. A node that only reads may lag behind for
//! any length of time.

use super::request::{RandomBelow, Request, Store, StoreSize, entry_bytes, full_error};
use serde_json::Value;
use std::collections::{BTreeMap, VecDeque};

/// How many states can still be read, including the newest.
const READABLE_STATES: u64 = 32;

/// A store that keeps the changes of each key. States are numbered, starting with the empty one.
#[derive(Debug, Default)]
pub(super) struct Sequential {
    newest: u64,
    /// The versions of each key, oldest first: the state that introduced each value, and the value.
    values: BTreeMap<String, VecDeque<(u64, Value)>>,
    /// The newest state that each node has used.
    last_used: BTreeMap<String, u64>,
}

impl Sequential {
    fn oldest(&self) -> u64 {
        self.newest.saturating_sub(READABLE_STATES - 1)
    }

    fn at(&self, state: u64, key: &str) -> Option<&Value> {
        let changes = self.values.get(key)?;
        changes.iter().rev().find(|(since, _)| *since <= state).map(|(_, value)| value)
    }

    /// Writes a value. Returns `false` and changes nothing if the stores would exceed their size
    /// limit.
    fn put(&mut self, key: &str, value: Value, size: &mut StoreSize) -> bool {
        if !size.replace(0, entry_bytes(key, &value)) {
            return false;
        }
        self.newest += 1;
        let oldest = self.oldest();
        let changes = self.values.entry(key.to_owned()).or_default();
        changes.push_back((self.newest, value));
        // Discard the first version while its successor is already part of the oldest readable state.
        while changes.get(1).is_some_and(|(since, _)| *since <= oldest) {
            let discarded = changes.pop_front();
            size.replace_unlimited(discarded.map_or(0, |(_, value)| entry_bytes(key, &value)), 0);
        }
        true
    }
}

impl Store for Sequential {
    fn perform(
        &mut self,
        node: &str,
        request: &Request,
        draw: RandomBelow<'_>,
        size: &mut StoreSize,
    ) -> Value {
        if !self.last_used.contains_key(node) {
            // The record of a new node counts towards the size limit of the store.
            if !size.replace(0, entry_bytes(node, &Value::Null)) {
                return full_error();
            }
            self.last_used.insert(node.to_owned(), 0);
        }

        let oldest_allowed = self.last_used.get(node).copied().unwrap_or(0).max(self.oldest());
        let picked_state = oldest_allowed + draw(self.newest - oldest_allowed + 1);
        let held = self.at(picked_state, request.key());
        let effect = request.effect(held);
        let changes_value = effect.put.as_ref().is_some_and(|value| held != Some(value));
        if !changes_value {
            self.last_used.insert(node.to_owned(), picked_state);
            return effect.answer;
        }

        // An old state cannot change, so the request is executed again on the newest one.
        let held = self.at(self.newest, request.key());
        let effect = request.effect(held);
        if let Some(value) = effect.put.filter(|value| held != Some(value))
            && !self.put(request.key(), value, size)
        {
            return full_error();
        }
        self.last_used.insert(node.to_owned(), self.newest);
        effect.answer
    }
}
