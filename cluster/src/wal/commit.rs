//! Group commit: a thread that writes all waiting batches with a single sync.
//!
//! The queue is bounded. The driver checks [`Wal::waiting`] and rejects new work long before the
//! limit. If the limit is reached anyway, [`Wal::append`] returns an error and the node stops.
//! Progress is reported as a single value, the ticket of the last durable batch, so a slow reader
//! misses nothing. The first error stops the thread for good. A full disk is not an error: the
//! batches wait until there is space.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Instant;

use tokio::sync::watch;

use super::WalError;
use super::disk::Disk;
use super::next_segment::FULL_DISK_RETRY;
use super::recovery::{RecoveryReport, Scan};
use super::replay::RecoveredLog;
use super::segments::Segments;
use super::timing::SyncTimer;
use crate::bug::{Bug, Bugs, Mark};
use crate::raft::Batch;

/// The maximum number of batches queued for the log's thread.
pub(crate) const QUEUE_BATCHES: usize = 4096;

/// The progress of the log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// All batches up to this ticket are on stable storage.
    pub durable: u64,
    /// The error message, if the log has failed. A failed log does not recover.
    pub failed: Option<String>,
    /// Whether there is no disk space for the next segment. Batches that fit into the current
    /// segment are still written, and the other batches wait. While the disk is full, only
    /// essential batches should be added.
    pub full: bool,
}

/// Why the log does not accept another batch.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AppendError {
    /// The log's thread has stopped because of an error, which is also in [`Progress::failed`].
    #[error("the log failed: {0}")]
    Latched(String),
    /// The limit of [`QUEUE_BATCHES`] waiting batches is reached, because the disk has made no
    /// progress for a long time.
    #[error("the log does not keep up: {QUEUE_BATCHES} batches are waiting for the disk")]
    Full,
}

/// Metrics for `Status`. The counters start when the log is opened.
#[derive(Debug, Default)]
pub struct WalMetrics {
    /// The number of segment files.
    pub segments: AtomicU64,
    /// The total size of the segments in bytes, up to the last record.
    pub bytes: AtomicU64,
    /// The number of synced records.
    pub syncs: AtomicU64,
    /// The number of written batches.
    pub batches: AtomicU64,
    /// The duration of the longest group commit in microseconds.
    pub slowest_us: AtomicU64,
}

/// The log with its thread. Dropping it writes the waiting batches, if there is space, and joins
/// the thread.
pub struct Wal {
    shared: Arc<Shared>,
    progress: watch::Receiver<Progress>,
    metrics: Arc<WalMetrics>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Default)]
struct Shared {
    /// The number of batches that the thread has dequeued but cannot write yet.
    held: AtomicUsize,
    queue: Mutex<Queue>,
    changed: Condvar,
    timer: SyncTimer,
}

#[derive(Default)]
struct Queue {
    batches: Vec<Batch>,
    closed: bool,
    /// Which deliberate bugs were reached or triggered since the last [`Wal::take_marks`].
    marks: Vec<(Bug, Mark)>,
}

