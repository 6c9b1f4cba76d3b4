//! Tests of a single node on a simulated disk: it keeps what it acknowledged, and reports disk
//! errors.

use std::assert_matches;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::thread::JoinHandle;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};
use tokio_stream::{Stream, StreamExt};
use tonic::Code;
use tonic::transport::Channel;

use super::admission::greeting;
use super::driver::pending::PENDING_MAX;
use super::driver::snapshots::transfer;
use super::*;
use crate::bug::Bugs;
use crate::kv::{Action, Command};
use crate::proto::admin_client::AdminClient;
use crate::proto::kv_client::KvClient;
use crate::proto::{
    ErrorCode, OpenSessionRequest, Read, Reason, Request, Response, Role, SnapshotOffer,
    StatusRequest, TakeSnapshotRequest, Write, open_session_response, request, response,
};
use crate::raft::{Position, Snapshot};
use crate::simulated_time::{self, simulate_time, stand_still_until};
use crate::snapshot::RateLimiter;
use crate::wal::MemoryDisk;

/// A node on its own thread, as if it were a process.
struct Node {
    address: SocketAddr,
    peer: SocketAddr,
    stop: oneshot::Sender<()>,
    thread: JoinHandle<Result<(), NodeError>>,
}

impl Node {
    fn start(disk: &MemoryDisk) -> Node {
        Node::start_with(disk, Duration::from_millis(20), 0)
    }

    fn start_with(disk: &MemoryDisk, election: Duration, snapshot_entries: u64) -> Node {
        crate::log::silence();
        let (stop, stopped) = oneshot::channel::<()>();
        let (ready, address) = std::sync::mpsc::channel();
        let disk = Arc::new(disk.clone());

        let thread = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .start_paused(true)
                .build()?;
            runtime.block_on(async {
                simulated_time::follow();
                let mut config = Config::new(1, "unused");
                config.heartbeat = Duration::from_millis(10);
                config.election = election;
                config.segment_size = if (1..15).contains(&snapshot_entries) { 512 } else { 4096 };
                config.snapshot_entries = snapshot_entries;
                let listeners = Listeners::bind(config.listen_peer, config.listen_client).await?;
                let open = (listeners.client.local_addr()?, listeners.peer.local_addr()?);
                let announce = move || ready.send(open).map_err(io::Error::other);
                serve(config, disk, listeners, announce, async { drop(stopped.await) }).await
            })
        });

        let Ok((address, peer)) = address.recv_timeout(Duration::from_secs(60)) else {
            panic!("the node does not start: {:?}", thread.join().unwrap());
        };
        Node { address, peer, stop, thread }
    }

    async fn client(&self) -> KvClient<Channel> {
        KvClient::connect(format!("http://{}", self.address)).await.unwrap()
    }

    fn stop(self) -> Result<(), NodeError> {
        drop(self.stop);
        self.thread.join().unwrap()
    }
}

fn read(key: &str) -> request::Operation {
    request::Operation::Read(Read { key: Bytes::copy_from_slice(key.as_bytes()), consistency: 0 })
}

fn write(key: &str) -> request::Operation {
    let key = Bytes::copy_from_slice(key.as_bytes());
    request::Operation::Write(Write { value: key.clone(), key })
}

async fn execute(client: &mut KvClient<Channel>, operation: request::Operation) -> Response {
    let request = Request { operation: Some(operation), ..Request::default() };
    let call = client.execute(request);
    timeout(Duration::from_secs(5), call).await.unwrap().unwrap().into_inner()
}

/// Retries the operation until this node is the leader and executes it.
async fn retry_until_leader(
    client: &mut KvClient<Channel>,
    operation: request::Operation,
) -> Response {
    for _ in 0..500 {
        let response = execute(client, operation.clone()).await;
        match &response.outcome {
            Some(response::Outcome::Error(e)) if e.code() == ErrorCode::NotLeader => {}
            _ => return response,
        }
        sleep(Duration::from_millis(10)).await;
    }
    panic!("the node did not lead within 5 s");
}

