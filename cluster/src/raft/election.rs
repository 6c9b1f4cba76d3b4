//! Leader election (§5.2, §5.4.1), and how a leader notices that it has lost its quorum.
//!
//! A follower that hears from no leader for an election timeout first starts a *pre-vote* (thesis
//! §9.6): it asks whether it could win an election. It increments its term only if a quorum would
//! vote for it. A node that returns from a partition therefore does not depose a working leader.
//!
//! A node ignores vote requests and refuses pre-votes while it leads or hears from a leader. Only
//! messages from the leader count as contact; an answer to a pre-vote does not
//! (hashicorp/raft#609). A request from the presumed leader is never ignored, because it shows that
//! the sender has stepped down (hashicorp/raft#606).
//!
//! On a leader, the election timer implements *check-quorum*: a leader that has received no answer
//! from a quorum since the timer last fired steps down, so that clients look for another leader.
//!
//! A leader also steps down if new entries are not reaching the disks. A disk is *stalled* if it
//! has made no progress on outstanding writes for longer than the shortest election timeout. At
//! every heartbeat, the leader checks its own disk (etcd#13527) and its followers' disks. It steps
//! down if its own disk is stalled or if the working disks no longer form a quorum, because it
//! would otherwise block the cluster. A node with a stalled disk does not campaign either.

use super::event::{Effect, HardState, Timer};
use super::gate::DeferredAction;
use super::lease::LeaseState;
use super::message::{Body, NodeId, Payload, Position, Term};
use super::node::{Raft, RoleState};
use super::progress::{FollowerProgress, Leadership};
use super::quorum::VoteResult;
use super::reads::Reads;
use super::rules::{Campaign, Effects};
use std::collections::BTreeMap;

impl Raft {
    /// Handles the election timeout.
    pub(super) fn election_timeout(&mut self, effects: &mut Effects<'_>) {
        effects.push(Effect::SetTimer(Timer::Election));
        let durable = self.gate.durable_if_outstanding();
        // Writes are outstanding, and none has become durable since the previous timeout.
        let stalled = durable.is_some() && durable == self.durable_at_last_timeout;
        self.durable_at_last_timeout = durable;
        match &self.role_state {
            RoleState::Leader(_) => self.check_quorum(effects),
            // The disk is stalled. This node could not make its vote durable, and a higher term
            // would only disturb the other nodes.
            _ if stalled => {}
            _ => self.consider_campaign(effects),
        }
    }

    /// Starts a pre-vote, if this node may campaign. Called when a follower has heard from no
    /// leader for an election timeout.
    fn consider_campaign(&mut self, effects: &mut Effects<'_>) {
        self.has_contact = false;
        let id = self.config.id;
        let is_removed = !self.log.is_empty() && !self.configuration().voters.contains(&id);
        match effects.rules.campaign(self.membership.may_campaign(id), is_removed) {
            // A joining or removed node waits until a leader contacts it.
            Campaign::Wait => self.become_follower(self.hard_state.term, None, effects),
            Campaign::PreVote => self.request_pre_votes(effects),
            // Only a deliberate bug skips the pre-vote here.
            Campaign::Immediately => {
                self.leader = None;
                self.campaign(/* forced */ false, effects);
            }
        }
    }

    fn request_pre_votes(&mut self, effects: &mut Effects<'_>) {
        self.leader = None;
        self.role_state = RoleState::PreCandidate(BTreeMap::new());
        let body = Body::PreVote { term: self.hard_state.term + 1, last: self.log.last() };
        for peer in self.peers() {
            effects.push(self.send(peer, body.clone()));
        }
        self.count_pre_vote(self.config.id, self.hard_state.term + 1, true, effects);
    }

    /// Answers whether this node would vote for the sender in `term`.
    pub(super) fn answer_pre_vote(
        &mut self,
        from: NodeId,
        term: Term,
        last: Position,
        effects: &mut Effects<'_>,
    ) {
        let granted = term > self.hard_state.term
            && !self.ignores_election_by(from, effects)
            && effects.rules.is_up_to_date(last, self.log.last());
        effects.push(self.send(from, Body::PreVoteAnswer { term, granted }));
    }

    /// Counts an answer to a pre-vote for `term`.
    ///
    /// Starts the election once a quorum has granted the pre-vote.
    pub(super) fn count_pre_vote(
        &mut self,
        from: NodeId,
        term: Term,
        granted: bool,
        effects: &mut Effects<'_>,
    ) {
        // Only a deliberate bug counts a late answer to a pre-vote as a real vote.
        let is_candidate = matches!(self.role_state, RoleState::Candidate(_));
        if is_candidate
            && term == self.hard_state.term
            && effects.rules.counts_late_pre_vote(granted)
        {
            return self.count_vote(from, granted, effects);
        }

        let RoleState::PreCandidate(votes) = &mut self.role_state else { return };
        // A pre-vote is for the next term. An answer for any other term is outdated.
        if term != self.hard_state.term + 1 {
            return;
        }

        votes.insert(from, granted);
        match self.membership.quorum.tally(votes) {
            VoteResult::Won => self.campaign(/* forced */ false, effects),
            VoteResult::Lost => self.role_state = RoleState::Follower,
            VoteResult::Pending => {}
        }
    }

