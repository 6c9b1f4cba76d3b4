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
pub struct BackupTrial<'a> {
    /// How much longer a call to a node may take than on one machine.
    pub travel_time: Duration,
    pub mode: BackupMode,
    /// The addresses at which clients reach the nodes.
    pub nodes: Vec<SocketAddr>,
    /// The node to ask first. `None` for the node that lags most.
    pub first: Option<SocketAddr>,
    /// A folder that does not exist yet, for the backup and the new cluster.
    pub folder: PathBuf,
    /// Reads the recorder's clock.
    pub now: &'a (dyn Fn() -> Nanos + Sync),
}

/// What a restored cluster held. The fields are those of [`RestoreOutcome::Restored`].
pub struct RestoredState {
    pub from: Nanos,
    pub until: Nanos,
    pub revision: Option<u64>,
    pub keys: BTreeMap<String, String>,
}
