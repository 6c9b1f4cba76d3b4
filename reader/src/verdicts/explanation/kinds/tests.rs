//! Judges the histories of a simulated store with known bugs, and compares the kinds of their failures.

use crate::verdicts::failures::failures;
use crate::verdicts::judging::{CheckInput, CheckOptions, judge};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::ops::Range;

/// The time from one operation to the next.
const STEP_NANOS: u64 = 10_000_000;
/// The steps during which n3 is cut off.
const PARTITION: Range<u64> = 100..250;
/// The step before which all nodes are killed.
const OUTAGE: u64 = 400;
const STEPS: u64 = 600;
const KEYS: u64 = 8;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Bug {
    /// n3 answers reads from its own copy while it is cut off.
    ReadsWhileCutOff,
    /// n2 and n3 pass writes on, but read from copies that lag.
    FollowersLag,
    ForgetsInOutage,
    /// n3 acknowledges writes while it is cut off, and drops them.
    DropsWrites,
    AppliesRefused,
    AppliesTwice,
}

/// Returns what a read of `key` finds after the changes in `log`.
fn read(workload: &str, log: &[(u64, Value)], key: u64) -> Value {
    let mut values = log.iter().filter(|(changed, _)| *changed == key).map(|(_, value)| value);
    match workload {
        "counter" => json!(values.count()),
        "set" => values.cloned().collect(),
        _ => json!(values.next_back()),
    }
}

/// Returns a history in which all keys stay busy until the end, so that losses are soon overwritten.
fn history(workload: &str, bugs: &[Bug], seed: u64) -> String {
    let mut random = faults::Random::new(seed, 0);
    let mut text = format!("{}\n", json!({"history": 1, "workload": workload, "initial": null}));
    let has = |bug| bugs.contains(&bug);
    let mut log = Vec::new();
    let mut copied = 0;
    for step in 0..STEPS {
        if step == OUTAGE && has(Bug::ForgetsInOutage) {
            log.truncate(log.len() - 30);
        }
        if !PARTITION.contains(&step) {
            copied = log.len();
        }
        let node = 1 + random.below(3);
        let key = random.below(KEYS);
        let is_cut_off = node == 3 && PARTITION.contains(&step);
        let (f, input) = match (workload, random.below(10)) {
            (_, 0..6) => ("read", Value::Null),
            ("counter", _) => ("add", json!(1)),
            ("set", _) => ("add", json!(step)),
            (_, 6) => ("delete", Value::Null),
            _ => ("write", json!(step)),
        };
        let mut output = input.clone();
        if f == "read" {
            let lag = if node > 1 && has(Bug::FollowersLag) { 3 } else { 0 };
            let known = if is_cut_off { copied } else { log.len().saturating_sub(lag) };
            output = read(workload, &log[..known], key);
        } else if !is_cut_off || has(Bug::AppliesRefused) {
            let times = if has(Bug::AppliesTwice) && step % 10 == 0 { 2 } else { 1 };
            log.extend(vec![(key, input.clone()); times]);
        }
        let is_ok =
            !is_cut_off || has(if f == "read" { Bug::ReadsWhileCutOff } else { Bug::DropsWrites });
        let completion = if is_ok { ("ok", &output) } else { ("fail", &input) };
        for (index, (kind, value)) in (2 * step..).zip([("invoke", &input), completion]) {
            let event = json!({"index": index, "time": index * STEP_NANOS / 2, "process": node, "type": kind, "f": f,
                "key": format!("k{key}"), "value": value, "node": format!("n{node}")});
            text += &format!("{event}\n");
        }
    }
    text
}

fn kinds(history: &str) -> String {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, history).unwrap();
    let options = CheckOptions::default();
    let mut input = CheckInput::from_file(file.path(), &options).unwrap();
    for (fault, nodes, steps) in
        [("partition", &["n3"][..], PARTITION), ("kill", &["n1", "n2", "n3"], OUTAGE..OUTAGE)]
    {
        let start = steps.start * STEP_NANOS - 2;
        let receipt = json!({"id": start, "fault": fault, "target": "all", "nodes": nodes, "injected": start,
            "in_effect": start, "healed": steps.end * STEP_NANOS - 1, "evidence": {}, "effective": true, "reason": ""});
        input.receipts.push(serde_json::from_value(receipt).unwrap());
    }
    let found = failures(&judge(&input, &options).unwrap().0);
    assert!(found.first().is_none_or(|gravest| gravest.violation == Some(0)), "{found:?}");
    let kinds =
        BTreeSet::from_iter(found.into_iter().map(|failure| failure.signature.kind.to_string()));
    Vec::from_iter(kinds).join(" ")
}

/// `KIND_SEEDS=30` makes more runs. A few of their losses leave too little evidence, and are only `missed-write`.
#[test]
fn each_bug_gives_its_own_kind_and_no_other() {
    use Bug::*;
    let seeds = std::env::var("KIND_SEEDS").map_or(2, |seeds| seeds.parse().unwrap());
    let all = &["kv", "set", "counter"][..];
    let mut wrong = Vec::new();
    for (workloads, bugs, expected) in [
        (all, &[ReadsWhileCutOff][..], "stale-read"),
        (all, &[FollowersLag], "stale-read"),
        (all, &[ForgetsInOutage], "lost-write"),
        (all, &[DropsWrites], "lost-write"),
        (all, &[ReadsWhileCutOff, ForgetsInOutage], "lost-write stale-read"),
        (all, &[FollowersLag, ForgetsInOutage], "lost-write stale-read"),
        (&["kv", "set"], &[AppliesRefused], "refused-change"),
        (&["counter"], &[AppliesTwice], "applied-twice"),
    ] {
        for workload in workloads {
            let found = (0..seeds).map(|seed| (seed, kinds(&history(workload, bugs, seed))));
            let unexpected = found.filter(|(_, found)| found != expected);
            wrong.extend(
                unexpected
                    .map(|(seed, found)| format!("{workload} {bugs:?} [{found}], seed {seed}")),
            );
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn a_stale_read_does_not_cover_a_node_that_goes_back() {
    for (first_reader, expected) in [(1, "missed-write stale-read"), (3, "stale-read")] {
        let operations = [
            (3, "write", "stale", Some(1)),
            (2, "read", "stale", None),
            (2, "read", "stale", Some(1)),
            (3, "write", "gone", Some(2)),
            (first_reader, "read", "gone", Some(2)),
            (1, "read", "gone", None),
            (1, "read", "gone", None),
        ];
        let mut text = format!("{}\n", json!({"history": 1, "workload": "kv", "initial": null}));
        for (step, (node, f, key, value)) in (0_u64..).zip(operations) {
            for (index, kind) in (2 * step..).zip(["invoke", "ok"]) {
                let event = json!({"index": index, "time": index * STEP_NANOS, "process": node, "type": kind, "f": f,
                    "key": key, "value": value, "node": format!("n{node}")});
                text += &format!("{event}\n");
            }
        }
        assert_eq!(kinds(&text), expected);
    }
}
