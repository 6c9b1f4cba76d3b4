//! Follows distinct failures through nights: their ids, entries, measured causes and passes.

use super::*;
use reader::verdicts::ClassTests;
use records::causes::{self, MeasuredCause};

const STALE: &str = "stale-read";
const LOSS: &str = "lost-write";
const MISSED: &str = "missed-write";

fn id(kind: &str) -> String {
    Signature::new(kind.to_owned().into(), "").id()
}

/// Returns a run with wrong answers of these kinds, after a fault of this class.
fn run(kinds: &[&str], class: &str) -> RunRecord {
    let verdict = if kinds.is_empty() { Verdict::Valid } else { Verdict::Invalid };
    let mut check = Check::new("linearizable", verdict, "").figure("reason", "contradicted-change");
    check.set_findings(kinds.iter().map(|&kind| Finding {
        title: kind.to_owned(),
        faults_before: [class.to_owned()].into(),
        ..Finding::of_answer_kind(kind.to_owned().into())
    }));
    let others = ["coverage", "power"].map(|name| Check::new(name, Verdict::Valid, ""));
    let mut document = VerdictDocument::of("run", [&[check][..], &others].concat());
    document.coverage.faults.entry(class.to_owned()).or_default().effective = 1;
    let command = RunCommand::default().with("bug", "follower-read");
    let id = RunId { repetition: 0, combination: 0 };
    RunRecord::new(id, &command, &document, Path::new("/nonexistent"))
}

fn six_runs(kinds: &[&str]) -> Vec<RunRecord> {
    vec![run(kinds, "partition"); 6]
}

fn planned(flags: &str, known: &str, runs: Vec<RunRecord>) -> NightJournal {
    let mut night = night(1, runs);
    let plan = format!("[[runs]]\n{flags}\n[[known]]\nid = '{known}'\nreason = 'bug 7'");
    night.header.plan = parse("plan", &plan).unwrap();
    night
}

/// Returns the verdict and the rows of a night.
fn judged(night: &NightJournal, earlier: &[NightJournal]) -> String {
    let summary = NightSummary::new(night, earlier);
    format!("{}: {}", summary.verdict, rows(&summary).join("; "))
}

fn text(night: &NightJournal, earlier: &[NightJournal]) -> String {
    formats::markdown(&NightSummary::new(night, earlier))
}

#[test]
fn each_kind_has_its_own_status() {
    let mut earlier = Vec::new();
    // Each row is the next night. Only the stale read is listed.
    for (kinds, expected) in [
        (&[STALE][..], "valid: stale-read, 6, known"),
        (&[STALE, LOSS], "invalid: lost-write, 6, new; stale-read, 6, known"),
        (&[LOSS], "invalid: lost-write, 6, old; stale-read, 6, gone"),
        (&[], "valid: lost-write, 6, gone; stale-read, 6, gone"),
        // An entry from before the fix does not accept the return.
        (&[STALE], "invalid: stale-read, 6, back; lost-write, 6, gone"),
    ] {
        let night = planned("", &id(STALE), six_runs(kinds));
        assert_eq!(judged(&night, &earlier), expected);
        earlier.insert(0, night);
    }
}

