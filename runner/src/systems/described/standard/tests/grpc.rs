//! Tests the gRPC client with the messages of `store.proto`.

use super::servers::Server;
use super::{PATIENCE, TestClient, load};
use crate::systems::Role;
use crate::systems::described::values::tests::spec;
use serde_json::{Value, json};

pub(super) const STORE: &str = concat!(
    "[client]\nprotocol = 'grpc'\nproto = '",
    env!("CARGO_MANIFEST_DIR"),
    r#"/src/systems/described/standard/tests/store.proto'
    write = { method = 'Call', json = '{"value": {value}}', refused = ['UNAVAILABLE', 'UNKNOWN', 'INTERNAL', 'CANCELLED'] }
    "#
);
pub(super) const READ: &str = "read = { method = '/test.KV/Call', value = '/value' }";

#[tokio::test]
async fn an_answer_means_only_what_the_file_says() {
    let read = "[client.read]\nmethod = 'KV/Call'\nok.has = '/result'\nvalue = '/result/value'\n\
        missing = ['NOT_FOUND', { at = '/result/isFound', equals = false }]\n\
        refused = [{ status = 'ABORTED', contains = 'no leader' }, { status = 'OK', contains = 'term' }]";
    let system = load(&format!("{STORE}{read}"), &[]).unwrap();
    for (message, status, expected) in [
        (Some(&b"\x1a\x05\x0a\x017\x10\x01"[..]), "0", "ok 7"),
        (Some(b"\x1a\x00"), "0", "ok null"),
        (Some(b""), "0", "info status-OK"),
        (Some(b"\x22\x08old term"), "0", "fail status-OK"),
        (Some(b"\x1a\x00"), "14", "info status-UNAVAILABLE"),
        (Some(b"\x1a\x00"), "", "info connection"),
        (Some(b"\x1a\x05"), "0", "info connection"),
        (None, "0", "info connection"),
        (None, "5", "ok null"),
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
    assert_eq!(servers.map(|server| server.take_requests().len()), [1, 0, 1]);
}

#[tokio::test]
async fn a_probe_reads_the_role_and_the_term() {
    let probe = "probe = { method = 'KV/Status', leader = { at = '/role', equals = 1 }, candidate.lacks = '/term', term = '/term' }";
    let system = load(&format!("{STORE}{READ}\n{probe}"), &[]).unwrap();
    for (message, status, expected) in [
        (&b"\x28\x01\x30\x04"[..], "0", Some((Role::Leader, 4))),
        (b"\x30\x04", "0", Some((Role::Follower, 4))),
        (b"", "0", Some((Role::Candidate, 0))),
        (b"", "14", None),
    ] {
        let server = Server::grpc(Some(message), status);
        let status = system.probe(Some(&spec(1)), server.address).status(PATIENCE).await;
        assert_eq!(status.ok().map(|status| (status.role, status.term)), expected);
    }
}

#[test]
fn imports_are_found_in_the_included_folders_and_remembered() {
    let folder = tempfile::tempdir().unwrap();
    let files = ["item.proto", "api/kv.proto"].map(|name| folder.path().join(name));
    std::fs::create_dir(folder.path().join("api")).unwrap();
    std::fs::write(&files[0], "\u{feff}// From Windows.\r\nmessage Item {}\r\n").unwrap();
    std::fs::write(&files[1], "import 'item.proto'; service S { rpc F(Item) returns (Item); }")
        .unwrap();
    let keys = format!("[client]\nprotocol = 'grpc'\nproto = {:?}\nbook.method = 'F'", files[1]);
    let error = load(&keys, &[]).err().unwrap().message;
    assert!(error.contains("kv.proto:1:1: import 'item.proto' not found; list"), "{error}");
    let system = load(&format!("{keys}\ninclude = {:?}", folder.path()), &[]).unwrap();
    assert_eq!(*system.lifecycle().unwrap().proto_files.lock(), files);
}
