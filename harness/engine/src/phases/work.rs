//! The work phase: clients work while the nemesis plays its schedule.

use super::{extension, overload};
use crate::context::{PROGRESS_INTERVAL, RunContext};
use crate::monitors::leadership::LeadershipWatch;
use crate::monitors::standstill::DeadClusterWatch;
use crate::monitors::{self, cure};
use crate::nemesis::Activity;
use crate::nemesis::moments::RunMoments;
use crate::programs::Drivers;
use crate::worker::{
    ReadyWorker, WorkerContext, handover, has_stateless_clients, leader_probe, prepare, renewals,
};
use crate::{EndReason, crash_states, live_view, replicas};
use deploy::NodeControl;
use faults::{Environment, Leaders, Nemesis, PlayedSchedule, Run};
use futures_util::future::select_all;
use recording::recorder::RecordError;
use records::event::{Event, Phase};
use records::recovery::WaitRecord;
use records::values::exit::Failure;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::Instant;

/// How often to check for a stuck cluster, and for files that cannot be written.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How long healing may take if the run ends early.
const EARLY_HEAL_LIMIT: Duration = Duration::from_secs(3);
/// The same if the cluster is to be asked afterwards, for which its nodes must be back.
const READ_BACK_HEAL_LIMIT: Duration = Duration::from_secs(15);
/// How long healing may take at the planned end of the run, apart from slow restarts. The nemesis needs
/// less, because each of its steps has a limit.
const HEAL_LIMIT: Duration = Nemesis::LONGEST_STOP.saturating_add(Duration::from_secs(5));

const LOST_LEADER: &str = "the work ended early, because the machine is too busy for the cluster to \
    keep a leader without faults";
/// The verdict of a run with slower timers has this warning.
const SLOWER_TIMERS: &str = "this run has the default timers, because the cluster kept no leader with those of fast \
    rounds while the machine was busy; `--election` sets a fixed timeout";

/// Lets the clients work under faults, while the replicas are compared in the background. Returns why the work ended.
pub(crate) async fn work(run: &RunContext<'_>, drivers: &Drivers) -> Result<EndReason, Failure> {
    let nodes = Arc::new(run.deployment.clone());
    let view = Arc::clone(&run.view);
    let journal = Arc::clone(&run.journal);
    let comparisons = replicas::compare(&run.nodes, nodes, view, journal, run.plan.rate_per_second);
    let moments = RunMoments::load(run)?;

    let (ending, played) = work_and_heal(run, drivers, moments.as_ref()).await?;
    if let Some(moments) = moments {
        moments.save(run)?;
    }

    tracing::debug!(reason = ?ending, "the work has ended");
    drop(comparisons);
    if ending != EndReason::Stuck {
        report_heal(run, played);
    }
    Ok(ending)
}

