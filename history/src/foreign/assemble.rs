//! Converts recorded events into a [`History`].
//!
//! The formats leave some details unspecified. This module applies the same rules to all of them:
//!
//! - **Order.** Clocks are unreliable, so events are ordered by line. `:index` is kept if every
//!   event has one and the indexes increase. Otherwise events are numbered from 0.
//! - **Processes.** An operation that ended as info may still be in progress, so Jepsen retires its
//!   process number. If a history reuses the number, the operation stays open forever and the later
//!   operations get a new process number. Some transaction histories have no processes. If each
//!   completion directly follows its invocation, every transaction gets its own process.
//! - **Keys.** Jepsen's independent tests print a key and its value as a pair. This is
//!   indistinguishable from a value that is a pair, so the caller must say whether pairs contain
//!   keys.
//! - **Names.** `r` and `get` become `read`. `w` and `put` become `write`. If no event has a
//!   function and every value is a list of micro-operations, the function is `txn`. Some tests name a transaction
//!   after what it does, or spell out `read` and `write` in its micro-operations.
//! - **Final reads.** Jepsen marks the reads at the end of a run with `:final? true`. Some
//!   workloads make guarantees only about these reads. In histories of such workloads, the argument
//!   of a marked read becomes `"final"`, as in files of this project.
//! - **Nemesis.** All events of the nemesis become info, whatever type was recorded.

use super::raw::{self, RawEvent, RecordedEvents, RecordedProcess};
use super::{ForeignOptions, Format, MISMATCH, completions, times, unsupported, workload};
use crate::{
    Event, Header, History, HistoryError, Kind, Operation, Order, Outcome, Process, key_text,
    normalize_numbers, sets,
};
use serde_json::Value;
use std::collections::HashMap;

/// The argument that marks a final read, which must observe every acknowledged change.
pub(super) const FINAL: &str = "final";

/// The functions that take no argument. If one is invoked with `[x nil]`, then x is a key.
const WITHOUT_ARGUMENT: [&str; 6] = ["read", "dequeue", "drain", "delete", "acquire", "release"];

/// Converts the events that a reader found into a history. `is_eventual` says that only final reads must be up to date.
pub(super) fn assemble(
    recorded: RecordedEvents,
    options: &ForeignOptions,
    is_eventual: bool,
) -> Result<History, HistoryError> {
    let RecordedEvents { events: mut raw, left_out } = recorded;
    refuse_unsupported(&raw, options)?;

    let mut warnings = Vec::new();
    let order = sort(&mut raw, options.format, &mut warnings);
    let lines: Vec<u64> = raw.iter().map(|event| event.line).collect();
    let final_reads: Vec<usize> = (0..raw.len()).filter(|at| raw[*at].is_final).collect();
    let (mut events, has_reused_process) = convert_events(raw, options, &mut warnings)?;
    if options.has_model() {
        // For a user's model, the reader has marked each set (see `sets`). Only answers keep the marks.
        for event in events.iter_mut().filter(|event| event.kind != Kind::Ok) {
            sets::to_lists(&mut event.value);
        }
    }

    if left_out {
        warnings
            .push("the last line has no newline: it may have been cut, and is left out".to_owned());
    }

    spell_micro_operations(&mut events);
    let name = match &options.workload {
        Some(name) => name.clone(),
        None => deduced_workload(&events, !final_reads.is_empty(), &lines)?,
    };
    if name == "lock" && has_reused_process {
        return Err(HistoryError::Workload {
            line: 1,
            problem:
                "a process continues after an operation of unknown outcome, so the lock holder cannot be \
                      determined"
                    .to_owned(),
        });
    }

    if is_eventual || workload::EVENTUAL.contains(&&*name) {
        mark_final(&mut events, &final_reads);
    }
    adopt_functions(&mut events, &name);

    let mut header = Header::new(name);
    header.initial = initial_value(options);
    let mut history = super::pair(header, events, order, &lines)?;
    history.warnings = warnings;
    history.left_out = left_out;
    history.workload_assumed = options.workload.is_none();
    // Porcupine's keys start as the empty string, so that value is no assumption.
    history.initial_assumed = options.initial.is_none() && options.format != Format::Porcupine;
    doubt_null_reads(&mut history, options);
    Ok(history)
}

