//! Tests of the requests that a file describes, and of the meaning of their answers.

use super::servers::Server;
use super::{PATIENCE, TestClient, load};
use flate2::read::GzEncoder;
use history::Nanos;
use recording::exchanges::ExchangeLog;
use serde_json::{Value, json};
use std::io::Read;
use workloads::Invocation;

const STORE: &str = r#"[client]
protocol = "http"
refused = [429, { status = 500, contains = "no leader" }]
redirect = 307
write = { method = "PUT", path = "/{key}" }
delete = { method = "DELETE", path = "/{key}", missing = 404 }
cas = { method = "POST", path = "/{key}", missing = 404, mismatch = { status = 200, at = "/done", equals = false } }
"#;
const RAW_READ: &str = "read = { method = 'GET', path = '/{key}', missing = 404 }";
const JSON_READ: &str = "read = { method = 'GET', path = '/{key}', value = '/kvs/0', decode = 'base64', \
    missing = { status = 200, lacks = '/kvs' } }";

fn answer(status: u16, body: &str) -> String {
    format!("HTTP/1.1 {status} X\r\ncontent-length: {}\r\n\r\n{body}", body.len())
}

fn client(keys: &str, servers: &[Server]) -> TestClient {
    let nodes = Vec::from_iter(servers.iter().map(|server| server.address));
    TestClient::new(&load(keys, &[]).unwrap(), "kv", &nodes)
}

