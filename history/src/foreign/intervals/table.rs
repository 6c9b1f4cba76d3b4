//! Reads records from CSV, with commas, semicolons, tabs or bars between the cells.
//!
//! The parser is stricter than the `csv` crate, which reads an unclosed quote up to the end of the file. That would
//! drop operations without a word.

use super::record::{Field, Record, Title, are_of_record};
use super::refuse;
use crate::foreign::scalar::shortened;
use crate::foreign::text::{SyntaxError, Text};
use crate::{HistoryError, parse_value};
use serde_json::Value;
use std::borrow::Cow;
use std::collections::BTreeSet;

const SEPARATORS: [char; 4] = [',', ';', '\t', '|'];

/// Within how many lines with text, and how many bytes, the titles must be.
const SEARCHED_LINES: usize = 20;
const SEARCHED_BYTES: usize = 1 << 20;

/// Returns whether a text has the titles of a table of operations near its beginning.
pub(in crate::foreign) fn is_table(text: &str) -> bool {
    find_titles(text).is_some()
}

/// Returns whether a line has several titles of a table of operations.
pub(in crate::foreign) fn has_some_titles(line: &str) -> bool {
    line.split(SEPARATORS).filter_map(Title::parse).count() >= 3
}

/// Returns the offset of the line with the titles, and the separator.
fn find_titles(text: &str) -> Option<(usize, char)> {
    let mut at = 0;
    let lines = text.split_inclusive('\n').map(|line| {
        at += line.len();
        (at - line.len(), line)
    });
    let lines = lines.take_while(|(at, line)| at + line.len() <= SEARCHED_BYTES);
    for (at, line) in lines.filter(|(_, line)| !line.trim().is_empty()).take(SEARCHED_LINES) {
        // The names in JSON and EDN would look like titles.
        if line.contains('{') {
            return None;
        }
        for separator in SEPARATORS {
            let titles = line.split(separator).filter_map(Title::parse);
            let fields = Vec::from_iter(titles.map(|title| title.field));
            if fields.len() >= 3 && !line.contains("\t:") && are_of_record(&fields) {
                return Some((at, separator));
            }
        }
    }
    None
}

/// Returns a record for each row below the titles. Adds the titles that mean nothing to `ignored`.
pub(super) fn read(
    text: &Text<'_>,
    ignored: &mut BTreeSet<String>,
) -> Result<Vec<Record>, HistoryError> {
    let input = text.as_str();
    let (at, separator) = find_titles(input).ok_or_else(|| refuse(1, "expected titles"))?;
    let mut rows = Rows { input, at, separator };
    let names = rows.next_row().map_err(|error| text.refuse(error))?;
    let names = Vec::from_iter(names.into_iter().map(|name| name.text));
    let is_padded = has_padding(&input[at..rows.at], separator);

    let titles = Vec::from_iter(names.iter().map(|name| Title::parse(name)));
    refuse_rows_above(text, at, separator, titles.iter().flatten().count())?;
    let unknown = names.iter().filter(|name| !name.is_empty() && Title::parse(name).is_none());
    ignored.extend(unknown.map(|name| shortened(name).to_owned()));
    // A row may omit the cells after the last title that means something.
    let width = titles.iter().rposition(Option::is_some).map_or(0, |last| last + 1);

    let mut records = Vec::new();
    while rows.at < input.len() {
        text.proceed(rows.at)?;
        let line = text.line(rows.at);
        let cells = rows.next_row().map_err(|error| text.refuse(error))?;
        // Files that were joined repeat their titles.
        let texts = || cells.iter().map(|cell| &cell.text);
        if texts().all(|text| text.is_empty()) || texts().eq(&names) {
            continue;
        }
        if cells.len() < width || texts().skip(names.len()).any(|text| !text.is_empty()) {
            let problem = format!(
                "this row has {} cells, and there are {} titles; give each row every cell, and put \
                 quotes around a cell that contains {separator:?}",
                cells.len(),
                names.len()
            );
            return Err(refuse(line, problem));
        }

        let padding = if is_padded { Padding::Table } else { Padding::of_row(&titles, &cells) };
        let mut record = Record::new(line);
        for ((title, name), cell) in titles.iter().zip(&names).zip(&cells) {
            let Some(title) = *title else { continue };
            let set =
                cell.value(title.field, padding).and_then(|value| record.set(title, name, value));
            set.map_err(|problem| refuse(line, problem))?;
        }
        record.unpack(ignored).map_err(|problem| refuse(line, problem))?;
        records.push(record);
    }

    if records.is_empty() {
        return Err(refuse(text.line(at), "there is no operation below these titles"));
    }
    Ok(records)
}

/// Fails if a line above the titles has so many cells that it may be an operation, as after sorting the lines.
fn refuse_rows_above(
    text: &Text<'_>,
    titles_at: usize,
    separator: char,
    known_titles: usize,
) -> Result<(), HistoryError> {
    let filled = |line: &str| line.split(separator).filter(|cell| !cell.trim().is_empty()).count();
    let mut above = text.lines().take_while(|line| line.at < titles_at);
    match above.find(|line| filled(line.text) >= (known_titles / 2).max(3)) {
        Some(line) => {
            Err(refuse(line.number, "this row is above the titles; move them to the top"))
        }
        None => Ok(()),
    }
}

