//! An event as another tool recorded it, before it is converted to an [`Event`](crate::Event).
//!
//! The formats differ in notation, but all have the same fields: a process, a type, a function and
//! a value. As in a record, `client`, `op`, `result` and `err` can stand in for them. Other fields are ignored. An event that
//! lacks a required field is refused, because the reader would have to guess the missing process or answer.

use super::assemble::FINAL;
use super::fields::{self, Field, FieldName, Title, event_name, is_named, join_key};
use super::ignored::Cells;
use super::scalar::shortened;
use super::status::{Status, error_text, is_lookup, is_query, is_zero};
use super::{ForeignOptions, Format, MISMATCH, json};
use crate::name::{NameInterner, with_key_text};
use crate::{Kind, Name, Nanos, normalize_numbers, sets};
use serde_json::{Value, json};
use smol_str::SmolStr;

/// The process of a recorded event.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) enum RecordedProcess {
    /// A client process, with the number under which it was recorded.
    Client(u64),
    /// A process with a name instead of a number.
    Nemesis,
    /// An operation without a process. Its completion directly follows its invocation.
    #[default]
    Unnamed,
}

/// One event as it was recorded.
#[derive(Clone, Debug, Default)]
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
    pub(super) f: Option<Name>,
    /// Shared names would be slower here, because threads would pass their counters back and forth.
    pub(super) key: Option<SmolStr>,
    pub(super) value: Value,
    pub(super) error: Option<Name>,
    /// Whether the event is marked as a read at the end of the run (`:final? true`).
    pub(super) is_final: bool,
    /// Whether the event is an ok read that leaves out its answer.
    pub(super) omits_value: bool,
    /// The truth value that says whether the operation succeeded, or whether a compare-and-set swapped.
    pub(super) success: Option<bool>,
    pub(super) ignored: Cells,
}

/// The value of a field. Most are words, which need no copy.
pub(super) enum Cell<'a> {
    Word(&'a str),
    Value(Value),
}

impl<'a> Cell<'a> {
    pub(super) fn of_json(text: &'a str) -> Result<Self, String> {
        json::plain_string(text)
            .map_or_else(|| json::value(text).map(Self::Value), |word| Ok(Self::Word(word)))
    }

    pub(super) fn as_str(&self) -> Option<&str> {
        match self {
            Self::Word(word) => Some(word),
            Self::Value(value) => value.as_str(),
        }
    }

    pub(super) fn into_value(self) -> Value {
        match self {
            Self::Word(word) => word.into(),
            Self::Value(value) => value,
        }
    }

    fn is_empty(&self) -> bool {
        matches!(self, Self::Value(Value::Null) | Self::Word(""))
    }

    /// Returns a string as it is, and any other value but null as JSON.
    #[inline]
    fn into_text<T>(self, convert: impl FnOnce(&str) -> T) -> Option<T> {
        match self.as_str() {
            Some(text) => Some(convert(text)),
            None if self.is_empty() => None,
            None => Some(with_key_text(&self.into_value(), convert)),
        }
    }
}

/// The fields of a map that can matter.
#[derive(Default)]
pub(super) struct EventFields<'a> {
    index: Option<Cell<'a>>,
    time: Option<Cell<'a>>,
    process: Option<Cell<'a>>,
    kind: Option<Cell<'a>>,
    f: Option<Cell<'a>>,
    key: Option<Cell<'a>>,
    value: Option<Cell<'a>>,
    error: Option<Cell<'a>>,
    /// The fields that the caller names as the outcome, and as parts of the key.
    status: Option<Cell<'a>>,
    key_parts: Cells,
    /// See [`RawEvent::success`].
    success: Option<bool>,
    /// The fields that only some files have.
    rare: Cells,
}

