//! Runs one of the user's programs once, on the clients' host or in a service, and records how it ended.

use super::collector::{AssertionCollector, Source};
use deploy::launcher::{ClientsHost, Location};
use parking_lot::Mutex;
use recording::recorder::Recorder;
use records::{Ending, ProgramRole, ProgramRun, Stated};
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use systems::{ClientNotes, CommandOutput, NodeCommand};

/// One of the user's programs.
#[derive(Clone)]
pub(crate) struct UserProgram {
    pub(super) name: String,
    pub(super) role: ProgramRole,
    /// `None` if the program runs on this machine.
    pub(super) service: Option<Arc<dyn Location>>,
    pub(super) command: NodeCommand,
}

impl UserProgram {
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
    pub(super) collector: Arc<AssertionCollector>,
    pub(super) notes: Arc<dyn ClientNotes>,
    /// The variables that every program gets.
    pub(super) environment: Vec<(String, String)>,
    /// How many executions have begun.
    pub(super) executions: AtomicU64,
    /// The execution that last wrote to the log.
    pub(super) last_logged: Mutex<Option<u64>>,
    /// The first driver that did not run to its end, and how it ended.
    pub(super) cut_short: Mutex<Option<String>>,
    /// The names of the programs that have asked for a quiet period.
    pub(super) askers: Mutex<BTreeSet<String>>,
}

impl Runner {
    /// Runs a program until it ends or `is_over` completes. Dropping the future ends the program too.
    pub(super) async fn run(
        self: &Arc<Self>,
        program: &UserProgram,
        is_over: impl Future<Output = ()>,
    ) -> Ending {
        // Nothing is sent: dropping `stop` tells the thread to end the program.
        let (stop, stopped) = std::sync::mpsc::channel::<()>();
        let runner = Arc::clone(self);
        let program = program.clone();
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

    /// Returns whether a program must wait before its next execution, so that faults get their turn.
    pub(super) fn holds_back(&self, program: &UserProgram) -> bool {
        self.askers.lock().contains(&program.name) && !self.collector.quiet.have_faults_resumed()
    }

    /// Runs a program on this thread, and records how it ended.
    fn execute(&self, program: &UserProgram, is_over: &dyn Fn() -> bool) -> Ending {
        let location = program.service.as_deref().unwrap_or(&self.machine);
        let source = Source { name: program.name.clone(), node: location.node() };
        let began = self.recorder.now();
        let (ending, has_started) =
            self.attempt(program, location, &source, is_over).unwrap_or_else(|error| {
                (
                    Ending::Broken { why: format!("got no folder for its assertions: {error}") },
                    false,
                )
            });
        if has_started && program.role.works() && is_cut_short(&ending, program.service.is_some()) {
            self.cut_short.lock().get_or_insert_with(|| format!("{} {ending}", program.name));
        }
        let run = ProgramRun { role: program.role, began, ending: ending.clone() };
        self.collector.record(&source, Stated::Program(run));
        ending
    }

    /// Runs a program and reads its assertions. Returns how it ended, and whether it had started.
    fn attempt(
        &self,
        program: &UserProgram,
        location: &dyn Location,
        source: &Source,
        is_over: &dyn Fn() -> bool,
    ) -> std::io::Result<(Ending, bool)> {
        // Each execution has its own files, because old SDKs truncate them when they start.
        let number = self.executions.fetch_add(1, Ordering::Relaxed);
        let mut command = program.command.clone();
        command.env.extend(self.environment.iter().cloned());
        command.env.push(("HARNESS_EXECUTION".to_owned(), number.to_string()));
        let (command, files) = location.prepare(command, number)?;

        files.iter().for_each(|file| self.collector.watch(file.clone(), source.clone()));
        let output = command.attempt_logged(is_over, &|bytes| self.log(program, number, bytes));
        let has_started = location.finish(number, output.is_cancelled());
        let ending = ending(&output, has_started);

        let is_whole = !is_cut_short(&ending, program.service.is_some());
        files.iter().for_each(|file| self.collector.finish_program(file, is_whole));
        location.remove_folder(number);

        let has_asked_for_quiet = self.collector.quiet.take_asker(number);
        if has_asked_for_quiet {
            self.askers.lock().insert(program.name.clone());
        }
        Ok((ending, has_started))
    }

    /// Adds output to the clients' log, under the program's name unless the same execution wrote last.
    fn log(&self, program: &UserProgram, execution: u64, bytes: &[u8]) {
        let mut last = self.last_logged.lock();
        let is_continued = last.replace(execution) == Some(execution);
        let heading = if is_continued { String::new() } else { format!("--- {}\n", program.name) };
        self.notes.log_output(&[heading.as_bytes(), bytes].concat());
    }
}

/// Returns whether a program may have been ended in the middle of its work. The engine reports the end of a container
/// as an exit code of the programs in it.
fn is_cut_short(ending: &Ending, is_in_container: bool) -> bool {
    match ending {
        Ending::Passed => false,
        Ending::Failed { .. } => is_in_container,
        Ending::Broken { .. } | Ending::Stopped => true,
    }
}

/// Classifies how a program ended.
///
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
