//! Compares one restored state after the other with the history, across all keys.
//!
//! Two rules join the keys. One instant of the backup's interval must lie in a window of every key. And a transaction
//! that one key shows must not be missing from another.

use super::accesses::{Access, Accesses, shown};
use super::windows::{KeyEvidence, of_list, of_register};
use super::{Defect, Interval, Objection};
use history::Nanos;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// The latest restored state. Only the keys that change are examined again.
pub(super) struct Comparison<'a> {
    accesses: &'a Accesses<'a>,
    /// The restored text of each key that exists.
    texts: BTreeMap<String, String>,
    keys: BTreeMap<&'a str, KeyEvidence<'a>>,
    /// The keys whose current value has not passed the rules for values and transactions.
    pending: BTreeSet<&'a str>,
}

impl<'a> Comparison<'a> {
    pub(super) fn new(accesses: &'a Accesses<'a>) -> Self {
        let pending = accesses.by_key.keys().map(String::as_str).collect();
        Self { accesses, texts: BTreeMap::new(), keys: BTreeMap::new(), pending }
    }

    /// Judges the state that results from these changes. Keys that no operation names are ignored, because the user's
    /// own programs may write to the store too.
    ///
    /// `changes` holds the differences from the previous backup, with `None` for a deleted key. A changed key stays
    /// pending, and is examined again with each backup, until the transactions of all pending keys pass.
    pub(super) fn next(
        &mut self,
        changes: &BTreeMap<String, Option<String>>,
        interval: Interval,
    ) -> Result<(), Objection> {
        let accesses = self.accesses;
        for (key, text) in changes {
            if let Some((known_key, _)) = accesses.by_key.get_key_value(key) {
                self.pending.insert(known_key.as_str());
            }
            match text {
                Some(text) => self.texts.insert(key.clone(), text.clone()),
                None => self.texts.remove(key),
            };
        }

        for &key in &self.pending {
            let examine = if accesses.has_lists { of_list } else { of_register };
            let value = parse(self.texts.get(key), accesses.has_lists);
            self.keys.insert(key, examine(key, value, &accesses.by_key[key])?);
        }

        let instant = self.check_instant(interval);
        let transactions = self.pending.iter().try_for_each(|key| self.check_transactions(key));
        if transactions.is_ok() {
            self.pending.clear();
        }
        instant.and(transactions)
    }

    /// Moves an instant forward from the start of the interval, until it lies in a window of every key.
    ///
    /// A window is a period in which a key can have had its restored value. The check fails if a key has no window
    /// between the instant and the end of the interval.
    fn check_instant(&self, interval: Interval) -> Result<(), Objection> {
        let mut instant = interval.from;
        // The key and the operation that last moved `instant`.
        let mut moved_by = None;
        loop {
            let mut next_instant = instant;
            let mut next_moved_by = moved_by;
            for (&key, evidence) in &self.keys {
                let reachable = evidence.windows.iter().find(|window| window.until() >= instant);
                let Some(window) = reachable.filter(|window| window.from() <= interval.until)
                else {
                    return Err(self.without_window(key, instant, moved_by, interval));
                };
                if window.from() > next_instant {
                    next_instant = window.from();
                    next_moved_by = window.opener.map(|opener| (key, opener));
                }
            }

            // No key has moved the instant, so it lies in a window of every key.
            if next_instant == instant {
                return Ok(());
            }
            instant = next_instant;
            moved_by = next_moved_by;
        }
    }

