//! The user's own promises: assertions of nodes and programs, programs as the workload, and checks after the last heal.
//!
//! | module | contents |
//! |---|---|
//! | `collector` | reads the assertions of all sources and records them; `sdk` parses one line, after `repair` if need be |
//! | `template` | finds the programs of a test template |
//! | `execution` | runs one program once |
//! | `drivers` | repeats programs during the work |
//! | `entry_points` | watches containers whose entry points are the workload |
//! | `quiet` | stops the faults for a while, when a program asks for that |
//!
//! A single program is treated as a template with one serial driver, and a check as an `eventually_` program. This
//! module only records; the crate `verdict` judges.

mod collector;
mod drivers;
mod entry_points;
mod execution;
mod quiet;
mod repair;
mod sdk;
mod template;

pub(super) use collector::AssertionCollector;
pub(super) use drivers::Drivers;
pub(super) use execution::UserProgram;

use super::context::{RunContext, showing};
use super::waiting::{show_wait, wait};
use collector::Source;
use deploy::launcher::{ClientsHost, EntryPoint};
use deploy::{DeploySettings, assertions};
use entry_points::EntryPoints;
use execution::Runner;
use recording::recorder::Recorder;
use records::values::exit::Failure;
use records::values::text::label;
use records::{Ending, ProgramRole, ResultsError, RunFolder, Stated};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use systems::compose::TEMPLATES;
use systems::{Lifecycle, OwnCommand, OwnPrograms, PROGRAMS};
use tokio::time::Instant;

/// How long a check may take, unless the recovery limit is longer.
const CHECK_LIMIT: Duration = Duration::from_secs(120);
/// How long drivers may go on after the last heal.
const GRACE: Duration = Duration::from_secs(2);
/// The same if a `finally_` program needs them to end by themselves.
const GRACE_FOR_FINALLY: Duration = Duration::from_secs(60);

/// Starts to read the assertions of all nodes and containers. This must precede their start, because they may
/// overwrite what they state first.
pub(super) fn collect(
    settings: &DeploySettings,
    folder: &RunFolder,
    recorder: Arc<Recorder>,
) -> std::io::Result<Arc<AssertionCollector>> {
    let collector = AssertionCollector::start(recorder, folder.assertions())?;
    for (name, node, file) in assertions::writers(settings, folder) {
        for file in assertions::files(file) {
            collector.watch(file, Source { name: name.clone(), node });
        }
    }
    Ok(collector)
}

/// The user's programs of one run. There may be none.
pub(super) struct Programs {
    runner: Arc<Runner>,
    /// The programs of the workload.
    all: Vec<UserProgram>,
    /// The check of the command line or of the system's file.
    check: Option<UserProgram>,
    entry_points: Option<Arc<EntryPoints>>,
}

impl Programs {
    /// Finds the programs, and runs the one that must precede the work.
    ///
    /// # Errors
    /// There is nothing to run, or the first program does not pass within `limit`.
    pub(super) async fn open(run: &RunContext<'_>, limit: Duration) -> Result<Self, Failure> {
        let runner = Arc::new(new_runner(run));
        let hooks = run.nemesis_hooks.clone();
        run.collector.quiet.serve(move || !hooks.active().is_empty());
        let all = run.load.programs(run, limit).await?;
        let is_left_to_containers = all.is_empty() && run.plan.has_only_programs();
        let entry_points = is_left_to_containers.then(|| Arc::new(entry_points(run)));
        let check = check_program(run)?;
        if !run.plan.has_only_programs() {
            warn_of_unused_templates(run).await;
        }
        let uses_clients_host = all.iter().chain(&check).any(|program| program.service.is_none());
        if uses_clients_host {
            let path = run.folder.stop_faults();
            runner.machine.open().map_err(ResultsError::io("write", &path))?;
        }
        for first in all.iter().filter(|program| program.role == ProgramRole::First) {
            run_first(run, &runner, first, limit).await?;
        }
        Ok(Self { runner, all, check, entry_points })
    }

    /// Starts the programs that work beside the faults.
    pub(super) fn drive(&self, run: &RunContext<'_>) -> Drivers {
        let mut drivers =
            Drivers::start(&self.runner, &self.all, run.plan.clients.total(), run.plan.seed);
        if let Some(entry_points) = &self.entry_points {
            drivers.watch(Arc::clone(entry_points));
        }
        drivers
    }

