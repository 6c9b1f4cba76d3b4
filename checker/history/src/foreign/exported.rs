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
use super::raw::{EventFields, RawEvent, RecordedProcess};
use super::source::Source;
use super::text::Place;
use super::{Format, jepsen};
use crate::name::NameInterner;
use crate::pairing::{BorrowedEvent, Pairing};
use crate::{Event, Header, History, HistoryError, Kind, Order, Process};
use serde_json::{Map, Value};

/// Returns the field `:harness` of the first operation, or `None` if the text is not an export.
pub(super) fn settings(text: &str, format: Format) -> Option<Map<String, Value>> {
    if !matches!(format, Format::Edn | Format::Porcupine) {
        return None;
    }
    let mut reader = Reader::new(text, 0);
    // A vector may hold the whole history, and must not be parsed twice.
    reader.skip_to_next().ok()?.filter(|byte| *byte == b'{')?;
    match reader.value().ok()?.get_mut("harness")?.take() {
        Value::Object(settings) if settings.contains_key("history") => Some(settings),
        _ => None,
    }
}

/// Reads an export, and returns it with the line of each operation. A workload or initial value in the options overrides the settings.
pub(super) fn read(
    source: &mut Source<'_>,
    mut settings: Map<String, Value>,
) -> Result<(History, Vec<u64>), HistoryError> {
    let mut is_set = |name: &str| settings.remove(name) == Some(Value::Bool(true));
    let order = if is_set("by-time") { Order::Time } else { Order::Position };
    let has_pairs = is_set("independent");

    let parse = |block: &_, progress: &mut _, names: &mut _| {
        jepsen::parse(block, progress, &[], false, |fields| match fields.take_rare("initial?") {
            Some(_) => Ok(None),
            None => event(fields, names, has_pairs).map(Some),
        })
    };
    let mut pairing = Pairing::new(order);
    let mut position = 0;
    let mut lines = Vec::new();
    source.parse(&parse, |Place { line, .. }, event| {
        let Some(mut event) = event else { return Ok(()) };
        lines.extend((event.kind == Kind::Invoke).then_some(line));
        let paired = pairing.push(position, BorrowedEvent::of(&mut event));
        position += 1;
        paired.map_err(|problem| HistoryError::Contradiction {
            line: Some(line),
            position,
            problem,
        })
    })?;

    let mut history = History::paired(Header::new(""), order, pairing);
    history.workload_assumed = is_set("workload-assumed");
    history.initial_assumed = is_set("initial-assumed");
    history.null_reads_are_unknown = is_set("nil-reads-unknown");
    history.left_out = is_set("cut");
    if is_set("completions-only") {
        history.warnings.push(super::completions::WARNING.to_owned());
    }

    // With the flags removed, the remaining settings are the header.
    history.header = serde_json::from_value(settings.into())
        .map_err(|error| Place::START.refuse(format!("in :harness, {error}")))?;
    source.options.override_header(&mut history);
    Ok((history, lines))
}

/// Puts each mark back as the third item of its step, `[f key mark]`. `marks` has an item for each step of the
/// transaction, which is null if the step has no mark.
fn restore_marks(transaction: &mut Value, marks: &Value) {
    let (Value::Array(steps), Value::Array(marks)) = (transaction, marks) else { return };
    for (step, mark) in steps.iter_mut().zip(marks).filter(|(_, mark)| !mark.is_null()) {
        if let Some(result) = step.get_mut(2) {
            result.clone_from(mark);
        }
    }
}

/// Converts an exported map back into its event, and restores its key and the marks of its reads. With `has_pairs`, the
/// value of a client's event is `[key value]`.
fn event(
    fields: &mut EventFields<'_>,
    names: &mut NameInterner,
    has_pairs: bool,
) -> Result<Event, String> {
    let node = fields.take_rare("node").and_then(|name| name.as_str()?.parse().ok());
    let marks = fields.take_rare("marks").unwrap_or_default();
    let RawEvent { index, time, process, kind, f, key, mut value, error, is_final, .. } =
        fields.event(names, &[])?;
    let [f, mut key, error] =
        [f.as_deref(), key.as_deref(), error.as_deref()].map(|it| it.map(str::to_owned));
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
