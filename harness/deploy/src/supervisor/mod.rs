//! The supervisor: a small process that owns every process of a run, so that nothing outlives the
//! harness, however the harness ends.
//!
//! [`Supervisor::start`] runs this program again as `harness guardian`, in its own session, so that
//! signals from the terminal do not reach it. The supervisor holds one end of a socket pair and is a
//! subreaper. It starts nodes on request, each in its own process group, and reports when they end.
//! The harness closes the other end of the pair when it exits or is killed. The supervisor then sends
//! SIGKILL to every process group, including stopped ones, reaps the processes and exits.
//!
//! There are two further safeguards. The kernel kills the nodes if the supervisor dies
//! (`PR_SET_PDEATHSIG`), and the harness notices a dead supervisor by its closed socket.
//!
//! Invariants:
//!
//! - The harness never signals a process itself. Only the supervisor reaps the processes, so only it
//!   can be sure that a process ID has not been reused.
//! - Every wait has a time limit, and every line and queue has a maximum size.
//! - The supervisor starts with an exec and not as a plain fork, so it can be started while the
//!   threads of an async runtime exist.
//!
//! With simulated disks, the supervisor first enters its own mount namespace. Mounts in
//! it are invisible to other processes, and the namespace ends with its last process. The supervisor
//! then starts `harness disk` in this namespace, and the harness talks to that process directly. If
//! the disk process ends, the run ends too, because the nodes would otherwise fail through no fault
//! of their own.
//!
//! Containers are not descendants of the supervisor. It removes them by a last command, which it runs
//! after it has reaped everything else.
//!
//! The supervisor does not restart nodes, and does not decide which exits were caused by faults; the
//! deployment does both.
//!
//! `launch` starts the supervisor.

mod child;
pub(super) mod confinement;
mod disks;
mod ending;
pub mod evidence;
mod inspection;
mod launch;
mod log;
mod members;
mod message;
pub mod open_files;
mod process;
mod stop_schedule;
mod tree;
mod workplace;

pub(super) use inspection::ExitWatch;
pub(crate) use launch::is_socket;
pub use launch::{Args, execute};
pub(super) use members::{SERVER_REPLACED, STATUS_LOST};
pub(crate) use message::{NamespacePaths, Surroundings};
pub use message::{NodeSignal, Spawn};
pub use records::values::exit_status::ExitStatus;
pub(super) use tree::NodeMarks;

use faults::CpuShare;
use history::NodeId;
use message::{LineBuffer, Notice, Request};
use parking_lot::{Condvar, Mutex};
use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::os::unix::net::{UnixDatagram, UnixStream};
use std::path::PathBuf;
use std::process::Child;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use systems::call::wait_or_kill;

/// The `argv[0]` of helper processes if the executable is not the `harness` program, but a test that links this crate.
/// Such a process executes its command before `main`; see `testing`.
pub const EMBEDDED_NAME: &str = "harness-embedded";
/// The `argv[0]` of helper processes otherwise.
const PROGRAM_NAME: &str = "harness";

/// The line that the supervisor adds to the log of a child that ended with exit code 0 and left processes behind. The log
/// also arrives from other hosts.
pub(super) const LEFT_PROCESSES: &str =
    "harness: the command has ended, so the processes that it left were killed\n";

/// The timeout for a request to the supervisor.
const REPLY_LIMIT: Duration = Duration::from_secs(5);
/// The timeout for the supervisor to kill all nodes and exit.
const EXIT_LIMIT: Duration = Duration::from_secs(3);
/// The timeout of the command that the supervisor runs at the end.
const LAST_COMMAND_LIMIT: Duration = Duration::from_secs(120);

