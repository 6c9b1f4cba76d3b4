//! An event as another tool recorded it, before it is converted to an [`Event`](crate::Event).
//!
//! The formats differ in notation, but all have the same fields: a process, a type, a function and
//! a value. Other fields are ignored. An event that lacks a required field is refused, because the
//! reader would have to guess the missing process or answer.

use super::scalar::shortened;
use crate::{Kind, Nanos, value_text};
use serde_json::{Map, Value, json};

/// The process of a recorded event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RecordedProcess {
    /// A client process, with the number under which it was recorded.
    Client(u64),
    /// A process with a name instead of a number.
    Nemesis,
    /// An operation without a process. Its completion directly follows its invocation.
    Unnamed,
}

/// One event as it was recorded.
#[derive(Clone, Debug)]
pub(super) struct RawEvent {
    /// The line of the event, counted from 1.
    pub(super) line: u64,
    pub(super) index: Option<u64>,
    /// The time, if the format has one.
    pub(super) time: Option<Nanos>,
    /// The recorded time if it is not a whole number, such as fractional seconds or a date.
    pub(super) other_time: Option<Box<Value>>,
    pub(super) process: RecordedProcess,
    pub(super) kind: Kind,
    pub(super) f: Option<String>,
    pub(super) key: Option<String>,
    pub(super) value: Value,
    pub(super) error: Option<String>,
    /// Whether the event is marked as a read at the end of the run (`:final? true`).
    pub(super) is_final: bool,
}

/// The events that a reader found.
pub(super) struct RecordedEvents {
    /// All events in the order in which they were written.
    pub(super) events: Vec<RawEvent>,
    /// Whether the last line was left out, because it may have been cut off.
    pub(super) left_out: bool,
}

impl RawEvent {
    /// Converts a map into an event. The error says what is missing or wrong. It has no column, so
    /// the caller reports the start of the map.
    pub(super) fn from_map(mut map: Map<String, Value>, line: u64) -> Result<Self, String> {
        let recorded = map.remove("process");
        let process = match &recorded {
            None | Some(Value::Null) if may_lack_process(&map) => RecordedProcess::Unnamed,
            None | Some(Value::Null) => return Err("an operation needs :process".to_owned()),
            Some(process) => parse_process(process)?,
        };

        let kind = take_kind(&mut map)?;
        if let Some(Value::String(name)) = &recorded {
            refuse_named_client(name, kind)?;
        }

        let f = take_function(&mut map)?;
        let value = take_value(&mut map, f.as_deref(), kind);
        let is_read = matches!(f.as_deref(), Some("read" | "r" | "get"));
        if value.is_none() && kind == Kind::Ok && is_read && process != RecordedProcess::Nemesis {
            return Err(
                "an ok read needs the :value it returned (nil if there was none)".to_owned()
            );
        }

        // Times such as dates or fractional seconds are kept for `times` to convert.
        let other_time = map.get("time").filter(|time| !time.is_u64() && !time.is_null());
        let unsigned = |name| map.get(name).and_then(Value::as_u64);
        Ok(Self {
            line,
            index: unsigned("index"),
            time: unsigned("time").map(Nanos),
            other_time: other_time.cloned().map(Box::new),
            process,
            kind,
            f,
            key: map.get("key").filter(|key| !key.is_null()).map(text),
            value: value.unwrap_or_default(),
            error: map.get("error").filter(|error| !error.is_null()).map(text),
            is_final: map.get("final?") == Some(&Value::Bool(true)),
        })
    }
}

fn take_kind(map: &mut Map<String, Value>) -> Result<Kind, String> {
    match map.remove("type") {
        Some(Value::String(name)) => kind(&name),
        Some(other) => Err(format!(":type is {}, {KINDS}", shortened(&other.to_string()))),
        None => Err(format!("an operation needs :type, {KINDS}")),
    }
}

fn take_function(map: &mut Map<String, Value>) -> Result<Option<String>, String> {
    match map.remove("f") {
        None | Some(Value::Null) => Ok(None),
        Some(Value::String(f)) => Ok(Some(f)),
        Some(other) => Err(format!(":f is {}, expected a name", shortened(&other.to_string()))),
    }
}

