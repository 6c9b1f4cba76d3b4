//! The invariants of a single node, checked after every step in debug builds and tests.
//!
//! [`simulator`](crate::simulator) and the model in `cluster/tests/it/model` see all nodes. They
//! check the invariants that relate nodes to each other: election safety, log matching, leader
//! completeness and state machine safety.

use super::event::HardState;
use super::node::{Raft, RoleState};

impl Raft {
    /// Checks the invariants of this node. `before` is its hard state before the step.
    ///
    /// # Errors
    /// Returns a description of the first invariant that does not hold.
    pub fn check(&self, before: HardState) -> Result<(), String> {
        let now = self.hard_state;
        let last = self.log.last();
        let require = |holds: bool, invariant: &str| {
            if holds { Ok(()) } else { Err(format!("n{}: {invariant}", self.config.id)) }
        };

        require(now.term >= before.term, "terms only grow")?;
        require(
            now.term > before.term || before.vote.is_none() || now.vote == before.vote,
            "a vote is for a whole term",
        )?;

        require(last.term <= now.term, "no entry is of a later term than the node")?;
        require(self.gate.durable() <= last.index, "what is durable is part of the log")?;
        require(self.commit <= last.index, "what is committed is part of the log")?;
        require(self.applied <= self.commit, "only what is committed was handed out")?;
        let base = self.log.base().index;
        require(base <= self.applied, "what is forgotten was applied")?;
        require(
            self.snapshot.as_ref().map_or(0, |snapshot| snapshot.last.index) >= base,
            "a snapshot covers what is forgotten",
        )?;

        match &self.role_state {
            RoleState::Follower => {
                require(self.leader != Some(self.config.id), "no one follows itself")
            }
            RoleState::PreCandidate(_) => {
                require(self.leader.is_none(), "pre-candidates have no leader")
            }
            RoleState::Candidate(_) => {
                require(self.leader.is_none(), "candidates have no leader")?;
                require(now.vote == Some(self.config.id), "a candidate voted for itself")
            }
            RoleState::Leader(leadership) => {
                require(self.leader == Some(self.config.id), "a leader knows it")?;
                require(now.vote == Some(self.config.id), "a leader voted for itself")?;
                require(last.term == now.term, "a leader's log ends in its own term")?;
                require(
                    leadership.followers.values().all(|follower| {
                        follower.matched < follower.next && follower.next <= last.index + 1
                    }),
                    "what a follower matches comes before what it gets next",
                )?;
                let reads = &leadership.reads;
                require(reads.confirmed <= reads.started, "only rounds that started are confirmed")
            }
        }
    }
}
