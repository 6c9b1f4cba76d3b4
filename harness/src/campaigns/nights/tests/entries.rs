//! Tests which failures an entry of `[[known]]` accepts by its conditions.

use super::*;
use crate::campaigns::nights::proposed_entries;
use records::RunFolder;

/// Two crashes with traces.
const GAP: &str = "Exception in thread \"main\" a.Gap: no entry 7 after \"alpha\"\n\
                   \tat db.Log.cut(Log.java:4)\nShutting down";
const NO_VOTE: &str = "Exception in thread \"main\" a.NoVote: term 3\n\
                       \tat db.Raft.vote(Raft.java:9)\nShutting down";
/// Two crashes without traces.
const HOLE: &str = "cannot cut the log: entry 7 is missing\nShutting down";
const NO_LEASE: &str = "the lease of term 3 is gone\nShutting down";

fn run_with(check: &str, failures: impl IntoIterator<Item = Finding>) -> RunRecord {
    let mut check = Check::new(check, Verdict::Invalid, "");
    check.set_findings(failures);
    recorded(vec![check])
}

fn crashed(output: &str) -> RunRecord {
    run_with("crashes", [crash(output)])
}

/// Returns a wrong answer whose window has faults of these classes. A kill came earlier.
fn answer(kind: FailureKind, window: &[&str]) -> Finding {
    let window = window.iter().map(|class| (*class).to_owned());
    Finding {
        faults_before: window.clone().chain(["kill".to_owned()]).collect(),
        faults_in_window: Some(window.collect()),
        ..Finding::of_answer_kind(kind)
    }
}

/// Returns a run with a lost write, whose window has a fault of this class.
fn lost(class: &str) -> RunRecord {
    run_with("linearizable", [answer(FailureKind::LOST_WRITE, &[class])])
}

/// Returns all entries that a night without entries proposes for these runs.
fn proposed(runs: &[RunRecord]) -> String {
    let entries = proposed_entries(&with_entries("", runs.to_vec()));
    entries.into_iter().map(|(_kind, entries)| entries).collect()
}

fn id(run: &RunRecord) -> String {
    run.failures[0].failure.id()
}

/// Returns the verdict, and the status and the number of runs of each failure that occurred.
///
/// `invalid: NEW 1 KNOWN 2` is an invalid night, with a new failure in one run and an accepted failure in two.
fn judged(night: &NightJournal, earlier: &[NightJournal]) -> String {
    let summary = NightSummary::new(night, earlier);
    let rows = summary.failures.iter().map(|row| format!(" {} {}", row.badge().0, row.runs.len()));
    format!("{}:{}", summary.verdict, rows.collect::<String>())
}

fn markdown(night: &NightJournal, earlier: &[NightJournal]) -> String {
    formats::markdown(&NightSummary::new(night, earlier))
}

#[test]
fn a_failure_without_a_fault_in_its_window_keeps_its_own_past() {
    let mut calm = lost("partition");
    calm.failures[0].failure.faults_in_window = Some([].into());
    let entries = entry(&id(&calm), "fault = 'kill'");
    let two_nights = |run: RunRecord| {
        let night = || with_entries(&entries, vec![run.clone()]);
        judged(&night(), &[night()])
    };

    // An empty window must not be loaded as an unknown one. In the earlier night, that would count for the entry.
    assert_eq!(two_nights(calm), two_nights(lost("partition")), "neither window has a kill");
}

#[test]
fn a_fault_is_judged_for_each_run() {
    let loss = id(&lost("kill"));
    let runs = || vec![lost("power-loss"), lost("power-loss"), lost("partition")];
    let [power, partition, kill] = ["power-loss", "partition", "kill"]
        .map(|class| entry(&loss, &format!("fault = '{class}'")));
    for (entries, expected, why) in [
        (power.clone(), "invalid: NEW 1 KNOWN 2", "one window has only a partition"),
        (power.clone() + &partition, "valid: KNOWN 2 KNOWN 1", "two bugs share the id"),
        (kill, "invalid: NEW 3", "the kill came before the windows"),
        (entry(&loss, ""), "valid: KNOWN 3", "there is no condition"),
    ] {
        assert_eq!(judged(&with_entries(&entries, runs()), &[]), expected, "{why}");
    }

    let earlier = [with_entries("", vec![lost("power-loss")])];
    let night = with_entries(&power, vec![lost("partition")]);
    assert_eq!(
        judged(&night, &earlier),
        "invalid: NEW 1",
        "no earlier night had it without the fault"
    );
    assert!(markdown(&night, &earlier).contains("window lacks"));
}

