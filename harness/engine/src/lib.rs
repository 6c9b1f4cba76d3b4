//! Executes one run, from a plan to a verdict.
//!
//! [`execute`] takes a resolved [`Plan`] and an empty run folder, and returns when everything that it started has
//! ended. It reports progress as [`Event`]s and writes everything that the checks need to the folder as it happens.
//! If the harness is killed at any moment, `harness check` can therefore still judge the folder.
//!
//! The phases are deploy → elect → work → heal → settle → final reads → stop → check → report. The larger ones have
//! their own modules, most of them in `phases`:
//!
//! 1. The nodes start behind their proxies (`start`), and the run waits until they can take work (`opening`)
//!    and have all joined (`formation`).
//! 2. The clients work while the nemesis plays the schedule (`work`), if need be for longer (`extension`). After each
//!    recovery, the cluster is asked for the keys that rest (`inquiry`). If the load alone is too much for the system
//!    (`overload`), the work ends before the first fault, and `attempts` starts the seed again with a gentler plan.
//! 3. All faults are healed, and the system has to recover within its limit (`load::settle`). If the
//!    workload only promises that the nodes agree after a delay, the run then waits for that long.
//! 4. Every key is read through every node (`load::final_reads`), and every node is asked for digests of
//!    its own state (`replicas`), and for those of its shards.
//! 5. The nodes stop (`stop`). Only then are the files judged, as `harness check` would judge them (`judge`).
//!
//! The user's own programs run in steps 1, 2 and 4, beside the clients or in their place (`programs`). `load` has all
//! that differs between a run with clients and one with only programs.
//!
//! The phases share a `context`. Beside them, each `worker` is a client, the `observer` follows the leader, `nemesis`
//! connects the faults with the run, and `crash_states` starts second servers on what a power loss would have left.
//!
//! A signal ends a run early, and with `--fail-fast` so does the first violation (`monitors`). The run then heals,
//! stops and judges what it has; after a wrong answer, it first makes a last inquiry. Otherwise a node that has
//! crashed is started again, and so is a stuck cluster (`monitors::cure`). A system that stays stuck ends steps 3 and 4.
//!
//! Every wait has a limit. If something outside the system under test fails, the run
//! returns a [`Failure`], which names the node if there is one, and the verdict document says `error`. The history
//! recorded before the failure is still judged, because a violation in it is real. Nothing is judged if nodes
//! connected to each other without the proxies, if a host of the nodes was lost (`monitors::audits`), or if a node
//! crashed and none has ever served (`opening`).

#![allow(missing_docs, reason = "much is public only for the other crates of the program")]
#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests own their folders"))]

pub mod attempts;
mod context;
pub mod crash_states;
mod inquiry;
pub mod live_view;
mod load;
mod monitors;
mod nemesis;
pub mod observer;
mod phases;
mod programs;
mod replicas;
mod signals;
#[cfg(any(test, feature = "simulation"))]
pub mod simulation;
mod waiting;
pub(crate) mod worker;

use crate::observer::Nodes;
use context::RunContext;
use deploy::supervisor::{Supervisor, open_files};
use deploy::{Deployment, mounts};
use faults::PlayedSchedule;
use monitors::{audits, cure, memory, sampler};
use nemesis::moments::RunMoments;
pub use phases::start::settings as start_settings;
use phases::start::{self, Launch, RunSetup};
use phases::{formation, judge, opening, stop, work};
use plans::Plan;
use programs::{Drivers, Programs};
use recording::recorder::RunClock;
use records::event::{Event, NullSink, Phase, Sink};
use records::values::exit::{Exit, Failure};
use records::values::secrets::Secrets;
use records::{RunFolder, write_json};
pub use signals::{Signals, StopHandlers};
use std::sync::Arc;
use std::time::Duration;
use systems::{ClientObservers, ClientSettings};
use tracing::debug;
use verdict::VerdictDocument;
use verdict::judging::{self, CheckOptions};
use workloads::KvClient;

/// How long nodes may take to stop cleanly before they are killed.
const STOP_GRACE: Duration = Duration::from_secs(5);
/// How long nodes may take to stop cleanly if the run ends early.
const EARLY_STOP_GRACE: Duration = Duration::from_secs(1);
/// The time limit of the final audit after an interruption.
const EARLY_AUDIT_LIMIT: Duration = Duration::from_secs(1);
/// How long judging may take after an interruption.
const INTERRUPTED_CHECK_LIMIT: Duration = Duration::from_secs(5);
/// How long a run in a test waits for its threads to end.
const EMBEDDED_SHUTDOWN_LIMIT: Duration = Duration::from_secs(10);

