//! A mounted file system, which serves requests from the kernel and commands from its controller, the harness.
//!
//! One thread serves both the kernel and the controller in a loop. If a request must wait, because a fault delays syncs
//! or the disk hangs, the thread queues it and goes on with other requests. A killed process cannot exit while it waits
//! for a reply. Every `KILLED_CHECK_INTERVAL`, the loop therefore releases the waiting threads that were killed, and
//! discards their requests. A power loss depends on this, because it kills all processes while the disk hangs.
//!
//! The kernel caches no names, and drops its cached content of a file when the file
//! is opened, so processes see the true content after a power loss. Writes are passed on at once, so the writes of a
//! killed process are kept. The kernel passes on changes to mapped pages at `msync`, and at the latest when the process
//! ends.
//!
//! `control` carries out the commands. `syncs` decides what each sync covers, with what `caller` reads about its thread.
//! `set_up` decides which files of the first start are durable. `watch` and `crash_point` stop the disk at a chosen
//! moment. `tripwire` notices `sync` and `syncfs` where no listener can.
//!
//! This file has the loop of requests, and `operations` what each request does.

mod caller;
mod control;
mod crash_point;
mod operations;
mod set_up;
mod syncs;
mod tripwire;
mod watch;

use super::fuse::{self, Arguments, DirectoryEntry, Header, op, requests};
use super::listener::{SyncListener, device_of};
use super::model::{ROOT, Tree};
use super::namespace;
use control::{PendingPowerLoss, send_reply};
use crash_point::CrashPoint;
use faults::disk::{DiskCommand, DiskCounters, Limitation, OperationKind, Promises};
use nix::errno::Errno;
use nix::fcntl::{OFlag, open};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{getsockopt, sockopt};
use nix::sys::stat::{Mode, fstat};
use nix::sys::statvfs::fstatvfs;
use set_up::SetUp;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{ErrorKind, Read, Result, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::{UnixDatagram, UnixStream};
use std::path::Path;
use std::time::{Duration, Instant};
use syncs::HandleSyncs;
use tripwire::Tripwire;
use watch::Watch;

/// How often to check whether the threads behind pending requests were killed.
const KILLED_CHECK_INTERVAL: Duration = Duration::from_millis(10);
/// The poll timeout when no request is pending.
const IDLE_WAIT: Duration = Duration::from_secs(1);
/// Half of the 5 s after which ext4 commits its journal by itself.
const WRITEBACK_INTERVAL: Duration = Duration::from_millis(2500);
/// The delay of a request that only a heal is meant to release.
const UNTIL_HEALED: Duration = Duration::from_secs(1 << 24);
/// How many kernel requests to handle before checking the pending requests again. The controller's commands are read
/// only in iterations that stay below this limit.
const REQUESTS_PER_TURN: usize = 64;
/// The result of a request from the kernel: the body of the reply, or an error.
type KernelReply = nix::Result<Vec<u8>>;

/// A mounted file system, in the mount namespace of the thread that mounted it.
pub struct Mount {
    device: File,
    /// The underlying folder that the mount hides.
    covered_folder: OwnedFd,
    /// The device numbers of the mount and of that folder. Without the mount, they would be one file system.
    devices: [Option<u64>; 2],
    /// The size that `statfs` reports. It is the free space of that folder, so a server finds as much as without the mount.
    apparent_bytes: u64,
    /// When each limitation showed.
    limitations: BTreeMap<Limitation, Instant>,
    handles: BTreeMap<u64, HandleSyncs>,
    tree: Tree,
    references: BTreeMap<u64, References>,
    pending: Vec<PendingRequest>,
    /// The command that makes syncs fail, while it applies.
    sync_failure: Option<DiskCommand>,
    crash_point: Option<CrashPoint>,
    sync_delay: Duration,
    hangs: bool,
    /// The kind of which the next operation is held.
    late_operation: Option<OperationKind>,
    /// `None` once the set-up has ended.
    set_up: Option<SetUp>,
    watch: Watch,
    /// What each open directory held when its reader began. A reader that removes names must not miss others.
    listings: BTreeMap<u64, Vec<DirectoryEntry>>,
    power_loss: Option<PendingPowerLoss>,
    /// Files that were closed while the disk hung. [`Tree::close`] is called for them when the disk is healed.
    closed: Vec<u64>,
    figures: DiskCounters,
    listener: Option<SyncListener>,
    /// Must be dropped after `device`.
    tripwire: Option<Tripwire>,
    /// When everything was last made durable.
    synced_all: Option<Instant>,
    next_writeback: Instant,
}

/// The kernel's outstanding lookups and opens of an inode. An unlinked inode is kept until both counts are 0.
#[derive(Clone, Copy, Default)]
struct References {
    lookups: u64,
    opens: u64,
}

/// Says whether the controller or a source of syncs has input. The kernel's queue is always read.
struct WaitingInput {
    has_commands: bool,
    /// Whether the listener or the tripwire has news.
    has_syncs: bool,
}

/// A deferred request. It is answered at its due time, or when the disk is healed.
struct PendingRequest {
    request: Vec<u8>,
    header: Header,
    due: Option<Instant>,
}

impl Mount {
    /// Mounts an empty file system with a capacity in bytes over the folder `place`.
    ///
    /// # Errors
    /// If the folder does not exist, or the kernel does not allow the mount.
    pub fn new(place: &Path, promises: Promises, capacity: u64) -> Result<Self> {
        let flags = OFlag::O_DIRECTORY | OFlag::O_CLOEXEC;
        let covered_folder = open(place, flags, Mode::empty())?;
        let device = File::from(namespace::mount_fuse(place)?);

        // The root belongs to this process's user, and has the mode of the folder that it hides.
        let mut tree = Tree::new(promises, capacity);
        let owner = (nix::unistd::geteuid().as_raw(), nix::unistd::getegid().as_raw());
        requests::adopt(&mut tree, ROOT, owner)?;
        let covered = fstat(&covered_folder)?;
        let space = fstatvfs(&covered_folder)?;
        tree.set_mode(ROOT, covered.st_mode)?;

        Ok(Self {
            device,
            devices: [device_of(place), Some(covered.st_dev)],
            apparent_bytes: capacity.max(space.blocks_available() * space.fragment_size()),
            limitations: BTreeMap::new(),
            handles: BTreeMap::new(),
            covered_folder,
            tree,
            references: BTreeMap::new(),
            pending: Vec::new(),
            sync_failure: None,
            crash_point: None,
            sync_delay: Duration::ZERO,
            hangs: false,
            late_operation: None,
            set_up: Some(SetUp::default()),
            watch: Watch::default(),
            listings: BTreeMap::new(),
            power_loss: None,
            closed: Vec::new(),
            figures: DiskCounters::default(),
            listener: None,
            tripwire: None,
            synced_all: None,
            next_writeback: Instant::now(),
        })
    }

    /// Receives [listeners](super::listener) on `inbox`, and carries out the `sync` and `syncfs` calls that they report.
    #[must_use]
    pub fn with_listeners(self, inbox: UnixDatagram) -> Self {
        Self { listener: Some(SyncListener::new(inbox, self.devices)), ..self }
    }

    /// Makes everything durable whenever any process may have called `sync` or `syncfs`. `place` is the mount point.
    ///
    /// # Errors
    /// If no process can be started.
    pub fn with_tripwire(self, place: &Path) -> Result<Self> {
        Ok(Self { tripwire: Some(Tripwire::new(place)?), ..self })
    }

    /// Serves the kernel and the controller until the controller closes its connection. Each command and each reply is
    /// one line of JSON. A reply is a [`DiskReply`](faults::disk::DiskReply), [`Sightings`](faults::disk::Sightings) or
    /// an error message. The first reply is unsolicited, and signals that the disk is mounted.
    ///
    /// # Errors
    /// If the connection to the kernel or to the controller breaks.
    pub fn serve(mut self, mut control: UnixStream) -> Result<()> {
        control.set_nonblocking(true)?;
        self.watch.controller =
            getsockopt(&control, sockopt::PeerCredentials).ok().map(|peer| peer.pid());
        send_reply(&mut control, Ok(self.reply()))?;

        let mut buffer = vec![0; fuse::REQUEST_LIMIT_BYTES];
        let mut line = Vec::new();
        loop {
            let input = self.wait(&control)?;
            self.receive_syncs(input.has_syncs)?;

            let mut requests_read = 0;
            while requests_read < REQUESTS_PER_TURN && self.read_request(&mut buffer)? {
                requests_read += 1;
            }
            self.answer_due();

            // A command must see the effect of all requests that came before it.
            let is_kernel_queue_empty = requests_read < REQUESTS_PER_TURN;
            if is_kernel_queue_empty {
                if let Some(answer) = self.lose_if_closed() {
                    send_reply(&mut control, answer)?;
                }
                if input.has_commands && !self.read_commands(&mut control, &mut line)? {
                    return Ok(());
                }
            }
        }
    }

    /// Returns whether the disk hangs, or has stopped at a moment.
    fn is_stopped(&self) -> bool {
        self.hangs || self.watch.is_holding()
    }

    /// Waits for input, or until something is due.
    fn wait(&self, control: &UnixStream) -> Result<WaitingInput> {
        let limit = self.poll_timeout();
        let syncs = self.listener.iter().flat_map(SyncListener::descriptors);
        let syncs = syncs.chain(self.tripwire.iter().map(Tripwire::descriptor));
        let watched = [self.device.as_fd(), control.as_fd()].into_iter().chain(syncs);
        let mut watched: Vec<_> = watched.map(|fd| PollFd::new(fd, PollFlags::POLLIN)).collect();
        match poll(&mut watched, limit) {
            Ok(_) | Err(Errno::EINTR) => {}
            Err(errno) => return Err(errno.into()),
        }
        let is_ready = |source: &PollFd<'_>| source.any() == Some(true);
        let [_device, control, syncs @ ..] = &watched[..] else { unreachable!("both are watched") };
        Ok(WaitingInput { has_commands: is_ready(control), has_syncs: syncs.iter().any(is_ready) })
    }

    /// Returns how long the loop may sleep. While anything is pending, that is until the next
    /// request or sync call is due, and at most until the next check for killed threads.
    fn poll_timeout(&self) -> PollTimeout {
        // A stopped disk releases no sync calls.
        let listener = if self.is_stopped() { None } else { self.listener.as_ref() };
        let calls = listener.into_iter().flat_map(|listener| &listener.calls);
        let request_dues = self.pending.iter().filter_map(|pending| pending.due);
        let next_due = request_dues.chain(calls.map(|call| call.due)).min();
        let limit = match next_due {
            Some(due) => due.saturating_duration_since(Instant::now()).min(KILLED_CHECK_INTERVAL),
            None if self.pending.is_empty() && self.power_loss.is_none() => IDLE_WAIT,
            None => KILLED_CHECK_INTERVAL,
        };
        // Round up, to avoid waking before the deadline.
        PollTimeout::try_from(limit + Duration::from_micros(999))
            .unwrap_or(PollTimeout::from(10_u16))
    }

    /// Records when a limitation first showed. For an unknown range, records the latest time.
    fn note(&mut self, limitation: Limitation) {
        // Such a sync is harmless while a node is set up, and must not hide a later one.
        if limitation == Limitation::UnknownRange {
            self.limitations.remove(&limitation);
        }
        self.limitations.entry(limitation).or_insert_with(Instant::now);
    }

    /// Reads and handles one request from the kernel. Returns `false` if no request is waiting.
    fn read_request(&mut self, buffer: &mut [u8]) -> Result<bool> {
        match self.device.read(buffer) {
            Ok(length) => {
                self.handle_request(&buffer[..length]);
                Ok(true)
            }
            Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(false),
            // `ENOENT` means that the request was aborted before it was read.
            Err(error) => match error.raw_os_error().map(Errno::from_raw) {
                Some(Errno::EINTR | Errno::ENOENT) => Ok(true),
                _ => Err(error),
            },
        }
    }

    /// Answers a request, or queues it if a fault holds or delays it. A queued request without a
    /// due time waits until the disk runs again.
    fn handle_request(&mut self, request: &[u8]) {
        let Ok((header, arguments)) = Header::parse(request) else { return };
        if let Some(reply) = self.tripwire.as_mut().and_then(|wire| wire.answer(header, arguments))
        {
            return self.send(header.unique, reply);
        }

        let is_sync = matches!(header.operation, op::FSYNC | op::FSYNCDIR);
        self.observe_request(header, arguments, is_sync);
        let kind = requests::kind(header, arguments);
        if let Some(set_up) = &mut self.set_up
            && matches!(kind, Some(OperationKind::Write | OperationKind::Name))
        {
            set_up.note(header.thread, header.inode);
        }

        let due = if self.is_stopped() && can_hang(header, arguments) {
            self.figures.held += 1;
            None
        } else if kind.is_some() && kind == self.late_operation {
            self.late_operation = None;
            self.figures.held += 1;
            Some(Instant::now() + UNTIL_HEALED)
        } else if is_sync && !self.sync_delay.is_zero() {
            self.figures.slow_syncs += 1;
            Some(Instant::now() + self.sync_delay)
        } else {
            self.answer_request(header, arguments);
            return;
        };
        self.pending.push(PendingRequest { request: request.to_vec(), header, due });
    }

    /// Shows a request to the watch and the crash point, either of which may stop the disk.
    fn observe_request(&mut self, header: Header, arguments: Arguments<'_>, is_sync: bool) {
        if !self.is_stopped() {
            // In these cases, a node may learn that data is durable before the tree says so.
            self.watch.snapshots.is_behind = self.tripwire.is_some()
                || self.synced_all.is_some_and(|at| at.elapsed() < syncs::MAPPED_WRITES_LIMIT);
            self.watch.observe(&self.tree, header, arguments);
        }
        // A sync begins to write its file on arrival, unless the watch holds the disk just before it.
        if is_sync
            && !self.watch.is_holding()
            && let Ok(file) = self.tree.file_mut(header.inode)
        {
            file.is_syncing = true;
        }
        if let Some(crash_point) = &mut self.crash_point
            && crash_point.is_reached_by(header.operation)
        {
            self.hangs = true;
        }
    }

    /// Does the deferred work that is due: closes, sync calls, writeback and pending requests. A
    /// stopped disk does none of that. In any state, discards the requests of killed threads, and
    /// all requests if a power loss is pending.
    fn answer_due(&mut self) {
        let now = Instant::now();
        self.watch.release_if_abandoned();
        if !self.is_stopped() {
            std::mem::take(&mut self.closed).into_iter().for_each(|file| self.tree.close(file));
        }
        if !self.is_stopped()
            && self.listener.as_mut().is_some_and(|listener| listener.release(|due| due <= now))
        {
            self.figures.syncs += 1;
            self.sync_all();
        }
        if !self.is_stopped() && self.next_writeback <= now {
            self.next_writeback = now + WRITEBACK_INTERVAL;
            self.tree.finish_writeback();
        }
        self.answer_pending(now);
    }

    /// Discards, answers or keeps each queued request.
    fn answer_pending(&mut self, now: Instant) {
        for pending in std::mem::take(&mut self.pending) {
            let is_due = !self.is_stopped() && pending.due.is_none_or(|due| due <= now);
            // A power loss must not wait for a command that runs beside the node, such as a probe.
            if self.power_loss.is_some() || caller::is_dying(pending.header.thread) {
                self.discard_request(pending.header);
            } else if is_due {
                if let Ok((header, arguments)) = Header::parse(&pending.request) {
                    self.answer_request(header, arguments);
                }
            } else {
                self.pending.push(pending);
            }
        }
    }

    /// Fails a request without carrying it out. Only `SETATTR` pretends to succeed: a process that
    /// ends sets the times of its mapped files, and the kernel would keep an error for the next
    /// process that syncs such a file.
    fn discard_request(&mut self, header: Header) {
        let reply = match header.operation {
            op::SETATTR => self.tree.stat(header.inode).map(fuse::attributes_reply),
            _ => Err(Errno::EIO),
        };
        self.send(header.unique, reply);
    }

    fn answer_request(&mut self, header: Header, arguments: Arguments<'_>) {
        match header.operation {
            op::FORGET | op::BATCH_FORGET => {
                // If the message is truncated, fewer inodes are released, which only wastes memory.
                let _ = self.forget(header, arguments);
            }
            op::INTERRUPT => {}
            _ => {
                let result = self.operate(header, arguments);
                if let Err(errno) = result {
                    self.note_error(errno, header, arguments);
                }
                self.send(header.unique, result);
            }
        }
    }

    /// Sends a reply to the kernel. Errors are ignored: they mean that the requesting thread is no longer waiting.
    fn send(&mut self, unique: u64, result: KernelReply) {
        let _ = self.device.write(&fuse::encode_reply(unique, result));
    }
}

/// Returns whether a hung disk holds back this request. Requests that release something are never held back. Nor are
/// the kernel's own writes of mapped pages: a killed process waits for them when it exits, and they make nothing
/// durable.
fn can_hang(header: Header, arguments: Arguments<'_>) -> bool {
    let ends =
        [op::FORGET, op::BATCH_FORGET, op::INTERRUPT, op::FLUSH, op::RELEASE, op::RELEASEDIR];
    !ends.contains(&header.operation)
        && !matches!(header.operation, op::INIT | op::DESTROY)
        && !requests::is_writeback(header, arguments)
}

fn empty_body(_: ()) -> Vec<u8> {
    Vec::new()
}
