//! Reads histories that other tools recorded.
//!
//! `source` streams a file through the parser of its format. The parsers `jepsen`, `json`, `txt`, `log` and `sessions`
//! yield events (`raw`), which `assemble` pairs under the same rules for all formats. `intervals` reads JSON and CSV
//! with one record for each operation. `exported` reads the EDN that this project writes.
//!
//! `edn` and `scalar` read the notation that most formats share, `fields` knows the names of fields, and `status` the
//! words for outcomes. `ignored` and `absent` find the other readings of fields and errors. `format`
//! recognises a format, and `unrecognised` explains why none was recognised. `completions` adds missing invocations,
//! `times` orders events by their times, `workload` infers the workload, and `unsupported` names the tests that have
//! none.
//!
//! All readers follow these rules:
//!
//! - A reader refuses malformed input, and reports the line, the column and what was expected. Harmless oddities
//!   become warnings on the history.
//! - Where a file has several readings, a reader takes the usual one, and lists the others as [`Guess`]es.
//! - The clocks of other tools are unreliable, so events are ordered by line ([`Order::Position`]).
//! - Only the operations stay in memory. Events wait only if they must be sorted by time.
//!
//! The readers do not decompress files, do not open files, and do not judge operations.
//!
//! [`Order::Position`]: crate::Order::Position

mod absent;
mod assemble;
mod clock;
mod completions;
mod edn;
mod exported;
mod fields;
mod format;
mod ignored;
mod intervals;
mod jepsen;
mod json;
mod log;
mod options;
mod raw;
mod scalar;
mod sessions;
mod source;
mod status;
mod text;
mod times;
mod txt;
mod unrecognised;
mod unsupported;
mod workload;

use crate::encoding::{self, BlockDecoder, Misfit};
use crate::{
    Event, Guess, History, HistoryError, LONGEST_LINE_BYTES, Operation, Order, read_jsonl,
};
use assemble::Events;
use intervals::Records;
use serde_json::Value;
use source::{FIRST_BLOCK_BYTES, Remarks, Source};
use std::io::{BufRead, BufReader, Read};
use text::{Place, SyntaxError};

pub use fields::FieldName;
pub use format::{Format, ParseFormatError};
pub use options::ForeignOptions;
pub use unrecognised::Unrecognised;

/// The error of a compare-and-set that found another value.
const MISMATCH: &str = "mismatch";

/// Reads one history from one file of another tool, or from several.
///
/// The lines of several files are numbered on, as if they were one file.
pub struct ForeignReader<'a> {
    options: &'a ForeignOptions,
    /// `None` before the first file.
    collected: Option<Collected>,
    next_line: u64,
    remarks: Remarks,
}

enum Collected {
    Events(Box<Events>),
    Records(Box<Records>),
    Export(Box<History>, Vec<u64>),
}

impl<'a> ForeignReader<'a> {
    /// Creates a reader that has read nothing.
    #[must_use]
    pub fn new(options: &'a ForeignOptions) -> Self {
        Self { options, collected: None, next_line: 1, remarks: Remarks::default() }
    }

    /// Returns the number that the first line of the next file gets.
    #[must_use]
    pub fn next_line(&self) -> u64 {
        self.next_line
    }

    /// Reads a file of this format. A second file needs [`ForeignOptions::is_joined`].
    ///
    /// # Errors
    /// [`HistoryError`] names the line, the column if it is known, and what was expected.
    pub fn add(&mut self, format: Format, input: &mut dyn Read) -> Result<(), HistoryError> {
        let options = self.options;
        let place = Place { line: self.next_line, column: 1 };
        let mut input = BufReader::new(input);
        let beginning = read_beginning(&mut input, format, place)?;
        let text = encoding::decode_lossy(&beginning);
        if let Some(Misfit { at, problem, advice }) = Misfit::find(&text) {
            return Err(place.locate(&text, SyntaxError::new(at, format!("{problem}; {advice}"))));
        }

        let format = format.refined(&text, &options.fields);
        let settings = exported::settings(&text, format);
        let stated_as = if settings.is_some() { Format::Jsonl } else { format };
        options.check(stated_as).map_err(|problem| place.refuse(problem))?;

        let marked = beginning.strip_prefix("\u{feff}".as_bytes());
        let source = &mut Source {
            input: &mut marked.unwrap_or(&beginning).chain(input),
            decoder: BlockDecoder::new(format == Format::Csv && marked.is_none()),
            options,
            place,
            remarks: &mut self.remarks,
        };
        let has_records = matches!(format, Format::Csv | Format::Records);
        if let Some(settings) = settings {
            let (history, lines) = exported::read(source, settings)?;
            self.collected = Some(Collected::Export(Box::new(history), lines));
            return Ok(());
        }
        let collected = self.collected.get_or_insert_with(|| match has_records {
            true => Collected::Records(Box::default()),
            false => Collected::Events(Box::new(Events::new(format, options))),
        });
        match collected {
            Collected::Records(records) if has_records => records.read(source, format)?,
            Collected::Events(events) if events.format == format => events.read(source)?,
            _ => return Err(place.refuse(format!("the files before it are not {format}"))),
        }
        self.next_line = source.place.line + 1;
        Ok(())
    }

