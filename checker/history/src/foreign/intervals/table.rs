//! Reads records from CSV, with commas, semicolons, tabs or bars between the cells.
//!
//! The parser is stricter than the `csv` crate, which reads an unclosed quote up to the end of the file. That would
//! drop operations without a word.

use super::call::{Call, Interpreter};
use super::record::{Record, are_of_record};
use crate::foreign::ForeignOptions;
use crate::foreign::fields::{Field, FieldName, Title};
use crate::foreign::scalar::shortened;
use crate::foreign::source::{Block, FIRST_BLOCK_BYTES, Progress};
use crate::foreign::text::{SyntaxError, lines};
use crate::name::NameInterner;
use crate::{parse_value, value_text};
use serde_json::Value;
use std::borrow::Cow;

const SEPARATORS: [char; 4] = [',', ';', '\t', '|'];

/// How many cells a row may have. The titles cannot be more, because they are in the first block.
const MOST_CELLS: usize = FIRST_BLOCK_BYTES;

/// Within how many lines with text the titles must be.
const SEARCHED_LINES: usize = 20;

/// Returns whether a text has the titles of a table of operations near its beginning.
pub(in crate::foreign) fn is_table(text: &str, fields: &[FieldName]) -> bool {
    find_titles(text, fields).is_some()
}

/// Returns the cells of a line if several are titles of a table of operations.
pub(in crate::foreign) fn some_titles(line: &str) -> Option<Vec<&str>> {
    let cells = line.split(SEPARATORS).map(str::trim);
    let known = cells.clone().filter_map(|name| Title::parse(&[], name));
    (known.count() >= 2).then(|| cells.collect())
}

/// Returns the offset of the line with the titles, and the separator.
fn find_titles(text: &str, fields: &[FieldName]) -> Option<(usize, char)> {
    let near = lines(text).take_while(|line| line.at + line.text.len() <= FIRST_BLOCK_BYTES);
    // The names in JSON and EDN would look like titles.
    for line in near.take(SEARCHED_LINES).take_while(|line| !line.text.contains('{')) {
        for separator in SEPARATORS {
            let names = line.text.split(separator);
            let known = names.clone().filter_map(|name| Title::parse(fields, name)).count();
            if known >= 3 && !line.text.contains("\t:") && are_of_record(names, fields) {
                return Some((line.at, separator));
            }
        }
    }
    None
}

/// What the titles say about the rows below them.
#[derive(Clone, PartialEq)]
pub(super) struct Columns {
    names: Vec<String>,
    titles: Vec<Option<Title>>,
    separator: char,
    is_padded: bool,
}

/// Parses the rows of a block. The first block has the titles.
pub(super) fn parse(
    block: &Block,
    progress: &mut Progress<Option<Columns>, Call>,
    names: &mut NameInterner,
    options: &ForeignOptions,
) -> Result<(), SyntaxError> {
    let input = block.whole_lines();
    let columns = match &mut progress.state {
        Some(columns) => columns,
        state => {
            let columns;
            (columns, progress.at) = Columns::read(input, &options.fields)?;
            state.insert(columns)
        }
    };

    let mut interpreter = Interpreter::new(options, names);
    let mut record = Record::default();
    let mut rows = Rows { input, at: progress.at, separator: columns.separator };
    let mut cells = Vec::new();
    while rows.at < input.len() {
        let at = rows.at;
        rows.next_row(&mut cells)?;
        // Files that were joined repeat their titles.
        let texts = || cells.iter().map(|cell| &*cell.text);
        if cells[0].text.starts_with('#') && cells.len() <= columns.names.len() / 2 {
            progress.items.push((at, None));
        } else if !texts().all(str::is_empty) && !texts().eq(&columns.names) {
            let call =
                columns.fill(&mut record, &cells).and_then(|()| interpreter.call(&mut record));
            let is_cut = !input[..rows.at].ends_with('\n');
            progress
                .items
                .push((at, Some(call.map_err(|problem| SyntaxError { at, problem, is_cut })?)));
        }
        progress.at = rows.at;
    }
    Ok(())
}

impl Columns {
    /// Finds the titles. Also returns the offset of the first row.
    fn read(input: &str, fields: &[FieldName]) -> Result<(Self, usize), SyntaxError> {
        let (at, separator) = find_titles(input, fields).ok_or_else(|| {
            SyntaxError::new(0, "expected titles such as client,op,key,value,result,start,end")
        })?;
        let mut rows = Rows { input, at, separator };
        let mut cells = Vec::new();
        rows.next_row(&mut cells)?;
        let names = Vec::from_iter(cells.into_iter().map(|name| name.text.into_owned()));
        let titles = Vec::from_iter(names.iter().map(|name| Title::parse(fields, name)));

        // A line with so many cells may be an operation, as after sorting the lines.
        let many = (titles.iter().flatten().count() / 2).max(3);
        let filled =
            |line: &str| line.split(separator).filter(|cell| !cell.trim().is_empty()).count();
        if let Some(line) = lines(&input[..at]).find(|line| filled(line.text) >= many) {
            let problem = "this row is above the titles; move them to the top";
            return Err(SyntaxError::new(line.at, problem));
        }
        let is_padded = has_padding(&input[at..rows.at], separator);
        Ok((Self { names, titles, separator, is_padded }, rows.at))
    }

