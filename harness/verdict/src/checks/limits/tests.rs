//! Tests which results each limit makes unknown.

use super::*;
use crate::Verdict;
use crate::evidence::FurtherRecords;
use crate::failures::Finding;
use history::{Header, History, Order};
use records::limits::LimitNote;

fn at(seconds: u64) -> Nanos {
    Nanos(seconds * 1_000_000_000)
}

fn history() -> History {
    History::from_events(Header::new("kv"), Vec::new(), Order::Time).unwrap()
}

/// Returns a note that `node` touched the limit at this second.
fn note(limit: Limit, node: u16, seconds: u64) -> LimitNote {
    LimitNote { time: at(seconds), node: Some(NodeId(node)), limit, detail: String::new() }
}

/// Returns an exit of n1 at 5 s.
/// `text` is the only line of its log. If `text` names a signal, that signal has also ended the node.
fn exit(cause: ExitCause, text: &str) -> Observation {
    let log = vec![text.to_owned()];
    let signal = text.parse::<nix::sys::signal::Signal>();
    let status =
        signal.map_or(RecordedStatus::Code(1), |signal| RecordedStatus::Signal(signal as i32));
    let what = Observed::Exit { node: NodeId(1), status, cause, asks_restart: false, log };
    Observation { time: at(5), what }
}

/// Returns a fault of n1 that takes effect at 6 s.
fn fault(class: &str) -> Injection {
    Injection {
        fault: class.to_owned(),
        nodes: vec![NodeId(1)],
        start: at(6),
        ..Injection::default()
    }
}

/// Returns whether a crash and a wrong answer are excused.
fn excused(evidence: &RunEvidence<'_>) -> [bool; 2] {
    let checks = ["crashes", "linearizable"].map(|name| Check::new(name, Verdict::Invalid, ""));
    checks.map(|check| qualify(check, evidence).verdict() == Verdict::Unknown)
}

#[test]
fn a_limit_excuses_only_later_failures_that_it_can_cause() {
    let history = history();
    let disk = |limitation, node, seconds| Some(note(Limit::Disk(limitation), node, seconds));
    let of_run = |limit| Some(LimitNote::of_run(limit, ""));
    // n1 exits at 5 s. The flags say whether its crash, and whether wrong data, are excused.
    for (note, line, expected) in [
        // A full disk can cause anything, on any node.
        (disk(Limitation::NoSpace, 2, 4), "", [true, true]),
        // So can a kill for lack of memory, but only afterwards.
        (Some(note(Limit::OutOfMemory, 1, 4)), "SIGKILL", [true, true]),
        (None, "SIGKILL", [false, false]),
        // An unsupported call explains only a later crash of the same node.
        (disk(Limitation::Ioctl, 1, 4), "", [true, false]),
        (disk(Limitation::Ioctl, 1, 9), "", [false, false]),
        (disk(Limitation::Ioctl, 2, 4), "", [false, false]),
        // This limit excuses a crash only if the log names its error.
        (disk(Limitation::UnknownRange, 1, 4), "", [false, false]),
        (disk(Limitation::UnknownRange, 1, 4), "Operation not supported", [true, false]),
        (None, "Operation not supported", [false, false]),
        (None, "Invalid cross-device link", [true, false]),
        (of_run(Limit::MissingFile), "", [true, false]),
        // Emulation explains an illegal instruction, and no other signal.
        (of_run(Limit::Emulated), "SIGILL", [true, true]),
        (of_run(Limit::Emulated), "SIGSEGV", [false, false]),
        (None, "SIGILL", [false, false]),
        // Behind a silent wrapper, only the kernel tells of the instruction.
        (of_run(Limit::IllegalInstruction), "", [true, true]),
        // A slow audit is no excuse for anything.
        (of_run(Limit::SlowAudit), "", [false, false]),
    ] {
        let observations = &[exit(ExitCause::Unexplained, line)];
        let facts = Facts { observations, ..Facts::of(&history) };
        let limits = note.as_slice().to_vec();
        let has_simulated_disks = note.is_some();
        let further = &FurtherRecords { limits, has_simulated_disks, ..Default::default() };
        let evidence = RunEvidence { further, ..RunEvidence::of(facts) };
        assert_eq!(excused(&evidence), expected, "{note:?} {line}");
    }
}

