//! Each violation is explained, and its transactions prove it on their own.

use super::recorded::{Recorded, Store};
use super::{Txn, history, judge};
use crate::options;
use checker::Verdict;
use workloads::by_name;

/// A fractured read: one transaction sees only half of another's writes. The remaining transactions
/// are unrelated.
const HALF_SEEN: [Txn; 5] = [
    (0, 0, 1, r#"[["append","z",7]]"#, r#"[["append","z",7]]"#),
    (1, 2, 9, r#"[["append","x",1],["append","y",1]]"#, r#"[["append","x",1],["append","y",1]]"#),
    (2, 3, 8, r#"[["r","x",null],["r","y",null]]"#, r#"[["r","x",[1]],["r","y",[]]]"#),
    (3, 10, 11, r#"[["r","y",null],["r","z",null]]"#, r#"[["r","y",[1]],["r","z",[7]]]"#),
    (4, 12, 13, r#"[["append","z",8]]"#, r#"[["append","z",8]]"#),
];

#[test]
fn a_cycle_is_explained_in_the_operations_of_the_history() {
    let history = history("append", "", &HALF_SEEN);
    let judged = judge(&history);
    let violation = &judged.judgement.violations[0];
    assert_eq!(
        violation.sentences,
        [
            "T1 appended 1 to key x, and T2 read it, so T1 must be ordered before T2.",
            "T2 read key y as [], so it must be ordered before T1, which appended 1.",
            "No order of these transactions fits all of this. T2 should have seen T1's write, but did not.",
            "In short: a transaction read an outdated version of a key, from before a transaction that it must have come \
             after.",
            "For reference: this anomaly is known as G-single-item, and the weakest isolation level that forbids it is \
             read-atomic.",
        ]
    );
    let whys: Vec<_> =
        judged.proofs[0].cycle.iter().map(|edge| (edge.from, edge.to, &*edge.why)).collect();
    let writer = history.operations[1].index;
    let reader = history.operations[2].index;
    assert_eq!(whys, [(writer, reader, "wr x"), (reader, writer, "rw y")]);
}

/// The stale read is named, together with the reason why its value is the older one.
#[test]
fn the_order_of_two_writes_to_a_register_has_a_reason() {
    let sentences = |readers: [u64; 2]| {
        let transactions = [
            (0, 0, 1, r#"[["w","x",5]]"#, r#"[["w","x",5]]"#),
            (1, 2, 3, r#"[["w","x",6]]"#, r#"[["w","x",6]]"#),
            (readers[0], 4, 5, r#"[["r","x",null]]"#, r#"[["r","x",6]]"#),
            (readers[1], 6, 7, r#"[["r","x",null]]"#, r#"[["r","x",5]]"#),
        ];
        judge(&history("rw-register", "", &transactions)).judgement.violations.remove(0).sentences
    };

    assert_eq!(
        sentences([2, 3])[..3],
        [
            "T2 had ended before T3 began, so T2 must be ordered before T3.",
            "T3 read key x as 5, so it must be ordered before T2, which wrote 6. That is newer than T1's 5, because T1 had ended before T2 began.",
            "No order of these transactions fits all of this. T3 should have seen T2's write, but did not.",
        ]
    );

    // Process order suffices here, but leaves both orders of the writes open.
    let cases = sentences([0, 1]);
    assert!(
        cases[1].starts_with("If 5 took effect on key x before 6: T4 read key x as 5"),
        "{cases:#?}"
    );
    assert!(
        cases[3].starts_with("If 6 took effect on key x before 5: T3 read key x as 6"),
        "{cases:#?}"
    );
}

/// Every violation in random histories of a faulty store is found again when its counterexample is judged
/// alone.
#[test]
fn proofs_stand_alone() {
    let mut found = std::collections::BTreeSet::new();
    for seed in 0..600 {
        for workload in ["append", "rw-register"] {
            let recorded = Recorded::random(seed, workload, Store::Faulty, 14);
            let history = history::read_jsonl(recorded.jsonl().as_bytes()).expect("a history");
            let judged = judge(&history);
            let workload = by_name(workload).expect("a workload");
            for (violation, proof) in judged.judgement.violations.iter().zip(&judged.proofs) {
                let operations = violation.operations.iter().copied().collect();
                let part = workload.excerpt(&history, &operations).expect("transactions");
                let file = history::write_counterexample(Vec::new(), &part, &operations);
                let file = file.expect("memory");
                let again = history::read_jsonl(&file[..]).expect("a history");
                let name = violation.sentences.last().expect("the name of the anomaly");
                let context = || format!("{name} {proof:?}\n{}", String::from_utf8_lossy(&file));
                assert_eq!(judge(&again).judgement.ruling, Verdict::Invalid, "{}", context());
                assert!(again.operations.len() <= violation.operations.len(), "{}", context());
                found.insert(name.clone());
            }
        }
    }
    assert!(found.len() >= 10, "too few kinds of violations: {found:#?}");
}

/// Under the outer key `a`, no transaction appended 1. The excerpt must keep the 1 in the read, although it
/// omits an append of 1 under `b`.
#[test]
fn an_excerpt_keeps_independent_keys_apart() {
    let transactions = [
        (0, 0, 1, r#"[["append","x",1]]"#, r#"[["append","x",1]]"#),
        (1, 2, 3, r#"[["r","x",null]]"#, r#"[["r","x",[1]]]"#),
    ];
    let mut history = history("append", "", &transactions);
    history.operations[0].key = Some("b".into());
    history.operations[1].key = Some("a".into());
    // The read is the second operation, whose invocation has the index 2.
    let part = by_name("append").expect("a workload").excerpt(&history, &[2].into());
    assert_eq!(part.expect("a violation").operations, history.operations[1..]);
}

#[test]
fn two_spellings_of_a_key_or_value_are_named() {
    let with_read = |asked, answered| {
        let append = r#"[["append",1,4]]"#;
        history("append", "", &[(0, 0, 1, append, append), (1, 2, 3, asked, answered)])
    };
    for (asked, answered, advice) in [
        (r#"[["r","1",null]]"#, r#"[["r","1",[4]]]"#, r#""1" and 1 are different keys"#),
        (r#"[["r",1,null]]"#, r#"[["r",1,["4"]]]"#, r#""4" and 4 are different values"#),
    ] {
        let text = judge(&with_read(asked, answered)).judgement.violations[0].sentences.concat();
        assert!(text.contains(advice), "{text}");
    }

    let history = with_read(r#"[["r",1,null]]"#, r#"[["r","1",[4]]]"#);
    let refused = by_name("append").expect("a workload").judge(&history, &options());
    assert!(refused.is_err_and(|error| error.to_string().contains("record each key in one way")));
}
