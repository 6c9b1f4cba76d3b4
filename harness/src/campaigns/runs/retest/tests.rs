//! Retests of made-up runs, which have a plan and a verdict.

use super::Status::{Fixed, NotFixed, Unknown};
use super::counts::StateCounts;
use super::original::Work;
use super::*;
use crate::campaigns::batch::{FailureRate, failed_code, trials};
use crate::campaigns::nights::past::{PastRun, PastRuns};
use faults::Random;
use plans::{Plan, Request};
use records::RunFolder;
use records::limits::{Limit, LimitNote};
use records::values::exit::Exit;
use records::values::seed::Seed;
use serde_json::{from_value, json};
use std::sync::LazyLock;
use std::time::Duration;
use tempfile::TempDir;
use verdict::failures::{Finding, Gravity};
use verdict::trials::RunRow;
use verdict::{Check, OutcomeCounts, Verdict, VerdictDocument};

/// Gives the words of a replay, from the number of its original and its own number.
///
/// The words are those of [`document`]: `""` is a replay that passes, and `"a"` is one with the crash `a`.
type Code = fn(usize, usize) -> &'static str;

static PLAN: LazyLock<Plan> =
    LazyLock::new(|| Plan::resolve(&Request::default(), Seed(1)).unwrap());

/// Returns a crash. Its place may follow the error after ` · `.
fn crash(text: &str) -> Finding {
    let (error, place) = text.split_once(" ·").unwrap_or((text, ""));
    let parts = json!({"error": error, "place": place.trim()});
    let signature = from_value(json!({"kind": "crash", "detail": text, "crash": parts})).unwrap();
    let crash = Finding::new(signature, Gravity::Crash, text);
    Finding { check: "crashes".to_owned(), ..crash }
}

/// Returns a complete run with a failure for each word: a kind of wrong answer if it has a dash, or else the error of a
/// crash, with `~` for a space. The word `slow` stands for a tenth of the usual successes, and `cut` for a run that
/// ended before it had tested anything.
fn document(words: &str) -> VerdictDocument {
    let failures = words.split_whitespace().filter(|word| !["slow", "cut"].contains(word));
    let (kinds, errors): (Vec<_>, Vec<_>) = failures.partition(|word| word.contains('-'));
    let answers = kinds.iter().map(|kind| Finding::of_answer_kind((*kind).to_owned().into()));
    let check = |name, found: Vec<Finding>| {
        let verdict = if found.is_empty() { Verdict::Valid } else { Verdict::Invalid };
        let mut check = Check::new(name, verdict, "");
        check.set_findings(found);
        check
    };
    let coverage = if words.contains("cut") { Verdict::Unknown } else { Verdict::Valid };
    let checks = vec![
        check("linearizable", answers.collect()),
        check("crashes", errors.iter().map(|error| crash(&error.replace('~', " "))).collect()),
        Check::new("coverage", coverage, ""),
    ];

    let mut document = VerdictDocument::of("", checks);
    let ok = if words.contains("slow") { 100 } else { 1_000 };
    document.counts.insert("write".to_owned(), OutcomeCounts { ok, ..OutcomeCounts::default() });
    document.seconds.run = PLAN.time.as_secs_f64();
    document
}

fn write_run(folder: &RunFolder, document: &VerdictDocument) {
    std::fs::create_dir_all(folder.root()).unwrap();
    PLAN.write_to(folder).unwrap();
    records::write_json(&folder.verdict(), document).unwrap();
}

/// A series on the version `old`.
struct Series {
    _top: TempDir,
    scope: Scope,
}

impl Series {
    /// Commas separate the words of the runs.
    ///
    /// `"a, a b, , "` is four runs: one with the crash `a`, one with the crashes `a` and `b`, and two that passed.
    fn of(words_of_runs: &str) -> Self {
        let top = tempfile::tempdir().unwrap();
        let mut runs = Vec::new();
        for (number, words) in words_of_runs.split(',').enumerate() {
            let folder = RunFolder::at(&top.path().join(number.to_string()));
            let document = document(words);
            if document.verdict == Verdict::Invalid {
                write_run(&folder, &document);
                failed_code::keep_version(&folder, "old");
            }
            runs.push(PastRun::new(folder, &document.failures));
        }
        Self { _top: top, scope: Scope::of_series(PastRuns { runs, gaps: Vec::new() }) }
    }

