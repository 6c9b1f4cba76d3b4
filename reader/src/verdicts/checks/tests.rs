//! Tests each check on small examples, and on similar examples with another verdict.

use super::coverage::coverage;
use super::crashes::crashes;
use super::power::power;
use super::recovery::recovery;
use crate::verdicts::Verdict;
use crate::verdicts::evidence::facts::{Facts, Injection};
use faults::Cause;
use history::{Event, Header, History, Kind, Nanos, NodeId, Order, Outcome, Process};
use records::event::Phase;
use records::{ExitCause, Observation, Observed, RecordedStatus, Role};
use serde_json::json;
use std::time::Duration;

const SECOND: u64 = 1_000_000_000;

/// Returns a history of operations given as (function, node, invoked, completed, outcome), with times in seconds.
fn history(operations: &[(&str, u16, u64, u64, Kind)]) -> History {
    let mut events = Vec::new();
    for (process, (f, node, invoked, ended, kind)) in operations.iter().enumerate() {
        for (time, kind) in [(*invoked, Kind::Invoke), (*ended, *kind)] {
            events.push(Event {
                index: 0,
                time: Nanos(time * SECOND),
                process: Process::Client(process as u64),
                kind,
                f: (*f).to_owned(),
                key: Some("k".to_owned()),
                value: json!(null),
                node: Some(NodeId(*node)),
                error: None,
            });
        }
    }
    events.sort_by_key(|event| (event.time, event.kind != Kind::Invoke));
    for (index, event) in events.iter_mut().enumerate() {
        event.index = index as u64;
    }
    History::from_events(Header::new("kv"), events, Order::Time).unwrap()
}

fn facts<'a>(
    history: &'a History,
    injections: &'a [Injection],
    observations: &'a [Observation],
    requested: &'a [String],
) -> Facts<'a> {
    Facts {
        requested,
        nodes: 2,
        own_clients: true,
        recovery_limit: Duration::from_secs(30),
        functions: &["read", "write"],
        injections,
        observations,
        ..Facts::of(history)
    }
}

fn kill(start: u64, end: Option<u64>, ineffective: Option<&str>) -> Injection {
    Injection {
        id: start,
        fault: "kill".to_owned(),
        detail: "n2".to_owned(),
        start: Nanos(start * SECOND),
        end: end.map(|end| Nanos(end * SECOND)),
        ineffective: ineffective.map(str::to_owned),
        nodes: vec![NodeId(2)],
        cause: ineffective.map(|_| Cause::Other),
        ..Injection::default()
    }
}

fn seen(at: u64, what: Observed) -> Observation {
    Observation { time: Nanos(at * SECOND), what }
}

fn exit(cause: ExitCause) -> Observed {
    let log = vec!["panicked at raft.rs".to_owned()];
    exit_with(101, cause, log)
}

fn exit_with(code: i32, cause: ExitCause, log: Vec<String>) -> Observed {
    let status = RecordedStatus::Code(code);
    Observed::Exit { node: NodeId(2), status, cause, asks_restart: false, log }
}

fn starved(at: u64) -> Observation {
    let stall_p99_ms = 900.0;
    let stall_max_ms = 2000.0;
    let cpu_idle = None;
    let cpu_steal = None;
    seen(at, Observed::Harness { stall_p99_ms, stall_max_ms, cpu_idle, cpu_steal, starved: true })
}

fn leads(node: u16, term: u64) -> Observed {
    let role = Role::Leader;
    Observed::Status {
        node: NodeId(node),
        role,
        term,
        leader: None,
        commit: 0,
        last: 0,
        counters: None,
    }
}

/// Operations that succeed through both nodes right after a heal at 10 s.
const SERVED: [(&str, u16, u64, u64, Kind); 6] = [
    ("write", 1, 1, 2, Kind::Ok),
    ("read", 1, 6, 7, Kind::Ok),
    ("write", 1, 10, 11, Kind::Ok),
    ("read", 1, 11, 12, Kind::Ok),
    ("read", 2, 11, 13, Kind::Ok),
    ("write", 2, 11, 13, Kind::Ok),
];

