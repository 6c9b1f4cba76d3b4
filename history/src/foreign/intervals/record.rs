//! The fields of a record, and the names under which people write them.

use crate::foreign::scalar::shortened;
use serde_json::{Map, Value};
use std::collections::BTreeSet;

/// What a field means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Field {
    Client,
    Function,
    Key,
    /// The argument, or the answer if the function has no argument.
    Value,
    Input,
    Expected,
    New,
    Output,
    Found,
    Swapped,
    Start,
    End,
    /// The outcome, or the function if no other field has it.
    Type,
    Outcome,
    Error,
    TimedOut,
}

const FIELDS: usize = Field::TimedOut as usize + 1;

/// Returns a name or a word without its case and punctuation, so that `ClientId` equals `client_id`.
pub(super) fn folded(name: &str) -> String {
    name.chars().filter(|letter| letter.is_alphanumeric()).flat_map(char::to_lowercase).collect()
}

/// The meaning of a name.
#[derive(Clone, Copy)]
pub(super) struct Title {
    pub(super) field: Field,
    /// The nanoseconds in one unit of a time, if the name has a unit, as `start_ms` does.
    unit: Option<i128>,
}

impl Title {
    pub(super) fn parse(name: &str) -> Option<Self> {
        let name = folded(name);
        let field = match &*name {
            "process" | "processid" | "client" | "clientid" | "thread" | "threadid" | "worker"
            | "workerid" => Field::Client,
            "f" | "op" | "operation" | "function" | "optype" | "method" | "action" | "command" => {
                Field::Function
            }
            "key" | "k" | "register" => Field::Key,
            "value" | "val" | "v" => Field::Value,
            "input" | "arg" | "args" | "argument" | "arg1" => Field::Input,
            "expected" | "expect" | "old" | "oldvalue" | "from" => Field::Expected,
            "new" | "newvalue" | "to" | "arg2" => Field::New,
            "output" | "result" | "response" | "returnvalue" => Field::Output,
            "found" | "exists" => Field::Found,
            "swapped" => Field::Swapped,
            "type" => Field::Type,
            "outcome" | "status" | "ok" | "success" => Field::Outcome,
            "error" | "err" | "exception" => Field::Error,
            "unknown" | "timedout" | "timeout" => Field::TimedOut,
            _ => return Self::of_time(&name),
        };
        Some(Self { field, unit: None })
    }

    /// Parses a folded name such as `start`, `returntime` or `endedatms`.
    fn of_time(name: &str) -> Option<Self> {
        const STARTS: [&str; 7] =
            ["started", "start", "called", "call", "invoked", "invoke", "begin"];
        const ENDS: [&str; 8] =
            ["ended", "end", "returned", "return", "completed", "complete", "finished", "finish"];
        let after = |words: &[&str]| words.iter().find_map(|word| name.strip_prefix(word));
        let (field, rest) = match after(&STARTS) {
            Some(rest) => (Field::Start, rest),
            None => (Field::End, after(&ENDS)?),
        };
        let fillers = ["timestamp", "time", "ts", "at"];
        let unit = match fillers.iter().find_map(|word| rest.strip_prefix(word)).unwrap_or(rest) {
            "" => None,
            "ns" | "nanos" => Some(1),
            "us" | "µs" | "micros" => Some(1_000),
            "ms" | "millis" => Some(1_000_000),
            "s" | "sec" | "secs" | "seconds" => Some(1_000_000_000),
            _ => return None,
        };
        Some(Self { field, unit })
    }
}

/// Returns whether these fields are those of an operation with a start or an end.
pub(super) fn are_of_record(fields: &[Field]) -> bool {
    let has = |wanted: &[Field]| fields.iter().any(|field| wanted.contains(field));
    has(&[Field::Start, Field::End]) && has(&[Field::Function, Field::Input, Field::Type])
}

