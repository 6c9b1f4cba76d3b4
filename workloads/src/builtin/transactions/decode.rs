//! Converts an operation of a history to a transaction with its accesses.
//!
//! A `txn` consists of micro-operations: `["append", key, element]` or `["w", key, value]`, and
//! `["r", key, null]` or just `["r", key]`. In the `ok` of the transaction, the reads contain what they returned.
//! Jepsen's long-fork test names its transactions `read` and `write` instead. On registers, a
//! `read` or `write` without micro-operations is a transaction on its key.

use crate::Datum;
use crate::decode::{Response, acknowledged, answer, datum, elements, unknown_function};
use crate::promise::shortened;
use checker::transactions::{DataType, Outcome};
use history::{Operation, key_text};
use serde_json::Value;
use std::borrow::Cow;

/// What a transaction did to a key.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Access {
    Write(Datum),
    /// The elements of a list, or at most one value of a register. `None` if the result is unknown.
    Read(Option<Vec<Datum>>),
}

/// A transaction.
#[derive(Debug)]
pub(super) struct Transaction<'a> {
    /// The accesses, each with its key.
    pub(super) accesses: Vec<(Cow<'a, str>, Access)>,
    pub(super) outcome: Outcome,
    /// Why the answer is impossible. If set, the outcome and the results of the reads are unknown.
    pub(super) impossible: Option<String>,
}

/// Returns the functions of a workload.
pub(super) fn functions(data_type: DataType) -> &'static [&'static str] {
    match data_type {
        DataType::List => &["txn"],
        DataType::Register => &["txn", "read", "write"],
    }
}

/// Converts an operation. The error says why the operation is not a transaction.
pub(super) fn transaction(
    data_type: DataType,
    operation: &Operation,
) -> Result<Transaction<'_>, String> {
    let f = operation.f.as_str();
    if !functions(data_type).contains(&f) {
        return Err(unknown_function(operation, functions(data_type)));
    }
    if f != "txn" && !is_list_of_micros(&operation.input) {
        return single(operation);
    }

    let Some(micros) = operation.input.as_array() else {
        let found = shortened(&operation.input);
        return Err(format!("the value of a txn must be a list of micro-operations, not {found}"));
    };
    let asked: Result<Vec<_>, String> = micros.iter().map(|step| micro(data_type, step)).collect();
    let asked = asked?;

    let (answers, impossible) = match answer(operation) {
        None | Some(Value::Null) => (None, None),
        Some(answer) => match answers(data_type, answer, &asked) {
            Ok(answers) => (Some(answers), None),
            Err(why) => {
                // A misfit that the recorder caused is an error. Any other is an impossible answer.
                check_spelling(answer, &asked)?;
                check_results(answer, micros)?;
                (None, Some(why))
            }
        },
    };

    let mut answers = answers.into_iter().flatten();
    let accesses = asked.into_iter().map(|micro| match micro {
        Micro::Write(key, value) => (key, Access::Write(value)),
        Micro::Read(key) => (key, Access::Read(answers.next())),
    });
    let accesses = accesses.collect();
    // An impossible answer does not show whether the transaction committed.
    let outcome = if impossible.is_some() { Outcome::Info } else { outcome(operation) };
    Ok(Transaction { accesses, outcome, impossible })
}

fn outcome(operation: &Operation) -> Outcome {
    match operation.outcome {
        history::Outcome::Ok { .. } => Outcome::Ok,
        history::Outcome::Fail { .. } => Outcome::Fail,
        history::Outcome::Info { .. } => Outcome::Info,
    }
}

/// A micro-operation as the client requested it.
#[derive(Debug, PartialEq, Eq)]
enum Micro<'a> {
    Write(Cow<'a, str>, Datum),
    Read(Cow<'a, str>),
}

/// Returns the name of the micro-operation that writes.
pub(super) fn write_function(data_type: DataType) -> &'static str {
    match data_type {
        DataType::List => "append",
        DataType::Register => "w",
    }
}

