//! Judges small histories and runs, and compares their symptoms.

use super::{Symptom, all, suspects};
use history::{Header, History, Nanos, NodeId, Order};
use reader::verdicts::judging::{CheckOptions, judge_file};
use reader::verdicts::{self, Check, Facts, Injection, VerdictDocument};
use serde_json::{Value, json};
use std::time::Duration;

const LEASED: &str = r#"grant {"ttl_ms":1000} 1; acquire {"lease":1} 5"#;

/// Judges operations that follow each other. Each is written as `function argument answer`, and has the index `2 * i`.
fn judged(workload: &str, operations: &str) -> VerdictDocument {
    let mut text = format!("{}\n", json!({"history": 1, "workload": workload, "initial": null}));
    for (process, operation) in operations.split("; ").enumerate() {
        let words: Vec<&str> = operation.split(' ').collect();
        for (index, (kind, value)) in (2 * process..).zip([("invoke", words[1]), ("ok", words[2])])
        {
            let value = value.parse::<Value>().unwrap();
            let time = index * 1_000_000;
            let mut event = json!({"index": index, "time": time, "process": process, "type": kind, "f": words[0], "value": value});
            if matches!(workload, "lock" | "kv") {
                event["key"] = "k7".into();
            }
            text += &format!("{event}\n");
        }
    }
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, text).unwrap();
    judge_file(file.path(), &CheckOptions::default()).unwrap().document
}

