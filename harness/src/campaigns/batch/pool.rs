//! Executes runs in child processes, several at a time.
//!
//! A run that crashes or hangs affects no other run. The kernel kills the children if this process dies, and the
//! supervisor of each run then removes its nodes.

use super::command::RunCommand;
use crate::exact;
use engine::Signals;
use nix::sys::prctl;
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, getpid, getppid};
use records::values::duration;
use records::values::exit::{Exit, Failure};
use records::values::text::label;
use report::terminal::program;
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::{Output, Stdio};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::process::{Child, Command};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::watch;
use tokio::task::JoinSet;
use verdict::VerdictDocument;
use verdict::judging::error_document;

/// How long a run may take beyond its work phase. This exceeds the sum of the time limits of all other phases.
const GRACE: Duration = Duration::from_secs(900);
/// The same with `--hosts`, where a failed run also copies the data of its nodes back.
const GRACE_WITH_HOSTS: Duration = Duration::from_secs(2 * 3_600);

/// A run to execute.
pub(crate) struct RunOrder<T> {
    /// Comes back with the result.
    pub(crate) tag: T,
    pub(crate) command: RunCommand,
    /// The length of the work phase.
    pub(crate) time: Duration,
    /// Where the folder of the run goes.
    pub(crate) results: PathBuf,
    /// Where the run starts, if not in the current directory. All paths must then be absolute.
    pub(crate) directory: Option<PathBuf>,
}

/// What a child process reported.
pub(crate) struct RunEnd {
    /// An error if the child gave no verdict.
    pub(crate) document: VerdictDocument,
    pub(crate) exit: Exit,
    /// What the child printed on standard error.
    pub(crate) errors: String,
}

impl RunEnd {
    /// Returns whether the run was stopped before it had found anything. Such a run counts nowhere.
    pub(crate) fn is_void(&self) -> bool {
        self.exit == Exit::Interrupted && self.document.failures.is_empty()
    }
}

/// The runs in progress, each with a caller-supplied tag. Dropping the pool kills them.
pub(super) struct RunPool<T> {
    running: JoinSet<(T, RunEnd)>,
    runtime: Runtime,
    signals: Signals,
    is_stopping: watch::Sender<bool>,
}

impl<T: Send + 'static> RunPool<T> {
    pub(super) fn new(signals: &Signals) -> Result<Self, Failure> {
        // The parent-death signal fires when the spawning thread exits, so spawn all children from the caller's thread.
        let runtime = Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(|e| Failure::environment(format!("the async runtime cannot start: {e}")))?;
        let signals = signals.clone();
        Ok(Self { running: JoinSet::new(), runtime, signals, is_stopping: watch::channel(false).0 })
    }

    pub(super) fn running(&self) -> usize {
        self.running.len()
    }

    /// Adds a run, which starts during the next wait.
    pub(super) fn add(&mut self, order: RunOrder<T>) {
        let RunOrder { tag, command, time, results, directory } = order;
        let command = command.with("results", results.display());
        let command = command.with_switch("json", true).with_switch("quiet", true);
        let grace = if command.value("hosts").is_some() { GRACE_WITH_HOSTS } else { GRACE };
        let time = if command.flags.contains_key("exact") { exact::time_limit(time) } else { time };
        let is_stopping = self.is_stopping.subscribe();
        let run = async move {
            let ended = execute(&command, directory, time + grace, is_stopping).await;
            let without_verdict =
                |why| RunEnd { document: failed(why), exit: Exit::Error, errors: String::new() };
            (tag, ended.unwrap_or_else(without_verdict))
        };
        self.running.spawn_on(run, self.runtime.handle());
    }

    /// Waits for at most `limit` until a run ends. A second signal kills all runs; the first is left to the caller.
    pub(super) fn wait_for(&mut self, limit: Duration) -> Option<(T, RunEnd)> {
        self.runtime.block_on(async {
            tokio::select! {
                biased;
                () = self.signals.reached(2) => self.running.shutdown().await,
                ended = self.running.join_next() => return ended?.ok(),
                () = tokio::time::sleep(limit) => {}
            }
            None
        })
    }

    /// Asks the runs in progress to heal, stop and judge what they have. Returns false if they were already asked.
    pub(super) fn stop(&self) -> bool {
        !self.is_stopping.send_replace(true)
    }
}