#[test]
fn a_limit_withdraws_a_pass_if_it_has_weakened_a_fault() {
    let history = history();
    let range = Limit::Disk(Limitation::UnknownRange);
    for (note, class, verdict, durability) in [
        // The limit must concern the fault's class and node, and must not come after the fault.
        (note(range, 1, 4), "power-loss", Verdict::Unknown, "crash"),
        (note(range, 1, 9), "power-loss", Verdict::Valid, "power-loss"),
        (note(range, 2, 4), "power-loss", Verdict::Valid, "power-loss"),
        (note(range, 1, 4), "disk-slow", Verdict::Valid, "power-loss"),
        (note(Limit::OutsideData, 1, 6), "power-loss", Verdict::Unknown, "crash"),
        // Traffic through a Unix socket bypasses a partition, but not a kill.
        (note(Limit::UnixSocket, 1, 0), "partition", Verdict::Unknown, "power-loss"),
        (note(Limit::UnixSocket, 1, 0), "kill", Verdict::Valid, "power-loss"),
    ] {
        let facts = Facts { injections: &[fault(class)], ..Facts::of(&history) };
        let further = &FurtherRecords { limits: vec![note.clone()], ..Default::default() };
        let mut pass = Check::new("coverage", Verdict::Valid, "");
        pass.details.durability = Some(Durability::PowerLoss);
        let check = qualify(pass, &RunEvidence { further, ..RunEvidence::of(facts) });
        assert_eq!(check.verdict(), verdict, "{note:?} {class}");
        assert_eq!(serde_json::json!(check)["durability"], durability, "{note:?} {class}");
    }
}

#[test]
fn only_an_error_from_missing_files_excuses_a_crash() {
    let history = history();
    for reason in [Some(Reason::MissingFiles), None] {
        let mut error = Check::of(CheckName::Run, Verdict::Error, "");
        error.set_reason(reason);
        let further = &FurtherRecords { run_errors: vec![error], ..Default::default() };
        let evidence = RunEvidence { further, ..RunEvidence::of(Facts::of(&history)) };
        assert_eq!(
            excused(&evidence),
            [reason.is_some(), false],
            "only the crash can be excused, and never the wrong answer"
        );
    }
}

#[test]
fn a_timer_that_could_not_follow_a_drift_accuses_no_node() {
    let history = history();
    let observations = &[exit(ExitCause::Unexplained, "")];
    // Only a drift of the crashed node, which began before the crash, excuses it.
    for (node, began, expected) in [(1, 4, true), (1, 6, false), (2, 4, false)] {
        let fixed_timers = vec![NodeId(node)];
        let injections = &[Injection { fixed_timers, began: at(began), ..fault("clock") }];
        let facts = Facts { injections, observations, ..Facts::of(&history) };
        assert_eq!(excused(&RunEvidence::of(facts)), [expected, false], "n{node} at {began}");
    }
}

#[test]
fn only_a_durable_cluster_must_survive_the_kill_in_an_upgrade() {
    let history = history();
    let injections = &[fault("upgrade")];

    // `expected` says whether n1's exit excuses later failures. SIGTERM is an orderly stop, which needs no excuse.
    // A budget of 3 lets all three nodes crash, so that system must survive the kill anyway.
    for (status, budget, expected) in
        [("SIGKILL", 1, true), ("SIGTERM", 1, false), ("SIGKILL", 3, false)]
    {
        let observations = &[exit(ExitCause::Fault, status)];
        let facts = Facts { nodes: 3, injections, observations, ..Facts::of(&history) };
        assert_eq!(killed_in_upgrade(&facts, budget).is_some(), expected, "{status} {budget}");
    }
}

#[test]
fn a_mention_of_an_illegal_instruction_is_no_report() {
    for (line, expected) in [
        // A shell, Go, the JVM and Python report the signal.
        ("Illegal instruction", true),
        ("start.sh: line 3:  71 Illegal instruction  ./server", true),
        ("SIGILL: illegal instruction", true),
        ("#  SIGILL (0x4) at pc=0x7f01", true),
        ("Command 'server' died with <Signals.SIGILL: 4>.", true),
        // These lines only mention it, or are about another signal.
        ("installed handlers for SIGSEGV, SIGILL and SIGBUS", false),
        ("handling SIGILL (Illegal instruction)", false),
        ("killed by SIGTERM", false),
    ] {
        assert_eq!(reports_illegal_instruction(line), expected, "{line}");
    }
}

