//! The requests that all stores have in common: Maelstrom's `read`, `write` and `cas`, with the
//! same fields and errors.
//!
//! Keys and values can be any JSON value. A field that is missing in a request counts as `null`.
//! Keys are compared by their JSON text. Values are compared as JSON values, where `1` differs from
//! `1.0`. Integers that do not fit into 64 bits are stored and returned as the nearest
//! floating-point number, as in many JSON parsers.

use super::{MAX_STORE_BYTES, error};
use serde_json::{Value, json};

/// Maelstrom's error codes.
const TEMPORARILY_UNAVAILABLE: u64 = 11;
const KEY_DOES_NOT_EXIST: u64 = 20;
const PRECONDITION_FAILED: u64 = 22;

/// Returns a random number below its argument.
pub(super) type RandomBelow<'a> = &'a mut dyn FnMut(u64) -> u64;

/// A key-value store that several nodes use.
pub(super) trait Store {
    /// Executes a request of `node` and returns the body of the answer. If the stores would exceed
    /// their size limit, nothing changes and the answer is [`full_error`].
    fn perform(
        &mut self,
        node: &str,
        request: &Request,
        draw: RandomBelow<'_>,
        size: &mut StoreSize,
    ) -> Value;
}

/// Tracks the approximate size of all stores of a run together, in bytes.
#[derive(Debug, Default)]
pub(super) struct StoreSize {
    pub(super) bytes: usize,
}

impl StoreSize {
    /// Records that a store replaces `old` bytes by `new` bytes. Returns `false` and changes
    /// nothing if the stores would exceed their size limit. Always succeeds if `new` is at most
    /// `old`.
    pub(super) fn replace(&mut self, old: usize, new: usize) -> bool {
        let fits = new <= old || self.bytes - old + new <= MAX_STORE_BYTES;
        if fits {
            self.replace_unlimited(old, new);
        }
        fits
    }

    /// Like [`replace`](Self::replace), but without the limit. Used for copies that a store makes
    /// itself.
    pub(super) fn replace_unlimited(&mut self, old: usize, new: usize) {
        self.bytes = self.bytes - old + new;
    }
}

/// Returns the approximate size of a value in memory, in bytes.
pub(super) fn value_bytes(value: &Value) -> usize {
    let inside: usize = match value {
        Value::String(text) => text.len(),
        Value::Array(values) => values.iter().map(value_bytes).sum(),
        Value::Object(fields) => fields.iter().map(|(key, value)| entry_bytes(key, value)).sum(),
        _ => 0,
    };
    size_of::<Value>() + inside
}

/// Returns the approximate size of a key with its value, in bytes.
pub(super) fn entry_bytes(key: &str, value: &Value) -> usize {
    size_of::<String>() + key.len() + value_bytes(value)
}

/// Returns the answer to a request that would make the stores exceed their size limit.
pub(super) fn full_error() -> Value {
    error(TEMPORARILY_UNAVAILABLE, "the services of this run hold no more")
}

/// One request.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Request {
    Read {
        key: String,
    },
    Write {
        key: String,
        value: Value,
    },
    Cas {
        key: String,
        from: Value,
        to: Value,
        /// Whether to create a missing key with the value `to`.
        create: bool,
    },
}

/// The effect of a request on a key.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Effect {
    /// The value that the request writes, even if it is the same as before.
    pub(super) put: Option<Value>,
    /// The body of the answer.
    pub(super) answer: Value,
}

impl Request {
    /// Parses a request. Returns `None` if the stores have no request of this kind.
    pub(super) fn of(kind: &str, body: &Value) -> Option<Self> {
        let key = body["key"].to_string();
        match kind {
            "read" => Some(Self::Read { key }),
            "write" => Some(Self::Write { key, value: body["value"].clone() }),
            "cas" => {
                let (from, to) = (body["from"].clone(), body["to"].clone());
                // As in Clojure, Maelstrom's language, every value except `false` and null counts
                // as true.
                let create =
                    !matches!(body["create_if_not_exists"], Value::Null | Value::Bool(false));
                Some(Self::Cas { key, from, to, create })
            }
            _ => None,
        }
    }

    pub(super) fn key(&self) -> &str {
        match self {
            Self::Read { key } | Self::Write { key, .. } | Self::Cas { key, .. } => key,
        }
    }

    /// Returns the effect of the request if `held` is the current value of its key.
    pub(super) fn effect(&self, held: Option<&Value>) -> Effect {
        let answer = |kind: &str| json!({"type": kind});
        let missing = || error(KEY_DOES_NOT_EXIST, "key does not exist");
        match (self, held) {
            (Self::Read { .. }, Some(held)) => {
                Effect { put: None, answer: json!({"type": "read_ok", "value": held}) }
            }
            (Self::Write { value, .. }, _) => {
                Effect { put: Some(value.clone()), answer: answer("write_ok") }
            }
            (Self::Cas { from, to, .. }, Some(held)) if held == from => {
                Effect { put: Some(to.clone()), answer: answer("cas_ok") }
            }
            (Self::Cas { from, .. }, Some(held)) => {
                let text = format!("current value {held} is not {from}");
                Effect { put: None, answer: error(PRECONDITION_FAILED, &text) }
            }
            (Self::Cas { to, create: true, .. }, None) => {
                Effect { put: Some(to.clone()), answer: answer("cas_ok") }
            }
            (Self::Read { .. } | Self::Cas { .. }, None) => Effect { put: None, answer: missing() },
        }
    }
}
