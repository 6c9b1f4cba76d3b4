//! The ways to partition a network: pure functions that return the links to cut.
//!
//! Links are directed, so every shape is a set of ordered pairs, even if it is symmetric.

use crate::network::link::Link;
use crate::random::Random;
use crate::target::minority;
use history::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;

/// A way to partition the network, usually around the chosen nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PartitionShape {
    /// The chosen nodes are separated from all others.
    Isolate,
    /// The largest minority of the nodes, which includes the chosen node, is separated from the rest.
    Halves,
    /// Each node hears a majority, but no two nodes hear the same majority.
    MajoritiesRing,
    /// Two halves that are connected only through the chosen node.
    Bridge,
    /// The chosen nodes can send to the others, but do not hear them.
    OneWayIn,
    /// The chosen nodes hear the others, but are not heard.
    OneWayOut,
    /// The nodes form a shuffled ring in which no node hears its predecessor. All other links work.
    OneWayRing,
    /// Two random halves, whatever the target is. With an odd number of nodes, one half is larger by one.
    RandomHalves,
    /// A group that includes the chosen node and has fewer than a third of all nodes is separated from the rest.
    MinorityThird,
    /// Two sides, given in the entry's `how`. A random schedule goes through all splits that leave a majority before
    /// repeating one.
    Split,
    /// No group is large enough for a majority. Two groups are as large as possible, and one of them contains the
    /// chosen nodes.
    NoMajority,
}

impl PartitionShape {
    /// Every shape.
    pub const ALL: [Self; 11] = [
        Self::Isolate,
        Self::Halves,
        Self::MajoritiesRing,
        Self::Bridge,
        Self::OneWayIn,
        Self::OneWayOut,
        Self::OneWayRing,
        Self::RandomHalves,
        Self::MinorityThird,
        Self::Split,
        Self::NoMajority,
    ];

    /// Returns the name of the shape, as written in files and on screen.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Isolate => "isolate",
            Self::Halves => "halves",
            Self::MajoritiesRing => "majorities-ring",
            Self::Bridge => "bridge",
            Self::OneWayIn => "one-way-in",
            Self::OneWayOut => "one-way-out",
            Self::OneWayRing => "one-way-ring",
            Self::RandomHalves => "random-halves",
            Self::MinorityThird => "minority-third",
            Self::Split => "split",
            Self::NoMajority => "no-majority",
        }
    }

    /// Returns the smallest cluster on which the shape has an effect.
    #[must_use]
    pub(crate) fn least_nodes(self) -> usize {
        match self {
            Self::MajoritiesRing | Self::Bridge | Self::Split | Self::NoMajority => 3,
            Self::MinorityThird => 4,
            // With fewer nodes, no node could communicate with a majority in both directions.
            Self::OneWayRing => 5,
            _ => 2,
        }
    }

    /// Returns whether some node can still lead, which requires two-way communication with a majority. In some rings,
    /// every node hears a majority, but is heard by too few nodes of that majority.
    #[must_use]
    pub(crate) fn permits_leader(self, nodes: usize) -> bool {
        match self {
            Self::MajoritiesRing => (nodes / 2).is_multiple_of(2),
            Self::NoMajority => false,
            _ => true,
        }
    }

    /// Returns how many nodes the shape separates from a majority. Some shapes affect every node, so that one more
    /// failure could leave no majority. Such shapes count as the whole `budget`.
    #[must_use]
    pub fn load(self, chosen: usize, nodes: usize, budget: usize) -> usize {
        match self {
            // The side with the majority continues, whichever side was chosen.
            Self::Isolate if chosen * 2 > nodes && chosen < nodes => nodes - chosen,
            Self::Isolate | Self::OneWayIn | Self::OneWayOut => chosen,
            Self::Halves => minority(nodes).max(chosen),
            Self::Split => minority(nodes),
            Self::NoMajority => nodes,
            Self::RandomHalves if nodes.is_multiple_of(2) => nodes,
            Self::RandomHalves => nodes / 2,
            Self::MinorityThird => below_a_third(nodes).max(chosen),
            Self::MajoritiesRing | Self::Bridge | Self::OneWayRing => budget,
        }
    }

    /// Returns the links that the shape cuts. `chosen` is the resolved target, or one side of a split. Everything else
    /// is chosen at random.
    #[must_use]
    pub fn links(self, nodes: &[NodeId], chosen: &[NodeId], random: &mut Random) -> BTreeSet<Link> {
        let rest: Vec<NodeId> = nodes.iter().copied().filter(|n| !chosen.contains(n)).collect();
        match self {
            Self::Isolate | Self::Split => both_ways(chosen, &rest),
            Self::Halves => halves(chosen, rest, minority(nodes.len()), random),
            Self::MajoritiesRing => ring(nodes, random),
            Self::Bridge => bridge(chosen, nodes, random),
            Self::OneWayIn => one_way(&rest, chosen),
            Self::OneWayOut => one_way(chosen, &rest),
            Self::OneWayRing => one_way_ring(nodes, random),
            Self::RandomHalves => halves(&[], nodes.to_vec(), nodes.len() / 2, random),
            Self::MinorityThird => halves(chosen, rest, below_a_third(nodes.len()), random),
            Self::NoMajority => no_majority(chosen, rest, nodes.len() / 2, random),
        }
    }
}

