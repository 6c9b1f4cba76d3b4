//! The steps between the start of the nodes and the work: the set-up, a first write and read, and the first election.
//!
//! Open ports do not mean that a server serves. For a system from a file, the run therefore repeats the set-up command
//! until it succeeds, and then a write and a read. Only then does it wait for a leader, because some systems have none
//! before. Each step may take the file's `start_limit`, shows what it is waiting for, and ends when a node dies.
//!
//! The write and the read are recorded and judged like all operations. They are the workload's recovery operations for
//! node 0. That node does not exist, so no other operation uses their keys and values.

use super::context::RunContext;
use super::observer::ClusterView;
use super::promises::Programs;
use super::{access, stop};
use crate::engine::worker::Session;
use faults::disk::Confined;
use history::NodeId;
use parking_lot::Mutex;
use records::event::{Event, Phase, Sink};
use records::values::exit::Failure;
use records::values::secrets::{MaskedWriter, Secrets};
use runner::deployment::Deployment;
use runner::plans::Plan;
use runner::systems::{RetriedCommand, SetUp};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use workloads::{Completion, Invocation};

/// How long the first election of a built-in system may take once the nodes are ready.
const ELECTION_LIMIT: Duration = Duration::from_secs(20);
/// How long a wait lasts before it is shown.
const QUIET_TIME: Duration = Duration::from_secs(1);
/// How often to show a wait, and to look for dead nodes.
const REPORT_INTERVAL: Duration = Duration::from_millis(100);
/// The pause between two runs of the set-up command.
const SETUP_PAUSE: Duration = Duration::from_millis(500);
/// The pause after each of the first [`QUICK_ATTEMPTS`] failed operations.
const QUICK_PAUSE: Duration = Duration::from_millis(100);
const QUICK_ATTEMPTS: u64 = 50;
/// The pause after later ones. It bounds the number of writes with unknown outcomes.
const SLOW_PAUSE: Duration = Duration::from_secs(1);
/// After how many failed operations in a row another node is asked. Each change may start a client program.
const ATTEMPTS_PER_NODE: u64 = 3;
/// The size beyond which the log of the set-up takes only the end of a successful attempt, in bytes.
const SETUP_LOG_LIMIT_BYTES: u64 = 1 << 20;

/// Waits until the cluster can take work, and audits its sockets. Returns the user's programs.
pub(super) async fn open(run: &mut RunContext<'_>) -> Result<Programs, Failure> {
    run.enter(Phase::Elect);
    let run = &*run;
    let system = run.deployment.tested_system();
    let limit = system.lifecycle().map_or(ELECTION_LIMIT, |lifecycle| lifecycle.start_limit());
    if let Some(lifecycle) = system.lifecycle() {
        let addresses = run.deployment.own_addresses();
        let host = run.deployment.clients_host();
        lifecycle.hosts.set_addresses(addresses.clone());
        let data = run.folder.node_data(NodeId(1));
        let data = std::path::absolute(&data).unwrap_or(data);
        if let Some(command) = lifecycle.setup(addresses, &data, host) {
            set_up(run, command, limit).await?;
        }
        run.load.open(run, limit).await?;
    }
    for kind in run.observer.kinds.iter().filter(|kind| kind.is_polled) {
        elect(run, &kind.view, limit).await?;
    }
    let what = || "for the leaders of the shards".to_owned();
    wait(run, limit, what, run.nemesis_hooks.groups.await_leaders()).await?.ok_or_else(|| {
        let message = format!("some shard had no leader within {} s", limit.as_secs());
        Failure::environment(message).details(stop::log_lines(run))
    })?;
    super::load::solo::compare(run).await?;
    let programs = Programs::open(run, limit).await?;
    if system.profile().faults.is_set_up_durable {
        let write_back = if tests_first_start(run.plan) {
            Deployment::write_back_set_up
        } else {
            Deployment::write_back_disks
        };
        let written = run.deployment.spawn_blocking(write_back).await;
        let written = written.map_err(|error| Failure::environment(error.to_string()))?;
        written.map_err(|error| Failure::environment(error.to_string()))?;
    }
    run.audits.audit(false).await.map(|()| programs)
}

/// Returns whether the files that the servers wrote in their first start need a sync like any others.
fn tests_first_start(plan: &Plan) -> bool {
    let mut entries = plan.schedules().flat_map(|schedule| &schedule.entries);
    plan.pacing.tests_first_start || entries.any(|entry| entry.how["first_start"] == true)
}

/// Shows that the run has been waiting for `what` since `began`, unless that is only a moment.
pub(super) fn show_wait(sink: &dyn Sink, at: Duration, began: Instant, what: String) {
    if began.elapsed() >= QUIET_TIME {
        sink.emit(at, Event::Busy { word: "Waiting", with: what, elapsed: began.elapsed() });
    }
}