#[tokio::test(start_paused = true)]
async fn a_request_for_no_service_or_method_is_unimplemented() {
    simulate_time!();
    let node = Node::start(&MemoryDisk::new());
    let channel = Channel::from_shared(format!("http://{}", node.address)).unwrap();
    let channel = channel.connect().await.unwrap();
    for path in ["/cluster.v1.Nobody/Execute", "/cluster.v1.AdminX/Status", "/cluster.v1.Admin/X"] {
        let mut client = tonic::client::Grpc::new(channel.clone());
        client.ready().await.unwrap();
        let codec = crate::codec::Codec::<StatusRequest, Response>::default();
        let path = path.parse().unwrap();
        let answer = client.unary(tonic::Request::new(StatusRequest {}), path, codec).await;
        assert_eq!(answer.unwrap_err().code(), Code::Unimplemented);
    }
    node.stop().unwrap();
}

/// Calls `Kv.Execute` with a header and these pieces of a body, and returns the gRPC status.
async fn status_of_call(
    node: &Node,
    (name, value): (&str, &str),
    pieces: impl Stream<Item = &'static [u8]> + Send + Unpin + 'static,
) -> Code {
    let stream = TokioIo::new(TcpStream::connect(node.address).await.unwrap());
    let (mut client, connection) = http2::handshake(TokioExecutor::new(), stream).await.unwrap();
    tokio::spawn(connection);
    let body = StreamBody::new(pieces.map(|piece| io::Result::Ok(Frame::data(piece))));
    let call = hyper::Request::post("http://node/cluster.v1.Kv/Execute").header(name, value);
    let (head, body) = client.send_request(call.body(body).unwrap()).await.unwrap().into_parts();
    let body = body.collect().await.unwrap();
    Code::from_bytes(body.trailers().unwrap_or(&head.headers)["grpc-status"].as_bytes())
}

#[tokio::test(start_paused = true)]
async fn a_unary_call_has_the_same_status_with_and_without_tonic() {
    simulate_time!();
    let node = Node::start(&MemoryDisk::new());
    let cases: [(&[&[u8]], Code); 8] = [
        // A message in one piece, the same in several pieces, and an empty message.
        (&[&[0, 0, 0, 0, 2, 8, 1]], Code::Ok),
        (&[&[0, 0], &[0, 0, 2, 8], &[], &[1]], Code::Ok),
        (&[&[0, 0, 0, 0, 0]], Code::Ok),
        // No message at all.
        (&[], Code::Internal),
        // The body is shorter than its stated length.
        (&[&[0, 0, 0, 0, 3, 8, 1]], Code::Internal),
        // The flag says that the message is compressed.
        (&[&[1, 0, 0, 0, 2, 8, 1]], Code::Internal),
        // The message ends after the tag of a field.
        (&[&[0, 0, 0, 0, 1, 8]], Code::Internal),
        // The stated length is above the limit.
        (&[&[0, 1, 0, 0, 1]], Code::OutOfRange),
    ];

    // The second header sends a call through tonic.
    for header in [("te", "trailers"), ("grpc-encoding", "identity")] {
        for (pieces, code) in cases {
            let body = tokio_stream::iter(pieces.iter().copied());
            assert_eq!(status_of_call(&node, header, body).await, code, "{header:?} {pieces:?}");
        }
    }

    let endless = tokio_stream::pending();
    let expired = status_of_call(&node, ("grpc-timeout", "50m"), endless).await;
    assert_eq!(expired, Code::DeadlineExceeded);
    node.stop().unwrap();
}

