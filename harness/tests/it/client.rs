//! Tests `harness client` against a single-node cluster.

use crate::command::{Background, Place, single_node};
use crate::skip::has_namespaces;
use nix::sys::signal::Signal;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

#[test]
fn keys_are_written_read_and_watched() {
    let place = Place::new();
    let (_node, client) = single_node(&place, "--data data");
    // The rows build on each other. Exit code 1 means a refusal or a missing key, and 254 a wrong command.
    for (words, code, expected) in [
        ("put a -1", 0, "ok, revision "),
        ("get a", 0, "-1\n"),
        ("txn --if-absent a put b 9", 1, "refused"),
        ("txn --if-absent b put b 2 delete a get a get b", 0, "a does not exist\nb = 2 "),
        ("txn put b", 254, "has no value"),
        ("get a", 1, "a does not exist"),
        ("list", 0, "b = 2 "),
        ("status", 0, "leader"),
        ("shards", 254, "the cluster has no shards"),
        ("bench --clients 2 --time 100ms", 0, "\ntransaction  reference"),
    ] {
        let left = place.harness(&format!("{client} {words}"));
        assert!(
            left.code == code && (left.stdout.contains(expected) || left.stderr.contains(expected)),
            "{words}: {left:?}"
        );
    }

    // The watch repeats the past from revision 1, and `a` is a prefix, so it also sees the new key `ab`.
    let watch = Background::start(&place, &format!("{client} watch a --from 1"));
    place.harness(&format!("{client} put ab 3"));
    for expected in ["a = -1 ", "a deleted ", "ab = 3 "] {
        assert!(watch.line().starts_with(expected), "{expected}");
    }
}

#[test]
fn every_answer_and_every_error_is_one_line_of_json() {
    let place = Place::new();
    let (_node, client) = single_node(&place, "--data data");
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    // The new member has this address, where no node ever answers.
    let add = format!("members add 2 {}", silent.local_addr().unwrap());
    // A command of a CI service, control characters and a quote must all survive as a value.
    let odd = "##[a]\u{1b}\u{9b}\u{202e}\"";

    for (words, code, field, expected) in [
        (format!("put a {odd}").as_str(), 0, "/committed", json!(true)),
        ("get a", 0, "/value", json!(odd)),
        ("get b", 1, "/value", json!(null)),
        ("list", 0, "/entries/0/key", json!("a")),
        ("txn --if-absent a put b 9", 1, "/committed", json!(false)),
        ("txn delete a get a", 0, "/reads/0/value", json!(null)),
        ("status", 0, "/nodes/0/role", json!("leader")),
        ("snapshot", 0, "/nodes/0/id", json!(1)),
        // Node 1 already leads.
        ("transfer 1", 0, "/changed", json!(false)),
        (&add, 0, "/changed", json!(true)),
        // The same command again has nothing to do.
        (&add, 0, "/changed", json!(false)),
        ("members", 0, "/members/1/state", json!("silent")),
        ("members promote 2 --wait 100ms", 1, "/error/kind", json!("refused")),
        ("members remove 1", 1, "/error/message", json!("node 1 is the last voter")),
        ("members remove 2", 0, "/changed", json!(true)),
        ("members --system etcd", 254, "/error/kind", json!("usage")),
        ("get", 254, "/error/kind", json!("usage")),
    ] {
        let left = place.harness(&format!("{client} {words} --json"));
        assert_eq!((left.code, left.stdout.lines().count()), (code, 1), "{words}: {left:?}");
        let answer: Value = serde_json::from_str(&left.stdout).unwrap();
        assert_eq!(answer.pointer(field), Some(&expected), "{words}: {left:?}");
    }

    // These commands print a stream of lines, so only the first one is read.
    for (words, field, expected) in [
        ("watch a --from 1", "value", odd),
        ("lock door --ttl 10m", "state", "held"),
        ("bench --clients 1 --time 100ms", "operation", "write"),
    ] {
        let line = Background::start(&place, &format!("{client} --json {words}")).line();
        assert_eq!(serde_json::from_str::<Value>(&line).unwrap()[field], expected);
    }
}

