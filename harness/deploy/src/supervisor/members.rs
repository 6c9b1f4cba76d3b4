//! Finds the server among the processes of a node, so that a wrapper cannot hide how the server ended.
//!
//! A *server* is a process that listens on a TCP port, and that no server has started. What a server starts is its own
//! business, and may end in any way. Until a server listens, the last command of the node's shell stands in for it.
//!
//! The processes are looked up in `/proc` at intervals. If that misses the server, or the kernel does not tell its
//! status, the node has the status of its first process.

use super::ExitStatus;
use super::inspection::{ExitWatch, ProcessInfo};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::collections::{BTreeMap, BTreeSet};
use std::os::fd::{AsFd, BorrowedFd};
use std::time::{Duration, Instant};

/// The line that the supervisor adds to the log when a new server follows one that has failed.
pub(crate) const SERVER_REPLACED: &str =
    "harness: the server had ended, and its wrapper has started it again\n";
/// The line that it adds when a wrapper may have hidden a crash.
pub(crate) const STATUS_LOST: &str = "harness: the kernel did not tell how the server ended\n";

/// The pause between two looks grows with the age of the node, between these limits.
const SHORTEST_PAUSE: Duration = Duration::from_millis(1);
const LONGEST_PAUSE: Duration = Duration::from_millis(100);
/// The pause between two looks while a server runs.
const SERVING_PAUSE: Duration = Duration::from_secs(1);
/// The most processes of a node whose exits are watched. Each takes a descriptor.
const WATCH_LIMIT: usize = 32;

/// What a process does for its node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Job {
    /// A shell with only shells above it.
    Shell,
    /// Any other program with only shells above it.
    Command,
    Server,
    /// A descendant of a server.
    Helper,
    /// It reads the output of another process, as `tee` does.
    Reader,
    Other,
}

/// The processes of one node, from one start to its end.
pub(super) struct Members {
    first: Pid,
    began: Instant,
    next_look: Instant,
    jobs: BTreeMap<Pid, Job>,
    watches: BTreeMap<Pid, ExitWatch>,
    has_served: bool,
    /// Whether a server has failed since the last look.
    has_server_failed: bool,
    /// Once the node is ending, no process becomes a server. An orphan may only have inherited its socket.
    is_ending: bool,
    /// How the last server, or else the last command, has ended.
    last_status: Option<ExitStatus>,
    /// Whether the last server has ended with an unknown status.
    pub(super) is_status_lost: bool,
    /// The signal by which a server has crashed.
    crash: Option<ExitStatus>,
}

impl Members {
    pub(super) fn new(first: Pid) -> Self {
        Self {
            first,
            began: Instant::now(),
            next_look: Instant::now(),
            jobs: BTreeMap::new(),
            watches: BTreeMap::new(),
            has_served: false,
            has_server_failed: false,
            is_ending: false,
            last_status: None,
            is_status_lost: false,
            crash: None,
        }
    }

    pub(super) fn next_look(&self) -> Instant {
        self.next_look
    }

