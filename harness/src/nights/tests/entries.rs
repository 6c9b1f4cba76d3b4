//! Tests which failures an entry of `[[known]]` accepts by its conditions.

use super::*;
use reader::verdicts::failures::Reach;
use records::RunFolder;

const GAP: &str = "a.Gap: no entry 7 after \"alpha\"\n\tat db.Log.cut(Log.java:4)\nShutting down";
const NO_VOTE: &str = "a.NoVote: term 3\n\tat db.Raft.vote(Raft.java:9)\nShutting down";

fn run_with(check: &str, failures: impl IntoIterator<Item = Finding>) -> RunRecord {
    let mut check = Check::new(check, Verdict::Invalid, "");
    check.set_findings(failures);
    recorded(vec![check])
}

fn crash(output: &str) -> Finding {
    Finding::of_output(&Vec::from_iter(output.lines().map(str::to_owned)))
}

fn crashed(output: &str) -> RunRecord {
    run_with("crashes", [crash(output)])
}

/// Returns a run with a lost write, whose window has a fault of this class. A kill came earlier.
fn lost(class: &str) -> RunRecord {
    let failure = Finding {
        faults_before: ["kill".to_owned(), class.to_owned()].into(),
        faults_in_window: Some([class.to_owned()].into()),
        ..Finding::of_answer_kind(FailureKind::LOST_WRITE)
    };
    run_with("linearizable", [failure])
}

fn id(run: &RunRecord) -> String {
    run.failures[0].failure.id()
}

fn entry(id: &str, conditions: &str) -> String {
    format!("[[known]]\nid = '{id}'\nreason = 'bug 7'\n{conditions}\n")
}

/// Returns a night with these entries, as it is read from its journal.
fn with_entries(entries: &str, runs: Vec<RunRecord>) -> NightJournal {
    let plan = parse("plan", &format!("[[runs]]\n{entries}")).unwrap();
    let mut night = night(1, serde_json::from_value(json!(runs)).unwrap());
    night.header.plan = serde_json::from_value(json!(plan)).unwrap();
    night.header.files = "one build".to_owned();
    night
}

/// Returns the verdict, and the status and the number of runs of each failure that occurred.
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
    let mut run = json!(lost("power-loss"));
    run["failures"][0]["recurrences"] = json!([{"faults_in_window": ["partition"]}]);
    let run: RunRecord = serde_json::from_value(run).unwrap();
    let [power, partition] =
        ["power-loss", "partition"].map(|class| entry(&id(&run), &format!("fault = '{class}'")));
    let night = |entries: &str| with_entries(entries, vec![run.clone()]);

    assert_eq!(judged(&night(&power), &[]), "invalid: NEW 1", "the second loss is not listed");
    assert!(markdown(&night(&power), &[]).contains("occurred again"));
    assert_eq!(judged(&night(&(power + &partition)), &[]), "valid: KNOWN 1", "both are listed");
    assert!(!markdown(&night(""), &[]).contains("# fault"), "no class fits both losses");
}

#[test]
fn a_pattern_accepts_exactly_the_crashes_that_fit() {
    let other_key = GAP.replace("alpha", "omega");
    let after_load = format!("12:00:01 INFO loading\n{GAP}");
    let survived = format!("12:00:01 INFO db.Log.cut is slow\n{NO_VOTE}");
    assert_ne!(id(&crashed(GAP)), id(&crashed(&other_key)));

    for (pattern, outputs, expected, why) in [
        (r"db\.Log\.cut", vec![GAP, &other_key], "valid: KNOWN 2", "the ids vary"),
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
        let entries = entry(&id(&crashed(GAP)), &format!("log = '{pattern}'"));
        let night = with_entries(&entries, outputs.into_iter().map(crashed).collect());
        assert_eq!(judged(&night, &[]), expected, "{why}");
    }
}

