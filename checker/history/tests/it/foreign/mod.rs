//! Tests histories from other tools: a small sample for each rule, error locations, and real files
//! if they are available.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

mod assembling;
mod conventions;
mod detecting;
mod flags;
mod intervals;
mod notation;
mod reading;
mod real;
mod saved;
mod streaming;
mod unrecognised;

use history::{ForeignOptions, Format, History, Operation, Outcome, Process, read_foreign};
use serde_json::Value;

fn options(format: Format) -> ForeignOptions {
    ForeignOptions::new(format)
}

fn named(format: Format, workload: &str) -> ForeignOptions {
    ForeignOptions { workload: Some(workload.to_owned()), ..options(format) }
}

fn read(format: Format, text: &str) -> History {
    read_foreign(text.as_bytes(), &options(format)).unwrap()
}

fn line_of(format: Format, text: impl AsRef<[u8]>, index: u64) -> Option<u64> {
    history::line_of_operation(text.as_ref(), &options(format), index)
}

fn refused(format: Format, text: &str) -> String {
    refused_with(&options(format), text)
}

fn refused_with(options: &ForeignOptions, text: &str) -> String {
    read_foreign(text.as_bytes(), options).unwrap_err().to_string()
}

/// Reads a history with a single write. Returns the value that the write contains.
fn written(edn: &str) -> Value {
    let text = format!("{{:process 0, :type :invoke, :f :write, :value {edn}}}\n");
    read(Format::Edn, &text).operations[0].input.clone()
}

/// Formats an operation as `process f key input → outcome`.
fn said(operation: &Operation) -> String {
    let outcome = match &operation.outcome {
        Outcome::Ok { value, .. } => format!("ok {value}"),
        Outcome::Fail { error, .. } => format!("fail {}", error.as_deref().unwrap_or("-")),
        Outcome::Info { index: None, .. } => "open".to_owned(),
        Outcome::Info { error, .. } => format!("info {}", error.as_deref().unwrap_or("-")),
    };
    let process = match operation.process {
        Process::Client(number) => number.to_string(),
        Process::Nemesis => "nemesis".to_owned(),
    };
    let key = operation.key.as_ref().map_or("-".to_owned(), ToString::to_string);
    format!("{process} {} {key} {} → {outcome}", operation.f, operation.input)
}

fn all_said(history: &History) -> Vec<String> {
    history.operations.iter().map(said).collect()
}
