//! Names one process of a node. A node has a new process after each restart.

use faults::{ObservedProcess, ProcessState};
use history::NodeId;
use serde::{Deserialize, Serialize};
use std::fmt;

/// A process of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct NodeProcess {
    /// The node.
    pub node: NodeId,
    /// The process ID.
    pub pid: i32,
}

impl fmt::Display for NodeProcess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (process {})", self.node, self.pid)
    }
}

pub(super) fn sighting(node: NodeId, pid: i32, state: ProcessState) -> ObservedProcess {
    // Process IDs are positive, so the conversion is lossless.
    ObservedProcess { node, pid: pid.unsigned_abs(), state }
}
