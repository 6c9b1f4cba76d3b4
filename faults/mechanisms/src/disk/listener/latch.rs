//! Remembers that a descriptor was readable, even if it no longer is.
//!
//! A signal takes a call back from its listener, and `poll` and `epoll` then show nothing, because they look again after
//! the wakeup. A poll request of the kernel's asynchronous I/O is completed by the wakeup itself.

use nix::libc::{self, c_long, c_ulong};
use std::os::fd::{AsRawFd, BorrowedFd};

/// How many descriptors can be watched at a time.
const CAPACITY: usize = 32;

/// `struct iocb` of `linux/aio_abi.h`.
#[derive(Default)]
#[repr(C)]
struct Request {
    key: u64,
    flags: [u32; 2],
    operation: u16,
    priority: i16,
    descriptor: i32,
    events: u64,
    rest: [u64; 4],
}

/// A context of asynchronous I/O. It is 0 if the kernel has none to give, and every call then fails.
pub(super) struct Latch(c_ulong);

impl Latch {
    pub(super) fn new() -> Self {
        let mut context: c_ulong = 0;
        // SAFETY: the call writes one such number.
        unsafe { libc::syscall(libc::SYS_io_setup, CAPACITY, &raw mut context) };
        Self(context)
    }

    /// Watches a descriptor until it is readable for the first time. Returns whether that is possible.
    pub(super) fn arm(&self, key: u64, descriptor: BorrowedFd<'_>) -> bool {
        const POLL: u16 = 5;
        let descriptor = descriptor.as_raw_fd();
        let events = libc::POLLIN as u64;
        let mut request =
            Request { key, operation: POLL, descriptor, events, ..Request::default() };
        let requests = [&raw mut request];
        // SAFETY: the kernel uses the request only during the call, and a poll has no buffer.
        unsafe {
            libc::syscall(libc::SYS_io_submit, self.0, requests.len(), requests.as_ptr()) == 1
        }
    }

    /// Returns the keys of the descriptors that have been readable, without waiting.
    pub(super) fn take(&self) -> Vec<u64> {
        let mut events = [[0_u64; 4]; CAPACITY];
        let least = 0 as c_long;
        let timeout = [0_i64; 2];
        // SAFETY: an event consists of four such numbers, and the timeout of two.
        let count = unsafe {
            libc::syscall(
                libc::SYS_io_getevents,
                self.0,
                least,
                CAPACITY,
                events.as_mut_ptr(),
                timeout.as_ptr(),
            )
        };
        // Each is an `io_event`: our key, the request, the poll flags as its result, and a second
        // result.
        let events = events.into_iter().take(count.try_into().unwrap_or(0));
        events
            .filter(|[_, _, result, _]| result & libc::POLLIN as u64 != 0)
            .map(|[key, ..]| key)
            .collect()
    }
}

impl Drop for Latch {
    fn drop(&mut self) {
        // SAFETY: the context is not used again.
        unsafe { libc::syscall(libc::SYS_io_destroy, self.0) };
    }
}
