//! Finds the fields that look like an error in an answer with the status of a success.
//!
//! Many servers report errors in that way. The names and words here are guesses, so they never make an outcome definite.

use crate::response::ServerAnswer;
use serde_json::Value;

/// The fields that report an error by being false. All names and words here are [`folded`].
const FLAGS: [&str; 6] = ["ok", "isok", "success", "issuccess", "successful", "succeeded"];
/// The fields that report an error by being set, beside those that end in `error`.
const ERRORS: [&str; 8] =
    ["err", "failure", "failed", "fault", "exception", "notleader", "wrongleader", "rejected"];
/// What may follow the name of such a field.
const SUFFIXES: [&str; 12] = [
    "", "s", "no", "code", "status", "type", "msg", "message", "text", "reason", "info", "details",
];
/// The fields that report an error by their number or by one of [`ERROR_WORDS`].
const STATUSES: [&str; 6] = ["status", "code", "statuscode", "resultcode", "retcode", "ret"];
const ERROR_WORDS: [&str; 16] = [
    "err",
    "fail",
    "not",
    "wrong",
    "invalid",
    "timeout",
    "timedout",
    "unavailable",
    "unexpected",
    "busy",
    "denied",
    "reject",
    "refus",
    "abort",
    "retry",
    "redirect",
];
/// How a text ends that says that there is no error.
const NO_ERROR: [&str; 8] =
    ["ok", "success", "none", "noerror", "noerr", "nil", "null", "unspecified"];
/// The words of an error that only says that a key is missing, or holds another value.
const DATA_WORDS: [&str; 13] = [
    "404",
    "empty",
    "found",
    "exist",
    "missing",
    "key",
    "value",
    "version",
    "match",
    "compar",
    "expect",
    "condition",
    "conflict",
];

/// The words of an error that is about the server, whatever else it says.
const SERVER_WORDS: [&str; 8] =
    ["leader", "unexpected", "timeout", "timedout", "unavailable", "busy", "shard", "region"];

/// A field that looks like an error.
pub(super) struct ErrorField<'a> {
    pub(super) pointer: String,
    value: &'a Value,
}

impl ErrorField<'_> {
    /// Returns whether the field only says that the operation had no success, which a missing key may explain.
    pub(super) fn is_flag(&self) -> bool {
        *self.value == false
    }

    /// Returns whether the error seems to be about the data, and not about the server.
    pub(super) fn is_about_data(&self) -> bool {
        let text = folded(&self.value.to_string());
        let has_any = |words: &[&str]| words.iter().any(|word| text.contains(word));
        has_any(&DATA_WORDS) && !has_any(&SERVER_WORDS)
    }
}

/// Returns the fields of an answer that look like an error.
pub(super) fn find(answer: &ServerAnswer) -> Vec<ErrorField<'_>> {
    let mut found = Vec::new();
    if let Some(json) = answer.json.as_ref().filter(|_| answer.status < 300) {
        collect("", json, answer.status == ServerAnswer::GRPC_OK, &mut found);
    }
    found
}

/// Only the messages of gRPC are searched in depth. In HTTP, the inner objects are often stored documents.
fn collect<'a>(parent: &str, json: &'a Value, is_grpc: bool, found: &mut Vec<ErrorField<'a>>) {
    for (name, value) in json.as_object().into_iter().flatten() {
        let pointer = format!("{parent}/{name}");
        // In gRPC, a message without fields says something by being present.
        let is_marker = is_grpc && value.as_object().is_some_and(|fields| fields.is_empty());
        if is_error(&folded(name), value, is_marker) {
            found.push(ErrorField { pointer, value });
        } else if is_grpc {
            collect(&pointer, value, is_grpc, found);
            for (index, item) in value.as_array().into_iter().flatten().enumerate() {
                collect(&format!("{pointer}/{index}"), item, is_grpc, found);
            }
        }
    }
}

fn is_error(name: &str, value: &Value, is_marker: bool) -> bool {
    let mut stems = SUFFIXES.iter().filter_map(|suffix| name.strip_suffix(suffix));
    if stems.any(|stem| stem.ends_with("error") || ERRORS.contains(&stem)) {
        return is_marker || is_set(value);
    }
    match value {
        Value::Bool(false) => FLAGS.contains(&name),
        Value::Number(_) if STATUSES.contains(&name) => {
            // 0 is success by common convention, and 200 to 299 are the successes of HTTP.
            !matches!(value.as_i64(), Some(0 | 200..300))
        }
        Value::String(text) if STATUSES.contains(&name) || name == "result" => {
            let text = folded(text);
            is_set(value) && ERROR_WORDS.iter().any(|word| text.contains(word))
        }
        _ => false,
    }
}

fn is_set(value: &Value) -> bool {
    match value {
        Value::Null => false,
        Value::Bool(is_true) => *is_true,
        Value::Number(_) => *value != 0,
        Value::String(text) => {
            let text = folded(text);
            let denies_error =
                NO_ERROR.iter().any(|end| text.ends_with(end)) && !text.contains("not");
            !denies_error && !text.is_empty() && text != "0"
        }
        Value::Array(items) => items.iter().any(is_set),
        Value::Object(fields) => fields.values().any(is_set),
    }
}

/// Keeps the letters and digits in lower case, so that `errorCode` is `error_code`.
fn folded(text: &str) -> String {
    text.to_lowercase().replace(|character: char| !character.is_alphanumeric(), "")
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn an_error_of_the_server_is_not_about_the_data() {
        for (value, expected) in [
            (json!("key not found"), true),
            (json!(404), true),
            (json!("unexpected EOF"), false),
            // A shard belongs to the server, and not to the data.
            (json!("shard not found"), false),
        ] {
            assert_eq!(
                ErrorField { pointer: String::new(), value: &value }.is_about_data(),
                expected,
                "{value}"
            );
        }
    }

    #[test]
    fn a_field_is_an_error_by_its_name_and_its_value() {
        for (json, expected) in [
            // Fields that are empty or report a success are no errors, whatever their names.
            (json!({"success": true, "error": "", "err": "OK", "errors": [], "stderr": "x"}), ""),
            (json!({"error": {"code": "ERROR_CODE_UNSPECIFIED"}, "error_count": 3}), ""),
            (json!({"status": "CREATED", "code": 200, "found": false, "result": 7}), ""),
            // Each remaining answer has one field that reports an error.
            (json!({"isSuccess": false}), "/isSuccess"),
            (json!({"errMsg": "太忙"}), "/errMsg"),
            (json!({"region_error": {}}), "/region_error"),
            (json!({"wrong_leader": true}), "/wrong_leader"),
            (json!({"status": {"code": 5}}), "/status/code"),
            (json!({"puts": [{"status": "OK"}, {"status": "NOT_OK"}]}), "/puts/1/status"),
        ] {
            let answer = ServerAnswer { json: Some(json), ..ServerAnswer::default() };
            let found = Vec::from_iter(find(&answer).into_iter().map(|field| field.pointer));
            assert_eq!(found.join(" "), expected);
        }
    }
}
