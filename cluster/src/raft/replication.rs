//! Log replication (§5.3) and commitment (§5.4.2).
//!
//! A leader writes new entries to its own disk and sends them to its followers in parallel (thesis
//! §10.2.1). Its own copy counts towards the majority only when it is durable, like a follower's.
//! An append names the position that precedes its entries. By induction, a follower that has this
//! position has the same log up to it.
//!
//! Heartbeats are separate messages without entries. Their commit index is capped at the follower's
//! match index. Without this cap, a follower could commit the wrong entries: a heartbeat does not
//! tell it whether the end of its log matches the leader's.

use super::event::{Effect, Proposal, Rejection, Timer};
use super::gate::DeferredAction;
use super::message::{Body, Entry, Hint, Index, NodeId, Payload, Position};
use super::node::{Raft, RoleState};
use super::rules::Effects;

/// The leader's side of log replication.
impl Raft {
    /// Appends the clients' commands to the log and replicates them.
    pub(super) fn propose(&mut self, proposals: Vec<Proposal>, effects: &mut Effects<'_>) {
        let leader = self.leader;
        for Proposal { tag, command } in proposals {
            let RoleState::Leader(leadership) = &mut self.role_state else {
                effects.push(Effect::Rejected { tag, reason: Rejection::NotLeader { leader } });
                continue;
            };
            if leadership.transfer.is_some() {
                effects.push(Effect::Rejected { tag, reason: Rejection::Transferring });
                continue;
            }

            // A command larger than the limit is accepted if no other bytes are uncommitted.
            let waiting = leadership.uncommitted_bytes;
            if waiting > 0 && waiting + command.len() > self.config.limits.uncommitted_bytes {
                effects.push(Effect::Rejected { tag, reason: Rejection::Overloaded });
                continue;
            }

            leadership.uncommitted_bytes += command.len();
            let Position { term, index } = self.append_own(Payload::Command(command));
            effects.push(Effect::Appended { tag, term, index });
        }

        for peer in self.peers() {
            self.replicate(peer, effects);
        }
    }

    /// Appends an entry in the current term to this leader's log.
    pub(super) fn append_own(&mut self, payload: Payload) -> Position {
        let index = self.log.last().index + 1;
        let entry = Entry { term: self.hard_state.term, index, payload };
        let position = entry.position();
        self.gate.write_entry(entry.clone());
        self.log.append(entry);
        position
    }

    /// Sends a follower the entries that it lacks, as far as flow control allows.
    pub(super) fn replicate(&mut self, to: NodeId, effects: &mut Effects<'_>) {
        let id = self.config.id;
        let term = self.hard_state.term;
        let commit = self.commit;
        let RoleState::Leader(leadership) = &mut self.role_state else { return };
        let Some(follower) = leadership.followers.get_mut(&to) else { return };
        let limits = &self.config.limits;
        let last = self.log.last().index;
        while follower.can_send(last, limits) {
            let before = follower.next - 1;
            let Some(base_term) = self.log.term_at(before) else {
                // The entries that the follower needs were compacted away.
                return self.send_snapshot(to, effects);
            };
            let entries = self.log.entries_for_append(follower.next, limits);
            follower.sent(before + entries.len() as Index);
            let base = Position { term: base_term, index: before };
            let body = Body::Append { base, entries, commit };
            effects.push(Effect::Send(super::Message { from: id, to, term, body }));
        }
    }

    /// Handles an accepted append: the follower's durable log matches up to `matched`.
    pub(super) fn append_accepted(
        &mut self,
        from: NodeId,
        matched: Index,
        effects: &mut Effects<'_>,
    ) {
        let RoleState::Leader(leadership) = &mut self.role_state else { return };
        let Some(follower) = leadership.followers.get_mut(&from) else { return };
        follower.answered = true;
        follower.accepted(matched.min(self.log.last().index));
        self.advance_commit(effects);
        self.replicate(from, effects);
        self.advance_transfer(effects);
    }

