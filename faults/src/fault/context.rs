//! The context in which a fault is injected and healed, and the steps that many classes share.

use super::plans::ActivePlans;
use crate::entry::Entry;
use crate::environment::{Administration, AppliedPlan, Environment, ObservedProcess};
use crate::error::{EnvironmentError, TryFuture};
use crate::join::run_all;
use crate::network::link::{Link, NetworkPlan};
use history::NodeId;
use serde::de::DeserializeOwned;
use std::time::Duration;
use tokio::sync::watch;

/// Everything that a fault needs to be injected and healed.
pub struct FaultContext<'a> {
    /// The system under test.
    pub environment: &'a Environment<'a>,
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

impl<'a> FaultContext<'a> {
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

    /// Fails if the target was resolved to no node.
    pub(crate) fn require_nodes(&self) -> Result<(), EnvironmentError> {
        if self.nodes.is_empty() {
            return Err(EnvironmentError("every node was down already".to_owned()));
        }
        Ok(())
    }

    /// Parses the options of the entry ([`Entry::options`]).
    pub(crate) fn options<T: DeserializeOwned>(&self) -> Result<T, EnvironmentError> {
        self.entry.options().map_err(EnvironmentError)
    }

    /// Parses the options of the entry ([`Entry::options_or_default`]).
    pub(crate) fn options_or_default<T: DeserializeOwned + Default>(
        &self,
    ) -> Result<T, EnvironmentError> {
        self.entry.options_or_default().map_err(EnvironmentError)
    }

    /// Returns the administrative operations of the system.
    pub(crate) fn administration(&self) -> Result<&'a dyn Administration, EnvironmentError> {
        let missing = || EnvironmentError("this cluster cannot be administered".to_owned());
        self.environment.administration.ok_or_else(missing)
    }

    /// Adds the fault's rules to the network, replacing its earlier rules. Returns when they are in effect.
    pub(crate) async fn add_plan(
        &self,
        plan: NetworkPlan,
    ) -> Result<AppliedPlan, EnvironmentError> {
        self.wiring.add(self.environment.network, self.entry.id, plan).await
    }

    /// Runs an action on each affected node in turn, continuing past errors. Returns all results or the first error.
    pub(crate) async fn for_each_node<'f, T>(
        &self,
        action: impl Fn(NodeId) -> TryFuture<'f, T>,
    ) -> Result<Vec<T>, EnvironmentError> {
        let mut results = Vec::new();
        for &node in self.nodes {
            results.push(action(node).await);
        }
        results.into_iter().collect()
    }

    /// Restarts every affected node that is down, continuing past errors. The nodes start together, because a node
    /// may become ready only once its peers are back.
    pub(crate) async fn restart_all(&self) -> Result<Vec<ObservedProcess>, EnvironmentError> {
        let restarts = self.nodes.iter().map(|&node| self.environment.processes.restart(node));
        let mut restarted: Vec<ObservedProcess> =
            run_all(restarts.collect()).await.into_iter().collect::<Result<_, _>>()?;
        restarted.sort_by_key(|process| process.node);
        Ok(restarted)
    }
}
