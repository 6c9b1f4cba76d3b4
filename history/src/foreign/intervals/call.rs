//! Works out what the operation of a record did: its function, argument, outcome and answer.
//!
//! An operation that wrongly counts as failed makes a correct system look broken. So only a word that says so makes a
//! failure, and every other error leaves the outcome unknown.

use super::clock::Interval;
use super::record::{Field, Record, Title, folded};
use super::refuse;
use crate::foreign::scalar::shortened;
use crate::foreign::{ForeignOptions, MISMATCH, assemble, raw};
use crate::{HistoryError, Kind, key_text, normalize_numbers, value_text};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The functions that have an answer and no argument.
const QUERIES: [&str; 4] = ["read", "dequeue", "drain", "generate"];
/// The functions whose answer says no more than that they happened.
const UPDATES: [&str; 6] = ["write", "delete", "append", "add", "remove", "enqueue"];

/// One operation.
pub(super) struct Call {
    pub(super) line: u64,
    /// The client as the file names it.
    pub(super) client: Option<String>,
    /// The number that `clients` assigns.
    pub(super) process: u64,
    pub(super) f: String,
    pub(super) key: Option<String>,
    pub(super) input: Value,
    pub(super) start: u64,
    pub(super) end: Option<u64>,
    pub(super) kind: Kind,
    pub(super) answer: Value,
    pub(super) error: Option<String>,
}

impl Call {
    /// Orders operations by time. The other parts keep the order of the rows from deciding a tie.
    pub(super) fn sort_key(&self) -> (u64, u64, Option<&str>, Option<&str>, &str) {
        let end = self.end.unwrap_or(u64::MAX);
        (self.start, end, self.client.as_deref(), self.key.as_deref(), &self.f)
    }
}

/// What a word says about an outcome. If the fields of a record differ, the later variant decides.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Status {
    Ok,
    /// An error that does not say whether the operation took effect.
    Error,
    Fail,
    NotFound,
    Mismatch,
    Unknown,
}

impl Status {
    fn of_word(text: &str) -> Option<Self> {
        let word = folded(text);
        let is_timeout = ["timeout", "timedout", "deadline"].iter().any(|it| word.contains(it));
        Some(match &*word {
            _ if is_timeout => Self::Unknown,
            "info" | "unknown" | "pending" | "indeterminate" | "maybe" | "errmaybe" => {
                Self::Unknown
            }
            "ok" | "success" | "succeeded" | "done" | "completed" => Self::Ok,
            "fail" | "aborted" | "rejected" => Self::Fail,
            "notfound" | "keynotfound" | "nokey" | "errnokey" | "absent" => Self::NotFound,
            MISMATCH => Self::Mismatch,
            "err" | "failed" | "failure" => Self::Error,
            _ if word.starts_with("error") || text.starts_with("ERR ") => Self::Error,
            _ => return None,
        })
    }
}

/// Converts each record. With a user's model, the answers stay as they are.
pub(super) fn interpret(
    records: Vec<Record>,
    times: &[Interval],
    options: &ForeignOptions,
    warnings: &mut Vec<String>,
) -> Result<Vec<Call>, HistoryError> {
    let mut stored_words = stored_words(&records);
    let initial = options.initial.as_ref().and_then(Value::as_str);
    stored_words.extend(initial.filter(|text| Status::of_word(text).is_some()).map(str::to_owned));
    let has_function = |name: &str| records.iter().any(|record| function_of(record) == name);
    let mut reader = Interpreter {
        has_model: options.has_model(),
        has_appends: has_function("append"),
        writes_return_revisions: options.workload.as_deref() == Some("watch")
            || has_function("watch"),
        stored_words,
        unclear_errors: 0,
        unclear_answers: 0,
    };

    let mut calls = Vec::with_capacity(records.len());
    for (record, interval) in records.into_iter().zip(times) {
        let line = record.line;
        calls.push(reader.call(record, *interval).map_err(|problem| refuse(line, problem))?);
    }

    let accesses = || calls.iter().filter(|call| is_access(&call.f));
    if accesses().any(|call| call.key.is_some())
        && let Some(call) = accesses().find(|call| call.key.is_none())
    {
        return Err(refuse(
            call.line,
            "this operation has no key, and others have one; fill it in",
        ));
    }

    if reader.unclear_answers > 0 {
        let remedy = match reader.has_model {
            true => "give the `status` ok to those that are real answers",
            false => {
                "if the system really returned such a text, it showed a value that nobody wrote"
            }
        };
        warnings.push(format!(
            "{} of the answers look like `timeout` or `pending`, and count as unknown outcomes; {remedy}",
            reader.unclear_answers
        ));
    }
    if reader.unclear_errors > 0 {
        warnings.push(format!(
            "{} of the operations ended with an error, and may have taken effect; give the outcome \
             `fail` to those that certainly did not",
            reader.unclear_errors
        ));
    }
    Ok(calls)
}

