//! Reads Jepsen's `history.edn`: operations as EDN maps, one per line, or all within a single
//! vector or list, as Knossos stores them. Porcupine's key-value logs have the same form.
//!
//! A tag such as `#jepsen.history.Op` before a map is ignored.

use super::edn::Reader;
use super::fields::FieldName;
use super::format::is_mark;
use super::raw::EventFields;
use super::source::{Block, Progress};
use super::text::SyntaxError;

/// Where the parser is in a file.
#[derive(Clone, Copy, Default, PartialEq)]
pub(super) enum Position {
    #[default]
    Start,
    /// Between operations that no list encloses.
    Bare,
    /// Within the list that this bracket closes.
    InList(u8),
    AfterList,
}

/// Parses the operations of a block. An error of `convert` refuses the operation.
pub(super) fn parse<'a, T>(
    block: &'a Block,
    progress: &mut Progress<Position, T>,
    fields: &[FieldName],
    marks_sets: bool,
    mut convert: impl FnMut(&mut EventFields<'a>) -> Result<T, String>,
) -> Result<(), SyntaxError> {
    let mut reader = Reader::new(&block.text, 0);
    reader.marks_sets = marks_sets;

    while let Some(byte) = reader.skip_to_next()? {
        let at = reader.at();
        progress.at = at;
        progress.state = match (progress.state, byte) {
            (Position::Start, b'[' | b'(') => {
                reader.advance();
                Position::InList(if byte == b'[' { b']' } else { b')' })
            }
            (Position::InList(close), _) if byte == close => {
                reader.advance();
                Position::AfterList
            }
            (Position::Bare | Position::AfterList, b'[' | b'(') => {
                let problem = "expected one operation after another, or one vector or list of them";
                return Err(SyntaxError::new(at, problem));
            }
            (Position::AfterList, _) => {
                let problem = "unexpected text after the vector or list of operations";
                return Err(SyntaxError::new(at, problem));
            }
            (position, _) => {
                let mut event = EventFields::default();
                reader.operation(|name, cell| event.set(fields, name, cell))?;
                let item = match convert(&mut event) {
                    Err(_) if is_mark(&Reader::new(&block.text, at).value()?, fields) => None,
                    item => Some(item.map_err(|problem| SyntaxError::new(at, problem))?),
                };
                progress.items.push((at, item));
                if position == Position::Start { Position::Bare } else { position }
            }
        };
        progress.at = reader.at();
    }

    // Without a newline, the next block may continue a comment.
    if block.is_last || block.text.ends_with('\n') {
        progress.at = block.text.len();
    }
    match progress.state {
        Position::InList(close) => {
            let close = close as char;
            let problem = format!("the list of operations is never closed: expected `{close}`");
            Err(SyntaxError::cut(block.text.len(), problem))
        }
        _ => Ok(()),
    }
}
