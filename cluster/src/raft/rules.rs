//! The decisions that Raft's safety rests on.
//!
//! Each method of [`Rules`] is one decision that the algorithm makes in one place. Its default body
//! is the rule of the paper, and its comment names the section that justifies it. The other files
//! of this folder keep the state that the decisions need.
//!
//! The rules are passed into each step together with the list of effects ([`Effects`]). A
//! caller can thus replace a rule, and a node remains a plain value.

use super::event::{ClockReading, Effect, Role};
use super::gate::DeferredAction;
use super::limits::Lease;
use super::log::{Log, LogChange};
use super::message::{Body, Entry, Index, NodeId, Position, Term};
use super::quorum::{Configuration, Quorum};
use std::fmt::Arguments;
use std::ops::{Deref, DerefMut};

/// The effects of a step, and the rules that the step follows.
pub(crate) struct Effects<'a> {
    pub(crate) effects: &'a mut Vec<Effect>,
    pub(crate) rules: &'a mut dyn Rules,
}

impl Deref for Effects<'_> {
    type Target = Vec<Effect>;

    fn deref(&self) -> &Vec<Effect> {
        self.effects
    }
}

impl DerefMut for Effects<'_> {
    fn deref_mut(&mut self) -> &mut Vec<Effect> {
        self.effects
    }
}

/// What a node does when its election timer fires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Campaign {
    /// Does not campaign, because its votes would not count.
    Wait,
    /// Starts a pre-vote: asks whether it could win before it increments its term.
    PreVote,
    /// Increments its term and requests votes.
    Immediately,
}

/// The rules as the paper states them.
pub(crate) struct PaperRules;

impl Rules for PaperRules {}

/// The decisions of the algorithm. The default bodies are the correct rules. Parameters that a
/// default body ignores exist for callers that replace a rule.
pub(crate) trait Rules {
    // Leader election

    /// A node votes for at most one candidate in a term (§5.2).
    fn may_vote(&mut self, vote: Option<NodeId>, candidate: NodeId) -> bool {
        vote.is_none_or(|vote| vote == candidate)
    }

    /// The election restriction (§5.4.1): a node votes only for a candidate whose log is at least
    /// as up-to-date as its own. The log with the later last term is more up-to-date; if the terms
    /// are equal, the longer log is. Positions compare in that order. Because a committed entry is
    /// on a majority of the nodes, every candidate that wins a majority has that entry.
    fn is_up_to_date(&mut self, candidate: Position, voter: Position) -> bool {
        candidate >= voter
    }

    /// A restarted node recovers its vote in the current term from disk (§5.1, Figure 2).
    fn recovered_vote(&mut self, vote: Option<NodeId>) -> Option<NodeId> {
        vote
    }

    /// A node campaigns only if it may win votes, and it increments its term only after a
    /// successful pre-vote (§6, thesis §9.6). `is_removed` says whether the node's own log no
    /// longer lists it as a voter.
    fn campaign(&mut self, may_win: bool, is_removed: bool) -> Campaign {
        let _ = is_removed;
        if may_win { Campaign::PreVote } else { Campaign::Wait }
    }

    /// A node that hears from a current leader ignores requests for votes, whether or not the
    /// candidate is a member (§6, thesis §4.2.3).
    fn ignores_candidate(&mut self, hears_leader: bool, is_member: bool) -> bool {
        let _ = is_member;
        hears_leader
    }

    /// Only answers to a vote request are votes. A node that answers a pre-vote has not voted, so
    /// its answer does not count once the election has started (thesis §9.6).
    fn counts_late_pre_vote(&mut self, granted: bool) -> bool {
        let _ = granted;
        false
    }

    /// Messages from an earlier term have no effect (§5.1).
    fn accepts_stale_message(&mut self, message: &Body, role: Role) -> bool {
        let _ = (message, role);
        false
    }

    // Persistence

    /// Votes and acknowledgements are sent only after the data that they promise is durable (Figure
    /// 2: "updated on stable storage before responding"). `has_outstanding_writes` says whether any
    /// write is not durable yet.
    fn waits_for_disk(&mut self, action: &DeferredAction, has_outstanding_writes: bool) -> bool {
        let _ = action;
        has_outstanding_writes
    }

    // Log replication and commitment

    /// The consistency check (§5.3): a follower accepts entries only if its log contains the
    /// position that precedes them. `found` is the term of the follower's entry at that index.
    fn passes_consistency_check(&mut self, found: Option<Term>, base: Position) -> bool {
        found == Some(base.term)
    }

    /// How a follower changes its log for `entries`, which follow `base` (§5.3, Figure 2, receiver
    /// rules 3 and 4). It deletes the first conflicting entry and all that follow it, and appends
    /// the entries that it lacks. If there is no conflict, it deletes nothing, even if its log is
    /// longer than the append: the append may be delayed, and later entries may already be
    /// acknowledged.
    fn log_change(&mut self, log: &Log, base: Position, entries: Vec<Entry>) -> LogChange {
        let _ = base;
        log.changes_for(entries)
    }

    /// After a rejection, a leader backtracks, unless the rejection is stale (§5.3).
    fn retries_earlier(&mut self, is_current: bool) -> bool {
        is_current
    }

