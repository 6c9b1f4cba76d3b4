//! The window of each broken rule. A history is sequential, and operations are named by their lines, from 0.

use crate::promise::tests::{Line, Line::*, history, options};
use crate::{FailureEvidence, TimedOperation, by_name, under_model};

/// Returns the lines of the last right answer and of the first wrong one, for the first violation.
fn window(workload: &str, model: Option<&str>, lines: &[Line]) -> (Option<u64>, u64) {
    let history = history(workload, lines);
    let workload = under_model(by_name(workload).unwrap(), model);
    let summary = if let Some(verdict) = workload.judge_transactions(&history, &options()) {
        let verdict = verdict.unwrap();
        verdict.summary(&verdict.isolation.judgement.violations[0]).cloned()
    } else {
        let examination = workload.judge_with_evidence(&history, &options()).unwrap();
        let first = &examination.result.violations[0];
        examination.summary(&first.operations, &first.sentences).cloned()
    };

    let FailureEvidence { last_right, first_wrong, .. } = summary.unwrap().evidence;
    let line = |timed: TimedOperation| timed.operation / 2;
    (last_right.map(line), line(first_wrong))
}

fn enqueue(item: &'static str) -> Line {
    Ok("enqueue", item, item)
}

fn dequeue(item: &'static str) -> Line {
    Ok("dequeue", "null", item)
}

fn txn(steps: &'static str) -> Line {
    Ok("txn", steps, steps)
}

#[test]
fn a_lost_message_is_missed_when_it_is_passed_over() {
    let [one, two, three] = ["1", "2", "3"].map(enqueue);
    let (empty, unknown, drain) =
        (dequeue("null"), Info("dequeue", "null"), Ok("drain", "null", "[]"));
    let abandon = |item| Ok("abandon", "null", item);

    // `expected` holds the line of the last right operation and that of the first wrong one.
    for (workload, lines, expected, why) in [
        ("queue", &[one, empty, empty, drain][..], (0, 1), "the queue was empty"),
        ("queue", &[one, two, dequeue("2"), empty, drain], (0, 2), "a newer message came out"),
        ("queue", &[one, two, dequeue("1"), drain], (1, 3), "an older message is no sign"),
        (
            "queue",
            &[one, unknown, empty, two, empty, drain],
            (3, 4),
            "the dequeue of unknown outcome may have taken 1",
        ),
        (
            "queue",
            &[one, empty, two, unknown, empty, drain],
            (0, 1),
            "1 was gone before the dequeue of unknown outcome began",
        ),
        (
            "unordered-queue",
            &[one, empty, dequeue("1"), two, empty, empty, empty, drain],
            (3, 6),
            "until line 6, 2 was passed over for no longer than 1, which still came out",
        ),
        (
            "queue",
            &[one, empty, empty, empty, dequeue("1"), two, three, dequeue("3"), drain],
            (5, 7),
            "no delay lets a newer message overtake",
        ),
        (
            "queue",
            &[one, abandon("1"), empty, drain],
            (1, 3),
            "no redelivery tells how long one takes",
        ),
        (
            "queue",
            &[
                one,
                abandon("1"),
                empty,
                dequeue("1"),
                two,
                abandon("2"),
                empty,
                empty,
                empty,
                drain,
            ],
            (5, 8),
            "2 stayed away for longer than 1 had",
        ),
    ] {
        let (right, wrong) = window(workload, Some("at-least-once"), lines);
        assert_eq!((right.unwrap(), wrong), expected, "{why}");
    }
}

#[test]
fn a_linearizable_queue_does_not_wait_for_the_drain_either() {
    let lines =
        [enqueue("1"), enqueue("2"), dequeue("2"), dequeue("null"), Ok("drain", "null", "[]")];
    let (right, wrong) = window("unordered-queue", None, &lines);
    assert!(right == Some(0) && wrong < 4, "the search alone proves the loss by the drain");
}

