//! The anomalies that a history can contain, each with a human-readable proof.

use super::dependencies::Kind;
use super::history::{DataType, History, KeyId, NONE, PackedOp, TxnId, ValueId};
use super::level::{Level, Order};

/// A kind of anomaly, with the name that Adya or Elle uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AnomalyKind {
    /// A read returned a list that contains a value twice.
    DuplicateElements,
    /// A read returned a value that no transaction wrote.
    UnwrittenValue,
    /// A cycle of `ww` dependencies.
    G0,
    /// Aborted read: a read returned a value written by a failed transaction.
    G1a,
    /// Intermediate read: a read returned a value that its writer later overwrote in the same
    /// transaction.
    G1b,
    /// A cycle of `ww` and `wr` dependencies, with at least one `wr`.
    G1c,
    /// An append of a committed transaction follows an append of a failed transaction.
    DirtyUpdate,
    /// Reads returned the elements of a list in different orders, or not in the order in which a
    /// transaction appended them.
    IncompatibleOrder,
    /// A transaction read a value before it wrote the value.
    FutureRead,
    /// A transaction missed its own writes, or read two versions of a key.
    Internal,
    /// Two transactions read the same version of a key, and both wrote the key.
    LostUpdate,
    /// A cycle with exactly one `rw` dependency.
    GSingleItem,
    /// A cycle with several `rw` dependencies, no two of which are adjacent.
    GNonadjacentItem,
    /// A cycle with several `rw` dependencies, at least two of which are adjacent.
    G2Item,
    /// Every possible order of the versions leads to a cycle, and the cases are too many to list.
    CyclicVersions,
}

impl AnomalyKind {
    /// Returns the name, such as `G-single-item`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::DuplicateElements => "duplicate-elements",
            Self::UnwrittenValue => "unwritten-value",
            Self::G0 => "G0",
            Self::G1a => "G1a",
            Self::G1b => "G1b",
            Self::G1c => "G1c",
            Self::DirtyUpdate => "dirty-update",
            Self::IncompatibleOrder => "incompatible-order",
            Self::FutureRead => "future-read",
            Self::Internal => "internal",
            Self::LostUpdate => "lost-update",
            Self::GSingleItem => "G-single-item",
            Self::GNonadjacentItem => "G-nonadjacent-item",
            Self::G2Item => "G2-item",
            Self::CyclicVersions => "cyclic-versions",
        }
    }

    /// Returns whether the anomaly is a read that not even a system without isolation may return.
    pub const fn is_impossible_read(self) -> bool {
        matches!(self, Self::DuplicateElements | Self::UnwrittenValue | Self::FutureRead)
    }

    /// Classifies a cycle by the kinds of its edges.
    pub(super) fn of_cycle(kinds: &[Kind]) -> Self {
        let overwrites = kinds.iter().filter(|kind| **kind == Kind::Overwrite).count();
        let next = kinds.iter().cycle().skip(1);
        let is_adjacent =
            kinds.iter().zip(next).any(|pair| pair == (&Kind::Overwrite, &Kind::Overwrite));
        match overwrites {
            0 if kinds.contains(&Kind::Read) => Self::G1c,
            0 => Self::G0,
            1 => Self::GSingleItem,
            _ if is_adjacent => Self::G2Item,
            _ => Self::GNonadjacentItem,
        }
    }
}

/// An anomaly, with its proof.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Anomaly {
    /// The kind, without the suffix for process order or real time that [`name`](Self::name) adds.
    pub kind: AnomalyKind,
    /// The weakest level that the anomaly violates. Levels that imply this level are violated, too.
    pub rules_out: Level,
    /// The transactions that prove the anomaly on their own, in ascending order. The history is
    /// still invalid if all other transactions are removed, together with the values that they
    /// wrote.
    pub transactions: Vec<TxnId>,
    /// What these transactions did.
    pub proof: Proof,
}

/// The operations that contradict each other.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Proof {
    /// A cycle: each transaction came before the next, and the last before the first.
    ///
    /// If no read shows the order of two writes that a step needs, the cycle is one case of the
    /// proof. [`Cases`](super::Cases) has the others.
    Cycle(Vec<Step>),
    /// A transaction read or wrote something impossible.
    Access {
        /// The transaction.
        txn: TxnId,
        /// The key that it accessed.
        key: KeyId,
        /// The wrong value, if the anomaly is about a single value.
        value: Option<ValueId>,
        /// The other transaction involved, such as the writer of the value.
        other: Option<TxnId>,
    },
    /// Two operations on a key contradict each other. Either both belong to one transaction, or
    /// both are reads.
    Conflict {
        /// The key.
        key: KeyId,
        /// The first operation, with its transaction.
        first: (TxnId, Access),
        /// The second operation, with its transaction.
        second: (TxnId, Access),
    },
}

