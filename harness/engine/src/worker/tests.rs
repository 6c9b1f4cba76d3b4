//! Tests a worker with scripted clients.

use super::*;
use history::{Event, Header, Kind, NodeId, Process};
use plans::ClientCounts;
use recording::recorder::{Recorder, RunClock};
use records::recovery::{Input, RecoveryClaim};
use records::values::seed::Seed;
use serde_json::json;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use workloads::{BoxFuture, ClientError, ErrorClass, KvAnswer, KvClient, KvOperation, Settings};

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

fn worker(number: usize, context: &WorkerContext) -> Worker {
    let settings = Settings { seed: 7, keys: 3, retire_operations: 300, retire_unknown: 10 };
    Worker {
        number,
        role: ClientRole::Follow,
        single_attempts: false,
        pace: Arc::new(ClientPace::new(100.0, Seed(7).stream("pace"))),
        generator: Arc::new(Mutex::new(context.workload.generator(&settings).unwrap())),
        context: context.clone(),
    }
}

#[tokio::test(start_paused = true)]
async fn an_unknown_outcome_retires_the_process_and_its_client() {
    let clients = Arc::new(FlakyClients::default());
    let context = context(&clients);
    let role = ClientRole::Pinned(NodeId(3));
    let worker = Worker { role, single_attempts: true, ..worker(0, &context) };

    let (stop, end) = watch::channel(false);
    let task = tokio::spawn(worker.run(end));
    tokio::time::sleep(Duration::from_secs(60)).await;
    stop.send(true).unwrap();
    tokio::time::timeout(Duration::from_secs(3), task).await.unwrap().unwrap().unwrap();

    let events = context.recorder.events_from(0);
    let retired: Vec<&Event> = events.iter().filter(|e| e.kind == Kind::Info).collect();
    // Every third call of a client hangs for the deadline of 2 s, so 60 s have room for well over 10.
    assert!(retired.len() > 10, "{}", retired.len());
    let created = clients.created.load(Ordering::Relaxed);
    assert_eq!(
        created,
        1 + retired.len() as u64,
        "the first client, and one more after each unknown outcome"
    );
    assert_eq!(clients.single_attempts.load(Ordering::Relaxed), created, "the new ones too");

    let processes: BTreeSet<Process> = retired.iter().map(|e| e.process).collect();
    assert_eq!(processes.len(), retired.len(), "a process is retired once");
    for pair in events.windows(2) {
        let invocations = pair.iter().filter(|event| event.kind == Kind::Invoke).count();
        let sequential = invocations == 1;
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

    // `Flaky` refuses every delete.
    let delete = Invocation { f: "delete", ..read.clone() };
    let refused = Completion::Fail { error: "overloaded".to_owned() };
    assert_eq!(session.perform(&delete).await.unwrap(), refused);

    // The third call hangs. The session then takes a new client, which answers.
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

    // `Flaky` refuses every delete. A kill duplicates no messages, so the refusal stands.
    context.recorder.nemesis("kill", json!({"phase": "start"})).unwrap();
    assert!(is_definite("delete", json!(null), pinned).await);

    // A `message` fault may duplicate a forwarded delete, and the other copy may take effect.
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

/// Clients of three nodes whose processes must stay with one node. n1 refuses everything, n2 reports a conflict for
/// every write, and n3 sends its writes to n2.
struct Replicas;

struct ReplicaClient(Option<NodeId>);

impl Clients for Replicas {
    fn client(&self, node: Option<NodeId>, _reader: bool) -> Box<dyn KvClient> {
        Box::new(ReplicaClient(node))
    }

    fn session_nodes(&self) -> &[NodeId] {
        &[NodeId(1), NodeId(2), NodeId(3)]
    }
}

impl KvClient for ReplicaClient {
    fn call<'a>(
        &'a mut self,
        operation: &'a KvOperation,
        _deadline: Duration,
    ) -> BoxFuture<'a, Result<KvAnswer, ClientError>> {
        Box::pin(std::future::ready(match (self.0, operation) {
            (Some(NodeId(1)), _) => Err(ClientError::definite("not-leader", "")),
            (_, KvOperation::Read { .. }) => Ok(KvAnswer::Value(None)),
            _ => Err(ClientError::definite("txn-conflict", "")),
        }))
    }

    fn destination(&self, invocation: &Invocation) -> Option<NodeId> {
        (self.0 == Some(NodeId(3)) && invocation.f == "write").then_some(NodeId(2))
    }

    fn node(&self) -> Option<NodeId> {
        self.0
    }
}

