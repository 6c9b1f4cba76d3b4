//! Adds the invocations to a history that lists only completions.
//!
//! Hand-written examples and excerpts in bug reports leave the invocations out. Such a history does not say when an
//! operation began, so it has no real time. All events get the same time, and only the order within each process
//! counts. A workload whose promise is about real time cannot be judged from it.

use super::raw::{self, RawEvent, RecordedProcess};
use super::text::Place;
use crate::{History, HistoryError, Kind, Nanos, sets};
use serde_json::Value;

/// The warning for a history that lists only completions.
pub(super) const WARNING: &str = "the file lists only completions, so it has no real time: \
    operations of different processes count as concurrent";

impl History {
    /// Returns whether the file listed only completions, as hand-written examples and excerpts do.
    #[must_use]
    pub fn lists_only_completions(&self) -> bool {
        self.warnings.iter().any(|warning| warning == WARNING)
    }
}

/// Returns whether the operations of a history mean anything without real time: transactions, transfers and ids.
fn can_be_judged(events: &[RawEvent]) -> bool {
    events.iter().any(|event| {
        let is_transaction = raw::has_micro_operations(&event.value);
        is_transaction || matches!(event.f.as_deref(), Some("txn" | "transfer" | "generate"))
    })
}

/// Puts an invocation before each completion.
pub(super) fn add_invocations(events: &mut Vec<RawEvent>) -> Result<(), HistoryError> {
    if !can_be_judged(events) {
        let problem = "the file lists only completions; without the invocations, it does not say \
                       which operations were concurrent, and only transactions, transfers and ids can be judged";
        return Err(Place { line: events[0].line, column: 1 }.refuse(problem));
    }

    // Restore the recorded order: an excerpt may follow a dependency cycle instead.
    if events.iter().all(|event| event.index.is_some()) {
        events.sort_by_key(|event| event.index);
    } else if events.iter().all(|event| event.time.is_some()) {
        events.sort_by_key(|event| event.time);
    }
    *events = std::mem::take(events).into_iter().flat_map(with_invocation).collect();
    Ok(())
}

/// Returns the completion of a client after its invocation, and any other event alone. All have the same time.
pub(super) fn with_invocation(event: RawEvent) -> impl Iterator<Item = RawEvent> {
    let event = RawEvent { index: None, time: Some(Nanos(0)), ..event };
    let value = argument(&event);
    let invocation = RawEvent { kind: Kind::Invoke, value, error: None, ..event.clone() };
    (event.process != RecordedProcess::Nemesis).then_some(invocation).into_iter().chain([event])
}

/// Returns the argument that a completion implies.
fn argument(completion: &RawEvent) -> Value {
    let mut value = completion.value.clone();
    sets::to_lists(&mut value);
    match completion.f.as_deref() {
        _ if raw::has_micro_operations(&value) => raw::without_answers(value),
        // A fail or info may hold an error instead of the transaction.
        None | Some("txn") if !value.is_array() => Value::Array(Vec::new()),
        Some("read" | "generate") => Value::Null,
        _ => value,
    }
}
