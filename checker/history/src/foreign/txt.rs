//! Reads Jepsen's `history.txt`. Each line contains a process, a type, a function, a value and
//! possibly an error, separated by tabs.
//!
//! ```text
//! 0    :invoke    :read    nil
//! ```
//!
//! Text copied from a terminal has spaces instead of tabs. In that case the reader parses the value
//! to find its end, and treats the rest of the line as the error.
//!
//! An error may span several lines, for example with a stack trace. These lines belong to the
//! preceding operation. However, a line that begins like an operation is never a continuation: if
//! it does not parse, it is refused as corrupt.

use super::edn::Reader;
use super::raw::{self, RawEvent, RecordedProcess, kind};
use super::source::{Block, Progress};
use super::text::{Line, SyntaxError, lines, offset_of};
use super::{ForeignOptions, Format, scalar};
use crate::name::NameInterner;
use crate::{Kind, Name};
use serde_json::Value;

const CELLS: &str = "expected process, type, function and value between tabs";

/// Parses the operations of a block. The state says whether the next line may continue the text of an error.
pub(super) fn parse(
    block: &Block,
    progress: &mut Progress<bool, RawEvent>,
    names: &mut NameInterner,
    options: &ForeignOptions,
) -> Result<(), SyntaxError> {
    let text = block.whole_lines();
    for line in lines(text) {
        if progress.state && !begins_as_operation(line.text) {
            continue;
        }
        progress.at = line.at;
        let event = operation(&line, line.text, options.has_model(), names);
        let event = finish(event, &line, Format::Txt, options, names)?;
        // A trailing tab opens the cell of the error, so its text may begin on the next line.
        progress.state = event.error.is_some() || line.text.ends_with('\t');
        progress.items.push((line.at, Some(event)));
    }
    progress.at = text.len();
    Ok(())
}

/// Normalizes the event of a line. Without a newline, a malformed line may only lack its end.
pub(super) fn finish(
    event: Result<RawEvent, SyntaxError>,
    line: &Line<'_>,
    format: Format,
    options: &ForeignOptions,
    names: &mut NameInterner,
) -> Result<RawEvent, SyntaxError> {
    let event = event.map_err(|error| SyntaxError { is_cut: !line.terminated, ..error })?;
    event.normalized(format, options, names).map_err(|why| line.refuse(why))
}

/// Returns whether the first cells of this line look like an operation.
pub(super) fn looks_like(line: &str) -> bool {
    let [process, typed, f, value] = first_words(line);
    parse_process(process).is_ok() && is_type(typed) && f.starts_with(':') && !value.is_empty()
}

/// Returns whether a line begins like an operation, even if it is damaged. Lines of a stack trace
/// do not begin like this, and most of them are indented.
pub(super) fn begins_as_operation(line: &str) -> bool {
    let [first, second, third] = first_words(line);
    let is_indented = !line.starts_with(first);
    if is_type(first) && second.starts_with(':') || is_type(second) && third.starts_with(':') {
        return true;
    }
    let is_numbered = first.starts_with(|c: char| c.is_ascii_digit());
    let has_cells = line.contains("\t:") || (is_numbered && line.contains('\t'));
    let has_process_and_keyword = is_type(second) || (is_numbered && second.starts_with(':'));
    !is_indented && (has_cells || has_process_and_keyword)
}

/// Returns the first words of a line. Those that it lacks are empty.
pub(super) fn first_words<const N: usize>(line: &str) -> [&str; N] {
    let mut words = line.split_whitespace();
    std::array::from_fn(|_| words.next().unwrap_or_default())
}

pub(super) fn is_type(word: &str) -> bool {
    word.strip_prefix(':').is_some_and(|name| kind(name).is_ok())
}

