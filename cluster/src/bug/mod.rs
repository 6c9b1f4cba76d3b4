//! Deliberate bugs, for the harness to find.
//!
//! A test harness that has never found a bug proves nothing. This node can therefore be started
//! with one of the bugs below, and the harness must detect it from outside, through the answers
//! that clients get.
//!
//! Each bug changes one decision in one file, and its doc comment names that file. The bugs of the
//! Raft core are all in `bug/raft.rs`. The changed code emits *marks*: [`Mark::Reached`] when the
//! decision is made, and [`Mark::Triggered`] when a correct node would have decided differently.
//! The marks are counted in a separate file that does not affect the verdict. If a bug is not
//! found, the marks show whether the checker missed it or the bug had no effect.
//!
//! [`Bug`] lists the bugs of Raft, the log and the state machine, and [`LayerBug`] those of the
//! layers above them. [`Bugs`] is a set of both kinds.
//!
//! A node with a bug never panics. The violation must show up as a history that no correct system
//! could produce, not as a crash.

mod layer;
mod raft;

pub use layer::LayerBug;
pub(crate) use raft::rules;

use std::fmt;
use std::str::FromStr;

/// Generates [`Bug`] and its tables. Each entry consists of a doc comment, a name and a
/// description. The doc comment names the file that contains the bug.
macro_rules! bugs {
    ($($(#[$place:meta])* $bug:ident = $name:literal, $about:literal;)+) => {
        /// A deliberate bug.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(u8)]
        pub enum Bug {
            $($(#[$place])* $bug,)+
        }

        impl Bug {
            /// All bugs, in the order in which they are listed for users. `bug_counters` stores the
            /// counters by position.
            pub const ALL: [Bug; [$(Bug::$bug),+].len()] = [$(Bug::$bug),+];

            /// Returns the name used on the command line.
            pub fn name(self) -> &'static str {
                match self { $(Bug::$bug => $name,)+ }
            }

            /// Returns a one-sentence description: what the node does wrong, and the consequence.
            pub fn about(self) -> &'static str {
                match self { $(Bug::$bug => $about,)+ }
            }
        }
    };
}

bugs! {
    /// The leader answers reads without confirming that it still leads (in `bug/raft.rs`).
    LocalRead = "local-read",
        "the leader answers reads from its own state without asking a quorum whether it still leads: a deposed \
         leader returns stale values";
    /// Every node answers reads from its own state (in `bug/raft.rs`).
    FollowerRead = "follower-read",
        "any node answers reads from what it has applied: a node that lags returns stale values";
    /// The leader acknowledges a write as soon as it has appended it (in `bug/raft.rs`).
    AckOnAppend = "ack-on-append",
        "the leader acknowledges a write as soon as it has appended it, before a quorum has it: an acknowledged \
         write is lost when the leader is replaced";
    /// The leader commits an entry with one node fewer than a majority (in `bug/raft.rs`).
    QuorumMinusOne = "quorum-minus-one",
        "an entry commits with one node fewer than a majority: two leaders can commit different entries at one \
         index";
    /// Nodes vote without comparing logs (in `bug/raft.rs`).
    NoElectionRestriction = "no-election-restriction",
        "nodes vote without comparing logs: a node that lacks committed entries can lead, and erases them";
    /// A retried command is applied again (in `kv/mod.rs`).
    RetryDoubleApply = "retry-double-apply",
        "the state machine forgets which commands of a session it has applied: a retried command takes effect \
         twice";
    /// A compare-and-set is decided when it is proposed (in `node/driver/mod.rs`).
    CasAtLeader = "cas-at-leader",
        "a compare-and-set is decided against the leader's state when it is proposed, not when it is applied: two \
         of them can win from one value";
    /// A node votes for several candidates in one term (in `bug/raft.rs`).
    DoubleVote = "double-vote",
        "a node gives its vote to every candidate of a term that asks for it: one term gets two leaders";
    /// A node forgets its vote when it restarts (in `bug/raft.rs`).
    VoteLostOnRestart = "vote-lost-on-restart",
        "a node that restarts remembers the term but not its vote in it: it votes again, and one term gets two \
         leaders";
    /// Votes are sent before they are durable (in `bug/raft.rs`).
    VoteBeforeFsync = "vote-before-fsync",
        "a vote is sent, and a candidate's own counted, before it is durable: a node that crashes then votes twice \
         in one term";
    /// Acknowledgements are sent before the entries are durable (in `bug/raft.rs`).
    AckBeforeFsync = "ack-before-fsync",
        "a follower acknowledges entries before they are durable: what was committed is lost when a majority \
         crashes";
    /// Voters compare only the lengths of the logs (in `bug/raft.rs`).
    ElectByIndex = "elect-by-index",
        "a voter compares only how long the logs are, not their last terms: a longer log that lacks committed \
         entries can lead";
    /// Entries of earlier terms are committed by counting replicas (in `bug/raft.rs`).
    Fig8 = "fig8",
        "a leader commits an entry of an earlier term because a majority holds it: a later leader may still \
         overwrite it (Figure 8)";
    /// An append deletes all entries after its last one (in `bug/raft.rs`).
    AeTruncatesTail = "ae-truncates-tail",
        "a follower truncates its log after the last entry of each append: a late append erases acknowledged entries";
    /// A follower that replaces conflicting entries keeps the entries after them (in
    /// `bug/raft.rs`).
    NoTruncateOnConflict = "no-truncate-on-conflict",
        "a follower replaces conflicting entries but keeps the entries after them: its log ends with entries that no \
         leader has";
    /// A follower does not compare the term of the entry that precedes an append (in
    /// `bug/raft.rs`).
    NoPrevTermCheck = "no-prev-term-check",
        "a follower accepts an append without comparing the term of the preceding entry: logs differ below an entry \
         that they share";
    /// Heartbeats carry the leader's full commit index (in `bug/raft.rs`).
    FollowerCommitMax = "follower-commit-max",
        "heartbeats carry the leader's full commit index although the follower's log may differ: the follower applies \
         entries that were never committed";
    /// Acknowledgements from an earlier term are counted (in `bug/raft.rs`).
    StaleAeReply = "stale-ae-reply",
        "a leader counts acknowledgements of an earlier term, for entries that may have been overwritten since: it \
         commits entries that no majority has";
    /// Votes from an earlier term are counted (in `bug/raft.rs`).
    StaleVote = "stale-vote",
        "a candidate counts votes of an earlier term: one term gets two leaders";
    /// A leader does not backtrack after a rejected append (in `bug/raft.rs`).
    BacktrackStuck = "backtrack-stuck",
        "after a rejection, the leader retries from the same position: a follower whose log differs never catches up";
    /// A new leader answers reads before it has committed an entry of its own term (in
    /// `bug/raft.rs`).
    ReadIndexNoTerm = "readindex-no-term",
        "a new leader answers reads as of the commit index that it knows, before an entry of its own term is \
         committed: it misses writes that its predecessor acknowledged";
    /// A read is confirmed by a heartbeat round that started before it (in `bug/raft.rs`).
    ReadIndexEarlyAck = "readindex-early-ack",
        "a read is confirmed by answers that were sent before it arrived: a leader that was deposed in the meantime \
         returns stale values";
    /// Snapshots do not contain the session table (in `kv/export.rs`).
    SnapshotDropsSessions = "snapshot-drops-sessions",
        "a snapshot contains the data but not the session table: a node that restores it ignores writes of clients \
         with a session, and returns stale values when it leads";
    /// A snapshot claims to cover one entry more than it does (in `bug/raft.rs`).
    SnapshotOffByOne = "snapshot-off-by-one",
        "a snapshot claims to cover one entry more than it does: a node that restores it never applies that entry";
    /// A snapshot is written directly under its final name (in `snapshot/writer.rs`).
    SnapshotInPlace = "snapshot-in-place",
        "a snapshot is written directly under its final name: a crash replaces the previous snapshot with an \
         incomplete one";
    /// A node installs a snapshot that covers less than it has already applied (in `bug/raft.rs`).
    SnapshotRegress = "snapshot-regress",
        "a node restores a snapshot that is older than its own state: it forgets entries that it had acknowledged";
    /// Voters change one at a time without joint consensus, possibly before the leader has
    /// committed an entry of its term (in `bug/raft.rs`).
    SingleChangeNoCommit = "single-change-no-commit",
        "voters are changed one at a time without a joint configuration, by a leader that has committed no entry of \
         its own term: an earlier leader's change comes back, and two majorities decide different things";
    /// In a joint configuration, only the new voters count (in `bug/raft.rs`).
    JointNewOnly = "joint-new-only",
        "in a joint configuration, a majority of the new voters is enough: one term gets two leaders, or entries are \
         committed without the old voters";
    /// Only the leader that proposed a joint configuration completes the change (in `bug/raft.rs`).
    JointStuck = "joint-stuck",
        "only the leader that began a change of voters completes it: after a change of leader, the configuration stays \
         joint and no other change is accepted";
    /// Learners count as voters (in `bug/raft.rs`).
    LearnerCounts = "learner-counts",
        "learners count as voters: an entry is committed although no majority of the voters has it, and can be lost";
    /// Removed nodes campaign, and other nodes consider their requests (in `bug/raft.rs`).
    RemovedDisrupts = "removed-disrupts",
        "a removed node campaigns without a pre-vote, and the other nodes respond: it deposes one leader after another";
    /// A lease lasts a whole election timeout, counted from when the heartbeat was answered (in
    /// `bug/raft.rs`).
    LeaseNoMargin = "lease-no-margin",
        "a lease lasts a whole election timeout from when the heartbeat was answered, without a margin for clock \
         drift: a leader that was replaced in the meantime returns stale values";
    /// Leases are measured by the wall clock (in `bug/raft.rs`).
    LeaseWallClock = "lease-wall-clock",
        "leases are measured by the wall clock: when that clock is set back, a leader that was replaced continues to \
         return stale values";
    /// After a failed fsync, the log calls fsync again (in `wal/policy.rs`).
    FsyncRetry = "fsync-retry",
        "after a failed sync, the log syncs again and trusts the result: data that the first sync lost counts as \
         durable";
    /// Entries that do not fit on the disk count as written (in `wal/policy.rs`).
    EnospcAck = "enospc-ack",
        "on a full disk, the log reports entries as written although there was no space for them: acknowledged writes \
         are lost at a restart";
    /// Late answers to a pre-vote count as votes (in `bug/raft.rs`; canonical/raft#196).
    PreVoteCounts = "pre-vote-counts",
        "a candidate counts late answers to its pre-vote as votes, although their senders can still vote for \
         another: one term gets two leaders";
    /// Followers accept appends from an earlier term (in `bug/raft.rs`).
    StaleAppend = "stale-append",
        "a follower accepts appends from the leader of an earlier term: a deposed leader overwrites committed \
         entries";
    /// When a step applies several entries, it skips those after a leader's no-op (in
    /// `bug/raft.rs`).
    ApplyStopsAtNoop = "apply-stops-at-noop",
        "a node that applies several entries at once stops at the first one without a command and skips the rest: \
         its state lacks acknowledged writes";
    /// A leader that steps down answers its unconfirmed reads (in `bug/raft.rs`).
    ReadAfterStepDown = "read-after-step-down",
        "a leader that steps down answers the reads that no quorum has confirmed instead of rejecting them: it \
         returns stale values if another node leads already";
    /// A snapshot that did not arrive is not sent again (in `bug/raft.rs`; dgraph-io/dgraph#2707).
    SnapshotNotRetried = "snapshot-not-retried",
        "a leader does not send a snapshot again if the transfer failed: the follower gets no entries any more, \
         and the next failures of other nodes stop the cluster";
    /// A node that restores a snapshot keeps its own configuration (in `bug/raft.rs`;
    /// databendlabs/openraft#1808).
    SnapshotKeepsConfig = "snapshot-keeps-config",
        "a node that restores a snapshot keeps the members that it knew before: it misses the changes since, and \
         leads with a majority of the wrong nodes";
    /// A leadership transfer is never abandoned (in `bug/raft.rs`).
    TransferStuck = "transfer-stuck",
        "a leader whose successor does not take over waits for it forever: it continues to lead but rejects every \
         write";
    /// A leader keeps its lease after it has told another node to campaign (in `bug/raft.rs`;
    /// tikv/tikv#1593).
    TransferKeepsLease = "transfer-keeps-lease",
        "a leader keeps its lease after it has told another node to take over: it returns stale values while the \
         new leader accepts writes";
    /// A restarted node applies its whole log, committed or not (in `bug/raft.rs`; goraft/raft#69).
    ReplayUncommitted = "replay-uncommitted",
        "a node that restarts applies all entries in its log, committed or not: its state keeps writes that the \
         cluster has replaced";
    /// A retried command is always answered with success (in `kv/mod.rs`).
    RetryForgetsAnswer = "retry-forgets-answer",
        "the state machine remembers that it has applied a command, but not its answer: a compare-and-set that \
         failed is reported as successful when it is retried";
    /// A watch reports only the newest of several changes of a key (in `kv/recent.rs`).
    WatchDropsChange = "watch-drops-change",
        "when several changes of a key are reported at once, a watch sends only the newest: clients miss changes";
    /// A watch resumes one revision too early (in `node/driver/watches.rs`).
    WatchRepeatsChange = "watch-repeats-change",
        "a watch that is resumed starts one revision too early: clients get a change twice";
    /// After restoring a snapshot, a node claims to still have all earlier changes (in
    /// `kv/export.rs`).
    WatchSkipsGap = "watch-skips-gap",
        "a node that restores a snapshot loses the earlier changes but claims to have them: a resumed watch misses \
         changes";
    /// Conditions of a transaction are checked when it is proposed (in `node/driver/mod.rs`).
    TransactionAtLeader = "transaction-at-leader",
        "the conditions of a transaction are checked against the leader's state when it is proposed, not when it is \
         applied: two transactions can both find the same value";
    /// The last change of a transaction takes effect with the next entry (in `kv/execution.rs`).
    TransactionInHalves = "transaction-in-halves",
        "the last change of a transaction takes effect only with the next entry: clients read half of the transaction";
    /// Releasing a lock does not compare the token (in `kv/locks.rs`).
    ReleaseIgnoresToken = "release-ignores-token",
        "a lock is released without comparing the token: a holder whose lease has ended releases the lock of the next \
         holder, and two clients hold the lock";
    /// The fencing token of a lock is the lease ID (in `kv/locks.rs`).
    TokenFromLease = "token-from-lease",
        "the fencing token of a lock is the number of its lease: a client with an older lease gets a smaller token \
         than the holder before it";
    /// A new leader ends all leases (in `kv/lease_timers.rs`).
    LeaseEndsAtElection = "lease-ends-at-election",
        "a new leader treats all leases as expired, because it has not seen when they were renewed: a lock is lost \
         although its holder renews the lease";
    /// A snapshot does not record which keys belong to a lease (in `kv/export.rs`).
    SnapshotDetachesLeases = "snapshot-detaches-leases",
        "a snapshot does not say which keys belong to a lease: on a node that restores it, keys and locks outlive \
         their lease";
    /// Ranges are read from the node's own state (in `node/driver/mod.rs`).
    RangeFromAnyNode = "range-from-any-node",
        "any node answers ranges from what it has applied: a node that lags returns stale values";
}

/// Settings that a bug needs to take effect. They must be applied whenever the bug is enabled.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Needs {
    /// The maximum number of entries in an append.
    pub append_entries: Option<usize>,
    /// Whether lease reads must be enabled and used by clients.
    pub lease: bool,
    /// Whether clients must use locks and key leases.
    pub locks: bool,
}

impl Bug {
    /// Returns the settings that this bug needs.
    pub fn needs(self) -> Needs {
        match self {
            // With one entry in each append, entries of an earlier term can reach a majority before
            // the new leader's own entry does.
            Bug::Fig8 => Needs { append_entries: Some(1), ..Needs::default() },
            Bug::LeaseNoMargin | Bug::LeaseWallClock | Bug::TransferKeepsLease => {
                Needs { lease: true, ..Needs::default() }
            }
            Bug::TokenFromLease
            | Bug::ReleaseIgnoresToken
            | Bug::LeaseEndsAtElection
            | Bug::SnapshotDetachesLeases => Needs { locks: true, ..Needs::default() },
            _ => Needs::default(),
        }
    }

    fn bit(self) -> u64 {
        1 << (self as u8)
    }
}

impl fmt::Display for Bug {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}

/// The error for an unknown bug name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnknownBug {
    /// The unknown name.
    pub name: String,
}