    /// Handles a rejected append: the follower's log does not contain the position `base`. The hint
    /// lets the leader skip a whole term of conflicting entries.
    pub(super) fn append_rejected(
        &mut self,
        from: NodeId,
        base: Index,
        hint: Hint,
        effects: &mut Effects<'_>,
    ) {
        let RoleState::Leader(leadership) = &mut self.role_state else { return };
        let Some(follower) = leadership.followers.get_mut(&from) else { return };
        follower.answered = true;
        follower.rejected();

        // Ignore a stale rejection.
        if !effects.rules.retries_earlier(follower.is_current_rejection(base)) {
            return;
        }

        // The hint names the term of the follower's entry at `base`, and the first index of that
        // term. It has no term if the follower lacks that entry.
        let before_hint = hint.first.saturating_sub(1);
        let last_possible_match = match hint.term {
            None => before_hint,
            Some(term) => {
                // Find the last index at which the two logs can still match, given the term of the
                // follower's entry at `base`.
                let candidate = self.log.last_not_after(term, base.saturating_sub(1));
                if self.log.term_at(candidate) == Some(term) {
                    candidate
                } else {
                    // The leader has no entry of that term here, so skip the whole term.
                    candidate.min(before_hint)
                }
            }
        };

        let RoleState::Leader(leadership) = &mut self.role_state else { return };
        let Some(follower) = leadership.followers.get_mut(&from) else { return };
        follower.probe_after(last_possible_match.min(base.saturating_sub(1)));
        self.replicate(from, effects);
    }

    /// Advances the commit index to the highest index that a quorum holds, if that entry is from
    /// the current term. An entry from an earlier term can still be overwritten by a later leader,
    /// even if a quorum holds it (Figure 8). It is committed indirectly, with the first entry of
    /// the current term.
    pub(super) fn advance_commit(&mut self, effects: &mut Effects<'_>) {
        let RoleState::Leader(leadership) = &self.role_state else { return };
        let id = self.config.id;
        let durable = self.gate.durable();
        let quorum = &self.membership.quorum;
        let stored_index = |voter: NodeId| match leadership.followers.get(&voter) {
            _ if voter == id => durable,
            Some(follower) => follower.matched,
            None => 0,
        };

        let commit = self.commit;
        let term = self.hard_state.term;
        let is_committable = |index: Index| index > commit && self.log.term_at(index) == Some(term);

        // `rules` makes these two decisions, so that deliberate bugs can replace them.
        let index = effects.rules.held_by_quorum(quorum, &stored_index, &is_committable);
        if index > commit && effects.rules.may_commit(self.log.term_at(index), term) {
            let newly_committed = self.log.between(self.commit, index);
            let bytes: usize = newly_committed.iter().map(|entry| entry.payload.size()).sum();
            self.commit_up_to(index, effects);
            let RoleState::Leader(leadership) = &mut self.role_state else { return };
            leadership.uncommitted_bytes = leadership.uncommitted_bytes.saturating_sub(bytes);
            self.configuration_committed(effects);
            self.advance_reads(effects);
        }
    }

    /// Sends heartbeats. If writes have stalled, steps down instead.
    pub(super) fn heartbeat_timeout(&mut self, effects: &mut Effects<'_>) {
        let RoleState::Leader(leadership) = &mut self.role_state else { return };
        leadership
            .followers
            .values_mut()
            .for_each(super::progress::FollowerProgress::count_heartbeat);
        if self.has_stalled_writes() {
            return self.become_follower(self.hard_state.term, None, effects);
        }
        effects.push(Effect::SetTimer(Timer::Heartbeat));
        if self.keeps_leases() {
            self.start_round();
        }
        self.send_heartbeats(effects);
    }

    /// Sends a heartbeat with the newest round to every follower.
    pub(super) fn send_heartbeats(&self, effects: &mut Effects<'_>) {
        let RoleState::Leader(leadership) = &self.role_state else { return };
        let round = leadership.reads.started;
        for (peer, follower) in &leadership.followers {
            let commit = effects.rules.heartbeat_commit(self.commit, follower.matched);
            effects.push(self.send(*peer, Body::Heartbeat { commit, round }));
        }
    }

