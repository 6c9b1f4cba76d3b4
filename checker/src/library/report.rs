//! The result of [`check`](crate::check), and its text.

use super::proof::IllegalKey;
use super::text::{count, on_key};
use crate::{UnknownKey, Verdict};
use std::fmt::{self, Debug, Display, Formatter};

/// The verdict on a history. Printing it shows the reason, with a drawing if the history is invalid.
///
/// The counterexample is built when the report is first printed, which may take longer than the
/// check.
#[must_use = "a report fails no test by itself: call `assert_valid`"]
pub struct Report {
    pub(super) operations: usize,
    pub(super) outcome: Outcome,
}

/// A verdict with its evidence.
pub(super) enum Outcome {
    Valid,
    Invalid(IllegalKey),
    Unknown(UnknownKey),
}

impl Report {
    /// Returns whether the history is linearizable.
    #[must_use]
    pub fn verdict(&self) -> Verdict {
        match self.outcome {
            Outcome::Valid => Verdict::Valid,
            Outcome::Invalid(_) => Verdict::Invalid,
            Outcome::Unknown(_) => Verdict::Unknown,
        }
    }

    /// Asserts that the history is linearizable.
    ///
    /// # Panics
    /// Panics with the text of the report if the verdict is invalid or unknown.
    #[track_caller]
    pub fn assert_valid(&self) {
        assert!(self.verdict() == Verdict::Valid, "{self}");
    }
}

impl Display for Report {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match &self.outcome {
            Outcome::Valid => write!(f, "VALID: {} in a legal order", count(self.operations)),
            Outcome::Invalid(key) => {
                write!(f, "INVALID: the history is not linearizable\n{}", key.proof())
            }
            Outcome::Unknown(UnknownKey { key, reason, reached, .. }) => {
                write!(f, "UNKNOWN{}: {reason}; {reached}", on_key(key.as_deref()))
            }
        }
    }
}

impl Debug for Report {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        Display::fmt(self, f)
    }
}