#[test]
fn a_fault_is_judged_for_each_occurrence_in_a_run() {
    let loss = |class, millisecond: u64| Finding {
        time: serde_json::from_value(json!(millisecond * 1_000_000)).unwrap(),
        ..answer(FailureKind::LOST_WRITE, &[class])
    };
    // However soon the second loss follows, the fault of the first does not explain it.
    let run = run_with("linearizable", [loss("power-loss", 1000), loss("partition", 1001)]);
    let [power, partition] =
        ["power-loss", "partition"].map(|class| entry(&id(&run), &format!("fault = '{class}'")));
    let night = |entries: &str| with_entries(entries, vec![run.clone()]);

    assert_eq!(
        judged(&night(&power), &[]),
        "invalid: NEW 1 KNOWN 1",
        "the second loss is not listed"
    );
    assert!(markdown(&night(&power), &[]).contains("window lacks"));
    assert_eq!(
        judged(&night(&(power + &partition)), &[]),
        "valid: KNOWN 1 KNOWN 1",
        "both are listed"
    );
}

#[test]
fn a_crash_with_a_trace_needs_its_id_and_must_fit_the_pattern() {
    let other_error = GAP.replace("no entry", "a bad entry");
    let after_load = format!("12:00:01 INFO loading\n{GAP}");
    let survived = format!("12:00:01 INFO db.Log.cut is slow\n{NO_VOTE}");
    assert_ne!(id(&crashed(GAP)), id(&crashed(&other_error)));
    assert!(!crash(GAP).is_untraced_crash());
    let only_id = with_entries(&entry(&id(&crashed(GAP)), ""), vec![crashed(GAP)]);
    assert_eq!(judged(&only_id, &[]), "valid: KNOWN 1");

    for (pattern, outputs, expected, why) in [
        (r"db\.Log\.cut", vec![GAP, &other_error], "invalid: NEW 1 KNOWN 1", "another id fits too"),
        (r"db\.Log\.cut", vec![GAP, NO_VOTE], "invalid: NEW 1 KNOWN 1", "another crash"),
        (
            r"db\.Log\.cut",
            vec![&survived],
            "invalid: NEW 1",
            "only an earlier line of another crash fits",
        ),
        (r"(?i)ENTRY \d\d", vec![GAP], "invalid: NEW 1", "the id alone is not enough"),
        (
            "INFO loading$",
            vec![&after_load, GAP],
            "invalid: NEW 1 KNOWN 1",
            "one of two runs has the earlier line",
        ),
    ] {
        // The entry always has the id of `GAP`. Each output is the crash of one run.
        let entries = entry(&id(&crashed(GAP)), &format!("log = '{pattern}'"));
        let night = with_entries(&entries, outputs.into_iter().map(crashed).collect());
        assert_eq!(judged(&night, &[]), expected, "{why}");
    }
}

#[test]
fn a_crash_without_a_trace_is_accepted_only_by_a_pattern() {
    let other_words = HOLE.replace("missing", "damaged");
    let survived = format!("12:00:01 INFO cannot cut the log yet\n{NO_LEASE}");
    let label = id(&crashed(HOLE));
    assert_ne!(label, id(&crashed(&other_words)));

    let cut = "log = 'cannot cut'";
    for (conditions, outputs, expected, why) in [
        ("", vec![HOLE], "invalid: NEW 1", "other crashes may have the same label"),
        (cut, vec![HOLE, &other_words], "valid: KNOWN 2", "the labels vary"),
        (cut, vec![HOLE, NO_LEASE], "invalid: NEW 1 KNOWN 1", "another crash"),
        (cut, vec![&survived], "invalid: NEW 1", "only an earlier line of another crash fits"),
        ("log = 'Shutting down'", vec![GAP], "invalid: NEW 1", "a trace needs its own id"),
    ] {
        let night =
            with_entries(&entry(&label, conditions), outputs.into_iter().map(crashed).collect());
        assert_eq!(judged(&night, &[]), expected, "{why}");
    }

    // The page says why the entry does not accept the crash.
    let night = with_entries(&entry(&label, ""), vec![crashed(HOLE)]);
    assert!(markdown(&night, &[]).contains("has no trace"));
}

#[test]
fn each_crash_of_a_run_must_fit_the_pattern() {
    let run = run_with("crashes", ["no lease for key alpha", "no lease for key omega"].map(crash));
    assert_eq!(run.distinct_failures().len(), 1, "both crashes have one id");
    let night = with_entries(&entry(&id(&run), "log = 'alpha'"), vec![run]);
    assert_eq!(
        judged(&night, &[]),
        "invalid: NEW 1 KNOWN 1",
        "the entry does not cover the crash with omega"
    );
}