/// Runs the clients and the nemesis for the planned time, or until something ends the run early. Then heals all
/// faults. The time counts from when the system is seen to bear the rate. Returns why the work ended, and what the nemesis did if it
/// ended in time.
async fn work_and_heal(
    run: &RunContext<'_>,
    drivers: &Drivers,
    moments: Option<&RunMoments>,
) -> Result<(EndReason, Option<PlayedSchedule>), Failure> {
    let workers = run.load.workers(run)?;
    let pace = workers.first().map(|worker| Arc::clone(&worker.pace));
    let interrupted = run.signals.reached(1);
    let ready = tokio::select! {
        ready = prepare(workers) => ready,
        // The work then ends at once.
        () = interrupted => Vec::new(),
    };

    begin(run);

    let (stop, stopped) = watch::channel(false);
    let mut workers = spawn_workers(run, ready, &stopped);
    let is_overloaded = overload::ends_attempt(run, pace.as_deref()).await;
    if is_overloaded {
        stop.send_replace(true);
    }

    let start = Instant::now();
    let mut nemesis = spawn_nemesis(run, moments, &stopped);
    let ending = match is_overloaded {
        true => Ok(EndReason::Complete),
        false => crash_states::try_during(run, moments, await_end(run, start, &mut workers)).await,
    };

    stop.send_replace(true);
    drivers.end_work();
    run.notes.end_repeats();
    if let Some(from) = run.nemesis_hooks.waiting_since() {
        run.journal.note_wait(WaitRecord::Round { from });
    }

    run.enter(Phase::Heal);
    if ending.is_err() {
        nemesis.abort();
    }
    let mut ending = ending?;
    if ending == EndReason::Interrupted {
        run.emit(Event::Stopping);
    }

    // A run that stopped on a failed key is treated as a wrong answer, which has its own limit for healing.
    let has_failed_key =
        run.nemesis_hooks.read_back_client().is_some_and(|asker| asker.has_failed_key());
    if ending == EndReason::Violated && has_failed_key {
        ending = EndReason::WrongAnswer;
    }

    let limit = heal_limit(run, ending);
    let interrupted = run.signals.reached(1);
    let stuck = cure::hopeless(run);
    let played = tokio::select! {
        played = tokio::time::timeout(limit, &mut nemesis) => played,
        // A handover cannot be cancelled, so the nemesis waits for its end.
        () = stuck, if ending == EndReason::Complete => {
            nemesis.abort();
            let _ = nemesis.await;
            return Ok((EndReason::Stuck, None));
        }
        () = interrupted, if limit > EARLY_HEAL_LIMIT => {
            ending = EndReason::Interrupted;
            run.emit(Event::Stopping);
            tokio::time::timeout(EARLY_HEAL_LIMIT, &mut nemesis).await
        }
    };
    if played.is_err() {
        nemesis.abort();
    }

    if ending == EndReason::Complete {
        let interrupted = run.signals.reached(1);
        tokio::select! {
            drained = drain(run, workers) => drained?,
            () = interrupted => {
                ending = EndReason::Interrupted;
                run.emit(Event::Stopping);
            }
        }
    } else {
        // Outstanding operations stay open in the history, so their outcomes are unknown.
        workers.abort_all();
    }

    // The receipts reveal a nemesis that finished late, but only this error reveals a panic.
    let played = played
        .ok()
        .transpose()
        .map_err(|error| Failure::environment(format!("the nemesis failed: {error}")))?;
    Ok((ending, played))
}

/// Warns of the faults that were not healed. `played` is `None` if healing did not end in time.
fn report_heal(run: &RunContext<'_>, played: Option<PlayedSchedule>) {
    let Some(played) = played else {
        run.nemesis_hooks.note_unhealed();
        run.warn("healing did not end in time; what was left was released".to_owned());
        return;
    };

    // The first fault that cannot be healed is mostly the cause of the others.
    let Some(((id, why), others)) = played.unhealed.split_first() else { return };
    run.nemesis_hooks.note_unhealed();

    let mut text = format!("fault {id}: {why}");
    let nodes = played
        .receipts
        .iter()
        .filter(|receipt| receipt.id == *id)
        .flat_map(|receipt| &receipt.nodes);
    let live = run.deployment.live();
    let last_line = |node: &history::NodeId| Some((*node, run.deployment.log_tail(*node).pop()?));

    // Quote the log of a target that is down. After a crash, the verdict quotes the error instead.
    let has_crashed =
        run.deployment.exits().iter().any(|exit| exit.cause == records::ExitCause::Unexplained);
    if !has_crashed
        && let Some((node, line)) = nodes.filter(|node| !live.contains(node)).find_map(last_line)
    {
        text += &format!("; the last line of {node} is `{line}`");
    }

    if !others.is_empty() {
        text += &format!("; {} more could not be healed either", others.len());
    }
    run.warn(text);
}

/// Enters the phase, and warns if the plan is gentler than usual.
fn begin(run: &RunContext<'_>) {
    run.enter(Phase::Work);
    if !run.options.fail_fast {
        run.deployment.restart_after_crashes();
    }
    if run.deployment.tested_system().profile().clients.detects_repeats {
        run.notes.begin_repeats(never_repeated(run));
    }

    if run.plan.has_slower_timers {
        run.warn(SLOWER_TIMERS.to_owned());
    }
    if run.plan.load.has_lower_rate {
        let rate = run.plan.rate_per_second;
        run.warn(format!(
            "this run has only {rate} operations a second, because writes failed at a higher rate; `--rate` sets a fixed rate"
        ));
    }
    run.emit(Event::Working { faults: run.plan.faults.clone() });
}

