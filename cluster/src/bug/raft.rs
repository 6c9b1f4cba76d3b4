//! The bugs of the Raft core: wrong versions of its rules.
//!
//! The core makes every decision through [`Rules`]. A correct node uses the rules of the paper
//! ([`PaperRules`]). A node with a bug uses [`BuggyRules`], which replaces one rule and records a
//! mark: *reached* when the rule was used, and *triggered* when the correct rule would have decided
//! differently.

use super::{Bug, Bugs, Mark};
use crate::raft::gate::DeferredAction;
use crate::raft::log::{Log, LogChange};
use crate::raft::quorum::Quorum;
use crate::raft::rules::{Campaign, PaperRules, Rules};
use crate::raft::{
    Body, ClockReading, Configuration, Effect, Entry, Index, Lease, NodeId, Payload, Position,
    Role, Term,
};
use std::fmt::Arguments;

/// Returns the rules for a node with these bugs.
pub(crate) fn rules(bugs: Bugs) -> Box<dyn Rules> {
    match bugs.is_empty() {
        // `PaperRules` has no fields, so this box does not allocate.
        true => Box::new(PaperRules),
        false => Box::new(BuggyRules { bugs, marks: Vec::new() }),
    }
}

/// Implements the bug `ack-on-append`: acknowledges each proposal that this step has appended. The
/// effects of the step start at index `first`.
fn acknowledge_appended(effects: &mut Vec<Effect>, first: usize) {
    let step = effects.split_off(first);
    for effect in step {
        let tag = match &effect {
            Effect::Appended { tag, .. } => Some(*tag),
            _ => None,
        };
        effects.push(effect);
        if let Some(tag) = tag {
            // No entry is committed in the step that appends it, so the bug is always triggered.
            let marks = [Mark::Reached, Mark::Triggered];
            effects.extend(marks.map(|mark| Effect::Mark(Bug::AckOnAppend, mark)));
            effects.push(Effect::AckEarly { tag });
        }
    }
}

/// The rules of a node with bugs.
struct BuggyRules {
    bugs: Bugs,
    /// The marks recorded so far.
    marks: Vec<Effect>,
}

impl BuggyRules {
    fn mark(&mut self, bug: Bug, triggered: bool) {
        self.marks.push(Effect::Mark(bug, Mark::Reached));
        if triggered {
            self.marks.push(Effect::Mark(bug, Mark::Triggered));
        }
    }

    /// Returns `right`, or the result of `wrong` if this bug is enabled.
    fn replace<T: PartialEq>(&mut self, bug: Bug, right: T, wrong: impl FnOnce(&T) -> T) -> T {
        if !self.bugs.has(bug) {
            return right;
        }
        let wrong = wrong(&right);
        self.mark(bug, wrong != right);
        wrong
    }
}

impl Rules for BuggyRules {
    fn end_step(&mut self, effects: &mut Vec<Effect>, first: usize) {
        effects.append(&mut self.marks);
        if self.bugs.has(Bug::AckOnAppend) {
            acknowledge_appended(effects, first);
        }
    }

    fn snapshot_index(&mut self, applied: Index) -> Index {
        applied + u64::from(self.bugs.has(Bug::SnapshotOffByOne))
    }

    fn may_vote(&mut self, vote: Option<NodeId>, candidate: NodeId) -> bool {
        let right = PaperRules.may_vote(vote, candidate);
        self.replace(Bug::DoubleVote, right, |_| true)
    }

    fn is_up_to_date(&mut self, candidate: Position, voter: Position) -> bool {
        let right = PaperRules.is_up_to_date(candidate, voter);
        let is_long = |_: &bool| candidate.index >= voter.index;
        let answer = self.replace(Bug::ElectByIndex, right, is_long);
        self.replace(Bug::NoElectionRestriction, answer, |_| true)
    }

    fn recovered_vote(&mut self, vote: Option<NodeId>) -> Option<NodeId> {
        self.replace(Bug::VoteLostOnRestart, vote, |_| None)
    }

    fn campaign(&mut self, may_win: bool, is_removed: bool) -> Campaign {
        let right = PaperRules.campaign(may_win, is_removed);
        if !is_removed {
            return right;
        }
        self.replace(Bug::RemovedDisrupts, right, |_| Campaign::Immediately)
    }

    fn ignores_candidate(&mut self, hears_leader: bool, is_member: bool) -> bool {
        hears_leader && (is_member || !self.bugs.has(Bug::RemovedDisrupts))
    }

