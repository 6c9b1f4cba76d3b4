//! Tests which cause each exit gets.

use super::*;
use std::io::Write;
use std::sync::Arc;

const NODE: NodeId = NodeId(1);
const GO_PANIC: &str = "panic: x\n\ngoroutine 1 [running]:\nmain.main()";

fn process_log() -> ProcessLog {
    let mut process_log = ProcessLog::new(String::new(), Arc::new(|| Nanos(7)));
    process_log.spawned(NODE, 42);
    process_log
}

fn exit(status: ExitStatus) -> ProcessExit {
    ProcessExit { node: NODE, pid: 42, status }
}

#[test]
fn an_ended_process_is_reported_until_the_next_one_starts() {
    let mut process_log = process_log();
    assert_eq!(process_log.ended_pid(NODE), None);
    process_log.exited(exit(ExitStatus::Code(78)));
    assert_eq!(process_log.ended_pid(NODE), Some(42), "the process that the fixture has spawned");
    process_log.spawned(NODE, 43);
    assert_eq!(process_log.ended_pid(NODE), None);
}

#[test]
fn only_what_was_asked_for_explains_an_exit() {
    use ExitStatus::{Code, Signal};
    use Intent::{Force, Kill, KillUnready, PermitExit, Remove, Stop};
    let cases: [(&[Intent], _, _); 36] = [
        // A stop explains the usual ways to end on a signal.
        (&[Stop], Code(143), ExitCause::Stop),
        (&[Stop], Signal(2), ExitCause::Stop),
        // Without an intent, no exit is expected.
        (&[], Code(143), ExitCause::Unexplained),
        // A removed node may end with an error, but must not panic.
        (&[Remove], Code(255), ExitCause::Fault),
        (&[Remove], Code(101), ExitCause::Unexplained),
        // A kill explains only SIGKILL.
        (&[Kill], Code(255), ExitCause::Unexplained),
        (&[Remove, Kill], Signal(9), ExitCause::Fault),
        // Without an intent, even a clean exit is unexplained.
        (&[], Code(0), ExitCause::Unexplained),
        (&[], Signal(9), ExitCause::Unexplained),
        (&[], Signal(15), ExitCause::Unexplained),
        // A kill explains SIGKILL, and no other signal or code.
        (&[Kill], Signal(9), ExitCause::Fault),
        (&[Kill], Signal(6), ExitCause::Unexplained),
        (&[Kill], Signal(15), ExitCause::Unexplained),
        (&[Kill], Code(101), ExitCause::Unexplained),
        // The first intent that fits gives the cause.
        (&[Kill, Stop], Signal(9), ExitCause::Fault),
        (&[KillUnready], Signal(9), ExitCause::NotReady),
        (&[KillUnready, Stop], Signal(9), ExitCause::NotReady),
        (&[Stop, KillUnready], Signal(9), ExitCause::Stop),
        // A stop explains every end but a crash.
        (&[Stop], Code(0), ExitCause::Stop),
        (&[Stop], Signal(15), ExitCause::Stop),
        (&[Stop], Signal(9), ExitCause::Stop),
        (&[Stop], Code(1), ExitCause::Stop),
        (&[Stop], Signal(11), ExitCause::Unexplained),
        (&[Stop, Force], Signal(9), ExitCause::Stop),
        // Once the run stops, a permitted exit counts as part of the stop.
        (&[Intent::PermitAbort, Stop], Signal(6), ExitCause::Stop),
        (&[PermitExit], Code(255), ExitCause::Permitted),
        (&[Intent::PermitAbort], Signal(6), ExitCause::Permitted),
        (&[Intent::PermitAbort], Signal(11), ExitCause::Unexplained),
        (&[PermitExit, Intent::PermitAbort, Stop], Code(1), ExitCause::Stop),
        // `PermitExit` covers only an error code: no success, panic or signal.
        (&[PermitExit], Code(0), ExitCause::Unexplained),
        (&[PermitExit], Code(101), ExitCause::Unexplained),
        (&[PermitExit], Signal(6), ExitCause::Unexplained),
        // A node that may exit may also hang during its start.
        (&[PermitExit, KillUnready], Signal(9), ExitCause::Permitted),
        (&[PermitExit, KillUnready], Signal(6), ExitCause::Unexplained),
        // With two intents, the status tells which one applies.
        (&[PermitExit, Kill], Signal(9), ExitCause::Fault),
        (&[PermitExit, Kill], Code(255), ExitCause::Permitted),
    ];

    for (intents, status, wanted) in cases {
        let mut process_log = process_log();
        for intent in intents {
            assert_eq!(process_log.record_intent(NODE, *intent), Some(42));
        }
        assert!(process_log.exited(exit(status)));
        assert_eq!(process_log.exits()[0].cause, wanted, "{intents:?} {status}");
        assert_eq!(process_log.exits()[0].at, Nanos(7));
    }
}

