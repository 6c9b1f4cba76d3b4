//! Tests of nodes with shards: what clients get, splits and moves, new members, and the files.

#![expect(clippy::unwrap_used, reason = "a test may fail where it stands")]

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cluster::bug::Bugs;
use cluster::node::{Config, Listeners, Options, serve_with};
use cluster::proto::change_request::Change;
use cluster::proto::shards_client::ShardsClient;
use cluster::proto::{
    AddLearner, AppendValue, Error, ErrorCode, GrantLease, ListShardsRequest, ListShardsResponse,
    Operation, Range, Reason, Request, SplitRequest, Transaction, Voters, WatchRequest, operation,
    request, response,
};
use cluster::raft::NodeId;
use cluster::wal::Directory;
use tokio::time::{sleep, timeout};
use tonic::transport::Channel;

use super::nodes::{Answer, Client, ELECTION, Nodes, cas, read, request, write};
use crate::simulated_time::simulate_time;

const PATIENCE: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(20);

fn options(shards: u32) -> Options {
    let mut options = Options::default();
    options.shards = shards;
    options
}

/// Starts nodes that take checkpoints often and keep no log before them.
fn start(nodes: NodeId, shards: u32) -> Nodes {
    Nodes::start_with_options(nodes, Bugs::NONE, options(shards), |config| {
        config.snapshot_entries = 10;
        config.snapshot_tail = Some(0);
        config.message_size = 1024;
    })
}

async fn service(nodes: &Nodes, id: NodeId) -> ShardsClient<Channel> {
    ShardsClient::connect(format!("http://{}", nodes.client_address(id))).await.unwrap()
}

async fn eventually<T>(what: &str, mut attempt: impl AsyncFnMut() -> Option<T>) -> T {
    let search = async {
        loop {
            match attempt().await {
                Some(found) => return found,
                None => sleep(PAUSE).await,
            }
        }
    };
    timeout(PATIENCE, search).await.unwrap_or_else(|_| panic!("it never came to this: {what}"))
}

async fn list(nodes: &Nodes, id: NodeId) -> ListShardsResponse {
    service(nodes, id).await.list(ListShardsRequest { digests: true }).await.unwrap().into_inner()
}

/// Asks for a change of the members at the leader that node 2 knows, and returns the error.
async fn change(nodes: &Nodes, change: Change) -> Option<Error> {
    let leader = nodes.status(2).await.unwrap().leader;
    let is_running = leader != 0 && nodes.status(leader).await.is_some();
    nodes.change(if is_running { leader } else { 2 }, change).await
}

/// A client with a session, which repeats each request until its outcome is known.
struct Patient {
    client: Client,
    session: u64,
    sequence: u64,
}

impl Patient {
    async fn new(nodes: &Nodes, id: NodeId) -> Patient {
        let mut client = Client { forward: true, ..nodes.client(id).await };
        let session = eventually("a session", async || client.open_session().await.ok()).await;
        Patient { client, session, sequence: 0 }
    }

    async fn execute(&mut self, request: Request) -> Answer {
        self.sequence += 1;
        let request = Request { session: self.session, sequence: self.sequence, ..request };
        let is_final = |answer: &Answer| !matches!(answer, Answer::Error(..));
        eventually("an answer", async || {
            self.client.attempt(request.clone()).await.filter(is_final)
        })
        .await
    }

    /// Appends to a key of the first shard and to one of the last, in one transaction.
    async fn append_to_both(&mut self, value: &'static str) {
        let append = |key: &'static str| {
            let append = AppendValue { key: key.into(), value: value.into() };
            Operation { operation: Some(operation::Operation::Append(append)) }
        };
        let transaction =
            Transaction { then: vec![append("c"), append("z")], ..Transaction::default() };
        self.execute(request(request::Operation::Transaction(transaction))).await;
    }

    async fn everything(&mut self) -> Vec<String> {
        let answer = self.execute(request(request::Operation::Range(Range::default()))).await;
        let Answer::Other(response::Outcome::Range(range)) = answer else { panic!("{answer:?}") };
        let pair =
            |key: &Bytes, value: &Bytes| format!("{}={}", key.escape_ascii(), value.escape_ascii());
        range.entries.iter().map(|entry| pair(&entry.key, &entry.value)).collect()
    }
}

