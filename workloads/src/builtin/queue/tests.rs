//! What the verdicts on delivery say. The integration tests compare the verdicts themselves with brute force.

use crate::promise::tests::{Line, Line::*, history, options};
use crate::{JudgeOptions, by_name, under_model};
use checker::{Limits, Verdict};

const TWO: [Line; 2] = [Ok("enqueue", "1", "1"), Ok("enqueue", "2", "2")];

#[test]
fn each_violation_is_counted_and_explained() {
    let drain = |items| Ok("drain", "null", items);
    for (rest, counts, sentence) in [
        (&[drain("[]")][..], "2 lost, 0 repeated", "enqueued message 1, but it never came out"),
        // The unanswered dequeue may have received one of the two messages.
        (&[Info("dequeue", "null"), drain("[]")], "1 lost", "at most 1 of the 2 missing"),
        (
            &[Ok("abandon", "null", "1"), drain("[2]")],
            "1 lost",
            "message 1 and did not acknowledge it",
        ),
        // Messages are counted, and not their deliveries.
        (&[drain("[1,2,1,1,2]")], "0 lost, 2 repeated", "acknowledged message 1, but"),
        (&[drain("[1,2,7,7]")], "1 unexpected", "message 7, which no client enqueued"),
        (&[drain("[2,1]")], "2 messages delivered", "received the newer message 2 before it"),
    ] {
        let broker = under_model(by_name("queue").unwrap(), Some("exactly-once"));
        let judged = broker.judge(&history("queue", &[&TWO, rest].concat()), &options()).unwrap();
        assert!(judged.message.contains(counts), "{judged:?}");
        assert!(judged.violations[0].sentences.concat().contains(sentence), "{judged:?}");
    }
}

#[test]
fn only_a_counterexample_has_no_unexpected_messages_beside_its_loss() {
    let broker = under_model(by_name("queue").unwrap(), Some("at-least-once"));
    let drain = Ok("drain", "null", "[9]");
    for (lines, expected, why) in [
        (&[TWO[0], drain][..], 1, "both operations prove the loss"),
        (&[TWO[0], Fail("enqueue", "3"), drain], 2, "the history only has gaps"),
    ] {
        let mut history = history("queue", lines);
        history.operations.iter_mut().for_each(|operation| operation.index *= 10);
        assert_eq!(broker.judge(&history, &options()).unwrap().violations.len(), expected, "{why}");
    }
}

#[test]
fn equal_messages_and_a_spent_budget_are_no_pass() {
    let broker = under_model(by_name("queue").unwrap(), Some("exactly-once"));
    let verdict = |rest: &[Line], options| {
        broker.judge(&history("queue", &[&TWO, rest].concat()), &options).unwrap().ruling
    };
    assert_eq!(verdict(&[TWO[0], Ok("drain", "null", "[1,2,1]")], options()), Verdict::Unknown);
    let all = [Ok("drain", "null", "[1,2]")];
    let limits = Limits { bytes: 1, ..Limits::default() };
    assert_eq!(verdict(&all, options()), Verdict::Valid);
    assert_eq!(verdict(&all, JudgeOptions { stop: &|| true, ..options() }), Verdict::Unknown);
    assert_eq!(verdict(&all, JudgeOptions { limits, ..options() }), Verdict::Unknown);
}

#[test]
fn a_file_without_a_promise_is_accused_of_its_loss_and_not_of_its_duplicate() {
    let first = Ok("dequeue", "null", "1");
    let mut history = history("queue", &[TWO[0], first, first, TWO[1], Ok("drain", "null", "[]")]);
    history.workload_assumed = true;
    let judged = by_name("queue").unwrap().judge(&history, &options()).unwrap();
    assert_eq!(crate::Rule::of(&judged.violations[0]), Some(crate::Rule::MessageLost));
}
