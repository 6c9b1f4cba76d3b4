//! Tests `harness check` on run folders, such as those of a killed harness.

use crate::check::{history, read_after_two_writes};
use crate::command::{Left, Place};
use plans::{Plan, Request};
use records::values::exit::Failure;
use records::values::seed::Seed;
use verdict::VerdictDocument;
use verdict::judging::error_document;

pub(crate) const RUN: &str = "results/20261120-152419-register-7";

#[derive(clap::Parser)]
struct Words {
    #[command(flatten)]
    run: Request,
}

fn plan(faults: &str) -> String {
    use clap::Parser;
    let words = ["run", "--workload", "register", "--faults", faults, "--nodes", "3"];
    let args = Words::try_parse_from(words).unwrap().run;
    serde_json::to_string_pretty(&Plan::resolve(&args, Seed(7)).unwrap()).unwrap()
}

/// Returns the run folder that a harness leaves behind when killed during the work phase.
pub(crate) fn killed(history: &str) -> Place {
    let place = Place::new();
    let provisional = VerdictDocument::provisional("20261120-152419-register-7");
    let file = |name: &str, content: &str| place.file(&format!("{RUN}/{name}"), content);
    file("plan.json", &plan("kill"));
    file("verdict.json", &serde_json::to_string(&provisional).unwrap());
    file("history.jsonl", history);
    file(
        "cluster.jsonl",
        "{\"cluster\":1}\n{\"time\":1,\"type\":\"ready\",\"node\":\"n1\"}\n{\"ti",
    );
    file("faults.jsonl", "{\"faults\":1}\n");
    place
}

fn verdicts(left: &Left) -> Vec<(String, String)> {
    let document: serde_json::Value = serde_json::from_str(&left.stdout).unwrap();
    let text = |value: &serde_json::Value| value.as_str().unwrap().to_owned();
    let checks = document["checks"].as_array().unwrap();
    checks.iter().map(|check| (text(&check["name"]), text(&check["verdict"]))).collect()
}

#[test]
fn what_a_killed_harness_recorded_is_judged() {
    let place = killed(&read_after_two_writes("7"));
    let left = place.harness(&format!("check {RUN} --json"));
    assert_eq!(left.code, 2, "no kill was injected: {left:?}");

    let expected = [
        ("linearizable", "valid"),
        ("crashes", "valid"),
        ("recovery", "valid"),
        ("coverage", "unknown"),
        // The run never got to some of its functions.
        ("power", "unknown"),
    ];
    let expected = expected.map(|(name, verdict)| (name.to_owned(), verdict.to_owned()));
    assert_eq!(verdicts(&left), expected);

    let stored: VerdictDocument =
        serde_json::from_str(&place.read(&format!("{RUN}/verdict.json"))).unwrap();
    assert!(!stored.provisional, "the verdict took the place of the provisional one");
}

#[test]
fn a_violation_in_a_killed_run_gets_its_counterexample() {
    let place = killed(&read_after_two_writes("3"));
    let left = place.harness("check 20261120-152419-register-7 --verbose");
    assert_eq!(left.code, 1, "a run is found by its name alone: {left:?}");
    let again = place.harness(&format!("check {RUN}/counterexample.jsonl"));
    assert_eq!(again.code, 1, "{again:?}");
    assert!(left.stdout.contains("Recheck harness check"), "{}", left.stdout);
}

/// Returns a history of many adds, each followed by a read by another client, and finally a stale
/// read.
fn stale_counter() -> String {
    let mut lines = vec!["{\"history\":1,\"workload\":\"counter\",\"initial\":null}".to_owned()];
    let mut call = |process: u64, f: &str, input: &str, answer: u64| {
        for (kind, value) in [("invoke", input), ("ok", &*answer.to_string())] {
            let index = lines.len() - 1;
            lines.push(format!(
                "{{\"index\":{index},\"time\":{},\"process\":{process},\"type\":\"{kind}\",\
                 \"f\":\"{f}\",\"value\":{value}}}",
                1_000 * index
            ));
        }
    };
    for sum in 1..=30 {
        call(0, "add", "1", 1);
        call(1, "read", "null", sum);
    }
    // The counter has reached 30.
    call(2, "read", "null", 12);
    lines.join("\n") + "\n"
}

