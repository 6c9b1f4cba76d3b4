//! Judges small histories and compares their explanations.

use super::{Origin, Scene, scene};
use crate::records::Observation;
use crate::verdicts::facts::Injection;
use crate::verdicts::judging::{CheckInput, CheckOptions, judge};
use crate::verdicts::{Check, Explanation, Verdict, VerdictDocument};
use history::{Nanos, NodeId};
use serde_json::{Value, json};

/// Judges a sequential history. Each operation is written as `function[@key] argument answer`, and operation `i` is
/// invoked at `10 * i` ms. Reads go to n2, and other operations to n1. Each poll is (time in ms, node, role, term),
/// and followers follow n3.
fn judged(workload: &str, operations: &str, polls: &[(u64, &str, &str, u64)]) -> VerdictDocument {
    let mut text = format!("{}\n", json!({"history": 1, "workload": workload, "initial": null}));
    for (process, operation) in operations.split("; ").enumerate() {
        let words: Vec<&str> = operation.split(' ').collect();
        let (f, key) = words[0].split_once('@').unwrap_or((words[0], "k7"));
        let node = if f == "read" { "n2" } else { "n1" };
        for (index, (kind, value)) in
            (2 * process..).zip([("invoke", words[1]), ("ok", words[words.len() - 1])])
        {
            let (value, time) = (serde_json::from_str::<Value>(value).unwrap(), index * 5_000_000);
            let mut event = json!({"index": index, "time": time, "process": process, "type": kind, "f": f, "value": value, "node": node});
            if !matches!(workload, "broadcast" | "append" | "rw-register") {
                event["key"] = key.into();
            }
            text += &format!("{event}\n");
        }
    }
    let poll = |(ms, node, role, term): &(u64, &str, &str, u64)| {
        let status = json!({"time": ms * 1_000_000, "type": if *role == "silent" { "silent" } else { "status" }, "node": node, "role": role, "term": term, "leader": "n3", "commit": 0, "last": 0});
        serde_json::from_value(status).unwrap()
    };
    let (file, options) = (tempfile::NamedTempFile::new().unwrap(), CheckOptions::default());
    std::fs::write(&file, text).unwrap();
    let mut input = CheckInput::from_file(file.path(), &options).unwrap();
    input.observations = polls.iter().map(poll).collect();
    judge(&input, &options).unwrap().0
}

fn explain(workload: &str, operations: &str, polls: &[(u64, &str, &str, u64)]) -> Explanation {
    let document = judged(workload, operations, polls);
    document.violations().next().expect(operations).explanation.clone().unwrap()
}

#[test]
fn headlines_use_the_words_of_the_workload() {
    for (workload, operations, headline) in [
        (
            "kv",
            "write 41; write 69; read null 41",
            "n2 returned 41 for k7 after 69 had been acknowledged",
        ),
        ("kv", "write 41; read null", "n2 returned no value for k7 after 41 had been acknowledged"),
        ("kv", "read null; read null 5", "n2 returned 5 for k7, which no write explains"),
        (
            "kv",
            "write 1; cas [1,2]; cas [1,3]",
            "Two compare-and-sets of k7 both succeeded in replacing 1",
        ),
        (
            "queue",
            "enqueue 1; dequeue null",
            "n1 said that the queue k7 was empty after item 1 had been enqueued",
        ),
        (
            "queue",
            "enqueue 1; dequeue null 1; dequeue null 1",
            "The queue k7 handed out item 1 twice",
        ),
        (
            "queue",
            "enqueue 1; enqueue 2; dequeue null 2",
            "n1 handed out item 2 of the queue k7 before the older item 1",
        ),
        (
            "set",
            "add 1; read null []",
            "n2 returned the set k7 without 1 after adding it had been acknowledged",
        ),
        (
            "broadcast",
            r#"broadcast 1; read "final" []"#,
            "n2 lacked message 1 at the end, although its broadcast had been acknowledged",
        ),
        (
            "append",
            r#"txn [["append","x",1]]; txn [["r","x",null]] [["r","x",[]]]"#,
            "Transaction T2 missed T1's append of 1 to key x, although T1 had ended before T2 began",
        ),
        (
            "append",
            r#"txn [["append","x",1]]; txn [["append","x",2]]; txn [["r","x",[2]]]; txn [["r","x",[2]]]"#,
            "T1's acknowledged append of 1 to key x seems lost: T3 and all later reads lack it",
        ),
        (
            "kv",
            "write@k3 5; read null 5",
            "n2 returned 5 for key k7, a value that came from another key, k3",
        ),
        (
            "kv",
            "write@k3 5; write@k4 5; read null 5",
            "n2 returned 5 for k7, which no write explains",
        ),
    ] {
        assert_eq!(explain(workload, operations, &[]).headline, headline);
    }
}

#[test]
fn the_latest_value_is_named_even_if_the_proof_does_not_need_it() {
    let explanation =
        explain("kv", "write 290; write 298; cas [298,350]; cas [350,398]; read null 290", &[]);
    let reasons = explanation.reasons.join(" ");
    assert!(reasons.contains("last value acknowledged before this read was 398"), "{reasons}");
    assert!(!reasons.contains("finds"), "{reasons}");
}

#[test]
fn a_leader_is_deposed_only_after_another_was_seen() {
    let role = |elected_ms| {
        let polls = [(0, "n2", "leader", 1), (elected_ms, "n1", "leader", 2)];
        explain("kv", "write 41; read null", &polls).roles.pop().unwrap().text
    };
    assert_eq!(role(1), "deposed leader, term 1");
    assert_eq!(role(16), "leader, term 1");
}

