//! Reads operations from a log of Jepsen or Maelstrom, such as `jepsen.log`.
//!
//! ```text
//! INFO [2024-01-06 15:07:52,664] jepsen worker 0 - jepsen.util 0    :invoke    :read    nil
//! INFO  jepsen.util - 3    :invoke    :cas    [1 2]
//! ```
//!
//! Lines without an operation are skipped. A line that looks like an operation but is not valid is
//! refused, because skipping it would lose evidence.
//!
//! The second example line is from early versions of Jepsen. They record a compare-and-set as
//! `:fail` if the value was different, and as `:info :timed-out` if the outcome is unknown. So a
//! failed compare-and-set that repeats its argument and has no error gets the error `mismatch`.
//! These logs also record a timed-out read as `:fail`. It stays a `:fail`, because failed and
//! unanswered reads are equally uninformative.

use super::raw::{RawEvent, RecordedProcess};
use super::source::{Block, Progress};
use super::text::{SyntaxError, lines};
use super::{ForeignOptions, Format, MISMATCH, txt};
use crate::Kind;
use crate::name::NameInterner;
use serde_json::Value;

/// The prefix of each operation in logs of early Jepsen versions.
const FIRST_LOGGER: &str = "jepsen.util - ";

/// The prefixes of operations in logs of later versions. In these logs, a failed compare-and-set is
/// not necessarily a mismatch.
const LOGGERS: [&str; 4] = ["- jepsen.util ", "jepsen.util: ", "- jepsen.print ", "jepsen.print: "];

/// Parses the operations of a block.
pub(super) fn parse(
    block: &Block,
    progress: &mut Progress<bool, RawEvent>,
    names: &mut NameInterner,
    options: &ForeignOptions,
) -> Result<(), SyntaxError> {
    let text = block.whole_lines();
    for line in lines(text) {
        let Some(operation_text) = operation(line.text) else { continue };
        progress.at = line.at;
        let event = txt::operation(&line, operation_text, options.has_model(), names);
        let event = match (line.text.contains(FIRST_LOGGER), line.terminated) {
            (false, _) => event,
            (true, true) => event.map(with_derived_error),
            // A failed compare-and-set that has lost its error would look like a mismatch.
            (true, false) => Err(line.refuse("the line may be cut")),
        };
        let event = txt::finish(event, &line, Format::Log, options, names)?;
        progress.items.push((line.at, Some(event)));
    }
    progress.at = text.len();
    Ok(())
}

/// Returns whether the first words of this line look like an operation.
pub(super) fn looks_like(line: &str) -> bool {
    operation(line).is_some_and(|text| txt::is_type(txt::first_words::<2>(text)[1]))
}

/// Returns the part of this line that describes an operation, or `None` if there is none. That part
/// starts with a process, followed by a keyword or the end of the line.
fn operation(line: &str) -> Option<&str> {
    let mut loggers = std::iter::once(FIRST_LOGGER).chain(LOGGERS);
    let (_, operation_text) = loggers.find_map(|logger| line.split_once(logger))?;
    let operation_text = operation_text.trim_start();
    let mut words = operation_text.split_whitespace();
    let process = words.next()?;
    let is_client = process.bytes().all(|byte| byte.is_ascii_digit());
    let is_nemesis = process.strip_prefix(':').is_some_and(|name| !name.is_empty());
    let has_keyword_or_ends = words.next().is_none_or(|word| word.starts_with(':'));
    let is_operation = (is_client || is_nemesis) && has_keyword_or_ends;
    is_operation.then_some(operation_text)
}

/// Early versions of Jepsen logged no error, so it is derived from the value.
fn with_derived_error(mut event: RawEvent) -> RawEvent {
    if event.error.is_some() || !matches!(event.kind, Kind::Fail | Kind::Info) {
        return event;
    }
    match &event.value {
        Value::String(reason) if event.process != RecordedProcess::Nemesis => {
            event.error = Some(reason.as_str().into())
        }
        // A failed cas that still shows its pair, and no reason, has found another value.
        Value::Array(_) if event.kind == Kind::Fail && event.f.as_deref() == Some("cas") => {
            event.error = Some(MISMATCH.into());
        }
        _ => {}
    }
    event
}
