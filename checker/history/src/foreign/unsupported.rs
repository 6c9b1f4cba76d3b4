//! Recognises tests of Jepsen that use the functions of a workload, but promise something else.
//!
//! Judged as that workload, a correct history of such a test would be invalid. So it is refused by name.

use super::workload::{answers, arguments};
use crate::{Operation, value_text};
use serde_json::Value;
use std::collections::HashSet;

const MONOTONIC: &str = "Jepsen's monotonic test, which no workload judges";
const CAUSAL_REVERSE: &str = "Jepsen's causal-reverse test, which no workload judges (`--workload set` \
    takes each write for an add, and also requires that no read is stale)";

/// Returns why a history is refused if the caller names this workload.
pub(super) fn by_name(workload: &str) -> Option<String> {
    match workload {
        "monotonic" => Some(format!("`{workload}` is {MONOTONIC}")),
        "causal-reverse" | "comments" => Some(format!("`{workload}` is {CAUSAL_REVERSE}")),
        _ => None,
    }
}

/// Returns why a history is refused if its operations are those of such a test. `invoked` says whether a function
/// occurs.
pub(super) fn by_operations(
    operations: &[Operation],
    invoked: impl Fn(&str) -> bool,
) -> Option<String> {
    if invoked("inc") && invoked("read") {
        return Some(format!("the functions `inc` and `read` are those of {MONOTONIC}"));
    }
    if invoked("add") && adds_rows(operations) {
        return Some(format!("each add returns the row that it inserted, as in {MONOTONIC}"));
    }
    (invoked("write") && !invoked("cas") && reads_all_writes(operations))
        .then(|| format!("each read returns a list of the values written, as in {CAUSAL_REVERSE}"))
}

/// Returns whether adds have at most a number as their argument, and all return a row.
fn adds_rows(operations: &[Operation]) -> bool {
    let is_row = |value: &Value| value.is_array() || value.get("val").is_some();
    let mut rows = answers(operations, "add").filter(|answer| !answer.is_null());
    rows.next().is_some_and(is_row)
        && rows.all(is_row)
        && arguments(operations, "add").all(|it| it.is_number() || it.is_null())
}

/// Returns whether single values are written, and every read returns a list of such values.
fn reads_all_writes(operations: &[Operation]) -> bool {
    let reads = || answers(operations, "read").filter(|answer| !answer.is_null());
    let writes = || arguments(operations, "write");
    if reads().next().is_none() || !reads().all(Value::is_array) || writes().any(Value::is_array) {
        return false;
    }
    let written: HashSet<String> = writes().map(value_text).collect();
    let mut elements = reads().filter_map(Value::as_array).flatten();
    elements.all(|element| written.contains(&value_text(element)))
}