/// An error in the supervisor or in the connection to it.
#[derive(Debug, thiserror::Error)]
pub enum SupervisorError {
    /// The supervisor could not be started.
    #[error("start the supervisor: {0}")]
    Start(#[source] std::io::Error),
    /// The supervisor has exited, and every node died with it.
    #[error("the supervisor is gone ({0}), and every node with it")]
    Gone(String),
    /// The supervisor refused a request.
    #[error("{0}")]
    Refused(String),
    /// The supervisor did not answer in time, or an expected event did not happen in time.
    #[error("{what} within {limit:?}")]
    Timeout {
        /// The missing event, such as "no reply …".
        what: String,
        /// The time limit.
        limit: Duration,
    },
    /// The supervisor or one of its descendants is still alive after the end of the run.
    #[error("the supervisor left something behind: {0}")]
    LeftRunning(String),
}

/// The exit of a node's process, which has been reaped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProcessExit {
    /// The node.
    pub node: NodeId,
    /// The process ID, which is no longer in use.
    pub pid: i32,
    /// How the process ended.
    pub status: ExitStatus,
}

/// A callback that runs on the reader thread whenever a node exits.
pub type ExitHook = Box<dyn Fn(ProcessExit) + Send + Sync>;

/// Which processes see the simulated disks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mounts {
    /// Only the descendants of the supervisor. The mounts end with them.
    Private,
    /// The same, but the disks wait for `Supervisor::start_disks`, because they may have to join the nodes' network.
    Deferred,
    /// All processes, such as a container engine. The last command must unmount the disks.
    Shared,
}

/// The harness's connection to its supervisor. Dropping it ends every node.
pub struct Supervisor {
    socket: UnixStream,
    writing: Mutex<u64>,
    process: Mutex<Option<Child>>,
    /// The socket to the disk process, if there is one.
    disks: Option<UnixDatagram>,
    disks_pid: OnceLock<i32>,
    has_last_command: AtomicBool,
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    state: Mutex<SupervisorState>,
    changed: Condvar,
    on_exit: Mutex<Option<ExitHook>>,
}

#[derive(Default)]
struct SupervisorState {
    /// Whether the supervisor has started. From then on, terminal signals cannot kill it.
    started: bool,
    /// Unread replies, by request ID.
    replies: BTreeMap<u64, Result<i32, String>>,
    /// The ready line of each running process, by process ID.
    ready: BTreeMap<i32, String>,
    /// How each process ended, by process ID, until a new process gets that ID.
    exits: BTreeMap<i32, ProcessExit>,
    /// Why the supervisor ended, if it did.
    gone: Option<String>,
}

impl Supervisor {
    /// Returns the ID of the disk process. The mounted disks are visible below its `/proc/PID/root`.
    pub(crate) fn disks_pid(&self) -> Option<i32> {
        self.disks_pid.get().copied()
    }

    /// Sets the callback for future node exits. It is called once per exit, in order, and before
    /// [`await_exit`](Self::await_exit) returns.
    pub fn on_exit(&self, hook: ExitHook) {
        *self.shared.on_exit.lock() = Some(hook);
    }

    /// Starts a node and returns its process ID.
    ///
    /// # Errors
    /// The node is already running, its program or log cannot be opened, or the supervisor has ended.
    pub fn spawn(&self, spawn: Spawn) -> Result<i32, SupervisorError> {
        self.spawn_in(spawn, Surroundings::default())
    }

    /// Like [`spawn`](Self::spawn), for a node that has surroundings of its own.
    pub(crate) fn spawn_in(
        &self,
        spawn: Spawn,
        surroundings: Surroundings,
    ) -> Result<i32, SupervisorError> {
        self.request(|id| Request::Spawn { id, spawn, surroundings: Box::new(surroundings) })
    }

    /// Sends a signal to a node's process group. Returns the node's process ID.
    ///
    /// # Errors
    /// The node is not running, or the supervisor has ended.
    pub fn signal(&self, node: NodeId, signal: NodeSignal) -> Result<i32, SupervisorError> {
        self.request(|id| Request::Signal { id, node, signal })
    }

    /// Throttles a node's CPU by alternately stopping and resuming its process group, or removes
    /// the limit. Returns the node's process ID. Any signal to the node also removes the limit.
    ///
    /// # Errors
    /// The node is not running, or the supervisor has ended.
    pub fn ration(&self, node: NodeId, share: Option<CpuShare>) -> Result<i32, SupervisorError> {
        self.request(|id| Request::Ration { id, node, ration: share })
    }

