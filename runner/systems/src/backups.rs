//! How a system is backed up and restored, for the fault `restore`.

use faults::{BackupMode, RestoreOutcome};
use history::Nanos;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;
use workloads::BoxFuture;

/// Takes a backup, restores it as a new cluster, and reads that cluster. The error is any outcome but
/// [`RestoreOutcome::Restored`]. No process or file is left when the future completes or is dropped.
pub(crate) type TryBackup =
    for<'a> fn(BackupTrial<'a>) -> BoxFuture<'a, Result<RestoredState, RestoreOutcome>>;

/// The settings of one backup and its restore.
pub(crate) struct BackupTrial<'a> {
    /// How much longer a call to a node may take than on one machine.
    pub(crate) travel_time: Duration,
    pub(crate) mode: BackupMode,
    /// The addresses at which clients reach the nodes.
    pub(crate) nodes: Vec<SocketAddr>,
    /// The node to ask first. `None` for the node that lags most.
    pub(crate) first: Option<SocketAddr>,
    /// A folder that does not exist yet, for the backup and the new cluster.
    pub(crate) folder: PathBuf,
    /// Reads the recorder's clock.
    pub(crate) now: &'a (dyn Fn() -> Nanos + Sync),
}

/// What a restored cluster held. The fields are those of [`RestoreOutcome::Restored`].
pub(crate) struct RestoredState {
    pub(crate) from: Nanos,
    pub(crate) until: Nanos,
    pub(crate) revision: Option<u64>,
    pub(crate) keys: BTreeMap<String, String>,
}
