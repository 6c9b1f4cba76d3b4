//! What tells a failure from others, and the id that is made of it.

use super::FailureKind;
use super::crash::hash;
use crate::short_hash;
use serde::{Deserialize, Serialize};
use std::cmp::Ordering;

/// What tells a failure from others. It holds only what was seen, and never a fault, a node, a key or a time.
///
/// Plans list the ids of signatures. So a signature holds only codes and the words of the server or the user.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Signature {
    /// The code of the kind of failure, such as `lost-write`.
    #[cfg_attr(test, schemars(with = "String"))]
    pub kind: FailureKind,
    /// What tells failures of one kind apart, such as the name of an assertion. Empty if the kind says all.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub detail: String,
    /// The parts of which the detail of a crash is made.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    crash: Option<Box<CrashParts>>,
}

/// The parts by which two crashes are compared.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub(crate) struct CrashParts {
    /// The error without details, or else the signal. Empty if neither is known.
    pub(crate) error: String,
    /// The server's own functions. Empty if they are unknown.
    pub(crate) place: String,
    /// `None` if the error and the place say all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) last_words: Option<LastWordsDigest>,
}

/// What a crash printed beside its error and its place.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct LastWordsDigest {
    /// A hash of the shapes of the lines.
    pub(crate) words: String,
}

impl CrashParts {
    /// Returns the text that the id hashes, which therefore never changes.
    pub(crate) fn detail(&self) -> String {
        let start = format!("{} · {}", self.error, self.place).trim_end().to_owned();
        match &self.last_words {
            None => start,
            Some(LastWordsDigest { words }) => format!("{start} ‖ {words} ‖  ‖ {}", hash(&[])),
        }
    }

    pub(super) fn has_trace(&self) -> bool {
        !self.error.is_empty() && !self.place.is_empty()
    }

    fn may_equal(&self, other: &Self) -> bool {
        !self.error.is_empty()
            && self.error == other.error
            && !(self.has_trace() && other.has_trace())
    }
}

impl Signature {
    pub fn new(kind: FailureKind, detail: impl Into<String>) -> Self {
        Self { kind, detail: detail.into(), crash: None }
    }

    pub(super) fn of_crash(parts: CrashParts) -> Self {
        Self { kind: FailureKind::Crash, detail: parts.detail(), crash: Some(Box::new(parts)) }
    }

    /// Returns the kind and a hash, such as `crash-3fa2c1`.
    pub fn id(&self) -> String {
        format!("{}-{}", self.kind, short_hash(&format!("{}\n{}", self.kind, self.detail)))
    }

    /// Returns the parts of a crash, or `None` for any other kind.
    pub(crate) fn crash(&self) -> Option<&CrashParts> {
        self.crash.as_deref()
    }

    /// Returns whether both are crashes with the same error in the same function, whatever has called it.
    pub(crate) fn has_origin_of(&self, other: &Self) -> bool {
        let Some((own, others)) = self.crash().zip(other.crash()) else { return false };
        let is_same_function = own.place.split(' ').next() == others.place.split(' ').next();
        own.has_trace() && own.error == others.error && is_same_function
    }

    /// Returns whether two signatures may be those of one failure. Two crashes with the same error or signal may be one, unless
    /// both have a trace.
    pub fn may_equal(&self, other: &Self) -> bool {
        match (self.crash(), other.crash()) {
            (Some(own), Some(others)) => self == other || own.may_equal(others),
            _ => self == other,
        }
    }
}

/// Signatures are compared by what their ids hash.
impl Ord for Signature {
    fn cmp(&self, other: &Self) -> Ordering {
        (&self.kind, &self.detail).cmp(&(&other.kind, &other.detail))
    }
}

impl PartialOrd for Signature {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Signature {
    fn eq(&self, other: &Self) -> bool {
        self.kind == other.kind && self.detail == other.detail
    }
}

impl Eq for Signature {}
