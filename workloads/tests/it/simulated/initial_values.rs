//! Tests that a workload honours the initial values of single keys, or refuses them.

use crate::options;
use checker::Verdict;
use serde_json::{Value, json};
use workloads::by_name;

/// Judges one successful operation on a key `a` with the given initial value.
fn verdict(workload: &str, initial: &Value, f: &str, answer: &Value) -> Result<Verdict, String> {
    let input = if f == "txn" { json!([["r", "a", null]]) } else { Value::Null };
    let event = |index: u64, kind: &str, value: &Value| json!({"index": index, "time": index, "process": 0, "type": kind, "f": f, "key": "a", "value": value});
    let header = json!({"history": 2, "workload": workload, "initial_values": {"a": initial}});
    let text = format!("{header}\n{}\n{}\n", event(0, "invoke", &input), event(1, "ok", answer));
    let history = history::read_jsonl(text.as_bytes()).expect("a history");
    let judged = by_name(workload).expect("a workload").judge(&history, &options());
    judged.map(|judgement| judgement.ruling).map_err(|error| error.to_string())
}

#[test]
fn queues_and_accounts_start_with_their_own_values() {
    for (workload, initial, f, right, wrong) in [
        ("queue", json!([1, 2]), "dequeue", json!(1), json!(2)),
        ("unordered-queue", json!([1, 2]), "dequeue", json!(2), json!(3)),
        ("queue", Value::Null, "dequeue", Value::Null, json!(1)),
        ("bank", json!(10), "read", json!({"a": 9, "b": 5}), json!({"a": 9})),
        ("bank", json!(10), "read", json!({"a": 10}), json!({"a": 5})),
    ] {
        assert_eq!(verdict(workload, &initial, f, &right), Ok(Verdict::Valid), "{workload}");
        assert_eq!(verdict(workload, &initial, f, &wrong), Ok(Verdict::Invalid), "{workload}");
    }
}

#[test]
fn lists_of_transactions_must_start_empty() {
    let read = json!([["r", "a", []]]);
    assert_eq!(verdict("append", &json!([]), "txn", &read), Ok(Verdict::Valid));
    let error = verdict("append", &json!([1]), "txn", &read).expect_err("it is refused");
    assert!(error.contains("must start empty"), "{error}");
}
