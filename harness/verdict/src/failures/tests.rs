//! Tests the signatures of crashes, and the order of the list.

use super::*;
use crate::{CheckName, Doubt, RaftRule, Reason};
use workloads::Rule;

fn crash(log: &str) -> Finding {
    let log = Vec::from_iter(log.lines().map(str::to_owned));
    Finding::of_output(&log)
}

/// Each `%` stands for a number that differs between runs or builds.
#[test]
fn a_crash_is_its_error_and_its_own_functions() {
    for (log, expected) in [
        (
            "thread 'a' (%) panicked at /rustc/%/index.rs:%:5:\nindex % out of range\nstack backtrace:\n   \
             0: core::panicking::panic_fmt\n   1: bytes::cut\n      at /c/registry/src/a.rs:%\n   \
             2: db::Log::cut::h0123456789abcdef\n      at ./src/log.rs:%\n   3: db::run\n   4: db::main",
            "panicked at index.rs: index … out of range · db::Log::cut db::run",
        ),
        (
            "panic: no entry [-%]\ngoroutine % [running]:\npanic({0x%})\n\t/go/src/runtime/panic.go:%\n\
             a.org/db.(*Log).cut.func%(0x%)\n\t/b%/log.go:% +0x1\ngoroutine 2 [sleep]:\nmain.idle()\n\t/b/main.go:1",
            "panic: no entry […] (log.go) · db.(*Log).cut.func",
        ),
        (
            "Traceback (most recent call last):\n  File \"/b%/db.py\", line %, in main\n  File \"/b%/db.py\", line %, in load\n  \
             File \"/usr/lib/python3/a.py\", line %, in parse\nValueError: b'x %' in '/run-%/n%/log'",
            "ValueError (db.py) · load main",
        ),
        (
            "Exception in thread \"t%\" db.Gap: %, %\n\tat db.Log.cut(Log.java:%)\n\tat java.base/a.B.run(B.java:1)",
            "db.Gap: … (Log.java) · db.Log.cut",
        ),
        (
            "==%==ERROR: AddressSanitizer: SEGV on 0x%\n    #0 0x% in memcpy libsanitizer/a.c:1\n    #1 0x% in cut /b/log.c:%",
            "==…==ERROR: AddressSanitizer: SEGV on … (log.c) · cut",
        ),
    ] {
        for number in ["7", "3"] {
            assert_eq!(crash(&log.replace('%', number)).signature.detail, expected);
        }
    }
}

#[test]
fn a_crash_without_a_function_has_one_id_with_any_numbers() {
    for log in [
        "db: src/log.c:%: cut: Assertion `a > b' failed.",
        "%:M % Jan % %:%:% # bad byte '%' of n%",
        "12:00:0% ERROR db: panicked at src/a.rs:1:2:\nno vote %",
    ] {
        let [one, other] = ["7", "3"].map(|number| crash(&log.replace('%', number)));
        assert_eq!(one.id(), other.id(), "{log}");
    }
}

#[test]
fn a_panic_without_a_backtrace_may_be_one_with_any() {
    let [bare, cut, load] = ["", "  1: db::cut", "  1: db::load"].map(|frame| {
        crash(&format!("thread 'a' panicked at /rustc/a.rs:1:2:\nboom\n{frame}")).signature
    });
    // Two different backtraces are two crashes, but either may be the one without a backtrace.
    assert!(bare.may_equal(&cut) && load.may_equal(&bare) && !cut.may_equal(&load));
}

#[test]
fn a_dot_in_an_error_does_not_begin_the_place() {
    // ` · ` also separates the error from the place in a stored signature, so the test stores and loads both.
    let [plain, longer] = ["boom", "boom · disk"].map(|error| {
        let log = format!("thread 'a' panicked at /rustc/a.rs:1:2:\n{error}");
        Signature::deserialize(serde_json::json!(crash(&log).signature)).unwrap()
    });
    assert!(!plain.may_equal(&longer), "both lack a place, and their errors differ");
}

#[test]
fn only_a_code_of_another_version_stays_a_string() {
    for (code, kind) in [
        ("raft-double-vote", FailureKind::Raft(RaftRule::DoubleVote)),
        ("restores", FailureKind::Check(CheckName::Restores)),
        ("raft-new-rule", FailureKind::Unknown("raft-new-rule".to_owned())),
    ] {
        assert_eq!(FailureKind::from(code.to_owned()), kind);
        assert_eq!(kind.to_string(), code, "ids hash the code");
    }
}

#[test]
fn ids_never_change() {
    assert_eq!(crash("panic: entry 7").id(), "crash-5c06ba");
    assert_eq!(Finding::of_answer_kind(FailureKind::StaleRead).id(), "stale-read-d50ebf");
}

#[test]
fn rewording_a_message_changes_no_id() {
    use CheckName::{Linearizable, Protocol, Recovery, Replicas, Restores, Revisions, Shards};
    for name in [Linearizable, Protocol, Recovery, Replicas, Restores, Revisions, Shards] {
        let [before, after] = ["two nodes disagree", "other words"]
            .map(|message| failures_of(&[Check::of(name, Verdict::Invalid, message)])[0].id());
        assert_eq!(before, after);
    }
}

#[test]
fn each_failure_is_listed_once_and_the_gravest_first() {
    let failed = |name| Check::of(name, Verdict::Invalid, "failed");
    let at = |time, log| Finding { time: Some(Nanos(time)), ..crash(log) };

    let mut crashes = failed(CheckName::Crashes);
    crashes.set_findings([at(5, "gap 1"), at(3, "torn"), at(2, "gap 22")]);
    let mut states = failed(CheckName::States);
    states.set_findings([at(1, "torn")]);

    let mut answers = failed(CheckName::Linearizable);
    answers.set_findings(
        [Rule::Diverged, Rule::LostWrite].map(Reason::Broken).map(Finding::of_reason),
    );
    let mut stall = failed(CheckName::Recovery);
    stall.set_findings([Finding::of_reason(Reason::NotServed)]);

    // A limit of the harness has excused this check.
    let mut excused = failed(CheckName::Programs);
    excused.set_findings([at(1, "no space")]);
    excused.withdraw(Doubt::suspicious("the disk was full", ""));

    let checks = vec![stall, excused, crashes, states, answers];
    let document = VerdictDocument::of("run", checks);

    let listed = &document.failures;
    let text = |Finding { check, signature, time, outputs, .. }: &Finding| {
        let words = outputs.first().map_or("", |output| &output.pattern);
        format!("{check} {} {words} {:?}", signature.kind, time.map(|time| time.0))
    };
    let expected = [
        "linearizable lost-write  None",
        "linearizable diverged  None",
        // Both gaps are one failure, at the earlier time. The live crash stands for that of the crash state.
        "crashes crash (?s)gap Some(2)",
        "crashes crash (?s)torn Some(3)",
        "recovery not-served  None",
    ];
    assert_eq!(Vec::from_iter(listed.iter().map(text)), expected);

    let json = serde_json::json!(document);
    assert_eq!(json["failures"][2]["id"], listed[2].id());
    // The later of the two gaps is kept as a recurrence.
    assert_eq!(json["failures"][2]["recurrences"][0]["time"], 5);
    let loaded = VerdictDocument::deserialize(&json).unwrap();
    assert_eq!(loaded.failures, document.failures);
    assert_eq!(serde_json::json!(loaded), json);
}