fn failed(why: String) -> VerdictDocument {
    error_document("", &Failure::environment(why))
}

/// Executes a run in a child process. Fails if the child cannot be started or read, or exceeds `limit`.
async fn execute(
    run: &RunCommand,
    directory: Option<PathBuf>,
    limit: Duration,
    mut is_stopping: watch::Receiver<bool>,
) -> Result<RunEnd, String> {
    let mut command = Command::new("/proc/self/exe");
    // The child names the program in its errors, which a series shows.
    command.arg0(program::path()).args(run.words()).env_remove("COLUMNS").stdin(Stdio::null());
    if let Some(directory) = directory {
        command.current_dir(&directory).env("PWD", directory);
    }

    // Ctrl-C must not reach the child, which would report a run that was cut short.
    command.process_group(0).kill_on_drop(true);
    let parent = getpid();
    let die_with_parent = move || {
        prctl::set_pdeathsig(Signal::SIGKILL)?;
        // No signal comes if the parent has died before the call above.
        if getppid() == parent { Ok(()) } else { Err(io::ErrorKind::BrokenPipe.into()) }
    };
    // SAFETY: the closure only makes system calls, and allocates nothing.
    unsafe { command.pre_exec(die_with_parent) };

    tracing::debug!("starting `{run}`");
    let child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
    let child = child.map_err(|e| format!("the run cannot start: {e}"))?;
    let output = tokio::time::timeout(limit, output(child, &mut is_stopping))
        .await
        .map_err(|_| format!("the run did not end within {}", duration::text(limit)))?
        .map_err(|e| format!("the output of the run cannot be read: {e}"))?;
    tracing::debug!("`{run}` ended ({})", output.status);

    let errors = String::from_utf8_lossy_owned(output.stderr);
    let document = serde_json::from_slice::<VerdictDocument>(&output.stdout).ok();
    let document = document.filter(|document| !document.provisional).unwrap_or_else(|| {
        let joined_errors: String = errors.lines().flat_map(|line| ["; ", line.trim()]).collect();
        failed(format!(
            "the run ended without a verdict ({}){}",
            output.status,
            label(&joined_errors, 600)
        ))
    });

    let exit = Exit::ALL.into_iter().find(|exit| output.status.code() == Some(exit.code().into()));
    // A child that has only just started does not catch the signal yet.
    let was_stopped_at_start =
        *is_stopping.borrow() && output.status.signal() == Some(Signal::SIGTERM as i32);
    let exit = exit.unwrap_or(if was_stopped_at_start { Exit::Interrupted } else { Exit::Error });
    Ok(RunEnd { document, exit, errors })
}

/// Collects the output of a child, and passes on the request to stop.
async fn output(mut child: Child, is_stopping: &mut watch::Receiver<bool>) -> io::Result<Output> {
    let stdout = read_all(child.stdout.take());
    let stderr = read_all(child.stderr.take());
    let status = async {
        tokio::select! {
            status = child.wait() => return status,
            _ = is_stopping.changed() => {}
        }
        if let Some(pid) = child.id() {
            let _ = kill(Pid::from_raw(pid.cast_signed()), Signal::SIGTERM);
        }
        child.wait().await
    };
    let (status, stdout, stderr) = tokio::try_join!(status, stdout, stderr)?;
    Ok(Output { status, stdout, stderr })
}

async fn read_all(pipe: Option<impl AsyncRead + Unpin>) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if let Some(mut pipe) = pipe {
        pipe.read_to_end(&mut bytes).await?;
    }
    Ok(bytes)
}
