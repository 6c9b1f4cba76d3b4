//! Judges small histories and compares their explanations.

mod origin;

use super::{Origin, Scene, Window, scene};
use crate::evidence::facts::Facts;
use crate::judging::{CheckInput, CheckOptions, judge};
use crate::samples::{input, judged, kill, partition};
use crate::{Check, Explanation, Verdict, VerdictDocument};
use history::{Nanos, NodeId};
use records::{Observation, Observed};
use serde_json::json;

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
        (
            "kv",
            "write 1; cas [1,2] mismatch [1,2]",
            "n1 refused a compare-and-set of k7 from 1 after 1 had been acknowledged",
        ),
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
            "n2 returned the set k7 without 1, although its add was acknowledged",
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
        // Two keys had the 5, so neither is named as its source.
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
fn a_leader_is_deposed_only_after_another_was_seen() {
    // Returns the role of n2 in its read from 10 to 15 ms, if n1 is seen to lead a later term at `elected_ms`.
    let role = |elected_ms| {
        let polls = [(0, "n2", "leader", 1), (elected_ms, "n1", "leader", 2)];
        explain("kv", "write 41; read null", &polls).roles.pop().unwrap().text
    };
    assert_eq!(role(1), "deposed leader, term 1");
    assert_eq!(role(16), "leader, term 1");
}

#[test]
fn a_term_that_went_back_is_reported_and_deposes_no_leader() {
    // n1 leads term 12. The nodes then forget their terms, and elect n2, which answers the read from 10 to 15 ms.
    let polls = [
        (0, "n1", "leader", 12),
        (0, "n2", "follower", 12),
        (7, "n2", "leader", 2),
        (20, "n1", "follower", 2),
    ];
    let mut input = input("kv", "write 41; read null", &polls);
    let judged = |input: &CheckInput| judge(input, &CheckOptions::default()).unwrap().0;
    let terms = |input: &CheckInput| {
        let lines = Origin::fault_lines(&judged(input).checks);
        lines.into_iter().find(|(label, _)| *label == "Terms").map(|(_, text)| text)
    };

    let explanation = judged(&input).checks[0].violations[0].explanation.clone().unwrap();
    assert_eq!(explanation.roles[1].text, "leader, term 2", "term 12 was seen before term 2");
    assert_eq!(
        terms(&input).unwrap(),
        "The term went back from 12 to 2 at n1, n2. The probe saw that by 0.020 s."
    );

    input.receipts = vec![receipt("wipe", "n1", 1, 2), receipt("wipe", "n2", 3, 4)];
    assert_eq!(terms(&input), None, "the harness itself has removed the terms");
}

#[test]
fn a_role_that_was_not_observed_is_not_stated() {
    let roles = |polls: &[_]| explain("kv", "write 41; read null", polls).roles.len();
    assert_eq!(roles(&[(0, "n2", "follower", 1)]), 1, "the role was polled before the read");
    assert_eq!(
        roles(&[(0, "n2", "follower", 1), (1, "n2", "silent", 0)]),
        0,
        "the node fell silent after its last poll"
    );
    assert_eq!(roles(&[(20, "n2", "follower", 1)]), 0, "the only poll came after the read");
    assert_eq!(roles(&[(0, "n2", "running", 0)]), 0, "`running` is no role");
}

#[test]
fn a_scene_lasts_from_the_last_fault_to_the_wrong_answer() {
    let document = judged("kv", "read null; write 41; read null", &[]);
    let found = scene(&document, &[partition(1), partition(2), partition(26)], &[]);

    // The wrong answer comes at 25 ms, so the last fault before it is the partition at 2 ms.
    // n2 gave that answer, n1 took the write, and n5 was cut off.
    let nodes = [2, 1, 5].map(NodeId).to_vec();
    let key = Some("k7".to_owned());
    let to = Nanos(25_000_000);
    assert_eq!(
        found,
        Some(Scene {
            from: Nanos(2_000_000),
            opening: Nanos(2_000_000),
            to,
            until: to,
            agreement: None,
            nodes,
            key
        })
    );
}

