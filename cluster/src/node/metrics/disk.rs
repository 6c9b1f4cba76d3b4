//! Measures the free space and the snapshot for a scrape, without hanging when the disk does.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use nix::sys::statvfs::statvfs;
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::snapshot::SnapshotFiles;

/// How long a scrape waits for the disk.
const DISK_TIMEOUT: Duration = Duration::from_millis(500);

/// What the disk reported. A value is `None` if the disk failed or did not answer in time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct DiskUsage {
    pub(super) space: Option<DiskSpace>,
    pub(super) snapshot_bytes: Option<u64>,
}

/// The space of a file system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct DiskSpace {
    /// The space that a user without privileges can fill.
    pub(super) free_bytes: u64,
    pub(super) size_bytes: u64,
}

/// Asks the disk on another thread. A disk that hangs holds one thread, however often it is asked.
pub(crate) struct DiskProbe {
    measure: Arc<dyn Fn() -> DiskUsage + Send + Sync>,
    thread: Arc<Semaphore>,
}

impl DiskProbe {
    pub(crate) fn new(data: PathBuf, files: SnapshotFiles) -> DiskProbe {
        DiskProbe::from_fn(move || DiskUsage {
            space: space(&data),
            snapshot_bytes: files.newest_size().ok(),
        })
    }

    pub(super) fn from_fn(measure: impl Fn() -> DiskUsage + Send + Sync + 'static) -> DiskProbe {
        DiskProbe { measure: Arc::new(measure), thread: Arc::new(Semaphore::new(1)) }
    }

    /// Returns what the disk reports within [`DISK_TIMEOUT`].
    pub(crate) async fn usage(&self) -> DiskUsage {
        let measuring = async {
            let permit = Arc::clone(&self.thread).acquire_owned().await.ok()?;
            let measure = Arc::clone(&self.measure);
            let thread = spawn_blocking(move || {
                // The thread outlasts the timeout, and keeps the permit until it ends.
                let _permit = permit;
                measure()
            });
            thread.await.ok()
        };
        timeout(DISK_TIMEOUT, measuring).await.ok().flatten().unwrap_or_default()
    }
}

fn space(path: &Path) -> Option<DiskSpace> {
    let found = statvfs(path).ok()?;
    let bytes = |blocks: u64| blocks.saturating_mul(found.fragment_size() as _);
    Some(DiskSpace {
        free_bytes: bytes(found.blocks_available() as _),
        size_bytes: bytes(found.blocks() as _),
    })
}