#[test]
fn the_pattern_of_another_failure_is_sought_in_the_logs_of_its_run() {
    let entries = entry(&id(&lost("kill")), r"log = 'dropping n\d$'");
    let known = with_entries(&entries, Vec::new()).header.plan.known;
    for (log, expected) in
        [("ready\ndropping n2\n", "valid: KNOWN 1"), ("ready\n", "invalid: NEW 1")]
    {
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(folder.path().join("nodes/n1")).unwrap();
        std::fs::write(folder.path().join("nodes/n1/log"), log).unwrap();
        let mut run = lost("kill");
        run.search_logs(&known, &RunFolder::at(folder.path()));
        assert_eq!(judged(&with_entries(&entries, vec![run]), &[]), expected, "{log}");
    }

    let unsearched = with_entries(&entries, vec![lost("kill")]);
    assert_eq!(judged(&unsearched, &[]), "invalid: NEW 1", "nothing shows that it fits");
}

#[test]
fn the_proposed_conditions_accept_their_failure() {
    // The last output has characters that are special in a regular expression, in TOML or in Markdown.
    for output in [GAP, HOLE, "can't read \"C:\\db\" (a[+]) ``` '''"] {
        let failure =
            Finding { faults_in_window: Some(["kill".to_owned()].into()), ..crash(output) };
        let run = run_with("crashes", [failure]);
        let text = markdown(&with_entries("", vec![run.clone()]), &[]);
        let proposed = text.split_once("```toml\n").unwrap().1.split_once("\n```").unwrap().0;
        assert_eq!(judged(&with_entries(proposed, vec![run.clone()]), &[]), "valid: KNOWN 1");

        // Two other crashes after the same fault stay new.
        let after_kill = |output| {
            let faults_in_window = Some(["kill".to_owned()].into());
            run_with("crashes", [Finding { faults_in_window, ..crash(output) }])
        };
        let night = with_entries(proposed, vec![run, after_kill(NO_VOTE), after_kill(NO_LEASE)]);
        let listed = night.header.plan.known.keys().next().unwrap();
        assert!(listed.log.is_some() && listed.fault.is_some(), "{proposed}");
        assert_eq!(judged(&night, &[]), "invalid: NEW 1 NEW 1 KNOWN 1", "{proposed}");
    }
}

#[test]
fn the_proposed_entries_are_the_narrowest_that_make_their_night_valid() {
    use FailureKind::{MissedWrite, StaleRead};
    let run = |kind, window: &[&str]| run_with("linearizable", [answer(kind, window)]);
    let loss = |window: &[&str]| run(FailureKind::LOST_WRITE, window);
    let both = ["power-loss", "partition"].map(|class| answer(FailureKind::LOST_WRITE, &[class]));

    // `expected` has the `fault` of each proposed entry, or "none" for an entry without that condition.
    for (runs, expected, why) in [
        (vec![lost("power-loss")], &["power-loss"][..], "the window has one class"),
        (vec![loss(&["flap", "pause"]), loss(&["pause"])], &["pause"], "one class fits both runs"),
        (
            vec![run_with("linearizable", both)],
            &["partition", "power-loss"],
            "no class fits both losses",
        ),
        (vec![lost("pause"), loss(&[])], &["none"], "one window has no fault"),
        (
            vec![lost("pause"), run(MissedWrite, &["pause"])],
            &["pause"],
            "the loss explains the symptom",
        ),
        (
            vec![lost("pause"), run(MissedWrite, &["flap"])],
            &["pause", "flap"],
            "the symptom has another fault",
        ),
        (
            vec![lost("pause"), run(StaleRead, &["flap"])],
            &["pause", "flap"],
            "there are two failures",
        ),
    ] {
        let night = with_entries(&proposed(&runs), runs);
        let entries = night.header.plan.known.keys();
        let faults = Vec::from_iter(entries.map(|entry| entry.fault.as_deref().unwrap_or("none")));
        assert_eq!(faults, expected, "{why}");
        assert_eq!(NightSummary::new(&night, &[]).verdict, Verdict::Valid, "{why}");
        assert_eq!(proposed_entries(&night), [], "{why}");
    }

    let night = with_entries(&proposed(&[lost("power-loss")]), vec![lost("partition")]);
    assert_eq!(judged(&night, &[]), "invalid: NEW 1", "a loss after another fault is not accepted");
}

