//! Runs one of the user's programs once, on the clients' host or in a service, and records how it ended.

use super::collector::{Collector, Source};
use crate::deployment::launcher::{ClientsHost, Location};
use crate::records::recorder::Recorder;
use crate::records::{Ending, ProgramRole, ProgramRun, Stated};
use crate::systems::{ClientNotes, CommandOutput, NodeCommand};
use parking_lot::Mutex;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// One of the user's programs.
#[derive(Clone)]
pub(in crate::engine) struct Program {
    pub(super) name: String,
    pub(super) role: ProgramRole,
    /// `None` if the program runs on this machine.
    pub(super) service: Option<Arc<dyn Location>>,
    pub(super) command: NodeCommand,
}

impl Program {
    /// Returns the executable file at `path` on this machine, without arguments.
    pub(super) fn at(path: &Path, role: ProgramRole) -> Self {
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let command = NodeCommand { program: path.to_owned(), args: Vec::new(), env: Vec::new() };
        Self { name, role, service: None, command }
    }
}

/// What all executions of programs in a run share.
pub(super) struct Runner {
    pub(super) machine: ClientsHost,
    pub(super) recorder: Arc<Recorder>,
    pub(super) collector: Arc<Collector>,
    pub(super) notes: Arc<dyn ClientNotes>,
    /// The variables that every program gets.
    pub(super) environment: Vec<(String, String)>,
    /// How many executions have begun.
    pub(super) executions: AtomicU64,
    /// The execution that last wrote to the log.
    pub(super) last_logged: Mutex<Option<u64>>,
}

impl Runner {
    /// Runs a program until it ends or `is_over` completes. Dropping the future ends the program too.
    pub(super) async fn run(
        self: &Arc<Self>,
        program: &Program,
        is_over: impl Future<Output = ()>,
    ) -> Ending {
        let (stop, stopped) = std::sync::mpsc::channel::<()>();
        let (runner, program) = (Arc::clone(self), program.clone());
        let mut execution = tokio::task::spawn_blocking(move || {
            let is_over = || stopped.try_recv() == Err(std::sync::mpsc::TryRecvError::Disconnected);
            runner.execute(&program, &is_over)
        });
        let ended = tokio::select! {
            ended = &mut execution => ended,
            () = is_over => {
                drop(stop);
                execution.await
            }
        };
        ended.unwrap_or_else(|error| Ending::Broken {
            why: format!("could not be watched: {error}"),
        })
    }

    fn execute(&self, program: &Program, is_over: &dyn Fn() -> bool) -> Ending {
        // Each execution has its own file, because the SDKs truncate it when they start.
        let number = self.executions.fetch_add(1, Ordering::Relaxed);
        let mut command = program.command.clone();
        command.env.extend(self.environment.iter().cloned());
        let location = program.service.as_deref().unwrap_or(&self.machine);
        let (command, file) = location.prepare(command, number);
        let source = Source { name: program.name.clone(), node: location.node() };
        let began = self.recorder.now();
        self.collector.watch(file.clone(), source.clone());
        let output = command.attempt_logged(is_over, &|bytes| self.log(program, number, bytes));
        let ending = ending(&output, location.finish(number, output.is_cancelled()));
        self.collector
            .finish_program(&file, matches!(ending, Ending::Passed | Ending::Failed { .. }));
        let run = ProgramRun { role: program.role, began, ending: ending.clone() };
        self.collector.record(&source, Stated::Program(run));
        ending
    }

    /// Adds output to the clients' log, under the program's name unless the same execution wrote last.
    fn log(&self, program: &Program, execution: u64, bytes: &[u8]) {
        let mut last = self.last_logged.lock();
        let is_continued = last.replace(execution) == Some(execution);
        let heading = if is_continued { String::new() } else { format!("--- {}\n", program.name) };
        self.notes.log_output(&[heading.as_bytes(), bytes].concat());
    }
}

/// Unless the program `has_started`, the exit code is that of the container engine.
fn ending(output: &CommandOutput, has_started: bool) -> Ending {
    if output.is_success() {
        Ending::Passed
    } else if output.is_cancelled() {
        Ending::Stopped
    } else if !has_started || output.is_hopeless() || output.is_killed() {
        Ending::Broken { why: output.failure() }
    } else {
        Ending::Failed { why: output.failure() }
    }
}
