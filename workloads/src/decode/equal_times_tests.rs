//! Tests histories in which a process uses several keys at one timestamp.

use crate::promise::tests::options;
use crate::{JudgeOptions, by_name};
use checker::{CheckResult, Verdict};

/// Judges operations that all start and end at time 1. Each operation is given as (process, function, key, value).
fn judge(operations: &[(u64, &str, &str, &str)]) -> CheckResult {
    let mut text = String::from("{\"history\":1,\"workload\":\"kv\",\"initial\":0}\n");
    for (place, (process, f, key, value)) in operations.iter().enumerate() {
        for kind in ["invoke", "ok"] {
            let index = 2 * place + usize::from(kind == "ok");
            let value = if (kind, *f) == ("invoke", "read") { "null" } else { value };
            text += &format!(
                "{{\"index\":{index},\"time\":1,\"process\":{process},\"type\":\"{kind}\",\
                 \"f\":\"{f}\",\"key\":\"{key}\",\"value\":{value}}}\n"
            );
        }
    }
    let history = history::read_jsonl(text.as_bytes()).expect("a history");
    let options = JudgeOptions { certify: true, ..options() };
    by_name("kv").expect("a workload").judge(&history, &options).expect("operations of kv")
}

#[test]
fn a_process_is_in_order_across_keys_that_it_uses_at_the_same_time() {
    let judgement = judge(&[
        (1, "write", "x", "1"),
        (1, "read", "y", "0"),
        (2, "write", "y", "1"),
        (2, "read", "x", "0"),
    ]);
    assert_eq!(judgement.ruling, Verdict::Invalid);
    assert_eq!(
        judgement.violations[0].operations,
        [0, 2, 4, 6],
        "each process missed the write of the other, so all four operations are needed"
    );
    let text = judgement.violations[0].sentences.join("\n");
    assert!(text.contains("x: write 1"), "{text}");
}

#[test]
fn the_order_of_lines_is_not_that_of_processes() {
    // The operations of the second process must come first, although its lines are the last.
    let judgement = judge(&[
        (1, "write", "x", "1"),
        (1, "read", "y", "1"),
        (2, "read", "x", "0"),
        (2, "write", "y", "1"),
    ]);
    assert_eq!(judgement.ruling, Verdict::Valid);
    let orders: Vec<_> = judgement.orders.iter().map(|order| &order.operations[..]).collect();
    assert_eq!(orders, [[4, 0], [6, 2]], "on x the read comes first, and on y the write");
}

#[test]
fn other_keys_are_not_part_of_the_explanation() {
    let judgement = judge(&[
        (3, "write", "z", "5"),
        (3, "write", "w", "5"),
        (1, "write", "x", "1"),
        (1, "read", "y", "0"),
        (2, "write", "y", "1"),
        (2, "read", "x", "0"),
    ]);
    assert_eq!(judgement.ruling, Verdict::Invalid);
    assert_eq!(judgement.violations[0].operations, [4, 6, 8, 10], "only the operations on x and y");
    assert!(judgement.violations[0].steps.iter().all(|step| !step.before.contains('z')));
}

#[test]
fn a_conflict_is_found_among_many_keys() {
    let names: Vec<String> = (0..200).map(|key| format!("k{key}")).collect();
    let mut operations: Vec<(u64, &str, &str, &str)> =
        names.iter().map(|name| (3, "write", name.as_str(), "5")).collect();
    operations.extend([(1, "write", "x", "1"), (1, "read", "y", "0")]);
    operations.extend([(2, "write", "y", "1"), (2, "read", "x", "0")]);
    let judgement = judge(&operations);
    assert_eq!(
        judgement.violations[0].operations,
        [400, 402, 404, 406],
        "only the four operations after the 200 writes"
    );
}
