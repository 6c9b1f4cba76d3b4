//! History formats and format detection.
//!
//! The format is detected from the first operation in the file, never from the file name. Detection
//! does not guess: it fails if the first operation is incomplete or fits several formats.

use super::edn::Reader;
use super::fields::{Field, FieldName, Title, event_name};
use super::json::{self, Object};
use super::{intervals, log, raw, sessions, txt};
use crate::encoding::{Misfit, decode_lossy};
use serde_json::Value;
use std::fmt;
use std::str::FromStr;

/// How many marks may precede the first operation.
pub(super) const SEARCHED_MARKS: usize = 1000;

/// The format of a history.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Format {
    /// The native format: JSON Lines with a header.
    #[default]
    Jsonl,
    /// Jepsen's `history.edn`, also as a single vector or list.
    Edn,
    /// Jepsen's tab-separated `history.txt`.
    Txt,
    /// A log of Jepsen or Maelstrom, in which some lines contain operations.
    Log,
    /// The key-value logs of Porcupine: EDN maps with a `:key`.
    Porcupine,
    /// The JSON of elle-cli: Jepsen's maps as objects, in an array or one per line.
    Elle,
    /// AWDIT's text format: one access per line, with separator lines between transactions and
    /// sessions.
    Awdit,
    /// The text format of IsoVista and PolySI: `r(key,value,session,transaction)`.
    IsoVista,
    /// A table with titles, and an operation with a start and an end in each row.
    Csv,
    /// JSON objects that each hold an operation with a start and an end, in an array or one per line.
    Records,
}

impl Format {
    /// All formats.
    pub const ALL: [Self; 10] = [
        Self::Jsonl,
        Self::Edn,
        Self::Txt,
        Self::Log,
        Self::Porcupine,
        Self::Elle,
        Self::Awdit,
        Self::IsoVista,
        Self::Csv,
        Self::Records,
    ];

    /// Returns the name of the format, as in `--format edn`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Jsonl => "jsonl",
            Self::Edn => "edn",
            Self::Txt => "txt",
            Self::Log => "log",
            Self::Porcupine => "porcupine",
            Self::Elle => "elle",
            Self::Awdit => "awdit",
            Self::IsoVista => "isovista",
            Self::Csv => "csv",
            Self::Records => "records",
        }
    }

    /// Detects the format of a history from its first bytes. Returns `None` if they are
    /// inconclusive.
    #[must_use]
    pub fn detect(start: &[u8]) -> Option<Self> {
        Self::detect_with(start, &[])
    }

    /// Like [`Self::detect`], for a file in which some fields do not have their usual names.
    #[must_use]
    pub fn detect_with(start: &[u8], fields: &[FieldName]) -> Option<Self> {
        let text = decode_lossy(start);
        if Misfit::find(&text).is_some() {
            return None;
        }

        // Check only the first line, because a native history may be long.
        if begins_with_header(&text) {
            return Some(Self::Jsonl);
        }
        let table = || intervals::is_table(&text, fields).then_some(Self::Csv);
        of_json(&text, fields)
            .or_else(|| edn(&text, fields))
            .or_else(|| lines(&text))
            .or_else(table)
    }

    /// Returns the format of a file that was given under this name: `txt` also names a table, and `elle` records.
    pub(super) fn refined(self, text: &str, fields: &[FieldName]) -> Self {
        match self {
            Self::Txt if intervals::is_table(text, fields) => Self::Csv,
            Self::Elle if of_json(text, fields) == Some(Self::Records) => Self::Records,
            _ => self,
        }
    }
}

/// Returns whether the first line is a header of this project's format.
fn begins_with_header(text: &str) -> bool {
    let line = text.trim_start().lines().next().unwrap_or_default();
    json::next_value(line, 0).is_ok_and(|(first, _)| is_header(&first))
}

pub(super) fn is_header(object: &Object<'_>) -> bool {
    object.0.iter().any(|(name, value)| name == "history" && !value.starts_with('['))
}