fn is_access(f: &str) -> bool {
    matches!(f, "read" | "write" | "cas" | "delete")
}

/// Returns the arguments that look like outcomes. An answer that repeats one of them is data.
fn stored_words(records: &[Record]) -> BTreeSet<String> {
    let mut words = BTreeSet::new();
    for record in records {
        if QUERIES.contains(&&*function_of(record)) {
            continue;
        }

        let arguments = [Field::Value, Field::Input, Field::New].map(|field| record.get(field));
        for argument in arguments.into_iter().flatten() {
            let parts = argument.as_array().map_or(std::slice::from_ref(argument), Vec::as_slice);
            let texts = parts.iter().filter_map(Value::as_str);
            words.extend(texts.filter(|text| Status::of_word(text).is_some()).map(str::to_owned));
        }
    }
    words
}

fn function_of(record: &Record) -> String {
    function(record.get(Field::Function).and_then(Value::as_str).unwrap_or_default())
}

/// Returns the name that the workloads have for a function.
fn function(name: &str) -> String {
    let word = folded(name);
    match &*word {
        "set" | "store" => "write".to_owned(),
        "load" => "read".to_owned(),
        "del" => "delete".to_owned(),
        "compareandset" | "compareandswap" => "cas".to_owned(),
        _ => assemble::normalized_function(name.trim().trim_start_matches(':').to_lowercase()),
    }
}

struct Interpreter {
    has_model: bool,
    has_appends: bool,
    writes_return_revisions: bool,
    stored_words: BTreeSet<String>,
    unclear_errors: u64,
    /// How many answers of queries, or for a user's model, were taken for unknown outcomes.
    unclear_answers: u64,
}

impl Interpreter {
    fn call(&mut self, mut record: Record, (start, end): Interval) -> Result<Call, String> {
        let f = self.function(&mut record)?;
        let mut label =
            |field| record.take(field).filter(|it| !it.is_null()).map(|it| key_text(&it));
        let client = label(Field::Client);
        let key = label(Field::Key);

        let (mut status, error) = status(&mut record)?;
        let mut output = record.take(Field::Output);
        // Any text may be an answer for a user's model, so only the record can tell.
        let is_answer = self.has_model && status == Some(Status::Ok);
        if !is_answer && let Some(word) = self.status_in(output.as_ref(), &f) {
            // A query may really have found the word, which would be a value that nobody wrote.
            let may_be_data = word == Status::Unknown && (self.has_model || QUERIES.contains(&&*f));
            if may_be_data && matches!(status, None | Some(Status::Ok)) && end.is_some() {
                self.unclear_answers += 1;
            }
            // If the fields disagree, the later variant of `Status` decides.
            status = status.max(Some(word));
            output = None;
        }
        let (input, output) = self.values(&mut record, &f, output)?;

        let line = record.line;
        let kind = Kind::Info;
        let answer = Value::Null;
        let mut call =
            Call { line, client, process: 0, f, key, input, start, end, kind, answer, error };
        match (status, &*call.f) {
            // The call starts out as `Info`, so the arms that leave its kind alone mean an unknown outcome.
            _ if end.is_none() => {}
            (None | Some(Status::Ok), _) => self.succeed(&mut call, &record, status, output)?,
            (Some(Status::NotFound), "read" | "dequeue") => {
                call.kind = Kind::Ok;
                call.error = None;
            }
            (Some(Status::Mismatch), "cas") => mismatch(&mut call),
            (Some(Status::Fail), _) => call.kind = Kind::Fail,
            (Some(Status::Unknown), _) => {}
            (Some(Status::Error | Status::NotFound | Status::Mismatch), _) => {
                self.unclear_errors += 1;
            }
        }

        normalize_numbers(&mut call.input);
        normalize_numbers(&mut call.answer);
        Ok(call)
    }

