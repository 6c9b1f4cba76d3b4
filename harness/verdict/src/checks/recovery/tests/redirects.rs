//! Tests runs in which n1 is a follower that gives every write the same answer.

use super::{Facts, Properties, Run, Verdict, recovery_of};

/// Returns a run in which n1 answers every write with `answer` after the fault, and n2 with `answer_of_n2`.
fn follower(answer: &'static str, answer_of_n2: &'static str) -> Run {
    let operations = vec![(1, "write a ok"), (9, "read b ok")];
    Run { operations, ..Run::new() }.with(9..30, answer).with(9..30, answer_of_n2)
}

#[test]
fn an_unknown_redirect_counts_as_a_redirect() {
    let result = |run: Run| {
        run.judge(|facts| {
            recovery_of(&Facts { own_clients: false, ..*facts }, &Properties::DEFAULT, &[], &[])
                .verdict()
        })
    };
    let served = "write c ok 1 n2";
    let redirected = "write b info unknown-redirect";
    for (run, verdict, why) in [
        (follower(redirected, served), Verdict::Valid, "n2 serves"),
        (follower("write b info timeout", served), Verdict::Invalid, "n1 does not answer"),
        (
            follower(redirected, "write c info unknown-redirect n2"),
            Verdict::Invalid,
            "no node leads",
        ),
    ] {
        assert_eq!(result(run), verdict, "{why}");
    }
}

#[test]
fn a_hint_names_the_keys_for_the_usual_answer_of_a_follower() {
    let served = "write c ok 1 n2";
    // `status-OK` stands for an answer of HTTP or gRPC that may mean "not the leader", if another node serves.
    for (run, has_hint, why) in [
        (follower("write b info status-OK", served), true, "the file does not list the answer"),
        (follower("write b info timeout", served), false, "a timeout is no answer"),
        (follower("write b info status-OK", "write c info status-OK n2"), false, "no node leads"),
    ] {
        let check = run.check();
        assert_eq!(check.verdict(), Verdict::Invalid, "{why}");
        assert_eq!(check.hints.concat().contains("`unknown_redirect`"), has_hint, "{why}");
    }
}
