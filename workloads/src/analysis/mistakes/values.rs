//! Finds and compares the values of operations.

use history::value_text;
use serde_json::Value;
use std::mem::discriminant;

/// Returns a transaction's micro-operations with the function `f`, skipping malformed ones.
pub(super) fn micros<'a>(
    transaction: &'a Value,
    f: &'a str,
) -> impl Iterator<Item = &'a Vec<Value>> {
    let all = transaction.as_array().into_iter().flatten().filter_map(Value::as_array);
    all.filter(move |micro| micro.len() == 3 && micro[0] == *f)
}

/// Returns whether two different values look alike, such as `4`, `"4"` and `4.0`.
pub(crate) fn are_alike(a: &Value, b: &Value) -> bool {
    let text = |value: &Value| {
        let text = value_text(value);
        let text = text.trim_matches('"');
        text.trim_suffix(".0").to_owned()
    };
    let is_other_kind = discriminant(a) != discriminant(b) || a.is_f64() != b.is_f64();
    is_other_kind && text(a) == text(b)
}
