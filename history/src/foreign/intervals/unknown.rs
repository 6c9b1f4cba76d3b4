//! The fields whose names mean nothing. A file is refused if one of them could hold what the verdict needs.

use super::status::Status;
use crate::Name;
use crate::foreign::scalar::{listed, shortened};
use serde_json::Value;
use std::collections::{BTreeMap, HashSet};

/// How many distinct values of a field are remembered.
const REMEMBERED_VALUES: usize = 10_000;
/// How many distinct values a field that is never empty may have, and still be taken for an outcome.
const MOST_OUTCOMES: usize = 16;

/// What a history lacks.
pub(super) struct Gaps {
    pub(super) key: bool,
    pub(super) outcome: bool,
    /// Whether there are reads, and none has an answer.
    pub(super) answers: bool,
    /// Whether no field is known to be for answers alone.
    pub(super) output_field: bool,
    /// Whether a user's model may need any field as an argument.
    pub(super) arguments: bool,
}

#[derive(Default)]
pub(super) struct UnknownFields(BTreeMap<Name, Values>);

/// The values of one field.
#[derive(Default)]
struct Values {
    /// In how many records the field is not empty.
    count: usize,
    distinct: HashSet<Value>,
    has_repeats: bool,
    /// Whether a value is a word such as `aborted`.
    has_bad_outcome: bool,
}

impl UnknownFields {
    pub(super) fn add(&mut self, name: Name, value: Value) {
        let values = self.0.entry(name).or_default();
        if value.is_null() || value == "" {
            return;
        }
        values.count += 1;
        // Two values are all that a truth value can have, so it is no identifier.
        values.has_repeats |= value.is_boolean() || value == "true" || value == "false";
        if values.distinct.contains(&value) {
            values.has_repeats = true;
        } else if values.distinct.len() < REMEMBERED_VALUES {
            let word = value.as_str().and_then(Status::of_word);
            values.has_bad_outcome |= word.is_some_and(|word| word != Status::Ok);
            values.distinct.insert(value);
        }
    }

    pub(super) fn names(&self) -> Vec<&str> {
        self.0.keys().map(Name::as_str).collect()
    }

    /// Fails if a field of these many records could fill one of the gaps.
    pub(super) fn check(&self, records: usize, gaps: &Gaps) -> Result<(), String> {
        for (name, values) in &self.0 {
            let is_sparse = (1..records).contains(&values.count);
            // A field that never changes, or identifies its record, sorts the operations into no groups.
            let makes_groups = values.distinct.len() > 1 && values.has_repeats;
            let has_few_groups = makes_groups && values.distinct.len() <= MOST_OUTCOMES;
            // Updates have no answers, so a second field for answers would have gaps.
            let has_gaps = is_sparse || values.distinct.contains(&0.into());
            let may_be_answers = values.count > 0 && (gaps.output_field || has_gaps);

            let (what, meaning) = if gaps.answers && may_be_answers {
                ("the answers, which no read has", "result")
            } else if values.has_bad_outcome
                || gaps.outcome && !gaps.key && (is_sparse || has_few_groups)
            {
                ("the outcome", "status")
            } else if gaps.key && makes_groups && !is_sparse {
                ("the key", "key")
            } else if gaps.outcome && is_sparse {
                ("an error", "error")
            } else if gaps.arguments && (is_sparse || makes_groups) {
                ("an argument", "value")
            } else {
                continue;
            };
            let name = shortened(name);
            return Err(format!(
                "the field `{name}` is not understood, and may hold {what}; pass `--field \
                 {meaning}={name}`, another meaning, or `--field ignore={name}` (the unknown fields \
                 are {})",
                listed(&self.names())
            ));
        }
        Ok(())
    }
}
