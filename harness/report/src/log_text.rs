//! The text of a log line as it is shown, and its shape.

use crate::terminal::status::thousands;
use crate::terminal::style::escaped;
use history::Nanos;
use records::logs::LogLine;
use records::values::text::without_colours;
use regex::Regex;
use std::sync::LazyLock;

/// How many words of a line make its shape.
const SHAPE_WORDS: usize = 24;
/// The shape of all lines that are not text.
pub(crate) const BINARY: u64 = 0;

/// Returns at most `limit` bytes of a line, without colours. Control characters and invalid bytes are escaped.
pub(crate) fn shown(line: &LogLine, limit: usize) -> String {
    let bytes = line.bytes.trim_ascii_end();
    let is_cut = bytes.len() > limit || line.length > line.bytes.len() as u64;
    let bytes = &bytes[..bytes.len().min(limit)];
    let mut text = String::new();
    let mut chunks = bytes.utf8_chunks().peekable();
    while let Some(chunk) = chunks.next() {
        text.push_str(&escaped(&without_colours(chunk.valid()).replace('\t', "    ")));
        // The cut may have split the last character.
        if !is_cut || chunks.peek().is_some() {
            text.extend(chunk.invalid().escape_ascii().map(char::from));
        }
    }
    if is_cut { format!("{text}… ({} bytes in all)", thousands(line.length)) } else { text }
}

/// Removes the date and time at the start of a line, which may follow a process id. The page shows the run's clock instead.
pub(crate) fn without_timestamp(text: &str) -> String {
    static TIMESTAMP: LazyLock<Regex> = LazyLock::new(|| {
        let process = r"\[\d+\] |\d+:[A-Z] ";
        let date = r"\d{4}[-/]\d\d[-/]\d\d|\d\d? [A-Z][a-z]{2} \d{4}";
        let time = r"\d\d?:\d\d:\d\d([.,]\d+)?(Z| UTC|[-+]\d\d:?\d\d)?";
        Regex::new(&format!(r"(?-u)^({process})?({date})[T ]+{time} +"))
            .expect("the pattern is valid")
    });
    TIMESTAMP.replace(text, "$1").into_owned()
}

/// Hashes the first words of a line, skipping colour codes and words with a digit. Lines that differ only in numbers,
/// times, ids and punctuation thus have one shape. Returns [`BINARY`] if the line is not text.
pub(crate) fn shape(line: &[u8]) -> u64 {
    // This is FNV-1a. Every line of every log passes here, so the loop calls nothing for a byte.
    const PRIME: u64 = 0x100_0000_01b3;
    const OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;
    const ESCAPE: u8 = 0x1b;

    let mut shape = OFFSET_BASIS;
    let mut words: usize = 0;
    let mut word_hash = 0_u64;
    let mut has_digit = false;
    let mut in_colour_code = false;
    let mut at = 0;
    let length = line.len();

    while at <= length && words < SHAPE_WORDS {
        // An imagined space after the line ends its last word.
        let byte = if at < length { line[at] } else { b' ' };
        match byte {
            // These are control characters that text does not use, and bytes that UTF-8 never has.
            0..=8 | 14..=26 | 0xf8.. => return BINARY,
            // A colour code runs from ESC through its final letter.
            ESCAPE => in_colour_code = true,
            _ if in_colour_code => in_colour_code = matches!(byte, b'[' | b';' | b'0'..=b'9'),
            b'0'..=b'9' => has_digit = true,
            b'a'..=b'z' | b'A'..=b'Z' | 0x80.. => {
                word_hash = (word_hash ^ byte as u64).wrapping_mul(PRIME);
            }
            // Any other byte ends a word.
            _ => {
                if word_hash != 0 && !has_digit {
                    shape = (shape ^ word_hash).wrapping_mul(PRIME);
                    words += 1;
                }
                word_hash = 0;
                has_digit = false;
            }
        }
        at += 1;
    }
    shape
}

/// Formats a time in seconds, without the unit.
pub(crate) fn seconds(time: Nanos) -> String {
    let millis = time.0 / 1_000_000;
    format!("{}.{:03}", millis / 1_000, millis % 1_000)
}
