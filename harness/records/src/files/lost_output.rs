//! Output of a node that its protocol checker lost. Either the checker did not read the output, or it dropped
//! the output because the receiver was too slow.
//!
//! A protocol checker is a process between a node and the network. It counts lost output, and writes the totals into
//! the node's log when it ends. A run adds up the totals of all starts of a node. A checker that was killed writes no
//! totals, so the run knows only that output may be missing.

use serde::{Deserialize, Serialize};

/// A node's lost output, across restarts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LostOutput {
    /// Whether the output of the node's last process is incomplete, because the checker was killed
    /// before it had read everything.
    #[serde(rename = "unread", skip_serializing_if = "std::ops::Not::not")]
    pub end: bool,
    /// How many earlier processes of the node have incomplete output.
    #[serde(skip_serializing_if = "is_nothing")]
    pub killed_lives: u64,
    /// How many lines were too long to be read, not counting processes with incomplete output.
    #[serde(skip_serializing_if = "is_nothing")]
    pub too_long: u64,
    /// How many messages were dropped because the receiver was too slow, not counting processes
    /// with incomplete output.
    #[serde(skip_serializing_if = "is_nothing")]
    pub dropped: u64,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde asks so")]
fn is_nothing(count: &u64) -> bool {
    *count == 0
}

/// Totals about a node's output, which its checker writes into the log when the checker ends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutputTotals {
    /// How many lines broke the protocol, including lines that were not logged because there were
    /// too many.
    pub broken: u64,
    /// How many lines were too long to be read.
    pub too_long: u64,
    /// How many messages were dropped because the receiver was too slow.
    pub dropped: u64,
}
