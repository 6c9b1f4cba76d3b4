//! The workload `api` on etcd. An object is the keys under one prefix, and one lease.
//!
//! Requests are spelled for `etcdctl`, and sent as the same calls over gRPC. The client derives the ID of the lease
//! from the name of the object, so that any client can send the next request.

use super::super::answer;
use super::super::api::{
    Compare, LeaseRequest, LocalRangeRequest, PutResponse, RangeRequest, Stub, prefix_end,
};
use super::messages::{Entries, Grant, Lease, LeaseQuery, Put, Txn, TxnOperation};
use super::{AttemptResult, SeenRevision};
use crate::offer::{Pool, Row, request, requests};
use serde_json::{Value, json};
use tonic::Status;

const GRANT: &str = "lease=$(etcdctl lease grant 400000000 | cut -d' ' -f2)";
const LEASE_SECONDS: u64 = 400_000_000;
const PUTS: &[&str] = &[
    "put {object}/1 a",
    "put {object}/2 b",
    "put {object}/3 a",
    "put {object}/1 b --lease=$lease",
    "put {object}/2 a --lease=$lease",
    "put {object}/1 c --ignore-lease",
    "put {object}/1 --ignore-value",
    "put {object}/3 --ignore-value --lease=$lease",
];
const DELETES: &[&str] =
    &["del {object}/1", "del {object}/2", "del {object}/1 {object}/3", "del {object}/2 {object}/4"];
const STEPS: &[&str] = &[PUTS[0], PUTS[2], PUTS[4], PUTS[5], PUTS[7], DELETES[0], DELETES[3]];
/// The position of an operator or a target is its number in the protocol.
const OPERATORS: &[&str] = &["=", ">", "<", "!="];
const TARGETS: &[&str] = &["version", "create", "mod", "value"];
const POOLS: [Pool; 8] = [
    ("put", PUTS),
    ("del", DELETES),
    ("target", TARGETS),
    ("key", &["1", "2"]),
    ("operator", OPERATORS),
    ("first", STEPS),
    ("second", STEPS),
    ("else", STEPS),
];
const REQUESTS: [Row; 6] = [
    ("put", 3, "etcdctl {put}"),
    ("del", 1, "etcdctl {del}"),
    (
        "txn",
        2,
        r#"printf '%s\n' '{target}("{object}/{key}") {operator} "0"' '' "{first}" "{second}" '' "{else}" '' | etcdctl txn"#,
    ),
    ("grant", 1, GRANT),
    ("keep-alive", 1, "etcdctl lease keep-alive --once $lease"),
    ("revoke", 1, "etcdctl lease revoke $lease"),
];
/// The errors with which etcd rejects a request for its content.
const REJECTIONS: [&str; 4] = [
    "etcdserver: key not found",
    "etcdserver: duplicate key given in txn request",
    "etcdserver: requested lease not found",
    "etcdserver: lease already exists",
];

pub(super) fn offer() -> Value {
    json!({ "prefix": {
        "create": request(GRANT, &[]),
        "drop": request("etcdctl del --prefix {object}/", &[]),
        "requests": requests(&REQUESTS, &POOLS),
        "show": "etcdctl get --prefix {object}/ --consistency=s -w json; etcdctl lease timetolive --keys $lease",
    }})
}

/// Makes one attempt of a request.
pub(super) async fn send(mut stub: Stub, object: &str, request: &Value) -> AttemptResult<Value> {
    let stub = &mut stub;
    let id = lease_of(object);
    let args = &request["args"];
    let answer: Result<PutResponse, Status> = match request["name"].as_str().unwrap_or_default() {
        "put" => {
            stub.call("/etcdserverpb.KV/Put", step(object, &args["put"]).put.unwrap_or_default())
                .await
        }
        "del" => {
            stub.call(
                "/etcdserverpb.KV/DeleteRange",
                step(object, &args["del"]).delete.unwrap_or_default(),
            )
            .await
        }
        "drop" => stub.call("/etcdserverpb.KV/DeleteRange", range_of(object)).await,
        "txn" => stub.call("/etcdserverpb.KV/Txn", txn(object, args)).await,
        // The revision in an answer about a lease may be stale.
        name => change_lease(stub, name, id).await.map(|()| PutResponse::default()),
    };

    match answer {
        Ok(answer) => {
            let revision = answer::revision(answer.header.as_ref());
            let has_written = request["name"] == "put";
            Ok((Value::Null, SeenRevision::new("request", object, revision, has_written)))
        }
        Err(status) if REJECTIONS.contains(&status.message()) => {
            Ok((workloads::api::rejected(status.message()), None))
        }
        Err(status) => Err(status.into()),
    }
}

