//! Tests of a `cas` whose store compares versions.

use super::servers::Server;
use super::{PATIENCE, TestClient, load};
use history::Nanos;
use recording::exchanges::ExchangeLog;
use serde_json::json;
use systems::samples::client_settings;

pub(super) const STORE: &str = "[client]\nprotocol = 'http'\nwrite = { method = 'PUT', path = '/' }\n\
    read = { method = 'GET', path = '/', value = '/n', missing = 404 }\n\
    [client.cas]\nmethod = 'PUT'\npath = '/?if={seq}'\nheaders.If-Match = '{tag}'\n\
    version = { seq = '/seq', tag = 'ETag' }\nmismatch = { status = 200, contains = 'refused' }";

/// Returns an answer for both requests: a read finds the value, and a write finds the `decision`.
pub(super) fn answer(value: u8, version: u8, decision: &str) -> String {
    let body = json!({ "n": value, "seq": version, "write": decision }).to_string();
    let length = body.len();
    format!("HTTP/1.1 200 OK\r\netag: \"V{version}\"\r\ncontent-length: {length}\r\n\r\n{body}")
}

#[tokio::test]
async fn a_mismatch_needs_both_another_value_and_a_refusal_by_the_store() {
    let system = load(STORE, &[]).unwrap();
    let server = Server::http(&answer(1, 2, ""));
    TestClient::new(&system, "kv", &[server.address]).perform("read", "k", json!(null)).await;
    let _client_of_next_run = TestClient::new(&system, "kv", &[]);

    let without_tag = answer(1, 9, "done").replace("etag", "other");
    // Each row is a `cas` from 1 to 2, and the rows build on each other. `sent` is the version in its write,
    // or `None` if only the read is sent.
    for (case, answer, expected, sent) in [
        ("only the last run read it", answer(7, 3, "done"), "fail conflict", None),
        ("the server closes", answer(1, 4, "done").replace("content-", "x-"), "ok", Some(4)),
        ("only the version moved", answer(1, 5, "refused"), "fail conflict", Some(5)),
        ("the read is stale", answer(7, 3, "done"), "ok", Some(5)),
        ("the value changed", answer(2, 6, "refused"), "fail mismatch", Some(5)),
        ("the new value is there", answer(2, 6, "done"), "info same-value", Some(5)),
        ("the read is lost", String::new(), "fail connection", None),
        ("the read has no version", without_tag, "info protocol: no `ETag`", None),
        ("a version is reused", answer(2, 5, "done"), "info protocol: two values", None),
    ] {
        let server = Server::http(&answer);
        let mut client = TestClient::new(&system, "kv", &[server.address]);
        let outcome = client.perform("cas", "k", json!([1, 2])).await;
        assert!(outcome.starts_with(expected), "{case}: {outcome}");

        let requests = server.take_requests();
        assert_eq!(requests.len(), 1 + usize::from(sent.is_some()), "{case}");
        if let Some(version) = sent {
            assert!(requests[1].starts_with(&format!("PUT /?if={version} ")), "{case}");
            assert!(requests[1].contains(&format!("if-match: \"V{version}\"")), "{case}");
        }
    }
}

#[tokio::test]
async fn the_versions_of_a_crash_state_do_not_reach_the_live_clients() {
    let system = load(STORE, &[]).unwrap();
    let [node, state] = [1, 7].map(|value| Server::http(&answer(value, 2, "done")));
    let mut live = TestClient::new(&system, "kv", &[node.address]);
    let settings = client_settings("kv", &[state.address], PATIENCE);
    let client = system.isolated_client(None, "shared".as_ref(), &settings).unwrap();
    let mut isolated = TestClient { client, workload: "kv" };
    assert_eq!(isolated.perform("read", "k", json!(null)).await, "ok 7");
    assert_eq!(live.perform("cas", "k", json!([1, 2])).await, "ok [1,2]");
}

#[tokio::test]
async fn a_success_proves_nothing_while_another_client_writes_the_same_value() {
    let system = load(STORE, &[]).unwrap();
    let server = Server::http(&answer(1, 2, "done"));
    let mut first = TestClient::new(&system, "kv", &[server.address]);
    let mut second = TestClient::new(&system, "kv", &[server.address]);
    for (f, key, value, expected) in [
        ("cas", "k", json!([1, 2]), "info same-value"),
        ("write", "k", json!(2), "info same-value"),
        // The other client writes another key, or another value.
        ("write", "other", json!(2), "ok [1,2]"),
        ("cas", "k", json!([1, 3]), "ok [1,2]"),
    ] {
        let cas = first.perform("cas", "k", json!([1, 2]));
        let (outcome, _) = tokio::join!(cas, second.perform(f, key, value));
        assert_eq!(outcome, expected, "{f} of {key}");
    }
}

#[tokio::test]
async fn a_proof_shows_the_version_and_no_other_header() {
    let system = load(&format!("{STORE}\nheaders.Tenant = 'shop'"), &[]).unwrap();
    let server = Server::http(&answer(1, 2, "done"));
    let mut client = TestClient::new(&system, "kv", &[server.address]);
    let log = ExchangeLog::default();
    log.record(Nanos(1), client.perform("cas", "k", json!([1, 2]))).await;
    let proof = log.get(Nanos(1)).unwrap();
    assert!(proof.contains("< 200 OK [etag: \"V2\"] {"), "{proof}");
    assert!(proof.contains("> PUT /?if=2 [if-match: \"V2\"]\n"), "{proof}");
}