/// An operation on a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Access {
    /// A read, with the elements of a list or at most one value of a register.
    Read(Vec<ValueId>),
    /// An append to a list or a write of a register, with its value.
    Write(ValueId),
}

/// One edge of a cycle, with the reason for the edge.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// The earlier transaction.
    pub from: TxnId,
    /// The later transaction.
    pub to: TxnId,
    /// Why `from` came before `to`.
    pub reason: Reason,
}

/// Why a transaction came before another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reason {
    /// Both transactions wrote a key, and the first wrote the earlier version (`ww`).
    Write {
        /// The key.
        key: KeyId,
        /// The value that the first transaction wrote.
        earlier: ValueId,
        /// The value that the second transaction wrote.
        later: ValueId,
    },
    /// The second transaction read what the first wrote (`wr`).
    Read {
        /// The key.
        key: KeyId,
        /// The value.
        value: ValueId,
    },
    /// The first transaction read a version that the second replaced (`rw`).
    Overwrite {
        /// The key.
        key: KeyId,
        /// What the first transaction read: the elements of a list, or at most one value of a
        /// register.
        read: Vec<ValueId>,
        /// The value that the second transaction wrote.
        written: ValueId,
    },
    /// Both transactions belong to one process.
    Process,
    /// The first transaction had ended before the second began.
    RealTime,
}

impl Anomaly {
    /// Returns the name of the kind, with a suffix if the cycle depends on the order of processes
    /// or on real time, such as `G-single-item-realtime`.
    pub fn name(&self) -> String {
        let suffix = match self.rules_out.order() {
            _ if !matches!(self.proof, Proof::Cycle(_)) => "",
            Order::Any => "",
            Order::Process => "-process",
            Order::RealTime => "-realtime",
        };
        format!("{}{suffix}", self.kind.name())
    }
}

/// How to display transactions, keys and values in an explanation.
pub struct Names<'a> {
    /// What the keys hold.
    pub data_type: DataType,
    /// Returns the text for a transaction, such as `T7`.
    pub transaction: &'a dyn Fn(TxnId) -> String,
    /// Returns the text for a key.
    pub key: &'a dyn Fn(KeyId) -> String,
    /// Returns the text for a value of a key.
    pub value: &'a dyn Fn(KeyId, ValueId) -> String,
}

impl History {
    /// Unpacks an operation into an [`Access`] for a proof.
    pub(super) fn access(&self, op: PackedOp) -> Access {
        // `data` is the written value, the length of the list read, or the register's value.
        match self.data_type {
            _ if op.is_write() => Access::Write(op.data),
            DataType::List => {
                Access::Read(self.longest[op.key() as usize][..op.data as usize].to_vec())
            }
            DataType::Register => {
                Access::Read(Some(op.data).filter(|value| *value != NONE).into_iter().collect())
            }
        }
    }

    /// Returns the proof that the read `ops[place]` contradicts earlier operations of its
    /// transaction on the same key.
    pub(super) fn own_conflict(&self, txn: TxnId, place: usize) -> Proof {
        let read = self.ops[place];
        let earlier = self.ops_of(txn).take_while(|(other, _)| *other < place).map(|(_, op)| op);
        let mut earlier: Vec<_> = earlier.filter(|op| op.key() == read.key()).collect();
        let second = self.access(read);
        // If the list does end with the last append, the read contradicts an earlier operation: the
        // last read, or else the first append.
        if let (Access::Read(list), Some(last)) = (&second, earlier.last())
            && last.is_write()
            && list.last() == Some(&last.data)
        {
            let last_read = earlier.iter().rposition(|op| !op.is_write()).unwrap_or(0);
            earlier.truncate(last_read + 1);
        }
        let first = earlier.last().map_or(Access::Read(Vec::new()), |op| self.access(*op));
        Proof::Conflict { key: read.key(), first: (txn, first), second: (txn, second) }
    }
}
