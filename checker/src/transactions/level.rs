//! Isolation levels, and which of them imply which.
//!
//! A level has two parts: a degree of isolation, and an ordering guarantee. Each part ranges from
//! weak to strong, so a level implies another level if both of its parts are at least as strong.

use std::fmt;

/// How much transactions may see of each other, from weak to strong.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Isolation {
    ReadUncommitted,
    ReadCommitted,
    ReadAtomic,
    Causal,
    Snapshot,
    Serializable,
}

/// Which transactions must take effect in the order of the history, from weak to strong.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Order {
    /// Transactions may take effect in any order.
    Any,
    /// Transactions of the same process.
    Process,
    /// Also transactions of different processes, if one ended before the other began.
    RealTime,
}

/// An isolation level, with the names that Jepsen uses.
///
/// `Strong…` levels respect real-time order, and `StrongSession…` levels respect process order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[allow(missing_docs, reason = "the names are those of the field")]
pub enum Level {
    ReadUncommitted,
    ReadCommitted,
    ReadAtomic,
    SnapshotIsolation,
    RepeatableRead,
    Serializable,
    StrongSessionReadUncommitted,
    StrongSessionReadCommitted,
    /// Causal consistency, which includes process order.
    Causal,
    StrongSessionSnapshotIsolation,
    StrongSessionSerializable,
    StrongReadUncommitted,
    StrongReadCommitted,
    StrongSnapshotIsolation,
    StrictSerializable,
}

impl Level {
    /// All levels. Each level comes after the levels that it implies.
    pub const ALL: [Self; 15] = [
        Self::ReadUncommitted,
        Self::ReadCommitted,
        Self::ReadAtomic,
        Self::SnapshotIsolation,
        Self::RepeatableRead,
        Self::Serializable,
        Self::StrongSessionReadUncommitted,
        Self::StrongSessionReadCommitted,
        Self::Causal,
        Self::StrongSessionSnapshotIsolation,
        Self::StrongSessionSerializable,
        Self::StrongReadUncommitted,
        Self::StrongReadCommitted,
        Self::StrongSnapshotIsolation,
        Self::StrictSerializable,
    ];

    const fn row(self) -> (&'static str, Isolation, Order) {
        use Isolation as I;
        use Order::{Any, Process, RealTime};
        match self {
            Self::ReadUncommitted => ("read-uncommitted", I::ReadUncommitted, Any),
            Self::ReadCommitted => ("read-committed", I::ReadCommitted, Any),
            Self::ReadAtomic => ("read-atomic", I::ReadAtomic, Any),
            Self::SnapshotIsolation => ("snapshot-isolation", I::Snapshot, Any),
            // These levels differ only in predicate reads, which the histories do not have.
            Self::RepeatableRead => ("repeatable-read", I::Serializable, Any),
            Self::Serializable => ("serializable", I::Serializable, Any),
            Self::StrongSessionReadUncommitted => {
                ("strong-session-read-uncommitted", I::ReadUncommitted, Process)
            }
            Self::StrongSessionReadCommitted => {
                ("strong-session-read-committed", I::ReadCommitted, Process)
            }
            Self::Causal => ("causal", I::Causal, Process),
            Self::StrongSessionSnapshotIsolation => {
                ("strong-session-snapshot-isolation", I::Snapshot, Process)
            }
            Self::StrongSessionSerializable => {
                ("strong-session-serializable", I::Serializable, Process)
            }
            Self::StrongReadUncommitted => {
                ("strong-read-uncommitted", I::ReadUncommitted, RealTime)
            }
            Self::StrongReadCommitted => ("strong-read-committed", I::ReadCommitted, RealTime),
            Self::StrongSnapshotIsolation => ("strong-snapshot-isolation", I::Snapshot, RealTime),
            Self::StrictSerializable => ("strict-serializable", I::Serializable, RealTime),
        }
    }

    /// Returns the name, such as `snapshot-isolation`.
    pub const fn name(self) -> &'static str {
        self.row().0
    }

    /// Returns the level with this name.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|level| level.name() == name)
    }

    pub(super) const fn isolation(self) -> Isolation {
        self.row().1
    }

    pub(super) const fn order(self) -> Order {
        self.row().2
    }

    /// Returns whether every history that satisfies this level satisfies `weaker`, too.
    pub fn implies(self, weaker: Self) -> bool {
        self.isolation() >= weaker.isolation() && self.order() >= weaker.order()
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
