//! Tests short runs of unmodified etcd. They are skipped if etcd is not installed.

use crate::command::{Left, Place, find_check, side_by_side};
use crate::skip::has_program;
use crate::wait::comes_true;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

const RUN: &str = "run --system etcd --nodes 3 --min-time 3s --rate 200 --seed 5";
/// A drawn partition may hold only idle links. This one outlasts an election timeout while all members run.
const SCHEDULE: &str = "entry = [
    { at = '0s', fault = 'partition', target = 'follower', for = '3s' },
    { at = '3500ms', fault = 'pause', target = 'follower', for = '1s' },
    { at = '5s', fault = 'kill', target = 'follower', for = '500ms' },
]";

#[test]
fn without_etcd_the_run_is_refused_with_what_to_install() {
    let place = Place::new();
    let Left { code, stderr, .. } = place.harness("run --system etcd --bin ./nothing-of-the-name");
    assert_eq!(code, 254, "{stderr}");
    assert!(stderr.contains("nothing-of-the-name`"), "{stderr}");
    assert!(stderr.contains("apt-get install etcd-server"), "{stderr}");
    assert!(!place.directory.path().join("results").exists());

    // With etcd's heartbeat of 100 ms, 300 ms are only three heartbeats.
    let bad = place.harness("run --system etcd --bin etcd --election 300ms");
    let refused = if has_program("etcd") { "at least 5 heartbeats" } else { "" };
    assert!(bad.code == 254 && bad.stderr.contains(refused), "{}", bad.stderr);
}

/// `harness check` reads the revisions from disk, and detects one that was edited to be lower than an earlier one.
#[test]
fn etcd_survives_and_its_revisions_are_judged_from_disk() {
    if !has_program("etcd") {
        return;
    }
    let place = Place::new();
    place.valid(&format!("{RUN} --faults kill,pause,partition"));
    let verdict = place.latest("verdict.json");
    let plan = place.latest("plan.json");

    for name in ["linearizable", "crashes", "revisions", "replicas"] {
        assert_eq!(find_check(&verdict, name)["verdict"], "valid", "{verdict:#}");
    }
    assert!(find_check(&verdict, "revisions")["answers"].as_u64() > Some(100), "{verdict:#}");
    assert!(plan["version"].as_str().unwrap().starts_with("3."), "{plan}");
    assert_eq!((&plan["pre_vote"], &plan["election"]), (&Value::Bool(true), &"1s".into()));
    assert!(place.read("results/latest/nodes/n1/log").contains("\"pre-vote\":true"), "{plan}");

    let told = place.read("results/latest/revisions.jsonl");
    let last = told.lines().last().unwrap();
    let mut stale: Value = serde_json::from_str(last).unwrap();
    // After more than 100 answers, revision 2 is far below the earlier ones.
    stale["revision"] = 2.into();
    let forged = format!("{}\n{stale}\n", told.trim_end().strip_suffix(last).unwrap().trim_end());
    std::fs::write(place.directory.path().join("results/latest/revisions.jsonl"), forged).unwrap();
    let again = place.harness("check results/latest");
    assert_eq!(again.code, 1, "{}", again.stdout);
    assert!(again.stdout.contains(" revision 2; "), "{}", again.stdout);
}

#[test]
fn etcd_serves_transactions_ranges_locks_and_watches() {
    if !has_program("etcd") {
        return;
    }
    // A lock must change hands, which takes longer.
    side_by_side([("append", 1), ("set", 1), ("lock", 4), ("watch", 1)], |(workload, seconds)| {
        let place = Place::new();
        place.valid(&format!(
            "run --system etcd --workload {workload} --nodes 1 --heartbeat 20ms --election 100ms \
             --faults none --min-time {seconds}s --clients 4 --keys 2+ --timeout 20s --seed 1"
        ));
        assert_eq!(find_check(&place.latest("verdict.json"), "revisions")["verdict"], "valid");
    });
}

#[test]
fn watches_are_decided_although_etcd_compacts_its_history() {
    if !has_program("etcd") {
        return;
    }
    let place = Place::new();
    place.valid(
        "run --system etcd --workload watch --nodes 1 --heartbeat 20ms --election 100ms --faults none \
         --min-time 3s --clients 4 --timeout 20s --seed 1 -- --auto-compaction-retention=1s",
    );
    let history = place.read("results/latest/history.jsonl");
    let last: Value = serde_json::from_str(history.lines().last().unwrap()).unwrap();
    // The last watch begins after revision 1 only if the early revisions are gone.
    assert!(last["value"]["from"].as_u64() > Some(1), "nothing was compacted: {last}");
}

#[test]
fn members_are_compared_after_their_maintenance() {
    if !has_program("etcd") {
        return;
    }
    let place = Place::new();
    place.valid("run --system etcd --nodes 3 --faults compact,defragment,backup --min-time 2s --timeout 20s --seed 1");
    let verdict = place.latest("verdict.json");
    let message = find_check(&verdict, "replicas")["message"].to_string();
    assert!(message.contains("3 nodes hold the same state"), "{message}");
    let log = place.read("results/latest/nodes/n1/log");
    assert!(log.contains("compact tree index"), "{log}");
}

