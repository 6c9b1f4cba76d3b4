//! What the live view shows of a cluster. Like an event, it is no evidence, and is written to no file.

use crate::Role;
use history::NodeId;

/// What the live view shows of a cluster at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LiveCluster {
    /// All nodes, in order.
    pub nodes: Vec<LiveNode>,
    /// Faults in effect, such as `kill n2`.
    pub faults: Vec<String>,
    /// `None` if no client of the harness works.
    pub completions: Option<Completions>,
}

/// What the live view shows of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LiveNode {
    /// The node.
    pub id: NodeId,
    /// The state of its process, or its role.
    pub condition: NodeCondition,
    /// Whether faults keep it from exchanging messages with a majority.
    pub is_cut_off: bool,
}

/// The state of a node. Only a node that runs and answers has a role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeCondition {
    /// The node has no process, or is not ready yet.
    Down,
    /// The process is stopped.
    Paused,
    /// The process runs, but did not answer the last request for its status.
    Silent,
    /// The process runs, and the system reports no roles.
    Up,
    /// The last answer of the node. The term is 0 in a system without terms.
    Reports(Role, u64),
}

/// How many operations have completed so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Completions {
    /// Operations that happened.
    pub ok: u64,
    /// Operations that certainly did not happen.
    pub fail: u64,
    /// Operations that may or may not have happened.
    pub info: u64,
}
