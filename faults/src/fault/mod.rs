//! The interface of a fault class ([`Fault`]): how to draw, inject and heal it.
//!
//! `class` has the constants of a class. `claims` says what a system allows and survives. `kinds` divides its nodes. `context` is what a class works with
//! while it is played. `plans` combines the network rules of faults that overlap.

mod claims;
mod class;
mod context;
mod kinds;
mod plans;

pub use claims::{Budget, Capability, Load};
pub use class::{Claim, Class};
pub use context::FaultContext;
pub use kinds::NodeKind;
pub(crate) use plans::ActivePlans;

use crate::entry::Entry;
use crate::environment::Environment;
use crate::error::TryFuture;
use crate::network::link::{Heal, Link};
use crate::network::shape::PartitionShape;
use crate::random::Random;
use crate::target::Target;
use history::NodeId;
use serde_json::Value;
use std::time::Duration;

/// The randomly drawn details of one fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Draft {
    /// The nodes that are affected.
    pub target: Target,
    /// How the network is partitioned.
    pub shape: Option<PartitionShape>,
    /// What happens to connections when the network heals.
    pub heal: Option<Heal>,
    /// The intended duration. The schedule may shorten it.
    pub duration: Duration,
    /// How much of the system the fault disables.
    pub load: Load,
    /// Options that are specific to the fault class; see [`Entry::how`].
    pub how: Value,
}

impl Draft {
    /// Creates the draft of a fault that disables all nodes of the target and has no options.
    pub(crate) fn new(target: Target, nodes: usize, duration: Duration) -> Self {
        let load = Load::Nodes(target.size(nodes));
        Self { target, shape: None, heal: None, duration, load, how: Value::Null }
    }
}

/// Evidence of whether a fault had an effect, collected when it was healed.
#[derive(Clone, Debug, PartialEq)]
pub struct FaultEvidence {
    /// Whether the fault had an effect.
    pub effective: bool,
    /// Why the fault counts as effective, or why it had no effect.
    pub reason: String,
    /// The observations that the reason is based on.
    pub evidence: Value,
}

/// Draws a target. The weights are for the leader, any one node, and the leader plus other nodes, in that order. The
/// third is only drawn if the budget allows several nodes.
pub(crate) fn draw_target(
    random: &mut Random,
    nodes: usize,
    budget: &Budget,
    [leader, any_node, several]: [u64; 3],
) -> Target {
    let several = if may_lose_several(nodes, budget) { several } else { 0 };
    let choices =
        [(leader, Target::Leader), (any_node, Target::One), (several, Target::LeaderMinority)];
    random.weighted(&choices).unwrap_or(Target::One)
}

/// Returns whether the budget allows the loss of several nodes, and of the largest minority.
pub(crate) fn may_lose_several(nodes: usize, budget: &Budget) -> bool {
    budget.down > 1 && nodes > 2 && Target::LeaderMinority.size(nodes) <= budget.down
}

/// A class of faults. Each class has one line in `classes/mod.rs`.
///
/// A class implements `class`, `draw`, `inject` and `heal`. The other methods have defaults, which describe a fault that
/// takes no options and only waits while it lasts.
pub trait Fault: Send + Sync {
    /// Returns the constants of the class.
    fn class(&self) -> &Class;

    /// Draws a random fault for a system of `nodes` nodes that stays within `budget`.
    fn draw(&self, random: &mut Random, nodes: usize, budget: &Budget) -> Draft;

    /// Returns how much of a system of `nodes` nodes the entry disables while it lasts.
    fn load(&self, entry: &Entry, nodes: usize, budget: &Budget) -> Load {
        let chosen = entry.target.size(nodes);
        Load::Nodes(
            entry.shape.map_or(chosen, |shape| shape.load(chosen, nodes, budget.most_away())),
        )
    }

    /// Checks an entry that may have been written by hand. The options must be valid, and the fault must stay within
    /// the budget.
    ///
    /// # Errors
    /// Says what is wrong with the entry, as a sentence fragment.
    fn check(&self, entry: &Entry, _nodes: usize, _budget: &Budget) -> Result<(), String> {
        entry.check_no_options()
    }

    /// Returns the nodes that the entry would not change. They are never chosen.
    fn unchanged_nodes(&self, _environment: &Environment<'_>, _entry: &Entry) -> Vec<NodeId> {
        Vec::new()
    }

    /// Returns the links among `nodes` that the fault holds, given the affected nodes in `chosen`.
    fn cut(
        &self,
        _environment: &Environment<'_>,
        _entry: &Entry,
        _nodes: &[NodeId],
        _chosen: &[NodeId],
    ) -> Vec<Link> {
        Vec::new()
    }

    /// Injects the fault. Returns the observations that [`Fault::heal`] needs.
    fn inject<'a>(&'a self, context: &'a FaultContext<'a>) -> TryFuture<'a, Value>;

    /// Runs while the fault is in effect. Most faults only wait here. Returns after the entry's duration, or as soon as
    /// [`FaultContext::stopped`] becomes true. Observations must be written to `seen` at once, because the future may be
    /// dropped before it completes.
    fn sustain<'a>(
        &'a self,
        context: &'a FaultContext<'a>,
        _seen: &'a mut Value,
    ) -> TryFuture<'a, ()> {
        Box::pin(async move {
            context.sleep(context.entry.duration).await;
            Ok(())
        })
    }

    /// Heals the fault, even if the injection failed half-way (`seen` is then null). If the heal fails, the nemesis
    /// calls this method again.
    fn heal<'a>(
        &'a self,
        context: &'a FaultContext<'a>,
        seen: &'a Value,
    ) -> TryFuture<'a, FaultEvidence>;

    /// Returns what the injection alone proves, for the receipt of a fault that could not be healed.
    fn evidence_without_heal(
        &self,
        _context: &FaultContext<'_>,
        _seen: &Value,
    ) -> Option<FaultEvidence> {
        None
    }
}

impl dyn Fault + '_ {
    /// Returns [`Class::name`].
    #[must_use]
    pub fn name(&self) -> &'static str {
        self.class().name
    }
}

/// Returns whether a `later` fault must avoid the nodes of an `active` one. A disk has only one fault at a time.
pub(crate) fn excludes(active: &dyn Fault, later: &dyn Fault) -> bool {
    let is_reached = active.class().only_stops && later.class().reaches_stopped;
    let share_disk =
        active.class().power == Capability::Disk && later.class().power == Capability::Disk;
    (active.class().takes_down && !is_reached) || share_disk
}