#[test]
fn a_node_that_may_stop_must_not_panic() {
    let log = tempfile::NamedTempFile::new().unwrap();
    for intent in [Intent::Leave, Intent::Shutdown, Intent::Stop] {
        for (code, text) in [(1, "bye"), (2, GO_PANIC), (0, GO_PANIC), (134, ""), (139, "")] {
            let mut process_log = process_log();
            process_log.outputs.insert(NODE, (log.path().to_owned(), 0));
            std::fs::write(log.path(), text).unwrap();
            process_log.record_intent(NODE, intent);
            process_log.exited(exit(ExitStatus::Code(code)));
            let is_crash = process_log.exits()[0].cause == ExitCause::Unexplained;
            assert_eq!(is_crash, code > 1, "{intent:?} {code}");
        }
    }
}

#[test]
fn a_panic_is_a_crash_at_every_step_of_a_removal() {
    let log = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(log.path(), GO_PANIC).unwrap();
    for intents in [&[][..], &[Intent::Remove], &[Intent::Remove, Intent::Leave]] {
        let mut process_log = process_log();
        process_log.outputs.insert(NODE, (log.path().to_owned(), 0));
        for intent in intents {
            process_log.record_intent(NODE, *intent);
        }
        process_log.exited(exit(ExitStatus::Code(2)));
        assert_eq!(process_log.exits()[0].cause, ExitCause::Unexplained, "{intents:?}");
    }
}

#[test]
fn a_node_on_damaged_files_may_refuse_until_they_are_mended() {
    let mut process_log = process_log();
    let status = ExitStatus::Code(255);
    for (pid, damaged, wanted) in
        [(43, true, ExitCause::Permitted), (44, false, ExitCause::Unexplained)]
    {
        process_log.set_damaged(NODE, damaged);
        process_log.spawned(NODE, pid);
        assert!(process_log.exited(ProcessExit { pid, ..exit(status) }));
        assert_eq!(process_log.exits().last().unwrap().cause, wanted);
    }
}

#[test]
fn a_listener_hears_of_every_change_once_and_at_once() {
    let mut process_log = process_log();
    assert!(process_log.exited(exit(ExitStatus::Code(1))));
    let (heard, hearing) = std::sync::mpsc::channel();
    process_log.set_listener(Box::new(move |event| heard.send(event.clone()).expect("it listens")));
    process_log.spawned(NODE, 43);
    assert!(process_log.exited(ProcessExit { pid: 43, ..exit(ExitStatus::Code(2)) }));
    assert_eq!(hearing.try_iter().collect::<Vec<_>>(), process_log.node_events(0));
}

#[test]
fn an_intent_does_not_outlive_its_process() {
    let mut process_log = process_log();
    process_log.record_intent(NODE, Intent::Kill);
    assert!(process_log.exited(exit(ExitStatus::Signal(9))));
    process_log.spawned(NODE, 43);
    assert!(process_log.exited(ProcessExit { pid: 43, ..exit(ExitStatus::Signal(9)) }));
    assert_eq!(
        process_log.exits()[1].cause,
        ExitCause::Unexplained,
        "the kill was meant for the earlier process"
    );
}

#[test]
fn only_the_intent_that_came_to_nothing_is_forgotten() {
    for (forgotten, wanted) in
        [(Intent::Kill, ExitCause::Unexplained), (Intent::Stop, ExitCause::Fault)]
    {
        let mut process_log = process_log();
        process_log.record_intent(NODE, Intent::Kill);
        process_log.forget_intent(NODE, forgotten);
        assert!(process_log.exited(exit(ExitStatus::Signal(9))));
        assert_eq!(process_log.exits()[0].cause, wanted);
    }
}

#[test]
fn a_removal_that_nobody_was_asked_for_excuses_nothing_and_an_earlier_one_does() {
    for (earlier, wanted) in [(false, ExitCause::Unexplained), (true, ExitCause::Fault)] {
        let mut process_log = process_log();
        if earlier {
            process_log.record_intent(NODE, Intent::Remove);
        }
        process_log.record_intent(NODE, Intent::Remove);
        process_log.forget_intent(NODE, Intent::Remove);
        assert!(process_log.exited(exit(ExitStatus::Code(255))));
        assert_eq!(process_log.exits()[0].cause, wanted);
    }
}

