//! The holder: a process that creates the network namespaces and the sockets in them.
//!
//! The holder is a fork of this process that never calls exec, so the crate needs no binary of its own. After the fork
//! it makes only system calls; all its memory is allocated beforehand. The holder closes all inherited descriptors
//! except its end of a socket pair, and exits on EOF there. It runs in its own session with all signals blocked, so
//! that Ctrl-C in a terminal does not take the sockets away from the proxy before the run is cleaned up.
//!
//! The holder closes its copy of each socket before the proxy uses it. Otherwise the copy would keep a listening socket
//! accepting connections after the proxy had closed it.

use super::NamespaceError;
use super::descriptors::close_all_but;
use super::rights::{self, MAX_DESCRIPTORS};
use crate::disk::namespace::{IdMaps, set};
use nix::errno::Errno;
use nix::fcntl::{OFlag, open};
use nix::libc;
use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::prctl::set_name;
use nix::sys::signal::{SigSet, SigmaskHow, Signal, kill, sigprocmask};
use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, recv, setsockopt, socket,
    socketpair, sockopt,
};
use nix::sys::stat::Mode;
use nix::sys::time::{TimeVal, TimeValLike};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{ForkResult, Pid, fork, setsid};
use parking_lot::Mutex;
use std::io;
use std::os::fd::{AsFd, AsRawFd, FromRawFd, IntoRawFd, OwnedFd, RawFd};
use std::time::{Duration, Instant};

/// How many sockets the proxy requests at a time.
pub(super) const BATCH: usize = MAX_DESCRIPTORS;
/// How long the holder may take to reply. It normally takes microseconds.
pub(super) const REPLY_LIMIT_SECONDS: i64 = 5;
/// How long the holder may take to exit before it is killed.
const END_LIMIT: Duration = Duration::from_secs(1);

/// The setup steps that the kernel may refuse, indexed by the number that the holder reports.
const STEPS: [&str; 3] =
    ["leaving the inherited descriptors", "entering a network namespace", "naming a namespace"];
const STEP_CLOSE: usize = 0;
const STEP_ENTER: usize = 1;
const STEP_NAME: usize = 2;

/// What the holder can open in a namespace.
#[derive(Clone, Copy, Debug)]
pub(super) enum Resource {
    /// A non-blocking TCP socket.
    Stream,
    /// An rtnetlink socket.
    Netlink,
    /// A packet socket that receives nothing yet.
    Packet,
    /// The kernel's table of UDP sockets for IPv4.
    UdpTable,
    /// The same for IPv6.
    Udp6Table,
    /// A new network namespace, which takes the place of the old one.
    NewNamespace,
    /// The file system of the [machines](super::machine).
    MachineStore,
    /// A blocking UDP socket.
    #[cfg(test)]
    Datagram,
}

/// All resources, in the order of their numbers in a request.
const RESOURCES: &[Resource] = &[
    Resource::Stream,
    Resource::Netlink,
    Resource::Packet,
    Resource::UdpTable,
    Resource::Udp6Table,
    Resource::NewNamespace,
    Resource::MachineStore,
    #[cfg(test)]
    Resource::Datagram,
];

/// The size of a request: the number of the namespace, the resource, and how many of it to open.
const REQUEST_BYTES: usize = 4;
/// The size of a reply: the index of the failed step and the errno, or zeros on success. Each request gets two replies.
/// The second confirms that the holder has closed its copies of the descriptors sent in the first.
const REPLY_BYTES: usize = 8;

/// The parent's handle to the holder process.
#[derive(Debug)]
pub(super) struct Holder {
    pid: Pid,
    /// The socket to the holder. `None` after a timeout, because a late reply could be mistaken for the reply to
    /// another request.
    pair: Mutex<Option<OwnedFd>>,
}

impl Holder {
    /// Starts the holder, which then sends back `count` namespaces.
    pub(super) fn start(id_maps: &IdMaps, count: usize) -> io::Result<Self> {
        let flags = SockFlag::SOCK_CLOEXEC;
        let (ours, theirs) = socketpair(AddressFamily::Unix, SockType::SeqPacket, None, flags)?;
        let limit = TimeVal::seconds(REPLY_LIMIT_SECONDS);
        setsockopt(&ours, sockopt::ReceiveTimeout, &limit)?;
        setsockopt(&ours, sockopt::SendTimeout, &limit)?;
        let namespaces = Vec::with_capacity(count);
        // SAFETY: the child makes system calls only and never returns: it does not allocate (its list has its capacity
        // already), takes no lock, and drops nothing that it shares with the parent.
        match unsafe { fork() }? {
            ForkResult::Parent { child } => Ok(Self { pid: child, pair: Mutex::new(Some(ours)) }),
            ForkResult::Child => run(&theirs, id_maps, count, namespaces),
        }
    }

    pub(super) fn pid(&self) -> i32 {
        self.pid.as_raw()
    }