/// Fails if the named workload is not supported, or the events lack the invocations that judging them needs.
fn refuse_unsupported(raw: &[RawEvent], options: &ForeignOptions) -> Result<(), HistoryError> {
    if let Some(problem) = options.workload.as_deref().and_then(unsupported::by_name) {
        return Err(HistoryError::Workload { line: 1, problem });
    }
    if completions::lacks_invocations(raw) && !completions::can_be_judged(raw) {
        let problem = "the file lists only completions; without the invocations, it does not say \
                       which operations were concurrent, and only transactions, transfers and ids can be judged";
        return Err(HistoryError::Event { line: raw[0].line, column: 1, problem: problem.into() });
    }
    Ok(())
}

/// Returns the workload of events that are in order, and gives their functions its names.
pub(super) fn name_workload(
    events: &mut [Event],
    options: &ForeignOptions,
    lines: &[u64],
) -> Result<String, HistoryError> {
    if let Some(problem) = options.workload.as_deref().and_then(unsupported::by_name) {
        return Err(HistoryError::Workload { line: 1, problem });
    }
    spell_micro_operations(events);
    let is_final =
        |event: &Event| event.kind == Kind::Invoke && event.f == "read" && event.value == FINAL;
    let name = match &options.workload {
        Some(name) => name.clone(),
        None => deduced_workload(events, events.iter().any(is_final), lines)?,
    };
    adopt_functions(events, &name);
    Ok(name)
}

/// Infers the name of the workload. `lines` has the line of each event, for the error.
fn deduced_workload(
    events: &[Event],
    has_final_reads: bool,
    lines: &[u64],
) -> Result<String, HistoryError> {
    workload::deduce(events, has_final_reads).map_err(|unclear| {
        let line = unclear.position.and_then(|at| lines.get(at)).copied().unwrap_or(1);
        HistoryError::Workload { line, problem: unclear.problem }
    })
}

/// Sorts the events chronologically. Returns whether they are ordered by time or by position.
fn sort(raw: &mut Vec<RawEvent>, format: Format, warnings: &mut Vec<String>) -> Order {
    if completions::lacks_invocations(raw) {
        completions::add_invocations(raw);
        warnings.push(completions::WARNING.to_owned());
        return Order::Time;
    }
    match format {
        Format::Elle => times::order(raw, warnings),
        // All events have the same time.
        Format::Awdit | Format::IsoVista => Order::Time,
        _ => Order::Position,
    }
}

/// Returns the line of the event to which [`assemble`] gives this index.
pub(super) fn line_of_event(mut raw: Vec<RawEvent>, format: Format, index: u64) -> Option<u64> {
    let warnings = &mut Vec::new();
    sort(&mut raw, format, warnings);
    let event = match can_keep_indexes(&raw, warnings) {
        true => raw.iter().find(|event| event.index == Some(index)),
        false => raw.get(index as usize),
    };
    event.map(|event| event.line)
}

/// Renames the micro-operations `read` and `write` to `r` and `w`, if the history begins with a transaction.
fn spell_micro_operations(events: &mut [Event]) {
    let first = events.iter().find(|event| event.process != Process::Nemesis);
    if !first.is_some_and(|first| raw::is_transaction(&first.value)) {
        return;
    }
    for event in events.iter_mut().filter(|event| raw::is_transaction(&event.value)) {
        for step in event.value.as_array_mut().into_iter().flatten() {
            let function = &mut step[0];
            match function.as_str() {
                Some("read") => *function = "r".into(),
                Some("write") => *function = "w".into(),
                _ => {}
            }
        }
    }
}