#[tokio::test]
async fn only_a_listed_answer_is_definite() {
    for (read, f, answer, outcome) in [
        (RAW_READ, "write", answer(201, ""), "ok 1"),
        // These statuses are not listed for a write.
        (RAW_READ, "write", answer(202, ""), "info status-202"),
        (RAW_READ, "write", answer(404, ""), "info status-404"),
        (RAW_READ, "write", answer(503, ""), "info status-503"),
        // The file lists these two as refusals.
        (RAW_READ, "write", answer(429, ""), "fail status-429"),
        (RAW_READ, "write", answer(500, "there is no leader"), "fail status-500"),
        // The same status with another text is not listed.
        (RAW_READ, "write", answer(500, "timed out"), "info status-500"),
        (RAW_READ, "delete", answer(404, ""), "ok null"),
        (RAW_READ, "cas", answer(404, ""), "fail mismatch"),
        (RAW_READ, "cas", answer(200, r#"{"done": false}"#), "fail mismatch"),
        (RAW_READ, "cas", answer(200, r#"{"done": true}"#), "ok [1,2]"),
        (
            RAW_READ,
            "cas",
            answer(200, r#"{"done": fa"#),
            r#"info protocol: the body is "{\"done\": fa""#,
        ),
        (RAW_READ, "read", answer(200, "12\n"), "ok 12"),
        (RAW_READ, "read", answer(404, "12"), "ok null"),
        (RAW_READ, "read", answer(200, ""), "info protocol: the value \"\""),
        // Without a length, the number may have been cut short.
        (RAW_READ, "read", "HTTP/1.0 200 X\r\n\r\n12".to_owned(), "info no-value"),
        (JSON_READ, "read", answer(200, r#"{"kvs": ["MTI="]}"#), "ok 12"),
        (
            JSON_READ,
            "read",
            answer(200, r#"{"kvs": []}"#),
            r#"info protocol: the body is "{\"kvs\": []}""#,
        ),
        (JSON_READ, "read", answer(200, "{}"), "ok null"),
        (JSON_READ, "read", answer(200, "<html>"), "info protocol: the body is \"<html>\""),
        // A byte order mark and other spellings of a number are accepted.
        (RAW_READ, "read", answer(200, "\u{feff}1.2e1"), "ok 12"),
        (RAW_READ, "read", answer(200, "\"12.0\""), "ok 12"),
    ] {
        let servers = [Server::http(&answer)];
        let value = if f == "cas" { json!([1, 2]) } else { json!(1) };
        let found = client(&format!("{STORE}{read}"), &servers).perform(f, "k", value).await;
        assert_eq!(found, outcome, "{f}: {answer}");
    }
}

#[tokio::test]
async fn a_model_gets_its_results_whatever_its_functions_are_called() {
    for (f, status, result) in [("add", 200, json!(false)), ("refund", 409, json!("mismatch"))] {
        let server = Server::http(&answer(status, "false"));
        let request = "{ method = 'PUT', path = '/{key}', value = '', mismatch = 409 }";
        let system = load(&format!("[client]\nprotocol = 'http'\n{f} = {request}"), &[]).unwrap();
        let mut client = TestClient::new(&system, "model", &[server.address]).client;
        let invocation = Invocation::on_key(f, "k", json!(1));
        assert_eq!(client.request(&invocation, PATIENCE).await.unwrap(), result);
    }
}

#[tokio::test]
async fn only_a_listed_redirect_is_followed() {
    // The file lists only 307 as a redirect. The counts are the requests that each node gets.
    for (status, outcome, counts) in [(307, "ok 1", [1, 0, 1]), (308, "info status-308", [1, 0, 0])]
    {
        let moved = format!("HTTP/1.1 {status} X\r\nlocation: http://n3:80/k\r\n\r\n");
        let done = answer(200, "");
        let servers = [Server::http(&moved), Server::http(&done), Server::http(&done)];
        let mut client = client(&format!("{STORE}{RAW_READ}"), &servers);
        assert_eq!(client.perform("write", "k", json!(1)).await, outcome);
        assert_eq!(servers.map(|server| server.take_requests().len()), counts);
    }
}

#[tokio::test]
async fn a_leader_hint_is_a_name_a_url_or_a_number() {
    let keys = "[client]\nprotocol = 'http'\nredirect = { status = 503, to = '/leader' }\n\
        read = { method = 'GET', path = '/{key}', missing = 404 }\n\
        write = { method = 'PUT', path = '/{key}', body = '{value}' }";
    for (hint, counts) in [
        (json!("n3:80"), [1, 0, 1]),
        (json!("http://n3/k"), [1, 0, 1]),
        (json!(3), [1, 0, 1]),
        // There is no node 0, so the next node is tried.
        (json!(0), [1, 1, 0]),
    ] {
        let moved = answer(503, &json!({ "leader": hint }).to_string());
        let done = answer(200, "");
        let servers = [Server::http(&moved), Server::http(&done), Server::http(&done)];
        assert_eq!(client(keys, &servers).perform("write", "k", json!(1)).await, "ok 1");
        assert_eq!(servers.map(|server| server.take_requests().len()), counts, "{hint}");
    }
}

#[tokio::test]
async fn no_write_goes_to_a_lost_node_before_it_answers_again() {
    let servers = [Server::http("")];
    let mut client = client(&format!("{STORE}{RAW_READ}"), &servers);
    for outcome in ["info connection", "fail no-connection"] {
        assert_eq!(client.perform("write", "k", json!(1)).await, outcome);
    }

    let requests = servers[0].take_requests();
    assert_eq!(
        Vec::from_iter(requests.iter().map(|text| &text[..6])),
        ["PUT /k", "GET /k"],
        "a read checks the lost node before a second write is sent"
    );
}

/// Returns the outcome of a function with these keys, without the text of its error.
async fn outcome(workload: &'static str, f: &'static str, keys: &str, answer: &[u8]) -> String {
    let keys = format!(
        "[client]\nprotocol = 'http'\nother = {{ method = 'GET', path = '/' }}\n[client.{f}]\nmethod = 'GET'\npath = '/'\n{keys}"
    );
    let server = Server::http(answer);
    let mut client = TestClient::new(&load(&keys, &[]).unwrap(), workload, &[server.address]);
    client.perform(f, "k", json!(1)).await.split(':').next().unwrap().to_owned()
}

fn without_length(status: u16, body: &str) -> String {
    format!("HTTP/1.0 {status} X\r\n\r\n{body}")
}

#[tokio::test]
async fn no_value_is_invented() {
    for (workload, f, keys, answer, expected) in [
        // An empty answer says neither yes nor no, unless the file lists its status.
        ("set", "contains", "missing = 404", answer(204, ""), "info protocol"),
        ("set", "contains", "missing = 404", answer(200, "null"), "info protocol"),
        ("set", "contains", "missing = 404", answer(404, ""), "ok false"),
        ("set", "contains", "missing = 404\nok = 204", answer(204, ""), "ok true"),
        ("set", "read", "", answer(200, "try later"), "info protocol"),
        ("set", "read", "", answer(200, "[2.0, \"1\"]"), "ok [2,1]"),
        ("counter", "read", "", answer(204, ""), "info protocol"),
        ("queue", "dequeue", "", answer(204, ""), "info protocol"),
        ("queue", "dequeue", "", answer(200, "{}"), "info protocol"),
        ("queue", "dequeue", "missing = 204", answer(204, ""), "ok null"),
        ("kv", "read", "value = '/n'", without_length(200, "[]"), "info protocol"),
        ("kv", "read", "value = '/n'", without_length(200, "sorry"), "info protocol"),
        // Without a length, the JSON may have been cut short.
        ("kv", "read", "value = '/n'", without_length(200, "{\"n"), "info no-value"),
    ] {
        assert_eq!(outcome(workload, f, keys, answer.as_bytes()).await, expected, "{f}: {answer}");
    }
}

#[tokio::test]
async fn the_narrower_entry_wins_and_otherwise_a_refusal() {
    let narrow_refusal = "missing = 410\nrefused = { status = 410, at = '/code', equals = 7.0 }";
    let wide_refusal = "missing = { status = 410, contains = 'key' }\nrefused = 410";
    let overlap =
        "missing = { status = 200, lacks = '/n' }\nrefused = { status = 200, contains = 'busy' }";

    for (keys, answer, expected) in [
        (narrow_refusal, answer(410, "{\"code\": 7}"), "status-410"),
        // The body is cut off, so the narrower refusal may apply.
        (narrow_refusal, without_length(410, "{\"co"), "status-410"),
        // An empty body cannot match the narrower refusal.
        (narrow_refusal, answer(410, ""), "ok null"),
        // Here `missing` is the narrower entry.
        (wide_refusal, answer(410, "no key"), "ok null"),
        // Neither entry is narrower.
        (overlap, answer(200, "{\"busy\": 1}"), "status-200"),
    ] {
        let found = outcome("kv", "read", keys, answer.as_bytes()).await;
        assert!(found.ends_with(expected), "{answer}: {found}");
    }
}

#[tokio::test]
async fn a_compressed_body_is_unpacked_or_ends_the_run() {
    let mut body = Vec::new();
    GzEncoder::new(&b"12"[..], flate2::Compression::fast()).read_to_end(&mut body).unwrap();
    for (coding, expected) in [("gzip", "ok 12"), ("br", "info client-limit")] {
        let head = format!(
            "HTTP/1.1 200 X\r\ncontent-encoding: {coding}\r\ncontent-length: {}\r\n\r\n",
            body.len()
        );
        assert_eq!(outcome("kv", "read", "", &[head.as_bytes(), &body].concat()).await, expected);
    }
}

#[tokio::test]
async fn errors_and_exchanges_are_masked_before_they_are_cut() {
    let system = load(&format!("{STORE}{RAW_READ}\npassword = 'QQQ7QQQ8QQQ'"), &[]).unwrap();
    let server = Server::http(&answer(503, &"QQQ7QQQ8QQQ.".repeat(40)));
    let mut client = TestClient::new(&system, "kv", &[server.address]).client;
    let read = Invocation::on_key("read", "k", Value::Null);
    let log = ExchangeLog::default();
    let error = log.record(Nanos(1), client.request(&read, PATIENCE)).await.unwrap_err();
    let exchanges = log.get(Nanos(1)).unwrap();
    assert!(exchanges.starts_with("> GET /k\n< 503 Service Unavailable [masked"), "{exchanges}");
    assert!(!exchanges.contains('Q') && !error.message.contains('Q'), "{exchanges} {error}");
}

#[tokio::test]
async fn a_value_is_escaped_for_its_place() {
    for (keys, parts) in [
        ("path = '/{db}/{key}?to={to}'", &["POST /a/b/a%2F%22%20%26?to=%C3%A9%3D%0A HTTP"][..]),
        ("path = '/'", &["content-length: 0", "accept-encoding: identity"]),
        ("path = '/{key:base64}'", &["/YS8iICY%3D HTTP", "authorization: Basic bWU6cCZ3"]),
        ("path = '/', form = 'k={key}&p={password}'", &["urlencoded", "\nk=a%2F%22%20%26&p=p%26w"]),
        ("path = '/', body = '{key} {{key}}'", &["\na/\" & {key}"]),
        ("path = '/', headers = { Authorization = 'Key {key}' }", &["authorization: Key a/\" &\n"]),
        (
            r#"path = '/', json = '{"a\"": "x{to}", "b": {to}, "c": "{n}", "d": {n}, "e": {n:base64}}'"#,
            &[
                "application/json",
                r#"{"a\"": "xé=\n", "b": "é=\n", "c": "5", "d": 5, "e": "NQ=="}"#,
            ],
        ),
    ] {
        let (outcome, requests) = rename(keys).await;
        assert_eq!(outcome, Ok(json!({ "moved": "1" })));
        assert!(parts.iter().all(|part| requests[0].contains(part)), "{requests:?}");
    }
}

#[tokio::test]
async fn a_request_that_cannot_be_built_is_not_sent() {
    for keys in ["path = '/', headers = { To = '{to}' }", "path = '/{absent}'"] {
        assert_eq!(rename(keys).await, (Err("client-limit"), Vec::new()));
    }
}

/// Performs an operation that no built-in workload has.
async fn rename(keys: &str) -> (Result<Value, &'static str>, Vec<String>) {
    let keys = format!(
        "variables.db = 'a/b'\n[client]\nprotocol = 'http'\nuser = 'me'\npassword = 'p&w'\nrename = {{ method = 'post', {keys} }}"
    );
    let servers = [Server::http(&answer(200, r#"{"moved": "1"}"#))];
    let call = Invocation::on_key("rename", "a/\" &", json!({ "to": "é=\n", "n": 5 }));
    let outcome = client(&keys, &servers).client.request(&call, PATIENCE).await;
    (outcome.map_err(|error| error.code), servers[0].take_requests())
}

#[tokio::test]
async fn a_general_refusal_wins_unless_the_result_may_be_an_exception_to_it() {
    let both = answer(200, r#"{"ok": false, "found": false, "error": "no key"}"#);
    let only_missing = answer(200, r#"{"ok": true, "found": false, "note": "no key"}"#);
    let not_found = "at = '/found', equals = false";
    let not_ok = "at = '/ok', equals = false";
    for (missing, key, refusal, may_be_exception) in [
        (not_found, "refused", "contains = 'error'", false),
        ("lacks = '/value'", "redirect", not_ok, false),
        (not_found, "refused", not_ok, true),
        ("contains = 'key'", "refused", "contains = 'error'", true),
    ] {
        let keys = format!(
            "[client]\nprotocol = 'http'\n{key} = {{ status = 200, {refusal} }}\n\
            write = {{ method = 'PUT', path = '/' }}\n\
            read = {{ method = 'GET', path = '/', missing = {{ status = 200, {missing} }} }}"
        );
        let system = load(&keys, &[]).unwrap();
        for (answer, is_missing) in
            [(&both, may_be_exception), (&only_missing, true), (&both, false)]
        {
            let server = Server::http(answer);
            let mut client = TestClient::new(&system, "kv", &[server.address]);
            let log = ExchangeLog::default();
            let outcome = log.record(Nanos(1), client.perform("read", "k", Value::Null)).await;
            assert_eq!(outcome == "ok null", is_missing, "{keys}: {outcome}");
            let has_remark = log.get(Nanos(1)).unwrap().contains("also matches");
            assert_eq!(has_remark, is_missing && *answer == both, "{keys}");
        }
    }
}

const LISTS: &str = r#"api.ignore = ["/age"]
client = { protocol = "http", refused = { status = 409, contains = "busy" }, api.list = {
    read.items = { method = "GET", path = "/{object}", missing = 404, sort = true },
    read.first = { method = "GET", path = "/{object}", missing = 404, value = "/0" },
    delete = { method = "POST", path = "/{object}?token=abcd1234efgh", json = "{item}", args.item = ["a"], rejected = 507 },
} }"#;

#[tokio::test]
async fn a_described_api_is_offered_requested_and_read() {
    let system = load(LISTS, &[]).unwrap();
    let offer = r#"{"ignore":["/age"],"requests":{"delete":{"args":{"item":["a"]}}}}"#;
    for (f, answer, outcome) in [
        ("offer", answer(500, ""), offer),
        ("request", answer(204, ""), r#"ok {"command":"POST /o1?token=[masked path] \"o1.a\""}"#),
        ("request", answer(409, ""), r#""rejected":"status-409""#),
        ("request", answer(507, ""), r#""rejected":"status-507""#),
        ("request", answer(409, "busy"), "fail status-409"),
        ("request", answer(202, ""), "info status-202"),
        ("read", answer(200, r#"["2", "1"]"#), r#"ok {"first":"2","items":["1","2"]}"#),
        ("read", answer(404, ""), "ok null"),
        ("read", answer(200, "<html>"), "not-json"),
        ("read", answer(200, &" ".repeat(9 << 20)), "state-too-large"),
    ] {
        let server = Server::http(&answer);
        let value = json!({"kind": "list", "name": "delete", "args": {"item": "{object}.a"}});
        let told = TestClient::new(&system, "api", &[server.address]).perform(f, "o1", value).await;
        assert!(told.contains(outcome), "{f}: {told}");
    }
}

#[tokio::test]
async fn a_request_uses_a_part_of_an_earlier_answer_and_a_state_may_be_text() {
    let file = r#"client = { protocol = "http", api.list = {
        read = { method = "GET", path = "/{object}" },
        create = { method = "PUT", path = "/{object}", keep.handle = "/id" },
        push = { method = "POST", path = "/{handle}/push" },
        drop = { method = "DELETE", path = "/{handle}" },
    } }"#;
    let system = load(file, &[]).unwrap();
    let servers = [r#"{"id": "x 1"}"#, "items: a b"].map(|body| Server::http(&answer(200, body)));
    let mut clients =
        servers.each_ref().map(|server| TestClient::new(&system, "api", &[server.address]));
    for (server, f, name, object, outcome) in [
        (0, "request", "create", "o1", "PUT /o1"),
        (1, "request", "push", "o1", "POST /x%201/push"),
        // No handle was kept for this object.
        (1, "request", "push", "o2", "POST /2147483647/push"),
        (1, "request", "drop", "o1", "DELETE /x%201"),
        // The drop has removed the handle.
        (1, "request", "push", "o1", "POST /2147483647/push"),
        (1, "read", "", "o1", r#"ok "items: a b""#),
        (1, "request", "create", "o3", "info protocol: no `/id` for `keep.handle`"),
    ] {
        let told = clients[server].perform(f, object, json!({"kind": "list", "name": name})).await;
        assert!(told.contains(outcome), "{name} {object}: {told}");
    }
}
