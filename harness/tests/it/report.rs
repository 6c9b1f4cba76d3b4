//! Tests `harness report` and `harness serve`. `.ci/browser` tests the page in a browser.

use crate::command::{Left, Place};
use serde_json::Value;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Stdio};
use std::time::Duration;

const FILES: [&str; 5] =
    ["plan.json", "history.jsonl", "verdict.json", "faults.jsonl", "cluster.jsonl"];
/// The start of the headline of the stored run's violation.
const HEADLINE: &str = "n1 returned 9001 for";

/// Returns a directory with an invalid run of an old version in `results/old`.
fn place() -> Place {
    let place = Place::new();
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata/runs/invalid");
    for name in FILES {
        place.file(&format!("results/old/{name}"), std::fs::read(source.join(name)).unwrap());
    }
    place
}

fn written(place: &Place, words: &str) -> String {
    let left = place.harness(&format!("report {words} -o -"));
    assert_eq!(left.code, 0, "{words}: {}", left.stderr);
    left.stdout
}

#[test]
fn a_run_with_a_cut_or_missing_file_is_reported() {
    for name in FILES {
        let place = place();
        let path = format!("results/old/{name}");
        let text = place.read(&path);
        place.file(&path, &text.as_bytes()[..text.len() / 3]);
        assert!(written(&place, "results/old").contains("<title>INVALID: "), "{name}");

        std::fs::remove_file(place.directory.path().join(&path)).unwrap();
        assert_eq!(place.harness("report results/old").code, 0);
        let page = place.read("results/old/report.html");
        assert!(
            page.contains("<title>INVALID: ") && page.contains(&format!("Note: {name}")),
            "{name}"
        );
        assert!(!place.directory.path().join(path).exists(), "only the page is written");
    }
}

#[test]
fn an_exported_history_is_judged_and_reported_like_the_original() {
    let place = place();
    place.file("h.edn", written(&place, "results/old --as edn"));

    let verdict = |words| serde_json::from_str::<Value>(&place.harness(words).stdout).unwrap();
    let original = verdict("check results/old/history.jsonl --json");
    // EDN has no field for the key, so the export pairs it with the value, and `--independent` takes them apart.
    let exported = verdict("check h.edn --independent --json");
    assert_eq!(original["checks"][0]["message"], exported["checks"][0]["message"]);
    assert_eq!(original["counts"]["read"], exported["counts"]["read"]);

    let checked = place.harness("check h.edn --independent").stdout;
    assert!(checked.ends_with("Report harness report h.edn --independent\n"), "{checked}");
    assert_eq!(place.harness("report h.edn --independent").code, 0);
    assert!(place.read("h.edn.report.html").contains(&format!("<h1>{HEADLINE}")));
    assert_eq!(
        place.harness("report h.edn --independent -o ./h.edn").code,
        254,
        "the report must not overwrite its input"
    );

    place.file("proof", written(&place, "h.edn --independent --as counterexample"));
    assert_eq!(place.harness("check proof").code, 1);
}

#[test]
fn operations_that_touch_in_time_overlap_in_edn() {
    let place = Place::new();
    let history = r#"{"history":1,"workload":"append"}
{"index":0,"time":10,"process":0,"type":"invoke","f":"txn","value":[["append",3,1]]}
{"index":1,"time":20,"process":0,"type":"ok","f":"txn","value":[["append",3,1]]}
{"index":2,"time":20,"process":1,"type":"invoke","f":"txn","value":[["r",3,null]]}
"#;
    place.file("h", history);

    // Readers of EDN go by the order of the lines, so the invocation at time 20 moves before the answer at time 20.
    let expected = "{:index 1, :time 20, :type :invoke, :process 1, :f :txn, :value [[:r 3 nil]]}";
    assert_eq!(written(&place, "h --as edn").lines().nth(1), Some(expected));
}

#[test]
fn ci_services_get_the_headline_and_no_pass_for_an_unknown_verdict() {
    let place = place();
    let junit = written(&place, "results/old --as junit");
    // Each of the run's five checks is a test, and only `linearizable` fails.
    assert!(
        junit.contains("tests=\"5\" failures=\"1\"")
            && junit.contains(&format!("<failure message=\"{HEADLINE}")),
        "{junit}"
    );
    assert!(junit.contains("classname=\"harness.kv.reference nodes="), "{junit}");

    // A history without operations is unknown.
    place.file("empty", "{\"history\":1,\"workload\":\"kv\"}\n");
    assert!(written(&place, "empty --as junit").contains("<error "));

    // The run is named twice, but reported once. The warning is for the unknown verdict.
    let mut command = place.command("report results/old ./results/old empty --as github");
    let left = Left::of(command.env("GITHUB_STEP_SUMMARY", "summary").output().unwrap());
    let levels: Vec<_> = left.stdout.lines().filter_map(|line| line.split(' ').next()).collect();
    assert_eq!(levels, ["::error", "::warning"]);
    let summary = place.read("summary");
    assert!(
        summary.starts_with(&format!("### INVALID: {HEADLINE}")) && summary.contains("### UNKNOWN")
    );
}

