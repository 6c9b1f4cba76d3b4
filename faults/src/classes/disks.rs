//! Helpers shared by the disk faults, for sending commands to disks and comparing their counters.

use crate::disk::{DiskCommand, DiskCounters, DiskReply, Disks};
use crate::environment::{ObservedProcess, ProcessState};
use crate::error::EnvironmentError;
use crate::fault::{Budget, FaultContext, FaultEvidence, Load};
use crate::join::run_all;
use crate::target::Target;
use history::NodeId;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// A node and the reply of its disk.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct NodeReply {
    /// The node that the disk belongs to.
    pub node: NodeId,
    /// The reply of the disk.
    pub answer: DiskReply,
}

impl NodeReply {
    /// Returns how many syncs the node has begun since the work began. A delayed sync may count twice.
    #[must_use]
    pub fn syncs(&self) -> u64 {
        self.answer.figures.syncs + self.answer.figures.slow_syncs
    }
}

/// Returns the disks of the environment.
pub(crate) fn disks<'a>(context: &FaultContext<'a>) -> Result<&'a dyn Disks, EnvironmentError> {
    let missing = || EnvironmentError("the nodes have no simulated disk".to_owned());
    context.environment.disks.ok_or_else(missing)
}

/// Sends the same command to the disk of every chosen node.
pub(crate) async fn command_all(
    context: &FaultContext<'_>,
    command: DiskCommand,
) -> Result<Vec<NodeReply>, EnvironmentError> {
    if context.nodes.is_empty() {
        return Err(EnvironmentError("every node was taken by another fault".to_owned()));
    }
    let mut replies = Vec::new();
    for &node in context.nodes {
        replies.push(NodeReply { node, answer: disks(context)?.tell(node, command).await? });
    }
    Ok(replies)
}

/// Heals the disk of every chosen node, continuing past disks that do not reply.
pub(crate) async fn heal_all(
    context: &FaultContext<'_>,
) -> Result<Vec<NodeReply>, EnvironmentError> {
    command_each(context, DiskCommand::Heal).await
}

/// Evicts the clean pages of every chosen node's disk, continuing past disks that do not reply.
pub(crate) async fn evict_all(context: &FaultContext<'_>) -> Result<(), EnvironmentError> {
    command_each(context, DiskCommand::Evict).await.map(drop)
}

/// Like [`command_all`], but continues past disks that do not reply.
async fn command_each(
    context: &FaultContext<'_>,
    command: DiskCommand,
) -> Result<Vec<NodeReply>, EnvironmentError> {
    let replies = context.for_each_node(|node| {
        Box::pin(async move {
            Ok(NodeReply { node, answer: disks(context)?.tell(node, command).await? })
        })
    });
    replies.await
}

/// Kills the chosen nodes at the same moment, so that none of them outlives the others long enough to react.
pub(crate) async fn kill_together(
    context: &FaultContext<'_>,
) -> Result<Vec<ObservedProcess>, EnvironmentError> {
    let kills = context.nodes.iter().map(|&node| context.environment.processes.kill(node));
    let killed: Result<Vec<_>, _> = run_all(kills.collect()).await.into_iter().collect();
    let mut killed = killed?;
    killed.sort_by_key(|process| process.node);
    Ok(killed)
}

/// Kills the chosen nodes that are still running. A node that exited on its own is skipped; the restart reports that
/// exit.
pub(crate) async fn kill_all(context: &FaultContext<'_>) -> Vec<ObservedProcess> {
    let mut killed = Vec::new();
    for &node in context.nodes {
        killed.extend(context.environment.processes.kill(node).await.ok());
    }
    killed
}

/// Returns the first node that was not seen running after the restart.
pub(crate) fn first_not_running(nodes: &[NodeId], restarted: &[ObservedProcess]) -> Option<NodeId> {
    let back = |node: &&NodeId| {
        restarted
            .iter()
            .any(|process| process.node == **node && process.state == ProcessState::Running)
    };
    nodes.iter().find(|node| !back(node)).copied()
}

/// Restarts the nodes after their disks were healed, and adds the kills and restarts to the evidence. The fault only
/// counts as effective if every node runs again.
pub(crate) async fn restart_after(
    context: &FaultContext<'_>,
    killed: &[ObservedProcess],
    mut found: FaultEvidence,
) -> Result<FaultEvidence, EnvironmentError> {
    let restarted = context.restart_all().await?;
    if let Some(node) = first_not_running(context.nodes, &restarted) {
        found.effective = false;
        found.reason = format!("{node} was not seen running again");
    }
    found.evidence["killed"] = json!(killed);
    found.evidence["restarted"] = json!(restarted);
    Ok(found)
}

/// Returns how much a counter of these disks grew between two replies, summed over the nodes.
fn counter_growth(before: &Value, after: &[NodeReply], counter: fn(&DiskCounters) -> u64) -> u64 {
    let before = Vec::<NodeReply>::deserialize(before).unwrap_or_default();
    let count_before = |node: NodeId| {
        before
            .iter()
            .find(|reply| reply.node == node)
            .map_or(0, |reply| counter(&reply.answer.figures))
    };
    after
        .iter()
        .map(|reply| counter(&reply.answer.figures).saturating_sub(count_before(reply.node)))
        .sum()
}

/// Returns evidence that is effective if the given disk counter increased.
/// The reason is then the increase followed by `did`, such as `3 syncs failed`, and otherwise
/// `did_not`.
pub(crate) fn prove_by_counter(
    before: &Value,
    after: &[NodeReply],
    counter: fn(&DiskCounters) -> u64,
    (did, did_not): (&str, &str),
) -> FaultEvidence {
    let count = counter_growth(before, after, counter);
    let reason = if count > 0 { format!("{count} {did}") } else { did_not.to_owned() };
    let evidence = json!({ "before": before, "after": after, "count": count });
    FaultEvidence { effective: count > 0, reason, evidence }
}

/// Returns the load of taking all target nodes down at once: an outage if they exceed the budget.
pub(crate) fn crash_load(target: Target, nodes: usize, budget: &Budget) -> Load {
    let hit = target.size(nodes);
    if hit > budget.most_away() { Load::Outage } else { Load::Nodes(hit) }
}

/// Checks that the target does not exceed the crash budget.
pub(crate) fn check_crash_budget(
    target: Target,
    nodes: usize,
    budget: &Budget,
) -> Result<(), String> {
    let hit = target.size(nodes);
    let most = budget.crash;
    if hit <= most {
        return Ok(());
    }
    Err(format!("{hit} of {nodes} nodes would crash at once, at most {most} may"))
}