#[test]
fn a_window_runs_from_the_invocation_of_the_last_right_sighting_to_the_first_miss() {
    let late = "write@a 1; write@a 2; read@a null 1; read@a null 2";
    let early = "write 1; write 2; read null 2; read null 1; read null 2";
    let mut input = input("kv", &format!("{early}; {late}"), &[]);
    input.receipts = vec![receipt("pause", "n2", 27, 28), receipt("pause", "n2", 66, 67)];

    let document = judge(&input, &CheckOptions::default()).unwrap().0;
    let failure = &document.failures[0];
    let window = [failure.seen_right, failure.time].map(|time| time.unwrap().0 / 1_000_000);
    // On k7, the right read begins at 20 ms and the stale one ends at 35 ms. Only the first pause lies between.
    assert_eq!((window, &failure.suspects), ([20, 35], &vec![27]));
}

#[test]
fn the_window_of_a_loss_ends_before_the_drain_that_proves_it() {
    let operations = "enqueue 1; enqueue 2; dequeue null 2; dequeue null null; drain null []";
    let document = judged("unordered-queue", operations, &[]);
    let failure = &document.failures[0];
    let window = [failure.seen_right, failure.time].map(|time| time.unwrap().0 / 1_000_000);
    assert_eq!(window, [0, 25], "2 came out at 25 ms, and 1 never did");
    assert_eq!(
        scene(&document, &[], &[]).map(|scene| scene.to),
        failure.time,
        "the logs end there too"
    );
}

#[test]
fn a_scene_holds_the_whole_proof_however_long_ago_it_began() {
    let mut input = input("kv", "write 41; read null", &[]);
    // Move the read to 90 s. The write that it misses still begins at 0.
    let read = &mut input.history.operations[1];
    read.invoked = Nanos(90_000_000_000);
    (read.start, read.end) = (read.invoked.0, Some(read.invoked.0 + 1));
    if let history::Outcome::Ok { time, .. } = &mut read.outcome {
        *time = Nanos(read.invoked.0 + 1);
    }

    let document = judge(&input, &CheckOptions::default()).unwrap().0;
    assert_eq!(scene(&document, &[], &[]).unwrap().from, Nanos(0));
}

#[test]
fn the_scene_of_a_crash_ends_with_the_exit() {
    let exit = |ms: u64, cause| -> Observation {
        let exit = json!({"time": ms * 1_000_000, "type": "exit", "node": "n3", "status": {"other": ""}, "cause": cause});
        serde_json::from_value(exit).unwrap()
    };
    // The message names another node, which the scene must ignore.
    let checks =
        vec![Check::new("crashes", Verdict::Invalid, "n7 is innocent").at_nodes(&[NodeId(3)])];
    let document = VerdictDocument { checks, ..VerdictDocument::provisional("run") };
    let exits = [exit(1, "fault"), exit(9, "unexplained"), exit(20, "stop")];
    let found = scene(&document, &[partition(4)], &exits).unwrap();
    // The scene runs from the partition to the unexplained exit.
    assert_eq!((found.from.0, found.to.0, found.nodes[0]), (4_000_000, 9_000_000, NodeId(3)));
}

#[test]
fn every_leader_during_a_violation_is_named() {
    let polls = [
        (0, "n1", "leader", 1),
        (2, "n4", "leader", 2),
        // A deposed leader that still claims its old term is no change.
        (3, "n1", "leader", 1),
        (4, "n3", "leader", 3),
    ];
    let found = explain("kv", "write 41; read null", &polls).circumstances;
    assert_eq!(found.last().unwrap(), "Meanwhile the leader changed from n1 to n4, then to n3.");
}

