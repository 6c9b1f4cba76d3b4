//! Tests the final phases and `--fail-fast` with scripted clients. `runs` tests whole runs in a `simulation`.

mod api;
mod corruption;
mod coverage;
mod crashes;
mod damage;
mod explanations;
mod machine;
mod overload;
mod read_backs;
mod recovery;
mod replicas;
mod roll_calls;
mod runs;
mod schedules;

use super::load::{final_reads, settle};
use super::monitors::fail_fast;
use super::phases::stop::{EARLY_AUDIT_LIMIT, unless_interrupted};
use crate::worker::{Clients, WorkerContext, suspects, with_reuse};
use history::{Header, NodeId};
use recording::recorder::Recorder;
use serde_json::{Value, json};
use std::assert_matches;
use std::sync::Arc;
use std::time::Duration;
use workloads::{
    BoxFuture, ClientError, Completion, ErrorClass, Invocation, KvAnswer, KvClient, KvOperation,
};

const LIMIT: Duration = Duration::from_secs(30);

thread_local! {
    static FIRST_CALL: tokio::time::Instant = tokio::time::Instant::now();
}

/// A scripted client: n1 answers, n2 refuses, n3 never responds, n4 redirects, and n5 serves reads after 15 s.
/// n6 redirects with an unknown outcome.
struct Scripted(Option<NodeId>);

impl KvClient for Scripted {
    fn call<'a>(
        &'a mut self,
        operation: &'a KvOperation,
        _deadline: Duration,
    ) -> BoxFuture<'a, Result<KvAnswer, ClientError>> {
        let node = self.0;
        Box::pin(async move {
            tokio::time::sleep(Duration::from_millis(1)).await;
            match (node, operation) {
                // n1 serves.
                (Some(NodeId(1)), KvOperation::Read { .. }) => Ok(KvAnswer::Value(None)),
                (Some(NodeId(1)), _) => Ok(KvAnswer::Done),
                // n2 knows no leader.
                (Some(NodeId(2)), _) => Err(ClientError {
                    class: ErrorClass::Definite,
                    code: "no-leader",
                    message: String::new(),
                }),
                // n4 redirects to the leader.
                (Some(NodeId(4)), _) => Err(ClientError::definite("not-leader", "")),
                // n6 redirects, and leaves the outcome unknown.
                (Some(NodeId(6)), _) => Err(ClientError {
                    class: ErrorClass::Indefinite,
                    code: records::recovery::UNKNOWN_REDIRECT,
                    message: String::new(),
                }),
                // n5 begins to serve after half of the limit.
                (Some(NodeId(5)), _) if FIRST_CALL.with(|first| first.elapsed() > LIMIT / 2) => {
                    Ok(KvAnswer::Value(None))
                }
                // n3 never answers.
                _ => std::future::pending().await,
            }
        })
    }

    fn node(&self) -> Option<NodeId> {
        self.0
    }
}

struct ScriptedClients;

impl Clients for ScriptedClients {
    fn client(&self, node: Option<NodeId>, _reader: bool) -> Box<dyn KvClient> {
        Box::new(Scripted(node))
    }
}

fn context() -> WorkerContext {
    let file = tempfile::tempfile().unwrap();
    WorkerContext {
        workload: workloads::by_name("kv").unwrap(),
        recorder: Arc::new(Recorder::start(file, &Header::new("kv")).unwrap().keep_events()),
        clients: Arc::new(ScriptedClients),
        deadline: Duration::from_secs(2),
    }
}

fn nodes() -> Vec<NodeId> {
    (1..=3).map(NodeId).collect()
}

#[tokio::test(start_paused = true)]
async fn nodes_that_do_not_serve_are_asked_until_the_limit_and_named() {
    let context = context();
    let start = tokio::time::Instant::now();
    let workload = workloads::by_name("kv").unwrap();
    let settled = settle::settle(&context, workload, &nodes(), LIMIT, 0).await.unwrap();

    assert_eq!(settled.late, [NodeId(2), NodeId(3)], "n2 refuses, and n3 never answers");
    assert!(settled.first_ok.unwrap() < Duration::from_millis(10), "n1 serves at once");
    // The 4 s are slack for the attempt that is open at the limit.
    assert!(start.elapsed() >= LIMIT && start.elapsed() < LIMIT + Duration::from_secs(4));

    let events = context.recorder.events_from(0);
    let keys = events.iter().filter_map(|event| event.key.as_deref());
    assert!(keys.clone().all(|key| key.starts_with("recovery-n")), "{events:?}");
    assert_eq!(events.iter().filter(|e| e.node == Some(NodeId(1))).count(), 4, "a write, a read");
}

