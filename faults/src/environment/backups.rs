//! The interface for backing up a running system and restoring the backup beside it.

use crate::error::BoxFuture;
use history::{Nanos, NodeId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Backs up the system under test and tries the backup out.
pub trait Backups: Send + Sync {
    /// Takes a backup, restores it as a new cluster, reads that cluster and removes it. The backup is requested from
    /// `first`, or from the node that lags most if that is `None`. Other nodes are asked if it does not serve one.
    /// Dropping the future removes the new cluster too.
    fn restore(&self, mode: BackupMode, first: Option<NodeId>) -> BoxFuture<'_, RestoreOutcome>;
}

/// How a backup is taken and restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum BackupMode {
    /// The state is copied once.
    Copy,
    /// The backup also archives the log for a while, and is restored at its end. The cluster must have had that state
    /// while the archive was being stopped.
    Follow,
    /// Like `Follow`, but restored at a revision that a read returned while the log was archived.
    AtRevision,
}

/// The result of one backup and its restore. The evidence of the fault `restore` lists them under `backups`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "outcome", rename_all = "kebab-case")]
pub enum RestoreOutcome {
    /// No backup was completed, for instance because the cluster was down.
    NotTaken {
        /// Why not.
        reason: String,
    },
    /// The backup was complete, but the machine did not let the restore finish. This says nothing about the system.
    Undecided {
        /// Why not.
        reason: String,
    },
    /// The backup was reported complete, but the system could not restore it.
    Unusable {
        /// When the backup was reported complete.
        at: Nanos,
        /// The system's own error.
        reason: String,
    },
    /// The new cluster was read.
    Restored {
        /// Counts the restored states of a run, from 1.
        number: u64,
        /// The start of the interval in which the original cluster must have had this state.
        from: Nanos,
        /// The end of that interval.
        until: Nanos,
        /// The revision that was asked for. The interval is then that of the read which returned it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        revision: Option<u64>,
        /// The keys that differ from the state with the previous number, with `None` for a missing key. Whole states
        /// would make the receipts grow with the square of a run's length.
        changes: BTreeMap<String, Option<String>>,
    },
}
