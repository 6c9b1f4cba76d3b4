//! The two kinds of run: the harness's clients work and leave a history, or only the user's programs work.
//!
//! The phases are the same for both, and ask a [`Load`] wherever they differ. `first_operations` shows that the system
//! serves, and `access` explains a refusal. `settle`, `retries` and `final_reads` are the last operations of the clients.

mod access;
pub(super) mod final_reads;
mod first_operations;
mod retries;
pub(super) mod settle;

use super::context::RunContext;
use super::monitors::standstill;
use super::programs::{self, UserProgram};
use super::read_back::ReadBackClient;
use super::replicas::Breaks;
use super::worker::{
    ClientPace, Inspector, SharedGenerator, Worker, WorkerContext, makes_single_attempts, roles,
    suspects,
};
use first_operations::first_operations;
use parking_lot::Mutex;
use plans::Plan;
use records::event::{Event, WorkProgress};
use records::values::exit::Failure;
use std::cell::Cell;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use workloads::{Settings, api};

/// How long the final reads may take.
const FINAL_READS_LIMIT: Duration = Duration::from_secs(30);
/// The same if no node has served after the last heal. A cluster that only refuses writes may still show a loss.
const SILENT_READS_LIMIT: Duration = Duration::from_secs(5);
/// How long the nodes may take to serve again before `--fail-fast` ends a run, and how long its reads may then take.
const LAST_READ_BACK_LIMIT: Duration = Duration::from_secs(10);
/// How long a run of transactions waits before final reads that must all agree.
pub(super) const CONVERGENCE_TIME: Duration = Duration::from_secs(10);
/// The least time for the system to recover before a check, if no client can see that it has.
const LEAST_REST: Duration = Duration::from_secs(3);

type PhaseFuture<'a, T = ()> = Pin<Box<dyn Future<Output = Result<T, Failure>> + 'a>>;

/// What works on the system during a run. The methods are in the order of the phases.
pub(super) trait Load {
    /// Waits until a system from a file serves this load.
    fn open<'a>(&self, _run: &'a RunContext<'_>, _limit: Duration) -> PhaseFuture<'a> {
        Box::pin(async { Ok(()) })
    }

    /// Finds the user's programs that do the work.
    fn programs<'a>(
        &self,
        _run: &'a RunContext<'_>,
        _limit: Duration,
    ) -> PhaseFuture<'a, Vec<UserProgram>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    /// Creates the clients, and tells the nemesis what they can show of a recovery.
    fn workers(&self, run: &RunContext<'_>) -> Result<Vec<Worker>, Failure>;

    /// Returns the generator of the clients, once they exist.
    fn generator(&self) -> Option<SharedGenerator> {
        None
    }

    /// Returns the event that shows how far the work has come.
    fn progress(&self, run: &RunContext<'_>, elapsed: Duration) -> Event;

    /// Waits until the system is seen to serve again. Returns how long checks must wait because that cannot be seen.
    fn settle<'a>(&'a self, run: &'a RunContext<'_>) -> PhaseFuture<'a, Duration>;

    /// Reads every key through every node.
    fn final_reads<'a>(&'a self, _run: &'a RunContext<'_>) -> PhaseFuture<'a> {
        Box::pin(async { Ok(()) })
    }

    /// Makes a short form of the recovery and the final reads, in a run that ends early.
    fn ask_before_stop<'a>(&'a self, _run: &'a RunContext<'_>) -> PhaseFuture<'a> {
        Box::pin(async { Ok(()) })
    }

    /// Returns whether the load leaves operations to be judged.
    fn has_history(&self) -> bool;
}

pub(super) fn choose(plan: &Plan) -> Box<dyn Load> {
    if plan.has_only_programs() { Box::new(ProgramLoad) } else { Box::<ClientLoad>::default() }
}

/// The user's programs, without any client of the harness.
struct ProgramLoad;