/// The counterexample file contains the state after the operations that it leaves out.
#[test]
fn a_counterexample_that_begins_later_tells_the_same_story() {
    let place = killed(&stale_counter());
    let violation = |path: &str| {
        let left = place.harness(&format!("check {path} --json"));
        assert_eq!(left.code, 1, "{left:?}");
        let document: VerdictDocument = serde_json::from_str(&left.stdout).unwrap();
        let mut violation = document.violations().next().expect("it is invalid").clone();
        // Only the run folder records the faults; the counterexample file does not.
        violation.explanation.as_mut().unwrap().circumstances.clear();
        violation
    };

    let whole = violation(RUN);
    let again = violation(&format!("{RUN}/counterexample.jsonl"));

    assert_eq!(whole.operations.len(), 2, "the proof needs only the two reads");
    assert_eq!(whole.sentences, ["30 (read by c1), plus nothing, cannot be 12."]);
    assert_eq!(again, whole);
}

#[test]
fn the_verdict_of_a_finished_run_stays() {
    let place = killed(&read_after_two_writes("3"));
    // The first check replaces the provisional verdict, which finishes the run.
    assert_eq!(place.harness(&format!("check {RUN}")).code, 1);
    let before = place.read(&format!("{RUN}/verdict.json"));

    // A later check with other flags must not rewrite it.
    assert_eq!(place.harness(&format!("check {RUN} --initial 9 --workload kv")).code, 1);
    assert_eq!(place.read(&format!("{RUN}/verdict.json")), before);
}

/// A run warns about a starved machine after it has written its verdict.
#[test]
fn observations_after_the_check_do_not_change_a_second_verdict() {
    let place = killed(&read_after_two_writes("7"));
    let checks = |lines: [&str; 2]| {
        let lines = lines.map(|line| format!("{{\"time\":9,{line}}}\n")).concat();
        place.file(&format!("{RUN}/cluster.jsonl"), format!("{{\"cluster\":1}}\n{lines}"));
        place.harness(&format!("check {RUN} --json")).stdout
    };
    let check = r#""type":"phase","phase":"check""#;
    let note = r#""type":"note","text":"this machine was starved""#;
    assert!(checks([note, check]).contains("this machine was starved"));
    assert!(!checks([check, note]).contains("this machine was starved"));
}

/// Returns a run folder whose verdict says that something other than the system failed.
fn failed(history: &str) -> Place {
    let place = killed(history);
    let failure = Failure::environment("no message from the supervisor");
    let document = error_document("20261120-152419-register-7", &failure);
    place.file(&format!("{RUN}/verdict.json"), serde_json::to_string(&document).unwrap());
    place
}

#[test]
fn a_violation_in_a_failed_run_gets_its_counterexample() {
    let place = failed(&read_after_two_writes("3"));
    // The second check reads the verdict that the first one has left.
    for _ in 0..2 {
        let left = place.harness(&format!("check {RUN} --json"));
        assert_eq!(left.code, 1, "{left:?}");
        let run = ("run".to_owned(), "error".to_owned());
        assert_eq!(verdicts(&left).last(), Some(&run), "it still says that the run failed");
    }
    assert_eq!(place.harness(&format!("check {RUN}/counterexample.jsonl")).code, 1);
}

#[test]
fn a_failed_run_does_not_become_valid() {
    let place = failed(&read_after_two_writes("7"));
    // The history is valid, but the run stays an error (255), also when it is checked a second time.
    for _ in 0..2 {
        let left = place.harness(&format!("check {RUN}"));
        assert_eq!(left.code, 255, "{left:?}");
        assert!(left.stdout.contains("no message from the supervisor"), "{}", left.stdout);
    }
}

