//! The settings of a node of the Raft core ([`raft`](crate::raft)), including its deliberate bugs.

use crate::bug::{self, Bugs};
use crate::raft::rules::Rules;
use crate::raft::{Configuration, Lease, Limits, NodeId};

pub(crate) use crate::bug::{Bug, Mark};

/// The settings of one node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Config {
    /// This node's ID.
    pub id: NodeId,
    /// The initial cluster configuration, used until the log contains one. Empty for a node that
    /// joins an existing cluster: it waits until a leader contacts it.
    pub configuration: Configuration,
    /// Limits on messages and memory.
    pub limits: Limits,
    /// The number of heartbeats in the shortest election timeout. A leader steps down if writes
    /// stall for more heartbeats than this, on its own disk or on too many followers.
    pub election_beats: u8,
    /// The clock guarantees for lease reads, if they are enabled (see `raft::lease`). Must be the
    /// same on all nodes.
    pub lease: Option<Lease>,
    /// The enabled bugs; none in a correct node.
    pub bugs: Bugs,
}

impl Config {
    /// Returns the settings of a correct node with default limits.
    pub fn new(id: NodeId, configuration: Configuration) -> Config {
        let limits = Limits::default();
        let bugs = Bugs::NONE;
        Config { id, configuration, limits, election_beats: 3, lease: None, bugs }
    }

    /// The rules of Raft that this node follows.
    pub(crate) fn rules(&self) -> Box<dyn Rules> {
        bug::rules(self.bugs)
    }
}
