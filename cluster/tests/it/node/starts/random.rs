//! Random sequences of starts with wrong flags or directories, while a client writes to every
//! address. No acknowledged write may be lost, and no node with the right settings may stop. A
//! refused start must change no file, and the start that the refusal advises must work.
//!
//! The cluster is plain, has shards, or was restored from a backup. If it has four nodes, the
//! sequence ends with the removal of one while another is down.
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

use cluster::backup::{self, Target};
use cluster::node::{Config, NodeError};
use cluster::proto::change_request::Change;
use cluster::proto::request::Operation;
use cluster::proto::response::Outcome;
use cluster::proto::{AddLearner, Range};
use cluster::raft::NodeId;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use tokio::time::sleep;

use super::advice::{Flags, SHARDS, remove_first};
use super::testbed::{ELECTION, Testbed, attempt, try_start, until};
use super::{downgrade, found, patient};
use crate::node::nodes::{Answer, block_on, read, request, write};
use crate::print_uncaptured;
use crate::simulated_time::is_alone;

/// The name of the cluster under test.
const OWN: &str = "own";
/// The name of another cluster with the same ids and addresses.
const TWIN: &str = "twin";
/// The name of other clusters that have one node each.
const ALONE: &str = "alone";
/// The name of another cluster that was restored from a backup, and has never run.
const RESTORED: &str = "restored";
/// How many steps a sequence has. A step restarts one node, or all. The fourth node takes half.
const STEPS: usize = 8;

/// How the cluster under test was founded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Origin {
    Plain,
    Shards,
    Restore,
}

/// How a node is started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Start {
    Right,
    NoPeers,
    MissingPeer,
    ExtraPeer,
    Join,
    /// `--shards` is missing or extra.
    WrongShards,
    OtherShardCount,
    OtherId,
    SwappedDirectory,
    EmptyDirectory,
    EmptyDirectoryAndNoPeers,
    TwinDirectory,
    LoneDirectory,
    RestoredDirectory,
    /// A cluster of one node, with its right settings, takes the address.
    LoneCluster,
}

const MISTAKES: [Start; 14] = [
    Start::NoPeers,
    Start::MissingPeer,
    Start::ExtraPeer,
    Start::Join,
    Start::WrongShards,
    Start::OtherShardCount,
    Start::OtherId,
    Start::SwappedDirectory,
    Start::EmptyDirectory,
    Start::EmptyDirectoryAndNoPeers,
    Start::TwinDirectory,
    Start::LoneDirectory,
    Start::RestoredDirectory,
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
    origin: Origin,
    /// The ID of the cluster under test.
    cluster: u64,
    /// How each node was last started. A node may have been refused, or have stopped since.
    started: BTreeMap<NodeId, Start>,
    writes: Arc<Writes>,
    /// The starts so far, for the message of a failure.
    history: Vec<String>,
    counts: Counts,
}

/// What a sequence has tried.
#[derive(Debug, Default)]
struct Counts {
    wrong_starts: usize,
    /// The refused starts and removals whose advice was followed.
    refusals: usize,
    removals: usize,
    writes: usize,
}

impl Operator {
    fn below(&mut self, bound: u64) -> u64 {
        self.random.next_u64() % bound
    }

    fn flags(&mut self, id: NodeId, start: Start) -> Flags {
        let other = (id + self.below(2)) % 3 + 1;
        let empty = format!("empty{}", self.history.len());
        let other = if other == id { other % 3 + 1 } else { other };

        let testbed = &self.testbed;
        let joins = Config { join: true, cluster: self.cluster, ..testbed.config(OWN, id, &[]) };
        let right = if id <= 3 { testbed.founder(OWN, id) } else { joins.clone() };

        let shards = match start {
            Start::WrongShards => SHARDS - testbed.shards,
            Start::OtherShardCount => 2 * SHARDS,
            Start::LoneCluster => 0,
            _ => testbed.shards,
        };

        let config = match start {
            Start::Right | Start::WrongShards | Start::OtherShardCount => right,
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
            Start::RestoredDirectory => Config { data: testbed.data(RESTORED, id), ..right },
            Start::LoneCluster => testbed.config(ALONE, id, &[]),
        };
        Flags { config, shards }
    }

