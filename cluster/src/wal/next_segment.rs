//! Prepares the next log segment in advance, on its own thread.
//!
//! Rolling over to the next segment then only takes a few syncs. A full disk is also noticed early,
//! while half of the current segment is still free. New work is then rejected, and pending batches
//! still fit. The log checks for space again every [`FULL_DISK_RETRY`].

use std::io;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use super::disk::{Disk, DiskFile};
use super::policy::{self, DiskOperation, Reaction};
use crate::bug::Bugs;

/// The name of the prepared file. Recovery ignores it.
pub(super) const SPARE_NAME: &str = "spare";
/// How long to wait before checking a full disk again.
pub(super) const FULL_DISK_RETRY: Duration =
    Duration::from_millis(if cfg!(test) { 1 } else { 100 });

/// The next segment, either in preparation or ready.
pub(super) struct NextSegment {
    disk: Arc<dyn Disk>,
    /// The size of a segment in bytes.
    size: u64,
    bugs: Bugs,
    preparing: Option<JoinHandle<io::Result<Box<dyn DiskFile>>>>,
    ready: Option<Box<dyn DiskFile>>,
    /// When the disk was last found to be full. `None` if it had space at the last attempt.
    full: Option<Instant>,
}

/// The result of [`NextSegment::take`].
pub(super) enum TakenSegment {
    /// A file of zeros, still named [`SPARE_NAME`], with its size.
    Segment(Box<dyn DiskFile>, u64),
    /// The disk is full. Carries the reaction that `policy` chose.
    DiskFull(Reaction),
}

impl NextSegment {
    pub(super) fn new(disk: Arc<dyn Disk>, size: u64, bugs: Bugs) -> NextSegment {
        NextSegment { disk, size, bugs, preparing: None, ready: None, full: None }
    }

    /// Returns whether the last check found the disk full.
    pub(super) fn is_full(&self) -> bool {
        self.full.is_some()
    }

    /// Polls the thread for a prepared segment. If none is ready and `wanted` is true, starts
    /// preparing one.
    ///
    /// # Errors
    /// Returns an error if the disk is broken.
    pub(super) fn prepare(&mut self, wanted: bool) -> io::Result<()> {
        if let Some(thread) = self.preparing.take_if(|thread| thread.is_finished()) {
            self.record_result(join_thread(thread))?;
        }
        if wanted && self.ready.is_none() && self.preparing.is_none() && self.may_retry() {
            let disk = Arc::clone(&self.disk);
            let size = self.size;
            let spare = thread::Builder::new().name("wal-spare".to_owned());
            self.preparing = Some(spare.spawn(move || disk.create(SPARE_NAME, size))?);
        }
        Ok(())
    }

    /// Returns a segment of at least `needed` bytes. Uses the prepared one if it is large enough.
    ///
    /// # Errors
    /// Returns an error if the disk is broken.
    pub(super) fn take(&mut self, needed: u64) -> io::Result<TakenSegment> {
        if let Some(thread) = self.preparing.take() {
            self.record_result(join_thread(thread))?;
        }
        if needed <= self.size
            && let Some(file) = self.ready.take()
        {
            return Ok(TakenSegment::Segment(file, self.size));
        }
        if !self.may_retry() {
            return Ok(TakenSegment::DiskFull(Reaction::Wait));
        }
        let length = needed.max(self.size);
        // The new file replaces the prepared one, because it has the same name.
        self.ready = None;
        let reaction = self.record_result(self.disk.create(SPARE_NAME, length))?;
        Ok(match self.ready.take() {
            Some(file) => TakenSegment::Segment(file, length),
            None => TakenSegment::DiskFull(reaction),
        })
    }

    fn may_retry(&self) -> bool {
        self.full.is_none_or(|since| since.elapsed() >= FULL_DISK_RETRY)
    }

    /// Keeps a prepared file, or applies the policy to the error. The returned reaction matters
    /// only if there is no file.
    fn record_result(&mut self, result: io::Result<Box<dyn DiskFile>>) -> io::Result<Reaction> {
        let error = match result {
            Ok(file) => {
                self.ready = Some(file);
                self.full = None;
                return Ok(Reaction::Wait);
            }
            Err(error) => error,
        };
        let reaction = policy::react(DiskOperation::PrepareSegment, error.kind(), self.bugs);
        match reaction {
            Reaction::Stop => return Err(error),
            Reaction::Wait => self.full = Some(Instant::now()),
            // Only deliberate bugs cause these reactions. They hide that the disk is full.
            Reaction::Again | Reaction::Pretend => {}
        }
        Ok(reaction)
    }
}

impl Drop for NextSegment {
    /// Joins the thread, so that it cannot overwrite a file prepared by the directory's next owner.
    fn drop(&mut self) {
        if let Some(thread) = self.preparing.take() {
            drop(thread.join());
        }
    }
}

fn join_thread(thread: JoinHandle<io::Result<Box<dyn DiskFile>>>) -> io::Result<Box<dyn DiskFile>> {
    thread.join().map_err(|_| io::Error::other("making a segment panicked"))?
}
