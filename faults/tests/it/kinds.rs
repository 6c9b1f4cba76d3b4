//! Tests that a fault stays within its kind of node.

use faults::samples::FakeEnvironment;
use faults::{Budget, Nemesis, NodeKind, Receipt, Schedule};
use history::NodeId;
use serde_json::{Value, json};
use std::future::pending;

/// Returns three servers and a store of three nodes, of which n5 leads.
fn cluster() -> FakeEnvironment {
    let mut environment = FakeEnvironment::new(6);
    for (name, nodes) in [("server", [1, 2, 3]), ("store", [4, 5, 6])] {
        environment.kinds.push(NodeKind::new(name, nodes.map(NodeId).into(), Budget::majority(3)));
    }
    environment.lead(5);
    environment
}

async fn play(environment: &FakeEnvironment, mut entry: Value, seed: u64) -> Receipt {
    entry["id"] = json!(1);
    entry["seed"] = json!(seed);
    entry["duration_ms"] = json!(100);
    entry["trigger"] = json!({ "at": { "ms": 0 } });
    let schedule = Schedule { entries: vec![serde_json::from_value(entry).unwrap()] };
    Nemesis::play(&schedule, environment.environment(), pending()).await.receipts.remove(0)
}

#[tokio::test(start_paused = true)]
async fn a_target_is_chosen_among_its_kind() {
    for (target, kind, among, count) in [
        // Each row has the target, the kind, the nodes that may be hit, and how many of them are.
        ("minority", Some("store"), 4..=6, 1),
        ("leader", Some("store"), 5..=5, 1),
        ("leader", None, 1..=3, 1),
        ("all", Some("server"), 1..=3, 3),
        ("all", None, 1..=6, 6),
        ("n6", None, 6..=6, 1),
    ] {
        for seed in 0..8 {
            let how = kind.map(|kind| json!({ "among": kind }));
            let entry = json!({ "fault": "kill", "target": target, "how": how });
            let hit = play(&cluster(), entry, seed).await.nodes;
            let is_among = hit.iter().all(|node| among.contains(&node.0));
            assert!(is_among && hit.len() == count, "{target} of {kind:?}: {hit:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn only_isolation_cuts_the_links_to_other_kinds() {
    // The first two shapes cut the links to all five other nodes. The others stay among the three stores.
    for (shape, links) in [("isolate", 10), ("one-way-in", 5), ("halves", 4), ("no-majority", 6)] {
        let how = json!({ "among": "store" });
        let entry = json!({ "fault": "partition", "target": "leader", "shape": shape, "how": how });
        let receipt = play(&cluster(), entry, 1).await;
        assert_eq!((receipt.cut.len(), receipt.in_effect.is_some()), (links, true), "{shape}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_dead_node_uses_only_the_budget_of_its_own_kind() {
    let environment = cluster();
    environment.seen.lock().down.insert(NodeId(4));

    // A store is down already, so no further store may be lost.
    for (kind, count) in [("server", 1), ("store", 0)] {
        let entry = json!({ "fault": "pause", "target": "one", "how": { "among": kind } });
        assert_eq!(play(&environment, entry, 1).await.nodes.len(), count, "{kind}");
    }
}
