//! Runs nodes on threads of this process, in simulated time, with a client that returns typed answers.

#![expect(clippy::unwrap_used, reason = "a test may fail where it stands")]

pub(crate) mod child;
mod folder;
pub(crate) mod processes;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;
use std::time::Duration;

use bytes::Bytes;
use cluster::bug::Bugs;
use cluster::node::{Config, Listeners, Listening, NodeError, Options, serve_with};
use cluster::proto::admin_client::AdminClient;
use cluster::proto::kv_client::KvClient;
use cluster::proto::{
    Cas, ChangeRequest, Consistency, Delete, Error, ErrorCode, OpenSessionRequest, Read, ReadKind,
    ReadStateRequest, ReadStateResponse, Reason, Request, Response, Role, StatusRequest,
    StatusResponse, TransferRequest, TransferResponse, Write, change_request,
    open_session_response, request, response,
};
use cluster::raft::NodeId;
use cluster::wal::Directory;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};
use tonic::transport::Channel;

use crate::simulated_time;
pub(crate) use folder::Folder;

const TIMEOUT: Duration = Duration::from_secs(60);
/// The shortest election timeout.
pub(crate) const ELECTION: Duration = Duration::from_millis(300);

/// A cluster whose nodes run on threads of this process. Dropping it stops all nodes.
pub(crate) struct Nodes {
    directory: Folder,
    addresses: BTreeMap<NodeId, (SocketAddr, SocketAddr)>,
    running: BTreeMap<NodeId, RunningNode>,
    /// The initial members. All other nodes join later.
    founders: BTreeSet<NodeId>,
    bugs: Bugs,
    options: Options,
    adjust: fn(&mut Config),
}

struct RunningNode {
    stop: oneshot::Sender<()>,
    thread: JoinHandle<Result<(), NodeError>>,
}

impl Nodes {
    pub(crate) fn start(count: NodeId, bugs: Bugs) -> Nodes {
        Nodes::start_with(count, bugs, |_| {})
    }

    /// Starts a cluster with adjusted settings for each node.
    pub(crate) fn start_with(count: NodeId, bugs: Bugs, adjust: fn(&mut Config)) -> Nodes {
        Nodes::start_with_options(count, bugs, Options::default(), adjust)
    }

    /// Like [`Nodes::start_with`], and gives every node these options, also one that joins later.
    pub(crate) fn start_with_options(
        count: NodeId,
        bugs: Bugs,
        options: Options,
        adjust: fn(&mut Config),
    ) -> Nodes {
        cluster::log::silence();
        let mut nodes = Nodes {
            addresses: child::addresses(count),
            directory: Folder::new(),
            running: BTreeMap::new(),
            founders: (1..=count).collect(),
            bugs,
            options,
            adjust,
        };
        nodes.ids().for_each(|id| nodes.run(id));
        nodes
    }

    /// Starts a new node that waits until a leader contacts it.
    pub(crate) fn join(&mut self, id: NodeId) {
        self.addresses.insert(id, child::addresses(1)[&1]);
        self.run(id);
    }

    /// Requests a membership change, and returns the error if there is one.
    pub(crate) async fn change(&self, id: NodeId, change: change_request::Change) -> Option<Error> {
        let request = ChangeRequest { deadline_ms: 5000, change: Some(change) };
        let mut client = self.admin(id).await.unwrap();
        timeout(TIMEOUT, client.change(request)).await.unwrap().unwrap().into_inner().error
    }

    /// Retries a membership change until the leader accepts it.
    pub(crate) async fn change_when_ready(&self, id: NodeId, change: change_request::Change) {
        for _ in 0..200 {
            let Some(error) = self.change(id, change.clone()).await else { return };
            let later = [Reason::NotCaughtUp, Reason::ChangePending];
            assert!(later.contains(&error.reason()), "{error:?}");
            sleep(Duration::from_millis(20)).await;
        }
        panic!("{change:?} was never accepted");
    }

