//! Tests of the metrics and of readiness, over HTTP, with nodes on simulated disks.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use bytes::Bytes;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use super::LeaderChanges;
use super::disk::{DiskProbe, DiskUsage};
use crate::kv::KEY_MAX;
use crate::node::descriptors::METRICS_CONNECTIONS_MAX;
use crate::node::{Config, Listeners, Listening, Options, serve_with};
use crate::proto::admin_client::AdminClient;
use crate::proto::kv_client::KvClient;
use crate::proto::{
    AddLearner, ChangeRequest, Read, Request, SessionRequest, TakeSnapshotRequest, Write,
    change_request, request, session_request,
};
use crate::raft::Limits;
use crate::simulated_time::{self, simulate_time};
use crate::wal::MemoryDisk;

/// How long a test waits for something that must happen.
const PATIENCE: Duration = Duration::from_secs(60);

/// A node on its own thread.
struct Node {
    addresses: Listening,
    disk: MemoryDisk,
    running: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

impl Drop for Node {
    fn drop(&mut self) {
        self.disk.stall(false);
        if let Some((stop, thread)) = self.running.take() {
            drop(stop);
            drop(thread.join());
        }
    }
}

impl Node {
    fn start(id: u64, change: impl FnOnce(&mut Config)) -> Node {
        crate::log::silence();
        let mut config = Config::new(id, std::env::temp_dir());
        config.segment_size = 1 << 16;
        change(&mut config);
        let options = Options { listen_metrics: Some(config.listen_client), ..Options::default() };

        let disk = MemoryDisk::new();
        let (stop, stopped) = oneshot::channel::<()>();
        let shared = Arc::new(disk.clone());
        let (ready, addresses) = mpsc::channel();

        let thread = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .start_paused(true)
                .build();
            runtime.unwrap().block_on(async {
                simulated_time::follow();
                let listeners = Listeners::bind(config.listen_peer, config.listen_client).await;
                let ready = |at: &Listening| ready.send(*at).map_err(std::io::Error::other);
                let stop = async { drop(stopped.await) };
                serve_with(config, options, shared, listeners.unwrap(), ready, stop).await.unwrap();
            });
        });

        let addresses = addresses.recv_timeout(PATIENCE).unwrap();
        Node { addresses, disk, running: Some((stop, thread)) }
    }

    /// Starts a cluster of one node. A long election timeout keeps it from stepping down while its disk hangs.
    async fn leader() -> Node {
        let node = Node::start(1, |config| {
            config.election = Duration::from_millis(1500);
            config.message_size = 1;
        });
        node.until("/ready", |answer| answer.ends_with("\r\n\r\nready\n")).await;
        node
    }

    fn http(&self) -> SocketAddr {
        self.addresses.metrics.unwrap()
    }

    fn url(&self) -> String {
        format!("http://{}", self.addresses.client)
    }

    async fn send(&self, request: &str) -> String {
        let mut stream = TcpStream::connect(self.http()).await.unwrap();
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut answer = String::new();
        // A reset leaves an answer that no test accepts.
        drop(timeout(PATIENCE, stream.read_to_string(&mut answer)).await.unwrap());
        answer
    }

    async fn get(&self, path: &str) -> String {
        self.send(&format!("GET {path} HTTP/1.1\r\nHost: node\r\n\r\n")).await
    }

    async fn until(&self, path: &str, is_expected: impl Fn(&str) -> bool) -> String {
        let end = Instant::now() + PATIENCE;
        loop {
            let answer = self.get(path).await;
            if is_expected(&answer) {
                return answer;
            }
            assert!(Instant::now() < end, "{answer}");
            sleep(Duration::from_millis(10)).await;
        }
    }

    async fn execute(&self, request: Request) {
        KvClient::connect(self.url()).await.unwrap().execute(request).await.unwrap();
    }
}

fn value(text: &str, series: &str) -> Option<f64> {
    let prefix = format!("cluster_{series} ");
    text.lines().find_map(|line| line.strip_prefix(&prefix)?.parse().ok())
}

fn write(key_size: usize) -> Request {
    let write = Write { key: vec![b'k'; key_size].into(), value: Bytes::from_static(b"v") };
    Request { operation: Some(request::Operation::Write(write)), ..Request::default() }
}

