//! The models, each as a rule that says which writes a read must see.

use crate::transactions::level::Level;

/// A consistency model of transactions that is not a [`Level`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
#[allow(missing_docs, reason = "the names are those of the field, and `promise` explains them")]
pub enum Model {
    CursorStability,
    MonotonicAtomicView,
    MonotonicView,
    MonotonicSnapshotRead,
    UpdateAtomic,
    CausalCerone,
    Prefix,
    /// Also parallel snapshot isolation and forward consistent view, which allow the same histories.
    ConsistentView,
    UpdateSerializable,
    ReadYourWrites,
    MonotonicReads,
    MonotonicWrites,
    WritesFollowReads,
    Pram,
}

/// Which writes a read must see.
pub(super) enum Rule {
    Isolation(Isolation),
    Session(Guarantees),
}

/// The transactions that a read must see because of the other operations of its transaction.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Isolation {
    /// The reads that make the transaction that they read from visible.
    pub(super) reads: Scope,
    /// The writes that make all earlier writers of their key visible.
    pub(super) writes: Scope,
    pub(super) closure: Closure,
}

/// Some operations of a transaction, relative to one of its reads.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    Nothing,
    SameKey,
    Earlier,
    All,
}

/// Which further transactions a visible transaction makes visible. Each includes those before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Closure {
    Direct,
    /// Those that it read from.
    Reads,
    /// Those that it overwrote.
    Writes,
    /// The updates that read what it overwrote. Updates also see all earlier commits.
    Updates,
    /// All that committed before it.
    Commits,
}

/// The session guarantees of a model.
#[derive(Clone, Copy)]
pub(super) struct Guarantees {
    /// What a read must see of the past of its own session.
    pub(super) own: &'static [Source],
    /// What a write makes visible of the past of its session.
    pub(super) carried: Option<Source>,
}

/// How a session knows of a write.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Source {
    Written,
    Read,
}

impl Model {
    /// Returns the model with this name, such as `monotonic-atomic-view`.
    pub fn from_name(name: &str) -> Option<Self> {
        Some(match name {
            "cursor-stability" => Self::CursorStability,
            "monotonic-atomic-view" => Self::MonotonicAtomicView,
            "monotonic-view" => Self::MonotonicView,
            "monotonic-snapshot-read" => Self::MonotonicSnapshotRead,
            "update-atomic" => Self::UpdateAtomic,
            "causal-cerone" => Self::CausalCerone,
            "prefix" => Self::Prefix,
            "consistent-view" | "forward-consistent-view" | "parallel-snapshot-isolation" => {
                Self::ConsistentView
            }
            "update-serializable" => Self::UpdateSerializable,
            "read-your-writes" => Self::ReadYourWrites,
            "monotonic-reads" => Self::MonotonicReads,
            "monotonic-writes" => Self::MonotonicWrites,
            "writes-follow-reads" => Self::WritesFollowReads,
            "pram" => Self::Pram,
            _ => return None,
        })
    }

    /// Returns which writes a read must see under this model.
    pub(super) fn rule(self) -> Rule {
        use Scope::{All, Earlier, Nothing, SameKey};
        use Source::{Read, Written};

        // `reads` and `writes` say which operations of the reader make other transactions visible.
        // `closure` says what becomes visible along with those.
        let isolation =
            |reads, writes, closure| Rule::Isolation(Isolation { reads, writes, closure });
        // `own` is what a session must see of its own past. `carried` is what it must see of the
        // past of a write that it has seen.
        let session = |own, carried| Rule::Session(Guarantees { own, carried });

        match self {
            Self::CursorStability => isolation(Nothing, SameKey, Closure::Direct),
            Self::MonotonicAtomicView => isolation(Earlier, Nothing, Closure::Direct),
            Self::MonotonicView => isolation(Earlier, Earlier, Closure::Writes),
            Self::MonotonicSnapshotRead => isolation(Earlier, Earlier, Closure::Commits),
            Self::UpdateAtomic => isolation(All, All, Closure::Direct),
            Self::CausalCerone => isolation(All, Nothing, Closure::Reads),
            Self::Prefix => isolation(All, Nothing, Closure::Commits),
            Self::ConsistentView => isolation(All, All, Closure::Writes),
            Self::UpdateSerializable => isolation(All, All, Closure::Updates),
            Self::ReadYourWrites => session(&[Written], None),
            Self::MonotonicReads => session(&[Read], None),
            Self::MonotonicWrites => session(&[], Some(Written)),
            Self::WritesFollowReads => session(&[], Some(Read)),
            Self::Pram => session(&[Written, Read], Some(Written)),
        }
    }

    /// Returns what the model promises, as a clause.
    pub fn promise(self) -> &'static str {
        match self {
            Self::CursorStability => {
                "no other write to a key comes between a transaction's read and write of it"
            }
            Self::MonotonicAtomicView => {
                "once a transaction has seen one write of another, it sees all of them"
            }
            Self::MonotonicView => {
                "a read sees everything that the earlier steps of its transaction depend on"
            }
            Self::MonotonicSnapshotRead => {
                "each step of a transaction uses a snapshot at least as new as the step before"
            }
            Self::UpdateAtomic => {
                "a transaction sees all writes of those that it reads from or overwrites"
            }
            Self::CausalCerone => {
                "a transaction that sees another also sees everything that the other saw"
            }
            Self::Prefix => {
                "commits have one order, and a transaction sees all of them up to some point"
            }
            Self::ConsistentView => {
                "a transaction sees everything that its reads and writes depend on"
            }
            Self::UpdateSerializable => {
                "the transactions that write are serializable, together with any single reader"
            }
            Self::ReadYourWrites => "a client sees its own earlier writes",
            Self::MonotonicReads => "a client keeps seeing the writes that it has seen",
            Self::MonotonicWrites => "the writes of a client become visible in their order",
            Self::WritesFollowReads => {
                "a write becomes visible only after those that its client had read"
            }
            Self::Pram => {
                "a client sees its own writes, keeps what it has seen, and sees the writes of each client in their order"
            }
        }
    }

    /// Returns a level that implies the model.
    pub fn stronger_level(self) -> Level {
        match (self, self.rule()) {
            (Self::MonotonicAtomicView, _) => Level::ReadAtomic,
            (Self::UpdateSerializable, _) => Level::Serializable,
            (_, Rule::Isolation(_)) => Level::SnapshotIsolation,
            (_, Rule::Session(_)) => Level::Causal,
        }
    }

    /// Returns the strongest level that the model implies. Session guarantees imply no isolation.
    pub fn weaker_level(self) -> Option<Level> {
        match self.rule() {
            Rule::Isolation(Isolation { reads: Scope::All, .. }) => Some(Level::ReadAtomic),
            Rule::Isolation(_) => Some(Level::ReadCommitted),
            Rule::Session(_) => None,
        }
    }
}
