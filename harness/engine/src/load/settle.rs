//! The recovery phase: does every live node serve requests again?
//!
//! After the last heal, one process per live node invokes the operations that the workload defines for this phase,
//! usually a write and then a read. It repeats them until all are ok or the system's recovery limit has passed. These
//! operations are recorded and judged like all others. If the workload has keys, each node gets its own key. Otherwise
//! many operations with unknown outcomes could pile up on one key, which makes the search expensive. This module only
//! gives the system the chance to recover; the check `recovery` decides from the history whether it did.
//!
//! A node may instead redirect an operation, if the system allows that and another node has served the same step.

use crate::worker::{Session, WorkerContext};
use history::NodeId;
use recording::recorder::RecordError;
use records::recovery::error_of_declined;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::Instant;
use workloads::{Completion, Workload};

/// Time between two attempts on one node.
const PAUSE: Duration = Duration::from_millis(100);

/// The result of the recovery phase.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RecoveryResult {
    /// Time from the start of the phase to the first ok operation on any node.
    pub(crate) first_ok: Option<Duration>,
    /// Nodes that did not serve all operations in time.
    pub(crate) late: Vec<NodeId>,
    /// The highest number of an attempt.
    pub(crate) last_attempt: u64,
}

/// Invokes the workload's recovery operations on each of `nodes` until they succeed or `limit` has
/// passed. The attempts are numbered after `last_attempt`, because their values must be unique in the run.
pub(crate) async fn settle(
    context: &WorkerContext,
    workload: &'static dyn Workload,
    nodes: &[NodeId],
    limit: Duration,
    last_attempt: u64,
) -> Result<RecoveryResult, RecordError> {
    let start = Instant::now();
    let mut tasks = JoinSet::new();
    let served_steps = Arc::new(AtomicUsize::new(0));
    for node in nodes {
        let context = context.clone();
        let node = *node;
        let steps = Arc::clone(&served_steps);
        tasks.spawn(async move {
            (node, recover_node(context, workload, node, limit, last_attempt, &steps).await)
        });
    }

    let mut settled = RecoveryResult::default();
    while let Some(ended) = tasks.join_next().await {
        // A panic would be a harness bug. The node then counts as not asked.
        let Ok((node, served)) = ended else { continue };
        let served = served?;
        if !served.complete {
            settled.late.push(node);
        }
        settled.last_attempt = settled.last_attempt.max(served.attempt);
        // Keep the earliest success of any node.
        let first = served.first_ok.map(|at| at - start);
        settled.first_ok = settled.first_ok.into_iter().chain(first).min();
    }

    settled.late.sort_unstable();
    Ok(settled)
}

struct NodeRecovery {
    first_ok: Option<Instant>,
    complete: bool,
    attempt: u64,
}

/// Asks `node` until it serves. `served_steps` is how many of the steps have succeeded through any node.
async fn recover_node(
    context: WorkerContext,
    workload: &dyn Workload,
    node: NodeId,
    limit: Duration,
    last_attempt: u64,
    served_steps: &AtomicUsize,
) -> Result<NodeRecovery, RecordError> {
    let mut session = Session::open(context.clone(), Some(node));
    // The limit is the node's, so it does not count the start of the client.
    session.ready().await;

    let mut step_began = Instant::now();
    let mut served = NodeRecovery { first_ok: None, complete: false, attempt: last_attempt };
    let mut steps_done = 0;
    while !served.complete {
        served.attempt += 1;
        let steps = workload.recovery(node, served.attempt);
        let Some(step) = steps.get(steps_done) else { break };

        let is_new_client = session.is_renewed();
        let completion = match session.perform(step).await? {
            Completion::Ok(answer) if workload.is_declined(step, &answer) => {
                Completion::Fail { error: error_of_declined(&answer).to_owned() }
            }
            completion => completion,
        };

        let is_step_done = if matches!(completion, Completion::Ok(_)) {
            served.first_ok.get_or_insert_with(Instant::now);
            served_steps.fetch_max(steps_done + 1, Ordering::Relaxed);
            true
        } else {
            // A redirect counts if another node has served this step.
            session.was_redirected(&completion) && served_steps.load(Ordering::Relaxed) > steps_done
        };
        if !is_step_done {
            // If an old client has just been replaced, the new one gets an attempt even after the limit.
            let must_ask_again = session.is_renewed() && !is_new_client;
            if !must_ask_again && context.recorder.has_expired(step_began.elapsed(), limit) {
                break;
            }
            tokio::time::sleep(PAUSE).await;
            continue;
        }

        steps_done += 1;
        step_began = Instant::now();
        served.complete = steps_done == steps.len();
    }
    Ok(served)
}
