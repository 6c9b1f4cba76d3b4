//! What the fields of a file mean: by their usual names, or as the caller says.

use super::ignored::Cells;
use serde_json::Value;
use std::str::FromStr;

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
    /// The answer of a function that changes nothing, exactly as written. For an update, the field means nothing.
    ReadOutput,
    Found,
    Swapped,
    Start,
    End,
    /// The outcome, or the function if no other field has it.
    Type,
    Outcome,
    Error,
    TimedOut,
    /// The caller says that the field does not matter.
    Ignored,
}

/// The meaning of a name.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Title {
    pub(super) field: Field,
    /// The nanoseconds in one unit of a time, if the name has a unit, as `start_ms` does.
    pub(super) unit: Option<i128>,
}

/// Gives a field of a file the meaning of a usual name, as in `op=kind`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FieldName {
    meaning: String,
    name: String,
}

impl FromStr for FieldName {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parts = text.split_once('=').filter(|(meaning, name)| {
            let is_known =
                Title::of_meaning(meaning).is_some() || matches!(*meaning, "time" | "index");
            is_known && !name.is_empty()
        });
        let (meaning, name) = parts.ok_or(
            "write MEANING=NAME, such as `op=kind`; the usual meanings are client, op, key, value, \
             result, read-result, swapped, status, error, start, end, time and ignore",
        )?;
        Ok(Self { meaning: meaning.to_owned(), name: name.to_owned() })
    }
}

impl std::fmt::Display for FieldName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}={}", self.meaning, self.name)
    }
}

/// Returns the meaning that the caller has given to a name.
pub(super) fn meaning<'a>(fields: &'a [FieldName], name: &str) -> Option<&'a str> {
    let is_named = |field: &&FieldName| letters(&field.name).eq(letters(name));
    fields.iter().find(is_named).map(|field| &*field.meaning)
}

/// Returns Jepsen's name for a field of an event.
pub(super) fn event_name<'a>(fields: &'a [FieldName], name: &'a str) -> &'a str {
    let Some(meaning) = meaning(fields, name) else { return name };
    match Title::of_meaning(meaning).map(|title| title.field) {
        Some(Field::Client) => "process",
        Some(Field::Function) => "f",
        Some(Field::Outcome) => "type",
        _ => meaning,
    }
}

/// Returns whether the caller has named a field for this meaning.
pub(super) fn is_named(fields: &[FieldName], meaning: &str) -> bool {
    fields.iter().any(|field| field.meaning == meaning)
}

/// Takes the key that these fields make up: their value if they agree, and otherwise a list in the order of their names.
pub(super) fn join_key(parts: &mut Cells) -> Option<Value> {
    if parts.array_windows().all(|[earlier, later]| earlier.1 == later.1) {
        return parts.drain(..).next().map(|(_, key)| key).filter(|key| !key.is_null());
    }
    parts.sort_by(|a, b| a.0.cmp(&b.0));
    Some(parts.drain(..).map(|(_, part)| part).collect())
}

fn letters(name: &str) -> impl Iterator<Item = char> {
    name.chars().filter(|letter| letter.is_alphanumeric()).flat_map(char::to_lowercase)
}

/// Returns a name or a word without its case and punctuation, so that `ClientId` equals `client_id`.
pub(super) fn folded(name: &str) -> String {
    letters(name).collect()
}

impl Title {
    pub(super) fn parse(fields: &[FieldName], name: &str) -> Option<Self> {
        meaning(fields, name).map_or_else(|| Self::of_usual_name(name), Self::of_meaning)
    }

    fn of_meaning(meaning: &str) -> Option<Self> {
        match meaning {
            "ignore" => Some(Self { field: Field::Ignored, unit: None }),
            "read-result" => Some(Self { field: Field::ReadOutput, unit: None }),
            _ => Self::of_usual_name(meaning),
        }
    }

    pub(super) fn of_usual_name(name: &str) -> Option<Self> {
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

impl From<Field> for Title {
    fn from(field: Field) -> Self {
        Self { field, unit: None }
    }
}
