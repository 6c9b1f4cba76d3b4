//! The interface of a fault class ([`Fault`]): its name and description, and how to draw, inject and heal it.
//!
//! `claims` says what a system allows and survives. `kinds` divides its nodes. `context` is what a class works with
//! while it is played. `plans` combines the network rules of faults that overlap.

mod claims;
mod context;
mod kinds;
mod plans;

pub(crate) use claims::DISK_NEEDS;
pub use claims::{Budget, Capability, Load};
pub use context::Context;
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
pub struct Evidence {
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
/// A class implements `name`, `about`, `power`, `draw`, `inject` and `heal`. The other methods have defaults, which
/// describe a fault that takes no options, leaves its nodes running and heals at once.
pub trait Fault: Send + Sync {
    /// Returns the name of the class in flags, files and reports.
    fn name(&self) -> &'static str;

    /// Returns a sentence for users that says what the fault does and what it does not test.
    fn about(&self) -> &'static str;

    /// Returns how to cause the fault by hand, as a step of a bug report. `NODES` stands for the target, `LINKS` for the
    /// held links, and `TIME` for the duration.
    fn reproduction_step(&self) -> String {
        format!("inject the fault `{}` into NODES for TIME", self.name())
    }

    /// Returns the access to the system that the fault needs.
    fn power(&self) -> Capability;

    /// Returns whether the system itself defines the class; see [`crate::OwnClass`].
    fn is_own(&self) -> bool {
        false
    }

    /// Returns the [kind of node](NodeKind) to which the class is limited, if there is one.
    fn only_kind(&self) -> Option<&str> {
        None
    }

    /// Returns whether the fault acts on single packets, which proxies do not carry.
    fn needs_packets(&self) -> bool {
        false
    }

    /// Returns why the fault cannot have an effect on a cluster of this size, or `None` if it can.
    fn why_ineffective(&self, nodes: usize) -> Option<String> {
        (nodes == 0).then(|| "there is no node".to_owned())
    }

    /// Returns why every fault of the class exceeds this budget, or `None` if some faults stay within it.
    fn why_over_budget(&self, _budget: &Budget) -> Option<String> {
        None
    }

    /// Returns what the machine must provide, in a few words, or `None` if the fault needs nothing special.
    fn needs(&self) -> Option<&'static str> {
        self.power().needs()
    }

    /// Checks whether this machine provides what the fault needs.
    ///
    /// # Errors
    /// Says what is missing and how to fix it, as a sentence fragment.
    fn check_prerequisites(&self) -> Result<(), String> {
        self.power().check_prerequisites()
    }

