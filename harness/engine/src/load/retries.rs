//! Goes on with the workload while a function that worked before still fails.
//!
//! The last calm period of the work is often shorter than the recovery limit. Only the generator knows arguments with
//! which any function can succeed, so one client for each node draws further operations from it.

use super::final_reads::join_all;
use crate::worker::{Session, SharedGenerator, WorkerContext};
use history::NodeId;
use plans::Plan;
use recording::recorder::RecordError;
use records::recovery::{LEAST_EXPLAINED, is_refusal};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use workloads::{Caller, Completion, MISMATCH};

/// Time between two operations.
const PAUSE: Duration = Duration::from_millis(10);
/// A client gives up after this many operations in a row that were no failure of a suspect function.
const MAX_FRUITLESS: u32 = 200;

/// Tries the suspect functions through `nodes`, until each has succeeded or has had its limit.
pub(super) async fn retry_functions(
    context: &WorkerContext,
    generator: &SharedGenerator,
    plan: &Plan,
    nodes: &[NodeId],
) -> Result<(), RecordError> {
    // It can take `LEAST_EXPLAINED` failures in a row to rule out chance, and each may last a whole deadline.
    let patience = plan.recovery_limit * 2 + plan.deadline * LEAST_EXPLAINED;
    let retry = |node: &NodeId| {
        // These callers get numbers above those of the ordinary workers.
        let worker = plan.clients.total() + usize::from(node.0);
        retry_through(context.clone(), Arc::clone(generator), *node, worker, patience)
    };
    let suspected = nodes.iter().filter(|node| !suspects(context, **node).is_empty());
    join_all(suspected.map(retry).collect()).await
}

fn suspects(context: &WorkerContext, node: NodeId) -> Vec<String> {
    let all = context.recorder.recovery().suspect_functions().into_iter();
    let own = all.filter(|function| function.node.is_none_or(|suspect| suspect == node));
    own.map(|function| function.name).collect()
}

/// Performs operations through `node` until no function is suspected of failing, and each one that was invoked has
/// had an answer. Gives up after `patience`, after a missed recovery limit, or after [`MAX_FRUITLESS`] operations in
/// a row in which no suspect function failed.
async fn retry_through(
    context: WorkerContext,
    generator: SharedGenerator,
    node: NodeId,
    worker: usize,
    patience: Duration,
) -> Result<(), RecordError> {
    let subscriptions = context.workload.properties().subscriptions;
    let mut session = Session::open(context.clone(), Some(node));
    let start = Instant::now();

    // The check `power` wants an answer to every function that a node is asked for after the work.
    let mut answered = BTreeMap::<&'static str, bool>::new();
    let mut fruitless = 0;
    while fruitless < MAX_FRUITLESS && !context.recorder.has_expired(start.elapsed(), patience) {
        let suspects = suspects(&context, node);
        let is_done = suspects.is_empty() && answered.values().all(|is_answered| *is_answered);
        if is_done || context.recorder.recovery().has_missed_limit() {
            break;
        }

        // A generator may give subscriptions only to readers.
        let reads_only = suspects.iter().any(|f| subscriptions.contains(&f.as_str()));
        let caller = Caller { worker, reads_only };
        let invocation = generator.lock().next(&caller);
        let completion = session.perform(&invocation).await?;
        generator.lock().complete(&caller, &invocation, &completion);

        let is_answered = match &completion {
            Completion::Ok(_) => true,
            Completion::Fail { error } => !is_refusal(error) || session.was_redirected(&completion),
            Completion::Info { .. } => session.was_redirected(&completion),
        };
        *answered.entry(invocation.f).or_default() |= is_answered;

        // A conflict is an answer, but a function that only ever conflicts does not work.
        let is_conflict = matches!(&completion, Completion::Fail { error } if !is_refusal(error) && error != MISMATCH);
        let has_suspect_failed =
            (!is_answered || is_conflict) && suspects.iter().any(|f| f == invocation.f);
        fruitless = if has_suspect_failed { 0 } else { fruitless + 1 };
        sleep(PAUSE).await;
    }
    Ok(())
}