impl<'a> EventFields<'a> {
    #[inline(always)]
    pub(super) fn set(
        &mut self,
        fields: &[FieldName],
        name: &str,
        cell: Cell<'a>,
    ) -> Result<(), String> {
        let is_named = fields::meaning(fields, name).is_some();
        let slot = match event_name(fields, name) {
            "index" => &mut self.index,
            "time" => &mut self.time,
            "process" => &mut self.process,
            "type" if is_named => &mut self.status,
            "type" => &mut self.kind,
            "f" => &mut self.f,
            "key" if !is_named => &mut self.key,
            "value" => &mut self.value,
            // The caller may name a second field for errors. The first one that is filled counts.
            "error" if self.error.is_some() || cell.is_empty() => return Ok(()),
            "error" => &mut self.error,
            "ignore" => return Ok(()),
            "key" => {
                self.key_parts.push((name.into(), cell.into_value()));
                return Ok(());
            }
            other => {
                self.rare.push((other.into(), cell.into_value()));
                return Ok(());
            }
        };
        match slot.replace(cell) {
            None => Ok(()),
            Some(_) => Err(format!("the field `{name}` appears twice")),
        }
    }

    #[inline]
    pub(super) fn take_rare(&mut self, name: &str) -> Option<Value> {
        let position = self.rare.iter().position(|(found, _)| found == name)?;
        Some(self.rare.swap_remove(position).1)
    }

    /// Takes a field that has this meaning in a record, if its value fits.
    fn take_usual(&mut self, field: Field, fits: fn(&Value) -> bool) -> Option<Value> {
        let position = self.rare.iter().position(|(name, value)| {
            fits(value) && Title::of_usual_name(name) == Some(field.into())
        })?;
        Some(self.rare.swap_remove(position).1)
    }

    /// Takes the event out of the fields. The error says what is missing or wrong.
    #[inline(always)]
    pub(super) fn event(
        &mut self,
        names: &mut NameInterner,
        fields: &[FieldName],
    ) -> Result<RawEvent, String> {
        let shown = |cell: Cell<'_>| shortened(&cell.into_value().to_string()).to_owned();
        // A word such as `return` does not say that the operation happened.
        let (mut kind, is_neutral) = match self.kind.take().or_else(|| self.status.take()) {
            Some(cell) => match cell.as_str() {
                Some(name) => (kind(name)?, name != "ok"),
                None => return Err(format!(":type is {}, {KINDS}", shown(cell))),
            },
            None => return Err(format!("an operation needs :type, {KINDS}")),
        };
        let f = self.f.take().or_else(|| self.take_rare("op").map(Cell::Value));
        let f = match f.filter(|cell| !cell.is_empty()) {
            Some(cell) if cell.as_str().is_none() => {
                return Err(format!(":f is {}, expected a name", shown(cell)));
            }
            cell => cell.and_then(|cell| cell.into_text(|text| names.intern(text))),
        };
        let function = usual_function(f.as_deref().unwrap_or_default());
        let mut value = self.take_value(f.as_deref(), kind);
        let mut error = self.error.take().map(Cell::into_value);
        if error.is_none() && is_neutral && kind != Kind::Invoke {
            error = self.take_usual(Field::Error, |it| !it.is_null());
        }
        let mut error = error.unwrap_or_default();
        if kind == Kind::Ok {
            kind = self.outcome(function, is_neutral, fields, &mut value, &mut error)?;
        }

        let process =
            self.process.take().map(Cell::into_value).or_else(|| self.take_rare("client"));
        let process = match process.unwrap_or_default() {
            Value::Null if may_lack_process(kind, f.as_deref(), &value) => RecordedProcess::Unnamed,
            Value::Null => return Err("an operation needs :process".to_owned()),
            recorded => {
                let process = parse_process(&recorded)?;
                recorded.as_str().map_or(Ok(()), |name| refuse_named_client(name, kind))?;
                process
            }
        };
        if !self.key_parts.is_empty() {
            self.key_parts.extend(self.key.take().map(|key| ("key".into(), key.into_value())));
            self.key = join_key(&mut self.key_parts).map(Cell::Value);
        }

        // Times such as dates or fractional seconds are kept for `times` to convert.
        let time = self.time.take().map(Cell::into_value).unwrap_or_default();
        self.rare.retain(|(name, value)| name != "node" && !value.is_null());
        Ok(RawEvent {
            line: 0,
            index: self.index.take().and_then(|index| index.into_value().as_u64()),
            time: time.as_u64().map(Nanos),
            other_time: (!time.is_u64() && !time.is_null()).then(|| Box::new(time)),
            process,
            kind,
            key: self.key.take().and_then(|key| key.into_text(|text| SmolStr::new(text))),
            error: Cell::Value(error).into_text(|text| names.intern(text)),
            is_final: self.take_rare("final?").is_some_and(|mark| mark == true),
            omits_value: value.is_none() && kind == Kind::Ok && function == "read",
            value: value.unwrap_or_default(),
            f,
            success: self.success.take(),
            ignored: std::mem::take(&mut self.rare),
        })
    }