#[test]
fn only_an_unexplained_exit_is_a_crash() {
    let empty = history(&[]);
    let judge = |observations: &[Observation]| crashes(&facts(&empty, &[], observations, &[]));
    assert_eq!(judge(&[]).verdict(), Verdict::Unknown, "nothing was recorded of the nodes");
    let ready = seen(0, Observed::Ready { node: NodeId(2) });
    for (cause, expected) in [
        (ExitCause::Fault, Verdict::Valid),
        (ExitCause::Stop, Verdict::Valid),
        (ExitCause::NotReady, Verdict::Invalid),
        (ExitCause::Unexplained, Verdict::Invalid),
    ] {
        let check = judge(&[ready.clone(), seen(3, exit(cause.clone()))]);
        assert_eq!(check.verdict(), expected, "{cause:?}");
    }

    // A starved machine excuses a slow start only if it was starved at about that time.
    for (at, expected) in [(10, Verdict::Unknown), (2, Verdict::Invalid)] {
        let check = judge(&[ready.clone(), seen(12, exit(ExitCause::NotReady)), starved(at)]);
        assert_eq!(check.verdict(), expected, "starved at {at} s");
    }

    let check = judge(&[ready, seen(3, exit(ExitCause::Unexplained))]);
    let said = "n2 ended by itself at 3.0 s (exit code 101): panicked at raft.rs";
    assert_eq!(check.message, said);
}

#[test]
fn only_a_related_fault_excuses_an_uncaught_error() {
    let python =
        |error| format!("Traceback (most recent call last):\n  File \"disk.py\", line 1\n{error}");
    let go = |error| format!("panic: {error}\ngoroutine 1 [running]:\nmain.main()");
    for (class, at, log, expected) in [
        // The fault lasts from 4 s to 10 s. An exit without an uncaught error is what `drain` permits.
        ("drain", 6, "asked to stop".to_owned(), Verdict::Valid),
        ("drain", 6, python("KeyError: 3"), Verdict::Unknown),
        // A disk error explains only a later error about storage, and Go's package `sync` is not storage.
        ("disk-error", 6, python("OSError: [Errno 5] Input/output error"), Verdict::Valid),
        ("disk-error", 6, python("KeyError: 3"), Verdict::Unknown),
        ("disk-error", 6, go("sync: negative counter"), Verdict::Unknown),
        ("disk-error", 2, go("input/output error"), Verdict::Unknown),
        ("membership", 6, go("failed to find the member"), Verdict::Unknown),
        // Damage explains any error while the fault lasts, and afterwards only errors about storage.
        ("bit-flip", 6, go("index out of range"), Verdict::Valid),
        ("bit-flip", 20, go("index out of range"), Verdict::Unknown),
        ("bit-flip", 20, go("wrong checksum"), Verdict::Valid),
    ] {
        let node = NodeId(2);
        let log = log.lines().map(str::to_owned).collect();
        let exit = exit_with(1, ExitCause::Permitted, log);
        let observations = [seen(0, Observed::Ready { node }), seen(at, exit)];
        let faults = [Injection {
            fault: class.to_owned(),
            began: Nanos(4 * SECOND),
            ..kill(5, Some(10), None)
        }];
        let check = crashes(&facts(&history(&[]), &faults, &observations, &[]));
        assert_eq!(check.verdict(), expected, "{class}: {}", check.message);
    }
}

#[test]
fn a_node_that_stays_behind_has_not_recovered() {
    let served = history(&SERVED);
    let faults = [kill(5, Some(10), None)];
    let behind = seen(45, Observed::Behind { node: NodeId(2), index: 7, target: 9 });
    let observations =
        [seen(14, Observed::Phase { phase: Phase::FinalReads }), behind, starved(45)];
    let judge = |count| recovery(&facts(&served, &faults, &observations[..count], &[])).verdict();
    assert_eq!([1, 2, 3].map(judge), [Verdict::Valid, Verdict::Invalid, Verdict::Unknown]);
    let message = recovery(&facts(&served, &faults, &observations[..2], &[])).message;
    assert!(message.contains("others had reached at least 9 by 45.0 s"), "{message}");
}

#[test]
fn a_change_of_members_must_complete_within_the_limit_after_all_other_faults() {
    let mut served = history(&SERVED);
    let end = json!({"index": 12, "time": 42 * SECOND, "process": "nemesis", "type": "info",
        "f": "membership", "value": null});
    served.nemesis.push(serde_json::from_value(end).unwrap());
    let judge = |other_end, (cause, why)| {
        let change = Injection { cause: Some(cause), ..kill(4, None, Some(why)) };
        let faults = [change, kill(5, other_end, None)];
        recovery(&facts(&served, &faults, &[], &[])).verdict()
    };
    let stuck = (Cause::MembersUnchanged, "its data could not be removed");
    assert_eq!(judge(Some(10), stuck), Verdict::Invalid);
    assert_eq!(judge(Some(20), stuck), Verdict::Unknown);
    assert_eq!(judge(None, stuck), Verdict::Unknown);
    assert_eq!(judge(Some(10), (Cause::Other, "the members did not change")), Verdict::Unknown);
}

