//! Assigns clients to nodes.
//!
//! There are three kinds of clients, because each finds bugs that the others miss. Clients that follow the leader
//! keep the cluster busy. Clients pinned to one node keep asking it after it was deposed or cut off, which reveals
//! stale reads. Pinned clients that also write put entries into the log of a leader that has lost its majority.
//!
//! Every second writing client never retries a write. If a node applies a write but reports failure, a retry would hide
//! the bug: the session would deduplicate the write and report success.

use history::NodeId;
use plans::{ClientCounts, Plan};
use std::time::Duration;

/// Which node a client asks during the whole run, and whether it only reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClientRole {
    /// A read-only client pinned to this node.
    Reader(NodeId),
    /// A read-write client pinned to this node.
    Pinned(NodeId),
    /// A read-write client that follows the leader.
    Follow,
}

impl ClientRole {
    /// Returns whether the client only reads.
    #[must_use]
    pub(crate) fn reads_only(self) -> bool {
        matches!(self, Self::Reader(_))
    }

    /// Returns the client's operation timeout. A read is only provably stale if it began after the newer write
    /// completed. In a run with fast rounds, a reader therefore gives up quickly on a deposed leader and starts a new read.
    /// A subscriber does not, because it would lose its stream.
    #[must_use]
    pub(crate) fn deadline_in(self, plan: &Plan) -> Duration {
        let subscribes =
            plan.workload().is_some_and(|workload| !workload.properties().subscriptions.is_empty());
        match self.reads_only() && plan.has_brief_rounds() && !subscribes {
            true => plan.attempt / plan.tuning().reads_per_attempt,
            false => plan.deadline,
        }
    }

    /// Returns the node that the client is pinned to, or `None` if the client follows the leader.
    #[must_use]
    pub(crate) fn node(self) -> Option<NodeId> {
        match self {
            Self::Reader(node) | Self::Pinned(node) => Some(node),
            Self::Follow => None,
        }
    }
}

/// Assigns roles to `clients` over `nodes`, which must not be empty. First come the clients that follow the leader,
/// then the pinned ones, starting at the last node, then the readers, starting at the first node.
#[must_use]
pub(crate) fn roles(clients: ClientCounts, nodes: &[NodeId]) -> Vec<ClientRole> {
    let pinned = nodes.iter().rev().cycle().take(clients.pinned);
    let readers = nodes.iter().cycle().take(clients.pinned_readers);
    std::iter::repeat_n(ClientRole::Follow, clients.following)
        .chain(pinned.map(|node| ClientRole::Pinned(*node)))
        .chain(readers.map(|node| ClientRole::Reader(*node)))
        .collect()
}

/// Returns whether the client at index `number` of [`roles`] never retries mutating operations.
#[must_use]
pub(crate) fn makes_single_attempts(clients: ClientCounts, number: usize) -> bool {
    let writes = number < clients.following + clients.pinned;
    // Every second writer is chosen, until there are enough.
    let is_odd = number % 2 == 1;
    let chosen_before = number / 2;
    writes && is_odd && chosen_before < clients.single_attempt
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_node_has_a_reader_where_there_are_enough_clients() {
        let nodes: Vec<NodeId> = (1..=3).map(NodeId).collect();
        let clients =
            ClientCounts { pinned_readers: 3, pinned: 4, following: 2, single_attempt: 0 };
        let names: Vec<String> = roles(clients, &nodes)
            .iter()
            .map(|role| match role {
                ClientRole::Reader(node) => format!("reader {node}"),
                ClientRole::Pinned(node) => format!("pinned {node}"),
                ClientRole::Follow => "follow".to_owned(),
            })
            .collect();

        // Pinned writers begin at the last node and wrap around. Readers begin at the first node.
        assert_eq!(
            names.join(", "),
            "follow, follow, pinned n3, pinned n2, pinned n1, pinned n3, \
             reader n1, reader n2, reader n3"
        );
    }

    #[test]
    fn as_many_writers_as_planned_make_single_attempts() {
        for total in 1..=40 {
            let clients = ClientCounts::divide(total, 5);
            let single = (0..total).filter(|number| makes_single_attempts(clients, *number));
            assert_eq!(single.count(), clients.single_attempt, "{clients:?}");
        }

        let usual = ClientCounts::divide(10, 5);
        let nodes: Vec<NodeId> = (1..=5).map(NodeId).collect();
        let single = |(number, _): &(usize, ClientRole)| makes_single_attempts(usual, *number);
        let roles = roles(usual, &nodes).into_iter().enumerate().filter(single);
        let roles: Vec<ClientRole> = roles.map(|(_, role)| role).collect();
        // Every second writer is chosen, so both kinds of writer are among them.
        assert_eq!(roles, [ClientRole::Follow, ClientRole::Pinned(NodeId(5))]);

        // An old plan lacks the field, which then is 0.
        let old = ClientCounts { single_attempt: 0, ..usual };
        assert!((0..10).all(|number| !makes_single_attempts(old, number)));
    }

    #[test]
    fn one_client_follows_the_leader_and_does_everything() {
        let roles = roles(ClientCounts::divide(1, 5), &[NodeId(1), NodeId(2)]);
        assert_eq!(roles, [ClientRole::Follow]);
        assert!(!roles[0].reads_only() && roles[0].node().is_none());
    }
}
