//! Executes transactions.
//!
//! The conditions are checked when the log entry is applied, so nothing can change between the
//! check and the operations. A transaction is atomic: if an operation fails, the earlier ones are
//! rolled back.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use super::keys::Keys;
use super::stored_value::StoredValue;
use super::transaction::{
    Condition, Operation, OperationResult, Test, Transaction, TransactionResult,
};
use super::{Answer, Store, VALUE_MAX};
use crate::bug::Bug;
use crate::raft::Index;

/// The size limit of a transaction's results, in bytes. Each value that the transaction appends to
/// also counts towards the limit. The session table keeps the results for retries.
pub(crate) const RESULT_BYTES_MAX: usize = 3 << 20;

impl Keys {
    /// Checks whether all conditions of a transaction hold.
    pub(super) fn satisfies(&self, conditions: &[Condition]) -> bool {
        conditions.iter().all(|Condition { key, test }| {
            let stored = self.map.get(key);
            match test {
                Test::Value(value) => stored.is_some_and(|stored| stored.value == *value),
                Test::Exists(exists) => stored.is_some() == *exists,
                Test::Revision(revision) => stored.is_some_and(|s| s.revision == *revision),
                Test::Created(revision) => stored.is_some_and(|s| s.created == *revision),
            }
        })
    }

    /// Executes a read-only transaction. Returns `None` if the result is too large.
    pub(super) fn query(
        &self,
        applied: Index,
        transaction: &Transaction,
    ) -> Option<TransactionResult> {
        let succeeded = self.satisfies(&transaction.conditions);
        let operations = if succeeded { &transaction.then } else { &transaction.otherwise };
        let mut size = 0;
        let read = |operation| {
            let result = self.read_operation(operation)?;
            size += result.size();
            (size <= RESULT_BYTES_MAX).then_some(result)
        };
        let results = operations.iter().map(read).collect::<Option<_>>()?;
        Some(TransactionResult { revision: applied, succeeded, results })
    }

    /// Executes a read-only operation. Returns `None` for other operations.
    fn read_operation(&self, operation: &Operation) -> Option<OperationResult> {
        Some(match operation {
            Operation::Read(key) => OperationResult::Value(self.map.get(key).cloned()),
            Operation::Range(read) => OperationResult::Range(self.range(read)),
            _ => return None,
        })
    }

    /// Executes operations atomically, as part of the log entry at `index`.
    ///
    /// # Errors
    /// Returns the answer for the client if an operation cannot be executed. The keys are then
    /// unchanged.
    pub(super) fn execute(
        &mut self,
        index: Index,
        operations: &[Operation],
    ) -> Result<Vec<OperationResult>, Answer> {
        // The old values of all keys that the transaction has changed.
        let mut old_values = BTreeMap::new();
        let mut results = Vec::with_capacity(operations.len());
        let mut size = 0;
        for operation in operations {
            let result = self.execute_one(index, operation, &mut size, &mut old_values);
            match result {
                Ok(result) => results.push(result),
                Err(answer) => {
                    for (key, old) in old_values {
                        self.replace(&key, old);
                    }
                    return Err(answer);
                }
            }
        }

        for (key, old) in old_values {
            // Record the net change for watches. A key that is absent before and after has none.
            let new = self.map.get(&key);
            if new.is_some() || old.is_some() {
                self.recent.push(index, &key, new);
            }
        }

        Ok(results)
    }

    /// Executes one operation of the entry at `index`. Adds the bytes that it reads or copies to
    /// `size`, and fails if that exceeds the limit. The first change of a key saves its value in
    /// `old_values`, for a rollback.
    fn execute_one(
        &mut self,
        index: Index,
        operation: &Operation,
        size: &mut usize,
        old_values: &mut BTreeMap<Bytes, Option<StoredValue>>,
    ) -> Result<OperationResult, Answer> {
        let mut charge = |bytes: usize| {
            *size += bytes;
            if *size <= RESULT_BYTES_MAX { Ok(()) } else { Err(Answer::TooLarge) }
        };

        // `new` is the key's next value and lease (0 for none), or `None` to delete the key.
        let (key, new) = match operation {
            Operation::Read(_) | Operation::Range(_) => {
                let result = self.read_operation(operation).ok_or(Answer::Malformed)?;
                charge(result.size())?;
                return Ok(result);
            }
            Operation::Write { lease, .. } if !self.leases.exists(*lease) => {
                return Err(Answer::LeaseNotFound);
            }
            Operation::Write { key, value, lease } => (key, Some((value.clone(), *lease))),
            Operation::Append { key, value } => {
                let old = self.map.get(key);
                let (prefix, lease) = old.map_or((&[][..], 0), |old| (&old.value[..], old.lease));
                let length = prefix.len() + value.len();
                if length > VALUE_MAX {
                    return Err(Answer::TooLarge);
                }
                // Appending copies the whole value, so its full size counts.
                charge(length)?;
                (key, Some(([prefix, &value[..]].concat().into(), lease)))
            }
            Operation::Delete(key) => (key, None),
        };

        let created = self.map.get(key).map_or(index, |old| old.created);
        let new = new.map(|(value, lease)| StoredValue { value, created, revision: index, lease });
        let old = self.replace(key, new);
        old_values.entry(key.clone()).or_insert(old);
        Ok(OperationResult::Done)
    }
}

impl Store {
    /// Executes a transaction. `decided` is set if the bug `transaction-at-leader` has already
    /// checked the conditions.
    pub(super) fn execute_transaction(
        &mut self,
        index: Index,
        transaction: Transaction,
        decided: Option<bool>,
    ) -> Answer {
        let Transaction { conditions, then, otherwise } = transaction;
        let holds = self.keys.satisfies(&conditions);
        let decided = if self.bugs.has(Bug::TransactionAtLeader) { decided } else { None };
        if let Some(decided) = decided {
            self.mark(Bug::TransactionAtLeader, decided != holds);
        }
        let succeeded = decided.unwrap_or(holds);

        let mut operations = if succeeded { then } else { otherwise };
        // `None`, unless the bug `transaction-in-halves` postpones a change and reports it as
        // done.
        let held_back = self.hold_back(&mut operations);

        match self.keys.execute(index, &operations) {
            Ok(mut results) => {
                if held_back.is_some() {
                    results.push(OperationResult::Done);
                }
                self.held_back = held_back;
                let result = TransactionResult { revision: index, succeeded, results };
                Answer::Transaction(Arc::new(result))
            }
            Err(answer) => answer,
        }
    }

    /// Implements the bug `transaction-in-halves`: removes the last of several changes from a
    /// transaction. The removed change takes effect with the next entry.
    fn hold_back(&mut self, operations: &mut Vec<Operation>) -> Option<Operation> {
        if !self.bugs.has(Bug::TransactionInHalves) {
            return None;
        }
        let changes = operations.iter().filter(|operation| !operation.is_read()).count();
        let is_split = changes > 1 && operations.last().is_some_and(|last| !last.is_read());
        self.mark(Bug::TransactionInHalves, is_split);
        if is_split { operations.pop() } else { None }
    }

    /// Executes the change that the bug `transaction-in-halves` has held back.
    pub(super) fn finish_transaction(&mut self, index: Index) {
        if let Some(operation) = self.held_back.take() {
            // The change is lost if its lease does not exist or the value would be too large.
            drop(self.keys.execute(index, &[operation]));
        }
    }
}
