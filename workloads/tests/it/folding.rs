//! Tests that a violation is left out exactly if another one explains it.
#![expect(clippy::unwrap_used, reason = "the helpers are part of the tests")]

use serde_json::{Value, json};
use std::collections::BTreeSet;
use workloads::{JudgeOptions, Rule, by_name};

/// Returns the codes of the broken rules, and the names of the anomalies.
///
/// The operations of the `script` follow each other after 10 ms. Each is written as `node function[@key] input answer`.
/// The answer `?` is unknown, and one that is left out repeats the input. Each node has one client.
fn rows(workload: &str, consistency: Option<&str>, script: &str) -> String {
    let header = json!({"history": 2, "workload": workload, "consistency": consistency});
    let mut text = format!("{header}\n");
    let mut unanswered = 0;
    for (number, operation) in (0_u64..).zip(script.split("; ")) {
        let words = Vec::from_iter(operation.split(' '));
        let (f, key) = words[1].split_once('@').map_or((words[1], None), |(f, key)| (f, Some(key)));
        let (outcome, answer) = match words.get(3) {
            Some(&"?") => ("info", words[2]),
            answer => ("ok", *answer.unwrap_or(&words[2])),
        };
        let process = words[0][1..].parse::<u64>().unwrap() + 10 * unanswered;
        unanswered += u64::from(outcome == "info");
        for (index, (kind, value)) in (2 * number..).zip([("invoke", words[2]), (outcome, answer)])
        {
            let value: Value = serde_json::from_str(&value.replace('\'', "\"")).unwrap();
            let event = json!({"index": index, "time": index * 5_000_000, "process": process, "type": kind, "f": f,
                "key": key, "value": value, "node": words[0]});
            text += &format!("{event}\n");
        }
    }

    let history = history::read_jsonl(text.as_bytes()).unwrap();
    let limits = checker::Limits::default();
    let options = JudgeOptions { limits, stop: &|| false, threads: 1, certify: false };
    let workload = by_name(workload).unwrap();
    let verdict = workload.judge_transactions(&history, &options).map(Result::unwrap);
    let violations = workload.judge(&history, &options).unwrap().violations;
    let names = violations.iter().map(|violation| {
        let anomaly = verdict.as_ref().and_then(|verdict| verdict.summary(violation)?.name());
        anomaly.unwrap_or(Rule::of(violation).map_or("illegal-order", Rule::code))
    });
    Vec::from_iter(BTreeSet::from_iter(names)).join(" ")
}

