//! Targets: symbolic names for the nodes that a fault affects. They are resolved to nodes when the
//! fault is injected, and the receipt lists the result.

use crate::random::Random;
use history::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;

/// A symbolic name for one or more nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub enum Target {
    /// A random node.
    One,
    /// The leader as last observed.
    Leader,
    /// A random node other than the leader.
    Follower,
    /// A random maximal minority that excludes the leader.
    Followers,
    /// A random maximal minority.
    Minority,
    /// A maximal minority of the leader and random other nodes.
    LeaderMinority,
    /// The smallest number of nodes that forms a majority.
    Majority,
    /// Every node.
    All,
    /// A specific node, regardless of its role.
    Node(NodeId),
}

impl Target {
    /// Every target except [`Target::Node`].
    pub const ALL: [Self; 8] = [
        Self::One,
        Self::Leader,
        Self::Follower,
        Self::Followers,
        Self::Minority,
        Self::LeaderMinority,
        Self::Majority,
        Self::All,
    ];

    /// Returns the name of the target, as written in files and on screen, or `node` for a particular node.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::One => "one",
            Self::Leader => "leader",
            Self::Follower => "follower",
            Self::Followers => "followers",
            Self::Minority => "minority",
            Self::LeaderMinority => "leader-minority",
            Self::Majority => "majority",
            Self::All => "all",
            Self::Node(_) => "node",
        }
    }

    /// Returns how many nodes the target has in a cluster of `nodes` nodes.
    #[must_use]
    pub fn size(self, nodes: usize) -> usize {
        match self {
            Self::One | Self::Leader | Self::Follower | Self::Node(_) => 1,
            Self::Minority | Self::LeaderMinority | Self::Followers => minority(nodes),
            Self::Majority => nodes / 2 + 1,
            Self::All => nodes,
        }
    }

    /// Returns the nodes that the target must not choose: those that are `down`, and for followers all `leaders`. If every
    /// node leads, a follower is any node but the one that counts as the leader.
    pub(crate) fn avoided(
        self,
        nodes: &[NodeId],
        down: &BTreeSet<NodeId>,
        leaders: &[NodeId],
    ) -> BTreeSet<NodeId> {
        let mut avoided = down.clone();
        let has_follower = nodes.iter().any(|node| !down.contains(node) && !leaders.contains(node));
        if self.spares_leader() && has_follower {
            avoided.extend(leaders);
        }
        avoided
    }

    fn spares_leader(self) -> bool {
        matches!(self, Self::Follower | Self::Followers)
    }

    fn wants_leader(self) -> bool {
        matches!(self, Self::Leader | Self::LeaderMinority)
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(node) => node.fmt(f),
            _ => f.write_str(self.name()),
        }
    }
}

impl From<Target> for String {
    fn from(target: Target) -> Self {
        target.to_string()
    }
}

impl TryFrom<String> for Target {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let role = Self::ALL.into_iter().find(|target| target.name() == text);
        role.or_else(|| text.parse().ok().map(Self::Node)).ok_or_else(|| {
            let known = Self::ALL.map(Self::name).join(", ");
            format!("unknown target `{text}`; write {known}, or a node such as n2")
        })
    }
}

/// Returns how many of `nodes` nodes can be lost while a majority remains, but at least 1.
#[must_use]
pub fn minority(nodes: usize) -> usize {
    (nodes.saturating_sub(1) / 2).max(1)
}

/// The result of resolving a target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resolved {
    /// The nodes, in ascending order.
    pub nodes: Vec<NodeId>,
    /// Why the target could not be resolved as requested; `None` if it could.
    pub note: Option<String>,
}

impl Resolved {
    /// Puts `node` in the place of another, unless it is already chosen.
    pub(crate) fn include(&mut self, node: Option<NodeId>) {
        if let Some(node) = node.filter(|node| !self.nodes.contains(node)) {
            self.nodes.pop();
            self.nodes.push(node);
            self.nodes.sort_unstable();
        }
    }
}

