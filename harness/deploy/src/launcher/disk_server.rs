//! `harness disk`: serves the disks of the nodes of one run, in their mount namespace.
//!
//! The supervisor starts this process before any node. For each disk, the harness sends one datagram, which says what to
//! mount and where. The datagram also carries the socket on which the disk receives its commands. Each disk has its own
//! thread, and the disks are independent of each other. The process ends when one of these sockets is closed. All
//! sockets close when the harness ends, and all mounts disappear when this process exits.
//!
//! If the standard input is a socket, each node sends its seccomp listener there when it starts, with its data folder. This
//! process passes the listener on to that disk. Otherwise the disks use tripwires. A command that runs beside a node sends
//! its listener on the harness's socket.
//!
//! This process does not decide which faults happen to a disk. It only stores the data that nodes write.

use faults::disk::Promises;
use mechanisms::disk::listener::{receive_descriptor, send_descriptor};
use mechanisms::disk::mount::Mount;
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{getsockopt, sockopt};
use records::values::exit::{Exit, Failure};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io::{Error, Result, Write};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, FromRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{UnixDatagram, UnixStream};
use std::path::PathBuf;
use std::thread::JoinHandle;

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
    send_descriptor(socket.as_raw_fd(), &serde_json::to_vec(request)?, theirs.as_fd())?;
    Ok(line)
}

/// Serves disks until the harness ends.
///
/// # Errors
/// When the descriptor is not a socket, or when a disk fails.
pub fn execute(args: Args) -> std::result::Result<Exit, Failure> {
    let fd = args.socket_fd;
    if !crate::supervisor::is_socket(fd) {
        let message = format!("descriptor {fd} in `--socket-fd` is not a socket");
        return Err(Failure::usage(message));
    }
    // SAFETY: the descriptor is open (checked above), was inherited for this purpose and has no other owner in this
    // process, which has only just started.
    let socket = UnixDatagram::from(unsafe { OwnedFd::from_raw_fd(fd) });
    serve(&socket).map_err(|error| Failure::environment(format!("a disk broke: {error}")))?;
    Ok(Exit::Valid)
}

/// Starts a thread for each mount request, and passes listeners on to their disks. Returns when a disk has ended.
fn serve(socket: &UnixDatagram) -> Result<()> {
    let mut disks: Vec<JoinHandle<Result<()>>> = Vec::new();
    let input = std::io::stdin();
    let uses_listeners = getsockopt(&input, sockopt::SockType).is_ok();
    let sources =
        if uses_listeners { vec![input.as_fd(), socket.as_fd()] } else { vec![socket.as_fd()] };

    // By the folder of each disk: the socket that takes listeners to its thread.
    let mut inboxes = BTreeMap::<Vec<u8>, UnixDatagram>::new();
    loop {
        await_datagram(&sources)?;
        if let Some(ended) = disks.extract_if(.., |disk| disk.is_finished()).next() {
            return ended.join().unwrap_or_else(|_| Err(Error::other("its thread panicked")));
        }

        for &source in &sources {
            let Some((text, descriptor)) = receive_descriptor(source)? else { continue };
            // A listener comes with the folder of its disk. Any other datagram is a mount request.
            if let Some(inbox) = inboxes.get(&text) {
                send_descriptor(inbox.as_raw_fd(), &[], descriptor.as_fd())?;
                continue;
            }

            let request: MountRequest = serde_json::from_slice(&text)?;
            let inbox = if uses_listeners {
                let (sender, inbox) = UnixDatagram::pair()?;
                inboxes.insert(request.folder.as_os_str().as_bytes().to_vec(), sender);
                Some(inbox)
            } else {
                None
            };
            let thread = std::thread::Builder::new().name("disk".to_owned());
            disks.push(thread.spawn(move || serve_disk(&request, descriptor.into(), inbox))?);
        }
    }
}

/// Waits until any of the `sockets` is readable, for at most `TICK_MS`.
fn await_datagram(sockets: &[BorrowedFd<'_>]) -> Result<()> {
    let mut watched = Vec::from_iter(sockets.iter().map(|fd| PollFd::new(*fd, PollFlags::POLLIN)));
    match poll(&mut watched, PollTimeout::from(TICK_MS)) {
        Ok(_) | Err(Errno::EINTR) => Ok(()),
        Err(errno) => Err(errno.into()),
    }
}

/// Mounts a disk and serves its commands on `line`. A failed mount is reported there.
fn serve_disk(
    request: &MountRequest,
    mut line: UnixStream,
    inbox: Option<UnixDatagram>,
) -> Result<()> {
    let mount = Mount::new(&request.folder, request.promises, request.capacity);
    let mount = mount.and_then(|mount| match inbox {
        Some(inbox) => Ok(mount.with_listeners(inbox)),
        None => mount.with_tripwire(&request.folder),
    });
    match mount {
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
