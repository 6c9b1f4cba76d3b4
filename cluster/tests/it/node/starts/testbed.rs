//! Addresses and data directories on which a test starts nodes with any settings.
//!
//! Every refused start is checked: it must leave its directory exactly as it was.

#![expect(clippy::unwrap_used, reason = "a test may fail where it stands")]

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, SystemTime};

use cluster::node::{Config, Listeners, NodeError, Options, serve_with};
use cluster::proto::admin_client::AdminClient;
use cluster::proto::shards_client::ShardsClient;
use cluster::proto::{
    ChangeRequest, Error, ErrorCode, ListShardsRequest, ListShardsResponse, Reason, Request,
    StatusRequest, StatusResponse, change_request,
};
use cluster::raft::NodeId;
use cluster::wal::Directory;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use crate::node::nodes::{Answer, Client, Folder, block_on, child};

/// The time limit of every wait.
const TIMEOUT: Duration = Duration::from_secs(20);
/// The shortest election timeout.
pub(super) const ELECTION: Duration = Duration::from_millis(150);

/// The number of a pair of addresses. Node N normally runs at place N.
pub(super) type Place = u64;

/// Five places, and the nodes that run on them. Dropping it stops all nodes.
pub(super) struct Testbed {
    directory: Folder,
    /// The peer address and the client address of each place.
    addresses: BTreeMap<Place, (SocketAddr, SocketAddr)>,
    running: BTreeMap<Place, RunningNode>,
    pub(super) snapshot_entries: u64,
    /// The `--shards` of [`Testbed::start`], or 0.
    pub(super) shards: u32,
}

struct RunningNode {
    stop: oneshot::Sender<()>,
    thread: JoinHandle<Result<(), NodeError>>,
}

impl Testbed {
    pub(super) fn new() -> Testbed {
        cluster::log::silence();
        Testbed {
            directory: Folder::new(),
            addresses: child::addresses(5),
            running: BTreeMap::new(),
            snapshot_entries: 0,
            shards: 0,
        }
    }

    /// Returns the settings of node `id` at its own place, in the directory `{name}-{id}`.
    pub(super) fn config(&self, name: &str, id: NodeId, peers: &[NodeId]) -> Config {
        let mut config = Config::new(id, self.data(name, id));
        let peers = peers.iter().filter(|peer| **peer != id);
        config.peers = peers.map(|peer| (*peer, self.peer_address(*peer))).collect();
        config.heartbeat = ELECTION / 3;
        config.election = ELECTION;
        config.segment_size = 64 << 10;
        config.snapshot_entries = self.snapshot_entries;
        config
    }

    /// Returns the right settings of a founder of the three nodes in the directories `{name}-N`.
    pub(super) fn founder(&self, name: &str, id: NodeId) -> Config {
        self.config(name, id, &[1, 2, 3])
    }

    pub(super) fn data(&self, name: &str, id: NodeId) -> PathBuf {
        self.directory.path().join(format!("{name}-{id}"))
    }

    pub(super) fn peer_address(&self, place: Place) -> SocketAddr {
        self.addresses[&place].0
    }

    pub(super) fn client_address(&self, place: Place) -> SocketAddr {
        self.addresses[&place].1
    }

    /// Starts a node at a free place, and waits until it serves or is refused.
    pub(super) async fn start(&mut self, place: Place, config: Config) -> Result<(), NodeError> {
        self.start_with(place, config, self.shards).await
    }

    /// Like [`Testbed::start`], with this `--shards`.
    pub(super) async fn start_with(
        &mut self,
        place: Place,
        config: Config,
        shards: u32,
    ) -> Result<(), NodeError> {
        let (peer, client) = self.addresses[&place];
        let (stop, stopped) = oneshot::channel::<()>();
        let (ready, is_ready) = oneshot::channel();
        let thread = std::thread::spawn(move || {
            block_on(async {
                let listeners = Listeners::bind(peer, client).await.unwrap();
                let announce = move || ready.send(()).map_err(|()| std::io::Error::other("gone"));
                serve(config, shards, listeners, announce, stopped).await
            })
        });
        if tokio::time::timeout(TIMEOUT, is_ready).await.unwrap().is_err() {
            return thread.join().unwrap();
        }
        self.running.insert(place, RunningNode { stop, thread });
        Ok(())
    }

