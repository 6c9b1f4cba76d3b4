//! What follows the last heal: the recovery, the final reads, and the digests of the replicas.

use crate::context::{RunContext, showing};
use crate::monitors::cure;
use crate::observer::{self, Nodes};
use crate::phases::formation;
use crate::programs::{Drivers, Programs};
use crate::{EndReason, replicas};
use records::event::{Event, Phase};
use records::values::exit::Failure;
use std::sync::Arc;
use tracing::debug;

/// Waits for the recovery and makes the final reads. Ends early if a signal arrives or the cluster stays stuck.
pub(crate) async fn conclude(
    run: &mut RunContext<'_>,
    programs: &Programs,
    drivers: Drivers,
) -> Result<EndReason, Failure> {
    if let Some(failure) = run.notes.never_answered() {
        return Err(failure);
    }

    let interrupted = run.signals.reached(1);
    let stuck = cure::hopeless(run);
    let not_a_client = run.notes.not_a_client();
    tokio::select! {
        biased;
        () = interrupted => {
            run.emit(Event::Stopping);
            Ok(EndReason::Interrupted)
        }
        failure = not_a_client => Err(failure),
        () = stuck => Ok(EndReason::Stuck),
        ended = settle_and_read(run, programs, drivers) => ended.map(|()| EndReason::Complete),
    }
}

/// Makes the last read-back of a run that `--fail-fast` ends, unless a signal arrives.
pub(crate) async fn ask_before_stop(run: &RunContext<'_>) -> Result<EndReason, Failure> {
    let start = tokio::time::Instant::now();
    let show = || {
        let with = "the cluster what became of the changes".to_owned();
        run.emit(Event::Busy { word: "Asking", with, elapsed: start.elapsed() });
    };
    match run.unless_signal(showing(run.load.ask_before_stop(run), show)).await {
        Some(asked) => asked.map(|()| EndReason::WrongAnswer),
        None => Ok(EndReason::Interrupted),
    }
}

/// Waits for the recovery, makes the final reads and records the digests.
async fn settle_and_read(
    run: &mut RunContext<'_>,
    programs: &Programs,
    drivers: Drivers,
) -> Result<(), Failure> {
    run.deployment.await_services().await;
    cure::restart_if_stuck(run).await;
    run.enter(Phase::Settle);
    let mut rest = run.load.settle(run).await?;
    if cure::restart_if_stuck(run).await {
        rest = run.load.settle(run).await?;
    }
    programs.settle(run, drivers, rest).await;
    run.enter(Phase::FinalReads);
    run.load.final_reads(run).await?;
    programs.check(run).await;
    run.nemesis_hooks.groups.conclude(run.plan.recovery_limit).await;
    let lagging = record_final_digests(run, &Vec::from_iter(&run.observer.kinds), true).await;
    if run.load.has_history() {
        replicas::await_rejoin(&run.worker_context.recorder, run.plan.recovery_limit).await;
    }
    formation::record_outsiders(run).await;
    // A node may have caught up during these waits. To leave it uncompared would be a doubt.
    record_final_digests(run, &lagging, false).await;
    run.deployment.await_restarted_services().await;
    run.check_files()
}

/// Records the digests of the live nodes, for each of the `kinds` that has at least two to compare.
///
/// With `may_postpone`, it leaves out and returns the kinds in which a node lags that need not have caught up yet.
async fn record_final_digests<'a>(
    run: &RunContext<'_>,
    kinds: &[&'a observer::KindView],
    may_postpone: bool,
) -> Vec<&'a observer::KindView> {
    let mut postponed = Vec::new();
    for &kind in kinds {
        let mut live = run.deployment.live();
        live.retain(|node| kind.nodes.contains(node));
        if live.len() < 2 {
            continue;
        }
        let nodes: Arc<dyn Nodes> = Arc::new(run.deployment.clone());

        let is_late =
            |waited| run.worker_context.recorder.has_expired(waited, run.plan.recovery_limit);
        debug!("asking the nodes for digests");
        // A system file does not promise that followers catch up in the absence of writes.
        let is_late = if run.plan.has_client_program() { None } else { Some(is_late) };
        let observed = replicas::observe(&nodes, &live, is_late).await;
        if may_postpone && is_late.is_none() && replicas::only_lags(&observed) {
            postponed.push(kind);
        } else {
            observed.into_iter().for_each(|observation| run.journal.record(observation));
        }
    }
    postponed
}