/// Performs reads (`r`) and writes (`w`) in one session. Returns the process and the node of each.
async fn processes_and_nodes(node: Option<NodeId>, operations: &str) -> String {
    let context = WorkerContext { clients: Arc::new(Replicas), ..context(&Arc::default()) };
    let mut session = Session::open(context.clone(), node);
    for letter in operations.chars() {
        let (f, value) = if letter == 'r' { ("read", json!(null)) } else { ("write", json!(1)) };
        session.perform(&Invocation { f, key: Some("k1".to_owned()), value }).await.unwrap();
    }
    let events = context.recorder.events_from(0);
    let ends = events.iter().filter(|event| event.kind != Kind::Invoke);
    let ends = ends.map(|event| format!("{}{}", event.process, event.node.unwrap()));
    ends.collect::<Vec<_>>().join(" ")
}

#[tokio::test(start_paused = true)]
async fn a_session_leaves_a_refusing_node_as_a_new_process_and_stays_after_conflicts() {
    // `c0n1` is process 0 at n1. After three refusals in a row, the session moves to n2, which has only conflicts.
    let moved = processes_and_nodes(None, "rrrwwwwr").await;
    assert_eq!(moved, "c0n1 c0n1 c0n1 c1n2 c1n2 c1n2 c1n2 c1n2");

    // A pinned session never moves.
    assert_eq!(processes_and_nodes(Some(NodeId(1)), "rrrr").await, "c0n1 c0n1 c0n1 c0n1");
}

#[tokio::test(start_paused = true)]
async fn operations_that_go_to_another_node_have_their_own_process() {
    // n3 sends its writes to n2, so they belong to process `c1`, and the reads to `c0`.
    assert_eq!(processes_and_nodes(Some(NodeId(3)), "rwrw").await, "c0n3 c1n3 c0n3 c1n3");
}

/// Clients of three nodes, of which only the leader serves. A client that may choose asks the nodes in turn.
#[derive(Clone)]
struct NaiveClient {
    leader: watch::Receiver<NodeId>,
    pinned: Option<NodeId>,
    calls: u16,
}

impl Clients for NaiveClient {
    fn client(&self, pinned: Option<NodeId>, _reader: bool) -> Box<dyn KvClient> {
        Box::new(Self { pinned, ..self.clone() })
    }

    fn may_miss_leader(&self) -> bool {
        true
    }
}

impl KvClient for NaiveClient {
    fn call<'a>(
        &'a mut self,
        operation: &'a KvOperation,
        _deadline: Duration,
    ) -> BoxFuture<'a, Result<KvAnswer, ClientError>> {
        self.calls += 1;
        let asks_follower = self.node() != Some(*self.leader.borrow());
        Box::pin(std::future::ready(match operation {
            _ if asks_follower => Err(ClientError::definite("not-leader", "")),
            KvOperation::Read { .. } => Ok(KvAnswer::Value(None)),
            KvOperation::Cas { .. } => Ok(KvAnswer::Swapped),
            _ => Ok(KvAnswer::Done),
        }))
    }

    fn node(&self) -> Option<NodeId> {
        self.pinned.or(Some(NodeId(self.calls % 3 + 1)))
    }
}

#[tokio::test(start_paused = true)]
async fn most_operations_reach_each_new_leader_and_every_follower_is_asked() {
    let (elect, leader) = watch::channel(NodeId(1));
    let clients = with_reuse(Arc::new(NaiveClient { leader, pinned: None, calls: 0 }), true);
    let context = WorkerContext { clients, ..context(&Arc::default()) };
    let settings = Settings { seed: 7, keys: 3, retire_operations: 300, retire_unknown: 10 };
    let generator = Arc::new(Mutex::new(context.workload.generator(&settings).unwrap()));
    let pace = Arc::new(ClientPace::new(40.0, Seed(7).stream("pace")));
    let nodes = [1, 2, 3].map(NodeId);
    let (_stop, end) = watch::channel(false);
    for (number, role) in roles(ClientCounts::divide(10, 3), &nodes).into_iter().enumerate() {
        let worker = Worker {
            number,
            role,
            single_attempts: false,
            pace: Arc::clone(&pace),
            generator: Arc::clone(&generator),
            context: context.clone(),
        };
        tokio::spawn(worker.run(end.clone()));
    }

    for leader in nodes {
        elect.send_replace(leader);
        let before = context.recorder.events_from(0).len();
        tokio::time::sleep(Duration::from_secs(20)).await;
        let events = context.recorder.events_from(0).split_off(before);
        for follower in nodes.into_iter().filter(|node| *node != leader) {
            let is_refusal =
                |event: &&Event| event.kind == Kind::Fail && event.node == Some(follower);
            let refused = events.iter().filter(is_refusal).count();
            // 20 s at 40 a second are 800 operations. Spread evenly, a third would go to each follower. A follower
            // still gets some, because two clients are pinned to it.
            assert!((40..90).contains(&refused), "{follower} refused {refused} of 800 operations");
        }
    }
}

