//! Tests a worker with scripted clients.

use super::*;
use crate::recorder::Recorder;
use crate::seed::Seed;
use history::{Event, Kind};
use history::{NodeId, Process};
use serde_json::json;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use workloads::{BoxFuture, ClientError, ErrorClass, KvAnswer, KvOperation, Settings};
use workloads::{Invocation, KvClient};

/// A client that hangs on every third operation, and answers the others immediately.
struct Flaky {
    node: Option<NodeId>,
    asked: u64,
    /// Counts the clients that no longer retry.
    single_attempts: Arc<AtomicU64>,
}

impl KvClient for Flaky {
    fn call<'a>(
        &'a mut self,
        operation: &'a KvOperation,
        _deadline: Duration,
    ) -> BoxFuture<'a, Result<KvAnswer, ClientError>> {
        self.asked += 1;
        let silent = self.asked.is_multiple_of(3);
        Box::pin(async move {
            if silent {
                std::future::pending::<()>().await;
            }
            tokio::task::yield_now().await;
            match operation {
                KvOperation::Read { .. } => Ok(KvAnswer::Value(None)),
                KvOperation::Cas { .. } => Ok(KvAnswer::Mismatch),
                KvOperation::Delete { .. } => Err(ClientError {
                    class: ErrorClass::Definite,
                    code: "overloaded",
                    message: String::new(),
                }),
                KvOperation::Write { .. } => Ok(KvAnswer::Done),
            }
        })
    }

    fn stop_retrying(&mut self) {
        self.single_attempts.fetch_add(1, Ordering::Relaxed);
    }

    fn node(&self) -> Option<NodeId> {
        self.node
    }
}

#[derive(Default)]
struct FlakyClients {
    created: AtomicU64,
    single_attempts: Arc<AtomicU64>,
}

impl Clients for FlakyClients {
    fn client(&self, node: Option<NodeId>, _reader: bool) -> Box<dyn KvClient> {
        self.created.fetch_add(1, Ordering::Relaxed);
        Box::new(Flaky { node, asked: 0, single_attempts: Arc::clone(&self.single_attempts) })
    }
}

fn context(clients: &Arc<FlakyClients>) -> WorkerContext {
    let header = serde_json::from_value(json!({"history": 1, "workload": "kv"})).unwrap();
    let recorder = Recorder::start(tempfile::tempfile().unwrap(), &header).unwrap().keep_events();
    WorkerContext {
        workload: workloads::by_name("kv").unwrap(),
        recorder: Arc::new(recorder),
        clients: Arc::clone(clients) as Arc<dyn Clients>,
        deadline: Duration::from_secs(2),
    }
}

#[tokio::test(start_paused = true)]
async fn an_unknown_outcome_retires_the_process_and_its_client() {
    let clients = Arc::new(FlakyClients::default());
    let context = context(&clients);
    let settings = Settings { seed: 7, keys: 3, retire_operations: 300, retire_unknown: 10 };
    let workload = workloads::by_name("kv").unwrap();
    let worker = Worker {
        number: 0,
        role: ClientRole::Pinned(NodeId(3)),
        single_attempts: true,
        pace: Arc::new(Pace::new(100.0, Seed(7).stream("pace"))),
        generator: Arc::new(Mutex::new(workload.generator(&settings).unwrap())),
        context: context.clone(),
    };
    let (stop, end) = watch::channel(false);
    let task = tokio::spawn(worker.run(end));
    tokio::time::sleep(Duration::from_secs(60)).await;
    stop.send(true).unwrap();
    tokio::time::timeout(Duration::from_secs(3), task).await.unwrap().unwrap().unwrap();

    let events = context.recorder.events_from(0);
    let retired: Vec<&Event> = events.iter().filter(|e| e.kind == Kind::Info).collect();
    assert!(retired.len() > 10, "{}", retired.len());
    let created = clients.created.load(Ordering::Relaxed);
    assert_eq!(created, 1 + retired.len() as u64);
    assert_eq!(clients.single_attempts.load(Ordering::Relaxed), created, "the new ones too");
    let processes: BTreeSet<Process> = retired.iter().map(|e| e.process).collect();
    assert_eq!(processes.len(), retired.len(), "a process is retired once");
    for pair in events.windows(2) {
        let sequential = (pair[0].kind == Kind::Invoke) != (pair[1].kind == Kind::Invoke);
        assert!(sequential, "one operation outstanding: {pair:?}");
    }
    assert!(events.iter().all(|e| e.node == Some(NodeId(3))));
}

#[tokio::test(start_paused = true)]
async fn a_session_says_how_each_operation_ended() {
    let clients = Arc::new(FlakyClients::default());
    let context = context(&clients);
    let mut session = Session::open(context.clone(), None);
    let read = Invocation { f: "read", key: Some("k1".to_owned()), value: json!(null) };
    assert_eq!(session.perform(&read).await.unwrap(), Completion::Ok(json!(null)));
    let delete = Invocation { f: "delete", ..read.clone() };
    let refused = Completion::Fail { error: "overloaded".to_owned() };
    assert_eq!(session.perform(&delete).await.unwrap(), refused);
    let silent = Completion::Info { error: "timeout".to_owned() };
    assert_eq!(session.perform(&read).await.unwrap(), silent);
    assert_eq!(session.perform(&read).await.unwrap(), Completion::Ok(json!(null)));
}

#[tokio::test(start_paused = true)]
async fn a_refusal_through_a_fixed_node_proves_nothing_while_messages_are_duplicated() {
    let context = context(&Arc::default());
    let is_definite = async |f, value, node| {
        let invocation = Invocation { f, key: Some("k1".to_owned()), value };
        let completion = Session::open(context.clone(), node).perform(&invocation).await.unwrap();
        matches!(completion, Completion::Fail { .. })
    };
    let pinned = Some(NodeId(1));
    context.recorder.nemesis("kill", json!({"phase": "start"})).unwrap();
    assert!(is_definite("delete", json!(null), pinned).await);
    context.recorder.nemesis("message", json!({"phase": "start"})).unwrap();
    assert!(!is_definite("delete", json!(null), pinned).await);
    assert!(is_definite("delete", json!(null), None).await, "its requests are not forwarded");
    assert!(is_definite("cas", json!([1, 2]), pinned).await, "a mismatch was executed");
    let message = |phase| context.recorder.nemesis("message", json!({ "phase": phase })).unwrap();
    message("start");
    assert!(!is_definite("delete", json!(null), pinned).await, "two faults overlap");
    message("end");
    message("end");
    assert!(is_definite("delete", json!(null), pinned).await);
    let delete_late = is_definite("delete", json!(null), pinned);
    let whole_fault = async { (message("start"), message("end")) };
    assert!(!tokio::join!(biased; delete_late, whole_fault).0, "a fault began and ended meanwhile");
}
