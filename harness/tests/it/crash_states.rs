//! Tests crash states on the correct store of `examples/crash-points`, behind a script that misbehaves only in a sandbox.

use crate::command::{Place, side_by_side};
use crate::moments::place;
use crate::skip::has_program;
use serde_json::Value;
use std::path::PathBuf;

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples");
const RUN: &str = "run --system store.toml --faults power-loss --clients 2 --rate 100 --time 2m";
const FORGETS_LATER_WRITES: &str =
    r#"if [ -e "$2.old" ]; then rm -r "$2"/*; cp -r "$2.old"/* "$2"; else cp -r "$2" "$2.old"; fi"#;

/// Writes a system that runs `reaction` on the states with an unfinished snapshot. Only in a sandbox is its parent 1.
fn system(nodes: u16, reaction: &str) -> Option<Place> {
    let place = place()?;
    let start = format!(
        r#"if [ $PPID = 1 ] && [ -e "$2/snap/state.tmp" -o -e "$2.old" ]; then {reaction}; fi
exec python3 {EXAMPLES}/crash-points/server.py "$1" "$2" none"#
    );
    let file = format!(
        "name = 'store'\nabout = 'a store'\nnodes = {nodes}\ndurable = true\nfile_system = 'posix'\n\
         start = ['sh', '{{here}}/start', '{{address}}', '{{data}}', '{{here}}']\n\
         client = ['python3', '{EXAMPLES}/systems/tiny_client.py']\n\
         ports.client = 7001\noperations = ['read', 'write']\n"
    );
    place.file("start", start);
    place.file("store.toml", file);
    Some(place)
}

fn states_check(verdict: &str) -> Value {
    let verdict: Value = serde_json::from_str(verdict).unwrap();
    let mut checks = verdict["checks"].as_array().unwrap().iter();
    checks.find(|check| check["name"] == "states").cloned().unwrap_or_default()
}

#[test]
fn a_state_that_fails_ends_the_run_and_is_kept() {
    // How the server fails on the state, and what the check then says: it aborts, loses its data, survives a panic,
    // or loses at its second start what it has written since the first.
    let cases = [
        ("echo fatal: half; kill -ABRT $$", "(SIGABRT)"),
        (r#"rm -r "$2"/*"#, "trial.jsonl"),
        (r#"echo "thread 'main' panicked at a.rs:1:1:"; echo half"#, "n1 crashed"),
        (FORGETS_LATER_WRITES, "at the second start"),
    ];
    side_by_side(cases, |(reaction, sign)| {
        let Some(place) = system(1, reaction) else { return };
        let left = place.harness(&format!("{RUN} --fail-fast"));
        let check = states_check(&place.read("results/latest/verdict.json"));
        assert!(left.code == 1 && check.to_string().contains(sign), "{left:?}");
        assert_eq!(states_check(&place.harness("check results/latest --json").stdout), check);

        // The read fails unless the files of the state were kept.
        place.read("results/latest/crash-state/nodes/n1/data/snap/state.tmp");
        assert!(
            place.read("results/latest/crash-state/command").contains("crash-state/nodes/n1/data")
        );

        let left = place.harness("shrink results/latest --budget 1s");
        assert!(left.stdout.contains("needs no schedule"), "{left:?}");
        if sign == "(SIGABRT)" {
            retest_starts_on_the_kept_files(&place, reaction);
        }
    });
}

/// The server stops reacting to the files of the kept state, and notes that it has seen them.
fn retest_starts_on_the_kept_files(place: &Place, reaction: &str) {
    place.file("start", place.read("start").replace(reaction, "echo survived"));
    let retests = place.directory.path().join("results/latest/retest");
    let entries = |folder: PathBuf| std::fs::read_dir(folder).into_iter().flatten().flatten();
    let has_survived = || {
        let runs = entries(retests.clone()).flat_map(|retest| entries(retest.path()));
        let mut logs =
            runs.flat_map(|run| std::fs::read_to_string(run.path().join("crash-state/log")));
        logs.any(|log| log.contains("survived"))
    };
    place.harness_until("retest results/latest --jobs 1", has_survived);
    assert!(has_survived(), "the server had the files of the state");
}

#[test]
fn the_search_goes_on_behind_a_failure_and_keeps_each_error_once() {
    // The server has two errors, for a snapshot file with and without content. `date` makes each message unique.
    let reaction = r#"[ -s "$2/snap/state.tmp" ] && echo "fatal: full $(date +%N)" || echo "fatal: empty $(date +%N)"; exit 1"#;
    let Some(place) = system(1, reaction) else { return };
    let states = || place.read_so_far("results/latest/states.jsonl");
    // The search must get well past the second failure.
    let is_past = |rest: &str| rest.matches("snap/state.tmp").count() > 3;
    place.harness_until(RUN, || states().splitn(3, r#""invalid""#).nth(2).is_some_and(is_past));
    assert_eq!(states().matches(r#""invalid""#).count(), 2, "{}", states());

    let check = states_check(&place.harness("check results/latest --json").stdout);
    let second = check["distinct_failures"][1]["headline"].as_str().unwrap();
    assert!(second.contains("crash-state-2/"), "{check}");
    let [first, second] = ["crash-state", "crash-state-2"].map(|folder| {
        place.read(&format!("results/latest/{folder}/nodes/n1/data/snap/state.tmp")).is_empty()
    });
    // One kept state has the empty file, and the other has the file with content.
    assert_ne!(first, second);
}

#[test]
fn a_dead_thread_is_a_crash_unless_its_connection_was_lost() {
    side_by_side([("KeyError", 1), ("BrokenPipeError", 0)], |(error, code)| {
        let Some(place) = system(1, "true") else { return };
        place.file(
            "thread.py",
            format!(
                "import threading\ndef fail(): raise {error}\nthreading.Thread(target=fail).start()"
            ),
        );
        place.file("start", format!("python3 \"$3/thread.py\"\n{}", place.read("start")));
        let left = place.harness("run --system store.toml --faults none --rate 50 --time 2s");
        assert!(left.code == code && format!("{left:?}").contains(error), "{left:?}");
    });
}

#[test]
fn a_built_in_client_judges_states() {
    let Some(place) = place() else { return };
    if !has_program("redis-server") {
        return;
    }
    place.file("store.toml", include_str!("../../../examples/init/redis.toml"));
    let states = || place.read_so_far("results/latest/states.jsonl");
    place.harness_until(RUN, || states().contains(r#""result":"valid""#));
}

#[test]
fn a_server_that_needs_other_files_or_its_peers_is_not_accused() {
    let call = r#"python3 -c 'import socket as s; [s.create_connection((n, 1)) for n in ("n1", "n2") if n != s.gethostname()]'"#;
    // Before it exits, the first server writes outside its data folder, and the second calls its peers.
    let cases =
        [(1, r#"echo changed > "$3/canary""#, "unconfirmed"), (3, call, "its peers in vain")];
    side_by_side(cases, |(nodes, reaction, excuse)| {
        let Some(place) = system(nodes, &format!("{reaction}; exit 1")) else { return };
        let states = || place.read_so_far("results/latest/states.jsonl");
        place.harness_until(RUN, || states().contains(excuse) || states().contains("invalid"));
        assert!(!states().contains("invalid"), "{}", states());
        // The write did not get out of the sandbox.
        assert_eq!(place.read_so_far("canary"), "");
    });
}
