//! Keeps a second server for a node away from the live one and from the user's files, between fork and exec.
//!
//! The server sees a copy in place of the nodes' folder, under the same path. It can write only there and in the
//! volatile folders of its machine. It has process IDs and IPC objects of its own, because a data folder may name those
//! of the live server. This guards against accidents, and not against a server that tries to escape.

use mechanisms::disk::namespace::IdMaps;
use mechanisms::netns::VOLATILE_FOLDERS;
use nix::NixPath;
use nix::errno::Errno;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use nix::sys::signal::Signal;
use nix::sys::wait::{WaitStatus, wait};
use nix::unistd::{ForkResult, Pid, fork};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// A server that a signal has ended is reported with this exit code plus the signal, as by a shell.
pub(crate) const SIGNAL_BASE: i32 = 128;
const NONE: Option<&str> = None;

/// The folder that a server gets in place of the live one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Confinement {
    pub(crate) copy: PathBuf,
    pub(crate) live: PathBuf,
}

impl Confinement {
    /// Returns in a descendant of the caller, with the ID of that descendant's parent. The caller must have one thread, and
    /// must have entered a machine that owns all volatile folders.
    pub(super) fn enter(&self) -> nix::Result<Pid> {
        IdMaps::new().enter()?;
        unshare(CloneFlags::CLONE_NEWPID | CloneFlags::CLONE_NEWIPC)?;
        mount(Some(&self.copy), &self.live, NONE, MsFlags::MS_BIND, NONE)?;
        set_read_only(Path::new("/"), true)?;
        let own = VOLATILE_FOLDERS.into_iter().map(Path::new);
        for folder in own.filter(|path| path.is_dir() && !path.is_symlink()).chain([&*self.live]) {
            set_read_only(folder, false)?;
        }
        continue_in_child()?;
        // The end of this process ends all in the namespace. It ignores signals such as SIGABRT, so it cannot be the server.
        nix::sys::prctl::set_pdeathsig(Signal::SIGKILL)?;
        let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC;
        mount(Some("proc"), "/proc", Some("proc"), flags, NONE)?;
        // This process is the first of the new PID namespace, so it has the ID 1 there.
        continue_in_child().map(|()| Pid::from_raw(1))
    }
}

/// Makes a mount and all below it read-only, or that mount alone writable.
fn set_read_only(path: &Path, is_read_only: bool) -> nix::Result<()> {
    const READ_ONLY: u64 = 1;
    const AT_RECURSIVE: libc::c_int = 0x8000;
    // A `struct mount_attr` begins with the attributes to set and those to clear.
    let (change, flags) =
        if is_read_only { ([READ_ONLY, 0, 0, 0], AT_RECURSIVE) } else { ([0, READ_ONLY, 0, 0], 0) };
    let at = libc::AT_FDCWD;
    let size = size_of_val(&change);
    // SAFETY: the C string and the array outlive the call, which only reads them.
    let done = path.with_nix_path(|path| unsafe {
        libc::syscall(libc::SYS_mount_setattr, at, path.as_ptr(), flags, change.as_ptr(), size)
    })?;
    Errno::result(done).map(drop)
}

/// Forks, and returns only in the child. The parent ends with the status of the child.
fn continue_in_child() -> nix::Result<()> {
    // SAFETY: this process has one thread.
    let ForkResult::Parent { child } = (unsafe { fork() })? else { return Ok(()) };
    // The supervisor waits until every copy of the pipe that reports a failed exec is closed.
    // SAFETY: this process uses no descriptor from here on.
    let _ = unsafe { mechanisms::netns::descriptors::close_all_but(None) };
    let code = loop {
        match wait() {
            Ok(WaitStatus::Exited(pid, code)) if pid == child => break code,
            Ok(WaitStatus::Signaled(pid, signal, _)) if pid == child => {
                break SIGNAL_BASE + signal as i32;
            }
            Ok(_) | Err(Errno::EINTR) => {}
            Err(_) => break 1,
        }
    };
    // SAFETY: ends only this fork, without the exit handlers of the supervisor.
    unsafe { libc::_exit(code) }
}
