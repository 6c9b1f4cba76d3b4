//! Exports a history in Jepsen's format: one EDN map per event, with indexes from 0.
//!
//! With several keys, each value is a pair `[key value]`, as in `jepsen.independent`. Knossos has no deletion, so a
//! delete becomes a write of `nil`, and no initial value, so a register begins with a write of it. Jepsen orders events
//! by line, so two operations are written as overlapping if one starts at the instant the other ends.
//!
//! The format has no header. The first operation therefore has the field `:harness`, with which `harness check` gives
//! the export the verdict of the original. Other checkers ignore that field, and `warnings` says what they miss.

mod values;
mod warnings;

use history::{Event, History, Kind, Nanos, Order, Process};
use records::values::exit::Failure;
use serde_json::Value;
use std::collections::{BTreeSet, HashMap};
use values::{keyword, map, steps, value};

/// A history in EDN.
pub(crate) struct EdnExport {
    pub(crate) text: String,
    /// What the format cannot tell other checkers, in sentences.
    pub(crate) warnings: Vec<String>,
}

/// The events to export, and how they are written.
struct Layout<'a> {
    history: &'a History,
    events: Vec<Event>,
    keys: BTreeSet<Option<&'a str>>,
    is_register: bool,
    has_transactions: bool,
    /// Whether the keys are written within the values. Otherwise they are in the field `:key`.
    has_pairs: bool,
    /// Whether the lines put an operation before another although the two are concurrent.
    invents_order: bool,
}

/// Returns the history, or only the events of the key `only`.
pub(crate) fn edn(history: &History, only: Option<&str>) -> Result<EdnExport, Failure> {
    let layout = Layout::new(history, only)?;
    let initial = layout.initial_writes();

    let mut text = String::new();
    for (index, event) in initial.iter().chain(&layout.events).enumerate() {
        let mut fields = layout.fields(event);
        if index < initial.len() {
            fields += ", :initial? true";
        }
        // The format has no header, so the first event carries the settings.
        if index == 0 {
            fields += &format!(", :harness {}", layout.settings());
        }
        text += &format!("{{:index {index}, {fields}}}\n");
    }
    Ok(EdnExport { text, warnings: warnings::warnings(&layout) })
}

impl<'a> Layout<'a> {
    /// Selects the events to export, all or those of `only_key`, and puts them into the order of the lines.
    fn new(history: &'a History, only_key: Option<&'a str>) -> Result<Self, Failure> {
        let mut keys: BTreeSet<_> =
            history.operations.iter().map(|operation| operation.key.as_deref()).collect();
        let mut events = history.events();
        if let Some(key) = only_key {
            if !keys.contains(&only_key) {
                return Err(Failure::usage(format!("the history has no key `{key}`"))
                    .hint("the report lists its keys"));
            }
            keys = BTreeSet::from([only_key]);
            events.retain(|event| event.key.as_deref() == only_key);
        }

        // Whether the lines will order operations that their times do not.
        let mut invents_order = false;
        if history.order == Order::Time {
            for simultaneous in events.chunk_by_mut(|event, next| event.time == next.time) {
                invocations_first(simultaneous);
                invents_order |= orders_processes(simultaneous);
            }
        }

        let workload = workloads::by_name(&history.header.workload);
        let is_register = workload.is_some_and(|workload| workload.is_key_value());
        repeat_arguments(&mut events, is_register);
        Ok(Self {
            history,
            events,
            is_register,
            has_transactions: workload.is_some_and(|workload| workload.check() == "isolation"),
            has_pairs: keys.len() > 1 && !keys.contains(&None),
            keys,
            invents_order,
        })
    }

    /// Returns a completed write for each register that starts with a value, by a process of its own.
    fn initial_writes(&self) -> Vec<Event> {
        if !self.is_register {
            return Vec::new();
        }

        let numbers = self.events.iter().filter_map(|event| match event.process {
            Process::Client(number) => Some(number),
            Process::Nemesis => None,
        });
        let process = Process::Client(numbers.max().map_or(0, |last| last.saturating_add(1)));

        let mut writes = Vec::new();
        for &key in &self.keys {
            let value = self.history.header.initial_of(key);
            if value.is_null() {
                continue;
            }
            writes.extend([Kind::Invoke, Kind::Ok].map(|kind| Event {
                index: 0,
                time: Nanos(0),
                process,
                kind,
                f: "write".to_owned(),
                key: key.map(str::to_owned),
                value: value.clone(),
                node: None,
                error: None,
            }));
        }
        writes
    }

    /// Returns the value of the field `:harness`. `checker/history/src/foreign/exported.rs` reads it.
    fn settings(&self) -> String {
        let history = self.history;
        let mut settings = serde_json::json!(history.header);
        // `by-time` rules out the fast reader for transactions, so it is left out where that reader is enough. The fast
        // reader knows only the order of the lines and their values.
        let needs_full_reader = !self.has_transactions
            || self.invents_order
            || history.lists_only_completions()
            || self.events.iter().any(|event| self.marks(event).is_some());
        let by_time = history.order == Order::Time && needs_full_reader;
        let flags = [
            ("by-time", by_time),
            ("independent", self.has_pairs),
            ("workload-assumed", history.workload_assumed),
            ("initial-assumed", history.initial_assumed),
            ("nil-reads-unknown", history.null_reads_are_unknown),
            ("completions-only", history.lists_only_completions()),
            ("cut", history.left_out),
        ];
        for (name, _) in flags.into_iter().filter(|(_, is_set)| *is_set) {
            settings[name] = true.into();
        }
        settings.as_object().map(|fields| map(fields, keyword)).unwrap_or_default()
    }