    /// Returns how a completion ended that its type calls ok, by the same words as for a record. Finds its answer and
    /// its error. Unless the type `is_neutral`, only a field that the caller names overrides the type or the value.
    fn outcome(
        &mut self,
        f: &str,
        is_neutral: bool,
        fields: &[FieldName],
        value: &mut Option<Value>,
        error: &mut Value,
    ) -> Result<Kind, String> {
        let mut cell = self.status.take().map(Cell::into_value);
        if is_neutral && cell.is_none() {
            cell = self.take_usual(Field::Outcome, Value::is_boolean);
        }
        let cell = cell.unwrap_or_default();
        self.success = cell.as_bool();
        let text = error_text(error).filter(|_| is_neutral || is_named(fields, "error"));
        let mut status = Status::of_cell(&cell)?.max(text.as_deref().map(Status::of_error));
        // The status of a read may be all that it says about its error.
        if text.is_none() && status == Some(Status::Error) {
            *error = cell;
        }

        let has_output = is_neutral || value.is_none() || is_named(fields, "result");
        if has_output && !is_query(f) {
            let is_word = |it: &Value| it.as_str().and_then(Status::of_word).is_some();
            let word = self.take_usual(Field::Output, is_word).unwrap_or_default();
            status = status.max(Status::of_cell(&word)?);
        }
        match status.unwrap_or(Status::Ok) {
            Status::Ok if f == "cas" => {
                let mut swapped = self.take_usual(Field::Swapped, Value::is_boolean);
                if has_output && swapped.is_none() {
                    swapped = self.take_usual(Field::Output, Value::is_boolean);
                }
                let swapped = swapped.as_ref().or(value.as_ref()).and_then(Value::as_bool);
                self.success = swapped.or(self.success);
                return Ok(if swapped == Some(false) { Kind::Fail } else { Kind::Ok });
            }
            Status::Ok if is_lookup(f) && value.as_ref().is_none_or(is_zero) => {
                if self.take_usual(Field::Found, Value::is_boolean) == Some(json!(false)) {
                    *value = Some(Value::Null);
                } else if has_output {
                    *value = self.take_usual(Field::Output, |_| true).or(value.take());
                }
            }
            Status::Ok => {}
            Status::NotFound if is_lookup(f) => *value = Some(Value::Null),
            Status::Fail | Status::Mismatch => return Ok(Kind::Fail),
            _ => return Ok(Kind::Info),
        }
        Ok(Kind::Ok)
    }

    /// Takes the value, and adds what Jepsen's kafka test records in other fields.
    fn take_value(&mut self, f: Option<&str>, kind: Kind) -> Option<Value> {
        let mut value = self.value.take().map(Cell::into_value);
        // In Jepsen's kafka test, this field says where the next poll starts.
        if f == Some("assign") && self.take_rare("seek-to-beginning?") == Some(json!(true)) {
            value = Some(json!({"from-beginning": value}));
        }
        if let (Some(Value::Array(steps)), Some(Value::Array(log))) =
            (&mut value, self.take_rare("rebalance-log"))
            && kind == Kind::Ok
        {
            mark_rebalances(steps, &log);
        }
        value
    }
}

