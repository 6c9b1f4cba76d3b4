//! Doubts: the reasons for which a check without a finding does not pass.

use super::CheckName;
use crate::failures::shape;
use records::values::hash::fnv1a;
use serde::{Deserialize, Serialize};

/// A reason why a pass could be wrong.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Doubt {
    /// The name by which a plan lists the doubt. `untested-NAME` names the subject, or has a hash if that name is not
    /// one word. `suspicious-HASH` depends on the words of `text`, without nodes, keys and numbers.
    pub id: String,
    #[serde(flatten)]
    pub kind: DoubtKind,
    /// What is in doubt.
    pub text: String,
    /// What the user can do about it, in one line.
    pub remedy: String,
    /// What a run in progress can do about it.
    #[serde(skip)]
    pub turn: Option<Turn>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(tag = "kind", content = "subject", rename_all = "lowercase")]
pub enum DoubtKind {
    /// Another run can make up for this.
    Untested(Subject),
    /// The run saw something that may be a failure. No other run clears it.
    Suspicious,
}

/// Something that a run has to test.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Subject {
    /// Clients worked, the system was seen to recover, and the final reads were answered. A run that lacks this has
    /// tested nothing.
    Work,
    /// A class of faults.
    Fault(String),
    /// A key of the system file, such as `survives`.
    Claim(String),
    /// A function, an answer, a moment or an assertion that must occur.
    Case(String),
    /// All that the check of this name compares.
    Check(String),
}

/// What a run in progress does next to test more.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Turn {
    /// The nemesis must end what it has planned.
    Patience,
    /// A further round of faults, with this class or with any.
    Round(Option<String>),
    Operations,
}

impl Subject {
    pub(crate) fn claim(key: &str) -> Self {
        Self::Claim(key.to_owned())
    }

    pub(crate) fn of_check(name: CheckName) -> Self {
        Self::Check(name.code())
    }

    /// Returns the claim that the other nodes serve while a minority is away.
    pub(crate) fn failover() -> Self {
        Self::claim("survives")
    }
}

impl Doubt {
    /// How the ids of doubts begin. No id of a failure does.
    pub const PREFIXES: [&str; 2] = ["untested-", "suspicious-"];
    pub(crate) const MORE_TIME: &str = "use a longer `--time`, or leave it out, so that the run goes on until it has tested enough";

    pub fn untested(subject: Subject, text: impl Into<String>, remedy: impl Into<String>) -> Self {
        let name = match &subject {
            Subject::Work => "work",
            Subject::Fault(name)
            | Subject::Claim(name)
            | Subject::Case(name)
            | Subject::Check(name) => name,
        };
        let is_word = name.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
        let id = format!("untested-{}", if is_word { name.to_owned() } else { short_hash(name) });
        let kind = DoubtKind::Untested(subject);
        Self { id, kind, text: text.into(), remedy: remedy.into(), turn: None }
    }

    /// The id depends on the words of the text, and not on its nodes, keys and numbers.
    pub fn suspicious(text: impl Into<String>, remedy: impl Into<String>) -> Self {
        let text = text.into();
        let id = format!("suspicious-{}", short_hash(&shape(&text)));
        Self { id, kind: DoubtKind::Suspicious, text, remedy: remedy.into(), turn: None }
    }

    /// Returns the doubt that the system did too little. That is suspicious, unless the run `is_halted` by a crash or a
    /// stall that it has found.
    pub(crate) fn of_outage(
        is_halted: bool,
        text: impl Into<String>,
        remedy: impl Into<String>,
    ) -> Self {
        match is_halted {
            true => Self::untested(Subject::Work, text, remedy),
            false => Self::suspicious(text, remedy),
        }
    }

    pub(crate) fn with_turn(self, turn: Turn) -> Self {
        Self { turn: Some(turn), ..self }
    }

    /// Returns what is untested, or `None` if the doubt is suspicious.
    pub fn subject(&self) -> Option<&Subject> {
        match &self.kind {
            DoubtKind::Untested(subject) => Some(subject),
            DoubtKind::Suspicious => None,
        }
    }
}

/// Returns the six digits with which an id ends.
pub(crate) fn short_hash(text: &str) -> String {
    let hash = fnv1a(text.as_bytes());
    format!("{:06x}", (hash ^ (hash >> 32)) & 0xff_ffff)
}
