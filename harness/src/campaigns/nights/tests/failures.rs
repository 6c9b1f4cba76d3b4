//! Follows distinct failures through nights: their ids, entries, measured causes and passes.

use super::*;
use records::causes::{self, MeasuredCause};
use verdict::Reason;

const STALE: &str = "stale-read";
const LOSS: &str = "lost-write";
const MISSED: &str = "missed-write";

fn id(kind: &str) -> String {
    Signature::new(kind.to_owned().into(), "").id()
}

/// Returns a run with wrong answers of these kinds, after a fault of this class.
fn run(kinds: &[&str], class: &str) -> RunRecord {
    let verdict = if kinds.is_empty() { Verdict::Valid } else { Verdict::Invalid };
    let mut check = Check::new("linearizable", verdict, "");
    check.set_reason(Some(Reason::ContradictedChange));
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

/// Returns six runs with wrong answers of these kinds. After six failed runs, six passes show that a failure is gone.
fn six_runs(kinds: &[&str]) -> Vec<RunRecord> {
    vec![run(kinds, "partition"); 6]
}

/// Returns a night of these runs. Its plan has `flags`, written in TOML, and lists the failure id `known`.
/// Pass `"none"` as `known` to accept no failure.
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
    // Only if the healed cluster had all resting keys can a missed write pass for a stale read.
    rested.failures[0].failure.has_all_resting_keys = true;

    // The listed kind; the runs; the rows; how many runs of the first row have only a missed write.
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
fn a_symptom_is_accepted_if_the_gravest_failure_that_may_explain_it_is_listed() {
    const TWICE: &str = "applied-twice";
    let twice = run(&[TWICE], "partition");
    for (known, may_belong_to, expected, why) in [
        (TWICE, &[TWICE][..], Verdict::Valid, "the listed bug explains the symptom"),
        (TWICE, &[], Verdict::Invalid, "it does not explain this one"),
        (TWICE, &[TWICE, LOSS], Verdict::Invalid, "the symptom may be a loss"),
        (LOSS, &[TWICE, LOSS], Verdict::Valid, "it is no graver than the listed loss"),
    ] {
        let mut symptom = run(&["illegal-order"], "partition");
        symptom.failures[0].failure.may_belong_to =
            may_belong_to.iter().map(|&kind| kind.to_owned().into()).collect();

        let mut night = planned("", &id(known), vec![symptom]);
        assert_eq!(NightSummary::new(&night, &[]).verdict, expected, "{why}");
        night.runs.push(if known == TWICE { twice.clone() } else { run(&[LOSS], "partition") });
        assert_eq!(
            NightSummary::new(&night, &[]).verdict,
            expected,
            "no other run has a say: {why}"
        );
    }
}

#[test]
fn a_neighbour_has_the_same_workload_and_night() {
    // A missed write is usually counted under a loss. It stays apart if the loss is of another workload.
    let mut runs = vec![run(&[MISSED], "kill"), run(&[LOSS], "kill")];
    runs[1].id.combination = 1;
    let night = planned("workload = ['kv', 'register']", "none", runs.clone());
    assert_eq!(judged(&night, &[]), "invalid: lost-write, 1, new; missed-write, 1, new");

    // It also stays apart if the loss is of an earlier night.
    let earlier = [planned("", "none", vec![run(&[LOSS], "kill")])];
    let night = planned("", "none", runs[..1].to_vec());
    assert_eq!(judged(&night, &earlier), "invalid: missed-write, 1, new; lost-write, 1, absent");
}

#[test]
fn an_entry_covers_only_one_workload() {
    let mut runs = vec![run(&[STALE], "kill"); 2];
    runs[1].id.combination = 1;
    let with = |known: &str| planned("workload = ['kv', 'register']", known, runs.clone());

    // With two workloads, the plain id accepts neither failure, because it does not say which is meant.
    let night = with(&id(STALE));
    assert_eq!(judged(&night, &[]), "invalid: stale-read, 1, new; stale-read, 1, new");

    // The id on the page names its workload.
    let night = with(&NightSummary::new(&night, &[]).failures[0].id);
    assert_eq!(judged(&night, &[]), "invalid: stale-read, 1, new; stale-read, 1, known");
}

#[test]
fn a_measured_cause_outlasts_its_run_and_changes_no_verdict() {
    let results = tempfile::tempdir().unwrap();
    let start =
        |day| JournalWriter::create(results.path(), header(day, NightShard::SINGLE)).unwrap();
    let runs = vec![run(&[STALE], "partition"), run(&[STALE], "kill")];

    // A cause is measured on a run of the first night.
    let mut first = start(1);
    first.append(JournalLine::Run(Box::new(runs[0].clone()))).unwrap();
    let folder = first.journal.run_folder(&runs[0]);
    std::fs::create_dir_all(folder.root()).unwrap();
    let needs = vec!["partition".to_owned()];
    let cause =
        MeasuredCause { id: id(STALE), classes: needs.clone(), needs, ..Default::default() };
    causes::record(&folder, cause).unwrap();

    // The second night copies the cause into its header, so the first night may be deleted.
    start(2);
    std::fs::remove_dir_all(&first.journal.folder).unwrap();

    let mut night = planned("", &id(STALE), runs);
    assert_eq!(judged(&night, &[]), "valid: stale-read, 2, known");
    night.header.causes = start(3).journal.header.causes;
    assert_eq!(judged(&night, &[]), "valid: stale-read, 2, known");
    let text = text(&night, &[]);
    assert!(text.contains("Cause: needs partition"), "{text}");

    // The failure was gone in the night before, and is back in runs that were not measured. The cause may be another.
    night.runs.iter_mut().for_each(|run| run.folder = "later".to_owned());
    let fixed = [&[][..], &[STALE]].map(|kinds| planned("", &id(STALE), six_runs(kinds)));
    assert!(self::text(&night, &fixed).contains("Cause: unknown; another bug"));
}

#[test]
fn a_pass_counts_only_with_the_setup_of_a_run_that_failed() {
    let earlier = [planned("rate = 60", &id(STALE), six_runs(&[STALE]))];
    let pass = || run(&[], "partition");
    let unlike = "no later run counts";
    for (flags, run, part) in [
        ("rate = 60", pass(), "GONE"),
        // Another rate, fewer classes and a missing ability are other setups.
        ("rate = 70", pass(), unlike),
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
    // Every night also has one pass without a kill, one without a pause, and an undecided run, which is no pass.
    let others = [run(&[], "pause"), run(&[], "kill"), undecided];

    // `after` takes the suspects of a failure, and then all classes that came before it.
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
        (vec![after(&["flap"], &["flap"]), after(&["kill"], &["kill"])], "after different faults"),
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

    // The night is also its own earlier night. Only one run has kills, but both rates are of all three runs.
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
    // The listed failure was never seen; it is gone; another failure occurs. A single shard gets none of this advice.
    for (known, kinds, earlier, advice) in [
        (id(STALE), &[][..], &[][..], "remove it"),
        (id(STALE), &[], &earlier, "remove this"),
        (id(LOSS), &[STALE], &[], "To accept"),
    ] {
        let mut night = planned("", &known, six_runs(kinds));
        assert!(text(&night, earlier).contains(advice), "{advice}");
        night.header.shard = NightShard { number: 1, count: 2 };
        assert!(!text(&night, earlier).contains(advice), "{advice}");
    }

    // A night with a missing shard is not whole either.
    let mut night = planned("", &id(STALE), six_runs(&[]));
    night.gaps.insert("shard 2/2 is missing".to_owned());
    assert!(!text(&night, &[]).contains("remove it"));
}
