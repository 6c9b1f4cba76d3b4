//! Tests the check `coverage`.

use super::*;

#[test]
fn coverage_counts_only_what_bit() {
    let served = history(&SERVED);
    let wanted = ["kill".to_owned()];
    let judge =
        |history: &History, faults: &[Injection]| coverage(&facts(history, faults, &[], &wanted)).0;
    assert_eq!(judge(&served, &[kill(5, Some(10), None)]).verdict(), Verdict::Valid);

    let never = judge(&served, &[]);
    assert_eq!(
        (never.verdict(), never.message.as_str()),
        (Verdict::Unknown, "no kill was injected")
    );

    let blunt = judge(&served, &[kill(5, Some(10), Some("pid was gone already"))]);
    assert_eq!(blunt.verdict(), Verdict::Unknown);
    assert_eq!(blunt.message, "no kill had an effect (pid was gone already)");

    // These operations all follow the kill. The first doubt is that no write preceded its end.
    let quiet = judge(&history(&SERVED[2..]), &[kill(5, Some(9), None)]);
    assert_eq!(quiet.doubts[1].text, "no operation succeeded during a fault");

    // These operations all precede the heal.
    let dead = judge(&history(&SERVED[..2]), &[kill(5, Some(10), None)]);
    assert_eq!(dead.message, "no operation succeeded after the last heal");
}

#[test]
fn only_what_bit_counts_as_a_fault_that_was_survived() {
    let served = history(&SERVED[2..]);
    let wanted = ["kill".to_owned()];
    // The first fault had an effect but ended before the first operation. The second one overlapped operations but
    // had no effect.
    let faults = [kill(5, Some(9), None), kill(11, Some(11), Some("pid was gone already"))];
    let (check, coverage) = coverage(&facts(&served, &faults, &[], &wanted));
    assert_eq!(coverage.ok_during_faults, 0, "{}", check.message);
    assert_eq!(check.doubts[1].text, "no operation succeeded during a fault");
}

#[test]
fn a_run_that_was_cut_short_is_not_covered() {
    let served = history(&SERVED);
    let judge = |phases: &[(u64, Phase)]| {
        let phases: Vec<_> =
            phases.iter().map(|(at, phase)| seen(*at, Observed::Phase { phase: *phase })).collect();
        let check = coverage(&facts(&served, &[], &phases, &[])).0;
        (check.verdict(), check.message)
    };
    let work = (1, Phase::Work);
    let reads = (11, Phase::FinalReads);
    let stop = (20, Phase::Stop);
    assert_eq!(judge(&[work, reads, stop]).0, Verdict::Valid);

    for (phases, said) in [
        (&[work][..], "the run ended before its final reads"),
        (&[work, stop], "the run ended before its final reads"),
        (&[work, reads], "the run ended in its final reads"),
        // The last operation is invoked at 11 s.
        (&[work, (14, Phase::FinalReads), stop], "no final read was answered"),
    ] {
        assert_eq!(judge(phases), (Verdict::Unknown, said.to_owned()));
    }

    // One more final read gets no answer.
    let mut unread = history(&[&SERVED[..], &[("read", 1, 15, 16, Kind::Info)]].concat());
    let phases = [work, reads, stop].map(|(at, phase)| seen(at, Observed::Phase { phase }));
    assert_eq!(
        coverage(&facts(&unread, &[], &phases, &[])).0.verdict(),
        Verdict::Valid,
        "another final read of the same key was answered"
    );
    unread.operations.last_mut().unwrap().key = Some("lost".into());
    let message = coverage(&facts(&unread, &[], &phases, &[])).0.message;
    assert!(message.starts_with("no node answered the final reads of some key"), "{message}");
}

#[test]
fn what_the_run_noted_is_a_warning() {
    let empty = history(&[]);
    let note = [seen(1, Observed::Note { text: "fault 3 was not healed".to_owned() })];
    let check = coverage(&facts(&empty, &[], &note, &[])).0;
    assert_eq!(check.warnings, ["fault 3 was not healed"]);
}

