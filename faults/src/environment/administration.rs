//! Administrative operations on a running cluster: membership changes, leadership transfers and snapshots.
//!
//! Each call returns once the cluster confirms that the operation is complete, or gives up with an error. A failed call
//! may be retried, and the retry skips the steps that were already completed.

use crate::environment::ObservedProcess;
use crate::error::{EnvironmentError, TryFuture};
use history::NodeId;
use serde::{Deserialize, Serialize};
use std::fmt;

/// One incarnation of a node in the cluster. A node that is removed and added again becomes a new member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Member {
    /// The node.
    pub node: NodeId,
    /// How many times the node had been replaced before this membership began; 0 for the first.
    #[serde(rename = "life")]
    pub incarnation: u32,
}

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.incarnation {
            0 => self.node.fmt(f),
            incarnation => write!(f, "{}, incarnation {}", self.node, incarnation + 1),
        }
    }
}

/// A committed cluster configuration. Only a later membership change can replace it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Members {
    /// The log index of the configuration entry. Configurations are ordered by it.
    pub index: u64,
    /// The members that vote.
    pub voters: Vec<Member>,
    /// The members that receive the log but do not vote.
    pub learners: Vec<Member>,
}

impl Members {
    /// Returns the voting member for this node, or `None` if the node is not a voter.
    #[must_use]
    pub fn voter(&self, node: NodeId) -> Option<Member> {
        self.voters.iter().copied().find(|member| member.node == node)
    }
}

/// A completed transfer of leadership.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Handover {
    /// The previous leader.
    pub from: NodeId,
    /// The term of the previous leader.
    pub from_term: u64,
    /// The new leader.
    pub to: NodeId,
    /// The term of the new leader.
    pub to_term: u64,
}

/// The result of asking a node for a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotTaken {
    /// The node.
    pub node: NodeId,
    /// The last log index in the node's newest snapshot before the request; 0 if it had no snapshot.
    pub before: u64,
    /// The last log index in the node's newest snapshot after the request, as reported by the node.
    pub after: u64,
}

/// Administers the cluster under test.
pub trait Administration: Send + Sync {
    /// Checks whether the node could be replaced after its removal, without changing anything. The error says why
    /// not.
    fn may_leave(&self, _node: NodeId) -> Result<(), EnvironmentError> {
        Ok(())
    }

    /// Removes the node from the cluster. Returns the configuration without it.
    fn remove(&self, node: NodeId) -> TryFuture<'_, Members>;

    /// Removes several nodes, in a single change if the system can do that. Returns the configuration without them.
    fn remove_all<'a>(&'a self, nodes: &'a [NodeId]) -> TryFuture<'a, Members> {
        Box::pin(async move {
            let mut without = Members::default();
            for &node in nodes {
                without = self.remove(node).await?;
            }
            Ok(without)
        })
    }

    /// Returns the node's last process if it was seen to end and no other one is running. A node may end by itself when
    /// it learns of its removal.
    fn ended_process(&self, _node: NodeId) -> Option<ObservedProcess> {
        None
    }

    /// Terminates the process of a removed node, and starts a new one with an empty data folder and a new identity. If
    /// the new process is already running, this only reports its state.
    fn replace(&self, node: NodeId) -> TryFuture<'_, ObservedProcess>;

    /// Adds the replaced node as a learner, without promoting it. By default this is left to [`Self::admit`].
    fn add_learner(&self, _node: NodeId) -> TryFuture<'_, ()> {
        Box::pin(async { Ok(()) })
    }

    /// Adds the replaced node as a learner, waits until it has caught up, and promotes it to a voter. Returns the
    /// configuration in which the node votes.
    fn admit(&self, node: NodeId) -> TryFuture<'_, Members>;

    /// Returns how often a membership change for these nodes has failed because the cluster did not complete it in
    /// time.
    fn timed_out_changes(&self, nodes: &[NodeId]) -> usize;

    /// Asks the leader to transfer its leadership to the node.
    fn transfer(&self, to: NodeId) -> TryFuture<'_, Handover>;

    /// Asks the node for a snapshot of everything it has applied.
    fn snapshot(&self, node: NodeId) -> TryFuture<'_, SnapshotTaken>;
}