    /// Ends the drivers after the last heal, and lets the system `rest` if a check follows.
    pub(super) async fn settle(&self, run: &RunContext<'_>, drivers: Drivers, rest: Duration) {
        let is_finally = self.last_check().is_some_and(|check| check.role == ProgramRole::Finally);
        let grace = if is_finally { GRACE_FOR_FINALLY } else { GRACE };
        let has_check = self.check.is_some() || self.last_check().is_some();
        let rest = tokio::time::sleep(if has_check { rest } else { Duration::ZERO });
        let both = async { tokio::join!(drivers.finish(grace), rest) };
        shown(run, "for the programs to end and the nodes to recover", both).await;
    }

    /// Runs the checks. That of a template comes last, because it may destroy the state of the system.
    pub(super) async fn check(&self, run: &RunContext<'_>) {
        let limit = CHECK_LIMIT.max(run.plan.recovery_limit);
        let last = self.last_check();
        for program in self.check.iter().chain(last) {
            let ran = self.runner.run(program, tokio::time::sleep(limit));
            shown(run, &format!("for {}", program.name), ran).await;
        }
        // If no check of the template could run because a driver was cut short, record that as a gap.
        let left_out = self.all.iter().find(|program| program.role.checks() && last.is_none());
        if let Some((program, why)) = left_out.zip(self.runner.cut_short.lock().clone()) {
            let text = format!(
                "it needs all drivers to run to their end, but {}; an `eventually_` program would run in its place",
                label(&why, 120)
            );
            let source = Source { name: program.name.clone(), node: None };
            run.collector.record(&source, Stated::Gap { text });
        }
    }

    /// Returns the first check of the template that may run after what has happened so far.
    fn last_check(&self) -> Option<&UserProgram> {
        let is_work_whole = self.runner.cut_short.lock().is_none();
        let may_run = |role| {
            role == ProgramRole::Eventually || (role == ProgramRole::Finally && is_work_whole)
        };
        self.all.iter().find(|program| may_run(program.role))
    }
}

fn new_runner(run: &RunContext<'_>) -> Runner {
    Runner {
        machine: ClientsHost { host: run.deployment.clients_host(), folder: run.folder.clone() },
        recorder: Arc::clone(&run.worker_context.recorder),
        collector: Arc::clone(&run.collector),
        notes: run.notes.clone(),
        environment: environment(run),
        last_logged: parking_lot::Mutex::default(),
        executions: 0.into(),
        cut_short: parking_lot::Mutex::default(),
        askers: parking_lot::Mutex::default(),
    }
}

/// Returns the check that the command line names, or else that of the system's file.
fn check_program(run: &RunContext<'_>) -> Result<Option<UserProgram>, Failure> {
    let own = own_programs(run);
    if let Some(path) = run.plan.anchored_programs().check {
        return Ok(Some(UserProgram::at(&path, ProgramRole::Eventually)));
    }
    let Some(command) = &own.check else { return Ok(None) };
    of_system(run, "check", command, ProgramRole::Eventually).map(Some)
}

fn entry_points(run: &RunContext<'_>) -> EntryPoints {
    EntryPoints {
        deployment: run.deployment.clone(),
        collector: Arc::clone(&run.collector),
        recorder: Arc::clone(&run.worker_context.recorder),
    }
}

async fn warn_of_unused_templates(run: &RunContext<'_>) {
    if !files_in_services(run).await.is_empty() {
        run.warn(format!(
            "the test templates in {TEMPLATES} do not run beside a built-in workload; `--workload {PROGRAMS}` runs them"
        ));
    }
}

/// Awaits `step`, and shows meanwhile `what` the run is waiting for.
async fn shown<T>(run: &RunContext<'_>, what: &str, step: impl Future<Output = T>) -> T {
    let began = Instant::now();
    showing(step, || show_wait(&*run.sink, run.elapsed(), began, what.to_owned())).await
}