#[test]
fn watches_alone_are_no_recovery() {
    let faults = [kill(5, Some(10), None)];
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
fn the_reads_of_a_users_workload_do_not_count_as_writes() {
    let faults = [kill(5, Some(10), None)];
    let end = [seen(60, Observed::Note { text: "end".to_owned() })];
    let history = history(&[
        ("get", 1, 11, 12, Kind::Ok),
        ("get", 2, 11, 12, Kind::Ok),
        ("put", 1, 11, 12, Kind::Info),
    ]);
    let facts = Facts { functions: &["put", "get"], ..facts(&history, &faults, &end, &[]) };
    let mut properties = workloads::Properties::DEFAULT;
    properties.reads = &["get"];
    assert_ne!(
        super::recovery::recovery_of(&facts, &properties, &[], &[]).verdict(),
        Verdict::Valid
    );
}

#[test]
fn recovery_wants_a_write_and_a_read_through_every_live_node() {
    let faults = [kill(5, Some(10), None)];
    let late = seen(60, Observed::Note { text: "end".to_owned() });
    let judge = |operations: &[_], observations: &[Observation]| {
        recovery(&facts(&history(operations), &faults, observations, &[])).verdict()
    };
    let end = std::slice::from_ref(&late);
    assert_eq!(judge(&SERVED, end), Verdict::Valid);
    for (missing, needed) in SERVED.iter().enumerate().skip(2) {
        let mut without = SERVED.to_vec();
        without[missing].4 = Kind::Info;
        assert_eq!(judge(&without, end), Verdict::Invalid, "without {needed:?}");
        assert_eq!(judge(&without, &[]), Verdict::Unknown, "the run ended early");
        assert_eq!(judge(&without, &[starved(20), late.clone()]), Verdict::Unknown);
    }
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
    let quiet = judge(&history(&SERVED[2..]), &[kill(5, Some(9), None)]);
    assert_eq!(quiet.doubts[1].text, "no operation succeeded during a fault");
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
        (&[work, (14, Phase::FinalReads), stop], "no final read was answered"),
    ] {
        assert_eq!(judge(phases), (Verdict::Unknown, said.to_owned()));
    }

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
fn faults_before_the_first_success_test_nothing() {
    let history = history(&[("write", 1, 11, 12, Kind::Ok), ("read", 1, 21, 22, Kind::Ok)]);
    let judge = |start| {
        power(&facts(&history, &[kill(start, Some(start + 5), None)], &[], &[]), 0, false).verdict()
    };
    assert_eq!([judge(5), judge(15)], [Verdict::Unknown, Verdict::Valid]);
}

#[test]
fn power_wants_every_function_to_succeed_once() {
    let judge = |operations: &[_]| power(&facts(&history(operations), &[], &[], &[]), 0, false);
    assert_eq!(judge(&SERVED).verdict(), Verdict::Valid);
    let failed = judge(&[("read", 1, 1, 2, Kind::Ok), ("write", 1, 1, 2, Kind::Info)]);
    assert_eq!(failed.verdict(), Verdict::Unknown);
    assert_eq!(failed.message, "no write ever succeeded");
    assert_eq!(judge(&[("read", 1, 1, 2, Kind::Fail)]).verdict(), Verdict::Unknown);
    assert_eq!(judge(&[]).verdict(), Verdict::Unknown);
}

#[test]
fn a_system_without_compare_and_set_is_not_weak() {
    let judge = |error: Option<&str>| {
        let mut operations = SERVED.to_vec();
        operations.push(("cas", 1, 14, 15, Kind::Fail));
        let mut history = history(&operations);
        let refused = history.operations.iter_mut().find(|operation| operation.f == "cas").unwrap();
        let index = u64::MAX;
        let time = Nanos(15 * SECOND);
        refused.outcome = Outcome::Fail { index, time, error: error.map(Into::into) };
        power(&facts(&history, &[], &[], &[]), 0, false)
    };
    let check = judge(Some("unsupported"));
    assert_eq!(check.verdict(), Verdict::Valid);
    assert!(check.message.ends_with("no cas here"), "{check:?}");
    assert_eq!(json!(check)["unsupported"], json!(["cas"]));
    assert_eq!(judge(Some("overloaded")).verdict(), Verdict::Unknown);
    assert_eq!(judge(None).message, "no cas ever succeeded");
}

#[test]
fn an_answer_without_a_meaning_never_passes() {
    for (code, own_clients, expected) in [
        ("timeout", true, Verdict::Valid),
        // `protocol` means that the answer did not match its request.
        ("protocol", true, Verdict::Unknown),
        ("protocol: a text", false, Verdict::Unknown),
    ] {
        let mut history = history(&SERVED);
        let last = history.operations.last_mut().unwrap();
        last.outcome = Outcome::Info { index: None, time: None, error: Some(code.into()) };
        let facts = Facts { own_clients, ..facts(&history, &[], &[], &[]) };
        assert_eq!(power(&facts, 0, false).verdict(), expected, "{code}");
    }
}

#[test]
fn rounds_that_stop_early_are_no_pass() {
    let phases = [(0, Phase::Work), (30, Phase::Heal), (31, Phase::Settle)]
        .map(|(at, phase)| seen(at, Observed::Phase { phase }));
    let rounds = [faults::Round { name: "kill".to_owned(), schedule: faults::Schedule::default() }];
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
        let stall = super::coverage::stalled_rounds(
            &facts(&history, &injections, &phases, &[]),
            &rounds,
            Duration::from_secs(planned),
            Duration::from_secs(recovery_limit),
        );
        assert_eq!(stall.map_or(Verdict::Valid, |_| Verdict::Unknown), expected);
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
        let check = power(&Facts { own_clients, ..facts(&history, &[], &settle, &[]) }, 0, false);
        (check.verdict() != Verdict::Valid).then_some(check.message)
    };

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
    assert_eq!(judge([Kind::Info; 3], "timeout"), mute);
    assert_eq!(judge([Kind::Fail; 3], "unreached"), mute);
    assert_eq!(judge([Kind::Fail; 3], "ConnectionRefusedError"), mute);
    assert_eq!(judge([Kind::Fail; 3], "OSError"), mute);
    assert_eq!(judge([Kind::Info; 3], "crash"), mute);
    assert_eq!(judge([Kind::Fail; 3], "not-leader"), None);
    assert_eq!(judge([Kind::Info; 3], "unknown-error"), None);
    assert_eq!(judge([Kind::Info; 3], "unknown-redirect"), None);
    assert_eq!(judge([Kind::Info, Kind::Ok, Kind::Ok], "timeout"), None);
    let no_write = Some("n2 answered no write at the end of the run".to_owned());
    assert_eq!(judge([Kind::Ok, Kind::Info, Kind::Ok], "timeout"), no_write);
}