impl Shared {
    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Wal {
    /// Opens and recovers the log of `node`, and starts the thread. `segment_size` is in bytes.
    ///
    /// # Errors
    /// Returns an error if the disk fails or the log is damaged.
    pub fn open(
        disk: Arc<dyn Disk>,
        node: u64,
        segment_size: u64,
        bugs: Bugs,
    ) -> Result<(Wal, RecoveredLog, RecoveryReport), WalError> {
        let (segments, contents, report) =
            Segments::open(Arc::clone(&disk), node, segment_size, bugs)?;
        Ok((Wal::start(&*disk, segments)?, contents, report))
    }

    /// Like [`Wal::open`], for a log that [`scan`](super::scan) has read.
    pub(crate) fn resume(
        disk: &Arc<dyn Disk>,
        scan: Scan,
        segment_size: u64,
        bugs: Bugs,
    ) -> Result<Wal, WalError> {
        Wal::start(&**disk, Segments::resume(Arc::clone(disk), scan, segment_size, bugs)?)
    }

    fn start(disk: &dyn Disk, segments: Segments) -> Result<Wal, WalError> {
        let (sender, progress) = watch::channel(Progress::default());
        let metrics = Arc::new(WalMetrics::default());
        let shared = Arc::new(Shared::default());
        let writer = Writer {
            segments,
            shared: Arc::clone(&shared),
            metrics: Arc::clone(&metrics),
            progress: sender,
        };
        writer.report_extent();
        let thread = thread::Builder::new()
            .name("wal".to_owned())
            .spawn(move || writer.run())
            .map_err(|e| WalError::io(disk, "start the thread of", "wal", e))?;
        Ok(Wal { shared, progress, metrics, thread: Some(thread) })
    }

    /// Queues a batch. [`Wal::progress`] reports when it is durable. Each batch needs a higher
    /// ticket than the one before.
    ///
    /// # Errors
    /// Returns an error if the log has failed or its queue is full. In both cases the batch is not
    /// queued.
    pub fn append(&self, batch: Batch) -> Result<(), AppendError> {
        if let Some(message) = &self.progress.borrow().failed {
            return Err(AppendError::Latched(message.clone()));
        }
        let mut queue = self.shared.queue();
        if queue.batches.len() + self.shared.held.load(Ordering::Relaxed) >= QUEUE_BATCHES {
            return Err(AppendError::Full);
        }
        queue.batches.push(batch);
        drop(queue);
        self.shared.changed.notify_one();
        Ok(())
    }

    /// Returns the number of batches waiting for the thread or for disk space. Batches that are
    /// being written are not included.
    pub fn waiting(&self) -> usize {
        self.shared.queue().batches.len() + self.shared.held.load(Ordering::Relaxed)
    }

    /// Returns which deliberate bugs were reached or triggered since the last call.
    pub(crate) fn take_marks(&self) -> Vec<(Bug, Mark)> {
        std::mem::take(&mut self.shared.queue().marks)
    }

    /// Returns a channel that reports which batches are durable.
    pub fn progress(&self) -> watch::Receiver<Progress> {
        self.progress.clone()
    }

    /// Returns the counters for `Status`.
    pub fn metrics(&self) -> &WalMetrics {
        &self.metrics
    }

    /// Returns the durations of the group commits.
    pub(crate) fn timer(&self) -> SyncTimer {
        self.shared.timer.clone()
    }
}

impl Drop for Wal {
    fn drop(&mut self) {
        self.shared.queue().closed = true;
        self.shared.changed.notify_one();
        if let Some(thread) = self.thread.take() {
            // If the thread panicked, the panic was already printed. There is no result to handle.
            drop(thread.join());
        }
    }
}

struct Writer {
    segments: Segments,
    shared: Arc<Shared>,
    metrics: Arc<WalMetrics>,
    progress: watch::Sender<Progress>,
}

impl Writer {
    /// Writes and syncs the waiting batches, and publishes the progress, until the log is closed or
    /// a write fails.
    fn run(mut self) {
        while let Some(batches) = self.next() {
            let new_batches = batches.len() as u64;
            let start = Instant::now();
            let syncs_before = self.segments.syncs;
            self.shared.timer.start(start);

            self.segments.push(batches);
            let flushed = self.segments.flush();
            let has_synced = self.segments.syncs > syncs_before;
            self.shared.timer.stop(has_synced);
            if let Err(error) = flushed {
                self.progress.send_modify(|p| p.failed = Some(error.to_string()));
                return;
            }

            self.shared.held.store(self.segments.waiting_batches(), Ordering::Relaxed);
            if new_batches > 0 {
                let took = start.elapsed().as_micros() as u64;
                self.metrics.slowest_us.fetch_max(took, Ordering::Relaxed);
                self.metrics.batches.fetch_add(new_batches, Ordering::Relaxed);
            }
            self.report_extent();
            if !self.segments.marks.is_empty() {
                self.shared.queue().marks.append(&mut self.segments.marks);
            }

            let durable = self.segments.durable();
            let full = self.segments.is_full();
            self.progress.send_if_modified(|progress| {
                let has_changed = (progress.durable, progress.full) != (durable, full);
                progress.durable = durable;
                progress.full = full;
                has_changed
            });
        }
    }

    /// Waits for batches and takes all of them. Returns `None` once the log is closed and the queue
    /// is empty. While the disk is full, the wait times out with no batches, so that the thread can
    /// check for space.
    fn next(&self) -> Option<Vec<Batch>> {
        let is_idle = |queue: &mut Queue| queue.batches.is_empty() && !queue.closed;
        let queue = self.shared.queue();
        let changed = &self.shared.changed;
        let mut queue = if self.segments.is_full() {
            let waited = changed.wait_timeout_while(queue, FULL_DISK_RETRY, is_idle);
            let (queue, _timeout) = waited.unwrap_or_else(PoisonError::into_inner);
            queue
        } else {
            changed.wait_while(queue, is_idle).unwrap_or_else(PoisonError::into_inner)
        };
        let batches = std::mem::take(&mut queue.batches);
        if batches.is_empty() && queue.closed { None } else { Some(batches) }
    }

    fn report_extent(&self) {
        let (segments, bytes) = self.segments.extent();
        self.metrics.segments.store(segments, Ordering::Relaxed);
        self.metrics.bytes.store(bytes, Ordering::Relaxed);
        self.metrics.syncs.store(self.segments.syncs, Ordering::Relaxed);
    }
}
