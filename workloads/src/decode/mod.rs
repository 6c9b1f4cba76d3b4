//! Converts the operations of a history to calls of a spec, and judges them.
//!
//! This module defines what each outcome means. An `ok` is an answer. So is a compare-and-set that
//! fails with `mismatch`: it shows that the key did not hold the expected value. Any other `fail`
//! did not happen and is left out. An `info` may have happened at any time after its invocation, or
//! never.
//!
//! A malformed input means that the file is not a history of this workload. That is an error, even
//! if the check has already found a violation. Some answers are impossible for any correct system,
//! such as a set that contains an element twice. An impossible answer is a violation by itself. Its
//! operation is then treated as having an unknown outcome, so that it does not mask other
//! violations.
//!
//! Each workload implements [`Decode`] to convert operations and assign them to keys. The rest is
//! shared: `keys` judges a history key by key.

#[cfg(test)]
mod answers;
pub(crate) mod append;
pub(crate) mod counter;
pub(crate) mod datum;
#[cfg(test)]
mod equal_times_tests;
mod keys;
pub(crate) mod lock;
pub(crate) mod queue;
pub(crate) mod register;
pub(crate) mod set;
pub(crate) mod string;

use crate::promise::{direct_violation, find, route, shortened, wrong_answer};
use crate::rule::IMPOSSIBLE;
use crate::{Datum, JudgeOptions};
use checker::{Answer, Blocked, Call, CheckResult, SequentialSpec, Spec, Violation};
use history::{History, Operation, Outcome, Process};
use serde_json::Value;

/// The reason why a workload cannot judge a history: an operation or an initial value that does not
/// fit the workload.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The operation is invalid.
    #[error("operation {operation} (index of its invocation; by {process}): {problem}")]
    Operation {
        /// The index of its invocation.
        operation: u64,
        /// The process that invoked it.
        process: String,
        /// What is wrong, and what was expected.
        problem: String,
    },
    /// The initial value is invalid.
    #[error("the initial value {}: {problem}", history::value_text(value))]
    Initial {
        /// The value.
        value: Value,
        /// What is wrong, and what was expected.
        problem: String,
    },
}

impl DecodeError {
    /// Creates the error for an operation that does not belong to the workload.
    #[must_use]
    pub fn new(operation: &Operation, problem: String) -> Self {
        Self::Operation {
            operation: operation.index,
            process: operation.process.to_string(),
            problem,
        }
    }

    pub(crate) fn of_initial(value: &Value, problem: String) -> Self {
        Self::Initial { value: value.clone(), problem }
    }

    /// Returns the position of the error in the history.
    fn place(&self) -> u64 {
        match self {
            Self::Operation { operation, .. } => *operation,
            Self::Initial { .. } => 0,
        }
    }
}

/// Converts the operations of a workload to calls of its spec.
pub(crate) trait Decode: Sync {
    /// The sequential specification.
    type Spec: Spec + 'static;

    /// Converts the input of an operation. The error says why it is invalid.
    fn op(&self, operation: &Operation) -> Result<<Self::Spec as SequentialSpec>::Op, String>;

    /// Converts the outcome of an operation. The error says why the operation cannot have this outcome.
    fn response(
        &self,
        operation: &Operation,
        op: &<Self::Spec as SequentialSpec>::Op,
    ) -> Result<ResponseOf<Self::Spec>, String>;

    /// Converts a key's initial value to its initial state. The error says why the value is
    /// invalid.
    fn initial_state(&self, _value: &Value) -> Result<Self::Spec, String> {
        Err("this workload does not support per-key initial values".to_owned())
    }

    /// Returns the key under which the operation is judged. For some workloads this is not the key that the history
    /// records.
    fn key(&self, operation: &Operation) -> Option<String> {
        operation.key.as_ref().map(ToString::to_string)
    }

    /// Returns whether [`Self::key`] always returns the recorded key, so that it need not be called for each operation.
    fn uses_recorded_key(&self) -> bool {
        true
    }
}

/// Judges a history key by key.
pub(crate) fn judge<D: Decode>(
    decode: &D,
    initial: &D::Spec,
    history: &History,
    options: &JudgeOptions<'_>,
) -> Result<CheckResult, DecodeError> {
    keys::KeyedHistory::new(decode, initial, history)?.judge(options)
}

