//! Compares the verdicts of the stored runs with docs/reference/verdict.schema.json.
//!
//! A validator would accept any further field, because later versions may add some. Here such a field is a mismatch.

use super::{items, repository};
use serde_json::Value;
use std::fs;
use std::sync::LazyLock;

static SCHEMA: LazyLock<Value> = LazyLock::new(|| {
    let text = fs::read(repository().join("docs/reference/verdict.schema.json")).unwrap();
    serde_json::from_slice(&text).unwrap()
});

/// Returns where a verdict differs from the schema.
pub(super) fn mismatches(document: &Value) -> Vec<String> {
    compare(document, &SCHEMA, "")
}

fn compare(value: &Value, schema: &Value, path: &str) -> Vec<String> {
    if let Some(reference) = schema["$ref"].as_str() {
        return compare(value, SCHEMA.pointer(&reference[1..]).unwrap(), path);
    }
    let alternatives = items(&schema["anyOf"]).iter().chain(items(&schema["oneOf"]));
    let of_alternatives = alternatives.map(|alternative| {
        // The fields beside a flattened enum belong to each of its variants.
        let mut alternative = alternative.clone();
        for (name, field) in schema["properties"].as_object().into_iter().flatten() {
            alternative["properties"][name] = field.clone();
        }
        compare(value, &alternative, path)
    });
    if let Some(fewest) = of_alternatives.min_by_key(Vec::len) {
        return fewest;
    }

    let mut found = Vec::new();
    let is_listed = schema["enum"].as_array().is_none_or(|listed| listed.contains(value));
    if !is_listed || !has_type(value, &schema["type"]) {
        found.push(format!("{path} may not be {value}"));
    }
    for name in items(&schema["required"]).iter().filter_map(Value::as_str) {
        found.extend(value.get(name).is_none().then(|| format!("{path}/{name} is missing")));
    }

    for item in items(value) {
        found.extend(compare(item, &schema["items"], &format!("{path}/*")));
    }
    for (name, field) in value.as_object().into_iter().flatten() {
        let path = format!("{path}/{name}");
        match schema["properties"].get(name).or(schema.get("additionalProperties")) {
            Some(schema) => found.extend(compare(field, schema, &path)),
            // An object without `properties` is only described as a whole.
            None if schema["properties"].is_null() => {}
            None => found.push(format!("{path} is not described")),
        }
    }
    found
}

/// Returns whether a value has one of the `types`. Any value fits if there are none.
fn has_type(value: &Value, types: &Value) -> bool {
    let is_allowed = |name: &str| types == name || items(types).iter().any(|listed| listed == name);
    types.is_null()
        || match value {
            Value::Null => is_allowed("null"),
            Value::Bool(_) => is_allowed("boolean"),
            Value::Number(number) => {
                is_allowed("number") || is_allowed("integer") && !number.is_f64()
            }
            Value::String(_) => is_allowed("string"),
            Value::Array(_) => is_allowed("array"),
            Value::Object(_) => is_allowed("object"),
        }
}

#[test]
fn the_schema_refuses_what_is_no_verdict() {
    for (text, count, why) in [
        (
            r#"{"format": 1, "verdict": "valid", "checks": []}"#,
            0,
            "all other fields may be missing",
        ),
        ("{}", 3, "`format`, `verdict` and `checks` are required"),
        (r#"{"format": 1, "verdict": "fine", "checks": []}"#, 1, "there are four verdicts"),
    ] {
        assert_eq!(mismatches(&serde_json::from_str(text).unwrap()).len(), count, "{why}");
    }
}
