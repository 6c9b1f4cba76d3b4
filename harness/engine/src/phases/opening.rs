//! The steps between the start of the nodes and the work: the set-up, a first write and read, and the first election.
//!
//! Open ports do not mean that a server serves. For a system from a file, the run therefore repeats the set-up command
//! until it succeeds, and then a write and a read. Only then does it wait for a leader, because some systems have none
//! before. Each step may take the file's `start_limit`, shows what it is waiting for, and ends when a node dies.
//!
//! A crash is a finding only in a run in which some node has served. Otherwise the machine or the system's file is as
//! likely to be at fault as the server, and the run is an error.

use crate::context::RunContext;
use crate::monitors::leadership::{LeadershipWatch, election_hint};
use crate::monitors::sampler::note_starvation;
use crate::observer::ClusterView;
use crate::programs::Programs;
use crate::waiting::{log_lines, wait};
use crate::worker::Session;
use deploy::Deployment;
use faults::disk::Confined;
use history::NodeId;
use parking_lot::Mutex;
use plans::Plan;
use recording::recorder::Journal;
use records::Observed;
use records::event::{Event, Phase};
use records::values::exit::Failure;
use records::values::secrets::{MaskedWriter, Secrets};
use std::cell::Cell;
use std::fs::File;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use systems::RetriedCommand;
use workloads::{Completion, ServerFault, api};

/// How long the first election of a built-in system may take once the nodes are ready.
const ELECTION_LIMIT: Duration = Duration::from_secs(20);
/// The pause between two runs of the set-up command.
const SETUP_PAUSE: Duration = Duration::from_millis(500);
/// The size beyond which the log of the set-up takes only the end of a successful attempt, in bytes.
const SETUP_LOG_LIMIT_BYTES: u64 = 1 << 20;

/// Opens the cluster for work, and returns the user's programs. Returns `None` if a signal arrives first.
pub(crate) async fn open(run: &mut RunContext<'_>) -> Result<Option<Programs>, Failure> {
    let Some(opened) = run.unless_signal(await_service(run)).await else { return Ok(None) };
    let opened = match run.deployment.tested_system().lifecycle() {
        Some(lifecycle) => opened.map_err(|failure| lifecycle.explain_unset(failure)),
        None => opened,
    };
    let programs = opened.map_err(|failure| note_starvation(run.sampler.as_deref(), failure))?;
    run.has_opened = true;
    Ok(Some(programs))
}

/// Waits until the cluster can take work, and audits its sockets.
async fn await_service(run: &RunContext<'_>) -> Result<Programs, Failure> {
    run.enter(Phase::Elect);
    let system = run.deployment.tested_system();
    let limit = system.lifecycle().map_or(ELECTION_LIMIT, |lifecycle| lifecycle.start_limit());

    let mut had_setup = false;
    if let Some(lifecycle) = system.lifecycle() {
        let addresses = run.deployment.own_addresses();
        let host = run.deployment.clients_host();
        lifecycle.hosts.set_addresses(addresses.clone());
        let data = run.folder.node_data(NodeId(1));
        let data = std::path::absolute(&data).unwrap_or(data);
        if let Some(command) = lifecycle.setup(addresses, &data, host) {
            set_up(run, command, limit).await?;
            had_setup = true;
        }
        run.load.open(run, limit).await?;
    }

    for kind in run.observer.kinds.iter().filter(|kind| kind.is_polled) {
        elect(run, &kind.view, limit).await?;
    }

    let what = || "for the leaders of the shards".to_owned();
    let shard_leaders = wait(run, limit, what, run.nemesis_hooks.groups.await_leaders()).await?;
    if shard_leaders.is_none() {
        let message = format!("some shard had no leader within {} s", limit.as_secs());
        return Err(Failure::environment(message).details(log_lines(run)));
    }

    super::formation::await_nodes(run, limit, had_setup).await?;
    check_scripts(run, limit).await?;
    super::solo::compare(run).await?;
    let programs = Programs::open(run, limit).await?;

    // Make the set-up durable, as on a machine that was set up long ago. A test of the first start leaves out
    // what only the servers themselves have written.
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

    let may_be_impossible = false;
    run.audits.audit(may_be_impossible).await?;
    Ok(programs)
}

/// Returns the error of a run in which a node has crashed, and no node has ever served. `failure` has ended the run.
pub(crate) fn failed_start(run: &RunContext<'_>, failure: Option<&Failure>) -> Option<Failure> {
    let has_served = if run.load.has_history() {
        run.worker_context.recorder.counts().values().any(|count| count.ok > 0)
    } else {
        // The user's programs do not say whether a node has answered them.
        run.has_opened
    };
    if has_served {
        return None;
    }

    let crash = Failure::from(run.deployment.first_crash()?);
    Some(match failure {
        None => crash,
        Some(failure) if failure.details.is_empty() => failure.clone().details(crash.details),
        Some(failure) => failure.clone(),
    })
}

/// Fails unless the client of the workload `api` offers what the scripts of the schedule ask for.
async fn check_scripts(run: &RunContext<'_>, limit: Duration) -> Result<(), Failure> {
    if run.plan.scripts.is_empty() {
        return Ok(());
    }

    let mut session = Session::open(run.worker_context.clone(), None);
    let attempts = async {
        loop {
            if let Completion::Ok(answer) = session.perform(&api::ask_for_offer()).await? {
                return api::Offer::parse(&answer).map_err(Failure::usage);
            }
            tokio::time::sleep(SETUP_PAUSE).await;
        }
    };

    let Some(offer) = wait(run, limit, || "for the offer".to_owned(), attempts).await? else {
        let message = format!("the client made no offer within {} s", limit.as_secs());
        return Err(Failure::environment(message).details(log_lines(run)));
    };
    let offer = offer?;

    for (number, script) in (1..).zip(&run.plan.scripts) {
        offer.check(script).map_err(|why| {
            Failure::usage(format!("cannot play script {number} of the schedule: {why}"))
                .hint("the answer to `offer` in the run's history lists all requests")
        })?;
    }
    Ok(())
}

