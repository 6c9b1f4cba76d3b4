//! Tests that the way to start a server does not change how its end is judged, except as `restart_on` promises.
//!
//! The test has a program of its own, because its many runs would starve other tests.

#![expect(clippy::unwrap_used, reason = "a helper of a test fails like the test itself")]
#![allow(clippy::disallowed_methods, reason = "tests own their folders")]
#![expect(dead_code, reason = "the helpers also serve other tests")]

#[path = "../it/command.rs"]
mod command;
#[path = "../it/folder.rs"]
mod folder;
#[path = "../it/skip.rs"]
mod skip;
#[path = "../it/valid.rs"]
mod valid;
#[path = "../it/wait.rs"]
mod wait;

use crate::command::{Place, side_by_side};
use crate::skip::{has_disks, keeps_exit_statuses, say};
use serde_json::Value;
use std::path::Path;
use std::process::Command;

/// How the server ends. `server.c` knows these names, and those of [`When`].
#[derive(Clone, Copy, Debug)]
enum Ending {
    Cleanly,
    Error,
    Exception,
    Panic,
    Signal,
    Sanitizer,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum When {
    Start,
    Work,
    OrderlyStop,
    LastStop,
    CrashState,
}

const LIST: &str = "start = ['SERVER', '{data}', 'HOW', 'WHEN']";
const SHELL: &str = "start = 'SERVER $HARNESS_DATA HOW WHEN; echo ended'";
const PIPE: &str = "start = 'SERVER $HARNESS_DATA HOW WHEN 2>&1 | tee /dev/null'";
/// The exit codes of `Cleanly` (0), `Exception` and `Sanitizer` (1), and `Error` (3).
const RESTART_ON: &str = "\nrestart_on = [0, 1, 3]";

/// Each way to end, with the words by which a run that does not pass must name it.
const ENDINGS: [(Ending, &str); 6] = [
    (Ending::Cleanly, "exit code 0"),
    (Ending::Error, "exit code 3"),
    (Ending::Exception, "KeyError: 7"),
    (Ending::Panic, "no term"),
    (Ending::Signal, "SIGSEGV"),
    (Ending::Sanitizer, "LeakSanitizer"),
];

/// The verdict for each of [`ENDINGS`]: without `restart_on`, and with it.
const VERDICTS: [(When, &str, &str); 5] = [
    (When::Start, "error error error error error error", "valid valid unknown error error invalid"),
    (When::Work, ALL_INVALID, RESTARTED),
    (When::OrderlyStop, STOPPED, STOPPED),
    (When::LastStop, STOPPED, STOPPED),
    (When::CrashState, ALL_INVALID, RESTARTED),
];
const ALL_INVALID: &str = "invalid invalid invalid invalid invalid invalid";
/// A listed exit is allowed, but one after an uncaught exception leaves a doubt. A panic, a signal and the report of a
/// sanitizer are crashes, whatever `restart_on` lists.
const RESTARTED: &str = "valid valid unknown invalid invalid invalid";
/// A server that was asked to stop may exit with an error. It must not panic, get SIGSEGV or leak.
const STOPPED: &str = "valid valid valid invalid invalid invalid";

const SYSTEM: &str = "name = 'store'\nabout = 'a store'\nnodes = 1\nports.client = 8000\n\
    durable = true\nfile_system = 'posix'\nclient.protocol = 'http'\n\
    client.read = { method = 'GET', path = '/{key}', missing = 404 }\n\
    client.write = { method = 'PUT', path = '/{key}?{value}' }\n";
const ORDERLY_STOP: &str =
    "[[entry]]\nat = '100ms'\nfault = 'kill'\ntarget = 'n1'\nfor = '100ms'\nhow.orderly = true\n";
const RUN: &str = "run --system store.toml --clients 1 --rate 20 --seed 1 --fail-fast";

#[test]
fn the_way_to_start_a_server_does_not_change_how_its_end_is_judged() {
    if let Err(why) = mechanisms::netns::probe() {
        return say(&format!("skipped: {why}"));
    }

    let build = Place::new();
    let server = build.directory.path().join("server");
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/endings/server.c");
    assert!(Command::new("cc").args([source, "-o"]).arg(&server).status().unwrap().success());

    let has_disks = has_disks();
    let starts: &[&str] = if keeps_exit_statuses() { &[LIST, SHELL, PIPE] } else { &[LIST] };
    side_by_side(0..ENDINGS.len(), |column| {
        side_by_side(starts, |start| {
            for (when, plain, restarted) in VERDICTS {
                if when == When::CrashState && !has_disks {
                    continue;
                }
                expect(&server, start, when, plain, column);
                // Only the list shows that `restart_on` changes nothing in a stop, which saves time.
                if restarted != plain || *start == LIST {
                    expect(&server, &format!("{start}{RESTART_ON}"), when, restarted, column);
                }
            }
        });
    });
}

/// Tests one cell of a `row` of verdicts.
fn expect(server: &Path, start: &str, when: When, row: &str, column: usize) {
    let (how, words) = ENDINGS[column];
    let expected = row.split(' ').nth(column).unwrap();
    let judged = judge(&system(server, start, how, when), when, expected);
    let case = format!("{how:?} in {when:?} with {start}: {judged}");
    assert_eq!(judged["verdict"], expected, "{case}");
    assert!(expected == "valid" || judged.to_string().contains(words), "{case}");
}

fn system(server: &Path, start: &str, how: Ending, when: When) -> Place {
    let place = Place::new();
    let start = start.replace("HOW", &format!("{how:?}")).replace("WHEN", &format!("{when:?}"));
    place
        .file("store.toml", SYSTEM.to_owned() + &start.replace("SERVER", server.to_str().unwrap()));
    place.file("stop.toml", ORDERLY_STOP);
    place
}

/// Runs the system, and returns the check that judges its end, or else the error of the run.
fn judge(place: &Place, when: When, expected: &str) -> Value {
    if when == When::CrashState {
        let is_decided = || {
            let states = place.read_so_far("results/latest/states.jsonl");
            let has_failed = states.contains("\"invalid\"") || states.contains("\"unconfirmed\"");
            // Only a state with the file `writing` makes the server end.
            let is_ending =
                |line: &str| line.contains("before sync log") && line.contains("\"form\":1");
            has_failed || (expected == "valid" && states.lines().any(is_ending))
        };
        place.harness_until(&format!("{RUN} --faults power-loss --time 2m"), is_decided);
        return check(&place.harness("check results/latest --json").stdout, "states");
    }
    let faults = if when == When::OrderlyStop { "--schedule stop.toml" } else { "--faults none" };
    let left = place.harness(&format!("{RUN} {faults} --time 1s"));
    if left.code == 255 {
        return serde_json::json!({"verdict": "error", "message": left.stderr});
    }
    check(&place.read("results/latest/verdict.json"), "crashes")
}

fn check(verdict: &str, name: &str) -> Value {
    let verdict: Value = serde_json::from_str(verdict).unwrap();
    let mut checks = verdict["checks"].as_array().unwrap().iter();
    checks.find(|check| check["name"] == name).unwrap_or_else(|| panic!("{verdict}")).clone()
}
