//! Decides where shards begin, and which nodes hold them.
//!
//! These functions only compute the next map. It takes effect if the ordinary Raft group commits it
//! in place of the map that it was computed from.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::map::{GroupId, Handover, Shard, ShardMap};
use crate::kv::KeyRange;
use crate::raft::NodeId;

/// The maximum number of shards of a cluster.
pub const SHARDS_MAX: u32 = 512;
/// The number of nodes in a group, if the cluster has that many voters.
const REPLICAS: usize = 3;

/// The voters of the cluster.
pub(crate) type Voters = BTreeSet<NodeId>;

/// Why a split or a move cannot start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Refused {
    /// Another handover is in progress.
    Pending,
    Invalid(String),
}

/// Returns the first key of the shard with this number, counted from 0, in a cluster that was
/// founded with `shards` shards. The founding shards divide the pairs of letters from `aa` to `zz`
/// evenly: four shards begin at the empty key, `gn`, `na` and `tn`.
pub fn founding_key(number: u32, shards: u32) -> Bytes {
    const LETTERS: u64 = 26;
    if number == 0 {
        return Bytes::new();
    }
    // The shards divide the pairs of letters from `aa` to `zz` evenly.
    let pair = u64::from(number) * LETTERS * LETTERS / u64::from(shards.max(1));
    let letters = [pair / LETTERS, pair % LETTERS];
    letters.into_iter().map(|letter| b'a'.saturating_add(letter as u8)).collect()
}

fn founding_range(number: u32, shards: u32) -> KeyRange {
    let end = if number + 1 < shards { founding_key(number + 1, shards) } else { Bytes::new() };
    KeyRange { start: founding_key(number, shards), end }
}

impl ShardMap {
    /// Returns the first map of a cluster. Shard i gets three consecutive voters, from 3i on.
    pub(crate) fn founding(shards: u32, voters: &Voters) -> ShardMap {
        let size = REPLICAS.min(voters.len());
        let mut ring = voters.iter().copied().cycle();
        // For each node, the number of shards that list it first.
        let mut first_leaders = BTreeMap::<NodeId, usize>::new();
        let shard = |number| {
            let mut nodes: Vec<NodeId> = ring.by_ref().take(size).collect();
            // The first node campaigns first, so choosing the least used one spreads the leaders.
            nodes.sort_by_key(|node| first_leaders.get(node).copied());
            if let Some(first) = nodes.first() {
                *first_leaders.entry(*first).or_default() += 1;
            }
            Shard { group: GroupId::from(number) + 1, range: founding_range(number, shards), nodes }
        };
        ShardMap {
            version: 1,
            shards: (0..shards).map(shard).collect(),
            handover: None,
            founded: shards,
            next_group: GroupId::from(shards) + 1,
            supplied: voters.clone(),
        }
    }

    /// Returns the keys that a group serves before its first log entry.
    pub(super) fn first_range(&self, group: GroupId) -> Option<KeyRange> {
        let number = u32::try_from(group - 1).ok().filter(|number| *number < self.founded)?;
        Some(founding_range(number, self.founded))
    }

    /// Starts to hand the keys from `at` to the end of their shard over to a new group.
    pub(crate) fn split(
        &self,
        at: Bytes,
        nodes: Vec<NodeId>,
        voters: &Voters,
    ) -> Result<ShardMap, Refused> {
        let source = self.shard_of(&at);
        if source.range.start == at {
            return Err(Refused::Invalid("a shard begins at this key already".to_owned()));
        }
        if self.shards.len() >= SHARDS_MAX as usize {
            return Err(Refused::Invalid(format!("a cluster has at most {SHARDS_MAX} shards")));
        }
        self.hand_over(source, at, nodes, voters)
    }

    /// Starts to hand the whole shard of `key` over to a new group.
    pub(crate) fn relocate(
        &self,
        key: &[u8],
        nodes: Vec<NodeId>,
        voters: &Voters,
    ) -> Result<ShardMap, Refused> {
        let source = self.shard_of(key);
        self.hand_over(source, source.range.start.clone(), nodes, voters)
    }

    /// Returns the map in which `source` hands its keys from `start` on to a new group on `nodes`.
    /// Chooses the nodes if there are none.
    fn hand_over(
        &self,
        source: &Shard,
        start: Bytes,
        mut nodes: Vec<NodeId>,
        voters: &Voters,
    ) -> Result<ShardMap, Refused> {
        let size = REPLICAS.min(voters.len());
        if nodes.is_empty() {
            nodes = self.filled(nodes, voters, &Voters::new());
        }

        if let Some(node) = nodes.iter().find(|node| !voters.contains(node)) {
            return Err(Refused::Invalid(format!("node {node} is not a voter")));
        }
        if nodes.len() != size || nodes.iter().collect::<BTreeSet<_>>().len() != size {
            return Err(Refused::Invalid(format!("a shard needs {size} different nodes")));
        }
        if self.handover.is_some() {
            return Err(Refused::Pending);
        }

        let range = KeyRange { start, end: source.range.end.clone() };
        let target = Shard { group: self.next_group, range, nodes };
        let handover = Some(Handover { source: source.clone(), target, is_switched: false });
        Ok(ShardMap { handover, next_group: self.next_group + 1, ..self.successor() })
    }

