//! Tests `--hosts` with an `ssh` that runs its command on this machine. `.ci/hosts` does the same with real servers in
//! network namespaces.

use crate::command::{Left, PATH, Place};
use crate::described::{left_behind, place_to_run};
use crate::wait::{PATIENCE, comes_true};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// A file `.hosts/NAME` changes that host. As with a real host, the command outlives a killed `ssh`.
const SSH: &str = r#"#!/bin/sh
while [ "$1" != -- ]; do [ "$1" != -G ] || exit 1; shift; done
export XDG_CACHE_HOME=$PWD/.cache SSH_CONNECTION='127.0.0.1 1 127.0.0.1 22' HOST=$2
[ ! -e ".hosts/$2" ] || . "./.hosts/$2"
exec 3<&0
$WRAPPER sh -c "echo a login script; $3" <&3 3<&- &
exec 3<&- <&- >&- 2>&-
wait
"#;

fn place() -> Option<Place> {
    place_to_run().inspect(|place| drop(place.script(".bin/ssh", SSH)))
}

fn command(place: &Place, words: &str) -> Command {
    let mut command = place.command(words);
    let own = place.directory.path().join(".bin");
    command.env("PATH", format!("{}:{}", own.display(), *PATH));
    command
}

fn run(place: &Place, words: &str) -> Left {
    Left::of(command(place, words).output().unwrap())
}

#[track_caller]
fn valid(place: &Place, words: &str) -> Left {
    place.valid_by("results", || run(place, words))
}

fn files(root: &Path, folder: &Path) -> BTreeSet<PathBuf> {
    let paths = std::fs::read_dir(root.join(folder)).into_iter().flatten().flatten();
    let paths = paths.map(|entry| folder.join(entry.file_name()));
    paths.flat_map(|path| files(root, &path).into_iter().chain([path])).collect()
}

fn run_files(place: &Place) -> BTreeSet<PathBuf> {
    files(&place.directory.path().join("results/latest"), Path::new(""))
}

fn await_clean_hosts(place: &Place) {
    let is_of_a_run = |path: &PathBuf| path.parent().unwrap().ends_with("harness/runs");
    let has_runs = || files(place.directory.path(), Path::new(".cache")).iter().any(is_of_a_run);
    assert!(comes_true(|| !has_runs() && left_behind(place).is_empty()), "the hosts are not clean");
}

/// Each command of a node needs something that only that node's host has.
#[test]
fn a_system_file_runs_on_hosts_as_it_does_here() {
    let Some(place) = place() else { return };
    let keys = r#"
prepare = 'echo "prepared on ${HOST:-no host}"; touch $HARNESS_DATA/made'
ready = 'test -e $HARNESS_DATA/made -a -e conf && grep -q ":1B59 " /proc/net/tcp'
probe = 'if grep -q n1 conf; then echo "{\"role\":\"leader\"}"; else echo "{\"role\":\"follower\"}"; fi'
stop = 'kill -0 $HARNESS_PID && touch stopped'
version = ['sh', '-c', 'echo "1.0-$HOST"']
start_limit = "60s"
files.conf = "{node} in {folder}"
"#;
    place.file("udp.toml", place.read("udp.toml") + keys);
    place.file(
        "cut.toml",
        "[[entry]]\nat = '100ms'\nfault = 'partition'\ntarget = 'leader'\nfor = '1s'\n",
    );
    let words =
        "run --system udp.toml --schedule cut.toml --clients 6 --rate 200 --min-time 1s --seed 1";

    // These depend on the verdict, and on whether an answer was late.
    let is_optional = |path: &Path| path.iter().any(|part| part == "data" || part == "clients.log");
    let usual =
        |all: BTreeSet<PathBuf>| Vec::from_iter(all.into_iter().filter(|path| !is_optional(path)));
    let checks = || {
        Vec::from_iter(
            place.latest("verdict.json")["checks"]
                .as_array()
                .unwrap()
                .iter()
                .map(|check| check["name"].clone()),
        )
    };

    valid(&place, words);
    let here = (usual(run_files(&place)), checks());

    let left = valid(&place, &format!("{words} --hosts a,b"));
    assert_eq!((usual(run_files(&place)), checks()), here);
    assert!(here.0.contains(&"nodes/n2/work/stopped".into()));
    assert!(
        left.stderr.contains("a: n1 n3 · ") && left.stderr.contains(" ms · cache "),
        "{left:?}"
    );
    assert!(place.read("results/latest/nodes/n2/log").starts_with("prepared on b\n"));
    assert!(place.read("results/latest/faults.jsonl").contains("\"effective\":true"));
    assert!(place.latest("network.json")["packets"]["held"].as_u64() > Some(0));

    // The `version` command prints the name of its host. A replay must ask its own host again.
    assert_eq!(place.latest("deployment.json")["version"], "1.0-a");
    let left = valid(&place, "run --replay results/latest --hosts c");
    assert!(!left.stderr.contains("1.0-a"), "{left:?}");
    assert_eq!(place.latest("deployment.json")["version"], "1.0-c");
    await_clean_hosts(&place);
}