#[tokio::test(start_paused = true)]
async fn requests_and_state_are_reported_and_documented() {
    simulate_time!();
    let node = Node::leader().await;
    let read = request::Operation::Read(Read { key: Bytes::from_static(b"k"), consistency: 0 });
    // The third write has a key that is too long.
    let requests =
        [write(1), write(2), write(KEY_MAX + 1), Request { operation: Some(read), ..write(1) }];
    for request in requests.clone() {
        node.execute(request).await;
    }

    let calls = requests.map(|request| Some(session_request::Call::Execute(request)));
    let calls = tokio_stream::iter(calls.map(|call| SessionRequest { id: 1, call }));
    let mut client = KvClient::connect(node.url()).await.unwrap();
    let mut answers = client.session(calls).await.unwrap().into_inner();
    while answers.message().await.unwrap().is_some() {}

    let mut admin = AdminClient::connect(node.url()).await.unwrap();
    admin.take_snapshot(TakeSnapshotRequest {}).await.unwrap();

    let text = node.until("/metrics", |text| value(text, "snapshot_bytes") > Some(0.0)).await;
    for (series, expected) in [
        // Each request was sent twice: alone, and in a session.
        ("role{role=\"leader\"}", 1.0),
        ("role{role=\"follower\"}", 0.0),
        ("request_duration_seconds_count{kind=\"write\"}", 4.0),
        ("request_duration_seconds_count{kind=\"read\"}", 2.0),
        ("requests_refused_total{reason=\"too_large\"}", 2.0),
        ("requests_refused_total{reason=\"not_leader\"}", 0.0),
        ("requests_unknown_total{reason=\"deadline\"}", 0.0),
    ] {
        assert_eq!(value(&text, series), Some(expected), "{series} in {text}");
    }

    for series in ["leader_changes_total", "log_sync_duration_seconds_count", "disk_size_bytes"] {
        assert!(value(&text, series) >= Some(1.0), "{series} in {text}");
    }

    let page = include_str!("../../../docs/metrics.md");
    for name in text.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next()) {
        assert!(page.contains(&format!("`{name}`")), "cluster/docs/metrics.md lacks {name}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_sync_is_reported_while_it_hangs() {
    simulate_time!();
    let node = Node::leader().await;
    node.disk.stall(true);
    node.execute(Request { deadline_ms: 50, ..write(1) }).await;
    let running = |text: &str| value(text, "log_sync_running_seconds");
    let text = node.until("/metrics", |text| running(text) > Some(0.1)).await;
    let unknown = ["deadline", "leadership_lost"]
        .map(|reason| value(&text, &format!("requests_unknown_total{{reason=\"{reason}\"}}")));
    assert!(unknown.contains(&Some(1.0)), "{text}");
    node.disk.stall(false);
    let text = node.until("/metrics", |text| running(text) == Some(0.0)).await;
    let fast = value(&text, "log_sync_duration_seconds_bucket{le=\"0.1\"}").unwrap();
    assert!(value(&text, "log_sync_duration_seconds_count").unwrap() > fast, "{text}");
}

#[tokio::test(start_paused = true)]
async fn a_disk_that_hangs_holds_one_thread_and_no_scrape() {
    simulate_time!();
    let (release, released) = mpsc::channel::<()>();
    let released = Mutex::new(released);
    let calls = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&calls);
    let measured = DiskUsage { space: None, snapshot_bytes: Some(7) };
    let probe = DiskProbe::from_fn(move || {
        counted.fetch_add(1, Ordering::Relaxed);
        let _ = released.lock().unwrap().recv_timeout(PATIENCE);
        measured
    });

    let nothing = DiskUsage::default();
    assert_eq!(tokio::join!(probe.usage(), probe.usage()), (nothing, nothing));
    assert!(calls.load(Ordering::Relaxed) <= 1, "the second scrape starts no second measurement");

    drop(release);
    timeout(PATIENCE, async { while probe.usage().await != measured {} }).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_node_is_ready_only_as_a_member_that_has_caught_up() {
    simulate_time!();
    let leader = Node::leader().await;
    let learner = Node::start(2, |config| config.join = true);
    let answer = learner.get("/ready").await;
    assert!(answer.starts_with("HTTP/1.1 503") && answer.contains("2 is not a member"), "{answer}");

    let add = AddLearner { id: 2, address: learner.addresses.peer.to_string() };
    let change = Some(change_request::Change::AddLearner(add));
    let mut admin = AdminClient::connect(leader.url()).await.unwrap();
    admin.change(ChangeRequest { deadline_ms: 0, change }).await.unwrap();
    let lag = |text: &str| value(text, "follower_lag_entries{follower=\"2\"}");
    learner.until("/ready", |answer| answer.starts_with("HTTP/1.1 200")).await;
    leader.until("/metrics", |text| lag(text) == Some(0.0)).await;

    // An append holds one entry, and the leader stops sending when a few are unanswered. The learner
    // then still hears heartbeats, and has applied all that it knows to be committed.
    learner.disk.stall(true);
    for _ in 0..2 * Limits::default().appends_in_flight {
        leader.execute(write(1)).await;
    }
    learner.until("/ready", |answer| answer.contains("not ready: node 2 has applied")).await;
    assert!(lag(&leader.get("/metrics").await) >= Some(1.0));
    learner.disk.stall(false);
    learner.until("/ready", |answer| answer.starts_with("HTTP/1.1 200")).await;
}

#[tokio::test(start_paused = true)]
async fn a_node_without_a_majority_is_not_ready() {
    simulate_time!();
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let node = Node::start(1, |config| config.peers = [(2, silent.local_addr().unwrap())].into());
    assert!(node.get("/ready").await.ends_with("not ready: node 1 knows no leader\n"));
    node.execute(write(1)).await;
    let text = node.get("/metrics").await;
    assert_eq!(value(&text, "requests_refused_total{reason=\"not_leader\"}"), Some(1.0));
    assert_eq!(value(&text, "leader_changes_total"), Some(0.0));
}

#[tokio::test(start_paused = true)]
async fn wrong_requests_are_refused_and_silent_callers_are_dropped() {
    simulate_time!();
    let node = Node::start(1, |_| {});
    assert!(node.get("/").await.starts_with("HTTP/1.1 404"));
    assert!(node.send("POST /ready HTTP/1.1\r\n\r\n").await.starts_with("HTTP/1.1 405"));
    let mut silent = Vec::new();
    let start = tokio::time::Instant::now();
    for _ in 0..METRICS_CONNECTIONS_MAX {
        silent.push(TcpStream::connect(node.http()).await.unwrap());
    }
    assert!(node.get("/metrics").await.starts_with("HTTP/1.1 200"));
    assert!(start.elapsed() >= Duration::from_secs(3), "a place was free before any time limit");
}

#[test]
fn finding_the_same_leader_again_is_no_change() {
    let mut changes = LeaderChanges::default();
    for (term, leader) in [(1, Some(2)), (1, None), (1, Some(2)), (2, None), (3, Some(2))] {
        changes.observe(term, leader);
    }
    assert_eq!(changes.count, 2, "only the first leader of terms 1 and 3 counts");
}
