//! Says what a recorded message between nodes means, as far as its type and the names of its fields tell.

use records::messages::{Content, Weight, numbers};
use serde_json::Value;

/// Parts of the types of messages that only say that their sender is alive.
const ROUTINE: [&str; 4] = ["heartbeat", "ping", "pong", "alive"];
/// Parts of the types of messages that belong to an election or a repair.
const NOTABLE: [&str; 6] = ["vote", "elect", "leader", "snapshot", "reject", "nack"];
/// Parts of the names of fields whose numbers are not values that the message passes on.
const BOOKKEEPING: [&str; 9] =
    ["msg_id", "reply", "term", "index", "commit", "code", "key", "ballot", "from"];

/// Describes a recorded line. A line that was cut is no JSON, and is shown as text.
pub(super) fn describe(line: &[u8]) -> Content {
    let parsed: Value = serde_json::from_slice(line).unwrap_or_default();
    let Some(body) = parsed["body"].as_object() else {
        return describe_as_text(line);
    };

    let kind = body.get("type").and_then(Value::as_str).unwrap_or("message");
    let kind_contains_any =
        |parts: &[&str]| parts.iter().any(|part| kind.to_lowercase().contains(part));
    let is_empty_append = body.get("entries").and_then(Value::as_array).is_some_and(Vec::is_empty);
    let weight = if kind_contains_any(&ROUTINE) || is_empty_append {
        Weight::Routine
    } else if kind_contains_any(&NOTABLE) {
        Weight::Notable
    } else {
        Weight::Ordinary
    };

    let mut values = Vec::new();
    collect_values(&parsed["body"], &mut values);
    Content {
        kind: kind.to_owned(),
        text: fields(body).join(", "),
        weight,
        values,
        asks: body.get("msg_id").and_then(Value::as_u64),
        answers: body.get("in_reply_to").and_then(Value::as_u64),
    }
}

/// Describes a line without a readable body by the text after `"body":`, or else by the whole line.
fn describe_as_text(line: &[u8]) -> Content {
    let line = String::from_utf8_lossy(line);
    let text = line.split_once("\"body\":").map_or(&*line, |(_, body)| body).to_owned();
    let values = numbers(&text).map(str::to_owned).collect();
    Content { kind: "message".to_owned(), text, values, ..Content::default() }
}

/// Returns the fields of a body as words, without its type and the numbers that pair requests with answers.
fn fields(body: &serde_json::Map<String, Value>) -> Vec<String> {
    let is_shown = |name: &str| !["type", "msg_id", "in_reply_to"].contains(&name);
    let shown = body.iter().filter(|(name, _)| is_shown(name));
    shown.map(|(name, value)| format!("{name} {}", words(value))).collect()
}

/// Formats a value without quotes. The type of an object comes first.
fn words(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(items) => {
            format!("[{}]", items.iter().map(words).collect::<Vec<_>>().join(" "))
        }
        Value::Object(inner) => {
            let parts: Vec<_> =
                inner.get("type").map(words).into_iter().chain(fields(inner)).collect();
            format!("{{{}}}", parts.join(", "))
        }
        other => other.to_string(),
    }
}

/// Collects the numbers in a value, except those of [`BOOKKEEPING`] fields.
fn collect_values(value: &Value, values: &mut Vec<String>) {
    match value {
        Value::Number(number) => values.extend(numbers(&number.to_string()).map(str::to_owned)),
        Value::Array(items) => items.iter().for_each(|item| collect_values(item, values)),
        Value::Object(fields) => {
            for (name, field) in fields {
                let name = name.to_lowercase();
                let is_bookkeeping =
                    field.is_number() && BOOKKEEPING.iter().any(|part| name.contains(part));
                if !is_bookkeeping {
                    collect_values(field, values);
                }
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_of_programs_are_read_by_their_fields() {
        let content = describe(
            br#"{"src":"n0","dest":"n1","body":{"type":"copy","msg_id":4,"term":3,
                "write":{"type":"cas","key":7,"from":5,"to":[69]}}}"#,
        );
        assert_eq!(
            (&*content.kind, &*content.text),
            ("copy", "term 3, write {cas, from 5, key 7, to [69]}")
        );
        // All numbers but 69 are in bookkeeping fields.
        assert_eq!((content.values, content.asks), (vec!["69".to_owned()], Some(4)));

        let weight = |body: &str| describe(format!(r#"{{"body":{body}}}"#).as_bytes()).weight;
        assert_eq!(
            weight(r#"{"type":"append_entries","entries":[]}"#),
            Weight::Routine,
            "an append without entries is a heartbeat"
        );
        assert_eq!(weight(r#"{"type":"RequestVote"}"#), Weight::Notable);
        assert_eq!(
            describe(br#"{"src":"n0","body":{"all":[5,6"#).values,
            ["5", "6"],
            "a line that was cut is read as text"
        );
    }
}
