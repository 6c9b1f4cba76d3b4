//! Checks that every connection between two nodes goes through the proxies or the packet network.
//!
//! Cutting those connections separates two nodes only if they have no other connection.
//! Therefore this audit runs after the start, after every heal and before the end. It asks the
//! kernel which processes hold the two ends of each connection. If a connection bypasses the
//! proxies, the results say nothing about the system under test. The run then ends with an error
//! that names the nodes.
//!
//! If the nodes share a network, each of the following is a leak:
//!
//! - Processes of two nodes hold the two ends of a connection, or one connects to an address on
//!   which the other listens.
//! - Processes of two nodes hold the same socket.
//! - A descendant of some node holds a socket, and can no longer be traced to that node.
//! - A process of a node is in another network.
//!
//! If each node has its own network namespace, each of the following is a leak:
//!
//! - The two ends of a connection are held by two nodes, as above.
//! - A process of a node is in another network.
//! - A socket in a node's network is held by another node, or by a process outside this run.
//! - A node's network has a device that is not in `USUAL_DEVICES`.
//!
//! A node's processes are those in its process group, their descendants, and all processes in its
//! own network, if it has one, except the commands that the harness runs there. Missing information is never a leak, because connections open and
//! close while the kernel's tables are read one after the other.
//!
//! Two kinds of sockets are leaks only if every check finds them. The first is a socket without a
//! visible holder: between fork and exec, a child holds sockets that its parent may already have
//! closed. The second is a socket whose process cannot be assigned to a node: a node that has just
//! started may not be registered yet.
//!
//! The audit does not see connections that exist only between two audits, UDP, Unix sockets, shared
//! files or shared memory. Nodes can therefore use UDP unnoticed if they share the machine's
//! network. On the packet network, UDP passes the switch like all other packets.

pub(super) mod snapshot;
mod table;

use super::error::DeployError;
use super::leak::Leak;
use super::node_process::NodeProcess;
use history::NodeId;
use mechanisms::netns::Namespaces;
use mechanisms::packets::DEVICE_NAME;
use snapshot::{Holder, Network, SocketSnapshot};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;
use table::{SocketEntry, SocketState};

/// How many times to check before the audit gives up or reports an unattributed socket as a leak.
const MAX_CHECKS: usize = 6;
/// The devices that lead past no fault: loopback, the one to the switch, and the unconfigured tunnels that some kernels
/// put into every namespace.
const USUAL_DEVICES: [&str; 11] = [
    "lo",
    DEVICE_NAME,
    "tunl0",
    "sit0",
    "gre0",
    "gretap0",
    "erspan0",
    "ip_vti0",
    "ip6_vti0",
    "ip6tnl0",
    "ip6gre0",
];
/// The initial backoff between the checks of an audit. It doubles after each check.
const PAUSE: Duration = Duration::from_millis(20);

/// Returns the number of sockets that the `running_nodes` hold, or else their leaks. All nodes are
/// descendants of the `supervisor`, if there is one.
///
/// A definite leak fails at once. A socket that cannot be attributed is looked at again after growing pauses, and
/// counts as a leak only if it stays so.
pub(super) fn audit(
    running_nodes: impl Fn() -> BTreeMap<NodeId, i32>,
    namespaces: Option<&Namespaces>,
    supervisor: Option<i32>,
) -> Result<usize, DeployError> {
    // The suspected leaks that every snapshot so far has shown, by inode.
    let mut suspects: Option<BTreeMap<u64, Leak>> = None;
    let mut snapshots = 0;
    let mut read_error = String::new();
    let mut pause = PAUSE;

    for check in 1..=MAX_CHECKS {
        match snapshot::read(&running_nodes(), namespaces, supervisor) {
            Err(why) => read_error = why,
            Ok(snapshot) => {
                let found = leaks(&snapshot);
                if !found.is_empty() {
                    return Err(DeployError::Bypassed(found.into_iter().collect()));
                }

                let mut current_suspects = unattributed_sockets(&snapshot);
                if let Some(before) = &suspects {
                    current_suspects.retain(|inode, _| before.contains_key(inode));
                }
                if current_suspects.is_empty() {
                    return Ok(snapshot.held_by_nodes());
                }

                suspects = Some(current_suspects);
                snapshots += 1;
            }
        }

        if check < MAX_CHECKS {
            std::thread::sleep(pause);
            pause *= 2;
        }
    }

    match suspects {
        // A suspicion counts only if most of the checks could read a snapshot.
        Some(leaks) if snapshots > MAX_CHECKS / 2 => {
            Err(DeployError::Bypassed(leaks.into_values().collect()))
        }
        _ => Err(DeployError::Unaudited(read_error)),
    }
}

