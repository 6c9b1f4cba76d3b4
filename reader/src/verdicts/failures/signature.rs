//! What tells a failure from others, and the id that is made of it.

use super::FailureKind;
use records::values::hash::fnv1a;
use serde::{Deserialize, Serialize};
use std::cmp::Ordering;

/// What tells a failure from others. It holds only what was seen, and never a fault, a node, a key or a time.
///
/// Plans list the ids of signatures. So a signature holds only codes and the words of the server or the user.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Signature {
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
pub(crate) struct LastWordsDigest {
    /// A hash of the shapes of the lines.
    pub(crate) words: String,
    /// The numbers of the source lines that stand for unknown functions.
    pub(crate) source_lines: Vec<String>,
    /// A hash of the lines that may have come with the crash by chance.
    pub(crate) context: String,
    /// Whether those lines are the reason before a report that gives none.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_reason: bool,
}

impl CrashParts {
    /// Returns the text that the id hashes, which therefore never changes.
    pub(crate) fn detail(&self) -> String {
        let start = format!("{} · {}", self.error, self.place).trim_end().to_owned();
        match &self.last_words {
            None => start,
            Some(LastWordsDigest { words, source_lines, context, .. }) => {
                format!("{start} ‖ {words} ‖ {} ‖ {context}", source_lines.join(","))
            }
        }
    }

    fn may_equal(&self, other: &Self) -> bool {
        if self.error != other.error {
            return false;
        }

        // One of both was logged without a stack trace.
        if self.place.is_empty() != other.place.is_empty() {
            return !self.error.is_empty();
        }

        // One reason may be there by chance, but two different ones show two crashes.
        if let (Some(own), Some(others)) = (&self.last_words, &other.last_words)
            && own.has_reason
            && others.has_reason
            && own.context != others.context
        {
            return false;
        }

        // A digest may hold only a context.
        let no_words = super::crash::hash(&[]);
        let [own_words, other_words] = [self, other]
            .map(|parts| parts.last_words.as_ref().map_or(&no_words, |digest| &digest.words));
        self.place == other.place && own_words == other_words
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
        let text = format!("{}\n{}", self.kind, self.detail);
        let hash = fnv1a(text.as_bytes());
        format!("{}-{:06x}", self.kind, (hash ^ (hash >> 32)) & 0xff_ffff)
    }

    /// Returns the parts of a crash, or `None` for any other kind.
    pub(in crate::verdicts) fn crash(&self) -> Option<&CrashParts> {
        self.crash.as_deref()
    }

    /// Returns whether two signatures may be those of one failure. Two crashes may be one if they differ only in their
    /// source lines, in the ordinary lines before them, or because one was logged without a stack trace.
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