    pub(crate) async fn transfer(&self, id: NodeId, to: NodeId) -> TransferResponse {
        let mut client = self.admin(id).await.unwrap();
        let request = TransferRequest { to, deadline_ms: 5000 };
        timeout(TIMEOUT, client.transfer(request)).await.unwrap().unwrap().into_inner()
    }

    pub(crate) fn peer_address(&self, id: NodeId) -> String {
        self.addresses[&id].0.to_string()
    }

    pub(crate) fn client_address(&self, id: NodeId) -> SocketAddr {
        self.addresses[&id].1
    }

    pub(crate) fn data(&self, id: NodeId) -> PathBuf {
        self.directory.path().join(format!("data-{id}"))
    }

    async fn admin(&self, id: NodeId) -> Option<AdminClient<Channel>> {
        AdminClient::connect(format!("http://{}", self.addresses[&id].1)).await.ok()
    }

    pub(crate) fn ids(&self) -> impl Iterator<Item = NodeId> + use<> {
        self.addresses.keys().copied().collect::<Vec<_>>().into_iter()
    }

    pub(crate) fn bug_counters(&self, id: NodeId) -> PathBuf {
        self.directory.path().join(format!("bug-counters-{id}"))
    }

    /// Stops a node, and checks that it stopped without an error.
    pub(crate) fn stop(&mut self, id: NodeId) {
        let RunningNode { stop, thread } = self.running.remove(&id).unwrap();
        drop(stop);
        thread.join().unwrap().unwrap();
    }

    /// Replaces the data of a stopped node with a copy of the files in `source`.
    pub(crate) fn replace_data(&self, id: NodeId, source: &Path) {
        self.wipe(id);
        let data = self.directory.path().join(format!("data-{id}"));
        std::fs::create_dir(&data).unwrap();
        for file in std::fs::read_dir(source).unwrap().map(Result::unwrap) {
            std::fs::copy(file.path(), data.join(file.file_name())).unwrap();
        }
    }

    /// Deletes the data of a stopped node.
    pub(crate) fn wipe(&self, id: NodeId) {
        std::fs::remove_dir_all(self.directory.path().join(format!("data-{id}"))).unwrap();
    }

    /// Waits until a node has stopped on its own, and returns the reason.
    pub(crate) async fn ended(&mut self, id: NodeId) -> NodeError {
        let RunningNode { stop, thread } = self.running.remove(&id).unwrap();
        let search = async {
            while !thread.is_finished() {
                sleep(Duration::from_millis(10)).await;
            }
        };
        timeout(TIMEOUT, search).await.expect("it runs on");
        drop(stop);
        thread.join().unwrap().unwrap_err()
    }

    /// Restarts a stopped node with its old data and addresses.
    pub(crate) fn start_again(&mut self, id: NodeId) {
        self.run(id);
    }

    /// Like [`Nodes::start_again`], but tells the node to join instead of naming the initial
    /// members.
    pub(crate) fn start_again_to_join(&mut self, id: NodeId) {
        self.founders.remove(&id);
        self.start_again(id);
    }

    pub(crate) fn restart_all(&mut self) {
        self.ids().for_each(|id| self.stop(id));
        self.ids().for_each(|id| self.start_again(id));
    }

    fn run(&mut self, id: NodeId) {
        let (peer, client) = self.addresses[&id];
        let mut config = Config::new(id, self.directory.path().join(format!("data-{id}")));
        config.join = !self.founders.contains(&id);
        let founders = self.addresses.iter().filter(|(other, _)| self.founders.contains(other));
        let others = founders.filter(|(other, _)| **other != id && !config.join);
        config.peers = others.map(|(other, (peer, _))| (*other, *peer)).collect();
        config.heartbeat = Duration::from_millis(50);
        config.election = ELECTION;
        config.segment_size = 64 << 10;
        config.bugs = self.bugs;
        config.marks = Some(self.bug_counters(id));
        (self.adjust)(&mut config);

        let (stop, stopped) = oneshot::channel::<()>();
        let (ready, is_ready) = mpsc::channel();
        let options = self.options.clone();
        let thread = std::thread::spawn(move || {
            let disk = Arc::new(Directory::open(&config.data)?);
            block_on(async {
                let listeners = Listeners::bind(peer, client).await?;
                let announce = move |_: &Listening| ready.send(()).map_err(std::io::Error::other);
                let stop = async { drop(stopped.await) };
                serve_with(config, options, disk, listeners, announce, stop).await
            })
        });

        is_ready.recv_timeout(TIMEOUT).unwrap();
        self.running.insert(id, RunningNode { stop, thread });
    }

