//! Works out what one record says by itself: its function, argument, outcome and answer.

use super::record::{Extras, Memo, Record, Titles};
use super::timing::Interval;
use crate::foreign::fields::{Field, folded, join_key};
use crate::foreign::scalar::shortened;
use crate::foreign::status::{self, Status, flag, is_lookup, is_query, is_zero};
use crate::foreign::{ForeignOptions, MISMATCH, assemble, raw};
use crate::name::{NameInterner, with_key_text};
use crate::{Name, Nanos, Operation, Outcome, Process, key_text, normalize_numbers, value_text};
use serde_json::{Value, json};
use smol_str::SmolStr;

pub(super) const UNCLEAR_CAS: &str = "this cas does not say whether it swapped; give it the result true or false, or \
    name its flag with `--field swapped=NAME`";

/// Returns whether the answer of a function says no more than that it happened.
pub(super) fn is_update(f: &str) -> bool {
    matches!(
        f,
        "write" | "delete" | "append" | "add" | "remove" | "enqueue" | "broadcast" | "transfer"
    )
}

/// Returns an outcome that is `fail`. Its index and its time are set later.
pub(super) fn failure(error: Option<Name>) -> Outcome {
    Outcome::Fail { index: 0, time: Nanos(0), error }
}

/// Like [`failure`], for `info`.
pub(super) fn unknown(error: Option<Name>) -> Outcome {
    Outcome::Info { index: Some(0), time: Some(Nanos(0)), error }
}

/// One operation. Its process, its indexes and its times are set when all records are known.
pub(super) struct Call {
    pub(super) operation: Operation,
    pub(super) client: Option<SmolStr>,
    pub(super) interval: Interval,
    pub(super) notes: Notes,
    pub(super) extras: Option<Box<Extras>>,
}

/// What a record says beyond its operation.
#[derive(Clone, Copy, Default)]
pub(super) struct Notes {
    /// The truth value that says whether the operation succeeded, or whether a compare-and-set swapped.
    pub(super) success: Option<bool>,
    /// Whether a compare-and-set ended without an error, and has no such truth value.
    pub(super) omits_swapped: bool,
    /// Whether a query has no field for its answer.
    pub(super) lacks_answer: bool,
    /// Whether a status or a flag says that the operation happened.
    pub(super) is_declared_ok: bool,
    /// Whether the answer is from a field that holds nothing but answers.
    pub(super) has_output: bool,
    /// Whether that field was an envelope, although the function is beside it.
    pub(super) has_envelope: bool,
    /// Whether a read has neither a value nor the flag `found`.
    pub(super) omits_value: bool,
    /// The outcome that the answer names, unless the word was written as a value.
    pub(super) word: Option<Status>,
    /// The flags `found` and `ok` of the answer.
    pub(super) flags: [Option<bool>; 2],
}

/// Converts the records of one block.
pub(super) struct Interpreter<'a> {
    options: &'a ForeignOptions,
    pub(super) titles: Titles<'a>,
    functions: Memo<Name>,
    names: &'a mut NameInterner,
}

impl<'a> Interpreter<'a> {
    pub(super) fn new(options: &'a ForeignOptions, names: &'a mut NameInterner) -> Self {
        Self { options, titles: Titles::new(&options.fields), functions: Memo::new(), names }
    }