/// Renames functions that the workload knows under another name.
fn adopt_functions(events: &mut [Event], workload: &str) {
    let (aliases, own_name): (&[&str], _) = match workload {
        "append" => (&["read", "write", "append"], "txn"),
        "set" => (&["write"], "add"),
        _ => return,
    };
    let has_alias =
        |event: &Event| event.process != Process::Nemesis && aliases.contains(&&*event.f);
    // Without micro-operations, these are not transactions, and the workload must refuse them under their own names.
    let lacks_micro_operations =
        |event: &Event| event.kind == Kind::Invoke && !raw::is_transaction(&event.value);
    if own_name == "txn"
        && events.iter().any(|event| has_alias(event) && lacks_micro_operations(event))
    {
        return;
    }
    for event in events.iter_mut().filter(|event| has_alias(event)) {
        own_name.clone_into(&mut event.f);
    }
}

/// Changes the argument of the reads at these positions to [`FINAL`].
fn mark_final(events: &mut [Event], positions: &[usize]) {
    for position in positions {
        let event = &mut events[*position];
        if event.kind == Kind::Invoke && event.f == "read" && event.value.is_null() {
            event.value = FINAL.into();
        }
    }
}

/// Treats null reads as unanswered if no key can ever hold null, that is, if the initial value is
/// not null and no operation writes null or deletes a key. Such a read cannot have observed the
/// value. Some Knossos histories contain these reads, and Knossos treats their answers as unknown
/// too. Adds a warning to the history.
fn doubt_null_reads(history: &mut History, options: &ForeignOptions) {
    let may_have_null_reads = matches!(options.format, Format::Edn | Format::Txt | Format::Elle);
    let stores_null = |operation: &Operation| match operation.f.as_str() {
        "delete" => true,
        "write" => operation.input.is_null(),
        _ => false,
    };

    if !may_have_null_reads {
        return;
    }
    let can_hold_null =
        history.header.initial.is_null() || history.operations.iter().any(stores_null);
    if can_hold_null {
        return;
    }

    let is_null_read = |operation: &&Operation| {
        let null = matches!(&operation.outcome, Outcome::Ok { value: Value::Null, .. });
        null && operation.f.as_str() == "read"
    };
    let count = history.operations.iter().filter(is_null_read).count();
    if count > 0 {
        history.null_reads_are_unknown = true;
        history.warnings.push(format!(
            "{count} of the reads returned null, which no key ever holds: their results are treated as unknown"
        ));
    }
}

/// Converts each recorded event into an [`Event`]. Also returns whether a process went on after an unknown outcome.
fn convert_events(
    mut raw: Vec<RawEvent>,
    options: &ForeignOptions,
    warnings: &mut Vec<String>,
) -> Result<(Vec<Event>, bool), HistoryError> {
    raw.iter_mut().for_each(|event| normalize_numbers(&mut event.value));
    let indexed = can_keep_indexes(&raw, warnings);
    let mut clients = ClientProcesses::new(&raw, options);
    let mut events = Vec::with_capacity(raw.len());

    for (position, mut event) in (0_u64..).zip(raw) {
        let index = match event.index.take() {
            Some(index) if indexed => index,
            _ => position,
        };
        let line = event.line;
        let event = clients.event(event, index);
        events.push(event.map_err(|problem| HistoryError::Event { line, column: 1, problem })?);
    }

    if clients.reused > 0 {
        warnings.push(format!(
            "{} operations were invoked by a process whose last one ended as info: that operation stays \
             open forever, and the process continues under a new number",
            clients.reused
        ));
    }
    Ok((events, clients.reused > 0))
}

/// Returns the initial value of the keys.
fn initial_value(options: &ForeignOptions) -> Value {
    match (&options.initial, options.format) {
        (Some(initial), _) => initial.clone(),
        (None, Format::Porcupine) => Value::String(String::new()),
        (None, _) => Value::Null,
    }
}

