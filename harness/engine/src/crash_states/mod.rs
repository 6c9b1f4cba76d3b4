//! Tries crash states beside the work: what a power loss at a moment would have left on the disk of a node.
//!
//! The disks keep snapshots (`faults::disk::StateCommand`), and each snapshot gives a few states. `search` takes them in
//! turn and decides what a failure proves. `trial` starts a server on one state, and `past` knows what the clients had
//! seen by then. The results go to `states.jsonl`, from which the verdict is made. `kept` starts a later version on a state
//! that has failed.

mod kept;
mod past;
mod search;
mod trial;

use crate::EndReason;
use crate::context::RunContext;
use crate::nemesis::moments::RunMoments;
use deploy::{READY_LIMIT, Sandbox};
use history::NodeId;
pub(super) use kept::try_kept;
pub use kept::{KeptState, KeptStateTrials};
use plans::Plan;
use records::crash_states::{self, StateFolder, StateRecord};
use records::logs::exit_kind::{ExitKind, restart_advice};
use records::values::exit::Failure;
use records::values::exit_status::ExitStatus;
use search::{Search, SearchLinks, SearchStage};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use trial::{ServerEnd, TrialSettings};

/// A shorter run needs the machine for its own faults.
const LEAST_TIME: Duration = Duration::from_secs(30);
/// How long the work may go on for a failure to be confirmed.
const CONFIRMATION_LIMIT: Duration = Duration::from_secs(10);
/// The most failed states that a run keeps.
const FAILURE_LIMIT: usize = 4;

/// Ends the search when it is dropped.
struct Cancellation(Arc<AtomicBool>);

impl Drop for Cancellation {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Tries crash states until the `work` ends. With `--fail-fast`, a failed state ends the work.
pub(super) async fn try_during(
    run: &RunContext<'_>,
    moments: Option<&RunMoments>,
    work: impl Future<Output = Result<EndReason, Failure>>,
) -> Result<EndReason, Failure> {
    let nodes = nodes_that_lose_power(run.plan);
    let Some(moments) = moments else { return work.await };
    if !is_wanted(run.plan) || nodes.is_empty() {
        return work.await;
    }

    let cancellation = Cancellation(Arc::default());
    let records = Arc::new(crash_states::start(run.folder)?);
    let settings = trial_settings(run, &cancellation);
    let (stage, mut stage_receiver) = watch::channel(SearchStage::Trying);
    let generator = run.load.generator();
    let moments = Arc::clone(&moments.log);
    let first_end = Arc::default();
    let links = SearchLinks {
        generator,
        moments,
        records: Arc::clone(&records),
        stage,
        is_undecided: run.nemesis_hooks.is_undecided.subscribe(),
        first_end: Arc::clone(&first_end),
    };
    let folder = run.folder.clone();
    let is_embedded = run.host.is_test();
    let failure_limit = if run.options.fail_fast { 1 } else { FAILURE_LIMIT };

    // The search runs on its own thread, and takes a new sandbox after each confirmed failure.
    let search = run.deployment.spawn_blocking(move |live| {
        let root = std::path::absolute(folder.root())?;
        let new_sandbox = |earlier_failures| {
            Sandbox::new(live.clone(), StateFolder::new(&root, earlier_failures), is_embedded)
        };
        let search = Search::new(&settings, new_sandbox(0)?, links, &folder)?;
        let spare_sandboxes = (1..failure_limit).map(new_sandbox);
        live.tested_system().own_classes().sync_scope(|| search.run(&nodes, spare_sandboxes))
    });

    let failed =
        async { stage_receiver.wait_for(|stage| *stage == SearchStage::Failed).await.is_ok() };
    let ending = tokio::select! {
        ending = work => ending,
        true = failed, if run.options.fail_fast => Ok(EndReason::Violated),
    };

    // A failure that is being confirmed gets some more time, unless a signal arrives.
    if ending == Ok(EndReason::Complete) {
        let decided = stage_receiver.wait_for(|stage| *stage != SearchStage::Confirming);
        tokio::select! {
            _ = tokio::time::timeout(CONFIRMATION_LIMIT, decided) => {}
            () = run.signals.reached(1) => {}
        }
    }

    // This ends the search.
    drop(cancellation);
    if let Err(error) = search.await.unwrap_or_else(|panic| Err(panic.into())) {
        records.append(&StateRecord::GivenUp { why: error.to_string() });
    }

    suggest_restart(run, first_end.get());
    match records.failure() {
        Some(why) => Err(Failure::environment(format!("the run folder cannot be written: {why}"))),
        None => ending,
    }
}

/// Names `restart_on` if it may cure the `end` of a server on a failed state.
fn suggest_restart(run: &RunContext<'_>, end: Option<&ServerEnd>) {
    if let Some(ServerEnd { kind: ExitKind::Plain, status, asks_restart: false }) = end
        && let Some(ExitStatus::Code(code)) = status
        && run.deployment.tested_system().lifecycle().is_some()
    {
        run.warn(format!("a server exited on a crash state; {}", restart_advice(*code)));
    }
}

/// Returns how long a restart may take in the live run.
fn full_limit(plan: &Plan) -> Duration {
    plan.recovery_limit.max(READY_LIMIT)
}

fn is_wanted(plan: &Plan) -> bool {
    plan.strikes_moments() && plan.time >= LEAST_TIME
}

/// Returns the node on which the run tests crashes during the first start, if any.
pub(super) fn first_start_node(plan: &Plan) -> Option<NodeId> {
    if !is_wanted(plan) || !plan.tests_first_start {
        return None;
    }
    nodes_that_lose_power(plan).first().copied()
}

fn trial_settings(run: &RunContext<'_>, cancellation: &Cancellation) -> TrialSettings {
    TrialSettings {
        plan: run.plan.clone(),
        first_start_node: first_start_node(run.plan),
        workload: run.workload,
        header: run.header.clone(),
        recorder: Arc::clone(&run.worker_context.recorder),
        new_client: run.host.client(),
        cancelled: Arc::clone(&cancellation.0),
    }
}

/// Returns the nodes whose power the run may cut, so that the system claims to survive that.
fn nodes_that_lose_power(plan: &Plan) -> Vec<NodeId> {
    let mut kinds = plan.classes_by_kind();
    if kinds.is_empty() {
        kinds.push((plan.system().kinds(plan.nodes).remove(0), plan.faults.clone()));
    }
    let hit = kinds
        .into_iter()
        .filter(|(_, classes)| classes.iter().any(|class| class == faults::class_name::POWER_LOSS));
    hit.flat_map(|(kind, _)| kind.nodes).collect()
}
