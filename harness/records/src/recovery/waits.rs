//! The lines of `waits.jsonl`: what a run has waited for.

use super::Loss;
use history::{Nanos, NodeId};
use serde::{Deserialize, Serialize};

/// A line of `waits.jsonl`, after the header `{"waits":1}`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "kebab-case")]
pub enum WaitRecord {
    /// The nodes waited for the machine.
    Machine(Loss),
    /// When the work ended, the next round of faults had been waiting for the cluster since this time.
    Round {
        from: Nanos,
    },
    Timeout(Timeout),
}

/// The timeout of an operation whose client went on waiting. The history has only the later outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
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
