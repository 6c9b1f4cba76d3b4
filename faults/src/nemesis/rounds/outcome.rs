//! What a round has shown, once the cluster has recovered from it.

use crate::class_name;
use crate::classes::registry;
use crate::environment::{Receipt, Strike};
use crate::schedule::rounds::restarts_nodes;
use history::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

#[derive(Default)]
pub(super) struct RoundOutcome {
    /// In the order of the entries.
    pub(super) receipts: Vec<Receipt>,
    /// How many writes were acknowledged until the last heal.
    pub(super) writes: u64,
    /// The [steps](crate::Moment::step) that each running node has made.
    pub(super) steps: BTreeMap<NodeId, BTreeSet<String>>,
}

impl RoundOutcome {
    pub(super) fn strike(&self) -> Option<Strike> {
        self.receipts.iter().find_map(Receipt::strike)
    }

    /// Returns the nodes that were restarted. Many servers count as ready while their start goes on.
    pub(super) fn restarted(&self) -> Vec<NodeId> {
        let restarts =
            |receipt: &&Receipt| registry::by_name(&receipt.fault).is_some_and(restarts_nodes);
        self.receipts.iter().filter(restarts).flat_map(|receipt| receipt.nodes.clone()).collect()
    }

    /// Returns how long each kill has kept its nodes down.
    pub(super) fn downtimes(&self) -> impl Iterator<Item = Duration> {
        let kills = self
            .receipts
            .iter()
            .filter(|receipt| receipt.effective && receipt.fault == class_name::KILL);
        kills.filter_map(|receipt| {
            receipt.healed?.0.checked_sub(receipt.injected.0).map(Duration::from_nanos)
        })
    }

    /// Returns the steps that only the nodes of the first fault have made.
    /// A step is the disk operation before a moment, or else the name of the moment.
    pub(super) fn own_steps(&self) -> BTreeSet<String> {
        let is_hit =
            |node| self.receipts.first().is_some_and(|receipt| receipt.nodes.contains(node));
        let mut own = BTreeSet::new();
        let mut others = BTreeSet::new();
        for (node, steps) in &self.steps {
            let side = if is_hit(node) { &mut own } else { &mut others };
            side.extend(steps.iter().cloned());
        }
        &own - &others
    }
}
