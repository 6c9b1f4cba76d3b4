//! Tests the life of nodes that a file describes, with the example `tiny` behind the habits of real servers.

use crate::command::{Left, Place, find_check, side_by_side};
use crate::skip::{has_clocks, has_disks, has_namespaces, has_program, has_root};
use std::os::unix::fs::PermissionsExt;

/// Starts a node of `tiny`, as the end of a shell script.
const SERVE: &str =
    "exec python3 $HARNESS_HERE/tiny_node.py $HARNESS_ADDRESS 10.77.0.1 $HARNESS_DATA/log";
/// A schedule that kills one node.
const KILL: &str = "[[entry]]\nat = '300ms'\nfault = 'kill'\ntarget = 'n2'\nfor = '100ms'\n";

const RUN: &str = "run --system system/my.toml --clients 2";

/// Writes a system of three nodes whose file has these further `keys`. Only its owner may enter the folder of the run.
/// If the system cannot run here, prints why and returns `None`.
pub(crate) fn place_with(keys: &str) -> Option<Place> {
    if !has_program("python3") || !has_namespaces() {
        return None;
    }
    let place = Place::new();
    std::fs::set_permissions(place.directory.path(), PermissionsExt::from_mode(0o700)).unwrap();
    place.copy_examples("system", &["tiny_node.py", "tiny_client.py"]);
    let client = "client = ['python3', '{here}/tiny_client.py']\n";
    let client = if keys.contains("client =") { "" } else { client };
    let head = "name = 'a'\nabout = 'b'\nnodes = 3\nports.client = 7001\n";
    place.file("system/my.toml", format!("{head}{client}{}", keys.replace("SERVE", SERVE)));
    place.file("kill.toml", KILL);
    place.file(
        "power-loss.toml",
        KILL.replace("kill", "power-loss") + "how = { slow_ms = 0, torn = \"nothing\" }",
    );
    Some(place)
}

/// Runs the system of [`place_with`] with these further flags.
fn run(keys: &str, words: &str) -> Option<(Place, Left)> {
    let place = place_with(keys)?;
    let left = place.harness(&format!("{RUN} --rate 40 {words}"));
    Some((place, left))
}

/// A kind that serves no clients, and a key that passes from it through `setup` and the shared folder. The store's probe
/// names a leader with a higher term and another digest than the servers have.
const KINDS: &str = r#"
start = "SERVE"
probe = ["sh", "-c", 'echo "{\"role\":\"$([ {node} = n1 ] && echo leader || echo follower)\",\"applied\":1,\"digest\":\"a\"}"']
setup = ["sh", "-c", "echo {all:{node}} {all.store:{node}} $(cat {shared}/n4)"]

[kind.store]
user = "nobody"
environment.WORD = "{peers:{node}}/{all.a(+):{node}}"
start = "echo $WORD >$HARNESS_SHARED/$HARNESS_NODE; exec sleep 100"
ready = "test -s $HARNESS_SHARED/$HARNESS_NODE"
probe = ["sh", "-c", 'echo "{\"role\":\"$([ {node} = n5 ] && echo leader || echo follower)\",\"term\":9,\"applied\":1,\"digest\":\"b\"}"']
"#;

