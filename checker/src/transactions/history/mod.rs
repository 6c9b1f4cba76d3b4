//! Collects the transactions of a history in arrays.
//!
//! Transactions are numbered in the order of their invocations. For each transaction, `next_after`
//! counts the invocations before it ended. These numbers represent the whole real-time order:
//! transaction `a` ended before transaction `b` began if `next_after[a] <= b`.
//!
//! Most reads of a list repeat what earlier reads returned. So the history stores only the longest
//! list read from each key, and the length of each read.

mod contents;
mod operations;
mod text;

use crate::hash::Table;
pub use contents::StoredAccess;
pub use operations::Operations;
use text::ListText;

/// The ID of a transaction. IDs count from 0 in invocation order.
pub type TxnId = u32;
/// The number of a key. The caller numbers the keys from 0, without large gaps.
pub type KeyId = u32;
/// The number of a value: an element of a list, or the content of a register. Each key has its own
/// numbers. The check is fastest if the numbers have no large gaps.
pub type ValueId = u32;

/// Stands for "no transaction" and for the initial value of a register.
pub(super) const NONE: u32 = u32::MAX;

/// What the keys of a history hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataType {
    /// Lists, initially empty. A write appends one element.
    List,
    /// Registers with an initial value that nobody writes. A write replaces the value.
    Register,
}

/// How a transaction ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The transaction committed.
    Ok,
    /// The transaction did not take effect.
    Fail,
    /// The transaction may have committed.
    Info,
}

/// An operation packed into eight bytes. The top two bits of `key` are flags. `data` is the value
/// that was written, the length of the list that was read, or the value that was read from a
/// register.
#[derive(Clone, Copy, Debug)]
pub(super) struct PackedOp {
    key: u32,
    pub(super) data: u32,
}

impl PackedOp {
    const WRITE: u32 = 1 << 31;
    const LAST: u32 = 1 << 30;

    pub(super) fn key(self) -> KeyId {
        self.key & !(Self::WRITE | Self::LAST)
    }

    pub(super) fn is_write(self) -> bool {
        self.key & Self::WRITE != 0
    }

    /// Returns whether this is the last operation of its transaction.
    pub(super) fn is_last(self) -> bool {
        self.key & Self::LAST != 0
    }
}

/// A read that disagrees with the longest list of its key: neither list is a prefix of the other.
#[derive(Clone, Debug)]
pub(super) struct OddRead {
    pub(super) txn: TxnId,
    pub(super) key: KeyId,
    pub(super) list: Vec<ValueId>,
    /// How many operations of the transaction in `ops` precede the read.
    pub(super) after: usize,
}

/// The latest transactions of a process.
struct Process {
    last_ok: TxnId,
    latest: TxnId,
}

/// The transactions of a history, in the order in which they began and ended.
///
/// Call [`invoke`](Self::invoke) and [`complete`](Self::complete) in the order of the history. If
/// one transaction ended at the same time as another began, call `invoke` first, because the two
/// transactions are concurrent.
pub struct History {
    pub(super) data_type: DataType,
    /// For each transaction, how many transactions had been invoked when it ended, or `NONE`.
    pub(super) next_after: Vec<u32>,
    /// For each committed transaction, the next one of its process, or `NONE`.
    pub(super) next_in_process: Vec<TxnId>,
    /// For each transaction, the index of its first operation in `ops`, or `NONE`.
    pub(super) first_op: Vec<u32>,
    pub(super) outcome: Vec<Outcome>,
    pub(super) ops: Vec<PackedOp>,
    /// For each key, the longest list that was read. Empty for registers.
    pub(super) longest: Vec<Vec<ValueId>>,
    pub(super) odd_reads: Vec<OddRead>,
    texts: Vec<ListText>,
    processes: Table<u64, Process>,
}

impl History {
    /// Returns an empty history of transactions on lists or registers.
    pub fn new(data_type: DataType) -> Self {
        Self {
            data_type,
            next_after: Vec::new(),
            next_in_process: Vec::new(),
            first_op: Vec::new(),
            outcome: Vec::new(),
            ops: Vec::new(),
            longest: Vec::new(),
            odd_reads: Vec::new(),
            texts: Vec::new(),
            processes: Table::default(),
        }
    }

