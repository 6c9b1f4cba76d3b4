//! Receives the calls `sync` and `syncfs` of a node, which the kernel does not pass on to FUSE.
//!
//! Before its exec, a node installs a seccomp filter and sends the filter's *listener* to its disk. The filter stays with
//! all descendants. It suspends both calls until the disk has carried them out, and then lets the kernel make the real
//! call. The filter also shows the calls that ext4 has and that the kernel refuses without asking FUSE.
//!
//! Until the disk has received a call, a signal can interrupt it, which no real `sync` allows. The disk cannot prevent
//! that, but notices it (`latch.rs`).
//!
//! The filter is installed with `CAP_SYS_ADMIN` instead of `no_new_privs`, so setuid programs keep working. Without the
//! listener, both calls fail with `ENOSYS`; the listener ends only with the disk. Where there is no listener, the disk has a
//! tripwire instead (`mount/tripwire.rs`).

mod latch;

use faults::disk::Limitation;
use latch::Latch;
use nix::errno::Errno;
use nix::fcntl::{AT_FDCWD, AtFlags};
use nix::libc::{self, sock_filter};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{ControlMessageOwned, MsgFlags, recvmsg};
use std::collections::BTreeMap;
use std::io::{IoSliceMut, Result};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, FromRawFd, OwnedFd, RawFd};
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::time::Instant;

/// The `AUDIT_ARCH` of x86-64, x86, arm64 and arm, each with its numbers of `sync` and `syncfs`.
const CALLS: [(u32, u32, u32); 4] = [
    (0xc000_003e, 162, 306),
    (0x4000_0003, 36, 344),
    (0xc000_00b7, 81, 267),
    (0x4000_0028, 36, 373),
];
/// The `AUDIT_ARCH` of this program.
const OWN_ARCH: u32 = CALLS[if cfg!(target_arch = "x86_64") { 0 } else { 2 }].0;
/// The modes of `fallocate` that collapse a range, insert one, and write zeros.
const REFUSED_MODES: u32 = 0x08 | 0x20 | 0x80;
const FS_IOC_FIEMAP: u32 = 0xc020_660b;
/// The maximum size of a datagram, in bytes. A datagram holds a path and little else.
const DATAGRAM_LIMIT_BYTES: usize = 16 * 1024;

/// Installs the filter in the calling thread, and returns its listener. Makes only system calls.
///
/// # Errors
/// Before Linux 5.19, without `CAP_SYS_ADMIN`, on other processors, or if the thread has a listener already.
pub fn install() -> Result<OwnedFd> {
    const NUMBER_OFFSET: u32 = 0;
    const ARCH_OFFSET: u32 = 4;
    const SECOND_ARGUMENT_OFFSET: u32 = 24;
    const SYNC_STEPS: usize = CALLS.len() * 6;
    const REFUSED_STEPS: usize = 2 * 7;

    if !cfg!(any(target_arch = "x86_64", target_arch = "aarch64")) {
        return Err(Errno::ENOSYS.into());
    }

    let step = |code: u32, k, jt, jf| sock_filter { code: code as u16, jt, jf, k };
    let load = |offset| step(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, offset, 0, 0);
    let compare_and_skip =
        |value, if_equal, if_not| step(libc::BPF_JMP | libc::BPF_JEQ, value, if_equal, if_not);
    let return_action = |action| step(libc::BPF_RET, action, 0, 0);
    let notify = return_action(libc::SECCOMP_RET_USER_NOTIF);

    // Each block of steps notifies the listener if the call matches, and otherwise skips to the next block.
    let syncs = CALLS.into_iter().flat_map(|(arch, sync, syncfs)| {
        [
            load(ARCH_OFFSET),
            compare_and_skip(arch, 0, 4),
            load(NUMBER_OFFSET),
            compare_and_skip(sync, 1, 0),
            compare_and_skip(syncfs, 0, 1),
            notify,
        ]
    });

    // `fallocate` and `ioctl` are reported only if their second argument asks for what the disk refuses.
    let refused = [
        (libc::SYS_fallocate, step(libc::BPF_JMP | libc::BPF_JSET, REFUSED_MODES, 0, 1)),
        (libc::SYS_ioctl, compare_and_skip(FS_IOC_FIEMAP, 0, 1)),
    ];
    let refused = refused.into_iter().flat_map(|(number, test)| {
        let call = [
            load(ARCH_OFFSET),
            compare_and_skip(OWN_ARCH, 0, 5),
            load(NUMBER_OFFSET),
            compare_and_skip(number as u32, 0, 3),
        ];
        call.into_iter().chain([load(SECOND_ARGUMENT_OFFSET), test, notify])
    });

    // The last step stays as it is, and allows every call that no block has matched.
    let mut steps = [return_action(libc::SECCOMP_RET_ALLOW); SYNC_STEPS + REFUSED_STEPS + 1];
    for (place, step) in steps.iter_mut().zip(syncs.chain(refused)) {
        *place = step;
    }
    let program = libc::sock_fprog { len: steps.len() as u16, filter: steps.as_mut_ptr() };

    // Like the real calls, a received call ignores all signals but SIGKILL. The filter must not slow down the processor.
    let flags = libc::SECCOMP_FILTER_FLAG_NEW_LISTENER
        | libc::SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV
        | libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;

    // SAFETY: the program describes `steps`, and the kernel only reads both.
    let fd = unsafe {
        libc::syscall(libc::SYS_seccomp, libc::SECCOMP_SET_MODE_FILTER, flags, &raw const program)
    };
    // SAFETY: the call has just created this descriptor, and nothing else owns it.
    Ok(unsafe { OwnedFd::from_raw_fd(Errno::result(fd)? as RawFd) })
}

