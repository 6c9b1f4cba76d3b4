//! One small history for each rule of logs.

use crate::promise::tests::{Line, Line::*, judge, judge_at};

/// Judges `rest` after four sends: two acknowledged, one unknown and one failed.
#[track_caller]
fn assert_verdict(rest: &[Line], expected: &str) {
    let sends =
        [Ok("send", "10", "2"), Info("send", "20"), Fail("send", "30"), Ok("send", "40", "5")];
    let verdict = judge("kafka", &[&sends, rest].concat());
    assert!(verdict.starts_with(expected), "{verdict}");
}

fn poll(answer: &'static str) -> Line {
    Ok("poll", r#"{"":1}"#, answer)
}

#[test]
fn each_answer_of_a_poll_gets_its_verdict() {
    for (answer, expected) in [
        (r#"{"":[[2,10],[5,40]]}"#, "valid: 2 messages"),
        (r#"{"":[[2,10],[3,20],[5,40]]}"#, "valid: 3 messages"),
        (r#"{"":[[2,10]]}"#, "unknown: no poll returned 1 acknowledged"),
        ("{}", "unknown: no poll returned a message"),
        (r#"{"":[[0,20]]}"#, "invalid: a poll went back"),
        (r#"{"":[[2,10],[2,10]]}"#, "invalid: a poll went back"),
        (r#"{"":[[2,20]]}"#, "invalid: an offset has two messages"),
        (r#"{"":[[2,10],[3,10]]}"#, "invalid: a message has two offsets"),
        (r#"{"":[[5,40]]}"#, "invalid: a poll skipped"),
        (r#"{"":[[2,10],[3,30]]}"#, "invalid: a message that was not sent"),
        (r#"{"":[[2,10],[3,99]]}"#, "invalid: a message that was not sent"),
        ("7", "invalid: 1 answer is impossible"),
    ] {
        assert_verdict(&[poll(answer)], expected);
    }
}

#[test]
fn the_committed_offset_may_lag_but_not_skip() {
    let (all, commit) = (poll(r#"{"":[[2,10],[5,40]]}"#), Info("commit_offsets", r#"{"":2}"#));
    let list = |answer| Ok("list_committed_offsets", r#"[""]"#, answer);
    assert_verdict(&[all, commit, list("{}"), list(r#"{"":5}"#)], "valid");
    assert_verdict(&[all, commit, list(r#"{"":6}"#)], "invalid: the committed offset skips");
    assert_verdict(&[all, list(r#"{"":3}"#), commit], "invalid: the committed offset skips");
}

#[test]
fn only_the_sends_of_one_client_are_ordered() {
    for (client, expected) in [(1, "invalid: the sends of a client"), (2, "unknown")] {
        let verdict =
            judge_at("kafka", &[(1, "send", "1", "5", 0, 1), (client, "send", "2", "4", 2, 3)]);
        assert!(verdict.starts_with(expected), "{verdict}");
    }
}

#[test]
fn a_log_that_vanishes_does_not_pass() {
    let (all, none) = (poll(r#"{"":[[2,10],[5,40]]}"#), Ok("poll", r#"{"":0}"#, "{}"));
    assert_verdict(&[none, all], "valid");
    assert_verdict(&[all, none], "unknown: a log that had messages");
}