/// Drives `step` and shows `what` it waits for. Returns `None` after `limit`.
///
/// # Errors
/// A node has ended.
pub(super) async fn wait<T>(
    run: &RunContext<'_>,
    limit: Duration,
    what: impl Fn() -> String,
    step: impl Future<Output = T>,
) -> Result<Option<T>, Failure> {
    let began = Instant::now();
    tokio::pin!(step);
    while began.elapsed() < limit {
        if let Ok(done) = tokio::time::timeout(REPORT_INTERVAL, &mut step).await {
            return Ok(Some(done));
        }
        if let Some(exit) = run.deployment.exits().into_iter().next() {
            let node = exit.node;
            let log = run.folder.node_log(exit.node);
            let message = format!("{node} exited before the work began ({})", exit.status);
            return Err(Failure::environment(message)
                .details(run.deployment.log_tail(node))
                .hint(format!("its whole log is {}", log.display())));
        }
        show_wait(&*run.sink, run.elapsed(), began, what());
    }
    Ok(None)
}

/// Repeats the set-up command on a blocking thread, until it succeeds or `limit` has passed.
async fn set_up(
    run: &RunContext<'_>,
    command: RetriedCommand,
    limit: Duration,
) -> Result<(), Failure> {
    let log = run.folder.setup_log();
    let last = Arc::new(Mutex::new(None::<String>));
    // The command is ended when the receiver is dropped, however this function ends.
    let (sender, result) = tokio::sync::oneshot::channel();
    let path = log.clone();
    let failure = Arc::clone(&last);
    let secrets = run.journal.secrets().clone();
    tokio::task::spawn_blocking(move || {
        let is_done = repeat_setup(&command, &path, secrets, &failure, &|| sender.is_closed());
        let _ = sender.send(is_done);
    });
    let last_failure = || last.lock().clone();
    let what = || match last_failure() {
        Some(why) => format!("for `setup`, which {why}"),
        None => "for `setup`".to_owned(),
    };
    let message = match (wait(run, limit, what, result).await?, last_failure()) {
        (Some(Ok(true)), _) => return Ok(()),
        (Some(_), why) => format!("`setup` {}", why.unwrap_or_default()),
        (None, None) => format!("`setup` did not end within {} s", limit.as_secs()),
        (None, Some(why)) => {
            format!("`setup` did not succeed within {} s; it last {why}", limit.as_secs())
        }
    };
    Err(Failure::environment(message)
        .hint(format!("its output is in {}", log.display()))
        .hint("it is repeated until it exits with 0, for as long as `start_limit` allows"))
}

/// Runs the set-up command until it succeeds, and returns whether it did. Keeps its last failure in `failure`.
fn repeat_setup(
    command: &RetriedCommand,
    log: &Path,
    secrets: Secrets,
    failure: &Mutex<Option<String>>,
    is_over: &dyn Fn() -> bool,
) -> bool {
    // Write errors are ignored: the log is for the user, and no check reads it.
    let file =
        Confined::entry(log).create().map(|file| Mutex::new(MaskedWriter::new(file, secrets)));
    let written = std::cell::Cell::new(0);
    let write = |bytes: &[u8]| {
        written.set(written.get() + bytes.len() as u64);
        if let Ok(file) = &file {
            let _ = file.lock().append(bytes);
        }
    };
    let is_full = || written.get() >= SETUP_LOG_LIMIT_BYTES;
    let log = |bytes: &[u8]| {
        if !is_full() {
            write(bytes);
            if is_full() {
                write(b"\n(this log is full; only the end of a successful attempt follows)\n");
            }
        }
    };
    let mut attempt = 0;
    while !is_over() {
        attempt += 1;
        let heading = format!("--- attempt {attempt}\n");
        log(heading.as_bytes());
        let output = command.attempt_logged(is_over, &log);
        if is_full() && output.is_success() {
            write((heading + &output.text()).as_bytes());
        }
        if output.is_success() || output.is_cancelled() {
            return output.is_success();
        }
        *failure.lock() = Some(output.failure());
        if output.is_hopeless() {
            break;
        }
        std::thread::sleep(SETUP_PAUSE);
    }
    false
}

/// Repeats the set-up of a built-in client until it succeeds.
async fn set_up_clients(
    run: &RunContext<'_>,
    step: &SetUp,
    limit: Duration,
) -> Result<(), Failure> {
    let last = Mutex::new("no node has answered".to_owned());
    let last = || last.lock();
    let attempts = async {
        while let Err(error) = step(run.deployment.client_addresses()).await {
            *last() = error.why;
            if error.is_final {
                return false;
            }
            tokio::time::sleep(QUICK_PAUSE).await;
        }
        true
    };
    let what = || format!("to set up the clients: {}", last());
    let ended = wait(run, limit, what, attempts).await?;
    let message = format!("cannot set up the clients: {}", last());
    match ended {
        Some(true) => Ok(()),
        Some(false) => Err(Failure::usage(message)),
        None => Err(Failure::environment(message).details(stop::log_lines(run))),
    }
}