async fn change_lease(stub: &mut Stub, name: &str, id: u64) -> Result<(), Status> {
    match name {
        "keep-alive" => stub.lease_keep_alive(LeaseRequest { id }).await.map(drop),
        "revoke" => stub.lease_revoke(LeaseRequest { id }).await.map(drop),
        _ => {
            stub.call("/etcdserverpb.Lease/LeaseGrant", Grant { seconds: LEASE_SECONDS, id }).await
        }
    }
}

/// Reads the member's own copy of the keys. Only the leader describes a lease, and the member forwards that question.
pub(super) async fn read(mut stub: Stub, object: &str) -> AttemptResult<Value> {
    let id = lease_of(object);
    let RangeRequest { key, range_end } = range_of(object);
    let local = LocalRangeRequest { key, range_end, serializable: true, ..Default::default() };
    let Entries { entries } = stub.call("/etcdserverpb.KV/Range", local).await?;
    // With the leader's lease, a member that lags would seem to have the object.
    if entries.is_empty() {
        return Ok((Value::Null, None));
    }
    let mut lease: Lease = stub
        .call("/etcdserverpb.Lease/LeaseTimeToLive", LeaseQuery { id, lists_keys: true })
        .await?;
    lease.keys.sort();
    let leased = entries.iter().filter(|entry| entry.lease == id).map(|entry| &entry.key);
    let state = json!({
        "keys": Value::from_iter(entries.iter().map(|entry| (&entry.key, json!(entry)))),
        "granted_seconds": lease.granted_seconds,
        "must_agree": { "leased_keys": { "range": Vec::from_iter(leased), "lease": lease.keys } },
    });
    Ok((state, None))
}

/// The name of an object has only letters and digits, so it is a number in base 36.
fn lease_of(object: &str) -> u64 {
    u64::from_str_radix(object, 36).unwrap_or_default()
}

fn range_of(object: &str) -> RangeRequest {
    let prefix = format!("{object}/");
    RangeRequest { range_end: prefix_end(&prefix), key: prefix.into() }
}

/// Parses one of the [`PUTS`] or [`DELETES`].
fn step(object: &str, text: &Value) -> TxnOperation {
    let text = text.as_str().unwrap_or_default().replace("{object}", object);
    let mut operands = text.split(' ').skip(1).filter(|word| !word.starts_with("--"));
    let key = operands.next().unwrap_or_default().into();
    let second = operands.next().unwrap_or_default().into();
    if text.starts_with("del") {
        return TxnOperation { put: None, delete: Some(RangeRequest { key, range_end: second }) };
    }
    let put = Put {
        key,
        value: second,
        lease: if text.contains("--lease") { lease_of(object) } else { 0 },
        keeps_value: text.contains("--ignore-value"),
        keeps_lease: text.contains("--ignore-lease"),
    };
    TxnOperation { put: Some(put), delete: None }
}

fn txn(object: &str, args: &Value) -> Txn {
    let number = |pool: &[&str], name: &str| {
        pool.iter().position(|word| args[name] == *word).unwrap_or_default() as i32
    };
    let target = number(TARGETS, "target");
    // etcd compares with 0 if no number is given.
    let compare = Compare {
        result: number(OPERATORS, "operator"),
        target,
        key: format!("{object}/{}", args["key"].as_str().unwrap_or_default()).into(),
        value: (target == Compare::VALUE).then(|| "0".into()),
        ..Compare::default()
    };
    Txn {
        compare: vec![compare],
        success: vec![step(object, &args["first"]), step(object, &args["second"])],
        failure: vec![step(object, &args["else"])],
    }
}