/// The outcome of an operation of the spec `S`.
pub(crate) type ResponseOf<S> = Response<<S as SequentialSpec>::Ret>;

/// What the outcome of an operation means for the spec.
pub(crate) enum Response<R> {
    Answer(R),
    /// No correct system gives this answer. The reason is a sentence fragment, such as
    /// `is not a whole number`.
    Impossible(String),
    /// The operation may have happened.
    Unknown,
    /// The operation did not happen and observed nothing.
    DidNotHappen,
}

/// Converts the outcome of an operation whose answer does not depend on the state. The value of an
/// `ok` must be the input, null or an acknowledgement.
///
/// For a write, any other value is an impossible answer. For other functions the value may mean
/// something, such as the number of elements added, the new sum, or whether a comparison succeeded.
/// A wrong guess could cause a false alarm, so the value is refused with an error.
pub(crate) fn acknowledged<R>(operation: &Operation, ret: R) -> Result<Response<R>, String> {
    let Outcome::Ok { value, .. } = &operation.outcome else {
        return Ok(response_without_answer(operation));
    };
    if value.is_null() || *value == operation.input || is_acknowledgement(value) {
        return Ok(Response::Answer(ret));
    }
    let looks_like_input = match operation.f.as_str() {
        "write" => !value.is_boolean(),
        "cas" => value.is_array(),
        _ => false,
    };
    match looks_like_input {
        true => Ok(Response::Impossible("returns a different value than was written".to_owned())),
        false => Err(format!(
            "an ok {} repeats its value or has none; {} is neither",
            operation.f,
            shortened(value)
        )),
    }
}

/// Returns whether a value is an acknowledgement: `true`, `"OK"` or `{"type":"write_ok"}`.
fn is_acknowledgement(value: &Value) -> bool {
    match value {
        Value::Bool(good) => *good,
        Value::String(text) => text.eq_ignore_ascii_case("ok"),
        Value::Object(body) => {
            body.get("type").and_then(Value::as_str).is_some_and(|kind| kind.ends_with("_ok"))
        }
        _ => false,
    }
}

/// Converts an outcome other than `ok`, for an operation whose `fail` shows nothing about the state.
pub(crate) fn response_without_answer<R>(operation: &Operation) -> Response<R> {
    match &operation.outcome {
        Outcome::Fail { .. } => Response::DidNotHappen,
        Outcome::Ok { .. } | Outcome::Info { .. } => Response::Unknown,
    }
}

/// Returns the answer of an operation that succeeded.
pub(crate) fn answer(operation: &Operation) -> Option<&Value> {
    match &operation.outcome {
        Outcome::Ok { value, .. } => Some(value),
        Outcome::Fail { .. } | Outcome::Info { .. } => None,
    }
}

/// Converts a value that must not be null.
pub(crate) fn datum(value: &Value, what: &str) -> Result<Datum, String> {
    Datum::from_json(value).ok_or_else(|| format!("{what} cannot be null"))
}

/// Converts a list of values, none of which may be null.
pub(crate) fn datum_list(value: &Value, what: &str) -> Result<Vec<Datum>, String> {
    let Value::Array(items) = value else {
        return Err(format!("{what} must be a list such as [1, 2], not {}", shortened(value)));
    };
    items.iter().map(|item| datum(item, "an element of a list")).collect()
}

/// Converts the initial value of a set or queue. Null means that there are no elements.
pub(crate) fn initial_items(value: &Value) -> Result<Vec<Datum>, String> {
    if value.is_null() { Ok(Vec::new()) } else { datum_list(value, "the initial value") }
}

/// Converts the initial value in the header of a history.
pub(crate) fn initial<T>(
    history: &History,
    convert: impl FnOnce(&Value) -> Result<T, String>,
) -> Result<T, DecodeError> {
    let value = &history.header.initial;
    convert(value).map_err(|problem| DecodeError::of_initial(value, problem))
}

