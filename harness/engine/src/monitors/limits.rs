//! Writes down each limit of the harness as soon as the run touches it, so that a killed run keeps it.

use super::memory::MemoryWatch;
use deploy::Deployment;
use deploy::launcher::Inspection;
use parking_lot::Mutex;
use records::RunFolder;
use records::disks::{self, DiskNote};
use records::limits::LimitNote;
use records::values::exit::Failure;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;

const INTERVAL: Duration = Duration::from_millis(100);
/// Connections and processes last longer and cost more to find, so only one of so many polls looks for them.
const POLLS_PER_SEARCH: u64 = 10;

/// Polls the deployment until it is finished or dropped.
pub(crate) struct LimitWatch {
    log: Arc<Mutex<LimitLog>>,
    task: JoinHandle<()>,
}

struct LimitLog {
    folder: RunFolder,
    polls: u64,
    memory: Option<MemoryWatch>,
    /// The notes that wait to be written.
    pending: Vec<LimitNote>,
    written: Vec<LimitNote>,
    /// The notes of the disks, from which `disks.json` is written.
    disks: Vec<DiskNote>,
}

impl LimitWatch {
    pub(crate) fn start(deployment: Deployment, folder: RunFolder) -> Result<Self, Failure> {
        if has_disks(&deployment) {
            disks::write(&folder, Vec::new())?;
        }
        let log = LimitLog {
            folder,
            polls: 0,
            memory: MemoryWatch::start(&deployment),
            pending: Vec::new(),
            written: Vec::new(),
            disks: Vec::new(),
        };
        let log = Arc::new(Mutex::new(log));
        let shared = Arc::clone(&log);
        let task = tokio::spawn(async move {
            // A simulated deployment has neither disks nor processes.
            while has_disks(&deployment)
                || deployment
                    .launcher()
                    .abilities()
                    .inspection
                    .and_then(Inspection::owner_pid)
                    .is_some()
            {
                // The next poll repeats a write that has failed, and the last one reports it.
                let _ = poll(&deployment, Arc::clone(&shared)).await;
                tokio::time::sleep(INTERVAL).await;
            }
        });
        Ok(Self { log, task })
    }

    /// Polls for the last time, writes the `further` note, and returns the notes of the disks.
    pub(crate) async fn finish(
        &self,
        deployment: &Deployment,
        further: Option<LimitNote>,
    ) -> Result<Vec<DiskNote>, Failure> {
        self.task.abort();
        self.log.lock().pending.extend(further);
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
    /// Writes a note for each kill, and for each other limit that the run has touched for the first time.
    fn poll(&mut self, deployment: &Deployment) -> io::Result<()> {
        let searches = self.polls.is_multiple_of(POLLS_PER_SEARCH);
        self.polls += 1;

        if let Some(memory) = &mut self.memory {
            self.pending.extend(memory.poll(deployment));
            if searches {
                memory.add_processes(deployment);
            }
        }
        while let Some(note) = self.pending.first() {
            note.append_to(&self.folder.limits())?;
            self.pending.remove(0);
        }

        if searches && let Some(note) = deployment.unix_connection() {
            self.add(note)?;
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

fn has_disks(deployment: &Deployment) -> bool {
    deployment.launcher().abilities().disks.is_some_and(|disks| disks.are_mounted())
}