    /// The highest index that a quorum has on disk (§5.3). `commits` says whether the entry at an
    /// index is uncommitted and of the current term.
    fn held_by_quorum(
        &mut self,
        quorum: &Quorum,
        held: &dyn Fn(NodeId) -> Index,
        commits: &dyn Fn(Index) -> bool,
    ) -> Index {
        let _ = commits;
        quorum.reached(held)
    }

    /// A leader commits by counting replicas only for entries of its own term (§5.4.2, Figure 8).
    /// Earlier entries are committed indirectly, with the first entry of its own term. `found` is
    /// the term of the entry that a quorum holds.
    fn may_commit(&mut self, found: Option<Term>, own: Term) -> bool {
        found == Some(own)
    }

    /// A heartbeat contains no entries to compare, so its commit index must not exceed the
    /// follower's match index.
    fn heartbeat_commit(&mut self, commit: Index, matched: Index) -> Index {
        commit.min(matched)
    }

    /// A restarted node knows only that its snapshot is committed. A later leader can still replace
    /// the entries in its log, so they are applied only once a leader reports them as committed
    /// (Figure 2: `commitIndex` is volatile).
    fn recovered_commit(&mut self, commit: Index, last: Index) -> Index {
        let _ = last;
        commit
    }

    /// Every committed entry is applied, in log order (§5.3).
    fn entries_to_apply(&mut self, committed: Vec<Entry>) -> Vec<Entry> {
        committed
    }

    // Reads

    /// A leader answers a read only after a quorum has confirmed that it still leads (§8).
    /// `may_be_stale` says whether the node itself has a reason to doubt that its state is current.
    fn answers_reads_unconfirmed(
        &mut self,
        reads: usize,
        role: Role,
        may_be_stale: &dyn Fn() -> bool,
    ) -> bool {
        let _ = (reads, role, may_be_stale);
        false
    }

    /// A read waits until the commit index and the first entry of this leader's term are applied.
    /// Until that first entry is committed, a new leader does not know which entries are committed
    /// (§8, thesis §6.4).
    fn read_index(&mut self, commit: Index, first_of_term: Index) -> Index {
        commit.max(first_of_term)
    }

    /// A read is confirmed by a heartbeat round that starts after the read arrived (thesis §6.4).
    fn read_round(&mut self, started: u64) -> u64 {
        started + 1
    }

    /// When a leader steps down, the reads that are not confirmed yet fail: another leader may have
    /// committed newer entries (§8).
    fn fails_unconfirmed_read(&mut self) -> bool {
        true
    }

    /// A lease starts when its heartbeat round was sent, measured by a clock that cannot be set. It
    /// is shorter than the election timeout by the maximum clock drift (thesis §6.4.1).
    fn is_lease_valid(
        &mut self,
        lease: Lease,
        sent: ClockReading,
        heard: ClockReading,
        now: ClockReading,
    ) -> bool {
        // Only a deliberate bug counts from the time at which the round was confirmed.
        let _ = heard;
        now.steady.saturating_sub(sent.steady) < lease.length()
    }

    /// A leader that has told another node to campaign has no lease any more, because the other
    /// nodes may vote for that node at once (thesis §6.4.1).
    fn transfer_ends_lease(&mut self) -> bool {
        true
    }

    // Log compaction

    /// A snapshot is ignored if the node has already committed everything that it covers (§7).
    fn is_old_snapshot(&mut self, last: Index, commit: Index) -> bool {
        last <= commit
    }

    /// A snapshot that did not arrive is sent again. Until the snapshot arrives, the follower can
    /// receive no entries.
    fn retries_snapshot(&mut self) -> bool {
        true
    }

    // Cluster membership changes

    /// The majorities that a decision needs: a majority of the voters and, while the configuration
    /// is joint, also a majority of the old voters (§6).
    fn quorum(&mut self, configuration: &Configuration) -> Quorum {
        Quorum::of(configuration)
    }

    /// A leader changes the membership only after it has committed an entry of its own term.
    fn may_change_members(&mut self, commit: Index, first_of_term: Index) -> bool {
        commit >= first_of_term
    }

    /// A node that restores a snapshot also adopts the snapshot's configuration, because it does
    /// not receive the membership changes that the snapshot covers (§7).
    fn takes_configuration(&mut self, own: &Configuration, snapshot: &Configuration) -> bool {
        let _ = (own, snapshot);
        true
    }

    /// A change of voters goes through a joint configuration (§6).
    fn transitional_configuration(&mut self, next: Configuration) -> Configuration {
        next
    }

    /// When a joint configuration is committed, the current leader appends the final configuration
    /// (§6). `began_here` says whether this leader received the request for the change.
    fn ends_joint(&mut self, began_here: bool) -> bool {
        let _ = began_here;
        true
    }

    /// A leadership transfer that takes longer than an election timeout is abandoned, and the
    /// leader accepts proposals again (thesis §3.10).
    fn abandons_transfer(&mut self) -> bool {
        true
    }

    // Steps and snapshots

    /// A snapshot covers exactly the applied entries (§7).
    fn snapshot_index(&mut self, applied: Index) -> Index {
        applied
    }

    /// Called at the end of each step. The effects of the step start at index `first` of `effects`.
    fn end_step(&mut self, effects: &mut Vec<Effect>, first: usize) {
        let _ = (effects, first);
    }

    // Invariants

    /// Panics if an invariant does not hold.
    fn check_invariant(&mut self, holds: bool, broken: Arguments<'_>) {
        assert!(holds, "{broken}");
    }
}