    /// Records that a process begins a transaction.
    ///
    /// After a transaction of unknown outcome, the client should continue with a new process ID, as
    /// in Jepsen. Otherwise the order between that transaction and the later ones is not checked.
    pub fn invoke(&mut self, process: u64) -> TxnId {
        let txn = self.len() as TxnId;
        self.next_after.push(NONE);
        self.next_in_process.push(NONE);
        self.first_op.push(NONE);
        self.outcome.push(Outcome::Info);
        let state =
            self.processes.entry(process).or_insert(Process { last_ok: NONE, latest: NONE });
        // Process order leads from the last transaction that is known to have committed.
        if state.latest != NONE && self.outcome[state.latest as usize] == Outcome::Ok {
            state.last_ok = state.latest;
        }
        if state.last_ok != NONE {
            self.next_in_process[state.last_ok as usize] = txn;
        }
        state.latest = txn;
        txn
    }

    /// Records how a transaction ended. Add its operations to the returned value, in the order in
    /// which the transaction made them.
    ///
    /// If a transaction never ended, call this with [`Outcome::Info`], because a read may show that
    /// the transaction committed.
    pub fn complete(&mut self, txn: TxnId, outcome: Outcome) -> Operations<'_> {
        self.outcome[txn as usize] = outcome;
        self.first_op[txn as usize] = NONE;
        if outcome == Outcome::Ok {
            self.next_after[txn as usize] = self.len() as u32;
        }
        Operations { history: self, txn }
    }

    /// Returns what the keys hold.
    pub fn data_type(&self) -> DataType {
        self.data_type
    }

    /// Returns the number of transactions.
    pub fn len(&self) -> usize {
        self.outcome.len()
    }

    /// Returns whether the history has no transactions.
    pub fn is_empty(&self) -> bool {
        self.outcome.is_empty()
    }

    /// Returns two transactions that wrote a value, or the same transaction twice. Failed
    /// transactions are ignored, because clients often retry them with the same values.
    pub(super) fn written_twice(&self, key: KeyId, value: ValueId) -> Option<[TxnId; 2]> {
        let is_write = |op: PackedOp| op.is_write() && op.key() == key && op.data == value;
        let mut writers = (0..self.len() as TxnId)
            .filter(|txn| self.outcome[*txn as usize] != Outcome::Fail)
            .flat_map(|txn| self.ops_of(txn).map(move |(_, op)| (txn, op)))
            .filter_map(|(txn, op)| is_write(op).then_some(txn));
        Some([writers.next()?, writers.next()?])
    }

    /// Returns the history without the keys that occur in `values`. Removing keys from a legal
    /// history leaves it legal.
    pub(super) fn without_keys_of(&self, values: &[(KeyId, ValueId)]) -> Self {
        let mut rest = Self {
            next_after: self.next_after.clone(),
            next_in_process: self.next_in_process.clone(),
            first_op: vec![NONE; self.len()],
            outcome: self.outcome.clone(),
            longest: self.longest.clone(),
            ..Self::new(self.data_type)
        };

        let mut is_kept = vec![true; self.longest.len()];
        for (key, _) in values {
            is_kept[*key as usize] = false;
            rest.longest[*key as usize].clear();
        }

        // Odd reads disagree with the longest list, and are stored apart. `after` counts the
        // earlier operations of their transaction, so it must be counted again.
        let odd_reads = self.odd_reads.iter().filter(|read| is_kept[read.key as usize]);
        for read in odd_reads {
            let earlier = self.ops_of(read.txn).take(read.after);
            let after = earlier.filter(|(_, op)| is_kept[op.key() as usize]).count();
            rest.odd_reads.push(OddRead { after, ..read.clone() });
        }

        for txn in 0..self.len() as TxnId {
            for (_, op) in self.ops_of(txn).filter(|(_, op)| is_kept[op.key() as usize]) {
                Operations { history: &mut rest, txn }.push(op);
            }
        }
        rest
    }

    /// Returns the operations of a transaction with their indexes in `ops`.
    pub(super) fn ops_of(&self, txn: TxnId) -> impl Iterator<Item = (usize, PackedOp)> + '_ {
        let first = self.first_op[txn as usize] as usize;
        let rest = self.ops.get(first..).unwrap_or_default();
        let mut ended = false;
        (first..)
            .zip(rest.iter().copied())
            .take_while(move |(_, op)| !std::mem::replace(&mut ended, op.is_last()))
    }
}
