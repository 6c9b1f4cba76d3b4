//! The interface of a fault class: its name and description, and how to draw, inject and heal it.

use crate::claims::{Budget, Load, Power};
use crate::environment::Environment;
use crate::error::{BoxFuture, EnvironmentError};
use crate::network::link::{Heal, Link};
use crate::network::plans::ActivePlans;
use crate::network::shape::PartitionShape;
use crate::random::Random;
use crate::schedule::Entry;
use crate::target::Target;
use history::NodeId;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::time::Duration;
use tokio::sync::watch;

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

/// Everything that a fault needs to be injected and healed.
pub struct Context<'a> {
    /// The system under test.
    pub environment: &'a dyn Environment,
    /// The network rules of all active faults.
    pub wiring: &'a ActivePlans,
    /// The schedule entry that is being played.
    pub entry: &'a Entry,
    /// The nodes that the entry's target was resolved to.
    pub nodes: &'a [NodeId],
    /// The links on which the fault holds back all bytes.
    pub cut: &'a [Link],
    /// Becomes true when the fault must be healed at once.
    pub stopped: watch::Receiver<bool>,
}

impl Context<'_> {
    /// Sleeps for the given time. Returns `false` early if the fault must be healed.
    pub async fn sleep(&self, time: Duration) -> bool {
        let mut stopped = self.stopped.clone();
        tokio::select! {
            biased;
            // An error means that the nemesis is gone, so the fault ends too.
            _ = stopped.wait_for(|&stopped| stopped) => false,
            () = tokio::time::sleep(time) => true,
        }
    }

    /// The former name of [`Context::sleep`].
    #[deprecated(note = "renamed to `sleep`")]
    pub async fn rest(&self, time: Duration) -> bool {
        self.sleep(time).await
    }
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
pub struct Proof {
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
    [leader, one, several]: [u64; 3],
) -> Target {
    let several = if budget.down > 1 && nodes > 2 { several } else { 0 };
    let choices = [(leader, Target::Leader), (one, Target::One), (several, Target::LeaderMinority)];
    random.weighted(&choices).unwrap_or(Target::One)
}

/// Parses the `how` of an entry into the options of its fault class.
///
/// # Errors
/// Says what is wrong with the options, as a sentence fragment.
pub(crate) fn options<T: DeserializeOwned>(entry: &Entry) -> Result<T, String> {
    T::deserialize(&entry.how).map_err(|error| format!("`how` of a {}: {error}", entry.fault))
}

/// Parses the `how` of an entry like [`options`]. Without a `how`, returns the default options.
///
/// # Errors
/// Says what is wrong with the options, as a sentence fragment.
pub(crate) fn options_or_default<T: DeserializeOwned + Default>(
    entry: &Entry,
) -> Result<T, String> {
    if entry.how.is_null() { Ok(T::default()) } else { options(entry) }
}

/// Runs an action on each node in turn, continuing past errors. Returns all results or the first error.
pub(crate) async fn for_each_node<'a, T>(
    nodes: &[NodeId],
    action: impl Fn(NodeId) -> BoxFuture<'a, Result<T, EnvironmentError>>,
) -> Result<Vec<T>, EnvironmentError> {
    let (mut results, mut failed) = (Vec::new(), None);
    for &node in nodes {
        match action(node).await {
            Ok(result) => results.push(result),
            Err(error) => failed = failed.or(Some(error)),
        }
    }
    failed.map_or(Ok(results), Err)
}

/// A class of faults. Each class has its own file and one line in [`crate::registry`].
pub trait Fault: Send + Sync {
    /// Returns the name of the class in flags, files and reports.
    fn name(&self) -> &'static str;

    /// Returns a sentence for users that says what the fault does and what it does not test.
    fn about(&self) -> &'static str;

    /// Returns the access to the system that the fault needs.
    fn power(&self) -> Power;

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
    fn machine(&self) -> Result<(), String> {
        self.power().machine()
    }

