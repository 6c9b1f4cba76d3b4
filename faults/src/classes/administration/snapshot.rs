//! The fault `snapshot` makes nodes take a snapshot at once and compact their logs.
//!
//! Nodes rarely take snapshots by themselves. On demand, a snapshot can happen at any moment, for
//! instance right before a crash, or while a follower is cut off. That follower then needs the
//! snapshot to catch up.

use crate::class_name;
use crate::entry::Entry;
use crate::environment::SnapshotTaken;
use crate::error::TryFuture;
use crate::fault::{Budget, Capability, Class, Draft, Fault, FaultContext, FaultEvidence, Load};
use crate::join::run_all;
use crate::random::Random;
use crate::target::Target;
use serde::Deserialize;
use serde_json::{Value, json};
use std::time::Duration;

/// The fault class `snapshot`.
#[derive(Clone, Copy, Debug)]
pub struct Snapshot;

const CLASS: Class = Class {
    about: "has nodes take a snapshot now and compact their logs as after any other; how much of the log stays is the \
         system's choice, so a node that was away need not receive the snapshot",
    reproduction_step: "make NODES take a snapshot",
    is_core: true,
    can_target_down_node: true,
    ..Class::new(class_name::SNAPSHOT, Capability::Snapshot)
};

impl Fault for Snapshot {
    fn class(&self) -> &Class {
        &CLASS
    }

    fn draw(&self, random: &mut Random, _nodes: usize, _budget: &Budget) -> Draft {
        let choices = [(50, Target::Leader), (20, Target::One), (30, Target::All)];
        let target = random.weighted(&choices).unwrap_or(Target::One);
        let duration = random.between(Duration::from_millis(100), Duration::from_millis(400));
        let load = Load::Nodes(0);
        let how = Value::Null;
        Draft { target, shape: None, heal: None, duration, load, how }
    }

    /// Returns no load, because a snapshot disables no node.
    fn load(&self, _entry: &Entry, _nodes: usize, _budget: &Budget) -> Load {
        Load::Nodes(0)
    }

    fn inject<'a>(&'a self, context: &'a FaultContext<'a>) -> TryFuture<'a, Value> {
        Box::pin(async move {
            let administration = context.administration()?;
            // Ask all nodes concurrently, because another fault may make one of them slow or fail.
            let calls = context.nodes.iter().map(|&node| administration.snapshot(node));
            let results = run_all(calls.collect()).await;
            let taken: Vec<&SnapshotTaken> = results.iter().flatten().collect();
            match results.first() {
                Some(Err(error)) if taken.is_empty() => Err(error.clone()),
                _ => Ok(json!(taken)),
            }
        })
    }

    fn heal<'a>(
        &'a self,
        _context: &'a FaultContext<'a>,
        seen: &'a Value,
    ) -> TryFuture<'a, FaultEvidence> {
        Box::pin(async move { Ok(prove(seen)) })
    }
}

fn prove(seen: &Value) -> FaultEvidence {
    let taken = Vec::<SnapshotTaken>::deserialize(seen).unwrap_or_default();
    let grew: Vec<String> = taken
        .iter()
        .filter(|snapshot| snapshot.after > snapshot.before)
        .map(|snapshot| format!("{} now covers entry {}", snapshot.node, snapshot.after))
        .collect();
    let reason = if grew.is_empty() {
        "no node's snapshot covers more than before".to_owned()
    } else {
        format!("the snapshot of {}", grew.join(", of "))
    };
    FaultEvidence { effective: !grew.is_empty(), reason, evidence: json!({ "taken": taken }) }
}

#[cfg(test)]
mod tests {
    use super::prove;
    use serde_json::{Value, json};

    #[test]
    fn a_snapshot_counts_if_it_covers_more_than_before() {
        let taken = |before: u64| json!([{"node": "n1", "before": before, "after": 9}]);
        assert!(prove(&taken(8)).effective);
        assert_eq!(prove(&taken(8)).reason, "the snapshot of n1 now covers entry 9");
        assert!(
            !prove(&taken(9)).effective && !prove(&Value::Null).effective,
            "the snapshot is unchanged, or none was seen"
        );
    }
}