impl fmt::Display for UnknownBug {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "unknown bug `{}`", self.name)
    }
}

impl std::error::Error for UnknownBug {}

impl FromStr for Bug {
    type Err = UnknownBug;

    fn from_str(name: &str) -> Result<Bug, UnknownBug> {
        Bug::ALL
            .into_iter()
            .find(|bug| bug.name() == name)
            .ok_or_else(|| UnknownBug { name: name.to_owned() })
    }
}

/// What a bug's code reports: that it was reached, or that it changed a decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Mark {
    /// The changed code ran.
    Reached,
    /// The changed code ran, and a correct node would have decided differently.
    Triggered,
}

/// A set of enabled bugs, of both kinds.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Bugs {
    core: u64,
    layers: u64,
}

const _: () = assert!(
    Bug::ALL.len() <= u64::BITS as usize,
    "`Bugs` has one bit for each bug: make it and `Bug::bit` a `u128`"
);

impl Bugs {
    /// No bugs: a correct node.
    pub const NONE: Bugs = Bugs { core: 0, layers: 0 };

    /// Adds a bug to the set.
    #[must_use]
    pub fn with(self, bug: Bug) -> Bugs {
        Bugs { core: self.core | bug.bit(), ..self }
    }

    /// Adds a bug of a layer to the set.
    #[must_use]
    pub fn with_layer(self, bug: LayerBug) -> Bugs {
        Bugs { layers: self.layers | bug.bit(), ..self }
    }

