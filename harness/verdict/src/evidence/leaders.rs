//! The changes of leader in a run, as the probes or the acknowledged writes show them.

use super::facts::Facts;
use history::{Nanos, NodeId, Operation, Outcome};
use records::Role;
use records::event::Phase;
use records::recovery::{is_redirect, is_refusal};
use records::writers::{Writers, is_write};
use std::collections::BTreeSet;

impl Facts<'_> {
    /// Returns whether the probes tell leaders from other nodes. They do not if all nodes claim to lead all the time.
    pub(crate) fn has_leaders(&self) -> bool {
        match self.nodes_with(Role::Leader).len() {
            0 => false,
            1 => true,
            _ => !self.nodes_with(Role::Follower).is_empty() || !self.leader_changes().is_empty(),
        }
    }

    /// Returns the nodes that ever reported the `wanted` role.
    pub(crate) fn nodes_with(&self, wanted: Role) -> BTreeSet<NodeId> {
        let statuses = self.observations.iter().filter_map(|observation| observation.status());
        statuses.filter(|(_, role, _)| *role == wanted).map(|(node, ..)| node).collect()
    }

    /// Returns the observed changes of leader as (time, node, term). Leaders that appear before the work, and the first
    /// leader, do not count. In a system without terms, a change is a node that begins to claim the role.
    #[must_use]
    pub(crate) fn leader_changes(&self) -> Vec<(Nanos, NodeId, u64)> {
        let work_start = self.phase(Phase::Work).unwrap_or_default();
        let mut latest_leader: Option<NodeId> = None;
        let mut latest_term = 0;
        let mut claimants = BTreeSet::new();
        let mut changes = Vec::new();

        for observation in self.observations {
            let Some((node, role, term)) = observation.status() else { continue };
            if role != Role::Leader {
                claimants.remove(&node);
                continue;
            }

            let is_new_claim = claimants.insert(node);
            // In a system without terms, the term is always 0.
            let is_newer = term > latest_term || (latest_term == 0 && is_new_claim);
            if !is_newer {
                continue;
            }

            let replaces_other_node = latest_leader.is_some_and(|leader| leader != node);
            if replaces_other_node && observation.time >= work_start {
                changes.push((observation.time, node, term));
            }
            latest_leader = Some(node);
            latest_term = term;
        }
        changes
    }

    /// Returns the number of leader changes by the probes, or else by the writes. `None` if neither tells.
    pub(crate) fn count_leader_changes(&self) -> Option<u64> {
        if self.has_leaders() {
            return Some(self.leader_changes().len() as u64);
        }
        let work_start = self.phase(Phase::Work).unwrap_or_default();
        let first_fault = self.injections.first().map(|fault| fault.began);
        let reads = self.properties().reads;
        let mut writers = Writers::default();
        // Unless a node turns clients away, they may all just have chosen the same node.
        let mut has_followers = false;
        for operation in self.history.operations.iter().filter(|op| op.invoked >= work_start) {
            let is_ok = matches!(operation.outcome, Outcome::Ok { .. });
            if is_ok && is_write(reads, operation.f.as_str(), &operation.input) {
                writers.add(operation.node);
            }
            if let Some(leader) = writers.leader() {
                has_followers = has_followers || shows_follower(operation, leader, first_fault);
            }
        }
        (has_followers && writers.is_conclusive()).then(|| writers.changes())
    }
}

/// Returns whether a node other than `leader` turned the operation away, and no fault can be the reason.
fn shows_follower(operation: &Operation, leader: NodeId, first_fault: Option<Nanos>) -> bool {
    let is_other = |node: Option<NodeId>| node.is_some_and(|node| node != leader);
    let is_before_faults = |time: Nanos| first_fault.is_none_or(|fault| time < fault);
    match &operation.outcome {
        Outcome::Fail { error: Some(error), .. } if is_redirect(error.as_str()) => true,
        Outcome::Fail { error: Some(error), time, .. } => {
            is_before_faults(*time) && is_refusal(error.as_str()) && is_other(operation.node)
        }
        Outcome::Ok { time, .. } => {
            let asked = operation.unusual.as_ref().and_then(|unusual| unusual.asked);
            is_before_faults(*time) && is_other(asked) && operation.node == Some(leader)
        }
        _ => false,
    }
}
