//! What a leader knows about each follower, and the flow control of appends.
//!
//! A new leader does not know where a follower's log matches its own. It first *probes*: it sends
//! one append at a time and backtracks after each rejection. Once an append is accepted, it
//! *replicates*: it sends further appends without waiting for answers, up to a limit. It returns to
//! probing when an append is rejected or lost. While it sends a snapshot to a follower, it sends no
//! appends.

use super::lease::LeaseState;
use super::limits::Limits;
use super::message::{Index, NodeId};
use super::reads::Reads;
use super::transfer::Transfer;
use std::collections::{BTreeMap, VecDeque};

/// After this many heartbeat timeouts, an unanswered append counts as lost, provided that the
/// follower answers heartbeats. One is not enough, because the first timeout may fire right after
/// the append was sent.
const LOST_AFTER_HEARTBEATS: u8 = 2;

/// Leader-only state.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Leadership {
    /// All other members, and removed nodes that may not know of their removal yet.
    pub(super) followers: BTreeMap<NodeId, FollowerProgress>,
    /// The index of the no-op entry that started this leader's term.
    pub(super) first_of_term: Index,
    /// The total size of the uncommitted commands.
    pub(super) uncommitted_bytes: usize,
    /// The reads that wait for confirmation.
    pub(super) reads: Reads,
    /// The state of this leader's lease.
    pub(super) lease: LeaseState,
    /// The leadership transfer in progress.
    pub(super) transfer: Option<Transfer>,
    /// The tag of the membership change in progress, and the index of its first entry.
    pub(super) change: Option<(u64, Index)>,
}

/// The leader's view of one follower.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct FollowerProgress {
    /// The highest index up to which the follower's durable log is known to match (`matchIndex` in
    /// Figure 2).
    pub(super) matched: Index,
    /// The next index to send (`nextIndex` in Figure 2).
    pub(super) next: Index,
    /// Whether the follower has answered any message since the leader's last election timeout.
    pub(super) answered: bool,
    /// The newest heartbeat round that the follower has answered.
    pub(super) round: u64,
    mode: SendMode,
    /// Heartbeat timeouts since the last answer to an append, counted only while an append is
    /// outstanding.
    unanswered_heartbeats: u8,
    /// Like `unanswered_heartbeats`, but not reset when an append is resent. A high value means
    /// that the follower's writes have stalled.
    stalled_heartbeats: u8,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum SendMode {
    /// The leader sends one append at a time. `waiting` is set until the append is answered.
    Probe { waiting: bool },
    /// The leader pipelines appends. `in_flight` holds the last index of each unanswered append,
    /// oldest first.
    Replicate { in_flight: VecDeque<Index> },
    /// The leader is sending a snapshot that covers at least `index`. `failed` is set if the
    /// snapshot did not arrive.
    Snapshot { index: Index, failed: bool },
}

impl FollowerProgress {
    /// Creates the state of a follower for a new leader. Probing starts at `next`.
    pub(super) fn new(next: Index) -> FollowerProgress {
        FollowerProgress {
            matched: 0,
            next,
            answered: false,
            round: 0,
            mode: SendMode::Probe { waiting: false },
            unanswered_heartbeats: 0,
            stalled_heartbeats: 0,
        }
    }

    /// Checks whether the leader can send an append now, if its log ends at `last`.
    pub(super) fn can_send(&self, last: Index, limits: &Limits) -> bool {
        self.next <= last
            && match &self.mode {
                SendMode::Probe { waiting } => !waiting,
                SendMode::Replicate { in_flight } => {
                    in_flight.len() < limits.appends_in_flight.max(1)
                }
                SendMode::Snapshot { .. } => false,
            }
    }

    /// Records that an append with the entries from `next` to `last` was sent.
    pub(super) fn sent(&mut self, last: Index) {
        if !self.has_outstanding_append() {
            self.unanswered_heartbeats = 0;
        }
        match &mut self.mode {
            SendMode::Probe { waiting } => *waiting = true,
            SendMode::Replicate { in_flight } => {
                in_flight.push_back(last);
                self.next = last + 1;
            }
            SendMode::Snapshot { .. } => {}
        }
    }

    /// Records an accepted append.
    pub(super) fn accepted(&mut self, matched: Index) {
        self.unanswered_heartbeats = 0;
        self.stalled_heartbeats = 0;
        self.matched = self.matched.max(matched);
        self.next = self.next.max(self.matched + 1);
        match &mut self.mode {
            SendMode::Probe { .. } => {
                self.mode = SendMode::Replicate { in_flight: VecDeque::new() }
            }
            SendMode::Replicate { in_flight } => in_flight.retain(|last| *last > matched),
            // This is the answer to an append that was sent before the snapshot.
            SendMode::Snapshot { index, .. } if *index > self.matched => {}
            SendMode::Snapshot { .. } => {
                self.mode = SendMode::Replicate { in_flight: VecDeque::new() }
            }
        }
    }

    /// Records that a snapshot up to `index` is being sent. No append is sent until the transfer
    /// ends.
    pub(super) fn await_snapshot(&mut self, index: Index) {
        self.mode = SendMode::Snapshot { index, failed: false };
    }

    /// Returns the last index of the snapshot that is being sent to this follower, if any.
    pub(super) fn awaited_snapshot(&self) -> Option<Index> {
        match self.mode {
            SendMode::Snapshot { index, failed: false } => Some(index),
            _ => None,
        }
    }

    /// Records that the snapshot did not arrive. It is sent again once the follower answers a
    /// heartbeat.
    pub(super) fn snapshot_failed(&mut self) {
        if let SendMode::Snapshot { failed, .. } = &mut self.mode {
            *failed = true;
        }
    }