    /// Converts a record, and leaves it empty.
    #[inline(always)]
    pub(super) fn call(&mut self, record: &mut Record) -> Result<Call, String> {
        let mut notes = Notes::default();
        let f = self.function(record, &mut notes)?;
        let interval = Interval::of(record)?;
        let client = record.get(Field::Client).filter(|cell| !cell.is_null());
        let client = client.map(|it| with_key_text(it, |text| SmolStr::new(text)));
        let key =
            join_key(&mut record.key).map(|it| with_key_text(&it, |text| self.names.intern(text)));

        let (mut status, error) = stated_status(record, &f, self.options, &mut notes)?;
        let output = self.output(record, &f, &mut status, &mut notes);
        let (mut input, output) = self.values(record, &f, output)?;
        normalize_numbers(&mut input);
        let needs_element =
            !self.options.has_model() && matches!(&*f, "add" | "remove" | "contains");
        if needs_element && key.is_some() && input.is_null() {
            return Err(format!(
                "this {f} has a key and no `value`; if the key is the element, pass `--field value=key`"
            ));
        }

        let (index, time) = (0, Nanos(0));
        let error = error.map(|error| self.names.intern(&error));
        let outcome = match (status, &*f) {
            _ if interval.end.is_none() => Outcome::Info { index: None, time: None, error: None },
            (Some(Status::Mismatch), "cas") => failure(Some(self.names.intern(MISMATCH))),
            (None | Some(Status::Ok), "cas") if !self.options.has_model() => {
                notes.success = has_swapped(flag(record.take(Field::Swapped))?, output, &input)?;
                notes.omits_swapped = notes.success.is_none();
                notes.is_declared_ok = status.is_some();
                match notes.success {
                    Some(false) => failure(Some(self.names.intern(MISMATCH))),
                    _ => Outcome::Ok { index, time, value: input.clone() },
                }
            }
            (None | Some(Status::Ok), _) => {
                Outcome::Ok { index, time, value: self.answer(record, &f, output, &mut notes)? }
            }
            (Some(Status::NotFound), "read" | "dequeue") => {
                Outcome::Ok { index, time, value: Value::Null }
            }
            (Some(Status::Fail), _) => failure(error),
            (Some(_), _) => unknown(error),
        };

        let operation = Operation {
            index,
            process: Process::Client(0),
            f,
            key,
            input,
            node: None,
            invoked: time,
            start: 0,
            end: None,
            outcome,
            unusual: None,
        };
        record.clear();
        Ok(Call { operation, client, interval, notes, extras: record.extras.take() })
    }

    /// Returns the function, and takes the envelopes apart as far as the function allows.
    fn function(&mut self, record: &mut Record, notes: &mut Notes) -> Result<Name, String> {
        let (function, is_nested) = record.take_function(&mut self.titles);
        let f = match function {
            Some(Value::String(name)) if self.options.has_model() => {
                self.names.intern(raw::usual_function(&name))
            }
            Some(Value::String(name)) if name.parse::<u64>().is_err() => {
                self.functions.get(&name, || usual_function(&name).into())
            }
            None | Some(Value::Null) => return Err(record.lacks("its function", "op")),
            Some(other) => {
                return Err(format!(
                    "the function is {}, and programs number their functions differently; write \
                     its name, such as `read`, `write` or `cas`",
                    shortened(&value_text(&other))
                ));
            }
        };

        let has_single_values = match &*f {
            "cas" => is_nested || !self.options.has_model(),
            "transfer" => false,
            f => !self.options.has_model() && (is_query(f) || is_update(f) || f == "contains"),
        };
        if has_single_values {
            notes.has_envelope = record.open_envelopes(&mut self.titles, is_nested)? && !is_nested;
        } else if is_nested {
            record.trim_envelopes(&mut self.titles)?;
        }
        Ok(f)
    }

    /// Takes the output, unless it is a word for the outcome. Such a word is added to `status`.
    #[inline(always)]
    fn output(
        &self,
        record: &mut Record,
        f: &str,
        status: &mut Option<Status>,
        notes: &mut Notes,
    ) -> Option<Value> {
        if let Some(answer) = record.take(Field::ReadOutput) {
            if !is_update(f) {
                notes.has_output = true;
                return Some(answer);
            }
            // The data of an update is dropped, but a word such as `timeout` is its outcome.
            *status = status.or_else(|| answer.as_str().and_then(Status::of_word));
        }
        let output = record.take(Field::Output)?;
        notes.has_output = true;
        let Some(word) = output.as_str().and_then(Status::of_word) else { return Some(output) };

        let value = record.get(Field::Value).or(record.get(Field::Input));
        let may_be_data = self.options.has_model() || is_query(f) && value.is_none_or(is_zero);
        let is_outcome = match *status {
            Some(Status::Ok) if may_be_data => false,
            Some(Status::Ok) => word == Status::Ok || word == Status::Mismatch && f == "cas",
            Some(_) => true,
            None => !may_be_data,
        };
        if is_outcome && (value != Some(&output) || word == Status::Unknown) {
            *status = Some(word).max(*status);
            return None;
        }
        let may_be_outcome = match self.options.has_model() {
            true => status.is_none() && word == Status::Unknown,
            false => may_be_data && (status.is_none() || word == Status::NotFound),
        };
        notes.word = may_be_outcome.then_some(word);
        Some(output)
    }