/// Without network namespaces the members share a network, and the proxies have to identify their callers.
#[test]
fn etcd_survives_where_namespaces_are_forbidden() {
    if !has_program("etcd") {
        return;
    }
    let place = Place::new();
    place.file("my.toml", SCHEDULE);
    let words = format!("{RUN} --schedule my.toml");
    let left = place.valid_by("results", || place.harness_without_namespaces(&words));

    let verdict = place.latest("verdict.json");
    let plan = place.latest("plan.json");
    for name in ["linearizable", "crashes", "revisions", "replicas"] {
        assert_eq!(find_check(&verdict, name)["verdict"], "valid", "{verdict:#}");
    }
    let why = plan["shared_network"].as_str().unwrap();
    assert!(why.contains(" is not possible here ("), "{why}");
    let told = format!("are not confined, and can reach whatever the machine can: {why}");
    assert!(left.stderr.contains(&told), "{}", left.stderr);
    assert!(place.read("results/latest/report.html").contains("shared by the nodes: "));

    // All callers of a member share one proxy, and the member listens at another address.
    let deployment = place.latest("deployment.json");
    let of = |node: &str| deployment["nodes"][node]["peer_proxies"]["n3"].clone();
    assert!(
        of("n1") == of("n2") && of("n1").as_str().unwrap().ends_with(".3:2380"),
        "{deployment:#}"
    );
    assert_ne!(of("n1"), deployment["nodes"]["n3"]["addresses"]["peer"]);

    let cluster = place.read("results/latest/cluster.jsonl");
    let audits = cluster.lines().filter(|line| line.contains("\"callers\""));
    let audits: Vec<Value> = audits.map(|line| serde_json::from_str(line).unwrap()).collect();
    assert!(audits.len() >= 2, "{cluster}");
    let last = &audits[audits.len() - 1]["callers"];
    assert!(last["found"].as_u64() >= Some(12) && last["p99_us"].as_u64() > Some(0), "{last}");

    let receipts = place.read("results/latest/faults.jsonl");
    let cuts: Vec<&str> = receipts.lines().filter(|line| line.contains("\"partition\"")).collect();
    assert!(!cuts.is_empty(), "{receipts}");
    for cut in cuts {
        assert!(cut.contains("\"effective\":true") && cut.contains("nothing crossed "), "{cut}");
    }
}

#[test]
fn a_member_that_ends_by_itself_is_found_and_a_newer_version_has_no_warning() {
    if !has_program("etcd") {
        return;
    }
    let place = Place::new();
    // The script is the real etcd, but reports a version that does not exist.
    let script = "#!/bin/sh\ncase $1 in --version) echo 'etcd Version: 9.8.7';; *) exec etcd \"$@\";; esac\n";
    place.script("renamed", script);
    let words = "run --system etcd --bin ./renamed --nodes 3 --heartbeat 50ms --election 300ms --faults none \
         --time 2m --fail-fast --rate 100 --seed 7";

    let left = std::thread::scope(|scope| {
        let run = scope.spawn(|| place.harness(words));
        let has_answer = || place.read_so_far("results/latest/history.jsonl").contains("\"ok\"");
        assert!(comes_true(|| has_answer() || run.is_finished()) && !run.is_finished());
        let pid = place.latest("deployment.json")["nodes"]["n2"]["pid"].as_i64().unwrap();
        // The harness did not send this signal, so the exit counts as a crash.
        kill(Pid::from_raw(i32::try_from(pid).unwrap()), Signal::SIGKILL).unwrap();
        run.join().unwrap()
    });

    assert_eq!(left.code, 1, "{} {}", left.stdout, left.stderr);
    let verdict = place.latest("verdict.json");
    let plan = place.latest("plan.json");
    let crashes = find_check(&verdict, "crashes");
    assert_eq!(crashes["verdict"], "invalid");
    let said = crashes["message"].as_str().unwrap();
    assert!(said.starts_with("n2 ended by itself at ") && said.contains("(SIGKILL): {"), "{said}");

    let cluster = place.read("results/latest/cluster.jsonl");
    let exit = cluster.lines().find(|line| line.contains("\"unexplained\"")).unwrap();
    let exit: Value = serde_json::from_str(exit).unwrap();
    let last = exit["log"].as_array().unwrap().last().unwrap().as_str().unwrap();
    assert!(place.read("results/latest/nodes/n2/log").contains(last), "the end of its log: {exit}");

    assert_eq!(plan["version"], "9.8.7");
    assert_eq!(plan["warning"], Value::Null);
}

#[test]
fn the_leader_of_etcd_is_replaced_by_a_new_member() {
    if !has_program("etcd") {
        return;
    }
    let place = Place::new();
    place.file(
        "my.toml",
        "[[entry]]\non = 'healthy'\nfault = 'membership'\ntarget = 'leader'\nfor = '100ms'",
    );
    let left = place.harness("run --system etcd --nodes 3 --heartbeat 50ms --election 300ms --schedule my.toml --min-time 1s --rate 100");

    // etcd itself panics if a client's status request meets the removal (etcd#21966). Nothing else may go wrong.
    let verdict = place.latest("verdict.json");
    let failures = verdict["failures"].as_array().cloned().unwrap_or_default();
    // The panic is only a doubt if the removed member has stopped in good order before the panic could end it.
    let doubts = verdict["doubts"].as_array().cloned().unwrap_or_default();
    for problem in failures.iter().chain(&doubts) {
        assert!(problem.to_string().contains("failed to find local ID"), "{verdict:#}");
    }
    let is_clean = failures.is_empty() && doubts.is_empty();
    assert_eq!(left.code == 0, is_clean, "{verdict:#}");

    let receipts = place.read("results/latest/faults.jsonl");
    assert!(receipts.contains(", incarnation 2 votes as of entry "), "{receipts}");
}