    fn fill(&self, record: &mut Record, cells: &[Cell<'_>]) -> Result<(), String> {
        let Self { names, titles, separator, is_padded } = self;
        // A row may omit the cells after the last title that means something.
        if titles.iter().skip(cells.len()).flatten().any(|title| title.field != Field::Ignored)
            || cells.iter().skip(names.len()).any(|cell| !cell.text.is_empty())
        {
            return Err(format!(
                "this row has {} cells, and there are {} titles; give each row every cell, and put \
                 quotes around a cell that contains {separator:?}",
                cells.len(),
                names.len()
            ));
        }

        let padding = if *is_padded { Padding::Table } else { Padding::of_row(titles, cells) };
        for ((title, name), cell) in titles.iter().zip(names).zip(cells) {
            let field = title.map_or(Field::Ignored, |title| title.field);
            if let (Some(number), Some(_), None) = (integer(&cell.text), title, cell.untrimmed) {
                record.set(*title, name, number.into())?;
                continue;
            }
            let value = cell.value(field, padding)?;
            let is_written = matches!(field, Field::Value | Field::Input | Field::New);
            if is_written && is_respelled(&value, &cell.text) {
                record.extras.get_or_insert_default().spelling = Some((*cell.text).into());
            }
            if title.is_some() || !name.is_empty() {
                record.set(*title, name, value)?;
            }
        }
        Ok(())
    }
}

/// Returns whether JSON has another spelling for the number, the truth value or the null in a cell.
fn is_respelled(value: &Value, text: &str) -> bool {
    let is_plain = text.bytes().all(|byte| byte.is_ascii_digit());
    let is_scalar = value.is_number() || value.is_boolean() || value.is_null();
    !is_plain && is_scalar && value_text(value) != text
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
    is_quoted: bool,
}

impl Cell<'_> {
    /// Converts the cell. Spaces around an argument or an answer belong to it, unless they are padding.
    #[inline]
    fn value(&self, field: Field, padding: Padding) -> Result<Value, String> {
        let trimmed = value(field, &self.text)?;
        use Field::{Expected, Input, New, Output, ReadOutput};
        let is_data = matches!(field, Field::Value | Input | Expected | New | Output | ReadOutput);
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
            _ if self.is_quoted && self.text != self.text.trim() => Ok(Value::from(&*self.text)),
            _ => Ok(trimmed),
        }
    }
}

/// Parses an integer in its usual spelling. The keys `7` and `007` differ.
fn integer(cell: &str) -> Option<i64> {
    let is_usual = matches!(cell.as_bytes(), [b'0'] | [b'1'..=b'9', ..] | [b'-', b'1'..=b'9', ..]);
    is_usual.then(|| cell.parse().ok())?
}

/// Converts the text of a cell. An argument or an answer is JSON if it can be, and otherwise text.
fn value(field: Field, cell: &str) -> Result<Value, String> {
    if let Some(number) = integer(cell) {
        return Ok(number.into());
    }
    let is = |words: &[&str]| words.iter().any(|word| cell.eq_ignore_ascii_case(word));
    match field {
        _ if cell.is_empty() => Ok(Value::Null),
        Field::Key | Field::Client | Field::Function | Field::Ignored => Ok(cell.into()),
        _ if is(&["null", "nil", "<nil>", "(nil)", "none", "\\N"]) => Ok(Value::Null),
        Field::Start | Field::End => Ok(cell.into()),
        _ if is(&["true", "false"]) => Ok(is(&["true"]).into()),
        _ if cell.starts_with(char::is_alphabetic) => Ok(cell.into()),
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
    fn next_row(&mut self, cells: &mut Vec<Cell<'a>>) -> Result<(), SyntaxError> {
        cells.clear();
        while cells.len() < MOST_CELLS {
            cells.push(self.next_cell()?);
            let is_last = self.input.as_bytes().get(self.at) != Some(&(self.separator as u8));
            self.at = self.input.len().min(self.at + 1);
            if is_last {
                return Ok(());
            }
        }
        let problem =
            format!("this row has more than {MOST_CELLS} cells; give it one for each title");
        Err(SyntaxError::new(self.at, problem))
    }

    /// Reads up to the next separator or newline.
    fn next_cell(&mut self) -> Result<Cell<'a>, SyntaxError> {
        let open = self.at;
        let bare = self.until_separator();
        let is_plain = |byte: &u8| byte.is_ascii_graphic() && *byte != b'"';
        if bare.as_bytes().first().is_none_or(is_plain)
            && bare.as_bytes().last().is_none_or(is_plain)
        {
            return Ok(Cell { text: bare.into(), untrimmed: None, is_quoted: false });
        }
        let whole = bare.trim_suffix('\r');
        let text = whole.trim();
        if !text.starts_with('"') {
            let untrimmed = (whole.len() != text.len()).then_some(whole);
            return Ok(Cell { text: text.into(), untrimmed, is_quoted: false });
        }

        let content = open + (bare.len() - bare.trim_start().len()) + 1;
        self.at = content;
        loop {
            let Some(length) = self.input[self.at..].find('"') else {
                return Err(SyntaxError::cut(open, "this quote is never closed"));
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
        Ok(Cell { text: cell.into(), untrimmed: None, is_quoted: true })
    }

    #[inline]
    fn until_separator(&mut self) -> &'a str {
        let rest = &self.input[self.at..];
        let length = rest.bytes().position(|byte| byte == self.separator as u8 || byte == b'\n');
        let length = length.unwrap_or(rest.len());
        self.at += length;
        &rest[..length]
    }
}