#[tokio::test(start_paused = true)]
async fn final_reads_ask_every_node_and_count_what_got_no_answer() {
    let context = context();
    let start = tokio::time::Instant::now();
    let read =
        |key: usize| Invocation { f: "read", key: Some(format!("k{key}")), value: Value::Null };
    let keys = (0..20).map(read).collect();
    let read = final_reads::final_reads(&context, &nodes(), keys, LIMIT, None).await.unwrap();
    assert_eq!(
        read,
        final_reads::ReadCounts { ok: 20, asked: 60 },
        "each of 20 keys is asked of three nodes, and only n1 answers"
    );
    // The 4 s are slack for the read that is open at the limit.
    assert!(start.elapsed() < LIMIT + Duration::from_secs(4));

    let asked = context.recorder.events_from(0);
    let refused = asked.iter().filter(|e| e.error.as_deref() == Some("no-leader")).count();
    assert_eq!(refused, 60, "three attempts each");
}

#[tokio::test(start_paused = true)]
async fn one_key_that_no_node_serves_is_read_for_the_whole_patience() {
    // n2 and n3 serve nothing, so the patience is used up. n1 serves both keys, so nothing waits.
    for (nodes, rounds) in [([NodeId(2), NodeId(3)], 1), ([NodeId(1), NodeId(2)], 0)] {
        let context = context();
        let start = tokio::time::Instant::now();
        let keys = ["a", "b"].map(|key| Invocation::on_key("read", key, Value::Null)).into();
        final_reads::final_reads(&context, &nodes, keys, LIMIT, Some(LIMIT * 2)).await.unwrap();
        // `rounds` is how often the patience, which is twice `LIMIT`, has passed in full.
        assert_eq!(start.elapsed().as_secs() / (LIMIT * 2).as_secs(), rounds, "{nodes:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn several_keys_that_are_served_late_are_all_read() {
    let keys = ["a", "b", "c"].map(|key| Invocation::on_key("read", key, Value::Null)).into();
    let read = final_reads::final_reads(&context(), &[NodeId(5)], keys, LIMIT, Some(LIMIT)).await;
    assert_eq!(read.unwrap().ok, 3, "n5 begins to serve within the patience");
}

#[tokio::test(start_paused = true)]
async fn a_key_whose_last_writes_failed_is_tried_again() {
    let context = context();
    let recorder = &context.recorder;
    // `+` is a write that succeeded, and `-` one that failed. Only `stuck` ends with three failures.
    for (key, outcomes) in [("healed", "---+"), ("unlucky", "+--"), ("stuck", "+---")] {
        for outcome in outcomes.chars() {
            let write = Invocation::on_key("write", key, json!(1));
            let open = recorder.invoke(recorder.new_process(), &write, None).unwrap();
            let completion = match outcome {
                '+' => Completion::Ok(json!(1)),
                _ => Completion::Fail { error: "locked".to_owned() },
            };
            recorder.complete(open, &completion, None).unwrap();
        }
    }

    let before = recorder.events_from(0).len();
    let start = tokio::time::Instant::now();
    suspects::try_keys(&context, LIMIT, LIMIT).await.unwrap();
    assert!(start.elapsed().is_zero(), "no key has failed for that long");

    suspects::try_keys(&context, Duration::ZERO, LIMIT).await.unwrap();
    assert!(start.elapsed() >= LIMIT);
    assert!(recorder.events_from(before).iter().all(|event| event.key.as_deref() == Some("stuck")));
}

#[tokio::test(start_paused = true)]
async fn a_redirect_counts_only_if_the_system_allows_it_and_another_node_serves() {
    // A redirect that counts stands for an answer. `late` are the nodes that never settle. `asked`
    // is how many nodes owe a final read of the one key: all but those whose redirect counts.
    for (may_redirect, nodes, late, asked) in [
        // n1 serves, so the redirect of n4 counts. n2 only refuses.
        (true, &[1, 2, 4][..], &[2][..], 2),
        // No other node serves.
        (true, &[4], &[4], 1),
        // The system does not allow redirects.
        (false, &[1, 4], &[4], 2),
        // n6 redirects with an unknown outcome, and the same rules apply.
        (true, &[1, 6], &[], 1),
        (true, &[6], &[6], 1),
    ] {
        let clients = with_reuse(Arc::new(ScriptedClients), may_redirect);
        let context = WorkerContext { clients, ..context() };
        let ids = |numbers: &[u16]| numbers.iter().copied().map(NodeId).collect::<Vec<_>>();
        let settled =
            settle::settle(&context, context.workload, &ids(nodes), LIMIT, 0).await.unwrap();
        assert_eq!(settled.late, ids(late));
        let keys = vec![Invocation { f: "read", key: Some("k".to_owned()), value: Value::Null }];
        let read =
            final_reads::final_reads(&context, &ids(nodes), keys, LIMIT, None).await.unwrap();
        assert_eq!(read.asked, asked, "{nodes:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn fail_fast_returns_at_the_first_violation_and_not_before() {
    let context = context();
    let workload = workloads::by_name("kv").unwrap();
    let recorder = Arc::clone(&context.recorder);
    let record = |f: &'static str, argument: Value, answer: Value| {
        let invocation = Invocation { f, key: Some("k1".to_owned()), value: argument };
        let call = recorder.invoke(recorder.new_process(), &invocation, None).unwrap();
        recorder.complete(call, &Completion::Ok(answer), None).unwrap();
    };

    record("write", json!(1), json!(1));
    record("read", Value::Null, json!(1));
    let watch = fail_fast::watch(Arc::clone(&context.recorder), workload, Header::new("kv"));
    tokio::pin!(watch);
    let look = Duration::from_millis(1500);
    assert!(tokio::time::timeout(look, &mut watch).await.is_err(), "nothing is wrong yet");

    record("read", Value::Null, json!(7));
    let seen = tokio::time::timeout(look, &mut watch).await.expect("nobody wrote 7");
    assert_matches!(seen, fail_fast::WatchResult::Violation);
}

#[tokio::test(start_paused = true)]
async fn fail_fast_says_when_it_can_see_nothing() {
    let context = context();
    let workload = workloads::by_name("kv").unwrap();
    // The workload `kv` has no function `push`, so its history cannot be judged.
    let strange = Invocation { f: "push", key: Some("k1".to_owned()), value: json!(1) };
    let _open = context.recorder.invoke(context.recorder.new_process(), &strange, None).unwrap();
    let watch = fail_fast::watch(Arc::clone(&context.recorder), workload, Header::new("kv"));
    let seen = tokio::time::timeout(Duration::from_secs(5), watch).await.expect("it ends");
    let fail_fast::WatchResult::Unavailable(why) = seen else { panic!("{seen:?}") };
    assert!(why.contains("unknown function `push`"), "{why}");
}

#[tokio::test(start_paused = true)]
async fn after_a_signal_nobody_waits_long_for_the_last_look() {
    let audit = |takes: Duration| async move {
        tokio::time::sleep(takes).await;
        "seen"
    };
    let signal = |comes: Duration| tokio::time::sleep(comes);
    let second = Duration::from_secs(1);

    // Without a signal, a slow audit is awaited. After a signal, only a quick one is.
    assert_eq!(unless_interrupted(audit(LIMIT), std::future::pending()).await, Some("seen"));
    assert_eq!(
        unless_interrupted(audit(EARLY_AUDIT_LIMIT / 2), signal(Duration::ZERO)).await,
        Some("seen")
    );

    let start = tokio::time::Instant::now();
    assert_eq!(unless_interrupted(audit(LIMIT), signal(second)).await, None);
    assert!(start.elapsed() < second + 2 * EARLY_AUDIT_LIMIT);
}
