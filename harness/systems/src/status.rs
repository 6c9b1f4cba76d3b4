//! What a node reports about itself.
//!
//! A node's view of the cluster is read by polling. Reports show this view and faults use it to
//! find the leader. The check `replicas` compares digests of the nodes' replicated states, and
//! their exact [`RaftState`] if they report one.

use faults::Member;
use history::NodeId;
use records::{Counters, Role};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;
use workloads::BoxFuture;

/// What a node reports about itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeStatus {
    /// The node's role.
    pub role: Role,
    /// The node's term.
    pub term: u64,
    /// The leader that the node knows of.
    pub leader: Option<NodeId>,
    /// The node's commit index.
    pub commit: u64,
    /// The index of the last entry that the node has applied.
    pub applied: u64,
    /// The index of the last entry on stable storage.
    pub durable: u64,
    /// The index of the last entry in the log.
    pub last: u64,
    /// Event counters, if the node has them.
    pub counters: Option<Counters>,
}

impl NodeStatus {
    /// Returns the status of a node that reports only that it runs.
    #[must_use]
    pub fn running() -> Self {
        Self::of(Role::Running, 0)
    }

    /// Returns the status of a node that reports only its role and term.
    #[must_use]
    pub fn of(role: Role, term: u64) -> Self {
        Self {
            role,
            term,
            leader: None,
            commit: 0,
            applied: 0,
            durable: 0,
            last: 0,
            counters: None,
        }
    }
}

/// An atomic snapshot of a node's Raft state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RaftState {
    /// The node's identity as a member. A replacement of the node has a different identity.
    pub member: Member,
    /// The current term.
    pub term: u64,
    /// The leader of the current term, if the node knows it.
    pub leader: Option<Member>,
    /// The term on stable storage.
    pub stored_term: u64,
    /// The vote in `stored_term` on stable storage.
    pub stored_vote: Option<Member>,
    /// The commit index.
    pub commit: u64,
    /// The term of the entry at the commit index; 0 if unknown.
    pub commit_term: u64,
    /// The last index on stable storage, in the log or in a snapshot.
    pub stored: u64,
    /// The last index of the log.
    pub last: u64,
    /// The term of the last entry.
    pub last_term: u64,
    /// How often the process has removed entries from the end of its log.
    pub truncations: u64,
    /// The index of the last applied entry.
    pub applied: u64,
    /// The last index of the log that is on stable storage.
    pub durable: u64,
    /// The vote in the current term.
    pub vote: Option<Member>,
    /// The voters of the latest configuration in the log, sorted. During a change, the new voters.
    pub voters: Vec<Member>,
    /// The log index at which this configuration is known to apply.
    pub configured: u64,
    /// Whether the node is a follower that has applied its latest configuration, and is not a voter in it.
    pub is_non_voter: bool,
}

impl RaftState {
    /// Returns whether the node considers itself the leader.
    #[must_use]
    pub fn leads(&self) -> bool {
        self.leader == Some(self.member)
    }
}

/// The replicated state of a node at one index of the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaState {
    /// The index of the last applied entry, or the revision of the store. In a correct system, nodes
    /// that report the same index hold the same state.
    pub index: u64,
    /// A digest for each part of the state, such as `data` or `sessions`.
    pub digests: BTreeMap<String, String>,
    /// All keys and values, if the node returned them. They show in which keys two nodes differ.
    pub content: Option<BTreeMap<String, String>>,
}

/// Reads the status of one node.
pub trait Probe: Send {
    /// Returns the node's status within `limit`, apart from scheduling delays.
    ///
    /// # Errors
    /// Says why there is no status, as a sentence fragment: the node is down, paused or slow.
    fn status<'a>(&'a mut self, limit: Duration) -> BoxFuture<'a, Result<NodeStatus, String>>;

    /// Returns the exact state from the last answer to [`Probe::status`]. A contradiction between
    /// such states is a violation, so a system that reads the fields one by one must return `None`.
    fn raft_state(&self) -> Option<&RaftState> {
        None
    }

    /// Returns whether the node had voted in the term of the last answer to [`Probe::status`], if that may be judged.
    fn has_voted(&self) -> Option<bool> {
        None
    }

    /// Returns the version that the node reports within `limit`, or `None` if the system reports none.
    ///
    /// # Errors
    /// Says why there is no answer, as a sentence fragment.
    fn version(&mut self, _limit: Duration) -> BoxFuture<'_, Result<Option<String>, String>> {
        Box::pin(async { Ok(None) })
    }

    /// Has a node of a built-in system do the maintenance of this class within `limit`, and returns what it did.
    fn maintain<'a>(
        &'a mut self,
        class: &'a str,
        _arguments: faults::Random,
        _limit: Duration,
    ) -> BoxFuture<'a, Result<String, String>> {
        Box::pin(async move { Err(format!("the system has no `{class}`")) })
    }

    /// Returns digests of the node's own replicated state within `limit`, without asking other
    /// nodes. Returns `None` if the system does not provide them.
    ///
    /// # Errors
    /// Says why there is no answer, as a sentence fragment.
    fn state<'a>(
        &'a mut self,
        _limit: Duration,
    ) -> BoxFuture<'a, Result<Option<ReplicaState>, String>> {
        Box::pin(async { Ok(None) })
    }

    /// Waits until the node has applied the entry at `index`, and returns its state as of then. Returns
    /// `None` if the system cannot do this.
    ///
    /// # Errors
    /// Says why there is no answer, as a sentence fragment. For example, the node may already be
    /// past `index`.
    fn state_at<'a>(
        &'a mut self,
        _index: u64,
        _limit: Duration,
    ) -> BoxFuture<'a, Result<Option<ReplicaState>, String>> {
        Box::pin(async { Ok(None) })
    }
}

/// The probe of a system whose nodes report no status.
pub struct NoProbe;

impl Probe for NoProbe {
    fn status<'a>(&'a mut self, _: Duration) -> BoxFuture<'a, Result<NodeStatus, String>> {
        Box::pin(async { Err("the system has no `probe`".to_owned()) })
    }
}
