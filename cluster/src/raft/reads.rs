//! Linearizable reads without a log entry (§8; ReadIndex in thesis §6.4).
//!
//! A leader can be deposed without noticing. Another leader then commits entries that the deposed
//! leader does not have. A read therefore needs proof that this node still led *after* the read
//! arrived.
//!
//! Heartbeats carry the number of a *round*, and a round is confirmed once a quorum has answered
//! it. At that point no leader of a later term can have committed anything before the read arrived.
//! The read can thus be served at its *read index*: the leader's commit index when the read
//! arrived.
//!
//! A read that arrives while round 7 is in progress waits for round 8, which starts when round 7 is
//! confirmed. An answer to round 7 may have been sent before the read arrived, and would prove
//! nothing about that read (etcd#20418).
//!
//! A new leader does not know which entries of earlier terms are committed, only that its own no-op
//! entry follows them (§5.4.2). A read therefore waits at least until the no-op is applied.
//!
//! Reads that arrive together share a round, and only one round is in progress at a time. More load
//! thus leads to more reads per round, not to more rounds. A partitioned leader confirms no rounds,
//! so the number of waiting reads is limited.

use super::event::{Effect, Rejection};
use super::message::{Index, NodeId};
use super::node::{Raft, RoleState};
use super::rules::Effects;
use std::collections::VecDeque;

/// A leader's pending reads, and the heartbeat rounds that confirm them.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Reads {
    /// The newest heartbeat round that was started.
    pub(super) started: u64,
    /// The newest heartbeat round that a quorum has answered.
    pub(super) confirmed: u64,
    /// Waiting reads in order of arrival. Their rounds and indexes never decrease.
    pub(super) waiting: VecDeque<WaitingRead>,
}

/// A read that waits for confirmation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct WaitingRead {
    tag: u64,
    /// The heartbeat round that confirms this read. It starts after the read arrived.
    round: u64,
    /// The index that must be applied before the read is answered.
    index: Index,
}

impl Reads {
    fn needs_round(&self) -> bool {
        self.started == self.confirmed
            && self.waiting.back().is_some_and(|read| read.round > self.started)
    }

    /// Fails all waiting reads, because this node no longer leads.
    pub(super) fn abandon(self, leader: Option<NodeId>, effects: &mut Effects<'_>) {
        let reason = Rejection::NotLeader { leader };
        for WaitingRead { tag, index, .. } in self.waiting {
            // Always true, unless a deliberate bug is enabled.
            let fails = effects.rules.fails_unconfirmed_read();
            effects.push(match fails {
                true => Effect::ReadFailed { tag, reason },
                false => Effect::ReadReady { tag, index },
            });
        }
    }
}

impl Raft {
    /// Queues reads, identified by `tags`, until a round confirms them. Refuses them if this node
    /// does not lead, or if too many reads are waiting.
    pub(super) fn read(&mut self, tags: &[u64], effects: &mut Effects<'_>) {
        // Only deliberate bugs answer without a confirmation.
        if effects.rules.answers_reads_unconfirmed(tags.len(), self.role(), &|| self.may_be_stale())
        {
            let index = self.commit.min(self.applied);
            effects.extend(tags.iter().map(|tag| Effect::ReadReady { tag: *tag, index }));
            return;
        }

        let commit = self.commit;
        let leader = self.leader;
        let RoleState::Leader(leadership) = &mut self.role_state else {
            let reason = Rejection::NotLeader { leader };
            effects.extend(tags.iter().map(|tag| Effect::ReadFailed { tag: *tag, reason }));
            return;
        };

        let index = effects.rules.read_index(commit, leadership.first_of_term);
        let round = effects.rules.read_round(leadership.reads.started);
        let room = self.config.limits.reads_waiting.saturating_sub(leadership.reads.waiting.len());
        let (taken, refused) = tags.split_at(room.min(tags.len()));

        leadership.reads.waiting.extend(taken.iter().map(|tag| WaitingRead {
            tag: *tag,
            round,
            index,
        }));
        let reason = Rejection::Overloaded;
        effects.extend(refused.iter().map(|tag| Effect::ReadFailed { tag: *tag, reason }));

        self.advance_reads(effects);
    }

    /// Checks whether this node might give a stale answer to a read: it is not the leader, it has
    /// not committed an entry of its term, or no quorum has answered it since the last election
    /// timeout.
    fn may_be_stale(&self) -> bool {
        match &self.role_state {
            RoleState::Leader(leadership) => {
                self.commit < leadership.first_of_term || !self.heard_from_quorum(leadership)
            }
            _ => true,
        }
    }

    /// Answers the reads that are confirmed, and starts the next round if a read needs it. Called
    /// after every event that can unblock a read: an answered heartbeat, a commit or a new read.
    pub(super) fn advance_reads(&mut self, effects: &mut Effects<'_>) {
        self.answer_confirmed_reads(effects);
        let RoleState::Leader(leadership) = &self.role_state else { return };
        if leadership.reads.needs_round() {
            self.start_round();
            self.send_heartbeats(effects);
            // A leader without followers is its own quorum, so the new round is already confirmed.
            self.answer_confirmed_reads(effects);
        }
    }

    /// Updates the confirmed round, and answers the reads whose round is confirmed and whose index
    /// is applied.
    fn answer_confirmed_reads(&mut self, effects: &mut Effects<'_>) {
        let RoleState::Leader(leadership) = &mut self.role_state else { return };
        let id = self.config.id;
        let started = leadership.reads.started;
        let round = |voter: NodeId| match leadership.followers.get(&voter) {
            _ if voter == id => started,
            Some(follower) => follower.round,
            None => 0,
        };
        // A new configuration may need more answers than the previous one, but confirmed rounds
        // stay confirmed.
        let confirmed = self.membership.quorum.reached(round);
        leadership.reads.confirmed = leadership.reads.confirmed.max(confirmed);
        self.round_confirmed();
        let RoleState::Leader(leadership) = &mut self.role_state else { return };
        let confirmed = leadership.reads.confirmed;
        let applied = self.commit.min(self.applied);
        let waiting = &mut leadership.reads.waiting;
        let ready = waiting.partition_point(|r| r.round <= confirmed && r.index <= applied);
        for read in waiting.drain(..ready) {
            effects.push(Effect::ReadReady { tag: read.tag, index: read.index });
        }
    }
}
