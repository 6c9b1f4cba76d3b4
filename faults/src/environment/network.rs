//! The interface to the network between the nodes, and between clients and nodes.

use super::{Packets, PowerEffect, PowerStep};
use crate::error::TryFuture;
use crate::network::link::{ClientConnection, ClientCounters, Link, LinkCounters, NetworkPlan};
use history::NodeId;
use std::collections::BTreeMap;

/// Controls the network between the nodes, and between clients and nodes.
pub trait Network: Send + Sync {
    /// Replaces the current plan by `plan`, on all links at once. After this returns, no byte passes a held link.
    fn apply(&self, plan: NetworkPlan) -> TryFuture<'_, AppliedPlan>;

    /// Restores normal delivery on all links without waiting for a reply, for use in `Drop`.
    fn release(&self);

    /// Returns the open client connections. Empty if the network does not track individual connections.
    fn client_connections(&self) -> Vec<ClientConnection> {
        Vec::new()
    }

    /// Returns how many connections have been opened over a link.
    fn opened_connections(&self, _link: Link) -> u64 {
        0
    }

    /// Returns the interface for faults of single packets, or `None` if the network carries only streams.
    fn packets(&self) -> Option<&dyn Packets> {
        None
    }

    /// Carries out a step in the power loss of a node's machine, and returns the effects that the step has here.
    /// [`release`](Self::release) switches every machine on.
    fn power(&self, _node: NodeId, _step: PowerStep) -> TryFuture<'_, Vec<PowerEffect>> {
        Box::pin(async { Ok(Vec::new()) })
    }
}

/// The state of the network at the moment when a plan took effect.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AppliedPlan {
    /// How many plans have taken effect, this one included.
    pub epoch: u64,
    /// The counters of each link at exactly the moment when the plan took effect.
    pub counters: BTreeMap<Link, LinkCounters>,
    /// The counters of the traffic between each node and its clients, at the moment when the plan took effect.
    pub clients: BTreeMap<NodeId, ClientCounters>,
}