#[test]
fn restart_on_is_suggested_only_after_a_plain_exit() {
    let empty = history(&[]);
    let hints = |before: Observed, log: &str| {
        let node = NodeId(2);
        let log = log.lines().map(str::to_owned).collect();
        let ended = exit_with(1, ExitCause::Unexplained, log);
        let observations = [seen(0, Observed::Ready { node }), seen(1, before), seen(2, ended)];
        let run = Facts { own_clients: false, ..facts(&empty, &[], &observations, &[]) };
        crashes(&run).hints.len()
    };
    let traceback =
        "Traceback (most recent call last):\n  File \"a.py\", line 1, in f\nKeyError: 1";
    assert_eq!(
        hints(leads(2, 1), "lost the lease"),
        1,
        "a leader that loses its lease may exit on purpose"
    );
    assert_eq!(hints(leads(2, 1), traceback), 0, "an uncaught exception is no plain exit");
    assert_eq!(
        hints(exit(ExitCause::Fault), "no coordinator"),
        1,
        "a node may exit on purpose after the loss of another"
    );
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
    for (refusal, time, expected) in
        [("rejected", 3, Some(1)), ("rejected", 11, None), ("not-leader", 11, Some(1))]
    {
        let mut operations = vec![("write", 2, time, time, Kind::Fail)];
        operations.extend([("write", 1, 1, 2, Kind::Ok); 5]);
        operations.extend([("write", 2, 20, 21, Kind::Ok); 5]);
        let mut history = history(&operations);
        if let Outcome::Fail { error, .. } = &mut history.operations[5].outcome {
            *error = Some(refusal.into());
        }
        let facts = facts(&history, &faults, &observations, &[]);
        assert_eq!(facts.count_leader_changes(), expected, "{refusal} at {time}");
    }
}

#[test]
fn a_run_that_stops_while_a_node_keeps_exiting_is_unknown() {
    let empty = history(&[]);
    let judge = |exits: &[u64], stop| {
        let ready = |at| seen(at, Observed::Ready { node: NodeId(2) });
        let mut observations = vec![ready(0), seen(0, Observed::Phase { phase: Phase::Work })];
        for &at in exits {
            let mut ended = exit_with(3, ExitCause::Permitted, Vec::new());
            let Observed::Exit { asks_restart, .. } = &mut ended else { unreachable!() };
            *asks_restart = true;
            observations.extend([seen(at, ended), ready(at)]);
        }
        observations.push(seen(stop, Observed::Phase { phase: Phase::Stop }));
        crashes(&facts(&empty, &[], &observations, &[])).verdict()
    };
    assert_eq!(judge(&[2, 4], 6), Verdict::Unknown);
    assert_eq!([judge(&[2, 4], 9), judge(&[2, 4, 9], 10), judge(&[4], 5)], [Verdict::Valid; 3]);
}
