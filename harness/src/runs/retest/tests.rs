//! Retests of made-up runs, which have a plan and a verdict.

use super::Status::{AlsoFound, Fixed, NotFixed, Unknown};
use super::counts::StateCounts;
use super::result::Doubt;
use super::*;
use crate::batch::{CopyTrials, FailureRate, SeriesTrials, failed_code};
use faults::Random;
use reader::verdicts::failures::{Finding, Gravity};
use reader::verdicts::{Check, OutcomeCounts, Verdict};
use records::limits::{Limit, LimitNote};
use records::values::seed::Seed;
use runner::plans::{Plan, Request};
use serde_json::{from_value, json};
use std::sync::LazyLock;
use tempfile::TempDir;

/// The folders of the old code's replays sort after those of other retests.
const FIRST_OLD_REPLAY: usize = 1_000;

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
/// crash, with `~` for a space. The word `slow` stands for a tenth of the usual successes, `cut` for a run that
/// ended before it had tested anything, and `instant` for a run that took no time.
fn document(words: &str) -> VerdictDocument {
    let failures =
        words.split_whitespace().filter(|word| !["slow", "cut", "instant"].contains(word));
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
    document.seconds.run = if words.contains("instant") { 0.0 } else { PLAN.time.as_secs_f64() };
    document
}

/// A series on the version `old`.
struct Series {
    top: TempDir,
    runs: Vec<PastRun>,
}

impl Series {
    /// Commas separate the words of the runs.
    fn of(runs: &str) -> Self {
        let mut series = Self { top: tempfile::tempdir().unwrap(), runs: Vec::new() };
        let mut trials = SeriesTrials::default().with_version("old");
        for (number, words) in runs.split(',').enumerate() {
            let folder = RunFolder::at(&series.top.path().join(number.to_string()));
            let document = document(words);
            if document.verdict == Verdict::Invalid {
                std::fs::create_dir(folder.root()).unwrap();
                PLAN.write_to(&folder).unwrap();
                records::write_json(&folder.verdict(), &document).unwrap();
                failed_code::keep_version(&folder, "old");
            }
            trials.add(&PLAN, Vec::new(), &folder, &document);
            series.runs.push(PastRun::of(&folder, &document));
        }
        series
    }

    fn retest(&self, version: &str) -> SeriesRetest {
        SeriesRetest::new(self.runs.clone(), None, &RetestSettings::of_version(version))
    }

    /// Measures the old code, and returns how many replays that took. `words` is as for [`play`].
    fn measure(&self, words: impl FnMut(usize, usize) -> &'static str) -> usize {
        let trials = CopyTrials::default();
        let settings = RetestSettings::of_version("new").for_old_code("old", &trials);
        let mut measurement = SeriesRetest::new(self.runs.clone(), None, &settings);
        let played = play_from(FIRST_OLD_REPLAY, &mut measurement, words);
        trials.commit();
        played
    }
}

/// Plays a retest in no time. `words` gets the number of the original and that of the replay. Returns how many it played.
fn play(retest: &mut dyn Retest, words: impl FnMut(usize, usize) -> &'static str) -> usize {
    play_from(0, retest, words)
}

/// Like [`play`]. The names of the replays' folders count from `first`.
fn play_from(
    first: usize,
    retest: &mut dyn Retest,
    mut words: impl FnMut(usize, usize) -> &'static str,
) -> usize {
    let mut played = 0;
    while let Some(replay) = retest.next(Duration::ZERO) {
        let original = replay.original.name().parse().unwrap();
        let run = RunFolder::at(&replay.retested.retests().join(format!("{:04}", first + played)));
        retest.add(&replay, &run, &document(words(original, played)));
        played += 1;
    }
    played
}

fn statuses(retest: &dyn Retest) -> Vec<Status> {
    retest.results().iter().map(RetestResult::status).collect()
}

