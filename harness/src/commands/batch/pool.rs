//! Executes runs in child processes, several at a time.
//!
//! A run that crashes or hangs affects no other run. The kernel kills the children if this process dies, and the
//! supervisor of each run then removes its nodes.

use super::command::RunCommand;
use crate::engine::Signals;
use crate::values::duration;
use crate::values::exit::Failure;
use crate::values::text::label;
use crate::verdicts::VerdictDocument;
use crate::verdicts::judging::error_document;
use nix::sys::{prctl, signal::Signal};
use nix::unistd::{getpid, getppid};
use std::io;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;
use tokio::process::Command;
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinSet;

/// How long a run may take beyond its work phase. This exceeds the sum of the time limits of all other phases.
const GRACE: Duration = Duration::from_secs(900);
/// The same with `--hosts`, where a failed run also copies the data of its nodes back.
const GRACE_WITH_HOSTS: Duration = Duration::from_secs(2 * 3_600);

/// The runs in progress, each with a caller-supplied tag. Dropping the pool kills them.
pub(crate) struct RunPool<T> {
    running: JoinSet<(T, VerdictDocument)>,
    runtime: Runtime,
    results: PathBuf,
    jobs: usize,
    signals: Signals,
}

impl<T: Send + 'static> RunPool<T> {
    /// Creates a pool that executes `jobs` runs at a time and puts their folders in `results`.
    pub(crate) fn new(results: &Path, jobs: u16, signals: &Signals) -> Result<Self, Failure> {
        // The parent-death signal fires when the spawning thread exits, so spawn all children from the caller's thread.
        let runtime = Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(|e| Failure::environment(format!("the async runtime cannot start: {e}")))?;
        let (results, jobs, signals) = (results.to_owned(), jobs.into(), signals.clone());
        Ok(Self { running: JoinSet::new(), runtime, results, jobs, signals })
    }

    pub(crate) fn has_room(&self) -> bool {
        self.running.len() < self.jobs
    }

    /// Adds a run whose work phase lasts `time`. It starts during the next [`Self::wait`].
    pub(crate) fn add(&mut self, tag: T, command: RunCommand, time: Duration) {
        let command = command.with("results", self.results.display());
        let command = command.with_switch("json", true).with_switch("quiet", true);
        let grace = if command.value("hosts").is_some() { GRACE_WITH_HOSTS } else { GRACE };
        let run = async move {
            let ended = execute(&command, time + grace).await;
            (tag, ended.unwrap_or_else(|why| error_document("", &Failure::environment(why))))
        };
        self.running.spawn_on(run, self.runtime.handle());
    }

    /// Waits until a run ends. Returns `None` if there is no run, or after SIGINT or SIGTERM.
    pub(crate) fn wait(&mut self) -> Option<(T, VerdictDocument)> {
        self.runtime.block_on(async {
            tokio::select! {
                biased;
                () = self.signals.reached(1) => None,
                ended = self.running.join_next() => ended?.ok(),
            }
        })
    }
}

async fn execute(run: &RunCommand, limit: Duration) -> Result<VerdictDocument, String> {
    let mut command = Command::new("/proc/self/exe");
    command.arg0("harness").args(run.words()).env_remove("COLUMNS").stdin(Stdio::null());
    // Ctrl-C must not reach the child, which would report a run that was cut short.
    command.process_group(0).kill_on_drop(true);
    let parent = getpid();
    let die_with_parent = move || {
        prctl::set_pdeathsig(Signal::SIGKILL)?;
        if getppid() == parent { Ok(()) } else { Err(io::ErrorKind::BrokenPipe.into()) }
    };
    // SAFETY: the closure only makes system calls, and allocates nothing.
    unsafe { command.pre_exec(die_with_parent) };
    tracing::debug!("starting `{run}`");
    let output = tokio::time::timeout(limit, command.output())
        .await
        .map_err(|_| format!("the run did not end within {}", duration::text(limit)))?
        .map_err(|e| format!("the run cannot start: {e}"))?;
    tracing::debug!("`{run}` ended ({})", output.status);
    let document = serde_json::from_slice::<VerdictDocument>(&output.stdout).ok();
    document.filter(|document| !document.provisional).ok_or_else(|| {
        let errors = String::from_utf8_lossy(&output.stderr);
        let said: String = errors.lines().flat_map(|line| ["; ", line.trim()]).collect();
        format!("the run ended without a verdict ({}){}", output.status, label(&said, 600))
    })
}
