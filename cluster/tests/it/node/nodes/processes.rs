//! Runs nodes as real processes, for tests that kill them. Each node re-executes this test binary.
//!
//! These nodes run in real time, so a leader may change at any moment. Their tests run alone in a
//! process, because a child that another test has just forked could hold one of their ports.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Child;
use std::time::{Duration, Instant};

use cluster::node::{self, Config};
use cluster::raft::NodeId;

use super::child::{self, Addresses};
use super::{Client, Folder, TIMEOUT};

const SETTINGS: &str = "CLUSTER_TEST_NODE";

/// A cluster whose nodes are child processes. Dropping it kills them.
pub(crate) struct Processes {
    directory: Folder,
    addresses: Addresses,
    running: BTreeMap<NodeId, Child>,
    /// The number of initial members. All other nodes join later.
    founders: NodeId,
    /// The size of the log segments, for nodes started from now on.
    pub(crate) segment_size: u64,
    /// The number of entries after which a snapshot is taken, for nodes started from now on.
    pub(crate) snapshot_entries: u64,
}

impl Processes {
    pub(crate) fn start(count: NodeId) -> Processes {
        let mut processes = Processes::prepare(count);
        processes.start_all();
        processes
    }

    /// Prepares a cluster without starting its nodes.
    pub(crate) fn prepare(count: NodeId) -> Processes {
        Processes {
            directory: Folder::new(),
            addresses: child::addresses(count),
            running: BTreeMap::new(),
            founders: count,
            segment_size: 16 << 10,
            snapshot_entries: 0,
        }
    }

    pub(crate) fn start_all(&mut self) {
        self.ids().into_iter().for_each(|id| self.run(id));
    }

    /// Starts a node with its existing data, if it has any. A node that is not an initial member
    /// waits until a leader contacts it.
    pub(crate) fn run(&mut self, id: NodeId) {
        self.addresses.entry(id).or_insert_with(|| child::addresses(1)[&1]);
        let is_founder = |id: NodeId| id <= self.founders;
        let (peer, client) = self.addresses[&id];
        let others = self
            .addresses
            .iter()
            .filter(|(other, _)| **other != id && is_founder(id) && is_founder(**other));
        let peers = child::encode_peers(others.map(|(other, (peer, _))| (other, *peer)));
        let data = self.directory.path().join(format!("n{id}"));
        let data = data.display();
        let size = self.segment_size;
        let entries = self.snapshot_entries;
        let join = !is_founder(id);
        let settings = format!("{id}|{data}|{peer}|{client}|{size}|{entries}|{join}|{peers}");
        let arguments = ["--ignored", "--exact", "node::node_process", "--nocapture"];
        self.running.insert(id, child::start(&arguments, SETTINGS, &settings));
    }

    pub(crate) fn process_id(&self, id: NodeId) -> u32 {
        self.running[&id].id()
    }

    /// Kills a node with SIGKILL and waits until it has ended.
    pub(crate) fn kill(&mut self, id: NodeId) {
        child::kill(self.running.remove(&id).unwrap());
    }

    /// Kills all nodes with SIGKILL and waits until they have ended.
    pub(crate) fn kill_all(&mut self) {
        for child in self.running.values_mut() {
            child.kill().unwrap();
        }
        for mut child in std::mem::take(&mut self.running).into_values() {
            child.wait().unwrap();
        }
    }

    pub(crate) fn ids(&self) -> Vec<NodeId> {
        self.addresses.keys().copied().collect()
    }

    pub(crate) fn peer_address(&self, id: NodeId) -> String {
        self.addresses[&id].0.to_string()
    }

    pub(crate) fn client_address(&self, id: NodeId) -> SocketAddr {
        self.addresses[&id].1
    }

    pub(crate) async fn client(&self, id: NodeId) -> Option<Client> {
        Client::connect(self.addresses[&id].1).await
    }

    /// Waits until a node listens, and returns a client of it.
    pub(crate) async fn connect(&self, id: NodeId) -> Client {
        let start = Instant::now();
        loop {
            if let Some(client) = self.client(id).await {
                return client;
            }
            assert!(start.elapsed() < TIMEOUT, "node {id} did not come up");
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }
}

impl Drop for Processes {
    fn drop(&mut self) {
        self.kill_all();
    }
}

/// Runs a node if this process was started by [`Processes`]. Does nothing otherwise.
pub(crate) fn run_as_node() {
    let Ok(settings) = std::env::var(SETTINGS) else { return };
    let [id, data, peer, client, size, entries, join, peers] =
        settings.split('|').collect::<Vec<_>>()[..]
    else {
        panic!("{settings}")
    };
    let mut config = Config::new(id.parse().unwrap(), Path::new(data));
    config.listen_peer = peer.parse().unwrap();
    config.listen_client = client.parse().unwrap();
    config.heartbeat = Duration::from_millis(20);
    config.election = Duration::from_millis(80);
    config.segment_size = size.parse().unwrap();
    config.snapshot_entries = entries.parse().unwrap();
    config.join = join.parse().unwrap();
    config.parent_death_signal = true;
    config.peers = child::decode_peers(peers);
    node::run(config).unwrap();
}