/// The errors of the first operations so far.
#[derive(Debug, Default)]
struct Refusals {
    /// The function of the operation that is being tried.
    function: &'static str,
    counts: BTreeMap<String, u64>,
    /// The last error, and since when all attempts have ended with it.
    last: Option<(String, Instant)>,
}

impl Refusals {
    fn add(&mut self, error: String) {
        self.last.take_if(|(last, _)| *last != error);
        self.last.get_or_insert_with(|| (error.clone(), Instant::now()));
        *self.counts.entry(error).or_default() += 1;
    }

    /// Describes the most frequent error, as the end of a sentence.
    fn most_frequent(&self) -> String {
        let Some((error, count)) = self.counts.iter().max_by_key(|(_, count)| **count) else {
            return String::new();
        };
        format!(": {count} of {} attempts ended with `{error}`", self.counts.values().sum::<u64>())
    }
}

/// Sets up the clients if they need that, and repeats their first operations until these succeed.
pub(super) async fn first_operations(run: &RunContext<'_>, limit: Duration) -> Result<(), Failure> {
    if let Some(step) = &run.deployment.tested_system().profile().clients.set_up {
        let unconnected = || Some((access::NO_CONNECTION.to_owned(), Duration::ZERO));
        tokio::select! {
            done = set_up_clients(run, step, limit) => done?,
            failure = access::denied(run, unconnected) => return Err(failure),
        }
    }
    let refusals = Mutex::new(Refusals::default());
    let so_far = || {
        let refusals = refusals.lock();
        let log = run.notes.written_log().map(|log| format!("; see {}", log.display()));
        (refusals.function, refusals.most_frequent() + &log.unwrap_or_default())
    };
    let what = || {
        let (function, error) = so_far();
        format!("for a first {function}{error}")
    };
    let last_error = || refusals.lock().last.clone().map(|(error, since)| (error, since.elapsed()));
    let step = async {
        tokio::select! {
            served = repeat_operations(run, &refusals) => served,
            failure = run.notes.not_a_client() => Err(failure),
            failure = access::denied(run, last_error) => Err(failure),
        }
    };
    let Some(served) = wait(run, limit, what, step).await? else {
        let (function, error) = so_far();
        let limit = limit.as_secs();
        let failure = Failure::environment(format!(
            "no {function} succeeded within {limit} s{error}"
        ))
        .details(stop::log_lines(run))
        .hint(format!("the history and all logs are in {}", run.folder.root().display()))
        .hint("a cluster that must be formed needs `setup`, and a slow one a longer `start_limit`");
        return Err(run.notes.never_answered().unwrap_or(failure));
    };
    served?;
    access::check_certificates(run).await
}

/// Performs each of the first operations until it succeeds. A node may rightly refuse, so after a client that chooses
/// its node, each node is asked in turn.
async fn repeat_operations(
    run: &RunContext<'_>,
    refusals: &Mutex<Refusals>,
) -> Result<(), Failure> {
    let refusals = || refusals.lock();
    let functions = run.plan.functions(run.workload);
    let mut routes =
        run.deployment.serving(run.nodes.clone()).into_iter().map(Some).chain([None]).cycle();
    let mut session = Session::open(run.worker_context.clone(), None);
    let mut done = 0;
    let mut failed = 0;
    for attempt in 1.. {
        let steps = run.workload.recovery(NodeId(0), attempt);
        let mut steps = steps.iter().filter(|step: &&Invocation| functions.contains(&step.f));
        let Some(step) = steps.nth(done) else { break };
        refusals().function = step.f;
        match session.perform(step).await? {
            Completion::Ok(_) => {
                done += 1;
                *refusals() = Refusals::default();
            }
            Completion::Fail { error } | Completion::Info { error } => {
                refusals().add(error);
                failed += 1;
                if failed % ATTEMPTS_PER_NODE == 0 {
                    session = Session::open(run.worker_context.clone(), routes.next().flatten());
                }
                tokio::time::sleep(if failed < QUICK_ATTEMPTS { QUICK_PAUSE } else { SLOW_PAUSE })
                    .await;
            }
        }
    }
    Ok(())
}

/// Waits until a node leads.
async fn elect(run: &RunContext<'_>, view: &ClusterView, limit: Duration) -> Result<(), Failure> {
    tracing::debug!(?limit, "waiting for a leader");
    let elected = view.first_leader();
    let what = || {
        format!("for a leader{}", view.last_error().map_or(String::new(), |why| format!(": {why}")))
    };
    let Some(leader) = wait(run, limit, what, elected).await? else {
        return Err(Failure::environment(format!("no node led within {} s", limit.as_secs()))
            .details(view.last_error())
            .details(stop::log_lines(run))
            .hint(format!("the logs of all nodes are in {}", run.folder.root().display())));
    };
    if let Some(leader) = leader {
        run.emit(Event::Elected { leader: leader.node, term: leader.term });
    }
    Ok(())
}
