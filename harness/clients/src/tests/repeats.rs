//! Tests of the ids in requests, and of where repeats go.

use super::servers::Server;
use super::versions::{STORE, answer};
use super::{PATIENCE, TestClient, load};
use serde_json::json;
use std::sync::Arc;
use systems::samples::{Claimed, client_settings};
use systems::{ClientNotes, ClientObservers, ClientSettings, NoNotes, Route};

/// Creates a client that is not pinned, and has its ids in a header.
fn client(keys: &str, notes: Arc<dyn ClientNotes>, nodes: &[Server]) -> TestClient {
    let file = format!("{STORE}\n[client.headers]\nIds = '{{client}} {{id}}'\n{keys}");
    let addresses = Vec::from_iter(nodes.iter().map(|node| node.address));
    let pinned = client_settings("kv", &addresses, PATIENCE);
    let settings = ClientSettings { route: Route::Leader, ..pinned };
    let observers = ClientObservers { notes, revisions: None };
    TestClient { client: load(&file, &[]).unwrap().client(&settings, &observers), workload: "kv" }
}

fn ids(server: &Server) -> Vec<String> {
    let requests = server.take_requests().join("\n");
    requests.lines().filter_map(|line| line.strip_prefix("ids: ")).map(str::to_owned).collect()
}

#[tokio::test]
async fn only_with_the_claim_does_an_unanswered_write_go_to_the_next_node() {
    let nodes = [Server::http(""), Server::http(&answer(1, 2, "done"))];
    let outcome = client("", Claimed::notes(), &nodes).perform("write", "k", json!(1)).await;
    assert_eq!(outcome, "ok 1");
    assert_eq!(ids(&nodes[0]), ids(&nodes[1]), "the repeat has the same id");

    let outcome = client("", Arc::new(NoNotes), &nodes).perform("write", "k", json!(1)).await;
    assert_eq!(outcome, "info connection");
    assert_eq!(
        nodes.map(|node| ids(&node).len()),
        [1, 0],
        "without the claim, the second node is not asked"
    );
}

#[tokio::test]
async fn a_versioned_cas_has_two_numbers_under_the_id_that_the_store_assigned() {
    let nodes = [Server::http(&answer(1, 77, "done"))];
    let keys = "[client.client_id]\nmethod = 'POST'\npath = '/'\nvalue = '/seq'";
    client(keys, Claimed::notes(), &nodes).perform("cas", "k", json!([1, 2])).await;
    let [_, read, write, repeat] = ids(&nodes[0]).try_into().unwrap();
    assert!(read.starts_with("77 ") && write.starts_with("77 ") && read < write, "{read}, {write}");
    assert_eq!(write, repeat);
}

#[tokio::test]
async fn dense_numbers_count_for_each_client_id_and_leave_no_gap() {
    let file = "[client]\nprotocol = 'http'\nredirect = 307\nread = { method = 'GET', path = '/{client}/{id}' }\n\
        write = { method = 'PUT', path = '/', headers.Ids = '{client} {id:dense}' }";
    let system = load(file, &[]).unwrap();
    // A redirected write has not used its number, so the client takes a new id and counts from 1 again.
    for (status, expected) in [(200, ["1", "2", "3"]), (307, ["1", "1", "1"])] {
        let server = Server::http(&format!("HTTP/1.1 {status} X\r\ncontent-length: 1\r\n\r\n1"));
        let mut client = TestClient::new(&system, "kv", &[server.address]);
        for f in ["write", "read", "write", "write"] {
            client.perform(f, "k", json!(1)).await;
        }

        let ids = ids(&server);
        let (clients, numbers): (Vec<_>, Vec<_>) =
            ids.iter().filter_map(|id| id.split_once(' ')).unzip();
        assert_eq!(numbers, expected);
        assert_eq!(clients[1] == clients[2], status == 200);
    }
}
