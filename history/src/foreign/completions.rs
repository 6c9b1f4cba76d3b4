//! Adds the invocations to a history that lists only completions.
//!
//! Hand-written examples and excerpts in bug reports leave the invocations out. Such a history does not say when an
//! operation began, so it has no real time. All events get the same time, and only the order within each process
//! counts. A workload whose promise is about real time cannot be judged from it.

use super::raw::{self, RawEvent, RecordedProcess};
use crate::{History, Kind, Nanos};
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

/// Returns whether the history has operations, and the invocation of each is missing.
pub(super) fn lacks_invocations(events: &[RawEvent]) -> bool {
    let clients = || events.iter().filter(|event| event.process != RecordedProcess::Nemesis);
    clients().all(|event| event.kind != Kind::Invoke) && clients().next().is_some()
}

/// Returns whether the operations of a history mean anything without real time: transactions, transfers and ids.
pub(super) fn can_be_judged(events: &[RawEvent]) -> bool {
    events.iter().any(|event| {
        let is_transaction = raw::has_micro_operations(&event.value);
        is_transaction || matches!(event.f.as_deref(), Some("txn" | "transfer" | "generate"))
    })
}

/// Puts an invocation before each completion.
pub(super) fn add_invocations(events: &mut Vec<RawEvent>) {
    // Restore the recorded order: an excerpt may follow a dependency cycle instead.
    if events.iter().all(|event| event.index.is_some()) {
        events.sort_by_key(|event| event.index);
    } else if events.iter().all(|event| event.time.is_some()) {
        events.sort_by_key(|event| event.time);
    }
    for mut event in std::mem::take(events) {
        event.index = None;
        event.time = Some(Nanos(0));
        if event.process != RecordedProcess::Nemesis {
            let value = argument(&event);
            events.push(RawEvent { kind: Kind::Invoke, value, error: None, ..event.clone() });
        }
        events.push(event);
    }
}

/// Returns the argument that a completion implies.
fn argument(completion: &RawEvent) -> Value {
    let mut value = completion.value.clone();
    match (completion.f.as_deref(), value.as_array_mut()) {
        (_, Some(steps)) if raw::has_micro_operations(&completion.value) => {
            // A step is `[function key value]`. In an invocation, a read has no value yet.
            let reads = steps.iter_mut().filter(|step| step[0] == "r" || step[0] == "read");
            reads.filter_map(|read| read.get_mut(2)).for_each(|result| *result = Value::Null);
            value
        }
        // A fail or info may hold an error instead of the transaction.
        (None | Some("txn"), None) => Value::Array(Vec::new()),
        (Some("read" | "generate"), _) => Value::Null,
        _ => value,
    }
}