/// Writes keys, and cuts the power several times. Returns how many acknowledged keys were lost.
async fn lost_at_power_cut(ignore_syncs: bool, snapshot_entries: u64) -> usize {
    let start =
        |disk: &MemoryDisk| Node::start_with(disk, Duration::from_millis(20), snapshot_entries);
    let disk = MemoryDisk::new();
    start(&disk).stop().unwrap();
    if ignore_syncs {
        disk.ignore_syncs(true);
    }

    let mut acknowledged = Vec::new();
    for incarnation in 0..4 {
        let node = start(&disk);
        let mut client = node.client().await;
        for number in 0..5 {
            let key = format!("{incarnation}-{number}");
            let response = retry_until_leader(&mut client, write(&key)).await;
            assert_matches!(response.outcome, Some(response::Outcome::Done(_)), "{response:?}");
            acknowledged.push(key);
        }
        let image = disk.image();
        node.stop().unwrap();
        disk.restore(image);
    }

    let node = start(&disk);
    let mut client = node.client().await;
    let mut lost = 0;
    for key in acknowledged {
        let response = retry_until_leader(&mut client, read(&key)).await;
        let Some(response::Outcome::Read(result)) = response.outcome else {
            panic!("{response:?}")
        };
        lost += usize::from(result.value.as_deref() != Some(key.as_bytes()));
    }

    node.stop().unwrap();
    lost
}

#[tokio::test(start_paused = true)]
async fn no_acknowledged_write_is_lost_at_a_power_cut() {
    simulate_time!();
    assert_eq!(lost_at_power_cut(false, 0).await, 0);
}

#[tokio::test(start_paused = true)]
async fn no_acknowledged_write_is_lost_at_a_power_cut_while_the_log_is_compacted() {
    simulate_time!();
    for snapshot_entries in [1, 2, 5] {
        assert_eq!(lost_at_power_cut(false, snapshot_entries).await, 0);
    }
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_on_demand_covers_what_is_applied_and_survives() {
    simulate_time!();
    let disk = MemoryDisk::new();
    let node = Node::start(&disk);
    let mut admin = AdminClient::connect(format!("http://{}", node.address)).await.unwrap();
    let mut client = node.client().await;
    retry_until_leader(&mut client, write("a")).await;

    let take = |mut admin: AdminClient<Channel>| async move {
        admin.take_snapshot(TakeSnapshotRequest {}).await.unwrap().into_inner()
    };
    let first = take(admin.clone()).await;
    assert!(first.error.is_none() && first.index > 0, "{first:?}");
    assert_eq!(take(admin.clone()).await.index, first.index, "there is nothing to add");

    retry_until_leader(&mut client, write("b")).await;
    // Two concurrent snapshot requests are both answered.
    let (second, third) = tokio::join!(take(admin.clone()), take(admin.clone()));
    assert_eq!((second.error, third.error), (None, None));
    assert!(second.index > first.index && third.index >= second.index);

    let status = admin.status(StatusRequest {}).await.unwrap().into_inner();
    assert_eq!(status.snapshot.unwrap().index, third.index);
    assert_eq!((status.truncations, status.configured), (0, 0));

    node.stop().unwrap();
    let node = Node::start(&disk);
    let mut admin = AdminClient::connect(format!("http://{}", node.address)).await.unwrap();
    let status = admin.status(StatusRequest {}).await.unwrap().into_inner();
    assert_eq!(status.snapshot.unwrap().index, third.index);
    node.stop().unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_log_whose_snapshot_is_gone_or_damaged_is_not_started() {
    simulate_time!();
    let disk = MemoryDisk::new();
    let node = Node::start_with(&disk, Duration::from_millis(20), 2);
    let mut client = node.client().await;

    let written = || {
        let names = disk.names().unwrap().into_iter();
        names.filter(|name| name.starts_with("snapshot-")).max()
    };
    // Snapshots are written in the background. Once a snapshot of a later state exists, the log has
    // been compacted.
    let state_of = |name: String| name.split('-').nth(1).and_then(|index| index.parse().ok());
    while written().and_then(state_of).unwrap_or(0_u64) < 12 {
        retry_until_leader(&mut client, write("a")).await;
    }
    node.stop().unwrap();

    let name = &written().expect("a snapshot every two entries");
    let mut bytes = disk.read(name).unwrap();
    bytes[40] ^= 1;

    let refused = || {
        let disk: Arc<dyn Disk> = Arc::new(disk.clone());
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let config = Config::new(1, "unused");
            let listeners = Listeners::bind(config.listen_peer, config.listen_client).await?;
            // If the node starts despite the corruption, stop it after a while. The test then
            // fails, because there is no error.
            let stop = sleep(Duration::from_secs(5));
            serve(config, disk, listeners, || Ok(()), stop).await
        })
    };

    disk.put(name, bytes);
    let thread = std::thread::scope(|scope| scope.spawn(refused).join().unwrap());
    assert!(thread.unwrap_err().to_string().contains("is damaged"));

    disk.remove(name).unwrap();
    let thread = std::thread::scope(|scope| scope.spawn(refused).join().unwrap());
    assert!(thread.unwrap_err().to_string().contains("the log begins after entry"));
}

