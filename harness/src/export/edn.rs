//! Exports a history in Jepsen's format: one EDN map per event, with indexes from 0.
//!
//! With several keys, each value is a pair `[key value]`, as in `jepsen.independent`. Knossos has no deletion, so a
//! delete becomes a write of `nil`. Jepsen orders events by line, so two operations are written as overlapping if one
//! starts at the instant the other ends.

use crate::exit::Failure;
use history::{Event, History, Kind, Order, Process};
use serde_json::Value;
use std::collections::BTreeSet;

/// Returns the history, or only the events of the key `only`.
pub(super) fn edn(history: &History, only: Option<&str>) -> Result<String, Failure> {
    let keys: BTreeSet<Option<&str>> =
        history.operations.iter().map(|one| one.key.as_deref()).collect();
    if let Some(key) = only.filter(|_| !keys.contains(&only)) {
        return Err(Failure::usage(format!("the history has no key `{key}`"))
            .hint("the report lists its keys"));
    }
    let mut events = history.events();
    events.retain(|event| only.is_none() || event.key.as_deref() == only);
    if history.order == Order::Time {
        events.chunk_by_mut(|one, next| one.time == next.time).for_each(invocations_first);
    }
    let has_pairs = only.is_none() && keys.len() > 1;
    Ok(events.iter().enumerate().map(|(index, event)| line(index, event, has_pairs)).collect())
}

/// Reorders simultaneous events so that invocations come first, preserving the order within each process.
fn invocations_first(events: &mut [Event]) {
    let process = |event: &Event| event.process.to_string();
    let mut last = BTreeSet::new();
    let closing = events
        .iter()
        .rev()
        .filter(|event| last.insert(process(event)) && event.kind != Kind::Invoke);
    let closing: BTreeSet<u64> = closing.map(|event| event.index).collect();
    let mut first = BTreeSet::new();
    let opening =
        events.iter().filter(|event| first.insert(process(event)) && event.kind == Kind::Invoke);
    let opening: BTreeSet<u64> = opening.map(|event| event.index).collect();
    events.sort_by_key(|event| (!opening.contains(&event.index), closing.contains(&event.index)));
}

fn line(index: usize, event: &Event, has_pairs: bool) -> String {
    let kind = match event.kind {
        Kind::Invoke => "invoke",
        Kind::Ok => "ok",
        Kind::Fail => "fail",
        Kind::Info => "info",
    };
    let process = match event.process {
        Process::Client(number) => number.to_string(),
        Process::Nemesis => ":nemesis".to_owned(),
    };
    let is_final = event.f == "read" && event.kind != Kind::Ok && event.value == "final";
    let (f, mut text) = match (event.f.as_str(), &event.value) {
        ("delete", _) => ("write", "nil".to_owned()),
        ("txn", Value::Array(steps)) => ("txn", vector(steps.iter().map(step))),
        (f, _) if is_final => (f, "nil".to_owned()),
        (f, other) => (f, value(other)),
    };
    if has_pairs && event.process != Process::Nemesis {
        text = format!("[{} {text}]", value(&event.key.clone().into()));
    }
    text.extend(is_final.then_some(", :final? true"));
    text.extend(event.node.map(|node| format!(", :node \"{node}\"")));
    text.extend(event.error.as_ref().map(|error| format!(", :error {}", keyword(error))));
    let (time, f) = (event.time.0, keyword(f));
    format!(
        "{{:index {index}, :time {time}, :type :{kind}, :process {process}, :f {f}, :value {text}}}\n"
    )
}

/// Writes a step of a transaction: `[:append 3 7]`.
fn step(step: &Value) -> String {
    match step.as_array().map(Vec::as_slice) {
        Some([Value::String(f), rest @ ..]) => {
            vector([keyword(f)].into_iter().chain(rest.iter().map(value)))
        }
        _ => value(step),
    }
}

fn value(json: &Value) -> String {
    match json {
        Value::Null => "nil".to_owned(),
        Value::Array(items) => vector(items.iter().map(value)),
        // A number that fits no machine type is stored as an object. `M` keeps all digits of a decimal.
        Value::Object(fields) => match history::value_text(json) {
            text if text.starts_with('{') => {
                let entry = |(name, field): (&String, &Value)| {
                    format!("{} {}", value(&name.as_str().into()), value(field))
                };
                format!("{{{}}}", fields.iter().map(entry).collect::<Vec<_>>().join(", "))
            }
            number if number.contains(['.', 'e']) => number + "M",
            number => number,
        },
        _ => json.to_string(),
    }
}

fn vector(items: impl Iterator<Item = String>) -> String {
    format!("[{}]", items.collect::<Vec<_>>().join(" "))
}

/// Writes a name as a keyword if it can be one, and otherwise as a string.
fn keyword(name: &str) -> String {
    let is_plain = name.starts_with(|c: char| c.is_ascii_alphabetic())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '-' || c == '_');
    if is_plain { format!(":{name}") } else { Value::from(name).to_string() }
}