    /// Returns why `--faults all` excludes the class even when it is available, or `None` if `all` includes it.
    fn left_out_of_all(&self) -> Option<&'static str> {
        None
    }

    /// Returns whether this is a core class: one that finds the most bugs or takes hardly any time. `--faults all`
    /// always includes the core classes, even in a run that is too short for all classes. Core classes are also
    /// scheduled more often.
    fn is_core(&self) -> bool {
        false
    }

    /// Returns whether the fault needs the nodes to create new files regularly in order to have an effect. If so, the
    /// nodes are configured to keep their files small.
    fn wants_new_files(&self) -> bool {
        self.power() == Power::Disk
    }

    /// Draws a random fault for a system of `nodes` nodes that stays within `budget`.
    fn draw(&self, random: &mut Random, nodes: usize, budget: &Budget) -> Draft;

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
        if entry.how.is_null() {
            return Ok(());
        }
        Err(format!("a {} takes no `how`", self.name()))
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

    /// Returns whether the drafted fault makes the cluster elect another leader. Entries that wait
    /// for a change of leader can then follow this fault.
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
    fn heal_time(&self) -> Duration;

    /// Returns whether the affected nodes stop responding, so that no other fault should choose them.
    fn takes_down(&self) -> bool;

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

    /// Returns the links that the fault holds, given the affected nodes in `chosen`.
    fn cut(&self, _entry: &Entry, _nodes: &[NodeId], _chosen: &[NodeId]) -> Vec<Link> {
        Vec::new()
    }

    /// Injects the fault. Returns the observations that [`Fault::heal`] needs.
    fn inject<'a>(
        &'a self,
        context: &'a Context<'a>,
    ) -> BoxFuture<'a, Result<Value, EnvironmentError>>;

    /// Runs while the fault is in effect. Most faults only wait here. Returns after the entry's duration, or as soon as
    /// [`Context::stopped`] becomes true. Observations must be written to `seen` at once, because the future may be
    /// dropped before it completes.
    fn sustain<'a>(
        &'a self,
        context: &'a Context<'a>,
        _seen: &'a mut Value,
    ) -> BoxFuture<'a, Result<(), EnvironmentError>> {
        Box::pin(async move {
            context.sleep(context.entry.duration).await;
            Ok(())
        })
    }

    /// Heals the fault, even if the injection failed half-way (`seen` is then null). If the heal fails, the nemesis
    /// calls this method again.
    fn heal<'a>(
        &'a self,
        context: &'a Context<'a>,
        seen: &'a Value,
    ) -> BoxFuture<'a, Result<Proof, EnvironmentError>>;

    /// The former name of [`Fault::why_ineffective`].
    #[deprecated(note = "renamed to `why_ineffective`")]
    fn cannot_bite(&self, nodes: usize) -> Option<String> {
        self.why_ineffective(nodes)
    }

    /// The former name of [`Fault::why_over_budget`].
    #[deprecated(note = "renamed to `why_over_budget`")]
    fn beyond(&self, budget: &Budget) -> Option<String> {
        self.why_over_budget(budget)
    }

    /// The former name of [`Fault::replaces_leader`].
    #[deprecated(note = "renamed to `replaces_leader`")]
    fn unseats(&self, draft: &Draft) -> bool {
        self.replaces_leader(draft)
    }

    /// The former name of [`Fault::pairs_with_isolation`].
    #[deprecated(note = "renamed to `pairs_with_isolation`")]
    fn joins(&self) -> bool {
        self.pairs_with_isolation()
    }

    /// The former name of [`Fault::shortest_duration`].
    #[deprecated(note = "renamed to `shortest_duration`")]
    fn shortest(&self) -> Duration {
        self.shortest_duration()
    }

    /// The former name of [`Fault::sustain`].
    #[deprecated(note = "renamed to `sustain`")]
    fn go_on<'a>(
        &'a self,
        context: &'a Context<'a>,
        seen: &'a mut Value,
    ) -> BoxFuture<'a, Result<(), EnvironmentError>> {
        self.sustain(context, seen)
    }
}
