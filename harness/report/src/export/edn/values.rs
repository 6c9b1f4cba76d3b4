//! Writes JSON values as EDN.

use serde_json::{Map, Value};

/// Writes any value.
pub(super) fn value(json: &Value) -> String {
    match json {
        Value::Null => "nil".to_owned(),
        Value::Array(items) => vector(items.iter().map(value)),
        // A number that fits no machine type is stored as an object. `M` keeps all digits of a decimal.
        Value::Object(fields) => match history::value_text(json) {
            text if text.starts_with('{') => map(fields, |name| Value::from(name).to_string()),
            number if number.contains(['.', 'e']) => number + "M",
            number => number,
        },
        _ => json.to_string(),
    }
}

/// Writes a map. `key` writes the name of a field.
pub(super) fn map(fields: &Map<String, Value>, key: fn(&str) -> String) -> String {
    let entries = fields.iter().map(|(name, field)| format!("{} {}", key(name), value(field)));
    format!("{{{}}}", entries.collect::<Vec<_>>().join(", "))
}

/// Writes the steps of a transaction: `[[:append 3 7] [:r 3 nil]]`.
pub(super) fn steps(steps: &[Value]) -> String {
    vector(steps.iter().map(|step| match step.as_array().map(Vec::as_slice) {
        Some([Value::String(f), rest @ ..]) => {
            vector([keyword(f)].into_iter().chain(rest.iter().map(value)))
        }
        _ => value(step),
    }))
}

fn vector(items: impl Iterator<Item = String>) -> String {
    format!("[{}]", items.collect::<Vec<_>>().join(" "))
}

/// Writes a name as a keyword if it can be one, and otherwise as a string.
pub(super) fn keyword(name: &str) -> String {
    let is_plain = name.starts_with(|c: char| c.is_ascii_alphabetic())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '-' || c == '_');
    if is_plain { format!(":{name}") } else { Value::from(name).to_string() }
}