/// Returns whether the files that the servers wrote in their first start need a sync like any others.
fn tests_first_start(plan: &Plan) -> bool {
    let mut entries = plan.schedules().flat_map(|schedule| &schedule.entries);
    plan.tests_first_start
        || entries.any(|entry| faults::PowerLoss::includes_first_start(&entry.how))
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
    let journal = Arc::clone(&run.journal);
    tokio::task::spawn_blocking(move || {
        let is_done = repeat_setup(&command, &path, &journal, &failure, &|| sender.is_closed());
        let _ = sender.send(is_done);
    });

    let last_failure = || last.lock().clone();
    let what = || match last_failure() {
        Some(why) => format!("for `setup`, which {why}"),
        None => "for `setup`".to_owned(),
    };
    let has_succeeded = wait(run, limit, what, result).await?;
    if matches!(has_succeeded, Some(Ok(true))) {
        return Ok(());
    }

    let has_given_up = has_succeeded.is_some();
    let message = match last_failure() {
        why if has_given_up => format!("`setup` {}", why.unwrap_or_default()),
        None => format!("`setup` did not end within {} s", limit.as_secs()),
        Some(why) => {
            format!("`setup` did not succeed within {} s; it last {why}", limit.as_secs())
        }
    };
    Err(Failure::environment(message)
        .hint(format!("its output is in {}", log.display()))
        .hint("it is repeated until it exits with 0, for as long as `start_limit` allows"))
}

/// Runs the set-up command until it succeeds, and returns whether it did. Keeps its last failure in `failure`. The
/// output goes to the file `log` until that is full. The output of a successful attempt is written even then.
fn repeat_setup(
    command: &RetriedCommand,
    log: &Path,
    journal: &Journal,
    failure: &Mutex<Option<String>>,
    is_over: &dyn Fn() -> bool,
) -> bool {
    let log = SetupLog::create(log, journal.secrets().clone());
    let mut attempt = 0;
    while !is_over() {
        attempt += 1;
        let heading = format!("--- attempt {attempt}\n");
        log.write_unless_full(heading.as_bytes());
        let output = command.attempt_logged(is_over, &|bytes| log.write_unless_full(bytes));
        if log.is_full() && output.is_success() {
            log.write((heading + &output.text()).as_bytes());
        }

        if output.is_success() || output.is_cancelled() {
            return output.is_success();
        }

        let how = output.failure();
        let earlier = failure.lock().replace(how.clone());
        if ServerFault::find(&how).is_some() && earlier.as_ref() != Some(&how) {
            journal.record(Observed::CommandFailed { node: None, error: format!("`setup` {how}") });
        }
        if output.is_hopeless() {
            break;
        }
        std::thread::sleep(SETUP_PAUSE);
    }
    false
}

/// The output of the set-up command. Write errors are ignored: the log is for the user, and no
/// check reads it.
struct SetupLog {
    file: Option<Mutex<MaskedWriter<File>>>,
    written_bytes: Cell<u64>,
}

impl SetupLog {
    fn create(path: &Path, secrets: Secrets) -> Self {
        let file = Confined::entry(path).create().ok();
        let file = file.map(|file| Mutex::new(MaskedWriter::new(file, secrets)));
        Self { file, written_bytes: Cell::new(0) }
    }

    fn is_full(&self) -> bool {
        self.written_bytes.get() >= SETUP_LOG_LIMIT_BYTES
    }

    fn write(&self, bytes: &[u8]) {
        self.written_bytes.set(self.written_bytes.get() + bytes.len() as u64);
        if let Some(file) = &self.file {
            let _ = file.lock().append(bytes);
        }
    }

    fn write_unless_full(&self, bytes: &[u8]) {
        if self.is_full() {
            return;
        }
        self.write(bytes);
        if self.is_full() {
            self.write(b"\n(this log is full; only the end of a successful attempt follows)\n");
        }
    }
}

/// Waits until a node leads.
async fn elect(run: &RunContext<'_>, view: &ClusterView, limit: Duration) -> Result<(), Failure> {
    tracing::debug!(?limit, "waiting for a leader");
    let elected = view.first_leader();
    let what = || {
        format!("for a leader{}", view.last_error().map_or(String::new(), |why| format!(": {why}")))
    };

    let elected = tokio::select! {
        biased;
        elected = wait(run, limit, what, elected) => elected?,
        () = LeadershipWatch::await_restart(run) => {
            return Err(Failure::environment("the machine is too busy for the cluster to elect a leader"));
        }
    };

    let Some(leader) = elected else {
        let mut failure = Failure::environment(format!("no node led within {} s", limit.as_secs()))
            .details(view.last_error())
            .details(log_lines(run))
            .hint(format!("the logs of all nodes are in {}", run.folder.root().display()));
        failure.hints.extend(election_hint(run));
        return Err(failure);
    };

    if let Some(leader) = leader
        && view.tells_leaders()
    {
        run.emit(Event::Elected { leader: leader.node, term: leader.term });
    }
    Ok(())
}
