//! Plants one cause of failure among the faults of a run, and compares the explanation with what happened to the nodes.
//!
//! The oracle reads the text that a user sees, and the trace of the simulated cluster. It reads no receipt.
//! `EXPLAINED_SEEDS=0..500` makes more runs.

use crate::simulation::{Bug, Condition, SimulatedRun, Simulation};
use history::NodeId;
use records::values::exit::Exit;
use regex::Regex;
use report::page::{self, PageInputs};
use serde_json::json;
use std::sync::LazyLock;
use std::time::Duration;
use verdict::failures::{FailureKind, Finding};

const FLAGS: &str = "--nodes 5 --clients 10 --keys 3+ --faults all --time 60s";
const DEFAULT_SEEDS: &str = "100..199";
const THREADS: usize = 4;
/// Sentences round their times by less than this, in seconds.
const ROUNDING: f64 = 0.000_6;
/// The harness sees that a node is ready within this time, in seconds.
const READY_POLL: f64 = 0.3;

fn nodes(text: &str) -> Vec<NodeId> {
    text.split([' ', ',']).flat_map(str::parse).collect()
}

/// Asserts that words such as `n1 paused` are true between two times. Returns what they say.
fn verify(run: &SimulatedRun, words: &str, from: f64, to: f64) -> Vec<Condition> {
    let words = words.split(" bridged by ").next().unwrap();
    let (subject, peers) = words.split_once(" cut off from ").unwrap_or((words, ""));
    let at_start = run.trace.during(from - ROUNDING, from + ROUNDING).concat();
    let each = |condition: fn(NodeId) -> Condition| nodes(subject).into_iter().map(condition);

    if words.contains("killed") || words.contains("told to stop") {
        // A node may run in between, as in a crash loop.
        let at_end = run.trace.during(to - READY_POLL, to).concat();
        assert!(each(Condition::Down).all(|down| at_start.contains(&down)), "{words}: {from}");
        assert!(each(Condition::Down).any(|down| at_end.contains(&down)), "{words}: {to}");
        return each(Condition::Down).collect();
    }

    let mut said = Vec::from_iter(match words {
        _ if words.contains("paused") => each(Condition::Paused),
        _ if words.starts_with("slow") => each(Condition::Slow),
        _ => each(Condition::CutOff),
    });
    for peer in nodes(peers) {
        said.extend(nodes(subject).into_iter().map(|node| Condition::Held(node, peer)));
        said.push(Condition::CutOff(peer));
    }

    let periods = run.trace.during(from + ROUNDING, to - ROUNDING);
    for actual in periods.iter().chain([&at_start]) {
        assert!(said.iter().all(|claim| actual.contains(claim)), "{words}: {from}–{to} {actual:?}");
    }
    said
}

/// A fault and its period, in the line `Fault`.
static CLAUSE: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(
        r"([^:\n]+), (?:starting|from) ([0-9.]+ [mn]?s)(?: to ([0-9.]+ [mn]?s))? before the (?:failure|loss first showed)(, and (?:still cut off|cut off until ([0-9.]+ [mn]?s)))?",
    )
    .unwrap()
});

/// Verifies the line `Fault`, and returns whether it names the planted cause.
fn verify_sentences(run: &SimulatedRun, line: &str) -> bool {
    let failed = PageInputs::load(&run.folder).scene().unwrap().to.as_seconds();
    let (planted, cause) = run.trace.cause.unwrap();

    // Every period that the line mentions must be a clause that this test can parse.
    let periods = line.matches("before the failure").count()
        + line.matches("before the loss first showed").count();
    assert_eq!(CLAUSE.find_iter(line).count(), periods, "{line}");

    let mut is_named = false;
    for parts in CLAUSE.captures_iter(line) {
        let time = |group| match parts.get(group).and_then(|ago| ago.as_str().split_once(' ')) {
            Some((number, "s")) => failed - number.parse::<f64>().unwrap(),
            Some((number, "ms")) => failed - number.parse::<f64>().unwrap() / 1e3,
            _ => failed,
        };

        let mut claims = vec![(parts[1].trim().to_owned(), time(3))];
        if parts.get(4).is_some() {
            claims.push((parts[1].replace("paused", "cut off"), time(5)));
        }
        for (words, end) in claims {
            let is_timely = (time(2) - ROUNDING..end + ROUNDING).contains(&planted);
            is_named |= verify(run, &words, time(2), end).contains(&cause) && is_timely;
        }
    }

    // A line that blames no fault is true only if no fault was in effect when the failure first showed.
    if line.starts_with("None") {
        let first_sign = run.verdict().failures[0].time.unwrap();
        let seen_wrong = first_sign.as_seconds().min(failed);
        assert_eq!(run.trace.during(seen_wrong - ROUNDING, seen_wrong)[0], [], "{line}");
    }
    assert!(line.lines().count() <= 3, "{line}");
    is_named
}

fn verify_report(run: &SimulatedRun) {
    let page = page::page(&run.folder);
    for violation in &page.violations {
        let drawing = json!(violation.drawing);
        for band in drawing["bands"].as_array().unwrap() {
            let time = |end: &str| {
                (drawing["origin"].as_f64().unwrap() + band[end].as_f64().unwrap()) / 1e9
            };
            verify(run, band["text"].as_str().unwrap(), time("start"), time("end"));
        }
        if violation.explanation.reasons.concat().contains("Every node had been down") {
            let period = [violation.start, violation.end].map(|micros| micros as f64 / 1e6);
            let actual = run.trace.during(period[0], period[1]).concat();
            assert!((1..=5).all(|node| actual.contains(&Condition::Down(NodeId(node)))));
        }
    }
    for band in page.faults.iter().filter(|band| band.effective == Some(false)) {
        let stops_nodes = ["kill", "crash", "pause"].contains(&band.fault.as_str());
        assert!(!stops_nodes || nodes(&band.detail).is_empty(), "{band:?}");
    }
}

