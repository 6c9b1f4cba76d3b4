//! One failure of each kind, made of a few observations and lines. Times are in seconds.

use super::{Sources, attach};
use crate::assert_snapshot;
use crate::terminal::style::Style;
use crate::terminal::summary;
use history::{Header, History, Nanos, Order};
use records::{Observation, RunFolder};
use serde_json::{Value, from_value, json};
use verdict::checks::crashes::crashes;
use verdict::checks::replicas::replicas;
use verdict::evidence::facts::Facts;
use verdict::samples::write_log;
use verdict::{Check, Verdict, VerdictDocument, explanation};

/// Returns the failure as the terminal shows it.
fn screen(judge: fn(&Facts<'_>) -> Check, seen: &[(u64, Value)], log: &[(u64, &str)]) -> String {
    summary::first_failure(&judged(judge, seen, log), &Default::default(), &Style::default())
}

/// Returns the verdict of one check, with its exhibits. `log` is that of n2.
fn judged(
    judge: fn(&Facts<'_>) -> Check,
    seen: &[(u64, Value)],
    log: &[(u64, &str)],
) -> VerdictDocument {
    let results = tempfile::tempdir().unwrap();
    let folder = &RunFolder::at(&results.path().join("run"));
    write_log(folder, "n2", log.iter().map(|(time, line)| (time * 1_000, line.to_string())));
    let ready = ["n1", "n2", "n3"].map(|node| (0, json!({"type": "ready", "node": node})));
    let observations = &Vec::from_iter(ready.iter().chain(seen).map(|(time, what)| Observation {
        time: Nanos(time * 1_000_000_000),
        what: from_value(what.clone()).unwrap(),
    }));
    let history = &History::from_events(Header::new("kv"), Vec::new(), Order::Time).unwrap();
    let check = judge(&Facts { observations, ..Facts::of(history) });
    let mut document = VerdictDocument::of("run", vec![check]);
    attach(&mut document, &Sources { folder, plan: None, history, receipts: &[], observations });
    document
}

/// Returns an exit of n2 with the code 1. `line` is the end of its log.
fn exit(cause: &str, line: &str) -> Value {
    json!({"type": "exit", "node": "n2", "status": {"code": 1}, "cause": cause, "log": [line]})
}

#[test]
fn a_crash_quotes_its_error_once_with_short_paths() {
    // The error has a path within the run's folder, a long path, and a code that would clear the screen.
    let error = "error: /old/run/nodes/n2/wal is torn (/a/b/c/d/e/f.c) \x1b[2J";
    // The first exit was injected, so only the second is a crash.
    let seen = [(1, exit("fault", "")), (3, exit("unexplained", error))];
    assert_snapshot("crash", &screen(crashes, &seen, &[(2, "opens"), (3, error), (4, error)]));
}

#[test]
fn the_report_of_a_sanitizer_breaks_a_promise_of_its_own() {
    let seen = [(3, exit("unexplained", "WARNING: DATA RACE"))];
    let screen = screen(crashes, &seen, &[]);
    assert!(screen.contains("a defect in n2: WARNING: DATA RACE\n"), "{screen}");

    let promise = explanation::promise(&judged(crashes, &seen, &[]).checks[0], None);
    assert!(promise.contains("no data race"), "{promise}");
}

#[test]
fn a_crash_shows_its_error_and_the_code_that_called_the_logger() {
    // The four innermost frames belong to the logger zap. The server's own code begins at `main.cut`.
    let logger = ["OnWrite", "Write", "log", "Panicf"];
    let frames =
        logger.iter().map(|method| format!("zap.{method}()\n\t/go/pkg/mod/zap@v1/zap.go:2\n"));
    let callers = "main.serve()\n\tmain.go:5\n".repeat(6);
    let frames = String::from_iter(frames);
    let log =
        format!("panic: gap\n\ngoroutine 1 [running]:\n{frames}main.cut()\n\tlog.go:12\n{callers}");
    let mut crash = exit("unexplained", "");
    crash["log"] = json!(Vec::from_iter(log.lines()));

    let screen = screen(crashes, &[(3, crash)], &[]);
    assert!(screen.contains("n2 ended by itself (exit code 1): panic: gap\n"), "{screen}");
    assert!(screen.contains("main.cut()") && !screen.contains("zap"), "{screen}");
}

#[test]
fn each_kind_of_crash_has_its_own_headline() {
    for (kind, cause, asks_restart, headline) in [
        ("exit", "unexplained", false, "n2 ended by itself (exit code 1)"),
        ("survived-panic", "", false, "an uncaught error ended a thread of n2"),
        ("exit", "not-ready", false, "n2 did not become ready"),
        ("exit", "not-ready", true, "n2 did not stay up"),
    ] {
        let mut crash = exit(cause, "");
        crash["type"] = json!(kind);
        crash["asks_restart"] = json!(asks_restart);
        let screen = screen(crashes, &[(3, crash)], &[]);
        assert!(screen.contains(headline), "{screen}");
    }
}

#[test]
fn a_stall_shows_progress_and_what_repeats_until_the_limit() {
    let judge = |_: &Facts<'_>| {
        let mut check = Check::new("recovery", Verdict::Invalid, "n2 did not catch up");
        check.set_moment(Nanos(2_000_000_000));
        check.details.limit_seconds = Some(4.0);
        check
    };

    // The stall lasts from 2 s to 6 s. Only n1 advances in it, and `try 4` comes too late to count.
    let status = |node, commit| json!({"type": "status", "node": node, "role": "follower", "term": 2, "commit": commit, "last": 0});
    let seen = [(1, status("n1", 7)), (1, status("n2", 7)), (4, status("n1", 9))];
    let log = [(1, "rewinds"), (3, "try 1"), (4, "try 2"), (5, "try 3"), (9, "try 4")];
    assert_snapshot("stall", &screen(judge, &seen, &log));
}

#[test]
fn a_stall_lists_the_errors_that_the_nodes_survived() {
    let judge = |_: &Facts<'_>| {
        let mut check = Check::new("recovery", Verdict::Invalid, "n2 did not catch up");
        check.set_moment(Nanos(2_000_000_000));
        check
    };
    let mut log = vec![(1, "Traceback (most recent call last):"), (1, "  File \"a.py\", line 1")];
    log.extend([(1, "db.Gap: 7"), (1, "FATAL no disk"), (2, "INFO no error")]);
    log.extend([(3, "ERROR cannot reach n1"), (4, "ERROR cannot reach n3")]);

    let screen = screen(judge, &[(1, exit("permitted", "FATAL no disk"))], &log);

    // `FATAL no disk` ended the process, so it was not survived. The exception comes first, and the two errors that
    // differ only in a number count as one.
    let expected = "survived\n    once n2: db.Gap: 7\n    2 times n2: ERROR cannot reach n1\n\n";
    assert!(screen.contains(expected), "{screen}");
}

#[test]
fn a_divergence_shows_keys_and_the_logs_since_all_nodes_agreed() {
    let equal = |index, nodes| json!({"type": "equal-replicas", "index": index, "nodes": nodes});
    let state = |node, digest, value| json!({"type": "replica", "node": node, "index": 9, "digests": {"data": digest}, "differing": {"k": value}});

    // All three nodes agree at 2 s, but only two at 7 s. So the logs run from 2 s to the difference at 9 s.
    let mut seen = vec![(2, equal(4, 3)), (7, equal(8, 2)), (9, state("n2", "b", None))];
    seen.extend(["n1", "n3"].map(|node| (9, state(node, "a", Some("1")))));
    let log = [(1, "starts"), (3, "restores 5"), (10, "stops")];
    assert_snapshot("divergence", &screen(|facts| replicas(facts).unwrap(), &seen, &log));
}