#[test]
fn an_entry_that_two_rows_propose_may_be_pasted_twice() {
    let missed = answer(FailureKind::MissedWrite, &["pause"]);
    // Only this missed write is shown under the stale read.
    let rested = Finding { has_all_resting_keys: true, ..missed.clone() };
    let findings = [missed, rested, answer(FailureKind::StaleRead, &["pause"])];
    let runs = findings.map(|finding| run_with("linearizable", [finding]));

    let entries = proposed(&runs);
    // Two rows have a missed write, so both propose its entry. That entry then accepts both of these runs.
    assert_eq!(entries.matches(&id(&runs[0])).count(), 2, "{entries}");
    assert_eq!(judged(&with_entries(&entries, runs.into()), &[]), "valid: KNOWN 2 KNOWN 1");

    // An entry may not be repeated with another reason. The replaced text is the reason of a proposed entry.
    let two_reasons = entries.clone() + &entries.replace("why it may stay", "bug 7");
    let message = parse("plan", &format!("[[runs]]\n{two_reasons}")).unwrap_err().message;
    assert!(message.contains("once, with a reason"), "{message}");
}

#[test]
fn a_night_says_in_one_line_what_its_entries_excuse() {
    let entries = [
        entry(&id(&lost("kill")), "fault = 'power-loss'"),
        // Both crashes have one form, which the line names once.
        entry(&id(&crashed(GAP)), "log = 'cut'"),
        entry(&id(&crashed(NO_VOTE)), "log = 'vote'"),
        "[[known]]\ndoubt = 'untested-kill'\nreason = 'bug 7'\n".to_owned(),
    ];
    let night = with_entries(&entries.concat(), vec![lost("power-loss")]);
    let summary = NightSummary::new(&night, &[]);
    let expected = "crash with its `log`, lost-write after power-loss, untested-kill; \
                    a second bug of such a form would pass";
    assert_eq!((summary.verdict, &json!(summary)["excused"]), (Verdict::Valid, &json!(expected)));

    let screen = formats::terminal(&summary, "index.html", &Default::default());
    for page in [screen, formats::markdown(&summary), html::page(&summary)] {
        assert!(page.contains("Excused") && page.contains("lost-write after power-loss"), "{page}");
    }

    let without_entries = with_entries("", vec![lost("power-loss")]);
    assert!(json!(NightSummary::new(&without_entries, &[])).get("excused").is_none());
}

#[test]
fn a_bad_condition_is_refused() {
    for (conditions, expected) in [
        ("log = 'cut('", "`log` is not a regular expression"),
        // The empty alternative would accept every crash.
        ("log = 'cut|'", "also fits an empty log"),
        ("fault = 'powerloss'", "did you mean `power-loss`"),
        ("fault = ['kill']", "`fault` takes one text"),
        ("logs = 'cut'", "did you mean `log`"),
    ] {
        let failure =
            parse("plan", &format!("[[runs]]\n{}", entry("crash-1", conditions))).unwrap_err();
        assert!(format!("{failure:?}").contains(expected), "{failure:?}");
    }
}

/// Returns a run with a failed `unwrap` in each of these lines of one function.
fn panicked_in(lines: &[u32]) -> RunRecord {
    let panic = |line: &u32| {
        crash(&format!(
            "thread 'a' panicked at src/log.rs:{line}:9:\ncalled `Option::unwrap()` on a `None` value\n\
             stack backtrace:\n   0: db::Log::cut"
        ))
    };
    run_with("crashes", lines.iter().map(panic))
}

#[test]
fn only_a_pattern_tells_two_source_lines_of_one_function_apart() {
    let run = panicked_in;
    let listed = id(&run(&[12]));
    assert_eq!(listed, id(&run(&[31])), "the id outlasts an edit");

    for (entries, expected, why) in [
        (entry(&listed, ""), "valid: KNOWN 1", "both have the id"),
        (entry(&listed, "log = 'Log::cut'"), "valid: KNOWN 1", "the user accepts both"),
        (
            entry(&listed, "log = 'rs:12:'"),
            "invalid: NEW 1 KNOWN 1",
            "the pattern fits one of them",
        ),
        (proposed(&[run(&[12])]), "invalid: NEW 1 KNOWN 1", "the proposed pattern has the line"),
        (proposed(&[run(&[12, 31])]), "valid: KNOWN 1 KNOWN 1", "each line gets an entry"),
    ] {
        let night = with_entries(&entries, vec![run(&[12, 31])]);
        assert_eq!(judged(&night, &[]), expected, "{why}: {entries}");
    }
}

#[test]
fn the_record_of_a_valid_run_has_the_size_of_its_cluster() {
    let runs = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata/runs");
    // `valid` is the name of a recorded run in that folder, whose plan has five nodes.
    let document = VerdictDocument::of("valid", vec![Check::new("crashes", Verdict::Valid, "")]);
    let id = RunId { repetition: 0, combination: 0 };
    let record = RunRecord::new(id, &RunCommand::default(), &document, &runs);
    assert_eq!(record.nodes, Some(5), "the plan says so, but no flag does");
}
