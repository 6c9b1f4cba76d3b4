//! The four verdicts that a check can give.

use serde::{Deserialize, Serialize};
use std::fmt;

/// A verdict. The variants are sorted from best to worst, so the maximum of several verdicts is the worst one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    /// A correct system could have behaved like this.
    Valid,
    /// Too little is known to decide.
    Unknown,
    /// The check could not be done.
    Error,
    /// No correct system could have behaved like this.
    Invalid,
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Valid => "valid",
            Self::Unknown => "unknown",
            Self::Error => "error",
            Self::Invalid => "invalid",
        })
    }
}