#[test]
fn each_crash_of_a_run_must_fit_the_pattern() {
    let run = run_with("crashes", ["no lease for key alpha", "no lease for key omega"].map(crash));
    assert_eq!(run.failures.len(), 1, "both crashes have one id");
    let night = with_entries(&entry(&id(&run), "log = 'alpha'"), vec![run]);
    assert_eq!(
        judged(&night, &[]),
        "invalid: NEW 1",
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
    for output in [GAP, "can't read \"C:\\db\" (a[+]) ``` '''"] {
        let failure =
            Finding { faults_in_window: Some(["kill".to_owned()].into()), ..crash(output) };
        let run = run_with("crashes", [failure]);
        let text = markdown(&with_entries("", vec![run.clone()]), &[]);
        let proposed = text.split_once("```toml\n").unwrap().1.split_once("\n```").unwrap().0;
        let entries = proposed.replace("# log", "log").replace("# fault", "fault");

        let night = with_entries(&entries, vec![run, crashed(NO_VOTE)]);
        let listed = night.header.plan.known.keys().next().unwrap();
        assert!(listed.log.is_some() && listed.fault.is_some(), "{proposed}");
        assert_eq!(judged(&night, &[]), "invalid: NEW 1 KNOWN 1", "{proposed}");
    }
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
fn an_id_does_not_accept_crashes_in_two_source_lines_of_one_build() {
    let run = panicked_in;
    let listed = id(&run(&[12]));
    assert_eq!(listed, id(&run(&[31])), "the id outlasts an edit");

    for (conditions, runs, expected, why) in [
        ("", vec![run(&[12]), run(&[12])], "valid: KNOWN 2", "one line"),
        ("", vec![run(&[12]), run(&[31])], "invalid: NEW 2", "two lines in one night"),
        ("", vec![run(&[12, 31])], "invalid: NEW 1", "two lines in one run"),
        ("log = 'rs:12:'", vec![run(&[12, 31])], "invalid: NEW 1", "the pattern fits one of them"),
        ("log = 'Log::cut'", vec![run(&[12, 31])], "valid: KNOWN 1", "the user accepts both"),
    ] {
        let night = with_entries(&entry(&listed, conditions), runs);
        assert_eq!(judged(&night, &[]), expected, "{why}");
    }

    let tonight = with_entries(&entry(&listed, ""), vec![run(&[31])]);
    let mut earlier = [with_entries("", vec![run(&[12])])];
    assert_eq!(judged(&tonight, &earlier), "invalid: OLD 1", "the same build had another line");
    assert!(markdown(&tonight, &earlier).contains("different source lines"));
    earlier[0].header.files = "before an edit".to_owned();
    assert_eq!(judged(&tonight, &earlier), "valid: KNOWN 1", "the line may have moved");
}

#[test]
fn an_upgrade_may_move_a_source_line() {
    let mut upgraded = panicked_in(&[12, 31]);
    upgraded.effective_classes.insert("upgrade".to_owned());
    let night = with_entries(&entry(&id(&upgraded), ""), vec![panicked_in(&[12]), upgraded]);
    assert_eq!(judged(&night, &[]), "valid: KNOWN 2");
}

#[test]
fn shards_of_different_builds_may_have_different_source_lines() {
    let entries = entry(&id(&panicked_in(&[12])), "");
    for (commits, files, lines, verdict, why) in [
        ([None, None], ["a", "a"], &[31][..], "invalid", "the files are the same"),
        ([None, None], ["a", "b"], &[31], "valid", "the line may have moved"),
        ([None, None], ["a", "b"], &[12, 31], "invalid", "one run has one build"),
        ([Some("c1"), Some("c1")], ["a", "b"], &[31], "invalid", "both have built one commit"),
        ([Some("c1"), None], ["a", "a"], &[31], "invalid", "the same files need no commit"),
        ([Some("c1"), Some("c2")], ["a", "a"], &[31], "unknown", "no commit had all runs"),
    ] {
        let shards = tempfile::tempdir().unwrap();
        let results = tempfile::tempdir().unwrap();
        for (index, run) in [panicked_in(&[12]), panicked_in(lines)].into_iter().enumerate() {
            let mut night = with_entries(&entries, vec![run]);
            night.header.shard = Shard { number: index + 1, count: 2 };
            night.header.commit = commits[index].map(str::to_owned);
            night.header.files = files[index].to_owned();
            let mut writer = JournalWriter::create(shards.path(), night.header).unwrap();
            writer.append(JournalLine::Run(Box::new(night.runs.remove(0)))).unwrap();
            writer.append(JournalLine::End).unwrap();
        }

        let merged = merge(&[shards.path().to_owned()], results.path(), true).unwrap();
        let result = judged(&merged, &[]);
        assert!(result.starts_with(verdict), "{why}: {result}");
    }
}

#[test]
fn a_known_crash_does_not_hide_that_no_node_takes_over() {
    let with_recovery = |fact: &str| {
        let recovery = Check::new("recovery", Verdict::Valid, "").figure(fact, true);
        let reach = Reach::of(&VerdictDocument::of("", vec![recovery]));
        RunRecord { reach, nodes: Some(3), ..panicked_in(&[12]) }
    };
    let entries = entry(&id(&panicked_in(&[12])), "");
    for (facts, verdict, why) in [
        (["silent_after_crash", "other"], "unknown", "no run saw a failover"),
        (["silent_after_crash", "failover_seen"], "valid", "another run saw one"),
        (["other", "other"], "valid", "the cluster has served after the crash"),
    ] {
        let result = judged(&with_entries(&entries, facts.map(with_recovery).into()), &[]);
        assert!(result.starts_with(verdict), "{why}: {result}");
    }

    for (system, nodes, setting, verdict, why) in [
        ("reference", 3, "faults = 'kill'", "valid", "other faults test the same cluster"),
        ("other", 3, "", "unknown", "another system shows nothing"),
        ("reference", 5, "", "unknown", "the seed chose more nodes, of which one may take over"),
        ("reference", 3, "election = '2s'", "unknown", "other timers may let a node take over"),
    ] {
        let mut elsewhere = with_recovery("failover_seen");
        elsewhere.system = system.to_owned();
        elsewhere.nodes = Some(nodes);
        elsewhere.id.combination = 1;
        elsewhere.failures.clear();
        elsewhere.verdict = Verdict::Valid;

        let runs = vec![with_recovery("silent_after_crash"), elsewhere];
        let result = judged(&with_entries(&format!("[[runs]]\n{setting}\n{entries}"), runs), &[]);
        assert!(result.starts_with(verdict), "{why}: {result}");
    }
}

#[test]
fn the_record_of_a_valid_run_has_the_size_of_its_cluster() {
    let runs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../reader/testdata/report");
    let document = VerdictDocument::of("valid", vec![Check::new("crashes", Verdict::Valid, "")]);
    let id = RunId { repetition: 0, combination: 0 };
    let record = RunRecord::new(id, &RunCommand::default(), &document, &runs);
    assert_eq!(record.nodes, Some(5), "the plan says so, but no flag does");
}