    /// Returns the bugs that are in either set.
    #[must_use]
    pub fn union(self, other: Bugs) -> Bugs {
        Bugs { core: self.core | other.core, layers: self.layers | other.layers }
    }

    /// Returns the set of all bugs of both kinds.
    pub fn all() -> Bugs {
        LayerBug::ALL.iter().copied().fold(Bug::ALL.into_iter().collect(), Bugs::with_layer)
    }

    /// Returns the set that holds only the bug with this name, of either kind.
    ///
    /// # Errors
    /// No bug has this name.
    pub fn named(name: &str) -> Result<Bugs, UnknownBug> {
        match LayerBug::ALL.iter().find(|bug| bug.name() == name) {
            Some(bug) => Ok(Bugs::NONE.with_layer(*bug)),
            None => name.parse::<Bug>().map(Bugs::from),
        }
    }

    /// Checks whether this bug is enabled.
    pub fn has(self, bug: Bug) -> bool {
        self.core & bug.bit() != 0
    }

    /// Checks whether this bug of a layer is enabled.
    pub(crate) fn has_layer(self, bug: LayerBug) -> bool {
        self.layers & bug.bit() != 0
    }

    /// Checks whether no bug is enabled.
    pub fn is_empty(self) -> bool {
        self == Bugs::NONE
    }

