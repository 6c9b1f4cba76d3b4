//! Tests the workload `predicate`: its explanations and limits here, and its verdicts in `oracle`.

mod oracle;

use crate::options;
use checker::{Limits, Verdict};
use history::{Event, Header, History, Kind, Nanos, NodeId, Order, Process};
use serde_json::{Value, json};
use workloads::{JudgeOptions, TransactionVerdict, Workload};

fn workload() -> &'static dyn Workload {
    workloads::by_name("predicate").expect("listed")
}

/// Each transaction is (process, start, end, outcome, steps with their answers).
fn history(transactions: impl Iterator<Item = (u64, u64, u64, Kind, Value)>) -> History {
    let mut events = Vec::new();
    for (process, start, end, outcome, answer) in transactions {
        let blank =
            |step: &Value| if step[0] == "r" { json!(["r", step[1], null]) } else { step.clone() };
        let asked = answer.as_array().expect("steps").iter().map(blank).collect();
        for (time, kind, value) in [(start, Kind::Invoke, asked), (end, outcome, answer)] {
            let process = Process::Client(process);
            let f = "txn".to_owned();
            let node = Some(NodeId(1));
            events.push(Event {
                index: 0,
                time: Nanos(time),
                process,
                kind,
                f,
                key: None,
                value,
                node,
                error: None,
            });
        }
    }

    events.sort_by_key(|event| event.time);
    events.iter_mut().zip(0..).for_each(|(event, index)| event.index = index);
    History::from_events(Header::new("predicate"), events, Order::Time).expect("well formed")
}

/// Returns committed transactions that ran one after the other. Each line has the steps of one.
fn sequence(lines: &str) -> History {
    let steps = lines.lines().map(|line| serde_json::from_str(&format!("[{line}]")).expect("JSON"));
    history(steps.zip(0..).map(|(steps, at)| (at, 2 * at, 2 * at + 1, Kind::Ok, steps)))
}

fn text(history: &History) -> String {
    let all = history.operations.iter().map(|operation| operation.index).collect();
    String::from_utf8(history::write_counterexample(Vec::new(), history, &all).expect("memory"))
        .expect("text")
}

/// Judges a history, and asserts that its counterexample is invalid by itself.
fn judge(history: &History, level: Option<&str>) -> TransactionVerdict {
    let mut history = history.clone();
    history.header.consistency = level.map(str::to_owned);
    let found =
        workload().judge_transactions(&history, &options()).expect("transactions").expect("steps");
    for violation in &found.isolation.judgement.violations {
        let Some(part) =
            workload().excerpt(&history, &violation.operations.iter().copied().collect())
        else {
            continue;
        };
        let part = history::read_jsonl(text(&part).as_bytes()).expect("a history");
        let again = workload().judge(&part, &options()).expect("steps");
        assert_eq!(again.ruling, Verdict::Invalid, "{}", text(&history));
        assert!(!again.message.contains("impossible"), "{}", text(&part));
    }
    found
}

fn assert_told(history: &History, level: &str, expected: &str) {
    let TransactionVerdict { isolation, warnings, .. } = judge(history, Some(level));
    let found = isolation.judgement;
    let details = Vec::from_iter(
        found.violations.into_iter().flat_map(|violation| violation.sentences).chain(warnings),
    );
    let told = format!("{:?}: {}. {}", found.ruling, found.message, details.join(" "));
    assert!(told.contains(expected), "{told}");
}

const SKEW: &str = r#"["insert",1]
    ["r",[0,9],[1]], ["insert",3]
    ["r",[0,4],[1]], ["insert",7]"#;

#[test]
fn a_phantom_names_the_condition_and_the_row() {
    let proof = "Invalid: not serializable: a phantom (G2). \
        T1 read rows 0 to 9 and did not find row 7, which T2 inserted, so T1 must be ordered before T2. \
        T2 read rows 0 to 4 and did not find row 3, which T1 inserted, so T2 must be ordered before T1.";
    assert_told(&sequence(SKEW), "serializable", proof);
    for level in ["repeatable-read", "PL-2.99", "snapshot-isolation"] {
        assert_told(&sequence(SKEW), level, "Valid");
    }
}