#[tokio::test(start_paused = true)]
async fn without_fdatasync_acknowledged_writes_are_lost() {
    simulate_time!();
    assert!(lost_at_power_cut(true, 0).await > 0, "a disk that ignores sync went unnoticed");
}

#[tokio::test(start_paused = true)]
async fn a_node_whose_log_fails_says_unknown_and_ends() {
    simulate_time!();
    let disk = MemoryDisk::new();
    let node = Node::start(&disk);
    let mut client = node.client().await;
    retry_until_leader(&mut client, write("before")).await;

    disk.fail_syncs();
    let response = execute(&mut client, write("after")).await;
    let Some(response::Outcome::Error(error)) = response.outcome else { panic!("{response:?}") };
    assert_eq!(error.code(), ErrorCode::UnknownOutcome);
    assert_eq!(error.reason(), Reason::StorageFailed);

    let error = node.thread.join().unwrap().unwrap_err();
    assert_matches!(error, NodeError::Storage(_), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_write_beyond_the_bound_is_refused_at_once_and_definitely() {
    simulate_time!();
    let disk = MemoryDisk::new();
    // A leader whose disk is stalled steps down after an election timeout, which must not happen
    // before the end of this test.
    let node = Node::start_with(&disk, Duration::from_secs(1), 0);
    let mut client = node.client().await;
    retry_until_leader(&mut client, write("k")).await;

    disk.stall(true);
    let mut calls = JoinSet::new();
    let clients = [node.client().await, node.client().await, node.client().await, client];
    for number in 0..PENDING_MAX + 2000 {
        let mut client = clients[number % clients.len()].clone();
        calls.spawn(async move { execute(&mut client, write("k")).await });
    }

    let mut refused = 0;
    while let Some(response) = calls.join_next().await {
        let response = response.unwrap();
        if let Some(response::Outcome::Error(error)) = &response.outcome
            && error.reason() == Reason::Overloaded
        {
            assert_eq!(error.code(), ErrorCode::DefinitelyNotApplied);
            refused += 1;
            // Keep the disk stalled until now. Otherwise, the node might accept the remaining
            // requests.
            if refused == 1000 {
                disk.stall(false);
            }
        } else {
            // This request was accepted. It gets no answer until the disk recovers or the leader
            // steps down.
            assert!(refused > 0, "{response:?}");
            disk.stall(false);
        }
    }

    assert!(refused >= 1000, "{refused} refused");
    node.stop().unwrap();
}

#[test]
fn settings_that_cannot_work_are_refused_with_a_sentence() {
    let refuse = |change: fn(&mut Config)| {
        let mut config = Config::new(1, "data");
        change(&mut config);
        config.validate().unwrap_err().to_string()
    };
    assert!(refuse(|c| c.id = 0).contains("must not be 0"));
    assert!(refuse(|c| c.election = c.heartbeat).contains("at least twice the heartbeat"));
    assert!(refuse(|c| c.peers.extend([(1, c.listen_peer)])).contains("its own peer"));
    assert!(refuse(|c| c.lease_drift_ppm = Some(500_001)).contains("before the next heartbeat"));
    assert!(refuse(|c| c.segment_size = 1).contains("at least 512 bytes"));
}

/// While the disk is full, snapshots cannot be written either.
#[tokio::test(start_paused = true)]
async fn on_a_full_disk_writes_are_refused_reads_are_not_and_both_work_when_there_is_space() {
    simulate_time!();
    let disk = MemoryDisk::new();
    let node = Node::start(&disk);
    let mut client = node.client().await;
    let mut admin = AdminClient::connect(format!("http://{}", node.address)).await.unwrap();
    retry_until_leader(&mut client, write("k")).await;

    disk.fill();
    let mut refused = None;
    let mut written = 0;
    while refused.is_none() {
        let response = execute(&mut client, write("k")).await;
        match response.outcome {
            Some(response::Outcome::Done(_)) => written += 1,
            Some(response::Outcome::Error(error)) => refused = Some(error),
            other => panic!("{other:?}"),
        }
        assert!(written < 200, "a segment has 4096 bytes");
        // Let the thread run that prepares the next segment.
        sleep(Duration::from_millis(10)).await;
    }

    let error = refused.unwrap();
    assert_eq!((error.code(), error.reason()), (ErrorCode::DefinitelyNotApplied, Reason::DiskFull));

    let mut status = async || admin.status(StatusRequest {}).await.unwrap().into_inner();
    let before = status().await;
    assert!(before.disk_full && before.role() == Role::Leader, "{before:?}");
    let value = execute(&mut client, read("k")).await;
    assert_matches!(value.outcome, Some(response::Outcome::Read(_)), "{value:?}");

    let session = client.open_session(OpenSessionRequest::default()).await.unwrap().into_inner();
    let Some(open_session_response::Outcome::Error(error)) = session.outcome else {
        panic!("{session:?}")
    };
    assert_eq!(error.reason(), Reason::DiskFull);

    let files = disk.names().unwrap();
    disk.limit(None);
    // The log's thread looks for space in real time.
    stand_still_until(|| disk.names().unwrap() != files);
    while status().await.disk_full {}
    let response = execute(&mut client, write("after")).await;
    assert_matches!(response.outcome, Some(response::Outcome::Done(_)), "{response:?}");
    assert_eq!(status().await.term, before.term, "it led all the time");
    node.stop().unwrap();
}

/// A snapshot that runs out of space leaves no file behind and is retried, even without another
/// write.
#[tokio::test(start_paused = true)]
async fn a_snapshot_that_finds_no_space_is_taken_later() {
    simulate_time!();
    let disk = MemoryDisk::new();
    let node = Node::start_with(&disk, Duration::from_millis(20), 16);
    let mut client = node.client().await;
    for number in 0..6 {
        retry_until_leader(&mut client, write(&number.to_string())).await;
    }

    let snapshots = || {
        let names = disk.names().unwrap().into_iter();
        names.filter(|name| name.starts_with("snapshot")).collect::<Vec<_>>()
    };
    assert_eq!(snapshots(), [""; 0]);

    disk.fill();
    // Although the disk is full, the current log segment still has space for this many entries.
    for number in 0..14 {
        let response = retry_until_leader(&mut client, write(&number.to_string())).await;
        assert_matches!(response.outcome, Some(response::Outcome::Done(_)), "{response:?}");
    }
    sleep(Duration::from_millis(100)).await;
    assert_eq!(snapshots(), [""; 0], "nothing is left of it");

    disk.limit(None);
    sleep(Duration::from_secs(5)).await;
    assert_eq!(snapshots().len(), 1, "the snapshot was tried again");
    node.stop().unwrap();
}

/// Starts a proxy to `target` that breaks the connection after a total of `most` bytes.
async fn way(target: SocketAddr, most: Arc<AtomicU64>, passed: Arc<AtomicU64>) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((near, _)) = listener.accept().await {
            let far = TcpStream::connect(target).await.unwrap();
            // Nagle's algorithm would keep bytes back for real time.
            near.set_nodelay(true).and(far.set_nodelay(true)).unwrap();
            let (mut from, mut back) = near.into_split();
            let (mut answers, mut to) = far.into_split();

            let most = Arc::clone(&most);
            let passed = Arc::clone(&passed);
            tokio::spawn(async move {
                let there = async {
                    let mut bytes = vec![0; 16 << 10];
                    while passed.load(Relaxed) < most.load(Relaxed)
                        && let Ok(length @ 1..) = from.read(&mut bytes).await
                        && to.write_all(&bytes[..length]).await.is_ok()
                    {
                        passed.fetch_add(length as u64, Relaxed);
                    }
                };
                let back = tokio::io::copy(&mut answers, &mut back);
                tokio::select! { () = there => {}, _ = back => {} }
            });
        }
    });

    address
}

