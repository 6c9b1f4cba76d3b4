//! The layers that the reference store can put around its Raft group.

use super::PlanRecord;
use serde::{Deserialize, Serialize};

/// The optional layers around a Raft group. `None` turns a layer off.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Layers {
    /// The number of shards with which the cluster is founded.
    pub shards: Option<u32>,
    /// The number of followers that pass entries on to the others.
    pub relays: Option<u32>,
}

impl Layers {
    /// Returns each layer that is on, as its noun and its number. The flag of a layer is the plural of the noun.
    pub fn counts(self) -> impl Iterator<Item = (&'static str, u32)> {
        [("shard", self.shards), ("relay", self.relays)]
            .into_iter()
            .filter_map(|(noun, count)| Some((noun, count?)))
    }
}

impl PlanRecord {
    pub fn layers(&self) -> Layers {
        Layers { shards: self.shards, relays: self.relays }
    }
}
