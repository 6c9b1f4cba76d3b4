//! The part of the cluster that a fault is aimed at: the nodes of its kind, or all nodes.

use crate::entry::Entry;
use crate::environment::Environment;
use crate::fault::{Budget, Fault, NodeKind};
use crate::network::link::Link;
use crate::network::shape::PartitionShape::{Isolate, OneWayIn, OneWayOut};
use history::NodeId;

/// The nodes among which the target of an entry is chosen.
pub(super) struct Scope<'a> {
    environment: &'a Environment<'a>,
    kind: Option<&'a NodeKind>,
    pub(super) nodes: Vec<NodeId>,
}

impl<'a> Scope<'a> {
    pub(super) fn of(entry: &Entry, environment: &'a Environment<'a>) -> Self {
        Self::of_kind(NodeKind::of(entry, environment.kinds), environment)
    }

    pub(super) fn of_kind(kind: Option<&'a NodeKind>, environment: &'a Environment<'a>) -> Self {
        let nodes = kind.map_or_else(|| environment.processes.nodes(), |kind| kind.nodes.clone());
        Self { environment, kind, nodes }
    }

    pub(super) fn budget(&self) -> Option<Budget> {
        self.kind.map(|kind| kind.budget).or(self.environment.budget)
    }

    pub(super) fn leader(&self) -> Option<NodeId> {
        self.kind.map_or_else(
            || self.environment.leaders.leader(),
            |kind| self.environment.leaders.leader_of(kind),
        )
    }

    pub(super) fn leader_changes(&self) -> u64 {
        match self.kind {
            Some(kind) => self.environment.leaders.leader_changes_of(kind),
            None => self.environment.leaders.leader_changes(),
        }
    }

    /// Returns those of `nodes` that are in the scope.
    pub(super) fn among<T: FromIterator<NodeId>>(
        &self,
        nodes: impl IntoIterator<Item = NodeId>,
    ) -> T {
        nodes.into_iter().filter(|node| self.nodes.contains(node)).collect()
    }

    /// Returns the links that a fault holds. A node that is isolated loses the nodes of all kinds. The other shapes
    /// divide only the kind, because they would otherwise divide the other kinds beyond their budgets.
    pub(super) fn cut(&self, fault: &dyn Fault, entry: &Entry, chosen: &[NodeId]) -> Vec<Link> {
        let nodes = match entry.shape {
            None | Some(Isolate | OneWayIn | OneWayOut) => &self.environment.processes.nodes(),
            Some(_) => &self.nodes,
        };
        fault.cut(self.environment, entry, nodes, chosen)
    }
}
