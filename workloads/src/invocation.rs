//! What a generator asks a client to do, and how it ended.

use serde_json::Value;

/// An operation to perform.
#[derive(Clone, Debug, PartialEq)]
pub struct Invocation {
    /// The function, such as `read`.
    pub f: &'static str,
    /// The key, if the workload has keys.
    pub key: Option<String>,
    /// The input, in the form used in `history.jsonl`.
    pub value: Value,
}

impl Invocation {
    /// Creates an invocation with a key.
    pub fn on_key(f: &'static str, key: impl Into<String>, value: Value) -> Self {
        Self { f, key: Some(key.into()), value }
    }

    /// Returns the key. Empty if there is none.
    pub(crate) fn key_text(&self) -> &str {
        self.key.as_deref().unwrap_or_default()
    }
}

/// How an invocation ended.
#[derive(Clone, Debug, PartialEq)]
pub enum Completion {
    /// The operation happened, with this answer.
    Ok(Value),
    /// The operation certainly did not happen.
    Fail {
        /// A short error code. `mismatch` means that a compare-and-set found another value.
        error: String,
    },
    /// The operation may or may not have happened.
    Info {
        /// A short error code, such as `timeout`.
        error: String,
    },
}
