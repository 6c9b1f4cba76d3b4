//! Normalizes equivalent node states, so that a model checker can treat them as one.
//!
//! Two nodes can differ in values that do not affect what they can do next:
//!
//! * Ticket numbers are only names. No event reveals their absolute values.
//! * Some counters affect only *when* a node does something, for example how many heartbeats a
//!   follower has left unanswered. A model checker that lets every timer fire at any moment
//!   explores all these orders anyway, so the counters can be reset. The resulting
//!   state can also occur in a real run.

use super::node::{Raft, RoleState};
use super::progress::FollowerProgress;

impl Raft {
    /// Resets the values that do not affect what this node can do next, assuming that any timer may
    /// fire at any time. Returns the number that was subtracted from its tickets. The caller must
    /// subtract the same number from the tickets of outstanding batches.
    pub fn normal_form(&mut self) -> u64 {
        self.has_contact = false;
        self.durable_at_last_timeout = None;
        self.durable_at_last_heartbeat = (None, 0);
        match &mut self.role_state {
            // A follower without recent contact answers the same whether or not it knows the
            // leader. It learns the leader again from the next message.
            RoleState::Follower => self.leader = None,
            RoleState::Leader(leadership) => {
                leadership.followers.values_mut().for_each(FollowerProgress::reset_counters);
            }
            RoleState::PreCandidate(_) | RoleState::Candidate(_) => {}
        }
        self.gate.renumber()
    }
}
