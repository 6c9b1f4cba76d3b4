//! Explains why [`Format::detect`] failed on a file. The file may not be a history at all, or
//! another program may have converted it.
//!
//! This module does not affect how a history is read. A wrong guess only produces an unhelpful
//! hint.

use super::edn::Reader;
use super::format::is_header;
use super::json::{self, Object};
use super::scalar::listed;
use super::text::{self, Line, Place, SyntaxError};
use super::{Format, intervals, txt};
use crate::encoding::{Misfit, decode_lossy};
use crate::header::EXAMPLE;
use crate::name::NameInterner;
use serde_json::Value;

/// Explains why the format of a file was not detected, and what to do about it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unrecognised {
    /// What was found. The text follows the name of the file, as in "is a zip archive".
    pub problem: String,
    /// What to do, or which other file to use.
    pub advice: String,
}

/// The magic numbers of binary formats, each with the problem and the advice to show.
const BINARY: [(&[u8], &str, &str); 3] = [
    (
        b"PK\x03\x04",
        "is a zip archive, as spreadsheets are (.xlsx, .ods)",
        "extract the history from the archive, or save the sheet as text with tabs between the cells",
    ),
    (
        b"JEPSEN",
        "is the binary file of a Jepsen test",
        "give the folder that it is in, or the history.edn or history.txt there",
    ),
    (b"%PDF", "is a PDF document", "give the file that was recorded"),
];

/// The magic numbers of the compressed formats that are not read, each with its program.
const COMPRESSED: [(&[u8], &str); 3] =
    [(b"\x28\xb5\x2f\xfd", "zstd"), (b"BZh", "bzip2"), (b"\xfd7zXZ\0", "xz")];

/// The other files that a run writes. Each one is recognised by a field of its first object.
const RUN_FILES: [(&str, &str); 6] = [
    ("checks", "verdict.json"),
    ("plan", "plan.json"),
    ("deployment", "deployment.json"),
    ("faults", "faults.jsonl"),
    ("cluster", "cluster.jsonl"),
    ("revisions", "revisions.jsonl"),
];

/// How many lines to search for the first operation.
const SEARCHED_LINES: usize = 20;

impl Unrecognised {
    /// Explains why [`Format::detect`] does not detect a format in these bytes. Returns `None` if
    /// there is no explanation.
    #[must_use]
    pub fn explain(start: &[u8]) -> Option<Self> {
        binary(start).or_else(|| {
            let whole = decode_lossy(start);
            if let Some(Misfit { at, problem, advice }) = Misfit::find(&whole) {
                let damaged = Self::damaged(&whole, SyntaxError::new(at, problem));
                return Some(Self { advice: advice.to_owned(), ..damaged });
            }

            let at = whole.len() - whole.trim_start().len();
            markup(&whole[at..])
                .or_else(|| json(&whole, at))
                .or_else(|| edn(&whole, at))
                .or_else(|| lines(&whole))
        })
    }

    fn new(problem: impl Into<String>, advice: impl Into<String>) -> Self {
        Self { problem: problem.into(), advice: advice.into() }
    }

    /// Returns the explanation for a file whose first value is damaged.
    fn damaged(text: &str, syntax_error: SyntaxError) -> Self {
        let problem =
            format!("does not begin like a history: {}", Place::START.locate(text, syntax_error));
        Self::new(problem, "correct that line")
    }
}

