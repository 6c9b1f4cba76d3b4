//! The items that queues or sets are believed to hold, so that a generator can remove them all.
//!
//! Additions outnumber removals, so that a fault finds something to lose. A store would thus never be empty. The belief
//! only steers the generator, and no verdict depends on it.

use crate::{Completion, Invocation};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

pub(super) struct Stock {
    /// The function that adds its argument.
    pub(super) add: &'static str,
    /// The function that removes an item.
    pub(super) remove: &'static str,
    /// Whether a removal names its item. Otherwise it answers with the item, or with null.
    names_item: bool,
    /// The items of each key that has any.
    items: BTreeMap<String, Vec<Value>>,
    /// The keys that were read during this drain. Removing a named item would hide that it was lost, so a read comes first.
    pub(super) read: BTreeSet<String>,
}

impl Stock {
    pub(super) fn new(add: &'static str, remove: &'static str, names_item: bool) -> Self {
        Self { add, remove, names_item, items: BTreeMap::new(), read: BTreeSet::new() }
    }

    /// Returns the next step that empties `preferred`, or else any key, also a retired one. `None` if all are empty.
    pub(super) fn next_step(&self, preferred: &str) -> Option<Invocation> {
        let (key, items) = self.items.get_key_value(preferred).or(self.items.first_key_value())?;
        if self.names_item && !self.read.contains(key) {
            return Some(Invocation::on_key("read", key, Value::Null));
        }
        let value = if self.names_item { items.last()?.clone() } else { Value::Null };
        Some(Invocation::on_key(self.remove, key, value))
    }

    pub(super) fn complete(&mut self, invocation: &Invocation, completion: &Completion) {
        let key = invocation.key_text();
        // The cause may be a fault that has lost items since they were read.
        if !matches!(completion, Completion::Ok(_)) {
            self.read.clear();
        }

        if invocation.f == "read" && matches!(completion, Completion::Ok(_)) {
            self.read.insert(key.to_owned());
        } else if invocation.f == self.add && !matches!(completion, Completion::Fail { .. }) {
            self.items.entry(key.to_owned()).or_default().push(invocation.value.clone());
        } else if invocation.f == self.remove
            && let Some(items) = self.items.get_mut(key)
        {
            match completion {
                Completion::Fail { .. } => {}
                // Unknown outcomes must not pile up on a retired key, so the key is given up.
                Completion::Info { .. } => items.clear(),
                Completion::Ok(_) if self.names_item => {
                    items.retain(|item| *item != invocation.value);
                }
                Completion::Ok(Value::Null) => items.clear(),
                Completion::Ok(removed) => items.retain(|item| item != removed),
            }
            if items.is_empty() {
                self.items.remove(key);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::{Caller, Completion, Emphasis, Settings};
    use serde_json::{Value, json};
    use std::collections::BTreeMap;

    /// Returns how many items a correct store holds after a usual load, at the end of a drain, and after a further load.
    fn sizes(workload: &str) -> [usize; 3] {
        let settings = Settings { seed: 1, keys: 8, retire_operations: 300, retire_unknown: 9 };
        let mut generator = crate::by_name(workload).unwrap().generator(&settings).unwrap();
        let caller = Caller { worker: 0, reads_only: false };
        let mut store = BTreeMap::<String, Vec<Value>>::new();
        [Emphasis::Usual, Emphasis::Drain, Emphasis::Usual].map(|emphasis| {
            generator.emphasize(emphasis);
            for _ in 0..2000 {
                let invocation = generator.next(&caller);
                let items = store.entry(invocation.key.clone().unwrap()).or_default();
                let mut answer = invocation.value.clone();
                match invocation.f {
                    "add" | "enqueue" => items.insert(0, answer.clone()),
                    "remove" => items.retain(|item| *item != answer),
                    "dequeue" => answer = json!(items.pop()),
                    _ => {}
                }
                generator.complete(&caller, &invocation, &Completion::Ok(answer));
            }
            store.values().map(Vec::len).sum()
        })
    }

    #[test]
    fn a_set_is_read_before_its_elements_are_removed() {
        let mut stock = super::Stock::new("add", "remove", true);
        let mut step = crate::Invocation::on_key("add", "k1", json!(7));
        // After the add come a read and a remove. Then the set is empty.
        for expected in [Some("read"), Some("remove"), None] {
            stock.complete(&step, &Completion::Ok(json!(7)));
            let next = stock.next_step("k2");
            assert_eq!(next.as_ref().map(|next| next.f), expected);
            step = next.unwrap_or(step);
        }
    }

    #[test]
    fn a_set_is_read_again_after_an_operation_has_failed() {
        let mut stock = super::Stock::new("add", "remove", true);
        let step = |f| crate::Invocation::on_key(f, "k1", json!(7));
        stock.complete(&step("add"), &Completion::Ok(json!(7)));
        stock.complete(&step("read"), &Completion::Ok(json!([7])));
        stock.complete(&step("remove"), &Completion::Fail { error: "refused".into() });
        assert_eq!(stock.next_step("k1").map(|next| next.f), Some("read"));
    }

    #[test]
    fn a_drain_empties_all_queues_and_sets_and_they_fill_again() {
        for workload in ["queue", "set"] {
            let [full, drained, refilled] = sizes(workload);
            assert!(full > 100 && drained <= 1 && refilled > 100, "{workload}: {drained}");
        }
    }
}
