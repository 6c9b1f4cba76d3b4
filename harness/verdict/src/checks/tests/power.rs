//! Tests the check `power`.

use super::*;

#[test]
fn faults_before_the_first_success_test_nothing() {
    let history = history(&[("write", 1, 11, 12, Kind::Ok), ("read", 1, 21, 22, Kind::Ok)]);
    let judge = |start| {
        power(
            &facts(&history, &[kill(start, Some(start + 5), None)], &[], &[]),
            &["read"],
            0,
            false,
        )
        .verdict()
    };
    // Each kill lasts for 5 s. The first success is at 12 s, after the kill at 5 s and before that at 15 s.
    assert_eq!([judge(5), judge(15)], [Verdict::Unknown, Verdict::Valid]);
}

#[test]
fn power_wants_every_function_to_succeed_once() {
    let judge =
        |operations: &[_]| power(&facts(&history(operations), &[], &[], &[]), &["read"], 0, false);
    assert_eq!(judge(&SERVED).verdict(), Verdict::Valid);
    let failed = judge(&[("read", 1, 1, 2, Kind::Ok), ("write", 1, 1, 2, Kind::Info)]);
    assert_eq!(failed.verdict(), Verdict::Unknown);
    assert_eq!(failed.message, "no write ever succeeded");
    assert_eq!(judge(&[("read", 1, 1, 2, Kind::Fail)]).verdict(), Verdict::Unknown);
    assert_eq!(judge(&[]).verdict(), Verdict::Unknown);
}

/// A run without `--time` goes on while a doubt has a turn.
#[test]
fn a_run_in_progress_waits_for_each_function_that_the_final_reads_cannot_bring() {
    let work = [seen(0, Observed::Phase { phase: Phase::Work })];

    for (f, writes, goes_on, why) in [
        ("revoke", 100, true, "a rare change comes only in the work"),
        ("drain", 100, false, "only the final reads drain a queue"),
        ("scan", 100, false, "a workload may read only at the end"),
        ("scan", 10, true, "so little work may lack a read by chance"),
    ] {
        let history = history(&vec![("write", 1, 1, 2, Kind::Ok); writes]);
        let facts = Facts { functions: &["write", f], ..facts(&history, &[], &work, &[]) };
        let doubts = power(&facts, &["scan"], 0, false).doubts;
        assert_eq!(doubts.iter().any(|doubt| doubt.turn.is_some()), goes_on, "{why}");
    }
}

#[test]
fn a_system_without_compare_and_set_is_not_weak() {
    // The only compare-and-set fails with this error.
    let judge = |error: Option<&str>| {
        let mut operations = SERVED.to_vec();
        operations.push(("cas", 1, 14, 15, Kind::Fail));
        let mut history = history(&operations);
        let refused = history.operations.iter_mut().find(|operation| operation.f == "cas").unwrap();
        let index = u64::MAX;
        let time = Nanos(15 * SECOND);
        refused.outcome = Outcome::Fail { index, time, error: error.map(Into::into) };
        power(&facts(&history, &[], &[], &[]), &["read"], 0, false)
    };

    let check = judge(Some("unsupported"));
    assert_eq!(check.verdict(), Verdict::Valid);
    assert!(check.message.ends_with("no cas here"), "{check:?}");
    assert_eq!(json!(check)["unsupported"], json!(["cas"]));

    // After any other error, the system may have the function, and the run has not tested it.
    assert_eq!(judge(Some("overloaded")).verdict(), Verdict::Unknown);
    assert_eq!(judge(None).message, "no cas ever succeeded");
}

#[test]
fn an_answer_without_a_meaning_never_passes() {
    for (code, own_clients, expected) in [
        ("timeout", true, Verdict::Valid),
        // `protocol` means that the answer did not match its request.
        ("protocol", true, Verdict::Unknown),
        // With a client that is not built in, the mistake may be the client's.
        ("protocol: a text", false, Verdict::Unknown),
    ] {
        let mut history = history(&SERVED);
        let last = history.operations.last_mut().unwrap();
        last.outcome = Outcome::Info { index: None, time: None, error: Some(code.into()) };
        let facts = Facts { own_clients, ..facts(&history, &[], &[], &[]) };
        assert_eq!(power(&facts, &["read"], 0, false).verdict(), expected, "{code}");
    }
}

#[test]
fn a_node_must_answer_but_may_refuse() {
    let settle = [seen(10, Observed::Phase { phase: Phase::Settle })];
    // n1 serves everything. n2 is asked to read before the last heal, and to write and read after it.
    let judge_with = |[early, write, read]: [Kind; 3], why: &str, own_clients| {
        let n2 = [("read", 2, 3, 4, early), ("write", 2, 11, 12, write), ("read", 2, 13, 14, read)];
        let mut history = history(&[&SERVED[..4], &n2].concat());
        for operation in &mut history.operations {
            if let Outcome::Fail { error, .. } | Outcome::Info { error, .. } =
                &mut operation.outcome
            {
                *error = Some(why.to_owned().into());
            }
        }
        let check = power(
            &Facts { own_clients, ..facts(&history, &[], &settle, &[]) },
            &["read"],
            0,
            false,
        );
        (check.verdict() != Verdict::Valid).then_some(check.message)
    };

    // The result is the check's complaint, or `None` if it passes. `why` is the error of each failed operation.
    let judge = |kinds, why| judge_with(kinds, why, true);
    let mute = Some("n2 never answered a client".to_owned());

    // These errors may come from the client's library, so they show no answer of the node.
    for of_driver in ["OperationalError", "Unavailable", "EOF", "leader election timed out"] {
        assert_eq!(judge_with([Kind::Fail; 3], of_driver, false), mute, "{of_driver}");
    }

    // A refusal is an answer.
    for refusal in ["rejected", "NotWritablePrimary", "no-quorum"] {
        assert_eq!(judge_with([Kind::Fail; 3], refusal, false), None, "{refusal}");
    }

    // A client reports these errors without having heard from the node.
    assert_eq!(judge([Kind::Info; 3], "timeout"), mute);
    assert_eq!(judge([Kind::Fail; 3], "unreached"), mute);
    assert_eq!(judge([Kind::Fail; 3], "ConnectionRefusedError"), mute);
    assert_eq!(judge([Kind::Fail; 3], "OSError"), mute);
    assert_eq!(judge([Kind::Info; 3], "crash"), mute);

    // These errors come from the node, even if the outcome is unknown.
    assert_eq!(judge([Kind::Fail; 3], "not-leader"), None);
    assert_eq!(judge([Kind::Info; 3], "unknown-error"), None);
    assert_eq!(judge([Kind::Info; 3], "unknown-redirect"), None);

    // A timeout before the last heal is allowed. After it, the node must answer each function.
    assert_eq!(judge([Kind::Info, Kind::Ok, Kind::Ok], "timeout"), None);
    let no_write = Some("n2 answered no write at the end of the run".to_owned());
    assert_eq!(judge([Kind::Ok, Kind::Info, Kind::Ok], "timeout"), no_write);
}