#[test]
fn each_failure_of_a_series_gets_its_own_answer() {
    type Code = fn(usize, usize) -> &'static str;
    let rows: [(Code, &[Status], Exit, &str); 5] = [
        (|_, _| "", &[Fixed, Fixed], Exit::Valid, "both are fixed"),
        (|run, _| if run > 1 { "b" } else { "" }, &[Fixed, NotFixed], Exit::Invalid, "one remains"),
        (
            |run, _| if run == 3 { "a" } else { "" },
            &[NotFixed, Fixed],
            Exit::Invalid,
            "one of its runs had a second bug with that id",
        ),
        (
            |_, replay| if replay == 2 { "c" } else { "" },
            &[Unknown, Unknown, AlsoFound],
            Exit::Invalid,
            "either crash may have got another message",
        ),
        (|_, _| "slow", &[Unknown, Unknown], Exit::Unknown, "the server hardly works"),
    ];
    for (code, expected, exit, why) in rows {
        let series = Series::of("a, a, a b, a b, b, b");
        let mut retest = series.retest("new");
        play(&mut retest, code);
        assert_eq!((&statuses(&retest)[..], retest.exit()), (expected, exit), "{why}");
    }
}

#[test]
fn similar_crashes_with_two_ids_do_not_share_a_rate() {
    let [bare, placed] = ["a ·", "a · main"].map(crash);
    assert!(bare.signature.may_equal(&placed.signature), "another build could have either");

    let series = Series::of("a~·, a~·, a~·, a~·, a~·~main");
    let before = series.retest("new").results().into_iter().map(|result| result.counts.before);
    assert_eq!(
        Vec::from_iter(before.map(|rate| rate.failures)),
        [4, 1],
        "each id counts only its own runs"
    );
}

#[test]
fn a_series_needs_the_passes_that_its_rate_demands() {
    for (runs, expected, replays, why) in [
        ("a, a, a, a", Fixed, 6, "no fix has fewer passes"),
        ("a, a, a, ", Fixed, 11, "3 of 4 against 0 of 11 has a chance below 1 %"),
        ("a, a, a, a, a, a, a, a", Fixed, 8, "each failed run is replayed"),
        ("a, , , ", Unknown, 6, "one failure gives no rate"),
        (&format!("a, a{}", ",".repeat(30)), Unknown, 6, "the passes before make it rare"),
    ] {
        let series = Series::of(runs);
        let mut retest = series.retest("new");
        assert_eq!(play(&mut retest, |_, _| ""), replays, "{why}");
        assert_eq!(statuses(&retest), [expected], "{why}");
    }
}

#[test]
fn the_runs_of_one_failure_cannot_fix_another() {
    // The runs 0 to 2 never test for `a` again, so the many passes of the others must not count.
    let series = Series::of("a, a, a, b, b, b");
    let mut retest = series.retest("new");
    play(&mut retest, |run, replay| if run < 3 && replay > 5 { "slow" } else { "" });
    assert_eq!(retest.results()[0].counts.passes, 6, "one pass of each run");
    assert_eq!(statuses(&retest)[0], Unknown);
}

#[test]
fn unchanged_files_and_deleted_runs_give_no_fix() {
    let series = Series::of("a, a, a, a, a");
    let mut unchanged = series.retest("old");
    play(&mut unchanged, |_, _| "");
    assert_eq!(statuses(&unchanged), [Unknown], "only the machine can explain the passes");

    let mut damaged = series.retest("new");
    damaged.gaps.push("a line is damaged".to_owned());
    play(&mut damaged, |_, _| "");
    let answer = (statuses(&damaged), damaged.exit());
    assert_eq!(answer, (vec![Fixed], Exit::Unknown), "the lost run may have had another failure");

    std::fs::remove_dir_all(series.runs[4].folder.root()).unwrap();
    let mut incomplete = series.retest("new");
    play(&mut incomplete, |_, _| "");
    assert_eq!(statuses(&incomplete), [Unknown], "the deleted run may have had another bug");
}

#[test]
fn a_failure_that_is_decided_gets_no_more_runs_and_the_budget_ends_the_rest() {
    let series = Series::of("a, a, a, ");
    assert_eq!(play(&mut series.retest("new"), |_, _| "a"), 1, "one failure decides");

    let mut retest = series.retest("newer");
    let late = retest.budget().unwrap();
    let replays = std::iter::from_fn(|| retest.next(late)).count();
    assert_eq!(replays, 3, "each failed run is still replayed once");
}

