//! Converts the value in an answer to the result that the workload expects.
//!
//! A value of another form, such as an error page in place of a list, is no result. In the history it would accuse the
//! system of something that the system never said.

use serde_json::{Value, json};
use workloads::ExternalModel;

/// Returns what the function `f` finds under a key that does not exist.
pub(super) fn of_missing_key(workload: &str, f: &str) -> Value {
    match (workload, f) {
        ("counter" | "g-counter" | "pn-counter", "read") => json!(0),
        ("set" | "g-set", "read") | ("queue" | "unordered-queue", "drain") => json!([]),
        ("set", "contains") => json!(false),
        _ => Value::Null,
    }
}

/// Returns the result of the function `f`, or `None` if the value does not have its form.
pub(super) fn of_value(workload: &str, f: &str, value: &Value) -> Option<Value> {
    // Sets and counters also accept an object with this field.
    let content = value.get("value").unwrap_or(value);
    match (workload, f) {
        (ExternalModel::NAME | workloads::api::NAME | "porcupine-kv", _) => Some(value.clone()),
        (_, "contains") if *value == 0 || *value == 1 => Some((*value == 1).into()),
        (_, "contains") => value.as_bool().map(Value::from),
        _ if value.is_null() => Some(of_missing_key(workload, f)),
        ("set" | "g-set", "read") | (_, "drain") => {
            content.as_array()?.iter().map(number).collect()
        }
        ("counter" | "g-counter" | "pn-counter", "read") => number(content),
        ("kv" | "register", "read") | (_, "dequeue") => number(value),
        // For the remaining workloads, a bare text is not taken as a value. It may be an error page.
        (_, "read") if value.is_string() => None,
        _ => Some(value.clone()),
    }
}

/// A store may keep a number as a text.
fn number(value: &Value) -> Option<Value> {
    let text = value.as_str().map_or_else(|| history::value_text(value), str::to_owned);
    serde_json::from_str::<serde_json::Number>(&text).ok()?;
    history::parse_value(&text).ok()
}