    /// Waits until all running nodes agree on a leader, and returns it.
    pub(crate) async fn leader(&self) -> NodeId {
        let search = async {
            loop {
                let mut votes: BTreeMap<NodeId, usize> = BTreeMap::new();
                let mut claims = Vec::new();
                for id in self.running.keys() {
                    let Some(status) = self.status(*id).await else { continue };
                    *votes.entry(status.leader).or_default() += 1;
                    if status.role() == Role::Leader {
                        claims.push(*id);
                    }
                }

                let agreed = |id: &&NodeId| votes.get(id) == Some(&self.running.len());
                if let Some(leader) = claims.iter().find(agreed) {
                    // Time passes only when the leader has committed its first entry.
                    sleep(Duration::from_millis(10)).await;
                    // With a seeded bug, a rival of the same instant may have taken over meanwhile.
                    let status = self.status(*leader).await;
                    if status.is_some_and(|status| status.role() == Role::Leader) {
                        return *leader;
                    }
                }
                sleep(Duration::from_millis(10)).await;
            }
        };

        timeout(TIMEOUT, search).await.expect("no leader in time")
    }

    pub(crate) async fn status(&self, id: NodeId) -> Option<StatusResponse> {
        let mut client = self.admin(id).await?;
        client.status(StatusRequest {}).await.ok().map(tonic::Response::into_inner)
    }

    /// Waits until all running nodes have applied the same entries, and returns their states.
    pub(crate) async fn states(&self) -> Vec<ReadStateResponse> {
        let search = async {
            loop {
                let mut states = Vec::new();
                for id in self.running.keys() {
                    let mut client = self.admin(*id).await.unwrap();
                    states.push(
                        client.read_state(ReadStateRequest { at: 0 }).await.unwrap().into_inner(),
                    );
                }
                if states.iter().all(|state| state.applied == states[0].applied) {
                    return states;
                }
                sleep(Duration::from_millis(10)).await;
            }
        };
        timeout(TIMEOUT, search).await.expect("a node did not catch up")
    }

    /// Waits until the status of a node satisfies a condition.
    pub(crate) async fn until(
        &self,
        id: NodeId,
        holds: impl Fn(&StatusResponse) -> bool,
    ) -> StatusResponse {
        let search = async {
            loop {
                match self.status(id).await {
                    Some(status) if holds(&status) => return status,
                    _ => sleep(Duration::from_millis(10)).await,
                }
            }
        };
        timeout(TIMEOUT, search).await.expect("it never came to that")
    }

    pub(crate) async fn client(&self, id: NodeId) -> Client {
        Client::connect(self.addresses[&id].1).await.unwrap()
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        // Each node takes a while to stop, so all get their signal before the first one is awaited.
        let threads = std::mem::take(&mut self.running).into_values().map(|node| node.thread);
        threads.collect::<Vec<_>>().into_iter().for_each(|thread| drop(thread.join()));
    }
}

/// A client of one node.
#[derive(Clone)]
pub(crate) struct Client {
    pub(crate) kv: KvClient<Channel>,
    pub(crate) forward: bool,
    pub(crate) deadline_ms: u32,
    pub(crate) last: Option<Response>,
}

/// The answer to a client request.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Answer {
    Value(Option<Bytes>),
    Done,
    Swapped,
    Mismatch,
    Error(ErrorCode, Reason, NodeId),
    Other(response::Outcome),
}

