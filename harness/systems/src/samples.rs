//! Values for the tests of this crate, and of those that build on it.

use crate::{
    Catalog, ClientNotes, ClientSettings, NodeSettings, NodeSpec, ProtocolBreach, RepeatSchedule,
    Route,
};
use history::NodeId;
use mechanisms::netns;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use workloads::KvOperation;

/// The catalog for files that bring their own client.
pub const NO_DRIVERS: Catalog = Catalog {
    systems: &[],
    protocols: &[],
    raft_layout: |_| Err("there is no driver for gRPC".to_owned()),
};

/// Returns the spec of a node in a cluster of three.
pub fn spec(node: u16) -> NodeSpec {
    let at = |node: u16| (NodeId(node), (netns::address(NodeId(node)), 7000).into());
    NodeSpec {
        host: None,
        node: NodeId(node),
        incarnation: 0,
        addresses: None,
        peers: (1..=3).filter(|peer| *peer != node).map(at).collect(),
        data: PathBuf::from("/run/a {node}/data"),
        bug_counters: PathBuf::new(),
        settings: NodeSettings::default(),
    }
}

/// Returns the settings of a client that is pinned to n1. `nodes` has the addresses of n1, n2 and so on.
pub fn client_settings(
    workload: &'static str,
    nodes: &[SocketAddr],
    attempt: Duration,
) -> ClientSettings {
    let route = Route::Node(NodeId(1));
    let addresses = (1..).map(NodeId).zip(nodes.iter().copied()).collect();
    ClientSettings { route, addresses, attempt, lease_reads: false, first: 0, workload }
}

pub fn read() -> KvOperation {
    KvOperation::Read { key: "k".to_owned() }
}

pub fn write() -> KvOperation {
    KvOperation::Write { key: "k".to_owned(), value: 4 }
}

pub fn cas() -> KvOperation {
    KvOperation::Cas { key: "k".to_owned(), from: 3, to: 4 }
}

/// The notes of a run in which the claim holds.
pub struct Claimed(Arc<RepeatSchedule>);

impl Claimed {
    pub fn notes() -> Arc<dyn ClientNotes> {
        Arc::new(Self(Arc::new(RepeatSchedule::new(&["read"]))))
    }
}

impl ClientNotes for Claimed {
    fn finding(&self, _: ProtocolBreach) {}

    fn answered(&self) {}

    fn log_output(&self, _: &[u8]) {}

    fn repeats(&self) -> Option<Arc<RepeatSchedule>> {
        Some(Arc::clone(&self.0))
    }
}

/// Advances paused time in small steps. Tests that talk over loopback need this, because time would otherwise jump to
/// the next timeout whenever the kernel delivers a packet late. Their sockets must not use Nagle's algorithm.
pub fn step_paused_time() {
    tokio::spawn(async {
        loop {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    });
}
