//! Reads histories that other tools recorded.
//!
//! Jepsen, Knossos, elle-cli, Porcupine and others record the same data in different formats. Each
//! format has a reader (`jepsen`, `txt`, `log`, `porcupine`, `elle`, `sessions`) that turns bytes
//! into recorded events. `assemble` turns these events into a history, with the same rules for all formats. `edn`
//! and `scalar` read the notation that most formats share. `format` recognises a format, and
//! `unrecognised` explains why no format was recognised. `completions` adds missing invocations, `workload` infers the
//! workload, and `unsupported` names the tests that have none. `exported` reads the EDN that this project writes.
//! `intervals` reads JSON and CSV with one record for each operation, and orders them by time.
//!
//! All readers follow these rules:
//!
//! - A reader never guesses. It refuses malformed input, and reports the line, the column and what
//!   was expected. Harmless oddities become warnings on the history.
//! - The clocks of other tools are unreliable, so events are ordered by line ([`Order::Position`]).
//! - Memory use is linear in the size of the input, and values that are nested too deeply are
//!   refused.
//!
//! The readers do not decompress files, do not open files, and do not interpret operations.
//!
//! A completion may reorder the steps of a transaction, if the steps of each key keep their order.
//! In an invocation, `[:r key]` means `[:r key nil]`.
//!
//! [`Order::Position`]: crate::Order::Position

mod assemble;
mod completions;
mod edn;
mod elle;
mod exported;
mod format;
mod intervals;
mod jepsen;
mod log;
mod porcupine;
mod raw;
mod scalar;
mod sessions;
mod text;
mod times;
mod txt;
mod unrecognised;
mod unsupported;
mod workload;

use crate::{Event, Header, History, HistoryError, Order, encoding, read_jsonl};
use serde_json::Value;
use std::borrow::Cow;
use text::{SyntaxError, Text};

pub use format::{Format, ParseFormatError};
pub use unrecognised::Unrecognised;

/// The error of a compare-and-set that found another value.
const MISMATCH: &str = "mismatch";

/// Options for reading a history that another tool recorded.
#[derive(Clone, Debug, PartialEq)]
pub struct ForeignOptions {
    /// The format of the history. [`Format::detect`] can find it.
    pub format: Format,
    /// The workload of the history. If `None`, the workload is inferred from the functions, which
    /// must fit exactly one workload.
    pub workload: Option<String>,
    /// Whether each value is a pair of a key and a value, as Jepsen's independent tests print it.
    pub independent: bool,
    /// The initial value of every key. The default is the initial value that the format defines, or
    /// else null.
    pub initial: Option<Value>,
}

impl ForeignOptions {
    /// Creates options for a format. Everything else is inferred from the history.
    #[must_use]
    pub fn new(format: Format) -> Self {
        Self { format, workload: None, independent: false, initial: None }
    }

    /// Returns whether a user's model will judge the history.
    fn has_model(&self) -> bool {
        self.workload.as_deref() == Some("model")
    }

    /// Like [`read_foreign`], but calls `stop` about once per MiB of another tool's history.
    ///
    /// # Errors
    /// As [`read_foreign`], and [`HistoryError::Read`] once `stop` returns true.
    pub fn read_until(
        &self,
        bytes: &[u8],
        stop: &dyn Fn() -> bool,
    ) -> Result<History, HistoryError> {
        read(bytes, self, stop, false)
    }

    /// Like [`Self::read_until`], for a workload in which only the final reads must be up to date. A read that the
    /// file marks as final gets the argument `"final"`, even if this crate does not know the workload.
    ///
    /// # Errors
    /// As [`Self::read_until`].
    pub fn read_with_final_reads(
        &self,
        bytes: &[u8],
        stop: &dyn Fn() -> bool,
    ) -> Result<History, HistoryError> {
        read(bytes, self, stop, true)
    }
}

/// Reads a history in any format.
///
/// A native history is read as by [`read_jsonl`]. A workload or initial value in the options
/// overrides the header.
///
/// # Errors
/// [`HistoryError`] names the line, the column if it is known, and what was expected.
pub fn read_foreign(bytes: &[u8], options: &ForeignOptions) -> Result<History, HistoryError> {
    options.read_until(bytes, &|| false)
}

