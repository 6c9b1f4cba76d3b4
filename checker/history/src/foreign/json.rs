//! Finds the operations in JSON: objects that follow each other, or the items of arrays. An array may be one field of
//! an object that describes the run.
//!
//! serde parses each operation into its fields, and leaves their values as text. Duplicate fields are refused, because
//! an answer could be lost. Numbers keep all their digits (see `exact`).

use super::fields::{Field, FieldName, Title, folded};
use super::format::{SEARCHED_MARKS, is_mark, of_object};
use super::intervals::are_of_record;
use super::source::{Block, Progress};
use super::text::SyntaxError;
use crate::jsonl::parse::describe;
use crate::parse_value;
use serde::de::{Deserialize, Deserializer, IgnoredAny, MapAccess, Visitor};
use serde_json::Value;
use serde_json::value::RawValue;
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;

/// The fields of an object, each with the text of its value.
pub(super) struct Object<'a>(pub(super) Vec<(Cow<'a, str>, &'a str)>);

/// Where the parser is in a file.
#[derive(Clone, Default, PartialEq)]
pub(super) struct Position {
    next: Next,
    /// Whether the open array is a field of an object.
    is_enclosed: bool,
    /// The other fields of such objects.
    pub(super) skipped: BTreeSet<String>,
}

impl Position {
    /// Notes the other fields of an object around an array. Fails if one says something about all its operations.
    fn skip(&mut self, names: Vec<String>, fields: &[FieldName]) -> Result<(), String> {
        for name in names {
            let field = Title::parse(fields, &name).map(|title| title.field);
            if matches!(field, Some(Field::Client | Field::Function | Field::Key))
                || folded(&name).starts_with("initial")
            {
                return Err(format!(
                    "`{name}` beside an array of operations is not read; give it to each operation, \
                     or pass --initial for an initial value, and then pass `--field ignore={name}`"
                ));
            }
            self.skipped.insert(name);
        }
        Ok(())
    }
}

/// What may come next.
#[derive(Clone, Copy, Default, PartialEq)]
enum Next {
    /// An array, an object around an array, or an operation.
    #[default]
    Anything,
    /// Another operation outside of arrays.
    Operation,
    FirstItem,
    Item,
    Comma,
    /// The fields of the enclosing object that follow its array.
    LaterFields,
}

/// Parses the operations of a block. An error of `convert` refuses the operation.
pub(super) fn parse<'a, T>(
    block: &'a Block,
    progress: &mut Progress<Position, T>,
    fields: &[FieldName],
    mut convert: impl FnMut(Object<'a>) -> Result<T, String>,
) -> Result<(), SyntaxError> {
    let text = &*block.text;
    let Progress { at, state, items } = progress;
    loop {
        *at = skip_blanks(text, *at);
        let Some(byte) = text.as_bytes().get(*at) else {
            return match state.next {
                Next::Anything | Next::Operation => Ok(()),
                _ => Err(SyntaxError::cut(*at, "the input ends within its array")),
            };
        };

        (*at, state.next) = match (state.next, byte) {
            (Next::Anything | Next::Operation, b'[') => (*at + 1, Next::FirstItem),
            (Next::Anything, b'{') => match find_array(text, *at, fields)? {
                (array, Some(skipped)) => {
                    state.is_enclosed = true;
                    state.skip(skipped, fields).map_err(|why| SyntaxError::new(*at, why))?;
                    (array + 1, Next::FirstItem)
                }
                (_, None) => (*at, Next::Operation),
            },
            (Next::FirstItem | Next::Comma, b']') if state.is_enclosed => {
                (*at + 1, Next::LaterFields)
            }
            (Next::FirstItem | Next::Comma, b']') => (*at + 1, Next::Anything),
            (Next::Comma, b',') => (*at + 1, Next::Item),
            (Next::Comma, _) => return Err(SyntaxError::new(*at, "expected `,` or `]`")),
            (Next::LaterFields, _) => {
                let mut skipped = Vec::new();
                let end = skip_fields(text, *at, fields, &mut skipped)?;
                if text.as_bytes()[end] == b'[' {
                    let problem = "this is a second array of operations; join the two, or name one \
                                   with `--field ignore=NAME`";
                    return Err(SyntaxError::new(end, problem));
                }
                state.is_enclosed = false;
                state.skip(skipped, fields).map_err(|why| SyntaxError::new(*at, why))?;
                (end + 1, Next::Anything)
            }
            (next, b'{') => {
                let (object, end) = next_value(text, *at)?;
                let item = match convert(object) {
                    Err(_) if is_mark(&next_value(text, *at)?.0, fields) => None,
                    item => Some(item.map_err(|why| SyntaxError::new(*at, why))?),
                };
                items.push((*at, item));
                (end, if next == Next::Operation { next } else { Next::Comma })
            }
            _ => {
                let problem = "expected an operation, an object such as {\"process\":0,…}";
                return Err(SyntaxError::new(*at, problem));
            }
        };
    }
}

/// Returns the first object of a text that should be an operation.
pub(super) fn first_object<'a>(text: &'a str, fields: &[FieldName]) -> Option<Object<'a>> {
    let mut at = skip_blanks(text, 0);
    if text[at..].starts_with('{')
        && let (array, Some(_)) = find_array(text, at, fields).ok()?
    {
        at = array;
    }
    // The file of a client that did nothing may come first.
    first_operation(text[at..].trim_start_matches(['[', ']', ' ', '\t', '\r', '\n']), fields)
}