/// Options that affect how a run is judged or shown, but not what it does. They are not part of the plan.
#[derive(Clone, Debug)]
pub struct Options {
    /// Whether the run ends at the first violation.
    pub fail_fast: bool,
    /// Whether violations are planted into copies of a valid history.
    pub prove: bool,
    /// The time limit of the search.
    pub budget: Duration,
    /// The memory limit of the search, in bytes.
    pub memory_bytes: u64,
    /// Whether the packet network writes its packets to a file.
    pub capture: bool,
    /// The file that carries moments from run to run.
    pub moments: Option<std::path::PathBuf>,
    /// How long clients work at most, in a replay of only the start of a plan.
    pub work_limit: Option<Duration>,
    /// Whether the plan has the default rate, so that the work ends if that overloads the system.
    pub may_lower_rate: bool,
    /// The failed crash states of an earlier run, which this run tries in place of its work.
    pub kept_states: Option<Arc<crash_states::KeptStateTrials>>,
}

impl Default for Options {
    fn default() -> Self {
        let CheckOptions { prove, budget, memory_bytes, .. } = CheckOptions::default();
        Self {
            fail_fast: false,
            prove,
            budget,
            memory_bytes,
            capture: false,
            moments: None,
            work_limit: None,
            may_lower_rate: false,
            kept_states: None,
        }
    }
}

/// Creates a client in place of the system's own.
pub type NewClient =
    Arc<dyn Fn(&ClientSettings, &ClientObservers) -> Box<dyn KvClient> + Send + Sync>;

/// The program that hosts a run.
enum Host {
    /// The `harness` program.
    Harness,
    /// A user's test, which shares the process with other tests and may bring a client.
    Test(Option<NewClient>),
}

impl Host {
    fn is_test(&self) -> bool {
        matches!(self, Self::Test(_))
    }

    fn client(&self) -> Option<NewClient> {
        match self {
            Self::Harness => None,
            Self::Test(client) => client.clone(),
        }
    }
}

/// The result of a run that was not aborted by a failure.
#[derive(Clone, Debug)]
pub struct RunResult {
    /// The exit code.
    pub exit: Exit,
    /// The verdict document.
    pub verdict: VerdictDocument,
}

/// Why the work ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum EndReason {
    /// The planned time is over.
    Complete,
    /// A signal arrived.
    Interrupted,
    /// The run has found a violation.
    Violated,
    /// The run has found a violation, and must ask the cluster what became of the changes that answers have missed.
    WrongAnswer,
    /// The system has missed its recovery limit.
    Stuck,
}

/// Executes `plan` in `folder`, which exists and is empty.
///
/// # Errors
/// Fails if the harness or its environment fails, and records the verdict as `error`. If the
/// history contains a violation, the violation is reported instead.
pub fn execute(
    plan: &Plan,
    folder: &RunFolder,
    options: &Options,
    sink: Arc<dyn Sink>,
    signals: &Signals,
) -> Result<RunResult, Failure> {
    execute_in(&Host::Harness, plan, folder, options, sink, signals)
}

/// Like [`execute`], in the process of a user's test. The memory limit applies to the check alone.
pub fn execute_embedded(
    plan: &Plan,
    folder: &RunFolder,
    options: &Options,
    client: Option<NewClient>,
) -> Result<RunResult, Failure> {
    execute_in(&Host::Test(client), plan, folder, options, Arc::new(NullSink), &Signals::none())
}

