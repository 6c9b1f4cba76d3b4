//! What the words of a record or an event say about its outcome.
//!
//! An operation that wrongly counts as failed makes a correct system look broken. So only a word that says so makes a
//! failure, and every other error leaves the outcome unknown.

use super::MISMATCH;
use super::fields::folded;
use super::scalar::shortened;
use crate::{Operation, key_text, value_text};
use serde_json::Value;

/// What a word says about an outcome. If the fields of a record differ, the later variant decides.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Status {
    Ok,
    /// An error that does not say whether the operation took effect.
    Error,
    Fail,
    NotFound,
    Mismatch,
    Unknown,
}

impl Status {
    pub(super) fn of_word(text: &str) -> Option<Self> {
        let word = folded(text);
        let is_timeout = ["timeout", "timedout", "deadline"].iter().any(|it| word.contains(it));
        Some(match &*word {
            _ if is_timeout => Self::Unknown,
            "info" | "unknown" | "pending" | "indeterminate" | "maybe" | "errmaybe" => {
                Self::Unknown
            }
            "ok" | "success" | "succeeded" | "done" | "completed" | "committed" => Self::Ok,
            "fail" | "aborted" | "rejected" => Self::Fail,
            "notfound" => Self::NotFound,
            MISMATCH => Self::Mismatch,
            "err" | "failed" | "failure" => Self::Error,
            _ if word.starts_with("error") || text.starts_with("ERR ") => Self::Error,
            _ if text.starts_with("Err") && text[3..].starts_with(char::is_uppercase) => {
                Self::Error
            }
            _ => return None,
        })
    }

    /// Reads the text of an error, which never promises that the operation had no effect.
    pub(super) fn of_error(text: &str) -> Self {
        Self::of_word(text).filter(|word| *word != Self::Fail).unwrap_or(Self::Error)
    }

    /// Reads the cell of a status. An empty one says nothing.
    pub(super) fn of_cell(cell: &Value) -> Result<Option<Self>, String> {
        let word = match cell {
            Value::Null => return Ok(None),
            Value::String(text) if text.is_empty() => return Ok(None),
            Value::String(text) if text == "ok" => Some(Self::Ok),
            Value::String(text) => Self::of_word(text),
            _ => None,
        };
        // A number may be an exit code or a truth value, which are opposites.
        let by_truth = || truth(cell).filter(|_| !cell.is_number());
        let status =
            word.or_else(|| by_truth().map(|is_ok| if is_ok { Self::Ok } else { Self::Error }));
        status.map(Some).ok_or_else(|| not_an_outcome(cell))
    }
}

/// Returns the text of an error, or `None` if the cell is one of the ways to write that there was none.
pub(super) fn error_text(cell: &Value) -> Option<String> {
    let is_success_of_http = matches!(cell.as_u64(), Some(200..300));
    let text = (!is_zero(cell) && !is_success_of_http).then(|| key_text(cell))?;
    let is_empty =
        matches!(&*folded(&text), "" | "nil" | "null" | "none" | "na" | "nan" | "no" | "false");
    (!is_empty).then_some(text)
}

/// Returns whether a function has an answer and no argument.
pub(super) fn is_query(f: &str) -> bool {
    matches!(f, "read" | "dequeue" | "drain" | "generate")
}

/// Returns whether a function finds a value or nothing.
pub(super) fn is_lookup(f: &str) -> bool {
    matches!(f, "read" | "dequeue")
}

/// Returns the value that a read or a dequeue found.
pub(super) fn observed(operation: &Operation) -> Option<&Value> {
    operation.answer().filter(|_| is_lookup(&operation.f))
}

/// Returns the value that an operation stores.
pub(super) fn written(operation: &Operation) -> Option<&Value> {
    match operation.f.as_str() {
        "write" | "enqueue" => Some(&operation.input),
        "cas" => operation.input.get(1),
        _ => None,
    }
}

/// Returns whether a value is what Go puts into a field that is not used.
pub(super) fn is_zero(value: &Value) -> bool {
    value.is_null() || *value == "" || *value == 0
}

/// Reads a cell that must be true, false or empty.
#[inline]
pub(super) fn flag(cell: Option<Value>) -> Result<Option<bool>, String> {
    let Some(cell) = cell.filter(|cell| !cell.is_null()) else { return Ok(None) };
    truth(&cell).map(Some).ok_or_else(|| {
        format!(
            "expected true or false, and found {}; if this field says nothing of the outcome, pass \
             `--field ignore=NAME`",
            shortened(&value_text(&cell))
        )
    })
}

/// Reads one of the ways to write true or false.
pub(super) fn truth(value: &Value) -> Option<bool> {
    match value {
        Value::Bool(truth) => Some(*truth),
        Value::String(text) => match &*folded(text) {
            "true" | "yes" | "t" => Some(true),
            "false" | "no" | "f" => Some(false),
            _ => None,
        },
        _ => value.as_u64().filter(|number| *number <= 1).map(|number| number == 1),
    }
}

pub(super) fn not_an_outcome(value: &Value) -> String {
    format!(
        "`{}` is not an outcome; write `ok`, `fail` if the operation certainly had no effect, or \
         `info` if it may have had one",
        shortened(&key_text(value))
    )
}