    /// Returns why `--faults all` includes the class only in fast rounds, or `None` if `all` always includes it.
    fn left_out_of_all(&self) -> Option<&'static str> {
        None
    }

    /// Returns whether this is a core class: one that finds the most bugs or takes hardly any time. `--faults all`
    /// always includes the core classes, even in a run that is too short for all classes. Core classes also come
    /// before the others.
    fn is_core(&self) -> bool {
        false
    }

    /// Returns whether the fault only examines the system while other faults act on it. In a run of few classes, such a
    /// fault accompanies every round.
    fn is_examination(&self) -> bool {
        false
    }

    /// Returns whether the fault needs the nodes to create new files regularly in order to have an effect. If so, the
    /// nodes are configured to keep their files small.
    fn wants_new_files(&self) -> bool {
        self.power() == Capability::Disk
    }

    /// Draws a random fault for a system of `nodes` nodes that stays within `budget`.
    fn draw(&self, random: &mut Random, nodes: usize, budget: &Budget) -> Draft;

    /// Like [`draw`](Self::draw), for a fault in a [round](crate::Round).
    fn draw_for_round(&self, random: &mut Random, nodes: usize, budget: &Budget) -> Draft {
        self.draw(random, nodes, budget)
    }

    /// Returns whether rounds scale this option with the election timeout. By default they scale every option in
    /// milliseconds: `ms`, and names that end in `_ms`.
    fn scales_option(&self, name: &str) -> bool {
        name == "ms" || name.ends_with("_ms")
    }

    /// Returns how much of a system of `nodes` nodes the entry disables while it lasts.
    fn load(&self, entry: &Entry, nodes: usize, budget: &Budget) -> Load {
        let chosen = entry.target.size(nodes);
        Load::Nodes(entry.shape.map_or(chosen, |shape| shape.load(chosen, nodes, budget.down)))
    }

    /// Checks an entry that may have been written by hand. The options must be valid, and the fault must stay within
    /// the budget.
    ///
    /// # Errors
    /// Says what is wrong with the entry, as a sentence fragment.
    fn check(&self, entry: &Entry, _nodes: usize, _budget: &Budget) -> Result<(), String> {
        entry.check_no_options()
    }

    /// Returns whether an entry may choose how the network is partitioned.
    fn has_shapes(&self) -> bool {
        false
    }

    /// Returns whether an entry may choose what happens to connections when the network heals.
    fn has_heals(&self) -> bool {
        false
    }

    /// Returns whether two faults of the class may be in effect at once. If so, randomly drawn schedules let some
    /// faults of the class overlap. Two faults that take nodes down never choose the same node.
    fn several_at_once(&self) -> bool {
        false
    }

    /// Returns whether the drafted fault makes the cluster elect another leader. Classes that
    /// [pair with isolation](Self::pairs_with_isolation) then join this fault.
    fn replaces_leader(&self, draft: &Draft) -> bool {
        draft.target == Target::Leader && draft.load.nodes() > 0
    }

    /// Returns whether the fault is most effective on an isolated node. If so, random schedules pair it with a fault
    /// that isolates the same node.
    fn pairs_with_isolation(&self) -> bool {
        false
    }

    /// Returns the shortest duration that is likely to have an effect. The first fault of the class lasts at least this
    /// long, even in a schedule with many classes.
    fn shortest_duration(&self) -> Duration {
        Duration::ZERO
    }

    /// Returns the usual upper bound on how long a heal takes. A schedule reserves this time.
    fn heal_time(&self) -> Duration {
        Duration::from_millis(50)
    }

    /// Returns whether the affected nodes stop responding, so that no other fault should choose them.
    fn takes_down(&self) -> bool {
        false
    }

    /// Returns whether the fault tests that nodes survive being killed. The verdict then names the nodes that no such
    /// fault has hit.
    fn tests_crashes(&self) -> bool {
        false
    }

    /// Returns whether the fault damages the files of its nodes, so that they count towards [`Budget::damaged`].
    fn damages_files(&self) -> bool {
        false
    }

    /// Returns whether an affected node often repairs its log or installs a snapshot after the heal. Some rounds then
    /// restart that node, so that it reads the repaired files.
    fn causes_recovery(&self) -> bool {
        false
    }

    /// Returns whether the fault stops processes instead of killing them, so that they continue
    /// when it is healed.
    fn only_stops(&self) -> bool {
        false
    }

    /// Returns whether the fault may target a node that another fault has paused. The effect then shows when the node
    /// resumes.
    fn reaches_stopped(&self) -> bool {
        false
    }

    /// Returns whether the fault may target a node that another fault has taken down, or is about to take down. Such a
    /// node is chosen only by `same_as`, by the target `all`, by its name, or if no other node is left.
    fn can_target_down_node(&self) -> bool {
        false
    }

    /// Returns the nodes that the entry would not change. They are never chosen.
    fn unchanged_nodes(&self, _environment: &dyn Environment, _entry: &Entry) -> Vec<NodeId> {
        Vec::new()
    }

    /// Returns the links that the fault holds, given the affected nodes in `chosen`.
    fn cut(&self, _entry: &Entry, _nodes: &[NodeId], _chosen: &[NodeId]) -> Vec<Link> {
        Vec::new()
    }

    /// Like [`cut`](Self::cut), for a fault whose links also depend on the state of the system.
    fn cut_in(&self, environment: &dyn Environment, entry: &Entry, chosen: &[NodeId]) -> Vec<Link> {
        self.cut(entry, &environment.nodes(), chosen)
    }

    /// Injects the fault. Returns the observations that [`Fault::heal`] needs.
    fn inject<'a>(&'a self, context: &'a Context<'a>) -> TryFuture<'a, Value>;

    /// Runs while the fault is in effect. Most faults only wait here. Returns after the entry's duration, or as soon as
    /// [`Context::stopped`] becomes true. Observations must be written to `seen` at once, because the future may be
    /// dropped before it completes.
    fn sustain<'a>(&'a self, context: &'a Context<'a>, _seen: &'a mut Value) -> TryFuture<'a, ()> {
        Box::pin(async move {
            context.sleep(context.entry.duration).await;
            Ok(())
        })
    }

    /// Heals the fault, even if the injection failed half-way (`seen` is then null). If the heal fails, the nemesis
    /// calls this method again.
    fn heal<'a>(&'a self, context: &'a Context<'a>, seen: &'a Value) -> TryFuture<'a, Evidence>;

    /// Returns what the injection alone proves, for the receipt of a fault that could not be healed.
    fn evidence_without_heal(&self, _context: &Context<'_>, _seen: &Value) -> Option<Evidence> {
        None
    }
}

/// Returns whether a `later` fault must avoid the nodes of an `active` one. A disk has only one fault at a time.
pub(crate) fn excludes(active: &dyn Fault, later: &dyn Fault) -> bool {
    let is_reached = active.only_stops() && later.reaches_stopped();
    let share_disk = active.power() == Capability::Disk && later.power() == Capability::Disk;
    (active.takes_down() && !is_reached) || share_disk
}