    fn function(&self, record: &mut Record) -> Result<String, String> {
        match record.take(Field::Function) {
            Some(Value::String(name)) if self.has_model => Ok(assemble::normalized_function(name)),
            Some(Value::String(name)) if name.parse::<u64>().is_err() => Ok(function(&name)),
            None | Some(Value::Null) => {
                Err("an operation needs its function, in a field `f`, `op` or `operation`".into())
            }
            Some(other) => Err(format!(
                "the function is {}, and programs number their functions differently; write its \
                 name, such as `read`, `write` or `cas`",
                shortened(&value_text(&other))
            )),
        }
    }

    /// Returns the outcome if an output is a word such as `timeout`, and not an answer.
    fn status_in(&self, output: Option<&Value>, f: &str) -> Option<Status> {
        let text = output?.as_str()?;
        let status = Status::of_word(text)?;

        // Appends join their words. The stored word must be what makes the text look like an outcome.
        let is_part = |word: &String| text.contains(word) && Status::of_word(word) == Some(status);
        let is_stored = self.stored_words.contains(text)
            || (self.has_appends && self.stored_words.iter().any(is_part));

        let is_data = match f {
            _ if self.has_model => is_stored || status != Status::Unknown,
            "cas" => false,
            _ => is_stored && !UPDATES.contains(&f),
        };
        (!is_data).then_some(status)
    }

    /// Returns the argument, and the output if the record has one.
    fn values(
        &self,
        record: &mut Record,
        f: &str,
        output: Option<Value>,
    ) -> Result<(Value, Option<Value>), String> {
        let value = record.take(Field::Value);
        let (input, output) = match (record.take(Field::Input), value) {
            (Some(_), Some(_)) if output.is_some() => {
                return Err("there are an input, a value and an output; remove one".to_owned());
            }
            // Beside an input, the value is the answer.
            (Some(input), value) => (Some(input), output.or(value)),
            (None, value) if output.is_none() && QUERIES.contains(&f) => (None, value),
            (None, value) if output.is_none() && f == "txn" => (value.clone(), value),
            (None, value) => (value, output),
        };

        let input = match (f, input) {
            ("cas", input) => cas_pair(record, input)?,
            ("txn", Some(steps)) => without_answers(steps),
            (_, input) if self.has_model => input.unwrap_or_default(),
            ("read", Some(input)) if input == assemble::FINAL || input.is_object() => input,
            (_, Some(input)) if QUERIES.contains(&f) => {
                // A query may have an argument only if that is Go's zero value, or repeats the answer.
                if !is_zero(&input) && output.as_ref() != Some(&input) {
                    return Err(format!(
                        "this {f} has the argument {}; put its key in `key`, and its answer in `result`",
                        shortened(&value_text(&input))
                    ));
                }
                Value::Null
            }
            ("delete", Some(input)) if is_zero(&input) => Value::Null,
            ("write", input) => {
                let new = record.take(Field::New);
                let written = input.filter(|input| !input.is_null() || new.is_none()).or(new);
                written.ok_or("a write needs what it wrote, in a field `value` or `input`")?
            }
            (_, input) => input.unwrap_or_default(),
        };
        Ok((input, output))
    }