/// Returns the text of a key. The keys `1` and `"1"` have different texts.
fn key(name: &Value) -> Cow<'_, str> {
    match name {
        Value::String(name) if is_plain_name(name) => Cow::Borrowed(name),
        name => Cow::Owned(key_text(name)),
    }
}

/// Returns the name of a key in the whole history. The name includes the operation's outer key, if it has one, as with
/// `--independent`.
pub(super) fn full_key<'a>(outer: Option<&str>, key: &'a str) -> Cow<'a, str> {
    match outer.filter(|outer| *outer != key) {
        Some(outer) => Cow::Owned(format!("{outer}, {key}")),
        None => Cow::Borrowed(key),
    }
}

/// Converts the text of the number `4` to that of the string `"4"`, and vice versa.
pub(super) fn other_spelling(text: &str) -> String {
    match text.strip_prefix('"').and_then(|text| text.strip_suffix('"')) {
        Some(bare) => bare.to_owned(),
        None => format!("\"{text}\""),
    }
}

/// Refuses an answer that spells a key differently from the request. This is a bug in the recorder,
/// not in the system.
fn check_spelling(answer: &Value, asked: &[Micro<'_>]) -> Result<(), String> {
    for (answered, asked) in answer.as_array().into_iter().flatten().zip(asked) {
        let (Micro::Write(asked, _) | Micro::Read(asked)) = asked;
        let answered = key(&answered[1]);
        if answered == other_spelling(asked) {
            return Err(format!(
                "the key {asked} is written as {answered} in the completion; record each key in one way"
            ));
        }
    }
    Ok(())
}

/// Refuses an answer that repeats a short read such as `["r", key]`. The recorder has left out its result.
fn check_results(answer: &Value, asked: &[Value]) -> Result<(), String> {
    let is_short = |micro: &&Value| micro.get(2).is_none() && asked.contains(micro);
    let Some(read) = answer.as_array().into_iter().flatten().find(is_short) else { return Ok(()) };
    let read = shortened(read);
    Err(format!("the completion has {read} without a result; record what the read returned"))
}

/// Returns whether a string cannot be confused with the text of another value.
pub(super) fn is_plain_name(name: &str) -> bool {
    name.starts_with(|first: char| first.is_ascii_alphabetic())
        && !matches!(name, "true" | "false" | "null")
}

/// Parses a micro-operation, without the result of a read.
fn micro(data_type: DataType, value: &Value) -> Result<Micro<'_>, String> {
    let write = write_function(data_type);
    match value.as_array().map(Vec::as_slice) {
        Some([Value::String(f), name] | [Value::String(f), name, _]) if f == "r" => {
            Ok(Micro::Read(key(name)))
        }
        Some([Value::String(f), name, item]) if f == write => {
            let what = match data_type {
                DataType::List => "an element of a list",
                DataType::Register => "the value of a write",
            };
            Ok(Micro::Write(key(name), datum(item, what)?))
        }
        _ => Err(format!(
            "a micro-operation is [\"r\", key, null] or [\"{write}\", key, value], not {}",
            shortened(value)
        )),
    }
}

