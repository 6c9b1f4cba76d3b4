//! The interface to a system that divides its keys among several Raft groups.

use crate::error::TryFuture;
use history::NodeId;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Shows the shards of the system under test, and hands them over to new groups.
pub trait Shards: Send + Sync {
    /// Returns the newest map that was observed.
    fn map(&self) -> ShardMap;

    /// Returns the leader of the group that keeps the map, as last observed.
    fn map_leader(&self) -> Option<NodeId>;

    /// Returns the shard that a fault of `node` aims at: a busy one, and if possible one that the node leads.
    fn shard_of(&self, node: NodeId) -> Option<Shard>;

    /// Returns how many keys a group holds, as last observed.
    fn keys(&self, group: u64) -> Option<u64>;

    /// Starts to hand the upper part of a shard over to a new group on `nodes`, and returns that group. `seed` chooses
    /// the first key of the part. If `nodes` is empty or cannot be used, the system chooses.
    fn split<'a>(&'a self, shard: &'a Shard, nodes: &'a [NodeId], seed: u64) -> TryFuture<'a, u64>;

    /// Like [`split`](Self::split), for the whole shard.
    fn relocate<'a>(&'a self, shard: &'a Shard, nodes: &'a [NodeId]) -> TryFuture<'a, u64>;
}

/// A range of keys and the Raft group that holds it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shard {
    /// The number of the group. It is never used again.
    pub group: u64,
    /// The first key.
    pub start: String,
    /// The first key after the range; empty if the range has no end.
    pub end: String,
    /// The nodes of the group.
    pub nodes: Vec<NodeId>,
}

impl Shard {
    /// Creates a shard with the keys from `start` up to `end`.
    #[must_use]
    pub fn new(group: u64, start: &str, end: &str, nodes: Vec<NodeId>) -> Self {
        Self { group, start: start.to_owned(), end: end.to_owned(), nodes }
    }

    /// Returns whether the key is in the range.
    #[must_use]
    pub fn contains(&self, key: &str) -> bool {
        self.start.as_str() <= key && (self.end.is_empty() || key < self.end.as_str())
    }

    /// Describes the range, such as `keys gn..na`.
    #[must_use]
    pub fn keys(&self) -> String {
        match (self.start.as_str(), self.end.as_str()) {
            ("", "") => "all keys".to_owned(),
            (start, end) => format!("keys {start}..{end}"),
        }
    }
}

impl fmt::Display for Shard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "group {} on", self.group)?;
        self.nodes.iter().try_for_each(|node| write!(f, " {node}"))
    }
}

/// Which group holds which keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardMap {
    /// Grows with every change; 0 if there is no map yet.
    pub version: u64,
    /// The shards, in the order of their keys.
    pub shards: Vec<Shard>,
    /// The keys that are being handed over, and their new group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub in_transit: Option<Shard>,
}

impl ShardMap {
    /// Creates a map.
    #[must_use]
    pub fn new(version: u64, shards: Vec<Shard>, in_transit: Option<Shard>) -> Self {
        Self { version, shards, in_transit }
    }

    /// Returns the shard that holds the key.
    #[must_use]
    pub fn shard_at(&self, key: &str) -> Option<&Shard> {
        self.shards.iter().find(|shard| shard.contains(key))
    }

    /// Returns whether the handover to `group` has ended. Groups are numbered in the order of their handovers.
    #[must_use]
    pub fn has_completed(&self, group: u64) -> bool {
        self.shards.iter().any(|shard| shard.group >= group)
            && self.in_transit.as_ref().is_none_or(|target| target.group != group)
    }
}
