//! Tests when an acknowledged write is called lost, and that a write which is only late is not.

use super::{Txn, history, verdict};
use checker::Verdict;
use checker::transactions::Level;
use history::{History, Nanos, NodeId};
use workloads::by_name;

const MS: u64 = 1_000_000;

/// Builds a history of transactions that begin at the given milliseconds, each in a process of its own.
fn timed(workload: &str, level: &str, steps: &[(u64, &'static str, &'static str)]) -> History {
    let txn = |(process, &(at, asked, answered)): (u64, &(u64, _, &'static str))| -> Txn {
        (process, at * MS, at * MS + 1, asked, if answered.is_empty() { asked } else { answered })
    };
    let transactions: Vec<Txn> = (0..).zip(steps).map(txn).collect();
    history(workload, &format!(",\"consistency\":\"{level}\""), &transactions)
}

fn told(history: &History) -> (Verdict, String) {
    let verdict = verdict(history);
    let judgement = verdict.isolation.judgement;
    assert_eq!(verdict.warnings.len(), usize::from(judgement.message.contains(" seem")));
    (judgement.ruling, [judgement.message, verdict.warnings.concat()].join(" | "))
}

const READ: &str = r#"[["r","x",null]]"#;
const FINAL: &str = r#"[["r","x","final"]]"#;
const APPEND: [&str; 3] =
    [r#"[["append","x",1]]"#, r#"[["append","x",2]]"#, r#"[["append","x",3]]"#];

fn list(level: &str, rest: &[(u64, &'static str, &'static str)]) -> History {
    timed("append", level, &[&[(0, APPEND[0], ""), (100, APPEND[1], "")], rest].concat())
}

#[test]
fn an_append_that_the_list_went_on_without_seems_lost_at_every_level() {
    for level in Level::ALL {
        let history =
            list(level.name(), &[(110, APPEND[2], ""), (120, READ, r#"[["r","x",[1,3]]]"#)]);
        let (outcome, text) = told(&history);
        assert_eq!(
            outcome == Verdict::Valid,
            !level.implies(Level::StrongReadUncommitted),
            "{level}"
        );
        assert!(text.contains("append of 2 to key x seems lost: the later append of 3"), "{text}");
    }
}

#[test]
fn a_short_lag_is_no_loss_and_a_long_absence_seems_one() {
    let old = r#"[["r","x",[1]]]"#;
    let new = r#"[["r","x",[1,2]]]"#;
    for (reads, seems_lost) in [
        // The append has been missing only for a moment.
        (vec![(110, READ, old), (200, READ, old), (300, READ, old)], false),
        // It is missing for 30 s.
        (vec![(110, READ, old), (30_000, READ, old)], true),
        // It shows in the end.
        (vec![(30_000, READ, old), (40_000, READ, new)], false),
        // It was shown just before the last read.
        (vec![(30_000, READ, new), (30_100, READ, old)], false),
        // It was shown only long before the last read.
        (vec![(110, READ, new), (30_000, READ, old)], true),
    ] {
        let (outcome, text) = told(&list("serializable", &reads));
        assert_eq!(
            (outcome, text.contains("lost")),
            (Verdict::Valid, seems_lost),
            "{reads:?}: {text}"
        );
    }
}

#[test]
fn without_times_several_reads_must_lack_the_append() {
    let stale = |at| (at, at, at + 1, READ, r#"[["r","x",[]]]"#);
    let transactions = [(0, 0, 1, APPEND[0], APPEND[0]), stale(2), stale(4)];
    // One stale read is too few, and two are enough.
    for (count, seems_lost) in [(2, false), (3, true)] {
        let history = history("append", r#","consistency":"serializable""#, &transactions[..count]);
        assert_eq!(told(&history).1.contains("the last 2 reads"), seems_lost);
    }
}

#[test]
fn what_no_final_read_shows_is_lost_at_every_level_and_in_the_counterexample() {
    let shown = (105, READ, r#"[["r","x",[1,2]]]"#);
    let lists = [
        vec![(110, FINAL, r#"[["r","x",[1]]]"#)],
        vec![shown, (110, FINAL, r#"[["r","x",[1]]]"#), (111, FINAL, r#"[["r","x",[1]]]"#)],
        vec![shown, (110, APPEND[2], ""), (120, FINAL, r#"[["r","x",[1,3]]]"#)],
    ];
    for level in Level::ALL {
        let register = [(0, r#"[["w","x",2]]"#, ""), (10, FINAL, READ)];
        let histories = lists.iter().map(|rest| list(level.name(), rest));
        for history in histories.chain([timed("rw-register", level.name(), &register)]) {
            let found = verdict(&history);
            let violation = &found.isolation.judgement.violations[0];
            assert!(violation.sentences[0].ends_with(" of 2 to key x is lost."), "{violation:?}");
            assert_eq!(found.lost_writes, 1);
            let operations = violation.operations.iter().copied().collect();
            let part = by_name(&history.header.workload).unwrap().excerpt(&history, &operations);
            assert_eq!(verdict(&part.unwrap()).isolation.judgement.violations[0], *violation);
        }
    }
}

#[test]
fn final_reads_accuse_neither_a_lagging_node_nor_an_eventual_system() {
    let old = r#"[["r","x",[1]]]"#;
    let new = r#"[["r","x",[1,2]]]"#;
    for history in [
        // One node has the append, or the read began before the append was acknowledged.
        list("serializable", &[(9_000, FINAL, new), (19_000, FINAL, old)]),
        list("serializable", &[(9_000, FINAL, old), (19_000, FINAL, new)]),
        list("serializable", &[(100, FINAL, old)]),
    ] {
        let (outcome, text) = told(&history);
        assert!(outcome == Verdict::Valid && !text.contains("lost"), "{text}");
    }

    for model in ["eventual", "pram", "read-your-writes"] {
        let (outcome, text) = told(&list(model, &[(110, FINAL, old)]));
        assert!(outcome == Verdict::Valid && text.contains("seems lost: no final read"), "{text}");
    }
}

const WRITE: [&str; 2] = [r#"[["w","x",1]]"#, r#"[["w","x",2]]"#];
const UPDATE: [(&str, &str); 3] = [
    (r#"[["r","x",null],["w","x",2]]"#, r#"[["r","x",1],["w","x",2]]"#),
    (r#"[["r","x",null],["w","x",3]]"#, r#"[["r","x",2],["w","x",3]]"#),
    (r#"[["r","x",null],["w","x",3]]"#, r#"[["r","x",1],["w","x",3]]"#),
];

#[test]
fn a_write_of_a_register_is_lost_only_if_it_was_built_on_what_remains() {
    let update = |at, which: usize| (at, UPDATE[which].0, UPDATE[which].1);
    let last = |answer| (9_000, FINAL, answer);
    let one = r#"[["r","x",1]]"#;
    let two = r#"[["r","x",2]]"#;
    let three = r#"[["r","x",3]]"#;
    for (level, rest, outcome, words) in [
        // Both updates were built on the 1 that remains.
        (
            "read-committed",
            vec![update(10, 0), update(20, 1), last(one)],
            Verdict::Invalid,
            "2 acknowledged writes are lost",
        ),
        // The last update remains.
        ("read-committed", vec![update(10, 0), update(20, 1), last(three)], Verdict::Valid, ""),
        // One node has the update.
        ("read-committed", vec![update(10, 0), last(one), last(two)], Verdict::Valid, ""),
        // Concurrent updates may overwrite each other.
        ("read-committed", vec![update(10, 0), update(10, 2), last(three)], Verdict::Valid, ""),
        // The later update missed the earlier one, which this level allows.
        (
            "read-committed",
            vec![update(10, 0), update(20, 2), last(three)],
            Verdict::Valid,
            "write of 2 to key x seems lost",
        ),
        ("read-uncommitted", vec![update(10, 0), last(one)], Verdict::Invalid, "lost"),
        // A blind write may be ordered before the one that remains.
        ("serializable", vec![(10, WRITE[1], ""), last(one)], Verdict::Valid, "seems lost"),
        ("serializable", vec![(10, WRITE[1], ""), last(two)], Verdict::Valid, ""),
        ("serializable", vec![(0, WRITE[1], ""), last(one)], Verdict::Valid, ""),
    ] {
        let (found, text) =
            told(&timed("rw-register", level, &[&[(0, WRITE[0], "")], &rest[..]].concat()));
        assert_eq!(found, outcome, "{rest:?}: {text}");
        assert!(
            text.contains(words) && text.contains("lost") != words.is_empty(),
            "{rest:?}: {text}"
        );
    }
}

#[test]
fn a_write_is_newer_than_what_it_depends_on_through_another_key() {
    let steps = [
        (0, r#"[["w","y",5],["w","x",1]]"#, ""),
        (10, r#"[["r","y",null],["w","z",6]]"#, r#"[["r","y",5],["w","z",6]]"#),
        (20, r#"[["r","z",null],["w","x",2]]"#, r#"[["r","z",6],["w","x",2]]"#),
        (30, FINAL, r#"[["r","x",1]]"#),
    ];
    let found = verdict(&timed("rw-register", "read-committed", &steps));
    assert_eq!(
        found.isolation.judgement.violations[0].operations,
        [0, 2, 4, 6],
        "the proof needs the whole chain from 1 to 2, and the final read"
    );
    let (outcome, text) = told(&timed("rw-register", "read-uncommitted", &steps));
    assert!(outcome == Verdict::Valid && text.contains("seems lost"), "{text}");
}

#[test]
fn reads_are_final_only_if_every_node_answered_and_one_is_up_to_date() {
    let asked = r#"[["r",10,null]]"#;
    let stale = r#"[["r",10,[]]]"#;
    for (recovered, nodes, outcome) in [
        // Both nodes answered, and n1 showed a later append.
        (r#"[["r",1,[1]]]"#, 2, Verdict::Invalid),
        // The third node did not answer.
        (r#"[["r",1,[1]]]"#, 3, Verdict::Valid),
        // No node is known to be up to date.
        (r#"[["r",1,[]]]"#, 2, Verdict::Valid),
    ] {
        let steps = [
            (0, r#"[["append",10,1]]"#, ""),
            (10, r#"[["append",1,1]]"#, ""),
            (20, r#"[["r",1,null]]"#, recovered),
            (30, asked, stale),
            (40, asked, stale),
        ];

        let mut history = timed("append", "read-committed", &steps);
        for (operation, node) in history.operations.iter_mut().zip([1, 1, 1, 1, 2]) {
            operation.node = Some(NodeId(node));
        }
        by_name("append").unwrap().mark_final_reads(&mut history, Nanos(30 * MS), nodes);
        assert_eq!(told(&history).0, outcome, "{recovered}, {nodes} nodes");
    }
}

#[test]
fn replicas_need_only_be_read_atomic_and_the_primary_keeps_its_level() {
    let both = r#"[["r","x",null],["r","y",null]]"#;
    let only_x = r#"[["r","x",[1]],["r","y",[]]]"#;
    let only_y = r#"[["r","x",[]],["r","y",[1]]]"#;
    let long_fork = vec![
        (0, APPEND[0], ""),
        (0, r#"[["append","y",1]]"#, ""),
        (1, both, only_x),
        (1, both, only_y),
    ];
    let torn = vec![(0, r#"[["append","x",1],["append","y",1]]"#, ""), (1, both, only_x)];
    let write_skew = [
        (0, r#"[["r","x",null],["append","y",1]]"#, r#"[["r","x",[]],["append","y",1]]"#),
        (0, r#"[["r","y",null],["append","x",1]]"#, r#"[["r","y",[]],["append","x",1]]"#),
    ];
    for (steps, node, words) in [
        // Node 1 is the primary, and node 2 a replica.
        (&long_fork, 2, "the transactions are serializable, and reads on replicas are read-atomic"),
        (&long_fork, 1, "not serializable"),
        (&torn, 2, "not read-atomic"),
        (
            &[&write_skew[..], &[(1, both, only_x)]].concat(),
            2,
            "not serializable: transactions missed each other's writes (G2-item)",
        ),
    ] {
        let mut history = timed("append", "serializable", steps);
        history.operations.iter_mut().for_each(|operation| operation.node = Some(NodeId(node)));
        by_name("append").unwrap().mark_replica_reads(&mut history, Some(NodeId(1)));
        let (_, text) = told(&history);
        assert!(text.starts_with(words), "{steps:?}: {text}");
    }
}
