//! Helpers shared by the disk faults, for sending commands to disks and comparing their counters.

use super::{DiskCommand, DiskCounters, DiskReply, Disks};
use crate::error::EnvironmentError;
use crate::fault::{Context, Proof, for_each_node};
use crate::process::control::{ObservedProcess, ProcessState};
use history::NodeId;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// A node and the reply of its disk.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct NodeReply {
    /// The node that the disk belongs to.
    pub(crate) node: NodeId,
    /// The reply of the disk.
    pub(crate) answer: DiskReply,
}

/// Returns the disks of the environment.
pub(crate) fn disks<'a>(context: &Context<'a>) -> Result<&'a dyn Disks, EnvironmentError> {
    let missing = || EnvironmentError("the nodes have no simulated disk".to_owned());
    context.environment.disks().ok_or_else(missing)
}

/// Sends the same command to the disk of every chosen node.
pub(crate) async fn command_all(
    context: &Context<'_>,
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
pub(crate) async fn heal_all(context: &Context<'_>) -> Result<Vec<NodeReply>, EnvironmentError> {
    command_each(context, DiskCommand::Heal).await
}

/// Evicts the clean pages of every chosen node's disk, continuing past disks that do not reply.
pub(crate) async fn evict_all(context: &Context<'_>) -> Result<(), EnvironmentError> {
    command_each(context, DiskCommand::Evict).await.map(drop)
}

async fn command_each(
    context: &Context<'_>,
    command: DiskCommand,
) -> Result<Vec<NodeReply>, EnvironmentError> {
    let mut replies = Vec::new();
    let mut failed = None;
    for &node in context.nodes {
        match disks(context)?.tell(node, command).await {
            Ok(answer) => replies.push(NodeReply { node, answer }),
            Err(error) => failed = failed.or(Some(error)),
        }
    }
    failed.map_or(Ok(replies), Err)
}

/// Kills the chosen nodes that are still running. A node that exited on its own is skipped; the restart reports that
/// exit.
pub(crate) async fn kill_all(context: &Context<'_>) -> Vec<ObservedProcess> {
    let mut killed = Vec::new();
    for &node in context.nodes {
        killed.extend(context.environment.kill(node).await.ok());
    }
    killed
}

/// Restarts every chosen node that is down, continuing past errors.
pub(crate) async fn restart_all(
    context: &Context<'_>,
) -> Result<Vec<ObservedProcess>, EnvironmentError> {
    for_each_node(context.nodes, |node| context.environment.restart(node)).await
}

/// Returns the first node that was not seen running after the restart.
pub(crate) fn first_not_running(nodes: &[NodeId], restarted: &[ObservedProcess]) -> Option<NodeId> {
    let back = |node: &&NodeId| {
        restarted.iter().any(|one| one.node == **node && one.state == ProcessState::Running)
    };
    nodes.iter().find(|node| !back(node)).copied()
}

/// Restarts the nodes after their disks were healed, and adds the kills and restarts to the proof. The fault only
/// counts as effective if every node runs again.
pub(crate) async fn restart_after(
    context: &Context<'_>,
    killed: &[ObservedProcess],
    mut proof: Proof,
) -> Result<Proof, EnvironmentError> {
    let restarted = restart_all(context).await?;
    if let Some(node) = first_not_running(context.nodes, &restarted) {
        proof.effective = false;
        proof.reason = format!("{node} was not seen running again");
    }
    proof.evidence["killed"] = json!(killed);
    proof.evidence["restarted"] = json!(restarted);
    Ok(proof)
}

/// Returns how much a counter of these disks grew between two replies, summed over the nodes.
fn counter_growth(before: &Value, after: &[NodeReply], counter: fn(&DiskCounters) -> u64) -> u64 {
    let before = Vec::<NodeReply>::deserialize(before).unwrap_or_default();
    let first = |node: NodeId| {
        before
            .iter()
            .find(|reply| reply.node == node)
            .map_or(0, |reply| counter(&reply.answer.figures))
    };
    after.iter().map(|reply| counter(&reply.answer.figures).saturating_sub(first(reply.node))).sum()
}

/// Builds a proof that is effective if the given disk counter increased.
pub(crate) fn prove_by_counter(
    before: &Value,
    after: &[NodeReply],
    counter: fn(&DiskCounters) -> u64,
    (did, did_not): (&str, &str),
) -> Proof {
    let count = counter_growth(before, after, counter);
    let reason = if count > 0 { format!("{count} {did}") } else { did_not.to_owned() };
    let evidence = json!({ "before": before, "after": after, "count": count });
    Proof { effective: count > 0, reason, evidence }
}
