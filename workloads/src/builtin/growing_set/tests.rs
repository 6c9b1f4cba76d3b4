//! Judges small histories of sets that only grow.

use super::*;
use crate::promise::tests::{At, Line::*, judge, judge_at, read as history_of};

#[test]
fn what_was_acknowledged_is_there_at_the_end() {
    let stale = [
        Ok("add", "1", "1"),
        Ok("read", "null", "[]"),
        Info("add", "2"),
        Fail("add", "3"),
        Ok("add", "4", "4"),
        Ok("read", "null", "[4]"),
        Ok("read", "\"final\"", "[4,1]"),
        Ok("read", "\"final\"", "[1,2,4]"),
    ];
    // Only 1 and 4 were acknowledged. The add of 2 has an unknown outcome, so a read may show it or not.
    let right = "valid: 2 acknowledged elements, none missing from 2 final reads []";
    assert_eq!(judge("g-set", &stale), right);

    let mut lost = stale.to_vec();
    lost.push(Ok("read", "\"final\"", "[4]"));
    // Each operation is two events, so the ninth has the index 16.
    let said = "invalid: 1 is lost: acknowledged, but missing at the end [0, 16] \
                c0 on n1 added 1 and the add was acknowledged; the final read of c8 on n1 \
                does not show it.";
    assert_eq!(judge("g-set", &lost), said);

    let unread = "unknown: no final read was answered, so lost elements cannot be detected []";
    // The first six operations are those before the final reads.
    assert_eq!(judge("g-set", &stale[..6]), unread);

    let mut silent = stale.to_vec();
    silent.push(On("n3", "read", "\"final\""));
    let said = "unknown: the contents of n3 are unknown: no final read was answered there []";
    assert_eq!(judge("g-set", &silent), said);

    let nothing = [Fail("add", "1"), Ok("read", "\"final\"", "[]")];
    assert_eq!(judge("g-set", &nothing), "unknown: no add was acknowledged []");
}

#[test]
fn nothing_comes_from_nowhere() {
    for (lines, said) in [
        (
            vec![Ok("broadcast", "1", "1"), Ok("read", "null", "[1,7]")],
            "a read shows 7, which no client added [0, 2]",
        ),
        (
            vec![Fail("broadcast", "7"), Ok("read", "null", "[7]")],
            "a read shows 7, although adding it had failed [0, 2]",
        ),
        (
            vec![Ok("read", "null", "[7]"), Ok("broadcast", "7", "7")],
            "a read shows 7, which was added only later [0, 2]",
        ),
    ] {
        let judged = judge("broadcast", &lines);
        assert!(judged.starts_with(&format!("invalid: {said}")), "{judged}");
    }

    assert!(
        history_of("broadcast", &[Ok("add", "1", "1")]).is_err(),
        "`broadcast` has no function `add`"
    );
    let late = [Fail("broadcast", "7"), Ok("broadcast", "7", "7"), Ok("read", "null", "[7]")];
    assert!(judge("broadcast", &late).starts_with("unknown"), "one of two adds suffices");
}

#[test]
fn an_impossible_answer_is_a_violation_and_hides_no_other() {
    let lines = [
        Ok("add", "1", "1"),
        Ok("read", "null", "3"),
        Ok("read", "\"final\"", "null"),
        Ok("read", "null", "[null]"),
    ];
    let said = "invalid: 1 is lost: acknowledged, but missing at the end; 2 answers are \
                impossible [0, 4] c0 on n1 added 1 and the add was acknowledged; the final \
                read of c2 on n1 does not show it. [2] read → 3 (c1 → n1) is not a list.";
    assert_eq!(judge("g-set", &lines), said);

    let whole = [
        Ok("broadcast", "1", r#"{"type":"broadcast_ok"}"#),
        Ok("read", "\"final\"", r#"{"type":"read_ok","messages":[1]}"#),
    ];
    assert!(judge("broadcast", &whole).starts_with("valid"));
}

/// Each operation is given as (process, function, input, answer, start, end).
#[test]
fn what_carries_the_same_time_may_have_happened_in_either_order() {
    let judged = |lines: &[At]| judge_at("g-set", lines);
    let add = |process, start, end| (process, "add", "3", "3", start, end);
    let last = |process, answer, start, end| (process, "read", "\"final\"", answer, start, end);
    assert!(judged(&[last(1, "[]", 0, 0), add(2, 0, 0)]).starts_with("valid"));
    assert!(judged(&[add(2, 0, 5), last(1, "[]", 5, 6)]).starts_with("valid"));
    assert!(judged(&[add(2, 0, 5), last(2, "[]", 5, 6)]).starts_with("invalid: 3 is lost"));
    assert!(judged(&[add(2, 0, 5), last(1, "[]", 6, 7)]).starts_with("invalid: 3 is lost"));
    assert!(judged(&[last(1, "[3]", 0, 5), add(2, 5, 6)]).starts_with("valid"));
    let later = "invalid: a read shows 3, which was added only later";
    assert!(judged(&[last(2, "[3]", 0, 5), add(2, 5, 6)]).starts_with(later));
    assert!(judged(&[last(1, "[3]", 0, 5), add(2, 6, 7)]).starts_with(later));
}

/// The total number of elements in all reads must grow in proportion to the number of operations.
#[test]
fn reads_become_rarer_as_the_set_grows_and_never_end() {
    let settings = Settings { seed: 1, keys: 1, retire_operations: 1, retire_unknown: 1 };
    let mut generator = GrowingSet::Set.generator(&settings).expect("it can be run");
    let mut added = 0_u64;
    let mut shown = 0;
    let mut late = 0;
    for number in 0..40_000_u64 {
        let caller = Caller { worker: usize::from(number % 3 == 0), reads_only: false };
        let next = generator.next(&caller);
        if next.f == "read" {
            shown += added;
            late += u64::from(number >= 20_000);
        } else {
            assert_eq!(next.value, json!(added), "no element twice");
            added += 1;
        }
    }
    assert!(late > 20, "{late} reads in the second half");
    assert!(shown < 60 * 40_000, "{shown} elements shown");
}