/// Returns a line with the id and the window of a failure.
fn row(seed: usize, bug: Bug, failure: &Finding) -> String {
    let fields = json!(failure);
    let window = ["seen_right", "time", "suspects", "faults_in_window"];
    let window = window.map(|name| format!("{name}={}", fields[name])).join(" ");
    format!("{seed} {bug:?} {} {window}\n", failure.id())
}

/// What became of the runs with one bug.
#[derive(Debug, Default)]
struct BugCounts {
    runs: usize,
    found: usize,
    /// The runs whose lines `Fault` name the planted cause.
    named: usize,
    /// The runs that say that they cannot tell a stale read from a loss.
    undecided: usize,
    /// How many decided runs list a kind of failure other than the [`true_kind`].
    misnamed: usize,
}

/// Returns the only kind that a bug may have, if clients see it.
fn true_kind(bug: Bug) -> Option<FailureKind> {
    match bug {
        Bug::StaleWhileCutOff => Some(FailureKind::StaleRead),
        Bug::LosesDataWithLeader => Some(FailureKind::LOST_WRITE),
        _ => None,
    }
}

/// Plays a run with the bug of this seed, and verifies its explanation. Returns its failures, and whether the planted cause
/// is named, or `None` if the bug was not found.
#[allow(clippy::print_stderr, reason = "the lines are the measurement")]
fn explain(seed: usize) -> Option<(Vec<Finding>, bool)> {
    let bug = Bug::ALL[seed % Bug::ALL.len()];
    let armed = Duration::from_secs(3 + seed as u64 % 7);
    let mut system = Simulation::default().at(armed, move |cluster| cluster.plant(bug));
    if bug == Bug::DivergesInRestart {
        system = system.digesting_at_indexes();
    }
    let run = system.fail_fast().run(&format!("{FLAGS} --seed {seed}"));
    if run.result.as_ref().unwrap().exit != Exit::Invalid {
        return None;
    }

    let origins = run.verdict().checks.iter().map(|check| json!(check)["origin"].take());
    let line: String =
        origins.filter_map(|origin| origin["fault"].as_str().map(str::to_owned)).collect();
    verify_report(&run);
    let is_named = verify_sentences(&run, &line);
    eprintln!("{bug:?}, named: {is_named}, seed {seed}: {line:?} {:?}", run.trace.cause);
    Some((run.verdict().failures.clone(), is_named))
}

#[test]
#[allow(clippy::print_stderr, reason = "the lines are the measurement")]
fn explanations_are_true_and_name_the_planted_cause() {
    // The test demands 90 %, and it takes many runs to measure such a share.
    let seeds = std::env::var("EXPLAINED_SEEDS").unwrap_or_else(|_| DEFAULT_SEEDS.to_owned());
    let (first, end) = seeds.split_once("..").unwrap();
    let all_seeds = Vec::from_iter(first.parse::<usize>().unwrap()..end.parse().unwrap());
    // On one thread, this test would outlast all others.
    let results: Vec<_> = std::thread::scope(|scope| {
        let parts = all_seeds.chunks(all_seeds.len().div_ceil(THREADS));
        let threads = Vec::from_iter(
            parts.map(|part| scope.spawn(|| Vec::from_iter(part.iter().copied().map(explain)))),
        );
        threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
    });

    let mut named = Vec::new();
    let mut rows = String::new();
    let mut all_counts: [BugCounts; Bug::ALL.len()] = Default::default();
    for (seed, result) in all_seeds.into_iter().zip(results) {
        let bug = Bug::ALL[seed % Bug::ALL.len()];
        let counts = &mut all_counts[seed % Bug::ALL.len()];
        counts.runs += 1;
        let Some((failures, is_named)) = result else { continue };

        let kinds = Vec::from_iter(failures.iter().map(|failure| &failure.signature.kind));
        rows.extend(failures.iter().map(|failure| row(seed, bug, failure)));
        named.push(is_named);
        counts.found += 1;
        counts.named += usize::from(is_named);
        if kinds == [&FailureKind::MissedWrite] {
            counts.undecided += 1;
        } else {
            counts.misnamed += usize::from(true_kind(bug).is_some_and(|kind| kinds != [&kind]));
        }
    }

    for (bug, counts) in Bug::ALL.iter().zip(&all_counts) {
        eprintln!("{bug:?}: {counts:?}");
    }
    for (bug, counts) in Bug::ALL.into_iter().zip(all_counts) {
        assert!(counts.found * 100 >= counts.runs * 90, "{bug:?}: {counts:?}");
        assert_eq!(counts.misnamed, 0, "{bug:?}: {counts:?}");
        assert!(counts.undecided * 10 <= counts.runs, "{bug:?}: {counts:?}");
    }

    let count = named.iter().filter(|is_named| **is_named).count();
    assert!(count > 0 && count * 10 >= named.len() * 9, "named in {count} of {}", named.len());

    if seeds == DEFAULT_SEEDS {
        insta::with_settings!({
            snapshot_path => "../../../testdata/corpus/expected",
            prepend_module_to_snapshot => false,
            omit_expression => true,
        }, { insta::assert_snapshot!("simulated-runs", rows) });
    }
}