/// The connection breaks after three quarters of a snapshot. The next attempt sends only the rest.
#[tokio::test(start_paused = true)]
async fn a_snapshot_whose_transfer_breaks_goes_on_where_it_broke() {
    simulate_time!();
    let leader = MemoryDisk::new();
    let files = SnapshotFiles::new(Arc::new(leader.clone()), 1, Bugs::NONE);
    let limiter = RateLimiter { rate: u64::MAX, stop: Arc::default() };
    let mut store = Store::new(Bugs::NONE);
    for index in 1..=4000 {
        let key = Bytes::from(format!("key {index}"));
        let value = Bytes::from(vec![7; 2000]);
        let action = Action::Write { key, value };
        let command = Command { session: 0, sequence: 0, acknowledged: 0, action };
        store.apply(index, &command.encode());
    }
    let last = Position { term: 5, index: 4000 };
    let configuration = Arc::new(Configuration::of([1, 9]));
    let size = files.write(&Snapshot { last, configuration }, &store, &limiter).unwrap();

    let disk = MemoryDisk::new();
    let node = Node::start_with(&disk, Duration::from_secs(3600), 0);
    // The proxy breaks the connection after `most` bytes, and counts the bytes in `passed`.
    let most = Arc::new(AtomicU64::new(size / 4 * 3));
    let passed = Arc::new(AtomicU64::new(0));
    let address = way(node.peer, Arc::clone(&most), Arc::clone(&passed)).await;

    let offer = SnapshotOffer { cluster: 1, from: 9, to: 1, term: 5, ..SnapshotOffer::default() };
    let founders = Some([1].into());
    let identities = [].into();
    let stage = greeting::Stage::Leading;
    let greeting = greeting::Greeting {
        cluster: 1,
        from: 9,
        to: 1,
        founders,
        identities,
        stage,
        has_shards: None,
    };

    let foreign = greeting::Greeting { cluster: 2, ..greeting.clone() };
    let refused = transfer(node.peer, &foreign, offer, files.clone(), limiter.clone(), 256 << 10);
    assert!(refused.await.unwrap_err().contains("of cluster 2"));

    let send = || transfer(address, &greeting, offer, files.clone(), limiter.clone(), 256 << 10);
    send().await.unwrap_err();
    let first = passed.load(Relaxed);
    assert!(first >= size / 4 * 3, "{first} of {size} bytes");

    most.store(u64::MAX, Relaxed);
    let mut attempts = 0;
    while let Err(error) = send().await {
        // The receiver may not have noticed the broken connection yet.
        attempts += 1;
        assert!(attempts < 100, "{error}");
        sleep(Duration::from_millis(20)).await;
    }
    let all = passed.load(Relaxed);
    // Starting again from the beginning would take 1.75 times the size.
    assert!(all > size && all < size + size / 2, "{all} bytes for a snapshot of {size}");

    let mut admin = AdminClient::connect(format!("http://{}", node.address)).await.unwrap();
    let status = admin.status(StatusRequest {}).await.unwrap().into_inner();
    assert_eq!((status.keys, status.applied), (4000, 4000));
    assert_eq!(status.snapshot.unwrap().installed, 1);
    node.stop().unwrap();
}
