//! The released settings of a deployment, which name a system by the released traits.

use super::system::{self, NodeSettings, System};
pub use crate::deployment::*;
pub use crate::records::CallerStats;
use history::NodeId;
use std::collections::BTreeMap;
use std::path::PathBuf;

#[derive(Clone)]
pub struct Settings {
    pub system: &'static dyn System,
    pub nodes: BTreeMap<NodeId, NodePaths>,
    pub node: NodeSettings,
    pub slow_node: Option<NodeId>,
    pub clock_shim: Option<PathBuf>,
    pub relays: bool,
    pub shared_network: bool,
}

impl From<Settings> for crate::deployment::Settings {
    fn from(old: Settings) -> Self {
        let Settings { system, nodes, node, slow_node, clock_shim, relays, shared_network } = old;
        let (system, node) = (system::adapt(system), node.into());
        Self { system, nodes, node, slow_node, clock_shim, relays, shared_network }
    }
}

impl Deployment {
    #[must_use]
    pub fn system(&self) -> &'static dyn System {
        system::released(self.under_test())
    }
}
