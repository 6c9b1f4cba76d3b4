//! Gets rid of inherited descriptors.
//!
//! `close_range` needs Linux 5.9, and some seccomp profiles refuse it. The descriptors are then listed in `/proc`. All
//! functions make only system calls, so they can be used after a fork.

use nix::errno::Errno;
use nix::fcntl::{OFlag, open};
use nix::libc::{self, c_uint};
use nix::sys::stat::Mode;
use std::os::fd::{AsRawFd, RawFd};

/// The offsets of `d_reclen` and `d_name` in a `linux_dirent64`.
const LENGTH_OFFSET: usize = 16;
const NAME_OFFSET: usize = 19;

/// Closes all descriptors of this process except `kept`.
///
/// # Errors
/// If the kernel lacks `close_range`, and `/proc` is not mounted.
///
/// # Safety
/// The process must not use or close any of the other descriptors afterwards.
pub unsafe fn close_all_but(kept: Option<RawFd>) -> nix::Result<()> {
    let close = |first: c_uint, last: c_uint| {
        // SAFETY: the arguments are plain numbers, and the caller has given up the descriptors.
        unsafe { libc::syscall(libc::SYS_close_range, first, last, 0) == 0 }
    };
    let is_closed = match kept.map(RawFd::unsigned_abs) {
        Some(kept) => (kept == 0 || close(0, kept - 1)) && close(kept + 1, c_uint::MAX),
        None => close(0, c_uint::MAX),
    };
    if is_closed {
        return Ok(());
    }
    for_each(|fd| {
        if Some(fd) != kept {
            // SAFETY: the caller has given up the descriptor.
            unsafe { libc::close(fd) };
        }
    })
}

/// Sets close-on-exec on all descriptors except the standard streams.
///
/// # Errors
/// If `/proc` is not mounted.
pub fn close_on_exec() -> nix::Result<()> {
    for_each(|fd| {
        if fd > libc::STDERR_FILENO {
            // SAFETY: the call sets a flag on a descriptor, and accesses no memory.
            unsafe { libc::fcntl(fd, libc::F_SETFD, libc::FD_CLOEXEC) };
        }
    })
}

/// Calls `visit` with each open descriptor, which it may close.
fn for_each(mut visit: impl FnMut(RawFd)) -> nix::Result<()> {
    let flags = OFlag::O_RDONLY | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC;
    let folder = open(c"/proc/self/fd", flags, Mode::empty())?;
    let folder_fd = folder.as_raw_fd();
    let mut buffer = [0_u8; 4096];

    loop {
        // SAFETY: the pointer and the length describe the buffer.
        let count = unsafe {
            libc::syscall(libc::SYS_getdents64, folder_fd, buffer.as_mut_ptr(), buffer.len())
        };
        let mut entries = &buffer[..Errno::result(count)?.unsigned_abs() as usize];
        if entries.is_empty() {
            return Ok(());
        }

        // Each `linux_dirent64` holds its own length, and a name that ends with a zero byte.
        while let Some(&[low, high]) = entries.get(LENGTH_OFFSET..LENGTH_OFFSET + 2) {
            let (entry, rest) = entries.split_at(u16::from_ne_bytes([low, high]).into());
            let name = entry[NAME_OFFSET..].split(|byte| *byte == 0).next().unwrap_or_default();
            let fd: Option<RawFd> = str::from_utf8(name).ok().and_then(|name| name.parse().ok());
            if let Some(fd) = fd
                && fd != folder_fd
            {
                visit(fd);
            }
            entries = rest;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn more_descriptors_than_fit_into_one_read_are_listed() {
        let files: Vec<_> = (0..200).map(|_| std::fs::File::open("/dev/null").unwrap()).collect();
        let mut listed = Vec::new();
        for_each(|fd| listed.push(fd)).unwrap();
        assert!(files.iter().all(|file| listed.contains(&file.as_raw_fd())), "{listed:?}");
    }
}
