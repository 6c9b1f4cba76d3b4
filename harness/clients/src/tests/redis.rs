//! Tests of the commands, redirects and errors of Redis.

use super::servers::Server;
use super::{PATIENCE, TestClient, load};
use history::NodeId;
use serde_json::{Value, json};
use systems::Role;

const PLAIN: &str = "client.protocol = 'redis'";
const REPLICA_OF_N3: (&str, &str) = ("ROLE", "*3\r\n$5\r\nslave\r\n$9\r\n10.77.0.3\r\n:6379");

fn client(keys: &str, workload: &'static str, servers: &[Server]) -> TestClient {
    let nodes = Vec::from_iter(servers.iter().map(|server| server.address));
    TestClient::new(&load(keys, &[]).unwrap(), workload, &nodes)
}

/// Returns the commands of each server, without those that every operation has.
fn commands(servers: &[Server]) -> Vec<String> {
    let of = |server: &Server| {
        let mut commands = server.take_requests();
        commands.retain(|command| command != "PING" && command != "ROLE");
        commands.join(", ")
    };
    servers.iter().map(of).collect()
}

#[tokio::test]
async fn each_answer_has_its_outcome() {
    for (workload, f, value, row, outcome) in [
        ("kv", "read", Value::Null, ("GET k", "$2\r\n12"), "ok 12"),
        ("kv", "read", Value::Null, ("GET k", "$-1"), "ok null"),
        ("kv", "read", Value::Null, ("GET k", "$1\r\nx"), "info protocol: the value \"x\""),
        // A server that is loading has not executed the command.
        ("kv", "write", json!(1), ("SET k 1", "-LOADING wait"), "fail loading"),
        // A general error promises nothing.
        ("kv", "write", json!(1), ("SET k 1", "-ERR timed out"), "info server-error"),
        ("kv", "write", json!(1), ("SET k 1", "-READONLY no"), "fail redirect"),
        // Two answers to one command break the protocol.
        ("kv", "write", json!(1), ("SET k 1", "+OK\r\n+OK"), "info connection"),
        ("kv", "cas", json!([1, 2]), ("EVAL", ":0"), "fail mismatch"),
        ("kv", "cas", json!([1, 2]), ("EVAL", ":1"), "ok [1,2]"),
        ("kv", "delete", Value::Null, ("DEL k", ":0"), "ok null"),
        ("counter", "read", Value::Null, ("GET k", "$-1"), "ok 0"),
        ("counter", "add", json!(2), ("INCRBY k 2", ":9"), "ok 2"),
        ("set", "contains", json!(2), ("SISMEMBER k 2", ":0"), "ok false"),
        ("set", "read", Value::Null, ("SMEMBERS k", "*2\r\n$1\r\n1\r\n$1\r\n2"), "ok [1,2]"),
        ("queue", "drain", Value::Null, ("LPOP k ", "*-1"), "ok []"),
    ] {
        let servers = [Server::redis(&[row])];
        assert_eq!(
            client(PLAIN, workload, &servers).perform(f, "k", value).await,
            outcome,
            "{row:?}"
        );
    }
}

#[tokio::test]
async fn a_redirect_of_a_cluster_is_followed() {
    for (error, expected) in [
        ("-MOVED 7 10.77.0.3:6379", ["SET k 1", "", "SET k 1"]),
        ("-ASK 7 n3:6379", ["SET k 1", "", "ASKING, SET k 1"]),
        // An unknown address sends the client to the next node.
        ("-MOVED 7 elsewhere:6379", ["SET k 1", "SET k 1", ""]),
    ] {
        let first = Server::redis(&[("SET", error)]);
        let servers = [first, Server::redis(&[]), Server::redis(&[])];
        assert_eq!(client(PLAIN, "kv", &servers).perform("write", "k", json!(1)).await, "ok 1");
        assert_eq!(commands(&servers), expected);
    }
}

#[tokio::test]
async fn a_circle_of_redirects_ends() {
    let first = [("SET", "-MOVED 7 n2:1")];
    let second = [("SET", "-MOVED 7 n1:1")];
    let servers = [Server::redis(&first), Server::redis(&second)];
    assert_eq!(
        client(PLAIN, "kv", &servers).perform("write", "k", json!(1)).await,
        "fail redirect"
    );
    assert_eq!(commands(&servers), ["SET k 1, SET k 1"; 2]);
}

#[tokio::test]
async fn what_a_replica_has_seen_does_not_count() {
    let replica = Server::redis(&[REPLICA_OF_N3, ("GET", "$1\r\n1"), ("EVAL", ":0")]);
    let master = Server::redis(&[("GET", "$1\r\n2"), ("EVAL", ":1")]);
    let servers = [replica, Server::redis(&[]), master];
    let mut client = client(PLAIN, "kv", &servers);
    assert_eq!(
        client.perform("read", "k", Value::Null).await,
        "ok 2",
        "the value is that of the master, not the 1 of the replica"
    );
    assert_eq!(client.perform("cas", "k", json!([2, 3])).await, "ok [2,3]");
    assert_eq!(client.client.node(), Some(NodeId(3)));
}

