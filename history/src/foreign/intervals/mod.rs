//! Reads one record for each operation, with a start and an end, as Porcupine's users and spreadsheets have them.
//!
//! ```text
//! client,op,key,value,result,start,end
//! 0,write,a,3,,10,20
//! 1,read,a,,3,15,30
//! ```
//!
//! `record` knows the names of the fields, and fills records from JSON. `table` fills them from CSV. `clock` converts
//! their times, `call` works out what each operation did, and `clients` gives each one a sequential process.
//! `doubts` refuses reads that only look wrong.

mod call;
mod clients;
mod clock;
mod doubts;
mod record;
mod table;

use super::text::Text;
use super::{ForeignOptions, Format, assemble, elle};
use crate::{Event, Header, History, HistoryError, Kind, Nanos, Order, Process};
use call::Call;
use record::{Field, Record};
use serde_json::Value;
use std::collections::BTreeSet;

pub(super) use record::is_record;
pub(super) use table::{has_some_titles, is_table};

/// Reads a text of the format [`Format::Csv`] or [`Format::Records`].
pub(super) fn read(text: &Text<'_>, options: &ForeignOptions) -> Result<History, HistoryError> {
    if options.independent {
        let problem = "this file has a record for each operation, so its keys belong in a field \
                       `key`; leave out --independent";
        return Err(refuse(1, problem));
    }

    let mut warnings = Vec::new();
    let calls = calls(text, options, &mut warnings)?;
    let (mut events, lines) = events(calls);

    let workload = assemble::name_workload(&mut events, options, &lines)?;
    let mut header = Header::new(workload);
    let starts_as_empty_text = header.workload == "porcupine-kv";
    header.initial = match &options.initial {
        Some(initial) => initial.clone(),
        None if starts_as_empty_text => Value::from(""),
        None => Value::Null,
    };
    if !options.has_model() {
        unify_absent_values(&mut events, &header.initial, options.format);
    }

    let mut history = super::pair(header, events, Order::Time, &lines)?;
    history.warnings = warnings;
    history.workload_assumed = options.workload.is_none();
    history.initial_assumed = options.initial.is_none() && !starts_as_empty_text;
    Ok(history)
}

/// Returns the line of the record that has the event with this index.
pub(super) fn line_of_event(text: &Text<'_>, format: Format, index: u64) -> Option<u64> {
    let calls = calls(text, &ForeignOptions::new(format), &mut Vec::new()).ok()?;
    events(calls).1.get(index as usize).copied()
}

fn refuse(line: u64, problem: impl Into<String>) -> HistoryError {
    HistoryError::Event { line, column: 1, problem: problem.into() }
}

/// Returns the operations in the order of their starts, each with its process.
fn calls(
    text: &Text<'_>,
    options: &ForeignOptions,
    warnings: &mut Vec<String>,
) -> Result<Vec<Call>, HistoryError> {
    let mut ignored = BTreeSet::new();
    let records = match options.format {
        Format::Csv => table::read(text, &mut ignored)?,
        _ => elle::objects(text, &mut |map, line| Record::from_json(map, line, &mut ignored))?,
    };
    if !ignored.is_empty() {
        let names = Vec::from_iter(ignored.iter().take(8).map(|name| format!("`{name}`")));
        warnings.push(format!(
            "these fields are ignored: {}; rename any that holds the key or the outcome",
            names.join(", ")
        ));
    }

    let lacks_outputs = records.iter().all(|record| record.get(Field::Output).is_none());
    let times = clock::convert(&records)?;
    let mut calls = call::interpret(records, &times, options, warnings)?;
    if lacks_outputs && !ignored.is_empty() {
        doubts::refuse_empty_reads(&calls)?;
    }
    if options.format == Format::Csv {
        doubts::refuse_reformatted_numbers(&calls)?;
        doubts::refuse_stray_spaces(&calls)?;
    }

    calls.sort_by(|a, b| a.sort_key().cmp(&b.sort_key()));
    clients::assign(&mut calls, warnings)?;
    Ok(calls)
}

/// Returns the events in the order of their times, and the line of each.
fn events(calls: Vec<Call>) -> (Vec<Event>, Vec<u64>) {
    let mut events = Vec::with_capacity(2 * calls.len());
    for call in calls {
        let invocation = Event {
            index: 0,
            time: Nanos(call.start),
            process: Process::Client(call.process),
            kind: Kind::Invoke,
            f: call.f,
            key: call.key,
            value: call.input,
            node: None,
            error: None,
        };
        let completion = call.end.map(|end| {
            let mut completion = invocation.clone();
            completion.time = Nanos(end);
            completion.kind = call.kind;
            completion.error = call.error;
            if call.kind == Kind::Ok {
                completion.value = call.answer;
            }
            (completion, call.line)
        });
        events.push((invocation, call.line));
        events.extend(completion);
    }

    // The sort is stable, so the events of a process keep their order at equal times.
    events.sort_by_key(|(event, _)| event.time);
    for (index, (event, _)) in (0..).zip(&mut events) {
        event.index = index;
    }
    events.into_iter().unzip()
}

/// Gives an absent value one spelling. Go returns `""` for a missing key or an empty queue, and an empty cell
/// may mean `""` or null.
fn unify_absent_values(events: &mut [Event], initial: &Value, format: Format) {
    let empty = Value::from("");
    let stores = |value: &Value| {
        events.iter().filter(|event| event.kind == Kind::Invoke).any(|event| match &*event.f {
            "write" | "enqueue" => event.value == *value,
            "cas" => event.value[1] == *value,
            "delete" => value.is_null(),
            _ => false,
        })
    };

    // One spelling replaces the other only if no operation stores it as a real value.
    let (from, to) = if initial.is_null() && !stores(&empty) {
        (empty, Value::Null)
    } else if *initial == empty && format == Format::Csv && !stores(&Value::Null) {
        (Value::Null, empty)
    } else {
        return;
    };

    for event in events {
        let observed = match (&*event.f, event.kind) {
            ("read" | "dequeue", Kind::Ok) => Some(&mut event.value),
            ("cas", _) => event.value.get_mut(0),
            _ => None,
        };
        if let Some(observed) = observed.filter(|observed| **observed == from) {
            observed.clone_from(&to);
        }
    }
}
