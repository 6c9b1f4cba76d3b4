//! Tests `--model` with real programs.

use crate::command::{Background, Left, Place, code_blocks};
use crate::described::place_to_run;
use crate::known::histories;
use crate::wait::comes_true;
use nix::sys::signal::Signal;
use std::path::Path;

const RUN: &str =
    "run --system new/system.toml --model new/model.py --faults none --clients 6 --keys 2+";

const HISTORY: &str = r#"{"history":1,"workload":"model","initial":null}
{"index":0,"time":1,"process":0,"type":"invoke","f":"get","value":null}
{"index":1,"time":2,"process":0,"type":"ok","f":"get","value":1}
"#;

const REGISTER: &str = r#"#!/usr/bin/env python3
import json, sys
def step(state, f, value):
    if f == "read":
        return [(state, state)]
    if f == "write":
        return [(value, value)]
    return [(value, value[1])] if state == value[0] else [("mismatch", state)]
print(json.dumps({"initial": None, "reads": ["read"]}), flush=True)
for line in sys.stdin:
    print(json.dumps([step(**one) for one in json.loads(line)]), flush=True)
"#;

/// Returns a folder with the files that `harness init` writes for a model.
fn booking() -> Option<Place> {
    let place = place_to_run()?;
    assert!(place.harness("init new --example model").stdout.contains("--model ./model.py"));
    Some(place)
}

#[track_caller]
fn assert_ends(left: &Left, code: i32, text: &str) {
    let has_text = left.stdout.contains(text) || left.stderr.contains(text);
    assert!(left.code == code && has_text, "{left:?}");
}

/// Checks a history with one operation by a model that runs `commands` after its first line.
/// The operation is a `get` that returns 1.
fn check_by(place: &Place, commands: &str) -> Left {
    place.file("history.jsonl", HISTORY);
    place.script("model", &format!("#!/bin/sh\necho '{{\"initial\":0}}'\n{commands}\n"));
    place.harness("check --model model history.jsonl")
}

#[test]
fn the_example_is_valid_and_its_folder_starts_no_program() {
    let Some(place) = booking() else { return };
    let left = place.valid(&format!("{RUN} --rate 200 --min-time 500ms"));
    assert!(!left.stdout.contains("planted"), "{left:?}");
    assert_eq!(place.harness("check results/latest --model new/model.py").code, 0);

    // From here on, the model leaves a file if it is ever started.
    place.script("new/model.py", "#!/bin/sh\ntouch started\n");
    assert_ends(&place.harness("check results/latest"), 254, "--model new/model.py");
    assert_ends(&place.harness("check results/latest/history.jsonl"), 254, "--model PATH");
    std::fs::remove_file(place.directory.path().join("results/latest/verdict.json")).unwrap();
    assert_ends(&place.harness("report results/latest -o -"), 0, "--model PATH");
    assert_eq!(place.harness("logs results/latest").code, 0);
    let started = place.directory.path().join("started");
    assert!(
        !started.exists(),
        "judging, reporting and reading logs start no program that the folder names"
    );

    assert_ends(&place.harness("run --replay results/latest"), 254, "the model new/model.py ended");
    assert!(started.exists(), "a replay does start it");
}

#[test]
fn the_race_of_the_example_is_found_and_can_be_checked_again() {
    let Some(place) = booking() else { return };
    let left =
        place.harness(&format!("{RUN} --rate 1000 --time 2m --fail-fast --verbose -- race=true"));
    assert_ends(&left, 1, "counterexample.jsonl --model new/model.py");
    let again = place.harness("check results/latest/counterexample.jsonl --model new/model.py");
    assert_ends(&again, 1, "which no order of the operations explains");
    assert!(place.read("results/latest/report.html").contains("so the result would be"));
}

#[test]
fn a_wrong_model_is_no_violation() {
    let Some(place) = booking() else { return };
    // The model now expects null where the service refuses with false.
    place.script(
        "new/model.py",
        &place.read("new/model.py").replace("[(False, state)]", "[(None, state)]"),
    );
    assert_ends(&place.harness(&format!("{RUN} --time 2m")), 255, "either may be wrong");
    let verdict = place.latest("verdict.json");
    assert_eq!([&verdict["verdict"], &verdict["checks"][0]["verdict"]], ["error", "unknown"]);
    // A run begins with one client on the keys `solo-…`. A disagreement there may be a mistake of the model.
    assert!(place.read("results/latest/history.jsonl").contains("solo-k1"));
}

