//! Which levels hold, and which one decides the verdict.

use crate::{Txn, history, judge, ruling};
use checker::Ruling;

/// Write skew: each of two transactions reads the key that the other then writes.
const WRITE_SKEW: [Txn; 3] = [
    (0, 0, 5, r#"[["r","x",null],["append","y",1]]"#, r#"[["r","x",[]],["append","y",1]]"#),
    (1, 1, 6, r#"[["r","y",null],["append","x",1]]"#, r#"[["r","y",[]],["append","x",1]]"#),
    (2, 7, 8, r#"[["r","x",null],["r","y",null]]"#, r#"[["r","x",[1]],["r","y",[1]]]"#),
];

#[test]
fn without_a_promise_all_levels_are_judged() {
    let judged = judge(&history("append", "", &WRITE_SKEW));
    assert_eq!(judged.judgement.ruling, Ruling::Invalid);
    assert_eq!(judged.promise, "strict-serializable");
    assert_eq!(judged.strongest(), Some("strong-snapshot-isolation"));
    assert_eq!(ruling(&judged, "serializable"), Ruling::Invalid);
    assert_eq!(ruling(&judged, "snapshot-isolation"), Ruling::Valid);
    let reason = |level| judged.levels.iter().find(|found| found.level == level)?.reason.clone();
    assert_eq!(reason("serializable").as_deref(), Some("G2-item"));
}

#[test]
fn the_promise_of_the_header_decides() {
    for (promise, expected) in [
        ("snapshot-isolation", Ruling::Valid),
        ("serializable", Ruling::Invalid),
        ("linearizable", Ruling::Invalid),
        ("monotonic-atomic-view", Ruling::Valid),
        ("pram", Ruling::Valid),
    ] {
        let header = format!(",\"consistency\":\"{promise}\"");
        let judged = judge(&history("append", &header, &WRITE_SKEW));
        assert_eq!(judged.judgement.ruling, expected, "{promise}");
        assert_eq!((judged.promise.as_str(), judged.levels.len()), (promise, 0));
    }
}

/// The checker does not support these models directly. It checks a weaker and a stronger level
/// instead.
#[test]
fn between_two_levels_the_verdict_is_unknown() {
    let skewed = history("append", ",\"consistency\":\"cursor-stability\"", &WRITE_SKEW);
    let judged = judge(&skewed).judgement;
    assert_eq!(judged.ruling, Ruling::Unknown, "{}", judged.message);
    assert!(judged.message.contains("cursor-stability is not judged"), "{}", judged.message);
}

/// A transaction misses an earlier write of its own process.
#[test]
fn the_order_of_a_process_belongs_to_causal_consistency() {
    let transactions = [
        (0, 0, 1, r#"[["w","x",1]]"#, r#"[["w","x",1]]"#),
        (0, 2, 3, r#"[["r","x",null]]"#, r#"[["r","x",null]]"#),
    ];
    let judged = judge(&history("causal", "", &transactions));
    assert_eq!((judged.judgement.ruling, judged.promise.as_str()), (Ruling::Invalid, "causal"));
    assert_eq!(ruling(&judged, "serializable"), Ruling::Valid);
    let judged = judge(&history("long-fork", "", &transactions));
    assert_eq!(judged.judgement.ruling, Ruling::Valid, "{}", judged.judgement.message);
}

/// The process begins its second transaction at the timestamp at which the first ends.
#[test]
fn equal_times_keep_the_order_of_a_process() {
    let transactions = [
        (0, 0, 1, r#"[["append","x",1]]"#, r#"[["append","x",1]]"#),
        (0, 1, 2, r#"[["r","x",null]]"#, r#"[["r","x",[]]]"#),
    ];
    let judged = judge(&history("append", "", &transactions));
    assert_eq!(ruling(&judged, "strong-session-serializable"), Ruling::Invalid);
    assert_eq!(ruling(&judged, "serializable"), Ruling::Valid);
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
    assert_eq!(judged.judgement.ruling, Ruling::Valid, "{}", judged.judgement.message);
    let judged = judge(&history("append", "", &transactions(r#"[["r","1",[1]]]"#)));
    assert_eq!(judged.judgement.ruling, Ruling::Invalid, "nobody wrote to the second key");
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
    assert_eq!(judged.judgement.ruling, Ruling::Valid, "{}", judged.judgement.message);
    let judged = judge(&history("append", "", &twice(r#"[["r","x",[1]]]"#)));
    assert_eq!(judged.judgement.ruling, Ruling::Invalid, "{}", judged.judgement.message);
}

#[test]
fn a_register_with_a_repeated_value_is_unknown() {
    let transactions = [
        (0, 0, 1, r#"[["w","x",1]]"#, r#"[["w","x",1]]"#),
        (0, 2, 3, r#"[["w","x",1]]"#, r#"[["w","x",1]]"#),
        (0, 4, 5, r#"[["r","x",null]]"#, r#"[["r","x",1]]"#),
    ];
    let judged = judge(&history("rw-register", "", &transactions)).judgement;
    assert_eq!(judged.ruling, Ruling::Unknown);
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
        (judged.judgement.ruling, ruling(&judged, "serializable"))
    };
    let (zero, one) = (r#"[["r","x",0]]"#, r#"[["r","x",1]]"#);
    assert_eq!(judged(one, zero), (Ruling::Valid, Ruling::Valid));
    assert_eq!(judged(one, one), (Ruling::Invalid, Ruling::Valid));
    assert_eq!(judged(zero, zero), (Ruling::Unknown, Ruling::Valid));
}