impl Load for ProgramLoad {
    fn programs<'a>(
        &self,
        run: &'a RunContext<'_>,
        limit: Duration,
    ) -> PhaseFuture<'a, Vec<UserProgram>> {
        Box::pin(programs::workload(run, limit))
    }

    fn workers(&self, run: &RunContext<'_>) -> Result<Vec<Worker>, Failure> {
        run.nemesis_hooks.do_without_clients(run.plan.pacing.failover);
        Ok(Vec::new())
    }

    fn progress(&self, run: &RunContext<'_>, elapsed: Duration) -> Event {
        let with =
            format!("{} s of {} s", elapsed.as_secs(), run.plan.time_limit_at(elapsed).as_secs());
        Event::Busy { word: "Working", with, elapsed }
    }

    fn settle<'a>(&'a self, run: &'a RunContext<'_>) -> PhaseFuture<'a, Duration> {
        let rest = LEAST_REST.max(run.plan.pacing.failover.unwrap_or_default() * 2);
        Box::pin(async move { Ok(if run.plan.faults.is_empty() { Duration::ZERO } else { rest }) })
    }

    fn has_history(&self) -> bool {
        false
    }
}

/// The harness's clients.
#[derive(Default)]
struct ClientLoad {
    /// The generator of the work, which knows the keys for the final reads.
    generator: OnceLock<SharedGenerator>,
    /// Whether some nodes did not serve in time. That explains final reads without an answer.
    has_late_nodes: Cell<bool>,
    /// Whether no node served at all after the last heal.
    is_silent: Cell<bool>,
    /// The last attempt of an earlier recovery phase, after which a stuck cluster was restarted.
    last_attempt: Cell<u64>,
}

impl Load for ClientLoad {
    fn open<'a>(&self, run: &'a RunContext<'_>, limit: Duration) -> PhaseFuture<'a> {
        Box::pin(first_operations(run, limit))
    }

    fn workers(&self, run: &RunContext<'_>) -> Result<Vec<Worker>, Failure> {
        let plan = run.plan;
        let generator = generator(run)?;
        let generator = self.generator.get_or_init(|| generator);
        let pace = ClientPace::new(f64::from(plan.rate_per_second), plan.seed.stream("pace"));
        let pace = Arc::new(if plan.has_brief_rounds() { pace.in_bursts() } else { pace });

        let serving = run.deployment.serving(run.nodes.clone());
        let mut roles = roles(plan.clients, &serving);
        let context = &run.worker_context;

        // If the system claims to recover, the nemesis gets a context in which to try keys that may be stuck.
        let prober = (!plan.recovery_unclaimed).then(|| context.clone());
        let nodes = Arc::new(run.deployment.clone());
        let journal = Arc::clone(&run.journal);

        // In a break, the clients are held back while the replicas of the main kind of node are compared.
        let takes_breaks = plan.varies_load() && plan.has_client_program();
        let breaks =
            if takes_breaks { Breaks::new(&run.observer.kinds[0], nodes, journal) } else { None };
        run.nemesis_hooks.set_clients(roles.clone(), Arc::clone(&pace), prober, breaks);

        if run.workload.name() == api::NAME {
            let pace = Arc::clone(&pace);
            let inspector = Inspector::new(plan, &run.header, &serving, context.clone(), pace);
            run.nemesis_hooks.set_inspector(inspector);
            // The inspector brings its own readers.
            roles.retain(|role| !role.reads_only());
        } else if let Some(read_back_client) = ReadBackClient::new(run, generator) {
            run.nemesis_hooks.set_read_back_client(read_back_client);
        }

        let workers = roles.into_iter().enumerate().map(|(number, role)| Worker {
            number,
            role,
            single_attempts: makes_single_attempts(plan.clients, number),
            pace: Arc::clone(&pace),
            generator: Arc::clone(generator),
            context: WorkerContext { deadline: role.deadline_in(plan), ..context.clone() },
        });
        Ok(workers.collect())
    }

    fn generator(&self) -> Option<SharedGenerator> {
        self.generator.get().cloned()
    }

    fn progress(&self, run: &RunContext<'_>, elapsed: Duration) -> Event {
        let seen = run.worker_context.recorder.take_throughput();
        let leader = if run.view.tells_leaders() { run.view.leader() } else { None };
        Event::Progress(WorkProgress {
            elapsed,
            total: run.plan.time_limit_at(elapsed),
            operations: seen.operations,
            rate_per_second: seen.rate_per_second,
            p99: seen.p99,
            leader: leader.map(|leader| leader.node),
            term: leader.map_or(0, |leader| leader.term),
            faults: run.nemesis_hooks.active(),
        })
    }