/// Makes one check of a run with these observations, in which a kill was healed.
fn observed(check: fn(&Facts<'_>) -> Check, observations: &[Value]) -> VerdictDocument {
    let observation = |json: &Value| serde_json::from_value(json.clone()).unwrap();
    let fault = "kill".to_owned();
    let detail = "n1".to_owned();
    let kill =
        Injection { id: 1, fault, detail, start: Nanos(0), end: Some(Nanos(1)), ineffective: None };
    let check = check(&Facts {
        requested: &[],
        nodes: 3,
        own_clients: true,
        recovery_limit: Duration::from_secs(1),
        recovery_claimed: true,
        functions: &[],
        history: &History::from_events(Header::new("kv"), Vec::new(), Order::Time).unwrap(),
        injections: &[kill],
        observations: &Vec::from_iter(observations.iter().map(observation)),
    });
    VerdictDocument::of("run", vec![check])
}

fn symptom(document: &VerdictDocument) -> Symptom {
    all(document, "").remove(0).0
}

fn replicas(facts: &Facts<'_>) -> Check {
    verdicts::replicas(facts).unwrap()
}

#[test]
fn a_symptom_follows_from_the_reason_and_not_from_the_message() {
    let lock = |rest: &str| judged("lock", &format!("{LEASED}; {rest}"));
    let release = r#"release {"token":5} true"#;
    let append = r#"txn [["append","x",1]] [["append","x",1]]"#;
    let read =
        |list| judged("append", &format!(r#"{append}; txn [["r","x",null]] [["r","x",{list}]]"#));
    let replica = |node, digest| json!({"time": 5, "type": "replica", "node": node, "index": 9, "digests": {"data": digest}, "differing": {}});
    let behind = [
        json!({"time": 5, "type": "behind", "node": "n2", "index": 3, "target": 9}),
        json!({"time": 6, "type": "phase", "phase": records::event::Phase::FinalReads}),
    ];
    let revived = "a token was accepted after it had become invalid";

    for (mut document, code, kind) in [
        (lock(r#"acquire {"lease":2} 6"#), "lease-ended-early", "a lease ended before its time"),
        (lock(&format!("{release}; {release}")), "released-twice", revived),
        (
            lock(&format!(r#"{release}; write {{"token":5,"value":9}} true"#)),
            "token-revived",
            revived,
        ),
        (
            judged("kv", "write 1 1; read null null"),
            "contradicted-change",
            "an answer contradicts operations that had taken effect",
        ),
        (
            judged("kv", "read null 5"),
            "unwritten-state",
            "an answer shows a state that no operation produced",
        ),
        (read("[]"), "dependency-cycle", "transactions depend on each other in a cycle"),
        (read("[1,1]"), "forbidden-read", "a transaction read what its isolation level forbids"),
        (observed(verdicts::recovery, &behind), "node-behind", "a node did not catch up"),
        (
            observed(replicas, &[replica("n1", "a"), replica("n2", "b")]),
            "different-states",
            "nodes hold different states after the same entries",
        ),
    ] {
        assert_eq!(json!(document)["checks"][0]["reason"], code);
        document.checks[0].message = "other words".to_owned();
        assert_eq!(symptom(&document).kind, kind);
    }
}

#[test]
fn equal_reasons_are_one_symptom_in_any_words() {
    let mut document = judged("g-set", r#"add 1 1; read "final" []"#);
    let lost = symptom(&document);
    let from_old_journal = Symptom {
        kind: lost.released_kind.clone().unwrap(),
        reason: None,
        released_kind: None,
        ..lost.clone()
    };

    document.checks[0].message = "other words".to_owned();
    assert!(lost.is_same(&symptom(&document)) && lost.is_same(&from_old_journal));
    assert_eq!(lost.kind, symptom(&document).kind);
    assert!(
        !lost.is_same(&symptom(&judged("g-set", r#"add 1 1; read "final" [1,2]"#))),
        "an element that was never added is another symptom than a lost one"
    );
}

#[test]
fn a_check_that_breaks_two_rules_has_two_failures() {
    let document = judged("g-set", r#"add 1 1; read "final" [2]"#);
    assert_eq!(all(&document, "").len(), 2, "1 is lost, and 2 was never added");
}

#[test]
fn a_lock_names_the_wrong_answer_even_if_it_is_not_the_last() {
    let culprit = |rest: &str| {
        let document = judged("lock", &format!("{LEASED}; {rest}"));
        document.checks[0].violations[0].explanation.as_ref().unwrap().culprit
    };

    // The culprit is the early grant, the write with a released token, and neither of two equal releases.
    // Operation `i` has the index `2 * i`, and `LEASED` is operations 0 and 1.
    assert_eq!(culprit(r#"acquire {"lease":2} 6; renew {"lease":1} true"#), Some(4));
    assert_eq!(culprit(r#"release {"token":5} true; write {"token":5,"value":9} true"#), Some(6));
    assert_eq!(culprit(r#"release {"token":5} true; release {"token":5} true"#), None);
}

#[test]
fn a_verdict_of_a_release_has_the_symptom_of_a_new_one() {
    let mut old = judged("lock", &format!(r#"{LEASED}; acquire {{"lease":2}} 6"#));
    let new = symptom(&old);
    old.checks[0].set_reason(None);
    old.checks[0].message = "token 5 of lock k7 ended before its time".to_owned();
    assert_ne!(symptom(&old).kind, new.kind);
    assert_eq!(symptom(&old.upgraded()), new);
}

#[test]
fn only_the_details_of_a_message_are_ignored() {
    let exit = |node, time: u64, log| json!({"time": time, "type": "exit", "node": node, "status": "exit 1", "cause": "unexplained", "log": [log]});
    let crash = |exits: &[Value]| symptom(&observed(verdicts::crashes, exits));
    let first = crash(&[exit("n1", 5, "entry 7 is missing")]);
    assert_eq!(
        first,
        crash(&[exit("n4", 22_000_000_000, "entry 90 is missing"), exit("n2", 9, "x")])
    );
    assert_eq!(first.identity(), "… ended by itself at … entry … is missing");
    assert_ne!(first, crash(&[exit("n1", 5, "out of memory")]));
    let two_leaders = |life| {
        let member = faults::Member { node: NodeId(2), life };
        let text = format!("term 3 has two leaders, n1 and {member}");
        symptom(&observed(replicas, &[json!({"time": 5, "type": "unsafe", "text": text})])).kind
    };
    assert_eq!([two_leaders(0), two_leaders(1)], ["term … has two leaders, …"; 2]);
}

#[test]
fn a_skipped_fault_is_no_suspect() {
    let root = tempfile::tempdir().unwrap();
    let folder = records::RunFolder::at(root.path());
    let kill = serde_json::json!({"id": 1, "fault": "kill", "target": "one", "nodes": ["n1"],
            "injected": 1, "evidence": null, "effective": false, "reason": ""});
    let skipped = kill.to_string().replace("kill", "pause").replace("\"n1\"", "");
    std::fs::write(folder.faults(), format!("{{\"faults\":1}}\n{kill}\n{skipped}\n")).unwrap();
    assert_eq!(suspects(&folder, &VerdictDocument::of("run", Vec::new())), ["kill"]);
}