    /// Returns the third element of each read that a transaction invokes, such as `"final"`, and null for its other
    /// steps. Returns `None` if no read is marked. Elle would take a mark within the value for a result.
    fn marks(&self, event: &Event) -> Option<Vec<Value>> {
        if !self.has_transactions || self.history.order != Order::Time || event.kind == Kind::Ok {
            return None;
        }
        let steps = event.value.as_array()?;
        let mark = |step: &Value| if is_marked(step) { step[2].clone() } else { Value::Null };
        steps.iter().any(is_marked).then(|| steps.iter().map(mark).collect())
    }

    /// Returns the fields of an event, except its index.
    fn fields(&self, event: &Event) -> String {
        let kind = match event.kind {
            Kind::Invoke => "invoke",
            Kind::Ok => "ok",
            Kind::Fail => "fail",
            Kind::Info => "info",
        };
        let (process, is_client) = match event.process {
            Process::Client(number) => (number.to_string(), true),
            Process::Nemesis => (":nemesis".to_owned(), false),
        };

        let marks = self.marks(event);
        let (f, mut text) = self.function_and_value(event, marks.is_some());
        // In a history of several keys, Jepsen expects each value as a pair of key and value.
        match event.key.as_deref().map(|key| value(&key.into())) {
            Some(key) if self.has_pairs && is_client => text = format!("[{key} {text}]"),
            Some(key) => text += &format!(", :key {key}"),
            None => {}
        }

        if let Some(marks) = marks {
            text += &format!(", :marks {}", value(&marks.into()));
        }
        if is_final_read(event) {
            text += ", :final? true";
        }
        if let Some(node) = event.node {
            text += &format!(", :node \"{node}\"");
        }
        if let Some(error) = &event.error {
            text += &format!(", :error {}", keyword(error));
        }

        let time = event.time.0;
        let f = keyword(f);
        format!(":time {time}, :type :{kind}, :process {process}, :f {f}, :value {text}")
    }

    /// Returns the function of an event as Jepsen names it, and its value in EDN. `has_marks` says that the event has
    /// [marked reads](Self::marks).
    fn function_and_value<'e>(&self, event: &'e Event, has_marks: bool) -> (&'e str, String) {
        let is_client = event.process != Process::Nemesis;
        let has_steps = self.has_transactions || self.history.header.workload == "kafka";
        match (event.f.as_str(), &event.value) {
            ("delete", _) if is_client => ("write", "nil".to_owned()),
            (f, _) if is_final_read(event) => (f, "nil".to_owned()),
            (f, Value::Array(items)) if has_marks => {
                (f, steps(&items.iter().map(without_mark).collect::<Vec<_>>()))
            }
            (f, Value::Array(items)) if has_steps => (f, steps(items)),
            (f @ "transfer", Value::Object(fields)) => (f, map(fields, keyword)),
            (f, other) => (f, value(other)),
        }
    }
}

fn is_marked(step: &Value) -> bool {
    step[0] == "r" && step[2].is_string()
}

/// Turns a marked read into a plain read. The mark is written in the field `:marks`.
fn without_mark(step: &Value) -> Value {
    if !is_marked(step) {
        return step.clone();
    }
    let key = &step[1];
    serde_json::json!(["r", key, null])
}

/// Returns whether the value of an event is the argument that marks a read at the end of the run.
fn is_final_read(event: &Event) -> bool {
    event.f == "read" && event.kind != Kind::Ok && event.value == "final"
}

/// Reorders simultaneous events so that invocations come first, preserving the order within each process.
fn invocations_first(events: &mut [Event]) {
    // A process's last event may move to the end, and its first event to the front, without changing its order.
    // `insert` is true for the first event of each process that the iteration meets.
    let mut last = BTreeSet::new();
    let closing = events
        .iter()
        .rev()
        .filter(|event| last.insert(event.process) && event.kind != Kind::Invoke);
    let closing: BTreeSet<u64> = closing.map(|event| event.index).collect();
    let mut first = BTreeSet::new();
    let opening =
        events.iter().filter(|event| first.insert(event.process) && event.kind == Kind::Invoke);
    let opening: BTreeSet<u64> = opening.map(|event| event.index).collect();
    events.sort_by_key(|event| (!opening.contains(&event.index), closing.contains(&event.index)));
}

/// Returns whether, among simultaneous events, one process has its answer before another invokes. That cannot be
/// avoided if two processes both complete an operation and invoke the next one at the same instant.
fn orders_processes(events: &[Event]) -> bool {
    let mut answered = BTreeSet::new();
    events.iter().any(|event| {
        if matches!(event.kind, Kind::Ok | Kind::Fail) {
            answered.insert(event.process);
        }
        event.kind == Kind::Invoke && answered.iter().any(|process| *process != event.process)
    })
}

/// Gives each completion that has no answer the argument of its invocation. Knossos takes the value of a write from its
/// completion.
fn repeat_arguments(events: &mut [Event], is_register: bool) {
    let mut arguments = HashMap::new();
    for event in events {
        if event.kind == Kind::Invoke {
            arguments.insert(event.process, event.value.clone());
            continue;
        }
        let only_confirms_write = is_register && event.f != "read" && is_acknowledgement(event);
        let has_answer = event.kind == Kind::Ok && !only_confirms_write;
        if !has_answer && let Some(argument) = arguments.remove(&event.process) {
            event.value = argument;
        }
    }
}

fn is_acknowledgement(event: &Event) -> bool {
    event.value.is_null()
        || event.value == true
        || event.value.as_str().is_some_and(|text| text.eq_ignore_ascii_case("ok"))
}

#[cfg(test)]
mod tests;
