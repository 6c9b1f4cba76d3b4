//! Restarts a cluster that is proven to be stuck, as an operator would, so that the stall hides no other failure.
//!
//! The stall stays a finding. The restart stays within the claims: it takes all nodes if the system survives that, and
//! otherwise only the stuck ones. If it does not help, there is no second one before the next fault.

use crate::context::RunContext;
use crate::nemesis::SLOW_POLL;
use deploy::Deployment;
use history::NodeId;
use recording::recorder::Recorder;
use records::Observed;
use records::recovery::RecoveryState;
use std::sync::Arc;
use std::time::Duration;

/// Restarts nodes if the cluster is stuck and that may help. Returns whether it did.
pub(crate) async fn restart_if_stuck(run: &RunContext<'_>) -> bool {
    if run.options.fail_fast {
        return false;
    }
    let Some(nodes) = nodes_to_restart(&run.worker_context.recorder, &run.deployment) else {
        return false;
    };

    // The verdict must see the attempt that has proven the stall before the restart, so their times must differ.
    tokio::time::sleep(Duration::from_millis(1)).await;
    run.warn_of(Observed::CureBegan { nodes: nodes.clone() });
    for action in [Deployment::kill, Deployment::restart] {
        let spawn = |&node| run.deployment.spawn_blocking(move |it| action(it, node));
        // All nodes start at once, because a node may need its peers to become ready.
        for task in Vec::from_iter(nodes.iter().map(spawn)) {
            // A start that fails is recorded, and the checks judge it.
            let _ = task.await;
        }
    }
    run.journal.record(Observed::CureEnded);
    true
}

/// Completes once the check `recovery` is invalid, and the system is stuck with no restart left to try.
pub(crate) fn hopeless(run: &RunContext<'_>) -> impl Future<Output = ()> + use<> {
    let recorder = Arc::clone(&run.worker_context.recorder);
    let deployment = run.deployment.clone();
    let fail_fast = run.options.fail_fast;
    async move {
        while recorder.recovery().state() != RecoveryState::Overdue
            || (!fail_fast && nodes_to_restart(&recorder, &deployment).is_some())
        {
            tokio::time::sleep(SLOW_POLL).await;
        }
    }
}

fn nodes_to_restart(recorder: &Recorder, deployment: &Deployment) -> Option<Vec<NodeId>> {
    let stuck = recorder.recovery().curable_nodes()?;
    if !deployment.can_restart() {
        return None;
    }

    let all = deployment.nodes();
    let kinds = deployment.tested_system().kinds(u16::try_from(all.len()).ok()?);
    let is_survived = |nodes: &Vec<NodeId>| {
        kinds.iter().all(|kind| {
            nodes.iter().filter(|node| kind.nodes.contains(node)).count() <= kind.budget.crash
        })
    };
    [all, stuck].into_iter().find(|nodes| !nodes.is_empty() && is_survived(nodes))
}