#[test]
fn a_trace_has_every_operation() {
    let place = place();
    let trace: Value = serde_json::from_str(&written(&place, "results/old --as trace")).unwrap();
    let events = trace["traceEvents"].as_array().unwrap();
    let operations = events.iter().filter(|event| event["args"]["index"].is_u64());
    assert_eq!(
        operations.count(),
        place.read("results/old/history.jsonl").matches("\"invoke\"").count()
    );
    // In the recorded history, this read lasts from 2,897,666,666 to 2,900,066,666 ns. A trace counts microseconds.
    let read = events.iter().find(|event| event["args"]["index"] == 112).unwrap();
    assert_eq!((read["ts"].as_u64(), read["dur"].as_u64()), (Some(2_897_666), Some(2_400)));
}

/// Kills the server on drop, even if the test fails.
struct Server(Child);

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn the_server_shows_runs_and_nothing_else() {
    let place = place();
    place.file("outside", "text");
    place.file("results/old/nodes/n1/data/settings", "text");
    std::os::unix::fs::symlink("../../outside", place.directory.path().join("results/old/link"))
        .unwrap();
    let journal = r#"{"night":1,"started":"2026-01-01T02:00:00.000Z","seed":"1","shard":{"number":1,"count":1},"programs":[],"plan":{"name":"plan","budget":null,"combinations":[]}}"#;
    place.file("results/nights/first/journal.jsonl", format!("{journal}\n"));
    place.file("results/old/shrunk.md", "1. Cut off n1");
    for folder in ["nights/first/runs/one", "old/shrink/trial", "closed"] {
        for name in FILES {
            place.file(
                &format!("results/{folder}/{name}"),
                place.read(&format!("results/old/{name}")),
            );
        }
    }

    place.file("results/old/capture.pcapng", "text");
    place.file("results/old/crash-state/files", "text");
    for (name, mode) in
        [("old/capture.pcapng", 0o600), ("old/crash-state", 0o700), ("closed", 0o700)]
    {
        let path = place.directory.path().join("results").join(name);
        std::fs::set_permissions(path, std::os::unix::fs::PermissionsExt::from_mode(mode)).unwrap();
    }

    let mut server =
        Server(place.command("serve --port 0").stdout(Stdio::piped()).spawn().unwrap());
    let line = BufReader::new(server.0.stdout.take().unwrap()).lines().next().unwrap().unwrap();
    let address = line.split('/').nth(2).unwrap();
    assert!(address.starts_with("127.0.0.1:"), "{line}");

    for (request, host, expected) in [
        ("GET /", address, "<a href=\"old/\">"),
        ("GET /", address, "<a href=\"nights/first/\">"),
        ("GET /", address, "<a href=\"old/shrink/trial/\">"),
        ("GET /nights/first/", address, "No run could be judged"),
        ("GET /nights/first/runs/one/report.html", address, HEADLINE),
        ("GET /old/shrink/trial/", address, "seeded bug: local-read · "),
        ("GET /old/shrunk.md", address, "Cut off n1"),
        ("GET /old/", "localhost", HEADLINE),
        ("GET /old/history.jsonl", address, "\"invoke\""),
        // Nothing outside of a run is served, by a path or by a link.
        ("GET /old/%2e%2e/../outside", address, "404 Not Found"),
        ("GET /old", address, "404 Not Found"),
        ("GET /old/link", address, "404 Not Found"),
        // The data of nodes is not served.
        ("GET /old/nodes/n1/data/settings", address, "403 Forbidden"),
        // Neither is what other users may not read, by its own mode or that of a folder.
        ("GET /old/capture.pcapng", address, "403 Forbidden"),
        ("GET /old/crash-state/files", address, "403 Forbidden"),
        ("GET /closed/", address, "403 Forbidden"),
        ("DELETE /old/", address, "405 Method"),
        // A foreign host name could come from DNS rebinding.
        ("GET /", "other.test", "403 Forbidden"),
    ] {
        let mut stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
        write!(stream, "{request} HTTP/1.1\r\nHost: {host}\r\n\r\n").unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        assert!(answer.contains(expected), "{request}: {answer}");
    }

    assert!(!place.directory.path().join("results/old/report.html").exists());
}