/// Returns the definite leaks in a snapshot.
fn leaks(snapshot: &SocketSnapshot) -> BTreeSet<Leak> {
    let mut found = BTreeSet::new();
    for &(process, network) in &snapshot.process_networks {
        // Without networks of their own, all nodes belong in the network of the harness.
        let expected = if snapshot.node_networks.is_empty() {
            Some(&snapshot.harness_network)
        } else {
            snapshot.node_networks.get(&process.node)
        };
        if expected.is_some_and(|expected| *expected != network) {
            found.insert(Leak::WrongNetwork { process, network: snapshot.name(network) });
        }
    }
    for (network, table) in &snapshot.tables {
        found.extend(direct_connections(snapshot, *network, table));
        found.extend(foreign_sockets(snapshot, *network, table));
        found.extend(shared_sockets(snapshot, *network, table));
    }
    for (&node, devices) in &snapshot.devices {
        let others = devices.iter().filter(|name| !USUAL_DEVICES.contains(&name.as_str())).cloned();
        found.extend(others.map(|name| Leak::Device { node, name }));
    }
    found
}

/// Returns connections whose two ends are held by two nodes.
fn direct_connections(
    snapshot: &SocketSnapshot,
    network: Network,
    table: &[SocketEntry],
) -> Vec<Leak> {
    let ends: BTreeMap<[SocketAddr; 2], &SocketEntry> =
        table.iter().map(|entry| ([entry.local, entry.remote], entry)).collect();
    let listeners =
        Vec::from_iter(table.iter().filter(|entry| entry.state == SocketState::Listening));

    let mut found = Vec::new();
    for entry in table.iter().filter(|entry| entry.state == SocketState::Connected) {
        // A connection has no inode until it is accepted, so the listener's holders stand in for that end.
        let accepted = ends.get(&[entry.remote, entry.local]).filter(|other| other.inode != 0);
        let other = accepted.copied().or_else(|| listener(&listeners, entry.remote));
        let others = other.map(|other| snapshot.nodes_with(other.inode)).unwrap_or_default();

        for holder in snapshot.nodes_with(entry.inode) {
            for &peer in &others {
                if holder.node == peer.node {
                    continue;
                }

                // Sort the ends, so that a connection seen from both ends is reported once.
                let (between, ends) = if holder > peer {
                    ([peer, holder], [entry.remote, entry.local])
                } else {
                    ([holder, peer], [entry.local, entry.remote])
                };
                found.push(Leak::Direct { between, ends, network: snapshot.name(network) });
            }
        }
    }

    found
}

/// Returns the socket that accepts connections at this address.
fn listener<'a>(listeners: &[&'a SocketEntry], at: SocketAddr) -> Option<&'a SocketEntry> {
    let listening = || listeners.iter().copied();
    let everywhere =
        |entry: &&SocketEntry| entry.local.ip().is_unspecified() && entry.local.port() == at.port();
    listening().find(|entry| entry.local == at).or_else(|| listening().find(everywhere))
}