impl Answer {
    pub(crate) fn value(text: &str) -> Answer {
        Answer::Value(Some(bytes(text)))
    }

    fn of(response: Response) -> Answer {
        match response.outcome.expect("an answer without an outcome") {
            response::Outcome::Read(read) => Answer::Value(read.value),
            response::Outcome::Done(_) => Answer::Done,
            response::Outcome::Cas(cas) if cas.swapped => Answer::Swapped,
            response::Outcome::Cas(_) => Answer::Mismatch,
            response::Outcome::Error(e) => Answer::Error(e.code(), e.reason(), e.leader),
            other => Answer::Other(other),
        }
    }
}

impl Client {
    pub(crate) async fn connect(address: SocketAddr) -> Option<Client> {
        let kv = KvClient::connect(format!("http://{address}")).await.ok()?;
        Some(Client { kv, forward: false, deadline_ms: 5000, last: None })
    }

    /// Like [`Client::execute`], but returns `None` if no typed answer arrives in time.
    pub(crate) async fn attempt(&mut self, request: Request) -> Option<Answer> {
        let forward = self.forward;
        let deadline_ms = self.deadline_ms;
        let call = self.kv.execute(Request { forward, deadline_ms, ..request });
        let response = timeout(TIMEOUT, call).await.ok()?.ok()?.into_inner();
        self.last = Some(response.clone());
        Some(Answer::of(response))
    }

    pub(crate) async fn execute(&mut self, request: Request) -> Answer {
        self.attempt(request).await.expect("an answer in time")
    }

    /// Returns how the last read was answered.
    pub(crate) fn read_kind(&self) -> Option<ReadKind> {
        match self.last.as_ref()?.outcome.as_ref()? {
            response::Outcome::Read(read) => Some(read.kind()),
            _ => None,
        }
    }

    /// Returns the message of the last error.
    pub(crate) fn message(&self) -> String {
        match self.last.as_ref().and_then(|last| last.outcome.as_ref()) {
            Some(response::Outcome::Error(error)) => error.message.clone(),
            _ => String::new(),
        }
    }

    pub(crate) async fn open_session(&mut self) -> Result<u64, Error> {
        let forward = self.forward;
        let deadline_ms = self.deadline_ms;
        let call = self.kv.open_session(OpenSessionRequest { forward, deadline_ms });
        match timeout(TIMEOUT, call).await.unwrap().unwrap().into_inner().outcome {
            Some(open_session_response::Outcome::Session(session)) => Ok(session),
            Some(open_session_response::Outcome::Error(error)) => Err(error),
            None => panic!("an answer without an outcome"),
        }
    }
}

pub(crate) fn read(key: &str) -> Request {
    request(request::Operation::Read(Read { key: bytes(key), consistency: 0 }))
}

pub(crate) fn stale_read(key: &str) -> Request {
    let consistency = Consistency::Stale.into();
    request(request::Operation::Read(Read { key: bytes(key), consistency }))
}

pub(crate) fn lease_read(key: &str) -> Request {
    let consistency = Consistency::Lease.into();
    request(request::Operation::Read(Read { key: bytes(key), consistency }))
}

pub(crate) fn write(key: &str, value: &str) -> Request {
    request(request::Operation::Write(Write { key: bytes(key), value: bytes(value) }))
}

pub(crate) fn cas(key: &str, from: Option<&str>, to: &str) -> Request {
    let key = bytes(key);
    let from = from.map(bytes);
    let to = bytes(to);
    request(request::Operation::Cas(Cas { key, from, to }))
}

pub(crate) fn delete(key: &str) -> Request {
    request(request::Operation::Delete(Delete { key: bytes(key) }))
}

pub(crate) fn request(operation: request::Operation) -> Request {
    Request { operation: Some(operation), ..Request::default() }
}

fn bytes(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

/// Runs a future on a new runtime, in simulated time.
#[tokio::main(flavor = "current_thread", start_paused = true)]
pub(crate) async fn block_on<T>(future: impl Future<Output = T>) -> T {
    simulated_time::follow();
    future.await
}
