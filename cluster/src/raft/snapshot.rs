//! Log compaction, and snapshots for followers that are too far behind (§7).
//!
//! The core never handles the content of a snapshot. The driver writes the file and reports
//! [`SnapshotTaken`] once it is durable. Only then are log entries discarded, first in memory and
//! then, with the next [`Batch`](super::Batch), on disk. Some of the latest entries stay in the log
//! for followers that are only slightly behind.
//!
//! If a follower needs an entry that the leader has discarded, the leader sends its snapshot.
//! During the transfer it sends that follower only heartbeats, and it keeps all entries after the
//! snapshot, because the follower will need them next. A snapshot that did not arrive is sent again
//! once the follower answers a heartbeat, at most once per heartbeat.
//!
//! A follower that receives a snapshot distinguishes three cases:
//!
//! * It has already committed everything that the snapshot covers. Nothing changes.
//! * Its log contains the snapshot's last entry. The log up to that entry is then committed, and
//!   the entries that follow it are kept (§7, "retain the log entries following it").
//! * Otherwise the snapshot replaces the whole log and the state machine.
//!
//! In each case the follower acknowledges the snapshot like an append, once its disk has
//! everything.
//!
//! After a crash between writing the file and recording it in the log, the log may not contain the
//! snapshot's last entry. [`Raft::new`](super::Raft::new) then replaces the log, as in the third
//! case.
//!
//! A snapshot includes the cluster configuration, because the entries with that configuration may
//! have been discarded. A node that restores a snapshot uses the snapshot's configuration until the
//! log contains a later one.
//!
//! [`SnapshotTaken`]: super::Event::SnapshotTaken

use super::event::{Effect, Snapshot};
use super::gate::DeferredAction;
use super::membership::Membership;
use super::message::{Body, Index, NodeId, Position, Term};
use super::node::{Raft, RoleState};
use super::rules::Effects;
use std::sync::Arc;

impl Raft {
    /// Returns the metadata of a snapshot taken now. The driver must have applied all entries that
    /// it received.
    pub fn snapshot_at_applied(&self) -> Snapshot {
        let term = self.log.term_at(self.applied).unwrap_or_default();
        let index = self.config.rules().snapshot_index(self.applied);
        Snapshot {
            last: Position { term, index },
            configuration: Arc::clone(self.membership.configuration_at(self.applied)),
        }
    }

    /// Returns the newest durable snapshot on this node.
    pub fn snapshot(&self) -> Option<&Snapshot> {
        self.snapshot.as_ref()
    }

    /// Records that this node's own snapshot is durable, and compacts the log.
    pub(super) fn snapshot_taken(&mut self, snapshot: Snapshot, effects: &mut Effects<'_>) {
        if self.snapshot.as_ref().is_some_and(|known| known.last >= snapshot.last) {
            return;
        }
        let last = snapshot.last.index;
        self.snapshot = Some(snapshot);
        let limits = &self.config.limits;
        let last_before_tail =
            self.log.last_before_tail(last, limits.tail_entries, limits.tail_bytes);
        let index = last_before_tail.min(self.applied).min(self.lowest_snapshot_in_transfer());
        if index > self.log.base().index {
            effects.push(Effect::Forgotten(self.log.discard_up_to(index)));
            self.gate.write_compaction(self.log.base());
        }
    }

    /// Returns the last index of the oldest snapshot that is being sent. The entries after this
    /// index must stay in the log, because the receiver needs them next.
    fn lowest_snapshot_in_transfer(&self) -> Index {
        let RoleState::Leader(leadership) = &self.role_state else { return Index::MAX };
        let under_way = leadership
            .followers
            .values()
            .filter_map(super::progress::FollowerProgress::awaited_snapshot);
        under_way.min().unwrap_or(Index::MAX)
    }

    /// Sends a snapshot to a follower that needs compacted entries.
    pub(super) fn send_snapshot(&mut self, to: NodeId, effects: &mut Effects<'_>) {
        let (RoleState::Leader(leadership), Some(snapshot)) =
            (&mut self.role_state, &self.snapshot)
        else {
            return;
        };
        let Some(follower) = leadership.followers.get_mut(&to) else { return };
        follower.await_snapshot(snapshot.last.index);
        effects.push(Effect::SendSnapshot { to, snapshot: snapshot.clone() });
    }

    /// Handles the end of a snapshot transfer, successful or not.
    pub(super) fn snapshot_sent(
        &mut self,
        to: NodeId,
        index: Index,
        arrived: bool,
        effects: &mut Effects<'_>,
    ) {
        let last = self.log.last().index;
        let RoleState::Leader(leadership) = &mut self.role_state else { return };
        let Some(follower) = leadership.followers.get_mut(&to) else { return };
        if follower.awaited_snapshot().is_none() {
            return;
        }
        if arrived {
            // The follower's acknowledgement may be lost. An append after the snapshot makes the
            // follower answer again.
            follower.probe_after(index.min(last));
            self.replicate(to, effects);
        } else if effects.rules.retries_snapshot() {
            follower.snapshot_failed();
        }
    }

    /// Handles a snapshot that has arrived from a leader and is durable on this node.
    pub(super) fn snapshot_arrived(
        &mut self,
        from: NodeId,
        term: Term,
        snapshot: Snapshot,
        effects: &mut Effects<'_>,
    ) {
        let last = snapshot.last;
        if from == self.config.id {
            return;
        }
        if term < self.hard_state.term {
            effects.push(self.send(from, self.append_rejection(last.index)));
            return;
        }

        if term > self.hard_state.term {
            self.become_follower(term, Some(from), effects);
        }
        self.heard_leader(from, effects);

        let matched = if effects.rules.is_old_snapshot(last.index, self.commit) {
            // Everything in the snapshot is already committed here.
            self.commit
        } else if self.log.contains(last) && last.index > self.commit {
            // The log has the snapshot's entries, so it is enough to commit them.
            self.commit_up_to(last.index, effects);
            last.index
        } else {
            self.restore(snapshot, effects);
            last.index
        };

        let answer = self.message(from, Body::AppendAccepted { matched });
        self.when_durable(DeferredAction::Send(answer), effects);
    }

    /// Replaces the log, the commit index and the state machine with the snapshot.
    fn restore(&mut self, snapshot: Snapshot, effects: &mut Effects<'_>) {
        self.log = super::log::Log::after(snapshot.last);
        self.commit = snapshot.last.index;
        self.applied = snapshot.last.index;
        self.gate.write_reset(snapshot.clone());
        effects.push(Effect::Restore(snapshot.clone()));
        // Always true, unless a deliberate bug is enabled.
        if effects.rules.takes_configuration(self.configuration(), &snapshot.configuration) {
            self.membership = Membership::from_snapshot(&snapshot, effects.rules);
            self.configuration_changed(effects);
        }
        self.snapshot = Some(snapshot);
    }
}
