//! Watches a run for reasons to end it early, or to doubt its verdict.
//!
//! [`all`] lists the monitors that can end the work. `fail_fast` looks for a violation, `audits` for connections that
//! bypass the proxies, and `client_notes` for client programs that misbehave. `limits` records the limits of the
//! harness that the run touches, for which `memory` finds the kills of the kernel. `sampler` records how busy the
//! machine is. `standstill` sees when nothing more can be learned, and `cure` then restarts a stuck cluster.
//! `leadership` sees when the timers are too short for the machine. The roles of the nodes are the subject of
//! `observer`.

pub(super) mod audits;
pub(super) mod client_notes;
pub(super) mod cure;
pub(super) mod fail_fast;
pub(super) mod leadership;
pub(super) mod limits;
pub(super) mod memory;
pub(super) mod sampler;
pub(super) mod standstill;

use crate::EndReason;
use crate::context::RunContext;
use fail_fast::WatchResult;
use futures_util::future::{FutureExt, LocalBoxFuture};
use records::values::exit::Failure;
use std::sync::Arc;

/// Watches the work, and completes with the reason to end it.
pub(crate) type Monitor<'a> = LocalBoxFuture<'a, Result<EndReason, Failure>>;

/// Returns the monitors of the work. If several complete at once, the first in the list counts.
pub(crate) fn all<'a>(
    run: &'a RunContext<'_>,
    planned_end: impl Future<Output = ()> + 'a,
) -> Vec<Monitor<'a>> {
    let mut monitors = vec![
        run.audits.leak().map(Err).boxed_local(),
        run.notes.not_a_client().map(Err).boxed_local(),
        planned_end.map(|()| Ok(EndReason::Complete)).boxed_local(),
    ];
    if !run.options.fail_fast {
        return monitors;
    }

    let recorder = Arc::clone(&run.worker_context.recorder);
    monitors.extend([
        violation(fail_fast::watch_nodes(recorder, run.deployment.clone(), Arc::clone(&run.view))),
        violation(fail_fast::watch_revisions(run.revisions.clone())),
        violation(run.raft.violation()),
        violation(Arc::clone(&run.collector).violation()),
    ]);
    if run.load.has_history() {
        monitors.push(wrong_answer(run).map(Ok).boxed_local());
    }
    monitors
}

fn violation<'a>(found: impl Future<Output = ()> + 'a) -> Monitor<'a> {
    found.map(|()| Ok(EndReason::Violated)).boxed_local()
}

/// Completes once the history has a violation.
async fn wrong_answer(run: &RunContext<'_>) -> EndReason {
    let recorder = Arc::clone(&run.worker_context.recorder);
    match fail_fast::watch(recorder, run.workload, run.header.clone()).await {
        // This reason leads to a last read-back before the nodes stop.
        WatchResult::Violation if run.nemesis_hooks.read_back_client().is_some() => {
            EndReason::WrongAnswer
        }
        WatchResult::Violation => EndReason::Violated,
        WatchResult::Unavailable(why) => {
            run.warn(format!("the history will not end the run early: {why}"));
            std::future::pending().await
        }
    }
}
