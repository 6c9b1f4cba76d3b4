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

use super::MISMATCH;
use super::raw::{RawEvent, RecordedEvents, RecordedProcess, kind};
use super::text::{Line, SyntaxError, Text};
use super::txt;
use crate::{HistoryError, Kind};
use serde_json::Value;

/// The prefix of each operation in logs of early Jepsen versions.
const FIRST_LOGGER: &str = "jepsen.util - ";

/// The prefixes of operations in logs of later versions. In these logs, a failed compare-and-set is
/// not necessarily a mismatch.
const LOGGERS: [&str; 4] = ["- jepsen.util ", "jepsen.util: ", "- jepsen.print ", "jepsen.print: "];

/// Returns all operations in the order in which they were written.
pub(super) fn read(text: &Text<'_>) -> Result<RecordedEvents, HistoryError> {
    let mut events = Vec::new();
    for line in text.lines() {
        let Some(operation_text) = operation(line.text) else {
            continue;
        };
        let event = event(&line, operation_text);
        // A last line without a newline is kept only if nothing can be missing from it. That is never certain in logs of
        // early versions, where a failed compare-and-set without its error would look like a mismatch.
        let is_whole = || {
            let is_early_version = line.text.contains(FIRST_LOGGER);
            !is_early_version
                && event.as_ref().is_ok_and(|event| txt::is_whole(event, operation_text, &events))
        };
        if !line.terminated && !is_whole() {
            return Ok(RecordedEvents { events, left_out: true });
        }
        events.push(event.map_err(|syntax_error| text.refuse(syntax_error))?);
    }
    Ok(RecordedEvents { events, left_out: false })
}

/// Returns whether the first words of this line look like an operation.
pub(super) fn looks_like(line: &str) -> bool {
    let second =
        operation(line).and_then(|operation_text| operation_text.split_whitespace().nth(1));
    second.and_then(|word| word.strip_prefix(':')).is_some_and(|name| kind(name).is_ok())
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

/// Parses an operation. Early versions of Jepsen logged no error, so it is derived from the value.
fn event(line: &Line<'_>, operation_text: &str) -> Result<RawEvent, SyntaxError> {
    let mut event = txt::operation(line, operation_text)?;
    let is_early_version = line.text.contains(FIRST_LOGGER);
    let lacks_error = event.error.is_none() && matches!(event.kind, Kind::Fail | Kind::Info);
    if !is_early_version || !lacks_error {
        return Ok(event);
    }
    match &event.value {
        Value::String(reason) if event.process != RecordedProcess::Nemesis => {
            event.error = Some(reason.clone())
        }
        // A failed cas that still shows its pair, and no reason, has found another value.
        Value::Array(_) if event.kind == Kind::Fail && event.f.as_deref() == Some("cas") => {
            event.error = Some(MISMATCH.to_owned());
        }
        _ => {}
    }
    Ok(event)
}
