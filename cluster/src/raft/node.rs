//! The state of one node, and the dispatch of events.
//!
//! The parts of the algorithm are in `election`, `replication`, `reads` and so on, each in its own
//! `impl Raft`. This file contains what they share: terms, following a leader, committing entries,
//! and the invariant checks after every step.

use super::event::{ClockReading, Effect, Event, HardState, Recovered, Snapshot, Timer};
use super::gate::{DeferredAction, DurabilityGate};
use super::log::Log;
use super::membership::Membership;
use super::message::{Body, Index, Message, NodeId, Term};
use super::progress::Leadership;
use super::rules::{Effects, Rules};
use crate::config::Config;
use std::collections::BTreeMap;
use std::sync::Arc;

/// One node of a cluster. The [module](super) describes how to drive it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Raft {
    pub(super) config: Config,
    /// The current term and this node's vote in it, possibly not durable yet.
    pub(super) hard_state: HardState,
    pub(super) log: Log,
    pub(super) membership: Membership,
    /// Tracks what is durable, and holds the votes and acknowledgements that wait for the disk.
    pub(super) gate: DurabilityGate,
    /// The highest index known to be committed (`commitIndex` in Figure 2).
    pub(super) commit: Index,
    /// The highest index that was applied or restored from a snapshot (`lastApplied` in Figure 2).
    /// Never greater than `commit`.
    pub(super) applied: Index,
    /// The newest durable snapshot.
    pub(super) snapshot: Option<Snapshot>,
    /// The leader of the current term, if known.
    pub(super) leader: Option<NodeId>,
    /// Whether this node has heard from the leader within a minimum election timeout. With leases,
    /// the flag stays set when the term changes, and is set after a restart. In both cases the node
    /// may have confirmed a lease that is still valid.
    pub(super) has_contact: bool,
    /// The current time, set by the driver. Stays 0 without leases.
    pub(super) now: ClockReading,
    /// The durable ticket when the election timer last fired, or `None` if no write was
    /// outstanding. If the ticket is the same at the next timeout, the disk is stalled.
    pub(super) durable_at_last_timeout: Option<u64>,
    /// On a leader, the durable ticket at the last heartbeat (`None` if no write was outstanding),
    /// and for how many heartbeats it has not changed.
    pub(super) durable_at_last_heartbeat: (Option<u64>, u8),
    /// The tag of a leadership transfer whose target has started a new term. The transfer ends when
    /// this node hears from a leader.
    pub(super) handed_over: Option<u64>,
    pub(super) role_state: RoleState,
}

/// The role of a node, with the state that only this role has.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum RoleState {
    Follower,
    /// The answers to this node's pre-vote requests so far.
    PreCandidate(BTreeMap<NodeId, bool>),
    /// The votes received so far. The candidate's own vote is included once it is durable.
    Candidate(BTreeMap<NodeId, bool>),
    Leader(Box<Leadership>),
}

impl Raft {
    /// Creates a node from the state read back from disk. The node is inactive until
    /// [`Raft::start`].
    ///
    /// # Panics
    /// Panics if the recovered entries have gaps, or if there is a gap between the snapshot and the
    /// log.
    pub fn new(config: Config, recovered: Recovered) -> Raft {
        let rules = &mut *config.rules();
        let Recovered { hard_state, snapshot, base, log } = recovered;
        let covered = snapshot.as_ref().map(|snapshot| snapshot.last).unwrap_or_default();
        assert!(base.index <= covered.index, "n{}: {base} is not in the snapshot", config.id);

        let membership = Membership::recovered(&config, snapshot.as_ref(), &log, rules);
        let log = Log::recovered(base, log);
        // Only the snapshot is known to be committed. The node learns the rest from a leader.
        let mut raft = Raft {
            gate: DurabilityGate::new(log.last().index),
            config,
            hard_state,
            log,
            membership,
            commit: covered.index,
            applied: covered.index,
            snapshot: None,
            leader: None,
            has_contact: false,
            now: ClockReading::default(),
            durable_at_last_timeout: None,
            durable_at_last_heartbeat: (None, 0),
            handed_over: None,
            role_state: RoleState::Follower,
        };

        if let Some(snapshot) = snapshot {
            raft.recover(snapshot, rules);
        }
        raft
    }