/// Returns whether a JSON object is a whole operation, and not an event or a header.
pub(in crate::foreign) fn is_record(object: &Map<String, Value>) -> bool {
    let is_event = object.get("type").is_some_and(|kind| kind == "invoke")
        || ["type", "process", "time"].iter().all(|name| object.contains_key(*name));
    let fields = Vec::from_iter(object.keys().filter_map(|name| Some(Title::parse(name)?.field)));
    !is_event && !object.contains_key("history") && are_of_record(&fields)
}

/// One operation as it was written. A field that is missing differs from one that is null.
pub(super) struct Record {
    pub(super) line: u64,
    values: [Option<Value>; FIELDS],
    pub(super) start_unit: Option<i128>,
    pub(super) end_unit: Option<i128>,
}

impl Record {
    pub(super) fn new(line: u64) -> Self {
        Self { line, values: Default::default(), start_unit: None, end_unit: None }
    }

    /// Converts an object. Adds the names that mean nothing to `ignored`.
    pub(super) fn from_json(
        object: Map<String, Value>,
        line: u64,
        ignored: &mut BTreeSet<String>,
    ) -> Result<Self, String> {
        let mut record = Self::new(line);
        record.set_all(object, Title::parse, ignored)?;
        record.unpack(ignored)?;
        Ok(record)
    }

    pub(super) fn get(&self, field: Field) -> Option<&Value> {
        self.values[field as usize].as_ref()
    }

    pub(super) fn take(&mut self, field: Field) -> Option<Value> {
        self.values[field as usize].take()
    }

    /// Sets the field that the file calls `name`. Fails if another name has set it.
    pub(super) fn set(&mut self, title: Title, name: &str, value: Value) -> Result<(), String> {
        match title.field {
            Field::Start => self.start_unit = title.unit,
            Field::End => self.end_unit = title.unit,
            _ => {}
        }
        match self.values[title.field as usize].replace(value) {
            None => Ok(()),
            Some(_) => Err(format!(
                "`{}` means the same as another field; remove or rename one of them",
                shortened(name)
            )),
        }
    }

    fn set_all(
        &mut self,
        object: Map<String, Value>,
        parse: fn(&str) -> Option<Title>,
        ignored: &mut BTreeSet<String>,
    ) -> Result<(), String> {
        for (name, value) in object {
            match parse(&name) {
                Some(title) => self.set(title, &name, value)?,
                None => _ = ignored.insert(shortened(&name).to_owned()),
            }
        }
        Ok(())
    }

    /// Finds the function if no field has it: in `type`, or within the input, as in Porcupine's `Operation`.
    pub(super) fn unpack(&mut self, ignored: &mut BTreeSet<String>) -> Result<(), String> {
        if self.get(Field::Function).is_some() {
            return Ok(());
        }
        let names_function = |name: &String| {
            in_input(name).is_some_and(|title: Title| title.field == Field::Function)
        };
        let input = self.values[Field::Input as usize]
            .take_if(|input| input.as_object().is_some_and(|it| it.keys().any(names_function)));
        let Some(Value::Object(input)) = input else {
            self.values[Field::Function as usize] = self.take(Field::Type);
            return Ok(());
        };

        self.set_all(input, in_input, ignored)?;
        let output = self.values[Field::Output as usize].take_if(|output| output.is_object());
        match output {
            Some(Value::Object(output)) => self.set_all(output, in_output, ignored),
            _ => Ok(()),
        }
    }
}

/// Parses a name within Porcupine's `Input`.
fn in_input(name: &str) -> Option<Title> {
    let field = match Title::parse(name)?.field {
        Field::Type => Field::Function,
        Field::Value => Field::Input,
        Field::Start | Field::End | Field::TimedOut => return None,
        other => other,
    };
    Some(Title { field, unit: None })
}

/// Parses a name within Porcupine's `Output`, where `Ok` says whether a compare-and-set took effect.
fn in_output(name: &str) -> Option<Title> {
    let field = match Title::parse(name)?.field {
        Field::Value => Field::Output,
        Field::Outcome if folded(name) == "ok" => Field::Swapped,
        Field::Start | Field::End | Field::Key | Field::Function => return None,
        other => other,
    };
    Some(Title { field, unit: None })
}