#[test]
fn whole_replays_of_runs_that_ended_early_leave_time_for_the_passes() {
    let series = Series::of(&format!("a, a, a, a{}", ", b cut instant".repeat(20)));
    let settings = RetestSettings::of_version("new");
    let mut retest = SeriesRetest::new(series.runs.clone(), Some(&crash("a")), &settings);

    let mut played = 0;
    while let Some(replay) = retest.next(PLAN.time * played) {
        let run = RunFolder::at(&replay.retested.retests().join(played.to_string()));
        retest.add(&replay, &run, &document(""));
        played += 1;
    }
    assert_eq!((played, retest.exit()), (26, Exit::Valid), "each run once, and two more passes");
}

#[test]
fn a_partial_fix_raises_the_bar_for_the_next_retest_of_a_series() {
    let series = Series::of("a, a, a, a");
    play(&mut series.retest("half"), |_, replay| if replay == 5 { "a" } else { "" });
    let needed = series.retest("new").results()[0].counts.needed_passes();
    assert_eq!(needed, Some(26), "at a rate of 1 in 6, 25 passes are still too likely");
}

#[test]
fn a_retest_before_the_fix_measures_the_rate_of_a_single_failure() {
    let series = Series::of("a, , , ");
    assert_eq!(play(&mut series.retest("old"), |_, _| "a"), 4, "four failures give a rate");

    let mut retest = series.retest("new");
    play(&mut retest, |_, _| "");
    let before = retest.results()[0].counts.before;
    assert_eq!((before, retest.exit()), (FailureRate { failures: 4, runs: 4 }, Exit::Valid));
}

#[test]
fn the_old_code_is_played_until_its_rate_is_known_or_useless() {
    type Code = fn(usize, usize) -> &'static str;
    let rows: [(&str, Code, usize, Status, &str); 6] = [
        ("a, , , ", |_, _| "a", 4, Fixed, "four failed replays replace the other seeds"),
        ("a, , , ", |_, replay| ["a", ""][replay % 2], 7, Fixed, "4 of 7 take more passes"),
        ("a, , , ", |_, _| "", 6, Unknown, "the replays cannot show the failure on any code"),
        ("a, , , ", |_, _| "missing~file", 3, Unknown, "the copy does not start"),
        ("a, a, a, a", |_, _| "a", 0, Fixed, "the series has given the rate"),
        ("a b, , , ", |_, _| "a b", 4, Fixed, "one replay counts for both failures"),
    ];
    for (runs, code, replays, expected, why) in rows {
        let series = Series::of(runs);
        assert_eq!(series.measure(code), replays, "{why}");

        let mut retest = series.retest("new");
        play(&mut retest, |_, _| "");
        assert!(statuses(&retest).iter().all(|status| *status == expected), "{why}");
    }
}

#[test]
fn the_old_code_is_measured_once() {
    for words in ["a", ""] {
        let series = Series::of("a, , , ");
        series.measure(|_, _| words);
        assert_eq!(series.measure(|_, _| words), 0, "with `{words}`");
    }
}

#[test]
fn a_copy_that_never_has_the_failure_says_nothing_about_the_old_code() {
    let series = Series::of("a, a, , ");
    // The copy has run the new code, in which the crash has another message.
    series.measure(|_, replay| if replay == 0 { "b" } else { "" });

    let mut retest = series.retest("new");
    let before = retest.results()[0].counts.before;
    assert_eq!(before, FailureRate { failures: 2, runs: 4 }, "its passes do not lower the rate");
    play(&mut retest, |_, replay| if replay == 0 { "b" } else { "" });
    assert_eq!(statuses(&retest), [Unknown, AlsoFound], "its crash is not known to be another");
}

#[test]
fn a_replay_that_is_too_short_for_a_failure_does_not_raise_its_rate() {
    let series = Series::of("a, , , ");
    let mut retest = series.retest("old");
    let replay = retest.next(Duration::ZERO).unwrap();
    let cut = Replay { work_limit: Some(Duration::from_secs(1)), ..replay };
    retest.add(&cut, &RunFolder::at(&cut.retested.retests().join("0")), &document("a"));

    assert_eq!(statuses(&retest), [NotFixed]);
    let before = series.retest("new").results()[0].counts.before;
    assert_eq!(before, FailureRate { failures: 1, runs: 4 }, "its pass would not have counted");
}

#[test]
fn the_old_code_does_not_hide_the_rate_of_a_partial_fix() {
    let series = Series::of("a, , , ");
    play(&mut series.retest("half"), |_, replay| if replay == 5 { "a" } else { "" });
    // These replays are the last in the file, but their version is the older one.
    series.measure(|_, _| "a");

    let latest = series.retest("new").results()[0].counts.latest;
    assert_eq!(latest, FailureRate { failures: 1, runs: 6 });
}