#[test]
fn a_role_that_was_not_observed_is_not_stated() {
    let roles = |polls: &[_]| explain("kv", "write 41; read null", polls).roles.len();
    assert_eq!(roles(&[(0, "n2", "follower", 1)]), 1);
    assert_eq!(roles(&[(0, "n2", "follower", 1), (1, "n2", "silent", 0)]), 0);
    assert_eq!(roles(&[(20, "n2", "follower", 1)]), 0);
    assert_eq!(roles(&[(0, "n2", "running", 0)]), 0);
}

fn partition(start_ms: u64) -> Injection {
    let links = |other| [faults::Link::new(NodeId(5), other), faults::Link::new(other, NodeId(5))];
    Injection {
        id: start_ms,
        fault: "partition".to_owned(),
        cut: [1, 2, 4].map(NodeId).into_iter().flat_map(links).collect(),
        // No explanation may take its nodes from this text.
        detail: "n8 ┃ n9".to_owned(),
        start: Nanos(start_ms * 1_000_000),
        ..Injection::default()
    }
}

#[test]
fn a_scene_lasts_from_the_last_fault_to_the_wrong_answer() {
    let document = judged("kv", "read null; write 41; read null", &[]);
    let found = scene(&document, &[partition(1), partition(2), partition(26)], &[]);
    let (nodes, key) = ([2, 1, 5].map(NodeId).to_vec(), Some("k7".to_owned()));
    assert_eq!(found, Some(Scene { from: Nanos(2_000_000), to: Nanos(25_000_000), nodes, key }));
}

#[test]
fn the_scene_of_a_crash_ends_with_the_exit() {
    let exit = |ms: u64, cause| -> Observation {
        let exit = json!({"time": ms * 1_000_000, "type": "exit", "node": "n3", "status": "", "cause": cause});
        serde_json::from_value(exit).unwrap()
    };
    let checks =
        vec![Check::new("crashes", Verdict::Invalid, "n7 is innocent").at_nodes(&[NodeId(3)])];
    let document = VerdictDocument { checks, ..VerdictDocument::provisional("run") };
    let exits = [exit(1, "fault"), exit(9, "unexplained"), exit(20, "stop")];
    let found = scene(&document, &[partition(4)], &exits).unwrap();
    assert_eq!((found.from.0, found.to.0, found.nodes[0]), (4_000_000, 9_000_000, NodeId(3)));
}

#[test]
fn every_leader_during_a_violation_is_named() {
    let polls = [
        (0, "n1", "leader", 1),
        (2, "n4", "leader", 2),
        (3, "n1", "leader", 1),
        (4, "n3", "leader", 3),
    ];
    let found = explain("kv", "write 41; read null", &polls).circumstances;
    assert_eq!(found.last().unwrap(), "Meanwhile the leader changed from n1 to n4, then to n3.");
}

#[test]
fn a_follower_is_named_with_its_leader() {
    let document = |elected_ms| {
        let polls =
            [(0, "n3", "leader", 1), (0, "n2", "follower", 1), (elected_ms, "n1", "leader", 2)];
        judged("kv", "write 41; read null", &polls)
    };
    assert!(
        super::headline(&document(1))
            .ends_with(", while n2 was last seen following the deposed leader n3")
    );
    assert!(super::headline(&document(16)).ends_with("had been acknowledged"));
    assert_eq!(
        Origin::lines(&document(16).checks)[0].1,
        "The wrong answer came from n2, a follower that may have passed the request to its leader n3. It contradicts an answer from n1."
    );
}

#[test]
fn an_append_that_shows_later_is_not_called_lost() {
    let history =
        r#"txn [["append","x",1]]; txn [["r","x",[]]]; txn [["r","x",[]]]; txn [["r","x",[1]]]"#;
    assert!(explain("append", history, &[]).headline.contains("missed T1's append"));
}

#[test]
fn the_fault_during_the_contradicted_write_is_named() {
    let document = judged("kv", "write 41; read null", &[(0, "n2", "leader", 1)]);
    let faults = [partition(1), partition(7)];
    let mut origin = Origin::of(&document.checks[0]);
    origin.name_faults(&scene(&document, &faults, &[]).unwrap(), &faults, &[], None);
    let text = json!(origin)["fault"].to_string();
    assert!(text.contains("contradicted operation: n5 cut off from n1 n2 n4, starting 14.0 ms"));
}

#[test]
fn times_replace_the_cases_of_a_proof() {
    let history = r#"txn [["w","x",1],["w","y",2]]; txn [["w","x",3],["w","y",4]]; txn [["r","x",3],["r","y",2]]"#;
    assert_eq!(
        explain("rw-register", history, &[]).reasons[..2],
        [
            "T2 was acknowledged before T3 began, so T3 must not miss T2's write of 4 to key y.",
            "T3 read T1's value, which is older: T1 had ended before T2 began."
        ]
    );
}

#[test]
fn the_last_fault_is_effective_and_precedes_the_answer() {
    let document = judged("kv", "write 41; read null", &[(0, "n2", "leader", 1)]);
    let kill = Injection {
        fault: "kill".to_owned(),
        nodes: vec![NodeId(2)],
        cut: Vec::new(),
        ..partition(1)
    };
    let idle = Injection { ineffective: Some(String::new()), ..partition(6) };
    let faults = [kill, partition(3), idle, partition(16)];
    let mut origin = Origin::of(&document.checks[0]);
    origin.name_faults(&scene(&document, &faults, &[]).unwrap(), &faults, &[], None);
    assert_eq!(
        json!(origin)["fault"],
        "n5 cut off from n1 n2 n4, starting 12.0 ms before the failure. Earlier: n2 killed, starting 14.0 ms before the failure."
    );
}