    /// Returns what a retest covers if the files now have this `version`.
    fn on(&self, version: &str) -> Scope {
        let mut scope = self.scope.clone();
        scope.failed.iter_mut().for_each(|run| run.code = Some(version.to_owned()));
        scope
    }

    /// Plays a retest of this version.
    fn retest(&self, version: &str, code: Code) -> Retest {
        played(&self.on(version), code)
    }

    /// Measures the old code, and returns how many replays that took.
    fn measure(&self, code: impl FnMut(usize, usize) -> &'static str) -> usize {
        replays(&played(&self.on("new").of_old_code(|_| Some("old".to_owned())), code))
    }

    /// Returns the counts of the first failure, before any replay of a new version.
    fn counts(&self) -> counts::RunCounts {
        *Retest::new(&self.on("newest")).answers[0].counts()
    }

    /// Notes that a shrunk schedule of the first run has failed in ten of ten runs. Its number as an original is 100.
    fn shrink(&self, words: &str) {
        let failed = &self.scope.failed[0].past.folder;
        let example = RunFolder::at(&failed.shrink_trials().join("100"));
        write_run(&example, &document(words));
        for _ in 0..10 {
            trials::append(
                failed,
                &RunRow::new(failed, &example, &document(words), "small", "old"),
            );
        }
    }
}

/// Plays a retest in no time.
fn played(scope: &Scope, mut code: impl FnMut(usize, usize) -> &'static str) -> Retest {
    let mut retest = Retest::new(scope);
    for number in 0.. {
        let Some(replay) = retest.next() else { break };
        let original = replay.played.name().parse().or_else(|_| replay.failed.name().parse());
        let run = RunFolder::at(&replay.failed.retests().join(format!("{number:04}")));
        retest.add(&replay, &run, &document(code(original.unwrap(), number)));
    }
    retest.save();
    retest
}

fn replays(retest: &Retest) -> usize {
    retest.originals.iter().map(|original| original.started).sum()
}

fn statuses(retest: &Retest) -> Vec<Status> {
    retest.answers.iter().map(answer::Answer::status).collect()
}

#[test]
fn each_failure_gets_its_own_answer_and_the_worst_decides() {
    // The statuses are those of `a` and `b`. In the series below, runs 0 to 3 have `a`, and runs 2 to 5 have `b`.
    let rows: [(Code, [Status; 2], Exit, &str); 5] = [
        (|_, _| "", [Fixed, Fixed], Exit::Valid, "both are fixed"),
        (|run, _| if run > 1 { "b" } else { "" }, [Fixed, NotFixed], Exit::Invalid, "one remains"),
        (
            |run, _| if run == 5 { "a" } else { "" },
            [NotFixed, Fixed],
            Exit::Invalid,
            "one has moved to a run that did not have it",
        ),
        (
            |_, replay| if replay == 2 { "c" } else { "" },
            [Unknown, Unknown],
            Exit::Unknown,
            "either crash may have got another message",
        ),
        (|_, _| "slow", [Unknown, Unknown], Exit::Unknown, "the server hardly works"),
    ];
    for (code, expected, exit, why) in rows {
        let retest = Series::of("a, a, a b, a b, b, b").retest("new", code);
        assert_eq!((statuses(&retest), retest.exit()), (expected.to_vec(), exit), "{why}");
    }
}

#[test]
fn a_chosen_failure_decides_alone_and_otherwise_any_failure_of_a_replay_counts() {
    let series = Series::of("a, a, a, a, a b");
    let mut chosen = series.on("new");
    chosen.wanted = Some(crash("a").id());
    let mut first_run = series.on("newer");
    first_run.failed.truncate(1);

    // Every replay has the crash `b` in place of `a`. That spoils the exit code, unless only `a` is wanted.
    for (scope, exit) in [(chosen, Exit::Valid), (first_run, Exit::Unknown)] {
        let retest = played(&scope, |_, _| "b");
        assert_eq!(statuses(&retest), [Fixed], "the old code had the other crash too");
        assert_eq!((retest.also_found.len(), retest.exit()), (1, exit));
    }
}