/// Returns whether the recorded indexes can be kept. Every event must have one, and they must
/// increase.
fn can_keep_indexes(events: &[RawEvent], warnings: &mut Vec<String>) -> bool {
    if events.iter().all(|event| event.index.is_none()) {
        return false;
    }
    for (previous, event) in events.iter().zip(&events[1..]) {
        let increases = previous.index.is_some() && previous.index < event.index;
        if !increases {
            let problem =
                ":index is missing or does not increase, so the order of the lines decides";
            warnings.push(format!("line {}: {problem}", event.line));
            return false;
        }
    }
    true
}

/// One client process.
struct ClientProcess {
    /// The current number of the process.
    number: u64,
    /// The key of the process's open operation.
    key: Option<String>,
    /// Whether the last operation ended as info, so that the process needs a new number.
    retired: bool,
}

/// The state of the clients while their events are converted.
struct ClientProcesses<'a> {
    options: &'a ForeignOptions,
    clients: HashMap<u64, ClientProcess>,
    /// The next unused process number, greater than all recorded ones.
    next_number: u64,
    /// The process number assigned to the open transaction, if it was recorded without a process.
    unnamed: Option<u64>,
    reused: u64,
    /// Whether all client events lack a function.
    has_no_functions: bool,
}

impl<'a> ClientProcesses<'a> {
    /// Prepares the conversion. New process numbers begin above all recorded numbers.
    fn new(events: &[RawEvent], options: &'a ForeignOptions) -> Self {
        let clients = || events.iter().filter(|event| event.process != RecordedProcess::Nemesis);
        let highest = clients().map(|event| match event.process {
            RecordedProcess::Client(number) => number,
            RecordedProcess::Nemesis | RecordedProcess::Unnamed => 0,
        });
        Self {
            options,
            clients: HashMap::new(),
            next_number: highest.max().map_or(0, |highest| highest + 1),
            unnamed: None,
            reused: 0,
            has_no_functions: clients().all(|event| event.f.is_none()),
        }
    }

    fn event(&mut self, event: RawEvent, index: u64) -> Result<Event, String> {
        match event.process {
            RecordedProcess::Nemesis => Ok(nemesis_event(event, index)),
            RecordedProcess::Client(recorded) => self.client_event(recorded, event, index),
            RecordedProcess::Unnamed => {
                let number = self.unnamed_process(event.kind)?;
                self.client_event(number, event, index)
            }
        }
    }

    /// Assigns a process number to a transaction that was recorded without one.
    fn unnamed_process(&mut self, kind: Kind) -> Result<u64, String> {
        let open = self.unnamed.take();
        match (kind, open) {
            (Kind::Invoke, None) => {
                self.unnamed = Some(self.next_number);
                self.next_number += 1;
                Ok(self.next_number - 1)
            }
            (Kind::Ok | Kind::Fail | Kind::Info, Some(number)) => Ok(number),
            _ => {
                Err("an operation needs :process, unless its completion directly follows it"
                    .to_owned())
            }
        }
    }

    /// Converts an event of the process that the file numbers `recorded`, by the rules at the top of this module.
    fn client_event(
        &mut self,
        recorded: u64,
        event: RawEvent,
        index: u64,
    ) -> Result<Event, String> {
        let RawEvent { time, kind, f, key, value, error, .. } = event;
        let time = time.unwrap_or_default();
        let client = self.clients.entry(recorded).or_insert(ClientProcess {
            number: recorded,
            key: None,
            retired: false,
        });

        // A process that goes on after an info gets a new number, because its last operation stays open.
        if kind == Kind::Invoke && client.retired {
            client.retired = false;
            client.number = self.next_number;
            self.next_number += 1;
            self.reused += 1;
        }

        let (key, value) = if self.options.independent {
            // The value is a pair, `[key value]`.
            let is_cas = f.as_deref() == Some("cas");
            split_key(kind, key, nest_cas_values(value, is_cas), client.key.as_ref())?
        } else {
            (key.or_else(|| key_of_invocation(kind, client)), value)
        };

        match kind {
            Kind::Invoke => client.key.clone_from(&key),
            Kind::Info => client.retired = true,
            Kind::Ok | Kind::Fail => {}
        }

        let process = Process::Client(client.number);
        let f = self.function(f, kind, &value)?;
        let error = error.map(|error| error_code(error, self.options.format));
        Ok(Event { index, time, process, kind, f, key, value, node: None, error })
    }

