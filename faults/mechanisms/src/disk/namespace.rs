//! Private mount namespaces, in which a process may mount FUSE.
//!
//! Other processes do not see a mount in such a namespace. The mount disappears when the last process in the namespace
//! ends, for whatever reason, so nothing is left behind. Root enters the namespace directly. Other users first enter a
//! user namespace that keeps their user and group ids, if the kernel allows it.
//!
//! In a process with several threads, only root can enter a mount namespace.

use super::listener;
use nix::errno::Errno;
use nix::fcntl::{OFlag, open};
use nix::libc;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::stat::Mode;
use nix::unistd::{chroot, fchdir};
use std::fs::File;
use std::io::Write;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::UnixDatagram;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// What to do if FUSE or a mount namespace is not available.
const HINT: &str = "run as root, or allow user namespaces and reading and writing /dev/fuse";

/// The ID maps for a new user namespace. They are prepared before the fork, because the child must not allocate.
#[derive(Clone, Debug)]
pub struct IdMaps {
    uid_map: String,
    gid_map: String,
}

impl IdMaps {
    /// Prepares the maps for the current user.
    #[must_use]
    pub fn new() -> Self {
        let uid = nix::unistd::geteuid();
        let gid = nix::unistd::getegid();
        Self { uid_map: format!("{uid} {uid} 1"), gid_map: format!("{gid} {gid} 1") }
    }

    /// Moves the calling thread into a new, private mount namespace. Makes only system calls, so it can be used between
    /// fork and exec.
    ///
    /// # Errors
    /// If the kernel does not allow it.
    pub fn enter(&self) -> nix::Result<()> {
        self.unshare(CloneFlags::CLONE_NEWNS)?;
        mount(None::<&str>, "/", None::<&str>, MsFlags::MS_REC | MsFlags::MS_PRIVATE, None::<&str>)
    }

    /// Lets this process, and every program that it starts, create and enter namespaces and mount disks. Unless it may do
    /// so already, it enters a user namespace for that, so it must have only one thread. It gains no rights outside.
    ///
    /// # Errors
    /// If the kernel does not allow it.
    pub fn gain_capabilities(&self) -> nix::Result<()> {
        if self.unshare(CloneFlags::CLONE_NEWUTS)? { keep_capabilities() } else { Ok(()) }
    }

    /// Moves the calling thread into new namespaces of these kinds. If the thread lacks the permission, it also enters
    /// a new user namespace, which grants the permission. Returns whether the thread entered a user namespace. Makes
    /// only system calls, so it can be used between fork and exec.
    pub(crate) fn unshare(&self, kinds: CloneFlags) -> nix::Result<bool> {
        match unshare(kinds) {
            Err(Errno::EPERM) => {
                unshare(CloneFlags::CLONE_NEWUSER | kinds)?;
                set("/proc/self/setgroups", "deny")?;
                set("/proc/self/uid_map", &self.uid_map)?;
                set("/proc/self/gid_map", &self.gid_map)?;
                Ok(true)
            }
            other => other.map(|()| false),
        }
    }
}

impl Default for IdMaps {
    fn default() -> Self {
        Self::new()
    }
}

/// Lets a command that runs beside a node use the node's disk.
#[derive(Debug)]
pub struct DiskAccess {
    mounts: File,
    root: File,
    socket: UnixDatagram,
    mount_point: PathBuf,
}

impl DiskAccess {
    /// Prepares the access to a disk of the process `server`. That process takes [listeners](listener) on `socket`, each
    /// with the mount point of its disk.
    ///
    /// # Errors
    /// If the process has ended.
    pub fn new(server: i32, socket: &UnixDatagram, mount_point: PathBuf) -> std::io::Result<Self> {
        let [mounts, root] =
            ["ns/mnt", "root"].map(|name| File::open(format!("/proc/{server}/{name}")));
        Ok(Self { mounts: mounts?, root: root?, socket: socket.try_clone()?, mount_point })
    }

    /// Moves this process into the namespace of the disk, at the same working directory. Makes only system calls.
    pub(crate) fn enter(&self) -> nix::Result<()> {
        let mut folder = [0; libc::PATH_MAX as usize];
        // SAFETY: the call writes at most this many bytes, so a zero stays at the end.
        unsafe { libc::syscall(libc::SYS_getcwd, folder.as_mut_ptr(), folder.len() - 1) };
        setns(&self.mounts, CloneFlags::CLONE_NEWNS)?;
        fchdir(&self.root).and_then(|()| chroot("."))?;
        // SAFETY: the path ends with a zero. The root must do if the user may not enter the folder.
        unsafe { libc::chdir(folder.as_ptr()) };
        // Where no filter can be installed, the disk has a tripwire.
        if let Ok(listener) = listener::install() {
            let name = self.mount_point.as_os_str().as_bytes();
            let _ = listener::send_descriptor(self.socket.as_raw_fd(), name, listener.as_fd());
        }
        Ok(())
    }
}

