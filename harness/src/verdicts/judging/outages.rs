//! Says in the check `coverage` whether a run tested durability.
//!
//! While one node at a time loses its data, the other nodes repair it. Only a crash of all nodes shows what was
//! durable. Nothing here changes a verdict, because a run need not test everything.

use crate::verdicts::facts::{Facts, Injection, ok_operations};
use crate::verdicts::{Check, Verdict};
use faults::disk::DiskReply;
use faults::{Budget, Capability, Fault, Receipt, registry};
use history::NodeId;
use serde::Deserialize;
use std::collections::BTreeMap;

/// What the disk of a node reported at a power loss.
#[derive(Deserialize)]
struct DiskReport {
    node: NodeId,
    answer: DiskReply,
}

/// Adds the fact `durability` to the check `coverage`, and says what is missing. `budget` is what the system claims.
pub(super) fn note_durability(
    check: &mut Check,
    facts: &Facts<'_>,
    receipts: &[Receipt],
    budget: &Budget,
) {
    let outages: Vec<&Receipt> = receipts.iter().filter(|one| is_outage(one, facts)).collect();
    let lost_power = outages.iter().any(|one| registry::needs(&one.fault, Capability::Disk));
    let is_claimed = budget.crash >= usize::from(facts.nodes);
    let (tested, warning) = match (lost_power, outages.is_empty()) {
        (true, _) => ("power-loss", None),
        (false, false) => (
            "crash",
            Some(
                "durability was tested only by kills, which keep what was not synced; `--faults power-loss` loses it",
            ),
        ),
        (false, true) if is_claimed => (
            "untested",
            Some(
                "durability was not tested: the nodes never crashed all at once; `--faults power-loss` or `kill` does that",
            ),
        ),
        (false, true) => (
            "untested",
            Some(
                "durability was not tested: all nodes crash at once only if the system's file says `durable = true`",
            ),
        ),
    };
    check.facts.insert("durability".to_owned(), tested.into());
    // The advice is for the authors of system files.
    if !facts.own_clients {
        check.warnings.extend(warning.map(str::to_owned));
    } else if outages.is_empty() && check.verdict == Verdict::Valid && !receipts.is_empty() {
        check.message.push_str(" · durability not tested");
    }
    check.warnings.extend(never_synced(receipts));
}

/// Returns whether the fault had all nodes dead at once, after an operation had succeeded.
fn is_outage(receipt: &Receipt, facts: &Facts<'_>) -> bool {
    let follows_work = |start| ok_operations(&facts.history.operations).any(|(_, ok)| ok <= start);
    registry::by_name(&receipt.fault).is_some_and(Fault::tests_crashes)
        && receipt.nodes.len() == usize::from(facts.nodes)
        && (!is_rolling(receipt) || facts.nodes == 1)
        && receipt.in_effect.is_some_and(follows_work)
}

/// Returns whether the fault crashed a majority of the nodes, so that no operation need succeed during it.
pub(in crate::verdicts) fn crashes_majority(
    injection: &Injection,
    receipts: &[Receipt],
    nodes: u16,
) -> bool {
    registry::by_name(&injection.fault).is_some_and(Fault::tests_crashes)
        && injection.nodes.len() * 2 > usize::from(nodes)
        && !receipts.iter().any(|one| one.id == injection.id && is_rolling(one))
}

/// Returns whether the fault crashed its nodes one at a time.
fn is_rolling(receipt: &Receipt) -> bool {
    receipt.how["kind"] == "rolling"
}

