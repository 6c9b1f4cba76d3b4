//! Interns the keys and values of a history as ids for the checker.

use crate::Datum;
use checker::transactions::{KeyId, ValueId};
use std::collections::HashMap;
use std::sync::Arc;

/// The first id for values other than small non-negative integers.
const FIRST_NAMED: ValueId = 1 << 31;

/// A string interner with ids counted from 0.
#[derive(Debug, Default)]
struct Texts {
    numbers: HashMap<Arc<str>, u32>,
    texts: Vec<Arc<str>>,
}

impl Texts {
    fn number(&mut self, text: &str) -> u32 {
        if let Some(number) = self.numbers.get(text) {
            return *number;
        }
        let number = self.texts.len() as u32;
        let text = Arc::<str>::from(text);
        self.numbers.insert(Arc::clone(&text), number);
        self.texts.push(text);
        number
    }

    fn text(&self, number: u32) -> &str {
        self.texts.get(number as usize).map_or("", |text| text)
    }
}

/// The keys and values of a history.
///
/// Small non-negative integers are their own ids: most clients write increasing numbers, and the
/// checker is fastest if a key's ids are close together. All other values are numbered in order of
/// appearance.
#[derive(Debug, Default)]
pub(super) struct Names {
    keys: Texts,
    values: Texts,
}

impl Names {
    /// Returns the id of a key.
    pub(super) fn key(&mut self, key: &str) -> KeyId {
        self.keys.number(key)
    }

    /// Returns the id of a value.
    pub(super) fn value(&mut self, value: &Datum) -> ValueId {
        match value {
            Datum::Integer(number) if (0..i64::from(FIRST_NAMED)).contains(number) => {
                *number as ValueId
            }
            Datum::Integer(number) => FIRST_NAMED + self.values.number(&number.to_string()),
            Datum::Text(text) => FIRST_NAMED + self.values.number(text),
        }
    }

    /// Returns whether the history has a key with this text.
    pub(super) fn has_key(&self, key: &str) -> bool {
        self.keys.numbers.contains_key(key)
    }

    /// Returns the text of a key.
    pub(super) fn key_text(&self, key: KeyId) -> &str {
        self.keys.text(key)
    }

    /// Returns the text of a value.
    pub(super) fn value_text(&self, value: ValueId) -> String {
        match value.checked_sub(FIRST_NAMED) {
            Some(number) => self.values.text(number).to_owned(),
            None => value.to_string(),
        }
    }
}