/// Returns whether the kernel lets a process with `CAP_SYS_ADMIN` [`install`] the filter.
/// A filter cannot be removed, so another thread tries it.
#[must_use]
pub fn is_available() -> bool {
    let probe = std::thread::Builder::new()
        .spawn(|| nix::sys::prctl::set_no_new_privs().is_ok() && install().is_ok());
    probe.is_ok_and(|probe| probe.join().unwrap_or(false))
}

/// Sends a datagram with a descriptor. Makes only system calls.
///
/// # Errors
/// If the receiver is gone.
pub fn send_descriptor(socket: RawFd, text: &[u8], fd: BorrowedFd<'_>) -> Result<()> {
    let mut part = libc::iovec { iov_base: text.as_ptr().cast_mut().cast(), iov_len: text.len() };
    let mut space = [0_u64; 4];
    let length = size_of::<RawFd>() as u32;
    // SAFETY: zeros are an empty message. `space` is aligned, and holds a header and a descriptor. The kernel only reads.
    Errno::result(unsafe {
        let mut message: libc::msghdr = std::mem::zeroed();
        message.msg_iov = &raw mut part;
        message.msg_iovlen = 1;
        message.msg_control = space.as_mut_ptr().cast();
        message.msg_controllen = libc::CMSG_SPACE(length) as _;
        let header = libc::CMSG_FIRSTHDR(&raw const message);
        (*header).cmsg_level = libc::SOL_SOCKET;
        (*header).cmsg_type = libc::SCM_RIGHTS;
        (*header).cmsg_len = libc::CMSG_LEN(length) as _;
        libc::CMSG_DATA(header).cast::<RawFd>().write_unaligned(fd.as_raw_fd());
        libc::sendmsg(socket, &raw const message, libc::MSG_NOSIGNAL)
    })?;
    Ok(())
}

/// Receives a datagram without waiting. Returns `None` if there is none, or if it carries no descriptor.
///
/// # Errors
/// If the socket is broken.
pub fn receive_descriptor(socket: BorrowedFd<'_>) -> Result<Option<(Vec<u8>, OwnedFd)>> {
    let mut buffer = vec![0; DATAGRAM_LIMIT_BYTES];
    let mut space = nix::cmsg_space!(RawFd);
    let mut slices = [IoSliceMut::new(&mut buffer)];
    let flags = MsgFlags::MSG_CMSG_CLOEXEC | MsgFlags::MSG_DONTWAIT;
    let message = match recvmsg::<()>(socket.as_raw_fd(), &mut slices, Some(&mut space), flags) {
        Err(Errno::EAGAIN) => return Ok(None),
        message => message?,
    };
    let length = message.bytes;
    let fd = message.cmsgs()?.find_map(|control| match control {
        ControlMessageOwned::ScmRights(fds) => fds.first().copied(),
        _ => None,
    });
    buffer.truncate(length);
    // SAFETY: the kernel has just created this descriptor for this process, and nothing else owns it.
    Ok(fd.map(|fd| (buffer, unsafe { OwnedFd::from_raw_fd(fd) })))
}