/// Returns sockets in a node's own network that another node holds.
fn foreign_sockets<'a>(
    snapshot: &'a SocketSnapshot,
    network: Network,
    table: &'a [SocketEntry],
) -> impl Iterator<Item = Leak> + 'a {
    let owner = snapshot.owner(network);
    let owned: &[SocketEntry] = if owner.is_some() { table } else { &[] };
    owned.iter().flat_map(move |entry| {
        let others = snapshot.nodes_with(entry.inode).into_iter();
        let others = others.filter(move |process| Some(process.node) != owner);
        others.map(move |process| Leak::ForeignSocket {
            process,
            ends: [entry.local, entry.remote],
            network: snapshot.name(network),
        })
    })
}

/// Returns the sockets that two nodes both hold, in a shared network. Either node can send and
/// receive on such a socket.
fn shared_sockets<'a>(
    snapshot: &'a SocketSnapshot,
    network: Network,
    table: &'a [SocketEntry],
) -> impl Iterator<Item = Leak> + 'a {
    let shared: &[SocketEntry] = if snapshot.owner(network).is_none() { table } else { &[] };
    shared.iter().filter_map(move |entry| {
        let mut holders = snapshot.nodes_with(entry.inode);
        holders.sort_unstable();
        let first = *holders.first()?;
        let ends = [entry.local, entry.remote];
        let other = holders.into_iter().find(|other| other.node != first.node)?;
        Some(Leak::SharedSocket { holders: [first, other], ends, network: snapshot.name(network) })
    })
}

/// Returns the suspected leaks, by inode. They count only if every check finds them. The first kind
/// is a connection in a node's own network without a visible holder. Its socket may have been
/// closed since, or belong to a process that was just forked or is not part of this run. The second
/// kind is a socket of a process that cannot be assigned to a node.
fn unattributed_sockets(snapshot: &SocketSnapshot) -> BTreeMap<u64, Leak> {
    let unassigned_pid = |holder: &Holder| match holder {
        Holder::Unassigned(pid) => Some(*pid),
        Holder::Harness | Holder::Node(_) => None,
    };

    let mut suspects = BTreeMap::new();
    for (network, table) in &snapshot.tables {
        let is_node_network = snapshot.owner(*network).is_some();
        for entry in table {
            let ends = [entry.local, entry.remote];
            // A socket that no process holds any more has the inode 0.
            let is_connected = entry.state == SocketState::Connected && entry.inode != 0;
            let leak = match snapshot.holders.get(&entry.inode) {
                Some(holders) => {
                    let Some(pid) = holders.iter().find_map(unassigned_pid) else { continue };
                    Leak::UnassignedProcess { pid, ends, network: snapshot.name(*network) }
                }
                None if is_node_network && is_connected => {
                    Leak::UnknownPeer { ends, network: snapshot.name(*network) }
                }
                None => continue,
            };
            suspects.insert(entry.inode, leak);
        }
    }

    suspects
}

impl SocketSnapshot {
    /// Returns the nodes' processes that hold this socket.
    fn nodes_with(&self, inode: u64) -> Vec<NodeProcess> {
        let holders = self.holders.get(&inode).map(Vec::as_slice).unwrap_or_default();
        let process = |holder: &Holder| match holder {
            Holder::Harness | Holder::Unassigned(_) => None,
            Holder::Node(process) => Some(*process),
        };
        holders.iter().filter_map(process).collect()
    }

    /// Returns the node that this network belongs to.
    fn owner(&self, network: Network) -> Option<NodeId> {
        self.node_networks.iter().find(|(_, own)| **own == network).map(|(node, _)| *node)
    }

    /// Describes a network for messages.
    fn name(&self, network: Network) -> String {
        match self.owner(network) {
            Some(node) => format!("the network of {node}"),
            None if network == self.harness_network => "the network of the harness".to_owned(),
            None => "a network outside this run".to_owned(),
        }
    }

    /// Returns how many sockets in the tables are held by nodes.
    fn held_by_nodes(&self) -> usize {
        let entries = self.tables.iter().flat_map(|(_, table)| table);
        entries.filter(|entry| !self.nodes_with(entry.inode).is_empty()).count()
    }
}

#[cfg(test)]
mod tests;