#[tokio::test]
async fn an_operation_that_too_few_replicas_confirm_is_unknown() {
    let keys = "variables.copies = 2\nclient = { protocol = 'redis', wait = '{copies}' }";
    for (confirmed, outcomes) in [(":2", ["ok 1", "ok null"]), (":1", ["info not-replicated"; 2])] {
        let servers = [Server::redis(&[("WAIT", confirmed), ("GET", "$-1")])];
        let mut client = client(keys, "kv", &servers);
        let written = client.perform("write", "k", json!(1)).await;
        assert_eq!([written, client.perform("read", "k", Value::Null).await], outcomes);
        assert_eq!(
            commands(&servers),
            ["SET k 1, WAIT 2 30000, GET k, SET {k}:wait 1, WAIT 2 30000"]
        );
    }
}

#[tokio::test]
async fn nothing_is_sent_after_a_refused_login() {
    let keys = "client = { protocol = 'redis', user = 'me', password = 'a {b}', database = 3 }";
    let servers = [Server::redis(&[("AUTH", "-WRONGPASS no")])];
    assert_eq!(
        client(keys, "kv", &servers).perform("write", "k", json!(1)).await,
        "fail no-connection"
    );
    assert_eq!(commands(&servers), ["AUTH me a {b}, SELECT 3"]);

    let set_up = load(keys, &[]).unwrap().profile().clients.set_up.clone().unwrap();
    assert!(set_up([(NodeId(1), servers[0].address)].into()).await.unwrap_err().is_final);
}

#[tokio::test]
async fn the_probe_takes_a_master_for_a_leader() {
    let system = load(PLAIN, &[]).unwrap();
    let spec = systems::samples::spec(1);
    for (rows, role) in [(&[REPLICA_OF_N3][..], Role::Follower), (&[], Role::Leader)] {
        let server = Server::redis(rows);
        let mut probe = system.probe(Some(&spec), server.address);
        assert_eq!(probe.status(PATIENCE).await.unwrap().role, role);
    }
}

#[tokio::test]
async fn a_user_who_cannot_tell_a_replica_is_refused_in_a_cluster() {
    let set_up = load(PLAIN, &[]).unwrap().profile().clients.set_up.clone().unwrap();
    let server = Server::redis(&[("ROLE", "-NOPERM no")]);
    let nodes = |count| (1..=count).map(|node| (NodeId(node), server.address)).collect();
    assert!(set_up(nodes(1)).await.is_ok(), "a single node has no replica");
    assert!(set_up(nodes(2)).await.unwrap_err().is_final);
}

#[tokio::test]
async fn a_replica_gets_no_operation_however_it_names_its_role() {
    for rows in [
        &[REPLICA_OF_N3][..],
        &[("ROLE", "-ERR unknown command"), ("INFO", "$10\r\nrole:slave")],
        &[("ROLE", ""), ("INFO", "-NOPERM no"), ("HELLO", "*2\r\n+role\r\n+replica")],
    ] {
        let servers = [Server::redis(rows), Server::redis(&[])];
        assert_eq!(client(PLAIN, "kv", &servers).perform("write", "k", json!(1)).await, "ok 1");
        let commands = commands(&servers);
        assert!(!commands[0].contains("SET") && commands[1] == "SET k 1", "{commands:?}");
    }
}

#[tokio::test]
async fn the_client_follows_a_demotion_and_a_promotion() {
    let master = ("ROLE", "*1\r\n+master");
    let servers = [Server::redis(&[master, REPLICA_OF_N3, REPLICA_OF_N3, master])];
    let mut client = client(PLAIN, "kv", &servers);
    // The server is a master before the first write, a replica after it, and a master again in the end.
    for outcome in ["info demoted", "fail redirect", "ok 1"] {
        assert_eq!(client.perform("write", "k", json!(1)).await, outcome);
    }
}

#[tokio::test]
async fn a_server_without_a_role_is_a_master_unless_it_refuses_writes() {
    let proxy = [("PING", "-NOPERM no"), ("ROLE", ""), ("INFO", ""), ("HELLO", "")];
    let store = [("SET", "-READONLY no"), ("SET", "+OK"), ("GET", ":1")];
    let servers = [Server::redis(&[&proxy[..], &store].concat())];
    let mut client = client(PLAIN, "kv", &servers);
    for outcome in ["fail redirect", "ok 1"] {
        assert_eq!(client.perform("write", "k", json!(1)).await, outcome);
        assert_eq!(client.perform("read", "k", Value::Null).await, outcome);
    }
}

#[tokio::test]
async fn a_connection_that_is_only_redirected_is_replaced() {
    let servers = [Server::redis(&[REPLICA_OF_N3])];
    let mut client = client(PLAIN, "kv", &servers);
    for _ in 0..3 {
        client.perform("write", "k", json!(1)).await;
        tokio::time::pause();
        tokio::time::advance(PATIENCE).await;
        tokio::time::resume();
    }

    assert!(servers[0].take_requests().iter().filter(|command| *command == "PING").count() > 1);
}

#[tokio::test]
async fn a_request_is_accepted_rejected_or_not_served() {
    let deep = "*1\r\n".repeat(100).leak();
    let wide = format!("*100{}", "\r\n*1\r\n$2\r\n*9".repeat(100)).leak();
    for (answer, outcome) in [
        ("-BUSYGROUP exists", r#"ok {"rejected":"BUSYGROUP exists"}"#),
        ("-BUSY script", "fail busy"),
        ("-IOERR disk", "info server-error"),
        // Many nested arrays side by side are fine, but deep nesting is not.
        (wide, "ok null"),
        (deep, "info connection"),
    ] {
        let servers = [Server::redis(&[("SPOP k", answer)])];
        let request = json!({ "command": "SPOP k" });
        assert_eq!(client(PLAIN, "api", &servers).perform("request", "o1", request).await, outcome);
    }
}