    /// Returns the number of shards on a node.
    fn load(&self, node: NodeId) -> usize {
        self.shards.iter().filter(|shard| shard.nodes.contains(&node)).count()
    }

    /// Adds the voters with the fewest shards to `nodes`, until they are enough for a group. A
    /// `silent` voter gets a place, or keeps it, only if too few others are left.
    pub(crate) fn filled(
        &self,
        mut nodes: Vec<NodeId>,
        voters: &Voters,
        silent: &Voters,
    ) -> Vec<NodeId> {
        let mut others: Vec<NodeId> =
            voters.iter().copied().filter(|n| !nodes.contains(n)).collect();
        others.sort_by_cached_key(|node| self.load(*node));
        nodes.extend(others);
        nodes.sort_by_key(|node| silent.contains(node));
        nodes.truncate(REPLICAS);
        nodes
    }

    /// Returns the next step after a change of voters, if one is needed: first the shards of removed
    /// nodes move, and then each new voter takes over a share. An operator's moves are not undone.
    ///
    /// No shard moves to a `silent` voter, or while most of its own nodes are silent. It waits, and
    /// the other shards go first.
    pub(super) fn rebalanced(&self, voters: &Voters, silent: &Voters) -> Option<ShardMap> {
        let answers = |node: &NodeId| !silent.contains(node);
        let lacks_nodes = |shard: &&Shard| {
            let wanted = shard.nodes.len().max(REPLICAS.min(voters.len()));
            shard.nodes_in(voters).len() < wanted
        };
        let mut lacking: Vec<&Shard> = self.shards.iter().filter(lacks_nodes).collect();
        if lacking.is_empty() {
            return self.supply_newcomers(voters, silent);
        }
        // A shard that relies on a removed node goes last, because that node may be stopped.
        lacking.sort_by_key(|shard| {
            !shard.has_majority(|node| voters.contains(node) && answers(node))
        });
        lacking.into_iter().find_map(|shard| {
            let nodes = self.filled(shard.nodes_in(voters), voters, silent);
            self.relocate_if_reachable(shard, nodes, voters, silent)
        })
    }

    /// Returns the next map on the way to giving each new voter its share of the replicas.
    ///
    /// That map moves a replica from the busiest voter to a new voter, or records in `supplied`
    /// that all voters have their share. Returns `None` if that is recorded already, or no move is
    /// possible now. `silent` are the voters that do not answer.
    fn supply_newcomers(&self, voters: &Voters, silent: &Voters) -> Option<ShardMap> {
        if self.supplied == *voters {
            return None;
        }
        let is_responsive = |node: &NodeId| !silent.contains(node);
        let newcomers = || voters.difference(&self.supplied);
        let newcomer =
            newcomers().filter(|node| is_responsive(node)).min_by_key(|node| self.load(**node));
        let busiest = voters.iter().max_by_key(|node| self.load(**node));
        // With a difference of one shard, a move would only swap the two loads.
        if let (Some(&newcomer), Some(&busiest)) = (newcomer, busiest)
            && self.load(busiest) >= self.load(newcomer) + 2
        {
            return self.move_replica(busiest, newcomer, voters, silent);
        }
        if !newcomers().all(is_responsive) {
            return None;
        }
        Some(ShardMap { supplied: voters.clone(), ..self.successor() })
    }

    /// Returns a map that moves a replica between two nodes, for the first shard that can move now.
    fn move_replica(
        &self,
        from: NodeId,
        to: NodeId,
        voters: &Voters,
        silent: &Voters,
    ) -> Option<ShardMap> {
        let is_movable = |shard: &&Shard| shard.nodes.contains(&from) && !shard.nodes.contains(&to);
        self.shards.iter().filter(is_movable).find_map(|shard| {
            let mut nodes = vec![to];
            nodes.extend(shard.nodes.iter().copied().filter(|node| *node != from));
            if nodes.iter().any(|node| silent.contains(node)) {
                return None;
            }
            self.relocate_if_reachable(shard, nodes, voters, silent)
        })
    }

    /// Moves `shard` to `nodes`, if each added node and a majority of both groups answer.
    fn relocate_if_reachable(
        &self,
        shard: &Shard,
        nodes: Vec<NodeId>,
        voters: &Voters,
        silent: &Voters,
    ) -> Option<ShardMap> {
        let answers = |node: &NodeId| !silent.contains(node);
        let adds_silent_node =
            nodes.iter().any(|node| !answers(node) && !shard.nodes.contains(node));
        let answering = nodes.iter().filter(|node| answers(node)).count();
        let has_new_majority = 2 * answering > nodes.len();
        if adds_silent_node || !shard.has_majority(answers) || !has_new_majority {
            return None;
        }
        self.relocate(&shard.range.start, nodes, voters).ok()
    }

    /// Returns a group that would have no majority if only `members` were left.
    pub(crate) fn group_lost_with(&self, members: &BTreeSet<NodeId>) -> Option<&Shard> {
        self.groups().find(|shard| !shard.has_majority(|node| members.contains(node)))
    }
}
