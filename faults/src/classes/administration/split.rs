//! The fault `split` divides a busy shard under load, and hands its upper part over to a new group.

use crate::classes::handover::{self, HandoverChoice, StartedHandover};
use crate::entry::Entry;
use crate::error::TryFuture;
use crate::fault::{Budget, Capability, Context, Draft, Evidence, Fault, Load};
use crate::random::Random;
use serde_json::{Value, json};
use std::time::Duration;

/// The fault class `split`.
#[derive(Clone, Copy, Debug)]
pub struct Split;

impl Fault for Split {
    fn name(&self) -> &'static str {
        "split"
    }

    fn about(&self) -> &'static str {
        "divides a busy shard of a node under load, and waits until a new group serves the upper part; needs `--shards`"
    }

    fn reproduction_step(&self) -> String {
        "split a shard of NODES".to_owned()
    }

    /// The new group begins with a snapshot of the keys. See also [`Fault::needs_shards`].
    fn power(&self) -> Capability {
        Capability::Snapshot
    }

    fn needs_shards(&self) -> bool {
        true
    }

    fn is_core(&self) -> bool {
        true
    }

    fn draw(&self, random: &mut Random, _nodes: usize, _budget: &Budget) -> Draft {
        handover::draft(random)
    }

    /// Returns no load, because a handover disables no node.
    fn load(&self, _entry: &Entry, _nodes: usize, _budget: &Budget) -> Load {
        Load::Nodes(0)
    }

    /// The later handover waits for the earlier one.
    fn several_at_once(&self) -> bool {
        true
    }

    fn heal_time(&self) -> Duration {
        handover::USUAL_TIME
    }

    fn can_target_down_node(&self) -> bool {
        true
    }

    fn inject<'a>(&'a self, context: &'a Context<'a>) -> TryFuture<'a, Value> {
        Box::pin(async move {
            let HandoverChoice { shards, source, nodes, mut random } =
                handover::choose(context).await?;
            let before = shards.map();
            let group = shards.split(&source, &nodes, random.draw()).await?;
            Ok(json!(StartedHandover { before, group }))
        })
    }

    fn heal<'a>(&'a self, context: &'a Context<'a>, seen: &'a Value) -> TryFuture<'a, Evidence> {
        Box::pin(handover::complete(context, seen))
    }
}
