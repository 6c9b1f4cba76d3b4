//! Which levels hold, and which one decides the verdict.

use super::{Txn, history, judge, level_verdict};
use checker::Verdict;

/// Write skew: each of two transactions reads the key that the other then writes.
const WRITE_SKEW: [Txn; 3] = [
    (0, 0, 5, r#"[["r","x",null],["append","y",1]]"#, r#"[["r","x",[]],["append","y",1]]"#),
    (1, 1, 6, r#"[["r","y",null],["append","x",1]]"#, r#"[["r","y",[]],["append","x",1]]"#),
    (2, 7, 8, r#"[["r","x",null],["r","y",null]]"#, r#"[["r","x",[1]],["r","y",[1]]]"#),
];

#[test]
fn without_a_promise_all_levels_are_judged() {
    let judged = judge(&history("append", "", &WRITE_SKEW));
    assert_eq!(judged.judgement.ruling, Verdict::Invalid);
    assert_eq!(judged.promise, "strict-serializable");
    assert_eq!(judged.strongest(), Some("strong-snapshot-isolation"));
    assert_eq!(level_verdict(&judged, "serializable"), Verdict::Invalid);
    assert_eq!(level_verdict(&judged, "snapshot-isolation"), Verdict::Valid);
    let reason = |level| judged.levels.iter().find(|found| found.level == level)?.reason.clone();
    assert_eq!(reason("serializable").as_deref(), Some("G2-item"));
}

#[test]
fn the_promise_of_the_header_decides() {
    for (promise, expected) in [
        // A write skew violates only the serializable levels.
        ("snapshot-isolation", Verdict::Valid),
        ("serializable", Verdict::Invalid),
        ("linearizable", Verdict::Invalid),
        ("monotonic-atomic-view", Verdict::Valid),
        ("pram", Verdict::Valid),
    ] {
        let header = format!(",\"consistency\":\"{promise}\"");
        let judged = judge(&history("append", &header, &WRITE_SKEW));
        assert_eq!(judged.judgement.ruling, expected, "{promise}");
        assert_eq!((judged.promise.as_str(), judged.levels.len()), (promise, 0));
    }
}

/// Both transactions read the empty list, and both appended to it.
const LOST_UPDATE: [Txn; 3] = [
    (0, 0, 5, r#"[["r","x",null],["append","x",1]]"#, r#"[["r","x",[]],["append","x",1]]"#),
    (1, 1, 6, r#"[["r","x",null],["append","x",2]]"#, r#"[["r","x",[]],["append","x",2]]"#),
    (2, 7, 8, r#"[["r","x",null]]"#, r#"[["r","x",[1,2]]]"#),
];

/// The third transaction sees the second, but not the first, which the second saw.
const MISSED_CAUSE: [Txn; 3] = [
    (0, 0, 9, r#"[["append","x",1]]"#, r#"[["append","x",1]]"#),
    (1, 1, 9, r#"[["r","x",null],["append","y",1]]"#, r#"[["r","x",[1]],["append","y",1]]"#),
    (2, 2, 9, r#"[["r","y",null],["r","x",null]]"#, r#"[["r","y",[1]],["r","x",[]]]"#),
];

#[test]
fn other_models_forbid_their_own_anomalies() {
    use Verdict::{Invalid, Valid};
    for (model, expected) in [
        // The columns are a write skew, a lost update and a missed cause.
        ("strong-serializable", [Invalid, Invalid, Invalid]),
        ("PL-3", [Invalid, Invalid, Invalid]),
        ("1SR", [Invalid, Invalid, Invalid]),
        ("update-serializable", [Invalid, Invalid, Invalid]),
        ("PL-SI", [Valid, Invalid, Invalid]),
        ("consistent-view", [Valid, Invalid, Invalid]),
        ("parallel-snapshot-isolation", [Valid, Invalid, Invalid]),
        ("update-atomic", [Valid, Invalid, Valid]),
        ("cursor-stability", [Valid, Invalid, Valid]),
        ("prefix", [Valid, Valid, Invalid]),
        ("causal-cerone", [Valid, Valid, Invalid]),
        ("monotonic-atomic-view", [Valid, Valid, Valid]),
        ("PL-2", [Valid, Valid, Valid]),
    ] {
        let header = format!(",\"consistency\":\"{model}\"");
        for (transactions, expected) in [WRITE_SKEW, LOST_UPDATE, MISSED_CAUSE].iter().zip(expected)
        {
            let judged = judge(&history("append", &header, transactions)).judgement;
            assert_eq!(judged.ruling, expected, "{model}: {}", judged.message);
            assert_eq!(judged.violations.is_empty(), expected != Invalid, "{model}");
        }
    }
}

/// A transaction misses an earlier write of its own process.
#[test]
fn the_order_of_a_process_belongs_to_causal_consistency() {
    let transactions = [
        (0, 0, 1, r#"[["w","x",1]]"#, r#"[["w","x",1]]"#),
        (0, 2, 3, r#"[["r","x",null]]"#, r#"[["r","x",null]]"#),
    ];
    let judged = judge(&history("causal", "", &transactions));
    assert_eq!((judged.judgement.ruling, judged.promise.as_str()), (Verdict::Invalid, "causal"));
    assert_eq!(level_verdict(&judged, "serializable"), Verdict::Valid);
    let judged = judge(&history("long-fork", "", &transactions));
    assert_eq!(judged.judgement.ruling, Verdict::Valid, "{}", judged.judgement.message);
}

/// The process begins its second transaction at the timestamp at which the first ends.
#[test]
fn equal_times_keep_the_order_of_a_process() {
    let transactions = [
        (0, 0, 1, r#"[["append","x",1]]"#, r#"[["append","x",1]]"#),
        (0, 1, 2, r#"[["r","x",null]]"#, r#"[["r","x",[]]]"#),
    ];
    let judged = judge(&history("append", "", &transactions));
    assert_eq!(level_verdict(&judged, "strong-session-serializable"), Verdict::Invalid);
    assert_eq!(level_verdict(&judged, "serializable"), Verdict::Valid);
}

#[test]
fn a_number_and_its_text_are_different_keys() {
    let transactions = |key| {
        [
            (0, 0, 1, r#"[["append",1,1]]"#, r#"[["append",1,1]]"#),
            (0, 2, 3, r#"[["r","1",null]]"#, key),
        ]
    };
    let judged = judge(&history("append", "", &transactions(r#"[["r","1",[]]]"#)));
    assert_eq!(judged.judgement.ruling, Verdict::Valid, "{}", judged.judgement.message);
    let judged = judge(&history("append", "", &transactions(r#"[["r","1",[1]]]"#)));
    assert_eq!(judged.judgement.ruling, Verdict::Invalid, "nobody wrote to the second key");
}

#[test]
fn a_list_with_a_repeated_value_is_judged_by_a_search() {
    let twice = |read| {
        [
            (0, 0, 1, r#"[["append","x",1]]"#, r#"[["append","x",1]]"#),
            (0, 2, 3, r#"[["append","x",1]]"#, r#"[["append","x",1]]"#),
            (0, 4, 5, r#"[["r","x",null]]"#, read),
        ]
    };
    let judged = judge(&history("append", "", &twice(r#"[["r","x",[1,1]]]"#)));
    assert_eq!(judged.judgement.ruling, Verdict::Valid, "{}", judged.judgement.message);
    let judged = judge(&history("append", "", &twice(r#"[["r","x",[1]]]"#)));
    assert_eq!(judged.judgement.ruling, Verdict::Invalid, "{}", judged.judgement.message);
}

#[test]
fn a_register_with_a_repeated_value_is_unknown() {
    let transactions = [
        (0, 0, 1, r#"[["w","x",1]]"#, r#"[["w","x",1]]"#),
        (0, 2, 3, r#"[["w","x",1]]"#, r#"[["w","x",1]]"#),
        (0, 4, 5, r#"[["r","x",null]]"#, r#"[["r","x",1]]"#),
    ];
    let judged = judge(&history("rw-register", "", &transactions)).judgement;
    assert_eq!(judged.ruling, Verdict::Unknown);
    assert!(judged.message.contains("1 was written to x more than once"), "{}", judged.message);
}

#[test]
fn an_initial_value_may_be_written_again() {
    let judged = |second, last| {
        let transactions = [
            (0, 0, 1, r#"[["r","x",null],["w","x",1]]"#, r#"[["r","x",0],["w","x",1]]"#),
            (1, 2, 3, r#"[["r","x",null]]"#, second),
            (2, 4, 5, r#"[["w","x",0]]"#, r#"[["w","x",0]]"#),
            (3, 6, 7, r#"[["r","x",null]]"#, last),
        ];
        let judged = judge(&history("rw-register", ",\"initial\":0", &transactions));
        (judged.judgement.ruling, level_verdict(&judged, "serializable"))
    };
    let zero = r#"[["r","x",0]]"#;
    let one = r#"[["r","x",1]]"#;
    assert_eq!(
        judged(one, zero),
        (Verdict::Valid, Verdict::Valid),
        "each read shows the last write"
    );
    assert_eq!(
        judged(one, one),
        (Verdict::Invalid, Verdict::Valid),
        "the last read misses the write of 0, which only real time forbids"
    );
    assert_eq!(
        judged(zero, zero),
        (Verdict::Unknown, Verdict::Valid),
        "a read of 0 may show either version"
    );
}