/// Reads a history. `is_eventual` says that only final reads must be up to date.
fn read(
    bytes: &[u8],
    options: &ForeignOptions,
    stop: &dyn Fn() -> bool,
    is_eventual: bool,
) -> Result<History, HistoryError> {
    if options.format == Format::Jsonl {
        return read_own_format(bytes, options);
    }
    let (format, decoded) = decode(bytes, options.format)?;
    let options = &ForeignOptions { format, ..options.clone() };
    let mut text = Text::until(&decoded, stop);

    let Some(reader) = reader(format) else { return intervals::read(&text, options) };
    if matches!(options.format, Format::Edn | Format::Porcupine)
        && let Some(settings) = exported::settings(&text)
    {
        return exported::read(&text, settings, options);
    }

    text.marks_sets = options.has_model();
    let recorded = reader(&text)?;
    // If the caller stopped the reading, the events may be incomplete, so fail here.
    text.proceed(text.as_str().len())?;
    if recorded.events.is_empty() {
        let problem = format!("there is no operation in this history of format {}", options.format);
        return Err(text.refuse(SyntaxError::new(text.as_str().len(), problem)));
    }

    let mut history = assemble::assemble(recorded, options, is_eventual)?;
    if options.format == Format::IsoVista {
        sessions::state_initial_value(&mut history);
    }
    Ok(history)
}

/// Returns the format of a file, which may be more exact than the `named` one, and its text.
fn decode(bytes: &[u8], named: Format) -> Result<(Format, Cow<'_, str>), HistoryError> {
    let format = named.refined(bytes);
    let decode = if format == Format::Csv { encoding::decode_table } else { encoding::decode };
    Ok((format, decode(bytes)?))
}

/// Returns the 1-based line number of the event with this index. A history does not store line
/// numbers, so this parses the input again.
#[must_use]
pub fn line_of_event(bytes: &[u8], format: Format, index: u64) -> Option<u64> {
    let (format, decoded) = decode(bytes, format).ok()?;
    let text = Text::new(&decoded);
    if format == Format::Jsonl {
        let is_event =
            |line| serde_json::from_str(line).is_ok_and(|event: Event| event.index == index);
        return text
            .lines()
            .find(|line| !line.text.is_empty() && is_event(line.text))
            .map(|line| line.number);
    }
    let Some(reader) = reader(format) else {
        return intervals::line_of_event(&text, format, index);
    };
    assemble::line_of_event(reader(&text).ok()?.events, format, index)
}

type Reader = fn(&Text<'_>) -> Result<raw::RecordedEvents, HistoryError>;

/// Returns the reader of a format, or `None` if the format does not go through `assemble`.
fn reader(format: Format) -> Option<Reader> {
    Some(match format {
        Format::Jsonl | Format::Csv | Format::Records => return None,
        Format::Edn => jepsen::read,
        Format::Txt => txt::read,
        Format::Log => log::read,
        Format::Porcupine => porcupine::read,
        Format::Elle => elle::read,
        Format::Awdit => sessions::read_awdit,
        Format::IsoVista => sessions::read_isovista,
    })
}

fn read_own_format(bytes: &[u8], options: &ForeignOptions) -> Result<History, HistoryError> {
    if options.independent {
        let problem = "this history is in the native format: its keys are in its `key` fields";
        return Err(HistoryError::Header { column: 1, problem: problem.to_owned() });
    }
    // `read_jsonl` checks UTF-8 line by line, so that the last line may end within a character.
    let mut history = match encoding::is_utf16(bytes) {
        true => read_jsonl(encoding::decode(bytes)?.as_bytes())?,
        false => read_jsonl(bytes)?,
    };
    override_header(&mut history, options);
    Ok(history)
}

/// Replaces the workload and the initial value that a file states with those in the options.
fn override_header(history: &mut History, options: &ForeignOptions) {
    if let Some(workload) = &options.workload {
        history.header.workload.clone_from(workload);
        history.workload_assumed = false;
    }
    if let Some(initial) = &options.initial {
        history.header.initial.clone_from(initial);
        history.initial_assumed = false;
    }
}

/// Pairs the events into a history. `lines` holds the line of each event, for the error.
fn pair(
    header: Header,
    events: Vec<Event>,
    order: Order,
    lines: &[u64],
) -> Result<History, HistoryError> {
    History::from_events(header, events, order).map_err(|error| match error {
        HistoryError::Contradiction { position, problem, .. } => {
            let line = lines.get(position as usize - 1).copied();
            HistoryError::Contradiction { line, position, problem }
        }
        other => other,
    })
}
