//! `harness disk`: serves the disks of the nodes of one run, in the supervisor's mount namespace.
//!
//! The supervisor starts this process before any node. For each disk, the harness sends one datagram, which says what to
//! mount and where. The datagram also carries the socket on which the disk receives its commands. Each disk has its own
//! thread, and the disks are independent of each other. The process ends when one of these sockets is closed. All
//! sockets close when the harness ends, and all mounts disappear when this process exits.
//!
//! This process does not decide which faults happen to a disk. It only stores the data that nodes write.

use crate::values::exit::{Exit, Failure};
use faults::disk::Promises;
use faults::disk::mount::Mount;
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{ControlMessage, ControlMessageOwned, MsgFlags, recvmsg, sendmsg};
use serde::{Deserialize, Serialize};
use std::io::{Error, IoSlice, IoSliceMut, Result, Write};
use std::os::fd::{AsFd, AsRawFd, FromRawFd, OwnedFd};
use std::os::unix::net::{UnixDatagram, UnixStream};
use std::path::PathBuf;
use std::thread::JoinHandle;

/// The maximum size of a datagram, in bytes. A datagram holds a path and little else.
const DATAGRAM_LIMIT_BYTES: usize = 16 * 1024;
/// How often to check whether a disk's thread has exited, in milliseconds.
const TICK_MS: u16 = 100;

/// The flags of the hidden `harness disk`.
#[derive(Clone, Copy, Debug, clap::Args)]
pub struct Args {
    /// The inherited socket to the harness
    #[arg(long)]
    pub socket_fd: i32,
}

/// A disk to mount.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MountRequest {
    /// The folder to mount the disk over.
    pub folder: PathBuf,
    /// What the file system guarantees, for example after a power loss.
    pub promises: Promises,
    /// The capacity in bytes.
    pub capacity: u64,
}

/// Asks the `harness disk` process at the other end of `socket` to mount a disk. Returns the disk's command socket. The
/// disk's first message on that socket confirms the mount.
///
/// # Errors
/// When the process has ended.
pub fn mount(socket: &UnixDatagram, request: &MountRequest) -> Result<UnixStream> {
    let (line, theirs) = UnixStream::pair()?;
    let text = serde_json::to_vec(request)?;
    let fds = [theirs.as_raw_fd()];
    let rights = [ControlMessage::ScmRights(&fds)];
    let flags = MsgFlags::MSG_NOSIGNAL;
    sendmsg::<()>(socket.as_raw_fd(), &[IoSlice::new(&text)], &rights, flags, None)?;
    Ok(line)
}

/// Serves disks until the harness ends.
///
/// # Errors
/// When the descriptor is not a socket, or when a disk fails.
pub fn execute(args: Args) -> std::result::Result<Exit, Failure> {
    let fd = args.socket_fd;
    if !crate::deployment::supervisor::is_socket(fd) {
        let message = format!("descriptor {fd} in `--socket-fd` is not a socket");
        return Err(Failure::usage(message));
    }
    // SAFETY: the descriptor is open (checked above), was inherited for this purpose and has no other owner in this
    // process, which has only just started.
    let socket = UnixDatagram::from(unsafe { OwnedFd::from_raw_fd(fd) });
    serve(&socket).map_err(|error| Failure::environment(format!("a disk broke: {error}")))?;
    Ok(Exit::Valid)
}

fn serve(socket: &UnixDatagram) -> Result<()> {
    let mut disks: Vec<JoinHandle<Result<()>>> = Vec::new();
    loop {
        let mut watched = [PollFd::new(socket.as_fd(), PollFlags::POLLIN)];
        let ready = match poll(&mut watched, PollTimeout::from(TICK_MS)) {
            Ok(ready) => ready > 0,
            Err(Errno::EINTR) => false,
            Err(errno) => return Err(errno.into()),
        };
        if let Some(ended) = disks.extract_if(.., |disk| disk.is_finished()).next() {
            return ended.join().unwrap_or_else(|_| Err(Error::other("its thread panicked")));
        }
        if ready {
            let Some((request, line)) = receive(socket)? else { return Ok(()) };
            let thread = std::thread::Builder::new().name("disk".to_owned());
            disks.push(thread.spawn(move || serve_disk(&request, line))?);
        }
    }
}

fn serve_disk(request: &MountRequest, mut line: UnixStream) -> Result<()> {
    match Mount::new(&request.folder, request.promises, request.capacity) {
        Ok(mount) => mount.serve(line),
        Err(error) => {
            let why = format!("{} cannot be mounted over: {error}", request.folder.display());
            let refused: std::result::Result<(), String> = Err(why);
            let mut text = serde_json::to_vec(&refused)?;
            text.push(b'\n');
            line.write_all(&text)
        }
    }
}

/// Receives the next mount request. Returns `None` if the datagram carries no socket, which would be a harness bug.
fn receive(socket: &UnixDatagram) -> Result<Option<(MountRequest, UnixStream)>> {
    let mut buffer = vec![0; DATAGRAM_LIMIT_BYTES];
    let mut space = nix::cmsg_space!(std::os::fd::RawFd);
    let mut slices = [IoSliceMut::new(&mut buffer)];
    let flags = MsgFlags::MSG_CMSG_CLOEXEC;
    let message = recvmsg::<()>(socket.as_raw_fd(), &mut slices, Some(&mut space), flags)?;
    let length = message.bytes;
    let fds = message.cmsgs()?.find_map(|control| match control {
        ControlMessageOwned::ScmRights(fds) => fds.first().copied(),
        _ => None,
    });
    let Some(fd) = fds else { return Ok(None) };
    // SAFETY: the kernel has just created this descriptor for this process, and nothing else owns it.
    let line = UnixStream::from(unsafe { OwnedFd::from_raw_fd(fd) });
    Ok(Some((serde_json::from_slice(&buffer[..length])?, line)))
}
