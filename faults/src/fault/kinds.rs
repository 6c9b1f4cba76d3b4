//! Kinds of node, such as the servers of a database and those of the store that it relies on.
//!
//! A fault belongs to one kind. Its target, its load and its budget are those of a cluster that has only the nodes of
//! that kind. An entry names its kind as `among` in its `how`, so that the kind stays with it through rounds, receipts
//! and shrinking. Classes do not see that option.

use super::Budget;
use crate::entry::Entry;
use crate::target::Target;
use history::NodeId;
use serde::{Deserialize, Serialize};

/// The nodes of a system that run the same program, and the faults that they survive.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeKind {
    /// The name of the kind.
    pub name: String,
    /// The nodes, in ascending order.
    pub nodes: Vec<NodeId>,
    /// What the system survives among these nodes, whatever happens to other kinds within their budgets.
    pub budget: Budget,
}

impl NodeKind {
    /// Creates a kind.
    #[must_use]
    pub fn new(name: &str, nodes: Vec<NodeId>, budget: Budget) -> Self {
        Self { name: name.to_owned(), nodes, budget }
    }

    /// Returns the kind of an entry: the one that it names, or that of the nodes that it names, or else the first.
    /// Returns `None` if the entry hits all nodes of all kinds, or if there is no such kind.
    #[must_use]
    pub fn of<'a>(entry: &Entry, kinds: &'a [Self]) -> Option<&'a Self> {
        match (entry.kind(), named_nodes(entry).first()) {
            (Some(name), _) => kinds.iter().find(|kind| kind.name == name),
            (None, Some(node)) => kinds.iter().find(|kind| kind.nodes.contains(node)),
            (None, None) if entry.target == Target::All && entry.shape.is_none() => None,
            (None, None) => kinds.first(),
        }
    }

    /// Aims an entry at this kind. The entry was drawn as if the kind's nodes were n1, n2 and so on.
    pub fn adopt(&self, entry: &mut Entry) {
        let own = |node: NodeId| self.nodes.get(usize::from(node.0).checked_sub(1)?).copied();
        rename_nodes(entry, |node| own(node).unwrap_or(node));
        entry.set_kind(&self.name);
    }

    /// Returns the entry with this kind's nodes renumbered from n1, as if the cluster had no other kinds.
    ///
    /// # Errors
    /// Returns a node that the entry names, and that is not of this kind.
    pub fn localize(&self, entry: &Entry) -> Result<Entry, NodeId> {
        let local = |node| (1..).zip(&self.nodes).find(|(_, own)| **own == node);
        if let Some(other) = named_nodes(entry).into_iter().find(|node| local(*node).is_none()) {
            return Err(other);
        }
        let mut entry = entry.clone();
        rename_nodes(&mut entry, |node| local(node).map_or(node, |(number, _)| NodeId(number)));
        Ok(entry)
    }
}

fn named_nodes(entry: &Entry) -> Vec<NodeId> {
    let target = if let Target::Node(node) = entry.target { Some(node) } else { None };
    target.into_iter().chain(entry.side().unwrap_or_default()).collect()
}

fn rename_nodes(entry: &mut Entry, rename: impl Fn(NodeId) -> NodeId) {
    if let Target::Node(node) = &mut entry.target {
        *node = rename(*node);
    }
    if let Some(side) = entry.side() {
        entry.set_side(&Vec::from_iter(side.into_iter().map(rename)));
    }
}
