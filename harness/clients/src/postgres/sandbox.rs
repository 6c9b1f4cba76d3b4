//! Starts PostgreSQL's programs without root privileges, and with private shared memory.
//!
//! A killed server cannot remove its shared memory. Each program therefore gets its own IPC namespace and its own
//! `/dev/shm`, which end with its last process. Where the kernel forbids namespaces, the server removes the memory at
//! its next start or when it stops. Memory then leaks only if the harness is killed.

use mechanisms::disk::namespace::IdMaps;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use nix::sys::signal::Signal;
use nix::unistd::{self, Gid, Uid, User};
use std::fs::File;
use std::io;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};

/// The variable from which nodes and PostgreSQL's programs take the password.
pub(super) const PASSWORD_VARIABLE: &str = "PGPASSWORD";

/// The user that PostgreSQL's programs run as.
#[derive(Clone, Copy)]
pub(super) struct Sandbox {
    /// `None` if this process is not root. The user `postgres` is avoided, because it owns real databases.
    nobody: Option<(Uid, Gid)>,
}

impl Sandbox {
    pub(super) fn new() -> io::Result<Self> {
        if !unistd::geteuid().is_root() {
            return Ok(Self { nobody: None });
        }
        let user =
            User::from_name("nobody")?.ok_or_else(|| io::Error::other("there is no such user"))?;
        Ok(Self { nobody: Some((user.uid, user.gid)) })
    }

    /// Checks that the user can start `program`.
    pub(super) fn check(self, program: &Path) -> io::Result<()> {
        let mut child =
            self.command(program, false).arg("--version").stdout(Stdio::null()).spawn()?;
        child.kill()?;
        child.wait().map(drop)
    }

    /// Makes the user the owner of a file or folder.
    pub(super) fn give(self, file: &File) -> io::Result<()> {
        let Some((uid, gid)) = self.nobody else { return Ok(()) };
        Ok(unistd::fchown(file, Some(uid), Some(gid))?)
    }

    /// Starts a program with a pipe as its input. The program is killed when the calling thread ends or the returned
    /// handle is dropped.
    pub(super) fn spawn(
        self,
        program: &Path,
        args: &[String],
    ) -> io::Result<tokio::process::Child> {
        let spawn = |is_private| {
            let mut command = tokio::process::Command::from(self.command(program, is_private));
            command
                .args(args)
                .stdin(Stdio::piped())
                .stdout(Stdio::null())
                .kill_on_drop(true)
                .spawn()
        };
        // The first attempt fails where the kernel forbids namespaces.
        spawn(true).or_else(|_| spawn(false))
    }

    /// Builds a command that runs as the sandbox's user. If `is_private`, it gets its own shared memory.
    fn command(self, program: &Path, is_private: bool) -> Command {
        let mut command = Command::new(program);
        // Other variables, such as `PGOPTIONS`, would change the server without being in the plan.
        let kept = ["PATH", "LD_LIBRARY_PATH", PASSWORD_VARIABLE].into_iter();
        let kept = kept.filter_map(|name| Some((name, std::env::var_os(name)?)));
        command.env_clear().envs(kept).current_dir("/");

        let id_maps = IdMaps::new();
        let prepare = move || {
            if is_private {
                id_maps.enter()?;
                unshare(CloneFlags::CLONE_NEWIPC)?;
                mount(Some("tmpfs"), "/dev/shm", Some("tmpfs"), MsFlags::MS_NOSUID, None::<&str>)?;
            }
            if let Some((uid, gid)) = self.nobody {
                unistd::setgroups(&[])?;
                unistd::setgid(gid)?;
                unistd::setuid(uid)?;
            }
            // Changing the user resets the parent-death signal, so set the signal last.
            Ok(nix::sys::prctl::set_pdeathsig(Signal::SIGKILL)?)
        };

        // SAFETY: the closure runs between fork and exec and only makes system calls. Its strings are allocated
        // beforehand.
        unsafe { command.pre_exec(prepare) };
        command
    }
}