/// Parses the operation in `operation_text`, which is a part of the line.
pub(super) fn operation(
    line: &Line<'_>,
    operation_text: &str,
    marks_sets: bool,
    names: &mut NameInterner,
) -> Result<RawEvent, SyntaxError> {
    let place = |cell: &str| line.at + offset_of(cell, line.text);
    let refuse = |cell: &str, problem: String| SyntaxError::new(place(cell), problem);
    let [name, type_cell, f, rest] = cells(operation_text)[..] else {
        return Err(refuse(operation_text, CELLS.to_owned()));
    };

    let process = parse_process(name).map_err(|problem| refuse(name, problem))?;
    let kind = parse_type(type_cell).map_err(|problem| refuse(type_cell, problem))?;
    let Some(f) = f.strip_prefix(':').filter(|f| !f.is_empty()) else {
        return Err(refuse(f, format!("`{}` is not a function; {CELLS}", scalar::shortened(f))));
    };

    let (value, error) = if process == RecordedProcess::Nemesis {
        raw::refuse_named_client(name, kind).map_err(|problem| refuse(name, problem))?;
        nemesis_value(rest)
    } else {
        let parsed = value(rest, kind, marks_sets);
        parsed.map_err(|error| SyntaxError::new(place(rest) + error.at, error.problem))?
    };

    let error = Some(error.trim()).filter(|error| !error.is_empty()).map(Name::from);
    // A word such as `:return` does not say that the operation happened.
    let kind =
        if kind == Kind::Ok && type_cell != ":ok" && error.is_some() { Kind::Info } else { kind };
    Ok(RawEvent { process, kind, f: Some(names.intern(f)), value, error, ..RawEvent::default() })
}

/// Splits the text of an operation into the process, the type, the function and the rest. The rest
/// begins with the value.
fn cells(operation_text: &str) -> Vec<&str> {
    let by_tabs: Vec<&str> = operation_text.splitn(4, '\t').collect();
    if by_tabs.len() == 4 {
        return by_tabs;
    }
    let mut cells = Vec::with_capacity(4);
    let mut rest = operation_text.trim_start();
    while cells.len() < 3 && !rest.is_empty() {
        let end = rest.find(char::is_whitespace).unwrap_or(rest.len());
        cells.push(&rest[..end]);
        rest = rest[end..].trim_start();
    }
    if !rest.is_empty() {
        cells.push(rest);
    }
    cells
}

/// Parses the process in this cell. It is a number or a keyword.
fn parse_process(cell: &str) -> Result<RecordedProcess, String> {
    let numbered = !cell.is_empty() && cell.bytes().all(|byte| byte.is_ascii_digit());
    let named = cell.starts_with(':') && !cell.contains(char::is_whitespace);
    if !(numbered || named) {
        return Err(format!("`{}` is not a process; {CELLS}", scalar::shortened(cell)));
    }
    scalar::atom(cell).and_then(|process| raw::parse_process(&process))
}

fn parse_type(cell: &str) -> Result<Kind, String> {
    match cell.strip_prefix(':') {
        Some(name) => kind(name),
        None => Err(format!("`{}` is not a type; {CELLS}", scalar::shortened(cell))),
    }
}

/// Returns the value of a nemesis at the start of `rest`, and the error text after it.
fn nemesis_value(rest: &str) -> (Value, &str) {
    let (report, error) = rest.split_once('\t').unwrap_or((rest, ""));
    // Some nemeses record a sentence as their value. It is printed without quotes.
    let marks_sets = false;
    match value(report, Kind::Ok, marks_sets) {
        Ok((parsed, _)) => (parsed, error),
        Err(_) => (Value::String(report.to_owned()), error),
    }
}

/// Parses the value at the start of `rest`. Returns it, and the error text after it.
fn value(rest: &str, kind: Kind, marks_sets: bool) -> Result<(Value, &str), SyntaxError> {
    let mut reader = Reader::new(rest, 0);
    reader.marks_sets = marks_sets;
    let value = reader.value()?;
    let behind = &rest[reader.at()..];
    let after_tab = behind.trim_start_matches(' ').strip_prefix('\t');
    let may_fail = matches!(kind, Kind::Fail | Kind::Info);
    match after_tab {
        Some(error) => Ok((value, error)),
        // Either no error follows, or spaces replace the tab before the error of a fail or info.
        None if behind.trim().is_empty() || may_fail && behind.starts_with(' ') => {
            Ok((value, behind))
        }
        None => {
            let at = reader.at() + behind.len() - behind.trim_start().len();
            Err(SyntaxError::new(at, "unexpected text after the value"))
        }
    }
}
