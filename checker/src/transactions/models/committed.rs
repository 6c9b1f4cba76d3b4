//! The committed transactions of a history that is read committed, alike for lists and registers.

use crate::transactions::accesses::INITIAL;
use crate::transactions::history::{DataType, History, KeyId, NONE, PackedOp, TxnId, ValueId};
use crate::transactions::registers::RegisterReads;
use crate::transactions::versions::Versions;

/// Knows which transaction wrote the version that a read returned.
pub(super) enum Writers {
    Lists(Versions),
    Registers(RegisterReads),
}

impl Writers {
    pub(super) fn new(history: &History) -> Self {
        match history.data_type {
            DataType::List => Self::Lists(Versions::new(history)),
            DataType::Register => Self::Registers(RegisterReads::new(history)),
        }
    }

    /// Returns the values that were written to a key more than once, and read.
    pub(super) fn ambiguous(&self) -> &[(KeyId, ValueId)] {
        match self {
            Self::Lists(versions) => &versions.ambiguous,
            Self::Registers(reads) => &reads.ambiguous,
        }
    }

    /// Returns the committed transaction that wrote what `read` returned, or `NONE`. `index` is the
    /// position of the read in the operations of the history.
    fn of_read(&self, index: usize, read: PackedOp) -> TxnId {
        match self {
            Self::Lists(versions) => versions.writer[versions.of_op[index] as usize],
            Self::Registers(reads) => reads.writer(read.key(), read.data).unwrap_or(NONE),
        }
    }
}

/// A write, or a read of a version that the transaction did not write itself.
#[derive(Clone, Copy)]
pub(super) struct Op {
    pub(super) key: KeyId,
    pub(super) is_write: bool,
    /// The place of the transaction that wrote the version, or `INITIAL`.
    pub(super) writer: u32,
    /// The index in the operations of the history.
    pub(super) index: u32,
}

/// An edge of a cycle, between the places of two transactions.
#[derive(Clone, Copy)]
pub(super) struct Hop {
    pub(super) from: u32,
    pub(super) to: u32,
    pub(super) cause: Cause,
}

/// Why a transaction precedes another.
#[derive(Clone, Copy)]
pub(super) enum Cause {
    /// `wr`, with the read.
    Read(Op),
    /// `ww`.
    Write(KeyId),
    /// `rw`, with the read.
    Miss(Op),
    /// The first transaction comes earlier in the order of commits.
    Commit,
}

/// Some committed transactions. The *place* of a transaction is its index in `transactions`.
pub(super) struct Committed<'a> {
    pub(super) history: &'a History,
    pub(super) writers: &'a Writers,
    /// In ascending order.
    pub(super) transactions: Vec<TxnId>,
    ops: Vec<Op>,
    /// Where the operations of each transaction begin, followed by their total number.
    starts: Vec<usize>,
}

impl<'a> Committed<'a> {
    pub(super) fn all(history: &'a History, writers: &'a Writers) -> Self {
        let committed = match writers {
            Writers::Lists(versions) => &versions.committed,
            Writers::Registers(reads) => &reads.committed,
        };
        let transactions = (0..history.len() as TxnId).filter(|txn| committed[*txn as usize]);
        Self::new(history, writers, transactions.collect())
    }

    /// Collects the operations of the sorted `transactions`, each with the index (*place*) of the
    /// transaction that wrote its version. Leaves out reads of a transaction's own writes, and
    /// reads from transactions that are not listed.
    pub(super) fn new(
        history: &'a History,
        writers: &'a Writers,
        transactions: Vec<TxnId>,
    ) -> Self {
        let mut ops = Vec::new();
        let mut starts = vec![0];
        for (place, txn) in (0..).zip(&transactions) {
            for (index, op) in history.ops_of(*txn) {
                let writer = if op.is_write() {
                    Some(place)
                } else {
                    match writers.of_read(index, op) {
                        NONE => Some(INITIAL),
                        writer if writer == *txn => None,
                        writer => transactions.binary_search(&writer).ok().map(|at| at as u32),
                    }
                };
                let Some(writer) = writer else { continue };
                ops.push(Op {
                    key: op.key(),
                    is_write: op.is_write(),
                    writer,
                    index: index as u32,
                });
            }
            starts.push(ops.len());
        }
        Self { history, writers, transactions, ops, starts }
    }

    pub(super) fn places(&self) -> std::ops::Range<u32> {
        0..self.transactions.len() as u32
    }

    pub(super) fn ops(&self, place: u32) -> &[Op] {
        &self.ops[self.starts[place as usize]..self.starts[place as usize + 1]]
    }

    pub(super) fn reads(&self, place: u32) -> impl Iterator<Item = Op> {
        self.ops(place).iter().copied().filter(|op| !op.is_write)
    }

    pub(super) fn writes(&self, place: u32) -> impl Iterator<Item = Op> {
        self.ops(place).iter().copied().filter(|op| op.is_write)
    }

    /// Returns the first write of a transaction to a key.
    pub(super) fn write(&self, place: u32, key: KeyId) -> Option<Op> {
        self.writes(place).find(|op| op.key == key)
    }

    /// Returns the number of the version that a transaction wrote, if a read of a list shows it.
    pub(super) fn version(&self, place: u32, key: KeyId) -> Option<u32> {
        let Writers::Lists(versions) = self.writers else { return None };
        let version = versions.of_op[self.write(place, key)?.index as usize];
        (version != versions.tail_version(key)).then_some(version)
    }

    /// Returns the order of two commits that a hop needs, unless the reads show that order.
    pub(super) fn premise(&self, hop: Hop) -> Option<Hop> {
        let (from, key) = match hop.cause {
            Cause::Read(_) => return None,
            Cause::Commit => return Some(hop),
            Cause::Write(key) => (hop.from, key),
            Cause::Miss(read) => (read.writer, read.key),
        };
        // The initial version is always first. Others have a known place only if a list shows them.
        let is_open = from != INITIAL && self.version(from, key).is_none();
        is_open.then_some(Hop { from, to: hop.to, cause: Cause::Write(key) })
    }
}
