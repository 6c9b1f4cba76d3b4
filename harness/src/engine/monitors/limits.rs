//! Writes down each limit of the harness as soon as the run touches it, so that a killed run keeps it.

use parking_lot::Mutex;
use records::disks::{self, DiskNote};
use records::limits::{Limit, LimitNote};
use records::values::exit::Failure;
use records::values::exit_status::ExitStatus;
use records::{ExitCause, RunFolder};
use runner::deployment::Deployment;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;

const INTERVAL: Duration = Duration::from_millis(100);
/// Connections last longer and cost more to find, so only one of so many polls looks for them.
const POLLS_PER_SOCKET_SEARCH: u64 = 10;

/// Polls the deployment until it is finished or dropped.
pub(in crate::engine) struct LimitWatch {
    log: Arc<Mutex<LimitLog>>,
    task: JoinHandle<()>,
}

struct LimitLog {
    folder: RunFolder,
    polls: u64,
    /// How many processes the kernel had killed for lack of memory when the run began.
    earlier_kills: Option<u64>,
    written: Vec<LimitNote>,
    /// The notes of the disks, from which `disks.json` is written.
    disks: Vec<DiskNote>,
}

impl LimitWatch {
    pub(in crate::engine) fn start(
        deployment: Deployment,
        folder: RunFolder,
    ) -> Result<Self, Failure> {
        if has_disks(&deployment) {
            disks::write(&folder, Vec::new())?;
        }
        let log = LimitLog {
            folder,
            polls: 0,
            earlier_kills: memory_kills(),
            written: Vec::new(),
            disks: Vec::new(),
        };
        let log = Arc::new(Mutex::new(log));
        let shared = Arc::clone(&log);
        let task = tokio::spawn(async move {
            // A simulated deployment has neither disks nor processes.
            while has_disks(&deployment) || deployment.launcher().owner_pid().is_some() {
                // The next poll repeats a write that has failed, and the last one reports it.
                let _ = poll(&deployment, Arc::clone(&shared)).await;
                tokio::time::sleep(INTERVAL).await;
            }
        });
        Ok(Self { log, task })
    }

    /// Polls for the last time, and returns the notes of the disks.
    pub(in crate::engine) async fn finish(
        &self,
        deployment: &Deployment,
    ) -> Result<Vec<DiskNote>, Failure> {
        self.task.abort();
        poll(deployment, Arc::clone(&self.log)).await.map_err(|error| {
            Failure::environment(format!("the run folder cannot be written: {error}"))
        })?;
        Ok(self.log.lock().disks.clone())
    }
}

impl Drop for LimitWatch {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl LimitLog {
    /// Writes a note for each limit that the run has touched for the first time.
    fn poll(&mut self, deployment: &Deployment) -> io::Result<()> {
        self.polls += 1;
        if self.polls.is_multiple_of(POLLS_PER_SOCKET_SEARCH)
            && let Some(note) = deployment.unix_connection()
        {
            self.add(note)?;
        }
        for exit in deployment.exits() {
            // A shell reports the signal of its child by a code.
            let is_killed =
                [ExitStatus::Signal(libc::SIGKILL), ExitStatus::Code(128 + libc::SIGKILL)]
                    .contains(&exit.status);
            if is_killed
                && exit.cause == ExitCause::Unexplained
                && memory_kills() > self.earlier_kills
            {
                let detail = format!(
                    "the kernel has killed a process for lack of memory, probably {}",
                    exit.node
                );
                self.add(LimitNote {
                    time: exit.at,
                    node: Some(exit.node),
                    limit: Limit::OutOfMemory,
                    detail,
                })?;
            }
        }
        if !has_disks(deployment) {
            return Ok(());
        }
        for node in deployment.nodes() {
            if let Some(note) = deployment.outside_data(node) {
                self.add(note)?;
            }
            for note in deployment.disk_notes(node) {
                let is_new = self.add(note.into())?;
                if is_new {
                    self.disks.push(note);
                    disks::write(&self.folder, self.disks.clone()).map_err(io::Error::other)?;
                }
            }
        }
        Ok(())
    }

    /// Writes a note if it is the first of its limit and node. Returns whether it was.
    fn add(&mut self, note: LimitNote) -> io::Result<bool> {
        if self.written.iter().any(|known| known.limit == note.limit && known.node == note.node) {
            return Ok(false);
        }
        note.append_to(&self.folder.limits())?;
        self.written.push(note);
        Ok(true)
    }
}

async fn poll(deployment: &Deployment, log: Arc<Mutex<LimitLog>>) -> io::Result<()> {
    deployment.spawn_blocking(move |deployment| log.lock().poll(deployment)).await?
}

/// Returns how many processes the kernel has killed for lack of memory since it started.
fn memory_kills() -> Option<u64> {
    let counters = std::fs::read_to_string("/proc/vmstat").ok()?;
    counters.lines().find_map(|line| line.strip_prefix("oom_kill ")?.parse().ok())
}

fn has_disks(deployment: &Deployment) -> bool {
    deployment.launcher().disks().is_some_and(|disks| disks.are_mounted())
}