    /// Returns the combined settings that these bugs need.
    pub fn needs(self) -> Needs {
        let needs = || self.iter().map(Bug::needs);
        Needs {
            append_entries: needs().filter_map(|needs| needs.append_entries).min(),
            lease: needs().any(|needs| needs.lease),
            locks: needs().any(|needs| needs.locks),
        }
    }

    /// Returns the enabled bugs of [`Bug::ALL`], in that order.
    pub fn iter(self) -> impl Iterator<Item = Bug> {
        Bug::ALL.into_iter().filter(move |bug| self.has(*bug))
    }

    /// Returns the enabled bugs of [`LayerBug::ALL`], in that order.
    pub fn layers(self) -> impl Iterator<Item = LayerBug> {
        LayerBug::ALL.iter().copied().filter(move |bug| self.has_layer(*bug))
    }

    /// Returns the names of all enabled bugs, of both kinds.
    pub fn names(self) -> impl Iterator<Item = &'static str> {
        self.iter().map(Bug::name).chain(self.layers().map(LayerBug::name))
    }
}

impl From<Bug> for Bugs {
    fn from(bug: Bug) -> Bugs {
        Bugs::NONE.with(bug)
    }
}

impl FromIterator<Bug> for Bugs {
    fn from_iter<I: IntoIterator<Item = Bug>>(bugs: I) -> Bugs {
        bugs.into_iter().fold(Bugs::NONE, Bugs::with)
    }
}