#[test]
fn a_missed_write_is_counted_under_a_neighbour_that_the_night_has_or_lists() {
    let [stale, lost, missed] = [STALE, LOSS, MISSED].map(|kind| run(&[kind], "partition"));
    let mut rested = missed.clone();
    rested.failures[0].failure.has_all_resting_keys = true;
    for (known, runs, expected, undecided) in [
        // Alone, a missed write is a failure of its own. Beside a stale read, it counts as one.
        ("none", vec![&rested], "invalid: missed-write 1 NEW", 0),
        ("none", vec![&rested, &stale], "invalid: stale-read 2 NEW", 1),
        // A listed stale read accepts no missed write, which may be a loss.
        (STALE, vec![&rested], "invalid: missed-write 1 NEW", 0),
        (STALE, vec![&rested, &stale], "invalid: missed-write 1 NEW; stale-read 1 KNOWN", 0),
        (STALE, vec![&missed, &stale], "invalid: missed-write 1 NEW; stale-read 1 KNOWN", 0),
        // A loss takes the missed writes, even if it is only listed.
        (STALE, vec![&rested, &missed, &lost], "invalid: lost-write 3 NEW", 2),
        (LOSS, vec![&missed], "valid: lost-write 1 KNOWN", 1),
        // A missed write that is listed itself stays apart.
        (MISSED, vec![&rested], "valid: missed-write 1 KNOWN", 0),
        (MISSED, vec![&rested, &lost], "invalid: lost-write 1 NEW; missed-write 1 KNOWN", 0),
    ] {
        let night = planned("", &id(known), runs.into_iter().cloned().collect());
        let summary = NightSummary::new(&night, &[]);
        let rows = summary.rows().map(|row| {
            format!("{} {} {}", row.group.failure.signature.kind, row.runs.len(), row.badge().0)
        });
        assert_eq!(format!("{}: {}", summary.verdict, Vec::from_iter(rows).join("; ")), expected);
        assert_eq!(json!(summary)["causes"][0]["undecided_runs"], undecided, "{expected}");
        assert_eq!(text(&night, &[]).contains("only showed a symptom"), undecided > 0);
    }
}

#[test]
fn a_symptom_is_counted_under_a_failure_that_explains_it_only_if_the_night_has_that() {
    let [twice, untold] = ["applied-twice", "illegal-order"].map(|kind| run(&[kind], "partition"));
    let mut symptom = untold.clone();
    symptom.failures[0].failure.may_belong_to =
        vec![twice.failures[0].failure.signature.kind.clone()];
    for (runs, expected, why) in [
        (vec![&symptom, &twice], Verdict::Valid, "the listed bug explains the symptom"),
        (vec![&untold, &twice], Verdict::Invalid, "it does not explain this one"),
        (vec![&symptom], Verdict::Invalid, "the listed bug may be gone"),
    ] {
        let night = planned("", &id("applied-twice"), runs.into_iter().cloned().collect());
        assert_eq!(NightSummary::new(&night, &[]).verdict, expected, "{why}");
    }
}

#[test]
fn a_neighbour_has_the_same_workload_and_night() {
    let mut runs = vec![run(&[MISSED], "kill"), run(&[LOSS], "kill")];
    runs[1].id.combination = 1;
    let night = planned("workload = ['kv', 'register']", "none", runs.clone());
    assert_eq!(judged(&night, &[]), "invalid: lost-write, 1, new; missed-write, 1, new");
    let earlier = [planned("", "none", vec![run(&[LOSS], "kill")])];
    let night = planned("", "none", runs[..1].to_vec());
    assert_eq!(judged(&night, &earlier), "invalid: missed-write, 1, new; lost-write, 1, absent");
}

#[test]
fn undecided_runs_of_one_check_share_a_row_that_shows_each_reason() {
    let runs = ["too short", "too slow"]
        .map(|message| recorded(vec![Check::new("power", Verdict::Unknown, message)]));
    let text = text(&night(1, runs.to_vec()), &[]);
    let parts = ["UNKNOWN undecided-", "too short", "Also: too slow", "Runs: 2 of 2"];
    assert!(parts.iter().all(|part| text.contains(part)), "{text}");
}

#[test]
fn a_loss_is_back_unless_it_is_seen_to_differ() {
    let losing = |follows_crash| {
        let mut run = run(&[LOSS], "partition");
        run.failures[0].failure.follows_crash = follows_crash;
        planned("", &id(LOSS), vec![run; 6])
    };

    // Tonight's loss follows no crash. It is new only if the earlier one is known to have followed one.
    for (before, status) in [(Some(true), "new"), (Some(false), "back"), (None, "back")] {
        let earlier = [planned("", &id(LOSS), six_runs(&[])), losing(before)];
        let expected = format!("invalid: lost-write, 6, {status}");
        assert_eq!(judged(&losing(Some(false)), &earlier), expected);
    }
}

