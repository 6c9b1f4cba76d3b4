//! The interface for running nodes as another variant of their system: another program, image or configuration.

use super::ObservedProcess;
use crate::error::{BoxFuture, TryFuture};
use history::NodeId;
use serde::{Deserialize, Serialize};

/// Moves nodes between the variant that they first ran and the upgraded one.
pub trait Upgrades: Send + Sync {
    /// Returns whether the node's next start runs the upgraded variant.
    fn is_upgraded(&self, node: NodeId) -> bool;

    /// Returns whether the node's two variants are known to have different versions.
    fn changes_version(&self, node: NodeId) -> bool;

    /// Stops the node as an operator would, and chooses the variant of all its later starts.
    fn switch(&self, node: NodeId, is_upgraded: bool) -> TryFuture<'_, ObservedProcess>;

    /// Finds out what the node's process runs.
    fn observe(&self, node: NodeId) -> BoxFuture<'_, ObservedVersion>;
}

/// What the process of a node runs, as far as it could be observed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObservedVersion {
    /// The version that the running node reports.
    pub version: Option<String>,
    /// The executable of the process, or the image of the container.
    pub program: Option<String>,
}

impl ObservedVersion {
    /// Creates an observation.
    #[must_use]
    pub fn new(version: Option<String>, program: Option<String>) -> Self {
        Self { version, program }
    }
}
