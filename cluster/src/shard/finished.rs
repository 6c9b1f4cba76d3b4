//! The transactions that a shard has finished with.
//!
//! A prepare or a commit may arrive late or twice. If the shard executed it, a transaction could
//! take effect twice, or commit after a participant was told that it is aborted. The shard therefore
//! remembers the latest transactions of each coordinator, and treats all older ones as finished too.
//! That may refuse a slow transaction for no reason, and its coordinator then starts a new one.

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};

use super::transaction::TransactionId;
use crate::raft::NodeId;

/// How many transactions of one coordinator are remembered singly.
pub(super) const REMEMBERED_MAX: usize = 256;

/// A set of transactions that only grows, in bounded space.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Finished(OrdMap<NodeId, Serials>);

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Serials {
    /// All serial numbers up to this one are in the set.
    floor: (u64, u64),
    above: OrdSet<(u64, u64)>,
}

impl Finished {
    pub(super) fn contains(&self, TransactionId { node, serial }: TransactionId) -> bool {
        self.0.get(&node).is_some_and(|set| serial <= set.floor || set.above.contains(&serial))
    }

    /// Records a transaction as finished. For each coordinator, all serial numbers up to `floor`
    /// count as finished, and `above` holds the later finished numbers.
    pub(super) fn insert(&mut self, id: TransactionId) {
        if self.contains(id) {
            return;
        }
        let set = self.0.entry(id.node).or_default();
        set.above.insert(id.serial);
        if set.above.len() > REMEMBERED_MAX {
            set.floor = set.above.remove_min().unwrap_or(set.floor);
        }
    }
}
