//! Tests the gRPC client with the messages of `store.proto`.

use super::servers::Server;
use super::{PATIENCE, TestClient, load};
use flate2::Compression;
use flate2::read::{GzEncoder, ZlibEncoder};
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::io::Read;
use std::sync::Arc;
use systems::samples::{client_settings, spec};
use systems::{ClientNotes, ClientObservers, ProtocolBreach, Role};

pub(super) const STORE: &str = concat!(
    "[client]\nprotocol = 'grpc'\nproto = '",
    env!("CARGO_MANIFEST_DIR"),
    r#"/src/tests/store.proto'
    write = { method = 'Call', json = '{"value": {value}}', refused = ['UNAVAILABLE', 'UNKNOWN', 'INTERNAL', 'CANCELLED'] }
    "#
);
pub(super) const READ: &str = "read = { method = '/test.KV/Call', value = '/value' }";

#[tokio::test]
async fn an_answer_means_only_what_the_file_says() {
    let read = "[client.read]\nmethod = 'KV/Call'\nok.has = '/result'\nvalue = '/result/value'\n\
        missing = ['NOT_FOUND', { at = '/result/isFound', equals = false }]\n\
        refused = [404, { status = 'ABORTED', contains = 'no leader' }, { status = 'OK', contains = 'term' }]";
    let system = load(&format!("{STORE}{read}"), &[]).unwrap();
    for (message, status, expected) in [
        // The result has the value 7.
        (Some(&b"\x1a\x05\x0a\x017\x10\x01"[..]), "0", "ok 7"),
        // The result is there, and `isFound` is false by default.
        (Some(b"\x1a\x00"), "0", "ok null"),
        // Without a result, no entry matches.
        (Some(b""), "0", "info status-OK"),
        // The message contains "term", which is listed as a refusal.
        (Some(b"\x22\x08old term"), "0", "fail status-OK"),
        // A message does not count if the status is an unlisted error, or is missing.
        (Some(b"\x1a\x00"), "14", "info status-UNAVAILABLE"),
        (Some(b"\x1a\x00"), "", "info connection"),
        // The message is cut off.
        (Some(b"\x1a\x05"), "0", "info client-limit"),
        // The server has refused the stream before it processed the call.
        (None, "reset", "fail no-connection"),
        // Of these two unusual statuses, only 404 is listed.
        (None, "17", "info status-17"),
        (None, "404", "fail status-404"),
        // The status OK needs a message.
        (None, "0", "info connection"),
        // NOT_FOUND is listed under `missing`.
        (None, "5", "ok null"),
        // The server's text contains "no leader".
        (None, "10", "fail status-ABORTED"),
    ] {
        let server = Server::grpc(message, status);
        let mut client = TestClient::new(&system, "kv", &[server.address]);
        assert_eq!(
            client.perform("read", "k", Value::Null).await,
            expected,
            "{message:?} {status}"
        );
    }
}

/// Keeps the cause with which a client has ended the run.
#[derive(Default)]
struct Cause(Mutex<String>);

impl ClientNotes for Cause {
    fn finding(&self, _: ProtocolBreach) {}

    fn answered(&self) {}

    fn log_output(&self, _: &[u8]) {}

    fn give_up(&self, cause: &str) {
        *self.0.lock() = cause.to_owned();
    }
}

/// Returns the outcome of an operation on `k7`, followed by the cause if it ends the run.
async fn outcome(keys: &str, workload: &'static str, f: &'static str, server: &Server) -> String {
    let cause = Arc::new(Cause::default());
    let observers = ClientObservers { notes: cause.clone(), revisions: None };
    let settings = client_settings(workload, &[server.address], PATIENCE);
    let client = load(keys, &[]).unwrap().client(&settings, &observers);
    let value = match (workload, f) {
        ("api", _) => json!({"kind": "item", "name": "change", "args": {}}),
        (_, "cas") => json!([1, 2]),
        _ => json!(1),
    };
    let outcome = TestClient { client, workload }.perform(f, "k7", value).await;
    format!("{outcome}; {}", cause.0.lock())
}

fn frame(flag: u8, mut message: impl Read) -> Vec<u8> {
    let mut bytes = Vec::new();
    message.read_to_end(&mut bytes).unwrap();
    [&[flag][..], &(bytes.len() as u32).to_be_bytes(), &bytes].concat()
}