/// Returns the functions that clients must not repeat. If a client program holds a lock, a subscription or messages, any
/// repeat could change them without a record.
fn never_repeated(run: &RunContext<'_>) -> &'static [&'static str] {
    let is_program = run.deployment.tested_system().profile().clients.is_program;
    let is_defined_by_user =
        [workloads::api::NAME, workloads::ExternalModel::NAME].contains(&run.workload.name());
    // A transfer that is applied twice keeps the total, so its repeat would count as a test and show nothing.
    let shows_repeats = has_stateless_clients(run.workload) && run.workload.check() != "balances";
    if is_program && !is_defined_by_user && !shows_repeats {
        return run.workload.functions();
    }
    run.workload.properties().reads
}

fn heal_limit(run: &RunContext<'_>, ending: EndReason) -> Duration {
    let restarts = || Nemesis::longest_restarts(run.deployment.restart_limit(), run.nodes.len());
    match ending {
        EndReason::Complete => HEAL_LIMIT + restarts(),
        EndReason::WrongAnswer => READ_BACK_HEAL_LIMIT,
        _ => EARLY_HEAL_LIMIT,
    }
}

/// Starts the workers. A run with brief rounds may also get clients that aim at leader changes and lease expiries.
fn spawn_workers(
    run: &RunContext<'_>,
    ready: Vec<ReadyWorker>,
    stopped: &watch::Receiver<bool>,
) -> JoinSet<Result<(), RecordError>> {
    let plan = run.plan;
    let mut workers: JoinSet<_> =
        ready.into_iter().map(|worker| worker.run(stopped.clone())).collect();

    if let Some(inspector) = run.nemesis_hooks.inspector() {
        for node in run.deployment.serving(run.nodes.clone()) {
            workers.spawn(Arc::clone(&inspector).read_at(node, stopped.clone()));
        }
    }

    if let Some(read_back_client) = run.nemesis_hooks.read_back_client() {
        let hooks = run.nemesis_hooks.clone();
        workers.spawn(read_back_client.run(move || hooks.leader(), stopped.clone()));
    }

    // These workers ask each node for a write during a silence, to show whether another node has taken over.
    if let Some(limit) = plan.failover_limit()
        && run.workload.is_key_value()
        && plan.functions(run.workload).contains(&"write")
    {
        for node in run.deployment.serving(run.nodes.clone()) {
            let hooks = run.nemesis_hooks.clone();
            let only_fault = move || hooks.only_fault();
            // An attempt must begin soon after the limit has passed, even if the one before it hangs.
            let context =
                WorkerContext { deadline: plan.deadline / 2, ..run.worker_context.clone() };
            workers.spawn(leader_probe::ask_in_silence(
                context,
                node,
                limit,
                plan.has_bounded_keys(),
                only_fault,
                stopped.clone(),
            ));
        }
    }

    if plan.has_brief_rounds() && run.workload.is_key_value() && plan.tuning().follows_handovers {
        let context = WorkerContext { deadline: plan.attempt, ..run.worker_context.clone() };
        let repeats_values = plan.workload == "register" && plan.consistency.is_none();
        workers.spawn(handover::follow(context, repeats_values, run.view.watch(), stopped.clone()));
    }

    if plan.has_brief_rounds() && plan.varies_load() && run.workload.functions().contains(&"renew")
    {
        for _ in 0..renewals::CLIENTS {
            workers.spawn(renewals::race_expiries(run.worker_context.clone(), stopped.clone()));
        }
    }
    workers
}

/// Starts the task that waits for the first writes, and then plays rounds or the schedule until `stopped` is true.
fn spawn_nemesis(
    run: &RunContext<'_>,
    moments: Option<&RunMoments>,
    stopped: &watch::Receiver<bool>,
) -> JoinHandle<PlayedSchedule> {
    let schedule = run.plan.schedule.clone();
    let playback = run.plan.playback();
    let plan = run.plan;
    let settings = plan.system().own_classes().sync_scope(|| plan.schedule_settings());

    let hooks = run.nemesis_hooks.clone();
    let control =
        NodeControl::new(run.deployment.clone(), Arc::new(hooks.clone()), Arc::clone(&run.journal));
    let quiet = run.collector.quiet.flag();
    let moments = moments.map(|moments| Arc::clone(&moments.log));
    let has_rounds = extension::has_rounds(run.plan);
    let mut stopped = stopped.clone();
    let wait = extension::schedule_wait(run.plan);

    tokio::spawn(run.plan.system().own_classes().scope(async move {
        tokio::select! {
            biased;
            () = hooks.await_first_writes(wait) => {}
            _ = stopped.wait_for(|stopped| *stopped) => {}
        }
        let stop = async move {
            // An error means that the sender was dropped, which happens only when the run has ended.
            let _ = stopped.wait_for(|stopped| *stopped).await;
        };

        let environment = Environment {
            quiet: Some(&quiet),
            moments: moments.as_deref(),
            shards: hooks.groups.shards(),
            ..control.environment(&hooks)
        };
        let played = if has_rounds {
            let takeover = |node| hooks.await_takeover(node);
            Nemesis::play_rounds(&settings, &playback, environment, takeover, stop).await
        } else {
            Nemesis::play(&schedule, environment, stop).await
        };

        hooks.prolong(false);
        hooks.activity.send_replace(Activity::Ended);
        played
    }))
}

/// Waits until the planned time has passed or something ends the work early.
async fn await_end(
    run: &RunContext<'_>,
    start: Instant,
    workers: &mut JoinSet<Result<(), RecordError>>,
) -> Result<EndReason, Failure> {
    let mut interrupted = std::pin::pin!(run.signals.reached(1));
    let mut first_end = select_all(monitors::all(run, extension::await_end(run, start)));
    let mut progress = tokio::time::interval(PROGRESS_INTERVAL);
    let mut checks = tokio::time::interval(CHECK_INTERVAL);
    // Without this, the first tick would come at once.
    checks.reset();
    let mut leadership = LeadershipWatch::default();
    let mut standstill = DeadClusterWatch::default();

    loop {
        tokio::select! {
            biased;
            () = &mut interrupted => return Ok(EndReason::Interrupted),
            (ending, ..) = &mut first_end => return ending,
            Some(ended) = workers.join_next() => check(ended)?,
            _ = progress.tick() => live_view::show(run, run.load.progress(run, start.elapsed())),
            _ = checks.tick() => {
                // No further fault is injected into a cluster that stays stuck. The next phase decides whether it is
                // a violation.
                if let Some(why) = standstill.check(run) {
                    let is_cured = tokio::select! {
                        is_cured = cure::restart_if_stuck(run) => is_cured,
                        () = &mut interrupted => return Ok(EndReason::Interrupted),
                    };
                    if is_cured {
                        continue;
                    }
                    run.warn(format!("the work ended early, because {why}"));
                    return Ok(EndReason::Complete);
                }
                if leadership.asks_for_restart(run, start.elapsed()) {
                    run.warn(LOST_LEADER.to_owned());
                    return Ok(EndReason::Stuck);
                }
                run.check_files()?;
            }
        }
    }
}

/// Waits for the operations that were outstanding at the end of the work.
async fn drain(
    run: &RunContext<'_>,
    mut workers: JoinSet<Result<(), RecordError>>,
) -> Result<(), Failure> {
    let limit = run.plan.deadline + Duration::from_secs(2);
    tracing::debug!(?limit, clients = workers.len(), "waiting for open operations");
    let drained = tokio::time::timeout(limit, async {
        while let Some(ended) = workers.join_next().await {
            check(ended)?;
        }
        Ok(())
    });
    match drained.await {
        Ok(ended) => ended,
        Err(_) => {
            run.warn(format!("{} clients did not end in time", workers.len()));
            Ok(())
        }
    }
}

/// Turns a worker's panic or recording error into a failure of the run.
fn check(ended: Result<Result<(), RecordError>, tokio::task::JoinError>) -> Result<(), Failure> {
    match ended {
        Ok(recorded) => Ok(recorded?),
        Err(error) => Err(Failure::environment(format!("a client of the harness failed: {error}"))),
    }
}