/// Returns the programs of the workload: from the command line, from the system's file, or from its containers. Returns
/// none if the entry points of containers are the workload.
pub(super) async fn workload(
    run: &RunContext<'_>,
    limit: Duration,
) -> Result<Vec<UserProgram>, Failure> {
    // `own` holds the programs that the system itself names. The command line takes precedence.
    let own = own_programs(run);
    let path = run.plan.anchored_programs().workload.or_else(|| own.template.clone());
    let searches_containers = path.is_none();
    let (place, files) = match (path, &own.workload) {
        (Some(path), _) if path.is_dir() => {
            (path.display().to_string(), template::files_on_machine(&path))
        }
        (Some(path), _) => return Ok(vec![UserProgram::at(&path, ProgramRole::SerialDriver)]),
        (None, Some(own)) => {
            return Ok(vec![of_system(run, "workload", own, ProgramRole::SerialDriver)?]);
        }
        (None, None) => (format!("{TEMPLATES}/* of any container"), files_in_services(run).await),
    };

    // Without a template, the entry point of a container can be the workload.
    let is_in_containers = files.iter().any(|file| file.service.is_some());
    let containers = entry_points(run);
    let may_be_workload =
        |entry_point: &EntryPoint| entry_point.is_driver || entry_point.exit.is_none();
    let has_no_template = files.is_empty() && searches_containers;
    if has_no_template && containers.all().iter().any(may_be_workload) {
        await_setup(run, limit, containers.at_work()).await?;
        return Ok(Vec::new());
    }

    let programs = template::choose(files, &mut run.plan.seed.stream("template")).map_err(|why| {
        Failure::usage(format!("workload `{PROGRAMS}` finds no test template to run in {place}: {why}"))
            .hint("`harness help own-model` says how to name programs, and `harness help platforms` how to add a client")
    })?;
    if is_in_containers {
        await_setup(run, limit, std::future::pending()).await?;
    }
    Ok(programs)
}

/// Waits until a container says `setup_complete`. Only warns if `give_up` completes or `limit` passes first.
async fn await_setup(
    run: &RunContext<'_>,
    limit: Duration,
    give_up: impl Future<Output = ()>,
) -> Result<(), Failure> {
    let began = Instant::now();
    let what = || "for a container to say `setup_complete`".to_owned();
    let is_said = async {
        tokio::select! {
            biased;
            () = run.collector.setup_complete() => true,
            () = give_up => false,
        }
    };
    if wait(run, limit, what, is_said).await? != Some(true) {
        let seconds = began.elapsed().min(limit).as_secs();
        run.warn(format!("no container said `setup_complete` within {seconds} s"));
    }
    Ok(())
}

/// Runs a `first_` program, and fails unless it passes within `limit`.
async fn run_first(
    run: &RunContext<'_>,
    runner: &Arc<Runner>,
    first: &UserProgram,
    limit: Duration,
) -> Result<(), Failure> {
    let name = &first.name;
    let ran = runner.run(first, std::future::pending());
    let ending = wait(run, limit, || format!("for {name}"), ran).await?;
    if ending != Some(Ending::Passed) {
        let message = format!("`{name}` {}", ending.unwrap_or(Ending::Stopped));
        let log = run.folder.clients_log();
        return Err(
            Failure::environment(message).hint(format!("its output is in {}", log.display()))
        );
    }
    Ok(())
}

async fn files_in_services(run: &RunContext<'_>) -> Vec<template::TemplateFile> {
    let deployment = run.deployment.clone();
    let list = move || {
        deployment
            .services()
            .map(|services| services.run_in_services(&template::listing_line()))
            .unwrap_or_default()
    };
    let listings = tokio::task::spawn_blocking(list).await.unwrap_or_default();
    listings
        .iter()
        .flat_map(|(location, text)| template::files_in_listing(Some(location), text))
        .collect()
}

/// Returns the programs of the system. Those of a file may name paths of this run.
fn own_programs(run: &RunContext<'_>) -> OwnPrograms {
    let system = run.deployment.tested_system();
    system.lifecycle().map_or_else(|| system.profile().programs.clone(), Lifecycle::programs)
}

/// Returns the program under the `key` of the system's file.
fn of_system(
    run: &RunContext<'_>,
    key: &str,
    own: &OwnCommand,
    role: ProgramRole,
) -> Result<UserProgram, Failure> {
    let find = |name: &String| {
        let missing = || Failure::usage(format!("`programs.{key}`: there is no service `{name}`"));
        run.deployment.services().and_then(|services| services.service(name)).ok_or_else(missing)
    };
    let service = own.service.as_ref().map(find).transpose()?;
    Ok(UserProgram { name: format!("programs.{key}"), role, service, command: own.command.clone() })
}

/// Returns the variables that tell a program where the nodes are.
fn environment(run: &RunContext<'_>) -> Vec<(String, String)> {
    let addresses = run.deployment.program_addresses();
    let has_port = !run.deployment.tested_system().profile().nodes.is_port_unknown;
    let shown = |at: &SocketAddr| if has_port { at.to_string() } else { at.ip().to_string() };
    let endpoints: Vec<String> = addresses.values().map(shown).collect();
    vec![
        ("HARNESS_ENDPOINTS".to_owned(), endpoints.join(",")),
        ("HARNESS_SEED".to_owned(), run.plan.seed.derive("programs").to_string()),
    ]
}