#[test]
fn a_model_that_fails_gives_no_verdict() {
    let place = Place::new();
    // `[[[1,0]]]` allows the result 1, with the next state 0. Only the first two models work, and the others leave the
    // verdict unknown (2).
    for (commands, code, text) in [
        ("while read -r _; do echo '[[[1,0]]]'; done", 0, "VALID"),
        ("while read -r _; do echo '[[[2,0]]]'; done", 1, "get → 2"),
        ("read -r _; echo oops >&2; exit 7", 2, "ended (exit status: 7), and said last `oops`"),
        ("while read -r _; do echo hello; done", 2, "wrote `hello`, which is not JSON"),
        // The same question gets a new answer each time.
        ("while read -r _; do echo \"[[[1,$((n+=1))]]]\"; done", 2, "answers differently"),
    ] {
        assert_ends(&check_by(&place, commands), code, text);
    }
    assert_ends(&place.harness("check --model absent history.jsonl"), 254, "`--model`: cannot use");
    assert_ends(&place.harness("run --model model"), 254, "has no client program");
}

#[test]
fn a_model_ends_with_a_harness_that_is_killed() {
    let place = Place::new();
    place.file("history.jsonl", HISTORY);
    // The model notes its own process id and that of a child.
    place.script("model", "#!/bin/sh\nsleep 1000 &\necho $$ $! >pids\nwait\n");
    let check = Background::start(&place, "check --model model history.jsonl");
    assert!(comes_true(|| place.read_so_far("pids").ends_with('\n')));
    check.signal(Signal::SIGKILL);
    for pid in place.read("pids").split_whitespace() {
        assert!(comes_true(|| !Path::new("/proc").join(pid).exists()));
    }
}

#[test]
fn a_register_in_python_gives_the_known_verdicts() {
    let (Some(folder), Some(place)) = (histories(), place_to_run()) else { return };
    place.script("register.py", REGISTER);
    std::os::unix::fs::symlink(folder, place.directory.path().join("known")).unwrap();
    for line in place.read("known/etcd-2.0-register/VERDICTS.csv").lines() {
        let (name, is_legal) = line.split_once(',').unwrap();
        let left =
            place.harness(&format!("check --model register.py known/etcd-2.0-register/{name}"));
        assert_eq!(left.code, i32::from(is_legal != "true"), "{name}: {left:?}");
    }
}

/// Replaces the sockets of the example's service.
const HTTP_SERVER: &str = r#"
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
class Handler(BaseHTTPRequestHandler):
    def answer(self):
        path, _, guest = self.path.partition("?guest=")
        f = {"GET": "list", "PUT": "reserve", "DELETE": "cancel"}[self.command]
        result = perform(f, path.split("/")[2], [path[-1], guest])
        body = json.dumps(result if f == "list" else {"done": result}).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)
    do_GET = do_PUT = do_DELETE = answer
ThreadingHTTPServer.request_queue_size = 128
ThreadingHTTPServer(("0.0.0.0", 7001), Handler).serve_forever()
"#;

#[test]
fn the_requests_on_the_page_perform_the_operations_of_the_model() {
    let Some(place) = booking() else { return };
    let service = place.read("new/service.py");
    place.file("new/service.py", [service.split("class ").next().unwrap(), HTTP_SERVER].concat());
    let system = place.read("new/system.toml").replace("\nclient = ", "\n# ");
    let requests = code_blocks(include_str!("../../../docs/test/own-model.md"), "toml")[0];
    place.file("new/system.toml", format!("{system}{requests}"));
    place.valid(&format!("{RUN} --rate 200 --min-time 500ms"));
    let left = place.harness(&format!("{RUN} --rate 1000 --time 2m --fail-fast -- race=true"));
    // A double booking may first show in the answer of any function, so only the path of the requests is certain.
    assert_ends(&left, 1, " /shows/");

    place.file("new/system.toml", format!("{system}{}", requests.replace("cancel = ", "# ")));
    assert_ends(&place.harness(RUN), 254, "describes no request for `cancel`");
}

#[test]
fn a_forgotten_model_and_a_script_that_cannot_start_are_named() {
    let Some(place) = booking() else { return };
    assert_ends(&place.harness("run --system new/system.toml"), 254, "`--model PATH`");
    for (script, cause) in [
        (REGISTER.replace('\n', "\r\n"), "CRLF"),
        (format!("\u{feff}{REGISTER}"), "byte order mark"),
        ("import json\n".to_owned(), "`#!`"),
    ] {
        place.script("new/model.py", &script);
        assert_ends(&place.harness(RUN), 254, cause);
    }
}
