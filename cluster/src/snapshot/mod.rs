//! Snapshot files: the state of a node, so that earlier log entries can be discarded.
//!
//! A separate thread writes a snapshot from a cheap copy of the state machine, at a limited rate,
//! so that the node keeps serving (`writer`). A snapshot from a leader has the same format, and may
//! arrive in several attempts (`receive`). When a node starts, [`SnapshotFiles::load`] reads its
//! newest snapshot. `file` describes the format.
//!
//! Invariants:
//! * A file with the name of a snapshot is complete and durable. It is written under another name,
//!   synced and renamed, and the directory is synced before the snapshot is reported.
//! * The newest file covers at least the discarded log entries. Only older files are removed.
//! * A damaged file is rejected. An older one cannot replace it, because the log entries between
//!   them may have been discarded.
//!
//! This module does not decide whether a snapshot is needed; Raft does.

mod file;
mod receive;
#[cfg(test)]
mod tests;
mod writer;

use parking_lot::Mutex;
use std::io;
use std::sync::Arc;

use crate::bug::{Bug, Bugs};
use crate::kv::Store;
use crate::raft::{Position, Snapshot};
use crate::wal::Disk;
pub(crate) use file::Offer;
pub(crate) use writer::RateLimiter;

/// The name of this node's own snapshot while it is being written.
const TEMPORARY_NAME: &str = "snapshot.tmp";

/// Why a snapshot cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    /// The operating system returned an error, or the operation was canceled.
    #[error("cannot {action} {file}: {source}")]
    Io {
        /// The failed action, as a verb.
        action: &'static str,
        /// The file.
        file: String,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The file is damaged.
    #[error(
        "the snapshot {file} is damaged: {message}; the log before the snapshot is gone, so {}",
        crate::advice::REPLACE_THIS
    )]
    Damaged {
        /// The file.
        file: String,
        /// The problem.
        message: String,
    },
}

/// The snapshot files of one node.
#[derive(Clone)]
pub struct SnapshotFiles {
    disk: Arc<dyn Disk>,
    cluster: u64,
    bugs: Bugs,
    /// Held while a file is renamed into place.
    install: Arc<Mutex<()>>,
}

impl SnapshotFiles {
    /// Creates a handle to the snapshot files on `disk`, for a node of `cluster`.
    pub fn new(disk: Arc<dyn Disk>, cluster: u64, bugs: Bugs) -> SnapshotFiles {
        SnapshotFiles { disk, cluster, bugs, install: Arc::default() }
    }

    /// Reads the newest snapshot, if there is one, and removes all leftover files.
    ///
    /// # Errors
    /// Returns an error if the disk fails or the newest snapshot is damaged.
    pub fn load(&self) -> Result<Option<(Snapshot, Store)>, SnapshotError> {
        let loaded = self.read_newest()?;
        self.tidy()?;
        Ok(loaded)
    }

    /// Reads the newest snapshot, if there is one. Changes nothing on the disk.
    pub(crate) fn read_newest(&self) -> Result<Option<(Snapshot, Store)>, SnapshotError> {
        let Some(newest) = self.newest()? else { return Ok(None) };
        let (snapshot, store) = self.read(&file::name(newest))?;
        if snapshot.last != newest {
            let message = format!("it holds the state as of {}", snapshot.last);
            return Err(self.damaged(&file::name(newest), message));
        }
        Ok(Some((snapshot, store)))
    }

    /// Removes all leftover files, and makes the newest snapshot durable. It must have been read.
    /// Also rewrites partially received snapshots, so that a later sync covers them.
    pub(crate) fn tidy(&self) -> Result<(), SnapshotError> {
        let names = self.disk.names().map_err(|e| self.failed("list", "the data directory", e))?;
        if names.iter().any(|name| name == TEMPORARY_NAME) {
            self.disk
                .remove(TEMPORARY_NAME)
                .map_err(|e| self.failed("remove", TEMPORARY_NAME, e))?;
        }
        let Some(newest) = self.newest()? else { return self.renew_parts() };
        // If the process was killed, the file's final name may exist only in the page cache. The
        // removal of the older file could then reach the disk first.
        self.disk.sync().map_err(|e| self.failed("sync", "the data directory", e))?;
        self.remove_before(newest).map_err(|e| self.failed("remove", "an old snapshot", e))?;
        self.renew_parts()
    }

