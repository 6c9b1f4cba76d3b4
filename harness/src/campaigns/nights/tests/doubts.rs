//! Tests which doubts keep a night from passing, and what can clear one: another run, or an entry of the plan.

use super::*;
use CheckName::{Coverage, Crashes, Isolation, Linearizable, Recovery};
use Verdict::{Invalid, Unknown, Valid};

const ABORT: &str = "assertion failed: the log has a gap\nAborted";

fn kill() -> Subject {
    Subject::Fault("kill".to_owned())
}

fn untested(subject: Subject) -> Doubt {
    Doubt::untested(subject, "it never happened", "run longer")
}

fn doubtful_exit(node: &str) -> Doubt {
    let text = format!("{node} ended by itself: KeyError; the error may be uncaught");
    Doubt::suspicious(text, "read the logs")
}

fn undecided_keys() -> Doubt {
    Doubt::suspicious("the search left 2 keys undecided", "")
}

fn found(name: CheckName, finding: Finding) -> Check {
    let mut check = Check::passed(name, "");
    check.set_findings([finding]);
    check
}

fn doubting(name: CheckName, doubt: Doubt) -> RunRecord {
    checked(vec![Check::doubted(name, doubt)])
}

/// Returns a valid run that has tested these subjects.
fn testing(subjects: impl IntoIterator<Item = Subject>) -> RunRecord {
    let mut check = Check::passed(Coverage, "");
    check.tested.extend(subjects);
    checked(vec![check])
}

fn in_second_combination(run: RunRecord) -> RunRecord {
    RunRecord { id: RunId { repetition: 0, combination: 1 }, ..run }
}

fn doubt_entry(id: &str) -> String {
    format!("[[known]]\ndoubt = '{id}'\nreason = 'bug 7'\n")
}

/// Returns the verdict of a night, and the ids of the doubts in its `night.json`.
fn judged(entries: &str, runs: Vec<RunRecord>) -> (Verdict, Vec<String>) {
    let night = with_entries(entries, runs);
    let summary = NightSummary::new(&night, &[]);
    let published = json!(summary);
    let doubts = published["doubts"].as_array().unwrap().iter();
    (summary.verdict, doubts.map(|doubt| doubt["id"].as_str().unwrap().to_owned()).collect())
}

/// Asserts that a night passes with the listed failure of `failed`, unless the check `name` has the doubt too.
#[track_caller]
fn assert_is_not_hidden(failed: Check, conditions: &str, name: CheckName, doubt: Doubt) {
    let entries = entry(&failed.findings[0].id(), conditions);
    let mut checks = vec![failed];
    assert_eq!(judged(&entries, vec![checked(checks.clone()); 2]), (Valid, Vec::new()));

    if !checks[0].is(name) {
        checks.push(Check::passed(name, ""));
    }
    checks.last_mut().unwrap().add_doubt(doubt.clone());
    // A night reads its runs from their `verdict.json`.
    let run = checked(serde_json::from_value(json!(checks)).unwrap());
    assert_eq!(run.verdict, Invalid);
    assert_eq!(judged(&entries, vec![run.clone(); 2]), (Unknown, vec![doubt.id.clone()]));

    let night = with_entries(&entries, vec![run]);
    let summary = NightSummary::new(&night, &[]);
    let junit = formats::junit(&summary);
    assert!(!junit.contains("<skipped"), "{junit}");
    let screen = formats::terminal(&summary, "index.html", &Default::default());
    for page in [screen, junit, formats::markdown(&summary), html::page(&summary)] {
        assert!(page.contains(&doubt.id), "{page}");
    }
}

#[test]
fn a_listed_crash_does_not_hide_an_untested_fault() {
    assert_is_not_hidden(found(Crashes, crash(ABORT)), "log = 'a gap'", Coverage, untested(kill()));
}

#[test]
fn a_listed_stale_read_does_not_hide_a_doubtful_exit() {
    let stale = found(Linearizable, Finding::of_answer_kind(FailureKind::StaleRead));
    assert_is_not_hidden(stale, "", Crashes, doubtful_exit("n2"));
}