#[tokio::test(start_paused = true)]
async fn any_node_serves_all_shards_through_a_split_a_snapshot_and_a_restart() {
    simulate_time!();
    let mut nodes = start(3, 2);
    let mut client = Patient::new(&nodes, 1).await;
    assert_eq!(client.execute(write("a", "1")).await, Answer::Done);
    assert_eq!(client.execute(cas("a", Some("1"), "2")).await, Answer::Swapped);
    assert_eq!(client.execute(cas("y", Some("1"), "2")).await, Answer::Mismatch);
    assert_eq!(client.execute(read("a")).await, Answer::value("2"));

    nodes.stop(3);
    for _ in 0..20 {
        client.append_to_both("x").await;
    }
    eventually("a split", async || {
        let split = SplitRequest { at: "b".into(), ..SplitRequest::default() };
        service(&nodes, nodes.leader().await).await.split(split).await.unwrap();
        Some(list(&nodes, 1).await).filter(|list| list.shards.len() == 3 && list.handover.is_none())
    })
    .await;

    // The new group knows the answer that the old one has given.
    client.sequence = 0;
    client.execute(write("d", "again")).await;
    assert!(client.client.last.as_ref().unwrap().replayed);

    nodes.start_again(3);
    eventually("equal replicas", async || {
        let digests = |list: ListShardsResponse| {
            list.replicas.iter().map(|r| (r.keys, r.digest)).collect::<Vec<_>>()
        };
        let on_first = digests(list(&nodes, 1).await);
        let on_third = digests(list(&nodes, 3).await);
        (on_first == on_third && on_first.iter().map(|replica| replica.0).eq([1, 1, 1]))
            .then_some(())
    })
    .await;

    nodes.restart_all();
    let twenty = "x".repeat(20);
    let expected = ["a=2".to_owned(), format!("c={twenty}"), format!("z={twenty}")];
    assert_eq!(Patient::new(&nodes, 3).await.everything().await, expected);
}

#[tokio::test(start_paused = true)]
async fn the_shards_follow_the_members_and_keep_their_majorities() {
    simulate_time!();
    let mut nodes = start(3, 4);
    Patient::new(&nodes, 1).await.append_to_both("x").await;

    nodes.join(4);
    eventually("a fourth voter with its share", async || {
        change(&nodes, Change::AddLearner(AddLearner { id: 4, address: nodes.peer_address(4) }))
            .await;
        change(&nodes, Change::Promote(4)).await;
        Some(list(&nodes, 4).await)
            .filter(|list| list.replicas.len() == 3 && list.handover.is_none())
    })
    .await;

    let refusal = eventually("the leader's answer", async || {
        let error = change(&nodes, Change::Voters(Voters { ids: vec![3, 4] }))
            .await
            .expect("it is refused");
        Some(error).filter(|error| error.code() != ErrorCode::NotLeader)
    })
    .await;
    assert!(refusal.message.contains("would lose its majority"), "{refusal:?}");

    nodes.stop(1);
    eventually("no shard on node 1", async || {
        change(&nodes, Change::Remove(1)).await;
        let list = list(&nodes, 4).await;
        list.shards.iter().all(|shard| !shard.nodes.contains(&1)).then_some(())
    })
    .await;

    nodes.stop(2);
    assert_eq!(Patient::new(&nodes, 4).await.everything().await, ["c=x", "z=x"]);
}