    /// Registers files to remove after every descendant of the supervisor has ended, however the run
    /// ends.
    ///
    /// # Errors
    /// The supervisor has ended.
    pub fn remove_at_end(&self, files: Vec<PathBuf>) -> Result<(), SupervisorError> {
        self.request(|id| Request::RemoveAtEnd { id, files }).map(drop)
    }

    /// Like [`remove_at_end`](Self::remove_at_end), for a folder with all that it holds.
    pub fn remove_folder_at_end(&self, folder: PathBuf) -> Result<(), SupervisorError> {
        self.request(|id| Request::RemoveFolderAtEnd { id, folder }).map(drop)
    }

    /// Sets the command of the harness that runs after every descendant of the supervisor has ended, however the run
    /// ends. If the command fails, so does [`close`](Self::close).
    pub(crate) fn run_at_end(&self, args: Vec<String>) -> Result<(), SupervisorError> {
        self.has_last_command.store(true, Ordering::Relaxed);
        self.request(|id| Request::RunAtEnd { id, args }).map(drop)
    }

    /// Waits for the line that a node writes when it is ready.
    ///
    /// # Errors
    /// [`SupervisorError::Refused`] if the node ended first, with its exit status, and
    /// [`SupervisorError::Timeout`] if neither happened within `limit`.
    pub fn await_ready(&self, pid: i32, limit: Duration) -> Result<String, SupervisorError> {
        self.shared.wait("no ready line", limit, |state| {
            if let Some(line) = state.ready.get(&pid) {
                return Some(Ok(line.clone()));
            }
            let exit = state.exits.get(&pid)?;
            let reason = format!("exited before it was ready ({})", exit.status);
            Some(Err(SupervisorError::Refused(reason)))
        })
    }

    /// Waits until a process has ended and has been reaped.
    ///
    /// # Errors
    /// The process did not end within `limit`, or the supervisor has ended.
    pub fn await_exit(&self, pid: i32, limit: Duration) -> Result<ProcessExit, SupervisorError> {
        self.shared.wait("no exit", limit, |state| state.exits.get(&pid).copied().map(Ok))
    }

    /// Returns the supervisor's process ID, or `None` once it has exited.
    #[must_use]
    pub fn pid(&self) -> Option<u32> {
        self.process.lock().as_ref().map(Child::id)
    }

    /// Returns the socket to the disk process, if there is one.
    #[must_use]
    pub fn disks(&self) -> Option<&UnixDatagram> {
        self.disks.as_ref()
    }

    /// Ends every node and the supervisor.
    ///
    /// # Errors
    /// [`SupervisorError::LeftRunning`] if the supervisor had to be killed or could not end all
    /// processes.
    pub fn close(&self) -> Result<(), SupervisorError> {
        self.end()
    }

    /// Sends a request under the next ID, and waits for the process ID in its reply.
    fn request(&self, request: impl FnOnce(u64) -> Request) -> Result<i32, SupervisorError> {
        let id = {
            // Only one thread writes at a time, so that lines do not interleave.
            let mut last_id = self.writing.lock();
            *last_id += 1;
            let line = message::line(&request(*last_id))
                .map_err(|error| SupervisorError::Refused(error.to_string()))?;
            if line.len() > message::LINE_LIMIT_BYTES {
                return Err(SupervisorError::Refused("the command is too long".to_owned()));
            }
            (&self.socket)
                .write_all(&line)
                .map_err(|error| self.shared.gone(&error.to_string()))?;
            *last_id
        };
        self.shared.wait("no reply from the supervisor", REPLY_LIMIT, |state| {
            let reply = state.replies.remove(&id)?;
            Some(reply.map_err(SupervisorError::Refused))
        })
    }