    /// Checks whether the nodes can tell this start from a right one.
    fn is_recognizable(&self, id: NodeId, start: Start) -> bool {
        let others = || self.started.iter().filter(|(other, _)| **other != id);
        match start {
            Start::EmptyDirectory | Start::TwinDirectory | Start::RestoredDirectory => {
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
        let flags = self.flags(id, start);
        self.history.push(format!("{id}: {start:?}"));
        self.counts.wrong_starts += usize::from(start != Start::Right);
        self.started.insert(id, start);
        if start == Start::LoneCluster {
            self.writes.takeovers[id as usize].fetch_add(1, SeqCst);
        }
        if let Err(error) = self.testbed.start_with(id, flags.config.clone(), flags.shards).await {
            let is_healthy = matches!(start, Start::Right | Start::LoneCluster);
            assert!(!is_healthy, "a healthy node was refused: {error}: {:?}", self.history);
            return self.follow_advice(id, flags, error).await;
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

    /// Starts a node as its refusal advises. Another cluster's directory may need a second change of
    /// the flags, and its node does not go on to run.
    async fn follow_advice(&mut self, id: NodeId, mut flags: Flags, mut refusal: NodeError) {
        let right = self.flags(id, Start::Right);
        for is_last in [false, true] {
            self.counts.refusals += 1;
            flags = flags.advised(&refusal.to_string(), &right, &self.testbed);
            let Flags { config, shards } = flags.clone();
            let is_own = config.data == right.config.data;
            let result = if is_own {
                self.history.push(format!("{id}: as advised"));
                self.started.insert(id, Start::Right);
                self.testbed.start_with(id, config, shards).await
            } else {
                try_start(config, shards).await
            };
            let Err(next) = result else { return };
            assert!(!is_own && !is_last, "{refusal}; and then: {next}: {:?}", self.history);
            refusal = next;
        }
    }

    async fn stop(&mut self, id: NodeId) {
        let start = self.started.remove(&id);
        let result = self.testbed.stop(id).await;
        if let (Some(Start::Right | Start::LoneCluster), Err(error)) = (start, result) {
            panic!("a healthy node stopped: {error}: {:?}", self.history);
        }
        if start == Some(Start::LoneCluster) {
            self.writes.takeovers[id as usize].fetch_add(1, SeqCst);
        }
    }

    /// Creates the directories of the other clusters, and those of a restored one.
    async fn prepare(&mut self) {
        found(&mut self.testbed, TWIN).await;
        self.testbed.stop_all().await;
        for id in 1..=4 {
            self.testbed.start_with(id, self.testbed.config(ALONE, id, &[]), 0).await.unwrap();
        }
        for id in 1..=4 {
            self.testbed.execute(id, write("owner", ALONE)).await;
            self.testbed.execute(id, write("saved", "saved")).await;
        }
        self.testbed.stop_all().await;
        backup::salvage(&self.testbed.data(ALONE, 1), 1, &self.testbed.data("backup", 1)).unwrap();
        self.restore(RESTORED);
        if self.origin == Origin::Restore {
            self.cluster = self.restore(OWN);
            self.writes.acknowledged.lock().unwrap().push("saved".to_owned());
        }
    }

    /// Restores the three founders of `name`, and returns the ID of their cluster.
    fn restore(&self, name: &str) -> u64 {
        let mut target = Target::new(self.testbed.data(name, 0));
        target.founders = (1..=3).map(|id| (id, Some(self.testbed.peer_address(id)))).collect();
        let restored = backup::restore(&self.testbed.data("backup", 1), &target, |_| {}).unwrap();
        for (id, directory) in restored.directories {
            std::fs::rename(directory, self.testbed.data(name, id)).unwrap();
        }
        restored.cluster
    }

    /// Founds the cluster. The first start of node 3 may be wrong, and is then corrected as the
    /// refusal says. All restored founders may get `--shards`.
    async fn found(&mut self) {
        use Start::{ExtraPeer, Join, MissingPeer, Right, WrongShards};
        let first = [Right, MissingPeer, ExtraPeer, Join, WrongShards, WrongShards];
        let first = first[self.below(6) as usize];
        let others =
            if self.origin == Origin::Restore && first == WrongShards { first } else { Right };
        for (id, start) in [(3, first), (1, others), (2, others)] {
            self.start(id, start).await;
        }
        self.testbed.execute(1, write("owner", OWN)).await;

        if self.started[&3] == WrongShards {
            let has_stopped = async || (!self.testbed.is_running(3)).then_some(());
            until("the node with the wrong `--shards` stops", has_stopped).await;
            let flags = self.flags(3, first);
            let refusal = self.testbed.stop(3).await.unwrap_err();
            self.follow_advice(3, flags, refusal).await;
            return self.testbed.until_acquainted(OWN, &[1, 2, 3]).await;
        }

        self.pause().await;
        self.stop(3).await;
        if let Err(error) = self.testbed.start(3, self.testbed.founder(OWN, 3)).await {
            assert!(error.to_string().contains("delete the directory"), "{error}");
            std::fs::remove_dir_all(self.testbed.data(OWN, 3)).unwrap();
        }

        self.stop(3).await;
        self.start(3, Right).await;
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

    /// Removes one of four nodes while another is down, and returns the members that are left. A
    /// refusal must name a removal that works, and after which the first one works too.
    async fn remove_beside_a_dead_node(&mut self) -> Vec<NodeId> {
        let mut members: Vec<NodeId> = vec![1, 2, 3, 4];
        self.make_right(&members).await;
        let is_spread = async || {
            let list = self.testbed.list_shards(4).await;
            (list.handover.is_none() && list.replicas.len() == 3).then_some(())
        };
        if self.origin == Origin::Shards {
            until("node 4 has its share of the shards", is_spread).await;
        }

        let dead = members.swap_remove(self.below(4) as usize);
        let victim = members[self.below(3) as usize];
        self.history.push(format!("{dead}: down, {victim}: removed"));
        self.stop(dead).await;
        // A node counts as silent after two election timeouts.
        sleep(3 * ELECTION).await;

        let removal = self.testbed.remove(&members, victim).await;
        // Every two of the four nodes share a shard.
        assert_eq!(removal.is_err(), self.origin == Origin::Shards, "{:?}", self.history);
        let running = members.clone();
        members.retain(|id| *id != victim);
        if removal.is_err() {
            // On a busy machine, a running node may be silent for a moment too.
            let advised = async || {
                let refusal = self.testbed.remove(&running, victim).await.unwrap_err().message;
                (remove_first(&refusal) == Some(dead)).then_some(())
            };
            until("the refusal advises to remove the dead node", advised).await;
            self.counts.refusals += 1;
            for id in [dead, victim] {
                let is_removed = async || self.testbed.remove(&running, id).await.ok();
                until("the advised removal works", is_removed).await;
                self.until_without_shards(members[0], id).await;
            }
        } else {
            members.push(dead);
        }

        self.counts.removals += 1;
        self.stop(victim).await;
        members
    }

    async fn until_without_shards(&self, place: NodeId, id: NodeId) {
        let holds_none = async || {
            let list = self.testbed.list_shards(place).await;
            let is_listed = list.shards.iter().any(|shard| shard.nodes.contains(&id));
            (!is_listed && list.handover.is_none()).then_some(())
        };
        until("the removed node holds no shard", holds_none).await;
    }

    /// Starts these nodes with the right settings, unless they run with them.
    async fn make_right(&mut self, ids: &[NodeId]) {
        let is_wrong = |id: &NodeId| self.started.get(id) != Some(&Start::Right);
        let wrong: Vec<NodeId> = ids.iter().copied().filter(is_wrong).collect();
        for id in &wrong {
            self.stop(*id).await;
        }
        for id in wrong {
            self.start(id, Start::Right).await;
        }
    }

    async fn pause(&mut self) {
        sleep(Duration::from_millis(50 + self.below(550))).await;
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
    async fn verify(&mut self, ids: &[NodeId]) {
        for (id, result) in self.testbed.end_all().await {
            let is_healthy = matches!(self.started[&id], Start::Right | Start::LoneCluster);
            assert!(result.is_ok() || !is_healthy, "{id} stopped: {result:?}: {:?}", self.history);
        }

        self.started.clear();
        self.make_right(ids).await;
        let everything = request(Operation::Range(Range::default()));
        let answer = self.testbed.execute(ids[0], everything).await;
        let Answer::Other(Outcome::Range(range)) = answer else { panic!("{answer:?}") };

        let keys = std::mem::take(&mut *self.writes.acknowledged.lock().unwrap());
        for key in &keys {
            let is_kept =
                range.entries.iter().any(|entry| entry.key == *key && entry.value == *key);
            assert!(is_kept, "the write of {key} was lost: {:?}", self.history);
        }
        for id in ids {
            assert_eq!(self.testbed.execute(*id, read("owner")).await, Answer::value(OWN));
        }

        self.testbed.stop_all().await;
        self.testbed.start_founders(TWIN, &[1, 2, 3]).await;
        for id in 1..=3 {
            let owner = self.testbed.execute(id, read("owner")).await;
            assert_eq!(owner, Answer::value(TWIN), "{:?}", self.history);
        }

        for id in 1..=3 {
            let file = self.testbed.data("salvaged", id);
            backup::salvage(&self.testbed.data(RESTORED, id), id, &file).unwrap();
            assert_eq!(backup::load(&file, None).unwrap().read(b"owner"), Some(ALONE.into()));
        }
        self.counts.writes = keys.len();
    }
}

/// Writes new keys to all addresses in turn, and records which writes were acknowledged.
async fn keep_writing(addresses: Vec<SocketAddr>, writes: Arc<Writes>) {
    for (number, (place, address)) in (1..).zip(addresses).cycle().enumerate() {
        if writes.is_done.load(SeqCst) {
            return;
        }
        // The first letter spreads the keys over the shards.
        let key = format!("{} {number}", ['a', 'h', 'p', 'u', 'z'][number % 5]);
        let takeovers = &writes.takeovers[place];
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

/// Runs one sequence.
async fn sequence(seed: u64) -> Counts {
    let origin = [Origin::Plain, Origin::Shards, Origin::Restore][(seed % 3) as usize];
    let mut operator = Operator {
        testbed: Testbed::new(),
        random: ChaCha8Rng::seed_from_u64(seed),
        origin,
        cluster: 1,
        started: BTreeMap::new(),
        writes: Arc::default(),
        history: vec![format!("{origin:?}")],
        counts: Counts::default(),
    };
    operator.testbed.shards = if origin == Origin::Shards { SHARDS } else { 0 };
    operator.prepare().await;
    operator.testbed.snapshot_entries = [0, 0, 20][operator.below(3) as usize];

    let addresses = (1..=4).map(|place| operator.testbed.client_address(place)).collect();
    let writer = tokio::spawn(keep_writing(addresses, Arc::clone(&operator.writes)));
    operator.found().await;

    let has_fourth = seed % 2 == 1;
    if has_fourth {
        operator.add_fourth().await;
    }
    let mut ids: Vec<NodeId> = operator.started.keys().copied().collect();
    // Versions that stored no founders had neither shards nor restores.
    if origin == Origin::Plain && operator.below(2) == 0 {
        operator.restart(ids.clone(), true).await;
    }

    for _ in 0..if has_fourth { STEPS / 2 } else { STEPS } {
        let single_node = vec![ids[operator.below(ids.len() as u64) as usize]];
        let chosen = if operator.below(6) == 0 { ids.clone() } else { single_node };
        operator.restart(chosen, false).await;
    }
    if has_fourth {
        ids = operator.remove_beside_a_dead_node().await;
    }

    operator.writes.is_done.store(true, SeqCst);
    writer.await.unwrap();
    operator.verify(&ids).await;
    operator.counts
}

#[test]
fn wrong_starts_lose_no_write_and_stop_no_healthy_node() {
    if !is_alone() {
        return;
    }

    let setting = |name, default| std::env::var(name).map_or(default, |text| text.parse().unwrap());
    let first: u64 = setting("SEQUENCE", 0);
    let count: u64 = setting("SEQUENCES", 4);

    let run = |seed| {
        let thread = std::thread::Builder::new().name(format!("SEQUENCE={seed}"));
        thread.spawn(move || block_on(sequence(seed))).unwrap().join().map_err(|_| seed)
    };
    let results: Vec<_> = (first..first + count).map(run).collect();
    let failed: Vec<u64> =
        results.iter().filter_map(|result| result.as_ref().err().copied()).collect();
    assert!(failed.is_empty(), "{} of {count} sequences failed: {failed:?}", failed.len());

    let sum = |count: fn(&Counts) -> usize| results.iter().flatten().map(count).sum::<usize>();
    let starts = sum(|counts| counts.wrong_starts);
    let refusals = sum(|counts| counts.refusals);
    let removals = sum(|counts| counts.removals);
    let writes = sum(|counts| counts.writes);
    assert!(writes > 0, "no write was acknowledged");
    print_uncaptured(&format!(
        "{count} sequences: {starts} wrong starts, {removals} removals beside a dead node, \
         {refusals} refusals whose advice worked, {writes} writes kept"
    ));
}
