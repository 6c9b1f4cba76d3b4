//! The write-ahead log: makes votes and entries durable before a node acknowledges them.
//!
//! A node may vote, acknowledge entries or count its own copy towards a quorum only after the log
//! is on stable storage, so the log bounds the cluster's performance. Three design choices make it
//! fast:
//!
//! * Segments are filled with zeros in advance, so that a sync writes data but no metadata.
//! * All waiting batches are written as one record with a single `fdatasync` (group commit,
//!   [`Wal`]).
//! * The log has its own thread, so elections and heartbeats continue while the disk is slow.
//!
//! Invariants:
//! * The next record is written only after the previous one was synced, so a valid record proves
//!   that all earlier records are durable (`format`).
//! * Recovery returns a prefix of what was written, with everything that was acknowledged. If
//!   acknowledged records are lost, it returns an error with the file, the offset and a remedy
//!   ([`WalError`]). It never returns a log with a gap (`recovery`).
//! * After a failed write or sync, nothing is written again. The kernel may have dropped the data,
//!   and a later successful sync would prove nothing (`policy`).
//! * Recovery writes the end of the log again before anything relies on it. The data that recovery
//!   read may be in the kernel's cache but not on the disk (`segments`).
//! * A full disk is not an error. Batches that do not fit wait without being acknowledged, and are
//!   written once there is space (`next_segment`, [`Progress::full`]).
//! * A segment is deleted only after the record that makes it obsolete is durable (`segments`).
//!
//! The log does not know Raft's rules or snapshots. The caller must ensure that a snapshot covers
//! the entries that it discards.

mod commit;
#[cfg(test)]
mod compaction_tests;
pub mod disk;
#[cfg(test)]
mod failed_sync_tests;
mod format;
#[cfg(test)]
mod full_tests;
#[cfg(test)]
mod memory;
mod next_segment;
pub(crate) mod policy;
mod reaper;
mod recovery;
mod replay;
mod segments;
#[cfg(test)]
mod tests;
mod timing;

use std::io;

pub use commit::{Progress, Wal};
pub(crate) use disk::DiskFile;
pub use disk::{Directory, Disk};
pub use format::FORMAT;
pub(crate) use recovery::{RecoveryReport, Scan, is_segment, scan};
pub(crate) use replay::RecoveredLog;
pub(crate) use segments::SEGMENT_MIN;
pub(crate) use timing::{SyncTimer, duration_histogram};
#[cfg(test)]
pub(crate) use {commit::AppendError, format::SEGMENT_HEADER_SIZE, memory::MemoryDisk};

/// Why the log cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum WalError {
    /// The operating system returned an error.
    #[error("cannot {action} {file}: {source}")]
    Io {
        /// The failed action, as a verb.
        action: &'static str,
        /// The file or directory.
        file: String,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The directory contains the log of a node with another id.
    #[error(
        "{place} holds the log of node {owner}, not of node {node}: check `--id` and `--data`, and give each node its own data directory"
    )]
    WrongNode {
        /// The data directory.
        place: String,
        /// The node that the log belongs to.
        owner: u64,
        /// The node that tried to open the log.
        node: u64,
    },
    /// Records that were on stable storage are missing or damaged.
    #[error(
        "the log is damaged at {file}, offset {offset}: {message}; starting without these records could \
         lose acknowledged writes, so {}",
        crate::advice::REPLACE_THIS
    )]
    Damaged {
        /// The file.
        file: String,
        /// The offset of the first bad byte or record in the file.
        offset: u64,
        /// The problem.
        message: String,
    },
}

impl WalError {
    fn io(disk: &dyn Disk, action: &'static str, file: &str, source: io::Error) -> WalError {
        WalError::Io { action, file: format!("{}/{file}", disk.place()), source }
    }
}
