//! Turns the bytes of a file into text.
//!
//! A byte order mark names the encoding: UTF-8 or UTF-16. A file without one is UTF-8, and only a table may be Latin-1.
//! Malformed text is refused, because replacement characters could make two values equal.

use crate::HistoryError;
use encoding_rs::{Encoding, UTF_8, WINDOWS_1252};
use std::borrow::Cow;

/// Decodes a file, and drops its byte order mark.
///
/// # Errors
/// [`HistoryError::Event`] at the first malformed character, and for a code block or bare carriage returns.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, HistoryError> {
    let (encoding, mark_length) = Encoding::for_bom(bytes).unwrap_or((UTF_8, 0));
    let bytes = &bytes[mark_length..];
    let text = encoding.decode_without_bom_handling_and_without_replacement(bytes);
    let text = text.ok_or_else(|| malformed(bytes, encoding))?;
    match Misfit::find(&text) {
        Some(Misfit { at, problem, advice }) => {
            Err(refuse_after(&text[..at], format!("{problem}; {advice}")))
        }
        None => Ok(text),
    }
}

/// Decodes the blocks of one file. The first block with more than ASCII settles the encoding.
pub(crate) struct BlockDecoder {
    is_latin1: Option<bool>,
}

impl BlockDecoder {
    pub(crate) fn new(may_be_latin1: bool) -> Self {
        Self { is_latin1: if may_be_latin1 { None } else { Some(false) } }
    }

    /// Returns the text of a block. If a character is malformed, returns the text before it, and the problem.
    pub(crate) fn decode(&mut self, mut bytes: Vec<u8>) -> (String, Option<String>) {
        if self.is_latin1 != Some(false) && !bytes.is_ascii() {
            let has_utf8 = bytes.utf8_chunks().any(|chunk| !chunk.valid().is_ascii());
            if *self.is_latin1.get_or_insert(!has_utf8) {
                if has_utf8 {
                    bytes.truncate(Encoding::ascii_valid_up_to(&bytes));
                }
                // Spreadsheets save this superset of Latin-1. Each of its 256 bytes is another character.
                let text = WINDOWS_1252.decode_without_bom_handling(&bytes).0.into_owned();
                return (text, has_utf8.then(|| malformed_problem("Latin-1")));
            }
        }
        match String::from_utf8(bytes) {
            Ok(text) => (text, None),
            Err(error) => {
                let valid = &error.as_bytes()[..error.utf8_error().valid_up_to()];
                (String::from_utf8_lossy(valid).into_owned(), Some(malformed_problem("UTF-8")))
            }
        }
    }
}

/// Decodes a file or its beginning, and replaces malformed characters. No value may be taken from the result.
#[must_use]
pub fn decode_lossy(bytes: &[u8]) -> Cow<'_, str> {
    UTF_8.decode(bytes).0
}

/// Returns whether a file begins with the byte order mark of UTF-16.
#[must_use]
pub fn is_utf16(start: &[u8]) -> bool {
    Encoding::for_bom(start).is_some_and(|(encoding, _)| encoding != UTF_8)
}

/// A form of text that is refused, because a reader could take a fence for data, or all lines for one.
pub(crate) struct Misfit {
    /// The offset in the text.
    pub(crate) at: usize,
    pub(crate) problem: &'static str,
    pub(crate) advice: &'static str,
}

impl Misfit {
    pub(crate) fn find(text: &str) -> Option<Self> {
        let content = text.trim_start();
        if content.starts_with("```") {
            return Some(Self {
                at: text.len() - content.len(),
                problem: "this opens a code block",
                advice: "keep only the lines between its fences",
            });
        }

        let lines = text.trim_end();
        if lines.contains('\n') {
            return None;
        }
        Some(Self {
            at: lines.find('\r')?,
            problem: "the lines end in a carriage return alone",
            advice: "save the file with LF or CRLF at the ends of its lines",
        })
    }
}

/// Describes malformed text in this encoding.
pub(crate) fn malformed_problem(encoding: &str) -> String {
    format!("this is not {encoding} text; correct this character, or save the whole file as UTF-8")
}

/// Returns the error for the first malformed character.
fn malformed(bytes: &[u8], encoding: &'static Encoding) -> HistoryError {
    let mut decoder = encoding.new_decoder_without_bom_handling();
    let capacity = decoder.max_utf8_buffer_length_without_replacement(bytes.len());
    let mut before = String::with_capacity(capacity.unwrap_or_default());
    let _ = decoder.decode_to_string_without_replacement(bytes, &mut before, true);
    refuse_after(&before, malformed_problem(encoding.name()))
}

/// Returns an error at the character that follows the text `before`.
fn refuse_after(before: &str, problem: String) -> HistoryError {
    let line = before.rsplit('\n').next().unwrap_or_default();
    HistoryError::Event {
        line: 1 + before.matches('\n').count() as u64,
        column: 1 + line.chars().count() as u64,
        problem,
    }
}