/// Explains a file that has the magic number of a binary format, or looks like UTF-16 without a byte order mark.
fn binary(start: &[u8]) -> Option<Unrecognised> {
    if let Some((_, problem, advice)) = BINARY.iter().find(|(magic, ..)| start.starts_with(magic)) {
        return Some(Unrecognised::new(*problem, *advice));
    }
    if let Some((_, program)) = COMPRESSED.iter().find(|(magic, _)| start.starts_with(magic)) {
        let problem = format!("is compressed with {program}, and only gzip is read");
        let advice = format!("decompress it first: `{program} -dc FILE | harness check -`");
        return Some(Unrecognised::new(problem, advice));
    }
    if start.get(257..262) == Some(b"ustar") {
        let advice = "extract it, and give the history or the folder of the run";
        return Some(Unrecognised::new("is a tar archive", advice));
    }
    // In UTF-16, every other byte of ASCII text is zero.
    let is_zero = |half| start.iter().skip(half).step_by(2).take(8).all(|byte| *byte == 0);
    (start.len() >= 4 && is_zero(0) != is_zero(1)).then(|| {
        let advice = "if it is UTF-16, save it as UTF-8 or with a byte order mark";
        Unrecognised::new("is not UTF-8 text", advice)
    })
}

fn markup(text: &str) -> Option<Unrecognised> {
    let begins = |tag: &str| text.get(..tag.len()).is_some_and(|it| it.eq_ignore_ascii_case(tag));
    let is_html = begins("<!doctype") || begins("<html");
    (is_html || begins("<?xml")).then(|| {
        let problem = if is_html { "is an HTML page" } else { "is an XML document" };
        let advice =
            "give the history itself: history.jsonl of a run, history.edn of a Jepsen test";
        Unrecognised::new(problem, advice)
    })
}

/// Explains a file that contains JSON. It may be a history of this project in another layout,
/// another file of a run, or damaged JSON.
fn json(text: &str, at: usize) -> Option<Unrecognised> {
    let whole = &text[at..];
    let array_items = whole.strip_prefix('[').map(str::trim_start);
    if array_items.is_some_and(|items| items.starts_with(']')) {
        let advice = "give a file with the operations that were recorded";
        return Some(Unrecognised::new("is an empty JSON array", advice));
    }
    let object = array_items.unwrap_or(whole);
    let is_in_array = array_items.is_some();
    let is_json_object = object.strip_prefix('{')?.trim_start().starts_with(['"', '}']);
    if !is_json_object {
        return None;
    }
    let at = at + whole.len() - object.len();
    match json::next_value::<Object<'_>>(text, at) {
        Ok((first, _)) if is_header(&first) => Some(reformatted(is_in_array)),
        Ok((first, _)) => {
            let names = Vec::from_iter(first.0.iter().map(|(name, _)| &**name));
            Some(run_file(&names).unwrap_or_else(|| unknown_fields(&names)))
        }
        Err(syntax_error) => Some(Unrecognised::damaged(text, syntax_error)),
    }
}

/// Explains a first object, or a line of titles, whose names are not those of an operation.
fn unknown_fields(names: &[&str]) -> Unrecognised {
    let problem = format!("has no operation that is understood: its fields are {}", listed(names));
    let advice = "a record needs `op`, `start` and `end`, and an event `process`, `type` and `f`; \
                  say which field is which, as in `--field op=kind --field start=sent`";
    Unrecognised::new(problem, advice)
}

/// Explains a native history that was put into one array, or else was pretty-printed.
fn reformatted(is_array: bool) -> Unrecognised {
    let (problem, advice, filter) = match is_array {
        true => (
            "is a history within one JSON array",
            "write each object on a line of its own, without the brackets and the commas between them",
            "'.[]'",
        ),
        false => {
            ("is a history whose header spans several lines", "write each object on one line", ".")
        }
    };
    // Older versions of jq round large numbers.
    let command = format!("`jq -c {filter} FILE` (jq 1.7 or later)");
    Unrecognised::new(problem, format!("{advice}, as {command} does"))
}

fn run_file(names: &[&str]) -> Option<Unrecognised> {
    let (_, name) = RUN_FILES.iter().find(|(field, _)| names.contains(field))?;
    let advice = "give the folder of the run, or the history.jsonl in it";
    Some(Unrecognised::new(format!("looks like the {name} of a run"), advice))
}