    /// Starts these founders of `name` with the right settings.
    pub(super) async fn start_founders(&mut self, name: &str, ids: &[NodeId]) {
        for id in ids {
            self.start(*id, self.founder(name, *id)).await.unwrap();
        }
    }

    /// Stops the node at a place, if there is one. Returns its error if it had stopped by itself.
    pub(super) async fn stop(&mut self, place: Place) -> Result<(), NodeError> {
        let Some(RunningNode { stop, thread }) = self.running.remove(&place) else { return Ok(()) };
        drop(stop);
        until("the node stops", async || thread.is_finished().then_some(())).await;
        thread.join().unwrap()
    }

    /// Stops all nodes at once, and checks that none had stopped by itself.
    pub(super) async fn stop_all(&mut self) {
        self.end_all().await.into_iter().for_each(|(_, result)| result.unwrap());
    }

    /// Stops all nodes at once. Returns the errors of those that had stopped by themselves.
    pub(super) async fn end_all(&mut self) -> Vec<(Place, Result<(), NodeError>)> {
        let places: Vec<Place> = self.running.keys().copied().collect();
        let threads = self.signal_all();
        let are_finished = async || threads.iter().all(JoinHandle::is_finished).then_some(());
        until("the nodes stop", are_finished).await;
        places.into_iter().zip(threads.into_iter().map(|thread| thread.join().unwrap())).collect()
    }

    /// Tells all nodes to stop, and returns their threads.
    fn signal_all(&mut self) -> Vec<JoinHandle<Result<(), NodeError>>> {
        std::mem::take(&mut self.running).into_values().map(|node| node.thread).collect()
    }

    pub(super) fn is_running(&self, place: Place) -> bool {
        self.running.get(&place).is_some_and(|node| !node.thread.is_finished())
    }

    /// Waits until a node has stopped by itself, and returns the reason.
    pub(super) async fn ended(&mut self, place: Place) -> String {
        until("the node stops by itself", async || (!self.is_running(place)).then_some(())).await;
        self.stop(place).await.unwrap_err().to_string()
    }

    /// Waits until the nodes at these places hold each other's identities on disk.
    pub(super) async fn until_acquainted(&self, name: &str, ids: &[NodeId]) {
        let size = |id: &NodeId| self.data(name, *id).join("identity").metadata().unwrap().len();
        let least = 12 + 16 * ids.len() as u64;
        until("the nodes meet", async || ids.iter().all(|id| size(id) >= least).then_some(()))
            .await;
    }

    pub(super) async fn status(&self, place: Place) -> StatusResponse {
        let mut admin = AdminClient::connect(self.url(place)).await.unwrap();
        admin.status(StatusRequest {}).await.unwrap().into_inner()
    }

    /// Retries a membership change on the founders until one has made it, or finds it made.
    pub(super) async fn change(&self, change: change_request::Change) {
        let mut places = (1..=3).cycle();
        let attempt = async || {
            let address = self.url(places.next()?);
            let request = ChangeRequest { deadline_ms: 2000, change: Some(change.clone()) };
            let answer = AdminClient::connect(address).await.ok()?.change(request).await.ok()?;
            let reason = answer.into_inner().error.map(|error| error.reason());
            matches!(reason, None | Some(Reason::InvalidChange)).then_some(())
        };
        until("the members change", attempt).await;
    }

