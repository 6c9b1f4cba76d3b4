//! The kinds of failures. Files and ids hold a kind as its code, which never changes.

use crate::{CheckName, RaftRule, Reason};
use serde::{Deserialize, Serialize};
use std::cmp::Ordering;
use std::fmt;
use workloads::Rule;

/// What kind of thing went wrong. `docs/debug/report.md` explains each kind under its code.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub enum FailureKind {
    StaleRead,
    /// A stale read or a lost write, of which the cluster could not be asked.
    MissedWrite,
    AppliedTwice,
    Anomaly,
    Crash,
    NotReady,
    Assertion,
    Program,
    /// The kind has the code of this reason.
    Reason(Reason),
    /// The messages of the nodes broke this rule.
    Raft(RaftRule),
    /// This check failed, and it has no reasons.
    Check(CheckName),
    /// A code that this version does not know, because another version has written it.
    Unknown(String),
}

const CODES: [(FailureKind, &str); 8] = [
    (FailureKind::StaleRead, "stale-read"),
    (FailureKind::MissedWrite, "missed-write"),
    (FailureKind::AppliedTwice, "applied-twice"),
    (FailureKind::Anomaly, "anomaly"),
    (FailureKind::Crash, "crash"),
    (FailureKind::NotReady, "not-ready"),
    (FailureKind::Assertion, "assertion"),
    (FailureKind::Program, "program"),
];

impl FailureKind {
    pub const LOST_WRITE: Self = Self::Reason(Reason::Broken(Rule::LostWrite));
    pub(crate) const ILLEGAL_ORDER: Self = Self::Reason(Reason::IllegalOrder);

    /// Returns whether this is a wrong answer of an unknown kind. Such an answer may be a loss.
    pub(crate) fn is_untold(&self) -> bool {
        [Self::MissedWrite, Self::ILLEGAL_ORDER].contains(self)
    }
}

impl fmt::Display for FailureKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Reason(reason) => f.write_str(&reason.code()),
            Self::Raft(rule) => f.write_str(&rule.code()),
            Self::Check(name) => f.write_str(&name.code()),
            Self::Unknown(code) => f.write_str(code),
            _ => {
                let row = CODES.into_iter().find(|(kind, _)| kind == self);
                f.write_str(row.expect("every other kind has a row").1)
            }
        }
    }
}

impl From<String> for FailureKind {
    fn from(code: String) -> Self {
        let listed = CODES.into_iter().find(|(_, known)| *known == code);
        listed
            .map(|(kind, _)| kind)
            .or_else(|| Reason::from_code(&code).map(Self::Reason))
            .or_else(|| RaftRule::from_code(&code).map(Self::Raft))
            .or_else(|| CheckName::from_code(&code).map(Self::Check))
            .unwrap_or(Self::Unknown(code))
    }
}

impl From<FailureKind> for String {
    fn from(kind: FailureKind) -> Self {
        kind.to_string()
    }
}

/// Kinds are sorted by their codes.
impl Ord for FailureKind {
    fn cmp(&self, other: &Self) -> Ordering {
        if self == other { Ordering::Equal } else { self.to_string().cmp(&other.to_string()) }
    }
}

impl PartialOrd for FailureKind {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}
