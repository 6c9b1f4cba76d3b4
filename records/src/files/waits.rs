//! The lines of `waits.jsonl`: what a run has waited for.

use crate::recovery::WaitRecord;
use history::{Nanos, NodeId};
use serde::{Deserialize, Serialize};

/// Any line after the header.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(untagged)]
pub enum WaitLine {
    Wait(WaitRecord),
    Timeout(Timeout),
}

/// The timeout of an operation whose client went on waiting. The history has only the later outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename = "timeout")]
pub struct Timeout {
    /// When the operation was invoked. No two invocations have the same timestamp.
    pub invoked: Nanos,
    pub at: Nanos,
    /// The node that had not answered, if the client knew it.
    pub node: Option<NodeId>,
}

impl Timeout {
    /// The error of an operation that was not answered in time.
    pub const ERROR: &str = "timeout";
}