    /// Starts an election: increments the term, votes for itself and requests votes. The requests
    /// are sent, and the node's own vote counts, once the term, the vote and the log are durable.
    /// `forced` is set in a leadership transfer: voters then answer although they hear a leader.
    pub(super) fn campaign(&mut self, forced: bool, effects: &mut Effects<'_>) {
        self.gate.discard_held();
        let id = self.config.id;
        let term = self.hard_state.term + 1;
        self.set_hard_state(HardState { term, vote: Some(id) });
        self.role_state = RoleState::Candidate(BTreeMap::new());
        effects.push(Effect::SetTimer(Timer::Election));
        let last = self.log.last();
        for peer in self.peers() {
            let request = self.message(peer, Body::Vote { last, forced });
            self.when_durable(DeferredAction::Send(request), effects);
        }
        self.when_durable(DeferredAction::CountOwnVote, effects);
    }

    /// Answers a vote request in the current term. A node votes for at most one candidate in a
    /// term, and only if the candidate's log is at least as up-to-date as its own.
    pub(super) fn answer_vote(&mut self, from: NodeId, last: Position, effects: &mut Effects<'_>) {
        let granted = effects.rules.may_vote(self.hard_state.vote, from)
            && effects.rules.is_up_to_date(last, self.log.last());
        if !granted {
            effects.push(self.send(from, Body::VoteAnswer { granted: false }));
            return;
        }
        if self.hard_state.vote != Some(from) {
            self.set_hard_state(HardState { vote: Some(from), ..self.hard_state });
        }
        effects.push(Effect::SetTimer(Timer::Election));
        let answer = self.message(from, Body::VoteAnswer { granted: true });
        self.when_durable(DeferredAction::Send(answer), effects);
    }

    /// Counts a vote in the current term.
    pub(super) fn count_vote(&mut self, from: NodeId, granted: bool, effects: &mut Effects<'_>) {
        let RoleState::Candidate(votes) = &mut self.role_state else { return };
        votes.insert(from, granted);
        match self.membership.quorum.tally(votes) {
            VoteResult::Won => self.become_leader(effects),
            VoteResult::Lost => self.role_state = RoleState::Follower,
            VoteResult::Pending => {}
        }
    }

    /// Checks whether to ignore a campaign by `from`: this node is the leader, or has recently
    /// heard from a leader other than `from`.
    pub(super) fn ignores_election_by(&self, from: NodeId, effects: &mut Effects<'_>) -> bool {
        let hears_leader = match self.role_state {
            RoleState::Leader(_) => true,
            _ => self.has_contact && self.leader != Some(from),
        };
        effects.rules.ignores_candidate(hears_leader, self.configuration().contains(from))
    }

    /// Becomes leader after winning the election, and appends a no-op entry in the new term.
    fn become_leader(&mut self, effects: &mut Effects<'_>) {
        let last = self.log.last().index;
        let peers: Vec<NodeId> =
            self.configuration().members().into_iter().filter(|id| *id != self.config.id).collect();
        let followers = peers.iter().map(|peer| (*peer, FollowerProgress::new(last + 1))).collect();

        self.leader = Some(self.config.id);
        self.durable_at_last_heartbeat = (None, 0);
        // If this node was handing over its leadership, that transfer has failed.
        self.end_transfer(/* moved */ false, effects);

        let uncommitted = self.log.between(self.commit, last);
        self.role_state = RoleState::Leader(Box::new(Leadership {
            followers,
            first_of_term: last + 1,
            uncommitted_bytes: uncommitted.iter().map(|entry| entry.payload.size()).sum(),
            reads: Reads::default(),
            lease: LeaseState::default(),
            transfer: None,
            change: None,
        }));

        // A leader uses the election timer to check that a quorum still answers.
        effects.push(Effect::SetTimer(Timer::Election));
        effects.push(Effect::SetTimer(Timer::Heartbeat));

        self.append_own(Payload::Noop);
        for peer in peers {
            self.replicate(peer, effects);
        }
    }

    /// Steps down if no quorum has answered since the last election timeout.
    fn check_quorum(&mut self, effects: &mut Effects<'_>) {
        let RoleState::Leader(leadership) = &self.role_state else { return };
        if !self.heard_from_quorum(leadership) {
            return self.become_follower(self.hard_state.term, None, effects);
        }
        self.abandon_transfer(effects);
        let RoleState::Leader(leadership) = &mut self.role_state else { return };
        leadership.followers.values_mut().for_each(|follower| follower.answered = false);
    }

    /// Checks whether writes have made no progress for an election timeout, on this leader or on so
    /// many followers that no quorum remains. Called at each heartbeat.
    pub(super) fn has_stalled_writes(&mut self) -> bool {
        let durable = self.gate.durable_if_outstanding();
        let beats = self.config.election_beats;
        let (durable_before, stalled_beats) = self.durable_at_last_heartbeat;
        let stalled_beats = if durable.is_some() && durable == durable_before {
            stalled_beats.saturating_add(1)
        } else {
            0
        };
        self.durable_at_last_heartbeat = (durable, stalled_beats);
        let RoleState::Leader(leadership) = &self.role_state else { return false };
        let followers = &leadership.followers;
        let works = |id: NodeId| followers.get(&id).is_some_and(|f| !f.is_stalled(beats));
        stalled_beats >= beats
            || !self.membership.quorum.has_majority(|id| id == self.config.id || works(id))
    }

    /// Checks whether a quorum, this leader included, has answered since the last election timeout.
    pub(super) fn heard_from_quorum(&self, leadership: &Leadership) -> bool {
        let followers = &leadership.followers;
        let answered = |id: NodeId| followers.get(&id).is_some_and(|follower| follower.answered);
        self.membership.quorum.has_majority(|id| id == self.config.id || answered(id))
    }
}