#[test]
fn a_follower_is_named_with_its_leader() {
    // n2 follows n3, and answers the read from 10 to 15 ms. n1 is seen to lead a later term at `elected_ms`.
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
        Origin::detail_lines(&document(16).checks)[0].1,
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
fn times_replace_the_cases_of_a_proof() {
    // T3 reads x from T2, but y from T1.
    let history = r#"txn [["w","x",1],["w","y",2]]; txn [["w","x",3],["w","y",4]]; txn [["r","x",3],["r","y",2]]"#;
    assert_eq!(
        explain("rw-register", history, &[]).reasons[..2],
        [
            "T2 was acknowledged before T3 began, so T3 must not miss T2's write of 4 to key y.",
            "T3 read T1's value, which is older: T1 had ended before T2 began."
        ]
    );
}

/// Records that the operations from the third on were the last read-back.
fn asked(mut input: CheckInput) -> CheckInput {
    let what = Observed::Asked { from: Nanos(20_000_000), is_final: true };
    input.observations.push(Observation { time: Nanos(40_000_000), what });
    input
}

#[test]
fn a_write_is_called_lost_only_if_the_cluster_was_asked() {
    let unasked = || input("kv", "write 1; write 2; read null 1; n1:read null 1", &[]);
    let lost = judge(&asked(unasked()), &CheckOptions::default()).unwrap().0;
    assert_eq!(super::headline(&lost), "The acknowledged write of 2 is lost: n2 returned 1 for k7");
    assert!(lost.checks[0].advice().is_none());

    let missed = judge(&unasked(), &CheckOptions::default()).unwrap().0;
    assert_eq!(super::headline(&missed), "n2 returned 1 for k7 after 2 had been acknowledged");
}

#[test]
fn a_node_that_stays_down_may_hold_a_missed_write() {
    // n3 crashes either before the cluster is asked, or afterwards.
    for (crash_ms, expected) in [(17, "missed-write"), (50, "lost-write")] {
        let mut input = asked(input("kv", "write 1; write 2; read null 1; n1:read null 1", &[]));
        let exit = json!({"time": crash_ms * 1_000_000, "type": "exit", "node": "n3", "status": {"code": 1}, "cause": "unexplained"});
        input.observations.push(serde_json::from_value(exit).unwrap());
        let document = judge(&input, &CheckOptions::default()).unwrap().0;
        assert_eq!(document.checks[0].failures()[0].signature.kind.to_string(), expected);
    }
}

#[test]
fn each_violation_gets_the_kind_that_describes_it() {
    // `judged` explains how the operations are written.
    // Either the first read is stale, or the delete has happened and the second one is.
    let ambiguous = "write 1; delete null timeout null; n1:read null; write@x 2; n1:read null 1";
    // The node of the first read may have lost the write.
    let on_two_nodes = ambiguous.replacen("n1:", "n2:", 1);
    for (workload, operations, expected) in [
        ("kv", ambiguous, "stale-read"),
        ("kv", &on_two_nodes, "missed-write"),
        ("kv", "write 1; n2:write@x 2; read null", "missed-write"),
        ("kv", "read null; read null 5", "unwritten-state"),
        ("queue", "enqueue 1; dequeue null 1; dequeue null 1", "message-repeated"),
        ("queue", "enqueue 1; drain null []", "message-lost"),
        ("queue", "enqueue 1; dequeue null; dequeue null 1", "illegal-order"),
        ("append", r#"txn [["append","x",1]]; txn [["r","x",[1,1]]]"#, "anomaly"),
    ] {
        let found = judged(workload, operations, &[]).failures;
        let kinds =
            Vec::from_iter(found.into_iter().map(|failure| failure.signature.kind.to_string()));
        assert_eq!(kinds, [expected], "{operations}");
    }
}

#[test]
fn an_operation_that_the_explanation_does_without_is_not_drawn() {
    let document = judged("kv", "write 1; cas [1,2]; write 3; read null 2", &[]);
    // The checker needs `write 1` only as the input of the compare-and-set.
    let rows = super::needed_rows(&document.checks[0], 0);
    assert_eq!(
        Vec::from_iter(rows.iter().map(|row| &*row.text)),
        ["cas 1 → 2", "write 3", "read → 2"]
    );
}

#[test]
fn a_delete_is_not_called_null() {
    for operations in [
        "write 1; delete null; read null 1",
        "write 1; write 2; delete null; read null 1",
        "write 1; delete null; read null 1; n1:read null 1",
    ] {
        let Explanation { headline, reasons, .. } = explain("kv", operations, &[]);
        let text = headline + &reasons.concat();
        assert!(text.contains("delet") && !text.contains("null"), "{text}");
    }
}

/// Returns the receipt of a fault, with times in ms. Its id is its `start`.
fn receipt(fault: &str, node: &str, start: u64, end: u64) -> faults::Receipt {
    let receipt = json!({"id": start, "fault": fault, "target": "one", "nodes": [node], "injected": start * 1_000_000,
        "in_effect": start * 1_000_000, "healed": end * 1_000_000, "evidence": {}, "effective": true, "reason": ""});
    serde_json::from_value(receipt).unwrap()
}

#[test]
fn a_divergence_names_the_first_faults_since_it_can_have_begun() {
    let mut input = input("kv", "write 1; write 2", &[]);
    // 1 is written at 250 ms, and 2 at 450 ms.
    for (write, millis) in input.history.operations.iter_mut().zip([250, 450]) {
        write.invoked = Nanos(millis * 1_000_000);
    }
    let key = input.history.operations[0].key.as_ref().unwrap().as_str();
    let holds = |node, value: &str| Observed::Replica {
        node: NodeId(node),
        index: 9,
        digests: [].into(),
        differing: [(key.to_owned(), Some(value.to_owned()))].into(),
    };
    let agreement = Observed::EqualReplicas { index: 1, nodes: 3 };
    let mut check = Check::new("replicas", Verdict::Invalid, "").at_nodes(&[2, 1, 3].map(NodeId));
    check.set_reason(Some(crate::Reason::DifferentStates));
    let injections = &[100, 200, 300, 400, 500, 520, 540].map(|start| kill(2, start, start + 10));

    // The replicas are found to differ at 600 ms. `expected` has the starts of the three kills that are named.
    for (case, seen, expected) in [
        // Without a known beginning, the latest faults are named.
        ("no bound", vec![], [540, 520, 500]),
        // The nodes agreed at 150 ms.
        ("an agreement", vec![agreement.clone()], [200, 300, 400]),
        // The first write that differs came at 250 ms.
        ("later writes", vec![agreement, holds(2, "1"), holds(1, "2")], [300, 400, 500]),
        // No client wrote 7, so no write tells when the difference began.
        ("an unwritten value", vec![holds(2, "7"), holds(1, "2")], [540, 520, 500]),
    ] {
        let time = Nanos(150_000_000);
        let observations = &Vec::from_iter(seen.into_iter().map(|what| Observation { time, what }));
        let facts = Facts { injections, observations, ..Facts::of(&input.history) };
        let mut origin = Origin::default();
        let mut failure = check.findings[0].clone();
        failure.time = Some(Nanos(600_000_000));
        let window = Window::of_failure(&failure, &check, &facts).unwrap();
        origin.name_faults(&check, window, Nanos(600_000_000), &facts, &[]);
        let starts = Vec::from_iter(expected.into_iter().map(|millis| millis * 1_000_000));
        assert_eq!(json!(origin)["starts"], json!(starts), "{case}");
    }
}

#[test]
fn a_window_ends_with_the_wrong_answer_although_the_proof_has_a_later_one() {
    let mut violation =
        judged("kv", "write 1; write 2; read null 1", &[]).checks.remove(0).violations.remove(0);
    let wrong = violation.blocked[0].operation;
    // Let the first operation of the proof end after the wrong read.
    violation.operations[0].completed = Some(Nanos(u64::MAX));

    assert_eq!(violation.contradicting_row().unwrap().operation, wrong);
}
