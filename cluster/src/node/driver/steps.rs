//! Logs the steps that explain a failure afterwards: roles, votes, truncations and members.
//!
//! A line states what the node did and what it knew, never whether that was right. Requests are not logged.

use super::Driver;
use crate::advice;
use crate::log::{info, warning};
use crate::raft::{Body, Effect, Message, Role};

impl Driver {
    /// Logs a granted vote before the Raft core gets it, and warns once if a heartbeat shows that
    /// this node has lost entries.
    pub(super) fn log_arrival(&mut self, message: &Message) {
        // A heartbeat's commit index is capped at what this node has acknowledged in that term.
        // An index beyond the log therefore means that acknowledged entries are gone.
        if let Body::Heartbeat { commit, .. } = message.body
            && commit > self.raft.last().index
            && message.term >= self.raft.term()
            && !self.roster.has_warned_of_loss
        {
            self.roster.has_warned_of_loss = true;
            warning!(
                "node {} counts on entry {commit} here, but {}. If this is an old copy of the data \
                 directory, start the node on the current one. Otherwise {}",
                message.from,
                self.log_state(),
                advice::replace(self.raft.id())
            );
        }
        if matches!(message.body, Body::VoteAnswer { granted: true })
            && self.role == Role::Candidate
        {
            info!("gets a vote from node {} for term {}", message.from, message.term);
        }
    }

    /// Logs an effect before it is carried out.
    pub(super) fn log_effect(&self, effect: &Effect) {
        match effect {
            Effect::Role { role, term, leader } => self.log_role(*role, *term, *leader),
            Effect::Send(Message { to, term, body: Body::VoteAnswer { granted }, .. }) => {
                let verb = if *granted { "votes for" } else { "refuses its vote to" };
                info!("{verb} node {to} in term {term}; {}", self.log_state());
            }
            Effect::Persist(batch) => {
                if let Some(index) = batch.truncate_from {
                    info!("discards its entries from index {index} on");
                }
            }
            Effect::Membership(members) => info!(
                "has voters {:?}, outgoing voters {:?} and learners {:?}",
                members.voters, members.outgoing, members.learners
            ),
            _ => {}
        }
    }

    fn log_role(&self, role: Role, term: u64, leader: Option<u64>) {
        let log = self.log_state();
        if self.role == Role::Leader && role != Role::Leader {
            info!("stops leading; {log}");
        }
        match (role, leader) {
            (Role::Leader, _) => info!("leads term {term}; {log}"),
            (Role::Follower, Some(leader)) => info!("follows node {leader} in term {term}"),
            (Role::Follower, None) => info!("follows nobody in term {term}"),
            (Role::PreCandidate, _) => info!("asks whether it could win an election after {term}"),
            (Role::Candidate, _) => info!("asks for votes in term {term}; {log}"),
        }
    }

    fn log_state(&self) -> String {
        format!("its log ends at {}, committed up to {}", self.raft.last(), self.raft.commit())
    }
}
