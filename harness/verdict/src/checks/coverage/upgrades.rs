//! What the checks say about upgrades: `coverage` says which nodes were upgraded, and `crashes` names the upgrade that
//! a node did not survive.

use super::add_summary;
use crate::evidence::facts::Facts;
use crate::{Check, Doubt, Subject, Turn, Verdict};
use faults::{Receipt, Upgrade};
use history::{Nanos, NodeId};
use records::event::Phase;
use records::plan::PlanRecord;
use records::{Crash, Observation, Observed};
use std::collections::BTreeSet;

/// From `time` on, `node` ran the new or the old variant.
#[derive(Clone, Copy, Debug)]
pub struct VariantChange {
    pub time: Nanos,
    pub node: NodeId,
    pub is_upgraded: bool,
}

fn upgrades(receipts: &[Receipt]) -> impl Iterator<Item = &Receipt> {
    receipts.iter().filter(|receipt| receipt.fault == faults::class_name::UPGRADE)
}

/// Returns the changes that took effect, in order.
pub fn changes(receipts: &[Receipt]) -> Vec<VariantChange> {
    let mut changes = Vec::new();
    for receipt in upgrades(receipts).filter(|receipt| receipt.effective) {
        let time = receipt.healed.unwrap_or(receipt.injected);
        let is_upgraded = !Upgrade::is_downgrade(&receipt.how);
        changes.extend(receipt.nodes.iter().map(|&node| VariantChange { time, node, is_upgraded }));
    }
    changes.sort_by_key(|change| change.time);
    changes
}

/// Describes the progress of the upgrade. A node that was left out is a doubt, unless the user has chosen the nodes.
pub(super) fn judge(check: &mut Check, facts: &Facts<'_>, plan: &PlanRecord, receipts: &[Receipt]) {
    if plan.upgrade.is_none() {
        return;
    }

    let changes = changes(receipts);
    let end = facts.phase(Phase::Heal).unwrap_or_else(|| facts.end());
    let mixed_seconds = mixed_seconds(plan, &changes, end);
    check.set_figure("mixed_versions_seconds", mixed_seconds);

    let goes_back = plan.timed_faults().iter().any(|step| Upgrade::is_downgrade(&step.how));
    let upgraded = changes.iter().filter(|change| change.is_upgraded).map(|change| change.node);
    note_missing_nodes(check, plan, &upgraded.collect(), "upgraded");
    if goes_back {
        let downgraded =
            changes.iter().filter(|change| !change.is_upgraded).map(|change| change.node);
        note_missing_nodes(check, plan, &downgraded.collect(), "downgraded");
    }

    if mixed_seconds > 0.0 {
        add_summary(check, &format!("{mixed_seconds:.1} s of mixed versions"));
    }
}

/// Returns for how long before `end` nodes of the same kind ran different versions.
fn mixed_seconds(plan: &PlanRecord, changes: &[VariantChange], end: Nanos) -> f64 {
    let mut kinds = Vec::from_iter(plan.kinds.iter().map(|planned| planned.kind.nodes.clone()));
    // Without kinds, all nodes count as one kind.
    if kinds.is_empty() {
        kinds.push((1..=plan.nodes).map(NodeId).collect());
    }
    let mut upgraded = BTreeSet::new();
    let mut mixed_seconds = 0.0;
    for (at, change) in changes.iter().enumerate() {
        if change.is_upgraded {
            upgraded.insert(change.node)
        } else {
            upgraded.remove(&change.node)
        };
        let is_mixed = |nodes: &Vec<NodeId>| {
            let upgraded_count = nodes.iter().filter(|node| upgraded.contains(*node)).count();
            0 < upgraded_count && upgraded_count < nodes.len()
        };
        if kinds.iter().any(is_mixed) {
            let until = changes.get(at + 1).map_or(end, |next| next.time.min(end));
            mixed_seconds += (until.as_seconds() - change.time.as_seconds()).max(0.0);
        }
    }
    mixed_seconds
}

/// Names the nodes that are not among the `changed` nodes. `what` is "upgraded" or "downgraded".
///
/// That is a doubt if such a node was due for the change. Otherwise the check gets a warning.
fn note_missing_nodes(
    check: &mut Check,
    plan: &PlanRecord,
    changed: &BTreeSet<NodeId>,
    what: &str,
) {
    let left = Vec::from_iter((1..=plan.nodes).map(NodeId).filter(|node| !changed.contains(node)));
    if left.is_empty() {
        return;
    }
    let names = Vec::from_iter(left.iter().map(NodeId::to_string)).join(" ");
    let text = format!("not every node was {what}; missing: {names}");
    if left.iter().any(|node| plan.is_due_for_upgrade(*node)) {
        let remedy = "each step waits until the cluster has recovered; try a longer `--time`";
        let doubt =
            Doubt::untested(Subject::Fault(faults::class_name::UPGRADE.to_owned()), text, remedy);
        check.add_doubt(doubt.with_turn(Turn::Patience));
    } else {
        check.warnings.push(text);
    }
}

