//! Keeps a fault within the system's claim when the cluster is weaker than the schedule assumed.
//!
//! A schedule counts only its own faults, and assumes that each heal takes its usual time. But a node may have crashed
//! by itself, refused to start, or need much longer to restart. Such *lost* nodes count against the budget here. While
//! no node is lost, every fault is played as it was planned.
//!
//! The nodes of a system's own faults are lost from the start; see [`counts_as_lost`].

use crate::entry::Entry;
use crate::fault::{Budget, Capability, Fault, Load};
use crate::network::shape::PartitionShape;
use history::NodeId;
use std::collections::BTreeSet;

/// The state of the cluster when a fault is due.
pub(super) struct Cluster {
    pub(super) budget: Budget,
    pub(super) size: usize,
    /// The nodes that are down although the schedule expects them to run.
    pub(super) lost: BTreeSet<NodeId>,
    /// How many further nodes the other active faults disable.
    pub(super) disabled: usize,
    /// Whether an active fault disables the whole system.
    pub(super) has_outage: bool,
}

/// Returns whether the fault's nodes count as lost for as long as it lasts. Commands take any time. And a system that
/// survives an outage has not claimed to survive one while a node lacks its data. A change of members must be safe
/// at any moment, so it is admitted like that of the built-in class.
pub(super) fn counts_as_lost(fault: &dyn Fault) -> bool {
    fault.class().is_own
        && fault.class().takes_down
        && fault.class().power != Capability::Membership
}

impl Cluster {
    /// Removes as many of the `chosen` nodes as the budget requires, or all of them if the fault cannot be made smaller.
    /// Returns the note for the receipt if any node was removed.
    pub(super) fn admit(
        &self,
        entry: &Entry,
        fault: &dyn Fault,
        chosen: &mut Vec<NodeId>,
    ) -> Option<String> {
        if self.lost.is_empty() && !counts_as_lost(fault) {
            return None;
        }
        let spare_nodes = self.budget.down.saturating_sub(self.lost.len() + self.disabled);
        let spare_nodes = if self.has_outage && counts_as_lost(fault) { 0 } else { spare_nodes };
        // A fault can shrink only if it disables exactly the chosen nodes.
        let can_shrink = |load| {
            load == entry.target.size(self.size)
                && entry.shape.is_none_or(|shape| shape == PartitionShape::Isolate)
        };
        let kept = match fault.load(entry, self.size, &self.budget) {
            Load::Nodes(load) if load <= spare_nodes && !chosen.is_empty() => return None,
            Load::Nodes(load) if can_shrink(load) => spare_nodes.min(chosen.len()),
            Load::Nodes(_) | Load::Outage => 0,
        };
        chosen.truncate(kept);
        Some(self.shrink_note(kept))
    }

    /// Says why a fault was skipped, or hits only `kept` nodes.
    fn shrink_note(&self, kept: usize) -> String {
        let lost: Vec<String> = self.lost.iter().map(NodeId::to_string).collect();
        let verb = if lost.len() == 1 { "was" } else { "were" };
        let what = if kept == 0 { "skipped".to_owned() } else { format!("shrunk to {kept}") };
        let lost = lost.join(" and ");
        let down = self.budget.down;
        let why = if self.lost.is_empty() {
            "other faults were in effect".to_owned()
        } else {
            format!("{lost} {verb} still down")
        };
        format!("{what}: {why}, and the system survives the loss of {down}")
    }
}

/// Returns the nodes whose files must stay intact, because `damaged` nodes already use up part of the budget.
pub(super) fn spared_from_damage(
    nodes: &[NodeId],
    damaged: &[NodeId],
    budget: &Budget,
) -> Vec<NodeId> {
    if damaged.is_empty() {
        return Vec::new();
    }
    let intact = nodes.iter().filter(|node| !damaged.contains(node));
    intact.skip(budget.damaged.saturating_sub(damaged.len())).copied().collect()
}
