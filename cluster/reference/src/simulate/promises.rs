//! Names the promises of both simulators for failures and their ids.

use cluster::shard::simulator::{self as shards, Promise as ShardPromise};
use cluster::simulator::Promise;

/// A promise that a simulated cluster has broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BrokenPromise {
    /// Tells the failure from others. Its id hashes this code, so the code never changes.
    pub code: &'static str,
    /// What went wrong, in words that fit every episode.
    pub title: &'static str,
    /// The promise, as a sentence.
    pub sentence: &'static str,
}

impl BrokenPromise {
    pub(super) fn of_raft(promise: Promise) -> Self {
        let (code, title, sentence) = match promise {
            Promise::ElectionSafety => (
                "election-safety",
                "a node led a term that it had not won",
                "A term has at most one leader, elected by a majority (Raft, §5.2).",
            ),
            Promise::LeaderAppendOnly => (
                "leader-append-only",
                "a leader deleted entries of its log",
                "A leader never deletes or overwrites its entries (Raft, §5.3).",
            ),
            Promise::LogMatching => (
                "log-matching",
                "two logs with the same entry differ before it",
                "Logs that share an entry are identical up to that entry (Raft, §5.3).",
            ),
            Promise::LeaderCompleteness => (
                "leader-completeness",
                "a leader lacked a committed entry",
                "Every later leader has each committed entry (Raft, §5.4).",
            ),
            Promise::StateMachineSafety => (
                "state-machine-safety",
                "nodes applied different entries, or had different states",
                "All nodes apply the same entries with the same results (Raft, §5.4.3).",
            ),
            Promise::DurableQuorum => (
                "durable-quorum",
                "a committed entry was on no majority of disks",
                "A committed entry is on the disks of a majority, and stays there.",
            ),
            Promise::PersistedBeforePromised => (
                "persisted-before-promised",
                "a node sent a vote or an acknowledgement before its sync",
                "A node syncs a vote or an entry before it tells another node of it.",
            ),
            Promise::OneVote => (
                "one-vote",
                "a node voted twice in one term",
                "A node votes for at most one candidate in a term (Raft, §5.2).",
            ),
            Promise::AcknowledgedWriteKept => (
                "acknowledged-write-kept",
                "an acknowledged write was replaced",
                "A write that was acknowledged is never lost.",
            ),
            Promise::LinearizableRead => (
                "linearizable-read",
                "a node answered a read from an outdated state",
                "A read sees every write that was committed or acknowledged before it began.",
            ),
            Promise::LocksKept => (
                "locks-kept",
                "a lock or a lease was not kept",
                "A lock has one holder at a time, its tokens increase, and a lease lasts for its time to live.",
            ),
            Promise::Progress => (
                "progress",
                "the healthy nodes made no progress",
                "A healthy majority commits writes under one leader, and its nodes catch up.",
            ),
        };
        Self { code, title, sentence }
    }

    pub(super) fn of_shards(violation: &shards::Violation) -> Self {
        let (code, title, sentence) = match violation.kind {
            ShardPromise::StrictSerializability => (
                "strict-serializability",
                "a transaction returned a wrong result",
                "Transactions appear to run one at a time, in an order that agrees with real time.",
            ),
            ShardPromise::ExactlyOnce => (
                "exactly-once",
                "a transaction committed twice",
                "A transaction commits at most once, however often it is sent.",
            ),
            ShardPromise::DefiniteFailure => (
                "definite-failure",
                "a refused transaction committed",
                "A transaction that was refused has no effect.",
            ),
            ShardPromise::Recovery => (
                "recovery",
                "the shards did not recover",
                "Once all faults have ended, every key can be read, and handovers and transactions end.",
            ),
        };
        Self { code, title, sentence }
    }
}
