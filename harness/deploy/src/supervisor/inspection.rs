//! Asks the kernel about processes that the supervisor has not started itself: what they are, and how they ended.

use super::ExitStatus;
use super::tree::children;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::unistd::Pid;
use recording::ProcessStat;
use std::collections::VecDeque;
use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, FromRawFd, OwnedFd};
use std::path::PathBuf;
use systems::OWN_PROGRAM;

const SHELLS: [&str; 7] = ["sh", "ash", "bash", "busybox", "dash", "ksh", "zsh"];
/// The state of a listening socket in `/proc/net/tcp`.
const LISTENING: &str = "0A";

/// A running process.
pub(super) struct ProcessInfo {
    pub(super) pid: Pid,
    /// `None` for a root of the search.
    pub(super) parent: Option<Pid>,
    /// The forks of the supervisor that enclose a sandbox count as shells too.
    pub(super) is_shell: bool,
    /// Standard input, unless it is a device.
    input: Option<PathBuf>,
    /// Standard output and standard error.
    outputs: [Option<PathBuf>; 2],
}

impl ProcessInfo {
    /// Returns the roots and their descendants, parents first.
    pub(super) fn below(roots: impl IntoIterator<Item = Pid>) -> Vec<Self> {
        let mut pending = VecDeque::from_iter(roots.into_iter().map(|pid| (pid, None)));
        let mut found = Vec::new();
        while let Some((pid, parent)) = pending.pop_front() {
            if let Some(process) = Self::read(pid, parent) {
                found.push(process);
                pending.extend(children(pid).into_iter().map(|child| (child, Some(pid))));
            }
        }
        found
    }

    fn read(pid: Pid, parent: Option<Pid>) -> Option<Self> {
        let link = |name| fs::read_link(format!("/proc/{pid}/{name}")).ok();
        let input = link("fd/0").filter(|path| !path.starts_with("/dev"));
        let outputs = ["fd/1", "fd/2"].map(link);
        // This comes last, because a process that is ending loses its program before its descriptors.
        let program = link("exe")?;
        let is_shell = SHELLS.iter().any(|shell| program.ends_with(shell))
            || fs::read_link(OWN_PROGRAM).is_ok_and(|own| own == program);
        Some(Self { pid, parent, is_shell, input, outputs })
    }

    pub(super) fn writes_to(&self, other: &Self) -> bool {
        self.pid != other.pid && other.input.is_some() && self.outputs.contains(&other.input)
    }

    /// Returns whether the process has a listening TCP socket.
    pub(super) fn is_listening(&self) -> bool {
        let entries =
            fs::read_dir(format!("/proc/{}/fd", self.pid)).into_iter().flatten().flatten();
        let links = entries.flat_map(|entry| fs::read_link(entry.path()));
        let inodes = Vec::from_iter(links.filter_map(|link| {
            Some(link.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.to_owned())
        }));
        let has_any =
            |table| listening_inodes(self.pid, table).any(|inode| inodes.contains(&inode));
        !inodes.is_empty() && (has_any("tcp") || has_any("tcp6"))
    }
}

/// Returns the listening sockets in a table of a process's network namespace. The table lists them first.
fn listening_inodes(pid: Pid, table: &str) -> impl Iterator<Item = String> + use<> {
    let file = File::open(format!("/proc/{pid}/net/{table}"));
    let rows = file.into_iter().flat_map(|file| BufReader::new(file).lines().skip(1));
    rows.map_while(Result::ok).map_while(|row| {
        let field = |index| row.split_whitespace().nth(index);
        if field(3)? == LISTENING { field(9).map(str::to_owned) } else { None }
    })
}

/// A pidfd, which tells when and how a process has ended.
pub(crate) struct ExitWatch {
    pid: Pid,
    fd: OwnedFd,
}

impl ExitWatch {
    pub(crate) fn open(pid: Pid) -> Option<Self> {
        // SAFETY: the call takes only integers.
        let fd = unsafe { libc::syscall(libc::SYS_pidfd_open, pid.as_raw(), 0) };
        let fd = i32::try_from(fd).ok().filter(|fd| *fd >= 0)?;
        // SAFETY: the descriptor is new, so nothing else owns it.
        Some(Self { pid, fd: unsafe { OwnedFd::from_raw_fd(fd) } })
    }

    pub(crate) fn has_ended(&self) -> bool {
        poll(&mut [PollFd::new(self.as_fd(), PollFlags::POLLIN)], PollTimeout::ZERO) == Ok(1)
    }

    /// Returns the status of the ended process. Before Linux 6.15, it is lost once the parent has reaped the process.
    pub(crate) fn status(&self) -> Option<ExitStatus> {
        let before_reaping = ProcessStat::read(self.pid).and_then(|stat| stat.wait_status);
        let status = self.reaped_status().or(before_reaping)?;
        Some(if libc::WIFSIGNALED(status) {
            ExitStatus::Signal(libc::WTERMSIG(status))
        } else {
            ExitStatus::Code(libc::WEXITSTATUS(status))
        })
    }

    fn reaped_status(&self) -> Option<i32> {
        let wanted = u64::from(libc::PIDFD_INFO_EXIT);
        // SAFETY: the struct holds only integers.
        let mut info: libc::pidfd_info = unsafe { std::mem::zeroed() };
        info.mask = wanted;
        // SAFETY: the request encodes the size of `info`, which outlives the call.
        let result =
            unsafe { libc::ioctl(self.fd.as_raw_fd(), libc::PIDFD_GET_INFO, &raw mut info) };
        (result == 0 && info.mask & wanted != 0).then_some(info.exit_code)
    }
}

impl AsFd for ExitWatch {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.fd.as_fd()
    }
}