    /// Returns the argument, and the output if the record has one.
    #[inline(always)]
    fn values(
        &mut self,
        record: &mut Record,
        f: &str,
        output: Option<Value>,
    ) -> Result<(Value, Option<Value>), String> {
        let value = record.take(Field::Value);
        let (input, output) = match (record.take(Field::Input), value) {
            (Some(_), Some(_)) if output.is_some() => {
                return Err(
                    "there are an input, a value and an output; pass `--field ignore=NAME` for one"
                        .to_owned(),
                );
            }
            // Beside an input, the value is the answer.
            (Some(input), value) => (Some(input), output.or(value)),
            (None, value) if output.is_none() && is_query(f) => (None, value),
            (None, value) if output.is_none() && f == "txn" => (value.clone(), value),
            (None, value) => (value, output),
        };

        let input = match (f, input) {
            ("cas", input) => cas_pair(record, input, &mut self.titles)?,
            ("txn", Some(steps)) => raw::without_answers(steps),
            (_, input) if self.options.has_model() => input.unwrap_or_default(),
            ("read", Some(input)) if input == assemble::FINAL || input.is_object() => input,
            (_, Some(input)) if is_query(f) => {
                // A query may have an argument only if that is Go's zero value, or repeats the answer.
                if !is_zero(&input) && output.as_ref() != Some(&input) {
                    return Err(format!(
                        "this {f} has the argument {}; put its key in `key` and its answer in `result`, or name the fields with `--field`",
                        shortened(&value_text(&input))
                    ));
                }
                Value::Null
            }
            ("delete", Some(input)) if is_zero(&input) => Value::Null,
            ("write", input) => {
                let new = record.take(Field::New).filter(|new| !new.is_null() || input.is_none());
                let written = input.filter(|input| !input.is_null() || new.is_none()).or(new);
                written.ok_or_else(|| record.lacks("what it wrote", "value"))?
            }
            (_, input) => input.unwrap_or_default(),
        };
        let is_used = |field| record.get(field).is_some_and(|cell| !is_zero(cell));
        if is_used(Field::Expected) || is_used(Field::New) {
            return Err(format!(
                "this {f} has a field such as `from`, `to` or `expected`, which only a cas has; put \
                 its whole argument in `value`, or pass `--field ignore=NAME`"
            ));
        }
        Ok((input, output))
    }

    /// Returns the answer of an operation that ended without an error.
    #[inline(always)]
    fn answer(
        &self,
        record: &mut Record,
        f: &str,
        output: Option<Value>,
        notes: &mut Notes,
    ) -> Result<Value, String> {
        let found = flag(record.take(Field::Found))?;
        let swapped = flag(record.take(Field::Swapped))?;
        // Outside a cas, Go's `Ok: false` may be an unused field, a missing key or an error.
        let may_be_unused = notes.is_declared_ok && !notes.has_envelope;
        let is_false_unexplained = swapped == Some(false) && found.is_none() && !may_be_unused;
        notes.lacks_answer = is_query(f) && output.is_none() && found.is_none();
        notes.omits_value =
            notes.lacks_answer || record.omits_value && found.is_none() && is_query(f);
        notes.is_declared_ok |= swapped == Some(true);
        notes.flags = [found, swapped];

        let mut answer = match (f, output.filter(|it| !it.is_null() || is_query(f))) {
            // Nothing was found, so any output is only a placeholder, such as Go's zero value.
            ("read" | "dequeue", _) if found == Some(false) => Value::Null,
            _ if is_false_unexplained && !self.options.has_model() => return Err(unclear_flag(f)),
            ("read" | "dequeue", None | Some(Value::Null)) if found == Some(true) => {
                return Err(record.lacks("the value that it found", "result"));
            }
            (_, None) if self.options.has_model() || f == "contains" => found.or(swapped).into(),
            (_, output) => output.unwrap_or_default(),
        };
        normalize_numbers(&mut answer);
        Ok(answer)
    }
}

