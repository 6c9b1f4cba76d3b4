//! The names of checks and the reasons of failures, by which code decides.

use serde::{Deserialize, Serialize};
use workloads::Rule;

/// The checks that the harness makes or treats specially. A workload may give its check another name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum CheckName {
    Linearizable,
    Isolation,
    Watches,
    Assertions,
    Programs,
    Crashes,
    Recovery,
    Coverage,
    Power,
    Replicas,
    Restores,
    States,
    Clients,
    Protocol,
    Revisions,
    Planted,
    Messages,
    Shards,
    Promises,
    History,
    Records,
    Run,
}

/// Why a check did not pass. Code decides by the reason, and never by the message. `docs/reference/verdict.md` explains each
/// reason under its code, which never changes.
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
    DifferentStates,
    WrongData,
    EndedEarly,
    UnmatchedAnswers,
    MissingFiles,
    #[serde(skip)]
    Broken(Rule),
}
