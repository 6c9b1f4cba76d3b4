//! Upgrade: nodes are stopped, and started on their data as another variant of the system.
//!
//! The heal ends the restart, but does not undo the upgrade. Other faults therefore meet a cluster of mixed versions.
//! Each fault chooses among the nodes that still run the other variant, so a series of them is a rolling upgrade.

use crate::class_name;
use crate::classes::disks::first_not_running;
use crate::entry::Entry;
use crate::environment::{Environment, ObservedProcess, ObservedVersion, Upgrades};
use crate::error::{EnvironmentError, TryFuture};
use crate::fault::{Budget, Capability, Class, Draft, Fault, FaultContext, FaultEvidence, Load};
use crate::join::run_all;
use crate::random::Random;
use crate::target::Target;
use history::NodeId;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::time::Duration;

/// The fault class `upgrade`.
#[derive(Clone, Copy, Debug)]
pub struct Upgrade;

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct UpgradeOptions {
    /// Whether the nodes return to the variant that they first ran.
    #[serde(default)]
    back: bool,
}

/// The evidence about one node.
#[derive(Serialize, Deserialize)]
struct Change {
    stopped: ObservedProcess,
    before: ObservedVersion,
    after: ObservedVersion,
}

impl Upgrade {
    /// Returns whether the options of an entry or a receipt ask for a downgrade.
    #[must_use]
    pub fn is_downgrade(how: &Value) -> bool {
        how["back"] == true
    }

    /// Turns the options of an entry into those of a downgrade.
    pub fn set_downgrade(how: &mut Value) {
        how["back"] = json!(true);
    }
}

const CLASS: Class = Class {
    about: "stops nodes and starts them on their data as the variant of `--upgrade-to`, which they keep for the rest of \
         the run; it runs no migration commands",
    reproduction_step: "stop NODES with SIGTERM, and start the other version on the same data after TIME",
    heal_time: super::kill::CLASS.heal_time,
    takes_down: true,
    ..Class::new(class_name::UPGRADE, Capability::Kill)
};

impl Fault for Upgrade {
    fn class(&self) -> &Class {
        &CLASS
    }

    fn draw(&self, random: &mut Random, nodes: usize, _budget: &Budget) -> Draft {
        let duration = random.between(Duration::from_millis(100), Duration::from_millis(500));
        Draft::new(Target::One, nodes, duration)
    }

    fn load(&self, entry: &Entry, nodes: usize, budget: &Budget) -> Load {
        super::Kill.load(entry, nodes, budget)
    }

    fn check(&self, entry: &Entry, _nodes: usize, _budget: &Budget) -> Result<(), String> {
        entry.options_or_default::<UpgradeOptions>().map(drop)
    }

    fn unchanged_nodes(&self, environment: &Environment<'_>, entry: &Entry) -> Vec<NodeId> {
        let Some(upgrades) = environment.upgrades else { return Vec::new() };
        let is_done = |node: &NodeId| upgrades.is_upgraded(*node) != Self::is_downgrade(&entry.how);
        environment.processes.nodes().into_iter().filter(is_done).collect()
    }

    fn inject<'a>(&'a self, context: &'a FaultContext<'a>) -> TryFuture<'a, Value> {
        Box::pin(async move {
            context.require_nodes()?;
            let upgrades = upgrades(context)?;
            let switch = |&node| -> TryFuture<'a, Change> {
                Box::pin(async move {
                    let before = upgrades.observe(node).await;
                    let is_upgraded = !context.options_or_default::<UpgradeOptions>()?.back;
                    let stopped = upgrades.switch(node, is_upgraded).await?;
                    Ok(Change { stopped, before, after: ObservedVersion::default() })
                })
            };
            let changes = run_all(context.nodes.iter().map(switch).collect()).await;
            let mut changes = changes.into_iter().collect::<Result<Vec<_>, _>>()?;
            changes.sort_by_key(|change| change.stopped.node);
            Ok(json!(changes))
        })
    }

    fn heal<'a>(
        &'a self,
        context: &'a FaultContext<'a>,
        seen: &'a Value,
    ) -> TryFuture<'a, FaultEvidence> {
        Box::pin(async move {
            let restarted = context.restart_all().await?;
            let mut changes = Vec::<Change>::deserialize(seen).unwrap_or_default();
            for change in &mut changes {
                change.after = upgrades(context)?.observe(change.stopped.node).await;
            }
            let changes_version =
                |node| upgrades(context).is_ok_and(|versions| versions.changes_version(node));
            let (effective, reason) = match first_not_running(context.nodes, &restarted) {
                Some(node) => (false, format!("{node} was not seen running again")),
                None => prove(&changes, changes_version),
            };
            let evidence = json!({ "changes": changes, "restarted": restarted });
            Ok(FaultEvidence { effective, reason, evidence })
        })
    }
}

fn upgrades<'a>(context: &FaultContext<'a>) -> Result<&'a dyn Upgrades, EnvironmentError> {
    let missing = || EnvironmentError("this system has no variant to upgrade to".to_owned());
    context.environment.upgrades.ok_or_else(missing)
}

/// Returns whether the upgrade counts, and why.
/// It does not count if a node reports the same version as before, although `changes_version` says
/// that its two variants differ.
fn prove(changes: &[Change], changes_version: impl Fn(NodeId) -> bool) -> (bool, String) {
    let describe = |Change { stopped, before, after }: &Change| {
        let node = stopped.node;
        match (&before.version, &after.version, &after.program) {
            (Some(old), Some(new), _) if old == new => format!("{node} still reports {new}"),
            (_, Some(new), _) => format!("{node} reports {new}"),
            (_, None, Some(program)) => format!("{node} runs {program}, and reports no version"),
            (_, None, None) => format!("{node} runs again, and reports no version"),
        }
    };
    let is_same = |change: &Change| {
        change.after.version.is_some() && change.after.version == change.before.version
    };
    let is_missed =
        changes.iter().any(|change| changes_version(change.stopped.node) && is_same(change));
    (!changes.is_empty() && !is_missed, Vec::from_iter(changes.iter().map(describe)).join("; "))
}