    /// Returns the position that the newest snapshot covers.
    pub(crate) fn newest(&self) -> Result<Option<Position>, SnapshotError> {
        let names = self.disk.names().map_err(|e| self.failed("list", "the data directory", e))?;
        Ok(names.iter().filter_map(|name| file::position(name)).max())
    }

    /// Returns the size of the newest snapshot file in bytes; 0 if there is none.
    pub(crate) fn newest_size(&self) -> Result<u64, SnapshotError> {
        let Some(name) = self.newest()?.map(file::name) else { return Ok(0) };
        self.disk.length(&name).map_err(|e| self.failed("read", &name, e))
    }

    /// Describes the newest snapshot file, to offer it to another node.
    pub(crate) fn offer_newest(&self) -> Result<Offer, SnapshotError> {
        // The lock is needed because installing a newer snapshot removes the old file.
        let _installing = self.install.lock();
        let newest = self.newest()?;
        let missing = || self.failed("find", "a snapshot", io::ErrorKind::NotFound.into());
        let last = newest.ok_or_else(missing)?;
        let name = file::name(last);
        let offer = || {
            let size = self.disk.length(&name)?;
            let end = self.disk.reader(&name, size.saturating_sub(file::TRAILER))?;
            Ok(Offer { last, size, crc: file::final_checksum(end)? })
        };
        offer().map_err(|e| self.failed("read", &name, e))
    }

    /// Opens the offered file for sending, starting at byte `from`.
    ///
    /// # Errors
    /// Returns an error if the disk fails or a newer snapshot has replaced the file.
    pub(crate) fn open(
        &self,
        offer: &Offer,
        from: u64,
    ) -> Result<Box<dyn io::Read + Send>, SnapshotError> {
        let name = file::name(offer.last);
        self.disk.reader(&name, from).map_err(|e| self.failed("read", &name, e))
    }

    /// Durably renames a synced file into place and removes older snapshots. If there is a newer
    /// snapshot, removes the file instead.
    fn install(&self, temporary: &str, last: Position) -> io::Result<()> {
        let _installing = self.install.lock();
        let newest = self.newest().map_err(io::Error::other)?;
        if newest.is_some_and(|newest| newest > last) {
            return self.disk.remove(temporary);
        }
        // The names are equal only with the bug `snapshot-in-place`.
        if temporary != file::name(last) {
            self.disk.rename(temporary, &file::name(last))?;
        }
        self.disk.sync()?;
        self.remove_before(last)
    }

    fn remove_before(&self, last: Position) -> io::Result<()> {
        let names = self.disk.names()?;
        let is_older = |name: &&String| {
            file::position(name).is_some_and(|other| other < last)
                || file::incoming_position(name).is_some_and(|other| other <= last)
        };
        names.iter().filter(is_older).try_for_each(|name| self.disk.remove(name))
    }

    /// Reads and verifies a whole file.
    fn read(&self, name: &str) -> Result<(Snapshot, Store), SnapshotError> {
        let reader = self.disk.reader(name, 0).map_err(|e| self.failed("open", name, e))?;
        let classify = |error: io::Error| match error.kind() {
            io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof => {
                self.damaged(name, error.to_string())
            }
            _ => self.failed("read", name, error),
        };
        let (head, mut blocks) = file::open(reader).map_err(classify)?;
        let file::SnapshotHeader { cluster, snapshot } = head;
        if cluster != self.cluster {
            return Err(self.damaged(name, format!("it belongs to cluster {cluster}")));
        }
        let mut store = Store::import(self.bugs, &mut blocks).map_err(classify)?;
        let claimed = snapshot.last.index;
        let held = store.applied();
        if self.bugs.has(Bug::SnapshotOffByOne) {
            store.skip(claimed);
        } else if claimed != held {
            let message = format!("it claims entry {claimed} and holds the state as of {held}");
            return Err(self.damaged(name, message));
        }
        Ok((snapshot, store))
    }

    fn failed(&self, action: &'static str, file: &str, source: io::Error) -> SnapshotError {
        SnapshotError::Io { action, file: format!("{}/{file}", self.disk.place()), source }
    }

    fn damaged(&self, file: &str, message: String) -> SnapshotError {
        SnapshotError::Damaged { file: format!("{}/{file}", self.disk.place()), message }
    }
}