    /// Waits until every live node serves, retries the functions that still fail, and gives the nodes time to agree.
    fn settle<'a>(&'a self, run: &'a RunContext<'_>) -> PhaseFuture<'a, Duration> {
        Box::pin(async move {
            let live = run.deployment.serving(run.deployment.live());
            let limit = settle_limit(run);
            tracing::debug!(?limit, nodes = live.len(), "waiting until every node serves");
            let context = &run.worker_context;
            let settled =
                settle::settle(context, run.workload, &live, limit, self.last_attempt.get())
                    .await?;
            self.last_attempt.set(settled.last_attempt);

            if !run.nemesis_hooks.has_unhealed() {
                run.emit(Event::AllHealed { first_ok: settled.first_ok });
            }
            let has_late_nodes = !settled.late.is_empty();
            self.has_late_nodes.set(has_late_nodes);
            self.is_silent.set(has_late_nodes && settled.first_ok.is_none());
            warn_of_late_nodes(run, &settled.late, limit);

            // Weak registers get no retries, because their final reads assume that the recovery's writes were the last.
            let weak_model =
                workloads::register_model(run.workload, run.plan.consistency.as_deref());
            if settled.late.is_empty()
                && weak_model.is_none()
                && let Some(generator) = self.generator.get()
            {
                retries::retry_functions(&run.worker_context, generator, run.plan, &live).await?;
            }

            let must_converge = run.workload.check() == "isolation"
                && run.plan.consistency.as_deref() == Some("eventual");
            let time = if must_converge { CONVERGENCE_TIME } else { run.workload.quiet() };
            tracing::debug!(?time, "waiting for the nodes to agree");
            tokio::time::sleep(time).await;

            // A Maelstrom program must have converged by now. A server with a client program may use its whole
            // recovery limit.
            let may_lag = run.workload.properties().is_eventual && run.plan.has_client_program();
            if may_lag && let Some(generator) = self.generator.get() {
                let mut reads = generator.lock().final_reads();
                // Remove the mark "final", because these reads may still see old values.
                reads.iter_mut().for_each(|read| read.value = serde_json::Value::Null);
                let left = run.plan.recovery_limit.saturating_sub(time);
                final_reads::await_agreement(&run.worker_context, &live, reads, left).await?;
            }

            // The clients have waited for the recovery, so the user's checks need no further wait.
            Ok(Duration::ZERO)
        })
    }

    fn final_reads<'a>(&'a self, run: &'a RunContext<'_>) -> PhaseFuture<'a> {
        Box::pin(async move {
            let Some(generator) = self.generator.get() else { return Ok(()) };
            let mut reads = generator.lock().final_reads();
            let context = &run.worker_context;
            let live = run.deployment.serving(run.deployment.live());

            if workloads::register_model(run.workload, run.plan.consistency.as_deref()).is_some() {
                final_reads::await_agreement(
                    context,
                    &live,
                    reads.clone(),
                    run.plan.recovery_limit,
                )
                .await?;
                // The reads are marked as final only if all nodes are up: one that is down may hold the only copy of a write.
                if live.len() >= usize::from(run.plan.serving_count()) {
                    reads.iter_mut().for_each(|read| read.value = "final".into());
                }
            }

            let patience = if run.plan.recovery_unclaimed {
                None
            } else {
                Some(run.plan.recovery_limit + run.plan.deadline)
            };
            // Without a claimed limit, a key that has a leader of its own still gets the time to elect one.
            let wait = patience.or(run.plan.pacing.failover.map(|failover| failover * 2));
            let limit = if self.is_silent.get() { SILENT_READS_LIMIT } else { FINAL_READS_LIMIT };

            if let Some(read_back_client) = run.nemesis_hooks.read_back_client() {
                reads = read_back_client.with_failed_keys(reads);
            }
            let from = context.recorder.now();
            let final_reads::ReadCounts { ok, asked } =
                final_reads::final_reads(context, &live, reads, limit, wait).await?;
            if let Some(read_back_client) = run.nemesis_hooks.read_back_client()
                && !run.nemesis_hooks.has_unhealed()
            {
                read_back_client.conclude(from, ok == asked).await?;
            }

            run.emit(Event::FinalReads { ok, asked });
            if ok < asked && !self.has_late_nodes.get() {
                run.warn(format!("{} of {asked} final reads got no answer", asked - ok));
            }

            // Nodes need not agree unless the cluster is whole again.
            if let Some(inspector) = run.nemesis_hooks.inspector()
                && live.len() >= usize::from(run.plan.serving_count())
                && !self.has_late_nodes.get()
                && !run.nemesis_hooks.has_unhealed()
            {
                inspector.conclude(&live).await?;
            }

            if ok == asked
                && let Some(patience) = patience
            {
                suspects::try_keys(context, Duration::ZERO, patience).await?;
                context.clients.close_idle();
            }
            Ok(())
        })
    }

    fn ask_before_stop<'a>(&'a self, run: &'a RunContext<'_>) -> PhaseFuture<'a> {
        Box::pin(async move {
            let hooks = &run.nemesis_hooks;
            if hooks.has_unhealed() {
                return Ok(());
            }
            let Some(read_back_client) = hooks.read_back_client() else { return Ok(()) };
            let Some(generator) = self.generator.get() else { return Ok(()) };

            let context = &run.worker_context;
            let live = run.deployment.serving(run.deployment.live());
            let limit = settle_limit(run).min(LAST_READ_BACK_LIMIT);
            let settled = settle::settle(context, run.workload, &live, limit, 0).await?;
            // No node serves, so there is nothing to ask.
            if settled.first_ok.is_none() {
                return Ok(());
            }
            tokio::time::sleep(run.workload.quiet()).await;
            let reads = generator.lock().final_reads();
            let reads = read_back_client.with_failed_keys(reads);
            let from = context.recorder.now();
            let final_reads::ReadCounts { ok, asked } =
                final_reads::final_reads(context, &live, reads, LAST_READ_BACK_LIMIT, None).await?;
            Ok(read_back_client.conclude(from, ok == asked && settled.late.is_empty()).await?)
        })
    }

    fn has_history(&self) -> bool {
        true
    }
}