/// Clients that need [`START`] to become ready, and leave the outcome of every write unknown.
struct HeavyClients {
    is_reusable: bool,
    created: AtomicU64,
}

const START: Duration = Duration::from_secs(5);

struct HeavyClient {
    ready_at: Instant,
    is_reusable: bool,
}

impl Clients for HeavyClients {
    fn client(&self, _: Option<NodeId>, _reader: bool) -> Box<dyn KvClient> {
        self.created.fetch_add(1, Ordering::Relaxed);
        Box::new(HeavyClient { ready_at: Instant::now() + START, is_reusable: self.is_reusable })
    }
}

impl KvClient for HeavyClient {
    fn call<'a>(
        &'a mut self,
        _: &'a KvOperation,
        _deadline: Duration,
    ) -> BoxFuture<'a, Result<KvAnswer, ClientError>> {
        assert!(Instant::now() >= self.ready_at, "asked too early");
        let class = ErrorClass::Indefinite;
        let message = String::new();
        Box::pin(std::future::ready(Err(ClientError { class, code: "cut", message })))
    }

    fn ready(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(tokio::time::sleep_until(self.ready_at))
    }

    fn is_reusable(&self) -> bool {
        self.is_reusable
    }

    fn node(&self) -> Option<NodeId> {
        None
    }
}

fn heavy(is_reusable: bool) -> (Arc<HeavyClients>, WorkerContext) {
    let heavy = Arc::new(HeavyClients { is_reusable, created: AtomicU64::new(0) });
    let clients = with_reuse(Arc::clone(&heavy) as Arc<dyn Clients>, false);
    (heavy, WorkerContext { clients, ..context(&Arc::default()) })
}

