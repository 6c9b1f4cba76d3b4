//! Decides whether a round may begin although the cluster has not been seen to recover.
//!
//! A node that has restarted may lack data until it has caught up. Unless the system claims to keep its data through a
//! crash of all nodes, such a node counts as lost until the next recovery. So does any node that has lost files.

use super::composer::Composer;
use super::outcome::RoundOutcome;
use crate::classes::registry;
use crate::entry::Entry;
use crate::fault::Load;
use crate::schedule::rounds::restarts_nodes;
use crate::target::Target;
use history::NodeId;
use std::collections::BTreeSet;

/// After so many rounds in a row without a write, further faults would only meet a cluster that does nothing.
const IDLE_ROUNDS: u32 = 3;

/// What has happened since the last recovery.
#[derive(Default)]
pub(super) struct Convalescence {
    restarted: BTreeSet<NodeId>,
    /// The nodes that any fault has hit. They may have missed writes, which a restart of another node could then lose.
    hit: BTreeSet<NodeId>,
    has_lost_files: bool,
    idle_rounds: u32,
}

impl Convalescence {
    pub(super) fn add(&mut self, outcome: &RoundOutcome) {
        self.restarted.extend(outcome.restarted());
        self.hit.extend(outcome.receipts.iter().flat_map(|receipt| &receipt.nodes));
        self.has_lost_files |= outcome.receipts.iter().any(|receipt| loses_files(&receipt.fault));
        self.idle_rounds = if outcome.writes == 0 { self.idle_rounds + 1 } else { 0 };
    }

    /// Returns whether `round` may begin before the cluster has recovered.
    pub(super) fn allows(&self, round: &[Entry], composer: &Composer<'_>) -> bool {
        let Some(first) = round.first() else { return false };
        // The other nodes must be up to date before one loses its copy.
        if self.idle_rounds >= IDLE_ROUNDS || round.iter().any(|entry| loses_files(&entry.fault)) {
            return false;
        }

        let settings = composer.settings_of(first);
        if settings.budget.survives_outage(settings.nodes) && !self.has_lost_files {
            return true;
        }

        let load = |entry: &Entry| {
            registry::by_name(&entry.fault)
                .map(|fault| fault.load(entry, settings.nodes, &settings.budget))
        };
        if round.iter().any(|entry| load(entry) == Some(Load::Outage)) {
            return false;
        }

        let restarts = |entry: &Entry| registry::by_name(&entry.fault).is_some_and(restarts_nodes);
        // Restarted nodes count as lost. If this round restarts a node, so do all nodes that were
        // hit: they may have missed writes, which that restart could then lose.
        let lost = if round.iter().any(restarts) { &self.hit } else { &self.restarted };
        let hits_only_lost_node = |entry: &Entry| {
            let is_lost = matches!(entry.target, Target::Node(node) if lost.contains(&node));
            is_lost && load(entry) == Some(Load::Nodes(1))
        };

        let newly_disabled: usize = round
            .iter()
            .filter(|entry| !hits_only_lost_node(entry))
            .filter_map(load)
            .map(Load::nodes)
            .sum();
        lost.is_empty() || lost.len() + newly_disabled <= settings.budget.down
    }
}

/// Returns whether a node may return from a fault of this class without all that it had synced. The built-in change of
/// members brings a new member instead, which must be safe at any moment.
pub(super) fn loses_files(class: &str) -> bool {
    registry::by_name(class).is_some_and(|fault| {
        fault.class().damages_files || fault.class().is_own && restarts_nodes(fault)
    })
}
