//! Transactions, ranges, locks and watches on real nodes. `src/kv/tests` covers their details.

#![expect(clippy::unwrap_used, reason = "a test may fail where it stands")]

use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use cluster::bug::{Bug, Bugs, LayerBug};
use cluster::proto::{
    AcquireLock, AppendValue, Condition, ErrorCode, GrantLease, KeyChange, LeaseResult, LockResult,
    Operation, Range, Reason, ReleaseLock, RenewLease, Request, Transaction, TransactionResult,
    WatchRequest, WatchResponse, condition, operation, operation_result, request, response,
};
use tokio::time::{Instant, timeout};
use tonic::Streaming;

use super::nodes::{Answer, Client, Nodes, cas, read, request, write};
use crate::simulated_time::simulate_time;

const TIMEOUT: Duration = Duration::from_secs(20);

fn bytes(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

fn range(start: &str, end: &str) -> Request {
    let (start, end) = (bytes(start), bytes(end));
    request(request::Operation::Range(Range { start, end, ..Range::default() }))
}

/// Creates a transaction that appends a value and reads it, if the key `lock` was created at the
/// revision `token`.
fn guarded_append(token: u64, key: &str, value: &str) -> Request {
    let operation = |operation| Operation { operation: Some(operation) };
    let test = Some(condition::Test::Created(token));
    let append = AppendValue { key: bytes(key), value: bytes(value) };
    let operations = [operation::Operation::Append(append), operation::Operation::Read(bytes(key))];
    request(request::Operation::Transaction(Transaction {
        conditions: vec![Condition { key: bytes("lock"), test }],
        then: operations.map(operation).into(),
        ..Transaction::default()
    }))
}

async fn transaction(client: &mut Client, request: Request) -> TransactionResult {
    match client.execute(request).await {
        Answer::Other(response::Outcome::Transaction(result)) => result,
        other => panic!("{other:?}"),
    }
}

async fn lease(client: &mut Client, operation: request::Operation) -> LeaseResult {
    match client.execute(request(operation)).await {
        Answer::Other(response::Outcome::Lease(result)) => result,
        other => panic!("{other:?}"),
    }
}

async fn lock(client: &mut Client, operation: request::Operation) -> LockResult {
    match client.execute(request(operation)).await {
        Answer::Other(response::Outcome::Lock(result)) => result,
        other => panic!("{other:?}"),
    }
}

fn acquire(lease: u64) -> request::Operation {
    let name = bytes("lock");
    let value = bytes("me");
    request::Operation::AcquireLock(AcquireLock { name, lease, value })
}

/// Watches all keys from `start` upwards.
async fn watch(client: &mut Client, start: &str, from: u64) -> Streaming<WatchResponse> {
    let (start, end) = (bytes(start), Some(Bytes::new()));
    let request = WatchRequest { start, end, from, progress_ms: 50 };
    timeout(TIMEOUT, client.kv.watch(request)).await.unwrap().unwrap().into_inner()
}

async fn next(watch: &mut Streaming<WatchResponse>) -> WatchResponse {
    timeout(TIMEOUT, watch.message()).await.unwrap().unwrap().unwrap()
}

/// Returns at least `count` further changes, and the revision up to which they are complete.
async fn changes(watch: &mut Streaming<WatchResponse>, count: usize) -> (Vec<KeyChange>, u64) {
    let mut all = Vec::new();
    loop {
        let response = next(watch).await;
        assert_eq!(response.error, None);
        all.extend(response.changes);
        if all.len() >= count {
            return (all, response.revision);
        }
    }
}

fn values(changes: &[KeyChange]) -> Vec<&str> {
    changes.iter().map(|change| str::from_utf8(change.value.as_ref().unwrap()).unwrap()).collect()
}

#[tokio::test(start_paused = true)]
async fn a_lock_guards_writes_until_its_lease_ends() {
    simulate_time!();
    let nodes = Nodes::start(3, Bugs::NONE);
    let leader = nodes.leader().await;
    let follower = nodes.ids().find(|id| *id != leader).unwrap();
    let mut client = nodes.client(follower).await;
    client.forward = true;

    let grant = request::Operation::GrantLease(GrantLease { ttl_ms: 600 });
    let LeaseResult { lease: first, ttl_ms: 600 } = lease(&mut client, grant.clone()).await else {
        panic!("another time to live");
    };
    let held = lock(&mut client, acquire(first)).await;
    assert!(held.done && held.token > first);
    assert_eq!(lock(&mut client, acquire(first)).await, LockResult { done: false, ..held });

    // A retried transaction is not executed again, not even by another leader.
    let session = client.open_session().await.unwrap();
    let add = Request { session, sequence: 1, ..guarded_append(held.token, "data", "+") };
    let result = transaction(&mut client, add.clone()).await;
    assert!(result.succeeded && result.revision > held.token);

    nodes.transfer(leader, 0).await;
    nodes.leader().await;
    let renewed = Instant::now();
    lease(&mut client, request::Operation::RenewLease(RenewLease { lease: first })).await;
    assert_eq!(transaction(&mut client, add).await, result);
    let Some(operation_result::Result::Read(data)) = &result.results[1].result else {
        panic!("{result:?}");
    };
    assert_eq!((data.value.as_deref(), data.revision), (Some(&b"+"[..]), result.revision));

    let second = lease(&mut client, grant).await.lease;
    let next = loop {
        let next = lock(&mut client, acquire(second)).await;
        if next.done {
            break next;
        }
        let renew = request::Operation::RenewLease(RenewLease { lease: second });
        lease(&mut client, renew).await;
        tokio::time::sleep(Duration::from_millis(20)).await;
    };
    assert!(renewed.elapsed() >= Duration::from_millis(600) && next.token > held.token);

    assert!(
        !transaction(&mut client, guarded_append(held.token, "data", "late")).await.succeeded,
        "the old token guards nothing"
    );
    assert_eq!(client.execute(read("data")).await, Answer::value("+"));

    let release = ReleaseLock { name: bytes("lock"), token: held.token };
    let release = lock(&mut client, request::Operation::ReleaseLock(release)).await;
    assert_eq!(release, LockResult { done: false, ..next });

    let renew = request(request::Operation::RenewLease(RenewLease { lease: first }));
    let gone = Answer::Error(ErrorCode::DefinitelyNotApplied, Reason::LeaseNotFound, 0);
    assert_eq!(client.execute(renew).await, gone);
}

/// The nodes take a snapshot every 20 entries, so most changes are no longer in their logs.
#[tokio::test(start_paused = true)]
async fn a_watch_is_resumed_on_another_node_after_a_restart() {
    simulate_time!();
    let mut nodes = Nodes::start_with(3, Bugs::NONE, |config| config.snapshot_entries = 20);
    let leader = nodes.leader().await;
    let mut client = nodes.client(leader).await;
    client.forward = true;

    let followers: Vec<u64> = nodes.ids().filter(|id| *id != leader).collect();
    let mut other = nodes.client(followers[0]).await;
    let mut watching = watch(&mut other, "b", 0).await;
    assert_eq!(
        next(&mut watching).await.changes,
        [],
        "a watch from now on first reports only the revision"
    );

    let texts: Vec<String> = (0..100).map(|number| number.to_string()).collect();
    for text in &texts[..50] {
        assert_eq!(client.execute(write("b", text)).await, Answer::Done);
        assert_eq!(client.execute(write("a", text)).await, Answer::Done);
    }
    let (first, revision) = changes(&mut watching, 30).await;

    drop(watching);
    for text in &texts[50..] {
        assert_eq!(client.execute(write("c", text)).await, Answer::Done);
    }

    nodes.restart_all();
    nodes.leader().await;
    let mut other = nodes.client(followers[1]).await;
    let mut watching = watch(&mut other, "b", revision + 1).await;
    let (second, _) = changes(&mut watching, 100 - first.len()).await;

    let all = [first, second].concat();
    assert_eq!(values(&all), texts);
    assert!(all.is_sorted_by(|previous, next| previous.revision < next.revision));

    let mut client = nodes.client(nodes.leader().await).await;
    let Answer::Other(response::Outcome::Range(both)) = client.execute(range("a", "c")).await
    else {
        panic!("not a range");
    };
    let keys: Vec<&Bytes> = both.entries.iter().map(|entry| &entry.key).collect();
    assert!(keys == ["a", "b"] && both.applied >= all[99].revision, "{both:?}");
}

#[tokio::test(start_paused = true)]
async fn a_watch_that_would_have_a_gap_ends_with_the_oldest_revision() {
    simulate_time!();
    let nodes = Nodes::start(1, Bugs::NONE);
    let mut client = nodes.client(nodes.leader().await).await;
    let large = "x".repeat(cluster::node::VALUE_MAX);
    for _ in 0..10 {
        assert_eq!(client.execute(write("k", &large)).await, Answer::Done);
    }
    let response = next(&mut watch(&mut client, "", 1).await).await;
    assert_eq!(response.error.unwrap().reason(), Reason::RevisionTooOld);
    let mut watching = watch(&mut client, "", response.oldest).await;
    assert_eq!(next(&mut watching).await.changes[0].revision, response.oldest);
}

/// These files were written by version 0.1.0: a log in format 2, and a snapshot in
/// format 1 that covers the first five operations of session 2.
#[tokio::test(start_paused = true)]
async fn the_data_of_an_earlier_version_is_kept_and_goes_on() {
    simulate_time!();
    const SESSION: u64 = 2;
    let mut nodes = Nodes::start(1, Bugs::NONE);
    nodes.stop(1);
    nodes.replace_data(1, &Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata/data-of-0.1.0"));
    nodes.start_again(1);

    let mut client = nodes.client(nodes.leader().await).await;
    for (key, value) in [("a", Some("2")), ("b", Some("2")), ("c", Some("1")), ("gone", None)] {
        assert_eq!(client.execute(read(key)).await, Answer::Value(value.map(bytes)));
    }

    let retried = Request { session: SESSION, sequence: 3, ..cas("a", Some("1"), "3") };
    assert_eq!(client.execute(retried).await, Answer::Mismatch);
    let response = next(&mut watch(&mut client, "", 1).await).await;
    assert_eq!(response.error.unwrap().reason(), Reason::RevisionTooOld);

    let grant = request::Operation::GrantLease(GrantLease { ttl_ms: 60_000 });
    let first = lease(&mut client, grant).await.lease;
    let held = lock(&mut client, acquire(first)).await;
    let add = Request { session: SESSION, sequence: 9, ..guarded_append(held.token, "a", "+") };
    let result = transaction(&mut client, add.clone()).await;
    assert!(result.succeeded);

    nodes.restart_all();
    let mut client = nodes.client(nodes.leader().await).await;
    assert_eq!(transaction(&mut client, add).await, result);
    assert_eq!(client.execute(read("a")).await, Answer::value("2+"));
    let (changes, _) = changes(&mut watch(&mut client, "", response.oldest).await, 2).await;
    assert_eq!(values(&changes), ["me", "2+"]);
}

#[tokio::test(start_paused = true)]
async fn with_the_bug_watch_repeats_change_a_resumed_watch_reports_a_change_again() {
    simulate_time!();
    for bugs in [Bugs::NONE, Bug::WatchRepeatsChange.into()] {
        let nodes = Nodes::start(1, bugs);
        let mut client = nodes.client(nodes.leader().await).await;
        client.execute(write("k", "1")).await;
        let (_, revision) = changes(&mut watch(&mut client, "", 1).await, 1).await;
        client.execute(write("k", "2")).await;
        let (second, _) = changes(&mut watch(&mut client, "", revision + 1).await, 1).await;
        assert_eq!(
            values(&second).len(),
            if bugs.is_empty() { 1 } else { 2 },
            "only the bug repeats the first change"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn with_the_bug_range_from_any_node_a_follower_answers() {
    simulate_time!();
    for bugs in [Bugs::NONE, Bug::RangeFromAnyNode.into()] {
        let nodes = Nodes::start(3, bugs);
        let leader = nodes.leader().await;
        let follower = nodes.ids().find(|id| *id != leader).unwrap();
        let answer = nodes.client(follower).await.execute(range("", "")).await;
        assert_eq!(matches!(answer, Answer::Error(..)), bugs.is_empty(), "{answer:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn with_the_bug_skip_unchanged_write_a_repeated_write_is_not_logged() {
    simulate_time!();
    for bugs in [Bugs::NONE, Bugs::NONE.with_layer(LayerBug::SkipUnchangedWrite)] {
        let nodes = Nodes::start(1, bugs);
        let mut client = nodes.client(nodes.leader().await).await;
        assert_eq!(client.execute(write("k", "1")).await, Answer::Done);
        let before = nodes.status(1).await.unwrap().last;
        for value in ["1", "2"] {
            assert_eq!(client.execute(write("k", value)).await, Answer::Done);
        }
        let logged = nodes.status(1).await.unwrap().last - before;
        assert_eq!(
            logged,
            if bugs.is_empty() { 2 } else { 1 },
            "only the bug skips the write of the same value"
        );
    }
}
