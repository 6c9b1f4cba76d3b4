//! What the faults `split` and `move` share: both hand keys over to a new group.
//!
//! A handover cannot be cancelled. The injection only starts it, and the heal waits for its end. It counts as effective
//! if the map then names a newer group for the keys.

use crate::environment::{Shard, ShardMap, Shards};
use crate::error::EnvironmentError;
use crate::fault::{Context, Draft, Evidence, Load};
use crate::random::Random;
use crate::target::Target;
use history::NodeId;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The random stream that chooses the nodes of the new group and the key of a split.
const HANDOVER_STREAM: u64 = 2;
/// How often to look at the map.
const POLL: Duration = Duration::from_millis(10);
/// How long one attempt to heal waits for the end of the handover.
const END_LIMIT: Duration = Duration::from_secs(20);
/// The usual upper bound on the duration of a handover.
pub(super) const USUAL_TIME: Duration = Duration::from_secs(1);

/// A handover that has started.
#[derive(Serialize, Deserialize)]
pub(super) struct StartedHandover {
    pub(super) before: ShardMap,
    /// The new group.
    pub(super) group: u64,
}

/// The choices of one handover.
pub(super) struct HandoverChoice<'a> {
    pub(super) shards: &'a dyn Shards,
    pub(super) source: Shard,
    /// Running nodes for the new group, if possible without the target of the fault. Empty if there are too few.
    pub(super) nodes: Vec<NodeId>,
    pub(super) random: Random,
}

pub(super) fn draft(random: &mut Random) -> Draft {
    let target = if random.chance(70) { Target::Leader } else { Target::One };
    let duration = random.between(Duration::from_millis(100), Duration::from_millis(400));
    Draft { target, shape: None, heal: None, duration, load: Load::Nodes(0), how: Value::Null }
}

pub(super) async fn choose<'a>(
    context: &Context<'a>,
) -> Result<HandoverChoice<'a>, EnvironmentError> {
    context.require_nodes()?;
    let failed = |why: &str| EnvironmentError(why.to_owned());
    let shards = context.environment.shards().ok_or_else(|| failed("there are no shards"))?;
    let source = shards.shard_of(context.nodes[0]).ok_or_else(|| failed("no map was seen"))?;
    let mut random = Random::new(context.entry.seed, HANDOVER_STREAM);
    let (mut nodes, dead) = (context.environment.nodes(), context.environment.dead_nodes());
    nodes.retain(|node| !dead.contains(node));
    random.shuffle(&mut nodes);
    // A new leader that is cut off would stall the handover until the heal, and no node would keep an old map.
    let cut = context.wiring.cut_nodes().await;
    nodes.sort_by_key(|node| (cut.contains(node), *node == context.nodes[0]));
    let nodes = nodes.get(..source.nodes.len()).unwrap_or_default().to_vec();
    Ok(HandoverChoice { shards, source, nodes, random })
}

/// Waits until the handover has ended.
pub(super) async fn complete(
    context: &Context<'_>,
    seen: &Value,
) -> Result<Evidence, EnvironmentError> {
    let (Ok(started), Some(shards)) =
        (StartedHandover::deserialize(seen), context.environment.shards())
    else {
        let reason = "no handover was seen to start".to_owned();
        return Ok(Evidence { effective: false, reason, evidence: Value::Null });
    };
    let end = Instant::now() + END_LIMIT;
    loop {
        let after = shards.map();
        if after.has_completed(started.group) {
            let mut proof = prove(&started, &after);
            proof.evidence["keys"] = json!(shards.keys(started.group));
            return Ok(proof);
        } else if Instant::now() >= end {
            let group = started.group;
            return Err(EnvironmentError(format!("the handover to group {group} did not end")));
        }
        sleep(POLL).await;
    }
}

fn prove(StartedHandover { before, group }: &StartedHandover, after: &ShardMap) -> Evidence {
    let target = after.shards.iter().find(|shard| shard.group == *group);
    let source = target.and_then(|target| before.shard_at(&target.start));
    let (effective, reason) = match source.zip(target) {
        Some((source, target)) if source.group != target.group => {
            (true, format!("{} went from {source} to {target}", target.keys()))
        }
        _ => (false, format!("the map was not seen to change to group {group}")),
    };
    let evidence = json!({ "group": group, "before": before, "after": after });
    Evidence { effective, reason, evidence }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_handover_counts_if_the_map_names_the_new_group() {
        let shard = |group, start, end, node| Shard::new(group, start, end, vec![NodeId(node)]);
        let before = ShardMap::new(1, vec![shard(1, "", "", 1)], None);
        let shards = vec![shard(1, "", "m", 1), shard(2, "m", "", 3)];
        let switched = ShardMap::new(3, shards.clone(), Some(shard(2, "m", "", 3)));
        let after = ShardMap::new(4, shards, None);
        assert!(!before.has_completed(2) && !switched.has_completed(2) && after.has_completed(2));
        let started = StartedHandover { before: before.clone(), group: 2 };
        let proof = prove(&started, &after);
        assert!(proof.effective);
        assert_eq!(proof.reason, "keys m.. went from group 1 on n1 to group 2 on n3");
        assert!(!prove(&started, &before).effective);
        assert!(!prove(&StartedHandover { before: after.clone(), group: 2 }, &after).effective);
    }
}