    fn counts_late_pre_vote(&mut self, granted: bool) -> bool {
        granted && self.replace(Bug::PreVoteCounts, false, |_| true)
    }

    fn accepts_stale_message(&mut self, message: &Body, role: Role) -> bool {
        let bug = match (message, role) {
            (Body::Append { .. }, Role::Follower) => Bug::StaleAppend,
            (Body::AppendAccepted { .. }, Role::Leader) => Bug::StaleAeReply,
            (Body::VoteAnswer { granted: true }, Role::Candidate) => Bug::StaleVote,
            _ => return false,
        };
        self.replace(bug, false, |_| true)
    }

    /// With a `…-before-fsync` bug, a vote or an acknowledgement never waits for the disk.
    fn waits_for_disk(&mut self, action: &DeferredAction, has_outstanding_writes: bool) -> bool {
        let bug = match action {
            DeferredAction::CountOwnVote => Bug::VoteBeforeFsync,
            DeferredAction::Send(message) => match message.body {
                Body::VoteAnswer { .. } => Bug::VoteBeforeFsync,
                Body::AppendAccepted { .. } => Bug::AckBeforeFsync,
                _ => return has_outstanding_writes,
            },
        };
        self.replace(bug, has_outstanding_writes, |_| false)
    }

    fn passes_consistency_check(&mut self, found: Option<Term>, base: Position) -> bool {
        let right = PaperRules.passes_consistency_check(found, base);
        self.replace(Bug::NoPrevTermCheck, right, |_| found.is_some())
    }

    fn log_change(&mut self, log: &Log, base: Position, entries: Vec<Entry>) -> LogChange {
        let last = base.index + entries.len() as Index;
        let mut change = PaperRules.log_change(log, base, entries);
        let end = log.last().index;
        if self.bugs.has(Bug::AeTruncatesTail) {
            // The bug cuts the log after the append's `last` entry, although nothing conflicts.
            let cuts = change.entries.is_empty() && last < end;
            self.mark(Bug::AeTruncatesTail, cuts);
            if cuts {
                change.truncate_from = Some(last + 1);
            }
        }
        if self.bugs.has(Bug::NoTruncateOnConflict) && change.truncate_from.is_some() {
            // The bug appends the old entries beyond the append again, instead of losing them.
            let tail = log.between(last, end);
            self.mark(Bug::NoTruncateOnConflict, !tail.is_empty());
            change.entries.extend_from_slice(tail);
        }
        change
    }

    fn retries_earlier(&mut self, is_current: bool) -> bool {
        self.replace(Bug::BacktrackStuck, is_current, |_| false)
    }

    /// Returns the highest index that a quorum holds, or with `quorum-minus-one` one voter fewer.
    /// `held` gives a voter's durable index, and `commits` whether an index would be newly
    /// committed.
    fn held_by_quorum(
        &mut self,
        quorum: &Quorum,
        held: &dyn Fn(NodeId) -> Index,
        commits: &dyn Fn(Index) -> bool,
    ) -> Index {
        let right = PaperRules.held_by_quorum(quorum, held, commits);
        if !self.bugs.has(Bug::QuorumMinusOne) {
            return right;
        }
        let early = quorum.reached_by(|voters| Quorum::majority(voters) - 1, held);
        self.mark(Bug::QuorumMinusOne, early > right && commits(early));
        early
    }

    fn may_commit(&mut self, found: Option<Term>, own: Term) -> bool {
        let right = PaperRules.may_commit(found, own);
        self.replace(Bug::Fig8, right, |_| true)
    }

    fn heartbeat_commit(&mut self, commit: Index, matched: Index) -> Index {
        let right = PaperRules.heartbeat_commit(commit, matched);
        self.replace(Bug::FollowerCommitMax, right, |_| commit)
    }

    fn recovered_commit(&mut self, commit: Index, last: Index) -> Index {
        self.replace(Bug::ReplayUncommitted, commit, |_| last)
    }

    fn entries_to_apply(&mut self, mut committed: Vec<Entry>) -> Vec<Entry> {
        let noop = committed.iter().position(|entry| entry.payload == Payload::Noop);
        if let Some(noop) = noop
            && self.bugs.has(Bug::ApplyStopsAtNoop)
        {
            self.mark(Bug::ApplyStopsAtNoop, noop + 1 < committed.len());
            committed.truncate(noop + 1);
        }
        committed
    }

