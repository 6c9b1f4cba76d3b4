//! Combines the network plans of faults that overlap.

use crate::environment::{AppliedPlan, Network};
use crate::error::EnvironmentError;
use crate::network::link::{LinkMode, NetworkPlan};
use history::NodeId;
use std::collections::{BTreeMap, BTreeSet};

/// The network plans of all active faults. Each fault adds its own plan and later removes it. The network always
/// follows the combination of the current plans.
#[derive(Debug, Default)]
pub struct ActivePlans(tokio::sync::Mutex<BTreeMap<u64, NetworkPlan>>);

impl ActivePlans {
    /// Adds the plan of one fault and returns when it is in effect.
    ///
    /// # Errors
    /// If the network does not accept the plan.
    pub async fn add(
        &self,
        network: &dyn Network,
        id: u64,
        plan: NetworkPlan,
    ) -> Result<AppliedPlan, EnvironmentError> {
        let mut plans = self.0.lock().await;
        plans.insert(id, plan);
        network.apply(combined(&plans)).await
    }

    /// Removes the plan of one fault and returns when the remaining plans are in effect.
    ///
    /// # Errors
    /// If the network does not accept the plan.
    pub async fn remove(
        &self,
        network: &dyn Network,
        id: u64,
    ) -> Result<AppliedPlan, EnvironmentError> {
        let mut plans = self.0.lock().await;
        plans.remove(&id);
        network.apply(combined(&plans)).await
    }

    /// Returns the nodes at both ends of all held links.
    pub(crate) async fn cut_nodes(&self) -> BTreeSet<NodeId> {
        let rules = combined(&*self.0.lock().await).rules;
        let held = rules.into_iter().filter(|(_, rule)| rule.mode == LinkMode::Hold);
        held.flat_map(|(link, _)| [link.from, link.to]).collect()
    }
}

fn combined(plans: &BTreeMap<u64, NetworkPlan>) -> NetworkPlan {
    plans.values().fold(NetworkPlan::default(), NetworkPlan::and)
}
