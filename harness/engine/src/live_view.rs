//! Collects what the live view shows: the processes from the deployment, the roles from the observer, and the held
//! links from the nemesis. It asks no node, and runs only if a terminal shows the view.

use super::context::RunContext;
use super::observer::Observer;
use deploy::Deployment;
use history::NodeId;
use records::Role;
use records::event::Event;
use records::live::{Completions, LiveCluster, LiveNode, NodeCondition};
use std::collections::BTreeSet;

/// Reports the `progress` of the work, with the state of the cluster.
pub(super) fn show(run: &RunContext<'_>, progress: Event) {
    let cluster = || LiveCluster {
        nodes: nodes(&run.deployment, &run.observer, &run.nemesis_hooks.held_links()),
        faults: run.nemesis_hooks.active(),
        completions: run.load.has_history().then(|| completions(run)),
    };
    run.sink.emit_with_cluster(run.elapsed(), progress, &cluster);
}

fn completions(run: &RunContext<'_>) -> Completions {
    let mut sum = Completions::default();
    for count in run.worker_context.recorder.counts().values() {
        sum.ok += count.ok;
        sum.fail += count.fail;
        sum.info += count.info;
    }
    sum
}

/// Returns the state of every node.
pub fn nodes(
    deployment: &Deployment,
    observer: &Observer,
    held_links: &BTreeSet<(NodeId, NodeId)>,
) -> Vec<LiveNode> {
    let ids = deployment.nodes();
    let live = deployment.live();
    let state = |&id: &NodeId| {
        // The process comes first, because the observer keeps a role until its next request times out.
        let condition = if live.contains(&id) {
            observed(observer, id)
        } else if deployment.is_ready(id) {
            NodeCondition::Paused
        } else {
            NodeCondition::Down
        };
        LiveNode { id, condition, is_cut_off: is_cut_off(id, &ids, held_links) }
    };
    ids.iter().map(state).collect()
}

/// Returns what the observer knows of a node that runs.
fn observed(observer: &Observer, node: NodeId) -> NodeCondition {
    let mut polled = observer.clusters().chain(&observer.kinds).filter(|kind| kind.is_polled);
    let Some(kind) = polled.find(|kind| kind.nodes.contains(&node)) else {
        return NodeCondition::Up;
    };
    match kind.view.status(node) {
        None => NodeCondition::Silent,
        Some(status) if status.role == Role::Running || !kind.view.tells_leaders() => {
            NodeCondition::Up
        }
        Some(status) => NodeCondition::Reports(status.role, status.term),
    }
}

/// Returns whether `node` and the nodes that it reaches in both directions are no majority.
fn is_cut_off(node: NodeId, nodes: &[NodeId], held_links: &BTreeSet<(NodeId, NodeId)>) -> bool {
    let is_held = |from, to| held_links.contains(&(from, to));
    let reached = nodes.iter().filter(|&&other| !is_held(node, other) && !is_held(other, node));
    2 * reached.count() <= nodes.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_cut_off_if_it_reaches_no_majority() {
        // The columns: the number of nodes, the held links as (from, to), and the nodes that are cut off.
        for (count, held, expected, why) in [
            (1, &[][..], &[][..], "a single node is a majority"),
            (3, &[(1, 2), (1, 3)], &[1], "one direction is enough; the others have each other"),
            (3, &[(1, 3), (3, 1)], &[], "both ends of a bridge reach n2"),
            (4, &[(1, 3), (1, 4), (2, 3), (2, 4)], &[1, 2, 3, 4], "half is no majority"),
        ] {
            let nodes = Vec::from_iter((1..=count).map(NodeId));
            let held = held.iter().map(|&(from, to)| (NodeId(from), NodeId(to))).collect();
            let cut_off = (1..=count).filter(|node| is_cut_off(NodeId(*node), &nodes, &held));
            assert_eq!(Vec::from_iter(cut_off), expected, "{why}");
        }
    }
}
