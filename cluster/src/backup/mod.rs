//! Backups: copies of a cluster's state in one file, from which a new cluster can be founded.
//!
//! [`take`] copies the state of a running cluster, and can go on to archive its log. [`salvage`]
//! copies the data directory of a stopped node. [`verify`] and [`load`] read a backup, and
//! [`restore`] writes the data directories of a new cluster.
//!
//! Reading order:
//!
//! 1. `file`: the format, and how a cut file differs from one whose writer was killed.
//! 2. `contents`: the order of the records, which both the writer and the reader check.
//! 3. `take`, with `node/server/backup.rs` and `node/driver/backups.rs` on the other side.
//! 4. `read`, `restore` with `kv/backup.rs`, and `salvage`.
//!
//! Invariants:
//!
//! * A file with the name of a backup holds a whole state. An existing file is never replaced.
//! * A cut or damaged backup is refused before anything is written.
//! * A restored cluster has a new ID, and its revisions are above all that clients have seen.
//!
//! A backup is neither compressed nor encrypted.

mod contents;
mod file;
mod read;
mod restore;
mod salvage;
mod take;
#[cfg(test)]
mod tests;

use std::io;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use serde::Serialize;

use crate::raft::{Index, NodeId, Term};
pub use read::{load, verify};
pub use restore::{Restored, Target, restore};
pub use salvage::salvage;
pub use take::{Source, take};

/// What a backup holds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Summary {
    /// The ID of the cluster.
    pub cluster: u64,
    /// The node whose state was copied.
    pub node: NodeId,
    /// The revision of the copied state: the first one that can be restored.
    pub first_revision: Index,
    /// The last revision that can be restored.
    pub last_revision: Index,
    /// The term of the entry at `last_revision`.
    pub last_term: Term,
    /// The number of keys at `first_revision`.
    pub keys: u64,
    /// The size of the backup in bytes.
    pub bytes: u64,
    /// When the backup began, in microseconds since 1970.
    pub started_us: u64,
    /// When the backup was last synced, in microseconds since 1970.
    pub ended_us: u64,
    /// The voters at `last_revision`.
    pub voters: Vec<NodeId>,
    /// The learners at `last_revision`.
    pub learners: Vec<NodeId>,
    /// False while the log is being archived, and if the writer was killed meanwhile.
    pub is_closed: bool,
}

/// A report about long work.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Progress {
    /// The state is being copied from a node.
    Copying {
        /// The bytes copied so far.
        bytes: u64,
        /// An estimate of all bytes.
        total: u64,
    },
    /// The log is being archived.
    Following {
        /// The backup is durable up to this revision.
        revision: Index,
    },
    /// A node did not serve the backup, and the next one is tried.
    Waiting {
        /// The node's address and its problem.
        reason: String,
    },
    /// A backup is being read.
    Reading {
        /// The bytes read so far.
        bytes: u64,
        /// The size of the backup.
        total: u64,
    },
    /// A data directory is about to be written.
    Writing {
        /// The node that the directory is for.
        node: NodeId,
    },
}

/// Why a backup cannot be taken, read or restored.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BackupError {
    /// The operating system returned an error.
    #[error("cannot {action} {}: {source}", .path.display())]
    Io {
        /// The failed action, as a verb.
        action: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The file is cut, damaged or not a backup.
    #[error("{} is not a usable backup: {message}", .path.display())]
    Damaged {
        /// The file.
        path: PathBuf,
        /// The problem.
        message: String,
    },
    /// The request cannot be carried out, and nothing was changed.
    #[error("{0}")]
    Refused(String),
    /// No node delivered its whole state, so there is no backup.
    #[error("no backup was taken: {0}")]
    Unavailable(String),
    /// No node has the entries that the archive needs next. The file is closed and usable.
    #[error(
        "the archive cannot go on after revision {revision}, and is usable up to there: {reason}"
    )]
    Behind {
        /// The last revision in the file.
        revision: Index,
        /// What the nodes answered.
        reason: String,
    },
    /// A data directory cannot be read or written.
    #[error(transparent)]
    Node(#[from] crate::node::NodeError),
}

impl BackupError {
    /// Returns a function that adds the action and the path to an error.
    fn io(action: &'static str, path: &Path) -> impl Fn(io::Error) -> BackupError + use<> {
        let path = path.to_owned();
        move |source| BackupError::Io { action, path: path.clone(), source }
    }
}

/// Returns the microseconds since 1970.
fn now_us() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_micros() as u64)
}