/// Makes the capabilities that namespaces and mounts need survive `exec`, which otherwise takes them from all but root.
/// Makes only system calls.
///
/// # Errors
/// If this process lacks them.
pub fn keep_capabilities() -> nix::Result<()> {
    // From `linux/capability.h`: CAP_NET_ADMIN, CAP_NET_RAW, CAP_SYS_CHROOT (for `setns`), CAP_SYS_PTRACE (for
    // `/proc/PID/fd`) and CAP_SYS_ADMIN.
    const KEPT: [libc::c_ulong; 5] = [12, 13, 18, 19, 21];
    const INHERITABLE: usize = 2;
    const VERSION: u32 = 0x2008_0522;
    // Each set has 32 capabilities in three words: the effective, the permitted and the inheritable ones.
    let mut header = [VERSION, 0];
    let mut sets = [[0_u32; 3]; 2];
    // SAFETY: the arrays have the layout that this version of the calls reads and writes.
    unsafe {
        Errno::result(libc::syscall(libc::SYS_capget, header.as_mut_ptr(), sets.as_mut_ptr()))?;
        sets[0][INHERITABLE] = KEPT.iter().map(|number| 1 << number).sum();
        Errno::result(libc::syscall(libc::SYS_capset, header.as_mut_ptr(), sets.as_ptr()))?;
    }
    KEPT.into_iter().try_for_each(|number| set_ambient(libc::PR_CAP_AMBIENT_RAISE, number))
}

/// Undoes [`keep_capabilities`]. Makes only system calls.
pub(crate) fn forget_capabilities() -> nix::Result<()> {
    set_ambient(libc::PR_CAP_AMBIENT_CLEAR_ALL, 0)
}

fn set_ambient(action: libc::c_int, capability: libc::c_ulong) -> nix::Result<()> {
    let action = action as libc::c_ulong;
    let unused = 0 as libc::c_ulong;
    // SAFETY: all arguments are plain numbers.
    Errno::result(unsafe { libc::prctl(libc::PR_CAP_AMBIENT, action, capability, unused, unused) })
        .map(drop)
}

/// Writes `text` to an existing file with a single `write`.
pub(crate) fn set(file: &str, text: &str) -> nix::Result<()> {
    let file = open(file, OFlag::O_WRONLY | OFlag::O_CLOEXEC, Mode::empty())?;
    nix::unistd::write(&file, text.as_bytes()).map(drop)
}

/// Mounts a FUSE file system at `place` and returns its device, in non-blocking mode. Makes only system calls, so it
/// can be used between fork and exec.
///
/// # Errors
/// If FUSE is missing or the mount is not permitted.
pub(crate) fn mount_fuse(place: &Path) -> nix::Result<OwnedFd> {
    let flags = OFlag::O_RDWR | OFlag::O_CLOEXEC | OFlag::O_NONBLOCK;
    let device = open("/dev/fuse", flags, Mode::empty())?;
    let uid = nix::unistd::geteuid();
    let gid = nix::unistd::getegid();
    let mut text = [0_u8; 128];
    let mut left = &mut text[..];
    let fd = device.as_raw_fd();
    // Nodes started as root may switch to another user. The mount is still visible only inside the namespace.
    let others = if uid.is_root() { ",allow_other" } else { "" };
    write!(left, "fd={fd},rootmode=40000,user_id={uid},group_id={gid},default_permissions{others}")
        .map_err(|_| Errno::E2BIG)?;
    let length = 128 - left.len();
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
    mount(Some("harness"), place, Some("fuse"), flags, Some(&text[..length]))?;
    Ok(device)
}

/// Checks whether a process on this machine can mount FUSE in a private namespace. A child process attempts the mount
/// and exits at once, which also unmounts it.
///
/// # Errors
/// Says what the machine does not allow, and what to do about it.
pub fn probe() -> Result<(), String> {
    if !Path::new("/dev/fuse").exists() {
        return Err(format!("there is no /dev/fuse; {HINT}"));
    }

    let id_maps = IdMaps::new();
    let place = std::env::temp_dir();
    let mut command = Command::new("/proc/self/exe");
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());

    let attempt = move || -> std::io::Result<()> {
        id_maps.enter().and_then(|()| mount_fuse(&place)).map(drop)?;
        // The mount worked. This error stops the child before it executes the program.
        Err(Errno::ECANCELED.into())
    };
    // SAFETY: the closure runs between fork and exec in a child with a single thread, and makes
    // only system calls. Its strings exist already, and are short enough to be copied to the stack.
    unsafe { command.pre_exec(attempt) };

    match command.spawn() {
        Err(error) if error.raw_os_error() == Some(Errno::ECANCELED as i32) => Ok(()),
        Err(error) => Err(format!("FUSE cannot be mounted here ({error}); {HINT}")),
        Ok(mut child) => {
            // Unreachable, because the closure always fails.
            let _ = child.kill();
            let _ = child.wait();
            Err("the FUSE probe gave no result".to_owned())
        }
    }
}
