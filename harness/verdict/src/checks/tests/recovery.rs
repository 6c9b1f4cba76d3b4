//! Tests the check `recovery`.

use super::*;

#[test]
fn a_node_that_stays_behind_has_not_recovered() {
    let served = history(&SERVED);
    let faults = [kill(5, Some(10), None)];
    let behind = seen(45, Observed::Behind { node: NodeId(2), index: 7, target: 9 });
    let observations =
        [seen(14, Observed::Phase { phase: Phase::FinalReads }), behind, starved(45)];
    let judge = |count| recovery(&facts(&served, &faults, &observations[..count], &[])).verdict();
    // The run passes with the first observation. The second shows n2 behind, and the third may excuse that.
    assert_eq!([1, 2, 3].map(judge), [Verdict::Valid, Verdict::Invalid, Verdict::Unknown]);
    let message = recovery(&facts(&served, &faults, &observations[..2], &[])).message;
    assert!(message.contains("others had reached at least 9 by 45.0 s"), "{message}");
}

#[test]
fn a_change_of_members_must_complete_within_the_limit_after_all_other_faults() {
    let mut served = history(&SERVED);
    // The change begins at 4 s, and is given up at the last event of the nemesis, at 42 s.
    let end = json!({"index": 12, "time": 42 * SECOND, "process": "nemesis", "type": "info",
        "f": "membership", "value": null});
    served.nemesis.push(serde_json::from_value(end).unwrap());
    // Another fault begins at 5 s, and ends at `other_end`.
    let judge = |other_end, (cause, why)| {
        let change = Injection { cause: Some(cause), ..kill(4, None, Some(why)) };
        let faults = [change, kill(5, other_end, None)];
        recovery(&facts(&served, &faults, &[], &[])).verdict()
    };

    // The limit is 30 s. The change has had 32 s to itself in the first run, 22 s in the second, and none in the third.
    let stuck = (Cause::MembersUnchanged, "its data could not be removed");
    assert_eq!(judge(Some(10), stuck), Verdict::Invalid);
    assert_eq!(judge(Some(20), stuck), Verdict::Unknown);
    assert_eq!(judge(None, stuck), Verdict::Unknown);
    // Only the recorded cause makes a fault a stuck change. Its text does not.
    assert_eq!(judge(Some(10), (Cause::Other, "the members did not change")), Verdict::Unknown);
}

#[test]
fn watches_alone_are_no_recovery() {
    let faults = [kill(5, Some(10), None)];
    // This note makes the run last until 60 s, beyond the limit of 30 s after the heal.
    let end = [seen(60, Observed::Note { text: "end".to_owned() })];
    // The watches succeed in both cases, so the write decides.
    for (write, expected) in [(Kind::Ok, Verdict::Valid), (Kind::Info, Verdict::Invalid)] {
        let mut history = history(&[
            ("watch", 1, 11, 12, Kind::Ok),
            ("watch", 2, 11, 12, Kind::Ok),
            ("write", 1, 11, 12, write),
        ]);
        history.header.workload = "watch".to_owned();
        let facts = Facts { functions: &["write", "watch"], ..facts(&history, &faults, &end, &[]) };
        assert_eq!(recovery(&facts).verdict(), expected);
    }
}

#[test]
fn recovery_wants_a_write_and_a_read_through_every_live_node() {
    let faults = [kill(5, Some(10), None)];
    // This note makes the run last until 60 s, beyond the limit of 30 s after the heal.
    let late = seen(60, Observed::Note { text: "end".to_owned() });
    let judge = |operations: &[_], observations: &[Observation]| {
        recovery(&facts(&history(operations), &faults, observations, &[])).verdict()
    };
    let end = std::slice::from_ref(&late);
    assert_eq!(judge(&SERVED, end), Verdict::Valid);

    // The first two operations precede the heal. Each of the other four is needed.
    for (missing, needed) in SERVED.iter().enumerate().skip(2) {
        let mut without = SERVED.to_vec();
        without[missing].4 = Kind::Info;
        assert_eq!(judge(&without, end), Verdict::Invalid, "without {needed:?}");
        assert_eq!(judge(&without, &[]), Verdict::Unknown, "the run ended early");
        // An overloaded machine may explain the missing answer.
        assert_eq!(judge(&without, &[starved(20), late.clone()]), Verdict::Unknown);
    }

    // n2 exits at 12 s. The first four operations all go through n1.
    let dead = [seen(12, exit(ExitCause::Unexplained)), late.clone()];
    assert_eq!(judge(&SERVED[..4], &dead), Verdict::Valid, "the crash is another check's");
    let dead = [seen(12, exit(ExitCause::Fault)), late.clone()];
    assert_eq!(judge(&SERVED, &dead), Verdict::Unknown, "n2 was never seen to serve again");
}