    /// Returns whether a bug answers this number of reads without asking a quorum. Marks each read.
    fn answers_reads_unconfirmed(
        &mut self,
        reads: usize,
        role: Role,
        may_be_stale: &dyn Fn() -> bool,
    ) -> bool {
        let bug = match role {
            _ if self.bugs.has(Bug::FollowerRead) => Bug::FollowerRead,
            Role::Leader if self.bugs.has(Bug::LocalRead) => Bug::LocalRead,
            _ => return false,
        };
        let may_be_stale = may_be_stale();
        (0..reads).for_each(|_| self.mark(bug, may_be_stale));
        true
    }

    fn read_index(&mut self, commit: Index, first_of_term: Index) -> Index {
        let right = PaperRules.read_index(commit, first_of_term);
        self.replace(Bug::ReadIndexNoTerm, right, |_| commit)
    }

    fn read_round(&mut self, started: u64) -> u64 {
        let right = PaperRules.read_round(started);
        self.replace(Bug::ReadIndexEarlyAck, right, |_| started)
    }

    fn fails_unconfirmed_read(&mut self) -> bool {
        self.replace(Bug::ReadAfterStepDown, true, |_| false)
    }

    fn transfer_ends_lease(&mut self) -> bool {
        self.replace(Bug::TransferKeepsLease, true, |_| false)
    }

    /// Checks the lease from a heartbeat round that left at `sent` and was confirmed at `heard`.
    fn is_lease_valid(
        &mut self,
        lease: Lease,
        sent: ClockReading,
        heard: ClockReading,
        now: ClockReading,
    ) -> bool {
        let right = PaperRules.is_lease_valid(lease, sent, heard, now);
        let longer = |_: &bool| now.steady.saturating_sub(heard.steady) < lease.election_us;
        let answer = self.replace(Bug::LeaseNoMargin, right, longer);
        let by_wall = |_: &bool| now.wall.saturating_sub(sent.wall) < lease.length();
        self.replace(Bug::LeaseWallClock, answer, by_wall)
    }

    fn is_old_snapshot(&mut self, last: Index, commit: Index) -> bool {
        let is_old = PaperRules.is_old_snapshot(last, commit);
        if !is_old {
            return false;
        }
        self.replace(Bug::SnapshotRegress, is_old, |_| last == commit)
    }

    fn retries_snapshot(&mut self) -> bool {
        self.replace(Bug::SnapshotNotRetried, true, |_| false)
    }

    fn quorum(&mut self, configuration: &Configuration) -> Quorum {
        let right = Quorum::of(configuration);
        let answer = self.replace(Bug::JointNewOnly, right, |_| {
            Quorum::of(&Configuration { outgoing: [].into(), ..configuration.clone() })
        });
        // If `joint-new-only` is enabled too, learners only count towards the majority of the new
        // voters.
        let outgoing = match self.bugs.has(Bug::JointNewOnly) {
            true => [].into(),
            false => configuration.outgoing.clone(),
        };
        self.replace(Bug::LearnerCounts, answer, |_| {
            let voters = &configuration.voters | &configuration.learners;
            Quorum::of(&Configuration { voters, outgoing, ..Configuration::default() })
        })
    }

    fn may_change_members(&mut self, commit: Index, first_of_term: Index) -> bool {
        let right = PaperRules.may_change_members(commit, first_of_term);
        self.replace(Bug::SingleChangeNoCommit, right, |_| true)
    }

    fn takes_configuration(&mut self, own: &Configuration, snapshot: &Configuration) -> bool {
        if !self.bugs.has(Bug::SnapshotKeepsConfig) {
            return true;
        }
        self.mark(Bug::SnapshotKeepsConfig, own != snapshot);
        false
    }

    fn transitional_configuration(&mut self, next: Configuration) -> Configuration {
        self.replace(Bug::SingleChangeNoCommit, next, Configuration::final_configuration)
    }

    fn ends_joint(&mut self, began_here: bool) -> bool {
        self.replace(Bug::JointStuck, true, |_| began_here)
    }

    fn abandons_transfer(&mut self) -> bool {
        self.replace(Bug::TransferStuck, true, |_| false)
    }

    /// Ignores violated invariants, because a node with a bug must not panic.
    fn check_invariant(&mut self, _: bool, _: Arguments<'_>) {}
}
