//! The names of checks, the reasons of failures and the rules of Raft, by which code decides.
//!
//! `verdict.json` holds them as text.

use serde::{Deserialize, Serialize};
use serde_json::json;
use workloads::Rule;

/// The checks that the harness makes or treats specially. A workload may give its check another name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum CheckName {
    Linearizable,
    Isolation,
    Watches,
    Stable,
    Assertions,
    Programs,
    Crashes,
    Recovery,
    Coverage,
    Power,
    Replicas,
    Raft,
    Restores,
    States,
    Clients,
    Protocol,
    Revisions,
    Corruption,
    Planted,
    Messages,
    Shards,
    Promises,
    History,
    Records,
    Run,
}

impl CheckName {
    pub(crate) fn code(self) -> String {
        json!(self).as_str().expect("a unit variant is written as its name").to_owned()
    }

    pub(crate) fn from_code(code: &str) -> Option<Self> {
        Self::deserialize(json!(code)).ok()
    }
}

/// Why a check did not pass. Code decides by the reason, and never by the message. A reason has a code,
/// which never changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reason {
    RefusedChange,
    UnwrittenState,
    ContradictedChange,
    IllegalOrder,
    WrongAnswer,
    NodeBehind,
    StuckChange,
    StuckKey,
    StuckTransaction,
    StuckHandover,
    StuckShard,
    NotServed,
    NoFailover,
    DifferentStates,
    WrongData,
    ReportedCorruption,
    EndedEarly,
    UnmatchedAnswers,
    MissingFiles,
    #[serde(skip)]
    Broken(Rule),
}

impl Reason {
    pub(crate) fn code(self) -> String {
        match self {
            Self::Broken(rule) => rule.code().to_owned(),
            _ => json!(self).as_str().expect("a unit variant is written as its name").to_owned(),
        }
    }

    pub(crate) fn from_code(code: &str) -> Option<Self> {
        let broken = Rule::from_code(code).map(Self::Broken);
        broken.or_else(|| Self::deserialize(json!(code)).ok())
    }
}

/// A rule of Raft, named after what breaks it. `docs/start/raft.md` explains each under its code, which never changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum RaftRule {
    DoubleVote,
    UnelectedLeader,
    TermWentBack,
    VoteForOutdatedLog,
    ForgottenEntries,
    KeptTail,
    MisplacedEntry,
    LogMismatch,
    CommitWithoutMajority,
    CommitOfOldTerm,
    CommittedEntryLost,
}

impl RaftRule {
    /// Returns the kind of its failures, such as `raft-double-vote`.
    pub(crate) fn code(self) -> String {
        format!("raft-{}", json!(self).as_str().expect("a unit variant is written as its name"))
    }

    pub(crate) fn from_code(code: &str) -> Option<Self> {
        Self::deserialize(json!(code.strip_prefix("raft-")?)).ok()
    }
}
