//! Measures how long the log's thread takes to write and sync, for the node's metrics.
//!
//! A histogram learns of a sync only when the sync ends. The start of the running sync is therefore
//! kept too, so that a disk that hangs can be seen while it hangs.

use parking_lot::Mutex;
use std::sync::Arc;
use std::time::{Duration, Instant};

use prometheus_client::metrics::histogram::Histogram;

/// The upper bounds of the buckets for durations, in seconds.
const BUCKETS: [f64; 16] = [
    0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5,
    5.0, 10.0,
];

/// Creates a histogram of durations in seconds.
pub(crate) fn duration_histogram() -> Histogram {
    Histogram::new(BUCKETS)
}

/// The durations of group commits. Clones share their values, and reading never waits for the disk.
#[derive(Clone)]
pub(crate) struct SyncTimer {
    /// The durations of the group commits that have ended.
    pub(crate) durations: Histogram,
    started: Arc<Mutex<Option<Instant>>>,
}

impl Default for SyncTimer {
    fn default() -> SyncTimer {
        SyncTimer { durations: duration_histogram(), started: Arc::default() }
    }
}

impl SyncTimer {
    /// Notes that the log begins to use the disk.
    pub(super) fn start(&self, now: Instant) {
        *self.started.lock() = Some(now);
    }

    /// Notes that the log is done with the disk. On a full disk it may have synced nothing, which
    /// must not count as a fast sync.
    pub(super) fn stop(&self, has_synced: bool) {
        if let Some(start) = self.started.lock().take()
            && has_synced
        {
            self.durations.observe(start.elapsed().as_secs_f64());
        }
    }

    /// Returns how long the running group commit has taken so far; zero if none is running.
    pub(crate) fn running(&self) -> Duration {
        self.started.lock().map_or(Duration::ZERO, |start| start.elapsed())
    }
}
