//! Random sequences of starts with wrong flags or directories, while a client writes to every
//! address. No acknowledged write may be lost, and no node with the right settings may stop.
//!
//! `SEQUENCES` is the number of sequences, and `SEQUENCE` the seed of the first one.
//!
//! The sequences leave out what no node can tell from a healthy cluster: a majority of nodes on
//! empty directories, or on those of one other cluster.

#![expect(clippy::unwrap_used, reason = "a test may fail where it stands")]

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use cluster::node::Config;
use cluster::proto::AddLearner;
use cluster::proto::change_request::Change;
use cluster::raft::NodeId;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{RngCore, SeedableRng};
use tokio::time::sleep;

use super::testbed::{Testbed, attempt, until};
use super::{downgrade, found, patient};
use crate::node::nodes::{Answer, read, write};
use crate::print_uncaptured;

/// The name of the cluster under test.
const OWN: &str = "own";
/// The name of another cluster with the same ids and addresses.
const TWIN: &str = "twin";
/// The name of other clusters that have one node each.
const ALONE: &str = "alone";
/// How many steps a sequence has. A step restarts one node, or all.
const STEPS: usize = 8;
/// How many sequences run at the same time. They mostly wait.
const AT_ONCE: u64 = 4;

/// How a node is started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Start {
    Right,
    NoPeers,
    MissingPeer,
    ExtraPeer,
    Join,
    OtherId,
    SwappedDirectory,
    EmptyDirectory,
    EmptyDirectoryAndNoPeers,
    TwinDirectory,
    LoneDirectory,
    /// A cluster of one node, with its right settings, takes the address.
    LoneCluster,
}

const MISTAKES: [Start; 11] = [
    Start::NoPeers,
    Start::MissingPeer,
    Start::ExtraPeer,
    Start::Join,
    Start::OtherId,
    Start::SwappedDirectory,
    Start::EmptyDirectory,
    Start::EmptyDirectoryAndNoPeers,
    Start::TwinDirectory,
    Start::LoneDirectory,
    Start::LoneCluster,
];

/// What the writing client shares with the operator.
#[derive(Default)]
struct Writes {
    acknowledged: Mutex<Vec<String>>,
    /// For each place, how often another cluster has taken or left it. The client's writes to that
    /// cluster do not count.
    takeovers: [AtomicU64; 5],
    is_done: AtomicBool,
}

/// Starts and stops the nodes of one sequence.
struct Operator {
    testbed: Testbed,
    random: ChaCha8Rng,
    /// How each node was last started. A node may have been refused, or have stopped since.
    started: BTreeMap<NodeId, Start>,
    writes: Arc<Writes>,
    /// The starts so far, for the message of a failure.
    history: Vec<String>,
}

impl Operator {
    fn below(&mut self, bound: u64) -> u64 {
        self.random.next_u64() % bound
    }

    fn config(&mut self, id: NodeId, start: Start) -> Config {
        let (other, empty) = ((id + self.below(2)) % 3 + 1, format!("empty{}", self.history.len()));
        let other = if other == id { other % 3 + 1 } else { other };
        let testbed = &self.testbed;
        let joins = Config { join: true, ..testbed.config(OWN, id, &[]) };
        let right = if id <= 3 { testbed.founder(OWN, id) } else { joins.clone() };
        match start {
            Start::Right => right,
            Start::NoPeers => testbed.config(OWN, id, &[]),
            Start::MissingPeer => testbed.config(OWN, id, &[other]),
            Start::ExtraPeer => testbed.config(OWN, id, &[1, 2, 3, 5]),
            Start::Join => joins,
            Start::OtherId => Config { data: right.data, ..testbed.founder(OWN, other) },
            Start::SwappedDirectory => Config { data: testbed.data(OWN, other), ..right },
            Start::EmptyDirectory => Config { data: testbed.data(&empty, id), ..right },
            Start::EmptyDirectoryAndNoPeers => patient(testbed.config(&empty, id, &[])),
            Start::TwinDirectory => Config { data: testbed.data(TWIN, id), ..right },
            Start::LoneDirectory => Config { data: testbed.data(ALONE, id), ..right },
            Start::LoneCluster => testbed.config(ALONE, id, &[]),
        }
    }

    /// Checks whether the nodes can tell this start from a right one.
    fn is_recognizable(&self, id: NodeId, start: Start) -> bool {
        let others = || self.started.iter().filter(|(other, _)| **other != id);
        match start {
            Start::EmptyDirectory | Start::TwinDirectory => {
                others().all(|(_, other)| *other != start)
            }
            Start::EmptyDirectoryAndNoPeers => others().any(|(_, other)| *other == Start::Right),
            _ => true,
        }
    }