#[test]
fn similar_crashes_with_two_ids_do_not_share_a_rate() {
    let [bare, placed] = ["a ·", "a · main"].map(crash);
    assert!(bare.signature.may_equal(&placed.signature), "another build could have either");

    let retest = Retest::new(&Series::of("a~·, a~·, a~·, a~·, a~·~main").on("new"));
    let failures = Vec::from_iter(retest.answers.iter().map(|it| it.counts().before.failures));
    assert_eq!(failures, [4, 1], "each id counts only its own runs");
}

#[test]
fn a_series_needs_the_passes_that_its_rate_demands() {
    // `count` is the number of replays, all of which pass. Six is the minimum, even if no fix can be shown.
    for (runs, expected, count, why) in [
        ("a, a, a, a", Fixed, 6, "no fix has fewer passes"),
        ("a, a, a, ", Fixed, 11, "3 of 4 against 0 of 11 has a chance below 1 %"),
        ("a, a, a, a, a, a, a, a", Fixed, 8, "each failed run is replayed"),
        ("a, , , ", Unknown, 6, "one failure gives no rate"),
        (&format!("a, a{}", ",".repeat(30)), Unknown, 6, "the passes before make it rare"),
    ] {
        let retest = Series::of(runs).retest("new", |_, _| "");
        assert_eq!((statuses(&retest), replays(&retest)), (vec![expected], count), "{why}");
    }
}

#[test]
fn only_runs_with_the_setup_of_a_failed_run_count() {
    let mut series = Series::of("a, a, , ");
    // One of the two passes has another setup, which leaves three runs.
    series.scope.series[3].setup = "steered".to_owned();
    assert_eq!(series.counts().before, FailureRate { failures: 2, runs: 3 });
}

#[test]
fn one_run_cannot_supply_the_passes_of_another() {
    // Run 0 never tests for the failure again, and may have had a second bug with that id.
    let retest = Series::of("a, a, a, a").retest("new", |run, _| if run == 0 { "cut" } else { "" });

    // A run counts with at most one pass more than the run with the fewest, so the other three supply one each.
    assert_eq!((retest.answers[0].counts().passes, statuses(&retest)), (3, vec![Unknown]));
}

#[test]
fn unchanged_files_and_missing_runs_give_no_pass() {
    let series = Series::of("a, a, a, a, a");
    assert_eq!(statuses(&series.retest("old", |_, _| "")), [Unknown], "nothing has changed");

    let damaged = played(&Scope { gaps: vec![String::new()], ..series.on("new") }, |_, _| "");
    let answer = (statuses(&damaged), damaged.exit());
    assert_eq!(answer, (vec![Fixed], Exit::Unknown), "the lost run may have had another failure");

    let mut incomplete = series.on("new");
    incomplete.failed[4].code = None;
    let statuses = statuses(&played(&incomplete, |_, _| ""));
    assert_eq!(statuses, [Unknown], "the run that cannot be replayed may have had another bug");
}

#[test]
fn a_partial_fix_raises_the_bar_for_the_next_and_is_never_fixed_itself() {
    let series = Series::of("a, a, a, a");

    // Only one replay fails. The search for a second failure ends at 12 replays, which is twice the minimum of passes.
    let half = series.retest("half", |_, replay| if replay == 5 { "a" } else { "" });
    assert_eq!(
        (statuses(&half), replays(&half)),
        (vec![NotFixed], 12),
        "it seeks a second failure"
    );
    assert_eq!(series.counts().needed_passes(), Some(53), "at 1 in 12, 52 passes are too likely");
    assert_eq!(statuses(&series.retest("half", |_, _| "")), [Unknown], "these files have failed");
}

#[test]
fn a_retest_before_the_fix_measures_the_rate_of_a_single_failure() {
    let series = Series::of("a, , , ");
    assert_eq!(replays(&series.retest("old", |_, _| "a")), 4, "four failures give a rate");
    assert_eq!(series.counts().before, FailureRate { failures: 4, runs: 4 });
    assert_eq!(series.retest("new", |_, _| "").exit(), Exit::Valid);
}