/// Explains an EDN map that is not an operation, such as the results of a Jepsen test.
fn edn(text: &str, at: usize) -> Option<Unrecognised> {
    let whole = &text[at..];
    let map = whole.strip_prefix(['[', '(']).map_or(whole, str::trim_start);
    if !map.starts_with('{') {
        return None;
    }
    let at = at + whole.len() - map.len();
    match Reader::new(text, at).value() {
        Ok(Value::Object(map)) if map.contains_key("valid?") => {
            let advice = "give the folder that it is in, or the history.edn there";
            Some(Unrecognised::new("holds the results of a Jepsen test", advice))
        }
        Ok(Value::Object(map)) => {
            Some(unknown_fields(&Vec::from_iter(map.keys().map(String::as_str))))
        }
        Ok(_) => None,
        Err(syntax_error) => Some(Unrecognised::damaged(text, syntax_error)),
    }
}

/// Explains a text file. It may be a table that is not tab-separated, or a history preceded by
/// other text.
fn lines(text: &str) -> Option<Unrecognised> {
    let searched = Vec::from_iter(text::lines(text).take(SEARCHED_LINES));
    for (position, line) in searched.iter().enumerate() {
        if let Some(found) = operation(text, line) {
            return Some(found);
        }
        if position > 0 && Format::detect(&text.as_bytes()[line.at..]).is_some() {
            let problem = format!(
                "has other text above its history, which begins on line {}",
                number(text, line)
            );
            return Some(Unrecognised::new(problem, "delete the lines above it"));
        }
    }
    let titles = || searched.iter().find_map(|line| intervals::some_titles(line.text));
    searched
        .iter()
        .find_map(|line| exported(text, line))
        .or_else(|| Some(unknown_fields(&titles()?)))
}

fn number(text: &str, line: &Line<'_>) -> u64 {
    Place::START.after(&text.as_bytes()[..line.at]).line
}

/// Explains a damaged operation of `history.txt`, or one with other separators or quotes.
fn operation(text: &str, line: &Line<'_>) -> Option<Unrecognised> {
    // A line that `txt` already recognises cannot be why the detection failed.
    if txt::looks_like(line.text) {
        return None;
    }
    if txt::looks_like(&line.text.replace([';', ',', '|', '"'], " ")) {
        let found = match line.text.chars().find(|c| matches!(c, ';' | ',' | '|' | '\t')) {
            Some(';') => "semicolons between its cells",
            Some(',') => "commas between its cells",
            Some('|') => "vertical bars between its cells",
            _ => "quotes around its cells",
        };
        let advice = "save it with tabs between the cells and without quotes around them";
        return Some(Unrecognised::new(
            format!("has {found} (line {})", number(text, line)),
            advice,
        ));
    }
    let has_keyword = line.text.contains("\t:") || line.text.contains(" :");
    if !(has_keyword && txt::begins_as_operation(line.text)) {
        return None;
    }
    let syntax_error = txt::operation(line, line.text, false, &mut NameInterner::new()).err()?;
    Some(Unrecognised::damaged(text, syntax_error))
}

/// Explains a history of this project that was exported from a spreadsheet.
fn exported(text: &str, line: &Line<'_>) -> Option<Unrecognised> {
    let cells: Vec<&str> =
        line.text.split([',', ';', '\t']).map(|cell| cell.trim_matches([' ', '"'])).collect();
    let is_titles = ["process", "type", "f"].iter().all(|title| cells.contains(title));
    let is_quoted = line.text.starts_with("\"{\"\"");
    if !(is_titles || is_quoted) {
        return None;
    }
    let problem = match is_quoted {
        true => "has quotes around its lines and doubled ones in them",
        false => "is a table with an operation in each row",
    };
    let problem = format!("{problem} (line {})", number(text, line));
    let advice = format!("give the JSON that it was made from: {EXAMPLE}, then one object a line");
    Some(Unrecognised::new(problem, advice))
}
