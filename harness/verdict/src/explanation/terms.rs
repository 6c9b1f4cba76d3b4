//! Says that the terms of nodes went back before a failure. A node that keeps its files never lowers its term.

use super::effects::listed;
use super::suspects::damages_files;
use crate::evidence::facts::{Facts, Injection};
use faults::class_name;
use history::{Nanos, NodeId};
use std::collections::BTreeMap;

/// Names the last fall of each node's term that can have happened by `to`. Empty if there is none.
pub(super) fn falls(facts: &Facts<'_>, to: Nanos) -> String {
    let mut last_polls = BTreeMap::new();
    let mut falls = BTreeMap::new();
    for poll in facts.observations {
        // Term 0 means that the probe found no term.
        let Some((node, _, term @ 1..)) = poll.status() else { continue };
        let Some((polled, old_term)) = last_polls.insert(node, (poll.time, term)) else { continue };
        let is_excused =
            |fault: &Injection| replaces_files(fault, node) && fault.overlaps(polled, poll.time);
        // A client may get the wrong answer before the next poll shows the lower term.
        if term < old_term && polled <= to && !facts.injections.iter().any(is_excused) {
            falls.insert(node, (old_term, term, poll.time));
        }
    }

    let Some(last_seen) = falls.values().map(|(.., time)| time).max() else { return String::new() };
    let mut alike: BTreeMap<(u64, u64), Vec<NodeId>> = BTreeMap::new();
    for (node, (old_term, term, _)) in &falls {
        alike.entry((*old_term, *term)).or_default().push(*node);
    }
    let clauses = alike
        .iter()
        .map(|((old_term, term), nodes)| format!("from {old_term} to {term} at {}", listed(nodes)));
    let clauses = Vec::from_iter(clauses).join("; ");
    format!("The term went back {clauses}. The probe saw that by {:.3} s.", last_seen.as_seconds())
}

/// Returns whether the fault itself takes the stored term from a node.
fn replaces_files(fault: &Injection, node: NodeId) -> bool {
    fault.nodes.contains(&node) && (damages_files(fault) || fault.fault == class_name::MEMBERSHIP)
}
