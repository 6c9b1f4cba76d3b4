//! The supervisor process: a single thread with a poll loop, and no async runtime.
//!
//! It runs as `harness guardian --socket-fd N`, which only [`super::Supervisor::start`] uses. When
//! the harness is gone, the supervisor kills and reaps all its descendants and exits. It does not
//! restart nodes, judge exits or write files. It only opens or masks the logs of the nodes, and
//! at the end removes the files and runs the command that it was told to.

use super::child::{self, Child};
use super::disks::DiskProcess;
use super::members::Members;
use super::message::{self, LineBuffer, NodeSignal, Notice, Request};
use super::stop_schedule::StopSchedule;
use super::tree::{self, NodeTree};
use super::{ExitStatus, LAST_COMMAND_LIMIT};
use faults::CpuShare;
use history::NodeId;
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::{SigSet, Signal, kill, killpg};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;
use records::values::secrets::{Secret, Secrets};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{ErrorKind, Read, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// How long to wait for all descendants to end after SIGKILL.
const REAP_LIMIT: Duration = Duration::from_millis(1500);
/// How many unsent bytes to buffer at most if the harness stops reading.
const OUTBOX_LIMIT_BYTES: usize = 1024 * 1024;
/// The maximum time between two iterations of the loop, in milliseconds, so that every wait has a
/// limit.
const TICK_MS: u16 = 1000;
/// How often to check for remaining descendants, in milliseconds.
const REAP_PAUSE_MS: u16 = 5;

/// Why the loop ended. The nodes are killed in every case.
#[derive(Debug, thiserror::Error)]
enum StopReason {
    /// The harness closed its socket or died.
    #[error("the harness is gone")]
    HarnessGone,
    /// The harness violated the protocol or stopped reading.
    #[error("the harness broke the protocol: {0}")]
    Protocol(String),
    /// A required system call failed.
    #[error("{0}: {1}")]
    System(&'static str, Errno),
    /// The disk process ended or could not be started.
    #[error("the disks under the nodes: {0}")]
    Disks(String),
}

/// Serves `socket` until the harness is gone. Then kills and reaps all descendants, removes the requested files, and
/// runs the last command, if any. Returns whether all descendants have ended and that command has succeeded.
pub(super) fn serve(socket: UnixStream, disks: Option<OwnedFd>) -> bool {
    let mut supervisor = SupervisorProcess {
        socket,
        incoming: LineBuffer::default(),
        outbox: Vec::new(),
        children: BTreeMap::new(),
        disks: None,
        disks_socket: disks,
        files_to_remove: Vec::new(),
        folders_to_remove: Vec::new(),
        last_command: None,
        secrets: Vec::new(),
    };

    let ending = match supervisor.prepare() {
        Ok(signals) => supervisor.run(&signals),
        Err(ending) => ending,
    };

    let reason = ending.to_string();
    // Errors are ignored: if the harness is gone, nobody reads this message.
    let _ = supervisor.send(&Notice::Leaving { reason });
    let _ = supervisor.flush();

    supervisor.kill_all();
    let nothing_left = supervisor.reap_all();
    supervisor.children.clear();
    supervisor.remove_files();

    let last_command_succeeded = match supervisor.last_command {
        Some(args) => child::run_own(&args, LAST_COMMAND_LIMIT),
        None => true,
    };
    last_command_succeeded && nothing_left
}

struct SupervisorProcess {
    socket: UnixStream,
    incoming: LineBuffer,
    outbox: Vec<u8>,
    /// The live children, by process id.
    children: BTreeMap<i32, Child>,
    disks: Option<DiskProcess>,
    /// The socket for the disk process, until that process is started.
    disks_socket: Option<OwnedFd>,
    /// The files to remove at the end.
    files_to_remove: Vec<PathBuf>,
    /// The folders to remove at the end.
    folders_to_remove: Vec<PathBuf>,
    /// The arguments of the command to run at the end.
    last_command: Option<Vec<String>>,
    /// What is masked in the logs of new children.
    secrets: Vec<Secret>,
}

impl SupervisorProcess {
    /// Makes this process a subreaper, and blocks signals so that they can be read from a
    /// descriptor. SIGCHLD is handled; terminal and session signals are ignored.
    fn prepare(&mut self) -> Result<SignalFd, StopReason> {
        nix::sys::prctl::set_child_subreaper(true)
            .map_err(|errno| StopReason::System("become subreaper", errno))?;
        let mut signals = SigSet::empty();
        for signal in [
            Signal::SIGCHLD,
            Signal::SIGINT,
            Signal::SIGTERM,
            Signal::SIGHUP,
            Signal::SIGQUIT,
            Signal::SIGTSTP,
            Signal::SIGPIPE,
        ] {
            signals.add(signal);
        }
        signals.thread_block().map_err(|errno| StopReason::System("block signals", errno))?;
        self.socket
            .set_nonblocking(true)
            .map_err(|error| StopReason::System("set up the socket", errno_of(&error)))?;
        SignalFd::with_flags(&signals, SfdFlags::SFD_NONBLOCK | SfdFlags::SFD_CLOEXEC)
            .map_err(|errno| StopReason::System("open a signalfd", errno))
    }

    fn run(&mut self, signals: &SignalFd) -> StopReason {
        let started = self.send(&Notice::Started).and_then(|()| self.flush());
        if let Err(ending) = started {
            return ending;
        }
        loop {
            if let Err(ending) = self.run_once(signals) {
                return ending;
            }
        }
    }

    /// Waits for an event, and then checks every source of events. An idle child costs one read.
    fn run_once(&mut self, signals: &SignalFd) -> Result<(), StopReason> {
        self.wait(signals)?;
        while matches!(signals.read_signal(), Ok(Some(_))) {}
        self.apply_stop_schedules();
        self.forward_ready_lines()?;
        self.children.values_mut().for_each(|child| child.log.copy());
        self.reap()?;
        self.report_exits()?;
        self.read_requests()?;
        self.flush()
    }

    fn wait(&self, signals: &SignalFd) -> Result<(), StopReason> {
        let mut interest = PollFlags::POLLIN;
        interest.set(PollFlags::POLLOUT, !self.outbox.is_empty());
        let mut watched = vec![
            PollFd::new(self.socket.as_fd(), interest),
            PollFd::new(signals.as_fd(), PollFlags::POLLIN),
        ];
        for child in self.children.values() {
            let pipes = child.ready_fd().into_iter().chain(child.log.fd());
            let exits = child.members.iter().flat_map(Members::fds);
            watched.extend(pipes.chain(exits).map(|fd| PollFd::new(fd, PollFlags::POLLIN)));
        }
        match poll(&mut watched, PollTimeout::from(self.tick_ms())) {
            Ok(_) | Err(Errno::EINTR) => Ok(()),
            Err(errno) => Err(StopReason::System("poll", errno)),
        }
    }

    /// Forwards the ready lines that have arrived.
    fn forward_ready_lines(&mut self) -> Result<(), StopReason> {
        let mut lines = Vec::new();
        for (pid, child) in &mut self.children {
            if let Some(line) = child.take_ready_line() {
                let node = child.node;
                let pid = *pid;
                lines.push(Notice::Ready { node, pid, line });
            }
        }
        lines.iter().try_for_each(|notice| self.send(notice))
    }

    /// Reaps all children that have ended.
    fn reap(&mut self) -> Result<(), StopReason> {
        loop {
            let (pid, status) = match waitpid(None, Some(WaitPidFlag::WNOHANG)) {
                Ok(WaitStatus::Exited(pid, code)) => (pid, ExitStatus::Code(code)),
                Ok(WaitStatus::Signaled(pid, signal, _)) => {
                    (pid, ExitStatus::Signal(signal as i32))
                }
                Ok(WaitStatus::StillAlive) | Err(Errno::ECHILD) => return Ok(()),
                Ok(_) | Err(Errno::EINTR) => continue,
                Err(errno) => return Err(StopReason::System("wait for a child", errno)),
            };
            if self.disks.as_ref().is_some_and(|disks| disks.pid == pid.as_raw()) {
                return Err(StopReason::Disks(format!("their process ended ({status})")));
            }
            for members in self.children.values_mut().flat_map(|child| &mut child.members) {
                members.note_reaped(pid, status);
            }
            if let Some(child) = self.children.get_mut(&pid.as_raw()) {
                child.end.first_status = Some(status);
            }
        }
    }

    /// Follows the processes of each node, and reports the nodes that have ended.
    fn report_exits(&mut self) -> Result<(), StopReason> {
        for pid in Vec::from_iter(self.children.keys().copied()) {
            let Some((child, tree)) = self.child_with_tree(pid) else { continue };
            if let Some(members) = &mut child.members {
                members.collect_exits();
                if members.next_look() <= Instant::now()
                    && let Some(mark) = members.look(tree.roots())
                {
                    child.log.append(mark.as_bytes());
                }
            }
            let Some(status) = child.finish(&tree) else { continue };
            let node = child.node;
            // This completes the log, before the harness hears of the exit.
            self.children.remove(&pid);
            self.send(&Notice::Exited { node, pid, status })?;
        }
        Ok(())
    }

    fn read_requests(&mut self) -> Result<(), StopReason> {
        let mut buffer = [0u8; 16 * 1024];
        loop {
            let count = match self.socket.read(&mut buffer) {
                Ok(0) => return Err(StopReason::HarnessGone),
                Ok(count) => count,
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(()),
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                Err(_) => return Err(StopReason::HarnessGone),
            };
            let lines = self
                .incoming
                .push(&buffer[..count])
                .map_err(|error| StopReason::Protocol(error.to_string()))?;
            for line in lines {
                let request = serde_json::from_slice(&line)
                    .map_err(|error| StopReason::Protocol(error.to_string()))?;
                self.handle(request)?;
            }
        }
    }

    /// Carries out a request and sends the reply. The reply has the `pid` 0 if the request concerns no process.
    fn handle(&mut self, request: Request) -> Result<(), StopReason> {
        let notice = match request {
            Request::Spawn { id, spawn, surroundings } => match self.spawn(spawn, *surroundings) {
                Ok(pid) => Notice::Spawned { id, pid },
                Err(reason) => Notice::Failed { id, reason },
            },
            Request::Signal { id, node, signal } => match self.signal(node, signal) {
                Ok(pid) => Notice::Done { id, pid },
                Err(reason) => Notice::Failed { id, reason },
            },
            Request::Ration { id, node, ration: share } => match self.set_cpu_share(node, share) {
                Ok(pid) => Notice::Done { id, pid },
                Err(reason) => Notice::Failed { id, reason },
            },
            Request::RemoveAtEnd { id, files } => {
                self.files_to_remove.extend(files);
                Notice::Done { id, pid: 0 }
            }
            Request::RemoveFolderAtEnd { id, folder } => {
                self.folders_to_remove.push(folder);
                Notice::Done { id, pid: 0 }
            }
            Request::RunAtEnd { id, args } => {
                self.last_command = Some(args);
                Notice::Done { id, pid: 0 }
            }
            Request::Mask { id, secret } => {
                self.secrets.push(secret);
                Notice::Done { id, pid: 0 }
            }
            Request::Disks { id, is_private, user } => {
                Notice::Done { id, pid: self.start_disks(is_private, user.as_deref())? }
            }
        };

        self.send(&notice)
    }

    fn start_disks(&mut self, is_private: bool, user: Option<&Path>) -> Result<i32, StopReason> {
        let missing = || StopReason::Protocol("there is no socket for disks".to_owned());
        let socket = self.disks_socket.take().ok_or_else(missing)?;
        let disks = DiskProcess::start(&socket, is_private, user).map_err(|error| {
            StopReason::Disks(format!("start their process in a mount namespace: {error}"))
        })?;
        Ok(self.disks.insert(disks).pid)
    }

    fn spawn(
        &mut self,
        mut spawn: message::Spawn,
        surroundings: message::Surroundings,
    ) -> Result<i32, String> {
        if self.child_of(spawn.node).is_some() {
            return Err(format!("{} is running already", spawn.node));
        }
        let secrets = Secrets::new(self.secrets.clone());
        let join_disks = self
            .disks
            .as_ref()
            .map(|disks| disks.preparation(&mut spawn, surroundings.disk.clone()));
        let (pid, child) = child::start(&spawn, surroundings, secrets, join_disks)?;
        self.children.insert(pid, child);
        Ok(pid)
    }

    /// Signals all processes of a node, and notes whether it is shutting down. Returns the ID of its first process.
    fn signal(&mut self, node: NodeId, signal: NodeSignal) -> Result<i32, String> {
        let not_running = || format!("{node} is not running");
        let pid = self.child_of(node).ok_or_else(not_running)?;
        let (child, tree) = self.child_with_tree(pid).ok_or_else(not_running)?;
        // Remove the stop schedule, so that its next signal does not undo this one.
        child.stop_schedule = None;
        let signal = match signal {
            NodeSignal::Terminate => {
                child.shut_down(&tree);
                return Ok(pid);
            }
            NodeSignal::Kill => {
                child.end.note_kill();
                Signal::SIGKILL
            }
            NodeSignal::Stop => Signal::SIGSTOP,
            NodeSignal::Continue => Signal::SIGCONT,
        };
        tree.signal_all(signal, &BTreeSet::new());
        Ok(pid)
    }

    /// Sets or removes a node's CPU limit. A throttled node alternates between running and being
    /// stopped, and runs first.
    fn set_cpu_share(&mut self, node: NodeId, share: Option<CpuShare>) -> Result<i32, String> {
        let pid = self.signal(node, NodeSignal::Continue)?;
        if let (Some(child), Some(share)) = (self.children.get_mut(&pid), share) {
            child.stop_schedule = Some(StopSchedule::start(share, Instant::now()));
        }
        Ok(pid)
    }

    /// Stops or resumes every throttled node whose current phase is over.
    fn apply_stop_schedules(&mut self) {
        let now = Instant::now();
        let due = self.children.iter_mut().filter_map(|(pid, child)| {
            Some((*pid, child.stop_schedule.as_mut()?.next_signal(now)?))
        });
        for (pid, signal) in due.collect::<Vec<_>>() {
            if let Some((_, tree)) = self.child_with_tree(pid) {
                tree.signal_all(signal, &BTreeSet::new());
            }
        }
    }

    fn child_with_tree(&mut self, leader: i32) -> Option<(&mut Child, NodeTree)> {
        let disks = self.disks.as_ref().map(|disks| disks.pid);
        let started = self.children.keys().copied().chain(disks).collect();
        let child = self.children.get_mut(&leader)?;
        let is_leader_reaped = child.end.first_status.is_some();
        let tree = NodeTree { leader, is_leader_reaped, marks: child.marks.clone(), started };
        Some((child, tree))
    }

    /// Returns the poll timeout: the time until the next scheduled stop, resume or look at a node's processes, capped at
    /// [`TICK_MS`].
    fn tick_ms(&self) -> u16 {
        let now = Instant::now();
        let schedules = self.children.values().filter_map(|child| child.stop_schedule.as_ref());
        let looks = self.children.values().flat_map(|child| &child.members).map(|members| {
            let left = members.next_look().saturating_duration_since(now);
            u16::try_from(left.as_micros().div_ceil(1000)).unwrap_or(TICK_MS)
        });
        schedules.map(|schedule| schedule.left_ms(now)).chain(looks).fold(TICK_MS, u16::min)
    }

    /// Removes the registered files and folders. Errors are ignored: a file may already be gone, and there is
    /// nobody to report to.
    fn remove_files(&self) {
        let files = self.files_to_remove.iter().filter(|file| !file.is_dir());
        for path in files.chain(&self.folders_to_remove) {
            let _ = faults::disk::Confined::entry(path).remove();
        }
    }

    fn child_of(&self, node: NodeId) -> Option<i32> {
        self.children.iter().find(|(_, child)| child.node == node).map(|(pid, _)| *pid)
    }

    fn send(&mut self, notice: &Notice) -> Result<(), StopReason> {
        let line =
            message::line(notice).map_err(|error| StopReason::Protocol(error.to_string()))?;
        if self.outbox.len() + line.len() > OUTBOX_LIMIT_BYTES {
            return Err(StopReason::Protocol("it does not read".to_owned()));
        }
        self.outbox.extend_from_slice(&line);
        Ok(())
    }

    fn flush(&mut self) -> Result<(), StopReason> {
        while !self.outbox.is_empty() {
            match self.socket.write(&self.outbox) {
                Ok(0) => return Err(StopReason::HarnessGone),
                Ok(count) => drop(self.outbox.drain(..count)),
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(()),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(_) => return Err(StopReason::HarnessGone),
            }
        }
        Ok(())
    }

    /// Sends SIGKILL to every process group, which also ends stopped processes.
    fn kill_all(&self) {
        for (pid, _) in self.children.iter().filter(|(_, child)| child.end.first_status.is_none()) {
            // ESRCH only means that the group has already ended.
            let _ = killpg(Pid::from_raw(*pid), Signal::SIGKILL);
        }
    }

    /// Reaps all descendants. Any that left their process group are reparented to this subreaper
    /// when their parents exit, and are then killed.
    fn reap_all(&self) -> bool {
        let deadline = Instant::now() + REAP_LIMIT;
        loop {
            match waitpid(None, Some(WaitPidFlag::WNOHANG)) {
                Err(Errno::ECHILD) => return true,
                Ok(WaitStatus::StillAlive) => {
                    if Instant::now() >= deadline {
                        return false;
                    }
                    for pid in tree::children(Pid::this()) {
                        let _ = kill(pid, Signal::SIGKILL);
                    }
                    // A poll without descriptors only sleeps.
                    let _ = poll(&mut [], PollTimeout::from(REAP_PAUSE_MS));
                }
                Ok(_) | Err(_) => {}
            }
        }
    }
}

fn errno_of(error: &std::io::Error) -> Errno {
    Errno::from_raw(error.raw_os_error().unwrap_or(0))
}