#[test]
fn each_kind_has_its_own_leader_and_only_some_serve() {
    let Some(place) = place_with(KINDS) else { return };
    let entry = "[[entry]]\nat = '300ms'\nfault = 'kill'\ntarget = 'leader'\nfor = '100ms'\n";
    place.file("both.toml", format!("{entry}{entry}kind = 'store'\n"));
    place.harness(&format!("{RUN} --rate 40 --min-time 1s --schedule both.toml"));

    let setup = place.read("results/latest/setup.log");
    // The servers, the nodes of `store`, and the `WORD` of n4: its peers, and the servers joined by `+`.
    assert!(setup.contains("n1,n2,n3 n4,n5,n6 n5,n6/n1+n2+n3"), "{setup}");

    // By their probes, n1 leads the servers, and n5 leads `store`.
    let receipts = place.read("results/latest/faults.jsonl");
    assert!(
        ["n1", "n5"].iter().all(|node| receipts.contains(&format!(r#""nodes":["{node}"]"#))),
        "{receipts}"
    );

    let verdict = place.latest("verdict.json");
    for name in ["recovery", "replicas"] {
        let check = find_check(&verdict, name);
        assert_eq!(check["verdict"], "valid", "{check}");
    }
}

/// The node leaves a daemon without an environment, which holds a lock. A restart fails if the daemon has survived.
const SERVER: &str = r##"
user = "nobody"
prepare = "test -z \"$(ls $HARNESS_DATA)\" && echo prepared > $HARNESS_DATA/made"
start = ["{folder}/go", "first"]
restart = ["{folder}/go", "again"]
ready = "test -e up && rm up"
setup = ["sh", "-c", "test -e {here}/tried || { touch {here}/tried; exit 1; }; echo $0 $@", "{each:{node}}"]
powers = ["cut", "kill", "disk"]
node.n2.first_args = ["--new"]

[variables]
sync = "never"

[files]
"{data}/conf/id" = "{number} of {all:{node}}, {sync}"
go = """#!/bin/sh
echo "$* | $(cat $HARNESS_DATA/made $HARNESS_DATA/conf/id | xargs) | $(id -un) in $(basename $PWD)"
flock -w 5 lock true || exit 9
(env -i setsid flock lock sleep 1000 &)
touch up
SERVE
"""
"##;

#[test]
fn a_server_is_configured_prepared_set_up_and_restarted_without_its_daemon() {
    let Some(place) = place_with(SERVER) else { return };
    let left = place
        .valid(&format!("{RUN} --rate 200 --min-time 1s --schedule kill.toml -- sync=always -v"));

    // At each start, `go` prints its arguments, the files from `prepare` and `files`, its user and its folder.
    let log = place.read("results/latest/nodes/n2/log");
    let starts: Vec<&str> = log.lines().filter(|line| line.contains(" | ")).collect();
    let me = nix::unistd::User::from_uid(nix::unistd::geteuid()).unwrap().unwrap();
    let user = if me.uid.is_root() { "nobody" } else { &me.name };
    let rest = format!("-v | prepared 2 of n1,n2,n3, always | {user} in work");
    assert_eq!(starts, [format!("first --new {rest}"), format!("again {rest}")]);
    assert_eq!(left.stderr.contains("only root can"), !me.uid.is_root(), "{}", left.stderr);
    // The `setup` of `SERVER` fails on purpose the first time.
    assert_eq!(place.read("results/latest/setup.log"), "--- attempt 1\n--- attempt 2\nn1 n2 n3\n");
    assert!(place.read("results/latest/plan.json").contains("sync=always"));
}

#[test]
fn preparation_and_files_reach_a_simulated_disk() {
    if !has_root("the disks of a system file need root") || !has_disks() {
        return;
    }
    let Some((place, left)) = run(SERVER, "--min-time 1s --schedule power-loss.toml") else {
        return;
    };
    // The harness has synced its files and n2 writes none, so the power loss finds nothing to lose.
    assert_eq!(left.code, 2, "{} {}", left.stdout, left.stderr);
    let verdict = place.latest("verdict.json");
    let losses = &verdict["coverage"]["faults"]["power-loss"];
    assert!(losses["injected"] == 1 && losses["effective"] == 0, "{verdict:#}");
    let logs =
        ["n1", "n2", "n3"].map(|node| place.read(&format!("results/latest/nodes/{node}/log")));
    let logs = logs.concat();
    let starts: Vec<&str> = logs.lines().filter(|line| line.contains(" | ")).collect();
    let is_whole = |line: &&str| line.contains("| prepared ") && line.contains("never | nobody");
    // Three first starts, and the restart of n2, which still finds its files.
    assert!(starts.len() > 3 && starts.iter().all(is_whole), "{logs}");
}

#[test]
fn a_step_that_fails_is_told_with_its_reason() {
    let cases = [
        (
            "start = 'SERVE'\nprepare = 'echo ERROR no space; echo INFO bye; exit 3'",
            &["could not be prepared: `prepare` ended with exit code 3", "ERROR no space"][..],
        ),
        (
            // Without the immediate report, n1 would be awaited for ten minutes.
            "start = 'exec sleep 1000'\nnode.n3.start = 'echo no disk; exit 4'\nstart_limit = '10m'",
            &["n3 exited before it listened (exit code 4)", "no disk", "restart_on = [4]"],
        ),
        (
            "start = 'exit 4'\nrestart_on = [4]\nkind.other = { nodes = 1, start = 'sleep 1000', ready = 'false' }",
            &["has started it again 5 times", "`start_after`"],
        ),
        (
            "start = 'exec sleep 1000'\nready = 'true'\nsetup = 'echo not yet >&2; false'\nstart_limit = '2s'",
            &["`setup` did not succeed within 2 s; it last failed (exit status: 1): not yet"],
        ),
    ];
    side_by_side(cases, |(keys, told)| {
        let Some((_place, left)) = run(keys, "--faults none") else { return };
        assert_eq!(left.code, 255, "{} {}", left.stdout, left.stderr);
        for part in told {
            assert!(left.stderr.contains(part), "{part}: {}", left.stderr);
        }
    });
}

#[test]
fn a_command_that_goes_into_the_background_is_no_crash() {
    // The command returns while its child goes on: at the first start, or only at the restart.
    for keys in
        ["start = 'setsid sleep 1000 &'", "start = 'SERVE'\nrestart = '(SERVE) & sleep 0.2'"]
    {
        let Some((_place, left)) = run(keys, "--min-time 1s --schedule kill.toml") else { return };
        assert_eq!(left.code, 255, "{} {}", left.stdout, left.stderr);
        let is_told = |part| left.stderr.contains(part);
        assert!(is_told("went into the background") && is_told("foreground"), "{}", left.stderr);
    }
}

#[test]
fn lines_and_a_survived_panic_are_on_the_clock_of_the_run_across_a_restart() {
    let keys = r#"start = "SERVE"
restart = "echo again; echo \"thread 'a' panicked at b\"; SERVE""#;
    let Some((place, left)) = run(keys, "--min-time 1s --schedule kill.toml") else { return };
    assert_eq!(left.code, 1, "{} {}", left.stdout, left.stderr);
    let printed = place.harness("logs results/latest --node n2").stdout;
    let time = |part: &str| -> f64 {
        let line = printed.lines().find(|line| line.contains(part));
        let line = line.unwrap_or_else(|| panic!("{part} in {printed}"));
        line.split_whitespace().next().unwrap().parse().unwrap()
    };
    // The restarted node logs after its kill, and the panic has the time of its line in the log.
    assert!(time("log     again") >= time(", by a fault"), "{printed}");
    assert!((time("log     thread 'a'") - time("exit    a panic")).abs() < 1e-6, "{printed}");
}

#[test]
fn a_node_restarts_with_its_wrong_clock_and_can_be_paused() {
    if !has_clocks() {
        return;
    }
    let keys = "clock_skew = 'any'\nstart = 'date +%s >> $HARNESS_HERE/$HARNESS_NODE; SERVE'";
    let Some(place) = place_with(keys) else { return };
    // The clocks go back by a day. Meanwhile, n2 is paused, and later killed.
    let clock = "[[entry]]\nat = '0s'\nfault = 'clock'\ntarget = 'all'\nfor = '3s'\nhow.step_ms = -86400000\n";
    let pause = KILL.replace("kill", "pause").replace("300ms", "100ms");
    place.file("my.toml", format!("{clock}{pause}{}", KILL.replace("300ms", "600ms")));
    let left = place.harness(&format!("{RUN} --rate 40 --min-time 1s --schedule my.toml"));
    let verdict = place.latest("verdict.json");
    assert_eq!(verdict["coverage"]["faults"]["pause"]["effective"], 1, "{left:?}");
    let starts: Vec<i64> = place.read("system/n2").lines().flat_map(str::parse).collect();
    // Each start has noted its time in seconds, and a day has 86,400.
    assert!(starts[1] < starts[0] - 80_000, "{starts:?}");
}

/// Servers that need a coordinator, which is slow to start. At its first restart, a server exits on purpose twice:
/// before it is ready, and a second after its start.
const SERVICES: &str = r#"
start = "test -e $HARNESS_SHARED/up && SERVE"
restart = "mkdir early && exit 3; mkdir late || SERVE; (SERVE) & sleep 1; exit 3"
restart_on = [3]
start_after = ["coordinator"]

[kind.coordinator]
nodes = 1
start = "sleep 0.5; touch $HARNESS_SHARED/up; exec sleep 1000"
ready = "test -e $HARNESS_SHARED/up"
"#;

#[test]
fn kinds_start_in_order_and_a_node_that_exits_on_purpose_is_started_again() {
    let Some(place) = place_with(SERVICES) else { return };
    place.valid(&format!("{RUN} --rate 40 --schedule kill.toml --min-time 3s"));
    // One restart for each of the two exits in `SERVICES`.
    assert_eq!(find_check(&place.latest("verdict.json"), "crashes")["restarts"], 2);
}

#[test]
fn a_crash_at_a_restart_is_a_finding_and_the_fault_is_healed() {
    // A heal alone has only three attempts.
    let keys = "start = 'SERVE'\nrestart = 'echo >>tries; test $(wc -l <tries) -gt 4 || kill -SEGV $$; SERVE'";
    let Some((place, _)) = run(keys, "--schedule kill.toml --min-time 3s") else { return };
    let verdict = place.latest("verdict.json");
    assert_eq!(verdict["failures"].as_array().unwrap().len(), 1, "the four crashes are alike");
    assert_eq!(find_check(&verdict, "recovery")["verdict"], "valid");
}

#[test]
fn a_node_that_never_stays_up_does_not_pass() {
    // The first exit comes after the work.
    let keys = "start = 'SERVE'\nrestart = '(SERVE) & sleep 3; exit 3'\nrestart_on = 'failure'\nrecovery_limit = '3s'";
    let Some((place, _)) = run(keys, "--schedule kill.toml --time 1500ms") else { return };
    let verdict = place.latest("verdict.json");
    let crashes = find_check(&verdict, "crashes");
    assert!(crashes["message"].as_str().unwrap().starts_with("n2 did not"), "{crashes}");
    assert_ne!(crashes["verdict"], "valid");
}

#[test]
fn an_exception_is_quoted_although_a_wrapper_starts_the_server_again() {
    if !crate::skip::keeps_exit_statuses() {
        return;
    }
    // The first server listens and then raises an `IndexError`. The shell prints nine lines, and starts another.
    let fail = "import socket, time; port = socket.create_server(('', 7002)); time.sleep(1); [][7]";
    let keys = format!("start = '''python3 -c \"{fail}\"; seq 9; SERVE'''");
    let Some((_place, left)) = run(&keys, "--faults none --time 1s") else { return };
    assert!(left.stderr.contains("the server of n1 failed after `IndexError"), "{left:?}");
}

#[test]
fn a_survived_panic_ends_a_start_with_an_error() {
    let keys = r#"start = "echo \"thread 'a' panicked at b\"; sleep 1000""#;
    let Some((_place, left)) = run(keys, "--faults none") else { return };
    assert!(left.code == 255 && left.stderr.contains("panicked during the start"), "{left:?}");
}
