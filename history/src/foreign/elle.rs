//! Reads the JSON of elle-cli: Jepsen's maps as JSON objects, in one array or one per line.
//!
//! JSON parsers usually keep the last of two duplicate fields. This reader refuses duplicates,
//! because an answer could be lost. Numbers keep all their digits (see `exact`).

use super::raw::{RawEvent, RecordedEvents};
use super::text::{SyntaxError, Text};
use crate::jsonl::parse::describe;
use crate::{HistoryError, LONGEST_LINE_BYTES, exact};
use serde::de::{Deserialize, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};
use std::fmt;

/// Returns all operations in the order in which they were written.
pub(super) fn read(text: &Text<'_>) -> Result<RecordedEvents, HistoryError> {
    objects(text, &mut RawEvent::from_map).map(|events| RecordedEvents { events, left_out: false })
}

/// Converts an object, given its line. An error refuses that line.
type Convert<'a, T> = &'a mut dyn FnMut(Map<String, Value>, u64) -> Result<T, String>;

/// Reads objects that follow each other, or that are the items of one array.
pub(super) fn objects<T>(text: &Text<'_>, convert: Convert<'_, T>) -> Result<Vec<T>, HistoryError> {
    let input = text.as_str();
    let mut events = Vec::new();
    let mut at = skip_blanks(input, 0);
    if input[at..].starts_with('[') {
        return array_items(text, at + 1, convert);
    }
    while at < input.len() {
        let (event, next) = operation(text, at, convert)?;
        events.push(event);
        at = next;
    }
    Ok(events)
}

/// Reads the operations of an array, which must end the input. `start` is the offset after its `[`.
fn array_items<T>(
    text: &Text<'_>,
    start: usize,
    convert: Convert<'_, T>,
) -> Result<Vec<T>, HistoryError> {
    let input = text.as_str();
    let mut events = Vec::new();
    let mut at = skip_blanks(input, start);
    if input[at..].starts_with(']') {
        return expect_end(text, at + 1).map(|()| events);
    }
    while at < input.len() {
        let (event, next) = operation(text, at, convert)?;
        events.push(event);
        match input.as_bytes().get(next) {
            Some(b',') => at = skip_blanks(input, next + 1),
            Some(b']') => return expect_end(text, next + 1).map(|()| events),
            _ => return Err(text.refuse(SyntaxError::new(next, "expected `,` or `]`"))),
        }
    }
    Err(text.refuse(SyntaxError::new(at, "the input ends within its array")))
}

/// Returns the operation that starts at `at`, and the offset of the first text after it.
fn operation<T>(
    text: &Text<'_>,
    at: usize,
    convert: Convert<'_, T>,
) -> Result<(T, usize), HistoryError> {
    text.proceed(at)?;
    let (map, end) = object(text, at)?;
    let event = convert(map, text.line(at))
        .map_err(|problem| text.refuse(SyntaxError::new(at, problem)))?;
    Ok((event, skip_blanks(text.as_str(), end)))
}

/// Returns the offset of the first non-whitespace byte at or after `at`.
fn skip_blanks(input: &str, at: usize) -> usize {
    let blank = |byte: &u8| matches!(byte, b' ' | b'\t' | b'\n' | b'\r');
    at + input.as_bytes()[at..].iter().take_while(|byte| blank(byte)).count()
}

fn expect_end(text: &Text<'_>, at: usize) -> Result<(), HistoryError> {
    let at = skip_blanks(text.as_str(), at);
    match at == text.as_str().len() {
        true => Ok(()),
        false => {
            Err(text.refuse(SyntaxError::new(at, "unexpected text after the array of operations")))
        }
    }
}

/// Returns the object that starts at `at`, and the offset after its end.
fn object(text: &Text<'_>, at: usize) -> Result<(Map<String, Value>, usize), HistoryError> {
    // Find the end of the object first, so that only the numbers of this object are examined.
    let object = object_text(text, at)?;
    let wrapped = exact::wrap_inexact_numbers(object);
    let StrictValue(mut value) = serde_json::from_str(wrapped.as_deref().unwrap_or(object))
        .map_err(|error| text.refuse(json_error(at, object, &error)))?;
    if wrapped.is_some() {
        exact::unwrap_numbers(&mut value);
    }
    match value {
        Value::Object(map) => Ok((map, at + object.len())),
        _ => Err(text.refuse(SyntaxError::new(at, "expected an operation, an object"))),
    }
}

/// Returns the text of the object that starts at `at`. Fails if it is malformed or too long.
fn object_text<'a>(text: &'a Text<'_>, at: usize) -> Result<&'a str, HistoryError> {
    let rest = &text.as_str()[at..];
    let refuse = |at, problem: &str| text.refuse(SyntaxError::new(at, problem));
    if !rest.starts_with('{') {
        return Err(refuse(at, "expected an operation, an object such as {\"process\":0,…}"));
    }
    let mut skipper = serde_json::Deserializer::from_str(rest).into_iter::<IgnoredAny>();
    match skipper.next() {
        Some(Ok(_)) => {}
        Some(Err(error)) => return Err(text.refuse(json_error(at, rest, &error))),
        None => return Err(refuse(at, "expected an operation, an object")),
    }
    let length = skipper.byte_offset();
    if length as u64 > LONGEST_LINE_BYTES {
        return Err(refuse(
            at,
            &format!("the operation is longer than {} MiB", LONGEST_LINE_BYTES >> 20),
        ));
    }
    Ok(&rest[..length])
}

/// Converts a serde error to a syntax error. `text` is the parsed text, and `at` is its offset in
/// the input.
pub(super) fn json_error(at: usize, text: &str, error: &serde_json::Error) -> SyntaxError {
    let lines = text.split_inclusive('\n').take(error.line().saturating_sub(1));
    let place = lines.map(str::len).sum::<usize>() + error.column().saturating_sub(1);
    SyntaxError::new(at + place.min(text.len()), describe(error))
}

/// A JSON value that fails to deserialize if an object has duplicate fields.
struct StrictValue(Value);

impl<'de> Deserialize<'de> for StrictValue {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(UniqueVisitor).map(Self)
    }
}

struct UniqueVisitor;

impl<'de> Visitor<'de> for UniqueVisitor {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_f64<E>(self, value: f64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_str<E>(self, value: &str) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        let mut array = Vec::new();
        while let Some(StrictValue(item)) = items.next_element()? {
            array.push(item);
        }
        Ok(Value::Array(array))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<Value, A::Error> {
        let mut object = Map::new();
        while let Some(name) = fields.next_key::<String>()? {
            if object.contains_key(&name) {
                return Err(A::Error::custom(format_args!("the field `{name}` appears twice")));
            }
            let StrictValue(value) = fields.next_value()?;
            object.insert(name, value);
        }
        Ok(Value::Object(object))
    }
}
