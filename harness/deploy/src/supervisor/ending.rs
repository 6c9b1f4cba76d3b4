//! Decides when a node has ended, and with which status.
//!
//! A node ends with its first process, or when its server crashes. Its other processes are then killed. A node that was
//! asked to shut down ends only with its last process, because a shell ends long before the server behind it.
//!
//! The readers of the server's output are spared for a while. They end by themselves when their pipe closes, and the
//! server's last words would be lost without them.

use super::child::Child;
use super::members::{Members, STATUS_LOST};
use super::tree::NodeTree;
use super::{ExitStatus, LEFT_PROCESSES};
use nix::sys::signal::Signal;
use nix::unistd::Pid;
use records::values::exit_status::RUST_PANIC;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// How long the readers are spared after all other processes have ended.
const DRAIN_LIMIT: Duration = Duration::from_secs(1);

/// How far a node has come towards its end.
#[derive(Default)]
pub(super) struct NodeEnd {
    /// Once the node has been asked to shut down: the processes outside its group that have been asked too.
    asked: Option<BTreeSet<Pid>>,
    /// Whether some readers have not got SIGTERM yet.
    has_spared_readers: bool,
    /// How the first process ended.
    pub(super) first_status: Option<ExitStatus>,
    /// How the node ended, while its readers finish.
    status: Option<ExitStatus>,
    /// Since when only readers are left.
    drain_began: Option<Instant>,
}

impl NodeEnd {
    fn is_drain_over(&self) -> bool {
        self.drain_began.is_some_and(|began| began.elapsed() >= DRAIN_LIMIT)
    }

    /// Notes that the node is being killed. In a shutdown, it ends by this kill even if its first process is gone.
    pub(super) fn note_kill(&mut self) {
        if self.asked.take().is_some() && self.first_status.is_some() {
            self.first_status = Some(ExitStatus::Signal(libc::SIGKILL));
        }
    }
}

impl Child {
    /// Sends SIGTERM to the node's process group, except to its readers.
    pub(super) fn shut_down(&mut self, tree: &NodeTree) {
        let readers = self.spared_readers(tree);
        self.members.iter_mut().for_each(Members::begin_shutdown);
        self.end.asked.get_or_insert_default();
        self.end.has_spared_readers = !readers.is_empty();
        tree.terminate_group(&readers);
    }

    /// Takes the next step towards the node's end. Returns its status once nothing is left to wait for.
    pub(super) fn finish(&mut self, tree: &NodeTree) -> Option<ExitStatus> {
        let crash = self.members.as_ref().and_then(Members::crash);
        let first = crash.or(self.end.first_status)?;

        let readers = self.spared_readers(tree);
        // The readers have had their time, so they are now asked to end too.
        if self.end.is_drain_over() && std::mem::take(&mut self.end.has_spared_readers) {
            tree.terminate_group(&BTreeSet::new());
        }
        // In a shutdown without a crash, the node lasts until its last process has ended.
        if let (Some(asked), None) = (&mut self.end.asked, crash) {
            let left = tree.terminate_orphans(asked, &readers);
            if left.iter().all(|pid| readers.contains(pid)) {
                self.end.drain_began.get_or_insert_with(Instant::now);
            }
            if !left.is_empty() {
                return None;
            }
        }

        let has_left_processes = tree.signal_all(Signal::SIGKILL, &readers);
        // The status is decided once. Later calls only wait for the readers.
        if self.end.status.is_none() {
            let status = crash.unwrap_or_else(|| self.status_behind(first, has_left_processes));
            if has_left_processes && status.is_success() {
                self.log.append(LEFT_PROCESSES.as_bytes());
            }

            let may_pass = self.end.asked.is_some() || status.is_among(&self.restart_codes);
            let is_lost = self.members.as_ref().is_some_and(|members| members.is_status_lost);
            if is_lost && may_pass && status.is_obedient() {
                self.log.append(STATUS_LOST.as_bytes());
            }

            self.end.status = Some(status);
        }

        self.end.drain_began.get_or_insert_with(Instant::now);
        if readers.is_empty() && self.end.first_status.is_some() { self.end.status } else { None }
    }

    /// Returns the status of the server, unless the `first` process has chosen another one: a failure, or a 0 that
    /// `restart_on` lists in place of the server's exit code.
    fn status_behind(&self, first: ExitStatus, has_left_processes: bool) -> ExitStatus {
        let members = self.members.as_ref();
        let server = members.and_then(|members| members.server_status(has_left_processes));
        let Some(server) = server else { return first };
        let has_obeyed = self.end.asked.is_some() && first.is_signal(libc::SIGTERM);
        let hides_server = match server {
            ExitStatus::Signal(signal) => first.is_success() || first.is_signal(signal),
            RUST_PANIC => first.is_success(),
            ExitStatus::Code(_) => first.is_success() && !first.is_among(&self.restart_codes),
        };
        if has_obeyed || hides_server { server } else { first }
    }

    /// Returns the readers that are still running, unless their time is over.
    fn spared_readers(&mut self, tree: &NodeTree) -> BTreeSet<Pid> {
        match &mut self.members {
            Some(members) if !self.end.is_drain_over() => {
                members.look(tree.roots());
                members.readers()
            }
            _ => BTreeSet::new(),
        }
    }
}
