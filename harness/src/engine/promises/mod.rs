//! The user's own promises: assertions of nodes and programs, programs as the workload, and checks after the last heal.
//!
//! | module | contents |
//! |---|---|
//! | `collector` | reads the assertions of all sources and records them; `tail` follows one file, `sdk` parses one line |
//! | `template` | finds the programs of a test template |
//! | `runner` | runs one program once |
//! | `drivers` | repeats programs during the work |
//!
//! A single program is treated as a template with one serial driver, and a check as an `eventually_` program. This
//! module only records; `verdicts::promises` judges.

mod collector;
mod drivers;
mod runner;
mod sdk;
mod tail;
mod template;

pub(super) use collector::Collector;
pub(super) use drivers::Drivers;
pub(super) use runner::Program;

use super::context::{RunContext, showing};
use super::opening::{show_wait, wait};
use crate::deployment::Deployment;
use crate::deployment::launcher::ClientsHost;
use crate::records::recorder::Recorder;
use crate::records::{Ending, ProgramRole, RunFolder, Stated};
use crate::systems::compose::TEMPLATES;
use crate::systems::{OwnCommand, PROGRAMS};
use crate::values::exit::Failure;
use collector::Source;
use runner::Runner;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long a check may take, unless the recovery limit is longer.
const CHECK_LIMIT: Duration = Duration::from_secs(120);
/// How long drivers may go on after the last heal.
const GRACE: Duration = Duration::from_secs(2);
/// The same if a `finally_` program needs them to end by themselves.
const GRACE_FOR_FINALLY: Duration = Duration::from_secs(60);

/// Starts to read the assertions of all nodes and containers.
pub(super) fn collect(
    deployment: &Deployment,
    folder: &RunFolder,
    recorder: Arc<Recorder>,
) -> Arc<Collector> {
    let collector = Collector::start(recorder, folder.assertions());
    for (name, node, file) in deployment.assertion_files() {
        collector.watch(file, Source { name, node });
    }
    collector
}

/// The user's programs of one run. There may be none.
pub(super) struct Programs {
    runner: Arc<Runner>,
    all: Vec<Program>,
}

impl Programs {
    /// Finds the programs, and runs the one that must precede the work.
    ///
    /// # Errors
    /// There is nothing to run, or the first program does not pass within `limit`.
    pub(super) async fn open(run: &RunContext<'_>, limit: Duration) -> Result<Self, Failure> {
        let runner = Arc::new(Runner {
            machine: ClientsHost {
                host: run.deployment.clients_host(),
                folder: run.folder.clone(),
            },
            recorder: Arc::clone(&run.worker_context.recorder),
            collector: Arc::clone(&run.collector),
            notes: run.notes.clone(),
            environment: environment(run),
            last_logged: parking_lot::Mutex::default(),
            executions: 0.into(),
        });
        let mut all = run.load.programs(run, limit).await?;
        let own = run.deployment.tested_system().profile().programs.check.as_ref();
        match (run.plan.anchored_programs().check, own) {
            (Some(path), _) => all.push(Program::at(&path, ProgramRole::Eventually)),
            (None, Some(own)) => all.push(of_system(run, "check", own, ProgramRole::Eventually)?),
            (None, None) => {}
        }
        for first in all.iter().filter(|one| one.role == ProgramRole::First) {
            let (name, ran) = (&first.name, runner.run(first, std::future::pending()));
            let ending = wait(run, limit, || format!("for {name}"), ran).await?;
            if ending != Some(Ending::Passed) {
                let message = format!("`{name}` {}", ending.unwrap_or(Ending::Stopped));
                let log = run.folder.clients_log();
                return Err(Failure::environment(message)
                    .hint(format!("its output is in {}", log.display())));
            }
        }
        Ok(Self { runner, all })
    }

    /// Starts the programs that work beside the faults.
    pub(super) fn drive(&self, run: &RunContext<'_>) -> Drivers {
        Drivers::start(&self.runner, &self.all, run.plan.clients.total(), run.plan.seed)
    }