#[tokio::test(start_paused = true)]
async fn a_handover_does_not_begin_with_nodes_that_do_not_answer() {
    simulate_time!();
    let mut nodes = start(5, 1);
    Patient::new(&nodes, 1).await.append_to_both("x").await;
    [4, 5].into_iter().for_each(|id| nodes.stop(id));
    // A node counts as silent after two election timeouts.
    sleep(4 * ELECTION).await;
    eventually("the refusal", async || {
        let split = SplitRequest { at: "b".into(), nodes: vec![1, 4, 5], deadline_ms: 0 };
        let answer = service(&nodes, nodes.leader().await).await.split(split).await.unwrap();
        answer
            .into_inner()
            .error
            .expect("it is refused")
            .message
            .contains("4, 5] do not")
            .then_some(())
    })
    .await;
}

/// Returns why a node does not start on this directory.
async fn start_error(data: &Path, shards: u32) -> String {
    let config = Config::new(1, data);
    let listeners = Listeners::bind(config.listen_peer, config.listen_client).await.unwrap();
    let disk = Arc::new(Directory::open(data).unwrap());
    let served = serve_with(config, options(shards), disk, listeners, |_| Ok(()), async {});
    served.await.unwrap_err().to_string()
}

#[tokio::test(start_paused = true)]
async fn what_cannot_work_with_shards_is_refused() {
    simulate_time!();
    let mut nodes = start(1, 2);
    let mut patient = Patient::new(&nodes, 1).await;
    for _ in 0..10 {
        patient.append_to_both("x").await;
    }

    let client = &mut patient.client;
    let lease = request(request::Operation::GrantLease(GrantLease { ttl_ms: 1000 }));
    assert_eq!(
        client.execute(lease).await,
        Answer::Error(ErrorCode::DefinitelyNotApplied, Reason::Malformed, 0)
    );

    let invented = Request { session: 1 << 40, sequence: 1, ..write("a", "1") };
    let refused = Answer::Error(ErrorCode::DefinitelyNotApplied, Reason::NotCaughtUp, 0);
    assert_eq!(client.execute(invented).await, refused);

    let mut watch = client.kv.watch(WatchRequest::default()).await.unwrap().into_inner();
    assert!(watch.message().await.unwrap().unwrap().error.unwrap().message.contains("no watches"));

    let checkpoint = nodes.data(1).join("shards-checkpoint");
    eventually("a checkpoint", async || checkpoint.exists().then_some(())).await;
    nodes.stop(1);
    assert!(start_error(&nodes.data(1), 0).await.ends_with("holds shards: add `--shards`"));
    let salvaged = cluster::backup::salvage(&nodes.data(1), 1, &nodes.data(1).join("backup"));
    assert!(salvaged.unwrap_err().to_string().contains("holds shards"));

    let mut bytes = std::fs::read(&checkpoint).unwrap();
    *bytes.iter_mut().rfind(|byte| **byte == b'x').unwrap() ^= 1;
    std::fs::write(&checkpoint, bytes).unwrap();
    assert!(start_error(&nodes.data(1), 2).await.contains("shards-checkpoint"));

    let mut single = Nodes::start(1, Bugs::NONE);
    Patient::new(&single, 1).await.execute(write("a", "1")).await;
    single.stop(1);
    assert!(start_error(&single.data(1), 2).await.contains("cannot get shards later"));
}

/// The directory was written by a single node with two shards: a checkpoint, and a journal after it.
#[tokio::test(start_paused = true)]
async fn the_files_of_version_1_open_whole() {
    simulate_time!();
    let mut nodes = start(1, 2);
    nodes.stop(1);
    nodes.replace_data(1, &Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata/data-of-shards-1"));
    nodes.start_again(1);
    assert_eq!(Patient::new(&nodes, 1).await.everything().await, ["a=1", "c=xxxxxx", "z=xxxxxx"]);
    assert_eq!(list(&nodes, 1).await.shards.len(), 3, "the two shards were split once");
}