    fn draw(&mut self, id: NodeId) -> Start {
        let start = MISTAKES[self.below(MISTAKES.len() as u64) as usize];
        if self.below(3) > 0 && self.is_recognizable(id, start) { start } else { Start::Right }
    }

    async fn start(&mut self, id: NodeId, start: Start) {
        let config = self.config(id, start);
        self.history.push(format!("{id}: {start:?}"));
        self.started.insert(id, start);
        if start == Start::LoneCluster {
            self.writes.takeovers[id as usize].fetch_add(1, SeqCst);
        }
        let result = self.testbed.start(id, config).await;
        if let (Start::Right | Start::LoneCluster, Err(error)) = (start, &result) {
            panic!("a healthy node was refused: {error}: {:?}", self.history);
        }
        if start == Start::EmptyDirectoryAndNoPeers {
            // The node must stop, but it needs a member that calls it. If it runs on, its writes
            // are found missing.
            for _ in 0..500 {
                if self.testbed.is_running(id) {
                    sleep(Duration::from_millis(20)).await;
                }
            }
        }
    }

    async fn stop(&mut self, id: NodeId) {
        let (start, result) = (self.started.remove(&id), self.testbed.stop(id).await);
        if let (Some(Start::Right | Start::LoneCluster), Err(error)) = (start, result) {
            panic!("a healthy node stopped: {error}: {:?}", self.history);
        }
        if start == Some(Start::LoneCluster) {
            self.writes.takeovers[id as usize].fetch_add(1, SeqCst);
        }
    }

    /// Creates the directories of the other clusters.
    async fn prepare(&mut self) {
        found(&mut self.testbed, TWIN).await;
        self.testbed.stop_all().await;
        for id in 1..=4 {
            self.testbed.start(id, self.testbed.config(ALONE, id, &[])).await.unwrap();
        }
        for id in 1..=4 {
            self.testbed.execute(id, write("owner", ALONE)).await;
        }
        self.testbed.stop_all().await;
    }

    /// Founds the cluster. The first start of node 3 may be wrong, and is then corrected as the
    /// refusal says.
    async fn found(&mut self) {
        let first = [Start::Right, Start::MissingPeer, Start::ExtraPeer, Start::Join];
        let first = first[self.below(4) as usize];
        for (id, start) in [(3, first), (1, Start::Right), (2, Start::Right)] {
            self.start(id, start).await;
        }
        self.testbed.execute(1, write("owner", OWN)).await;
        self.pause().await;
        self.stop(3).await;
        if let Err(error) = self.testbed.start(3, self.testbed.founder(OWN, 3)).await {
            assert!(error.to_string().contains("delete the directory"), "{error}");
            std::fs::remove_dir_all(self.testbed.data(OWN, 3)).unwrap();
        }
        self.stop(3).await;
        self.start(3, Start::Right).await;
        self.testbed.until_acquainted(OWN, &[1, 2, 3]).await;
    }

    async fn add_fourth(&mut self) {
        self.start(4, Start::Right).await;
        let address = self.testbed.peer_address(4).to_string();
        self.testbed.change(Change::AddLearner(AddLearner { id: 4, address })).await;
        let has_joined = async || self.testbed.status(4).await.members.contains(&1).then_some(());
        until("node 4 knows the members", has_joined).await;
        self.testbed.change(Change::Promote(4)).await;
        self.testbed.until_acquainted(OWN, &[1, 2, 3, 4]).await;
    }

    async fn pause(&mut self) {
        sleep(Duration::from_millis(100 + self.below(600))).await;
    }

    /// Stops these nodes, and starts them again in a random order.
    async fn restart(&mut self, mut ids: Vec<NodeId>, is_upgrade: bool) {
        for id in &ids {
            self.stop(*id).await;
            if is_upgrade {
                self.history.push(format!("{id}: upgrade"));
                downgrade(&self.testbed, OWN, *id);
            }
        }
        while !ids.is_empty() {
            let id = ids.swap_remove(self.below(ids.len() as u64) as usize);
            let start = self.draw(id);
            self.start(id, start).await;
            self.pause().await;
        }
    }