/// Returns the device number of a file without asking its file system, which may be served by the calling thread.
pub(super) fn device_of(path: &Path) -> Option<u64> {
    const AT_STATX_DONT_SYNC: AtFlags = AtFlags::from_bits_retain(0x4000);
    Some(nix::sys::stat::fstatat(AT_FDCWD, path, AT_STATX_DONT_SYNC).ok()?.st_dev)
}

/// Returns whether a call on this descriptor in `/proc` will fail with `EBADF`: it is closed, or has `O_PATH`.
fn is_bad(descriptor: &Path) -> bool {
    match nix::sys::stat::lstat(descriptor) {
        Ok(link) => link.st_mode & libc::S_IRWXU == 0,
        Err(errno) => errno == Errno::ENOENT && descriptor.parent().is_some_and(Path::exists),
    }
}

/// What a disk learns from its listeners.
pub(super) enum Event {
    /// A sync of the disk has begun to wait.
    Sync,
    /// A call was interrupted before the disk could receive it.
    Missed,
    Limited(Limitation),
}

/// A sync that waits. A thread makes one call at a time.
pub(super) struct WaitingSync {
    filter: u64,
    id: u64,
    pub(super) due: Instant,
}

/// The disk's side: the filters of the node and of the commands beside it, and the calls that wait.
pub(super) struct SyncListener {
    inbox: UnixDatagram,
    /// The device of the disk, and that of the folder below it.
    devices: [Option<u64>; 2],
    latch: Latch,
    filters: BTreeMap<u64, Filter>,
    next_key: u64,
    pub(super) calls: Vec<WaitingSync>,
}

impl SyncListener {
    pub(super) fn new(inbox: UnixDatagram, devices: [Option<u64>; 2]) -> Self {
        let (filters, next_key, calls) = Default::default();
        Self { inbox, devices, latch: Latch::new(), filters, next_key, calls }
    }