    /// Returns descriptors that become readable when a watched process ends.
    pub(super) fn fds(&self) -> impl Iterator<Item = BorrowedFd<'_>> {
        self.watches.values().map(AsFd::as_fd)
    }

    /// Gives a job to each process below the `roots`, which are children of the supervisor. Returns a line for the
    /// log if a new server has replaced one that may have failed.
    pub(super) fn look(&mut self, roots: Vec<Pid>) -> Option<&'static str> {
        let mut mark = None;
        let processes = ProcessInfo::below(roots);
        self.jobs.retain(|pid, _| kill(*pid, None).is_ok() || self.watches.contains_key(pid));

        for process in &processes {
            let job = self.job_of(process, &processes);
            let earlier = self.jobs.insert(process.pid, job);
            if job == Job::Server && earlier != Some(job) {
                mark = mark.or(self.note_server());
            }
            if !matches!(job, Job::Shell | Job::Command | Job::Server) {
                self.watches.remove(&process.pid);
            } else if !self.watches.contains_key(&process.pid) && self.watches.len() < WATCH_LIMIT {
                self.watches.extend(ExitWatch::open(process.pid).map(|watch| (process.pid, watch)));
            }
        }

        let lacks_server = self.with_job(Job::Server).is_empty();
        if std::mem::take(&mut self.has_server_failed) && lacks_server {
            self.release_readers();
        }

        // Until a server is found, search often at first, and less often as the node gets older.
        let pause = if lacks_server {
            (self.began.elapsed() / 8).clamp(SHORTEST_PAUSE, LONGEST_PAUSE)
        } else {
            SERVING_PAUSE
        };
        self.next_look = Instant::now() + pause;
        mark
    }

    /// Forgets how the last server ended, because there is a new one. Returns the line for the log, if any.
    fn note_server(&mut self) -> Option<&'static str> {
        let had_served = std::mem::replace(&mut self.has_served, true);
        let was_lost = std::mem::take(&mut self.is_status_lost);
        match self.last_status.take() {
            Some(status) if had_served && !status.is_obedient() => Some(SERVER_REPLACED),
            _ => was_lost.then_some(STATUS_LOST),
        }
    }

    /// Decides the job of a process. Its parent already has one.
    fn job_of(&self, process: &ProcessInfo, all: &[ProcessInfo]) -> Job {
        let job = |pid| self.jobs.get(&pid).copied();
        // The job that an earlier search gave this process.
        let known = job(process.pid);
        let parent = process.parent.and_then(job);
        let is_orphan = process.parent.is_none() && process.pid != self.first;
        let writers = Vec::from_iter(all.iter().filter(|other| other.writes_to(process)));
        let is_helper = matches!(parent, Some(Job::Server | Job::Helper))
            || known == Some(Job::Helper)
            || (is_orphan && known.is_none() && self.has_served);

        if writers.iter().any(|writer| job(writer.pid) == Some(Job::Server)) {
            Job::Reader
        } else if is_helper && known != Some(Job::Reader) {
            Job::Helper
        } else if known == Some(Job::Server) || (!self.is_ending && process.is_listening()) {
            Job::Server
        } else if !writers.is_empty() || [known, parent].contains(&Some(Job::Reader)) {
            Job::Reader
        } else if is_orphan {
            known.unwrap_or(Job::Other)
        } else if parent.is_some_and(|parent| parent != Job::Shell) {
            Job::Other
        } else if process.is_shell {
            Job::Shell
        } else {
            Job::Command
        }
    }

    fn with_job(&self, wanted: Job) -> BTreeSet<Pid> {
        self.jobs.iter().filter(|(_, job)| **job == wanted).map(|(pid, _)| *pid).collect()
    }

    pub(super) fn readers(&self) -> BTreeSet<Pid> {
        self.with_job(Job::Reader)
    }

    /// Notes that the node was asked to shut down. What has ended before says nothing about the shutdown.
    pub(super) fn begin_shutdown(&mut self) {
        self.is_ending = true;
        if !self.has_served {
            self.last_status = None;
        }
    }

    /// Notes the exits of the watched processes.
    pub(super) fn collect_exits(&mut self) {
        let ended = self.watches.iter().filter(|(_, watch)| watch.has_ended());
        for (pid, status) in Vec::from_iter(ended.map(|(pid, watch)| (*pid, watch.status()))) {
            self.note_exit(pid, status);
        }
    }

    /// Notes the exit of a child of the supervisor, after the exits that came before it.
    pub(super) fn note_reaped(&mut self, pid: Pid, status: ExitStatus) {
        self.watches.remove(&pid);
        self.collect_exits();
        self.note_exit(pid, Some(status));
    }

    /// Notes the exit of a process, if it is a member. Its status may be unknown.
    fn note_exit(&mut self, pid: Pid, status: Option<ExitStatus>) {
        self.watches.remove(&pid);
        self.is_ending |= pid == self.first;
        let has_failed = status.is_some_and(|status| !status.is_success());
        match self.jobs.remove(&pid) {
            Some(Job::Server) => {
                self.last_status = status;
                self.is_status_lost = status.is_none();
                self.crash = self.crash.or(status.filter(|status| status.is_crash_signal()));
                self.next_look = Instant::now();
                self.has_server_failed = has_failed && !self.is_ending;
            }
            Some(Job::Command) if !self.has_served => self.last_status = status,
            // A shell may have become a command since the last look.
            Some(Job::Shell) if !self.has_served && has_failed && !self.is_ending => {
                self.last_status = status;
            }
            _ => {}
        }
    }

    /// Kills the helpers that keep the pipe of a failed server open. The shell would wait for its reader forever.
    fn release_readers(&self) {
        let readers = ProcessInfo::below(self.readers());
        for helper in ProcessInfo::below(self.with_job(Job::Helper)) {
            if readers.iter().any(|reader| helper.writes_to(reader)) {
                // An error only means that the process has ended.
                let _ = kill(helper.pid, Signal::SIGKILL);
            }
        }
    }

    pub(super) fn crash(&self) -> Option<ExitStatus> {
        self.crash
    }

    /// Returns how the server ended. A command cannot stand in for it if the node `has_left_processes`, because the
    /// server may be one of those.
    pub(super) fn server_status(&self, has_left_processes: bool) -> Option<ExitStatus> {
        if self.has_served || !has_left_processes { self.last_status } else { None }
    }
}