impl RawEvent {
    /// Converts the conventions of other tools to those of this project.
    #[inline(always)]
    pub(super) fn normalized(
        mut self,
        format: Format,
        options: &ForeignOptions,
        names: &mut NameInterner,
    ) -> Result<Self, String> {
        normalize_numbers(&mut self.value);
        // For a user's model, the reader has marked each set (see `sets`). Only answers keep the marks.
        if options.has_model()
            && (self.kind != Kind::Ok || self.process == RecordedProcess::Nemesis)
        {
            sets::to_lists(&mut self.value);
        }
        if self.process == RecordedProcess::Nemesis {
            self.key = None;
            return Ok(self);
        }

        if let Some(f) = self.f.as_deref().filter(|f| usual_function(f) != *f) {
            self.f = Some(names.intern(usual_function(f)));
        }
        // In native histories, `mismatch` means that a compare-and-set found another value. Here it may mean anything.
        if format != Format::Log && self.error.as_deref() == Some(MISMATCH) {
            self.error = Some(names.intern(":mismatch"));
        }
        if options.independent {
            self.split_key()?;
        }
        let has_named_key = is_named(&options.fields, "key");
        if self.kind != Kind::Invoke {
            // A completion need not repeat every part of its key.
            self.key.take_if(|_| has_named_key);
            let has_failed = self.kind != Kind::Ok && self.f.as_deref().is_some_and(is_lookup);
            // Some clients put the error in place of the answer.
            if has_failed && self.error.is_none() && self.value != FINAL {
                self.error = self.value.as_str().map(|word| names.intern(word));
            }
            if self.error.take_if(|error| has_failed && options.means_absent(error)).is_some() {
                self.kind = Kind::Ok;
                self.value = Value::Null;
            }
            Ok(self)
        } else if self.key.is_none() && format == Format::Porcupine {
            Err("an operation of this format needs :key".to_owned())
        } else {
            Ok(self)
        }
    }

    /// Splits `[key value]`, or the `[key old new]` of a compare-and-set. A fail or info often contains an error
    /// instead of the pair, so such an event is left to get the key of its invocation.
    fn split_key(&mut self) -> Result<(), &'static str> {
        if self.key.is_some() {
            return Err("this operation has a :key; --independent is for keys within values");
        }
        if matches!(self.kind, Kind::Fail | Kind::Info) {
            return Ok(());
        }
        let (key, value) = match self.value.as_array_mut().map(Vec::as_mut_slice) {
            Some([key, value]) => (with_key_text(key, |text| SmolStr::new(text)), value.take()),
            Some([key, old, new]) if self.f.as_deref() == Some("cas") => {
                (with_key_text(key, |text| SmolStr::new(text)), json!([old, new]))
            }
            _ => return Err("with --independent a value is a pair, [key value]"),
        };
        self.key = Some(key);
        self.value = value;
        Ok(())
    }
}

/// Returns the name that the workloads have for a function of Jepsen.
pub(super) fn usual_function(f: &str) -> &str {
    match f {
        "r" | "get" => "read",
        "w" | "put" => "write",
        _ => f,
    }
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
fn may_lack_process(kind: Kind, f: Option<&str>, value: &Option<Value>) -> bool {
    value.as_ref().is_some_and(is_transaction)
        || kind != Kind::Invoke && matches!(f, Some("txn" | "transfer" | "read" | "generate"))
}

/// Returns a transaction as it was invoked, before its reads had values.
pub(super) fn without_answers(mut transaction: Value) -> Value {
    if is_transaction(&transaction) {
        let steps = transaction.as_array_mut().into_iter().flatten();
        let reads = steps.filter(|step| step[0] == "r" || step[0] == "read");
        reads.filter_map(|read| read.get_mut(2)).for_each(|answer| *answer = Value::Null);
    }
    transaction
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

/// Returns the event type with this name. The name is given without its colon. The words for the start and the end of a
/// record name events too.
pub(super) fn kind(name: &str) -> Result<Kind, String> {
    match name {
        "invoke" => Ok(Kind::Invoke),
        "ok" => Ok(Kind::Ok),
        "fail" => Ok(Kind::Fail),
        "info" => Ok(Kind::Info),
        _ => match Title::of_usual_name(name).map(|title| title.field) {
            Some(Field::Start) => Ok(Kind::Invoke),
            Some(Field::End) => Ok(Kind::Ok),
            _ => Err(format!(":type is :{}, {KINDS}", shortened(name))),
        },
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