    fn end(&self) -> Result<(), SupervisorError> {
        let Some(mut process) = self.process.lock().take() else {
            return Ok(());
        };
        // An error means that the socket is already closed, which is the goal.
        let _ = self.socket.shutdown(std::net::Shutdown::Both);
        let mut limit = EXIT_LIMIT;
        if self.has_last_command.load(Ordering::Relaxed) {
            limit += LAST_COMMAND_LIMIT;
        }
        Err(SupervisorError::LeftRunning(match wait_or_kill(&mut process, limit) {
            Ok(Some(status)) if status.success() => return Ok(()),
            Ok(Some(status)) => status.to_string(),
            // The nodes die with the supervisor (`PR_SET_PDEATHSIG`).
            Ok(None) => "it did not exit".to_owned(),
            Err(error) => error.to_string(),
        }))
    }
}

impl Drop for Supervisor {
    fn drop(&mut self) {
        // Errors cannot be returned here. Callers that need them call `close`.
        let _ = self.end();
    }
}

impl Shared {
    /// Reads messages on the reader thread until the supervisor closes its socket or breaks the
    /// protocol.
    fn listen(&self, mut socket: UnixStream) {
        let mut lines = LineBuffer::default();
        let mut buffer = [0u8; 16 * 1024];
        let reason = loop {
            let count = match socket.read(&mut buffer) {
                Ok(0) => break "it closed its socket".to_owned(),
                Ok(count) => count,
                Err(error) if error.kind() == std::io::ErrorKind::Interrupted => continue,
                Err(error) => break error.to_string(),
            };
            let Ok(complete) = lines.push(&buffer[..count]) else {
                break "it sent too long a line".to_owned();
            };
            if let Some(reason) = complete.iter().find_map(|line| self.handle_line(line)) {
                break reason;
            }
        };
        self.state.lock().gone.get_or_insert(reason);
        self.changed.notify_all();
    }

    /// Handles a line. If the reader must stop, returns the reason.
    fn handle_line(&self, line: &[u8]) -> Option<String> {
        let notice = match serde_json::from_slice(line) {
            Ok(notice) => notice,
            Err(error) => return Some(format!("it sent something other than a notice: {error}")),
        };

        if let Notice::Exited { node, pid, status } = notice {
            // Call the hook before the state changes. The exit is then recorded before `await_exit`
            // returns.
            if let Some(hook) = self.on_exit.lock().as_ref() {
                hook(ProcessExit { node, pid, status });
            }
        }

        let mut state = self.state.lock();
        match notice {
            Notice::Started => state.started = true,
            Notice::Spawned { id, pid } => {
                // Process IDs are reused. An exit that is known by now is that of an earlier process.
                state.exits.remove(&pid);
                state.replies.insert(id, Ok(pid));
            }
            Notice::Done { id, pid } => drop(state.replies.insert(id, Ok(pid))),
            Notice::Failed { id, reason } => drop(state.replies.insert(id, Err(reason))),
            Notice::Ready { pid, line, .. } => drop(state.ready.insert(pid, line)),
            Notice::Exited { node, pid, status } => {
                state.ready.remove(&pid);
                state.exits.insert(pid, ProcessExit { node, pid, status });
            }
            Notice::Leaving { reason } => state.gone = Some(reason),
        }

        drop(state);
        self.changed.notify_all();
        None
    }

    /// Waits until `look` finds a result in the state. `what` names the missing event in a timeout.
    fn wait<T>(
        &self,
        what: &str,
        limit: Duration,
        mut look: impl FnMut(&mut SupervisorState) -> Option<Result<T, SupervisorError>>,
    ) -> Result<T, SupervisorError> {
        let deadline = Instant::now() + limit;
        let mut state = self.state.lock();
        loop {
            if let Some(found) = look(&mut state) {
                return found;
            }
            if let Some(reason) = &state.gone {
                return Err(SupervisorError::Gone(reason.clone()));
            }
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                let what = what.to_owned();
                return Err(SupervisorError::Timeout { what, limit });
            }
            self.changed.wait_for(&mut state, left);
        }
    }

    fn gone(&self, otherwise: &str) -> SupervisorError {
        let known = self.state.lock().gone.clone();
        SupervisorError::Gone(known.unwrap_or_else(|| otherwise.to_owned()))
    }
}

#[cfg(test)]
mod tests;