/// Names the nodes that had written data and never synced when they last lost power.
fn never_synced(receipts: &[Receipt]) -> Option<String> {
    let reports = receipts.iter().map(|one| Vec::<DiskReport>::deserialize(&one.evidence["lost"]));
    let mut suspects = BTreeMap::new();
    for DiskReport { node, answer } in reports.flatten().flatten() {
        let has_written = answer.lost.is_some_and(|lost| lost.bytes + lost.torn_bytes > 0);
        let is_suspect = suspects.entry(node).or_insert(false);
        *is_suspect =
            (*is_suspect || has_written) && answer.figures.syncs + answer.figures.slow_syncs == 0;
    }
    let nodes = suspects.iter().filter(|(_, is_suspect)| **is_suspect);
    let nodes: Vec<String> = nodes.map(|(node, _)| node.to_string()).collect();
    (!nodes.is_empty()).then(|| {
        format!(
            "{} wrote data but made no sync at all before losing power; a system that does not sync loses \
             acknowledged writes when all its nodes lose power",
            nodes.join(", ")
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use history::{Event, Header, History, Order};
    use serde_json::{Value, json};

    fn receipt(fault: &str, nodes: &[&str], in_effect: u64, how: &Value, lost: &Value) -> Receipt {
        let receipt = json!({ "id": 1, "fault": fault, "target": "all", "nodes": nodes, "how": how, "injected": 0,
            "in_effect": in_effect, "healed": 99, "evidence": { "lost": lost }, "effective": true, "reason": "" });
        serde_json::from_value(receipt).unwrap()
    }

    /// Judges a run of a system file with two nodes, in which a write succeeded at 5 ns.
    fn judged(receipts: &[Receipt]) -> Check {
        let event = |index: u64, kind: history::Kind| Event {
            index,
            time: history::Nanos(4 + index),
            process: history::Process::Client(0),
            kind,
            f: "write".to_owned(),
            key: None,
            value: json!(1),
            node: None,
            error: None,
        };
        let events = vec![event(0, history::Kind::Invoke), event(1, history::Kind::Ok)];
        let history = History::from_events(Header::new("kv"), events, Order::Time).unwrap();
        let facts = Facts { nodes: 2, recovery_claimed: false, ..Facts::of(&history) };
        let mut check = Check::new("coverage", Verdict::Valid, "");
        note_durability(&mut check, &facts, receipts, &Budget::majority(2));
        check
    }

    #[test]
    fn only_a_crash_of_all_nodes_after_some_work_tests_durability() {
        let (all, none) = (&["n1", "n2"][..], &Value::Null);
        for (receipt, tested) in [
            (receipt("power-loss", all, 9, none, none), "power-loss"),
            (receipt("kill", all, 9, none, none), "crash"),
            (receipt("power-loss", &all[..1], 9, none, none), "untested"),
            (receipt("power-loss", all, 1, none, none), "untested"),
            (receipt("crash", all, 9, &json!({ "kind": "rolling" }), none), "untested"),
            (receipt("slow", all, 9, none, none), "untested"),
        ] {
            let check = judged(std::slice::from_ref(&receipt));
            assert_eq!(check.facts["durability"], tested, "{receipt:?}");
            assert_eq!(
                (check.verdict, check.warnings.is_empty()),
                (Verdict::Valid, tested == "power-loss")
            );
        }
    }

    #[test]
    fn a_rolling_crash_leaves_a_majority() {
        for (kind, is_majority) in [("rolling", false), ("together", true)] {
            let how = json!({ "kind": kind });
            let receipts = [receipt("crash", &["n1", "n2", "n3"], 9, &how, &Value::Null)];
            let injection = &crate::verdicts::injection::injections(&receipts, &[])[0];
            assert_eq!(crashes_majority(injection, &receipts, 3), is_majority, "{kind}");
        }
    }

    #[test]
    fn a_majority_is_counted_in_nodes_and_not_in_words() {
        for (count, detail) in [(1, "n1 and no other"), (2, "n1")] {
            let (fault, detail) = ("kill".to_owned(), detail.to_owned());
            let nodes = (1..=count).map(NodeId).collect();
            let kill = Injection { fault, nodes, detail, ..Injection::default() };
            assert_eq!(crashes_majority(&kill, &[], 3), count == 2);
        }
    }

    #[test]
    fn writes_without_any_sync_are_a_warning() {
        let disk = |node: &str, bytes: u64, syncs: u64| {
            let mut answer = DiskReply { lost: Some(Default::default()), ..DiskReply::default() };
            answer.figures.syncs = syncs;
            answer.lost.iter_mut().for_each(|lost| lost.bytes = bytes);
            json!({ "node": node, "answer": answer })
        };
        let loss = |disks: Value| receipt("power-loss", &[], 9, &Value::Null, &disks);
        let first =
            loss(json!([disk("n1", 9, 0), disk("n2", 9, 1), disk("n3", 0, 0), disk("n4", 9, 0)]));
        let warning = never_synced(&[first, loss(json!([disk("n4", 9, 1)]))]).unwrap();
        assert!(warning.starts_with("n1 wrote data but made no sync"), "{warning}");
        assert_eq!(never_synced(&[loss(json!([disk("n1", 9, 1)]))]), None);
    }
}
