//! One small history for each rule of watches.

use crate::promise::tests::{Line, Line::*, judge};

/// Judges `rest` after four writes: two acknowledged, one unknown and one failed.
#[track_caller]
fn assert_verdict(rest: &[Line], expected: &str) {
    let writes =
        [Ok("write", "10", "2"), Info("write", "20"), Fail("write", "30"), Ok("write", "40", "5")];
    let verdict = judge("watch", &[&writes, rest].concat());
    assert!(verdict.starts_with(expected), "{verdict}");
}

fn from_3(answer: &'static str) -> Line {
    Ok("watch", r#"{"from":3}"#, answer)
}

const WITH_UNKNOWN: &str = r#"{"through":6,"changes":[[3,"",20],[5,"",40]]}"#;
const WITHOUT_UNKNOWN: &str = r#"{"through":6,"changes":[[5,"",40]]}"#;

#[test]
fn a_write_of_unknown_outcome_is_delivered_to_all_watches_or_to_none() {
    assert_verdict(&[from_3(WITH_UNKNOWN)], "valid: 2 changes");
    assert_verdict(&[from_3(WITHOUT_UNKNOWN)], "valid: 1 change");
    assert_verdict(&[from_3(WITHOUT_UNKNOWN), from_3(WITH_UNKNOWN)], "invalid: a watch skipped");
}

#[test]
fn each_wrong_delivery_is_named() {
    for (answer, expected) in [
        (r#"{"through":5,"changes":[]}"#, "a watch skipped"),
        // A change from before the start, the same change twice, and changes out of order.
        (r#"{"through":4,"changes":[[2,"",10]]}"#, "a watch repeated"),
        (r#"{"through":5,"changes":[[5,"",40],[5,"",40]]}"#, "a watch repeated"),
        (r#"{"through":5,"changes":[[5,"",40],[3,"",20]]}"#, "a watch repeated"),
        // Another value at a known revision, and a known value at another revision.
        (r#"{"through":5,"changes":[[5,"",20]]}"#, "clients disagree"),
        (r#"{"through":4,"changes":[[4,"",40]]}"#, "clients disagree"),
        // The write of 30 failed, and no client wrote 99.
        (r#"{"through":4,"changes":[[3,"",20],[4,"",30]]}"#, "a watch sent a change that did not"),
        (r#"{"through":4,"changes":[[4,"",99]]}"#, "a watch sent a change that did not"),
        ("7", "1 answer is impossible"),
    ] {
        assert_verdict(&[from_3(answer)], &format!("invalid: {expected}"));
    }
    assert_verdict(&[Ok("write", "50", "4")], "invalid: revisions went back");
}

#[test]
fn silent_watches_do_not_pass() {
    assert_verdict(&[from_3(r#"{"through":4,"changes":[]}"#)], "unknown: no watch delivered");
    let silent = On("n2", "watch", r#"{"from":1,"until":5}"#);
    assert_verdict(&[from_3(WITH_UNKNOWN), silent], "unknown: n2 did not deliver");
}

#[test]
fn a_final_watch_is_judged_from_the_oldest_revision_of_its_node() {
    let last = |answer| Ok("watch", r#"{"from":1,"until":5}"#, answer);
    let compacted = || last(r#"{"from":5,"through":5,"changes":[[5,"",40]]}"#);
    let early = Ok("watch", r#"{"from":1}"#, r#"{"through":2,"changes":[[2,"",10]]}"#);
    assert_verdict(&[early, compacted()], "valid: 2 changes");
    let told = "valid: 1 change delivered in order, without a gap; 1 of 2 writes were compacted";
    assert_verdict(&[compacted()], told);
    let only_last = last(r#"{"from":6,"through":6,"changes":[[6,"",50]]}"#);
    assert_verdict(&[Ok("write", "50", "6"), only_last], "unknown: 2 of 3 writes were compacted");
    let nothing = last(r#"{"from":6,"through":5,"changes":[]}"#);
    assert_verdict(&[from_3(WITH_UNKNOWN), nothing], "unknown: c");
}

#[test]
fn a_compaction_excuses_no_gap() {
    let gap = r#"{"from":2,"through":5,"changes":[[5,"",40]]}"#;
    assert_verdict(&[Ok("watch", r#"{"from":1,"until":5}"#, gap)], "invalid: a watch skipped");
    let late = r#"{"from":5,"through":5,"changes":[[5,"",40]]}"#;
    assert_verdict(&[Ok("watch", r#"{"from":1}"#, late)], "invalid: a watch skipped");
}