#[test]
fn a_run_without_a_series_knows_its_old_code() {
    let series = Series::of("a");
    let failed = &series.runs[0].folder;
    std::fs::remove_file(failed.root().join("trials.jsonl")).unwrap();
    let all = [crash("a")];
    let retest_of =
        |version| RunRetest::new(failed, &all, &all[0], &RetestSettings::of_version(version));
    assert_eq!(retest_of("old").results()[0].doubt, Some(Doubt::SameFiles), "no trial says so");

    let trials = CopyTrials::default();
    let settings = RetestSettings::of_version("new").for_old_code("old", &trials);
    let mut measurement = RunRetest::of_own_plan(failed, &all, &all[0], &settings);
    assert_eq!(play(&mut measurement, |_, _| "a"), 4);
    assert!(!retest_of("new").counts().can_show_fix(), "an unfinished measurement does not count");

    trials.commit();
    let mut retest = retest_of("new");
    assert_eq!((play(&mut retest, |_, _| ""), retest.exit()), (6, Exit::Valid));
}

#[test]
fn a_missed_write_neither_accuses_a_loss_nor_goes_unreported() {
    let series = Series::of("lost-write, lost-write, lost-write, lost-write, missed-write");
    let mut retest = series.retest("new");
    play(&mut retest, |_, replay| if replay == 4 { "missed-write" } else { "" });
    assert_eq!((statuses(&retest), retest.exit()), (vec![Unknown, AlsoFound], Exit::Invalid));
}

#[test]
fn crash_states_that_start_replace_a_rate_but_not_the_replays() {
    for (shows_fix, words, expected, why) in [
        (true, "", Fixed, "the states and the replays pass"),
        (true, "a", NotFixed, "the state did not stand for the failure"),
        (false, "", Unknown, "the state fails, and one failed run gives no rate"),
    ] {
        let series = Series::of("a, , , ");
        let rate = FailureRate::default();
        let counts = StateCounts { before: rate, now: rate, shows_fix };
        let mut settings = RetestSettings::of_version("new");
        settings.states.push(StateEvidence { failure: crash("a"), counts });
        let mut retest = SeriesRetest::new(series.runs.clone(), None, &settings);
        play(&mut retest, |_, _| words);
        assert_eq!(statuses(&retest), [expected], "{why}");
    }
}

#[test]
fn luck_rarely_fixes_a_failure_of_a_series() {
    const SERIES: u64 = 300;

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

            let mut retest = series.retest("new");
            play(&mut retest, |run, _| words(run));
            fixed += u64::from(statuses(&retest) == [Fixed]);
        }
        assert!(fixed * 100 <= SERIES, "{fixed} of {SERIES}; with a copy: {has_copy}");
    }
}

#[test]
fn one_run_is_not_fixed_by_another_message_less_work_or_the_same_files() {
    type Code = fn(usize, usize) -> &'static str;
    let rows: [(&str, Code, Status, &str); 5] = [
        ("new", |_, _| "", Fixed, "the crash is gone"),
        ("new", |_, _| "b", Fixed, "the old code had the other crash too"),
        ("new", |_, replay| ["", "c"][replay % 2], Unknown, "every second run has a new crash"),
        ("new", |_, _| "slow", Unknown, "the server hardly works"),
        ("old", |_, _| "", Unknown, "nothing has changed"),
    ];
    for (version, code, expected, why) in rows {
        let series = Series::of("a, a, a, a, a b");
        let settings = RetestSettings::of_version(version);
        let mut retest =
            RunRetest::new(&series.runs[0].folder, &[crash("a")], &crash("a"), &settings);
        play(&mut retest, code);
        assert_eq!(statuses(&retest)[0], expected, "{why}");
    }
}

