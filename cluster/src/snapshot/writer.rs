//! Writes snapshots at a limited rate. A snapshot becomes visible only when it is complete.
//!
//! If the disk received a gigabyte at once, the next sync of the log would have to wait for all of
//! it. The file is therefore written back one megabyte at a time and synced once at the end, and
//! the writer sleeps in between, as the [`RateLimiter`] requires. After an error the file is
//! abandoned, because a successful sync after a failed one proves nothing.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use std::{io, thread};

use super::file::{self, Checksum, SnapshotHeader};
use super::{SnapshotError, SnapshotFiles, TEMPORARY_NAME};
use crate::bug::Bug;
use crate::kv::Store;
use crate::raft::Snapshot;
use crate::wal::{Disk, DiskFile};

/// How many bytes to write before starting writeback.
const HAND_OVER_SIZE: u64 = 1 << 20;

/// The maximum rate of an operation, and a flag to cancel it.
#[derive(Clone, Debug)]
pub struct RateLimiter {
    /// The maximum rate in bytes per second.
    pub rate: u64,
    /// Set when the node stops, to cancel the operation.
    pub stop: Arc<AtomicBool>,
}

impl RateLimiter {
    /// Sleeps until enough time has passed since `start` to write `bytes` bytes at the maximum
    /// rate.
    ///
    /// # Errors
    /// Returns `Interrupted` if the operation was canceled.
    pub(crate) fn wait(&self, start: Instant, bytes: u64) -> io::Result<()> {
        let due = Duration::from_secs_f64(bytes as f64 / self.rate.max(1) as f64);
        loop {
            if self.stop.load(Ordering::Relaxed) {
                return Err(io::Error::new(io::ErrorKind::Interrupted, "the node is stopping"));
            }
            let Some(left) = due.checked_sub(start.elapsed()).filter(|left| !left.is_zero()) else {
                return Ok(());
            };
            thread::sleep(left.min(Duration::from_millis(100)));
        }
    }
}

/// An append-only file with incremental writeback.
pub(super) struct FileWriter {
    file: Box<dyn DiskFile>,
    written: u64,
    handed_over: u64,
}

impl FileWriter {
    pub(super) fn create(disk: &dyn Disk, name: &str) -> io::Result<FileWriter> {
        Ok(FileWriter { file: disk.create_empty(name)?, written: 0, handed_over: 0 })
    }

    /// Reopens a file that already has `written` bytes.
    pub(super) fn resume(disk: &dyn Disk, name: &str, written: u64) -> io::Result<FileWriter> {
        Ok(FileWriter { file: disk.open(name)?, written, handed_over: written })
    }

    pub(super) fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.file.write(self.written, bytes)?;
        self.written += bytes.len() as u64;
        if self.written - self.handed_over >= HAND_OVER_SIZE {
            self.file.hand_over(self.handed_over, self.written - self.handed_over)?;
            self.handed_over = self.written;
        }
        Ok(())
    }

    /// Returns the current size of the file.
    pub(super) fn written(&self) -> u64 {
        self.written
    }

    /// Makes the whole file durable and returns its size.
    pub(super) fn finish(mut self) -> io::Result<u64> {
        self.file.sync()?;
        Ok(self.written)
    }
}

impl SnapshotFiles {
    /// Writes a snapshot and returns the size of its file. The file is then durable and replaces
    /// older snapshots. This function blocks, because it writes at the limited rate.
    ///
    /// # Errors
    /// Returns an error if the disk fails or the operation was canceled. The existing snapshots
    /// remain unchanged.
    pub fn write(
        &self,
        snapshot: &Snapshot,
        store: &Store,
        limiter: &RateLimiter,
    ) -> Result<u64, SnapshotError> {
        let last = snapshot.last;
        // Implements the bug `snapshot-in-place`: the file has its final name from the start, so a
        // crash leaves an incomplete snapshot.
        let in_place = self.bugs.has(Bug::SnapshotInPlace).then(|| file::name(last));
        let name = in_place.as_deref().unwrap_or(TEMPORARY_NAME);
        let written = self.write_to(name, snapshot, store, limiter);
        let installed = written.and_then(|bytes| self.install(name, last).map(|()| bytes));
        installed.map_err(|error| {
            // If the file cannot be removed now, it is removed at the next start.
            drop(self.disk.remove(name));
            self.failed("write", &file::name(last), error)
        })
    }

    fn write_to(
        &self,
        name: &str,
        snapshot: &Snapshot,
        store: &Store,
        limiter: &RateLimiter,
    ) -> io::Result<u64> {
        let start = Instant::now();
        let mut writer = FileWriter::create(&*self.disk, name)?;
        if name != TEMPORARY_NAME {
            // Only with the bug `snapshot-in-place`: the incomplete file gets a durable name.
            self.disk.sync()?;
        }
        let head = SnapshotHeader { cluster: self.cluster, snapshot: snapshot.clone() };
        writer.append(&head.encode())?;
        let mut checksum = Checksum::default();
        for block in store.export() {
            writer.append(&checksum.block(&block))?;
            limiter.wait(start, writer.written())?;
        }
        writer.append(&checksum.trailer())?;
        writer.finish()
    }
}
