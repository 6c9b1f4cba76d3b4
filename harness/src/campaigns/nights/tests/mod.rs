//! Tests plans, journals and pages with synthetic records. `tests/it/nightly.rs` starts real runs.

mod doubts;
mod entries;
mod failures;
mod merging;
mod series;
mod stored;

use super::journal::{JournalLine, JournalWriter, NightHeader, NightJournal};
use super::plan::{NightPlan, RunId};
use super::record::RunRecord;
use super::rows::compared_nights;
use super::summary::NightSummary;
use super::{formats, html, plan_file::parse};
use crate::args::NightShard;
use crate::campaigns::batch::RunCommand;
use crate::campaigns::nights::merge::merge;
use records::values::seed::Seed;
use serde_json::json;
use std::path::Path;
use verdict::failures::{FailureKind, Finding, Gravity, Signature};
use verdict::{Check, CheckName, Doubt, Subject, Verdict, VerdictDocument};

/// Returns the header of a night that began on this `day` of January. Day 3 tests the commit `c3`.
fn header(day: u8, shard: NightShard) -> NightHeader {
    let plan = parse("plan", "[[runs]]\nseeds = 4").unwrap();
    let started = format!("2026-01-0{day}T02:00:00.000Z");
    let commit = Some(format!("c{day}"));
    NightHeader { started, shard, commit, ..NightHeader::new(&plan, Seed(1)) }
}

fn record(verdict: Verdict, message: &str) -> RunRecord {
    match verdict {
        Verdict::Invalid => failed(message),
        Verdict::Error => recorded(vec![Check::of(CheckName::Run, verdict, message)]),
        _ => checked(vec![Check::new("assertions", verdict, message)]),
    }
}

fn recorded(checks: Vec<Check>) -> RunRecord {
    let document = VerdictDocument::of("run", checks);
    let id = RunId { repetition: 0, combination: 0 };
    RunRecord::new(id, &RunCommand::default(), &document, Path::new("/nonexistent"))
}

/// Returns a run with these checks. Unless they say otherwise, it has tested all that it was asked to.
fn checked(mut checks: Vec<Check>) -> RunRecord {
    if checks.iter().all(|check| check.name != "coverage") {
        checks.push(Check::new("coverage", Verdict::Valid, ""));
    }
    recorded(checks)
}

fn assertion(name: &str) -> Finding {
    Finding::new(Signature::new(FailureKind::Assertion, name), Gravity::WrongAnswer, name)
}

/// Returns a check in which the assertions with these names are broken.
fn broken(names: &[&str]) -> Check {
    let mut check = Check::new("assertions", Verdict::Invalid, names[0]);
    check.set_findings(names.iter().map(|name| assertion(name)));
    check
}

/// Returns a run in which the assertion with this `name` is broken. The name is also the title of the failure.
fn failed(name: &str) -> RunRecord {
    checked(vec![broken(&[name])])
}

fn plan_with(known: &str, reason: &str) -> NightPlan {
    parse(
        "plan",
        &format!("[[runs]]\n[[known]]\nid = {}\nreason = {}", json!(known), json!(reason)),
    )
    .unwrap()
}

fn night(day: u8, runs: Vec<RunRecord>) -> NightJournal {
    NightJournal {
        runs,
        has_ended: true,
        ..NightJournal::new("night".into(), header(day, NightShard::SINGLE))
    }
}

/// Returns a `[[known]]` entry that lists the failure `id`. The `conditions` are further keys in TOML, if any.
fn entry(id: &str, conditions: &str) -> String {
    format!("[[known]]\nid = '{id}'\nreason = 'bug 7'\n{conditions}\n")
}

/// Returns a night with these entries, as it is read from its journal.
fn with_entries(entries: &str, runs: Vec<RunRecord>) -> NightJournal {
    let plan = parse("plan", &format!("[[runs]]\n{entries}")).unwrap();
    let mut night = night(1, serde_json::from_value(json!(runs)).unwrap());
    night.header.plan = serde_json::from_value(json!(plan)).unwrap();
    night
}

fn crash(output: &str) -> Finding {
    Finding::of_output(&Vec::from_iter(output.lines().map(str::to_owned)))
}

/// Returns each failure as `title, runs, status`. The runs are those of the latest night that had the failure.
fn rows(summary: &NightSummary<'_>) -> Vec<String> {
    let rows = summary.rows().map(|row| {
        format!("{}, {}, {}", row.group.failure.title, row.runs.len(), row.badge().0.to_lowercase())
    });
    rows.collect()
}