#[test]
fn a_listed_crash_does_not_hide_a_doubtful_exit() {
    let abort = found(Crashes, crash(ABORT));
    assert_is_not_hidden(abort, "log = 'a gap'", Crashes, doubtful_exit("n2"));
}

#[test]
fn a_listed_wrong_answer_does_not_hide_what_its_own_check_left_open() {
    let seems_lost = Doubt::suspicious("a commit seems lost", "");
    for (name, doubt) in [(Isolation, seems_lost), (Linearizable, undecided_keys())] {
        let stale = found(name, Finding::of_answer_kind(FailureKind::StaleRead));
        assert_is_not_hidden(stale, "", name, doubt);
    }
}

#[test]
fn a_listed_crash_does_not_hide_that_no_node_takes_over() {
    let failover = untested(Subject::Claim("survives".to_owned()));
    assert_is_not_hidden(found(Crashes, crash(ABORT)), "log = 'a gap'", Recovery, failover);
}

#[test]
fn a_run_with_slower_timers_does_not_clear_a_doubtful_exit() {
    let ended_early = Check::doubted(Coverage, untested(Subject::Work));
    // The run with slower timers makes up for the work that the first run has left untested.
    let slower = RunRecord { has_slower_timers: true, ..testing([]) };
    let runs = vec![checked(vec![ended_early.clone()]), slower.clone()];
    assert_eq!(judged("", runs), (Valid, Vec::new()));

    let exit = doubtful_exit("n2");
    let given_up = checked(vec![ended_early, Check::doubted(Crashes, exit.clone())]);
    assert_eq!(judged("", vec![given_up, slower]), (Unknown, vec![exit.id]));
}

#[test]
fn only_a_run_of_the_same_combination_makes_up_for_an_untested_subject() {
    let flap = Subject::Fault("flap".to_owned());
    let lacking = |tested: Subject, missing: Subject| {
        let mut check = Check::doubted(Coverage, untested(missing));
        check.tested.insert(tested);
        checked(vec![check])
    };
    let open = (Unknown, vec!["untested-kill".to_owned()]);
    let passed = (Valid, Vec::new());

    for (other, expected, why) in [
        (testing([kill()]), &passed, "the other run has tested it"),
        (lacking(kill(), flap.clone()), &passed, "each run has what the other lacks"),
        (lacking(flap.clone(), kill()), &open, "both runs lack it"),
        (testing([flap.clone()]), &open, "the other run did not choose it"),
        (testing([Subject::Case("kill".to_owned())]), &open, "only the name is the same"),
        (lacking(kill(), Subject::Work), &open, "a run without work has tested nothing"),
    ] {
        assert_eq!(judged("", vec![lacking(flap.clone(), kill()), other]), *expected, "{why}");
    }

    let runs = vec![lacking(flap, kill()), in_second_combination(testing([kill()]))];
    assert_eq!(judged("nodes = [3, 5]", runs), open, "another cluster shows nothing");
}

#[test]
fn no_run_makes_up_for_a_suspicious_doubt() {
    let exit = doubtful_exit("n2");
    let mut runs = vec![checked(vec![Check::passed(Crashes, "")]); 11];
    runs.push(doubting(Crashes, exit.clone()));
    assert_eq!(judged("", runs), (Unknown, vec![exit.id]));
}

#[test]
fn an_entry_for_a_doubt_excuses_only_that_doubt() {
    let exit = |node| doubting(Crashes, doubtful_exit(node));
    let (exit_id, keys_id) = (doubtful_exit("n2").id, undecided_keys().id);
    let no_kill = || doubting(Coverage, untested(kill()));
    let no_flap = doubting(Coverage, untested(Subject::Fault("flap".to_owned())));
    let beside = |check| checked(vec![Check::doubted(Crashes, doubtful_exit("n2")), check]);
    let undecided = beside(Check::doubted(Linearizable, undecided_keys()));

    for (listed, runs, verdict, open, why) in [
        (&*exit_id, vec![exit("n2"), exit("n3")], Valid, None, "the node is no part of the id"),
        (&exit_id, vec![undecided], Unknown, Some(&*keys_id), "the run has another suspicion"),
        (&exit_id, vec![exit("n2"), no_kill()], Unknown, Some("untested-kill"), "a class lacks"),
        (&exit_id, vec![beside(broken(&["lost"]))], Invalid, None, "the run has a failure"),
        ("untested-kill", vec![no_kill()], Valid, None, "the class is listed"),
        ("untested-kill", vec![no_kill(), no_flap], Unknown, Some("untested-flap"), "one is not"),
    ] {
        let open = Vec::from_iter(open.map(str::to_owned));
        assert_eq!(judged(&doubt_entry(listed), runs), (verdict, open), "{why}");
    }
}