    pub(super) fn descriptors(&self) -> impl Iterator<Item = BorrowedFd<'_>> {
        self.filters.values().map(|filter| filter.listener.as_fd()).chain([self.inbox.as_fd()])
    }

    /// Takes new listeners and calls, without waiting. `has_news` says whether a descriptor is readable.
    /// New syncs stay suspended until `due`.
    pub(super) fn receive(&mut self, has_news: bool, due: Instant) -> Result<Vec<Event>> {
        if has_news && let Some((_, listener)) = receive_descriptor(self.inbox.as_fd())? {
            let is_latched = self.latch.arm(self.next_key, listener.as_fd());
            self.filters.insert(self.next_key, Filter { listener, is_latched, last_id: None });
            self.next_key += 1;
        }

        if has_news {
            // A listener hangs up when no process uses its filter any more.
            self.filters.retain(|_, filter| !filter.has(PollFlags::POLLHUP));
        }

        // The latch reports the calls of the filters that it watches. The others must be polled.
        let mut filters_with_call = self.latch.take();
        for (key, filter) in &self.filters {
            if has_news && !filter.is_latched && filter.has(PollFlags::POLLIN) {
                filters_with_call.push(*key);
            }
        }

        let mut events = Vec::new();
        for key in filters_with_call {
            if let Some(id) = self.take_call(key, &mut events) {
                self.calls.push(WaitingSync { filter: key, id, due });
            }
        }
        Ok(events)
    }

    /// Receives the call that the filter `key` has announced, and adds what it means to `events`.
    ///
    /// A sync that may concern this disk stays suspended, and its ID is returned. Other calls are
    /// resumed at once. An `ioctl` or `fallocate` on this disk is reported as a limitation.
    fn take_call(&mut self, key: u64, events: &mut Vec<Event>) -> Option<u64> {
        let Some(filter) = self.filters.get_mut(&key) else {
            events.push(Event::Missed);
            return None;
        };
        let call = filter.receive();
        filter.is_latched = self.latch.arm(key, filter.listener.as_fd());
        let Some(libc::seccomp_notif { id, pid, data, .. }) = call else {
            events.push(Event::Missed);
            return None;
        };

        // IDs are consecutive, so a gap means that a call was taken back before it was received.
        if filter.last_id.replace(id).is_some_and(|last| last.wrapping_add(1) != id) {
            events.push(Event::Missed);
        }

        let (_, sync_number, syncfs_number) =
            CALLS.into_iter().find(|(arch, ..)| *arch == data.arch)?;
        let number = data.nr.cast_unsigned();
        let is_sync = number == sync_number;
        let is_syncfs = number == syncfs_number;

        // All calls but `sync` have a descriptor as their first argument.
        let descriptor = PathBuf::from(format!("/proc/{pid}/fd/{}", data.args[0] as i32));
        if !is_sync && is_bad(&descriptor) {
            filter.resume(id);
            return None;
        }

        let device = device_of(&descriptor);
        // The second device is that of the folder which the mount hides.
        let [disk_device, _] = self.devices;
        let is_on_disk = device == disk_device;
        let may_concern_disk = device.is_none() || self.devices.contains(&device);
        if is_sync || (is_syncfs && may_concern_disk) {
            if is_syncfs && !is_on_disk {
                events.push(Event::Limited(Limitation::UnknownRange));
            }
            events.push(Event::Sync);
            return Some(id);
        }

        if is_on_disk {
            let is_ioctl = number == libc::SYS_ioctl as u32;
            let limitation = if is_ioctl { Limitation::Ioctl } else { Limitation::Fallocate };
            events.push(Event::Limited(limitation));
        }
        filter.resume(id);
        None
    }

    /// Lets the calls go on for whose due time `is_due` holds. Returns whether there were any.
    pub(super) fn release(&mut self, is_due: impl Fn(Instant) -> bool) -> bool {
        let waiting = self.calls.len();
        for call in self.calls.extract_if(.., |call| is_due(call.due)) {
            self.filters.get(&call.filter).into_iter().for_each(|filter| filter.resume(call.id));
        }
        self.calls.len() < waiting
    }
}

/// The filter of one process and its descendants.
struct Filter {
    listener: OwnedFd,
    is_latched: bool,
    /// The kernel numbers the calls, so a gap is a call that was interrupted.
    last_id: Option<u64>,
}

impl Filter {
    fn has(&self, event: PollFlags) -> bool {
        let mut watched = [PollFd::new(self.listener.as_fd(), PollFlags::POLLIN)];
        let _ = poll(&mut watched, PollTimeout::ZERO);
        watched[0].revents().is_some_and(|events| events.contains(event))
    }

    fn receive(&self) -> Option<libc::seccomp_notif> {
        // SAFETY: the structure consists of numbers, and the kernel wants them to be zero.
        let mut call: libc::seccomp_notif = unsafe { std::mem::zeroed() };
        let listener = self.has(PollFlags::POLLIN).then_some(self.listener.as_raw_fd())?;
        // SAFETY: the request writes one such structure. It fails if the call has been interrupted.
        let result =
            unsafe { libc::ioctl(listener, libc::SECCOMP_IOCTL_NOTIF_RECV, &raw mut call) };
        (result == 0).then_some(call)
    }

    /// Lets the kernel make the real call.
    fn resume(&self, id: u64) {
        let flags = libc::SECCOMP_USER_NOTIF_FLAG_CONTINUE as u32;
        let mut reply = libc::seccomp_notif_resp { id, val: 0, error: 0, flags };
        // SAFETY: the request reads one such structure. It fails only if the caller has been killed.
        unsafe {
            libc::ioctl(self.listener.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_SEND, &raw mut reply)
        };
    }
}
