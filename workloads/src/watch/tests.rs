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
        (r#"{"through":4,"changes":[[2,"",10]]}"#, "a watch repeated"),
        (r#"{"through":5,"changes":[[5,"",40],[5,"",40]]}"#, "a watch repeated"),
        (r#"{"through":5,"changes":[[5,"",40],[3,"",20]]}"#, "a watch repeated"),
        (r#"{"through":5,"changes":[[5,"",20]]}"#, "clients disagree"),
        (r#"{"through":4,"changes":[[4,"",40]]}"#, "clients disagree"),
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