impl fmt::Display for PartitionShape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

fn one_way(from: &[NodeId], to: &[NodeId]) -> BTreeSet<Link> {
    from.iter().flat_map(|&a| to.iter().map(move |&b| Link::new(a, b))).collect()
}

fn both_ways(left: &[NodeId], right: &[NodeId]) -> BTreeSet<Link> {
    let mut links = one_way(left, right);
    links.extend(one_way(right, left));
    links
}

/// Fills the side of the `chosen` nodes up to `small` nodes at random, and separates it from the others.
fn halves(
    chosen: &[NodeId],
    mut rest: Vec<NodeId>,
    small: usize,
    random: &mut Random,
) -> BTreeSet<Link> {
    random.shuffle(&mut rest);
    let others = rest.split_off(small.saturating_sub(chosen.len()).min(rest.len()));
    let side: Vec<NodeId> = chosen.iter().copied().chain(rest).collect();
    both_ways(&side, &others)
}

/// Divides the nodes into groups of `size` nodes. With an odd number of nodes, one node remains alone.
fn no_majority(
    chosen: &[NodeId],
    mut rest: Vec<NodeId>,
    size: usize,
    random: &mut Random,
) -> BTreeSet<Link> {
    random.shuffle(&mut rest);
    let order: Vec<NodeId> = chosen.iter().copied().chain(rest).collect();
    let groups: Vec<&[NodeId]> = order.chunks(size.max(1)).collect();
    let pairs = groups.iter().enumerate().flat_map(|(place, left)| {
        groups[place + 1..].iter().flat_map(move |right| both_ways(left, right))
    });
    pairs.collect()
}

/// Arranges the nodes in a shuffled ring in which each node hears only the majority around it.
/// Returns the links to cut. Of five nodes, each hears itself and its two neighbours.
fn ring(nodes: &[NodeId], random: &mut Random) -> BTreeSet<Link> {
    let mut order = nodes.to_vec();
    random.shuffle(&mut order);
    let count = order.len();
    let majority = count / 2 + 1;
    let heard_behind = (majority - 1) / 2;
    let heard_ahead = majority / 2;
    let mut links = BTreeSet::new();
    for (place, &hearer) in order.iter().enumerate() {
        for steps in heard_ahead + 1..count - heard_behind {
            let unheard = order[(place + steps) % count];
            links.insert(Link::new(unheard, hearer));
        }
    }
    links
}

fn one_way_ring(nodes: &[NodeId], random: &mut Random) -> BTreeSet<Link> {
    let mut order = nodes.to_vec();
    random.shuffle(&mut order);
    let next = order.iter().cycle().skip(1);
    order.iter().zip(next).map(|(&from, &to)| Link::new(from, to)).collect()
}

/// Returns the largest group size below a third of `nodes`.
fn below_a_third(nodes: usize) -> usize {
    nodes.div_ceil(3).saturating_sub(1)
}

/// The largest cluster size for which all splits are enumerated.
const ENUMERATED_NODES: usize = 5;

/// Returns the smaller sides of all splits that leave a majority, in random order. For larger clusters, returns
/// `count` random splits.
#[must_use]
pub(crate) fn splits(nodes: usize, count: usize, random: &mut Random) -> Vec<Vec<NodeId>> {
    let node_at = |index: usize| NodeId(u16::try_from(index + 1).unwrap_or(u16::MAX));
    let largest_minority = nodes.saturating_sub(1) / 2;

    if nodes > ENUMERATED_NODES {
        let mut all: Vec<NodeId> = (0..nodes).map(node_at).collect();
        let mut draw_side = || {
            random.shuffle(&mut all);
            let size = 1 + usize::try_from(random.below(largest_minority as u64)).unwrap_or(0);
            let mut side = all[..size].to_vec();
            side.sort_unstable();
            side
        };
        return (0..count).map(|_| draw_side()).collect();
    }

    // Each bit pattern stands for one subset of the nodes.
    let mut sides = Vec::new();
    for subset in 1_usize..(1 << nodes) {
        let is_in_subset = |index: &usize| (subset >> *index) & 1 == 1;
        let side: Vec<NodeId> = (0..nodes).filter(is_in_subset).map(node_at).collect();
        if side.len() <= largest_minority {
            sides.push(side);
        }
    }

    random.shuffle(&mut sides);
    sides
}

/// Separates two random halves. The first chosen node belongs to neither, and keeps all its links.
fn bridge(chosen: &[NodeId], nodes: &[NodeId], random: &mut Random) -> BTreeSet<Link> {
    let bridge = chosen.first();
    let mut left: Vec<NodeId> = nodes.iter().copied().filter(|node| Some(node) != bridge).collect();
    random.shuffle(&mut left);
    let right = left.split_off(left.len() / 2);
    both_ways(&left, &right)
}