/// Resolves a target to nodes. `excluded` nodes, which another fault has taken down, are never
/// chosen. If the leader is unknown or excluded, another node is chosen instead, with a note. A
/// follower is never the last observed leader, so a cluster of one node has no follower.
#[must_use]
pub fn resolve(
    target: Target,
    nodes: &[NodeId],
    leader: Option<NodeId>,
    excluded: &BTreeSet<NodeId>,
    random: &mut Random,
) -> Resolved {
    let mut candidates: Vec<NodeId> =
        nodes.iter().copied().filter(|node| !excluded.contains(node)).collect();
    random.shuffle(&mut candidates);

    let mut note = None;
    // The leader goes first, so that it remains when the list is cut to size.
    if target.wants_leader() {
        match leader.and_then(|leader| candidates.iter().position(|&node| node == leader)) {
            Some(index) => candidates.swap(0, index),
            None if leader.is_none() => note = Some("no leader was known: any node".to_owned()),
            None => note = Some("the leader was already down: any other node".to_owned()),
        }
    }
    if target.spares_leader() {
        candidates.retain(|node| Some(*node) != leader);
        if leader.is_none() {
            note = Some("no leader was known: any node".to_owned());
        }
    }
    if let Target::Node(node) = target {
        candidates.retain(|other| *other == node);
        note = candidates.is_empty().then(|| format!("{node} was already down"));
    }

    candidates.truncate(target.size(nodes.len()));
    candidates.sort_unstable();
    Resolved { nodes: candidates, note }
}

/// Reuses the nodes of an earlier fault (`hit`), up to the size of the target. Returns `None` if all of them are
/// excluded.
pub(crate) fn resolve_again(
    target: Target,
    nodes: &[NodeId],
    hit: &[NodeId],
    excluded: &BTreeSet<NodeId>,
) -> Option<Resolved> {
    let free = hit.iter().copied().filter(|node| !excluded.contains(node));
    let nodes: Vec<NodeId> = free.take(target.size(nodes.len())).collect();
    (!nodes.is_empty()).then_some(Resolved { nodes, note: None })
}

#[cfg(test)]
mod tests {
    use super::{Target, resolve};
    use crate::random::Random;
    use history::NodeId;
    use std::collections::BTreeSet;

    #[test]
    fn a_named_node_is_never_replaced_by_another() {
        let nodes = [1, 2, 3].map(NodeId);
        let target = Target::try_from("n2".to_owned()).unwrap();
        for seed in 0..10 {
            let hit = |down| {
                resolve(target, &nodes, None, &[NodeId(down)].into(), &mut Random::new(seed, 1))
                    .nodes
            };
            assert_eq!((hit(1), hit(2)), (vec![NodeId(2)], vec![]));
        }
    }

    #[test]
    fn a_follower_is_never_the_leader_as_last_observed() {
        let nodes: Vec<NodeId> = (1..=5).map(NodeId).collect();
        let none = BTreeSet::new();
        for seed in 0..50 {
            let mut random = Random::new(seed, 1);
            let one = resolve(Target::Follower, &nodes, Some(NodeId(3)), &none, &mut random);
            let two = resolve(Target::Followers, &nodes, Some(NodeId(3)), &none, &mut random);
            assert_eq!(
                (one.nodes.len(), two.nodes.len()),
                (1, 2),
                "two followers are the largest minority of five nodes"
            );
            assert!(!one.nodes.contains(&NodeId(3)) && !two.nodes.contains(&NodeId(3)));
        }

        let mut random = Random::new(1, 1);
        let blind = resolve(Target::Follower, &nodes, None, &none, &mut random);
        assert_eq!(blind.note.as_deref(), Some("no leader was known: any node"));

        let alone = resolve(Target::Follower, &nodes[..1], Some(NodeId(1)), &none, &mut random);
        assert_eq!(alone.nodes, [], "a single node has no follower");
    }

    #[test]
    fn a_follower_is_none_of_several_leaders_unless_all_lead() {
        let nodes = [1, 2, 3].map(NodeId);
        let avoided =
            |target: Target, leaders| target.avoided(&nodes, &BTreeSet::new(), leaders).len();
        assert_eq!(avoided(Target::Follower, &nodes[..2]), 2, "both leaders are avoided");
        assert_eq!(avoided(Target::Follower, &nodes), 0, "if all nodes lead, any may be hit");
        assert_eq!(
            avoided(Target::Leader, &nodes[..2]),
            0,
            "only a target for followers avoids leaders"
        );
    }
}
