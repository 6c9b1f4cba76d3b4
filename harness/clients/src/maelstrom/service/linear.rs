//! `lin-kv`: a single copy of the data, which executes requests in arrival order.

use super::request::{RandomBelow, Request, Store, StoreSize, entry_bytes, full_error};
use serde_json::Value;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct Linear {
    values: BTreeMap<String, Value>,
}

impl Store for Linear {
    fn perform(
        &mut self,
        _: &str,
        request: &Request,
        _: RandomBelow<'_>,
        size: &mut StoreSize,
    ) -> Value {
        let held = self.values.get(request.key());
        let effect = request.effect(held);
        if let Some(value) = effect.put {
            let old_bytes = held.map_or(0, |held| entry_bytes(request.key(), held));
            if !size.replace(old_bytes, entry_bytes(request.key(), &value)) {
                return full_error();
            }
            self.values.insert(request.key().to_owned(), value);
        }
        effect.answer
    }
}
