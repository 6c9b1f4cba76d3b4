//! Cluster membership changes (§6).
//!
//! A configuration is a log entry. A node uses the latest configuration in its log as soon as the
//! entry is *appended*, whether or not it is committed. If that entry is truncated, the previous
//! configuration takes effect again. Two rules prevent two majorities from making conflicting
//! decisions:
//!
//! * A change of voters goes through a *joint* configuration, in which the old and the new voters
//!   must both agree (see `quorum`). When it is committed, the current leader appends the final
//!   configuration, even if another leader proposed the change.
//! * Only one change is in progress at a time, and it starts only after the leader has committed an
//!   entry of its own term. Otherwise a change by an earlier leader, which this leader has never
//!   seen, could reappear. Ongaro reported this mistake on raft-dev in 2015 for changes without a
//!   joint phase. The rule costs little, so this implementation applies it to joint changes too.
//!
//! A new node starts as a *learner*: it receives the log but does not count towards any majority,
//! so the cluster never waits for a node with an empty log. It can be promoted once its log has
//! nearly caught up.
//!
//! A leader that removes itself continues to lead until the final configuration is committed,
//! without counting itself in majorities. Then it tells another node to take over and becomes a
//! follower.
//!
//! A leader continues to send to a removed node until the final configuration is committed, so a
//! running node learns of its removal. A node that missed its removal keeps starting pre-votes.
//! Other nodes refuse the pre-votes while they hear from a leader, so this does not disturb the
//! cluster. The removed node must not stop campaigning on its own, because until the final
//! configuration is committed, the cluster may need its log.

use super::event::{Effect, Rejection, Snapshot};
use super::message::{Body, Entry, Index, NodeId, Payload};
use super::node::{Raft, RoleState};
use super::progress::FollowerProgress;
use super::quorum::{Change, Configuration, Quorum};
use super::rules::{Effects, Rules};
use crate::config::Config;
use std::sync::Arc;

/// The configurations in the log, and the quorum of the current one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Membership {
    /// Configurations with their log indexes, in ascending order. The first one is committed, or is
    /// the one that the node started with. The last one is in effect.
    configurations: Vec<(Index, Arc<Configuration>)>,
    pub(super) quorum: Quorum,
}

impl Membership {
    /// Creates the membership of a node whose log contains no configuration.
    pub(super) fn new(first: Configuration, rules: &mut dyn Rules) -> Membership {
        let quorum = rules.quorum(&first);
        Membership { configurations: vec![(0, Arc::new(first))], quorum }
    }

    /// Creates the membership from the configuration in a snapshot.
    pub(super) fn from_snapshot(snapshot: &Snapshot, rules: &mut dyn Rules) -> Membership {
        let configuration = Arc::clone(&snapshot.configuration);
        let quorum = rules.quorum(&configuration);
        Membership { configurations: vec![(snapshot.last.index, configuration)], quorum }
    }

    /// Creates the membership of a restarted node from its disk: the snapshot's configuration,
    /// followed by those in the log.
    pub(super) fn recovered(
        config: &Config,
        snapshot: Option<&Snapshot>,
        log: &[Entry],
        rules: &mut dyn Rules,
    ) -> Membership {
        let mut membership = match snapshot {
            Some(snapshot) => Membership::from_snapshot(snapshot, rules),
            None => Membership::new(config.configuration.clone(), rules),
        };
        let (configured_at, _) = membership.newest();
        for entry in log.iter().filter(|entry| entry.index > configured_at) {
            if let Payload::Configuration(configuration) = &entry.payload {
                membership.appended(entry.index, configuration, rules);
            }
        }
        membership
    }

    /// Returns the configuration that was in effect at `index`. `index` must not precede the
    /// configuration in effect at the last applied entry, because earlier configurations are
    /// discarded.
    pub(super) fn configuration_at(&self, index: Index) -> &Arc<Configuration> {
        let after = self.configurations.partition_point(|(at, _)| *at <= index);
        &self.configurations[after.saturating_sub(1)].1
    }

    /// Returns the configuration in effect, and the index of its entry.
    pub(super) fn newest(&self) -> (Index, &Arc<Configuration>) {
        let (index, configuration) =
            self.configurations.last().expect("the first one is never taken away");
        (*index, configuration)
    }

    /// Checks whether this node may campaign. A voter in the current configuration may campaign. A
    /// voter in an earlier configuration may campaign too, until the current one is known to be
    /// committed. For example, a leader that removed itself may be the only node whose log has the
    /// current configuration. The other nodes then cannot elect a leader without it (thesis
    /// §4.2.2). The removed node's own vote still does not count.
    pub(super) fn may_campaign(&self, id: NodeId) -> bool {
        self.configurations.iter().any(|(_, configuration)| configuration.is_voter(id))
    }

    /// Records that a configuration was appended to the log.
    pub(super) fn appended(
        &mut self,
        index: Index,
        configuration: &Arc<Configuration>,
        rules: &mut dyn Rules,
    ) {
        self.configurations.push((index, Arc::clone(configuration)));
        self.quorum = rules.quorum(configuration);
    }

    /// Records that the log was truncated from index `from` on. Returns whether the configuration
    /// in effect has changed.
    pub(super) fn truncated(&mut self, from: Index, rules: &mut dyn Rules) -> bool {
        let before = self.configurations.len();
        let kept = self.configurations.partition_point(|(index, _)| *index < from).max(1);
        self.configurations.truncate(kept);
        self.quorum = rules.quorum(self.newest().1);
        kept < before
    }

