//! Describes the transactions of a proof by the parts that matter to it.

use super::super::decode::{self, Access, Transaction, full_key};
use crate::Datum;
use checker::transactions::{DataType, TxnId};
use history::Operation;

/// A transaction whose description is at most this long is shown whole.
const WHOLE_LIMIT: usize = 60;
/// A list with at most this many elements is shown whole.
const SHORT_LIST: usize = 4;
/// How many elements are shown at the end of a longer list.
const LAST_ELEMENTS: usize = 2;
/// The maximum number of steps that are shown only because of their keys.
const STEPS_LIMIT: usize = 5;

/// What matters in the transactions of a proof. Keys and values are given by their texts.
#[derive(Default)]
pub(in crate::builtin::transactions) struct Focus {
    pub(in crate::builtin::transactions) keys: Vec<String>,
    /// The values that the proof names, each with its key.
    pub(in crate::builtin::transactions) values: Vec<(String, String)>,
    pub(in crate::builtin::transactions) wrong: Vec<WrongRead>,
}

/// A read to mark.
pub(in crate::builtin::transactions) struct WrongRead {
    /// `None` stands for every transaction that has such a read.
    pub(in crate::builtin::transactions) txn: Option<TxnId>,
    pub(in crate::builtin::transactions) key: String,
    pub(in crate::builtin::transactions) which: Which,
}

/// Chooses among the reads of one key in a transaction.
pub(in crate::builtin::transactions) enum Which {
    /// The shortest read that has this value.
    With(String),
    /// The first of the reads that agree best with these values.
    First(Vec<String>),
    /// The last of the reads that agree best with these values.
    Last(Vec<String>),
}

impl Which {
    /// Returns the place of the chosen read. `reads` has the place of each read in its transaction, and its values.
    fn choose(&self, reads: &[(usize, Vec<String>)]) -> Option<usize> {
        let agreement =
            |read: &[String], wanted: &[String]| (read == wanted, read.starts_with(wanted));
        let reads = reads.iter();
        let chosen = match self {
            Self::With(value) => {
                reads.filter(|(_, read)| read.contains(value)).min_by_key(|(_, read)| read.len())
            }
            // `max_by_key` returns the last of equal elements.
            Self::First(wanted) => reads.rev().max_by_key(|(_, read)| agreement(read, wanted)),
            Self::Last(wanted) => reads.max_by_key(|(_, read)| agreement(read, wanted)),
        };
        chosen.map(|(place, _)| *place)
    }
}

impl Focus {
    /// Describes a transaction, such as `…, »read key x → […, 7, 8]«`. Also returns whether a read is marked.
    pub(in crate::builtin::transactions) fn describe(
        &self,
        data_type: DataType,
        txn: TxnId,
        operation: &Operation,
    ) -> (String, bool) {
        let Ok(Transaction { accesses, impossible: None, .. }) =
            decode::transaction(data_type, operation)
        else {
            return (decode::describe(data_type, operation), false);
        };

        let outer = operation.key.as_deref();
        let keys: Vec<String> =
            accesses.iter().map(|(key, _)| full_key(outer, key).into()).collect();
        let steps: Vec<(&str, &Access)> =
            keys.iter().zip(&accesses).map(|(key, (_, access))| (key.as_str(), access)).collect();

        let marked = self.marked(txn, &steps);
        let mut texts = Vec::new();
        for (place, (key, access)) in steps.iter().enumerate() {
            let text = decode::step(data_type, key, access, &|items| self.listed(key, items));
            texts.push(if marked.contains(&place) { format!("»{text}«") } else { text });
        }

        if texts.join(", ").chars().count() > WHOLE_LIMIT {
            elide_steps(&mut texts, &self.shown(&steps, &marked));
        }
        (texts.join(", "), !marked.is_empty())
    }

    /// Returns the places of the wrong reads of a transaction.
    fn marked(&self, txn: TxnId, steps: &[(&str, &Access)]) -> Vec<usize> {
        let place_of = |wrong: &WrongRead| {
            let reads = steps.iter().enumerate().filter_map(|(place, step)| match step {
                (key, Access::Read(Some(items))) if *key == wrong.key => {
                    Some((place, items.iter().map(Datum::to_string).collect()))
                }
                _ => None,
            });
            wrong.which.choose(&reads.collect::<Vec<_>>())
        };
        let own = self.wrong.iter().filter(|wrong| wrong.txn.is_none_or(|other| other == txn));
        own.filter_map(place_of).collect()
    }

    /// Returns the places of the steps to show of a long transaction: the marked reads, the writes that the proof
    /// names, and the first steps on its keys.
    fn shown(&self, steps: &[(&str, &Access)], marked: &[usize]) -> Vec<usize> {
        let places = 0..steps.len();
        let on_keys =
            places.clone().filter(|place| self.keys.iter().any(|key| key == steps[*place].0));
        let named = places.clone().filter(|place| match steps[*place] {
            (key, Access::Write(value)) => self.names(key, value),
            _ => false,
        });
        let shown: Vec<usize> =
            on_keys.take(STEPS_LIMIT).chain(named).chain(marked.iter().copied()).collect();
        if shown.is_empty() { places.take(STEPS_LIMIT).collect() } else { shown }
    }

    fn names(&self, key: &str, value: &Datum) -> bool {
        let mut values = self.values.iter().filter(|(other, _)| other == key);
        values.any(|(_, named)| *named == value.to_string())
    }

    /// Shortens a list to its end, and to the elements that the proof names with those before them.
    fn listed(&self, key: &str, items: &[Datum]) -> String {
        let is_named = |place: usize| items.get(place).is_some_and(|item| self.names(key, item));
        let is_shown = |place: usize| {
            items.len() <= SHORT_LIST
                || place + LAST_ELEMENTS >= items.len()
                || is_named(place)
                || is_named(place + 1)
        };
        let mut texts = Vec::new();
        for (place, item) in items.iter().enumerate() {
            if is_shown(place) {
                texts.push(item.to_string());
            } else if place == 0 || is_shown(place - 1) {
                // A run of hidden elements gets one ellipsis, at its start.
                texts.push("…".to_owned());
            }
        }
        texts.join(", ")
    }
}

/// Keeps the texts at the places `shown`, and replaces each run of other texts with a single `…`.
fn elide_steps(texts: &mut Vec<String>, shown: &[usize]) {
    for (place, text) in texts.iter_mut().enumerate() {
        if !shown.contains(&place) {
            "…".clone_into(text);
        }
    }
    texts.dedup_by(|a, b| a == "…" && b == "…");
}