#[tokio::test]
async fn a_compressed_answer_is_unpacked_within_the_limit_or_ends_the_run() {
    let keys = format!("{STORE}read = {{ method = 'Watch', value = '/value' }}");
    let gzip = |message: &[u8]| frame(1, GzEncoder::new(message, Compression::fast()));
    let seven = &b"\x0a\x017"[..];
    // An unknown field of 2 MiB.
    let padding = gzip(&[&b"\x7a\x80\x80\x80\x01"[..], &vec![0; 2 << 20]].concat());
    let too_long =
        "info client-limit; the client gave up on `read` at n1: the answer is larger than";

    for (coding, body, expected) in [
        ("gzip", gzip(seven), "ok 7; "),
        // A single frame may be uncompressed.
        ("gzip", frame(0, seven), "ok 7; "),
        ("deflate", frame(1, ZlibEncoder::new(seven, Compression::fast())), "ok 7; "),
        // The limit holds for all frames together.
        ("gzip", [padding.repeat(3), gzip(seven)].concat(), "ok 7; "),
        ("gzip", padding.repeat(4), too_long),
        ("gzip", frame(1, &padding[5..].repeat(50)[..]), too_long),
        ("gzip", frame(1, seven), "cannot be unpacked with `gzip`"),
        ("snappy", frame(1, seven), "packed with `snappy`"),
    ] {
        let found =
            outcome(&keys, "kv", "read", &Server::grpc_frames(Some(body), coding, "0")).await;
        assert!(found.contains(expected), "{coding}: {found}");
    }
}

#[tokio::test]
async fn a_stream_is_read_as_one_message_unless_that_loses_a_value() {
    let score = |bits: &[u8]| [&b"\x39\0\0\0\0\0\0"[..], bits].concat();
    let result = b"\x1a\x03\x0a\x017".to_vec();
    let leader = b"\x22\x02n1".to_vec();
    let value = "value = '/result/value', missing.lacks = '/result'";
    for (workload, keys, messages, expected) in [
        // An empty stream lacks the result.
        ("kv", value, vec![], "ok null; "),
        ("kv", value, vec![leader.clone(), result.clone(), leader], "ok 7; "),
        // A second result would overwrite the first.
        ("kv", value, vec![result.clone(), result], "of the stream set `/result/value`"),
        // Lists are joined.
        ("set", "value = '/scores'", vec![score(b"\xf0\x3f"), score(b"\0\x40")], "ok [1,2]; "),
    ] {
        let keys = format!("{STORE}read = {{ method = 'Watch', {keys} }}");
        let body = Vec::from_iter(messages.iter().flat_map(|message| frame(0, &message[..])));
        let server = Server::grpc_frames(Some(body), "identity", "0");
        let found = outcome(&keys, workload, "read", &server).await;
        assert!(found.contains(expected), "{found}");
    }
}

#[tokio::test]
async fn a_key_is_a_number_only_in_a_field_for_numbers() {
    let read =
        r#"read = { method = 'Call', json = '{"value": {key}, "result": {"term": {key}}}' }"#;
    let server = Server::grpc(None, "5");
    let mut client =
        TestClient::new(&load(&format!("{STORE}{read}"), &[]).unwrap(), "kv", &[server.address]);
    for key in ["k7", "recovery-n1", "recovery-n2"] {
        client.perform("read", key, Value::Null).await;
    }

    let requests = server.take_requests();
    assert_eq!(
        requests[0],
        format!("/test.KV/Call {}", b"\x0a\x02k7\x1a\x02\x30\x07".escape_ascii())
    );
    assert_ne!(
        requests[1].replace("recovery-n1", ""),
        requests[2].replace("recovery-n2", ""),
        "the two keys get different numbers"
    );

    let keys = format!("{STORE}{}", read.replace("term", "role"));
    assert!(outcome(&keys, "kv", "read", &server).await.contains("`role` needs one of"));
}

#[tokio::test]
async fn an_error_in_a_field_is_never_taken_for_a_result() {
    let operations = "delete.method = 'Try'\n\
        cas = { method = 'Try', mismatch = { at = '/found', equals = false } }\n\
        read = { method = 'Try', value = '/value', missing = { at = '/found', equals = false } }";
    let refused = "refused = { at = '/success', equals = false }";
    let other_error = "redirect = { at = '/error', equals = 'moved' }";
    let busy = &b"\x22\x04busy"[..];
    let gave_up = "`/error` of the answer looks like an error; say under";

    for (general, f, message, expected) in [
        ("", "cas", &b"\x10\x01\x18\x01"[..], "ok [1,2]; "),
        ("", "cas", b"\x10\x01", "`/success` of the answer looks like an error"),
        ("", "cas", busy, gave_up),
        ("", "delete", busy, gave_up),
        ("", "delete", b"", "info status-OK; "),
        ("", "read", busy, gave_up),
        ("", "read", b"", "ok null; "),
        ("", "read", b"\x22\x09not found", "ok null; "),
        (other_error, "delete", busy, "info status-OK; "),
        (refused, "delete", busy, "fail status-OK; "),
        (refused, "read", busy, "info status-OK; "),
        ("ok = [{ has = '/error' }, 'OK']", "delete", b"\x18\x01\x22\x04late", "ok null; "),
    ] {
        let keys = format!("{STORE}{general}\n{operations}");
        let found = outcome(&keys, "kv", f, &Server::grpc(Some(message), "0")).await;
        assert!(found.contains(expected), "{general} {f} {message:?}: {found}");
    }
}

