//! Tests the faults `split` and `move`, and partial partitions, against a fake map.

use crate::processes::FakeProcesses;
use faults::{BoxFuture, EnvironmentError, Nemesis, PlayedSchedule, Shard, ShardMap, Shards};
use history::NodeId;
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::future::pending;
use std::time::Duration;
use tokio::time::Instant;

/// One shard on n1, n2 and n3, whose map is kept by n5.
#[derive(Default)]
pub(crate) struct FakeShards {
    /// The new shard, and when its handover ends.
    handover: Mutex<Option<(Shard, Instant)>>,
    handover_time: Duration,
}

fn founding(end: &str) -> Shard {
    Shard::new(1, "", end, [1, 2, 3].map(NodeId).into())
}

impl FakeShards {
    fn start(&self, key: &str, nodes: &[NodeId]) -> BoxFuture<'_, Result<u64, EnvironmentError>> {
        let target = Shard::new(2, key, "", nodes.to_vec());
        *self.handover.lock() = Some((target, Instant::now() + self.handover_time));
        Box::pin(async { Ok(2) })
    }
}

impl Shards for FakeShards {
    fn map(&self) -> ShardMap {
        match self.handover.lock().clone() {
            Some((target, end)) if end <= Instant::now() => {
                let rest = (!target.start.is_empty()).then(|| founding(&target.start));
                ShardMap::new(3, rest.into_iter().chain([target]).collect(), None)
            }
            other => ShardMap::new(1, vec![founding("")], other.map(|(target, _)| target)),
        }
    }

    fn map_leader(&self) -> Option<NodeId> {
        Some(NodeId(5))
    }

    fn shard_of(&self, _: NodeId) -> Option<Shard> {
        Some(founding(""))
    }

    fn keys(&self, _: u64) -> Option<u64> {
        Some(7)
    }

    fn split<'a>(
        &'a self,
        _: &'a Shard,
        nodes: &'a [NodeId],
        _: u64,
    ) -> BoxFuture<'a, Result<u64, EnvironmentError>> {
        self.start("m", nodes)
    }

    fn relocate<'a>(
        &'a self,
        _: &'a Shard,
        nodes: &'a [NodeId],
    ) -> BoxFuture<'a, Result<u64, EnvironmentError>> {
        self.start("", nodes)
    }
}

async fn play(class: &str, target: &str, how: Value, handover_seconds: u64) -> PlayedSchedule {
    let mut environment = FakeProcesses::new(5, true);
    environment.shards.handover_time = Duration::from_secs(handover_seconds);
    let entry = json!({"id": 1, "fault": class, "trigger": {"at": {"ms": 0}}, "duration_ms": 100,
        "target": target, "how": how, "seed": 1});
    let schedule = serde_json::from_value(json!({"entries": [entry]})).unwrap();
    Nemesis::play(&schedule, environment.environment(), pending()).await
}

#[tokio::test(start_paused = true)]
async fn a_handover_lasts_until_the_map_has_changed_and_avoids_its_target() {
    for (class, keys, shards) in [("split", "keys m..", 2), ("move", "all keys", 1)] {
        let receipt = &play(class, "n2", Value::Null, 3).await.receipts[0];
        assert!(receipt.effective && receipt.healed.unwrap().as_seconds() >= 3.0, "{receipt:?}");
        let new = receipt
            .reason
            .strip_prefix(&format!("{keys} went from group 1 on n1 n2 n3 to group 2 on "));
        // The new group has three nodes, such as `n1 n3 n4`.
        assert!(new.is_some_and(|nodes| nodes.len() == 8 && !nodes.contains("n2")), "{receipt:?}");

        let count = |when: &str| receipt.evidence[when]["shards"].as_array().unwrap().len();
        assert_eq!((count("before"), count("after")), (1, shards));
        // The fake map reports 7 keys for every group.
        assert_eq!(receipt.evidence["keys"], 7);
    }
}

#[tokio::test(start_paused = true)]
async fn a_handover_that_never_ends_is_not_healed() {
    let played = play("move", "n1", Value::Null, 3600).await;
    assert_eq!(
        played.unhealed,
        [(1, "could not be healed: the handover to group 2 did not end".to_owned())]
    );
}

#[tokio::test(start_paused = true)]
async fn a_partial_partition_cuts_only_the_links_to_the_named_peers() {
    // In the fake map, the shard is on n1 to n3, and n5 leads the group that keeps the map.
    for (from, peers) in [("replicas", &[2, 3][..]), ("other-nodes", &[4, 5]), ("map", &[5])] {
        let cut = play("partition", "n1", json!({"from": from}), 0).await.receipts.remove(0).cut;
        let outward = cut.iter().filter(|link| link.from == NodeId(1)).map(|link| link.to.0);
        assert_eq!((&Vec::from_iter(outward)[..], cut.len()), (peers, 2 * peers.len()));
    }

    // The leader of the map cannot be cut off from itself. It loses both links to one other node.
    let of_map_leader = play("partition", "n5", json!({"from": "map"}), 0).await;
    assert_eq!(of_map_leader.receipts[0].cut.len(), 2);
}
