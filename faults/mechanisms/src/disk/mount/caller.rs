//! What `/proc` shows of a thread that waits for the disk.
//!
//! The range of a sync is unknown within 2 s of a `sync` for mapped files, after unsynced
//! `O_DIRECT` writes, and for an interrupted `syncfs` or one of the run folder's file system.

use crate::disk::fuse::Header;
use nix::libc;
use std::ops::Range;
use std::time::{Duration, Instant};

/// How long the disk waits for an answer about a thread.
const LIMIT: Duration = Duration::from_millis(250);

/// The system call that has caused a sync.
pub(super) enum SyncCall {
    /// `fsync` or `fdatasync`.
    File,
    /// `msync`, with its addresses.
    Memory(Range<u64>),
    /// Any other call, or a thread of the kernel.
    Other,
}

/// Returns the system call in which a thread waits for its sync. Returns `None` without the right
/// to trace the thread, or if a busy machine does not let it go to sleep.
pub(super) fn sync_call(thread: i32) -> Option<SyncCall> {
    let read = || std::fs::read_to_string(format!("/proc/{thread}/syscall")).ok();
    let mut text = read()?;
    let start = Instant::now();
    // The thread has sent its request, but may not have gone to sleep yet.
    while text.starts_with("running") && start.elapsed() < LIMIT {
        std::thread::sleep(Duration::from_micros(20));
        text = read()?;
    }
    let words: Vec<&str> = text.split_whitespace().collect();
    let [number, address, length, .., counter] = words[..] else { return None };
    // A worker of io_uring shows the call of its creator, but has no program counter.
    if hexadecimal(counter)? == 0 {
        return Some(SyncCall::Other);
    }
    let address = hexadecimal(address)?;
    let length = hexadecimal(length)?;
    match number.parse().ok()? {
        libc::SYS_fsync | libc::SYS_fdatasync => Some(SyncCall::File),
        libc::SYS_msync => Some(SyncCall::Memory(address..address.checked_add(length)?)),
        _ => Some(SyncCall::Other),
    }
}

/// Translates the `addresses` of an `msync` to offsets in the request's file, using the caller's
/// shared mappings of that file. Returns the smallest range that covers them all, or `None` if
/// there are none or they cannot be read in time.
pub(super) fn mapped_bytes(header: Header, addresses: Range<u64>) -> Option<Range<u64>> {
    // Another thread of the caller may hold the lock of its mappings while it waits for this disk.
    // So they are read on a separate thread, with a time limit.
    let (sender, receiver) = std::sync::mpsc::sync_channel(1);
    let read = move || drop(sender.send(std::fs::read(format!("/proc/{}/maps", header.thread))));
    std::thread::Builder::new().spawn(read).ok()?;
    let maps = receiver.recv_timeout(LIMIT).ok()?.ok()?;
    let file_range_of_mapping = |line: &str| {
        let words: Vec<&str> = line.split_whitespace().collect();
        let [place, rights, offset, _, inode, ..] = words[..] else { return None };
        let (start, end) = place.split_once('-')?;
        let start = hexadecimal(start)?;
        let end = hexadecimal(end)?;
        let offset = hexadecimal(offset)?;
        let from = start.max(addresses.start);
        let to = end.min(addresses.end);
        let is_hit = from < to && rights.ends_with('s') && inode.parse() == Ok(header.inode);
        is_hit.then(|| from - start + offset..to - start + offset)
    };
    let maps = String::from_utf8_lossy(&maps);
    maps.lines()
        .filter_map(file_range_of_mapping)
        .reduce(|a, b| a.start.min(b.start)..a.end.max(b.end))
}

fn hexadecimal(text: &str) -> Option<u64> {
    u64::from_str_radix(text.trim_start_matches("0x"), 16).ok()
}

/// Returns whether a thread has exited or has a pending SIGKILL.
pub(super) fn is_dying(thread: i32) -> bool {
    const SIGKILL: u64 = 1 << (libc::SIGKILL - 1);
    // The request names no thread that could be looked up.
    if thread <= 0 {
        return false;
    }
    let Ok(status) = std::fs::read_to_string(format!("/proc/{thread}/status")) else { return true };
    let pending = status.lines().filter_map(|line| {
        let value = line.strip_prefix("SigPnd:").or_else(|| line.strip_prefix("ShdPnd:"))?;
        hexadecimal(value.trim())
    });
    pending.fold(0, |all, signals| all | signals) & SIGKILL != 0
}
