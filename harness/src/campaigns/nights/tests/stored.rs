//! Loads journals of version 1, and follows their failures into later nights.

use super::*;
use serde_json::Value;

/// The id under which a night without signatures showed [`run_with_symptom`].
const SYMPTOM_ID: &str = "14ac2d-kill";
/// The id of [`run_with_crash`].
const CRASH_ID: &str = "crash-c409b2";

/// Returns a failed run as 0.6.0 recorded it.
fn run_with_symptom() -> Value {
    json!({
        "repetition": 0, "combination": 0, "seed": "1", "folder": "run", "system": "reference",
        "verdict": "invalid", "headline": "Lost", "suspects": ["kill"],
        "symptoms": [{"check": "crashes", "promise": "A node keeps running.", "kind": "lost"}],
        "seconds": 1.0, "recovery_seconds": null, "operations": 9, "leader_changes": 0,
        "effective_faults": 1, "effective_classes": ["kill"], "is_bug_triggered": false,
    })
}

/// Returns a run with a crash as 0.8.0 recorded it.
fn run_with_crash(detail: &str) -> Value {
    let failures = json!([{
        "signature": {"kind": "crash", "detail": detail}, "title": "a node crashed", "gravity": "crash",
        "check": "crashes", "verdict": "invalid", "headline": "n1 ended", "proof": [],
    }]);
    let mut run = run_with_symptom();
    run["reach"] = json!({"is_covered": true, "checks": ["crashes"], "failures": failures});
    run["failures"] = failures;
    run
}

/// Writes a journal of version 1 with 12 such runs.
fn store(folder: &Path, shard: NightShard, known: Value, run: &Value) {
    let mut header = json!(header(1, shard));
    header["night"] = json!(1);
    header["plan"]["known"] = known;
    let mut runs = String::new();
    for repetition in (shard.number..).step_by(shard.count).take(12) {
        let mut run = run.clone();
        run["repetition"] = json!(repetition);
        runs += &format!("{}\n", json!({"run": run}));
    }
    std::fs::create_dir_all(folder).unwrap();
    std::fs::write(folder.join("journal.jsonl"), format!("{header}\n{runs}\"end\"\n")).unwrap();
}

fn loaded(run: &Value) -> NightJournal {
    let folder = tempfile::tempdir().unwrap();
    store(folder.path(), NightShard::SINGLE, json!({}), run);
    let journal = NightJournal::read(folder.path()).unwrap();
    assert_eq!((journal.runs.len(), &journal.gaps), (12, &[].into()));
    journal
}

fn crashed(output: &str) -> RunRecord {
    let mut check = Check::new("crashes", Verdict::Invalid, "");
    check.set_findings([crash(output)]);
    checked(vec![check])
}

/// Returns the verdict, and the status and the id of each row.
fn judged(entries: &str, mut runs: Vec<RunRecord>, earlier: NightJournal) -> String {
    runs.resize(12, checked(vec![Check::new("crashes", Verdict::Valid, "")]));
    let mut night = night(2, runs);
    night.header.plan = with_entries(entries, Vec::new()).header.plan;

    let earlier = [earlier];
    let summary = NightSummary::new(&night, &earlier);
    let rows = summary.rows().map(|row| format!(", {} {}", row.badge().0, row.id));
    format!("{}{}", summary.verdict, rows.collect::<String>())
}

#[test]
fn a_stored_id_accepts_no_other_id_and_is_never_gone() {
    let crash = crashed("no entry\nShutting down");
    let id = crash.failures[0].failure.id();
    for (run, stored_id) in
        [(run_with_symptom(), SYMPTOM_ID), (run_with_crash("Shutting down ·"), CRASH_ID)]
    {
        // The stored night has its failure under an id that no run gets today, so no pass shows that it is gone.
        let with = |known, log, runs| judged(&entry(known, log), runs, loaded(&run));
        let absent = format!("ABSENT {stored_id}");

        // The plan lists the stored id, then today's id, and then the stored id in a night without a crash.
        assert_eq!(
            with(stored_id, "", vec![crash.clone()]),
            format!("invalid, NEW {id}, {absent}")
        );
        assert_eq!(
            with(&id, "log = 'no entry'", vec![crash.clone()]),
            format!("valid, KNOWN {id}, {absent}")
        );
        assert_eq!(with(stored_id, "", Vec::new()), format!("valid, {absent}"));
    }
}

