//! The settings of a node of the Raft core ([`raft`](crate::raft)), including its deliberate bugs.

use crate::bug::{self, Bugs};
use crate::raft::rules::Rules;
use crate::raft::{Configuration, NodeId};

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

/// The clock assumptions that lease reads depend on. They must hold on every node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Lease {
    /// The shortest election timeout, in microseconds.
    pub election_us: u64,
    /// The maximum clock drift, in parts per million.
    pub drift_ppm: u64,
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

/// Limits on messages and memory. `append_entries`, `appends_in_flight` and `apply_entries` are
/// treated as at least 1. A single entry that is larger than a byte limit is still sent, on its
/// own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Limits {
    /// The maximum number of entries in one append.
    pub append_entries: usize,
    /// The maximum number of bytes of commands in one append.
    pub append_bytes: usize,
    /// The maximum number of unanswered appends to one follower. When it is reached, entries
    /// accumulate, so a slow follower gets a few large appends instead of many small ones.
    pub appends_in_flight: usize,
    /// The maximum size of a leader's uncommitted commands, in bytes.
    pub uncommitted_bytes: usize,
    /// The maximum number of entries passed to the state machine at once, so that applying a long
    /// log does not block the node.
    pub apply_entries: usize,
    /// The maximum number of entries kept in the log after a snapshot covers them. These entries
    /// let a follower that is slightly behind catch up without a snapshot. May be 0.
    pub tail_entries: u64,
    /// The maximum total size, in bytes, of the commands kept in the log after a snapshot covers
    /// them.
    pub tail_bytes: usize,
    /// The maximum number of reads awaiting confirmation.
    pub reads_waiting: usize,
    /// How many entries a learner may lag behind and still be promoted to voter.
    pub catch_up_entries: u64,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            append_entries: 1024,
            append_bytes: 1 << 20,
            appends_in_flight: 4,
            uncommitted_bytes: 64 << 20,
            apply_entries: 1024,
            tail_entries: 4096,
            tail_bytes: 16 << 20,
            reads_waiting: 4096,
            catch_up_entries: 256,
        }
    }
}