#[test]
fn a_built_in_client_reaches_a_host_whose_log_hides_its_password() {
    let Some(place) = place() else { return };
    assert_eq!(place.harness("init new --client http").code, 0);
    // The password becomes a part of each path, and so gets into the server's log.
    let file = place.read("new/http.toml").replace("/kv/", "/{password}/");
    place.file("new/http.toml", file + "client.password.env = 'SECRET'\n");

    let mut run = command(
        &place,
        "run --system new/http.toml --faults none --rate 100 --min-time 200ms --hosts a",
    );
    // A real host does not have the variables of this machine.
    place.script(".bin/ssh", &SSH.replacen('\n', "\nunset SECRET\n", 1));
    place.valid_by("results", || Left::of(run.env("SECRET", "open-sesame").output().unwrap()));
    assert!(place.read("results/latest/nodes/n1/log").contains("/[masked password]/"));
    await_clean_hosts(&place);
}

#[test]
fn a_failure_brings_back_data_and_messages_on_the_clock_of_the_run() {
    let Some(place) = place() else { return };
    // If the kernel allows it, the monotonic clock of b is 5,000 s ahead.
    let can_shift = Command::new("unshare")
        .args(["--time", "true"])
        .output()
        .is_ok_and(|tried| tried.status.success());
    place
        .file(".hosts/b", if can_shift { "WRAPPER='unshare --time --monotonic 5000'" } else { "" });

    let left = run(
        &place,
        "run --hosts a,b --nodes 3 --bug follower-read --time 60s --seed 1 --fail-fast",
    );
    assert_eq!(left.code, 1, "{left:?}");

    assert!(
        run_files(&place)
            .iter()
            .any(|path| path.starts_with("nodes/n2/data") && path.iter().count() > 3)
    );
    assert!(place.read("results/latest/messages.jsonl").contains(r#""from":2"#));

    // The measured offset of b's clock must match the shift, within the error that the run states.
    let b = &place.latest("deployment.json")["hosts"][1];
    let wrong =
        b["steady_clock_ahead_ns"].as_i64().unwrap() - i64::from(can_shift) * 5_000_000_000_000;
    assert!(wrong.abs() <= b["clock_error_ns"].as_i64().unwrap(), "{b}");

    // Despite the shift of 5,000 s, the first line of n2 must have a time near the start of the run.
    let stamps = place.read("results/latest/nodes/n2/log.times");
    let (first, _): (u64, u64) = serde_json::from_str(stamps.lines().nth(1).unwrap()).unwrap();
    assert!((1..PATIENCE.as_nanos() as u64).contains(&first), "{stamps}");
    await_clean_hosts(&place);
}

/// Holds back everything that the harness sends through `ssh` for 60 ms.
const FAR: &str = r#"mkfifo .way$$
exec 4<&0
while dd bs=64k count=1 of=.bytes$$ && [ -s .bytes$$ ] && sleep 0.06 && cat .bytes$$; do :; done <&4 >.way$$ 2>/dev/null &
exec <.way$$ 4<&-
"#;

#[test]
fn timeouts_grow_with_the_distance_of_a_host() {
    let Some(place) = place() else { return };
    place.file(".hosts/far", FAR);
    let words = "run --nodes 1 --faults none --min-time 100ms --seed 1";
    // This run also fills the cache that the hosts share.
    let near = format!("{words} --hosts a --election 200ms --results near");
    place.valid_by("near", || run(&place, &near));

    // An election timeout needs at least 5 round trips, which take 300 ms here.
    let left = run(&place, "run --replay near/latest --hosts far");
    let refusal = "`--election 200ms` is too short for the host far";
    assert!(left.code == 254 && left.stderr.contains(refusal), "{left:?}");

    valid(&place, &format!("{words} --hosts far"));
    let plan = place.latest("plan.json");
    let time = |name: &str| records::values::duration::parse(plan[name].as_str().unwrap()).unwrap();
    // The defaults cover 10 round trips of 60 ms for an election, and 25 for an attempt.
    assert!(time("election") >= Duration::from_millis(600), "{plan}");
    assert!(time("attempt") >= Duration::from_millis(1_500), "{plan}");
    // Without a distance, the deadline is 2 s. The limit for recovery grows by as much as the deadline.
    let growth = time("deadline") - Duration::from_secs(2);
    assert_eq!(time("recovery_limit"), 100 * time("election") + growth, "{plan}");
    await_clean_hosts(&place);
}

/// Starts a long run on the hosts a and b. Returns the harness and the agent of b once the clients are at work.
fn start_long_run(place: &Place) -> (Child, Pid) {
    place.file(".hosts/b", "XDG_CACHE_HOME=$PWD/.cache/b");
    let mut harness = command(place, "run --hosts a,b --nodes 3 --faults none --time 10m --seed 1");
    let harness = harness.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let history = place.directory.path().join("results/latest/history.jsonl");
    assert!(
        comes_true(|| std::fs::metadata(&history).is_ok_and(|file| file.len() > 20_000)),
        "no work"
    );
    let start = format!("\0agent\0{}/.cache/b/", place.directory.path().display());
    let mut agents = std::fs::read_dir("/proc").unwrap().flatten().filter(|process| {
        let read = |file| std::fs::read_to_string(process.path().join(file)).unwrap_or_default();
        read("cmdline").contains(&start) && read("comm") == "harness\n"
    });
    let agent = agents.next().unwrap().file_name().to_str().unwrap().parse().unwrap();
    (harness, Pid::from_raw(agent))
}

/// The host is never silent for long, but everything on it is late.
#[test]
fn an_overloaded_host_counts_as_a_busy_machine() {
    let Some(place) = place() else { return };
    let (mut harness, agent) = start_long_run(&place);
    let is_starved = |line: &str| {
        let sample: Value = serde_json::from_str(line).unwrap_or_default();
        sample["starved"] == true && sample["stall_p99_ms"].as_f64() >= Some(150.0)
    };

    let is_seen = comes_true(|| {
        for (signal, millis) in [(Signal::SIGSTOP, 200), (Signal::SIGCONT, 30)] {
            kill(agent, signal).unwrap();
            std::thread::sleep(Duration::from_millis(millis));
        }
        place.read("results/latest/cluster.jsonl").lines().any(is_starved)
    });

    harness.kill().unwrap();
    harness.wait().unwrap();
    assert!(is_seen, "{}", place.read("results/latest/cluster.jsonl"));
    await_clean_hosts(&place);
}

#[test]
fn a_lost_host_is_an_error_and_nothing_is_judged() {
    let Some(place) = place() else { return };
    let (harness, agent) = start_long_run(&place);
    kill(agent, Signal::SIGKILL).unwrap();

    let left = Left::of(harness.wait_with_output().unwrap());
    assert!(left.code == 255 && left.stderr.contains("the host b was lost"), "{left:?}");
    assert_eq!(
        place.latest("verdict.json")["checks"].as_array().unwrap().len(),
        1,
        "the error is the only check"
    );
    let again = place.harness("check results/latest");
    assert!(again.code == 255 && format!("{again:?}").contains("the host b was lost"), "{again:?}");
    await_clean_hosts(&place);
}

#[test]
fn an_unfit_host_is_refused_with_a_remedy_before_any_node_starts() {
    let Some(place) = place() else { return };
    place.script(".arm/uname", "#!/bin/sh\ncase $1 in -m) echo riscv32;; *) echo Linux;; esac\n");
    place.file(".hosts/other", "PATH=$PWD/.arm:$PATH");
    place.file(".hosts/locked", "echo 'ada@locked: Permission denied (publickey).' >&2; exit 255");
    // This machine lacks the server too, but does not need it.
    place.file(
        "needy.toml",
        place.read("tiny.toml").replace("needs = {", "needs = { absent-server = 'its-package',"),
    );

    for (words, told) in [
        ("--hosts locked", ["cannot log in to the host locked", "ssh-copy-id locked"]),
        ("--hosts other", ["the host other is Linux riscv32", "leave this host out"]),
        (
            "--hosts a --system needy.toml",
            ["on the host a: system `tiny` needs `absent-server`", "`its-package`"],
        ),
        ("--hosts a --system postgres", ["run only on this machine", "harness help hosts"]),
    ] {
        let left = run(&place, &format!("run {words}"));
        assert!(left.code == 254 && told.iter().all(|text| left.stderr.contains(text)), "{left:?}");
    }
    assert!(!place.directory.path().join("results").exists());
    await_clean_hosts(&place);
}