fn of_json(text: &str, fields: &[FieldName]) -> Option<Format> {
    of_object(&json::first_object(text, fields)?, fields)
}

/// Returns whether an object only marks a phase of the test: nothing names a client, a function or an outcome.
pub(super) fn is_mark(object: &Value, fields: &[FieldName]) -> bool {
    use Field::{Client, End, Function, Input, Key};
    let is_of_operation = |(name, value): (&String, &Value)| match event_name(fields, name) {
        "history" => true,
        "type" => matches!(value.as_str(), Some("invoke" | "ok" | "fail")),
        "value" => raw::has_micro_operations(value),
        _ => Title::parse(fields, name).is_some_and(|title| {
            matches!(title.field, Client | Function | Key | Input | End) && !value.is_null()
        }),
    };
    object.as_object().is_some_and(|object| !object.iter().any(is_of_operation))
}

/// Tells whether a JSON object is a record, an event of elle-cli, or neither.
pub(super) fn of_object(object: &Object<'_>, fields: &[FieldName]) -> Option<Format> {
    let get = |wanted: &str| object.0.iter().find(|(name, _)| event_name(fields, name) == wanted);
    let has_all = |names: [&str; 3]| names.into_iter().all(|name| get(name).is_some());
    let kind = get("type").and_then(|(_, value)| json::plain_string(value));
    let is_event = kind == Some("invoke") || has_all(["type", "process", "time"]);

    let names = object.0.iter().map(|(name, _)| &**name);
    if is_header(object) {
        None
    } else if !is_event && intervals::are_of_record(names, fields) {
        Some(Format::Records)
    } else {
        // The reader quotes a type that it does not know.
        let is_known = kind.is_some_and(|word| raw::kind(word).is_ok());
        (is_known || has_all(["type", "process", "f"])).then_some(Format::Elle)
    }
}

/// Distinguishes Jepsen's and Porcupine's format by the keys of the first map.
fn edn(text: &str, fields: &[FieldName]) -> Option<Format> {
    let mut reader = Reader::new(text, 0);
    if matches!(reader.skip_to_next().ok()??, b'[' | b'(') {
        reader.advance();
    }
    let first =
        (0..SEARCHED_MARKS).map_while(|_| reader.value().ok()).find(|it| !is_mark(it, fields))?;
    let first = first.as_object()?;
    let mut kinds = first.iter().filter(|(name, _)| event_name(fields, name) == "type");
    kinds.find(|(_, kind)| kind.as_str().is_some_and(|word| raw::kind(word).is_ok()))?;

    // A `:key` alone is not enough: other formats may have one too, and their keys do not start as the empty string.
    let f = first.get("f").and_then(Value::as_str);
    let is_porcupine = first.contains_key("key") && matches!(f, Some("get" | "put" | "append"));
    Some(if is_porcupine { Format::Porcupine } else { Format::Edn })
}

/// Detects the line-oriented formats.
fn lines(text: &str) -> Option<Format> {
    // If the text starts with a value or a comment, a line that looks like an operation may just be
    // part of that value or comment.
    if text.trim_start().starts_with(['{', '[', '(', '#', ';', ',', '"']) {
        return None;
    }
    // The last line may be cut off, so only lines with a newline count.
    let whole = &text[..text.rfind('\n')?];
    let mut lines = whole.lines().filter(|line| !line.trim().is_empty());
    let first = lines.next()?;
    if txt::looks_like(first) {
        return Some(Format::Txt);
    }
    if sessions::looks_like_awdit(first) {
        return Some(Format::Awdit);
    }
    if sessions::looks_like_isovista(first) {
        return Some(Format::IsoVista);
    }
    (log::looks_like(first) || lines.any(log::looks_like)).then_some(Format::Log)
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The error for an unknown format name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not a format; expected one of {known}", known = Format::ALL.map(Format::name).join(", "))]
pub struct ParseFormatError(pub String);

impl FromStr for Format {
    type Err = ParseFormatError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::ALL
            .into_iter()
            .find(|format| format.name() == text)
            .ok_or_else(|| ParseFormatError(text.to_owned()))
    }
}