fn lost_id() -> String {
    assertion("lost").id()
}

/// Returns a night of 12 runs, with the assertion `lost` listed as known.
fn listed(day: u8, mut runs: Vec<RunRecord>) -> NightJournal {
    runs.resize(12, record(Verdict::Valid, "fine"));
    let mut night = night(day, runs);
    night.header.plan = plan_with(&lost_id(), "bug 7");
    night
}

#[test]
fn six_nights_have_the_right_verdicts_words_and_commits() {
    use Verdict::{Invalid, Valid};
    let bug = vec![failed("lost"); 4];
    let other = vec![failed("stuck")];
    let nights = [
        // Each row is the next night. The bug is listed from the second night on.
        (&bug, Invalid, "<failure", ["NEW ID", "Runs: 4 of 12\n"]),
        (&bug, Valid, "<skipped", ["KNOWN ID", "Listed: bug 7"]),
        // One night without it may be luck, but two are not.
        // After 8 failures in 24 runs, the chance of 12 passes is 2 %, and that of 24 is 0.2 %. The limit is 1 %.
        (
            &vec![],
            Valid,
            "<system-out",
            ["ABSENT ID", "12 runs tested for it and passed, which may be luck"],
        ),
        (&vec![], Valid, "<system-out", ["GONE ID", "last seen in c2"]),
        (&other, Invalid, "<failure", ["GONE ID", "1 distinct failure, 1 new"]),
        // The old entry does not accept the return.
        (&bug, Invalid, "<failure", ["BACK ID", "last good c5 (2026-01-05), first bad c6"]),
        (&bug, Invalid, "<failure", ["BACK ID", "4/12 4/12 0/12 0/12 0/12 4/12 4/12"]),
    ];

    let mut earlier = Vec::new();
    for (day, (runs, verdict, tag, parts)) in (1..).zip(nights) {
        let mut night = listed(day, runs.clone());
        if day == 1 {
            night.header.plan.known.clear();
        }
        let summary = NightSummary::new(&night, &earlier);
        let text = formats::markdown(&summary).replace(&lost_id(), "ID");
        assert_eq!(summary.verdict, verdict, "{text}");
        assert!(parts.iter().all(|part| text.contains(part)), "{text}");
        assert!(
            formats::junit(&summary).contains(&format!("name=\"harness run\">{tag}")),
            "{text}"
        );
        earlier.insert(0, night);
    }

    let mut accepted = listed(8, bug.clone());
    accepted.header.plan = plan_with(&lost_id(), "bug 8");
    assert_eq!(
        NightSummary::new(&accepted, &earlier).verdict,
        Valid,
        "a new reason accepts the bug again"
    );
}

#[test]
fn a_failure_stays_back_when_its_fix_is_older_than_thirty_nights() {
    let bad = listed(1, vec![failed("lost"); 4]);
    let good = listed(1, Vec::new());
    // Newest first: the failure has been back for 35 nights, and was gone for 3 before. Usually only 30 are compared.
    let earlier = [vec![bad.clone(); 35], vec![good; 3], vec![bad.clone(); 2]].concat();
    let mut tonight = bad;

    let compared = compared_nights(&tonight, earlier.iter().cloned());
    assert_eq!(
        NightSummary::new(&tonight, &compared).verdict,
        Verdict::Invalid,
        "the entry is older than the return"
    );

    tonight.header.plan = plan_with(&lost_id(), "bug 8");
    let compared = compared_nights(&tonight, earlier.into_iter());
    assert_eq!(
        NightSummary::new(&tonight, &compared).verdict,
        Verdict::Valid,
        "a new reason accepts it"
    );
    assert_eq!(compared.len(), 30, "older nights are then not needed");
}