#[test]
fn an_exit_shows_what_the_process_itself_printed() {
    let folder = tempfile::tempdir().unwrap();
    let log = folder.path().join("log");
    std::fs::write(&log, "panic: in an earlier process\n").unwrap();
    let mut process_log = ProcessLog::new("[7]".to_owned(), Arc::new(|| Nanos(7)));
    process_log.starting(NODE, &log);
    std::fs::write(&log, "panic: in an earlier process\nno space\n[7] of the harness\n").unwrap();
    process_log.spawned(NODE, 42);
    assert!(process_log.exited(exit(ExitStatus::Code(1))));
    assert_eq!(process_log.exits()[0].log, ["no space"]);
}

#[test]
fn an_exit_may_be_heard_of_before_the_start() {
    let mut process_log = process_log();
    assert!(process_log.exited(exit(ExitStatus::Code(1))));
    let early = ProcessExit { pid: 50, ..exit(ExitStatus::Code(3)) };
    assert!(!process_log.exited(early), "the process is not registered yet");
    process_log.spawned(NODE, 50);
    assert_eq!(process_log.pid(NODE), None, "the process had ended before it was registered");
    assert_eq!(process_log.exits()[1].status, ExitStatus::Code(3));
}

#[test]
fn a_node_is_live_while_it_serves_and_is_not_paused() {
    let mut process_log = process_log();
    assert!(process_log.live().is_empty(), "the node is not ready yet");

    let address = "127.0.0.1:1".parse().expect("an address");
    let addresses = NodeAddresses { peer: address, client: address };
    assert!(!process_log.ready(NODE, 41, addresses), "a process that is not there any more");
    assert!(process_log.ready(NODE, 42, addresses));
    assert_eq!(process_log.live(), [NODE]);

    process_log.paused(NODE, true);
    assert!(process_log.live().is_empty());

    process_log.paused(NODE, false);
    assert!(process_log.exited(exit(ExitStatus::Code(0))));
    assert!(process_log.live().is_empty());
    assert_eq!(process_log.node_events(1).len(), 1);
}

#[test]
fn only_a_listed_exit_without_a_panic_asks_for_a_restart() {
    let log = tempfile::NamedTempFile::new().unwrap();
    for (code, text, cause) in [
        (3, "stepping down", ExitCause::Permitted),
        // This code is not listed.
        (4, "stepping down", ExitCause::Unexplained),
        // A listed code does not excuse a panic.
        (3, GO_PANIC, ExitCause::Unexplained),
        // Without a panic in the log, 101 is a code like any other.
        (101, "stepping down", ExitCause::Permitted),
        (101, "thread 'main' panicked at a.rs:1:1:", ExitCause::Unexplained),
        // This code stands for SIGSEGV.
        (139, "", ExitCause::Unexplained),
    ] {
        let mut process_log = process_log();
        process_log.restart_on(NODE, &[3, 101, 139]);
        process_log.outputs.insert(NODE, (log.path().to_owned(), 0));
        std::fs::write(log.path(), text).unwrap();
        process_log.exited(exit(ExitStatus::Code(code)));
        assert_eq!(process_log.exits()[0].cause, cause, "{code} {text}");
        assert_eq!(process_log.awaits_restart(NODE), cause == ExitCause::Permitted);
    }
}

/// Returns the record of a process that logs `early`, is ready for a second, logs `late` and aborts in an orderly stop.
fn aborted(early: &str, late: &str) -> ProcessLog {
    let mut log = tempfile::NamedTempFile::new().unwrap();
    let mut process_log = process_log();
    process_log.starting(NODE, log.path());
    writeln!(log, "{early}").unwrap();
    let address = "127.0.0.1:1".parse().unwrap();
    process_log.ready(NODE, 42, NodeAddresses { peer: address, client: address });
    process_log.clock = Arc::new(|| Nanos(1_000_000_000));
    writeln!(log, "{late}").unwrap();
    process_log.record_intent(NODE, Intent::Shutdown);
    process_log.exited(exit(ExitStatus::Signal(libc::SIGABRT)));
    process_log
}

#[test]
fn an_error_that_the_start_has_survived_does_not_explain_an_exit() {
    assert_eq!(aborted("ERROR torn tail", "no term").exits()[0].log, ["no term"]);
    assert_eq!(aborted("WARNING: DATA RACE", "no term").exits()[0].log[0], "WARNING: DATA RACE");
}

#[test]
fn the_abort_of_a_leak_check_that_cannot_work_is_no_crash() {
    let closing = "closing\n".repeat(records::logs::crash::CRASH_LINES);
    let late = format!("ERROR no peer\n{closing}==7==LeakSanitizer has encountered a fatal error.");
    let process_log = aborted("", &late);
    assert_eq!(process_log.last_cause(NODE), Some(ExitCause::Fault));
    assert!(process_log.unchecked_for_leaks.contains(&NODE));
}