#[test]
fn the_old_code_is_played_once_until_its_rate_is_known_or_useless() {
    // The series; the replays of the old code; how many the first measurement takes; the status after a fix.
    let rows: [(&str, Code, usize, Status, &str); 6] = [
        ("a, , , ", |_, _| "a", 4, Fixed, "four failed replays replace the other seeds"),
        ("a, , , ", |_, replay| ["a", ""][replay % 2], 7, Fixed, "4 of 7 take more passes"),
        ("a, , , ", |_, _| "", 6, Unknown, "the replays cannot show the failure on any code"),
        ("a, a, a, a", |_, _| "a", 0, Fixed, "the series has given the rate"),
        ("a b, , , ", |_, _| "a b", 4, Fixed, "one replay counts for both failures"),
        ("a", |_, _| "a", 4, Fixed, "one run that was picked for failing gives no rate"),
    ];
    for (runs, code, count, expected, why) in rows {
        let series = Series::of(runs);
        // The second measurement finds the replays of the first, and adds none.
        assert_eq!([series.measure(code), series.measure(code)], [count, 0], "{why}");
        let statuses = statuses(&series.retest("new", |_, _| ""));
        assert!(statuses.iter().all(|status| *status == expected), "{why}");
    }
}

#[test]
fn a_copy_that_never_has_the_failure_says_nothing_about_the_old_code() {
    let series = Series::of("a, a, , ");
    // The copy has run the new code, in which the crash has another message.
    let code: Code = |_, replay| if replay == 0 { "b" } else { "" };
    series.measure(code);

    let before = FailureRate { failures: 2, runs: 4 };
    assert_eq!(series.counts().before, before, "its passes do not lower the rate");
    assert_eq!(statuses(&series.retest("new", code)), [Unknown], "its crash is still a new one");
}

#[test]
fn a_missed_write_neither_accuses_a_loss_nor_goes_unreported() {
    let series = Series::of("lost-write, lost-write, lost-write, lost-write");
    // The missed write may be the loss or another bug. So the loss is not fixed for sure, and the write is reported.
    let retest = series.retest("new", |_, replay| if replay == 4 { "missed-write" } else { "" });
    assert_eq!((statuses(&retest), retest.also_found.len()), (vec![Unknown], 1));
}

#[test]
fn a_loss_in_the_replay_of_another_run_is_not_dropped() {
    let series = Series::of("missed-write, missed-write, missed-write, a, a, a");
    let retest = series.retest("new", |run, _| if run == 5 { "lost-write" } else { "" });
    assert_eq!(retest.exit(), Exit::Invalid, "the missed writes may have been that loss");
}

#[test]
fn a_measurement_ends_although_one_run_cannot_be_replayed() {
    // Two of 20 runs have failed, and only the first has a copy of its code.
    let series = Series::of(&format!("a, a{}", ",".repeat(18)));
    let has_copy = |run: &scope::FailedRun| run.past.folder.name() == "0";
    let old = series.on("new").of_old_code(|run| has_copy(run).then(|| "old".to_owned()));
    let measurement = played(&old, |_, replay| if replay < 50 { "" } else { "a" });
    assert_eq!(replays(&measurement), 6, "it gives up after six passes");
}

#[test]
fn a_shrunk_schedule_supplies_the_passes_and_the_own_plan_must_pass_too() {
    let remains = "the shrunk failure went from 10 of 10 to 0 of 6; another loss remains";
    // Run 0 is the own plan of the failed run. The other original is the shrunk schedule.
    let rows: [(Code, Status, bool, &str); 4] = [
        (|_, _| "", Fixed, false, "both pass"),
        (|run, _| if run == 0 { "lost-write" } else { "" }, NotFixed, true, "a second bug remains"),
        (|run, _| if run == 0 { "cut" } else { "" }, Unknown, false, "the own plan tests nothing"),
        (|run, _| if run == 0 { "" } else { "lost-write" }, NotFixed, false, "the bug remains"),
    ];
    for (code, expected, shows_progress, why) in rows {
        let series = Series::of("lost-write");
        series.shrink("lost-write");
        assert_eq!(series.measure(code), 0, "the rate is known");

        let retest = series.retest("new", code);
        assert_eq!(statuses(&retest), [expected], "{why}");
        let progress = summary::progress(&retest.answers[0]);
        assert_eq!(progress.as_deref() == Some(remains), shows_progress, "{why}: {progress:?}");
    }
}