/// Names the upgrade in a failed check `crashes`, if an upgrade had started the first process that failed.
pub(crate) fn name_in_crashes(
    check: Check,
    facts: &Facts<'_>,
    plan: &PlanRecord,
    receipts: &[Receipt],
) -> Check {
    if check.verdict() != Verdict::Invalid {
        return check;
    }
    let Some(upgrade) = &plan.upgrade else { return check };
    let Some(receipt) = upgrade_before_first_crash(facts, receipts) else { return check };
    let [old, new] = &upgrade.versions;
    let step = match Upgrade::is_downgrade(&receipt.how) {
        true => format!("downgrade from {new} to {old}"),
        false => format!("upgrade from {old} to {new}"),
    };
    after_step(check, step)
}

/// Finds the first process that failed, and returns the upgrade that had stopped the previous process of its node.
fn upgrade_before_first_crash<'a>(
    facts: &Facts<'_>,
    receipts: &'a [Receipt],
) -> Option<&'a Receipt> {
    let Crash { time, node, .. } = facts.observations.iter().find_map(Observation::crash)?;
    let stopped_at = facts.observations.iter().rev().find_map(|seen| match seen.what {
        Observed::Exit { node: ended, .. } if ended == node && seen.time < time => Some(seen.time),
        _ => None,
    })?;
    upgrades(receipts).find(|receipt| {
        let during = receipt.injected..=receipt.in_effect.unwrap_or(receipt.injected);
        receipt.nodes.contains(&node) && during.contains(&stopped_at)
    })
}

fn after_step(mut check: Check, step: String) -> Check {
    check.message = format!("after its {step}, {}", check.message);
    check.details.upgrade_step = Some(step);
    check
}

#[cfg(test)]
mod tests {
    use super::*;
    use history::{Header, History, Order};
    use serde_json::json;

    /// Judges a run of three nodes in which these nodes were upgraded at second 1, 2 and so on.
    /// The flag of a step says whether it had an effect. `is_drawn` says that the harness chose the steps.
    fn judged(is_drawn: bool, steps: &[(&str, bool)]) -> Check {
        let stored =
            include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../testdata/runs/valid/plan.json"));
        let upgrade =
            serde_json::from_value(json!({"versions": ["1", "2"], "is_drawn": is_drawn})).unwrap();
        let step = json!({"id": 1, "fault": "upgrade", "trigger": {"at": {"ms": 1}}, "duration_ms": 1, "target": "one", "seed": 1});
        let schedule = serde_json::from_value(json!({ "entries": [step] })).unwrap();
        let plan =
            PlanRecord { upgrade, schedule, nodes: 3, ..serde_json::from_str(stored).unwrap() };
        let receipt = |(second, (node, effective)): (u64, &(&str, bool))| {
            let time = second * 1_000_000_000;
            let receipt = json!({"id": second, "fault": "upgrade", "target": "one", "nodes": [node], "injected": time,
                "in_effect": time, "healed": time, "evidence": null, "effective": effective, "reason": ""});
            serde_json::from_value(receipt).unwrap()
        };
        let receipts: Vec<Receipt> = (1..).zip(steps).map(receipt).collect();
        let time = Nanos(9_000_000_000);
        let history = History::from_events(Header::new("kv"), Vec::new(), Order::Time).unwrap();
        let observations = &[Observation { time, what: Observed::Phase { phase: Phase::Heal } }];
        let facts = Facts { nodes: 3, observations, ..Facts::of(&history) };
        let mut check = Check::new("coverage", Verdict::Valid, "faults");
        judge(&mut check, &facts, &plan, &receipts);
        check
    }

    #[test]
    fn a_node_that_was_not_upgraded_is_named() {
        // The versions are mixed from the first step, at 1 s, to the last, at 3 s.
        let all = judged(true, &[("n2", true), ("n1", true), ("n3", true)]);
        assert_eq!(
            (all.verdict(), &*all.message),
            (Verdict::Valid, "faults · 2.0 s of mixed versions")
        );

        // The step of n1 had no effect, and n3 had no step. That is only a warning if the user wrote the schedule.
        let some = [("n2", true), ("n1", false)];
        let text = "not every node was upgraded; missing: n1 n3";
        let drawn = judged(true, &some);
        let written = judged(false, &some);
        assert_eq!((drawn.verdict(), &*drawn.message), (Verdict::Unknown, text));
        assert_eq!((written.verdict(), written.warnings), (Verdict::Valid, vec![text.to_owned()]));
    }

    #[test]
    fn an_upgrade_does_not_change_the_finding_of_a_crash() {
        let crash = Check::new("crashes", Verdict::Invalid, "n1 ended");
        let check = after_step(crash.clone(), "upgrade from 1 to 2".to_owned());
        assert_eq!(check.message, "after its upgrade from 1 to 2, n1 ended");
        assert_eq!(check.findings, crash.findings);
    }
}