#[track_caller]
fn assert_rows(workload: &str, consistency: Option<&str>, cases: &[(String, &str, &str)]) {
    let mut wrong = Vec::new();
    for (script, expected, why) in cases {
        let found = rows(workload, consistency, script);
        if found != *expected {
            wrong.push(format!("[{found}] instead of [{expected}], although {why}: {script}"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn a_lost_message_explains_only_messages_that_a_node_never_had() {
    let lost = "n1 enqueue@a 1; n1 drain@a null []";
    let two = "n1 enqueue@b 1; n1 enqueue@b 2";
    let vanished = format!("{two}; n1 dequeue@b null 2; n1 dequeue@b null ?; n1 drain@b null []");
    let split = "n1 enqueue@b 1; n2 enqueue@b 2; n2 dequeue@b null 2; n1 drain@b null [1]";
    assert_rows(
        "queue",
        Some("exactly-once"),
        &[
            (vanished.clone(), "message-overtaken", "no loss is decided"),
            (format!("{lost}; {vanished}"), "message-lost", "1 never came out"),
            (split.into(), "message-overtaken", "no loss is decided"),
            (format!("{lost}; {split}"), "message-lost", "each node had its own queue"),
            (
                format!("{lost}; {two}; n1 drain@b null [2,1]"),
                "message-lost message-overtaken",
                "1 came late",
            ),
            (
                format!("{two}; n1 drain@b null [2,2]"),
                "message-lost message-repeated",
                "2 came twice",
            ),
            (
                format!("{two}; n1 drain@b null [2,9]"),
                "message-lost message-unexpected",
                "9 is made up",
            ),
        ],
    );
}

#[test]
fn a_reused_offset_explains_only_what_a_truncated_log_shows() {
    let reused = "n1 send@a 10 0; n2 send@a 11 0";
    let back = "n1 send@b 20 1; n1 send@b 21 0";
    assert_rows(
        "kafka",
        None,
        &[
            (back.into(), "send-went-back", "no loss is decided"),
            (format!("{reused}; {back}"), "offset-reused", "20 may be lost"),
            (
                format!("{reused}; {back}; n1 poll {{'b':0}} {{'b':[[0,21],[1,20]]}}"),
                "offset-reused send-went-back",
                "20 is there",
            ),
            (
                format!("{reused}; n1 send@a 12 1; n1 poll {{'a':1}} {{'a':[[1,12],[2,12]]}}"),
                "message-duplicated offset-reused",
                "12 has two offsets",
            ),
            (
                format!("{reused}; n1 poll {{'a':1}} {{'a':[[1,99]]}}"),
                "offset-reused unsent-message",
                "99 is made up",
            ),
            (
                "n1 send@a 10 0; n1 poll {'a':0} {'a':[[0,99]]}".into(),
                "unsent-message",
                "99 took the place of 10",
            ),
            (
                "n1 send@a 10 0; n1 send@a 11 1; n1 poll {'a':0} {'a':[[1,11],[2,11]]}".into(),
                "message-duplicated poll-skipped",
                "10 is missing",
            ),
            (
                "n1 send@a 10 0; n1 send@a 11 2; n1 poll {'a':0} {'a':[[1,10],[2,11]]}".into(),
                "message-duplicated",
                "10 has only moved",
            ),
            (
                "n1 send@a 10 0; n1 send@a 11 1; n1 poll {'a':0} {'a':[[1,11],[0,10]]}".into(),
                "poll-went-back",
                "both came",
            ),
        ],
    );
}

#[test]
fn a_disputed_revision_explains_only_what_a_truncated_log_shows() {
    let disputed = "n1 write@a 1 5; n2 write@a 2 5";
    let skipped = "n1 write@a 3 6; n1 watch {'from':6} {'through':6,'changes':[]}";
    let delivered = "n1 watch {'from':6} {'through':6,'changes':[[6,'a',3]]}";
    let invented = |revision| {
        format!(
            "n1 watch {{'from':{revision}}} {{'through':{revision},'changes':[[{revision},'a',9]]}}"
        )
    };
    assert_rows(
        "watch",
        None,
        &[
            (format!("{disputed}; {skipped}"), "revision-disputed", "3 may be lost"),
            (
                format!("{disputed}; {skipped}; {delivered}"),
                "change-skipped revision-disputed",
                "3 is there",
            ),
            (
                format!("{disputed}; {}", invented(6)),
                "change-invented revision-disputed",
                "9 is made up",
            ),
            (
                format!("n1 write@a 1 5; {}", invented(5)),
                "change-invented",
                "9 took the place of 1",
            ),
        ],
    );
}

#[test]
fn an_impossible_value_hides_no_loss() {
    let register = "n1 write@a 1; n2 read@b null 9; n1 read@a 'final' null";
    assert_eq!(rows("kv", Some("eventual"), register), "lost-write unwritten-value");

    let set = "n1 add 1; n1 add 2; n1 read 'final' [2,2]";
    assert_eq!(rows("g-set", None, set), "element-lost impossible-answer");
}

#[test]
fn a_lost_broadcast_explains_only_the_positions_after_it() {
    let two = "n1 broadcast@a 1; n1 broadcast@a 2; n1 broadcast@a 3; n1 read@a null [1,2,3]";
    let last = |messages| format!("{two}; n1 read@a 'final' {messages}");
    assert_rows(
        "ordered-broadcast",
        None,
        &[
            (last("[2,3]"), "element-lost", "the others moved up"),
            (last("[3,2]"), "element-lost order-disputed", "2 and 3 changed places"),
            (last("[9,2,3]"), "element-lost never-added", "9 is made up"),
            (last("[1,2,2,3]"), "message-repeated", "the order is the same"),
            (last("[2,2,3]"), "element-lost message-repeated", "2 came twice"),
        ],
    );
}

#[test]
fn a_violation_of_a_lock_explains_only_what_follows_from_it() {
    let held = |node, lock, id| {
        format!("{node} grant {{'ttl_ms':1000}} {id}; {node} acquire@{lock} {{'lease':{id}}} {id}")
    };
    let taken = |lock| format!("{}; {}", held("n2", lock, 7), held("n2", lock, 8));
    // n2 has taken over, and n1 goes on answering.
    let deposed = format!(
        "{}; n2 revoke {{'lease':1}} null; n1 read@a null {{'token':1}}; n1 renew {{'lease':1}} true; {}; \
         n1 renew {{'lease':2}} false; n2 release@b {{'token':2}} true",
        held("n1", "a", 1),
        held("n2", "b", 2)
    );
    let forgotten =
        format!("{}; {}; {}", held("n1", "a", 1), held("n1", "b", 2), held("n1", "b", 1));
    let unfenced = format!(
        "{}; n1 release@a {{'token':1}} true; n1 write@a {{'token':1,'value':5}} true",
        held("n1", "a", 1)
    );
    let unwritten = format!("{}; n1 read@c null {{'token':3,'value':9}}", held("n1", "c", 3));
    assert_rows(
        "lock",
        None,
        &[
            (deposed.clone(), "token-revived", "n1 answers from an old state"),
            (
                format!("{deposed}; {}", taken("c")),
                "lease-ended-early token-revived",
                "n2 is up to date",
            ),
            (forgotten.clone(), "issued-twice", "the state was forgotten"),
            (
                format!("{forgotten}; {}", taken("c")),
                "issued-twice lease-ended-early",
                "c was taken later",
            ),
            (
                format!("{}; {unfenced}", taken("c")),
                "lease-ended-early token-revived",
                "the locks differ",
            ),
            (format!("{unfenced}; {unwritten}"), "illegal-order token-revived", "9 is made up"),
        ],
    );
}

#[test]
fn a_lost_commit_explains_only_the_anomalies_that_need_a_lost_write() {
    let skew = "n1 txn [['r','x',null],['append','y',1]] [['r','x',[]],['append','y',1]]; \
                n2 txn [['r','y',null],['append','x',1]] [['r','y',[]],['append','x',1]]";
    let ends =
        |y| format!("n1 txn [['r','x','final'],['r','y','final']] [['r','x',[1]],['r','y',{y}]]");
    let lost = "n1 txn [['append','z',1]]; n1 txn [['r','z',null]] [['r','z',[1]]]; n1 txn [['append','z',2]]; \
                n1 txn [['r','z','final']] [['r','z',[2]]]";
    assert_rows(
        "append",
        Some("serializable"),
        &[
            (lost.into(), "lost-commit", "the reads differ only in the lost append"),
            (
                format!("{skew}; {lost}; {}", ends("[1]")),
                "G2-item lost-commit",
                "x and y have lost nothing",
            ),
            (
                format!("{skew}; {lost}; {}", ends("[]")),
                "lost-commit",
                "the append to y is lost too",
            ),
        ],
    );

    let update = |value| {
        format!("n1 txn [['r','x',null],['w','x',{value}]] [['r','x',null],['w','x',{value}]]")
    };
    let lost = "n1 txn [['w','z',1]]; n1 txn [['r','x','final'],['r','z','final']] [['r','x',2],['r','z',null]]";
    let seen = "n1 txn [['r','x',null]] [['r','x',1]]";
    assert_rows(
        "rw-register",
        Some("snapshot-isolation"),
        &[
            (format!("{}; {}; {lost}", update(1), update(2)), "lost-commit", "1 may be lost"),
            (
                format!("{}; {}; {seen}; {lost}", update(1), update(2)),
                "lost-commit lost-update",
                "both were seen",
            ),
        ],
    );
}

#[test]
fn a_lost_row_hides_no_anomaly_of_other_rows() {
    let skew = "n1 txn [['r',[1,2],null],['insert',1]] [['r',[1,2],[]],['insert',1]]; \
                n2 txn [['r',[1,2],null],['insert',2]] [['r',[1,2],[]],['insert',2]]";
    let last =
        |rows| format!("n1 txn [['insert',3]]; n1 txn [['r',[1,3],'final']] [['r',[1,3],{rows}]]");
    assert_rows(
        "predicate",
        Some("serializable"),
        &[
            (format!("{skew}; {}", last("[1,2]")), "G2-item lost-commit", "1 and 2 are there"),
            (format!("{skew}; {}", last("[2]")), "lost-commit", "1 is lost too"),
        ],
    );
}

#[test]
fn a_failure_hides_nothing_that_only_resembles_its_symptoms() {
    let lost = "n1 txn [['r','x','final']] [['r','x',[]]]";
    let repeated =
        format!("n1 txn [['append','x',1]]; n1 txn [['r','x',null]] [['r','x',[1,1]]]; {lost}");
    assert_eq!(rows("append", Some("serializable"), &repeated), "duplicate-elements lost-commit");

    let moved = "n1 enqueue@a 1; n1 drain@a null []; n1 enqueue@b 1; n2 enqueue@b 2; n2 dequeue@b null 2; n3 drain@b null [1]";
    assert_eq!(rows("queue", Some("at-least-once"), moved), "message-lost message-overtaken");

    let skipped =
        "n1 send@a 1 0; n2 send@a 2 0; n1 send@b 3 0; n1 send@b 4 1; n1 poll {'b':0} {'b':[[1,4]]}";
    assert_eq!(rows("kafka", None, skipped), "offset-reused poll-skipped");

    let swapped = "n1 broadcast@a 1; n1 broadcast@a 2; n2 read@a null [2,1]; n1 read@a null [1,2]; n1 read@a 'final' [1]";
    assert_eq!(rows("ordered-broadcast", None, swapped), "element-lost order-disputed");

    let stale = "n1 grant {'ttl_ms':1000} 1; n1 acquire@a {'lease':1} 1; n1 release@a {'token':1} true; \
                 n2 read@a null {'token':1,'value':7}; n1 acquire@a {'lease':1} 2";
    assert_eq!(rows("lock", None, stale), "illegal-order token-revived");
}

#[test]
fn a_poll_that_breaks_another_rule_has_skipped_nothing() {
    let sent = "n1 send@a 1 0; n1 send@a 2 1; n1 send@a 3 2; n1 poll {'a':0} {'a':[[0,1],[1,2]]}";
    for (last, expected) in
        [("[[2,3],[0,1]]", "poll-went-back"), ("[[0,1],[2,3],[3,2]]", "message-duplicated")]
    {
        assert_eq!(
            rows("kafka", None, &format!("{sent}; n1 poll {{'a':0}} {{'a':{last}}}")),
            expected
        );
    }
}
