//! Says in the check `coverage` whether a run tested durability.
//!
//! While one node at a time loses its data, the other nodes repair it. Only a crash of all nodes shows what was
//! durable. A run whose classes the user has named need not have such a crash, unless it has seen a node that never syncs.

use super::Conditions;
use crate::{Check, Doubt, Durability, Subject, Verdict};
use faults::{Budget, Capability, PowerLoss, Receipt, registry};
use history::NodeId;
use records::plan::ClaimPlan;
use std::collections::BTreeMap;

/// How many syncs a server is assumed to make while it starts. One that syncs its writes soon makes far more.
const SYNCS_PER_RESTART: u64 = 10;

impl Check {
    /// Returns what a pass has left out, each with the reason.
    pub fn left_out(&self) -> Vec<String> {
        let details = &self.details;
        let unsupported = Some(details.unsupported.join(", ")).filter(|names| !names.is_empty());
        let unsupported = unsupported.map(|names| names + ": the system does not support it");
        let durability = details.durability_untested.iter().map(|why| format!("durability: {why}"));
        unsupported.into_iter().chain(durability).chain(details.unjudged.clone()).collect()
    }
}

/// Notes in the check `coverage` how hard durability was tested, and says what is missing. `budget` is what the system claims.
pub(crate) fn note_durability(check: &mut Check, conditions: &Conditions<'_>, budget: &Budget) {
    let Conditions { facts, receipts, .. } = conditions;
    let tested = tested_durability(conditions);
    check.details.durability = Some(tested);
    if tested != Durability::PowerLoss && check.verdict() == Verdict::Valid && !receipts.is_empty()
    {
        check.details.durability_untested = Some(why_untested(conditions).to_owned());
    }

    let claim = Subject::claim(ClaimPlan::DURABLE);
    if let Some(text) = never_synced(receipts) {
        let is_claimed = facts.nodes > 1 && budget.crash >= usize::from(facts.nodes);
        if is_claimed && tested != Durability::PowerLoss && !conditions.is_refuted {
            let remedy = "a `--schedule` with a power loss of all nodes tests that";
            check.add_doubt(Doubt::untested(claim.clone(), &text, remedy));
        } else {
            check.warn_of_cause(text);
        }
    }
    check.tested.extend((tested == Durability::PowerLoss).then_some(claim));
}

/// Returns the hardest kind of outage that would have shown a lost write.
pub(super) fn tested_durability(conditions: &Conditions<'_>) -> Durability {
    let mut tested = Durability::Untested;
    for outage in conditions.outages().filter(|outage| conditions.tests_durability(outage)) {
        if registry::needs(&outage.fault, Capability::Disk) {
            return Durability::PowerLoss;
        }
        tested = Durability::Crash;
    }
    tested
}

/// Says why no power loss tested durability. It gives no advice, because the plan does not record which faults the system
/// and the machine would allow.
pub(super) fn why_untested(conditions: &Conditions<'_>) -> &'static str {
    let mut planned = conditions.plan.iter().flat_map(|plan| &plan.faults);
    let nodes = usize::from(conditions.facts.nodes);
    if !conditions.properties.shows_lost_writes {
        "this workload or model cannot show a lost write"
    } else if conditions.outages().any(|outage| conditions.has_missed_data(outage)) {
        "no node synced a file in {data}, and files elsewhere lose nothing"
    } else if tested_durability(conditions) == Durability::Crash {
        "the nodes were only killed, which keeps unsynced data, and never lost power all at once"
    } else if conditions.outages().next().is_some() {
        "no write from before a crash of all nodes was read after it"
    } else if conditions.plan.is_some_and(|plan| plan.fault_budget.crash < nodes) {
        "the system does not claim to be `durable`"
    } else if planned
        .any(|class| registry::by_name(class).is_some_and(|fault| fault.class().tests_crashes))
    {
        "the nodes never crashed all at once"
    } else {
        "the faults include no kill, crash or power-loss"
    }
}

/// Names the nodes that had written data and had not synced during the work, when they lost power.
///
/// The loss may have come just before a node's first sync. So later syncs clear the node, unless its restarts can
/// explain them: a server that never syncs a write may still sync its files when it opens them.
pub(crate) fn never_synced(receipts: &[Receipt]) -> Option<String> {
    // How often each suspect has restarted since it was last seen without a sync.
    let mut suspects: BTreeMap<NodeId, u64> = BTreeMap::new();
    for receipt in receipts {
        for report in PowerLoss::disk_replies(receipt) {
            let has_written =
                report.answer.lost.is_some_and(|lost| lost.bytes + lost.torn_bytes > 0);
            let restarts = suspects.get(&report.node).copied().unwrap_or(0);
            if report.syncs() > restarts * SYNCS_PER_RESTART {
                suspects.remove(&report.node);
            } else if report.syncs() == 0 && has_written {
                suspects.insert(report.node, 0);
            }
        }

        if registry::by_name(&receipt.fault).is_some_and(|fault| fault.class().tests_crashes) {
            for node in &receipt.nodes {
                suspects.entry(*node).and_modify(|restarts| *restarts += 1);
            }
        }
    }

    let nodes: Vec<String> = suspects.keys().map(ToString::to_string).collect();
    (!nodes.is_empty()).then(|| {
        format!(
            "{} wrote data but made no sync between the start of the work and a power loss; a system that does \
             not sync loses acknowledged writes when all its nodes lose power",
            nodes.join(", ")
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use faults::disk::DiskReply;
    use serde_json::{Value, json};

    /// Returns a power loss of n1 to n4, which restarts them all. `disks` holds the reports of their disks.
    fn loss(disks: Value) -> Receipt {
        let receipt = json!({ "id": 1, "fault": "power-loss", "target": "all", "nodes": ["n1", "n2", "n3", "n4"], "injected": 0,
            "in_effect": 9, "healed": 99, "evidence": { "lost": disks }, "effective": true, "reason": "" });
        serde_json::from_value(receipt).unwrap()
    }

    #[test]
    fn writes_without_any_sync_are_a_warning() {
        // `bytes` is how much written data the disk has lost.
        let disk = |node: &str, bytes: u64, syncs: u64| {
            let mut answer = DiskReply { lost: Some(Default::default()), ..DiskReply::default() };
            answer.figures.syncs = syncs;
            answer.lost.iter_mut().for_each(|lost| lost.bytes = bytes);
            json!({ "node": node, "answer": answer })
        };

        // One restart explains up to 10 syncs (`SYNCS_PER_RESTART`), so 11 need two restarts.
        let first =
            loss(json!([disk("n1", 9, 0), disk("n2", 9, 1), disk("n3", 0, 0), disk("n4", 9, 0)]));
        let second = loss(json!([disk("n1", 9, 2), disk("n4", 9, 11)]));
        let third = loss(json!([disk("n1", 9, 11)]));
        let warning = never_synced(&[first, second, third]).unwrap();
        // n2 synced, and n3 wrote nothing. n4 made more syncs than its one restart explains, but n1 restarted twice.
        assert!(warning.starts_with("n1 wrote data but made no sync"), "{warning}");
        assert_eq!(
            never_synced(&[loss(json!([disk("n1", 9, 1)]))]),
            None,
            "the only node has synced"
        );
    }
}