#[test]
fn an_entry_covers_only_one_workload() {
    let mut runs = vec![run(&[STALE], "kill"); 2];
    runs[1].id.combination = 1;
    let with = |known: &str| planned("workload = ['kv', 'register']", known, runs.clone());
    let night = with(&id(STALE));
    assert_eq!(judged(&night, &[]), "invalid: stale-read, 1, new; stale-read, 1, new");
    let night = with(&NightSummary::new(&night, &[]).failures[0].id);
    assert_eq!(judged(&night, &[]), "invalid: stale-read, 1, new; stale-read, 1, known");
}

#[test]
fn a_listed_failure_without_its_measured_faults_is_another_one() {
    let results = tempfile::tempdir().unwrap();
    let start = |day| JournalWriter::create(results.path(), header(day, Shard::SINGLE)).unwrap();
    let runs = vec![run(&[STALE], "partition"), run(&[STALE], "kill")];
    let mut first = start(1);
    first.append(JournalLine::Run(Box::new(runs[0].clone()))).unwrap();
    let folder = first.journal.run_folder(&runs[0]);
    std::fs::create_dir_all(folder.root()).unwrap();
    let needs = vec!["partition".to_owned()];
    let cause =
        MeasuredCause { id: id(STALE), classes: needs.clone(), needs, ..Default::default() };
    causes::record(&folder, cause).unwrap();
    start(2);
    std::fs::remove_dir_all(&first.journal.folder).unwrap();

    let mut night = planned("", &id(STALE), runs);
    assert_eq!(judged(&night, &[]), "valid: stale-read, 2, known");
    night.header.causes = start(3).journal.header.causes;
    let text = text(&night, &[]);
    assert!(text.contains(&format!("NEW {}-without-partition", id(STALE))), "{text}");
    assert!(text.contains("1 new, 1 known") && text.contains("Cause: needs partition"), "{text}");

    night.runs[0].folder = "later".to_owned();
    let fixed = [&[][..], &[STALE]].map(|kinds| planned("", &id(STALE), six_runs(kinds)));
    assert!(self::text(&night, &fixed).contains("Cause: unknown; another bug"));
}

#[test]
fn a_pass_counts_only_with_at_least_the_rate_and_the_faults() {
    let earlier = [planned("rate = 60", &id(STALE), six_runs(&[STALE]))];
    let pass = || run(&[], "partition");
    let unlike = "since then, 0 runs tested for it";
    for (flags, run, part) in [
        // A higher rate tests at least as much.
        ("rate = 70", pass(), "GONE"),
        // A lower rate, fewer classes or a missing ability test less.
        ("rate = 50", pass(), unlike),
        ("rate = 60", RunRecord { faults: Some("kill".to_owned()), ..pass() }, unlike),
        ("rate = 60", RunRecord { unavailable: vec!["no FUSE".to_owned()], ..pass() }, unlike),
    ] {
        let text = text(&planned(flags, &id(STALE), vec![run; 6]), &earlier);
        assert!(text.contains(part), "{text}");
    }
}

#[test]
fn a_failure_names_what_its_runs_share() {
    let after = |suspects: &[&str], earlier: &[&str]| {
        let mut run = run(&[STALE], "kill");
        run.failures[0].suspect_classes = suspects.iter().map(|&class| class.to_owned()).collect();
        run.failures[0].failure.faults_before =
            earlier.iter().map(|&class| class.to_owned()).collect();
        run
    };
    let all = ["flap", "kill", "pause"];
    let mut simulated = after(&[], &[]);
    simulated.failures[0].failure.check = "states".to_owned();
    let undecided = recorded(vec![Check::new("power", Verdict::Unknown, "too short")]);
    let others = [run(&[], "pause"), run(&[], "kill"), undecided];
    for (runs, expected) in [
        // Both runs suspect the kill.
        (
            vec![after(&["kill", "flap"], &all), after(&["kill", "pause"], &all)],
            "each time after kill; not in 1 run without kill",
        ),
        // They share no suspect, so the earlier classes count.
        (
            vec![after(&["flap"], &all), after(&["pause"], &all[1..])],
            "each time after kill, pause; not in 1 run without kill, or in 1 run without pause",
        ),
        (
            vec![after(&["flap"], &["flap"]), after(&["kill"], &["kill"])],
            "after different faults; these runs share no class",
        ),
        (
            vec![after(&["kill"], &all), after(&[], &[])],
            "in 1 of these runs before any fault had an effect",
        ),
        (vec![after(&[], &[])], "before any fault had an effect"),
        (vec![simulated], "on a copy of the files after a simulated power loss"),
    ] {
        let text = text(&night(1, [&runs[..], &others].concat()), &[]);
        assert!(text.contains(&format!("- Seen: {expected}\n")), "{expected}: {text}");
    }
}