#[test]
fn a_proof_covers_both_reasons_for_an_absent_row() {
    let history = sequence(
        r#"["insert",1], ["insert",2]
        ["delete",1], ["delete",2]
        ["r",[0,9],[2]]"#,
    );
    assert_told(
        &history,
        "read-atomic",
        "If row 1 was not inserted yet when T3 read rows 0 to 9: ",
    );
    assert_told(&history, "read-atomic", "If row 1 was already deleted when T3 read rows 0 to 9: ");
}

#[test]
fn wrong_answers_are_invalid_and_repeated_rows_unknown() {
    for (lines, expected) in [
        (r#"["insert",5], ["r",[0,4],[5]]"#, "has row 5, which does not fit the condition"),
        (r#"["insert",1], ["r",[0,4],[1,1]]"#, "has row 1 twice"),
        (r#"["r",[0,4],7]"#, "not a list of rows"),
        (r#"["r",[0,4],[1]]"#, "found row 1, but no transaction inserted that row"),
        (r#"["insert",1], ["delete",1], ["insert",1]"#, "Unknown: row 1 was inserted twice"),
    ] {
        assert_told(&sequence(lines), "read-committed", expected);
    }
    assert!(
        workload().judge(&sequence(r#"["r",[4,0],[]]"#), &options()).is_err(),
        "the range ends before it begins"
    );
}

#[test]
fn a_change_is_lost_only_if_every_node_lacks_it_at_the_end() {
    // The last read lacks the insert of 1, or shows 2 after its delete.
    for (found, expected) in [("[]", "did not find"), ("[1,2]", "found")] {
        let mut history = sequence(&format!(
            r#"["insert",1], ["insert",2], ["insert",-1]
            ["r",[-1,-1],[-1]], ["delete",2]
            ["r",[0,9],{found}]"#
        ));
        // Only one node has answered. With two nodes, that read is not final.
        workload().mark_final_reads(&mut history, Nanos(4), 2);
        assert_told(
            &history,
            "read-committed",
            "Valid: the transactions are read-committed. a commit seems lost",
        );

        workload().mark_final_reads(&mut history, Nanos(4), 1);
        assert_told(
            &history,
            "read-committed",
            &format!("but the final reads {expected} that row"),
        );
    }
}

#[test]
fn replicas_may_disagree_on_the_order_but_not_tear_a_transaction() {
    // The second read sees all of a transaction, or only half of it.
    for (found, expected) in [("[2,3]", "Valid"), ("[2]", "Invalid: not read-atomic")] {
        let mut history = sequence(&format!(
            r#"["insert",1]
            ["insert",2], ["insert",3]
            ["r",[0,9],[1]]
            ["r",[0,9],{found}]"#
        ));
        assert_told(&history, "serializable", "Invalid");
        workload().mark_replica_reads(&mut history, None);
        assert_told(&history, "serializable", expected);
    }
}

#[test]
fn a_limit_leaves_the_verdict_unknown() {
    let limits = Limits { bytes: 10, ..Limits::default() };
    for options in
        [JudgeOptions { limits, ..options() }, JudgeOptions { stop: &|| true, ..options() }]
    {
        assert_eq!(
            workload().judge(&sequence(SKEW), &options).expect("steps").ruling,
            Verdict::Unknown
        );
    }
}

#[test]
fn only_an_insert_during_a_read_tests_for_phantoms() {
    let is_in = workload().properties().needed_answers[0].is_in;
    let steps = [json!([["insert", 1]]), json!([["r", [0, 9], []]])];
    assert!(is_in(&history(steps.into_iter().zip(0..).map(|(steps, at)| (
        at,
        at,
        5,
        Kind::Ok,
        steps
    )))));
    assert!(!is_in(&sequence(SKEW)), "these transactions do not overlap");
}

#[test]
fn a_read_is_not_accused_by_the_order_of_its_rows() {
    let half = sequence("[\"insert\",1],[\"insert\",2]\n[\"r\",[0,9],[1]]");
    let verdict = |level| judge(&half, Some(level)).isolation.judgement.ruling;
    assert_eq!(verdict("monotonic-atomic-view"), Verdict::Unknown);
    assert_eq!(verdict("prefix"), Verdict::Invalid);
}
