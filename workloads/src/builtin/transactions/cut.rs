//! Supplies the writers that were cut from an excerpt.
//!
//! A file that lists only completions is often a few transactions from a long history. They read values whose writers
//! are not in the file. Each such value gets a writer of unknown outcome in a process of its own. That is the weakest
//! assumption, so an anomaly that remains is also in the whole history.

use super::decode::{self, Access};
use super::initial::{Start, to_json};
use super::marks::micros;
use crate::Datum;
use checker::transactions::DataType;
use history::{History, Operation, Outcome, Process};
use serde_json::{Value, json};
use std::collections::HashSet;

/// Returns the history with a writer for each value that lacks one. Returns `None` if the history cannot be an excerpt,
/// or if `start` explains all those values.
pub(super) fn with_writers(
    data_type: DataType,
    history: &History,
    start: Option<&Start>,
) -> Option<History> {
    if !history.initial_assumed || !history.lists_only_completions() {
        return None;
    }
    if missing_writers(data_type, start.map_or(history, |start| &start.history))?.is_empty() {
        return None;
    }
    let mut whole = history.clone();
    whole.operations.extend(missing_writers(data_type, history)?);
    Some(whole)
}

/// Returns a transaction for each value that was read, but is neither written nor the initial value.
fn missing_writers(data_type: DataType, history: &History) -> Option<Vec<Operation>> {
    let reads = unwritten_reads(data_type, history)?;
    let mut last_process = 0;
    for operation in &history.operations {
        if let Process::Client(number) = operation.process {
            last_process = last_process.max(number);
        }
    }

    // Each operation is an invocation and a completion with consecutive indexes.
    let last_index = history.operations.last()?.index + 1;
    let mut writers = Vec::new();
    for (number, ValueRead { reader, key, value }) in (1..).zip(reads) {
        let value = to_json(&value)?;
        // The outcome is unknown and there is no end, so the writer may have committed at any later time.
        writers.push(Operation {
            index: last_index + number,
            process: Process::Client(last_process + number),
            f: "txn".into(),
            key: reader.key.clone(),
            input: json!([[decode::write_function(data_type), key, value]]),
            node: None,
            invoked: reader.invoked,
            start: reader.start,
            end: None,
            outcome: Outcome::Info { index: None, time: None, error: None },
            unusual: None,
        });
    }
    Some(writers)
}

/// A value that a transaction read.
struct ValueRead<'a> {
    reader: &'a Operation,
    /// The key, as the request spells it.
    key: &'a Value,
    value: Datum,
}

/// Returns the first read of each value that is neither written nor initial. Returns `None` if an operation is not a
/// transaction.
fn unwritten_reads(data_type: DataType, history: &History) -> Option<Vec<ValueRead<'_>>> {
    // The values that need no further writer: first the written ones, then also those already in the result.
    let mut known = HashSet::new();
    let mut reads = Vec::new();
    for operation in &history.operations {
        let accesses = decode::transaction(data_type, operation).ok()?.accesses;
        for ((key, access), micro) in accesses.into_iter().zip(micros(&operation.input)) {
            let initial = Datum::from_json(history.header.initial_of(Some(&*key)));
            let full_key = (operation.key.as_deref(), key);
            match access {
                Access::Write(value) => _ = known.insert((full_key, value)),
                Access::Read(values) => {
                    let values = values.into_iter().flatten();
                    for value in values.filter(|value| initial.as_ref() != Some(value)) {
                        let read = ValueRead { reader: operation, key: &micro[1], value };
                        reads.push((full_key.clone(), read));
                    }
                }
            }
        }
    }

    let mut unwritten = Vec::new();
    for (full_key, read) in reads {
        let is_new = known.insert((full_key, read.value.clone()));
        if is_new {
            unwritten.push(read);
        }
    }
    Some(unwritten)
}
