//! Replaces a recorder's word for an absent value, such as `<empty>` or 0, by null. Finds the errors that may be such
//! a word.

use super::ForeignOptions;
use super::fields::folded;
use super::status::{Status, is_lookup, is_query, written};
use crate::{Guess, History, Operation, Outcome, key_text};
use serde_json::Value;
use std::collections::BTreeSet;

impl ForeignOptions {
    /// Returns whether the caller says that a read with this error found nothing. A keyword may lack its colon.
    pub(super) fn means_absent(&self, error: &str) -> bool {
        let is_error = |text: &str| text.trim_start_matches(':') == error.trim_start_matches(':');
        let mut words = self.absent.iter().filter(|word| !word.is_null());
        words.any(|word| word.as_str().is_some_and(is_error) || is_error(&key_text(word)))
    }
}

/// Returns the errors that only reads and dequeues got, without those about a timeout or a connection.
pub(super) fn read_errors(history: &History) -> Option<Guess> {
    let mut of_reads = BTreeSet::new();
    let mut of_others = BTreeSet::new();
    for operation in &history.operations {
        if let Outcome::Fail { error, .. } | Outcome::Info { error, .. } = &operation.outcome {
            match operation.f.as_str() {
                f if is_lookup(f) => of_reads.extend(error.as_deref()),
                // These can miss their key as well.
                "cas" | "delete" => {}
                _ => of_others.extend(error.as_deref()),
            }
        }
    }
    let may_be_answer = |error: &&&str| {
        let is_of_connection = ["connect", "connre"].iter().any(|it| folded(error).contains(it));
        !is_of_connection && Status::of_error(error) != Status::Unknown
    };
    let errors = of_reads.difference(&of_others).filter(may_be_answer);
    let errors = Vec::from_iter(errors.map(ToString::to_string));
    (!errors.is_empty()).then_some(Guess::ReadErrors(errors))
}

/// Gives the empty key to the accesses that leave theirs out, if others have one. Returns the position of the first.
pub(super) fn fill_keys(operations: &mut [Operation]) -> Option<usize> {
    let is_access = |it: &Operation| matches!(&*it.f, "read" | "write" | "cas" | "delete");
    operations.iter().find(|it| it.key.is_some() && is_access(it))?;
    let first = operations.iter().position(|it| it.key.is_none() && is_access(it))?;
    for operation in operations.iter_mut().filter(|it| is_access(it)) {
        operation.key.get_or_insert_with(|| "".into());
    }
    Some(first)
}

/// Fails unless a read that leaves out its answer has found nothing. Go's `omitempty` also leaves out 0, `""` and false.
/// If the read `is_bare`, without even an empty envelope, another operation must show where answers are.
pub(super) fn check_omission(
    history: &History,
    is_bare: bool,
    options: &ForeignOptions,
) -> Result<(), String> {
    let mut queries = history.operations.iter().filter(|it| is_query(&it.f));
    if is_bare && queries.all(|it| it.answer().is_none_or(Value::is_null)) {
        let problem =
            "this operation needs its answer; write null for none, or pass `--field result=NAME`";
        return Err(problem.to_owned());
    }
    let mut stored = history.operations.iter().filter_map(written).chain([&history.header.initial]);
    match stored.find(|value| **value == 0 || **value == "" || **value == false) {
        Some(zero) if options.absent.is_empty() => Err(format!(
            "this answer has no value, which may mean absent or {zero}; write it out, or pass \
             `--absent '{zero}'` for a key-value store"
        )),
        _ => Ok(()),
    }
}

impl History {
    /// Reads `word` as null in the initial value, in the answers of reads and dequeues, and in what a register is
    /// given or compared with. A recorder that writes the word cannot tell it from an absent value either.
    pub fn read_as_absent(&mut self, word: &Value) {
        let replace = |value: &mut Value| {
            if value == word {
                *value = Value::Null;
            }
        };
        // The third item of a step such as `["r", key, value]`.
        let replace_in_step = |step: &mut Value| {
            if step[0] == "r" {
                step.get_mut(2).map(replace);
            }
        };

        replace(&mut self.header.initial);
        let has_model = self.header.workload == "model";
        for operation in &mut self.operations {
            let answer = match &mut operation.outcome {
                Outcome::Ok { value, .. } => Some(value),
                Outcome::Fail { .. } | Outcome::Info { .. } => None,
            };
            let input = &mut operation.input;
            match (operation.f.as_str(), answer) {
                ("write", answer) => answer.into_iter().chain([input]).for_each(replace),
                ("cas", answer) => {
                    let pairs = answer.into_iter().chain([input]).filter_map(Value::as_array_mut);
                    pairs.flatten().for_each(replace);
                }
                ("txn", Some(Value::Array(steps))) => steps.iter_mut().for_each(replace_in_step),
                (f, Some(answer)) if has_model || is_lookup(f) => replace(answer),
                _ => {}
            }
        }
    }
}
