//! Finds acknowledged changes that the final reads lack. No level allows that, although one without real time could
//! order the change after these reads.

use super::generate::is_recovery_row;
use super::step::{Row, Statement};
use super::table::Table;
use crate::builtin::transactions::marks::{self, Marks};
use crate::decode::answer;
use crate::promise::{PromiseViolation, failed, precedes, process_and_node};
use crate::{FailureEvidence, Rule};
use history::{History, Nanos, Operation};
use std::collections::BTreeSet;

/// Marks the reads from `from` on as final, if all `nodes` nodes answered them, and some node showed a row of the recovery.
pub(super) fn mark_final_reads(history: &mut History, from: Nanos, nodes: u16) {
    let shows_recovery = |operation: &Operation| {
        // A read of the recovery is answered with `[["r", range, [row]]]`.
        answer(operation).and_then(|steps| steps[0][2][0].as_i64()).is_some_and(is_recovery_row)
    };
    if history.operations.iter().any(shows_recovery) {
        marks::mark_reads_of_all_nodes(history, from, nodes);
    }
}

/// Returns a violation for each row whose last change no final read shows. Also describes a change that only seems
/// lost, because the last read of its row lacks it and is not final.
pub(super) fn changes(table: &Table<'_>) -> (Vec<PromiseViolation>, Option<String>) {
    let mut lost = Vec::new();
    let mut doubt = None;
    for (key, (&(row, writers), reads)) in table.rows.iter().zip(last_reads(table)).enumerate() {
        let Some(inserter) = writers.inserter.map(|txn| table.operation(txn)) else { continue };
        let (writer, verb, finds) = match writers.deleter {
            Some(deleter) => (table.operation(deleter), "deleted", "found"),
            None => (inserter, "inserted", "did not find"),
        };

        let misses_change = |(read, step): &(&Operation, &Statement)| {
            let should_exist = writers.deleter.is_none();
            precedes(writer, read) && step.has(row) != should_exist
        };
        if reads.is_empty() || !reads.iter().all(misses_change) {
            continue;
        }

        let fact = format!("{} {verb} row {row} and committed", process_and_node(writer));
        if reads.iter().any(|(read, _)| Marks::of(read).is_final) {
            let (last, _) = reads[0];
            let (shown_by, first_miss) = turning_point(table, key, writer, misses_change);
            let first_miss = first_miss.unwrap_or(last);
            let proof = Vec::from_iter(
                reads.iter().map(|(read, _)| *read).chain([inserter, writer, first_miss]),
            );
            let sentence = format!("{fact}, but the final reads {finds} that row.");
            let evidence = FailureEvidence::of_change(
                Some(writer),
                shown_by,
                first_miss,
                vec![format!("row {row}")],
            );
            let found = PromiseViolation::new(Rule::LostCommit, &proof, sentence, evidence);
            lost.push(found.with_culprit(last, format!("row {row} was {verb}")));
        } else {
            doubt =
                Some(format!("a commit seems lost: {fact}, but the last read {finds} that row"));
        }
    }

    (lost, doubt)
}

/// Returns the last read that showed the change of `writer` to the row at `key`, and the first read after it that missed it.
fn turning_point<'a>(
    table: &'a Table<'_>,
    key: usize,
    writer: &Operation,
    misses_change: impl Fn(&(&Operation, &Statement)) -> bool,
) -> (Option<&'a Operation>, Option<&'a Operation>) {
    // The reads are visited from the last one backwards, so the miss that is stored last is the earliest.
    let mut first_miss = None;
    let later =
        table.transactions.iter().rev().take_while(|txn| txn.operation.index > writer.index);
    for read in later
        .filter(|txn| marks::is_answered_read(txn.operation) && precedes(writer, txn.operation))
    {
        let Some(step) = read.steps.iter().rfind(|step| table.keys(step).contains(&key)) else {
            continue;
        };
        if !misses_change(&(read.operation, step)) {
            return (Some(read.operation), first_miss);
        }
        first_miss = Some(read.operation);
    }
    (None, first_miss)
}

/// Returns the rows for which a last read lacks the last change. That change need not have been acknowledged.
pub(super) fn rows_in_doubt(table: &Table<'_>) -> BTreeSet<Row> {
    let mut rows = BTreeSet::new();
    for (&(row, writers), reads) in table.rows.iter().zip(last_reads(table)) {
        let Some(writer) = writers.deleter.or(writers.inserter) else { continue };
        let writer = table.operation(writer);
        let lacks_change = |(read, step): &(&Operation, &Statement)| {
            !precedes(read, writer) && step.has(row) == writers.deleter.is_some()
        };
        if !failed(writer) && reads.iter().any(lacks_change) {
            rows.insert(row);
        }
    }
    rows
}

/// Returns for each row the last read that covers it, and all final reads that do, latest first.
fn last_reads<'a>(table: &'a Table<'_>) -> Vec<Vec<(&'a Operation, &'a Statement)>> {
    let mut last_reads: Vec<Vec<(&Operation, &Statement)>> = vec![Vec::new(); table.rows.len()];
    for read in table.transactions.iter().rev().filter(|txn| marks::is_answered_read(txn.operation))
    {
        let is_final = Marks::of(read.operation).is_final;
        for step in read.steps.iter().rev() {
            for reads in &mut last_reads[table.keys(step)] {
                if is_final || reads.is_empty() {
                    reads.push((read.operation, step));
                }
            }
        }
    }
    last_reads
}
