//! Watches the fields that a reader ignores, and says which meanings their values fit.
//!
//! Events and records share this treatment. A meaning that fits is only a [`Guess`]: it decides nothing here.

use super::clock;
use super::fields::{Field, Title, folded};
use super::scalar::listed;
use super::status::{Status, error_text, is_query, is_zero, observed, truth};
use crate::{Guess, History, Meaning};
use serde_json::Value;
use smol_str::SmolStr;
use std::collections::{BTreeMap, HashSet};

/// The ignored fields of one event or record.
pub(super) type Cells = Vec<(SmolStr, Value)>;

/// How many distinct values of a field are remembered.
const REMEMBERED_VALUES: usize = 10_000;

/// A field with more values than this, each a word that never repeats, holds identifiers.
const FEW_VALUES: usize = 8;

#[derive(Default)]
pub(super) struct IgnoredFields {
    columns: BTreeMap<SmolStr, Column>,
    requests: usize,
    successes: usize,
    untimed_events: usize,
}

/// What is known about the values of one field.
#[derive(Default)]
struct Column {
    /// The distinct values in requests.
    distinct: HashSet<Value>,
    requests: usize,
    has_repeats: bool,
    is_in_update: bool,
    /// Whether a success has a value that no request had, as a time does and an identifier does not.
    changes: bool,
    has_data: bool,
    has_text: bool,
    /// In how many successes the value would be an error, and in how many it is false.
    errors: usize,
    falses: usize,
    /// Whether a success has a word for another outcome, and whether that outcome is known, as `aborted` is.
    has_bad_word: bool,
    has_certain_word: bool,
    times: usize,
    last_time: Option<i128>,
    goes_back: bool,
    /// How many times equal the one before.
    ties: usize,
}

impl IgnoredFields {
    /// Notes the fields of an invocation or a record.
    pub(super) fn add_request(&mut self, cells: &Cells, f: &str) {
        self.requests += 1;
        for (name, value) in cells {
            let column = self.columns.entry(name.clone()).or_default();
            if value.is_null() || *value == "" {
                continue;
            }
            column.requests += 1;
            // A transaction names its keys itself.
            column.is_in_update |= !is_query(f) && f != "txn";
            if column.distinct.len() < REMEMBERED_VALUES {
                column.has_repeats |= !column.distinct.insert(value.clone());
            }
        }
    }

    /// Notes the fields of a completion or a record that counts as `ok`.
    pub(super) fn add_success(&mut self, cells: &Cells) {
        self.successes += 1;
        for (name, value) in cells {
            let column = self.columns.entry(name.clone()).or_default();
            column.changes |=
                column.distinct.len() < REMEMBERED_VALUES && !column.distinct.contains(value);
            column.has_data |= !is_zero(value);
            column.has_text |= value.is_string() || value.is_object();
            column.falses += usize::from(!value.is_number() && truth(value) == Some(false));

            let word = value.as_str().and_then(Status::of_word);
            column.errors += usize::from(word != Some(Status::Ok) && error_text(value).is_some());
            column.has_bad_word |= word > Some(Status::Ok);
            column.has_certain_word |= word > Some(Status::Error) && word < Some(Status::Unknown);
        }
    }

    /// Notes the fields of an event whose time does not order the history.
    pub(super) fn add_untimed_event(&mut self, cells: &Cells) {
        for (name, value) in cells {
            let column = self.columns.entry(name.clone()).or_default();
            if let Ok(time) = clock::parse(value, None) {
                let time = Some(time.nanos(true));
                column.goes_back |= time < column.last_time;
                column.ties += usize::from(time == column.last_time);
                column.last_time = time;
                column.times += 1;
            }
        }
        self.untimed_events += 1;
    }

    pub(super) fn names(&self) -> Vec<&str> {
        self.columns.keys().map(SmolStr::as_str).collect()
    }

    /// Returns a field that tells some requests from others, as an argument would.
    pub(super) fn find_argument(&self) -> Option<&str> {
        let is_sparse = |column: &Column| (1..self.requests).contains(&column.requests);
        let mut columns = self.columns.iter();
        let found = columns.find(|(_, it)| is_sparse(it) || it.makes_groups(self.requests));
        found.map(|(name, _)| name.as_str())
    }

    /// Adds the warning and the guesses to a history. `others` are ignored fields outside of the operations.
    pub(super) fn report(&self, others: &[String], history: &mut History) {
        let mut names = self.names();
        names.extend(others.iter().map(String::as_str));
        if names.is_empty() {
            return;
        }
        history.warnings.push(format!("these fields are ignored: {}", listed(&names)));

        let lacks_answers = history.operations.iter().filter_map(observed).all(is_zero);
        for (name, column) in &self.columns {
            let is_status = column.has_bad_word || (1..self.successes).contains(&column.falses);
            // Most operations succeed, so a number that is seldom 0 is no error.
            let most_errors = if column.has_text { self.successes } else { self.successes / 2 + 1 };
            let is_data = column.has_identifiers()
                || Title::of_usual_name(name) == Some(Field::Output.into());
            let is_error = (1..most_errors).contains(&column.errors) && !is_data;
            // Only the completions have a duration, and they are at most half of the events.
            let is_time = column.times > self.untimed_events / 2 && column.changes;
            // A number that mostly stays the same, such as a term, is no clock.
            let reorders = column.goes_back || (1..column.times / 2).contains(&column.ties);

            for (meaning, fits, only_excuses) in [
                (Meaning::Status, is_status, !column.has_certain_word),
                (Meaning::Error, is_error, true),
                (Meaning::Key, column.is_in_update && column.makes_groups(self.requests), false),
                (Meaning::Time, is_time && reorders, !column.goes_back),
                (Meaning::Answer, lacks_answers && column.has_data, false),
            ] {
                let fits = fits && (meaning == Meaning::Time || !is_circumstance(name));
                let guess =
                    || Guess::IgnoredField { name: name.to_string(), meaning, only_excuses };
                history.guesses.extend(fits.then(guess));
            }
        }
    }
}

/// Returns whether a name only says who ran an operation, where, or how fast.
fn is_circumstance(name: &str) -> bool {
    let name = folded(name);
    let words = ["node", "latency", "duration", "elapsed"];
    let rest = words.iter().find_map(|word| name.strip_prefix(word));
    matches!(rest, Some("" | "id" | "name" | "ns" | "us" | "ms" | "s"))
        || Title::of_usual_name(&name) == Some(Field::Client.into())
}

impl Column {
    fn has_identifiers(&self) -> bool {
        let is_word = |value: &Value| value.as_str().is_some_and(|text| !text.contains(' '));
        !self.has_repeats && self.distinct.len() > FEW_VALUES && self.distinct.iter().all(is_word)
    }

    /// Returns whether the field sorts the requests into groups. One that never changes, or never repeats, does not.
    fn makes_groups(&self, requests: usize) -> bool {
        // A line may have a field twice.
        let left_out = requests.saturating_sub(self.requests);
        let groups = self.distinct.len() + left_out.min(1);
        groups > 1 && (self.has_repeats || left_out > 1)
    }
}