    /// Returns the history, and the line of each of its operations.
    ///
    /// # Errors
    /// [`HistoryError`] names the line of an operation that does not fit the others.
    pub fn finish(self) -> Result<(History, Vec<u64>), HistoryError> {
        let has_keywords = matches!(self.collected, Some(Collected::Events(_)));
        // In an export, errors mean what they mean in the native format.
        let is_export = matches!(self.collected, Some(Collected::Export(..)));
        let seeks_errors = !is_export && !self.options.absent.contains(&Value::Null);
        let (mut history, lines) = match self.collected {
            None => return Err(HistoryError::Empty),
            Some(Collected::Events(events)) => events.finish(self.next_line - 1, self.options)?,
            Some(Collected::Records(records)) => {
                records.finish(self.next_line - 1, self.options)?
            }
            Some(Collected::Export(history, lines)) => (*history, lines),
        };
        add_remarks(self.remarks, &mut history, &lines);
        // A read of all accounts cannot miss a key.
        if seeks_errors && history.header.workload != "bank" {
            history.guesses.extend(absent::read_errors(&history));
        }

        for word in self.options.absent.iter().filter(|word| !word.is_null()) {
            // A keyword is read without its colon.
            let keyword =
                word.as_str().and_then(|text| text.strip_prefix(':')).filter(|_| has_keywords);
            let word = keyword.map_or_else(|| word.clone(), Into::into);
            let is_enqueue = |it: &Operation| it.f == "enqueue" && it.input == word;
            if let Some(position) = history.operations.iter().position(is_enqueue) {
                let problem = "the word of --absent is enqueued here, so a dequeue that returns it \
                               may have found it or nothing; record an empty queue as null";
                return Err(Place { line: lines[position], column: 1 }.refuse(problem));
            }
            history.read_as_absent(&word);
        }
        Ok((history, lines))
    }
}

/// Tells a history about the marks and the unfinished lines of its files. `lines` has the line of each operation.
fn add_remarks(remarks: Remarks, history: &mut History, lines: &[u64]) {
    if remarks.marks > 0 {
        let why = "have no client and no function, and count as marks";
        history.warnings.push(format!("{} of the lines {why}", remarks.marks));
    }
    if let Some(error) = remarks.cut_line {
        let why = "the last line has no newline: it may have been cut, and is left out";
        history.warnings.push(format!("{why} ({error})"));
        history.left_out = true;
        // Where the lines give the order, nothing can depend on the last one.
        history.guesses.extend((history.order == Order::Time).then_some(Guess::LostOperation));
    }
    for last in remarks.open_lines {
        let earlier = history.operations.iter().zip(lines).filter(|(_, line)| **line <= last);
        let operation = earlier.max_by_key(|(operation, line)| match history.order {
            Order::Position => operation.end.unwrap_or(operation.start),
            Order::Time => **line,
        });
        history.guesses.extend(operation.map(|(operation, _)| Guess::LastLine(operation.index)));
    }
}

/// Reads enough of a file to tell what it is. UTF-16 is converted as a whole, to UTF-8 with a byte order mark.
fn read_beginning(
    input: &mut impl BufRead,
    format: Format,
    place: Place,
) -> Result<Vec<u8>, HistoryError> {
    let failed = |source| HistoryError::Read { line: place.line, source };
    let mut bytes = Vec::new();
    input.take(FIRST_BLOCK_BYTES as u64).read_to_end(&mut bytes).map_err(failed)?;
    if encoding::is_utf16(&bytes) {
        input.read_to_end(&mut bytes).map_err(failed)?;
        return Ok(format!("\u{feff}{}", encoding::decode(&bytes)?).into_bytes());
    }
    // The first line of an export holds its header.
    if format == Format::Edn && bytes.starts_with(b"{") {
        input.take(LONGEST_LINE_BYTES).read_until(b'\n', &mut bytes).map_err(failed)?;
    }
    Ok(bytes)
}

/// Reads a history in any format.
///
/// A native history is read as by [`read_jsonl`]. A workload or initial value in the options
/// overrides the header.
///
/// # Errors
/// [`HistoryError`] names the line, the column if it is known, and what was expected.
pub fn read_foreign(bytes: &[u8], options: &ForeignOptions) -> Result<History, HistoryError> {
    if options.format != Format::Jsonl {
        return read_with_lines(bytes, options).map(|(history, _)| history);
    }
    if options.independent {
        let problem = "this history is in the native format: its keys are in its `key` fields";
        return Err(HistoryError::Header { column: 1, problem: problem.to_owned() });
    }
    // `read_jsonl` checks UTF-8 line by line, so that the last line may end within a character.
    let mut history = match encoding::is_utf16(bytes) {
        true => read_jsonl(encoding::decode(bytes)?.as_bytes())?,
        false => read_jsonl(bytes)?,
    };
    options.override_header(&mut history);
    Ok(history)
}

fn read_with_lines(
    mut input: impl Read,
    options: &ForeignOptions,
) -> Result<(History, Vec<u64>), HistoryError> {
    let mut reader = ForeignReader::new(options);
    reader.add(options.format, &mut input)?;
    reader.finish()
}

/// Returns the line of the operation with this index, counted from 1. A history does not store line
/// numbers, so this parses the input again.
#[must_use]
pub fn line_of_operation(input: impl Read, options: &ForeignOptions, index: u64) -> Option<u64> {
    if options.format == Format::Jsonl {
        let is_wanted =
            |line: &str| serde_json::from_str(line).is_ok_and(|event: Event| event.index == index);
        let mut lines = BufReader::new(input).lines().map_while(Result::ok).zip(1..);
        return lines.find(|(line, _)| is_wanted(line)).map(|(_, number)| number);
    }
    let (history, lines) = read_with_lines(input, options).ok()?;
    let position = history.operations.iter().position(|operation| operation.index == index)?;
    Some(lines[position])
}
