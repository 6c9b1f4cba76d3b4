//! Reads Jepsen's `history.edn`: operations as EDN maps, one per line, or all within a single
//! vector or list, as Knossos stores them.
//!
//! A tag such as `#jepsen.history.Op` before a map is ignored.

use super::edn::Reader;
use super::raw::{RawEvent, RecordedEvents};
use super::text::{SyntaxError, Text};
use crate::HistoryError;
use serde_json::{Map, Value};

/// Returns all operations in the order in which they were written.
pub(super) fn read(text: &Text<'_>) -> Result<RecordedEvents, HistoryError> {
    let mut events = Vec::new();
    for_each_map(text, |map, line| RawEvent::from_map(map, line).map(|event| events.push(event)))?;
    Ok(RecordedEvents { events, left_out: false })
}

/// Calls `handle` with the map and the line of each operation. An error of `handle` refuses that line.
pub(super) fn for_each_map(
    text: &Text<'_>,
    mut handle: impl FnMut(Map<String, Value>, u64) -> Result<(), String>,
) -> Result<(), HistoryError> {
    let mut reader = Reader::new(text.as_str(), 0);
    reader.marks_sets = text.marks_sets;
    let refuse = |syntax_error| text.refuse(syntax_error);

    let first = reader.skip_to_next().map_err(refuse)?;
    let closing_bracket = match first {
        Some(b'[') => Some(b']'),
        Some(b'(') => Some(b')'),
        _ => None,
    };
    if let Some(close) = closing_bracket {
        list(&mut reader, close, text, &mut handle)?;
    }

    while let Some(byte) = reader.skip_to_next().map_err(refuse)? {
        if matches!(byte, b'[' | b'(') {
            let problem = "expected one operation after another, or one vector or list of them";
            return Err(refuse(SyntaxError::new(reader.at(), problem)));
        }
        if closing_bracket.is_some() {
            let problem = "unexpected text after the vector or list of operations";
            return Err(refuse(SyntaxError::new(reader.at(), problem)));
        }
        operation(&mut reader, text, &mut handle)?;
    }
    Ok(())
}

/// Reads a vector or list from its opening bracket through `close`, and passes each operation to `handle`.
fn list(
    reader: &mut Reader<'_>,
    close: u8,
    text: &Text<'_>,
    handle: &mut dyn FnMut(Map<String, Value>, u64) -> Result<(), String>,
) -> Result<(), HistoryError> {
    let open = reader.at();
    reader.advance();
    while let Some(byte) = reader.skip_to_next().map_err(|error| text.refuse(error))? {
        if byte == close {
            reader.advance();
            return Ok(());
        }
        operation(reader, text, handle)?;
    }
    let problem = format!("this is never closed: expected `{}`", close as char);
    Err(text.refuse(SyntaxError::new(open, problem)))
}

/// Reads the next operation, and passes it to `handle`.
fn operation(
    reader: &mut Reader<'_>,
    text: &Text<'_>,
    handle: &mut dyn FnMut(Map<String, Value>, u64) -> Result<(), String>,
) -> Result<(), HistoryError> {
    let at = reader.at();
    text.proceed(at)?;
    let handled = match reader.value().map_err(|syntax_error| text.refuse(syntax_error))? {
        Value::Object(map) => handle(map, text.line(at)),
        _ => Err("expected an operation, a map such as {:process 0, :type :invoke, …}".to_owned()),
    };
    handled.map_err(|problem| text.refuse(SyntaxError::new(at, problem)))
}