#[test]
fn a_run_without_an_excluded_class_must_still_fail_on_the_old_code() {
    // These are the replays of the old code, in which run 0 has no pauses. On the new code, all replays pass.
    let rows: [(Code, Status, &str); 2] = [
        (|_, _| "a", Fixed, "the failure needs no pause"),
        (|run, _| if run == 0 { "" } else { "a" }, Unknown, "the first run's failure needed it"),
    ];
    for (old_code, expected, why) in rows {
        let mut series = Series::of("a, a, a, a, a");
        series.scope.failed[0].excluded = vec!["pause".to_owned()];
        series.measure(old_code);
        assert_eq!(statuses(&series.retest("new", |_, _| "")), [expected], "{why}");
    }
}

#[test]
fn a_replay_that_ends_early_is_no_pass_at_full_length() {
    let series = Series::of("a, a, a, a");
    let mut retest = Retest::new(&series.on("new"));
    let replay = retest.next().unwrap();
    assert_eq!(replay.work_limit, None, "the first replay of a run has the full length");

    let cut = Replay { work_limit: Some(Duration::from_secs(1)), ..replay };
    retest.add(&cut, &RunFolder::at(&cut.failed.retests()), &document(""));
    assert!(retest.answers[0].own.members[0].needs_whole_pass);
}

#[test]
fn crash_states_that_start_replace_a_rate_but_not_the_replays() {
    // The first column says whether the new server starts on the crash states that ended the old one.
    let rows: [(bool, Code, Status, &str); 3] = [
        (true, |_, _| "", Fixed, "the states and the replays pass"),
        (true, |_, _| "a", NotFixed, "the state did not stand for the failure"),
        (false, |_, _| "", Unknown, "the state fails, and one failed run gives no rate"),
    ];
    for (shows_fix, code, expected, why) in rows {
        let series = Series::of("a, , , ");
        let mut scope = series.on("new");
        let rate = FailureRate::default();
        let counts = StateCounts { before: rate, now: rate, shows_fix };
        scope.states.insert((String::new(), crash("a").id()), counts);
        assert_eq!(statuses(&played(&scope, code)), [expected], "{why}");
    }
}

#[test]
fn luck_rarely_fixes_a_failure_of_a_series() {
    const SERIES: u64 = 300;

    // The retested code still has the bug, so every `Fixed` is wrong. That may happen in at most 1 % of the series.
    for (has_copy, percentages) in [(false, [0, 5, 10, 25]), (true, [0, 10, 30, 60])] {
        let mut fixed = 0;
        for seed in 0..SERIES {
            // Only some seeds can show the bug, and those only sometimes.
            let mut random = Random::new(seed, 0);
            let chances = Vec::from_iter((0..16).map(|_| percentages[random.draw() as usize % 4]));
            let mut words = |run: usize| if random.chance(chances[run]) { "a" } else { "" };
            let series = Series::of(&Vec::from_iter((0..16).map(&mut words)).join(","));
            if has_copy {
                series.measure(|run, _| words(run));
            }
            fixed +=
                u64::from(statuses(&played(&series.on("new"), |run, _| words(run))) == [Fixed]);
        }
        assert!(fixed * 100 <= SERIES, "{fixed} of {SERIES}; with a copy: {has_copy}");
    }
}

#[test]
fn a_replay_whose_data_has_left_the_simulated_disk_does_not_pass() {
    let series = Series::of("a, a");
    let [original, replay] = [0, 1].map(|run| &series.scope.failed[run].past.folder);
    // Returns whether the replay counts as a pass, if the failure came after a fault of this class.
    let passes = |class: &str| {
        let failure = Finding { faults_before: [class.to_owned()].into(), ..crash("a") };
        Work::read(original).shortfall(&failure, replay, &document("")).is_none()
    };

    LimitNote::of_run(Limit::OutsideData, "").append_to(&replay.limits()).unwrap();
    assert!(!passes("partition"), "the original did not meet that limit");
    LimitNote::of_run(Limit::OutsideData, "").append_to(&original.limits()).unwrap();
    assert!(passes("partition") && !passes("power-loss"), "a power loss may have spared more");
}