    /// Completes an operation that ended without an error: sets its outcome and its answer.
    ///
    /// Fails if the record leaves either in doubt, because a wrong guess could change the verdict.
    /// With a user's model, the model decides what an output or a false flag means.
    fn succeed(
        &self,
        call: &mut Call,
        record: &Record,
        status: Option<Status>,
        output: Option<Value>,
    ) -> Result<(), String> {
        let swapped = flag(record, Field::Swapped)?;
        let found = flag(record, Field::Found)?;
        let is_declared_ok = status == Some(Status::Ok) || swapped == Some(true);
        // Outside a cas, Go's `Ok: false` may be an unused field, a missing key or an error.
        let is_false_unexplained = swapped == Some(false) && found.is_none() && status.is_none();

        call.kind = Kind::Ok;
        call.answer = match (&*call.f, output) {
            // The outcome says whether a cas swapped, so its answer only repeats the argument.
            ("cas", output) if !self.has_model => {
                if !has_swapped(swapped, output, status, &call.input)? {
                    mismatch(call);
                }
                call.input.clone()
            }
            // Nothing was found, so any output is only a placeholder, such as Go's zero value.
            ("read" | "dequeue", _) if found == Some(false) => Value::Null,
            (f, _) if is_false_unexplained && !self.has_model => return Err(unclear_flag(f)),
            (f, None) if QUERIES.contains(&f) => {
                return Err(format!(
                    "this {f} needs its answer, in a field `result` or `output` (null if there was none)"
                ));
            }
            // The model gets the output unchanged, or the flag if there is no output.
            (_, output) if self.has_model => {
                output.or(swapped.map(Value::Bool)).unwrap_or_default()
            }
            (_, Some(output)) if self.is_update(call, &output) => {
                // No status or flag says that the update happened, so the output may be an error.
                if !is_declared_ok {
                    expect_acknowledgement(call, &output)?;
                }
                // An echo of the argument is kept. Any other output only acknowledges the update.
                if output == call.input { output } else { Value::Null }
            }
            (_, output) => output.unwrap_or_default(),
        };
        Ok(())
    }

    /// Returns whether the output of an operation can say no more than that the operation happened.
    fn is_update(&self, call: &Call, output: &Value) -> bool {
        let is_revision = self.writes_return_revisions && call.f == "write" && output.is_number();
        // A write under a lock returns whether its token was accepted.
        let is_fenced = call.input.get("token").is_some() && output.is_boolean();
        let is_transaction = raw::is_transaction(&call.input) && raw::is_transaction(output);
        UPDATES.contains(&&*call.f) && !is_revision && !is_fenced && !is_transaction
    }
}

/// Fails unless the output of an update says that it happened. Any other output may be an error.
fn expect_acknowledgement(call: &Call, output: &Value) -> Result<(), String> {
    let is_empty = is_zero(output) || *output == json!({}) || *output == json!([]);
    let body_type = output.get("type").unwrap_or(output);
    let function_of_body = body_type.as_str().and_then(|name| name.strip_suffix("_ok"));
    // `not_ok` names no function.
    let is_ok_body = function_of_body.is_some_and(|name| function(name) == call.f);

    if is_empty || is_ok_body || *output == true || *output == call.input {
        Ok(())
    } else if *output == false {
        Err(unclear_flag(&call.f))
    } else {
        let problem = not_an_outcome(&key_text(output));
        Err(format!("{problem}, as the `status` or the result of this {}", call.f))
    }
}

fn not_an_outcome(text: &str) -> String {
    format!(
        "`{}` is not an outcome; write `ok`, `fail` if the operation certainly had no effect, or \
         `info` if it may have had one",
        shortened(text)
    )
}

fn unclear_flag(f: &str) -> String {
    format!(
        "this {f} returned false, which can mean several things; give it the `status` ok, fail, \
         timeout or not_found"
    )
}

fn mismatch(call: &mut Call) {
    call.kind = Kind::Fail;
    call.error = Some(MISMATCH.to_owned());
}

/// Returns whether a value is what Go puts into a field that is not used.
fn is_zero(value: &Value) -> bool {
    value.is_null() || *value == "" || *value == 0
}

fn flag(record: &Record, field: Field) -> Result<Option<bool>, String> {
    match record.get(field) {
        None | Some(Value::Null) => Ok(None),
        Some(value) => truth(value).map(Some).ok_or_else(|| {
            format!(
                "expected true or false, and found {}; if this field says nothing of the outcome, rename it",
                shortened(&value_text(value))
            )
        }),
    }
}

