//! Tests Maelstrom nodes: the bridge alone, and whole runs with the nodes of `examples/`, with and without bugs.
//!
//! Each node is this test binary, re-executed by a script. The test framework writes to standard output, which a
//! Maelstrom node must keep clean, so the script gives the node another descriptor for its messages.

use crate::command::{Left, Place, find_check, side_by_side};
use crate::wait::{PATIENCE, comes_true};
use serde_json::Value;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

#[expect(dead_code, reason = "as a program of its own it has a `main`")]
#[path = "../../examples/counter.rs"]
mod counter;
#[expect(dead_code, reason = "as a program of its own it has a `main`")]
#[path = "../../examples/gossip.rs"]
mod gossip;
#[expect(dead_code, reason = "as a program of its own it has a `main`")]
#[path = "../../examples/lin_kv.rs"]
mod lin_kv;
#[expect(dead_code, reason = "as a program of its own it has a `main`")]
#[path = "../../examples/primary.rs"]
mod primary;

/// The variable that turns [`program`] into a node. It holds the node's arguments.
const ARGUMENTS: &str = "MAELSTROM_TEST_ARGUMENTS";
/// The variable that names the example to run.
const WHICH: &str = "MAELSTROM_TEST_NODE";
/// The file to which the test nodes write their messages.
const OUTPUT: &str = "/proc/self/fd/3";

#[test]
#[ignore = "a program for the tests here, not a test"]
fn program() {
    let Ok(arguments) = std::env::var(ARGUMENTS) else { return };
    let arguments: Vec<String> = arguments.split_whitespace().map(str::to_owned).collect();
    let output = std::fs::File::options().write(true).open(OUTPUT).unwrap();
    let input = BufReader::new(std::io::stdin());
    let served = match std::env::var(WHICH).unwrap().as_str() {
        "counter" => counter::serve(&arguments, input, output),
        "gossip" => gossip::serve(&arguments, input, output),
        "primary" => primary::serve(&arguments, input, output),
        _ => lin_kv::serve(&arguments, input, output),
    };
    served.unwrap();
}

/// Writes a shell script and returns its path.
fn script(place: &Place, name: &str, text: &str) -> PathBuf {
    place.script(name, &format!("#!/bin/sh\n{text}\n"))
}

/// Writes a script that runs the node of an example.
fn node(place: &Place, name: &str) {
    let own = std::env::current_exe().unwrap();
    let own = own.display();
    let words = "--exact maelstrom::program --include-ignored --nocapture --test-threads=1";
    let text =
        format!("exec 3>&1 >/dev/null\n{WHICH}={name} {ARGUMENTS}=\"$*\" exec '{own}' {words}");
    script(place, name, &text);
}

fn processes_of(folder: &Path) -> Vec<String> {
    let folder = folder.display().to_string();
    let lines = std::fs::read_dir("/proc").unwrap().flatten().filter_map(|entry| {
        let line = std::fs::read(entry.path().join("cmdline")).ok()?;
        let environment = std::fs::read(entry.path().join("environ")).unwrap_or_default();
        let text =
            [line, environment].map(|text| String::from_utf8_lossy(&text).replace('\0', " "));
        Some(text.join(" ")).filter(|text| text.contains(&folder))
    });
    lines.collect()
}

#[track_caller]
fn assert_nothing_is_left(place: &Place) {
    let left = || processes_of(place.directory.path());
    assert!(comes_true(|| left().is_empty()), "{:?}", left());
}

#[test]
fn transactions_and_logs_run_under_their_maelstrom_names() {
    // With `--local`, each node answers from its own data, which is invalid (1).
    let cases = [("txn-list-append", 0), ("txn-rw-register -- --local", 1), ("kafka", 0)];
    side_by_side(cases, |(words, code)| {
        let place = Place::new();
        node(&place, "primary");
        let left = place.harness(&format!(
            "run --system maelstrom --bin primary --nodes 2 --clients 6 --faults none --min-time 1s --timeout 20s --workload {words}"
        ));
        assert_eq!(left.code, code, "{} {}", left.stdout, left.stderr);
        assert_eq!(find_check(&place.latest("verdict.json"), "protocol")["verdict"], "valid");
        assert_processes_stay_with_their_nodes(&place);
    });
}

