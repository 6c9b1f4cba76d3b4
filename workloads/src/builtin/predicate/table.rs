//! The transactions of a history, with the writers of each row.
//!
//! A legal history stays legal without a row, and without a transaction together with the rows that depend on it. So a
//! part that is made in these ways proves a violation of the whole.

use super::step::{self, Row, Statement};
use crate::DecodeError;
use crate::promise::{failed, part};
use history::{History, Operation, Outcome};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone)]
pub(super) struct Transaction<'a> {
    pub(super) operation: &'a Operation,
    pub(super) steps: Vec<Statement>,
}

/// The transactions that changed a row, by their positions in the table.
#[derive(Clone, Copy, Default)]
pub(super) struct Writers {
    /// A failed transaction only if no other inserted the row.
    pub(super) inserter: Option<usize>,
    /// Never a failed transaction.
    pub(super) deleter: Option<usize>,
}

#[derive(Clone)]
pub(super) struct Table<'a> {
    pub(super) transactions: Vec<Transaction<'a>>,
    /// Every row that a step names, in ascending order. The position of a row is its key in the checker.
    pub(super) rows: Vec<(Row, Writers)>,
}

/// A table, and what keeps it from standing for its whole history.
pub(super) struct Decoded<'a> {
    pub(super) table: Table<'a>,
    /// The rows that were inserted twice or deleted twice. The table lacks them.
    pub(super) repeated: BTreeSet<Row>,
    /// The first answer that no table gives, with the reason.
    pub(super) impossible: Option<(&'a Operation, String)>,
}

/// Builds the table, and notes the first impossible answer. Rows that were inserted twice or deleted twice are
/// left out of the table, and listed as `repeated`.
pub(super) fn decode(history: &History) -> Result<Decoded<'_>, DecodeError> {
    let mut transactions = Vec::new();
    let mut impossible = None;
    for operation in &history.operations {
        let (steps, why) =
            step::decode(operation).map_err(|problem| DecodeError::new(operation, problem))?;
        if impossible.is_none() {
            impossible = why.map(|why| (operation, why));
        }
        transactions.push(Transaction { operation, steps });
    }
    let repeated = repeated_rows(&transactions);
    let table = Table::new(transactions, |row| !repeated.contains(&row));
    Ok(Decoded { table, repeated, impossible })
}

/// Returns the rows that were inserted twice or deleted twice. Failed transactions do not count.
fn repeated_rows(transactions: &[Transaction<'_>]) -> BTreeSet<Row> {
    let mut inserted = BTreeSet::new();
    let mut deleted = BTreeSet::new();
    let mut repeated = BTreeSet::new();
    for transaction in transactions.iter().filter(|txn| !failed(txn.operation)) {
        for step in &transaction.steps {
            let (row, earlier_rows) = match step {
                Statement::Insert(row) => (*row, &mut inserted),
                Statement::Delete(row) => (*row, &mut deleted),
                Statement::Read(..) => continue,
            };
            if !earlier_rows.insert(row) {
                repeated.insert(row);
            }
        }
    }
    repeated
}

impl<'a> Table<'a> {
    /// Removes the rows that `keeps` rejects from all steps, and finds the writers of the other rows.
    fn new(mut transactions: Vec<Transaction<'a>>, keeps: impl Fn(Row) -> bool) -> Self {
        let mut rows: BTreeMap<Row, Writers> = BTreeMap::new();
        for (txn, Transaction { operation, steps }) in transactions.iter_mut().enumerate() {
            steps.retain_mut(|step| match step {
                Statement::Insert(row) | Statement::Delete(row) => keeps(*row),
                Statement::Read(_, None) => true,
                Statement::Read(_, Some(found)) => {
                    found.retain(|row| keeps(*row));
                    true
                }
            });

            for step in steps.iter() {
                for row in step.rows() {
                    let Writers { inserter, deleter } = rows.entry(*row).or_default();
                    match step {
                        // A failed insert counts only while the row has no other inserter.
                        Statement::Insert(_) if inserter.is_none() || !failed(operation) => {
                            *inserter = Some(txn)
                        }
                        Statement::Delete(_) if !failed(operation) => *deleter = Some(txn),
                        _ => {}
                    }
                }
            }
        }

        Self { transactions, rows: rows.into_iter().collect() }
    }

    pub(super) fn operation(&self, txn: usize) -> &'a Operation {
        self.transactions[txn].operation
    }

    /// Returns the positions in `rows` of the rows that a step changes, or that fit the condition of an answered read.
    pub(super) fn keys(&self, step: &Statement) -> std::ops::Range<usize> {
        let (low, high) = match step {
            Statement::Insert(row) | Statement::Delete(row) => (row, row),
            Statement::Read(range, Some(_)) => (range.start(), range.end()),
            Statement::Read(_, None) => return 0..0,
        };
        self.rows.partition_point(|(row, _)| row < low)
            ..self.rows.partition_point(|(row, _)| row <= high)
    }

    /// Returns the writers of a row that some step names.
    pub(super) fn writers(&self, row: Row) -> Writers {
        self.rows[self.rows.partition_point(|(other, _)| *other < row)].1
    }

    pub(super) fn with_rows(&self, keeps: impl Fn(Row) -> bool) -> Self {
        Self::new(self.transactions.clone(), keeps)
    }

    /// Keeps some transactions, and the rows whose presence and absence they explain among themselves.
    pub(super) fn with_transactions(&self, keeps: impl Fn(usize) -> bool) -> Self {
        let kept = (0..self.transactions.len()).filter(|txn| keeps(*txn));
        let kept: Vec<_> = kept.map(|txn| self.transactions[txn].clone()).collect();
        Self::new(kept.clone(), |row| {
            let Writers { inserter, deleter } = self.writers(row);
            let is_missed = || {
                kept.iter().flat_map(|transaction| &transaction.steps).any(|step| step.misses(row))
            };
            // The absence of a row that was never inserted needs no explanation.
            let Some(inserter) = inserter else { return true };
            keeps(inserter) && (deleter.is_none_or(&keeps) || !is_missed())
        })
    }

    /// Writes the table as a part of `whole`. Reads keep their marks.
    pub(super) fn to_history(&self, whole: &History) -> History {
        let mut history =
            part(whole, self.transactions.iter().map(|transaction| transaction.operation));
        for (operation, Transaction { steps, .. }) in
            history.operations.iter_mut().zip(&self.transactions)
        {
            if let Value::Array(asked) = &mut operation.input {
                asked.retain(|step| {
                    step[0] == "r"
                        || Statement::parse(step).is_some_and(|parsed| steps.contains(&parsed))
                });
            }
            if let Outcome::Ok { value: Value::Array(answer), .. } = &mut operation.outcome {
                *answer = steps.iter().map(Statement::to_json).collect();
            }
        }
        history
    }
}