    /// Describes a key that has no window between `instant` and the end of the interval. Its value is too old if some
    /// window closed before `instant`, and otherwise too new. `newest` is as in [`Self::too_old`].
    fn without_window(
        &self,
        key: &str,
        instant: Nanos,
        newest: Option<(&str, &Access<'_>)>,
        interval: Interval,
    ) -> Objection {
        let windows = &self.keys[key].windows;
        let closed = windows.iter().filter(|window| window.until() < instant);
        match closed.max_by_key(|window| window.until()) {
            Some(last_closed) => self.too_old(key, last_closed.closer, newest, interval),
            None => self.too_new(key, windows.first().and_then(|window| window.opener)),
        }
    }

    /// Checks that each transaction on `key` is restored atomically: if one of its keys shows it, no other may lack
    /// it.
    fn check_transactions(&self, key: &str) -> Result<(), Objection> {
        for access in &self.accesses.by_key[key] {
            if let Some(objection) = self.torn_transaction(access.operation.index) {
                return Err(objection);
            }
        }
        Ok(())
    }

    /// Returns an objection if one key shows the write of the transaction with this index, and another key lacks it.
    fn torn_transaction(&self, index: u64) -> Option<Objection> {
        let keys = self.accesses.transactions.get(&index)?;
        let key_without_write =
            keys.iter().find(|key| self.keys[key.as_str()].excluded.contains(&index))?;
        let (key_with_write, present) = keys.iter().find_map(|key| {
            let included = &self.keys[key.as_str()].included;
            let write = included.iter().find(|access| access.operation.index == index)?;
            Some((key, write))
        })?;

        let missing = self.accesses.find(key_without_write, index)?;
        let value = shown(&self.keys[key_without_write.as_str()].value);
        Some(Objection {
            defect: Defect::Torn,
            key: Some(key_without_write.clone()),
            claim: format!(
                "holds a transaction's write to key {key_with_write}, but key {key_without_write} from before it"
            ),
            reasons: vec![
                format!("Key {key_with_write} shows the {}.", present.describe()),
                format!(
                    "The same transaction has a {} on key {key_without_write}, but the backup holds the older {value}.",
                    missing.name()
                ),
            ],
        })
    }

    /// Describes a value that was gone before the backup began, or before the `newest` value of another key came.
    ///
    /// `closer` is the access after which `key` no longer had the value. `newest` holds the other key, and the access
    /// before which that key cannot have had its value.
    fn too_old(
        &self,
        key: &str,
        closer: Option<&Access<'_>>,
        newest: Option<(&str, &Access<'_>)>,
        interval: Interval,
    ) -> Objection {
        let value = shown(&self.keys[key].value);
        let closer_name = closer.map(Access::name).unwrap_or_default();
        let closer_text = closer.map(Access::describe).unwrap_or_default();
        let gone = match self.keys[key].value {
            Value::Null => format!("Key {key} existed after the {closer_text}."),
            _ => format!("Key {key} no longer held {value} after the {closer_text}."),
        };

        // The backup mixes two times if each value was possible, but the two never existed together.
        let was_gone_before_backup =
            closer.and_then(Access::acknowledged).is_some_and(|at| at < interval.from);
        if !was_gone_before_backup
            && let Some((other, opener)) = newest
            && other != key
        {
            let new = shown(&self.keys[other].value);
            let came = format!("Key {other} did not hold {new} before the {}.", opener.describe());
            let claim = format!(
                "holds {value} for key {key} and {new} for key {other}, which did not stand together"
            );
            return Objection {
                defect: Defect::Mixed,
                key: Some(key.to_owned()),
                claim,
                reasons: vec![gone, came],
            };
        }

        let claim = format!(
            "holds {value} for key {key}, although the {closer_name} had been acknowledged"
        );
        let reasons =
            vec![gone, format!("That was earlier, but the restored cluster holds {value}.")];
        Objection { defect: Defect::TooOld, key: Some(key.to_owned()), claim, reasons }
    }

    fn too_new(&self, key: &str, opener: Option<&Access<'_>>) -> Objection {
        let value = shown(&self.keys[key].value);
        let opener = opener.map(Access::describe).unwrap_or_default();
        Objection {
            defect: Defect::TooNew,
            key: Some(key.to_owned()),
            claim: format!("holds {value} for key {key}, which came only later"),
            reasons: vec![format!("Key {key} did not hold {value} before the {opener}.")],
        }
    }
}

/// Converts the text of a key to a value of the history. A list is stored with a comma before each element. Text that
/// no client can have written stays text.
fn parse(text: Option<&String>, is_list: bool) -> Value {
    let Some(text) = text else {
        return if is_list { Value::Array(Vec::new()) } else { Value::Null };
    };
    let json = if is_list { text.replacen(',', "[", 1) + "]" } else { text.clone() };
    let value = serde_json::from_str(&json).ok().filter(|value: &Value| !value.is_null());
    value.unwrap_or_else(|| Value::String(text.clone()))
}
