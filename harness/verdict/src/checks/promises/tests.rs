//! Tests of the verdicts on statements, which are written here as they are in `assertions.jsonl`.

use super::checks;
use crate::checks::coverage::programs::coverage;
use crate::evidence::facts::{Facts, Injection};
use crate::{Check, Verdict};
use history::{Header, History, Nanos, Order};
use records::event::Phase;
use records::{Observation, Observed, Statement};
use serde_json::{Value, json};

const SECOND: u64 = 1_000_000_000;

/// Returns a statement that n2 makes at `second`. If `holds` is `None`, it only declares the assertion.
fn assertion(second: u64, kind: &str, id: &str, holds: Option<bool>) -> Value {
    json!({"time": second * SECOND, "source": "n2", "node": "n2", "event": "assertion", "id": id, "message": id,
        "kind": kind, "holds": holds, "details": "{\"x\":1}"})
}

/// Returns the record of a program that ran for one second, and ended at `second`.
fn program(second: u64, role: &str, ending: &str) -> Value {
    json!({"time": second * SECOND, "source": "load", "event": "program", "role": role,
        "began": (second - 1) * SECOND, "ending": ending, "why": "failed (exit status: 1): refused"})
}

/// Judges a run in which n2 was killed from 5 s to 7 s. The last check is `coverage`.
fn judged(lines: &[Value]) -> Vec<Check> {
    let statements: Vec<Statement> = serde_json::from_value(json!(lines)).unwrap();
    let kill = Injection {
        id: 1,
        fault: "kill".to_owned(),
        nodes: vec![history::NodeId(2)],
        // No check may read this text.
        detail: "n1".to_owned(),
        start: Nanos(5 * SECOND),
        end: Some(Nanos(7 * SECOND)),
        ..Injection::default()
    };
    let enters = |phase| Observation { time: Nanos(20 * SECOND), what: Observed::Phase { phase } };
    let history = History::from_events(Header::new("programs"), Vec::new(), Order::Time).unwrap();
    let facts = Facts {
        requested: &["kill".to_owned()],
        nodes: 3,
        recovery_claimed: false,
        injections: &[kill],
        observations: &[Phase::FinalReads, Phase::Stop].map(enters),
        ..Facts::of(&history)
    };
    checks(&statements, &facts)
        .into_iter()
        .chain([coverage(&statements, &facts, Vec::new(), false)])
        .collect()
}

#[test]
fn each_kind_of_assertion_has_its_verdict() {
    use Verdict::{Invalid, Unknown, Valid};
    // `None` declares an assertion without evaluating it.
    for (kind, evaluations, expected) in [
        ("always", &[None, Some(true)][..], Valid),
        ("always", &[Some(true), Some(false)], Invalid),
        // An `always` must be reached at least once.
        ("always", &[None], Unknown),
        // These two kinds need not be reached.
        ("always-or-unreachable", &[None], Valid),
        ("always-or-unreachable", &[Some(false)], Invalid),
        ("unreachable", &[None], Valid),
        ("unreachable", &[Some(false)], Invalid),
        // These two kinds must hold once. If they never do, the run has only tested too little.
        ("sometimes", &[Some(false), Some(true)], Valid),
        ("sometimes", &[Some(false)], Unknown),
        ("reachable", &[None], Unknown),
        ("reachable", &[None, Some(true)], Valid),
    ] {
        let lines: Vec<Value> =
            evaluations.iter().map(|holds| assertion(1, kind, "a", *holds)).collect();
        assert_eq!(judged(&lines)[0].verdict(), expected, "{kind} {evaluations:?}");
    }
}

#[test]
fn the_earliest_violation_is_explained_with_its_moment_and_details() {
    // `z` is the earlier one, although `a` sorts first.
    let lines =
        [assertion(8, "always", "z", Some(false)), assertion(9, "always", "a", Some(false))];
    let check = &judged(&lines)[0];
    assert_eq!(check.message, "always “z” was false, and 1 more");
    assert_eq!(check.moment(0), Some(Nanos(8 * SECOND)));

    let explanation = check.violations[0].explanation.as_ref().unwrap();
    assert_eq!(explanation.reasons, ["n2 reported this at 8.00 s.", "Details: {\"x\":1}"]);
    // The kill lasted from 5 s to 7 s, and the second violation is at 9 s.
    let second = check.violations[1].explanation.as_ref().unwrap().circumstances.concat();
    assert!(second.contains("n2 killed, from 4.000 s to 2.000 s before"), "{second}");
    assert_eq!(explanation.circumstances, [""; 0]);
    assert_eq!(
        check.failed_nodes(),
        [history::NodeId(2)],
        "the origin names the faults of this node"
    );
}

#[test]
fn a_line_that_was_not_understood_is_no_pass() {
    let gap = json!({"time": 1, "source": "n1", "event": "gap", "text": "it wrote `x`"});
    assert_eq!(
        judged(&[assertion(1, "always", "a", Some(true)), gap])[0].verdict(),
        Verdict::Unknown
    );
}

#[test]
fn only_a_check_that_fails_accuses_the_system() {
    use Verdict::{Invalid, Unknown, Valid};
    for (role, ending, expected) in [
        ("eventually", "failed", Invalid),
        ("finally", "failed", Invalid),
        // A check that did not finish proves nothing.
        ("eventually", "stopped", Unknown),
        ("eventually", "broken", Unknown),
        // A driver may fail because of a fault, and may be stopped at the end of the work.
        ("serial_driver", "failed", Unknown),
        ("serial_driver", "stopped", Valid),
    ] {
        assert_eq!(judged(&[program(6, role, ending)])[0].verdict(), expected, "{role} {ending}");
    }

    // A broken program is excused only while a fault has stopped its own node.
    for (node, second, expected) in [("n2", 6, Valid), ("n1", 6, Unknown), ("n2", 12, Unknown)] {
        let mut killed = program(second, "anytime", "broken");
        killed["node"] = json!(node);
        assert_eq!(judged(&[killed])[0].verdict(), expected, "{node} at {second} s");
    }
}

#[test]
fn programs_must_meet_a_fault_and_be_able_to_fail() {
    let covered = |lines: &[Value]| judged(lines).pop().unwrap();

    // The kill lasts from 5 s to 7 s. A program that ends at 6 s meets it, and one that ends at 2 s does not.
    let unjudged = covered(&[program(6, "serial_driver", "passed")]);
    assert_eq!(unjudged.doubts[0].id, "untested-work", "a driver alone judges no answer");
    assert_eq!(
        covered(&[program(2, "serial_driver", "passed")]).message,
        "no program ran during a fault"
    );

    // A false `sometimes` is no violation, so only the `always` could have made the run fail.
    let endless = program(6, "serial_driver", "stopped");
    let idle = covered(&[endless.clone(), assertion(1, "sometimes", "a", Some(true))]);
    assert!(idle.message.ends_with("no answer was judged"), "{idle:?}");
    assert_eq!(
        covered(&[endless, assertion(1, "always", "a", Some(true))]).verdict(),
        Verdict::Valid
    );
}