    /// Handles an answer to a heartbeat.
    pub(super) fn heartbeat_answered(
        &mut self,
        from: NodeId,
        round: u64,
        effects: &mut Effects<'_>,
    ) {
        let RoleState::Leader(leadership) = &mut self.role_state else { return };
        let started = leadership.reads.started;
        let Some(follower) = leadership.followers.get_mut(&from) else { return };
        follower.answered = true;
        // Ignore a round that this leader never started.
        if round <= started {
            follower.round = follower.round.max(round);
        }
        follower.heartbeat_answered();
        self.replicate(from, effects);
        self.advance_reads(effects);
    }
}

/// The follower's side of log replication.
impl Raft {
    /// Handles an append from the leader of the current term. The entries follow `base`.
    pub(super) fn append(
        &mut self,
        from: NodeId,
        base: Position,
        entries: Vec<Entry>,
        commit: Index,
        effects: &mut Effects<'_>,
    ) {
        self.heard_leader(from, effects);

        // Skip the entries that this node has already compacted away.
        let (base, entries) = self.after_our_base(base, entries);
        if !effects.rules.passes_consistency_check(self.log.term_at(base.index), base) {
            effects.push(self.send(from, self.append_rejection(base.index)));
            return;
        }

        let matched = base.index + entries.len() as Index;
        let change = effects.rules.log_change(&self.log, base, entries);
        if let Some(index) = change.truncate_from {
            self.truncate_from(index, effects);
        }

        for entry in change.entries {
            let keeps_term_order = entry.term >= self.log.last().term;
            effects.rules.check_invariant(
                keeps_term_order,
                format_args!("terms decrease at {}", entry.index),
            );
            self.gate.write_entry(entry.clone());
            self.log.append(entry.clone());
            if let Payload::Configuration(configuration) = &entry.payload {
                self.configuration_appended(entry.index, configuration, effects);
            }
        }

        // Entries after `matched` may differ from the leader's, so they must not be committed.
        self.commit_up_to(commit.min(matched), effects);
        let answer = self.message(from, Body::AppendAccepted { matched });
        self.when_durable(DeferredAction::Send(answer), effects);
    }

    /// Trims the entries that this node has already compacted from an append, and returns the rest.
    /// Everything up to the log's base is committed, so the leader's log has it too, and no
    /// comparison is needed. Rejecting such an append would make the leader backtrack further and
    /// further.
    fn after_our_base(&self, base: Position, mut entries: Vec<Entry>) -> (Position, Vec<Entry>) {
        let ours = self.log.base();
        if base.index >= ours.index {
            return (base, entries);
        }
        entries.retain(|entry| entry.index > ours.index);
        (ours, entries)
    }

    /// Deletes the entries from `index` on, which conflict with the leader's log.
    fn truncate_from(&mut self, index: Index, effects: &mut Effects<'_>) {
        let id = self.config.id;
        let term = self.hard_state.term;
        let commit = self.commit;
        let broken = format_args!(
            "n{id}: the leader of term {term} lacks entry {index}, committed up to {commit}"
        );
        effects.rules.check_invariant(index > commit, broken);
        // This lowers the commit index only if a deliberate bug has broken that invariant.
        self.commit = commit.min(index - 1);
        self.gate.write_truncation(index);
        self.log.truncate_from(index);
        if self.membership.truncated(index, effects.rules) {
            self.configuration_changed(effects);
        }
    }

    /// Creates the message that rejects an append whose entries follow index `base`.
    pub(super) fn append_rejection(&self, base: Index) -> Body {
        let hint = match self.log.term_at(base) {
            None => Hint { term: None, first: self.log.last().index + 1 },
            Some(term) => Hint { term: Some(term), first: self.log.first_of_term_at(base) },
        };
        Body::AppendRejected { base, hint }
    }

    /// Handles a heartbeat from the leader of the current term.
    pub(super) fn heartbeat(
        &mut self,
        from: NodeId,
        commit: Index,
        round: u64,
        effects: &mut Effects<'_>,
    ) {
        self.heard_leader(from, effects);
        self.commit_up_to(commit.min(self.log.last().index), effects);
        effects.push(self.send(from, Body::HeartbeatAnswer { round }));
    }
}