#[tokio::test(start_paused = true)]
async fn a_reusable_client_outlives_unknown_outcomes_and_its_session() {
    let write = Invocation { f: "write", key: Some("k1".to_owned()), value: json!(1) };
    // With reuse, each of two nodes needs one client. Otherwise each of three sessions needs three.
    for (is_reusable, expected) in [(true, 2), (false, 9)] {
        let (heavy, context) = heavy(is_reusable);
        for node in [1, 2, 1] {
            let mut session = Session::open(context.clone(), Some(NodeId(node)));
            session.perform(&write).await.unwrap();
            session.perform(&write).await.unwrap();
        }
        assert_eq!(heavy.created.load(Ordering::Relaxed), expected);

        let events = context.recorder.events_from(0);
        let processes: BTreeSet<Process> = events.iter().map(|event| event.process).collect();
        assert_eq!(
            (events.len(), processes.len()),
            (12, 6),
            "each of six writes has two events, and retires its process"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_failing_client_is_replaced_before_the_recovery_limit() {
    let (heavy, context) = heavy(true);
    let file = tempfile::tempfile().unwrap();
    let recorder =
        Arc::new(Recorder::start_on(RunClock::simulated(), file, &Header::new("kv")).unwrap());
    let limit = Duration::from_secs(100);
    recorder.recovery().set_claim(RecoveryClaim {
        limit,
        serving: vec![NodeId(1)],
        ..RecoveryClaim::default()
    });
    recorder.recovery().step(recorder.now(), Input::Healed { id: 1 });
    let mut session = Session::open(WorkerContext { recorder, ..context }, Some(NodeId(1)));
    let write = Invocation { f: "write", key: Some("k1".to_owned()), value: json!(1) };

    let start = Instant::now();
    // The client is kept for half of the limit. Only then is it replaced.
    // That happens at 50, 75 and 90 % of the limit, which makes four clients in all.
    for (until, clients) in [(limit / 2, 1), (limit, 4)] {
        while start.elapsed() < until {
            session.perform(&write).await.unwrap();
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        assert_eq!(heavy.created.load(Ordering::Relaxed), clients);
    }
}

#[tokio::test(start_paused = true)]
async fn the_clients_of_all_workers_start_together_before_the_work() {
    let (_, context) = heavy(false);
    let start = Instant::now();
    let mut workers = prepare((0..3).map(|number| worker(number, &context)).collect()).await;
    assert_eq!(
        (start.elapsed(), context.recorder.len()),
        (START, 0),
        "three clients start in the time of one, and invoke nothing"
    );

    let (stop, end) = watch::channel(false);
    let task = tokio::spawn(workers.remove(2).run(end));
    tokio::time::sleep(START / 2).await;
    stop.send(true).unwrap();
    task.await.unwrap().unwrap();
    assert_eq!(context.recorder.len(), 2, "one operation, and none while the next client starts");
    assert!(start.elapsed() < 2 * START, "the end of the work does not wait for a client");
}

#[tokio::test(start_paused = true)]
async fn the_background_is_bounded_and_empty_after_the_work() {
    let context = context(&Arc::default());
    let recorder = &context.recorder;
    let late = LateAnswers::new(&context).unwrap();
    let (stop, end) = watch::channel(false);
    let mut background = Background::new(&late, &context, worker(1, &context).generator, end);
    // `Flaky` ignores its deadline, so the session times out after 2.5 s. This one does so sooner.
    let hasty = WorkerContext { deadline: Duration::ZERO, ..context.clone() };
    let mut session = Session::open(hasty, None);
    recorder.recovery().step(recorder.now(), Input::Injected { id: 1, is_handover: false });

    // Every third operation hangs, so 20 do.
    let mut left_open = 0;
    for value in 0..60 {
        let write = Invocation::on_key("write", format!("k{value}"), json!(value));
        let ended = session.perform_patiently(&write, &mut background).await.unwrap();
        left_open += u32::from(ended.is_none());
    }
    assert_eq!(left_open, 16, "the other four hang up");
    assert_eq!(recorder.len(), 120 - 16);

    recorder.recovery().step(recorder.now(), Input::Healed { id: 1 });
    stop.send(true).unwrap();
    tokio::time::timeout(Duration::from_secs(3), background.drain()).await.unwrap().unwrap();
    assert_eq!(recorder.len(), 120, "each has ended within about one deadline");
    assert_eq!(recorder.failing_keys(Duration::ZERO).len(), 16, "their keys must be tried again");
}

/// Answers everything, but only after the timeout.
struct Tardy;

impl KvClient for Tardy {
    fn call<'a>(
        &'a mut self,
        _operation: &'a KvOperation,
        _deadline: Duration,
    ) -> BoxFuture<'a, Result<KvAnswer, ClientError>> {
        unreachable!("these workloads have no registers")
    }

    fn request<'a>(
        &'a mut self,
        _invocation: &'a Invocation,
        deadline: Duration,
    ) -> BoxFuture<'a, Result<serde_json::Value, ClientError>> {
        Box::pin(async move {
            tokio::time::sleep(deadline * 2).await;
            Ok(json!(7))
        })
    }

    fn node(&self) -> Option<NodeId> {
        None
    }
}

impl Clients for Tardy {
    fn client(&self, _node: Option<NodeId>, _reader: bool) -> Box<dyn KvClient> {
        Box::new(Self)
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_client_that_holds_nothing_waits_for_a_late_answer() {
    let by_name = |name| workloads::by_name(name).unwrap();
    let broker = by_name("queue").for_model("at-least-once").unwrap();
    for (workload, answered, why) in [
        (by_name("bank"), &["read", "transfer"][..], "its client holds nothing"),
        (broker, &["enqueue"], "a consumer may hold a message"),
        (by_name("kafka"), &["send"], "a consumer may hold a subscription"),
        (by_name("lock"), &[], "any client may hold a lock"),
    ] {
        let context =
            WorkerContext { workload, clients: Arc::new(Tardy), ..context(&Arc::default()) };
        let patient = worker(1, &context);
        let generator = Arc::clone(&patient.generator);

        let (stop, end) = watch::channel(false);
        let task = tokio::spawn(prepare(vec![patient]).await.remove(0).run(end));
        tokio::time::sleep(Duration::from_secs(60)).await;
        stop.send(true).unwrap();
        task.await.unwrap().unwrap();

        let events = context.recorder.events_from(0);
        let answers = events.iter().filter(|event| event.kind == Kind::Ok);
        let functions = BTreeSet::from_iter(answers.map(|event| event.f.to_string()));
        assert_eq!(Vec::from_iter(functions), answered, "{}: {why}", workload.name());
        if !workload.properties().sends.is_empty() {
            assert!(!generator.lock().final_reads().is_empty(), "a late message must be read");
        }
    }
}