#[test]
fn a_failure_that_has_kept_its_id_keeps_its_past() {
    let crash = crashed("panic: EOF\ngoroutine 1 [running]:\ndb.run()\n\t/db.go:4 +0x1");
    let failure = crash.failures[0].failure.clone();
    let earlier = loaded(&run_with_crash(&failure.signature.detail));
    assert_eq!(judged("", vec![crash], earlier), format!("invalid, OLD {}", failure.id()));
}

#[test]
fn a_journal_of_version_1_is_merged() {
    let shards = tempfile::tempdir().unwrap();
    let results = tempfile::tempdir().unwrap();
    // In version 1, the key of an entry is its id, or a list of its id, its `log` and its `fault`.
    let known = json!({SYMPTOM_ID: "bug 7", r#"["crash-1","cut","kill"]"#: "bug 8"});
    for number in [1, 2] {
        let folder = shards.path().join(number.to_string());
        store(&folder, NightShard { number, count: 2 }, known.clone(), &run_with_symptom());
    }

    let merged = merge(&[shards.path().to_owned()], results.path(), true).unwrap();

    let merged = NightJournal::read(&merged.folder).unwrap();
    // Each shard has 12 runs.
    assert_eq!(rows(&NightSummary::new(&merged, &[])), ["lost, 24, known"]);

    // The merged journal has version 2, in which the entries are a list.
    let header = json!(merged.header);
    let entries = json!([
        {"id": SYMPTOM_ID, "reason": "bug 7"},
        {"id": "crash-1", "log": "cut", "fault": "kill", "reason": "bug 8"},
    ]);
    assert_eq!((&header["night"], &header["plan"]["known"]), (&json!(2), &entries));
}

/// Returns the verdict of a night with these entries, and with the stored runs.
fn verdict_of(entries: &str, runs: &[&Value]) -> Verdict {
    let runs = runs.iter().map(|run| loaded(run).runs.remove(0));
    NightSummary::new(&with_entries(entries, runs.collect()), &[]).verdict
}

#[test]
fn what_a_stored_run_left_undecided_is_a_doubt() {
    let with = |fields: Value| {
        let mut run = run_with_symptom();
        run.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        run
    };
    let classes = |tested: &[&str], missing: &[&str]| json!({"tested": tested, "missing": missing});
    let has_kill =
        with(json!({"verdict": "valid", "symptoms": [], "classes": classes(&["kill"], &[])}));
    let lacks_kill = with(json!({"undecided": "no kill", "classes": classes(&[], &["kill"])}));
    let undecided = with(json!({"undecided": "2 keys are undecided"}));
    let unknown = with(json!({"verdict": "unknown"}));

    for (runs, expected, why) in [
        (vec![&run_with_symptom()], Verdict::Valid, "the failure is listed"),
        (vec![&lacks_kill], Verdict::Unknown, "no run has tested the class"),
        (vec![&lacks_kill, &has_kill], Verdict::Valid, "another run has tested it"),
        (vec![&undecided, &has_kill], Verdict::Unknown, "no run makes up for anything else"),
        (vec![&unknown, &has_kill], Verdict::Unknown, "only the verdict was stored"),
    ] {
        assert_eq!(verdict_of(&entry(SYMPTOM_ID, ""), &runs), expected, "{why}");
    }
}

#[test]
fn a_stored_recurrence_is_a_finding_of_its_own() {
    let mut run = run_with_crash("Shutting down ·");
    run["failures"][0]["faults_in_window"] = json!(["kill"]);
    run["failures"][0]["recurrences"] = json!([{"faults_in_window": ["pause"]}]);
    let [kill, pause] =
        ["kill", "pause"].map(|class| entry(CRASH_ID, &format!("fault = '{class}'")));

    // The crash came once after a kill and once after a pause, so it needs both entries.
    assert_eq!(verdict_of(&kill, &[&run]), Verdict::Invalid);
    assert_eq!(verdict_of(&(kill + &pause), &[&run]), Verdict::Valid);
}