#[test]
fn a_replay_that_skips_the_higher_rates_of_its_original_does_not_pass() {
    let series = Series::of("a, a, a, a, a");
    let periods = [500, 2, 100]
        .map(|rate| serde_json::json!({"rate_per_second": rate, "from": "0s", "until": "1s"}));
    let file = serde_json::json!({"rates": 1, "periods": periods});
    let failed = &series.runs[0].folder;
    records::write_json(&failed.root().join("rates.json"), &file).unwrap();

    let settings = RetestSettings::of_version("new");
    let mut retest = RunRetest::new(failed, &[crash("a")], &crash("a"), &settings);
    play(&mut retest, |_, _| "");
    assert_eq!((retest.counts().passes, retest.exit()), (0, Exit::Unknown));
}

#[test]
fn a_replay_whose_data_has_left_the_simulated_disk_does_not_pass() {
    let series = Series::of("a, a, a, a");
    let mut retest = series.retest("new");
    while let Some(replay) = retest.next(Duration::ZERO) {
        let run = RunFolder::at(&replay.retested.retests());
        std::fs::create_dir_all(run.root()).unwrap();
        LimitNote::of_run(Limit::OutsideData, "").append_to(&run.limits()).unwrap();
        retest.add(&replay, &run, &document(""));
    }
    assert_eq!((retest.results()[0].counts.passes, retest.exit()), (0, Exit::Unknown));
}

#[test]
fn a_power_loss_that_spares_a_file_shows_no_fix_even_if_the_original_did_so() {
    let series = Series::of("a");
    let run = &series.runs[0].folder;
    LimitNote::of_run(Limit::OutsideData, "").append_to(&run.limits()).unwrap();

    let original = original::Original::read(run);
    for (class, passes) in [("power-loss", false), ("partition", true)] {
        let failure = Finding { faults_before: [class.to_owned()].into(), ..crash("a") };
        assert_eq!(original.shortfall(&failure, run, &document("")).is_none(), passes, "{class}");
    }
}

#[test]
fn a_failure_that_has_moved_to_another_run_is_not_fixed() {
    // The other failure may have ended its run before this one was due.
    for runs in ["a, a, a, a, b", "a, a, a, a, b cut"] {
        let series = Series::of(runs);
        let only_a = || {
            let settings = RetestSettings::of_version("new");
            SeriesRetest::new(series.runs.clone(), Some(&crash("a")), &settings)
        };

        let mut retest = only_a();
        play(&mut retest, |run, _| if run == 4 { "a" } else { "" });
        assert_eq!(statuses(&retest), [NotFixed], "{runs}: the last run is replayed too");

        let mut lucky = only_a();
        play(&mut lucky, |_, _| "");
        assert_eq!(statuses(&lucky), [Unknown], "{runs}: these files are known to fail");
    }
}

#[test]
fn a_run_that_never_tested_for_a_failure_is_replayed_whole_and_may_show_its_successor() {
    let series = Series::of("a, a, a, a, b cut");
    let settings = RetestSettings::of_version("new");
    let only_a = || SeriesRetest::new(series.runs.clone(), Some(&crash("a")), &settings);

    let mut retest = only_a();
    let early = Some(Duration::from_secs(9));
    retest.followed[0].time_to_outlast = early;
    let replays = std::iter::from_fn(|| retest.next(Duration::ZERO)).take(5);
    let limits = Vec::from_iter(replays.map(|replay| replay.work_limit));
    assert_eq!(limits, [early, early, early, early, None]);

    let mut retest = only_a();
    play(&mut retest, |run, _| if run == 4 { "c" } else { "" });
    assert_eq!(statuses(&retest), [Unknown, AlsoFound], "the crash may have got another message");
}

#[test]
fn the_replay_of_a_run_that_never_tested_for_a_failure_is_no_pass() {
    let series = Series::of("a, a, a, a, b cut");
    let settings = RetestSettings::of_version("new");
    let mut retest = SeriesRetest::new(series.runs.clone(), Some(&crash("a")), &settings);
    let replays = play(&mut retest, |_, _| "");
    assert_eq!((replays, retest.results()[0].counts.passes), (7, 6));
}

#[test]
fn a_series_in_which_every_run_failed_counts_beside_the_replays() {
    let series = Series::of("a");
    series.measure(|_, _| "a");

    let settings = RetestSettings::of_version("new");
    let of_run = RunRetest::new(&series.runs[0].folder, &[crash("a")], &crash("a"), &settings);
    for before in [of_run.counts().before, series.retest("new").results()[0].counts.before] {
        assert_eq!(before, FailureRate { failures: 5, runs: 5 }, "the run and its four replays");
    }
}
