//! One small history for each rule of logs.

use crate::Workload;
use crate::promise::tests::{Line, Line::*, history, judge, judge_at, options};
use checker::Verdict;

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
        ("{}", "unknown: no poll returned 2 acknowledged"),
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
    let all = poll(r#"{"":[[2,10],[5,40]]}"#);
    let commit = Info("commit_offsets", r#"{"":2}"#);
    let list = |answer| Ok("list_committed_offsets", r#"[""]"#, answer);
    assert_verdict(&[all, commit, list("{}"), list(r#"{"":5}"#)], "valid");
    assert_verdict(&[all, commit, list(r#"{"":6}"#)], "invalid: the committed offset skips");
    assert_verdict(&[all, list(r#"{"":3}"#), commit], "invalid: the committed offset skips");
}

#[test]
fn only_the_sends_of_one_client_are_ordered() {
    // The later send gets the smaller offset.
    for (client, expected) in [(1, "invalid: the sends of a client"), (2, "unknown")] {
        let verdict =
            judge_at("kafka", &[(1, "send", "1", "5", 0, 1), (client, "send", "2", "4", 2, 3)]);
        assert!(verdict.starts_with(expected), "{verdict}");
    }
}

#[test]
fn a_log_that_vanishes_does_not_pass() {
    let all = poll(r#"{"":[[2,10],[5,40]]}"#);
    let none = Ok("poll", r#"{"":0}"#, "{}");
    assert_verdict(&[none, all], "valid");
    assert_verdict(&[all, none], "unknown: a log that had messages");
}

/// Judges steps in Jepsen's notation. One client has sent 10, 11 and 12 to a log, and another performs `rest`.
fn judge_steps(rest: &[(&'static str, &'static str, &'static str)]) -> String {
    let mut lines = vec![
        (0, "send", r#"[["send",7,10]]"#, r#"[["send",7,[0,10]]]"#, 0, 1),
        (
            0,
            "send",
            r#"[["send",7,11],["send",7,12]]"#,
            r#"[["send",7,[1,11]],["send",7,[3,12]]]"#,
            2,
            3,
        ),
    ];
    lines.extend(
        (2..)
            .zip(rest)
            .map(|(at, (f, input, answer))| (1, *f, *input, *answer, 2 * at, 2 * at + 1)),
    );
    judge_at("kafka", &lines)
}

#[test]
fn the_start_of_a_poll_is_inferred_in_jepsens_notation() {
    let poll = |answer| ("poll", r#"[["poll"]]"#, answer);
    let all = poll(r#"[["poll",{"7":[[0,10],[1,11],[3,12]]}]]"#);
    let first = poll(r#"[["poll",{"7":[[0,10]]}]]"#);
    let last = poll(r#"[["poll",{"7":[[3,12]]}]]"#);
    let assign = ("assign", "[7]", "[7]");
    let subscribe = ("subscribe", "[7]", "[7]");
    let rewind = ("assign", r#"{"from-beginning":[7]}"#, "[7]");

    for (rest, expected) in [
        (&[assign, all, poll(r#"[["poll",{}]]"#)][..], "valid: 3 messages"),
        // After an assign or in a subscription, a poll may start anywhere.
        (&[all, assign, last], "valid"),
        (&[subscribe, all, first, last], "valid"),
        (&[first], "unknown: no poll returned 2 acknowledged"),
        // Otherwise a poll continues where the last one ended, or at 0 after a rewind.
        (&[all, last], "invalid: a poll went back"),
        (&[all, assign, first, last], "invalid: a poll skipped"),
        (&[all, rewind, last], "invalid: a poll skipped"),
        (&[first, assign, last], "invalid: a poll skipped"),
        (&[poll(r#"[["poll",{"7":[[0,11]]}]]"#)], "invalid: an offset has two messages"),
        // A message of another log, or one without an offset, must be polled too.
        (
            &[all, ("send", r#"[["send",8,1]]"#, r#"[["send",8,[0,1]]]"#)],
            "unknown: no poll returned 1",
        ),
        (
            &[all, ("txn", r#"[["send",7,1]]"#, r#"[["send",7,[null,1]]]"#)],
            "unknown: no poll returned 1",
        ),
        (&[all, poll("[7]")], "invalid: 1 answer is impossible"),
    ] {
        let verdict = judge_steps(rest);
        assert!(verdict.starts_with(expected), "{rest:?}: {verdict}");
    }
}

#[test]
fn a_poll_without_an_answer_may_have_taken_a_message() {
    let lines = [
        Ok("send", r#"[["send",7,10],["send",7,11]]"#, r#"[["send",7,[0,10]],["send",7,[1,11]]]"#),
        Info("poll", r#"[["poll"]]"#),
        Info("crash", "null"),
        Ok("poll", r#"[["poll"]]"#, r#"[["poll",{"7":[[1,11]]}]]"#),
    ];
    assert!(judge("kafka", &lines).starts_with("unknown: no poll returned 1"));
}

#[test]
fn the_quotes_of_a_key_count_only_if_they_tell_logs_apart() {
    let logs = |keys: [&str; 2], asked| {
        let lines = [Ok("send", "1", "0"), Ok("send", "2", "0"), Ok("poll", asked, "{}")];
        let mut operations = history("kafka", &lines).operations;
        for (send, key) in operations.iter_mut().zip(keys) {
            send.key = Some(key.into());
        }
        let decoded = super::decode::LogHistory::decode(&operations).expect("sends and a poll");
        decoded.logs.keys().cloned().collect::<Vec<_>>()
    };
    let quoted = r#""7""#;
    assert_eq!(logs([quoted, "b"], r#"{"7":0}"#), ["7", "b"]);
    assert_eq!(logs([quoted, "b"], r#"{"\"7\"":0}"#), [quoted, "b"]);
    assert_eq!(logs([quoted, "7"], r#"{"7":0}"#), [quoted, "7"]);
}

#[test]
fn a_rebalance_excuses_the_order_of_its_logs_but_no_loss() {
    for (answer, expected) in [
        // A rebalance allows a step back.
        (r#"[["poll",{"7":[[0,10],[3,12],[0,10],[1,11]]},{"rebalanced":[7]}]]"#, "valid"),
        // Another log was rebalanced.
        (r#"[["poll",{"7":[[0,10],[0,10]]},{"rebalanced":[8]}]]"#, "invalid: a poll went back"),
        // No poll returns offset 1.
        (r#"[["poll",{"7":[[0,10],[3,12]]},{"rebalanced":[7]}]]"#, "invalid: a poll skipped"),
    ] {
        let verdict = judge_steps(&[("poll", r#"[["poll"]]"#, answer)]);
        assert!(verdict.starts_with(expected), "{answer}: {verdict}");
    }
}

#[test]
fn a_poll_may_leave_out_an_aborted_message_that_another_has_shown() {
    let poll = |answer| Ok("poll", r#"[["poll"]]"#, answer);
    let lines = [
        Fail("txn", r#"[["send",7,10]]"#),
        Ok("txn", r#"[["send",7,11]]"#, r#"[["send",7,[1,11]]]"#),
        Ok("assign", r#"{"from-beginning":[7]}"#, "[7]"),
        poll(r#"[["poll",{"7":[[0,10],[1,11]]}]]"#),
        poll(r#"[["poll",{"7":[[1,11]]}]]"#),
    ];
    let mut history = history("kafka", &lines);
    // The last poll continues after the assign.
    history.operations[4].process = history.operations[2].process;

    let judged = super::Kafka.judge(&history, &options()).unwrap();
    assert_eq!(
        Vec::from_iter(judged.violations.iter().map(|found| found.by)),
        ["uncommitted-poll"]
    );
}

#[test]
fn only_an_uncommitted_read_may_show_a_part_of_a_transaction_of_sends() {
    let both = r#"[["send",7,10],["send",8,20]]"#;
    for (send, committed) in [
        // The transaction may have committed.
        (Info("send", both), Verdict::Unknown),
        // The transaction aborted, so a committed read must not show its message.
        (Fail("send", both), Verdict::Invalid),
        (Fail("send", r#"[["send",7,10]]"#), Verdict::Invalid),
    ] {
        let poll = Ok("poll", r#"[["poll"]]"#, r#"[["poll",{"7":[[0,10]]}]]"#);
        let mut history = history("kafka", &[send, poll]);
        let verdicts =
            ["read-committed", "read-uncommitted", "strong-read-uncommitted"].map(|level| {
                history.header.consistency = Some(level.to_owned());
                super::Kafka.judge(&history, &options()).unwrap().ruling
            });
        assert_eq!(verdicts, [committed, Verdict::Valid, Verdict::Valid], "{send:?}");
    }
}