/// Returns the name that the workloads have for a function.
fn usual_function(name: &str) -> String {
    match &*folded(name) {
        "set" | "store" => "write".to_owned(),
        "load" => "read".to_owned(),
        "del" => "delete".to_owned(),
        "compareandset" | "compareandswap" => "cas".to_owned(),
        _ => raw::usual_function(&name.trim().trim_start_matches(':').to_lowercase()).to_owned(),
    }
}

pub(super) fn unclear_flag(f: &str) -> String {
    format!(
        "this {f} returned false, which can mean several things; give it the `status` fail, timeout \
         or not_found, or pass `--field found=NAME` if false means absent, or --model to check it"
    )
}

/// Returns what the fields for the outcome say, and the text of the error. Takes these fields out of `record`, and
/// updates `notes`.
fn stated_status(
    record: &mut Record,
    f: &str,
    options: &ForeignOptions,
    notes: &mut Notes,
) -> Result<(Option<Status>, Option<String>), String> {
    let fields = [Field::Type, Field::Outcome, Field::Error, Field::TimedOut];
    if fields.iter().all(|field| record.get(*field).is_none()) {
        return Ok((None, None));
    }
    let [kind, outcome, error, timed_out] = fields.map(|field| record.take(field));
    notes.success = outcome.as_ref().and_then(Value::as_bool);

    let cells = || [&kind, &outcome].into_iter().flatten();
    // A read without a field for errors may have the text of its error in the status.
    let is_error =
        |cell: &&Value| matches!(Status::of_cell(cell), Err(_) | Ok(Some(Status::Error)));
    let error = error.as_ref().and_then(status::error_text);
    let error = error.or_else(|| cells().filter(|_| is_lookup(f)).find(is_error).map(key_text));
    if is_lookup(f) && error.as_deref().is_some_and(|error| options.means_absent(error)) {
        return Ok((Some(Status::NotFound), None));
    }

    // If the fields disagree, the later variant of `Status` wins.
    let mut status = None;
    for cell in cells() {
        status = status.max(Status::of_cell(cell)?);
    }
    let by_error = error.as_deref().map(Status::of_error);
    let has_timed_out = flag(timed_out)? == Some(true);
    if status == Some(Status::Ok) && (has_timed_out || by_error == Some(Status::Error)) {
        return Err("the status is `ok`, and another field has an error or a timeout; pass \
                    `--field ignore=NAME` for the field that is not the outcome"
            .to_owned());
    }

    status = status.max(by_error).max(has_timed_out.then_some(Status::Unknown));
    notes.is_declared_ok = status == Some(Status::Ok);
    // A field for errors that says `ok` holds no error.
    Ok((status, error.filter(|_| by_error != Some(Status::Ok))))
}

/// Returns the `[from, to]` of a compare-and-set.
fn cas_pair(
    record: &mut Record,
    input: Option<Value>,
    titles: &mut Titles<'_>,
) -> Result<Value, String> {
    let mut part = |input: &Value, field| {
        let mut fields = input.as_object()?.iter();
        fields.find(|(name, _)| titles.field(name) == Some(field)).map(|(_, part)| part.clone())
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

/// Returns whether a compare-and-set that ended without an error took effect, or `None` if it does not say.
fn has_swapped(
    swapped: Option<bool>,
    output: Option<Value>,
    pair: &Value,
) -> Result<Option<bool>, String> {
    match (swapped, output.unwrap_or_default()) {
        (Some(swapped), Value::Bool(result)) if swapped != result => Err(format!(
            "this cas has `ok` or `swapped` {swapped}, and the result {result}; keep only the field \
             that says whether it swapped"
        )),
        (Some(swapped), _) | (None, Value::Bool(swapped)) => Ok(Some(swapped)),
        (None, output) if output.is_null() || output == *pair => Ok(None),
        _ => Err(UNCLEAR_CAS.to_owned()),
    }
}