#[test]
fn a_known_failure_hides_no_other_result() {
    use Verdict::{Error, Invalid, Unknown, Valid};
    let beside =
        |name, verdict| checked(vec![broken(&["lost"]), Check::new(name, verdict, "other")]);
    let twice = checked(vec![broken(&["lost", "other"])]);
    for (run, verdict, part) in [
        (failed("lost"), Valid, "KNOWN"),
        // A run with the known failure has a second failure.
        (beside("replicas", Invalid), Invalid, "Example: other"),
        (twice, Invalid, "Example: other"),
        (record(Unknown, "slow"), Unknown, "not everything was tested"),
        // The entry does not excuse a doubt in the run of its failure.
        (beside("linearizable", Unknown), Unknown, "Suspicious: other"),
        (beside("coverage", Unknown), Unknown, "Suspicious: other"),
    ] {
        let night = listed(1, vec![failed("lost"), run]);
        let summary = NightSummary::new(&night, &[]);
        let text = formats::markdown(&summary);
        assert!(summary.verdict == verdict && text.contains(part), "{text}");
        assert_eq!(formats::junit(&summary).contains("<skipped"), verdict == Valid, "{text}");
    }

    for run in
        [beside("linearizable", Unknown), beside("programs", Error), beside("coverage", Unknown)]
    {
        let night = listed(2, vec![run; 12]);
        assert_eq!(NightSummary::new(&night, &[]).verdict, Unknown);
    }
}

#[test]
fn only_decided_runs_of_the_same_command_show_that_a_failure_is_gone() {
    let earlier = [night(1, vec![failed("lost"); 12])];
    let mut without_faults = listed(2, Vec::new());
    without_faults.header.plan = parse("plan", "[[runs]]\nfaults = 'none'").unwrap();
    let unknown = checked(vec![Check::new("coverage", Verdict::Unknown, "short")]);

    // Twelve passes would show that it is gone. But these runs have another command, or have not tested enough.
    for night in [without_faults, listed(2, vec![unknown; 12])] {
        assert_eq!(rows(&NightSummary::new(&night, &earlier)).pop().unwrap(), "lost, 12, absent");
    }
}

#[test]
fn lists_multiply_and_tables_override_the_defaults() {
    let text = "time = '5s'\nfail_fast = true\n[[runs]]\nnodes = [3, 5]\nfaults = ['kill', 'all']\n\
                [[runs]]\ntime = '1m'\nfail-fast = false\narguments = ['a b']";
    let plan = parse("plan", text).unwrap();
    let commands: Vec<String> =
        plan.combinations.iter().map(|combination| combination.command.to_string()).collect();
    assert_eq!(commands.len(), 5, "two sizes by two lists of faults, and the second table");
    assert_eq!(commands[3], "harness run --fail-fast --faults=all --nodes=5 --time=5s");
    assert_eq!(commands[4], "harness run --time=1m -- a\\ b");
}

#[test]
fn mistakes_in_a_plan_are_named() {
    for (text, expected) in [
        ("", "no `[[runs]]`"),
        ("[[runs]]\nnodes =", "line 2"),
        ("[[runs]]\n[[runs]]\nworkloads = 'kv'", "`[[runs]]` 2: unknown key `workloads`"),
        ("[[runs]]\ncount = 3", "unknown key `count`"),
        ("[[runs]]\ntime = 'long'", "`--time`"),
        ("[[runs]]\n[[known]]\nid = 'a'", "`id` and `reason`"),
        ("[[runs]]\nfaults = []", "empty list"),
        ("[[runs]]\nseeds = [1, 2]", "number of runs"),
        // 120,000 runs are too many.
        ("[[runs]]\nseeds = 60000\nnodes = [3, 5]", "at most"),
    ] {
        let message = parse("plan", text).unwrap_err().message;
        assert!(message.contains(expected), "{message}");
    }
}

#[test]
fn shards_share_all_runs_and_take_about_equally_long() {
    let plan = parse("plan", "[[runs]]\nseeds = 40\ntime = ['1s', '10s']").unwrap();
    for count in 1..=9 {
        let shards: Vec<Vec<RunId>> =
            (1..=count).map(|number| plan.runs(NightShard { number, count })).collect();
        for runs in &shards {
            let seconds: u64 =
                runs.iter().map(|run| plan.combinations[run.combination].time.as_secs()).sum();
            // The plan has 40 runs of 1 s and 40 of 10 s. A shard may miss its share by one long run.
            assert!(seconds.abs_diff(440 / count as u64) <= 10, "{count} shards: {seconds} s");
        }

        let mut all = shards.concat();
        all.sort();
        assert_eq!((all.len(), &all), (80, &plan.runs(NightShard::SINGLE)));
    }
}