#[test]
fn an_entry_for_a_doubt_covers_only_one_system() {
    let run = doubting(Coverage, untested(kill()));
    let with = |id: &str| {
        let entries = format!("system = ['reference', 'etcd']\n{}", doubt_entry(id));
        judged(&entries, vec![run.clone(), in_second_combination(run.clone())])
    };

    // With two systems, each has an id of its own for the doubt. Listing one id leaves the other open.
    let (verdict, ids) = with("untested-kill");
    assert_eq!((verdict, ids.len()), (Unknown, 2), "the entry names no system");
    assert_eq!(with(&ids[0]), (Unknown, ids[1..].to_vec()));
}

#[test]
fn a_listed_doubt_does_not_excuse_a_run_with_an_error() {
    let error = record(Verdict::Error, "no disk");
    let entries = doubt_entry(&error.doubts[0].id);
    assert_eq!(judged(&entries, vec![testing([]), error]).0, Unknown);
}

#[test]
fn a_bad_entry_for_a_doubt_is_refused() {
    let no_kill = doubt_entry("untested-kill");
    for (text, expected) in [
        (entry("untested-kill", ""), "under the wrong key"),
        (doubt_entry(&lost_id()), "under the wrong key"),
        (format!("{no_kill}fault = 'kill'"), "no other key"),
        (format!("{no_kill}id = '{}'", lost_id()), "no other key"),
        (doubt_entry("untested-work"), "cannot be listed"),
        (doubt_entry("untested-work@5d41b0"), "cannot be listed"),
        ("[[known]]\ndoubt = 'untested-kill'".to_owned(), "no `reason`"),
    ] {
        let message = parse("plan", &format!("[[runs]]\n{text}")).unwrap_err().message;
        assert!(message.contains(expected), "{message}");
    }
}

#[test]
fn a_doubt_is_published_once_with_its_remedy_and_its_runs() {
    let in_folder = |folder: &str, run| RunRecord { folder: folder.to_owned(), ..run };
    let runs = vec![
        in_folder("a", doubting(Coverage, untested(kill()))),
        in_folder("b", doubting(Crashes, doubtful_exit("n2"))),
        in_folder("c", doubting(Crashes, doubtful_exit("n3"))),
    ];

    // Both exits are one doubt, because the node is no part of its id. A suspicious doubt comes first.
    let Doubt { id, text, remedy, .. } = doubtful_exit("n2");
    let expected = json!([
        {"id": id, "command": "harness run", "text": text, "remedy": remedy, "folders": ["runs/b", "runs/c"]},
        {
            "id": "untested-kill", "command": "harness run", "text": "it never happened",
            "remedy": "run longer", "folders": ["runs/a"],
        },
    ]);
    assert_eq!(json!(NightSummary::new(&night(1, runs), &[]))["doubts"], expected);
}

#[test]
fn a_class_that_no_run_chose_is_only_a_warning() {
    let unchosen = vec!["clock".to_owned(), "kill".to_owned()];
    let night = night(1, vec![RunRecord { unchosen, ..testing([]) }, testing([kill()])]);
    let summary = NightSummary::new(&night, &[]);
    assert_eq!(summary.verdict, Valid);
    // The second run has tested `kill`, so the warning names only `clock`.
    assert!(formats::junit(&summary).contains("tested clock;"), "{:?}", summary.warnings);
}