/// Takes the value out of the map, and adds what Jepsen's kafka test records in other fields.
fn take_value(map: &mut Map<String, Value>, f: Option<&str>, kind: Kind) -> Option<Value> {
    let mut value = map.remove("value");
    // In Jepsen's kafka test, this field says where the next poll starts.
    if f == Some("assign") && map.get("seek-to-beginning?") == Some(&json!(true)) {
        value = Some(json!({"from-beginning": value}));
    }
    if let (Some(Value::Array(steps)), Some(Value::Array(log))) =
        (&mut value, map.get("rebalance-log"))
        && kind == Kind::Ok
    {
        mark_rebalances(steps, log);
    }
    value
}

/// Adds the keys of a `:rebalance-log` to each completed poll: `["poll", messages, {"rebalanced": keys}]`.
fn mark_rebalances(steps: &mut [Value], log: &[Value]) {
    let keys = Vec::from_iter(log.iter().filter_map(|event| event["keys"].as_array()).flatten());
    for step in steps.iter_mut().filter_map(Value::as_array_mut) {
        if !keys.is_empty() && step.len() == 2 && step[0] == "poll" {
            step.push(json!({"rebalanced": keys}));
        }
    }
}

/// Returns whether an event needs no process: it is a transaction, or may belong to a history of completions.
fn may_lack_process(map: &Map<String, Value>) -> bool {
    let name = |field: &str| map.get(field).and_then(Value::as_str);
    map.get("value").is_some_and(is_transaction)
        || matches!(name("type"), Some("ok" | "fail" | "info"))
            && matches!(name("f"), Some("txn" | "transfer" | "read" | "generate"))
}

/// Returns whether a value is a list of micro-operations such as `[:append k v]`. A read may lack its result.
pub(super) fn is_transaction(value: &Value) -> bool {
    let is_micro = |operation: &Value| match operation.as_array().map(Vec::as_slice) {
        Some([Value::String(f), _, _]) => matches!(&**f, "append" | "r" | "w" | "read" | "write"),
        Some([Value::String(f), _]) => matches!(&**f, "r" | "read"),
        _ => false,
    };
    value.as_array().is_some_and(|operations| operations.iter().all(is_micro))
}

/// Returns whether a value is a transaction that is not empty.
pub(super) fn has_micro_operations(value: &Value) -> bool {
    value.get(0).is_some() && is_transaction(value)
}

const KINDS: &str = "expected :invoke, :ok, :fail or :info";

/// Returns the event type with this name. The name is given without its colon.
pub(super) fn kind(name: &str) -> Result<Kind, String> {
    match name {
        "invoke" => Ok(Kind::Invoke),
        "ok" => Ok(Kind::Ok),
        "fail" => Ok(Kind::Fail),
        "info" => Ok(Kind::Info),
        _ => Err(format!(":type is :{}, {KINDS}", shortened(name))),
    }
}

/// Converts the process of an event: a number is a client, and a name is a nemesis. Anything else
/// is refused. If `"3"` or `3.0` counted as a nemesis, the answers of this client would be lost
/// without a warning.
pub(super) fn parse_process(process: &Value) -> Result<RecordedProcess, String> {
    let starts_with_letter = |name: &str| name.starts_with(char::is_alphabetic);
    match process {
        Value::Number(number) => match number.as_u64() {
            // The limit leaves room to renumber processes that continue after an info.
            Some(client) if client <= u64::MAX / 2 => Ok(RecordedProcess::Client(client)),
            _ => Err(format!(":process is {number}, expected a whole number from 0 to 2^63 - 1")),
        },
        Value::String(name) if starts_with_letter(name) => Ok(RecordedProcess::Nemesis),
        other => Err(format!(
            ":process is {}, expected a whole number, or a name such as :nemesis",
            shortened(&other.to_string())
        )),
    }
}

/// Refuses a named process that completes operations, unless its name says that it is a nemesis.
/// Such a process is a client, and its operations must not be dropped from the check.
pub(super) fn refuse_named_client(name: &str, kind: Kind) -> Result<(), String> {
    if matches!(kind, Kind::Invoke | Kind::Info) || name.to_lowercase().contains("nemesis") {
        return Ok(());
    }
    Err(format!(
        "the process `{}` completes an operation, but a client needs a whole number as its \
         process; only a nemesis has a name",
        shortened(name)
    ))
}

/// Returns a value as text, for display.
fn text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        other => value_text(other),
    }
}