#[test]
fn a_read_of_a_free_lock_may_itself_be_the_wrong_answer() {
    let lines = [
        Ok("acquire", r#"{"lease":1}"#, "5"),
        Ok("read", "null", r#"{"token":null,"value":null}"#),
        Ok("write", r#"{"token":5,"value":9}"#, "true"),
    ];
    let lock = by_name("lock").unwrap();
    let examination = lock.judge_with_evidence(&history("lock", &lines), &options()).unwrap();
    assert_eq!(
        examination.summaries[0].1.culprit, None,
        "the write is right if the read was stale"
    );
    assert_eq!(window("lock", None, &lines), (Some(0), 2), "the window holds both answers");
}

#[test]
fn a_lost_commit_is_missed_by_the_first_read_after_its_last_sighting() {
    let append = [txn(r#"[["append","x",1]]"#), txn(r#"[["append","y",2]]"#)];
    let write = txn(r#"[["w","x",1]]"#);
    let read = |steps| Ok("txn", r#"[["r","x",null]]"#, steps);
    let [with, without] = [r#"[["r","x",[1]]]"#, r#"[["r","x",[]]]"#].map(read);
    let [new, old] = [r#"[["r","x",1]]"#, r#"[["r","x",null]]"#].map(read);
    let without_y = Ok("txn", r#"[["r","y",null]]"#, r#"[["r","y",[]]]"#);
    let lists =
        Ok("txn", r#"[["r","x","final"],["r","y","final"]]"#, r#"[["r","x",[]],["r","y",[]]]"#);
    let register = Ok("txn", r#"[["r","x","final"]]"#, r#"[["r","x",null]]"#);

    for (workload, lines, expected, why) in [
        ("append", &[append[0], without, without, lists][..], (0, 1), "it was never shown"),
        ("append", &[append[0], without, with, without, lists], (2, 3), "line 1 was only stale"),
        (
            "append",
            &[append[0], append[1], without_y, without, lists],
            (1, 2),
            "y was missed first",
        ),
        ("rw-register", &[write, new, old, old, register], (1, 2), "the old value came back"),
    ] {
        let (right, wrong) = window(workload, None, lines);
        assert_eq!((right.unwrap(), wrong), expected, "{why}");
    }
}

#[test]
fn the_window_of_a_rule_ends_with_the_first_answer_that_breaks_it() {
    let read = |answer| Ok("read", "null", answer);
    let (right, short) = (read(r#"{"a":5,"b":5}"#), read(r#"{"a":2,"b":5}"#));
    let held = read(r#"{"token":5,"value":null}"#);
    let lock = [
        Ok("grant", r#"{"ttl_ms":100}"#, "1"),
        Ok("acquire", r#"{"lease":1}"#, "5"),
        Ok("release", r#"{"token":5}"#, "true"),
        held,
        held,
    ];
    let poll = |answer| Ok("poll", r#"{"":0}"#, answer);
    let log = [
        Ok("send", "10", "0"),
        poll(r#"{"":[[0,10]]}"#),
        Info("send", "20"),
        poll(r#"{"":[[0,20]]}"#),
        Ok("send", "30", "0"),
    ];
    let (add, last) = (Ok("add", "1", "1"), Ok("read", "\"final\"", "[]"));
    let lagging = [
        Ok("add", "2", "2"),
        read("[]"),
        add,
        read("[2]"),
        read("[2]"),
        Ok("read", "\"final\"", "[2]"),
    ];
    let [one, two, three] = ["1", "2", "3"].map(|message| Info("broadcast", message));
    let topic = [one, two, three, read("[1,2]"), read("[2,1]"), read("[1,2,3]")];

    // `expected` holds the line of the last right operation and that of the first wrong one.
    for (workload, lines, expected, why) in [
        ("bank", &[right, right, short, short, right][..], (1, 2), "line 1 had the right total"),
        ("lock", &lock, (2, 3), "both reads revive the token"),
        ("kafka", &log, (1, 3), "a poll showed the reuse before a send did"),
        ("g-set", &[add, read("[1]"), read("[]"), last], (1, 2), "the node had shown the element"),
        ("g-set", &lagging, (2, 4), "2 had lagged for one read too"),
        ("ordered-broadcast", &topic, (3, 4), "the longest read only confirms the dispute"),
    ] {
        let (right, wrong) = window(workload, None, lines);
        assert_eq!((right.unwrap(), wrong), expected, "{workload}: {why}");
    }
}