    /// Checks whether a rejection of `base` is current rather than stale. Also returns false if the
    /// follower rejects an entry that it had acknowledged: such a follower has lost data, and
    /// retrying at once would loop forever.
    pub(super) fn is_current_rejection(&self, base: Index) -> bool {
        match self.mode {
            SendMode::Probe { .. } => base > self.matched && base + 1 == self.next,
            SendMode::Replicate { .. } => base > self.matched && base < self.next,
            SendMode::Snapshot { .. } => false,
        }
    }

    /// Returns to probing. The next append starts after `base`, or after the match index if that is
    /// higher.
    pub(super) fn probe_after(&mut self, base: Index) {
        self.unanswered_heartbeats = 0;
        self.next = base.max(self.matched) + 1;
        self.mode = SendMode::Probe { waiting: false };
    }

    /// Counts a heartbeat timeout.
    pub(super) fn count_heartbeat(&mut self) {
        if self.has_outstanding_append() {
            self.unanswered_heartbeats =
                (self.unanswered_heartbeats + 1).min(LOST_AFTER_HEARTBEATS);
            self.stalled_heartbeats = self.stalled_heartbeats.saturating_add(1);
        } else {
            self.stalled_heartbeats = 0;
        }
    }

    /// Records a rejected append. The follower's disk works, even though its log does not match
    /// yet.
    pub(super) fn rejected(&mut self) {
        self.stalled_heartbeats = 0;
    }

    /// Checks whether appends to this follower have been unanswered for more than `beats` heartbeat
    /// timeouts.
    pub(super) fn is_stalled(&self, beats: u8) -> bool {
        self.stalled_heartbeats > beats
    }

    /// Handles an answer to a heartbeat. The follower is alive, so an append still unanswered after
    /// [`LOST_AFTER_HEARTBEATS`] heartbeats was lost and is resent.
    pub(super) fn heartbeat_answered(&mut self) {
        if let SendMode::Snapshot { failed: true, .. } = self.mode {
            self.mode = SendMode::Probe { waiting: false };
        }
        if self.unanswered_heartbeats >= LOST_AFTER_HEARTBEATS {
            let base = match self.mode {
                SendMode::Probe { .. } => self.next.saturating_sub(1),
                SendMode::Replicate { .. } | SendMode::Snapshot { .. } => self.matched,
            };
            self.probe_after(base);
        }
    }

    /// Resets the heartbeat and timeout counters.
    pub(super) fn reset_counters(&mut self) {
        self.answered = false;
        self.unanswered_heartbeats = 0;
        self.stalled_heartbeats = 0;
    }

    fn has_outstanding_append(&self) -> bool {
        match &self.mode {
            SendMode::Probe { waiting } => *waiting,
            SendMode::Replicate { in_flight } => !in_flight.is_empty(),
            SendMode::Snapshot { .. } => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_probe_goes_one_at_a_time_and_replication_runs_ahead() {
        let limits = Limits { appends_in_flight: 2, ..Limits::default() };
        let mut progress = FollowerProgress::new(5);
        assert!(
            progress.can_send(9, &limits) && !progress.can_send(4, &limits),
            "a log that ends at 4 has nothing to send"
        );
        progress.sent(6);
        assert!(!progress.can_send(9, &limits), "one probe at a time");

        progress.accepted(6);
        progress.sent(7);
        progress.sent(8);
        assert_eq!((progress.matched, progress.next), (6, 9), "`next` runs ahead of the answers");
        assert!(!progress.can_send(9, &limits), "two in flight");
        progress.accepted(8);
        assert!(progress.can_send(9, &limits), "one answer covers both");
    }

    #[test]
    fn an_old_refusal_changes_nothing() {
        let mut progress = FollowerProgress::new(5);
        assert!(
            progress.is_current_rejection(4) && !progress.is_current_rejection(3),
            "the probe has base 4"
        );

        progress.accepted(6);
        progress.sent(9);
        // Index 6 is known to match, and nothing after 9 was sent.
        assert!(
            !progress.is_current_rejection(6)
                && progress.is_current_rejection(8)
                && !progress.is_current_rejection(12)
        );

        progress.probe_after(2);
        assert_eq!(progress.next, 7, "never before what is known to match");
        assert!(
            !progress.is_current_rejection(6),
            "a follower that has lost it is not asked again at once"
        );
    }

    #[test]
    fn while_a_snapshot_is_under_way_nothing_else_is_sent() {
        let limits = Limits::default();
        let mut progress = FollowerProgress::new(5);
        progress.await_snapshot(30);
        // An answer to an older append does not end the wait for the snapshot at index 30.
        progress.accepted(6);
        progress.heartbeat_answered();
        assert!(!progress.can_send(40, &limits) && progress.awaited_snapshot() == Some(30));

        progress.snapshot_failed();
        assert!(
            !progress.can_send(40, &limits) && progress.awaited_snapshot().is_none(),
            "not at once"
        );
        progress.heartbeat_answered();
        assert!(progress.can_send(40, &limits), "once it was heard of");

        progress.await_snapshot(30);
        progress.accepted(33);
        assert!(progress.can_send(40, &limits), "an answer beyond the snapshot ends the wait");
        assert_eq!(progress.next, 34);
    }

    #[test]
    fn a_lost_append_is_sent_again_only_to_a_follower_that_lives() {
        let mut progress = FollowerProgress::new(1);
        progress.accepted(0);
        progress.sent(3);

        progress.count_heartbeat();
        progress.heartbeat_answered();
        assert_eq!(progress.next, 4, "one beat proves nothing");

        progress.count_heartbeat();
        assert_eq!(progress.next, 4, "the follower has not answered the second heartbeat");
        progress.heartbeat_answered();
        assert_eq!(progress.next, 1, "the follower lives, so the append was lost");
    }
}