fn truth(value: &Value) -> Option<bool> {
    match &*folded(&key_text(value)) {
        "true" | "yes" | "t" => Some(true),
        "false" | "no" | "f" => Some(false),
        _ => value.as_u64().filter(|number| *number <= 1).map(|number| number == 1),
    }
}

/// Returns what the fields for the outcome say, and the text of the error.
fn status(record: &mut Record) -> Result<(Option<Status>, Option<String>), String> {
    let mut status = None;
    for field in [Field::Type, Field::Outcome] {
        let Some(value) = record.take(field).filter(|it| !it.is_null() && *it != "") else {
            continue;
        };
        // A number may be an exit code or a truth value, which are opposites.
        let by_truth = if value.is_number() { None } else { truth(&value) };
        let by_truth = by_truth.map(|is_ok| if is_ok { Status::Ok } else { Status::Error });
        let text = key_text(&value);
        let found = Status::of_word(&text).or(by_truth).ok_or_else(|| not_an_outcome(&text))?;
        status = status.max(Some(found));
    }

    let is_error = |error: &Value| !is_zero(error) && *error != false;
    let error = record.take(Field::Error).filter(is_error).map(|error| key_text(&error));
    let error = error.filter(|error| !matches!(&**error, "<nil>" | "nil" | "None" | "-"));
    let by_error = error.as_deref().map(|error| Status::of_word(error).unwrap_or(Status::Error));
    // The text of an error does not promise that the operation had no effect.
    status = status.max(by_error.map(|it| if it == Status::Fail { Status::Error } else { it }));

    if flag(record, Field::TimedOut)? == Some(true) {
        status = Some(Status::Unknown);
    }
    Ok((status, error.filter(|_| by_error != Some(Status::Ok))))
}

/// Returns the `[from, to]` of a compare-and-set.
fn cas_pair(record: &mut Record, input: Option<Value>) -> Result<Value, String> {
    let part = |input: &Value, field| {
        let is_wanted = |name: &str| Title::parse(name).is_some_and(|title| title.field == field);
        Some(input.as_object()?.iter().find(|(name, _)| is_wanted(name))?.1.clone())
    };

    let pair = match (record.take(Field::Expected), record.take(Field::New), input) {
        (Some(from), Some(to), _) | (Some(from), None, Some(to)) | (None, Some(to), Some(from)) => {
            Some(json!([from, to]))
        }
        (None, None, Some(Value::Array(pair))) if pair.len() == 2 => Some(pair.into()),
        (None, None, Some(input)) => {
            let parts = part(&input, Field::Expected).zip(part(&input, Field::New));
            parts.map(|(from, to)| json!([from, to]))
        }
        _ => None,
    };
    pair.ok_or_else(|| {
        "a cas needs two values: [from, to] as its value, or the fields `expected` and `new`".into()
    })
}

/// Returns whether a compare-and-set that ended without an error took effect.
fn has_swapped(
    swapped: Option<bool>,
    output: Option<Value>,
    status: Option<Status>,
    pair: &Value,
) -> Result<bool, String> {
    match (swapped, output.unwrap_or_default()) {
        (Some(swapped), Value::Bool(result)) if swapped != result => Err(format!(
            "this cas has `ok` or `swapped` {swapped}, and the result {result}; keep only the field \
             that says whether it swapped"
        )),
        (Some(swapped), _) | (None, Value::Bool(swapped)) => Ok(swapped),
        (None, output) if status.is_some() && (output.is_null() || output == *pair) => Ok(true),
        _ => {
            Err("this cas does not say whether it swapped; give it the result true or false".into())
        }
    }
}

/// Returns a transaction as it was invoked, before its reads had values.
fn without_answers(mut transaction: Value) -> Value {
    if raw::is_transaction(&transaction) {
        let steps = transaction.as_array_mut().into_iter().flatten();
        let reads = steps.filter(|step| step[0] == "r" || step[0] == "read");
        reads.filter_map(|read| read.get_mut(2)).for_each(|answer| *answer = Value::Null);
    }
    transaction
}
