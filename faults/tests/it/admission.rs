//! Tests that no fault goes beyond the budget while nodes are down that the schedule expects to run.

use faults::samples::FakeEnvironment;
use faults::{Budget, Nemesis, Receipt, Schedule};
use history::NodeId;
use serde_json::json;
use std::future::pending;
use std::time::Duration;

fn cluster(nodes: u16, dead: &[u16]) -> FakeEnvironment {
    let environment = FakeEnvironment::new(nodes);
    let mut state = environment.seen.lock();
    state.budget = Some(Budget::majority(nodes.into()));
    state.down.extend(dead.iter().copied().map(NodeId));
    drop(state);
    environment
}

/// Plays faults of half a second, given as (start in seconds, class, target).
async fn play(environment: &FakeEnvironment, faults: &[(u64, &str, &str)]) -> Vec<Receipt> {
    let entries = faults.iter().zip(1..).map(|((at, class, target), id)| {
        let entry = json!({ "id": id, "fault": class, "trigger": { "at": { "ms": at * 1000 } },
            "duration_ms": 500, "target": target, "seed": id });
        serde_json::from_value(entry).unwrap()
    });
    Nemesis::play(&Schedule { entries: entries.collect() }, environment.environment(), pending())
        .await
        .receipts
}

#[tokio::test(start_paused = true)]
async fn a_dead_node_shrinks_faults_or_has_them_skipped() {
    // Of five nodes, n2 is dead. That leaves room for the loss of one more.
    let environment = cluster(5, &[2]);
    let faults = [(1, "kill", "one"), (3, "kill", "minority"), (5, "kill", "all")];
    let receipts = play(&environment, &faults).await;

    let hit: Vec<_> =
        receipts.iter().map(|receipt| (receipt.nodes.len(), receipt.effective)).collect();
    assert_eq!(
        hit,
        [(1, true), (1, true), (0, false)],
        "a minority shrinks to one node, and `all` is skipped"
    );
    let why = "n2 was still down, and the system survives the loss of 2";
    assert_eq!(receipts[1].note, Some(format!("shrunk to 1: {why}")));
    assert_eq!(receipts[2].reason, format!("skipped: {why}"));
    assert_eq!(environment.seen.lock().most_down, 2);
}

#[tokio::test(start_paused = true)]
async fn a_node_that_restarts_slowly_counts_until_it_is_back() {
    let environment = cluster(3, &[]);
    environment.seen.lock().restart_delay = Duration::from_secs(9);
    let faults =
        [(1, "kill", "one"), (5, "partition", "one"), (6, "pause", "one"), (12, "pause", "one")];
    let receipts = play(&environment, &faults).await;

    let skipped: Vec<bool> =
        receipts.iter().map(|receipt| receipt.reason.starts_with("skipped")).collect();
    assert_eq!(
        skipped,
        [false, true, true, false],
        "the killed node is still down at 5 s and 6 s, and is back at 12 s"
    );
    assert_eq!(environment.seen.lock().most_down, 1, "three nodes survive the loss of only one");
}

#[tokio::test(start_paused = true)]
async fn lasting_damage_stays_on_the_same_nodes() {
    let environment = cluster(3, &[]);
    environment.seen.lock().damaged = vec![NodeId(3)];
    let faults = [1, 4, 7, 10, 13].map(|at| (at, "bit-flip", "one"));
    assert!(play(&environment, &faults).await.iter().all(|receipt| receipt.nodes == [NodeId(3)]));

    let receipts = play(&environment, &[(1, "truncate", "n1")]).await;
    assert_eq!(receipts[0].reason, "skipped: the system survives damage to no further node");
}