/// Relays connections to a node until a request contains `marker`. From then on, nothing is passed on.
async fn relay_until(listener: TcpListener, node: String, marker: String) {
    while let Ok((mut client, _)) = listener.accept().await {
        let mut node = TcpStream::connect(&node).await.unwrap();
        let (mut from_client, mut to_client) = client.split();
        let (mut from_node, mut to_node) = node.split();
        let mut requests = Vec::new();
        let forward = async {
            let mut sent = 0;
            while from_client.read_buf(&mut requests).await.is_ok_and(|count| count > 0)
                && !String::from_utf8_lossy(&requests).contains(&marker)
                && to_node.write_all(&requests[sent..]).await.is_ok()
            {
                sent = requests.len();
            }
        };

        tokio::select! {
            () = forward => {}
            _ = tokio::io::copy(&mut from_node, &mut to_client) => {}
        }
        if String::from_utf8_lossy(&requests).contains(&marker) {
            break;
        }
    }
    // The port stays bound, so that the client cannot reach another test's node there.
    while listener.accept().await.is_ok() {}
}

#[test]
fn a_change_without_an_answer_is_unknown_and_can_be_repeated() {
    let place = Place::new();
    let (_node, client) = single_node(&place, "--data data");
    // The new member needs an address, but no node. This listener only keeps the port taken.
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let learner = silent.local_addr().unwrap().to_string();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
    let relay = listener.local_addr().unwrap();
    let node = client.rsplit(' ').next().unwrap().to_owned();
    // Only the request to add the member contains its address, so the relay drops that request.
    let work = relay_until(listener, node, learner.clone());
    std::thread::spawn(move || runtime.block_on(work));

    let add = format!("members add 2 {learner}");
    assert_eq!(place.harness(&format!("{client} put a 1")).code, 0, "it waits for the leader");
    let left = place.harness(&format!("client --timeout 2s --nodes {relay} {add}"));
    // The client has sent the change, and cannot know that the node never got it.
    assert!(left.code == 2 && left.stderr.contains("may or may not happen"), "{left:?}");
    assert_eq!(place.harness(&format!("{client} {add}")).code, 0, "repeated without the relay");
}

#[test]
fn a_lock_passes_on_and_its_old_token_is_refused() {
    let place = Place::new();
    let (_node, client) = single_node(&place, "--data data");
    let lock = || Background::start(&place, &format!("{client} lock door --ttl 10m"));
    let token = |holder: &Background| holder.line().replace("holding door with token ", "");
    let write =
        |token: &str| place.harness(&format!("{client} txn --if-held door={token} put a 1")).code;

    let first = lock();
    let old = token(&first);
    let second = lock();
    assert_eq!(write(&old), 0, "the first client holds the lock");

    // The first client releases the lock as it ends.
    first.signal(Signal::SIGINT);
    assert_eq!(
        [write(&token(&second)), write(&old)],
        [0, 1],
        "only the token of the new holder is accepted"
    );
}

#[test]
fn a_start_that_fails_leaves_no_directory() {
    let place = Place::new();
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = taken.local_addr().unwrap();
    let left = place.harness(&format!("node --id 1 --data new/data --listen-client {taken}"));
    assert!(left.stderr.contains("cannot listen"), "{left:?}");
    assert!(!place.directory.path().join("new").exists());
}

#[test]
fn a_silent_cluster_is_named() {
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = silent.local_addr().unwrap();
    let left = Place::new().harness(&format!("client --nodes {address} --timeout 200ms get a"));
    assert!(
        left.code == 255 && left.stderr.contains(&format!("no leader answered at {address}")),
        "{left:?}"
    );
}

#[test]
fn the_cluster_runs_from_a_system_file_and_its_failover_is_measured() {
    if !has_namespaces() {
        return;
    }
    let place = Place::new();
    let text = include_str!("../../../examples/systems/reference.toml")
        .replace("needs = ", "failover = \"500ms\"\n# ")
        .replace("[\"harness\"", "[\"{bin}\"")
        .replace(" \"harness\", ", " \"{bin}\", ");
    place.file("reference.toml", text);
    let left = place.valid(&format!(
        "run --system reference.toml --bin {} --nodes 3 --clients 6 --rate 100 --faults partition \
         --min-time 3s --seed 1",
        env!("CARGO_BIN_EXE_harness")
    ));
    assert!(left.stdout.contains("Passed checks: linearizable"), "{left:?}");
    let receipts = place.read("results/latest/faults.jsonl");
    assert!(receipts.contains("\"failover_ms\":"), "{receipts}");
}