impl fmt::Debug for Bugs {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_list().entries(self.names()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_round_trip_and_are_distinct() {
        for (position, bug) in Bug::ALL.into_iter().enumerate() {
            assert_eq!(bug.name().parse(), Ok(bug));
            assert!(Bug::ALL[position + 1..].iter().all(|other| other.name() != bug.name()));
            assert_eq!(Bugs::from(bug).iter().collect::<Vec<_>>(), [bug]);
        }
        assert_eq!(
            "stale-read".parse::<Bug>().unwrap_err().to_string(),
            "unknown bug `stale-read`"
        );
    }

    #[test]
    fn every_name_of_either_kind_selects_exactly_its_bug() {
        let names: Vec<&str> = Bugs::all().names().collect();
        assert_eq!(names.len(), Bug::ALL.len() + LayerBug::ALL.len());
        let mut all = Bugs::NONE;
        for name in names {
            let bug = Bugs::named(name).unwrap();
            assert_eq!(bug.names().collect::<Vec<_>>(), [name]);
            assert!(!bug.is_empty() && all.union(bug) != all, "`{name}` is listed twice");
            all = all.union(bug);
        }
        assert_eq!(all, Bugs::all());
        assert!(Bugs::named("stale-read").is_err());
    }

    #[test]
    fn a_set_of_bugs_holds_what_was_put_in() {
        let bugs: Bugs = [Bug::CasAtLeader, Bug::LocalRead].into_iter().collect();
        assert!(bugs.has(Bug::LocalRead) && bugs.has(Bug::CasAtLeader));
        assert!(!bugs.has(Bug::AckOnAppend) && !bugs.is_empty() && Bugs::NONE.is_empty());
        assert_eq!(format!("{bugs:?}"), r#"["local-read", "cas-at-leader"]"#);
    }
}
