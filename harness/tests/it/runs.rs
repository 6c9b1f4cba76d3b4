//! Tests whole runs of the real command: nodes, proxies, faults and verdict. Each test has its own results folder,
//! and no process that names this folder may be left at the end. A run that a test ends by a signal is planned for
//! longer than the test waits.

use crate::command::processes_of;
use crate::folder::Folder;
use crate::skip::has_clocks;
use crate::valid::expect_valid;
use crate::wait::comes_true;
use nix::sys::signal::{SIGINT, SIGTERM, Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

/// A history is valid only if some answer could have been wrong, which that of a write cannot be.
const ANSWERED_READ: &str = r#""type":"ok","f":"read""#;

/// A results folder.
struct Place {
    results: Folder,
}

/// A run in the background. It is killed when the test ends.
struct Run(Child);

impl Run {
    fn signal(&self, signal: Signal) {
        kill(Pid::from_raw(self.0.id().cast_signed()), signal).unwrap();
    }

    fn exit_code(mut self) -> Option<i32> {
        assert!(comes_true(|| self.0.try_wait().unwrap().is_some()), "the run does not end");
        self.0.wait().unwrap().code()
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Place {
    fn new() -> Self {
        Self { results: Folder::new() }
    }

    fn start(&self, words: &str) -> Run {
        Command::new(env!("CARGO_BIN_EXE_harness"))
            .arg("run")
            .args(words.split_whitespace())
            .arg("--results")
            .arg(self.results.path())
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .map(Run)
            .unwrap()
    }

    fn run(&self, words: &str) -> i32 {
        self.start(words).exit_code().unwrap()
    }

    /// Runs a correct cluster, which must be valid.
    #[track_caller]
    fn valid(&self, words: &str) {
        expect_valid(self.results.path(), || (self.run(words), words));
    }

    fn folder(&self) -> PathBuf {
        fs::canonicalize(self.results.path().join("latest")).unwrap()
    }

    fn verdict(&self) -> Value {
        serde_json::from_slice(&fs::read(self.folder().join("verdict.json")).unwrap()).unwrap()
    }

    fn verdict_of(&self, check: &str) -> String {
        let verdict = self.verdict();
        let found = verdict["checks"].as_array().unwrap().iter().find(|c| c["name"] == check);
        found.map_or("missing", |c| c["verdict"].as_str().unwrap()).to_owned()
    }

    /// Returns the number of audits in the run. Each audit must have seen node sockets.
    fn audits(&self) -> usize {
        let observed = fs::read_to_string(self.folder().join("cluster.jsonl")).unwrap();
        let looks: Vec<&str> =
            observed.lines().filter(|line| line.contains(r#""type":"audit""#)).collect();
        assert!(!looks.iter().any(|line| line.contains(r#""sockets":0"#)), "{looks:?}");
        looks.len()
    }

    /// Waits until the history holds `text`.
    fn await_history(&self, text: &str) {
        let history = self.results.path().join("latest/history.jsonl");
        assert!(comes_true(|| holds(&history, text)), "the history never held {text}");
    }

    /// Asserts that no process names the results folder. A run that stops its nodes waits for their end.
    #[track_caller]
    fn expect_nothing_left(&self) {
        assert_eq!(processes_of(self.results.path()), Vec::<String>::new());
    }

    /// Waits until the supervisor has ended the nodes of a run that could not stop them.
    #[track_caller]
    fn await_nothing_left(&self) {
        let left = || processes_of(self.results.path());
        assert!(comes_true(|| left().is_empty()), "{:?}", left());
    }
}

fn holds(file: &Path, text: &str) -> bool {
    fs::read_to_string(file).is_ok_and(|content| content.contains(text))
}

#[test]
fn without_faults_a_small_cluster_is_valid_and_says_so() {
    let place = Place::new();
    place.valid("--faults none --nodes 3 --clients 4 --min-time 1s");
    let verdict = place.verdict();
    assert_eq!(verdict["verdict"], "valid");
    let coverage = &verdict["checks"][3];
    assert_eq!(coverage["message"], "no faults were asked for");
    assert_eq!(place.verdict_of("replicas"), "valid");
    assert!(place.folder().join("report.html").is_file());
    assert_eq!(place.audits(), 2, "once there is a leader, and before the end");
    assert!(!place.folder().join("nodes/n1/data").exists(), "data of a valid run is not kept");
    place.expect_nothing_left();
}

#[test]
fn a_correct_cluster_survives_every_fault() {
    let place = Place::new();
    place.valid("--faults partition,kill,pause --min-time 4s --seed 11");
    assert_eq!(place.verdict_of("linearizable"), "valid");
    assert_eq!(place.verdict_of("crashes"), "valid");
    let receipts = fs::read_to_string(place.folder().join("faults.jsonl")).unwrap();
    // The header, and at least one receipt for each of three classes.
    assert!(receipts.lines().count() >= 4, "{receipts}");
    assert!(place.audits() >= 3, "also after heals");
    place.expect_nothing_left();
}

/// Bad links must not make a correct cluster invalid. Each class leaves receipts, and the faults that do not depend
/// on the machine's load take effect.
#[test]
fn a_correct_cluster_survives_bad_links() {
    let place = Place::new();
    let classes = ["slow", "flap", "unreachable", "client-cut"];
    let words = format!("--faults {} --nodes 3 --min-time 4s --seed 5", classes.join(","));
    place.valid(&words);
    assert_eq!(place.verdict_of("linearizable"), "valid");
    assert_eq!(place.verdict_of("crashes"), "valid");
    let receipts = fs::read_to_string(place.folder().join("faults.jsonl")).unwrap();
    let lines = receipts.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    let bit: Vec<String> = lines
        .filter(|receipt| receipt["healed"].is_u64() && receipt["effective"] == true)
        .map(|receipt| receipt["fault"].as_str().unwrap().to_owned())
        .collect();
    assert!(classes.iter().all(|class| receipts.contains(class)), "{receipts}");
    assert!(
        ["slow", "flap"].iter().all(|class| bit.iter().any(|effective| effective == class)),
        "{receipts}"
    );
    place.expect_nothing_left();
}

#[test]
fn a_seeded_bug_is_found_at_once_and_its_proof_stands_alone() {
    let place = Place::new();
    let words = "--bug follower-read --faults partition,pause --time 5m --seed 3 --fail-fast";
    assert_eq!(place.run(words), 1);
    assert_eq!(place.verdict_of("linearizable"), "invalid");
    assert!(place.verdict()["coverage"]["marks"]["follower-read"]["triggered"].as_u64() > Some(0));
    assert!(place.folder().join("nodes/n1/data").is_dir(), "data of an invalid run is kept");

    let proof = place.folder().join("counterexample.jsonl");
    let mut check = Command::new(env!("CARGO_BIN_EXE_harness"));
    let again = check.arg("check").arg(proof).stdout(Stdio::null()).status().unwrap();
    assert_eq!(again.code(), Some(1));
}

/// A follower that was down for some seconds is sent a snapshot. The seeded bug then makes it ignore most writes. No
/// client notices unless the follower becomes leader.
#[test]
fn a_follower_that_holds_something_else_is_found_without_asking_it() {
    let place = Place::new();
    let schedule = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/schedules/follower-down.toml");
    let words = "--bug snapshot-drops-sessions --nodes 3 --snapshot-every 10 --min-time 8s --seed 4 --schedule";
    assert_eq!(place.run(&format!("{words} {schedule}")), 1);

    let verdict = place.verdict();
    assert!(verdict["coverage"]["snapshots_installed"].as_u64() > Some(0), "{verdict:#}");
    let find = |document: &Value| {
        let checks = document["checks"].as_array().unwrap();
        checks.iter().find(|check| check["name"] == "replicas").unwrap().clone()
    };
    let check = find(&verdict);
    assert_eq!(check["verdict"], "invalid");
    let message = check["message"].as_str().unwrap();
    assert!(message.contains(" has applied the same entries as n"), "{message}");
    assert!(message.contains("but holds other data and sessions: k"), "{message}");

    let mut again = Command::new(env!("CARGO_BIN_EXE_harness"));
    let judged = again.arg("check").arg(place.folder()).stdout(Stdio::null()).status().unwrap();
    assert_eq!((judged.code(), find(&place.verdict())), (Some(1), check));
}

#[test]
fn the_first_signal_heals_stops_and_judges() {
    for sent in [SIGINT, SIGTERM] {
        let place = Place::new();
        let run = place.start("--faults pause --time 5m --seed 5");
        place.await_history("\"phase\":\"start\"");
        place.await_history(ANSWERED_READ);
        run.signal(sent);
        // 130 means interrupted.
        assert_eq!(run.exit_code(), Some(130));
        assert_eq!(place.verdict_of("linearizable"), "valid");
        let history = fs::read_to_string(place.folder().join("history.jsonl")).unwrap();
        assert!(history.contains("\"phase\":\"end\""), "the fault was healed");
        place.expect_nothing_left();
    }
}

#[test]
fn the_second_signal_leaves_no_process() {
    let place = Place::new();
    let run = place.start("--faults pause --time 5m --seed 5");
    place.await_history("\"phase\":\"start\"");
    run.signal(SIGINT);
    // The kernel may merge two signals of the same kind.
    run.signal(SIGTERM);
    assert_eq!(run.exit_code(), Some(130), "130 means interrupted");
    place.await_nothing_left();
}

/// Once the run folder exists, a signal interrupts the run, no matter what has already started.
#[test]
fn a_signal_before_anything_runs_interrupts() {
    let place = Place::new();
    let run = place.start("--faults none --nodes 1 --clients 1 --time 5m");
    assert!(comes_true(|| place.results.path().join("latest").exists()));
    run.signal(SIGTERM);
    assert_eq!(run.exit_code(), Some(130));
    place.await_nothing_left();
}

/// The signal may come while the files are judged, while the report is written or between two runs.
/// It ends the series in each case.
#[test]
fn a_signal_after_the_work_ends_a_series() {
    let place = Place::new();
    let run = place.start("--faults none --nodes 1 --clients 1 --min-time 1s --count 1000");
    let runs = || {
        let entries = fs::read_dir(place.results.path()).unwrap().flatten();
        entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()))
    };
    let is_checked =
        |run: fs::DirEntry| holds(&run.path().join("cluster.jsonl"), "\"phase\":\"check\"");
    assert!(comes_true(|| runs().any(is_checked)), "the check never began");

    run.signal(SIGINT);
    let begun = runs().count();
    assert_eq!(run.exit_code(), Some(130));
    // One more run may have begun before the signal was handled.
    assert!(runs().count() <= begun + 1, "{} runs after {begun}", runs().count());
    place.await_nothing_left();
}

#[test]
fn a_signal_ends_all_runs_of_a_parallel_series() {
    for (sent, code) in [(SIGINT, Some(130)), (Signal::SIGKILL, None)] {
        let place = Place::new();
        let run = place
            .start("--faults none --nodes 1 --clients 1 --rate 50 --time 5m --count 9 --jobs 2");
        let with = |file: &str, text: &str| {
            let entries =
                fs::read_dir(place.results.path()).unwrap().flatten().map(|entry| entry.path());
            entries.filter(|run| !run.is_symlink() && holds(&run.join(file), text)).count()
        };
        // On a single processor, the second run may have to wait.
        let runs = std::thread::available_parallelism().unwrap().get().min(2);
        assert!(comes_true(|| with("history.jsonl", ANSWERED_READ) >= runs));

        run.signal(sent);
        assert_eq!(run.exit_code(), code);
        place.await_nothing_left();
        assert_eq!(
            with("verdict.json", "linearizable") >= runs,
            sent == SIGINT,
            "only runs that were interrupted in good order get a verdict"
        );
    }
}

#[test]
fn a_killed_harness_leaves_no_process_and_a_folder_that_can_be_judged() {
    let place = Place::new();
    let run = place.start("--faults pause --time 5m --seed 5");
    place.await_history("\"phase\":\"start\"");
    // The first fault may begin before any operation has succeeded.
    place.await_history(ANSWERED_READ);
    // The drop sends SIGKILL.
    drop(run);
    place.await_nothing_left();
    let mut check = Command::new(env!("CARGO_BIN_EXE_harness"));
    let judged = check.arg("check").arg(place.folder()).stdout(Stdio::null()).status().unwrap();
    assert_eq!(judged.code(), Some(2), "nothing wrong was seen, and too little was");
    assert_eq!(place.verdict_of("linearizable"), "valid");
}

#[test]
fn clocks_and_crashes_bite_and_a_correct_cluster_survives_them() {
    if !has_clocks() {
        return;
    }
    let place = Place::new();
    // `--lease-drift` turns on lease reads, and keeps the clock faults within 50,000 parts per million.
    let words =
        "--faults clock,crash --nodes 3 --clients 6 --min-time 4s --seed 5 --lease-drift 50000";
    place.valid(words);
    assert_eq!(place.verdict_of("linearizable"), "valid");
    assert_eq!(place.verdict_of("crashes"), "valid");
    for class in ["clock", "crash"] {
        let seen = &place.verdict()["coverage"]["faults"][class];
        assert!(seen["effective"].as_u64() > Some(0), "{class}: {seen:#}");
    }
    place.expect_nothing_left();
}

#[test]
fn a_killed_harness_leaves_no_skewed_or_starved_node() {
    if !has_clocks() {
        return;
    }
    let place = Place::new();
    let run = place.start("--faults clock,starve --nodes 3 --time 5m --seed 5");
    place.await_history("\"f\":\"clock\"");
    place.await_history("\"f\":\"starve\"");
    drop(run);
    place.await_nothing_left();
}

/// The three workloads together exercise the whole store API.
#[test]
fn workloads_for_stores_run_and_find_their_bugs() {
    let place = Place::new();
    let calm = "--nodes 3 --faults none --seed 1 --workload";
    let run = |words: &str| place.run(&format!("{calm} {words}"));
    // A lock must change hands, which takes longer.
    for (words, check) in [
        ("set --min-time 1s", "linearizable"),
        ("lock --min-time 2s", "linearizable"),
        ("watch --min-time 1s", "watches"),
    ] {
        place.valid(&format!("{calm} {words}"));
        assert_eq!(place.verdict_of(check), "valid", "{}", place.verdict());
    }

    assert_eq!(run("append --bug transaction-at-leader --time 5m --fail-fast"), 1);
    assert_eq!(place.verdict_of("isolation"), "invalid");
    assert_eq!(
        run("kv --bug transaction-at-leader"),
        254,
        "kv has no transactions, so it cannot show this bug"
    );
}
