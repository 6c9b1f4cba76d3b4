//! Prepares what a run needs of this machine: the plan in its folder, the supervisor and the async runtime.

use crate::monitors::memory;
use crate::phases::start::{Launch, RunSetup};
use crate::run::{run, write_error};
use crate::{Host, NewClient, RunOptions, RunResult, Signals};
use deploy::supervisor::{Supervisor, open_files};
use deploy::{Deployment, mounts};
use plans::Plan;
use recording::recorder::RunClock;
use records::event::{NullSink, Sink};
use records::values::exit::Failure;
use records::{RunFolder, write_json};
use std::sync::Arc;
use std::time::Duration;
use tracing::debug;
use verdict::VerdictDocument;

/// How long a run in a test waits for its threads to end.
const EMBEDDED_SHUTDOWN_LIMIT: Duration = Duration::from_secs(10);

/// Executes `plan` in `folder`, which exists and is empty.
///
/// # Errors
/// Fails if the harness or its environment fails, and records the verdict as `error`. If the
/// history contains a violation, the violation is reported instead.
pub fn execute(
    plan: &Plan,
    folder: &RunFolder,
    options: &RunOptions,
    sink: Arc<dyn Sink>,
    signals: &Signals,
) -> Result<RunResult, Failure> {
    execute_in(&Host::Harness, plan, folder, options, sink, signals)
}

/// Like [`execute`], in the process of a user's test. The memory limit applies to the check alone.
pub fn execute_embedded(
    plan: &Plan,
    folder: &RunFolder,
    options: &RunOptions,
    client: Option<NewClient>,
) -> Result<RunResult, Failure> {
    execute_in(&Host::Test(client), plan, folder, options, Arc::new(NullSink), &Signals::none())
}

/// Starts the supervisor and the async runtime, and executes the run on them.
fn execute_in(
    host: &Host,
    plan: &Plan,
    folder: &RunFolder,
    options: &RunOptions,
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
pub(crate) fn write_plan(plan: &Plan, folder: &RunFolder) -> Result<(), Failure> {
    plan.write_to(folder)?;
    Ok(write_json(&folder.verdict(), &VerdictDocument::provisional(&folder.name()))?)
}
