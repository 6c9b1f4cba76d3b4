//! The map of the shards, and comparisons of ranges.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::kv::KeyRange;
use crate::raft::NodeId;

/// The number of a Raft group, from 1. A number is never used again.
pub(crate) type GroupId = u64;

/// The exclusive end of some keys. The empty end follows all others.
///
/// A message about a transaction goes to the shard in which the transaction's keys end. Unlike a
/// group, that place stays right when the shard is split or moved.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct End(pub(super) Bytes);

impl End {
    pub(super) fn of(range: &KeyRange) -> End {
        End(range.end.clone())
    }

    /// Checks whether the keys right before this end are in `range`.
    pub(super) fn is_in(&self, range: &KeyRange) -> bool {
        self.is_after(&range.start) && *self <= End::of(range)
    }

    pub(super) fn is_after(&self, key: &[u8]) -> bool {
        self.0.is_empty() || *self.0 > *key
    }
}

impl Ord for End {
    fn cmp(&self, other: &End) -> Ordering {
        // An empty end is unbounded, so it sorts last.
        (self.0.is_empty(), &self.0).cmp(&(other.0.is_empty(), &other.0))
    }
}

impl PartialOrd for End {
    fn partial_cmp(&self, other: &End) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// Returns the keys that are in both ranges, if there are any.
pub(super) fn intersection(a: &KeyRange, b: &KeyRange) -> Option<KeyRange> {
    let start = (&a.start).max(&b.start).clone();
    let end = End::of(a).min(End::of(b));
    end.is_after(&start).then_some(KeyRange { start, end: end.0 })
}

/// A range of keys, and the group that holds it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Shard {
    pub(crate) group: GroupId,
    pub(crate) range: KeyRange,
    /// The voters of the group, which never change. The first one starts the first election.
    pub(crate) nodes: Vec<NodeId>,
}

impl Shard {
    /// Checks whether more than half of the group's nodes satisfy `counts`.
    pub(crate) fn has_majority(&self, counts: impl Fn(&NodeId) -> bool) -> bool {
        2 * self.nodes.iter().filter(|node| counts(node)).count() > self.nodes.len()
    }

    /// Returns the group's nodes that are in `set`.
    pub(crate) fn nodes_in(&self, set: &BTreeSet<NodeId>) -> Vec<NodeId> {
        self.nodes.iter().copied().filter(|node| set.contains(node)).collect()
    }
}

/// A split or a move in progress.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Handover {
    /// The shard as it was before.
    pub(crate) source: Shard,
    /// The new group, and the keys that it gets: the upper end of the source, or all of it.
    pub(crate) target: Shard,
    /// Whether the map lists the target already, so that only the old copy remains to be deleted.
    pub(crate) is_switched: bool,
}

/// Says which group holds which keys.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct ShardMap {
    /// Grows with every change.
    pub(crate) version: u64,
    /// In the order of their keys, without gaps. Shards are never merged.
    pub(crate) shards: Vec<Shard>,
    pub(crate) handover: Option<Handover>,
    /// The groups up to this number start with their keys. Later ones start empty.
    pub(crate) founded: u32,
    pub(super) next_group: GroupId,
    /// The voters that have got their share of the shards.
    pub(super) supplied: BTreeSet<NodeId>,
}

impl ShardMap {
    /// Returns the shard that holds `key`.
    pub(crate) fn shard_of(&self, key: &[u8]) -> &Shard {
        &self.shards[self.shards.partition_point(|shard| !End::of(&shard.range).is_after(key))]
    }

    /// Returns the shard that holds the keys right before `end`.
    pub(super) fn shard_before(&self, end: &End) -> &Shard {
        &self.shards[self.shards.partition_point(|shard| End::of(&shard.range) < *end)]
    }

    /// Returns every group that exists. Those of a handover may appear twice.
    pub(crate) fn groups(&self) -> impl Iterator<Item = &Shard> {
        let moving = self.handover.iter().flat_map(|handover| [&handover.source, &handover.target]);
        self.shards.iter().chain(moving)
    }

    /// Returns the map after the target of the handover has received everything.
    pub(super) fn switched(&self) -> Option<ShardMap> {
        let mut next = self.successor();
        let handover = next.handover.as_mut().filter(|handover| !handover.is_switched)?;
        handover.is_switched = true;
        let target = handover.target.clone();
        let place = next.shards.iter().position(|shard| shard.group == handover.source.group)?;
        // A move replaces the source, and a split takes its upper end.
        if next.shards[place].range.start == target.range.start {
            next.shards[place] = target;
        } else {
            next.shards[place].range.end = target.range.start.clone();
            next.shards.insert(place + 1, target);
        }
        Some(next)
    }

    /// Returns the map after the source of the handover has deleted its copy.
    pub(super) fn cleared(&self) -> ShardMap {
        ShardMap { handover: None, ..self.successor() }
    }

    pub(super) fn successor(&self) -> ShardMap {
        ShardMap { version: self.version + 1, ..self.clone() }
    }
}