#[test]
fn changes_of_leader_are_counted_once() {
    let served = history(&SERVED);
    let observations = [
        seen(1, leads(1, 1)),
        seen(2, leads(1, 1)),
        seen(6, leads(2, 2)),
        seen(7, leads(1, 1)),
        seen(8, leads(2, 3)),
        seen(11, Observed::Phase { phase: Phase::FinalReads }),
        seen(12, leads(1, 4)),
        seen(13, Observed::Phase { phase: Phase::Stop }),
    ];

    let (check, coverage) = coverage(&facts(&served, &[], &observations, &[]));
    assert_eq!(check.verdict(), Verdict::Valid);
    assert_eq!(
        coverage.leader_changes, 2,
        "the leader changes at 6 s and at 12 s; an old term and a second term of n2 do not count"
    );
    assert_eq!(
        coverage.reads_across_leader_change, 3,
        "the first read overlaps the change at 6 s, and the other two overlap that at 12 s"
    );
}

#[test]
fn rounds_that_stop_early_are_no_pass() {
    let phases = [(0, Phase::Work), (30, Phase::Heal), (31, Phase::Settle)]
        .map(|(at, phase)| seen(at, Observed::Phase { phase }));
    let rounds = [faults::Round { name: "kill".to_owned(), schedule: faults::Schedule::default() }];
    // In seconds: the last heal, the planned length of the work, and the recovery limit.
    for (healed, planned, recovery_limit, expected) in [
        // The work ends at 30 s. A last heal just before that is normal, and one at 3 s is not.
        (28, 30, 10, Verdict::Valid),
        (3, 30, 10, Verdict::Unknown),
        // The work ended before the planned time, after a long wait.
        (20, 31, 20, Verdict::Unknown),
        // A wait of 2 s is a stall only if it reaches the recovery limit.
        (28, 31, 10, Verdict::Valid),
        (28, 31, 2, Verdict::Unknown),
    ] {
        let history = history(&[]);
        let injections = [kill(1, Some(healed), None)];
        let stall = crate::checks::coverage::stalled_rounds(
            &facts(&history, &injections, &phases, &[]),
            &rounds,
            Duration::from_secs(planned),
            Duration::from_secs(recovery_limit),
        );
        assert_eq!(stall.map_or(Verdict::Valid, |_| Verdict::Unknown), expected);
    }
}

#[test]
fn writes_show_the_leader_changes_if_every_node_claims_to_lead() {
    let claims = ["n1", "n2"].map(|node| {
        let status = json!({"time": 0, "type": "status", "node": node, "role": "leader",
            "term": 0, "commit": 0, "last": 0});
        serde_json::from_value::<Observation>(status).unwrap()
    });
    let mut observations = claims.to_vec();
    observations.push(Observation { time: Nanos(1), what: Observed::Phase { phase: Phase::Work } });
    let faults = [Injection { began: Nanos(10 * SECOND), ..kill(10, Some(12), None) }];

    // Five writes through n1 and then five through n2 show one change, but only if some node behaved as a follower.
    // A refusal by n2 shows that before the fault at 10 s. During the fault, only a redirect does.
    for (refusal, time, expected) in
        [("rejected", 3, Some(1)), ("rejected", 11, None), ("not-leader", 11, Some(1))]
    {
        let mut operations = vec![("write", 2, time, time, Kind::Fail)];
        operations.extend([("write", 1, 1, 2, Kind::Ok); 5]);
        operations.extend([("write", 2, 20, 21, Kind::Ok); 5]);
        let mut history = history(&operations);
        // The history is sorted by time, so the refused write follows the five through n1.
        if let Outcome::Fail { error, .. } = &mut history.operations[5].outcome {
            *error = Some(refusal.into());
        }
        let facts = facts(&history, &faults, &observations, &[]);
        assert_eq!(facts.count_leader_changes(), expected, "{refusal} at {time}");
    }
}