#[test]
fn a_removed_wal_segment_is_found_in_the_logs() {
    let history = history();
    let root = tempfile::tempdir().unwrap();
    let folder = records::RunFolder::at(root.path());
    std::fs::create_dir_all(folder.node(NodeId(2))).unwrap();
    let evidence = RunEvidence { folder: Some(&folder), ..RunEvidence::of(Facts::of(&history)) };
    let check = Check::of(CheckName::Recovery, Verdict::Invalid, "");

    for (line, expected) in [
        ("ERROR:  requested WAL segment 0001 has already been removed\n", true),
        ("LOG:  invalid contrecord length 7\n", false),
    ] {
        std::fs::write(folder.node_log(NodeId(2)), line).unwrap();
        assert_eq!(logged_wal_removal(&evidence, &check).is_some(), expected, "{line}");
        assert!(removed_wal(&evidence, &check).is_none(), "the system is not built in");
    }
}

#[test]
fn a_leak_check_that_fails_under_a_clock_fault_hides_the_exit_status() {
    let history = history();
    let line = "==7==LeakSanitizer has encountered a fatal error.";
    let observations = &[exit(ExitCause::Unexplained, line)];
    // Only a clock fault keeps LeakSanitizer from working.
    for (class, is_excused) in [("clock", true), ("pause", false)] {
        let facts = Facts { observations, injections: &[fault(class)], ..Facts::of(&history) };
        assert_eq!(
            excused(&RunEvidence::of(facts)),
            [is_excused, false],
            "only the crash can be excused, and never the wrong answer"
        );
    }
}

#[test]
fn the_doubt_that_replaces_findings_tells_them_apart() {
    // Returns the id of the doubt that replaces one finding for each line.
    let id = |lines: &[&str]| {
        let mut check = Check::passed(CheckName::Crashes, "");
        check.set_findings(lines.iter().map(|line| Finding::of_output(&[(*line).to_owned()])));
        check.withdraw(Doubt::suspicious("the disk was full", ""));
        check.doubts.remove(0).id
    };

    // The id depends on which findings there were, and not on how often each occurred.
    assert_eq!(id(&["no space"]), id(&["no space", "no space"]));
    assert_ne!(id(&["no space"]), id(&["no space", "bad index"]));
}

#[test]
fn a_kill_for_lack_of_memory_is_no_crash_even_after_one() {
    let history = history();
    // n1 crashes at 5 s. At 9 s, it is killed for lack of memory.
    let killed = Observation { time: at(9), ..exit(ExitCause::Unexplained, "SIGKILL") };
    let observations = &[exit(ExitCause::Unexplained, "bad index"), killed];
    let facts = Facts { observations, ..Facts::of(&history) };
    let further =
        &FurtherRecords { limits: vec![note(Limit::OutOfMemory, 1, 9)], ..Default::default() };

    let mut check = crate::checks::crashes::crashes(&facts);
    doubt_kills(&mut check, &RunEvidence { further, ..RunEvidence::of(facts) });
    assert_eq!(Vec::from_iter(check.findings.iter().map(|finding| finding.time)), [Some(at(5))]);
    assert_eq!(check.doubts.last().unwrap().remedy, MORE_MEMORY);
}

#[test]
fn a_kill_by_the_machine_is_a_doubt_although_the_node_went_on() {
    let history = history();
    for (limit, verdict) in [
        (Limit::OutOfMemory, Verdict::Unknown),
        (Limit::IllegalInstruction, Verdict::Unknown),
        // This note only says where the run took place.
        (Limit::Emulated, Verdict::Valid),
    ] {
        let further = &FurtherRecords { limits: vec![note(limit, 1, 4)], ..Default::default() };
        let mut check = Check::passed(CheckName::Crashes, "");
        doubt_kills(&mut check, &RunEvidence { further, ..RunEvidence::of(Facts::of(&history)) });
        assert_eq!(check.verdict(), verdict, "{limit:?}");
    }
}
