//! Client errors, classified by whether the operation may have happened.

use std::pin::Pin;

/// The error code for an answer that does not fit its operation, such as a value in reply to a
/// write. If the answer certainly came from the system, the history appends `: ` and a description
/// of it.
pub const WRONG_ANSWER: &str = "protocol";

/// A boxed future, so that the traits here can be used as `dyn`.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Whether an operation that ended with an error may have happened.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ErrorClass {
    /// The operation certainly did not happen and never will. It is recorded as `fail`.
    Definite,
    /// The operation may have happened or may still happen. It is recorded as `info`.
    Indefinite,
}

/// The reason why an operation got no answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{code}: {message}")]
pub struct ClientError {
    /// Whether the operation may have happened.
    pub class: ErrorClass,
    /// A short code for the history, such as `timeout`, or [`WRONG_ANSWER`].
    pub code: &'static str,
    /// A human-readable message. For [`WRONG_ANSWER`], it describes the answer, or is empty if the
    /// answer may not have come from the system.
    pub message: String,
}

impl ClientError {
    /// Creates the error of an operation that certainly did not happen.
    pub fn definite(code: &'static str, message: impl Into<String>) -> Self {
        Self { class: ErrorClass::Definite, code, message: message.into() }
    }

    /// Creates the error for an answer of the system that does not fit its operation.
    pub fn wrong_answer(description: impl Into<String>) -> Self {
        Self { class: ErrorClass::Indefinite, code: WRONG_ANSWER, message: description.into() }
    }
}

/// Parts of the errors that send a client to another node, in lower case and without punctuation.
const REDIRECT_WORDS: [&str; 14] = [
    "redirect",
    "notleader",
    "notaleader",
    "nottheleader",
    "wrongleader",
    "notprimary",
    "notmaster",
    "notwritable",
    "readonly",
    "secondary",
    "follower",
    "standby",
    "wrongnode",
    "wrongshard",
];

/// Parts that show that the node has no role, or knows of no node in charge.
const OUTAGE_WORDS: [&str; 3] = ["orsecondary", "noleader", "noquorum"];

/// Returns whether `error` says that another node is in charge. An error such as `no-leader` does not, because it says
/// that no node is.
pub fn is_redirect(error: &str) -> bool {
    let letters = error.chars().filter(char::is_ascii_alphabetic);
    let letters = letters.collect::<String>().to_ascii_lowercase();
    let has = |word: &&str| letters.contains(word);
    (letters.starts_with("moved") || REDIRECT_WORDS.iter().any(has))
        && !OUTAGE_WORDS.iter().any(has)
}
