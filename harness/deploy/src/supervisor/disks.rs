//! How the children of the supervisor reach the simulated disks.
//!
//! Usually the supervisor enters a mount namespace, and its children inherit it. But the network namespaces of an ordinary
//! user belong to a user namespace, and a node can be in only one. The disk process then creates the mount namespace in
//! that user namespace, and each child joins both. The supervisor stays outside, because it opens descriptors of the
//! harness below `/proc`, which a process in a user namespace may not do.

use super::child::{die_with_supervisor, own_name};
use super::message::Spawn;
use mechanisms::disk::listener;
use mechanisms::disk::namespace::{IdMaps, keep_capabilities};
use nix::sched::{CloneFlags, setns};
use std::fs::File;
use std::io::Result;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::UnixDatagram;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use systems::OWN_PROGRAM;

/// The process that serves the disks.
pub(super) struct DiskProcess {
    pub(super) pid: i32,
    /// Where nodes send their seccomp listeners, if the disks take them.
    listeners: Option<UnixDatagram>,
    /// The user and the mount namespace of the process, if they are not those of the supervisor.
    namespaces: Option<Arc<[File; 2]>>,
}

impl DiskProcess {
    /// Starts the process, which inherits `socket`. `user` is the user namespace of the nodes' network.
    pub(super) fn start(socket: &OwnedFd, is_private: bool, user: Option<&Path>) -> Result<Self> {
        let user = user.map(File::open).transpose()?;
        // The supervisor enters the mount namespace itself, and its children inherit it.
        if is_private && user.is_none() {
            IdMaps::new().enter()?;
        }
        // Children send their sync listeners to the disks over this pair. Mounts that are not
        // private need no pair: they are for containers, which the supervisor does not start.
        let pair = (is_private && listener::is_available()).then(UnixDatagram::pair);
        let (listeners, theirs) = pair.transpose()?.unzip();
        let their_user = user.as_ref().map(File::try_clone).transpose()?;
        let pid = spawn(socket, theirs, their_user)?;
        let with_mounts =
            |user| File::open(format!("/proc/{pid}/ns/mnt")).map(|mounts| [user, mounts]);
        Ok(Self { pid, listeners, namespaces: user.map(with_mounts).transpose()?.map(Arc::new) })
    }

    /// Returns a function that prepares a child's command: the child joins the namespaces of the disks, and its calls
    /// of `sync` and `syncfs` go to the simulated disk at `disk`. Apply the function before the child's other
    /// preparations, because it needs the capabilities that they give up.
    pub(super) fn preparation(
        &self,
        spawn: &mut Spawn,
        disk: Option<PathBuf>,
    ) -> impl FnOnce(&mut Command) + use<> {
        let namespaces = self.namespaces.clone();
        if let Some(network) = spawn.network.as_mut()
            && namespaces.is_some()
        {
            // `prepare` enters this user namespace, and a process cannot enter it a second time.
            network.user = None;
        }

        let sync_destination = self.listeners.as_ref().map(AsRawFd::as_raw_fd).zip(disk);
        let prepare = move || {
            if let Some([user, mounts]) = namespaces.as_deref() {
                let folder = std::env::current_dir();
                setns(user, CloneFlags::CLONE_NEWUSER)?;
                setns(mounts, CloneFlags::CLONE_NEWNS)?;
                // Joining a mount namespace moves the child to `/`. It stays there if it may not go back.
                let _ = folder.and_then(std::env::set_current_dir);
            }

            let Some((socket, disk)) = &sync_destination else { return Ok(()) };
            let sync_listener = listener::install()?;
            listener::send_descriptor(*socket, disk.as_os_str().as_bytes(), sync_listener.as_fd())
        };

        move |command: &mut Command| {
            // SAFETY: the closure runs between fork and exec in the child of a single-threaded process, so it may allocate.
            unsafe { command.pre_exec(prepare) };
        }
    }
}

/// Starts `harness disk`, and returns its process ID. The process inherits `socket`, and receives the sync listeners of
/// the nodes on `listeners`, its standard input. It first joins `user_namespace`, if there is one.
fn spawn(
    socket: &OwnedFd,
    listeners: Option<UnixDatagram>,
    user_namespace: Option<File>,
) -> Result<i32> {
    let fd = socket.as_raw_fd();
    let supervisor = nix::unistd::getpid();
    let mut command = Command::new(OWN_PROGRAM);
    command.arg0(own_name()).arg("disk").arg(format!("--socket-fd={fd}"));
    command.stdin(listeners.map_or_else(Stdio::null, |socket| OwnedFd::from(socket).into()));
    command.stdout(Stdio::null()).stderr(Stdio::null()).process_group(0);

    let id_maps = IdMaps::new();
    let prepare = move || {
        if let Some(user_namespace) = &user_namespace {
            setns(user_namespace, CloneFlags::CLONE_NEWUSER)?;
            id_maps.enter()?;
        }
        // Without root, the right to mount would end with the exec. If it cannot be kept, the first mount says so.
        let _ = keep_capabilities();
        die_with_supervisor(supervisor)?;

        // SAFETY: a plain system call on an open descriptor: the caller keeps it until the spawn
        // has returned.
        if unsafe { libc::fcntl(fd, libc::F_SETFD, 0) } < 0 {
            return Err(std::io::Error::last_os_error());
        }
        Ok(())
    };

    // SAFETY: the closure runs between fork and exec and only makes system calls.
    unsafe { command.pre_exec(prepare) };
    Ok(command.spawn()?.id().cast_signed())
}
