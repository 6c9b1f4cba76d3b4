//! What the shards of a node keep on disk: one journal for all groups, and a checkpoint.
//!
//! All groups share the journal, so one sync serves them all. A [`Checkpoint`] holds everything up
//! to some position of the journal, and is the snapshot of every group. After a crash, the later
//! records are replayed on it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::machine::Machine;
use super::map::{GroupId, ShardMap};
use crate::raft::{Batch, Entry, HardState, Position, Snapshot};

/// A change that must survive a crash.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Record {
    /// The node has started. The number is higher than at all earlier starts.
    Boot(u64),
    /// The node has learned this map. It precedes the batches of the groups that it introduces.
    Map(ShardMap),
    Batch(GroupId, Batch),
}

/// The state of a node's shards at a position of the journal.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Checkpoint {
    /// The number of writes to the journal that this state includes.
    pub(crate) position: u64,
    pub(super) boot: u64,
    pub(super) map: Option<ShardMap>,
    /// May include groups that the map no longer lists.
    pub(super) groups: BTreeMap<GroupId, SavedReplica>,
}

/// The state of one replica.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SavedReplica {
    pub(super) hard_state: HardState,
    pub(super) snapshot: Option<(Snapshot, Machine)>,
    /// The position before `log`.
    pub(super) base: Position,
    pub(super) log: Vec<Entry>,
}

impl Checkpoint {
    /// Returns the state of an empty directory, whose starts are counted from `boot`. If a removed
    /// node had the same ID, the shards refuse transactions until the count exceeds that node's.
    pub(crate) fn first(boot: u64) -> Checkpoint {
        Checkpoint { boot, ..Checkpoint::default() }
    }

    pub(crate) fn has_map(&self) -> bool {
        self.map.is_some()
    }

    /// Adds the next write of the journal.
    pub(crate) fn replay(&mut self, records: Vec<Record>) {
        self.position += 1;
        for record in records {
            match record {
                Record::Boot(boot) => self.boot = boot,
                Record::Map(map) => self.map = Some(map),
                Record::Batch(group, batch) => self.groups.entry(group).or_default().replay(batch),
            }
        }
    }
}

impl SavedReplica {
    fn replay(&mut self, batch: Batch) {
        self.hard_state = batch.hard_state.unwrap_or(self.hard_state);
        if let Some(snapshot) = batch.reset {
            self.base = snapshot.last;
            self.log.clear();
        }
        if let Some(index) = batch.truncate_from {
            self.log.truncate(self.log.partition_point(|entry| entry.index < index));
        }
        self.log.extend(batch.entries);
    }
}