#[test]
fn a_harness_killed_before_the_first_operation() {
    let place = killed("");
    std::fs::remove_file(place.directory.path().join(RUN).join("faults.jsonl")).unwrap();
    let left = place.harness(&format!("check {RUN}"));
    // Missing files make the verdict unknown (2), and are no error.
    assert_eq!(left.code, 2, "{left:?}");

    std::fs::remove_file(place.directory.path().join(RUN).join("history.jsonl")).unwrap();
    assert_eq!(place.harness(&format!("check {RUN}")).code, 2);
    assert!(place.harness("list runs").stdout.contains("20261120-152419-register-7"));
}

#[test]
fn a_plan_of_another_version_is_refused() {
    let place = killed("");
    place.file(&format!("{RUN}/plan.json"), "{\"plan\":9}");
    let left = place.harness(&format!("check {RUN}"));
    assert_eq!(left.code, 254, "{left:?}");
    assert!(left.stderr.contains("its format version is 9, known are 1 to 4"), "{left:?}");
}

/// A counterexample must stay invalid when checked without the flags that found it.
#[test]
fn a_counterexample_needs_no_flags() {
    let null_first = history(&[(0, "read", "null", "ok", "null", 0, 10)]);
    let failed = history(&[
        (0, "write", "3", "ok", "3", 0, 10),
        (1, "cas", "[3,4]", "fail", "[3,4]", 20, 30),
        (2, "read", "null", "ok", "3", 40, 50),
    ])
    .replace(",\"error\":\"mismatch\"", "");

    // Each history is valid alone. With its flag, the read of null misses the 9, or the refusal contradicts the 3.
    for (text, flag) in [(null_first, "--initial 9"), (failed, "--cas-fail-observes")] {
        let place = killed(&text);
        assert_eq!(place.harness(&format!("check {RUN}/history.jsonl")).code, 0, "{flag}");
        let left = place.harness(&format!("check {RUN} {flag}"));
        assert_eq!(left.code, 1, "{flag}: {left:?}");
        let again = place.harness(&format!("check {RUN}/counterexample.jsonl"));
        assert_eq!(again.code, 1, "{flag}: {again:?}");
    }
}

#[test]
fn the_proof_of_an_earlier_verdict_does_not_stay() {
    let place = failed(&read_after_two_writes("7"));
    place.file(&format!("{RUN}/counterexample.jsonl"), read_after_two_writes("3"));
    let left = place.harness(&format!("check {RUN} --verbose"));
    assert_eq!(left.code, 255, "{left:?}");
    assert!(!left.stdout.contains("Recheck"), "{}", left.stdout);
    assert!(!place.directory.path().join(RUN).join("counterexample.jsonl").exists());
}

#[test]
fn of_a_file_nothing_is_written() {
    let place = Place::new();
    place.file("h.jsonl", read_after_two_writes("3"));
    let left = place.harness("check h.jsonl --verbose");
    assert_eq!(left.code, 1, "{left:?}");
    assert!(!left.stdout.contains("Recheck") && !left.stdout.contains("Replay"), "{left:?}");
    // The history is still the only file.
    assert_eq!(std::fs::read_dir(place.directory.path()).unwrap().count(), 1);
}

/// A run with an old plan can still be judged, but not replayed, because the old plan leaves some
/// settings unspecified.
#[test]
fn a_run_with_a_plan_of_another_version_is_judged_and_not_played() {
    let place = killed(&read_after_two_writes("7"));
    let mut old: serde_json::Value = serde_json::from_str(&plan("kill")).unwrap();
    old["plan"] = 1.into();
    // In version 1, the budget was a number of nodes.
    old["fault_budget"] = 1.into();
    place.file(&format!("{RUN}/plan.json"), old.to_string());

    // The verdict is unknown only because the run has tested too little.
    let left = place.harness(&format!("check {RUN} --json"));
    assert_eq!(left.code, 2, "{left:?}");
    assert_eq!(verdicts(&left)[0], ("linearizable".to_owned(), "valid".to_owned()));

    let left = place.harness(&format!("run --replay {RUN}"));
    assert_eq!(left.code, 254, "{left:?}");
    let said = "its format version is 1, and this version of harness plays versions 2 to 4";
    assert!(left.stderr.contains(said) && left.stderr.contains("harness check RUN"), "{left:?}");
}