/// Starts the supervisor and the async runtime, and executes the run on them.
fn execute_in(
    host: &Host,
    plan: &Plan,
    folder: &RunFolder,
    options: &Options,
    sink: Arc<dyn Sink>,
    signals: &Signals,
) -> Result<RunResult, Failure> {
    debug!(folder = %folder.root().display(), seed = %plan.seed, "starting a run");
    let clock = RunClock::start();
    write_plan(plan, folder)?;
    open_files::provide_for(plan).inspect_err(|failure| write_error(folder, failure))?;

    let plan = &mut plan.clone();
    let system = plan.load_system().inspect_err(|failure| write_error(folder, failure))?;
    let mounts = mounts(&*system, plan.host_setup().as_ref());
    let mounts = if plan.has_disk_faults() { mounts } else { None };
    system.make_secrets_known();

    let supervisor = Supervisor::start_own(host.is_test(), mounts)
        .map_err(|e| Failure::environment(e.to_string()))
        .inspect_err(|failure| write_error(folder, failure))?;
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(worker_threads(host, plan))
        .enable_all()
        .build()
        .map_err(|e| Failure::environment(format!("the async runtime cannot start: {e}")))?;

    let launch: Launch = Box::new(move |settings, now, on_wait| {
        Deployment::start(supervisor, settings, now, on_wait)
    });
    let signals = signals.clone();
    let setup = RunSetup { host, plan, folder, options, sink, launch, signals, clock };
    let memory_kills = memory::kill_count();
    let ended = runtime.block_on(run(setup));
    let ended = ended.map_err(|failure| memory::note_kills(memory_kills, failure));
    folder.close_nodes();

    // A search that was abandoned may still occupy a blocking thread. Only a test waits for it, because a test must
    // leave no thread behind.
    runtime.shutdown_timeout(if host.is_test() { EMBEDDED_SHUTDOWN_LIMIT } else { Duration::ZERO });
    ended
}

/// Returns the size of the runtime. Under a light load, two threads mostly wake each other. But a user's client may
/// block its thread, and so do the start of a client program and a change of clocks.
fn worker_threads(host: &Host, plan: &Plan) -> usize {
    const LIGHT_RATE_PER_SECOND: u32 = 500;
    let is_light = (1..=LIGHT_RATE_PER_SECOND).contains(&plan.rate_per_second);
    let may_block = host.is_test() || plan.has_client_program() || plan.has_clock_faults();
    if is_light && !may_block { 1 } else { 2 }
}

/// Writes the plan, and the verdict that remains if the harness is killed.
fn write_plan(plan: &Plan, folder: &RunFolder) -> Result<(), Failure> {
    plan.write_to(folder)?;
    Ok(write_json(&folder.verdict(), &VerdictDocument::provisional(&folder.name()))?)
}

/// Runs the phases, unless a second signal arrives.
async fn run(setup: RunSetup<'_>) -> Result<RunResult, Failure> {
    let folder = setup.folder;
    let twice = setup.signals.reached(2);
    tokio::select! {
        biased;
        () = twice => Ok(interrupted(folder)),
        ended = run_phases(setup) => ended,
    }
}

/// Runs all phases in order.
async fn run_phases(setup: RunSetup<'_>) -> Result<RunResult, Failure> {
    let folder = setup.folder;
    let sink = Arc::clone(&setup.sink);
    let clock = setup.clock.clone();
    let first_signal = setup.signals.reached(1);
    let mask = |failure| Secrets::known().mask_failure(failure);

    let mut run = tokio::select! {
        biased;
        () = first_signal => {
            // The supervisor kills every process that was started.
            sink.emit(clock.elapsed(), Event::Stopping);
            return Ok(interrupted(folder));
        }
        started = start::start(setup) => started.map_err(mask).inspect_err(|e| write_error(folder, e))?,
    };

    let host_loss = signals::first_failure(run.deployment.host_losses());
    let ended = tokio::select! {
        biased;
        loss = host_loss => Err(loss),
        ended = run_until_stop(&mut run) => ended,
    };
    let ended = ended.and_then(|ending| run.notes.failure().map_or(Ok(ending), Err));
    let ended = final_audit(&run, ended).await;

    run.enter(Phase::Stop);
    let is_complete = matches!(ended, Ok(EndReason::Complete));
    let grace = if is_complete { STOP_GRACE } else { EARLY_STOP_GRACE };
    let stopped = stop::stop(&mut run, grace).await;
    let mut ended = ended.and_then(|ending| stopped.map(|()| ending));
    // A lost host, a failure in the background or a failed start takes precedence over any other end.
    let loss = run.deployment.host_loss().or_else(|| run.deployment.background_failure());
    if let Some(loss) = loss.or_else(|| opening::failed_start(&run, ended.as_ref().err())) {
        run.audits.forbid_judging(&loss);
        ended = Err(loss);
    }
    let ended = ended.and_then(|ending| run.check_files().map(|()| ending));

    judge::judge(&mut run, ended.map_err(mask)).await
}