    /// Ends the drivers after the last heal, and lets the system `rest` if a check follows. Returns whether all drivers
    /// ended by themselves.
    pub(super) async fn settle(
        &self,
        run: &RunContext<'_>,
        drivers: Drivers,
        rest: Duration,
    ) -> bool {
        let has = |role| self.all.iter().any(|one| one.role == role);
        let grace = if has(ProgramRole::Finally) { GRACE_FOR_FINALLY } else { GRACE };
        let rest = if self.all.iter().any(|one| one.role.checks()) { rest } else { Duration::ZERO };
        let both = async { tokio::join!(drivers.finish(grace), tokio::time::sleep(rest)) };
        !shown(run, "for the programs to end and the nodes to recover", both).await.0
    }

    /// Runs the checks, one after the other. `are_drivers_done` is the result of [`Self::settle`].
    pub(super) async fn check(&self, run: &RunContext<'_>, are_drivers_done: bool) {
        let limit = CHECK_LIMIT.max(run.plan.recovery_limit);
        for program in self.all.iter().filter(|one| one.role.checks()) {
            if program.role == ProgramRole::Finally && !are_drivers_done {
                let seconds = GRACE_FOR_FINALLY.as_secs();
                let text = format!(
                    "it was not run, because a driver did not end within {seconds} s of the last heal"
                );
                let source = Source { name: program.name.clone(), node: None };
                run.collector.record(&source, Stated::Gap { text });
                continue;
            }
            let ran = self.runner.run(program, tokio::time::sleep(limit));
            shown(run, &format!("for {}", program.name), ran).await;
        }
    }
}

/// Awaits `step`, and shows meanwhile `what` the run is waiting for.
async fn shown<T>(run: &RunContext<'_>, what: &str, step: impl Future<Output = T>) -> T {
    let began = Instant::now();
    showing(step, || show_wait(&*run.sink, run.elapsed(), began, what.to_owned())).await
}

/// Returns the programs of the workload: from the command line, from the system's file, or from its containers.
pub(super) async fn workload(
    run: &RunContext<'_>,
    limit: Duration,
) -> Result<Vec<Program>, Failure> {
    let own = &run.deployment.tested_system().profile().programs;
    let path = run.plan.anchored_programs().workload.or_else(|| own.template.clone());
    let (place, files) = match (path, &own.workload) {
        (Some(path), _) if path.is_dir() => {
            (path.display().to_string(), template::files_on_machine(&path))
        }
        (Some(path), _) => return Ok(vec![Program::at(&path, ProgramRole::SerialDriver)]),
        (None, Some(own)) => {
            return Ok(vec![of_system(run, "workload", own, ProgramRole::SerialDriver)?]);
        }
        (None, None) => (format!("{TEMPLATES}/* of any container"), files_in_services(run).await),
    };
    let is_in_containers = files.iter().any(|file| file.service.is_some());
    let programs = template::choose(files, &mut run.plan.seed.stream("template")).map_err(|why| {
        Failure::usage(format!("workload `{PROGRAMS}` finds no test template to run in {place}: {why}"))
            .hint("`harness help promises` says how to name programs, and `harness help compose` how to add a client")
    })?;
    let what = || "for a container to say `setup_complete`".to_owned();
    if is_in_containers && wait(run, limit, what, run.collector.setup_complete()).await?.is_none() {
        run.warn(format!("no container said `setup_complete` within {} s", limit.as_secs()));
    }
    Ok(programs)
}

async fn files_in_services(run: &RunContext<'_>) -> Vec<template::TemplateFile> {
    let deployment = run.deployment.clone();
    let list = move || deployment.launcher().run_in_services(&template::listing_line());
    let listings = tokio::task::spawn_blocking(list).await.unwrap_or_default();
    listings
        .iter()
        .flat_map(|(location, text)| template::files_in_listing(Some(location), text))
        .collect()
}

/// Returns the program under the `key` of the system's file.
fn of_system(
    run: &RunContext<'_>,
    key: &str,
    own: &OwnCommand,
    role: ProgramRole,
) -> Result<Program, Failure> {
    let find = |name: &String| {
        let missing = || Failure::usage(format!("`programs.{key}`: there is no service `{name}`"));
        run.deployment.launcher().service(name).ok_or_else(missing)
    };
    let service = own.service.as_ref().map(find).transpose()?;
    Ok(Program { name: format!("programs.{key}"), role, service, command: own.command.clone() })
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