/// Fails if the header of a history states an initial value.
pub(crate) fn refuse_initial_value(history: &History) -> Result<(), DecodeError> {
    let problem = || "this workload takes no initial value".to_owned();
    initial(history, |value| if value.is_null() { Ok(()) } else { Err(problem()) })
}

/// Converts the elements that a read shows. Null counts as an empty list. The error says why the answer is impossible.
pub(crate) fn elements(answer: &Value) -> Result<Vec<Datum>, &'static str> {
    let element = |item| Datum::from_json(item).ok_or("shows null, which is not an element");
    match answer {
        Value::Null => Ok(Vec::new()),
        Value::Array(items) => items.iter().map(element).collect(),
        _ => Err("is not a list"),
    }
}

/// Returns the error for an operation whose function the workload does not have.
pub(crate) fn unknown_function(operation: &Operation, known: &[&str]) -> String {
    let known: Vec<String> = known.iter().map(|name| format!("`{name}`")).collect();
    format!("unknown function `{}`; there are {}", operation.f, known.join(", "))
}

/// An operation, converted for the checker.
pub(crate) enum Decoded<S: SequentialSpec> {
    /// The operation did not happen and shows nothing about the state.
    DidNotHappen,
    /// A normal call.
    Call(Call<S>),
    /// A call with an impossible answer, and the reason. The outcome of the call counts as unknown.
    Impossible(Call<S>, String),
}

/// Converts one operation to a call.
pub(crate) fn call<D: Decode>(
    decode: &D,
    operation: &Operation,
) -> Result<Decoded<D::Spec>, DecodeError> {
    let refuse = |problem: String| DecodeError::new(operation, problem);
    let op = decode.op(operation).map_err(refuse)?;
    let Process::Client(process) = operation.process else {
        return Err(refuse("the nemesis performs no operations".to_owned()));
    };

    let index = operation.index;
    let start = operation.start;
    let answer = match (decode.response(operation, &op).map_err(refuse)?, operation.end) {
        (Response::DidNotHappen, _) => return Ok(Decoded::DidNotHappen),
        (Response::Unknown, _) => None,
        (Response::Impossible(why), _) => {
            // The checker does not allow a process to continue after an open call, so move this
            // call to an unused process number.
            let process = u64::MAX - index;
            return Ok(Decoded::Impossible(Call { index, process, start, op, answer: None }, why));
        }
        (Response::Answer(ret), Some(end)) => Some(Answer { end, ret }),
        (Response::Answer(_), None) => {
            return Err(refuse("it completed, but has no completion time".to_owned()));
        }
    };
    Ok(Decoded::Call(Call { index, process, start, op, answer }))
}

/// Returns the violation for an impossible answer.
pub(crate) fn impossible_answer<D: Decode>(
    decode: &D,
    operation: &Operation,
    why: String,
) -> Violation {
    let asked = decode.op(operation).map(|op| D::Spec::describe(&op, None)).unwrap_or_default();
    let sentence = wrong_answer(operation, &asked, &why);
    let text = describe(decode, operation);
    Violation {
        key: decode.key(operation),
        blocked: vec![Blocked { operation: operation.index, text, why }],
        ..direct_violation(IMPOSSIBLE, vec![operation.index], vec![sentence])
    }
}

/// Returns the process of an operation and the node it asked: `c1 → n2`.
pub(crate) fn label(history: &History, index: u64) -> Option<String> {
    find(history, index).map(route)
}

/// Describes an operation, such as `write 3` or `read → 7`. An invalid operation is shown as it is in the file.
pub(crate) fn describe<D: Decode>(decode: &D, operation: &Operation) -> String {
    let Ok(op) = decode.op(operation) else {
        return match &operation.input {
            Value::Null => operation.f.to_string(),
            input => format!("{} {}", operation.f, shortened(input)),
        };
    };
    match decode.response(operation, &op) {
        Ok(Response::Answer(ret)) => D::Spec::describe(&op, Some(&ret)),
        Ok(Response::Impossible(_)) => {
            let value = answer(operation).unwrap_or(&Value::Null);
            format!("{} → {}", D::Spec::describe(&op, None), shortened(value))
        }
        Ok(Response::Unknown | Response::DidNotHappen) | Err(_) => D::Spec::describe(&op, None),
    }
}
