//! Read-only access to what the transactions of a history did.

use super::{DataType, History, KeyId, NONE, Outcome, TxnId, ValueId};

/// A read or write that a [`History`] stores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StoredAccess {
    /// An append to a list or a write of a register, with its value.
    Write(ValueId),
    /// A read of a register. `None` is the initial value.
    ReadRegister(Option<ValueId>),
    /// A read that returned this many elements of [`History::longest_list`].
    ReadPrefix(usize),
}

impl History {
    /// Returns one more than the highest key.
    pub fn key_count(&self) -> usize {
        self.longest.len()
    }

    /// Returns how many transactions had begun when `txn` was acknowledged, which is the ID of the
    /// first one that began afterwards. Returns `None` unless the outcome of `txn` is ok.
    #[inline]
    pub fn first_after(&self, txn: TxnId) -> Option<TxnId> {
        (self.outcome[txn as usize] == Outcome::Ok).then(|| self.next_after[txn as usize])
    }

    /// Returns the accesses of a transaction in order, except for its [`Self::diverging_reads`].
    #[inline]
    pub fn accesses(&self, txn: TxnId) -> impl Iterator<Item = (KeyId, StoredAccess)> + '_ {
        self.ops_of(txn).map(|(_, op)| {
            let access = match self.data_type {
                _ if op.is_write() => StoredAccess::Write(op.data),
                DataType::List => StoredAccess::ReadPrefix(op.data as usize),
                DataType::Register => {
                    StoredAccess::ReadRegister((op.data != NONE).then_some(op.data))
                }
            };
            (op.key(), access)
        })
    }

    /// Returns the list of which the reads of a key are prefixes, except for [`Self::diverging_reads`].
    pub fn longest_list(&self, key: KeyId) -> &[ValueId] {
        &self.longest[key as usize]
    }

    /// Returns the reads that are not prefixes of their key's [`Self::longest_list`].
    pub fn diverging_reads(&self) -> impl Iterator<Item = (TxnId, KeyId, &[ValueId])> {
        self.odd_reads.iter().map(|read| (read.txn, read.key, &read.list[..]))
    }
}
