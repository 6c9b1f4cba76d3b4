//! The observable state of a node, for its driver, for status requests and for tests.

use super::event::{HardState, Role};
use super::message::{Index, NodeId, Position, Term};
use super::node::{Raft, RoleState};
use super::quorum::Configuration;
use std::collections::BTreeMap;

impl Raft {
    /// Returns this node's ID.
    pub fn id(&self) -> NodeId {
        self.config.id
    }

    /// Returns the current role.
    pub fn role(&self) -> Role {
        match self.role_state {
            RoleState::Follower => Role::Follower,
            RoleState::PreCandidate(_) => Role::PreCandidate,
            RoleState::Candidate(_) => Role::Candidate,
            RoleState::Leader(_) => Role::Leader,
        }
    }

    /// Returns the current term.
    pub fn term(&self) -> Term {
        self.hard_state.term
    }

    /// Returns the current term and the vote in it, whether or not they are durable.
    pub fn hard_state(&self) -> HardState {
        self.hard_state
    }

    /// Returns the leader of the current term, if known.
    pub fn leader(&self) -> Option<NodeId> {
        self.leader
    }

    /// Returns the highest index known to be committed.
    pub fn commit(&self) -> Index {
        self.commit
    }

    /// Returns the highest index that was passed to the driver to be applied.
    pub fn applied(&self) -> Index {
        self.applied
    }

    /// Returns the log index of the active configuration; 0 for the initial configuration.
    pub(crate) fn configured_at(&self) -> Index {
        self.membership.newest().0
    }

    /// Returns the index of the first entry in the log, or of the next entry if the log is empty.
    pub fn first(&self) -> Index {
        self.log.base().index + 1
    }

    /// Returns the last position in the log, whether or not it is durable.
    pub fn last(&self) -> Position {
        self.log.last()
    }

    /// Returns the last index of the log that would survive a crash.
    pub fn durable(&self) -> Index {
        self.gate.durable()
    }

    /// Returns the term of the entry at `index`, or `None` if the log does not contain that index.
    pub fn term_at(&self, index: Index) -> Option<Term> {
        self.log.term_at(index)
    }

    /// Returns the applied entries after `index` that are still in the log.
    pub(crate) fn applied_after(&self, index: Index) -> &[super::Entry] {
        self.log.between(index, self.applied)
    }

    /// Returns the entries that are not applied yet, committed or not.
    pub(crate) fn unapplied(&self) -> &[super::Entry] {
        self.log.between(self.applied, self.log.last().index)
    }

    /// Returns the configuration in effect: the latest one in the log, committed or not.
    pub fn configuration(&self) -> &Configuration {
        self.membership.newest().1
    }

    /// Returns each follower's match index. Empty unless this node is the leader.
    pub fn matched(&self) -> BTreeMap<NodeId, Index> {
        match &self.role_state {
            RoleState::Leader(leadership) => {
                leadership.followers.iter().map(|(id, follower)| (*id, follower.matched)).collect()
            }
            _ => BTreeMap::new(),
        }
    }
}