    /// Starts all nodes with the right settings, and reads what each cluster has acknowledged.
    async fn verify(&mut self, ids: &[NodeId]) -> usize {
        for id in ids {
            self.stop(*id).await;
        }
        for id in ids {
            self.start(*id, Start::Right).await;
        }
        let keys = std::mem::take(&mut *self.writes.acknowledged.lock().unwrap());
        for key in &keys {
            let value = self.testbed.execute(1, read(key)).await;
            assert_eq!(value, Answer::value(key), "a write was lost: {:?}", self.history);
        }
        for id in ids {
            assert_eq!(self.testbed.execute(*id, read("owner")).await, Answer::value(OWN));
        }
        for id in ids {
            self.stop(*id).await;
        }
        self.testbed.start_founders(TWIN, &[1, 2, 3]).await;
        for id in 1..=3 {
            let owner = self.testbed.execute(id, read("owner")).await;
            assert_eq!(owner, Answer::value(TWIN), "{:?}", self.history);
        }
        keys.len()
    }
}

/// Writes new keys to all addresses in turn, and records which writes were acknowledged.
async fn keep_writing(addresses: Vec<SocketAddr>, writes: Arc<Writes>) {
    for (number, (place, address)) in (1..).zip(addresses).cycle().enumerate() {
        if writes.is_done.load(SeqCst) {
            return;
        }
        let (key, takeovers) = (format!("key {number}"), &writes.takeovers[place]);
        let before = takeovers.load(SeqCst);
        let answer = attempt(address, write(&key, &key)).await;
        if answer == Some(Answer::Done)
            && before.is_multiple_of(2)
            && takeovers.load(SeqCst) == before
        {
            writes.acknowledged.lock().unwrap().push(key);
        }
        sleep(Duration::from_millis(10)).await;
    }
}

/// Runs one sequence. Returns the number of wrong starts and of acknowledged writes.
async fn sequence(seed: u64) -> (usize, usize) {
    let mut operator = Operator {
        testbed: Testbed::new(),
        random: ChaCha8Rng::seed_from_u64(seed),
        started: BTreeMap::new(),
        writes: Arc::default(),
        history: Vec::new(),
    };
    operator.prepare().await;
    operator.testbed.snapshot_entries = [0, 0, 20][operator.below(3) as usize];
    let addresses = (1..=4).map(|place| operator.testbed.client_address(place)).collect();
    let writer = tokio::spawn(keep_writing(addresses, Arc::clone(&operator.writes)));
    operator.found().await;
    if operator.below(3) == 0 {
        operator.add_fourth().await;
    }
    let ids: Vec<NodeId> = operator.started.keys().copied().collect();
    if operator.below(4) == 0 {
        operator.restart(ids.clone(), true).await;
    }
    for _ in 0..STEPS {
        let one = vec![ids[operator.below(ids.len() as u64) as usize]];
        let chosen = if operator.below(6) == 0 { ids.clone() } else { one };
        operator.restart(chosen, false).await;
    }
    operator.writes.is_done.store(true, SeqCst);
    writer.await.unwrap();
    let is_wrong = |line: &&String| !line.ends_with("Right") && !line.ends_with("upgrade");
    (operator.history.iter().filter(is_wrong).count(), operator.verify(&ids).await)
}

#[test]
fn wrong_starts_lose_no_write_and_stop_no_healthy_node() {
    let setting = |name, default| std::env::var(name).map_or(default, |text| text.parse().unwrap());
    let (first, count): (u64, u64) = (setting("SEQUENCE", 0), setting("SEQUENCES", AT_ONCE));
    let (next, results) = (AtomicU64::new(first), Mutex::new(Vec::new()));
    let work = || {
        let seeds = std::iter::repeat_with(|| next.fetch_add(1, SeqCst));
        for seed in seeds.take_while(|seed| *seed < first + count) {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            let thread = std::thread::Builder::new().name(format!("SEQUENCE={seed}"));
            let run = thread.spawn(move || runtime.unwrap().block_on(sequence(seed)));
            let result = run.unwrap().join().map_err(|_| seed);
            results.lock().unwrap().push(result);
        }
    };
    std::thread::scope(|scope| (0..AT_ONCE).for_each(|_| drop(scope.spawn(work))));
    let results = results.into_inner().unwrap();
    let failed: Vec<u64> = results.iter().filter_map(|result| result.err()).collect();
    assert!(failed.is_empty(), "{} of {count} sequences failed: {failed:?}", failed.len());
    let (starts, writes) =
        results.iter().flatten().fold((0_usize, 0_usize), |(a, b), (c, d)| (a + c, b + d));
    assert!(writes > 0, "no write was acknowledged");
    print_uncaptured(&format!("{count} sequences: {starts} wrong starts, {writes} writes kept"));
}
