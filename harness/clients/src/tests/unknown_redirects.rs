//! Tests which node a client asks next after an `unknown_redirect`.

use super::servers::Server;
use super::{PATIENCE, TestClient, load};
use serde_json::{Value, json};
use systems::samples::{Claimed, client_settings};
use systems::{ClientObservers, ClientSettings, Route};
use workloads::{ErrorClass, Invocation};

const WRONG_LEADER: &str = "unknown_redirect = { status = 503, to = '/leader' }";

/// Describes a store with these `keys` for all operations, and with `read_keys` for its reads.
fn store(keys: &str, read_keys: &str) -> String {
    format!(
        "[client]\nprotocol = 'http'\n{WRONG_LEADER}\n{keys}\n\
        write = {{ method = 'PUT', path = '/{{key}}', headers.Id = '{{client}} {{id}}' }}\n\
        [client.read]\nmethod = 'GET'\npath = '/{{key}}'\n{read_keys}"
    )
}

/// Describes a store whose followers serve reads. Their one answer then means "no such key" for a read.
fn store_with_follower_reads() -> String {
    store("", "missing = { status = 503, has = '/leader' }")
}

fn follower(leader: &str) -> Server {
    let body = json!({ "leader": leader }).to_string();
    Server::http(&format!("HTTP/1.1 503 X\r\ncontent-length: {}\r\n\r\n{body}", body.len()))
}

fn leader() -> Server {
    Server::http("HTTP/1.1 200 X\r\ncontent-length: 1\r\n\r\n1")
}

fn client(file: &str, nodes: &[Server], route: Route, observers: &ClientObservers) -> TestClient {
    let addresses = Vec::from_iter(nodes.iter().map(|node| node.address));
    let settings = ClientSettings { route, ..client_settings("kv", &addresses, PATIENCE) };
    TestClient { client: load(file, &[]).unwrap().client(&settings, observers), workload: "kv" }
}

fn pinned(file: &str, nodes: &[Server]) -> TestClient {
    client(file, nodes, Route::Node(history::NodeId(1)), &ClientObservers::discarding())
}

/// Returns the methods of the requests that each node has received since the last call.
fn methods(nodes: &[Server; 3]) -> [String; 3] {
    nodes.each_ref().map(|node| {
        Vec::from_iter(node.take_requests().iter().map(|request| &request[..3])).join(" ")
    })
}

async fn write(client: &mut TestClient) -> String {
    client.perform("write", "k", json!(1)).await
}

#[tokio::test]
async fn a_read_finds_the_leader_so_that_no_follower_gets_a_write() {
    let nodes = [follower("n3"), follower("n3"), leader()];
    let file = store("", "");

    let mut at_follower = pinned(&file, &nodes);
    for _ in 0..2 {
        assert_eq!(write(&mut at_follower).await, "ok 1");
        assert_eq!(methods(&nodes), ["GET", "", "GET PUT"], "each operation begins at n1");
    }
    assert_eq!(at_follower.perform("read", "k", Value::Null).await, "ok 1");
    assert_eq!(methods(&nodes), ["GET", "", "GET"], "a read is simply asked again");

    let mut unpinned = client(&file, &nodes, Route::Leader, &ClientObservers::discarding());
    assert_eq!(write(&mut unpinned).await, "ok 1");
    assert_eq!(methods(&nodes), ["GET", "", "GET PUT"]);
    assert_eq!(write(&mut unpinned).await, "ok 1");
    assert_eq!(methods(&nodes), ["", "", "PUT"], "a deposed leader must get writes too");
}

#[tokio::test]
async fn without_a_leader_a_write_fails_unsent() {
    let nodes = [follower(""), follower(""), follower("")];
    assert_eq!(write(&mut pinned(&store("", ""), &nodes)).await, "fail redirect");
    assert_eq!(methods(&nodes), ["GET"; 3]);
}

#[tokio::test]
async fn a_redirected_write_is_unknown_and_the_next_one_goes_to_the_named_or_next_node() {
    for route in [Route::Node(history::NodeId(1)), Route::Leader] {
        for (hint, followers_tried) in [("n3", 1), ("", 2)] {
            let nodes = [follower(hint), follower(hint), leader()];
            let observers = ClientObservers::discarding();
            let mut client = client(&store_with_follower_reads(), &nodes, route, &observers);
            for _ in 0..followers_tried {
                assert_eq!(write(&mut client).await, "info unknown-redirect");
                let writes = methods(&nodes).concat().matches("PUT").count();
                assert_eq!(writes, 1, "the write may have been appended, so it is sent once");
            }
            for _ in 0..2 {
                assert_eq!(write(&mut client).await, "ok 1", "{route:?}, hint {hint:?}");
            }
        }
    }
}

#[tokio::test]
async fn with_the_claim_a_redirected_write_is_sent_again_under_its_id() {
    let nodes = [follower("n3"), follower("n3"), leader()];
    let observers = ClientObservers { notes: Claimed::notes(), revisions: None };
    let mut client = client(&store_with_follower_reads(), &nodes, Route::Leader, &observers);
    assert_eq!(write(&mut client).await, "ok 1");
    let [first, _, second] = nodes.map(|node| {
        let requests = node.take_requests().join("\n");
        requests.lines().find(|line| line.starts_with("id: ")).map(str::to_owned)
    });
    assert!(first.is_some() && first == second, "{first:?}, {second:?}");
}

#[tokio::test]
async fn an_answer_that_is_also_listed_as_a_plain_redirect_stays_unknown() {
    let nodes = [follower("n3"), follower("n3"), leader()];
    let file = store("redirect = 503", "missing = { status = 503, has = '/leader' }");
    assert_eq!(write(&mut pinned(&file, &nodes)).await, "info unknown-redirect");
}

#[tokio::test]
async fn no_function_of_a_model_is_taken_for_a_read() {
    let nodes = [follower("n3"), follower("n3"), leader()];
    let addresses = nodes.each_ref().map(|node| node.address);
    let system = load(&store("", ""), &[]).unwrap();
    let mut client = TestClient::new(&system, "model", &addresses).client;
    let invocation = Invocation::on_key("read", "k", Value::Null);

    let error = client.request(&invocation, PATIENCE).await.unwrap_err();
    assert_eq!((error.class, error.code), (ErrorClass::Indefinite, "unknown-redirect"));
    assert_eq!(
        methods(&nodes),
        ["GET", "", ""],
        "the operation may be a change, so it is not sent on"
    );

    assert_eq!(client.request(&invocation, PATIENCE).await.unwrap(), json!(1));
    assert_eq!(methods(&nodes), ["", "", "GET"], "the next operation goes to the named node");
}
