//! Summarizes series of synthetic runs.

use super::*;
use crate::campaigns::nights::series::{counts, plan, screen, summary};
use report::terminal::style::Style;
use serde_json::json;
use verdict::failures::Finding;

/// Returns a run in the folder `name` with wrong answers of these kinds, after a kill.
fn document(name: &str, kinds: &[&str]) -> VerdictDocument {
    let verdict = if kinds.is_empty() { Verdict::Valid } else { Verdict::Invalid };
    let mut check = Check::new("linearizable", verdict, "");
    check.set_findings(kinds.iter().map(|&kind| Finding {
        headline: format!("{kind} in {name}"),
        faults_before: ["kill".to_owned()].into(),
        ..Finding::of_answer_kind(kind.to_owned().into())
    }));
    VerdictDocument::of(name, vec![check, Check::new("coverage", Verdict::Valid, "")])
}

fn series(documents: &[VerdictDocument]) -> NightJournal {
    let command = RunCommand::default();
    let header = NightHeader::new(&plan("store", command.clone(), Default::default()), Seed(1));
    let mut series = NightJournal::new("results".into(), header);
    series.is_series = true;
    series.has_ended = true;
    for (repetition, document) in (0..).zip(documents) {
        let id = RunId { repetition, combination: 0 };
        series.runs.push(RunRecord::new(id, &command, document, Path::new("results")));
    }
    series
}

fn text(series: &NightJournal) -> String {
    screen(&summary(series), &Style::default()).join("\n")
}

#[test]
fn the_gravest_failure_comes_first_and_an_example_proves_its_failure() {
    let mut series = series(&[
        document("a", &[]),
        document("b", &["lost-write", "stale-read"]),
        document("c", &["stale-read"]),
        document("d", &["missed-write"]),
    ]);
    // This makes `d` the one steered run.
    series.runs[3].faults = Some("kill".to_owned());

    // The missed write of `d` is counted under the loss. The example of the stale read is `c`, because the report of
    // `b` proves only its first failure. No run has recorded a fault, so each pass counts as a run without a kill.
    let expected = "\
────────────
 2 of 4 runs lost-write-2aaf48 · an acknowledged write is lost
     Example lost-write in b
        Seen each time after kill; not in 2 runs without kill
   Undecided 1 of these runs only showed a symptom, which may be another failure
      Shrink harness shrink results/b

 2 of 4 runs stale-read-d50ebf · a read returned a stale value
     Example stale-read in c
        Seen each time after kill; not in 1 run without kill
      Shrink harness shrink results/c

     INVALID 2 distinct failures · 4 runs · 1 valid · 3 invalid · no fault was injected";
    assert_eq!(text(&series), expected);

    let counts = json!(counts(&series));
    assert_eq!((&counts["runs"], &counts["steered_runs"]), (&json!(4), &json!(1)));
    let loss = json!({
        "id": "lost-write-2aaf48", "title": "an acknowledged write is lost", "gravity": "data-loss",
        "runs": 2, "undecided_runs": 1, "example": "results/b",
    });
    assert_eq!(counts["failures"][0], loss);

    let page = html::page(&summary(&series));
    assert!(page.contains(r#"href="b/report.html""#) && !page.contains("[[known]]"), "{page}");
}

#[test]
fn a_series_has_the_verdict_of_its_worst_run_and_no_pass_if_interrupted() {
    let valid = document("a", &[]);
    let error = VerdictDocument::of("", vec![Check::new("run", Verdict::Error, "no disk")]);
    let mut interrupted = series(std::slice::from_ref(&valid));
    interrupted.has_ended = false;
    for (series, verdict, end) in [
        (
            series(std::slice::from_ref(&valid)),
            Verdict::Valid,
            "1 run · 1 valid · no fault was injected",
        ),
        (series(&[valid, error]), Verdict::Error, "tested · 2 runs · 1 valid · 1 with an error"),
        (interrupted, Verdict::Unknown, "tested · 1 run · 1 valid · no fault was injected"),
    ] {
        assert_eq!(summary(&series).verdict, verdict);
        assert!(text(&series).ends_with(end), "{}", text(&series));
        assert_eq!(json!(counts(&series))["failures"], json!([]));
    }
}

#[test]
fn a_series_counts_the_faults_of_all_its_runs() {
    let mut run = document("a", &[]);
    run.coverage.faults.entry("kill".to_owned()).or_default().injected = 2;
    let shown = text(&series(&[run.clone(), run]));
    assert!(shown.ends_with("2 runs · 2 valid · 4 faults"), "{shown}");
}

#[test]
fn the_runs_of_a_series_do_not_make_up_for_each_other() {
    let kill = Subject::Fault("kill".to_owned());
    let mut tested = document("a", &[]);
    tested.checks[1].tested.insert(kill.clone());
    let doubt = Doubt::untested(kill, "no kill had an effect", "run longer");
    let untested = VerdictDocument::of("b", vec![Check::doubted(CheckName::Coverage, doubt)]);

    let series = series(&[tested, untested]);
    assert_eq!(summary(&series).verdict, Verdict::Unknown);
    assert!(text(&series).contains("Not tested no kill had an effect"), "{}", text(&series));
}