    /// Receives the next namespace. The first one comes with the user namespace, if
    /// there is one.
    pub(super) fn receive_namespace(&self) -> Result<Vec<OwnedFd>, NamespaceError> {
        let (step, error, rights) = self.exchange(None)?;
        if error == 0 {
            return Ok(rights);
        }
        let what = STEPS.get(step).copied().unwrap_or("a namespace");
        Err(NamespaceError::Forbidden { what, why: Errno::from_raw(error) })
    }

    /// Requests `count` descriptors of a resource in a namespace.
    pub(super) fn open(
        &self,
        namespace: u16,
        resource: Resource,
        count: usize,
    ) -> io::Result<Vec<OwnedFd>> {
        let [low, high] = namespace.to_ne_bytes();
        let request = [low, high, resource as u8, count.min(MAX_DESCRIPTORS) as u8];
        let (_, error, rights) = self.exchange(Some(request))?;
        if error == 0 { Ok(rights) } else { Err(io::Error::from_raw_os_error(error)) }
    }

    /// Sends the request, if any, and returns the reply: the failed step, the errno and the
    /// descriptors.
    fn exchange(
        &self,
        request: Option<[u8; REQUEST_BYTES]>,
    ) -> io::Result<(usize, i32, Vec<OwnedFd>)> {
        let mut pair = self.pair.lock();
        let Some(socket) = pair.as_ref() else { return Err(gone()) };

        let mut answer = [0; REPLY_BYTES];
        let heard = match request {
            None => receive(socket, &mut answer),
            Some(request) => ask(socket, request, &mut answer),
        };

        match heard {
            Ok((REPLY_BYTES, rights)) => {
                let [step, error] = [0, 4].map(|at| {
                    let mut word = [0; 4];
                    word.copy_from_slice(&answer[at..at + 4]);
                    i32::from_ne_bytes(word)
                });
                Ok((usize::try_from(step).unwrap_or(usize::MAX), error, rights))
            }
            _ => {
                // Send no further request: a late reply could be mistaken for the next.
                *pair = None;
                Err(gone())
            }
        }
    }
}

/// Sends a request and waits for both replies. Returns the first.
/// The second reply says only that the holder has closed its copies of the descriptors.
fn ask(
    socket: &OwnedFd,
    request: [u8; REQUEST_BYTES],
    answer: &mut [u8],
) -> nix::Result<(usize, Vec<OwnedFd>)> {
    rights::send(socket.as_fd(), &request, &[])?;
    let first = receive(socket, answer)?;
    match receive(socket, &mut [0; REPLY_BYTES])? {
        (REPLY_BYTES, _) => Ok(first),
        _ => Err(Errno::EPIPE),
    }
}

fn receive(socket: &OwnedFd, answer: &mut [u8]) -> nix::Result<(usize, Vec<OwnedFd>)> {
    loop {
        match rights::receive(socket.as_fd(), answer) {
            Err(Errno::EINTR) => {}
            heard => return heard,
        }
    }
}

fn gone() -> io::Error {
    io::Error::new(io::ErrorKind::BrokenPipe, "it is gone or does not answer")
}

impl Drop for Holder {
    fn drop(&mut self) {
        // The holder exits when the socket pair is closed.
        *self.pair.lock() = None;
        let deadline = Instant::now() + END_LIMIT;
        // Any other result means that the process is no longer a child of this one.
        while let Ok(WaitStatus::StillAlive) = waitpid(self.pid, Some(WaitPidFlag::WNOHANG)) {
            if Instant::now() >= deadline {
                // The process has not been reaped yet, so its pid cannot have been reused.
                let _ = kill(self.pid, Signal::SIGKILL);
                let _ = waitpid(self.pid, None);
                return;
            }
            std::thread::sleep(Duration::from_micros(200));
        }
    }
}

/// Runs the holder: creates the namespaces, then creates sockets until the parent is gone.
fn run(pair: &OwnedFd, id_maps: &IdMaps, count: usize, mut namespaces: Vec<OwnedFd>) -> ! {
    if let Err((step, error)) = create_namespaces(pair, id_maps, count, &mut namespaces) {
        let _ = send_reply(pair, step, Err(error), &[]);
    } else {
        while serve(pair, &mut namespaces) {}
    }
    // SAFETY: ends only this fork, and does not run the exit handlers of the parent.
    unsafe { libc::_exit(0) }
}

/// Detaches the holder, creates `count` network namespaces, and sends each to the parent over `pair`. If a user
/// namespace had to be created, it is sent along. An error names the `STEP_` that failed.
fn create_namespaces(
    pair: &OwnedFd,
    id_maps: &IdMaps,
    count: usize,
    namespaces: &mut Vec<OwnedFd>,
) -> Result<(), (usize, Errno)> {
    // These two calls are optional, and neither can fail in a freshly forked process.
    let _ = (setsid(), set_name(c"hub-sockets"));
    let _ = sigprocmask(SigmaskHow::SIG_BLOCK, Some(&SigSet::all()), None);
    // SAFETY: this process uses no other descriptor that it has inherited.
    unsafe { close_all_but(Some(pair.as_raw_fd())) }.map_err(|error| (STEP_CLOSE, error))?;

    let mut user = None;
    for _ in 0..count {
        let has_new_user_namespace =
            id_maps.unshare(CloneFlags::CLONE_NEWNET).map_err(|error| (STEP_ENTER, error))?;
        let net = adopt_namespace().map_err(|error| (STEP_NAME, error))?;
        if has_new_user_namespace {
            user = Some(open_file("/proc/self/ns/user").map_err(|error| (STEP_NAME, error))?);
        }

        let descriptors = [net.as_raw_fd(), user.as_ref().map_or(-1, AsRawFd::as_raw_fd)];
        let descriptors = if has_new_user_namespace { &descriptors[..] } else { &descriptors[..1] };
        send_reply(pair, 0, Ok(()), descriptors).map_err(|error| (STEP_NAME, error))?;
        namespaces.push(net);
    }
    Ok(())
}