#[test]
fn a_rate_counts_all_runs_of_the_night() {
    let mut runs = vec![run(&[], "pause"), run(&[], "pause"), run(&[STALE], "kill")];
    runs[2].id.combination = 1;
    let night = planned("faults = ['pause', 'kill']", "none", runs);
    let text = text(&night, std::slice::from_ref(&night)).replace('\\', "");
    let parts = ["Runs: 1 of 3;", "Nights: 1/3 1/3", "only with `harness run --faults=kill`"];
    assert!(parts.iter().all(|part| text.contains(part)), "{text}");
}

#[test]
fn the_entry_in_the_summary_accepts_its_failure() {
    let plan = "[[runs]]\nworkload = ['kv', 'register']\n";
    let mut night = night(1, six_runs(&[STALE]));
    night.header.plan = parse("plan", plan).unwrap();
    let markdown = text(&night, &[]);
    let entry = markdown.split("```").find_map(|block| block.strip_prefix("toml")).unwrap();
    night.header.plan = parse("plan", &format!("{plan}{entry}")).unwrap();
    assert!(judged(&night, &[]).ends_with("known"));
    assert!(!text(&night, &[]).contains("```toml"));
}

#[test]
fn only_a_whole_night_gives_advice_about_listed_failures() {
    let earlier = [planned("", &id(STALE), six_runs(&[STALE]))];
    for (known, kinds, earlier, advice) in [
        (id(STALE), &[][..], &[][..], "remove it"),
        (id(STALE), &[], &earlier, "remove this"),
        (id(LOSS), &[STALE], &[], "To accept"),
    ] {
        let mut night = planned("", &known, six_runs(kinds));
        assert!(text(&night, earlier).contains(advice), "{advice}");
        night.header.shard = Shard { number: 1, count: 2 };
        assert!(!text(&night, earlier).contains(advice), "{advice}");
    }

    // A night with a missing shard is not whole either.
    let mut night = planned("", &id(STALE), six_runs(&[]));
    night.gaps.insert("shard 2/2 is missing".to_owned());
    assert!(!text(&night, &[]).contains("remove it"));
}

#[test]
fn a_class_that_another_run_tested_is_tested() {
    let lacking = |tested: &str, missing: &str| {
        let classes =
            json!({"tested": [tested], "untested": [missing, "clock"], "missing": [missing]});
        let classes: ClassTests = serde_json::from_value(classes).unwrap();
        RunRecord { classes: Some(classes), ..record(Verdict::Unknown, "short") }
    };
    let mut night = night(1, vec![lacking("kill", "flap"); 2]);
    assert_eq!(judged(&night, &[]), "unknown: short, 2, unknown");
    night.runs.push(lacking("flap", "kill"));
    assert_eq!(judged(&night, &[]), "valid: ");
    assert!(formats::junit(&NightSummary::new(&night, &[])).contains("tested clock"));
}

#[test]
fn a_night_warns_if_none_of_its_runs_saw_a_failover() {
    let run = |is_seen: bool| {
        let recovery = Check::new("recovery", Verdict::Valid, "")
            .figure("failover_seen", is_seen)
            .figure("untested_kinds", json!(if is_seen { vec![] } else { vec!["no-failover"] }));
        RunRecord { effective_classes: ["kill".to_owned()].into(), ..recorded(vec![recovery]) }
    };
    for (runs, warns, why) in [
        (vec![run(false), run(false)], true, "no run saw one"),
        (vec![run(false), run(true)], false, "one run proves it"),
    ] {
        assert_eq!(text(&night(1, runs), &[]).contains("no failover happened"), warns, "{why}");
    }
}