/// A read-only or write-only workload needs only that kind of operation to count as recovered.
#[test]
fn recovery_wants_no_more_than_the_workload_has() {
    let faults = [kill(5, Some(10), None)];
    let late = [seen(60, Observed::Note { text: "end".to_owned() })];
    // `functions` are those of the workload, and `kind` is the outcome of the operation through n2.
    let judge = |functions: &[&'static str], kind| {
        let operations = [("generate", 1, 11, 12, Kind::Ok), ("generate", 2, 11, 12, kind)];
        let history = history(&operations);
        recovery(&Facts { functions, ..facts(&history, &faults, &late, &[]) }).verdict()
    };
    assert_eq!(judge(&["generate"], Kind::Ok), Verdict::Valid);
    assert_eq!(judge(&["generate"], Kind::Info), Verdict::Invalid);
    assert_eq!(judge(&["generate", "read"], Kind::Ok), Verdict::Unknown, "no read was tried");
}

/// In a long run, minutes may pass after the last heal before a client writes through a given node. That wait does not
/// count as slow recovery.
#[test]
fn what_nobody_asked_for_is_not_late() {
    let faults = [kill(5, Some(10), None)];
    let late = seen(60, Observed::Note { text: "end".to_owned() });
    let judge = |operations: &[_]| {
        recovery(&facts(&history(operations), &faults, std::slice::from_ref(&late), &[]))
    };

    let mut seldom = SERVED.to_vec();
    // The write through n2 is first tried at 55 s, and takes 2 s.
    (seldom[5].2, seldom[5].3) = (55, 57);
    let check = judge(&seldom);
    assert_eq!((check.verdict(), json!(check)["seconds"].as_f64()), (Verdict::Valid, Some(2.0)));

    // Leave out the last operation, which is the write through n2.
    let check = judge(&SERVED[..5]);
    assert_eq!(check.verdict(), Verdict::Unknown);
    assert_eq!(check.message, "no write through n2 was tried after the last heal");
}

#[test]
fn recovery_past_the_limit_is_missed() {
    let mut slow = SERVED.to_vec();
    // The read through n2 begins at 11 s and now ends at 42 s, which exceeds the limit of 30 s.
    slow[4].3 = 42;
    let faults = [kill(5, Some(10), None)];
    let history = history(&slow);
    let check = recovery(&facts(&history, &faults, &[], &[]));
    assert_eq!(check.verdict(), Verdict::Invalid);
    let late = "no read through n2 (the first took 31.0 s) within";
    assert!(check.message.starts_with(late), "{}", check.message);

    let observations = [];
    let unclaimed =
        Facts { recovery_claimed: false, ..facts(&history, &faults, &observations, &[]) };
    let check = recovery(&unclaimed);
    assert_eq!(check.verdict(), Verdict::Unknown, "who claims no limit breaks none");
    assert!(check.message.ends_with("but the system claims no limit"), "{}", check.message);
}

#[test]
fn recovery_without_faults_and_with_unhealed_ones() {
    let history = history(&SERVED);
    assert_eq!(recovery(&facts(&history, &[], &[], &[])).verdict(), Verdict::Valid);
    let unhealed = [kill(5, Some(10), None), kill(8, None, None)];
    let check = recovery(&facts(&history, &unhealed, &[], &[]));
    assert_eq!(check.verdict(), Verdict::Unknown);
    assert_eq!(check.message, "kill n2 at 8.0 s was never healed");
}

#[test]
fn the_reads_of_a_users_workload_do_not_count_as_writes() {
    let faults = [kill(5, Some(10), None)];
    let end = [seen(60, Observed::Note { text: "end".to_owned() })];
    let history = history(&[
        ("get", 1, 11, 12, Kind::Ok),
        ("get", 2, 11, 12, Kind::Ok),
        ("put", 1, 11, 12, Kind::Info),
    ]);
    let facts = Facts { functions: &["put", "get"], ..facts(&history, &faults, &end, &[]) };

    // Only the gets succeed. If they counted as writes, both nodes would seem to have recovered.
    let mut properties = workloads::Properties::DEFAULT;
    properties.reads = &["get"];
    assert_ne!(
        crate::checks::recovery::recovery_of(&facts, &properties, &[], &[]).verdict(),
        Verdict::Valid
    );
}