/// Sets up the network namespace that this process has just created, and opens it.
fn adopt_namespace() -> nix::Result<OwnedFd> {
    // Nodes may listen on ports below 1024, also without root. Where that is refused, other ports still work.
    let _ = set("/proc/sys/net/ipv4/ip_unprivileged_port_start", "0");
    open_file("/proc/self/ns/net")
}

fn open_file(path: &str) -> nix::Result<OwnedFd> {
    open(path, OFlag::O_RDONLY | OFlag::O_CLOEXEC, Mode::empty())
}

/// Handles one request to open descriptors in a namespace. The first reply carries them, and the second says that the
/// holder has closed its copies. Returns `false` if the parent is gone.
fn serve(pair: &OwnedFd, namespaces: &mut [OwnedFd]) -> bool {
    let mut request = [0; REQUEST_BYTES];
    match recv(pair.as_raw_fd(), &mut request, MsgFlags::empty()) {
        Ok(REQUEST_BYTES) => {}
        Err(Errno::EINTR) => return true,
        _ => return false,
    }
    let [index_low, index_high, resource, count] = request;
    let namespace = namespaces.get_mut(usize::from(u16::from_ne_bytes([index_low, index_high])));
    let mut descriptors = [-1; MAX_DESCRIPTORS];
    let wanted = usize::from(count).min(MAX_DESCRIPTORS);
    let outcome = open_in(namespace, resource, &mut descriptors[..wanted]);
    let opened = if outcome.is_ok() { wanted } else { 0 };
    let sent = send_reply(pair, 0, outcome, &descriptors[..opened]);
    for descriptor in descriptors.into_iter().filter(|&descriptor| descriptor >= 0) {
        // SAFETY: `open_in` opened the descriptor and returned only its number. It is closed here and nowhere
        // else.
        drop(unsafe { OwnedFd::from_raw_fd(descriptor) });
    }
    sent.and_then(|()| send_reply(pair, 0, Ok(()), &[])).is_ok()
}

/// Enters `namespace`, and fills `made` with new descriptors, which the caller must close even after an error.
/// `resource` is an index into [`RESOURCES`].
fn open_in(namespace: Option<&mut OwnedFd>, resource: u8, made: &mut [RawFd]) -> nix::Result<()> {
    let resource = RESOURCES.get(usize::from(resource)).ok_or(Errno::EINVAL)?;
    let namespace = namespace.ok_or(Errno::EINVAL)?;
    setns(&*namespace, CloneFlags::CLONE_NEWNET)?;

    let flags = SockFlag::SOCK_CLOEXEC;
    for descriptor in made {
        let new = match resource {
            Resource::Stream => {
                socket(AddressFamily::Inet, SockType::Stream, flags | SockFlag::SOCK_NONBLOCK, None)
            }
            Resource::Netlink => {
                socket(AddressFamily::Netlink, SockType::Raw, flags, SockProtocol::NetlinkRoute)
            }
            Resource::Packet => socket(AddressFamily::Packet, SockType::Raw, flags, None),
            Resource::UdpTable => open_file("/proc/self/net/udp"),
            Resource::Udp6Table => open_file("/proc/self/net/udp6"),
            Resource::NewNamespace => {
                unshare(CloneFlags::CLONE_NEWNET)?;
                *namespace = adopt_namespace()?;
                open_file("/proc/self/ns/net")
            }
            Resource::MachineStore => super::machine::create_store(),
            #[cfg(test)]
            Resource::Datagram => socket(AddressFamily::Inet, SockType::Datagram, flags, None),
        };
        *descriptor = new?.into_raw_fd();
    }
    Ok(())
}

/// Sends `step`, the errno of `done` or 0, and the descriptors in `rights`. After an error in the
/// set-up, `step` says which part failed.
fn send_reply(
    pair: &OwnedFd,
    step: usize,
    done: nix::Result<()>,
    rights: &[RawFd],
) -> nix::Result<()> {
    let error = done.map_or_else(|error| error as i32, |()| 0);
    let mut text = [0; REPLY_BYTES];
    text[..4].copy_from_slice(&(step as i32).to_ne_bytes());
    text[4..].copy_from_slice(&error.to_ne_bytes());
    rights::send(pair.as_fd(), &text, rights)
}