/// Returns the first of the objects at the start of a text that is no mark.
fn first_operation<'a>(mut text: &'a str, fields: &[FieldName]) -> Option<Object<'a>> {
    for _ in 0..SEARCHED_MARKS {
        let Some((_, end)) = next_value(text, 0).ok().filter(|(it, _)| is_mark(it, fields)) else {
            break;
        };
        text = text[end..].trim_start().trim_start_matches(',');
    }
    next_value(text, 0).ok().map(|(object, _)| object)
}

/// Looks into the object at `at`. If a field is an array of operations, returns its offset and the fields before it.
fn find_array(
    text: &str,
    at: usize,
    fields: &[FieldName],
) -> Result<(usize, Option<Vec<String>>), SyntaxError> {
    let mut skipped = Vec::new();
    let end = skip_fields(text, at + 1, fields, &mut skipped)?;
    // An operation may have an array of its own, such as its retries.
    let is_operation = are_of_record(skipped.iter().map(String::as_str), fields);
    let has_array = text.as_bytes()[end] == b'[';
    Ok((end, (has_array && !is_operation).then_some(skipped)))
}

/// Skips fields of an object, and adds their names to `skipped`. Returns the offset of the first array of operations,
/// or else of the closing brace.
fn skip_fields(
    text: &str,
    mut at: usize,
    fields: &[FieldName],
    skipped: &mut Vec<String>,
) -> Result<usize, SyntaxError> {
    let after = |mark: char, at: usize| {
        let at = skip_blanks(text, at);
        skip_blanks(text, at + usize::from(text[at..].starts_with(mark)))
    };
    loop {
        at = after(',', at);
        if text[at..].starts_with('}') {
            return Ok(at);
        }
        let (name, end) = next_value::<String>(text, at)?;
        at = after(':', end);

        let is_ignored = Title::parse(fields, &name).is_some_and(|it| it.field == Field::Ignored);
        let first_item =
            text[at..].strip_prefix('[').and_then(|items| first_operation(items, fields));
        if !is_ignored && first_item.is_some_and(|item| of_object(&item, fields).is_some()) {
            return Ok(at);
        }
        at = next_value::<IgnoredAny>(text, at)?.1;
        skipped.extend((!is_ignored).then_some(name));
    }
}

/// Returns the offset of the first non-whitespace byte at or after `at`.
fn skip_blanks(text: &str, at: usize) -> usize {
    text.len() - text.as_bytes()[at..].trim_ascii_start().len()
}

/// Parses the value at `at`. Returns it, and the offset after its end.
pub(super) fn next_value<'a, T: Deserialize<'a>>(
    text: &'a str,
    at: usize,
) -> Result<(T, usize), SyntaxError> {
    let mut values = serde_json::Deserializer::from_str(&text[at..]).into_iter();
    match values.next() {
        Some(Ok(value)) => Ok((value, at + values.byte_offset())),
        Some(Err(error)) => {
            let lines = text[at..].split_inclusive('\n').take(error.line().saturating_sub(1));
            let offset = lines.map(str::len).sum::<usize>() + error.column().saturating_sub(1);
            Err(SyntaxError { at: at + offset, problem: describe(&error), is_cut: error.is_eof() })
        }
        None => Err(SyntaxError::cut(text.len(), "the input ends where a value was expected")),
    }
}

/// Returns the content of a string without escapes, given the text of a value.
pub(super) fn plain_string(json: &str) -> Option<&str> {
    json.strip_prefix('"')?.strip_suffix('"').filter(|text| !text.contains('\\'))
}

/// Converts the text of a value.
#[inline]
pub(super) fn value(json: &str) -> Result<Value, String> {
    if let Ok(number) = json.parse::<i64>() {
        return Ok(number.into());
    }
    let value = parse_value(json).map_err(|error| describe(&error))?;
    refuse_duplicates(json)?;
    Ok(value)
}

/// Fails if an object within a well-formed value has a field twice.
fn refuse_duplicates(json: &str) -> Result<(), String> {
    if json.starts_with('"') || !json.contains('{') {
        return Ok(());
    }
    if let Ok(items) = serde_json::from_str::<Vec<&RawValue>>(json) {
        return items.into_iter().try_for_each(|item| refuse_duplicates(item.get()));
    }
    let Object(fields) = serde_json::from_str(json).map_err(|error| describe(&error))?;
    let mut names = BTreeSet::new();
    fields.iter().try_for_each(|(name, value)| match names.insert(name) {
        true => refuse_duplicates(value),
        false => Err(format!("the field `{name}` appears twice")),
    })
}

impl<'de> Deserialize<'de> for Object<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(ObjectVisitor)
    }
}

struct ObjectVisitor;

impl<'de> Visitor<'de> for ObjectVisitor {
    type Value = Object<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Object<'de>, A::Error> {
        #[derive(serde::Deserialize)]
        struct Key<'a>(#[serde(borrow)] Cow<'a, str>);

        let mut fields = Vec::with_capacity(8);
        while let Some((Key(name), value)) = entries.next_entry::<Key<'de>, &RawValue>()? {
            fields.push((name, value.get()));
        }
        Ok(Object(fields))
    }
}
