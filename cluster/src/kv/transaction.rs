//! Transactions: conditions and operations on several keys, with their encoding in the log.
//! `execution` applies them.
//!
//! ```text
//! transaction = conditions:list then:list otherwise:list           list = count:u32 item*
//! condition   = key (1 value | 2 exists:u8 | 3 revision:u64 | 4 created:u64)
//! operation   = 1 key | 2 range | 3 key value lease:u64 | 4 key value | 5 key
//!               read                write                 append        delete
//! ```

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::range::{RangeRead, RangeResult};
use super::stored_value::StoredValue;
use crate::encoding::{
    put_field, put_length, put_number, take, take_bool, take_field, take_list, take_number,
};
use crate::raft::Index;

// The first byte of each kind of operation.
const READ: u8 = 1;
const RANGE: u8 = 2;
const WRITE: u8 = 3;
const APPEND: u8 = 4;
const DELETE: u8 = 5;

// The first byte of each kind of test.
const VALUE: u8 = 1;
const EXISTS: u8 = 2;
const REVISION: u8 = 3;
const CREATED: u8 = 4;

/// Operations on several keys that take effect atomically.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Transaction {
    /// The conditions.
    pub conditions: Vec<Condition>,
    /// The operations to execute if all conditions hold.
    pub then: Vec<Operation>,
    /// The operations to execute otherwise.
    pub otherwise: Vec<Operation>,
}

/// A condition on one key.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Condition {
    /// The key.
    pub key: Bytes,
    /// The predicate.
    pub test: Test,
}

/// The predicate that a condition applies to its key.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Test {
    /// The key has this value.
    Value(Bytes),
    /// The key exists (`true`) or is absent (`false`).
    Exists(bool),
    /// The key exists and was last written at this revision.
    Revision(Index),
    /// The key exists and was created at this revision.
    Created(Index),
}

/// An operation of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Operation {
    /// Reads a key.
    Read(Bytes),
    /// Reads a range of keys.
    Range(RangeRead),
    /// Sets the value of a key.
    Write {
        /// The key.
        key: Bytes,
        /// The new value.
        value: Bytes,
        /// The lease to attach the key to, or 0. The key is deleted when the lease ends.
        lease: u64,
    },
    /// Adds bytes to the end of a value. Creates the key if it does not exist.
    Append {
        /// The key.
        key: Bytes,
        /// The bytes to add.
        value: Bytes,
    },
    /// Deletes a key.
    Delete(Bytes),
}

/// The result of a transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct TransactionResult {
    /// The index of the transaction's log entry. For a transaction without a log entry, the index
    /// of the last applied entry.
    pub revision: Index,
    /// Whether all conditions held.
    pub succeeded: bool,
    /// The results of the executed operations.
    pub results: Vec<OperationResult>,
}

/// The result of one operation of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum OperationResult {
    /// The value of a key, if it exists.
    Value(Option<StoredValue>),
    /// The keys and values of a range.
    Range(RangeResult),
    /// A write, an append or a delete was executed.
    Done,
}

impl OperationResult {
    /// Returns an upper bound for the encoded size in bytes.
    pub(crate) fn size(&self) -> usize {
        /// The most bytes that a result or an entry needs in addition to its keys and values.
        const OVERHEAD: usize = 64;
        let size = |key: &[u8], stored: &StoredValue| OVERHEAD + key.len() + stored.value.len();
        match self {
            OperationResult::Value(stored) => {
                stored.as_ref().map_or(OVERHEAD, |stored| size(&[], stored))
            }
            OperationResult::Range(RangeResult { entries, .. }) => {
                OVERHEAD + entries.iter().map(|(key, stored)| size(key, stored)).sum::<usize>()
            }
            OperationResult::Done => OVERHEAD,
        }
    }
}

impl TransactionResult {
    /// Returns an upper bound for the encoded size in bytes.
    pub(crate) fn size(&self) -> usize {
        self.results.iter().map(OperationResult::size).sum()
    }
}

impl Operation {
    /// Checks whether the operation is read-only.
    pub fn is_read(&self) -> bool {
        matches!(self, Operation::Read(_) | Operation::Range(_))
    }

    fn encode(&self, bytes: &mut Vec<u8>) {
        match self {
            Operation::Read(key) => {
                bytes.push(READ);
                put_field(bytes, key);
            }
            Operation::Range(range) => {
                bytes.push(RANGE);
                range.encode(bytes);
            }
            Operation::Write { key, value, lease } => {
                bytes.push(WRITE);
                put_field(bytes, key);
                put_field(bytes, value);
                put_number(bytes, *lease);
            }
            Operation::Append { key, value } => {
                bytes.push(APPEND);
                put_field(bytes, key);
                put_field(bytes, value);
            }
            Operation::Delete(key) => {
                bytes.push(DELETE);
                put_field(bytes, key);
            }
        }
    }

    fn decode(input: &mut &[u8]) -> Option<Operation> {
        Some(match take(input)? {
            [READ] => Operation::Read(take_field(input)?),
            [RANGE] => Operation::Range(RangeRead::decode(input)?),
            [WRITE] => Operation::Write {
                key: take_field(input)?,
                value: take_field(input)?,
                lease: take_number(input)?,
            },
            [APPEND] => Operation::Append { key: take_field(input)?, value: take_field(input)? },
            [DELETE] => Operation::Delete(take_field(input)?),
            _ => return None,
        })
    }
}

impl Condition {
    fn encode(&self, bytes: &mut Vec<u8>) {
        put_field(bytes, &self.key);
        match &self.test {
            Test::Value(value) => {
                bytes.push(VALUE);
                put_field(bytes, value);
            }
            Test::Exists(exists) => bytes.extend([EXISTS, u8::from(*exists)]),
            Test::Revision(revision) => {
                bytes.push(REVISION);
                put_number(bytes, *revision);
            }
            Test::Created(revision) => {
                bytes.push(CREATED);
                put_number(bytes, *revision);
            }
        }
    }

    fn decode(input: &mut &[u8]) -> Option<Condition> {
        let key = take_field(input)?;
        let test = match take(input)? {
            [VALUE] => Test::Value(take_field(input)?),
            [EXISTS] => Test::Exists(take_bool(input)?),
            [REVISION] => Test::Revision(take_number(input)?),
            [CREATED] => Test::Created(take_number(input)?),
            _ => return None,
        };
        Some(Condition { key, test })
    }
}

impl Transaction {
    /// Checks whether the transaction is read-only, in which case it needs no log entry.
    pub fn is_read(&self) -> bool {
        self.then.iter().chain(&self.otherwise).all(Operation::is_read)
    }

    pub(super) fn encode(&self, bytes: &mut Vec<u8>) {
        put_length(bytes, self.conditions.len());
        self.conditions.iter().for_each(|condition| condition.encode(bytes));
        for operations in [&self.then, &self.otherwise] {
            put_length(bytes, operations.len());
            operations.iter().for_each(|operation| operation.encode(bytes));
        }
    }

    pub(super) fn decode(input: &mut &[u8]) -> Option<Transaction> {
        Some(Transaction {
            conditions: take_list(input, Condition::decode)?,
            then: take_list(input, Operation::decode)?,
            otherwise: take_list(input, Operation::decode)?,
        })
    }
}
