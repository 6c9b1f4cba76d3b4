//! Tests the class `upgrade`, and timed faults between rounds, against a fake environment.

use crate::processes::FakeProcesses;
use faults::{
    BoxFuture, Entry, EnvironmentError, Nemesis, ObservedProcess, ObservedVersion, Playback,
    Processes, Receipt, Schedule, ScheduleSettings, Upgrades,
};
use history::NodeId;
use parking_lot::Mutex;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::time::Duration;

#[derive(Default)]
pub(crate) struct FakeVariants {
    is_upgraded: Mutex<BTreeMap<NodeId, bool>>,
    /// Whether upgraded nodes go on reporting the old version.
    is_stuck: bool,
}

impl Upgrades for FakeProcesses {
    fn is_upgraded(&self, node: NodeId) -> bool {
        self.variants.is_upgraded.lock().get(&node) == Some(&true)
    }

    fn changes_version(&self, _: NodeId) -> bool {
        true
    }

    fn switch(
        &self,
        node: NodeId,
        is_upgraded: bool,
    ) -> BoxFuture<'_, Result<ObservedProcess, EnvironmentError>> {
        self.variants.is_upgraded.lock().insert(node, is_upgraded);
        self.kill(node)
    }

    fn observe(&self, node: NodeId) -> BoxFuture<'_, ObservedVersion> {
        let version = if self.is_upgraded(node) && !self.variants.is_stuck { "2" } else { "1" };
        Box::pin(async move { ObservedVersion::new(Some(version.to_owned()), None) })
    }
}

/// Returns an upgrade of `target` at second `id`.
fn step(id: u64, target: &str, back: bool) -> Entry {
    let entry = json!({"id": id, "fault": "upgrade", "trigger": {"at": {"ms": id * 1000}}, "duration_ms": 100,
        "target": target, "how": {"back": back}, "seed": 1});
    serde_json::from_value(entry).unwrap()
}

async fn play(environment: &FakeProcesses, entries: Vec<Entry>) -> Vec<Receipt> {
    Nemesis::play(&Schedule { entries }, environment.environment(), pending()).await.receipts
}

#[tokio::test(start_paused = true)]
async fn each_step_takes_only_nodes_that_run_the_other_variant() {
    let steps = [("one", false), ("one", false), ("all", false), ("one", false), ("all", true)];
    let steps = (1..).zip(steps).map(|(id, (target, back))| step(id, target, back)).collect();
    let receipts = play(&FakeProcesses::new(4, true), steps).await;

    let hit =
        Vec::from_iter(receipts.iter().map(|receipt| (receipt.nodes.len(), receipt.effective)));
    // `all` takes the two remaining nodes, so the fourth step finds none. The last takes all four back.
    assert_eq!(hit, [(1, true), (1, true), (2, true), (0, false), (4, true)]);
    assert_eq!(
        BTreeSet::from_iter(receipts[..3].iter().flat_map(|receipt| &receipt.nodes)).len(),
        4
    );
    assert!(receipts[3].reason.starts_with("skipped"), "{}", receipts[3].reason);
    let change = &receipts[4].evidence["changes"][0];
    assert_eq!([&change["before"]["version"], &change["after"]["version"]], ["2", "1"]);
}

#[tokio::test(start_paused = true)]
async fn a_node_that_reports_its_old_version_was_not_upgraded() {
    let mut environment = FakeProcesses::new(3, true);
    environment.variants.is_stuck = true;
    let receipts = play(&environment, vec![step(1, "n2", false)]).await;
    assert_eq!((receipts[0].effective, &*receipts[0].reason), (false, "n2 still reports 1"));
}

#[tokio::test(start_paused = true)]
async fn timed_faults_are_played_once_each_at_their_times_between_rounds() {
    for classes in [&["slow"][..], &[]] {
        let settings = ScheduleSettings::new(classes, 3, Duration::from_secs(30), 1);
        let environment = FakeProcesses::new(3, true);
        let timed = [5, 10, 15].map(|id| step(id, "one", false)).into();
        let playback = Playback { timed, ..crate::entries::known_timers() };
        let played = Nemesis::play_rounds(
            &settings,
            &playback,
            environment.environment(),
            |_| pending(),
            pending(),
        )
        .await;

        let (steps, others): (Vec<_>, Vec<_>) =
            played.receipts.iter().partition(|receipt| receipt.fault == "upgrade");
        // The steps are due at 5, 10 and 15 s. Each must begin before the next is due.
        assert_eq!(
            Vec::from_iter(steps.iter().map(|receipt| receipt.injected.0 / 5_000_000_000)),
            [1, 2, 3]
        );
        let is_between = |receipt: &&Receipt| (steps[0].id..steps[1].id).contains(&receipt.id);
        assert_eq!(others.iter().any(is_between), !classes.is_empty());
    }
}