    /// Returns the usual name of the recorded function `f`. Fails if it is missing, or if the value seems to hold a key.
    fn function(&self, f: Option<String>, kind: Kind, value: &Value) -> Result<String, String> {
        let f = match f {
            Some(f) => normalized_function(f),
            None if self.has_no_functions && is_transaction(kind, value) => "txn".to_owned(),
            None => return Err("an operation needs :f".to_owned()),
        };
        if kind == Kind::Invoke && asks_for_key(value) && WITHOUT_ARGUMENT.contains(&&*f) {
            return Err(format!(
                "this {f} is invoked with a pair: if that is [key value], pass --independent"
            ));
        }
        Ok(f)
    }
}

/// Renames another tool's `mismatch` error to `:mismatch`. In native histories, `mismatch` means
/// that a compare-and-set found another value. In foreign histories it may mean anything.
fn error_code(error: String, format: Format) -> String {
    match format {
        Format::Log => error,
        _ if error == MISMATCH => format!(":{error}"),
        _ => error,
    }
}

fn nemesis_event(event: RawEvent, index: u64) -> Event {
    Event {
        index,
        time: event.time.unwrap_or_default(),
        process: Process::Nemesis,
        kind: Kind::Info,
        f: event.f.unwrap_or_else(|| "nemesis".to_owned()),
        key: None,
        value: event.value,
        node: None,
        error: event.error,
    }
}

/// Returns the key of the invocation, for a completion that was recorded without a key.
fn key_of_invocation(kind: Kind, client: &ClientProcess) -> Option<String> {
    if kind == Kind::Invoke { None } else { client.key.clone() }
}

/// Converts `[key old new]` into `[key [old new]]`. Some compare-and-sets are recorded in this way.
fn nest_cas_values(value: Value, is_cas: bool) -> Value {
    match value {
        Value::Array(mut items) if is_cas && items.len() == 3 => {
            let values = items.split_off(1);
            items.push(values.into());
            items.into()
        }
        other => other,
    }
}

/// Splits a value into a key and the actual value. A fail or info often contains an error instead
/// of the pair, so such an event gets the key of its invocation.
fn split_key(
    kind: Kind,
    key: Option<String>,
    value: Value,
    invocation_key: Option<&String>,
) -> Result<(Option<String>, Value), String> {
    if key.is_some() {
        return Err("this operation has a :key; --independent is for keys within values".to_owned());
    }
    if matches!(kind, Kind::Fail | Kind::Info) {
        return Ok((invocation_key.cloned(), value));
    }
    match value {
        Value::Array(mut items) if items.len() == 2 => {
            let value = items.pop().unwrap_or_default();
            Ok((items.first().map(key_text), value))
        }
        _ => Err("with --independent a value is a pair, [key value]".to_owned()),
    }
}

pub(super) fn normalized_function(f: String) -> String {
    match f.as_str() {
        "r" | "get" => "read".to_owned(),
        "w" | "put" => "write".to_owned(),
        _ => f,
    }
}

/// Returns whether an argument is `[x nil]`, which is how independent tests print a read of key x.
fn asks_for_key(value: &Value) -> bool {
    matches!(value.as_array().map(Vec::as_slice), Some([key, Value::Null]) if !key.is_null())
}

/// Returns whether a value is a list of micro-operations such as `[:append k v]`. For a fail or
/// info, other values are accepted too.
fn is_transaction(kind: Kind, value: &Value) -> bool {
    raw::is_transaction(value) || !value.is_array() && matches!(kind, Kind::Fail | Kind::Info)
}
