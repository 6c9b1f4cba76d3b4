//! Reads Jepsen's `history.edn`: operations as EDN maps, one per line, or all within a single
//! vector or list, as Knossos stores them.
//!
//! A tag such as `#jepsen.history.Op` before a map is ignored.

use super::edn::Reader;
use super::raw::{RawEvent, RecordedEvents};
use super::text::{SyntaxError, Text};
use crate::HistoryError;
use serde_json::Value;

/// Returns all operations in the order in which they were written.
pub(super) fn read(text: &Text<'_>) -> Result<RecordedEvents, HistoryError> {
    let mut reader = Reader::new(text.as_str(), 0);
    let refuse = |syntax_error| text.refuse(syntax_error);
    let mut events = Vec::new();
    let mut enclosed = false;
    while let Some(byte) = reader.skip_to_next().map_err(refuse)? {
        let close = match byte {
            b'[' => b']',
            b'(' => b')',
            _ if enclosed => {
                let problem = "unexpected text after the vector or list of operations";
                return Err(refuse(SyntaxError::new(reader.at(), problem)));
            }
            _ => {
                events.push(operation(&mut reader, text)?);
                continue;
            }
        };
        if enclosed || !events.is_empty() {
            let problem = "expected one operation after another, or one vector or list of them";
            return Err(refuse(SyntaxError::new(reader.at(), problem)));
        }
        enclosed = true;
        let open = reader.at();
        reader.advance();
        loop {
            match reader.skip_to_next().map_err(refuse)? {
                Some(byte) if byte == close => break reader.advance(),
                Some(_) => events.push(operation(&mut reader, text)?),
                None => {
                    let problem = format!("this is never closed: expected `{}`", close as char);
                    return Err(refuse(SyntaxError::new(open, problem)));
                }
            }
        }
    }
    Ok(RecordedEvents { events, left_out: false })
}

/// Reads the next operation.
fn operation(reader: &mut Reader<'_>, text: &Text<'_>) -> Result<RawEvent, HistoryError> {
    let at = reader.at();
    let event = match reader.value().map_err(|syntax_error| text.refuse(syntax_error))? {
        Value::Object(map) => RawEvent::from_map(map, text.line(at)),
        _ => Err("expected an operation, a map such as {:process 0, :type :invoke, …}".to_owned()),
    };
    event.map_err(|problem| text.refuse(SyntaxError::new(at, problem)))
}