    /// Discards the configurations before the one in effect at `applied`. They are not needed any
    /// more: applied entries are never truncated, and later snapshots cover at least these entries.
    pub(super) fn applied(&mut self, applied: Index) {
        let older =
            self.configurations.partition_point(|(index, _)| *index <= applied).saturating_sub(1);
        self.configurations.drain(..older);
    }
}

impl Raft {
    /// Handles an operator's request for a membership change.
    pub(super) fn change(&mut self, tag: u64, change: &Change, effects: &mut Effects<'_>) {
        match self.next_configuration(change, effects) {
            Ok(next) => {
                let index = self.append_configuration(next, effects);
                let RoleState::Leader(leadership) = &mut self.role_state else { return };
                leadership.change = Some((tag, index));
                self.replicate_to_all(effects);
            }
            Err(reason) => effects.push(Effect::Rejected { tag, reason }),
        }
    }

    /// Returns the configuration to append for a change, or why the change cannot start now.
    fn next_configuration(
        &self,
        change: &Change,
        effects: &mut Effects<'_>,
    ) -> Result<Configuration, Rejection> {
        let RoleState::Leader(leadership) = &self.role_state else {
            return Err(Rejection::NotLeader { leader: self.leader });
        };
        if leadership.transfer.is_some() {
            return Err(Rejection::Transferring);
        }

        let (configured_at, current) = self.membership.newest();
        // A leader must first commit an entry of its own term.
        let may_change = effects.rules.may_change_members(self.commit, leadership.first_of_term);
        if configured_at > self.commit || current.is_joint() || !may_change {
            return Err(Rejection::ChangePending);
        }

        let next = current.with_change(change).map_err(Rejection::Invalid)?;
        // Each new voter must have acknowledged entries, and be close to the end of the log.
        let caught_up_index =
            self.log.last().index.saturating_sub(self.config.limits.catch_up_entries);
        let is_behind = |id: &NodeId| {
            let follower = leadership.followers.get(id);
            follower
                .is_none_or(|follower| follower.matched < caught_up_index || follower.matched == 0)
        };
        if next.voters.difference(&current.voters).any(is_behind) {
            return Err(Rejection::NotCaughtUp);
        }

        Ok(effects.rules.transitional_configuration(next))
    }

    /// Appends a configuration to this leader's log. It takes effect immediately.
    fn append_configuration(&mut self, next: Configuration, effects: &mut Effects<'_>) -> Index {
        let next = Arc::new(next);
        let position = self.append_own(Payload::Configuration(Arc::clone(&next)));
        self.configuration_appended(position.index, &next, effects);
        position.index
    }

    /// Records a configuration that was appended to the log, on a leader or a follower.
    pub(super) fn configuration_appended(
        &mut self,
        index: Index,
        configuration: &Arc<Configuration>,
        effects: &mut Effects<'_>,
    ) {
        self.membership.appended(index, configuration, effects.rules);
        self.configuration_changed(effects);
    }

    /// Reports a change of the active configuration. A leader also starts to replicate to new
    /// members.
    pub(super) fn configuration_changed(&mut self, effects: &mut Effects<'_>) {
        let current = Arc::clone(self.membership.newest().1);
        let last = self.log.last().index;
        if let RoleState::Leader(leadership) = &mut self.role_state {
            // Removed nodes stay in `followers` until the final configuration is committed.
            for peer in current.members().into_iter().filter(|peer| *peer != self.config.id) {
                leadership.followers.entry(peer).or_insert_with(|| FollowerProgress::new(last));
            }
        }
        effects.push(Effect::Membership(current));
    }

    /// Continues or completes a membership change after the leader's commit index has advanced.
    pub(super) fn configuration_committed(&mut self, effects: &mut Effects<'_>) {
        let (configured_at, current) = self.membership.newest();
        let current = Arc::clone(current);
        let id = self.config.id;
        let commit = self.commit;
        let RoleState::Leader(leadership) = &mut self.role_state else { return };
        if configured_at > commit {
            return;
        }

        if current.is_joint() {
            // The final configuration follows the joint one, unless a deliberate bug prevents that.
            let began_here = leadership.change.is_some();
            if !effects.rules.ends_joint(began_here) {
                return;
            }
            self.append_configuration(current.final_configuration(), effects);
            self.replicate_to_all(effects);
            return;
        }

        if let Some((tag, _)) = leadership.change.take() {
            effects.push(Effect::ChangeDone { tag });
        }

        // A last heartbeat carries the commit index to the removed nodes.
        if leadership.followers.keys().any(|peer| !current.contains(*peer)) {
            self.send_heartbeats(effects);
        }

        let RoleState::Leader(leadership) = &mut self.role_state else { return };
        leadership.followers.retain(|peer, _| current.contains(*peer));
        if !current.voters.contains(&id) {
            self.step_down_after_removal(&current, effects);
        }
    }

    /// Steps down after this leader has removed itself, and tells the most up-to-date voter to
    /// campaign.
    fn step_down_after_removal(&mut self, current: &Configuration, effects: &mut Effects<'_>) {
        self.send_heartbeats(effects);
        let RoleState::Leader(leadership) = &self.role_state else { return };
        let voters = leadership.followers.iter().filter(|(peer, _)| current.voters.contains(peer));
        if let Some((successor, _)) = voters.max_by_key(|(_, f)| (f.matched, f.answered)) {
            effects.push(self.send(*successor, Body::TimeoutNow));
        }
        self.become_follower(self.hard_state.term, None, effects);
    }

    fn replicate_to_all(&mut self, effects: &mut Effects<'_>) {
        for peer in self.peers() {
            self.replicate(peer, effects);
        }
    }
}
