//! Says which nodes have shown their state from outside since the first fault.
//!
//! A node was *needed* if writes went on while only a bare majority with that node was left. It *served* if it answered
//! a read while it led, or at any time if no probe tells the leader. Any fault counts, not only those of a roll call.

use super::absences::{Absence, Finder};
use super::failover::names;
use crate::Check;
use crate::evidence::facts::Facts;
use history::{Kind, Nanos, NodeId};
use records::Role;
use records::plan::PlanRecord;
use records::recovery::RecoveryClaim;
use std::collections::BTreeSet;

impl Check {
    /// Describes the nodes that have shown their state: `n1 n2 n3 were needed · n1 n3 served`.
    pub fn examined(&self) -> Option<String> {
        let needed = &self.details.needed_nodes;
        let served = &self.details.served_nodes;
        let mut parts = Vec::new();
        if !needed.is_empty() {
            parts.push(format!("{} were needed", names(needed)));
        }
        if !served.is_empty() {
            parts.push(format!("{} served", names(served)));
        }
        (!parts.is_empty()).then(|| parts.join(" · "))
    }
}

/// Notes the nodes that were needed and those that served, and names the others as not tested.
pub(super) fn note(
    check: &mut Check,
    watched: &Facts<'_>,
    plan: &PlanRecord,
    claim: &RecoveryClaim,
    finder: &Finder<'_>,
    absences: &[Absence<'_>],
) {
    // Only drawn faults have roll calls, and no single node leads a system with shards.
    if !plan.draws_rounds() || plan.shards.is_some() {
        return;
    }
    let Some(first_fault) = watched.injections.first() else { return };
    let all = || (1..=plan.nodes).map(NodeId).collect();
    let nodes: Vec<NodeId> = plan.main_kind().map_or_else(all, |kind| kind.nodes.clone());

    // With an even number of nodes, or a smaller claim, the other nodes can always do without one more.
    let minority = nodes.len() / 2;
    if plan.survives_without(&nodes[..minority]) {
        let needed = needed_nodes(&nodes, minority, absences);
        note_missing(check, &nodes, &needed, "no write needed");
        check.details.needed_nodes = Vec::from_iter(needed);
    }

    let serving = Vec::from_iter(nodes.into_iter().filter(|node| claim.serving.contains(node)));
    let has_served = |node: &NodeId| {
        let periods = if watched.has_leaders() {
            periods_as_leader(watched, *node)
        } else {
            vec![(Nanos(0), Nanos(u64::MAX))]
        };
        let mut attempts = periods
            .into_iter()
            .flat_map(|(from, to)| finder.attempts(from.max(first_fault.start), to));
        attempts.any(|attempt| {
            attempt.kind == Kind::Ok && attempt.node == Some(*node) && !attempt.is_change(claim)
        })
    };
    let served = BTreeSet::from_iter(serving.iter().copied().filter(has_served));
    let what = if watched.has_leaders() {
        "no read was answered under the lead of"
    } else {
        "no read was answered by"
    };
    note_missing(check, &serving, &served, what);
    check.details.served_nodes = Vec::from_iter(served);
}

fn needed_nodes(nodes: &[NodeId], minority: usize, absences: &[Absence<'_>]) -> BTreeSet<NodeId> {
    let mut needed = BTreeSet::new();
    for absence in absences.iter().filter(|absence| absence.served_after.is_some()) {
        let remaining = Vec::from_iter(nodes.iter().filter(|node| !absence.away.contains(node)));
        if remaining.len() + minority == nodes.len() {
            needed.extend(remaining);
        }
    }
    needed
}

/// Returns the periods in which `node` reported that it leads.
fn periods_as_leader(facts: &Facts<'_>, node: NodeId) -> Vec<(Nanos, Nanos)> {
    let mut periods = Vec::new();
    let mut since = None;
    for seen in facts.observations {
        match seen.status() {
            Some((reporter, Role::Leader, _)) if reporter == node => {
                since.get_or_insert(seen.time);
            }
            Some((reporter, ..)) if reporter == node => {
                periods.extend(since.take().map(|since| (since, seen.time)));
            }
            _ => {}
        }
    }
    periods.extend(since.map(|since| (since, Nanos(u64::MAX))));
    periods
}

fn note_missing(check: &mut Check, nodes: &[NodeId], shown: &BTreeSet<NodeId>, what: &str) {
    let missing = Vec::from_iter(nodes.iter().copied().filter(|node| !shown.contains(node)));
    if !missing.is_empty() {
        check.details.unjudged.push(format!("roll call: {what} {}", names(&missing)));
    }
}
