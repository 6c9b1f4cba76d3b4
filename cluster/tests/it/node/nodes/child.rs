//! Runs nodes as child processes, by re-executing the current program.

use std::collections::BTreeMap;
use std::net::{SocketAddr, TcpListener};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU16, Ordering::Relaxed};

use cluster::raft::NodeId;

/// Each node's peer address and client address.
pub(crate) type Addresses = BTreeMap<NodeId, (SocketAddr, SocketAddr)>;

/// Finds free addresses for the nodes 1 to `count`.
///
/// The addresses stay free while their node is down: the host belongs to this process, no port is
/// returned twice, and the ports are below those that the kernel chooses.
pub(crate) fn addresses(count: NodeId) -> Addresses {
    static PORTS: AtomicU16 = AtomicU16::new(10_000);
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    let next = || SocketAddr::from(([127, 1 + high, middle, low], PORTS.fetch_add(1, Relaxed)));
    let free = || (0..100).map(|_| next()).find(|at| TcpListener::bind(at).is_ok()).unwrap();
    (1..=count).map(|id| (id, (free(), free()))).collect()
}

/// Re-executes this program, with the child's settings in an environment variable.
pub(crate) fn start(arguments: &[&str], variable: &str, settings: &str) -> Child {
    let child = Command::new(std::env::current_exe().unwrap())
        .args(arguments)
        .env(variable, settings)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn();
    child.unwrap()
}

/// Kills a child with SIGKILL and waits until it has ended.
pub(crate) fn kill(mut child: Child) {
    child.kill().unwrap();
    child.wait().unwrap();
}

/// Encodes the peers for a child, as `2=127.0.0.1:1234,3=…`.
pub(crate) fn encode_peers<'a>(peers: impl Iterator<Item = (&'a NodeId, SocketAddr)>) -> String {
    peers.map(|(id, address)| format!("{id}={address}")).collect::<Vec<_>>().join(",")
}

/// Decodes the result of [`encode_peers`].
pub(crate) fn decode_peers(encoded: &str) -> BTreeMap<NodeId, SocketAddr> {
    let peers = encoded.split(',').filter(|peer| !peer.is_empty());
    let peers = peers.map(|peer| peer.split_once('=').unwrap());
    peers.map(|(id, address)| (id.parse().unwrap(), address.parse().unwrap())).collect()
}
