//! The upgrade in a plan.

use super::PlanRecord;
use faults::Entry;
use history::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;

/// How an upgraded node differs from the others.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeVariant {
    /// Replaces the program of `--bin`.
    pub program: Option<PathBuf>,
    /// Replace these variables of a system's file.
    pub variables: BTreeMap<String, String>,
    /// Replace the images of these services of a compose file.
    pub images: BTreeMap<String, String>,
    /// Whether the variant is known to have another version.
    pub changes_version: bool,
}

/// The upgrade of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UpgradePlan {
    /// The program or the image, as it was typed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub program: Option<String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub variables: BTreeMap<String, String>,
    /// The names of the old and the new variant in messages and in the report.
    pub versions: [String; 2],
    /// Whether the schedule holds the harness's own steps, and not those of a file.
    pub is_drawn: bool,
    /// What the nodes get. Set once the plan is resolved or checked.
    #[serde(skip)]
    pub variant: NodeVariant,
}

impl UpgradePlan {
    /// Returns the variables as words such as `NAME=VALUE`.
    pub fn words(&self) -> impl Iterator<Item = String> {
        self.variables.iter().map(|(name, value)| format!("{name}={value}"))
    }

    /// Returns the value of `--upgrade-to`, with `program` in the place of the typed one.
    pub fn text(&self, program: Option<String>) -> String {
        Vec::from_iter(program.into_iter().chain(self.words())).join(",")
    }
}

impl PlanRecord {
    /// Returns the faults that are played at their times between the rounds.
    pub fn timed_faults(&self) -> &[Entry] {
        let is_drawn = self.upgrade.as_ref().is_some_and(|upgrade| upgrade.is_drawn);
        if is_drawn { &self.schedule.entries } else { &[] }
    }

    /// Returns whether the harness's own steps are meant to upgrade this node.
    pub fn is_due_for_upgrade(&self, node: NodeId) -> bool {
        let own = self.kinds.iter().find(|plan| plan.kind.nodes.contains(&node));
        let reaches = |step: &Entry| {
            step.kind().is_none_or(|kind| own.is_some_and(|plan| plan.kind.name == kind))
        };
        self.timed_faults().iter().any(reaches)
    }
}