#[tokio::test]
async fn a_general_entry_holds_where_it_fits_and_is_not_replaced() {
    let general = "missing = 'NOT_FOUND'\nmismatch = 'ABORTED'\nok.has = '/success'\n\
        read = { method = 'Call', value = '/value' }\ncas.method = 'Try'\n\
        delete = { method = 'Call', missing = [] }";
    for (f, message, status, expected) in [
        // The general `missing` fits a read, but not a write.
        ("read", None, "5", "ok null; "),
        ("write", None, "5", "info status-NOT_FOUND; "),
        // An empty list turns the general entry off.
        ("delete", None, "5", "info status-NOT_FOUND; "),
        // The general `mismatch` fits only a `cas`.
        ("cas", None, "10", "fail mismatch; "),
        ("read", None, "10", "info status-ABORTED; "),
        // Only the answer of `Try` has the field that the general `ok` asks for.
        ("write", Some(&b""[..]), "0", "ok 1; "),
        ("cas", Some(b""), "0", "info status-OK; "),
    ] {
        let server = Server::grpc(message, status);
        assert_eq!(outcome(&format!("{STORE}{general}"), "kv", f, &server).await, expected);
    }
}

#[tokio::test]
async fn a_status_or_a_general_entry_rejects_a_request_of_the_api() {
    let api = r#"rejected = 'INTERNAL'
        api.item.read = { method = 'Try', json = '{"value": {object}}' }
        api.item.change = { method = 'Call', json = '{"value": {object}}' }"#;
    for (f, message, status, expected) in [
        ("request", None, "6", r#""rejected":"status-ALREADY_EXISTS""#),
        ("request", None, "13", r#""rejected":"status-INTERNAL""#),
        // UNAVAILABLE says nothing about the request itself.
        ("request", None, "14", "info status-UNAVAILABLE"),
        // Only a request can be rejected, and a read cannot.
        ("read", None, "13", "info status-INTERNAL"),
        ("read", Some(&b"\x22\x04busy"[..]), "0", "`/error` of the answer looks like an error"),
    ] {
        let found =
            outcome(&format!("{STORE}{api}"), "api", f, &Server::grpc(message, status)).await;
        assert!(found.contains(expected), "{f} {status}: {found}");
    }
}

#[tokio::test]
async fn a_cas_sends_its_fields_and_the_exact_version() {
    let cas = r#"[client.cas]
        method = 'Call'
        version = { term = '/term', tag = '/tags/1' }
        json = '{"value": {key}, "isFound": false, "role": "LEADER", "term": "{term}", "scores": [{to}], "tags": {"1": {tag}}}'
        mismatch = 'ABORTED'"#;
    let system = load(&format!("{STORE}{READ}\n{cas}"), &[]).unwrap();
    let term = &b"\x30\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01"[..];
    let tags = b"\x42\x05\x08\x01\x12\x01\xff";
    let server = Server::grpc(Some(&[b"\x0a\x011", term, tags].concat()), "0");
    TestClient::new(&system, "kv", &[server.address]).perform("cas", "k0", json!([1, 2])).await;
    let sent = [b"\x0a\x02k0\x10\x00\x28\x01", term, b"\x3a\x08\0\0\0\0\0\0\0\x40", tags].concat();
    assert_eq!(server.take_requests()[1], format!("/test.KV/Call {}", sent.escape_ascii()));
}

#[tokio::test]
async fn a_redirect_goes_to_the_node_in_the_hint() {
    let redirect = "redirect = { has = '/leader', to = '/leader' }";
    let system = load(&format!("{STORE}{READ}\n{redirect}"), &[]).unwrap();
    let servers = [&b"\x22\x02n3"[..], b"", b""].map(|message| Server::grpc(Some(message), "0"));
    let addresses = servers.each_ref().map(|server| server.address);
    TestClient::new(&system, "kv", &addresses).perform("write", "k", json!(7)).await;
    assert_eq!(
        servers.map(|server| server.take_requests().len()),
        [1, 0, 1],
        "n1 names n3, so n2 is not asked"
    );
}

#[tokio::test]
async fn a_probe_reads_the_role_and_the_term() {
    let probe = "probe = { method = 'KV/Status', leader = { at = '/role', equals = 1 }, candidate.lacks = '/term', term = '/term' }";
    let system = load(&format!("{STORE}{READ}\n{probe}"), &[]).unwrap();
    for (message, status, expected) in [
        (&b"\x28\x01\x30\x04"[..], "0", Some((Role::Leader, 4))),
        (b"\x30\x04", "0", Some((Role::Follower, 4))),
        // A node without a term matches `candidate`.
        (b"", "0", Some((Role::Candidate, 0))),
        // An error gives no status.
        (b"", "14", None),
    ] {
        let server = Server::grpc(Some(message), status);
        let status = system.probe(Some(&spec(1)), server.address).status(PATIENCE).await;
        assert_eq!(status.ok().map(|status| (status.role, status.term)), expected);
    }
}

#[tokio::test]
async fn a_probe_reads_the_index_and_the_digest() {
    let probe = "probe = { method = 'KV/Status', leader = { at = '/role', equals = 1 }, applied = '/term', digest = '/value' }";
    let system = load(&format!("{STORE}{READ}\n{probe}"), &[]).unwrap();
    for (message, expected, why) in [
        (&b"\x0a\x02ab\x30\x04"[..], Some((4, Some("ab"))), "a follower at index 4"),
        (b"", Some((0, None)), "a spare has no state"),
        (b"\x28\x01\x30\x04", None, "a leader without a digest shows a mistake in the file"),
    ] {
        let server = Server::grpc(Some(message), "0");
        let mut probe = system.probe(Some(&spec(1)), server.address);
        let applied = probe.status(PATIENCE).await.ok().map(|status| status.applied);
        let state = probe.state(PATIENCE).await.ok().flatten();
        let digest = state.as_ref().map(|state| state.digests["data"].as_str());
        assert_eq!(applied.map(|index| (index, digest)), expected, "{why}");
    }

    let without_index = probe.replace("applied = '/term', ", "");
    assert!(load(&format!("{STORE}{READ}\n{without_index}"), &[]).is_err());
}

/// Writes files into a new folder, and returns it with the keys that load the last file.
fn repository(files: &[(&str, &[u8])]) -> (tempfile::TempDir, String) {
    let folder = tempfile::tempdir().unwrap();
    for (name, text) in files {
        let path = folder.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }
    let proto = folder.path().join(files[files.len() - 1].0);
    (folder, format!("[client]\nprotocol = 'grpc'\nproto = {proto:?}\nbook.method = 'F'"))
}

#[test]
fn imports_are_found_in_the_included_folders_and_remembered() {
    let files = [
        ("vendor/item.proto", "\u{feff}// From Windows.\r\nmessage Item {}\r\n".as_bytes()),
        ("api/kv.proto", b"import 'item.proto'; service S { rpc F(Item) returns (Item); }"),
    ];
    let (folder, keys) = repository(&files);
    let error = load(&keys, &[]).err().unwrap().message;
    assert!(
        error.contains("kv.proto:1:") && error.contains("import 'item.proto' not found; list"),
        "{error}"
    );

    let system =
        load(&format!("{keys}\ninclude = {:?}", folder.path().join("vendor")), &[]).unwrap();
    let paths = files.map(|(name, _)| folder.path().join(name));
    assert_eq!(*system.lifecycle().unwrap().proto_files.lock(), paths);
}

#[test]
fn a_repository_loads_without_the_imports_of_its_options() {
    let item = b"message Item { option (a.b) = 1; optional E e = 1 [(a.c) = 2]; } // caf\xe9
        enum E { option (a.d) = 3; X = 0 [(a.e) = 4]; }";
    let service = b"import 'absent/options.proto'; option (a.f) = { g: 1; };
        import 'example.com/store/api/item.proto'; import 'store/types/list.proto';
        service S { option (a.h) = 5; rpc F(Item) returns (List) { option (a.i).j = 6; } }";
    let list = b"import 'api/item.proto'; message List { repeated Item items = 1; }";
    let files =
        [("api/item.proto", &item[..]), ("types/list.proto", list), ("api/kv.proto", service)];
    let (_folder, keys) = repository(&files);
    assert_eq!(load(&keys, &[]).err().map(|failure| failure.message), None);
}