/// Returns whether a row has a space beside a separator, outside of quotes.
fn has_padding(row: &str, separator: char) -> bool {
    let mut outside_quotes = row.trim().split('"').step_by(2);
    outside_quotes.any(|part| part.split(separator).any(|cell| cell != cell.trim()))
}

/// Where a table has spaces that belong to no value.
#[derive(Clone, Copy)]
enum Padding {
    /// Around the titles, and so around any cell.
    Table,
    /// Around the start or the function of a row, but not around the titles.
    Row,
    None,
}

impl Padding {
    fn of_row(titles: &[Option<Title>], cells: &[Cell<'_>]) -> Self {
        let is_padded = titles.iter().zip(cells).any(|(title, cell)| {
            let field = title.map(|title| title.field);
            cell.untrimmed.is_some() && matches!(field, Some(Field::Function | Field::Start))
        });
        if is_padded { Self::Row } else { Self::None }
    }
}

struct Cell<'a> {
    /// What is within the quotes, or else the cell without the spaces around it.
    text: Cow<'a, str>,
    /// The whole cell, if it has spaces around it and no quotes.
    untrimmed: Option<&'a str>,
}

impl Cell<'_> {
    /// Converts the cell. Spaces around an argument or an answer belong to it, unless they are padding.
    fn value(&self, field: Field, padding: Padding) -> Result<Value, String> {
        let trimmed = value(field, &self.text)?;
        let is_data = matches!(
            field,
            Field::Value | Field::Input | Field::Expected | Field::New | Field::Output
        );
        if !is_data || trimmed.is_array() || trimmed.is_object() {
            return Ok(trimmed);
        }

        match (self.untrimmed, padding) {
            (Some(whole), Padding::None) => Ok(whole.into()),
            (Some(whole), Padding::Row) if trimmed.is_string() => Err(format!(
                "the spaces around `{}` may be padding or part of the value; remove them, or put \
                 quotes around the value",
                shortened(whole)
            )),
            // JSON would drop the spaces within the quotes of `"1 "`.
            _ if self.text != self.text.trim() => Ok(Value::from(&*self.text)),
            _ => Ok(trimmed),
        }
    }
}

/// Converts the text of a cell. An argument or an answer is JSON if it can be, and otherwise text.
fn value(field: Field, cell: &str) -> Result<Value, String> {
    let is = |words: &[&str]| words.iter().any(|word| cell.eq_ignore_ascii_case(word));
    match field {
        _ if cell.is_empty() => Ok(Value::Null),
        // The keys `7` and `007` differ.
        Field::Key | Field::Client => {
            let number = cell.parse::<i64>().ok().filter(|number| number.to_string() == cell);
            Ok(number.map_or_else(|| cell.into(), Value::from))
        }
        Field::Function => Ok(cell.into()),
        _ if is(&["null", "nil", "<nil>", "(nil)", "none", "\\N"]) => Ok(Value::Null),
        Field::Start | Field::End => Ok(cell.into()),
        _ if is(&["true", "false"]) => Ok(is(&["true"]).into()),
        _ => match parse_value(cell) {
            Ok(value) => Ok(value),
            Err(_) if cell.starts_with(['[', '{']) && field != Field::Error => Err(format!(
                "`{}` is not JSON; write a list as [1,2], within the quotes of its cell",
                shortened(cell)
            )),
            Err(_) => Ok(cell.into()),
        },
    }
}

/// Splits a text into rows and cells, as in RFC 4180.
struct Rows<'a> {
    input: &'a str,
    at: usize,
    separator: char,
}

impl<'a> Rows<'a> {
    fn next_row(&mut self) -> Result<Vec<Cell<'a>>, SyntaxError> {
        let mut cells = Vec::new();
        loop {
            cells.push(self.next_cell()?);
            let is_last = !self.input[self.at..].starts_with(self.separator);
            self.at = self.input.len().min(self.at + 1);
            if is_last {
                return Ok(cells);
            }
        }
    }

    /// Reads up to the next separator or newline.
    fn next_cell(&mut self) -> Result<Cell<'a>, SyntaxError> {
        let open = self.at;
        let bare = self.until_separator();
        if !bare.trim_start().starts_with('"') {
            let whole = bare.trim_end_matches('\r');
            let untrimmed = (whole != whole.trim()).then_some(whole);
            return Ok(Cell { text: whole.trim().into(), untrimmed });
        }

        let content = open + (bare.len() - bare.trim_start().len()) + 1;
        self.at = content;
        loop {
            let Some(length) = self.input[self.at..].find('"') else {
                return Err(SyntaxError::new(open, "this quote is never closed"));
            };
            self.at += length + 1;
            // A doubled quote stands for one quote, and does not end the cell.
            if !self.input[self.at..].starts_with('"') {
                break;
            }
            self.at += 1;
        }

        let cell = self.input[content..self.at - 1].replace("\"\"", "\"");
        if !self.until_separator().trim().is_empty() {
            let problem =
                "text follows the closing quote of this cell; double each quote within it";
            return Err(SyntaxError::new(open, problem));
        }
        Ok(Cell { text: cell.into(), untrimmed: None })
    }

    fn until_separator(&mut self) -> &'a str {
        let rest = &self.input[self.at..];
        let length = rest.find([self.separator, '\n']).unwrap_or(rest.len());
        self.at += length;
        &rest[..length]
    }
}
