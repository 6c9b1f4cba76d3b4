//! Notices `sync` and `syncfs` where no seccomp listener can receive them, as in containers.
//!
//! Both calls make the kernel write the dirty pages of mapped files. A helper process therefore keeps one page of a hidden
//! file dirty. When that page is written, the disk makes everything durable, and the helper dirties the page again. Until
//! the helper has confirmed that, a call could go unnoticed, so nothing may be lost.
//!
//! The tripwire errs only towards keeping data: a `sync` of any process on the machine sets it off, and so does the
//! kernel's periodic writeback. It can neither delay nor hold a call.
//!
//! The helper is a process and not a thread, because a killed process waits until its mapped pages are written.

use crate::disk::fuse::{self, Arguments, Header, op};
use crate::disk::model::ROOT;
use crate::disk::model::metadata::Stat;
use crate::netns::descriptors::close_all_but;
use nix::errno::Errno;
use nix::libc;
use nix::unistd::{ForkResult, Pid, fork};
use std::ffi::{CStr, CString};
use std::io::{Read, Result, Write};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, RawFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::UnixStream;
use std::path::Path;

/// The hidden file in the root directory. It is not listed, and is no part of the model.
const NAME: &str = ".harness-tripwire";
const INODE: u64 = 1 << 62;

/// The disk's side of the tripwire.
pub(super) struct Tripwire {
    helper: Pid,
    socket: UnixStream,
    /// How often the page was written, and how often the helper has dirtied it again.
    trips: usize,
    resets: usize,
}

impl Tripwire {
    /// Starts the helper for the disk that is mounted at `place`.
    pub(super) fn new(place: &Path) -> Result<Self> {
        let path = CString::new(place.join(NAME).as_os_str().as_bytes())?;
        let (socket, theirs) = UnixStream::pair()?;
        socket.set_nonblocking(true)?;
        // SAFETY: the child makes only system calls, and never returns.
        match unsafe { fork() }? {
            ForkResult::Parent { child } => Ok(Self { helper: child, socket, trips: 0, resets: 0 }),
            ForkResult::Child => keep_dirty(&path, theirs.as_raw_fd()),
        }
    }

    /// Returns whether a call would be noticed now. The first trip is the helper's own test.
    pub(super) fn is_set(&self) -> bool {
        self.trips > 0 && self.trips == self.resets
    }

    /// Returns whether anything but the helper's own test has set off the tripwire.
    pub(super) fn has_tripped(&self) -> bool {
        self.trips > 1
    }

    pub(super) fn descriptor(&self) -> BorrowedFd<'_> {
        self.socket.as_fd()
    }

    /// Reads the helper's confirmations. Returns whether there were any, so that everything must become durable.
    pub(super) fn receive(&mut self) -> Result<bool> {
        match self.socket.read(&mut [0; 64]) {
            Ok(0) => Err(std::io::Error::other("the process that watches for syncfs has ended")),
            Ok(count) => {
                self.resets += count;
                Ok(true)
            }
            Err(_) => Ok(false),
        }
    }

    /// Answers a request, if it concerns the hidden file.
    pub(super) fn answer(
        &mut self,
        header: Header,
        mut fields: Arguments<'_>,
    ) -> Option<nix::Result<Vec<u8>>> {
        let stat = Stat {
            inode: INODE,
            size: 1,
            mode: libc::S_IFREG | 0o600,
            links: 1,
            user: header.user,
            group: header.group,
            ..Stat::default()
        };
        if (header.operation, header.inode) == (op::LOOKUP, ROOT) && fields.name() == Ok(NAME) {
            return Some(Ok(fuse::lookup_reply(stat)));
        }

        // `FORGET` takes no reply.
        if header.inode != INODE || header.operation == op::FORGET {
            return None;
        }

        Some(match header.operation {
            op::GETATTR | op::SETATTR => Ok(fuse::attributes_reply(stat)),
            op::OPEN => Ok(fuse::open_reply(0)),
            op::READ => Ok(vec![0]),
            op::WRITE => {
                self.trips += 1;
                // If the helper does not hear of it, the tripwire is never set again.
                let _ = self.socket.write(&[0]);
                Ok(fuse::size_reply(1))
            }
            // `ENOSYS` would turn off the operation for the whole mount.
            op::FLUSH | op::FSYNC | op::RELEASE => Ok(Vec::new()),
            _ => Err(Errno::EPERM),
        })
    }
}

impl Drop for Tripwire {
    /// The device of the mount must be closed first, so that the helper's exit does not wait for the disk.
    fn drop(&mut self) {
        let _ = nix::sys::signal::kill(self.helper, nix::sys::signal::SIGKILL);
        let _ = nix::sys::wait::waitpid(self.helper, None);
    }
}

/// The helper: dirties the page, sets off the tripwire once, and dirties the page again for each byte on the socket.
fn keep_dirty(path: &CStr, socket: RawFd) -> ! {
    let access = libc::PROT_READ | libc::PROT_WRITE;
    let mut byte = 0_u8;
    // SAFETY: this process never uses the closed descriptors again. The page is written only if it is mapped, and the
    // buffer of the socket calls is `byte`.
    unsafe {
        let _ = close_all_but(Some(socket));
        let file = libc::open(path.as_ptr(), libc::O_RDWR);
        let page = libc::mmap(std::ptr::null_mut(), 1, access, libc::MAP_SHARED, file, 0);
        if page != libc::MAP_FAILED {
            page.cast::<u8>().write_volatile(1);
            libc::syncfs(file);
            while libc::read(socket, (&raw mut byte).cast(), 1) == 1 {
                page.cast::<u8>().write_volatile(1);
                libc::write(socket, (&raw const byte).cast(), 1);
            }
        }
        libc::_exit(0)
    }
}