#[test]
fn new_failures_come_first_and_old_ones_are_missed() {
    // `lost` occurs in all three nights, `rare` only in the second, and `stuck` only today.
    let earlier = [night(2, vec![failed("lost"), failed("rare")]), night(1, vec![failed("lost")])];
    let today = night(3, vec![failed("lost"), failed("stuck")]);
    let summary = NightSummary::new(&today, &earlier);

    assert_eq!(rows(&summary)[..2], ["stuck, 1, new", "lost, 1, old"]);
    // Two runs without `rare` may be luck, so it is only absent, and not gone.
    assert_eq!(rows(&summary)[2..], ["rare, 1, absent"]);

    // In the JSON, `gone` has the failures of the previous night that did not recur, even if that may be luck.
    let gone = &json!(summary)["gone"];
    assert!(
        gone[0]["id"] == assertion("rare").id()
            && gone[0]["status"] == "absent"
            && gone[1].is_null()
    );
}

#[test]
fn only_a_complete_night_of_valid_runs_is_valid() {
    use Verdict::{Error, Invalid, Unknown, Valid};
    let of = |verdicts: &[Verdict]| {
        night(1, verdicts.iter().map(|verdict| record(*verdict, "text")).collect())
    };
    let mut untested = of(&[Valid]);
    untested.header.plan = parse("plan", "[[runs]]\nnodes = [3, 5]").unwrap();
    for (journal, expected) in [
        (of(&[Valid]), Valid),
        // One undecided run spoils a pass, but not a violation.
        (of(&[Valid, Unknown]), Unknown),
        (of(&[Valid, Error]), Unknown),
        (of(&[Error, Invalid]), Invalid),
        // Nothing was judged.
        (of(&[Error]), Error),
        (of(&[]), Error),
        // The night was cut short, or one of its commands never ran.
        (NightJournal { has_ended: false, ..of(&[Valid]) }, Unknown),
        (untested, Unknown),
    ] {
        assert_eq!(NightSummary::new(&journal, &[]).verdict, expected, "{journal:?}");
    }
}

#[test]
fn the_text_of_a_system_stays_text() {
    // The text has HTML, the separator of a Markdown table, and an escape sequence that resets a terminal.
    let text = "<img src=x> | \u{1b}c";
    let doubts = vec![Doubt::suspicious(text, text)];
    let mut journal = night(1, vec![RunRecord { system: text.to_owned(), doubts, ..failed(text) }]);
    journal.header.plan = plan_with(text, text);
    journal.header.plan.name = text.to_owned();
    journal.header.commit = Some(text.to_owned());
    journal.gaps.insert(text.to_owned());
    let summary = NightSummary::new(&journal, &[]);

    for page in [html::page(&summary), formats::junit(&summary), formats::markdown(&summary)] {
        assert!(
            page.contains("img src") && !page.contains("src=x>") && !page.contains('\u{1b}'),
            "{page}"
        );
    }
}

#[test]
fn a_seeded_bug_that_was_not_found_is_named() {
    let plan = parse("plan", "[[runs]]\nbug = ['local-read', 'double-vote']").unwrap();
    let of = |combination, run| RunRecord { id: RunId { repetition: 0, combination }, ..run };
    let valid = || RunRecord { is_bug_triggered: true, ..record(Verdict::Valid, "") };
    // Combination 0 has `local-read`, which one run finds. Combination 1 has `double-vote`, and its only run passes.
    let mut journal = night(1, vec![of(0, valid()), of(0, failed("crash")), of(1, valid())]);
    journal.header.plan = plan;

    let summary = NightSummary::new(&journal, &[]);
    let missed = "the seeded bug double-vote, in 1 run; it changed what a node did in 1";
    assert_eq!(summary.missed_bugs, [missed]);
    assert!(html::page(&summary).contains(missed) && formats::markdown(&summary).contains(missed));
}

#[test]
fn a_night_that_missed_its_seeded_bug_is_unknown() {
    let mut journal = listed(1, Vec::new());
    let plan = format!("[[runs]]\nbug = 'local-read'\n{}", entry(&lost_id(), ""));
    journal.header.plan = parse("plan", &plan).unwrap();

    let summary = NightSummary::new(&journal, &[]);
    assert_eq!(summary.verdict, Verdict::Unknown);
    assert!(formats::junit(&summary).contains("not tested: the seeded bug local-read"));

    // The plan lists this failure, so finding it does not make the night invalid.
    journal.runs[0] = failed("lost");
    assert_eq!(NightSummary::new(&journal, &[]).verdict, Verdict::Valid, "one run has found it");
}
