//! The faults `split` and `move` hand keys of a busy shard over to a new group, under load. `split` hands over the
//! upper part of the shard, and `move` all of it.
//!
//! A handover cannot be cancelled. The injection only starts it, and the heal waits for its end. It counts as effective
//! if the map then names a newer group for the keys.

use crate::class_name;
use crate::entry::Entry;
use crate::environment::ShardMap;
use crate::error::{EnvironmentError, TryFuture};
use crate::fault::{Budget, Capability, Class, Draft, Fault, FaultContext, FaultEvidence, Load};
use crate::random::Random;
use crate::target::Target;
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

/// Defines a class that starts the given kind of handover.
macro_rules! handover_class {
    ($class:ident, name: $name:expr, about: $about:literal, step: $step:literal, kind: $kind:expr,) => {
        #[doc = concat!("A class of faults: ", $about, ".")]
        #[derive(Clone, Copy, Debug)]
        pub struct $class;

        impl Fault for $class {
            fn class(&self) -> &Class {
                const CLASS: Class = Class {
                    about: $about,
                    reproduction_step: $step,
                    is_core: true,
                    // The later handover waits for the earlier one.
                    several_at_once: true,
                    heal_time: Duration::from_secs(1),
                    can_target_down_node: true,
                    ..Class::new($name, Capability::Shards)
                };
                &CLASS
            }

            fn draw(&self, random: &mut Random, nodes: usize, _budget: &Budget) -> Draft {
                let target = if random.chance(70) { Target::Leader } else { Target::One };
                let duration =
                    random.between(Duration::from_millis(100), Duration::from_millis(400));
                Draft { load: Load::Nodes(0), ..Draft::new(target, nodes, duration) }
            }

            /// Returns no load, because a handover disables no node.
            fn load(&self, _entry: &Entry, _nodes: usize, _budget: &Budget) -> Load {
                Load::Nodes(0)
            }

            fn inject<'a>(&'a self, context: &'a FaultContext<'a>) -> TryFuture<'a, Value> {
                Box::pin(start(context, $kind))
            }

            fn heal<'a>(
                &'a self,
                context: &'a FaultContext<'a>,
                seen: &'a Value,
            ) -> TryFuture<'a, FaultEvidence> {
                Box::pin(complete(context, seen))
            }
        }
    };
}

handover_class! {
    Split,
    name: class_name::SPLIT,
    about: "divides a busy shard of a node under load, and waits until a new group serves the upper part; needs `--shards`",
    step: "split a shard of NODES",
    kind: Kind::Split,
}

handover_class! {
    Move,
    name: class_name::MOVE,
    about: "moves a busy shard off a node under load, and waits until a new group serves it; needs `--shards`",
    step: "move a shard off NODES",
    kind: Kind::Move,
}

enum Kind {
    Split,
    Move,
}

/// A handover that has started.
#[derive(Serialize, Deserialize)]
struct StartedHandover {
    before: ShardMap,
    /// The new group.
    group: u64,
}

/// Starts a handover from the shard of the fault's first node to a new group on random running
/// nodes. Returns the map from before and the new group, as a [`StartedHandover`].
async fn start(context: &FaultContext<'_>, kind: Kind) -> Result<Value, EnvironmentError> {
    context.require_nodes()?;
    let failed = |why: &str| EnvironmentError(why.to_owned());
    let shards = context.environment.shards.ok_or_else(|| failed("there are no shards"))?;
    let source = shards.shard_of(context.nodes[0]).ok_or_else(|| failed("no map was seen"))?;
    let mut random = Random::new(context.entry.seed, HANDOVER_STREAM);
    let mut nodes = context.environment.processes.nodes();
    let dead = context.environment.processes.dead_nodes();
    nodes.retain(|node| !dead.contains(node));
    random.shuffle(&mut nodes);
    // Nodes that are cut off come last, and the fault's own node just before them. A new leader that
    // is cut off would stall the handover until the heal, and no node would keep an old map.
    let cut = context.wiring.cut_nodes().await;
    nodes.sort_by_key(|node| (cut.contains(node), *node == context.nodes[0]));
    // Empty if too few nodes are running.
    let nodes = nodes.get(..source.nodes.len()).unwrap_or_default();
    let before = shards.map();
    let group = match kind {
        Kind::Split => shards.split(&source, nodes, random.draw()).await?,
        Kind::Move => shards.relocate(&source, nodes).await?,
    };
    Ok(json!(StartedHandover { before, group }))
}

/// Waits until the handover has ended.
async fn complete(
    context: &FaultContext<'_>,
    seen: &Value,
) -> Result<FaultEvidence, EnvironmentError> {
    let (Ok(started), Some(shards)) =
        (StartedHandover::deserialize(seen), context.environment.shards)
    else {
        let reason = "no handover was seen to start".to_owned();
        return Ok(FaultEvidence { effective: false, reason, evidence: Value::Null });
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

/// Checks that the new group serves keys that another group served before.
fn prove(StartedHandover { before, group }: &StartedHandover, after: &ShardMap) -> FaultEvidence {
    let target = after.shards.iter().find(|shard| shard.group == *group);
    let source = target.and_then(|target| before.shard_at(&target.start));
    let (effective, reason) = match source.zip(target) {
        Some((source, target)) if source.group != target.group => {
            (true, format!("{} went from {source} to {target}", target.keys()))
        }
        _ => (false, format!("the map was not seen to change to group {group}")),
    };
    let evidence = json!({ "group": group, "before": before, "after": after });
    FaultEvidence { effective, reason, evidence }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::environment::Shard;
    use history::NodeId;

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

        assert!(!prove(&started, &before).effective, "the map does not name the new group");
        assert!(
            !prove(&StartedHandover { before: after.clone(), group: 2 }, &after).effective,
            "the group was there before the fault"
        );
    }
}