/// Returns how long the live nodes get to serve again. They may need a node that is lost, so then only a limit that the
/// system claims is waited for.
fn settle_limit(run: &RunContext<'_>) -> Duration {
    let limit = run.plan.recovery_limit;
    let has_lost_node = run.worker_context.recorder.recovery().has_lost_node();
    if has_lost_node && run.plan.recovery_unclaimed {
        limit.min(standstill::grace(run.plan))
    } else {
        limit
    }
}

/// Creates the generator that the plan defines.
fn generator(run: &RunContext<'_>) -> Result<SharedGenerator, Failure> {
    let plan = run.plan;
    let settings = Settings {
        seed: plan.seed.derive("operations"),
        keys: plan.keys,
        retire_operations: plan.retire_operations,
        retire_unknown: plan.retire_unknown,
    };

    let mut generator = run.workload.generator(&settings).ok_or_else(|| {
        let name = run.workload.name();
        Failure::usage(format!("histories of workload `{name}` can only be judged"))
    })?;
    if run.workload.name() == api::NAME {
        generator = api::generator(settings.seed, plan.scripts.clone());
    }

    let asked = plan.functions(run.workload);
    for f in run.workload.functions().iter().filter(|f| !asked.contains(f)) {
        generator.exclude(f);
    }
    if plan.tuning().follows_writes {
        generator.follow_writes();
    }
    generator.preserve_writes();
    Ok(Arc::new(Mutex::new(generator)))
}

/// Warns that `nodes` did not serve the recovery operations within `limit`.
fn warn_of_late_nodes(run: &RunContext<'_>, nodes: &[history::NodeId], limit: Duration) {
    let Some(node) = nodes.first() else { return };
    let asked = run.workload.recovery(*node, 1);
    let mut asked = Vec::from_iter(asked.iter().map(|step| step.f));
    asked.dedup();
    let asked = asked.join(" and a ");
    let late = Vec::from_iter(nodes.iter().map(ToString::to_string)).join(", ");

    run.warn(format!("{late} did not serve a {asked} within {} s", limit.as_secs()));
}