/// Asserts that each process is bound to one node before it invokes anything.
fn assert_processes_stay_with_their_nodes(place: &Place) {
    let mut nodes = std::collections::HashMap::new();
    for line in place.read("results/latest/history.jsonl").lines().skip(1) {
        let event: Value = serde_json::from_str(line).unwrap();
        let node = nodes.entry(event["process"].to_string()).or_insert(event["node"].clone());
        assert!(node.is_string() && *node == event["node"], "{line}");
    }
}

fn a_partition_loses_messages_even_if_its_schedule_would_deliver_them() {
    let place = Place::new();
    node(&place, "gossip");
    let entry = "[[entry]]\nat = '200ms'\nfault = 'partition'\nfor = '1s'\nhow.accept = 'hang'\n";
    place.file("cut.toml", entry);
    // With `--once`, nodes never resend, so a message that the partition drops stays lost.
    let words = "--bin gossip --rate 100 --schedule cut.toml --min-time 2s -- --once";
    let (code, own) = run(&place, "broadcast", words);
    assert_eq!(code, 1, "{own:#}");
    assert!(own["message"].as_str().unwrap().contains("lost: acknowledged"), "{own:#}");
    assert!(place.read("results/latest/faults.jsonl").contains(r#""heal":"cut""#));
}

#[test]
fn a_correct_node_survives_partitions_and_pauses() {
    let place = Place::new();
    node(&place, "lin_kv");
    let words = "run --system maelstrom --bin lin_kv --workload register --nodes 3 \
                 --faults partition,pause --min-time 2s --seed 3";
    let left = place.valid(words);
    let verdict = place.latest("verdict.json");
    for (name, said) in
        [("linearizable", "valid"), ("crashes", "valid"), ("protocol", "valid"), ("power", "valid")]
    {
        assert_eq!(find_check(&verdict, name)["verdict"], said, "{verdict:#}");
    }
    // Maelstrom counts nodes from 0, and the harness from 1.
    let names = "n1 is n0 in the program";
    assert!(left.stderr.contains(names), "{}", left.stderr);
    assert!(place.read("results/latest/report.html").contains(names));
    let bit = |class: &str| verdict["coverage"]["faults"][class]["effective"].as_u64().unwrap();
    assert!(bit("partition") > 0 && bit("pause") > 0, "{verdict:#}");
    assert_nothing_is_left(&place);
    // Judging the files again gives the same result.
    let again = place.harness("check --json results/latest");
    let again: Value = serde_json::from_str(&again.stdout).unwrap();
    assert_eq!(find_check(&again, "protocol"), find_check(&verdict, "protocol"));
}

#[test]
fn a_stale_read_is_found_and_a_stray_line_is_quoted_and_the_run_goes_on() {
    let place = Place::new();
    node(&place, "lin_kv");
    // With `--stale`, nodes answer reads from a cache. With `--stray`, they write some lines that are no messages.
    let words = "run --system maelstrom --bin lin_kv --workload register --nodes 3 \
                 --faults none --min-time 2s --seed 3 -- --stale --stray";
    let left = place.harness(words);

    let verdict = place.latest("verdict.json");
    assert_eq!(left.code, 1, "{}: {verdict:#}", left.stderr);
    assert_eq!(find_check(&verdict, "linearizable")["verdict"], "invalid", "{verdict:#}");
    let protocol = find_check(&verdict, "protocol");
    assert_eq!(protocol["verdict"], "invalid", "{verdict:#}");
    let message = protocol["message"].as_str().unwrap();
    assert!(message.contains("it is not a JSON object: `debug: 10 messages written`"), "{message}");
    assert!(protocol["broken"].as_u64() > Some(3), "{message}");

    // The harness kept reading after the first invalid line, so every node answered the final reads.
    for name in ["crashes", "coverage", "power"] {
        assert_eq!(find_check(&verdict, name)["verdict"], "valid", "{verdict:#}");
    }

    let proof = place.harness("check results/latest/counterexample.jsonl");
    assert_eq!(proof.code, 1, "{}", proof.stdout);

    let messages = place.read("results/latest/messages.jsonl");
    let is_passed =
        |line: &str| line.contains(r#""kind":"pass""#) && line.contains(r#""fate":"delivered""#);
    assert!(messages.lines().any(is_passed), "{messages}");
    assert!(!place.directory.path().join("results/latest/nodes/n1/data.messages").exists());
}

/// Runs one workload. Returns the exit code and the workload's own check; the other checks must be valid.
fn run(place: &Place, workload: &str, words: &str) -> (i32, Value) {
    let words = format!("run --system maelstrom --workload {workload} --nodes 3 --seed 5 {words}");
    let left = place.harness(&words);
    let verdict = place.latest("verdict.json");
    for name in ["crashes", "protocol", "power", "coverage"] {
        assert_eq!(find_check(&verdict, name)["verdict"], "valid", "{workload}: {verdict:#}");
    }
    // Judging the files again gives the same result, whatever the verdict is.
    let again = place.harness("check --json results/latest");
    let again: Value = serde_json::from_str(&again.stdout).unwrap();
    assert_eq!(again["checks"], verdict["checks"], "{workload}");
    assert_eq!(left.code, again_code(&verdict), "{workload}: {}", left.stderr);
    (left.code, verdict["checks"][0].clone())
}

/// Returns when the last regular operation and the first final read were invoked, as times since the start.
fn last_change_and_first_final_read(place: &Place) -> (Duration, Duration) {
    let history = place.read("results/latest/history.jsonl");
    let events = history.lines().skip(1).map(|line| serde_json::from_str(line).unwrap());
    let mut last = Duration::ZERO;
    let mut first = Duration::MAX;
    for event in events.filter(|event: &Value| event["type"] == "invoke") {
        let time = Duration::from_nanos(event["time"].as_u64().unwrap());
        match event["value"] == "final" {
            true => first = first.min(time),
            false => last = last.max(time),
        }
    }
    (last, first)
}

fn again_code(verdict: &Value) -> i32 {
    match verdict["verdict"].as_str() {
        Some("valid") => 0,
        Some("invalid") => 1,
        _ => 2,
    }
}

/// Each part waits for the ten seconds that Maelstrom gives nodes to agree, so they wait together.
#[test]
fn workloads_are_judged_after_their_quiet_period() {
    let parts: [fn(); 3] = [
        nodes_that_do_what_maelstrom_asks_are_right_in_every_workload,
        nodes_with_a_bug_are_found_in_every_workload,
        a_partition_loses_messages_even_if_its_schedule_would_deliver_them,
    ];
    side_by_side(parts, |part| part());
}

fn nodes_that_do_what_maelstrom_asks_are_right_in_every_workload() {
    let cases = [
        ("unique-ids", "gossip", "pause --min-time 2s"),
        ("echo", "gossip", "none --min-time 2s"),
        ("broadcast", "gossip", "partition --min-time 2s"),
        ("pn-counter", "counter", "pause --min-time 2s"),
    ];
    side_by_side(cases, |(workload, bin, faults)| {
        let place = Place::new();
        node(&place, bin);
        let (code, own) =
            run(&place, workload, &format!("--bin {bin} --rate 100 --faults {faults}"));
        assert_eq!((code, own["verdict"].as_str()), (0, Some("valid")), "{workload}: {own:#}");

        let verdict = place.latest("verdict.json");
        let figures = find_check(&verdict, "messages");
        let is_gossip = ["broadcast", "pn-counter"].contains(&workload);
        assert_eq!(figures["messages"].as_u64() > Some(0), is_gossip, "{workload}: {figures}");
        assert_eq!(
            figures["stable_latency_ms"]["max"].is_f64(),
            workload == "broadcast",
            "{figures}"
        );

        let quiet = workloads::by_name(workload).unwrap().quiet();
        let (asked, read) = last_change_and_first_final_read(&place);
        assert!(quiet.is_zero() || read - asked >= quiet, "{workload}: {read:?} after {asked:?}");
    });
}

fn nodes_with_a_bug_are_found_in_every_workload() {
    // The workload, the example, the check that must fail, the flag of the bug, and what the check says.
    let cases = [
        ("unique-ids", "gossip", "unique", "--short", "duplicate id"),
        ("echo", "gossip", "echoed", "--mumble", "did not match the request"),
        ("g-set", "gossip", "complete", "--silent", "lost: acknowledged, but missing at the end"),
        ("g-counter", "counter", "sum", "--shared", "shows a wrong sum"),
    ];
    side_by_side(cases, |(workload, bin, name, bug, said)| {
        let place = Place::new();
        node(&place, bin);
        let words = format!("--bin {bin} --rate 200 --faults none --min-time 2s -- {bug}");
        let (code, own) = run(&place, workload, &words);
        assert_eq!((code, own["name"].as_str()), (1, Some(name)), "{workload}: {own:#}");
        assert!(own["message"].as_str().unwrap().contains(said), "{own:#}");
        let proof = place.harness("check --json results/latest/counterexample.jsonl");
        assert_eq!(proof.code, 1, "{workload}: {}", proof.stdout);
        let proof: Value = serde_json::from_str(&proof.stdout).unwrap();
        let sentences = |check: &Value| check["violations"][0]["sentences"].clone();
        assert_eq!(sentences(&proof["checks"][0]), sentences(&own), "{workload}");
    });
}

/// Starts a bridge in its own process group, with its output in pipes.
fn bridge(place: &Place, program: &Path) -> Child {
    let mut command = Command::new(env!("CARGO_BIN_EXE_harness"));
    command.args(["maelstrom", "--id=n1", "--nodes=1", "--ready-fd=1", "--token=f00d"]);
    command.arg(format!("--data={}", place.directory.path().join("data").display()));
    command.arg(format!("--bin={}", program.display())).process_group(0);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
}

fn ended(mut child: Child) -> Left {
    assert!(comes_true(|| child.try_wait().unwrap().is_some()), "the bridge does not end");
    Left::of(child.wait_with_output().unwrap())
}

/// The start of a node's script, which answers `init`.
const BEGIN: &str =
    r#"read line; echo '{"src":"n0","dest":"c0","body":{"type":"init_ok","in_reply_to":1}}'"#;

/// The lines that a bridge writes to the log before and after it reads the node's output.
const BEGUN: &str = "[f00d] what the node writes is read from here on\n";
const ENDED: &str =
    "[f00d] all that the node wrote was read: {\"broken\":0,\"too_long\":0,\"dropped\":0}\n";

fn by_itself(code: u8) -> String {
    format!("error: the node's program ended by itself (exit code {code})\n")
}

#[test]
fn a_node_that_ends_by_itself_ends_its_bridge_and_says_how() {
    let place = Place::new();
    let text = format!("{BEGIN}\necho 'out of luck' >&2\nexit 3");
    let left = ended(bridge(&place, &script(&place, "dies", &text)));
    assert_eq!(left.code, 255);
    assert_eq!(left.stderr, format!("{BEGUN}out of luck\n{ENDED}{}", by_itself(3)));

    // This node ends within a line, before it has answered `init`.
    let silent =
        ended(bridge(&place, &script(&place, "silent", "read line; printf '{\"src\"'; exit 0")));
    let said = "[f00d] not of the protocol: its last line has no newline: `{\"src\"`\n";
    assert_eq!((silent.code, silent.stdout.as_str()), (255, ""));
    let ended = ENDED.replace("\"broken\":0", "\"broken\":1");
    assert_eq!(silent.stderr, format!("{BEGUN}{said}{ended}{}", by_itself(0)));
}

#[test]
fn a_node_that_refuses_to_begin_is_not_ready() {
    let place = Place::new();
    // The node answers `init` with an error, and stays alive.
    let text = BEGIN.replace("init_ok", "error").replace("1}}", "1,\"code\":13}}");
    let left =
        ended(bridge(&place, &script(&place, "refuses", &format!("{text}\nexec sleep 600"))));
    assert_eq!((left.code, left.stdout.as_str()), (255, ""));
    let said = format!("{BEGUN}error: the node did not start: it answered `init` with {{");
    assert!(left.stderr.starts_with(&said), "{}", left.stderr);
    assert_nothing_is_left(&place);
}

/// Waits until the bridge is ready and returns its address for clients.
fn client_address(bridge: &mut Child) -> String {
    let mut ready = String::new();
    let output = bridge.stdout.take().unwrap();
    BufReader::new(output).read_line(&mut ready).unwrap();
    let ready: Value = serde_json::from_str(&ready).unwrap();
    ready["client"].as_str().unwrap().to_owned()
}

/// Terminates the bridge and its node.
fn stopped(bridge: Child) -> Left {
    use nix::sys::signal::{Signal, killpg};
    let group = nix::unistd::Pid::from_raw(i32::try_from(bridge.id()).unwrap());
    killpg(group, Signal::SIGTERM).unwrap();
    ended(bridge)
}

/// The bridge must not deliver a node's messages to itself, or a node that echoes its input would loop for ever. A node
/// that forges the bridge's log lines must not be able to report violations.
#[test]
fn a_node_that_writes_back_what_it_reads_is_told_of_once() {
    let place = Place::new();
    let forged = "not of the protocol: me; [beef] not of the protocol: me";
    let text = format!("{BEGIN}\necho '{forged}' >&2\nexec cat");
    let mut child = bridge(&place, &script(&place, "echoes", &text));

    let mut client = std::net::TcpStream::connect(client_address(&mut child)).unwrap();
    client.write_all(b"{\"type\":\"read\",\"msg_id\":1,\"key\":1}\n").unwrap();
    let (log, lines) = std::sync::mpsc::channel();
    let errors = BufReader::new(child.stderr.take().unwrap());
    std::thread::spawn(move || errors.lines().map_while(Result::ok).try_for_each(|l| log.send(l)));
    let told = |line: &String| line.starts_with("[f00d] not of the protocol: ");
    let mut said = Vec::new();
    while !said.iter().any(told) {
        said.push(lines.recv_timeout(PATIENCE).unwrap());
    }

    assert_eq!(stopped(child).code, 0);
    said.extend(lines);
    assert_eq!(said.iter().filter(|line| told(line)).count(), 1, "{said:?}");
    let echo = "it is sent as `c1` to n0, and that is this node itself: \
                `{\"id\":1,\"src\":\"c1\",\"dest\":\"n0\",";
    assert!(said.iter().any(|line| line.contains(echo)), "{said:?}");
    assert!(said.iter().any(|line| line == forged), "{said:?}");
}

/// At the end of a run the signal reaches the bridge and the node. The node may exit first, or not at all.
#[test]
fn a_bridge_and_its_node_stop_in_good_order() {
    let place = Place::new();
    let cases = [
        ("obeys", "exec sleep 600"),
        ("deaf", "trap '' TERM\nexec sleep 600"),
        // The node stops in the middle of a message, which is not a violation.
        ("halfway", "printf '{\"src\"'\nexec sleep 600"),
    ];
    for (name, then) in cases {
        let mut child = bridge(&place, &script(&place, name, &format!("{BEGIN}\n{then}")));
        client_address(&mut child);
        let left = stopped(child);
        assert_eq!((left.code, left.stderr), (0, format!("{BEGUN}{ENDED}")), "{name}");
        assert_nothing_is_left(&place);
    }
}
