//! Reads the EDN that `harness report --as edn` writes.
//!
//! Jepsen's format has no header, so the export adds the field `:harness` to its first operation. Other programs
//! ignore the field. It holds the [`Header`] and what else decides the verdict:
//!
//! | entry | meaning |
//! |---|---|
//! | `:by-time true` | the times order the events, not the lines |
//! | `:independent true` | each value is a pair of a key and a value |
//! | `:workload-assumed true`, `:initial-assumed true` | the original did not state this part of the header |
//! | `:nil-reads-unknown true` | a read of nil has an unknown answer |
//! | `:completions-only true` | the original listed no invocations, so it may be an excerpt |
//! | `:cut true` | the last line of the original was left out |
//!
//! The conventions of other tools do not apply to such a file: names, keys and errors mean what they mean in the
//! native format. Writes marked `:initial? true` only tell other checkers the initial value, and are left out.
//! `:marks` holds what the reads of an invoked transaction have in place of null, such as `"final"`.

use super::assemble::FINAL;
use super::edn::Reader;
use super::raw::{RawEvent, RecordedProcess};
use super::text::Text;
use super::{ForeignOptions, jepsen};
use crate::{Event, Header, History, HistoryError, Kind, Order, Process};
use serde_json::{Map, Value};

/// Returns the field `:harness` of the first operation, or `None` if the text is not an export.
pub(super) fn settings(text: &Text<'_>) -> Option<Map<String, Value>> {
    let mut reader = Reader::new(text.as_str(), 0);
    // A vector may hold the whole history, and must not be parsed twice.
    reader.skip_to_next().ok()?.filter(|byte| *byte == b'{')?;
    match reader.value().ok()?.get_mut("harness")?.take() {
        Value::Object(settings) if settings.contains_key("history") => Some(settings),
        _ => None,
    }
}

/// Reads an export. A workload or initial value in the options overrides the settings.
pub(super) fn read(
    text: &Text<'_>,
    mut settings: Map<String, Value>,
    options: &ForeignOptions,
) -> Result<History, HistoryError> {
    let mut is_set = |name: &str| settings.remove(name) == Some(Value::Bool(true));
    let order = if is_set("by-time") { Order::Time } else { Order::Position };
    let has_pairs = is_set("independent");
    let nil_reads_unknown = is_set("nil-reads-unknown");
    let workload_assumed = is_set("workload-assumed");
    let initial_assumed = is_set("initial-assumed");
    let left_out = is_set("cut");
    let has_only_completions = is_set("completions-only");

    // With the flags removed, the remaining settings are the header.
    let header: Header = serde_json::from_value(settings.into()).map_err(|error| {
        HistoryError::Event { line: 1, column: 1, problem: format!("in :harness, {error}") }
    })?;

    let mut events = Vec::new();
    let mut lines = Vec::new();
    jepsen::for_each_map(text, |map, line| {
        // Skip the writes of initial values that the export added for other checkers.
        if !map.contains_key("initial?") {
            events.push(event(map, line, has_pairs)?);
            lines.push(line);
        }
        Ok(())
    })?;

    let mut history = super::pair(header, events, order, &lines)?;
    history.workload_assumed = workload_assumed;
    history.initial_assumed = initial_assumed;
    history.null_reads_are_unknown = nil_reads_unknown;
    history.left_out = left_out;
    if has_only_completions {
        history.warnings.push(super::completions::WARNING.to_owned());
    }
    super::override_header(&mut history, options);
    Ok(history)
}

/// Puts each mark back as the third item of its step, `[f key mark]`. `marks` has an item for each step of the
/// transaction, which is null if the step has no mark.
fn restore_marks(transaction: &mut Value, marks: &Value) {
    let (Value::Array(steps), Value::Array(marks)) = (transaction, marks) else { return };
    for (step, mark) in steps.iter_mut().zip(marks) {
        if let Some(result) = step.get_mut(2)
            && !mark.is_null()
        {
            result.clone_from(mark);
        }
    }
}

/// Converts an exported map back into its event, and restores its key and the marks of its reads. With `has_pairs`, the
/// value of a client's event is `[key value]`.
fn event(mut map: Map<String, Value>, line: u64, has_pairs: bool) -> Result<Event, String> {
    let node = map.get("node").and_then(Value::as_str).and_then(|name| name.parse().ok());
    let marks = map.remove("marks").unwrap_or_default();
    let RawEvent { index, time, process, kind, f, mut key, mut value, error, is_final, .. } =
        RawEvent::from_map(map, line)?;
    crate::normalize_numbers(&mut value);

    let missing = || "an exported operation needs :index, :time, :process and :f".to_owned();
    let process = match process {
        RecordedProcess::Client(number) => Process::Client(number),
        RecordedProcess::Nemesis => Process::Nemesis,
        RecordedProcess::Unnamed => return Err(missing()),
    };

    if has_pairs && process != Process::Nemesis {
        let Some([Value::String(name), inner]) = value.as_array_mut().map(Vec::as_mut_slice) else {
            return Err("each value of this export is a pair, [\"key\" value]".to_owned());
        };
        key = Some(std::mem::take(name));
        value = inner.take();
    }

    restore_marks(&mut value, &marks);
    // Restore the argument of a final read. An ok holds the answer instead.
    if is_final && kind != Kind::Ok {
        value = FINAL.into();
    }

    let (Some(index), Some(time), Some(f)) = (index, time, f) else { return Err(missing()) };
    Ok(Event { index, time, process, kind, f, key, value, node, error })
}