    /// Restores the snapshot metadata. If the log does not contain the snapshot's last entry, the
    /// node crashed after the snapshot had arrived and before the log was replaced. This function
    /// then replaces the log.
    fn recover(&mut self, snapshot: Snapshot, rules: &mut dyn Rules) {
        if snapshot.last.term > self.hard_state.term {
            self.set_hard_state(HardState { term: snapshot.last.term, vote: None });
        }
        if !self.log.contains(snapshot.last) {
            self.log = Log::after(snapshot.last);
            self.membership = Membership::from_snapshot(&snapshot, rules);
            self.gate.write_reset(snapshot.clone());
        }
        self.snapshot = Some(snapshot);
    }

    /// Starts the node: sets the election timer and reports its configuration and role. Must be
    /// called once.
    pub fn start(&mut self, effects: &mut Vec<Effect>) {
        self.with_rules(effects, Raft::begin);
    }

    /// Processes one event and adds its effects to `effects`.
    ///
    /// # Panics
    /// Panics if an invariant of Raft is violated, which is impossible in a correct cluster with
    /// working disks.
    pub fn step(&mut self, event: Event, effects: &mut Vec<Effect>) {
        self.with_rules(effects, |raft, effects| raft.process(event, effects));
    }

    /// Calls `act` with the rules that this node follows.
    fn with_rules(
        &mut self,
        effects: &mut Vec<Effect>,
        act: impl FnOnce(&mut Raft, &mut Effects<'_>),
    ) {
        let first_new_effect = effects.len();
        let mut rules = self.config.rules();
        act(self, &mut Effects { effects, rules: &mut *rules });
        rules.end_step(effects, first_new_effect);
    }

    /// Starts the node: sets its timers, and reports its members and its role. The `recovered_…`
    /// rules return the vote and the commit index unchanged, unless a deliberate bug is enabled.
    fn begin(&mut self, effects: &mut Effects<'_>) {
        self.hard_state.vote = effects.rules.recovered_vote(self.hard_state.vote);
        effects.push(Effect::SetTimer(Timer::Election));
        if self.keeps_leases() {
            // The node may have confirmed a leader's lease just before it stopped.
            self.has_contact = true;
            effects.push(Effect::SetTimer(Timer::Contact));
        }
        effects.push(Effect::Membership(Arc::clone(self.membership.newest().1)));
        effects.push(self.role_effect());
        let committed = effects.rules.recovered_commit(self.commit, self.log.last().index);
        self.commit_up_to(committed, effects);
        self.gate.finish(self.log.last().index, effects);
    }

    /// Passes an event to its handler, and emits the resulting writes and any change of role. Debug
    /// builds then check the invariants.
    fn process(&mut self, event: Event, effects: &mut Effects<'_>) {
        let role_before = self.role_effect();
        let hard_state_before = self.hard_state;

        match event {
            Event::Timeout(Timer::Contact) => self.has_contact = false,
            Event::Timeout(Timer::Election) => self.election_timeout(effects),
            Event::Timeout(Timer::Heartbeat) => self.heartbeat_timeout(effects),
            Event::Receive(message) => self.receive(message, effects),
            Event::Propose(proposals) => self.propose(proposals, effects),
            Event::Read(tags) => self.read(&tags, effects),
            Event::ReadByLease(tags) => self.read_by_lease(&tags, effects),
            Event::Change { tag, change } => self.change(tag, &change, effects),
            Event::Transfer { tag, to } => self.transfer(tag, to, effects),
            Event::Durable { ticket } => self.durable_up_to(ticket, effects),
            Event::ApplyMore => {
                self.apply_committed(effects);
                self.advance_reads(effects);
            }
            Event::SnapshotTaken(snapshot) => self.snapshot_taken(snapshot, effects),
            Event::SnapshotArrived { from, term, snapshot } => {
                self.snapshot_arrived(from, term, snapshot, effects);
            }
            Event::SnapshotSent { to, index, arrived } => {
                self.snapshot_sent(to, index, arrived, effects);
            }
        }

        self.gate.finish(self.log.last().index, effects);
        let role_after = self.role_effect();
        if role_after != role_before {
            effects.push(role_after);
        }

        if cfg!(debug_assertions)
            && let Err(broken) = self.check(hard_state_before)
        {
            effects.rules.check_invariant(false, format_args!("{broken}: {self:#?}"));
        }
    }

    fn durable_up_to(&mut self, ticket: u64, effects: &mut Effects<'_>) {
        for action in self.gate.confirm_durable(ticket) {
            self.perform(action, effects);
        }
        self.advance_commit(effects);
    }

    /// Performs the action once all writes so far are durable, which may be immediately.
    pub(super) fn when_durable(&mut self, action: DeferredAction, effects: &mut Effects<'_>) {
        if effects.rules.waits_for_disk(&action, self.gate.has_outstanding_writes()) {
            self.gate.hold(action);
        } else {
            self.perform(action, effects);
        }
    }

    fn perform(&mut self, action: DeferredAction, effects: &mut Effects<'_>) {
        match action {
            DeferredAction::Send(message) => effects.push(Effect::Send(message)),
            DeferredAction::CountOwnVote => self.count_vote(self.config.id, true, effects),
        }
    }

    /// Applies the rules about terms to a message (§5.1), then passes it to its handler.
    fn receive(&mut self, message: Message, effects: &mut Effects<'_>) {
        let Message { from, to, term, body } = message;

        // Messages are accepted from any sender. The sender may be a leader or candidate under a
        // configuration that this node has not received yet (§6). The configuration only determines
        // whose votes count and which nodes campaign.
        if to != self.config.id || from == to {
            return;
        }

        // A pre-vote never changes the receiver's state, whatever its term.
        if let Body::PreVote { term, last } = body {
            return self.answer_pre_vote(from, term, last, effects);
        }

        // A node that hears from a leader ignores candidates of later terms. With leases, it also
        // ignores those of its current term, because it may have confirmed a lease in an earlier term.
        let may_ignore_term =
            term > self.hard_state.term || (term == self.hard_state.term && self.keeps_leases());
        let is_unforced_vote_request = matches!(body, Body::Vote { forced: false, .. });
        if may_ignore_term && is_unforced_vote_request && self.ignores_election_by(from, effects) {
            return;
        }

        if term > self.hard_state.term {
            let is_from_leader = matches!(body, Body::Append { .. } | Body::Heartbeat { .. });
            self.become_follower(term, is_from_leader.then_some(from), effects);
        }

        // Count pre-vote answers before the check for old terms, because the sender may grant a
        // pre-vote while its own term is lower.
        if let Body::PreVoteAnswer { term, granted } = body {
            return self.count_pre_vote(from, term, granted, effects);
        }

        let is_old = term < self.hard_state.term;
        if is_old && !effects.rules.accepts_stale_message(&body, self.role()) {
            return self.reject_stale_request(from, body, effects);
        }

        match body {
            Body::PreVote { .. } | Body::PreVoteAnswer { .. } => {}
            Body::Vote { last, .. } => self.answer_vote(from, last, effects),
            Body::VoteAnswer { granted } => self.count_vote(from, granted, effects),
            Body::Append { base, entries, commit } => {
                self.append(from, base, entries, commit, effects);
            }
            Body::AppendAccepted { matched } => self.append_accepted(from, matched, effects),
            Body::AppendRejected { base, hint } => self.append_rejected(from, base, hint, effects),
            Body::Heartbeat { commit, round } => self.heartbeat(from, commit, round, effects),
            Body::HeartbeatAnswer { round } => self.heartbeat_answered(from, round, effects),
            Body::TimeoutNow => self.timeout_now(effects),
        }
    }

    /// Answers a request from an earlier term with the current term, so that the sender catches up
    /// (etcd#8243). Responses from an earlier term are dropped. The answer to an old heartbeat
    /// contains round 0: round numbers restart in each term, so echoing the old round could confirm
    /// a current read.
    fn reject_stale_request(&mut self, from: NodeId, body: Body, effects: &mut Effects<'_>) {
        let answer = match body {
            Body::Vote { .. } => Body::VoteAnswer { granted: false },
            Body::Append { base, .. } => self.append_rejection(base.index),
            Body::Heartbeat { .. } => Body::HeartbeatAnswer { round: 0 },
            _ => return,
        };
        effects.push(self.send(from, answer));
    }

    /// Becomes a follower in `term`. `leader` is the leader of that term, if known.
    pub(super) fn become_follower(
        &mut self,
        term: Term,
        leader: Option<NodeId>,
        effects: &mut Effects<'_>,
    ) {
        let is_new_term = term > self.hard_state.term;
        if is_new_term {
            self.set_hard_state(HardState { term, vote: None });
            self.gate.discard_held();
            // A node that has confirmed a lease must not vote until the lease has expired, even in
            // a new term.
            self.has_contact &= self.keeps_leases();
        }

        self.leader = leader;
        match std::mem::replace(&mut self.role_state, RoleState::Follower) {
            RoleState::Leader(leadership) => {
                leadership.reads.abandon(leader, effects);
                self.step_down_in_transfer(leadership.transfer, is_new_term, effects);
                effects.push(Effect::StopTimer(Timer::Heartbeat));
                effects.push(Effect::SetTimer(Timer::Election));
            }
            // Vote requests that are still held back describe a log that the leader may be about to
            // change.
            RoleState::Candidate(_) => self.gate.discard_held(),
            RoleState::Follower | RoleState::PreCandidate(_) => {}
        }
    }

    /// Handles contact from the leader of the current term: resets the election and contact timers.
    pub(super) fn heard_leader(&mut self, leader: NodeId, effects: &mut Effects<'_>) {
        let id = self.config.id;
        let term = self.hard_state.term;
        let leads = matches!(self.role_state, RoleState::Leader(_));
        effects
            .rules
            .check_invariant(!leads, format_args!("n{leader} and n{id} both lead term {term}"));
        self.become_follower(self.hard_state.term, Some(leader), effects);
        self.has_contact = true;
        self.end_transfer(/* moved */ true, effects);
        effects.push(Effect::SetTimer(Timer::Election));
        effects.push(Effect::SetTimer(Timer::Contact));
    }

    pub(super) fn set_hard_state(&mut self, hard_state: HardState) {
        self.hard_state = hard_state;
        self.gate.write_hard_state(hard_state);
    }

    /// Advances the commit index and applies the newly committed entries.
    pub(super) fn commit_up_to(&mut self, index: Index, effects: &mut Effects<'_>) {
        if index <= self.commit {
            return;
        }
        self.commit = index;
        self.apply_committed(effects);
    }

    /// Returns whether there are committed entries left to apply. If so, the driver must send
    /// [`Event::ApplyMore`].
    pub fn more_to_apply(&self) -> bool {
        self.applied < self.commit
    }

    /// Applies the next committed entries, at most `Limits::apply_entries` at a time.
    fn apply_committed(&mut self, effects: &mut Effects<'_>) {
        let most = self.config.limits.apply_entries.max(1) as Index;
        let to = self.commit.min(self.applied.saturating_add(most));
        if to > self.applied {
            let committed = self.log.between(self.applied, to).to_vec();
            let entries = effects.rules.entries_to_apply(committed);
            self.applied = to;
            self.membership.applied(to);
            effects.push(Effect::Apply(entries));
        }
    }

    /// Creates a message from this node in its current term.
    pub(super) fn message(&self, to: NodeId, body: Body) -> Message {
        Message { from: self.config.id, to, term: self.hard_state.term, body }
    }

    /// Creates the effect that sends a message from this node immediately.
    pub(super) fn send(&self, to: NodeId, body: Body) -> Effect {
        Effect::Send(self.message(to, body))
    }

    /// Returns this node's peers: all replication targets on a leader, otherwise all other voters.
    pub(super) fn peers(&self) -> Vec<NodeId> {
        match &self.role_state {
            RoleState::Leader(leadership) => leadership.followers.keys().copied().collect(),
            _ => {
                let current = self.configuration();
                let others = current.voters.union(&current.outgoing).copied();
                others.filter(|voter| *voter != self.config.id).collect()
            }
        }
    }

    fn role_effect(&self) -> Effect {
        Effect::Role { role: self.role(), term: self.term(), leader: self.leader }
    }
}