/// Returns what each read of a transaction returned. The error says why the answer does not fit the transaction.
fn answers(
    data_type: DataType,
    answer: &Value,
    asked: &[Micro<'_>],
) -> Result<Vec<Vec<Datum>>, String> {
    let Some(answers) = answer.as_array() else {
        return Err("is not a list of micro-operations".to_owned());
    };
    if answers.len() != asked.len() {
        return Err(format!("answers {} micro-operations, not {}", answers.len(), asked.len()));
    }

    let mut reads = Vec::new();
    for (number, (answered, asked)) in (1..).zip(answers.iter().zip(asked)) {
        // An answered micro-operation is `[function, key, value]`.
        let repeats_request = micro(data_type, answered).is_ok_and(|parsed| parsed == *asked);
        let has_value = answered.get(2).is_some();
        if !repeats_request || !has_value {
            let answered = shortened(answered);
            return Err(format!("answers {answered}, which is not its micro-operation {number}"));
        }

        if let Micro::Read(_) = asked {
            let value = &answered[2];
            reads.push(match data_type {
                // Some systems answer null for a list that was never appended to.
                DataType::List => elements(value)
                    .map_err(|why| format!("reads {}, which {why}", shortened(value)))?,
                DataType::Register => Datum::from_json(value).into_iter().collect(),
            });
        }
    }
    Ok(reads)
}

/// Returns whether a value is a list of lists, as the micro-operations of a transaction are.
pub(super) fn is_list_of_micros(value: &Value) -> bool {
    value.as_array().is_some_and(|items| !items.is_empty() && items.iter().all(Value::is_array))
}

/// Converts a read or write of one register to a transaction with one access.
///
/// An answer is *impossible* if no correct system gives it, such as an `ok` with 4 for a write of 3. That is a
/// violation, not a decoding error, and the outcome of the write counts as unknown.
fn single(operation: &Operation) -> Result<Transaction<'_>, String> {
    let key = Cow::Borrowed(operation.key.as_deref().unwrap_or_default());
    let mut impossible = None;
    let access = if operation.f == "read" {
        let read = answer(operation).map(|value| Datum::from_json(value).into_iter().collect());
        Access::Read(read)
    } else {
        // An `ok` must hold the written value, null or an acknowledgement. A write has no result, hence `()`.
        if let Response::Impossible(why) = acknowledged(operation, ())? {
            impossible = Some(why);
        }
        Access::Write(datum(&operation.input, "the value of a write")?)
    };
    let outcome = if impossible.is_some() { Outcome::Info } else { outcome(operation) };
    Ok(Transaction { accesses: vec![(key, access)], outcome, impossible })
}

/// How many elements to show at each end of a long list.
const SHOWN: usize = 3;

/// Describes a transaction with its answer, such as `append 3 to key x, read key y → [1, 2]`.
pub(super) fn describe(data_type: DataType, operation: &Operation) -> String {
    match transaction(data_type, operation) {
        Ok(Transaction { accesses, impossible: None, .. }) => text(data_type, &accesses),
        Ok(Transaction { accesses, .. }) => {
            let answer = answer(operation).unwrap_or(&Value::Null);
            format!("{} → {}", text(data_type, &accesses), shortened(answer))
        }
        Err(_) => format!("{} {}", operation.f, shortened(&operation.input)),
    }
}

/// Describes some accesses.
pub(super) fn text(data_type: DataType, accesses: &[(Cow<'_, str>, Access)]) -> String {
    let steps = accesses.iter().map(|(key, access)| step(data_type, key, access, &listed));
    steps.collect::<Vec<_>>().join(", ")
}

/// Describes one access. `listed` formats the elements of a list.
pub(super) fn step(
    data_type: DataType,
    key: &str,
    access: &Access,
    listed: &dyn Fn(&[Datum]) -> String,
) -> String {
    let key = key_words(key);
    match (access, data_type) {
        (Access::Write(value), DataType::List) => format!("append {value} to {key}"),
        (Access::Write(value), DataType::Register) => format!("write {value} to {key}"),
        (Access::Read(None), _) => format!("read {key}"),
        (Access::Read(Some(items)), DataType::List) => format!("read {key} → [{}]", listed(items)),
        (Access::Read(Some(items)), DataType::Register) => {
            format!("read {key} → {}", items.first().map_or("null".to_owned(), Datum::to_string))
        }
    }
}

/// Names a key in a sentence, so that it cannot be taken for a value. A history of one register has no keys.
pub(super) fn key_words(key: &str) -> String {
    if key.is_empty() { "the register".to_owned() } else { format!("key {key}") }
}

/// Joins the elements of a list, and leaves out the middle of a long one.
fn listed(items: &[Datum]) -> String {
    let texts = |items: &[Datum]| items.iter().map(Datum::to_string).collect::<Vec<_>>().join(", ");
    match items.len().saturating_sub(2 * SHOWN) {
        0 | 1 => texts(items),
        hidden => {
            let first = &items[..SHOWN];
            let last = &items[items.len() - SHOWN..];
            format!("{}, … {hidden} more …, {}", texts(first), texts(last))
        }
    }
}