/// Audits the nodes' sockets one last time, even after a failure. If a connection bypasses the proxies, no part of
/// the history is judged. After a signal the audit is limited to a short time.
async fn final_audit(
    run: &RunContext<'_>,
    ended: Result<EndReason, Failure>,
) -> Result<EndReason, Failure> {
    // After a failure the audit itself may fail, and then only a bypass counts.
    let may_be_impossible = ended.is_err();
    let audit = run.audits.audit(may_be_impossible);
    match unless_interrupted(audit, run.signals.reached(1)).await {
        Some(audited) => audits::with_final_audit(ended, audited),
        None => {
            run.warn("the last check for proxy bypasses was abandoned after the signal".to_owned());
            ended
        }
    }
}

/// Returns the result of `audit`, or `None` if `audit` takes too long after `signal`.
async fn unless_interrupted<T>(
    audit: impl Future<Output = T>,
    signal: impl Future<Output = ()>,
) -> Option<T> {
    tokio::select! {
        biased;
        audited = audit => Some(audited),
        () = async {
            signal.await;
            tokio::time::sleep(EARLY_AUDIT_LIMIT).await;
        } => None,
    }
}

/// Returns the result of a run that was interrupted before anything was judged.
fn interrupted(folder: &RunFolder) -> RunResult {
    RunResult { exit: Exit::Interrupted, verdict: VerdictDocument::provisional(&folder.name()) }
}

/// Runs the phases between the deployment and the stop.
async fn run_until_stop(run: &mut RunContext<'_>) -> Result<EndReason, Failure> {
    let interrupted = run.signals.reached(1);
    let programs = tokio::select! {
        biased;
        () = interrupted => {
            run.emit(Event::Stopping);
            return Ok(EndReason::Interrupted);
        }
        opened = opening::open(run) => {
            let opened = match run.deployment.tested_system().lifecycle() {
                Some(lifecycle) => opened.map_err(|failure| lifecycle.explain_unset(failure)),
                None => opened,
            };
            opened.map_err(|failure| sampler::note_starvation(run.sampler.as_deref(), failure))?
        }
    };
    run.has_opened = true;

    if let Some(trials) = &run.options.kept_states {
        return crash_states::try_kept(run, Arc::clone(trials)).await;
    }

    let nodes = Arc::new(run.deployment.clone());
    let view = Arc::clone(&run.view);
    let journal = Arc::clone(&run.journal);
    // The replicas are compared in the background until this is dropped.
    let comparisons = replicas::compare(&run.nodes, nodes, view, journal, run.plan.rate_per_second);
    let drivers = programs.drive(run);
    let moments = RunMoments::load(run)?;

    let (ending, played) = work::work(run, &drivers, moments.as_ref()).await?;
    if let Some(moments) = moments {
        moments.save(run)?;
    }

    debug!(reason = ?ending, "the work has ended");
    drop(comparisons);
    if ending != EndReason::Stuck {
        report_heal(run, played);
    }

    if ending == EndReason::WrongAnswer {
        return ask_before_stop(run).await;
    }
    if ending != EndReason::Complete {
        return Ok(ending);
    }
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
        ended = conclude(run, &programs, drivers) => ended.map(|()| EndReason::Complete),
    }
}

/// Makes the last inquiry of a run that `--fail-fast` ends, unless a signal arrives.
async fn ask_before_stop(run: &RunContext<'_>) -> Result<EndReason, Failure> {
    let interrupted = run.signals.reached(1);
    let start = tokio::time::Instant::now();
    let show = || {
        let with = "the cluster what became of the changes".to_owned();
        run.emit(Event::Busy { word: "Asking", with, elapsed: start.elapsed() });
    };
    tokio::select! {
        biased;
        () = interrupted => {
            run.emit(Event::Stopping);
            Ok(EndReason::Interrupted)
        }
        asked = context::showing(run.load.ask_before_stop(run), show) => {
            asked.map(|()| EndReason::WrongAnswer)
        }
    }
}

/// Runs the phases after the last heal.
async fn conclude(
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

/// Writes a verdict document with the error to the run folder, if possible.
fn write_error(folder: &RunFolder, failure: &Failure) {
    // Ignore a write error here: `failure` is reported anyway.
    let _ = write_json(&folder.verdict(), &judging::error_document(&folder.name(), failure));
}

#[cfg(test)]
mod tests;