    /// Asks for a removal until the leader, which is at one of the `places`, has made or refused it.
    pub(super) async fn remove(&self, places: &[Place], id: NodeId) -> Result<(), Error> {
        let mut places = places.iter().cycle();
        let attempt = async || {
            let place = *places.next()?;
            let status = self.status(place).await;
            if status.leader == place && !status.members.contains(&id) {
                return (status.commit >= status.configured).then_some(Ok(()));
            }
            let change = Some(change_request::Change::Remove(id));
            let mut admin = AdminClient::connect(self.url(place)).await.ok()?;
            let answer = admin.change(ChangeRequest { deadline_ms: 2000, change }).await.ok()?;
            let is_about_shards = |error: &Error| {
                error.code() == ErrorCode::DefinitelyNotApplied
                    && error.reason() == Reason::ChangePending
                    && error.message.contains("would lose its majority")
            };
            answer.into_inner().error.filter(is_about_shards).map(Err)
        };
        until("the leader decides on a removal", attempt).await
    }

    pub(super) async fn list_shards(&self, place: Place) -> ListShardsResponse {
        let mut shards = ShardsClient::connect(self.url(place)).await.unwrap();
        shards.list(ListShardsRequest::default()).await.unwrap().into_inner()
    }

    fn url(&self, place: Place) -> String {
        format!("http://{}", self.client_address(place))
    }

    /// Retries a request at a place until the answer is no error.
    pub(super) async fn execute(&self, place: Place, request: Request) -> Answer {
        let address = self.client_address(place);
        let succeeded = |answer: &Answer| !matches!(answer, Answer::Error(..));
        until("a request succeeds", async || {
            attempt(address, request.clone()).await.filter(succeeded)
        })
        .await
    }
}

impl Drop for Testbed {
    fn drop(&mut self) {
        self.signal_all().into_iter().for_each(|thread| drop(thread.join()));
    }
}

/// Runs a node. If it is refused, checks that no file has changed.
async fn serve(
    config: Config,
    shards: u32,
    listeners: Listeners,
    announce: impl FnOnce() -> std::io::Result<()>,
    stopped: oneshot::Receiver<()>,
) -> Result<(), NodeError> {
    let data = config.data.clone();
    let mut options = Options::default();
    options.shards = shards;
    let directory = Arc::new(Directory::open(&data)?);
    let before = files(&data);
    let mut was_ready = false;
    let ready = |_: &_| {
        was_ready = true;
        announce()
    };
    let stop = async { drop(stopped.await) };
    let result =
        serve_with(config, options, Arc::<Directory>::clone(&directory), listeners, ready, stop)
            .await;
    assert!(was_ready || files(&data) == before, "a refused start has written: {result:?}");
    result
}

/// Returns why a start is refused, if it is. The node ends before it talks to any other.
pub(super) async fn try_start(config: Config, shards: u32) -> Result<(), NodeError> {
    let listeners = Listeners::bind(config.listen_peer, config.listen_client).await?;
    let end = || Err(std::io::ErrorKind::Interrupted.into());
    match serve(config, shards, listeners, end, oneshot::channel().1).await {
        Err(NodeError::Start(error)) if error.kind() == std::io::ErrorKind::Interrupted => Ok(()),
        result => result,
    }
}

/// Returns the time of the last write and the content of each file.
fn files(data: &Path) -> BTreeMap<PathBuf, (SystemTime, Vec<u8>)> {
    let read = |path: PathBuf| {
        let state = (path.metadata().unwrap().modified().unwrap(), std::fs::read(&path).unwrap());
        (path, state)
    };
    data.read_dir().unwrap().map(|entry| read(entry.unwrap().path())).collect()
}

/// Sends a request once. The node may forward it.
pub(super) async fn attempt(address: SocketAddr, request: Request) -> Option<Answer> {
    let client = Client::connect(address).await?;
    Client { forward: true, deadline_ms: 300, ..client }.attempt(request).await
}

/// Repeats `look` until it returns a value.
pub(super) async fn until<T>(what: &str, mut look: impl AsyncFnMut() -> Option<T>) -> T {
    let start = Instant::now();
    loop {
        if let Some(found) = look().await {
            return found;
        }
        assert!(start.elapsed() < TIMEOUT, "waited in vain until {what}");
        sleep(Duration::from_millis(10)).await;
    }
}
